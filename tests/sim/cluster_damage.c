/* cluster_damage.c: disks of a cluster of three lose data that they had synced.
 *
 * Each story begins and ends with a healthy cluster. cluster_check.c fails the run if a leader
 * lacks an acknowledged transaction, and the replicas check every byte that they get. The stories
 * add when there has to be a leader, and that the nodes repair their files. */
#include "tests/sim/cluster_world.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "raft/wal/wal_format.h"
#include "tests/sim/disk.h"

#include <stdio.h>
#include <string.h>

constexpr int PATH_SIZE = 128;
constexpr struct duration ELECTION_LIMIT = SECONDS(15);
constexpr int REPAIR_S = 120;

struct roles { /* numbers of the nodes */
    size_t leader, holder, third;
};

/* ---- files ---- */

struct choice {
    struct rng *rng; /* NULL: choose the last file */
    const char *dir, *prefix;
    char path[PATH_SIZE];
    uint64_t n;
};

static void consider_file(void *arg, const char *name)
{
    struct choice *c = arg;
    if (!strncmp(name, c->prefix, strlen(c->prefix)) && !strstr(name, ".tmp") &&
        (!c->rng || !rng_below(c->rng, ++c->n))) {
        snprintf(c->path, sizeof c->path, "%.60s/%.60s", c->dir, name);
    }
}

static struct choice choose_file(struct sim_host *host, const char *dir, const char *prefix,
                                 struct rng *rng)
{
    struct choice c = {.rng = rng, .dir = dir, .prefix = prefix};
    (void)disk_list(sim_host_disk(host), dir, consider_file, &c);
    return c;
}

static void delete_file(struct world *w, struct sim_host *host, const struct choice *file)
{
    sim_note(w->sim, "%s loses %s", sim_host_name(host), file->path);
    (void)disk_unlink(sim_host_disk(host), file->path, sim_now(w->sim));
    (void)disk_sync_dir(sim_host_disk(host), file->dir, sim_now(w->sim));
}

/* Deletes the file, flips a bit at `at`, or zeroes up to `n` bytes from there. */
static void damage_file(struct world *w, size_t i, const struct choice *file,
                        const struct buf *bytes, size_t at, size_t n, bool may_delete)
{
    struct sim_host *host = w->node_hosts[i];
    /* The simulated disk cannot delete a file between the calls of one callback. */
    uint64_t how = rng_below(w->rng, sim_host_process(host) || !may_delete ? 2 : 3);
    ledger_damaged(w->ledger, i);
    w->rots++;
    if (how == 2) {
        delete_file(w, host, file);
        return;
    }
    sim_note(w->sim, "node%zu: %s in %s at %zu", i + 1, how ? "zeros" : "a bit changes", file->path,
             at);
    for (size_t k = at; k < bytes->len && k - at < (how ? n : 1); k++) {
        if (!how || bytes->data[k]) {
            (void)disk_flip(sim_host_disk(host), file->path, k, how ? bytes->data[k] : 4);
        }
    }
}

/* Reads the newest segment, and returns the offset of its last write. */
static size_t find_last_write(struct world *w, size_t i, struct choice *file, struct buf *b)
{
    struct wal_header header;
    size_t last = 0;
    *file = choose_file(w->node_hosts[i], "/data/raft", "wal-", nullptr);
    CHECK(!sim_host_read(w->node_hosts[i], file->path, b) &&
          wal_header_get(b->data, b->len, &header));
    for (size_t at = ENV_BLOCK; at < b->len; at += ENV_BLOCK) {
        struct cur c = cur_of(b->data + at, ENV_BLOCK);
        bool is_record = cur_u32(&c) == WAL_RECORD_MAGIC;
        cur_skip(&c, 8);
        last = is_record && cur_u64(&c) == header.epoch ? at : last;
    }
    return last;
}

/* The disk has reported the last write as synced, and returns what the block had before. */
static void forget_last_write(struct world *w, size_t i)
{
    struct choice file;
    LOCAL_BUF(b, WAL_SEGMENT);
    size_t last = find_last_write(w, i, &file, &b);
    ledger_damaged(w->ledger, i);
    w->rots++;
    sim_note(w->sim, "node%zu: %s forgets the write at %zu", i + 1, file.path, last);
    for (size_t k = last; k < last + ENV_BLOCK; k++) {
        (void)disk_flip(sim_host_disk(w->node_hosts[i]), file.path, k, b.data[k] ^ WAL_FILLER);
    }
}

