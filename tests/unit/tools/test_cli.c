/* test_cli: the program holdfast, run as users run it, against a made-up node: what it sends, what
 * it prints, and how it ends. See also cli_program.h. */
#include "protocol/admin/problem_kinds.h"
#include "protocol/base/mem.h"
#include "protocol/base/buf.h"
#include "tests/unit/tools/cli_program.h"
#include "tests/unit/unit.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pty.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <termios.h>
#include <unistd.h>

/* ---- the command line ---- */

static void wrong_use_is_2(void)
{
    struct ran r = cli_run("", nullptr);
    EXPECT(r, 2, "", "holdfast status");
    r = cli_run("", "stauts", nullptr);
    EXPECT(r, 2, "", "did you mean 'status'");
    r = cli_run("", "dance", nullptr);
    EXPECT(r, 2, "", "unknown command 'dance'");
    r = cli_run("", "source", nullptr);
    EXPECT(r, 2, "", "source start");
    r = cli_run("", "--frob=1", "status", nullptr);
    EXPECT(r, 2, "", "unknown option '--frob'");
    r = cli_run("", "status", "now", nullptr);
    EXPECT(r, 2, "", "usage: holdfast status");
    r = cli_run("", "--format", "xml", "status", nullptr);
    EXPECT(r, 2, "", "neither table nor json");
    r = cli_run("", "--timeout=0", "status", nullptr);
    EXPECT(r, 2, "", "--timeout");
    r = cli_run("", "status", "--from=node1",
                nullptr); /* not the parser of another command's option */
    EXPECT(r, 2, "", "has no option --from");
    r = cli_run("", "status", "--role=admin", nullptr);
    EXPECT(r, 2, "", "status has no option --role");
    r = cli_run("", "-h", "127.0.0.1", "status", nullptr);
    EXPECT(r, 2, "", "--user");
    r = cli_run("", "-h", "x", "-S", "/y", "status", nullptr);
    EXPECT(r, 2, "", "are mutually exclusive");
    r = cli_run("", "source", "set", "hots=db1", nullptr);
    EXPECT(r, 2, "", "unknown key 'hots'");
    r = cli_run("", "source", "set", "port=65536", nullptr);
    EXPECT(r, 2, "", "invalid port 65536");
    r = cli_run("", "source", "set", "host=a", "host=b", nullptr);
    EXPECT(r, 2, "", "given twice");
    r = cli_run("", "user", "add", "a@", nullptr);
    EXPECT(r, 2, "", "the host after @ is missing");
    r = cli_run("", "user", "add", "@%", nullptr);
    EXPECT(r, 2, "", "1 to 32");
    r = cli_run("", "user", "add", "a", "--auth=sha256_password", nullptr);
    EXPECT(r, 2, "", "valid plugins: default, caching_sha2_password");
    r = cli_run("", "user", "add", "a", "--role=king", nullptr);
    EXPECT(r, 2, "", "'king'");
}

static void help_comes_from_the_table(void)
{
    struct ran r = cli_run("", "--help", nullptr);
    EXPECT(r, 0, "holdfast help all", "");
    r = cli_run("", "help", "all", nullptr);
    EXPECT(r, 0, "user list|add|set|holds|release|passwd|drop", "");
    r = cli_run("", "help", "options", nullptr);
    EXPECT(r, 0, "--ssl-mode", "");
    r = cli_run("", "source", "set", "--help", nullptr);
    UNIT_TRUE(cli_has(&r.out, "Examples:"));
    EXPECT(r, 0, "password=-", "");
    r = cli_run("", "help", "user", nullptr);
    EXPECT(r, 0, "user drop", "");
    r = cli_run("", "--version", nullptr);
    EXPECT(r, 0, "holdfast ", "");
    r = cli_run("", "completion", "bash", nullptr);
    UNIT_TRUE(cli_has(&r.out, "user) offered='list add set holds release passwd drop'"));
    UNIT_TRUE(cli_has(&r.out, "max_binlog_total_size= "));
    EXPECT(r, 0, "complete -F _holdfast holdfast", "");
}

static void no_node_is_3(void)
{
    char nowhere[200];
    snprintf(nowhere, sizeof nowhere, "%.100s/nobody", unit_tmpdir());
    struct ran r = cli_run("", "-S", nowhere, "status", nullptr);
    UNIT_TRUE(cli_has(&r.err, nowhere));
    UNIT_TRUE(cli_has(&r.err, "No such file or directory"));
    EXPECT(r, 3, "", "Is holdfastd running");
    r = cli_run("", "-h", "127.0.0.1:1", "-u", "x", "status", nullptr);
    UNIT_TRUE(cli_has(&r.err, "127.0.0.1:1: Connection refused"));
    EXPECT(r, 3, "", "[mysql] listen");
}

/* ---- status ---- */

static void status_for_people(void)
{
    START(node, {"SHOW STATUS LIKE 'Holdfast_%'", STATUS_ROWS}, {"SHOW PROBLEMS", PROBLEM_ROWS},
          {"SHOW CLUSTER MEMBERS", MEMBER_ROWS},
          {"SHOW CLUSTER REPLICAS", "Server_Id#\tHost\tPort#"});
    struct ran r = cli_run("", "-S", node.socket, "status", "--verbose", nullptr);
    const char *first = "writes: unknown: there is no leader\n"
                        "protected: no, because the cluster has only one voter\n";
    UNIT_TRUE(strncmp(buf_cstr(&r.out), first, strlen(first)) == 0);
    UNIT_TRUE(cli_has(&r.out, "\nleader:        1\n"));
    UNIT_TRUE(cli_has(
        &r.out,
        "  ID  ADDRESS         ROLE   STATE   VERSION\n  1   127.0.0.1:4307  voter  leader  0.1.0\n"));
    UNIT_TRUE(cli_has(&r.out, "  acknowledged:  mysql-bin.000002:4711\n"));
    UNIT_TRUE(cli_has(&r.out, "Replica connections:\n  none\n"));
    EXPECT(
        r, 0,
        "Problems:\n  critical: single_voter (cluster) since T1\n    one voter\n    Add two:\n"
        "      holdfast member add\n  warning: from_the_future (node 2) since T2\n    something\n    Wait.\n",
        "");
    fake_node_stop(&node);
}

#define DOMAIN ".prod.eu-west-1.example.com:3306"

