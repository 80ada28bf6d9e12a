/* writer_index.c: keeps the index of the newest file, which grows with the file.
 *
 * Happy path: each write gives its bytes and its transaction ends to the index builder. The records
 * that the builder makes are appended to the index after the bytes are written, and before
 * iterators can see these bytes. The index is synced together with the file: at a checkpoint, and
 * when the file is sealed. A checkpoint also writes the hashes of whole blocks in an open
 * transaction.
 *
 * When the daemon starts, the index is cut to the checkpoint. Then the end of the file, which the
 * index does not cover, is scanned. If none of the index was lost, that is about a step and a block
 * (storage/index.h), and at most 64 blocks of an open transaction, however large that is.
 *
 * Failure modes: a failed call on the index terminates the process, as it does for the file itself.
 * If the index is missing or torn, or does not match its file, it is rebuilt at startup. If the
 * events of the file are damaged, the file has no index; this is logged, and iterators read up to
 * the damage. The same holds for a file that cannot be read, if the store is repairable. */
#include "protocol/base/mem.h"
#include "storage/dirs.h"
#include "storage/impl.h"
#include "storage/scan.h"

/* if resuming the index has to read more bytes than this, a line is logged */
constexpr int LONG_LOOK = 256 << 20;

void writer_index_close(struct writer *w)
{
    struct writer_index *x = &w->index;
    env_close(x->file);
    index_builder_free(x->builder);
    mem_free(x->path);
    *x = (struct writer_index){.builder = nullptr};
}

/* ---- while the file grows ---- */

static void open_index_file(struct writer *w)
{
    if (!w->index.file) {
        int rv = env_open(w->env, w->index.path, ENV_READ | ENV_WRITE | ENV_CREATE, &w->index.file,
                          &w->em);
        writer_die_if(w, rv, "open", w->index.path);
    }
}

void writer_index_flush(struct writer *w)
{
    struct writer_index *x = &w->index;
    struct buf *out = x->builder ? index_builder_out(x->builder) : nullptr;
    if (!out || (out->len == 0 && !out->err)) {
        return;
    }
    open_index_file(w);
    int rv = out->err ? err_set(&w->em, out->err, "%s", err_text(out->err))
                      : env_pwrite(x->file, out->data, out->len, x->at, &w->em);
    writer_die_if(w, rv, "write to", w->index.path);
    x->at += out->len;
    x->dirty = true;
    buf_reset(out);
}

void writer_index_checkpoint(struct writer *w)
{
    if (w->index.builder) {
        index_builder_put_hashes(w->index.builder);
        writer_index_flush(w);
    }
}

void writer_index_sync(struct writer *w)
{
    if (w->index.builder && w->index.dirty) {
        open_index_file(w);
        writer_die_if(w, env_sync(w->index.file, &w->em), "sync", w->index.path);
        w->index.dirty = false;
    }
}

void writer_index_begin(struct writer *w, const struct fileset_file *file, const uint8_t *bytes,
                        size_t n)
{
    const struct store *store = w->store;
    struct writer_index *x = &w->index;
    writer_index_close(w);
    x->path = index_path(store->index_dir, file->era, file->name);
    x->builder = index_builder_new(file->era, file->name, store->options.index_step,
                                   store->options.index_block);
    writer_die_if(w, dirs_make_era(w->env, store->index_dir, file->era, &w->em),
                  "create the directory of", w->index.path);
    int rv = env_open(w->env, x->path, ENV_READ | ENV_WRITE | ENV_CREATE | ENV_TRUNC, &x->file,
                      &w->em);
    writer_die_if(w, rv, "create", w->index.path);
    rv = dirs_sync(w->env, dirs_era(store->index_dir, file->era), &w->em);
    writer_die_if(w, rv, "sync the directory of", w->index.path);
    index_builder_bytes(x->builder, bytes, n);
    index_builder_settle(x->builder);
    writer_index_flush(w);
}

void writer_index_bytes(struct writer *w, const struct store_job *job)
{
    struct index_builder *b = w->index.builder;
    struct cur list = job->txns.list;
    struct store_txn txn = {.end = job->offset};
    if (!b) {
        return;
    }
    index_builder_bytes(b, job->bytes, job->n);
    while (job->txns.next && job->txns.next(&list, &txn)) {
        if (txn.end <= job->offset || txn.end > job->boundary) {
            env_fatal(
                w->env,
                "storage: the log names %llu as a transaction end of %s at index %llu; expected %llu to %llu",
                (unsigned long long)txn.end, w->index.path, (unsigned long long)job->index,
                (unsigned long long)job->offset, (unsigned long long)job->boundary);
        }
        index_builder_txn(b, &txn);
    }
    index_builder_settle(b);
}

void writer_index_cut(struct writer *w)
{
    struct writer_index *x = &w->index;
    struct index_builder *b = x->builder;
    if (b) {
        uint64_t stays = index_builder_cut(b, w->end);
        if (stays < x->at) {
            open_index_file(w);
            writer_die_if(w, env_truncate(x->file, stays, &w->em), "truncate", w->index.path);
            x->at = stays;
            x->dirty = true;
        }
        writer_die_if(w, scan_raw(w->newest, x->path, b, w->end, &w->em), "read the file of",
                      w->index.path);
    }
}

