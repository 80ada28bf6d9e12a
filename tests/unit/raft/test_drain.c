/* test_drain: three simulated nodes, and a source that commits all the time. Who leads while nodes
 * are drained? */
#include "tests/unit/unit.h"

#include "raft/cluster_impl.h"
#include "tests/sim/cluster_world.h"

#include <stdio.h>

constexpr int NODES = 3;
constexpr struct duration SETTLING_TIME = SECONDS(11); /* the time for a new cluster to settle */
constexpr int LARGE = 34 << 20;                        /* bytes of a transaction */

static struct world w;
static unsigned failures;
static size_t first, second, third; /* the leader at the beginning, and the other nodes */

static void note_failure(void *, const char *text)
{
    printf("# %s\n", text);
    failures++;
}

static bool operator_is_done(struct world *world)
{
    return admin_sim_done(world->admin);
}

static size_t leader(void)
{
    UNIT_REQUIRE(world_leader(&w) != nullptr);
    return world_leader(&w)->number;
}

static void begin(void)
{
    struct world_options options = {
        .nodes = NODES, .flavour = FLAVOUR_MYSQL, .calm = true, .sick = true};
    failures = 0;
    world_make(&w, unit_seed(), &options);
    sim_on_failure(w.sim, note_failure, nullptr);
    source_sim_start(w.source);
    for (size_t i = 0; i < NODES; i++) {
        world_node_start(&w, i);
    }
    admin_sim_start(w.admin);
    UNIT_REQUIRE(world_until(&w, operator_is_done, SECONDS(60)));
    source_sim_load(w.source, SIZE_MAX);
    world_run(&w, SETTLING_TIME);
    first = leader();
    /* Of two equal voters, the one with the lower id is preferred. */
    second = first == 0 ? 1 : 0;
    third = NODES - first - second;
}

static void end(void)
{
    UNIT_UINT(failures, 0);
    world_free(&w);
}

/* ---- calls on the loop of a node ---- */

enum call { DRAIN, UNDRAIN, DRAIN_FOR, TRANSFER, MAY_DEMOTE, DEMOTE };

static struct {
    struct env_msg msg;
    struct cluster *cluster;
    enum call call;
    uint64_t value; /* seconds, or the id of a node */
    bool result;
} order;

static bool may_demote(struct cluster *c, uint64_t id)
{
    struct entry_member plan, wish = {.verb = MEMBER_PLAN, .id = id, .goal = MEMBER_STANDBY};
    struct errmsg em;
    return !cluster_plan_member(c, &wish, &plan, &em);
}

/* Leaves out the check, like a command that was accepted a moment before a drain. */
static void demote(struct cluster *c, uint64_t id)
{
    LOCAL_BUF(entry, ENTRY_MAX);
    entry_put_member(&entry,
                     &(struct entry_member){.verb = MEMBER_PLAN, .id = id, .goal = MEMBER_STANDBY});
    cluster_propose(c, &entry, nullptr, nullptr);
}

static void order_run(struct env_msg *)
{
    struct cluster *c = order.cluster;
    switch (order.call) {
    case DRAIN: cluster_drain(c, true); break;
    case UNDRAIN: cluster_drain(c, false); break;
    case DRAIN_FOR: cluster_drain_for(c, SECONDS(order.value)); break;
    case TRANSFER: order.result = !cluster_transfer(c, order.value); break;
    case MAY_DEMOTE: order.result = may_demote(c, order.value); break;
    case DEMOTE: demote(c, order.value); break;
    }
}

static bool call(size_t node, enum call what, uint64_t value)
{
    order.msg = (struct env_msg){.run = order_run};
    order.cluster = w.nodes[node].cluster;
    order.call = what;
    order.value = value;
    env_post(order.cluster->loop, &order.msg);
    world_run(&w, MILLISECONDS(20));
    return order.result;
}

static uint64_t term(void)
{
    return cluster_term(w.nodes[leader()].cluster);
}

/* ---- drained nodes ---- */

static void a_drained_leader_hands_the_lead_to_a_voter_that_is_not_drained(void)
{
    begin();
    uint64_t before = term();
    call(second, DRAIN, 0);
    call(first, DRAIN, 0);
    world_run(&w, SECONDS(1));
    UNIT_UINT(leader(), third);
    UNIT_UINT(term(), before + 1);

    call(third, DRAIN, 0);
    world_run(&w, SECONDS(10));
    UNIT_UINT(term(), before + 1); /* nobody else can lead */
    call(second, UNDRAIN, 0);
    world_run(&w, SECONDS(1));
    UNIT_UINT(leader(), second);
    end();
}

static void a_drained_voter_is_neither_elected_first_nor_a_successor(void)
{
    for (int killed = 0; killed < 2; killed++) {
        begin();
        uint64_t before = term();
        call(second, DRAIN, 0);
        if (killed) {
            sim_crash(w.node_hosts[first], SIM_KILL);
        } else {
            UNIT_TRUE(call(first, TRANSFER, 0));
        }
        world_run(&w, SECONDS(2));
        UNIT_UINT(leader(), third);
        UNIT_UINT(term(), before + 1);
        end();
    }
}

