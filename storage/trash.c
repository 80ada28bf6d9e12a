/* trash.c: deletes large files on a thread of its own.
 *
 * A file system needs up to half a second to free a gigabyte. On the storage thread, that would
 * hold up the writes to the newest file, and soon the acknowledgements. So a purge only renames a
 * large file into the directory trash/, which another thread empties.
 *
 * Failure modes: a file that cannot be renamed, for example on a full disk, is unlinked at once.
 * What is left in trash/ after a stop, a crash or an error is deleted after the next start. */
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "storage/dirs.h"
#include "storage/impl.h"

#define TRASH_DIR "trash"

/* A file is large from this many index blocks on: 16 MiB. */
enum { LARGE_BLOCKS = 16 };

struct deletion {
    struct env_msg msg;
    struct writer *writer;
    char *path;
};

/* Runs on the trash env. */
static void trash_delete(struct env_msg *msg)
{
    struct deletion *d = CONTAINER_OF(msg, struct deletion, msg);
    struct env *env = d->writer->trash.env;
    struct errmsg em;
    if (!atomic_load(&d->writer->trash.stops) && dirs_unlink(env, mem_str(d->path), &em)) {
        env_log(env, ENV_WARN, "storage: cannot delete a purged file: %s", em.text);
    }
    mem_free(d->path);
    mem_free(d);
}

static int trash_start(struct writer *w, struct errmsg *em)
{
    if (w->trash.env) {
        return 0;
    }
    int rv = env_spawn(w->env, "trash", &w->trash.env);
    if (rv) {
        return err_set(em, rv, "cannot start a thread: %s", err_text(rv));
    }
    env_background(w->trash.env);
    return 0;
}

static void trash_post(struct writer *w, const char *path)
{
    struct deletion *d = MEM_NEW(struct deletion, .writer = w, .path = mem_str(path));
    env_post_run(w->trash.env, &d->msg, trash_delete);
}

int trash_put(struct writer *w, const struct filelist_file *file, struct errmsg *em)
{
    LOCAL_STR(path) = dirs_file(w->binlog_dir, file->era, file->name);
    bool is_starting = w->env == w->store->loop;
    if (is_starting || file->size < (uint64_t)LARGE_BLOCKS * w->store->options.index_block) {
        return dirs_unlink(w->env, mem_str(path), em);
    }
    LOCAL_STR(to) = mem_printf("%s/" TRASH_DIR "/%llu.%s", w->data_dir,
                               (unsigned long long)file->era, file->name);
    int rv = trash_start(w, em);
    rv = rv ? rv : env_make_dir(w->env, w->data_dir, TRASH_DIR, em);
    rv = rv ? rv : env_rename(w->env, path, to, em);
    if (!rv) {
        trash_post(w, to);
        return 0;
    }
    if (rv != E_NOTFOUND) {
        env_log(w->env, ENV_WARN, "storage: deleting a purged file at once: %s", em->text);
    }
    return dirs_unlink(w->env, mem_str(path), em);
}

void trash_resume(struct writer *w)
{
    LOCAL_NAMES(names);
    LOCAL_STR(dir) = mem_printf("%s/" TRASH_DIR, w->data_dir);
    int rv = dirs_list(w->env, dir, &names, &w->em);
    if (rv || (names.n && trash_start(w, &w->em))) {
        env_log(w->env, ENV_WARN, "storage: cannot delete purged files: %s", w->em.text);
        return;
    }
    for (size_t i = 0; i < names.n; i++) {
        LOCAL_STR(path) = mem_printf("%s/%s", dir, names.name[i]);
        trash_post(w, path);
    }
}

void trash_close(struct writer *w)
{
    if (w->trash.env) {
        atomic_store(&w->trash.stops, true);
        env_join(w->trash.env);
    }
}
