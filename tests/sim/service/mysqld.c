/* mysqld.c: the process of the model, its threads, and commits; see mysqld.h.
 *
 * A statement that has to wait is run again from its beginning, whenever something has changed and
 * at each tick. */
#include "tests/sim/service/mysqld.h"

#include "protocol/admin/own_accounts.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "tests/peer.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

constexpr struct duration TICK_TIME = MILLISECONDS(100);
constexpr int COLUMNS_MAX = 48;
constexpr struct duration PROBE_IDLE_TIME = SECONDS(15);

/* clang-format off */
static const struct variable DEFAULTS[] = {
    {"server_id", "", ""}, {"server_uuid", "", ""},
    {"read_only", "ON", ""}, {"super_read_only", "ON", ""}, {"offline_mode", "OFF", ""},
    {"event_scheduler", "OFF", ""}, {"transaction_read_only", "OFF", ""},
    {"rpl_semi_sync_source_enabled", "OFF", ""}, {"rpl_semi_sync_source_timeout", "10000", ""},
    {"rpl_semi_sync_source_wait_for_replica_count", "1", ""},
    {"rpl_semi_sync_source_wait_no_replica", "ON", ""},
    {"rpl_semi_sync_source_wait_point", "AFTER_SYNC", ""},
    {"sync_binlog", "1", ""}, {"innodb_flush_log_at_trx_commit", "1", ""},
    {"innodb_flush_log_at_timeout", "1", ""}, {"persisted_globals_load", "ON", ""},
    {"log_bin", "ON", ""}, {"log_replica_updates", "ON", ""}, {"log_bin_basename", "mysql-bin", ""},
    {"gtid_mode", "ON", ""}, {"gtid_purged", "", ""}, {"binlog_format", "ROW", ""},
    {"binlog_checksum", "CRC32", ""}, {"binlog_encryption", "OFF", ""},
    {"binlog_error_action", "ABORT_SERVER", ""}, {"binlog_expire_logs_seconds", "2592000", ""},
    {"binlog_row_image", "FULL", ""}, {"binlog_row_metadata", "MINIMAL", ""},
    {"binlog_row_value_options", "", ""}, {"binlog_rows_query_log_events", "OFF", ""},
    {"max_connect_errors", "100", ""}, {"skip_name_resolve", "ON", ""}, {"host_cache_size", "279", ""},
    {"performance_schema", "ON", ""}, {"thread_handling", "one-thread-per-connection", ""}};
/* clang-format on */

/* ---- variables ---- */

struct variable *mysqld_variable(struct mysqld *m, const char *name)
{
    struct variable *v = m->variables;
    while (v->name && strcasecmp(v->name, name) != 0) {
        v++;
    }
    return v->name ? v : nullptr;
}

bool mysqld_is_on(struct mysqld *m, const char *name)
{
    const struct variable *v = mysqld_variable(m, name);
    return v && !strcmp(v->value, "ON");
}

void mysqld_set(struct mysqld *m, const char *name, const char *value, bool persists)
{
    struct variable *v = mysqld_variable(m, name);
    CHECK(v);
    snprintf(v->value, sizeof v->value, "%s", value);
    if (persists) {
        memcpy(v->persisted, v->value, sizeof v->value);
    }
    if (!strcmp(name, "super_read_only") && !strcmp(value, "ON")) {
        mysqld_set(m, "read_only", "ON", false);
    } else if (!strcmp(name, "read_only") && !strcmp(value, "OFF")) {
        mysqld_set(m, "super_read_only", "OFF", false);
    }
}

/* ---- commits ---- */

/* A transaction that waits for its ACK is in the binlog, but has not been executed yet. */
struct gtid_set *mysqld_executed(struct mysqld *m)
{
    struct gtid_set *executed = gtid_set_copy(m->history->executed);
    LOCAL_GTIDS(waiting) = gtid_set_new(FLAVOUR_MYSQL);
    for (const struct thread *t = m->threads; t; t = t->next) {
        CHECK(t->wait < WAITS_FOR_ACK || !gtid_set_add(waiting, &m->history->txns[t->txn].gtid));
    }
    CHECK(!gtid_set_subtract(executed, waiting));
    return executed;
}

