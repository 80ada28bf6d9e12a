/* server.h: a database server as a procedure sees it: the connection, statements, its GTIDs, and
 * what it replicates from. Errors are recorded in the run (run.h).
 *
 * The procedure owns each struct server, and ends it with server_close. */
#ifndef HOLDFAST_TOOLS_COMMON_PROCEDURE_SERVER_H
#define HOLDFAST_TOOLS_COMMON_PROCEDURE_SERVER_H

#include "protocol/admin/limits.h"
#include "protocol/dialect/catalog.h"
#include "protocol/dialect/dialect.h"
#include "tools/common/procedure/run.h"

constexpr int SERVER_PORT = 3306;
constexpr int SERVER_NAME_SIZE = 300;
constexpr int SERVER_IDLE_S = 86400; /* wait_timeout of a new session */

#define GATE_LOCAL_USER "holdfast_gate" /* the account of a gate on its own server */
#define GATE_LOCAL_ACCOUNT "'" GATE_LOCAL_USER "'@'localhost'"

/* Servers that the operator has named, each as HOST or HOST:PORT. */
struct server_list {
    char *const *addresses;
    size_t n;
};

struct server {
    char name[SERVER_NAME_SIZE]; /* host:port */
    struct env_addr addr;
    struct conn *conn;     /* NULL: not connected, or the connection is lost */
    unsigned lock_wait_s;  /* lock_wait_timeout of the connection; 0: the server's default */
    unsigned nodes_missed; /* how many nodes it has failed to connect to in this run */
    unsigned extra_time;   /* seconds that are added to --timeout, for slow statements */
    /* A signal ends the wait for an answer, and the connection. For statements in a transaction,
     * which the server then rolls back. */
    bool stops_at_signal;
    bool is_private;        /* it runs only for this command, so its changes are not printed */
    enum tls_mode tls_mode; /* TLS_REQUIRED also if a pin requires it */
    struct dialect dialect;
    /* Which of the groups below were asked for on this connection, also without success. The others
     * are zero, which would read as "has no plugin" or "is not a replica". */
    bool asked_identity, asked_plugin, asked_replication;
    uint32_t server_id;        /* set by server_open and server_identify */
    char uuid[UUID_TEXT_SIZE]; /* set with server_id; MariaDB: "" */
    bool lacks_tls;    /* set by server_open: it cannot speak a version of TLS that nodes accept */
    bool locked;       /* this connection holds FLUSH TABLES WITH READ LOCK */
    bool was_followed; /* semi_sync_await_cluster has succeeded */
    bool has_lost_clients; /* demotion_end_sessions has run */
    /* If it is set, server_lock_quickly calls it with a second connection when the lock is late. */
    void (*unblock)(struct run *r, struct server *second);
    uint64_t claim_term; /* the Raft term in which a node's job has claimed it; 0: none has */

    /* set by server_find_plugin */
    const char *plugin; /* rpl_semi_sync_source or rpl_semi_sync_master; NULL: not installed */
    bool semi_sync_on;
    uint64_t semi_sync_timeout_ms;
    const char *acknowledges; /* the variable that makes it a semi-sync replica; NULL: it is not */

    /* set by server_look */
    bool read_only;
    struct gtid_set *has;     /* executed GTIDs; MariaDB: the state of the binlog */
    struct gtid_set *applied; /* MariaDB: gtid_slave_pos. MySQL: NULL */

    /* its state as a replica; set by server_look and server_look_at_replication */
    size_t channels; /* number of replication channels; 0: the server is not a replica */
    /* MySQL: a channel has a name, as always if there are several. Our statements name none. */
    bool has_named_channel;
    char source[SERVER_NAME_SIZE];
    uint32_t source_id; /* server_id of its source; 0: it has not connected since its start */
    char source_uuid[UUID_TEXT_SIZE];
    char io_error[500]; /* the last error of its connection to its source */
    unsigned io_errno;  /* its number */
    /* the error that stopped its replication, which does not continue by itself */
    char stop_error[500];
    struct gtid_set *received; /* GTIDs received from its source, applied or not; may be NULL */
    bool by_gtid;
    unsigned long delay;     /* it applies transactions this many seconds late, on purpose */
    bool running;            /* it is connected to its source, and applies what it gets */
    bool connected;          /* its receiver has logged in to its source */
    bool receives, applies;  /* its two replication threads run, connected or not */
    bool apply_failed;       /* stop_error is about a transaction that it cannot apply */
    bool filters;            /* it leaves out some databases or tables */
    bool has_until;          /* it was started with UNTIL */
    unsigned long behind;    /* its own Seconds_Behind_Source; 0 if that is NULL */
    char source_user[100];   /* its account on its source */
    bool verifies_name;      /* the certificate of its source has to cover Source_Host */
    bool has_ca;             /* it has a CA with which it can verify its source */
    bool filters_ids;        /* it has a filter by server_id or GTID domain */
    bool has_relay_position; /* false: it could not read the file that also has its delay */
    uint64_t read_position;  /* of its receiver, in its source's binlog file */
    unsigned sql_errno;      /* the number of its applier's last error */

