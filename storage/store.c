/* store.c: opens the store, and passes jobs to and from the storage thread.
 *
 * Happy path: store_open brings the files to the state of the checkpoint (storage/recover.c), then
 * does the same with the index of the newest file, and starts the storage thread. Each later call
 * creates a job on the loop and posts it to that thread, where store_run_job does it. The job's
 * done() runs on the loop when the job comes back.
 *
 * Small writes are held back for up to two milliseconds and posted together. Otherwise the storage
 * thread, and all iterators that it wakes, would run once for each write, and take processor time
 * that the next acknowledgement needs. Acknowledgements to the source do not wait for these writes.
 *
 * Failure modes: if store_open finds damaged data, the error says what to do. */
#include "storage/store.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/binlog/gtid.h"
#include "storage/cache.h"
#include "storage/dirs.h"
#include "storage/impl.h"

#include <string.h>

/* how long, and up to how many bytes, small writes are held back */
constexpr struct duration HOLD_TIME = MILLISECONDS(2);
constexpr int HOLD_BYTES = 64 << 10;

/* Between ROOM_MIN and ROOM_MAX bytes may wait to be written. A write is late after LATE_TIME. */
constexpr int ROOM_MIN = 4 << 20;
constexpr int ROOM_MAX = 64 << 20;
constexpr struct duration LATE_TIME = MILLISECONDS(400);

/* ---- open ---- */

static void store_free(struct store *store)
{
    fileset_unref(store->writer.fileset);
    mem_free(store->writer.data_dir);
    mem_free(store->writer.binlog_dir);
    mem_free(store->index_dir);
    mem_free(store->cache_dir);
    mem_free(store);
}

[[nodiscard]] static int store_open_files(struct store *store, struct checkpoint *cp,
                                          struct errmsg *em)
{
    struct writer *w = &store->writer;
    struct filelist *files;
    int rv = recover(w, cp, &files, em);
    if (!rv) {
        rv = fileset_load(w->binlog_dir, nullptr, files, &w->fileset, em);
        filelist_unref(files);
    }
    if (!rv && cp->n > 0) {
        rv = writer_index_resume(w, fileset_newest(w->fileset)->file, cp, em);
    }
    return checkpoint_advise_replace(rv, em);
}

static void store_hold_expired(struct env_timer *timer);
static void store_do(struct store *store, const struct store_job *content);

int store_open(struct env *loop, const char *data_dir, const struct store_options *options,
               struct store **out, struct errmsg *em)
{
    struct checkpoint cp;
    struct store *store = MEM_NEW(struct store, .loop = loop, .room = ROOM_MAX, .writer.env = loop,
                                  .writer.data_dir = mem_str(data_dir),
                                  .writer.binlog_dir = mem_printf("%s/binlog", data_dir),
                                  .index_dir = mem_printf("%s/index", data_dir),
                                  .cache_dir = mem_printf("%s/" CACHE_DIR, data_dir));
    *out = nullptr;
    store->writer.store = store;
    store->options = options ? *options : (struct store_options){};
    struct store_options *o = &store->options;
    o->index_step = o->index_step ? o->index_step : INDEX_STEP;
    o->index_block = o->index_block ? o->index_block : INDEX_BLOCK;
    o->walk_max = o->walk_max ? o->walk_max : STORE_WALK_MAX;
    store->is_repairable = o->snapshot != nullptr;
    int rv = store_open_files(store, &cp, em);
    o->snapshot = nullptr;
    if (!rv) {
        rv = env_spawn(loop, "storage", &store->env);
        if (rv) {
            err_set(em, rv, "cannot start the storage thread: %s", err_text(rv));
            writer_index_close(&store->writer);
        }
    }
    if (rv) {
        store_free(store);
    } else {
        env_timer_open(loop, &store->hold, store_hold_expired);
        store->writer.env = store->env;
        store->writer.opened_index = store->checkpoint_index = cp.index;
        writer_continue(&store->writer, &cp);
        writer_publish(&store->writer);
        store_do(store, &(struct store_job){.kind = JOB_EMPTY_TRASH});
        *out = store;
    }
    return rv;
}

uint64_t store_checkpoint_index(const struct store *store)
{
    return store->checkpoint_index;
}

uint64_t store_pending(const struct store *store)
{
    return store->pending;
}

bool store_is_full(const struct store *store)
{
    return store->pending > store->room;
}

void store_accept_backlog(struct store *store)
{
    store->room = store->pending > store->room ? store->pending : store->room;
}

bool store_is_late(const struct store *store)
{
    return store->pending && store->was_late;
}

void store_give_way(struct store *store, bool gives_way)
{
    atomic_store(&store->gives_way, gives_way);
}

struct duration store_rest_after(const struct store *store, struct duration worked)
{
    struct duration rest = atomic_load(&store->gives_way) ? duration_mul(worked, 3) : DURATION_ZERO;
    return time_min(rest, SECONDS(1));
}

/* ---- a finished job, on the loop ---- */

