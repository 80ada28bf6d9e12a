/* watchdog.h: the complete list of causes for which a source is replaced, as one pure function from
 * what the leader observes to what it does next. node/failover/watchdog.c fills in the observation.
 *
 * Whatever is not on the list belongs to the application, and never causes a failover: locks,
 * overload, max_connections, a large transaction. */
#ifndef HOLDFAST_PROTOCOL_POLICY_WATCHDOG_H
#define HOLDFAST_PROTOCOL_POLICY_WATCHDOG_H

#include "protocol/base/time.h"
#include "protocol/admin/feed.h"

enum cause {
    CAUSE_NONE,
    CAUSE_ENDED,
    CAUSE_SILENT,
    /* The rest are stalls, which have to last for failover_stall. */
    CAUSE_VOLUME,
    CAUSE_PATH,
    CAUSE_HUNG,
    CAUSES
};
extern const char *const CAUSE_NAMES[CAUSES];

enum link_state {
    LINK_OPENING, /* it has not failed yet */
    LINK_IDLE,    /* it streams, and gets heartbeats */
    LINK_BUSY,    /* it is receiving a large transaction */
    LINK_DENIED,  /* the source has refused the login */
    LINK_FULL,    /* the same, because it has no connection left */
    LINK_BROKEN
};

struct observation {
    /* the cluster */
    bool is_changing;     /* a source change has not been decided yet */
    bool awaits_recovery; /* the gate has let the source start */
    bool can_store;       /* a majority can */

    /* Is the source there? */
    bool is_gone;                 /* for this node, and for a majority, while no voter reaches it */
    bool has_ended;               /* its process has */
    bool answers;                 /* any voter, with any bytes */
    struct duration silence_left; /* until this node takes it to be gone */

    /* Does it commit? */
    bool expects_commits;             /* they wait for the cluster, and go to a binlog */
    bool has_new_commit;              /* one was acknowledged since the last observation */
    struct duration quiet_for;        /* since the last such commit */
    struct duration client_quiet_for; /* the same without the probes */
    struct duration probe_time;       /* see struct proof_report */
    bool is_steady; /* the last commits have come close together, or a probe has just returned */

    /* If not, why? */
    struct guard_report guard;
    bool cannot_write; /* a commit has failed with an I/O error */
    bool redo_hangs;
    enum link_state link;
    bool commits_wait;     /* at the barrier, or for an ACK */
    bool lacks_all_guards; /* they wait for a guard, and no other server's guard is heard either */
    bool is_unwritable;    /* the cluster has to make the source writable, and has not managed to */
    bool statements_hang;  /* on two established connections */
    bool probe_hangs;      /* its COMMIT has neither returned nor reported a lock timeout */
    bool large_commit_may_last; /* a large transaction has arrived, and no probe has followed it */
    bool commit_blocks_dump;    /* on this flavour, the link gets nothing during a large commit */
    bool lacks_facts;           /* a probe is due, and the sessions or the barrier are unseen */

    /* what earlier observations have shown, under any leader */
    enum cause last_cause;
    struct duration stalled_for;   /* since a prompt commit, or a good reason why there was none */
    struct duration guarded_for;   /* since a decision last had awaits_guards */
    struct duration confirmed_for; /* for how long this leader has seen a stall without a break */

    /* Would a failover help? */
    bool is_automatic;
    struct duration stall_limit; /* failover_stall; 0: never */
    unsigned flap_factor;        /* how many times as long a failover waits, after recent ones */
    bool is_spent;               /* a stalled source was replaced, and no commit has followed */
    bool replaced_weak_source;   /* one with a slow or full volume, within failover_pause */
    bool has_candidate, has_healthy_candidate; /* that this node reaches */

    /* Would another leader? Each id is that of a voter which has not been tried, or 0. */
    bool is_blind;       /* this node reaches no candidate, while others do */
    bool job_has_failed; /* its last attempt at a failover */
    uint64_t reaches_source, reaches_candidate, reaches_both;
    uint64_t hears_source; /* unlike this node, even if it gets no statement through */
};

enum remedy { REMEDY_NONE, REMEDY_LEADER, REMEDY_FAILOVER };

struct decision {
    enum cause cause;
    bool is_known;      /* false: the facts do not say, so the last cause stands */
    bool is_large;      /* only a large commit keeps this from being a stall */
    bool awaits_guards; /* nothing else is wrong, so this time does not count for a failover */
    const char *reason; /* completes "writes are down, because"; NULL: nothing says that they are */

    enum remedy remedy;     /* decide_failover still applies to REMEDY_FAILOVER */
    struct duration due_in; /* 0: it is due */
    uint64_t successor;     /* for REMEDY_LEADER */
    bool needs_healthy_candidate;
    /* Why the leadership is transferred, or why a stalled source is not replaced. May be NULL. */
    const char *explanation;
};

struct decision decide_remedy(const struct observation *o);

static inline bool decision_is_failover(struct decision d)
{
    return d.remedy == REMEDY_FAILOVER && !time_is_set(d.due_in);
}

#define REASON_CHANGE "a source change is in progress"

#endif
