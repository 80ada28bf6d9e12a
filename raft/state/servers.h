/* servers.h: the database servers that the cluster knows, and the role of each.
 *
 * A server becomes known when it is protected or prepared, when it takes part in a source change,
 * or when its gate asks. It has a struct record_server, and a struct record_check for each
 * condition that it has failed. Its role is not stored: it follows from the source changes.
 *
 * The records are part of the replicated state (state.h). The functions do no I/O. Pointers are
 * valid until the next entry is applied. */
#ifndef HOLDFAST_RAFT_STATE_SERVERS_H
#define HOLDFAST_RAFT_STATE_SERVERS_H

#include "protocol/policy/checks.h"
#include "raft/state/state.h"

/* Returns a copy of a server's record. If there is none, only its server_id is set. */
struct record_server servers_get(const struct state *s, uint32_t server_id);
void servers_set(struct state *s, const struct record_server *server);
/* Gives one server after the other. Begin with *at = 0. NULL: there are no more. */
const struct record_server *servers_next(const struct state *s, size_t *at);

/* The server_id of the source, also if it is dead. 0: none has been followed. */
uint32_t servers_source_id(const struct state *s);
enum server_role servers_role(const struct state *s, uint32_t server_id);

/* Can `cut` (see struct source_change) be the unacknowledged tail of this replaced server? */
bool servers_cut_is_plausible(const struct state *s, uint32_t server_id, const char *cut);

/* The failover account. NULL: the cluster has none. */
const struct record_failover_account *servers_account(const struct state *s);
/* The source's settings with the login of that account. source_password reads its password. */
struct source_settings servers_login(const struct state *s,
                                     const struct record_failover_account *account);

/* The argument is the name of the account. */
#define SERVERS_PASSWORD_IS_LOST \
    "the password of %s was encrypted with another [raft] secret_file; run holdfast source account --renew"

/* A condition that a server did not meet when it was last asked. */
struct failed_check {
    struct record_server server;
    const struct check_row *row;
    const char *text;
};

/* Gives one after the other. Begin with *at = 0. Leaves out servers that were removed, and
 * conditions that do not apply to a server's present role. */
bool servers_next_failed(const struct state *s, size_t *at, struct failed_check *failed);

#endif
