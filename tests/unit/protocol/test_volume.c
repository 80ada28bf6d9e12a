/* test_volume: the guard's verdict on a volume, its forecast, and their way over the feed. */
#include "protocol/policy/volume.h"

#include "tests/unit/unit.h"

#define GB UINT64_C(1000000000)
#define SIZE (1000 * GB)

constexpr int HOUR = 60; /* minutes */
constexpr int DAY = 24 * HOUR;

static const struct volume_io TRICKLE = {7000, 100000, 20, true}, FLOOD = {7000, GB, 900, true},
                              SEEKS = {7000, 3000000, 700, true}, READS = {7000, GB, 900, false},
                              UNKNOWN = {};

static enum volume_health judge(uint64_t took_ms, uint64_t running_ms, struct volume_io io)
{
    return decide_volume_health(&(struct volume_facts){VOLUME_HEALTHY, took_ms, running_ms, io});
}

static void slow_syncs_give_a_steady_verdict(void)
{
    UNIT_UINT(judge(5, 2900, TRICKLE), VOLUME_HEALTHY);
    UNIT_UINT(judge(5, 3000, TRICKLE), VOLUME_HANGS);
    for (uint64_t ms = 0; ms < 6000; ms += 100) {
        UNIT_UINT(judge(4000, ms, TRICKLE), VOLUME_SLOW);
    }
    UNIT_UINT(judge(60000, VOLUME_HANG_MAX_MS, TRICKLE), VOLUME_HANGS);
}

static void overload_is_no_fault_but_reads_excuse_no_hang(void)
{
    UNIT_UINT(judge(4000, 0, FLOOD), VOLUME_OVERLOADED);
    UNIT_UINT(judge(4000, 0, SEEKS), VOLUME_OVERLOADED);
    UNIT_UINT(judge(5, 1800000, FLOOD), VOLUME_OVERLOADED);
    UNIT_UINT(judge(5, 3000, READS), VOLUME_HANGS);
    UNIT_UINT(decide_volume_health(&(struct volume_facts){VOLUME_FULL, 4000, 20000, FLOOD}),
              VOLUME_FULL);
}

static void without_statistics_only_a_long_hang_is_a_fault(void)
{
    UNIT_UINT(judge(4000, 3000, UNKNOWN), VOLUME_UNTESTED);
    UNIT_UINT(judge(5, 3000, UNKNOWN), VOLUME_UNTESTED);
    UNIT_UINT(judge(5, VOLUME_HANG_MAX_MS, UNKNOWN), VOLUME_HANGS);
}

/* ---- the forecast ---- */

struct warnings {
    unsigned count;
    uint64_t first, last; /* minutes at which there was one */
};

static struct warnings watch(uint64_t (*free_at)(uint64_t minute), uint64_t minutes)
{
    struct space_history h = {};
    struct warnings w = {};
    for (uint64_t minute = 1; minute < minutes; minute++) {
        bool has_warned = h.full_in_s;
        space_history_add(&h, minute * 60000, free_at(minute), SIZE);
        if (h.full_in_s && !has_warned && !w.count++) {
            w.first = minute;
        }
        w.last = h.full_in_s ? minute : w.last;
    }
    return w;
}

/* It is full after 50 hours. */
static uint64_t steady(uint64_t minute)
{
    return 600 * GB - minute * GB / 5;
}

static uint64_t steady_with_purges(uint64_t minute)
{
    return steady(minute) + (45 - minute % 45) * GB / 2;
}

static uint64_t cleaned_up(uint64_t minute)
{
    return steady(minute) + (minute >= 47 * HOUR ? 400 * GB : 0);
}

static uint64_t one_burst(uint64_t minute)
{
    uint64_t burst = minute < 605 ? 0 : minute < 615 ? minute - 605 : 10;
    return 600 * GB - minute * GB / 1000 - burst * 55 * GB;
}

static uint64_t hourly_purge(uint64_t minute)
{
    return 400 * GB - minute % HOUR * 4 * GB;
}

static uint64_t daily_purge(uint64_t minute)
{
    return 850 * GB - minute % DAY * GB / 2;
}

static void a_filling_volume_gets_one_warning_hours_ahead(void)
{
    struct warnings w = watch(steady, 50 * HOUR);
    UNIT_TRUE(w.count == 1 && w.first >= 43 * HOUR && w.first <= 45 * HOUR);
    w = watch(steady_with_purges, 50 * HOUR);
    UNIT_TRUE(w.count == 1 && w.first >= 40 * HOUR && w.first <= 47 * HOUR);
    UNIT_UINT(w.last, 50 * HOUR - 1);
    w = watch(cleaned_up, 50 * HOUR);
    UNIT_TRUE(w.count == 1 && w.last <= 48 * HOUR);
}

/* The first purge cannot be foreseen. */
static void bursts_and_routine_purges_get_none(void)
{
    UNIT_UINT(watch(one_burst, 2 * DAY).count, 0);
    UNIT_TRUE(watch(hourly_purge, 3 * DAY).last <= 3 * HOUR);
    UNIT_TRUE(watch(daily_purge, 5 * DAY).last <= DAY + HOUR);
}

/* ---- the feed ---- */

constexpr int HEALTH_OFFSET = 25;

static void unknown_states_in_a_report_are_no_faults(void)
{
    struct feed_message m = {FEED_REPORT, .report = {.held_ms = 7,
                                                     .health = VOLUME_FULL,
                                                     .volume = VOLUME_REDO,
                                                     .binlog_quiet_ms = 9,
                                                     .full_in_s = 11,
                                                     .filling = VOLUME_DATA}};
    struct wire *w = wire_new(FEED_PACKET_MAX);
    UNIT_TRUE(!feed_put(w, &m));
    uint8_t *bytes = wire_output(w)->data + 4;
    struct packet p = {.data = bytes, .len = wire_output(w)->len - 4};
    const struct guard_report *g = &m.report;

    UNIT_TRUE(feed_read(&p, &m) && g->health == VOLUME_FULL && g->volume == VOLUME_REDO);
    UNIT_TRUE(g->binlog_quiet_ms == 9 && g->full_in_s == 11 && g->filling == VOLUME_DATA);
    bytes[HEALTH_OFFSET] = VOLUME_HEALTHS;
    UNIT_TRUE(feed_read(&p, &m) && g->health == VOLUME_UNTESTED);
    bytes[HEALTH_OFFSET] = VOLUME_HANGS;
    bytes[HEALTH_OFFSET + 1] = bytes[p.len - 1] = VOLUME_USES;
    UNIT_TRUE(feed_read(&p, &m) && g->health == VOLUME_UNTESTED && !g->full_in_s);
    p.len--;
    UNIT_TRUE(!feed_read(&p, &m));
    wire_free(w);
}

UNIT_MAIN("volume", UNIT_TEST(slow_syncs_give_a_steady_verdict),
          UNIT_TEST(overload_is_no_fault_but_reads_excuse_no_hang),
          UNIT_TEST(without_statistics_only_a_long_hang_is_a_fault),
          UNIT_TEST(a_filling_volume_gets_one_warning_hours_ahead),
          UNIT_TEST(bursts_and_routine_purges_get_none),
          UNIT_TEST(unknown_states_in_a_report_are_no_faults))