    bool errant_is_accepted; /* set by a procedure: see strict_gtids_pass_errant */
                             /* see channel_repair.h */
    bool channel_opens;      /* the server has been able to open its replication files */
    bool has_lost_channel;   /* it is a replica without a channel, so its position is valid */
};

#define LOCAL_SERVER(name) \
    __attribute__((cleanup(server_close))) struct server name = { \
        .dialect = dialect_of(FLAVOUR_NONE, 0)}

/* ---- server_login.c ---- */

/* The first step of a procedure that logs in to servers: checks the addresses that the operator has
 * named, connects to a node, and finds the password of the account on the servers. */
bool server_prepare_login(struct run *r, struct server_list named);
bool server_prepare_login_without_node(struct run *r, struct server_list named);
/* Allows logins at more addresses, which the operator has seen and confirmed. */
bool server_allow_login(struct run *r, struct server_list named);
void server_copy_login(struct run *r, const struct run *from); /* for side_run.c */
bool server_authenticate(struct run *r, struct server *s);     /* for server.c: opens s->conn */
/* A connection that is older than an upgrade has no r->lock_secret yet. */
bool server_read_lock_secret(struct run *r, const struct server *s);
bool server_check_identity(struct run *r, struct server *s); /* a part of server_open */

/* ---- server.c: the connection ---- */

/* Connects, and finds out the dialect. The session gets fixed
 * settings, such as an empty sql_mode and UTC, whatever the global ones are. */
bool server_connect(struct run *r, struct server *s, const char *address);
/* Connects to a server whose role may change: it must be of the cluster's flavour, so r->held must
 * be known. Limits waits for locks, and does server_find_plugin and server_look. */
bool server_open(struct run *r, struct server *s, const char *address);
bool server_begin_session(struct run *r, struct server *s); /* if the caller has opened s->conn */
/* Replaces a lost connection. Of the caller's own settings, only lock_wait_timeout is set again. */
bool server_reconnect(struct run *r, struct server *s);
void server_close(struct server *s); /* also accepts a server that was never connected */
/* While a statement of ours waits for a lock, clients queue up behind it, even if this program has
 * died. This makes the server itself end that wait. */
bool server_limit_lock_waits(struct run *r, struct server *s, unsigned seconds);

/* ---- statements; the answer is in r->rows ---- */

/* MariaDB 12: changes the level of read_only, unless the server is writable. */
#define SET_READ_ONLY_LEVEL(level) \
    "SET GLOBAL read_only = IF(@@GLOBAL.read_only = 'OFF', 'OFF', '" level "')"

/* server_ask is for statements that change nothing. server_value returns the first value of the
 * answer, or "". */
bool server_ask(struct run *r, struct server *s, const char *fmt, ...) PRINTF_LIKE(3);
const char *server_value(struct run *r, struct server *s, const char *fmt, ...) PRINTF_LIKE(3);
/* Like server_value, for a statement that reads the definition of every table. With 50,000 tables
 * and a cold cache that takes much longer than --timeout, so it gets ten minutes more. A deadline
 * of the run still applies. */
const char *server_scan_catalog(struct run *r, struct server *s, const char *fmt, ...)
    PRINTF_LIKE(3);
/* The same for server_query. */
bool server_list_catalog(struct run *r, struct server *s, const char *sql, struct result *answer);
/* Makes the server end each later SELECT of this session after so long, with one of the following
 * errors. Unlike --timeout, that keeps the connection. 0: no limit. */
bool server_limit_selects(struct run *r, struct server *s, unsigned seconds);
constexpr int MARIADB_SELECT_TIMED_OUT = 1969;
constexpr int MYSQL_SELECT_TIMED_OUT = 3024;
/* For a statement of any length. It is not printed, and its answer goes to `answer`. */
bool server_query(struct run *r, struct server *s, const char *sql, struct result *answer);
/* The same in two steps. After a successful server_begin, call server_poll until it returns true,
 * which means that the statement has ended or failed. */
bool server_begin(struct run *r, struct server *s, const char *sql, struct result *answer);
bool server_poll(struct run *r, struct server *s, unsigned ms, struct result *answer);
/* The same for several short statements that return no rows, in one round trip: after server_queue
 * for each, call server_await_queued for each. A refusal of one does not affect the others. */
bool server_queue(struct run *r, struct server *s, const char *sql);
bool server_await_queued(struct run *r, struct server *s);
/* Prints a statement, and runs it unless this is a dry run. `shown` is the statement without its
 * secret. A statement with a secret stays out of MariaDB's general log and slow log. */
