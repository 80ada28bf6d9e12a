/* owner.h: root drops its privileges before it touches anything that another user owns.
 *
 * Whoever owns a directory decides what each name in it refers to, and which further paths its
 * files contain. No check of a single file can make that safe for root. So root works there with
 * the privileges of the owner, and the kernel does the checking. No other module changes the user
 * of a process.
 *
 * For a process that is not root, these functions check nothing and change nothing. The user of a
 * process is shared by its threads, so call them while there is only one. */
#ifndef HOLDFAST_NODE_OS_OWNER_H
#define HOLDFAST_NODE_OS_OWNER_H

#include "protocol/base/err.h"

#include <sys/types.h>

struct owner {
    uid_t uid;
    gid_t gid;
};

/* Finds the user who controls an existing path: its owner, or for a file of root the owner of a
 * directory above it. Two cases are refused, because they would let a user choose whose privileges
 * are used: that user's symbolic link to something of another user, and a directory of root inside
 * that user's directory. A failure also sets errno. */
[[nodiscard]] int owner_find(const char *path, struct owner *owner, struct errmsg *em);

/* Becomes that user irreversibly, with the user's groups. The user can neither trace the process
 * nor read its memory, and programs that it starts do not inherit root's environment. */
[[nodiscard]] int owner_become(struct owner owner, struct errmsg *em);
/* owner_find and owner_become */
[[nodiscard]] int owner_become_of(const char *path, struct errmsg *em);

/* The user as whom root reads an archive. It has no entry in the user database, so that it owns no
 * file, and no other process can trace a downloader and learn the archive's key. The result is the
 * present user if that is not root, or if a user namespace or a missing capability prevents the
 * change. */
struct owner owner_of_downloaders(void);
/* Returns the unprivileged user for the vendors' programs that open a backup. It is separate from
 * owner_of_downloaders, because the downloaders have the archive's key. */
struct owner owner_of_sandbox(void);

/* Has that user's privileges until the end of the block. This is only for commands that need root
 * again afterwards, for example to write to /etc. The end of the block preserves errno. */
#define AS_OWNER(owner) \
    __attribute__((cleanup(owner_end_block), unused)) bool was_root = owner_begin_block(owner)
[[nodiscard]] bool owner_begin_block(struct owner owner);
void owner_end_block(const bool *was_root);

/* Opens a configuration file for reading, which has to happen before it is known whom to become.
 * A link that owner_find refuses is followed with the privileges of the link's owner. `owner` may
 * be NULL. Returns -1 with errno on failure. */
[[nodiscard]] int owner_open(const char *path, struct owner *owner);

#endif
