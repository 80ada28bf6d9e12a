/* test_rows: the row events of the recorded binlogs, values at the edges of their types, and JSON
 * documents that no server would write. tests/e2e/undo/test_log_show.py compares values of every
 * type with real servers. */
#include "protocol/binlog/value.h"
#include "protocol/wire/packet.h"
#include "tests/unit/sample.h"
#include "tests/unit/unit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int TEXT_MAX = 1 << 20;
constexpr int CELLS_MAX = 16;

static void put_cells(const struct table_map *map, const struct cell *cells, struct buf *text)
{
    for (size_t i = 0; i < map->n; i++) {
        if (cells[i].state == CELL_VALUE) {
            UNIT_INT(value_exact(&map->columns[i], &cells[i], text, nullptr), 0);
        }
        buf_str(text, cells[i].state == CELL_NULL        ? "NULL|"
                      : cells[i].state == CELL_JSON_DIFF ? "diff|"
                      : cells[i].state == CELL_VALUE     ? "|"
                                                         : "");
    }
}

/* Appends a line for each row. An event that lacks its last byte has to fail. */
static void put_rows(struct rows_event rows, const struct table_map *map, struct buf *text)
{
    LOCAL_BUF(again, TEXT_MAX);
    struct cell before[CELLS_MAX], after[CELLS_MAX];
    struct rows_event cut = rows;
    struct cur all = rows.rows;
    uint64_t count, seen = 0;
    int rv;
    UNIT_REQUIRE(map->n <= CELLS_MAX);
    UNIT_INT(rows_count(&rows, map, &count, nullptr), 0);
    for (; (rv = rows_next(&rows, map, before, after, nullptr)) > 0; seen++) {
        buf_printf(text, "%s.%s %c ", map->db, map->table, "IUD"[rows.kind]);
        put_cells(map, before, text);
        put_cells(map, after, text);
        buf_u8(text, '\n');
        rows_put_image(&again, before, map->n);
        rows_put_image(&again, after, map->n);
    }
    UNIT_INT(rv, 0);
    UNIT_UINT(seen, count);
    UNIT_TRUE(rows.has_json_diffs || again.len == cur_left(&all));

    cut.rows.end--;
    UNIT_INT(rows_count(&cut, map, &count, nullptr), E_MALFORMED);
    while ((rv = rows_next(&cut, map, before, after, nullptr)) > 0) {
    }
    UNIT_INT(rv, E_MALFORMED);
    cut = (struct rows_event){.columns = map->n + 1, .in_after = all.p, .rows = all};
    UNIT_INT(rows_next(&cut, map, before, after, nullptr), E_MALFORMED);
}

static void recorded_rows_have_their_values(void)
{
    static const char *const expected[] = {
        "s.t I 8|row|1.50|2026-01-01 00:00:00.123456|\x01\x02|5|{\"k\":1}|\n",
        "|{\"k\":1}|8|row2|1.50|",
        "s.t D 8|row2|",
        "s.t I 20|zzzzzzzzzzzzzzzzzzzz",
        "s.t D 20|yyyyyyyyyyyyyyyyyyyy",
        "s.t U 1|diff|\n",
        "s.ctas I 1|a3|{\"k\": \"w\", \"arr\": [1, 2, 3]}|1.50|"};
    LOCAL_BUF(text, TEXT_MAX);
    LOCAL_BUF(unpacked, TEXT_MAX);
    size_t count;
    const struct sample *list = samples(&count);
    for (const struct sample *s = list; s < list + count; s++) {
        struct event_format f;
        struct table_map map = {.n = 0};
        struct rows_event rows;
        UNIT_REQUIRE(
            !event_format_read(s->data + EVENT_MAGIC_SIZE, s->events[0].size, &f, nullptr));
        for (const struct sample_event *e = s->events; e < s->events + s->count; e++) {
            if (e->type == EVENT_TABLE_MAP) {
                table_map_free(&map);
                struct cur body;
                UNIT_REQUIRE(!event_body(&f, s->data + e->offset, e->size, &body, nullptr));
                UNIT_REQUIRE(!table_map_read_body(f.flavour, (struct span){body.p, cur_left(&body)},
                                                  &map, nullptr));
            } else if (event_is_rows((uint8_t)e->type)) {
                UNIT_REQUIRE(
                    !rows_event_read(&f, s->data + e->offset, e->size, &unpacked, &rows, nullptr));
                put_rows(rows, &map, &text);
            }
        }
        table_map_free(&map);
    }
    for (size_t i = 0; i < sizeof expected / sizeof *expected; i++) {
        UNIT_STR(memmem(text.data, text.len, expected[i], strlen(expected[i])) ? expected[i] : "",
                 expected[i]);
    }
}

