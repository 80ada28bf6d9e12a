/* cluster_fetch.c: how a follower installs a leader's snapshot, from the leader's offer until the
 * state machine continues from that snapshot.
 *
 * Happy path: the offer goes to raft/fetch/fetch.c, which reports when all files have arrived. Then
 * storage writes and syncs everything that was applied. If no further entry was applied meanwhile,
 * libraft gets the offer with its manifest. raft_io puts the files in place, and the state machine
 * is restored.
 *
 * Failure modes: if the leader has changed, or an entry was applied meanwhile, the hand-over to
 * libraft is retried soon. If the node crashes after the snapshot was stored, but before the last
 * file was renamed, its next start finishes that. */
#include "raft/cluster_impl.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/base/units.h"

#include <stdio.h>

/* While more bytes than this are in flight to a member, it is sent neither pieces of binlog files
 * nor requests for such pieces. Otherwise they would delay the heartbeats. */
constexpr int SEND_MAX = 1 << 20;

struct installing {
    struct cluster *cluster;
    bool waits; /* all files were fetched; storage writes a checkpoint before they are installed */
    uint64_t after; /* the applied index when that checkpoint was begun */
    struct env_msg restored;
};

/* ---- what raft/fetch/fetch.c asks for ---- */

[[nodiscard]] static bool cluster_fetch_send(void *owner, uint64_t peer, struct buf *frame)
{
    struct cluster *c = owner;
    return !c->closing && peers_pending(c->peers, peer) < SEND_MAX &&
           net_send_frame(c, peer, frame);
}

static const struct state *cluster_fetch_state(void *owner)
{
    return ((struct cluster *)owner)->state;
}

static void cluster_fetch_set_leader(void *owner, uint64_t leader, uint64_t term)
{
    rio_fetching(((struct cluster *)owner)->rio, leader, term);
}

static bool cluster_fetch_has_room(void *owner, uint64_t done, uint64_t missing, uint64_t next)
{
    struct cluster *c = owner;
    return !c->handler->may_fetch || c->handler->may_fetch(c->owner, done, missing, next);
}

/* ---- handing the snapshot to libraft ---- */

/* A member's address in libraft's configuration, for messages from it. libraft copies the address
 * when it learns of a new leader. */
static const char *cluster_fetch_address_of(const struct cluster *c, uint64_t id)
{
    const struct raft_server *s = cluster_server(c, id);
    return s ? s->address : "";
}

static bool cluster_fetch_may_install(const struct cluster *c)
{
    return !c->closing && c->started && !cluster_has_diverged(c) && rio_may_install(c->rio);
}

/* Storage has written everything that was applied when the checkpoint was begun. Hands the offer to
 * libraft, unless something has changed since. */
static void cluster_fetch_on_checkpoint(void *arg)
{
    struct cluster *c = arg;
    const struct install *install;
    struct raft_message m;
    c->installing->waits = false;
    if (!cluster_fetch_may_install(c) || c->state->index != c->installing->after ||
        !fetch_take(c->fetch, core_term(c->core), &m, &install)) {
        return;
    }
    LOCAL_STR(address) = mem_str(cluster_fetch_address_of(c, m.server_id));
    m.server_address = address;
    if (!rio_install(c->rio, &m, install)) {
        fetch_installed(c->fetch);
    }
}

static void cluster_fetch_on_whole(void *owner)
{
    struct cluster *c = owner;
    if (cluster_fetch_may_install(c) && !c->installing->waits) {
        c->installing->waits = true;
        c->installing->after = c->state->index;
        store_checkpoint(c->store, c->state->index, cluster_fetch_on_checkpoint, c);
    }
}

static const struct fetch_handler fetch_handler = {.send = cluster_fetch_send,
                                                   .peers = net_others,
                                                   .state = cluster_fetch_state,
                                                   .manifest = cluster_offers_manifest,
                                                   .fetching = cluster_fetch_set_leader,
                                                   .whole = cluster_fetch_on_whole,
                                                   .diverged = cluster_diverged,
                                                   .has_room = cluster_fetch_has_room};

/* The state machine was restored from a leader's snapshot, which may also have changed the
 * members. */
