/* test_relaxing.c: when the leader lets a source commit without syncs. */
#include "protocol/policy/durability.h"
#include "tests/unit/unit.h"

static const struct durability_facts HEALTHY = {.is_enabled = true,
                                                .mode = MODE_MANAGED,
                                                .is_open = true,
                                                .is_protected = true,
                                                .holds_all_commits = true,
                                                .is_supported = true,
                                                .standby = STANDBY_READY,
                                                .is_rechecked = true,
                                                .leading_for = SECONDS(100),
                                                .calm_for = SECONDS(100)};

/* The results for a durable source and for a relaxed one. */
#define EXPECT_EACH(durable, relaxed, ...) \
    do { \
        struct durability_facts f = HEALTHY; \
        __VA_ARGS__; \
        UNIT_UINT(decide_durability(&f), SYNCS_##durable); \
        f.state = SYNC_RELAXED; \
        __VA_ARGS__; \
        UNIT_UINT(decide_durability(&f), SYNCS_##relaxed); \
    } while (0)
#define EXPECT_REASON(reason, ...) EXPECT_EACH(reason, reason, __VA_ARGS__)

static void each_requirement_restores_the_syncs(void)
{
    EXPECT_REASON(NOT_NEEDED, f.calm_for = SECONDS(3));
    EXPECT_REASON(SETTLING, f.calm_for = SECONDS(2));
    EXPECT_REASON(SETTLING, f.is_rechecked = false);
    EXPECT_REASON(BY_SETTING, f.is_enabled = false);
    EXPECT_REASON(NOT_MANAGED, f.mode = MODE_PROTECTED);
    EXPECT_REASON(CHANGING, f.is_changing = true);
    EXPECT_REASON(NOT_OPEN, f.is_open = false);
    EXPECT_REASON(NOT_OPEN, f.state = SYNC_UNRECOVERED);
    EXPECT_REASON(UNPROTECTED, f.is_protected = false);
    EXPECT_REASON(NOT_FENCED, f.holds_all_commits = false);
    EXPECT_REASON(NO_CANDIDATE, f.standby = STANDBY_NONE);
    EXPECT_REASON(OUTSIDE_PROFILE, f.is_outside_profile = true);
    EXPECT_REASON(NO_GUARD, f.unguarded_for = SECONDS(10));
    EXPECT_REASON(UNCHECKED, f.has_unknown_checks = true);
    EXPECT_REASON(UNCHECKED, f.unchecked_for = SECONDS(120));
}

static void the_source_needs_a_way_back(void)
{
    EXPECT_REASON(UNSUPPORTED, f.is_supported = false);
    EXPECT_REASON(BY_SETTING, f.is_supported = f.is_enabled = false);
    EXPECT_REASON(NO_RECOVERY, f.fails_recovery_check = true);
}

static void the_death_of_a_node_changes_nothing(void)
{
    EXPECT_EACH(UNPROTECTED, NOT_NEEDED, f.leading_for = SECONDS(1), f.is_protected = false);
    EXPECT_REASON(NOT_FENCED, f.leading_for = SECONDS(1), f.holds_all_commits = false);
    EXPECT_EACH(NO_CANDIDATE, NOT_NEEDED, f.standby = STANDBY_INTERRUPTED);
    EXPECT_REASON(NO_CANDIDATE, f.standby = STANDBY_INTERRUPTED, f.unready_for = SECONDS(20));
}

static void a_candidate_may_lag_but_has_to_sync(void)
{
    struct policy policy = {.mode = MODE_MANAGED, .relaxes_source = true};
    struct server_status status = {.startup = STARTUP_GATE};
#define FAILING(check) (&(struct check_set){.has[CHECK_##check] = true})
    UNIT_UINT(decide_standby(&policy, status, FAILING(lag)), STANDBY_READY);
    UNIT_UINT(decide_standby(&policy, status, FAILING(replicates)), STANDBY_INTERRUPTED);
    UNIT_UINT(decide_standby(&policy, status, FAILING(syncs)), STANDBY_NONE);
    UNIT_UINT(decide_standby(&policy, status, FAILING(reachable)), STANDBY_NONE);
    UNIT_UINT(decide_promotion(&policy, status, FAILING(syncs)).fitness, FIT_NOW);
    status.is_unsynced = true;
    UNIT_UINT(decide_standby(&policy, status, FAILING(lag)), STANDBY_NONE);
    UNIT_UINT(decide_promotion(&policy, status, FAILING(lag)).fitness, FIT_WITH_LOSS);
}

UNIT_MAIN("relaxing", UNIT_TEST(each_requirement_restores_the_syncs),
          UNIT_TEST(the_source_needs_a_way_back), UNIT_TEST(the_death_of_a_node_changes_nothing),
          UNIT_TEST(a_candidate_may_lag_but_has_to_sync))
