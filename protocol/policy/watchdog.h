/* watchdog.h: the rules of the watchdog, as pure functions: whether a commit is due although none
 * is acknowledged, and what the leader does about that. node/failover/watchdog.c collects the
 * facts. */
#ifndef HOLDFAST_PROTOCOL_POLICY_WATCHDOG_H
#define HOLDFAST_PROTOCOL_POLICY_WATCHDOG_H

#include <stdbool.h>
#include <stdint.h>

/* ---- why is no commit acknowledged? ---- */

/* The members send each other these numbers. */
enum stall {
    STALL_NONE, /* no commit is due */
    /* The facts do not say, so the last fault stands. */
    STALL_UNKNOWN,
    STALL_CONNECTING,
    /* Commits wait, but another source would not help, or another rule is in charge. */
    STALL_CHANGE,
    STALL_CLUSTER,
    STALL_START,
    STALL_SILENT,
    STALL_LOGIN,
    STALL_LARGE,
    /* The rest are faults, and count towards failover_stall. */
    STALL_PATH,
    STALL_DISK,
    STALL_CLOSED,
    STALL_HUNG,
    STALLS
};

/* Each completes the sentence "writes are down, because". */
extern const char *const STALL_REASONS[STALLS];

static inline bool stall_is_fault(enum stall stall)
{
    return stall >= STALL_PATH;
}

/* What the source's sessions were doing at the last look. */
enum sessions_state {
    SESSIONS_UNKNOWN,
    SESSIONS_IDLE, /* none is committing; they may wait for locks */
    SESSIONS_COMMIT,
    SESSIONS_AWAIT_ACK
};

enum link_state {
    LINK_OPENING, /* it has not failed yet */
    LINK_IDLE,    /* it streams, and gets heartbeats */
    LINK_BUSY,    /* it is receiving a large transaction */
    LINK_DENIED,  /* the source has refused the login, or this node could not even try */
    LINK_BROKEN
};

struct stall_facts {
    uint64_t quiet_s;   /* since the last acknowledged commit */
    uint64_t stalled_s; /* for how long that has had no good reason */
    bool is_changing;   /* a source change has not been decided yet */
    bool cluster_can_ack, awaits_recovery;
    bool source_answers; /* any voter, with any bytes */
    bool is_closed;      /* the cluster has to make the source writable, and has not managed to */
    enum link_state link;
    bool probes; /* so a commit is due every few seconds, and the sessions are watched */
    enum sessions_state sessions;
    uint64_t oldest_commit_s; /* the age of the oldest statement that is committing */
    uint64_t oldest_writer_s; /* the age of the oldest transaction that may be committing */
    bool redo_hangs;
    bool commits_fail;    /* with an I/O error */
    bool statements_hang; /* on two connections, although the source greets new ones */
};

enum stall decide_stall(const struct stall_facts *facts);

/* ---- what does the leader do? ---- */

enum remedy { REMEDY_NONE, REMEDY_LEADER, REMEDY_FAILOVER };

struct remedy_facts {
    enum stall stall;
    uint64_t stalled_ms;   /* for how long the fault has lasted, under any leader */
    uint64_t confirmed_ms; /* for how long this leader has seen it */
    bool has_other_leader; /* a voter reaches the source, and has not been tried yet */
    uint64_t limit_s;      /* after which the source is replaced; 0: never */
    bool has_candidate;
    bool is_spent; /* the watchdog has replaced a source, and no commit has followed */
};

struct next_remedy {
    enum remedy remedy;
    uint64_t in_ms; /* 0: it is due */
};

/* decide_failover still applies to REMEDY_FAILOVER. */
struct next_remedy decide_remedy(const struct remedy_facts *facts);

#endif
