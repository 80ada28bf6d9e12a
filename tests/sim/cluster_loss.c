/* cluster_loss.c: the sources of the cluster die for good, one after the other. No acknowledged
 * transaction may be lost.
 *
 * Happy path of a run:
 * - Clients commit, and faults happen to the nodes. At some moment the source loses its power for
 *   good. It has commits that the cluster has not received (its errant tail).
 * - A replica of the source is promoted. It may lack something that the cluster holds, have exactly
 *   that, or have a part of the tail too.
 * - If it lacks something, the cluster must not follow it, ask it for a dump, or send it an
 *   acknowledgement. Then a node gives it what it lacks.
 * - The cluster follows it. Clients commit there, nodes crash and connections end.
 * - The old source comes back. As a source it is refused. As a replica, MariaDB is refused if
 *   it has transactions that nobody else has. MySQL is served, as the new source would serve it.
 * - Perhaps the next source dies in the same way.
 *
 * With --source-change the operator takes the steps of raft/state/source_change.h, with faults
 * between them. The old source need not be dead: it may be cut off and come back, restart by
 * itself, or go on writing although it should be read-only. Nothing after the end of its era may be
 * acknowledged.
 *
 * These things must always hold:
 * - Committed entries are on a majority of the disks, as in cluster_check.c.
 * - A new leader has every transaction that was acknowledged to any of the sources, or that a
 *   replica has received.
 * - A replica that reads by GTID gets each transaction once, in order, across all eras.
 * - At the end, the GTID state of every node is that of the last source. The files of every node
 *   equal those of the sources.
 *
 * Failure mode: as in cluster.c. */
#include "raft/core/core_impl.h"
#include "tests/sim/cluster_world.h"
#include "tests/sim/env_sim.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

constexpr int SOURCES = 3;
constexpr int FOLLOWERS = 2; /* replicas that read from the nodes during the whole run */
constexpr int TEXT = 120;    /* bytes of a statement */
constexpr int WALL_SECONDS = 1790000000; /* wall clock time in copied transactions */
/* longest time until the cluster has a leader again */
constexpr struct duration LEADER_TIME = SECONDS(30);
/* ... until replicas and nodes have everything */
constexpr struct duration SETTLE_TIME = SECONDS(200);
/* ... until a node is done with what it began on a slow disk */
constexpr struct duration STALL_TIME = SECONDS(300);
constexpr int IN_USE_OFFSET = EVENT_MAGIC_SIZE + 17; /* place of the in-use bit in a binlog file */

/* the transactions that a replica expects */
struct expectation {
    struct history *history;
    size_t most; /* 0: no limit */
    /* After the first `most`, it expects those of this history from `common` on. NULL: none. */
    const struct history *then;
    size_t common;
};

struct loss {
    struct world w;
    struct sim_host *hosts[SOURCES]; /* from the second one on; the first one is w.db */
    struct source_sim *sources[SOURCES];
    size_t common[SOURCES]; /* how many transactions the source had when it was promoted */
    size_t now;             /* index of the source that is being followed */
    struct expectation expect, promoted_expects;
    struct expectation old[SOURCES];
    /* `promoted` is the promoted server while it reads from a node what it lacks. `early` has read
     * from the source itself. `returned` are old sources that came back. */
    struct replica_sim *followers[FOLLOWERS], *promoted, *early, *returned[SOURCES];
    struct sim_host *promoted_host, *early_host, *returned_hosts[SOURCES], *tool;
    struct admin_sim *admin;
    char change[TEXT];
    const char *statements[4];
    struct gtid_set *promised; /* acknowledged to clients, by any source */
    size_t acked;              /* how many transactions of the present source are in `promised` */
    /* how often each of these cases occurred; printed at the end of the run */
    unsigned refused, lacked, ahead, tails, errants, earlies;
    unsigned own; /* transactions that promoted servers have logged for themselves */
    /* how many transactions of the dead source the cluster holds, while the next one is promoted */
    size_t held;
    bool by_source_change;
    unsigned source_changes; /* how many were begun */
};

/* ---- what must hold after each event ---- */

static struct source_sim *loss_source(const struct loss *l)
{
    return l->sources[l->now];
}

static bool loss_expects(void *arg, size_t n, struct gtid *gtid)
{
    const struct expectation *e = arg;
    const struct history *h = e->history;
    if (e->most && n >= e->most) {
        h = e->then;
        n = n - e->most + e->common;
    }
    if (!h || n >= h->n_txns) {
        return false;
    }
    *gtid = h->txns[n].gtid;
    return true;
}

