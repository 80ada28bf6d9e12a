/* fetch_disk.c: writes fetched files to disk without blocking the loop.
 *
 * Happy path: a file is prepared first. If an earlier fetch has left a part of the file in fetch/,
 * that part is read, to compute its checksum. The checksum of a part that binlog/ has is known.
 * Then the pieces are appended. When the file is complete, its checksum is compared with the
 * manifest's, and the file is synced.
 *
 * Failure modes: a file with a wrong checksum is removed, and the next attempt takes everything
 * from the members. A disk error terminates the process, except for a file that another member asks
 * for: that member is notified. */
#include "raft/fetch/fetch_disk.h"

#include "protocol/base/check.h"
#include "protocol/base/crc.h"
#include "protocol/base/mem.h"
#include "storage/dirs.h"
#include "storage/filelist.h"
#include "storage/install.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

constexpr int BLOCK = 1 << 20; /* bytes that are read at a time */
/* sync after this many bytes, so that little is left for the end */
constexpr int SYNC_BYTES = 32 << 20;
/* read ahead for another member only if its requests are at most this many bytes apart */
constexpr int STRIDE_MAX = 4 << 20;

struct fetch_disk {
    struct env *loop, *env;
    void (*answer)(void *owner, struct fetch_task *task);
    void *owner;
    char *data_dir, *binlog_dir;
    uint64_t tasks; /* used on the loop: how many tasks are not answered yet */
    bool closed;    /* used on the loop */
    atomic_bool stop;
    /* ---- used on the disk env ---- */
    struct env_file *handle;
    struct fetch_file file; /* the open file, or the last one that was open */
    char *path;
    uint64_t at, unsynced;
    uint32_t sum;
    struct errmsg em; /* message of the last failure */
    /* the last checksum was wrong: use no bytes of the file that are on this disk already */
    bool distrust;
    bool right; /* a manifest has confirmed the checksum of all bytes written so far */
    uint8_t *block;
    struct env_file *serving; /* the last file that was read for another member */
    char *serving_path;
    uint64_t served_at; /* offset of the last read from `serving` */
};

struct fetch_piece *fetch_piece_new(void)
{
    struct fetch_piece *p = MEM_NEW(struct fetch_piece,
                                    .bytes = aligned_alloc(ENV_BLOCK, MESSAGE_PIECE_MAX));
    CHECK(p->bytes);
    return p;
}

void fetch_piece_free(struct fetch_piece *p)
{
    if (p) {
        free(p->bytes);
        mem_free(p);
    }
}

static void fetch_disk_die_if(struct fetch_disk *d, int rv, const char *doing)
{
    if (rv) {
        env_fatal(d->env, "raft: cannot %s while fetching files: %s; this node stops", doing,
                  d->em.text);
    }
}

/* After a failed write the page cache may show the bytes as if they were on disk, and the next
 * start would use them. So the file is removed before the process ends. */
static void fetch_disk_die_if_unwritten(struct fetch_disk *d, int rv, const char *doing)
{
    struct errmsg ignored;
    if (rv) {
        (void)env_unlink(d->env, d->path, &ignored);
    }
    fetch_disk_die_if(d, rv, doing);
}

/* ---- on the disk env ---- */

static void fetch_disk_close_file(struct fetch_disk *d)
{
    env_close(d->handle);
    d->handle = nullptr;
    mem_free(d->path);
    d->path = nullptr;
}

/* Adds the open file's bytes from d->at to `end`, as far as it has them, to the checksum. */
[[nodiscard]] static int fetch_disk_sum_up(struct fetch_disk *d, uint64_t end)
{
    d->block = d->block ? d->block : mem_array(BLOCK, 1);
    while (d->at < end && !atomic_load(&d->stop)) {
        size_t got, n = end - d->at < BLOCK ? (size_t)(end - d->at) : BLOCK;
        int rv = env_pread(d->handle, d->block, n, d->at, &got, &d->em);
        if (rv || got == 0) {
            return rv;
        }
        d->sum = crc32c_of(d->sum, d->block, got);
        d->at += got;
    }
    return 0;
}