static void cluster_fetch_on_restored(struct env_msg *msg)
{
    struct cluster *c = CONTAINER_OF(msg, struct installing, restored)->cluster;
    msg->run = nullptr;
    if (c->closing) {
        return;
    }
    fetch_installed(c->fetch);
    cluster_members_changed(c);
    cluster_members_tell_network(c);
    env_log(c->loop, ENV_INFO, "raft: fetched files installed index=%llu",
            (unsigned long long)c->state->index);
    if (c->handler->restored) {
        c->handler->restored(c->owner);
    }
}

/* ---- what the other files call ---- */

void cluster_fetch_open(struct cluster *c, const char *data_dir)
{
    c->installing = MEM_NEW(struct installing, .cluster = c);
    c->fetch = fetch_open(c->loop, data_dir, &fetch_handler, c);
}

void cluster_fetch_restored(struct cluster *c)
{
    if (c->fetch && fetch_progress(c->fetch).active) {
        /* only for a leader's snapshot, whose files were fetched; otherwise libraft has restored
         * our own snapshot at the start */
        env_post_once(c->loop, &c->installing->restored, cluster_fetch_on_restored);
    }
}

static void cluster_fetch_take_offer(struct cluster *c, uint64_t from, struct cur *body)
{
    struct raft_message m;
    uint32_t sum;
    if (message_offer_get(body, &m, &sum)) {
        env_log(c->loop, ENV_ERROR, "raft: ignored an invalid snapshot offer from node %llu",
                (unsigned long long)from);
        return;
    }
    bool held = c->state->index >= m.install_snapshot.last_index;
    if (!c->started || m.install_snapshot.term < core_term(c->core) ||
        (held && !rio_may_install(c->rio))) {
        /* the offer is dropped; the leader repeats it */
        raft_configuration_close(&m.install_snapshot.conf);
        return;
    }
    if (held) { /* nothing to fetch: let libraft tell the leader that we have these entries */
        LOCAL_STR(address) = mem_str(cluster_fetch_address_of(c, from));
        m.server_id = from;
        m.server_address = address;
        m.install_snapshot.data.len = 0;
        rio_receive(c->rio, &m);
        return;
    }
    fetch_offered(c->fetch, from, &m, sum);
}

void cluster_fetch_heard(struct cluster *c, uint64_t from, enum message_kind kind, struct cur *body)
{
    struct message_fetch f;
    struct message_piece p;
    if (!c->fetch || c->closing) {
        return;
    }
    if (kind == MESSAGE_OFFER) {
        cluster_fetch_take_offer(c, from, body);
    } else if (kind == MESSAGE_FETCH && !message_fetch_get(body, &f)) {
        fetch_on_request(c->fetch, from, &f);
    } else if (kind == MESSAGE_PIECE && !message_piece_get(body, &p)) {
        fetch_on_piece(c->fetch, from, &p);
        cluster_refetch_on_piece(c, from, &p);
    }
}

void cluster_fetch_report(const struct cluster *c, struct cluster_member_info *report)
{
    struct fetch_progress p = c->fetch ? fetch_progress(c->fetch)
                                       : (struct fetch_progress){.active = false};
    if (p.active) {
        report->fetched = p.done;
        report->to_fetch = p.of;
        report->fetch_waits_for_room = p.waits_for_room;
        report->fetch_seconds_left = p.seconds_left;
    }
}

struct cluster_fetch_text cluster_describe_fetch(const struct cluster_member_info *m)
{
    struct cluster_fetch_text t;
    char rest[64] = "";
    if (m->fetch_waits_for_room) {
        snprintf(rest, sizeof rest, "; waiting for disk space");
    } else if (m->fetch_seconds_left == CLUSTER_FETCH_NEVER) {
        snprintf(rest, sizeof rest, "; the source writes faster");
    } else if (m->fetch_seconds_left) {
        snprintf(rest, sizeof rest, ", about %s left",
                 units_duration_text(m->fetch_seconds_left).text);
    }
    snprintf(t.text, sizeof t.text, "fetching missing files: %s of %s%s",
             units_size_text(m->fetched).text, units_size_text(m->to_fetch).text, rest);
    return t;
}
