/* purge.c: removes the oldest files. It runs on the storage thread. When the daemon starts and
 * there is no such thread yet, it runs on the loop.
 *
 * Happy path: a new list without these files is written beside the old one, and a checkpoint that
 * names the new list. Then the text file with the names (.index) is replaced, and iterators get a
 * file set without the files. Last, the files are unlinked with their indexes, a few at a time
 * between other jobs. If all files of an era are purged, the text file with their names is unlinked
 * too. An iterator that has a purged file open can read it to its end.
 *
 * Failure modes: every failed call terminates the process. The list from before the purge says what
 * to unlink, and is unlinked last. So the next start continues the purge. Files that are gone
 * already are not an error. */
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "storage/dirs.h"
#include "storage/filelist.h"
#include "storage/impl.h"
#include "storage/store.h"

#include <stdio.h>
#include <string.h>

constexpr int OLD_LIST_MAX = 1 << 30;
constexpr int TIMESTAMP_AT = STORE_MAGIC;
constexpr int TIMESTAMP_SIZE = 4;

/* ---- unlinking ---- */

/* `old` is the list of binlog files from before the purge; the purge takes over the reference. It
 * is stored in the file files.N, where N is `list`. `files` is the new list. If `old` does not have
 * its oldest local file, all files of `old` are to be unlinked. */
static struct purge *purge_new(struct writer *w, struct filelist *old, uint64_t list,
                               const struct filelist *files)
{
    struct purge *p = MEM_NEW(struct purge, .writer = w, .old = old, .list = list,
                              .next = filelist_first_local(old));
    struct filelist_file first = {.era = 0};
    if (filelist_count(files) > 0) {
        filelist_get(files, filelist_first_local(files), &first);
    }
    if (!first.era || !filelist_find(old, first.era, first.name, &p->n)) {
        struct filelist_file newest;
        p->n = filelist_count(old);
        if (p->n) {
            filelist_get(old, p->n - 1, &newest);
            p->newest_era_ends = first.era != newest.era;
        }
    }
    return p;
}

static void purge_free(struct purge *p)
{
    filelist_unref(p->old);
    mem_free(p);
}

[[nodiscard]] static int unlink_one(const struct purge *p, const struct filelist_file *file,
                                    struct errmsg *em)
{
    struct writer *w = p->writer;
    LOCAL_STR(dir) = dirs_era(w->binlog_dir, file->era);
    size_t after = 0;
    int rv = trash_put(w, file, em);
    rv = rv ? rv : dirs_unlink(w->env, index_path(w->store->index_dir, file->era, file->name), em);
    /* is the whole era purged? */
    bool gone = filelist_after_era(p->old, file->era, &after)
                    ? after <= p->n && file->at + 1 == after
                    : p->newest_era_ends && file->at + 1 == p->n;
    if (!rv && gone) {
        rv = dirs_unlink(w->env, dirs_names_path(dir, file->name), em);
    }
    if (!rv) {
        env_log(w->env, ENV_INFO, "binlog file purged file=%s/%s", dir, file->name);
    }
    return rv;
}

/* Unlinks at most `max` files. Returns 1 if there are more. Returns 0 when all purged files and the
 * old list file that names them are gone, durably. */
[[nodiscard]] static int purge_step(struct purge *p, size_t max, struct errmsg *em)
{
    const struct writer *w = p->writer;
    struct filelist_walk walk;
    uint64_t era = 0;
    int rv = 0;
    filelist_walk_begin(&walk, p->old, p->next);
    while (!rv && p->next < p->n && max-- > 0 && filelist_walk_next(&walk)) {
        if (era && walk.file.era != era) {
            rv = dirs_sync_era(w->env, w->binlog_dir, w->store->index_dir, era, em);
        }
        era = walk.file.era;
        rv = rv ? rv : unlink_one(p, &walk.file, em);
        p->next += !rv;
    }
    if (!rv && era) {
        rv = dirs_sync_era(w->env, w->binlog_dir, w->store->index_dir, era, em);
    }
    if (rv || p->next < p->n) {
        return rv ? rv : 1;
    }
    rv = dirs_unlink(w->env, checkpoint_list_path(w->binlog_dir, p->list), em);
    return rv ? rv : env_sync_dir(w->env, w->binlog_dir, em);
}

