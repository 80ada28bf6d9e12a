/* test_monitor: how the node judges what the source says about itself: the checks for each dialect,
 * loss windows from the counters, semi-sync after a restart of the source, and the verdict. Also
 * the client that asks the source, against a server that answers, hangs, or closes the
 * connection. */
#include "node/replicas/errant.h"
#include "protocol/policy/grants.h"
#include "protocol/policy/setting_checks.h"
#include "node/source/client.h"
#include "node/monitor/lag.h"
#include "node/monitor/loss.h"
#include "node/monitor/monitor.h"
#include "node/source/source_variables.h"
#include "node/monitor/verdict.h"
#include "protocol/wire/auth_server.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/wire/command.h"
#include "protocol/wire/wire.h"
#include "raft/cluster_impl.h"
#include "tests/peer.h"
#include "tests/sim/env_sim.h"
#include "tests/unit/unit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* ---- a source with prepared answers ---- */

/* An answer is rows ("a\tb\nc\td") or an error ("!1193"). A statement that is not in the list gets
 * error 1193 if it is a SELECT, else 1064. */
struct canned_answer {
    const char *sql, *answer;
};

struct canned_source {
    const struct canned_answer *answers;
    size_t n;
};

static const char *canned_answer(const struct canned_source *source, const char *sql)
{
    for (size_t i = 0; i < source->n; i++) {
        if (!strcasecmp(source->answers[i].sql, sql)) {
            return source->answers[i].answer;
        }
    }
    return strncasecmp(sql, "SELECT", 6) == 0 ? "!1193" : "!1064";
}

static void put_answer(struct wire *w, uint32_t caps, const char *answer)
{
    if (*answer == '!') {
        put_err(w, (unsigned)strtoul(answer + 1, nullptr, 10), nullptr, "no");
        return;
    }
    const char *line_end = answer + strcspn(answer, "\n");
    struct column columns[8];
    size_t n = 1;
    static const char *const names[] = {
        "File", "Position", "Binlog_Do_DB", "Binlog_Ignore_DB", "e", "f", "g", "h"};
    for (const char *p = answer; p < line_end; p++) {
        n += *p == '\t';
    }
    UNIT_REQUIRE(n <= 8);
    for (size_t i = 0; i < n; i++) {
        columns[i] = (struct column)COLUMN_TEXT(names[i], 100);
    }
    struct rowset rs;
    rowset_begin(&rs, w, caps, columns, n);
    for (const char *p = answer; *answer && *p;) {
        rowset_row(&rs);
        for (size_t i = 0; i < n; i++) {
            size_t len = strcspn(p, "\t\n");
            rowset_bytes(&rs, p, len);
            p += len + (p[len] != 0);
        }
    }
    rowset_end(&rs);
}

/* Sends the answer through the packets of the protocol, and reads it as the client does. */
static int read_answer(const char *answer, struct result *r)
{
    struct wire *server = wire_new(1 << 20), *client = wire_new(1 << 20);
    struct packet p;
    struct errmsg em;
    int rv = RESULT_MORE;
    wire_seq_set(server, 1);
    wire_seq_set(client, 1);
    put_answer(server, CAPS_CLIENT, answer);
    struct buf *out = wire_output(server);
    CHECK(!wire_feed(client, out->data, out->len, &em));
    result_reset(r);
    while (rv == RESULT_MORE && wire_next(client, &p, &em) == 1) {
        rv = result_packet(r, CAPS_CLIENT, &p, &em);
    }
    wire_free(server);
    wire_free(client);
    CHECK(rv != RESULT_MORE);
    return rv < 0 ? rv : 0;
}

static void ask_all(struct setting_checks *c, const struct canned_source *source)
{
    struct result r;
    const char *sql;
    unsigned asked = 0;
    result_init(&r, 1 << 20);
    while ((sql = setting_checks_query(c)) && asked++ < 100) {
        int status = read_answer(canned_answer(source, sql), &r);
        setting_checks_answer(c, status, &r);
    }
    UNIT_TRUE(asked < 100);
    result_free(&r);
}

static const struct check_result *find_check(const struct setting_checks *c, const char *name)
{
    static const struct check_result none = {.name = "", .where = "", .state = GRADE_UNKNOWN};
    for (size_t i = 0; i < c->n; i++) {
        if (!strcmp(c->results[i].name, name)) {
            return &c->results[i];
        }
    }
    return &none;
}

static void expect_check(const struct setting_checks *c, const char *name, enum check_grade state,
                         const char *statement)
{
    const struct check_result *r = find_check(c, name);
    UNIT_STR(r->name, name);
    UNIT_STR(check_grade_text(r->state), check_grade_text(state));
    UNIT_STR(r->statement, statement);
}

#define CANNED_SOURCE(list) {list, sizeof(list) / sizeof *(list)}

#define COUNTERS(what, clients) \
    "Rpl_semi_sync_" what "_clients\t" clients "\nRpl_semi_sync_" what \
    "_status\tON\nRpl_semi_sync_" what "_yes_tx\t7\nRpl_semi_sync_" what "_no_tx\t3"

/* ---- checks ---- */

static void a_good_mysql_is_ok(void)
{
    static const struct canned_answer answers[] = {
        {"SELECT @@GLOBAL.rpl_semi_sync_source_enabled", "1"},
        {"SELECT @@GLOBAL.rpl_semi_sync_source_wait_point", "AFTER_SYNC"},
        {"SELECT @@GLOBAL.rpl_semi_sync_source_timeout", "3600000"},
        {"SELECT @@GLOBAL.rpl_semi_sync_source_wait_no_replica", "1"},
        {"SELECT @@GLOBAL.rpl_semi_sync_source_wait_for_replica_count", "1"},
        {COUNTERS_QUERY, COUNTERS("source", "1")},
        {"SELECT @@GLOBAL.sync_binlog", "1"},
        {"SELECT @@GLOBAL.innodb_flush_log_at_trx_commit", "1"},
        {"SELECT @@GLOBAL.binlog_error_action", "ABORT_SERVER"},
        {"SELECT @@GLOBAL.gtid_mode", "ON"},
        {"SELECT @@GLOBAL.binlog_format", "ROW"},
        {"SELECT @@GLOBAL.binlog_expire_logs_seconds", "2592000"},
        {"SHOW GRANTS FOR CURRENT_USER",
         "GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO `hf`@`%`\n"
         "GRANT CONNECTION_ADMIN ON *.* TO `hf`@`%`"},
        {"SELECT @@SESSION.max_user_connections", "0"},
        {"SHOW BINARY LOG STATUS", "b.1\t4\t\t"},
    };
    struct canned_source source = CANNED_SOURCE(answers);
    struct setting_checks c;
    setting_checks_begin(&c, dialect_of_greeting("9.7.4"), true, false);
    ask_all(&c, &source);
    UNIT_UINT(c.n, 15);
    UNIT_UINT(setting_checks_count(&c, GRADE_OK), 15);
    /* our link is not connected, so the one semi-sync client is another replica */
    setting_checks_begin(&c, dialect_of_greeting("9.7.4"), false, false);
    ask_all(&c, &source);
    expect_check(
        &c, "other_clients", GRADE_CRITICAL,
        "STOP REPLICA IO_THREAD; SET PERSIST rpl_semi_sync_replica_enabled = OFF; START REPLICA IO_THREAD");
    UNIT_STR(find_check(&c, "other_clients")->where,
             "on that other replica, and remove that setting from its configuration file");
}

