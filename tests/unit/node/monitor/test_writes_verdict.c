/* test_writes_verdict: the verdict on writes, and the reading of the process list that feeds it. */
#include "node/monitor/writes.h"

#include "protocol/base/check.h"
#include "protocol/binlog/probe.h"
#include "protocol/wire/wire.h"
#include "tests/peer.h"
#include "tests/unit/unit.h"

#include <stdio.h>
#include <string.h>

/* ---- the verdict ---- */

struct story {
    struct writes_history history;
    struct writes_facts facts;
    struct writes_verdict verdict;
    unsigned changes; /* of the state or the cause */
};

static const struct source_activity BUSY = {.is_sampled = true};

static void pass(struct story *s, unsigned seconds, struct source_activity activity)
{
    s->facts.source = activity;
    for (unsigned i = 0; i < seconds; i++) {
        writes_note(&s->history, &s->facts);
        struct writes_verdict v = writes_judge(&s->history, &s->facts);
        s->changes += v.state != s->verdict.state || v.cause != s->verdict.cause;
        s->verdict = v;
    }
}

static struct story healthy(void)
{
    struct story s = {
        .facts = {.is_followed = true, .needs_acks = true, .is_leader = true, .has_leader = true}};
    pass(&s, 1, BUSY);
    UNIT_TRUE(s.verdict.state == WRITES_YES);
    s.changes = 0;
    return s;
}

#define QUIET(...) \
    ((struct source_activity){.is_sampled = true, .quiet_for = SECONDS(9), __VA_ARGS__})
#define COMMITS(...) ((struct source_activity){.is_sampled = true, __VA_ARGS__})
#define SAYS(story, state_, code_) \
    (UNIT_STR(WRITES_STATE_NAMES[(story).verdict.state], state_), \
     UNIT_STR((story).verdict.code, code_))

static void each_cause_is_named_in_time_and_ends(void)
{
    const struct {
        struct source_activity activity;
        const char *state, *code;
    } cases[] = {
        {{.is_silent = true}, "down", "source_lost"},
        {QUIET(.is_read_only = true), "down", "read_only"},
        {QUIET(.is_locked = true), "down", "global_lock"},
        {QUIET(.is_locked = true, .is_full = true), "down", "global_lock"},
        {QUIET(.sessions.global_waiters = 1), "down", "global_lock"},
        {COMMITS(.is_full = true), "down", "connections"},
        {COMMITS(.sessions.table_waiters = 1), "slow", "table_lock"},
        {COMMITS(.redo_time = SECONDS(3), .running = 99), "slow", "disk"},
        {COMMITS(.binlog_time = SECONDS(2)), "slow", "unexplained"},
        {COMMITS(.probe_time = SECONDS(7)), "down", "unexplained"},
        {COMMITS(.probe_time = SECONDS(2), .running = 99), "slow", "overload"},
        {{.answer_time = SECONDS(60)}, "slow", "unexplained"},
        {QUIET(.ack_time = SECONDS(7)), "down", "cluster"},
        {QUIET(.ack_time = SECONDS(3), .sends_large = true), "slow", "large_transaction"},
        {QUIET(.sessions = {.commit_time = SECONDS(2), .statement_time = SECONDS(60)}), "slow",
         "large_transaction"},
        {COMMITS(.new_commits = 2,
                 .sessions = {.commit_time = SECONDS(7), .old_committers = 2, .committers = 4}),
         "down", "unexplained"},
        {QUIET(.new_writes = 1, .is_unlocked = true), "unknown", "hidden"},
        {QUIET(.sessions = {.sees_others = true, .old_writers = 1}, .is_unlocked = true), "unknown",
         "hidden"},
        {QUIET(.running = 3, .is_unlocked = true), "unknown", "hidden"}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct story s = healthy();
        pass(&s, 5, cases[i].activity);
        SAYS(s, cases[i].state, cases[i].code);
        pass(&s, 100, cases[i].activity);
        UNIT_TRUE(s.changes == 1);
        pass(&s, 5, BUSY);
        SAYS(s, "yes", "");
    }
}

static void yes_ends_with_the_link(void)
{
    struct story s = healthy();
    s.facts.source = (struct source_activity){.is_unheard = true};
    s.verdict = writes_judge(&s.history, &s.facts);
    SAYS(s, "unknown", "unobserved");
}

