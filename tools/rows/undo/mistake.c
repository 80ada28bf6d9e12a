/* mistake.c: the rows that the mistake has changed, and where each of them is now.
 *
 * The images of the changes go to a temporary file. Memory has 16 bytes for each change, 16 for
 * each row, and a hash table that finds a row by its key. Later changes in the binlog keep that
 * table current, because a key alone does not identify a row.
 *
 * Example: the mistake updates the row with id 5. Later, UPDATE t SET id = id + 1 runs. There is
 * still a row with id 5, perhaps even with the mistake's values, but it is another one.
 *
 * Only hashes of keys are kept. If two keys have the same hash, the changes of their rows do not
 * follow from each other, and the row becomes a conflict. */
#include "tools/rows/undo/undo_impl.h"

#include <errno.h>
#include <unistd.h>

constexpr int WRITE_AT_ONCE = 256 << 10;
constexpr int GROW_BY = 1 << 16;

/* ---- the temporary file ---- */

static const char *temporary_directory(void)
{
    const char *dir = getenv("TMPDIR");
    return dir && dir[0] ? dir : "/var/tmp"; /* /tmp is often in memory */
}

static bool file_failed(struct undo *u)
{
    return run_fail(u->r, ERROR_file_error,
                    "cannot keep the rows in a temporary file in %s: %s. Set TMPDIR",
                    temporary_directory(), errno ? strerror(errno) : "it is too short");
}

bool mistake_open(struct undo *u)
{
    LOCAL_STR(path) = mem_printf("%s/holdfast-undo.XXXXXX", temporary_directory());
    u->unwritten.max = u->images.max = 2 * (size_t)VALUE_MAX;
    u->file = mkstemp(path);
    return (u->file >= 0 && !unlink(path)) || file_failed(u);
}

void mistake_close(struct undo *u)
{
    if (u->file >= 0) {
        close(u->file);
    }
    buf_free(&u->unwritten);
    buf_free(&u->images);
    buf_free(&u->scratch.text);
    mem_free(u->changes);
    mem_free(u->deleted_as);
    mem_free(u->rows);
    mem_free(u->slots);
}

static bool file_flush(struct undo *u)
{
    errno = ENOMEM;
    for (size_t at = 0; run_ok(u->r) && (at < u->unwritten.len || u->unwritten.err);) {
        ssize_t n = u->unwritten.err
                        ? -1
                        : write(u->file, u->unwritten.data + at, u->unwritten.len - at);
        if (n < 0 && errno != EINTR) {
            file_failed(u);
        }
        at += n > 0 ? (size_t)n : 0;
    }
    u->file_size += u->unwritten.len;
    buf_reset(&u->unwritten);
    return run_ok(u->r);
}

size_t change_size(const struct undo *u, uint32_t change)
{
    uint64_t end = change + 1 < u->n_changes ? u->changes[change + 1].offset
                                             : u->file_size + u->unwritten.len;
    return end - u->changes[change].offset;
}

enum rows_kind change_load(struct undo *u, struct table *t, uint32_t change)
{
    if (u->unwritten.len) {
        file_flush(u);
    }
    size_t n = change_size(u, change);
    buf_reset(&u->images);
    uint8_t *to = buf_extend(&u->images, n);
    errno = to ? 0 : ENOMEM;
    if (!to || pread(u->file, to, n, (off_t)u->changes[change].offset) != (ssize_t)n) {
        file_failed(u);
        n = 0;
    }
    struct cur c = cur_of(to, n);
    enum rows_kind kind = cur_u8(&c) % ROWS_KINDS;
    struct cell *images[] = {t->before, t->after};
    for (size_t i = 0; i < 2; i++) {
        const uint8_t *in_image = cur_bytes(&c, (t->map.n + 7) / 8);
        if (in_image) {
            rows_read_image(&c, &t->map, in_image, images[i]);
        }
    }
    if (!cur_done(&c)) {
        run_fail(u->r, ERROR_file_error, "the temporary file in %s is damaged",
                 temporary_directory());
        memset(t->before, 0, t->map.n * sizeof *t->before);
        memset(t->after, 0, t->map.n * sizeof *t->after);
    }
    return kind;
}

/* ---- rows by their keys ---- */

/* A row that moves leaves its old slot behind. That slot matches no key any more. */
struct row *mistake_find_key(const struct undo *u, uint64_t key)
{
    size_t mask = u->n_slots - 1;
    for (size_t at = key & mask; u->n_slots && u->slots[at] != NONE; at = (at + 1) & mask) {
        struct row *row = &u->rows[u->slots[at]];
        if (row->key == key && !row->is_replaced) {
            return row;
        }
    }
    return nullptr;
}

static void slots_put(struct undo *u, const struct row *row)
{
    size_t mask = u->n_slots - 1, at = row->key & mask;
    while (u->slots[at] != NONE) {
        at = (at + 1) & mask;
    }
    u->slots[at] = (uint32_t)(row - u->rows);
    u->used_slots++;
}

