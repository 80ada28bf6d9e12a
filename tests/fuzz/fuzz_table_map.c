/* fuzz_table_map: a TABLE_MAP event with the names of the columns, and compressed transactions.
 *
 * Input: flags (1: MariaDB), then the body of an event. Properties: the names and collations of the
 * columns end with a NUL. Nothing unpacks to more than the maximum. */
#include "protocol/binlog/event.h"
#include "protocol/binlog/table_map.h"
#include "tests/fuzz/fuzz.h"

constexpr int MARIADB = 1;
constexpr int TABLE_MAP_HEAD = 8;
constexpr int SIZE_AT = 9;
constexpr int TYPE_AT = 4;
constexpr int UNPACKED_MAX = 1 << 16;

static void check_columns(const struct event_format *f, const uint8_t *event, size_t n)
{
    struct table_map map;
    struct errmsg em = {.text = ""};
    (void)table_map_is_of(f, event, n, "shop", "orders");
    if (table_map_read_body(f->flavour,
                            (struct span){event + EVENT_HEADER_SIZE, n - EVENT_HEADER_SIZE}, &map,
                            &em)) {
        MUST(em.text[0]);
        return;
    }
    for (size_t i = 0; i < map.n; i++) {
        const struct table_map_column *column = &map.columns[i];
        MUST(strnlen(column->name, sizeof column->name) < sizeof column->name);
        MUST(strnlen(column->collation, sizeof column->collation) < sizeof column->collation);
    }
    table_map_free(&map);
}

static void check_payload(const struct event_format *f, const uint8_t *event, size_t n)
{
    struct event_payload payload;
    struct buf events;
    buf_init(&events, UNPACKED_MAX);
    if (event_payload_read(f, event, n, &payload, nullptr) == 0) {
        MUST(payload.n <= n);
        (void)event_payload_unpack(&payload, &events, nullptr);
    }
    buf_free(&events);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct event_format f;
    if (size == 0) {
        return 0;
    }
    event_format_init(&f, data[0] & MARIADB ? FLAVOUR_MARIADB : FLAVOUR_MYSQL, CHECKSUM_NONE);
    f.post_header[EVENT_TABLE_MAP] = TABLE_MAP_HEAD;
    size_t n = EVENT_HEADER_SIZE + size - 1;
    uint8_t *event = calloc(1, n);
    MUST(event != nullptr);
    memcpy(event + EVENT_HEADER_SIZE, data + 1, size - 1);
    for (size_t i = 0; i < 4; i++) {
        event[SIZE_AT + i] = (uint8_t)(n >> (8 * i));
    }
    event[TYPE_AT] = EVENT_TABLE_MAP;
    check_columns(&f, event, n);
    event[TYPE_AT] = EVENT_TRANSACTION_PAYLOAD;
    check_payload(&f, event, n);
    free(event);
    return 0;
}