static void short_pauses_are_not_reported(void)
{
    struct story s = healthy();
    for (int i = 0; i < 10; i++) {
        pass(&s, 2,
             QUIET(.is_locked = true, .is_read_only = true, .is_full = true,
                   .probe_time = SECONDS(2)));
        pass(&s, 6, BUSY);
    }
    for (int i = 0; i < 10; i++) {
        pass(&s, 1, COMMITS(.sessions.table_waiters = 1));
        pass(&s, 2, BUSY);
    }
    UNIT_TRUE(s.changes == 0);
}

static void what_stops_only_some_statements_is_no_outage(void)
{
    struct story s = healthy();
    pass(&s, 60, COMMITS(.sessions.global_waiters = 5));
    pass(&s, 60, COMMITS(.sessions = {.commit_time = SECONDS(30), .old_committers = 1}));
    pass(&s, 60,
         COMMITS(.new_commits = 900,
                 .sessions = {.commit_time = SECONDS(30), .old_committers = 2, .committers = 2}));
    pass(&s, 60, QUIET(.is_unlocked = true));
    UNIT_TRUE(s.changes == 0);
}

static void a_disk_with_slow_syncs_does_not_flap(void)
{
    struct story s = healthy();
    for (int i = 0; i < 20; i++) {
        pass(&s, 1, COMMITS(.redo_time = DURATION_ZERO)); /* a group is logged */
        pass(&s, 2, QUIET(.is_unlocked = true));
        pass(&s, 1, QUIET(.is_unlocked = true, .redo_time = SECONDS(2)));
    }
    SAYS(s, "slow", "disk");
    UNIT_TRUE(s.changes == 1);

    s.facts.outage_reason = "why";
    for (int i = 0; i < 20; i++) {
        s.facts.outage_time = i % 4 ? DURATION_ZERO : SECONDS(3);
        pass(&s, 1, QUIET(.is_unlocked = true, .redo_time = SECONDS(2)));
        UNIT_TRUE(s.verdict.state == WRITES_DOWN);
    }
}

static void waiters_that_come_and_go_do_not_flap(void)
{
    struct story s = healthy();
    for (int i = 0; i < 20; i++) {
        pass(&s, 1, QUIET(.is_unlocked = true, .sessions.global_waiters = 1));
        pass(&s, 1, QUIET(.is_unlocked = true));
    }
    SAYS(s, "down", "global_lock");
    UNIT_TRUE(s.changes == 1);
}

static void a_long_rollback_holds_up_nobody(void)
{
    struct story s = healthy();
    pass(&s, 10, COMMITS(.quiet_for = SECONDS(2), .sessions.commit_time = SECONDS(20)));
    pass(&s, 10,
         COMMITS(.quiet_for = SECONDS(2), .probes = true, .sessions.commit_time = SECONDS(3)));
    UNIT_UINT(s.changes, 0);
}

static void a_broken_volume_is_reported_although_some_commit(void)
{
    struct story s = healthy();
    s.facts.has_broken_volume = true;
    pass(&s, 5, BUSY);
    SAYS(s, "slow", "volume");
}

static void yes_needs_a_measurement(void)
{
    struct story s = healthy();
    pass(&s, 15, QUIET(.is_unlocked = false));
    SAYS(s, "unknown", "unobserved");

    /* A new leader finds a read-only source. */
    s.history = (struct writes_history){};
    pass(&s, 2, QUIET(.is_unlocked = true, .is_read_only = true));
    SAYS(s, "unknown", "unobserved");
    s.facts.waives_read_only = true;
    pass(&s, 10, QUIET(.is_unlocked = true, .is_read_only = true));
    SAYS(s, "unknown", "waived");
}

static void a_switchover_is_an_outage_only_if_it_lasts(void)
{
    struct story s = healthy();
    s.facts.is_changing = s.facts.is_routine = true;
    s.facts.outage_reason = "why";
    s.facts.outage_time = SECONDS(7);
    pass(&s, 7, QUIET(.is_locked = true, .is_read_only = true));
    SAYS(s, "unknown", "changing");
    s.facts.outage_time = SECONDS(8);
    pass(&s, 1, BUSY);
    SAYS(s, "down", "outage");
    UNIT_STR(s.verdict.reason, "why");

    /* The link reconnects during an outage. */
    s.facts.is_changing = s.facts.is_routine = false;
    s.facts.outage_time = SECONDS(3);
    pass(&s, 1, BUSY);
    s.facts.is_routine = true;
    pass(&s, 1, BUSY);
    SAYS(s, "down", "outage");
}

