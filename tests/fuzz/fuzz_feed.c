/* fuzz_feed: a message between a node and a guard.
 *
 * Input: the packet.
 *
 * Property: the name of the file in a position is terminated. */
#include "protocol/admin/feed.h"
#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct feed_message m;
    if (feed_read(&(struct packet){.data = data, .len = size}, &m) && m.kind == FEED_POSITION) {
        MUST(memchr(m.position.file, 0, sizeof m.position.file));
    }
    return 0;
}