static void loss_note_acks(struct loss *l)
{
    const struct history *h = source_sim_history(loss_source(l));
    for (; l->acked < source_sim_acked(loss_source(l)); l->acked++) {
        int rv = gtid_set_add(l->promised, &h->txns[l->acked].gtid);
        CHECK(rv == 0);
    }
}

static void loss_check_leader(struct loss *l, struct world_node *node)
{
    const struct gtid_set *held = cluster_state(node->cluster)->executed;
    if (!held ? !gtid_set_is_empty(l->promised) : !gtid_set_subset(l->promised, held)) {
        sim_fail(l->w.sim,
                 "lost: %s leads in term %" PRIu64 " without transactions that were acknowledged",
                 sim_host_name(node->host), cluster_term(node->cluster));
    }
    for (size_t i = 0; i < FOLLOWERS; i++) {
        size_t n = replica_sim_seen(l->followers[i]);
        struct gtid gtid;
        if (n > 0 && loss_expects(&l->expect, n - 1, &gtid) &&
            !(held && gtid_set_contains(held, &gtid))) {
            sim_fail(l->w.sim,
                     "lost: a replica has seen %zu transactions, %s leads without the last one", n,
                     sim_host_name(node->host));
        }
    }
}

static void loss_check_era_end(struct loss *l, struct world_node *node)
{
    const struct state *s = cluster_state(node->cluster);
    const struct source_change *h = source_change_newest(s);
    if (h && h->step <= SOURCE_CHANGE_DONE && h->end.era == s->file.era &&
        (s->file.size != h->end.offset || strcmp(s->file.name, h->end.file) != 0)) {
        sim_fail(l->w.sim, "%s has more of an era than its end", sim_host_name(node->host));
    }
}

static void loss_check_step(struct loss *l)
{
    loss_note_acks(l);
    for (unsigned i = 0; i < l->w.n_nodes; i++) {
        struct world_node *node = &l->w.nodes[i];
        bool leads = cluster_check_raft(&l->w, node) && cluster_leading(node->cluster);
        if (leads && !node->led) {
            l->w.elections++;
            loss_check_leader(l, node);
        }
        if (leads) {
            loss_check_era_end(l, node);
        }
        node->led = leads;
    }
}

struct waiting {
    struct loss *l;
    bool (*done)(struct loss *l);
};

static bool loss_after_event(void *arg)
{
    struct waiting *waiting = arg;
    loss_check_step(waiting->l);
    return waiting->done && waiting->done(waiting->l);
}

static bool loss_run_until(struct loss *l, bool (*done)(struct loss *l), struct duration duration)
{
    struct waiting waiting = {l, done};
    return sim_run_until(l->w.sim, loss_after_event, &waiting, duration);
}

static void loss_run(struct loss *l, struct duration duration)
{
    struct duration end = time_add(sim_now(l->w.sim), duration);
    loss_run_until(l, nullptr, duration);
    if (time_lt(sim_now(l->w.sim), end)) {
        sim_run(l->w.sim, time_sub(end, sim_now(l->w.sim)));
    }
}

static bool loss_has_leader(struct loss *l)
{
    return world_leader(&l->w) != nullptr;
}

static void loss_await_leader(struct loss *l)
{
    if (!loss_run_until(l, loss_has_leader, LEADER_TIME)) {
        sim_fail(l->w.sim, "nobody leads %d s after all was healed", (int)duration_s(LEADER_TIME));
    }
}

/* ---- faults of the nodes ---- */

static void loss_inject_fault(struct loss *l)
{
    struct world *w = &l->w;
    size_t i = cluster_any_node(w), k = (size_t)rng_below(w->rng, w->n_nodes);
    switch (rng_below(w->rng, 4)) {
    case 0: sim_reset(w->sim, w->node_hosts[i], l->now ? l->hosts[l->now] : w->db); break;
    case 1:
        if (i != k) {
            sim_cut(w->sim, w->node_hosts[i], w->node_hosts[k]);
            sim_cut(w->sim, w->node_hosts[k], w->node_hosts[i]);
        }
        w->cuts++;
        loss_run(l, rng_duration(w->rng, MILLISECONDS(1), SECONDS(3)));
        sim_heal_all(w->sim);
        w->connected_at = sim_now(w->sim);
        break;
    default:
        w->node_crashes++;
        sim_crash(w->node_hosts[i], cluster_any_crash(w));
        loss_run(l, rng_duration(w->rng, MILLISECONDS(1),
                                 rng_chance(w->rng, 30) ? SECONDS(4) : MILLISECONDS(300)));
        cluster_start_again(w, i);
    }
}

static void loss_inject_faults(struct loss *l, unsigned most)
{
    for (uint64_t n = rng_below(l->w.rng, most + 1); n > 0; n--) {
        loss_run(l, rng_duration(l->w.rng, NANOSECONDS(1),
                                 rng_chance(l->w.rng, 30) ? SECONDS(1) : MILLISECONDS(100)));
        loss_inject_fault(l);
    }
}

