/* server.c: connects to a database server, runs statements there, and asks what it is.
 *
 * Happy path: the server's greeting tells its flavour. A SELECT returns its GTIDs, and SHOW REPLICA
 * STATUS the rest (on older servers SHOW SLAVE STATUS).
 *
 * Failure modes: the server refuses a statement; the error has its message and number. If it does
 * not answer, the connection is closed, and every later statement for this server fails. Otherwise
 * the late answer would be taken for that of the next statement. */
#include "tools/common/procedure/server.h"

#include "protocol/base/text.h"
#include "protocol/base/check.h"
#include "protocol/policy/setting_checks.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define MSG_NO_ANSWER \
    "no answer within %u s to %.*s%s (if the server is only slow, raise --timeout)"

constexpr int SHOWN_SQL = 120; /* bytes of a statement in an error */
constexpr int CATALOG_S = 600; /* extra time for reading the definitions of all tables */
constexpr int LOCK_MS = 200;   /* timeout of one attempt to get a lock; clients wait meanwhile */
constexpr int LOCK_TRIES = 3;  /* attempts to get such a lock */
constexpr int LOCK_PAUSE_MS = 500; /* pause between two attempts */
/* timeout of STOP REPLICA, which waits for the transactions being applied */
constexpr int STOP_S = 600;
/* STOP REPLICA waits a minute for the rest of a transaction */
constexpr int HALF_TRANSACTION_S = 65;

/* ---- statements ---- */

static bool server_failed(struct run *r, struct server *s, int rv, const struct result *answer,
                          const struct errmsg *em)
{
    bool refused = rv == E_PEER || rv == E_DENIED;
    if (!refused) {
        conn_close(s->conn);
        s->conn = nullptr;
    }
    return run_fail_numbered(r, refused ? ERROR_server_error : ERROR_server_unreachable,
                             refused ? answer->code : 0, "%s: %s", s->name, em->text);
}

static bool server_is_usable(struct run *r, const struct server *s)
{
    return run_check_interrupt(r) && (s->conn || run_fail(r, ERROR_server_unreachable,
                                                          "%s: the connection was lost", s->name));
}

/* In seconds. During a source change clients wait, and the replica has applied all that is
 * complete. Only a source that has died can have left it half a transaction. */
static unsigned server_timeout(const struct run *r, const struct server *s, const char *sql)
{
    unsigned usual = r->node->timeout + s->extra_time;
    return strncmp(sql, "STOP ", 5) != 0 ? usual
           : !r->change.has_step         ? STOP_S
           : r->change.is_switchover     ? usual
                                         : usual + HALF_TRANSACTION_S;
}

/* Sends a statement to a usable server, and waits for the answer. */
static bool server_send(struct run *r, struct server *s, const char *sql, struct result *answer)
{
    unsigned timeout = server_timeout(r, s, sql);
    struct errmsg em;
    if (!run_check_statement(r, sql)) {
        return false;
    }
    conn_set_timeout(s->conn, 1000);
    int rv = conn_query(s->conn, sql, answer, &em);
    for (unsigned waited = 1; rv == E_TIMEOUT && waited < timeout; waited++) {
        /* Outside a source change a signal waits for the answer. Otherwise the statement could take
         * effect after the one that undoes it. */
        if ((r->change.has_step || s->stops_at_signal || r->deadline.server) &&
            !run_check_interrupt(r)) {
            break;
        }
        rv = conn_await(s->conn, answer, &em);
    }
    if (rv == E_TIMEOUT) {
        /* A quoted text may be a password. */
        size_t shown = strcspn(sql, "'\"\n");
        shown = shown < SHOWN_SQL ? shown : SHOWN_SQL;
        (void)err_set(&em, rv, MSG_NO_ANSWER, timeout, (int)shown, sql, sql[shown] ? "..." : "");
    }
    conn_set_timeout(s->conn, r->node->timeout * 1000);
    return !rv || server_failed(r, s, rv, answer, &em);
}

bool server_query(struct run *r, struct server *s, const char *sql, struct result *answer)
{
    result_reset(answer);
    return server_is_usable(r, s) && server_send(r, s, sql, answer);
}

bool server_begin(struct run *r, struct server *s, const char *sql, struct result *answer)
{
    struct errmsg em;
    result_reset(answer);
    if (!server_is_usable(r, s)) {
        return false;
    }
    int rv = conn_send(s->conn, sql, answer, &em);
    return !rv || server_failed(r, s, rv, answer, &em);
}

