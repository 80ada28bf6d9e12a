/* install.c: replaces binlog files by files that were fetched from another member.
 *
 * Happy path: if there is a tail of the newest file, it is copied into that file, from the last
 * transaction end in the checkpoint on. Each other file in fetch/ERA that the new list names is
 * renamed to binlog/ERA, and its index to index/ERA. If a file comes without an index, the old
 * index is unlinked; a new one is made when it is needed. Then the text files with the names
 * (.index) are written, then the list of files, then the checkpoint that names this list. With the
 * checkpoint the installation is complete. Old files that the new list does not name are unlinked
 * afterwards by a purge, which a restart continues.
 *
 * Failure modes: a crash can leave some files renamed and others not. Installing again moves the
 * rest. Nothing in fetch/ is used unless the file fetch/ready marks it as complete. */
#include "storage/install.h"

#include "protocol/base/buf.h"
#include "protocol/base/crc.h"
#include "protocol/base/cursor.h"
#include "protocol/base/mem.h"
#include "storage/checkpoint.h"
#include "storage/dirs.h"
#include "storage/filelist.h"
#include "storage/impl.h"

#include <stdlib.h>
#include <string.h>

#define MARK_MAGIC "HFIN"
#define INDEX_SUFFIX ".idx"
#define TAIL_SUFFIX ".tail"

constexpr int MARK_SIZE = 16;
constexpr int COPY_BYTES = 1 << 20;

enum fetched_kind { FETCHED_FILE, FETCHED_INDEX, FETCHED_TAIL };

/* ---- paths and directories ---- */

char *install_path(const char *data_dir, uint64_t era, const char *name)
{
    return mem_printf("%s/fetch/%llu/%s", data_dir, (unsigned long long)era, name);
}

char *install_tail_path(const char *data_dir, uint64_t era, const char *name)
{
    return mem_printf("%s/fetch/%llu/%s" TAIL_SUFFIX, data_dir, (unsigned long long)era, name);
}

struct install_context {
    struct env *env;
    const char *data_dir;
    const struct filelist *files; /* the list of the files to install; NULL: no file */
    /* only the files at this position of the list or later count */
    size_t from;
    const char *binlog_dir, *index_dir; /* where the files and their indexes are moved to */
};

/* Calls each() for the eras that have a directory in fetch/, with its path. */
[[nodiscard]] static int each_era(const struct install_context *p,
                                  int (*each)(const struct install_context *p, uint64_t era,
                                              const char *dir, struct errmsg *em),
                                  struct errmsg *em)
{
    LOCAL_NAMES(names);
    LOCAL_STR(fetch) = mem_printf("%s/fetch", p->data_dir);
    int rv = dirs_list(p->env, fetch, &names, em);
    for (size_t i = 0; i < names.n && !rv; i++) {
        uint64_t era = strtoull(names.name[i], nullptr, 10);
        LOCAL_STR(dir) = dirs_era(fetch, era);
        rv = era ? each(p, era, dir, em) : 0;
    }
    return rv;
}

/* ---- the mark ---- */

[[nodiscard]] static int sync_era(const struct install_context *p, uint64_t, const char *dir,
                                  struct errmsg *em)
{
    return env_sync_dir(p->env, dir, em);
}

int install_mark(struct env *env, const char *data_dir, uint64_t index, struct errmsg *em)
{
    struct install_context context = {.env = env, .data_dir = data_dir};
    int rv = env_make_dir(env, data_dir, "fetch", em);
    rv = rv ? rv : each_era(&context, sync_era, em);
    if (rv) {
        return rv;
    }
    LOCAL_STR(dir) = mem_printf("%s/fetch", data_dir);
    LOCAL_BUF(b, MARK_SIZE);
    buf_str(&b, MARK_MAGIC);
    buf_u64(&b, index);
    buf_u32(&b, crc32c_of(0, b.data, b.len));
    return env_replace_file(env, dir, "ready", b.data, b.len, em);
}

int install_marked(struct env *env, const char *data_dir, uint64_t *index, struct errmsg *em)
{
    LOCAL_STR(path) = mem_printf("%s/fetch/ready", data_dir);
    *index = 0;
    LOCAL_BUF(b, MARK_SIZE);
    int rv = env_read_file(env, path, &b, em);
    if (!rv && b.len == MARK_SIZE && !memcmp(b.data, MARK_MAGIC, 4)) {
        struct cur c = cur_of(b.data + 4, b.len - 4);
        uint64_t found = cur_u64(&c);
        *index = cur_u32(&c) == crc32c_of(0, b.data, MARK_SIZE - 4) ? found : 0;
    }
    return rv == E_NOTFOUND || rv == E_TOOBIG ? 0 : rv;
}