static void status_summarizes_by_host_name(void)
{
    START(
        node,
        {"SHOW STATUS", "Variable_name\tValue\nHoldfast_protected\tyes\nHoldfast_node_id\t1\n"
                        "Holdfast_leader_id\t1\nHoldfast_leads\tyes\nHoldfast_mode\tprotected\n"
                        "Holdfast_waivers\tdefiners,tls\nHoldfast_source_phase\tstreaming\n"
                        "Holdfast_change_number\t1\nHoldfast_change_step\tdone\n"
                        "Holdfast_change_since\t2020-01-01T00:00:00Z"},
        {"SHOW PROBLEMS", PROBLEM_COLUMNS
         "\nk\twarning\ts\tT\t"
         "db-orders-03" DOMAIN " differs (holdfast replica rejoin HOST)\tRebuild it\t"
         "holdfast replica add db-orders-03" DOMAIN " --replace --db-user USER\t1\t1"},
        {"SHOW SERVERS", "Server_id\tState\n1\tsource\n2\treplica\n3\trefused"},
        {"SHOW TOPOLOGY",
         "Kind\tId\tAddress\tRole\tState\tKnown\tCandidate\tReplication\tLag_seconds\tLag_exact\tDelay_seconds\n"
         "source\t1\tdb-orders-01" DOMAIN "\tsource\t-\t-\t-\t-\t-\t-\t-\n"
         "node\t1\tholdfast-01" DOMAIN "\tvoter\tleader\t-\t-\t-\t-\t-\t-\n"
         "replica\t2\tdb-orders-02" DOMAIN
         "\treplica\tconnected\tyes\tyes\treplicating\t0\tyes\t0\n"
         "replica\t3\tdb-orders-03" DOMAIN "\treplica\tgone\tyes\tno\tclosed\t90\tno\t0"});
    struct ran r = cli_run("", "-S", node.socket, "status", nullptr);
    EXPECT(r, 0,
           "protected: yes\nmode: protected\n"
           "failover: manual (holdfast failover HOST --db-user USER)\n"
           "waived checks: definers,tls\n\n"
           "Problems:\n  warning: k (s) since T\n"
           "    db-orders-03" DOMAIN " differs\n"
           "    (holdfast replica rejoin HOST)\n    Rebuild it:\n"
           "      holdfast replica add db-orders-03" DOMAIN " --replace --db-user USER\n\n"
           "ROLE       ADDRESS                                       STATE        LAG\n"
           "source     db-orders-01.prod.eu-west-1.example.com:3306  streaming\n"
           "node 1     holdfast-01.prod.eu-west-1.example.com:3306   leader\n"
           "candidate  db-orders-02.prod.eu-west-1.example.com:3306  replicating  0 s\n"
           "replica    db-orders-03.prod.eu-west-1.example.com:3306  refused      >= 90 s\n",
           "");
    r = cli_run("", "-S", node.socket, "status", "--format=json", nullptr);
    EXPECT(r, 0, "\"mode\": \"protected\",\n  \"waivers\": [\n    \"definers\",\n    \"tls\"\n  ]",
           "");
    fake_node_stop(&node);
}

static void status_for_programs(void)
{
    START(node, {"SHOW STATUS", STATUS_ROWS}, {"SHOW CLUSTER MEMBERS", MEMBER_ROWS},
          {"SHOW CLUSTER REPLICAS", "ERR 1227 Access denied; you need a \"privilege\""});
    struct ran r = cli_run("", "-S", node.socket, "status", "--format=json", nullptr);
    UNIT_TRUE(cli_has(&r.out, "{\n  \"protected\": false,\n  \"protected_since\": null,\n"));
    UNIT_TRUE(cli_has(
        &r.out, "\"members\": [\n    {\n      \"id\": 1,\n      \"address\": \"127.0.0.1:4307\","));
    UNIT_TRUE(cli_has(&r.out, "\"semi_sync\": false"));
    UNIT_TRUE(cli_has(&r.out, "\"acks\": 17"));
    EXPECT(
        r, 0,
        "\"replicas\": null,\n  \"replicas_error\": \"Access denied; you need a \\\"privilege\\\"",
        "");
    fake_node_stop(&node);
}

/* Runs `holdfast status --check` at a protected node that answers SHOW PROBLEMS like this. */
static void expect_check(const char *problems, int status, const char *line)
{
    const struct fake_answer answers[] = {
        {"SHOW STATUS",
         "Variable_name\tValue\nHoldfast_protected\tyes\nHoldfast_node_id\t1\nHoldfast_leader_id\t1\n"
         "Holdfast_writes\tyes"},
        {"SHOW PROBLEMS", problems}};
    struct fake_node node;
    fake_node_start(&node, answers, 2, false, nullptr);
    struct ran r = cli_run("", "-S", node.socket, "status", "--check", nullptr);
    EXPECT(r, status, line, "");
    fake_node_stop(&node);
}

static void the_check_is_as_bad_as_the_worst_problem(void)
{
    expect_check(PROBLEM_COLUMNS, 0, "HOLDFAST OK - writes: yes; protected: yes\n");
    expect_check(PROBLEM_COLUMNS "\nk\twarning\ts\tT\tt\tA\tc\t1\t1", 1, "HOLDFAST WARNING");
    expect_check(PROBLEM_ROWS, 2, "HOLDFAST CRITICAL");
    expect_check(PROBLEM_COLUMNS "\nk\tunheard of\ts\tT\tt\tA\tc\t1\t1", 2, "HOLDFAST CRITICAL");
    expect_check("ERR 1064 syntax", 3, "HOLDFAST UNKNOWN");
}

static void the_check_follows_the_verdict_on_writes(void)
{
    static const struct {
        const char *variables, *line;
        int status;
    } cases[] = {{"writes\tyes", "OK - writes: yes; protected: yes\n", 0},
                 {"writes\tslow\nHoldfast_writes_slow_seconds\t7",
                  "WARNING - writes: slow for 7 s: why;", 1},
                 {"writes\tdown\nHoldfast_writes_down_seconds\t7",
                  "CRITICAL - writes: down for 7 s: why;", 2}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        LOCAL_STR(status) = mem_printf(
            "Variable_name\tValue\nHoldfast_protected\tyes\nHoldfast_node_id\t1\nHoldfast_leader_id\t1\n"
            "Holdfast_writes_reason\twhy\nHoldfast_%s",
            cases[i].variables);
        const struct fake_answer answers[] = {{"SHOW STATUS", status},
                                              {"SHOW PROBLEMS", PROBLEM_COLUMNS}};
        struct fake_node node;
        fake_node_start(&node, answers, 2, false, nullptr);
        struct ran r = cli_run("", "-S", node.socket, "status", "--check", nullptr);
        EXPECT(r, cases[i].status, cases[i].line, "");
        fake_node_stop(&node);
    }
}

