/* test_scan.c: who may read the source in a verification of several replicas, and when. */
#include "tests/unit/unit.h"
#include "tools/common/client/rows.h"
#include "tools/rows/verify/scan.h"

static const double T0 = 1000;

static struct scan *begin_turn(const struct scan_start *starts, size_t n, unsigned rate)
{
    struct scan *s = scan_new(&(struct scan_options){n, rate, 0, 60}, T0);
    for (size_t i = 0; i < n; i++) {
        UNIT_TRUE(!scan_has_begun(scan_member(s, 0), T0));
        scan_join(scan_member(s, i), &starts[i], T0);
        scan_begin_step(scan_member(s, i), T0);
    }
    UNIT_TRUE(scan_has_begun(scan_member(s, 0), T0));
    return s;
}

static bool may_step(struct scan *s, size_t i, double now)
{
    double pause_s;
    bool may = scan_take_source(scan_member(s, i), now, &pause_s);
    scan_release_source(scan_member(s, i));
    scan_begin_step(scan_member(s, i), now);
    return may;
}

/* Returns a bit for each member that gets the source while all of them want it. */
static unsigned served(struct scan *s, size_t n, double now)
{
    unsigned bits = 0;
    for (size_t i = 0; i < 2 * n; i++) {
        bool may = may_step(s, i % n, now);
        bits |= (unsigned)(may && i >= n) << i % n;
    }
    return bits;
}

static void the_scan_follows_the_largest_group_after_those_just_behind_it(void)
{
    const struct scan_start starts[] = {{"5", VERIFY_AGAIN, false},
                                        {"5", VERIFY_AGAIN, false},
                                        {"4", VERIFY_AGAIN, false},
                                        {"1", VERIFY_AGAIN, false},
                                        {"9", VERIFY_AGAIN, false}};
    struct scan *s = begin_turn(starts, 5, 100);
    UNIT_UINT(served(s, 5, T0 + 1), 1 << 2);
    UNIT_UINT(served(s, 5, T0 + 20), 1 << 0 | 1 << 1);
    UNIT_TRUE(may_step(s, 4, T0 + 22)); /* the others are waiting for their replicas */
    scan_free(s);
}

static void a_candidate_comes_first_and_a_suspect_one_before_all(void)
{
    struct scan_start starts[] = {{"5", VERIFY_AGAIN, false},
                                  {"5", VERIFY_AGAIN, false},
                                  {"3", VERIFY_AGAIN, true},
                                  {"4", VERIFY_AGAIN, false}};
    struct scan *s = begin_turn(starts, 4, 100);
    UNIT_UINT(served(s, 4, T0 + 20), 1 << 2);
    scan_free(s);
    starts[3] = (struct scan_start){"", VERIFY_SUSPECT, true};
    s = begin_turn(starts, 4, 100);
    UNIT_UINT(served(s, 4, T0 + 1), 1 << 3);
    scan_free(s);
}

static void all_members_together_keep_the_rate(void)
{
    const struct scan_start starts[] = {{"", VERIFY_AGAIN, false}, {"", VERIFY_AGAIN, false}};
    struct scan *s = begin_turn(starts, 2, 5);
    scan_add_work(scan_member(s, 0), 0.1, T0);
    scan_add_work(scan_member(s, 1), 0.1, T0);
    UNIT_UINT(served(s, 2, T0 + 3.7), 0);
    UNIT_UINT(served(s, 2, T0 + 3.9), 3);
    scan_free(s);
}

static void an_answer_serves_each_member_once_and_none_that_began_later(void)
{
    const struct scan_start starts[] = {
        {"", VERIFY_AGAIN, false}, {"", VERIFY_AGAIN, false}, {"", VERIFY_AGAIN, false}};
    struct scan *s = begin_turn(starts, 3, 100);
    struct scan_member *a = scan_member(s, 0), *b = scan_member(s, 1), *late = scan_member(s, 2);
    struct scan_question q = {7, "SELECT 1"};
    LOCAL_RESULT(answer);
    double pause_s;
    for (int succeeds = 0; succeeds < 2; succeeds++) {
        UNIT_UINT(scan_find_answer(b, q), SHARED_MISSING);
        UNIT_TRUE(scan_take_source(a, T0 + 1, &pause_s) && !scan_take_source(b, T0 + 1, &pause_s));
        scan_promise_answer(a, q, T0 + 1);
        UNIT_UINT(scan_find_answer(b, q), SHARED_COMING);
        if (succeeds) {
            scan_give_answer(a, &answer, 0.1);
        }
        scan_release_source(a);
    }
    UNIT_UINT(scan_find_answer(a, q), SHARED_MISSING);
    UNIT_UINT(scan_find_answer(b, (struct scan_question){8, q.key}), SHARED_MISSING);
    UNIT_UINT(scan_find_answer(b, q), SHARED_READY);
    (void)scan_take_answer(b, q, &answer);
    UNIT_UINT(scan_find_answer(b, q), SHARED_MISSING);
    UNIT_UINT(scan_find_answer(late, q), SHARED_READY);
    scan_join(late, &starts[2], T0 + 2);
    UNIT_UINT(scan_find_answer(late, q), SHARED_MISSING);
    scan_free(s);
}

static void a_turn_outlasts_one_long_step_but_not_the_next(void)
{
    const struct scan_start starts[] = {{"", VERIFY_AGAIN, false}, {"", VERIFY_AGAIN, false}};
    struct scan *s = begin_turn(starts, 2, 100);
    struct scan_member *quick = scan_member(s, 0), *slow = scan_member(s, 1);
    double pause_s;
    UNIT_TRUE(!scan_is_over(quick, true, T0 + 61)); /* nothing has advanced yet */
    scan_end_step(quick, T0 + 61);
    UNIT_TRUE(!scan_is_over(quick, true, T0 + 61)); /* its time counts from the first step on */
    UNIT_TRUE(scan_take_source(slow, T0 + 61, &pause_s));
    UNIT_TRUE(!scan_is_over(quick, true, T0 + 500) && !scan_is_over(slow, true, T0 + 500));
    scan_begin_step(slow, T0 + 501);
    UNIT_TRUE(scan_take_source(slow, T0 + 501, &pause_s));
    UNIT_TRUE(scan_is_over(quick, true, T0 + 502) && !scan_is_over(quick, false, T0 + 502));
    UNIT_TRUE(!scan_is_over(slow, true, T0 + 510) && scan_is_over(slow, false, T0 + 513));
    scan_free(s);
}

UNIT_MAIN("scan", UNIT_TEST(the_scan_follows_the_largest_group_after_those_just_behind_it),
          UNIT_TEST(a_candidate_comes_first_and_a_suspect_one_before_all),
          UNIT_TEST(all_members_together_keep_the_rate),
          UNIT_TEST(an_answer_serves_each_member_once_and_none_that_began_later),
          UNIT_TEST(a_turn_outlasts_one_long_step_but_not_the_next))
