/* sql_session.h: the part of a client's session that statements use, one statement, and the request
 * that takes it to the loop.
 *
 * A statement runs on the session's worker. If it needs the loop, it is copied and sent there as a
 * struct sql_request. */
#ifndef HOLDFAST_NODE_SQL_SQL_SESSION_H
#define HOLDFAST_NODE_SQL_SQL_SESSION_H

#include "node/sql/sql_lex.h"
#include "node/sql/table.h"
#include "node/sql/view.h"

#include "protocol/admin/limits.h"
#include "protocol/base/env.h"
#include "protocol/binlog/pattern.h"
#include "storage/store.h"

struct control;
struct sql_language;
struct sql_row;
struct sql_statement;
struct store_sub;

constexpr int SQL_VARS_MAX = 64; /* maximum number of user variables of one session */

/* The user variables of one session (SET @x = ...). Names have no @, and their case is ignored.
 * sql_vars_get returns NULL for a variable that is not set. */
struct sql_vars;
struct sql_vars *sql_vars_new(void);
struct sql_vars *sql_vars_copy(const struct sql_vars *vars);
void sql_vars_free(struct sql_vars *vars);
const char *sql_vars_get(const struct sql_vars *vars, const char *name);
/* A NULL pointer stores the SQL value NULL. Returns 0 or E_TOOBIG. */
[[nodiscard]] int sql_vars_set(struct sql_vars *vars, const char *name, const char *value);
/* Sets the maximum size of all values together; SQL_TEXT_MAX at first. */
void sql_vars_allow(struct sql_vars *vars, size_t bytes);
size_t sql_vars_bytes(const struct sql_vars *vars); /* accepts NULL */
/* Returns the name of variable number i, counted from 0. NULL: there are not so many. */
const char *sql_vars_name(const struct sql_vars *vars, size_t i);

/* The system user of the service holdfast-watch. The local socket admits it with ROLE_MONITOR and
 * ROLE_WATCH, which adds one form of SHOW BINLOG EVENTS. No account has that role. */
#define WATCH_USER "holdfast-watch"
constexpr int ROLE_WATCH = 1 << 30;

/* The position of the database server from which a session reads a snapshot: see
 * node/serve/relay.h. */
struct sql_position {
    char *gtids;
    char file[STORE_PUBLIC_NAME_SIZE];
    uint64_t offset;
};

/* The state that a statement may use on the worker. The session owns all of it. */
struct sql_session {
    struct env *env;
    struct store_sub *files; /* the committed binlog files; NULL: there is no access to them here */
    const struct view *view;
    struct sql_vars *vars;
    const struct sql_position *position; /* shown instead of the node's own; NULL: there is none */
    uint32_t connection_id;
    char user[97];
    char host[256];                    /* the client's address; "localhost" for the local socket */
    char account_host[USER_HOST_SIZE]; /* the account is 'user'@'account_host' */
    /* the local socket has admitted the client by its uid, or it is the node itself; no account */
    bool by_socket;
    struct audit_author author; /* read it with sql_session_author */
    bool greeted_without_files; /* so the version in the greeting was made up */
    bool autocommit_off;        /* it is only reported back: MariaDB's driver relies on that */
    bool skips_replication;     /* MariaDB: its dump leaves out the events with that flag */
    bool is_percona_toolkit;    /* the client seems to be: see node/compat/tool_refusals.c */
    /* values that the loop has sent for the statement that runs now; NULL: none */
    const struct sql_vars *loop_values;
    /* time at which the statement stops waiting for transactions (node/admin/sql_run.c); 0: it has
     * not begun to wait */
    struct instant wait_until;
    uint32_t roles;           /* ROLE_* bits; root on the local socket has all of them */
    struct reply_note *notes; /* notes of the last statement, for SHOW WARNINGS; NULL: none */
    size_t n_notes;
    char db[65];             /* the default database, or "" */
    const char *tls_version; /* NULL: the connection is not encrypted */
    const char *tls_cipher;
};

