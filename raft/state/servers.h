/* servers.h: the database servers that the cluster knows, and the state of each.
 *
 * A server becomes known when a command protects, moves or promotes it, or when its gate asks. It
 * has a struct record_server, and a struct record_check for each check that it has failed. Its
 * status changes only by the events of protocol/policy/server_state.h.
 *
 * The records are part of the replicated state (state.h). The functions do no I/O. Pointers are
 * valid until the next entry is applied. */
#ifndef HOLDFAST_RAFT_STATE_SERVERS_H
#define HOLDFAST_RAFT_STATE_SERVERS_H

#include "protocol/policy/decisions.h"
#include "raft/state/mode.h"
#include "raft/state/state.h"

/* Returns a copy of a server's record. If there is none, only its server_id is set. */
struct record_server servers_get(const struct state *s, uint32_t server_id);
struct server_status servers_status(const struct state *s, uint32_t server_id);
bool servers_has_gate(const struct state *s, uint32_t server_id);
/* Gives one server after the other. Begin with *at = 0. NULL: there are no more. */
const struct record_server *servers_next(const struct state *s, size_t *at);

/* The server_id of the source, also if it is dead. 0: none has been followed. */
uint32_t servers_source_id(const struct state *s);
enum server_role servers_role(const struct state *s, uint32_t server_id);

struct record_durability servers_durability(const struct state *s, uint32_t server_id);
/* Has the server at the source's address lost unsynced writes? It then counts as dead. */
bool servers_source_is_unrecovered(const struct state *s);

struct barrier servers_barrier(const struct state *s, uint32_t server_id);
/* Is the source's barrier proven? No commit can then return without the cluster, whatever happens
 * to semi-sync. */
bool servers_source_has_barrier(const struct state *s);

enum rejoining_by servers_rejoining(const struct state *s, const struct record_server *server);
bool servers_forbids_writes(const struct state *s, const struct record_server *server);
/* What people call a server: its address, or "server_id N" if the cluster knows none. */
struct server_name {
    char text[MEMBER_ADDRESS_SIZE];
};
struct server_name servers_name(const struct state *s, uint32_t server_id);
/* Is there an unacknowledged ALARM_LOCAL_WRITE for the server with this address? */
bool servers_has_write_alarm(const struct state *s, const char *address);
/* Can `cut` (see struct source_change) be the unacknowledged tail of this replaced server? */
bool servers_cut_is_plausible(const struct state *s, uint32_t server_id, const char *cut);

/* The failover account. NULL: the cluster has none. */
const struct record_failover_account *servers_account(const struct state *s);
/* The source's settings with the login of that account. source_password reads its password. */
struct source_settings servers_login(const struct state *s,
                                     const struct record_failover_account *account);

/* The argument is the name of the account. */
#define SERVERS_PASSWORD_IS_LOST \
    "the password of %s was encrypted with a different [raft] secret_file; run holdfast rotate accounts"

/* A check that a server failed when it was last asked. */
struct failed_check {
    struct record_server server;
    const struct check_row *row;
    const struct check_findings *found;
};

struct finding_text failed_check_text(const struct failed_check *failed);

/* Gives one after the other. Begin with *at = 0. Leaves out servers that were removed, and
 * checks that are waived or do not apply to a server's present role. */
[[nodiscard]] bool servers_next_failed(const struct state *s, size_t *at,
                                       struct failed_check *failed);
bool servers_source_has_thread_pool(const struct state *s);
/* decide_promotion with the stored checks. */
enum fitness servers_fitness(const struct state *s, uint32_t server_id);
enum fitness servers_fitness_despite(const struct state *s, uint32_t server_id,
                                     enum check_id ignored);
/* Says why servers_fitness is not FIT_NOW. */
struct finding_text servers_unfitness_text(const struct state *s, uint32_t server_id);
/* Its promotion_rank as of the last check; 0: it is no candidate, or not ready. */
uint64_t servers_rank(const struct state *s, const struct record_server *server);

/* ---- changes ---- */

/* May an entry for this server be proposed? If a new server makes the list too long, its entry
 * drops the oldest removed server that has no marks. */
bool servers_have_room(const struct state *s, uint32_t server_id);
/* Writes the entry. False: one of its events is illegal. */
[[nodiscard]] bool servers_put_entry(const struct state *s, const struct entry_server *e,
                                     struct buf *entry);

/* The rest is only for the code that applies entries. */
[[nodiscard]] int servers_apply(struct state *s, struct cur *body, int *status);
/* May a RECORD entry store this? It must not change the status. */
bool servers_may_store(const struct state *s, const struct record_server *server);
void servers_set(struct state *s, const struct record_server *server, struct server_status status);

#endif
