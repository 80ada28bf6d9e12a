/* env_uv_fixture.h: the production env for tests, one at a time.
 *
 * begin() makes it, run() runs its loop until env_uv_stop is called, and end() frees it and asserts
 * that no file descriptor is left. If a test hangs, a timer ends the loop and the test fails.
 * Include this file only once in a program. */
#ifndef TESTS_UNIT_ENV_UV_FIXTURE_H
#define TESTS_UNIT_ENV_UV_FIXTURE_H

#include "node/uv/env_uv.h"
#include "tests/unit/unit.h"

#include <dirent.h>

constexpr struct duration PATIENCE = SECONDS(120);

static struct env *env;
static struct env_timer watchdog;
static bool timed_out;
static size_t fds_before;

static inline size_t fd_count(void)
{
    size_t n = 0;
    DIR *dir = opendir("/proc/self/fd");
    while (dir && readdir(dir)) {
        n++;
    }
    closedir(dir);
    return n;
}

static inline void gave_up(struct env_timer *)
{
    timed_out = true;
    env_uv_stop(env);
}

static inline void begin(void)
{
    static bool warm;
    if (!warm) { /* libuv opens a few descriptors that stay for the whole process */
        struct env *first = env_uv_main(ENV_WARN);
        env_uv_free(first);
        warm = true;
    }
    fds_before = fd_count();
    timed_out = false;
    env = env_uv_main(ENV_WARN);
    UNIT_REQUIRE(env != nullptr);
    env_timer_open(env, &watchdog, gave_up);
}

static inline void run(void)
{
    env_timer_start(&watchdog, PATIENCE);
    env_uv_run(env);
    UNIT_TRUE(!timed_out);
}

static inline void end(void)
{
    env_timer_close(&watchdog);
    env_uv_free(env);
    UNIT_UINT(fd_count(), fds_before);
}

static inline void after_pause(struct env_timer *)
{
    env_uv_stop(env);
}

static inline void run_for(struct duration duration)
{
    struct env_timer t;
    env_timer_open(env, &t, after_pause);
    env_timer_start(&t, duration);
    run();
    env_timer_close(&t);
}

/* Runs the loop until cond holds. Fails the test after PATIENCE seconds. */
#define WAIT_FOR(cond) \
    do { \
        struct instant wait_end = env_after(env, PATIENCE); \
        while (!(cond) && time_lt(env_now(env), wait_end)) { \
            run_for(MILLISECONDS(1)); \
        } \
        UNIT_TRUE(cond); \
    } while (0)

#endif
