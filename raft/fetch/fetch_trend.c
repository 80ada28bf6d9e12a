/* fetch_trend.c: compares how fast a node fetches files with how fast the source writes new ones.
 *
 * The growth of the binlog is the difference between the manifests that the node fetches. A
 * manifest may be a second old when it arrives, so shorter times say little. */
#include "raft/fetch/fetch_trend.h"

#include <string.h>

/* after this long without a piece or a manifest, the averages begin anew */
constexpr struct duration PAUSE = SECONDS(60);
constexpr struct duration MEASURE_TIME = SECONDS(1); /* a rate is known after this long */
/* the node has to lose ground for this long before it says so */
constexpr struct duration HOPELESS_TIME = SECONDS(10);

static uint64_t fetch_trend_bytes_after_end(const struct fetch_trend *t, const struct state *s)
{
    struct filelist_walk walk;
    uint64_t bytes = s->file.size;
    size_t at;
    if (!t->end.era || !filelist_find(s->files, t->end.era, t->end.name, &at)) {
        return 0;
    }
    filelist_walk_begin(&walk, s->files, at);
    while (filelist_walk_next(&walk)) {
        bytes += walk.file.size;
    }
    return bytes > t->end.size ? bytes - t->end.size : 0;
}

void fetch_trend_add_manifest(struct fetch_trend *t, struct instant now,
                              const struct state *manifest)
{
    struct instant last = time_max(t->piece_at, t->manifest_at);
    if (!t->end.era || time_gt(time_diff(now, last), PAUSE)) {
        *t = (struct fetch_trend){.first_manifest_at = now};
    }
    t->written += fetch_trend_bytes_after_end(t, manifest);
    t->manifest_at = now;
    t->end.era = manifest->file.era;
    t->end.size = manifest->file.size;
    memcpy(t->end.name, manifest->file.name, sizeof t->end.name);
}

void fetch_trend_add_piece(struct fetch_trend *t, struct instant now, size_t n)
{
    t->first_piece_at = t->received ? t->first_piece_at : now;
    t->piece_at = now;
    t->received += n;
}

/* Bytes per second; 0: unknown. */
static uint64_t per_second(uint64_t bytes, struct duration duration)
{
    return time_lt(duration, MEASURE_TIME) ? 0 : bytes * 1000 / duration_ms(duration);
}

static uint64_t fetch_trend_speed(const struct fetch_trend *t, struct instant now)
{
    return per_second(t->received, time_diff(now, t->first_piece_at));
}

static uint64_t fetch_trend_growth(const struct fetch_trend *t)
{
    return per_second(t->written, time_diff(t->manifest_at, t->first_manifest_at));
}

bool fetch_trend_gains_little(const struct fetch_trend *t, struct instant now)
{
    return fetch_trend_growth(t) > fetch_trend_speed(t, now) / 4 * 3;
}

uint32_t fetch_trend_seconds_left(const struct fetch_trend *t, struct instant now, uint64_t missing)
{
    uint64_t speed = fetch_trend_speed(t, now), growth = fetch_trend_growth(t);
    if (speed <= growth) {
        return speed && time_ge(time_diff(t->manifest_at, t->first_manifest_at), HOPELESS_TIME)
                   ? UINT32_MAX
                   : 0;
    }
    uint64_t seconds = missing / (speed - growth) + 1;
    return seconds < UINT32_MAX ? (uint32_t)seconds : UINT32_MAX;
}
