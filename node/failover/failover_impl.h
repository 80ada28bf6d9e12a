/* failover_impl.h: private to node/failover. Everything runs on the loop. */
#ifndef HOLDFAST_NODE_FAILOVER_FAILOVER_IMPL_H
#define HOLDFAST_NODE_FAILOVER_FAILOVER_IMPL_H

#include "node/failover/failover.h"
#include "node/replicas/verification.h"

#include "protocol/policy/durability.h"
#include "raft/state/servers.h"
#include "raft/state/settings.h"

/* Times are in ns of the loop's clock, and say when
 * something was last true. */
struct durability_watch {
    enum sync_reason reason; /* at the last durability_tend */
    uint64_t followed_at, disabled_at, ready_at, guarded_at;
    uint64_t
        disturbed_at;    /* 0: this leader has found the source relaxed, and has had no objection */
    uint64_t obeyed_at;  /* the source was not relaxed against the decision */
    uint64_t held_until; /* see ALTER DURABILITY HOLD */
    uint32_t held_server;
    uint64_t next_scan_at;
};

struct verifier {
    uint64_t calm_since; /* ns; 0: nothing may be verified now */
    uint64_t look_at;
    struct verifier_turn {
        uint32_t server_id;
        unsigned failures;           /* in a row */
        uint64_t ended_at, retry_at; /* ns */
        char error[240];
    } turns[VERIFIER_REPLICAS_MAX], *running;
};

/* All times are ns of the loop's clock, unless a comment says otherwise. */
struct failover {
    struct env *loop;
    struct cluster *cluster;
    struct source *source;
    struct monitor *monitor;
    struct env_timer tick;
    bool ticking;

    /* silence.c */
    struct client *ping; /* the connection that tests whether the source answers */
    struct env_addr address;
    uint64_t heard_at, opened_at; /* when the source last answered, and when `ping` was opened */
    uint64_t link_counts_from;    /* what the link heard before may be from another server */
    bool was_changing;            /* a source change decided where the link connects */
    uint64_t closed_at;           /* when the source closed our connection; 0: it has not */
    bool refused;                 /* it has refused the last attempt to connect */

    /* fence.c */
    bool proposing;
    /* when the source was last seen to wait for our ACKs, seconds since 1970 */
    uint64_t fence_seen;

    /* released.c */
    const char *data_dir;
    uint32_t released; /* see failover_released */

    /* failover.c */
    struct recovery {                 /* the wait for a source that its gate has let start */
        uint64_t until, term, starts; /* recovery_until, the term and the starts when it began */
        uint64_t heard_at;            /* see failover_hear_guard */
    } recovery;
    uint64_t due_since; /* since when this node finds a failover necessary and allowed; 0: not */
    char refusal[512];  /* why the last JOB_FAILOVER failed */
    char obstacle[800], logged[900];

    /* job_queue.c */
    struct lane {
        enum failover_job running;
        uint64_t began_at, next_at; /* no job starts before next_at */
        unsigned failures;          /* in a row */
        char error[500];            /* of the last one; "": it has a problem of its own */
    } lanes[JOB_LANES];
    uint64_t
        runner_at; /* when the source change's runner last gave a sign of life; 0: it gave up */
    /* source_status.since_wall when JOB_REOPEN was last started. A different value means that the
     * link has reconnected, so the source may have restarted. */
    uint64_t link_seen;
    struct stuck_change { /* consecutive failures of JOB_RESUME to make the new source writable */
        uint64_t number, link_bytes; /* the change, and source_status.bytes at the first failure */
        uint64_t first_at, last_at;
    } stuck;
    uint64_t checked_change; /* the newest source change when JOB_CHECK was last started */
    uint64_t checked_at;     /* see failover_checked_at */
    bool wants_check;
    uint32_t rejoined_last; /* the server of the last JOB_REJOIN */
    enum failover_job wanted_switch;
    enum drill_state drill_state;
    char drill_result[512];
    uint32_t leaving; /* the server that `leave_state` is about */
    enum leave_state leave_state;

    struct durability_watch durability; /* durability.c */
    struct verifier verifier;           /* verifier.c */
};

static inline const struct state *failover_state(const struct failover *f)
{
    return cluster_state(f->cluster);
}

static inline bool failover_has_account(const struct failover *f)
{
    return servers_account(failover_state(f)) != NULL;
}

static inline enum mode failover_mode(const struct failover *f)
{
    return state_mode(failover_state(f));
}

bool failover_is_automatic(const struct failover *f); /* the setting, whatever the mode */
struct server_status failover_source_status(const struct failover *f);
struct record_server failover_source(const struct failover *f);
void failover_log_decision(void *failover);

/* ---- silence.c ---- */

/* Has the source been silent for failover_after seconds, during failover_pause? */
bool silence_is_prolonged(const struct failover *f);
bool silence_is_watched(const struct failover *f);
void silence_settings_changed(struct failover *f);
/* Sends the next ping. True: the source may have just died, so call it again very soon. */
bool silence_ping(struct failover *f);
/* True if the source is gone for a majority of the voters, and no voter reaches it. */
bool silence_has_majority(const struct failover *f);

/* ---- fence.c ---- */

void fence_renew(struct failover *f);
/* f->proposing is set until the record is stored, or that has failed. */
void fence_propose(struct failover *f, struct record *record);

/* ---- released.c ---- */

void released_forget_if_stored(struct failover *f);
void released_store(struct failover *f); /* only on the leader */
/* Does a member or a stored check say that the source was released? */
bool released_is_known(const struct failover *f);

/* ---- sql_source_change.c ---- */

/* Adds a cell: why a server that has lost writes may have commits that the cluster lacks. */
void sql_put_doubt(struct table *table, const struct control *control, uint32_t server_id);

/* ---- job_queue.c ---- */

void job_queue_leading(struct failover *f);
/* For how many seconds has every attempt to make the new source writable failed? */
uint64_t job_queue_stuck_s(const struct failover *f);

#endif