static void loss_end_faults(struct loss *l)
{
    sim_heal_all(l->w.sim);
    for (unsigned i = 0; i < l->w.n_nodes; i++) {
        cluster_start_again(&l->w, i);
    }
    loss_await_leader(l);
}

/* ---- the operator ---- */

static bool loss_operator_done(struct loss *l)
{
    return admin_sim_done(l->admin);
}

static void loss_run_statements(struct loss *l)
{
    sim_crash(l->tool, SIM_KILL);
    loss_run(l, MILLISECONDS(1));
    admin_sim_again(l->admin);
    admin_sim_start(l->admin);
    if (!loss_run_until(l, loss_operator_done, SECONDS(60))) {
        sim_fail(l->w.sim, "the operator cannot run %s", l->change);
    }
}

static void loss_follow_host(struct loss *l, const char *host)
{
    snprintf(l->change, sizeof l->change, "CHANGE REPLICATION SOURCE TO SOURCE_HOST='%s'", host);
    l->statements[0] = "STOP REPLICA";
    l->statements[1] = l->change;
    l->statements[2] = "START REPLICA";
    loss_run_statements(l);
}

static void loss_take_step(struct loss *l, const char *words)
{
    snprintf(l->change, sizeof l->change, "ALTER SOURCE CHANGE %u RUNNER 1 %s", l->source_changes,
             words);
    l->statements[0] = l->change;
    l->statements[1] = nullptr;
    loss_run_statements(l);
    if (rng_chance(l->w.rng, 30)) {
        loss_inject_fault(l);
        loss_end_faults(l);
    }
}

static bool loss_set_up_done(struct loss *l)
{
    return admin_sim_done(l->w.admin);
}

static struct replica_sim *loss_replica_new(struct loss *l, struct sim_host *host, uint32_t id,
                                            struct expectation *expect, bool refused)
{
    struct replica_sim_options o = {.flavour = l->w.history->flavour,
                                    .server_id = id,
                                    .targets = l->w.targets,
                                    .n_targets = l->w.n_nodes,
                                    .user = "replica",
                                    .password = "secret of the nodes",
                                    .expects = loss_expects,
                                    .expects_arg = expect,
                                    .tolerate_1236 = refused};
    return replica_sim_new(host, l->w.history, &o);
}

static void loss_make_world(struct loss *l, uint64_t seed, const struct world_options *options)
{
    struct world *w = &l->w;
    world_make(w, seed, options);
    source_sim_witness(w->source, cluster_check_ack, w);
    source_sim_floor(w->source, nullptr, nullptr);
    l->sources[0] = w->source;
    l->expect.history = w->history;
    l->promised = gtid_set_new(w->history->flavour);
    for (unsigned i = 0; i < FOLLOWERS; i++) {
        char name[16];
        snprintf(name, sizeof name, "cross%u", i + 1);
        l->followers[i] = loss_replica_new(l, sim_host_new(w->sim, name), 700 + i, &l->expect,
                                           false);
    }
    l->promoted_host = sim_host_new(w->sim, "heir1");
    l->promoted = loss_replica_new(l, l->promoted_host, 800, &l->promoted_expects, false);
    l->early_host = sim_host_new(w->sim, "early1");
    l->early = loss_replica_new(l, l->early_host, 801, &l->expect, false);
    l->tool = sim_host_new(w->sim, "tool3");
    l->by_source_change = options->source_change;
    l->admin = admin_sim_new(l->tool, "/run/holdfast.sock", l->statements);
    admin_sim_roam(l->admin, w->node_hosts, w->n_nodes);
}

static bool loss_some_acked(struct loss *l)
{
    return source_sim_acked(l->w.source) >= 10;
}

static void loss_set_up(struct loss *l)
{
    struct world *w = &l->w;
    source_sim_start(w->source);
    for (unsigned i = 0; i < w->n_nodes; i++) {
        world_node_start(w, i);
    }
    admin_sim_start(w->admin);
    if (!loss_run_until(l, loss_set_up_done, SECONDS(60))) {
        sim_fail(w->sim, "the operator did not get his statements through");
    }
    for (unsigned i = 0; i < FOLLOWERS; i++) {
        replica_sim_start(l->followers[i]);
    }
    source_sim_load(w->source, (size_t)rng_between(w->rng, 30, 400));
    if (!loss_run_until(l, loss_some_acked, SECONDS(60))) {
        sim_fail(w->sim, "nothing is acknowledged");
    }
}

/* ---- a source dies, and a replica of it is promoted ---- */

