/* cluster.c: the simulator of a whole cluster: production nodes, a source, replicas and an
 * operator. One seed decides everything that happens to them.
 *
 *     cluster [--seed] N [--count K] [--nodes 3|5] [--flavour mysql|mariadb]
 *             [--transactions T] [--calm] [--fate F] [--memory] [--archive] [-v]
 *     cluster ... --loss               sources die for good, see cluster_loss.c
 *     cluster ... --source-change           the same, but eras are closed, and old sources may live
 * on cluster ... --sick               slow disks and distance; commits go on in time, see
 *                                      cluster_sick.c
 *     cluster ... --damage             disks lose synced data, see cluster_damage.c
 *     cluster ... --members [--old]    members come and go, see cluster_members.c; the old
 *                                      machines stay alive, see cluster_old.c
 *     mutant  ... [--mutations] [--mutate NAME]
 *                                      safeguards can be switched off, see protocol/base/mutation.h
 *
 * Happy path of a run:
 * - The nodes form their cluster. The operator sets the source and creates an account. Clients
 *   commit and wait for ACKs.
 * - Faults happen (cluster_fate.c).
 * - The faults end, and the cluster is left alone until every node and every replica has
 *   everything.
 * - The source is switched off, and all nodes lose their power at once. The nodes must still give
 *   everything to a new replica.
 *
 * During the whole run the invariants of cluster_check.c, source_sim.h and replica_sim.h must hold.
 * Failure mode: if one of them does not hold, the program prints the last lines of the log and the
 * seed, and exits with status 1. */
#include "protocol/base/mutation.h"
#include "raft/fetch/fetch.h"
#include "tests/sim/cluster_world.h"
#include "tests/sim/node_sim.h"

#include <getopt.h>
#include <inttypes.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* longest time until all of the operator's statements have succeeded */
constexpr int OPERATOR_SECONDS = 60;
constexpr int LEADER_SECONDS = 20;  /* ... until the cluster has a leader again */
constexpr int SETTLE_SECONDS = 120; /* ... until all replicas have everything */
/* A callback makes all its file calls at once. If it ran when the disk was slowest, its thread
 * may be busy for so long, although the disk is fast again. */
constexpr int STALL_SECONDS = 250;

/* ---- one run ---- */

static bool cluster_operator_done(struct world *w)
{
    return admin_sim_done(w->admin);
}

static bool cluster_has_leader(struct world *w)
{
    return world_leader(w) != nullptr;
}

static bool cluster_all_received(struct world *w)
{
    for (unsigned i = 0; i < w->n_replicas; i++) {
        if (replica_sim_received(w->replicas[i]) < w->history->n_txns) {
            return false;
        }
    }
    return source_sim_idle(w->source);
}

static void cluster_set_up(struct world *w, bool calm)
{
    source_sim_start(w->source);
    for (unsigned i = 0; i < w->n_nodes; i++) {
        world_node_start(w, i);
    }
    if (!calm && rng_chance(w->rng, 30)) { /* nodes crash while the cluster is being formed */
        for (uint64_t n = rng_between(w->rng, 1, 4); n > 0; n--) {
            size_t i = (size_t)rng_below(w->rng, w->n_nodes);
            enum sim_crash kind = rng_chance(w->rng, 70) ? SIM_POWER : SIM_KILL;
            w->node_crashes++;
            sim_crash_after(w->node_hosts[i], rng_between(w->rng, 1, 120), kind);
            world_run(w, rng_duration(w->rng, MILLISECONDS(1), SECONDS(1)));
            sim_crash_after(w->node_hosts[i], 0, kind);
            if (!sim_host_process(w->node_hosts[i])) {
                world_node_start(w, i);
            }
        }
    }
    admin_sim_start(w->admin);
    if (!world_until(w, cluster_operator_done, SECONDS(OPERATOR_SECONDS))) {
        sim_fail(w->sim, "the operator did not get his statements through");
    }
    for (unsigned i = 0; i < w->n_replicas; i++) {
        replica_sim_start(w->replicas[i]);
    }
}