static void everything_wrong_is_seen(void)
{
    static const struct canned_answer answers[] = {
        {"SELECT @@GLOBAL.rpl_semi_sync_source_enabled", "0"},
        {"SELECT @@GLOBAL.rpl_semi_sync_source_wait_point", "AFTER_COMMIT"},
        {"SELECT @@GLOBAL.rpl_semi_sync_source_timeout", "10000"},
        {"SELECT @@GLOBAL.rpl_semi_sync_source_wait_no_replica", "0"},
        {"SELECT @@GLOBAL.rpl_semi_sync_source_wait_for_replica_count", "2"},
        {COUNTERS_QUERY, COUNTERS("source", "3")},
        {"SELECT @@GLOBAL.sync_binlog", "0"},
        {"SELECT @@GLOBAL.innodb_flush_log_at_trx_commit", "2"},
        {"SELECT @@GLOBAL.binlog_error_action", "IGNORE_ERROR"},
        {"SELECT @@GLOBAL.gtid_mode", "OFF"},
        {"SELECT @@GLOBAL.binlog_format", "STATEMENT"},
        {"SELECT @@GLOBAL.binlog_expire_logs_seconds", "600"},
        {"SHOW GRANTS FOR CURRENT_USER",
         "GRANT REPLICATION SLAVE ADMIN ON *.* TO `a b`@`%` IDENTIFIED BY PASSWORD '*1'"},
        {"SELECT @@SESSION.max_user_connections", "3"},
        {"SHOW BINARY LOG STATUS", "b.1\t4\tx,y\tz"},
    };
    struct canned_source source = CANNED_SOURCE(answers);
    struct setting_checks c;
    setting_checks_begin(&c, dialect_of_greeting("8.0.26"), true, false);
    ask_all(&c, &source);
    expect_check(&c, "semi_sync", GRADE_CRITICAL, "SET PERSIST rpl_semi_sync_source_enabled = ON");
    expect_check(&c, "wait_point", GRADE_CRITICAL,
                 "SET PERSIST rpl_semi_sync_source_wait_point = AFTER_SYNC");
    expect_check(&c, "timeout", GRADE_WARN, "SET PERSIST rpl_semi_sync_source_timeout = 3600000");
    expect_check(&c, "wait_without_replica", GRADE_CRITICAL,
                 "SET PERSIST rpl_semi_sync_source_wait_no_replica = ON");
    /* two other clients could acknowledge a commit without us */
    UNIT_STR(check_grade_text(find_check(&c, "other_clients")->state), "critical");
    UNIT_STR(find_check(&c, "other_clients")->value, "2");
    expect_check(&c, "sync_binlog", GRADE_CRITICAL, "SET PERSIST sync_binlog = 1");
    expect_check(&c, "innodb_flush_log_at_trx_commit", GRADE_CRITICAL,
                 "SET PERSIST innodb_flush_log_at_trx_commit = 1");
    expect_check(&c, "binlog_error_action", GRADE_CRITICAL,
                 "SET PERSIST binlog_error_action = ABORT_SERVER");
    expect_check(
        &c, "gtid_mode", GRADE_WARN,
        "SET PERSIST enforce_gtid_consistency = ON; SET PERSIST gtid_mode = OFF_PERMISSIVE; "
        "SET PERSIST gtid_mode = ON_PERMISSIVE; SET PERSIST gtid_mode = ON");
    expect_check(&c, "binlog_format", GRADE_WARN, "SET PERSIST binlog_format = ROW");
    expect_check(&c, "retention", GRADE_WARN, "SET PERSIST binlog_expire_logs_seconds = 604800");
    expect_check(
        &c, "grants", GRADE_WARN,
        "SET sql_log_bin = 0; GRANT REPLICATION SLAVE, REPLICATION CLIENT, CONNECTION_ADMIN ON *.* TO `a b`@`%`");
    expect_check(&c, "connection_limit", GRADE_WARN,
                 "ALTER USER `a b`@`%` WITH MAX_USER_CONNECTIONS 1000");
    expect_check(&c, "filters", GRADE_CRITICAL, "");
    UNIT_STR(find_check(&c, "filters")->value, "do x,y, ignore z");
    UNIT_UINT(setting_checks_count(&c, GRADE_UNKNOWN), 0);
}

/* Two clusters follow one source, which waits for two ACKs. So each commit needs both clusters. */
static void two_clusters_are_fine_with_two_acks(void)
{
    static const struct canned_answer answers[] = {
        {"SELECT @@GLOBAL.rpl_semi_sync_source_enabled", "1"},
        {"SELECT @@GLOBAL.rpl_semi_sync_source_wait_for_replica_count", "2"},
        {COUNTERS_QUERY, COUNTERS("source", "2")},
    };
    struct canned_source source = CANNED_SOURCE(answers);
    struct setting_checks c;
    setting_checks_begin(&c, dialect_of_greeting("9.7.4"), true, false);
    ask_all(&c, &source);
    expect_check(&c, "other_clients", GRADE_OK, "");
}

/* After a change of leaders the source still counts connections of ours that have ended. Among them
 * are the short ones that acknowledge early (node/source/source_early_ack.c). The check must not
 * take them for other replicas. */
static void own_connections_are_nobody_else(void)
{
    static const struct canned_answer many[] = {
        {"SELECT @@GLOBAL.rpl_semi_sync_source_enabled", "1"},
        {COUNTERS_QUERY, COUNTERS("source", "12")}};
    static const struct canned_answer one[] = {
        {"SELECT @@GLOBAL.rpl_semi_sync_source_enabled", "1"},
        {COUNTERS_QUERY, COUNTERS("source", "1")}};
    struct canned_source crowd = CANNED_SOURCE(many), alone = CANNED_SOURCE(one);
    struct setting_checks c, before;
    setting_checks_begin(&before, dialect_of_greeting("9.7.4"), true, true);
    ask_all(&before, &alone);
    expect_check(&before, "other_clients", GRADE_OK, ""); /* the only client is ours */
    setting_checks_begin(&c, dialect_of_greeting("9.7.4"), true, true);
    ask_all(&c, &crowd);
    expect_check(&c, "other_clients", GRADE_UNKNOWN, "");
    setting_checks_keep(&c, &before);
    expect_check(&c, "other_clients", GRADE_OK, "");
    setting_checks_begin(&c, dialect_of_greeting("9.7.4"), true, false);
    ask_all(&c, &crowd);
    UNIT_STR(check_grade_text(find_check(&c, "other_clients")->state), "critical");
    UNIT_STR(find_check(&c, "other_clients")->value, "11");
    setting_checks_keep(&c, &before); /* a new result is not replaced by the old one */
    UNIT_STR(check_grade_text(find_check(&c, "other_clients")->state), "critical");
}

