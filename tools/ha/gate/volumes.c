/* volumes.c: tests the server's volumes, and collects the facts for protocol/policy/volume.h.
 *
 * Happy path: once a second, a tester creates a file without a name, writes one block, syncs it
 * and closes it. So nothing can find the file, and the volume can be unmounted between two tests.
 *
 * Failure modes:
 * - The guard may not write there, or has not found the directory. The volume is untested.
 * - A test hangs. Its tester is not replaced before it has ended.
 * - The supervisor or the look at the binlog hangs. Their last results expire. */
#include "tools/ha/gate/volumes.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "tools/common/client/input.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>

constexpr int TEST_MS = 1000; /* between two tests, and between two samples of the I/O */
constexpr int BINLOG_MS = 250;
constexpr int EXPIRY_MS = 2000;
constexpr int TEST_BYTES = 4096;
/* with less, the test may succeed while the server's writes fail */
constexpr int ROOM_BYTES = 1 << 20;
constexpr int SYNCING_BYTES = 1 << 20; /* between two samples */
constexpr int SECTOR_BYTES = 512;
constexpr int STATISTICS_MAX = 1 << 20; /* bytes */

static uint64_t monotonic_ms(void)
{
    return (uint64_t)(clock_seconds() * 1000);
}

/* ---- the testers ---- */

/* Returns a new string. NULL: the server has no binlog yet. */
static char *volume_find_directory(const struct local_server *s, enum volume_use use)
{
    if (use == VOLUME_BINLOG) {
        char *path = local_binlog_file_after(s, "");
        if (path) {
            strrchr(path, '/')[1] = 0;
        }
        return path;
    }
    return server_config_path(s->dir, use == VOLUME_REDO ? s->config.redo_dir : "", "");
}

/* Where files must have a name, as on NFS, it is removed at once. O_EXCL follows no link. */
[[nodiscard]] static int volume_create_file(const char *dir)
{
    int fd = open(dir, O_TMPFILE | O_WRONLY | O_EXCL, 0600);
    if (fd >= 0 || errno != EOPNOTSUPP) {
        return fd;
    }
    LOCAL_STR(path) = server_config_path(dir, GATE_TEST_FILE, "");
    (void)unlink(path);
    fd = open(path, O_CREAT | O_WRONLY | O_EXCL, 0600);
    if (fd >= 0) {
        (void)unlink(path);
    }
    return fd;
}

/* Returns 0 or an errno. The block is random, because some volumes do not store zeros. */
[[nodiscard]] static int volume_write_block(const char *dir)
{
    char block[TEST_BYTES] = "";
    (void)!getrandom(block, sizeof block, GRND_NONBLOCK);
    int fd = volume_create_file(dir);
    if (fd < 0) {
        return errno;
    }
    int error = pwrite(fd, block, sizeof block, 0) < 0 || fdatasync(fd) ? errno : 0;
    close(fd);
    return error;
}

/* The guard's unit may see a directory as read-only that the server can write to. So EROFS is a
 * fault only if an earlier test has got further. */
static enum volume_health volume_classify(int error, enum volume_health before)
{
    switch (error) {
    case 0: return VOLUME_HEALTHY;
    case ENOSPC:
    case EDQUOT: return VOLUME_FULL;
    case EROFS: return before == VOLUME_UNTESTED ? VOLUME_UNTESTED : VOLUME_FAILS;
    case EIO:
    case EREMOTEIO:
    case ENXIO:
    case ENODEV:
    case ESTALE:
    case ENOTCONN:
    case ETIMEDOUT:
    case EUCLEAN:
    case EBADMSG: return VOLUME_FAILS;
    default: return VOLUME_UNTESTED;
    }
}

static enum volume_health volume_test_directory(struct volume_memory *m, struct volume_test *t,
                                                const char *dir)
{
    struct stat st;
    struct statvfs space;
    if (stat(dir, &st) || statvfs(dir, &space)) {
        t->is_shared = false;
        return volume_classify(errno, t->outcome);
    }
    t->device = st.st_dev;
    t->free = (uint64_t)(geteuid() ? space.f_bavail : space.f_bfree) * space.f_frsize;
    t->size = (uint64_t)space.f_blocks * space.f_frsize;
    bool is_shared = false;
    for (const struct volume_test *other = m->tests; other < t; other++) {
        is_shared |= other->device == t->device && other->outcome != VOLUME_UNTESTED;
    }
    t->is_shared = is_shared;
    if (is_shared) {
        return VOLUME_UNTESTED;
    }
    enum volume_health outcome = volume_classify(volume_write_block(dir), t->outcome);
    return outcome == VOLUME_HEALTHY && t->size && t->free < ROOM_BYTES ? VOLUME_FULL : outcome;
}

