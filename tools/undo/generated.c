/* generated.c: generated columns on servers that do not compute them for a row event.
 *
 * MariaDB before 11.8 and MySQL before 8.0.20 take the value of a generated column from the event.
 * If it is missing there, a stored column keeps the mistake's value, and so does the index of a
 * virtual one. So the undo sends the old value from the binlog. That value is right only if all the
 * columns from which it is computed, its *inputs*, are as they were then. Therefore they are all
 * compared as soon as the mistake has changed one of them.
 *
 * Example: total is price * quantity. The mistake changes price, and a later write changes
 * quantity. The old total would be wrong, so the row is a conflict. */
#include "tools/undo/undo_impl.h"

static bool server_computes_them(const struct undo *u, const struct table *t,
                                 const struct rows_event *rows)
{
    const uint8_t *in_image = rows->in_before ? rows->in_before : rows->in_after;
    if (u->source.flavour == FLAVOUR_MYSQL) {
        return u->source.version >= 80020;
    }
    /* The versions of MariaDB that compute them do not log them either. */
    for (size_t i = 0; i < t->schema.n && i < rows->columns; i++) {
        if (t->columns[i].role == ROLE_DERIVED && in_image[i / 8] >> i % 8 & 1) {
            return false;
        }
    }
    return u->source.version >= 110800;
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
    t->columns[column].inputs = inputs;
}

void generated_read(struct undo *u, struct table *t, const struct rows_event *first)
{
    const struct result *rows = &u->r->rows;
    LOCAL_BUF(where, RUN_TEXT_MAX);
    bool has_any = false;
    for (size_t i = 0; i < t->schema.n; i++) {
        has_any = has_any || t->columns[i].role == ROLE_DERIVED;
    }
    if (!has_any || u->options->sql || server_computes_them(u, t, first)) {
        return;
    }
    sql_literal(&where, "TABLE_SCHEMA = ", t->db);
    sql_literal(&where, " AND TABLE_NAME = ", t->name);
    server_ask(
        u->r, &u->source,
        "SELECT COLUMN_NAME, GENERATION_EXPRESSION, EXTRA NOT LIKE '%%VIRTUAL%%' OR COLUMN_NAME IN "
        "(SELECT COLUMN_NAME FROM information_schema.STATISTICS WHERE %s) AS Kept "
        "FROM information_schema.COLUMNS WHERE %s ORDER BY ORDINAL_POSITION",
        buf_cstr(&where), buf_cstr(&where));
    if (rows->nrows != t->schema.n) {
        table_note_refusal(t, "schema", "the columns of %s have just changed", t->label);
        return;
    }
    for (size_t i = 0; i < t->schema.n; i++) {
        struct column_facts *c = &t->columns[i];
        if (c->role == ROLE_DERIVED) {
            find_inputs(t, i, rows_cell(rows, i, "GENERATION_EXPRESSION"));
            c->is_sent = value_is_yes(rows_cell(rows, i, "Kept"));
            t->sends_generated = t->sends_generated || c->is_sent;
        }
        /* An input can neither get the present time nor be left as it is. */
        for (size_t k = 0; c->is_sent && k < t->schema.n; k++) {
            if (c->inputs[k] && t->columns[k].role != ROLE_DERIVED) {
                t->columns[k].role = ROLE_PLAIN;
            }
        }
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