static void fetch_disk_cut_to(struct fetch_disk *d, uint64_t size)
{
    fetch_disk_die_if(d, env_truncate(d->handle, size, &d->em), "truncate a file");
}

/* Reuses the bytes of this file that an earlier fetch has left on disk. */
static void fetch_disk_use_leftover(struct fetch_disk *d)
{
    uint64_t size, wanted = d->distrust ? 0 : d->file.size;
    fetch_disk_die_if(d, env_size(d->handle, &size, &d->em), "get the size of a file");
    if (size > wanted) {
        size = wanted;
        fetch_disk_cut_to(d, size);
    }
    d->at = d->file.keep;
    d->sum = d->file.keep ? d->file.keep_sum : 0;
    fetch_disk_die_if(d, fetch_disk_sum_up(d, size), "read a file");
    d->unsynced = size;
}

/* Is this file open already, so that it can be continued? If it ended inside a transaction that the
 * cluster may have cut since, it is first cut back to the end of the last transaction. */
static bool fetch_disk_can_continue(struct fetch_disk *d, const struct fetch_file *f)
{
    if (!d->handle || d->file.era != f->era || strcmp(d->file.name, f->name) != 0 || d->distrust ||
        d->file.keep != f->keep) {
        return false;
    }
    d->file = *f;
    if (f->safe && d->at > f->safe) {
        fetch_disk_cut_to(d, f->safe);
        if (!d->right) {
            /* no manifest has confirmed these bytes, so they may not have the checksum safe_sum:
             * read them again */
            return false;
        }
        d->at = f->safe;
        d->sum = f->safe_sum;
        /* force a sync: the truncation must be on disk before fetch/ is marked as complete */
        d->unsynced++;
    }
    return d->at <= f->size;
}

static void fetch_disk_open_file(struct fetch_disk *d, struct fetch_task *t)
{
    if (!fetch_disk_can_continue(d, &t->file)) {
        fetch_disk_close_file(d);
        d->file = t->file;
        d->path = (t->file.keep ? install_tail_path : install_path)(d->data_dir, t->file.era,
                                                                    t->file.name);
        LOCAL_STR(fetch) = mem_printf("%s/fetch", d->data_dir);
        int rv = env_make_dir(d->env, d->data_dir, "fetch", &d->em);
        rv = rv ? rv : dirs_make_era(d->env, fetch, t->file.era, &d->em);
        fetch_disk_die_if(d, rv, "create the directory");
        rv = install_choose(d->env, d->data_dir, t->file.era, t->file.name, t->file.keep, &d->em);
        fetch_disk_die_if(d, rv, "remove a file");
        fetch_disk_die_if(d,
                          env_open(d->env, d->path, ENV_READ | ENV_WRITE | ENV_CREATE | ENV_DIRECT,
                                   &d->handle, &d->em),
                          "open a file");
        d->right = false;
        fetch_disk_use_leftover(d);
    }
    t->at = d->at;
}

static void fetch_disk_sync_file(struct fetch_disk *d)
{
    if (d->unsynced) {
        fetch_disk_die_if_unwritten(d, env_sync(d->handle, &d->em), "sync a file");
        d->unsynced = 0;
    }
}

static void fetch_disk_write_piece(struct fetch_disk *d, const struct fetch_task *t)
{
    if (!d->handle && atomic_load(&d->stop)) {
        /* the node is closing, so the task that should open the file was stopped */
        return;
    }
    CHECK(d->handle);
    fetch_disk_die_if_unwritten(
        d, env_pwrite(d->handle, t->piece->bytes, t->piece->n, d->at, &d->em), "write a file");
    d->sum = crc32c_of(d->sum, t->piece->bytes, t->piece->n);
    d->at += t->piece->n;
    d->right = false;
    d->unsynced += t->piece->n;
    if (d->unsynced >= SYNC_BYTES) { /* sync now, so that the final sync is short */
        fetch_disk_sync_file(d);
    }
}

