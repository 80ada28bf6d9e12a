/* test_fetch_trend: the remaining time of a fetch counts what the source writes meanwhile. */
#include "raft/fetch/fetch_trend.h"

#include "protocol/base/env.h"
#include "tests/unit/unit.h"

#include <stdio.h>

constexpr int MB = 1000000;
constexpr int FILE_MB = 1000;

struct rig {
    struct fetch_trend trend;
    struct state *state;
    struct instant now;
};

static void begin_file(struct state *s)
{
    snprintf(s->file.name, sizeof s->file.name, "mysql-bin.%06zu", filelist_count(s->files) + 1);
    struct filelist *more = filelist_add(s->files, s->file.size, 0, 1, s->file.name, nullptr);
    filelist_unref(s->files);
    s->files = more;
    s->file.era = 1;
    s->file.size = 4;
}

/* The rates are in MB/s. A manifest comes every ten seconds. */
static void run(struct rig *r, unsigned seconds, unsigned fetched, unsigned written)
{
    for (unsigned i = 0; i < seconds; i++) {
        if (!state_file(r->state) || r->state->file.size >= (uint64_t)FILE_MB * MB) {
            begin_file(r->state);
        }
        if (i % 10 == 0) {
            fetch_trend_add_manifest(&r->trend, r->now, r->state);
        }
        fetch_trend_add_piece(&r->trend, r->now, (size_t)fetched * MB);
        r->state->file.size += (uint64_t)written * MB;
        r->now = time_add(r->now, SECONDS(1));
    }
}

static uint32_t seconds_for(const struct rig *r, uint64_t megabytes)
{
    return fetch_trend_seconds_left(&r->trend, r->now, megabytes * MB);
}

static void the_remaining_time_follows_both_rates(void)
{
    struct rig r = {.state = state_new(), .now = instant_from_ns(duration_ns(SECONDS(1)))};
    UNIT_UINT(seconds_for(&r, 1000), 0);
    run(&r, 100, 250, 100);
    UNIT_UINT(seconds_for(&r, 5000000), 5000000 / 150 + 1);
    UNIT_TRUE(!fetch_trend_gains_little(&r.trend, r.now));

    r.now = time_add(r.now, SECONDS(100)); /* the next fetch has nothing to do with this one */
    run(&r, 100, 110, 100);
    UNIT_UINT(seconds_for(&r, 1000), 101);
    UNIT_TRUE(fetch_trend_gains_little(&r.trend, r.now));
    state_free(r.state);
}

static void a_node_that_loses_ground_says_so(void)
{
    struct rig r = {.state = state_new(), .now = instant_from_ns(duration_ns(SECONDS(1)))};
    run(&r, 5, 50, 100);
    UNIT_TRUE(seconds_for(&r, 1000) != UINT32_MAX);
    run(&r, 20, 50, 100);
    UNIT_UINT(seconds_for(&r, 1000), UINT32_MAX);
    state_free(r.state);
}

UNIT_MAIN("fetch_trend", UNIT_TEST(the_remaining_time_follows_both_rates),
          UNIT_TEST(a_node_that_loses_ground_says_so))
