/* mysqld_sql.c: the statements that the model knows. They are matched as patterns, not parsed. */
#include "tests/sim/service/mysqld.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <fnmatch.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LOCK_WAIT_TIMEOUT "!1205 Lock wait timeout exceeded; try restarting transaction"
#define INTERRUPTED "!1317 Query execution was interrupted"
#define READ_ONLY "!1290 The MySQL server is running with the --super-read-only option"
#define WRITE_FAILED "!1026 Error writing file (errno: 5 - Input/output error)"
#define NO_ROWS "-\t-"

struct call {
    struct mysqld *m;
    struct thread *t;
    const char *sql;
    struct buf *out;
};

static bool sql_answer(struct call *c, const char *text)
{
    buf_str(c->out, text);
    return true;
}

/* An id of 0 is answered as NULL. */
static bool sql_answer_id(struct call *c, uint32_t id)
{
    buf_printf(c->out, id ? "-\n%u" : "-\n\\N", (unsigned)id);
    return true;
}

static bool sql_wait(struct call *c, enum thread_wait wait)
{
    c->t->wait = wait;
    return false;
}

static uint64_t sql_seconds(const struct call *c, const struct thread *t)
{
    return duration_s(env_since(c->m->env, t->since));
}

static bool sql_wait_for_lock(struct call *c, uint64_t seconds, const char *at_timeout)
{
    return c->t->is_interrupted ? sql_answer(c, INTERRUPTED)
           : time_ge(env_since(c->m->env, c->t->since),
                     time_add(c->m->ails.answer_delay, SECONDS(seconds)))
               ? sql_answer(c, at_timeout)
               : sql_wait(c, WAITS_FOR_LOCK);
}

/* Copies what follows `before` in the text, up to one of the characters in `ends`. */
static bool sql_find(const char *text, const char *before, const char *ends, char *to, size_t size)
{
    const char *at = strstr(text, before);
    if (at) {
        at += strlen(before);
        snprintf(to, size, "%.*s", (int)strcspn(at, ends), at);
    }
    return at;
}

static void sql_put_gtids(struct buf *out, const struct gtid_set *set)
{
    LOCAL_BUF(text, MYSQLD_TEXT_MAX);
    gtid_set_print(set, &text);
    for (const char *at = buf_cstr(&text); *at; at++) {
        buf_bytes(out, at, *at != '\n');
    }
}

static bool sql_commit_is_blocked(const struct mysqld *m)
{
    for (const struct thread *t = m->threads; t; t = t->next) {
        if (t->wait == WAITS_FOR_DISK && !strcmp(t->sql, "COMMIT")) {
            return true;
        }
    }
    return false;
}

/* ---- variables ---- */

static bool sql_select_variables(struct call *c)
{
    LOCAL_STR(list) = mem_str(c->sql + strlen("SELECT"));
    LOCAL_BUF(row, MYSQLD_TEXT_MAX);
    for (char *rest = list, *item; (item = strsep(&rest, ","));) {
        char name[80] = "", *alias = strstr(item, " AS ");
        sql_find(item, strchr(item, '.') ? "." : "@@", " ", name, sizeof name);
        const struct variable *v = mysqld_variable(c->m, name);
        buf_printf(c->out, "%s%s", c->out->len ? "\t" : "", alias ? alias + 4 : item + 1);
        buf_str(&row, row.len ? "\t" : "\n");
        if (!strcasecmp(name, "gtid_executed")) {
            LOCAL_GTIDS(executed) = mysqld_executed(c->m);
            sql_put_gtids(&row, executed);
        } else if (!strcasecmp(name, "gtid_owned")) {
            LOCAL_GTIDS(executed) = mysqld_executed(c->m);
            LOCAL_GTIDS(owned) = gtid_lacking(c->m->history->executed, executed, nullptr);
            sql_put_gtids(&row, owned);
        } else if (!v || (!alias && strchr(item + 1, ' '))) {
            sim_fail(sim_host_sim(c->m->host), "the model does not know: %s", c->sql);
        } else {
            bool is_switch = strcmp(name, "gtid_mode") != 0 && strcmp(name, "event_scheduler") != 0;
            buf_str(&row, is_switch && !strcmp(v->value, "ON")    ? "1"
                          : is_switch && !strcmp(v->value, "OFF") ? "0"
                                                                  : v->value);
        }
    }
    return sql_answer(c, buf_cstr(&row));
}

