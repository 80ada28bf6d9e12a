/* cluster_fate.c: the faults that can happen to a cluster, one at a time, and how they end.
 *
 * - Crashes by a loss of power, or of the process alone: of a node, the leader, several nodes, all
 *   nodes, the source, a replica.
 * - Partitions of each kind, also in one direction only. Connections that are reset.
 * - Slow and hung disks, slow networks, unequal distances, and wall clocks that jump.
 * - Leader transfers, and changes of roles.
 *
 * Faults of disks are in cluster_disk.c. No message is delivered twice: members use streams, and
 * after a reconnect libraft itself repeats what is necessary. */
#include "tests/sim/cluster_world.h"

#include "raft/core/core_impl.h"
#include "raft/core/io_impl.h"
#include "tests/sim/env_sim.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* A killed leader is replaced quickly, because the others see its connections close. If the leader
 * just becomes silent, it takes 1000 to 2000 ms, and longer if one election is not enough. */
constexpr int ROLE_TRIES = 4; /* maximum number of orders that make a standby a voter again */
constexpr struct duration ROLE_TIME = SECONDS(30); /* longest wait after each order, s */
/* after this time a killed leader must have been replaced */
constexpr struct duration DEAD_TIME = MILLISECONDS(600);
/* the same for a leader that was cut off; its last messages may arrive late */
constexpr int SILENT_MS = 2400;
/* FATES: number of cases in cluster_misfortune. TRANSFER_SECONDS: longest wait after each
 * request. */
constexpr int FATES = 27;
constexpr int TRANSFER_SECONDS = 3;
constexpr int TRANSFER_TRIES = 5;

enum sim_crash cluster_any_crash(struct world *w)
{
    return rng_chance(w->rng, 60) ? SIM_POWER : SIM_KILL;
}

static struct duration choose_pause(struct world *w)
{
    return rng_duration(w->rng, MILLISECONDS(1),
                        rng_chance(w->rng, 25) ? SECONDS(5) : MILLISECONDS(300));
}

/* Chooses a node. The leader is chosen more often than the others. */
size_t cluster_any_node(struct world *w)
{
    struct world_node *leader = world_leader(w);
    return leader && rng_chance(w->rng, 50) ? leader->number
                                            : (size_t)rng_below(w->rng, w->n_nodes);
}

static struct sim_host *choose_host(struct world *w)
{
    uint64_t n = rng_below(w->rng, 10);
    return n == 0   ? w->db
           : n <= 2 ? w->apps[rng_below(w->rng, w->n_replicas)]
                    : w->node_hosts[cluster_any_node(w)];
}

void cluster_start_again(struct world *w, size_t i)
{
    if (!sim_host_process(w->node_hosts[i]) && !w->nodes[i].old && !cluster_remembers(w, i)) {
        world_node_start(w, i);
    }
}

/* ---- crashes ---- */

static void crash_node(struct world *w, size_t i)
{
    struct sim_host *host = w->node_hosts[i];
    enum sim_crash kind = cluster_any_crash(w);
    w->node_crashes++;
    if (rng_chance(w->rng, 15)) {
        sim_stop(host); /* an orderly end */
        world_run(w, rng_duration(w->rng, MILLISECONDS(1), SECONDS(3)));
    } else if (rng_chance(w->rng, 50)) {
        sim_crash_after(host, rng_between(w->rng, 1, 60), kind);
        world_run(w, rng_duration(w->rng, MILLISECONDS(10), SECONDS(1)));
        sim_crash_after(host, 0, kind);
    }
    sim_crash(host, kind);
}

static void crash_one_node(struct world *w)
{
    size_t i = cluster_any_node(w);
    crash_node(w, i);
    world_run(w, choose_pause(w));
    cluster_start_again(w, i);
    if (rng_chance(w->rng, 30)) { /* and once more, while it starts */
        w->node_crashes++;
        sim_crash_after(w->node_hosts[i], rng_between(w->rng, 1, 40), cluster_any_crash(w));
        world_run(w, SECONDS(1));
        sim_crash_after(w->node_hosts[i], 0, SIM_KILL);
        cluster_start_again(w, i);
    }
}

