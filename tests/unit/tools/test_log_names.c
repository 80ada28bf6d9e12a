/* test_log_names.c: what users give to `holdfast log` and `holdfast undo`: names of transactions,
 * patterns of tables, and times. */
#include "tools/rows/log/names.h"

#include "protocol/base/mem.h"
#include "protocol/binlog/pattern.h"
#include "tests/unit/unit.h"
#include "tools/rows/log/summary.h"
#include "tools/rows/log/when.h"

#include <stdio.h>
#include <string.h>

#define UUID "3e11fa47-71ca-11e1-9e33-c80aa9429562"

static struct run run; /* it has no node, and needs nothing but its failure */

static struct txn_names *read_names(const char *word)
{
    run.failure = (struct failure){};
    return txn_names_read(&run, (char *[]){(char *)word}, 1);
}

static struct txn_names *read_input(const char *text)
{
    LOCAL_STR(path) = mem_printf("%s/input", unit_tmpdir());
    FILE *file = fopen(path, "w");
    UNIT_REQUIRE(file && fputs(text, file) >= 0 && !fclose(file) && freopen(path, "r", stdin));
    return read_names("-");
}

static struct log_txn txn_of(const char *gtid)
{
    struct log_txn txn = {.place = {.era = 2, .file = "bin.000007", .offset = 4711}};
    enum flavour flavour = strchr(gtid, ':') ? FLAVOUR_MYSQL : FLAVOUR_MARIADB;
    UNIT_REQUIRE(!gtid[0] || !gtid_parse(&txn.gtid, flavour, gtid, nullptr));
    return txn;
}

static bool take(struct txn_names *names, const char *gtid)
{
    struct log_txn txn = txn_of(gtid);
    return txn_names_take(names, &txn);
}

static void expect_first(const struct txn_names *names, const char *want)
{
    LOCAL_BUF(gtids, 1000);
    struct log_place place;
    UNIT_TRUE(!txn_names_first(names, &gtids, &place));
    UNIT_STR(buf_cstr(&gtids), want);
}

static void a_mysql_set_is_found_when_all_of_it_is(void)
{
    struct txn_names *names = read_names(UUID ":5-6:9, " UUID ":tag:1");
    UNIT_REQUIRE(names != nullptr);
    UNIT_TRUE(take(names, UUID ":5") && take(names, UUID ":5") && take(names, UUID ":9"));
    UNIT_TRUE(!take(names, UUID ":7") && !take(names, UUID ":1") && !take(names, ""));
    UNIT_TRUE(take(names, UUID ":tag:1") && !txn_names_check_found(&run, names));
    UNIT_TRUE(strstr(run.failure.text, "have " UUID ":6.") != nullptr);
    UNIT_TRUE(take(names, UUID ":6") && txn_names_all_found(names));
    txn_names_free(names);
}

static void a_mariadb_range_is_found_when_its_ends_are(void)
{
    struct txn_names *names = read_names("0-1-7 0-1-5..9,0-1-5 1-1-3");
    UNIT_REQUIRE(names != nullptr);
    expect_first(names, "0-1-5,1-1-3");
    UNIT_TRUE(!take(names, "0-1-4") && !take(names, "0-1-10") && !take(names, "0-2-6"));
    UNIT_TRUE(take(names, "0-1-5") && take(names, "0-1-5") && take(names, "0-1-7"));
    UNIT_TRUE(take(names, "0-1-8") && take(names, "1-1-3") && !txn_names_check_found(&run, names));
    UNIT_TRUE(strstr(run.failure.text, "have 0-1-9.") != nullptr);
    UNIT_TRUE(take(names, "0-1-9") && txn_names_all_found(names));
    txn_names_free(names);
}

static void a_place_is_of_one_era(void)
{
    LOCAL_BUF(gtids, 1000);
    struct log_place place;
    struct txn_names *names = read_names("2/bin.1000000:4 3/bin.000007:4711 2/bin.999999:9");
    UNIT_REQUIRE(names != nullptr);
    UNIT_TRUE(!take(names, "") && txn_names_first(names, &gtids, &place) && !gtids.len);
    UNIT_STR(place.file, "bin.999999");
    txn_names_free(names);
}

static void a_long_set_is_sent_without_its_gaps(void)
{
    LOCAL_BUF(text, 1 << 20);
    buf_str(&text, UUID ":tag:3," UUID);
    for (unsigned i = 10; i <= 5000; i += 2) {
        buf_printf(&text, ":%u", i);
    }
    struct txn_names *names = read_names(buf_cstr(&text));
    UNIT_REQUIRE(names != nullptr);
    expect_first(names, UUID ":10-5000:tag:3-3");
    txn_names_free(names);
}

