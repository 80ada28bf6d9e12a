/* silence.c: determines whether the source is gone; see failover.h.
 *
 * Happy path: with failover=auto each node sends the source a short query twice a second. A node
 * that hears nothing for failover_after seconds says so in its report to the other members.
 *
 * It says so immediately if the source has closed its connection and refuses a new one: then the
 * process has exited. Neither sign is enough alone. KILL closes a connection, and a firewall or a
 * server that is still starting refuses one. The source must have the gate for this, or it would
 * restart in the middle of the failover and commit its unacknowledged transactions.
 *
 * Failure modes:
 * - The source answers with an error, such as "too many connections" or "access denied". It is
 *   alive, so any byte from it counts as an answer.
 * - This node cannot even try, because the source's name has never resolved or a TLS file is
 *   missing. That says nothing about the source, and does not count as silence.
 * - The leader changes. The new leader counts from the last answer that either of them has had.
 *
 * While commits wait on a MariaDB source without a proven barrier, the query asks for the end of
 * its last confirmed commit, because KILL QUERY can release a commit there without an ACK. */
#include "node/failover/failover_impl.h"

#include "node/source/client.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

constexpr int ANSWER_S = 10;     /* time limit of the query that tests whether the source answers */
constexpr int DISK_ANSWER_S = 2; /* a failover waits this long for that answer if writes hang */
constexpr int WAITING_S = 1; /* no commit was acknowledged for this long before the query changes */
constexpr int HURRY_S = 2;   /* ping often for this long after the source has closed a connection */
constexpr int RENEWAL_MS = 150; /* for a source that has come back to answer a new connection */
/* after this many within failover_pause, the next one waits longer */
constexpr int FLAP_FAILOVERS = 2;
constexpr int FLAP_FACTOR = 6;

static uint64_t failover_after_ns(const struct failover *f)
{
    return setting_number(failover_state(f), SETTING_ID_failover_after) * ENV_S;
}

/* The old source is watched until a source change is decided. If the attempt fails, the next one
 * need not wait for a new silence. */
bool silence_is_watched(const struct failover *f)
{
    const struct state *state = failover_state(f);
    return failover_is_automatic(f) && (state->source.running || source_change_owns_source(state));
}

static uint64_t ping_heard_at(const struct ping *p)
{
    return p->client ? client_heard_at(p->client) : 0;
}

/* When did this node last hear from the source, on any connection? */
static uint64_t silence_heard_at(const struct failover *f)
{
    struct source_status link;
    source_get_status(f->source, &link);
    uint64_t at = ping_heard_at(f->ping) > ping_heard_at(f->spare) ? ping_heard_at(f->ping)
                                                                   : ping_heard_at(f->spare);
    if (!f->was_changing && link.heard_at > f->link_counts_from && link.heard_at > at) {
        at = link.heard_at;
    }
    return at > f->heard_at ? at : f->heard_at;
}

bool silence_process_has_ended(const struct failover *f)
{
    struct source_status link;
    source_get_status(f->source, &link);
    return f->closed_at && f->refused && !ping_heard_at(f->ping) &&
           (f->was_changing || link.phase != SOURCE_STREAMING);
}

unsigned silence_flap_factor(const struct failover *f)
{
    return failover_count_recent(f, nullptr) >= FLAP_FAILOVERS ? FLAP_FACTOR : 1;
}

uint64_t silence_length(const struct failover *f)
{
    return env_now(f->loop) - silence_heard_at(f);
}

/* Servers flap if they stall under their load. A port that refuses connections is not a stall. */
uint64_t silence_remaining(const struct failover *f)
{
    uint64_t limit = (f->refused ? 1 : silence_flap_factor(f)) * failover_after_ns(f);
    uint64_t length = silence_length(f);
    return limit > length ? limit - length : 0;
}

/* Such a source cannot come back unnoticed, because its gate announces each start. */
static bool source_has_to_pass_gate(const struct failover *f)
{
    return servers_source_is_unrecovered(failover_state(f)) ||
           (silence_process_has_ended(f) && failover_source_status(f).startup == STARTUP_GATE);
}

bool failover_is_silent(const struct failover *f)
{
    /* For a moment after a source change, the ping still goes to the old source. */
    if (!f->ticking || !silence_is_watched(f) ||
        (f->was_changing && source_change_is_final(source_change_newest(failover_state(f))))) {
        return false;
    }
    return source_has_to_pass_gate(f) || !silence_remaining(f);
}

void silence_hear_leader(struct failover *f, const struct cluster_member_info *leader)
{
    /* A hung source answers none of the connections that `speed` is about, but the leader hears it.
     */
    uint64_t silent = f->watchdog.is_hung ? 0 : leader->speed.silent_ms * ENV_MS;
    f->leader_heard_at = silent < leader->at ? leader->at - silent : 0;
}

