/* test_cost: the leader compresses entries only where that pays, and a commit needs no more entries
 * and messages than necessary. */
#include "tests/unit/unit.h"

#include "raft/cluster_impl.h"
#include "tests/sim/cluster_world.h"

#include <stdio.h>

static struct world w;
static struct world_node *leader, *follower;

static bool is_streaming(struct world *world)
{
    return admin_sim_done(world->admin) && source_sim_dumps(world->source) && world_leader(world);
}

static void begin(void)
{
    /* With such a seed, the world leaves log_compression at its default. */
    world_make(&w, unit_seed() * WORLD_COMPRESSES_EVERY + 1,
               &(struct world_options){.nodes = 3, .flavour = FLAVOUR_MYSQL, .calm = true});
    sim_latency(w.sim, 50000, 60000);
    source_sim_load(w.source, 0);
    source_sim_start(w.source);
    for (size_t i = 0; i < 3; i++) {
        w.nodes[i].config.snapshot_bytes = w.nodes[i].config.keep_bytes = 0;
        sim_steady_disk(w.nodes[i].host);
        world_node_start(&w, i);
    }
    admin_sim_start(w.admin);
    UNIT_REQUIRE(world_until(&w, is_streaming, 60 * ENV_S));
    world_run(&w, 3 * ENV_S);
    leader = world_leader(&w);
    follower = &w.nodes[(leader->number + 1) % 3];
}

static bool all_is_acknowledged(struct world *world)
{
    return source_sim_acked(world->source) == world->history->n_txns;
}

/* Commits so many megabytes, of which about half can be compressed. Returns the bytes saved. */
static uint64_t saved_of(unsigned megabytes)
{
    struct cluster_log_bytes before = cluster_log_bytes(leader->cluster);
    for (unsigned i = 0; i < 32 * megabytes; i++) {
        source_sim_commit(w.source, HISTORY_ROWS, 32 << 10);
    }
    world_run(&w, ENV_MS);
    UNIT_REQUIRE(world_until(&w, all_is_acknowledged, 60 * ENV_S));
    struct cluster_log_bytes after = cluster_log_bytes(leader->cluster);
    return (after.raw - before.raw) - (after.stored - before.stored);
}

static void slow_disks_get_compressed_entries(void)
{
    begin();
    UNIT_UINT(saved_of(24), 0);
    for (size_t i = 0; i < 3; i++) {
        sim_delay_disk(w.nodes[i].host, 100 * ENV_MS);
    }
    UNIT_TRUE(saved_of(32) > 4 << 20);
    for (size_t i = 0; i < 3; i++) {
        sim_delay_disk(w.nodes[i].host, 0);
    }
    (void)saved_of(80);       /* the average needs that long to forget */
    world_run(&w, 3 * ENV_S); /* both followers catch up */
    UNIT_UINT(saved_of(8), 0);
    cluster_check_files(&w);
    world_free(&w);
}

static void a_slow_follower_gets_compressed_entries(void)
{
    begin();
    sim_delay_disk(follower->host, 400 * ENV_MS);
    UNIT_TRUE(saved_of(48) > 4 << 20);
    world_free(&w);
}

static void a_far_follower_gets_compressed_entries(void)
{
    begin();
    sim_host_distance(follower->host, 20 * ENV_MS);
    world_run(&w, 8 * ENV_S);
    UNIT_TRUE(saved_of(1) > 128 << 10);
    world_free(&w);
}

/* Each write to the log takes as long as twenty transactions need to arrive. */
static void transactions_share_an_entry_while_the_log_is_written(void)
{
    enum { WRITES = 50, WRITE_MS = 10 };
    begin();
    for (size_t i = 0; i < 3; i++) {
        sim_delay_disk(w.nodes[i].host, WRITE_MS * ENV_MS);
    }
    uint64_t before = cluster_state(leader->cluster)->index;
    for (unsigned i = 0; i < 20 * WRITES; i++) {
        source_sim_commit(w.source, HISTORY_ROWS, 100);
        world_run(&w, WRITE_MS * ENV_MS / 20);
    }
    uint64_t entries = cluster_state(leader->cluster)->index - before;
    printf("# %llu entries\n", (unsigned long long)entries);
    UNIT_TRUE(entries <= WRITES + 2);
    world_free(&w);
}

/* The far majority needs much longer than the leader's disk, which must not wait for it. */
static void entries_overlap_on_the_way_to_a_far_majority(void)
{
    enum { TRIP_MS = 8 };
    begin();
    for (size_t i = 0; i < 3; i++) {
        sim_host_distance(w.nodes[i].host, &w.nodes[i] == leader ? 0 : TRIP_MS * ENV_MS / 2);
    }
    uint64_t before = core_last(leader->cluster->core);
    source_sim_commit(w.source, HISTORY_ROWS, 100);
    sim_delay_disk(leader->host, 2 * ENV_MS);
    world_run(&w, ENV_MS);
    source_sim_commit(w.source, HISTORY_ROWS, 100); /* it arrives during the first one's write */
    world_run(&w, (TRIP_MS - 2) * ENV_MS);
    UNIT_UINT(cluster_state(leader->cluster)->index, before);
    UNIT_UINT(core_last(leader->cluster->core), before + 2);
    world_free(&w);
}

static void a_follower_answers_once_for_a_commit(void)
{
    enum { COMMITS = 200, ANSWER_BYTES = MESSAGE_HEAD + 24 };
    begin();
    uint64_t before = sim_host_received(leader->host),
             written = history_newest(w.history)->bytes.len;
    for (unsigned i = 0; i < COMMITS; i++) {
        source_sim_commit(w.source, HISTORY_ROWS, 1);
        world_run(&w, 8 * ENV_MS);
    }
    written = history_newest(w.history)->bytes.len - written;
    uint64_t others = (sim_host_received(leader->host) - before - written) / COMMITS;
    printf("# %llu bytes for each commit besides its events\n", (unsigned long long)others);
    UNIT_TRUE(others < 4 * ANSWER_BYTES);
    world_free(&w);
}

UNIT_MAIN("cost", UNIT_TEST(slow_disks_get_compressed_entries),
          UNIT_TEST(a_slow_follower_gets_compressed_entries),
          UNIT_TEST(a_far_follower_gets_compressed_entries),
          UNIT_TEST(transactions_share_an_entry_while_the_log_is_written),
          UNIT_TEST(entries_overlap_on_the_way_to_a_far_majority),
          UNIT_TEST(a_follower_answers_once_for_a_commit))