bool mysqld_is_open(struct mysqld *m)
{
    return m->env && !mysqld_is_on(m, "read_only") && !mysqld_is_on(m, "offline_mode");
}

/* MySQL waits for room if the binlog's volume is full. */
bool mysqld_commits_are_stuck(const struct mysqld *m)
{
    return m->ails.volume == VOLUME_HANGS || m->ails.volume == VOLUME_FULL ||
           m->ails.hangs_commits || m->ails.writes_large;
}

static uint64_t txn_position(const struct mysqld *m, size_t txn)
{
    const struct history_txn *t = &m->history->txns[txn];
    return page_position(m->history->files[t->file]->name, t->end);
}

/* This is barrier_pass. Disarming does not end a wait that has begun. */
static bool commit_passes_barrier(struct mysqld *m, struct thread *t)
{
    struct page *page = &m->page;
    bool is_held = page_cluster_holds(page, txn_position(m, t->txn));
    uint64_t now_ms = duration_ms(sim_now(m->source->sim));
    if (t->wait != WAITS_AT_BARRIER) {
        if (is_held || page_mode(page->state) != PAGE_ARMED) {
            return true;
        }
        page->blocked_at = page->waiting++ ? page->blocked_at : now_ms;
        page->waits++;
        t->wait = WAITS_AT_BARRIER;
        t->lifts = page->lifts;
    }
    if (!is_held && t->lifts == page->lifts) {
        return false;
    }
    page->waiting--;
    page->blocked_at = now_ms;
    return true;
}

static size_t commit_choose_size(struct mysqld *m, const struct thread *t)
{
    size_t bytes = m->next_bytes;
    if (t != m->application) {
        return 16;
    }
    m->next_bytes = 0;
    return bytes ? bytes : (size_t)rng_between(&m->source->rng, 1, 2000);
}

bool mysqld_commit(struct mysqld *m, struct thread *t)
{
    bool waits = mysqld_is_on(m, "rpl_semi_sync_source_enabled");
    if (t->wait < WAITS_FOR_ACK &&
        (mysqld_commits_are_stuck(m) ||
         time_lt(env_now(m->env), time_add(t->since, duration_mul(m->ails.sync_delay, 2))))) {
        t->wait = WAITS_FOR_DISK;
        return false;
    }
    if (t->wait < WAITS_FOR_ACK) {
        size_t bytes = commit_choose_size(m, t);
        t->is_complete = gtid_set_subset(m->returned, m->history->executed);
        m->history->savepoint = t->savepoint[0] ? t->savepoint : nullptr;
        t->txn = history_txn(m->history, HISTORY_ROWS, bytes, env_wall(m->env), true);
        m->history->savepoint = nullptr;
        m->page.written = txn_position(m, t->txn);
        m->grown_at = sim_now(m->source->sim);
        t->wait = WAITS_FOR_ACK;
        if (!waits) {
            m->source->run->first_txn = m->history->n_txns;
        }
        source_pump_dumps(m->source->run);
    }
    waits = waits && !m->ails.kills_waits;
    if ((waits && m->source->acked <= t->txn) || !commit_passes_barrier(m, t)) {
        return false;
    }
    *(waits ? &m->acknowledged : &m->unacknowledged) += 1;
    t->has_probe_row = false;
    t->savepoint[0] = 0;
    m->on_commit(m, t);
    return true;
}

/* ---- threads ---- */

static struct thread *thread_new(struct mysqld *m, struct session *s, uint32_t id, const char *user)
{
    m->threads = MEM_NEW(struct thread, .next = m->threads, .session = s, .id = id);
    snprintf(m->threads->user, sizeof m->threads->user, "%.63s", user);
    return m->threads;
}