/* Returns the line of `holdfast status` with this title. It has to be short and without
 * parentheses. */
static char *verdict_line(const char *title, const char *variables, const char *problems)
{
    LOCAL_STR(status) = mem_printf(
        "Variable_name\tValue\nHoldfast_node_id\t1\nHoldfast_leader_id\t1\n%s", variables);
    LOCAL_STR(rows) = mem_printf(PROBLEM_COLUMNS "%s", problems);
    const struct fake_answer answers[] = {{"SHOW STATUS", status}, {"SHOW PROBLEMS", rows}};
    struct fake_node node;
    fake_node_start(&node, answers, 2, false, nullptr);
    struct ran r = cli_run("", "-S", node.socket, "status", nullptr);
    const char *out = strstr(buf_cstr(&r.out), title);
    UNIT_REQUIRE(out);
    size_t n = strcspn(out, "\n");
    char *line = mem_printf("%.*s", (int)n, out);
    UNIT_TRUE(n && n <= 100 && !strchr(line, '('));
    cli_ran_free(&r);
    fake_node_stop(&node);
    return line;
}

#define PROTECTED(value) "Holdfast_protected\t" value
#define PROBLEM(kind, severity) \
    "\n" kind "\t" severity "\tnode 18446744073709551615\tT\ta (b (c))\tA\tc\t1\t1"

static void every_state_has_a_short_first_line(void)
{
    for (enum problem_kind kind = 0; (int)kind < PROBLEM_KINDS_COUNT; kind++) {
        enum problem_effect effect = PROBLEM_KIND_ROWS[kind].effect;
        LOCAL_STR(row) = mem_printf(PROBLEM("%s", "%s"), PROBLEM_KIND_ROWS[kind].name,
                                    problem_severity(kind));
        LOCAL_STR(line) = verdict_line(
            "protected: ", effect == EFFECT_UNPROTECTED ? PROTECTED("no") : PROTECTED("yes"), row);
        const char *start = effect == EFFECT_UNPROTECTED ? "protected: no, because "
                                                         : "protected: yes, but ";
        if (effect == EFFECT_OTHER) {
            UNIT_STR(line, "protected: yes");
        } else if (strncmp(line, start, strlen(start)) != 0 || strstr(line, "a critical problem")) {
            UNIT_STR(PROBLEM_KIND_ROWS[kind].name, "a kind with a row in headline.c");
        }
    }
    LOCAL_STR(line) = verdict_line(
        "writes: ",
        "Holdfast_protected\tno\nHoldfast_writes_down_seconds\t86400\nHoldfast_next_action\tleader change\n"
        "Holdfast_next_action_seconds\t120\nHoldfast_writes\tdown\n"
        "Holdfast_writes_reason\ta volume of the source needs seconds for each sync",
        "");
    UNIT_TRUE(strstr(line, "; leader change in 120 s") != nullptr);
}

static void the_first_line_names_the_gravest_problem(void)
{
    static const char *const cases[][3] = {
        {PROTECTED("no"), PROBLEM("single_voter", "critical") PROBLEM("second_source", "critical"),
         "protected: no, and an old source accepts writes too"},
        {PROTECTED("no"),
         PROBLEM("archive_gap", "critical") PROBLEM("source_unreachable", "critical"),
         "protected: no, because the source does not answer"},
        {PROTECTED("no"),
         PROBLEM("member_unreachable", "warning") PROBLEM("source_changing", "warning"),
         "protected: unknown, because the source is being changed"},
        {PROTECTED("yes"), PROBLEM("semi_sync_off", "critical"),
         "protected: no, because the source does not wait for the cluster"},
        {PROTECTED("no"), PROBLEM("member_unreachable", "warning"),
         "protected: unknown, because the cluster's state has just changed"},
        {PROTECTED("yes"), PROBLEM("from_the_future", "critical"),
         "protected: yes, but there is a critical problem"}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        LOCAL_STR(line) = verdict_line("protected: ", cases[i][0], cases[i][1]);
        UNIT_STR(line, cases[i][2]);
    }
}

static void another_server_is_recognized(void)
{
    START(node, {"SHOW STATUS", "Variable_name\tValue"});
    struct ran r = cli_run("", "-S", node.socket, "status", nullptr);
    EXPECT(r, 1, "", "this is not a Holdfast node");
    fake_node_stop(&node);
}

/* ---- source, user ---- */

static void source_set_quotes(void)
{
    START(node, {"CHANGE", "OK"});
    struct ran r = cli_run("it's a \\ secret\n", "-S", node.socket, "source", "set", "host=db'1",
                           "port=3306", "user=h\\f", "password=-", "ssl_mode=required", "start=now",
                           nullptr);
    EXPECT(r, 0, "holdfast source start", "");
    cli_expect_log(
        &node,
        "CHANGE REPLICATION SOURCE TO SOURCE_HOST='db''1', SOURCE_PORT=3306, SOURCE_USER='h\\\\f', "
        "SOURCE_PASSWORD='it''s a \\\\ secret', SOURCE_SSL_MODE='required', SOURCE_START='now'\n");
    fake_node_stop(&node);
}

static void source_set_knows_tls_and_compression(void)
{
    START(node, {"CHANGE", "OK"});
    struct ran r = cli_run("", "-S", node.socket, "source", "set", "ssl_ca=/ca.pem",
                           "ssl_cert=", "ssl_key=/k y.pem", "compression=zstd:9", nullptr);
    EXPECT(r, 0, "the next connection to the source uses it", "");
    cli_expect_log(&node,
                   "CHANGE REPLICATION SOURCE TO SOURCE_SSL_CA='/ca.pem', SOURCE_SSL_CERT='', "
                   "SOURCE_SSL_KEY='/k y.pem', SOURCE_COMPRESSION='zstd:9'\n");
    r = cli_run("", "-S", node.socket, "source", "set", "ssl_ca=ca.pem", nullptr);
    EXPECT(r, 2, "", "not an absolute path");
    r = cli_run("", "-S", node.socket, "source", "set", "compression=lz4", nullptr);
    EXPECT(r, 2, "", "unknown compression lz4");
    fake_node_stop(&node);
}