static void an_old_plugin_has_other_names(void)
{
    static const struct canned_answer answers[] = {
        {"SELECT @@GLOBAL.rpl_semi_sync_master_enabled", "1"},
        {"SELECT @@GLOBAL.rpl_semi_sync_master_wait_no_slave", "0"},
        {"SELECT @@GLOBAL.expire_logs_days", "0.5"},
        {"SHOW MASTER STATUS", "b.1\t4\t\t"},
    };
    struct canned_source source = CANNED_SOURCE(answers);
    struct setting_checks c;
    setting_checks_begin(&c, dialect_of_greeting("5.7.44"), true, false);
    ask_all(&c, &source);
    expect_check(&c, "semi_sync", GRADE_OK, "");
    expect_check(&c, "wait_without_replica", GRADE_CRITICAL,
                 "SET GLOBAL rpl_semi_sync_master_wait_no_slave = ON");
    expect_check(&c, "retention", GRADE_WARN, "SET GLOBAL expire_logs_days = 7");
    expect_check(&c, "filters", GRADE_OK, "");
    setting_checks_begin(&c, dialect_of_greeting("8.0.35"), true,
                         false); /* a newer server with the old plugin */
    ask_all(&c, &source);
    expect_check(&c, "wait_without_replica", GRADE_CRITICAL,
                 "SET PERSIST rpl_semi_sync_master_wait_no_slave = ON");
}

static void a_relaxed_source_has_to_write_its_redo_log(void)
{
    struct canned_answer answers[] = {{"SELECT @@GLOBAL.sync_binlog", "0"}, {nullptr, nullptr}};
    static const char *const values[] = {"0", "1", "2"};
    for (size_t i = 0; i < 3; i++) {
        answers[1] = (struct canned_answer){"SELECT @@GLOBAL.innodb_flush_log_at_trx_commit",
                                            values[i]};
        struct canned_source source = CANNED_SOURCE(answers);
        struct setting_checks c;
        setting_checks_begin(&c, dialect_of_greeting("9.7.4"), false, false);
        c.is_relaxed = true;
        ask_all(&c, &source);
        expect_check(&c, "sync_binlog", GRADE_OK, "");
        UNIT_UINT(find_check(&c, "innodb_flush_log_at_trx_commit")->state,
                  i ? GRADE_OK : GRADE_CRITICAL);
    }
}

static void no_plugin_has_to_be_installed(void)
{
    static const struct canned_answer answers[] = {{"SELECT @@GLOBAL.sync_binlog", "1"}};
    struct canned_source source = CANNED_SOURCE(answers);
    struct setting_checks c;
    setting_checks_begin(&c, dialect_of_greeting("9.7.4"), false, false);
    ask_all(&c, &source);
    expect_check(&c, "semi_sync", GRADE_CRITICAL,
                 "INSTALL PLUGIN rpl_semi_sync_source SONAME 'semisync_source.so'");
    UNIT_STR(find_check(&c, "wait_point")->name, "");
    expect_check(&c, "sync_binlog", GRADE_OK, "");
    setting_checks_begin(&c, dialect_of_greeting("5.7.44"), false, false);
    ask_all(&c, &source);
    expect_check(&c, "semi_sync", GRADE_CRITICAL,
                 "INSTALL PLUGIN rpl_semi_sync_master SONAME 'semisync_master.so'");
}

static void mariadb_is_asked_in_its_own_words(void)
{
    static const struct canned_answer answers[] = {
        {"SELECT @@GLOBAL.rpl_semi_sync_master_enabled", "1"},
        {"SELECT @@GLOBAL.rpl_semi_sync_master_wait_point", "AFTER_COMMIT"},
        {COUNTERS_QUERY, COUNTERS("master", "2")},
        {"SELECT @@GLOBAL.binlog_expire_logs_seconds", "0"},
        {"SHOW GRANTS FOR CURRENT_USER",
         "GRANT REPLICATION SLAVE, BINLOG MONITOR, CONNECTION ADMIN, REPLICATION MASTER ADMIN ON *.* TO `hf`@`%` IDENTIFIED BY PASSWORD '*2'"},
        {"SHOW MASTER STATUS", "b.1\t4\t\tjunk"},
    };
    struct canned_source source = CANNED_SOURCE(answers);
    struct setting_checks c, before;
    setting_checks_begin(&c, dialect_of_greeting("10.11.19-MariaDB"), true, false);
    ask_all(&c, &source);
    expect_check(&c, "wait_point", GRADE_CRITICAL,
                 "SET GLOBAL rpl_semi_sync_master_wait_point = AFTER_SYNC");
    expect_check(
        &c, "other_clients", GRADE_CRITICAL,
        "STOP SLAVE IO_THREAD; SET GLOBAL rpl_semi_sync_slave_enabled = OFF; START SLAVE IO_THREAD");
    expect_check(&c, "retention", GRADE_OK, "");
    expect_check(&c, "grants", GRADE_OK, "");
    UNIT_STR(find_check(&c, "filters")->value, "ignore junk");
    UNIT_STR(find_check(&c, "gtid_mode")->name, "");
    UNIT_STR(find_check(&c, "binlog_error_action")->name, "");
    before = c;
    setting_checks_begin(&c, dialect_of_greeting("10.11.19-MariaDB"), true, false);
    while (setting_checks_query(&c)) {
        setting_checks_answer(&c, E_TIMEOUT, nullptr);
    }
    UNIT_UINT(setting_checks_count(&c, GRADE_UNKNOWN), c.n);
    setting_checks_keep(&c, &before); /* checks without an answer keep their last result */
    UNIT_STR(find_check(&c, "filters")->value, "ignore junk");
    UNIT_STR(find_check(&c, "wait_point")->value, "AFTER_COMMIT");
}

/* ---- variables that describe the binlog ---- */

/* Stores what the answer changes in the replicated state. Returns the number of changes. */
static size_t store_variables(struct state *state, const char *answer)
{
    struct result r;
    struct record change;
    size_t at = 0, changes = 0;
    result_init(&r, 1 << 20);
    UNIT_INT(read_answer(answer, &r), 0);
    while (source_variables_changed(&state->records, &r, &at, &change)) {
        struct buf entry;
        struct state_effect effect;
        buf_init(&entry, ENTRY_MAX);
        entry_put_record(&entry, &change);
        UNIT_INT(state_apply(state, state->index + 1, entry.data, entry.len, &effect), 0);
        buf_free(&entry);
        changes++;
    }
    result_free(&r);
    return changes;
}

static const char *known(const struct state *state, enum source_variable id)
{
    const char *value = source_variable(&state->records, id);
    return value ? value : "(none)";
}