static void cluster_check_whole(struct world *w, const char *when)
{
    for (unsigned i = 0; i < w->n_nodes; i++) {
        struct errmsg em;
        bool whole = false;
        for (unsigned n = 0; n < 10 * STALL_SECONDS && !whole; n++) {
            /* The node may be removed meanwhile; then its files do not matter. Only a leader can
             * tell that. */
            whole = (w->members && world_leader(w) && !world_is_member(w, i, false)) ||
                    cluster_files_are_whole(w, i, &em);
            if (!whole) {
                world_run(w, MILLISECONDS(100));
            }
        }
        if (!whole) {
            sim_fail(w->sim, "%s the files of node%u differ from the source's: %s", when, i + 1,
                     em.text);
        }
    }
    cluster_check_files(w);
}

/* Has each node deleted all files before the first one in its own list? It does so a moment after
 * it has applied a PURGE. */
static bool cluster_purged_are_gone(struct world *w)
{
    struct errmsg em;
    for (unsigned i = 0; i < w->n_nodes; i++) {
        if ((!w->members || world_is_member(w, i, false)) &&
            !sim_purged_are_gone(w->node_hosts[i], w->history, &em)) {
            return false;
        }
    }
    return true;
}

/* Checks that all nodes have the same oldest file, and nothing of the files before it. */
static void cluster_check_purged(struct world *w)
{
    size_t oldest = world_oldest(w);
    for (unsigned i = 0; i < w->n_nodes; i++) {
        struct errmsg em;
        size_t mine = sim_oldest_file(w->node_hosts[i], w->history);
        if (w->members && !world_is_member(w, i, false)) { /* it may be away, or have an old disk */
            continue;
        }
        if (mine != oldest) {
            sim_fail(w->sim, "the oldest file of node%u is %s, of another one %s", i + 1,
                     w->history->files[mine]->name, w->history->files[oldest]->name);
        }
        if (!sim_purged_are_gone(w->node_hosts[i], w->history, &em)) {
            sim_fail(w->sim, "node%u: something is left of what was purged: %s", i + 1, em.text);
        }
    }
}

/* A node that fetches is not used by replicas, and prevents the maintenance of the others. */
static bool cluster_has_no_fetch(struct world *w)
{
    for (unsigned i = 0; i < w->n_nodes; i++) {
        const struct cluster *c = w->nodes[i].cluster;
        if (c && c->fetch && (!w->members || world_is_member(w, i, false)) &&
            fetch_progress(c->fetch).active) {
            return false;
        }
    }
    return true;
}

static void cluster_settle(struct world *w)
{
    cluster_heal(w);
    if (!world_until(w, cluster_has_leader, SECONDS(LEADER_SECONDS))) {
        sim_fail(w->sim, "nobody leads %d s after all was healed", LEADER_SECONDS);
    }
    cluster_settle_role(w);
    if (w->members) {
        cluster_settle_members(w);
    }
    if (!world_until(w, cluster_all_received, SECONDS(SETTLE_SECONDS))) {
        sim_fail(
            w->sim,
            "%d s after the last misfortune: %zu transactions, %zu acknowledged, received by the replicas: %zu %zu",
            SETTLE_SECONDS, w->history->n_txns, source_sim_acked(w->source),
            replica_sim_received(w->replicas[0]), replica_sim_received(w->replicas[1]));
    }
    if (!world_until(w, cluster_has_no_fetch, SECONDS(SETTLE_SECONDS))) {
        sim_fail(w->sim, "a node still fetches files %d s after all was healed", SETTLE_SECONDS);
    }
    cluster_check_whole(w, "in the end");
}

/* Checks that the nodes serve everything without the source, and after all of them have lost their
 * power. */
