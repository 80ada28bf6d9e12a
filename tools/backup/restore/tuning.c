/* tuning.c: the settings of the server while it is restored, and the note from which any later
 * process can revert them.
 *
 * The note has a part "_" LETTER VALUE for each setting that was changed. The letter is the number
 * of its row in SETTINGS, so new rows go to the end. Only SET GLOBAL is used: a restart of the
 * server ends the relaxed syncing, too. */
#include "tools/backup/restore/restore_impl.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* With fewer cores, parallel appliers are slower than a single one. */
constexpr int PARALLEL_FROM_CORES = 4;
constexpr int WORKERS_MAX = 16;

#define NOTE_SPANS_DOMAINS "_z" /* a part of the note that stands for no setting */
#define VALUE_CHARACTERS "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ"

/* The first of the names that the server knows counts. */
static const struct setting {
    const char *names[3];
    const char *value; /* NULL: it depends on the server */
} SETTINGS[] = {
    /* nobody else may write */
    {{"event_scheduler"}, "OFF"},
    {{"read_only"}, "ON"},
    /* the copy of a source would wait for ACKs */
    {{"rpl_semi_sync_source_enabled", "rpl_semi_sync_master_enabled"}, "OFF"},
    /* a row that does not fit is an error, and no trigger runs a second time */
    {{"replica_exec_mode", "slave_exec_mode"}, "STRICT"},
    {{"slave_run_triggers_for_rbr"}, "NO"},
    /* the load of a dump may have used higher sequence numbers than those that come now */
    {{"gtid_strict_mode"}, "OFF"},
    /* speed */
    {{"sync_binlog"}, "0"},
    {{"innodb_flush_log_at_trx_commit"}, nullptr},
    {{"replica_parallel_workers", "slave_parallel_workers"}, nullptr},
};
constexpr int N_SETTINGS = sizeof SETTINGS / sizeof *SETTINGS;
constexpr int SEMI_SYNC_ROW = 2;
constexpr int LOG_FLUSH_ROW = 7;

/* Returns the name that this server uses, and the value. NULL: it lacks the setting. */
static const char *setting_find(const struct result *variables, const struct setting *setting,
                                const char **value)
{
    for (const char *const *name = setting->names; *name; name++) {
        if ((*value = rows_find(variables, "", *name))) {
            return *name;
        }
    }
    return nullptr;
}

/* 0: unknown. Both values are the number of cores unless somebody has set them. */
static unsigned long tuning_count_cores(struct run *r, struct server *s)
{
    if (s->dialect.has_thread_pool_size) {
        return strtoul(server_value(r, s, "SELECT @@GLOBAL.thread_pool_size"), nullptr, 10);
    }
    if (!s->dialect.has_resource_groups) {
        return 0;
    }
    const char *cpus = server_value(
        r, s,
        "SELECT VCPU_IDS FROM information_schema.RESOURCE_GROUPS WHERE RESOURCE_GROUP_NAME = 'SYS_default'");
    return !strncmp(cpus, "0-", 2) ? strtoul(cpus + 2, nullptr, 10) + 1 : !strcmp(cpus, "0");
}

/* MariaDB's parallel appliers keep no order between GTID domains. If two domains change the same
 * row, as those of an old and a new source do, the older change may be applied last. */
static bool tuning_spans_domains(const struct restore *x)
{
    struct gtid last, applied;
    bool is_newest;
    unsigned domains = 0;
    for (size_t at = 0; x->server->dialect.has_gtid_domains &&
                        gtid_set_next(x->point.gtids, &at, &last, &is_newest);) {
        domains += is_newest && !(gtid_set_newest(x->backup, last.domain, &applied) &&
                                  gtid_equal(&last, &applied));
    }
    return domains > 1;
}

/* "": leave the setting as it is. */
static void tuning_choose_workers(struct restore *x, char text[24])
{
    struct server *s = x->server;
    unsigned long n = x->options->workers;
    if (run_ok(x->r) && tuning_spans_domains(x)) {
        run_say(
            x->r,
            "The transactions are in several GTID domains. Only one applier is used, to keep their order.");
        n = 1;
    } else if (!n) {
        unsigned long cores = tuning_count_cores(x->r, s);
        n = cores > WORKERS_MAX ? WORKERS_MAX : cores >= PARALLEL_FROM_CORES ? cores : cores > 0;
    }
    text[0] = 0;
    if (n) {
        snprintf(text, 24, "%lu", n == 1 && s->dialect.allows_zero_workers ? 0 : n);
    }
}

bool tuning_plan(struct restore *x, struct buf *note, struct buf *sql)
{
    LOCAL_RESULT(variables);
    char workers[24];
    tuning_choose_workers(x, workers);
    server_query(x->r, x->server, "SHOW GLOBAL VARIABLES", &variables);
    for (size_t i = 0; i < N_SETTINGS; i++) {
        const char *wanted = SETTINGS[i].value ? SETTINGS[i].value : workers, *now;
        if (i == LOG_FLUSH_ROW) {
            wanted = x->server->dialect.fast_log_flush;
        }
        const char *name = setting_find(&variables, &SETTINGS[i], &now);
        if (name && wanted[0] && strcmp(now, wanted) != 0 && strcmp(now, "DISABLED") != 0 &&
            !now[strspn(now, VALUE_CHARACTERS)]) {
            buf_printf(note, "_%c%s", (char)('a' + i), now);
            buf_printf(sql, "SET GLOBAL %s = %s\n", name, wanted);
        }
    }
    if (run_ok(x->r) && tuning_spans_domains(x)) {
        buf_str(note, NOTE_SPANS_DOMAINS);
    }
    return run_ok(x->r);
}

bool tuning_restart_may_reorder(struct restore *x, const char *note)
{
    return strstr(note, NOTE_SPANS_DOMAINS) &&
           value_is_yes(
               server_value(x->r, x->server, "SELECT @@GLOBAL.slave_parallel_threads > 0"));
}

bool tuning_release_commits(struct restore *x, const char *note)
{
    struct server *s = x->server;
    if (strstr(note, (char[]){'_', 'a' + SEMI_SYNC_ROW, 0}) && server_find_plugin(x->r, s) &&
        s->semi_sync_on) {
        server_change(x->r, s, "SET GLOBAL %s_enabled = OFF", s->plugin);
    }
    return run_ok(x->r);
}

bool tuning_take_back(struct restore *x, const char *note)
{
    struct run *r = x->r;
    struct server *s = x->server;
    LOCAL_RESULT(variables);
    server_query(r, s, "SHOW GLOBAL VARIABLES", &variables);
    for (size_t i = N_SETTINGS; i-- > 0;) {
        const char *part = strstr(note, (char[]){'_', (char)('a' + i), 0}), *now;
        const char *name = setting_find(&variables, &SETTINGS[i], &now);
        int n = part ? (int)strspn(part + 2, VALUE_CHARACTERS) : 0;
        if (name && n && (strncmp(now, part + 2, (size_t)n) != 0 || now[n])) {
            bool is_word = part[2] > '9';
            server_change(r, s, is_word ? "SET GLOBAL %s = '%.*s'" : "SET GLOBAL %s = %.*s", name,
                          n, part + 2);
        }
    }
    return server_change(r, s, "FLUSH NO_WRITE_TO_BINLOG ENGINE LOGS, BINARY LOGS");
}