/* Adjusts how many bytes may wait to be written. A long queue hides a stall of the disk from
 * commits. But if the disk is always too slow, it only keeps replicas seconds behind. So the room
 * shrinks while writes are late. It shrinks by half of each write, so that commits never stop. */
static void store_adjust_room(struct store *store, const struct store_job *write)
{
    store->was_late = time_gt(env_since(store->loop, write->queued_at), LATE_TIME);
    uint64_t shrunk = store->room > ROOM_MIN + write->n / 2 ? store->room - write->n / 2 : ROOM_MIN;
    uint64_t grown = store->room + write->n / 2 < ROOM_MAX ? store->room + write->n / 2 : ROOM_MAX;
    store->room = store->was_late ? shrunk : grown;
}

static void store_finish_job(struct store_job *job)
{
    struct store *store = job->store;
    if ((job->kind == JOB_CHECKPOINT || job->kind == JOB_INSTALL) &&
        job->index > store->checkpoint_index) {
        store->checkpoint_index = job->index;
    } else if (job->kind == JOB_WRITE) {
        store->pending -= job->n;
        store_adjust_room(store, job);
    } else if (job->kind == JOB_CLOSE) { /* this was the last job of the storage thread */
        CHECK(store->pending == 0 && atomic_load(&store->queued) == 0 &&
              atomic_load(&store->damage_reports) == 0);
        env_join(store->env);
        store_free(store);
    }
    if (job->done) {
        job->done(job->arg);
    }
    mem_free(job);
}

static void store_job_done(struct env_msg *msg)
{
    struct store_job *job = CONTAINER_OF(msg, struct store_job, msg), *next;
    for (; job; job = next) { /* writes that were written together come back as one chain */
        next = job->next;
        store_finish_job(job);
    }
}

/* ---- a job on the storage thread ---- */

/* Was the job done before the checkpoint that this process started from? */
static bool is_done_already(struct writer *w, const struct store_job *job)
{
    bool late = job->index < w->last_index;
    if (job->index > w->opened_index) {
        late = late || job->index < w->checkpoint_index ||
               (job->index == w->checkpoint_index && job->kind != JOB_CHECKPOINT);
    }
    if (late) {
        env_fatal(w->env, "storage: a job of index %llu comes after one of %llu (checkpoint %llu)",
                  (unsigned long long)job->index, (unsigned long long)w->last_index,
                  (unsigned long long)w->checkpoint_index);
    }
    w->last_index = job->index;
    return job->index <= w->opened_index;
}

static void remove_salvaged(struct writer *w, char *path)
{
    writer_flush(w);
    if (dirs_unlink(w->env, path, &w->em)) {
        env_log(w->env, ENV_WARN, "storage: %s", w->em.text);
    }
}

static void store_run_job(struct env_msg *msg)
{
    struct store_job *job = CONTAINER_OF(msg, struct store_job, msg);
    struct writer *w = &job->store->writer;
    job->next = nullptr;
    job->msg.run = store_job_done; /* runs when the writer sends the job back to the loop */
    atomic_fetch_sub(&job->store->queued, 1);
    bool indexed = job->kind < JOB_DRAIN;
    if (job->kind == JOB_CHECKPOINT && job->index < w->last_index) {
        /* The files already hold the later entries, so the checkpoint must be for the last of
         * them. */
        job->index = w->last_index;
    }
    if (!(indexed && is_done_already(w, job))) {
        switch (job->kind) {
        case JOB_FILE:
            purge_make_way(w, job->file);
            writer_add_file(w, job);
            break;
        /* the writer sends the job back when its bytes are written */
        case JOB_WRITE: writer_append(w, job); return;
        case JOB_CUT: writer_cut(w, job); break;
        case JOB_PURGE: writer_purge(w, job); break;
        case JOB_INSTALL: writer_install(w, job->install); break;
        case JOB_RESET: writer_reset(w, job); break;
        case JOB_CHECKPOINT: writer_checkpoint(w, job->index); break;
        case JOB_DRAIN: writer_flush(w); break;
        case JOB_BEGIN_REPAIR: writer_begin_repair(w, job->file); break;
        case JOB_END_REPAIR: writer_end_repair(w, job->file); break;
        case JOB_REMOVE_SALVAGED: remove_salvaged(w, job->path); break;
        case JOB_OLDER: writer_find_older(w, job->older); break;
        case JOB_EMPTY_TRASH: trash_resume(w); break;
        case JOB_CLOSE:
            writer_close(w);
            trash_close(w);
            break;
        }
    }
    fileset_file_unref(job->file);
    job->file = nullptr;
    writer_finish_jobs(w, job);
}

/* ---- a new job, on the loop ---- */

static void store_post_held(struct store *store)
{
    struct store_job *job = store->held, *next;
    uint64_t n = 0;
    for (next = job; next; next = next->next) {
        n++;
    }
    /* Count before posting: the storage thread must not see fewer jobs than there are. */
    atomic_fetch_add(&store->queued, n);
    for (; job; job = next) {
        next = job->next;
        if (next) { /* the last job wakes the thread */
            env_post_lazily(store->env, &job->msg);
        } else {
            env_post(store->env, &job->msg);
        }
    }
    store->held = nullptr;
    store->held_bytes = 0;
    store->posted_at = env_now(store->loop);
    env_timer_stop(&store->hold);
    store->holding = false;
}

