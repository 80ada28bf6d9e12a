/* writer.c: writes the newest binlog file and the checkpoint, on the storage thread.
 *
 * Happy path of a write: its offset is the end of the newest file. Its bytes are copied to `run`,
 * which collects adjacent bytes, so that many small entries cost one system call. The run is
 * written when it is full (1 MiB), before other kinds of jobs, or when no other job is waiting.
 * Then the watermark moves to the last transaction end, the subscribers are woken, and the jobs go
 * back to the loop. Nothing is synced, because the raft log has the bytes durably. A checkpoint
 * syncs what was written since the last one, then replaces the checkpoint file.
 *
 * A cut may make the file shorter than the last checkpoint says. After a crash this would look like
 * a file that lost bytes. So a checkpoint with the smaller size, for the raft index before the cut,
 * is written first.
 *
 * Failure modes: every failed call, and every contradiction between a job and the file, terminates
 * the process (env_fatal, with file and reason). */
#include "storage/store.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/binlog/event.h"
#include "storage/dirs.h"
#include "storage/filelist.h"
#include "storage/impl.h"

#include <string.h>

static struct fileset_file *writer_newest_file(struct writer *w)
{
    const struct fileset_entry *entry = fileset_newest(w->fileset);
    return entry ? entry->file : nullptr;
}

static const char *writer_newest_path(struct writer *w)
{
    struct fileset_file *file = writer_newest_file(w);
    return file ? file->path : "(no file yet)";
}

/* ---- bytes ---- */

static void open_newest(struct writer *w)
{
    if (!w->newest) {
        int flags = ENV_READ | ENV_WRITE | (w->store->is_repairable ? ENV_CREATE : 0);
        writer_die_if(w, env_open(w->env, writer_newest_path(w), flags, &w->newest, &w->em), "open",
                      writer_newest_path(w));
    }
}

static void write_at(struct writer *w, const uint8_t *bytes, size_t n, uint64_t at)
{
    open_newest(w);
    writer_die_if(w, env_pwrite(w->newest, bytes, n, at, &w->em), "write to",
                  writer_newest_path(w));
    w->dirty = true;
}

static void sync_newest(struct writer *w)
{
    writer_index_sync(w);
    if (w->dirty) {
        writer_die_if(w, env_sync(w->newest, &w->em), "sync", writer_newest_path(w));
        w->dirty = false;
    }
}

static void close_newest(struct writer *w)
{
    env_close(w->newest);
    w->newest = nullptr;
}

void writer_close_files(struct writer *w)
{
    close_newest(w);
    writer_index_close(w);
}

void writer_publish(struct writer *w)
{
    struct fileset_file *file = writer_newest_file(w);
    uint64_t watermark = file ? watermark_of(file->ordinal, w->boundary) : 0;
    uint64_t before = atomic_exchange(&w->store->watermark, watermark);
    /* while there are files, the watermark never goes back: `before` may have been served */
    CHECK(watermark >= before || !file);
    if (watermark != before) {
        fileset_wake(w);
    }
}

void writer_finish_jobs(struct writer *w, struct store_job *job)
{
    bool awaited = job->kind != JOB_WRITE;
    for (const struct store_job *j = job; j; j = j->next) {
        awaited = awaited || j->done;
    }
    if (awaited) {
        env_post(w->store->loop, &job->msg);
    } else {
        env_post_lazily(w->store->loop, &job->msg);
    }
}

/* Otherwise a checkpoint would send 16 MiB to the disk at once, and the writes of the log, for
 * which commits wait, would queue behind them. An unfinished transaction is left alone, because all
 * commits wait until the log has the rest of it. */
static void write_behind(struct writer *w)
{
    constexpr int STEP = 256 << 10; /* bytes */
    uint64_t end = w->boundary / STEP * STEP;
    if (w->dirty && w->newest && end > w->written_behind) {
        env_write_behind(w->newest, end - w->written_behind, w->written_behind);
    }
    w->written_behind = end;
}

/* The order matters: first the bytes, then their index, then the watermark, then the callbacks. An
 * iterator that sees the watermark needs the bytes and the index. */
void writer_flush(struct writer *w)
{
    if (w->run_len > 0) {
        write_at(w, w->run, w->run_len, w->end - w->run_len);
        w->run_len = 0;
    }
    writer_index_flush(w);
    writer_publish(w);
    struct store_job *written = w->waiting;
    w->waiting = nullptr;
    if (written) {
        writer_finish_jobs(w, written);
    }
    write_behind(w);
}

