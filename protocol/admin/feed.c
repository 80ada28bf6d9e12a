/* feed.c: writes and reads the messages between a node and a guard. */
#include "protocol/admin/feed.h"

#include "protocol/base/fields.h"

#include <stddef.h>

const char *const VOLUME_HEALTH_NAMES[VOLUME_HEALTHS] = {
    "untested", "healthy", "overloaded", "slow", "full", "failing", "hung"};
const char *const VOLUME_USE_NAMES[VOLUME_USES] = {"binlog", "redo", "data"};

/* clang-format off */
#define F(type, name) FIELD(type, struct feed_message, name)
static const struct field position_fields[] = {
    F(u64, position.era), F(u64, position.offset), F(text, position.file)};
static const struct field order_fields[] = {
    F(u8, order.verb), F(u32, order.number), F(u64, order.process)};
static const struct field report_fields[] = {
    F(u64, report.process), F(u32, report.order), F(flag, report.is_armed), F(flag, report.is_lifted),
    F(flag, report.has_waited), F(flag, report.is_holding), F(u64, report.held_ms),
    F(u8, report.health), F(u8, report.volume), F(u64, report.binlog_quiet_ms),
    F(u32, report.full_in_s), F(u8, report.filling)};
#undef F
/* clang-format on */

static const struct layout {
    const struct field *fields;
    size_t n;
} LAYOUTS[] = {[FEED_POSITION] = {FIELDS(position_fields)},
               [FEED_ORDER] = {FIELDS(order_fields)},
               [FEED_REPORT] = {FIELDS(report_fields)}};

int feed_put(struct wire *w, const struct feed_message *m)
{
    struct buf *b = wire_begin(w);
    buf_u8(b, m->kind);
    fields_put(b, m, LAYOUTS[m->kind].fields, LAYOUTS[m->kind].n);
    return wire_end(w);
}

/* A later version may know other states and volumes, which must not pass for faults here. */
static void feed_ignore_unknown_volumes(struct guard_report *g)
{
    if (g->health >= VOLUME_HEALTHS || g->volume >= VOLUME_USES) {
        g->health = VOLUME_UNTESTED;
        g->volume = VOLUME_BINLOG;
    }
    if (g->filling >= VOLUME_USES) {
        g->full_in_s = 0;
        g->filling = VOLUME_BINLOG;
    }
}

bool feed_read(const struct packet *p, struct feed_message *m)
{
    constexpr int ERROR_PACKET = 0xff;
    struct cur c = cur_of(p->data, p->len);
    *m = (struct feed_message){.kind = cur_u8(&c)};
    if (m->kind < sizeof LAYOUTS / sizeof *LAYOUTS) {
        fields_get(&c, m, LAYOUTS[m->kind].fields, LAYOUTS[m->kind].n);
    }
    if (m->kind == FEED_REPORT) {
        feed_ignore_unknown_volumes(&m->report);
    }
    return cur_ok(&c) && (unsigned)m->kind != ERROR_PACKET;
}
