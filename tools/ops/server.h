/* server.h: a database server as this program sees it: which transactions it has, what it
 * replicates from, and the statements that point it elsewhere. Also what the commands share that
 * log in to database servers.
 *
 * Owner: compensate.c; one thread. Only target_run, steps_run and steps_undo change the server. */
#ifndef HOLDFAST_TOOLS_OPS_SERVER_H
#define HOLDFAST_TOOLS_OPS_SERVER_H

#include "protocol/binlog/gtid.h"
#include "tools/cli/cli.h"

#include <signal.h>

struct target {
    char name[300]; /* host:port */
    struct conn *conn;
    enum flavour flavour;
    unsigned version;   /* the server's version as a number: 80023 is 8.0.23 */
    bool replica_words; /* uses the words REPLICA and SOURCE, not SLAVE and MASTER */
    bool persists;      /* knows SET PERSIST (MySQL since 8.0) */
    bool read_only;
    struct gtid_set *has;     /* executed GTIDs; MariaDB: the state of the binlog */
    struct gtid_set *applied; /* MariaDB: gtid_slave_pos. MySQL: NULL */
    /* its state as a replica */
    size_t channels; /* number of replication channels; 0: the server is not a replica */
    char source[300];
    char io_error[500]; /* the last error of its connection to its source */
    /* the error that stopped its replication, which does not continue by itself */
    char stop_error[500];
    struct gtid_set *received; /* GTIDs received from its source, applied or not; may be NULL */
    bool by_gtid;
    unsigned long delay; /* it applies transactions this many seconds late, on purpose */
    bool running;        /* it is connected to its source, and applies what it gets */
    bool busy;           /* it has not applied everything yet that it has received */
    bool apply_failed;   /* stop_error is about a transaction that it cannot apply */
    bool filters;        /* it leaves out some databases or tables */
    bool has_ca;         /* it has a CA with which it can verify its source */
    /* only for handover_server.c */
    uint32_t server_id;
    const char *plugin; /* rpl_semi_sync_source or rpl_semi_sync_master; NULL: not installed */
    bool locked;        /* this connection holds FLUSH TABLES WITH READ LOCK */
};

/* Connects, and finds out the flavour (MySQL or MariaDB) and version. */
int target_open(struct target *t, const struct conn_opts *opts, bool *refused, struct errmsg *em);
/* Runs a statement. Returns an enum outcome; `em` gets the reason of a failure. */
int target_try(const struct target *t, const char *sql, struct result *r, struct errmsg *em);
/* Like target_try, and prints the reason of a failure. */
int target_ask(const struct target *t, const char *sql, struct result *r);
void target_close(struct target *t); /* also accepts a target that was never opened */
/* Asks the server which GTIDs it has, and what it says of its own replication. E_UNSUPPORTED: GTIDs
 * are off there. */
int target_look(struct target *t, struct errmsg *em);
/* like target_look, but asks only about replication */
int target_look_at_replication(struct target *t, struct errmsg *em);

/* The following functions append statements, separated by line ends.
 *
 * target_point makes the server follow a member at host:port, with the account that it has. Before
 * that it switches off semi-sync on this server, if it is on there: nobody acknowledges what a
 * replica applies, so the replica would wait and apply nothing more. */
void target_point(struct target *t, const char *host, uint16_t port, struct buf *sql);
void target_stop(const struct target *t, struct buf *sql);
/* Makes the server a replica again. If it has no replication account, the operator has to fill one
 * in. */
void target_rejoin(struct target *t, const char *host, uint16_t port, struct buf *sql);
/* Makes the server a source. It stays read-only. */
void target_promote(const struct target *t, struct buf *sql);
const char *target_replica_word(const struct target *t); /* REPLICA or SLAVE */
/* Appends the beginning of CHANGE REPLICATION SOURCE TO: the host and the port. */
void target_put_address(const struct target *t, const char *host, uint16_t port, struct buf *sql);
/* returns the statement that empties the binlog and the GTIDs */
const char *target_reset_words(const struct target *t);
/* Runs each of the statements. Returns an enum outcome; the reason of a failure was printed. */
int target_run(struct target *t, struct buf *sql);

/* ---- steps ---- */