/* Adds `n` transactions that a MariaDB server has logged for itself: it was built from a dump, or
 * somebody has changed something on it. Their sequence numbers begin with `first`. */
static void loss_log_own(struct loss *l, struct history *to, uint32_t server_id, uint64_t first,
                         uint64_t n)
{
    uint32_t theirs = to->server_id;
    to->server_id = server_id;
    for (uint64_t i = 0; i < n; i++) {
        history_local(to, first + i, wall_time_from_s((uint64_t)WALL_SECONDS));
    }
    to->server_id = theirs;
    l->own += (unsigned)n;
}

/* Copies transactions [first, n) of the old source to the promoted server, with their GTIDs. */
static void loss_replicate(struct loss *l, struct history *to, const struct history *from,
                           size_t first, size_t n)
{
    uint8_t uuid[16];
    uint32_t server_id = to->server_id;
    uint64_t gno = to->next_gno;
    struct wall_time wall = wall_time_from_s((uint64_t)WALL_SECONDS);
    memcpy(uuid, to->uuid, sizeof uuid);
    bool logs = to->flavour == FLAVOUR_MARIADB && rng_chance(l->w.rng, 60);
    if (!to->n_files) {
        history_begin_file(to, wall, true);
        if (logs) {
            loss_log_own(l, to, server_id, 1, rng_below(l->w.rng, n + 1)); /* the load of a dump */
        }
    }
    for (size_t i = first; i < n; i++) {
        const struct gtid *g = &from->txns[i].gtid;
        memcpy(to->uuid, g->uuid, sizeof to->uuid);
        to->server_id = to->flavour == FLAVOUR_MARIADB ? g->server : server_id;
        to->next_gno = g->gno;
        (void)history_txn(to, HISTORY_ROWS, (size_t)rng_between(l->w.rng, 1, 300), wall, true);
        if (logs && i + 1 < n && i + 1 < l->held && rng_chance(l->w.rng, 3)) {
            /* never after the last transaction that the cluster holds: all replicas would get this
             * one, too */
            loss_log_own(l, to, server_id, g->gno + 1, 1);
        }
        if (rng_chance(l->w.rng, 2)) {
            history_begin_file(to, wall, false);
        }
    }
    memcpy(to->uuid, uuid, sizeof uuid);
    to->server_id = server_id;
    /* MariaDB's sequence numbers continue after those of the old source */
    to->next_gno = to->flavour == FLAVOUR_MYSQL ? gno : to->txns[to->n_txns - 1].gtid.gno + 1;
}

/* Returns how many of the source's transactions the cluster holds. */
static size_t loss_count_held(struct loss *l, const struct history *h)
{
    struct world_node *leader = world_leader(&l->w);
    const struct gtid_set *held = leader ? cluster_state(leader->cluster)->executed : nullptr;
    size_t n = 0;
    while (held && n < h->n_txns && gtid_set_contains(held, &h->txns[n].gtid)) {
        n++;
    }
    return n;
}

/* Chooses how many transactions the promoted server has: a part of what the cluster holds, all of
 * it, or more. */
static size_t loss_choose_part(struct loss *l, size_t held, size_t all)
{
    struct rng *rng = l->w.rng;
    if (all > held && rng_chance(rng, 30)) {
        l->ahead++;
        return (size_t)rng_between(rng, held + 1, all);
    }
    return rng_chance(rng, 60) ? (size_t)rng_between(rng, 1, held) : held;
}

/* The server's first own commit ends a file, and the head of the next file lacks it.
 * history_put_gtids writes such a head into every third file. */
static void loss_commit_before_rotation(struct history *h)
{
    struct wall_time wall = wall_time_from_s((uint64_t)WALL_SECONDS);
    while (h->n_files % 3 != 2) {
        history_begin_file(h, wall, false);
    }
    (void)history_txn(h, HISTORY_ROWS, 1, wall, true);
    history_begin_file(h, wall, false);
}

static void loss_promote_next(struct loss *l, size_t part)
{
    struct world *w = &l->w;
    char name[16];
    const struct history *old = source_sim_history(loss_source(l));
    struct source_sim_options o = source_sim_defaults(old->flavour);
    size_t next = l->now + 1;
    o.server_id += (uint32_t)next;
    o.clients = (unsigned)rng_between(w->rng, 1, 6);
    o.rotate = (unsigned)rng_below(w->rng, 6);
    o.large = rng_chance(w->rng, 20) ? 8 : 0;
    snprintf(name, sizeof name, "db%zu", next + 1);
    l->hosts[next] = sim_host_new(w->sim, name);
    l->sources[next] = source_sim_new(l->hosts[next], &o);
    loss_replicate(l, source_sim_history(l->sources[next]), old, 0, part);
    if (old->flavour == FLAVOUR_MYSQL && part == l->held && !l->by_source_change && o.clients % 2) {
        loss_commit_before_rotation(source_sim_history(l->sources[next]));
    }
    source_sim_start(l->sources[next]);
}