bool server_poll(struct run *r, struct server *s, unsigned ms, struct result *answer)
{
    struct errmsg em;
    conn_set_timeout(s->conn, ms);
    int rv = conn_await(s->conn, answer, &em);
    conn_set_timeout(s->conn, r->node->timeout * 1000);
    if (rv && rv != E_TIMEOUT) {
        server_failed(r, s, rv, answer, &em);
    }
    return rv != E_TIMEOUT;
}

bool server_queue(struct run *r, struct server *s, const char *sql)
{
    struct errmsg em;
    if (!run_ok(r) || !s->conn) {
        return server_is_usable(r, s);
    }
    int rv = conn_queue(s->conn, sql, &em);
    return !rv || server_failed(r, s, rv, &r->rows, &em);
}

bool server_await_queued(struct run *r, struct server *s)
{
    LOCAL_RESULT(answer);
    struct errmsg em;
    if (!s->conn) {
        return server_is_usable(r, s);
    }
    conn_set_timeout(s->conn, 1000);
    int rv = conn_await_queued(s->conn, &answer, &em);
    for (unsigned waited = 1;
         rv == E_TIMEOUT && waited < r->node->timeout && run_check_interrupt(r); waited++) {
        rv = conn_await(s->conn, &answer, &em);
    }
    conn_set_timeout(s->conn, r->node->timeout * 1000);
    return !rv || server_failed(r, s, rv, &answer, &em);
}

bool server_ask(struct run *r, struct server *s, const char *fmt, ...)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    BUF_FORMAT(&sql, fmt);
    return server_query(r, s, buf_cstr(&sql), &r->rows);
}

const char *server_value(struct run *r, struct server *s, const char *fmt, ...)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    BUF_FORMAT(&sql, fmt);
    bool answered = server_query(r, s, buf_cstr(&sql), &r->rows);
    const char *value = answered ? result_value(&r->rows, 0, 0, nullptr) : nullptr;
    return value ? value : "";
}

const char *server_scan_catalog(struct run *r, struct server *s, const char *fmt, ...)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    BUF_FORMAT(&sql, fmt);
    s->extra_time += CATALOG_S;
    const char *value = server_value(r, s, "%s", buf_cstr(&sql));
    s->extra_time -= CATALOG_S;
    return value;
}

bool server_list_catalog(struct run *r, struct server *s, const char *sql, struct result *answer)
{
    s->extra_time += CATALOG_S;
    server_query(r, s, sql, answer);
    s->extra_time -= CATALOG_S;
    return run_ok(r);
}

bool server_limit_selects(struct run *r, struct server *s, unsigned seconds)
{
    return server_ask(r, s, "SET SESSION %s = %" PRIu64, s->dialect.statement_timeout,
                      (uint64_t)seconds * s->dialect.statement_timeout_scale);
}

/* Switches the slow log and the general log of this session off, or back to the global setting.
 * Also works after a failure of the run, and keeps that failure. */
static void server_switch_logs(struct run *r, struct server *s, bool on)
{
    LOCAL_RESULT(answer);
    struct cleanup cleanup = run_cleanup_begin(r);
    struct attempt attempt = run_attempt(r);
    /* Two statements, because only the second needs a privilege. */
    if (server_send(
            r, s, on ? "SET SESSION slow_query_log = DEFAULT" : "SET SESSION slow_query_log = OFF",
            &answer)) {
        server_send(r, s, on ? "SET SESSION sql_log_off = DEFAULT" : "SET SESSION sql_log_off = ON",
                    &answer);
    }
    if (s->conn && run_recover(r, attempt, nullptr) && !on &&
        value_is_yes(server_value(r, s, "SELECT @@GLOBAL.general_log"))) {
        report_warn(
            "%s writes the next password to its general log; an account with SUPER could prevent that",
            s->name);
    }
    run_cleanup_end(r, &cleanup);
}

/* MariaDB 12 at its highest level of read_only also refuses Holdfast's own changes, such as that of
 * gtid_slave_pos. Lowers the level to ON for such a statement. The conditions leave a server alone
 * that has become writable meanwhile. */