static bool sql_show_variables(struct call *c)
{
    bool only_count = strstr(c->sql, "count'");
    bool only_semi_sync = strstr(c->sql, "LIKE 'rpl\\");
    buf_str(c->out, "Variable_name\tValue");
    for (const struct variable *v = c->m->variables; v->name; v++) {
        if (only_count
                ? strstr(v->name, "count") != nullptr
                : !strncmp(v->name, "rpl_", 4) || (!only_semi_sync && strstr(c->sql, v->name))) {
            buf_printf(c->out, "\n%s\t%s", v->name, v->value);
        }
    }
    return true;
}

static bool sql_show_all_variables(struct call *c)
{
    buf_str(c->out, "Variable_name\tValue");
    for (const struct variable *v = c->m->variables; v->name; v++) {
        buf_printf(c->out, "\n%s\t%s", v->name, v->value);
    }
    return true;
}

/* read_only waits for the commits that are under way. */
static bool sql_set(struct call *c)
{
    LOCAL_STR(list) = mem_str(strchr(c->sql + strlen("SET "), ' '));
    if (strstr(c->sql, "read_only = ON") &&
        (sql_commit_is_blocked(c->m) || mysqld_count_threads(c->m, WAITS_FOR_ACK) ||
         c->m->page.waiting)) {
        return sql_wait_for_lock(c, 1, LOCK_WAIT_TIMEOUT);
    }
    if (c->m->ails.cannot_persist && !strncmp(c->sql, "SET PERSIST", 11)) {
        return sql_answer(c, "!3549 Variables cannot be persisted. Please retry.");
    }
    for (char *rest = list, *item, name[80], value[40]; (item = strsep(&rest, ","));) {
        CHECK(sscanf(item, " %79s = %39s", name, value) == 2);
        mysqld_set(c->m, name, value, !strncmp(c->sql, "SET PERSIST", 11));
    }
    mysqld_wake(c->m);
    return true;
}

static bool sql_reset_persisted(struct call *c)
{
    mysqld_variable(c->m, strrchr(c->sql, ' ') + 1)->persisted[0] = 0;
    return true;
}

static bool sql_show_counters(struct call *c)
{
    struct mysqld *m = c->m;
    size_t clients = 0, synced = 1000 + m->history->n_txns;
    for (const struct session *s = m->source->run->sessions; s; s = s->next) {
        clients += s->state == SESSION_DUMP && s->semi_sync;
    }
    buf_printf(c->out,
               "Variable_name\tValue\nRpl_semi_sync_source_clients\t%zu\n"
               "Rpl_semi_sync_source_no_tx\t%" PRIu64 "\nRpl_semi_sync_source_status\t%s\n"
               "Rpl_semi_sync_source_wait_sessions\t%zu\nRpl_semi_sync_source_yes_tx\t%" PRIu64,
               clients, m->unacknowledged,
               mysqld_variable(m, "rpl_semi_sync_source_enabled")->value,
               mysqld_count_threads(m, WAITS_FOR_ACK), m->acknowledged);
    if (strstr(c->sql, "Innodb")) {
        /* A slow sync ends, even while commits are stuck for another reason. */
        bool syncs_wait = m->ails.volume == VOLUME_HANGS ||
                          (time_is_set(m->ails.sync_delay) && !mysqld_commits_are_stuck(m));
        buf_printf(c->out,
                   "\nInnodb_redo_log_current_lsn\t%zu\nInnodb_redo_log_flushed_to_disk_lsn\t%zu",
                   synced + (sql_commit_is_blocked(m) && syncs_wait), synced);
    }
    return true;
}

static bool sql_show_uptime(struct call *c)
{
    buf_printf(c->out, "Variable_name\tValue\nUptime\t%" PRIu64,
               wall_time_s(env_wall(c->m->env)) - wall_time_s(c->m->started_wall));
    return true;
}

