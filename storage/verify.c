/* verify.c: reads whole binlog files and checks them for damage.
 *
 * Happy path: a scan reads the file, computes its checksum, and rebuilds its index in memory. The
 * checksum is compared with the one that the cluster agreed on, and the index with the one on disk,
 * record by record. A hash mismatch proves that the bytes are not those that were written, even if
 * the checksums of the events are right or missing. After each step the thread sends a message to
 * the loop. With `rebuild`, the new index replaces a damaged one.
 *
 * Failure modes: a damaged file is reported, and the next one is checked. Binlog files are never
 * changed here. */
#include "storage/verify.h"

#include "protocol/base/buf.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "storage/dirs.h"
#include "storage/impl.h"
#include "storage/scan.h"

#include <stdio.h>
#include <string.h>

constexpr int STEP = 1 << 20;

/* The check of one file. */
struct file_check {
    struct env *env;
    const char *index_dir;
    const struct verify_file *file;
    bool rebuild;
    char *path;
    struct index_builder *builder;
    struct scan *scan;
};

struct verify_report {
    struct env_msg msg;
    struct verify *verify;
    bool has_result, last;
    uint64_t bytes;
    size_t file;
    uint64_t events;
    enum verify_verdict verdict;
    struct errmsg em;
};

struct verify {
    const struct store *store;
    struct env *loop, *env;
    const struct verify_handler *handler;
    void *owner;
    char *binlog_dir, *index_dir;
    struct store_options options;
    struct verify_file *files;
    size_t n;
    uint64_t rate, of;
    /* on the loop: number of reports that have arrived; `sent` counts those that were sent */
    unsigned reports;
    bool dropped; /* on the loop: verify_stop was called */
    /* used on the verify thread */
    struct env_msg step_msg, stop_msg;
    struct env_timer pause;
    struct file_check check;
    size_t at;
    uint64_t bytes_before; /* total bytes of the files that are already checked */
    struct instant began;
    bool over;
    unsigned sent;
};

/* ---- one file ---- */

static void file_check_end(struct file_check *c)
{
    scan_close(c->scan);
    index_builder_free(c->builder);
    mem_free(c->path);
    c->file = nullptr;
    c->scan = nullptr;
    c->builder = nullptr;
    c->path = nullptr;
}

/* The new index is compared with the one on disk, so it has to be of the same version. */
static unsigned version_on_disk(const struct file_check *c)
{
    LOCAL_STR(path) = index_path(c->index_dir, c->file->era, c->file->name);
    LOCAL_BUF(have, INDEX_MAX);
    struct index_walk w;
    return env_read_file(c->env, path, &have, nullptr) ||
                   index_walk_begin(&w, have.data, have.len, c->file->era, c->file->name, nullptr)
               ? INDEX_VERSION
               : w.version;
}

/* Compares the index on disk with the new one. For a sealed file both are complete; otherwise one
 * may be longer. */
[[nodiscard]] static enum verify_verdict compare_indexes(const struct file_check *c,
                                                         const struct buf *have, struct errmsg *em)
{
    const struct verify_file *f = c->file;
    const struct buf *want = index_builder_out(c->builder);
    struct index_walk a, b;
    struct index_record x, y;
    size_t n = have->len < want->len ? have->len : want->len;
    if ((!f->sealed || have->len == want->len) && memcmp(have->data, want->data, n) == 0) {
        return VERIFY_SOUND;
    }
    CHECK(index_walk_begin(&b, want->data, want->len, f->era, f->name, nullptr) == 0);
    if (index_walk_begin(&a, have->data, have->len, f->era, f->name, em) == 0 &&
        a.block == b.block) {
        while (index_walk_next(&a, &x, nullptr) == 1 && index_walk_next(&b, &y, nullptr) == 1) {
            uint64_t from = (b.hashes - (y.kind == INDEX_HASH)) * b.block;
            if (x.hash && y.hash && x.kind == y.kind &&
                memcmp(x.hash, y.hash, INDEX_HASH_SIZE) != 0) {
                (void)err_set(em, E_CORRUPT, "%s: checksum mismatch from byte %llu on", c->path,
                              (unsigned long long)from);
                return VERIFY_DAMAGED;
            }
        }
    }
    return VERIFY_INDEX_DAMAGED;
}

/* Removes the new index if the file was purged in the meantime, because nobody else would. */
[[nodiscard]] static int drop_if_purged(const struct file_check *c, const char *path,
                                        struct errmsg *em)
{
    LOCAL_FILE(file);
    int rv = env_open(c->env, c->path, ENV_READ, &file, em);
    return rv == E_NOTFOUND ? env_unlink(c->env, path, em) : rv;
}

/* Replaces the index on disk by the one that the scan has made. The storage thread may do the same
 * at that time. This does no harm: it uses another temporary name, and both indexes have the same
 * bytes. */
