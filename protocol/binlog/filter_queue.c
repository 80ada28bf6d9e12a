/* filter_queue.c: queues the output events of a filter until its caller takes them. */
#include "protocol/binlog/filter_queue.h"

#include "protocol/base/check.h"
#include "protocol/base/crc.h"
#include "protocol/binlog/filter.h"

#include <string.h>

constexpr int SIZE_AT = 9; /* in the header of an event */

void filter_queue_init(struct filter_queue *q)
{
    *q = (struct filter_queue){.bytes.max = 3 * (size_t)EVENT_SIZE_MAX,
                               .filled.max = FILTER_WHOLE_MAX};
}

void filter_queue_free(struct filter_queue *q)
{
    buf_free(&q->bytes);
    buf_free(&q->filled);
    filter_queue_init(q);
}

static size_t room_for(const struct queued_event *event)
{
    const size_t align = alignof(struct queued_event);
    return (sizeof *event + event->n + EVENT_CRC_SIZE + align - 1) / align * align;
}

static struct queued_event *event_at(struct filter_queue *q, size_t at)
{
    return (struct queued_event *)(void *)(q->bytes.data + at);
}

uint8_t *filter_queue_add(struct filter_queue *q, const struct queued_event *event)
{
    if (q->next && q->next == q->held) {
        buf_consume(&q->bytes, q->next);
        q->next = q->held = 0;
    }
    uint8_t *to = event->n <= EVENT_SIZE_MAX ? buf_extend(&q->bytes, room_for(event)) : nullptr;
    return to ? (uint8_t *)memcpy(to, event, sizeof *event) + sizeof *event : nullptr;
}

uint8_t *filter_queue_first_held(struct filter_queue *q)
{
    return q->held < q->bytes.len ? (uint8_t *)(event_at(q, q->held) + 1) : nullptr;
}

void filter_queue_hide_held(struct filter_queue *q)
{
    for (size_t at = q->held; at < q->bytes.len; at += room_for(event_at(q, at))) {
        event_at(q, at)->is_hidden = true;
    }
}

void filter_queue_release(struct filter_queue *q)
{
    q->held = q->bytes.len;
}

struct queued_event *filter_queue_take(struct filter_queue *q)
{
    struct queued_event *event = q->next < q->held ? event_at(q, q->next) : nullptr;
    q->next += event ? room_for(event) : 0;
    return event;
}

struct span filter_queue_complete(struct filter_queue *q, struct queued_event *event,
                                  size_t crc_size)
{
    uint8_t *bytes = (uint8_t *)(event + 1);
    size_t n = event->n, size = event->size > n + crc_size ? event->size : n + crc_size;
    le_put(bytes + SIZE_AT, size, 4);
    if (size > n + crc_size && size > FILTER_WHOLE_MAX) {
        q->left = size - n;
        q->crc_size = crc_size;
        q->crc = crc32_of(0, bytes, n);
        return (struct span){bytes, n};
    }
    if (size > n + crc_size) {
        buf_reset(&q->filled);
        buf_bytes(&q->filled, bytes, n);
        buf_zero(&q->filled, size - n);
        CHECK(!q->filled.err);
        bytes = q->filled.data;
    }
    if (crc_size) {
        event_crc_set(bytes, size);
    }
    return (struct span){bytes, size};
}

struct span filter_queue_next_piece(struct filter_queue *q, size_t max)
{
    size_t zeros = q->left - q->crc_size;
    buf_reset(&q->filled);
    if (zeros) {
        max = max < FILTER_WHOLE_MAX ? max : FILTER_WHOLE_MAX;
        buf_zero(&q->filled, zeros < max ? zeros : max);
        q->crc = crc32_of(q->crc, q->filled.data, q->filled.len);
    } else {
        buf_u32(&q->filled, q->crc);
    }
    CHECK(!q->filled.err && q->filled.len <= q->left);
    q->left -= q->filled.len;
    return (struct span){q->filled.data, q->filled.len};
}
