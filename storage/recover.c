/* recover.c: restores the binlog files to the state of the checkpoint when the daemon starts.
 *
 * Happy path: read the checkpoint and the list of files. Check that the newest file exists and is
 * long enough, and cut what was written after the checkpoint. Remove the files that were created
 * after it; the end of the list names them. Correct the text files with the names (.index). Finish
 * a purge or a reset that was interrupted. The raft log then replays everything after the
 * checkpoint.
 *
 * Sealed files are not touched, and directories are not read (unless the end of the list is
 * damaged). So the number of system calls does not depend on the number of files. Iterators check
 * whether sealed files are complete.
 *
 * Failure modes: the newest file that the checkpoint names is missing or too short; the list is
 * damaged; or the checkpoint is missing although binlog/ has directories of eras. Then the data of
 * this node is damaged. A repairable store returns to the last snapshot, or has the newest file
 * repaired; any other does not open, and nothing is changed. A crash never leaves eras without a
 * checkpoint, because the checkpoint is written when binlog/ is created, before any era. */
#include "protocol/base/buf.h"
#include "protocol/base/mem.h"
#include "storage/dirs.h"
#include "storage/filelist.h"
#include "storage/impl.h"

#include <stdlib.h>
#include <string.h>

/* ---- the checkpoint ---- */

static void note_era(void *arg, const char *name)
{
    bool *any = arg;
    *any = *any || (name[0] >= '1' && name[0] <= '9');
}

[[nodiscard]] static int recover_load_checkpoint(struct writer *w, struct checkpoint *cp,
                                                 struct filelist **files, struct filelist **later,
                                                 bool *torn, struct errmsg *em)
{
    bool any = false;
    int rv = checkpoint_load(w->env, w->binlog_dir, cp, files, later, torn, em);
    if (rv != E_NOTFOUND) {
        return rv;
    }
    rv = env_list_dir(w->env, w->binlog_dir, note_era, &any, em);
    if (!rv && any) {
        rv = err_set(em, E_CORRUPT, "%s/checkpoint is missing, but there are binlog files",
                     w->binlog_dir);
    }
    if (!rv) {
        *cp = (struct checkpoint){.list = CHECKPOINT_FIRST_LIST};
        *files = filelist_new();
        *later = filelist_new();
        rv = checkpoint_save(w->env, w->binlog_dir, cp, em);
    }
    return rv;
}

/* Checks that the newest file exists and has at least the expected size. Cuts it to that size. */
[[nodiscard]] static int check_newest(struct writer *w, const struct filelist *files,
                                      uint64_t expected, struct errmsg *em)
{
    LOCAL_FILE(f);
    struct filelist_file newest;
    uint64_t size = 0;
    filelist_get(files, filelist_count(files) - 1, &newest);
    LOCAL_STR(path) = dirs_file(w->binlog_dir, newest.era, newest.name);
    int rv = env_open(w->env, path, ENV_READ | ENV_WRITE, &f, em);
    if (rv == E_NOTFOUND) {
        rv = err_set(em, E_CORRUPT, "%s is missing; it had %llu bytes according to the checkpoint",
                     path, (unsigned long long)expected);
    }
    rv = rv ? rv : env_size(f, &size, em);
    if (!rv && size < expected) {
        rv = err_set(em, E_CORRUPT, "%s has %llu bytes, but %llu according to the checkpoint", path,
                     (unsigned long long)size, (unsigned long long)expected);
    } else if (!rv && size > expected) {
        env_log(w->env, ENV_INFO,
                "binlog file truncated to the checkpoint file=%s from=%llu to=%llu", path,
                (unsigned long long)size, (unsigned long long)expected);
        rv = env_truncate(f, expected, em);
        rv = rv ? rv : env_sync(f, em);
    }
    if (rv == E_CORRUPT && w->store->is_repairable) {
        store_note_damage(w->store, newest.era, newest.name, em->text);
        rv = writer_restore_size(w, newest.era, path, expected, em);
    }
    return rv;
}

/* ---- files that came later ---- */

[[nodiscard]] static int remove_if_there(struct writer *w, char *path, struct errmsg *em)
{
    int rv = env_unlink(w->env, path, em);
    if (!rv) {
        env_log(w->env, ENV_INFO, "removed a file that is newer than the checkpoint file=%s", path);
    }
    mem_free(path);
    return rv == E_NOTFOUND ? 0 : rv;
}

/* Removes the file and its index. If its era is new, removes the text file with the era's names
 * too. */
[[nodiscard]] static int remove_later(struct writer *w, bool new_era,
                                      const struct filelist_file *file, struct errmsg *em)
{
    LOCAL_STR(dir) = dirs_era(w->binlog_dir, file->era);
    int rv = remove_if_there(w, mem_printf("%s/%s", dir, file->name), em);
    rv = rv ? rv : remove_if_there(w, index_path(w->store->index_dir, file->era, file->name), em);
    if (!rv && new_era) {
        rv = remove_if_there(w, dirs_names_path(dir, file->name), em);
    }
    /* Make the removal durable, or the file could come back when the machine loses power. The raft
     * log may never create this file again, because fetched files can take its place. */
    return rv ? rv : dirs_sync_era(w->env, w->binlog_dir, w->store->index_dir, file->era, em);
}

