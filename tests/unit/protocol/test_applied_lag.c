/* test_applied_lag: the lag of a replica follows from what the cluster held, and when. */
#include "protocol/binlog/applied_lag.h"
#include "tests/unit/unit.h"

#include <stdio.h>
#include <string.h>

static struct gtid_set *up_to(unsigned last)
{
    char text[64];
    struct gtid_set *set = gtid_set_new(FLAVOUR_MYSQL);
    snprintf(text, sizeof text, "3e11fa47-71ca-11e1-9e33-c80aa9429562:1-%u", last);
    UNIT_INT(gtid_set_parse(set, text, strlen(text), nullptr), 0);
    return set;
}

static struct lag_reading look(struct applied_lag *lag, double now, unsigned held, unsigned has)
{
    LOCAL_GTIDS(of_cluster) = up_to(held);
    LOCAL_GTIDS(of_replica) = up_to(has);
    applied_lag_note(lag, of_cluster, now);
    return applied_lag_read(lag, of_replica, nullptr, now);
}

static void the_lag_is_the_age_of_the_oldest_missing_transaction(void)
{
    struct applied_lag lag = {.n = 0};
    UNIT_UINT(look(&lag, 7, 70, 70).seconds, 0);
    UNIT_UINT(look(&lag, 8, 80, 70).seconds, 0);
    UNIT_UINT(look(&lag, 9, 90, 75).seconds, 1);
    UNIT_UINT(look(&lag, 11, 90, 75).seconds, 3);
    UNIT_UINT(look(&lag, 12, 90, 80).seconds, 3);
    UNIT_UINT(look(&lag, 13, 90, 90).seconds, 0);
    applied_lag_free(&lag);
}

static void what_came_while_nobody_looked_has_an_unknown_age(void)
{
    struct applied_lag lag = {.n = 0};
    UNIT_TRUE(!look(&lag, 1, 70, 10).is_exact);
    UNIT_TRUE(!look(&lag, 2, 80, 69).is_exact);
    UNIT_TRUE(look(&lag, 3, 90, 70).is_exact);
    UNIT_TRUE(!look(&lag, 60, 500, 90).is_exact);
    UNIT_TRUE(look(&lag, 61, 500, 500).is_exact);
    applied_lag_free(&lag);
}

static void a_long_delay_needs_few_marks(void)
{
    constexpr int DELAY = 7200;
    struct applied_lag lag = {.n = 0};
    uint64_t seconds = 0;
    for (unsigned now = 1; now < 3 * DELAY; now++) {
        seconds = look(&lag, now, now, now > DELAY ? now - DELAY : 1).seconds;
    }
    UNIT_TRUE(seconds >= DELAY - 1 && seconds <= DELAY + DELAY / 99);
    UNIT_TRUE(lag.n < 200);
    applied_lag_free(&lag);
}

UNIT_MAIN("applied_lag", UNIT_TEST(the_lag_is_the_age_of_the_oldest_missing_transaction),
          UNIT_TEST(what_came_while_nobody_looked_has_an_unknown_age),
          UNIT_TEST(a_long_delay_needs_few_marks))
