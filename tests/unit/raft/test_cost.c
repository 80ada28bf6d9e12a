/* test_cost: the leader compresses entries only where that pays, and a commit needs no more
 * messages than necessary. */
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
    world_run(&w, SECONDS(3));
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
    world_run(&w, MILLISECONDS(1));
    UNIT_REQUIRE(world_until(&w, all_is_acknowledged, SECONDS(60)));
    world_run(&w, SECONDS(3)); /* all nodes catch up; another one may lead now */
    struct cluster_log_bytes after = cluster_log_bytes(leader->cluster);
    printf("# %llu of %llu bytes stored\n", (unsigned long long)(after.stored - before.stored),
           (unsigned long long)(after.raw - before.raw));
    return (after.raw - before.raw) - (after.stored - before.stored);
}

/* Even with fast disks, a follower may be behind for a few entries. */
static void slow_disks_get_compressed_entries(void)
{
    begin();
    UNIT_TRUE(saved_of(24) < 2 << 20);
    for (size_t i = 0; i < 3; i++) {
        sim_delay_disk(w.nodes[i].host, MILLISECONDS(150));
    }
    UNIT_TRUE(saved_of(64) > 4 << 20);
    for (size_t i = 0; i < 3; i++) {
        sim_delay_disk(w.nodes[i].host, DURATION_ZERO);
    }
    (void)saved_of(104); /* the average needs that long to forget */
    UNIT_TRUE(saved_of(24) < 2 << 20);
    cluster_check_files(&w);
    world_free(&w);
}

/* Commits one transaction of that size at a time. Returns the bytes saved. */
static uint64_t saved_of_single(unsigned count, size_t bytes)
{
    struct cluster_log_bytes before = cluster_log_bytes(leader->cluster);
    for (unsigned i = 0; i < count; i++) {
        source_sim_commit(w.source, HISTORY_ROWS, bytes);
        world_run(&w, MICROSECONDS(100));
        UNIT_REQUIRE(world_until(&w, all_is_acknowledged, SECONDS(60)));
    }
    struct cluster_log_bytes after = cluster_log_bytes(leader->cluster);
    return (after.raw - before.raw) - (after.stored - before.stored);
}

static void a_single_client_gains_too(void)
{
    begin();
    for (size_t i = 0; i < 3; i++) {
        sim_delay_disk(w.nodes[i].host, MILLISECONDS(2));
    }
    UNIT_TRUE(saved_of_single(40, 96 << 10) > 512 << 10);
    world_free(&w);
}

static void compression_ends_after_one_slow_write(void)
{
    begin();
    sim_hang_disk(leader->host, MILLISECONDS(150));
    UNIT_TRUE(saved_of_single(20, 400 << 10) > 0);
    (void)saved_of_single(100, 400 << 10);
    UNIT_UINT(saved_of_single(10, 400 << 10), 0);
    world_free(&w);
}

/* All its entries are queued before the first one shows that the disks are slow. */
static void the_first_large_event_is_compressed(void)
{
    begin();
    for (size_t i = 0; i < 3; i++) {
        sim_delay_disk(w.nodes[i].host, MILLISECONDS(150));
    }
    UNIT_TRUE(saved_of_single(1, 6 << 20) > 512 << 10);
    world_free(&w);
}

/* The majority is fast, so the entries stay small. */
static void a_slow_follower_gets_compressed_entries(void)
{
    begin();
    sim_delay_disk(follower->host, MILLISECONDS(900));
    UNIT_TRUE(saved_of_single(1200, 32 << 10) > 1 << 20);
    world_free(&w);
}

static void a_far_follower_gets_compressed_entries(void)
{
    begin();
    sim_host_distance(follower->host, MILLISECONDS(20));
    world_run(&w, SECONDS(8));
    UNIT_TRUE(saved_of(16) > 2 << 20);
    world_free(&w);
}

static void a_follower_answers_once_for_a_commit(void)
{
    constexpr int COMMITS = 200;
    constexpr int ANSWER_BYTES = MESSAGE_HEAD + 24;
    begin();
    uint64_t before = sim_host_received(leader->host),
             written = history_newest(w.history)->bytes.len;
    for (unsigned i = 0; i < COMMITS; i++) {
        source_sim_commit(w.source, HISTORY_ROWS, 1);
        world_run(&w, MILLISECONDS(8));
    }
    written = history_newest(w.history)->bytes.len - written;
    uint64_t others = (sim_host_received(leader->host) - before - written) / COMMITS;
    printf("# %llu bytes for each commit besides its events\n", (unsigned long long)others);
    UNIT_TRUE(others < 4 * ANSWER_BYTES);
    world_free(&w);
}

UNIT_MAIN("cost", UNIT_TEST(slow_disks_get_compressed_entries),
          UNIT_TEST(a_single_client_gains_too), UNIT_TEST(the_first_large_event_is_compressed),
          UNIT_TEST(compression_ends_after_one_slow_write),
          UNIT_TEST(a_slow_follower_gets_compressed_entries),
          UNIT_TEST(a_far_follower_gets_compressed_entries),
          UNIT_TEST(a_follower_answers_once_for_a_commit))
