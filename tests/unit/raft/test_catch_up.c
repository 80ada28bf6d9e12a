/* test_catch_up: a member returns while the leader replaces its snapshot, and drops its log, faster
 * than that member can fetch and install one. */
#include "tests/unit/unit.h"

#include "protocol/base/mem.h"
#include "raft/cluster_impl.h"
#include "raft/core/io_impl.h"
#include "tests/sim/cluster_world.h"

#include <stdio.h>

/* Each entry counts as 4 KiB. So there is a snapshot every 32 ms, and the log lasts 128 ms. */
constexpr struct duration ENTRY_TIME = MILLISECONDS(2);
constexpr int SNAPSHOT_ENTRIES = 16;
constexpr int KEEP_ENTRIES = 64;
constexpr int ENTRY_BYTES = 4096;

static struct world w;
static struct world_node *leader, *away;
static uint64_t longest_log; /* entries in the leader's memory */

static void propose_noop(struct env_msg *msg)
{
    LOCAL_BUF(b, ENTRY_MAX);
    entry_noop(&b);
    if (leader) {
        cluster_propose(leader->cluster, &b, nullptr, nullptr);
    }
    mem_free(msg);
}

static uint64_t log_entries(void)
{
    return leader->cluster->state->index - leader->cluster->rio->first_index;
}

static void write_on(void *arg)
{
    if (!leader) {
        return;
    }
    env_post(leader->cluster->loop, MEM_NEW(struct env_msg, .run = propose_noop));
    longest_log = log_entries() > longest_log ? log_entries() : longest_log;
    sim_after(w.sim, ENTRY_TIME, write_on, arg);
}

static bool somebody_leads(struct world *world)
{
    return world_leader(world) != nullptr;
}

static void begin_level(void)
{
    world_make(&w, unit_seed(),
               &(struct world_options){.nodes = 3, .flavour = FLAVOUR_MYSQL, .calm = true});
    for (size_t i = 0; i < 3; i++) {
        w.nodes[i].config.snapshot_bytes = SNAPSHOT_ENTRIES * ENTRY_BYTES;
        w.nodes[i].config.keep_bytes = KEEP_ENTRIES * ENTRY_BYTES;
        world_node_start(&w, i);
    }
    UNIT_REQUIRE(world_until(&w, somebody_leads, SECONDS(20)));
    world_run(&w, SECONDS(2));
    leader = world_leader(&w);
    away = &w.nodes[(leader->number + 1) % 3];
}

/* Leaves a follower that has missed a second of the log, and is 30 ms away. */
static void begin(void)
{
    begin_level();
    sim_crash(away->host, SIM_KILL);
    sim_host_distance(away->host, MILLISECONDS(30));
    longest_log = 0;
    write_on(nullptr);
    world_run(&w, SECONDS(1));
}

/* The writes must have ended before the nodes are freed. */
static void end(void)
{
    leader = nullptr;
    world_run(&w, duration_mul(ENTRY_TIME, 2));
    world_free(&w);
}

static bool is_close(struct world *)
{
    return away->cluster &&
           away->cluster->state->index + KEEP_ENTRIES > leader->cluster->state->index;
}

static void a_member_returns_under_load(void)
{
    begin();
    sim_delay_disk(away->host, MILLISECONDS(5));
    world_node_start(&w, away->number);
    UNIT_TRUE(world_until(&w, is_close, SECONDS(10)));
    printf("# %u snapshots installed\n", w.installs);
    UNIT_TRUE(w.installs == 1);
    end();
}

/* The member needs longer for an installation than even the longer log lasts. */
static void the_log_that_stays_for_it_is_bounded(void)
{
    begin();
    sim_steady_disk(leader->host); /* the log also grows while the leader's own snapshot is late */
    sim_delay_disk(away->host, MILLISECONDS(150));
    world_node_start(&w, away->number);
    world_run(&w, SECONDS(15));
    printf("# the log had up to %llu entries\n", (unsigned long long)longest_log);
    UNIT_TRUE(longest_log > 4 * KEEP_ENTRIES && longest_log < 10 * KEEP_ENTRIES);
    sim_crash(away->host, SIM_KILL);
    world_run(&w, SECONDS(4));
    printf("# and %llu without that member\n", (unsigned long long)log_entries());
    UNIT_TRUE(log_entries() < 3 * KEEP_ENTRIES);
    end();
}

static bool is_installing(struct world *)
{
    return away->cluster && away->cluster->rio->put.busy && away->cluster->rio->put.replaces_log;
}

static bool has_ended(struct world *)
{
    return !sim_host_process(away->host);
}

/* A node closes storage and its connections before libraft, which knows nothing of that yet. */
static void a_member_is_stopped_while_it_installs(void)
{
    begin();
    sim_delay_disk(away->host, MILLISECONDS(5));
    world_node_start(&w, away->number);
    UNIT_REQUIRE(world_until(&w, is_installing, SECONDS(10)));
    rio_set_store(away->cluster->rio,
                  nullptr); /* as cluster_close does, if the rest of it is slow */
    world_run(&w, MILLISECONDS(300));
    sim_stop(away->host);
    UNIT_TRUE(world_until(&w, has_ended, SECONDS(10)));
    world_node_start(&w, away->number);
    UNIT_TRUE(world_until(&w, is_close, SECONDS(20)));
    end();
}

static bool is_match_kept;

/* The first refusal makes libraft probe at the member's last entry, and the second one refuses that
 * entry. */
static void refuse_twice(struct env_msg *msg)
{
    struct cluster *c = leader->cluster;
    uint64_t match = core_match(c->core, away->id);
    for (uint64_t rejected = match + 1; rejected >= match; rejected--) {
        struct raft_message m = {.type = RAFT_APPEND_ENTRIES_RESULT,
                                 .server_id = away->id,
                                 .server_address = cluster_server(c, away->id)->address};
        m.append_entries_result = (struct raft_append_entries_result){
            .term = core_term(c->core), .rejected = rejected, .last_log_index = rejected - 1};
        rio_receive(c->rio, &m);
    }
    is_match_kept = core_match(c->core, away->id) == match;
    mem_free(msg);
}

/* A member does that while it installs a snapshot. */
static void a_member_refuses_what_it_has_acknowledged(void)
{
    begin_level();
    sim_cut(w.sim, away->host, leader->host);
    env_post(leader->cluster->loop, MEM_NEW(struct env_msg, .run = refuse_twice));
    world_run(&w, MILLISECONDS(10));
    UNIT_TRUE(is_match_kept);
    end();
}

UNIT_MAIN("catch_up", UNIT_TEST(a_member_refuses_what_it_has_acknowledged),
          UNIT_TEST(a_member_returns_under_load), UNIT_TEST(a_member_is_stopped_while_it_installs),
          UNIT_TEST(the_log_that_stays_for_it_is_bounded))
