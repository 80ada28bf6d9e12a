/* test_readiness.c: when a restarted node counts as caught up, judged from a fake node's answers.
 */
#include "tools/setup/readiness.h"

#include "protocol/base/mem.h"
#include "tests/unit/tools/fake_node.h"
#include "tests/unit/unit.h"

#include <stdio.h>

/* Polls node 2, which has the log up to `own`. Node 1 leads and has applied `committed`; 0: node 2
 * has not heard from it yet. */
static bool is_caught_up(struct readiness *r, unsigned own, unsigned committed)
{
    LOCAL_STR(members) = mem_printf(
        "Id#\tAddress\tVoter\tSelf\tLeader\tDrain\tTrouble\tLead_trouble\tStored#\tApplied#\n"
        "1\tone\tyes\tno\t%s\tno\t%s\t\\N\t%u\t%u\n"
        "2\ttwo\tyes\tyes\tno\tno\t\\N\t\\N\t%u\t%u",
        committed ? "yes" : "no", committed ? "\\N" : "is unreachable", committed, committed, own,
        own);
    const struct fake_answer answers[] = {
        {"SHOW CLUSTER READINESS", members},
        {"SHOW STATUS", "Variable_name\tValue\nHoldfast_change_step\t"},
        {"SHOW CLUSTER REPLICAS", "State\tAddress\tServer_id"}};
    struct fake_node fake;
    struct node node = {.addrs = {{.is_path = true}}, .naddrs = 1, .timeout = 10};
    fake_node_start(&fake, answers, sizeof answers / sizeof *answers, false, nullptr);
    snprintf(node.addrs[0].host, sizeof node.addrs[0].host, "%s", fake.socket);
    readiness_look(&node, r);
    node_close(&node);
    fake_node_stop(&fake);
    UNIT_TRUE(r->state != READINESS_UNKNOWN && r->state != READINESS_STOPPED);
    return r->is_caught_up;
}

static void under_load_the_position_of_the_previous_poll_is_enough(void)
{
    struct readiness r = {};
    UNIT_TRUE(!is_caught_up(&r, 90, 100));
    UNIT_TRUE(is_caught_up(&r, 100, 110));
}

static void a_poll_without_a_leader_sets_no_target(void)
{
    struct readiness r = {};
    UNIT_TRUE(!is_caught_up(&r, 20, 0));
    UNIT_TRUE(!is_caught_up(&r, 20, 100));
    UNIT_TRUE(is_caught_up(&r, 100, 100));
}

UNIT_MAIN("readiness", UNIT_TEST(under_load_the_position_of_the_previous_poll_is_enough),
          UNIT_TEST(a_poll_without_a_leader_sets_no_target))