static bool server_send_change(struct run *r, struct server *s, const char *sql)
{
    constexpr int ER_OPTION_PREVENTS_STATEMENT = 1290;
    LOCAL_RESULT(answer);
    struct attempt attempt = run_attempt(r);
    if (server_send(r, s, sql, &r->rows)) {
        return true;
    }
    if (!s->dialect.has_read_only_levels || r->failure.number != ER_OPTION_PREVENTS_STATEMENT) {
        return false;
    }
    run_recover(r, attempt, nullptr);
    bool is_lowered = !strcmp(server_value(r, s, "SELECT @@GLOBAL.read_only"),
                              "NO_LOCK_NO_ADMIN") &&
                      server_ask(r, s, SET_READ_ONLY_LEVEL("ON"));
    bool has_run = server_query(r, s, sql, &r->rows);
    if (is_lowered) {
        struct cleanup cleanup = run_cleanup_begin(r);
        server_query(r, s, SET_READ_ONLY_LEVEL("NO_LOCK_NO_ADMIN"), &answer);
        run_cleanup_end(r, &cleanup);
    }
    return has_run;
}

bool server_change_secret(struct run *r, struct server *s, const char *sql, const char *shown)
{
    bool sends = !r->options.dry_run && server_is_usable(r, s);
    bool hides = sends && s->dialect.logs_passwords && strcmp(sql, shown) != 0;
    if (!s->is_private) {
        run_show(r, s->name, "%s", shown);
    }
    if (hides) {
        server_switch_logs(r, s, false);
        sends = run_ok(r);
    }
    r->may_have_run = sends && (server_send_change(r, s, sql) || !s->conn);
    if (sends && !run_ok(r) && r->failure.number && !run_shows_statements(r)) {
        text_shorten(r->failure.statement, sizeof r->failure.statement, shown);
    }
    if (hides && s->conn) {
        server_switch_logs(r, s, true);
    }
    return run_ok(r);
}

bool server_change(struct run *r, struct server *s, const char *fmt, ...)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    BUF_FORMAT(&sql, fmt);
    return server_change_secret(r, s, buf_cstr(&sql), buf_cstr(&sql));
}

bool server_convert_sql(struct run *r, struct server *s, const char *sql, const char *charset,
                        struct buf *converted)
{
    const char *end = sql;
    while (*end && !(*end & 0x80)) {
        end++;
    }
    if (!*end) { /* ASCII */
        buf_str(converted, sql);
        return run_ok(r);
    }
    LOCAL_BUF(call, RUN_TEXT_MAX);
    sql_literal(&call, "CONVERT(", sql);
    sql_name(&call, " USING ", charset);
    buf_str(&call, ")");
    buf_str(converted,
            server_value(r, s, "SELECT CAST(%s AS BINARY), CONVERT(%s USING utf8mb4) AS back",
                         buf_cstr(&call), buf_cstr(&call)));
    if (strcmp(run_cell(r, 0, "back"), sql) != 0) {
        run_fail(r, ERROR_table_unsupported,
                 "%s: a name cannot be represented in the character set %s", s->name, charset);
    }
    return run_ok(r);
}

/* ---- what the server is ---- */

[[nodiscard]] static int server_read_gtids(const struct server *s, const char *text,
                                           struct gtid_set **set, struct errmsg *em)
{
    gtid_set_free(*set);
    *set = gtid_set_new(s->dialect.flavour);
    return gtid_set_parse(*set, text ? text : "", text ? strlen(text) : 0, em);
}

static bool server_look_at_gtids(struct run *r, struct server *s)
{
    struct errmsg em;
    LOCAL_RESULT(answer);
    if (!server_query(r, s, s->dialect.select_gtid_state, &answer)) {
        return false;
    }
    const char *has = result_value(&answer, 0, 0, nullptr),
               *read_only = result_value(&answer, 0, 1, nullptr),
               *third = result_value(&answer, 0, 2, nullptr);
    s->read_only = dialect_is_read_only(read_only);
    if (server_read_gtids(s, has, &s->has, &em) ||
        (s->dialect.has_gtid_domains && server_read_gtids(s, third, &s->applied, &em))) {
        return run_fail(r, ERROR_server_error, "%s: its GTIDs cannot be read: %s", s->name,
                        em.text);
    }
    if (s->dialect.has_gtid_sets && (!third || strcasecmp(third, "ON") != 0)) {
        return run_fail(
            r, ERROR_no_gtids,
            "%s: its gtid_mode is %s, but must be ON: transactions are compared by GTID", s->name,
            third ? third : "unknown");
    }
    return true;
}

