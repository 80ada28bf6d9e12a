/* trash.c: deletes large files on a thread of its own.
 *
 * A file system needs up to half a second to free a gigabyte. On the storage thread, that would
 * hold up the writes to the newest file, and soon the acknowledgements. So a purge only renames a
 * large file into the directory trash/, which another thread empties.
 *
 * Freeing that much at once also stalls the writes to the log. So the thread shortens a file in
 * steps with pauses, unless an iterator or another name still leads to it.
 *
 * Failure modes: a file that cannot be renamed, for example on a full disk, is unlinked at once.
 * What is left in trash/ after a stop, a crash or an error is deleted after the next start. */
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "storage/dirs.h"
#include "storage/impl.h"

#define TRASH_DIR "trash"

/* A file is large from this many index blocks on: 16 MiB. */
constexpr int LARGE_BLOCKS = 16;

/* A file is shortened by so many bytes at a time, with this pause between two steps. */
constexpr int STEP_BYTES = 4 << 20;
constexpr struct duration PAUSE = MILLISECONDS(4);

struct deletion {
    struct env_msg msg;
    struct trash *trash;
    struct deletion *next;
    char *path;
};

struct trash {
    struct env *env;
    struct env_msg open_msg, close_msg;
    /* The next members are used on `env` only. */
    struct deletion *first, **tail; /* `tail` is valid only while `first` is not NULL */
    struct env_timer pause;
};

/* ---- on the trash env ---- */

static void trash_forget_first(struct trash *t)
{
    struct deletion *d = t->first;
    t->first = d->next;
    mem_free(d->path);
    mem_free(d);
}

/* Shortens a file by one step. Returns false if it is small by now, or cannot be shortened. */
static bool trash_shorten(struct env *env, const char *path)
{
    LOCAL_FILE(file);
    uint64_t size;
    return !env_open(env, path, ENV_WRITE, &file, nullptr) && env_is_sole_user(file) &&
           !env_size(file, &size, nullptr) && size > STEP_BYTES &&
           !env_truncate(file, size - STEP_BYTES, nullptr);
}

static void trash_step(struct env_timer *timer)
{
    struct trash *t = CONTAINER_OF(timer, struct trash, pause);
    struct errmsg em;
    if (!trash_shorten(t->env, t->first->path)) {
        if (dirs_unlink(t->env, mem_str(t->first->path), &em)) {
            env_log(t->env, ENV_WARN, "storage: cannot delete a purged file: %s", em.text);
        }
        trash_forget_first(t);
    }
    if (t->first) {
        env_timer_start(timer, PAUSE);
    }
}

static void trash_take(struct env_msg *msg)
{
    struct deletion *d = CONTAINER_OF(msg, struct deletion, msg);
    struct trash *t = d->trash;
    if (!t->first) {
        t->tail = &t->first;
        env_timer_start(&t->pause, DURATION_ZERO);
    }
    *t->tail = d;
    t->tail = &d->next;
}

static void trash_run_open(struct env_msg *msg)
{
    struct trash *t = CONTAINER_OF(msg, struct trash, open_msg);
    env_timer_open(t->env, &t->pause, trash_step);
}

static void trash_run_close(struct env_msg *msg)
{
    struct trash *t = CONTAINER_OF(msg, struct trash, close_msg);
    env_timer_close(&t->pause);
    while (t->first) {
        trash_forget_first(t);
    }
}

/* ---- on the storage thread ---- */

[[nodiscard]] static int trash_start(struct writer *w, struct errmsg *em)
{
    struct env *env;
    if (w->trash) {
        return 0;
    }
    int rv = env_spawn(w->env, "trash", &env);
    if (rv) {
        return err_set(em, rv, "cannot start a thread: %s", err_text(rv));
    }
    env_background(env);
    w->trash = MEM_NEW(struct trash, .env = env);
    env_post_run(env, &w->trash->open_msg, trash_run_open);
    return 0;
}

static void trash_post(struct writer *w, const char *path)
{
    struct deletion *d = MEM_NEW(struct deletion, .trash = w->trash, .path = mem_str(path));
    env_post_run(w->trash->env, &d->msg, trash_take);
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
    if (w->trash) {
        env_post_run(w->trash->env, &w->trash->close_msg, trash_run_close);
        env_join(w->trash->env);
        mem_free(w->trash);
    }
}
