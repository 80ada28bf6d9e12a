/* pair.c: the sessions of a comparison on the source and the replica. This file limits what a
 * comparison can cost their clients: it enforces the rate limit, cancels reads that others wait
 * for, and takes the only locks.
 *
 * Replication is never stopped, because nothing would restart it if this process died. Locks and
 * snapshots end with their session, and the server ends a session that holds one and stays idle. */
#include "tools/rows/verify/compare_impl.h"

#include "protocol/base/check.h"
#include "tools/common/mysqld/missing_rows.h"
#include "tools/common/mysqld/replication.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

constexpr int CATCH_UP_S = 3600;
constexpr int WATCH_MS = 500;       /* between two checks whether a read holds up other sessions */
constexpr int LOCK_MS = 200;        /* to get a lock; clients may queue up behind the request */
constexpr int HOLD_MS = 500;        /* for the replica to catch up while a lock is held */
constexpr int LOCK_IDLE_S = 2;      /* wait_timeout of a session with a lock */
constexpr int SNAPSHOT_IDLE_S = 10; /* and of one with a snapshot */
constexpr int LAG_S = 1; /* a pass that waits longer for its replica lets the others read */
constexpr int POLL_MS = 2;
constexpr int REST_MS = 100;

static unsigned long pair_session_id(struct run *r, struct server *s)
{
    return strtoul(server_value(r, s, "SELECT CONNECTION_ID()"), nullptr, 10);
}

static bool pair_set_up_session(struct run *r, struct server *s)
{
    server_ask(r, s, "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ");
    if (s->dialect.has_invisible_primary_keys) {
        server_ask(r, s, "SET SESSION show_gipk_in_create_table_and_information_schema = ON");
    }
    return server_ask(r, s,
                      "SET SESSION sql_mode = 'ALLOW_INVALID_DATES'"); /* a key may have one */
}

bool pair_open(struct comparison *c, struct run *r, struct server *replica, struct pass *pass)
{
    *c = (struct comparison){.r = r,
                             .pass = pass,
                             .servers = {&c->source, replica},
                             .answers = {rows_new(), rows_new()},
                             .checked_at = clock_seconds()};
    if (replica->delay) {
        return run_fail(r, ERROR_replica_delayed,
                        "%s replicates with a delay, so it cannot be compared with the source",
                        replica->name);
    }
    if (server_open(r, &c->source, run_status(r, STATUS_source)) &&
        c->source.server_id == replica->server_id) {
        return run_fail(r, ERROR_is_source, "%s is the source", replica->name);
    }
    /* When a MEMORY table is first opened after a start, the server logs that it is empty now. That
     * would be an errant transaction. */
    server_ask(r, replica, "SET SESSION sql_log_bin = OFF");
    for (enum side side = SOURCE; side < SIDES; side++) {
        pair_set_up_session(r, c->servers[side]);
        c->sessions[side] = pair_session_id(r, c->servers[side]);
    }
    if (c->source.dialect.caches_table_sizes) {
        server_ask(r, &c->source, "SET SESSION information_schema_stats_expiry = 0");
    }
    return pair_check_source(c);
}

void pair_close(struct comparison *c)
{
    pair_release(c);
    server_close(&c->source);
    server_close(&c->locker);
    for (enum side side = SOURCE; side < SIDES; side++) {
        server_close(&c->watchers[side]);
        result_free(&c->answers[side]);
    }
}

bool pair_check_source(struct comparison *c)
{
    struct run *r = c->r;
    if (!run_ok(r)) {
        return false;
    }
    c->checked_at = clock_seconds();
    if (run_read_changes(r) && run_check_no_change(r) && run_read_status(r) &&
        !server_is_source(r, &c->source)) {
        run_fail(r, ERROR_role_changed, "%s is no longer the source", c->source.name);
    }
    r->failure.number = 0; /* not an error about a table: see pass_run_steps */
    return run_ok(r);
}

