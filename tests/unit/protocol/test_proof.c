/* test_proof.c: the decisions about the probe and about stalled storage. */
#include "protocol/policy/proof.h"

#include "tests/unit/unit.h"

static void only_managed_mode_probes_by_default(void)
{
    UNIT_TRUE(decide_probing(MODE_MANAGED, "auto") && !decide_probing(MODE_MANAGED, "off"));
    UNIT_TRUE(decide_probing(MODE_PROTECTED, "on") && !decide_probing(MODE_PROTECTED, "auto"));
    UNIT_TRUE(!decide_probing(MODE_COPY, "on"));
}

static void the_delay_is_short_and_bounded(void)
{
    UNIT_INT(decide_ack_delay_us(100, 900, false), 6000);
    UNIT_INT(decide_ack_delay_us(100, 60000000, false), 50100);
    UNIT_INT(decide_ack_delay_us(30000, 900, true), 80000);
    UNIT_INT(decide_ack_delay_us(9000000, 900, true), 250000);
}

#define EXPECT_STALL(expected, change) \
    do { \
        struct stall_facts f = {.quiet_s = 100, \
                                .link_is_idle = true, \
                                .is_executing = true, \
                                .is_commit = true, \
                                .oldest_writer_s = 100}; \
        change; \
        UNIT_TRUE(decide_stall(&f) == (expected)); \
    } while (0)

static void any_other_explanation_rules_out_a_stall(void)
{
    EXPECT_STALL(true, f.oldest_writer_s = 110);
    EXPECT_STALL(false, f.oldest_writer_s = 111);
    EXPECT_STALL(false, f.is_executing = false);
    EXPECT_STALL(false, f.commits_await_ack = true);
    EXPECT_STALL(false, f.link_is_idle = false);
    EXPECT_STALL(false, f.quiet_s = f.oldest_writer_s = 1);
    EXPECT_STALL(false, f.is_commit = false);
    EXPECT_STALL(true, (f.is_commit = false, f.redo_hangs = true));
}

static void a_failover_needs_the_timeout_and_a_candidate(void)
{
    UNIT_TRUE(decide_stall_failover(60, 60, true));
    UNIT_TRUE(!decide_stall_failover(59, 60, true));
    UNIT_TRUE(!decide_stall_failover(60, 60, false));
    UNIT_TRUE(!decide_stall_failover(60, 0, true));
}

UNIT_MAIN("proof", UNIT_TEST(only_managed_mode_probes_by_default),
          UNIT_TEST(the_delay_is_short_and_bounded),
          UNIT_TEST(any_other_explanation_rules_out_a_stall),
          UNIT_TEST(a_failover_needs_the_timeout_and_a_candidate))
