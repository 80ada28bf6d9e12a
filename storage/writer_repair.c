/* writer_repair.c: the storage thread's part in the repair of a binlog file; see
 * store_begin_repair. Only this thread creates and deletes binlog files, so a repair never revives
 * a purged one.
 *
 * Failure modes: every failed call terminates the process, as in writer.c. */
#include "protocol/base/mem.h"
#include "storage/dirs.h"
#include "storage/impl.h"

int writer_restore_size(struct writer *w, uint64_t era, const char *path, uint64_t size,
                        struct errmsg *em)
{
    LOCAL_FILE(file);
    int rv = dirs_make_era(w->env, w->binlog_dir, era, em);
    rv = rv ? rv : env_open(w->env, path, ENV_WRITE | ENV_CREATE, &file, em);
    rv = rv ? rv : env_truncate(file, size, em);
    rv = rv ? rv : env_sync(file, em);
    return rv ? rv : dirs_sync(w->env, dirs_era(w->binlog_dir, era), em);
}

[[nodiscard]] static bool find_local_file(struct writer *w, const struct fileset_file *file,
                                          struct fileset_entry *entry)
{
    size_t at;
    writer_flush(w);
    return filelist_find_local(w->fileset->files, file->era, file->name, &at) &&
           !fileset_at(w->fileset, at, entry, nullptr);
}

void writer_begin_repair(struct writer *w, const struct fileset_file *file)
{
    struct fileset_entry entry;
    if (!find_local_file(w, file, &entry)) {
        return;
    }
    bool is_sealed = entry.sealed;
    uint64_t size = is_sealed ? entry.size : w->end;
    fileset_entry_drop(&entry);
    writer_die_if(w, writer_restore_size(w, file->era, file->path, size, &w->em), "repair",
                  file->path);
    if (!is_sealed) { /* the open file may be one that was deleted */
        env_close(w->newest);
        w->newest = nullptr;
        w->dirty = false;
    }
}

void writer_end_repair(struct writer *w, const struct fileset_file *file)
{
    struct fileset_entry entry;
    if (!find_local_file(w, file, &entry)) {
        return;
    }
    int rv = 0;
    if (entry.sealed) {
        rebuild_again(w->store, entry.file, entry.size);
    } else {
        struct checkpoint now = {.boundary = w->boundary, .size = w->end};
        writer_index_close(w);
        rv = dirs_unlink(w->env, index_path(w->store->index_dir, file->era, file->name), &w->em);
        rv = rv ? rv : writer_index_resume(w, entry.file, &now, &w->em);
    }
    fileset_entry_drop(&entry);
    writer_die_if(w, rv, "rebuild the index of", file->path);
}