static void what_describes_the_binlog_is_kept(void)
{
    static const char first[] =
        "binlog_format\tROW\nbinlog_row_image\tFULL\nbinlog_row_value_options\t";
    static const char second[] = "binlog_format\tROW\nbinlog_row_image\tMINIMAL\nother\t1";
    struct state *state = state_new();
    UNIT_TRUE(!source_variables_known(&state->records));
    UNIT_UINT(store_variables(state, first), 3);
    UNIT_TRUE(source_variables_known(&state->records));
    UNIT_UINT(store_variables(state, first), 0);
    /* the variable exists, and is empty */
    UNIT_STR(known(state, SOURCE_VARIABLE_binlog_row_value_options), "");
    UNIT_STR(known(state, SOURCE_VARIABLE_binlog_row_metadata), "(none)");
    UNIT_UINT(store_variables(state, second), 2);
    UNIT_STR(known(state, SOURCE_VARIABLE_binlog_row_image), "MINIMAL");
    UNIT_STR(known(state, SOURCE_VARIABLE_binlog_row_value_options), "(none)");
    state_free(state);
}

/* ---- loss windows ---- */

static enum loss_step sample(struct loss *loss, bool on, uint64_t yes, uint64_t no, bool streaming,
                             uint64_t s, bool open, bool caught_up)
{
    struct loss_sample sample = {
        .counters = {.known = true, .on = on, .clients = 1, .yes_tx = yes, .no_tx = no},
        .streaming = streaming,
        .streaming_for = SECONDS(s),
        .open = open,
        .caught_up = caught_up};
    return loss_take(loss, &sample);
}

static void windows_begin_and_end(void)
{
    struct loss l = {};
    /* no protection has begun yet, so none can be lost */
    UNIT_INT(sample(&l, false, 0, 10, false, 0, false, false), LOSS_NONE);
    UNIT_INT(sample(&l, false, 0, 20, true, 9, false, false), LOSS_NONE);
    UNIT_INT(sample(&l, true, 1, 30, true, 10, false, false), LOSS_NONE);
    UNIT_TRUE(l.protected_once);
    UNIT_INT(sample(&l, true, 5, 30, true, 11, false, false), LOSS_NONE);
    /* semi-sync was off between the samples: two commits went without an ACK */
    UNIT_INT(sample(&l, true, 5, 32, true, 12, false, false), LOSS_BEGIN);
    UNIT_UINT(l.lost, 2);
    /* one more commit without an ACK */
    UNIT_INT(sample(&l, true, 5, 33, true, 13, true, true), LOSS_NONE);
    UNIT_INT(sample(&l, false, 5, 33, true, 14, true, true), LOSS_NONE);
    /* the cluster still lacks some transactions */
    UNIT_INT(sample(&l, true, 5, 33, true, 15, true, false), LOSS_NONE);
    UNIT_INT(sample(&l, true, 5, 33, false, 15, true, true), LOSS_NONE);
    UNIT_INT(sample(&l, true, 6, 33, true, 16, true, true), LOSS_END);
    UNIT_UINT(l.lost, 3);
}

static void status_off_is_a_window_too(void)
{
    struct loss l = {};
    UNIT_INT(sample(&l, true, 1, 0, true, 1, false, false), LOSS_NONE);
    /* we have only just connected */
    UNIT_INT(sample(&l, false, 1, 0, true, (int)duration_s(LOSS_GRACE) - 1, false, false),
             LOSS_NONE);
    /* we are not connected; the verdict reports that */
    UNIT_INT(sample(&l, false, 1, 0, false, 100, false, false), LOSS_NONE);
    UNIT_INT(sample(&l, false, 1, 0, true, duration_s(LOSS_GRACE), false, false), LOSS_BEGIN);
    UNIT_UINT(l.lost, 0);
}

/* A new source may lose its semi-sync before the first sample. A read-only one commits nothing. */
static void a_source_that_should_be_protected_is_watched_at_once(void)
{
    struct loss loss = {};
    struct loss_sample s = {
        .counters = {.known = true}, .streaming = true, .streaming_for = LOSS_GRACE};
    UNIT_INT(loss_take(&loss, &s), LOSS_NONE);
    s.expected = s.read_only = true;
    UNIT_INT(loss_take(&loss, &s), LOSS_NONE);
    s.read_only = false;
    UNIT_INT(loss_take(&loss, &s), LOSS_BEGIN);
}

/* A MariaDB source starts with semi-sync off, and it is switched on again before the next sample.
 * Its counters do not include the commits in between. So the node must notice them itself
 * (`unprotected`). */
static void what_came_while_semi_sync_was_off_is_a_window(void)
{
    struct loss l = {};
    struct loss_sample s = {
        .counters = {.known = true, .on = true}, .unprotected = true, .streaming = true};
    UNIT_INT(loss_take(&l, &s), LOSS_NONE); /* no protection has begun yet */
    s.streaming = false;
    /* while we catch up, we do not know whether commits wait for ACKs */
    UNIT_INT(loss_take(&l, &s), LOSS_NONE);
    s.streaming = true;
    UNIT_INT(loss_take(&l, &s), LOSS_BEGIN);
    s.open = s.caught_up = true;
    UNIT_INT(loss_take(&l, &s), LOSS_END);
}

/* Two commits stop waiting for their ACKs before the barrier is proven. */
static struct loss_sample lapse_before_the_proof(struct loss *l)
{
    struct loss_sample s = {
        .counters = {.known = true, .on = true}, .streaming = true, .awaits_proof = true};
    UNIT_INT(loss_take(l, &s), LOSS_NONE);
    s.counters.no_tx = 2;
    UNIT_INT(loss_take(l, &s), LOSS_UNDECIDED);
    UNIT_UINT(loss_record(l, "db1:3306").counters.no_tx, 0);
    return s;
}

static void a_proof_covers_the_lapse_before_it(void)
{
    struct loss l = {};
    struct loss_sample s = lapse_before_the_proof(&l);
    s.awaits_proof = false;
    s.has_barrier = true;
    UNIT_INT(loss_take(&l, &s), LOSS_NONE);
    s.has_barrier = false;
    UNIT_INT(loss_take(&l, &s), LOSS_NONE);
}

static void a_lapse_is_a_window_if_the_proof_fails(void)
{
    struct loss l = {};
    struct loss_sample s = lapse_before_the_proof(&l);
    s.awaits_proof = false;
    UNIT_INT(loss_take(&l, &s), LOSS_BEGIN);
    UNIT_UINT(l.lost, 2);
}

static void a_lapse_is_a_window_if_the_proof_is_overdue(void)
{
    struct loss l = {};
    struct loss_sample s = {.counters = {.known = true},
                            .streaming = true,
                            .streaming_for = LOSS_GRACE,
                            .expected = true,
                            .awaits_proof = true};
    for (int i = 0; i < (int)duration_s(BARRIER_PROOF_TIME); i++) {
        UNIT_INT(loss_take(&l, &s), LOSS_UNDECIDED);
        s.counters.on = true; /* only the first sample has shown the lapse */
    }
    UNIT_INT(loss_take(&l, &s), LOSS_BEGIN);
}

