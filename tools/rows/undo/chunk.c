/* chunk.c: goes through the rows of one table, and reads them from the source by their keys, up
 * to a thousand at a time.
 *
 * A chunk also ends when its values are large, so that an answer always fits in memory. A current
 * value that is longer than all expected ones is only read in part: it differs anyway. */
#include "tools/rows/undo/undo_impl.h"

/* of the condition; far below any max_allowed_packet in use */
constexpr int KEYS_BYTES = 256 << 10;
constexpr int VALUES_BYTES = 16 << 20; /* of the longest value, times the number of rows */
constexpr int SLOTS = 4096;            /* of the hash table that matches the answer to the rows */

struct chunk *chunk_new(struct table *t, struct range range)
{
    struct chunk *chunk = mem_new(sizeof *chunk);
    chunk->t = t;
    chunk->range = range;
    chunk->is_composite = t->key.n > 1;
    chunk->next = t->is_undone ? range.end : range.begin;
    chunk->keys.max = VALUE_MAX;
    result_init(&chunk->found, 2 * (size_t)VALUE_MAX);
    return chunk;
}

void chunk_free(struct chunk *chunk)
{
    buf_free(&chunk->keys);
    result_free(&chunk->found);
    mem_free(chunk);
}

bool chunk_continue(struct undo *u, struct chunk *chunk)
{
    const struct table *t = chunk->t;
    chunk->n = chunk->longest = 0;
    chunk->any = (struct sql_any){.t = t, .other = t, .own = &t->key, .names = &t->key};
    buf_reset(&chunk->keys);
    return run_check_interrupt(u->r) && chunk->next > chunk->range.begin;
}

struct row *chunk_next_row(struct undo *u, struct chunk *chunk)
{
    /* A composite key needs a chain of ORs, whose cost on the server is quadratic in its length. */
    size_t most = chunk->is_composite ? CHUNK_ROWS / 8 : CHUNK_ROWS;
    bool is_full = chunk->n == most || chunk->keys.len > KEYS_BYTES ||
                   chunk->n * chunk->longest > VALUES_BYTES;
    while (!is_full && run_ok(u->r) && chunk->next > chunk->range.begin) {
        struct row *row = &u->rows[u->changes[--chunk->next].row];
        if ((chunk->by_change || row->last == chunk->next) && row->table == chunk->t->number) {
            return row;
        }
    }
    return nullptr;
}

void chunk_add(struct chunk *chunk, struct row *row, bool by_old_key)
{
    const struct table *t = chunk->t;
    const struct value *key[KEY_COLUMNS_MAX];
    for (size_t i = 0; i < t->key.n; i++) {
        const struct column_facts *c = &t->columns[t->key.at[i]];
        key[i] = by_old_key ? &c->old : &c->new;
    }
    sql_any_add(&chunk->keys, &chunk->any, key);
    for (size_t i = 0; i < t->schema.n; i++) {
        const struct column_facts *c = &t->columns[i];
        size_t n = c->old.text.len > c->new.text.len ? c->old.text.len : c->new.text.len;
        chunk->longest = c->is_changed && n > chunk->longest ? n : chunk->longest;
    }
    chunk->rows[chunk->n++] = (struct chunk_row){
        .row = row, .change = chunk->next, .key = effect_key(t, by_old_key), .selected = SIZE_MAX};
}

static void read_selected(const struct chunk *chunk, size_t selected, size_t column,
                          struct value *to)
{
    size_t at = 0;
    for (size_t i = 0; i < column; i++) {
        at += chunk->t->columns[i].is_fetched;
    }
    value_set_selected(&chunk->t->map.columns[column], &chunk->found, selected, at, to);
}

void chunk_value(const struct chunk *chunk, size_t i, size_t column, struct value *to)
{
    read_selected(chunk, chunk->rows[i].selected, column, to);
}

/* A row whose key is only equal by its collation, such as 'ABC' for 'abc', matches none. */
static void match_selected(struct undo *u, struct chunk *chunk)
{
    const struct table *t = chunk->t;
    uint16_t slots[SLOTS] = {}; /* the places of the rows, counted from 1 */
    for (size_t i = 0; i < chunk->n; i++) {
        size_t at = chunk->rows[i].key % SLOTS;
        while (slots[at]) {
            at = (at + 1) % SLOTS;
        }
        slots[at] = (uint16_t)(i + 1);
    }
    for (size_t selected = 0; selected < chunk->found.nrows; selected++) {
        uint64_t key = t->number;
        for (size_t i = 0; i < t->key.n; i++) {
            read_selected(chunk, selected, t->key.at[i], &u->scratch);
            key = value_hash(key, &u->scratch);
        }
        for (size_t at = key % SLOTS; slots[at]; at = (at + 1) % SLOTS) {
            struct chunk_row *row = &chunk->rows[slots[at] - 1];
            row->selected = row->key == key ? selected : row->selected;
        }
    }
}

bool chunk_fetch(struct undo *u, struct chunk *chunk, const char *lock)
{
    constexpr int INDEXED_MAX = 3072; /* bytes of a value in an index; such values are read whole */
    const struct table *t = chunk->t;
    LOCAL_BUF(sql, VALUE_MAX);
    if (!chunk->n) {
        return run_ok(u->r);
    }
    for (size_t i = 0; i < t->schema.n; i++) {
        if (t->columns[i].is_fetched) {
            buf_str(&sql, sql.len ? "," : "SELECT ");
            sql_put_exact(&sql, t, i, t->schema.columns[i].name,
                          t->schema.columns[i].is_key ? 0 : chunk->longest + INDEXED_MAX);
        }
    }
    /* A scan of the table would lock all of its rows. */
    buf_printf(&sql, " FROM %s%s WHERE ", t->quoted,
               t->has_primary_index ? " FORCE INDEX (PRIMARY)" : "");
    buf_bytes(&sql, chunk->keys.data, chunk->keys.len);
    sql_any_end(&sql, &chunk->any);
    buf_str(&sql, lock);
    if (server_query(u->r, &u->source, buf_cstr(&sql), &chunk->found)) {
        match_selected(u, chunk);
    }
    return run_ok(u->r);
}
