/* undo.c: reverts committed transactions.
 *
 * Happy path:
 * 1. Read the mistake and the binlog after it (collect.c, mistake.c).
 * 2. Compare each row with the source (judge.c), and check the keys (constraints_check.c). This
 *    locks nothing. Say what would be done, and ask.
 * 3. In a transaction: do the same with locks, and read the binlog up to its current end. Only when
 *    all rows are locked, send the reverse changes (apply.c), and commit. With --batch there are
 *    several such transactions, the newest changes first.
 *
 * Failure modes: a conflict, a refusal, an error or Ctrl-C rolls the open transaction back. Batches
 * that are committed stay, and a second run finds their rows done. A deadlock with the application
 * repeats the transaction. */
#include "tools/rows/undo/undo_impl.h"

#include "tools/common/procedure/consent.h"

#include <unistd.h>

constexpr int TRIES = 5; /* of a transaction, and of a comparison while rows move */
/* timeout of a statement; the server ends waits for locks by itself */
constexpr int STATEMENT_S = 3600;
constexpr int DEFINITION_LOCK_S = 30;
constexpr int ER_DEADLOCK = 1213;

bool undo_refuse(struct undo *u, const char *reason, const char *fmt, ...)
{
    LOCAL_BUF(text, RUN_TEXT_MAX);
    BUF_FORMAT(&text, fmt);
    u->refusal = run_ok(u->r) ? reason : u->refusal;
    struct causes causes = {{reason}, 1};
    return run_fail_because(u->r, ERROR_undo_refused, causes, "cannot undo: %s", buf_cstr(&text));
}

/* ---- the source ---- */

/* Nothing may depend on the server's defaults. server_connect has replaced most of them. */
static bool set_up_session(struct undo *u)
{
    struct run *r = u->r;
    struct server *s = &u->source;
    server_ask(r, s, "SET NAMES utf8mb4");
    server_ask(r, s, "SET character_set_results = NULL, %s" SESSION_TO_COMPARE,
               s->dialect.keep_in_lists);
    server_ask(r, s, "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ"); /* locks gaps */
    server_limit_lock_waits(r, s, DEFINITION_LOCK_S);
    server_ask(
        r, s,
        "SELECT @@lower_case_table_names AS folds, @@max_allowed_packet AS packet, CONNECTION_ID() AS id");
    u->folds_names = strtol(run_cell(r, 0, "folds"), nullptr, 10) != 0;
    u->packet_max = strtoul(run_cell(r, 0, "packet"), nullptr, 10);
    u->own_thread = (uint32_t)strtoul(run_cell(r, 0, "id"), nullptr, 10);
    s->extra_time = STATEMENT_S;
    s->stops_at_signal = true;
    return run_ok(r);
}

static bool open_source(struct undo *u)
{
    struct run *r = u->r;
    server_prepare_login(r, (struct server_list){.n = 0});
    run_read_status(r);
    LOCAL_STR(address) = mem_str(run_status(r, STATUS_source));
    if (!address[0]) {
        run_fail(r, ERROR_no_source, "the cluster has no source. See holdfast status");
    }
    return run_ok(r) && server_connect(r, &u->source, address) && server_identify(r, &u->source) &&
           set_up_session(u);
}

/* A node may follow a replica. An undo there would make that replica differ from its source. There
 * are three signs, and one alone proves nothing: a DBA may set read_only to stop the damage, two
 * sources may replicate from each other, and a mistake may be older than a failover. */
