/* cluster_members.c: the operator changes the members, whatever else happens: adds, removes,
 * promotes, demotes and replaces them. The disk of a member may also be wiped or replaced by an old
 * image; then the member has to be replaced.
 *
 * Happy path: the operator gives one statement to any node. The node may refuse it, or the answer
 * may be lost; the run continues. At the end everything that was begun is completed: all plans have
 * been carried out, and every member has everything.
 *
 * cluster_check.c checks what must hold, with the majority of the present voters. At most one disk
 * is given up at a time, and the next one only when that member is a voter again. No quorum
 * survives the loss of two disks at once.
 *
 * For machines that stay alive after their member was replaced, see cluster_old.c. Failure mode: a
 * sim_fail. */
#include "tests/sim/cluster_world.h"

#include "raft/core/configuration.h"
#include "raft/core/core_impl.h"
#include "tests/sim/disk.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* The time to wait: ASK_TIME: for an answer. PLANS_TIME: until all plans are carried out.
 * REFUSED_TIME: until a node with an old disk is refused. */
constexpr struct duration ASK_TIME = SECONDS(3);
constexpr struct duration PLANS_TIME = SECONDS(240);
constexpr struct duration REFUSED_TIME = SECONDS(10);

/* ---- after each event ---- */

/* Tells the ledger which nodes are voters, according to the log of the leader with the highest
 * term. */
void cluster_check_members(struct world *w)
{
    const struct cluster *leader = nullptr;
    bool votes[WORLD_NODES] = {false};
    for (unsigned i = 0; i < w->n_nodes; i++) {
        const struct cluster *c = w->nodes[i].cluster;
        if (c && sim_host_process(w->node_hosts[i]) && cluster_formed(c) &&
            c->core->raft.state == RAFT_LEADER &&
            (!leader || c->core->raft.current_term > leader->core->raft.current_term)) {
            leader = c;
        }
    }
    for (unsigned i = 0; leader && i < w->n_nodes; i++) {
        const struct raft_server *s = world_member(&w->nodes[i], leader);
        votes[i] = s && s->role == RAFT_VOTER;
    }
    if (leader) {
        uint64_t change = core_committed_change(leader->core);
        ledger_voters(w->ledger, votes);
        w->configurations += change > w->last_change;
        w->last_change = change > w->last_change ? change : w->last_change;
    }
}

/* ---- the present state ---- */

static const struct cluster *members_leader(struct world *w)
{
    struct world_node *leader = world_leader(w);
    return leader ? leader->cluster : nullptr;
}

static bool members_no_plans(struct world *w)
{
    const struct cluster *c = members_leader(w);
    return c && !cluster_state(c)->members.n_plans &&
           !c->core->raft.configuration_uncommitted_index;
}

static bool members_any_is_lost(const struct world *w)
{
    for (unsigned i = 0; i < w->n_nodes; i++) {
        if (w->nodes[i].lost) {
            return true;
        }
    }
    return false;
}

static bool members_choose(struct world *w, bool member, size_t *i)
{
    *i = (size_t)rng_below(w->rng, w->n_nodes);
    return world_is_member(w, *i, false) == member && !w->nodes[*i].lost;
}

static size_t members_count_voters(struct world *w)
{
    const struct cluster *c = members_leader(w);
    return c ? configuration_voters(&c->core->raft.configuration) : 0;
}

/* ---- the operator ---- */

void cluster_was_told(void *arg, const char *error)
{
    struct world *w = arg;
    w->told = w->told || !error;
}

static bool members_was_told(struct world *w)
{
    return w->told;
}

/* Gives a statement to the nodes. Returns true if a node has answered OK within `duration`. */
static bool members_order(struct world *w, struct duration duration, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));

static bool members_order(struct world *w, struct duration duration, const char *fmt, ...)
{
    va_list ap;
    sim_crash(w->tool2, SIM_KILL);
    world_run(w, MILLISECONDS(1));
    va_start(ap, fmt);
    vsnprintf(w->order, sizeof w->order, fmt, ap);
    va_end(ap);
    w->told = false;
    w->orders_given++;
    admin_sim_again(w->steward);
    admin_sim_start(w->steward);
    bool ok = world_until(w, members_was_told, duration);
    sim_crash(w->tool2, SIM_KILL);
    world_run(w, MILLISECONDS(1));
    return ok;
}

static struct duration members_choose_timeout(struct world *w)
{
    return rng_chance(w->rng, 30) ? rng_duration(w->rng, MILLISECONDS(1), MILLISECONDS(50))
                                  : ASK_TIME;
}

static bool members_watched_is_dead(struct world *w)
{
    return !sim_host_process(w->node_hosts[w->watched]);
}

/* Returns the last entry that one of the other nodes knows this node to have. */
static uint64_t members_known_index(const struct world *w, size_t i)
{
    uint64_t most = 0;
    for (unsigned k = 0; k < w->n_nodes; k++) {
        const struct cluster *c = w->nodes[k].cluster;
        const struct raft_server *s = k != i && c && sim_host_process(w->node_hosts[k])
                                          ? world_member(&w->nodes[i], c)
                                          : nullptr;
        uint64_t held = s ? rio_held(c->rio, s->id, s->address) : 0;
        most = held > most ? held : most;
    }
    return most;
}

