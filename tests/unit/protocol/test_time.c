/* test_time.c: the arithmetic and the conversions of the three types of time. */
#include "protocol/base/time.h"

#include "protocol/base/fields.h"
#include "tests/unit/unit.h"

static void a_wall_clock_time_counts_in_microseconds(void)
{
    struct wall_time noon = wall_time_from_s(43200), later = time_add(noon, MILLISECONDS(1500));
    UNIT_UINT(wall_time_us(later), 43'201'500'000);
    UNIT_UINT(wall_time_s(later), 43201);
    UNIT_TIME(time_diff(later, noon), MILLISECONDS(1500));
    UNIT_TIME(time_sub(later, MILLISECONDS(1500)), noon);
    UNIT_TIME(time_add(noon, NANOSECONDS(999)), noon);
}

static void a_clock_that_was_set_back_gives_no_duration(void)
{
    struct wall_time before = wall_time_from_s(100), after = wall_time_from_s(90);
    UNIT_TIME(time_diff_or_zero(after, before), DURATION_ZERO);
    UNIT_TIME(time_diff_or_zero(before, after), SECONDS(10));
}

static void comparisons_include_the_equal_case_only_where_they_say_so(void)
{
    struct instant a = instant_from_ns(1), b = time_add(a, NANOSECONDS(1));
    UNIT_TRUE(time_lt(a, b) && time_le(a, b) && time_gt(b, a) && time_ge(b, a) && !time_eq(a, b));
    UNIT_TRUE(!time_lt(a, a) && time_le(a, a) && !time_gt(a, a) && time_ge(a, a) && time_eq(a, a));
    UNIT_TIME(time_min(b, a), a);
    UNIT_TIME(time_max(a, b), b);
    UNIT_TRUE(time_is_set(a) && !time_is_set(INSTANT_NONE));
}

static void conversions_round_down(void)
{
    struct duration almost_two = time_sub(SECONDS(2), NANOSECONDS(1));
    UNIT_UINT(duration_s(almost_two), 1);
    UNIT_UINT(duration_ms(almost_two), 1999);
    UNIT_UINT(duration_us(almost_two), 1'999'999);
    UNIT_TIME(duration_whole_s(almost_two), SECONDS(1));
    UNIT_TIME(duration_whole_ms(almost_two), MILLISECONDS(1999));
    UNIT_TIME(SECONDS(0.25), MILLISECONDS(250));
}

static void a_stored_wall_clock_time_is_a_number_of_microseconds(void)
{
    struct stamp {
        struct wall_time at;
    } stamp = {wall_time_from_us(0x0102)};
    const struct field fields[] = {FIELD(u64, struct stamp, at)};
    LOCAL_BUF(bytes, 8);
    fields_put(&bytes, &stamp, FIELDS(fields));
    UNIT_MEM(bytes.data, "\2\1\0\0\0\0\0\0", 8);
}

UNIT_MAIN("time", UNIT_TEST(a_wall_clock_time_counts_in_microseconds),
          UNIT_TEST(a_clock_that_was_set_back_gives_no_duration),
          UNIT_TEST(comparisons_include_the_equal_case_only_where_they_say_so),
          UNIT_TEST(conversions_round_down),
          UNIT_TEST(a_stored_wall_clock_time_is_a_number_of_microseconds))