size_t mysqld_count_threads(const struct mysqld *m, enum thread_wait wait)
{
    size_t n = 0;
    for (const struct thread *t = m->threads; t; t = t->next) {
        n += t->wait == wait;
    }
    return n;
}

static void send_rows(struct session *s, char *text)
{
    struct column columns[COLUMNS_MAX];
    struct rowset rows;
    size_t n = 0;
    for (char *names = strsep(&text, "\n"), *name; (name = strsep(&names, "\t"));) {
        CHECK(n < COLUMNS_MAX);
        columns[n++] = (struct column)COLUMN_TEXT(name, 255);
    }
    rowset_begin(&rows, s->wire, s->caps, columns, n);
    for (char *line; (line = strsep(&text, "\n"));) {
        rowset_row(&rows);
        for (char *cell; (cell = strsep(&line, "\t"));) {
            rowset_str(&rows, strcmp(cell, "\\N") ? cell : nullptr);
        }
    }
    rowset_end(&rows);
}

static void send_answer(struct session *s, const char *answer)
{
    LOCAL_STR(text) = mem_str(answer);
    char *message;
    if (!text[0]) {
        put_ok(s->wire, s->caps);
    } else if (text[0] == '!') {
        unsigned code = (unsigned)strtoul(text + 1, &message, 10);
        put_err_text(s->wire, code, nullptr, message + 1);
    } else if (strcmp(text, ANSWER_IS_SENT) != 0) {
        send_rows(s, text);
    }
    sim_session_answered(s);
}

static void thread_run(struct mysqld *m, struct thread *t)
{
    LOCAL_BUF(answer, MYSQLD_TEXT_MAX);
    if (t->wait == WAITS_FOR_TURN &&
        (m->ails.is_mute || time_lt(env_now(m->env), time_add(t->since, m->ails.answer_delay)))) {
        return;
    }
    if (!mysqld_execute(m, t, &answer)) {
        return;
    }
    if (t->session) {
        m->on_answer(m, t, buf_cstr(&answer));
        send_answer(t->session, buf_cstr(&answer));
    }
    mem_free(t->sql);
    t->sql = nullptr;
    t->wait = WAITS_NOT;
    t->is_interrupted = false;
    t->since = env_now(m->env);
    for (const struct thread *other = m->threads; other; other = other->next) {
        if (other->wait == WAITS_FOR_LOCK) {
            mysqld_wake(m);
        }
    }
}

static void mysqld_run_threads(struct mysqld *m)
{
    for (struct thread **at = &m->threads, *t; (t = *at);) {
        if (t->sql) {
            thread_run(m, t);
        }
        if (t->session && !t->sql && t->has_probe_row &&
            time_gt(env_now(m->env), time_add(t->since, PROBE_IDLE_TIME))) {
            sim_session_free(t->session);
        }
        if (t->session || t->sql || t == m->application) {
            at = &t->next;
        } else {
            *at = t->next;
            mem_free(t);
            mysqld_wake(m); /* its locks are free now */
        }
    }
    channel_apply(m);
}

void mysqld_wake(struct mysqld *m)
{
    env_timer_start(&m->soon, DURATION_ZERO);
}

static void mysqld_woken(struct env_timer *timer)
{
    struct mysqld *m = CONTAINER_OF(timer, struct mysqld, soon);
    if (run_lives(m->source->run)) {
        mysqld_run_threads(m);
    }
}

static void mysqld_ticked(struct env_timer *timer)
{
    struct mysqld *m = CONTAINER_OF(timer, struct mysqld, tick);
    env_timer_start(timer, TICK_TIME);
    if (m->ails.writes_large) {
        m->grown_at = sim_now(m->source->sim);
    }
    for (struct session *s = m->source->run->sessions, *next; s && m->ails.denies_link; s = next) {
        next = s->next;
        if (s->state == SESSION_DUMP) {
            sim_session_free(s);
        }
    }
    if (m->has_load && !m->ails.blocks_rows && !m->ails.is_mute && !m->application->sql &&
        mysqld_is_open(m)) {
        m->application->sql = mem_str("COMMIT");
        m->application->since = env_now(m->env);
    }
    mysqld_woken(&m->soon);
}

