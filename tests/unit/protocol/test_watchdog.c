/* test_watchdog.c: when commits count as stalled, and which remedy comes when. */
#include "protocol/policy/watchdog.h"

#include "tests/unit/unit.h"

/* Unless `change` says otherwise, a small commit has hung for 100 s. */
#define EXPECT_STALL(expected, change) \
    do { \
        struct stall_facts f = {.quiet_s = 100, \
                                .cluster_can_ack = true, \
                                .source_answers = true, \
                                .link = LINK_IDLE, \
                                .probes = true, \
                                .sessions = SESSIONS_COMMIT, \
                                .stalled_s = 100, \
                                .oldest_commit_s = 100, \
                                .oldest_writer_s = 100}; \
        change; \
        UNIT_INT(decide_stall(&f), expected); \
    } while (0)

static void a_busy_source_has_no_fault(void)
{
    EXPECT_STALL(STALL_DISK, f.oldest_writer_s = 112);
    EXPECT_STALL(STALL_LARGE, f.oldest_writer_s = 113);
    EXPECT_STALL(STALL_DISK, (f.oldest_writer_s = 113, f.redo_hangs = true));
    EXPECT_STALL(STALL_DISK, (f.oldest_writer_s = 10000, f.quiet_s = 300));
    EXPECT_STALL(STALL_NONE, f.oldest_commit_s = 90);
    EXPECT_STALL(STALL_NONE, f.stalled_s = f.oldest_commit_s = 1);
    EXPECT_STALL(STALL_NONE, f.sessions = SESSIONS_IDLE);
    EXPECT_STALL(STALL_LARGE, (f.sessions = SESSIONS_AWAIT_ACK, f.link = LINK_BUSY));
    EXPECT_STALL(STALL_LOGIN, (f.sessions = SESSIONS_AWAIT_ACK, f.link = LINK_DENIED));
    EXPECT_STALL(STALL_UNKNOWN, f.sessions = SESSIONS_UNKNOWN);
    EXPECT_STALL(STALL_NONE, (f.sessions = SESSIONS_UNKNOWN, f.probes = false));
}

static void the_source_is_not_blamed_for_the_cluster(void)
{
    EXPECT_STALL(STALL_CLUSTER, f.cluster_can_ack = false);
    EXPECT_STALL(STALL_START, f.awaits_recovery = true);
    EXPECT_STALL(STALL_CHANGE, f.is_changing = true);
    EXPECT_STALL(STALL_SILENT, f.source_answers = false);
    EXPECT_STALL(STALL_CONNECTING, (f.sessions = SESSIONS_AWAIT_ACK, f.link = LINK_OPENING));
}

static void any_other_lasting_wait_is_a_fault(void)
{
    EXPECT_STALL(STALL_DISK, (f.sessions = SESSIONS_IDLE, f.redo_hangs = true));
    EXPECT_STALL(STALL_PATH, (f.sessions = SESSIONS_AWAIT_ACK, f.oldest_writer_s = 1000));
    EXPECT_STALL(STALL_PATH, (f.sessions = SESSIONS_UNKNOWN, f.link = LINK_BROKEN));
    EXPECT_STALL(STALL_HUNG, (f.sessions = SESSIONS_UNKNOWN, f.statements_hang = true));
    EXPECT_STALL(STALL_CLOSED, f.is_closed = true);
}

#define EXPECT_REMEDY(expected, expected_ms, change) \
    do { \
        struct remedy_facts f = {.stall = STALL_PATH, \
                                 .stalled_ms = 20000, \
                                 .confirmed_ms = 3000, \
                                 .limit_s = 20, \
                                 .has_candidate = true}; \
        change; \
        UNIT_INT(decide_remedy(&f).remedy, expected); \
        UNIT_UINT(decide_remedy(&f).in_ms, expected_ms); \
    } while (0)

static void another_leader_comes_before_another_source(void)
{
    EXPECT_REMEDY(REMEDY_LEADER, 2000, (f.has_other_leader = true, f.stalled_ms = 5000));
    EXPECT_REMEDY(REMEDY_LEADER, 0, f.has_other_leader = true);
    EXPECT_REMEDY(REMEDY_FAILOVER, 0, (f.has_other_leader = true, f.confirmed_ms = 10000));
    EXPECT_REMEDY(REMEDY_FAILOVER, 0, (f.has_other_leader = true, f.stall = STALL_DISK));
}

static void a_failover_needs_time_and_a_candidate_and_happens_once(void)
{
    EXPECT_REMEDY(REMEDY_FAILOVER, 1, f.stalled_ms = 19999);
    EXPECT_REMEDY(REMEDY_FAILOVER, 3000, f.confirmed_ms = 0);
    EXPECT_REMEDY(REMEDY_NONE, 0, f.has_candidate = false);
    EXPECT_REMEDY(REMEDY_NONE, 0, f.limit_s = 0);
    EXPECT_REMEDY(REMEDY_NONE, 0, f.is_spent = true);
    EXPECT_REMEDY(REMEDY_NONE, 0, f.stall = STALL_CLUSTER);
}

UNIT_MAIN("watchdog", UNIT_TEST(a_busy_source_has_no_fault),
          UNIT_TEST(the_source_is_not_blamed_for_the_cluster),
          UNIT_TEST(any_other_lasting_wait_is_a_fault),
          UNIT_TEST(another_leader_comes_before_another_source),
          UNIT_TEST(a_failover_needs_time_and_a_candidate_and_happens_once))
