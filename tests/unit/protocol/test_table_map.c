/* test_table_map: recorded TABLE_MAP events give the same columns as their servers showed. No
 * truncated or changed event makes a function read outside its bytes. Also tests compressed
 * transactions and names of collations. */
#include "protocol/binlog/table_map.h"
#include "tests/unit/sample.h"
#include "tests/unit/unit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The body of a recorded event, and its columns as put_columns writes them. They agree with SHOW
 * FULL COLUMNS on the server. tests/e2e/undo/test_log_show.py tests more types. */
static const struct recorded {
    enum flavour flavour;
    const char *body, *columns;
} recorded[] = {
    {FLAVOUR_MYSQL,
     "6a000000000001000473686f7000066f72646572730018030f020df61210f5fefefefcfcfefeff0ff2fefefefefefe241e000a0306050104fe14cefc"
     "fe100203f701f80104240004fe04fe04fe04fe04fe04fe04fcffff0101b0020dfcff000008033f053f062e073f0701010d0103046102696404697465"
     "6d05736d616c6c017905707269636502617405666c616773026a730163047769646503726177046e6f7465037069630473697a65047461677305706c"
     "616365046b696e64037665630263310263320263330263340263350263360b04fcff0008050502017801e9060b030161046974277302c3bc09040107"
     "00000c03ffffff",
     "id|3 0 0 unsigned|NULL|NO|PRI\n"
     "item|15 30 0|latin1_swedish_ci|NO|PRI\n"
     "small|2 0 0|NULL|YES|\n"
     "y|13 0 0|NULL|YES|\n"
     "price|246 778 0 unsigned|NULL|YES|\n"
     "at|18 6 0|NULL|YES|\n"
     "flags|16 261 0|NULL|YES|\n"
     "js|245 4 0|NULL|YES|\n"
     "c|254 20 0|utf8mb4_0900_ai_ci|YES|\n"
     "wide|254 1020 0|utf8mb4_0900_ai_ci|YES|\n"
     "raw|254 16 0|NULL|YES|\n"
     "note|252 2 0|utf8mb4_0900_ai_ci|YES|\n"
     "pic|252 3 0|NULL|YES|\n"
     "size|247 1 3|utf8mb4_0900_ai_ci|YES|\n"
     "tags|248 1 2|latin1_swedish_ci|YES|\n"
     "place|255 4 1|NULL|YES|\n"
     "kind|15 36 0|utf8mb4_bin|YES|\n"
     "vec|242 4 3|NULL|YES|\n"
     "c1|254 4 0|utf8mb4_0900_ai_ci|YES|\n"
     "c2|254 4 0|utf8mb4_0900_ai_ci|YES|\n"
     "c3|254 4 0|utf8mb4_0900_ai_ci|YES|\n"
     "c4|254 4 0|utf8mb4_0900_ai_ci|YES|\n"
     "c5|254 4 0|utf8mb4_0900_ai_ci|YES|\n"
     "c6|254 4 0|utf8mb4_0900_ai_ci|YES|\n"},
    {FLAVOUR_MARIADB,
     "12000000000001000473686f7000066f72646572730013030f020df61210fcfefefefcfcfefeff0f8d8c1a1e000a0306050104fe14cefcfe100203f7"
     "01f801042400910102fcff070101b00313082efc0009fc00093ffc00093f3f2efc00093f0701010451026964046974656d05736d616c6c0179057072"
     "69636502617405666c616773026a730163047769646503726177046e6f7465037069630473697a65047461677305706c616365046b696e6402766302"
     "62630b04fc000908050502017801e9060b030161046974277302c3bc090401070000",
     "id|3 0 0 unsigned|NULL|NO|PRI\n"
     "item|15 30 0|latin1_swedish_ci|NO|PRI\n"
     "small|2 0 0|NULL|YES|\n"
     "y|13 0 0|NULL|YES|\n"
     "price|246 778 0 unsigned|NULL|YES|\n"
     "at|18 6 0|NULL|YES|\n"
     "flags|16 261 0|NULL|YES|\n"
     "js|252 4 0|utf8mb4_bin|YES|\n"
     "c|254 20 0|utf8mb4_uca1400_ai_ci|YES|\n"
     "wide|254 1020 0|utf8mb4_uca1400_ai_ci|YES|\n"
     "raw|254 16 0|NULL|YES|\n"
     "note|252 2 0|utf8mb4_uca1400_ai_ci|YES|\n"
     "pic|252 3 0|NULL|YES|\n"
     "size|247 1 3|utf8mb4_uca1400_ai_ci|YES|\n"
     "tags|248 1 2|latin1_swedish_ci|YES|\n"
     "place|255 4 1|NULL|YES|\n"
     "kind|15 36 0|utf8mb4_bin|YES|\n"
     "vc|15 400 0 compressed|utf8mb4_uca1400_ai_ci|YES|\n"
     "bc|252 2 0 compressed|NULL|YES|\n"},
};

