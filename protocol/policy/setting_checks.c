/* setting_checks.c: evaluates the checks of checks.h that concern a server's settings.
 *
 * For each check that is a setting, a row has the query, the required value, and how to correct it.
 *
 * Failure modes: the server may not know a variable (error 1193). If the row is `optional`, it has
 * no result then; maybe the next row asks for the same thing by another name. If a query is not
 * allowed or not answered, its result is "unknown". */
#include "protocol/policy/setting_checks.h"

#include "protocol/base/buf.h"
#include "protocol/base/check.h"
#include "protocol/base/err.h"
#include "protocol/base/mem.h"
#include "protocol/policy/grants.h"
#include "protocol/admin/own_accounts.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

constexpr int UNKNOWN_VARIABLE = 1193;
constexpr int PARSE_ERROR = 1064;
constexpr int HOUR_MS = 3600000;
constexpr int DAY_S = 86400;

struct setting_row {
    enum check_id id;
    const char *variable[NAME_SETS]; /* queried with SELECT @@GLOBAL; NULL: this server has none */
    const char *query[NAME_SETS];    /* a statement instead of a variable */
    const char *wanted;
    const char *relaxed;              /* the value that is also right on a relaxed server */
    bool (*right)(const char *value); /* NULL: the value has to be `wanted` */
    const char *set;                  /* the value for the SET statement; NULL: `wanted` */
    /* Instead of `right` and `set`: judges the answer and completes the result. out->value already
     * has the first value of the answer. */
    void (*judge)(struct setting_checks *c, const struct setting_row *row, const struct result *r,
                  struct check_result *out);
    bool optional;  /* the row is left out if the server does not know the variable (error 1193) */
    bool instead;   /* a fallback: used only if the optional row before it was left out */
    bool semi_sync; /* left out if the server has no semi-sync plugin */
};

static const char ON_SOURCE[] = "on the source";
static const char ON_ALL[] = "on the source, and on every server that may replace it";
static const char ON_REPLICA[] =
    "on that other replica, and remove that setting from its configuration file";

static bool is_on(const char *v)
{
    return !strcmp(v, "1") || !strcasecmp(v, "ON") || !strcasecmp(v, "YES");
}

static bool is_empty(const char *v)
{
    return !v[0];
}

static bool is_a_day_in_seconds(const char *v)
{
    double s = strtod(v, nullptr);
    return s == 0.0 || s >= DAY_S;
}

static bool is_a_day_in_days(const char *v)
{
    double days = strtod(v, nullptr);
    return days == 0.0 || days >= 1.0;
}

/* ---- judges ---- */

static enum check_grade state_if_wrong(const struct setting_row *row)
{
    if (CHECK_ROWS[row->id].effect == CHECK_ADVISES) {
        return GRADE_ADVICE;
    }
    return check_has(&CHECK_ROWS[row->id], DANGER_COMMITS, CHECK_BLOCKS) ? GRADE_CRITICAL
                                                                         : GRADE_WARN;
}

static void judge_read_only(struct setting_checks *c, const struct setting_row *,
                            const struct result *, struct check_result *out)
{
    c->read_only = strcmp(out->value, "0") != 0 && strcasecmp(out->value, "OFF") != 0;
    out->state = GRADE_OK;
}

static void judge_persisted(struct setting_checks *c, const struct setting_row *row,
                            const struct result *, struct check_result *out)
{
    out->state = is_on(out->value) || c->has_gate ? GRADE_OK : state_if_wrong(row);
    if (out->state != GRADE_OK) {
        out->where =
            "install the gate (holdfast gate install), or remove persisted_globals_load from the server's configuration and restart it";
    }
}

static void judge_value(struct setting_checks *c, const struct setting_row *row, bool right,
                        const char *set, struct check_result *out)
{
    out->state = right ? GRADE_OK : state_if_wrong(row);
    if (!right) {
        snprintf(out->statement, sizeof out->statement, "SET %s %s = %s", c->scope,
                 row->variable[c->names], set);
    }
}

