/* run.h: what the commands share that change the master: source switch, promote, resume,
 * prepare, drill, rewind and rejoin. raft/state/handover.h describes the cluster's side.
 *
 * Errors are sticky. After the first one, the functions below do nothing and return false or "". So
 * a procedure reads as the list of its statements. run_recover ends that state.
 *
 * One thread. run_command owns the struct run. */
#ifndef HOLDFAST_TOOLS_OPS_RUN_H
#define HOLDFAST_TOOLS_OPS_RUN_H

#include "tools/ops/server.h"

enum { RUN_TEXT_MAX = 1 << 20 /* bytes of a statement or a list */ };

struct run {
    struct cli *cli;
    struct work work; /* the account on the servers, and what the cluster holds */
    char error[1600]; /* "": nothing has failed */
    int exit;         /* exit status for `error`: an enum outcome */
    /* The last answer of a server or of the cluster. The next statement overwrites it. */
    struct result rows;
    struct result status, settings, changes; /* the cluster's answers, as run_look last read them */

    /* number: the id of the handover that this program runs; the cluster counts its handovers.
     * runner: a random id of this process, by which the cluster tells it from other runners. */
    uint64_t number, runner;
    /* the last step that was recorded in the cluster; "": no handover is being run */
    char step[16];
    double recorded_at; /* when the cluster last heard from this program (clock_seconds) */
    bool must_finish;   /* signals are ignored: the handover is being finished or undone */
};

/* ---- handover_cluster.c: errors, waiting, and the cluster ---- */

/* Connects to a node, calls run_look and then `body`, and prints the error. Returns an enum
 * outcome. logs_in: `body` logs in to database servers, so their password is needed. */
int run_command(struct cli *cli, bool logs_in, void (*body)(struct run *r));

static inline bool run_ok(const struct run *r)
{
    return !r->error[0];
}
bool run_fail(struct run *r, const char *fmt, ...) PRINTF_LIKE(2); /* returns false */
/* Clears the error, so that the following calls work again. If `what` is not NULL, prints "what:
 * error" as a warning. Returns true if there was an error. */
bool run_recover(struct run *r, const char *what);
void run_say(const struct run *r, const char *fmt, ...) PRINTF_LIKE(2); /* one line of progress */
/* the final message of a command that succeeded */
void run_done(const struct run *r, const char *fmt, ...) PRINTF_LIKE(2);

struct patience {
    /* In seconds. began: start of the wait (clock_seconds). limit: how long it may take. shown_at:
     * how long it had taken when progress was last printed. */
    double began, limit, shown_at;
};
/* Begins a wait for run_wait. Its time limit is --wait if that was given, otherwise `seconds`. */
struct patience run_patience(const struct run *r, double seconds);
/* Sleeps for a moment inside a polling loop. `what` describes what is still missing: it is printed
 * every second, and becomes the error when the time limit is over. */
bool run_wait(struct run *r, struct patience *p, const char *what, ...) PRINTF_LIKE(3);

/* Runs a statement on the cluster, and tries again while there is no leader. */
bool run_sql(struct run *r, const char *fmt, ...) PRINTF_LIKE(2);
/* sets a cluster setting; does nothing with --dry-run */
bool run_set(struct run *r, const char *setting, const char *value);
bool run_look(struct run *r); /* reads r->changes, r->settings and r->status from the cluster */
bool run_look_at_status(struct run *r); /* reads only the status, and work.held */
const char *run_status(const struct run *r, const char *name);
const char *run_setting(const struct run *r, const char *name);
/* Finds the newest handover in r->changes that replaced this server as the master and can no longer
 * be undone. False: there is none. */
bool run_find_change(const struct run *r, uint32_t server_id, size_t *row);
bool run_is_changing(const struct run *r); /* is the newest handover unfinished? */
/* Returns GTIDs of `has` that a rewind has cut from an old master; the caller frees them. NULL:
 * there are none, or `has` is NULL. */
struct gtid_set *run_find_cut(const struct run *r, const struct gtid_set *has);
bool run_record(struct run *r, const char *step);
/* Tells the cluster, at most once a second, that this runner is alive. Fails if a signal has
 * arrived (unless must_finish is set), or if another runner has taken over. */
bool run_show_life(struct run *r);

/* ---- handover_server.c: a database server ---- */

#define LOCAL_TARGET(name) \
    __attribute__((cleanup(target_close))) struct target name = {.conn = NULL}

bool server_open(struct run *r, struct target *t, const char *address);
bool server_look(struct run *r, struct target *t); /* like target_look, with a sticky error */
/* server_ask is for statements that change nothing. server_value returns the first value of the
 * answer. server_change prints its statement; with --dry-run it does nothing else. */
bool server_ask(struct run *r, struct target *t, const char *fmt, ...) PRINTF_LIKE(3);
const char *server_value(struct run *r, struct target *t, const char *fmt, ...) PRINTF_LIKE(3);
bool server_change(struct run *r, struct target *t, const char *fmt, ...) PRINTF_LIKE(3);
/* Runs a statement that makes the server's clients wait until it gets its lock. It is cancelled
 * after 200 ms, and tried a few times. */
bool server_lock_quickly(struct run *r, struct target *t, const char *sql);

/* Takes a named lock on the server, so that no other holdfast process changes the server's role.
 * by_force: if another process holds the lock, kills its connection. */
bool server_claim(struct run *r, struct target *t, bool by_force);
bool server_is_source(const struct run *r, const struct target *t);
bool server_has_no_waiting_commits(struct run *r, struct target *t);
bool server_install_plugin(struct run *r, struct target *t);
bool server_set_read_only(struct run *r, struct target *t);
bool server_stop_writes(struct run *r, struct target *t);
/* Switches semi-sync on, so that the server's commits wait for ACKs. lasting: uses SET PERSIST if
 * the server has it, so that the settings survive a restart. */
bool server_wait_for_acks(struct run *r, struct target *t, bool lasting);
bool server_end_semi_sync(struct run *r, struct target *t);
/* Waits until the cluster acknowledges this server's commits. */
bool server_await_followed(struct run *r, struct target *t);
/* Has the server been restarted since it was last made writable? If no start time is stored for
 * this server, calls server_start_read_only and returns false. */
bool server_was_restarted(struct run *r, struct target *t);
/* Makes the server read-only at its future starts, if it has SET PERSIST. If it is the master, also
 * stores its start time in the cluster, for server_was_restarted. */
bool server_start_read_only(struct run *r, struct target *t);
bool server_allow_writes(struct run *r, struct target *t);
/* Sets r->work.via to the address at which the server can reach a node. */
bool server_find_node(struct run *r, const struct target *t);
/* Makes the server a read-only replica of a node. Creates an account for it in the cluster. */
bool server_follow_node(struct run *r, struct target *t);
/* Waits until the server has all transactions in r->work.held. may_point: if the server gets
 * nothing from its present source, it is made a replica of a node. */
bool server_catch_up(struct run *r, struct target *t, struct patience *p, bool may_point);

/* ---- candidate.c: may a server become the master? ---- */

/* Opens the server that the command names, or with --best the best candidate. If it cannot become
 * the master, the error lists all reasons. planned: this is a switch, so the old master is alive.
 * Changes nothing. */
bool candidate_choose(struct run *r, struct target *t, bool planned);
/* Fails if the master cannot hand over now. Changes nothing. */
bool candidate_check_master(struct run *r, struct target *master);
/* Calls visit() for each of the command's arguments from `first` on, or else for each server in the
 * setting `candidates`. */
void candidate_each(struct run *r, size_t first,
                    void (*visit)(struct run *r, const char *address, void *arg), void *arg);

#endif