static void crash_several_nodes(struct world *w, bool all)
{
    bool at_once = rng_chance(w->rng, 50);
    for (unsigned i = 0; i < w->n_nodes; i++) {
        if (all || rng_chance(w->rng, 60)) {
            w->node_crashes++;
            sim_crash(w->node_hosts[i], cluster_any_crash(w));
            if (!at_once) {
                world_run(w, rng_duration(w->rng, NANOSECONDS(1), MILLISECONDS(300)));
            }
        }
    }
    world_run(w, choose_pause(w));
    unsigned first = (unsigned)rng_below(w->rng, w->n_nodes);
    for (unsigned i = 0; i < w->n_nodes; i++) {
        cluster_start_again(w, (first + i) % w->n_nodes);
        if (rng_chance(w->rng, 50)) {
            world_run(w, rng_duration(w->rng, NANOSECONDS(1), SECONDS(2)));
        }
    }
}

static void crash_source_or_replica(struct world *w)
{
    unsigned n = (unsigned)rng_below(w->rng, w->n_replicas + 2);
    struct sim_host *host = n < w->n_replicas ? w->apps[n] : w->db;
    w->source_crashes += host == w->db;
    if (rng_chance(w->rng, 30)) {
        sim_stop(host);
        world_run(w, rng_duration(w->rng, MILLISECONDS(1), SECONDS(3)));
    }
    sim_crash(host, cluster_any_crash(w));
    world_run(w, choose_pause(w));
    if (host == w->db) {
        source_sim_start(w->source);
        return;
    }
    if (rng_chance(w->rng, 50)) {
        replica_sim_forget(w->replicas[n], (size_t)rng_below(w->rng, 20));
    }
    replica_sim_start(w->replicas[n]);
}

/* ---- the network ---- */

static void cut_hosts(struct world *w, struct sim_host *a, struct sim_host *b, bool one_way)
{
    sim_cut(w->sim, a, b);
    if (!one_way) {
        sim_cut(w->sim, b, a);
        w->apart = true;
    }
}

void cluster_split(struct world *w, const bool *side)
{
    for (unsigned i = 0; i < w->n_nodes; i++) {
        for (unsigned k = 0; k < i; k++) {
            if (side[i] != side[k]) {
                cut_hosts(w, w->node_hosts[i], w->node_hosts[k], false);
            }
        }
    }
}

void cluster_heal_network(struct world *w)
{
    sim_heal_all(w->sim);
    w->connected_at = w->apart ? sim_now(w->sim) : w->connected_at;
    w->apart = false;
    for (unsigned i = 0; i < w->n_nodes; i++) {
        bool side[WORLD_NODES] = {false};
        side[i] = w->nodes[i].away;
        cluster_split(w, side);
    }
}

/* One node cannot send to some or all of the others, or cannot receive from them, or both. */
static void isolate_node(struct world *w)
{
    size_t i = cluster_any_node(w);
    bool one_way = rng_chance(w->rng, 40), speaks = rng_chance(w->rng, 50);
    unsigned share = rng_chance(w->rng, 60) ? 100 : 50;
    for (unsigned k = 0; k < w->n_nodes; k++) {
        if (k != i && rng_chance(w->rng, share)) {
            cut_hosts(w, w->node_hosts[speaks ? k : i], w->node_hosts[speaks ? i : k], one_way);
        }
    }
    if (rng_chance(w->rng, 30)) {
        cut_hosts(w, w->node_hosts[i], w->db, one_way);
    }
    for (unsigned k = 0; k < w->n_replicas; k++) {
        if (rng_chance(w->rng, 30)) {
            cut_hosts(w, w->node_hosts[i], w->apps[k], one_way);
        }
    }
}