[[nodiscard]] static int replace_index(const struct file_check *c, const char *path,
                                       struct errmsg *em)
{
    const struct buf *index = index_builder_out(c->builder);
    LOCAL_STR(made) = mem_printf("%s.verify", path);
    LOCAL_STR(dir) = mem_printf("%.*s", (int)(strrchr(path, '/') - path), path);
    int rv = index->err ? err_set(em, index->err, "%s: %s", path, err_text(index->err))
                        : env_write_file(c->env, made, index->data, index->len, em);
    rv = rv ? rv : env_rename(c->env, made, path, em);
    rv = rv ? rv : env_sync_dir(c->env, dir, em);
    return rv ? rv : drop_if_purged(c, path, em);
}

/* Handles an index that is missing or differs from the file. `em` says whether the index was made
 * again, or what has to be done. */
[[nodiscard]] static enum verify_verdict mend_index(struct file_check *c, const char *path,
                                                    struct errmsg *em)
{
    struct errmsg why = {""};
    if (c->file->sealed && c->rebuild && !replace_index(c, path, &why)) {
        (void)err_set(em, E_CORRUPT, "%s was damaged or missing and has been rebuilt", path);
        return VERIFY_INDEX_MADE;
    }
    (void)err_set(em, E_CORRUPT, "%s is damaged or missing%s%s", path,
                  !c->file->sealed ? "; it is rebuilt at the next start"
                  : !c->rebuild    ? "; to rebuild it, run: holdfast log verify --rebuild"
                                   : " and cannot be rebuilt: ",
                  why.text);
    return VERIFY_INDEX_DAMAGED;
}

[[nodiscard]] static enum verify_verdict check_index(struct file_check *c, struct errmsg *em)
{
    LOCAL_STR(path) = index_path(c->index_dir, c->file->era, c->file->name);
    if (c->file->sealed) {
        index_builder_seal(c->builder);
    }
    LOCAL_BUF(have, INDEX_MAX);
    int rv = env_read_file(c->env, path, &have, em);
    enum verify_verdict verdict = !rv                ? compare_indexes(c, &have, em)
                                  : rv == E_NOTFOUND ? VERIFY_INDEX_DAMAGED
                                                     : VERIFY_UNREADABLE;
    return verdict == VERIFY_INDEX_DAMAGED ? mend_index(c, path, em) : verdict;
}

/* Gives the verdict on a file. `rv` is the result of the last scan_open or scan_step, but not 1. */
[[nodiscard]] static enum verify_verdict judge_file(struct file_check *c, int rv, struct errmsg *em)
{
    uint64_t size = 0;
    if (rv == E_CORRUPT || rv == E_NOTFOUND) {
        return VERIFY_DAMAGED;
    }
    if (rv) {
        return VERIFY_UNREADABLE;
    }
    if (!c->file->sealed) {
        return check_index(c, em);
    }
    LOCAL_FILE(file);
    rv = env_open(c->env, c->path, ENV_READ, &file, em);
    rv = rv ? rv : env_size(file, &size, em);
    if (rv) {
        return VERIFY_UNREADABLE;
    }
    if (size != c->file->size) {
        (void)err_set(em, E_CORRUPT, "%s has %llu bytes, expected %llu", c->path,
                      (unsigned long long)size, (unsigned long long)c->file->size);
        return VERIFY_DAMAGED;
    }
    if (c->file->sum && c->file->sum != scan_sum(c->scan)) {
        (void)err_set(em, E_CORRUPT, "%s: checksum mismatch with the cluster's manifest", c->path);
        return VERIFY_DAMAGED;
    }
    return check_index(c, em);
}

/* ---- on the loop ---- */

static void verify_free(struct verify *v)
{
    for (size_t i = 0; i < v->n; i++) {
        mem_free((char *)v->files[i].name);
    }
    mem_free(v->files);
    mem_free(v->binlog_dir);
    mem_free(v->index_dir);
    mem_free(v);
}

static void verify_reported(struct env_msg *msg)
{
    struct verify_report *r = CONTAINER_OF(msg, struct verify_report, msg);
    struct verify *v = r->verify;
    v->reports++;
    if (v->dropped) {
        if (v->reports == v->sent) { /* the verify thread has ended, and this was its last report */
            verify_free(v);
        }
        mem_free(r);
        return;
    }
    if (r->has_result) {
        struct verify_result result = {.file = &v->files[r->file],
                                       .events = r->events,
                                       .verdict = r->verdict,
                                       .text = r->em.text};
        v->handler->result(v->owner, &result);
    } else if (!r->last && v->handler->progress) {
        v->handler->progress(v->owner, r->bytes, v->of);
    }
    if (r->last && !v->dropped) {
        const struct verify_handler *handler = v->handler;
        void *owner = v->owner;
        env_join(v->env);
        verify_free(v);
        handler->done(owner);
    }
    mem_free(r);
}

