/* test_cluster: one node with libraft, log, state and binlog files on a simulated disk. Its process
 * is killed at random moments. After the restart, every entry whose proposal had succeeded must be
 * in the state and in the files. That must hold across snapshots too. */
#include "tests/unit/unit.h"

#include "protocol/base/buf.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "raft/cluster_impl.h"
#include "raft/core/io_impl.h"
#include "tests/sim/env_sim.h"

#include <stdio.h>
#include <string.h>

constexpr int BYTES_MAX = 4 << 20;
constexpr int CRASHES = 8;
constexpr int ENTRIES = 120;

struct rig {
    struct sim *sim;
    struct sim_host *host;
    uint8_t *history;      /* the expected content of the only binlog file, by offset */
    uint64_t proposed;     /* end of the bytes that were proposed */
    uint64_t acknowledged; /* end of the bytes whose proposal has succeeded */
    uint64_t transactions; /* acknowledged */
    unsigned left, leading, restarts;
    uint64_t first_index; /* the highest index that the first entry in the log has had */
    uint64_t term;        /* the last term in which the node has led */
    bool alive;
    bool torn; /* the last entry ends inside a transaction */
    /* that transaction is cut this long after its entry was stored */
    struct duration cut_after;
    bool cut;
    bool reads_at_stop; /* a cluster_read begins just before the node stops */
    int read_status;
};

/* The life of one process. After the process was killed, its callbacks must not count. */
struct life {
    struct rig *rig;
    struct sim_process *process;
    struct cluster *cluster;
    struct env_timer cut;
};

static struct cluster_options options_of(struct env *env)
{
    struct cluster_options o = {
        .loop = env, .data_dir = "/d", .id = 1, .n_initial = 1, .snapshot_bytes = 300000};
    o.initial[0] = (struct formation_member){.id = 1, .address = "a:1"};
    return o;
}

static void propose_next(struct life *life);

static void events_done(void *arg, int status)
{
    struct life *life = arg;
    struct rig *rig = life->rig;
    if (sim_process_is_ghost(life->process)) {
        return;
    }
    if (status == 0 && rig->torn && !rig->left) {
        env_timer_start(&life->cut, rig->cut_after);
    } else if (status == 0) {
        rig->acknowledged = rig->proposed;
        rig->transactions++;
        uint64_t first = life->cluster->rio->first_index;
        rig->first_index = first > rig->first_index ? first : rig->first_index;
        propose_next(life);
    } else if (status != E_CANCELED) {
        sim_fail(rig->sim, "a proposal failed: %s", err_text(status));
    }
}

static void file_done(void *arg, int status)
{
    struct life *life = arg;
    if (status == 0 && !sim_process_is_ghost(life->process)) {
        life->rig->proposed = life->rig->acknowledged = 4;
        propose_next(life);
    }
}

static void propose_next(struct life *life)
{
    struct rig *rig = life->rig;
    struct rng *rng = sim_rng(rig->sim);
    struct entry_events e = {.era = 1, .name = "b.000001", .offset = rig->proposed};
    struct store_txn last = {.end = rig->proposed};
    struct buf txns, entry;
    size_t n = rng_chance(rng, 5) ? (size_t)rng_between(rng, 100000, 900000)
                                  : (size_t)rng_between(rng, 30, 9000);
    if (!rig->left || rig->proposed + n > BYTES_MAX) {
        sim_stop(rig->host);
        return;
    }
    bool torn = --rig->left == 0 && rig->torn;
    n = torn ? 400000 : n; /* enough for a snapshot */
    rng_bytes(rng, rig->history + rig->proposed, n);
    e.boundary = rig->proposed + (torn ? 0 : n);
    struct store_txn txn = {.end = e.boundary,
                            .gtid = {.flavour = FLAVOUR_MYSQL, .gno = rig->transactions + 1}};
    buf_init(&txns, 1000);
    buf_init(&entry, ENTRY_MAX);
    if (!torn) {
        entry_txn_put(&txns, &last, &txn);
    }
    entry_put_events(&entry, &e, &txns, rig->history + rig->proposed, n);
    buf_free(&txns);
    rig->proposed += n;
    cluster_propose(life->cluster, &entry, events_done, life);
}

/* After a restart the state must have everything that had succeeded. It may also have the entry
 * that was in flight. */
static void check_state(struct life *life)
{
    struct rig *rig = life->rig;
    const struct state *s = cluster_state(life->cluster);
    const struct state_file *file = state_file(s);
    uint64_t size = file ? file->size : 0;
    if (size != rig->acknowledged && size != rig->proposed) {
        sim_fail(rig->sim, "the file ends at %llu, acknowledged %llu, proposed %llu",
                 (unsigned long long)size, (unsigned long long)rig->acknowledged,
                 (unsigned long long)rig->proposed);
    }
    rig->transactions = s->executed ? gtid_set_count(s->executed) : 0;
    rig->acknowledged = rig->proposed = size;
}

