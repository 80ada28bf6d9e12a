/* generated.c: keeps generated columns correct.
 *
 * MariaDB before 11.8 and MySQL before 8.0.20 take the value of a generated column from the event.
 * If it is missing there, a stored column keeps the mistake's value, and so does the index of a
 * virtual one. So the undo sends the old value from the binlog. That value is correct only if all
 * the columns from which it is computed, its *inputs*, are as they were then. Therefore they are
 * all compared as soon as the mistake has changed one of them.
 *
 * Example: total is price * quantity. The mistake changes price, and a later write changes
 * quantity. The old total would be wrong, so the row is a conflict.
 *
 * Newer servers compute the value themselves, but silently truncate it if it does not fit. That is
 * checked before the commit. */
#include "tools/rows/undo/undo_impl.h"

static bool server_computes_them(const struct undo *u, const struct table *t,
                                 const struct rows_event *rows)
{
    const uint8_t *in_image = rows->in_before ? rows->in_before : rows->in_after;
    if (u->source.dialect.logs_generated_columns) {
        return u->source.dialect.replay_computes_generated;
    }
    /* The versions of MariaDB that compute them leave them out of an UPDATE and a DELETE. */
    for (size_t i = 0; i < t->schema.n && i < rows->columns; i++) {
        if (t->columns[i].role == ROLE_DERIVED && in_image[i / 8] >> i % 8 & 1) {
            return false;
        }
    }
    return u->source.dialect.replay_computes_generated;
}

/* A generated column may use earlier generated columns; their inputs are known by then. */
static void find_inputs(struct table *t, size_t column, const char *expression)
{
    LOCAL_BUF(name, RUN_TEXT_MAX);
    bool *inputs = mem_array(t->schema.n, sizeof *inputs);
    for (size_t i = 0; i < t->schema.n; i++) {
        buf_reset(&name);
        sql_name(&name, "", t->schema.columns[i].name);
        if (strcasestr(expression, buf_cstr(&name))) {
            inputs[i] = true;
            for (size_t k = 0; t->columns[i].inputs && k < t->schema.n; k++) {
                inputs[k] = inputs[k] || t->columns[i].inputs[k];
            }
        }
    }
    mem_free(t->columns[column].inputs);
    t->columns[column].inputs = inputs;
}

/* A time zone decides what the server makes of a TIMESTAMP, and the mistake's session may have had
 * another one than ours. MySQL logs the old value, with which the result can be compared. */
static bool needs_time_zone(const struct undo *u, const struct table *t, const bool *inputs)
{
    bool needs = false;
    for (size_t i = 0; i < t->schema.n; i++) {
        if (inputs[i] && t->columns[i].role != ROLE_PLAIN && t->columns[i].role != ROLE_DERIVED) {
            return false;
        }
        needs = needs || (inputs[i] && !strcmp(t->schema.columns[i].data_type, "timestamp"));
    }
    return needs && u->source.dialect.logs_generated_columns;
}

/* Adds the condition that the column holds what its expression gives, apart from rounding. Only a
 * value from several inputs can be one that the row never had. */
static void put_fits(struct buf *fits, const struct table *t, size_t column, const char *expression)
{
    const struct schema_column *c = &t->schema.columns[column];
    bool is_number = !strcmp(c->data_type, "decimal") ||
                     (strstr(c->data_type, "int") && !strstr(c->data_type, "point"));
    bool is_text = strstr(c->data_type, "char") || strstr(c->data_type, "text");
    LOCAL_BUF(plain, RUN_TEXT_MAX);
    size_t inputs = 0;
    for (size_t i = 0; i < t->schema.n; i++) {
        inputs += t->columns[column].inputs[i] && t->columns[i].role != ROLE_DERIVED;
        if (t->columns[column].inputs[i] && !strcmp(t->schema.columns[i].data_type, "timestamp")) {
            return; /* the condition is checked in UTC */
        }
    }
    /* MySQL 8 has escaped the quotes and backslashes of the expression once more. */
    for (const char *p = expression; *p; p++) {
        p += t->map.flavour == FLAVOUR_MYSQL && p[0] == '\\' && p[1];
        buf_u8(&plain, (uint8_t)*p);
    }
    if (inputs > 1 && (is_number || is_text)) {
        buf_str(fits, fits->len ? " AND " : "");
        sql_name(fits, is_number ? "ABS(1.0 * " : "CHAR_LENGTH(", c->name);
        buf_printf(fits, is_number ? " - (%s)) < 1" : ") >= CHAR_LENGTH(RTRIM(%s))",
                   buf_cstr(&plain));
    }
}

