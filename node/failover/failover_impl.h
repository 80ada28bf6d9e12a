/* failover_impl.h: private to node/failover. Everything runs on the loop. */
#ifndef HOLDFAST_NODE_FAILOVER_FAILOVER_IMPL_H
#define HOLDFAST_NODE_FAILOVER_FAILOVER_IMPL_H

#include "node/child/job_health.h"
#include "node/failover/failover.h"
#include "node/replicas/verification.h"

#include "protocol/policy/durability.h"
#include "raft/state/servers.h"
#include "raft/state/settings.h"

/* The times say when something was last true. */
struct durability_watch {
    enum sync_reason reason; /* at the last durability_tend */
    struct instant followed_at, disabled_at, ready_at, guarded_at;
    /* 0: this leader has found the source relaxed, and has had no objection */
    struct instant disturbed_at;
    struct instant obeyed_at;  /* the source was not relaxed against the decision */
    struct instant held_until; /* see ALTER DURABILITY HOLD */
    uint32_t held_server;
    struct instant next_scan_at;
};

struct verifier {
    struct instant calm_since; /* 0: nothing may be verified now */
    struct instant look_at;
    struct verifier_replica {
        uint32_t server_id;
        bool has_failed; /* the job has reported that, and goes on with the others */
    } turn[VERIFIER_REPLICAS_MAX];
    size_t n; /* 0: no turn is under way */
};

struct watchdog {
    struct gtid_set *executed; /* the cluster's, at the last tick */
    uint32_t source_id;
    /* of the last acknowledged commit, or else of the last source change */
    struct instant progress_at;
    uint64_t close_commits;  /* in a row up to that one, each only a moment after the last */
    struct instant well_at;  /* when writes were last up, or no commit was due */
    struct instant calm_at;  /* the same, or when commits waited for a reason that is no stall */
    struct observation seen; /* at the last tick, on the leader */
    enum cause cause;        /* the leader's last finding, from `found_at` */
    bool is_large;           /* it waits for a large commit that has arrived */
    bool is_hung;            /* see source_note_hung */
    struct instant found_at;
    struct instant guardless_at; /* see awaits_guards in struct decision; 0: never */
    struct instant up_at;        /* the last tick at which nothing said that writes were down */
    struct instant down_at;      /* the last tick at which status said that they were */
    struct instant confirmed_at; /* since when this leader has found a stall; 0: it does not */
    uint64_t link_read;          /* source_status.read when the link last counted as busy */
    struct instant busy_at;      /* the time of that */
    struct instant large_until;  /* as in source_status, but from the last leader */
    uint64_t spent;              /* see struct cluster_watch */
    struct instant aside_at, transfer_at; /* of the last handover, and of the earliest next one */
};

struct reach {
    uint64_t reached; /* see struct cluster_watch */
    /* The candidates that a failover would try. If the last check found none fit, these are all
     * that answer: no check runs while the source stalls, and the failover inspects them anew. */
    uint64_t tried;
    struct blind_voter {
        uint64_t id, missed;
        struct instant since;
    } blind[CLUSTER_MEMBERS_MAX];
};

struct failover {
    struct control *control;
    struct env *loop;
    struct cluster *cluster;
    struct source *source;
    struct monitor *monitor;
    struct env_timer tick;
    bool ticking;

    /* silence.c */
    struct ping {
        struct failover *failover;
        struct client *client;
        struct instant asked_at;
        bool is_logged_in;
    } pings[2];
    /* The first tests whether the source answers. The second was slow to answer, and is kept until
     * the first has logged in: a source at max_connections admits no new one. */
    struct ping *ping, *spare;
    struct env_addr address;
    /* when the source last answered, and when `ping` was opened */
    struct instant heard_at, opened_at;
    struct instant link_counts_from; /* what the link heard before may be from another server */
    bool was_changing;               /* a source change decided where the link connects */
    struct instant closed_at;        /* when the source closed our connection; 0: it has not */
    bool refused;                    /* it has refused the last attempt to connect */

    struct instant answered_at;     /* when a query of the ping last returned */
    struct instant renewed_at;      /* see watchdog_renew */
    struct instant leader_heard_at; /* when the source last answered the previous leader */
    struct committed_end {          /* MariaDB: the end of the last commit that it has confirmed */
        char file[FILE_NAME_SIZE];
        uint64_t offset;
        struct instant asked_at; /* 0: the end is unknown */
        /* its counters of commits that wait, that have stopped waiting, and that got no ACK */
        uint64_t waiting, confirmed, no_tx;
        uint64_t first_confirmed; /* in the first answer after the last acknowledged commit */
    } committed_end;
    /* when the runner first asked for the step "final"; 0: not yet */
    struct instant decision_asked_at;