static void a_drained_voter_does_not_get_the_lead_for_its_speed(void)
{
    begin();
    uint64_t before = term();
    call(second, DRAIN, 0);
    sim_host_distance(w.node_hosts[first], MILLISECONDS(30));
    sim_host_distance(w.node_hosts[third], MILLISECONDS(30));
    world_run(&w, SECONDS(15));
    UNIT_UINT(term(), before);
    call(second, UNDRAIN, 0);
    world_run(&w, SECONDS(15));
    UNIT_UINT(leader(), second);
    end();
}

static void a_drained_node_leads_if_only_it_reaches_the_source(void)
{
    begin();
    call(second, DRAIN, 0);
    for (size_t i = 0; i < NODES; i++) {
        if (i != second) {
            sim_cut(w.sim, w.node_hosts[i], w.db);
            sim_cut(w.sim, w.db, w.node_hosts[i]);
        }
    }
    world_run(&w, SECONDS(5));
    UNIT_UINT(leader(), second);
    uint64_t before = term();
    world_run(&w, SECONDS(15));
    UNIT_UINT(term(), before);
    UNIT_TRUE(time_lt(time_sub(sim_now(w.sim), w.acked_at), SECONDS(1)));
    end();
}

/* Each time a node that is not drained leads, its disk hangs. */
static void the_lead_does_not_flap_between_a_drained_node_and_sick_ones(void)
{
    constexpr int SECONDS = 60;
    constexpr int MOVES_MOST = 10;
    begin();
    uint64_t before = term();
    call(first, DRAIN, 0);
    sim_host_distance(w.node_hosts[third], MILLISECONDS(40));
    call(third, DRAIN, 0);
    for (unsigned i = 0; i < SECONDS; i++) {
        if (world_leader(&w) && leader() == second) {
            sim_hang_disk(w.node_hosts[second], MILLISECONDS(950));
        }
        world_run(&w, SECONDS(1));
    }
    UNIT_TRUE(w.nodes[first].term > before + 1 && w.nodes[first].term <= before + MOVES_MOST);
    end();
}

static void a_drain_for_a_restart_ends_by_itself(void)
{
    begin();
    call(second, DRAIN_FOR, 2);
    UNIT_UINT(cluster_report_of(w.nodes[first].cluster, second + 1)->drain, DRAIN_RESTART);
    world_run(&w, SECONDS(4));
    UNIT_UINT(cluster_report_of(w.nodes[first].cluster, second + 1)->drain, DRAIN_NONE);
    end();
}

static void no_voter_leaves_if_the_majority_would_then_need_a_drained_one(void)
{
    begin();
    call(second, DRAIN, 0);
    UNIT_TRUE(!call(first, MAY_DEMOTE, third + 1));
    UNIT_TRUE(call(first, MAY_DEMOTE, second + 1));
    call(first, DEMOTE, third + 1);
    world_run(&w, SECONDS(2));
    UNIT_UINT(cluster_voters(w.nodes[first].cluster), 3);
    call(second, UNDRAIN, 0);
    world_run(&w, SECONDS(2));
    UNIT_UINT(cluster_voters(w.nodes[first].cluster), 2);
    end();
}

static bool leader_has_half_of_it(struct world *world)
{
    const struct state *state = cluster_state(world->nodes[first].cluster);
    return state->file.size - state->boundary > LARGE / 2;
}

/* The next leader would have to read the whole transaction again. */
static void the_lead_stays_during_a_large_transaction(void)
{
    begin();
    size_t before = source_sim_acked(w.source);
    UNIT_REQUIRE(source_sim_commit(w.source, HISTORY_ROWS, LARGE));
    UNIT_REQUIRE(world_until(&w, leader_has_half_of_it, SECONDS(60)));
    sim_cut(w.sim, w.db, w.node_hosts[first]);
    call(first, DRAIN, 0);
    world_run(&w, MILLISECONDS(300));
    UNIT_UINT(leader(), first);
    UNIT_TRUE(leader_has_half_of_it(&w));
    sim_heal(w.sim, w.db, w.node_hosts[first]);
    world_run(&w, SECONDS(5));
    UNIT_TRUE(leader() != first && source_sim_acked(w.source) > before);
    end();
}

UNIT_MAIN("drain", UNIT_TEST(a_drained_leader_hands_the_lead_to_a_voter_that_is_not_drained),
          UNIT_TEST(a_drained_voter_is_neither_elected_first_nor_a_successor),
          UNIT_TEST(a_drained_voter_does_not_get_the_lead_for_its_speed),
          UNIT_TEST(a_drained_node_leads_if_only_it_reaches_the_source),
          UNIT_TEST(the_lead_does_not_flap_between_a_drained_node_and_sick_ones),
          UNIT_TEST(a_drain_for_a_restart_ends_by_itself),
          UNIT_TEST(no_voter_leaves_if_the_majority_would_then_need_a_drained_one),
          UNIT_TEST(the_lead_stays_during_a_large_transaction))