static void cluster_check_without_source(struct world *w)
{
    sim_crash(w->db, SIM_POWER);
    for (unsigned i = 0; i < w->n_nodes; i++) {
        sim_crash(w->node_hosts[i], SIM_POWER);
    }
    world_run(w, SECONDS(1));
    for (unsigned i = 0; i < w->n_nodes; i++) {
        cluster_start_again(w, i);
    }
    if (!world_until(w, cluster_has_leader, SECONDS(LEADER_SECONDS))) {
        sim_fail(w->sim, "nobody leads %d s after all nodes had lost their power", LEADER_SECONDS);
    }
    cluster_check_whole(w, "after a loss of power, and without a source,");
    world_run(w, SECONDS(2));
    (void)world_until(w, cluster_purged_are_gone, SECONDS(1));
    cluster_check_purged(w);
    size_t before = w->history->n_txns;
    sim_crash(w->apps[0], SIM_KILL);
    world_run(w, MILLISECONDS(1));
    replica_sim_forget(w->replicas[0], before);
    replica_sim_start(w->replicas[0]);
    /* the replica tries all nodes; if only one of them is a member, the others cost time */
    unsigned patience = w->members ? 3 * SETTLE_SECONDS : SETTLE_SECONDS;
    for (unsigned s = 0; s < patience && replica_sim_received(w->replicas[0]) < before; s++) {
        world_run(w, SECONDS(1));
    }
    if (replica_sim_received(w->replicas[0]) < before) {
        sim_fail(w->sim, "without the source the nodes served %zu of %zu transactions",
                 replica_sim_received(w->replicas[0]), before);
    }
}

/* Checks that a member that comes back with an empty disk does not vote, but waits to be replaced.
 */
static void cluster_check_wiped_node(struct world *w)
{
    size_t i = (size_t)rng_below(w->rng, w->n_nodes);
    sim_crash(w->node_hosts[i], SIM_POWER);
    world_run(w, SECONDS(1));
    world_node_wipe(w, i);
    sim_forget_words(w->node_hosts[i]);
    world_node_start(w, i);
    world_run(w, SECONDS(10));
    if (!w->nodes[i].cluster || !cluster_needs_replacement(w->nodes[i].cluster)) {
        sim_fail(w->sim,
                 "node%zu came back with an empty disk and does not wait to be replaced: %s", i + 1,
                 sim_last_words(w->node_hosts[i]));
    }
    if (w->nodes[i].vote) {
        sim_fail(w->sim, "node%zu came back with an empty disk and has voted", i + 1);
    }
}

/* Checks that the nodes' loops never wait for a disk. While nothing happens but commits, other
 * threads make all file calls. */
static void cluster_check_loops(struct world *w, const uint64_t *before)
{
    for (unsigned i = 0; i < w->n_nodes; i++) {
        uint64_t n = sim_loop_file_calls(w->node_hosts[i]) - before[i];
        if (n) {
            sim_fail(w->sim,
                     "node%u: %" PRIu64
                     " file calls on its loop while nothing happened but commits",
                     i + 1, n);
        }
    }
}