/* ---- sessions and named locks ---- */

static struct thread *sql_lock_holder(const struct call *c, const char *name)
{
    for (struct thread *t = c->m->threads; t; t = t->next) {
        for (size_t i = 0; i < MYSQLD_LOCKS_MAX; i++) {
            if (!strcmp(t->locks[i], name)) {
                return t;
            }
        }
    }
    return nullptr;
}

static uint32_t sql_holder_id(const struct call *c, const char *function)
{
    char name[80];
    CHECK(sql_find(c->sql, function, "'", name, sizeof name));
    const struct thread *holder = sql_lock_holder(c, name);
    return holder ? holder->id : 0;
}

static bool sql_try_lock(struct call *c, const char *call)
{
    char name[80];
    sql_find(call, "('", "'", name, sizeof name);
    const struct thread *holder = sql_lock_holder(c, name);
    size_t i = 0;
    while (!holder && c->t->locks[i][0]) {
        CHECK(++i < MYSQLD_LOCKS_MAX);
    }
    if (!holder) {
        memcpy(c->t->locks[i], name, sizeof name);
    }
    return !holder || holder == c->t;
}

/* Only the first lock of a statement is waited for, and decides the answer. */
static bool sql_get_locks(struct call *c)
{
    const char *call = strstr(c->sql, "GET_LOCK(");
    bool is_select = c->sql[0] == 'S';
    if (!sql_try_lock(c, call)) {
        return sql_wait_for_lock(c, strtoull(strstr(call, "', ") + 3, nullptr, 10),
                                 is_select ? "-\n0" : "");
    }
    while ((call = strstr(call + 1, "GET_LOCK("))) {
        sql_try_lock(c, call);
    }
    return sql_answer(c, is_select ? "-\n1" : "");
}

static bool sql_release_locks(struct call *c)
{
    for (size_t i = 0; i < MYSQLD_LOCKS_MAX; i++) {
        if (strstr(c->sql, c->t->locks[i])) {
            c->t->locks[i][0] = 0;
        }
    }
    return true;
}

static bool sql_is_used_lock(struct call *c)
{
    uint32_t id = sql_holder_id(c, "IS_USED_LOCK('");
    return sql_answer_id(c, strstr(c->sql, "NULLIF") && id == c->t->id ? 0 : id);
}

static bool sql_is_stale_lock(struct call *c)
{
    return sql_answer(c, !sql_holder_id(c, "IS_FREE_LOCK('") &&
                                 sql_holder_id(c, "IS_USED_LOCK('") ==
                                     strtoul(strrchr(c->sql, ' '), nullptr, 10)
                             ? "-\n1"
                             : "-\n0");
}

static bool sql_list_lock_holders(struct call *c)
{
    buf_str(c->out, "-\n");
    for (const char *call = c->sql; (call = strstr(call + 1, "IS_USED_LOCK('"));) {
        uint32_t id = sql_holder_id(&(struct call){.m = c->m, .sql = call}, "('");
        if (id) {
            buf_printf(c->out, " %u", (unsigned)id);
        }
    }
    return true;
}

static bool sql_connection_id(struct call *c)
{
    return sql_answer_id(c, c->t->id);
}

/* A thread that waits for the disk or for an ACK does not notice a KILL. */
static bool sql_kill(struct call *c)
{
    unsigned long id = strtoul(strrchr(c->sql, ' '), nullptr, 10);
    for (struct thread *t = c->m->threads; t; t = t->next) {
        if (t->id == id && t != c->t) {
            t->is_interrupted = t->sql;
            if (t->session && !strstr(c->sql, "QUERY")) {
                sim_session_free(t->session);
            }
            mysqld_wake(c->m);
            return true;
        }
    }
    return sql_answer(c, "!1094 Unknown thread id");
}

