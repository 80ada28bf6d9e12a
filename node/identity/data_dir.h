/* data_dir.h: makes sure that only one process uses a data directory, and that it belongs to the
 * right node. */
#ifndef HOLDFAST_NODE_IDENTITY_DATA_DIR_H
#define HOLDFAST_NODE_IDENTITY_DATA_DIR_H

#include "protocol/base/env.h"
#include "protocol/base/err.h"
#include "protocol/binlog/gtid.h"

/* Copies the name of the directory that contains `path`. */
void parent_directory(const char *path, char *parent, size_t size);

/* Locks the directory. The lock lasts until the returned descriptor is closed or the process ends.
 * `make`: makes the directory if it does not exist, and syncs its parent. Returns a negative code
 * after an error. */
[[nodiscard]] int data_dir_lock(const char *dir, bool make, struct errmsg *em);

/* ---- the node that the directory belongs to ---- */

/* The content of the file `node` in the data directory. It is made at the first start, and the
 * program never changes it. */
struct identity {
    uint64_t node_id;
    /* A random 48-bit number that tells this data directory from earlier and later ones of the same
     * member. The cluster puts a counter into the upper 16 bits of its own copy. */
    uint64_t incarnation;
    char server_uuid[UUID_TEXT_SIZE]; /* shown to replicas */
    uint32_t server_id;
};

/* Reads the file, or makes it if it does not exist. E_INVALID: the directory belongs to a node with
 * another id. */
[[nodiscard]] int identity_open(struct env *env, const char *data_dir, uint64_t node_id,
                                struct identity *identity, struct errmsg *em);

/* Reads the file. Before the call, set identity->node_id to the id that the directory must have, or
 * to 0 for any. E_NOTFOUND: there is no such file. E_INVALID: the directory belongs to another
 * node. */
[[nodiscard]] int identity_read(struct env *env, const char *data_dir, struct identity *identity,
                                struct errmsg *em);

#endif
