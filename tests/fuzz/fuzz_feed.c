/* fuzz_feed: a message between a node and a guard.
 *
 * Input: the packet.
 *
 * Properties: the name of the file in a position is terminated, and the numbers in a report can
 * index their lists of names. */
#include "protocol/admin/feed.h"
#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct feed_message m;
    bool is_valid = feed_read(&(struct packet){.data = data, .len = size}, &m);
    if (is_valid && m.kind == FEED_REPORT) {
        MUST(m.report.health < VOLUME_HEALTHS);
        MUST(m.report.volume < VOLUME_USES && m.report.filling < VOLUME_USES);
    }
    if (is_valid && m.kind == FEED_POSITION) {
        MUST(memchr(m.position.file, 0, sizeof m.position.file));
    }
    return 0;
}
