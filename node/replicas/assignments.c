/* assignments.c: chooses the database server for a relay, and counts connections and failures.
 *
 * Happy path: a relay gets the best of the servers whose rows can be trusted. Replicas that are no
 * candidates come first, because a lock delays the applier, and so a failover. The source is used
 * only if the cluster knows no replica, because even an open transaction can stop its writes. An
 * assignment is revoked when a source change begins, or when its server becomes suspect.
 *
 * Failure modes: a server that has failed is left alone for a moment, and then comes after all
 * others for a while. A server blocks an address after max_connect_errors logins in a row have
 * broken off, 100 by default. So after BROKEN_OFF_MAX such logins, the pause doubles with each
 * further one, and the count never gets that far. */
#include "node/replicas/assignments.h"

#include "node/admin/control.h"
#include "node/replicas/roster.h"
#include "node/source/login_policy.h"
#include "node/source/source.h"
#include "protocol/base/mem.h"
#include "raft/state/settings.h"

#include <stdio.h>
#include <string.h>

/* the time after a failure in which a server is not tried */
constexpr struct duration PAUSE = SECONDS(2);
/* the time after a failure in which it is tried last */
constexpr struct duration DEMOTION_TIME = SECONDS(30);
constexpr int BROKEN_OFF_MAX = 32;
/* the first pause after BROKEN_OFF_MAX logins */
constexpr struct duration BLOCKING_PAUSE = SECONDS(30);
/* each takes a second at most; together they outlast an election */
constexpr int CONFIRM_TRIES = 10;

struct assignment {
    uint32_t connection_id, server_id;
    char user[USER_NAME_SIZE];
    uint64_t change; /* the number of the newest source change when the assignment was granted */
    bool logged_in;
};

struct failure {
    uint32_t server_id;
    char user[USER_NAME_SIZE]; /* "": it concerns all accounts */
    struct instant at;         /* 0: the entry only counts logins */
    unsigned broken_off;       /* logins since the last successful one; only for all accounts */
    struct instant broke_off_at;
    char reason[ASSIGNMENT_REASON_SIZE];
};

struct assignments {
    struct control *control;
    struct assignment *all;
    size_t n;
    struct failure *failures;
    size_t n_failures;
    bool closed;
};

struct assignments *assignments_new(struct control *control)
{
    return MEM_NEW(struct assignments, .control = control);
}

void assignments_close(struct assignments *l)
{
    l->closed = true;
}

void assignments_free(struct assignments *l)
{
    if (l) {
        mem_free(l->all);
        mem_free(l->failures);
        mem_free(l);
    }
}

static struct assignment *find_assignment(const struct assignments *l, uint32_t connection_id)
{
    for (size_t i = 0; i < l->n; i++) {
        if (l->all[i].connection_id == connection_id) {
            return &l->all[i];
        }
    }
    return nullptr;
}

static struct failure *find_failure(const struct assignments *l, uint32_t server_id,
                                    const char *user)
{
    for (size_t i = 0; i < l->n_failures; i++) {
        if (l->failures[i].server_id == server_id && !strcmp(l->failures[i].user, user)) {
            return &l->failures[i];
        }
    }
    return nullptr;
}

static uint64_t newest_change(const struct state *state)
{
    return source_change_newest(state) ? source_change_newest(state)->number : 0;
}

/* ---- which server ---- */

/* Returns why no relay may read from this server. NULL: its rows can be trusted. */
static const char *why_untrusted(const struct control *control, uint32_t server_id)
{
    const struct state *state = cluster_state(control->cluster);
    struct server_status status = servers_status(state, server_id);
    struct record_server server = servers_get(state, server_id);
    if (status.state == STATE_SOURCE) {
        return servers_source_is_unrecovered(state) ? "it has lost unsynced writes" : nullptr;
    }
    if (status.state != STATE_REPLICA) {
        return SERVER_STATE_MEANINGS[status.state];
    }
    bool is_offline = server.demotion_pending ||
                      roster_sighting(control, server_id)->state == REPLICATION_CLOSED;
    bool differs = status.match == MATCH_DIFFERS || status.match == MATCH_WAIVED ||
                   servers_has_write_alarm(state, server.address);
    bool is_suspect = status.data != DATA_TRUSTED ||
                      servers_durability(state, server_id).state == SYNC_UNRECOVERED;
    return !server.address[0] ? "it was removed"
           : is_offline       ? "it is offline"
           : is_suspect       ? "it may be missing rows"
           : differs          ? "it differs from the source"
                              : nullptr;
}