bool server_change(struct run *r, struct server *s, const char *fmt, ...) PRINTF_LIKE(3);
bool server_change_secret(struct run *r, struct server *s, const char *sql, const char *shown);
/* Appends UTF-8 `sql` for a session with another character_set_client, and fails if that lacks one
 * of its characters. Quoting is not safe without this: in gbk, for example, the last byte of a
 * UTF-8 character and a following backquote form one character. The session must still be in UTF-8.
 */
bool server_convert_sql(struct run *r, struct server *s, const char *sql, const char *charset,
                        struct buf *converted);
/* Runs a statement that makes the server's clients wait until it gets its lock. It is cancelled
 * after 200 ms, and tried a few times. */
bool server_lock_quickly(struct run *r, struct server *s, const char *sql);
/* While another connection of ours reads a table, DDL on it waits, and all its clients behind the
 * DDL. Fails if they have waited for a second. `table` is quoted; `work` names the read in the
 * message. */
bool server_check_clients_go_on(struct run *r, struct server *s, const char *table,
                                const char *work);

/* ---- server_claim.c ---- */

/* The quoted name of a lock for GET_LOCK. It has a secret part that only administrators can read.
 */
struct lock_name {
    char sql[80];
};
struct lock_name server_lock_name(const struct run *r, const char *purpose);
/* Takes a named lock on the server, so that no other holdfast process changes the server's role.
 * by_force: if another process holds the lock, kills its connection. */
bool server_claim(struct run *r, struct server *s, bool by_force);
/* Kills the connection that holds the lock if it belongs to a job of a former leader. server_claim
 * does that, too. */
bool server_end_stale_claim(struct run *r, struct server *s);
bool server_is_claimed(struct run *r, struct server *s); /* does any process hold that lock? */
bool server_release(struct run *r, struct server *s);

/* ---- what the server is ---- */

/* Asks which GTIDs the server has, and what it says of its replication. Fails if GTIDs are off. */
bool server_look(struct run *r, struct server *s);
bool server_look_at_replication(struct run *r, struct server *s);
bool server_find_plugin(struct run *r, struct server *s);
bool server_identify(struct run *r, struct server *s); /* sets s->server_id */
/* MySQL: returns all GTIDs that a write on this server could get; the caller frees them. */
struct gtid_set *server_own_gtids(const struct server *s);
/* When did the server start? In seconds since 1970, by its own clock. */
uint64_t server_start_time(struct run *r, struct server *s);
/* Has its present process been started through the gate? */
bool server_has_passed_gate(struct run *r, struct server *s);
/* Does the cluster count this server as its source? */
bool server_is_source(struct run *r, const struct server *s);
/* Are these two connections to one server? Neither the addresses nor the server_id can tell. */
bool server_is_same(struct run *r, struct server *a, struct server *b);
/* Appends the settings with which the server would skip or alter changes that it replicates,
 * without an error. False: there are none. `is_tuned`: the caller sets the exec_mode and
 * slave_run_triggers_for_rbr itself. */
bool server_put_skipping(struct run *r, struct server *s, bool is_tuned, struct buf *settings);
/* Fails if there is such a setting. */
bool server_check_skips_nothing(struct run *r, struct server *s, bool is_tuned);
bool server_has_readers(struct run *r, struct server *s); /* does anybody read its binlog? */
/* The beginning of a long read that is cancelled as soon as a source change begins. */
#define YIELDING_STATEMENT "/* holdfast verify */ "
/* Describes a few clients' statements that have run for so long. False: there is none. */
bool server_put_long_statements(struct run *r, struct server *s, unsigned seconds,
                                struct buf *text);
/* Fails unless the server has the flavour of the cluster's GTIDs. */
bool server_check_flavour(struct run *r, const struct server *s);

/* Conditions for information_schema.TABLES. The server's only table in `sys` is sys_config. */
#define IS_USER_TABLE_IN_SYS \
    "(TABLE_SCHEMA = CAST('sys' AS BINARY) AND TABLE_TYPE <> 'VIEW' AND TABLE_NAME <> 'sys_config')"
#define IS_USER_TABLE "(TABLE_SCHEMA" IS_USER_SCHEMA " OR " IS_USER_TABLE_IN_SYS ")"
/* A condition for information_schema.COLUMNS, which also lists the columns of views. */
#define IS_COLUMN_OF_USER_TABLE \
    "(TABLE_SCHEMA, TABLE_NAME) NOT IN (SELECT TABLE_SCHEMA, TABLE_NAME FROM information_schema.TABLES WHERE TABLE_TYPE = 'VIEW' AND TABLE_SCHEMA" IS_USER_SCHEMA \
    ") AND TABLE_SCHEMA" IS_USER_SCHEMA

/* Does the server write the transactions that it replicates to its own binlog? */
bool server_logs_updates(struct run *r, struct server *s);

/* Sets stop_error. An applier's error quotes rows and statements, even passwords, but is shown to
 * accounts that may not read the binlog. The text is therefore cut at the first quotation that is
 * not known to be a name. */
void server_set_apply_error(struct server *s, const char *text);

#endif
