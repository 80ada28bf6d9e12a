/* test_task.c: tasks take turns, and a cancelled one stops waiting. */
#include "tools/common/client/task.h"

#include "tests/unit/unit.h"
#include "tools/common/client/clock.h"

static void count_slowly(void *arg)
{
    unsigned *n = arg;
    for (int i = 0; i < 100; i++) {
        unsigned before = *n;
        usleep(10); /* not a wait at which tasks take turns */
        *n = before + 1;
        clock_sleep(0);
    }
}

static void only_one_task_runs_at_a_time(void)
{
    struct task *tasks[4];
    unsigned n = 0;
    for (size_t i = 0; i < 4; i++) {
        UNIT_REQUIRE(tasks[i] = task_start(count_slowly, &n));
    }
    UNIT_UINT(n, 0);
    for (size_t i = 0; i < 4; i++) {
        task_join(tasks[i]);
    }
    UNIT_UINT(n, 400);
}

static void wait_twice(void *arg)
{
    clock_sleep(60000);
    clock_sleep(60000);
    *(bool *)arg = task_is_cancelled();
}

static void cancelling_ends_every_wait(void)
{
    bool was_cancelled = false;
    double began = clock_seconds();
    struct task *task = task_start(wait_twice, &was_cancelled);
    UNIT_REQUIRE(task);
    clock_sleep(10);
    task_cancel(task);
    task_join(task);
    UNIT_TRUE(was_cancelled && !task_is_cancelled() && clock_seconds() < began + 30);
}

UNIT_MAIN("task", UNIT_TEST(only_one_task_runs_at_a_time), UNIT_TEST(cancelling_ends_every_wait))
