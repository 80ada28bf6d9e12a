/* binlog_rate.c: counts the bytes of each hour, and converts between bytes and time. */
#include "protocol/policy/binlog_rate.h"

#include <string.h>

constexpr int FADING_HOURS = 730; /* the peak loses this part of itself each hour */

static uint64_t larger(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* A clock that is set back continues in the same hour. After a jump of more than a day, in either
 * direction, the history begins again; it would otherwise stand still until the clock is back. */
static void history_advance(struct binlog_history *h, uint64_t now)
{
    uint64_t hour = now / RATE_HOUR_S;
    if (hour <= h->hour && h->hour - hour < RATE_HOURS) {
        return;
    }
    uint64_t passed = hour > h->hour && hour - h->hour < RATE_HOURS ? hour - h->hour : RATE_HOURS;
    memmove(h->bytes + passed, h->bytes, (RATE_HOURS - passed) * sizeof *h->bytes);
    memset(h->bytes, 0, passed * sizeof *h->bytes);
    h->peak.hour -= h->peak.hour / FADING_HOURS * passed;
    h->peak.day -= h->peak.day / FADING_HOURS * passed;
    h->hour = hour;
}

struct binlog_rate binlog_history_rate(const struct binlog_history *h, uint64_t now, unsigned hours)
{
    struct binlog_history present = *h;
    struct binlog_rate rate = {0, 0};
    history_advance(&present, now);
    for (unsigned i = 0; i < hours; i++) {
        rate.hour = larger(rate.hour, present.bytes[i]);
        rate.day += present.bytes[i];
    }
    return rate;
}

void binlog_history_add(struct binlog_history *h, uint64_t now, uint64_t bytes)
{
    history_advance(h, now);
    h->bytes[0] += bytes;
    struct binlog_rate rate = binlog_history_rate(h, now, RATE_HOURS);
    h->peak = (struct binlog_rate){larger(h->peak.hour, rate.hour), larger(h->peak.day, rate.day)};
}

static uint64_t scaled(uint64_t value, uint64_t numerator, uint64_t denominator)
{
    double result = (double)value * (double)numerator / (double)denominator;
    return result < (double)(INT64_MAX / 4) ? (uint64_t)result : INT64_MAX / 4;
}

/* The busiest hour may last until a whole day's bytes are written. */
uint64_t binlog_rate_bytes(struct binlog_rate rate, uint64_t seconds)
{
    uint64_t by_hours = scaled(rate.hour, seconds, RATE_HOUR_S);
    uint64_t by_days = scaled(rate.day, larger(seconds, RATE_DAY_S), RATE_DAY_S);
    return by_hours < by_days ? by_hours : by_days;
}

uint64_t binlog_rate_seconds(struct binlog_rate rate, uint64_t bytes)
{
    return bytes < rate.day ? scaled(bytes, RATE_HOUR_S, rate.hour)
                            : scaled(bytes, RATE_DAY_S, rate.day);
}