/* Returns why a read would wait too long on this replica, or NULL. Without a failover account
 * nothing is known, and the wait itself finds out. */
static const char *why_behind(const struct control *control, uint32_t server_id)
{
    const struct sighting *seen = roster_sighting(control, server_id);
    bool runs = seen->state == REPLICATION_RUNS || seen->state == REPLICATION_RECONNECTING;
    return seen->state == REPLICATION_UNKNOWN       ? nullptr
           : seen->state == REPLICATION_UNREACHABLE ? "it is unreachable"
           : !runs                                  ? "it is not replicating"
           : seen->delay                            ? "it is a delayed replica"
           : seen->lag >= RELAY_LAG_S               ? "it is too far behind"
                                                    : nullptr;
}

static bool may_risk_login(const struct assignments *l, uint32_t server_id, struct instant now)
{
    const struct failure *f = find_failure(l, server_id, "");
    unsigned broken_off = f ? f->broken_off : 0, running = 0;
    for (size_t i = 0; i < l->n; i++) {
        running += l->all[i].server_id == server_id && !l->all[i].logged_in;
    }
    if (broken_off < BROKEN_OFF_MAX) {
        return broken_off + running < 2 * BROKEN_OFF_MAX;
    }
    unsigned doublings = broken_off - BROKEN_OFF_MAX < 24 ? broken_off - BROKEN_OFF_MAX : 24;
    return !running && time_ge(time_diff(now, f->broke_off_at),
                               duration_mul(BLOCKING_PAUSE, 1ull << doublings));
}

/* The order in which servers are chosen. */
enum rank { RANK_READER, RANK_CANDIDATE, RANK_FAILED, RANK_NONE };

/* With RANK_NONE, appends the reason. */
static enum rank rank_server(const struct assignments *l, const struct record_server *server,
                             const char *user, struct buf *reasons)
{
    uint32_t id = server->server_id;
    struct instant now = env_now(l->control->loop);
    bool is_source = id == servers_source_id(cluster_state(l->control->cluster));
    const struct failure *f = find_failure(l, id, ""), *own = find_failure(l, id, user);
    f = !f || !time_is_set(f->at) || (own && time_gt(own->at, f->at)) ? own : f;
    const char *why = why_untrusted(l->control, id), *separator = reasons->len ? "; " : "";
    why = why || is_source ? why : why_behind(l->control, id);
    if (!why && f && (time_lt(time_diff(now, f->at), PAUSE) || !may_risk_login(l, id, now))) {
        buf_printf(reasons, "%s%s", separator, f->reason);
        return RANK_NONE;
    }
    if (why || !may_risk_login(l, id, now)) {
        buf_printf(reasons, "%s%s: %s", separator, server->address,
                   why ? why : "too many logins are under way, or have broken off");
        return RANK_NONE;
    }
    return f && time_lt(time_diff(now, f->at), DEMOTION_TIME) ? RANK_FAILED
           : server->candidate                                ? RANK_CANDIDATE
                                                              : RANK_READER;
}

/* A source that is only followed has no record. */
static struct record_server source_record(const struct state *state)
{
    struct record_server source = servers_get(state, servers_source_id(state));
    struct env_addr addr;
    if (!source.address[0] && source_candidate(&state->source, 0, &addr)) {
        env_addr_format(&addr, source.address, sizeof source.address);
    }
    return source;
}