static void damage_end_of_log(struct world *w, size_t i, bool may_delete)
{
    struct choice file;
    LOCAL_BUF(b, WAL_SEGMENT);
    size_t last = find_last_write(w, i, &file, &b);
    damage_file(w, i, &file, &b, last, ENV_BLOCK, may_delete);
}

/* ---- steps ---- */

static bool has_leader(struct world *w)
{
    return world_leader(w) != nullptr;
}

static bool is_acknowledged(struct world *w)
{
    return source_sim_idle(w->source);
}

bool cluster_is_repaired(struct world *w)
{
    const struct world_node *leader = world_leader(w);
    for (unsigned i = 0; leader && i < w->n_nodes; i++) {
        const struct cluster *c = w->nodes[i].cluster;
        const struct store_damage *damages;
        if (world_is_member(w, i, false) &&
            (!c || rio_health(c->rio) != LOG_INTACT || store_damages(c->store, &damages) ||
             !cluster_has_caught_up(c))) {
            return false;
        }
    }
    return leader != nullptr;
}

static void expect(struct world *w, bool (*done)(struct world *w), unsigned seconds,
                   const char *what)
{
    if (!world_until(w, done, SECONDS(seconds))) {
        sim_fail(w->sim, "expected within %u s: %s", seconds, what);
    }
}

static void commit_some(struct world *w)
{
    source_sim_load(w->source, w->history->n_txns + (size_t)rng_between(w->rng, 5, 60));
    expect(w, is_acknowledged, 60, "commits are acknowledged");
}

static void kill_node(struct world *w, size_t i)
{
    w->node_crashes++;
    sim_crash(w->node_hosts[i], SIM_KILL);
}

static void restart_node(struct world *w, size_t i)
{
    sim_crash(w->node_hosts[i], cluster_any_crash(w));
    world_run(w, MILLISECONDS(500));
    cluster_start_again(w, i);
}

/* The lead may move at any time, so this is asked just before it matters. */
static struct roles find_roles(struct world *w, size_t third)
{
    expect(w, has_leader, duration_s(ELECTION_LIMIT), "a leader");
    size_t leader = world_leader(w)->number;
    third = third == leader ? (third + 1) % 3 : third;
    return (struct roles){leader, 3 - leader - third, third};
}

static struct roles commit_without_third(struct world *w)
{
    struct roles r = find_roles(w, (size_t)rng_below(w->rng, 3));
    kill_node(w, r.third);
    commit_some(w);
    return find_roles(w, r.third);
}

/* ---- stories ---- */

/* Only two nodes have the last commits. One is down, and the log of the other is damaged. */
static void damage_one_of_two_holders(struct world *w, bool has_marker)
{
    struct roles r = commit_without_third(w);
    /* Without the marker the binlog files are the only evidence. So they have to be written, and
     * the last entry has to be a transaction. */
    for (bool has_evidence = has_marker; !has_evidence;) {
        uint64_t index = cluster_state(w->nodes[r.leader].cluster)->index;
        world_run(w, SECONDS(1));
        r = find_roles(w, r.third);
        has_evidence = cluster_state(w->nodes[r.leader].cluster)->index == index;
        if (!has_evidence) {
            sim_note(w->sim, "an entry without events has followed the last transaction");
            commit_some(w);
        }
    }
    kill_node(w, r.leader);
    world_run(w, MICROSECONDS(100));
    kill_node(w, r.holder);
    world_run(w, MILLISECONDS(500));
    if (rng_chance(w->rng, 50)) {
        forget_last_write(w, r.holder);
    } else {
        damage_end_of_log(w, r.holder, true);
    }
    if (!has_marker) {
        delete_file(w, w->node_hosts[r.holder],
                    &(struct choice){.dir = "/data/raft", .path = "/data/raft/end"});
    }
    sim_crash_after(w->node_hosts[r.holder], rng_between(w->rng, 1, 150), SIM_KILL);
    cluster_start_again(w, r.third);
    for (int starts = 0; starts < 3; starts++) {
        cluster_start_again(w, r.holder);
        world_run(w, SECONDS(5));
        sim_crash_after(w->node_hosts[r.holder], 0, SIM_KILL);
        sim_crash(w->node_hosts[r.holder], starts ? cluster_any_crash(w) : SIM_KILL);
        world_run(w, MILLISECONDS(500));
    }
}

