/* test_flow.c: flow control, with simulated clients and a simulated candidate. */
#include "protocol/policy/flow.h"

#include "tests/unit/unit.h"

/* The simulation advances by milliseconds. */
struct queue {
    double max_lag;
    double demand; /* transactions per second, if no ACK is delayed */
    unsigned clients;
    bool is_dead, runs_ddl;

    uint64_t ms, held, waiting;
    double ready, applied, ack_at;
    struct flow_candidate candidate;
    struct flow_pacer pacer;
};

struct figures {
    double rate, worst_lag, longest_delay;
};

static double queue_now(const struct queue *q)
{
    return 1000 + (double)q->ms / 1000;
}

static void queue_commit(struct queue *q, struct figures *f)
{
    double now = queue_now(q), idle = (double)(q->clients - q->waiting);
    q->ready = q->ready + q->demand / 1000 < idle ? q->ready + q->demand / 1000 : idle;
    uint64_t n = (uint64_t)q->ready;
    if (n && !q->waiting) {
        double delay = decide_flow_delay(&q->pacer, now);
        q->ack_at = now + delay;
        f->longest_delay = delay > f->longest_delay ? delay : f->longest_delay;
    }
    q->ready -= (double)n;
    q->held += n;
    q->waiting += n;
    if (q->waiting && now >= q->ack_at) {
        flow_charge(&q->pacer, q->waiting, now);
        q->waiting = 0;
    }
}

static struct figures queue_run(struct queue *q, double capacity, double seconds)
{
    struct figures f = {0};
    uint64_t before = q->held;
    for (uint64_t end = q->ms + (uint64_t)(seconds * 1000); q->ms < end; q->ms++) {
        double now = queue_now(q), backlog = (double)q->held - q->applied;
        q->applied += backlog < capacity / 1000 ? backlog : capacity / 1000;
        if (capacity > 0 && backlog / capacity > f.worst_lag) {
            f.worst_lag = backlog / capacity;
        }
        queue_commit(q, &f);
        if (q->ms % FLOW_SAMPLE_MS == 0 && !q->is_dead) {
            flow_observe(&q->candidate,
                         (struct flow_sample){now, q->held, q->held - (uint64_t)q->applied,
                                              q->runs_ddl ? q->held : 0});
            q->pacer.rate = decide_flow_rate(&q->candidate, q->max_lag, now);
            q->pacer.rate_at = now;
        }
    }
    f.rate = (double)(q->held - before) / seconds;
    return f;
}

static bool queue_is_paced(struct queue *q, double capacity, double seconds)
{
    return queue_run(q, capacity, seconds).longest_delay > 0;
}

static void an_overload_settles_smoothly_at_the_candidates_rate(void)
{
    for (unsigned demand = 2500; demand <= 20000; demand *= 2) {
        for (unsigned max_lag = 1; max_lag <= 16; max_lag *= 4) {
            struct queue q = {.max_lag = max_lag, .demand = demand, .clients = 64};
            UNIT_TRUE(queue_run(&q, 2000, 40 * max_lag).rate > 1900);
            for (int i = 0; i < 20; i++) {
                struct figures f = queue_run(&q, 2000, 0.5);
                UNIT_TRUE(f.rate > 1800 && f.rate < 2200);
                UNIT_TRUE(f.worst_lag < 0.6 * max_lag && f.longest_delay < 0.04);
            }
        }
    }
}

static void short_pauses_of_a_busy_candidate_count_against_its_rate(void)
{
    struct queue q = {.max_lag = 1, .demand = 6000, .clients = 64};
    for (int i = 0; i < 60; i++) {
        UNIT_TRUE(queue_run(&q, 2000, 1.2).worst_lag < 1 || i < 20);
        queue_run(&q, 0, 0.3);
    }
}

static void nothing_is_delayed_if_it_is_off_or_the_candidate_keeps_up(void)
{
    struct queue q = {.demand = 6000, .clients = 64};
    UNIT_TRUE(!queue_is_paced(&q, 2000, 10));
    q = (struct queue){.max_lag = 1, .demand = 20, .clients = 64};
    UNIT_TRUE(!queue_is_paced(&q, 2000, 10));
    q.demand = 1990;
    UNIT_TRUE(!queue_is_paced(&q, 2000, 10));
}

