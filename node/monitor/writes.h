/* writes.h: can clients write? The answer is the first line of `status`. It is only reported, and
 * never causes a failover.
 *
 * The caller notes the facts once a second. A symptom enters the verdict when it has been seen for
 * some seconds, and leaves it when it has been absent for some seconds. So neither a short pause
 * nor clients that give up and come back make the verdict flap.
 *
 * Pure. The caller owns all structs. */
#ifndef HOLDFAST_NODE_MONITOR_WRITES_H
#define HOLDFAST_NODE_MONITOR_WRITES_H

#include "node/monitor/process_list.h"
#include "protocol/admin/states.h"

/* clang-format off */

/* C(code, reason). docs/monitoring.md lists the codes. */
#define WRITES_CAUSES(C) \
    C(none, "") \
    /* for WRITES_UNKNOWN */ \
    C(not_followed, "the cluster follows no source") \
    C(not_leader, "only a leader watches the source") \
    C(released, "the source was released, and only a leader watches it") \
    C(changing, "the source or the leader is changing") \
    C(waived, "the source is read-only, and that check is waived") \
    C(unobserved, "the leader has no recent measurement") \
    C(hidden, "statements run, but none commits") \
    /* for WRITES_DOWN */ \
    C(no_leader, "commits wait, unless other nodes have a leader") \
    C(outage, "") \
    C(source_lost, "the source does not answer") \
    C(read_only, "the source is read-only") \
    C(global_lock, "a global lock blocks them") \
    C(connections, "max_connections is reached") \
    /* for WRITES_SLOW */ \
    C(volume, "a volume of the source is full or faulty, so some may fail") \
    C(table_lock, "some wait for a lock on a table") \
    /* for both; of several explanations, the first one counts */ \
    C(disk, "commits wait for the source's disk") \
    C(large_transaction, "a large transaction seems to be committing") \
    C(cluster, "commits wait for the cluster") \
    C(overload, "the source is overloaded") \
    C(unexplained, "the source takes seconds to commit or to answer")

/* clang-format on */

enum writes_cause {
#define WRITES_CAUSE_ENUM(code, reason) WRITES_##code,
    WRITES_CAUSES(WRITES_CAUSE_ENUM)
#undef WRITES_CAUSE_ENUM
};

/* What the leader's monitor has measured. All times are 0 if nothing waits. */
struct source_activity {
    bool is_silent;             /* the monitor gets no answer, and the link no transaction */
    bool is_unheard;            /* the link is lost or gets nothing, possibly only for a moment */
    bool is_sampled;            /* the counters below are recent */
    struct duration sample_age; /* it also counts time in which this process was suspended */
    bool is_read_only;
    bool is_full;              /* it has reached max_connections */
    bool is_locked;            /* the lock test has timed out */
    bool is_unlocked;          /* the lock test has passed recently */
    struct duration quiet_for; /* since the source counted a commit; UINT64_MAX: it has not yet */
    uint64_t new_commits,
        new_writes;              /* commits, and statements that change rows, in the last second */
    uint64_t running;            /* statements, beyond the fewest that were ever seen running */
    bool probes;                 /* a probe commits every few seconds */
    bool has_slow_probe;         /* the last one took a second or more */
    struct duration probe_time;  /* the age of the present probe */
    struct duration answer_time; /* for how long the query for the counters has had no answer */
    /* for how long commits have waited for an ACK, and the redo log for its disk */
    struct duration ack_time, redo_time;
    /* how long the last question about the binlog waited for a commit */
    struct duration binlog_time;
    bool sends_large;                /* the link is in the middle of a large transaction */
    struct process_summary sessions; /* zeroed without a recent list */
};

struct writes_facts {
    bool is_followed;
    bool needs_acks;  /* an operator can enable semi-sync in copy mode too */
    bool is_released; /* without a majority */
    bool is_leader, has_leader;
    struct duration leaderless_for;
    bool is_changing; /* a source change has not opened a source yet */
    bool is_routine;  /* a switchover is in progress, or a new leader is connecting */
    bool waives_read_only;
    bool has_broken_volume;      /* the guard says that one is full, fails or hangs */
    struct duration outage_time; /* of the cluster's own outage; 0: there is none */
    const char *outage_reason;
    struct source_activity source;
};

enum symptom {
    SYMPTOM_SILENT,
    SYMPTOM_READ_ONLY,
    SYMPTOM_LOCKED,
    SYMPTOM_STALLED,
    SYMPTOM_FULL,
    SYMPTOM_VOLUME,
    SYMPTOM_SLOW,
    SYMPTOM_TABLE_LOCKED,
    SYMPTOM_HIDDEN,
    SYMPTOMS
};

/* Zero it at the start, and for another source. All numbers are seconds. */
struct writes_history {
    struct episode {
        uint64_t seen;   /* in total; 0: there is no episode */
        uint64_t absent; /* since it was last seen */
        uint64_t age;
        struct blocker blocker;
    } episodes[SYMPTOMS];
    enum writes_cause explanation; /* of SYMPTOM_SLOW and SYMPTOM_STALLED */
    bool has_outage;    /* one was reported, so it stays if the link reconnects meanwhile */
    uint64_t returning; /* for how much longer the source counts as back from being unseen */
    uint64_t prompt;    /* for how long commits have been returning promptly */
    uint64_t confirmed; /* for how much longer the last good sign is valid */
};

constexpr int WRITES_REASON_SIZE = 256;

struct writes_verdict {
    enum writes_state state;
    enum writes_cause cause;
    const char *code; /* of the cause; "" for WRITES_none */
    uint64_t seconds; /* for how long writes have been down or slow */
    struct blocker blocker;
    char reason[WRITES_REASON_SIZE]; /* names the blocker too */
};

void writes_note(struct writes_history *history, const struct writes_facts *facts);
/* `facts` may be newer than the last ones that were noted. */
struct writes_verdict writes_judge(const struct writes_history *history,
                                   const struct writes_facts *facts);

#endif
