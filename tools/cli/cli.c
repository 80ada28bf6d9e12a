/* cli.c: what the commands share: statements that change something, lists, and the forms of a
 * success and of a failure. */
#include "tools/cli/cli.h"

#include "protocol/admin/errors.h"
#include "tools/common/client/grid.h"

#include <stdio.h>
#include <unistd.h>

void cli_warnings(struct cli *cli)
{
    LOCAL_RESULT(r);
    (void)node_try(&cli->node, "SHOW WARNINGS", &r);
    for (size_t i = 0; i < r.nrows; i++) {
        report_warn("%s", rows_text(&r, i, WARNING_Message));
    }
}

int cli_change(struct cli *cli, const char *sql)
{
    LOCAL_RESULT(r);
    int rv = node_try(&cli->node, sql, &r);
    unsigned number = cli->node.error_number;
    if (number == ER_REPLICA_RUNS_MYSQL || number == ER_REPLICA_RUNS_MARIADB) {
        /* The node's message names an SQL statement; people who use this program need the command.
         */
        return report_failure(
            &(struct error){.name = ERROR_source_is_followed, .number = number},
            "the source is being followed. First run: holdfast source release; or holdfast source stop, if commits there may wait");
    }
    if (rv) {
        return node_report(&cli->node, rv);
    }
    if (r.warnings) {
        cli_warnings(cli);
    }
    return OUTCOME_OK;
}

void cli_done_with(struct cli *cli, const char *text, const char *key, bool value)
{
    if (!cli->json) {
        buf_printf(&cli->out, "%s\n", text);
        return;
    }
    struct json j = json_begin(&cli->out, '{');
    json_bool(&j, "ok", true);
    if (key) {
        json_bool(&j, key, value);
    }
    json_end(&j, '}');
}

int cli_done(struct cli *cli, int outcome, const char *text)
{
    if (!outcome) {
        cli_done_with(cli, text, nullptr, false);
    }
    return outcome;
}

static void cli_put_failure(struct json *j)
{
    const struct error *error = report_first_error();
    json_bool(j, "ok", false);
    json_open(j, "error", '{');
    json_str(j, "name", error_name_text(error->name));
    json_open(j, "causes", '[');
    for (size_t i = 0; i < error->causes.n; i++) {
        json_str(j, nullptr, error->causes.names[i]);
    }
    json_close(j, ']');
    if (error->number) {
        json_u64(j, "number", error->number);
    } else {
        json_str(j, "number", nullptr);
    }
    json_str(j, "message", report_failure_text());
    json_close(j, '}');
}

void cli_put_outcome(struct cli *cli, struct json *j, int outcome)
{
    if (outcome) {
        cli_put_failure(j);
    } else {
        json_bool(j, "ok", true);
    }
    cli->keep_output = true;
}

void cli_print_rows(struct cli *cli, const struct result *r, const char *none)
{
    if (cli->json) {
        out_json_rows(&cli->out, r);
    } else if (r->nrows == 0) {
        buf_printf(&cli->out, "%s\n", none);
    } else {
        grid_print_result(&cli->out, r, false);
    }
}

int cli_list(struct cli *cli, const char *sql, const char *none)
{
    LOCAL_RESULT(r);
    int rv = node_query(&cli->node, sql, &r);
    if (!rv) {
        cli_print_rows(cli, &r, none);
    }
    return rv;
}

int cli_list_dry_run(struct cli *cli, const char *sql, const char *key, const char *none)
{
    if (!cli->json) {
        return cli_list(cli, sql, none);
    }
    LOCAL_RESULT(r);
    int rv = node_query(&cli->node, sql, &r);
    if (!rv) {
        struct json j = json_begin(&cli->out, '{');
        json_bool(&j, "ok", true);
        json_bool(&j, "dry_run", true);
        json_rows(&j, key, &r);
        json_end(&j, '}');
    }
    return rv;
}

int cli_confirm_on_terminal(struct cli *cli, const char *warning)
{
    report_warn("%s", warning);
    if (cli->options.run.yes || !isatty(STDIN_FILENO)) {
        return OUTCOME_OK;
    }
    int rv = node_connect(&cli->node); /* first, so that nobody answers in vain */
    return rv || input_confirm("Continue?")
               ? rv
               : report_error(ERROR_not_confirmed, "nothing was changed");
}

int cli_read_status(struct cli *cli, enum status_variable variable, struct result *rows,
                    const char **value)
{
    char sql[128];
    snprintf(sql, sizeof sql, "SHOW STATUS LIKE '%s'", STATUS_NAMES[variable]);
    int rv = node_query(&cli->node, sql, rows);
    *value = status_value(rows, variable);
    if (!rv && !*value) {
        return report_error(ERROR_not_a_node,
                            "this is not a Holdfast node: %s is missing (server version %s)",
                            STATUS_NAMES[variable], conn_version(cli->node.conn));
    }
    return rv;
}

int cli_read_machine(struct cli *cli, const char *command, struct local_clusters *list)
{
    struct errmsg em;
    const char *dir = local_clusters_dir(cli->dir);
    if (cli->names_node) {
        return report_usage(
            "%s is for all clusters of this machine, so it excludes -C, --host and --socket",
            command);
    }
    if (local_clusters_become_owner(cli->dir, &em) || local_clusters_read(list, dir, &em) ||
        (!list->n && !local_clusters_pick(list, dir, nullptr, &em))) {
        return report_error(ERROR_file_error, "%s", em.text);
    }
    return OUTCOME_OK;
}
