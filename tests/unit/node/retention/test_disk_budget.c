/* test_disk_budget: what a node asks for as its disk fills. The disk has 100 GB, and the node's
 * budget is 5 GB. */
#include "node/retention/disk_budget.h"
#include "tests/unit/unit.h"

#define GB UINT64_C(1000000000)

static struct disk_need judge(bool is_shared, uint64_t left, uint64_t own)
{
    struct disk_use disk = {
        .size = 100 * GB, .left = left * GB, .budget = 5 * GB, .is_shared = is_shared};
    return disk_judge(disk, own * GB);
}

static void a_cluster_may_exceed_its_budget_while_there_is_room(void)
{
    struct disk_need need = judge(true, 10, 80);
    UNIT_TRUE(!need.wanted && !need.urgent && !need.keep && !need.is_out_of_room);
}

static void only_as_much_goes_as_the_disk_lacks(void)
{
    struct disk_need need = judge(true, 7, 80);
    UNIT_UINT(need.keep, 77 * GB);
    UNIT_TRUE(!need.urgent && !need.is_out_of_room);
    UNIT_UINT(judge(true, 3, 6).keep, 5 * GB);
    UNIT_UINT(judge(true, 3, 6).urgent, 1 * GB);
}

static void a_cluster_within_its_budget_gives_nothing_up(void)
{
    struct disk_need need = judge(true, 0, 5);
    UNIT_TRUE(need.wanted && !need.urgent && !need.keep && !need.is_out_of_room);
}

static void a_cluster_stops_only_for_neighbours(void)
{
    UNIT_TRUE(judge(true, 2, 6).is_out_of_room);
    UNIT_TRUE(!judge(true, 3, 6).is_out_of_room);
    UNIT_TRUE(!judge(false, 0, 90).is_out_of_room);
    UNIT_UINT(judge(false, 2, 1).urgent, 3 * GB);
}

static void a_disk_with_room_for_two_hours_is_reported_unless_the_files_cannot_grow(void)
{
    struct disk_use disk = {.size = 5000 * GB, .left = 700 * GB, .budget = 2500 * GB};
    UNIT_TRUE(disk_fills_soon(disk, 4300 * GB, 0, 360 * GB));
    UNIT_TRUE(!disk_judge(disk, 4300 * GB).wanted);
    UNIT_TRUE(!disk_fills_soon(disk, 4300 * GB, 0, 300 * GB) && !disk_fills_soon(disk, 0, 0, 0));
    UNIT_TRUE(!disk_fills_soon(disk, 4300 * GB, 4300 * GB, 360 * GB));
    UNIT_TRUE(disk_fills_soon(disk, 4300 * GB, 3000 * GB, 360 * GB));
    UNIT_TRUE(disk_fills_soon(disk, 4300 * GB, 6000 * GB, 360 * GB));
    UNIT_TRUE(!disk_fills_soon(disk, 22 * GB, 10 * GB, 360 * GB)); /* two minutes too many */
    UNIT_TRUE(disk_fills_soon(disk, 70 * GB, 10 * GB, 360 * GB));
}

static void a_fetch_leaves_the_last_room_to_the_neighbours(void)
{
    struct disk_use disk = {.size = 1000, .left = 100, .budget = 200, .is_shared = true};
    UNIT_TRUE(disk_allows_fetch(disk, 500, 75, 1) && !disk_allows_fetch(disk, 500, 76, 1));
    UNIT_TRUE(disk_allows_fetch(disk, 50, 140, 75) && !disk_allows_fetch(disk, 50, 140, 76));
    disk.is_shared = false;
    UNIT_TRUE(disk_allows_fetch(disk, 50, 75, 1) && !disk_allows_fetch(disk, 50, 76, 1));
    disk = (struct disk_use){.size = 1ull << 40, .left = 1 << 30};
    UNIT_TRUE(disk_allows_fetch(disk, 0, 768 << 20, 1) &&
              !disk_allows_fetch(disk, 0, 769 << 20, 1));
}

UNIT_MAIN("disk_budget",
          UNIT_TEST(a_disk_with_room_for_two_hours_is_reported_unless_the_files_cannot_grow),
          UNIT_TEST(a_fetch_leaves_the_last_room_to_the_neighbours),
          UNIT_TEST(a_cluster_may_exceed_its_budget_while_there_is_room),
          UNIT_TEST(only_as_much_goes_as_the_disk_lacks),
          UNIT_TEST(a_cluster_within_its_budget_gives_nothing_up),
          UNIT_TEST(a_cluster_stops_only_for_neighbours))