/* Statements that change a live server or the cluster. Each one is printed and run, and most can be
 * undone.
 *
 * Order of the calls: steps_begin, steps_run for each statement, steps_undo after a failure,
 * steps_end. Between steps_begin and steps_end, SIGINT, SIGTERM and SIGHUP are blocked. The command
 * calls steps_check_signal() where it can stop, and undoes what it did. Then steps_end lets the
 * signal through. */

enum { STEPS_UNDO_MAX = 32 };

enum step_side { STEP_SERVER, STEP_CLUSTER };

struct steps {
    struct cli *cli;
    struct target *server;
    struct {
        enum step_side side;
        char *sql;
    } undo[STEPS_UNDO_MAX];
    size_t n_undo;
    sigset_t signals; /* the signal mask before steps_begin */
};

void steps_begin(struct steps *s, struct cli *cli, struct target *server);
void steps_end(struct steps *s);
/* Returns OUTCOME_FAILED, and prints the reason, if a signal has arrived. */
int steps_check_signal(void);
bool steps_interrupted(void); /* Has a signal arrived? Prints nothing. */

/* Prints text for a person immediately; nothing with --format=json. */
void steps_say(const struct steps *s, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* Prints a statement and runs it; with --dry-run it is only printed. shown: the text to print,
 * without secrets; NULL: the statement itself. undo: the statement that undoes this one; NULL:
 * none. Returns an enum outcome. The reason of a failure is printed on standard error. */
int steps_run(struct steps *s, enum step_side side, const char *sql, const char *shown,
              const char *undo);

/* Undoes all steps, the last one first. If a step cannot be undone, its statement is printed, so
 * that a person can run it. */
void steps_undo(struct steps *s);

/* ---- the commands ---- */

/* The common parts of the commands that log in to database servers (compensate, and source check,
 * protect and release): the servers, what the cluster holds, and the differences. compensate.c
 * opens and frees everything. */

enum { TARGETS_MAX = 16, TARGET_PORT = 3306 };

struct work {
    struct cli *cli;
    struct target targets[TARGETS_MAX];
    struct env_addr addrs[TARGETS_MAX];
    size_t n;
    char password[PASSWORD_SIZE];
    struct buf ca;         /* content of the file that --target-ssl-ca names */
    struct gtid_set *held; /* the transactions that the cluster holds */
    struct env_addr via;   /* the member that the server will read from */
};

/* A server compared with the cluster. */
struct difference {
    struct target *t;
    /* lacking: transactions that the cluster has and the server lacks. errant: transactions that
     * the server has and the cluster lacks. */
    struct gtid_set *lacking, *errant;
    struct gtid_set *common; /* transactions that both have */
    uint64_t n_lacking, n_errant;
    /* Replicas of this server would get some of its errant transactions. On MariaDB this can be
     * false although there are errant ones: replicas skip those that are older than the last
     * replicated transaction, such as the import of an SQL dump. */
    bool diverges;
};

/* ---- compensate.c ---- */

/* Reads the command's arguments as servers, connects to a node and to each of the servers, and
 * calls `rest`. by_gtid: also asks the servers and the cluster which GTIDs they have. Returns an
 * enum outcome. */
int work_run(struct cli *cli, bool by_gtid, int (*rest)(struct work *w));

/* The first and the last part of work_run: work_begin does everything before the servers are
 * opened. Only `cli` must be set before it. */
int work_begin(struct work *w);
void work_end(struct work *w);
struct conn_opts work_conn_options(struct work *w, size_t i); /* for the server w->addrs[i] */

struct difference work_compare(const struct work *w, struct target *t);
void difference_free(struct difference *d);
/* Refuses a MariaDB server that lacks transactions with its own server_id. As a replica it would
 * skip them without an error, and its GTIDs would then look complete. Returns 0 or an error. */
int work_check_own_id(const struct work *w, const struct target *t, struct errmsg *em);
void work_say_difference(struct buf *b, const struct work *w, const struct difference *d);
void work_json_difference(struct json *j, const struct work *w, const struct difference *d);
/* Both print the statements in `sql`, where each statement ends with a newline. */
void work_print_statements(struct buf *out, const char *title, struct buf *sql);
void work_json_statements(struct json *j, const char *key, struct buf *sql);
/* Opens another connection to the first server. */
int work_connect(struct work *w, struct conn **conn, struct errmsg *em);

/* ---- examine.c ---- */

int examine_server(struct work *w); /* returns an enum outcome */

#endif
