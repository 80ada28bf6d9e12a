/* constraints_read.c: asks the source for the unique keys, foreign keys and CHECK constraints that
 * an undo could break, and refuses a mistake whose cascades the binlog does not show.
 *
 * information_schema silently leaves out the foreign keys of tables on which the account has no
 * privilege. So an empty answer counts only after the privileges were checked. A column without an
 * index is in no foreign key, and an undo of such columns needs no such privileges. */
#include "tools/rows/undo/undo_impl.h"

#include "protocol/policy/grants.h"

#include <strings.h>

/* ---- privileges ---- */

/* Only SHOW GRANTS includes the privileges of the active roles on all servers. */
bool account_has(struct undo *u, const char *privileges, const char *db)
{
    const struct result *grants = &u->r->rows;
    LOCAL_STR(names) = mem_str(privileges);
    LOCAL_BUF(quoted, RUN_TEXT_MAX);
    if (db) {
        sql_name(&quoted, "", db);
    }
    LOCAL_STR(tables) = mem_printf("%s.*", db ? buf_cstr(&quoted) : "*");
    server_ask(u->r, &u->source, "SHOW GRANTS");
    for (char *rest = names, *name; (name = strsep(&rest, ","));) {
        if ((grants_allow(grants, name, "*.*") || grants_allow(grants, name, tables)) &&
            !grants_withhold(grants, name, buf_cstr(&quoted))) {
            return true;
        }
    }
    return false;
}

static void check_sees_foreign_keys(struct undo *u, const struct table *t)
{
    if (!account_has(u, u->source.dialect.foreign_key_privileges, nullptr)) {
        undo_refuse(u, "privileges",
                    "the account %s cannot see all foreign keys that may refer to %s.\n"
                    "It needs: GRANT SELECT, REFERENCES ON *.*, without partial revokes",
                    u->r->options.user ? u->r->options.user : "root", t->label);
    }
}

/* ---- lists of columns ---- */

/* False: there is no such column, as for an index on an expression. */
[[nodiscard]] static bool list_add_column(struct column_list *list, const struct table *t,
                                          const char *name)
{
    for (size_t i = 0; i < t->schema.n && list->n < KEY_COLUMNS_MAX; i++) {
        if (!strcasecmp(t->schema.columns[i].name, name)) {
            list->at[list->n++] = i;
            return true;
        }
    }
    return false;
}

static bool list_is_updated(const struct table *t, const struct column_list *list, bool unlogged)
{
    bool is = false;
    for (size_t i = 0; i < list->n; i++) {
        const struct column_facts *c = &t->columns[list->at[i]];
        bool is_updated = unlogged ? c->is_updated_unlogged : c->is_updated;
        is = is || is_updated || (c->role == ROLE_DERIVED && t->has[ROWS_UPDATE]);
    }
    return is;
}

static bool list_is_derived(const struct table *t, const struct column_list *list)
{
    bool is = false;
    for (size_t i = 0; i < list->n; i++) {
        is = is || t->columns[list->at[i]].role == ROLE_DERIVED;
    }
    return is;
}

static void constraint_keep(struct table *t, struct constraint k, const char *name)
{
    struct constraint **end = &t->constraints;
    while (*end) {
        end = &(*end)->next;
    }
    k.name = mem_str(name);
    *end = mem_dup(&k, sizeof k);
    for (size_t i = 0; i < k.own.n; i++) {
        t->columns[k.own.at[i]].is_fetched = true;
    }
}

void constraints_free(struct table *t)
{
    while (t->constraints) {
        struct constraint *k = t->constraints;
        t->constraints = k->next;
        mem_free(k->name);
        mem_free(k);
    }
    mem_free(t->checks);
    t->checks = nullptr;
}

/* ---- the questions ---- */

static const char *table_condition(struct buf *sql, const struct table *t)
{
    sql_literal(sql, "TABLE_SCHEMA = ", t->db);
    sql_literal(sql, " AND TABLE_NAME = ", t->name);
    return buf_cstr(sql);
}

/* Keeps the unique keys that matter. The server itself enforces those on generated columns. Returns
 * whether an update of the mistake has changed an indexed column; *unlogged: with cascades that
 * were not logged. */
static bool read_indexes(struct undo *u, struct table *t, bool *unlogged)
{
    const struct result *rows = &u->r->rows;
    LOCAL_BUF(where, RUN_TEXT_MAX);
    bool is_updated = false;
    server_ask(
        u->r, &u->source,
        "SELECT INDEX_NAME, NON_UNIQUE, COLUMN_NAME, SEQ_IN_INDEX FROM information_schema.STATISTICS "
        "WHERE %s ORDER BY CAST(INDEX_NAME AS BINARY), SEQ_IN_INDEX",
        table_condition(&where, t));
    for (size_t i = 0; i < rows->nrows;) {
        struct constraint k = {.kind = CONSTRAINT_UNIQUE, .other = t};
        const char *name = run_cell_in(u->r, rows, i, "INDEX_NAME");
        bool is_usable = !value_is_yes(run_cell_in(u->r, rows, i, "NON_UNIQUE"));
        do {
            is_usable = list_add_column(&k.own, t, run_cell_in(u->r, rows, i, "COLUMN_NAME")) &&
                        is_usable;
        } while (++i < rows->nrows &&
                 strtol(run_cell_in(u->r, rows, i, "SEQ_IN_INDEX"), nullptr, 10) > 1);
        k.others = k.own;
        is_updated = is_updated || list_is_updated(t, &k.own, false);
        *unlogged = *unlogged || list_is_updated(t, &k.own, true);
        if (is_usable && !list_is_derived(t, &k.own) &&
            (t->has[ROWS_DELETE] || list_is_updated(t, &k.own, false))) {
            constraint_keep(t, k, name);
        }
    }
    return is_updated;
}

