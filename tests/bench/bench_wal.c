/* bench_wal: how long it takes to make an entry of 4 KiB durable, compared with the disk alone.
 *
 *     bench_wal [SAMPLES [DIRECTORY]]       default: 4000 rounds in a new directory below
 *                                           TMPDIR (/tmp)
 *
 * Each round does the same three things in a random order, so that a slow moment of the disk does
 * not always hit the same one:
 *
 *     plain    one pwrite of 4 KiB with O_DIRECT|O_DSYNC over a block of a zeroed file
 *     wal      wal_append of one entry that fills a block, on the thread that calls it
 *     wal env  the same as in the daemon: posted to the wal env, which tells the loop when it
 *              is done
 *
 * Then it measures the slowest appends that begin a new segment: with the next file made in
 * advance, and without. Exit 1: the median of an append is above 1.2 times that of a plain
 * write. */
#include "node/uv/env_uv.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "raft/wal/wal.h"
#include "raft/wal/wal_format.h"
#include "tests/wal_open.h"

#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

constexpr int ENTRY = ENV_BLOCK / WAL_SECTOR * WAL_SECTOR_DATA - WAL_RECORD_HEAD;
constexpr int PLAIN_BLOCKS = 4096;
constexpr int KINDS = 3;
constexpr int ROTATIONS = 12;
constexpr int BIG_ENTRY = 256 << 10;

static struct env *loop, *wal_env, *spare_env;
static struct errmsg em;
static uint64_t next_index = 1;

static void exit_on_error(int rv)
{
    if (rv) {
        fprintf(stderr, "bench_wal: %s\n", em.text);
        exit(1);
    }
}

/* ---- the three kinds of writes ---- */

static struct env_file *plain_file;
static uint8_t *plain_block;
static struct wal *here_wal, *env_wal;
static uint8_t entry[BIG_ENTRY];

static void open_plain_file(const char *dir)
{
    char *path = mem_printf("%s/plain", dir);
    uint8_t *chunk = aligned_alloc(ENV_BLOCK, WAL_FILL_CHUNK);
    CHECK(chunk);
    exit_on_error(
        env_open(loop, path, ENV_READ | ENV_WRITE | ENV_CREATE | ENV_DURABLE, &plain_file, &em));
    exit_on_error(wal_fill(plain_file, 0, chunk, &em));
    free(chunk);
    plain_block = aligned_alloc(ENV_BLOCK, ENV_BLOCK);
    CHECK(plain_block);
    memset(plain_block, 0x5a, ENV_BLOCK);
    mem_free(path);
}

static void write_plain_block(void)
{
    static uint64_t block;
    exit_on_error(
        env_pwrite(plain_file, plain_block, ENV_BLOCK, block++ % PLAIN_BLOCKS * ENV_BLOCK, &em));
}

static void append_entry(struct wal *wal, uint64_t index, size_t n)
{
    struct wal_record record = {.index = index, .term = 1, .type = 1, .data = entry, .len = n};
    exit_on_error(wal_append(wal, &record, 1, &em));
}

static void append_here(void)
{
    static uint64_t index = 1;
    append_entry(here_wal, index++, ENTRY);
}

static void stop_when_told(struct env_msg *)
{
    env_uv_stop(loop);
}

static void append_and_tell(struct env_msg *msg)
{
    append_entry(env_wal, next_index++, ENTRY);
    msg->run = stop_when_told;
    env_post(loop, msg);
}

static void append_on_wal_env(void)
{
    struct env_msg msg = {.run = append_and_tell};
    env_post(wal_env, &msg);
    env_uv_run(loop);
}

/* ---- measuring ---- */

static int compare_doubles(const void *a, const void *b)
{
    double x = *(const double *)a, y = *(const double *)b;
    return (x > y) - (x < y);
}

static double percentile(const double *sorted, size_t n, unsigned percent)
{
    return sorted[(n - 1) * percent / 100];
}

static double measure_us(void (*way)(void))
{
    struct instant began = env_now(loop);
    way();
    return duration_seconds(env_since(loop, began)) * 1e6;
}

static double measure_latency(size_t n)
{
    static void (*const ways[KINDS])(void) = {write_plain_block, append_here, append_on_wal_env};
    static const char *const names[KINDS] = {"plain O_DIRECT|O_DSYNC overwrite", "wal_append",
                                             "through the wal env"};
    double *us[KINDS], median[KINDS];
    for (unsigned k = 0; k < KINDS; k++) {
        us[k] = mem_array(n, sizeof *us[k]);
    }
    for (size_t i = 0; i < n; i++) {
        unsigned first = (unsigned)rand() % KINDS, step = 1 + (unsigned)rand() % 2;
        for (unsigned j = 0; j < KINDS; j++) {
            unsigned k = (first + j * step) % KINDS;
            us[k][i] = measure_us(ways[k]);
        }
    }
    printf("%zu rounds of 4 KiB, microseconds\n%-34s %8s %8s %8s %8s\n", n, "", "median", "90 %",
           "99 %", "worst");
    for (unsigned k = 0; k < KINDS; k++) {
        qsort(us[k], n, sizeof *us[k], compare_doubles);
        median[k] = percentile(us[k], n, 50);
        printf("%-34s %8.1f %8.1f %8.1f %8.1f   %.2f x\n", names[k], median[k],
               percentile(us[k], n, 90), percentile(us[k], n, 99), us[k][n - 1],
               median[k] / median[0]);
        mem_free(us[k]);
    }
    return median[1] / median[0];
}