static void split_nodes(struct world *w)
{
    bool side[WORLD_NODES];
    for (unsigned i = 0; i < w->n_nodes; i++) {
        side[i] = rng_chance(w->rng, 50);
    }
    cluster_split(w, side);
}

static void partition_network(struct world *w)
{
    w->cuts++;
    switch (rng_below(w->rng, 4)) {
    case 0: split_nodes(w); break;
    case 1: cut_hosts(w, choose_host(w), w->db, rng_chance(w->rng, 40)); break;
    default: isolate_node(w);
    }
    world_run(w, rng_duration(w->rng, MILLISECONDS(1),
                              rng_chance(w->rng, 40) ? SECONDS(8) : MILLISECONDS(1500)));
    if (rng_chance(w->rng, 30)) { /* a node crashes meanwhile */
        size_t i = cluster_any_node(w);
        crash_node(w, i);
        world_run(w, choose_pause(w));
        cluster_start_again(w, i);
    }
    cluster_heal_network(w);
}

static void reset_connections(struct world *w)
{
    w->cuts++;
    for (uint64_t n = rng_between(w->rng, 1, 10); n > 0; n--) {
        struct sim_host *a = choose_host(w), *b = choose_host(w);
        if (a != b) {
            sim_reset(w->sim, a, b);
            w->connected_at = sim_now(w->sim);
        }
        world_run(w, rng_duration(w->rng, NANOSECONDS(1), MILLISECONDS(50)));
    }
}

/* ---- slowness ---- */

static void slow_something_down(struct world *w)
{
    if (rng_chance(w->rng, 30)) {
        struct duration most = MILLISECONDS(rng_between(w->rng, 1, 80));
        sim_latency(w->sim, MICROSECONDS(50), most);
        world_run(w, rng_duration(w->rng, MILLISECONDS(10), SECONDS(4)));
        sim_latency(w->sim, MICROSECONDS(50), MICROSECONDS(300));
        return;
    }
    size_t i = cluster_any_node(w);
    sim_note(w->sim, "slow disk of node%zu", i + 1);
    sim_slow_disk(w->node_hosts[i],
                  (unsigned)rng_between(w->rng, 2, rng_chance(w->rng, 30) ? 2000 : 50));
    world_run(w, rng_duration(w->rng, MILLISECONDS(10), SECONDS(3)));
    if (rng_chance(w->rng, 50)) {
        /* the slow node loses what it has not written yet, or it becomes the leader meanwhile */
        crash_node(w, cluster_any_node(w));
        world_run(w, choose_pause(w));
    }
    sim_slow_disk(w->node_hosts[i], 1);
    for (unsigned k = 0; k < w->n_nodes; k++) {
        cluster_start_again(w, k);
    }
}

/* The lead moves away from a hung disk, while the old leader's writes are still to come. */
static void hang_disks(struct world *w)
{
    struct duration duration = rng_duration(w->rng, MILLISECONDS(100), SECONDS(5)),
                    first = rng_duration(w->rng, NANOSECONDS(1), duration);
    for (uint64_t n = rng_between(w->rng, 1, 2); n > 0; n--) {
        size_t i = cluster_any_node(w);
        sim_note(w->sim, "the disk of node%zu hangs", i + 1);
        sim_hang_disk(w->node_hosts[i], duration);
    }
    world_run(w, first);
    size_t crashed = cluster_any_node(w);
    if (rng_chance(w->rng, 50)) {
        w->node_crashes++;
        sim_crash(w->node_hosts[crashed], cluster_any_crash(w));
    }
    world_run(w, time_add(time_sub(duration, first), NANOSECONDS(1)));
    cluster_start_again(w, crashed);
}