/* ---- the process ---- */

static void mysqld_query(void *arg, struct session *s, const char *text, size_t n)
{
    struct mysqld *m = arg;
    struct thread *t = m->threads;
    if (!m->env || !run_lives(s->run)) {
        return;
    }
    while (t && t->session != s) {
        t = t->next;
    }
    t = t ? t : thread_new(m, s, s->thread_id, server_auth_result(s->auth)->user);
    CHECK(!t->sql);
    t->sql = mem_printf("%.*s", (int)n, text);
    t->since = env_now(m->env);
    t->wait = WAITS_FOR_TURN;
    m->on_statement(m, t);
    if (run_lives(s->run)) {
        thread_run(m, t);
    }
}

static void mysqld_session_ended(void *arg, struct session *s)
{
    struct mysqld *m = arg;
    for (struct thread *t = m->threads; t; t = t->next) {
        if (t->session == s) {
            t->session = nullptr;
            mysqld_wake(m);
        }
    }
}

static void mysqld_acked(void *arg)
{
    mysqld_wake(arg);
}

static bool mysqld_admits(void *arg, const char *user)
{
    const struct mysqld *m = arg;
    return !m->ails.denies_link || strcmp(user, OWN_REPLICATION_USER) != 0;
}

static void mysqld_started(void *arg, struct env *env)
{
    struct mysqld *m = arg;
    m->env = env;
    m->started_wall = env_wall(env);
    m->acknowledged = m->unacknowledged = 0;
    m->application = thread_new(m, nullptr, 1, "application");
    env_timer_open(env, &m->tick, mysqld_ticked);
    env_timer_open(env, &m->soon, mysqld_woken);
    env_timer_start(&m->tick, DURATION_ZERO);
    channel_open(m);
    m->starts++;
    m->grown_at = sim_now(m->source->sim);
    m->page =
        (struct page){.process = wall_time_us(m->has_library ? m->started_wall : WALL_TIME_NONE)};
    m->on_start_or_end(m);
}

static void mysqld_stopping(void *arg)
{
    struct mysqld *m = arg;
    channel_close(m);
    env_timer_close(&m->tick);
    env_timer_close(&m->soon);
    while (m->threads) {
        struct thread *t = m->threads;
        m->threads = t->next;
        mem_free(t->sql);
        mem_free(t);
    }
    m->env = nullptr;
    m->on_start_or_end(m);
}

void mysqld_start(struct mysqld *m, bool is_offline)
{
    for (size_t i = 0; i < sizeof DEFAULTS / sizeof *DEFAULTS; i++) {
        struct variable *v = &m->variables[i];
        memcpy(v->value, v->persisted[0] ? v->persisted : DEFAULTS[i].value, sizeof v->value);
    }
    mysqld_set(m, "offline_mode", is_offline ? "ON" : "OFF", false);
    source_sim_start(m->source);
}

struct mysqld *mysqld_new(struct sim_host *host, uint32_t server_id)
{
    static const struct source_model model = {mysqld_started,       mysqld_stopping, mysqld_query,
                                              mysqld_session_ended, mysqld_acked,    mysqld_admits};
    struct mysqld *m = MEM_NEW(struct mysqld, .host = host,
                               .channel.retrieved = gtid_set_new(FLAVOUR_MYSQL));
    char text[UUID_TEXT_SIZE];
    m->source = source_sim_new(
        host, &(struct source_sim_options){.flavour = FLAVOUR_MYSQL, .server_id = server_id});
    m->source->model = &model;
    m->source->model_arg = m;
    m->history = m->source->history;
    m->history->version = "8.4.2";
    memcpy(m->variables, DEFAULTS, sizeof DEFAULTS);
    uuid_text(m->history->uuid, text);
    mysqld_set(m, "server_uuid", text, true);
    snprintf(text, sizeof text, "%u", (unsigned)server_id);
    mysqld_set(m, "server_id", text, true);
    return m;
}
