/* service.h: a simulated cluster in managed mode, as an application sees it: three nodes that run
 * their real jobs, and three servers (mysqld.h), each with a gate and a guard.
 *
 * - programs.c: the nodes, their jobs, the gates, and the operator.
 * - guard.c: the feeds of a guard, and its reports.
 * - faults.c: what each fault does, and the random faults of a seed.
 * - stories.c: fixed sequences of faults.
 * - promises.c: what Holdfast promises, judged by the faults that are really there.
 * - main.c: the course of a run. */
#ifndef HOLDFAST_SIM_SERVICE_SERVICE_H
#define HOLDFAST_SIM_SERVICE_SERVICE_H

#include "node/admin/control.h"
#include "tests/sim/service/mysqld.h"
#include "tests/sim/service/program.h"

constexpr int NODES = 3;
constexpr int SERVERS = 3;
constexpr int FAULTS_MAX = 5;
constexpr int NOBODY = -1;
constexpr struct duration PAUSE_MAX = SECONDS(30);

struct service_node {
    struct sim_host *host;
    struct config config;
    struct control *control; /* of the last process */
};

struct service_server {
    struct mysqld *mysqld;
    struct sim_host *gate, *guard;
    bool stays_down, guard_stays_down;
    bool was_shut_down; /* and has not crashed */
    bool arms_barrier;  /* after its next start, without an order */
    /* The guard's test shows the previous state of the volume for a while after a change. */
    enum volume_health previous_volume;
    struct duration volume_changed_at;
};

/* A program that a node has started. */
struct job {
    struct program *program;
    char words[100], user[100], *address;
    bool is_source_job, is_check, has_succeeded;
    bool has_reached[SERVERS];
    bool was_trusted[SERVERS]; /* when the job first reached that server */
    char result[1024];
};

enum fault_target {
    HITS_SOURCE,    /* the first server, even if it is no longer the source */
    HITS_CANDIDATE, /* the weak one, unless a story names another */
    HITS_NODE,      /* the weak one */
    HITS_OTHER
};

/* The columns are the name, the target, and whether it always passes. Those up to SOURCE_NO_GUARD
 * can be the cause of a failover. Those after SWITCHOVER occur only in stories. */
/* clang-format off */
#define FAULT_KINDS(X) \
    X(SOURCE_DIES, HITS_SOURCE, false) \
    X(SOURCE_SILENT, HITS_SOURCE, false) \
    X(SOURCE_DISK, HITS_SOURCE, false) /* it hangs */ \
    X(SOURCE_SLOW_DISK, HITS_SOURCE, false) \
    X(SOURCE_FULL, HITS_SOURCE, false) \
    X(SOURCE_DISK_FAILS, HITS_SOURCE, false) \
    X(SOURCE_CUT, HITS_SOURCE, false) /* from some nodes, in one direction or both */ \
    X(SOURCE_NARROW, HITS_SOURCE, false) /* its large packets to some nodes are lost */ \
    X(SOURCE_DENIES, HITS_SOURCE, false) /* the login of the link */ \
    X(SOURCE_COMMIT_HANGS, HITS_SOURCE, false) \
    X(SOURCE_MUTE, HITS_SOURCE, false) \
    X(SOURCE_STAYS_CLOSED, HITS_SOURCE, false) /* it crashes, and cannot be opened afterwards */ \
    X(SOURCE_NO_GUARD, HITS_SOURCE, false) /* its guard dies, or is cut off */ \
    X(SOURCE_SLOW, HITS_SOURCE, false) \
    X(OVERLOAD, HITS_SOURCE, true) \
    X(READ_LOCK, HITS_SOURCE, true) \
    X(LARGE_COMMIT, HITS_SOURCE, true) /* the server takes long to write it to the binlog */ \
    X(LARGE_TRANSFER, HITS_SOURCE, true) /* its bytes arrive slowly */ \
    X(CANDIDATE_DIES, HITS_CANDIDATE, false) \
    X(CANDIDATE_SILENT, HITS_CANDIDATE, false) \
    X(CANDIDATE_DISK, HITS_CANDIDATE, false) \
    X(CANDIDATE_CUT, HITS_CANDIDATE, false) /* from a majority */ \
    X(CANDIDATE_SLOW, HITS_CANDIDATE, false) \
    X(CANDIDATE_SLOW_DISK, HITS_CANDIDATE, false) \
    X(CANDIDATE_FULL, HITS_CANDIDATE, false) \
    X(CANDIDATE_LAGS, HITS_CANDIDATE, false) /* its applier is slower than the application */ \
    X(CANDIDATE_BUSY, HITS_CANDIDATE, false) /* its applier works on one long transaction */ \
    X(CANDIDATE_RESTARTS, HITS_CANDIDATE, false) \
    X(CANDIDATE_NO_GUARD, HITS_CANDIDATE, false) \
    X(CANDIDATE_UNFIT, HITS_CANDIDATE, true) /* a setting fails a check */ \
    X(CANDIDATE_SUSPECT, HITS_CANDIDATE, true) /* until a comparison clears it */ \
    X(NODE_DIES, HITS_NODE, false) \
    X(NODE_SILENT, HITS_NODE, false) \
    X(NODE_DISK, HITS_NODE, false) \
    X(NODE_CUT, HITS_NODE, false) /* from another node, in one direction */ \
    X(NODE_BLIND, HITS_NODE, false) /* it is cut off from the candidates */ \
    X(ROUTER, HITS_OTHER, true) /* all nodes are cut off from all servers */ \
    X(NO_GUARDS, HITS_OTHER, true) /* no guard reaches the cluster */ \
    X(NAMES_SILENT, HITS_OTHER, false) /* the first name server, or both */ \
    X(JOB_FREEZES, HITS_OTHER, false) /* a source job */ \
    X(CHECK_FREEZES, HITS_OTHER, true) /* after it has read the list of servers */ \
    X(FLOOD, HITS_OTHER, false) /* a client takes all connections to the nodes that it can get */ \
    X(SWITCHOVER, HITS_OTHER, false) \
    X(QUERIES_KILLED, HITS_CANDIDATE, true) /* if it has a barrier to hold their commits */