static void expect_loss_text(const char *from, const char *to, enum flavour flavour, uint64_t lost,
                             const char *expected)
{
    char text[512];
    struct gtid_set *set = gtid_set_new(flavour);
    UNIT_INT(gtid_set_parse(set, to, strlen(to), nullptr), 0);
    loss_text(text, sizeof text, from, set, lost);
    UNIT_STR(text, expected);
    gtid_set_free(set);
}

#define UUID "6bf3aab4-e598-11f1-bad8-02fc00000001"

static void an_alarm_names_what_was_not_protected(void)
{
    char text[512];
    expect_loss_text(UUID ":1-7", UUID ":1-10", FLAVOUR_MYSQL, 0,
                     "up to 3 transactions committed without protection: " UUID ":8-10");
    expect_loss_text(UUID ":1-7", UUID ":1-10", FLAVOUR_MYSQL, 1,
                     "up to 3 transactions committed without protection: " UUID ":8-10");
    expect_loss_text(UUID ":1-7", UUID ":1-10", FLAVOUR_MYSQL, 3,
                     "3 transactions committed without protection: " UUID ":8-10");
    expect_loss_text("0-1-7", "0-1-9", FLAVOUR_MARIADB, 0,
                     "up to 2 transactions committed without protection: 0-1-8 to 0-1-9");
    expect_loss_text("0-1-7", "0-1-7", FLAVOUR_MARIADB, 0,
                     "semi-sync was off; no transaction committed meanwhile");
    loss_text(text, sizeof text, "bin.1:44", nullptr, 2);
    UNIT_STR(text, "2 transactions committed without protection");
}

static void an_alarm_names_them_although_there_are_500_uuids(void)
{
    char from[512];
    LOCAL_BUF(all, 1 << 20);
    LOCAL_GTIDS(held) = gtid_set_new(FLAVOUR_MYSQL);
    for (unsigned i = 1; i < 500; i++) {
        buf_printf(&all, "%08x-1111-1111-1111-111111111111:1-9,", i);
    }
    buf_str(&all, UUID ":1-7");
    UNIT_INT(gtid_set_parse(held, buf_cstr(&all), all.len, nullptr), 0);
    loss_print_held(from, sizeof from, held, UUID);
    buf_str(&all, ":8-10");
    expect_loss_text(from, buf_cstr(&all), FLAVOUR_MYSQL, 3,
                     "3 transactions committed without protection: " UUID ":8-10");
    expect_loss_text(from, buf_cstr(&all), FLAVOUR_MYSQL, 4,
                     "4 transactions committed without protection");
}

static void a_restarted_source_counts_from_zero(void)
{
    struct loss l = {};
    UNIT_INT(sample(&l, true, 100, 50, true, 1, false, false), LOSS_NONE);
    UNIT_INT(sample(&l, true, 2, 0, true, 1, false, false), LOSS_NONE);
    /* it was restarted again, and four commits went without an ACK */
    UNIT_INT(sample(&l, true, 1, 4, true, 1, false, false), LOSS_BEGIN);
    UNIT_UINT(l.lost, 4);
}

static void the_next_leader_goes_on(void)
{
    struct loss l = {.protected_once = true, .no_tx = 7, .yes_tx = 9}, m;
    struct records records = {};
    struct record counters = loss_record(&l, "db1:3306");
    UNIT_TRUE(!loss_stored(&records, "db1:3306").protected_once);
    UNIT_TRUE(!loss_stored(&records, "").protected_once);
    records_set(&records, &counters);
    m = loss_stored(&records, "db1:3306");
    UNIT_TRUE(m.protected_once && m.no_tx == 7 && m.yes_tx == 9);
    /* a commit went without an ACK while there was no leader */
    UNIT_INT(sample(&m, true, 20, 8, false, 0, false, false), LOSS_BEGIN);
    UNIT_TRUE(!loss_stored(&records, "db2:3306").protected_once);
    records_free(&records);
}

/* ---- the verdict ---- */

/* Returns the command of the problem of this kind; "": it has none; NULL: there is no such problem.
 */
static const char *advice_for(const struct verdict_facts *facts, enum problem_kind kind)
{
    static char command[256];
    LOCAL_PROBLEMS(list);
    verdict_find_problems(facts, &list);
    for (const struct problem *p = list.first; p; p = p->next) {
        UNIT_TRUE(p->action[0]);
        if (p->kind == kind) {
            snprintf(command, sizeof command, "%s", p->command ? p->command : "");
            return command;
        }
    }
    return nullptr;
}

