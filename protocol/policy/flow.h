/* flow.h: flow control, the rules behind the setting max_candidate_lag.
 *
 * The source is limited to about the rate at which the best candidate applies its backlog. A
 * candidate that applies nothing, or has DDL to apply, has no such rate and limits nothing. After
 * DDL or a large transaction it applies faster than the source commits, so the limit has no effect
 * either. Only a source that is faster than its candidate is slowed down.
 *
 * No I/O. Times are in seconds, and rates in transactions per second. The caller owns the structs,
 * which must be zero-initialized. */
#ifndef HOLDFAST_PROTOCOL_POLICY_FLOW_H
#define HOLDFAST_PROTOCOL_POLICY_FLOW_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    FLOW_SAMPLE_MS = 100,  /* between two samples of a candidate */
    FLOW_VALID_S = 1,      /* a rate expires after this time without progress */
    FLOW_DELAY_MAX_MS = 90 /* of one ACK; the promised 100 ms leave room for a late timer */
};

/* ---- the rate ---- */

struct flow_sample {
    double at;
    uint64_t held;     /* a counter of the cluster's transactions, with any origin */
    uint64_t backlog;  /* how many of them the candidate has not applied */
    uint64_t last_ddl; /* the value of `held` at the newest DDL statement; 0: none */
};

struct flow_candidate {
    struct flow_sample last;
    double progress_at;
    unsigned busy_samples;    /* with both progress and a backlog, since the last interruption */
    double applied, busy_for; /* decaying sums, whose quotient is its rate */
    struct flow_sample mark;  /* a recent end of the log that it has not reached yet */
    double mark_took;         /* how long it took to reach the previous mark */
    double excused_until;
};

void flow_observe(struct flow_candidate *c, struct flow_sample sample);
/* The candidate is temporarily slower than usual: it is being backed up, or its cache will be cold.
 * It limits nothing until it has caught up, or for five minutes. */
void flow_excuse(struct flow_candidate *c, double now);
/* Would a failover wait less for `c` than for `best`, which may be NULL? */
bool flow_is_better(const struct flow_candidate *c, const struct flow_candidate *best, double now);
/* Returns the rate that the source may have; 0: any. `best` may be NULL. */
double decide_flow_rate(const struct flow_candidate *best, double max_lag, double now);

/* ---- the ACKs ---- */

struct flow_pacer {
    double rate, rate_at; /* from decide_flow_rate */
    double paid_at;       /* when that rate will have covered all acknowledged transactions */
};

/* Returns how long an ACK that is due now has to wait. */
double decide_flow_delay(const struct flow_pacer *p, double now);
/* Accounts for an ACK that is being sent. */
void flow_charge(struct flow_pacer *p, uint64_t transactions, double now);

#endif