constexpr int EVENT_MAX = 4096;
constexpr int TEXT_MAX = 1 << 16;
constexpr int TABLE_MAP_HEAD = 8;

/* Makes a whole event from the recorded body, without a checksum. */
static size_t make_event(const struct recorded *r, struct event_format *f, uint8_t event[EVENT_MAX])
{
    size_t n = EVENT_HEADER_SIZE;
    unsigned byte;
    memset(event, 0, EVENT_HEADER_SIZE);
    for (const char *p = r->body; *p && n < EVENT_MAX; p += 2) {
        UNIT_REQUIRE(sscanf(p, "%2x", &byte) == 1);
        event[n++] = (uint8_t)byte;
    }
    event_format_init(f, r->flavour, CHECKSUM_NONE);
    f->post_header[EVENT_TABLE_MAP] = TABLE_MAP_HEAD;
    event[4] = EVENT_TABLE_MAP;
    return n;
}

static void put_size(uint8_t *event, size_t n)
{
    for (size_t i = 0; i < 4; i++) {
        event[9 + i] = (uint8_t)(n >> (8 * i));
    }
}

static int read_map(const struct event_format *f, const uint8_t *event, size_t n,
                    struct table_map *map)
{
    struct cur body;
    int rv = event_body(f, event, n, &body, nullptr);
    return rv ? rv
              : table_map_read_body(f->flavour, (struct span){body.p, cur_left(&body)}, map,
                                    nullptr);
}

/* Writes name|type size detail|collation|nullable|key for each column. Writes nothing if the event
 * cannot be read. */
static void put_columns(const struct event_format *f, const uint8_t *event, size_t n,
                        struct buf *text)
{
    struct table_map map;
    buf_reset(text);
    if (read_map(f, event, n, &map)) {
        return;
    }
    for (size_t i = 0; i < map.n; i++) {
        const struct table_map_column *c = &map.columns[i];
        buf_printf(text, "%s|%u %u %u%s", c->name, c->type, c->size, (unsigned)c->detail,
                   c->is_unsigned     ? " unsigned"
                   : c->is_compressed ? " compressed"
                                      : "");
        buf_printf(text, "|%s|%s|%s\n", c->collation[0] ? c->collation : "NULL",
                   c->is_nullable ? "YES" : "NO", c->is_key ? "PRI" : "");
    }
    table_map_free(&map);
}

static void events_have_the_servers_columns(void)
{
    struct event_format f;
    struct buf text;
    uint8_t event[EVENT_MAX];
    buf_init(&text, TEXT_MAX);
    for (size_t i = 0; i < sizeof recorded / sizeof *recorded; i++) {
        size_t n = make_event(&recorded[i], &f, event);
        put_size(event, n);
        put_columns(&f, event, n, &text);
        UNIT_STR(buf_cstr(&text), recorded[i].columns);
        UNIT_TRUE(table_map_is_of(&f, event, n, "shop", "orders"));
        UNIT_TRUE(!table_map_is_of(&f, event, n, "shop", "order") &&
                  !table_map_is_of(&f, event, n, "shop1", "orders"));
    }
    buf_free(&text);
}

static void cut_and_changed_events_do_no_harm(void)
{
    static const uint8_t changes[] = {0x00, 0xff, 0xfe, 0xfc, 0x01};
    struct event_format f;
    struct buf text;
    uint8_t event[EVENT_MAX];
    size_t whole = 0;
    buf_init(&text, 16 * TEXT_MAX);
    for (size_t i = 0; i < sizeof recorded / sizeof *recorded; i++) {
        size_t n = make_event(&recorded[i], &f, event);
        for (size_t at = EVENT_HEADER_SIZE; at < n; at++) {
            uint8_t *cut = sample_exact(event, at);
            put_size(cut, at);
            put_columns(&f, cut, at, &text);
            whole += text.len > 0;
            free(cut);
            for (size_t k = 0; k < sizeof changes; k++) {
                uint8_t *changed = sample_exact(event, n);
                put_size(changed, n);
                changed[at] = changes[k];
                put_columns(&f, changed, n, &text);
                free(changed);
            }
        }
    }
    UNIT_TRUE(whole > 0); /* some cuts were between two fields and left a valid event */
    buf_free(&text);
}

