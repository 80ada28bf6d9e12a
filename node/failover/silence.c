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

/* time limit of the query that tests whether the source answers */
constexpr struct duration ANSWER_TIME = SECONDS(10);
/* a failover waits this long for that answer if writes hang */
constexpr struct duration DISK_ANSWER_TIME = SECONDS(2);
/* no commit was acknowledged for this long before the query changes */
constexpr struct duration WAITING_TIME = SECONDS(1);
/* ping often for this long after the source has closed a connection */
constexpr struct duration HURRY_TIME = SECONDS(2);
/* for a source that has come back to answer a new connection */
constexpr struct duration RENEWAL_TIME = MILLISECONDS(150);
/* after this many within failover_pause, the next one waits longer */
constexpr int FLAP_FAILOVERS = 2;
constexpr int FLAP_FACTOR = 6;

static struct duration failover_after(const struct failover *f)
{
    return setting_duration(failover_state(f), SETTING_ID_failover_after);
}

/* The old source is watched until a source change is decided. If the attempt fails, the next one
 * need not wait for a new silence. */
bool silence_is_watched(const struct failover *f)
{
    const struct state *state = failover_state(f);
    return failover_is_automatic(f) && (state->source.running || source_change_owns_source(state));
}

static struct instant ping_heard_at(const struct ping *p)
{
    return p->client ? client_heard_at(p->client) : INSTANT_NONE;
}

/* When did this node last hear from the source, on any connection? */
static struct instant silence_heard_at(const struct failover *f)
{
    struct source_status link;
    source_get_status(f->source, &link);
    struct instant at = time_max(ping_heard_at(f->ping), ping_heard_at(f->spare));
    if (!f->was_changing && time_gt(link.heard_at, f->link_counts_from) &&
        time_gt(link.heard_at, at)) {
        at = link.heard_at;
    }
    return time_max(at, f->heard_at);
}

bool silence_process_has_ended(const struct failover *f)
{
    struct source_status link;
    source_get_status(f->source, &link);
    return time_is_set(f->closed_at) && f->refused && !time_is_set(ping_heard_at(f->ping)) &&
           (f->was_changing || link.phase != SOURCE_STREAMING);
}

unsigned silence_flap_factor(const struct failover *f)
{
    return failover_count_recent(f, nullptr) >= FLAP_FAILOVERS ? FLAP_FACTOR : 1;
}

struct duration silence_length(const struct failover *f)
{
    return env_since(f->loop, silence_heard_at(f));
}

/* Servers flap if they stall under their load. A port that refuses connections is not a stall. */
struct duration silence_remaining(const struct failover *f)
{
    struct duration limit = duration_mul(failover_after(f),
                                         f->refused ? 1 : silence_flap_factor(f));
    struct duration length = silence_length(f);
    return time_diff_or_zero(limit, length);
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
    return source_has_to_pass_gate(f) || !time_is_set(silence_remaining(f));
}

void silence_hear_leader(struct failover *f, const struct cluster_member_info *leader)
{
    /* A hung source answers none of the connections that `speed` is about, but the leader hears it.
     */
    struct duration silent = f->watchdog.is_hung ? DURATION_ZERO
                                                 : MILLISECONDS(leader->speed.silent_ms);
    f->leader_heard_at = duration_ns(silent) < instant_ns(leader->at) ? time_sub(leader->at, silent)
                                                                      : INSTANT_NONE;
}

void silence_leading(struct failover *f)
{
    f->heard_at = time_max(f->leader_heard_at, f->heard_at);
}

/* ---- commits that the source has released ---- */

/* After a restart, the end is in a new file, whether or not a commit was released. */
static bool committed_end_matters(const struct failover *f)
{
    const struct state_era *era = state_era(failover_state(f));
    return era && dialect_parse(era->origin.flavour, era->origin.version).has_binlog_snapshot &&
           !failover_source_has_started(f) && !servers_source_has_barrier(failover_state(f)) &&
           (source_change_owns_source(failover_state(f)) ||
            time_ge(env_since(f->loop, f->watchdog.progress_at), WAITING_TIME));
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
    end.first_confirmed = time_gt(f->committed_end.asked_at, f->watchdog.progress_at)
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
    if (!time_is_set(f->decision_asked_at)) {
        f->decision_asked_at = env_now(f->loop);
        env_timer_start(&f->tick, DURATION_ZERO);
    }
    /* SHOW STATUS can hang with a write of the binlog, whatever the guard says of the volume. It
     * would answer again before a commit could be written. */
    if ((f->watchdog.cause == CAUSE_VOLUME || f->watchdog.cause == CAUSE_HUNG) &&
        time_ge(env_since(f->loop, f->decision_asked_at), DISK_ANSWER_TIME)) {
        return false;
    }
    return time_lt(f->committed_end.asked_at, f->decision_asked_at);
}

/* ---- the ping ---- */

static void ping_close(struct failover *f, struct ping *p)
{
    if (p == f->ping && time_is_set(ping_heard_at(p))) {
        f->closed_at = INSTANT_NONE;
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
    f->closed_at = INSTANT_NONE;
    f->refused = false;
    ping_close(f, f->spare);
    /* A session that is abandoned during a network cut must not stay for a day. */
    client_query(p->client, "SET SESSION wait_timeout = 60", ANSWER_TIME, ping_answered);
}

static void ping_failed(void *owner, uint16_t code, const char *why)
{
    struct ping *p = owner;
    struct failover *f = p->failover;
    int end = client_stream_error(p->client);
    bool closed = time_is_set(ping_heard_at(p)) && end && end != E_TIMEOUT;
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
        env_timer_start(&f->tick, MILLISECONDS(10)); /* the dying process closes its port, too */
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
    if (time_ge(env_since(f->loop, f->renewed_at), SECONDS(1))) {
        f->renewed_at = env_now(f->loop);
        ping_put_aside(f);
        ping_open(f);
    }
    return time_ge(env_since(f->loop, f->renewed_at), RENEWAL_TIME);
}

bool silence_ping(struct failover *f)
{
    struct instant now = env_now(f->loop);
    struct duration limit = duration_div(failover_after(f), 3);
    bool quiet = time_ge(time_diff(now, silence_heard_at(f)), limit),
         old = time_ge(time_diff(now, f->opened_at), limit);
    struct source_status link;
    source_get_status(f->source, &link);
    if (link.is_hung && !time_is_set(f->closed_at) && !(quiet && cluster_leading(f->cluster))) {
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
                     ANSWER_TIME, ping_answered);
    } else if (!p->client && (quiet || old || time_is_set(f->closed_at))) {
        ping_open(f);
    }
    return time_is_set(f->closed_at) && time_lt(time_diff(now, f->closed_at), HURRY_TIME);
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
    f->decision_asked_at = h ? f->decision_asked_at : INSTANT_NONE;
    if (address.port != f->address.port || strcmp(address.host, f->address.host) != 0) {
        ping_close(f, f->ping);
        ping_close(f, f->spare);
        f->address = address;
        f->heard_at = env_now(f->loop);
        f->closed_at = f->opened_at = INSTANT_NONE;
        f->refused = false;
        f->committed_end = (struct committed_end){.asked_at = INSTANT_NONE};
        /* Connect at once: only an open connection shows the moment at which the source dies. */
        env_timer_start(&f->tick, DURATION_ZERO);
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
