/* cmd_check.c: `holdfast check`: the settings of the source, and the checks of the known servers.
 */
#include "tools/cli/cli.h"

#include "protocol/policy/setting_checks.h"
#include "tools/common/client/grid.h"
#include "tools/common/procedure/known_servers.h"

#include <string.h>

/* This reads SQL, whose form the servers fix, and no message. */
static bool check_statement_ends_at_restart(const char *sql)
{
    static const char verb[] = "SET GLOBAL ";
    return strncmp(sql, verb, sizeof verb - 1) == 0;
}

/* Prints what is wrong and how to correct it. */
static void check_print_advice(struct buf *b, const struct result *r)
{
    size_t wrong = 0, advised = 0;
    bool global = false;
    for (size_t i = 0; i < r->nrows; i++) {
        const char *name = rows_text(r, i, SOURCE_CHECK_Name),
                   *state = rows_text(r, i, SOURCE_CHECK_State);
        const char *sql = rows_text(r, i, SOURCE_CHECK_Statement),
                   *run = rows_text(r, i, SOURCE_CHECK_Run);
        if (strcmp(state, check_grade_text(GRADE_OK)) == 0) {
            continue;
        }
        bool is_advice = strcmp(state, check_grade_text(GRADE_ADVICE)) == 0;
        wrong += !is_advice;
        advised += is_advice;
        out_text(b, "\n", name, "");
        buf_printf(b, " (%s): ", state);
        out_text(b, "", rows_text(r, i, SOURCE_CHECK_Why), "\n");
        if (run[0]) {
            out_text(b, "  ", run, sql[0] ? ":\n" : "\n");
        }
        if (sql[0]) {
            global = global || (check_statement_ends_at_restart(sql) &&
                                strcmp(name, CHECK_ROWS[CHECK_semi_sync].name) != 0);
            out_text(b, "  ", sql, ";\n");
        }
    }
    if (global) {
        /* This advice is not given for the statement that switches semi-sync on: the cluster
         * repeats that one after each start of the server. See docs/protect-a-source.md. */
        buf_str(
            b,
            "\nSET GLOBAL lasts until the server's next start: add these settings to its configuration file, too.\n");
    }
    if (!wrong) {
        buf_printf(b, "\nAll settings are as they should be.%s\n",
                   advised ? " The advice is only about finding and undoing mistakes." : "");
    }
}

static size_t check_count_settings(const struct result *settings, const char *state)
{
    size_t n = 0;
    for (size_t i = 0; i < settings->nrows; i++) {
        n += !strcmp(rows_text(settings, i, SOURCE_CHECK_State), state);
    }
    return n;
}

static bool check_settings_block(const struct result *settings)
{
    return check_count_settings(settings, check_grade_text(GRADE_CRITICAL)) > 0;
}

/* The leader's job succeeds whatever it finds. */
[[nodiscard]] static int check_outcome(struct cli *cli, int rv, bool blocked)
{
    if (rv || !blocked || cli->options.run.unattended) {
        return rv;
    }
    cli->keep_output = true;
    return OUTCOME_FAILED;
}

[[nodiscard]] static int check_only_source(struct cli *cli)
{
    LOCAL_RESULT(r);
    int rv = node_query(&cli->node, "CHECK REPLICATION SOURCE", &r);
    if (!rv && cli->json) {
        out_json_rows(&cli->out, &r);
    } else if (!rv) {
        static const char *const titles[] = {"name", "state", "value", "wanted"};
        grid_print_rows(&cli->out, &r, titles, sizeof titles / sizeof *titles, 0);
        check_print_advice(&cli->out, &r);
    }
    return check_outcome(cli, rv, check_settings_block(&r));
}