[[nodiscard]] static int remove_all_later(struct writer *w, const struct filelist *files,
                                          const struct filelist *later, struct errmsg *em)
{
    struct filelist_walk walk;
    struct filelist_file newest = {.era = 0};
    size_t n = filelist_count(files), at;
    int rv = 0;
    if (n > 0) {
        filelist_get(files, n - 1, &newest);
    }
    filelist_walk_begin(&walk, later, n);
    while (!rv && filelist_walk_next(&walk)) {
        if (!filelist_find(files, walk.file.era, walk.file.name, &at)) {
            rv = remove_later(w, walk.file.era != newest.era, &walk.file, em);
        }
    }
    return rv;
}

/* ---- the list of names ---- */

/* Cuts the text file that lists an era's binlog files (.index) after the line of the newest one.
 * E_CORRUPT: it is missing, or the lines before that are not the expected ones. */
[[nodiscard]] static int cut_names(struct writer *w, const char *path, const struct buf *want,
                                   struct errmsg *em)
{
    LOCAL_FILE(f);
    LOCAL_BUF(have, PURGE_NAMES_MAX);
    int rv = env_read_file(w->env, path, &have, em);
    bool is_unreadable = rv == E_IO && w->store->is_repairable;
    rv = rv == E_NOTFOUND || rv == E_TOOBIG || is_unreadable ? E_CORRUPT : rv;
    if (!rv && (have.len < want->len || memcmp(have.data, want->data, want->len) != 0)) {
        rv = E_CORRUPT;
    }
    if (!rv && have.len > want->len) {
        rv = env_open(w->env, path, ENV_WRITE, &f, em);
        rv = rv ? rv : env_truncate(f, want->len, em);
        rv = rv ? rv : env_sync(f, em);
    }
    return rv;
}

[[nodiscard]] static int mend_names(struct writer *w, const struct filelist *files,
                                    struct errmsg *em)
{
    int rv = 0;
    for (size_t at = filelist_first_local(files); at < filelist_count(files) && !rv;) {
        LOCAL_BUF(names, PURGE_NAMES_MAX);
        struct filelist_file first;
        filelist_get(files, at, &first);
        LOCAL_STR(path) = purge_list_names(w->binlog_dir, files, &at, &names);
        rv = names.err ? err_set(em, names.err, "%s: %s", path, err_text(names.err))
                       : cut_names(w, path, &names, em);
        if (rv == E_CORRUPT) {
            env_log(w->env, ENV_WARN,
                    "the list of binlog file names was missing or damaged; rewrote it file=%s",
                    path);
            rv = dirs_make_era(w->env, w->binlog_dir, first.era, em);
            rv = rv ? rv : dirs_replace(w->env, path, &names, em);
        }
    }
    return rv;
}

/* ---- files that nothing names ---- */

/* Normally the list says which files were created after the checkpoint, and no directory is read.
 * If its end is torn or damaged, there may be files that nothing names. They would stay forever,
 * and somebody who looks into the directory would take them for complete. So the directories are
 * read once. Every binlog file that the checkpoint does not name is removed with its index, and so
 * is the text file with the names of an era that has no files. The raft log brings again what it
 * has of them. Files that do not look like binlog files are left alone. */

static bool ends_with(const char *name, const char *end)
{
    size_t n = strlen(name), k = strlen(end);
    return n > k && strcmp(name + n - k, end) == 0;
}

/* Is this a file that the checkpoint does not name? `name` is a file in the directory of an era.
 * `end` is what follows the name of the binlog file: "" or ".idx". */
static bool is_left_over(const struct filelist *files, uint64_t era, const char *name,
                         const char *end)
{
    size_t at;
    if (ends_with(name, ".index")) {
        return !filelist_find_era(files, era, &at) ||
               (filelist_after_era(files, era, &at) && at <= filelist_first_local(files));
    }
    if (*end && !ends_with(name, end)) {
        return false;
    }
    LOCAL_STR(file) = mem_printf("%.*s", (int)(strlen(name) - strlen(end)), name);
    return store_name_ok(file) && !filelist_find_local(files, era, file, &at);
}

[[nodiscard]] static int sweep_era(struct writer *w, const char *parent, uint64_t era,
                                   const struct filelist *files, const char *end, struct errmsg *em)
{
    LOCAL_NAMES(names);
    LOCAL_STR(dir) = dirs_era(parent, era);
    bool any = false;
    int rv = dirs_list(w->env, dir, &names, em);
    for (size_t i = 0; i < names.n && !rv; i++) {
        if (is_left_over(files, era, names.name[i], end)) {
            LOCAL_STR(path) = mem_printf("%s/%s", dir, names.name[i]);
            env_log(w->env, ENV_WARN, "removing a file that the checkpoint does not name file=%s",
                    path);
            rv = env_unlink(w->env, path, em);
            any = true;
        }
    }
    if (!rv && any) {
        rv = env_sync_dir(w->env, dir, em);
    }
    return rv;
}

