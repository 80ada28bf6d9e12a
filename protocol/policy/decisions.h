/* decisions.h: every decision about the role of a database server, as a pure function. The daemon,
 * the commands and the gate collect facts, call one of these functions, and carry out the result.
 * tests/unit/protocol/test_model.c explores all states that these decisions can lead to. */
#ifndef HOLDFAST_PROTOCOL_POLICY_DECISIONS_H
#define HOLDFAST_PROTOCOL_POLICY_DECISIONS_H

#include "protocol/admin/states.h"
#include "protocol/policy/policy.h"
#include "protocol/policy/server_state.h"

/* ---- may this server be promoted? ---- */

enum fitness {
    FIT_NEVER,
    FIT_WITH_LOSS, /* it may lack rows, which only an operator can accept */
    FIT_LATER,     /* a failover would have to wait for it, so a switchover is refused */
    FIT_NOW
};

struct promotion {
    enum fitness fitness; /* the least of the following */
    enum fitness by_state, by_check[CHECK_COUNT];
    bool may_differ;  /* its data is in doubt, even if that is waived: any other server is better */
    bool is_verified; /* it is preferred to an unverified server of the same priority */
    bool is_newer;    /* than another server, which may be unable to replicate from it */
};

struct promotion decide_promotion(const struct policy *policy, struct server_status status,
                                  const struct check_set *failed);
/* Of two candidates with the same data, a failover prefers the one with the higher number. */
uint64_t promotion_rank(struct promotion p, uint32_t priority);
/* The fitness that a source change of this kind requires without an operator's consent. */
enum fitness promotion_needs(enum source_change_kind kind);

/* ---- can the source commit without the cluster? ---- */

enum fence {
    FENCE_NONE,          /* it may have commits that the cluster lacks */
    FENCE_UNTIL_RESTART, /* after a restart, only an operator keeps clients away from it */
    FENCE_HOLDS,
    FENCES
};
extern const char *const FENCE_NAMES[FENCES];

/* All as last seen: the source may be dead. */
struct fence_facts {
    enum mode mode;
    bool waits_for_us; /* each commit waits for an ACK, and only the cluster sends one */
    bool waits_forever;
    bool has_account; /* without the failover account, a gate leaves the source as configured */
    enum server_startup startup;
};

enum fence decide_fence(const struct fence_facts *facts);

/* ---- may the cluster replace a lost source automatically? ---- */

enum failover_blocker {
    BLOCKER_NONE,
    BLOCKER_MODE,
    BLOCKER_NO_CANDIDATE,
    BLOCKER_CHANGE,
    BLOCKER_NOT_FOLLOWING,
    BLOCKER_ADDRESS_LIST,
    BLOCKER_GATE,
    BLOCKER_FENCE,
    BLOCKER_PROFILE
};

struct failover_facts {
    enum mode mode;
    enum server_state source;
    enum fence fence;
    bool is_lost; /* the source is silent or stalled */
    bool is_outside_profile;
    bool has_candidates, has_unfinished_change, is_following, has_address_list;
};

enum failover_blocker decide_failover(const struct failover_facts *facts);

/* ---- only the source takes writes ---- */

struct write_facts {
    enum server_state state;
    bool is_known;       /* the cluster has its address */
    bool is_being_built; /* by `replica add` */
    bool has_one_source; /* the cluster follows one address, so no other tool chooses the source */
};

/* Does a local data change make the gate take this server offline? */
bool decide_forbidding_writes(const struct policy *policy, const struct write_facts *facts);

enum offline_reason { OFFLINE_NOT_NEEDED, OFFLINE_FOR_HOOK, OFFLINE_FOR_XA };

/* Why does an old source have to stay offline? */
enum offline_reason decide_offline(const struct policy *policy, bool hook_is_pending,
                                   bool has_prepared_xa);

/* ---- how does a server start? ---- */

/* The part of a server's state that its gate needs. Gates of all versions understand it. */
enum server_role decide_role(enum mode mode, struct server_status status, bool has_account);
/* False: the gate has to ask again. */
bool decide_admission(enum server_state state, bool failover_is_imminent);