/* Much is on its way to the far nodes when something else happens. */
static void move_nodes_apart(struct world *w)
{
    for (unsigned i = 0; i < w->n_nodes; i++) {
        sim_host_distance(w->node_hosts[i],
                          rng_chance(w->rng, 50)
                              ? rng_duration(w->rng, MILLISECONDS(1), MILLISECONDS(75))
                              : DURATION_ZERO);
    }
    source_sim_commit(w->source, HISTORY_ROWS, (size_t)rng_between(w->rng, 1000, 3000000));
    world_run(w, rng_duration(w->rng, MILLISECONDS(1),
                              rng_chance(w->rng, 30) ? SECONDS(8) : MILLISECONDS(300)));
    switch (rng_below(w->rng, 3)) {
    case 0: reset_connections(w); break;
    case 1: partition_network(w); break;
    default: crash_one_node(w);
    }
    world_run(w, choose_pause(w));
    for (unsigned i = 0; i < w->n_nodes; i++) {
        sim_host_distance(w->node_hosts[i], DURATION_ZERO);
    }
    /* the nodes' timers follow the distance that they have measured, so let them measure anew */
    world_run(w, MILLISECONDS(2500));
}

static void change_wall_clock(struct world *w)
{
    sim_host_wall(choose_host(w), (int64_t)rng_below(w->rng, 200 * 86400) * 1000000 -
                                      (int64_t)100 * 86400 * 1000000);
}

/* ---- sequences of events that certain safeguards were made for ---- */

static bool nodes_are_level(struct world *w)
{
    struct world_node *leader = world_leader(w);
    for (unsigned i = 0; leader && i < w->n_nodes; i++) {
        struct cluster *c = w->nodes[i].cluster;
        if (!c || !sim_host_process(w->node_hosts[i]) ||
            cluster_term(c) != cluster_term(leader->cluster) || cluster_voters(c) != w->n_nodes ||
            c->core->raft.last_stored + 8 < leader->cluster->core->raft.last_stored) {
            return false;
        }
    }
    return leader != nullptr;
}

static bool new_node_leads(struct world *w)
{
    for (unsigned i = 0; i < w->n_nodes; i++) {
        if (i != w->deposed && w->nodes[i].cluster &&
            w->nodes[i].cluster->core->raft.state == RAFT_LEADER) {
            return true;
        }
    }
    return false;
}

/* True if all nodes follow the leader, have just heard from each other, and write nothing at the
 * moment. (A connection may still look open after its process has died. A write that began on a
 * slow disk may still take long.) */
static bool cluster_is_healthy(struct world *w)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    if (w->members) { /* some nodes are not members */
        return false;
    }
    for (unsigned i = 0; i < w->n_nodes; i++) {
        struct cluster *c = w->nodes[i].cluster;
        if (!c || rio_writing(c->rio)) {
            return false;
        }
        size_t n = cluster_infos(c, infos, CLUSTER_MEMBERS_MAX);
        for (size_t k = 0; k < n; k++) {
            if (!infos[k].up || (!infos[k].self && (!infos[k].reported ||
                                                    time_gt(infos[k].age, MILLISECONDS(1100))))) {
                return false;
            }
        }
    }
    return nodes_are_level(w);
}

/* If the cluster was healthy when it lost its leader, it must have a new one in time. */
static void check_time_without_leader(struct world *w, bool healthy, struct duration since,
                                      unsigned most_ms, const char *how)
{
    struct duration now = sim_now(w->sim), pause = time_diff_or_zero(now, since);
    if (healthy && time_gt(pause, MILLISECONDS(most_ms))) {
        sim_fail(w->sim, "node%zu led and %s: for %" PRIu64 " ms nobody else led, %u are allowed",
                 w->deposed + 1, how, duration_ms(pause), most_ms);
    }
}

/* The leader is cut off for about as long as it takes to replace it. It writes entries that nobody
 * else gets. Its connections come back while the others elect a new leader. Or they come back right
 * after the election, when only the old and the new leader have fast disks. */