[[noreturn]] static void volume_keep_testing(struct volume_memory *m, const struct local_server *s,
                                             enum volume_use use)
{
    struct volume_test *t = &m->tests[use];
    char *dir =
        nullptr; /* it is kept, because a failed volume no longer shows the binlog's index */
    while (true) {
        uint64_t began_at = monotonic_ms();
        t->began_at = began_at;
        dir = dir ? dir : volume_find_directory(s, use);
        t->outcome = dir ? volume_test_directory(m, t, dir) : VOLUME_UNTESTED;
        t->took_ms = monotonic_ms() - began_at;
        t->began_at = 0;
        if (t->took_ms < VOLUME_SLOW_MS) { /* a slow test is confirmed or refuted at once */
            clock_sleep(TEST_MS);
        }
    }
}

/* A file that cannot be examined counts as growing. */
[[noreturn]] static void volume_watch_binlog(struct volume_memory *m, const struct local_server *s)
{
    struct stat before = {};
    while (true) {
        uint64_t began_at = monotonic_ms();
        LOCAL_STR(path) = local_binlog_file_after(s, "");
        struct stat st = {};
        if (!path || stat(path, &st) || st.st_ino != before.st_ino ||
            st.st_size != before.st_size) {
            m->binlog_grew_at = monotonic_ms();
        }
        if (st.st_ino == before.st_ino && st.st_size > before.st_size) {
            m->binlog_growth += (uint64_t)(st.st_size - before.st_size);
        }
        m->binlog_seen_at = began_at;
        before = st;
        clock_sleep(BINLOG_MS);
    }
}

void volumes_run_tester(struct volume_memory *m, const struct local_server *s, size_t tester)
{
    CHECK(geteuid() == s->user.uid && tester < VOLUME_TESTERS);
    if (tester < VOLUME_USES) {
        volume_keep_testing(m, s, (enum volume_use)tester);
    }
    volume_watch_binlog(m, s);
}

void volumes_forget_tester(struct volume_memory *m, size_t tester)
{
    if (tester < VOLUME_USES) {
        m->tests[tester].began_at = 0;
        m->tests[tester].took_ms = 0;
        m->tests[tester].outcome = VOLUME_UNTESTED;
    }
}

/* ---- the verdict ---- */

/* This is the file system's own partition, logical volume or loop device. The disk below it may be
 * busy with other file systems while this one is frozen. */
[[nodiscard]] static bool io_read_device(dev_t device, struct io_sample *sample)
{
    enum { READS, READ_SECTORS = 2, WRITES = 4, WRITE_SECTORS = 6, COLUMNS };
    LOCAL_STR(path) = mem_printf("/sys/dev/block/%u:%u/stat", major(device), minor(device));
    LOCAL_BUF(text, STATISTICS_MAX);
    uint64_t columns[COLUMNS];
    if (input_read_path(path, &text) || !buf_cstr(&text)[0]) {
        return false;
    }
    char *at = (char *)text.data;
    for (size_t i = 0; i < COLUMNS; i++) {
        columns[i] = strtoull(at, &at, 10);
    }
    sample->bytes = (columns[READ_SECTORS] + columns[WRITE_SECTORS]) * SECTOR_BYTES;
    sample->requests = columns[READS] + columns[WRITES];
    sample->written = columns[WRITE_SECTORS] * SECTOR_BYTES;
    return sample->requests; /* some devices keep no statistics */
}

/* For file systems without one device, such as ZFS, Btrfs and NFS. */
[[nodiscard]] static bool io_read_process(pid_t server, struct io_sample *sample)
{
    LOCAL_STR(path) = mem_printf("/proc/%d/io", (int)server);
    LOCAL_BUF(text, STATISTICS_MAX);
    (void)input_read_path(path, &text);
    const char *read = strstr(buf_cstr(&text), "\nread_bytes:"),
               *written = strstr(buf_cstr(&text), "\nwrite_bytes:");
    if (!read || !written) {
        return false;
    }
    sample->written = strtoull(strchr(written, ':') + 1, nullptr, 10);
    sample->bytes = sample->written + strtoull(strchr(read, ':') + 1, nullptr, 10);
    return true;
}

