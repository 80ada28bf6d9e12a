/* test_binlog_rate: the history of the source's rate. */
#include "protocol/policy/binlog_rate.h"

#include "tests/unit/unit.h"

#define GB UINT64_C(1000000000)
#define HOUR(n) ((UINT64_C(500000) + (n)) * RATE_HOUR_S)

/* 100 MB/s for one hour of the day, and 4 MB/s in the others. */
static struct binlog_history busy_day(void)
{
    struct binlog_history h = {};
    for (unsigned i = 0; i < 2 * RATE_HOURS; i++) {
        binlog_history_add(&h, HOUR(i / 2) + i, i / 2 == 10 ? 180 * GB : 72 * GB / 10);
    }
    return h;
}

static void short_times_go_by_the_busiest_hour_and_long_ones_by_the_day(void)
{
    struct binlog_history h = busy_day();
    struct binlog_rate rate = binlog_history_rate(&h, HOUR(23), RATE_HOURS);
    UNIT_UINT(rate.hour, 360 * GB);
    UNIT_UINT(rate.day, 6912 * GB / 10);
    UNIT_UINT(binlog_rate_seconds(rate, 50 * GB), 500);
    UNIT_UINT(binlog_rate_bytes(rate, 500), 50 * GB);
    UNIT_UINT(binlog_rate_bytes(rate, 5 * RATE_HOUR_S), rate.day);
    UNIT_UINT(binlog_rate_bytes(rate, 7 * RATE_DAY_S), 7 * rate.day);
    UNIT_UINT(binlog_rate_seconds(rate, 7 * rate.day), 7 * RATE_DAY_S);
    UNIT_UINT(binlog_history_rate(&h, HOUR(23), 2).hour, 144 * GB / 10);
}

static void a_burst_is_not_extrapolated_and_is_forgotten(void)
{
    struct binlog_history h = {};
    binlog_history_add(&h, HOUR(0), GB);
    UNIT_UINT(binlog_rate_bytes(binlog_history_rate(&h, HOUR(0), RATE_HOURS), RATE_DAY_S), GB);
    UNIT_UINT(binlog_history_rate(&h, HOUR(23), RATE_HOURS).day, GB);
    UNIT_UINT(binlog_history_rate(&h, HOUR(24), RATE_HOURS).day, 0);
}

static void the_peak_outlasts_a_weekend_but_not_a_year(void)
{
    struct binlog_history h = busy_day();
    for (unsigned i = RATE_HOURS; i < 365 * RATE_HOURS; i++) {
        binlog_history_add(&h, HOUR(i), 1);
        UNIT_TRUE(i > 4 * RATE_HOURS || h.peak.day > 600 * GB);
    }
    UNIT_TRUE(h.peak.day < GB);
}

static void a_wrong_clock_does_not_stop_the_history(void)
{
    struct binlog_history h = {};
    binlog_history_add(&h, HOUR(100000), GB);
    binlog_history_add(&h, HOUR(1), 2);
    binlog_history_add(&h, HOUR(0), 3);
    UNIT_UINT(binlog_history_rate(&h, HOUR(1), RATE_HOURS).day, 5);
}

UNIT_MAIN("binlog_rate", UNIT_TEST(short_times_go_by_the_busiest_hour_and_long_ones_by_the_day),
          UNIT_TEST(a_burst_is_not_extrapolated_and_is_forgotten),
          UNIT_TEST(the_peak_outlasts_a_weekend_but_not_a_year),
          UNIT_TEST(a_wrong_clock_does_not_stop_the_history))
