/* test_run.c: the sticky errors of a procedure. */
#include "tools/common/procedure/run.h"

#include "tests/unit/unit.h"

static void a_step_recovers_from_its_own_failure(void)
{
    static struct run r;
    struct attempt attempt = run_attempt(&r);
    UNIT_TRUE(!run_recover(&r, attempt, NULL));
    run_fail(&r, ERROR_timeout, "optional step");
    UNIT_TRUE(run_recover(&r, attempt, NULL) && run_ok(&r));
}

static void a_step_cannot_clear_an_earlier_failure(void)
{
    static struct run r;
    run_fail(&r, ERROR_timeout, "refused");
    struct attempt attempt = run_attempt(&r);
    run_fail(&r, ERROR_timeout, "optional step");
    UNIT_TRUE(!run_recover(&r, attempt, NULL) && !run_ok(&r));
    UNIT_STR(r.failure.text, "refused");
}

static void a_cleanup_keeps_the_failure_that_caused_it(void)
{
    static struct run r;
    run_fail(&r, ERROR_timeout, "refused");
    struct cleanup cleanup = run_cleanup_begin(&r);
    struct attempt attempt = run_attempt(&r);
    run_fail(&r, ERROR_timeout, "optional step");
    UNIT_TRUE(run_recover(&r, attempt, NULL));
    run_cleanup_end(&r, &cleanup);
    UNIT_TRUE(!run_ok(&r));
    UNIT_STR(r.failure.text, "refused");
}

UNIT_MAIN("run", UNIT_TEST(a_step_recovers_from_its_own_failure),
          UNIT_TEST(a_step_cannot_clear_an_earlier_failure),
          UNIT_TEST(a_cleanup_keeps_the_failure_that_caused_it))
