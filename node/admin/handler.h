/* handler.h: for node/admin and node/compat: what the handlers of statements use, and what the
 * files sql_*.c give each other. node/sql/sql_call.h describes struct sql_call, which is one run of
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
    IF_LIMITED = 16
};
#define ON_WHICH(where) ((where)&3) /* removes what may be added */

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

/* *rows gets the table of all statements. Returns the number of its rows. */
size_t sql_rows(const struct sql_row **rows);

/* Handlers on the loop call this if their reply must contain everything that was committed before
 * the statement came. The statement then runs again when this node has applied all of that
 * (node/admin/sql_run.c). */
static inline void sql_wants_current(const struct sql_call *call)
{
    call->request->wants_current = true;
}

/* Values that a handler on a worker can ask the loop for. It can also ask for a variable, by its
 * name. */
#define SQL_HELD "held" /* the GTIDs that this node holds now, even if other nodes hold more */
/* where the newest binlog file ends: "FILE:POSITION", a blank, and MariaDB's GTID position there */
#define SQL_LOG_END "log end"
/* Has no value. Asking for it makes the statement wait until this node has everything that was
 * committed before the statement came. */
#define SQL_CURRENT "current"
/* Asks for a value that only the loop knows. Returns NULL if the loop has not sent it yet. Then the
 * handler must return. The statement runs again from its beginning when the loop has sent the value
 * (session->loop_values). */
const char *sql_ask(struct sql_call *call, const char *name);
/* For a handler on a worker whose reader has returned `rv`. True: the file is not ready, and the
 * handler must return. The statement runs again in a moment, or has failed after some seconds. */
bool sql_waits_for_file(struct sql_call *call, int rv, const struct errmsg *em);
/* The loop adds a value with this name to an error if the binlog may contain the columns of a
 * table. The value is a SELECT that the worker can answer from the binlog. */
#define SQL_COLUMNS "columns"

/* ---- node/compat/variables.c: system variables ---- */

struct sql_variable;

const struct sql_variable *sql_variable_find(const struct sql_call *call, const char *name);
extern const struct sql_names SQL_NAMES; /* gives expressions all variables and functions */
bool sql_function(struct sql_call *call, const char *name, struct sql_value *args, size_t n,
                  struct sql_value *value);
/* Called on the loop: returns the value that a statement on a worker has asked for (sql_ask). The
 * caller frees the result. NULL: the variable is unknown. */
char *sql_variable_tell(struct sql_call *call, const char *name);
/* Does a variable with this name exist that is not a cluster setting? */
bool sql_variable_find_fixed(const char *name);
bool sql_variable_settable(const struct sql_variable *variable);

/* Does SET name a cluster setting next? Then sql_set_setting handles the statement
 * (sql_settings.c). */
bool sql_names_setting(const struct sql_call *call);
void sql_set_setting(struct sql_call *call);

/* Does the SELECT read from INFORMATION_SCHEMA? Then sql_select_schema handles it
 * (node/compat/schema_select.c). */
bool sql_names_schema(const struct sql_call *call);
void sql_select_schema(struct sql_call *call);
/* On the loop: sends the query that a worker has left in the statement to the source, and replies
 * (node/compat/schema_ask.c). */
void sql_ask_source(struct sql_request *request);
/* sql_asks_columns: does the SELECT ask only for the columns of one table? The binlog may have
 * them, too. sql_columns_of_binlog looks there, on the worker, and returns false if it finds
 * nothing (node/compat/schema_from_binlog.c). For both, the next token is the one after SELECT. */
bool sql_asks_columns(struct sql_call *call);
bool sql_columns_of_binlog(struct sql_call *call);

/* node/compat/tool_guards.c. True: the statement would mislead a tool, and has got an error. */
bool sql_guard_select(struct sql_call *call);
bool sql_guard_set(struct sql_call *call, const char *name); /* `name`: a session variable */

/* ---- helpers of several handlers ---- */

/* For a handler that serves several statements: does `word` occur in the keywords that the running
 * statement begins with (sql_row.words)? */
static inline bool sql_row_has(const struct sql_call *call, const char *word)
{
    return strstr(call->row->words, word) != NULL;
}
/* Returns the names of the privileges that give these roles, for messages. An account needs only
 * one of them. */
const char *sql_needed(uint32_t roles);
/* Returns false, with error 1227, if the session has none of these roles. */
bool sql_require_role(struct sql_call *call, uint32_t roles);
/* True: a majority has confirmed that this node is up to date. False: the handler must return; the
 * statement has failed, or will run again when the confirmation has come. */
