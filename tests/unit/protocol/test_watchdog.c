/* test_watchdog.c: the five causes of a failover, what is none, and which remedy comes when. */
#include "protocol/policy/watchdog.h"

#include "tests/unit/unit.h"

/* Nothing has been committed for 100 s, and nothing says why. A failover would be possible. */
static const struct observation QUIET = {
    .can_store = true,
    .answers = true,
    .expects_commits = true,
    .quiet_for = MILLISECONDS(100000),
    .client_quiet_for = MILLISECONDS(100000),
    .guard = {.is_known = true, .health = VOLUME_HEALTHY, .binlog_quiet_ms = 100000},
    .link = LINK_IDLE,
    .stalled_for = MILLISECONDS(100000),
    .guarded_for = MILLISECONDS(100000),
    .confirmed_for = MILLISECONDS(100000),
    .is_automatic = true,
    .stall_limit = MILLISECONDS(20000),
    .flap_factor = 1,
    .has_candidate = true,
    .has_healthy_candidate = true};

#define EXPECT(expected_cause, expected_remedy, expected_ms, ...) \
    do { \
        struct observation o = QUIET; \
        __VA_ARGS__; \
        struct decision d = decide_remedy(&o); \
        UNIT_INT(d.cause, expected_cause); \
        UNIT_INT(d.remedy, expected_remedy); \
        UNIT_UINT(duration_ms(d.due_in), expected_ms); \
    } while (0)
#define EXPECT_FAILOVER(cause, ...) EXPECT(cause, REMEDY_FAILOVER, 0, __VA_ARGS__)
#define EXPECT_NOTHING(cause, ...) EXPECT(cause, REMEDY_NONE, 0, __VA_ARGS__)

static void five_causes_replace_the_source(void)
{
    EXPECT_FAILOVER(CAUSE_ENDED, o.is_gone = o.has_ended = true, o.stalled_for = DURATION_ZERO);
    EXPECT_FAILOVER(CAUSE_SILENT, o.is_gone = true, o.stalled_for = DURATION_ZERO);
    for (enum volume_health health = VOLUME_SLOW; health < VOLUME_HEALTHS; health++) {
        EXPECT_FAILOVER(CAUSE_VOLUME, o.guard.health = health);
    }
    EXPECT_FAILOVER(CAUSE_VOLUME, o.cannot_write = true);
    EXPECT_FAILOVER(CAUSE_VOLUME, o.redo_hangs = true, o.guard.health = VOLUME_UNTESTED);
    EXPECT_FAILOVER(CAUSE_PATH, o.commits_wait = true);
    EXPECT_FAILOVER(CAUSE_PATH, o.link = LINK_BROKEN);
    EXPECT_FAILOVER(CAUSE_PATH, o.link = LINK_DENIED, o.commits_wait = true);
    EXPECT_FAILOVER(CAUSE_HUNG, o.statements_hang = true);
    EXPECT_FAILOVER(CAUSE_HUNG, o.is_unwritable = true);
    EXPECT_FAILOVER(CAUSE_HUNG, o.probe_hangs = true);
}

static void a_busy_source_stays(void)
{
    EXPECT_NOTHING(CAUSE_NONE, (void)o); /* a lock, or max_connections */
    EXPECT_NOTHING(CAUSE_NONE, o.redo_hangs = true);
    EXPECT_NOTHING(CAUSE_NONE, o.link = LINK_DENIED);
    EXPECT_NOTHING(CAUSE_NONE, o.link = LINK_FULL, o.commits_wait = o.probe_hangs = true);
    EXPECT_NOTHING(CAUSE_NONE, o.guard.health = VOLUME_OVERLOADED,
                   o.probe_hangs = o.commits_wait = o.statements_hang = true);
    EXPECT_NOTHING(CAUSE_NONE, o.link = LINK_OPENING, o.commits_wait = true);
    EXPECT_NOTHING(CAUSE_NONE, o.link = LINK_BUSY, o.commits_wait = true);
    EXPECT_NOTHING(CAUSE_NONE, o.probe_hangs = true, o.guard.binlog_quiet_ms = 0);
    EXPECT_NOTHING(CAUSE_NONE, o.probe_hangs = o.large_commit_may_last = true);
    EXPECT_NOTHING(CAUSE_NONE, o.probe_hangs = true, o.guard.health = VOLUME_UNTESTED);
    EXPECT_NOTHING(CAUSE_NONE, o.commits_wait = o.commit_blocks_dump = true,
                   o.guard.binlog_quiet_ms = 0);
    EXPECT_FAILOVER(CAUSE_PATH, o.commits_wait = true, o.guard.binlog_quiet_ms = 0);
    EXPECT_NOTHING(CAUSE_NONE, o.link = LINK_BROKEN,
                   o.commit_blocks_dump = o.large_commit_may_last = true);
    EXPECT_FAILOVER(CAUSE_PATH,
                    o.commits_wait = o.commit_blocks_dump = o.large_commit_may_last = true);
}

static void only_a_prompt_commit_refutes_a_faulty_volume(void)
{
    EXPECT_NOTHING(CAUSE_NONE, o.guard.health = VOLUME_FULL,
                   o.client_quiet_for = MILLISECONDS(3000));
    EXPECT_FAILOVER(CAUSE_VOLUME, o.guard.health = VOLUME_FULL, o.quiet_for = MILLISECONDS(3000));
    EXPECT_FAILOVER(CAUSE_VOLUME, o.guard.health = VOLUME_SLOW, o.has_new_commit = true,
                    o.quiet_for = DURATION_ZERO, o.probe_time = MILLISECONDS(8000),
                    o.is_steady = true);
    EXPECT_FAILOVER(CAUSE_VOLUME, o.guard.health = VOLUME_SLOW, o.quiet_for = DURATION_ZERO);
    EXPECT_NOTHING(CAUSE_NONE, o.guard.health = VOLUME_SLOW, o.quiet_for = DURATION_ZERO,
                   o.is_steady = true);
}

