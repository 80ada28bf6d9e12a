/* run.h: the framework of the procedures (procedures.h). A struct run is one run of a procedure:
 * its first error, its output, and what it knows of the cluster.
 *
 * Errors are sticky. After the first one, all steps do nothing and return false or
 * "". So a procedure reads as the list of its steps. A step may recover only from its own failure
 * (run_attempt).
 *
 * The steps are in server.h, semi_sync.h, read_only.h, replication.h and cluster_account.h. Each
 * lists the statements with which it changes something; with --dry-run it does nothing else. A
 * procedure reverts its changes in one of two ways:
 * - revert.h keeps a stack of statements in this process.
 * - A source change records its steps in the cluster (run_record), so that another process can
 *   finish or undo it.
 *
 * Everything blocks; side_run.h lets a procedure work on several servers at once. The caller owns
 * the struct from run_begin to run_end. */
#ifndef HOLDFAST_TOOLS_COMMON_PROCEDURE_RUN_H
#define HOLDFAST_TOOLS_COMMON_PROCEDURE_RUN_H

#include "protocol/admin/limits.h"
#include "protocol/admin/status_variables.h"
#include "protocol/dialect/dialect.h"
#include "protocol/policy/decisions.h"
#include "protocol/wire/seal.h"
#include "tools/common/client/clock.h"
#include "tools/common/client/node.h"
#include "tools/common/client/out.h"
#include "tools/common/client/quote.h"
#include "tools/common/procedure/history.h"

/* The options that mean the same to every procedure. */
struct run_options {
    bool json;         /* print nothing but one JSON document, at the end */
    bool dry_run;      /* print the statements, and change nothing */
    bool verbose;      /* print the statements, too */
    bool unattended;   /* a node has started this program, not an operator */
    unsigned wait;     /* seconds that replace the timeout of each wait; 0: not given */
    const char *via;   /* the address at which database servers reach a node; NULL: not given */
    const char *waive; /* names of checks, separated by commas; NULL: not given */
                       /* see consent.h */
    bool yes;
    char assumed[256];       /* the facts of --assume */
    const char *loss_reason; /* --accept-data-loss; NULL: not given */
    /* the account on the database servers */
    const char *user, *password_file;
    struct tls_choice tls;
    const char *cert, *key; /* paths of a client certificate; NULL: none */
};

struct failure {
    enum error_name name; /* ERROR_NONE: nothing has failed */
    unsigned number;      /* the error number that a node or server has answered; 0: none */
    struct causes causes;
    char text[8192];
    char statement[256]; /* the change that a server has refused, if it was not printed; or "" */
};

struct run {
    struct node *node;
    struct run *parent; /* of a side run, which lists its statements there; otherwise NULL */
    struct run_options options;
    struct failure failure;

    /* The last answer of a server or of the cluster. The next statement overwrites it. */
    struct result rows;
    /* The cluster's answers. Each is replaced, and pointers into it end, when it is read again. Use
     * the accessors: an answer that was never read looks like an empty one. */
    struct result status, settings;
    struct changes changes;
    struct known_server *servers; /* known_servers.h */
    size_t n_servers;
    bool asked_changes, asked_servers; /* also if the read has failed */
    struct gtid_set
        *held; /* the transactions that the cluster holds; see run_read_status_and_gtids */
    unsigned leader_timeout; /* seconds for which a statement is sent again while no node leads */

    /* Fields of the JSON document. A procedure adds its own, also if no JSON is printed. */
    struct json json;
    struct buf document;
    struct buf statements; /* place and text of each statement so far, each with a NUL */
    bool says_to_stderr;   /* standard output is for something else, such as a script */
    char summary[1024];    /* the message of run_done */

    /* server_login.c: the addresses, the password and the PEM files for database servers */
    struct login_target *targets;
    size_t n_targets;
    char lock_secret[SEAL_WORD_SIZE]; /* see server_lock_name */
    bool has_login_policy;            /* the procedure works with a cluster */
    char password[PASSWORD_SIZE];
    struct buf ca, cert, key;
    bool connect_quickly; /* give up soon on a server that does not answer */
    /* server_open fails if the server has only its reserve left (node/source/client.h). A replaced
     * source may stay full of waiting commits, and an operator needs that connection. */
    bool leaves_reserve;

    /* revert.c */
    struct revert *revert; /* the newest entry of the stack */
    bool reverts;          /* between revert_begin and revert_if_failed */
    bool may_have_run;     /* the last change was sent, and was not refused */