/* ---- what is to be put in place ---- */

int install_put_index(struct env *env, const char *data_dir, uint64_t era, const char *name,
                      const struct buf *index, struct errmsg *em)
{
    LOCAL_STR(file) = mem_printf("%s" INDEX_SUFFIX, name);
    LOCAL_STR(path) = install_path(data_dir, era, file);
    return index->len ? dirs_replace(env, path, index, em) : dirs_unlink(env, mem_str(path), em);
}

int install_choose(struct env *env, const char *data_dir, uint64_t era, const char *name,
                   bool is_tail, struct errmsg *em)
{
    if (!is_tail) {
        return dirs_unlink(env, install_tail_path(data_dir, era, name), em);
    }
    int rv = install_put_index(env, data_dir, era, name, &(struct buf){.len = 0}, em);
    return rv ? rv : dirs_unlink(env, install_path(data_dir, era, name), em);
}

/* Does the list have this file at position `from` or later? `name` may also be that of the file's
 * index or tail, which *kind tells. */
static bool install_names_file(const struct filelist *files, uint64_t era, const char *name,
                               size_t from, enum fetched_kind *kind)
{
    const char *dot = strrchr(name, '.');
    size_t at = 0;
    *kind = dot && !strcmp(dot, INDEX_SUFFIX)  ? FETCHED_INDEX
            : dot && !strcmp(dot, TAIL_SUFFIX) ? FETCHED_TAIL
                                               : FETCHED_FILE;
    LOCAL_STR(file) = mem_printf(
        "%.*s", (int)(*kind == FETCHED_FILE ? strlen(name) : (size_t)(dot - name)), name);
    return store_name_ok(file) && filelist_find_local(files, era, file, &at) && at >= from;
}

/* Unlinks the files in `dir`. Only the binlog files that p->files has at position p->from or later
 * stay, with their indexes. */
[[nodiscard]] static int keep_listed(const struct install_context *p, uint64_t era, const char *dir,
                                     struct errmsg *em)
{
    LOCAL_NAMES(names);
    enum fetched_kind kind;
    int rv = dirs_list(p->env, dir, &names, em);
    for (size_t i = 0; i < names.n && !rv; i++) {
        if (!p->files || !install_names_file(p->files, era, names.name[i], p->from, &kind)) {
            rv = dirs_unlink(p->env, mem_printf("%s/%s", dir, names.name[i]), em);
        }
    }
    return rv;
}

int install_remove_others(struct env *env, const char *data_dir, const struct filelist *files,
                          size_t from, struct errmsg *em)
{
    struct install_context context = {
        .env = env, .data_dir = data_dir, .files = files, .from = from};
    return each_era(&context, keep_listed, em);
}

int install_drop(struct env *env, const char *data_dir, struct errmsg *em)
{
    LOCAL_STR(dir) = mem_printf("%s/fetch", data_dir);
    int rv = dirs_unlink(env, mem_printf("%s/ready", dir), em);
    rv = rv ? rv : dirs_sync(env, mem_str(dir), em);
    return rv ? rv : install_remove_others(env, data_dir, nullptr, 0, em);
}

/* ---- putting in place ---- */

[[nodiscard]] static int move_file(const struct install_context *p, uint64_t era, const char *name,
                                   bool is_index, struct errmsg *em)
{
    LOCAL_STR(from) = install_path(p->data_dir, era, name);
    LOCAL_STR(to) = dirs_file(is_index ? p->index_dir : p->binlog_dir, era, name);
    /* a binlog file: first unlink the index of the older file of that name */
    int rv = is_index ? 0 : dirs_unlink(p->env, index_path(p->index_dir, era, name), em);
    return rv ? rv : env_rename(p->env, from, to, em);
}

/* Creates the directory of a new era. After a crash the directory may exist without being durable,
 * so its parent is always synced. */
