/* failover.h: decides when the cluster acts on the database servers without a person: it promotes a
 * replica because the source is gone (failover=auto), finishes a handover whose runner has died, or
 * makes a restarted source writable. node/jobs.c starts the program that does the work.
 *
 * This file also keeps the "fence record": was the source set up so that no commit could return
 * without our ACK? A dead source cannot be asked, so the answer is replicated while it lives.
 *
 * The daemon owns struct failover; everything runs on its loop. */
#ifndef HOLDFAST_NODE_MONITOR_FAILOVER_H
#define HOLDFAST_NODE_MONITOR_FAILOVER_H

#include "node/monitor/monitor.h"

struct failover;

enum failover_job {
    JOB_NONE,
    JOB_PROMOTE,
    JOB_RESUME, /* finish or undo a handover, or make a restarted source writable */
    JOB_DRILL,  /* rehearse a failover: really switch to the best candidate */
    JOB_DRY_DRILL,
    JOB_INSPECT /* look for a problem with the candidates; changes nothing */
};

/* has_account: this node's configuration has an administrator's account on the servers. */
struct failover *failover_new(struct env *loop, struct cluster *cluster, struct source *source,
                              struct monitor *monitor, bool has_account);
void failover_stop(struct failover *f); /* then free `f` with mem_free when cluster_close is done */
void failover_leading(struct failover *f); /* this node has begun or ceased to lead */
/* call it when a cluster setting or a source setting has changed */
void failover_settings_changed(struct failover *f);

/* Has this node had no answer from the source for failover_after seconds? */
bool failover_is_silent(const struct failover *f);
/* What stands in the way of a failover, and the action and command that remove it (struct
 * problem). */
struct failover_obstacle {
    const char *text; /* NULL: nothing does */
    const char *action, *command;
};

/* On the leader: could the cluster promote a replica if the source died now, apart from
 * failover_pause? The text is valid until the next call. */
struct failover_obstacle failover_obstacle(struct failover *f);
/* On the leader: is the source gone, and does nothing speak against a failover? */
bool failover_is_due(struct failover *f);

struct failover_report {
    enum failover_state state;
    /* why a failover is not possible, or what it waits for; "": nothing */
    char reason[600];
    const char *action, *command; /* if a failover is not possible: those of the obstacle */
    /* what the last inspection of the candidates has found; "": all is well */
    const char *finding;
    enum drill_state drill;
    const char *drill_result; /* the last message of the drill */
};

/* The pointers are valid until the loop runs its next callback. */
void failover_get_report(struct failover *f, struct failover_report *report);

/* Call it when the runner of the unfinished handover gives a sign of life. */
void failover_runner_lives(struct failover *f);
bool failover_runner_is_gone(const struct failover *f);

/* Why could the source commit without the cluster? NULL: it cannot. Valid until the next call. */
const char *failover_fence_fault(struct failover *f);
/* Call it when the source's era is closed. Fills in end->cluster, end->doubt and end->fenced_until,
 * which later decide whether that source may be rewound. */
void failover_judge_end(const struct failover *f, struct era_end *end);

/* Returns the job to start now. No other job is returned until failover_job_ended. */
enum failover_job failover_take_job(struct failover *f);
/* `result`: the error or the final message of the job, which is only shown. */
void failover_job_ended(struct failover *f, bool ok, const char *result);
/* requests a drill; false: one is pending or running */
bool failover_ask_drill(struct failover *f, bool dry);

#endif