static void judge_variable(struct setting_checks *c, const struct setting_row *row,
                           const struct result *, struct check_result *out)
{
    bool right = row->right ? row->right(out->value) : !strcasecmp(out->value, row->wanted);
    if (c->is_relaxed && row->relaxed && !strcmp(out->value, row->relaxed)) {
        out->wanted = row->relaxed;
        right = true;
    }
    judge_value(c, row, right, row->set ? row->set : row->wanted, out);
}

static void judge_timeout(struct setting_checks *c, const struct setting_row *row,
                          const struct result *, struct check_result *out)
{
    char least[24];
    snprintf(least, sizeof least, "%" PRIu64, c->least_ms);
    judge_value(c, row, strtoull(out->value, nullptr, 10) >= c->least_ms, least, out);
}

static void judge_count(struct setting_checks *c, const struct setting_row *,
                        const struct result *r, struct check_result *out)
{
    const char *v = result_value(r, 0, 0, nullptr);
    c->acks_wanted = v ? strtoull(v, nullptr, 10) : 1;
    out->state = GRADE_OK; /* the check "other_clients" judges this count */
}

/* Commits hang if they wait for more ACKs than the cluster and the other replicas send. */
static void judge_missing_acks(struct setting_checks *c, uint64_t senders)
{
    for (size_t i = 0; i < c->n && c->acks_wanted > senders; i++) {
        struct check_result *count = &c->results[i];
        if (count->id == CHECK_acks_wanted) {
            count->state = GRADE_WARN;
            snprintf(count->statement, sizeof count->statement,
                     "SET %s rpl_semi_sync_%s_count = %" PRIu64, c->scope,
                     c->names == NAMES_SOURCE ? "source_wait_for_replica" : "master_wait_for_slave",
                     senders);
        }
    }
}

static void judge_clients(struct setting_checks *c, const struct setting_row *row,
                          const struct result *r, struct check_result *out)
{
    counters_read(&c->counters, r);
    uint64_t others = c->counters.clients > c->ours ? c->counters.clients - c->ours : 0;
    judge_missing_acks(c, others + 1);
    bool bad = others && c->acks_wanted <= others;
    out->state = !bad ? GRADE_OK : c->settling ? GRADE_UNKNOWN : state_if_wrong(row);
    if (bad && c->settling) {
        snprintf(out->value, sizeof out->value,
                 "unknown yet: the cluster's own closed connections may still be counted");
        return;
    }
    snprintf(out->value, sizeof out->value, "%" PRIu64, others);
    if (!bad) {
        return;
    }
    out->where = ON_REPLICA;
    bool source = c->names == NAMES_SOURCE;
    const char *role = source ? "REPLICA" : "SLAVE";
    snprintf(out->statement, sizeof out->statement,
             "STOP %s IO_THREAD; SET %s rpl_semi_sync_%s_enabled = OFF; START %s IO_THREAD", role,
             c->scope, source ? "replica" : "slave", role);
}

static void judge_gtid_mode(struct setting_checks *c, const struct setting_row *row,
                            const struct result *, struct check_result *out)
{
    static const char *const steps[] = {"OFF", "OFF_PERMISSIVE", "ON_PERMISSIVE", "ON"};
    size_t at = 0, len;
    while (at < 3 && strcmp(steps[at], out->value) != 0) {
        at++;
    }
    out->state = at == 3 ? GRADE_OK : state_if_wrong(row);
    if (out->state == GRADE_OK) {
        return;
    }
    snprintf(out->statement, sizeof out->statement, "SET %s enforce_gtid_consistency = ON",
             c->scope);
    while (++at <= 3) {
        len = strlen(out->statement);
        snprintf(out->statement + len, sizeof out->statement - len, "; SET %s gtid_mode = %s",
                 c->scope, steps[at]);
    }
}

/* Judges the answer of SHOW BINARY LOG STATUS or SHOW MASTER STATUS. */
static void judge_filters(struct setting_checks *, const struct setting_row *row,
                          const struct result *r, struct check_result *out)
{
    const char *only = result_get(r, 0, "Binlog_Do_DB"),
               *never = result_get(r, 0, "Binlog_Ignore_DB");
    only = only ? only : "";
    never = never ? never : "";
    out->state = *only || *never ? state_if_wrong(row) : GRADE_OK;
    snprintf(out->value, sizeof out->value, "%s%s%s%s%s", *only ? "do " : "", only,
             *only && *never ? ", " : "", *never ? "ignore " : "", never);
    if (out->state != GRADE_OK) {
        out->where =
            "remove binlog-do-db and binlog-ignore-db from the source's configuration, and restart it";
    } else {
        snprintf(out->value, sizeof out->value, "none");
    }
}

