/* constraints_check.c: finds the rows whose old values would break a unique key or a foreign key.
 *
 * The undo is applied with foreign_key_checks off, so that no cascade can run. The checks here take
 * their place. They lock what they have seen, gaps included, so it stays true until the commit.
 *
 * Each check looks for the values of a row in a table (struct constraint). A row that is found
 * counts only if it *stays*: if the undo neither deletes it nor changes those columns. A parent
 * that the undo itself restores counts as present.
 *
 * One conflict can cause another: a child that cannot be deleted keeps its parent. So the checks
 * are repeated until a round finds nothing new. */
#include "protocol/admin/limits.h"
#include "tools/rows/undo/undo_impl.h"

/* clang-format off */
#define MSG_LONG_CHAIN \
    "a long chain of rows block each other through a unique key or a foreign key. Resolve the first conflict that is listed, and run the command again"
/* clang-format on */

/* A sorted set of hashes. */
struct hashes {
    size_t n, room;
    uint64_t *items __attribute__((counted_by(room)));
};

/* The values of one row, to be looked for. */
struct probe {
    struct row *row;
    uint64_t hash;
    struct value values[KEY_COLUMNS_MAX];
    bool is_open, is_present;
};

struct check {
    struct undo *u;
    struct range range;
    bool lock;
    struct table *t;
    const struct constraint *k;
    struct hashes restored_parents, found;
    bool has_relied; /* in this round, on the verdict of another row */
    struct probe probes[CHUNK_ROWS];
    size_t n;
};

static void hashes_add(struct hashes *set, uint64_t hash)
{
    if (set->n == set->room) {
        set->room = set->room ? set->room * 2 : 1024;
        set->items = mem_grow(set->items, set->room, sizeof *set->items);
    }
    set->items[set->n++] = hash;
}

static int hashes_compare(const void *a, const void *b)
{
    return (*(const uint64_t *)a > *(const uint64_t *)b) -
           (*(const uint64_t *)a < *(const uint64_t *)b);
}

static void hashes_sort(struct hashes *set)
{
    if (set->n) {
        qsort(set->items, set->n, sizeof *set->items, hashes_compare);
    }
}

static bool hashes_have(const struct hashes *set, uint64_t hash)
{
    return set->n && bsearch(&hash, set->items, set->n, sizeof *set->items, hashes_compare);
}

/* ---- what the undo does to a row; its effect must be loaded ---- */

static bool changes_columns(const struct table *t, const struct effect *e,
                            const struct column_list *columns)
{
    bool changes = e->existed != e->exists;
    for (size_t i = 0; i < columns->n; i++) {
        const struct column_facts *c = &t->columns[columns->at[i]];
        changes = changes || (c->is_changed && !value_equal(&c->old, &c->new));
    }
    return changes;
}

static bool first_change_alters(struct undo *u, const struct table *t, const struct effect *e,
                                const struct column_list *columns)
{
    bool alters = e->first_kind != ROWS_UPDATE;
    for (size_t i = 0; i < columns->n; i++) {
        alters = alters ||
                 (t->columns[columns->at[i]].is_changed && change_alters(u, t, columns->at[i]));
    }
    return alters;
}

static bool is_known(const struct table *t, size_t column)
{
    return t->columns[column].is_changed || t->schema.columns[column].is_key;
}

static void value_copy(struct value *to, const struct value *from)
{
    to->text.max = VALUE_MAX;
    buf_reset(&to->text);
    buf_bytes(&to->text, from->text.data, from->text.len);
    to->is_null = from->is_null;
}

/* Fills c->probes from the next rows in which the undo changes these columns: with the values that
 * they get (`old`), or with those that they lose. Values with a NULL break no constraint. */