/* Returns false if the next sample is not due yet. */
static bool volume_take_sample(struct volume_history *h, const struct volume_test *t, pid_t server,
                               uint64_t now)
{
    struct io_sample sample = {.at = now};
    if (h->device != t->device) {
        *h = (struct volume_history){.device = t->device};
    }
    if (now < h->sampled_at + TEST_MS) {
        return false;
    }
    h->sampled_at = now;
    if (t->size) {
        space_history_add(&h->space, now, t->free, t->size);
    }
    bool is_known = io_read_device(h->device, &sample) || io_read_process(server, &sample);
    if (!is_known || sample.bytes < h->io[0].bytes || now >= h->io[0].at + IO_SAMPLES * TEST_MS) {
        memset(h->io, 0, sizeof h->io);
    }
    if (is_known) {
        memmove(h->io + 1, h->io, sizeof h->io - sizeof *h->io);
        h->io[0] = sample;
    }
    return true;
}

/* A large transaction reaches the disk long after the file has grown. The binlog counts as growing
 * until the volume has written as much, or has stopped writing. */
static void volume_note_binlog_sync(struct volume_memory *m, struct volume_history *h, uint64_t now)
{
    uint64_t written = h->io[1].at ? h->io[0].written - h->io[1].written : 0;
    h->unsynced += atomic_exchange(&m->binlog_growth, 0);
    h->unsynced -= written < h->unsynced ? written : h->unsynced;
    if (h->unsynced >= SYNCING_BYTES && written >= SYNCING_BYTES) {
        m->binlog_grew_at = now;
    } else if (now >= m->binlog_grew_at + VOLUME_HANG_MS) {
        h->unsynced = 0;
    }
}

/* Returns the I/O that a volume has completed recently. `took_ms` is the duration of the last test
 * write. If that was slow, the I/O may come in bursts, so all samples count. Otherwise only the
 * last VOLUME_HANG_MS count, because older I/O would make a volume that has just hung look busy. */
static struct volume_io volume_recent_io(const struct volume_history *h, uint64_t took_ms)
{
    size_t samples = took_ms >= VOLUME_SLOW_MS ? IO_SAMPLES : VOLUME_HANG_MS / TEST_MS + 1;
    const struct io_sample *newest = h->io, *oldest = h->io;
    while (oldest + 1 < h->io + samples && oldest[1].at) {
        oldest++;
    }
    return (struct volume_io){.ms = newest->at - oldest->at,
                              .bytes = newest->bytes - oldest->bytes,
                              .requests = newest->requests - oldest->requests,
                              .has_written = newest->written != oldest->written};
}

static enum volume_health volume_judge(const struct volume_history *h, const struct volume_test *t)
{
    uint64_t began_at = t->began_at, took_ms = t->took_ms;
    return decide_volume_health(
        &(struct volume_facts){.outcome = t->outcome,
                               .took_ms = took_ms,
                               .running_ms = began_at ? monotonic_ms() - began_at : 0,
                               .io = volume_recent_io(h, took_ms)});
}

void volumes_judge(struct volume_memory *m, struct volume_history histories[VOLUME_USES],
                   pid_t server)
{
    uint64_t now = monotonic_ms();
    struct volume_verdict v = {.health = VOLUME_HEALTHY};
    for (uint8_t use = 0; use < VOLUME_USES; use++) {
        struct volume_history *h = &histories[use];
        const struct volume_test *t = &m->tests[use];
        if (t->is_shared) {
            continue;
        }
        if (volume_take_sample(h, t, server, now) && use == VOLUME_BINLOG) {
            volume_note_binlog_sync(m, h, now);
        }
        enum volume_health health = volume_judge(h, t);
        /* The volumes are healthy only if that is known of each. */
        if (health != VOLUME_HEALTHY && (health > v.health || v.health == VOLUME_HEALTHY)) {
            v.health = (uint8_t)health;
            v.volume = use;
        }
        if (h->space.full_in_s && (!v.full_in_s || h->space.full_in_s < v.full_in_s)) {
            v.full_in_s = h->space.full_in_s;
            v.filling = use;
        }
    }
    m->verdict = v;
    m->judged_at = now;
}

void volumes_report(const struct volume_memory *m, struct guard_report *report)
{
    uint64_t now = monotonic_ms(), seen_at = m->binlog_seen_at, grew_at = m->binlog_grew_at;
    if (now >= m->judged_at + EXPIRY_MS) {
        return;
    }
    struct volume_verdict v = m->verdict;
    report->health = (enum volume_health)v.health;
    report->volume = (enum volume_use)v.volume;
    report->binlog_quiet_ms = now < seen_at + EXPIRY_MS && seen_at > grew_at ? seen_at - grew_at
                                                                             : 0;
    report->full_in_s = v.full_in_s;
    report->filling = (enum volume_use)v.filling;
}