/* The same after a power cut, which may also take the end marker and the end of the binlog files.
 */
static void damage_holder_after_power_cut(struct world *w)
{
    struct roles r = commit_without_third(w);
    sim_crash(w->node_hosts[r.leader], SIM_POWER);
    sim_crash(w->node_hosts[r.holder], SIM_POWER);
    world_run(w, MILLISECONDS(500));
    damage_end_of_log(w, r.holder, false);
    cluster_start_again(w, r.third);
    cluster_start_again(w, r.holder);
    world_run(w, SECONDS(8));
}

static void damage_while_third_is_down(struct world *w)
{
    struct roles r = commit_without_third(w);
    kill_node(w, r.holder);
    world_run(w, rng_duration(w->rng, MILLISECONDS(200), SECONDS(4)));
    damage_end_of_log(w, r.holder, true);
    cluster_start_again(w, r.holder);
    commit_some(w);
}

/* The damaged node knows where its log ended, and the third node has all of that. */
static void damage_after_clean_stop(struct world *w)
{
    struct roles r = find_roles(w, (size_t)rng_below(w->rng, 3));
    sim_stop(w->node_hosts[r.holder]);
    world_run(w, SECONDS(5));
    size_t leader = find_roles(w, r.holder).leader;
    kill_node(w, leader);
    damage_end_of_log(w, r.holder, true);
    cluster_start_again(w, r.holder);
    commit_some(w);
}

static bool watched_is_writing(struct world *w)
{
    return time_is_set(rio_write_age(w->nodes[w->watched].cluster->rio));
}

static void tear_last_write(struct world *w)
{
    struct roles r = find_roles(w, (size_t)rng_below(w->rng, 3));
    source_sim_commit(w->source, HISTORY_ROWS, 300000);
    w->watched = r.holder;
    world_until(w, watched_is_writing, SECONDS(1));
    world_run(w, MICROSECONDS(100));
    sim_crash(w->node_hosts[r.holder], SIM_POWER);
    sim_crash(w->node_hosts[r.leader], SIM_POWER);
    restart_node(w, r.holder);
    commit_some(w);
}

/* The two damaged nodes have to wait for the third, and then to elect it. */
static void damage_two_logs(struct world *w)
{
    world_run(w, SECONDS(1));
    struct roles r = find_roles(w, (size_t)rng_below(w->rng, 3));
    for (size_t i = 0; i < 3; i++) {
        kill_node(w, i);
    }
    world_run(w, MILLISECONDS(500));
    damage_end_of_log(w, r.leader, true);
    damage_end_of_log(w, r.holder, true);
    cluster_start_again(w, r.leader);
    cluster_start_again(w, r.holder);
    world_run(w, SECONDS(6));
}

static void damage_any_file(struct world *w, bool while_running)
{
    static const char *const kinds[][2] = {
        {"/data/raft", "wal-"},     {"/data/binlog/1", "mysql-bin.0"},
        {"/data/raft", "snapshot"}, {"/data/binlog", "checkpoint"},
        {"/data/binlog", "files."}, {"/data/raft", "wal-"},
        {"/data/raft", "end"}};
    const char *const *kind =
        kinds[rng_below(w->rng, while_running ? 3 : sizeof kinds / sizeof *kinds)];
    size_t i = cluster_any_node(w);
    uint64_t size;
    LOCAL_BUF(b, 1 << 30);
    if (!while_running) {
        sim_crash(w->node_hosts[i], cluster_any_crash(w));
    }
    world_run(w, MILLISECONDS(300));
    struct choice file = choose_file(w->node_hosts[i], kind[0], kind[1], w->rng);
    if (file.path[0] && !sim_host_read_part(w->node_hosts[i], file.path, 0, true, &b, &size) &&
        b.len) {
        damage_file(w, i, &file, &b, (size_t)rng_below(w->rng, b.len), ENV_BLOCK, true);
    }
    cluster_start_again(w, i);
    commit_some(w);
    world_run(w, SECONDS(12));
    expect(w, cluster_is_repaired, REPAIR_S, "the node repairs the damage");
    restart_node(w, i);
    expect(w, cluster_is_repaired, REPAIR_S, "the node returns");
    if (rio_damage(w->nodes[i].cluster->rio)) {
        sim_fail(w->sim, "node%zu has left its log damaged: %s", i + 1,
                 rio_damage(w->nodes[i].cluster->rio));
    }
}

