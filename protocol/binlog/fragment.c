/* fragment.c: reads and joins the fragments of a large row event. */
#include "protocol/binlog/fragment.h"

#include "protocol/binlog/rows.h"

constexpr int HAS_ORIGINAL_SIZE = 1;
constexpr int TYPE_AT = 4;
constexpr int SIZE_AT = 9;

int fragment_read(struct cur body, uint32_t previous, struct fragment *fragment, struct errmsg *em)
{
    fragment->count = cur_u32(&body);
    fragment->number = cur_u32(&body);
    cur_skip(&body, cur_u8(&body) & HAS_ORIGINAL_SIZE ? 8 : 0);
    fragment->chunk = body;
    const uint8_t *header = previous ? nullptr : cur_bytes(&body, EVENT_HEADER_SIZE);
    if (!cur_ok(&body) || (header && !event_is_rows(header[TYPE_AT])) ||
        fragment->number != previous + 1 || fragment->number > fragment->count) {
        return err_set(em, E_MALFORMED, "a fragment of a row event is malformed or out of order");
    }
    return 0;
}

int fragment_join(struct fragment_joiner *joiner, struct cur body, struct errmsg *em)
{
    struct fragment fragment;
    int rv = fragment_read(body, joiner->previous, &fragment, em);
    if (rv) {
        return rv;
    }
    if (!joiner->previous) {
        buf_reset(&joiner->event);
    }
    buf_bytes(&joiner->event, fragment.chunk.p, cur_left(&fragment.chunk));
    if (joiner->event.err) {
        return err_set(em, E_TOOBIG, "a fragmented row event is too large");
    }
    buf_put_u32(&joiner->event, SIZE_AT, (uint32_t)joiner->event.len);
    joiner->previous = fragment.number < fragment.count ? fragment.number : 0;
    return !joiner->previous;
}
