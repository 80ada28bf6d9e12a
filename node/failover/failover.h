/* failover.h: collects the facts by which the cluster acts on the database servers automatically;
 * the rules are in protocol/policy/decisions.h. It never changes a server itself:
 * node/failover/jobs.c starts the procedure that does the work.
 *
 * - silence.c: is the source gone?
 * - watchdog.c: is there a cause for replacing it, and would another leader do?
 * - reach.c: which voters reach which candidates?
 * - fence.c: could the source commit without our ACK? A dead source cannot be asked, so its last
 *   answers are replicated while it is running.
 * - released.c: was it released while the cluster had no majority?
 * - failover.c: may a replica be promoted?
 * - job_queue.c: which procedure has to run next, and for how long may it run?
 * - switchovers.c: has anybody asked for a switchover?
 *
 * The folder also has the statements about database servers (sql_*.c), and what else the leader
 * decides about them: durability.h and verifier.h.
 *
 * The daemon owns struct failover; everything runs on its loop. */
#ifndef HOLDFAST_NODE_FAILOVER_FAILOVER_H
#define HOLDFAST_NODE_FAILOVER_FAILOVER_H

#include "node/monitor/monitor.h"
#include "protocol/policy/decisions.h"
#include "protocol/policy/watchdog.h"

struct control;
struct failover;

/* Only the loop, the cluster, the source and the monitor of `control` have to be set yet. */
struct failover *failover_new(struct control *control);
void failover_stop(struct failover *f); /* then free `f` with mem_free when cluster_close is done */
void failover_leading(struct failover *f); /* this node has begun or ceased to lead */
/* call it when the replicated state has changed, apart from binlog events */
void failover_settings_changed(struct failover *f);

/* Why the cluster has fallen back to protected mode, as a clause about the source; "": it has not,
 * or an operator has accepted that. */
const char *failover_fallback_reason(const struct failover *f);
void failover_accept_fallback(struct failover *f); /* on the leader */

/* ---- silence.c ---- */

/* Is the source gone, as far as this node can tell? */
bool failover_is_silent(const struct failover *f);

/* ---- watchdog.c and reach.c ---- */

/* For this node's reports: `watch` in struct cluster_handler. */
void failover_get_watch(const struct failover *f, struct cluster_watch *watch);
/* The address of a candidate that other voters reach and this one does not; NULL: there is none. */
const char *failover_missed_candidate(const struct failover *f, uint64_t node_id);

/* ---- fence.c ---- */

/* *reason says why the fence does not hold, and is valid until the next call. */
enum fence failover_fence(struct failover *f, const char **reason);
/* Call it when the source's era is closed. Fills in end->cluster, end->doubt and end->fenced_until,
 * which later decide whether that source may be rewound. */
void failover_judge_end(const struct failover *f, struct era_end *end);
/* Is it known that the source has committed nothing that the cluster lacks, other than by its crash
 * recovery? A rewind relies on the same facts. */
bool failover_holds_all_commits(const struct failover *f);
/* Why might a rewind be refused if the source crashed now? "": no reason is known. Valid until the
 * next call. */
const char *failover_rewind_risk(struct failover *f);

/* ---- released.c ---- */

/* Reads the server_id of a release that the cluster has not stored yet; 0: there is none. */
[[nodiscard]] int released_load(struct env *env, const char *data_dir, uint32_t *server_id,
                                struct errmsg *em);
/* Call it once, after failover_new, with that server_id. `data_dir` has to outlive `f`. */
void failover_resume_release(struct failover *f, const char *data_dir, uint32_t server_id);
/* The source is about to be released without a majority. Waits for the disk. */
[[nodiscard]] int failover_note_release(struct failover *f, struct errmsg *em);
/* For this node's reports: `released` in struct cluster_handler. */
uint32_t failover_released(const struct failover *f);

/* ---- failover.c; all of it is for the leader ---- */

/* The obstacle to a failover, and the action and command that remove it (struct
 * problem). */
struct failover_obstacle {
    const char *text; /* NULL: nothing does */
    const char *action, *command;
};

/* Would a failover fail or have to wait if the source died now? The text is valid until the next
 * call. */