static void store_hold_expired(struct env_timer *timer)
{
    store_post_held(CONTAINER_OF(timer, struct store, hold));
}

/* Only writes are held back. Any other job is posted at once, together with the writes before
 * it. */
static void store_do(struct store *store, const struct store_job *content)
{
    CHECK(!store->closing);
    struct store_job *job = mem_dup(content, sizeof *content);
    job->msg.run = store_run_job;
    job->store = store;
    job->queued_at = env_now(store->loop);
    *(store->held ? store->held_tail : &store->held) = job;
    store->held_tail = &job->next;
    store->held_bytes += job->n;
    if (job->kind != JOB_WRITE || store->held_bytes >= HOLD_BYTES) {
        store_post_held(store);
    } else if (!store->holding) {
        struct duration since = time_diff(job->queued_at, store->posted_at);
        store->holding = true;
        env_timer_start(&store->hold, time_diff_or_zero(HOLD_TIME, since));
    }
}

void store_file(struct store *store, uint64_t index, uint32_t sum, uint64_t era, const char *name,
                const struct gtid_set *state_before)
{
    struct fileset_file *file = fileset_file_new(store->writer.binlog_dir, era, name, state_before);
    store_do(store,
             &(struct store_job){.kind = JOB_FILE, .index = index, .sum = sum, .file = file});
}

void store_write(struct store *store, uint64_t index, uint64_t offset, const uint8_t *bytes,
                 size_t n, uint64_t boundary, const struct store_txns *txns,
                 void (*done)(void *arg), void *arg)
{
    CHECK(n <= STORE_WRITE_MAX);
    store->pending += n;
    store_do(store, &(struct store_job){.kind = JOB_WRITE,
                                        .index = index,
                                        .offset = offset,
                                        .bytes = bytes,
                                        .n = n,
                                        .boundary = boundary,
                                        .txns = txns ? *txns : (struct store_txns){.next = nullptr},
                                        .done = done,
                                        .arg = arg});
}

void store_cut(struct store *store, uint64_t index, uint64_t boundary)
{
    store_do(store, &(struct store_job){.kind = JOB_CUT, .index = index, .boundary = boundary});
}

void store_purge(struct store *store, uint64_t index, uint64_t era, const char *name,
                 struct filelist_kept kept)
{
    struct fileset_file *file = fileset_file_new(store->writer.binlog_dir, era, name, nullptr);
    damage_purge(store, era, name);
    store_do(store,
             &(struct store_job){.kind = JOB_PURGE, .index = index, .file = file, .kept = kept});
}

void store_install(struct store *store, const struct install *install, void (*done)(void *arg),
                   void *arg)
{
    store_do(store, &(struct store_job){.kind = JOB_INSTALL,
                                        .index = install->index,
                                        .install = install,
                                        .done = done,
                                        .arg = arg});
}

void store_reset(struct store *store, uint64_t index, const char *keep)
{
    struct store_job job = {.kind = JOB_RESET, .index = index};
    CHECK(store_keep_ok(keep));
    store->n_damages = 0;
    memcpy(job.keep, keep, strlen(keep) + 1);
    store_do(store, &job);
}

void store_find_older(struct store *store, struct store_age_search *older, void (*done)(void *arg),
                      void *arg)
{
    store_do(store,
             &(struct store_job){.kind = JOB_OLDER, .older = older, .done = done, .arg = arg});
}

void store_checkpoint(struct store *store, uint64_t index, void (*done)(void *arg), void *arg)
{
    store_do(store,
             &(struct store_job){.kind = JOB_CHECKPOINT, .index = index, .done = done, .arg = arg});
}

void store_drain(struct store *store, void (*done)(void *arg), void *arg)
{
    store_do(store, &(struct store_job){.kind = JOB_DRAIN, .done = done, .arg = arg});
}

void store_begin_repair(struct store *store, uint64_t era, const char *name,
                        void (*done)(void *arg), void *arg)
{
    struct fileset_file *file = fileset_file_new(store->writer.binlog_dir, era, name, nullptr);
    store_do(store,
             &(struct store_job){.kind = JOB_BEGIN_REPAIR, .file = file, .done = done, .arg = arg});
}

void store_end_repair(struct store *store, uint64_t era, const char *name)
{
    struct fileset_file *file = fileset_file_new(store->writer.binlog_dir, era, name, nullptr);
    store_drop_damage(store, era, name);
    store_do(store, &(struct store_job){.kind = JOB_END_REPAIR, .file = file});
}

void store_remove_salvaged(struct store *store, const char *path)
{
    store_do(store, &(struct store_job){.kind = JOB_REMOVE_SALVAGED, .path = mem_str(path)});
}

void store_close(struct store *store, void (*closed)(void *arg), void *arg)
{
    store_do(store, &(struct store_job){.kind = JOB_CLOSE, .done = closed, .arg = arg});
    store->closing = true;
    env_timer_close(&store->hold);
}
