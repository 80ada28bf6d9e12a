/* cluster.c: connects libraft, our raft_io, the state machine and the store.
 *
 * Happy path: an entry (raft/cluster_propose.c) goes to libraft, and all nodes write it to their
 * logs at the same time. When a majority has it, libraft applies it here: the state changes,
 * storage is told what to write, and the proposer is notified of its success. A leader's first
 * entry is a NOOP. When that is applied, so is everything before it, and leading(true) is called.
 *
 * Failure modes: an entry that this program cannot read, or a failure of libraft, terminates the
 * process. */
#include "raft/cluster_impl.h"

#include "raft/new_cluster.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>

constexpr int PATH_BYTES = 4096;
/* the followers are told of a commit with a delay if it comes within this time of the last
 * one */
constexpr struct duration OFTEN_TIME = MILLISECONDS(3);
/* max time of that delay; a new entry may tell the followers meanwhile */
constexpr struct duration TELL_TIME = MILLISECONDS(2);

/* ---- reacting to libraft ---- */

static void cluster_pump(void *owner);

static void cluster_run_pump(struct env_msg *msg)
{
    struct cluster *c = CONTAINER_OF(msg, struct cluster, pump_msg);
    msg->run = nullptr;
    cluster_pump(c);
}

void cluster_pump_later(struct cluster *c)
{
    env_post_once(c->loop, &c->pump_msg, cluster_run_pump);
}

static void cluster_lose_lead(struct cluster *c)
{
    bool was = c->leading;
    c->leading = false;
    c->noop_term = 0;
    cluster_fail_in_flight(c);
    cluster_fail_queued(c);
    if (was) {
        env_log(c->loop, ENV_INFO, "raft: leadership lost term=%llu",
                (unsigned long long)core_term(c->core));
        c->handler->leading(c->owner, false);
    }
}

static void cluster_note_leader(struct cluster *c)
{
    uint64_t id = cluster_leader(c);
    if (id == c->led_by) {
        return;
    }
    c->led_by = id;
    c->leaderless_since = id ? WALL_TIME_NONE : env_wall(c->loop);
    if (id) {
        env_log(c->loop, ENV_INFO, "raft: led by node=%llu term=%llu", (unsigned long long)id,
                (unsigned long long)core_term(c->core));
    } else {
        env_log(c->loop, ENV_INFO, "raft: no leader is known term=%llu",
                (unsigned long long)core_term(c->core));
    }
}

static void cluster_tell_commit_now(struct env_timer *timer)
{
    struct cluster *c = CONTAINER_OF(timer, struct cluster, tell);
    c->tells_later = false;
    rio_tell_commit(c->rio);
}

/* Tells the followers of a commit, so that they send the transaction to their replicas. Each entry
 * also tells them of the commits before it. So while commits follow each other closely, this waits
 * for the next entry, but at most TELL_TIME. After a pause it sends a message at once. A message of
 * its own for every commit would make a third more messages. */
static void cluster_tell_commit(struct cluster *c)
{
    uint64_t commit = core_commit(c->core);
    struct instant now = env_now(c->loop);
    if (commit != c->commit) {
        if (time_lt(time_diff(now, c->commit_at), OFTEN_TIME)) {
            c->tells_later = true;
            env_timer_start(&c->tell, TELL_TIME);
        }
        c->commit = commit;
        c->commit_at = now;
    }
    if (!c->tells_later) {
        rio_tell_commit(c->rio);
    }
}

/* libraft may have changed its role or committed something: reacts to that, and proposes what is
 * queued. Never call it from inside libraft. */
