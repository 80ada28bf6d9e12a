/* test_backups.c: the schedule and the retention of base backups. */
#include "protocol/policy/backups.h"
#include "protocol/policy/decisions.h"
#include "tests/unit/unit.h"

constexpr int DAY = 86400;
constexpr int NOW = 1000 * DAY;
constexpr int MAX = 16;

static struct base_backup records[MAX];
static struct backup_facts facts[MAX];
static struct backup_plan plans[MAX];
static struct backup_set set;

static void begin(void)
{
    set = (struct backup_set){facts, .now = NOW, .epoch = 1, .interval = DAY, .expire = 7 * DAY};
}

static struct base_backup *add(enum backup_state state, int days_ago)
{
    struct base_backup *b = &records[set.n];
    uint64_t time = (uint64_t)(NOW - days_ago * DAY);
    *b = (struct base_backup){.state = state,
                              .server_id = 1,
                              .era = 1,
                              .started = time,
                              .ended = state == BACKUP_RUNNING ? 0 : time,
                              .checked = NOW,
                              .epoch = 1,
                              .size = 1};
    facts[set.n++] = (struct backup_facts){b, .has_lease = true, .has_binlog = true};
    return b;
}

static void begin_with_four(void)
{
    begin();
    add(BACKUP_GOOD, 30);
    add(BACKUP_GOOD, 20);
    add(BACKUP_GOOD, 10);
    add(BACKUP_GOOD, 1);
}

/* One letter for each backup: deleted, checked or kept. */
static const char *plan(void)
{
    static char letters[MAX + 1];
    decide_backup_retention(&set, plans);
    for (size_t i = 0; i < set.n; i++) {
        letters[i] = plans[i].deletes ? 'd' : plans[i].checks ? 'c' : 'k';
    }
    letters[set.n] = '\0';
    return letters;
}

static void the_whole_window_stays_recoverable(void)
{
    begin_with_four();
    UNIT_STR(plan(), "ddkk");
    set.expire = 0;
    UNIT_STR(plan(), "kkkk");
    set.expire = 1;
    UNIT_STR(plan(), "dddk");
}

static void a_backup_with_a_warning_displaces_no_other(void)
{
    begin_with_four();
    backup_note_foreign_test(&records[2], BACKUP_TEST_RESTORE, "corrupt", "backup_3");
    records[2].epoch = 1;
    UNIT_TRUE(backup_is_usable(&facts[2]));
    UNIT_STR(plan(), "dkkk");
    backup_note_foreign_test(&records[2], BACKUP_TEST_RESTORE, "corrupt", "backup_4");
    backup_note_foreign_test(&records[2], BACKUP_TEST_RESTORE, "", "backup_4");
    backup_note_foreign_test(&records[2], BACKUP_TEST_CHECKSUMS, "", "backup_3");
    UNIT_STR(plan(), "dkkk");
    backup_note_foreign_test(&records[2], BACKUP_TEST_RESTORE, "", "backup_3");
    UNIT_STR(plan(), "ddkk");
}

static void backups_of_an_older_series_do_not_count_but_still_expire(void)
{
    begin_with_four();
    records[3].started = NOW;
    UNIT_TRUE(!decide_backup_due(&set) && !decide_backup_overdue(&set, true));
    for (size_t i = 0; i < set.n; i++) {
        facts[i].needs_older_server = true;
    }
    UNIT_TRUE(!backup_summarize(&set).oldest);
    UNIT_TRUE(decide_backup_due(&set) && decide_backup_overdue(&set, true));
    UNIT_STR(plan(), "ddkk");
    facts[3].lacks_version = true;
    UNIT_STR(plan(), "ddkc");
}

static void only_a_confirmed_and_usable_backup_displaces_others(void)
{
    begin_with_four();
    records[2].state = BACKUP_UPLOADED;
    UNIT_STR(plan(), "dkck");
    records[2].state = BACKUP_DAMAGED;
    UNIT_STR(plan(), "dkkk");
    records[2].state = BACKUP_GOOD;
    set.epoch++; /* archive set */
    UNIT_STR(plan(), "cccc");
    set.epoch--;
    facts[0].has_binlog = facts[1].has_binlog = facts[2].has_binlog = false; /* a gap, or a reset */
    UNIT_STR(plan(), "kkkk");
    set.expire = 1;
    UNIT_STR(plan(), "dddk");
}

