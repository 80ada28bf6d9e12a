/* show.c: `holdfast log show`: prints the rows and the statements of transactions.
 *
 * Happy path: each row and each statement is printed when the decoder returns it. The heading of a
 * transaction, and the statement that made some rows, wait until the filters let a row through.
 *
 * Failure modes: what was printed stays, and the run fails. A closed pipe is not a failure. */
#include "tools/rows/log/show.h"

#include "protocol/base/mem.h"
#include "protocol/binlog/pattern.h"
#include "tools/common/client/progress.h"
#include "tools/rows/log/charset.h"
#include "tools/rows/log/columns.h"
#include "tools/rows/log/key.h"
#include "tools/rows/log/shown.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* output is written when there is so much, and after each transaction */
constexpr int WRITE_BYTES = 64 << 10;
constexpr int NAME_WIDTH_MAX = 32; /* characters; longer names of columns are not aligned */

struct show {
    struct run *r;
    const struct show_options *options;
    struct txn_names *names;
    struct row_key *key;
    struct log_columns *columns;
    struct log_decoder *decoder;
    struct buf out;
    bool is_closed; /* nobody reads the output any more */
    bool has_printed;

    /* the present transaction */
    bool is_wanted, has_begun;
    char name[LOG_NAME_SIZE], time[LOG_TIME_SIZE + 1];
    struct buf statement; /* that made the following rows; empty after it was printed */
    uint64_t counts[ROWS_KINDS];

    bool hides_unchanged; /* --changed, and a known key tells the rows of this table apart */
    struct cell *before, *after;
    struct shown value;
};

static void write_output(struct show *s)
{
    struct errmsg em;
    progress_clear();
    if (out_print(STDOUT_FILENO, &s->out, &em)) {
        run_fail(s->r, ERROR_file_error, "%s", em.text);
    }
    s->is_closed = s->out.len > 0;
}

/* ---- transactions and statements ---- */

/* Begins the line of JSON for one thing in the transaction. */
static struct json begin_line(struct show *s, const char *type)
{
    struct json j = json_begin_line(&s->out);
    json_str(&j, "gtid", s->name);
    json_str(&j, "time", s->time);
    json_str(&j, "type", type);
    return j;
}

static void begin_transaction(struct show *s, const struct log_txn *txn)
{
    if (s->has_begun) {
        return;
    }
    log_txn_name(txn, s->name);
    if (s->r->options.json) {
        log_time_json(txn->time, s->time);
    } else {
        log_time_text(txn->time, s->time);
        out_text(&s->out, s->has_printed ? "\n" : "", s->name, "  ");
        out_text(&s->out, "", s->time, " UTC\n");
    }
    s->has_begun = s->has_printed = true;
}

/* Each line begins with "--", so that no text can pose as a row or as a transaction. */
static void print_statement(struct show *s, const char *type, struct span db, struct span text)
{
    const char *p = text.len ? (const char *)text.data : "", *end = p + text.len;
    if (s->r->options.json) {
        struct json j = begin_line(s, type);
        json_text(&j, "database", db.len ? (const char *)db.data : nullptr, db.len);
        json_text(&j, "statement", p, text.len);
        json_end(&j, '}');
        return;
    }
    if (db.len) {
        buf_str(&s->out, "  -- USE ");
        out_plain(&s->out, (const char *)db.data, db.len);
        buf_u8(&s->out, '\n');
    }
    for (const char *line_end; p < end; p = line_end + (line_end < end)) {
        line_end = memchr(p, '\n', (size_t)(end - p));
        line_end = line_end ? line_end : end;
        buf_str(&s->out, "  -- ");
        out_plain(&s->out, p, (size_t)(line_end - p));
        buf_u8(&s->out, '\n');
    }
}

static bool query_is_wanted(const struct show *s, const struct event_query *q, enum query_kind kind)
{
    LOCAL_BUF(tables, SHOWN_MAX);
    if (kind == QUERY_CONTROL || kind == QUERY_ROLLBACK) {
        /* They say which of the rows count. */
        bool is_plain = event_query_is(q, "BEGIN") || event_query_is(q, "COMMIT");
        return !is_plain && (s->has_begun || !(s->options->tables || s->key));
    }
    if (!s->options->tables || kind == QUERY_CALL) {
        return true;
    }
    query_tables(q, &tables);
    for (struct cur c = cur_of(tables.data, tables.len); cur_left(&c);) {
        size_t n;
        const char *db = cur_str_nul(&c, &n), *table = cur_str_nul(&c, &n);
        if (n ? pattern_matches(s->options->tables, db, table)
              : pattern_may_match_in(s->options->tables, db)) {
            return true;
        }
    }
    return false;
}

