/* handler.h: what the dispatcher offers to the handlers of statements. Each folder declares its own
 * handlers in its handlers.h. node/sql/sql_call.h describes struct sql_call, which is one run of
 * one statement. */
#ifndef HOLDFAST_NODE_ADMIN_HANDLER_H
#define HOLDFAST_NODE_ADMIN_HANDLER_H

#include "node/admin/control.h"
#include "node/admin/sql.h"
#include "node/sql/sql_call.h"

#include <string.h>

/* Sets of roles. An account needs one role of the set to run the statement. 0: every client that is
 * logged in may run it. */
#define SQL_ANYBODY 0u
#define SQL_REPLICA (ROLE_REPLICA | ROLE_MONITOR | ROLE_ADMIN)
/* these accounts may read the rows of tables, because they may read the binlog */
#define SQL_READER (ROLE_REPLICA | ROLE_ADMIN)
#define SQL_MONITOR (ROLE_MONITOR | ROLE_ADMIN)
#define SQL_ADMIN ((uint32_t)ROLE_ADMIN)
#define SQL_ALL_ROLES \
    (ROLE_REPLICA | ROLE_MONITOR | ROLE_ADMIN) /* an admin may do what a gate may */

enum sql_where {
    ON_WORKER,
    ON_LOOP,
    ON_EITHER, /* runs on the worker; runs again on the loop if the handler has set needs_loop */
    /* the loop sends all names and values, and the worker selects the rows that the statement
     * wants */
    ON_BOTH,
    /* may be added to one of the others: the loop that runs the statement must be the leader's.
     * Only the leader changes the replicated state and is connected to the source. */
    AT_LEADER = 4,
    ON_LEADER = ON_LOOP | AT_LEADER,
    /* may be added, too: other words may follow the statement, although HELP shows none */
    MORE_WORDS = 8,
    /* May be added, too: an account that is limited to tables may run it, if it has the role. Other
     * statements that need a role are refused. They could show events, or quote rows in the error
     * of a replica. */
    IF_LIMITED = 16,
    /* may be added, too: the leader may step down before it replies (node/admin/forward.c) */
    MOVES_LEADER = 32,
    /* May be added, too: our own programs repeat the statement to report their progress. The audit
     * trail only counts the repetitions (node/admin/audit_trail.h). */
    ROUTINE = 64,
    /* may be added, too: the answer has rows, statements or hashes, so the audit trail records it
     */
    READS_DATA = 128
};
#define ON_WHICH(where) ((where) & 3) /* removes what may be added */

struct sql_call;

/* one row of the table of statements */
struct sql_row {
    /* the words that the statement begins with: "SHOW [GLOBAL|SESSION] STATUS" */
    const char *words;
    /* The remaining syntax, for HELP. If it is empty, the handler runs only if the statement ends
     * here, except with MORE_WORDS. */
    const char *rest;
    uint32_t roles;
    enum sql_where where;
    void (*run)(struct sql_call *call);
    const char *help;
    const char *example;
};

/* Everything that the dispatcher knows about particular statements. node/statements.c fills it. */
struct sql_language {
    const struct sql_row *rows;
    size_t n_rows;
    const struct sql_names *names; /* the variables and functions of expressions */
    /* On the loop: returns the value that a worker has asked for (sql_ask). The caller frees it.
     * NULL: the name is unknown. */
    char *(*tell)(struct sql_call *call, const char *name);
};

/* Handlers on the loop call this if their reply must contain everything that was committed before
 * the statement came. The statement then runs again when this node has applied all of that
 * (node/admin/sql_run.c). If no majority confirms that, the reply gets a warning. */
static inline void sql_wants_current(const struct sql_call *call)
{
    call->request->wants_current = true;
}

/* The same for a reply that says what the cluster holds. Nobody reads the warnings of such a
 * statement, so it fails instead, after waiting long enough for an election. */
static inline void sql_needs_current(const struct sql_call *call)
{
    call->request->wants_current = call->request->needs_current = true;
}

/* Values that a handler on a worker can ask the loop for. It can also ask for a variable, by its
 * name. */
#define SQL_HELD "held" /* the GTIDs that this node holds now, even if other nodes hold more */
/* where the newest binlog file ends: "FILE:POSITION", a blank, and MariaDB's GTID position there */
#define SQL_LOG_END "log end"
/* Has no value. Asking for it makes the statement wait until this node has everything that was
 * committed before the statement came. */
#define SQL_CURRENT "current"
#define SQL_CONFIRMED "confirmed" /* the same with sql_needs_current */
/* Asks for a value that only the loop knows. Returns NULL if the loop has not sent it yet. Then the
 * handler must return. The statement runs again from its beginning when the loop has sent the value
 * (session->loop_values). */
const char *sql_ask(struct sql_call *call, const char *name);
/* For a handler on a worker whose iterator has returned `rv`. True: the file is not ready, and the
 * handler must return. The statement runs again in a moment, or has failed after some seconds. */
bool sql_waits_for_file(struct sql_call *call, int rv, const struct errmsg *em);

/* ---- helpers of several handlers ---- */

/* For a handler that serves several statements: does `word` occur in the keywords that the running
 * statement begins with (sql_row.words)? */
static inline bool sql_row_has(const struct sql_call *call, const char *word)
{
    return strstr(call->row->words, word) != nullptr;
}
/* Returns the names of the privileges that give these roles, for messages. An account needs only
 * one of them. */
const char *sql_needed(uint32_t roles);
/* Returns false, with error 1227, if the session has none of these roles. */
bool sql_require_role(struct sql_call *call, uint32_t roles);
/* True: a majority has confirmed that this node is up to date. False: the handler must return; the
 * statement has failed, or will run again when the confirmation has come. */
bool sql_majority_confirms(struct sql_call *call);
/* Reads a string with the HOST or HOST:PORT of a database server. */
bool sql_read_server_address(struct sql_call *call, struct env_addr *addr);
/* Changes the replicated state, and replies when the change is committed: see control_change. */
void sql_propose(struct sql_call *call, control_build *build, const void *what, size_t n);
/* Reads the next token, a string, into `to`. If it is too long, the error names `option`. */
bool sql_read_text(struct sql_call *call, const char *option, char *to, size_t size);
/* The same for a string that is no secret: see sql_disclose. */
bool sql_read_public(struct sql_call *call, const char *option, char *to, size_t size);
constexpr int SQL_TIME_SIZE = 32;
/* Reads "2026-11-21 03:12:07" as UTC. *time: seconds since 1970. */
[[nodiscard]] bool sql_read_time(const char *text, uint32_t *time);
/* Writes a time as 2026-11-21T03:12:07Z, or "" for 0. */
void sql_time_text(struct wall_time wall, char text[SQL_TIME_SIZE]);

#endif
