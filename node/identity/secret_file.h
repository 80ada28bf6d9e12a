/* secret_file.h: the file with the members' secret, [raft] secret_file.
 *
 * Usually the whole file is the secret. During a rotation a second one follows it:
 *
 *     OLD                  NEW                     NEW
 *     next = NEW     ->    previous = OLD    ->
 *
 * A node connects and encrypts with the first, and accepts both. So the members can take each step
 * in any order, as long as all have taken the one before. The functions block. */
#ifndef HOLDFAST_NODE_IDENTITY_SECRET_FILE_H
#define HOLDFAST_NODE_IDENTITY_SECRET_FILE_H

#include "node/admin/config.h"

constexpr int MEMBER_SECRET_MAX = 1 << 20; /* bytes of the file */

/* Points into the text of the file. */
struct secret_file {
    struct span current, other; /* other.len 0: no rotation is under way */
    bool other_is_previous;
};

/* Appends the text of the file to `text`, without the white space at its end. */
[[nodiscard]] int secret_file_read(struct env *env, const char *path, struct buf *text,
                                   struct secret_file *file, struct errmsg *em);
/* `ports` are those of this cluster's members. A file that another cluster on this machine reads
 * too is refused. */
[[nodiscard]] int secret_file_write(struct env *env, const struct config *config,
                                    const struct secret_file *file,
                                    const uint16_t ports[CLUSTER_MEMBERS_MAX], struct errmsg *em);

#endif