static bool loss_promoted_has_all(struct loss *l)
{
    return replica_sim_received(l->promoted) >= l->promoted_expects.most;
}

/* A node gives the promoted server what it lacks. */
static void loss_compensate(struct loss *l, size_t part, size_t held)
{
    struct source_sim *next = l->sources[l->now + 1];
    const struct history *old = source_sim_history(loss_source(l));
    sim_crash(l->hosts[l->now + 1], SIM_KILL);
    l->promoted_expects = (struct expectation){.history = source_sim_history(loss_source(l)),
                                               .most = held};
    replica_sim_has(l->promoted, part);
    replica_sim_start(l->promoted);
    if (!loss_run_until(l, loss_promoted_has_all, SETTLE_TIME)) {
        sim_fail(l->w.sim, "a node brings a replica %zu of %zu transactions",
                 replica_sim_received(l->promoted), held);
    }
    sim_crash(l->promoted_host, SIM_KILL);
    loss_run(l, MILLISECONDS(1));
    loss_replicate(l, source_sim_history(next), old, part, held);
    source_sim_start(next);
}

/* Checks that the cluster does not ask a source that lacks something for a dump, and sends it no
 * acknowledgement. */
static void loss_check_not_followed(struct loss *l, struct source_sim *source, uint64_t dumps,
                                    uint64_t acks, const char *who)
{
    loss_inject_faults(l, 1);
    loss_end_faults(l);
    loss_run(l, SECONDS(10));
    if (source_sim_dumps(source) != dumps || source_sim_acks(source) != acks) {
        sim_fail(l->w.sim,
                 "%s lacks something that the cluster holds, and was asked for %" PRIu64
                 " dumps, and sent %" PRIu64 " acknowledgements",
                 who, source_sim_dumps(source) - dumps, source_sim_acks(source) - acks);
    }
    l->refused++;
}

static bool loss_all_acked(struct loss *l)
{
    return source_sim_idle(loss_source(l)) &&
           source_sim_acked(loss_source(l)) == source_sim_history(loss_source(l))->n_txns;
}

static bool loss_is_followed(struct loss *l)
{
    return source_sim_acked(loss_source(l)) > l->common[l->now];
}

static bool loss_early_has_all(struct loss *l)
{
    return replica_sim_received(l->early) >= source_sim_history(loss_source(l))->n_txns;
}

/* A replica reads from the source itself, before the nodes have acknowledged, because their disks
 * are slow. Then it connects to a node. It has to wait there until the node has as much. */
static void loss_read_ahead(struct loss *l)
{
    struct world *w = &l->w;
    unsigned slow = (unsigned)rng_between(w->rng, 50, 1000);
    source_sim_load(loss_source(l), source_sim_history(loss_source(l))->n_txns + 200);
    for (unsigned i = 0; i < w->n_nodes; i++) {
        sim_slow_disk(w->node_hosts[i], slow);
    }
    loss_run(l, rng_duration(w->rng, MILLISECONDS(100), SECONDS(1)));
    replica_sim_has(l->early, source_sim_history(loss_source(l))->n_txns);
    replica_sim_start(l->early);
    loss_run(l, rng_duration(w->rng, SECONDS(1), SECONDS(6)));
    for (unsigned i = 0; i < w->n_nodes; i++) {
        sim_slow_disk(w->node_hosts[i], 1);
    }
    loss_end_faults(l);
    if (!loss_run_until(l, loss_early_has_all, SETTLE_TIME)) {
        sim_fail(w->sim, "a replica that was ahead has %zu of %zu transactions",
                 replica_sim_received(l->early), source_sim_history(loss_source(l))->n_txns);
    }
    sim_crash(l->early_host, SIM_KILL);
    l->earlies++;
}

static bool loss_all_committed(struct loss *l)
{
    struct world_node *leader = world_leader(&l->w);
    return leader && raft_last_index(&leader->cluster->core->raft) ==
                         leader->cluster->core->raft.commit_index;
}

/* Clients commit until the source dies. Often the source has lost its connections to the cluster a
 * moment before. */
static void loss_commit_until_death(struct loss *l)
{
    struct world *w = &l->w;
    struct sim_host *host = l->now ? l->hosts[l->now] : w->db;
    source_sim_load(loss_source(l), source_sim_history(loss_source(l))->n_txns + 500);
    loss_run(l, rng_duration(w->rng, NANOSECONDS(1), MILLISECONDS(300)));
    bool cut = rng_chance(w->rng, 60);
    for (unsigned i = 0; cut && i < w->n_nodes; i++) {
        sim_cut(w->sim, host, w->node_hosts[i]);
    }
    loss_run(l, rng_duration(w->rng, NANOSECONDS(1), MILLISECONDS(300)));
}