static bool quote_is_harmless(const char *text, const char *quote)
{
    static const char *const words[] = {"error",    "event:", "transaction", "table",
                                        "database", "column", "type",        "record in"};
    for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
        size_t n = strlen(words[i]);
        if ((size_t)(quote - text) >= n && !strncasecmp(quote - n, words[i], n)) {
            return true;
        }
    }
    return false;
}

void server_set_apply_error(struct server *s, const char *text)
{
    const char *quote = strstr(text, " '");
    while (quote && quote_is_harmless(text, quote)) {
        quote = strstr(quote + 2, " '");
    }
    if (quote) {
        snprintf(s->stop_error, sizeof s->stop_error,
                 "%.*s ... (error %u; the server's log has the rest)", (int)(quote - text), text,
                 s->sql_errno);
    } else {
        snprintf(s->stop_error, sizeof s->stop_error, "%.499s", text);
    }
}

static void server_read_replica(struct run *r, struct server *s, const struct result *rows)
{
    const char *gtid = run_either(r, rows, "Auto_Position", "Using_Gtid"),
               *host = run_either(r, rows, "Source_Host", "Master_Host");
    s->channels = host[0] ? rows->nrows : 0;
    s->has_named_channel = s->channels > 1 ||
                           (s->dialect.has_gtid_sets && run_cell_in(r, rows, 0, "Channel_Name")[0]);
    if (!s->channels) {
        gtid_set_free(s->received);
        s->received = nullptr;
        s->running = s->connected = s->receives = s->applies = s->apply_failed = false;
        s->has_relay_position = false;
        s->stop_error[0] = 0;
        return;
    }
    snprintf(s->source, sizeof s->source, "%.255s:%.10s", host,
             run_either(r, rows, "Source_Port", "Master_Port"));
    snprintf(s->io_error, sizeof s->io_error, "%.499s", run_cell_in(r, rows, 0, "Last_IO_Error"));
    s->io_errno = (unsigned)strtoul(run_cell_in(r, rows, 0, "Last_IO_Errno"), nullptr, 10);
    if (strstr(s->io_error, "' (13)") ||
        strstr(s->io_error, "' (13 ")) { /* connect() has returned EACCES */
        snprintf(
            s->io_error, sizeof s->io_error,
            "%.350s. If SELinux is enforcing there, run: semanage port -a -t mysqld_port_t -p tcp PORT",
            run_cell_in(r, rows, 0, "Last_IO_Error"));
    }
    const char *io = run_either(r, rows, "Replica_IO_Running", "Slave_IO_Running"),
               *sql = run_either(r, rows, "Replica_SQL_Running", "Slave_SQL_Running"),
               *sql_error = run_cell_in(r, rows, 0, "Last_SQL_Error");
    bool io_runs = !strcasecmp(io, "Yes") || !strcasecmp(io, "Connecting") ||
                   !strcasecmp(io, "Preparing");
    s->apply_failed = !value_is_yes(sql) && sql_error[0];
    s->sql_errno = (unsigned)strtoul(run_cell_in(r, rows, 0, "Last_SQL_Errno"), nullptr, 10);
    if (s->apply_failed) {
        server_set_apply_error(s, sql_error);
    } else {
        snprintf(s->stop_error, sizeof s->stop_error, "%s", io_runs ? "" : s->io_error);
    }
    s->by_gtid = strcmp(gtid, "1") == 0 || strcasecmp(gtid, "Slave_Pos") == 0;
    s->delay = strtoul(run_cell_in(r, rows, 0, "SQL_Delay"), nullptr, 10);
    (void)server_read_gtids(s, run_either(r, rows, "Retrieved_Gtid_Set", "Gtid_IO_Pos"),
                            &s->received, nullptr);
    s->running = value_is_yes(io) && value_is_yes(sql);
    s->connected = value_is_yes(io);
    s->receives = io_runs;
    s->applies = value_is_yes(sql);
    s->source_id = (uint32_t)strtoul(run_either(r, rows, "Source_Server_Id", "Master_Server_Id"),
                                     nullptr, 10);
    snprintf(s->source_uuid, sizeof s->source_uuid, "%s",
             s->dialect.has_gtid_sets ? run_either(r, rows, "Source_UUID", "Master_UUID") : "");
    s->has_ca = run_either(r, rows, "Source_SSL_CA_File", "Master_SSL_CA_File")[0] ||
                run_either(r, rows, "Source_SSL_CA_Path", "Master_SSL_CA_Path")[0];
    s->verifies_name = s->has_ca &&
                       value_is_yes(run_either(r, rows, "Source_SSL_Verify_Server_Cert",
                                               "Master_SSL_Verify_Server_Cert"));
    s->has_until = strcasecmp(run_cell_in(r, rows, 0, "Until_Condition"), "None") != 0;
    s->behind = strtoul(run_either(r, rows, "Seconds_Behind_Source", "Seconds_Behind_Master"),
                        nullptr, 10);
    snprintf(s->source_user, sizeof s->source_user, "%s",
             run_either(r, rows, "Source_User", "Master_User"));
    s->read_position = strtoull(run_either(r, rows, "Read_Source_Log_Pos", "Read_Master_Log_Pos"),
                                nullptr, 10);
    s->has_relay_position = run_cell_in(r, rows, 0, "Relay_Log_File")[0];
    s->channel_opens |= s->receives || s->applies;
    s->filters_ids = run_cell_in(r, rows, 0, "Replicate_Ignore_Server_Ids")[0] ||
                     (s->dialect.has_gtid_domains &&
                      (run_cell_in(r, rows, 0, "Replicate_Do_Domain_Ids")[0] ||
                       run_cell_in(r, rows, 0, "Replicate_Ignore_Domain_Ids")[0]));
    s->filters = false;
    for (size_t i = 0; i < rows->ncols; i++) {
        const char *name = result_column_name(rows, i);
        for (size_t row = 0; row < rows->nrows && !strncmp(name, "Replicate_", 10); row++) {
            s->filters = s->filters || run_cell_in(r, rows, row, name)[0];
        }
    }
}

