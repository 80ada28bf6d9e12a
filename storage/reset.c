/* reset.c: moves the whole history away. The old files are kept, and the next file starts with an
 * empty history.
 *
 * Happy path, on the storage thread: everything written is synced. A note is stored in
 * binlog/reset; it has the name of the destination and the number of the next list file. Then a
 * checkpoint that names the new, empty list is written. From that moment the reset will be
 * completed, even after a crash. The directories of the eras are renamed to binlog/old/NAME/ERA;
 * this is the same file system, so nothing is copied. The indexes, the old list and the note are
 * unlinked. Era numbers are never reused, so the destinations are free.
 *
 * Failure modes: after a crash before that checkpoint, the note has no effect, and the raft log
 * replays the reset. After a later crash, the next start continues the renames. A failed call
 * terminates the process, as everywhere on the storage thread. If the note is damaged, the start
 * fails with E_CORRUPT, because it cannot know where to move the files. */
#include "protocol/base/buf.h"
#include "protocol/base/check.h"
#include "protocol/base/crc.h"
#include "protocol/base/cursor.h"
#include "protocol/base/mem.h"
#include "storage/dirs.h"
#include "storage/filelist.h"
#include "storage/impl.h"
#include "storage/store.h"

#include <stdio.h>
#include <string.h>

#define NOTE_MAGIC "HFRS"

constexpr int NOTE_VERSION = 1;
constexpr int NOTE_MAX = 1024;

struct reset_note {
    uint64_t list; /* number of the first list file after the reset */
    char keep[STORE_KEEP_SIZE];
};

bool store_keep_ok(const char *name)
{
    size_t n = strlen(name);
    for (size_t i = 0; i < n; i++) {
        bool letter = (name[i] >= 'a' && name[i] <= 'z') || (name[i] >= 'A' && name[i] <= 'Z') ||
                      (name[i] >= '0' && name[i] <= '9');
        if (!letter && (i == 0 || !strchr("-_.", name[i]))) {
            return false;
        }
    }
    return n > 0 && n < STORE_KEEP_SIZE;
}

/* ---- the note ---- */

[[nodiscard]] static int write_note(struct writer *w, const struct reset_note *note,
                                    struct errmsg *em)
{
    LOCAL_BUF(b, NOTE_MAX);
    buf_str(&b, NOTE_MAGIC);
    buf_u32(&b, NOTE_VERSION);
    buf_u64(&b, note->list);
    buf_lenenc_str(&b, note->keep);
    CHECK(!b.err);
    buf_u32(&b, crc32c_of(0, b.data, b.len));
    return env_replace_file(w->env, w->binlog_dir, "reset", b.data, b.len, em);
}

[[nodiscard]] static int decode_note(const struct buf *b, struct reset_note *note)
{
    struct cur c = cur_of(b->data, b->len);
    const uint8_t *magic = cur_bytes(&c, 4);
    uint32_t version = cur_u32(&c);
    note->list = cur_u64(&c);
    cur_text(&c, cur_lenenc(&c), note->keep, sizeof note->keep);
    uint32_t sum = cur_u32(&c);
    bool ok = cur_done(&c) && memcmp(magic, NOTE_MAGIC, 4) == 0 &&
              sum == crc32c_of(0, b->data, b->len - 4);
    return !ok                         ? E_CORRUPT
           : version != NOTE_VERSION   ? E_VERSION
           : store_keep_ok(note->keep) ? 0
                                       : E_CORRUPT;
}

/* Reads binlog/reset, the note that a reset is in progress. E_NOTFOUND: there is no such file. */
[[nodiscard]] static int read_note(struct writer *w, struct reset_note *note, struct errmsg *em)
{
    LOCAL_STR(path) = mem_printf("%s/reset", w->binlog_dir);
    LOCAL_BUF(b, NOTE_MAX);
    int rv = env_read_file(w->env, path, &b, em);
    if (!rv && (rv = decode_note(&b, note))) {
        (void)err_set(em, rv,
                      rv == E_VERSION
                          ? "%s was written by a newer version of holdfastd; install that one"
                          : "%s is damaged",
                      path);
    }
    return rv;
}

/* ---- putting away ---- */

/* Moves the directory of an era away. Call it after all indexes of the era have been unlinked,
 * because it also makes their removal durable. */
[[nodiscard]] static int reset_move_era(struct writer *w, const char *to, uint64_t era,
                                        struct errmsg *em)
{
    LOCAL_STR(from) = dirs_era(w->binlog_dir, era);
    LOCAL_STR(there) = dirs_era(to, era);
    int rv = dirs_sync(w->env, dirs_era(w->store->index_dir, era), em);
    rv = rv ? rv : env_rename(w->env, from, there, em);
    if (!rv) {
        env_log(w->env, ENV_INFO, "moved the files of an old era era=%llu path=%s",
                (unsigned long long)era, there);
    }
    return rv == E_NOTFOUND ? 0 : rv; /* not found: the era was moved before a crash */
}

