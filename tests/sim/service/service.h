/* service.h: a simulated cluster in managed mode, as an application sees it: three nodes that run
 * their real jobs, and three servers (mysqld.h), each with a gate.
 *
 * - programs.c: the nodes, their jobs, the gates, and the operator.
 * - faults.c: the faults of a seed.
 * - main.c: the course of a run, and the promises that it checks. */
#ifndef HOLDFAST_SIM_SERVICE_SERVICE_H
#define HOLDFAST_SIM_SERVICE_SERVICE_H

#include "node/admin/control.h"
#include "tests/sim/service/mysqld.h"

enum { NODES = 3, SERVERS = 3, FAULTS_MAX = 3, NOBODY = -1 };

struct service_node {
    struct sim_host *host;
    struct config config;
    struct control *control; /* of the last process */
};

struct service_server {
    struct mysqld *mysqld;
    struct sim_host *gate;
    bool stays_down;
};

#define FAULT_KINDS(X) \
    X(SOURCE_DIES) \
    X(SOURCE_SILENT) \
    X(SOURCE_DISK) \
    X(SOURCE_CUT)    /* between the source and some nodes, in one direction or both */ \
    X(SOURCE_NARROW) /* large packets from the source to some nodes are lost */ \
    X(SOURCE_SLOW) \
    X(CANDIDATE_DIES) \
    X(CANDIDATE_SILENT) \
    X(CANDIDATE_DISK) \
    X(CANDIDATE_SLOW) \
    X(NODE_DIES) \
    X(NODE_SILENT) \
    X(NODE_DISK) \
    X(NODE_CUT)   /* from another node, in one direction */ \
    X(NODE_BLIND) /* it is cut off from the candidates */ \
    X(FLOOD)      /* a client without privileges takes all connections that it can get */ \
    X(SWITCHOVER)

enum fault_kind {
#define FAULT_ENUM(name) FAULT_##name,
    FAULT_KINDS(FAULT_ENUM)
#undef FAULT_ENUM
        FAULT_KIND_COUNT
};

struct service_fault {
    enum fault_kind kind;
    /* It begins after `delay`, or else at the n-th statement or change of a source job. */
    uint64_t delay;
    unsigned statement, change;
    uint64_t duration; /* 0: it lasts */
    uint64_t dice;     /* decides its details */
    int victim;        /* the index of a node or a server */
    bool is_active;
};

struct service {
    struct sim *sim;
    struct service_node nodes[NODES];
    struct service_server servers[SERVERS]; /* the first one begins as the source */
    struct sim_host *operator_host, *stranger;
    unsigned source_jobs; /* that are running now */

    struct service_fault faults[FAULTS_MAX];
    size_t n_faults;
    /* Faults harm at most one node and one candidate: those that they have chosen first. */
    int weak_node, weak_candidate;
    uint64_t disturbed_at; /* when a fault last began or ended */
    bool is_healed;
    char story[400]; /* the faults so far, in words */
};

extern struct service service;

/* ---- programs.c ---- */

void service_make(uint64_t seed);
void service_start_node(int i);
void service_start_gate(int i);
/* Runs the statements, of which the last is NULL, on the leader. The errors are only logged. */
void service_operate(const char *const *statements);
void service_start_flood(void);
struct control *service_control(int i); /* NULL: the node is not running */
int service_leader(void);               /* the one of the newest term; may be NOBODY */

/* ---- faults.c ---- */

void faults_choose(void);
void faults_add(enum fault_kind kind); /* a lasting one, which begins at once */
void faults_begin(void);
void faults_see_statement(struct mysqld *m, const struct thread *t);
void faults_heal(void);
/* Leaves no candidate that a majority can promote. */
void faults_disable_candidates(void);

#endif