/* ---- checkpoint ---- */

/* `size` is the size of the newest file. The bytes below it must be synced. */
static void save_checkpoint(struct writer *w, uint64_t index, uint64_t size)
{
    struct checkpoint cp = {.index = index};
    checkpoint_name_files(&cp, w->list, w->fileset->files);
    cp.size = cp.n ? size : 0;
    cp.boundary = cp.n ? w->boundary : 0;
    writer_die_if(w, checkpoint_save(w->env, w->binlog_dir, &cp, &w->em), "write the checkpoint in",
                  w->binlog_dir);
    w->checkpoint_index = index;
    w->checkpoint_ordinal = cp.n ? writer_newest_file(w)->ordinal : 0;
    w->checkpoint_size = size;
}

void writer_continue(struct writer *w, const struct checkpoint *cp)
{
    w->list = cp->list;
    w->end = w->checkpoint_size = cp->size;
    w->boundary = cp->boundary;
    w->dirty = false;
    w->checkpoint_index = cp->index;
    w->checkpoint_ordinal = cp->n ? writer_newest_file(w)->ordinal : 0;
}

void writer_checkpoint(struct writer *w, uint64_t index)
{
    writer_flush(w);
    writer_index_checkpoint(w);
    sync_newest(w);
    save_checkpoint(w, index, w->end);
}

/* ---- a new file ---- */

/* Appends the name to the text file that lists the names, as MySQL servers keep it beside their
 * binlogs. */
static void append_name(struct writer *w, const char *dir, const char *name)
{
    LOCAL_FILE(f);
    uint64_t size = 0;
    LOCAL_STR(path) = dirs_names_path(dir, name);
    LOCAL_STR(line) = mem_printf("./%s\n", name);
    writer_die_if(w, env_open(w->env, path, ENV_WRITE | ENV_CREATE, &f, &w->em), "open", path);
    writer_die_if(w, env_size(f, &size, &w->em), "get the size of", path);
    writer_die_if(w, env_pwrite(f, line, strlen(line), size, &w->em), "write to", path);
    writer_die_if(w, env_sync(f, &w->em), "sync", path);
}

static void create_file(struct writer *w, const struct fileset_file *file)
{
    LOCAL_STR(dir) = dirs_era(w->binlog_dir, file->era);
    writer_die_if(w, dirs_make_era(w->env, w->binlog_dir, file->era, &w->em), "make", dir);
    writer_die_if(w,
                  env_open(w->env, file->path, ENV_READ | ENV_WRITE | ENV_CREATE | ENV_TRUNC,
                           &w->newest, &w->em),
                  "create", file->path);
    writer_die_if(w, env_pwrite(w->newest, EVENT_MAGIC, EVENT_MAGIC_SIZE, 0, &w->em), "write to",
                  file->path);
    append_name(w, dir, file->name);
    writer_index_begin(w, file, (const uint8_t *)EVENT_MAGIC, EVENT_MAGIC_SIZE);
    writer_die_if(w, env_sync_dir(w->env, dir, &w->em), "sync", dir);
}

void writer_add_file(struct writer *w, struct store_job *job)
{
    size_t at;
    writer_flush(w);
    if (!store_name_ok(job->file->name) || job->file->era == 0) {
        env_fatal(w->env, "storage: the log creates a file with the invalid name %s at index %llu",
                  job->file->path, (unsigned long long)job->index);
    }
    if (filelist_find(w->fileset->files, job->file->era, job->file->name, &at)) {
        env_fatal(w->env, "storage: the log creates %s at index %llu, but that file exists already",
                  job->file->path, (unsigned long long)job->index);
    }
    if (w->end != w->boundary) {
        env_fatal(
            w->env,
            "storage: %s ends in an unfinished transaction (%llu of %llu bytes are complete) when %s begins",
            writer_newest_path(w), (unsigned long long)w->boundary, (unsigned long long)w->end,
            job->file->path);
    }
    writer_index_seal(w);
    sync_newest(w);
    close_newest(w);
    struct fileset *next = fileset_extend(w->fileset, w->end, job->sum, job->file);
    /* Add the file to the list on disk before it is created. Then a restart after a crash knows
     * which file to remove. */
    writer_die_if(w,
                  checkpoint_extend_list(w->env, w->binlog_dir, w->list,
                                         filelist_size(w->fileset->files), next->files, &w->em),
                  "write the list of files in", w->binlog_dir);
    create_file(w, job->file);
    job->file = nullptr;
    fileset_unref(w->fileset);
    w->fileset = next;
    w->end = w->boundary = EVENT_MAGIC_SIZE;
    w->written_behind = 0;
    w->dirty = true;
    CHECK(writer_newest_file(w)->ordinal >> (64 - WATERMARK_OFFSET_BITS) == 0);
    fileset_send(w);
    writer_publish(w);
}

