/* servers.c: reads the records of the database servers, and applies events to them. */
#include "raft/state/servers.h"

#include "protocol/base/check.h"
#include "raft/core/message.h"
#include "raft/state/settings.h"
#include "raft/state/verifications.h"

#include <stdio.h>
#include <string.h>

struct record_server servers_get(const struct state *s, uint32_t server_id)
{
    /* A key for records_find would have to be zeroed, which takes longer than this search. */
    for (size_t i = 0; i < s->records.n; i++) {
        const struct record *r = &s->records.all[i];
        if (r->kind == RECORD_SERVER && r->server.server_id == server_id) {
            return r->server;
        }
    }
    return (struct record_server){.server_id = server_id};
}

struct server_name servers_name(const struct state *s, uint32_t server_id)
{
    struct record_server server = servers_get(s, server_id);
    struct server_name name;
    memcpy(name.text, server.address, sizeof name.text);
    if (!name.text[0]) {
        snprintf(name.text, sizeof name.text, "server_id %lu", (unsigned long)server_id);
    }
    return name;
}

const struct record_failover_account *servers_account(const struct state *s)
{
    const struct record *r = records_get(&s->records, RECORD_FAILOVER_ACCOUNT);
    return r->failover_account.user[0] ? &r->failover_account : nullptr;
}

struct source_settings servers_login(const struct state *s,
                                     const struct record_failover_account *account)
{
    struct source_settings login = s->source;
    memcpy(login.user, account->user, sizeof login.user);
    memcpy(login.password, account->password, sizeof login.password);
    login.seal = account->seal;
    if (!login.seal.key) { /* the record has it as bytes, which may lack the NUL */
        login.password[sizeof login.password - 1] = 0;
    }
    if (account->ssl_mode[0]) {
        memcpy(login.ssl_mode, account->ssl_mode, sizeof login.ssl_mode);
        memcpy(login.ssl_ca, account->ssl_ca, sizeof login.ssl_ca);
    }
    return login;
}

static const struct record *servers_next_record(const struct state *s, enum record_kind kind,
                                                size_t *at)
{
    while (*at < s->records.n) {
        const struct record *r = &s->records.all[(*at)++];
        if (r->kind == kind) {
            return r;
        }
    }
    return nullptr;
}

const struct record_server *servers_next(const struct state *s, size_t *at)
{
    const struct record *r = servers_next_record(s, RECORD_SERVER, at);
    return r ? &r->server : nullptr;
}

uint32_t servers_source_id(const struct state *s)
{
    const struct era_end *earlier = source_change_earlier_end(s);
    if (source_change_owns_source(s)) {
        return source_change_newest(s)->from_id;
    }
    return earlier ? earlier->server_id : state_era(s) ? state_era(s)->origin.server_id : 0;
}

struct server_status servers_status(const struct state *s, uint32_t server_id)
{
    struct stored_status stored = servers_get(s, server_id).status;
    struct server_status status = {.state = stored.state,
                                   .data = stored.data,
                                   .startup = stored.startup,
                                   .replaced_by = stored.replaced_by};
    const struct source_change *replaced = source_change_find(s, status.replaced_by);
    status.match = verification_match(verifications_get(s, server_id));
    status.is_unsynced = servers_durability(s, server_id).state != SYNC_DURABLE;
    if (server_id && server_id == servers_source_id(s)) {
        status.state = source_change_owns_source(s) ? STATE_DEMOTING : STATE_SOURCE;
        status.replaced_by = 0;
    } else if (source_change_owns_source(s) && server_id == source_change_newest(s)->to_id) {
        status.state = STATE_PROMOTING;
    } else if (status.state == STATE_REJOINING && replaced &&
               replaced->kind == SOURCE_CHANGE_SWITCHOVER) {
        status.state = STATE_DEMOTED;
    }
    return status;
}

bool servers_has_gate(const struct state *s, uint32_t server_id)
{
    return servers_status(s, server_id).startup == STARTUP_GATE;
}

enum server_role servers_role(const struct state *s, uint32_t server_id)
{
    return decide_role(state_mode(s), servers_status(s, server_id), servers_account(s));
}

struct record_durability servers_durability(const struct state *s, uint32_t server_id)
{
    for (size_t i = 0; i < s->records.n; i++) {
        const struct record *r = &s->records.all[i];
        if (r->kind == RECORD_DURABILITY && r->durability.server_id == server_id) {
            return r->durability;
        }
    }
    return (struct record_durability){.server_id = server_id};
}

struct barrier servers_barrier(const struct state *s, uint32_t server_id)
{
    for (size_t i = 0; i < s->records.n; i++) {
        const struct record *r = &s->records.all[i];
        if (r->kind == RECORD_BARRIER && r->barrier.server_id == server_id) {
            return r->barrier.is;
        }
    }
    return (struct barrier){.state = BARRIER_OFF};
}

