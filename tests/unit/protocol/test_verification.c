/* test_verification.c: the rules for a replica's stored results, and what follows for a promotion.
 */
#include "protocol/policy/decisions.h"
#include "protocol/policy/verification.h"
#include "tests/unit/unit.h"

#include <stdio.h>

static void begin(struct verification *v, enum pass_kind kind)
{
    v->clock++;
    verification_begin(
        v, kind,
        &(struct stored_pass){.owner = 1, .began_at = 100, .is_conclusive = kind == LEADER_FULL});
}

static void note(struct verification *v, enum pass_kind kind, const char *table, uint16_t rows)
{
    struct differing_objects found = {.n = 0};
    differing_add(&found, table, true, (struct tally){.count = rows});
    v->clock++;
    verification_note(v, kind, &found, false);
}

static enum server_match finish(struct verification *v, enum pass_kind kind)
{
    verification_finish(v, kind, ~0u, 200);
    return verification_match(v);
}

static enum server_match full_pass(struct verification *v, const char *table, uint16_t rows)
{
    begin(v, LEADER_FULL);
    note(v, LEADER_FULL, table, rows);
    return finish(v, LEADER_FULL);
}

static void a_partial_pass_completes_a_full_one(void)
{
    struct verification v = {};
    UNIT_UINT(full_pass(&v, "a", 1), MATCH_DIFFERS);
    UNIT_UINT(verification_time(&v), 0);
    begin(&v, OPERATOR_PARTIAL);
    verification_finish(&v, OPERATOR_PARTIAL, 0, 200); /* another table */
    UNIT_UINT(verification_match(&v), MATCH_DIFFERS);
    begin(&v, OPERATOR_PARTIAL);
    UNIT_UINT(finish(&v, OPERATOR_PARTIAL), MATCH_VERIFIED);
    verification_invalidate(&v);
    begin(&v, OPERATOR_PARTIAL);
    UNIT_UINT(finish(&v, OPERATOR_PARTIAL), MATCH_UNVERIFIED);
}

static void neither_a_gap_nor_an_older_pass_clears_a_difference(void)
{
    struct verification v = {};
    begin(&v, LEADER_FULL);
    begin(&v, OPERATOR_PARTIAL);
    note(&v, OPERATOR_PARTIAL, "a", 1);
    UNIT_UINT(finish(&v, LEADER_FULL), MATCH_DIFFERS);
    verification_invalidate(&v);
    begin(&v, LEADER_FULL);
    v.passes[LEADER_FULL].gap[0] = 'a';
    UNIT_UINT(finish(&v, LEADER_FULL), MATCH_DIFFERS);
    UNIT_UINT(v.covered_at, 0);
    v.objects.all[0].known.needs_operator = true;
    begin(&v, LEADER_FULL);
    UNIT_UINT(finish(&v, LEADER_FULL), MATCH_DIFFERS);
}

static void a_waiver_covers_only_what_was_known(void)
{
    struct verification v = {};
    full_pass(&v, "a", 2);
    v.objects.all[0].is_waived = true;
    UNIT_UINT(full_pass(&v, "a", 2), MATCH_WAIVED);
    struct verification other = v;
    UNIT_UINT(full_pass(&other, "b", 1), MATCH_DIFFERS);
    UNIT_UINT(full_pass(&v, "a", 3), MATCH_DIFFERS);
}

static void a_verdict_of_version_0_4_protects_only_backups_and_is_not_passed_on(void)
{
    struct verification v = {}, read;
    LOCAL_BUF(hex, 1 << 16);
    full_pass(&v, "a", 1);
    UNIT_TRUE(verification_casts_doubt(&v, 300));
    v.objects.all[0].known.blame = BLAME_SOURCE;
    UNIT_UINT(verification_match(&v), MATCH_DIFFERS);
    UNIT_TRUE(!verification_casts_doubt(&v, 300));
    verification_put_hex(&v, &hex);
    UNIT_TRUE(verification_read_hex(buf_cstr(&hex), &read));
    UNIT_UINT(read.objects.all[0].known.blame, BLAME_UNKNOWN);
}

static void many_differences_fit_into_the_record(void)
{
    struct verification v = {}, read;
    LOCAL_BUF(hex, 1 << 16);
    begin(&v, LEADER_FULL);
    for (int i = 0; i < 100; i++) {
        char name[16];
        snprintf(name, sizeof name, "t%d", i);
        note(&v, LEADER_FULL, name, 1);
    }
    verification_put_hex(&v, &hex);
    UNIT_UINT(verification_read_hex(buf_cstr(&hex), &read), true);
    UNIT_UINT(finish(&read, LEADER_FULL), MATCH_DIFFERS);
    UNIT_STR(read.objects.all[read.objects.n - 1].name, OTHER_TABLES);
    UNIT_UINT(verification_read_hex("0700", &read), false);
}

