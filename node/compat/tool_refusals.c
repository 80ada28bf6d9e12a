/* tool_refusals.c: errors that keep a DBA's tools from crashing, and from doing harm, when they
 * connect to a node. docs/readers.md describes the user-visible behaviour.
 *
 * A replica names a node as its source, so tools reach a node without being told to. */
#include "node/admin/handler.h"
#include "node/compat/compat.h"

#include <strings.h>

static bool refuse_as_source(struct sql_call *call)
{
    sql_error(call, 1235, "42000",
              "this is a Holdfast node, not the source; holdfast server list names the source");
    return true;
}

/* pt-heartbeat --check asks a replica's source for its server_id. If the replica has no heartbeat
 * with that id, it inserts one there: an errant transaction. The source's id is not a safe answer
 * either, because a replica may lack its heartbeat after a source change. After an error the tool
 * asks for --master-server-id, and ends.
 *
 * The comparison is exact: pt-slave-find, which works at a node, writes @@SERVER_ID. */
static bool refuse_server_id(struct sql_call *call)
{
    static const char asked[] = "SELECT @@server_id";
    return call->session->is_percona_toolkit && call->n == sizeof asked - 1 &&
           !memcmp(call->text, asked, call->n) && refuse_as_source(call);
}

/* orchestrator takes error 1146 for "no group replication". It crashes after any other error. */
static bool refuse_performance_schema(struct sql_call *call)
{
    const struct sql_token *t = call->tokens->tokens;
    for (size_t i = call->at; i + 3 < call->tokens->n; i++) {
        if (sql_is_one_of(&t[i], "FROM") && sql_is_name(&t[i + 1]) &&
            !strcasecmp(t[i + 1].text, "performance_schema") && sql_is_name(&t[i + 3])) {
            sql_error(call, 1146, "42S02",
                      "Table 'performance_schema.%.64s' doesn't exist: this is a Holdfast node",
                      t[i + 3].text);
            return true;
        }
    }
    return false;
}

bool sql_refuse_tool_select(struct sql_call *call)
{
    return refuse_server_id(call) || refuse_performance_schema(call);
}

/* Each of Percona's tools sets sql_quote_show_create after its login. The name of the program is
 * not reliable: some drivers do not send it. pt-table-sync and pt-table-checksum go on to set
 * binlog_format on the server that they take for the source. */
bool sql_refuse_tool_set(struct sql_call *call, const char *name)
{
    call->session->is_percona_toolkit |= !call->dry && !strcasecmp(name, "sql_quote_show_create");
    return call->session->is_percona_toolkit && !strcasecmp(name, "binlog_format") &&
           refuse_as_source(call);
}