/* Called while waiting. `busy` has the sides whose session is running a statement. */
static bool pair_tick(struct comparison *c, unsigned busy)
{
    double now = clock_seconds();
    if (!c->is_locked && now - c->checked_at >= 1) {
        c->checked_at = now;
        if (run_ok(c->r) && scan_check_is_due(c->pass->member, c->source.server_id, now) &&
            !pair_check_source(c)) {
            scan_doubt_source(c->pass->member);
        }
        for (enum side side = SOURCE; c->in_snapshot && side < SIDES; side++) {
            if (!(busy & 1u << side)) {
                server_ask(c->r, c->servers[side], "DO 1");
            }
        }
    }
    return run_check_interrupt(c->r);
}

/* Sleeps for about `seconds`, or for a moment if that is not known, and then calls pair_tick. */
static bool pair_pause(struct comparison *c, double seconds, double waiting_since)
{
    double ms = seconds > 0 ? seconds * 1000 + 1 : (clock_seconds() - waiting_since) * 1000 / 4;
    clock_sleep(ms < 1 ? 1 : ms < REST_MS ? (int)ms : REST_MS);
    return pair_tick(c, 0);
}

/* Waits until the rate allows a long read, and no other replica's pass is running one. */
static void pair_take_source(struct comparison *c)
{
    double began = clock_seconds(), pause_s;
    while (!scan_take_source(c->pass->member, clock_seconds(), &pause_s) &&
           pair_pause(c, pause_s, began)) {
    }
}

/* ---- reading ---- */

/* A second session on a server, which watches and cancels the statements of the first. */
static struct server *pair_watcher(struct comparison *c, enum side side)
{
    struct server *watcher = &c->watchers[side];
    if (!watcher->conn && server_connect(c->r, watcher, c->servers[side]->name)) {
        server_limit_lock_waits(c->r, watcher, 1);
    }
    return watcher;
}

/* Ends a statement that is still running. The server would continue it for a closed connection. */
static void pair_cancel(struct comparison *c, enum side side, struct server *s)
{
    struct run *r = c->r;
    struct cleanup cleanup = run_cleanup_begin(r);
    server_ask(r, pair_watcher(c, side), "KILL QUERY %lu",
               s == &c->locker ? c->locker_session : c->sessions[side]);
    struct attempt attempt = run_attempt(r);
    if (!server_poll(r, s, run_ok(r) ? r->node->timeout * 1000 : 0, &c->answers[side])) {
        conn_close(s->conn);
        s->conn = nullptr;
    }
    run_recover(r, attempt, nullptr);
    run_cleanup_end(r, &cleanup);
}

static void pair_end_snapshot(struct comparison *c, enum side side)
{
    if (c->in_snapshot) {
        struct cleanup cleanup = run_cleanup_begin(c->r);
        server_ask(c->r, c->servers[side], "ROLLBACK");
        server_ask(c->r, c->servers[side], "SET SESSION wait_timeout = %d", SERVER_IDLE_S);
        run_cleanup_end(c->r, &cleanup);
    }
}

/* DDL waits for our read, and all other users of the table queue up behind the DDL. The watcher's
 * statement joins that queue, and then fails. It also notices a server that no longer answers. */
static void pair_check_others(struct comparison *c, const struct table *t, unsigned sides)
{
    for (enum side side = SOURCE; side < SIDES; side++) {
        if (sides & 1u << side) {
            server_ask(c->r, pair_watcher(c, side), "SELECT NOW() FROM %s LIMIT 0",
                       t && !t->may_block_writers ? t->quoted : "DUAL");
        }
    }
}

/* Errors for a corrupt or crashed table, a failed read, and a missing tablespace or engine. */
static bool pair_is_damage(unsigned code)
{
    static const unsigned codes[] = {126,  127,  144,  145,  1017, 1024, 1030, 1033, 1034,
                                     1194, 1195, 1286, 1296, 1712, 1812, 1814, 1877, 1932};
    for (size_t i = 0; i < sizeof codes / sizeof *codes; i++) {
        if (code == codes[i]) {
            return true;
        }
    }
    return false;
}

/* Other passes need the answer and the source at once, however slow our replica is. */
static void pair_end_source_read(struct comparison *c, bool is_shared, double began)
{
    struct scan_member *member = c->pass->member;
    double now = clock_seconds();
    c->read_s = now - began;
    if (is_shared && run_ok(c->r)) {
        scan_give_answer(member, &c->answers[SOURCE], c->read_s);
    }
    if (is_shared) {
        scan_add_work(member, c->read_s, now);
    } else if (!c->is_locked) { /* see pair_unlock */
        c->worked_s += c->read_s;
    }
    if (!c->is_locked) {
        scan_release_source(member);
    }
}