bool constraint_rule_cascades(const char *rule)
{
    return strcasecmp(rule, "RESTRICT") != 0 && strcasecmp(rule, "NO ACTION") != 0;
}

/* `k` has the columns of a foreign key that refers to `t`. */
static void check_cascades(struct undo *u, const struct table *t, struct constraint *k,
                           const char *name)
{
    LOCAL_BUF(where, RUN_TEXT_MAX);
    sql_literal(&where, "CONSTRAINT_SCHEMA = ", k->other->db);
    sql_literal(&where, " AND TABLE_NAME = ", k->other->name);
    sql_literal(&where, " AND CONSTRAINT_NAME = ", name);
    server_ask(
        u->r, &u->source,
        "SELECT DELETE_RULE, UPDATE_RULE FROM information_schema.REFERENTIAL_CONSTRAINTS WHERE %s",
        buf_cstr(&where));
    const char *on_delete = run_cell(u->r, 0, "DELETE_RULE"),
               *on_update = run_cell(u->r, 0, "UPDATE_RULE");
    k->cascades_delete = constraint_rule_cascades(on_delete);
    k->cascades_update = constraint_rule_cascades(on_update);
    bool by_delete = k->cascades_delete && t->has_unlogged_deletes;
    bool has_cascaded = by_delete || (k->cascades_update && list_is_updated(t, &k->own, true));
    u->omits_cascades |= has_cascaded && u->options->without_cascades;
    if (has_cascaded && !u->options->without_cascades) {
        undo_refuse(
            u, "cascade",
            "the mistake has %s rows of %s, to which the foreign key %s of %s refers with ON %s %s. "
            "The binlog does not show what this or any other cascade has changed.\n--without-cascades restores only the rows that are logged",
            by_delete ? "deleted" : "updated", t->label, name, k->other->label,
            by_delete ? "DELETE" : "UPDATE", by_delete ? on_delete : on_update);
    }
}

/* Takes the foreign key in the rows from `first` up to `end`, unless it is of another table. */
static void take_foreign_key(struct undo *u, struct table *t, enum constraint_kind kind,
                             const struct result *rows, size_t first, size_t end)
{
    const char *name = run_cell_in(u->r, rows, first, "CONSTRAINT_NAME");
    struct constraint k = {.kind = kind};
    bool is_known = true;
    if (!table_has_name(u, t, run_cell_in(u->r, rows, first, "Own_db"),
                        run_cell_in(u->r, rows, first, "Own_table"))) {
        return;
    }
    for (size_t i = first; i < end; i++) {
        is_known = list_add_column(&k.own, t, run_cell_in(u->r, rows, i, "Own_column")) && is_known;
    }
    /* Rows that the undo inserts need a parent; those that it deletes may have children. */
    bool matters = t->has[ROWS_DELETE] || list_is_updated(t, &k.own, false) ||
                   (kind == CONSTRAINT_CHILDREN && t->has[ROWS_INSERT]);
    if (is_known && !matters) {
        return;
    }
    k.other = table_get(u, run_cell_in(u->r, rows, first, "Other_db"),
                        run_cell_in(u->r, rows, first, "Other_table"));
    for (size_t i = first; i < end; i++) {
        is_known = list_add_column(&k.others, k.other,
                                   run_cell_in(u->r, rows, i, "Other_column")) &&
                   !k.other->schema.columns[k.others.at[k.others.n - 1]].is_generated && is_known;
    }
    if (!is_known || list_is_derived(t, &k.own)) {
        undo_refuse(
            u, "constraint",
            "the foreign key %s between %s and %s cannot be checked: a column of it is generated or missing",
            name, t->label, k.other->label);
        return;
    }
    if (kind == CONSTRAINT_CHILDREN) {
        check_cascades(u, t, &k, name);
    }
    constraint_keep(t, k, name);
}