static void wrong_names_are_refused(void)
{
    static const char *const words[] = {"",        ",",  "0-1",     "0-1-9..5",   "0-1-5..",
                                        "0-1-5 x", UUID, UUID ":0", "0/bin.01:4", "1/bin.01:x"};
    for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
        UNIT_TRUE(!read_names(words[i]) && run.failure.name == ERROR_usage);
    }
}

static void the_output_of_find_names_its_transactions(void)
{
    static const char *const gtids[] = {"0-1-5", UUID ":7", ""};
    static const char statement[] = "UPDATE t\n0-1-6 {\"gtid\": \"0-1-6\"}";
    struct summary summary = {};
    summary_begin(&summary);
    summary_set_statement(&summary, statement, strlen(statement));
    for (size_t i = 0; i < 2 * sizeof gtids / sizeof *gtids; i++) {
        LOCAL_BUF(out, 10000);
        struct log_txn txn = txn_of(gtids[i / 2]);
        if (i % 2) {
            summary_put_json(&out, &summary, &txn);
        } else {
            summary_put_line(&out, &summary, &txn, &(struct summary_widths){});
        }
        struct txn_names *names = read_input(buf_cstr(&out));
        UNIT_TRUE(names && txn_names_take(names, &txn) && txn_names_all_found(names));
        txn_names_free(names);
        buf_str(&out, i % 2 ? "{\"ok\": false}\n" : LOG_INCOMPLETE " the search failed\n");
        UNIT_TRUE(!read_input(buf_cstr(&out)) && run.failure.name == ERROR_invalid_input);
    }
    UNIT_TRUE(!read_input(""));
    summary_free(&summary);
}

static void patterns_match_tables(void)
{
    static const char *const matching[] = {nullptr, "shop.bücher",     "bücher",
                                           "*.*",   "a.b, s%p.b?cher", "*ch*r*"};
    static const char *const others[] = {"",        "shop",   "shop.büch", "other.bücher",
                                         "b??cher", "b_cher", "Shop.*"};
    for (size_t i = 0; i < sizeof matching / sizeof *matching; i++) {
        UNIT_TRUE(pattern_matches(matching[i], "shop", "bücher"));
    }
    for (size_t i = 0; i < sizeof others / sizeof *others; i++) {
        UNIT_TRUE(!pattern_matches(others[i], "shop", "bücher"));
    }
    UNIT_TRUE(pattern_may_match_in("sh*.t", "shop") && !pattern_may_match_in("a.t", "shop"));
}

static void times_have_several_forms(void)
{
    const int64_t now = 1795303800; /* 2026-11-21 23:30:00 */
    static const char *const cases[][2] = {
        {"90m", "2026-11-21 22:00:00"},
        {"7d", "2026-11-14 23:30:00"},
        {"999999999d", "1970-01-01 00:00:01"},
        {"2026-11-20", "2026-11-20 00:00:00"},
        {"2026-11-20+02:00", "2026-11-19 22:00:00"},
        {"2026-11-20 14:03", "2026-11-20 14:03:00"},
        {"2026-11-20T14:03:07.5Z", "2026-11-20 14:03:07"},
        {"2026-11-20 14:03:07 -0530", "2026-11-20 19:33:07"},
        {"9:05", "2026-11-21 09:05:00"},
        {"01:10+02", "2026-11-21 23:10:00"}, /* it is tomorrow there */
        {"", ""},
        {"5", ""},
        {"5x", ""},
        {"1h30m", ""},
        {"24:00", ""},
        {"14:03+", ""},
        {"2026-02-30", ""},
        {"2026-00-10", ""},
        {"2026-11-20T", ""},
        {"14:03 CET", ""}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char text[LOG_TIME_SIZE] = "";
        uint32_t time;
        if (when_parse(cases[i][0], now, &time)) {
            log_time_text(time, text);
        }
        UNIT_STR(text, cases[i][1]);
    }
}

UNIT_MAIN("log_names", UNIT_TEST(a_mysql_set_is_found_when_all_of_it_is),
          UNIT_TEST(a_mariadb_range_is_found_when_its_ends_are), UNIT_TEST(a_place_is_of_one_era),
          UNIT_TEST(a_long_set_is_sent_without_its_gaps), UNIT_TEST(wrong_names_are_refused),
          UNIT_TEST(the_output_of_find_names_its_transactions), UNIT_TEST(patterns_match_tables),
          UNIT_TEST(times_have_several_forms))
