/* test_election: three simulated nodes, and the leader's process is killed. How long does it take
 * until another node leads? */
#include "tests/unit/unit.h"

#include "protocol/base/mem.h"
#include "raft/cluster.h"
#include "tests/sim/env_sim.h"

#include <inttypes.h>
#include <stdio.h>

constexpr int NODES = 3;
constexpr int SEEDS = 20;

struct node {
    uint64_t id;
    struct sim_host *host;
    struct sim_process *process;
    struct cluster *cluster;
    bool leads;
};

static void on_leading(void *owner, bool leading)
{
    struct node *node = owner;
    node->leads = leading && !sim_process_is_ghost(node->process);
}

static void on_applied(void *, const struct state_effect *)
{
}

static void node_start(struct sim_process *process, struct env *env, void *arg)
{
    static const struct cluster_handler handler = {.leading = on_leading, .applied = on_applied};
    struct node *node = arg;
    struct cluster_options o = {
        .loop = env, .data_dir = "/d", .id = node->id, .incarnation = node->id, .n_initial = NODES};
    struct errmsg em;
    for (unsigned i = 0; i < NODES; i++) {
        o.initial[i].id = i + 1;
        snprintf(o.initial[i].address, sizeof o.initial[i].address, "n%u:1", i + 1);
    }
    node->process = process;
    (void)env_mkdir(env, "/d", nullptr);
    if (cluster_open(&o, &handler, node, &node->cluster, &em)) {
        env_fatal(env, "cluster_open: %s", em.text);
    }
}

static void node_closed(void *process)
{
    sim_exit(process);
}

static void node_stop(struct sim_process *process, void *arg)
{
    cluster_close(((struct node *)arg)->cluster, node_closed, process);
}

static bool somebody_leads(void *arg)
{
    const struct node *nodes = arg;
    return nodes[0].leads || nodes[1].leads || nodes[2].leads;
}

/* Kills the leader, and returns the milliseconds until another node leads. One of the two other
 * nodes is `distance_ms` away from the rest: the one with the lower id if the seed is even. */
static uint64_t pause_ms(uint64_t seed, uint64_t distance_ms)
{
    static const struct sim_program program = {.start = node_start, .stop = node_stop};
    static const char *const names[NODES] = {"n1", "n2", "n3"};
    struct sim *sim = sim_new(seed);
    struct node nodes[NODES], *leader = nullptr, *others[NODES];
    size_t n = 0;
    for (unsigned i = 0; i < NODES; i++) {
        nodes[i] = (struct node){.id = i + 1, .host = sim_host_new(sim, names[i])};
        sim_start(nodes[i].host, &program, &nodes[i]);
    }
    UNIT_REQUIRE(sim_run_until(sim, somebody_leads, nodes, SECONDS(20)));
    for (unsigned i = 0; i < NODES; i++) {
        *(nodes[i].leads ? &leader : &others[n++]) = &nodes[i];
    }
    sim_host_distance(others[seed % 2]->host, MILLISECONDS(distance_ms));
    sim_run(sim, time_add(SECONDS(3), rng_duration(sim_rng(sim), DURATION_ZERO, SECONDS(1))));
    UNIT_REQUIRE(leader && leader->leads);

    struct duration killed_at = sim_now(sim);
    sim_crash(leader->host, SIM_KILL);
    leader->leads = false;
    UNIT_TRUE(sim_run_until(sim, somebody_leads, nodes, SECONDS(60)));
    uint64_t pause = duration_ms(time_sub(sim_now(sim), killed_at));
    sim_free(sim);
    return pause;
}

static uint64_t longest_pause_ms(uint64_t distance_ms)
{
    uint64_t longest = 0, sum = 0;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        uint64_t pause = pause_ms(seed, distance_ms);
        longest = pause > longest ? pause : longest;
        sum += pause;
    }
    printf("# round trip %" PRIu64 " ms: mean pause %" PRIu64 " ms, longest %" PRIu64 " ms\n",
           2 * distance_ms, sum / SEEDS, longest);
    return longest;
}

/* The random pause must not delay the first try. */
static void near_voters_elect_at_once(void)
{
    UNIT_TRUE(longest_pause_ms(0) < 250);
}

/* With a fixed pause between the tries, these elections collide for 30 s. */
static void a_far_voter_does_not_collide_for_long(void)
{
    static const uint64_t distances_ms[] = {15, 25, 40, 75};
    for (size_t i = 0; i < sizeof distances_ms / sizeof *distances_ms; i++) {
        UNIT_TRUE(longest_pause_ms(distances_ms[i]) < 5000);
    }
}

UNIT_MAIN("election", UNIT_TEST(near_voters_elect_at_once),
          UNIT_TEST(a_far_voter_does_not_collide_for_long))
