/* monitor.h: watches the source over a second connection. The leader checks the source's settings
 * after each connect of the link, when one has changed, and every minute. It reads its semi-sync
 * counters every second. The results go into the verdict. A problem that operators must also learn
 * about later becomes a replicated alarm.
 *
 * The link never waits for the monitor. Each statement has a time limit; after it the second
 * connection is dropped and reopened.
 *
 * The daemon owns the monitor; everything runs on its loop. */
#ifndef HOLDFAST_NODE_MONITOR_MONITOR_H
#define HOLDFAST_NODE_MONITOR_MONITOR_H

#include "node/monitor/writes.h"
#include "node/source/source.h"
#include "protocol/policy/barrier.h"
#include "protocol/policy/setting_checks.h"

struct monitor;
struct problem_list;

/* What the probes have shown. Only the leader knows it, except for returns_early. */
struct proof_report {
    bool is_enabled;
    bool returns_early; /* commits return before the cluster's ACK */
    bool has_proof;
    struct duration age;          /* of the last proof */
    struct duration unproved_for; /* for how long the leader has tried in vain to get a new one */
    const char *obstacle;         /* why the newest probe has proved nothing */
    bool lacks_account;
    bool cannot_write; /* the obstacle is an I/O error on the source */
    /* How long the last probe took, or the present one if that is longer. 0: the last one failed.
     */
    struct duration latency;
    /* for how long the COMMIT of the present probe has been under way */
    struct duration commit_time;
};

/* What the connection that watches the source's sessions has shown. */
struct sessions_report {
    /* for how long a cheap statement or a login has had no answer */
    struct duration unanswered_for;
    bool is_known;   /* the rest comes from a recent list of all sessions */
    bool awaits_ack; /* a session waits for a semi-sync ACK */
    /* The age of a probe's COMMIT, which an earlier leader may have sent. 0: there is none, or it
     * may be waiting for a reader of the binlog. */
    struct duration probe_commit_time;
};

struct barrier_report {
    enum barrier_state state;
    struct guard_report guard; /* as this node has it */
    bool holds_commits; /* they have waited for a second, or would wait for lack of a guard */
    bool is_settled;    /* the last wish has been carried out */
    struct duration unproven_for; /* for how long the source's barrier has been wanted in vain */
};

struct monitor_report {
    /* results of the last check of this source; checks->n is 0 before the first one */
    const struct setting_checks *checks;
    struct wall_time checked_wall;   /* when the last check ended */
    struct source_counters counters; /* `known` is false while there are no recent counters */
    struct duration unseen_for;      /* the time since the source last answered the monitor */
    bool counts_losses; /* it has a count of the commits without an ACK, to compare later ones with
                         */
    /* the time until the link has caught up, estimated; 0: unknown */
    struct duration catch_up_time;
    /* The time for which commits have been waiting at the source while no semi-sync replica is
     * registered. 0: no commit waits, or the wait has only just begun. */
    struct duration hanging_for;
    /* the time for which commits have been seen to wait, without any ACK */
    struct duration waiting_for;
    /* the time for which the source's redo log has hung; 0: it does not */
    struct duration disk_hangs_for;
    struct proof_report proof;
    struct sessions_report sessions;
    char error[512];     /* why the monitor is not connected to the source; "": no error */
    uint16_t error_code; /* MySQL's number of that error */
};

/* `serve` is the address at which replicas reach this node. The source shows it in SHOW
 * REPLICAS. */
struct monitor *monitor_new(struct env *loop, struct cluster *cluster, struct source *source,
                            const struct env_addr *serve);
/* Ends the connection. Requests that wait are answered with an error. No proposal is made after
 * it. */
void monitor_stop(struct monitor *monitor);
/* Call it when cluster_close is done: proposals refer to the monitor until then. */
void monitor_free(struct monitor *monitor);
void monitor_leading(struct monitor *monitor, bool leading);
void monitor_settings_changed(struct monitor *monitor);
/* The source has new accounts. It is still the same server, so the results of its checks stay. */
void monitor_credential_changed(struct monitor *monitor);
/* The source may have begun the file because its gtid_mode has changed, so the monitor asks. */
void monitor_file_began(struct monitor *monitor);

void monitor_get_report(const struct monitor *monitor, struct monitor_report *report);
struct proof_report monitor_get_proof(const struct monitor *monitor);
struct source_activity monitor_get_activity(const struct monitor *monitor); /* of the last second */
struct barrier_report monitor_get_barrier(const struct monitor *monitor, uint32_t server_id);
/* Repeat this until the report says that the wish is settled. */
struct barrier_report monitor_wish_for_barrier(struct monitor *monitor, uint32_t server_id,
                                               enum barrier_wish wish);

/* The verdict (node/monitor/verdict.h) from everything that this node knows. *since gets the time
 * when the verdict last changed between yes and no, by this node's wall clock. It is kept in memory
 * only, so it is never earlier than the start of this process. 0: another node leads, and only that
 * one knows the time. */
bool monitor_verdict(struct monitor *monitor, char *reason, size_t size, struct wall_time *since);
/* Adds the problems that the verdict is made of. */
void monitor_find_problems(struct monitor *monitor, struct problem_list *list);

enum monitor_question {
    /* Are the source's settings right? They are checked now, even if the source is not followed
     * yet. */
    MONITOR_CHECK,
    /* Which transactions does the source have, including those that it is still committing? The
     * answer is an error if this node does not follow the source. */
    MONITOR_GTIDS,
    /* Switch semi-sync off at the source, with the cluster's own account. That works even if nobody
     * can log in there any more, because this connection is normally logged in already. */
    MONITOR_SEMI_SYNC_OFF
};

struct monitor_answer {
    /* Why there is no answer. NULL: the answer is in `checks` (MONITOR_CHECK) or in `has` and
     * `applied` (MONITOR_GTIDS). */
    const char *error;
    const struct setting_checks *checks;
    const struct gtid_set *has;
    const struct gtid_set *applied; /* MariaDB: gtid_slave_pos, else NULL */
};

/* `done` is called once, within seconds, never inside this call. */
typedef void monitor_done(void *arg, const struct monitor_answer *answer);
void monitor_ask(struct monitor *monitor, enum monitor_question question, monitor_done *done,
                 void *arg);

uint32_t monitor_find_outdated_guard(const struct monitor *m); /* see feeds_find_outdated */

#endif
