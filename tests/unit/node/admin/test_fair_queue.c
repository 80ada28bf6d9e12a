/* test_fair_queue.c: accounts take turns. */
#include "node/admin/fair_queue.h"

#include "tests/unit/unit.h"

static void a_long_line_delays_another_account_by_one_item(void)
{
    static char items[50000];
    struct fair_queue q = {nullptr};
    for (size_t i = 1; i < sizeof items; i++) {
        fair_queue_push(&q, "guest", &items[i]);
    }
    fair_queue_push(&q, "", &items[0]);
    UNIT_TRUE(fair_queue_pop(&q) == &items[1]);
    UNIT_TRUE(fair_queue_pop(&q) == &items[0]);
    size_t next = 2;
    while (next < sizeof items && fair_queue_pop(&q) == &items[next]) {
        next++;
    }
    UNIT_UINT(next, sizeof items);
    UNIT_TRUE(!fair_queue_pop(&q) && !q.lines);
}

UNIT_MAIN("fair_queue", UNIT_TEST(a_long_line_delays_another_account_by_one_item))