static bool check_not_replica(struct undo *u)
{
    struct run *r = u->r;
    struct server *s = &u->source;
    const struct gtid *gtid = &u->first.gtid;
    char uuid[UUID_TEXT_SIZE];
    uuid_text(gtid->uuid, uuid);
    bool is_own = gtid->flavour == FLAVOUR_MARIADB ? gtid->server == s->server_id
                                                   : !strcmp(uuid, s->uuid);
    bool is_replica;
    if (s->dialect.has_named_connections) { /* SHOW REPLICA STATUS would need another privilege */
        server_ask(r, s, "SHOW GLOBAL STATUS LIKE 'Slaves_running'");
        is_replica = strtol(run_cell(r, 0, "Value"), nullptr, 10) > 0;
    } else {
        is_replica = server_look_at_replication(r, s) && s->channels;
    }
    const char *read_only = server_value(r, s, "SELECT @@GLOBAL.read_only");
    bool is_read_only = strcmp(read_only, "0") != 0 && strcmp(read_only, "OFF") != 0;
    if (is_replica + is_read_only + !is_own >= 2) {
        undo_refuse(u, "setting",
                    "%s %s. An undo here would not reach the server that takes the writes.\n"
                    "Use a node that follows the source, or run the script of --sql on the source",
                    s->name,
                    is_replica ? "is a replica"
                               : "is read-only, and has the mistake from another server");
    }
    return run_ok(r);
}

/* An administrator's writes get past the read_only with which a switchover stops the old source. */
static bool check_no_source_change(struct undo *u)
{
    if (run_read_changes(u->r) && changes_unfinished(run_changes(u->r))) {
        run_fail(u->r, ERROR_source_changing,
                 "a source change is under way. Run the command again when it is done");
    }
    return run_ok(u->r);
}

/* ---- verdicts ---- */

/* is_stopped: conflicts keep the other rows from being restored. */
static void count_rows(struct undo *u, struct range range, bool is_stopped)
{
    for (uint32_t at = range.begin; at < range.end; at++) {
        const struct row *row = &u->rows[u->changes[at].row];
        struct row_counts *counts = &table_by_number(u, row->table)->counts;
        if (row->last == at) {
            counts->restored[row->undone_by] += row->verdict == VERDICT_RESTORE && !is_stopped;
            counts->changed_later += row->verdict == VERDICT_RESTORE && row->is_changed_later &&
                                     row->undone_by == ROWS_UPDATE;
            counts->done += row->verdict == VERDICT_DONE;
            counts->conflicts += row->verdict == VERDICT_CONFLICT;
        }
    }
}

static uint64_t rows_to_restore(const struct undo *u, struct range range)
{
    uint64_t n = 0;
    for (uint32_t at = range.begin; at < range.end; at++) {
        const struct row *row = &u->rows[u->changes[at].row];
        n += row->last == at && row->verdict == VERDICT_RESTORE;
    }
    return n;
}

/* Rows may change their keys while they are compared. That shows only in the binlog, afterwards. */
static bool decide_range(struct undo *u, struct range range, bool lock)
{
    uint64_t conflicts = u->n_conflicts;
    bool again = true;
    for (unsigned i = 0; again && run_ok(u->r); i++) {
        if (i == TRIES) {
            return run_fail(u->r, ERROR_timeout,
                            "primary keys keep changing while the rows are compared");
        }
        conflicts_keep(u, conflicts);
        u->watched = range;
        u->has_moved = false;
        judge_rows(u, range, lock);
        constraints_check(u, range, lock);
        collect_catch_up(u);
        again = u->has_moved;
    }
    return run_ok(u->r);
}

/* ---- output ---- */

static const char *rows_word(uint64_t n)
{
    return n == 1 ? "row" : "rows";
}

