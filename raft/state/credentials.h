/* credentials.h: the accounts with which the nodes log in to each database server.
 *
 * A credential belongs to an address, and not to a server_id, because a server can claim any id.
 * Whoever answers at an address learns only the passwords that were made for that address.
 * node/source/login_policy.h chooses the credential for a login.
 *
 * The records are part of the replicated state (state.h). Pointers are valid until the next entry
 * is applied. */
#ifndef HOLDFAST_RAFT_STATE_CREDENTIALS_H
#define HOLDFAST_RAFT_STATE_CREDENTIALS_H

#include "raft/state/state.h"

/* NULL: no credential was made for this address. */
const struct record_credential *credentials_find(const struct state *s, const char *address);
/* Returns the next stored credential, or NULL after the last. Set *at to 0 for the first call. */
const struct record_credential *credentials_next(const struct state *s, size_t *at);

/* Only for the code that applies entries. A record without a server_id deletes the credential of
 * its address. Returns true if the address has a new replication account. */
bool credentials_apply(struct state *s, const struct record *record);

#endif