static void the_verdict_says_why(void)
{
    struct state *state = state_new();
    struct source_status link = {
        .phase = SOURCE_STREAMING, .semi_sync = true, .address = "db1:3306"};
    struct setting_checks checks = {.n = 1,
                                    .results = {{.id = CHECK_wait_point,
                                                 .name = "wait_point",
                                                 .state = GRADE_OK,
                                                 .wanted = "AFTER_SYNC"}}};
    struct monitor_report report = {.checks = &checks, .counters = {.known = true, .on = true}};
    struct verdict_facts facts = {
        .voters = 3, .self = 1, .leader = 1, .state = state, .source = &link, .report = &report};
    char reason[1024];
    state->has_source = true;
    state->source = (struct source_settings){.host = "db1", .port = 3306, .running = true};
    UNIT_TRUE(verdict(&facts, reason, sizeof reason));
    UNIT_STR(reason, "");
    report.counters.on = false;
    UNIT_TRUE(!verdict(&facts, reason, sizeof reason));
    UNIT_STR(reason, "the source db1:3306 commits without waiting (its semi-sync status is OFF)");
    report.counters.on = true;
    checks.results[0].state = GRADE_WARN;
    UNIT_TRUE(verdict(&facts, reason, sizeof reason));
    report.unseen_for = SECONDS(10);
    UNIT_TRUE(!verdict(&facts, reason, sizeof reason));
    UNIT_STR(reason, "the source's settings can no longer be checked");
    report.unseen_for = DURATION_ZERO;
    checks.results[0].state = GRADE_UNKNOWN;
    UNIT_TRUE(!verdict(&facts, reason, sizeof reason));
    UNIT_STR(advice_for(&facts, PROBLEM_settings_unchecked), "");
    checks.results[0].state = GRADE_CRITICAL;
    snprintf(checks.results[0].value, sizeof checks.results[0].value, "AFTER_COMMIT");
    facts.voters = 1;
    UNIT_TRUE(!verdict(&facts, reason, sizeof reason));
    UNIT_STR(reason,
             "one voter, no redundancy; the source's wait_point is AFTER_COMMIT, not AFTER_SYNC");
    checks.n = 0;
    facts.voters = 3;
    UNIT_TRUE(!verdict(&facts, reason, sizeof reason));
    UNIT_STR(reason, "the source's settings have not been checked yet");
    checks.n = 1;
    checks.results[0].state = GRADE_OK;
    link.semi_sync = false;
    link.catching_up = true;
    link.behind = 123;
    report.catch_up_time = SECONDS(4);
    UNIT_TRUE(!verdict(&facts, reason, sizeof reason));
    UNIT_STR(reason, "catching up: the lag is 123 bytes, about 4 s");
    report.hanging_for = SECONDS(12);
    UNIT_TRUE(!verdict(&facts, reason, sizeof reason));
    UNIT_STR(
        reason,
        "catching up: the lag is 123 bytes, about 4 s; commits on db1:3306 have been waiting for 12 s, and no semi-sync replica acknowledges them");
    UNIT_STR(advice_for(&facts, PROBLEM_commits_waiting), "holdfast source release --db-user USER");
    report.hanging_for = DURATION_ZERO;
    UNIT_TRUE(!advice_for(&facts, PROBLEM_commits_waiting));
    link.catching_up = false;
    /* semi-sync was switched on after the link had connected: commits wait, but we have not
     * registered for ACKs */
    UNIT_TRUE(!verdict(&facts, reason, sizeof reason));
    UNIT_STR(reason,
             "the source db1:3306 waits for ACKs, and the cluster has not registered for them yet");
    link.registered = true;
    UNIT_TRUE(verdict(&facts, reason, sizeof reason));
    report.counters.on = false;
    UNIT_TRUE(!verdict(&facts, reason, sizeof reason));
    UNIT_STR(reason, "the source db1:3306 does not wait for ACKs (semi-sync is off)");
    UNIT_STR(advice_for(&facts, PROBLEM_semi_sync_off),
             "holdfast source protect db1:3306 --db-user USER");
    /* the kind comes from the error's number, whatever its text says */
    struct source_status broken = {
        .phase = SOURCE_WAITING, .error = "Access denied", .error_code = 2003};
    facts.source = &broken;
    UNIT_TRUE(advice_for(&facts, PROBLEM_source_unreachable));
    broken.error_code = 1045;
    UNIT_STR(advice_for(&facts, PROBLEM_source_login_refused), "holdfast source set password=-");
    broken.error_code = 2013;
    UNIT_STR(advice_for(&facts, PROBLEM_source_disconnected), "");
    facts.source = &link;
    link.catching_up = true;
    char small[20];
    UNIT_TRUE(!verdict(&facts, small, sizeof small)); /* the text is cut to fit the buffer */
    UNIT_STR(small, "catching up: the la");
    state_free(state);
}

/* ---- the client ---- */

constexpr int PORT = 3306;

struct fake { /* the server, with one connection */
    struct env_listener *listener;
    struct env_stream *stream;
    struct wire *wire;
    struct server_auth *auth;
    bool in;
    unsigned quits;
};

struct client_run {
    struct fake fake;
    struct client *client;
    const char *password;
    struct account_secret secret;
    unsigned readies, answers, failures;
    char why[200];
    uint16_t code;
    bool hang, close, stop_in_answer;
    bool server_gone, client_gone;
    struct sim_process *server_process, *client_process;
};

static int find_account(void *arg, const char *user, struct account_secret *out)
{
    struct client_run *t = arg;
    *out = t->secret;
    return strcmp(user, "hf") ? E_NOTFOUND : 0;
}

static void fake_drop(struct fake *f)
{
    if (f->stream) {
        env_stream_close(f->stream);
        f->stream = nullptr;
        server_auth_free(f->auth);
        wire_free(f->wire);
        f->in = false;
    }
}

static void fake_send(struct fake *f)
{
    struct buf *out = wire_output(f->wire);
    if (out->len) {
        env_stream_write(f->stream, out);
    }
}

static void fake_packet(struct client_run *t, const struct packet *p)
{
    struct fake *f = &t->fake;
    struct errmsg em;
    const char *text;
    size_t n;
    if (!f->in) {
        int rv = server_auth_packet(f->auth, f->wire, p, &em);
        if (rv == SERVER_AUTH_DONE) {
            f->in = true;
            wire_seq_reset(f->wire);
        }
        return;
    }
    if (packet_kind(p) == COM_QUIT) {
        f->quits++;
        return;
    }
    CHECK(!command_query(p, server_auth_result(f->auth)->caps, &text, &n, &em));
    if (!t->hang) {
        put_answer(f->wire, server_auth_result(f->auth)->caps, n > 6 ? "!1193" : "42");
    }
    wire_seq_reset(f->wire);
}

static void fake_readable(void *owner, const uint8_t *data, size_t n)
{
    struct client_run *t = owner;
    struct packet p;
    struct errmsg em;
    if (wire_feed(t->fake.wire, data, n, &em) == 0) {
        while (wire_next(t->fake.wire, &p, &em) == 1) {
            fake_packet(t, &p);
        }
    }
    fake_send(&t->fake);
    if (t->close && t->fake.in) {
        fake_drop(&t->fake);
    }
}

static void fake_closed(void *owner, int, const char *)
{
    struct client_run *t = owner;
    fake_drop(&t->fake);
}

static const struct env_stream_handler fake_handler = {.readable = fake_readable,
                                                       .closed = fake_closed};

static void fake_accepted(void *owner, struct env_socket *socket)
{
    struct client_run *t = owner;
    struct fake *f = &t->fake;
    struct server_auth_opts opts = {.version = "9.7.4",
                                    .thread_id = 1,
                                    .plugin = AUTH_SHA2,
                                    .peer_host = "h",
                                    .lookup = find_account,
                                    .lookup_arg = t};
    fake_drop(f);
    f->wire = wire_new(1 << 20);
    memset(opts.salt, 'x', sizeof opts.salt);
    f->auth = server_auth_new(&opts);
    CHECK(!env_attach(sim_process_env(t->server_process), socket, &fake_handler, t, &f->stream));
    CHECK(!server_auth_start(f->auth, f->wire));
    fake_send(f);
}

static void server_start(struct sim_process *process, struct env *env, void *arg)
{
    struct client_run *t = arg;
    struct env_addr addr = {.host = "db1", .port = PORT};
    struct errmsg em;
    t->server_process = process;
    CHECK(!env_listen(env, &addr, fake_accepted, t, &t->fake.listener, &em));
}

static void server_stop(struct sim_process *process, void *arg)
{
    struct client_run *t = arg;
    fake_drop(&t->fake);
    env_listener_close(t->fake.listener);
    sim_exit(process);
}

static void client_run_answer(void *owner, int status, const struct result *r)
{
    struct client_run *t = owner;
    t->answers++;
    if (t->answers == 1) {
        UNIT_INT(status, 0);
        UNIT_STR(result_value(r, 0, 0, nullptr), "42");
        if (t->stop_in_answer) {
            client_free(&t->client);
            return;
        }
        client_query(t->client, "SELECT @@nosuch", SECONDS(2), client_run_answer);
    } else {
        UNIT_INT(status, E_PEER);
        UNIT_UINT(r->code, 1193);
        client_free(&t->client); /* tells the server that it leaves (COM_QUIT) */
    }
}

