/* cluster_disk.c: the disk of one node fails, or a bit on it changes. The other nodes continue.
 *
 * The node must log the fault (faults.h). Then it ends, or continues without harm. Later the disk
 * is repaired and the node started again.
 *
 * The node repairs a changed bit. Or, in the files that identify it, it refuses to start, names the
 * file, says what to do, and changes nothing. A changed bit in a binlog file must not be served;
 * the replicas check that. */
#include "tests/sim/cluster_world.h"
#include "tests/sim/faults.h"

#include <inttypes.h>
#include <string.h>

/* Has the node ended because the other members refuse it? Then its disk is not the reason. */
static bool is_refused(struct sim_host *host)
{
    static const char *const reasons[] = {"was removed from cluster", "was replaced",
                                          "has lost data that it had acknowledged",
                                          "is empty but cluster"};
    for (size_t i = 0; i < sizeof reasons / sizeof *reasons; i++) {
        if (strstr(sim_last_words(host), reasons[i])) {
            return true;
        }
    }
    return false;
}

void cluster_bad_disk(struct world *w)
{
    size_t i = cluster_any_node(w);
    struct sim_host *host = w->node_hosts[i];
    if (w->nodes[i].lost) { /* its disk was given up already */
        return;
    }
    const struct fault_kind *kind = &fault_kinds[rng_below(w->rng, fault_kinds_n)];
    const char *file = rng_chance(w->rng, 30) ? nullptr
                                              : fault_files[rng_below(w->rng, fault_files_n)];
    uint64_t k = rng_between(w->rng, 1, file ? 3 : 40);
    sim_note(w->sim, "fault: node%zu: %s of %s at call %" PRIu64, i + 1, kind->name,
             file ? file : "any file", k);
    w->nodes[i].may_fail = true;
    fault_plan(host, kind, file, k);
    if (rng_chance(w->rng, 30)) { /* the fault happens while it starts */
        w->node_crashes++;
        sim_crash(host, cluster_any_crash(w));
        world_run(w, rng_duration(w->rng, MILLISECONDS(1), MILLISECONDS(100)));
        cluster_start_again(w, i);
    }
    world_run(w, rng_duration(w->rng, MILLISECONDS(10), SECONDS(3)));
    fault_check_told(host);
    /* the operator starts it too early: the disk is still bad */
    if (!sim_host_process(host) && rng_chance(w->rng, 30)) {
        cluster_start_again(w, i);
        world_run(w, rng_duration(w->rng, MILLISECONDS(10), SECONDS(1)));
        fault_check_told(host);
    }
    w->faults += sim_struck(host)->times > 0;
    sim_fault(host, nullptr);
    if (rng_chance(w->rng, 40)) { /* a loss of power loses what a failed sync did not save */
        w->node_crashes++;
        sim_crash(host, SIM_POWER);
        world_run(w, rng_duration(w->rng, MILLISECONDS(1), MILLISECONDS(100)));
    }
    w->nodes[i].may_fail = false;
    cluster_start_again(w, i);
}

/* May a log lose entries now? Only if there are three voters, and nothing else is wrong. */
static bool has_redundancy(struct world *w)
{
    bool all = cluster_is_repaired(w) && cluster_voters(world_leader(w)->cluster) >= 3 &&
               !world_leader(w)->cluster->state->members.n_plans &&
               !cluster_proposals_queued(world_leader(w)->cluster);
    for (unsigned i = 0; i < w->n_nodes; i++) {
        all = all && !w->nodes[i].lost && !w->nodes[i].away;
    }
    return all;
}

void cluster_rot(struct world *w)
{
    size_t i = cluster_any_node(w);
    struct sim_host *host = w->node_hosts[i];
    struct rot rot;
    bool may_lose_entries = has_redundancy(w);
    if (w->nodes[i].lost) {
        return;
    }
    if (rng_chance(w->rng, 50)) {
        sim_stop(host);
        world_run(w, SECONDS(2));
    }
    w->node_crashes++;
    sim_crash(host, cluster_any_crash(w));
    world_run(w, rng_duration(w->rng, MILLISECONDS(1), MILLISECONDS(100)));
    rot_strike(host, &rot);
    bool is_log = strstr(rot.path, "/wal-");
    if (is_log && may_lose_entries) {
        ledger_damaged(w->ledger, i);
    } else if (is_log) {
        rot_mend(host, &rot);
    }
    w->rots += rot.done;
    w->nodes[i].may_fail = true;
    sim_forget_words(host);
    cluster_start_again(w, i);
    world_run(w, rng_duration(w->rng, MILLISECONDS(100), SECONDS(4)));
    if (rot.done && !sim_host_process(host) && is_refused(host)) {
        rot_mend(host, &rot);
    } else if (rot.done && !sim_host_process(host)) {
        rot_check_refusal(host, &rot);
        w->refusals++;
        if (!rot_mend(host, &rot)) {
            sim_fail(w->sim, "node%zu refused to start, and has changed %s", i + 1, rot.path);
        }
    } else if (rot.done && rot_is_there(host, &rot) && strstr(rot.path, "/binlog/1/mysql-bin") &&
               !strstr(rot.path, ".index")) {
        sim_crash(host, SIM_KILL);
        world_run(w, MILLISECONDS(10));
        rot_mend(host, &rot);
    }
    w->nodes[i].may_fail = false;
    cluster_start_again(w, i);
    if (is_log && may_lose_entries && !world_until(w, cluster_is_repaired, SECONDS(300))) {
        sim_fail(w->sim, "node%zu has not repaired its log", i + 1);
    }
}
