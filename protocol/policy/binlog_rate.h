/* binlog_rate.h: how much binlog the source writes, and what that means for a period of time.
 *
 * Bytes are counted by the hour of the clock, and nothing is extrapolated. So a burst counts with
 * its real size, and a new cluster is never taken to be busier than it has been.
 *
 * The cluster stores the history as a record, which node/retention/capacity.c keeps up to date.
 * Pure functions; times are in seconds since 1970. */
#ifndef HOLDFAST_PROTOCOL_POLICY_BINLOG_RATE_H
#define HOLDFAST_PROTOCOL_POLICY_BINLOG_RATE_H

#include <stdint.h>

constexpr int RATE_HOUR_S = 3600;
constexpr int RATE_HOURS = 24;
constexpr int RATE_DAY_S = RATE_HOURS * RATE_HOUR_S;

struct binlog_rate {
    uint64_t hour, day; /* the bytes of the busiest hour, and of 24 hours */
};

struct binlog_history {
    uint64_t hour;              /* hours since 1970 */
    uint64_t bytes[RATE_HOURS]; /* of that hour, of the one before it, and so on */
    /* The highest rate so far. It fades by half in three weeks, so that limits which follow it do
     * not shrink over a quiet weekend. */
    struct binlog_rate peak;
};

void binlog_history_add(struct binlog_history *h, uint64_t now, uint64_t bytes);
/* The rate in the present hour and those before it, `hours` in all (at most RATE_HOURS). */
struct binlog_rate binlog_history_rate(const struct binlog_history *h, uint64_t now,
                                       unsigned hours);

/* The most that is written in so many seconds. */
uint64_t binlog_rate_bytes(struct binlog_rate rate, uint64_t seconds);
/* The shortest time in which so many bytes are written. The rate must not be 0. */
uint64_t binlog_rate_seconds(struct binlog_rate rate, uint64_t bytes);

#endif
