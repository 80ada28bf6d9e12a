/* login_policy.h: where the cluster's passwords may be used, and which keys may get them. The
 * node's own connections ask here directly, and commands with SHOW LOGIN POLICY. On the loop only.
 */
#ifndef HOLDFAST_NODE_SOURCE_LOGIN_POLICY_H
#define HOLDFAST_NODE_SOURCE_LOGIN_POLICY_H

#include "raft/cluster.h"
#include "raft/state/credentials.h"
#include "raft/state/pins.h"

/* Has an administrator stored this address: as the source's, or as that of a known server? */
bool login_policy_knows(const struct state *state, const char *address);
bool login_policy_is_source(const struct state *state, const char *address);
/* Gives each address of the source, and then those of the other known servers. */
struct login_cursor {
    size_t source, server; /* begin with 0 */
};
[[nodiscard]] bool login_policy_next_address(const struct state *state, struct login_cursor *at,
                                             char address[MEMBER_ADDRESS_SIZE]);

/* If the settings name one of Holdfast's own accounts, puts in the name and the password that the
 * server at this address has. A server without a credential may still have an account of that very
 * name, which all servers share. */
void login_policy_resolve(const struct state *state, const struct env_addr *addr,
                          struct source_settings *settings);
/* Returns the settings with which the nodes would use this account of a credential. */
struct source_settings login_policy_with(const struct state *state,
                                         const struct stored_login *login);
/* Does the cluster still store the password of a shared account? */
bool login_policy_has_shared_password(const struct state *state);

/* `reports`: the caller will pass the key that it sees to login_policy_note. */
struct key_trust login_policy_trust(const struct cluster *cluster, const char *user,
                                    const struct env_addr *addr, bool reports);
/* Pins the key of a first contact, or raises the alarm for a changed key. */
void login_policy_note(struct env *loop, struct cluster *cluster, const struct env_addr *addr,
                       const struct server_key *key, bool may_pin);

/* Any database account may call GET_LOCK. So the name of each lock on which Holdfast relies has a
 * secret part, which this function derives for a purpose. The names must not change when the
 * cluster's secret does, so the first rotation stores the key that they come from. */
void login_policy_lock_secret(const struct cluster *cluster, const char *purpose,
                              char secret[SEAL_WORD_SIZE]);

#endif
