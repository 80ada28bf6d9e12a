/* cluster_sick.c: slow and hung disks, far nodes, and a leader that loses the source. These runs
 * check progress: one client commits all the time, and each trouble has a limit for its pause, and
 * for who leads afterwards.
 *
 * Each trouble begins in a healthy cluster and leaves one behind. With --fate N, a run has only
 * trouble number N. */
#include "tests/sim/cluster_world.h"

#include "node/status/problems.h"
#include "node/daemon.h"

#include <inttypes.h>

constexpr int TROUBLES_IN_A_RUN = 3;

static size_t leader_number(struct world *w)
{
    struct world_node *leader = world_leader(w);
    if (!leader) {
        sim_fail(w->sim, "nobody leads");
    }
    return leader->number;
}

static size_t any_follower(struct world *w)
{
    return (leader_number(w) + 1 + (size_t)rng_below(w->rng, w->n_nodes - 1)) % w->n_nodes;
}

static uint64_t leader_term(struct world *w)
{
    return cluster_term(w->nodes[leader_number(w)].cluster);
}

/* Runs the world, and checks that the source never waits longer than `most_ms` for its next ACK. */
static void expect_commits(struct world *w, uint64_t for_ms, uint64_t most_ms, const char *trouble)
{
    w->longest_pause = DURATION_ZERO;
    world_run(w, MILLISECONDS(for_ms));
    struct duration open = time_sub(sim_now(w->sim), w->acked_at);
    uint64_t pause_ms = duration_ms(time_max(open, w->longest_pause));
    sim_note(w->sim, "%s: commits paused for %" PRIu64 " ms", trouble, pause_ms);
    if (pause_ms > most_ms) {
        sim_fail(w->sim, "%s: commits paused for %" PRIu64 " ms; %" PRIu64 " are allowed", trouble,
                 pause_ms, most_ms);
    }
}

static void expect(struct world *w, bool holds, const char *otherwise)
{
    if (!holds) {
        sim_fail(w->sim, "%s", otherwise);
    }
}

static bool leader_reports(struct world *w, enum problem_kind kind)
{
    LOCAL_PROBLEMS(list);
    problems_find_of_cluster(daemon_control(w->nodes[leader_number(w)].cluster->owner), &list);
    const struct problem *p = list.first;
    while (p && p->kind != kind) {
        p = p->next;
    }
    return p != nullptr;
}

/* ---- disks ---- */

static void leaders_disk_hangs(struct world *w)
{
    struct sim_host *host = w->node_hosts[leader_number(w)];
    uint64_t loop_calls = sim_loop_file_calls(host);
    sim_hang_disk(host, SECONDS(6));
    expect_commits(w, 5000, 1500, "the leader's disk hangs");
    expect(w, leader_reports(w, PROBLEM_disk_hangs), "the hung disk is not a problem");
    expect(w, sim_loop_file_calls(host) == loop_calls, "the old leader's loop waits for its disk");
}

static void leaders_disk_is_slow(struct world *w)
{
    size_t slow = leader_number(w);
    sim_delay_disk(w->node_hosts[slow], MILLISECONDS(200));
    expect_commits(w, 5000, 1500, "the leader's disk is slow");
    expect(w, leader_number(w) != slow, "the node with the slow disk still leads");
    expect(w, leader_reports(w, PROBLEM_disk_slow), "the slow disk is not a problem");
}

static void followers_disk_is_sick(struct world *w)
{
    uint64_t term = leader_term(w);
    struct sim_host *host = w->node_hosts[any_follower(w)];
    sim_hang_disk(host, rng_duration(w->rng, DURATION_ZERO, SECONDS(5)));
    sim_delay_disk(host, rng_duration(w->rng, DURATION_ZERO, MILLISECONDS(500)));
    expect_commits(w, 6000, 500, "a follower's disk is sick");
    expect(w, leader_term(w) == term, "a follower's disk has caused an election");
}

static bool no_entry_is_in_flight(struct world *w)
{
    return !cluster_proposals_in_flight(w->nodes[leader_number(w)].cluster);
}

/* The stall begins between two commits. If the followers had just begun their writes and the leader
 * had not, only its disk would seem to hang, and it would be right to hand over. */