static void client_run_ready(void *owner)
{
    struct client_run *t = owner;
    t->readies++;
    UNIT_TRUE(client_idle(t->client));
    UNIT_STR(client_server(t->client)->version, "9.7.4");
    client_query(t->client, "DO 1", SECONDS(2), client_run_answer);
}

static void client_run_failed(void *owner, uint16_t code, const char *why)
{
    struct client_run *t = owner;
    t->failures++;
    t->code = code;
    snprintf(t->why, sizeof t->why, "%s", why);
    client_free(&t->client);
}

static const struct client_handler client_run_handler = {.ready = client_run_ready,
                                                         .failed = client_run_failed};

static const struct seal_key no_key;

static void client_start(struct sim_process *process, struct env *env, void *arg)
{
    struct client_run *t = arg;
    struct source_settings set = {.user = "hf", .port = PORT, .ssl_mode = "disabled"};
    struct env_addr addr = {.host = "db1", .port = PORT};
    t->client_process = process;
    snprintf(set.password, sizeof set.password, "%s", t->password);
    snprintf(set.compression, sizeof set.compression, "none");
    t->client = client_open_with(env, &set, &no_key, &(struct key_trust){.rule = TRUST_PINNED},
                                 &addr, 0, &client_run_handler, t);
}

static void client_stop(struct sim_process *process, void *arg)
{
    struct client_run *t = arg;
    client_end(&t->client);
    sim_exit(process);
}

static const struct sim_program server_program = {server_start, server_stop, nullptr},
                                client_program = {client_start, client_stop, nullptr};

static void run_client(struct client_run *t, bool with_server)
{
    struct sim *sim = sim_new(unit_seed());
    struct sim_host *db = sim_host_new(sim, "db1"), *node = sim_host_new(sim, "node");
    account_secret_set(&t->secret, "geheim", 6);
    if (with_server) {
        sim_start(db, &server_program, t);
        sim_run(sim, SECONDS(1));
    }
    sim_start(node, &client_program, t);
    sim_run(sim, SECONDS(30));
    sim_stop(node);
    sim_run(sim, SECONDS(1));
    if (with_server) {
        sim_stop(db);
        sim_run(sim, SECONDS(1));
    }
    sim_free(sim);
}

static void the_client_asks(void)
{
    struct client_run t = {.password = "geheim"};
    run_client(&t, true);
    UNIT_UINT(t.readies, 1);
    UNIT_UINT(t.answers, 2);
    UNIT_UINT(t.failures, 0);
    UNIT_UINT(t.fake.quits, 1);
}

static void what_goes_wrong_is_said_once(void)
{
    struct client_run wrong = {.password = "falsch"}, nobody = {.password = "geheim"},
                      hangs = {.password = "geheim", .hang = true},
                      ends = {.password = "geheim", .close = true},
                      freed = {.password = "geheim", .stop_in_answer = true};
    run_client(&wrong, true);
    UNIT_UINT(wrong.failures, 1);
    UNIT_UINT(wrong.code, 1045);
    UNIT_TRUE(strstr(wrong.why, "login as 'hf' failed: ") == wrong.why);
    run_client(&nobody, false);
    UNIT_UINT(nobody.failures, 1);
    UNIT_UINT(nobody.code, 2003);
    run_client(&hangs, true);
    UNIT_UINT(hangs.readies, 1);
    UNIT_UINT(hangs.failures, 1);
    UNIT_STR(hangs.why, "a statement timed out");
    run_client(&ends, true);
    UNIT_UINT(ends.failures, 1);
    UNIT_UINT(ends.code, 2013);
    run_client(&freed, true);
    UNIT_UINT(freed.answers, 1);
    UNIT_UINT(freed.failures, 0);
}

/* ---- errant transactions ---- */

#define UUID_A "aaaaaaaa-0000-0000-0000-000000000000"
#define UUID_B "bbbbbbbb-0000-0000-0000-000000000000"
#define UUID_C "cccccccc-0000-0000-0000-000000000000"
#define UUID_D "dddddddd-0000-0000-0000-000000000000"

/* The replica has read from the source itself, and is ahead of the cluster. What the source has is
 * not errant. A is the source. C and D were sources before it, and rewinds have cut C:4 and D:1. */
static void only_what_nobody_else_has_is_errant(void)
{
    static const struct {
        const char *set, *uuid, *errant;
        bool refused;
    } cases[] = {
        {UUID_A ":5-6", "", "", false},
        {UUID_A ":5-8", "", UUID_A ":7-8", true},
        {UUID_A ":5-6," UUID_B ":1-2", "", "", false}, /* of a server that we know nothing of */
        {UUID_A ":5-6," UUID_B ":1-2", UUID_B, UUID_B ":1-2", false},
        {UUID_C ":9", UUID_C, UUID_C ":9", false}, /* a FLUSH on a former source */
        {UUID_C ":4", "", UUID_C ":4", true},
        {UUID_D ":1", "", UUID_D ":1", true},
    };
    static const char all_held[] = UUID_A ":1-4," UUID_C ":1-3";
    LOCAL_GTIDS(has) = gtid_set_new(FLAVOUR_MYSQL);
    LOCAL_GTIDS(held) = gtid_set_new(FLAVOUR_MYSQL);
    UNIT_INT(gtid_set_parse(has, UUID_A ":1-6", strlen(UUID_A ":1-6"), nullptr), 0);
    UNIT_INT(gtid_set_parse(held, all_held, strlen(all_held), nullptr), 0);
    const struct judge_facts facts = {
        .has = has, .held = held, .source_uuid = UUID_A, .cuts = UUID_C ":4," UUID_D ":1"};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct judge_case what = {.set = gtid_set_new(FLAVOUR_MYSQL)};
        bool refused;
        snprintf(what.uuid, sizeof what.uuid, "%s", cases[i].uuid);
        UNIT_INT(gtid_set_parse(what.set, cases[i].set, strlen(cases[i].set), nullptr), 0);
        LOCAL_GTIDS(errant) = judge_errant(&what, &facts, &refused);
        LOCAL_BUF(text, 1 << 16);
        gtid_set_print(errant, &text);
        UNIT_STR(buf_cstr(&text), cases[i].errant);
        UNIT_TRUE(refused == cases[i].refused);
        gtid_set_free(what.set);
    }
}

static struct gtid_set *mariadb_gtids(const char *text)
{
    struct gtid_set *set = gtid_set_new(FLAVOUR_MARIADB);
    UNIT_INT(gtid_set_parse(set, text, strlen(text), nullptr), 0);
    return set;
}

/* Domain 1 is in the source's gtid_slave_pos, but not in its binlog. After a source change it
 * belongs to the former source, so an unknown GTID in it is errant. Without a source change the
 * source must have deleted the domain, and it accepts any position there. */