void silence_leading(struct failover *f)
{
    f->heard_at = f->leader_heard_at > f->heard_at ? f->leader_heard_at : f->heard_at;
}

/* ---- commits that the source has released ---- */

/* After a restart, the end is in a new file, whether or not a commit was released. */
static bool committed_end_matters(const struct failover *f)
{
    const struct state_era *era = state_era(failover_state(f));
    return era && dialect_parse(era->origin.flavour, era->origin.version).has_binlog_snapshot &&
           !failover_source_has_started(f) && !servers_source_has_barrier(failover_state(f)) &&
           (source_change_owns_source(failover_state(f)) ||
            env_now(f->loop) - f->watchdog.progress_at >= WAITING_S * ENV_S);
}

#define COMMITTED_END_QUERY \
    "SHOW STATUS WHERE Variable_name LIKE 'Binlog_snapshot%' OR Variable_name IN " \
    "('Rpl_semi_sync_master_yes_tx', 'Rpl_semi_sync_master_no_tx', 'Rpl_semi_sync_master_wait_sessions')"

static const char *status_value(const struct result *r, const char *name)
{
    for (size_t i = 0; r->ncols == 2 && i < r->nrows; i++) {
        const char *found = result_value(r, i, 0, nullptr), *value = result_value(r, i, 1, nullptr);
        if (found && value && !strcasecmp(found, name)) {
            return value;
        }
    }
    return "";
}

static void ping_answered(void *owner, int status, const struct result *r)
{
    const struct ping *p = owner;
    struct failover *f = p->failover;
    f->answered_at = env_now(f->loop);
    if (status || !status_value(r, "Binlog_snapshot_file")[0]) {
        return;
    }
    struct committed_end end = {
        .asked_at = p->asked_at,
        .offset = strtoull(status_value(r, "Binlog_snapshot_position"), nullptr, 10),
        .waiting = strtoull(status_value(r, "Rpl_semi_sync_master_wait_sessions"), nullptr, 10),
        .no_tx = strtoull(status_value(r, "Rpl_semi_sync_master_no_tx"), nullptr, 10)};
    end.confirmed = end.no_tx +
                    strtoull(status_value(r, "Rpl_semi_sync_master_yes_tx"), nullptr, 10);
    snprintf(end.file, sizeof end.file, "%s", status_value(r, "Binlog_snapshot_file"));
    end.first_confirmed = f->committed_end.asked_at > f->watchdog.progress_at
                              ? f->committed_end.first_confirmed
                              : end.confirmed;
    f->committed_end = end;
}

bool silence_awaits_committed_end(struct failover *f)
{
    /* A source that runs no statement cannot run a KILL either. */
    if (!committed_end_matters(f) || failover_is_silent(f) || f->watchdog.is_hung) {
        return false;
    }
    if (!f->decision_asked_at) {
        f->decision_asked_at = env_now(f->loop);
        env_timer_start(&f->tick, 0);
    }
    /* SHOW STATUS can hang with a write of the binlog, whatever the guard says of the volume. It
     * would answer again before a commit could be written. */
    if ((f->watchdog.cause == CAUSE_VOLUME || f->watchdog.cause == CAUSE_HUNG) &&
        env_now(f->loop) - f->decision_asked_at >= DISK_ANSWER_S * ENV_S) {
        return false;
    }
    return f->committed_end.asked_at < f->decision_asked_at;
}

/* ---- the ping ---- */

static void ping_close(struct failover *f, struct ping *p)
{
    if (p == f->ping && ping_heard_at(p)) {
        f->closed_at = 0;
        f->refused = false;
    }
    f->heard_at = silence_heard_at(f);
    client_free(&p->client);
    p->is_logged_in = false;
}

static void ping_swap(struct failover *f)
{
    struct ping *ping = f->ping;
    f->ping = f->spare;
    f->spare = ping;
}

static void ping_logged_in(void *owner)
{
    struct ping *p = owner;
    struct failover *f = p->failover;
    p->is_logged_in = true;
    f->closed_at = 0;
    f->refused = false;
    ping_close(f, f->spare);
    /* A session that is abandoned during a network cut must not stay for a day. */
    client_query(p->client, "SET SESSION wait_timeout = 60", ANSWER_S * ENV_S, ping_answered);
}

static void ping_failed(void *owner, uint16_t code, const char *why)
{
    struct ping *p = owner;
    struct failover *f = p->failover;
    int end = client_stream_error(p->client);
    bool closed = ping_heard_at(p) && end && end != E_TIMEOUT;
    (void)code, (void)why; /* the link to the source reports the same error */
    if (p == f->spare) {
        ping_close(f, p);
        return;
    }
    if (!client_has_tried(p->client)) {
        f->heard_at = env_now(f->loop);
    }
    ping_close(f, p);
    f->refused = end == E_REFUSED;
    if (closed) {
        f->closed_at = env_now(f->loop);
    }
    if (f->ticking && closed) {
        env_timer_start(&f->tick, 10 * ENV_MS); /* the dying process closes its port, too */
    }
}