static void read_foreign_keys(struct undo *u, enum constraint_kind kind, const char *condition,
                              struct result *rows)
{
    const char *own = kind == CONSTRAINT_PARENT ? "" : "REFERENCED_",
               *other = kind == CONSTRAINT_PARENT ? "REFERENCED_" : "";
    LOCAL_STR(sql) = mem_printf(
        "SELECT CONSTRAINT_NAME, ORDINAL_POSITION, %sTABLE_SCHEMA AS Own_db, %sTABLE_NAME AS Own_table, %sCOLUMN_NAME AS Own_column, "
        "%sTABLE_SCHEMA AS Other_db, %sTABLE_NAME AS Other_table, %sCOLUMN_NAME AS Other_column "
        "FROM information_schema.KEY_COLUMN_USAGE WHERE %s AND REFERENCED_TABLE_NAME IS NOT NULL "
        "ORDER BY CAST(TABLE_SCHEMA AS BINARY), CAST(TABLE_NAME AS BINARY), CAST(CONSTRAINT_NAME AS BINARY), ORDINAL_POSITION",
        own, own, own, other, other, other, condition);
    server_query(u->r, &u->source, sql, rows);
}

/* MariaDB opens every table to find the children of one, so one statement serves all tables. */
static void read_all_children(struct undo *u, struct result *rows)
{
    LOCAL_BUF(schemas, SIZE_MAX);
    LOCAL_BUF(names, SIZE_MAX);
    for (const struct table *t = u->tables; t; t = t->next) {
        if (t->is_undone) {
            sql_literal(&schemas, schemas.len ? ", " : "", t->db);
            sql_literal(&names, names.len ? ", " : "", t->name);
        }
    }
    LOCAL_STR(condition) =
        mem_printf("REFERENCED_TABLE_SCHEMA IN (%s) AND REFERENCED_TABLE_NAME IN (%s)",
                   buf_cstr(&schemas), buf_cstr(&names));
    read_foreign_keys(u, CONSTRAINT_CHILDREN, condition, rows);
}

static void take_foreign_keys(struct undo *u, struct table *t, enum constraint_kind kind,
                              const struct result *rows)
{
    for (size_t first = 0, end; first < rows->nrows; first = end) {
        end = first + 1;
        while (end < rows->nrows &&
               strtol(run_cell_in(u->r, rows, end, "ORDINAL_POSITION"), nullptr, 10) > 1) {
            end++;
        }
        take_foreign_key(u, t, kind, rows, first, end);
    }
}

/* Keeps those that name a column which the mistake has updated, or a generated one. */
static void read_checks(struct undo *u, struct table *t)
{
    LOCAL_BUF(where, RUN_TEXT_MAX);
    LOCAL_BUF(all, RUN_TEXT_MAX);
    LOCAL_BUF(name, RUN_TEXT_MAX);
    sql_literal(&where, "CONSTRAINT_SCHEMA = ", t->db);
    sql_literal(&where, " AND TABLE_NAME = ", t->name);
    server_ask(u->r, &u->source,
               "SELECT CHECK_CLAUSE FROM information_schema.CHECK_CONSTRAINTS WHERE %s",
               buf_cstr(&where));
    for (size_t i = 0; i < u->r->rows.nrows; i++) {
        const char *clause = run_cell(u->r, i, "CHECK_CLAUSE");
        bool matters = false;
        for (size_t column = 0; column < t->schema.n; column++) {
            buf_reset(&name);
            sql_name(&name, "", t->schema.columns[column].name);
            matters = matters || (list_is_updated(t, &(struct column_list){1, {column}}, false) &&
                                  strcasestr(clause, buf_cstr(&name)));
        }
        if (matters) {
            buf_printf(&all, "%s(%s)", all.len ? " AND " : "", clause);
        }
    }
    t->checks = all.len ? mem_str(buf_cstr(&all)) : nullptr;
}

/* `children` is read when the first table needs it. */
static void read_constraints_of(struct undo *u, struct table *t, struct result *children)
{
    bool may_have_cascaded = t->has_unlogged_deletes;
    constraints_free(t);
    bool has_updated_index = read_indexes(u, t, &may_have_cascaded);
    if (has_updated_index || t->has[ROWS_INSERT] || t->has[ROWS_DELETE]) {
        LOCAL_BUF(where, RUN_TEXT_MAX);
        LOCAL_RESULT(parents);
        if (!children->ncols) {
            check_sees_foreign_keys(u, t);
            read_all_children(u, children);
        }
        take_foreign_keys(u, t, CONSTRAINT_CHILDREN, children);
        read_foreign_keys(u, CONSTRAINT_PARENT, table_condition(&where, t), &parents);
        take_foreign_keys(u, t, CONSTRAINT_PARENT, &parents);
    }
    if (may_have_cascaded && u->dropped_by[0] && !u->options->without_cascades) {
        undo_refuse(
            u, "cascade",
            "%s may have since dropped a foreign key. If it referred to %s, the mistake triggered a cascade that the binlog does not show.\n"
            "If it did not, give --without-cascades. Otherwise the table that had the key is affected too, and is not listed below",
            u->dropped_by, t->label);
    }
    if (u->source.dialect.replay_skips_checks && t->has[ROWS_UPDATE]) {
        read_checks(u, t);
    }
}

bool constraints_read(struct undo *u)
{
    LOCAL_RESULT(children);
    u->has_new_ddl = false;
    for (struct table *t = u->tables; t && run_ok(u->r); t = t->next) {
        if (t->is_undone) {
            read_constraints_of(u, t, &children);
            triggers_check(u, t);
        }
    }
    return run_ok(u->r);
}
