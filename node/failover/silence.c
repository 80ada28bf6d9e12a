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
 * - This node cannot even try, because the source's name is unknown or a TLS file is missing. That
 *   says nothing about the source, and does not count as silence.
 * - The leader changes. The new leader counts the silence from zero. */
#include "node/failover/failover_impl.h"

#include "node/source/client.h"
#include "protocol/policy/proof.h"

#include <stdio.h>
#include <string.h>

enum {
    ANSWER_S = 10,        /* time limit of the query that tests whether the source answers */
    REPORT_AGE_MAX_S = 3, /* a member's report that is older than this is ignored */
    HURRY_S = 2,          /* ping often for this long after the source has closed a connection */
    PAUSE_FACTOR = 6      /* during failover_pause, silence has to last 6x failover_after */
};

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

/* When did this node last hear from the source, on any connection? */
static uint64_t silence_heard_at(const struct failover *f)
{
    struct source_status link;
    source_get_status(f->source, &link);
    uint64_t at = f->ping ? client_heard_at(f->ping) : 0;
    if (!f->was_changing && link.heard_at > f->link_counts_from && link.heard_at > at) {
        at = link.heard_at;
    }
    return at > f->heard_at ? at : f->heard_at;
}

static bool silence_process_has_ended(const struct failover *f)
{
    struct source_status link;
    source_get_status(f->source, &link);
    return f->closed_at && f->refused && !(f->ping && client_heard_at(f->ping)) &&
           (f->was_changing || link.phase != SOURCE_STREAMING);
}

/* Was the last automatic failover less than failover_pause ago? */
static bool silence_is_in_pause(const struct failover *f)
{
    const struct state *state = failover_state(f);
    uint64_t pause = setting_number(state, SETTING_ID_failover_pause) * 1000000;
    for (size_t i = state->n_source_changes; i--;) {
        const struct source_change *h = &state->source_changes[i];
        if (h->kind == SOURCE_CHANGE_AUTO && source_change_is_final(h)) {
            return env_wall(f->loop) < h->since + pause;
        }
    }
    return false;
}

bool failover_is_silent(const struct failover *f)
{
    if (!f->ticking || !silence_is_watched(f)) {
        return false;
    }
    if (servers_source_is_unrecovered(failover_state(f)) ||
        (silence_process_has_ended(f) && failover_source_status(f).startup == STARTUP_GATE)) {
        return true;
    }
    /* The pause is against flapping between servers that stall under their load. A port that
     * refuses connections is not a stall. */
    uint64_t factor = !f->refused && silence_is_in_pause(f) ? PAUSE_FACTOR : 1;
    return env_now(f->loop) - silence_heard_at(f) >= factor * failover_after_ns(f);
}

bool silence_is_prolonged(const struct failover *f)
{
    return f->ticking && silence_is_watched(f) && silence_is_in_pause(f) &&
           env_now(f->loop) - silence_heard_at(f) >= failover_after_ns(f);
}

bool failover_is_stalled(const struct failover *f)
{
    const struct state *state = failover_state(f);
    if (!silence_is_watched(f)) {
        return false;
    }
    /* No probe runs during a change. No client writes either, so load cannot cause flapping. */
    bool is_changing = source_change_unfinished(state);
    uint64_t stalled_s = is_changing ? job_queue_stuck_s(f)
                                     : monitor_get_proof(f->monitor).stalled_s;
    uint64_t factor = !is_changing && silence_is_in_pause(f) ? PAUSE_FACTOR : 1;
    const struct record_server *s;
    bool has_ready = false;
    for (size_t at = 0; stalled_s && (s = servers_next(state, &at));) {
        has_ready |= s->candidate && s->server_id != servers_source_id(state) &&
                     servers_fitness(state, s->server_id) == FIT_NOW;
    }
    return decide_stall_failover(
        stalled_s, factor * setting_number(state, SETTING_ID_failover_stall), has_ready);
}