/* Restarts all other nodes in an orderly way. They must still know afterwards what this node
 * had. */
static void members_restart_others(struct world *w, size_t i)
{
    for (unsigned k = 0; k < w->n_nodes; k++) {
        if (k != i && sim_host_process(w->node_hosts[k])) {
            sim_stop(w->node_hosts[k]);
        }
    }
    world_run(w, SECONDS(3));
    for (unsigned k = 0; k < w->n_nodes; k++) {
        if (k != i) {
            cluster_start_again(w, k);
        }
    }
}

/* Replaces the disk of the node by an old image. If another node knows that this node had entries
 * which the image lacks, the node must be refused, or learn of its loss. Otherwise it may be
 * accepted. */
static void members_set_disk_back(struct world *w, size_t i)
{
    struct sim_host *host = w->node_hosts[i];
    if (!w->nodes[i].cluster) {
        return;
    }
    const struct snapshot *s = rio_snapshot(w->nodes[i].cluster->rio);
    uint64_t had = raft_last_index(&w->nodes[i].cluster->core->raft), snapshot = s ? s->index : 0;
    sim_crash(host, SIM_KILL);
    world_run(w, rng_duration(w->rng, MILLISECONDS(1), MILLISECONDS(100)));
    struct disk *image = sim_keep_image(host, &w->member_rng);
    world_node_start(w, i);
    world_run(w, rng_duration(w->rng, MILLISECONDS(500), SECONDS(5)));
    if (members_count_voters(w) < 3) {
        /* An order whose answer was lost was carried out meanwhile. So there are not enough voters
         * left to give up a disk. */
        disk_free(image);
        return;
    }
    sim_crash(host, SIM_POWER);
    world_run(w, rng_duration(w->rng, MILLISECONDS(1), MILLISECONDS(20)));
    uint64_t known = members_known_index(w, i);
    if (w->memory && rng_chance(w->rng, 40)) {
        members_restart_others(w, i);
    }
    sim_set_back(host, image);
    ledger_set_back(w->ledger, i, snapshot);
    w->nodes[i].term = w->nodes[i].vote = 0;
    w->wipes++;
    w->watched = i;
    w->nodes[i].lost = true;
    sim_forget_words(host);
    world_node_start(w, i);
    if (world_until(w, members_watched_is_dead, REFUSED_TIME)) {
        if (!strstr(sim_last_words(host), "has lost data that it had acknowledged") &&
            !strstr(sim_last_words(host), "was re")) {
            sim_fail(w->sim, "node%zu was set back to an old disk and ended with: %s", i + 1,
                     sim_last_words(host));
        }
    } else if (known > had && !(w->nodes[i].cluster &&
                                rio_protected_index(w->nodes[i].cluster->rio) == UINT64_MAX)) {
        sim_fail(w->sim,
                 "node%zu was set back to an old disk, whose log ended with entry %" PRIu64
                 "; it had entry %" PRIu64 ", and is not refused",
                 i + 1, had, known);
    } else {
        sim_crash(host, SIM_KILL);
        world_run(w, MILLISECONDS(1));
    }
    w->nodes[i].old = true;
}

static void members_wipe_disk(struct world *w, size_t i)
{
    sim_crash(w->node_hosts[i], cluster_any_crash(w));
    world_run(w, rng_duration(w->rng, MILLISECONDS(1), SECONDS(1)));
    if (members_count_voters(w) < 3) {
        world_node_start(w, i);
        return;
    }
    world_node_wipe(w, i);
    w->wipes++;
    w->nodes[i].lost = true;
    /* its configuration file is still the old one; it must not vote */
    if (rng_chance(w->rng, 60)) {
        world_node_start(w, i);
        world_run(w, rng_duration(w->rng, MILLISECONDS(1), SECONDS(3)));
        if (w->nodes[i].vote) {
            sim_fail(w->sim, "node%zu came back with an empty disk and has voted", i + 1);
        }
    }
}

bool cluster_was_removed(struct world *w, size_t i)
{
    const struct cluster *c = members_leader(w);
    return c && state_members_retired(&cluster_state(c)->members, w->nodes[i].id) &&
           !world_is_member(w, i, false);
}

/* Replaces the member that has lost its disk, or that moves to another machine. Callers repeat this
 * until it returns true: then the replacement is in the log. It also returns true if the member is
 * gone, because an order whose answer was lost has removed it. */
