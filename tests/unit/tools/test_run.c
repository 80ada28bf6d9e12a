/* test_run.c: the sticky errors of a procedure. */
#include "tools/common/procedure/run.h"

#include "tests/unit/unit.h"
#include "tools/common/mysqld/read_only.h"
#include "tools/common/procedure/known_servers.h"

#include <string.h>

static void a_step_recovers_from_its_own_failure(void)
{
    static struct run r;
    struct attempt attempt = run_attempt(&r);
    UNIT_TRUE(!run_recover(&r, attempt, nullptr));
    run_fail(&r, ERROR_timeout, "optional step");
    UNIT_TRUE(run_recover(&r, attempt, nullptr) && run_ok(&r));
}

static void a_step_cannot_clear_an_earlier_failure(void)
{
    static struct run r;
    run_fail(&r, ERROR_timeout, "refused");
    struct attempt attempt = run_attempt(&r);
    run_fail(&r, ERROR_timeout, "optional step");
    UNIT_TRUE(!run_recover(&r, attempt, nullptr) && !run_ok(&r));
    UNIT_STR(r.failure.text, "refused");
}

static void a_cleanup_keeps_the_failure_that_caused_it(void)
{
    static struct run r;
    run_fail(&r, ERROR_timeout, "refused");
    struct cleanup cleanup = run_cleanup_begin(&r);
    struct attempt attempt = run_attempt(&r);
    run_fail(&r, ERROR_timeout, "optional step");
    UNIT_TRUE(run_recover(&r, attempt, nullptr));
    run_cleanup_end(&r, &cleanup);
    UNIT_TRUE(!run_ok(&r));
    UNIT_STR(r.failure.text, "refused");
}

static void use_changes(void *r)
{
    run_changes(r);
}

static void use_servers(void *r)
{
    known_server_find(r, 1);
}

static void what_was_never_read_is_not_taken_for_empty(void)
{
    static struct run r;
    UNIT_TRUE(unit_check_fails(use_changes, &r, "asked_changes"));
    UNIT_TRUE(unit_check_fails(use_servers, &r, "asked_servers"));
    run_fail(&r, ERROR_timeout, "refused");
    UNIT_TRUE(!run_changes(&r)->n && !known_servers_count(&r));
    UNIT_STR(run_setting(&r, "mode"), ""); /* r.node is NULL, so nothing was sent */
}

static void record_final(void *r)
{
    run_record(r, SOURCE_CHANGE_FINAL);
}

static void allow_writes(void *r)
{
    read_only_allow_writes(r, &(struct server){.was_followed = true});
}

static void a_source_change_keeps_its_order(void)
{
    static struct run r = {.options.dry_run = true};
    UNIT_TRUE(run_record(&r, SOURCE_CHANGE_BEGUN) && run_record(&r, SOURCE_CHANGE_CLOSED));
    UNIT_TRUE(unit_check_fails(record_final, &r, "run_may_record"));
    UNIT_TRUE(run_record(&r, SOURCE_CHANGE_FOLLOWING));
    UNIT_TRUE(unit_check_fails(allow_writes, &r, "SOURCE_CHANGE_FINAL"));
}

static void a_number_in_an_answer_is_not_truncated_to_a_byte(void)
{
    static const char *const packets[] = {"\1", "\1.\1.\1.\1.\12Trial_step\1.\7......\10",
                                          "\003255", "\003257"};
    LOCAL_RESULT(rows);
    for (size_t i = 0; i < sizeof packets / sizeof *packets; i++) {
        struct packet p = {.data = (const uint8_t *)packets[i], .len = strlen(packets[i])};
        UNIT_INT(result_packet(&rows, CAP_DEPRECATE_EOF, &p, nullptr), RESULT_MORE);
    }
    struct row_cursor in = {.rows = &rows};
    UNIT_TRUE(row_byte(&in, ORDER_Trial_step) == 255 && !in.bad);
    in.row++;
    UNIT_TRUE(row_byte(&in, ORDER_Trial_step) == 0 && in.bad);
}

UNIT_MAIN("run", UNIT_TEST(what_was_never_read_is_not_taken_for_empty),
          UNIT_TEST(a_source_change_keeps_its_order),
          UNIT_TEST(a_number_in_an_answer_is_not_truncated_to_a_byte),
          UNIT_TEST(a_step_recovers_from_its_own_failure),
          UNIT_TEST(a_step_cannot_clear_an_earlier_failure),
          UNIT_TEST(a_cleanup_keeps_the_failure_that_caused_it))
