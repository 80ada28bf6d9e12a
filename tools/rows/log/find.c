/* find.c: `holdfast log find`: prints one line for each transaction that matches.
 *
 * Happy path: a transaction consists of changes: the rows of one event, or one statement that was
 * logged as such. It is printed if it has a change that passes all filters. Rows are only counted,
 * by their lengths, unless --key asks for their values.
 *
 * Timestamps do not always increase. So --since opens the range at the first transaction of that
 * time, and an older time after that does not close it. --until ends the search only after
 * LATE_IN_A_ROW later transactions.
 *
 * Failure modes: anything that cannot be determined is reported. Rows that cannot be counted show
 * as "?", and pass --min-rows. If the search fails, its last line says so, because a pipe hides the
 * exit status. */
#include "tools/rows/log/find.h"

#include "protocol/base/mem.h"
#include "protocol/binlog/pattern.h"
#include "tools/common/client/progress.h"
#include "tools/rows/log/columns.h"
#include "tools/rows/log/key.h"
#include "tools/rows/log/summary.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

constexpr int LATE_IN_A_ROW = 1000;
/* lines are written when they have this size, or after WRITE_AFTER */
constexpr int WRITE_BYTES = 64 << 10;
constexpr int NAMES_MAX = 64 << 20; /* bytes of the names of the tables of one statement */
constexpr int ALL_ROWS_KINDS = (1 << ROWS_KINDS) - 1;
#define WRITE_AFTER 0.05 /* seconds */
#define OLDER_ONES "Earlier transactions were purged, or predate the cluster"

struct search {
    struct run *r;
    const struct find_options *options;
    unsigned kinds; /* those that are wanted: a bit for each enum change_kind */
    bool has_filter;
    struct log_decoder *decoder;
    struct row_key *key;         /* NULL: not given */
    struct log_columns *columns; /* only for the key */

    /* the range */
    bool is_open, is_inside;
    unsigned late_in_a_row;
    uint64_t searched;
    uint32_t first_time, last_time; /* of the transactions that were searched */

    /* the current transaction */
    struct summary summary;
    bool matches, has_uncounted_match;
    uint64_t matching_rows;
    /* the statement that has made the rows which come now */
    struct buf statement;
    bool has_statement, statement_has_text;
    bool lacks_statement;

    struct buf table_names;
    struct buf out;
    struct summary_widths widths;
    double write_at; /* clock_seconds */
    uint64_t found, without_statement;
    bool is_over; /* the range has ended, or nobody reads the output any more */
};

/* ---- changes ---- */

static bool has_text(const struct search *s, const struct event_query *q)
{
    const char *wanted = s->options->text;
    size_t n = wanted ? strlen(wanted) : 0;
    for (size_t at = 0; n && n <= q->text_len - at; at++) {
        if ((q->text[at] | 0x20) == (wanted[0] | 0x20) && !strncasecmp(q->text + at, wanted, n)) {
            return true;
        }
    }
    return !n;
}

/* The line shows the statement of the first change that matches. */
static void note_match(struct search *s, const void *statement, size_t n)
{
    if (!s->matches) {
        summary_set_statement(&s->summary, statement, n);
    }
    s->matches = true;
}

static void take_statement(struct search *s, const struct event_query *q)
{
    buf_reset(&s->statement);
    buf_bytes(&s->statement, q->text,
              q->text_len < SUMMARY_STATEMENT_MAX ? q->text_len : SUMMARY_STATEMENT_MAX);
    s->has_statement = true;
    s->statement_has_text = has_text(s, q);
}

static void take_rows(struct search *s, const struct log_item *item)
{
    const struct table_map *map = &item->table->map;
    unsigned kind = 1u << item->rows.kind;
    size_t known = s->summary.n_tables;
    struct summary_table *t = summary_table(&s->summary, map->db, map->table);
    if (s->summary.n_tables > known) {
        t->is_wanted = pattern_matches(s->options->tables, map->db, map->table);
    }
    uint64_t count = 0;
    bool is_counted = !item->table->unreadable && !rows_count(&item->rows, map, &count, nullptr);
    count = is_counted ? count : 0;
    t->rows[item->rows.kind] += count;
    t->uncounted |= is_counted ? 0 : kind;
    s->summary.uncounted |= t->uncounted;
    s->summary.kinds |= kind;

    bool is_wanted = t->is_wanted && s->kinds & kind;
    if (is_wanted && s->key) {
        count = is_counted ? row_key_count(s->key, log_columns_of(s->columns, item), item) : 0;
        is_wanted = count > 0;
        if (!is_counted) {
            row_key_miss(s->key, item->txn);
        }
    }
    if (is_wanted) {
        s->lacks_statement = s->lacks_statement || !s->has_statement;
        if (!s->options->text || (s->has_statement && s->statement_has_text)) {
            note_match(s, s->statement.data, s->has_statement ? s->statement.len : 0);
            s->matching_rows += count;
            s->has_uncounted_match = s->has_uncounted_match || !is_counted;
        }
    }
    s->has_statement = s->has_statement && !(item->rows.flags & ROWS_STATEMENT_END);
}