static bool pair_run(struct comparison *c, const struct table *t, unsigned sides, const char *sql,
                     bool is_shared)
{
    struct run *r = c->r;
    double began = clock_seconds();
    unsigned busy = 0;
    bool reads_source = sides & ON_SOURCE;
    for (enum side side = SOURCE; side < SIDES; side++) {
        if (sides & 1u << side && server_begin(r, c->servers[side], sql, &c->answers[side])) {
            busy |= 1u << side;
        }
    }
    while (busy && run_ok(r)) {
        if (busy & ON_SOURCE && server_poll(r, c->servers[SOURCE], WATCH_MS, &c->answers[SOURCE])) {
            busy &= ~(unsigned)ON_SOURCE;
            reads_source = false;
            pair_end_source_read(c, is_shared, began);
        }
        if (busy & ON_REPLICA && server_poll(r, c->servers[REPLICA], reads_source ? 1 : WATCH_MS,
                                             &c->answers[REPLICA])) {
            busy &= ~(unsigned)ON_REPLICA;
        }
        if (busy && pair_tick(c, busy)) {
            pair_check_others(c, t, c->in_snapshot ? ON_BOTH : busy);
        }
    }
    for (enum side side = SOURCE; side < SIDES; side++) {
        if (busy & 1u << side) {
            pair_cancel(c, side, c->servers[side]);
        }
        if (reads_source) {
            reads_source = false;
            pair_end_source_read(c, is_shared, began);
        }
        if (sides & 1u << side && pair_is_damage(c->answers[side].code)) {
            c->damaged_sides |= 1u << side;
        }
        if (!run_ok(r)) { /* the source must not wait until the replica has answered */
            pair_end_snapshot(c, side);
            result_reset(&c->answers[side]);
        }
    }
    return run_ok(r);
}

bool pair_read(struct comparison *c, const struct table *t, unsigned sides, const char *fmt, ...)
{
    LOCAL_BUF(sql, COMPARE_SQL_MAX);
    buf_str(&sql, YIELDING_STATEMENT);
    BUF_FORMAT(&sql, fmt);
    if (sides & ON_SOURCE && t && !t->n_key && !t->is_small && !c->is_locked && !c->in_snapshot) {
        pair_take_source(c);
    }
    return pair_run(c, t, sides, buf_cstr(&sql), false);
}

bool pair_share(struct comparison *c, const struct table *t, unsigned sides, const char *key,
                const char *fmt, ...)
{
    struct scan_member *member = c->pass->member;
    LOCAL_BUF(sql, COMPARE_SQL_MAX);
    buf_str(&sql, YIELDING_STATEMENT);
    BUF_FORMAT(&sql, fmt);
    struct scan_question q = {c->source.server_id, key ? key : buf_cstr(&sql)};
    CHECK(sides & ON_SOURCE && !c->is_locked && !c->in_snapshot);
    for (double began = clock_seconds(), pause_s = 0; run_ok(c->r); pause_s = 0) {
        enum scan_answer answer = scan_find_answer(member, q);
        double now = clock_seconds();
        if (answer != SHARED_MISSING && sides & ON_REPLICA) {
            sides = ON_SOURCE;
            pair_run(c, t, ON_REPLICA, buf_cstr(&sql), false);
        } else if (answer == SHARED_READY) {
            c->read_s = scan_take_answer(member, q, &c->answers[SOURCE]);
            return true;
        } else if (answer == SHARED_MISSING && scan_is_over(member, true, now)) {
            run_fail(c->r, ERROR_interrupted, PASS_TURN_IS_OVER);
        } else if (answer == SHARED_MISSING && scan_take_source(member, now, &pause_s)) {
            scan_promise_answer(member, q, now);
            return pair_run(c, t, sides, buf_cstr(&sql), true);
        } else {
            pair_pause(c, pause_s, began);
        }
    }
    result_reset(&c->answers[SOURCE]);
    result_reset(&c->answers[REPLICA]);
    return false;
}