static void cluster_run_seed(uint64_t seed, const struct world_options *options)
{
    struct world w;
    uint64_t loop_calls[WORLD_NODES];
    world_make(&w, seed, options);
    size_t transactions = options->transactions ? options->transactions
                                                : (size_t)rng_between(w.rng, 50, 2000);
    cluster_set_up(&w, options->calm);
    for (unsigned i = 0; i < w.n_nodes; i++) {
        loop_calls[i] = sim_loop_file_calls(w.node_hosts[i]);
    }
    if (options->sick || options->damage) {
        (options->sick ? cluster_sicknesses : cluster_damage_stories)(&w);
        transactions = w.history->n_txns + 20;
    }
    source_sim_load(w.source, transactions);
    for (uint64_t n = options->calm ? 0 : rng_below(w.rng, w.members ? 20 : 12) + (w.old ? 6 : 0);
         n > 0; n--) {
        world_run(&w, rng_duration(w.rng, NANOSECONDS(1),
                                   rng_chance(w.rng, 30) ? SECONDS(2) : MILLISECONDS(100)));
        cluster_purge(&w);
        if (w.members) {
            cluster_change_members(&w);
        }
        if (!w.members || rng_chance(w.rng, 60)) {
            cluster_misfortune(&w);
        }
    }
    cluster_purge(&w);
    if (!options->transactions && !options->calm) {
        /* Enough has happened. Some more transactions show that commits continue. With few clients,
         * all planned transactions would take too long. */
        size_t enough = w.history->n_txns > 50 ? w.history->n_txns + 20 : 70;
        source_sim_load(w.source, enough < transactions ? enough : transactions);
    }
    cluster_settle(&w);
    if (options->calm && !options->sick && !options->damage) {
        cluster_check_loops(&w, loop_calls);
    }
    (options->damage ? cluster_lose_commits : cluster_check_without_source)(&w);
    if (!w.members && !options->damage) {
        cluster_check_wiped_node(&w);
    }
    printf(
        "ok seed=%" PRIu64 " nodes=%u flavour=%s transactions=%zu files=%zu acks=%" PRIu64
        " dumps=%" PRIu64 " writes=%" PRIu64
        " purged=%zu downloads=%u elections=%u node_crashes=%u source_crashes=%u cuts=%u changes=%u transfers=%u/%u moved=%u/%u faults=%u rots=%u refusals=%u installs=%u orders=%u configurations=%u wipes=%u old_machines=%u/%u/%u virtual_s=%" PRIu64
        " events=%" PRIu64 " hash=%016" PRIx64 "\n",
        seed, w.n_nodes, flavour_name(w.history->flavour), w.history->n_txns, w.history->n_files,
        source_sim_acks(w.source), source_sim_dumps(w.source), w.writes, world_oldest(&w),
        w.downloads, w.elections, w.node_crashes, w.source_crashes, w.cuts, w.changes, w.planned,
        w.transfers, w.moved, w.moved + w.not_moved, w.faults, w.rots, w.refusals, w.installs,
        w.orders_given, w.configurations, w.wipes, w.moves_away, w.meetings, w.untold,
        duration_s(sim_now(w.sim)), sim_events(w.sim), sim_hash(w.sim));
    fflush(stdout);
    world_free(&w);
}

/* ---- options ---- */

static void cluster_print_usage(FILE *to)
{
    fprintf(
        to,
        "usage: cluster [--seed] N [--count K] [--nodes 3|5] [--flavour mysql|mariadb] [--transactions T] [--calm] [--loss] [--source-change]\n"
        "               [--sick] [--damage] [--members] [--old] [--memory] [--archive] [-v]\n"
        "Runs the simulated cluster of seed N (1), or of K seeds from N on. Exit 1: a property does not hold.\n");
}

static uint64_t cluster_parse_number(const char *text)
{
    char *end;
    unsigned long long v = strtoull(text, &end, 10);
    if (text[0] < '0' || text[0] > '9' || *end) {
        cluster_print_usage(stderr);
        exit(2);
    }
    return v;
}

static enum flavour cluster_parse_flavour(const char *text)
{
    if (strcmp(text, "mysql") && strcmp(text, "mariadb")) {
        cluster_print_usage(stderr);
        exit(2);
    }
    return strcmp(text, "mysql") ? FLAVOUR_MARIADB : FLAVOUR_MYSQL;
}

#ifdef HOLDFAST_MUTATIONS
enum mutation mutation;

static void cluster_add_mutation(const char *name)
{
    mutation = mutation_named(name);
    if (!mutation) {
        fprintf(stderr, "cluster: there is no mutation %s (protocol/base/mutation.h)\n", name);
        exit(2);
    }
}