static void cluster_pump(void *owner)
{
    struct cluster *c = owner;
    if (c->closing || !c->started) {
        if (cluster_proposals_queued(c) && !c->closing) {
            /* libraft does not run yet, so there is no leader */
            cluster_fail_queued(c);
        }
        return;
    }
    int role = core_state(c->core);
    if (role == RAFT_UNAVAILABLE) {
        env_fatal(c->loop, "raft has stopped after an error: %s; this node stops, start it again",
                  core_error(c->core));
    }
    if (c->reported_health != rio_health(c->rio)) {
        c->reported_health = rio_health(c->rio);
        net_report(c, 0);
    }
    cluster_note_leader(c);
    cluster_read_look(c);
    cluster_members_tell_network(c);
    if (role != RAFT_LEADER) {
        cluster_election_look(c);
        if (c->noop_term) {
            cluster_lose_lead(c);
        }
        cluster_fail_queued(c);
        return;
    }
    if (c->noop_term != core_term(c->core)) {
        if (c->noop_term) { /* this node has lost the lead and won it again since the last call */
            cluster_lose_lead(c);
        }
        cluster_losses_elected(c);
        cluster_propose_noop(c);
    }
    if (cluster_proposals_queued(c) || cluster_proposals_in_flight(c)) {
        c->busy_at = env_now(c->loop);
    }
    bool calm = time_gt(env_since(c->loop, c->busy_at), CALM_AFTER);
    core_set_heartbeat(c->core, calm ? duration_ms(CALM_TIME) : (int)duration_ms(HEARTBEAT_TIME));
    cluster_proposals_stored(c);
    if (c->leading && c->handler->progressed) {
        c->handler->progressed(c->owner);
    }
    if (cluster_members_come_first(c)) {
        return; /* a change of members is uncommitted, or waits to be proposed alone */
    }
    if (c->leading && !cluster_proposals_queued(c) && !cluster_proposals_in_flight(c)) {
        cluster_snapshot_renew(c);
    }
    if (!cluster_proposals_queued(c)) {
        cluster_tell_commit(c);
    }
    cluster_propose_queued(c);
}

void cluster_tick(struct cluster *c)
{
    if (c->started && !c->closing) {
        cluster_scrub_tick(c);
        cluster_refetch_tick(c);
        cluster_losses_tick(c);
        cluster_offers_tick(c);
    }
}

/* ---- a new cluster gets its identity towards the source ---- */

static void cluster_begin_leading(struct cluster *c)
{
    struct formation_member self;
    char address[FORMATION_ADDRESS];
    c->leading = true;
    store_accept_backlog(c->store);
    env_log(c->loop, ENV_INFO, "raft: leading term=%llu index=%llu",
            (unsigned long long)core_term(c->core), (unsigned long long)c->state->index);
    cluster_losses_raise(c, c->id, cluster_losses_report(c)); /* before any failover */
    c->handler->leading(c->owner, true);
    if (cluster_find_member(c, c->id, &self)) {
        /* this node may have another address than when it joined */
        cluster_address_own(c, &self, address, sizeof address);
        cluster_address_heard(c, &self, address);
    }
    cluster_members_wake(c);
}

static void cluster_on_identity_stored(void *arg, int status)
{
    struct cluster *c = arg;
    if (!status) {
        cluster_begin_leading(c);
    }
}

static void cluster_ensure_identity(struct cluster *c)
{
    char number[16];
    uint32_t server_id;
    /* If the stored UUID is not this cluster's name, it is left from an old cluster whose last node
     * has founded this one (raft/new_cluster.h). Then this cluster needs its own UUID and
     * server_id. */
    if (!strcmp(state_uuid(c->state), c->formation.cluster) &&
        state_setting(c->state, "cluster_server_id")) {
        cluster_begin_leading(c);
        return;
    }
    env_random(c->loop, &server_id, sizeof server_id);
    server_id = 0x10000000u + server_id % 0x60000000u;
    snprintf(number, sizeof number, "%u", server_id);
    struct record uuid = {.kind = RECORD_IDENTITY};
    snprintf(uuid.identity.uuid, sizeof uuid.identity.uuid, "%.36s", c->formation.cluster);
    cluster_propose_record(c, &uuid, nullptr, nullptr);
    LOCAL_BUF(entry, ENTRY_MAX);
    entry_put_setting(&entry, "cluster_server_id", number);
    cluster_propose(c, &entry, cluster_on_identity_stored, c);
}

/* ---- the state machine ---- */

static void cluster_give_to_store(struct cluster *c, uint64_t index,
                                  const struct state_effect *effect)
{
    if (effect->cut) {
        store_cut(c->store, index, effect->cut_to);
    }
    if (effect->new_file) {
        store_file(c->store, index, effect->sealed_sum, effect->new_file->era,
                   effect->new_file->name, effect->new_file->before);
    }
    if (effect->reset) {
        store_reset(c->store, index, effect->reset_to.keep);
    }
    if (effect->purge) {
        store_purge(c->store, index, effect->purge_to.era, effect->purge_to.name,
                    effect->purge_kept);
    }
    if (effect->events.n) {
        /* Bytes that are in the entry need no copy. They stay in libraft's log until a snapshot is
         * stored, and a snapshot waits until storage has written them (raft/core/io_snapshot.c).
         * Decompressed bytes are in a separate block. Storage frees that block once it has written
         * them, perhaps after this callback. */
        struct store_txns txns = {.list = effect->events.txns, .next = entry_txn_next};
        uint8_t *unpacked = effect->events.unpacked;
        store_write(c->store, index, effect->events.offset, effect->events.bytes, effect->events.n,
                    c->state->boundary, &txns, unpacked ? mem_free : nullptr, unpacked);
    }
}