static const char *sql_thread_state(const struct mysqld *m, const struct thread *t)
{
    bool commits = t->sql && !strcmp(t->sql, "COMMIT"),
         inserts = t->sql && !strncmp(t->sql, "INS", 3);
    if (t->wait == WAITS_FOR_LOCK && m->ails.is_locked && (commits || inserts)) {
        return commits ? "Waiting for commit lock" : "Waiting for global read lock";
    }
    return !t->sql                    ? ""
           : t->wait == WAITS_FOR_ACK ? "Waiting for semi-sync ACK from replica"
           : commits                  ? "waiting for handler commit"
           : inserts                  ? "update"
                                      : "starting";
}

static const char *sql_applier_state(const struct mysqld *m)
{
    return !m->channel.applies       ? ""
           : !channel_is_applying(m) ? "Replica has read all relay log; waiting for more updates"
           : m->ails.applies_long || time_is_set(m->ails.apply_delay)
               ? "Applying batch of row changes (update)"
               : "waiting for handler commit";
}

static uint64_t sql_applier_seconds(const struct mysqld *m)
{
    return duration_s(channel_is_applying(m)
                          ? duration_whole_s(env_since(m->env, m->channel.busy_since))
                          : DURATION_ZERO);
}

/* A session that holds the global read lock is idle. */
static bool sql_show_processlist(struct call *c)
{
    buf_str(c->out, "Id\tUser\tHost\tdb\tCommand\tTime\tState\tInfo");
    if (c->m->ails.is_locked) {
        buf_str(c->out, "\n2\tbackup\t\t\\N\tSleep\t1\t\t\\N");
    }
    if (c->m->channel.applies) {
        buf_printf(c->out, "\n3\tsystem user\t\t\\N\tQuery\t%" PRIu64 "\t%s\t\\N",
                   sql_applier_seconds(c->m), sql_applier_state(c->m));
    }
    for (const struct thread *t = c->m->threads; t; t = t->next) {
        bool is_dump = t->session && t->session->state == SESSION_DUMP;
        buf_printf(c->out, "\n%u\t%s\t\t\\N\t%s\t%" PRIu64 "\t%s\t%.40s", (unsigned)t->id, t->user,
                   is_dump  ? "Binlog Dump"
                   : t->sql ? "Query"
                            : "Sleep",
                   sql_seconds(c, t), sql_thread_state(c->m, t), t->sql ? t->sql : "\\N");
    }
    return true;
}

static bool sql_oldest_writer(struct call *c)
{
    return sql_answer(c, c->m->ails.writes_large ? "-\n600" : "-\n\\N");
}

static bool sql_has_barrier(struct call *c)
{
    return sql_answer(c, c->m->has_library ? "-\n1" : NO_ROWS);
}

/* ---- the probe, and the application ---- */

static bool sql_insert(struct call *c)
{
    if (mysqld_is_on(c->m, "super_read_only")) {
        return sql_answer(c, READ_ONLY);
    }
    if (c->m->ails.is_locked) {
        return sql_wait_for_lock(c, 1, LOCK_WAIT_TIMEOUT);
    }
    for (const struct thread *t = c->m->threads; t; t = t->next) {
        if (t->has_probe_row && t != c->t) {
            return sql_wait_for_lock(c, 1, LOCK_WAIT_TIMEOUT);
        }
    }
    if (c->m->ails.blocks_rows) {
        return sql_wait(c, WAITS_FOR_DISK);
    }
    c->t->has_probe_row = true;
    return true;
}

static bool sql_savepoint(struct call *c)
{
    return sql_find(c->sql, " ", "", c->t->savepoint, sizeof c->t->savepoint);
}

static bool sql_commit(struct call *c)
{
    if (c->t->wait < WAITS_FOR_DISK && mysqld_is_on(c->m, "super_read_only")) {
        c->t->has_probe_row = false;
        return sql_answer(c, READ_ONLY);
    }
    if (c->t->wait < WAITS_FOR_DISK && c->m->ails.is_locked) {
        return c->t == c->m->application ? sql_wait(c, WAITS_FOR_LOCK)
                                         : sql_wait_for_lock(c, 1, LOCK_WAIT_TIMEOUT);
    }
    if (c->t->wait < WAITS_FOR_ACK && c->m->ails.volume == VOLUME_FAILS) {
        c->t->has_probe_row = false;
        return sql_answer(c, WRITE_FAILED);
    }
    return mysqld_commit(c->m, c->t);
}

