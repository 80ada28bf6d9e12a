/* rows.c: splits row events into rows, and rows into cells.
 *
 * An image begins with one bit for each of its columns, which says whether the value is NULL. The
 * other values follow without gaps. In a PARTIAL_UPDATE_ROWS event the image after the change has a
 * prefix: options, and perhaps one bit for each JSON column of the table, which says whether the
 * value is a list of changes. */
#include "protocol/binlog/rows.h"

#include "protocol/binlog/deflated.h"
#include "protocol/wire/packet.h"

constexpr int OPTION_JSON_DIFFS = 1;

static const struct {
    bool is_rows;
    bool has_extra; /* version 2 of the format: more fields follow the flags */
    bool is_compressed;
    enum rows_kind kind;
} row_events[256] = {
    [EVENT_WRITE_ROWS_V1] = {true, false, false, ROWS_INSERT},
    [EVENT_UPDATE_ROWS_V1] = {true, false, false, ROWS_UPDATE},
    [EVENT_DELETE_ROWS_V1] = {true, false, false, ROWS_DELETE},
    [EVENT_WRITE_ROWS] = {true, true, false, ROWS_INSERT},
    [EVENT_UPDATE_ROWS] = {true, true, false, ROWS_UPDATE},
    [EVENT_DELETE_ROWS] = {true, true, false, ROWS_DELETE},
    [EVENT_PARTIAL_UPDATE_ROWS] = {true, true, false, ROWS_UPDATE},
    [EVENT_WRITE_ROWS_COMPRESSED] = {true, false, true, ROWS_INSERT},
    [EVENT_UPDATE_ROWS_COMPRESSED] = {true, false, true, ROWS_UPDATE},
    [EVENT_DELETE_ROWS_COMPRESSED] = {true, false, true, ROWS_DELETE},
};

bool event_is_rows(uint8_t type)
{
    return row_events[type].is_rows;
}

int rows_event_read(const struct event_format *f, const uint8_t *event, size_t n,
                    struct buf *unpacked, struct rows_event *rows, struct errmsg *em)
{
    struct cur c;
    int rv = event_body(f, event, n, &c, em);
    if (rv) {
        return rv;
    }
    uint8_t type = event[4];
    *rows = (struct rows_event){.kind = row_events[type].kind,
                                .has_json_diffs = type == EVENT_PARTIAL_UPDATE_ROWS};
    rows->table_id = cur_le(&c, 6);
    rows->flags = cur_u16(&c);
    if (row_events[type].has_extra) {
        cur_skip(&c, (uint64_t)cur_u16(&c) - 2); /* the length counts its own two bytes */
    }
    uint64_t columns = cur_lenenc(&c);
    rows->columns = columns;
    rows->in_before = rows->kind != ROWS_INSERT ? cur_bytes(&c, (columns + 7) / 8) : nullptr;
    rows->in_after = rows->kind != ROWS_DELETE ? cur_bytes(&c, (columns + 7) / 8) : nullptr;
    if (!cur_ok(&c) || columns > UINT16_MAX || !event_is_rows(type)) {
        return event_malformed(event, n, em);
    }
    if (row_events[type].is_compressed) {
        buf_reset(unpacked);
        rv = deflated_unpack(c, unpacked, em);
        c = cur_of(unpacked->data, unpacked->len);
    }
    rows->rows = c;
    return rv;
}

/* ---- images ---- */

static inline bool bit_is_set(const uint8_t *bits, size_t at)
{
    return bits[at / 8] >> at % 8 & 1;
}

/* Returns how many of the first n bits are set. `bits` may be NULL. */
static size_t count_bits(const uint8_t *bits, size_t n)
{
    size_t count = 0;
    for (size_t i = 0; bits && i < n; i += 8) {
        unsigned mask = n - i < 8 ? (1u << (n - i)) - 1 : 0xff;
        count += (size_t)__builtin_popcount(bits[i / 8] & mask);
    }
    return count;
}

/* Returns the length of the next value, and leaves the cursor at its first byte. */
static inline uint32_t read_length(struct cur *c, const struct table_map_column *column)
{
    switch (column->length_size) {
    case 0: return column->fixed_size;
    case 1: return cur_u8(c);
    case 2: return cur_u16(c);
    case 3: {
        uint32_t low = cur_u16(c);
        return low | (uint32_t)cur_u8(c) << 16;
    }
    default: return cur_u32(c);
    }
}

/* Reads the prefix of an image that may have JSON diffs. Returns its bits; NULL: it has none. */
static const uint8_t *read_diff_bits(struct cur *c, const struct table_map *map)
{
    uint64_t options = cur_lenenc(c);
    size_t documents = 0;
    if (options > OPTION_JSON_DIFFS) {
        cur_fail(c);
    }
    for (size_t i = 0; i < map->n; i++) {
        documents += map->columns[i].type == TYPE_JSON;
    }
    return options ? cur_bytes(c, (documents + 7) / 8) : nullptr;
}