static void source_starts_and_stops(void)
{
    START(
        node, {"START REPLICA", "OK"}, {"STOP REPLICA", "ERR 1105 node 1 is not the leader"},
        {"SHOW CLUSTER STATUS",
         "Variable_name\tValue\nHoldfast_source\tdb1:3306\nHoldfast_source_status\tON\nHoldfast_source_acknowledge\ton\nHoldfast_durability\tserver\nHoldfast_source_relaxed\tno"});
    struct ran r = cli_run("", "-S", node.socket, "--format", "json", "source", "start", nullptr);
    EXPECT(r, 0, "\"ok\": true", "");
    r = cli_run("", "-S", node.socket, "source", "stop", nullptr);
    EXPECT(r, 1, "", "commits on db1:3306 would wait");
    r = cli_run("", "-S", node.socket, "source", "stop", "--yes", "--verbose", nullptr);
    UNIT_TRUE(cli_has(&r.err, "warning: commits on db1:3306 would wait"));
    EXPECT(r, 1, "holdfast> STOP REPLICA;", "node 1 is not the leader");
    cli_expect_log(
        &node,
        "START REPLICA\nSHOW CLUSTER STATUS LIKE 'Holdfast_%'\nSHOW CLUSTER STATUS LIKE 'Holdfast_%'\nSTOP REPLICA\n");
    fake_node_stop(&node);
}

static void source_show_knows_both_flavours(void)
{
    START(node, {"SHOW CLUSTER STATUS", STATUS_ROWS},
          {"SHOW REPLICA STATUS", "Slave_IO_State\tMaster_User\tSlave_IO_Running\tGtid_IO_Pos\n"
                                  "Streaming\tfollower\tYes\t0-1-17"});
    struct ran r = cli_run("", "-S", node.socket, "source", "show", nullptr);
    UNIT_TRUE(cli_has(&r.out, "user:          follower\n"));
    EXPECT(r, 0, "GTIDs:         0-1-17\n", "");
    r = cli_run("", "-S", node.socket, "source", "show", "--format=json", nullptr);
    EXPECT(r, 0, "\"user\": \"follower\"", "");
    fake_node_stop(&node);
}

static void user_add_creates_and_grants(void)
{
    START(node, {"CREATE USER", "OK"}, {"GRANT", "OK"});
    struct ran r = cli_run("pw'\n", "-S", node.socket, "user", "add", "re'pl", "--role",
                           "replica,admin", nullptr);
    EXPECT(r, 0, "The account was created.", "");
    cli_expect_log(&node, "CREATE USER 're''pl'@'%' IDENTIFIED BY 'pw'''\n"
                          "GRANT REPLICATION SLAVE, CLUSTER_ADMIN ON *.* TO 're''pl'@'%'\n");
    fake_node_stop(&node);
}

static void users_have_hosts_and_plugins(void)
{
    START(node, {"CREATE USER", "OK"}, {"GRANT", "OK"}, {"DROP USER", "OK"});
    struct ran r = cli_run("pw\n", "-S", node.socket, "user", "add", "a@10.1.%", "--auth",
                           "mysql_native_password", nullptr);
    EXPECT(r, 0, "The account was created.", "");
    r = cli_run("", "-S", node.socket, "user", "drop", "a@10.1.%", nullptr);
    EXPECT(r, 0, "The account was removed.", "");
    cli_expect_log(&node,
                   "CREATE USER 'a'@'10.1.%' IDENTIFIED WITH mysql_native_password BY 'pw'\n"
                   "GRANT REPLICATION SLAVE ON *.* TO 'a'@'10.1.%'\nDROP USER 'a'@'10.1.%'\n");
    fake_node_stop(&node);
}

static void user_add_takes_back(void)
{
    START(node, {"CREATE USER", "OK"}, {"GRANT", "ERR 1105 no quorum"}, {"DROP USER", "OK"});
    struct ran r = cli_run("pw", "-S", node.socket, "user", "add", "repl", nullptr);
    UNIT_TRUE(cli_has(&r.err, "no quorum"));
    EXPECT(r, 1, "", "the account was not created");
    cli_expect_log(
        &node,
        "CREATE USER 'repl'@'%' IDENTIFIED BY 'pw'\nGRANT REPLICATION SLAVE ON *.* TO 'repl'@'%'\n"
        "DROP USER 'repl'@'%'\n");
    fake_node_stop(&node);
}

static void passwords_are_wanted(void)
{
    START(
        node, {"ALTER USER", "OK"},
        {"SHOW CLUSTER REPLICAS",
         "Node\tAccount\tState\n1\trepl\tconnected\n1\trepl\tgone\n2\trepl\tconnected\n2\tbackup\tconnected"});
    struct ran r = cli_run("", "-S", node.socket, "user", "passwd", "repl", nullptr);
    EXPECT(r, 2, "", "the input has ended");
    r = cli_run("\n", "-S", node.socket, "user", "passwd", "repl", nullptr);
    EXPECT(r, 2, "", "empty password");
    cli_expect_log(&node, "");
    r = cli_run("new\n", "-S", node.socket, "user", "passwd", "repl", nullptr);
    EXPECT(r, 0, "The password was changed.",
           "2 connected replicas logged in with the old password");
    cli_expect_log(&node, "ALTER USER 'repl'@'%' IDENTIFIED BY 'new'\nSHOW CLUSTER REPLICAS\n");
    fake_node_stop(&node);
}

/* ---- settings, GTIDs ---- */

static void settings_are_set(void)
{
    START(node, {"SET GLOBAL holdfast_max_connections = DEFAULT", "OK"}, {"SET GLOBAL", "OK"},
          {"SHOW SETTINGS", "Name\tValue\nmax_connections\t5"});
    struct ran r = cli_run("", "-S", node.socket, "setting", "set", "max_connections=5", nullptr);
    EXPECT(r, 0, "The setting is changed.", "");
    r = cli_run("", "-S", node.socket, "setting", "set", "max_connections=DEFAULT", nullptr);
    EXPECT(r, 0, "The setting is changed.", "");
    r = cli_run("", "-S", node.socket, "--format=json", "setting", "list", nullptr);
    EXPECT(r, 0, "\"name\": \"max_connections\"", "");
    static const char *const bad[] = {"max_connections", "=5", "=5", "a b=5", "a'b=5"};
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        r = cli_run("", "-S", node.socket, "setting", "set", bad[i], nullptr);
        EXPECT(r, 2, "", "is not NAME=VALUE");
    }
    cli_expect_log(
        &node,
        "SET GLOBAL holdfast_max_connections = '5'\nSET GLOBAL holdfast_max_connections = DEFAULT\nSHOW SETTINGS\n");
    fake_node_stop(&node);
}

