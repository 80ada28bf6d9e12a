/* topology.c: parses the answer to SHOW TOPOLOGY, and prints it as JSON.
 *
 * Failure mode: the node runs a different version, and is missing a column or sends an unknown
 * state. That is an error, because a load balancer relies on these values. */
#include "tools/common/client/topology.h"

#include "protocol/base/mem.h"
#include "protocol/base/units.h"
#include "protocol/policy/server_state.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void topology_parse(struct row_cursor *in, struct topology_item *item)
{
    *item = (struct topology_item){.kind = (enum topology_kind)row_state(
                                       in, TOPOLOGY_Kind, TOPOLOGY_KIND_NAMES, TOPOLOGY_KINDS),
                                   .id = row_number(in, TOPOLOGY_Id),
                                   .address = row_text(in, TOPOLOGY_Address),
                                   .role = row_text(in, TOPOLOGY_Role),
                                   .state = row_text(in, TOPOLOGY_State),
                                   .version = row_text(in, TOPOLOGY_Version),
                                   .node = row_number(in, TOPOLOGY_Node),
                                   .upstream = row_text(in, TOPOLOGY_Upstream),
                                   .unsent_bytes = row_text(in, TOPOLOGY_Unsent_bytes),
                                   .error = row_text(in, TOPOLOGY_Error),
                                   .verification = row_text(in, TOPOLOGY_Verification),
                                   .verified_ago = row_text(in, TOPOLOGY_Verified_seconds_ago),
                                   .verify_percent = row_text(in, TOPOLOGY_Verify_percent),
                                   .verify_seconds = row_text(in, TOPOLOGY_Verify_seconds),
                                   .has_lag = row_text(in, TOPOLOGY_Lag_seconds)[0],
                                   .lag_is_exact = row_is_yes(in, TOPOLOGY_Lag_exact),
                                   .lag = row_number(in, TOPOLOGY_Lag_seconds),
                                   .delay = row_number(in, TOPOLOGY_Delay_seconds)};
    if (item->kind == TOPOLOGY_REPLICA) {
        item->known = row_is_yes(in, TOPOLOGY_Known);
        item->candidate = row_is_yes(in, TOPOLOGY_Candidate);
        item->replication = (enum replication_state)row_state(
            in, TOPOLOGY_Replication, REPLICATION_STATE_NAMES, REPLICATION_STATES);
    }
}

int topology_read(struct node *node, struct topology *t)
{
    topology_free(t);
    t->rows = rows_new();
    struct row_cursor in = {.rows = &t->rows};
    int rv = node_query(node, "SHOW TOPOLOGY", &t->rows);
    t->items = mem_array(t->rows.nrows + 1, sizeof *t->items);
    for (; in.row < t->rows.nrows; in.row++) {
        topology_parse(&in, &t->items[in.row]);
    }
    if (in.bad) {
        return report_error(
            ERROR_invalid_answer,
            "cannot understand the node: %s has an unknown value. Do holdfast and holdfastd have the same version?",
            in.bad);
    }
    t->n = t->rows.nrows;
    return rv;
}

void topology_free(struct topology *t)
{
    if (t->items) {
        result_free(&t->rows);
        mem_free(t->items);
    }
    *t = (struct topology){.n = 0};
}

bool topology_is_awaited(const struct topology_item *item)
{
    return item->kind == TOPOLOGY_REPLICA && !item->delay &&
           strcmp(item->role, SERVER_ROLE_NAMES[SERVER_REPLACED]) != 0 &&
           (item->known || strcmp(item->state, REPLICA_STATUS_NAMES[REPLICA_IS_GONE]) != 0);
}

/* A server is called a candidate only while its state lets it be promoted. */
const char *topology_role_word(const char *stored, bool is_candidate)
{
    switch (state_name_find(SERVER_STATE_NAMES, SERVER_STATES, stored)) {
    case STATE_DEMOTED:
    case STATE_DEPOSED:
    case STATE_DETACHED:
    case STATE_REJOINING:
    case STATE_BLOCKED: return "old source";
    case STATE_REFUSED: return "replica";
    default: return is_candidate ? "candidate" : "replica";
    }
}

/* An unreachable server is shown as such, because that explains why it has not rejoined. A blocked
 * or refused server keeps its state, because starting it would not help. */