    struct watchdog watchdog; /* watchdog.c */
    struct reach reach;       /* reach.c */

    /* fence.c */
    bool proposing;
    uint64_t index; /* the last entry that was applied */
    struct instant index_at;
    /* when the source was last seen to wait for our ACKs, seconds since 1970 */
    uint64_t fence_seen;

    struct { /* fallback.c */
        /* the cluster's GTIDs when this leader first found an obstacle; NULL: it finds none */
        struct gtid_set *suspected_at;
        bool is_queued, is_accepted;
    } fallback;

    /* released.c */
    const char *data_dir;
    uint32_t released; /* see failover_released */

    /* failover.c */
    struct recovery {            /* the wait for a source that its gate has let start */
        struct wall_time until;  /* recovery_until when it began */
        uint64_t term, starts;   /* likewise */
        struct instant heard_at; /* see failover_hear_guard */
    } recovery;
    /* since when this node finds a failover necessary and allowed; 0: not */
    struct instant due_since;
    struct instant end_pause_at; /* the end of an expired pause is not proposed again before this */
    char refusal[800];           /* why the last JOB_FAILOVER failed */
    char obstacle[800], logged[900];

    /* job_queue.c */
    struct lane {
        enum failover_job running;
        struct instant began_at, next_at; /* no job starts before next_at */
        uint64_t began_change;            /* the newest source change at began_at */
        uint32_t server_id;               /* of the last JOB_REJOIN; 0 in the other lanes */
        uint64_t began_starts;            /* the starts of the job's server at began_at */
    } lanes[JOB_LANES];
    struct job_lease { /* of the job in LANE_SOURCE */
        struct instant renewed_at;
        uint64_t change; /* the newest source change at that time, and its step */
        enum source_change_step step;
        unsigned expiries;  /* in a row; each doubles the next lease */
        const char *ending; /* why the job has been killed; NULL: it has not */
    } lease;
    uint32_t last_rejoin_id; /* the server whose rejoin was started last, in any lane */
    /* when the source change's runner last gave a sign of life; 0: it gave up */
    struct instant runner_at;
    /* source_status.since_wall when JOB_REOPEN was last started. A different value means that the
     * link has reconnected, so the source may have restarted. */
    struct wall_time link_seen;
    bool wants_handover;       /* a failover has failed, and the watchdog has not seen that yet */
    bool failover_has_failed;  /* the last job was a JOB_FAILOVER that could not even begin a change
                                */
    uint64_t checked_change;   /* the newest source change when JOB_CHECK was last started */
    struct instant checked_at; /* see failover_checked_at */
    bool wants_check;
    struct instant switch_at; /* no requested switchover starts before this time */

    /* switchovers.c */
    enum failover_job wanted_switch;
    struct switchover_request switchover;
    enum drill_state drill_state; /* of the last switchover that an operator has requested */
    char drill_result[512];
    uint32_t leaving; /* the server that `leave_state` is about */
    struct instant leaving_since;
    enum leave_state leave_state;
    uint64_t held_change; /* the last switchover for which the switchover hook has ended */
    enum drill_state hold_state;

    struct durability_watch durability; /* durability.c */
    struct verifier verifier;           /* verifier.c */
};

static inline const struct state *failover_state(const struct failover *f)
{
    return cluster_state(f->cluster);
}

static inline bool failover_has_account(const struct failover *f)
{
    return servers_account(failover_state(f)) != nullptr;
}

static inline enum mode failover_mode(const struct failover *f)
{
    return state_mode(failover_state(f));
}

bool failover_is_automatic(const struct failover *f); /* the setting, unless it is paused */
/* Counts the automatic failovers within failover_pause. `cause` NULL: whatever their cause. */
size_t failover_count_recent(const struct failover *f, const char *cause);
bool failover_has_candidates(const struct failover *f);
struct server_status failover_source_status(const struct failover *f);
struct record_server failover_source(const struct failover *f);
void failover_log_decision(void *failover);
/* Has the gate let the source start, while the cluster has not opened it since? */
bool failover_source_has_started(const struct failover *f);

/* The voters that are reachable and have sent a recent report, this node included. */
struct voters {
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n;
    size_t all;     /* the number of voters, reachable or not */
    size_t storing; /* those that can store the binlog */
};
void failover_get_voters(const struct failover *f, struct voters *voters);

/* ---- silence.c ---- */