static void the_delay_is_bounded_even_if_the_lag_then_grows(void)
{
    struct queue q = {.max_lag = 1, .demand = 6000, .clients = 1000};
    struct figures f = queue_run(&q, 50, 30);
    UNIT_TRUE(f.longest_delay > 0.08 && f.longest_delay < 0.1);
}

static void a_standstill_and_its_backlog_delay_nothing(void)
{
    for (unsigned ms = 130; ms < 100000; ms = ms * 3 / 2) {
        struct queue q = {.max_lag = 1, .demand = 1600, .clients = 64};
        UNIT_TRUE(!queue_is_paced(&q, 2000, 3) && !queue_is_paced(&q, 0, ms / 1000.0));
        UNIT_TRUE(!queue_is_paced(&q, 2000, 60));
    }
}

static void a_series_of_ddl_delays_nothing(void)
{
    struct queue q = {.max_lag = 1, .demand = 400, .clients = 8, .runs_ddl = true};
    UNIT_TRUE(!queue_is_paced(&q, 100, 20));
}

static void a_candidate_that_stops_or_dies_releases_the_source(void)
{
    for (int is_dead = 0; is_dead < 2; is_dead++) {
        struct queue q = {.max_lag = 1, .demand = 6000, .clients = 64};
        queue_run(&q, 2000, 20);
        q.is_dead = is_dead;
        UNIT_TRUE(queue_run(&q, 0, 1.1).rate > 1600);
        UNIT_TRUE(!queue_is_paced(&q, 0, 10));
        q.is_dead = false;
        queue_run(&q, 2000, 1);
        struct figures f = queue_run(&q, 2000, 10);
        UNIT_TRUE(f.rate > 1600 && f.rate < 1800);
    }
}

static void slow_transactions_far_below_the_limit_delay_nothing(void)
{
    struct queue q = {.max_lag = 30, .demand = 1000, .clients = 64};
    UNIT_TRUE(!queue_is_paced(&q, 2000, 3) && !queue_is_paced(&q, 20, 3));
    UNIT_TRUE(!queue_is_paced(&q, 2000, 10));
}

static void an_excuse_ends_when_the_candidate_has_caught_up_or_after_five_minutes(void)
{
    struct queue q = {.max_lag = 1, .demand = 1000, .clients = 8};
    queue_run(&q, 0, 3);
    flow_excuse(&q.candidate, queue_now(&q));
    UNIT_TRUE(!queue_is_paced(&q, 200, 20) && !queue_is_paced(&q, 2000, 30));
    UNIT_TRUE(queue_is_paced(&q, 200, 3));
    flow_excuse(&q.candidate, queue_now(&q));
    queue_run(&q, 200, 1);
    UNIT_TRUE(!queue_is_paced(&q, 200, 298) && queue_is_paced(&q, 200, 3));
}

static void the_best_candidate_has_applied_the_most_and_still_reports(void)
{
    struct flow_candidate ahead = {.last = {10, 500, 20, 0}},
                          behind = {.last = {10.5, 900, 600, 0}};
    UNIT_TRUE(flow_is_better(&ahead, &behind, 10.5) && !flow_is_better(&behind, &ahead, 10.5));
    UNIT_TRUE(!flow_is_better(&ahead, NULL, 11.2) && flow_is_better(&behind, NULL, 11.2));
    UNIT_TRUE(decide_flow_rate(NULL, 1, 10) <= 0);
}

UNIT_MAIN("flow", UNIT_TEST(an_overload_settles_smoothly_at_the_candidates_rate),
          UNIT_TEST(short_pauses_of_a_busy_candidate_count_against_its_rate),
          UNIT_TEST(nothing_is_delayed_if_it_is_off_or_the_candidate_keeps_up),
          UNIT_TEST(the_delay_is_bounded_even_if_the_lag_then_grows),
          UNIT_TEST(a_standstill_and_its_backlog_delay_nothing),
          UNIT_TEST(a_series_of_ddl_delays_nothing),
          UNIT_TEST(a_candidate_that_stops_or_dies_releases_the_source),
          UNIT_TEST(slow_transactions_far_below_the_limit_delay_nothing),
          UNIT_TEST(an_excuse_ends_when_the_candidate_has_caught_up_or_after_five_minutes),
          UNIT_TEST(the_best_candidate_has_applied_the_most_and_still_reports))