static void say_table(struct undo *u, const struct table *t, bool is_done)
{
    const struct row_counts *counts = &t->counts;
    const uint64_t *n = counts->restored;
    LOCAL_BUF(columns, RUN_TEXT_MAX);
    size_t n_columns = 0;
    for (size_t i = 0; i < t->schema.n; i++) {
        if (t->columns[i].is_updated && t->columns[i].role == ROLE_PLAIN) {
            buf_printf(&columns, "%s%s", n_columns++ ? ", " : "", t->schema.columns[i].name);
        }
    }
    if (n[ROWS_UPDATE]) {
        bool names_them = n_columns && !(t->has[ROWS_INSERT] && t->has[ROWS_DELETE]);
        run_say(u->r, "%s the %s%s in %" PRIu64 " %s of %s.",
                is_done ? "Restored" : "This restores",
                !names_them      ? "old values"
                : n_columns == 1 ? "column "
                                 : "columns ",
                names_them ? buf_cstr(&columns) : "", n[ROWS_UPDATE], rows_word(n[ROWS_UPDATE]),
                t->label);
    }
    if (counts->changed_later && !is_done) {
        run_say(u->r,
                "  %" PRIu64 " of them changed again later; values of other columns are kept.",
                counts->changed_later);
    }
    if (n[ROWS_INSERT]) {
        run_say(u->r, "%s %" PRIu64 " deleted %s into %s again.",
                is_done ? "Inserted" : "This inserts", n[ROWS_INSERT], rows_word(n[ROWS_INSERT]),
                t->label);
    }
    if (n[ROWS_DELETE]) {
        run_say(u->r, "%s %" PRIu64 " inserted %s from %s.", is_done ? "Deleted" : "This deletes",
                n[ROWS_DELETE], rows_word(n[ROWS_DELETE]), t->label);
    }
    if (counts->done) {
        run_say(u->r, "%" PRIu64 " %s of %s %s as before the mistake already.", counts->done,
                rows_word(counts->done), t->label, counts->done == 1 ? "is" : "are");
    }
}

static void say_tables(struct undo *u, bool is_done)
{
    progress_clear();
    for (const struct table *t = u->tables; t; t = t->next) {
        if (t->is_undone) {
            say_table(u, t, is_done);
        }
    }
}

static void say_mistake(struct undo *u)
{
    char name[LOG_NAME_SIZE], time[LOG_TIME_SIZE], more[64] = "";
    log_txn_name(&u->first, name);
    log_time_text(u->first.time, time);
    if (u->n_transactions > 1) {
        snprintf(more, sizeof more, " (and %" PRIu64 " more after it)", u->n_transactions - 1);
    }
    progress_clear();
    run_say(u->r, "%s of %s UTC%s%s%s", name, time, more, u->statement ? ": " : "",
            u->statement ? u->statement : "");
}

static void put_json(const struct undo *u, struct json *j)
{
    static const char *const kinds[] = {"insert", "update", "delete"};
    const char *committed = (const char *)u->committed.data;
    json_bool(j, "dry_run", !u->options->apply);
    json_str(j, "refusal", u->refusal);
    json_str(j, "restore_command", u->restore_command);
    json_u64(j, "transactions", u->n_transactions);
    json_open(j, "tables", '[');
    for (const struct table *t = u->tables; t; t = t->next) {
        if (t->is_undone) {
            json_open(j, nullptr, '{');
            json_str(j, "table", t->label);
            for (size_t kind = 0; kind < ROWS_KINDS; kind++) {
                json_u64(j, kinds[kind],
                         u->options->apply && !u->committed.len ? 0 : t->counts.restored[kind]);
            }
            json_u64(j, "done", t->counts.done);
            json_u64(j, "conflicts", t->counts.conflicts);
            json_close(j, '}');
        }
    }
    json_close(j, ']');
    conflicts_put_json(u, j);
    json_open(j, "committed", '[');
    for (size_t at = 0; at < u->committed.len; at += strlen(committed + at) + 1) {
        json_str(j, nullptr, committed + at);
    }
    json_close(j, ']');
}

