/* table.c: the tables of an undo: their columns and keys, as the source has them now.
 *
 * Row events identify columns by position, and a server applies them without comparing anything. So
 * the columns must be exactly those of the binlog, and must stay so while rows are restored. */
#include "tools/rows/undo/undo_impl.h"

#include "protocol/binlog/pattern.h"

#include <strings.h>

bool table_has_name(const struct undo *u, const struct table *t, const char *db, const char *name)
{
    int (*differ)(const char *, const char *) = u->folds_names ? strcasecmp : strcmp;
    return !differ(t->name, name) && !differ(t->db, db);
}

struct table *table_find(const struct undo *u, const char *db, const char *name)
{
    struct table *t = u->tables;
    while (t && !table_has_name(u, t, db, name)) {
        t = t->next;
    }
    return t;
}

void tables_tell_decoder(const struct undo *u, struct log_decoder *decoder)
{
    LOCAL_BUF(list, RUN_TEXT_MAX);
    for (const struct table *t = u->tables; t; t = t->next) {
        pattern_append(&list, t->db, t->name);
    }
    log_decoder_want_tables(decoder, list.err ? nullptr : buf_cstr(&list));
}

struct table *table_by_number(const struct undo *u, unsigned number)
{
    struct table *t = u->tables;
    while (t->number != number) {
        t = t->next;
    }
    return t;
}

struct table *table_get(struct undo *u, const char *db, const char *name)
{
    struct table *t = table_find(u, db, name), **end = &u->tables;
    LOCAL_BUF(quoted, RUN_TEXT_MAX);
    unsigned number = 0;
    if (t) {
        return t;
    }
    for (; *end; end = &(*end)->next) {
        number++;
    }
    if (number >= UINT16_MAX) {
        run_fail(u->r, ERROR_limit_exceeded,
                 "more than %d tables are involved; name fewer with --table", UINT16_MAX);
    }
    sql_name(&quoted, "", db);
    sql_name(&quoted, ".", name);
    *end = t = MEM_NEW(struct table, .number = (uint16_t)number, .db = mem_str(db),
                       .name = mem_str(name), .label = mem_printf("%s.%s", db, name),
                       .quoted = mem_str(buf_cstr(&quoted)), .body.max = VALUE_MAX);
    schema_read(u->r, &u->source, t->db, t->name, &t->schema);
    return t;
}

void table_note_refusal(struct table *t, const char *reason, const char *fmt, ...)
{
    LOCAL_BUF(text, RUN_TEXT_MAX);
    BUF_FORMAT(&text, fmt);
    if (!t->refusal) {
        t->refusal = reason;
        t->refusal_text = mem_str(buf_cstr(&text));
    }
}

/* ---- the columns ---- */

/* Does an item of --ignore-column, COLUMN or TABLE.COLUMN, name this column? */
static bool item_names_column(const char *item, size_t n, const struct table *t, size_t column)
{
    LOCAL_STR(text) = mem_printf("%.*s", (int)n, item);
    char *dot = strrchr(text, '.');
    if (dot) {
        *dot = 0;
    }
    return !strcasecmp(dot ? dot + 1 : text, t->schema.columns[column].name) &&
           (!dot || pattern_matches(text, t->db, t->name));
}

static const char *next_item(const char *item)
{
    const char *comma = strchr(item, ',');
    return comma ? comma + 1 : nullptr;
}

enum column_role table_column_role(const struct undo *u, const struct table *t, size_t column)
{
    if (column >= t->schema.n) {
        return ROLE_DERIVED;
    }
    const struct schema_column *c = &t->schema.columns[column];
    if (c->is_key || c->is_generated) {
        return c->is_key ? ROLE_PLAIN : ROLE_DERIVED;
    }
    for (const char *item = u->options->ignore_columns; item; item = next_item(item)) {
        if (item_names_column(item, strcspn(item, ","), t, column)) {
            return ROLE_IGNORED;
        }
    }
    return c->is_auto_time ? ROLE_AUTO_TIME : ROLE_PLAIN;
}

bool table_check_ignored_columns(struct undo *u)
{
    for (const char *item = u->options->ignore_columns; item; item = next_item(item)) {
        size_t n = strcspn(item, ",");
        bool is_known = false;
        for (const struct table *t = u->tables; t; t = t->next) {
            for (size_t i = 0; t->is_undone && i < t->schema.n; i++) {
                is_known = is_known ||
                           (!t->schema.columns[i].is_key && item_names_column(item, n, t, i));
            }
        }
        if (!is_known) {
            run_fail_usage(
                u->r,
                "--ignore-column: no table of this undo has a column '%.*s' outside its primary key",
                (int)n, item);
        }
    }
    return run_ok(u->r);
}

