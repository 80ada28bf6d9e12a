/* cmd_gtid.c: `holdfast gtid …`: the GTIDs that the cluster holds.
 *
 * This program parses GTID sets of both flavours itself, so an invalid set is an error in the
 * command line. It also computes the difference of two sets, because MariaDB has no function for
 * that. */
#include "tools/cli/cli.h"

#include "protocol/binlog/gtid.h"

#include <string.h>

constexpr int SET_TEXT_MAX = 64 << 20; /* bytes of a GTID set as text */
constexpr int WAIT_EXTRA_S = 8; /* the answer to gtid wait may take so much longer than --timeout */

/* Only MySQL's sets contain a colon. */
static enum flavour gtids_flavour(const char *text)
{
    return strchr(text, ':') ? FLAVOUR_MYSQL : FLAVOUR_MARIADB;
}

/* Parses the command's argument. NULL: it is invalid, which was reported. */
[[nodiscard]] static struct gtid_set *gtids_read_argument(const char *text, const char *command)
{
    struct errmsg em;
    struct gtid_set *set = gtid_set_new(gtids_flavour(text));
    if (gtid_set_parse(set, text, strlen(text), &em)) {
        report_usage("%s: %s", command, em.text);
        gtid_set_free(set);
        return nullptr;
    }
    return set;
}

/* Reads the node's GTIDs. The first statement fails unless a majority confirms that the node is up
 * to date, and has the same words for both flavours. */
[[nodiscard]] static int gtids_read_confirmed(struct cli *cli, struct result *rows,
                                              const char **set)
{
    int rv = node_query(
        &cli->node, "SHOW VARIABLES WHERE Variable_name IN ('gtid_executed', 'gtid_binlog_pos')",
        rows);
    if (rv && cli->node.error_number == ERROR_no_majority) {
        report_warn("to see what this node has, run holdfast gtid show --local");
    }
    return rv ? rv : cli_read_status(cli, STATUS_gtid_executed, rows, set);
}

[[nodiscard]] int cmd_gtid_show(struct cli *cli)
{
    LOCAL_RESULT(r);
    const char *set;
    bool is_local = cli->options.local;
    int rv = is_local ? cli_read_status(cli, STATUS_gtid_executed, &r, &set)
                      : gtids_read_confirmed(cli, &r, &set);
    if (rv) {
        return rv;
    }
    if (is_local) {
        report_warn("these are the GTIDs of this node; the cluster may hold more");
    }
    if (cli->json) {
        struct json j = json_begin(&cli->out, '{');
        json_str(&j, "gtid_executed", set);
        json_bool(&j, "confirmed", !is_local);
        json_end(&j, '}');
    } else {
        out_text(&cli->out, "", set, "\n");
    }
    return OUTCOME_OK;
}

/* Appends the transactions that are in `of` and not in `without`. */
static void gtids_put_difference(struct buf *b, const struct gtid_set *of,
                                 const struct gtid_set *without)
{
    LOCAL_GTIDS(rest) = gtid_set_copy(of);
    (void)gtid_set_subtract(rest, without); /* cannot fail: both have the same flavour */
    gtid_set_print(rest, b);
}

int cli_compare_gtids(struct cli *cli, const char *set)
{
    LOCAL_RESULT(r);
    LOCAL_BUF(here, SET_TEXT_MAX);
    LOCAL_BUF(there, SET_TEXT_MAX);
    LOCAL_GTIDS(given) = gtids_read_argument(set, "check --gtids");
    struct errmsg em;
    const char *text;
    if (!given) {
        return OUTCOME_USAGE;
    }
    int rv = gtids_read_confirmed(cli, &r, &text);
    if (rv) {
        return rv;
    }
    if (!set[0]) { /* an empty set has no flavour of its own */
        gtid_set_free(given);
        given = gtid_set_new(gtids_flavour(text));
    }
    if (text[0] && gtids_flavour(text) != gtid_set_flavour(given)) {
        return report_usage("the cluster holds GTIDs of the other flavour: %.80s", text);
    }
    LOCAL_GTIDS(held) = gtid_set_new(gtid_set_flavour(given));
    if (gtid_set_parse(held, text, strlen(text), &em)) {
        return report_error(ERROR_invalid_answer, "the node's GTIDs: %s", em.text);
    }
    gtids_put_difference(&here, given, held);
    gtids_put_difference(&there, held, given);
    if (cli->json) {
        struct json j = json_begin(&cli->out, '{');
        json_str(&j, "missing_here", buf_cstr(&here));
        json_str(&j, "missing_there", buf_cstr(&there));
        json_end(&j, '}');
    } else {
        buf_printf(&cli->out, "only in the set:     %s\n", here.len ? buf_cstr(&here) : "nothing");
        buf_printf(&cli->out, "only in the cluster: %s\n",
                   there.len ? buf_cstr(&there) : "nothing");
    }
    return OUTCOME_OK;
}

[[nodiscard]] int cmd_gtid_wait(struct cli *cli)
{
    LOCAL_GTIDS(set) = gtids_read_argument(cli->words[0], "gtid wait");
    if (!set) {
        return OUTCOME_USAGE;
    }
    LOCAL_SECRET(sql, SET_TEXT_MAX);
    LOCAL_RESULT(r);
    sql_literal(&sql,
                gtid_set_flavour(set) == FLAVOUR_MYSQL ? "SELECT WAIT_FOR_EXECUTED_GTID_SET("
                                                       : "SELECT MASTER_GTID_WAIT(",
                cli->words[0]);
    buf_printf(&sql, ", %u)", cli->node.timeout);
    cli->node.extra_time = WAIT_EXTRA_S;
    int rv = node_query(&cli->node, buf_cstr(&sql), &r);
    if (!rv && strcmp(rows_single(&r), "0") != 0) {
        rv = report_error(
            ERROR_timeout,
            "gtid wait: the cluster does not hold the whole set after %u seconds; to see what is missing: holdfast check --gtids SET",
            cli->node.timeout);
    }
    return cli_done(cli, rv, "The cluster has all these GTIDs.");
}
