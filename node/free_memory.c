/* free_memory.c: returns freed memory to the system.
 *
 * The allocator is locked while it returns memory, and a commit may have to wait for that. So this
 * is done only while the log is nearly idle. */
#include "node/free_memory.h"

#include "node/source/source.h"

#include <malloc.h>

constexpr struct duration LOOK_TIME = SECONDS(5);
constexpr int QUIET_ENTRIES = 128; /* in LOOK_TIME */
constexpr int QUIET_BYTES = 512 << 10;

static struct {
    const struct control *control;
    struct env_timer timer;
    uint64_t index, bytes; /* of the log, at the last look */
} memory;

static void trim_if_quiet(struct env_timer *timer)
{
    struct cluster *cluster = memory.control->cluster;
    uint64_t index = cluster_state(cluster)->index, bytes = cluster_log_bytes(cluster).raw;
    if (index - memory.index < QUIET_ENTRIES && bytes - memory.bytes < QUIET_BYTES) {
        cluster_trim(cluster);
        source_trim(memory.control->source);
#ifdef __GLIBC__
        malloc_trim(0);
#endif
    }
    memory.index = index;
    memory.bytes = bytes;
    env_timer_start(timer, LOOK_TIME);
}

void free_memory_begin(const struct control *control)
{
    memory.control = control;
    env_timer_open(control->loop, &memory.timer, trim_if_quiet);
    env_timer_start(&memory.timer, LOOK_TIME);
}

void free_memory_stop(void)
{
    env_timer_close(&memory.timer);
}