static char *to_lower(const char *name)
{
    char *lower = mem_str(name);
    for (char *p = lower; *p; p++) {
        *p = *p >= 'A' && *p <= 'Z' ? (char)(*p | 0x20) : *p;
    }
    return lower;
}

/* `name` is "" for a statement about a whole database. */
static bool names_match(const char *patterns, const struct event_query *q, const char *db,
                        const char *name)
{
    return name[0] ? pattern_matches(patterns, db, name)
                   : pattern_may_match_in(patterns, db) && query_may_alter(q, db, "");
}

/* Adds the tables of a statement to the summary. Returns whether a wanted one is among them. */
static bool take_tables(struct search *s, const struct event_query *q, unsigned uncounted)
{
    const char *patterns = s->options->tables;
    bool is_wanted = !patterns;
    buf_reset(&s->table_names);
    query_tables(q, &s->table_names);
    struct cur names = cur_of(s->table_names.data, s->table_names.len);
    while (cur_left(&names)) {
        size_t n;
        const char *db = cur_str_nul(&names, &n), *name = cur_str_nul(&names, &n);
        if (cur_ok(&names)) {
            struct summary_table *t = summary_table(&s->summary, db, name);
            t->is_wanted = names_match(patterns, q, db, name);
            /* with lower_case_table_names, a statement may spell them in any case */
            LOCAL_STR(lower_db) = to_lower(db);
            LOCAL_STR(lower_name) = to_lower(name);
            t->is_wanted = t->is_wanted || names_match(patterns, q, lower_db, lower_name);
            t->uncounted |= uncounted;
            is_wanted = is_wanted || t->is_wanted;
        }
    }
    return is_wanted;
}

static void take_control(struct search *s, const struct event_query *q)
{
    bool commits = event_query_begins(q, "XA COMMIT");
    if (commits || event_query_begins(q, "XA ROLLBACK")) {
        s->summary.xa = commits ? XA_COMMITS : XA_ROLLS_BACK;
        if (!s->options->tables && !s->options->kinds && !s->key && has_text(s, q)) {
            note_match(s, q->text, q->text_len);
        }
    }
}

static void take_query(struct search *s, const struct log_txn *txn, const struct event_query *q)
{
    unsigned kinds = 0;
    enum query_kind kind = query_kind(q);
    switch (kind) {
    case QUERY_CONTROL: take_control(s, q); return;
    case QUERY_ROLLBACK: s->summary.has_rollback = true; return;
    case QUERY_INSERT: kinds = 1u << CHANGE_INSERT; break;
    case QUERY_UPDATE: kinds = 1u << CHANGE_UPDATE; break;
    case QUERY_DELETE: kinds = 1u << CHANGE_DELETE; break;
    case QUERY_CALL: kinds = ALL_ROWS_KINDS; break;
    case QUERY_DDL: kinds = 1u << CHANGE_DDL; break;
    }
    s->summary.kinds |= kinds;
    s->summary.uncounted |= kinds & ALL_ROWS_KINDS;
    /* a stored function may have changed any table */
    bool is_wanted = take_tables(s, q, kinds & ALL_ROWS_KINDS) || kind == QUERY_CALL;
    is_wanted = is_wanted && s->kinds & kinds && has_text(s, q);
    if (is_wanted && s->key && kind != QUERY_DDL) {
        row_key_miss(s->key, txn);
    } else if (is_wanted && !s->key) {
        note_match(s, q->text, q->text_len);
        s->has_uncounted_match = s->has_uncounted_match || kind != QUERY_DDL ||
                                 query_effects(q) & QUERY_REMOVES_ROWS;
    }
}

/* ---- output ---- */

static void write_lines(struct search *s)
{
    struct errmsg em;
    progress_clear();
    if (out_print(STDOUT_FILENO, &s->out, &em)) {
        run_fail(s->r, ERROR_file_error, "%s", em.text);
    }
    s->is_over = s->is_over || s->out.len; /* the pipe is closed */
    s->write_at = clock_seconds() + WRITE_AFTER;
}

static void warn(struct search *s, const char *text)
{
    write_lines(s);
    report_warn("%s", text);
}