/* The results for the verdicts of version 0.4 are those that a member of 0.5 computes. */
static void a_source_change_passes_a_difference_on(void)
{
    static const enum server_match old_source[] = {MATCH_DIFFERS, MATCH_WAIVED, MATCH_DIFFERS},
                                   other_replica[] = {MATCH_UNVERIFIED, MATCH_WAIVED,
                                                      MATCH_DIFFERS};
    for (enum blame blame = BLAME_SOURCE; blame <= BLAME_REPLICA; blame++) {
        struct verification promoted = {}, old = {}, other = {.covered_at = 1};
        full_pass(&promoted, "a", 1);
        promoted.objects.all[0].known.blame = (uint8_t)blame;
        verification_rebase_old_source(&old, &promoted, true);
        verification_rebase_replica(&other, &promoted);
        UNIT_UINT(verification_match(&old), old_source[blame]);
        UNIT_UINT(old.objects.all[0].known.blame, BLAME_REPLICA - blame);
        UNIT_UINT(verification_match(&other), other_replica[blame]);
    }
}

static void only_an_unexcused_difference_prevents_a_promotion(void)
{
    for (enum server_match match = 0; match < SERVER_MATCHES; match++) {
        struct promotion p = decide_promotion(
            &(struct policy){.mode = MODE_MANAGED},
            (struct server_status){.startup = STARTUP_GATE, .match = match}, &(struct check_set){});
        UNIT_UINT(p.fitness, match == MATCH_DIFFERS ? FIT_WITH_LOSS : FIT_NOW);
        UNIT_UINT(p.may_differ, match >= MATCH_WAIVED);
        UNIT_UINT(p.is_verified, match == MATCH_VERIFIED);
    }
}

static void a_priority_outranks_a_verification(void)
{
    struct promotion unverified = {.fitness = FIT_NOW},
                     verified = {.fitness = FIT_NOW, .is_verified = true},
                     newer = {.fitness = FIT_NOW, .is_verified = true, .is_newer = true};
    UNIT_TRUE(promotion_rank(unverified, 1) > promotion_rank(verified, 0));
    UNIT_TRUE(promotion_rank(verified, 1) > promotion_rank(unverified, 1));
    UNIT_TRUE(promotion_rank(unverified, 0) > promotion_rank(newer, UINT32_MAX));
}

static void the_duration_of_a_pass_is_measured_or_estimated(void)
{
    constexpr int HOUR = 3600;
    struct verification v = {.clock = 1};
    UNIT_INT(verification_duration(&v, 1000), -1);
    verification_begin(&v, LEADER_FULL,
                       &(struct stored_pass){.began_at = 1000, .is_conclusive = true});
    UNIT_INT(verification_duration(&v, 2000), -1);
    UNIT_TRUE(!verification_is_too_slow(&v, 1000 + 7 * HOUR));
    UNIT_TRUE(verification_is_too_slow(&v, 1000 + 8 * HOUR));
    v.passes[LEADER_FULL].percent = 25;
    UNIT_INT(verification_duration(&v, 1000 + 24 * HOUR), 96 * HOUR);
    UNIT_TRUE(!verification_is_too_slow(&v, 1000 + 24 * HOUR));
    verification_finish(&v, LEADER_FULL, 0, 1000 + 90 * HOUR);
    UNIT_INT(verification_duration(&v, 1000 + 900 * HOUR), 90 * HOUR);
    UNIT_TRUE(!verification_is_too_slow(&v, 1000 + 900 * HOUR));
}

static void the_leader_rests_between_passes(void)
{
    struct verification v = {};
    struct verify_facts f = {.is_candidate = true, .now = 201, .interval = 600};
    UNIT_UINT(decide_verification(&v, &f), VERIFY_FIRST);
    f.status.data = DATA_SUSPECT;
    UNIT_UINT(decide_verification(&v, &f), VERIFY_SUSPECT);
    full_pass(&v, "a", 1);
    UNIT_UINT(decide_verification(&v, &f), VERIFY_NOTHING);
    f.now = 300;
    UNIT_UINT(decide_verification(&v, &f), VERIFY_DIFFERENCES);
    v.objects.all[0].is_waived = true;
    UNIT_UINT(decide_verification(&v, &f), VERIFY_NOTHING);
    f.now = 800;
    UNIT_UINT(decide_verification(&v, &f), VERIFY_AGAIN);
    f.is_candidate = false;
    UNIT_UINT(decide_verification(&v, &f), VERIFY_NOTHING);
}

UNIT_MAIN("verification", UNIT_TEST(a_partial_pass_completes_a_full_one),
          UNIT_TEST(neither_a_gap_nor_an_older_pass_clears_a_difference),
          UNIT_TEST(a_waiver_covers_only_what_was_known),
          UNIT_TEST(a_verdict_of_version_0_4_protects_only_backups_and_is_not_passed_on),
          UNIT_TEST(many_differences_fit_into_the_record),
          UNIT_TEST(a_source_change_passes_a_difference_on),
          UNIT_TEST(only_an_unexcused_difference_prevents_a_promotion),
          UNIT_TEST(a_priority_outranks_a_verification),
          UNIT_TEST(the_duration_of_a_pass_is_measured_or_estimated),
          UNIT_TEST(the_leader_rests_between_passes))