const char *topology_state_word(const char *stored, enum replication_state seen,
                                const char *connection)
{
    int state = state_name_find(SERVER_STATE_NAMES, SERVER_STATES, stored);
    if (state == STATE_BLOCKED || state == STATE_REFUSED ||
        (stored[0] && state != STATE_REPLICA && seen != REPLICATION_UNREACHABLE)) {
        return stored;
    }
    return seen == REPLICATION_UNKNOWN && connection[0] ? connection
                                                        : REPLICATION_STATE_NAMES[seen];
}

void topology_describe_verification(const struct result *rows, size_t row, char *text, size_t size)
{
    const char *match = rows_text(rows, row, TOPOLOGY_Verification),
               *ago = rows_text(rows, row, TOPOLOGY_Verified_seconds_ago),
               *percent = rows_text(rows, row, TOPOLOGY_Verify_percent);
    switch (state_name_find(SERVER_MATCH_NAMES, SERVER_MATCHES, match)) {
    case MATCH_UNVERIFIED:
        snprintf(text, size, percent[0] ? "%s%% so far" : "no%s", percent);
        break;
    case MATCH_VERIFIED:
        snprintf(text, size, "%s ago", units_duration_text(strtoull(ago, nullptr, 10)).text);
        break;
    case MATCH_WAIVED: snprintf(text, size, "differs (waived)"); break;
    default: snprintf(text, size, "%s", match);
    }
}

/* ---- JSON ---- */

static void topology_json_text(struct json *j, const char *key, const char *text)
{
    json_str(j, key, text[0] ? text : nullptr);
}

void topology_json_number(struct json *j, const char *key, bool known, uint64_t number)
{
    if (known) {
        json_u64(j, key, number);
    } else {
        json_str(j, key, nullptr);
    }
}

void topology_json_replication(struct json *j, const struct topology_item *item)
{
    json_str(j, "replication", REPLICATION_STATE_NAMES[item->replication]);
    topology_json_text(j, "upstream", item->upstream);
    topology_json_number(j, "lag_seconds", item->has_lag, item->lag);
    json_bool(j, "lag_exact", item->lag_is_exact);
    topology_json_number(j, "delay_seconds", item->has_lag, item->delay);
    topology_json_text(j, "error", item->error);
    json_number(j, "verify_percent", item->verify_percent);
    json_number(j, "verify_seconds", item->verify_seconds);
}

static void topology_json_item(struct json *j, const char *key, const struct topology_item *item)
{
    json_open(j, key, '{');
    json_u64(j, item->kind == TOPOLOGY_NODE ? "id" : "server_id", item->id);
    topology_json_text(j, "address", item->address);
    topology_json_text(j, "version", item->version);
    topology_json_text(j, "role", item->role);
    if (item->kind != TOPOLOGY_SOURCE) {
        topology_json_text(j, "state", item->state);
    }
    if (item->kind == TOPOLOGY_REPLICA) {
        topology_json_number(j, "node_id", item->node, item->node);
        json_bool(j, "known", item->known);
        json_bool(j, "candidate", item->candidate);
        topology_json_replication(j, item);
        json_number(j, "unsent_bytes", item->unsent_bytes);
        topology_json_text(j, "verification", item->verification);
        json_number(j, "verified_seconds_ago", item->verified_ago);
    }
    json_close(j, '}');
}

static void topology_json_list(struct json *j, const char *key, const struct topology *t,
                               enum topology_kind kind)
{
    json_open(j, key, '[');
    for (size_t i = 0; i < t->n; i++) {
        if (t->items[i].kind == kind) {
            topology_json_item(j, nullptr, &t->items[i]);
        }
    }
    json_close(j, ']');
}

void topology_put_json(const struct topology *t, struct buf *out)
{
    struct json j = json_begin(out, '{');
    if (t->n && t->items[0].kind == TOPOLOGY_SOURCE) {
        topology_json_item(&j, "source", &t->items[0]);
    } else {
        json_str(&j, "source", nullptr);
    }
    topology_json_list(&j, "nodes", t, TOPOLOGY_NODE);
    topology_json_list(&j, "replicas", t, TOPOLOGY_REPLICA);
    json_end(&j, '}');
}
