/* source_pace.c: delays ACKs so that the source stays within the rate that flow control allows.
 *
 * ACKs are cumulative, so only the newest waiting one is sent, at the time chosen for the oldest.
 * The delay comes after the Raft commit, so it does not affect the measurements that decide who
 * leads.
 *
 * Failure modes: if the connection ends, the next dump request counts as the ACK. If the rate is
 * not renewed, it expires. */
#include "node/source/source_impl.h"

#include "protocol/base/check.h"

#include <stdio.h>

enum { SHOWN_S = 2 }; /* flow control counts as active for this long after a delay */

static double pace_now(const struct source *s)
{
    return (double)env_now(s->loop) / ENV_S;
}

static void pace_charge(struct source *s)
{
    flow_charge(&s->pace.pacer, s->status.transactions - s->pace.charged, pace_now(s));
    s->pace.charged = s->status.transactions;
}

void source_pace_flush(struct source *s)
{
    struct source_pace *p = &s->pace;
    if (p->ack_position) {
        uint64_t position = p->ack_position;
        source_pace_cancel(s);
        pace_charge(s);
        p->delayed += env_now(s->loop) - p->delayed_at;
        source_stream_ack(s, p->ack_file, position);
    }
}

void source_pace_cancel(struct source *s)
{
    env_timer_stop(&s->pace.timer);
    s->pace.ack_position = 0;
}

static void pace_timer_fired(struct env_timer *timer)
{
    source_pace_flush(CONTAINER_OF(timer, struct source, pace.timer));
}

void source_pace_open(struct source *s)
{
    env_timer_open(s->loop, &s->pace.timer, pace_timer_fired);
}

bool source_pace_delay_ack(struct source *s, const char *file, uint64_t position)
{
    struct source_pace *p = &s->pace;
    if (!p->ack_position) {
        if (p->pacer.rate <= 0) {
            return false;
        }
        uint64_t delay = (uint64_t)(decide_flow_delay(&p->pacer, pace_now(s)) * ENV_S);
        if (delay < ENV_MS) { /* timers are no finer, so a later ACK makes up for it */
            pace_charge(s);
            return false;
        }
        env_timer_start(&p->timer, delay);
        p->delayed_at = env_now(s->loop);
        p->shown_rate = (uint64_t)p->pacer.rate + 1;
    }
    snprintf(p->ack_file, sizeof p->ack_file, "%s", file);
    p->ack_position = position;
    return true;
}

void source_limit_rate(struct source *s, double rate)
{
    if (s->pace.pacer.rate <= 0) {
        s->pace.charged = s->status.transactions;
    }
    s->pace.pacer.rate = rate;
    s->pace.pacer.rate_at = pace_now(s);
}

struct source_pacing source_get_pacing(const struct source *s)
{
    const struct source_pace *p = &s->pace;
    bool is_active = env_now(s->loop) - p->delayed_at < SHOWN_S * ENV_S;
    return (struct source_pacing){.rate = is_active ? p->shown_rate : 0, .delayed = p->delayed};
}
