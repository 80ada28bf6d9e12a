/* watch.h: the program holdfast-watch: tells others the state of one node, or with --all that of
 * all nodes of the machine. It answers HTTP requests of monitoring systems, load balancers and
 * people, and runs the alarm hook for each problem.
 *
 * It is a separate process, so that nothing that comes over HTTP can delay or end a node. A node
 * starts one for itself if its configuration has [http] listen or [alarm] command. It asks the
 * nodes with the same functions as the command holdfast does.
 *
 * Each HTTP connection has a thread, and so has each node, for its history and its hook. These
 * threads block. No lock of one node is needed for another, so a node that hangs delays only the
 * requests about itself. */
#ifndef HOLDFAST_TOOLS_WATCH_WATCH_H
#define HOLDFAST_TOOLS_WATCH_WATCH_H

#include "tools/common/client/clock.h"
#include "tools/common/client/input.h"
#include "tools/common/client/local_nodes.h"
#include "tools/common/client/status.h"
#include "tools/common/client/topology.h"

#include <pthread.h>
#include <stdatomic.h>
#include <sys/types.h>

constexpr int TEXT_MAX = 64 << 20; /* bytes of an answer */

constexpr int HTTP_OK = 200;
constexpr int HTTP_BAD_REQUEST = 400;
constexpr int HTTP_UNAUTHORIZED = 401;
constexpr int HTTP_NOT_FOUND = 404;
constexpr int HTTP_UNAVAILABLE = 503;

#define TYPE_PLAIN "text/plain; charset=utf-8"
#define TYPE_HTML "text/html; charset=utf-8"
#define TYPE_JSON "application/json"
#define TYPE_METRICS "text/plain; version=0.0.4; charset=utf-8"

constexpr int HISTORY_STEP_S = 10; /* seconds between two samples */
constexpr int HISTORY_SAMPLES = 3600 / HISTORY_STEP_S;
constexpr int HISTORY_BUCKETS = 32;

/* The leader's counters at one moment. The differences of two samples give the rate of commits and
 * the ACK times between them. */
struct sample {
    double at; /* when it was taken (clock_seconds()); 0: there is no sample */
    /* Raft's term. If two samples have different terms, another node may lead, whose counters are
     * its own. Then the samples cannot be compared. */
    double term;
    double transactions;
    double slower_than[HISTORY_BUCKETS]; /* limit of each bucket of ACK times, in seconds */
    double below[HISTORY_BUCKETS];       /* number of ACKs that took at most that long */
    size_t n_buckets;
};

struct history {
    struct sample newest;
    pthread_mutex_t lock; /* for the rest */
    /* A ring. Each point describes the time between two samples; a negative value is unknown. */
    struct history_point {
        long long wall; /* the end of that time, in seconds since 1970; 0: there is no point */
        double rate, median_ms, p99_ms, lag_s;
    } points[HISTORY_SAMPLES];
    size_t next; /* index in `points` */
};

constexpr int HOOK_LOOK_S = 2; /* seconds between two looks at the problems */
constexpr int HOOK_RUNNING_MAX = 16;

/* The operator's alarm hook, and the problems that it was run for. */
struct hook {
    const char *program; /* its path; NULL: there is no hook */
    const char *cluster; /* its last argument; NULL: there is none */
    struct seen_problem *seen;
    /* when the list last had the problem no_leader, and one with SCOPE_LINK (clock_seconds) */
    double leaderless_at, linkless_at;
    bool node_acknowledges; /* at the last look, this node was acknowledging the source's commits */
    /* keeps the problems that the hook was told of across restarts; NULL: there is no such file */
    char *state_file;
    bool changed; /* these problems differ from those in the file */
    struct hook_run {
        pid_t pid;    /* 0: this slot of the array is free */
        double since; /* when it was started (clock_seconds) */
    } running[HOOK_RUNNING_MAX];
};

/* The last answer for a path. */
struct answer {
    struct buf text;
    int code;
    double made_at; /* when it was made (clock_seconds); 0: never */
};

constexpr int LOGINS = 16;      /* that are remembered */
constexpr int LOGIN_SIZE = 600; /* bytes of a header, at most */
constexpr int CLIENT_SIZE = 64; /* bytes of a client's address */

/* The accounts of a cluster that have logged in lately. */
struct logins {
    pthread_mutex_t lock;
    struct login {
        char header[LOGIN_SIZE];
        double until;
    } known[LOGINS];
    size_t next;
};

