/* login_policy.h: where the cluster's passwords may be used, and which keys may get them. The
 * node's own connections ask here directly, and commands with SHOW LOGIN POLICY. On the loop only.
 */
#ifndef HOLDFAST_NODE_SOURCE_LOGIN_POLICY_H
#define HOLDFAST_NODE_SOURCE_LOGIN_POLICY_H

#include "raft/cluster.h"
#include "raft/state/pins.h"

/* Has an administrator stored this address: as the source's, or as that of a known server? */
bool login_policy_knows(const struct state *state, const char *address);
/* `reports`: the caller will pass the key that it sees to login_policy_note. */
struct key_trust login_policy_trust(const struct cluster *cluster, const char *user,
                                    const struct env_addr *addr, bool reports);
/* Pins the key of a first contact, or raises the alarm for a changed key. */
void login_policy_note(struct env *loop, struct cluster *cluster, const struct env_addr *addr,
                       const struct server_key *key, bool may_pin);

/* Any database account may call GET_LOCK. So the name of each lock on which Holdfast relies has a
 * secret part, which this function derives for a purpose. */
void login_policy_lock_secret(const struct cluster *cluster, const char *purpose,
                              char secret[SEAL_WORD_SIZE]);

#endif
