/* test_response: the end of a response is found, however its bytes are split. */
#include "protocol/wire/response.h"
#include "protocol/wire/result.h"
#include "protocol/wire/statement.h"
#include "protocol/wire/wire.h"
#include "protocol/base/mem.h"
#include "tests/unit/unit.h"

static const uint32_t BOTH_CAPS[] = {CAPS_BOTH, CAPS_BOTH & ~(uint32_t)CAP_DEPRECATE_EOF};

static struct wire *begin_response(void)
{
    struct wire *w = wire_new(1024);
    wire_seq_set(w, 1);
    return w;
}

/* Feeds the wire's output in pieces of each size, and frees the wire. */
static struct response check_ends_at_last_byte(struct wire *w, enum command command, uint32_t caps)
{
    static const size_t sizes[] = {1, 7, 1 << 16};
    const struct buf *out = wire_output(w);
    struct response r;
    for (size_t i = out->len > 1 << 20; i < sizeof sizes / sizeof *sizes; i++) {
        size_t early = 0;
        response_begin(&r, command, caps, STATUS_AUTOCOMMIT);
        for (size_t at = 0, n; at < out->len - 1; at += n) {
            n = sizes[i] < out->len - 1 - at ? sizes[i] : out->len - 1 - at;
            early += response_feed(&r, out->data + at, n) != RESPONSE_MORE;
        }
        UNIT_UINT(early, 0);
        UNIT_INT(response_feed(&r, out->data + out->len - 1, 1), RESPONSE_DONE);
    }
    wire_free(w);
    return r;
}

/* From 16 MiB on, a row begins with the byte of an EOF packet, and so does its next fragment. */
static void rows_of_any_size_are_skipped(void)
{
    static const size_t lengths[] = {0, 300, PACKET_FRAGMENT - 4, PACKET_FRAGMENT + 1};
    static const struct column column = COLUMN_TEXT("a", 1);
    LOCAL_STR(value) = memset(mem_new(PACKET_FRAGMENT + 1), 0xfe, PACKET_FRAGMENT + 1);
    for (size_t i = 0; i < 2; i++) {
        struct wire *w = begin_response();
        struct rowset rows;
        rowset_begin(&rows, w, BOTH_CAPS[i], &column, 1);
        for (size_t k = 0; k < sizeof lengths / sizeof *lengths; k++) {
            rowset_row(&rows);
            rowset_bytes(&rows, value, lengths[k]);
        }
        rowset_end_with(&rows, STATUS_IN_TRANSACTION, 0);
        UNIT_UINT(check_ends_at_last_byte(w, COM_QUERY, BOTH_CAPS[i]).status,
                  STATUS_IN_TRANSACTION);
    }
}

static void short_responses_end(void)
{
    for (size_t i = 0; i < 2; i++) {
        struct wire *w = begin_response();
        put_ok_info(w, BOTH_CAPS[i],
                    &(struct ok_info){.affected = UINT64_MAX, .status = STATUS_MORE_RESULTS});
        put_err_text(w, ER_UNKNOWN, nullptr, "a text that is longer than the head of a packet");
        UNIT_TRUE(check_ends_at_last_byte(w, COM_QUERY, BOTH_CAPS[i]).failed);
        for (size_t parameters = 0; parameters < 3; parameters++) {
            w = begin_response();
            put_prepared(w, BOTH_CAPS[i], 7, parameters);
            UNIT_TRUE(!check_ends_at_last_byte(w, COM_STMT_PREPARE, BOTH_CAPS[i]).failed);
        }
    }
}

static int feed_once(const char *bytes, size_t n)
{
    struct response r;
    response_begin(&r, COM_QUERY, CAPS_BOTH, 0);
    return response_feed(&r, (const uint8_t *)bytes, n);
}

static void a_server_cannot_ask_for_a_file_or_send_more(void)
{
    UNIT_INT(feed_once("\7\0\0\1\0\0\0\2\0\0\0", 11), RESPONSE_DONE);
    UNIT_INT(feed_once("\7\0\0\1\0\0\0\2\0\0\0\0", 12), E_MALFORMED);
    UNIT_INT(feed_once("\7\0\0\2\0\0\0\2\0\0\0", 11), E_MALFORMED);
    UNIT_INT(feed_once("\4\0\0\1\xfb/id", 8), E_MALFORMED);
}

UNIT_MAIN("response", UNIT_TEST(rows_of_any_size_are_skipped), UNIT_TEST(short_responses_end),
          UNIT_TEST(a_server_cannot_ask_for_a_file_or_send_more))