[[nodiscard]] static int reset_move_all(struct writer *w, const struct filelist *old,
                                        const char *keep, struct errmsg *em)
{
    struct filelist_walk walk;
    uint64_t era = 0;
    LOCAL_STR(parent) = mem_printf("%s/old", w->binlog_dir);
    LOCAL_STR(to) = mem_printf("%s/%s", parent, keep);
    int rv = env_make_dir(w->env, w->binlog_dir, "old", em);
    rv = rv ? rv : env_make_dir(w->env, parent, keep, em);
    /* A crash may have come between creating the directory and syncing its parent. */
    rv = rv ? rv : env_sync_dir(w->env, parent, em);
    filelist_walk_begin(&walk, old, filelist_first_local(old));
    while (!rv && filelist_walk_next(&walk)) {
        if (era && walk.file.era != era) {
            rv = reset_move_era(w, to, era, em);
        }
        era = walk.file.era;
        rv = rv ? rv
                : dirs_unlink(w->env, index_path(w->store->index_dir, era, walk.file.name), em);
    }
    if (!rv && era) {
        rv = reset_move_era(w, to, era, em);
    }
    rv = rv ? rv : env_sync_dir(w->env, to, em);
    return rv ? rv : env_sync_dir(w->env, w->binlog_dir, em);
}

/* Removes the file binlog/reset last, because it tells a restart that the reset is not finished. */
[[nodiscard]] static int reset_finish(struct writer *w, uint64_t list, struct errmsg *em)
{
    int rv = dirs_unlink(w->env, checkpoint_list_path(w->binlog_dir, list - 1), em);
    rv = rv ? rv : env_sync_dir(w->env, w->binlog_dir, em);
    rv = rv ? rv : dirs_unlink(w->env, mem_printf("%s/reset", w->binlog_dir), em);
    return rv ? rv : env_sync_dir(w->env, w->binlog_dir, em);
}

void writer_reset(struct writer *w, const struct store_job *job)
{
    struct reset_note note = {.list = w->list + 1};
    struct fileset *old = w->fileset;
    snprintf(note.keep, sizeof note.keep, "%s", job->keep);
    purge_finish(w);
    writer_checkpoint(w, job->index - 1); /* so that the files are complete when they are moved */
    writer_die_if(w, write_note(w, &note, &w->em), "move the files of", w->binlog_dir);
    writer_close_files(w);
    w->fileset = fileset_after_reset(old);
    int rv = checkpoint_put_list(w->env, w->binlog_dir, note.list, w->fileset->files, &w->em);
    writer_die_if(w, rv, "write the list of files in", w->binlog_dir);
    w->list = note.list;
    w->end = w->boundary = 0;
    writer_checkpoint(w, job->index);
    fileset_send(w);
    rv = reset_move_all(w, old->files, note.keep, &w->em);
    rv = rv ? rv : reset_finish(w, note.list, &w->em);
    writer_die_if(w, rv, "move the files of", w->binlog_dir);
    fileset_unref(old);
}

/* ---- at the start ---- */

[[nodiscard]] static int reset_continue(struct writer *w, const struct reset_note *note,
                                        struct errmsg *em)
{
    struct filelist *old;
    bool torn = false;
    int rv = purge_load_list(w->env, w->binlog_dir, note->list - 1, &old, &torn, em);
    if (rv == E_NOTFOUND) { /* everything was moved; only the file binlog/reset is left */
        return reset_finish(w, note->list, em);
    }
    env_log(w->env, ENV_INFO, "resuming an interrupted source reset name=%s", note->keep);
    rv = rv ? rv : reset_move_all(w, old, note->keep, em);
    rv = rv ? rv : reset_finish(w, note->list, em);
    filelist_unref(old);
    return rv;
}

int reset_resume(struct writer *w, uint64_t list, struct errmsg *em)
{
    struct reset_note note;
    int rv = read_note(w, &note, em);
    if (rv) {
        return rv == E_NOTFOUND ? 0 : rv;
    }
    if (note.list == list) {
        return reset_continue(w, &note, em);
    }
    /* The node stopped before the reset had written its checkpoint, so nothing was moved. The reset
     * is repeated when its entry in the raft log is applied again. */
    rv = dirs_unlink(w->env, mem_printf("%s/reset", w->binlog_dir), em);
    return rv ? rv : env_sync_dir(w->env, w->binlog_dir, em);
}