    /* the source change that this process runs */
    struct {
        uint64_t number; /* the cluster counts its source changes */
        uint64_t runner; /* a random id, by which the cluster tells this process from others */
        bool has_step;
        bool is_switchover;
        enum source_change_step step; /* the last one that was recorded */
        double recorded_at; /* when the cluster last heard from this process (clock_seconds) */
    } change;
    struct deadline { /* see run_set_deadline */
        double at, seconds;
        const char *server;
    } deadline;
    /* Called by run_check_interrupt, for work that must continue during every step; may be NULL. */
    void (*tick)(struct run *r, void *arg);
    void *tick_arg;
    bool must_finish; /* signals are ignored: something is being finished or undone */
    /* Called once after a CHECK has failed, where just exiting would do harm; may be NULL. It must
     * find its facts anew. If it leaves the run without a failure, the command succeeds. */
    void (*last_resort)(struct run *r, void *arg);
    void *last_resort_arg;
};

void run_begin(struct run *r, struct node *node, const struct run_options *options);
/* Reports the failure, or appends the JSON document to `out` if one is wanted. Frees everything but
 * r->summary. Returns an enum outcome. */
[[nodiscard]] int run_end(struct run *r, struct buf *out);

static inline const char *run_db_user(const struct run *r)
{
    return r->options.user ? r->options.user : "root";
}

/* ---- errors ---- */

static inline bool run_ok(const struct run *r)
{
    return r->failure.name == ERROR_NONE;
}

/* All of these return false. Only the first failure is kept. */
bool run_fail_with(struct run *r, const struct error *error, const char *fmt, ...) PRINTF_LIKE(3);
#define run_fail(r, error_name, ...) \
    run_fail_with(r, &(struct error){.name = error_name}, __VA_ARGS__)
#define run_fail_usage(r, ...) run_fail(r, ERROR_usage, __VA_ARGS__)
#define run_fail_because(r, error_name, why, ...) \
    run_fail_with(r, &(struct error){.name = error_name, .causes = why}, __VA_ARGS__)
#define run_fail_numbered(r, error_name, code, ...) \
    run_fail_with(r, &(struct error){.name = error_name, .number = code}, __VA_ARGS__)
/* Fails with the error of the last call on r->node, which has returned `outcome`. */
bool run_fail_node(struct run *r, int outcome);
/* `what` is missing in a node's answer, or has an unknown value. */
bool run_fail_version(struct run *r, const char *what);
/* Adds a line to the message of the failure, if there is one. */
void run_explain(struct run *r, const char *fmt, ...) PRINTF_LIKE(2);

/* Adds the failure, and its own causes, to those of a later error that will sum it up. */
void failure_add_causes(const struct failure *failure, struct causes *causes);

/* Steps that are allowed to fail go between run_attempt and run_recover. */
struct attempt {
    bool began_ok;
};
static inline struct attempt run_attempt(const struct run *r)
{
    return (struct attempt){run_ok(r)};
}
/* Clears a failure that occurred since run_attempt, and returns true if there was one. An earlier
 * failure stays. If `what` is not NULL, prints "what: error" as a warning. */
bool run_recover(struct run *r, struct attempt attempt, const char *what);

/* Steps that must run also after a failure or a signal stand between these two calls. Afterwards
 * the run has its first failure: the one from before, or else that of the steps. */
struct cleanup {
    struct failure before;
    bool had_to_finish;
};
struct cleanup run_cleanup_begin(struct run *r);
void run_cleanup_end(struct run *r, const struct cleanup *cleanup);

/* Call it after a CHECK has failed, and then exit. Runs r->last_resort, or else says what the
 * procedure leaves behind. True: the last resort has done the command's work. */
bool run_abort(struct run *r);
/* For tests: a CHECK fails if the environment variable HOLDFAST_BREAK_AT names this place. */
void run_break_for_test(const char *place);

/* ---- output; nothing is printed after a failure ---- */

void run_say(const struct run *r, const char *fmt, ...) PRINTF_LIKE(2); /* one line */
void run_print(const struct run *r, struct buf *text); /* whole lines, which are escaped already */
/* Announces a step, as a sentence without its full stop. Its statements may follow. */
void run_step(const struct run *r, const char *fmt, ...) PRINTF_LIKE(2);
/* Lists a statement that changes something, without secrets: in the JSON document, and as text with
 * --verbose, with --dry-run and in a node's log. `where`: a server's address. NULL: the cluster. */
void run_show(struct run *r, const char *where, const char *fmt, ...) PRINTF_LIKE(3);
bool run_shows_statements(const struct run *r);
/* the final message of a procedure that has succeeded */
void run_done(struct run *r, const char *fmt, ...) PRINTF_LIKE(2);

/* ---- signals and waiting ---- */

/* From now on SIGINT, SIGTERM and SIGHUP do not end the program. They make the next step fail, so
 * that the procedure can undo what it did. */
void run_hold_signals(void);
/* Fails if a signal has arrived, unless must_finish is set. During a source change it also tells
 * the cluster, at most once a second, that this runner is alive, and fails if another runner has
 * taken over. Every step calls it. */
bool run_check_interrupt(struct run *r);