static void cut_leader_off(struct world *w)
{
    struct world_node *leader = world_leader(w);
    bool to_the_moment = rng_chance(w->rng, 60), silent = cluster_is_healthy(w);
    w->cuts++;
    for (unsigned i = 0; leader && i < w->n_nodes; i++) {
        if (i != leader->number) {
            bool one_way = rng_chance(w->rng, 20);
            cut_hosts(w, leader->host, w->node_hosts[i], one_way);
            silent = silent && !one_way;
        }
    }
    if (leader && to_the_moment) {
        struct duration since = sim_now(w->sim);
        w->deposed = leader->number;
        world_until(w, new_node_leads, SECONDS(5));
        check_time_without_leader(w, silent, since, SILENT_MS, "was cut off");
        for (unsigned i = 0; i < w->n_nodes; i++) {
            sim_slow_disk(w->node_hosts[i],
                          i == w->deposed || (w->nodes[i].cluster &&
                                              w->nodes[i].cluster->core->raft.state == RAFT_LEADER)
                              ? 1
                              : 300);
        }
    } else {
        world_run(w, rng_duration(w->rng, MILLISECONDS(900), MILLISECONDS(2200)));
    }
    cluster_heal_network(w);
    world_run(w, rng_duration(w->rng, MILLISECONDS(1), SECONDS(1)));
    for (unsigned i = 0; i < w->n_nodes; i++) {
        sim_slow_disk(w->node_hosts[i], 1);
    }
}

static bool leader_has_part_of_txn(struct world *w)
{
    struct world_node *leader = world_leader(w);
    const struct state *state = leader ? cluster_state(leader->cluster) : nullptr;
    return state && state_file(state) && state_file(state)->size > state->boundary;
}

/* The leader crashes when only a part of a large transaction is committed. */
static void crash_leader_inside_txn(struct world *w)
{
    source_sim_commit(w->source, HISTORY_ROWS, (size_t)rng_between(w->rng, 2000000, 5000000));
    if (world_until(w, leader_has_part_of_txn, SECONDS(2))) {
        size_t i = world_leader(w)->number;
        w->node_crashes++;
        sim_crash(w->node_hosts[i], cluster_any_crash(w));
        world_run(w, choose_pause(w));
        cluster_start_again(w, i);
    }
}

/* Only the process of the leader dies. The others notice that at once, and begin the election while
 * they still write its last entries. */
static void kill_leader(struct world *w)
{
    struct world_node *leader = world_leader(w);
    bool healthy = cluster_is_healthy(w);
    if (leader) {
        struct duration pause = choose_pause(w), since = sim_now(w->sim);
        size_t i = w->deposed = leader->number;
        w->node_crashes++;
        sim_crash(w->node_hosts[i], SIM_KILL);
        /* When the last node has heard that its connection to the leader has ended. The message may
         * be lost and sent again. */
        struct duration told = since;
        for (size_t k = 0; k < w->n_nodes; k++) {
            struct duration last = sim_told_last(w->sim, w->node_hosts[k]);
            told = k != i && time_gt(last, told) ? last : told;
        }
        if (healthy && time_gt(pause, DEAD_TIME)) {
            world_until(w, new_node_leads, pause);
            check_time_without_leader(w, true, told, duration_ms(DEAD_TIME), "was killed");
            pause = time_gt(time_add(since, pause), sim_now(w->sim))
                        ? time_sub(time_add(since, pause), sim_now(w->sim))
                        : DURATION_ZERO;
        }
        world_run(w, pause);
        cluster_start_again(w, i);
    }
}

/* ---- leader transfer ---- */

static bool target_leads(struct world *w)
{
    struct world_node *leader = world_leader(w);
    return leader && leader->number == w->moved_to;
}

/* Checks the answer to a leader transfer. OK means that the node has been leader in a term that
 * began after the request. If the node has been stopped since then, we may have missed it. */