/* The servers that wrote the sample files put no column names into their events. */
static void events_without_names(void)
{
    size_t count, maps = 0;
    const struct sample *list = samples(&count);
    for (size_t i = 0; i < count; i++) {
        struct event_format f;
        struct table_map map;
        UNIT_REQUIRE(event_format_read(list[i].data + EVENT_MAGIC_SIZE, list[i].events[0].size, &f,
                                       nullptr) == 0);
        for (size_t k = 0; k < list[i].count; k++) {
            const struct sample_event *e = &list[i].events[k];
            if (e->type == EVENT_TABLE_MAP) {
                maps++;
                UNIT_REQUIRE(!read_map(&f, list[i].data + e->offset, e->size, &map));
                UNIT_TRUE(map.db[0] && map.table[0] && !map.columns[0].name[0]);
                UNIT_TRUE(!(map.logged & TABLE_MAP_NAMES));
                table_map_free(&map);
            }
        }
    }
    UNIT_TRUE(maps > 20);
}

/* A compressed transaction contains whole events, one after the other. The first one is the
 * QUERY event with BEGIN. */
static void compressed_transactions(void)
{
    size_t count, payloads = 0;
    const struct sample *list = samples(&count);
    for (size_t i = 0; i < count; i++) {
        struct event_format f;
        UNIT_REQUIRE(event_format_read(list[i].data + EVENT_MAGIC_SIZE, list[i].events[0].size, &f,
                                       nullptr) == 0);
        for (size_t k = 0; k < list[i].count; k++) {
            const struct sample_event *e = &list[i].events[k];
            struct event_payload payload;
            struct event_header h;
            struct buf events, small;
            if (e->type != EVENT_TRANSACTION_PAYLOAD) {
                continue;
            }
            payloads++;
            UNIT_REQUIRE(
                event_payload_read(&f, list[i].data + e->offset, e->size, &payload, nullptr) == 0);
            buf_init(&events, payload.size);
            UNIT_INT(event_payload_unpack(&payload, &events, nullptr), 0);
            struct cur c = cur_of(events.data, events.len);
            UNIT_TRUE(events.len == payload.size && events.data[4] == EVENT_QUERY);
            while (cur_left(&c) > 0 && UNIT_INT(event_peek(c.p, cur_left(&c), &h, nullptr), 0)) {
                cur_skip(&c, h.size);
            }
            UNIT_TRUE(cur_done(&c));
            buf_init(&small, payload.size - 1);
            UNIT_INT(event_payload_unpack(&payload, &small, nullptr), E_TOOBIG);
            payload.n--;
            buf_reset(&events);
            UNIT_INT(event_payload_unpack(&payload, &events, nullptr), E_MALFORMED);
            buf_free(&small);
            buf_free(&events);
        }
    }
    UNIT_TRUE(payloads > 5);
}

/* A few examples. tests/e2e/undo/test_log_show.py compares all collations with the servers. */
static void collations(void)
{
    static const struct {
        enum flavour flavour;
        uint64_t id;
        const char *name; /* NULL: there is no such collation */
    } cases[] = {{FLAVOUR_MYSQL, 8, "latin1_swedish_ci"},
                 {FLAVOUR_MYSQL, 63, "binary"},
                 {FLAVOUR_MYSQL, 255, "utf8mb4_0900_ai_ci"},
                 {FLAVOUR_MYSQL, 213, "utf8mb3_croatian_ci"},
                 {FLAVOUR_MARIADB, 213, "utf8mb3_croatian_mysql561_ci"},
                 {FLAVOUR_MARIADB, 576, "utf8mb3_croatian_ci"},
                 {FLAVOUR_MARIADB, 1248, "utf8mb4_unicode_nopad_ci"},
                 {FLAVOUR_MARIADB, 2304, "utf8mb4_uca1400_ai_ci"},
                 {FLAVOUR_MYSQL, 0, nullptr},
                 {FLAVOUR_MYSQL, 17, nullptr},
                 {FLAVOUR_MYSQL, 1248, nullptr},
                 {FLAVOUR_MYSQL, UINT64_MAX, nullptr},
                 {FLAVOUR_MARIADB, 1024, nullptr},
                 {FLAVOUR_MARIADB, 2048 + (5 << 8), nullptr},
                 {FLAVOUR_MARIADB, 2048 + (31 << 3), nullptr},
                 {FLAVOUR_MARIADB, UINT64_MAX, nullptr}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char name[COLLATION_NAME_SIZE];
        UNIT_TRUE(collation_name(cases[i].flavour, cases[i].id, name) ==
                  (cases[i].name != nullptr));
        if (cases[i].name) {
            UNIT_STR(name, cases[i].name);
        }
    }
}

UNIT_MAIN("table_map", UNIT_TEST(events_have_the_servers_columns),
          UNIT_TEST(cut_and_changed_events_do_no_harm), UNIT_TEST(events_without_names),
          UNIT_TEST(compressed_transactions), UNIT_TEST(collations))