static void a_failover_must_be_able_to_help(void)
{
    EXPECT_NOTHING(CAUSE_NONE, o.commits_wait = true, o.can_store = false);
    EXPECT_NOTHING(CAUSE_NONE, o.is_gone = o.awaits_recovery = true);
    EXPECT_NOTHING(CAUSE_NONE, o.is_gone = o.is_changing = true);
    EXPECT_NOTHING(CAUSE_SILENT, o.is_gone = true, o.is_automatic = false);
    EXPECT_NOTHING(CAUSE_HUNG, o.is_unwritable = o.is_spent = true);
    EXPECT_NOTHING(CAUSE_HUNG, o.is_unwritable = true, o.stall_limit = DURATION_ZERO);
    EXPECT_NOTHING(CAUSE_HUNG, o.is_unwritable = true, o.has_candidate = false);
    EXPECT_NOTHING(CAUSE_PATH, o.commits_wait = o.lacks_all_guards = true);
    EXPECT_NOTHING(CAUSE_VOLUME, o.guard.health = VOLUME_SLOW, o.has_healthy_candidate = false);
    EXPECT_NOTHING(CAUSE_VOLUME, o.guard.health = VOLUME_FULL, o.replaced_weak_source = true);
    EXPECT_FAILOVER(CAUSE_VOLUME, o.guard.health = VOLUME_HANGS, o.replaced_weak_source = true,
                    o.has_healthy_candidate = false);
}

static void evidence_has_to_last_and_to_be_fresh(void)
{
    EXPECT(CAUSE_PATH, REMEDY_FAILOVER, 19000, o.commits_wait = true, o.guarded_for = SECONDS(1));
    EXPECT(CAUSE_SILENT, REMEDY_FAILOVER, 1, o.answers = false);
    EXPECT(CAUSE_HUNG, REMEDY_FAILOVER, 5000, o.probe_hangs = true,
           o.stalled_for = MILLISECONDS(15000));
    EXPECT(CAUSE_HUNG, REMEDY_FAILOVER, 20000, o.probe_hangs = true, o.flap_factor = 6);
    EXPECT(CAUSE_HUNG, REMEDY_FAILOVER, 2000, o.probe_hangs = true, o.confirmed_for = SECONDS(1));
    EXPECT(CAUSE_HUNG, REMEDY_FAILOVER, 3000, o.lacks_facts = true, o.last_cause = CAUSE_HUNG);
}

static void another_leader_comes_first(void)
{
    EXPECT(CAUSE_PATH, REMEDY_LEADER, 0, o.commits_wait = true, o.reaches_source = 2,
           o.confirmed_for = MILLISECONDS(3000));
    EXPECT_FAILOVER(CAUSE_PATH, o.commits_wait = true, o.reaches_source = 2);
    EXPECT_FAILOVER(CAUSE_HUNG, o.probe_hangs = true, o.reaches_source = 2,
                    o.confirmed_for = MILLISECONDS(3000));
    EXPECT(CAUSE_SILENT, REMEDY_LEADER, 0, o.is_gone = o.job_has_failed = true,
           o.reaches_candidate = 2);
    EXPECT(CAUSE_HUNG, REMEDY_LEADER, 0, o.probe_hangs = o.is_blind = true, o.has_candidate = false,
           o.reaches_candidate = 2);
    EXPECT_NOTHING(CAUSE_NONE, o.is_blind = true, o.reaches_candidate = 2);
    EXPECT(CAUSE_NONE, REMEDY_LEADER, 0, o.is_blind = true, o.reaches_both = 2);
}

/* A failed assertion would end the leader in the middle of an outage. */
static void the_invariants_hold_for_any_observation(void)
{
    struct observation o;
    bool *const flags[] = {
        &o.is_changing,   &o.awaits_recovery,       &o.can_store,      &o.is_gone,
        &o.answers,       &o.expects_commits,       &o.has_new_commit, &o.commits_wait,
        &o.is_unwritable, &o.probe_hangs,           &o.lacks_facts,    &o.is_automatic,
        &o.is_spent,      &o.has_healthy_candidate, &o.is_blind};
    unsigned failovers = 0;
    constexpr int FLAGS = sizeof flags / sizeof *flags;
    for (unsigned n = 0; n < (unsigned)VOLUME_HEALTHS * CAUSES * 5 << FLAGS; n++) {
        o = QUIET;
        for (unsigned i = 0; i < FLAGS; i++) {
            *flags[i] = n >> i & 1;
        }
        o.link = (enum link_state)((n >> FLAGS) % 5);
        o.last_cause = (enum cause)((n >> FLAGS) / 5 % CAUSES);
        o.guard.health = (enum volume_health)((n >> FLAGS) / 5 / CAUSES);
        o.reaches_candidate = 2;
        failovers += decision_is_failover(decide_remedy(&o));
    }
    UNIT_TRUE(failovers > 0);
}

UNIT_MAIN("watchdog", UNIT_TEST(five_causes_replace_the_source), UNIT_TEST(a_busy_source_stays),
          UNIT_TEST(only_a_prompt_commit_refutes_a_faulty_volume),
          UNIT_TEST(a_failover_must_be_able_to_help),
          UNIT_TEST(evidence_has_to_last_and_to_be_fresh), UNIT_TEST(another_leader_comes_first),
          UNIT_TEST(the_invariants_hold_for_any_observation))