[[nodiscard]] static int sweep_all(struct writer *w, const char *parent,
                                   const struct filelist *files, const char *end, struct errmsg *em)
{
    LOCAL_NAMES(eras);
    int rv = dirs_list(w->env, parent, &eras, em);
    for (size_t i = 0; i < eras.n && !rv; i++) {
        char *rest;
        uint64_t era = strtoull(eras.name[i], &rest, 10);
        if (eras.name[i][0] >= '1' && eras.name[i][0] <= '9' && !*rest) {
            rv = sweep_era(w, parent, era, files, end, em);
        }
    }
    return rv;
}

[[nodiscard]] static int sweep(struct writer *w, const struct filelist *files, struct errmsg *em)
{
    int rv = sweep_all(w, w->binlog_dir, files, "", em);
    return rv ? rv : sweep_all(w, w->store->index_dir, files, ".idx", em);
}

/* ---- a checkpoint that cannot be used ---- */

/* The checkpoint goes first and comes back last, so an interrupted attempt is repeated. */
[[nodiscard]] static int return_to_snapshot(struct writer *w, const struct install *snapshot,
                                            struct errmsg *em)
{
    struct checkpoint cp = {
        .index = snapshot->index, .boundary = snapshot->boundary, .size = snapshot->size};
    LOCAL_NAMES(names);
    checkpoint_name_files(&cp, CHECKPOINT_FIRST_LIST, snapshot->files);
    int rv = dirs_unlink(w->env, mem_printf("%s/checkpoint", w->binlog_dir), em);
    rv = rv ? rv : env_sync_dir(w->env, w->binlog_dir, em);
    rv = rv ? rv : dirs_list(w->env, w->binlog_dir, &names, em);
    for (size_t i = 0; i < names.n && !rv; i++) {
        if (!strncmp(names.name[i], "files.", 6)) {
            rv = dirs_unlink(w->env, mem_printf("%s/%s", w->binlog_dir, names.name[i]), em);
        }
    }
    rv = rv ? rv : sweep(w, snapshot->files, em);
    rv = rv ? rv : checkpoint_put_list(w->env, w->binlog_dir, cp.list, snapshot->files, em);
    return rv ? rv : checkpoint_save(w->env, w->binlog_dir, &cp, em);
}

[[nodiscard]] static int load_usable_checkpoint(struct writer *w, struct checkpoint *cp,
                                                struct filelist **files, struct filelist **later,
                                                bool *torn, struct errmsg *em)
{
    const struct store_options *o = &w->store->options;
    int rv = recover_load_checkpoint(w, cp, files, later, torn, em);
    if (!rv && o->snapshot && (cp->index < o->snapshot->index || cp->index > o->log_end)) {
        rv = err_set(em, E_CORRUPT, "the checkpoint's entry %llu is not in the log",
                     (unsigned long long)cp->index);
    }
    if (!o->snapshot || (rv != E_CORRUPT && rv != E_IO)) {
        return rv;
    }
    env_log(w->env, ENV_WARN, "rebuilding the checkpoint from the last snapshot why=\"%s\"",
            em->text);
    filelist_unref(*files);
    filelist_unref(*later);
    *files = *later = nullptr;
    rv = return_to_snapshot(w, o->snapshot, em);
    return rv ? rv : recover_load_checkpoint(w, cp, files, later, torn, em);
}

/* ---- all of it ---- */

int recover(struct writer *w, struct checkpoint *cp, struct filelist **files, struct errmsg *em)
{
    struct filelist *later = nullptr;
    bool torn = false;
    *cp = (struct checkpoint){};
    *files = nullptr;
    int rv = env_make_dir(w->env, w->data_dir, "binlog", em);
    rv = rv ? rv : env_make_dir(w->env, w->data_dir, "index", em);
    /* A crash may have come between creating a directory and syncing its parent. */
    rv = rv ? rv : env_sync_dir(w->env, w->data_dir, em);
    rv = rv ? rv : load_usable_checkpoint(w, cp, files, &later, &torn, em);
    /* The crash may also have come before the directory of a new checkpoint file was synced. */
    rv = rv ? rv : env_sync_dir(w->env, w->binlog_dir, em);
    if (!rv && cp->n) {
        rv = check_newest(w, *files, cp->size, em);
    }
    rv = rv ? rv : remove_all_later(w, *files, later, em);
    rv = rv ? rv : reset_resume(w, cp->list, em);
    rv = rv ? rv : purge_resume(w, cp->list, *files, &torn, em);
    if (!rv && torn) {
        env_log(
            w->env, ENV_WARN,
            "the list of files is damaged after the part that the checkpoint covers; looking for newer files to remove");
        rv = sweep(w, *files, em);
    }
    rv = rv ? rv : mend_names(w, *files, em);
    /* Cut the list of files last: its records after the checkpoint name the files to remove, and
     * are needed again if this start is interrupted. */
    rv = rv ? rv : checkpoint_cut_list(w->env, w->binlog_dir, cp, em);
    if (rv) {
        filelist_unref(*files);
        *files = nullptr;
    }
    filelist_unref(later);
    return rv;
}