#define UUID "85a05a83-e51f-11f1-a45c-02fc00000001"

static void gtids_are_compared(void)
{
    START(node, {"SHOW VARIABLES WHERE", "OK"},
          {"SHOW STATUS LIKE 'Holdfast_gtid_executed'",
           "Variable_name\tValue\nHoldfast_gtid_executed\t" UUID ":1-9"});
    struct ran r = cli_run("", "-S", node.socket, "check", "--gtids", UUID ":5-12", nullptr);
    UNIT_TRUE(cli_has(&r.out, "only in the cluster: " UUID ":1-4\n"));
    EXPECT(r, 0, "only in the set:     " UUID ":10-12\n", "");
    r = cli_run("", "-S", node.socket, "check", "--gtids", UUID ":1-9", nullptr);
    EXPECT(r, 0, "only in the set:     nothing\nonly in the cluster: nothing\n", "");
    r = cli_run("", "-S", node.socket, "--format=json", "check", "--gtids", UUID ":9-10", nullptr);
    UNIT_TRUE(cli_has(&r.out, "\"missing_there\": \"" UUID ":1-8\""));
    EXPECT(r, 0, "\"missing_here\": \"" UUID ":10\"", "");
    r = cli_run("", "-S", node.socket, "check", "--gtids", "0-1-5", nullptr);
    EXPECT(r, 2, "", "of the other flavour");
    r = cli_run("", "-S", node.socket, "check", "--gtids", "nonsense", nullptr);
    EXPECT(r, 2, "", "check --gtids: ");
    fake_node_stop(&node);
}

static void gtids_are_waited_for(void)
{
    START(node, {"SELECT WAIT_FOR_EXECUTED_GTID_SET('" UUID ":1', 10)", "answer\n0"},
          {"SELECT WAIT_FOR_EXECUTED_GTID_SET('" UUID ":2', 3)", "answer\n1"},
          {"SELECT MASTER_GTID_WAIT('0-1-5', 10)", "answer\n-1"});
    struct ran r = cli_run("", "-S", node.socket, "gtid", "wait", UUID ":1", nullptr);
    EXPECT(r, 0, "The cluster has all these GTIDs.", "");
    r = cli_run("", "-S", node.socket, "gtid", "wait", UUID ":2", "--timeout", "3", nullptr);
    EXPECT(r, 1, "", "after 3 seconds");
    r = cli_run("", "-S", node.socket, "gtid", "wait", "0-1-5", nullptr);
    EXPECT(r, 1, "", "after 10 seconds");
    r = cli_run("", "-S", node.socket, "gtid", "wait", "x", nullptr);
    EXPECT(r, 2, "", "gtid wait: ");
    fake_node_stop(&node);
}

/* ---- the option file ---- */

static void write_file(const char *path, const char *text, unsigned mode)
{
    FILE *f = fopen(path, "w");
    UNIT_REQUIRE(f != nullptr);
    fputs(text, f);
    fclose(f);
    UNIT_INT(chmod(path, mode), 0);
}

static void options_come_from_a_file(void)
{
    char path[300], text[600];
    START(node, {"SHOW USERS", "User\tRoles\nrepl\treplica"});
    snprintf(path, sizeof path, "%s/.holdfast.cnf", unit_tmpdir());
    snprintf(
        text, sizeof text,
        "# mine\n[mysql]\nnonsense\n[client]\n socket = %s \n; no\nformat=\"json\"\nssl_mode = required\n",
        node.socket);
    write_file(path, text, 0644);
    struct ran r = cli_run("", "--defaults-file", path, "user", "list", nullptr);
    EXPECT(r, 0, "\"user\": \"repl\"", "");
    /* the file is not found, because HOME is another directory */
    r = cli_run("", "user", "list", "--format=table", nullptr);
    UNIT_INT(r.status, 3);
    cli_ran_free(&r);
    const char *home = getenv("HOME");
    char *before = home ? mem_str(home) : nullptr;
    setenv("HOME", unit_tmpdir(), 1);
    r = cli_run("", "user", "list", "--format=table", nullptr);
    EXPECT(r, 0, "repl", "");
    /* the socket in the file does not conflict with -h */
    r = cli_run("", "user", "list", "-h", "127.0.0.1:1", "-u", "x", nullptr);
    EXPECT(r, 3, "\"name\": \"unreachable\"", "127.0.0.1:1");
    write_file(path, "[client]\nhost = 127.0.0.1:1\nuser = x\npassword = geheim\n", 0644);
    r = cli_run("", "user", "list", nullptr);
    UNIT_TRUE(!strstr(buf_cstr(&r.err), "geheim"));
    EXPECT(r, 2, "", "is readable by others");
    write_file(path, "[client]\nhost = 127.0.0.1:1\nuser = x\n", 0666);
    r = cli_run("", "user", "list", nullptr);
    EXPECT(r, 2, "", "is writable by others");
    write_file(path, "[client]\nhost = 127.0.0.1:1\nuser = x\npassword = geheim\n", 0600);
    r = cli_run("", "user", "list", "-S", node.socket, "-u", "root", nullptr);
    EXPECT(r, 0, "repl", "");
    static const char *const bad[][2] = {
        {"[client]\nrole = admin\n", ":2: option 'role' is unknown, or not allowed in a file"},
        {"[client]\nhelp\n", ":2: option 'help' is unknown"},
        {"[client]\n\nhost\n", ":3: 'host' needs a value"},
        {"[client]\npasswort = geheim\n", ":2: option 'passwort' is unknown"},
        {"[client]\ndefaults-file = x\n", ":2: option 'defaults-file' is unknown"},
        {"[client]\nport = 0\n", "--port"},
    };
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        write_file(path, bad[i][0], 0600);
        r = cli_run("", "user", "list", nullptr);
        UNIT_TRUE(!strstr(buf_cstr(&r.err), "geheim"));
        EXPECT(r, 2, "", bad[i][1]);
    }
    unlink(path);
    r = cli_run("", "user", "list", "-S", node.socket, nullptr);
    EXPECT(r, 0, "repl", "");
    r = cli_run("", "--defaults-file=/nowhere/x", "user", "list", nullptr);
    EXPECT(r, 2, "", "cannot read /nowhere/x");
    if (before) {
        setenv("HOME", before, 1);
    }
    mem_free(before);
    fake_node_stop(&node);
}

/* ---- checks and alarms ---- */

