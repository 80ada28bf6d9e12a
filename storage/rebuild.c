/* rebuild.c: rebuilds the index of a sealed (complete) file, in steps between the jobs of the
 * storage thread.
 *
 * Happy path: an iterator finds that the index of a sealed file is missing, torn or wrong, and asks
 * for a new one. The storage thread reads the file, REBUILD_STEP bytes at a time so that no job
 * waits long. It checks every event, and the checksum of the whole file if the cluster knows it.
 * Then it replaces the index (a temporary file, renamed) and wakes all subscribers, and the
 * iterator tries again. Only one file is processed at a time.
 *
 * Failure modes: a file with damaged events or a wrong checksum gets no index. This is logged, and
 * remembered for the last DAMAGED_MAX files. Iterators then search the file itself, and read up to
 * the damage. If the new index cannot be written, iterators search the file too, and no data is
 * lost. */
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "storage/dirs.h"
#include "storage/filelist.h"
#include "storage/impl.h"
#include "storage/scan.h"

static bool rebuild_has_failed(struct store *store, uint64_t ordinal)
{
    for (size_t i = 0; i < DAMAGED_MAX; i++) {
        if (atomic_load(&store->damaged[i]) == ordinal) {
            return true;
        }
    }
    return false;
}

static void rebuild_free(struct rebuild *job)
{
    scan_close(job->scan);
    index_builder_free(job->builder);
    fileset_file_unref(job->file);
    mem_free(job);
}

void rebuild_drop_all(struct writer *w)
{
    /* The first job is not freed here: its message is posted, and rebuild_step will free it. */
    struct rebuild *job = w->rebuilds ? w->rebuilds->next : nullptr;
    while (job) {
        struct rebuild *next = job->next;
        rebuild_free(job);
        job = next;
    }
}

[[nodiscard]] static int rebuild_begin(struct rebuild *job, struct errmsg *em)
{
    const struct store_options *o = &job->store->options;
    const struct fileset_file *file = job->file;
    job->builder = index_builder_new(file->era, file->name, o->index_step, o->index_block);
    env_log(job->store->env, ENV_INFO, "rebuilding index file=%s bytes=%llu", file->path,
            (unsigned long long)job->size);
    return scan_open(job->store->env, file->path, job->builder, STORE_MAGIC, job->size, &job->scan,
                     em);
}

[[nodiscard]] static int rebuild_replace_index(struct rebuild *job, struct errmsg *em)
{
    struct env *env = job->store->env;
    const struct fileset_file *file = job->file;
    index_builder_seal(job->builder);
    const struct buf *out = index_builder_out(job->builder);
    LOCAL_STR(path) = index_path(job->store->index_dir, file->era, file->name);
    int rv = out->err
                 ? 0 /* dirs_replace returns the error */
                 : index_check_sealed(out->data, out->len, file->era, file->name, job->size, em);
    rv = rv ? rv : dirs_make_era(env, job->store->index_dir, file->era, em);
    return rv ? rv : dirs_replace(env, path, out, em);
}

/* Compares the file's checksum with the one that the cluster agreed on. Without this check, a new
 * index would make damaged bytes look sound. */
[[nodiscard]] static int rebuild_check_sum(struct writer *w, const struct rebuild *job,
                                           struct errmsg *em)
{
    struct filelist_file file;
    filelist_get(w->fileset->files, (size_t)(job->file->ordinal - w->fileset->first), &file);
    if (file.sum && file.sum != scan_sum(job->scan)) {
        return err_set(em, E_CORRUPT, "%s: checksum mismatch with the cluster's manifest",
                       job->file->path);
    }
    return 0;
}

static void rebuild_step(struct env_msg *msg);

static void rebuild_end(struct writer *w, struct rebuild *job, int rv, const struct errmsg *em)
{
    if (rv) {
        env_log(w->env, ENV_ERROR, "cannot rebuild index file=%s why=\"%s\"", job->file->path,
                em->text);
        if (rv == E_CORRUPT) {
            damage_report_file(w->store, job->file->era, job->file->name, em);
        }
        atomic_store(&w->store->damaged[w->store->next_damaged++ % DAMAGED_MAX],
                     job->file->ordinal);
    }
    w->rebuilds = job->next;
    if (w->rebuilds) {
        env_post_run(w->env, &w->rebuilds->msg, rebuild_step);
    }
    rebuild_free(job);
    fileset_wake(w);
}

static void rebuild_step(struct env_msg *msg)
{
    struct rebuild *job = CONTAINER_OF(msg, struct rebuild, msg);
    struct writer *w = &job->store->writer;
    struct errmsg em = {""};
    int rv;
    if (w->closing) {
        rebuild_free(job);
        return;
    }
    if (job->file->ordinal <
        w->fileset->first + filelist_first_local(w->fileset->files)) { /* the file was purged */
        rebuild_end(w, job, 0, &em);
        return;
    }
    rv = job->scan ? 0 : rebuild_begin(job, &em);
    rv = rv ? rv : scan_step(job->scan, REBUILD_STEP, &em);
    if (rv == 1) {
        env_post_run(w->env, &job->msg, rebuild_step);
        return;
    }
    rv = rv ? rv : rebuild_check_sum(w, job, &em);
    rebuild_end(w, job, rv ? rv : rebuild_replace_index(job, &em), &em);
}

static bool rebuild_is_queued(const struct writer *w, uint64_t ordinal)
{
    const struct rebuild *job = w->rebuilds;
    while (job && job->file->ordinal != ordinal) {
        job = job->next;
    }
    return job != nullptr;
}

static void rebuild_enqueue(struct env_msg *msg)
{
    struct rebuild *job = CONTAINER_OF(msg, struct rebuild, msg);
    struct writer *w = &job->store->writer;
    bool first = !w->rebuilds;
    CHECK(!w->closing); /* the store closes only after all subscribers have left */
    bool known = rebuild_has_failed(job->store, job->file->ordinal);
    if (known || rebuild_is_queued(w, job->file->ordinal)) {
        rebuild_free(job);
        if (known) {
            /* The iterator may have missed the wake-up that followed the failed attempt. */
            fileset_wake(w);
        }
        return;
    }
    *(first ? &w->rebuilds : w->rebuilds_tail) = job;
    w->rebuilds_tail = &job->next;
    if (first) {
        env_post_run(w->env, &job->msg, rebuild_step);
    }
}

bool rebuild_ask(struct store *store, struct fileset_file *file, uint64_t size)
{
    if (rebuild_has_failed(store, file->ordinal)) {
        return false;
    }
    struct rebuild *job = MEM_NEW(struct rebuild, .store = store, .file = fileset_file_ref(file),
                                  .size = size);
    env_post_run(store->env, &job->msg, rebuild_enqueue);
    return true;
}

void rebuild_again(struct store *store, struct fileset_file *file, uint64_t size)
{
    for (size_t i = 0; i < DAMAGED_MAX; i++) {
        if (atomic_load(&store->damaged[i]) == file->ordinal) {
            atomic_store(&store->damaged[i], 0);
        }
    }
    rebuild_enqueue(
        &MEM_NEW(struct rebuild, .store = store, .file = fileset_file_ref(file), .size = size)
             ->msg);
}