struct failover_obstacle failover_unready(struct failover *f);
/* Is the source gone or stalled, and does nothing speak against a failover? */
bool failover_is_due(struct failover *f);
/* Will a failover begin in a moment? Then the gate must not let the source start. */
bool failover_is_imminent(struct failover *f);
/* Has the gate let the source start, and is the cluster still waiting for it? */
bool failover_awaits_recovery(const struct failover *f);
/* The source's gate or guard has asked for its role, so the source is starting or running. */
void failover_hear_guard(struct failover *f);

struct failover_report {
    enum failover_state state;
    /* why a failover is not possible, what it waits for, or how long it would take; may be "" */
    char reason[800];
    bool is_flapping;             /* it waits longer than usual, because of recent failovers */
    const char *action, *command; /* if a failover is not possible: those of the obstacle */
    struct outage {
        uint64_t seconds; /* 0: writes are not down, and the rest is void */
        enum cause cause;
        const char *reason;
        enum remedy remedy;
        struct duration remedy_in;
    } outage;
    enum drill_state drill;
    const char *drill_result; /* the last message of the drill */
    enum drill_state hold;    /* the switchover hook, while a switchover waits for it */
};

#define FAILOVER_FLAP_DELAY "delayed by two recent failovers (failover_pause)"

/* The pointers are valid until the loop runs its next callback. */
void failover_get_report(struct failover *f, struct failover_report *report);

/* ---- job_queue.c ---- */

/* Each lane runs one job at a time. So neither a check that hangs nor a long rejoin delays a
 * failover. All lanes from LANE_REJOIN on are for rejoins. */
enum job_lane { LANE_SOURCE, LANE_CHECK, LANE_REJOIN, JOB_LANES = LANE_REJOIN + REJOINS_MAX };

/* Returns the job to start now. The lane gets no other job until failover_job_ended. `address`
 * gets the server of a JOB_REJOIN. */
enum failover_job failover_take_job(struct failover *f, enum job_lane lane,
                                    char address[MEMBER_ADDRESS_SIZE]);
/* Is the next JOB_CHECK a routine one, which no event has caused? */
bool failover_check_is_routine(const struct failover *f);
/* Must the job of this lane be killed? */
bool failover_job_is_obsolete(struct failover *f, enum job_lane lane);
/* `result`: the error or the final message of the job, which is only shown. */
void failover_job_ended(struct failover *f, enum job_lane lane, bool ok, const char *result);

/* Finds a failed check that puts the source outside the server profile. */
struct failed_check;
bool failover_find_profile_fault(const struct state *state, struct failed_check *failed);

/* When the last successful JOB_CHECK began, by the loop's clock; 0: never. */
struct instant failover_checked_at(const struct failover *f);
void failover_ask_check(struct failover *f); /* the next one starts without a pause */

/* Do the checks keep failing, or hang? Their stored results may be stale then. */
bool failover_checks_fail(const struct failover *f);

/* Call these when the runner of the unfinished source change gives a sign of life, or gives up. */
void failover_runner_lives(struct failover *f);
void failover_runner_gives_up(struct failover *f);
bool failover_runner_is_gone(const struct failover *f);

/* ---- switchovers.c ---- */

struct switchover_request {
    char to[MEMBER_ADDRESS_SIZE];         /* "": to the best candidate */
    struct duration wait;                 /* 0: the default */
    bool kills, is_confirmed, is_dry_run; /* the options --kill, --yes and --dry-run */
};

/* Returns false if a requested switchover is pending or running already. */
[[nodiscard]] bool failover_ask_switchover(struct failover *f,
                                           const struct switchover_request *request);
const struct switchover_request *failover_switchover(const struct failover *f);
/* Call it when the switchover hook has ended its call `hold`. */
void failover_note_hold(struct failover *f, uint64_t change_number, bool ok);
/* A server is about to be shut down. Requests a switchover if it is the source and failover=auto.
 */
void failover_ask_leave(struct failover *f, uint32_t server_id);
enum leave_state failover_leave_state(const struct failover *f, uint32_t server_id);

#endif
