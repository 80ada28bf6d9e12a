/* table.c: rows of text in two growing arrays. One holds bytes, the other holds cells that refer to
 * these bytes.
 *
 * Happy path: add all columns. Then call table_begin_row for each row, and add as many cells as
 * there are columns.
 *
 * Failure modes: a row with too few or too many cells is a bug in the caller and aborts the
 * program. If the rows become too large, reply_rows replaces them by an error for the client. */
#include "node/sql/table.h"

#include "node/sql/sql_session.h"

#include "protocol/admin/limits.h"
#include "protocol/base/check.h"
#include "protocol/base/err.h"
#include "protocol/base/mem.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

constexpr int TABLE_FIRST = 16;   /* number of cells that are allocated at first */
constexpr int COLUMNS_MAX = 4096; /* maximum number of columns of a table that another node sends */

/* marks a cell with the SQL value NULL */
#define CELL_NULL SIZE_MAX

struct table_cell {
    size_t at; /* offset in `bytes`, or CELL_NULL */
    size_t n;
};

struct column_head {
    char *name;
    enum table_type type;
};

struct table {
    struct column_head *columns;
    size_t n_columns;
    size_t n_cells, cap_cells;
    struct table_cell *cells __attribute__((counted_by(cap_cells)));
    size_t n_rows;
    struct buf bytes; /* the text of all cells, each with a NUL after it */
};

struct table *table_new(void)
{
    struct table *table = mem_new(sizeof *table);
    buf_init(&table->bytes, ANSWER_BYTES_MAX);
    return table;
}

static struct table *table_declared(enum answer_kind answer, bool with_optional)
{
    static const struct {
        enum answer_kind answer;
        const char *name;
        enum table_type type;
        bool is_optional;
    } all[] = {
#define C(a, name, type) {ANSWER_##a, #name, TABLE_##type, false},
#define O(a, name, type) {ANSWER_##a, #name, TABLE_##type, true},
#define A(a, ...) COLUMNS_OF_##a(C, O, a)
        ANSWERS(A)
#undef A
#undef O
#undef C
    };
    struct table *table = table_new();
    for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
        if (all[i].answer == answer && (with_optional || !all[i].is_optional)) {
            table_column(table, all[i].name, all[i].type);
        }
    }
    return table;
}

struct table *table_for(enum answer_kind answer)
{
    return table_declared(answer, true);
}

struct table *table_without_optional(enum answer_kind answer)
{
    return table_declared(answer, false);
}

struct table *table_of(const char *columns)
{
    struct table *table = table_new();
    char *copy = mem_str(columns), *rest = copy;
    for (char *name = strsep(&rest, " "); name; name = strsep(&rest, " ")) {
        table_typed_column(table, name);
    }
    mem_free(copy);
    return table;
}

void table_free(struct table *table)
{
    if (!table) {
        return;
    }
    for (size_t i = 0; i < table->n_columns; i++) {
        mem_free(table->columns[i].name);
    }
    mem_free(table->columns);
    mem_free(table->cells);
    buf_free(&table->bytes);
    mem_free(table);
}

void table_column(struct table *table, const char *name, enum table_type type)
{
    CHECK(table->n_rows == 0);
    table->columns = mem_grow(table->columns, table->n_columns + 1, sizeof *table->columns);
    table->columns[table->n_columns++] = (struct column_head){.name = mem_str(name), .type = type};
}

void table_typed_column(struct table *table, const char *name)
{
    static const char marks[] = "#~=&%^@";
    static const enum table_type types[] = {TABLE_NUMBER, TABLE_LONG,  TABLE_DOUBLE,  TABLE_BLOB,
                                            TABLE_SHORT,  TABLE_FLOAT, TABLE_DATETIME};
    const char *mark = strchr(marks, name[0]);
    if (mark && *mark) {
        table_column(table, name + 1, types[mark - marks]);
    } else {
        table_column(table, name, TABLE_TEXT);
    }
}

bool table_has_null(const struct table *table, size_t column)
{
    for (size_t row = 0; row < table->n_rows; row++) {
        if (table->cells[row * table->n_columns + column].at == CELL_NULL) {
            return true;
        }
    }
    return false;
}

static bool table_row_is_complete(const struct table *table)
{
    return table->n_cells == table->n_rows * table->n_columns;
}

void table_begin_row(struct table *table)
{
    CHECK(table->n_columns > 0 && table_row_is_complete(table));
    table->n_rows++;
}