bool server_look_at_replication(struct run *r, struct server *s)
{
    LOCAL_RESULT(answer);
    s->asked_replication = true;
    if (server_query(r, s, s->dialect.show_replica_status, &answer)) {
        server_read_replica(r, s, &answer);
    }
    return run_ok(r);
}

bool server_look(struct run *r, struct server *s)
{
    return server_look_at_gtids(r, s) && server_look_at_replication(r, s);
}

/* Asks which variables exist, because a newer MySQL may still have the old plugin. */
bool server_find_plugin(struct run *r, struct server *s)
{
    static const char *const plugins[] = {"rpl_semi_sync_source", "rpl_semi_sync_master"};
    s->asked_plugin = true;
    if (!server_ask(r, s, "SHOW GLOBAL VARIABLES LIKE 'rpl\\_semi\\_sync\\_%%'")) {
        return false;
    }
    static const char *const replica_sides[] = {"rpl_semi_sync_replica_enabled",
                                                "rpl_semi_sync_slave_enabled"};
    s->acknowledges = nullptr;
    for (size_t i = 0; i < sizeof replica_sides / sizeof *replica_sides; i++) {
        if (value_is_yes(rows_find(&r->rows, "", replica_sides[i]))) {
            s->acknowledges = replica_sides[i];
        }
    }
    s->plugin = nullptr;
    for (size_t i = 0; !s->plugin && i < sizeof plugins / sizeof *plugins; i++) {
        const char *enabled = rows_find(&r->rows, plugins[i], "_enabled");
        s->plugin = enabled ? plugins[i] : nullptr;
        const char *timeout = rows_find(&r->rows, plugins[i], "_timeout");
        s->semi_sync_on = value_is_yes(enabled);
        s->semi_sync_timeout_ms = timeout ? strtoull(timeout, nullptr, 10) : 0;
    }
    return true;
}

bool server_identify(struct run *r, struct server *s)
{
    s->asked_identity = true;
    if (server_ask(r, s, "SELECT @@GLOBAL.server_id AS id, %s AS uuid", s->dialect.server_uuid)) {
        s->server_id = (uint32_t)strtoul(run_cell(r, 0, "id"), nullptr, 10);
        snprintf(s->uuid, sizeof s->uuid, "%s", run_cell(r, 0, "uuid"));
    }
    return run_ok(r);
}

struct gtid_set *server_own_gtids(const struct server *s)
{
    struct gtid_set *own = gtid_set_new(FLAVOUR_MYSQL);
    char all[GTID_TEXT_SIZE];
    snprintf(all, sizeof all, "%s:1-%" PRIu64, s->uuid, GTID_GNO_MAX);
    (void)gtid_set_parse(own, all, strlen(all), nullptr);
    return own;
}

