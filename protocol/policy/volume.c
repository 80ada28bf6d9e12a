/* volume.c: judges a volume by its tests, and estimates when it will be full. */
#include "protocol/policy/volume.h"

#include <string.h>

/* Even a throttled cloud volume completes this much in a second while it is saturated. A few
 * small commits stay far below both. */
constexpr int BUSY_BYTES = 1 << 20;
constexpr int BUSY_REQUESTS = 50;
constexpr int TREND_PERIODS = 4;
constexpr int WARNING_MS = 3600000; /* a warning outlasts its reason by this time */

static uint64_t smaller(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* A frozen file system still serves reads, so reads alone do not count. */
static bool io_is_substantial(struct volume_io io)
{
    return io.has_written &&
           (io.bytes >= BUSY_BYTES * io.ms / 1000 || io.requests >= BUSY_REQUESTS * io.ms / 1000);
}

enum volume_health decide_volume_health(const struct volume_facts *f)
{
    /* With a fixed limit, a volume that needs four seconds for each sync would alternate between
     * slow and hung. */
    bool is_slow = f->took_ms >= VOLUME_SLOW_MS;
    uint64_t limit = is_slow ? smaller(3 * f->took_ms, VOLUME_HANG_MAX_MS) : VOLUME_HANG_MS;
    bool hangs = f->running_ms >= limit;
    if (!hangs && (!is_slow || f->outcome != VOLUME_HEALTHY)) {
        return f->outcome;
    }
    bool has_failed = volume_is_faulty(f->outcome);
    if (!f->io.ms) { /* overload cannot be ruled out */
        return f->running_ms >= VOLUME_HANG_MAX_MS ? VOLUME_HANGS
               : has_failed                        ? f->outcome
                                                   : VOLUME_UNTESTED;
    }
    if (io_is_substantial(f->io)) {
        return has_failed ? f->outcome : VOLUME_OVERLOADED;
    }
    return hangs ? VOLUME_HANGS : VOLUME_SLOW;
}

/* ---- the forecast ---- */

static uint64_t space_lowest(const struct space_history *h, size_t from, size_t to)
{
    uint64_t low = UINT64_MAX;
    for (size_t i = from; i < to; i++) {
        low = smaller(low, h->lows[i]);
    }
    return low;
}

/* Returns the seconds until the volume is full, judging by the last periods of so many steps.
 *
 * Purging makes the free space rise and fall, so only the lowest point of each period counts.
 * Unless room is scarce, it must also be lower than all before it, since the volume has recovered
 * from those. The smallest decline between two periods is the trend, because a burst affects at
 * most two. */
static uint64_t space_extrapolate(const struct space_history *h, size_t steps, uint64_t free)
{
    bool is_scarce = free < h->size / 10;
    uint64_t decline = TREND_PERIODS * steps <= h->n ? UINT64_MAX : 0;
    for (size_t at = steps; decline && at < TREND_PERIODS * steps; at += steps) {
        uint64_t newer = space_lowest(h, at - steps, at);
        uint64_t older = space_lowest(h, at, is_scarce ? at + steps : h->n);
        decline = smaller(decline, older > newer ? older - newer : 0);
    }
    uint64_t per_second = decline / (steps * (SPACE_STEP_MS / 1000));
    return per_second ? free / per_second : UINT64_MAX;
}

static void space_renew_warning(struct space_history *h, uint64_t now, uint64_t free)
{
    static const size_t periods[] = {2, 12, 72}; /* ten minutes, an hour, six hours */
    uint64_t seconds = UINT64_MAX;
    for (size_t i = 0; i < sizeof periods / sizeof *periods; i++) {
        seconds = smaller(seconds, space_extrapolate(h, periods[i], free));
    }
    if (seconds < (h->full_in_s ? 2 * SPACE_WARNING_S : SPACE_WARNING_S)) {
        h->full_in_s = (uint32_t)seconds + 1;
        h->warns_until = now + WARNING_MS;
    } else if (now >= h->warns_until) {
        h->full_in_s = 0;
    }
}

void space_history_add(struct space_history *h, uint64_t now, uint64_t free, uint64_t size)
{
    /* What was written during a gap in the measurements would look like one step's decline. Some
     * file systems change their size a little all the time. */
    if (now >= h->step_ends_at + SPACE_STEP_MS || size > h->size + h->size / 10) {
        *h = (struct space_history){
            .size = size, .step_ends_at = now + SPACE_STEP_MS, .step_low = free};
    }
    h->step_low = smaller(h->step_low, free);
    if (now >= h->step_ends_at) {
        memmove(h->lows + 1, h->lows, sizeof h->lows - sizeof *h->lows);
        h->lows[0] = h->step_low;
        h->n += h->n < SPACE_STEPS;
        h->step_ends_at += SPACE_STEP_MS;
        h->step_low = free;
        space_renew_warning(h, now, free);
    }
}