/* clang-format on */

enum fault_kind {
    FAULT_UNUSED,
#define FAULT_ENUM(name, target, passes) FAULT_##name,
    FAULT_KINDS(FAULT_ENUM)
#undef FAULT_ENUM
        FAULT_KIND_COUNT
};

/* Whom SOURCE_CUT and SOURCE_NARROW concern. */
enum fault_nodes { NODES_BY_DICE, NODES_ALL, NODES_WEAK, NODES_STRONG };

struct service_fault {
    enum fault_kind kind;
    /* It begins after `delay`, or else at the n-th statement or change of a source job, or at the
     * n-th packet that source jobs send. With `in_change`, only the packets count that are sent
     * when a source change has reached `step`. */
    struct duration delay;
    unsigned statement, change, packet;
    bool in_change;
    enum source_change_step step;
    struct duration duration; /* 0: it lasts */
    enum fault_nodes nodes;
    unsigned server_id; /* of the candidate; 0: the weak one */
    bool spares_leader; /* the weak node is a follower */
    bool gives_no_time; /* the limit for the pause still counts from the previous fault */
    uint64_t dice;      /* decides its details */

    int victim;      /* the index of a node or a server */
    unsigned starts; /* of that server, when the fault began */
    bool is_due, is_active;
    bool is_two_way; /* TCP soon stops sending if nothing comes back */
    struct job *job; /* the one that is frozen */
};

struct story {
    const char *name;
    struct service_fault faults[FAULTS_MAX];
    unsigned pause_max_s; /* 0: PAUSE_MAX */
    const char *setting;  /* a statement that the operator runs first */
    bool keeps_source;    /* no failover may become final */
    bool replaces_once;   /* at most one may */
    bool keeps_job;       /* no source job may be killed */
};

enum path { PATH_OPEN, PATH_NARROW, PATH_CUT };

struct service {
    struct sim *sim;
    struct service_node nodes[NODES];
    struct service_server servers[SERVERS]; /* the first one begins as the source */
    struct sim_host *operator_host, *stranger;
    bool has_feeds;       /* false: no guard ever runs */
    unsigned source_jobs; /* that are running now */
    unsigned killed_jobs; /* source jobs, so far */

    struct service_fault faults[FAULTS_MAX];
    size_t n_faults;
    /* Random faults harm at most one node and one candidate: those that they have chosen first. */
    int weak_node, weak_candidate;
    struct duration disturbed_at; /* when a fault last began or ended */
    bool is_healed;
    char story[400]; /* the faults so far, in words */
};

extern struct service service;

/* ---- programs.c ---- */

void service_make(uint64_t seed);
void service_start_node(int i);
void service_start_gate(int i);
/* The `stop` of a sim_program whose process consists of one struct program. */
void service_stop_program(struct sim_process *process, void *arg);
/* Runs the statements, of which the last is NULL, on the leader. The errors are only logged. */
void service_operate(const char *const *statements);
void service_start_flood(void);
struct control *service_control(int i);  /* NULL: the node is not running */
int service_leader(void);                /* the one of the newest term; may be NOBODY */
const struct state *service_state(void); /* the leader's; NULL: there is no leader */

/* ---- guard.c ---- */

/* Starts or ends the guard, so that it runs exactly while it should. */
void guard_tend(struct service_server *s);

/* ---- faults.c ---- */

void faults_add(struct service_fault fault);
void faults_add_random(enum fault_kind least, enum fault_kind most);
void faults_choose(void);
void faults_begin(void);
void faults_see_statement(struct mysqld *m, const struct thread *t);
void faults_see_packet(struct job *job, int server); /* NOBODY: it goes to a node */
void faults_see_start_or_end(struct mysqld *m);
void faults_heal(void);
bool faults_are_active(enum fault_kind kind, int victim); /* NOBODY: with any victim */
bool faults_harm_server(int i);
/* The worse of the two directions. */
enum path faults_path(struct sim_host *a, struct sim_host *b);

/* ---- stories.c ---- */

extern const struct story STORIES[]; /* the last one has no name */

/* ---- promises.c ---- */

void promises_begin(void);
void promises_see_packet(struct job *job, int server);
void promises_see_job_end(const struct job *job);
void promises_await_whole(unsigned seconds, const char *when);
/* Runs the faults, until commits have gone on for a while after the last of them. Returns the
 * longest pause. */
struct duration promises_watch_commits(struct duration limit);
void promises_check_threads(void);
bool promises_is_ready(void); /* does the leader say that a failover is? */
bool promises_has_committed(void);
unsigned promises_count_failovers(void); /* the automatic ones that have become final */

#endif