static void fetch_disk_check_file(struct fetch_disk *d, struct fetch_task *t)
{
    t->status = d->at == d->file.size && (d->sum == d->file.sum || !d->file.sum) ? 0 : E_CORRUPT;
    d->distrust = t->status != 0;
    d->right = !d->distrust && d->file.sum;
    if (t->status) {
        env_log(
            d->env, ENV_ERROR,
            "raft: a fetched file does not match the manifest; fetching it again file=%s bytes=%llu",
            d->path, (unsigned long long)d->at);
        int rv = env_unlink(d->env, d->path, &d->em);
        fetch_disk_die_if(d, rv == E_NOTFOUND ? 0 : rv, "remove a file");
        fetch_disk_close_file(d);
        return;
    }
    fetch_disk_sync_file(d);
    if (!d->file.newest) {
        fetch_disk_close_file(d);
    }
}

/* Cleans the directory fetch/. A file stays only if the list t->files has it at position t->from or
 * later. The open file is closed if it is removed. */
static void fetch_disk_keep_only(struct fetch_disk *d, const struct fetch_task *t)
{
    size_t at;
    if (d->handle && (!filelist_find(t->files, d->file.era, d->file.name, &at) || at < t->from)) {
        fetch_disk_close_file(d);
    }
    fetch_disk_die_if(d, install_remove_others(d->env, d->data_dir, t->files, t->from, &d->em),
                      "remove old files");
}

/* A member that fetches a file asks all others in turn. So it asks each of them for pieces at equal
 * distances, and the next read can be guessed: the disk begins it now. */
static void fetch_disk_hint_next(struct fetch_disk *d, const struct fetch_task *t)
{
    uint64_t stride = t->wanted.offset - d->served_at;
    if (t->wanted.offset > d->served_at && stride <= STRIDE_MAX) {
        env_hint(d->serving, t->wanted.n, t->wanted.offset + stride);
    }
    d->served_at = t->wanted.offset;
}

static void fetch_disk_read_for_peer(struct fetch_disk *d, struct fetch_task *t)
{
    size_t got = 0;
    LOCAL_STR(path) = dirs_file(d->binlog_dir, t->wanted.era, t->wanted.name);
    if (!d->serving || strcmp(path, d->serving_path) != 0) {
        env_close(d->serving);
        mem_free(d->serving_path);
        d->serving_path = mem_str(path);
        t->status = env_open(d->env, path, ENV_READ, &d->serving, &d->em);
    }
    if (!t->status) {
        uint8_t *to = message_piece_room(&t->data, t->wanted.ticket, t->wanted.n);
        fetch_disk_hint_next(d, t);
        t->status = to ? env_pread(d->serving, to, t->wanted.n, t->wanted.offset, &got, &d->em)
                       : t->data.err;
        if (!t->status && got) {
            /* computes the checksum of the message on this env, because the loop has other work */
            message_piece_filled(&t->data, got);
        } else {
            buf_reset(&t->data);
        }
    }
    if (t->status && t->status != E_NOTFOUND) {
        env_log(d->env, ENV_ERROR,
                "raft: cannot read a file that another member lacks; it will ask other members: %s",
                d->em.text);
    }
    /* the file is shorter than expected: perhaps another file has taken its place, so open it again
     * next time */
    if (d->serving && got < t->wanted.n) {
        env_close(d->serving);
        d->serving = nullptr;
    }
}

static void fetch_disk_answer(struct env_msg *msg);

