/* transfer.c: the process that uploads or downloads the parts of a backup.
 *
 * Of n threads, thread i handles the parts i, i + n, and so on. They take turns at the file
 * descriptor, and compress, encrypt and wait for the storage in parallel. Each holds one part, so
 * memory does not grow with the backup. The first error terminates the process. */
#include "tools/backup/create/transfer.h"

#include "node/os/process.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "tools/backup/archive/downloader.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>

constexpr int THREADS_MIN = 4;
constexpr int THREADS_MAX = 8;
constexpr int PIPE_BYTES = 1 << 20;

/* In memory that both processes share. */
struct transfer_report {
    _Atomic uint64_t rate, bytes, stored;
    struct digest hash;
    bool is_damaged;
    struct errmsg error;
};

struct transfer {
    pid_t pid; /* 0: it has ended */
    struct transfer_report *report;
};

struct transfer_job {
    const struct archive_access *access;
    const char *cluster, *id;
    uint64_t size; /* of a download; 0: this is an upload */
    int fd;
    struct transfer_report *report;
    unsigned n_threads;

    pthread_mutex_t mutex;
    pthread_cond_t turn_changed;
    uint64_t turn;          /* the part whose thread may use the descriptor, */
    double paid_for;        /* and this: when the rate limit allows more bytes */
    uint64_t hashed;        /* the parts that report->hash covers */
    struct digest expected; /* of a download */
};

struct transfer_thread {
    struct transfer_job *job;
    struct archive *archive;
    uint64_t first_part;
    pthread_t thread;
};

/* ---- the child ---- */

[[noreturn]] static void transfer_die(struct transfer_job *job, const struct errmsg *em,
                                      bool is_damaged)
{
    pthread_mutex_lock(&job->mutex);
    job->report->error = *em;
    job->report->is_damaged = is_damaged;
    _exit(1);
}

/* Reads or writes once, within the rate limit. Returns 0 at the end of an upload's stream. */
static size_t transfer_move(struct transfer_job *job, uint8_t *bytes, size_t n)
{
    uint64_t rate = job->report->rate;
    struct errmsg em;
    n = rate && n > rate / 10 ? (size_t)(rate / 10) + 1 : n;
    ssize_t moved = job->fd < 0 ? (ssize_t)n
                    : job->size ? write(job->fd, bytes, n)
                                : read(job->fd, bytes, n);
    if (moved < 0) {
        err_errno(&em, errno, "cannot %s the stream of the backup", job->size ? "write" : "read");
        transfer_die(job, &em, false);
    }
    job->report->bytes += (uint64_t)moved;
    if (rate) {
        double now = clock_seconds(), earliest = now - 0.1;
        job->paid_for = (job->paid_for > earliest ? job->paid_for : earliest) +
                        (double)moved / (double)rate;
        if (job->paid_for > now) {
            usleep((useconds_t)((job->paid_for - now) * 1e6));
        }
    }
    return (size_t)moved;
}

static size_t transfer_take_turn(struct transfer_job *job, uint64_t part, uint8_t *bytes, size_t n)
{
    size_t done = 0;
    pthread_mutex_lock(&job->mutex);
    while (job->turn != part) {
        pthread_cond_wait(&job->turn_changed, &job->mutex);
    }
    pthread_mutex_unlock(&job->mutex);
    for (size_t moved; done < n && (moved = transfer_move(job, bytes + done, n - done));) {
        done += moved;
    }
    pthread_mutex_lock(&job->mutex);
    job->turn++;
    pthread_cond_broadcast(&job->turn_changed);
    pthread_mutex_unlock(&job->mutex);
    return done;
}

/* A download of the last part fails unless the stream has the hash that the manifest states. */
static void transfer_hash_part(struct transfer_job *job, uint64_t part, struct span bytes)
{
    static const struct digest none;
    struct digest digest = digest_of(bytes);
    struct errmsg em;
    pthread_mutex_lock(&job->mutex);
    while (job->hashed != part) {
        pthread_cond_wait(&job->turn_changed, &job->mutex);
    }
    digest = job->report->hash = digest_join(job->report->hash, digest);
    job->hashed++;
    pthread_cond_broadcast(&job->turn_changed);
    pthread_mutex_unlock(&job->mutex);
    if (part * BACKUP_PART + bytes.len == job->size &&
        memcmp(&job->expected, &none, sizeof none) != 0 &&
        memcmp(&job->expected, &digest, sizeof digest) != 0) {
        err_set(&em, E_CORRUPT, "its parts do not have the hash that its manifest states");
        transfer_die(job, &em, true);
    }
}

static void *transfer_upload_parts(void *arg)
{
    struct transfer_thread *t = arg;
    struct transfer_job *job = t->job;
    uint8_t *bytes = mem_new(BACKUP_PART);
    size_t n = BACKUP_PART;
    for (uint64_t part = t->first_part; n == BACKUP_PART; part += job->n_threads) {
        uint64_t stored = 0;
        struct errmsg em;
        n = transfer_take_turn(job, part, bytes, BACKUP_PART);
        if (n) {
            transfer_hash_part(job, part, (struct span){bytes, n});
        }
        if (n &&
            backup_put_part(t->archive, job->id, part, (struct span){bytes, n}, &stored, &em)) {
            transfer_die(job, &em, false);
        }
        job->report->stored += stored;
    }
    mem_free(bytes);
    return nullptr;
}