static bool sql_is_writable(struct call *c)
{
    return sql_answer(c, mysqld_is_on(c->m, "super_read_only") ? READ_ONLY : NO_ROWS);
}

/* ---- the binlog and replication ---- */

static bool sql_leave_to_source(struct call *c)
{
    if (c->t->session) {
        sim_session_query(c->t->session, c->sql, strlen(c->sql));
    }
    return sql_answer(c, ANSWER_IS_SENT);
}

/* A commit that waits for the disk holds the lock of the binlog. */
static bool sql_show_binlog(struct call *c)
{
    return sql_commit_is_blocked(c->m) ? sql_wait(c, WAITS_FOR_DISK) : sql_leave_to_source(c);
}

static bool sql_flush_binlog(struct call *c)
{
    history_begin_file(c->m->history, env_wall(c->m->env), false);
    return true;
}

static bool sql_show_replica_status(struct call *c)
{
    const struct channel *ch = &c->m->channel;
    bool is_connected = ch->link.stream, has_error = ch->error[0];
    if (c->m->ails.volume == VOLUME_HANGS &&
        ch->n_relay_log) { /* the receiver holds the lock of the relay log */
        return sql_wait(c, WAITS_FOR_DISK);
    }
    buf_str(
        c->out,
        "Source_Host\tSource_Port\tSource_User\tReplica_IO_Running\tReplica_SQL_Running\t"
        "Last_IO_Errno\tLast_IO_Error\tRead_Source_Log_Pos\tSource_Server_Id\tRetrieved_Gtid_Set\t"
        "Relay_Log_File\tLast_SQL_Errno\tLast_SQL_Error\tAuto_Position\tChannel_Name\tSQL_Delay\t"
        "Source_UUID\tSource_SSL_CA_File\tSource_SSL_CA_Path\tSource_Retry_Count\t"
        "Until_Condition\tSeconds_Behind_Source\tReplicate_Ignore_Server_Ids\tReplica_SQL_Running_State");
    if (ch->settings.host[0]) {
        buf_printf(c->out, "\n%s\t%u\t%s\t%s\t%s\t%d\t%s\t%" PRIu64 "\t0\t", ch->settings.host,
                   ch->settings.port, ch->settings.user,
                   is_connected   ? "Yes"
                   : ch->receives ? "Connecting"
                                  : "No",
                   ch->applies ? "Yes" : "No", has_error ? 2003 : 0, ch->error, ch->position);
        sql_put_gtids(c->out, ch->retrieved);
        buf_str(c->out, "\trelay.000001\t0\t\t1\t\t0\t\t\t\t2\tNone\t");
        buf_printf(c->out, is_connected && ch->applies ? "%" PRIu64 : "\\N",
                   sql_applier_seconds(c->m));
        buf_printf(c->out, "\t\t%s", sql_applier_state(c->m));
    }
    return true;
}

static bool sql_start_or_stop(struct call *c)
{
    bool starts = !strncmp(c->sql, "START", 5);
    if (starts && !c->m->channel.settings.host[0]) {
        return sql_answer(c, "!1200 The server is not configured as replica");
    }
    if (!strstr(c->sql, "SQL_THREAD")) {
        channel_set_receiver(c->m, starts);
    }
    if (!strstr(c->sql, "IO_THREAD")) {
        c->m->channel.applies = starts;
    }
    mysqld_wake(c->m);
    return true;
}

static bool sql_change_source(struct call *c)
{
    struct channel *ch = &c->m->channel;
    struct source_settings *to = &ch->settings;
    char number[16];
    if (ch->receives) {
        return sql_answer(c, "!3021 This operation cannot be performed with a running replica");
    }
    if (!ch->applies) {
        channel_clear_relay_log(c->m);
    }
    sql_find(c->sql, "SOURCE_HOST='", "'", to->host, sizeof to->host);
    sql_find(c->sql, "SOURCE_USER='", "'", to->user, sizeof to->user);
    sql_find(c->sql, "SOURCE_PASSWORD='", "'", to->password, sizeof to->password);
    if (sql_find(c->sql, "SOURCE_PORT=", ",", number, sizeof number)) {
        to->port = (uint16_t)strtoul(number, nullptr, 10);
    }
    snprintf(to->ssl_mode, sizeof to->ssl_mode, "disabled");
    return true;
}