static void row_set_key(struct undo *u, struct row *row, uint64_t key)
{
    row->key = key;
    if (u->used_slots < u->n_slots / 4 * 3) {
        slots_put(u, row);
        return;
    }
    for (u->n_slots = 1024; u->n_slots < (size_t)u->n_rows * 2;) {
        u->n_slots *= 2;
    }
    mem_free(u->slots);
    u->slots = memset(mem_array(u->n_slots, sizeof *u->slots), 0xff, u->n_slots * sizeof *u->slots);
    u->used_slots = 0;
    for (uint32_t i = 0; i < u->n_rows; i++) {
        slots_put(u, &u->rows[i]);
    }
}

static void note_move(struct undo *u, const struct row *row)
{
    u->has_moved = u->has_moved || (row->last >= u->watched.begin && row->last < u->watched.end);
}

/* The UPDATE in t->before and t->after has changed the row with the key `from`. `row` is NULL if
 * that is not one of ours. */
static void follow_update(struct undo *u, struct table *t, struct row *row, uint64_t from)
{
    bool may_move = false;
    for (size_t i = 0; i < t->key.n; i++) {
        size_t column = t->key.at[i];
        may_move = may_move || change_alters(u, t, column);
        if (t->after[column].state == CELL_ABSENT) { /* a minimal image */
            t->after[column] = t->before[column];
        }
    }
    uint64_t to = may_move ? value_hash_cells(u, t, &t->map, &t->key, t->after) : from;
    struct row *former = to == from ? nullptr : mistake_find_key(u, to);
    if (former) {
        former->is_replaced = true;
        note_move(u, former);
    }
    if (row && to != from) {
        row_set_key(u, row, to);
        note_move(u, row);
    }
}

static uint64_t change_key(struct undo *u, const struct table *t, enum rows_kind kind)
{
    return value_hash_cells(u, t, &t->map, &t->key, kind == ROWS_INSERT ? t->after : t->before);
}

/* A row that is inserted again is the same row only if it has exactly the values with which it was
 * deleted, as after the undo of that DELETE. */
static void follow_reuse(struct undo *u, const struct table *t, struct row *row,
                         enum rows_kind kind)
{
    const struct cell *image = kind == ROWS_INSERT ? t->after : t->before;
    uint64_t hash = 1;
    for (size_t i = 0; i < t->schema.n; i++) {
        if (t->columns[i].role != ROLE_DERIVED) {
            value_set(u, &t->map.columns[i], &image[i], &u->scratch);
            hash = value_hash(hash, &u->scratch);
        }
    }
    if (u->n_deleted_as < u->n_rows) {
        size_t n = (size_t)u->n_rows + GROW_BY;
        u->deleted_as = mem_grow(u->deleted_as, n, sizeof *u->deleted_as);
        memset(u->deleted_as + u->n_deleted_as, 0, (n - u->n_deleted_as) * sizeof *u->deleted_as);
        u->n_deleted_as = n;
    }
    uint64_t *deleted_as = &u->deleted_as[row - u->rows];
    if (kind == ROWS_INSERT) {
        row->is_reused = *deleted_as != hash;
        *deleted_as = row->is_reused ? *deleted_as : 0;
        row->was_deleted_later = true; /* perhaps by a cascade */
        if (row->is_reused) {
            note_move(u, row);
        }
    } else if (!row->is_reused) {
        *deleted_as = hash;
    }
}

void mistake_follow_change(struct undo *u, struct table *t, enum rows_kind kind)
{
    uint64_t key = change_key(u, t, kind);
    struct row *row = mistake_find_key(u, key);
    if (row) {
        row->is_changed_later = true;
        row->was_deleted_later = row->was_deleted_later || kind == ROWS_DELETE;
    }
    if (row && kind != ROWS_UPDATE) {
        follow_reuse(u, t, row, kind);
    }
    if (kind == ROWS_UPDATE) {
        follow_update(u, t, row, key);
    }
}

