/* key_cascades.c: notices later cascades that may have given one row the key of another.
 *
 * If a primary key has a foreign key with ON UPDATE CASCADE, most servers move its rows without a
 * row event. A row that has only moved away is missing, and so a conflict. The danger is a row that
 * moves to a key which another one had: it may have the same values of the mistake.
 *
 * Example: after the mistake, the parents 1 and 2 swap their ids. So do their children, unseen.
 *
 * So the columns of the parents are watched. The undo is refused if one of them gets a value that
 * another row has given up. These values are kept as bits of their hashes, so a refusal may be
 * needless, but none is missed. */
#include "tools/rows/undo/undo_impl.h"

#include <strings.h>

/* clang-format off */
#define MSG_KEY_MAY_HAVE_CASCADED \
    "%s gave a row of %s a %s that another row had. ON UPDATE CASCADE may have done the same to primary keys of %s, and the binlog does not show that.\n" \
    "holdfast log show prints the old rows"
/* clang-format on */

constexpr int FREED_BITS = 1 << 26;

/* Watches the columns from which a cascade reaches this one, also through several tables. */
static void watch_parents(struct undo *u, const struct table *t, size_t column, struct table *moved)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    LOCAL_RESULT(rows);
    sql_literal(
        &sql,
        "SELECT REFERENCED_TABLE_SCHEMA AS Db, REFERENCED_TABLE_NAME AS Name, REFERENCED_COLUMN_NAME AS Col "
        "FROM information_schema.KEY_COLUMN_USAGE WHERE TABLE_SCHEMA = ",
        t->db);
    sql_literal(&sql, " AND TABLE_NAME = ", t->name);
    sql_literal(&sql, " AND COLUMN_NAME = ", t->schema.columns[column].name);
    sql_literal(
        &sql,
        " AND REFERENCED_TABLE_NAME IS NOT NULL AND CONSTRAINT_NAME IN (SELECT CONSTRAINT_NAME FROM information_schema.REFERENTIAL_CONSTRAINTS "
        "WHERE UPDATE_RULE = 'CASCADE' AND CONSTRAINT_SCHEMA = ",
        t->db);
    sql_literal(&sql, " AND TABLE_NAME = ", t->name);
    buf_str(&sql, ")");
    server_query(u->r, &u->source, buf_cstr(&sql), &rows);
    for (size_t i = 0; i < rows.nrows; i++) {
        struct table *parent = table_get(u, run_cell_in(u->r, &rows, i, "Db"),
                                         run_cell_in(u->r, &rows, i, "Name"));
        moved->key_follows_parent = true;
        if (!parent->moves) {
            parent->moves = mem_array(parent->schema.n + 1, sizeof *parent->moves);
        }
        for (size_t at = 0; at < parent->schema.n; at++) {
            if (!strcasecmp(parent->schema.columns[at].name, run_cell_in(u->r, &rows, i, "Col")) &&
                !parent->moves[at]) {
                parent->moves[at] = moved;
                watch_parents(u, parent, at, moved);
            }
        }
    }
}

void key_cascades_watch(struct undo *u, struct table *t)
{
    for (size_t i = 0; i < t->key.n; i++) {
        watch_parents(u, t, t->key.at[i], t);
    }
}

static size_t value_bit(struct undo *u, const struct table *t, const struct table_map *map,
                        size_t column, const struct cell *cells)
{
    return value_hash_cells(u, t, map, &(struct column_list){1, {column}}, cells) % FREED_BITS;
}

static void follow_row(struct undo *u, const struct table *t, const struct log_item *item,
                       const struct cell *before, const struct cell *after)
{
    const struct table_map *map = &item->table->map;
    char name[LOG_NAME_SIZE];
    for (size_t i = 0; i < t->schema.n; i++) {
        bool is_update = item->rows.kind == ROWS_UPDATE;
        if (!t->moves[i] || (is_update && after[i].state == CELL_ABSENT)) {
            continue;
        }
        size_t from = value_bit(u, t, map, i, before), to = value_bit(u, t, map, i, after);
        if (is_update && from == to) {
            continue;
        }
        if (is_update && (before[i].state == CELL_ABSENT || u->freed[to / 8] >> to % 8 & 1)) {
            log_txn_name(item->txn, name);
            undo_refuse(u, "cascade", MSG_KEY_MAY_HAVE_CASCADED, name, t->label,
                        t->schema.columns[i].name, t->moves[i]->label);
        }
        u->parent_key_changed = u->parent_key_changed || is_update;
        u->freed[from / 8] |= (uint8_t)(1 << from % 8);
    }
}

void key_cascades_follow(struct undo *u, const struct log_item *item)
{
    struct table_map *map = &item->table->map;
    struct rows_event rows = item->rows;
    if (rows.kind == ROWS_INSERT ||
        rows.flags & (ROWS_NO_FOREIGN_KEY_CHECKS | ROWS_CASCADES_LOGGED)) {
        return;
    }
    const struct table *t = table_find(u, map->db, map->table);
    if (!t || !t->moves || schema_describe(&t->schema, map, nullptr)) {
        return;
    }
    struct cell *before = mem_array(2 * map->n, sizeof *before), *after = before + map->n;
    u->freed = u->freed ? u->freed : mem_new(FREED_BITS / 8);
    while (rows_next(&rows, map, before, after, nullptr) > 0) {
        follow_row(u, t, item, before, after);
    }
    mem_free(before);
}