static bool sql_reset_replica(struct call *c)
{
    if (c->m->channel.receives || c->m->channel.applies) {
        return sql_answer(c, "!3081 This operation cannot be performed with running threads");
    }
    channel_clear_relay_log(c->m);
    if (strstr(c->sql, " ALL")) {
        c->m->channel.settings = (struct source_settings){};
    }
    return true;
}

/* ---- the table; the first pattern that matches counts ---- */

/* clang-format off */
static const struct statement {
    const char *pattern, *answer; /* a column named "-" has a name that nobody uses */
    bool (*run)(struct call *c);
    bool writes; /* it needs the volume */
} STATEMENTS[] = {
    {"SELECT @@GLOBAL.gtid_domain_id", .answer = "!1193 Unknown system variable"},
    {"SELECT @@GLOBAL.init_file LIKE *", .answer = "-\n1"},
    {"SELECT @@GLOBAL.log_bin AND *", .answer = "-\n1"},
    {"SELECT @@GLOBAL.replica_parallel_workers <= 1", .answer = "-\n0"},
    {"SELECT @@SESSION.max_user_connections", .answer = "-\n0"},
    {"SELECT @@GLOBAL.max_connections", .answer = "-\n151"},
    {"SHOW GLOBAL STATUS LIKE 'Threads_connected'", .answer = "Variable_name\tValue\nThreads_connected\t1"},
    {"SELECT GROUP_CONCAT(User, *", .answer = "-\n\\N"},
    {"SELECT @@* = 1", .answer = "-\n1"},
    {"SELECT @@innodb_flush_log_at_trx_commit IN (0, 2)", .answer = "-\n0"},
    {"SELECT @@*", .run = sql_select_variables},
    {"SHOW REPLICA STATUS", .run = sql_show_replica_status},
    {"SHOW GLOBAL VARIABLES WHERE Variable_name LIKE '%slave%' *", .answer = "Variable_name\tValue\nreplica_skip_errors\tOFF"},
    {"SHOW GLOBAL VARIABLES", .run = sql_show_all_variables},
    {"SELECT CONCAT_WS(*CONVERT_TZ(*", .answer = "-\n0 0"},
    {"SHOW GLOBAL VARIABLES *", .run = sql_show_variables},
    {"SHOW GLOBAL STATUS LIKE 'Uptime'", .run = sql_show_uptime},
    {"SHOW GLOBAL STATUS *semi_sync*", .run = sql_show_counters},
    {"SET GLOBAL *", .run = sql_set},
    {"SET PERSIST *", .run = sql_set, .writes = true},
    {"RESET PERSIST *", .run = sql_reset_persisted, .writes = true},
    {"SET @*", .run = sql_leave_to_source},
    {"SELECT @*_binlog_checksum", .run = sql_leave_to_source},
    {"SELECT UNIX_TIMESTAMP()", .run = sql_leave_to_source},
    {"SET SESSION *", .answer = ""},
    {"SET autocommit *", .answer = ""},
    {"DO 1", .answer = ""},

    {"START TRANSACTION", .answer = ""},
    {"INSERT INTO mysql.time_zone_leap_second *", .run = sql_insert},
    {"DELETE FROM mysql.time_zone_leap_second *", .answer = ""},
    {"SAVEPOINT *", .run = sql_savepoint},
    {"COMMIT", .run = sql_commit},
    {"SELECT * FROM mysql.innodb_table_stats *", .run = sql_is_writable},

    {"SELECT CONNECTION_ID()*", .run = sql_connection_id},
    {"SHOW PROCESSLIST", .run = sql_show_processlist},
    {"KILL *", .run = sql_kill},
    {"SELECT COUNT(?) + 20 > @@max_connections *", .answer = "-\n0"},
    {"SELECT MAX(LEAST(trx_rows_modified*", .run = sql_oldest_writer},
    {"SELECT 1 FROM information_schema.PLUGINS *barrier*", .run = sql_has_barrier},
    {"SELECT * FROM information_schema.PROCESSLIST *", .answer = "ID"},
    {"*GET_LOCK(*", .run = sql_get_locks},
    {"DO RELEASE_LOCK(*", .run = sql_release_locks},
    {"SELECT IS_FREE_LOCK(*", .run = sql_is_stale_lock},
    {"SELECT CONCAT_WS(*IS_USED_LOCK(*", .run = sql_list_lock_holders},
    {"SELECT *IS_USED_LOCK(*", .run = sql_is_used_lock},

    {"SHOW BINARY LOG*", .run = sql_show_binlog},
    {"FLUSH LOCAL BINARY LOGS", .run = sql_flush_binlog, .writes = true},
    {"FLUSH LOCAL RELAY LOGS", .answer = "", .writes = true},
    {"SHOW RELAYLOG EVENTS LIMIT 1", .answer = "Log_name\nrelay.000001"},
    {"ST[AO]* REPLICA*", .run = sql_start_or_stop, .writes = true},
    {"CHANGE REPLICATION SOURCE TO *", .run = sql_change_source, .writes = true},
    {"RESET REPLICA*", .run = sql_reset_replica, .writes = true},
    {"SELECT Host, Port, Weight FROM *", .answer = "Host\tPort\tWeight"},

    {"SHOW GRANTS*", .answer = "-\nGRANT ALL PRIVILEGES ON *.* TO `holdfast`@`%`"},
    {"SHOW CREATE USER *", .answer = "-\nCREATE USER `holdfast`@`%` PASSWORD EXPIRE NEVER"},
    {"SELECT 1 FROM mysql.user WHERE Repl_slave_priv *", .answer = "-\n1"},
    {"SELECT COUNT(?) = 0 FROM mysql.user *", .answer = "-\n0"},
    {"SELECT * FROM mysql.user *", .answer = NO_ROWS},
    {"XA * 'holdfast-lock-test-*", .answer = ""},
    {"*XA RECOVER", .answer = NO_ROWS},
    {"SELECT IP FROM performance_schema.host_cache *", .answer = NO_ROWS},
    {"SELECT 1 FROM performance_schema.*", .answer = NO_ROWS},
    {"SELECT UNIX_TIMESTAMP(MAX(*.EVENTS", .answer = "-\n\\N"},
    {"SELECT COUNT(?) AS Events, *", .answer = "Events\tStopped\tIdle\n0\t\\N\t\\N"},
    {"SELECT * FROM information_schema.EVENTS*", .answer = NO_ROWS},
    {"SELECT * FROM information_schema.TABLES *", .answer = NO_ROWS},
};
/* clang-format on */

static bool sql_run(struct call *c, const struct statement *s)
{
    const struct ailments *ails = &c->m->ails;
    if (s->writes && (ails->volume == VOLUME_HANGS ||
                      time_lt(env_now(c->m->env), time_add(c->t->since, ails->sync_delay)))) {
        return sql_wait(c, WAITS_FOR_DISK);
    }
    if (s->writes && (ails->volume == VOLUME_FULL || ails->volume == VOLUME_FAILS)) {
        return sql_answer(c, WRITE_FAILED);
    }
    return s->run ? s->run(c) : sql_answer(c, s->answer);
}

bool mysqld_execute(struct mysqld *m, struct thread *t, struct buf *answer)
{
    struct call c = {m, t, t->sql, answer};
    for (size_t i = 0; i < sizeof STATEMENTS / sizeof *STATEMENTS; i++) {
        const struct statement *s = &STATEMENTS[i];
        if (!strncmp(s->pattern, t->sql, strcspn(s->pattern, "*?[")) &&
            !fnmatch(s->pattern, t->sql, FNM_NOESCAPE)) {
            return sql_run(&c, s);
        }
    }
    sim_fail(sim_host_sim(m->host), "the model does not know: %s", t->sql);
    return true;
}