static int fsm_apply(struct raft_fsm *fsm, const struct raft_buffer *buf, void **result)
{
    struct cluster *c = fsm->data;
    struct state_effect effect;
    uint64_t index = core_applied(c->core) + 1;
    *result = nullptr;
    LOCAL_BUF(plain, ENTRY_MAX);
    cluster_take_plain_entry(c, buf, &plain);
    int rv = plain.len ? state_apply(c->state, index, plain.data, plain.len, &effect)
                       : state_apply(c->state, index, buf->base, buf->len, &effect);
    if (rv) {
        env_fatal(
            c->loop,
            "cannot apply log entry %llu: %s; if this holdfastd is older than the other members', install their version",
            (unsigned long long)index, err_text(rv));
    }
    size_t raw = plain.len                ? plain.len
                 : effect.events.unpacked ? buf->len - effect.events.packed + effect.events.n
                                          : buf->len;
    if (plain.len && effect.events.n) { /* the events stay in that block until they are written */
        effect.events.unpacked = plain.data;
        plain.data = nullptr;
    }
    if (c->closing) { /* storage has ended; the entry is applied again at the next start */
        entry_events_free(&effect.events);
        return 0;
    }
    if (effect.head.kind == ENTRY_RECORD) { /* the record may be a member's address */
        cluster_members_changed(c);
    } else if (effect.head.kind == ENTRY_MEMBER) {
        cluster_members_changed(c);
        cluster_members_wake(c);
    } else if (effect.status) {
        env_log(
            c->loop, ENV_ERROR,
            "raft: skipped a log entry that does not continue the binlog files index=%llu node=%llu",
            (unsigned long long)index, (unsigned long long)effect.head.node);
    }
    cluster_give_to_store(c, index, &effect);
    cluster_losses_applied(c);
    cluster_report_compare(c);
    /* counts the decompressed size, because these bytes are in memory until storage has written
     * them */
    cluster_snapshot_count(c, raw, &effect);
    c->log_bytes.raw += raw;
    c->log_bytes.stored += buf->len;
    if (cluster_proposal_applied(c, &effect,
                                 (struct cluster_log_bytes){.raw = raw, .stored = buf->len}) &&
        effect.head.kind == ENTRY_NOOP && effect.head.term == c->noop_term && !c->leading) {
        cluster_ensure_identity(c);
    }
    c->handler->applied(c->owner, &effect);
    cluster_pump_later(c);
    return 0;
}

/* ---- open and close ---- */

static const struct rio_handler rio_handler = {.turned = cluster_pump,
                                               .send = net_send,
                                               .loaded = cluster_address_loaded,
                                               .diverged = cluster_diverged};

/* Writes the first entry of the log: the configuration with all members. Its bytes are the same on
 * every node. */
[[nodiscard]] static int cluster_bootstrap(struct cluster *c, struct errmsg *em)
{
    struct raft_configuration configuration;
    const struct formation *f = &c->formation;
    raft_configuration_init(&configuration);
    int rv = 0;
    for (size_t i = 0; i < f->n && !rv; i++) {
        char address[FORMATION_ADDRESS + 32];
        formation_address(&f->members[i], address, sizeof address);
        rv = raft_configuration_add(&configuration, f->members[i].id, address, RAFT_VOTER);
    }
    rv = rv ? rv : core_bootstrap(c->core, &configuration);
    raft_configuration_close(&configuration);
    return rv ? err_set(em, E_INVALID, "cannot form the cluster from initial_cluster: %s",
                        raft_strerror(rv))
              : 0;
}