static void source_check_says_what_to_do(void)
{
    START(node, {"SHOW SERVERS", "Server_id"},
          {"CHECK REPLICATION SOURCE",
           "Name\tState\tValue\tWanted\tStatement\tRun\tWhy\nsemi_sync\tok\tON\tON\t\t\tw\n"
           "timeout\twarn\t10000\tan hour\tSET PERSIST t = 1\ton the source\tafter it\n"
           "sync_binlog\twarn\t0\t1\tSET GLOBAL sync_binlog = 1\ton the source\tafter it\n"
           "filters\tcritical\tdo x\tnone\t\trestart it\tlost"});
    struct ran r = cli_run("", "-S", node.socket, "check", "--source", nullptr);
    UNIT_TRUE(cli_has(&r.out,
                      "NAME         STATE     VALUE  WANTED\nsemi_sync    ok        ON     ON\n"));
    UNIT_TRUE(cli_has(&r.out, "add these settings to its configuration file, too"));
    UNIT_TRUE(
        cli_has(&r.out, "\ntimeout (warn): after it\n  on the source:\n  SET PERSIST t = 1;\n"));
    EXPECT(r, 1, "\nfilters (critical): lost\n  restart it\n", "");
    r = cli_run("", "-S", node.socket, "--format=json", "check", "--source", nullptr);
    EXPECT(r, 1, "\"statement\": \"SET PERSIST t = 1\"", "");
    r = cli_run("", "-S", node.socket, "check", nullptr);
    EXPECT(
        r, 1,
        "--source)\n  filters (critical): is do x, should be none\n    restart it\n  timeout (warn)",
        "");
    r = cli_run("", "-S", node.socket, "check", "--source", "db1", nullptr);
    EXPECT(r, 2, "", "only one of");
    fake_node_stop(&node);
}

static void history_shows_accepted_losses(void)
{
    START(node, {"SHOW SOURCE CHANGES", "Kind\tOld\npromote\tauto\nswitch\tdb1"},
          {"SHOW ALARMS", "Kind\tSince\tText\nloss_accepted\tT1\tby ops\nloss_window\tT2\tother"});
    struct ran r = cli_run("", "-S", node.socket, "history", nullptr);
    EXPECT(
        r, 0,
        "KIND        OLD\nfailover    auto\nswitchover  db1\n\nAccepted data losses:\n  T1  by ops\n",
        "");
    r = cli_run("", "-S", node.socket, "--format=json", "history", nullptr);
    EXPECT(r, 0, "\"kind\": \"promote\"", "");
    fake_node_stop(&node);
}

#define LEADER_IS(id) {"SHOW STATUS", "Variable_name\tValue\nHoldfast_leader_id\t" id}
#define SERVER_ROWS \
    "Server_id#\tAddress\tRole\tCandidate\tGate\tState\tData\tGuard_connected\n2\tdb2\treplica\tyes\tyes\treplica\td\tyes"
#define TOPOLOGY_ROWS \
    "Kind\tId#\tAddress\tRole\tNode#\tKnown\tCandidate\tReplication\tLag_seconds#\tLag_exact\n" \
    "source\t1\tdb1\tsource\t\\N\t\\N\t\\N\t\\N\t\\N\t\\N\n" \
    "node\t2\tnode2\tvoter\t\\N\t\\N\t\\N\t\\N\t\\N\t\\N\n" \
    "replica\t2\tdb2\treplica\t3\tyes\tyes\treplicating\t9\tyes"

/* The source has no record, a client uses the server_id of db2, and db4 is only in an alarm. */
static void server_list_has_one_line_for_each(void)
{
    START(
        node, LEADER_IS("1"), {"SHOW SERVERS", SERVER_ROWS}, {"SHOW TOPOLOGY", TOPOLOGY_ROWS},
        {"SHOW CLUSTER REPLICAS",
         "Node#\tServer_id#\tAddress\tAccount\tState\n1\t2\tc:1\tcdc\tgone\n3\t2\tc:2\trepl\tconnected"},
        {"SHOW ALARMS", "Id#\tKind\tAcknowledged\tSource\tFrom_gtid\tText\n"
                        "3\terrant_replica\tno\tdb4\t0-4-7\tit has one\n"
                        "4\terrant_replica\tyes\tdb5\t0-5-8\tread already\n"
                        "5\tloss_window\tno\tdb6\t0-6-1\tanother thing"});
    struct ran r = cli_run("", "-S", node.socket, "server", "list", nullptr);
    UNIT_TRUE(!cli_has(&r.out, "db5") && !cli_has(&r.out, "db6"));
    EXPECT(r, 0,
           "ADDRESS  ROLE       STATE        NODE  LAG      DATA  GATE  ID  ACCOUNT\n"
           "db2      candidate  replicating  3     9 s      d     yes   2\n"
           "db1      source     -            -     -        -     -     1\n"
           "c:1      reader     gone         1     unknown  -     -     2   cdc\n"
           "db4      reader     unknown      -     unknown\n"
           "Errant replica db4: it has one\n",
           "");
    r = cli_run("", "-S", node.socket, "--format=json", "server", "list", nullptr);
    UNIT_TRUE(cli_has(&r.out, "\"gtids\": \"0-4-7\"") && cli_has(&r.out, "\"lag_seconds\": 9"));
    EXPECT(r, 0, "\"confirmed\": true", "");
    fake_node_stop(&node);
}

static void server_list_needs_no_leader(void)
{
    START(node, LEADER_IS("1"), {"SHOW SERVERS", "ERR 50006 no leader"},
          {"SHOW LOCAL SERVERS", SERVER_ROWS}, {"SHOW TOPOLOGY", TOPOLOGY_ROWS},
          {"SHOW CLUSTER REPLICAS", "Node#"}, {"SHOW ALARMS", "Id#"});
    struct ran r = cli_run("", "-S", node.socket, "--format=json", "server", "list", nullptr);
    UNIT_TRUE(cli_has(&r.out, "\"data\": \"d\""));
    EXPECT(r, 0, "\"confirmed\": false", "out of date");
    fake_node_stop(&node);
}

#define LONG_NAME "db-orders-02" DOMAIN
#define LONG_GTIDS \
    "3e11fa47-71ca-11e1-9e33-c80aa9429562:1-5,4e11fa47-71ca-11e1-9e33-c80aa9429562:1-5,5e11fa47-71ca-11e1-9e33-c80aa9429562:1-5"
#define LONG_TEXT "some words " LONG_NAME " and more words " LONG_GTIDS " until the very last word"

