/* sql_verification.c: the statements with which `holdfast verify` reads and replaces the stored
 * results of a replica (raft/state/verifications.h). */
#include "node/replicas/handlers.h"
#include "node/replicas/verification.h"
#include "raft/core/message.h"
#include "raft/state/servers.h"
#include "raft/state/verifications.h"

void sql_put_verification(struct table *table, const struct control *control, uint32_t server_id)
{
    const struct state *state = cluster_state(control->cluster);
    const struct verification *v = verifications_get(state, server_id);
    const struct stored_pass *pass = verification_full_pass(v);
    uint64_t now = wall_time_s(env_wall(control->loop)), at = verification_time(v);
    table_text(table, server_id == servers_source_id(state)
                          ? nullptr
                          : SERVER_MATCH_NAMES[verification_match(v)]);
    table_number_if(table, at, now > at ? now - at : 0);
    table_number_if(table, pass->number, pass->percent);
}

void sql_put_verify_seconds(struct table *table, const struct control *control, uint32_t server_id)
{
    int64_t seconds =
        verification_duration(verifications_get(cluster_state(control->cluster), server_id),
                              wall_time_s(env_wall(control->loop)));
    table_number_if(table, seconds >= 0, (uint64_t)seconds);
}

void sql_show_verification(struct sql_call *call)
{
    uint32_t server_id = 0;
    LOCAL_BUF(hex, SQL_TEXT_MAX);
    if (!sql_read_u32(call, &server_id) || !sql_expect_end(call) || !sql_majority_confirms(call)) {
        return;
    }
    struct table *table = table_for(ANSWER_VERIFICATION);
    verification_put_hex(verifications_get(cluster_state(call->control->cluster), server_id), &hex);
    TABLE_ROW(table, wall_time_s(env_wall(call->control->loop)), buf_cstr(&hex));
    reply_rows(call->reply, table);
}

static bool build_verification(struct control *control, const void *what, struct reply *reply,
                               struct buf *entry)
{
    const struct record *record = what;
    const struct state *state = cluster_state(control->cluster);
    size_t others = 0;
    for (size_t i = 0; i < state->records.n; i++) {
        const struct record *r = &state->records.all[i];
        others += r->kind == RECORD_VERIFICATION &&
                  r->verification.server_id != record->verification.server_id;
    }
    if (others >= VERIFIER_REPLICAS_MAX &&
        !servers_get(state, record->verification.server_id).address[0]) {
        return reply_fail(reply, ERROR_limit_exceeded,
                          "the cluster already has the results of %zu servers", others);
    }
    if (!verifications_may_store(state, &record->verification)) {
        return reply_fail(reply, ERROR_step_refused,
                          "the server or its stored results have changed meanwhile");
    }
    entry_put_record(entry, record);
    return true;
}

void sql_alter_verification(struct sql_call *call)
{
    struct record record = {.kind = RECORD_VERIFICATION};
    const char *hex = sql_take_string(call);
    if (!sql_expect_end(call)) {
        return;
    }
    if (!hex || !verification_read_hex(hex, &record.verification)) {
        sql_fail(call, ERROR_invalid_argument, "invalid verification record");
    } else {
        sql_propose(call, build_verification, &record, sizeof record);
    }
}