/* Copies the account that follows `before`, with its quotes: "GRANT ... TO `u`@`h` IDENTIFIED". */
static void account_after(const char *statement, const char *before, char *account, size_t size)
{
    const char *to = strstr(statement, before);
    size_t n = 0;
    char quote = 0;
    for (to = to ? to + strlen(before) : ""; to[n] && (quote || to[n] != ' ') && n + 1 < size;
         n++) {
        if (quote ? to[n] == quote : to[n] == '`' || to[n] == '\'') {
            quote = quote ? 0 : to[n];
        }
    }
    snprintf(account, size, "%.*s", (int)n, to);
}

/* Makes the statement that corrects the cluster's account. The replicas do not have an account that
 * Holdfast has made for this server. And a statement in the binlog that gets no ACK would block all
 * logins on MySQL, so that it never gets one. */
static void advise_on_account(const struct setting_checks *c, const char *before, const char *after,
                              bool can_acknowledge, struct check_result *out)
{
    out->needs_repair = strstr(c->account, OWN_REPLICATION_PREFIX) != nullptr;
    snprintf(out->statement, sizeof out->statement, "%s%s %s%s",
             out->needs_repair || !can_acknowledge ? "SET sql_log_bin = 0; " : "", before,
             c->account, after);
}

static void judge_grants(struct setting_checks *c, const struct setting_row *row,
                         const struct result *r, struct check_result *out)
{
    const struct {
        const char *name;
        bool is_needed, is_granted;
    } privileges[] = {
        {"REPLICATION SLAVE", true, grants_allow(r, "REPLICATION SLAVE", "*.*")},
        {"REPLICATION CLIENT", true,
         grants_allow(r, "BINLOG MONITOR", "*.*") || grants_allow(r, "REPLICATION CLIENT", "*.*")},
        {"REPLICATION MASTER ADMIN", c->protects && c->dialect.has_admin_privileges,
         grants_allow(r, "REPLICATION MASTER ADMIN", "*.*") || grants_allow(r, "SUPER", "*.*")},
        {c->dialect.reserve_privilege, c->protects, grants_allow_reserve(r, &c->dialect)}};
    LOCAL_BUF(granted, sizeof out->value);
    LOCAL_BUF(missing, sizeof out->value);
    for (size_t i = 0; i < sizeof privileges / sizeof *privileges; i++) {
        struct buf *list = privileges[i].is_granted ? &granted : &missing;
        if (privileges[i].is_needed) {
            buf_printf(list, "%s%s", list->len ? ", " : "", privileges[i].name);
        }
    }
    for (size_t i = 0; i < r->nrows && !c->account[0]; i++) {
        const char *grant = result_value(r, i, 0, nullptr);
        account_after(grant ? grant : "", " TO ", c->account, sizeof c->account);
    }
    out->state = missing.len ? state_if_wrong(row) : GRADE_OK;
    snprintf(out->value, sizeof out->value, "%s", granted.len ? buf_cstr(&granted) : "none");
    if (missing.len) {
        LOCAL_STR(grant) = mem_printf("GRANT %s ON *.* TO", buf_cstr(&missing));
        advise_on_account(c, grant, "", c->is_followed && privileges[0].is_granted, out);
    }
}

/* A negative limit is how MariaDB is taken offline, and does not apply to the cluster. */
static void judge_connection_limit(struct setting_checks *c, const struct setting_row *row,
                                   const struct result *, struct check_result *out)
{
    long limit = strtol(out->value, nullptr, 10);
    out->state = limit > 0 && limit < ACCOUNT_CONNECTIONS_LEAST ? state_if_wrong(row) : GRADE_OK;
    if (out->state != GRADE_OK) {
        advise_on_account(c, "ALTER USER", ACCOUNT_CONNECTIONS_OPTION, c->is_followed, out);
    }
}

