/* test_job_health.c: the pauses of jobs that fail, and when they are reported. */
#include "node/child/job_health.h"

#include "tests/unit/unit.h"

static struct instant now = {1000000000000};

static struct instant read_clock(struct env *)
{
    return now;
}

static const struct env_ops clock_ops = {.now = read_clock};
static struct env loop = {.ops = &clock_ops};

/* Runs one attempt that fails after `ms`, and waits for the next one. Returns that pause in ms. */
static uint64_t fail_after(struct job_health *h, enum job_kind kind, uint64_t ms)
{
    UNIT_TRUE(job_is_due(h, kind, 0, true));
    job_began(h, kind, 0);
    now = time_add(now, MILLISECONDS(ms));
    struct duration pause = job_failed(h, kind, 0, "no room");
    UNIT_TRUE(!job_is_due(h, kind, 0, true));
    now = time_add(now, pause);
    return duration_ms(pause);
}

static bool is_reported(const struct job_health *h, enum job_kind kind)
{
    struct job_trouble trouble;
    return job_find_trouble(h, kind, &trouble);
}

static void every_job_that_keeps_failing_is_reported_with_its_error(void)
{
    for (enum job_kind kind = 0; kind < JOB_KINDS; kind++) {
        struct job_health *h = job_health_new(&loop);
        struct job_trouble trouble;
        struct instant began = now;
        fail_after(h, kind, 10);
        UNIT_TRUE(!is_reported(h, kind));
        while (time_lt(time_diff(now, began), SECONDS(20))) {
            fail_after(h, kind, 10);
        }
        UNIT_REQUIRE(job_find_trouble(h, kind, &trouble));
        UNIT_STR(trouble.error, "no room");
        UNIT_TRUE(!job_is_due(h, kind, 0, false) && !is_reported(h, kind));
        job_health_free(h);
    }
}

static void a_job_that_may_end_an_outage_never_pauses_for_long(void)
{
    static const unsigned longest_s[JOB_KINDS] = {
        [JOB_KIND_FAILOVER] = 4,       [JOB_KIND_RESUME] = 4,
        [JOB_KIND_REOPEN] = 4,         [JOB_KIND_CHECK] = 5,
        [JOB_KIND_FAILOVER_HOOK] = 10, [JOB_KIND_SWITCHOVER_HOOK] = 10,
        [JOB_KIND_REPLICA_WATCH] = 2,  [JOB_KIND_ARCHIVE_PULL] = 2,
        [JOB_KIND_HOLDFAST_WATCH] = 5};
    struct job_health *h = job_health_new(&loop);
    for (enum job_kind kind = 0; kind < JOB_KINDS; kind++) {
        for (int i = 0; longest_s[kind] && i < 100; i++) {
            UNIT_TRUE(fail_after(h, kind, 30000) <= longest_s[kind] * 1000);
        }
    }
    job_health_free(h);
}

static void a_failing_rejoin_takes_a_twentieth_of_the_time(void)
{
    struct job_health *h = job_health_new(&loop);
    static const uint64_t pauses_s[] = {1, 2, 4, 8, 16, 32, 40, 40};
    for (size_t i = 0; i < sizeof pauses_s / sizeof *pauses_s; i++) {
        UNIT_UINT(fail_after(h, JOB_KIND_REJOIN, 2000), pauses_s[i] * 1000);
    }
    UNIT_UINT(fail_after(h, JOB_KIND_REJOIN, 20), 1000);
    job_health_free(h);
}

static void a_program_that_always_crashes_after_a_minute_is_reported(void)
{
    struct job_health *h = job_health_new(&loop);
    fail_after(h, JOB_KIND_ARCHIVE_PUSH, 60000);
    fail_after(h, JOB_KIND_ARCHIVE_PUSH, 60000);
    job_began(h, JOB_KIND_ARCHIVE_PUSH, 0);
    now = time_add(now, SECONDS(100));
    UNIT_TRUE(is_reported(h, JOB_KIND_ARCHIVE_PUSH));
    now = time_add(now, SECONDS(100));
    UNIT_TRUE(!is_reported(h, JOB_KIND_ARCHIVE_PUSH));
    UNIT_TIME(job_failed(h, JOB_KIND_ARCHIVE_PUSH, 0, "killed"), MILLISECONDS(250));
    UNIT_TRUE(!is_reported(h, JOB_KIND_ARCHIVE_PUSH));
    job_health_free(h);
}

static void a_check_that_hangs_is_reported(void)
{
    struct job_health *h = job_health_new(&loop);
    job_began(h, JOB_KIND_CHECK, 0);
    now = time_add(now, SECONDS(599));
    UNIT_TRUE(!is_reported(h, JOB_KIND_CHECK));
    now = time_add(now, SECONDS(1));
    UNIT_TRUE(is_reported(h, JOB_KIND_CHECK));
    job_health_free(h);
}

UNIT_MAIN("job_health", UNIT_TEST(every_job_that_keeps_failing_is_reported_with_its_error),
          UNIT_TEST(a_job_that_may_end_an_outage_never_pauses_for_long),
          UNIT_TEST(a_failing_rejoin_takes_a_twentieth_of_the_time),
          UNIT_TEST(a_program_that_always_crashes_after_a_minute_is_reported),
          UNIT_TEST(a_check_that_hangs_is_reported))
