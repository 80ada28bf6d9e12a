/* configuration.h: the list of members, which libraft calls a configuration. CHANGE entries,
 * snapshots and offers of snapshots contain it. They are read with our own checked cursor. Pure
 * functions. */
#ifndef HOLDFAST_RAFT_CONFIGURATION_H
#define HOLDFAST_RAFT_CONFIGURATION_H

#include "protocol/base/buf.h"
#include "protocol/base/cursor.h"

#include <raft.h>

constexpr int CONFIGURATION_MAX = 16;
constexpr int CONFIGURATION_ADDRESS = 336; /* max bytes of "host:port/incarnation", with its NUL */

/* Adds a member. E_MALFORMED: id, role or address is invalid, or another member has the id or the
 * address, or there are too many. */
[[nodiscard]] int configuration_add(struct raft_configuration *to, uint64_t id, const char *address,
                                    int role);

void configuration_copy(struct raft_configuration *to, const struct raft_configuration *from);

/* These write and read the members, in the format of snapshot files and of a leader's snapshot
 * messages. A role takes `role_size` bytes. The cursor becomes bad if a member is invalid. Close
 * `to` with raft_configuration_close in any case. */
void configuration_put(struct buf *b, const struct raft_configuration *from, size_t role_size);
void configuration_get(struct cur *c, struct raft_configuration *to, size_t role_size);

/* Reads the bytes of a CHANGE entry. E_MALFORMED: libraft cannot have written them, or there are no
 * members, or too many. */
[[nodiscard]] int configuration_decode(const void *data, size_t n,
                                       struct raft_configuration *configuration);
bool configuration_valid(const void *data, size_t n);

/* NULL: there is no such member */
const struct raft_server *configuration_find(const struct raft_configuration *configuration,
                                             uint64_t id);
size_t configuration_voters(const struct raft_configuration *configuration);

#endif