unsigned long setting_checks_password_days(const char *create_user, unsigned long by_default)
{
    static const char interval[] = " PASSWORD EXPIRE INTERVAL ";
    const char *own = strstr(create_user, interval);
    return own ? strtoul(own + strlen(interval), nullptr, 10)
           : strstr(create_user, " PASSWORD EXPIRE NEVER") ? 0
                                                           : by_default;
}

static void judge_password_days(struct setting_checks *c, const struct setting_row *row,
                                unsigned long days, struct check_result *out)
{
    out->state = days ? state_if_wrong(row) : GRADE_OK;
    if (!days) {
        snprintf(out->value, sizeof out->value, "never");
        return;
    }
    snprintf(out->value, sizeof out->value, "%lu days after the password was set", days);
    snprintf(out->statement, sizeof out->statement, "ALTER USER IF EXISTS %s PASSWORD EXPIRE NEVER",
             c->account);
}

/* Checks whether the password of the cluster's account expires, by the result of SHOW CREATE USER.
 * If that names no lifetime, this check is skipped, and default_password_lifetime decides. */
static void judge_own_lifetime(struct setting_checks *c, const struct setting_row *row,
                               const struct result *r, struct check_result *out)
{
    const char *text = result_value(r, 0, 0, nullptr);
    unsigned long days = setting_checks_password_days(text ? text : "", ULONG_MAX);
    account_after(text ? text : "", "CREATE USER ", c->account, sizeof c->account);
    if (days == ULONG_MAX) {
        *out = (struct check_result){.where = ""};
        c->skipped = true;
        c->n--;
    } else {
        judge_password_days(c, row, days, out);
    }
}

static void judge_default_lifetime(struct setting_checks *c, const struct setting_row *row,
                                   const struct result *, struct check_result *out)
{
    judge_password_days(c, row, strtoul(out->value, nullptr, 10), out);
}

/* ---- the table ---- */

#define ALL_NAMES(text) {text, text, text}
#define SEMI_SYNC(source, master) \
    {"rpl_semi_sync_source_" source, "rpl_semi_sync_master_" master, "rpl_semi_sync_master_" master}