/* Closes the era of a source that may be dead, cut off, or busy. Sometimes the first attempt is
 * undone. */
static void loss_close_era(struct loss *l, struct sim_host *host)
{
    char begin[64];
    bool dies = rng_chance(l->w.rng, 40), undone;
    snprintf(begin, sizeof begin, "BEGIN promote 'db%zu' %zu FORCE", l->now + 2,
             source_sim_defaults(l->w.history->flavour).server_id + l->now + 1);
    if (dies) {
        sim_crash(host, cluster_any_crash(&l->w));
    }
    do {
        l->source_changes++;
        loss_take_step(l, begin);
        source_sim_load(loss_source(l), source_sim_history(loss_source(l))->n_txns + 200);
        loss_take_step(l, "STEP closed");
        if ((undone = rng_chance(l->w.rng, 20))) {
            loss_take_step(l, "STEP undoing");
            loss_take_step(l, "STEP undone");
        }
    } while (undone);
    if (dies && rng_chance(l->w.rng, 50)) {
        source_sim_start(loss_source(l));
    }
}

static void loss_finish_source_change(struct loss *l, struct sim_host *old)
{
    loss_take_step(l, "STEP final");
    loss_take_step(l, "STEP writable");
    loss_take_step(l, "STEP done");
    loss_end_faults(l);
    loss_run(l, SECONDS(5));
    if (source_sim_acked(loss_source(l)) > l->held) {
        sim_fail(l->w.sim, "the old source got ACKs for %zu transactions, but its era has only %zu",
                 source_sim_acked(loss_source(l)), l->held);
    }
    sim_crash(old, SIM_POWER);
}

static void loss_fail_over(struct loss *l)
{
    struct world *w = &l->w;
    char name[16];
    const struct history *old = source_sim_history(loss_source(l));
    if (!loss_run_until(l, loss_is_followed, SETTLE_TIME)) {
        sim_fail(w->sim, "source %zu is not followed", l->now + 1);
    }
    loss_commit_until_death(l);
    struct sim_host *host = l->now ? l->hosts[l->now] : w->db;
    if (l->by_source_change) {
        loss_close_era(l, host);
    } else {
        sim_crash(host, SIM_POWER);
    }
    loss_inject_faults(l, 2);
    loss_end_faults(l);
    loss_run(l, SECONDS(2)); /* messages that are on their way arrive, or are lost */
    if (!loss_run_until(l, loss_all_committed, STALL_TIME)) {
        /* STALL_TIME: a thread that made its file calls on a slow disk is busy for long */
        sim_fail(w->sim, "the leader has entries that are not committed %d s after all was healed",
                 (int)duration_s(STALL_TIME));
    }
    size_t held = loss_count_held(l, old), part = loss_choose_part(l, held, old->n_txns);
    sim_note(
        w->sim,
        "loss: source %zu died with %zu transactions, %zu acknowledged, %zu held; one with %zu is promoted",
        l->now + 1, old->n_txns, source_sim_acked(loss_source(l)), held, part);
    l->held = held;
    loss_promote_next(l, part);
    /* Replicas may get its transactions before the operator's statement has returned. */
    if (part >= held) {
        l->expect.history = source_sim_history(l->sources[l->now + 1]);
    }
    snprintf(name, sizeof name, "db%zu", l->now + 2);
    if (l->by_source_change) {
        loss_take_step(l, "STEP following");
    } else {
        loss_follow_host(l, name);
    }
    if (part < held) {
        l->lacked++;
        loss_check_not_followed(l, l->sources[l->now + 1], 0, 0, "the promoted server");
        loss_compensate(l, part, held);
        part = held;
    }
    if (l->by_source_change) {
        loss_finish_source_change(l, host);
    }
    l->tails += old->n_txns > part;
    loss_note_acks(l);
    l->now++;
    l->acked = 0;
    l->common[l->now] = part;
    l->expect.history = source_sim_history(loss_source(l));
    source_sim_load(loss_source(l),
                    l->expect.history->n_txns + (size_t)rng_between(w->rng, 10, 150));
    loss_inject_faults(l, 4);
    loss_end_faults(l);
}

/* ---- the old source comes back ---- */

static bool loss_old_was_refused(struct loss *l)
{
    return replica_sim_refusals(l->returned[l->now - 1]) > 0;
}

