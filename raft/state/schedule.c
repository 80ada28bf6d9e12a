/* schedule.c: splits the list of scheduled events into records, and joins them; see schedule.h. */
#include "raft/state/schedule.h"

#include "protocol/base/err.h"

#include <string.h>

constexpr int PART_BYTES = EVENTS_PART_SIZE - 1;

/* The parts are always appended together, so they are stored in their order. */
static void schedule_put_parts(const struct state *s, struct buf *list)
{
    for (size_t i = 0; i < s->records.n; i++) {
        if (s->records.all[i].kind == RECORD_EVENTS_PART) {
            buf_str(list, s->records.all[i].events_part.list);
        }
    }
}

void schedule_put_list(const struct state *s, struct buf *list)
{
    buf_str(list, records_get(&s->records, RECORD_EVENTS)->events.list);
    schedule_put_parts(s, list);
}

/* Usually only the time at the beginning of the list has changed, and one record is enough. */
void schedule_put_entry(const struct state *s, bool scheduler, const char *list, struct buf *entry)
{
    LOCAL_BUF(stored, SQL_TEXT_MAX);
    size_t head = strnlen(list, PART_BYTES);
    schedule_put_parts(s, &stored);
    if (!stored.err && !strcmp(buf_cstr(&stored), list + head)) {
        struct record record = {.kind = RECORD_EVENTS, .events.scheduler = scheduler};
        memcpy(record.events.list, list, head);
        entry_put_record(entry, &record);
        return;
    }
    entry_begin(entry, ENTRY_SCHEDULE);
    buf_u8(entry, scheduler);
    buf_lenenc_str(entry, list);
    entry_end(entry);
}

static bool is_part(const struct record *record, const void *)
{
    return record->kind == RECORD_EVENTS_PART;
}

int schedule_apply(struct state *s, struct cur *body)
{
    size_t n;
    bool scheduler = cur_u8(body);
    const uint8_t *list = cur_lenenc_bytes(body, &n);
    if (!cur_done(body) || n > SQL_TEXT_MAX || (n && memchr(list, 0, n))) {
        return E_MALFORMED;
    }
    struct record head = {.kind = RECORD_EVENTS, .events.scheduler = scheduler};
    if (n) {
        memcpy(head.events.list, list, n < PART_BYTES ? n : PART_BYTES);
    }
    records_set(&s->records, &head);
    records_remove(&s->records, is_part, nullptr);
    for (size_t at = PART_BYTES; at < n; at += PART_BYTES) {
        struct record part = {.kind = RECORD_EVENTS_PART, .events_part.offset = (uint32_t)at};
        memcpy(part.events_part.list, list + at, n - at < PART_BYTES ? n - at : PART_BYTES);
        records_set(&s->records, &part);
    }
    return 0;
}