static const struct setting_row setting_rows[] = {
    /* The first row. A procedure switches semi-sync on before it switches read_only off. So in this
     * order a check never sees a writable source without semi-sync that did not exist. */
    {.id = CHECK_read_only,
     .variable = ALL_NAMES("read_only"),
     .judge = judge_read_only,
     .wanted = "any",
     .optional = true},
    {.id = CHECK_semi_sync,
     .variable = SEMI_SYNC("enabled", "enabled"),
     .right = is_on,
     .wanted = "ON"},
    {.id = CHECK_wait_point,
     .variable = SEMI_SYNC("wait_point", "wait_point"),
     .wanted = "AFTER_SYNC",
     .semi_sync = true},
    {.id = CHECK_timeout,
     .variable = SEMI_SYNC("timeout", "timeout"),
     .judge = judge_timeout,
     .wanted = "an hour or more (3600000)",
     .semi_sync = true},
    {.id = CHECK_wait_without_replica,
     .variable = SEMI_SYNC("wait_no_replica", "wait_no_slave"),
     .right = is_on,
     .wanted = "ON",
     .semi_sync = true},
    {.id = CHECK_acks_wanted,
     .variable = {"rpl_semi_sync_source_wait_for_replica_count",
                  "rpl_semi_sync_master_wait_for_slave_count", nullptr},
     .judge = judge_count,
     .wanted = "1; with other semi-sync replicas, one more than their number",
     .optional = true,
     .semi_sync = true},
    {.id = CHECK_other_clients,
     .query = ALL_NAMES(COUNTERS_QUERY),
     .judge = judge_clients,
     .wanted = "0, or acks_wanted is higher",
     .semi_sync = true},
    {.id = CHECK_sync_binlog, .variable = ALL_NAMES("sync_binlog"), .wanted = "1", .relaxed = "0"},
    {.id = CHECK_innodb_flush_log_at_trx_commit,
     .variable = ALL_NAMES("innodb_flush_log_at_trx_commit"),
     .wanted = "1",
     .relaxed = "2"},
    {.id = CHECK_binlog_error_action,
     .variable = {"binlog_error_action", "binlog_error_action", nullptr},
     .wanted = "ABORT_SERVER",
     .optional = true},
    {.id = CHECK_gtid_mode,
     .variable = {"gtid_mode", "gtid_mode", nullptr},
     .judge = judge_gtid_mode,
     .wanted = "ON",
     .optional = true},
    {.id = CHECK_binlog_format,
     .variable = ALL_NAMES("binlog_format"),
     .wanted = "ROW",
     .optional = true},
    {.id = CHECK_binlog_row_image,
     .variable = ALL_NAMES("binlog_row_image"),
     .wanted = "FULL",
     .optional = true},
    {.id = CHECK_binlog_row_value_options,
     .variable = {"binlog_row_value_options", "binlog_row_value_options", nullptr},
     .right = is_empty,
     .wanted = "empty",
     .set = "''",
     .optional = true},
    {.id = CHECK_binlog_row_metadata,
     .variable = ALL_NAMES("binlog_row_metadata"),
     .wanted = "FULL",
     .optional = true},
    {.id = CHECK_statements_logged,
     .variable = {"binlog_rows_query_log_events", "binlog_rows_query_log_events",
                  "binlog_annotate_row_events"},
     .right = is_on,
     .wanted = "ON",
     .optional = true},
    {.id = CHECK_persisted_globals_load,
     .variable = {"persisted_globals_load", "persisted_globals_load", nullptr},
     .judge = judge_persisted,
     .wanted = "ON",
     .optional = true},
    {.id = CHECK_retention,
     .variable = ALL_NAMES("binlog_expire_logs_seconds"),
     .right = is_a_day_in_seconds,
     .wanted = "a day or more (86400), or 0 (never)",
     .set = "604800",
     .optional = true},
    {.id = CHECK_retention,
     .variable = ALL_NAMES("expire_logs_days"),
     .right = is_a_day_in_days,
     .wanted = "a day or more, or 0 (never)",
     .set = "7",
     .optional = true,
     .instead = true},
    {.id = CHECK_grants,
     .query = ALL_NAMES("SHOW GRANTS FOR CURRENT_USER"),
     .judge = judge_grants,
     .wanted =
         "REPLICATION SLAVE, REPLICATION CLIENT, CONNECTION_ADMIN; MariaDB: also REPLICATION MASTER ADMIN"},
    {.id = CHECK_connection_limit,
     .query = ALL_NAMES("SELECT @@SESSION.max_user_connections"),
     .judge = judge_connection_limit,
     .wanted = "0 (none), or 50 or more",
     .optional = true},
    {.id = CHECK_password_expiry,
     .query = ALL_NAMES("SHOW CREATE USER CURRENT_USER"),
     .judge = judge_own_lifetime,
     .wanted = "never",
     .optional = true},
    {.id = CHECK_password_expiry,
     .variable = ALL_NAMES("default_password_lifetime"),
     .judge = judge_default_lifetime,
     .wanted = "never",
     .optional = true,
     .instead = true},
    {.id = CHECK_filters,
     .query = {"SHOW BINARY LOG STATUS", nullptr, nullptr},
     .judge = judge_filters,
     .wanted = "none",
     .optional = true},
    /* The last row, because MariaDB answers it only when no commit waits for an ACK. */
    {.id = CHECK_filters,
     .query = ALL_NAMES("SHOW MASTER STATUS"),
     .judge = judge_filters,
     .wanted = "none",
     .instead = true},
};

constexpr int N_CHECKS = sizeof setting_rows / sizeof *setting_rows;

static_assert((int)N_CHECKS <= (int)SETTING_CHECKS_MAX, "each row has room for its result");

const char *check_grade_text(enum check_grade state)
{
    static const char *const texts[] = {"unknown", "advice", "ok", "warn", "critical"};
    return texts[state];
}