enum start_mode {
    START_CLOSED,     /* read-only and offline; named after its value in JSON */
    START_READABLE,   /* read-only */
    START_REPLICA,    /* read-only; scheduled events as the user has configured them */
    START_WRITABLE,   /* by `gate override --writable`: takes writes, and waits for no ACK */
    START_CONFIGURED, /* all as the user has configured it */
    START_MODES
};

enum marker { MARKER_NONE, MARKER_READABLE, MARKER_WRITABLE }; /* left by `gate override` */

struct start_facts {
    bool has_majority;
    enum server_role role; /* the majority's answer */
    bool had_crashed;      /* earlier, and the cluster has not opened the server since */
    bool stays_offline;    /* the cluster keeps this replica offline */
    bool has_waited_long;  /* for a majority */
    bool crashed;
    bool ends_with_own; /* the server itself has written the last transaction of its binlog */
    bool has_channel;
    enum marker marker;
};

struct start {
    enum start_mode mode;
    /* On MariaDB, read_only does not stop administrators. So their commits have to wait for an ACK
     * if the server is or may be a source. Never for a replica: its applier would wait, too. */
    bool fenced;
    bool waits; /* the server must not start yet */
    bool rewinds;
    bool recovers; /* see decide_recovery */
};

struct start decide_start(const struct start_facts *facts);

/* What does the gate do with a relaxed server after a crash of its machine? */
enum recovery_action { RECOVERY_WAITS, RECOVERY_REPLAYS, RECOVERY_REBUILDS, RECOVERY_BLOCKS };

struct recovery_facts {
    enum server_role role;
    bool can_replay;
    bool may_have_only_copy; /* of a commit that has returned to a client */
    bool has_waited_long;    /* for a candidate to take over */
};

enum recovery_action decide_recovery(const struct recovery_facts *facts);

/* May the gate replace the data of an old source that it cannot rewind? */
enum rebuild_verdict {
    REBUILD_OFF,
    REBUILD_AFTER_LOSS,
    REBUILD_HAS_ERRANT,
    REBUILD_HAS_DIFFERENCE,
    REBUILD_AWAITS_SOURCE,
    REBUILD_ALLOWED,
    REBUILD_VERDICTS
};
extern const char *const REBUILD_VERDICT_NAMES[REBUILD_VERDICTS];

struct rebuild_facts {
    enum mode mode;
    bool is_enabled;
    enum server_state state;
    bool has_loss_alarm, has_errant_writes;
    bool has_difference; /* between any two servers: the old source may have the correct version */
    bool source_is_healthy;
};

enum rebuild_verdict decide_rebuild(const struct rebuild_facts *facts);

enum reopening {
    REOPEN_NOTHING,
    REOPEN_SEMI_SYNC, /* the replication account is enough for this */
    REOPEN_WRITES     /* switch semi-sync on, and then read_only off */
};

/* What does the leader do for a source that has restarted? */
enum reopening decide_reopening(enum mode mode, enum server_startup startup, bool has_account,
                                bool starts_without_semi_sync);

/* ---- what does the leader run next? ---- */

enum failover_job {
    JOB_NONE,
    JOB_FAILOVER,
    JOB_RESUME,     /* finish or undo a source change whose runner is gone */
    JOB_REOPEN,     /* see decide_reopening */
    JOB_SWITCHOVER, /* for an operator, for a drill, or before the source is shut down */
    JOB_DRY_SWITCHOVER,
    JOB_CHECK, /* check all known servers, and store the results */
    JOB_REJOIN,
    JOB_VERIFY,        /* never queued: see node/failover/verifier.h */
    JOB_WATCH_REPLICAS /* never queued: it runs all the time, on every node */
};

struct job_facts {
    bool has_account, has_unfinished_change, runner_is_gone, failover_is_due;
    enum reopening reopening; /* REOPEN_NOTHING unless the source may have restarted */
    enum failover_job requested;
};

/* The next job that concerns the source. */
enum failover_job decide_job(const struct job_facts *facts);

enum rejoining_by {
    REJOIN_BY_NOBODY, /* nothing is to be done, or the gate has to act first */
    REJOIN_BY_LEADER,
    REJOIN_BY_OPERATOR
};

enum rejoining_by decide_rejoin(enum mode mode, struct server_status status, bool is_candidate,
                                bool has_account);

#endif