void cluster_check_moved(void *arg, const char *error)
{
    struct world *w = arg;
    bool led = false;
    for (uint64_t term = w->moved_after + 1; term < WORLD_TERMS && !led; term++) {
        led = w->leaders[term] == w->nodes[w->moved_to].id;
    }
    if (strncmp(w->move, "ALTER CLUSTER LEADER", 20) != 0) {
        return;
    }
    w->moved += !error;
    w->not_moved += error != nullptr;
    if (!error && !led && w->nodes[w->moved_to].cluster) {
        sim_fail(w->sim, "%s was answered with OK, and node%zu has not led since", w->move,
                 w->moved_to + 1);
    }
}

static void request_transfer(struct world *w)
{
    w->moved_after = 0;
    for (unsigned i = 0; i < w->n_nodes; i++) {
        w->moved_after = w->nodes[i].term > w->moved_after &&
                                 w->leaders[w->nodes[i].term % WORLD_TERMS]
                             ? w->nodes[i].term
                             : w->moved_after;
    }
    sim_crash(w->tool2, SIM_KILL);
    world_run(w, MILLISECONDS(1));
    admin_sim_again(w->mover);
    admin_sim_start(w->mover);
}

/* The operator asks any node for a leader transfer. If the cluster is healthy (`planned`), the
 * leader transfer must succeed. That may take several requests, because a node becomes leader only
 * if it catches up in time. Otherwise a node may crash meanwhile. */
static void try_transfer(struct world *w)
{
    bool planned = rng_chance(w->rng, 50) && !w->members &&
                   world_until(w, nodes_are_level, SECONDS(5)),
         moved = false;
    w->moved_to = (size_t)rng_below(w->rng, w->n_nodes);
    w->transfers++;
    snprintf(w->move, sizeof w->move, "ALTER CLUSTER LEADER %" PRIu64, w->nodes[w->moved_to].id);
    for (unsigned i = 0; planned && i < TRANSFER_TRIES && !moved; i++) {
        request_transfer(w);
        moved = world_until(w, target_leads, SECONDS(TRANSFER_SECONDS));
    }
    w->planned += planned;
    if (planned && !moved) {
        sim_fail(
            w->sim,
            "node%zu was to take the lead, all was well, and it does not have it after %d tries",
            w->moved_to + 1, TRANSFER_TRIES);
    }
    if (!planned) {
        request_transfer(w);
        world_run(w, rng_duration(w->rng, MILLISECONDS(1), MILLISECONDS(200)));
        size_t i = rng_chance(w->rng, 50) ? w->moved_to : cluster_any_node(w);
        if (rng_chance(w->rng, 60)) {
            crash_node(w, i);
        }
        world_run(w, choose_pause(w));
    }
    sim_crash(w->tool2, SIM_KILL);
    for (unsigned i = 0; i < w->n_nodes; i++) {
        cluster_start_again(w, i);
    }
}

/* ---- roles ---- */

static bool demoted_has_role(struct world *w, enum cluster_role role)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    struct world_node *leader = world_leader(w);
    size_t n = leader ? cluster_infos(leader->cluster, infos, CLUSTER_MEMBERS_MAX) : 0;
    for (size_t i = 0; i < n; i++) {
        if (infos[i].id == w->demoted) {
            return infos[i].role == role &&
                   !leader->cluster->core->raft.configuration_uncommitted_index;
        }
    }
    return false;
}

static bool demoted_is_standby(struct world *w)
{
    return demoted_has_role(w, CLUSTER_STANDBY);
}

static bool demoted_is_voter(struct world *w)
{
    return demoted_has_role(w, CLUSTER_VOTER) && admin_sim_done(w->mover) &&
           !cluster_state(world_leader(w)->cluster)->members.n_plans;
}

static void request_role(struct world *w, const char *verb)
{
    sim_crash(w->tool2, SIM_KILL);
    world_run(w, MILLISECONDS(1));
    snprintf(w->move, sizeof w->move, "ALTER CLUSTER %s MEMBER %" PRIu64, verb, w->demoted);
    admin_sim_again(w->mover);
    admin_sim_start(w->mover);
}