[[nodiscard]] static int cluster_open_parts(struct cluster *c, const struct cluster_options *o,
                                            const char *dir, struct errmsg *em)
{
    int rv = env_make_dir(c->loop, o->data_dir, "raft", em);
    rv = rv ? rv : rio_open(c->loop, dir, &rio_handler, c, &c->rio, em);
    if (!rv && !o->forgets) {
        rv = rio_remember(c->rio, em);
    }
    rv = rv ? rv : cluster_start_storage(c, o, em);
    if (!rv) {
        rio_set_store(c->rio, c->store);
    }
    return rv ? rv : cluster_losses_open(c, o->data_dir, em);
}

[[nodiscard]] static int cluster_init_raft(struct cluster *c, struct errmsg *em)
{
    char address[FORMATION_ADDRESS + 32] = "";
    const struct formation_member *self = formation_find(c->formation.members, c->formation.n,
                                                         c->id);
    if (self) {
        formation_address(self, address, sizeof address);
    }
    c->fsm = (struct raft_fsm){.version = 2,
                               .data = c,
                               .apply = fsm_apply,
                               .snapshot = cluster_snapshot_take,
                               .restore = cluster_snapshot_restore};
    int rv = core_init(c->core, rio_raft_io(c->rio), &c->fsm, c->id, address);
    return rv ? err_set(em, E_INVALID, "raft cannot start: %s", raft_strerror(rv)) : 0;
}

/* The cluster is formed, or an existing one has accepted this node: starts libraft. Before that,
 * writes the first entry if the cluster is new and the log is empty. */
[[nodiscard]] static int cluster_start_raft(struct cluster *c, struct errmsg *em)
{
    int rv = rio_is_empty(c->rio) && c->formation.phase != FORMATION_JOINED
                 ? cluster_bootstrap(c, em)
                 : 0;
    if (rv) {
        return rv;
    }
    if (!formation_is_member(&c->formation)) {
        net_formed(c);
    }
    rv = core_start(c->core);
    if (rv) {
        return err_set(em, E_CORRUPT, "raft cannot start: %s (%s)", core_error(c->core),
                       raft_strerror(rv));
    }
    cluster_address_all_loaded(c);
    c->started = true;
    cluster_members_tell_network(c);
    cluster_pump_later(c);
    return 0;
}

void cluster_on_formed(struct cluster *c)
{
    struct errmsg em;
    if (!c->started && cluster_start_raft(c, &em)) {
        env_fatal(c->loop, "%s; this node stops", em.text);
    }
}

void cluster_refused(struct cluster *c, const char *text)
{
    if (!c->handler->refused) {
        env_fatal(c->loop, "%s", text);
    }
    c->handler->refused(c->owner, text);
}

/* Checks that the file raft/cluster and the log belong together. */
[[nodiscard]] static int cluster_check_formation(struct cluster *c, const struct cluster_options *o,
                                                 struct errmsg *em)
{
    if (c->formation.phase == FORMATION_JOINED && rio_last_index(c->rio)) {
        formation_formed(&c->formation);
    }
    if (c->formation.phase == FORMATION_FORMED && !rio_last_index(c->rio) &&
        rio_health(c->rio) != LOG_SHORT) {
        return err_set(
            em, E_CORRUPT,
            "%s: the raft log is missing, but this node is a member of cluster %s; replace the member (holdfast member replace ID)",
            o->data_dir, c->formation.cluster);
    }
    if (c->formation.phase == FORMATION_EMPTY && !rio_is_empty(c->rio)) {
        return err_set(
            em, E_CORRUPT,
            "%s: the file raft/cluster is missing, but there is a raft log; replace the member (holdfast member replace ID)",
            o->data_dir);
    }
    return 0;
}

[[nodiscard]] static int cluster_open_formation(struct cluster *c, const struct cluster_options *o,
                                                const char *dir, struct errmsg *em)
{
    int rv = formation_open(o->loop, dir, o->id, o->incarnation ? o->incarnation : 1, o->initial,
                            o->n_initial, &c->formation, em);
    if (!rv && c->formation.phase == FORMATION_REMOVED) {
        return err_set(em, E_INVALID, "%s: %s", o->data_dir, c->formation.removed);
    }
    rv = rv ? rv : recover_finish(c->rio, &c->formation, em);
    rv = rv ? rv : formation_check_bar(&c->formation, em);
    return rv ? rv : cluster_check_formation(c, o, em);
}