/* Its lines have to fit 100 columns, and to contain all of `wanted` apart from line breaks. */
static void expect_narrow(struct ran r, const char *wanted)
{
    LOCAL_BUF(joined, 1 << 16);
    size_t column = 0;
    for (const char *c = buf_cstr(&r.out); *c; c++) {
        column = *c == '\n' ? 0 : column + 1;
        UNIT_REQUIRE(column <= 100);
        buf_bytes(&joined, c, *c != '\n' && *c != ' ');
    }
    UNIT_TRUE(cli_has(&joined, wanted));
    cli_ran_free(&r);
}

static void lists_fit_100_columns_and_lose_nothing(void)
{
    START(
        node, LEADER_IS("1"),
        {"SHOW ALARMS",
         "Id#\tKind\tSince\tSource\tFrom_gtid\tText\n3\tloss_accepted\t2026-01-01T00:00:00Z\t" LONG_NAME
         "\t" LONG_GTIDS "\t" LONG_TEXT},
        {"SHOW SOURCE CHANGES", "Kind\tOld\tNew\tCut\tCause\tWrites_down_ms#\nauto\t" LONG_NAME
                                "\t" LONG_NAME "\t" LONG_GTIDS "\tit broke\t4250"},
        {"SHOW CLUSTER MEMBERS",
         "Id#\tAddress\tClient_address\tNote\n1\t" LONG_NAME "\t" LONG_NAME "\t" LONG_TEXT},
        {"SHOW SERVERS", "Server_id#\tAddress\tCandidate\tState\tRefusal\n2\t" LONG_NAME
                         "\tyes\tdeposed\t" LONG_TEXT},
        {"SHOW TOPOLOGY",
         "Kind\tId#\tAddress\tKnown\tCandidate\tReplication\nreplica\t2\t" LONG_NAME
         "\tyes\tyes\tunreachable"},
        {"SHOW CLUSTER REPLICAS", "Node#"});
    expect_narrow(cli_run("", "-S", node.socket, "alarm", "list", nullptr),
                  LONG_GTIDS "untiltheverylastword");
    expect_narrow(cli_run("", "-S", node.socket, "history", nullptr), "automaticfailover4.2s");
    expect_narrow(cli_run("", "-S", node.socket, "member", "list", nullptr),
                  LONG_GTIDS "untiltheverylastword");
    expect_narrow(cli_run("", "-S", node.socket, "server", "list", nullptr),
                  LONG_NAME "oldsourceunreachable");
    fake_node_stop(&node);
}

static void alarms_are_listed_and_acknowledged(void)
{
    START(node,
          {"SHOW ALARMS",
           "Id#\tKind\tState\tAcknowledged\tSince\tUntil\tSource\tFrom_gtid\tTo_gtid\tText\n"
           "3\tloss_window\tended\tno\tT1\tT2\tdb1:3306\tu:1\tu:2\tone commit\n"
           "4\tloss_window\tended\tyes\tT3\tT4\tdb1:3306\tu:1\tu:2\tread already\n"
           "5\tother_client\topen\tyes\tT5\t\\N\tdb1:3306\tu:1\t\\N\tsomebody"},
          {"ACKNOWLEDGE ALARM 3", "OK"}, {"ACKNOWLEDGE ALARM 9", "ERR 1105 unknown alarm 9"});
    struct ran r = cli_run("", "-S", node.socket, "alarm", "list", nullptr);
    EXPECT(r, 0, "read already", "");
    r = cli_run("", "-S", node.socket, "alarm", "ack", "3", nullptr);
    EXPECT(r, 0, "acknowledged", "");
    r = cli_run("", "-S", node.socket, "alarm", "ack", "9", nullptr);
    EXPECT(r, 1, "", "unknown alarm 9");
    r = cli_run("", "-S", node.socket, "alarm", "ack", "3x", nullptr);
    EXPECT(r, 2, "", "invalid alarm id '3x'");
    fake_node_stop(&node);
}

/* ---- lists and SQL ---- */

static void lists_show_what_comes(void)
{
    START(node,
          {"SHOW ALL BINARY LOGS",
           "Log_name\tFile_size#\nmysql-bin.000001\t157\nmysql-bin.000002\t4711"},
          {"SHOW USERS", "User\tRoles\nu\x1b[31m\t\\N"}, {"SHOW VARIABLES WHERE", "OK"},
          {"SHOW STATUS", STATUS_ROWS});
    struct ran r = cli_run("", "-S", node.socket, "log", "list", nullptr);
    EXPECT(r, 0,
           "LOG NAME          FILE SIZE\n"
           "mysql-bin.000001  157\n"
           "mysql-bin.000002  4711\n",
           "");
    r = cli_run("", "-S", node.socket, "user", "list", nullptr);
    EXPECT(r, 0, "USER\nu\\x1b[31m\n", "");
    r = cli_run("", "-S", node.socket, "user", "list", "--format=json", nullptr);
    EXPECT(r, 0, "\"user\": \"u\\u001b[31m\",\n    \"roles\": null", "");
    r = cli_run("", "-S", node.socket, "gtid", "show", nullptr);
    EXPECT(r, 0, "3f1c:1-17\n", "");
    fake_node_stop(&node);
}

#define ALL_LOGS "Era#\tLog_name\tFile_size#\n1\tb.000009\t157\n2\tb.000001\t4711"
#define VERDICT "Log_name\tEra#\tSize#\tEvents#\tState\tWhat\n"

static void logs_are_verified_file_by_file(void)
{
    START(node, {"SHOW ALL BINARY LOGS", ALL_LOGS},
          {"CHECK BINARY LOGS ERA 1 FROM 'b.000009' TO 'b.000009' RATE 0 REBUILD",
           VERDICT "b.000009\t1\t157\t2\tindex rebuilt\tit was missing"},
          {"CHECK BINARY LOGS ERA 1 FROM", VERDICT "b.000009\t1\t157\t2\tsound\t"},
          {"CHECK BINARY LOGS ERA 2 FROM 'b.000001' TO 'b.000001' RATE 0 REBUILD",
           VERDICT "b.000001\t2\t4711\t40\tsound\t"},
          {"CHECK BINARY LOGS ERA 2 FROM 'b.000001' TO 'b.000001'",
           VERDICT "b.000001\t2\t4711\t7\tdamaged\tb.000001 at 120: crc"});
    struct ran r = cli_run("", "-S", node.socket, "log", "verify", "--rate", "0", "--rebuild",
                           nullptr);
    EXPECT(r, 0, "b.000009: 157 bytes, 2 events, index rebuilt: it was missing\n", "");
    r = cli_run("", "-S", node.socket, "log", "verify", nullptr);
    EXPECT(r, 1, "b.000001: 4.6 KiB, 7 events, damaged: b.000001 at 120: crc\n",
           "1 of the files have errors");
    r = cli_run("", "-S", node.socket, "log", "verify", "--rate", "x", nullptr);
    EXPECT(r, 2, "", "--rate: invalid number of MiB per second 'x'");
    r = cli_run("", "-S", node.socket, "log", "list", "--rebuild", nullptr);
    EXPECT(r, 2, "", "has no option --rebuild");
    fake_node_stop(&node);
}

