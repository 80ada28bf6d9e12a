/* probe.c: recognises the events of a probe, and names the probe account. */
#include "protocol/binlog/probe.h"

#include "protocol/base/crc.h"
#include "protocol/binlog/rows.h"
#include "protocol/dialect/dialect.h"

#include <stdio.h>
#include <string.h>

constexpr int PROBE_BYTES_MAX = 2048; /* of all uncompressed events of a probe */
constexpr int ROW_BYTES_MAX = 25;     /* of its row; two rows are longer */

void probe_account_name(const char *failover_user, char name[PROBE_NAME_SIZE])
{
    snprintf(name, PROBE_NAME_SIZE, PROBE_ACCOUNT "%08x",
             (unsigned)crc32c_of(0, failover_user, strlen(failover_user)));
}

static bool bytes_contain(const void *bytes, size_t n, const char *text)
{
    return n && memmem(bytes, n, text, strlen(text));
}

bool probe_is_table(enum flavour flavour, const char *db, const char *table)
{
    return !strcmp(db, PROBE_DATABASE) && !strcmp(table, dialect_of(flavour, 0).probe_table);
}

bool probe_is_row(struct cur rows)
{
    return cur_left(&rows) <= ROW_BYTES_MAX && bytes_contain(rows.p, cur_left(&rows), "holdfast");
}

/* False: the event is not a compressed transaction, or is too large for a probe. */
[[nodiscard]] static bool probe_unpack(const struct event_format *f, const uint8_t *event, size_t n,
                                       struct buf *events)
{
    struct event_payload payload;
    return event[4] == EVENT_TRANSACTION_PAYLOAD &&
           !event_payload_read(f, event, n, &payload, nullptr) && payload.size <= PROBE_BYTES_MAX &&
           !event_payload_unpack(&payload, events, nullptr);
}

static bool probe_may_have_plain(const struct event_format *f, const uint8_t *event, size_t n)
{
    struct event_query q;
    switch (event[4]) {
    case EVENT_XID: return true;
    case EVENT_TABLE_MAP:
        return table_map_is_of(f, event, n, PROBE_DATABASE, dialect_of(f->flavour, 0).probe_table);
    case EVENT_ROWS_QUERY:
    case EVENT_ANNOTATE_ROWS: return bytes_contain(event, n, PROBE_KEY);
    case EVENT_QUERY:
        return !event_query_read(f, event, n, &q, nullptr) &&
               (event_query_is(&q, "BEGIN") ||
                (event_query_begins(&q, "SAVEPOINT ") &&
                 bytes_contain(q.text, q.text_len, PROBE_SAVEPOINT)));
    default: return event_is_rows(event[4]) && bytes_contain(event, n, "holdfast");
    }
}

bool probe_may_have_event(const struct event_format *f, const uint8_t *event, size_t n)
{
    LOCAL_BUF(events, 2 * PROBE_BYTES_MAX);
    if (!probe_unpack(f, event, n, &events)) {
        return n <= PROBE_BYTES_MAX && probe_may_have_plain(f, event, n);
    }
    struct event_format inner = *f;
    struct event_header h;
    struct cur c = cur_of(events.data, events.len);
    inner.checksum = CHECKSUM_NONE;
    while (!event_peek(c.p, cur_left(&c), &h, nullptr) && h.size <= cur_left(&c) &&
           probe_may_have_plain(&inner, c.p, h.size)) {
        cur_skip(&c, h.size);
    }
    return !cur_left(&c);
}

bool probe_sets_savepoint(const struct event_format *f, const uint8_t *event, size_t n,
                          const char *name)
{
    LOCAL_BUF(events, 2 * PROBE_BYTES_MAX);
    if (event[4] == EVENT_QUERY) {
        return n <= PROBE_BYTES_MAX && bytes_contain(event, n, name);
    }
    return probe_unpack(f, event, n, &events) && bytes_contain(events.data, events.len, name);
}
