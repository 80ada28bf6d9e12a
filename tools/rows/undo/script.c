/* script.c: `holdfast undo --sql`: the reverse changes as plain statements.
 *
 * Statements fire triggers, run cascades, and take values as text. Where one of these would matter,
 * there is no script. Each statement has the mistake's values in its WHERE, and the script counts
 * the rows that it changes. It commits only if each statement has found its row. */
#include "tools/rows/undo/undo_impl.h"

#include "protocol/base/text.h"

#include <unistd.h>

constexpr int WRITE_AT_ONCE = 64 << 10;

static const char USE_APPLY[] = "Use --apply instead of --sql";

/* SQL has no escapes for names. A control character could hide statements from the reviewer, and
 * some clients take a backslash for an escape even between backquotes. */
static void check_name(struct undo *u, const struct table *t, const char *name)
{
    if (name[text_printable_length(name, strlen(name))] || strchr(name, '\\')) {
        undo_refuse(
            u, "sql",
            "the name of %s or of one of its columns contains a control character or a backslash. %s",
            t->label, USE_APPLY);
    }
}

static void check_table(struct undo *u, const struct table *t)
{
    bool has_generated = false, has_timestamp = false;
    check_name(u, t, t->quoted);
    if (t->has_triggers) {
        undo_refuse(u, "sql", "%s has triggers, which statements would fire again. %s", t->label,
                    USE_APPLY);
    }
    for (const struct constraint *k = t->constraints; k; k = k->next) {
        bool is_updated = false;
        for (size_t i = 0; i < k->own.n; i++) {
            is_updated = is_updated || t->columns[k->own.at[i]].is_updated;
        }
        if ((k->cascades_delete && t->has[ROWS_INSERT]) || (k->cascades_update && is_updated)) {
            undo_refuse(u, "sql",
                        "a statement on %s could start the cascade of the foreign key %s. %s",
                        t->label, k->name, USE_APPLY);
        }
    }
    for (size_t i = 0; i < t->schema.n; i++) {
        check_name(u, t, t->schema.columns[i].name);
        has_generated = has_generated || t->schema.columns[i].is_generated;
        has_timestamp = has_timestamp || !strcmp(t->schema.columns[i].data_type, "timestamp");
    }
    if (has_generated && has_timestamp) {
        undo_refuse(
            u, "sql",
            "the script has to run in UTC for the TIMESTAMP columns of %s, and its generated columns may depend on the time zone. %s",
            t->label, USE_APPLY);
    }
}

static void check_json(struct undo *u, struct table *t, const struct row *row, enum rows_kind kind)
{
    for (size_t i = 0; i < t->schema.n; i++) {
        bool is_written = kind == ROWS_DELETE
                              ? t->columns[i].role != ROLE_DERIVED
                              : kind == ROWS_UPDATE && change_restores(u, t, row, i);
        if (is_written && t->map.columns[i].type == TYPE_JSON && t->before[i].state == CELL_VALUE &&
            !value_json_survives_text(&t->before[i])) {
            undo_refuse(
                u, "sql",
                "an old value of %s.%s has a fraction, a date or a binary string, which JSON text does not keep exactly. %s",
                t->label, t->schema.columns[i].name, USE_APPLY);
        }
    }
}

bool script_check(struct undo *u)
{
    for (const struct table *t = u->tables; t; t = t->next) {
        if (t->is_undone) {
            check_table(u, t);
        }
    }
    for (uint32_t at = 0; at < u->n_changes && run_ok(u->r); at++) {
        const struct row *row = &u->rows[u->changes[at].row];
        struct table *t = table_by_number(u, row->table);
        if (row->verdict == VERDICT_RESTORE) {
            check_json(u, t, row, change_load(u, t, at));
        }
    }
    return run_ok(u->r);
}

/* ---- statements ---- */

static void put_value(struct undo *u, struct buf *out, const struct table *t, size_t column,
                      const struct cell *cell)
{
    bool is_json = t->map.columns[column].type == TYPE_JSON && cell->state == CELL_VALUE;
    value_set(u, &t->map.columns[column], cell, &u->scratch);
    buf_str(out, is_json ? "CAST(" : "");
    sql_put_literal(out, t, column, &u->scratch);
    buf_str(out, is_json ? " AS JSON)" : "");
}