static bool loss_old_caught_up(struct loss *l)
{
    const struct expectation *e = &l->old[l->now - 1];
    return replica_sim_received(l->returned[l->now - 1]) >=
           source_sim_history(loss_source(l))->n_txns + (e->then ? e->most - e->common : 0);
}

/* The old source comes back as a replica. MariaDB must be refused if it has transactions that
 * nobody else has. Otherwise it is served like any other replica: a MySQL source minds only GTIDs
 * with its own server_uuid. */
static void loss_return_as_replica(struct loss *l, size_t i)
{
    const struct history *h = source_sim_history(l->sources[i]);
    bool errant = h->n_txns > l->common[l->now], refused = errant && h->flavour == FLAVOUR_MARIADB;
    char name[16];
    snprintf(name, sizeof name, "old%zu", i + 1);
    l->returned_hosts[i] = sim_host_new(l->w.sim, name);
    l->old[i] = (struct expectation){.history = errant ? source_sim_history(l->sources[i])
                                                       : l->expect.history,
                                     .most = errant ? h->n_txns : 0,
                                     .then = errant && !refused ? l->expect.history : nullptr,
                                     .common = l->common[l->now]};
    l->returned[i] = loss_replica_new(l, l->returned_hosts[i], 900 + (uint32_t)i, &l->old[i],
                                      refused);
    replica_sim_has(l->returned[i], h->n_txns);
    replica_sim_start(l->returned[i]);
    if (refused && !loss_run_until(l, loss_old_was_refused, SETTLE_TIME)) {
        sim_fail(
            l->w.sim,
            "an old source with %zu transactions that nobody else has is not refused as a replica",
            h->n_txns - l->common[l->now]);
    }
    if (!refused && !loss_run_until(l, loss_old_caught_up, SETTLE_TIME)) {
        sim_fail(l->w.sim, "an old source that has to be served got %zu of %zu transactions",
                 replica_sim_received(l->returned[i]), source_sim_history(loss_source(l))->n_txns);
    }
    l->errants += errant;
    sim_crash(l->returned_hosts[i], SIM_KILL);
}

static void loss_return_old_source(struct loss *l)
{
    size_t i = l->now - 1;
    char name[16];
    if (rng_chance(l->w.rng, 50)) {
        uint64_t dumps = source_sim_dumps(l->sources[i]), acks = source_sim_acks(l->sources[i]);
        source_sim_load(l->sources[i], 0);
        source_sim_start(l->sources[i]);
        snprintf(name, sizeof name, "db%zu", i + 1);
        loss_follow_host(l, name);
        loss_check_not_followed(l, l->sources[i], dumps, acks, "the old source");
        snprintf(name, sizeof name, "db%zu", l->now + 1);
        loss_follow_host(l, name);
        sim_crash(i ? l->hosts[i] : l->w.db, SIM_POWER);
    }
    loss_return_as_replica(l, i);
}

/* ---- the end ---- */

static bool loss_all_received(struct loss *l)
{
    for (unsigned i = 0; i < FOLLOWERS; i++) {
        if (replica_sim_received(l->followers[i]) < source_sim_history(loss_source(l))->n_txns) {
            return false;
        }
    }
    return loss_all_acked(l);
}

static bool loss_same_states(struct loss *l)
{
    for (unsigned i = 0; i < l->w.n_nodes; i++) {
        const struct cluster *c = l->w.nodes[i].cluster;
        const struct gtid_set *held = c ? cluster_state(c)->executed : nullptr;
        if (!held || !gtid_set_equal(held, source_sim_history(loss_source(l))->executed)) {
            return false;
        }
    }
    return true;
}

static void loss_settle(struct loss *l)
{
    const struct history *h = source_sim_history(loss_source(l));
    loss_end_faults(l);
    if (!loss_run_until(l, loss_all_received, SETTLE_TIME)) {
        sim_fail(
            l->w.sim,
            "%d s after the last misfortune: source %zu has %zu transactions, %zu acknowledged, received by the replicas: %zu %zu",
            (int)duration_s(SETTLE_TIME), l->now + 1, h->n_txns, source_sim_acked(loss_source(l)),
            replica_sim_received(l->followers[0]), replica_sim_received(l->followers[1]));
    }
    if (!loss_run_until(l, loss_same_states, SETTLE_TIME)) {
        sim_fail(l->w.sim, "a node's GTID state is not that of source %zu", l->now + 1);
    }
}

/* Compares a node's file with the source's. whole: the node must have all of it, and not only a
 * part. *there: the node has the file. */
