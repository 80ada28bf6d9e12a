/* lag.c: computes how far a replica is behind the end of the log, in bytes and seconds.
 *
 * A replica is behind by the time since the first transaction that it is missing was committed. To
 * find that time, this file notes every second how many bytes have been committed.
 *
 * Example: the log had 1000 bytes until 12:00:07, when a transaction of 700 bytes was committed. At
 * 12:00:10 a replica is still missing 700 bytes. It is missing what was committed at 12:00:07, so
 * it is 3 seconds behind.
 *
 * When there are too many notes, old ones that are close to each other are dropped. So the notes
 * reach back to the start of this node, and an answer is off by one percent at most. */
#include "node/monitor/lag.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "storage/filelist.h"

#include <stdio.h>
#include <string.h>

/* A note records how many bytes were committed by a certain time. When `notes` is full, a note is
 * dropped if the time since the note before it is less than 1/PRECISION of its age. */
constexpr int NOTES = 3600; /* enough for ten years */
constexpr int PRECISION = 200;

struct lag_note {
    struct instant at; /* the last time at which `total` still had this value */
    uint64_t total;
};

struct lag {
    struct env *loop;
    const struct cluster *cluster;
    struct env_timer timer;
    uint64_t total; /* bytes committed since this node was started */
    /* the end of the log when bytes were counted last: era, file and position */
    uint64_t era, position;
    char file[FILE_NAME_SIZE];
    struct lag_note notes[NOTES]; /* oldest first; no two have the same total */
    size_t n;
};

uint64_t lag_bytes(const struct state *state, uint64_t era, const char *file, uint64_t position)
{
    size_t at;
    if (!filelist_find(state->files, era, file, &at)) {
        return UINT64_MAX;
    }
    if (at + 1 == filelist_count(state->files)) {
        return state->boundary > position ? state->boundary - position : 0;
    }
    uint64_t later = filelist_bytes_from(state->files, at + 1),
             size = filelist_bytes_from(state->files, at) - later;
    return (size > position ? size - position : 0) + later + state->boundary;
}

static void count_new_bytes(struct lag *lag)
{
    const struct state *state = cluster_state(lag->cluster);
    const struct state_file *file = state_file(state);
    uint64_t bytes = file && lag->era ? lag_bytes(state, lag->era, lag->file, lag->position) : 0;
    if (!file) {
        return;
    }
    /* UINT64_MAX: the file was purged. All replicas that are served read later files. */
    lag->total += bytes == UINT64_MAX ? 0 : bytes;
    lag->era = file->era;
    lag->position = state->boundary;
    snprintf(lag->file, sizeof lag->file, "%s", file->name);
}

static void drop_close_notes(struct lag *lag)
{
    struct instant now = env_now(lag->loop);
    size_t kept = 1;
    for (size_t i = 1; i < lag->n; i++) {
        if (time_ge(time_diff(lag->notes[i].at, lag->notes[kept - 1].at),
                    duration_div(time_diff(now, lag->notes[i].at), PRECISION))) {
            lag->notes[kept++] = lag->notes[i];
        }
    }
    lag->n = kept;
}

static void lag_timer_fired(struct env_timer *timer)
{
    struct lag *lag = CONTAINER_OF(timer, struct lag, timer);
    env_timer_start(timer, SECONDS(1));
    count_new_bytes(lag);
    if (lag->n == NOTES) {
        drop_close_notes(lag);
    }
    if (!lag->n || lag->notes[lag->n - 1].total != lag->total) {
        lag->notes[lag->n++].total = lag->total;
    }
    lag->notes[lag->n - 1].at = env_now(lag->loop);
}

uint64_t lag_total(const struct lag *lag)
{
    return lag->total;
}

uint64_t lag_seconds(const struct lag *lag, uint64_t bytes)
{
    struct instant now = env_now(lag->loop), at = now;
    if (!bytes) {
        return 0;
    }
    for (size_t i = lag->n; i > 0; i--) {
        const struct lag_note *note = &lag->notes[i - 1];
        at = note->at;
        if (note->total + bytes <= lag->total) {
            break;
        }
    }
    return duration_s(time_diff(now, at));
}

struct lag *lag_new(struct env *loop, const struct cluster *cluster)
{
    struct lag *lag = MEM_NEW(struct lag, .loop = loop, .cluster = cluster);
    env_timer_open(loop, &lag->timer, lag_timer_fired);
    env_timer_start(&lag->timer, SECONDS(1));
    return lag;
}

void lag_free(struct lag *lag)
{
    if (lag) {
        env_timer_close(&lag->timer);
        mem_free(lag);
    }
}