/* " AND ...": the column has exactly the value that the mistake gave it. */
static void put_precondition(struct undo *u, struct buf *out, const struct table *t, size_t column)
{
    bool is_text = t->schema.columns[column].charset[0] || t->map.columns[column].type == TYPE_JSON;
    uint8_t type = t->map.columns[column].type;
    is_text = is_text && type != TYPE_ENUM && type != TYPE_SET;
    value_set(u, &t->map.columns[column], &t->after[column], &u->scratch);
    buf_str(out, is_text ? " AND CAST(" : " AND ");
    sql_put_exact(out, t, column, t->schema.columns[column].name, 0);
    buf_str(out, is_text ? " AS BINARY) <=> " : " <=> ");
    sql_put_literal(out, t, column, &u->scratch);
}

static void put_where(struct undo *u, struct buf *out, const struct table *t, const struct row *row,
                      enum rows_kind kind)
{
    for (size_t i = 0; i < t->key.n; i++) {
        sql_name(out, i ? " AND " : " WHERE ", t->schema.columns[t->key.at[i]].name);
        buf_str(out, " = ");
        put_value(u, out, t, t->key.at[i], &t->after[t->key.at[i]]);
    }
    for (size_t i = 0; i < t->schema.n; i++) {
        if (!t->schema.columns[i].is_key && (kind == ROWS_INSERT ? t->columns[i].role == ROLE_PLAIN
                                                                 : change_restores(u, t, row, i))) {
            put_precondition(u, out, t, i);
        }
    }
}

static void put_insert(struct undo *u, struct buf *out, const struct table *t)
{
    const char *before = " SET ";
    buf_printf(out, "INSERT INTO %s", t->quoted);
    for (size_t i = 0; i < t->schema.n; i++) {
        if (!t->schema.columns[i].is_generated) {
            sql_name(out, before, t->schema.columns[i].name);
            buf_str(out, " = ");
            put_value(u, out, t, i, &t->before[i]);
            before = ", ";
        }
    }
}

/* Returns false if the change has nothing to restore. */
static bool put_update(struct undo *u, struct buf *out, const struct table *t,
                       const struct row *row)
{
    size_t begin = out->len;
    bool restores_any = false;
    const char *before = " SET ";
    buf_printf(out, "UPDATE %s", t->quoted);
    for (size_t i = 0; i < t->schema.n; i++) {
        const struct schema_column *c = &t->schema.columns[i];
        bool restores = change_restores(u, t, row, i);
        if (!restores && !c->is_auto_time) {
            continue;
        }
        sql_name(out, before, c->name);
        buf_str(out, " = ");
        if (restores) {
            put_value(u, out, t, i, &t->before[i]);
        } else if (t->columns[i].role == ROLE_AUTO_TIME && !row->is_only_time) {
            buf_printf(out, strcmp(c->data_type, "timestamp") ? "@now" : "NOW(%u)",
                       t->map.columns[i].size);
        } else {
            sql_name(out, "", c->name); /* keeps the server from setting it */
        }
        restores_any = restores_any || restores;
        before = ", ";
    }
    put_where(u, out, t, row, ROWS_UPDATE);
    out->len = restores_any ? out->len : begin;
    return restores_any;
}

static void write_script(struct undo *u, struct buf *out)
{
    struct errmsg em;
    if (run_ok(u->r) && out_write(STDOUT_FILENO, out, &em)) {
        run_fail(u->r, ERROR_file_error, "%s", em.text);
    }
    buf_reset(out);
}

void script_print(struct undo *u)
{
    LOCAL_BUF(out, 3 * (size_t)VALUE_MAX);
    uint64_t n = 0;
    buf_str(&out,
            "SET NAMES utf8mb4;\n"
            "SET @now = NOW(6), @rows = 0;\n"
            "SET time_zone = '+00:00', sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES';\n"
            "SET autocommit = OFF;\n");
    for (uint32_t at = u->n_changes; at-- > 0 && run_ok(u->r);) {
        const struct row *row = &u->rows[u->changes[at].row];
        struct table *t = table_by_number(u, row->table);
        if (row->verdict != VERDICT_RESTORE) {
            continue;
        }
        enum rows_kind kind = change_load(u, t, at);
        if (kind == ROWS_DELETE) {
            put_insert(u, &out, t);
        } else if (kind == ROWS_INSERT) {
            buf_printf(&out, "DELETE FROM %s", t->quoted);
            put_where(u, &out, t, row, kind);
        } else if (!put_update(u, &out, t, row)) {
            continue;
        }
        buf_str(&out, "; SET @rows = @rows + ROW_COUNT();\n");
        n++;
        if (out.len > WRITE_AT_ONCE) {
            write_script(u, &out);
        }
    }
    buf_printf(&out,
               "-- This commits if each statement has found its row. Otherwise it fails.\n"
               "SET autocommit = IF(@rows = %" PRIu64
               ", 'ON', 'a row has changed since this script was made');\n"
               "ROLLBACK;\n",
               n);
    write_script(u, &out);
}