/* Prints the settings that are in this state, each with its fix. */
static void check_say_settings(struct run *r, const struct result *settings, const char *state)
{
    for (size_t i = 0; i < settings->nrows; i++) {
        const char *sql = rows_text(settings, i, SOURCE_CHECK_Statement),
                   *where = rows_text(settings, i, SOURCE_CHECK_Run);
        if (strcmp(rows_text(settings, i, SOURCE_CHECK_State), state) != 0) {
            continue;
        }
        run_say(r, "  %s (%s): is %s, should be %s", rows_text(settings, i, SOURCE_CHECK_Name),
                state, rows_text(settings, i, SOURCE_CHECK_Value),
                rows_text(settings, i, SOURCE_CHECK_Wanted));
        if (where[0] || sql[0]) {
            run_say(r, "    %s%s%s%s", where, where[0] && sql[0] ? ": " : "", sql,
                    sql[0] ? ";" : "");
        }
    }
}

/* Returns true if something blocks. An unreachable source does not end the command, because that is
 * when the checks of the other servers matter most. */
static bool check_summarize_source(struct run *r)
{
    LOCAL_RESULT(settings);
    bool failed = node_try(r->node, "CHECK REPLICATION SOURCE", &settings) != OUTCOME_OK;
    json_rows(&r->json, "settings", &settings);
    json_str(&r->json, "settings_error", failed ? r->node->error : nullptr);
    if (failed) {
        run_say(r, "Cannot check the settings of the source: %s", r->node->error);
        return true;
    }
    run_say(r, "Settings of the source: %zu of %zu are ok (details: holdfast check --source)",
            check_count_settings(&settings, check_grade_text(GRADE_OK)), settings.nrows);
    check_say_settings(r, &settings, check_grade_text(GRADE_CRITICAL));
    check_say_settings(r, &settings, check_grade_text(GRADE_WARN));
    check_say_settings(r, &settings, check_grade_text(GRADE_UNKNOWN));
    check_say_settings(r, &settings, check_grade_text(GRADE_ADVICE));
    return check_settings_block(&settings);
}

/* This is only advice, so a failure is no error. */
static void check_say_capacity(struct run *r)
{
    LOCAL_RESULT(rows);
    if (run_ok(r)) {
        (void)node_try(r->node, "CHECK CAPACITY", &rows);
    }
    json_rows(&r->json, "capacity", &rows);
    for (size_t i = 0; i < rows.nrows; i++) {
        const char *state = rows_text(&rows, i, CAPACITY_State);
        if (!strcmp(state, check_grade_text(GRADE_OK))) {
            run_say(r, "Capacity: %s", rows_text(&rows, i, CAPACITY_Text));
        } else {
            run_say(r, "%s  %s (%s): %s", i ? "" : "Capacity:\n",
                    rows_text(&rows, i, CAPACITY_Name), state, rows_text(&rows, i, CAPACITY_Text));
        }
    }
}

/* Returns true if something blocks. A cluster in copy mode may know no server. */
static bool check_everything(struct run *r)
{
    bool blocked = run_connect(r) && check_summarize_source(r);
    check_say_capacity(r);
    known_servers_read(r);
    for (size_t i = 0; i < known_servers_count(r); i++) {
        if (r->servers[i].address[0]) {
            return check_servers(r) || blocked;
        }
    }
    json_open(&r->json, "servers", '[');
    json_close(&r->json, ']');
    json_bool(&r->json, "blocked", false);
    return blocked;
}

[[nodiscard]] int cmd_check(struct cli *cli)
{
    struct command_options *o = &cli->options;
    bool blocked = false;
    if (cli->nwords + o->check.source + o->check.servers + (o->check.gtids != nullptr) > 1) {
        return report_usage("check: give only one of HOST, --source, --servers and --gtids");
    }
    if (o->run.password_file && !o->run.user) {
        o->run.user = "root";
    }
    if (o->run.user && (o->check.source || o->check.gtids)) {
        return report_usage("check: an account is only needed with HOST, or to check the servers");
    }
    if (o->check.gtids) {
        return cli_compare_gtids(cli, o->check.gtids);
    }
    if (o->check.source) {
        return check_only_source(cli);
    }
    struct run *r = procedure_begin(cli);
    if (cli->nwords) {
        report_errant(r, cli->words[0]);
    } else {
        blocked = o->check.servers ? check_servers(r) : check_everything(r);
    }
    return check_outcome(cli, procedure_end(cli, r), blocked);
}