static void on_leading(void *owner, bool leading)
{
    struct life *life = owner;
    struct buf b;
    if (!leading || sim_process_is_ghost(life->process)) {
        return;
    }
    life->rig->leading++;
    if (cluster_term(life->cluster) <= life->rig->term) {
        /* the other members may have entries of this term that this node has lost */
        sim_fail(life->rig->sim, "it leads again in term %llu",
                 (unsigned long long)life->rig->term);
    }
    life->rig->term = cluster_term(life->cluster);
    check_state(life);
    if (state_file(cluster_state(life->cluster))) {
        propose_next(life);
        return;
    }
    struct entry_file f = {.era = 1, .name = "b.000001", .origin = {.flavour = FLAVOUR_MYSQL}};
    buf_init(&b, ENTRY_MAX);
    entry_put_file(&b, &f);
    life->rig->proposed = 4;
    cluster_propose(life->cluster, &b, file_done, life);
}

static void on_applied(void *, const struct state_effect *)
{
}

static void cut_done(void *arg, int status)
{
    struct life *life = arg;
    life->rig->cut = status == 0;
}

static void cut_it(struct env_timer *timer)
{
    struct life *life = CONTAINER_OF(timer, struct life, cut);
    struct buf b;
    buf_init(&b, ENTRY_MAX);
    entry_noop(&b);
    cluster_propose(life->cluster, &b, cut_done, life);
}

static const struct cluster_handler handler = {.leading = on_leading, .applied = on_applied};

static void rig_start(struct sim_process *process, struct env *env, void *arg)
{
    struct rig *rig = arg;
    struct cluster_options o = options_of(env);
    struct errmsg em;
    struct life *life = mem_new(sizeof *life);
    (void)env_mkdir(env, "/d", nullptr);
    (void)env_sync_dir(env, "/", nullptr);
    *life = (struct life){.rig = rig, .process = process};
    rig->restarts++;
    env_timer_open(env, &life->cut, cut_it);
    if (cluster_open(&o, &handler, life, &life->cluster, &em)) {
        if (!sim_process_is_ghost(process)) {
            sim_fail(rig->sim, "cluster_open: %s", em.text);
        }
        env_fatal(env, "cluster_open: %s", em.text);
    }
    sim_process_set(process, life);
}

static void closed(void *arg)
{
    struct life *life = arg;
    struct sim_process *process = life->process;
    mem_free(life);
    sim_exit(process);
}

static void read_done(void *arg, int status)
{
    struct rig *rig = arg;
    rig->read_status = status;
}

static void rig_stop(struct sim_process *process, void *)
{
    struct life *life = sim_process_get(process);
    if (life) {
        sim_process_set(process, nullptr);
        env_timer_close(&life->cut);
        if (life->rig->reads_at_stop) {
            cluster_read(life->cluster, read_done, life->rig);
        }
        cluster_close(life->cluster, closed, life);
    } else {
        sim_exit(process);
    }
}

static void rig_gone(struct sim_host *, bool, void *arg)
{
    ((struct rig *)arg)->alive = false;
}

static const struct sim_program program = {rig_start, rig_stop, rig_gone};

static bool is_gone(void *arg)
{
    return !((struct rig *)arg)->alive;
}

static void failure(void *, const char *text)
{
    printf("# %s\n", text);
}

static void run(struct rig *rig)
{
    rig->alive = true;
    sim_start(rig->host, &program, rig);
    UNIT_TRUE(sim_run_until(rig->sim, is_gone, rig, SECONDS(600)));
}

static void check_file(struct rig *rig)
{
    struct buf b;
    buf_init(&b, BYTES_MAX);
    UNIT_INT(sim_host_read(rig->host, "/d/binlog/1/b.000001", &b), 0);
    UNIT_UINT(b.len, rig->acknowledged);
    if (b.len == rig->acknowledged) {
        UNIT_MEM(b.data, rig->history, b.len);
    }
    buf_free(&b);
}