/* A voter becomes a standby, and then a voter again, while leaders may crash. This is done with one
 * member at a time, because the ledger counts all disks, also that of a standby. */
static void demote_and_promote(struct world *w)
{
    bool all = rng_chance(w->rng, 50);
    if (!w->demoted) {
        w->demoted = cluster_any_node(w) + 1;
        request_role(w, "DEMOTE");
        if (rng_chance(w->rng, 50)) {
            world_until(w, demoted_is_standby, rng_duration(w->rng, MILLISECONDS(1), SECONDS(3)));
        } else {
            world_run(w, rng_duration(w->rng, MILLISECONDS(1), MILLISECONDS(20)));
        }
        w->changes += demoted_is_standby(w);
    }
    if (rng_chance(w->rng, 60)) { /* a node crashes meanwhile */
        size_t i = cluster_any_node(w);
        crash_node(w, i);
        world_run(w, choose_pause(w));
        cluster_start_again(w, i);
    }
    request_role(w, "PROMOTE");
    if (world_until(w, demoted_is_voter, all ? SECONDS(10) : SECONDS(1))) {
        w->demoted = 0;
    }
    sim_crash(w->tool2, SIM_KILL);
}

void cluster_settle_role(struct world *w)
{
    bool voter = false;
    for (unsigned i = 0; w->demoted && !voter && i < ROLE_TRIES; i++) {
        /* the leader may still change, and then the order is lost */
        request_role(w, "PROMOTE");
        voter = world_until(w, demoted_is_voter, ROLE_TIME) || demoted_has_role(w, CLUSTER_VOTER);
        sim_crash(w->tool2, SIM_KILL);
    }
    if (w->demoted && !voter) {
        sim_fail(w->sim,
                 "node %" PRIu64 " was demoted, and is not a voter again after all was healed",
                 w->demoted);
    }
    w->demoted = 0;
}

void cluster_purge(struct world *w)
{
    if (w->janitor && (!w->archive || cluster_has_archive(w)) && rng_chance(&w->purge_rng, 60)) {
        admin_sim_repeat(w->janitor);
    }
}

void cluster_misfortune(struct world *w)
{
    unsigned kind = w->fate ? w->fate - 1 : (unsigned)rng_below(w->rng, FATES);
    switch (kind) {
    case 0: crash_source_or_replica(w); break;
    case 1: change_wall_clock(w); break;
    case 2:
    case 3: reset_connections(w); break;
    case 4: crash_several_nodes(w, true); break;
    case 5: crash_several_nodes(w, false); break;
    case 6:
    case 7: slow_something_down(w); break;
    case 8:
    case 9:
    case 10:
    case 11: partition_network(w); break;
    case 12: cut_leader_off(w); break;
    case 13: crash_leader_inside_txn(w); break;
    case 14: kill_leader(w); break;
    case 15:
    case 16: try_transfer(w); break;
    case 17: cluster_bad_disk(w); break;
    case 18: cluster_rot(w); break;
    case 23:
        if (w->members) {
            crash_one_node(w);
        } else {
            demote_and_promote(w);
        }
        break;
    case 24:
    case 25: hang_disks(w); break;
    case 26: move_nodes_apart(w); break;
    default: crash_one_node(w);
    }
    cluster_check_files(w);
}

void cluster_heal(struct world *w)
{
    for (unsigned i = 0; i < w->n_nodes; i++) {
        w->nodes[i].away = false;
    }
    cluster_heal_network(w);
    for (unsigned i = 0; i < w->n_nodes; i++) {
        sim_crash_after(w->node_hosts[i], 0, SIM_KILL);
        sim_slow_disk(w->node_hosts[i], 1);
        cluster_start_again(w, i);
    }
    if (!sim_host_process(w->db)) {
        source_sim_start(w->source);
    }
    for (unsigned i = 0; i < w->n_replicas; i++) {
        if (!sim_host_process(w->apps[i])) {
            replica_sim_start(w->replicas[i]);
        }
    }
}
