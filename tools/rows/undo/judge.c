/* judge.c: decides for each row whether it is restored, already done, or a conflict.
 *
 * The binlog says which row has a key now (mistake.c). The source says which values that row has.
 * So changes that were never logged, by a cascade or with sql_log_bin=0, are found too. */
#include "tools/rows/undo/undo_impl.h"

/* clang-format off */
#include <ctype.h>

#define MSG_UNSAFE_EXPRESSION \
    "a CHECK constraint or generated column of %s has a string with a prefix such as _utf8mb4, which this server does not print faithfully.\n" \
    "So the command cannot test the old values against it. Use --sql, with which the server tests them"
#define MSG_GENERATED_VALUE_DIFFERS \
    "the server computes a different value for the generated column %s of %s than the original. Was the row written in a time zone other than the server's default?"
#define MSG_ROW_NOT_RESTORED \
    "%s accepted the row events, but a row of %s does not have its old values. Replication filters and slave_skip_errors also apply to row events. Remove them, or use --sql"
/* clang-format on */

uint64_t effect_key(const struct table *t, bool old)
{
    uint64_t hash = t->number;
    for (size_t i = 0; i < t->key.n; i++) {
        const struct column_facts *c = &t->columns[t->key.at[i]];
        hash = value_hash(hash, old ? &c->old : &c->new);
    }
    return hash;
}

static bool is_compared(const struct column_facts *c, const struct effect *e)
{
    return c->is_changed && c->role == (e->is_only_time ? ROLE_AUTO_TIME : ROLE_PLAIN);
}

static bool has_no_effect(const struct table *t, const struct effect *e)
{
    bool is_same = e->existed == e->exists && !e->has_hidden_change;
    for (size_t i = 0; is_same && e->exists && i < t->schema.n; i++) {
        const struct column_facts *c = &t->columns[i];
        is_same = !is_compared(c, e) || value_equal(&c->old, &c->new);
    }
    return is_same;
}

/* The first column in which the row on the source differs from its old or its new values.
 * SIZE_MAX: none. */
static size_t find_difference(struct undo *u, const struct chunk *chunk, size_t i,
                              const struct effect *e, bool from_old)
{
    const struct table *t = chunk->t;
    for (size_t column = 0; column < t->schema.n; column++) {
        const struct column_facts *c = &t->columns[column];
        if (is_compared(c, e)) {
            chunk_value(chunk, i, column, &u->scratch);
            if (!value_equal(&u->scratch, from_old ? &c->old : &c->new)) {
                return column;
            }
        }
    }
    return SIZE_MAX;
}

/* The hash of the row's key just before or just after one of its changes. */
static uint64_t key_at_change(struct undo *u, struct table *t, uint32_t change, bool before)
{
    enum rows_kind kind = change_load(u, t, change);
    bool has_before = kind == ROWS_DELETE || (before && kind == ROWS_UPDATE);
    return value_hash_cells(u, t, &t->map, &t->key, has_before ? t->before : t->after);
}

static void add_conflict(struct undo *u, struct table *t, struct row *row, const struct effect *e,
                         enum conflict_reason reason, size_t column)
{
    struct suspect suspect = {t, t->key, effect_key(t, !e->exists), 0, column, e->is_broken};
    if (e->is_broken) {
        suspect.hash = key_at_change(u, t, e->broken_before, true);
        suspect.earlier_hash = key_at_change(u, t, e->broken_after, false);
    } else if (column != SIZE_MAX) {
        suspect.earlier_hash = key_at_change(u, t, t->columns[column].set_by, false);
    }
    conflict_add(u, t, row, reason, column == SIZE_MAX ? nullptr : t->schema.columns[column].name,
                 suspect);
}

