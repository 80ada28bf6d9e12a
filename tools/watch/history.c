/* history.c: commits per second, ACK times and replica lag during the last hour, for the status
 * page.
 *
 * The leader has only counters of all commits since its start. So every HISTORY_STEP_S seconds this
 * program notes them, and the differences give the rate and the times in between. While no node
 * leads, and when another one became the leader in between, that part of the hour stays empty. */
#include "tools/watch/watch.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

/* Reads a row like holdfast_ack_duration_seconds_bucket{stage="total",le="0.002"}. */
static void take_bucket(struct sample *s, const char *name, const char *value)
{
    static const char total[] = "holdfast_ack_duration_seconds_bucket{stage=\"total\",le=\"";
    if (!strncmp(name, total, sizeof total - 1) && s->n_buckets < HISTORY_BUCKETS) {
        /* strtod reads "+Inf", too */
        s->slower_than[s->n_buckets] = strtod(name + sizeof total - 1, nullptr);
        s->below[s->n_buckets++] = strtod(value, nullptr);
    }
}

static void read_sample(struct node *node, struct sample *s)
{
    LOCAL_RESULT(r);
    *s = (struct sample){.at = clock_seconds()};
    /* without a leader, SHOW CLUSTER METRICS below would wait for one */
    if (node_try(node, "SHOW STATUS LIKE 'Holdfast_leader_id'", &r) ||
        !strcmp(status_shown(&r, STATUS_leader_id), "0")) {
        return;
    }
    result_reset(&r);
    if (node_try(node, "SHOW CLUSTER METRICS", &r)) {
        return;
    }
    for (size_t i = 0; i < r.nrows; i++) {
        const char *name = rows_text(&r, i, METRIC_Sample), *value = rows_text(&r, i, METRIC_Value);
        if (!strcmp(name, "holdfast_transactions_total")) {
            s->transactions = strtod(value, nullptr);
        } else if (!strcmp(name, "holdfast_raft_term")) {
            s->term = strtod(value, nullptr);
        }
        take_bucket(s, name, value);
    }
}

/* The time that `share` of the ACKs between the samples did not exceed, in milliseconds. -1: there
 * were none. */
static double quantile_ms(const struct sample *from, const struct sample *to, double share)
{
    size_t last = to->n_buckets - 1;
    double all = to->below[last] - from->below[last], before = 0, lower = 0;
    for (size_t i = 0; i < last && all > 0; i++) {
        double n = to->below[i] - from->below[i], limit = to->slower_than[i];
        if (n >= all * share) {
            double part = n > before ? (all * share - before) / (n - before) : 0;
            return (lower + (limit - lower) * part) * 1000;
        }
        before = n;
        lower = limit;
    }
    return all > 0 ? lower * 1000 : -1;
}

/* The lag of the replica that lags most, beyond its intended delay. -1: no lag is known. */
static double read_highest_lag(struct node *node)
{
    LOCAL_RESULT(r);
    double highest = -1;
    (void)node_try(node, "SHOW TOPOLOGY", &r);
    for (size_t i = 0; i < r.nrows; i++) {
        const char *lag = rows_text(&r, i, TOPOLOGY_Lag_seconds);
        double unwanted = strtod(lag, nullptr) -
                          strtod(rows_text(&r, i, TOPOLOGY_Delay_seconds), nullptr);
        if (lag[0] && highest < (unwanted > 0 ? unwanted : 0)) {
            highest = unwanted > 0 ? unwanted : 0;
        }
    }
    return highest;
}

void history_take_sample(struct history *history, struct node *node)
{
    struct sample from = history->newest, *to = &history->newest;
    read_sample(node, to);
    if (from.at <= 0) {
        return;
    }
    bool known = from.n_buckets && to->n_buckets && from.term == to->term &&
                 to->transactions >= from.transactions;
    double lag_s = read_highest_lag(node);
    pthread_mutex_lock(&history->lock);
    history->points[history->next] = (struct history_point){
        .wall = (long long)time(nullptr),
        .rate = known ? (to->transactions - from.transactions) / (to->at - from.at) : -1,
        .median_ms = known ? quantile_ms(&from, to, 0.5) : -1,
        .p99_ms = known ? quantile_ms(&from, to, 0.99) : -1,
        .lag_s = lag_s};
    history->next = (history->next + 1) % HISTORY_SAMPLES;
    pthread_mutex_unlock(&history->lock);
}

static void put_number(struct buf *text, double value)
{
    if (value < 0) {
        buf_str(text, ",null");
    } else {
        buf_printf(text, ",%.2f", value);
    }
}

/* Answers with [[time, commits per second, median ms, 99th percentile ms, lag s], ...]. Unknown
 * values are null. */
int history_answer(struct watch *watch, struct buf *text)
{
    struct history *history = &watch->history;
    const char *comma = "";
    buf_str(text, "[");
    pthread_mutex_lock(&history->lock);
    for (size_t i = 0; i < HISTORY_SAMPLES; i++) {
        const struct history_point *p = &history->points[(history->next + i) % HISTORY_SAMPLES];
        if (p->wall) {
            buf_printf(text, "%s[%lld", comma, p->wall);
            put_number(text, p->rate);
            put_number(text, p->median_ms);
            put_number(text, p->p99_ms);
            put_number(text, p->lag_s);
            buf_str(text, "]");
            comma = ",";
        }
    }
    pthread_mutex_unlock(&history->lock);
    buf_str(text, "]\n");
    return HTTP_OK;
}