static bool choose_server(const struct assignments *l, const char *user,
                          struct assignment_answer *answer)
{
    const struct state *state = cluster_state(l->control->cluster);
    struct record_server source = source_record(state);
    const struct record_server *best = &source, *server;
    LOCAL_BUF(reasons, SERVERS_MAX * 2 * ASSIGNMENT_REASON_SIZE);
    size_t at = 0;
    bool has_replica = roster_next_replica(l->control, &at);
    enum rank best_rank = has_replica ? RANK_NONE : rank_server(l, &source, user, &reasons);
    for (at = 0; (server = roster_next_replica(l->control, &at));) {
        enum rank rank = rank_server(l, server, user, &reasons);
        if (rank < best_rank) {
            best = server;
            best_rank = rank;
        }
    }
    struct assignment_server *to = &answer->server;
    if (best_rank == RANK_NONE || env_addr_parse(best->address, 0, &to->addr, nullptr)) {
        snprintf(answer->reason, sizeof answer->reason, "no database server is usable: %s",
                 buf_cstr(&reasons));
        return false;
    }
    to->server_id = best->server_id;
    to->is_source = !has_replica;
    to->trust = login_policy_trust(l->control->cluster, user, &to->addr, false);
    memcpy(to->settings.ssl_mode, state->source.ssl_mode, sizeof to->settings.ssl_mode);
    memcpy(to->settings.ssl_ca, state->source.ssl_ca, sizeof to->settings.ssl_ca);
    to->settings.public_key = state->source.public_key;
    memcpy(to->settings.compression, "none", sizeof "none");
    return true;
}

/* ---- requests ---- */

/* Returns why this account gets no server at all, or NULL. */
static const char *why_refused(const struct assignments *l, const char *user)
{
    const struct state *state = cluster_state(l->control->cluster);
    size_t own = 0;
    for (size_t i = 0; i < l->n; i++) {
        own += !strcmp(l->all[i].user, user);
    }
    if (!strcmp(user, state->source.user) || own_account_has_tag(user) ||
        (servers_account(state) && !strcmp(user, servers_account(state)->user))) {
        return "the account has the name of one of the cluster's own database accounts";
    }
    if (own >= setting_number(state, SETTING_ID_relay_connections)) {
        return "the account has too many connections on this node (the setting relay_connections)";
    }
    return !servers_source_id(state) || !state->executed ? "the cluster has no source"
           : state_has_no_gtids(state)                   ? "the source does not use GTIDs"
           : source_change_owns_source(state)            ? "a source change is under way"
                                                         : nullptr;
}

static void open_assignment(struct assignments *l, const struct assignment_request *request)
{
    struct assignment_answer answer = {.kind = ASSIGNMENT_REFUSED};
    const char *why = why_refused(l, request->user);
    if (why) {
        snprintf(answer.reason, sizeof answer.reason, "%s", why);
    } else if (choose_server(l, request->user, &answer)) {
        answer.kind = ASSIGNMENT_GRANTED;
        l->all = mem_grow(l->all, l->n + 1, sizeof *l->all);
        l->all[l->n] =
            (struct assignment){.connection_id = request->connection_id,
                                .server_id = answer.server.server_id,
                                .change = newest_change(cluster_state(l->control->cluster))};
        memcpy(l->all[l->n++].user, request->user, sizeof request->user);
    }
    serve_answer_assignment(l->control->serve, request->connection_id, &answer);
}

static struct failure *get_failure(struct assignments *l, uint32_t server_id, const char *user)
{
    struct failure *f = find_failure(l, server_id, user);
    if (!f) {
        l->failures = mem_grow(l->failures, l->n_failures + 1, sizeof *l->failures);
        f = &l->failures[l->n_failures++];
        *f = (struct failure){.server_id = server_id};
        snprintf(f->user, sizeof f->user, "%s", user);
    }
    return f;
}