static void survives_crashes_at_any_file_call(void)
{
    unsigned restarts = 0;
    for (uint64_t seed = unit_seed(); seed < unit_seed() + 30; seed++) {
        struct rig rig = {.sim = sim_new(seed), .history = mem_new(BYTES_MAX)};
        memcpy(rig.history,
               "\xfe"
               "bin",
               4);
        sim_on_failure(rig.sim, failure, nullptr);
        rig.host = sim_host_new(rig.sim, "a");
        for (unsigned i = 0; i < CRASHES && !sim_failed(rig.sim); i++) {
            rig.left = ENTRIES;
            sim_crash_after(rig.host, rng_between(sim_rng(rig.sim), 1, 400),
                            rng_chance(sim_rng(rig.sim), 70) ? SIM_POWER : SIM_KILL);
            run(&rig);
        }
        sim_crash_after(rig.host, 0, SIM_POWER);
        rig.left = 10;
        run(&rig);
        UNIT_TRUE(rig.leading > 0);
        UNIT_TRUE(rig.acknowledged > 4);
        check_file(&rig);
        if (sim_failed(rig.sim)) {
            printf("# failed with seed %llu\n", (unsigned long long)seed);
            sim_dump(rig.sim, stdout);
        }
        UNIT_TRUE(!sim_failed(rig.sim));
        restarts += rig.restarts;
        sim_free(rig.sim);
        mem_free(rig.history);
    }
    UNIT_TRUE(restarts > 30 * CRASHES);
}

/* Several megabytes are written to the log. Snapshots are taken, and the log drops the entries that
 * they cover. Two more starts work from the last snapshot. */
static void log_stays_small(void)
{
    struct rig rig = {.sim = sim_new(unit_seed()), .history = mem_new(BYTES_MAX)};
    memcpy(rig.history,
           "\xfe"
           "bin",
           4);
    sim_on_failure(rig.sim, failure, nullptr);
    rig.host = sim_host_new(rig.sim, "a");
    for (unsigned i = 0; i < 3; i++) {
        rig.left = 400;
        run(&rig);
        check_file(&rig);
    }
    UNIT_TRUE(rig.acknowledged > 2 << 20);
    UNIT_UINT(rig.leading, 3);
    UNIT_TRUE(rig.first_index > 30);
    UNIT_TRUE(!sim_failed(rig.sim));
    sim_free(rig.sim);
    mem_free(rig.history);
}

static void a_stop_cancels_a_waiting_read(void)
{
    struct rig rig = {.sim = sim_new(unit_seed()),
                      .history = mem_new(BYTES_MAX),
                      .left = 3,
                      .reads_at_stop = true};
    sim_on_failure(rig.sim, failure, nullptr);
    rig.host = sim_host_new(rig.sim, "a");
    run(&rig);
    UNIT_INT(rig.read_status, E_CANCELED);
    UNIT_TRUE(!sim_failed(rig.sim));
    sim_free(rig.sim);
    mem_free(rig.history);
}

static bool is_cut(void *arg)
{
    return ((struct rig *)arg)->cut;
}

/* Does the manifest in the last snapshot end at a transaction boundary? */
static bool manifest_is_whole(struct cluster *c)
{
    const struct snapshot *s = rio_snapshot(c->rio);
    struct state *state;
    struct cur cur = cur_of(s ? s->data.data : nullptr, s ? s->data.len : 0);
    if (!s || state_decode(&cur, &state)) {
        return false;
    }
    bool whole = state->boundary == state->file.size;
    state_free(state);
    return whole;
}

/* A snapshot ends inside a transaction. Then this transaction is cut, and nobody writes anything
 * more. The manifest now names bytes that no member has, so the node has to take another snapshot.
 * In the first round the cut comes while the snapshot is being taken, in the second round after
 * that. */
static void a_manifest_does_not_name_what_was_cut(void)
{
    for (unsigned i = 0; i < 2; i++) {
        struct rig rig = {.sim = sim_new(unit_seed()),
                          .history = mem_new(BYTES_MAX),
                          .left = 1,
                          .torn = true,
                          .cut_after = SECONDS(i)};
        sim_on_failure(rig.sim, failure, nullptr);
        rig.host = sim_host_new(rig.sim, "a");
        rig.alive = true;
        sim_start(rig.host, &program, &rig);
        UNIT_REQUIRE(sim_run_until(rig.sim, is_cut, &rig, SECONDS(60)));
        struct life *life = sim_process_get(sim_host_process(rig.host));
        UNIT_TRUE(i == 0 || !manifest_is_whole(life->cluster));
        sim_run(rig.sim, SECONDS(3));
        UNIT_TRUE(manifest_is_whole(life->cluster));
        /* only a few extra entries may be written for that */
        UNIT_TRUE(cluster_state(life->cluster)->index < 12);
        sim_stop(rig.host);
        UNIT_TRUE(sim_run_until(rig.sim, is_gone, &rig, SECONDS(600)));
        UNIT_TRUE(!sim_failed(rig.sim));
        sim_free(rig.sim);
        mem_free(rig.history);
    }
}

UNIT_MAIN("cluster", UNIT_TEST(survives_crashes_at_any_file_call), UNIT_TEST(log_stays_small),
          UNIT_TEST(a_stop_cancels_a_waiting_read),
          UNIT_TEST(a_manifest_does_not_name_what_was_cut))