static void without_a_leader_commits_wait_unless_they_need_none(void)
{
    struct story s = healthy();
    s.facts.is_leader = s.facts.has_leader = false;
    pass(&s, 1, BUSY);
    SAYS(s, "unknown", "changing");
    s.facts.leaderless_for = SECONDS(8);
    pass(&s, 1, BUSY);
    SAYS(s, "down", "no_leader");
    s.facts.needs_acks = false;
    pass(&s, 1, BUSY);
    SAYS(s, "unknown", "not_leader");
    s.facts.needs_acks = s.facts.is_released = true;
    pass(&s, 1, BUSY);
    SAYS(s, "unknown", "released");
}

/* ---- the process list ---- */

struct session_row {
    unsigned id;
    const char *user, *command;
    unsigned seconds;
    const char *state, *sql;
};

/* Sends `copies` of the rows through the packets of the protocol, within the limit of a client. */
static void summarize(struct process_summary *summary, struct process_context context,
                      const struct session_row *rows, size_t n, size_t copies)
{
    constexpr int COLUMNS = 8;
    constexpr int ANSWER_MAX = 8 << 20;
    struct wire *server = wire_new(ANSWER_MAX), *client = wire_new(ANSWER_MAX);
    struct column columns[COLUMNS];
    struct result list;
    struct rowset rs;
    struct packet p;
    struct errmsg em;
    for (size_t i = 0; i < COLUMNS; i++) {
        columns[i] = (struct column)COLUMN_TEXT("c", 100);
    }
    wire_seq_set(server, 1);
    wire_seq_set(client, 1);
    rowset_begin(&rs, server, CAPS_CLIENT, columns, COLUMNS);
    for (size_t i = 0; i < n * copies; i++) {
        const struct session_row *row = &rows[i % n];
        rowset_row(&rs);
        rowset_u64(&rs, row->id);
        rowset_str(&rs, row->user);
        rowset_str(&rs, "app7.example.com:54321");
        rowset_str(&rs, nullptr);
        rowset_str(&rs, row->command);
        rowset_u64(&rs, row->seconds);
        rowset_str(&rs, row->state);
        rowset_str(&rs, row->sql);
    }
    rowset_end(&rs);
    CHECK(!wire_feed(client, wire_output(server)->data, wire_output(server)->len, &em));
    result_init(&list, ANSWER_MAX);
    int rv = RESULT_MORE;
    while (rv == RESULT_MORE && wire_next(client, &p, &em) == 1) {
        rv = result_packet(&list, CAPS_CLIENT, &p, &em);
    }
    UNIT_TRUE(rv == RESULT_DONE && process_list_summarize(summary, &list, &context));
    result_free(&list);
    wire_free(server);
    wire_free(client);
}

#define SUMMARIZE(summary, rows, ...) \
    summarize(summary, (struct process_context){__VA_ARGS__}, rows, sizeof rows / sizeof *rows, 1)

static void the_holder_of_a_lock_is_a_steady_guess_unless_the_server_names_it(void)
{
    struct session_row rows[] = {
        {1, "pool", "Sleep", 900, "", nullptr},
        {2, "backup", "Sleep", 5, "", nullptr},
        {3, "app", "Sleep", 1, "", nullptr},
        {4, "app", "Query", 1, "Waiting for global read lock", "/* x */ insert into t values (1)"},
        {5, "dba", "Query", 5, "Waiting for backup lock", "ALTER TABLE t FORCE"}};
    struct process_summary s = {};
    SUMMARIZE(&s, rows, .locked_for = SECONDS(4));
    UNIT_TRUE(s.global_waiters == 1 && s.holder.id == 2 && s.holder.is_guess);
    rows[1].seconds = 0;
    SUMMARIZE(&s, rows, .locked_for = SECONDS(1));
    UNIT_STR(s.holder.user, "backup");
    SUMMARIZE(&s, rows, .locked_for = SECONDS(4), .holder_id = 1);
    UNIT_TRUE(s.holder.id == 1 && !s.holder.is_guess);
}