static bool mover_is_done(struct world *w)
{
    return admin_sim_done(w->mover);
}

void cluster_damage_stories(struct world *w)
{
    snprintf(w->move, sizeof w->move, "SET GLOBAL holdfast_scrub_interval = 2");
    admin_sim_start(w->mover);
    expect(w, mover_is_done, 60, "the setting is stored");
    world_run(w, SECONDS(3));
    for (int stories = 0; stories < 3; stories++) {
        commit_some(w);
        cluster_purge(w);
        unsigned story = w->fate ? w->fate - 1 : (unsigned)rng_below(w->rng, 10);
        sim_note(w->sim, "damage story %u", story);
        switch (story) {
        case 0: damage_one_of_two_holders(w, true); break;
        case 1: damage_one_of_two_holders(w, false); break;
        case 2: damage_while_third_is_down(w); break;
        case 3: damage_after_clean_stop(w); break;
        case 4: tear_last_write(w); break;
        case 5: damage_two_logs(w); break;
        case 9: damage_holder_after_power_cut(w); break;
        default: damage_any_file(w, story == 6);
        }
        cluster_heal(w);
        world_run(w, SECONDS(2));
        expect(w, cluster_is_repaired, REPAIR_S, "all nodes repair their damage");
    }
}

/* ---- a loss that no node can prevent ---- */

static bool has_alarm_about_watched(void *arg)
{
    struct world *w = arg;
    const struct state *s = world_leader(w) ? world_leader(w)->cluster->state : nullptr;
    LOCAL_STR(node) = mem_printf("node %zu ", w->watched + 1);
    return s && s->n_alarms && s->alarms[s->n_alarms - 1].kind == ALARM_COMMITS_LOST &&
           strstr(s->alarms[s->n_alarms - 1].text, node);
}

static bool has_last_transaction(struct world *w, struct sim_host *host, const char *path)
{
    constexpr int COMPARED = 40; /* bytes at its end */
    const struct history_txn *last = &w->history->txns[w->history->n_txns - 1];
    const uint8_t *end = w->history->files[last->file]->bytes.data + last->end;
    LOCAL_BUF(b, 1 << 30);
    return path[0] && !sim_host_read(host, path, &b) &&
           memmem(b.data, b.len, end - COMPARED, COMPARED);
}

void cluster_lose_commits(struct world *w)
{
    struct roles r = find_roles(w, (size_t)rng_below(w->rng, 3));
    kill_node(w, r.third);
    kill_node(w, r.holder);
    world_run(w, MILLISECONDS(200));
    struct disk *image = sim_keep_image(w->node_hosts[r.holder], w->rng);
    cluster_start_again(w, r.holder);
    commit_some(w);
    world_run(w, SECONDS(1));
    sim_crash(w->db, SIM_POWER);
    for (unsigned i = 0; i < w->n_replicas; i++) {
        sim_crash(w->apps[i], SIM_POWER);
    }
    kill_node(w, r.leader);
    kill_node(w, r.holder);
    /* sim_run from here on, because the invariants do not hold any more */
    sim_run(w->sim, SECONDS(1));
    sim_set_back(w->node_hosts[r.holder], image);
    cluster_start_again(w, r.holder);
    cluster_start_again(w, r.third);
    sim_run(w->sim, ELECTION_LIMIT);
    cluster_start_again(w, r.leader);
    w->watched = r.leader;
    if (!sim_run_until(w->sim, has_alarm_about_watched, w, SECONDS(30))) {
        sim_fail(w->sim, "node%zu has commits that the cluster lacks, and there is no alarm",
                 r.leader + 1);
    }
    sim_run(w->sim, SECONDS(5));
    struct sim_host *host = w->node_hosts[r.leader];
    const struct history_txn *last = &w->history->txns[w->history->n_txns - 1];
    LOCAL_STR(name) = mem_printf("1.%s.%llu", w->history->files[last->file]->name,
                                 (unsigned long long)last->end);
    LOCAL_STR(binlog) = mem_printf("/data/binlog/1/%s", w->history->files[last->file]->name);
    if (!has_last_transaction(w, host, choose_file(host, "/data/salvage", name, nullptr).path) &&
        !has_last_transaction(w, host, binlog)) {
        sim_fail(w->sim, "node%zu has erased the last copy of a commit", r.leader + 1);
    }
}
