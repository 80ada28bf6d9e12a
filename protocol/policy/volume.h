/* volume.h: what the guard concludes from its measurements of one volume (tools/ha/gate/volumes.c):
 * how healthy the volume is, and when it will be full.
 *
 * Pure functions. Times are in milliseconds of the monotonic clock. */
#ifndef HOLDFAST_PROTOCOL_POLICY_VOLUME_H
#define HOLDFAST_PROTOCOL_POLICY_VOLUME_H

#include "protocol/admin/feed.h"

constexpr int VOLUME_SLOW_MS = 1500; /* a test that takes this long is slow */
constexpr int VOLUME_HANG_MS = 3000; /* one that has not returned after this time hangs */
/* On a slow volume, the limit depends on the last test, and is at most this. */
constexpr int VOLUME_HANG_MAX_MS = 12000;

/* The I/O that a volume has completed within `ms`. */
struct volume_io {
    uint64_t ms; /* 0: it is unknown */
    uint64_t bytes, requests;
    bool has_written;
};

struct volume_facts {
    enum volume_health outcome; /* of the last test: untested, healthy, full or fails */
    uint64_t took_ms;           /* that test */
    uint64_t running_ms;        /* the present test; 0: there is none */
    struct volume_io io;        /* of the last few seconds */
};

enum volume_health decide_volume_health(const struct volume_facts *f);

/* ---- the forecast ---- */

constexpr int SPACE_STEP_MS = 300000;
constexpr int SPACE_STEPS = 300; /* 25 hours, so that the history includes a daily purge */
constexpr int SPACE_WARNING_S = 6 * 3600;

/* It begins zeroed. */
struct space_history {
    uint64_t size, step_ends_at, step_low;
    uint64_t lows[SPACE_STEPS]; /* the least free bytes in each step; the newest is first */
    size_t n;
    uint32_t full_in_s;   /* 0: there is no reason for a warning */
    uint64_t warns_until; /* unless the warning is renewed */
};

/* Takes a measurement in bytes, and renews h->full_in_s. */
void space_history_add(struct space_history *h, uint64_t now, uint64_t free, uint64_t size);

#endif