static void make_probes(struct check *c, struct chunk *chunk, const struct column_list *columns,
                        bool old)
{
    struct table *t = chunk->t;
    struct row *row;
    bool needs_source = false;
    while ((row = chunk_next_row(c->u, chunk))) {
        if (row->verdict != VERDICT_RESTORE) {
            continue;
        }
        struct effect e = effect_load_since(c->u, t, row, chunk->by_change ? chunk->next : 0);
        if (!(old ? e.existed : e.exists) ||
            !(chunk->by_change ? first_change_alters(c->u, t, &e, columns)
                               : changes_columns(t, &e, columns))) {
            continue;
        }
        chunk_add(chunk, row, !e.exists);
        for (size_t i = 0; i < columns->n; i++) {
            needs_source = needs_source || !is_known(t, columns->at[i]);
        }
    }
    if (needs_source) {
        chunk_fetch(c->u, chunk, c->lock ? " FOR UPDATE" : "");
    }
    c->n = 0;
    for (size_t at = 0; at < chunk->n && run_ok(c->u->r); at++) {
        struct probe *p = &c->probes[c->n];
        bool has_null = false;
        p->row = chunk->rows[at].row;
        p->hash = c->k->other->number;
        effect_load_since(c->u, t, p->row, chunk->by_change ? chunk->rows[at].change : 0);
        for (size_t i = 0; i < columns->n; i++) {
            size_t column = columns->at[i];
            if (is_known(t, column)) {
                value_copy(&p->values[i], old ? &t->columns[column].old : &t->columns[column].new);
            } else {
                chunk_value(chunk, at, column, &p->values[i]);
            }
            has_null = has_null || p->values[i].is_null;
            p->hash = value_hash(p->hash, &p->values[i]);
        }
        p->is_open = true;
        p->is_present = false;
        c->n += !has_null;
    }
}

/* ---- looking for values ---- */

static uint64_t hash_selected(struct undo *u, uint64_t hash, const struct table *t,
                              const struct column_list *columns, const struct result *rows,
                              size_t row, size_t first)
{
    for (size_t i = 0; i < columns->n; i++) {
        value_set_selected(&t->map.columns[columns->at[i]], rows, row, first + i, &u->scratch);
        hash = value_hash(hash, &u->scratch);
    }
    return hash;
}

static bool found_row_stays(struct check *c, const struct result *rows, size_t at)
{
    struct table *other = c->k->other;
    if (!other->is_undone) {
        return true;
    }
    uint64_t key = hash_selected(c->u, other->number, other, &other->key, rows, at, c->k->own.n);
    const struct row *row = mistake_find_key(c->u, key);
    /* A parent that has these values only through the mistake is not the one that the child had. */
    if (row && row->verdict == VERDICT_CONFLICT && c->k->kind == CONSTRAINT_PARENT) {
        struct effect e = effect_load(c->u, other, row);
        return !e.exists || !changes_columns(other, &e, &c->k->others);
    }
    if (!row || row->verdict != VERDICT_RESTORE || row->last < c->range.begin ||
        row->last >= c->range.end) {
        return true;
    }
    struct effect e = effect_load(c->u, other, row);
    bool leaves = changes_columns(other, &e, &c->k->others);
    /* A row that has another value only for a while has it when we need ours, as in the mistake. */
    for (size_t i = 0; c->k->kind == CONSTRAINT_UNIQUE && i < c->k->own.n; i++) {
        leaves = leaves || other->columns[c->k->own.at[i]].is_changed;
    }
    c->has_relied = c->has_relied || (e.exists && leaves);
    return !e.exists || !leaves;
}

/* Looks for the open probes from `first` up to `end`. c->found gets the values of the rows that
 * stay. */
static void look_for(struct check *c, size_t first, size_t end)
{
    const struct constraint *k = c->k;
    const struct table *other = k->other;
    struct sql_any any = {.t = c->t, .other = other, .own = &k->own, .names = &k->others};
    LOCAL_BUF(sql, VALUE_MAX);
    LOCAL_RESULT(rows);
    for (size_t i = 0; i < k->own.n; i++) {
        buf_str(&sql, i ? "," : other->is_undone ? "SELECT " : "SELECT DISTINCT ");
        sql_put_exact(&sql, c->t, k->own.at[i], other->schema.columns[k->others.at[i]].name, 0);
    }
    for (size_t i = 0; other->is_undone && i < other->key.n; i++) {
        buf_u8(&sql, ',');
        sql_put_exact(&sql, other, other->key.at[i], other->schema.columns[other->key.at[i]].name,
                      0);
    }
    buf_printf(&sql, " FROM %s WHERE ", other->quoted);
    for (const struct probe *p = &c->probes[first]; p < &c->probes[end]; p++) {
        const struct value *values[KEY_COLUMNS_MAX];
        for (size_t i = 0; i < k->own.n; i++) {
            values[i] = &p->values[i];
        }
        if (p->is_open) {
            sql_any_add(&sql, &any, values);
        }
    }
    sql_any_end(&sql, &any);
    buf_str(&sql, c->lock ? " LOCK IN SHARE MODE" : "");
    c->found.n = 0;
    if (any.n) {
        server_query(c->u->r, &c->u->source, buf_cstr(&sql), &rows);
    }
    for (size_t i = 0; i < rows.nrows; i++) {
        if (found_row_stays(c, &rows, i)) {
            hashes_add(&c->found, hash_selected(c->u, other->number, c->t, &k->own, &rows, i, 0));
        }
    }
    hashes_sort(&c->found);
}

