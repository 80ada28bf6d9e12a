/* cli.c: functions that all commands use: errors, the connection, statements.
 *
 * Happy path: the first statement connects to the first node that answers. Later statements use
 * this connection.
 *
 * Failure modes:
 * - No node can be reached: each address is printed, with the reason and some advice.
 * - The login is refused: no other node is tried, because all nodes have the same accounts.
 * - The node refuses a statement, or the connection is lost. */
#include "tools/cli/cli.h"

#include "protocol/wire/statement.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

int cli_try(struct cli *cli, const char *sql, struct result *result, struct errmsg *em)
{
    int rv = node_try(&cli->node, sql, result);
    if (rv) {
        (void)err_set(em, E_PEER, "%s", cli->node.error);
    }
    return cli->node.error_number ? rv : node_report(&cli->node, rv);
}

void cli_done(struct cli *cli, const char *done)
{
    if (!cli->json) {
        buf_printf(&cli->out, "%s\n", done);
        return;
    }
    struct json j = json_begin(&cli->out, '{');
    json_bool(&j, "ok", true);
    json_end(&j, '}');
}

void cli_warnings(struct cli *cli)
{
    LOCAL_RESULT(r);
    (void)cli_try(cli, "SHOW WARNINGS", &r, NULL);
    for (size_t i = 0; i < r.nrows; i++) {
        report_warn("%s", rows_cell(&r, i, "Message"));
    }
}

int cli_change(struct cli *cli, const char *sql, const char *done)
{
    LOCAL_RESULT(r);
    struct errmsg em = {""};
    int rv = cli_try(cli, sql, &r, &em);
    if (rv == OUTCOME_FAILED && cli->node.conn) {
        report_fail(rv, "%s",
                    /* the server's error names an SQL statement; people who use this program need
                     * the command */
                    strstr(em.text, "run STOP REPLICA first") ||
                            strstr(em.text, "run STOP SLAVE first")
                        ? "the source is being followed; run first: holdfast source stop"
                        : em.text);
    }
    if (!rv && r.warnings) {
        cli_warnings(cli);
    }
    if (!rv && done) {
        cli_done(cli, done);
    }
    return rv;
}

bool cli_confirm(const struct cli *cli, const char *fmt, ...)
{
    va_list ap;
    char answer[16];
    if (cli->yes || !isatty(STDIN_FILENO)) {
        return cli->yes;
    }
    va_start(ap, fmt);
    vfprintf(stderr, fmt, ap);
    va_end(ap);
    fprintf(stderr, " [y/N] ");
    return fgets(answer, sizeof answer, stdin) && (answer[0] == 'y' || answer[0] == 'Y');
}

void cli_print_rows(struct cli *cli, const struct result *r, const char *none)
{
    if (cli->json) {
        out_json_rows(&cli->out, r);
    } else if (r->nrows == 0) {
        buf_printf(&cli->out, "%s\n", none);
    } else {
        out_table(&cli->out, r, TITLES_HUMAN, 0);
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
