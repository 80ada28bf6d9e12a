/* cut_rows.c: writes and reads the list of cut rows. Each row is two length-encoded strings: the
 * body of a TABLE_MAP event, which is empty if it is that of the previous row, and a bitmap of
 * columns followed by their image. The rows of a table are kept together, because the body is
 * usually much longer than a key. */
#include "protocol/binlog/cut_rows.h"

#include "protocol/base/mem.h"
#include "protocol/binlog/probe.h"
#include "protocol/wire/packet.h"

#include <string.h>

constexpr int GUESSED_KEY_BYTES = 255;
constexpr int TABLES_MAX = 4096;

struct cut_table {
    uint64_t id;
    struct span body;
    bool has_row;
    bool is_for_probes;
};

static void cut_rows_forget_tables(struct cut_rows *cut)
{
    for (size_t i = 0; i < cut->n_tables; i++) {
        mem_free((void *)cut->tables[i].body.data);
    }
    cut->n_tables = 0;
    cut->current = nullptr;
}

void cut_rows_free(struct cut_rows *cut)
{
    cut_rows_forget_tables(cut);
    mem_free(cut->tables);
    buf_free(&cut->list);
}

static struct cut_table *cut_rows_find_table(struct cut_rows *cut, uint64_t id)
{
    for (size_t i = 0; i < cut->n_tables; i++) {
        if (cut->tables[i].id == id) {
            return &cut->tables[i];
        }
    }
    return nullptr;
}

[[nodiscard]] static int cut_rows_add_table(struct cut_rows *cut, const struct event_format *f,
                                            const uint8_t *event, size_t n)
{
    struct cur c;
    if (event_body(f, event, n, &c, nullptr) || cut->n_tables == TABLES_MAX ||
        cur_left(&c) > CUT_ROWS_BYTES) {
        return E_MALFORMED;
    }
    struct span body = {c.p, cur_left(&c)};
    uint64_t id = cur_le(&c, 6);
    if (cur_ok(&c) && !cut_rows_find_table(cut, id)) {
        cut->current = nullptr;
        cut->tables = mem_grow(cut->tables, cut->n_tables + 1, sizeof *cut->tables);
        cut->tables[cut->n_tables++] =
            (struct cut_table){.id = id,
                               .is_for_probes = probe_may_have_event(f, event, n),
                               .body = {mem_dup(body.data, body.len), body.len}};
    }
    return 0;
}

/* Cells that `image` lacks come from `before`. */
static void cut_rows_put_row(const struct table_map *map, struct cell *image,
                             const struct cell *before, struct buf *row)
{
    bool knows_key = false;
    for (size_t i = 0; i < map->n; i++) {
        knows_key = knows_key || map->columns[i].is_key;
    }
    for (size_t i = 0; i < map->n; i++) {
        const struct table_map_column *column = &map->columns[i];
        image[i] = image[i].state == CELL_ABSENT ? before[i] : image[i];
        bool may_be_key = knows_key ? column->is_key
                                    : !column->is_nullable && column->type != TYPE_BLOB &&
                                          column->type != TYPE_JSON &&
                                          image[i].value.len <= GUESSED_KEY_BYTES;
        if (image[i].state != CELL_VALUE || !may_be_key) {
            image[i].state = CELL_ABSENT;
        }
    }
    rows_put_columns(row, image, map->n);
    rows_put_image(row, image, map->n);
}

/* Returns the offset after the first row of this table in the list. 0: it has none. */
static size_t cut_rows_find_rows(const struct buf *list, struct span body)
{
    constexpr int ID_BYTES = 6; /* the server may give the same table another id */
    struct cur c = cur_of(list->data, list->len);
    for (struct span found = {}, row; cut_rows_next(&c, &found, &row); found.len = 0) {
        if (found.len == body.len &&
            !memcmp(found.data + ID_BYTES, body.data + ID_BYTES, body.len - ID_BYTES)) {
            return list->len - cur_left(&c);
        }
    }
    return 0;
}