static void warn_of_missing_statement(struct search *s, const struct log_txn *txn)
{
    struct span event;
    char name[LOG_NAME_SIZE], text[2 * LOG_NAME_SIZE];
    bool is_mariadb = log_decoder_format(s->decoder, &event)->flavour == FLAVOUR_MARIADB;
    log_txn_name(txn, name);
    snprintf(
        text, sizeof text,
        "the source has not logged the statements of %s, so --text cannot find it. Search with "
        "--table and --kind.\nThis is normal for an undo. To log other statements, run "
        "SET GLOBAL %s = ON on the source and its candidates, and add it to their configuration",
        name, is_mariadb ? "binlog_annotate_row_events" : "binlog_rows_query_log_events");
    warn(s, text);
}

/* ---- transactions ---- */

static void note_oldest(const struct search *s, const struct log_txn *txn)
{
    char time[LOG_TIME_SIZE];
    if (s->options->since && txn->time > s->options->since &&
        log_decoder_began_at_oldest(s->decoder)) {
        log_time_text(txn->time, time);
        report_note("the cluster's binlog begins at %s UTC. " OLDER_ONES, time);
    }
}

static void begin_transaction(struct search *s, const struct log_txn *txn)
{
    const struct find_options *o = s->options;
    if (txn->time >= o->since) { /* an older time stays where the transaction before it is */
        if (!s->is_open) {
            note_oldest(s, txn);
            /* Not earlier, because a transaction of any table may be the one that opens the range.
             */
            log_decoder_want_tables(s->decoder, o->tables);
        }
        s->is_open = true;
        s->is_inside = !o->until || txn->time <= o->until;
    }
    s->late_in_a_row = s->is_open && !s->is_inside ? s->late_in_a_row + 1 : 0;
    s->is_over = s->is_over || s->late_in_a_row > LATE_IN_A_ROW;
    summary_begin(&s->summary);
    s->matches = s->has_uncounted_match = s->has_statement = s->lacks_statement = false;
    s->matching_rows = 0;
}

static void end_transaction(struct search *s, const struct log_txn *txn)
{
    if (txn->has_probe_row && !s->summary.kinds && !s->summary.is_incident) {
        return;
    }
    s->first_time = s->searched++ ? s->first_time : txn->time;
    s->last_time = txn->time;
    if (s->options->text && s->lacks_statement && !s->matches && !s->without_statement++) {
        warn_of_missing_statement(s, txn);
    }
    bool is_large = s->matching_rows >= s->options->min_rows || s->has_uncounted_match;
    /* an incident may hide any change */
    if (s->has_filter && !(s->matches && is_large) && !s->summary.is_incident) {
        return;
    }
    s->found++;
    s->summary.xa = txn->is_xa_prepare ? XA_PREPARES : s->summary.xa;
    if (s->r->options.json) {
        summary_put_json(&s->out, &s->summary, txn);
    } else {
        summary_put_line(&s->out, &s->summary, txn, &s->widths);
    }
}

static void take_item(struct search *s, const struct log_item *item)
{
    if (s->columns) {
        log_columns_pass(s->columns, item);
    }
    if (item->kind == LOG_BEGIN) {
        begin_transaction(s, item->txn);
    }
    if (!s->is_inside) {
        return;
    }
    switch (item->kind) {
    case LOG_BEGIN: break;
    case LOG_STATEMENT: take_statement(s, &item->query); break;
    case LOG_QUERY: take_query(s, item->txn, &item->query); break;
    case LOG_ROWS: take_rows(s, item); break;
    case LOG_INCIDENT: s->summary.is_incident = true; break;
    case LOG_END: end_transaction(s, item->txn); break;
    }
}

/* ---- the search ---- */

static void read_kinds(struct search *s)
{
    const char *at = s->options->kinds;
    s->kinds = at ? 0 : (1u << CHANGE_KINDS) - 1;
    while (at && run_ok(s->r)) {
        size_t n = strcspn(at, ","), kind = 0;
        while (kind < CHANGE_KINDS && (strlen(CHANGE_KIND_NAMES[kind]) != n ||
                                       strncasecmp(CHANGE_KIND_NAMES[kind], at, n) != 0)) {
            kind++;
        }
        if (kind == CHANGE_KINDS) {
            run_fail_usage(s->r, "--kind: '%.*s' is not insert, update, delete or ddl", (int)n, at);
        }
        s->kinds |= 1u << kind;
        at = at[n] ? at + n + 1 : nullptr;
    }
}

