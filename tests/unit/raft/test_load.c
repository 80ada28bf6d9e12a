/* test_load: a busy cluster batches what no commit waits for, and an overloaded one keeps its
 * leader and says what is saturated. */
#include "tests/unit/unit.h"

#include "raft/cluster_impl.h"
#include "tests/sim/cluster_world.h"

#include <stdio.h>

static struct world w;
static struct world_node *leader, *near, *far; /* the two followers; `far` has the lower id */

static bool is_streaming(struct world *world)
{
    return admin_sim_done(world->admin) && source_sim_dumps(world->source) && world_leader(world);
}

static void begin(void)
{
    /* Some seeds make the simulator force log_compression on. This seed is never one of them. */
    world_make(&w, unit_seed() * WORLD_COMPRESSES_EVERY + 1,
               &(struct world_options){.nodes = 3, .flavour = FLAVOUR_MYSQL, .calm = true});
    sim_latency(w.sim, MICROSECONDS(50), MICROSECONDS(60));
    source_sim_load(w.source, 0);
    source_sim_start(w.source);
    for (size_t i = 0; i < 3; i++) {
        w.nodes[i].config.snapshot_bytes = w.nodes[i].config.keep_bytes = 0;
        sim_steady_disk(w.nodes[i].host);
        world_node_start(&w, i);
    }
    admin_sim_start(w.admin);
    UNIT_REQUIRE(world_until(&w, is_streaming, SECONDS(60)));
    leader = world_leader(&w);
    far = &w.nodes[leader->number == 0 ? 1 : 0];
    near = &w.nodes[leader->number == 2 ? 1 : 2];
    sim_host_distance(far->host, MICROSECONDS(200));
    world_run(&w, SECONDS(3));
}

static void end(void)
{
    cluster_check_files(&w);
    world_free(&w);
}

static void commit_steadily(unsigned count, struct duration interval)
{
    for (unsigned i = 0; i < count; i++) {
        source_sim_commit(w.source, HISTORY_ROWS, 300);
        world_run(&w, interval);
    }
}

/* Returns the time that one more commit takes. */
static struct duration commit_once(void)
{
    struct duration began = sim_now(w.sim);
    size_t count = w.history->n_txns + 1;
    source_sim_commit(w.source, HISTORY_ROWS, 300);
    while (source_sim_acked(w.source) < count) {
        UNIT_REQUIRE(time_lt(time_sub(sim_now(w.sim), began), SECONDS(10)));
        world_run(&w, MICROSECONDS(10));
    }
    return time_sub(sim_now(w.sim), began);
}

static uint64_t writes_of(const struct world_node *node)
{
    return cluster_log_writes(node->cluster)->count;
}

/* ---- batches ---- */

static void only_a_majority_gets_each_entry_at_once(void)
{
    begin();
    commit_steadily(1000, MICROSECONDS(300));
    printf("# %llu and %llu writes\n", (unsigned long long)writes_of(near),
           (unsigned long long)writes_of(far));
    UNIT_TRUE(writes_of(far) < writes_of(near) * 2 / 3);
    world_run(&w, MILLISECONDS(10));
    UNIT_UINT(core_applied(far->cluster->core), core_last(leader->cluster->core));
    end();
}

static void all_members_get_the_entries_of_a_single_client_at_once(void)
{
    begin();
    for (int i = 0; i < 300; i++) {
        (void)commit_once();
        world_run(&w, MICROSECONDS(700)); /* the far follower finishes its write */
    }
    printf("# %llu and %llu writes\n", (unsigned long long)writes_of(near),
           (unsigned long long)writes_of(far));
    UNIT_TRUE(writes_of(far) > writes_of(near) * 9 / 10);
    end();
}

static void the_other_follower_steps_in_when_a_disk_stalls(void)
{
    begin();
    commit_steadily(100, MICROSECONDS(300));
    sim_hang_disk(near->host, MILLISECONDS(200));
    UNIT_TRUE(time_lt(commit_once(), MILLISECONDS(5)));
    uint64_t before = writes_of(far);
    commit_steadily(300, MICROSECONDS(300)); /* that is the time of 45 batches */
    printf("# %llu writes\n", (unsigned long long)(writes_of(far) - before));
    UNIT_TRUE(writes_of(far) - before > 80);
    end();
}

static bool near_leads(struct world *)
{
    return cluster_leading(near->cluster);
}