/* The result is exact if the clock shows the same second before and after the uptime is read. So it
 * tells two starts apart that are only a second from each other. */
uint64_t server_start_time(struct run *r, struct server *s)
{
    constexpr int TRIES = 10;
    uint64_t now = 0, before = 1, uptime = 0;
    for (unsigned i = 0; i < TRIES && now != before && run_ok(r); i++) {
        before = strtoull(server_value(r, s, "SELECT UNIX_TIMESTAMP()"), nullptr, 10);
        server_ask(r, s, "SHOW GLOBAL STATUS LIKE 'Uptime'");
        uptime = strtoull(run_cell(r, 0, "Value"), nullptr, 10);
        now = strtoull(server_value(r, s, "SELECT UNIX_TIMESTAMP()"), nullptr, 10);
    }
    if (now != before) {
        run_fail(r, ERROR_timeout, "%s answers too slowly to tell when it was started", s->name);
    }
    return now - uptime;
}

bool server_has_passed_gate(struct run *r, struct server *s)
{
    return value_is_yes(server_value(r, s, "SELECT @@GLOBAL.init_file LIKE '%%holdfast-gate%%'"));
}

bool server_is_source(struct run *r, const struct server *s)
{
    CHECK(!run_ok(r) || !s->conn || s->asked_identity);
    return s->server_id == strtoul(run_status(r, STATUS_source_server_id), nullptr, 10);
}

bool server_logs_updates(struct run *r, struct server *s)
{
    return value_is_yes(server_value(r, s, "SELECT @@GLOBAL.log_bin AND @@GLOBAL.%s",
                                     s->dialect.log_replica_updates));
}

bool server_is_same(struct run *r, struct server *a, struct server *b)
{
    char name[64];
    snprintf(name, sizeof name, "holdfast_same_%d_%.6f", (int)getpid(), clock_seconds());
    server_ask(r, a, "DO GET_LOCK('%s', 0)", name);
    bool same = server_value(r, b, "SELECT IS_USED_LOCK('%s')", name)[0];
    server_ask(r, a, "DO RELEASE_LOCK('%s')", name);
    return same;
}

bool server_put_skipping(struct run *r, struct server *s, bool is_tuned, struct buf *settings)
{
    /* A variable that a version lacks is not in the answer. `harmful` NULL: all but `harmless`. */
    static const struct {
        const char *name, *harmless, *harmful;
        bool is_tuned;
    } variables[] = {{.name = "slave_skip_errors", .harmless = "OFF"},
                     {.name = "replica_skip_errors", .harmless = "OFF"},
                     {.name = "sql_slave_skip_counter", .harmless = "0"},
                     {.name = "sql_replica_skip_counter", .harmless = "0"},
                     {.name = "slave_exec_mode", .harmless = "STRICT", .is_tuned = true},
                     {.name = "replica_exec_mode", .harmless = "STRICT", .is_tuned = true},
                     {.name = "slave_run_triggers_for_rbr", .harmless = "NO", .is_tuned = true},
                     {.name = "slave_type_conversions", .harmful = "ALL_LOSSY"},
                     {.name = "replica_type_conversions", .harmful = "ALL_LOSSY"},
                     {.name = "replicate_events_marked_for_skip", .harmless = "REPLICATE"},
                     {.name = "replicate_do_db", .harmless = ""},
                     {.name = "replicate_do_table", .harmless = ""},
                     {.name = "replicate_ignore_db", .harmless = ""},
                     {.name = "replicate_ignore_table", .harmless = ""},
                     {.name = "replicate_rewrite_db", .harmless = ""},
                     {.name = "replicate_wild_do_table", .harmless = ""},
                     {.name = "replicate_wild_ignore_table", .harmless = ""}};
    server_ask(
        r, s,
        "SHOW GLOBAL VARIABLES WHERE Variable_name LIKE '%%slave%%' OR Variable_name LIKE '%%replica%%'");
    for (size_t i = 0; run_ok(r) && i < sizeof variables / sizeof *variables; i++) {
        const char *value = rows_find(&r->rows, "", variables[i].name),
                   *harmful = variables[i].harmful;
        if (value && value[0] && !(is_tuned && variables[i].is_tuned) &&
            (harmful ? strstr(value, harmful) != nullptr
                     : strcmp(value, variables[i].harmless) != 0)) {
            buf_printf(settings, "%sits %s is %.40s", settings->len ? ", " : "", variables[i].name,
                       value);
        }
    }
    return settings->len;
}

