/* test_units: sizes and lengths of time. */
#include "protocol/base/units.h"
#include "tests/unit/unit.h"

static void sizes_are_read(void)
{
    static const char *const invalid[] = {
        "", "K", "100 ", " 100", "-1", "1KB", "1.5G", "1s", "8388608T", "99999999999999999999"};
    uint64_t n;
    UNIT_TRUE(units_parse_size("0", &n) && n == 0);
    UNIT_TRUE(units_parse_size("4096", &n) && n == 4096);
    UNIT_TRUE(units_parse_size("64k", &n) && n == 65536);
    UNIT_TRUE(units_parse_size("2T", &n) && n == 2ull << 40);
    for (size_t i = 0; i < sizeof invalid / sizeof *invalid; i++) {
        UNIT_TRUE(!units_parse_size(invalid[i], &n));
    }
    UNIT_TRUE(!units_parse_number("1K", &n));
}

static void durations_are_read(void)
{
    uint64_t n;
    UNIT_TRUE(units_parse_duration("60", &n) && n == 60);
    UNIT_TRUE(units_parse_duration("60s", &n) && n == 60);
    UNIT_TRUE(units_parse_duration("5m", &n) && n == 300);
    UNIT_TRUE(units_parse_duration("2h", &n) && n == 7200);
    UNIT_TRUE(units_parse_duration("30d", &n) && n == 2592000);
    UNIT_TRUE(!units_parse_duration("1M", &n) && !units_parse_duration("1h30m", &n));
}

static void sizes_are_printed(void)
{
    struct size_text small = units_size_text(157), large = units_size_text(3ull << 29);
    UNIT_STR(small.text, "157 bytes");
    UNIT_STR(large.text, "1.5 GiB");
    struct size_text below = units_size_text(1048524), rounded = units_size_text((1 << 30) - 1);
    UNIT_STR(below.text, "1023.9 KiB");
    UNIT_STR(rounded.text, "1.0 GiB");
}

UNIT_MAIN("units", UNIT_TEST(sizes_are_read), UNIT_TEST(durations_are_read),
          UNIT_TEST(sizes_are_printed))