/* ---- the ping ---- */

static void ping_close(struct failover *f)
{
    if (f->ping && client_heard_at(f->ping)) {
        f->closed_at = 0;
        f->refused = false;
    }
    f->heard_at = silence_heard_at(f);
    client_free(&f->ping);
}

static void ping_logged_in(void *owner)
{
    struct failover *f = owner; /* the next tick sends the query */
    f->closed_at = 0;
    f->refused = false;
}

static void ping_answered(void *owner, int status, const struct result *result)
{
    /* only the time of the answer matters: see client_heard_at */
    (void)owner, (void)status, (void)result;
}

static void ping_failed(void *owner, uint16_t code, const char *why)
{
    struct failover *f = owner;
    int end = client_stream_error(f->ping);
    bool closed = client_heard_at(f->ping) && end && end != E_TIMEOUT;
    (void)code, (void)why; /* the link to the source reports the same error */
    if (!client_has_tried(f->ping)) {
        f->heard_at = env_now(f->loop);
    }
    ping_close(f);
    f->refused = end == E_REFUSED;
    if (closed) {
        f->closed_at = env_now(f->loop);
    }
    if (f->ticking && closed) {
        env_timer_start(&f->tick, 10 * ENV_MS); /* the dying process closes its port, too */
    }
}

bool silence_ping(struct failover *f)
{
    static const struct client_handler handler = {.ready = ping_logged_in, .failed = ping_failed};
    uint64_t now = env_now(f->loop), quiet_ns = failover_after_ns(f) / 3;
    bool quiet = now - silence_heard_at(f) >= quiet_ns, old = now - f->opened_at >= quiet_ns;
    /* A single connection may hang although the source is alive. So try a new connection before
     * failover_after is over. */
    if (f->ping && quiet && old && !failover_is_silent(f)) {
        ping_close(f);
    }
    if (f->ping && client_idle(f->ping)) {
        client_query(f->ping, "SELECT @@GLOBAL.server_id", ANSWER_S * ENV_S, ping_answered);
    } else if (!f->ping && (quiet || old || f->closed_at)) {
        f->opened_at = now;
        f->ping = client_open(f->loop, &failover_state(f)->source, f->cluster, &f->address,
                              &handler, f);
    }
    return f->closed_at && now - f->closed_at < HURRY_S * ENV_S;
}

void silence_settings_changed(struct failover *f)
{
    const struct state *state = failover_state(f);
    const struct source_change *h = source_change_owns_source(state) ? source_change_newest(state)
                                                                     : NULL;
    struct env_addr address = {0};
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
    f->was_changing = h != NULL;
    if (address.port != f->address.port || strcmp(address.host, f->address.host) != 0) {
        ping_close(f);
        f->address = address;
        f->heard_at = env_now(f->loop);
        f->closed_at = f->opened_at = 0;
        f->refused = false;
        /* Connect at once: only an open connection shows the moment at which the source dies. */
        env_timer_start(&f->tick, 0);
    }
}

/* ---- the other members ---- */

/* Counts the voters whose recent report about the source equals `reach`. */
static size_t count_voters_that(const struct failover *f, enum cluster_reach reach)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(f->cluster, infos, CLUSTER_MEMBERS_MAX), count = 0;
    for (size_t i = 0; i < n; i++) {
        const struct cluster_member_info *m = &infos[i];
        count += m->role == CLUSTER_VOTER && m->up && m->reported &&
                 m->age < REPORT_AGE_MAX_S * ENV_S && m->reach == reach;
    }
    return count;
}

/* If a voter does reach the source, that voter becomes the leader instead: see
 * raft/cluster_succession.c. */
bool silence_has_majority(const struct failover *f)
{
    return count_voters_that(f, CLUSTER_REACH_SILENT) > cluster_voters(f->cluster) / 2 &&
           !count_voters_that(f, CLUSTER_REACH_YES);
}
