/* watch.h: the program holdfast-watch: tells others the state of one node. It answers HTTP requests
 * of monitoring systems, load balancers and people, and runs the alarm hook for each problem.
 *
 * It is a process of its own, so that nothing that comes over HTTP can delay or end the node. The
 * node starts it if its configuration has [http] listen or [alarm] command. It asks the node with
 * the same functions as the command holdfast does. Everything runs on one thread. */
#ifndef HOLDFAST_WATCH_WATCH_H
#define HOLDFAST_WATCH_WATCH_H

#include "tools/client/clock.h"
#include "tools/client/input.h"
#include "tools/client/status.h"
#include "tools/client/topology.h"

#include <sys/types.h>

enum {
    HISTORY_STEP_S = 10, /* seconds between two samples */
    HISTORY_SAMPLES = 3600 / HISTORY_STEP_S,
    HISTORY_BUCKETS = 32
};

/* The leader's counters at one moment. The differences of two samples give the rate of commits and
 * the ACK times between them. */
struct sample {
    double at;      /* when it was taken (clock_seconds()); 0: there is no sample */
    long long wall; /* when it was taken, in seconds since 1970 */
    /* Raft's term. If two samples have different terms, another node may lead, whose counters are
     * its own. Then the samples cannot be compared. */
    double term;
    double transactions;
    double slower_than[HISTORY_BUCKETS]; /* limit of each bucket of ACK times, in seconds */
    double below[HISTORY_BUCKETS];       /* number of ACKs that took at most that long */
    size_t n_buckets;
};

enum { HOOK_LOOK_S = 2 /* seconds between two looks at the problems */, HOOK_RUNNING_MAX = 16 };

/* The operator's alarm hook, and the problems that it was run for. */
struct hook {
    const char *program; /* its path; NULL: there is no hook */
    struct seen_problem *seen;
    /* when the list last had the problem no_leader, and one with SCOPE_LINK (clock_seconds) */
    double leaderless_at, linkless_at;
    /* keeps the problems that the hook was told of across restarts; NULL: there is no such file */
    const char *state_file;
    bool changed; /* these problems differ from those in the file */
    struct hook_run {
        pid_t pid;    /* 0: this slot of the array is free */
        double since; /* when it was started (clock_seconds) */
    } running[HOOK_RUNNING_MAX];
};

struct watch {
    struct node node;                       /* the connection to the node */
    bool draining;                          /* the node is about to end */
    struct sample history[HISTORY_SAMPLES]; /* a ring of the newest samples */
    size_t next;                            /* index in `history` for the next sample */
    struct hook hook;
    struct topology topology; /* for /replica/NAME and /replicas */
    double topology_at;       /* when the node was asked for it (clock_seconds); 0: never */
};

/* ---- answers.c ---- */

/* A path that clients can ask for, such as /metrics. */
struct path {
    const char *name;
    const char *type; /* content type */
    /* writes the answer; returns the HTTP status */
    int (*make)(struct watch *watch, struct buf *text);
    /* Anybody may ask for this path without a login, also over the network: the answer says nothing
     * about the databases. */
    bool is_open;
};

/* Answers /source/NAME from the answer to /source: is this server the source? */
bool watch_names_source(const struct buf *source, const char *name);
/* Converts the answer to /metrics from the text format of Prometheus to OpenMetrics. */
void watch_put_open_metrics(const char *metrics, struct buf *text);

extern const struct path PATHS[];
extern const size_t PATHS_COUNT;

/* May this account see the status of the node? UNKNOWN: the node did not answer. */
enum admission { ADMISSION_NO, ADMISSION_YES, ADMISSION_UNKNOWN };
enum admission watch_admits(const struct watch *watch, const char *user, const char *password);

/* ---- readers.c ---- */

/* Answers /replica/NAME?lag=SECONDS, or /replicas?lag=SECONDS&ignore=LIST if `name` is NULL.
 * Returns the HTTP status. `lag` and `ignore` are NULL if they were not given. */
int readers_answer(struct watch *watch, const char *name, const char *lag, const char *ignore,
                   struct buf *text);

/* ---- history.c ---- */

void history_take_sample(struct watch *watch);
int history_answer(struct watch *watch, struct buf *text);

/* ---- hook.c ---- */

/* Asks the node for its problems, and runs the hook for those that began or ended. */
void hook_look(struct hook *hook, struct node *node);
void hook_load(struct hook *hook); /* reads state_file; call it before the first look */
void hook_reap(struct hook *hook); /* notices hooks that have ended; call it every second or so */
void hook_free(struct hook *hook);

#endif