static void fetch_disk_run_task(struct env_msg *msg)
{
    struct fetch_task *t = CONTAINER_OF(msg, struct fetch_task, msg);
    struct fetch_disk *d = t->disk;
    switch (t->kind) {
    case FETCH_KEEP: fetch_disk_keep_only(d, t); break;
    case FETCH_PREPARE: fetch_disk_open_file(d, t); break;
    case FETCH_WRITE: fetch_disk_write_piece(d, t); break;
    case FETCH_FINISH: fetch_disk_check_file(d, t); break;
    case FETCH_INDEX:
        fetch_disk_die_if(
            d, install_put_index(d->env, d->data_dir, t->file.era, t->file.name, &t->data, &d->em),
            "write an index");
        break;
    case FETCH_MARK:
        fetch_disk_die_if(d, install_mark(d->env, d->data_dir, t->index, &d->em),
                          "mark the files as complete");
        break;
    case FETCH_DROP:
        fetch_disk_close_file(d);
        fetch_disk_die_if(d, install_drop(d->env, d->data_dir, &d->em), "remove the fetched files");
        break;
    case FETCH_READ: fetch_disk_read_for_peer(d, t); break;
    }
    env_post_run(d->loop, msg, fetch_disk_answer);
}

static void fetch_disk_close_all(struct env_msg *msg)
{
    struct fetch_task *t = CONTAINER_OF(msg, struct fetch_task, msg);
    struct fetch_disk *d = t->disk;
    fetch_disk_close_file(d);
    env_close(d->serving);
    mem_free(d->serving_path);
    mem_free(d->block);
    mem_free(t);
}

/* ---- on the loop ---- */

static void fetch_disk_free(struct fetch_disk *d)
{
    mem_free(d->data_dir);
    mem_free(d->binlog_dir);
    mem_free(d);
}

static void fetch_disk_answer(struct env_msg *msg)
{
    struct fetch_task *t = CONTAINER_OF(msg, struct fetch_task, msg);
    struct fetch_disk *d = t->disk;
    d->tasks--;
    if (!d->closed) {
        d->answer(d->owner, t);
    }
    filelist_unref(t->files);
    buf_free(&t->data);
    fetch_piece_free(t->piece);
    mem_free(t);
    if (d->closed && !d->tasks) {
        fetch_disk_free(d);
    }
}

struct env *fetch_thread(struct env *loop, const char *name, struct env **thread)
{
    if (!*thread) {
        int rv = env_spawn(loop, name, thread);
        if (rv) {
            env_fatal(loop, "raft: cannot start the thread %s: %s; this node stops", name,
                      err_text(rv));
        }
        env_background(*thread); /* lower the thread's priority, so that commits are not delayed */
    }
    return *thread;
}

void fetch_disk_do(struct fetch_disk *d, const struct fetch_task *task)
{
    struct fetch_task *t = mem_dup(task, sizeof *task);
    t->msg.run = fetch_disk_run_task;
    t->disk = d;
    if (t->kind == FETCH_READ) {
        /* Allocate the buffer on this thread. malloc_trim does not shrink the heaps of other
         * threads, so an idle node would keep these megabytes. */
        buf_init(&t->data, BLOCK);
        (void)buf_reserve(&t->data, 2 * MESSAGE_PIECE_MAX); /* for a piece and its header */
    }
    d->tasks++;
    env_post(fetch_thread(d->loop, "fetch", &d->env), &t->msg);
}

struct fetch_disk *fetch_disk_new(struct env *loop, const char *data_dir,
                                  void (*answer)(void *owner, struct fetch_task *task), void *owner)
{
    return MEM_NEW(struct fetch_disk, .loop = loop, .answer = answer, .owner = owner,
                   .data_dir = mem_str(data_dir), .binlog_dir = mem_printf("%s/binlog", data_dir));
}

void fetch_disk_close(struct fetch_disk *d)
{
    d->closed = true;
    atomic_store(&d->stop, true);
    if (d->env) {
        env_post(d->env,
                 &MEM_NEW(struct fetch_task, .msg.run = fetch_disk_close_all, .disk = d)->msg);
        env_join(d->env);
    }
    if (!d->tasks) { /* otherwise the last answer in the loop's queue frees `d` */
        fetch_disk_free(d);
    }
}