static void a_rehearsed_backup_and_one_in_use_stay(void)
{
    begin_with_four();
    records[0].rehearsed = records[1].rehearsed = NOW;
    UNIT_STR(plan(), "dkkk");
    records[1].state = BACKUP_DAMAGED;
    UNIT_STR(plan(), "kkkk");
    records[3].rehearsed = NOW;
    records[0].reader = 7;
    UNIT_STR(plan(), "kdkk");
    facts[0].has_lease = false;
    UNIT_STR(plan(), "ddkk");
}

static void one_wrong_clock_neither_deletes_nor_stops_backups(void)
{
    begin_with_four();
    set.now += 365 * DAY;
    UNIT_STR(plan(), "ddkc");

    begin();
    add(BACKUP_GOOD, -365);
    UNIT_TRUE(decide_backup_due(&set));
    add(BACKUP_GOOD, 10);
    UNIT_STR(plan(), "dk");
}

static void a_failure_is_swept_and_remembered_until_a_success(void)
{
    begin();
    struct base_backup *b = add(BACKUP_RUNNING, 0);
    UNIT_STR(plan(), "k");
    facts[0].has_lease = false;
    UNIT_STR(plan(), "d");
    b->state = BACKUP_FAILED;
    b->is_swept = true;
    add(BACKUP_RUNNING, 0);
    UNIT_STR(plan(), "kk");
    records[1].state = BACKUP_GOOD;
    UNIT_STR(plan(), "dk");
}

static void there_is_one_backup_per_interval(void)
{
    begin();
    UNIT_TRUE(decide_backup_turn(&set, 1, false) && !decide_backup_turn(&set, 1, true));
    UNIT_TRUE(!decide_backup_overdue(&set, false) && decide_backup_overdue(&set, true));
    struct base_backup *b = add(BACKUP_RUNNING, 0);
    UNIT_TRUE(!decide_backup_due(&set) && !decide_backup_overdue(&set, true));
    b->state = BACKUP_GOOD;
    b->ended = NOW;
    UNIT_TRUE(!decide_backup_due(&set));
    facts[0].has_binlog = false;
    UNIT_TRUE(decide_backup_due(&set) && decide_backup_overdue(&set, false));
    facts[0].has_binlog = true;
    set.now += DAY;
    UNIT_TRUE(decide_backup_turn(&set, 2, false) && !decide_backup_turn(&set, 3, true));
    set.now += DAY / 2;
    UNIT_TRUE(decide_backup_overdue(&set, false) && decide_backup_turn(&set, 3, true));
    set.interval = 0;
    UNIT_TRUE(!decide_backup_due(&set) && !decide_backup_overdue(&set, true));
}

static void failing_hosts_give_way(void)
{
    begin();
    add(BACKUP_FAILED, 1);
    add(BACKUP_FAILED, 0)->server_id = 2;
    UNIT_TRUE(!decide_backup_turn(&set, 1, false) && !decide_backup_turn(&set, 2, false));
    UNIT_TRUE(decide_backup_turn(&set, 3, false));
    set.now += 3600;
    UNIT_TRUE(decide_backup_turn(&set, 1, false));
}

static void a_weaker_test_does_not_clear_damage(void)
{
    begin();
    struct base_backup *b = add(BACKUP_GOOD, 0), *other = add(BACKUP_GOOD, 0);
    UNIT_TRUE(!decide_backup_is_last(&set, other));
    backup_note_test(b, BACKUP_TEST_RESTORE, "it does not start");
    backup_note_test(b, BACKUP_TEST_CHECKSUMS, "");
    UNIT_INT(b->state, BACKUP_DAMAGED);
    UNIT_TRUE(decide_backup_is_last(&set, other) && !decide_backup_is_last(&set, b));
    backup_note_test(b, BACKUP_TEST_RESTORE, "");
    UNIT_INT(b->state, BACKUP_GOOD);
    UNIT_STR(plan(), "ck");
}