/* Returns the cell with these bytes, which are in `bytes`. */
static struct cell cell_of(const char *hex, struct buf *bytes)
{
    buf_reset(bytes);
    for (; *hex; hex += 2) {
        hex += *hex == ' ';
        buf_u8(bytes, (uint8_t)(hex_digit((uint8_t)hex[0]) << 4 | hex_digit((uint8_t)hex[1])));
    }
    return (struct cell){.state = CELL_VALUE, .value = {bytes->data, bytes->len}};
}

static void values_at_the_edges(void)
{
    static const struct {
        uint8_t type;
        uint32_t size;
        const char *hex, *exact; /* NULL: the bytes are invalid */
    } cases[] = {
        {TYPE_LONGLONG, 0, "0000000000000080", "-9223372036854775808"},
        {TYPE_INT24, 0, "ffffff", "-1"},
        {TYPE_NEWDECIMAL, 4 | 2 << 8, "7ecd", "-1.50"},
        {TYPE_NEWDECIMAL, 4 | 2 << 8, "7fff", "0.00"},
        {TYPE_NEWDECIMAL, 4 | 2 << 8, "8064", nullptr},
        {TYPE_FLOAT, 4, "cdcccc3d", "0.10000000149011612"},
        {TYPE_TIME2, 2, "7fffffff", "-00:00:00.01"},
        {TYPE_TIME2, 0, "80003c", nullptr},
        {TYPE_TIME, 0, "590a80", "-838:59:59"},
        {TYPE_TIMESTAMP2, 0, "ffffffff", "2106-02-07 06:28:15"},
        {TYPE_TIMESTAMP2, 0, "f4d41f80", "2100-03-01 00:00:00"},
        {TYPE_TIMESTAMP2, 1, "0000000032", "1970-01-01 00:00:00.5"},
        {TYPE_DATETIME2, 0, "0000000000", nullptr},
        {TYPE_JSON, 4, "", "null"},
        {TYPE_JSON, 4, "0b 000000000000f03f", "1.0"},
        {TYPE_JSON, 4, "0b 000000000000f07f", nullptr},
        {TYPE_JSON, 4, "0c 02 1f22", "\"\\u001f\\\"\""},
        {TYPE_JSON, 4, "0c ffffffffff01", nullptr},
        {TYPE_JSON, 4, "04 03", nullptr},
        {TYPE_JSON, 4, "02 0100 0700 0c0700", nullptr}, /* the string is outside of its array */
        {TYPE_JSON, 4, "02 0100 0700 020000", nullptr}, /* the array contains itself */
    };
    LOCAL_BUF(bytes, TEXT_MAX);
    LOCAL_BUF(text, TEXT_MAX);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct cell cell = cell_of(cases[i].hex, &bytes);
        struct table_map_column column = {
            .type = cases[i].type, .size = cases[i].size, .fixed_size = (uint8_t)bytes.len};
        buf_reset(&text);
        int rv = value_exact(&column, &cell, &text, nullptr);
        UNIT_STR(rv == E_MALFORMED ? cases[i].hex : buf_cstr(&text),
                 cases[i].exact ? cases[i].exact : cases[i].hex);
    }
}