static void table_add_cell(struct table *table, size_t at, size_t n)
{
    CHECK(table->n_rows > 0 && table->n_cells < table->n_rows * table->n_columns);
    if (table->n_cells == table->cap_cells) {
        table->cap_cells = table->cap_cells ? table->cap_cells * 2 : TABLE_FIRST;
        table->cells = mem_grow(table->cells, table->cap_cells, sizeof *table->cells);
    }
    table->cells[table->n_cells++] = (struct table_cell){.at = at, .n = n};
}

void table_bytes(struct table *table, const void *text, size_t n)
{
    size_t at = table->bytes.len;
    if (text) {
        buf_bytes(&table->bytes, text, n);
        buf_u8(&table->bytes, 0);
        table_add_cell(table, at, n);
    } else {
        table_add_cell(table, CELL_NULL, 0);
    }
}

void table_text(struct table *table, const char *text)
{
    table_bytes(table, text, text ? strlen(text) : 0);
}

void table_number(struct table *table, uint64_t v)
{
    table_printf(table, "%llu", (unsigned long long)v);
}

void table_number_if(struct table *table, bool known, uint64_t v)
{
    if (known) {
        table_number(table, v);
    } else {
        table_text(table, nullptr);
    }
}

void table_printf(struct table *table, const char *fmt, ...)
{
    size_t at = table->bytes.len;
    va_list ap;
    va_start(ap, fmt);
    buf_vprintf(&table->bytes, fmt, ap);
    va_end(ap);
    size_t n = table->bytes.len - at;
    buf_u8(&table->bytes, 0);
    table_add_cell(table, at, n);
}

size_t table_bytes_held(const struct table *table)
{
    return table->bytes.len + table->n_cells;
}

size_t table_columns(const struct table *table)
{
    return table->n_columns;
}

size_t table_rows(const struct table *table)
{
    return table->n_rows;
}

const char *table_name(const struct table *table, size_t column)
{
    CHECK(column < table->n_columns);
    return table->columns[column].name;
}

enum table_type table_type(const struct table *table, size_t column)
{
    CHECK(column < table->n_columns);
    return table->columns[column].type;
}

const char *table_cell(const struct table *table, size_t row, size_t column, size_t *n)
{
    CHECK(row < table->n_rows && column < table->n_columns && !table->bytes.err);
    const struct table_cell *cell = &table->cells[row * table->n_columns + column];
    if (n) {
        *n = cell->n;
    }
    return cell->at == CELL_NULL ? nullptr : (const char *)table->bytes.data + cell->at;
}

const char *table_cell_text(const struct table *table, size_t row, size_t column)
{
    const char *text = table_cell(table, row, column, nullptr);
    return text ? text : "";
}

void table_copy_row(struct table *to, const struct table *from, size_t row)
{
    table_begin_row(to);
    for (size_t i = 0; i < table_columns(to); i++) {
        size_t n = 0;
        const char *text = i < table_columns(from) ? table_cell(from, row, i, &n) : nullptr;
        table_bytes(to, text, n);
    }
}

/* Clears the reply, except for its notes. */
static void reset_reply(struct reply *reply, enum reply_kind kind)
{
    *reply = (struct reply){.kind = kind, .notes = reply->notes, .warnings = reply->warnings};
}

void reply_ok(struct reply *reply)
{
    reset_reply(reply, REPLY_OK);
}

bool reply_error(struct reply *reply, uint16_t code, const char *state, const char *fmt, ...)
{
    reset_reply(reply, REPLY_ERROR);
    reply->code = code;
    snprintf(reply->state, sizeof reply->state, "%s", state);
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(reply->message, sizeof reply->message, fmt, ap);
    va_end(ap);
    return false;
}

void reply_rows(struct reply *reply, struct table *table)
{
    CHECK(table_row_is_complete(table));
    if (table->bytes.err) {
        reply_fail(reply, ERROR_limit_exceeded, "cannot build the result: %s",
                   err_text(table->bytes.err));
        table_free(table);
        return;
    }
    reset_reply(reply, REPLY_ROWS);
    reply->table = table;
}

void reply_note(struct reply *reply, const char *level, uint16_t code, const char *fmt, ...)
{
    if (reply->warnings == REPLY_NOTES_MAX) {
        return;
    }
    reply->notes = mem_grow(reply->notes, reply->warnings + 1u, sizeof *reply->notes);
    struct reply_note *note = &reply->notes[reply->warnings++];
    *note = (struct reply_note){.level = level, .code = code};
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(note->text, sizeof note->text, fmt, ap);
    va_end(ap);
}