struct duration silence_length(const struct failover *f);
/* Has the source closed its connection, and does it refuse a new one? */
bool silence_process_has_ended(const struct failover *f);
/* The time until failover_is_silent, if the source stays silent. */
struct duration silence_remaining(const struct failover *f);
/* How many times as long as usual a failover has to wait, because of recent ones. */
unsigned silence_flap_factor(const struct failover *f);
void silence_hear_leader(struct failover *f, const struct cluster_member_info *leader);
void silence_leading(struct failover *f);
bool silence_is_watched(const struct failover *f);
void silence_open(struct failover *f);
void silence_stop(struct failover *f);
void silence_settings_changed(struct failover *f);
/* Sends the next ping. True: the source may have just died, so call it again very soon. */
bool silence_ping(struct failover *f);
bool silence_renew(struct failover *f); /* see watchdog_renew */
/* Call it when a failover is about to become final. True: the old source has not said since the
 * first such call whether it has released a waiting commit. */
bool silence_awaits_committed_end(struct failover *f);
/* True if the source is gone for a majority of the voters, and no voter reaches it. */
bool silence_has_majority(const struct failover *f);

/* ---- watchdog.c ---- */

void watchdog_tend(struct failover *f, const struct voters *voters);
void watchdog_leading(struct failover *f);
struct decision watchdog_decide(const struct failover *f);             /* on the leader */
bool watchdog_hands_over(const struct failover *f, struct decision d); /* at the next tick */
/* Says what is missing if there is no recent commit, and no finding either. Otherwise NULL. */
const char *watchdog_doubt(const struct failover *f);
/* 0: writes are not down, or only just */
struct duration watchdog_down_time(const struct failover *f);
/* A job would only hang on such a source, and leave its statement behind. */
static inline bool watchdog_source_hangs(const struct failover *f)
{
    return f->watchdog.is_hung ||
           (f->watchdog.cause >= CAUSE_VOLUME && time_is_set(watchdog_down_time(f)));
}
/* Call it when a failover is about to begin. It tries the source again over a new connection, and
 * returns false while that attempt needs more time, or if the link works again. True: the failover
 * may begin, provided that it is still due. */
bool watchdog_renew(struct failover *f, const struct decision *d);
/* Fills in the cause of a source change that is beginning, and since when writes have been down. */
void watchdog_begin_change(struct failover *f, const struct decision *d,
                           struct source_change *change);

/* ---- reach.c ---- */

void reach_tend(struct failover *f, const struct voters *voters);
bool reach_is_blind(const struct failover *f);    /* does it reach no candidate, while others do? */
bool reach_hears_guard(const struct failover *f); /* that of any candidate */
bool reach_has_healthy_candidate(const struct failover *f); /* by its guard's test of the volumes */
bool reach_has_current_candidate(const struct failover *f); /* one that has applied everything */

struct best_candidate {
    const struct record_server *server; /* NULL: there is no candidate */
    enum { PROOF_UNFIT, PROOF_UNREACHED, PROOF_STUCK, PROOF_READY } proof;
    struct duration lag;
};
struct best_candidate reach_find_best(const struct failover *f, const struct voters *voters);

/* ---- fence.c ---- */

/* Has the source confirmed a commit that the cluster lacks? */
bool fence_was_passed(const struct failover *f);
/* Has the cluster recently committed an entry? If need be, fence_renew proposes one for that. */
bool fence_has_recent_entry(const struct failover *f);
void fence_renew(struct failover *f);
/* f->proposing is set until the record is stored, or that has failed. */
void fence_propose(struct failover *f, struct record *record);

/* ---- fallback.c ---- */

void fallback_tend(struct failover *f); /* at each tick, on every node */

/* ---- released.c ---- */

void released_forget_if_stored(struct failover *f);
void released_store(struct failover *f); /* only on the leader */
/* Does a member or a stored check say that the source was released? */
bool released_is_known(const struct failover *f);

/* ---- sql_servers.c ---- */

struct sql_call;
/* Fails the statement unless it comes from that server's gate, or from an account with a role. */
bool sql_may_speak_for(struct sql_call *call, uint32_t server_id, uint32_t roles);

/* ---- sql_source_change.c ---- */

/* Adds a cell: why a server that has lost writes may have commits that the cluster lacks. */
void sql_put_doubt(struct table *table, const struct control *control, uint32_t server_id);

/* ---- switchovers.c ---- */

/* Call it when the job has ended. Returns true if another switchover is wanted now. */
bool switchovers_ended(struct failover *f, bool ok, bool has_begun_change, const char *result);
void switchovers_cancel(struct failover *f, const char *why);
void switchovers_leading(struct failover *f);
enum drill_state switchovers_hold_state(const struct failover *f);

/* ---- job_queue.c ---- */

void job_queue_leading(struct failover *f);
/* Has the job that opens a restarted source failed, or is it overdue? */
bool job_queue_cannot_reopen(const struct failover *f);
void job_queue_note_catching_up(struct failover *f); /* a failover says that its candidate is */

#endif