static void events_are_asked_for_as_told(void)
{
    START(node,
          {"SHOW BINLOG EVENTS IN 'two'",
           "Log_name\tPos#\tEvent_type\ntwo\t4\tFormat_desc\ntwo\t126\tGtid"},
          {"SHOW BINLOG EVENTS", "Log_name\tPos#\tEvent_type\nb.000001\t4\tFormat_desc"});
    struct ran r = cli_run("", "-S", node.socket, "log", "events", nullptr);
    EXPECT(r, 0, "b.000001  4    Format_desc\n", "");
    r = cli_run("", "-S", node.socket, "log", "events", "two", "--since", "2026-11-21T14:03",
                "--limit=1", nullptr);
    UNIT_TRUE(!cli_has(&r.out, "Gtid"));
    EXPECT(r, 0, "Format_desc", "more events follow: holdfast log events two --from 126");
    r = cli_run("", "-S", node.socket, "log", "events", "it's.000001", "--from", "157",
                "--limit=20", nullptr);
    EXPECT(r, 0, "Format_desc", "");
    r = cli_run("", "-S", node.socket, "log", "events", "--limit", "0", nullptr);
    EXPECT(r, 2, "", "--limit: invalid number of events '0'");
    cli_expect_log(
        &node,
        "SHOW BINLOG EVENTS LIMIT 1001 WITH TIME\nSHOW BINLOG EVENTS IN 'two' SINCE '2026-11-21 14:03:00' LIMIT 2 WITH TIME\n"
        "SHOW BINLOG EVENTS IN 'it''s.000001' FROM 157 LIMIT 21 WITH TIME\n");
    fake_node_stop(&node);
}

#define TEN "0123456789"
#define WIDE TEN TEN TEN TEN TEN TEN TEN TEN TEN TEN

static void sql_prints_every_column_as_it_is(void)
{
    START(node, {"SELECT 1", "Empty_one\tb\tc\td\n\t\xe2\x82\xac\t\\N\t" WIDE});
    struct ran r = cli_run("", "-S", node.socket, "sql", "SELECT 1", nullptr);
    EXPECT(r, 0, "Empty_one  b  c     d\n           \xe2\x82\xac  NULL  " WIDE "\n", "");
    fake_node_stop(&node);
}

static void sql_is_sent_as_it_is(void)
{
    START(node, {"SELECT 1", "1#\n1"}, {"SET", "OK 1"},
          {"SHOW WARNINGS", "Level\tCode#\tMessage\nNote\t1\tbeware"},
          {"SELECT bad", "a\nx\xffy\"\\\xe2\x82\xac"});
    struct ran r = cli_run("", "-S", node.socket, "sql", "SELECT 1;", nullptr);
    EXPECT(r, 0, "1\n1\n", "");
    r = cli_run("SELECT\n1", "-S", node.socket, "sql", "-", nullptr);
    EXPECT(r, 1, "", "(1064)");
    r = cli_run("", "-S", node.socket, "sql", "SELECT 1\\G", nullptr);
    EXPECT(r, 0, "---- row 1 ----\n1: 1\n", "");
    r = cli_run("", "-S", node.socket, "sql", "SET x", nullptr);
    EXPECT(r, 0, "OK", "warning: beware");
    r = cli_run("", "-S", node.socket, "--format=json", "sql", "SELECT bad", nullptr);
    EXPECT(r, 0, "\"x\\ufffdy\\\"\\\\\xe2\x82\xac\"", "");
    r = cli_run("", "-S", node.socket, "--", "sql", "-- only a comment", nullptr);
    EXPECT(r, 1, "", "(1064)");
    cli_expect_log(
        &node,
        "SELECT 1\nSELECT 1\nSELECT 1\nSET x\nSHOW WARNINGS\nSELECT bad\n-- only a comment\n");
    fake_node_stop(&node);
}

UNIT_MAIN("cli", UNIT_TEST(wrong_use_is_2), UNIT_TEST(help_comes_from_the_table),
          UNIT_TEST(no_node_is_3), UNIT_TEST(status_for_people),
          UNIT_TEST(status_summarizes_by_host_name), UNIT_TEST(status_for_programs),
          UNIT_TEST(the_check_is_as_bad_as_the_worst_problem),
          UNIT_TEST(the_check_follows_the_verdict_on_writes),
          UNIT_TEST(every_state_has_a_short_first_line),
          UNIT_TEST(the_first_line_names_the_gravest_problem),
          UNIT_TEST(another_server_is_recognized), UNIT_TEST(source_set_quotes),
          UNIT_TEST(source_set_knows_tls_and_compression), UNIT_TEST(source_starts_and_stops),
          UNIT_TEST(source_show_knows_both_flavours), UNIT_TEST(user_add_creates_and_grants),
          UNIT_TEST(users_have_hosts_and_plugins), UNIT_TEST(settings_are_set),
          UNIT_TEST(gtids_are_compared), UNIT_TEST(gtids_are_waited_for),
          UNIT_TEST(options_come_from_a_file), UNIT_TEST(user_add_takes_back),
          UNIT_TEST(passwords_are_wanted), UNIT_TEST(lists_show_what_comes),
          UNIT_TEST(logs_are_verified_file_by_file), UNIT_TEST(events_are_asked_for_as_told),
          UNIT_TEST(source_check_says_what_to_do), UNIT_TEST(history_shows_accepted_losses),
          UNIT_TEST(server_list_has_one_line_for_each), UNIT_TEST(server_list_needs_no_leader),
          UNIT_TEST(lists_fit_100_columns_and_lose_nothing),
          UNIT_TEST(alarms_are_listed_and_acknowledged),
          UNIT_TEST(sql_prints_every_column_as_it_is), UNIT_TEST(sql_is_sent_as_it_is))
