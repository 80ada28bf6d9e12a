/* fuzz_feed: the messages between a node and a guard, and what the leader decides from a guard's
 * reports.
 *
 * Input: one packet. It is also read as a series of steps, each with the leader's other facts (two
 * bytes), the length of a packet (one byte), and that packet.
 *
 * Properties: the name of the file in a position is terminated, and the numbers in a report can
 * index their lists of names. No series of reports breaks an assertion of the barrier's rules, or
 * proves a barrier without a probe. One report causes only a few changes. */
#include "protocol/admin/feed.h"
#include "protocol/base/cursor.h"
#include "protocol/policy/barrier.h"
#include "tests/fuzz/fuzz.h"

static bool read_report(const uint8_t *data, size_t size, struct guard_report *report)
{
    struct feed_message m;
    bool is_valid = feed_read(&(struct packet){.data = data, .len = size}, &m);
    if (is_valid && m.kind == FEED_POSITION) {
        MUST(memchr(m.position.file, 0, sizeof m.position.file));
    }
    if (!is_valid || m.kind != FEED_REPORT) {
        return false;
    }
    MUST(m.report.health < VOLUME_HEALTHS);
    MUST(m.report.volume < VOLUME_USES && m.report.filling < VOLUME_USES);
    *report = m.report;
    report->is_known = true;
    return true;
}

static struct barrier settle(struct barrier b, const struct barrier_facts *facts)
{
    constexpr int CHANGES_MAX = 8;
    for (int changes = 0;; changes++) {
        struct barrier next = decide_barrier(b, facts);
        (void)barrier_is_settled(b, facts);
        if (next.state == b.state && next.order == b.order) {
            return b;
        }
        MUST(changes < CHANGES_MAX && !barrier_is_proven(next));
        b = next;
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct barrier b = {.state = BARRIER_OFF};
    struct guard_report report;
    (void)read_report(data, size, &report);
    for (struct cur c = cur_of(data, size); cur_left(&c) && cur_ok(&c);) {
        uint8_t state = cur_u8(&c), bits = cur_u8(&c), n = cur_u8(&c);
        struct barrier_facts facts = {.server = (enum server_state)(state % SERVER_STATES),
                                      .is_managed = bits & 1,
                                      .has_gate = bits & 2,
                                      .is_followed = bits & 4,
                                      .is_writable = bits & 8,
                                      .wish = bits & 16 ? WISH_RELEASE : WISH_NOTHING};
        const uint8_t *packet = cur_bytes(&c, n);
        if (cur_ok(&c) && read_report(packet, n, &facts.guard) &&
            barrier_may_hear(b, &facts.guard)) {
            b = settle(b, &facts);
        }
    }
    return 0;
}