/* A login that has broken off pauses only its own account, but the server counts it for all. */
static void close_assignment(struct assignments *l, struct assignment *assignment,
                             const struct assignment_request *request)
{
    if (request->fault == FAULT_BROKE_OFF) {
        struct failure *count = get_failure(l, assignment->server_id, "");
        count->broken_off++;
        count->broke_off_at = env_now(l->control->loop);
    }
    if (request->fault != FAULT_NONE) {
        struct failure *f = get_failure(l, assignment->server_id,
                                        request->fault == FAULT_SERVER ? "" : assignment->user);
        f->at = env_now(l->control->loop);
        memcpy(f->reason, request->reason, sizeof f->reason);
        env_log(l->control->loop, ENV_WARN, "relay cannot use a server user=%s why=\"%s\"",
                assignment->user, f->reason);
    }
    *assignment = l->all[--l->n];
}

/* True: the assignment has ended, and its relay was told. */
static bool revoke_if_unfit(const struct assignments *l, const struct assignment *assignment)
{
    const struct state *state = cluster_state(l->control->cluster);
    struct assignment_answer answer = {.kind = ASSIGNMENT_REVOKED};
    const char *why = why_untrusted(l->control, assignment->server_id);
    if (newest_change(state) != assignment->change) {
        snprintf(answer.reason, sizeof answer.reason, "a source change has begun");
    } else if (why) {
        snprintf(answer.reason, sizeof answer.reason, "%s: %s",
                 servers_name(state, assignment->server_id).text, why);
    } else {
        return false;
    }
    serve_answer_assignment(l->control->serve, assignment->connection_id, &answer);
    return true;
}

struct confirmation {
    struct assignments *assignments;
    uint32_t connection_id;
    unsigned tries;
};

static void assignment_is_current(void *arg, int status)
{
    struct confirmation *c = arg;
    struct assignments *l = c->assignments;
    const struct assignment *assignment = l->closed ? nullptr
                                                    : find_assignment(l, c->connection_id);
    if (assignment && status && ++c->tries < CONFIRM_TRIES) {
        cluster_read(l->control->cluster, assignment_is_current, c);
        return;
    }
    if (assignment && !revoke_if_unfit(l, assignment)) {
        const struct gtid_set *held = cluster_state(l->control->cluster)->executed;
        struct assignment_answer answer = {
            .kind = ASSIGNMENT_REVOKED,
            .reason = "no majority confirms that this node is up to date"};
        if (!status && held) {
            answer = (struct assignment_answer){.kind = ASSIGNMENT_CONFIRMED,
                                                .held = gtid_set_copy(held)};
        }
        serve_answer_assignment(l->control->serve, c->connection_id, &answer);
    }
    mem_free(c);
}

void assignments_request(struct control *control, const struct assignment_request *request)
{
    struct assignments *l = control->assignments;
    struct assignment *assignment = find_assignment(l, request->connection_id);
    if (l->closed || (!assignment && request->verb != ASSIGNMENT_OPEN)) {
        return;
    }
    struct failure *f = assignment ? find_failure(l, assignment->server_id, "") : nullptr;
    switch (request->verb) {
    case ASSIGNMENT_OPEN: open_assignment(l, request); break;
    case ASSIGNMENT_LOGGED_IN:
        assignment->logged_in = true;
        if (f) {
            f->broken_off = 0; /* the server has reset its count too */
        }
        break;
    case ASSIGNMENT_CONFIRM:
        cluster_read(control->cluster, assignment_is_current,
                     MEM_NEW(struct confirmation, .assignments = l,
                             .connection_id = request->connection_id));
        break;
    case ASSIGNMENT_CLOSE: close_assignment(l, assignment, request); break;
    }
}

void assignments_renew(struct assignments *l)
{
    struct instant now = env_now(l->control->loop);
    for (size_t i = 0; i < l->n && !l->closed; i++) {
        revoke_if_unfit(l, &l->all[i]);
    }
    for (size_t i = l->n_failures; i-- > 0;) {
        if (!l->failures[i].broken_off &&
            time_gt(time_diff(now, l->failures[i].at), DEMOTION_TIME)) {
            l->failures[i] = l->failures[--l->n_failures];
        }
    }
}
