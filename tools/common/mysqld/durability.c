/* durability.c: checks the requirements of durability=cluster, and waits for a source's syncs. */
#include "tools/common/mysqld/durability.h"

#include "protocol/dialect/catalog.h"
#include "protocol/policy/durability.h"
#include "tools/common/mysqld/missing_rows.h"

#include <string.h>

constexpr int RESTORE_S = 60;
constexpr int EMERGENCY_S = 2;

struct required_value {
    const char *name, *value;
};

static void durability_add_fault(struct buf *faults, const char *text)
{
    buf_printf(faults, "%s%s", faults->len ? ", " : "", text);
}

/* `kind` is VARIABLES or STATUS. A name that this version lacks is no fault. */
static void durability_put_wrong_values(struct run *r, struct server *s, const char *kind,
                                        const struct required_value *required, struct buf *faults)
{
    LOCAL_BUF(names, RUN_TEXT_MAX);
    for (const struct required_value *v = required; v->name; v++) {
        sql_literal(&names, names.len ? ", " : "", v->name);
    }
    server_ask(r, s, "SHOW GLOBAL %s WHERE Variable_name IN (%s)", kind, buf_cstr(&names));
    for (const struct required_value *v = required; run_ok(r) && v->name; v++) {
        const char *value = rows_find(&r->rows, "", v->name);
        if (value && strcmp(value, v->value) != 0) {
            durability_add_fault(faults, v->name);
            buf_printf(faults, " is %s instead of %s", value, v->value);
        }
    }
}

void durability_put_skipped_syncs(struct run *r, struct server *s, struct buf *faults)
{
    static const struct required_value variables[] = {
        {"sync_binlog", "1"}, {"innodb_flush_log_at_trx_commit", "1"}, {nullptr, nullptr}};
    durability_put_wrong_values(r, s, "VARIABLES", variables, faults);
}

/* The recovery replicates the missing transactions, so the settings of a replica matter, too. */
void durability_put_recovery_faults(struct run *r, struct server *s, struct buf *faults)
{
    static const struct required_value variables[] = {{"binlog_format", "ROW"},
                                                      {"binlog_order_commits", "ON"},
                                                      {"binlog_encryption", "OFF"},
                                                      {"innodb_force_recovery", "0"},
                                                      {nullptr, nullptr}};
    static const struct required_value status[] = {{"Innodb_redo_log_enabled", "ON"},
                                                   {nullptr, nullptr}};
    LOCAL_BUF(skipping, RUN_TEXT_MAX);
    durability_put_wrong_values(r, s, "VARIABLES", variables, faults);
    durability_put_wrong_values(r, s, "STATUS", status, faults);
    if (s->channels) {
        durability_add_fault(faults, "it has a replication channel");
    }
    if (missing_rows_has_global_filters(r, s)) {
        durability_add_fault(faults, "it has replication filters");
    }
    if (server_put_skipping(r, s, false, &skipping)) {
        durability_add_fault(faults, buf_cstr(&skipping));
    }
}

/* A recovery replays changes to the schema mysql too. Only its log tables are never replicated. */
void durability_put_other_engine(struct run *r, struct server *s, struct buf *faults)
{
    buf_str(
        faults,
        server_scan_catalog(
            r, s,
            "SELECT CONCAT('its table ', TABLE_SCHEMA, '.', TABLE_NAME, ' uses ', ENGINE, ' instead of InnoDB') "
            "FROM information_schema.TABLES WHERE ENGINE <> 'InnoDB' AND (" IS_USER_TABLE
            " OR TABLE_SCHEMA = 'mysql' AND TABLE_NAME NOT IN ('general_log', 'slow_log')) LIMIT 1"));
}

/* ---- restoring the syncs ---- */

#define HOLD "ALTER DURABILITY HOLD"
#define STILL_RELAXED "the source does not sync its commits yet"

static bool durability_answer_is_relaxed(const struct run *r)
{
    return !strcmp(rows_text(&r->rows, 0, HOLD_State), SYNC_STATE_NAMES[SYNC_RELAXED]);
}

static bool durability_may_be_relaxed(struct run *r)
{
    return !strcmp(run_status(r, STATUS_durability), "cluster") ||
           run_status_is_yes(r, STATUS_source_relaxed);
}

bool durability_restore_syncs(struct run *r)
{
    struct waiting w = run_begin_wait(r, RESTORE_S);
    if (r->options.dry_run || !durability_may_be_relaxed(r)) {
        return run_ok(r);
    }
    if (run_source_phase(r) != SOURCE_STREAMING) {
        durability_try_restoring_syncs(r);
        return run_ok(r);
    }
    while (run_sql(r, HOLD) && durability_answer_is_relaxed(r) &&
           run_wait(r, &w, STILL_RELAXED "; is the guard running on its host?")) {
    }
    return run_ok(r);
}

void durability_try_restoring_syncs(struct run *r)
{
    double end = clock_seconds() + EMERGENCY_S;
    while (run_ok(r) && !r->options.dry_run && run_try(r, HOLD) &&
           durability_answer_is_relaxed(r)) {
        if (clock_seconds() >= end) {
            report_warn(
                STILL_RELAXED
                ". Unless its guard restores that, run there: SET GLOBAL sync_binlog = 1, GLOBAL innodb_flush_log_at_trx_commit = 1");
            return;
        }
        clock_nap();
    }
}
