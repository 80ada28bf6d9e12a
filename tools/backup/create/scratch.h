/* scratch.h: a temporary directory that is removed even after SIGKILL, or after a power failure by
 * the next run. Root must use it only with its owner's privileges (AS_OWNER). */
#ifndef HOLDFAST_TOOLS_BACKUP_CREATE_SCRATCH_H
#define HOLDFAST_TOOLS_BACKUP_CREATE_SCRATCH_H

#include "node/os/owner.h"
#include "tools/common/procedure/run.h"

#include <limits.h>

#define SCRATCH_PREFIX "holdfast-scratch."

/* Begins zeroed. */
struct scratch {
    char path[PATH_MAX]; /* absolute; mode 0700 */
    struct owner owner;
    /* Set by the caller: root enters the directory before it becomes the owner, who therefore needs
     * no access to the directories above it. */
    bool is_entered_by_root;
    pid_t remover;
    int in_use, lock; /* `lock` is the open directory */
};

bool scratch_is_name(const char *name);
const char *scratch_default_parent(void); /* TMPDIR, or /var/tmp */
/* Also removes the owner's abandoned directories in `parent`. NULL: the default parent. */
bool scratch_make(struct run *r, struct scratch *s, const char *parent, struct owner owner);
/* Returns a path by which this process reaches a name in it, also with the owner's privileges. */
char *scratch_inner_path(const struct scratch *s, const char *name);
/* Creates a file in it that only the owner can read. */
bool scratch_write(struct run *r, const struct scratch *s, const char *name,
                   const struct buf *content);
/* Gives the directory to the sandbox's user (owner_of_sandbox), and takes it back with all that
 * this user has put there. Removal works in either state. Both set errno on failure. */
bool scratch_lend(const struct scratch *s);
[[nodiscard]] bool scratch_reclaim(const struct scratch *s);
void scratch_remove(struct scratch *s); /* may be called twice, or without scratch_make */
#define LOCAL_SCRATCH(name) \
    __attribute__((cleanup(scratch_remove))) struct scratch name = {.remover = 0}

/* The bytes available to an ordinary user in the file system of `path`; 0 if that is unknown. */
uint64_t scratch_free_space(const char *path);
/* Removes a file or a directory tree, with the owner's privileges. Is it gone? */
[[nodiscard]] bool scratch_remove_tree(const char *path, struct owner owner);
void scratch_empty_directory(const char *path, struct owner owner);

#endif