/* Decides what the binlog alone can decide, or adds the row to the chunk. */
static void judge_by_binlog(struct undo *u, struct chunk *chunk, struct row *row)
{
    struct table *t = chunk->t;
    struct effect e = effect_load(u, t, row);
    bool is_gone = row->was_deleted_later || row->is_replaced;
    row->verdict = VERDICT_DONE;
    row->is_only_time = e.is_only_time;
    row->undone_by = !e.exists ? ROWS_INSERT : e.existed ? ROWS_UPDATE : ROWS_DELETE;
    if (e.is_broken) {
        add_conflict(u, t, row, &e, CONFLICT_CHANGED, e.broken_column);
    } else if (has_no_effect(t, &e)) {
        return;
    } else if (!e.exists) {
        chunk_add(chunk, row, true);
    } else if (!row->is_replaced && row->key == effect_key(t, false)) {
        chunk_add(chunk, row, false);
    } else if (!row->is_replaced && e.existed && row->key == effect_key(t, true)) {
        chunk_add(chunk, row, true);
    } else if (!e.is_only_time && (e.existed || !is_gone)) {
        add_conflict(u, t, row, &e, is_gone ? CONFLICT_DELETED : CONFLICT_MOVED, SIZE_MAX);
    }
}

static void judge_by_source(struct undo *u, const struct chunk *chunk, size_t i)
{
    struct table *t = chunk->t;
    struct row *row = chunk->rows[i].row;
    struct effect e = effect_load(u, t, row);
    bool is_found = chunk->rows[i].selected != SIZE_MAX;
    if (!e.exists) {
        /* Any other row with this key is in the way; constraints_check says so. */
        const struct row *owner = mistake_find_key(u, chunk->rows[i].key);
        bool is_back = is_found && (!owner || owner == row) &&
                       find_difference(u, chunk, i, &e, true) == SIZE_MAX;
        row->verdict = is_back ? VERDICT_DONE : VERDICT_RESTORE;
        return;
    }
    if (!is_found) {
        if (e.existed && !e.is_only_time) {
            add_conflict(u, t, row, &e, CONFLICT_DELETED, SIZE_MAX);
        } else if (!e.existed && !row->was_deleted_later && t->key_follows_parent &&
                   u->parent_key_changed) {
            /* No row has the inserted key. That does not prove a delete: ON UPDATE CASCADE may
             * have changed the key, and cascades are not in the binlog. */
            add_conflict(u, t, row, &e, CONFLICT_MOVED, SIZE_MAX);
        }
        return;
    }
    size_t column = find_difference(u, chunk, i, &e, false);
    bool is_old = e.existed && find_difference(u, chunk, i, &e, true) == SIZE_MAX;
    /* With a hidden change both look alike, and only the binlog knows of an earlier undo. */
    if (column == SIZE_MAX && !(is_old && row->is_changed_later) && !row->is_reused) {
        row->verdict = VERDICT_RESTORE;
    } else if (!is_old && !e.is_only_time) {
        add_conflict(u, t, row, &e, column == SIZE_MAX ? CONFLICT_DELETED : CONFLICT_CHANGED,
                     column);
    }
}

bool judge_rows(struct undo *u, struct range range, bool lock)
{
    for (struct table *t = u->tables; t; t = t->next) {
        struct chunk *chunk = chunk_new(t, range);
        while (chunk_continue(u, chunk)) {
            struct row *row;
            progress_show(u->n_changes - chunk->next, u->n_changes, "%s the rows of %s",
                          lock ? "locking" : "comparing", t->label);
            while ((row = chunk_next_row(u, chunk))) {
                judge_by_binlog(u, chunk, row);
            }
            chunk_fetch(u, chunk, lock ? " FOR UPDATE" : "");
            for (size_t i = 0; i < chunk->n && run_ok(u->r); i++) {
                judge_by_source(u, chunk, i);
            }
        }
        chunk_free(chunk);
    }
    return run_ok(u->r);
}

/* ---- after the changes ---- */

