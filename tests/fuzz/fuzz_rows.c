/* fuzz_rows: a row event, its values, and MySQL's binary JSON.
 *
 * Input: flags (1: MariaDB; the next three bits: digits of old times), the type of the event, the
 * length of the body of a TABLE_MAP event in two bytes, that body, and the body of the row event.
 * With the type 0, all that follows is one JSON document.
 *
 * Properties: counting and reading agree. An image that is written again reads as the same cells.
 * The text of a document is not longer than its bytes allow. */
#include "protocol/binlog/value.h"
#include "protocol/wire/packet.h"
#include "tests/fuzz/fuzz.h"

constexpr int MARIADB = 1;
constexpr int BYTES_MAX = 1 << 20;
/* bytes of text for one of a document: 3 of them can point to a long number */
constexpr int JSON_GROWTH = 64;

static void check_value(const struct table_map_column *column, const struct cell *cell)
{
    LOCAL_BUF(text, 16 * BYTES_MAX);
    struct errmsg em = {.text = ""};
    int rv = value_exact(column, cell, &text, &em);
    MUST(!rv || em.text[0]);
    if (column->type == TYPE_JSON) {
        MUST(text.len <= JSON_GROWTH * (cell->value.len + 1));
        MUST(!rv || !value_json_survives_text(cell));
    } else if (column->type == TYPE_DOUBLE) {
        buf_reset(&text);
        if (!value_shortest(column, cell, &text, nullptr)) {
            double number = strtod(buf_cstr(&text), nullptr);
            uint64_t bits = le_u64(cell->value.data);
            MUST(!memcmp(&number, &bits, sizeof bits));
        }
    } else if (column->type == TYPE_FLOAT) {
        (void)value_shortest(column, cell, &text, nullptr);
    }
}

static void check_image(const struct table_map *map, struct cell *cells, struct cell *again)
{
    LOCAL_BUF(image, 2 * BYTES_MAX);
    for (size_t i = 0; i < map->n; i++) {
        struct cur diffs = cur_of(cells[i].value.data, cells[i].value.len);
        struct json_diff diff;
        if (cells[i].state == CELL_VALUE) {
            check_value(&map->columns[i], &cells[i]);
        } else if (cells[i].state == CELL_JSON_DIFF) {
            while (value_next_json_diff(&diffs, &diff)) {
                check_value(&map->columns[i], &diff.value);
            }
            cells[i] = (struct cell){.state = CELL_ABSENT};
        }
    }
    rows_put_columns(&image, cells, map->n);
    rows_put_image(&image, cells, map->n);
    struct cur c = cur_of(image.data, image.len);
    rows_read_image(&c, map, cur_bytes(&c, (map->n + 7) / 8), again);
    MUST(cur_done(&c));
    for (size_t i = 0; i < map->n; i++) {
        size_t n = cells[i].value.len;
        MUST(cells[i].state == again[i].state && n == again[i].value.len);
        MUST(!n || !memcmp(cells[i].value.data, again[i].value.data, n));
    }
}

static void check_rows(const struct table_map *map, uint8_t type, struct cur body)
{
    constexpr int TYPE_AT = 4;
    constexpr int SIZE_AT = 9;
    constexpr int CELLS_MAX = 100000;
    LOCAL_BUF(unpacked, BYTES_MAX);
    struct event_format f;
    struct rows_event rows;
    size_t n = EVENT_HEADER_SIZE + cur_left(&body);
    uint8_t *event = calloc(1, n);
    struct cell *cells = calloc(3 * map->n + 1, sizeof *cells), *after = cells + map->n;
    MUST(event && cells);
    event[TYPE_AT] = type;
    le_put(event + SIZE_AT, n, 4);
    cur_copy(&body, event + EVENT_HEADER_SIZE, cur_left(&body));
    event_format_init(&f, map->flavour, CHECKSUM_NONE);
    if (!rows_event_read(&f, event, n, &unpacked, &rows, nullptr)) {
        uint64_t counted, seen = 0;
        int rv = 0, count_rv = rows_count(&rows, map, &counted, nullptr);
        while (seen * map->n < CELLS_MAX &&
               (rv = rows_next(&rows, map, cells, after, nullptr)) > 0) {
            seen++;
            check_image(map, cells, after + map->n);
            check_image(map, after, after + map->n);
        }
        MUST(rv > 0 || (rv == count_rv && (rv || seen == counted)));
    }
    free(cells);
    free(event);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct cur c = cur_of(data, size);
    struct table_map map;
    struct span body;
    uint8_t flags = cur_u8(&c), type = cur_u8(&c);
    if (!type) {
        body.data = cur_rest(&c, &body.len);
        check_value(&(struct table_map_column){.type = TYPE_JSON, .has_old_json_text = flags & 1},
                    &(struct cell){.state = CELL_VALUE, .value = body});
        return 0;
    }
    body.len = cur_u16(&c);
    body.data = cur_bytes(&c, body.len);
    if (!cur_ok(&c) || table_map_read_body(flags & MARIADB ? FLAVOUR_MARIADB : FLAVOUR_MYSQL, body,
                                           &map, nullptr)) {
        return 0;
    }
    for (size_t i = 0; i < map.n; i++) {
        if (table_map_is_old_time(&map.columns[i])) {
            table_map_set_old_digits(&map.columns[i], (flags >> 1 & 7) % 7);
        }
    }
    check_rows(&map, type, c);
    table_map_free(&map);
    return 0;
}