/* Opens the parts that deal with other members, and the connections to them. */
[[nodiscard]] static int cluster_open_net(struct cluster *c, const struct cluster_options *o,
                                          struct errmsg *em)
{
    struct env_addr listen = o->listen;
    for (size_t i = 0; i < o->n_initial && !listen.port; i++) {
        if (o->initial[i].id == c->id && env_addr_parse(o->initial[i].address, 0, &listen, em)) {
            return E_INVALID;
        }
    }
    cluster_address_open(c, &listen, o->advertise);
    c->leaderless_since = env_wall(c->loop);
    cluster_election_open(c);
    cluster_cost_open(c);
    cluster_load_open(c);
    cluster_succession_open(c);
    flow_open(c);
    cluster_ask_open(c);
    cluster_report_open(c);
    cluster_members_open(c);
    cluster_admit_open(c);
    return net_open(c, &listen, &o->tls, em);
}

int cluster_open(const struct cluster_options *o, const struct cluster_handler *handler,
                 void *owner, struct cluster **out, struct errmsg *em)
{
    struct cluster *c = *out = MEM_NEW(
        struct cluster, .loop = o->loop, .id = o->id, .level = o->level ? o->level : MESSAGE_LEVEL,
        .version = o->version ? o->version : "", .handler = handler,
        .serves_at = o->serves_at ? o->serves_at : "", .site = o->site ? o->site : "",
        .owner = owner, .state = o->first_state ? o->first_state : state_new(), .core = core_new());
    char dir[PATH_BYTES];
    snprintf(dir, sizeof dir, "%s/raft", o->data_dir);
    /* not in the initializer above: that would leave a copy of the key on the stack */
    c->seal_key = o->seal_key;
    cluster_propose_open(c);
    cluster_snapshot_open(c, o);
    cluster_offers_open(c);
    int rv = cluster_open_parts(c, o, dir, em);
    rv = rv ? rv : cluster_open_formation(c, o, dir, em);
    rv = rv ? rv : cluster_init_raft(c, em);
    /* A cluster of one node is formed at once. Nodes of a larger one must hear from each other
     * first, unless the log already has its first entry. */
    bool start = !rv && (formation_is_member(&c->formation) || !rio_is_empty(c->rio) ||
                         formation_step(&c->formation));
    if (!rv) {
        env_timer_open(c->loop, &c->tell, cluster_tell_commit_now);
        rv = cluster_open_net(c, o, em);
    }
    if (!rv) {
        cluster_fetch_open(c, o->data_dir);
        cluster_scrub_open(c, o->data_dir);
        cluster_refetch_open(c, o->data_dir);
    }
    if (!rv && start) {
        rv = cluster_start_raft(c, em);
    }
    cluster_join_open(c, o);
    if (!rv && (c->formation.phase == FORMATION_JOINING ||
                (c->formation.phase == FORMATION_JOINED && !core_members(c->core)->n))) {
        cluster_join_begin(c);
    }
    return rv;
}

static void cluster_on_core_closed(void *owner)
{
    struct cluster *c = owner;
    void (*closed)(void *arg) = c->closed;
    void *arg = c->closed_arg;
    rio_free(c->rio);
    core_free(c->core);
    formation_close(&c->formation);
    state_free(c->state);
    cluster_address_free(c);
    cluster_offers_free(c);
    cluster_losses_free(c);
    void *parts[] = {c->proposals, c->snapshots,  c->reports, c->questions,
                     c->election,  c->installing, c->members, c->admission,
                     c->joining,   c->net,        c->costs,   c->succession,
                     c->scrub,     c->refetch,    c->flow,    c->load};
    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
        mem_free(parts[i]);
    }
    mem_free(c);
    closed(arg);
}

static void cluster_on_net_closed(void *arg)
{
    struct cluster *c = arg;
    core_close(c->core, cluster_on_core_closed, c);
}

static void cluster_on_store_closed(void *arg)
{
    struct cluster *c = arg;
    fetch_close(c->fetch); /* not earlier: storage may have been installing the fetched files */
    c->fetch = nullptr;
    cluster_scrub_close(c);
    cluster_refetch_close(c);
    cluster_ask_close(c);
    cluster_report_close(c);
    cluster_election_close(c);
    cluster_succession_close(c);
    cluster_members_close(c);
    cluster_admit_close(c);
    cluster_join_close(c);
    flow_close(c);
    net_close(c, cluster_on_net_closed);
}

