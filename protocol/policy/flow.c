/* flow.c: measures how fast a candidate applies, derives the source's rate, and spaces the ACKs.
 *
 * Example: max_candidate_lag is 2 s, so the target is 1 s. The candidate applies 1000 transactions
 * per second. With a backlog of 800 the source may commit 1250 per second, and with one of 1100 it
 * may commit 909. The backlog settles at 1000, so the candidate is never idle. */
#include "protocol/policy/flow.h"

static const double TARGET_SHARE = 0.5;    /* of max_lag; the rest absorbs fluctuations */
static const double HARMLESS_SHARE = 0.25; /* of max_lag; a younger backlog limits nothing */
static const double RATE_MIN_SHARE = 0.85; /* of the candidate's rate, however large the backlog */
static const double AVERAGE_S = 1;         /* time constant of the measured rate */
static const double EXCUSE_S = 300;
static const double CREDIT_S = 0.1; /* unused rate is saved for this long, so that bursts pass */
static const double DEBT_S = 0.2;   /* an excess is remembered for this long */
enum { SAMPLES_MIN = 5 };           /* consecutive busy samples that establish a rate */

static double larger(double a, double b)
{
    return a > b ? a : b;
}

static double smaller(double a, double b)
{
    return a < b ? a : b;
}

/* ---- the rate ---- */

static double sample_applied(struct flow_sample sample)
{
    return (double)sample.held - (double)sample.backlog;
}

void flow_observe(struct flow_candidate *c, struct flow_sample sample)
{
    double applied = sample_applied(sample), progress = applied - sample_applied(c->last);
    double elapsed = sample.at - c->progress_at;
    /* A candidate that may have been idle shows the source's rate, and not its own. */
    bool has_caught_up = applied >= (double)c->last.held;
    bool awaits_ddl = sample.last_ddl && applied < (double)sample.last_ddl;
    bool is_interrupted = awaits_ddl || elapsed > FLOW_VALID_S ||
                          (progress <= 0 && c->busy_samples < SAMPLES_MIN);
    if (has_caught_up || is_interrupted) {
        c->busy_samples = 0;
        c->applied = c->busy_for = 0;
    } else if (progress > 0 && c->busy_samples++) { /* the first may include an interruption */
        double decay = AVERAGE_S / (AVERAGE_S + elapsed);
        c->applied = c->applied * decay + progress;
        c->busy_for = c->busy_for * decay + elapsed;
    }
    if (progress > 0 || has_caught_up) {
        c->progress_at = sample.at;
    }
    if (has_caught_up && sample.at - c->last.at <= FLOW_VALID_S) {
        c->excused_until = 0;
    }
    if (c->mark.at <= 0 || applied >= (double)c->mark.held) {
        c->mark_took = c->mark.at > 0 ? sample.at - c->mark.at : 0;
        c->mark = sample;
    }
    c->last = sample;
}

void flow_excuse(struct flow_candidate *c, double now)
{
    c->excused_until = now + EXCUSE_S;
}

bool flow_is_better(const struct flow_candidate *c, const struct flow_candidate *best, double now)
{
    return now - c->last.at <= FLOW_VALID_S &&
           (!best || sample_applied(c->last) > sample_applied(best->last));
}

double decide_flow_rate(const struct flow_candidate *best, double max_lag, double now)
{
    if (!best || max_lag <= 0 || best->busy_samples < SAMPLES_MIN || best->busy_for <= 0 ||
        now - best->progress_at > FLOW_VALID_S || now < best->excused_until) {
        return 0;
    }
    /* A few slow transactions before many fast ones make the backlog look longer than it is. */
    if (larger(best->mark_took, now - best->mark.at) < HARMLESS_SHARE * max_lag) {
        return 0;
    }
    double rate = best->applied / best->busy_for, lag = (double)best->last.backlog / rate;
    return rate * larger(TARGET_SHARE * max_lag / lag, RATE_MIN_SHARE);
}

/* ---- the ACKs ---- */

static bool pacer_has_rate(const struct flow_pacer *p, double now)
{
    return p->rate > 0 && now - p->rate_at <= FLOW_VALID_S;
}

double decide_flow_delay(const struct flow_pacer *p, double now)
{
    return pacer_has_rate(p, now) ? smaller(larger(p->paid_at - now, 0), FLOW_DELAY_MAX_MS / 1000.0)
                                  : 0;
}

void flow_charge(struct flow_pacer *p, uint64_t transactions, double now)
{
    if (pacer_has_rate(p, now)) {
        p->paid_at = smaller(larger(p->paid_at, now - CREDIT_S) + (double)transactions / p->rate,
                             now + DEBT_S);
    }
}