/* ---- on the verify env ---- */

static void verify_report_post(struct verify *v, struct verify_report *r)
{
    v->sent++;
    env_post(v->loop, &r->msg);
}

static void verify_end(struct verify *v)
{
    v->over = true;
    env_timer_close(&v->pause);
    file_check_end(&v->check);
}

static void verify_schedule_step(struct verify *v, struct instant step_began)
{
    uint64_t bytes = v->bytes_before + (v->check.scan ? scan_at(v->check.scan) : 0);
    struct duration due = v->rate ? SECONDS((double)bytes / (double)v->rate) : DURATION_ZERO;
    struct instant now = env_now(v->env);
    struct duration spent = time_diff(now, v->began);
    struct duration pause = time_add(time_diff_or_zero(due, spent),
                                     store_rest_after(v->store, time_diff(now, step_began)));
    if (time_gt(pause, MILLISECONDS(1))) {
        env_timer_start(&v->pause, pause);
    } else {
        env_post(v->env, &v->step_msg);
    }
}

static void verify_step(struct verify *v)
{
    struct file_check *c = &v->check;
    struct verify_report *r = MEM_NEW(struct verify_report, .msg.run = verify_reported,
                                      .verify = v);
    struct instant began = env_now(v->env);
    int rv = 0;
    if (v->at == v->n) {
        r->last = true;
        verify_end(v);
        verify_report_post(v, r);
        return;
    }
    if (!c->file) {
        const struct verify_file *f = c->file = &v->files[v->at];
        c->path = dirs_file(v->binlog_dir, f->era, f->name);
        c->builder = index_builder_new_version(version_on_disk(c), f->era, f->name,
                                               v->options.index_step, v->options.index_block);
        rv = scan_open(c->env, c->path, c->builder, STORE_MAGIC, f->size, &c->scan, &r->em);
    }
    rv = rv ? rv : scan_step(c->scan, STEP, &r->em);
    if (rv == 1) {
        r->bytes = v->bytes_before + scan_at(c->scan);
    } else {
        r->has_result = true;
        r->file = v->at++;
        r->verdict = judge_file(c, rv, &r->em);
        r->events = c->scan ? scan_events(c->scan) : 0;
        v->bytes_before += c->file->size;
        file_check_end(c);
    }
    verify_report_post(v, r);
    verify_schedule_step(v, began);
}

static void verify_run_step(struct env_msg *msg)
{
    struct verify *v = CONTAINER_OF(msg, struct verify, step_msg);
    if (!time_is_set(v->began)) {
        v->began = env_now(v->env);
        env_timer_open(v->env, &v->pause, v->pause.fired);
    }
    if (!v->over) {
        verify_step(v);
    }
}

static void verify_pause_over(struct env_timer *timer)
{
    verify_step(CONTAINER_OF(timer, struct verify, pause));
}

static void verify_stop_thread(struct env_msg *msg)
{
    struct verify *v = CONTAINER_OF(msg, struct verify, stop_msg);
    if (!v->over) {
        verify_end(v);
    }
}

/* ---- begin and stop ---- */

int verify_begin(struct env *loop, struct store *store, const struct verify_file *files, size_t n,
                 uint64_t rate, bool rebuild, const struct verify_handler *handler, void *owner,
                 struct verify **out, struct errmsg *em)
{
    struct verify *v =
        MEM_NEW(struct verify, .loop = loop, .store = store, .handler = handler, .owner = owner,
                .rate = rate, .binlog_dir = mem_str(store->writer.binlog_dir),
                .index_dir = mem_str(store->index_dir), .options = store->options,
                .files = mem_array(n + 1, sizeof *files), .step_msg.run = verify_run_step,
                .stop_msg.run = verify_stop_thread, .pause.fired = verify_pause_over);
    *out = nullptr;
    for (; v->n < n; v->n++) {
        v->files[v->n] = files[v->n];
        v->files[v->n].name = mem_str(files[v->n].name);
        v->of += files[v->n].size;
    }
    int rv = env_spawn(loop, "verify", &v->env);
    if (rv) {
        verify_free(v);
        return err_set(em, rv, "cannot start a thread: %s", err_text(rv));
    }
    env_background(v->env);
    v->check = (struct file_check){.env = v->env, .index_dir = v->index_dir, .rebuild = rebuild};
    env_post(v->env, &v->step_msg);
    *out = v;
    return 0;
}

void verify_stop(struct verify *v)
{
    env_post(v->env, &v->stop_msg);
    env_join(v->env);
    v->dropped = true;
    if (v->reports == v->sent) {
        verify_free(v);
    }
}
