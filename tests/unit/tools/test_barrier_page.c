/* test_barrier_page.c: for which binlog a position counts, and which orders the guard ignores. */
#include "tools/ha/gate/local_barrier.h"

#include "tests/unit/unit.h"
#include "tools/barrier/page.h"

#include <stdio.h>
#include <sys/shm.h>
#include <unistd.h>

static void store(struct page *page, uint64_t era, const char *file, uint64_t offset)
{
    struct feed_position at = {.era = era, .offset = offset};
    snprintf(at.file, sizeof at.file, "%s", file);
    barrier_store_position(page, &at);
}

static bool holds(const struct page *page, const char *file, uint64_t offset)
{
    return page_cluster_holds(page, page_position(file, offset));
}

static void a_position_covers_what_precedes_it(void)
{
    struct page page = {};
    CU_ASSERT(!holds(&page, "bin.000001", 4));
    store(&page, 1, "bin.999999", 500);
    store(&page, 1, "bin.999999", 400); /* from a deposed leader */
    CU_ASSERT(holds(&page, "bin.999998", 1ull << 33) && holds(&page, "bin.999999", 500));
    CU_ASSERT(!holds(&page, "bin.999999", 501) && !holds(&page, "bin.1000000", 4));
    store(&page, 2, "bin.16777215", 500);
    store(&page, 2, "bin.16777216", 4); /* the number no longer fits */
    CU_ASSERT(holds(&page, "bin.16777215", 500) && !holds(&page, "bin.16777216", 5));
}

static void after_a_reset_only_a_later_era_counts(void)
{
    struct page page = {};
    store(&page, 1, "bin.000007", 500);
    page.is_reset = true;
    store(&page, 1, "bin.000007", 600);
    CU_ASSERT(!holds(&page, "bin.000001", 200));
    store(&page, 2, "bin.000001", 200);
    CU_ASSERT(holds(&page, "bin.000001", 200) && !holds(&page, "bin.000001", 201));
}

static void a_late_order_undoes_neither_a_newer_one_nor_an_override(void)
{
    struct page page = {};
    barrier_obey(&page, 2, true);
    barrier_obey(&page, 1, false);
    CU_ASSERT(barrier_read(&page).is_armed);
    barrier_lift(&page, true);
    barrier_obey(&page, 2, true);
    barrier_arm_unasked(&page);
    CU_ASSERT(barrier_read(&page).is_lifted);
}

/* Creates a page as `user`, and returns whether a guard takes it for that of this process. */
static bool page_is_believed(uid_t user)
{
    uid_t own = geteuid();
    CU_ASSERT_FATAL(!seteuid(user));
    int id = shmget(IPC_PRIVATE, PAGE_BYTES, IPC_CREAT | 0666);
    CU_ASSERT_FATAL(!seteuid(own) && id >= 0);
    struct page *made = shmat(id, nullptr, 0);
    made->magic = PAGE_MAGIC;
    (void)shmctl(id, IPC_RMID, nullptr);
    LOCAL_PAGE(found) = barrier_attach(getpid());
    (void)shmdt(made);
    return found;
}

static void only_the_servers_user_can_supply_a_page(void)
{
    CU_ASSERT(page_is_believed(geteuid()));
    CU_ASSERT(geteuid() || !page_is_believed(65534)); /* only root can pose as another user */
}

UNIT_MAIN("barrier_page", UNIT_TEST(only_the_servers_user_can_supply_a_page),
          UNIT_TEST(a_position_covers_what_precedes_it),
          UNIT_TEST(after_a_reset_only_a_later_era_counts),
          UNIT_TEST(a_late_order_undoes_neither_a_newer_one_nor_an_override))