static void only_plain_json_survives_text(void)
{
    LOCAL_BUF(bytes, TEXT_MAX);
    struct cell cell = cell_of("02 0200 0c00 050700 0c0a00 0161", &bytes); /* [7, "a"] */
    UNIT_TRUE(value_json_survives_text(&cell));
    cell = cell_of("02 0100 0f00 0b0700 000000000000f03f", &bytes); /* [1.0] */
    UNIT_TRUE(!value_json_survives_text(&cell));
    cell = cell_of("0f f6 04 0402 8132", &bytes); /* the DECIMAL 1.50 */
    UNIT_TRUE(!value_json_survives_text(&cell));
}

/* Makes `depth` arrays, each with `width` members that all are the next array. */
static int print_nested_arrays(unsigned depth, unsigned width)
{
    LOCAL_BUF(bytes, TEXT_MAX);
    LOCAL_BUF(text, TEXT_MAX);
    unsigned head = 4 + 3 * width;
    buf_u8(&bytes, 2);
    while (depth--) {
        buf_u16(&bytes, (uint16_t)(depth ? width : 0));
        buf_u16(&bytes, (uint16_t)(depth * head + 4));
        for (unsigned i = 0; depth && i < width; i++) {
            buf_u8(&bytes, 2);
            buf_u16(&bytes, (uint16_t)head);
        }
    }
    return value_exact(&(struct table_map_column){.type = TYPE_JSON},
                       &(struct cell){.value = {bytes.data, bytes.len}}, &text, nullptr);
}

static void hostile_json_ends_soon(void)
{
    UNIT_INT(print_nested_arrays(100, 1), 0);
    UNIT_INT(print_nested_arrays(5000, 1), E_MALFORMED);
    UNIT_INT(print_nested_arrays(90, 2), E_MALFORMED); /* it would have 2^89 arrays */
}

static void compressed_values_are_checked(void)
{
    LOCAL_BUF(bytes, TEXT_MAX);
    LOCAL_BUF(text, TEXT_MAX);
    const struct table_map_column column = {.type = TYPE_BLOB, .is_compressed = true};
    struct cell cell = cell_of("89 0a 4b4c840100", &bytes);
    UNIT_INT(value_exact(&column, &cell, &text, nullptr), 0);
    UNIT_STR(buf_cstr(&text), "aaaaaaaaaa");
    cell = cell_of("89 0b 4b4c840100", &bytes);
    UNIT_INT(value_exact(&column, &cell, &text, nullptr), E_MALFORMED);
    cell = cell_of("8c 7fffffff 4b4c840100", &bytes); /* no memory is reserved for that */
    UNIT_INT(value_exact(&column, &cell, &text, nullptr), E_MALFORMED);
}

static void shortest_texts_read_back(void)
{
    static const struct {
        uint8_t type;
        const char *hex, *text;
    } cases[] = {{TYPE_FLOAT, "cdcccc3d", "0.1"},
                 {TYPE_FLOAT, "0100804b", "16777218"},
                 {TYPE_FLOAT, "01000000", "1e-45"},
                 {TYPE_DOUBLE, "0000000000000080", "-0"},
                 {TYPE_DOUBLE, "00003426f56b0c43", "1e15"},
                 {TYPE_DOUBLE, "000000000000303d", "0.00000000000005684341886080802"}}; /* 2^-44 */
    LOCAL_BUF(bytes, TEXT_MAX);
    LOCAL_BUF(text, TEXT_MAX);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct cell cell = cell_of(cases[i].hex, &bytes);
        buf_reset(&text);
        UNIT_INT(value_shortest(&(struct table_map_column){.type = cases[i].type}, &cell, &text,
                                nullptr),
                 0);
        UNIT_STR(buf_cstr(&text), cases[i].text);
    }
}

UNIT_MAIN("rows", UNIT_TEST(recorded_rows_have_their_values), UNIT_TEST(values_at_the_edges),
          UNIT_TEST(only_plain_json_survives_text), UNIT_TEST(hostile_json_ends_soon),
          UNIT_TEST(compressed_values_are_checked), UNIT_TEST(shortest_texts_read_back))