static void an_unlogged_domain_counts_only_after_a_source_change(void)
{
    LOCAL_GTIDS(has) = mariadb_gtids("0-1-5");
    LOCAL_GTIDS(applied) = mariadb_gtids("1-7-3");
    LOCAL_GTIDS(held) = mariadb_gtids("0-1-5,1-7-3");
    LOCAL_GTIDS(position) = mariadb_gtids("1-9-4");
    for (int eras = 1; eras <= 2; eras++) {
        const struct judge_facts facts = {.has = has,
                                          .applied = applied,
                                          .held = held,
                                          .source_uuid = "",
                                          .cuts = "",
                                          .has_older_eras = eras > 1};
        bool refused;
        gtid_set_free(judge_errant(&(struct judge_case){.set = position}, &facts, &refused));
        UNIT_TRUE(refused == (eras > 1));
    }
}

/* ---- how far a replica is behind ---- */

static struct instant clock_now;
static struct env_timer *second;

static struct instant tell_now(struct env *)
{
    return clock_now;
}

static void keep_timer(struct env_timer *timer)
{
    second = timer;
}

static void start_timer(struct env_timer *, struct duration)
{
}

/* The log grows by 100 bytes each second for two days. */
static void a_replica_can_be_days_behind(void)
{
    constexpr int DAYS_S = 2 * 86400;
    static const struct env_ops ops = {.now = tell_now,
                                       .timer_open = keep_timer,
                                       .timer_start = start_timer,
                                       .timer_close = keep_timer};
    struct env env = {.ops = &ops};
    struct cluster cluster = {.state = state_new()};
    struct filelist *none = filelist_new();
    filelist_unref(cluster.state->files);
    cluster.state->files = filelist_add(none, 0, 0, 1, "bin.000001", nullptr);
    cluster.state->file = (struct state_file){.era = 1, .name = "bin.000001"};
    struct lag *lag = lag_new(&env, &cluster);
    for (int i = 0; i < DAYS_S; i++) {
        clock_now = time_add(clock_now, SECONDS(1));
        cluster.state->boundary += 100;
        second->fired(second);
    }
    static const uint64_t behind[] = {1, 10, 1800, 5 * 3600, DAYS_S - 3600};
    for (size_t i = 0; i < sizeof behind / sizeof *behind; i++) {
        uint64_t found = lag_seconds(lag, behind[i] * 100), off = behind[i] / 100 + 1;
        UNIT_TRUE(found + off >= behind[i] && found <= behind[i] + off);
    }
    lag_free(lag);
    filelist_unref(none);
    state_free(cluster.state);
}

static void a_denied_privilege_is_not_granted(void)
{
    struct result r;
    result_init(&r, 1 << 20);
    read_answer("GRANT ALL PRIVILEGES ON *.* TO `a`@`%`\nDENY RELOAD ON *.* TO `a`@`%`\n"
                "DENY INSERT, SELECT (`pay`, `bonus`) ON `hr`.`staff` TO `a`@`%`\n"
                "REVOKE TRIGGER ON `crm`.* FROM `a`@`%`",
                &r);
    UNIT_TRUE(grants_allow(&r, "SELECT", "*.*") && !grants_allow(&r, "RELOAD", "*.*"));
    UNIT_TRUE(grants_withhold(&r, "SELECT", "") && grants_withhold(&r, "TRIGGER", "`crm`"));
    UNIT_TRUE(!grants_withhold(&r, "TRIGGER", "`hr`") && !grants_withhold(&r, "UPDATE", ""));
    result_free(&r);
}

static void a_privilege_to_write_is_found(void)
{
    static const char *const cases[][2] = {
        {"GRANT SELECT, RELOAD, SHOW DATABASES, REPLICATION SLAVE ON *.* TO `a`@`%`", ""},
        {"GRANT `r`@`%` TO `a`@`%`\nREVOKE INSERT ON `d`.* FROM `a`@`%`", ""},
        {"GRANT SELECT (`x`, `y), INSERT (z`) ON `d`.`t` TO `a`@`%`", ""},
        {"GRANT SELECT (`) ON `), UPDATE (`y`) ON `d`.`t` TO `a`@`%`", "UPDATE"},
        {"GRANT USAGE ON *.* TO `a`@`%`\nGRANT ALL PRIVILEGES ON `d`.* TO `a`@`%`",
         "ALL PRIVILEGES"},
        {"GRANT FLUSH_TABLES,CONNECTION_ADMIN ON *.* TO `a`@`%`", "CONNECTION_ADMIN"},
        {"GRANT SELECT ON *.* TO `a`@`%` WITH GRANT OPTION", "GRANT OPTION"},
        {"GRANT EXECUTE ON FUNCTION `d`.`f` TO `a`@`%`", "EXECUTE"}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct result r;
        char name[32] = "";
        result_init(&r, 1 << 20);
        read_answer(cases[i][0], &r);
        UNIT_INT(grants_find_writing(&r, name, sizeof name), cases[i][1][0] != 0);
        UNIT_STR(name, cases[i][1]);
        result_free(&r);
    }
}

UNIT_MAIN("monitor", UNIT_TEST(a_denied_privilege_is_not_granted),
          UNIT_TEST(a_privilege_to_write_is_found), UNIT_TEST(a_replica_can_be_days_behind),
          UNIT_TEST(a_good_mysql_is_ok), UNIT_TEST(everything_wrong_is_seen),
          UNIT_TEST(two_clusters_are_fine_with_two_acks),
          UNIT_TEST(own_connections_are_nobody_else), UNIT_TEST(an_old_plugin_has_other_names),
          UNIT_TEST(a_relaxed_source_has_to_write_its_redo_log),
          UNIT_TEST(no_plugin_has_to_be_installed), UNIT_TEST(mariadb_is_asked_in_its_own_words),
          UNIT_TEST(what_describes_the_binlog_is_kept), UNIT_TEST(windows_begin_and_end),
          UNIT_TEST(status_off_is_a_window_too),
          UNIT_TEST(a_source_that_should_be_protected_is_watched_at_once),
          UNIT_TEST(what_came_while_semi_sync_was_off_is_a_window),
          UNIT_TEST(a_proof_covers_the_lapse_before_it),
          UNIT_TEST(a_lapse_is_a_window_if_the_proof_fails),
          UNIT_TEST(a_lapse_is_a_window_if_the_proof_is_overdue),
          UNIT_TEST(an_alarm_names_what_was_not_protected),
          UNIT_TEST(an_alarm_names_them_although_there_are_500_uuids),
          UNIT_TEST(a_restarted_source_counts_from_zero), UNIT_TEST(the_next_leader_goes_on),
          UNIT_TEST(the_verdict_says_why), UNIT_TEST(the_client_asks),
          UNIT_TEST(what_goes_wrong_is_said_once), UNIT_TEST(only_what_nobody_else_has_is_errant),
          UNIT_TEST(an_unlogged_domain_counts_only_after_a_source_change))