static void purge_step_or_die(struct purge *p, size_t max)
{
    struct writer *w = p->writer;
    int rv = purge_step(p, max, &w->em);
    writer_die_if(w, rv < 0 ? rv : 0, "remove purged files in", w->binlog_dir);
    if (rv == 0) {
        filelist_unref(p->old);
        p->old = nullptr;
    }
}

static void purge_on_turn(struct env_msg *msg)
{
    struct purge *p = CONTAINER_OF(msg, struct purge, msg);
    struct writer *w = p->writer;
    if (!w->closing && p->old) {
        purge_step_or_die(p, PURGE_STEP);
    }
    if (!w->closing && p->old) {
        env_post(w->env, msg);
        return;
    }
    w->purging = w->purging == p ? nullptr : w->purging;
    purge_free(p);
}

void purge_finish(struct writer *w)
{
    if (w->purging && w->purging->old) {
        purge_step_or_die(w->purging, SIZE_MAX);
    }
    w->purging = nullptr; /* the purge's message is still posted; its handler frees the purge */
}

void purge_make_way(struct writer *w, const struct fileset_file *file)
{
    const struct purge *p = w->purging;
    size_t at;
    if (p && filelist_find(p->old, file->era, file->name, &at) && at >= p->next && at < p->n) {
        purge_finish(w);
    }
}

void purge_begin(struct writer *w, struct fileset *old)
{
    w->purging = purge_new(w, filelist_ref(old->files), w->list - 1, w->fileset->files);
    fileset_unref(old);
    fileset_send(w);
    env_post_run(w->env, &w->purging->msg, purge_on_turn);
}

/* ---- the text files with the names ---- */

char *purge_list_names(const char *binlog_dir, const struct filelist *files, size_t *at,
                       struct buf *names)
{
    struct filelist_file last = {.era = 0};
    struct filelist_walk w;
    filelist_walk_begin(&w, files, *at);
    while (filelist_walk_next(&w) && (w.file.era == last.era || !last.era)) {
        buf_printf(names, "./%s\n", w.file.name);
        last = w.file;
    }
    *at = last.at + 1;
    LOCAL_STR(dir) = dirs_era(binlog_dir, last.era);
    return dirs_names_path(dir, last.name);
}

int purge_names(struct env *env, const char *binlog_dir, const struct filelist *files, size_t *at,
                struct errmsg *em)
{
    LOCAL_BUF(names, PURGE_NAMES_MAX);
    LOCAL_STR(path) = purge_list_names(binlog_dir, files, at, &names);
    return dirs_replace(env, path, &names, em);
}

int purge_load_list(struct env *env, const char *binlog_dir, uint64_t list, struct filelist **old,
                    bool *torn, struct errmsg *em)
{
    LOCAL_STR(path) = checkpoint_list_path(binlog_dir, list);
    *old = nullptr;
    LOCAL_BUF(data, OLD_LIST_MAX);
    int rv = env_read_file(env, path, &data, em);
    rv = rv ? rv : filelist_load(data.data, data.len, true, old, em);
    *torn = *torn || (!rv && filelist_size(*old) < data.len);
    return rv;
}

/* ---- the job ---- */