const char *pair_value(const struct comparison *c, enum side side, size_t row, size_t column)
{
    const char *value = result_value(&c->answers[side], row, column, nullptr);
    return value ? value : "";
}

bool pair_sums_agree(const struct comparison *c)
{
    return !strcmp(pair_value(c, SOURCE, 0, 0), pair_value(c, REPLICA, 0, 0)) &&
           !strcmp(pair_value(c, SOURCE, 0, 1), pair_value(c, REPLICA, 0, 1));
}

bool pair_sleep_until(struct comparison *c, double until)
{
    while (clock_seconds() < until && pair_pause(c, until - clock_seconds(), until)) {
    }
    return run_ok(c->r);
}

void pair_rest(struct comparison *c)
{
    struct scan_member *member = c->pass->member;
    double now = clock_seconds(), until = now;
    if (c->worked_s > 0) {
        scan_add_work(member, c->worked_s, now);
        c->worked_s = 0;
        until += scan_rest_left(member, now);
    }
    pair_tick(c, 0);
    pair_sleep_until(c, until);
}

/* ---- waiting for a replica ---- */

/* MySQL adds a transaction to gtid_executed only after its rows have become visible and its locks
 * have been released. Until then its GTID is owned. */
struct gtid_set *pair_source_gtids(struct comparison *c)
{
    struct run *r = c->r;
    LOCAL_GTIDS(owned) =
        c->source.dialect.has_gtid_sets
            ? gtid_set_of_owned(server_value(r, &c->source, "SELECT @@GLOBAL.gtid_owned"))
            : nullptr;
    if (!server_look(r, &c->source)) {
        return nullptr;
    }
    struct gtid_set *all = gtid_set_copy(c->source.has);
    if (owned) {
        (void)gtid_set_union(all, owned);
    }
    return all;
}

static bool pair_has_applied(struct run *r, struct server *s, struct gtid_set *target,
                             struct catch_up *state)
{
    LOCAL_BUF(imported, RUN_TEXT_MAX);
    struct gtid_set *held = r->held;
    r->held = target;
    bool has_all = replica_has_caught_up(r, s, state);
    r->held = held;
    if (!s->applies || !s->receives) {
        run_fail(r, ERROR_not_replicating,
                 "%s is not replicating, so it cannot be compared with the source", s->name);
    } else if (!has_all && missing_rows_put_imported(r, s, &imported)) {
        run_fail(r, ERROR_missing_imported, "%s " MISSING_ROWS_IMPORTED " (%s)", s->name,
                 buf_cstr(&imported));
    }
    return has_all || !run_ok(r);
}

/* Like pair_await, but a timeout returns false without failing the run. */
static bool pair_await_within(struct comparison *c, double seconds)
{
    struct server *s = c->servers[REPLICA];
    struct catch_up state = {.may_point = false};
    double until = clock_seconds() + seconds;
    LOCAL_GTIDS(target) = pair_source_gtids(c);
    while (target && !pair_has_applied(c->r, s, target, &state)) {
        if (clock_seconds() > until) {
            return false;
        }
        clock_sleep(POLL_MS);
    }
    return run_ok(c->r);
}

bool pair_await(struct comparison *c)
{
    struct server *s = c->servers[REPLICA];
    struct catch_up state = {.may_point = false};
    struct waiting w = run_begin_wait(c->r, CATCH_UP_S);
    LOCAL_GTIDS(target) = pair_source_gtids(c);
    while (target && !pair_has_applied(c->r, s, target, &state) && pair_tick(c, 0)) {
        if (clock_seconds() > w.began + LAG_S) {
            scan_release_source(c->pass->member);
        }
        run_wait(c->r, &w, "%s is missing %" PRIu64 " transactions%s%s", s->name, state.lacks,
                 s->io_error[0] ? "; " : "", s->io_error);
    }
    c->lag_s = clock_seconds() - w.began;
    return run_ok(c->r);
}

/* ---- snapshots and locks ---- */

