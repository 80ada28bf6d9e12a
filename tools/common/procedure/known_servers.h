/* known_servers.h: reads and writes what the cluster knows of the database servers. struct
 * record_server in raft/state/records.h explains the fields. */
#ifndef HOLDFAST_TOOLS_COMMON_PROCEDURE_KNOWN_SERVERS_H
#define HOLDFAST_TOOLS_COMMON_PROCEDURE_KNOWN_SERVERS_H

#include "protocol/admin/feed.h"
#include "protocol/admin/limits.h"
#include "protocol/policy/durability.h"
#include "tools/common/procedure/server.h"

struct known_server {
    uint32_t server_id;
    char address[SERVER_NAME_SIZE];
    enum server_role role;
    struct server_status status;
    bool candidate, relaxed;
    enum sync_state durability;
    bool hook_is_pending; /* the failover hook has not announced the present source yet */
    enum leave_state leaving;
    uint32_t priority, version, max_user_connections;
    uint32_t unfinished; /* bits of enum unfinished_work */
    struct channel_notes channel;
    bool demotion_pending;
    uint64_t starts, checked_start;
    char refusal[400], accepted[SERVER_GTIDS_SIZE], compared[SERVER_GTIDS_SIZE],
        uuid[UUID_TEXT_SIZE];
    char differences[256];    /* the names of a few objects */
    bool differs_harmlessly;  /* such as by an account that only it has */
    bool has_conclusive_pass; /* see verification_has_conclusive_pass */
    bool lacks_guard; /* it has a gate, and its guard does not reach the node that has answered */
    enum volume_health volumes;
};

static inline bool known_server_has_gate(const struct known_server *k)
{
    return k->status.startup == STARTUP_GATE;
}

/* Reads all servers into r->servers. run_read_cluster does that, too. */
bool known_servers_read(struct run *r);
/* The same, if r->rows has the answer to SHOW SERVERS already. */
bool known_servers_take(struct run *r);
/* The same without a majority, so the list may be old. */
bool known_servers_read_local(struct run *r);
/* Asks for one server, which need not be known. An account with the role `gate` may do that. */
bool known_server_read(struct run *r, uint32_t server_id, struct known_server *k);
bool known_server_read_local(struct run *r, uint32_t server_id, struct known_server *k);
/* Reads one entry of r->servers again. Pointers into the list stay valid. */
bool known_server_refresh(struct run *r, uint32_t server_id);
/* The length of r->servers. The procedure must have read the list: only it knows whether a majority
 * is needed, and which facts have to be newer than the list. */
size_t known_servers_count(const struct run *r);
/* Returns a server of r->servers. If it is not known, only its server_id and its role are set. */
struct known_server known_server_find(const struct run *r, uint32_t server_id);
/* Returns the server of r->servers at an address that the operator has typed, or fails. */
const struct known_server *known_server_at(struct run *r, const char *address);
/* Returns another server of r->servers that has the server_uuid of `s`, as a copy of its data
 * directory does. NULL: none has. */
const struct known_server *known_server_with_same_uuid(const struct run *r, const struct server *s);
/* Fails if there is such a server. */
bool known_server_check_uuid(struct run *r, const struct server *s);
/* The role does not tell this during a source change, or without protection. */
bool known_server_is_source(struct run *r, const struct known_server *k);

/* Sends ALTER SERVER with these words, unless this is a dry run. It prints nothing: the statement
 * changes no server, and nobody would run it by hand. */
bool known_server_alter(struct run *r, uint32_t server_id, const char *fmt, ...) PRINTF_LIKE(3);
bool known_server_alter_text(struct run *r, uint32_t server_id, const char *words,
                             const char *text);
/* May a crash cost the server commits, because its own configuration stops InnoDB from syncing each
 * one? durability=cluster does not count: the gate recovers from such a crash. */
bool known_server_skips_syncs(struct run *r, struct server *s);
/* Stores that the server may lack rows, or that a comparison has found all of them. */
bool known_server_suspect(struct run *r, uint32_t server_id);
bool known_server_compared(struct run *r, uint32_t server_id);
/* Asks which bits of enum unfinished_work a server has; sets and clears some of them. */
uint32_t known_server_unfinished(struct run *r, uint32_t server_id);
bool known_server_mark(struct run *r, uint32_t server_id, uint32_t set, uint32_t clear);
/* Stores the unfinished work, the channel notes and the pending demotion of `k`, where they differ
 * from `old`, in one statement. */
bool known_server_store_marks(struct run *r, const struct known_server *old,
                              const struct known_server *k);
bool known_server_note_demotion(struct run *r, uint32_t server_id, bool is_pending);
bool known_server_has_bypassed_gate(struct run *r, struct server *s); /* at its present start */
/* Stores that the server has no gate any more, if it has started without it. */
void known_server_check_gate(struct run *r, struct server *s);
/* Stores that the server is as it should be since its last start. Fails if it has passed its gate
 * again since r->servers was read. Stores its address if none is known. */
bool known_server_checked(struct run *r, struct server *s);

/* Calls visit() for each named server; if there is none, for each known candidate. */
void known_candidates_each(struct run *r, struct server_list named,
                           void (*visit)(struct run *r, const char *address, void *arg), void *arg);

/* The mode in which this source is protected again after a release. */
enum mode known_servers_protected_mode(struct run *r, uint32_t source_id);

#endif