static bool members_replace_lost(struct world *w, size_t i)
{
    const struct world_node *to = w->nodes[i].successor;
    char address[40] = "";
    if (cluster_was_removed(w, i)) {
        w->nodes[i].lost = w->nodes[i].old = false;
        return true;
    }
    if (to) {
        snprintf(address, sizeof address, " '%s:4307'", sim_host_name(to->host));
    }
    if (!members_order(w, members_choose_timeout(w), "ALTER CLUSTER REPLACE MEMBER %" PRIu64 "%s",
                       w->nodes[i].id, address)) {
        return false;
    }
    if (to) {
        cluster_has_moved(w, i);
        return true;
    }
    if (w->nodes[i].old) {
        sim_crash(w->node_hosts[i], SIM_KILL);
        world_run(w, MILLISECONDS(1));
        world_node_wipe(w, i);
    }
    w->nodes[i].lost = w->nodes[i].old = false;
    cluster_start_again(w, i);
    return true;
}

/* If the machine is no longer a member, it starts again with an empty disk and another id. */
static void members_begin_anew(struct world *w, size_t i)
{
    if (cluster_is_done_with(w, i)) {
        sim_crash(w->node_hosts[i], SIM_KILL);
        world_run(w, MILLISECONDS(1));
        world_node_anew(w, i, ++w->next_id);
        world_node_start(w, i);
    }
}

bool cluster_may_be_given_up(struct world *w, size_t *i)
{
    return !members_any_is_lost(w) && members_no_plans(w) && members_count_voters(w) >= 3 &&
           members_choose(w, true, i) && (w->n_first != 1 || *i != 0 || w->nodes[0].id != 1);
}

static void members_lose_disk(struct world *w)
{
    size_t i;
    if (!cluster_may_be_given_up(w, &i)) {
        return;
    }
    if (rng_chance(w->rng, 50)) {
        members_wipe_disk(w, i);
    } else {
        members_set_disk_back(w, i);
    }
}

void cluster_change_members(struct world *w)
{
    size_t i;
    for (unsigned k = 0; k < w->n_nodes; k++) {
        if (w->nodes[k].lost && rng_chance(w->rng, 50)) {
            members_replace_lost(w, k);
        }
    }
    if (w->old && rng_chance(w->rng, 60)) {
        cluster_old_machine(w);
        return;
    }
    switch (rng_below(w->rng, 10)) {
    case 0:
    case 1:
    case 2:
        if (members_choose(w, false, &i)) {
            members_begin_anew(w, i);
            w->nodes[i].asked = true;
            members_order(w, members_choose_timeout(w),
                          "ALTER CLUSTER ADD MEMBER %" PRIu64 " '%s:4307'", w->nodes[i].id,
                          sim_host_name(w->node_hosts[i]));
        }
        break;
    case 3:
    case 4:
        if (members_choose(w, true, &i) && !members_any_is_lost(w)) {
            members_order(w, members_choose_timeout(w), "ALTER CLUSTER REMOVE MEMBER %" PRIu64,
                          w->nodes[i].id);
        }
        break;
    case 5:
        if (members_choose(w, true, &i) && !members_any_is_lost(w)) {
            members_order(w, members_choose_timeout(w), "ALTER CLUSTER DEMOTE MEMBER %" PRIu64,
                          w->nodes[i].id);
        }
        break;
    case 6:
        if (members_choose(w, true, &i)) {
            members_order(w, members_choose_timeout(w), "ALTER CLUSTER PROMOTE MEMBER %" PRIu64,
                          w->nodes[i].id);
        }
        break;
    default: members_lose_disk(w);
    }
}

/* ---- the end ---- */

/* If the answer to a replacement is lost, the operator orders it again. The second order replaces
 * the new disk too. So this disk is wiped, and the node started again. */
static void members_wipe_replaced(struct world *w)
{
    for (unsigned i = 0; i < w->n_nodes; i++) {
        if (!w->nodes[i].replaced && !sim_host_process(w->node_hosts[i]) &&
            strstr(sim_last_words(w->node_hosts[i]), "was replaced")) {
            sim_forget_words(w->node_hosts[i]);
            world_node_wipe(w, i);
            world_node_start(w, i);
        }
    }
}

void cluster_settle_members(struct world *w)
{
    for (unsigned i = 0; i < w->n_nodes; i++) {
        /* a node that is needed may still be starting, if its disk was slow */
        struct duration end = time_add(sim_now(w->sim), PLANS_TIME);
        while (w->nodes[i].lost && time_lt(sim_now(w->sim), end)) {
            members_replace_lost(w, i);
        }
        if (w->nodes[i].lost) {
            sim_fail(w->sim, "node%u has lost its disk and cannot be replaced", i + 1);
        }
    }
    for (unsigned s = 0;
         s < duration_s(PLANS_TIME) && !world_until(w, members_no_plans, SECONDS(1)); s++) {
        members_wipe_replaced(w);
    }
    if (!members_no_plans(w)) {
        const struct cluster *c = members_leader(w);
        char text[256] = "nobody leads";
        uint64_t id = c && cluster_state(c)->members.n_plans ? cluster_state(c)->members.plans[0].id
                                                             : 0;
        if (c) {
            cluster_plan_describe_wait(c, id, text, sizeof text);
        }
        sim_fail(w->sim,
                 "%d s after all was healed the plan for node %" PRIu64 " is not carried out: %s",
                 (int)duration_s(PLANS_TIME), id, text);
    }
    cluster_settle_old(w);
}