/* Unless the steps on this server end within `seconds` of `since` (clock_seconds), they fail with
 * ERROR_timeout, even in the middle of a statement. */
void run_set_deadline(struct run *r, const char *server, double since, double seconds);
void run_clear_deadline(struct run *r);
bool run_is_overdue(const struct run *r);

struct waiting {
    double began, timeout; /* in seconds; `began` is from clock_seconds */
};
/* Begins a wait for run_wait. Its timeout is --wait if that was given, otherwise `seconds`. */
struct waiting run_begin_wait(const struct run *r, double seconds);
/* Sleeps for a moment inside a polling loop. `what` describes what is still missing: it is shown
 * as progress, and becomes the error at the timeout. */
bool run_wait(struct run *r, struct waiting *w, const char *what, ...) PRINTF_LIKE(3);

/* ---- statements on the cluster ---- */

/* Fails if `sql` is empty, which is what buf_cstr returns for a buffer that has overflowed. */
bool run_check_statement(struct run *r, const char *sql);
bool run_connect(struct run *r);
/* Runs a statement, and sends it again while there is no leader. The answer is in r->rows. */
bool run_sql(struct run *r, const char *fmt, ...) PRINTF_LIKE(2);
/* Sends a statement once. Its failure is not that of the run: r->node has the error. */
[[nodiscard]] bool run_try(struct run *r, const char *sql);
/* Prints a statement that changes something, and does run_sql unless this is a dry run. `shown` is
 * the statement without its secret. */
bool run_change(struct run *r, const char *fmt, ...) PRINTF_LIKE(2);
bool run_change_secret(struct run *r, const char *sql, const char *shown);
bool run_set(struct run *r, const char *setting, const char *value); /* with run_change */
bool run_set_mode(struct run *r, enum mode mode);
/* The same, but settles for protected mode if the source cannot be managed. */
bool run_restore_mode(struct run *r, enum mode mode);
/* Records a step of r->change in the cluster. */
bool run_record(struct run *r, enum source_change_step step);
/* Returns true if the source change is at `step`, as this process last recorded it, or found it
 * when it took the change over. */
static inline bool run_is_at(const struct run *r, enum source_change_step step)
{
    return r->change.has_step && r->change.step == step;
}

/* ---- answers of database servers, and those in which a node imitates one ---- */

/* These return "" for NULL, and if there is no such row, as after a failed statement. A row without
 * this column fails the run. For a column that only some versions have, see rows_cell_or. */
const char *run_cell(struct run *r, size_t row, const char *column); /* of r->rows */
const char *run_cell_in(struct run *r, const struct result *rows, size_t row, const char *column);
/* Reads the first row. The column has one name on newer servers, and another on older ones. */
const char *run_either(struct run *r, const struct result *rows, const char *newer,
                       const char *older);
/* Like rows_find, but a missing variable fails the run, and is returned as "". */
const char *run_variable(struct run *r, const struct result *rows, const char *prefix,
                         const char *name);

/* ---- what the cluster knows ---- */

bool run_read_status(struct run *r);     /* the leader's */
bool run_read_own_status(struct run *r); /* that of the node, which needs no leader for it */
bool run_read_settings(struct run *r);
bool run_read_changes(struct run *r); /* needs a majority */
/* run_read_status, and r->held. Fails if the cluster holds no GTID. */
bool run_read_status_and_gtids(struct run *r);
bool run_take_gtids(struct run *r); /* sets r->held from r->status */
/* Reads the changes, the servers, the settings, the status and r->held. */
bool run_read_cluster(struct run *r);
/* The dialect of the cluster's servers, from r->held. Its version is unknown. */
struct dialect run_dialect(const struct run *r);

/* The changes as they were read last. The procedure must have read them: that needs a majority,
 * and has to precede the reads that are to be current. */
const struct changes *run_changes(const struct run *r);
/* Fails if one of them is not finished. */
bool run_check_no_change(struct run *r);

/* These return what was read last. If nothing was, they first read the leader's status or the
 * settings, which leaves r->rows alone. A name that the node does not report fails the run. */
const char *run_status(struct run *r, enum status_variable variable);
bool run_status_is_yes(struct run *r, enum status_variable variable);
/* returns the index of the value in one of the lists of protocol/admin/states.h */
int run_status_state(struct run *r, enum status_variable variable, const char *const *names,
                     size_t n);
enum source_phase run_source_phase(struct run *r);
const char *run_setting(struct run *r, const char *name);
/* The mode, and the waivers of the cluster and of --waive. */
struct policy run_policy(struct run *r);
enum mode run_mode(struct run *r);
/* The operator's choice for copy mode, and whether the cluster is to send ACKs in its present mode.
 */
enum acknowledging run_acknowledging(struct run *r);
bool run_acknowledges(struct run *r);

#endif
