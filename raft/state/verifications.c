/* verifications.c: stores the results of passes, and adjusts them when a server or the source
 * changes. */
#include "raft/state/verifications.h"

#include "raft/state/servers.h"

#include <string.h>

const struct verification *verifications_get(const struct state *s, uint32_t server_id)
{
    static const struct verification none;
    for (size_t i = 0; i < s->records.n; i++) {
        const struct record *r = &s->records.all[i];
        if (r->kind == RECORD_VERIFICATION && r->verification.server_id == server_id) {
            return &r->verification;
        }
    }
    return &none;
}

static void verifications_set(struct state *s, const struct verification *v)
{
    records_set(&s->records, &(struct record){.kind = RECORD_VERIFICATION, .verification = *v});
}

bool verifications_may_store(const struct state *s, const struct verification *v)
{
    return v->server_id && v->server_id != servers_source_id(s) &&
           v->clock == verifications_get(s, v->server_id)->clock + 1;
}

bool verifications_apply(struct state *s, const struct verification *v)
{
    if (!verifications_may_store(s, v)) {
        return false;
    }
    verifications_set(s, v);
    struct server_status status = servers_status(s, v->server_id);
    if (status.data == DATA_SUSPECT && status.state == STATE_REPLICA && v->covered_at &&
        !verification_is_against_replica(v)) {
        struct record_server server = servers_get(s, v->server_id);
        (void)server_transition(&status, ON_COMPARED, 0);
        servers_set(s, &server, status);
    }
    return true;
}

void verifications_note_events(struct state *s, const struct entry_server *e)
{
    struct verification v = *verifications_get(s, e->server.server_id);
    struct record_server old = servers_get(s, e->server.server_id);
    /* A suspect server is not marked as crashed, so no rejoin would check its MyISAM tables. */
    bool crash_matters = old.relaxed || servers_status(s, old.server_id).data == DATA_SUSPECT;
    bool starts_afresh = e->server.unfinished & UNFINISHED_COPY || e->events & 1u << ON_CLEARED;
    bool is_in_doubt = e->events & (1u << ON_SUSPECTED | 1u << ON_REFUSED) ||
                       (e->events & 1u << ON_CRASH && crash_matters) ||
                       (old.address[0] && strcmp(old.address, e->server.address) != 0);
    if (v.server_id && (starts_afresh || is_in_doubt)) {
        v.clock++;
        verification_invalidate(&v);
        if (starts_afresh) {
            v.objects = (struct differing_objects){.n = 0};
        }
        verifications_set(s, &v);
    }
}

void verifications_change_source(struct state *s, uint32_t old_id, uint32_t new_id, bool is_planned)
{
    const struct record_server *server;
    struct verification promoted = *verifications_get(s, new_id);
    struct verification old = {.server_id = old_id,
                               .clock = verifications_get(s, old_id)->clock + 1,
                               .was_equal = true,
                               .covered_at = is_planned ? promoted.covered_at : 0};
    verification_rebase_old_source(&old, &promoted, true);
    for (size_t at = 0; (server = servers_next(s, &at));) {
        struct verification v = *verifications_get(s, server->server_id);
        if (server->address[0] && server->server_id != old_id && server->server_id != new_id &&
            (v.objects.n || promoted.objects.n)) {
            v.server_id = server->server_id;
            v.clock++;
            verification_rebase_old_source(&old, &v, false);
            verification_rebase_replica(&v, &promoted);
            verifications_set(s, &v);
        }
    }
    if (old_id && (old.clock > 1 || old.covered_at || old.objects.n)) {
        verifications_set(s, &old);
    }
    if (promoted.server_id) {
        verifications_set(s,
                          &(struct verification){.server_id = new_id, .clock = promoted.clock + 1});
    }
}