static void *transfer_download_parts(void *arg)
{
    struct transfer_thread *t = arg;
    struct transfer_job *job = t->job;
    LOCAL_BUF(bytes, 2 * BACKUP_PART);
    for (uint64_t part = t->first_part; part * BACKUP_PART < job->size; part += job->n_threads) {
        uint64_t left = job->size - part * BACKUP_PART;
        struct errmsg em;
        buf_reset(&bytes);
        int rv = backup_get_part(t->archive, job->id, part,
                                 left < BACKUP_PART ? (size_t)left : BACKUP_PART, &bytes, &em);
        if (rv) {
            transfer_die(job, &em, rv == E_CORRUPT || rv == E_NOTFOUND || rv == E_TOOBIG);
        }
        transfer_hash_part(job, part, (struct span){bytes.data, bytes.len});
        transfer_take_turn(job, part, bytes.data, bytes.len);
    }
    return nullptr;
}

/* A downloader cannot write to a directory. */
static bool transfer_uses_downloader(const struct transfer_job *job)
{
    return job->size || strncmp(job->access->url, "file:", 5) != 0;
}

/* Opens the archive, and drops the privileges. */
[[nodiscard]] static int transfer_open(const struct transfer_job *job,
                                       struct archive_access *access, struct archive **archive,
                                       struct errmsg *em)
{
    struct owner writer;
    if (transfer_uses_downloader(job)) {
        return downloader_become(access, job->cluster, nullptr, archive, em);
    }
    int rv = archive_open(access, job->cluster, archive, em);
    rv = rv ? rv : backup_find_writer(*archive, &writer, em);
    return rv ? rv : owner_become(writer, em);
}

static int transfer_work(void *arg)
{
    struct transfer_job *job = arg;
    struct transfer_thread threads[THREADS_MAX];
    struct archive_access access = *job->access;
    struct archive *archive;
    struct errmsg em;
    long cores = sysconf(_SC_NPROCESSORS_ONLN);
    job->n_threads = cores < THREADS_MIN   ? THREADS_MIN
                     : cores > THREADS_MAX ? THREADS_MAX
                                           : (unsigned)cores;
    job->fd = job->fd < 0 ? -1 : STDIN_FILENO;
    (void)fcntl(job->fd, F_SETPIPE_SZ, PIPE_BYTES);
    pthread_mutex_init(&job->mutex, nullptr);
    pthread_cond_init(&job->turn_changed, nullptr);
    if (transfer_open(job, &access, &archive, &em)) {
        transfer_die(job, &em, false);
    }
    for (unsigned i = 0; i < job->n_threads; i++) {
        threads[i] = (struct transfer_thread){.job = job, .first_part = i};
        if (archive_open_beside(archive, &access, &threads[i].archive, &em)) {
            transfer_die(job, &em, false);
        }
    }
    for (struct transfer_thread *t = threads; t < threads + job->n_threads; t++) {
        int error = pthread_create(&t->thread, nullptr,
                                   job->size ? transfer_download_parts : transfer_upload_parts, t);
        if (error) {
            err_errno(&em, error, "cannot start a thread");
            transfer_die(job, &em, false);
        }
    }
    for (unsigned i = 0; i < job->n_threads; i++) {
        pthread_join(threads[i].thread, nullptr);
    }
    return 0;
}

/* ---- the parent ---- */

static struct transfer *transfer_start(struct run *r, struct transfer_job job)
{
    struct errmsg em;
    job.report = mmap(nullptr, sizeof *job.report, PROT_READ | PROT_WRITE,
                      MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    CHECK(job.report != MAP_FAILED);
    struct transfer *t = MEM_NEW(struct transfer, .report = job.report);
    struct process_options options = {
        .function = transfer_work,
        .arg = &job,
        PROCESS_FDS(job.fd, STDOUT_FILENO, STDERR_FILENO),
        .closes_other_fds = true, /* they would keep a pipe open, or a session with its locks */
        DOWNLOADER_OPTIONS};
    if (run_ok(r) && !transfer_uses_downloader(&job)) {
        options.group = PROCESS_SAME_GROUP;
    }
    if (run_ok(r) && process_start(&options, &t->pid, &em)) {
        run_fail(r, ERROR_system_error, "%s", em.text);
    }
    if (!t->pid) {
        transfer_free(&t);
    }
    if (job.fd >= 0) {
        close(job.fd);
    }
    return t;
}

struct transfer *transfer_upload(struct run *r, const struct archive_access *access,
                                 const char *cluster, const char *id, int fd)
{
    return transfer_start(r, (struct transfer_job){access, cluster, id, .fd = fd});
}

struct transfer *transfer_download(struct run *r, const struct archive_access *access,
                                   const char *cluster, const struct backup_manifest *m, int fd)
{
    CHECK(m->stream.size || !run_ok(r));
    return transfer_start(r, (struct transfer_job){access, cluster, m->id, m->stream.size, .fd = fd,
                                                   .expected = m->stream.hash});
}

void transfer_limit(struct transfer *t, uint64_t rate)
{
    t->report->rate = rate;
}

bool transfer_poll(struct run *r, struct transfer *t, int ms)
{
    int status = 0;
    if (!process_wait(&t->pid, ms, &status)) {
        return false;
    }
    if (status) {
        run_fail(r, ERROR_archive_error, "%s",
                 t->report->error.text[0] ? t->report->error.text
                                          : "the process that transfers the backup was killed");
    }
    return true;
}

uint64_t transfer_bytes(const struct transfer *t)
{
    return t->report->bytes;
}

struct backup_stream transfer_result(const struct transfer *t)
{
    return (struct backup_stream){t->report->bytes, t->report->stored, t->report->hash};
}

bool transfer_found_damage(const struct transfer *t)
{
    return t && t->report->is_damaged;
}

void transfer_free(struct transfer **t)
{
    if (!*t) {
        return;
    }
    process_kill(&(*t)->pid);
    munmap((*t)->report, sizeof *(*t)->report);
    mem_free(*t);
    *t = nullptr;
}
