/* cluster_old.c: a member moves to another machine (member replace ID ADDR). The old machine stays
 * alive, with its data directory.
 *
 * Happy path: the new machine begins with an empty disk. The old machine starts and crashes like
 * any other. The first member that it asks tells it that it was replaced, and it ends. But often it
 * hears nothing for a long time, and continues with what it has. Then it may come back when only
 * those nodes are reachable that have not heard of the move.
 *
 * cluster_check.c checks what must hold. A member is also known by its address, so neither the old
 * disk nor the old vote counts for anybody. At the end the old machine must have been told, if
 * there is still a node that can tell it. Failure mode: a sim_fail. */
#include "tests/sim/cluster_world.h"

#include "raft/core/configuration.h"
#include "raft/core/core_impl.h"

#include <inttypes.h>
#include <string.h>

/* longest wait for the successor to become a voter, before the old machine comes back */
constexpr struct duration SETTLED_TIME = SECONDS(10);
/* a start that began on the slowest disk takes this long, even if the disk is fast again */
constexpr struct duration STALL_TIME = SECONDS(250);
/* in this time, the old machine must be told that it was replaced */
constexpr struct duration TOLD_TIME = SECONDS(20);

/* ---- the present state ---- */

static bool old_has_ended(struct world *w, size_t i)
{
    return !sim_host_process(w->node_hosts[i]) &&
           strstr(sim_last_words(w->node_hosts[i]), "was replaced: this data directory");
}

bool cluster_remembers(const struct world *w, size_t i)
{
    return w->nodes[i].replaced &&
           strstr(sim_last_words(w->node_hosts[i]), "the node does not start");
}

bool cluster_is_done_with(struct world *w, size_t i)
{
    const struct world_node *node = &w->nodes[i];
    return !node->lost && !node->away &&
           (cluster_was_removed(w, i) || (node->replaced && old_has_ended(w, i)));
}

/* True if no member runs on this machine, and none may appear there later. */
static bool old_machine_is_free(struct world *w, size_t i)
{
    const struct world_node *node = &w->nodes[i];
    bool unused = node->id == i + 1 && i >= w->n_first && !node->asked;
    return unused || cluster_is_done_with(w, i);
}

static bool old_choose_free_machine(struct world *w, size_t *i)
{
    size_t first = (size_t)rng_below(w->rng, w->n_nodes);
    for (size_t k = 0; k < w->n_nodes; k++) {
        *i = (first + k) % w->n_nodes;
        if (old_machine_is_free(w, *i)) {
            return true;
        }
    }
    return false;
}

/* ---- a member moves ---- */

static void old_move_member(struct world *w)
{
    size_t i, to;
    if (!cluster_may_be_given_up(w, &i) || !old_choose_free_machine(w, &to)) {
        return;
    }
    struct world_node *old = &w->nodes[i];
    sim_note(w->sim, "node%zu, member %" PRIu64 ", moves to node%zu", i + 1, old->id, to + 1);
    sim_crash(w->node_hosts[to], SIM_KILL);
    world_run(w, MILLISECONDS(1));
    world_node_anew(w, to, old->id);
    w->nodes[to].asked = true;
    old->successor = &w->nodes[to];
    old->lost = true;
    old->away = rng_chance(w->rng, 60);
    cluster_heal_network(w);
    w->moves_away++;
    if (rng_chance(w->rng, 40)) {
        sim_crash(old->host, cluster_any_crash(w));
    }
    /* the new machine starts before the other members know of the move */
    if (rng_chance(w->rng, 30)) {
        world_node_start(w, to);
    }
    world_run(w, rng_duration(w->rng, MILLISECONDS(1), SECONDS(3)));
}

void cluster_has_moved(struct world *w, size_t i)
{
    struct world_node *old = &w->nodes[i];
    old->lost = false;
    old->replaced = true;
    cluster_start_again(w, old->successor->number);
}

/* ---- the old machine comes back ---- */

static void old_come_back(struct world *w, size_t i)
{
    w->nodes[i].away = false;
    cluster_heal_network(w);
    cluster_start_again(w, i);
}

/* Chooses voters for a group that needs one more vote for a majority. The successor is not among
 * them, because it has the same id as the old machine. */
static void old_choose_minority(struct world *w, const struct world_node *old, bool *side)
{
    size_t n = configuration_voters(&world_leader(w)->cluster->core->raft.configuration) / 2,
           first = (size_t)rng_below(w->rng, w->n_nodes);
    for (size_t k = 0; k < w->n_nodes && n > 0; k++) {
        size_t at = (first + k) % w->n_nodes;
        if (&w->nodes[at] != old->successor && world_is_member(w, at, true)) {
            side[at] = true;
            n--;
        }
    }
}