bool server_check_skips_nothing(struct run *r, struct server *s, bool is_tuned)
{
    LOCAL_BUF(settings, RUN_TEXT_MAX);
    if (server_put_skipping(r, s, is_tuned, &settings)) {
        run_fail(r, ERROR_skips_changes,
                 "%s would skip changes without an error: %s. Start it without that setting",
                 s->name, buf_cstr(&settings));
    }
    return run_ok(r);
}

bool server_has_readers(struct run *r, struct server *s)
{
    return server_value(
        r, s,
        "SELECT 1 FROM information_schema.PROCESSLIST WHERE COMMAND LIKE 'Binlog Dump%%' LIMIT 1")
        [0];
}

bool server_put_long_statements(struct run *r, struct server *s, unsigned seconds, struct buf *text)
{
    server_ask(r, s,
               "SELECT ID, TIME, LEFT(INFO, 60) AS Info FROM information_schema.PROCESSLIST "
               "WHERE INFO NOT LIKE '" YIELDING_STATEMENT
               "%%' AND TIME >= %u AND USER <> 'system user' ORDER BY TIME DESC LIMIT 3",
               seconds);
    for (size_t i = 0; i < r->rows.nrows; i++) {
        buf_printf(text, "%sa statement has been running for %s s (id %s: %s)",
                   text->len ? "; " : "", run_cell(r, i, "TIME"), run_cell(r, i, "ID"),
                   run_cell(r, i, "Info"));
    }
    return r->rows.nrows;
}

bool server_check_flavour(struct run *r, const struct server *s)
{
    if (run_ok(r) && r->held && s->dialect.flavour != gtid_set_flavour(r->held)) {
        run_fail(r, ERROR_wrong_server_version, "%s is a %s server, but the source is not", s->name,
                 flavour_name(s->dialect.flavour));
    }
    return run_ok(r);
}

/* ---- the connection ---- */

/* A session inherits the global values, which the DBA has chosen for applications. They could make
 * our statements fail, cut a result short, or change the text of SHOW GRANTS. */
static bool server_set_up_session(struct run *r, struct server *s)
{
    return server_ask(
        r, s,
        "SET SESSION autocommit = 1, NAMES utf8mb4 COLLATE utf8mb4_general_ci, completion_type = 0, %s = 0, "
        "sql_mode = '', time_zone = '+00:00', sql_safe_updates = 0, sql_big_selects = 1, "
        "sql_select_limit = 18446744073709551615, sql_auto_is_null = 0, sql_quote_show_create = 1, wait_timeout = %d, %s",
        s->dialect.transaction_read_only, SERVER_IDLE_S, s->dialect.session_defaults);
}

static bool server_is_node(const struct server *s)
{
    return strstr(conn_version(s->conn), "-holdfast");
}

bool server_begin_session(struct run *r, struct server *s)
{
    s->dialect = dialect_of_greeting(conn_version(s->conn));
    return server_is_node(s) || server_set_up_session(r, s);
}

static bool server_log_in(struct run *r, struct server *s)
{
    return server_authenticate(r, s) && server_begin_session(r, s);
}

bool server_connect(struct run *r, struct server *s, const char *address)
{
    struct env_addr addr;
    struct errmsg em;
    int rv = env_addr_parse(address, SERVER_PORT, &addr, &em);
    server_close(s);
    *s = (struct server){.dialect = dialect_of(FLAVOUR_MYSQL, 0)};
    if (rv) {
        return run_fail(r, ERROR_invalid_input, "%s", em.text);
    }
    s->addr = addr;
    env_addr_format(&addr, s->name, sizeof s->name);
    return server_log_in(r, s);
}

bool server_limit_lock_waits(struct run *r, struct server *s, unsigned seconds)
{
    s->lock_wait_s = seconds;
    return server_ask(r, s, "SET SESSION lock_wait_timeout = %u", seconds);
}

bool server_reconnect(struct run *r, struct server *s)
{
    s->locked = s->channel_opens = false;
    return server_log_in(r, s) &&
           (!s->lock_wait_s || server_limit_lock_waits(r, s, s->lock_wait_s));
}