static int loss_compare_file(struct loss *l, size_t node, size_t era,
                             const struct history_file *truth, bool whole, bool *there,
                             struct errmsg *em)
{
    char path[128];
    struct buf mine;
    uint64_t size = 0;
    size_t n = truth->bytes.len;
    buf_init(&mine, (size_t)1 << 32);
    snprintf(path, sizeof path, "/data/binlog/%zu/%s", era + 1, truth->name);
    *there = sim_host_read_part(l->w.node_hosts[node], path, 0, false, &mine, &size) == 0;
    int rv = 0;
    if (*there && (mine.len > n || (whole && mine.len < n))) {
        rv = err_set(em, E_CORRUPT, "%s has %zu bytes, the source's %zu", path, mine.len, n);
    }
    for (size_t k = 0; !rv && *there && k < mine.len; k++) {
        uint8_t truly = k == IN_USE_OFFSET ? truth->bytes.data[k] & 0xfe : truth->bytes.data[k];
        if (mine.data[k] != truly) {
            rv = err_set(em, E_CORRUPT, "%s differs from the source's file at %zu", path, k);
        }
    }
    buf_free(&mine);
    return rv;
}

/* Compares the files of all eras. The first files of an era may be missing. In the newest era no
 * file may be missing after the first one that the node has. */
static int loss_compare_files(struct loss *l, size_t node, struct errmsg *em)
{
    int rv = 0;
    for (size_t era = 0; !rv && era <= l->now; era++) {
        const struct history *h = source_sim_history(l->sources[era]);
        bool begun = false, last = era == l->now;
        for (size_t i = 0; !rv && i < h->n_files; i++) {
            bool there;
            rv = loss_compare_file(l, node, era, h->files[i], last && begun, &there, em);
            if (!rv && begun && last && !there) {
                rv = err_set(em, E_NOTFOUND, "%s of era %zu is not there", h->files[i]->name,
                             era + 1);
            }
            begun = begun || there;
        }
        if (!rv && !begun) {
            rv = err_set(em, E_NOTFOUND, "there is no file of era %zu", era + 1);
        }
    }
    return rv;
}

static void loss_check_files(struct loss *l, size_t node)
{
    struct errmsg em = {""};
    int rv = loss_compare_files(l, node, &em);
    for (unsigned s = 0; rv && s < duration_s(STALL_TIME);
         s++) { /* the node may still be writing */
        loss_run(l, SECONDS(1));
        rv = loss_compare_files(l, node, &em);
    }
    if (rv) {
        sim_fail(l->w.sim, "the files of node%zu: %s", node + 1, em.text);
    }
}

static void loss_free(struct loss *l)
{
    world_free(&l->w);
    for (size_t i = 1; i <= l->now; i++) {
        source_sim_free(l->sources[i]);
    }
    for (size_t i = 0; i < SOURCES; i++) {
        replica_sim_free(l->returned[i]);
    }
    for (unsigned i = 0; i < FOLLOWERS; i++) {
        replica_sim_free(l->followers[i]);
    }
    replica_sim_free(l->promoted);
    replica_sim_free(l->early);
    admin_sim_free(l->admin);
    gtid_set_free(l->promised);
}

void cluster_loss_run(uint64_t seed, const struct world_options *options)
{
    struct loss l = {.now = 0};
    loss_make_world(&l, seed, options);
    loss_set_up(&l);
    loss_inject_faults(&l, 3);
    loss_run(&l, rng_duration(l.w.rng, NANOSECONDS(1), MILLISECONDS(500)));
    loss_end_faults(&l);
    if (rng_chance(l.w.rng, 30)) {
        loss_read_ahead(&l);
    }
    for (uint64_t n = rng_chance(l.w.rng, 30) ? SOURCES - 1 : 1; n > 0; n--) {
        loss_fail_over(&l);
        if (rng_chance(l.w.rng, 50) || n == 1) {
            loss_settle(&l);
            loss_return_old_source(&l);
        }
    }
    loss_settle(&l);
    loss_run(&l, SECONDS(3));
    for (size_t i = 0; i < l.w.n_nodes; i++) {
        loss_check_files(&l, i);
    }
    printf(
        "ok seed=%" PRIu64
        " nodes=%u flavour=%s sources=%zu transactions=%zu lacked=%u ahead=%u tails=%u errants=%u earlies=%u own=%u refused=%u elections=%u node_crashes=%u "
        "cuts=%u virtual_s=%" PRIu64 " events=%" PRIu64 " hash=%016" PRIx64 "\n",
        seed, l.w.n_nodes, flavour_name(l.w.history->flavour), l.now + 1,
        source_sim_history(loss_source(&l))->n_txns, l.lacked, l.ahead, l.tails, l.errants,
        l.earlies, l.own, l.refused, l.w.elections, l.w.node_crashes, l.w.cuts,
        duration_s(sim_now(l.w.sim)), sim_events(l.w.sim), sim_hash(l.w.sim));
    fflush(stdout);
    loss_free(&l);
}
