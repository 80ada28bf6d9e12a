/* cmd_sql.c: `holdfast sql`: runs any statement on a node. */
#include "tools/cli/cli.h"

#include "tools/common/client/grid.h"

#include <errno.h>
#include <string.h>

[[nodiscard]] static int sql_read_stdin(struct buf *sql)
{
    int rv = input_read_all(STDIN_FILENO, sql);
    if (rv) {
        return rv == E_TOOBIG ? report_usage("sql: the statement is too long")
                              : report_usage("sql: cannot read the statement: %s", strerror(errno));
    }
    return memchr(buf_cstr(sql), 0, sql->len)
               ? report_usage("sql: the statement contains a NUL byte")
               : OUTCOME_OK;
}

[[nodiscard]] static int sql_read_statement(const struct cli *cli, struct buf *sql)
{
    if (cli->nwords == 1 && strcmp(cli->words[0], "-") == 0) {
        return sql_read_stdin(sql);
    }
    for (size_t i = 0; i < cli->nwords; i++) {
        buf_str(sql, i ? " " : "");
        buf_str(sql, cli->words[i]);
    }
    return sql->err ? report_usage("sql: the statement is too long") : OUTCOME_OK;
}

/* Removes spaces, ';' and \G from the end. True: there was a \G. */
static bool sql_trim_statement(struct buf *sql)
{
    while (sql->len && strchr("; \t\r\n", sql->data[sql->len - 1])) {
        sql->len--;
    }
    if (sql->len < 2 || memcmp(sql->data + sql->len - 2, "\\G", 2) != 0) {
        return false;
    }
    sql->len -= 2;
    return true;
}

static void sql_json_result(struct buf *b, const struct result *r)
{
    struct json j = json_begin(b, '{');
    if (r->has_rows) {
        json_open(&j, "columns", '[');
        for (size_t i = 0; i < r->ncols; i++) {
            json_str(&j, nullptr, result_column_name(r, i));
        }
        json_close(&j, ']');
        json_open(&j, "rows", '[');
        for (size_t row = 0; row < r->nrows; row++) {
            json_open(&j, nullptr, '[');
            for (size_t i = 0; i < r->ncols; i++) {
                json_cell(&j, nullptr, r, row, i);
            }
            json_close(&j, ']');
        }
        json_close(&j, ']');
    } else {
        json_bool(&j, "ok", true);
        json_u64(&j, "affected", r->affected);
    }
    json_end(&j, '}');
}

[[nodiscard]] int cmd_sql(struct cli *cli)
{
    LOCAL_SECRET(sql, CLI_STATEMENT_MAX);
    LOCAL_RESULT(r);
    int rv = sql_read_statement(cli, &sql);
    if (rv) {
        return rv;
    }
    bool vertical = sql_trim_statement(&sql);
    if (!sql.len) {
        return report_usage("sql: the statement is empty");
    }
    cli->node.takes_any_answer = true;
    rv = node_query(&cli->node, buf_cstr(&sql), &r);
    if (rv) {
        return rv;
    }
    if (r.warnings) {
        cli_warnings(cli);
    }
    if (cli->json) {
        sql_json_result(&cli->out, &r);
    } else if (!r.has_rows) {
        buf_printf(&cli->out, "OK, %llu affected\n", (unsigned long long)r.affected);
    } else if (vertical) {
        out_vertical(&cli->out, &r);
    } else {
        grid_print_result(&cli->out, &r, true);
    }
    return OUTCOME_OK;
}