static void cluster_list_mutations(void)
{
#define MUTATION_LISTED(id, text) printf("%s\t%s\n", #id, text);
    MUTATIONS(MUTATION_LISTED)
#undef MUTATION_LISTED
}
#else
static void cluster_add_mutation(const char *name)
{
    fprintf(stderr, "cluster: %s: no safeguard can be switched off in this program\n", name);
    exit(2);
}

static void cluster_list_mutations(void)
{
}
#endif

struct plan {
    uint64_t seed, count;
    struct world_options world;
    bool loss;
};

static struct plan cluster_read_options(int argc, char **argv)
{
    static const struct option names[] = {{"seed", required_argument, nullptr, 's'},
                                          {"count", required_argument, nullptr, 'c'},
                                          {"nodes", required_argument, nullptr, 'n'},
                                          {"flavour", required_argument, nullptr, 'f'},
                                          {"transactions", required_argument, nullptr, 't'},
                                          {"calm", no_argument, nullptr, 'q'},
                                          {"sick", no_argument, nullptr, 'i'},
                                          {"damage", no_argument, nullptr, 'd'},
                                          {"members", no_argument, nullptr, 'j'},
                                          {"archive", no_argument, nullptr, 'r'},
                                          {"memory", no_argument, nullptr, 'y'},
                                          {"old", no_argument, nullptr, 'e'},
                                          {"fate", required_argument, nullptr, 'k'},
                                          {"loss", no_argument, nullptr, 'o'},
                                          {"source-change", no_argument, nullptr, 'a'},
                                          {"mutate", required_argument, nullptr, 'm'},
                                          {"mutations", no_argument, nullptr, 'l'},
                                          {"help", no_argument, nullptr, 'h'},
                                          {nullptr, 0, nullptr, 0}};
    struct plan p = {.seed = 1, .count = 1};
    for (int c; (c = getopt_long(argc, argv, "s:c:n:f:t:vh", names, nullptr)) != -1;) {
        switch (c) {
        case 's': p.seed = cluster_parse_number(optarg); break;
        case 'c': p.count = cluster_parse_number(optarg); break;
        case 'n': p.world.nodes = (unsigned)cluster_parse_number(optarg); break;
        case 'f': p.world.flavour = cluster_parse_flavour(optarg); break;
        case 't': p.world.transactions = (size_t)cluster_parse_number(optarg); break;
        case 'q': p.world.calm = true; break;
        case 'i': p.world.sick = p.world.calm = true; break;
        case 'd':
            p.world.damage = p.world.calm = true;
            p.world.nodes = 3;
            break;
        case 'r': p.world.archive = true; break;
        case 'j': p.world.members = true; break;
        case 'y': p.world.memory = true; break;
        case 'e': p.world.old = true; break;
        case 'v': p.world.verbose = true; break;
        case 'k': p.world.fate = (unsigned)cluster_parse_number(optarg) + 1; break;
        case 'o': p.loss = true; break;
        case 'a': p.loss = p.world.source_change = true; break;
        case 'm': cluster_add_mutation(optarg); break;
        case 'l': cluster_list_mutations(); exit(0);
        case 'h': cluster_print_usage(stdout); exit(0);
        default: cluster_print_usage(stderr); exit(2);
        }
    }
    if (optind < argc) {
        p.seed = cluster_parse_number(argv[optind++]);
    }
    if (optind < argc || p.world.nodes > WORLD_NODES || (p.world.old && !p.world.members)) {
        cluster_print_usage(stderr);
        exit(2);
    }
    return p;
}

int main(int argc, char **argv)
{
    struct plan plan = cluster_read_options(argc, argv);
    /* Nodes that start read whole log segments. Let them reuse the same memory. */
    mallopt(M_MMAP_THRESHOLD, 32 << 20);
    mallopt(M_TRIM_THRESHOLD, 512 << 20);
    for (uint64_t i = 0; i < plan.count; i++) {
        (plan.loss ? cluster_loss_run : cluster_run_seed)(plan.seed + i, &plan.world);
    }
    return 0;
}