static void all_disks_stall(struct world *w)
{
    uint64_t term = leader_term(w);
    expect(w, world_until(w, no_entry_is_in_flight, SECONDS(1)), "an entry is always in flight");
    for (unsigned i = 0; i < w->n_nodes; i++) {
        sim_hang_disk(w->node_hosts[i],
                      time_add(SECONDS(5), rng_duration(w->rng, DURATION_ZERO, MILLISECONDS(100))));
    }
    world_run(w, MILLISECONDS(4500));
    expect(w, leader_reports(w, PROBLEM_commits_stalled), "the waiting commits are not a problem");
    expect_commits(w, 5000, 5600, "all disks stall");
    for (unsigned i = 0; i < w->n_nodes; i++) {
        sim_delay_disk(w->node_hosts[i], MILLISECONDS(200));
    }
    expect_commits(w, 8000, 3000, "all disks are slow");
    expect(w, leader_term(w) == term, "trouble of all disks has caused an election");
}

/* As on shared storage. The election and the first commit after it need a dozen slow writes. */
static void leader_hangs_and_others_are_slow(struct world *w)
{
    uint64_t slow_ms = rng_between(w->rng, 300, 1200), term = leader_term(w);
    size_t leader = leader_number(w);
    for (unsigned i = 0; i < w->n_nodes; i++) {
        sim_delay_disk(w->node_hosts[i], MILLISECONDS(slow_ms));
    }
    sim_hang_disk(w->node_hosts[leader], SECONDS(22));
    expect_commits(w, 22000, 3000 + 14 * slow_ms, "the leader hangs, and all other disks are slow");
    expect(w, leader_term(w) <= term + 2, "the elections do not wait for the slow disks");
}

/* The healthy nodes are too few to elect one of them.
 *
 * The followers' disks hang first. Otherwise they might just have stored an entry that the leader
 * has not, and the leader could not tell this from a hang of its own disk alone. */
static void half_of_the_disks_hang(struct world *w)
{
    uint64_t term = leader_term(w);
    size_t leader = leader_number(w);
    const struct duration head_start =
        MILLISECONDS(250); /* longer than two slow writes of the leader */
    for (unsigned i = 1; i <= w->n_nodes / 2; i++) {
        sim_hang_disk(w->node_hosts[(leader + i) % w->n_nodes], time_add(head_start, SECONDS(8)));
    }
    world_run(w, head_start);
    sim_hang_disk(w->node_hosts[leader], SECONDS(8));
    expect_commits(w, 10000, 8600, "the disks of a majority hang");
    expect(w, leader_term(w) == term, "the lead has moved although no majority could write");
}

/* The worst case for flapping: the disk is slow on whichever node leads. */
static void slowness_follows_the_leader(struct world *w)
{
    constexpr int SECONDS = 300;
    constexpr int MOVES_OF_A_NODE = 5;
    uint64_t term = leader_term(w);
    source_sim_options(w->source)->think_time = MILLISECONDS(600);
    for (unsigned s = 0; s < SECONDS; s++) {
        struct world_node *leader = world_leader(w);
        for (unsigned i = 0; i < w->n_nodes; i++) {
            sim_delay_disk(w->node_hosts[i],
                           &w->nodes[i] == leader ? MILLISECONDS(100) : DURATION_ZERO);
        }
        world_run(w, SECONDS(1));
    }
    source_sim_options(w->source)->think_time = MILLISECONDS(100);
    uint64_t moves = w->nodes[0].term - term;
    sim_note(w->sim, "the lead has moved %" PRIu64 " times", moves);
    expect(w, moves <= MOVES_OF_A_NODE * w->n_nodes, "the lead flaps");
}

/* ---- the source ---- */

static void cut_from_source(struct world *w, size_t i)
{
    sim_cut(w->sim, w->node_hosts[i], w->db);
    sim_cut(w->sim, w->db, w->node_hosts[i]);
}

static void leader_loses_the_source(struct world *w)
{
    cut_from_source(w, leader_number(w));
    expect_commits(w, 6000, 2500, "the leader is cut from the source");
}

static void all_lose_the_source(struct world *w)
{
    uint64_t term = leader_term(w);
    for (unsigned i = 0; i < w->n_nodes; i++) {
        cut_from_source(w, i);
    }
    world_run(w, rng_duration(w->rng, SECONDS(1), MILLISECONDS(2500)));
    sim_heal_all(w->sim);
    expect_commits(w, 3000, 3500, "the source stalls");
    expect(w, leader_term(w) == term, "a stall of the source has caused an election");
}

/* ---- distance ---- */

