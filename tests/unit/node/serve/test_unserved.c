/* test_unserved.c: when a replica counts as not served. */
#include "node/serve/unserved.h"

#include "tests/unit/unit.h"

static struct wall_time at(uint64_t seconds)
{
    return time_add(WALL_TIME_NONE, SECONDS(1000 + seconds));
}

static size_t listed(const struct unserved *list, uint64_t seconds)
{
    size_t n = 0;
    for (size_t i = 0; unserved_next(list, &i, at(seconds));) {
        n++;
    }
    return n;
}

static void a_replica_that_waits_is_listed_until_it_is_served(void)
{
    struct unserved list = {};
    struct unserved_replica replica = {.user = "repl", .server_id = 2, .connection_id = 7};
    unserved_add(&list, &replica, at(0));
    UNIT_UINT(listed(&list, 9), 0);
    UNIT_UINT(listed(&list, 1000), 1);
    unserved_remove(&list,
                    &(struct unserved_replica){.user = "repl", .server_id = 2, .connection_id = 6});
    UNIT_UINT(listed(&list, 1000), 1);
    unserved_remove(&list, &replica);
    UNIT_UINT(listed(&list, 1000), 0);
}

static void a_replica_that_is_dropped_is_listed_only_while_it_keeps_trying(void)
{
    struct unserved list = {};
    struct unserved_replica replica = {.user = "repl", .server_id = 2};
    unserved_add(&list, &replica, at(0));
    UNIT_UINT(listed(&list, 30), 0);
    unserved_add(&list, &replica, at(60));
    UNIT_UINT(listed(&list, 61), 1);
    UNIT_UINT(listed(&list, 131), 0);
    unserved_add(&list, &replica, at(200));
    UNIT_UINT(listed(&list, 215), 0);
}

static void many_short_visits_do_not_displace_a_replica_that_waits(void)
{
    struct unserved list = {};
    unserved_add(&list,
                 &(struct unserved_replica){.user = "repl", .server_id = 1, .connection_id = 7},
                 at(0));
    for (uint32_t id = 2; id < 50000; id++) {
        unserved_add(&list, &(struct unserved_replica){.user = "repl", .server_id = id}, at(id));
    }
    UNIT_UINT(listed(&list, 50000), 1);
}

UNIT_MAIN("unserved", UNIT_TEST(a_replica_that_waits_is_listed_until_it_is_served),
          UNIT_TEST(a_replica_that_is_dropped_is_listed_only_while_it_keeps_trying),
          UNIT_TEST(many_short_visits_do_not_displace_a_replica_that_waits))