static void take_query(struct show *s, const struct log_item *item)
{
    const struct event_query *q = &item->query;
    struct span text = {(const uint8_t *)q->text, q->text_len}, format;
    char collation[COLLATION_NAME_SIZE];
    LOCAL_BUF(converted, SHOWN_MAX);
    enum query_kind kind = query_kind(q);
    bool is_control = kind == QUERY_CONTROL || kind == QUERY_ROLLBACK;
    buf_reset(&s->statement);
    if (!query_is_wanted(s, q, kind)) {
        return;
    }
    if (s->key && !is_control) {
        if (kind != QUERY_DDL) {
            row_key_miss(s->key, item->txn);
        }
        return;
    }
    if (collation_name(log_decoder_format(s->decoder, &format)->flavour,
                       event_query_session(q).collation, collation) &&
        charset_to_utf8(collation, text, &converted)) {
        text = (struct span){converted.data, converted.len};
    }
    begin_transaction(s, item->txn);
    print_statement(s, kind == QUERY_DDL ? "ddl" : "query",
                    (struct span){(const uint8_t *)q->db, is_control ? 0 : q->db_len}, text);
    if (kind != QUERY_DDL && !is_control && !s->r->options.json) {
        buf_str(&s->out, "  logged as a statement: the binlog does not have its rows\n");
    }
}

static void take_incident(struct show *s, const struct log_txn *txn)
{
    begin_transaction(s, txn);
    if (s->r->options.json) {
        struct json j = begin_line(s, "incident");
        json_end(&j, '}');
    } else {
        buf_str(&s->out,
                "  INCIDENT: the source reports that changes are missing from its binlog here\n");
    }
}

static void end_transaction(struct show *s, const struct log_txn *txn)
{
    static const char *const words[ROWS_KINDS] = {"inserted", "updated", "deleted"};
    if (s->r->options.json) {
        struct json j = begin_line(s, "end");
        for (size_t i = 0; i < ROWS_KINDS; i++) {
            json_u64(&j, words[i], s->counts[i]);
        }
        json_bool(&j, "xa_prepare", txn->is_xa_prepare);
        json_end(&j, '}');
        return;
    }
    const char *before = "  rows: ";
    for (size_t i = 0; i < ROWS_KINDS; i++) {
        if (s->counts[i]) {
            buf_printf(&s->out, "%s%" PRIu64 " %s", before, s->counts[i], words[i]);
            before = ", ";
        }
    }
    buf_str(&s->out, before[0] == ',' ? "\n" : "");
    if (txn->is_xa_prepare) {
        buf_str(&s->out, "  only prepared (XA): a later transaction commits it or rolls it back\n");
    }
}

/* ---- rows ---- */

static const char *const diff_operations[] = {"replace", "insert", "remove"};

static const char *column_label(const struct table_map *map, size_t column, char number[24])
{
    if (map->columns[column].name[0]) {
        return map->columns[column].name;
    }
    snprintf(number, 24, "@%zu", column + 1);
    return number;
}

static size_t count_characters(const char *text)
{
    size_t n = 0;
    for (; *text; text++) {
        n += (*text & 0xc0) != 0x80;
    }
    return n;
}

/* A value whose old one is not logged counts as changed. */
static bool is_changed(const struct show *s, enum rows_kind kind, size_t column)
{
    const struct cell *old = &s->before[column], *new = &s->after[column];
    return kind == ROWS_UPDATE && new->state != CELL_ABSENT &&
           (old->state != new->state || old->value.len != new->value.len ||
            (new->value.len && memcmp(old->value.data, new->value.data, new->value.len) != 0));
}

static bool is_printed(const struct show *s, const struct table_map *map, enum rows_kind kind,
                       size_t column)
{
    return kind != ROWS_UPDATE || !s->hides_unchanged || map->columns[column].is_key ||
           is_changed(s, kind, column);
}

/* These two print a cell as text if `j` is NULL, and otherwise as a field of that object. */
static void print_cell(struct show *s, struct json *j, const char *key, const struct table_map *map,
                       size_t column, const struct cell *cell);