static void a_disputed_backup_needs_a_repair_and_a_later_backup(void)
{
    begin();
    struct base_backup *b = add(BACKUP_GOOD, 2);
    add(BACKUP_GOOD, 1);
    backup_note_test(b, BACKUP_TEST_COMPARISON, "its server differs");
    UNIT_TRUE(decide_backup_is_last(&set, b));
    add(BACKUP_GOOD, 0);
    UNIT_TRUE(!decide_backup_is_last(&set, b));
    facts[0].may_differ = true;
    UNIT_TRUE(decide_backup_is_last(&set, b));
    set.expire = 1;
    UNIT_STR(plan(), "kkk");
    facts[0].may_differ = false;
    UNIT_STR(plan(), "dkk");
}

static void only_a_sound_replica_or_an_allowed_source_is_copied(void)
{
    for (int state = 0; state < SERVER_STATES; state++) {
        struct server_status status = {.state = (enum server_state)state};
        UNIT_INT(!decide_backup_donor(status, false), state == STATE_REPLICA);
        UNIT_INT(!decide_backup_donor(status, true),
                 state == STATE_REPLICA || state == STATE_SOURCE);
    }
    UNIT_TRUE(decide_backup_donor((struct server_status){.data = DATA_SUSPECT}, true));
    UNIT_TRUE(decide_backup_donor((struct server_status){.match = MATCH_DIFFERS}, true));
    UNIT_TRUE(!decide_backup_donor((struct server_status){.match = MATCH_WAIVED}, true));
}

static void a_rebuild_needs_every_condition(void)
{
    for (unsigned faults = 0; faults < 64; faults++) {
        for (int state = 0; state < SERVER_STATES; state++) {
            struct rebuild_facts f = {.mode = faults & 1 ? MODE_PROTECTED : MODE_MANAGED,
                                      .is_enabled = !(faults & 2),
                                      .state = (enum server_state)state,
                                      .has_loss_alarm = faults & 4,
                                      .has_errant_writes = faults & 8,
                                      .has_difference = faults & 16,
                                      .source_is_healthy = !(faults & 32)};
            bool is_at_gate = state == STATE_REJOINING || state == STATE_BLOCKED;
            UNIT_INT(decide_rebuild(&f) == REBUILD_ALLOWED, is_at_gate && !faults);
            UNIT_INT(decide_rebuild(&f) == REBUILD_AWAITS_SOURCE, is_at_gate && faults == 32);
        }
    }
}

static void a_lost_server_is_changed_only_if_the_cluster_has_all_its_commits(void)
{
    for (unsigned bits = 0; bits < 8; bits++) {
        for (int role = 0; role < SERVER_ROLES; role++) {
            struct recovery_facts f = {(enum server_role)role, bits & 1, bits & 2, bits & 4};
            enum recovery_action action = decide_recovery(&f);
            bool may_begin = role == SERVER_REPLACED ||
                             (role == SERVER_SOURCE && f.has_waited_long);
            UNIT_INT(action == RECOVERY_REPLAYS,
                     may_begin && f.can_replay && !f.may_have_only_copy);
            UNIT_INT(action == RECOVERY_REBUILDS,
                     role == SERVER_REPLACED && !f.can_replay && !f.may_have_only_copy);
            UNIT_INT(action == RECOVERY_BLOCKS &&
                         (role == SERVER_SOURCE || role == SERVER_CHANGING),
                     false);
        }
    }
}

UNIT_MAIN("backups", UNIT_TEST(a_lost_server_is_changed_only_if_the_cluster_has_all_its_commits),
          UNIT_TEST(a_rebuild_needs_every_condition), UNIT_TEST(the_whole_window_stays_recoverable),
          UNIT_TEST(a_backup_with_a_warning_displaces_no_other),
          UNIT_TEST(backups_of_an_older_series_do_not_count_but_still_expire),
          UNIT_TEST(only_a_confirmed_and_usable_backup_displaces_others),
          UNIT_TEST(a_rehearsed_backup_and_one_in_use_stay),
          UNIT_TEST(one_wrong_clock_neither_deletes_nor_stops_backups),
          UNIT_TEST(a_failure_is_swept_and_remembered_until_a_success),
          UNIT_TEST(there_is_one_backup_per_interval), UNIT_TEST(failing_hosts_give_way),
          UNIT_TEST(a_weaker_test_does_not_clear_damage),
          UNIT_TEST(a_disputed_backup_needs_a_repair_and_a_later_backup),
          UNIT_TEST(only_a_sound_replica_or_an_allowed_source_is_copied))
