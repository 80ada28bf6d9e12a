/* job_health.h: decides when a background job that has failed is tried again, and when its failures
 * become the problem job_fails. Every child process of a node is such a job.
 *
 * The owner of a job asks job_is_due before each attempt, and reports the attempt's beginning and
 * end. An attempt that ends without an error, but leaves its work undone, is reported as a failure.
 *
 * A job is identified by its kind and a server_id, which is 0 unless the job concerns one database
 * server. node/services.c owns the struct, on the loop. It is in memory only. */
#ifndef HOLDFAST_NODE_CHILD_JOB_HEALTH_H
#define HOLDFAST_NODE_CHILD_JOB_HEALTH_H

#include "protocol/base/env.h"

enum job_kind {
    /* only on the leader */
    JOB_KIND_FAILOVER,
    JOB_KIND_RESUME,
    JOB_KIND_REOPEN,
    JOB_KIND_CHECK,
    JOB_KIND_REJOIN,
    JOB_KIND_VERIFY,
    JOB_KIND_FAILOVER_HOOK,
    JOB_KIND_SWITCHOVER_HOOK,
    /* on every node; these programs are meant to run for ever, so their end is a failure */
    JOB_KIND_REPLICA_WATCH,
    JOB_KIND_ARCHIVE_PUSH,
    JOB_KIND_ARCHIVE_PULL,
    JOB_KIND_HOLDFAST_WATCH,
    JOB_KINDS
};

static inline bool job_is_of_leader(enum job_kind kind)
{
    return kind < JOB_KIND_REPLICA_WATCH;
}

struct job_health;

struct job_health *job_health_new(struct env *loop);
void job_health_free(struct job_health *h);

/* True if the job is wanted, and need not pause. A job that is not wanted is forgotten. */
bool job_is_due(struct job_health *h, enum job_kind kind, uint32_t server_id, bool is_wanted);
void job_began(struct job_health *h, enum job_kind kind, uint32_t server_id);
/* Returns the pause before the next attempt. `error` is only shown. */
struct duration job_failed(struct job_health *h, enum job_kind kind, uint32_t server_id,
                           const char *error);
/* The job has succeeded, or its failures do not matter any more. */
void job_forget(struct job_health *h, enum job_kind kind, uint32_t server_id);
void job_forget_kind(struct job_health *h, enum job_kind kind);
bool job_is_running(const struct job_health *h, enum job_kind kind, uint32_t server_id);
bool job_has_failed(const struct job_health *h, enum job_kind kind, uint32_t server_id);

/* A job that keeps failing, or that has been running for too long. */
struct job_trouble {
    enum job_kind kind;
    uint32_t server_id;
    const char *name;    /* one word, for programs */
    const char *purpose; /* follows "cannot", and precedes the address of its server */
    const char *action;  /* what an operator should do */
    const char *error;   /* valid until the next attempt ends */
    struct duration lasted;
};

/* Iterates over the jobs in trouble. Set *at to 0 first. */
[[nodiscard]] bool job_next_trouble(const struct job_health *h, size_t *at,
                                    struct job_trouble *trouble);
[[nodiscard]] bool job_find_trouble(const struct job_health *h, enum job_kind kind,
                                    struct job_trouble *trouble);

#endif