static void print_json_diffs(struct show *s, struct json *j, const char *key,
                             const struct table_map *map, size_t column, const struct cell *cell)
{
    struct cur diffs = cur_of(cell->value.data, cell->value.len);
    struct json_diff diff;
    if (j) {
        json_open(j, key, '{');
        json_open(j, "json_diff", '[');
    } else {
        buf_str(&s->out, "(in part)");
    }
    for (const char *before = " "; value_next_json_diff(&diffs, &diff); before = "; ") {
        if (j) {
            json_open(j, nullptr, '{');
            json_str(j, "operation", diff_operations[diff.operation]);
            json_text(j, "path", (const char *)diff.path.data, diff.path.len);
        } else {
            buf_printf(&s->out, "%s%s ", before, diff_operations[diff.operation]);
            out_plain(&s->out, (const char *)diff.path.data, diff.path.len);
        }
        if (diff.value.state == CELL_VALUE) {
            buf_str(&s->out, j ? "" : " = ");
            print_cell(s, j, "value", map, column, &diff.value);
        }
        if (j) {
            json_close(j, '}');
        }
    }
    if (j) {
        json_close(j, ']');
        json_close(j, '}');
    }
    if (!cur_done(&diffs)) {
        run_fail(s->r, ERROR_binlog_unreadable,
                 "cannot read the changes of column %zu of %s.%s in %s", column + 1, map->db,
                 map->table, s->name);
    }
}

static void print_cell(struct show *s, struct json *j, const char *key, const struct table_map *map,
                       size_t column, const struct cell *cell)
{
    if (cell->state == CELL_JSON_DIFF) {
        print_json_diffs(s, j, key, map, column, cell);
    } else if (cell->state != CELL_VALUE && j) {
        json_str(j, key, nullptr);
    } else if (cell->state != CELL_VALUE) {
        buf_str(&s->out, cell->state == CELL_NULL ? "NULL" : "(not logged)");
    } else if (!shown_read(s->r, map, column, cell, &s->value)) {
        return;
    } else if (j) {
        shown_put_json(j, key, &s->value);
    } else {
        shown_put_text(&s->out, &s->value);
    }
}

static void print_image(struct show *s, struct json *j, const char *key,
                        const struct table_map *map, enum rows_kind kind, const struct cell *cells)
{
    char number[24];
    json_open(j, key, '{');
    for (size_t i = 0; i < map->n; i++) {
        if (cells[i].state != CELL_ABSENT && is_printed(s, map, kind, i)) {
            print_cell(s, j, column_label(map, i, number), map, i, &cells[i]);
        }
    }
    json_close(j, '}');
}

static void print_row_as_json(struct show *s, const struct table_map *map, enum rows_kind kind)
{
    static const char *const types[ROWS_KINDS] = {"insert", "update", "delete"};
    struct json j = begin_line(s, types[kind]);
    char number[24];
    json_str(&j, "database", map->db);
    json_str(&j, "table", map->table);
    if (kind != ROWS_INSERT) {
        print_image(s, &j, "before", map, kind, s->before);
    }
    if (kind != ROWS_DELETE) {
        print_image(s, &j, "after", map, kind, s->after);
    }
    if (kind == ROWS_UPDATE) {
        json_open(&j, "changed", '[');
        for (size_t i = 0; i < map->n; i++) {
            if (is_changed(s, kind, i)) {
                json_str(&j, nullptr, column_label(map, i, number));
            }
        }
        json_close(&j, ']');
    }
    json_end(&j, '}');
}

/* `width` is that of the names of the columns. */
static void print_row_as_text(struct show *s, const struct table_map *map, enum rows_kind kind,
                              size_t width)
{
    static const char *const verbs[ROWS_KINDS] = {"  INSERT ", "  UPDATE ", "  DELETE "};
    char number[24];
    out_text(&s->out, verbs[kind], map->db, ".");
    out_text(&s->out, "", map->table, "\n");
    for (size_t i = 0; i < map->n; i++) {
        const struct cell *first = kind == ROWS_INSERT ? &s->after[i] : &s->before[i];
        bool has_changed = is_changed(s, kind, i);
        if (!has_changed && (first->state == CELL_ABSENT || !is_printed(s, map, kind, i))) {
            continue;
        }
        const char *label = column_label(map, i, number);
        out_text(&s->out, has_changed ? "    * " : "      ", label, "  ");
        for (size_t n = count_characters(label); n < width; n++) {
            buf_u8(&s->out, ' ');
        }
        print_cell(s, nullptr, nullptr, map, i, first);
        if (has_changed) {
            buf_str(&s->out, " -> ");
            print_cell(s, nullptr, nullptr, map, i, &s->after[i]);
        }
        buf_u8(&s->out, '\n');
    }
}

static size_t measure_labels(const struct table_map *map)
{
    size_t width = 0;
    char number[24];
    for (size_t i = 0; i < map->n; i++) {
        size_t n = count_characters(column_label(map, i, number));
        width = n > width && n <= NAME_WIDTH_MAX ? n : width;
    }
    return width;
}

