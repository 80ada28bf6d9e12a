/* cmd_replica.c: `holdfast replica list`: the replicas of all nodes, and those that are errant. */
#include "tools/cli/cli.h"

#include "protocol/admin/problem_kinds.h"

/* Does row `i` of the alarms name an errant replica, and has nobody acknowledged it yet? */
static bool replicas_is_errant_alarm(const struct result *r, size_t i)
{
    return problem_kind_find(rows_cell(r, i, "Kind")) ==
               &PROBLEM_KIND_ROWS[PROBLEM_errant_replica] &&
           !value_is_yes(result_get(r, i, "Acknowledged")) && result_get(r, i, "Source") &&
           result_get(r, i, "Text");
}

static void replicas_print_errant(struct buf *b, const struct result *alarms)
{
    bool any = false;
    for (size_t i = 0; i < alarms->nrows; i++) {
        if (replicas_is_errant_alarm(alarms, i)) {
            out_text(b, any ? "  " : "\nErrant:\n  ", result_get(alarms, i, "Source"), ": ");
            out_text(b, "", result_get(alarms, i, "Text"), "\n");
            any = true;
        }
    }
}

static void replicas_json_errant(struct json *j, const struct result *alarms)
{
    json_open(j, "errant", '[');
    for (size_t i = 0; i < alarms->nrows; i++) {
        if (replicas_is_errant_alarm(alarms, i)) {
            json_open(j, NULL, '{');
            json_str(j, "replica", result_get(alarms, i, "Source"));
            json_str(j, "gtids", result_get(alarms, i, "From_gtid"));
            json_str(j, "since", result_get(alarms, i, "Since"));
            json_str(j, "text", result_get(alarms, i, "Text"));
            json_number(j, "alarm", result_get(alarms, i, "Id"));
            json_close(j, '}');
        }
    }
    json_close(j, ']');
}

/* Nodes refuse errant replicas, so these are not connected. They are in the alarms until somebody
 * acknowledges them. If this account may not see the alarms, only the connected replicas are
 * listed. */
int cmd_replica_list(struct cli *cli)
{
    LOCAL_RESULT(r);
    LOCAL_RESULT(alarms);
    int rv = node_query(&cli->node, "SHOW CLUSTER REPLICAS", &r);
    if (rv) {
        return rv;
    }
    rv = node_try(&cli->node, "SHOW ALARMS", &alarms);
    if (rv && !cli->node.error_number) {
        return node_report(&cli->node, rv);
    }
    if (!cli->json) {
        cli_print_rows(cli, &r, "No replica is connected.");
        replicas_print_errant(&cli->out, &alarms);
        return OUTCOME_OK;
    }
    struct json j = json_begin(&cli->out, '{');
    json_rows(&j, "replicas", &r);
    if (rv) {
        json_str(&j, "errant", NULL);
        json_str(&j, "errant_error", cli->node.error);
    } else {
        replicas_json_errant(&j, &alarms);
    }
    json_end(&j, '}');
    return OUTCOME_OK;
}