/* Lists the conflicts, also those that have led to a refusal. Fails if they stop the undo. */
static bool report_conflicts(struct undo *u)
{
    if (run_ok(u->r) || (u->refusal && !strcmp(u->refusal, "constraint"))) {
        struct cleanup cleanup = run_cleanup_begin(u->r);
        u->r->must_finish = cleanup.had_to_finish; /* the search may take long */
        conflicts_report(u);
        run_cleanup_end(u->r, &cleanup);
    }
    if (u->n_conflicts && !u->options->skip_conflicts) {
        undo_refuse(u, "conflicts",
                    "%" PRIu64 " %s in conflict. --skip-conflicts restores the other rows; "
                    "--ignore-column leaves a column out",
                    u->n_conflicts, u->n_conflicts == 1 ? "row is" : "rows are");
    }
    return run_ok(u->r);
}

/* ---- the steps ---- */

static void forget_verdicts(struct undo *u)
{
    conflicts_keep(u, 0);
    for (struct table *t = u->tables; t; t = t->next) {
        t->counts = (struct row_counts){.done = 0};
    }
}

/* Returns whether there is something to do. */
static bool make_plan(struct undo *u)
{
    struct range all = {0, u->n_changes};
    if (decide_range(u, all, false)) {
        count_rows(u, all, false);
        say_tables(u, false);
    }
    if (report_conflicts(u) && !rows_to_restore(u, all)) {
        run_done(u->r, "There is nothing to restore.");
        return false;
    }
    return run_ok(u->r);
}

/* The next changes before `end`. All changes of a row are in one batch, so a row is either done or
 * untouched when the command is interrupted. So are a row and its cascade, or a foreign key would
 * be broken between two batches. */
static struct range next_batch(const struct undo *u, uint32_t end)
{
    struct range range = {end, end};
    uint64_t open = 0, batch = u->options->batch;
    while (range.begin > 0 && (!batch || end - range.begin < batch || open ||
                               u->changes[range.begin - 1].is_cascade)) {
        const struct row_change *change = &u->changes[--range.begin];
        open += u->rows[change->row].last == range.begin;
        open -= change->previous == NONE;
    }
    return range;
}

static void note_commit(struct undo *u)
{
    const char *name = u->own;
    u->own[0] = 0;
    if (u->source.dialect.has_last_gtid) {
        name = server_value(u->r, &u->source, "SELECT @@last_gtid");
    } else {
        u->watched = (struct range){0, 0};
        collect_catch_up(u);
    }
    buf_str_nul(&u->committed, name[0] ? name : "?");
}

/* Returns false if the transaction was rolled back. */
static bool restore_batch(struct undo *u, struct range range)
{
    struct run *r = u->r;
    uint64_t conflicts = u->n_conflicts;
    server_ask(r, &u->source, "BEGIN");
    for (const struct table *t = u->tables; t; t = t->next) {
        if (t->is_undone) {
            table_lock_definition(u, t);
        }
    }
    if (collect_catch_up(u) && u->has_new_ddl) {
        constraints_read(u);
    }
    decide_range(u, range, true);
    bool commits = run_ok(r) && (u->n_conflicts == conflicts || u->options->skip_conflicts) &&
                   rows_to_restore(u, range) && apply_range(u, range) && judge_restored(u, range) &&
                   check_no_source_change(u) && run_check_interrupt(r);
    if (commits) {
        u->is_commit_unknown = !server_ask(r, &u->source, "COMMIT") && !u->source.conn;
        return run_ok(r);
    }
    struct cleanup cleanup = run_cleanup_begin(r);
    server_ask(r, &u->source, "ROLLBACK"); /* if this fails, closing the connection does it */
    run_cleanup_end(r, &cleanup);
    return false;
}