void writer_purge(struct writer *w, const struct store_job *job)
{
    size_t at, first = job->kept.n;
    if (!filelist_find_local(w->fileset->files, job->file->era, job->file->name, &at) ||
        at < job->kept.n) {
        env_fatal(
            w->env,
            "storage: the log purges the files before %s at index %llu, but that file is missing",
            job->file->path, (unsigned long long)job->index);
    }
    if (at == job->kept.n && at == filelist_first_local(w->fileset->files)) {
        return;
    }
    writer_flush(w);
    purge_finish(w);
    struct fileset *old = w->fileset;
    int rv = fileset_purge(old, at, job->kept, &w->fileset, &w->em);
    writer_die_if(w, rv, "shorten the list of files in", w->binlog_dir);
    rv = checkpoint_put_list(w->env, w->binlog_dir, w->list + 1, w->fileset->files, &w->em);
    writer_die_if(w, rv, "write the list of files in", w->binlog_dir);
    w->list++;
    writer_checkpoint(w, job->index);
    writer_die_if(w, purge_names(w->env, w->binlog_dir, w->fileset->files, &first, &w->em),
                  "write the list of names in", w->binlog_dir);
    purge_begin(w, old);
}

int purge_resume(struct writer *w, uint64_t list, const struct filelist *files, bool *torn,
                 struct errmsg *em)
{
    struct filelist *old;
    size_t first = filelist_first_local(files);
    /* remove the next list file: it exists if the node stopped before a checkpoint named it */
    int rv = dirs_unlink(w->env, checkpoint_list_path(w->binlog_dir, list + 1), em);
    if (!rv && list != CHECKPOINT_FIRST_LIST) {
        rv = purge_load_list(w->env, w->binlog_dir, list - 1, &old, torn, em);
    }
    if (rv || list == CHECKPOINT_FIRST_LIST) {
        return rv == E_NOTFOUND ? 0 : rv;
    }
    env_log(w->env, ENV_INFO, "resuming an interrupted purge");
    struct purge *p = purge_new(w, old, list - 1, files);
    rv = filelist_count(files) ? purge_names(w->env, w->binlog_dir, files, &first, em) : 0;
    rv = rv ? rv : purge_step(p, SIZE_MAX, em);
    purge_free(p);
    return rv;
}

/* ---- which files are old ---- */

/* Reads when the file was begun, by the source's clock; 0: not known. */
[[nodiscard]] static int read_begin_time(struct writer *w, const struct filelist_file *file,
                                         uint32_t *time, struct errmsg *em)
{
    LOCAL_FILE(f);
    uint8_t bytes[TIMESTAMP_SIZE];
    size_t got = 0;
    LOCAL_STR(path) = dirs_file(w->binlog_dir, file->era, file->name);
    *time = 0;
    int rv = env_open(w->env, path, ENV_READ, &f, em);
    rv = rv ? rv : env_pread(f, bytes, sizeof bytes, TIMESTAMP_AT, &got, em);
    if (!rv && got == sizeof bytes) {
        struct cur c = cur_of(bytes, sizeof bytes);
        *time = cur_u32(&c);
    }
    return rv;
}

static void older_set_file(struct store_age_search *older, const struct filelist_file *file)
{
    older->era = file->era;
    memcpy(older->name, file->name, sizeof older->name);
}

void writer_find_older(struct writer *w, struct store_age_search *older)
{
    const struct filelist *files = w->fileset->files;
    struct filelist_walk walk;
    size_t at;
    older->more = false;
    older->em.text[0] = '\0';
    writer_flush(w);
    if (!older->name[0] || !filelist_find_local(files, older->era, older->name, &at)) {
        at = filelist_first_local(files); /* a named file was purged in the meantime */
    }
    filelist_walk_begin(&walk, files, at);
    if (!filelist_walk_next(&walk)) {
        older->name[0] = '\0';
        return;
    }
    older_set_file(older, &walk.file);
    for (unsigned i = 0; filelist_walk_next(&walk); i++) {
        uint32_t time;
        if (i == OLDER_MAX) {
            older->more = true;
            return;
        }
        if (read_begin_time(w, &walk.file, &time, &older->em)) {
            env_log(
                w->env, ENV_ERROR,
                "cannot read the age of a binlog file; it and all later files count as new why=\"%s\"",
                older->em.text);
            return;
        }
        if (time == 0 || time >= older->time) {
            return;
        }
        older_set_file(older, &walk.file);
    }
}
