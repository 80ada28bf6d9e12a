/* test_proof.c: the decisions about the probe. */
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
    UNIT_INT(duration_us(decide_ack_delay(MICROSECONDS(100), MICROSECONDS(900), false)), 6000);
    UNIT_INT(duration_us(decide_ack_delay(MICROSECONDS(100), MICROSECONDS(60000000), false)),
             50100);
    UNIT_INT(duration_us(decide_ack_delay(MICROSECONDS(30000), MICROSECONDS(900), true)), 80000);
    UNIT_INT(duration_us(decide_ack_delay(MICROSECONDS(9000000), MICROSECONDS(900), true)), 250000);
}

UNIT_MAIN("proof", UNIT_TEST(only_managed_mode_probes_by_default),
          UNIT_TEST(the_delay_is_short_and_bounded))