[[nodiscard]] static int make_era(const struct install_context *p, const char *dir, uint64_t era,
                                  struct errmsg *em)
{
    int rv = dirs_make_era(p->env, dir, era, em);
    return rv ? rv : env_sync_dir(p->env, dir, em);
}

[[nodiscard]] static int move_era(const struct install_context *p, uint64_t era, const char *dir,
                                  struct errmsg *em)
{
    LOCAL_NAMES(names);
    enum fetched_kind kind;
    int rv = dirs_list(p->env, dir, &names, em);
    if (rv || !names.n) {
        return rv;
    }
    rv = make_era(p, p->binlog_dir, era, em);
    rv = rv ? rv : make_era(p, p->index_dir, era, em);
    /* Move the indexes after all files, because move_file removes the old index. */
    for (enum fetched_kind moved = FETCHED_FILE; moved <= FETCHED_INDEX; moved++) {
        for (size_t i = 0; i < names.n && !rv; i++) {
            if (install_names_file(p->files, era, names.name[i], 0, &kind) && kind == moved) {
                rv = move_file(p, era, names.name[i], kind == FETCHED_INDEX, em);
            }
        }
    }
    return rv ? rv : dirs_sync_era(p->env, p->binlog_dir, p->index_dir, era, em);
}

/* The fetched end of the file that was the newest one before the installation. */
struct tail {
    struct env_file *bytes;    /* NULL: there is no tail */
    struct filelist_file file; /* as it will be */
};

[[nodiscard]] static int tail_open(struct env *env, const char *data_dir,
                                   const struct filelist *old, const struct install *in,
                                   struct tail *tail, struct errmsg *em)
{
    size_t at, n = filelist_count(old);
    *tail = (struct tail){.bytes = nullptr};
    if (n) {
        filelist_get(old, n - 1, &tail->file);
    }
    if (!n || !filelist_find_local(in->files, tail->file.era, tail->file.name, &at)) {
        return 0;
    }
    filelist_get(in->files, at, &tail->file);
    tail->file.size = at + 1 == filelist_count(in->files) ? in->size : tail->file.size;
    LOCAL_STR(path) = install_tail_path(data_dir, tail->file.era, tail->file.name);
    int rv = env_open(env, path, ENV_READ, &tail->bytes, em);
    return rv == E_NOTFOUND ? 0 : rv;
}

/* Copies the tail into its file from the offset `at` on, and syncs the file. Iterators may be
 * reading the bytes before `at`. A missing file is created, and is repaired later. */
[[nodiscard]] static int tail_append(struct env *env, const char *binlog_dir,
                                     const struct tail *tail, uint64_t at, struct errmsg *em)
{
    LOCAL_FILE(file);
    LOCAL_STR(path) = dirs_file(binlog_dir, tail->file.era, tail->file.name);
    LOCAL_STR(block) = mem_array(COPY_BYTES, 1);
    int rv = dirs_make_era(env, binlog_dir, tail->file.era, em);
    rv = rv ? rv : env_open(env, path, ENV_WRITE | ENV_CREATE, &file, em);
    for (size_t got = 1; !rv && got && at < tail->file.size; at += got) {
        rv = env_pread(tail->bytes, block, COPY_BYTES, at, &got, em);
        rv = rv ? rv : env_pwrite(file, block, got, at, em);
    }
    rv = rv ? rv : env_truncate(file, tail->file.size, em);
    return rv ? rv : env_sync(file, em);
}

/* Moves the files to their places, writes the new list of files and a checkpoint, then empties
 * fetch/. `list` is the number of the current list file; the new one gets the next number. */
[[nodiscard]] static int install_apply(struct env *env, const char *data_dir,
                                       const struct install *in, uint64_t list,
                                       struct checkpoint *cp, struct errmsg *em)
{
    *cp = (struct checkpoint){.index = in->index, .boundary = in->boundary, .size = in->size};
    LOCAL_STR(binlog_dir) = mem_printf("%s/binlog", data_dir);
    LOCAL_STR(index_dir) = mem_printf("%s/index", data_dir);
    struct install_context context = {.env = env,
                                      .data_dir = data_dir,
                                      .files = in->files,
                                      .binlog_dir = binlog_dir,
                                      .index_dir = index_dir};
    int rv = env_make_dir(env, data_dir, "binlog", em);
    rv = rv ? rv : env_make_dir(env, data_dir, "index", em);
    rv = rv ? rv : each_era(&context, move_era, em);
    for (size_t at = filelist_first_local(in->files); at < filelist_count(in->files) && !rv;) {
        rv = purge_names(env, binlog_dir, in->files, &at, em);
    }
    rv = rv ? rv : checkpoint_put_list(env, binlog_dir, list + 1, in->files, em);
    checkpoint_name_files(cp, list + 1, in->files);
    rv = rv ? rv : checkpoint_save(env, binlog_dir, cp, em);
    return rv ? rv : install_drop(env, data_dir, em);
}