static void old_crash_all(struct world *w, const bool *first)
{
    for (unsigned k = 0; k < w->n_nodes; k++) {
        w->node_crashes++;
        sim_crash(w->node_hosts[k], SIM_POWER);
    }
    world_run(w, rng_duration(w->rng, MILLISECONDS(1), SECONDS(1)));
    for (unsigned k = 0; k < w->n_nodes; k++) {
        if (first[k]) {
            cluster_start_again(w, k);
        }
    }
}

static bool old_successor_votes(struct world *w)
{
    return world_is_member(w, w->watched, true) &&
           !world_leader(w)->cluster->core->raft.configuration_uncommitted_index;
}

/* The old machine is alone with a group of nodes that have heard nothing from the others for a
 * while. If its vote counted, they would be a majority. */
static void old_meet_minority(struct world *w, size_t i)
{
    bool side[WORLD_NODES] = {false};
    w->watched = w->nodes[i].successor->number;
    world_until(w, old_successor_votes, rng_duration(w->rng, MILLISECONDS(1), SETTLED_TIME));
    if (!world_leader(w)) {
        return;
    }
    old_choose_minority(w, &w->nodes[i], side);
    w->meetings++;
    w->cuts++;
    cluster_split(w, side);
    world_run(w, rng_duration(w->rng, MILLISECONDS(1), SECONDS(3)));
    if (rng_chance(w->rng, 30)) {
        old_crash_all(w, side);
    }
    side[i] = true;
    old_come_back(w, i);
    cluster_split(w, side);
    world_run(w, rng_duration(w->rng, SECONDS(1), SECONDS(6)));
    cluster_heal_network(w);
    for (unsigned k = 0; k < w->n_nodes; k++) {
        cluster_start_again(w, k);
    }
}

void cluster_old_machine(struct world *w)
{
    size_t i = (size_t)rng_below(w->rng, w->n_nodes);
    for (size_t k = 0; k < w->n_nodes && !w->nodes[i].replaced; k++) {
        i = (i + 1) % w->n_nodes;
    }
    if (!w->nodes[i].replaced || rng_chance(w->rng, 30)) {
        old_move_member(w);
    } else if (rng_chance(w->rng, 70)) {
        old_meet_minority(w, i);
    } else {
        old_come_back(w, i);
    }
}

/* ---- the end ---- */

static bool old_same_place(const char *address, const char *other)
{
    size_t n = strcspn(address, "/");
    return n == strcspn(other, "/") && !strncmp(address, other, n);
}

/* Does the old machine know a member that still exists, at the same address? */
static bool old_can_be_told(struct world *w, const struct world_node *old)
{
    const struct world_node *leader = world_leader(w);
    const struct raft_configuration *theirs = &old->cluster->core->raft.configuration;
    for (unsigned i = 0; leader && i < theirs->n; i++) {
        const struct raft_server *s = configuration_find(&leader->cluster->core->raft.configuration,
                                                         theirs->servers[i].id);
        if (s && old_same_place(s->address, theirs->servers[i].address)) {
            return true;
        }
    }
    return false;
}

static bool old_watched_is_dead(struct world *w)
{
    return !sim_host_process(w->node_hosts[w->watched]);
}

static bool old_has_started(struct world *w)
{
    return old_watched_is_dead(w) || w->nodes[w->watched].cluster;
}

static void old_settle_machine(struct world *w, struct world_node *old)
{
    w->watched = old->number;
    if (old_watched_is_dead(w)) { /* it may have been told already; then its disk says so */
        sim_forget_words(old->host);
        world_node_start(w, old->number);
        world_run(w, MILLISECONDS(10));
    }
    world_until(w, old_has_started, STALL_TIME);
    bool ended = world_until(w, old_watched_is_dead, TOLD_TIME);
    if (!ended && (!old->cluster || old_can_be_told(w, old))) {
        sim_fail(w->sim, "%s was replaced by %s, and is not told in %d s", sim_host_name(old->host),
                 sim_host_name(old->successor->host), (int)duration_s(TOLD_TIME));
    } else if (!ended) { /* it would run forever, and its replicas would wait; switch it off */
        w->untold++;
        sim_crash(old->host, SIM_POWER);
        world_run(w, MILLISECONDS(1));
        old->old = true;
    } else if (!strstr(sim_last_words(old->host), "was replaced: this data directory") &&
               !strstr(sim_last_words(old->host), "was removed from cluster")) {
        sim_fail(w->sim, "%s was replaced by %s, and ended with: %s", sim_host_name(old->host),
                 sim_host_name(old->successor->host), sim_last_words(old->host));
    }
}

void cluster_settle_old(struct world *w)
{
    for (unsigned i = 0; i < w->n_nodes; i++) {
        if (w->nodes[i].replaced) {
            old_settle_machine(w, &w->nodes[i]);
        }
    }
}