static bool server_is_in_reserve(struct run *r, struct server *s)
{
    uint64_t limit = strtoull(server_value(r, s, CONNECTIONS_MAX_QUERY), nullptr, 10);
    return server_ask(r, s, CONNECTIONS_QUERY) && r->rows.nrows &&
           strtoull(run_cell(r, 0, "Value"), nullptr, 10) > limit;
}

bool server_open(struct run *r, struct server *s, const char *address)
{
    if (server_connect(r, s, address) && server_is_node(s)) {
        return run_fail(r, ERROR_is_node, "%s is a Holdfast node, not a database server", s->name);
    }
    if (r->leaves_reserve && server_is_in_reserve(r, s)) {
        run_fail(r, ERROR_server_unreachable, "cannot connect to %s: Too many connections",
                 s->name);
        server_close(s);
        return false;
    }
    server_check_flavour(r, s);
    server_limit_lock_waits(r, s, 1);
    server_check_identity(r, s);
    server_identify(r, s);
    if (s->dialect.may_lack_tls_1_2) {
        s->lacks_tls = !strstr(server_value(r, s, "SELECT @@GLOBAL.tls_version"), "TLSv1.2");
    }
    if (s->dialect.has_named_connections && server_ask(r, s, "SHOW ALL SLAVES STATUS") &&
        (r->rows.nrows > 1 || run_cell(r, 0, "Connection_name")[0])) {
        return run_fail(r, ERROR_several_channels,
                        "%s replicates over a named connection; change its role manually", s->name);
    }
    server_find_plugin(r, s);
    return server_look(r, s);
}

void server_close(struct server *s)
{
    conn_close(s->conn);
    gtid_set_free(s->has);
    gtid_set_free(s->applied);
    gtid_set_free(s->received);
    s->conn = nullptr;
    s->has = s->received = s->applied = nullptr;
}

/* ---- locks ---- */

bool server_lock_quickly(struct run *r, struct server *s, const char *sql)
{
    LOCAL_SERVER(second);
    LOCAL_RESULT(answer);
    struct errmsg em;
    run_show(r, s->name, "%s", sql);
    unsigned long id = strtoul(server_value(r, s, "SELECT CONNECTION_ID()"), nullptr, 10);
    if (r->options.dry_run || !server_connect(r, &second, s->name)) {
        return run_ok(r);
    }
    for (unsigned i = 0; i < LOCK_TRIES && server_is_usable(r, s); i++) {
        conn_set_timeout(s->conn, LOCK_MS);
        int rv = conn_query(s->conn, sql, &answer, &em);
        if (rv == E_TIMEOUT && s->unblock) {
            s->unblock(r, &second);
            rv = conn_await(s->conn, &answer, &em);
        }
        bool late = rv == E_TIMEOUT;
        conn_set_timeout(s->conn, r->node->timeout * 1000);
        if (late) {
            server_ask(r, &second, "KILL QUERY %lu", id);
            rv = conn_await(s->conn, &answer, &em);
            /* A KILL QUERY that came too late may hit the next statement, so send a harmless
             * one. */
            if (!rv) {
                (void)conn_query(s->conn, "DO 1", &answer, nullptr);
            }
        }
        if (!late || rv != E_PEER) {
            return rv ? server_failed(r, s, rv, &answer, &em) : run_ok(r);
        }
        clock_sleep(LOCK_PAUSE_MS);
    }
    return run_fail(
        r, ERROR_lock_timeout,
        "%s: %s did not get its lock within %d ms, in %d attempts. SHOW PROCESSLIST there shows what is blocking it",
        s->name, sql, LOCK_MS, LOCK_TRIES);
}

/* Reads the table as a client would. If a statement is waiting for our lock, this read queues up
 * behind it, until the connection's lock_wait_timeout of one second. */
bool server_check_clients_go_on(struct run *r, struct server *s, const char *table,
                                const char *work)
{
    constexpr int LOCK_WAIT_TIMEOUT = 1205;
    struct attempt attempt = run_attempt(r);
    if (run_ok(r) && !server_ask(r, s, "SELECT NOW() FROM %s LIMIT 0", table) &&
        r->failure.number == LOCK_WAIT_TIMEOUT) {
        run_recover(r, attempt, nullptr);
        run_fail(
            r, ERROR_blocks_clients,
            "%s was ended, because a statement on the source is waiting for it, and so are all clients of %s",
            work, table);
    }
    return run_ok(r);
}