/* ---- writes and cuts ---- */

static void check_write(struct writer *w, const struct store_job *job)
{
    if (!writer_newest_file(w) || job->offset != w->end) {
        env_fatal(
            w->env,
            "storage: the log writes %zu bytes at %llu of %s at index %llu, but the file ends at %llu",
            job->n, (unsigned long long)job->offset, writer_newest_path(w),
            (unsigned long long)job->index, (unsigned long long)w->end);
    }
    if (job->n >= (UINT64_C(1) << WATERMARK_OFFSET_BITS) - w->end) {
        env_fatal(w->env, "storage: %s would exceed the maximum size of a file",
                  writer_newest_path(w));
    }
    if (job->boundary < w->boundary || job->boundary > w->end + job->n) {
        env_fatal(
            w->env,
            "storage: the log names %llu as a transaction end of %s at index %llu; expected %llu to %llu",
            (unsigned long long)job->boundary, writer_newest_path(w),
            (unsigned long long)job->index, (unsigned long long)w->boundary,
            (unsigned long long)(w->end + job->n));
    }
}

void writer_append(struct writer *w, struct store_job *job)
{
    check_write(w, job);
    if (w->run_len + job->n > STORE_RUN) {
        writer_flush(w);
    }
    if (job->n >= STORE_RUN / 2) {
        writer_flush(w);
        write_at(w, job->bytes, job->n, w->end);
    } else {
        if (!w->run) {
            w->run = mem_array(STORE_RUN, 1);
        }
        memcpy(w->run + w->run_len, job->bytes, job->n);
        w->run_len += job->n;
    }
    w->end += job->n;
    w->boundary = job->boundary;
    writer_index_bytes(w, job);
    *(w->waiting ? w->waiting_tail : &w->waiting) = job;
    w->waiting_tail = &job->next;
    /* If more jobs are queued, leave the bytes in the buffer: one of those jobs will flush it. */
    if (atomic_load(&w->store->queued) == 0) {
        writer_flush(w);
    }
}

void writer_cut(struct writer *w, const struct store_job *job)
{
    writer_flush(w);
    if (!writer_newest_file(w) || job->boundary < w->boundary || job->boundary > w->end) {
        env_fatal(
            w->env,
            "storage: the log truncates %s to %llu at index %llu, but its last transaction ends at %llu, the file at %llu",
            writer_newest_path(w), (unsigned long long)job->boundary,
            (unsigned long long)job->index, (unsigned long long)w->boundary,
            (unsigned long long)w->end);
    }
    w->boundary = job->boundary;
    if (job->boundary < w->end) {
        open_newest(w);
        if (w->checkpoint_ordinal == writer_newest_file(w)->ordinal &&
            w->checkpoint_size > job->boundary) {
            sync_newest(w);
            save_checkpoint(w, job->index - 1, job->boundary);
        }
        writer_die_if(w, env_truncate(w->newest, job->boundary, &w->em), "truncate",
                      writer_newest_path(w));
        w->dirty = true;
        w->end = job->boundary;
        writer_index_cut(w);
    }
    writer_publish(w);
}

void writer_rewind_index(struct writer *w)
{
    if (w->boundary < w->end) {
        open_newest(w);
        w->end = w->boundary;
        writer_index_cut(w);
        writer_index_flush(w);
    }
    writer_index_sync(w);
}

/* ---- the end ---- */

void writer_close(struct writer *w)
{
    writer_flush(w);
    CHECK(!w->subs);
    writer_close_files(w);
    w->closing = true;
    rebuild_drop_all(w);
    w->purging = nullptr; /* the purge's message is still posted; its handler frees the purge */
    fileset_unref(w->fileset);
    w->fileset = nullptr;
    mem_free(w->run);
    w->run = nullptr;
}