static void cut_rows_append(struct cut_rows *cut, struct cut_table *table, const struct buf *row)
{
    struct buf *list = &cut->list;
    LOCAL_BUF(entry, CUT_ROWS_BYTES);
    size_t at = cut->current == table ? cut->current_at : cut_rows_find_rows(list, table->body);
    buf_lenenc_bytes(&entry, table->body.data, at ? 0 : table->body.len);
    buf_lenenc_bytes(&entry, row->data, row->len);
    list->err = list->err ? list->err : row->err ? row->err : entry.err;
    at = at ? at : list->len;
    if (buf_extend(list, entry.len)) {
        memmove(list->data + at + entry.len, list->data + at, list->len - entry.len - at);
        memcpy(list->data + at, entry.data, entry.len);
    }
    cut->current = table;
    cut->current_at = at + entry.len;
    table->has_row = true;
}

static bool cut_rows_wants(const struct cut_rows *cut, const struct cut_table *table)
{
    return !table->has_row || cut->list.len < CUT_ROWS_BYTES / 2;
}

[[nodiscard]] static int cut_rows_add_rows(struct cut_rows *cut, const struct event_format *f,
                                           const uint8_t *event, size_t n)
{
    LOCAL_BUF(unpacked, EVENT_SIZE_MAX);
    struct rows_event rows;
    struct table_map map;
    int rv = rows_event_read(f, event, n, &unpacked, &rows, nullptr);
    if (rv || !cur_left(&rows.rows)) {
        return rv;
    }
    struct cut_table *table = cut_rows_find_table(cut, rows.table_id);
    if (!table || !cut_rows_wants(cut, table) ||
        (table->is_for_probes && probe_is_row(rows.rows))) {
        return table ? 0 : E_MALFORMED;
    }
    rv = table_map_read_body(f->flavour, table->body, &map, nullptr);
    if (rv) {
        return rv;
    }
    struct cell *before = mem_array(2 * map.n + 1, sizeof *before), *after = before + map.n;
    while (!cut->list.err && cut_rows_wants(cut, table) &&
           (rv = rows_next(&rows, &map, before, after, nullptr)) > 0) {
        LOCAL_BUF(old_row, CUT_ROWS_BYTES);
        LOCAL_BUF(new_row, CUT_ROWS_BYTES);
        cut_rows_put_row(&map, after, before, &new_row);
        cut_rows_put_row(&map, before, before, &old_row);
        cut_rows_append(cut, table, &new_row);
        if (rows.kind == ROWS_UPDATE && cut_rows_wants(cut, table) &&
            (old_row.len != new_row.len ||
             memcmp(buf_cstr(&old_row), buf_cstr(&new_row),
                    old_row.err || new_row.err ? 0 : old_row.len) != 0)) {
            cut_rows_append(cut, table, &old_row);
        }
    }
    mem_free(before);
    table_map_free(&map);
    return rv < 0 ? rv : 0;
}

void cut_rows_add(struct cut_rows *cut, const struct event_format *f, const uint8_t *event,
                  size_t n)
{
    uint8_t type = event[4];
    int rv = 0;
    cut->list.max = CUT_ROWS_BYTES;
    if (cut->list.err || event_is_gtid(type)) {
        cut_rows_forget_tables(cut);
    } else if (type == EVENT_TABLE_MAP) {
        rv = cut_rows_add_table(cut, f, event, n);
    } else if (event_is_rows(type)) {
        rv = cut_rows_add_rows(cut, f, event, n);
    } else if (type == EVENT_ROWS_FRAGMENT) {
        rv = E_TOOBIG;
    }
    cut->list.err = rv ? rv : cut->list.err;
}

bool cut_rows_next(struct cur *list, struct span *table, struct span *row)
{
    struct span body;
    if (!cur_left(list)) {
        return false;
    }
    body.data = cur_lenenc_bytes(list, &body.len);
    row->data = cur_lenenc_bytes(list, &row->len);
    if (cur_ok(list) && body.len) {
        *table = body;
    }
    return cur_ok(list);
}

bool cut_rows_read(struct span row, const struct table_map *map, struct cell *cells)
{
    struct cur c = cur_of(row.data, row.len);
    const uint8_t *columns = cur_bytes(&c, (map->n + 7) / 8);
    if (cur_ok(&c)) {
        rows_read_image(&c, map, columns, cells);
    }
    return cur_done(&c);
}