void reply_free(struct reply *reply)
{
    table_free(reply->table);
    mem_free(reply->notes);
    mem_free(reply->denied);
    sql_statement_free(reply->again);
    sql_vars_free(reply->loop_values);
    if (reply->work) {
        reply->work->free(reply->work);
    }
    reply->denied = nullptr;
    reply->work = nullptr;
    reply->again = nullptr;
    reply->loop_values = nullptr;
    reply->table = nullptr;
    reply->notes = nullptr;
    reply->warnings = 0;
}

/* ---- between nodes ---- */

static void put_table(struct buf *b, const struct table *t)
{
    size_t columns = table_columns(t), rows = table_rows(t);
    buf_u32(b, (uint32_t)columns);
    buf_u32(b, (uint32_t)rows);
    for (size_t i = 0; i < columns; i++) {
        buf_lenenc_str(b, table_name(t, i));
        buf_u8(b, (uint8_t)table_type(t, i));
    }
    for (size_t row = 0; row < rows; row++) {
        for (size_t i = 0; i < columns; i++) {
            size_t n = 0;
            const char *cell = table_cell(t, row, i, &n);
            buf_u8(b, cell != nullptr);
            if (cell) {
                buf_lenenc_bytes(b, cell, n);
            }
        }
    }
}

void reply_put(struct buf *b, const struct reply *r, uint64_t index)
{
    buf_u64(b, index);
    buf_u8(b, r->kind);
    buf_u64(b, r->affected);
    buf_u16(b, r->warnings);
    for (size_t i = 0; i < r->warnings; i++) {
        buf_lenenc_str(b, r->notes[i].level);
        buf_u16(b, r->notes[i].code);
        buf_lenenc_str(b, r->notes[i].text);
    }
    buf_u16(b, r->code);
    buf_lenenc_str(b, r->state);
    buf_lenenc_str(b, r->message);
    if (r->kind == REPLY_ROWS) {
        put_table(b, r->table);
    }
}

void reply_read_text(struct cur *c, char *to, size_t size)
{
    size_t n;
    const uint8_t *p = cur_lenenc_bytes(c, &n);
    snprintf(to, size, "%.*s", p ? (int)(n < size ? n : size - 1) : 0, p ? (const char *)p : "");
}

static void read_notes(struct cur *c, struct reply *r)
{
    static const char *const levels[] = {"Note", "Warning", "Error"};
    for (uint16_t n = cur_u16(c); n && cur_ok(c); n--) {
        char level[16], text[sizeof r->notes->text];
        reply_read_text(c, level, sizeof level);
        uint16_t code = cur_u16(c);
        reply_read_text(c, text, sizeof text);
        const char *known = strcmp(level, levels[0]) == 0   ? levels[0]
                            : strcmp(level, levels[1]) == 0 ? levels[1]
                                                            : levels[2];
        reply_note(r, known, code, "%s", text);
    }
}

static struct table *read_table(struct cur *c)
{
    uint32_t columns = cur_u32(c), rows = cur_u32(c);
    if (!cur_ok(c) || !columns || columns > COLUMNS_MAX) {
        cur_fail(c);
        return nullptr;
    }
    struct table *t = table_new();
    for (uint32_t i = 0; i < columns; i++) {
        char name[256];
        reply_read_text(c, name, sizeof name);
        uint8_t type = cur_u8(c);
        table_column(t, name, type <= TABLE_DATETIME ? (enum table_type)type : TABLE_TEXT);
    }
    for (uint32_t row = 0; row < rows && cur_ok(c); row++) {
        table_begin_row(t);
        for (uint32_t i = 0; i < columns; i++) {
            size_t n = 0;
            const uint8_t *p = cur_u8(c) ? cur_lenenc_bytes(c, &n) : nullptr;
            table_bytes(t, p, n);
        }
    }
    return t;
}

bool reply_read(struct cur *c, struct reply *r, uint64_t *index)
{
    *r = (struct reply){.kind = REPLY_OK};
    *index = cur_u64(c);
    uint8_t kind = cur_u8(c);
    r->affected = cur_u64(c);
    read_notes(c, r);
    r->code = cur_u16(c);
    reply_read_text(c, r->state, sizeof r->state);
    reply_read_text(c, r->message, sizeof r->message);
    r->kind = kind == REPLY_ERROR ? REPLY_ERROR : kind == REPLY_ROWS ? REPLY_ROWS : REPLY_OK;
    if (r->kind == REPLY_ROWS) {
        r->table = read_table(c);
    }
    if (!cur_done(c) || kind > REPLY_ROWS) {
        reply_free(r);
        return false;
    }
    return true;
}