static void the_time_before_a_commit_does_not_count(void)
{
    struct session_row rows[] = {
        {1, "batch", "Query", 600, "waiting for handler commit", "UPDATE t SET a = 1"},
        {2, "dba", "Query", 900, "committing alter table to storage engine", "ALTER TABLE t"}};
    struct process_summary s = {};
    SUMMARIZE(&s, rows, .elapsed = SECONDS(1));
    UNIT_TRUE(s.committer.id == 1 && !time_is_set(s.commit_time));
    rows[0].seconds++;
    SUMMARIZE(&s, rows, .elapsed = SECONDS(1));
    UNIT_TRUE(s.committer.id == 1 && time_eq(s.commit_time, SECONDS(2)));
    rows[0].seconds = 0; /* its next statement */
    SUMMARIZE(&s, rows, .elapsed = SECONDS(1));
    UNIT_TRUE(!time_is_set(s.commit_time));
}

static void a_rollback_is_no_commit_if_the_server_tells_them_apart(void)
{
    const struct session_row rows[] = {{1, "batch", "Query", 9, "query end", "DELETE FROM t"}};
    struct process_summary s = {};
    SUMMARIZE(&s, rows, .names_commit_stage = true);
    UNIT_TRUE(s.committers == 0 && s.old_writers == 1);
    SUMMARIZE(&s, rows, .names_commit_stage = false);
    UNIT_TRUE(s.committers == 1);
}

static void only_an_older_listing_of_the_binlog_excuses_the_probe(void)
{
    struct session_row rows[] = {
        {1, PROBE_ACCOUNT "x", "Query", 9, "Commit", "COMMIT"},
        {2, "dba", "Query", 10, "Writing to net", "/* GUI */ -- mine\n# too\nshow binlog events"}};
    struct process_summary s = {};
    SUMMARIZE(&s, rows, .elapsed = SECONDS(1));
    UNIT_UINT(duration_s(s.probe_commit_time), 0);
    rows[1].seconds = 5;
    SUMMARIZE(&s, rows, .elapsed = SECONDS(1));
    UNIT_UINT(duration_s(s.probe_commit_time), 9);
    const struct session_row lies[] = {
        rows[0],
        {2, "guest", "Query", 99, "User sleep", "SHOW /* BINLOG EVENTS */ TABLES WHERE SLEEP(999)"},
        {3, "guest", "Query", 99, "User sleep", "/*! DO SLEEP(999) */ SHOW BINLOG EVENTS"},
        {4, "guest", "Query", 99, "User sleep", "/*/ SHOW BINLOG EVENTS */ DO SLEEP(999)"}};
    SUMMARIZE(&s, lies, .elapsed = SECONDS(1));
    UNIT_UINT(duration_s(s.probe_commit_time), 9);
}

static void the_busiest_account_is_found_among_50000_sessions(void)
{
    const struct session_row rows[] = {{1, "web", "Query", 1, "executing", "SELECT 1"},
                                       {2, "leak", "Sleep", 9, "", nullptr},
                                       {3, "cron", "Sleep", 9, "", nullptr},
                                       {4, "leak", "Sleep", 9, "", nullptr}};
    struct process_summary s = {};
    summarize(&s, (struct process_context){.is_full = true}, rows, 4, 12500);
    UNIT_STR(s.busiest.user, "leak");
    UNIT_TRUE(s.busiest_sessions == 25000 && s.sees_others);
}

UNIT_MAIN("writes", UNIT_TEST(each_cause_is_named_in_time_and_ends),
          UNIT_TEST(yes_ends_with_the_link), UNIT_TEST(short_pauses_are_not_reported),
          UNIT_TEST(what_stops_only_some_statements_is_no_outage),
          UNIT_TEST(a_disk_with_slow_syncs_does_not_flap),
          UNIT_TEST(waiters_that_come_and_go_do_not_flap),
          UNIT_TEST(a_long_rollback_holds_up_nobody),
          UNIT_TEST(a_broken_volume_is_reported_although_some_commit),
          UNIT_TEST(yes_needs_a_measurement), UNIT_TEST(a_switchover_is_an_outage_only_if_it_lasts),
          UNIT_TEST(without_a_leader_commits_wait_unless_they_need_none),
          UNIT_TEST(the_holder_of_a_lock_is_a_steady_guess_unless_the_server_names_it),
          UNIT_TEST(the_time_before_a_commit_does_not_count),
          UNIT_TEST(a_rollback_is_no_commit_if_the_server_tells_them_apart),
          UNIT_TEST(only_an_older_listing_of_the_binlog_excuses_the_probe),
          UNIT_TEST(the_busiest_account_is_found_among_50000_sessions))