bool sql_majority_confirms(struct sql_call *call);
/* sql_verification.c: appends the cells for these columns. */
#define VERIFICATION_COLUMNS "Verification #Verified_seconds_ago #Verify_percent"
void sql_put_verification(struct table *table, const struct control *control, uint32_t server_id);
/* Adds a cell: why a server that has lost writes may have commits that the cluster lacks. */
void sql_put_doubt(struct table *table, const struct control *control, uint32_t server_id);
/* Reads a string with the HOST or HOST:PORT of a database server. */
bool sql_read_server_address(struct sql_call *call, struct env_addr *addr);
/* Changes the replicated state, and replies when the change is committed: see control_change. */
void sql_propose(struct sql_call *call, control_build *build, const void *what, size_t n);
/* Reads the next token, a string, into `to`. If it is too long, the error names `option`. */
bool sql_read_text(struct sql_call *call, const char *option, char *to, size_t size);
/* Logs in to the source with `settings`. After a success, or if the source cannot be reached, it
 * calls control_change with build, what and n. `addr` NULL: the address of the source. */
void sql_try_login(struct sql_call *call, const struct source_settings *settings,
                   const struct env_addr *addr, control_build *build, const void *what, size_t n);
/* Logs in to a server with the cluster's account, and replies whether that has worked. */
void sql_try_login_at(struct sql_call *call, const struct env_addr *addr);
/* Logs in to a server, and replies whether a session there holds this lock of GET_LOCK. `addr`
 * NULL: the source. */
void sql_find_lock(struct sql_call *call, const struct source_settings *settings,
                   const struct env_addr *addr, const char *lock);
enum { SQL_TIME_SIZE = 32 };
/* Reads "2026-11-21 03:12:07" as UTC. *time: seconds since 1970. */
bool sql_read_time(const char *text, uint32_t *time);
/* Writes a time in microseconds since 1970 as 2026-11-21T03:12:07Z, or "" for 0. */
void sql_time_text(uint64_t wall, char text[SQL_TIME_SIZE]);

/* Asks the other members whether a client that this node has refused reads from one of them now.
 * Such a client is no longer listed as refused (sql_replicas.c). */
void replicas_forget_refused(struct control *control);

/* On the leader: does it follow its source without trouble, or has it none? (sql_drain.c) */
bool sql_source_is_calm(const struct control *control);

/* sql_backup_external.c. After a failure, `reply` has the error. The caller frees the set. */
bool sql_archive_is_running(const struct state *state, struct reply *reply);
struct gtid_set *sql_parse_backup_gtids(const struct state *state, const char *text,
                                        struct reply *reply);
/* Finds the file at which a server with these GTIDs begins. Fails if a gap follows. */
bool sql_find_file_after(const struct state *state, struct gtid_set *gtids,
                         struct filelist_file *file, struct reply *reply);

/* Makes the rows of SHOW STATUS. */
struct table *sql_status_table(struct sql_call *call);

/* ---- handlers ---- */

/* clang-format off */
#define SQL_HANDLERS(X) \
    X(help) X(nothing) X(refuse_lock) X(do) X(select) X(set) X(use) \
    X(show_variables) X(show_warnings) X(show_count) X(show_nothing) X(show_columns) X(show_index) X(show_create_table) \
    X(show_databases) X(show_tables) X(show_status) X(show_metrics) X(show_members) X(show_replica_status) \
    X(show_log_status) X(show_all_slaves) X(show_named_slave) X(show_logs) \
    X(show_replicas) X(show_cluster_replicas) X(show_processlist) \
    X(show_grants) X(show_users) X(show_settings) X(purge_logs) X(show_create_user) \
    X(set_password) X(rename_user) X(flush_logs) X(kill) X(change_source) X(run_replica) X(reset_replica) X(create_user) X(alter_user) X(drop_user) X(grant) X(revoke) \
    X(check_source) X(release_source) X(check_logs) X(show_all_logs) X(show_events) \
    X(show_problems) X(show_alarms) X(acknowledge_alarm) X(report_loss) X(transfer_leader) X(flush_status) \
    X(show_cut_rows) X(alter_cut_rows) X(show_tokens) X(create_token) X(use_token) X(drop_token) X(expect_member) \
    X(change_member) X(show_source_changes) X(show_source) X(alter_source_change) X(check_login) X(start_drill) \
    X(show_verification) X(alter_verification) \
    X(show_servers) X(show_durability) X(alter_durability) X(show_checks) X(alter_server) X(show_source_events) X(alter_source_events) \
    X(alter_failover_account) X(drop_failover_account) X(check_failover_account) X(check_server) \
    X(show_login_policy) X(report_login) X(trust_server) X(check_filtered) X(show_certificates) X(show_restore) \
    X(show_archive) X(show_archive_files) X(show_archive_members) X(report_archive) X(report_trial) \
    X(alter_archive) X(alter_trial) X(keep_backup) X(forget_backup) \
    X(show_base_backups) X(show_backup_id) X(check_archived) X(alter_backup) \
    X(show_nodes) X(show_topology) X(report_replica) X(report_progress) X(show_purged) X(show_start) \
    X(show_holds) X(release_hold) X(note_release) X(drain_node) X(show_readiness) X(accept_loss)
/* clang-format on */

#define SQL_HANDLER(name) void sql_##name(struct sql_call *call);
SQL_HANDLERS(SQL_HANDLER)
#undef SQL_HANDLER

#endif