static bool is_restored(struct undo *u, const struct chunk *chunk, size_t i)
{
    struct table *t = chunk->t;
    struct effect e = effect_load(u, t, chunk->rows[i].row);
    bool is_found = chunk->rows[i].selected != SIZE_MAX, keys_are_reused = t->has[ROWS_DELETE];
    for (size_t at = 0; at < t->key.n; at++) {
        keys_are_reused = keys_are_reused || t->columns[t->key.at[at]].is_updated;
    }
    for (size_t column = 0; e.existed && is_found && column < t->schema.n; column++) {
        const struct column_facts *c = &t->columns[column];
        if (c->is_verified && c->is_changed) {
            chunk_value(chunk, i, column, &u->scratch);
            if (!value_equal(&u->scratch, &c->old)) {
                return undo_refuse(u, "constraint", MSG_GENERATED_VALUE_DIFFERS,
                                   t->schema.columns[column].name, t->label);
            }
        }
    }
    return e.existed ? is_found && find_difference(u, chunk, i, &e, true) == SIZE_MAX
                     : !is_found || keys_are_reused;
}

/* A server may skip row events without an error. Replication filters skip all of a table, so its
 * first chunk is enough to notice them. If single rows may be wrong, all are read back. */
static void read_back(struct undo *u, struct table *t, struct range range)
{
    struct chunk *chunk = chunk_new(t, range);
    bool goes_on = true;
    while (goes_on && chunk_continue(u, chunk)) {
        struct row *row;
        while ((row = chunk_next_row(u, chunk))) {
            if (row->verdict == VERDICT_RESTORE) {
                chunk_add(chunk, row, effect_load(u, t, row).existed);
            }
        }
        chunk_fetch(u, chunk, " FOR UPDATE");
        for (size_t i = 0; i < chunk->n && run_ok(u->r); i++) {
            if (!is_restored(u, chunk, i)) {
                undo_refuse(u, "setting", MSG_ROW_NOT_RESTORED, u->source.name, t->label);
            }
        }
        goes_on = u->skips_errors || t->sends_generated;
    }
    chunk_free(chunk);
}

/* Does the expression have a string with a character set, such as _utf8mb4'a'? */
static bool has_introducer(const char *expression)
{
    char quote = 0;
    for (const char *p = expression; *p; p++) {
        if (quote == '\'' && p[0] == '\\' && p[1]) {
            p++;
        } else if (quote) {
            quote = *p == quote ? 0 : quote;
        } else if (*p == '\'' && p > expression && isalnum((unsigned char)p[-1])) {
            return true;
        } else if (*p == '\'' || *p == '`') {
            quote = *p;
        }
    }
    return false;
}

/* An old value may not go together with a later one of another column. For row events, MariaDB does
 * not check CHECK constraints, and no server checks that a generated value fits in its column. */
static void check_condition(struct undo *u, struct table *t, struct range range,
                            const char *condition, const char *harm)
{
    if (!u->source.dialect.escapes_introduced_strings && has_introducer(condition)) {
        undo_refuse(u, "constraint", MSG_UNSAFE_EXPRESSION, t->label);
        return;
    }
    struct chunk *chunk = chunk_new(t, range);
    while (chunk_continue(u, chunk)) {
        LOCAL_BUF(sql, VALUE_MAX);
        struct row *row;
        while ((row = chunk_next_row(u, chunk))) {
            if (row->verdict == VERDICT_RESTORE && row->undone_by == ROWS_UPDATE) {
                effect_load(u, t, row);
                chunk_add(chunk, row, true);
            }
        }
        sql_any_end(&chunk->keys, &chunk->any);
        buf_printf(&sql, "SELECT 1 FROM %s WHERE (%s) AND NOT (%s) LIMIT 1 FOR UPDATE", t->quoted,
                   buf_cstr(&chunk->keys), condition);
        if (chunk->n && server_query(u->r, &u->source, buf_cstr(&sql), &chunk->found) &&
            chunk->found.nrows) {
            undo_refuse(u, "constraint", "with its old values, a row of %s would %s: %s", t->label,
                        harm, condition);
        }
    }
    chunk_free(chunk);
}

bool judge_restored(struct undo *u, struct range range)
{
    for (struct table *t = u->tables; t; t = t->next) {
        read_back(u, t, range);
        if (t->checks) {
            check_condition(u, t, range, t->checks, "break a CHECK constraint");
        }
        if (t->fits) {
            check_condition(u, t, range, t->fits,
                            "have a generated value that is too large for its column");
        }
    }
    return run_ok(u->r);
}