bool servers_source_has_barrier(const struct state *s)
{
    uint32_t id = servers_source_id(s);
    return barrier_is_proven(servers_barrier(s, id)) && state_mode(s) == MODE_MANAGED &&
           servers_has_gate(s, id);
}

bool servers_source_is_unrecovered(const struct state *s)
{
    return state_mode(s) == MODE_MANAGED && !source_change_owns_source(s) &&
           servers_durability(s, servers_source_id(s)).state == SYNC_UNRECOVERED;
}

enum rejoining_by servers_rejoining(const struct state *s, const struct record_server *server)
{
    return server->address[0] && servers_durability(s, server->server_id).state != SYNC_UNRECOVERED
               ? decide_rejoin(state_mode(s), servers_status(s, server->server_id),
                               server->candidate, servers_account(s))
               : REJOIN_BY_NOBODY;
}

bool servers_forbids_writes(const struct state *s, const struct record_server *server)
{
    struct policy policy = state_policy(s);
    return servers_durability(s, server->server_id).state != SYNC_UNRECOVERED &&
           decide_forbidding_writes(
               &policy, &(struct write_facts){
                            .state = servers_status(s, server->server_id).state,
                            .is_known = server->address[0],
                            .is_being_built = server->unfinished & UNFINISHED_BUILD,
                            .has_one_source = source_change_unfinished(s) ||
                                              (s->source.running && !strchr(s->source.host, ','))});
}

bool servers_has_write_alarm(const struct state *s, const char *address)
{
    for (size_t i = 0; i < s->n_alarms; i++) {
        const struct alarm *a = &s->alarms[i];
        if (a->kind == ALARM_LOCAL_WRITE && !a->acknowledged && !strcmp(a->source, address)) {
            return true;
        }
    }
    return false;
}

static bool servers_check_applies(const struct state *s, const struct failed_check *failed)
{
    struct policy policy = state_policy(s);
    return policy_effect(&policy, failed->row->id) > CHECK_ADVISES &&
           failed->row->id != CHECK_differs && /* the server's status is more recent */

           !(failed->row->id == CHECK_gate && servers_has_gate(s, failed->server.server_id));
}

bool servers_next_failed(const struct state *s, size_t *at, struct failed_check *failed)
{
    for (const struct record *r; (r = servers_next_record(s, RECORD_CHECK, at));) {
        failed->server = servers_get(s, r->check.server_id);
        failed->row = check_find(r->check.name);
        failed->found = &r->check.found;
        unsigned is = failed->server.server_id == servers_source_id(s) ? OF_SOURCE
                      : failed->server.candidate                       ? OF_CANDIDATE
                                                                       : OF_OTHER;
        if (failed->found->n && failed->server.address[0] && failed->row &&
            failed->row->servers & is && servers_check_applies(s, failed)) {
            return true;
        }
    }
    return false;
}

bool servers_source_has_thread_pool(const struct state *s)
{
    struct record key = {.kind = RECORD_VARIABLE, .variable.name = "thread_handling"};
    const struct record *found = records_find(&s->records, &key);
    return found && dialect_is_thread_pool(found->variable.value);
}

struct finding_text failed_check_text(const struct failed_check *failed)
{
    return check_findings_text(failed->found, failed->row->name, failed->server.address);
}

/* `ignored` may be CHECK_COUNT. */
static struct promotion servers_promotion(const struct state *s, uint32_t server_id,
                                          enum check_id ignored)
{
    struct policy policy = state_policy(s);
    struct check_set set = {};
    struct failed_check failed;
    for (size_t at = 0; servers_next_failed(s, &at, &failed);) {
        set.has[failed.row->id] |= failed.server.server_id == server_id &&
                                   failed.row->id != ignored;
    }
    return decide_promotion(&policy, servers_status(s, server_id), &set);
}

enum fitness servers_fitness(const struct state *s, uint32_t server_id)
{
    return servers_promotion(s, server_id, CHECK_COUNT).fitness;
}

enum fitness servers_fitness_despite(const struct state *s, uint32_t server_id,
                                     enum check_id ignored)
{
    return servers_promotion(s, server_id, ignored).fitness;
}

struct finding_text servers_unfitness_text(const struct state *s, uint32_t server_id)
{
    /* These checks can also fail by the server's status, without a stored finding. */
    static const char *const BY_STATUS[CHECK_COUNT] = {
        [CHECK_gate] = NO_GATE_FINDING,
        [CHECK_filtered] = "it may be missing rows",
        [CHECK_differs] = "it differs from the source"};
    struct server_status status = servers_status(s, server_id);
    struct promotion p = servers_promotion(s, server_id, CHECK_COUNT);
    struct failed_check failed;
    struct finding_text result;
    const char *reason = status.is_unsynced     ? SERVER_IS_UNSYNCED
                         : p.by_state < FIT_NOW ? SERVER_STATE_MEANINGS[status.state]
                                                : nullptr;
    for (enum check_id id = 0; id < CHECK_COUNT && !reason; id++) {
        if (p.by_check[id] == FIT_NOW) {
            continue;
        }
        for (size_t at = 0; servers_next_failed(s, &at, &failed);) {
            if (failed.server.server_id == server_id && failed.row->id == id) {
                return failed_check_text(&failed);
            }
        }
        reason = BY_STATUS[id];
    }
    CHECK(reason);
    snprintf(result.text, sizeof result.text, "%s", reason);
    return result;
}

