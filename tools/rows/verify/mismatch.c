/* mismatch.c: reads the values of rows that differ, and prints a mismatch. If both servers have the
 * row, only its key and the differing columns are shown. */
#include "tools/rows/verify/compare_impl.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int SHOWN_CHARS = 80; /* of a long value */
constexpr int FIRST_VALUE = 2;  /* the column of the answer that follows the key and the version */

/* Appends an expression for "checksum,text", or NULL. */
static void mismatch_put_column(const struct comparison *c, const struct exact_column *column,
                                struct buf *sql)
{
    /* String functions refuse a VECTOR. */
    LOCAL_STR(name) = mem_printf(strcmp(column->type, "vector") != 0 ? "%s" : "CAST(%s AS BINARY)",
                                 column->name);
    buf_str(sql, "CAST(CONCAT(CRC32(");
    table_put_value(c, column, sql);
    buf_str(sql, "), ',', ");
    if (column->kind == EXACT_REAL) {
        buf_printf(sql, "%s * 1e0", name);
    } else if (column->kind == EXACT_NUMBER && !column->charset[0]) {
        buf_printf(sql, "CAST(%s AS UNSIGNED)", name);
    } else if (column->kind == EXACT_TEXT || column->kind == EXACT_ROW_END) {
        buf_printf(sql, "CAST(%s AS CHAR)", name);
    } else {
        bool is_text = column->charset[0] || column->kind == EXACT_JSON;
        int shown = is_text ? SHOWN_CHARS : SHOWN_CHARS / 2;
        buf_printf(
            sql,
            "%s(LEFT(%s, %d)%s), IF(CHAR_LENGTH(%s) > %d, CONCAT('... (', LENGTH(%s), ' bytes)'), '')",
            is_text ? "QUOTE(CONVERT" : "'0x', HEX", name, shown, is_text ? " USING utf8mb4)" : "",
            name, shown, name);
    }
    buf_str(sql, ") AS BINARY)");
}

struct shown_value {
    int64_t crc; /* -1: NULL */
    const char *text;
};

static struct shown_value mismatch_read_value(const char *cell)
{
    const char *comma = strchr(cell, ',');
    return comma ? (struct shown_value){strtoll(cell, nullptr, 10), comma + 1}
                 : (struct shown_value){-1, "NULL"};
}

static bool mismatch_is_key(const struct table *t, const struct exact_column *column)
{
    size_t i = 0;
    while (i < t->n_key && t->key[i].column != column) {
        i++;
    }
    return i < t->n_key;
}

/* Describes one server's version. `rows` are those of c->answers; they may be beyond the end. */
static void mismatch_take_side(struct comparison *c, const struct table *t,
                               const size_t rows[SIDES], enum side side, struct doubt *d)
{
    LOCAL_BUF(key, COMPARE_SQL_MAX);
    LOCAL_BUF(text, COMPARE_SQL_MAX);
    enum side other = side == SOURCE ? REPLICA : SOURCE;
    bool has_counterpart = t->n_key && d->versions[other][0];
    for (size_t i = 0; i < t->exact.n; i++) {
        const struct exact_column *column = &t->exact.columns[i];
        struct shown_value own =
            mismatch_read_value(pair_value(c, side, rows[side], FIRST_VALUE + i));
        struct shown_value theirs =
            mismatch_read_value(pair_value(c, other, rows[other], FIRST_VALUE + i));
        if (mismatch_is_key(t, column)) {
            buf_printf(&key, "%s%s = %s", key.len ? ", " : "", column->plain_name, own.text);
        }
        if (!has_counterpart || own.crc != theirs.crc) {
            buf_printf(&text, "%s%s = %s", text.len ? ", " : "", column->plain_name, own.text);
        }
        if (has_counterpart && own.crc != theirs.crc && !strcmp(own.text, theirs.text)) {
            buf_printf(&text, " (checksum %08x)", (unsigned)own.crc);
        }
    }
    if (!t->n_key && strcmp(d->versions[side], "1") != 0) {
        buf_printf(&text, " (%s times)", d->versions[side]);
    }
    d->shown[side] = mem_str(buf_cstr(&text));
    if (t->n_key && !d->shown_key) {
        d->shown_key = mem_str(buf_cstr(&key));
    }
}

static bool mismatch_take(struct comparison *c, const struct table *t, struct doubt *d)
{
    size_t rows[SIDES] = {};
    for (enum side side = SOURCE; side < SIDES; side++) {
        while (rows[side] < c->answers[side].nrows &&
               strcmp(pair_value(c, side, rows[side], 0), d->key) != 0) {
            rows[side]++;
        }
        if (strcmp(pair_value(c, side, rows[side], 1), d->versions[side]) != 0) {
            return false;
        }
    }
    for (enum side side = SOURCE; side < SIDES; side++) {
        if (d->versions[side][0]) {
            mismatch_take_side(c, t, rows, side, d);
        }
    }
    return true;
}

void mismatch_describe(struct comparison *c, struct table *t, struct doubt *doubts, size_t n)
{
    bool is_read = false;
    for (struct doubt *d = doubts; d < doubts + n; d++) {
        if (d->state != DOUBT_CERTAIN) {
            continue;
        }
        if (!is_read) {
            LOCAL_BUF(values, COMPARE_SQL_MAX);
            LOCAL_BUF(sql, COMPARE_SQL_MAX);
            for (size_t i = 0; i < t->exact.n; i++) {
                buf_str(&values, ", ");
                mismatch_put_column(c, &t->exact.columns[i], &values);
            }
            rows_put_select_doubts(t, buf_cstr(&values), doubts, n, DOUBT_CERTAIN, &sql);
            is_read = pair_read(c, t, ON_BOTH, "%s", buf_cstr(&sql));
        }
        d->state = is_read && mismatch_take(c, t, d) ? DOUBT_DIFFERS : DOUBT_OPEN;
    }
}

/* ---- output ---- */

void mismatch_count(const struct mismatch *m, struct differing_objects *list)
{
    differing_add(list, m->object, m->is_row,
                  (struct tally){.count = 1,
                                 .needs_operator = m->needs_operator,
                                 .is_harmless = m->is_harmless});
}

static void mismatch_put_version(struct buf *text, const char *server, const char *role,
                                 const char *version)
{
    buf_printf(text, "    %-7s %s: ", role, server);
    out_text(text, "", version ? version : "missing", "\n");
}

void mismatch_say(const struct run *r, const struct mismatch *m, const char *source,
                  const char *replica)
{
    LOCAL_BUF(text, COMPARE_SQL_MAX);
    out_text(&text, "  ", m->object, " differs");
    out_text(&text, m->key ? " at " : "", m->key ? m->key : "", "\n");
    mismatch_put_version(&text, source, "source", m->on_source);
    mismatch_put_version(&text, replica, "replica", m->on_replica);
    buf_str(&text, m->is_harmless ? "    this does not prevent a promotion\n" : "");
    run_print(r, &text);
}

void mismatch_put_json(struct json *j, const struct mismatch *m)
{
    json_open(j, nullptr, '{');
    json_str(j, "object", m->object);
    json_bool(j, "is_row", m->is_row);
    json_str(j, "key", m->key);
    json_str(j, "source", m->on_source);
    json_str(j, "replica", m->on_replica);
    json_close(j, '}');
}
