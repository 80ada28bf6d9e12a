/* cmd_server_list.c: `holdfast server list`: the database servers that the cluster knows. */
#include "tools/cli/cli.h"

#include "tools/client/topology.h"
#include "tools/db/missing_rows.h"
#include "tools/run/known_servers.h"

static void server_list_put_json(struct cli *cli, const struct result *r)
{
    struct json j = json_begin(&cli->out, '[');
    for (size_t i = 0; i < r->nrows; i++) {
        const char *refusal = rows_cell(r, i, "Refusal"),
                   *differences = rows_cell(r, i, "Differences");
        json_open(&j, NULL, '{');
        json_number(&j, "server_id", rows_cell(r, i, "Server_id"));
        json_str(&j, "address", rows_cell(r, i, "Address"));
        json_str(&j, "role", rows_cell(r, i, "Role"));
        json_str(&j, "state", result_get(r, i, "State"));
        json_str(&j, "data", result_get(r, i, "Data"));
        json_str(&j, "durability", result_get(r, i, "Durability"));
        json_bool(&j, "candidate", value_is_yes(rows_cell(r, i, "Candidate")));
        json_number(&j, "priority", rows_cell(r, i, "Priority"));
        json_bool(&j, "gate", value_is_yes(rows_cell(r, i, "Gate")));
        json_bool(&j, "filtered", value_is_yes(rows_cell(r, i, "Filtered")));
        json_str(&j, "refusal", refusal[0] ? refusal : NULL);
        json_str(&j, "verification", result_get(r, i, "Verification"));
        json_number(&j, "verified_seconds_ago", rows_cell(r, i, "Verified_seconds_ago"));
        json_str(&j, "differences", differences[0] ? differences : NULL);
        json_close(&j, '}');
    }
    json_end(&j, ']');
}

int cmd_server_list(struct cli *cli)
{
    LOCAL_RESULT(r);
    int rv = node_query(&cli->node, "SHOW SERVERS", &r);
    if (rv) {
        return rv;
    }
    if (cli->json) {
        server_list_put_json(cli, &r);
    } else if (!r.nrows) {
        buf_str(&cli->out,
                "The cluster has no known servers. Begin with: holdfast source protect HOST\n");
    } else {
        out_named_columns(&cli->out, &r,
                          "Server_id Address Role State Data Candidate Priority Gate Refusal",
                          NULL);
    }
    for (size_t i = 0; !cli->json && i < r.nrows; i++) {
        const char *differences = rows_cell(&r, i, "Differences");
        char verified[40];
        topology_describe_verification(&r, i, verified, sizeof verified);
        if (differences[0] || rows_cell(&r, i, "Verified_seconds_ago")[0]) {
            buf_printf(&cli->out, "Server %s: %s%s", rows_cell(&r, i, "Server_id"),
                       differences[0] ? "" : "fully verified ", verified);
            out_text(&cli->out, differences[0] ? " in " : "", differences, ".\n");
        }
        int durability = state_name_find(SYNC_STATE_NAMES, SYNC_STATES,
                                         rows_cell(&r, i, "Durability"));
        if (durability > SYNC_DURABLE) {
            buf_printf(&cli->out, "Server %s %s.\n", rows_cell(&r, i, "Server_id"),
                       durability == SYNC_RELAXED ? "is relaxed: only the nodes sync its commits"
                                                  : "has lost its unsynced writes");
        }
        if (value_is_yes(rows_cell(&r, i, "Filtered"))) {
            buf_printf(&cli->out,
                       "Server %s cannot become the source: " KNOWN_SERVER_FILTERED ".\n",
                       rows_cell(&r, i, "Server_id"));
        }
    }
    return OUTCOME_OK;
}