void setting_checks_begin(struct setting_checks *c, struct dialect dialect, uint64_t ours,
                          bool settling)
{
    *c = (struct setting_checks){.names = dialect.has_builtin_semi_sync  ? NAMES_MARIADB
                                          : dialect.has_semi_sync_source ? NAMES_SOURCE
                                                                         : NAMES_MASTER,
                                 .scope = dialect.lasting_scope,
                                 .only = OF_SOURCE,
                                 .acks_wanted = 1,
                                 .least_ms = HOUR_MS,
                                 .dialect = dialect,
                                 .is_followed = true,
                                 .protects = true,
                                 .ours = ours,
                                 .settling = settling};
}

static const char *check_query_text(const struct setting_checks *c, const struct setting_row *row)
{
    return row->query[c->names] ? row->query[c->names] : row->variable[c->names];
}

const char *setting_checks_query(struct setting_checks *c)
{
    for (; c->at < N_CHECKS; c->at++) {
        const struct setting_row *row = &setting_rows[c->at];
        if (!check_query_text(c, row) || !(CHECK_ROWS[row->id].servers & c->only)) {
            c->skipped = true;
        } else if (!(row->instead && !c->skipped) && !(row->semi_sync && c->no_plugin)) {
            break;
        } else if (row->instead) {
            c->skipped = false;
        }
    }
    if (c->at == N_CHECKS) {
        return nullptr;
    }
    const char *text = check_query_text(c, &setting_rows[c->at]);
    bool variable = !setting_rows[c->at].query[c->names];
    snprintf(c->query, sizeof c->query, "%s%s", variable ? "SELECT @@GLOBAL." : "", text);
    return c->query;
}

/* The server has no semi-sync plugin: says what must be installed first. */
static void judge_no_plugin(struct setting_checks *c, const struct setting_row *row,
                            struct check_result *out)
{
    c->no_plugin = true;
    out->state = state_if_wrong(row);
    snprintf(out->value, sizeof out->value, "not installed");
    if (c->names == NAMES_MARIADB) {
        out->where = "semi-sync is built in since MariaDB 10.3: use a newer server";
    } else {
        const char *role = c->names == NAMES_SOURCE ? "source" : "master";
        snprintf(out->statement, sizeof out->statement,
                 "INSTALL PLUGIN rpl_semi_sync_%s SONAME 'semisync_%s.so'", role, role);
    }
}

/* Switches between the two sets of MySQL names if the server does not know the semi-sync variable.
 * True: send the query again. */
static bool try_other_names(struct setting_checks *c)
{
    if (setting_rows[c->at].id != CHECK_semi_sync || c->names == NAMES_MARIADB || c->tried_both) {
        return false;
    }
    c->tried_both = true;
    c->names = c->names == NAMES_SOURCE ? NAMES_MASTER : NAMES_SOURCE;
    return true;
}

void setting_checks_answer(struct setting_checks *c, int status, const struct result *r)
{
    CHECK(c->at < N_CHECKS);
    const struct setting_row *row = &setting_rows[c->at];
    struct check_result *out = &c->results[c->n];
    bool missing = status && r &&
                   (r->code == UNKNOWN_VARIABLE ||
                    (row->query[c->names] && r->code == PARSE_ERROR));
    *out = (struct check_result){
        .id = row->id, .name = CHECK_ROWS[row->id].name, .wanted = row->wanted, .where = ""};
    if (missing && try_other_names(c)) {
        return;
    }
    c->at++;
    c->skipped = missing && row->optional;
    if (c->skipped) {
        return;
    }
    c->n++;
    c->logs_nothing |= row->id == CHECK_filters && !status && !r->nrows && !c->read_only;
    if (missing && row->id == CHECK_semi_sync) {
        if (c->tried_both) {
            /* go back to the names that fit the server's version */
            c->names = c->names == NAMES_SOURCE ? NAMES_MASTER : NAMES_SOURCE;
        }
        judge_no_plugin(c, row, out);
    } else if (status || !r->nrows) {
        snprintf(out->value, sizeof out->value, "%.150s",
                 !r       ? "no answer"
                 : status ? r->message
                          : "empty answer");
    } else {
        const char *value = result_value(r, 0, 0, nullptr);
        snprintf(out->value, sizeof out->value, "%s", value ? value : "NULL");
        (row->judge ? row->judge : judge_variable)(c, row, r, out);
    }
    if (out->state > GRADE_OK && c->waived.has[row->id]) {
        out->state = GRADE_ADVICE;
        out->is_waived = true;
    }
    if (out->statement[0] && !out->where[0]) {
        /* Semi-sync depends on the server's role, and changes of accounts are replicated. */
        bool is_for_source = row->semi_sync || row->id == CHECK_semi_sync ||
                             row->id == CHECK_grants || row->id == CHECK_connection_limit ||
                             row->id == CHECK_password_expiry;
        out->where = is_for_source ? ON_SOURCE : ON_ALL;
    }
}