void writer_index_seal(struct writer *w)
{
    if (w->index.builder) {
        index_builder_seal(w->index.builder);
        writer_index_flush(w);
        writer_index_sync(w);
    }
    writer_index_close(w);
}

/* ---- at the start ---- */

/* Continues the index on disk as far as it can be used; otherwise begins a new one. */
static struct index_builder *load_or_begin_index(struct writer *w, const struct fileset_file *file,
                                                 const struct checkpoint *cp,
                                                 struct env_file *bytes, size_t *kept)
{
    const struct store_options *o = &w->store->options;
    struct index_builder *b = nullptr;
    *kept = 0;
    LOCAL_BUF(data, INDEX_MAX);
    if (env_read_file(w->env, w->index.path, &data, nullptr) == 0) {
        b = index_builder_load(data.data, data.len, file->era, file->name, o->index_step,
                               o->index_block, cp->boundary, cp->size, kept);
    }
    struct index_place place = {.offset = b ? index_builder_place(b) : 0,
                                .tail = b ? index_builder_tail(b) : 0};
    if (place.offset > STORE_MAGIC && index_check_place(bytes, &place, nullptr)) {
        env_log(
            w->env, ENV_WARN,
            "rebuilding index: it does not match the file, or the file cannot be read file=%s position=%llu",
            file->path, (unsigned long long)place.offset);
        index_builder_free(b);
        b = nullptr;
    }
    if (!b) {
        *kept = 0;
        b = index_builder_new(file->era, file->name, o->index_step, o->index_block);
    }
    if (data.len > *kept) {
        env_log(w->env, ENV_INFO, "index truncated to the checkpoint file=%s from=%zu to=%zu",
                w->index.path, data.len, *kept);
    }
    return b;
}

[[nodiscard]] static int scan_rest_of_file(struct writer *w, const char *path,
                                           struct env_file *file, const struct checkpoint *cp,
                                           struct errmsg *em)
{
    struct index_builder *b = w->index.builder;
    struct scan *scan;
    uint64_t bytes = cp->boundary - index_builder_place(b) + (cp->size - index_builder_at(b));
    if (bytes > LONG_LOOK) { /* tell the operator, because it may take a while */
        env_log(w->env, ENV_INFO, "rebuilding index file=%s bytes=%llu", path,
                (unsigned long long)bytes);
    }
    int rv = scan_open(w->env, path, b, index_builder_place(b), cp->boundary, &scan, em);
    while (!rv && (rv = scan_step(scan, UINT64_MAX, em)) == 1) {
        rv = 0;
    }
    scan_close(scan);
    return rv ? rv : scan_raw(file, path, b, cp->size, em);
}

/* Cuts the index file to the part that was kept, and appends the new records. */
[[nodiscard]] static int write_resumed_index(struct writer *w, uint64_t era, uint64_t kept,
                                             struct errmsg *em)
{
    LOCAL_FILE(file);
    struct buf *out = index_builder_out(w->index.builder);
    int rv = env_open(w->env, w->index.path, ENV_READ | ENV_WRITE | ENV_CREATE, &file, em);
    rv = rv ? rv : env_truncate(file, kept, em);
    if (!rv && out->len) {
        rv = env_pwrite(file, out->data, out->len, kept, em);
    }
    rv = rv ? rv : dirs_sync(w->env, dirs_era(w->store->index_dir, era), em);
    w->index.at = kept + out->len;
    w->index.dirty = true;
    buf_reset(out);
    return rv;
}

/* Called on the loop while the store opens, or on the storage thread after an installation. */
static void add_file_damage(struct writer *w, const struct fileset_file *file,
                            const struct errmsg *em)
{
    if (w->env != w->store->loop) {
        damage_report_file(w->store, file->era, file->name, em);
        return;
    }
    store_note_damage(w->store, file->era, file->name, em ? em->text : "");
}

int writer_index_resume(struct writer *w, const struct fileset_file *file,
                        const struct checkpoint *cp, struct errmsg *em)
{
    struct writer_index *x = &w->index;
    LOCAL_FILE(bytes);
    size_t kept;
    x->path = index_path(w->store->index_dir, file->era, file->name);
    int rv = dirs_make_era(w->env, w->store->index_dir, file->era, em);
    rv = rv ? rv : env_open(w->env, file->path, ENV_READ, &bytes, em);
    if (!rv) {
        x->builder = load_or_begin_index(w, file, cp, bytes, &kept);
        rv = scan_rest_of_file(w, file->path, bytes, cp, em);
        if (rv == E_CORRUPT || (rv == E_IO && w->store->is_repairable)) {
            add_file_damage(w, file, em);
            index_builder_free(x->builder);
            x->builder = nullptr;
            rv = 0;
        }
    }
    if (!rv && x->builder) {
        rv = write_resumed_index(w, file->era, kept, em);
    }
    if (rv) {
        writer_index_close(w);
    }
    return rv;
}