uint64_t servers_rank(const struct state *s, const struct record_server *server)
{
    struct promotion p = servers_promotion(s, server->server_id, CHECK_COUNT);
    bool is_ready = server->candidate && server->address[0] &&
                    server->server_id != servers_source_id(s) && p.fitness == FIT_NOW;
    return is_ready ? promotion_rank(p, server->priority) : 0;
}

/* ---- changes ---- */

/* Marks have to outlast the removal of their server, which may come back. An old source would
 * otherwise be allowed to start without a rewind. */
static bool servers_may_forget(const struct state *s, const struct record_server *server)
{
    if (server->address[0] || server->candidate || server->unfinished || server->demotion_pending) {
        return false;
    }
    struct server_status status = servers_status(s, server->server_id);
    return status.state == STATE_REPLICA && status.data == DATA_TRUSTED && !status.replaced_by &&
           !status.is_unsynced &&
           !verification_is_against_replica(verifications_get(s, server->server_id));
}

static const struct record_server *servers_find_forgettable(const struct state *s)
{
    const struct record_server *server;
    for (size_t at = 0; (server = servers_next(s, &at));) {
        if (servers_may_forget(s, server)) {
            break;
        }
    }
    return server;
}

static bool record_is_of_server(const struct record *r, const void *server_id)
{
    uint32_t id = *(const uint32_t *)server_id;
    switch (r->kind) {
    case RECORD_SERVER: return r->server.server_id == id;
    case RECORD_CHECK: return r->check.server_id == id;
    case RECORD_CUT_ROWS: return r->cut_rows.server_id == id;
    case RECORD_VERIFICATION: return r->verification.server_id == id;
    case RECORD_DURABILITY: return r->durability.server_id == id;
    case RECORD_BARRIER: return r->barrier.server_id == id;
    default: return false;
    }
}

static bool servers_need_room(const struct state *s, uint32_t server_id)
{
    struct record key = {.kind = RECORD_SERVER, .server.server_id = server_id};
    return !records_find(&s->records, &key) &&
           records_count(&s->records, RECORD_SERVER) >= SERVERS_MAX;
}

bool servers_have_room(const struct state *s, uint32_t server_id)
{
    return !servers_need_room(s, server_id) || servers_find_forgettable(s);
}

static void servers_forget_oldest(struct state *s)
{
    const struct record_server *oldest = servers_find_forgettable(s);
    if (oldest) {
        uint32_t server_id = oldest->server_id;
        records_remove(&s->records, record_is_of_server, &server_id);
    }
}

void servers_set(struct state *s, const struct record_server *server, struct server_status status)
{
    struct record r = {.kind = RECORD_SERVER, .server = *server};
    r.server.status = server_status_to_store(status);
    if (status.state != STATE_BLOCKED && status.state != STATE_REFUSED) {
        r.server.refusal[0] = 0;
    } else if (!r.server.refusal[0]) {
        snprintf(r.server.refusal, sizeof r.server.refusal, "no reason was given");
    }
    records_set(&s->records, &r);
}

[[nodiscard]] static bool servers_status_after(const struct state *s, const struct entry_server *e,
                                               struct server_status *status)
{
    CHECK(!(e->events >> ON_CHOSEN));
    *status = servers_status(s, e->server.server_id);
    for (enum server_event event = 0; event < ON_CHOSEN; event++) {
        if (e->events >> event & 1 && !server_transition(status, event, 0)) {
            return false;
        }
    }
    return true;
}

bool servers_put_entry(const struct state *s, const struct entry_server *e, struct buf *entry)
{
    struct server_status status;
    if (!servers_status_after(s, e, &status)) {
        return false;
    }
    entry_put_server(entry, e);
    return true;
}

int servers_apply(struct state *s, struct cur *body, int *status)
{
    struct entry_server e;
    struct server_status next;
    int rv = entry_read_server(body, &e);
    if (!rv && servers_status_after(s, &e, &next)) {
        if (servers_need_room(s, e.server.server_id)) {
            servers_forget_oldest(s);
        }
        verifications_note_events(s, &e);
        servers_set(s, &e.server, next);
    } else {
        *status = E_CONTRADICTION;
    }
    return rv;
}

bool servers_may_store(const struct state *s, const struct record_server *server)
{
    struct stored_status a = servers_get(s, server->server_id).status, b = server->status;
    return a.state == b.state && a.data == b.data && a.startup == b.startup &&
           a.replaced_by == b.replaced_by;
}