void generated_read(struct undo *u, struct table *t, const struct rows_event *first)
{
    const struct result *rows = &u->r->rows;
    LOCAL_BUF(where, RUN_TEXT_MAX);
    LOCAL_BUF(fits, RUN_TEXT_MAX);
    bool has_any = false;
    for (size_t i = 0; i < t->schema.n; i++) {
        has_any = has_any || t->columns[i].role == ROLE_DERIVED;
    }
    if (!has_any || u->options->sql) {
        return;
    }
    bool is_computed = server_computes_them(u, t, first);
    sql_literal(&where, "TABLE_SCHEMA = ", t->db);
    sql_literal(&where, " AND TABLE_NAME = ", t->name);
    server_ask(
        u->r, &u->source,
        "SELECT GENERATION_EXPRESSION, EXTRA NOT LIKE '%%VIRTUAL%%' AS Is_stored, COLUMN_NAME IN "
        "(SELECT COLUMN_NAME FROM information_schema.STATISTICS WHERE %s) AS Is_indexed "
        "FROM information_schema.COLUMNS WHERE %s ORDER BY ORDINAL_POSITION",
        buf_cstr(&where), buf_cstr(&where));
    if (rows->nrows != t->schema.n) {
        table_note_refusal(t, "schema", "the columns of %s have just changed", t->label);
        return;
    }
    t->sends_generated = false;
    for (size_t i = 0; i < t->schema.n; i++) {
        struct column_facts *c = &t->columns[i];
        const char *expression = run_cell_in(u->r, rows, i, "GENERATION_EXPRESSION");
        bool is_stored = value_is_yes(run_cell_in(u->r, rows, i, "Is_stored")),
             is_kept = is_stored || value_is_yes(run_cell_in(u->r, rows, i, "Is_indexed"));
        if (c->role != ROLE_DERIVED) {
            continue;
        }
        find_inputs(t, i, expression);
        c->is_sent = is_computed ? is_stored && needs_time_zone(u, t, c->inputs) : is_kept;
        c->is_verified = c->is_sent && is_stored;
        t->sends_generated = t->sends_generated || c->is_sent;
        if (is_kept && !c->is_sent) {
            put_fits(&fits, t, i, expression);
        }
        /* An input can neither get the present time nor be left as it is. */
        for (size_t k = 0; c->is_sent && k < t->schema.n; k++) {
            if (c->inputs[k] && t->columns[k].role != ROLE_DERIVED) {
                t->columns[k].role = ROLE_PLAIN;
            }
        }
    }
    mem_free(t->fits);
    t->fits = fits.len ? mem_str(buf_cstr(&fits)) : nullptr;
}

void generated_reconsider(struct undo *u, struct table *t, const struct rows_event *rows)
{
    if (!u->source.dialect.logs_generated_columns && t->sends_generated &&
        rows->kind != ROWS_INSERT && !t->has[ROWS_UPDATE] && !t->has[ROWS_DELETE] &&
        server_computes_them(u, t, rows)) {
        for (size_t i = 0; i < t->schema.n; i++) {
            t->columns[i].role = table_column_role(u, t, i);
            t->columns[i].is_involved = false;
        }
        generated_read(u, t, rows);
    }
}

void generated_mark(struct undo *u, struct table *t)
{
    for (size_t i = 0; t->sends_generated && i < t->schema.n; i++) {
        t->columns[i].is_involved = false;
    }
    for (size_t i = 0; t->sends_generated && i < t->schema.n; i++) {
        struct column_facts *c = &t->columns[i];
        for (size_t k = 0; c->is_sent && !c->is_involved && k < t->schema.n; k++) {
            c->is_involved = c->inputs[k] && t->columns[k].role == ROLE_PLAIN &&
                             change_alters(u, t, k);
        }
        for (size_t k = 0; c->is_sent && c->is_involved && k < t->schema.n; k++) {
            t->columns[k].is_involved = t->columns[k].is_involved ||
                                        (c->inputs[k] && t->columns[k].role == ROLE_PLAIN);
        }
    }
}
