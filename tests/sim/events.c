/* events.c: the heap of all events. It is a binary heap, ordered by (time, due, seq), so the order
 * never depends on addresses.
 *
 * If the env of an event is busy, the event is put back with a later time and its old `due`. So
 * what arrived first is handled first. Of the events that wait for one env, only the first is in
 * the heap. Each event knows its place in the heap. So a canceled event can be removed at once:
 * timers are restarted far more often than they fire. */
#include "tests/sim/sim_impl.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

static bool event_is_before(const struct event *a, const struct event *b)
{
    if (!time_eq(a->time, b->time)) {
        return time_lt(a->time, b->time);
    }
    return !time_eq(a->due, b->due) ? time_lt(a->due, b->due) : a->seq < b->seq;
}

static void events_place(struct events *events, size_t i, struct event *event)
{
    events->heap[i] = event;
    event->place = i;
}

static void sift_up(struct events *events, size_t i)
{
    struct event *event = events->heap[i];
    while (i > 0 && event_is_before(event, events->heap[(i - 1) / 2])) {
        events_place(events, i, events->heap[(i - 1) / 2]);
        i = (i - 1) / 2;
    }
    events_place(events, i, event);
}

static void sift_down(struct events *events, size_t i)
{
    struct event *event = events->heap[i];
    for (;;) {
        size_t child = 2 * i + 1;
        if (child >= events->n) {
            break;
        }
        if (child + 1 < events->n &&
            event_is_before(events->heap[child + 1], events->heap[child])) {
            child++;
        }
        if (!event_is_before(events->heap[child], event)) {
            break;
        }
        events_place(events, i, events->heap[child]);
        i = child;
    }
    events_place(events, i, event);
}

static void events_insert(struct events *events, struct event *event)
{
    if (events->n == events->cap) {
        events->cap = events->cap ? events->cap * 2 : 64;
        events->heap = mem_grow(events->heap, events->cap, sizeof *events->heap);
    }
    events->heap[events->n++] = event;
    sift_up(events, events->n - 1);
}

static struct event *events_take_at(struct events *events, size_t i)
{
    struct event *event = events->heap[i];
    events->n--;
    if (i < events->n) {
        struct event *last = events->heap[events->n];
        events_place(events, i, last);
        sift_down(events, i);
        sift_up(events, last->place);
    }
    return event;
}

struct event *events_add(struct events *events, struct duration time, enum event_kind kind,
                         struct sim_env *env, void (*fn)(void *), void *arg)
{
    struct event *event = mem_new(sizeof *event);
    *event = (struct event){.time = time,
                            .due = time,
                            .seq = ++events->seq,
                            .kind = kind,
                            .env = env,
                            .fn = fn,
                            .arg = arg};
    events_insert(events, event);
    return event;
}

static void events_hold(struct events *events, struct event *event, struct duration time)
{
    event->time = time;
    event->env->held = event;
    events_insert(events, event);
}

/* The waiting event of this env has left the heap. The next one takes its place. */
static void events_hold_next(struct events *events, struct sim_env *env, struct duration time)
{
    env->held = nullptr;
    while (env->waiting && !env->held) {
        struct event *event = env->waiting;
        env->waiting = event->next;
        if (event->canceled) {
            mem_free(event);
        } else {
            events_hold(events, event, time);
        }
    }
}

void events_wait(struct events *events, struct event *event)
{
    struct sim_env *env = event->env;
    if (env->held == event || !env->held) {
        events_hold(events, event, env->clock);
        return;
    }
    event->place = SIZE_MAX; /* waiting events are in the order in which they were due */
    event->next = nullptr;
    if (env->waiting) {
        env->waiting_last->next = event;
    } else {
        env->waiting = event;
    }
    env->waiting_last = event;
}

void events_next(struct events *events, struct sim_env *env)
{
    if (!env->held) {
        events_hold_next(events, env, env->clock);
    }
}

void events_park(struct events *events, struct event *event)
{
    event->next = events->parked;
    events->parked = event;
}

void events_cancel(struct events *events, struct event *event)
{
    struct sim_env *env = event->env;
    struct duration time = event->time;
    if (event->place == SIZE_MAX) {
        event->canceled = true;
        return;
    }
    CHECK(event->place < events->n && events->heap[event->place] == event);
    mem_free(events_take_at(events, event->place));
    if (env && env->held == event) {
        events_hold_next(events, env, time);
    }
}

struct event *events_take(struct events *events)
{
    return events->n > 0 ? events_take_at(events, 0) : nullptr;
}

const struct event *events_first(struct events *events)
{
    return events->n > 0 ? events->heap[0] : nullptr;
}

/* The event that is held comes first; the others that wait were due later. */
struct event *events_take_for(struct events *events, struct sim_env *env)
{
    size_t best = env->held ? env->held->place : SIZE_MAX;
    for (size_t i = 0; i < events->n && !env->held; i++) {
        if (events->heap[i]->env == env &&
            (best == SIZE_MAX || event_is_before(events->heap[i], events->heap[best]))) {
            best = i;
        }
    }
    struct event *event = best == SIZE_MAX ? nullptr : events_take_at(events, best);
    if (event && env->held == event) {
        events_hold_next(events, env, event->time);
    }
    return event;
}

static void events_free_list(struct event *event)
{
    while (event) {
        struct event *next = event->next;
        mem_free(event);
        event = next;
    }
}

void events_drop_for(struct events *events, struct sim_env *env)
{
    size_t n = 0;
    for (size_t i = 0; i < events->n; i++) {
        if (events->heap[i]->env == env) {
            mem_free(events->heap[i]);
        } else {
            events_place(events, n++, events->heap[i]);
        }
    }
    events->n = n;
    for (size_t i = n / 2; i > 0; i--) {
        sift_down(events, i - 1);
    }
    events_free_list(env->waiting);
    env->held = env->waiting = nullptr;
}

void events_free(struct events *events)
{
    for (size_t i = 0; i < events->n; i++) {
        mem_free(events->heap[i]);
    }
    events_free_list(events->parked);
    mem_free(events->heap);
    *events = (struct events){};
}