static void ping_open(struct failover *f)
{
    static const struct client_handler handler = {.ready = ping_logged_in, .failed = ping_failed};
    f->opened_at = env_now(f->loop);
    f->ping->client = client_open(f->loop, &failover_state(f)->source, f->cluster, &f->address,
                                  &handler, f->ping);
}

static void ping_put_aside(struct failover *f)
{
    if (f->ping->is_logged_in && !f->spare->client) {
        ping_swap(f);
    } else {
        ping_close(f, f->ping);
    }
}

bool silence_renew(struct failover *f)
{
    if (!failover_is_silent(f) || source_has_to_pass_gate(f)) {
        return true;
    }
    if (env_now(f->loop) - f->renewed_at >= ENV_S) {
        f->renewed_at = env_now(f->loop);
        ping_put_aside(f);
        ping_open(f);
    }
    return env_now(f->loop) - f->renewed_at >= RENEWAL_MS * ENV_MS;
}

bool silence_ping(struct failover *f)
{
    uint64_t now = env_now(f->loop), quiet_ns = failover_after_ns(f) / 3;
    bool quiet = now - silence_heard_at(f) >= quiet_ns, old = now - f->opened_at >= quiet_ns;
    struct source_status link;
    source_get_status(f->source, &link);
    if (link.is_hung && !f->closed_at && !(quiet && cluster_leading(f->cluster))) {
        /* The leader's link hears it, and each ping would stay there. A node that has not tried
         * cannot say that the source is silent. */
        f->heard_at = cluster_leading(f->cluster) ? f->heard_at : now;
        return false;
    }
    /* A single connection may hang although the source is alive. So try a new connection before
     * failover_after is over. Later, only an attempt that has not connected is repeated, because
     * TCP would wait ever longer, whereas a stopped server would collect the connections. */
    if (f->ping->client && quiet && old &&
        !(failover_is_silent(f) && client_is_connected(f->ping->client))) {
        ping_put_aside(f);
    }
    if (!f->ping->client && f->spare->client && client_idle(f->spare->client)) {
        ping_swap(f);
    }
    struct ping *p = f->ping;
    if (p->client && client_idle(p->client)) {
        p->asked_at = now;
        client_query(p->client,
                     committed_end_matters(f) ? COMMITTED_END_QUERY : "SELECT @@GLOBAL.server_id",
                     ANSWER_S * ENV_S, ping_answered);
    } else if (!p->client && (quiet || old || f->closed_at)) {
        ping_open(f);
    }
    return f->closed_at && now - f->closed_at < HURRY_S * ENV_S;
}

void silence_settings_changed(struct failover *f)
{
    const struct state *state = failover_state(f);
    const struct source_change *h = source_change_owns_source(state) ? source_change_newest(state)
                                                                     : nullptr;
    struct env_addr address = {};
    if (silence_is_watched(f) && h) {
        snprintf(address.host, sizeof address.host, "%s", h->from_host);
        address.port = h->from_port;
    } else if (silence_is_watched(f)) {
        (void)source_candidate(&state->source, 0, &address);
    }
    if (f->was_changing) {
        f->link_counts_from = env_now(f->loop);
    }
    f->heard_at = silence_heard_at(f);
    f->was_changing = h != nullptr;
    f->decision_asked_at = h ? f->decision_asked_at : 0;
    if (address.port != f->address.port || strcmp(address.host, f->address.host) != 0) {
        ping_close(f, f->ping);
        ping_close(f, f->spare);
        f->address = address;
        f->heard_at = env_now(f->loop);
        f->closed_at = f->opened_at = 0;
        f->refused = false;
        f->committed_end = (struct committed_end){.asked_at = 0};
        /* Connect at once: only an open connection shows the moment at which the source dies. */
        env_timer_start(&f->tick, 0);
    }
}

void silence_open(struct failover *f)
{
    f->pings[0].failover = f->pings[1].failover = f;
    f->ping = &f->pings[0];
    f->spare = &f->pings[1];
}

void silence_stop(struct failover *f)
{
    client_end(&f->ping->client);
    client_end(&f->spare->client);
}

/* ---- the other members ---- */

/* If a voter does reach the source, that voter becomes the leader instead: see
 * raft/cluster_succession.c. If it cannot lead, the watchdog replaces the source. */
bool silence_has_majority(const struct failover *f)
{
    struct voters voters;
    size_t silent = 0, reaching = 0;
    failover_get_voters(f, &voters);
    for (size_t i = 0; i < voters.n; i++) {
        silent += voters.infos[i].reach == CLUSTER_REACH_SILENT;
        reaching += voters.infos[i].reach == CLUSTER_REACH_YES;
    }
    return silent > voters.all / 2 && !reaching;
}
