/* test_problem_causes.c: one fault is reported as one problem, and two faults as two. */
#include "node/monitor/problem_list.h"
#include "protocol/base/buf.h"
#include "tests/unit/unit.h"

#define ADD(kind, subject, text) problem_add(&list, PROBLEM_##kind, subject, "%s", text)
#define NO_FAILOVER(why) ADD(failover_not_possible, "cluster", "no failover: " why)

/* `expected` has the text of each remaining problem in brackets. */
static void expect_shown(struct problem_list *list, const char *expected)
{
    LOCAL_BUF(shown, 4096);
    problem_list_link_causes(list);
    for (const struct problem *p = list->first; p; p = p->next) {
        if (!p->cause) {
            buf_printf(&shown, "[%s]", p->text);
        }
    }
    UNIT_STR(buf_cstr(&shown), expected);
}

static void a_refused_server_hides_all_but_being_writable(void)
{
    LOCAL_PROBLEMS(list);
    ADD(server_refused, "db2:3306", "refused");
    ADD(replica_stopped, "db2:3306", "stopped");
    ADD(server_condition, "db2:3306 errant", "errant");
    ADD(server_condition, "db2:3306 writable", "writable");
    NO_FAILOVER("db2:3306: errant");
    expect_shown(&list, "[refused; no failover][writable]");
}

static void a_dead_node_inherits_through_a_chain(void)
{
    LOCAL_PROBLEMS(list);
    const struct problem *node = ADD(member_unreachable, "node 2", "2 is down");
    ADD(member_unreachable, "node 3", "3 is down");
    problem_advise(ADD(replica_stranded, "node 2", "stranded: db2:3306"), "Move it", "move");
    ADD(replica_stopped, "db2:3306", "cannot connect")->detail = DETAIL_DISCONNECTED;
    ADD(server_condition, "db2:3306 replicates", "does not replicate");
    NO_FAILOVER("db2:3306: does not replicate");
    expect_shown(&list, "[2 is down; no failover; stranded: db2:3306][3 is down]");
    UNIT_STR(node->command, "move");
}

static void a_dead_source_says_why_it_is_not_replaced(void)
{
    LOCAL_PROBLEMS(list);
    ADD(source_unreachable, "db1:3306", "down");
    ADD(server_condition, "db1:3306 reachable", "unreachable");
    NO_FAILOVER("no candidate");
    expect_shown(&list, "[down; no failover: no candidate]");
}

static void another_semi_sync_replica_keeps_its_alarm(void)
{
    LOCAL_PROBLEMS(list);
    ADD(unsafe_setting, "db1:3306 other_clients", "another");
    ADD(server_condition, "db2:3306 semi_sync_replica", "db2 sends ACKs");
    ADD(other_client, "db1:3306", "alarm")->alarm = 1;
    NO_FAILOVER("not protected");
    expect_shown(&list, "[another; no failover; db2 sends ACKs][alarm]");
}

static void independent_faults_stay_apart(void)
{
    LOCAL_PROBLEMS(list);
    ADD(unsafe_setting, "db1:3306 sync_binlog", "sync");
    NO_FAILOVER("db2:33060 and mydb2:3306 and db3:3306");
    ADD(server_condition, "db2:3306 replication", "filter");
    ADD(server_condition, "db3:3306 tls", "tls");
    ADD(server_condition, "db2:330 replicates", "other");
    ADD(replica_stopped, "db2:3306", "stopped");
    expect_shown(
        &list,
        "[sync][no failover: db2:33060 and mydb2:3306 and db3:3306][filter][tls][other][stopped]");
}

UNIT_MAIN("problem_causes", UNIT_TEST(a_refused_server_hides_all_but_being_writable),
          UNIT_TEST(a_dead_node_inherits_through_a_chain),
          UNIT_TEST(a_dead_source_says_why_it_is_not_replaced),
          UNIT_TEST(another_semi_sync_replica_keeps_its_alarm),
          UNIT_TEST(independent_faults_stay_apart))