/* Only InnoDB has row locks, and a rollback if something goes wrong. */
static void check_engine(struct undo *u, struct table *t)
{
    LOCAL_BUF(where, RUN_TEXT_MAX);
    sql_literal(&where, "TABLE_SCHEMA = ", t->db);
    sql_literal(&where, " AND TABLE_NAME = ", t->name);
    server_ask(
        u->r, &u->source,
        "SELECT ENGINE, TABLE_TYPE, (SELECT COUNT(*) FROM information_schema.STATISTICS "
        "WHERE %s AND INDEX_NAME = 'PRIMARY') AS Parts FROM information_schema.TABLES WHERE %s",
        buf_cstr(&where), buf_cstr(&where));
    const char *engine = run_cell(u->r, 0, "ENGINE"), *type = run_cell(u->r, 0, "TABLE_TYPE");
    t->has_primary_index = strtol(run_cell(u->r, 0, "Parts"), nullptr, 10) > 0;
    if (!strcasecmp(type, "SYSTEM VERSIONED")) {
        table_note_refusal(t, "engine",
                           "%s is system-versioned. Its old rows are in SELECT ... FOR SYSTEM_TIME",
                           t->label);
    } else if (strcasecmp(type, "BASE TABLE") != 0) {
        table_note_refusal(t, "engine", "%s is a %s, not a table", t->label, type);
    } else if (strcasecmp(engine, "InnoDB") != 0) {
        table_note_refusal(t, "engine",
                           "%s uses the engine %s; only InnoDB can lock rows and roll back",
                           t->label, engine);
    }
}

void table_begin(struct undo *u, struct table *t, const struct log_item *first)
{
    const struct log_table *logged = first->table;
    struct errmsg em;
    t->is_undone = true;
    if (!t->schema.n) {
        table_note_refusal(t, "schema", "%s does not exist on %s, or the account may not see it",
                           t->label, u->source.name);
        return;
    }
    check_engine(u, t);
    buf_bytes(&t->body, logged->body.data, logged->body.len);
    if (table_map_read_body(logged->map.flavour, (struct span){t->body.data, t->body.len}, &t->map,
                            &em) ||
        schema_describe(&t->schema, &t->map, &em)) {
        table_note_refusal(t, "schema", "the columns of %s are not those in the binlog: %s",
                           t->label, em.text);
        return;
    }
    t->columns = mem_array(t->map.n, sizeof *t->columns);
    t->before = mem_array(t->map.n, sizeof *t->before);
    t->after = mem_array(t->map.n, sizeof *t->after);
    for (size_t i = 0; i < t->map.n; i++) {
        t->columns[i].role = table_column_role(u, t, i);
        if (i < t->schema.n && t->schema.columns[i].is_key && t->key.n < KEY_COLUMNS_MAX) {
            t->key.at[t->key.n++] = i;
            t->columns[i].is_fetched = true;
        }
    }
    generated_read(u, t, &first->rows);
    key_cascades_watch(u, t);
    for (size_t i = 0; i < t->key.n; i++) {
        if (t->schema.columns[t->key.at[i]].is_generated) {
            table_note_refusal(t, "no_key", "the primary key of %s has a generated column",
                               t->label);
        }
    }
    if (!t->key.n) {
        table_note_refusal(
            t, "no_key",
            "%s has neither a primary key nor a unique key on NOT NULL columns, so its rows cannot be told apart",
            t->label);
    }
}

static bool columns_are_equal(const struct schema_column *a, const struct schema_column *b)
{
    return !strcmp(a->name, b->name) && !strcmp(a->column_type, b->column_type) &&
           !strcmp(a->collation, b->collation) && a->is_key == b->is_key &&
           a->is_generated == b->is_generated;
}

bool table_lock_definition(struct undo *u, const struct table *t)
{
    struct table_schema now = {.n = 0};
    server_ask(u->r, &u->source, "SELECT 1 FROM %s LIMIT 0 FOR UPDATE", t->quoted);
    bool is_equal = schema_read(u->r, &u->source, t->db, t->name, &now) && now.n == t->schema.n;
    for (size_t i = 0; is_equal && i < now.n; i++) {
        is_equal = columns_are_equal(&now.columns[i], &t->schema.columns[i]);
    }
    schema_free(&now);
    return is_equal || undo_refuse(u, "schema", "the columns of %s have just changed", t->label);
}

void tables_free(struct undo *u)
{
    while (u->tables) {
        struct table *t = u->tables;
        u->tables = t->next;
        for (size_t i = 0; t->columns && i < t->map.n; i++) {
            mem_free(t->columns[i].inputs);
            buf_free(&t->columns[i].old.text);
            buf_free(&t->columns[i].new.text);
        }
        constraints_free(t);
        table_map_free(&t->map);
        schema_free(&t->schema);
        buf_free(&t->body);
        void *owned[] = {t->moves, t->fits,  t->columns, t->before,       t->after, t->db,
                         t->name,  t->label, t->quoted,  t->refusal_text, t};
        for (size_t i = 0; i < sizeof owned / sizeof *owned; i++) {
            mem_free(owned[i]);
        }
    }
}
