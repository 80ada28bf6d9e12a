/* source_probe.c: finds the monitor's probe in the binlog stream, and delays its ACK.
 *
 * ACKs are cumulative, so every ACK from the end of the probe on is delayed, and only the newest of
 * them is sent. The delay begins when the first one is due. ACKs before the probe are not delayed.
 * A probe that tests the barrier gets its ACK at once, and the positions for the guard are delayed
 * in the same way.
 *
 * Failure mode: the connection ends. The next dump request counts as an ACK, so the probe's
 * progress becomes unknown. */
#include "node/source/source_impl.h"

#include "protocol/base/check.h"
#include "protocol/policy/proof.h"

#include <stdio.h>

static void probe_end_delay(struct source *s, enum probe_progress progress)
{
    struct source_probe *p = &s->probe;
    env_timer_stop(&p->timer);
    if (p->progress == PROBE_RECEIVED && p->ack_position) {
        (p->tests_barrier ? source_stream_feed : source_stream_ack)(s, p->ack_file,
                                                                    p->ack_position);
    }
    p->progress = progress;
    p->ack_position = 0;
    p->is_arriving = p->is_delay_over = false;
}

static void probe_timer_fired(struct env_timer *timer)
{
    struct source *s = CONTAINER_OF(timer, struct source, probe.timer);
    if (s->probe.is_delay_over) {
        probe_end_delay(s, PROBE_ACKNOWLEDGED);
    } else {
        /* If this process was suspended, an early answer may be unread. Let the loop poll first. */
        s->probe.is_delay_over = true;
        env_timer_start(timer, MILLISECONDS(1));
    }
}

void source_probe_open(struct source *s)
{
    env_timer_open(s->loop, &s->probe.timer, probe_timer_fired);
}

void source_expect_probe(struct source *s, const char *name, struct duration round_trip_time,
                         bool is_suspect, bool tests_barrier)
{
    struct source_probe *p = &s->probe;
    probe_end_delay(s, s->status.phase == SOURCE_STREAMING ? PROBE_EXPECTED : PROBE_UNKNOWN);
    p->number++;
    p->expected_at = env_now(s->loop);
    p->round_trip = round_trip_time;
    p->is_suspect = is_suspect;
    p->tests_barrier = tests_barrier;
    snprintf(p->name, sizeof p->name, "%s", name);
}

enum probe_progress source_probe_progress(const struct source *s)
{
    return s->probe.progress;
}

void source_forget_probe(struct source *s)
{
    probe_end_delay(s, PROBE_UNKNOWN);
}

bool source_probe_take_event(struct source *s, const uint8_t *event, size_t n, bool ends_txn)
{
    struct source_probe *p = &s->probe;
    if (p->progress != PROBE_EXPECTED) {
        return false;
    }
    p->is_arriving = p->is_arriving || probe_sets_savepoint(&s->format, event, n, p->name);
    if (!p->is_arriving || !ends_txn) {
        return false;
    }
    p->progress = PROBE_RECEIVED;
    p->delay = decide_ack_delay(p->round_trip, env_since(s->loop, p->expected_at), p->is_suspect);
    return true;
}

bool source_probe_delays(struct source *s, bool is_for_barrier, uint64_t number, const char *file,
                         uint64_t position)
{
    struct source_probe *p = &s->probe;
    if (p->progress != PROBE_RECEIVED || number != p->number ||
        is_for_barrier != p->tests_barrier) {
        return false;
    }
    if (!p->ack_position) {
        env_timer_start(&p->timer, p->delay);
    }
    snprintf(p->ack_file, sizeof p->ack_file, "%s", file);
    p->ack_position = position;
    return true;
}

void source_note_probe_returned(struct source *s)
{
    s->status.large_until = INSTANT_NONE;
}