/* The follower with the lower id asks for votes first, and the other one 100 ms later. */
static void a_shorter_log_does_not_delay_an_election(void)
{
    begin();
    sim_cut(w.sim, leader->host, far->host);
    commit_steadily(5, MILLISECONDS(1));
    sim_crash(leader->host, SIM_KILL);
    sim_reset(w.sim, leader->host, far->host);
    sim_heal_all(w.sim);
    UNIT_TRUE(world_until(&w, near_leads, MILLISECONDS(90)));
    end();
}

static void transactions_share_an_entry_while_the_leader_writes(void)
{
    begin();
    for (size_t i = 0; i < 3; i++) {
        sim_delay_disk(w.nodes[i].host, MILLISECONDS(2));
    }
    uint64_t entries = core_last(leader->cluster->core), writes = writes_of(leader);
    commit_steadily(1000, MICROSECONDS(300));
    entries = core_last(leader->cluster->core) - entries;
    writes = writes_of(leader) - writes;
    printf("# %llu entries in %llu writes\n", (unsigned long long)entries,
           (unsigned long long)writes);
    UNIT_TRUE(entries < writes + writes / 10);
    end();
}

/* ---- overload ---- */

/* Keeps 4 MiB waiting for ACKs, and returns what the leader called saturated at the end. */
static enum saturation overload(struct duration duration)
{
    constexpr int CLIENTS = 128;
    uint64_t term = core_term(leader->cluster->core);
    for (struct duration until = time_add(sim_now(w.sim), duration); time_lt(sim_now(w.sim), until);
         world_run(&w, MILLISECONDS(1))) {
        for (size_t n = w.history->n_txns - source_sim_acked(w.source); n < CLIENTS; n++) {
            source_sim_commit(w.source, HISTORY_ROWS, 32 << 10);
        }
    }
    UNIT_UINT(core_term(leader->cluster->core), term);
    return cluster_saturation(leader->cluster);
}

static void saturated_links_are_named(void)
{
    begin();
    commit_steadily(2000, MILLISECONDS(1));
    UNIT_INT(cluster_saturation(leader->cluster), SATURATED_NOTHING);
    sim_throttle(leader->host, 2 << 20);
    UNIT_INT(overload(SECONDS(10)), SATURATED_NETWORK);
    UNIT_INT(cluster_speed_of(near->cluster, leader->id)->saturation, SATURATED_NETWORK);
    world_run(&w, SECONDS(8));
    UNIT_INT(cluster_saturation(leader->cluster), SATURATED_NOTHING);
    end();
}

static bool another_leads(struct world *world)
{
    return world_leader(world) && world_leader(world) != leader;
}

/* A longer round trip under a moderate load is no queue. */
static void a_busy_leader_that_becomes_far_hands_over(void)
{
    begin();
    for (int i = 0; i < 15000 && !another_leads(&w); i++) {
        sim_host_distance(leader->host, i < 2000 ? DURATION_ZERO : MILLISECONDS(30));
        source_sim_commit(w.source, HISTORY_ROWS, 1500);
        world_run(&w, MILLISECONDS(1));
        UNIT_REQUIRE(!cluster_saturation(leader->cluster));
    }
    UNIT_TRUE(another_leads(&w));
    end();
}

static void a_saturated_disk_is_named(void)
{
    begin();
    for (size_t i = 0; i < 3; i++) {
        sim_delay_disk(w.nodes[i].host, MILLISECONDS(40));
    }
    commit_steadily(3000, MILLISECONDS(1));
    UNIT_INT(cluster_saturation(leader->cluster), SATURATED_NOTHING);
    UNIT_INT(overload(SECONDS(3)), SATURATED_DISK);
    UNIT_TIME(store_rest_after(cluster_store(leader->cluster), MILLISECONDS(1)), MILLISECONDS(3));
    end();
}

UNIT_MAIN("load", UNIT_TEST(only_a_majority_gets_each_entry_at_once),
          UNIT_TEST(all_members_get_the_entries_of_a_single_client_at_once),
          UNIT_TEST(the_other_follower_steps_in_when_a_disk_stalls),
          UNIT_TEST(a_shorter_log_does_not_delay_an_election),
          UNIT_TEST(transactions_share_an_entry_while_the_leader_writes),
          UNIT_TEST(saturated_links_are_named),
          UNIT_TEST(a_busy_leader_that_becomes_far_hands_over),
          UNIT_TEST(a_saturated_disk_is_named))