bool mistake_add_change(struct undo *u, struct table *t, enum rows_kind kind)
{
    uint64_t key = change_key(u, t, kind);
    if (u->n_changes == NONE - 1) {
        return run_fail(u->r, ERROR_limit_exceeded,
                        "too many rows; undo fewer transactions at a time");
    }
    if (u->n_changes % GROW_BY == 0) {
        u->changes = mem_grow(u->changes, (size_t)u->n_changes + GROW_BY, sizeof *u->changes);
    }
    struct row *row = mistake_find_key(u, key);
    if (!row) {
        if (u->n_rows % GROW_BY == 0) {
            u->rows = mem_grow(u->rows, (size_t)u->n_rows + GROW_BY, sizeof *u->rows);
        }
        row = &u->rows[u->n_rows++];
        *row = (struct row){.last = NONE, .table = t->number};
        row_set_key(u, row, key);
    } else if (row->table != t->number) {
        return run_fail(u->r, ERROR_limit_exceeded,
                        "two keys of different tables have the same hash; use --table");
    }
    u->changes[u->n_changes] = (struct row_change){.offset = (u->file_size + u->unwritten.len) &
                                                             INT64_MAX,
                                                   .previous = row->last,
                                                   .row = (uint32_t)(row - u->rows)};
    row->last = u->n_changes++;
    if (kind == ROWS_UPDATE) {
        follow_update(u, t, row, key);
    }
    buf_u8(&u->unwritten, (uint8_t)kind);
    rows_put_columns(&u->unwritten, t->before, t->map.n);
    rows_put_image(&u->unwritten, t->before, t->map.n);
    rows_put_columns(&u->unwritten, t->after, t->map.n);
    rows_put_image(&u->unwritten, t->after, t->map.n);
    return u->unwritten.len < WRITE_AT_ONCE && !u->unwritten.err ? run_ok(u->r) : file_flush(u);
}

/* ---- effects ---- */

bool change_alters(struct undo *u, const struct table *t, size_t column)
{
    const struct cell *before = &t->before[column], *after = &t->after[column];
    if (after->state != CELL_VALUE || before->state != CELL_VALUE) {
        return after->state != CELL_ABSENT && after->state != before->state;
    }
    if (before->value.len == after->value.len &&
        !memcmp(before->value.data, after->value.data, after->value.len)) {
        return false;
    }
    if (!t->map.columns[column].is_compressed) {
        return true;
    }
    struct value old = {.is_null = false}; /* one value can be compressed in several ways */
    value_set(u, &t->map.columns[column], before, &old);
    value_set(u, &t->map.columns[column], after, &u->scratch);
    bool differs = !value_equal(&old, &u->scratch);
    buf_free(&old.text);
    return differs;
}

/* Extends the effect backwards by one change of one column. */
static void effect_add(struct undo *u, struct table *t, size_t column, enum rows_kind kind,
                       bool is_known, struct effect *e)
{
    struct column_facts *c = &t->columns[column];
    const struct table_map_column *type = &t->map.columns[column];
    if (kind != ROWS_DELETE) {
        value_set(u, type, &t->after[column], is_known ? &u->scratch : &c->new);
        if (is_known && c->role == ROLE_PLAIN && !e->is_broken &&
            !value_equal(&u->scratch, &c->old)) {
            e->is_broken = true;
            e->broken_column = column;
            e->broken_before = c->old_by;
        }
    }
    if (kind != ROWS_INSERT) {
        value_set(u, type, &t->before[column], &c->old);
    }
    if (kind == ROWS_UPDATE && type->type == TYPE_JSON && change_alters(u, t, column) &&
        value_equal(&c->old, is_known ? &u->scratch : &c->new)) {
        e->has_hidden_change = true;
    }
}

struct effect effect_load_since(struct undo *u, struct table *t, const struct row *row,
                                uint32_t first)
{
    struct effect e = {.broken_column = SIZE_MAX, .broken_before = row->last, .is_only_time = true};
    for (size_t i = 0; i < t->map.n; i++) {
        t->columns[i].is_changed = false;
    }
    for (uint32_t at = row->last; at != NONE && at >= first && run_ok(u->r);
         at = u->changes[at].previous) {
        enum rows_kind kind = change_load(u, t, at);
        bool is_last = at == row->last;
        e.broken_after = e.is_broken ? e.broken_after : at;
        generated_mark(u, t);
        if (is_last) {
            e.exists = kind != ROWS_DELETE;
        } else if (e.existed != (kind != ROWS_DELETE)) {
            e.is_broken = true;
        }
        e.existed = kind != ROWS_INSERT;
        for (size_t i = 0; i < t->schema.n; i++) {
            struct column_facts *c = &t->columns[i];
            bool is_key = t->schema.columns[i].is_key;
            bool is_wanted = c->role != ROLE_DERIVED || (c->is_verified && kind != ROWS_INSERT &&
                                                         (kind == ROWS_DELETE || c->is_involved));
            bool changes = is_wanted && (kind != ROWS_UPDATE || c->is_involved ||
                                         (c->role != ROLE_IGNORED && change_alters(u, t, i)));
            if (changes || is_key) {
                effect_add(u, t, i, kind, is_key ? !is_last : c->is_changed, &e);
            }
            c->set_by = c->is_changed ? c->set_by : at;
            c->old_by = changes || is_key ? at : c->old_by;
            c->is_changed = c->is_changed || changes;
            e.is_only_time = e.is_only_time && !(changes && c->role == ROLE_PLAIN);
        }
        e.first_kind = kind;
    }
    return e;
}

struct effect effect_load(struct undo *u, struct table *t, const struct row *row)
{
    return effect_load_since(u, t, row, 0);
}
