/* test_columns.c: a column that is missing from the answer of a node or a server is an error. */
#include "protocol/base/mem.h"
#include "tests/unit/tools/fake_node.h"
#include "tests/unit/unit.h"
#include "tools/common/procedure/known_servers.h"
#include "tools/common/procedure/server.h"

#include <string.h>

/* Runs `steps` against a node and a server that give this answer. Returns the run's error. */
static enum error_name error_after(void (*steps)(struct run *, struct server *), const char *sql,
                                   const char *answer)
{
    const struct fake_answer answers[] = {
        {sql, answer}, {"SELECT", "value\n1"}, {"SET", "OK"}, {"DO", "OK"}};
    struct fake_node cluster, server;
    struct node node = {.timeout = 10, .naddrs = 1}, no_node = {.timeout = 10};
    struct run r;
    LOCAL_SERVER(s);
    LOCAL_BUF(json, RUN_TEXT_MAX);
    fake_node_start(&cluster, answers, sizeof answers / sizeof *answers, false, nullptr);
    fake_node_start(&server, answers, sizeof answers / sizeof *answers, false, nullptr);
    UNIT_INT(env_addr_parse(cluster.socket, 0, &node.addrs[0], nullptr), 0);
    /* The server is opened without a node, so that no cluster is asked how to log in. */
    run_begin(&r, &no_node, &(struct run_options){.json = true});
    UNIT_TRUE(server_connect(&r, &s, server.socket));
    r.node = &node;
    struct attempt attempt = run_attempt(&r);
    steps(&r, &s);
    enum error_name error = r.failure.name;
    run_recover(&r, attempt, nullptr);
    (void)run_end(&r, &json);
    node_close(&node);
    fake_node_stop(&cluster);
    fake_node_stop(&server);
    return error;
}

static void each_statement_has_its_answer(void)
{
    UNIT_INT(answer_to("SHOW SOURCE"), ANSWER_SOURCE);
    UNIT_INT(answer_to("SHOW SOURCE CHANGES"), ANSWER_CHANGE);
    UNIT_INT(answer_to("SHOW SERVERS 7"), ANSWER_SERVER);
    UNIT_INT(answer_to("SHOW LOCAL SERVERS"), ANSWER_SERVER);
    UNIT_INT(answer_to("REPORT ARCHIVE 1 2 'ready' ''"), ANSWER_ORDER);
    UNIT_INT(answer_to("REPORT ARCHIVE TRIAL 7 2 1"), N_ANSWERS);
    UNIT_INT(answer_to("SHOW SOURCES"), N_ANSWERS);
}

static void ask_for_source(struct run *r, struct server *)
{
    bool is_answered = run_sql(r, "SHOW SOURCE");
    UNIT_STR(rows_text(&r->rows, 0, SOURCE_Host), is_answered ? "db1" : "");
}

static void a_node_must_send_each_declared_column(void)
{
    const char *sql = "SHOW SOURCE";
    UNIT_INT(error_after(ask_for_source, sql,
                         "ONLY Port\tNew\tHost\tAddress\tDraining\n1\tx\tdb1\tdb1:1\tno"),
             ERROR_NONE);
    UNIT_INT(error_after(ask_for_source, sql, "ONLY Address\tHost\ndb1:1\tdb1"),
             ERROR_invalid_answer);
    UNIT_INT(error_after(ask_for_source, sql, "ONLY Address\tHost"), ERROR_invalid_answer);
    UNIT_INT(error_after(ask_for_source, sql, "ONLY OK"), ERROR_invalid_answer);
}

static void read_cell(struct run *r, struct server *s)
{
    server_ask(r, s, "SHOW IT");
    UNIT_STR(rows_cell_or(&r->rows, 0, "Rare", "absent"), "absent");
    UNIT_STR(run_cell(r, 0, "Wanted"), "");
}

static void a_missing_column_of_a_server_fails_the_run(void)
{
    UNIT_INT(error_after(read_cell, "SHOW IT", "Other\n1"), ERROR_invalid_answer);
    UNIT_INT(error_after(read_cell, "SHOW IT", "WANTED\n\\N"), ERROR_NONE);
    UNIT_INT(error_after(read_cell, "SHOW IT", "Wanted"), ERROR_NONE);
    UNIT_INT(error_after(read_cell, "SHOW IT", "ERR 1227 denied"), ERROR_server_error);
}

static void read_either(struct run *r, struct server *s)
{
    server_ask(r, s, "SHOW IT");
    run_either(r, &r->rows, "Newer", "Older");
}

static void a_renamed_column_needs_one_of_its_names(void)
{
    UNIT_INT(error_after(read_either, "SHOW IT", "Newer\n\\N"), ERROR_NONE);
    UNIT_INT(error_after(read_either, "SHOW IT", "Older\n1"), ERROR_NONE);
    UNIT_INT(error_after(read_either, "SHOW IT", "Other\n1"), ERROR_invalid_answer);
}

static void read_variable(struct run *r, struct server *s)
{
    server_ask(r, s, "SHOW IT");
    run_variable(r, &r->rows, "log_", "bin");
}

static void a_missing_variable_fails_the_run(void)
{
    UNIT_INT(error_after(read_variable, "SHOW IT", "Name\tValue\nlog_bin\tON"), ERROR_NONE);
    UNIT_INT(error_after(read_variable, "SHOW IT", "Name\tValue"), ERROR_invalid_answer);
}

UNIT_MAIN("columns", UNIT_TEST(each_statement_has_its_answer),
          UNIT_TEST(a_node_must_send_each_declared_column),
          UNIT_TEST(a_missing_column_of_a_server_fails_the_run),
          UNIT_TEST(a_renamed_column_needs_one_of_its_names),
          UNIT_TEST(a_missing_variable_fails_the_run))
