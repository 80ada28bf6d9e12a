/* test_gtid_start.c: the rules by which a MariaDB source accepts a replica's position.
 * tests/e2e/conformance/test_dumps.py compares them with a real server. */
#include "protocol/binlog/gtid_start.h"

#include "tests/unit/unit.h"

#include <string.h>

static struct gtid_set *set_of(const char *text)
{
    struct gtid_set *set = gtid_set_new(FLAVOUR_MARIADB);
    UNIT_REQUIRE(gtid_set_parse(set, text, strlen(text), nullptr) == 0);
    return set;
}

static struct gtid gtid_of(const char *text)
{
    struct gtid gtid;
    UNIT_REQUIRE(gtid_parse(&gtid, FLAVOUR_MARIADB, text, nullptr) == 0);
    return gtid;
}

static void a_gtid_outside_the_binlog_needs_an_excuse(void)
{
    static const struct {
        const char *asked, *until;
        bool ignores_duplicates;
        enum gtid_start start;
    } cases[] = {{"0-1-5", nullptr, false, GTID_START_LOGGED},
                 {"0-2-9", nullptr, true, GTID_START_LOGGED},
                 {"3-1-5", nullptr, false, GTID_START_FOREIGN},
                 {"0-1-8", nullptr, false, GTID_START_UNKNOWN},
                 {"0-1-10", nullptr, true, GTID_START_DUPLICATE},
                 {"0-1-9", nullptr, true, GTID_START_UNKNOWN},
                 {"0-1-10", "0-1-7", false, GTID_START_AFTER_END},
                 {"0-1-10", "3-1-7", false, GTID_START_AFTER_END},
                 {"0-1-10", "0-1-8", false, GTID_START_UNKNOWN}};
    LOCAL_GTIDS(state) = set_of("0-1-7,0-2-9");
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        LOCAL_GTIDS(until) = cases[i].until ? set_of(cases[i].until) : nullptr;
        struct gtid asked = gtid_of(cases[i].asked);
        UNIT_INT(gtid_start_of(&asked, state, until, cases[i].ignores_duplicates), cases[i].start);
    }
}

static void the_position_that_the_source_has_applied_is_replaced(void)
{
    LOCAL_GTIDS(applied) = set_of("0-2-7,1-2-5,2-2-9,3-2-4");
    LOCAL_GTIDS(state) = set_of("0-1-8,1-1-3,3-2-6");
    LOCAL_BUF(text, 256);
    struct gtid asked, after;
    enum gtid_start start;
    gtid_start_print_applied(applied, state, 1, 255, &text);
    UNIT_STR(buf_cstr(&text), "0-2-7=0-1-7,1-2-5>1-1-3,2-2-9>,3-2-4=3-2-4");

    asked = gtid_of("0-2-7");
    UNIT_TRUE(gtid_start_find_applied(buf_cstr(&text), &asked, &after, &start) &&
              after.server == 1 && after.gno == 7 && start == GTID_START_APPLIED);
    asked = gtid_of("1-2-5");
    UNIT_TRUE(gtid_start_find_applied(buf_cstr(&text), &asked, &after, &start) && after.gno == 3 &&
              start == GTID_START_LOGGED);
    asked = gtid_of("2-2-9");
    UNIT_TRUE(gtid_start_find_applied(buf_cstr(&text), &asked, &after, &start) && !after.flavour);
    static const char *const others[] = {"2-2-90>",     "12-2-9>", "2-2-9", "2-2-9=x",
                                         "2-2-9=0-1-1", ",,",      "",      nullptr};
    for (size_t i = 0; i < sizeof others / sizeof *others; i++) {
        UNIT_TRUE(!gtid_start_find_applied(others[i], &asked, &after, &start));
    }

    buf_reset(&text);
    gtid_start_print_applied(applied, state, 1, 20, &text);
    UNIT_STR(buf_cstr(&text), "0-2-7=0-1-7,2-2-9>");
}

UNIT_MAIN("gtid_start", UNIT_TEST(a_gtid_outside_the_binlog_needs_an_excuse),
          UNIT_TEST(the_position_that_the_source_has_applied_is_replaced))