/* ---- the beginning of a new segment ---- */

struct spare_job {
    struct env_msg msg;
    struct wal_spare spare;
    bool busy;
};

static void note_spare_made(struct env_msg *msg)
{
    struct spare_job *m = CONTAINER_OF(msg, struct spare_job, msg);
    m->busy = false;
    env_uv_stop(loop);
}

static void make_spare(struct env_msg *msg)
{
    struct spare_job *m = CONTAINER_OF(msg, struct spare_job, msg);
    wal_spare_run(&m->spare);
    msg->run = note_spare_made;
    env_post(loop, msg);
}

static void measure_rotations(const char *dir, bool ahead)
{
    struct wal *wal;
    struct wal_found found;
    struct spare_job m = {.spare.env = spare_env};
    double worst[ROTATIONS] = {};
    exit_on_error(wal_open(loop, dir, &wal, &found, &em));
    uint64_t index = 1, segments = 1;
    for (size_t i = 0; i < ROTATIONS;) {
        if (ahead && !m.busy && wal_spare_begin(wal, &m.spare)) {
            m.busy = true;
            m.msg.run = make_spare;
            env_post(spare_env, &m.msg);
        }
        struct instant began = env_now(loop);
        append_entry(wal, index++, BIG_ENTRY - WAL_RECORD_HEAD);
        double us = duration_seconds(env_since(loop, began)) * 1e6;
        if (wal->segments[wal->n_segments - 1].epoch != segments) {
            segments = wal->segments[wal->n_segments - 1].epoch;
            worst[i++] = us;
        }
        /* wait for the spare here: a real load also leaves time to make it */
        if (m.busy && wal->end > WAL_SEGMENT / 2) {
            env_uv_run(loop);
            exit_on_error(m.spare.rv);
            wal_spare_take(wal, &m.spare);
        }
    }
    if (m.busy) {
        env_uv_run(loop);
    }
    qsort(worst, ROTATIONS, sizeof worst[0], compare_doubles);
    printf("append of 256 KiB that begins a segment, next file %s: median %.1f worst %.1f ms\n",
           ahead ? "made ahead" : "made by it ", percentile(worst, ROTATIONS, 50) / 1000,
           worst[ROTATIONS - 1] / 1000);
    wal_close(wal);
}

/* ---- the program ---- */

static int remove_path(const char *path, const struct stat *, int, struct FTW *)
{
    return remove(path);
}

static char *make_sub_dir(const char *dir, const char *name)
{
    exit_on_error(env_make_dir(loop, dir, name, &em));
    return mem_printf("%s/%s", dir, name);
}

static struct wal *open_wal_in(const char *dir, const char *name)
{
    struct wal *wal;
    struct wal_found found;
    char *path = make_sub_dir(dir, name);
    exit_on_error(wal_open(loop, path, &wal, &found, &em));
    mem_free(path);
    return wal;
}

int main(int argc, char **argv)
{
    const char *tmp = argc > 2 ? argv[2] : getenv("TMPDIR");
    size_t n = argc > 1 ? strtoull(argv[1], nullptr, 10) : 4000;
    char *dir = mem_printf("%s/bench_wal.XXXXXX", tmp ? tmp : "/tmp");
    setvbuf(stdout, nullptr, _IOLBF, 0);
    loop = env_uv_main(ENV_WARN);
    CHECK(loop && n > 1);
    if (!mkdtemp(dir)) {
        perror(dir);
        return 1;
    }
    CHECK(env_spawn(loop, "wal", &wal_env) == 0 && env_spawn(loop, "wal-spare", &spare_env) == 0);
    open_plain_file(dir);
    here_wal = open_wal_in(dir, "bare");
    env_wal = open_wal_in(dir, "behind");
    double ratio = measure_latency(n);
    printf("median of an append against that of a plain write: %.2f (at most 1.20)\n", ratio);
    for (int ahead = 0; ahead < 2; ahead++) {
        char *path = make_sub_dir(dir, ahead ? "ahead" : "inline");
        measure_rotations(path, ahead);
        mem_free(path);
    }
    env_join(spare_env);
    env_join(wal_env);
    wal_close(here_wal);
    wal_close(env_wal);
    env_close(plain_file);
    free(plain_block);
    env_uv_free(loop);
    (void)nftw(dir, remove_path, 8, FTW_DEPTH | FTW_PHYS);
    mem_free(dir);
    return ratio > 1.2;
}