enum sql_outcome {
    SQL_DONE, /* *reply is complete */
    /* *statement has to go to the loop (node/admin/control.h). The caller owns it now. */
    SQL_LOOP
};

/* Keeps the notes of a reply for the next SHOW WARNINGS. An error counts as a note. The worker
 * calls this with every reply to a statement, before it frees the reply. */
void sql_session_noted(struct sql_session *session, struct reply *reply);
void sql_session_free(struct sql_session *session); /* frees its variables and notes */

/* The tables that the session's account may see. `patterns` is NULL if it is not limited, and
 * belongs to session->view otherwise. */
struct table_list sql_session_tables(const struct sql_session *session);

/* Who the audit trail names for the session's statements. */
struct audit_author sql_session_author(const struct sql_session *session);
/* For the log: "account=ops@% address=10.0.0.7 node=2 origin=admin". */
struct author_text {
    char text[400];
};
struct author_text sql_author_text(const struct audit_author *author);

/* For a statement that another member runs for a client of this node. sql_session_put writes the
 * client's account. On the other member, sql_session_read looks up the roles of this account in
 * session->view. Only if there is no account (by_socket), it takes the roles that were sent. */
void sql_session_put(const struct sql_session *session, struct buf *b);
/* Also reads session->author, if audit_author_put has appended it. */
void sql_session_read(struct sql_session *session, struct cur *c);

void sql_put_name(struct buf *b, const char *name); /* puts the name in backquotes */

/* ---- one statement ---- */

/* A parsed statement. It may be passed from the worker to the loop. */
struct sql_statement {
    const struct sql_language *language;
    const struct sql_row *row;
    size_t begins_at, at; /* index of the first token of row->words, and of the one after them */
    bool is_audited;      /* the audit trail of this node has nothing more to record about it */
    char *text;
    size_t n;
    struct sql_tokens tokens;
    /* a copy for the loop, with its own variables and its own reference to the view */
    struct sql_session session;
    struct view *view;
    /* The names of the values that the worker needs from the loop. If this is set, the loop does
     * not run the statement, but sends these values back. */
    struct sql_vars *asks;
    /* The loop sends the values when this node holds this GTID, or at session.wait_until. If the
     * GTID is unset (it has no flavour), the loop sends them at once. */
    struct gtid awaited;
    /* For sql_waits_for_file: the loop sends the values no sooner than `again_at`. */
    struct instant waits_since, again_at;
};

/* Copies everything that the loop needs of the session. */
void sql_statement_take_session(struct sql_statement *statement, const struct sql_session *session);
void sql_statement_free(struct sql_statement *statement); /* accepts NULL */

/* Splits a text at its semicolons. Returns the number of statements, and the end of each in *ends,
 * which the caller frees. *ends is NULL if there is only one. A text that sql_lex cannot read
 * counts as one statement. */
size_t sql_split(const char *text, size_t n, size_t **ends);

/* ---- the request that takes it to the loop ---- */

/* The session's worker owns the request until control_submit. Then the loop owns it, until done()
 * runs on the worker. */
struct sql_request {
    struct env_msg msg;
    struct control *control;
    struct env *worker;
    struct sql_statement *statement; /* the loop frees it when it has the reply */
    uint32_t connection_id;
    bool is_forwarded; /* by another member */
    /* the reply must contain everything that was committed before the statement came: see
     * sql_wants_current */
    bool wants_current;
    bool needs_current; /* the statement fails otherwise: see sql_needs_current */
    unsigned failed_reads;
    /* Result of the wait for wants_current. 0: no result yet; 1: this node is up to date; E_...: it
     * did not catch up in time. */
    int current;
    /* for ALTER CLUSTER LEADER, see node/admin/members/sql_cluster.c: the old leader, and the time
     * limit; both 0 at first */
    struct {
        uint64_t from;
        struct instant until;
    } move;
    struct reply reply;
    /* Runs on `worker` and frees the request. It is never called inside control_submit. If `worker`
     * is the loop itself, done() is called by the function that made the reply, so it must not
     * close anything. */
    void (*done)(struct sql_request *request);
    void *owner;
};

#endif
