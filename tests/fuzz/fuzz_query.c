/* fuzz_query: the text of a logged statement, and the events of a compressed transaction.
 *
 * Input: the status variables of a QUERY event (a piece), then its text. The text is also taken
 * for the data of a compressed transaction.
 *
 * Properties: the tables are pairs of names. Each table of a statement that changes rows counts as
 * altered. Unpacking gives whole events, and no more bytes than were announced. */
#include "protocol/binlog/payload.h"
#include "protocol/binlog/query.h"
#include "tests/fuzz/fuzz.h"

static void check_parent(void *, const struct query_name *name)
{
    MUST(name->db && (!name->table || name->table[0]));
}

static void check_query(const struct event_query *q)
{
    LOCAL_BUF(tables, SIZE_MAX);
    enum query_kind kind = query_kind(q);
    query_tables(q, &tables);
    struct cur names = cur_of(tables.data, tables.len);
    for (size_t i = 0, n; cur_left(&names); i++) {
        const char *db = cur_str_nul(&names, &n), *table = cur_str_nul(&names, &n);
        MUST(cur_ok(&names) && kind != QUERY_CONTROL);
        if (i < 4) {
            MUST(query_may_alter(q, db, table) || kind == QUERY_DDL);
        }
    }
    (void)query_may_alter(q, "shop", "bücher");
    (void)query_may_drop_foreign_key(q);
    (void)query_effects(q);
    (void)query_has_word(q, FLAVOUR_MARIADB, "UNION");
    query_each_parent(q, FLAVOUR_MYSQL, check_parent, nullptr);
    (void)query_may_assign(q, "shop", "orders", "id");
}

static void check_payload(const struct event_payload *payload)
{
    static struct payload_stream *stream;
    struct span event;
    uint64_t size = 0;
    stream = stream ? stream : payload_stream_new();
    MUST(!payload_stream_begin(stream, payload, nullptr));
    while (payload_stream_next(stream, &event, nullptr) > 0) {
        size += event.len;
        MUST(event_size(event.data) == event.len && size <= payload->size);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct cur in = cur_of(data, size);
    struct event_query q = {.db = "shop", .db_len = 4};
    const uint8_t *piece = fuzz_piece(&in, &q.status.len);
    uint8_t *status = fuzz_exact(piece, q.status.len);
    piece = cur_rest(&in, &q.text_len);
    uint8_t *text = fuzz_exact(piece, q.text_len);
    q.status.data = status;
    q.text = (const char *)text;
    check_query(&q);
    check_payload(&(struct event_payload){PAYLOAD_PLAIN, q.text_len, text, q.text_len});
    check_payload(&(struct event_payload){PAYLOAD_ZSTD, 1 << 20, text, q.text_len});
    free(status);
    free(text);
    return 0;
}