static void say_nothing_found(const struct search *s)
{
    const struct find_options *o = s->options;
    char from[LOG_TIME_SIZE], to[LOG_TIME_SIZE];
    log_time_text(s->searched ? s->first_time : o->since, from);
    log_time_text(s->searched ? s->last_time : o->until, to);
    if (s->searched && log_decoder_has_skipped(s->decoder)) {
        report_note("nothing found from %s to %s UTC%s", from, to, o->since ? "" : ". " OLDER_ONES);
    } else if (s->searched) {
        report_note("nothing found in %" PRIu64 " transaction%s from %s to %s UTC%s", s->searched,
                    s->searched == 1 ? "" : "s", from, to, o->since ? "" : ". " OLDER_ONES);
    } else {
        report_note("nothing found: the cluster's binlog has no transaction%s%s%s%s%s",
                    o->since ? " since " : "", o->since ? from : "", o->until ? " until " : "",
                    o->until ? to : "", o->since || o->until ? " UTC" : "");
    }
    if (o->tables && s->searched && s->kinds & (1u << ROWS_UPDATE | 1u << ROWS_DELETE)) {
        report_note(
            "only MySQL 9.6 and later log the rows that a foreign key's cascade changes; on other servers, search for the parent table");
    }
    struct span event;
    const struct event_format *format = log_decoder_format(s->decoder, &event);
    if (o->since && format && format->flavour == FLAVOUR_MARIADB) {
        report_note(
            "MariaDB logs when a statement began. To find a long one, give an earlier --since");
    }
}

/* Only an account with the role monitor or admin can find this out. */
static void warn_unless_current(struct search *s)
{
    struct run *r = s->r;
    (void)run_try(r, "SHOW CLUSTER STATUS LIKE 'Holdfast_source_phase'");
    const char *phase = rows_find(&r->rows, "Holdfast_", "source_phase");
    if (phase && strcmp(phase, SOURCE_PHASE_NAMES[SOURCE_STREAMING]) != 0) {
        report_warn(
            "the cluster is not reading from its source now (%s), so newer transactions may be missing. See holdfast status",
            phase);
    }
}

static void end_search(struct search *s)
{
    write_lines(s);
    bool is_read = !s->out.len;
    if (!run_ok(s->r) && s->found && !s->r->options.json) {
        buf_str(&s->out, LOG_INCOMPLETE " the search failed here\n");
        write_lines(s);
    }
    if (!run_ok(s->r) || !is_read) {
        return;
    }
    if (s->without_statement > 1) {
        report_warn("--text could not search %" PRIu64 " transactions without statements",
                    s->without_statement);
    }
    if (s->key) {
        row_key_report(s->key);
    }
    if (!s->is_over) {
        warn_unless_current(s);
    }
    if (!s->found) {
        say_nothing_found(s);
    }
}

static struct search search_new(struct run *r, const struct find_options *o)
{
    struct search s = {.r = r,
                       .options = o,
                       .has_filter = o->tables || o->kinds || o->text || o->key || o->min_rows,
                       .statement.max = SUMMARY_STATEMENT_MAX,
                       .table_names.max = NAMES_MAX,
                       .out.max = SIZE_MAX};
    read_kinds(&s);
    return s;
}

static void search_free(struct search *s)
{
    log_decoder_close(s->decoder);
    log_columns_close(s->columns);
    row_key_free(s->key);
    summary_free(&s->summary);
    buf_free(&s->statement);
    buf_free(&s->table_names);
    buf_free(&s->out);
}

void find_transactions(struct run *r, const struct find_options *o)
{
    struct log_item item;
    struct search s = search_new(r, o);
    if (o->until && o->until < o->since) {
        run_fail_usage(r, "--until is before --since");
    }
    if (o->key) {
        s.key = row_key_read(r, o->key);
        s.columns = log_columns_open(r);
    }
    s.decoder = log_decoder_open(r, &(struct log_start){.since = o->since}, false);
    while (s.decoder && !s.is_over && log_decoder_next(s.decoder, &item)) {
        take_item(&s, &item);
        if (s.out.len && (s.out.len >= WRITE_BYTES || clock_seconds() >= s.write_at)) {
            write_lines(&s);
        }
    }
    end_search(&s);
    search_free(&s);
}

void find_put_lines(struct run *r, const struct log_place *from, size_t n, struct buf *out)
{
    static const struct find_options all;
    struct log_item item;
    struct search s = search_new(r, &all);
    s.decoder = log_decoder_open(r, &(struct log_start){.place = from}, false);
    while (s.decoder && s.found < n && log_decoder_next(s.decoder, &item)) {
        take_item(&s, &item);
    }
    buf_bytes(out, s.out.data, s.out.len);
    search_free(&s);
}