static void print_row(struct show *s, const struct log_txn *txn, const struct table_map *map,
                      enum rows_kind kind, size_t width)
{
    begin_transaction(s, txn);
    if (s->statement.len) {
        print_statement(s, "statement", (struct span){.len = 0},
                        (struct span){s->statement.data, s->statement.len});
        buf_reset(&s->statement);
    }
    size_t start = s->out.len;
    if (s->r->options.json) {
        print_row_as_json(s, map, kind);
    } else {
        print_row_as_text(s, map, kind, width);
    }
    s->out.len = run_ok(s->r) ? s->out.len : start; /* no part of a row */
    s->counts[kind]++;
    if (s->out.len >= WRITE_BYTES) {
        write_output(s);
    }
}

static void take_rows(struct show *s, struct log_item *item)
{
    struct errmsg em;
    enum rows_kind kind = item->rows.kind;
    if (!pattern_matches(s->options->tables, item->table->map.db, item->table->map.table)) {
        return;
    }
    const struct table_map *map = log_columns_of(s->columns, item);
    if (s->key && !row_key_begin(s->key, map, item->txn)) {
        return;
    }
    s->before = mem_grow(s->before, 2 * map->n + 1, sizeof *s->before);
    s->after = s->before + map->n;
    s->hides_unchanged = false;
    for (size_t i = 0; i < map->n; i++) {
        s->hides_unchanged |= s->options->only_changed && map->columns[i].is_key;
    }
    size_t width = measure_labels(map);
    int rv = 0;
    while (run_ok(s->r) && !s->is_closed &&
           (rv = rows_next(&item->rows, map, s->before, s->after, &em)) > 0) {
        if (!s->key || row_key_matches(s->key, kind, s->before, s->after)) {
            print_row(s, item->txn, map, kind, width);
        }
    }
    if (rv < 0) {
        log_txn_name(item->txn, s->name);
        run_fail(s->r, ERROR_binlog_unreadable, "cannot read the rows of %s.%s in %s: %s", map->db,
                 map->table, s->name, em.text);
    }
}

/* ---- the binlog ---- */

/* Returns false after the last transaction that is wanted. */
static bool take_item(struct show *s, struct log_item *item)
{
    const struct show_options *options = s->options;
    log_columns_pass(s->columns, item);
    if (item->kind == LOG_BEGIN) {
        /* Times do not always rise, so --since only says where to begin. */
        bool goes_on = s->is_wanted && (options->follow || !s->names);
        s->is_wanted = (s->names ? txn_names_take(s->names, item->txn)
                                 : item->txn->time >= options->since) ||
                       goes_on;
        s->has_begun = false;
        memset(s->counts, 0, sizeof s->counts);
        buf_reset(&s->statement);
    }
    if (!s->is_wanted) {
        return true;
    }
    switch (item->kind) {
    case LOG_BEGIN: break;
    case LOG_STATEMENT:
        buf_reset(&s->statement);
        buf_bytes(&s->statement, item->query.text, item->query.text_len);
        break;
    case LOG_QUERY: take_query(s, item); break;
    case LOG_ROWS: take_rows(s, item); break;
    case LOG_INCIDENT: take_incident(s, item->txn); break;
    case LOG_END:
        if (s->names && !options->follow && !options->tables && !s->key) {
            begin_transaction(s, item->txn); /* also an empty one */
        }
        if (s->has_begun) {
            end_transaction(s, item->txn);
            write_output(s);
        }
        return options->follow || !s->names || !txn_names_all_found(s->names);
    }
    return true;
}

void show_transactions(struct run *r, const struct show_options *options)
{
    struct show s = {.r = r, .options = options, .out.max = SHOWN_MAX, .statement.max = SHOWN_MAX};
    struct log_item item;
    s.names = options->n_names ? txn_names_read(r, options->names, options->n_names) : nullptr;
    s.key = options->key ? row_key_read(r, options->key) : nullptr;
    s.columns = log_columns_open(r);
    struct log_start start = {.names = s.names, .since = options->since, .at_end = options->follow};
    s.decoder = run_ok(r) ? log_decoder_open(r, &start, options->follow) : nullptr;
    while (s.decoder && !s.is_closed && log_decoder_next(s.decoder, &item) &&
           take_item(&s, &item)) {
    }
    write_output(&s);
    if (run_ok(r) && !s.is_closed && (!s.names || txn_names_check_found(r, s.names))) {
        if (!s.has_printed) {
            report_note("no change matches");
        }
        if (s.key) {
            row_key_report(s.key);
        }
    }
    log_decoder_close(s.decoder);
    log_columns_close(s.columns);
    row_key_free(s.key);
    txn_names_free(s.names);
    shown_free(&s.value);
    buf_free(&s.statement);
    buf_free(&s.out);
    mem_free(s.before);
}