/* Sets is_present of the open probes. The server compares by collation, so a row that it finds may
 * have other bytes than any probe. Then each probe needs a question of its own. */
static void resolve_probes(struct check *c)
{
    bool has_matched = true;
    while (has_matched) {
        look_for(c, 0, c->n);
        has_matched = false;
        for (struct probe *p = c->probes; p < &c->probes[c->n]; p++) {
            if (p->is_open && hashes_have(&c->found, p->hash)) {
                p->is_present = has_matched = true;
                p->is_open = false;
            }
        }
    }
    for (size_t i = c->found.n ? 0 : c->n; i < c->n; i++) {
        look_for(c, i, i + 1);
        if (c->found.n) {
            c->probes[i].is_present = true;
            c->probes[i].hash = c->found.items[0]; /* these bytes lead to the cause */
        }
    }
}

/* ---- one constraint ---- */

static void find_restored_parents(struct check *c)
{
    struct chunk *chunk = chunk_new(c->k->other, c->range);
    c->restored_parents.n = 0;
    while (chunk_continue(c->u, chunk)) {
        make_probes(c, chunk, &c->k->others, true);
        for (size_t i = 0; i < c->n; i++) {
            hashes_add(&c->restored_parents, c->probes[i].hash);
        }
    }
    hashes_sort(&c->restored_parents);
    chunk_free(chunk);
}

static void check_constraint(struct check *c)
{
    static const enum conflict_reason reasons[] = {[CONSTRAINT_UNIQUE] = CONFLICT_DUPLICATE,
                                                   [CONSTRAINT_PARENT] = CONFLICT_NO_PARENT,
                                                   [CONSTRAINT_CHILDREN] = CONFLICT_HAS_CHILDREN};
    const struct constraint *k = c->k;
    bool must_exist = k->kind == CONSTRAINT_PARENT;
    struct chunk *chunk = chunk_new(c->t, c->range);
    /* The changes are reversed one by one, so each value on the way back must be free. */
    chunk->by_change = k->kind == CONSTRAINT_UNIQUE;
    chunk->is_composite = chunk->is_composite || k->own.n > 1;
    if (must_exist) {
        find_restored_parents(c);
    }
    while (chunk_continue(c->u, chunk)) {
        progress_show(c->u->n_changes - chunk->next, c->u->n_changes, "checking the key %s of %s",
                      k->name, c->t->label);
        make_probes(c, chunk, &k->own, k->kind != CONSTRAINT_CHILDREN);
        for (struct probe *p = c->probes; must_exist && p < &c->probes[c->n]; p++) {
            p->is_present = hashes_have(&c->restored_parents, p->hash);
            p->is_open = !p->is_present;
            c->has_relied = c->has_relied || p->is_present;
        }
        resolve_probes(c);
        for (const struct probe *p = c->probes; run_ok(c->u->r) && p < &c->probes[c->n]; p++) {
            if (p->is_present != must_exist && p->row->verdict == VERDICT_RESTORE) {
                effect_load(c->u, c->t, p->row);
                conflict_add(c->u, c->t, p->row, reasons[k->kind], k->name,
                             (struct suspect){k->other, k->others, p->hash, 0, SIZE_MAX, false});
            }
        }
    }
    chunk_free(chunk);
}

bool constraints_check(struct undo *u, struct range range, bool lock)
{
    struct check *c = mem_new(sizeof *c);
    bool has_new = true;
    c->u = u;
    c->range = range;
    c->lock = lock;
    for (unsigned round = 0; has_new && round < UNDO_CHAIN_MAX && run_ok(u->r); round++) {
        uint64_t before = u->n_conflicts;
        c->has_relied = false;
        for (c->t = u->tables; c->t; c->t = c->t->next) {
            for (c->k = c->t->constraints; c->k; c->k = c->k->next) {
                check_constraint(c);
            }
        }
        has_new = u->n_conflicts > before && c->has_relied;
    }
    if (has_new) {
        undo_refuse(u, "constraint", MSG_LONG_CHAIN);
    }
    for (size_t i = 0; i < (size_t)CHUNK_ROWS * KEY_COLUMNS_MAX; i++) {
        buf_free(&c->probes[i / KEY_COLUMNS_MAX].values[i % KEY_COLUMNS_MAX].text);
    }
    mem_free(c->restored_parents.items);
    mem_free(c->found.items);
    mem_free(c);
    return run_ok(u->r);
}