void setting_checks_keep(struct setting_checks *c, const struct setting_checks *before)
{
    for (size_t i = 0; i < c->n; i++) {
        for (size_t k = 0; c->results[i].state == GRADE_UNKNOWN && k < before->n; k++) {
            if (c->results[i].id == before->results[k].id) {
                c->results[i] = before->results[k];
            }
        }
    }
}

bool setting_checks_timeout(const struct setting_checks *c, uint64_t *seconds)
{
    for (size_t i = 0; i < c->n; i++) {
        if (c->results[i].id == CHECK_timeout && c->results[i].state != GRADE_UNKNOWN) {
            *seconds = strtoull(c->results[i].value, nullptr, 10) / 1000;
            return true;
        }
    }
    return false;
}

bool check_is_missing(const struct check_result *r, unsigned dangers)
{
    return r->state == GRADE_UNKNOWN && check_has(&CHECK_ROWS[r->id], dangers, CHECK_BLOCKS);
}

size_t setting_checks_count(const struct setting_checks *c, enum check_grade state)
{
    size_t n = 0;
    for (size_t i = 0; i < c->n; i++) {
        n += c->results[i].state == state;
    }
    return n;
}

/* ---- counters ---- */

/* 0: the server does not have this counter. */
static uint64_t counter_value(const struct result *r, const char *wanted)
{
    for (size_t i = 0; i < r->nrows; i++) {
        const char *name = result_value(r, i, 0, nullptr), *value = result_value(r, i, 1, nullptr);
        if (name && value && !strcasecmp(name, wanted)) {
            return strtoull(value, nullptr, 10);
        }
    }
    return 0;
}

/* MariaDB and MySQL 8.0.30 or later show the positions in their redo log, under different names.
 * An older MySQL only counts its syncs. */
static void counters_read_redo(struct source_counters *counters, const struct result *r)
{
    uint64_t end = counter_value(r, "Innodb_lsn_current") +
                   counter_value(r, "Innodb_redo_log_current_lsn");
    uint64_t synced = counter_value(r, "Innodb_lsn_flushed") +
                      counter_value(r, "Innodb_redo_log_flushed_to_disk_lsn");
    counters->redo_unsynced = synced ? end > synced
                                     : counter_value(r, "Innodb_os_log_pending_fsyncs") > 0;
    counters->redo_synced = synced ? synced : counter_value(r, "Innodb_os_log_fsyncs");
}

void counters_read(struct source_counters *counters, const struct result *r)
{
    *counters = (struct source_counters){};
    counters_read_redo(counters, r);
    for (size_t i = 0; i < r->nrows; i++) {
        const char *name = result_value(r, i, 0, nullptr), *value = result_value(r, i, 1, nullptr);
        if (!name || !value ||
            (strncasecmp(name, "Rpl_semi_sync_source_", 21) &&
             strncasecmp(name, "Rpl_semi_sync_master_", 21))) {
            continue;
        }
        counters->master = strncasecmp(name, "Rpl_semi_sync_master_", 21) == 0;
        name += 21;
        if (!strcasecmp(name, "status")) {
            counters->known = true;
            counters->on = is_on(value);
        } else if (!strcasecmp(name, "clients")) {
            counters->clients = strtoull(value, nullptr, 10);
        } else if (!strcasecmp(name, "wait_sessions")) {
            counters->waiting = strtoull(value, nullptr, 10);
        } else if (!strcasecmp(name, "yes_tx")) {
            counters->yes_tx = strtoull(value, nullptr, 10);
        } else if (!strcasecmp(name, "no_tx")) {
            counters->no_tx = strtoull(value, nullptr, 10);
        }
    }
}