void pair_begin_snapshot(struct comparison *c, enum side side)
{
    if (!c->is_locked) { /* the snapshot must not stay open during a rest */
        pair_take_source(c);
    }
    c->in_snapshot = true;
    server_ask(c->r, c->servers[side], "SET SESSION wait_timeout = %d", SNAPSHOT_IDLE_S);
    server_ask(c->r, c->servers[side], "START TRANSACTION WITH CONSISTENT SNAPSHOT");
}

/* The session has only this one lock and has changed nothing, so InnoDB chooses it as the victim of
 * any deadlock. */
static bool pair_lock(struct comparison *c, struct table *t, const char *key)
{
    struct run *r = c->r;
    struct server *locker = &c->locker;
    LOCAL_BUF(sql, COMPARE_SQL_MAX);
    if (key) {
        buf_printf(&sql, "SELECT 1 FROM %s WHERE ", buf_cstr(&t->from));
        table_put_key_test(t, KEY_IS, key, &sql);
        buf_str(&sql, " LOCK IN SHARE MODE");
    } else {
        buf_printf(&sql, "LOCK TABLES %s READ", t->quoted);
    }
    if (!locker->conn && server_open(r, locker, c->source.name) && pair_set_up_session(r, locker)) {
        /* MariaDB's table lock waits for open transactions only with the first two settings. */
        server_ask(
            r, locker,
            "SET SESSION autocommit = 0, innodb_table_locks = 1, innodb_lock_wait_timeout = 1");
        c->locker_session = pair_session_id(r, locker);
    }
    pair_watcher(c, SOURCE);
    pair_take_source(c); /* or the locks of many passes would follow each other without a pause */
    c->is_locked = true;
    c->locked_at = clock_seconds();
    server_ask(r, locker, "SET SESSION wait_timeout = %d",
               t->may_block_writers ? SNAPSHOT_IDLE_S : LOCK_IDLE_S);
    if (server_begin(r, locker, buf_cstr(&sql), &c->answers[SOURCE]) &&
        !server_poll(r, locker, LOCK_MS, &c->answers[SOURCE])) {
        pair_cancel(c, SOURCE, locker);
        return false;
    }
    return run_ok(r);
}

/* Fails if the server has ended the session, because the lock was then lost too early. */
static void pair_unlock(struct comparison *c)
{
    c->is_locked = false;
    c->servers[SOURCE] = &c->source;
    scan_add_work(c->pass->member, clock_seconds() - c->locked_at, clock_seconds());
    server_ask(c->r, &c->locker, "ROLLBACK");
    server_ask(c->r, &c->locker, "UNLOCK TABLES");
    if (!server_ask(c->r, &c->locker, "SET SESSION wait_timeout = %d", SERVER_IDLE_S)) {
        server_close(&c->locker);
    }
}

bool pair_align(struct comparison *c, struct table *t, const char *key)
{
    if (c->lag_s * 1000 > HOLD_MS || !pair_lock(c, t, key) ||
        !pair_await_within(c, HOLD_MS / 1e3)) {
        return false;
    }
    if (!t->is_innodb) { /* any other session would queue up behind the waiting writers */
        c->servers[SOURCE] = &c->locker;
        return run_ok(c->r);
    }
    for (enum side side = SOURCE; side < SIDES; side++) {
        pair_begin_snapshot(c, side);
        /* A snapshot does not hide DDL, but opening the table keeps DDL out. */
        server_ask(c->r, c->servers[side], "SELECT NOW() FROM %s LIMIT 0", t->quoted);
    }
    pair_unlock(c);
    return run_ok(c->r);
}

void pair_release(struct comparison *c)
{
    if (c->is_locked) {
        pair_unlock(c);
    }
    pair_end_snapshot(c, SOURCE);
    scan_release_source(c->pass->member);
    pair_end_snapshot(c, REPLICA);
    c->in_snapshot = false;
}

/* ---- omissions ---- */

void pair_omit(struct comparison *c, const char *what, const char *why, bool is_gap)
{
    if (run_ok(c->r)) {
        c->pass->on_omission(c->pass->arg, &(struct omission){what, why, is_gap});
    }
}

void pair_omit_rows(struct comparison *c, struct table *t, const char *why)
{
    if (!t->is_incomplete && run_ok(c->r)) {
        t->is_incomplete = true;
        pair_omit(c, t->label, why, true);
    }
}