/* Continues the index of a file that has got its tail, and that is not the newest any more. */
static void writer_complete_index(struct writer *w, const struct fileset_file *file, uint64_t size)
{
    struct checkpoint whole = {.boundary = size, .size = size};
    writer_die_if(w, writer_index_resume(w, file, &whole, &w->em), "complete the index of",
                  file->path);
    writer_index_seal(w);
}

void writer_install(struct writer *w, const struct install *in)
{
    struct checkpoint cp;
    struct fileset *old = w->fileset;
    struct tail tail;
    writer_flush(w);
    writer_die_if(w, tail_open(w->env, w->data_dir, old->files, in, &tail, &w->em),
                  "open the fetched end of the newest file in", w->binlog_dir);
    bool has_tail = tail.bytes;
    if (has_tail) {
        writer_rewind_index(w);
        writer_die_if(w, tail_append(w->env, w->binlog_dir, &tail, w->boundary, &w->em),
                      "append the fetched bytes to", tail.file.name);
        env_close(tail.bytes);
    }
    writer_close_files(w);
    if (has_tail && tail.file.at + 1 < filelist_count(in->files)) {
        writer_complete_index(w, fileset_newest(old)->file, tail.file.size);
    }
    purge_finish(w);
    writer_die_if(w, install_apply(w->env, w->data_dir, in, w->list, &cp, &w->em),
                  "install fetched files in", w->binlog_dir);
    writer_die_if(w, fileset_load(w->binlog_dir, old, in->files, &w->fileset, &w->em),
                  "read the fetched list of files of", w->binlog_dir);
    writer_continue(w, &cp);
    if (cp.n) {
        writer_die_if(w, writer_index_resume(w, fileset_newest(w->fileset)->file, &cp, &w->em),
                      "build the index of the newest file in", w->binlog_dir);
    }
    purge_begin(w, old);
    writer_publish(w);
}

/* The file's index is removed, because it may have hashes of bytes that the tail replaces. */
[[nodiscard]] static int tail_resume(struct env *env, const char *data_dir,
                                     const struct filelist *old, uint64_t boundary,
                                     const struct install *in, struct errmsg *em)
{
    struct tail tail;
    LOCAL_STR(binlog_dir) = mem_printf("%s/binlog", data_dir);
    LOCAL_STR(index_dir) = mem_printf("%s/index", data_dir);
    int rv = tail_open(env, data_dir, old, in, &tail, em);
    if (tail.bytes) {
        rv = dirs_unlink(env, index_path(index_dir, tail.file.era, tail.file.name), em);
        rv = rv ? rv : tail_append(env, binlog_dir, &tail, boundary, em);
        env_close(tail.bytes);
    }
    return rv;
}

int install_resume(struct env *env, const char *data_dir, const struct install *in,
                   struct errmsg *em)
{
    struct checkpoint cp;
    struct filelist *files, *later;
    bool torn = false; /* not used here: recover.c handles a torn list */
    LOCAL_STR(binlog_dir) = mem_printf("%s/binlog", data_dir);
    int rv = checkpoint_load(env, binlog_dir, &cp, &files, &later, &torn, em);
    if (rv == E_NOTFOUND) {
        cp = (struct checkpoint){.list = CHECKPOINT_FIRST_LIST};
        rv = 0;
    }
    filelist_unref(later);
    if (!rv && cp.index < in->index) {
        env_log(env, ENV_INFO, "resuming an interrupted installation of fetched files index=%llu",
                (unsigned long long)in->index);
        rv = files ? tail_resume(env, data_dir, files, cp.boundary, in, em) : 0;
        filelist_unref(files);
        return rv ? rv : install_apply(env, data_dir, in, cp.list, &cp, em);
    }
    filelist_unref(files);
    return rv ? checkpoint_advise_replace(rv, em) : install_drop(env, data_dir, em);
}