/* One node that is watched. */
struct watch {
    struct local_cluster cluster; /* without --all it has only the socket */
    struct watch *next;           /* in machine.c */
    atomic_uint users;
    atomic_bool is_removed;
    atomic_bool is_stopping;        /* the node has told us that it is about to end */
    atomic_bool source_is_draining; /* by the last answer to /source, a switchover has begun */
    struct logins logins;
    struct history history;
    struct hook hook; /* only the node's thread uses it */

    /* The rest is for HTTP requests, between watch_lock and watch_unlock. */
    pthread_mutex_t lock;
    struct node node;
    struct answer *answers;   /* one for each of PATHS */
    struct topology topology; /* for /replica/NAME and /replicas */
    double reported_at;       /* when it was last told of a proxy (clock_seconds) */
    double topology_at;       /* when the node was asked for it (clock_seconds); 0: never */
};

/* The options from the command line and watch.ini. NULL: not given. */
struct watch_options {
    const char *listen, *cert, *key, *logins_file;
    const char *alarm_command, *alarm_state;
    const char *socket, *dir;
    bool all;
};

/* ---- watch.c ---- */

/* Starts the node's thread. The caller is the first user. `state_file` may be NULL. */
struct watch *watch_new(const struct local_cluster *cluster, const char *alarm_command,
                        const char *state_file);
void watch_release(struct watch *watch); /* the last user frees it */
/* False: another request has been waiting for the node for too long. */
[[nodiscard]] bool watch_lock(struct watch *watch);
void watch_unlock(struct watch *watch);

/* ---- http.c ---- */

bool http_is_public(const char *address); /* can other machines reach it? */
/* Answers requests from now on: about `only`, or with NULL about the machine. `cert` and `key` are
 * texts in PEM format; NULL: no TLS and no login. Returns an enum outcome. */
[[nodiscard]] int http_listen(const char *address, const char *cert, const char *key,
                              struct watch *only);

/* ---- login.c ---- */

/* Reads the logins that may see all clusters of the machine. Returns an enum outcome. */
[[nodiscard]] int login_read_file(const char *path);
/* Judges an Authorization header; NULL: there was none. Besides the logins of the file, the
 * accounts of `watch` are accepted, unless that is NULL. Returns 200, 401, or 503 if it is unknown
 * whether the account is right. `client` is the address from which the request came. */
[[nodiscard]] int login_check(struct watch *watch, const char *client, const char *header);

/* ---- machine.c ---- */

/* Completes the options from watch.ini. Returns an enum outcome. */
[[nodiscard]] int machine_read_options(struct watch_options *options);
/* Notices new and removed clusters. The main thread calls it every few seconds. */
void machine_look(const struct watch_options *options);
struct watch *machine_find(const char *name); /* NULL: unknown. Call watch_release afterwards */
/* The answers about all clusters. They return the HTTP status. */
char *machine_only_cluster(void); /* its name, as a new string; NULL: there are several, or none */
[[nodiscard]] int machine_overview(struct buf *text);
[[nodiscard]] int machine_metrics(struct buf *text);

/* ---- metrics.c ---- */

/* returns the HTTP status */
[[nodiscard]] int metrics_of_node(struct watch *watch, struct buf *text);
void metrics_of_clusters(const struct local_clusters *list, struct buf *text);
/* Converts the answer to /metrics from the text format of Prometheus to OpenMetrics. */
void metrics_put_open(const char *metrics, struct buf *text);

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

/* Ask this before a statement that needs a majority. Without one, the statement would fail only
 * after a second or more, in which no other request is answered. */
bool watch_has_majority(struct watch *watch);
/* Answers /source/NAME from the answer to /source: is this server the source? */
bool watch_names_source(const struct buf *source, const char *name);
void watch_put_overview_page(struct buf *text);

extern const struct path PATHS[];
extern const size_t PATHS_COUNT;

/* ---- lag_check.c ---- */

/* Answers /replica/NAME?lag=SECONDS, or /replicas?lag=SECONDS&ignore=LIST if `name` is NULL.
 * Returns the HTTP status. `lag` and `ignore` are NULL if they were not given. */
[[nodiscard]] int lag_check_answer(struct watch *watch, const char *name, const char *lag,
                                   const char *ignore, struct buf *text);

/* ---- history.c ---- */

void history_take_sample(struct history *history, struct node *node);
[[nodiscard]] int history_answer(struct watch *watch, struct buf *text);

/* ---- hook.c ---- */

/* Asks the node for its problems, and runs the hook for those that began or ended. */
void hook_look(struct hook *hook, struct node *node);
void hook_load(struct hook *hook); /* reads state_file; call it before the first look */
void hook_reap(struct hook *hook); /* notices hooks that have ended; call it every second or so */
void hook_free(struct hook *hook);

#endif