static void restore_all(struct undo *u)
{
    struct run *r = u->r;
    forget_verdicts(u);
    run_hold_signals();
    unsigned tries = 0;
    for (uint32_t end = u->n_changes; end > 0 && run_ok(r);) {
        struct range range = next_batch(u, end);
        uint64_t conflicts = u->n_conflicts;
        struct attempt attempt = run_attempt(r);
        bool is_committed = restore_batch(u, range);
        if (!run_ok(r) && r->failure.number == ER_DEADLOCK && ++tries < TRIES) {
            run_recover(r, attempt, nullptr);
            conflicts_keep(u, conflicts);
            server_ask(r, &u->source, "SET " SESSION_TO_COMPARE);
            continue;
        }
        bool is_stopped = u->n_conflicts && !u->options->skip_conflicts;
        if (run_ok(r)) {
            count_rows(u, range, is_stopped);
        }
        if (!run_ok(r) || is_stopped) {
            break;
        }
        if (is_committed) {
            u->n_restored += rows_to_restore(u, range);
            note_commit(u);
            if (range.begin == 0 && run_recover(r, attempt, "after the commit")) {
                u->refusal = nullptr;
            }
        }
        end = range.begin;
        tries = 0;
    }
}

static void say_result(struct undo *u)
{
    struct run *r = u->r;
    const char *first = (const char *)u->committed.data;
    size_t n = 0;
    for (size_t at = 0; at < u->committed.len; at++) {
        n += !first[at];
    }
    if (!u->n_conflicts || u->options->skip_conflicts) {
        say_tables(u, true);
    }
    if (report_conflicts(u) && n == 0) {
        run_done(r, "There is nothing to restore.");
    } else if (n == 1) {
        run_done(r, "The undo was committed as %s.", first);
    } else {
        run_done(r, "The undo was committed in %zu transactions, starting with %s.", n,
                 first ? first : "");
    }
    if (u->is_commit_unknown) {
        run_explain(r, "It is unknown whether the last transaction was committed. "
                       "Run the same command again: rows that are restored count as done");
    } else if (n) {
        run_explain(r, "%" PRIu64 " %s restored and committed. Run the command again to continue",
                    u->n_restored, u->n_restored == 1 ? "row is" : "rows are");
    }
}

static void undo_steps(struct undo *u)
{
    struct run *r = u->r;
    const struct undo_options *options = u->options;
    if (!u->names || !open_source(u) || !collect_mistake(u)) {
        return;
    }
    if (!u->n_changes) {
        run_fail(r, ERROR_nothing_to_undo,
                 options->tables ? "the transactions changed no rows of the tables in --table"
                                 : "the transactions changed no rows");
    }
    table_check_ignored_columns(u);
    if (!options->sql) {
        apply_check_settings(u);
        check_not_replica(u);
    }
    if (!constraints_read(u)) {
        return;
    }
    say_mistake(u);
    /* If nobody reads the plan and there is one transaction, its own comparison is enough. */
    bool needs_plan = !options->apply || !r->options.yes || options->batch;
    if (needs_plan && !make_plan(u)) {
        return;
    }
    /* This also shows whether the account may send row events. */
    if (!options->sql && !apply_prepare(u)) {
        return;
    }
    if (options->sql && script_check(u)) {
        script_print(u);
    } else if (!options->apply) {
        if (!r->options.dry_run) {
            run_done(r, "Nothing was changed. To do this, add --apply.");
        }
    } else if (consent_continue(r, "the undo changes rows on %s", u->source.name)) {
        restore_all(u);
        say_result(u);
    }
}

void undo_transactions(struct run *r, const struct undo_options *options, struct json *j)
{
    struct undo u = {.r = r, .options = options, .file = -1, .committed.max = VALUE_MAX};
    r->says_to_stderr = options->sql;
    u.names = txn_names_read(r, options->names, options->n_names);
    undo_steps(&u);
    affected_advise(&u);
    if (options->apply && !u.committed.len && !u.is_commit_unknown && u.n_transactions) {
        run_explain(r, "Nothing was changed.");
    }
    put_json(&u, j);
    progress_clear();
    conflicts_keep(&u, 0);
    mem_free(u.conflicts);
    log_decoder_close(u.decoder);
    txn_names_free(u.names);
    server_close(&u.source);
    tables_free(&u);
    affected_free(&u);
    mistake_close(&u);
    mem_free(u.statement);
    mem_free(u.freed);
    buf_free(&u.committed);
}