/* Puts as many followers far away as a majority can do without. Returns the round trip in ms. */
static uint64_t move_minority_away(struct world *w, bool *far)
{
    uint64_t round_trip_ms = rng_between(w->rng, 30, 150);
    for (unsigned n = 0; n < w->n_nodes / 2;) {
        size_t i = any_follower(w);
        n += !far[i];
        far[i] = true;
        sim_host_distance(w->node_hosts[i], duration_div(MILLISECONDS(round_trip_ms), 2));
    }
    sim_note(w->sim, "a round trip to the far nodes takes %" PRIu64 " ms", round_trip_ms);
    expect_commits(w, 12000, 500, "a minority is far away");
    return round_trip_ms;
}

static void near_leader_is_killed(struct world *w)
{
    bool far[WORLD_NODES] = {false};
    uint64_t round_trip_ms = move_minority_away(w, far);
    sim_crash(w->node_hosts[leader_number(w)], SIM_KILL);
    expect_commits(w, 10000, 1500 + 10 * round_trip_ms, "the near leader is killed");
    expect(w, !far[leader_number(w)], "a far node leads");
}

static void leader_is_far(struct world *w)
{
    size_t far = leader_number(w);
    uint64_t round_trip_ms = rng_between(w->rng, 30, 150);
    sim_host_distance(w->node_hosts[far], duration_div(MILLISECONDS(round_trip_ms), 2));
    expect_commits(w, 10000, 1500, "the leader is far away");
    expect(w, leader_number(w) != far, "the far node still leads");
}

static void far_member_gets_much(struct world *w)
{
    bool far[WORLD_NODES] = {false};
    size_t i = 0;
    (void)move_minority_away(w, far);
    while (!far[i]) {
        i++;
    }
    const struct cluster *c = w->nodes[i].cluster;
    uint64_t received = sim_host_received(w->node_hosts[i]), stored = cluster_log_bytes(c).stored;
    source_sim_commit(w->source, HISTORY_ROWS, 6 << 20);
    world_run(w, SECONDS(8));
    received = sim_host_received(w->node_hosts[i]) - received;
    stored = cluster_log_bytes(c).stored - stored;
    sim_note(w->sim, "a far member got %" PRIu64 " bytes for %" PRIu64, received, stored);
    /* with a very short log it fetches files instead */
    expect(w,
           w->nodes[i].config.snapshot_bytes ||
               (stored > 1 << 19 && received < stored + stored / 10 + (256 << 10)),
           "a far member does not get each entry once");
}

/* ---- a run ---- */

static void recover(struct world *w)
{
    for (unsigned i = 0; i < w->n_nodes; i++) {
        sim_delay_disk(w->node_hosts[i], DURATION_ZERO);
        sim_host_distance(w->node_hosts[i], DURATION_ZERO);
    }
    cluster_heal(w);
    world_run(w, SECONDS(8));
    /* Long enough for a node that has given the lead away twice, and has got it back. */
    expect_commits(w, 14000, 500, "all is well");
    expect(w,
           !leader_reports(w, PROBLEM_disk_hangs) && !leader_reports(w, PROBLEM_disk_slow) &&
               !leader_reports(w, PROBLEM_commits_stalled),
           "a problem has not ended");
}

void cluster_sicknesses(struct world *w)
{
    static void (*const troubles[])(struct world *w) = {leaders_disk_hangs,
                                                        leaders_disk_is_slow,
                                                        followers_disk_is_sick,
                                                        all_disks_stall,
                                                        leader_loses_the_source,
                                                        all_lose_the_source,
                                                        near_leader_is_killed,
                                                        leader_is_far,
                                                        far_member_gets_much,
                                                        half_of_the_disks_hang,
                                                        leader_hangs_and_others_are_slow,
                                                        slowness_follows_the_leader};
    size_t n = sizeof troubles / sizeof *troubles;
    source_sim_load(w->source, SIZE_MAX);
    for (unsigned i = 0; i < (w->fate ? 1 : TROUBLES_IN_A_RUN); i++) {
        /* the last trouble leaves long holds behind, so it can only end a run */
        size_t choices = i + 1 < TROUBLES_IN_A_RUN ? n - 1 : n;
        recover(w);
        troubles[w->fate ? (w->fate - 1) % n : rng_below(w->rng, choices)](w);
    }
    for (unsigned i = 0; i < w->n_nodes; i++) {
        sim_delay_disk(w->node_hosts[i], DURATION_ZERO);
        sim_host_distance(w->node_hosts[i], DURATION_ZERO);
    }
}