void rows_read_image(struct cur *c, const struct table_map *map, const uint8_t *in_image,
                     struct cell *cells)
{
    const uint8_t *is_null = cur_bytes(c, (count_bits(in_image, map->n) + 7) / 8);
    for (size_t i = 0, at = 0; i < map->n; i++) {
        cells[i] = (struct cell){.state = CELL_ABSENT};
        if (!in_image || !cur_ok(c) || !bit_is_set(in_image, i)) {
            continue;
        }
        if (bit_is_set(is_null, at++)) {
            cells[i].state = CELL_NULL;
            continue;
        }
        const uint8_t *start = c->p;
        size_t n = read_length(c, &map->columns[i]);
        const uint8_t *value = cur_bytes(c, n);
        if (value) {
            cells[i] = (struct cell){CELL_VALUE, {start, (size_t)(c->p - start)}, {value, n}};
        }
    }
}

/* `present` is the number of columns in the image. */
static inline void skip_image(struct cur *from, const struct table_map *map,
                              const uint8_t *in_image, size_t present)
{
    struct cur c = *from; /* a copy can stay in registers */
    const uint8_t *is_null = cur_bytes(&c, (present + 7) / 8);
    bool is_full = present == map->n;
    for (size_t i = 0, at = 0; at < present && cur_ok(&c); i++) {
        if ((is_full || bit_is_set(in_image, i)) && !bit_is_set(is_null, at++)) {
            (void)cur_bytes(&c, read_length(&c, &map->columns[i]));
        }
    }
    *from = c;
}

void rows_put_columns(struct buf *out, const struct cell *cells, size_t n)
{
    for (size_t i = 0; i < n; i += 8) {
        unsigned bits = 0;
        for (size_t k = 0; k < 8 && i + k < n; k++) {
            bits |= (unsigned)(cells[i + k].state != CELL_ABSENT) << k;
        }
        buf_u8(out, (uint8_t)bits);
    }
}

void rows_put_image(struct buf *out, const struct cell *cells, size_t n)
{
    unsigned bits = 0, at = 0;
    for (size_t i = 0; i < n; i++) {
        if (cells[i].state != CELL_ABSENT) {
            bits |= (unsigned)(cells[i].state == CELL_NULL) << at++;
        }
        if (at == 8 || (at && i + 1 == n)) {
            buf_u8(out, (uint8_t)bits);
            bits = at = 0;
        }
    }
    for (size_t i = 0; i < n; i++) {
        if (cells[i].state == CELL_VALUE) {
            buf_bytes(out, cells[i].packed.data, cells[i].packed.len);
        }
    }
}

/* ---- rows ---- */

[[nodiscard]] static int rows_do_not_fit(struct errmsg *em)
{
    return err_set(em, E_MALFORMED, "a row event does not fit the columns of its table");
}

int rows_next(struct rows_event *rows, const struct table_map *map, struct cell *before,
              struct cell *after, struct errmsg *em)
{
    struct cur *c = &rows->rows;
    const uint8_t *start = c->p;
    if (cur_done(c)) {
        return 0;
    }
    if (rows->columns != map->n) {
        return rows_do_not_fit(em);
    }
    rows_read_image(c, map, rows->in_before, before);
    const uint8_t *is_diff = rows->has_json_diffs ? read_diff_bits(c, map) : nullptr;
    rows_read_image(c, map, rows->in_after, after);
    for (size_t i = 0, at = 0; is_diff && i < map->n; i++) {
        if (map->columns[i].type == TYPE_JSON && bit_is_set(is_diff, at++) &&
            after[i].state == CELL_VALUE) {
            after[i].state = CELL_JSON_DIFF;
            after[i] = after[i].value.len ? after[i] : before[i]; /* an empty list: no change */
        }
    }
    /* a row without bytes would be returned for ever */
    return cur_ok(c) && c->p != start ? 1 : rows_do_not_fit(em);
}

int rows_count(const struct rows_event *rows, const struct table_map *map, uint64_t *count,
               struct errmsg *em)
{
    struct cur c = rows->rows;
    size_t before = count_bits(rows->in_before, rows->columns),
           after = count_bits(rows->in_after, rows->columns);
    bool fits = rows->columns == map->n && (before || after || rows->has_json_diffs);
    uint64_t n = 0;
    for (; fits && cur_left(&c); n++) {
        skip_image(&c, map, rows->in_before, before);
        if (rows->has_json_diffs) {
            (void)read_diff_bits(&c, map);
        }
        skip_image(&c, map, rows->in_after, after);
    }
    *count = n;
    return cur_done(&c) ? 0 : rows_do_not_fit(em);
}