void cluster_close(struct cluster *c, void (*closed)(void *arg), void *arg)
{
    c->closing = true;
    c->closed = closed;
    c->closed_arg = arg;
    cluster_propose_close(c);
    /* libraft must take no snapshot any more, because that needs the store */
    core_snapshot_after(c->core, UINT_MAX);
    cluster_remember_logs(c);
    env_timer_close(&c->tell);
    rio_set_store(c->rio, nullptr);
    store_close(c->store, cluster_on_store_closed, c);
}

/* ---- what callers ask for ---- */

int cluster_begin_transfer(struct cluster *c, uint64_t to)
{
    struct formation_member m;
    if (to == c->id || !cluster_find_member(c, to, &m) || m.role != RAFT_VOTER ||
        !peers_up(c->peers, to)) {
        return E_NOTFOUND;
    }
    if (core_is_transferring(c->core)) {
        return E_BUSY;
    }
    int rv = core_transfer(c->core, to);
    rio_hurry_transfer(c->rio);
    return rv == 0 ? 0 : rv == RAFT_NOTLEADER ? E_NOTLEADER : E_NOTFOUND;
}

int cluster_transfer(struct cluster *c, uint64_t to)
{
    if (!c->leading) {
        return E_NOTLEADER;
    }
    to = to ? to : cluster_best_successor(c);
    const struct cluster_speed *speed = cluster_speed_of(c, to);
    /* it could not take over, and commits would wait for the attempt */
    return speed && speed->stalled_ms ? E_IO : cluster_begin_transfer(c, to);
}

int cluster_accept_loss(struct cluster *c, bool dry_run, struct errmsg *em)
{
    enum log_health health = rio_health(c->rio);
    size_t up, others;
    if (!c->started || (health != LOG_SHORT && health != LOG_BEST_WINS)) {
        return err_set(
            em, E_INVALID,
            "the log of node %llu lacks no entries; holdfast status says on which node to run this command",
            (unsigned long long)c->id);
    }
    if (cluster_leader(c)) {
        return err_set(
            em, E_INVALID,
            "nothing is lost: the cluster has a leader, from which this node is fetching its entries");
    }
    cluster_majority_without(c, c->id, &up, &others);
    if (!cluster_server(c, c->id) || up + cluster_self_votes(c) <= cluster_voters(c) / 2) {
        return err_set(em, E_INVALID,
                       "no leader could be elected even then; start more nodes first");
    }
    if (!dry_run) {
        rio_accept_loss(c->rio);
        cluster_pump_later(c);
    }
    return 0;
}

void cluster_trim(struct cluster *c)
{
    peers_trim(c->peers);
}

void cluster_leave(struct cluster *c)
{
    c->leaving = true;
    rio_leave(c->rio);
}

/* clang-format off */
#define GETTER(type, name, value) type name(const struct cluster *c) { return value; }
GETTER(bool, cluster_leading, c->leading)
GETTER(bool, cluster_transferring, core_is_transferring(c->core))
GETTER(bool, cluster_is_storing, cluster_proposals_queued(c) || rio_writing(c->rio))
GETTER(bool, cluster_formed, c->started)
GETTER(bool, cluster_joining, c->formation.phase == FORMATION_JOINING)
GETTER(struct wall_time, cluster_leaderless_since, c->leaderless_since)
GETTER(uint64_t, cluster_term, core_term(c->core))
GETTER(struct duration, cluster_writing, rio_write_age(c->rio))
GETTER(const struct latency *, cluster_log_writes, rio_writes(c->rio))
GETTER(uint64_t, cluster_id, c->id)
GETTER(const char *, cluster_name, c->formation.cluster)
GETTER(struct cluster_log_bytes, cluster_log_bytes, c->log_bytes)
GETTER(const struct state *, cluster_state, c->state)
GETTER(const struct seal_key *, cluster_seal_key, &c->seal_key)
GETTER(struct store *, cluster_store, c->store)
#undef GETTER
/* clang-format on */

uint64_t cluster_leader(const struct cluster *c)
{
    if (!c->started) {
        return 0;
    }
    /* libraft keeps a follower's leader until the follower stands for election itself. That never
     * happens while its disk hangs. */
    uint64_t id = rio_has_lost_leader(c->rio) ? 0 : core_leader(c->core);
    return id ? id : cluster_reported_leader(c);
}

void cluster_use_keys(struct cluster *c, const struct peers_tls *tls, const struct seal_key *key,
                      bool reconnects)
{
    c->seal_key = *key;
    peers_use_tls(c->peers, tls, reconnects);
    cluster_join_use_tls(c, tls->client);
}
