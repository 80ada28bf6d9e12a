/* env_sim.c: the simulated env table: clocks, random numbers, log, spawned envs, posts, timers.
 * Files are in files.c, streams in net.c and stream.c.
 *
 * An env is a thread that is never preempted. sim_env_run runs one event on it. If the env is still
 * busy with an earlier event (its clock is ahead of the world's), the new event waits.
 *
 * env_fatal leaves the running callback by a longjmp to sim_env_run. After that, nothing of the
 * process runs again, and its memory is not freed. A copy of its stack is kept, so that a leak
 * checker still finds the pointers that were only there. */
#include "tests/sim/sim_impl.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <string.h>

#define WALL_BEGIN_US 1790000000000000ull /* some day in 2026 */

static struct sim_env *sim_env_of(struct env *env)
{
    return (struct sim_env *)env;
}

/* ---- running ---- */

/* Even a callback that does nothing takes a little time. Otherwise a loop of posts could stop the
 * time of the world. */
static void sim_env_spend(struct sim_env *env)
{
    env->clock = time_add(env->clock,
                          rng_duration(&env->process->sched, NANOSECONDS(200), MICROSECONDS(3)));
}

void sim_env_run(struct sim *sim, struct event *event)
{
    struct sim_env *env = event->env;
    void (*fn)(void *) = event->fn;
    void *arg = event->arg;
    jmp_buf unwind;
    if (env->process->abandoned) {
        events_park(&sim->events, event);
        return;
    }
    if (time_gt(env->clock, event->time) || (env->held && env->held != event)) {
        events_wait(&sim->events, event);
        return;
    }
    env->held = nullptr;
    env->clock = event->time;
    sim_hash_add(sim, duration_ns(event->time) ^ (uint64_t)env->process->host->id << 56 ^
                          (uint64_t)env->id << 48 ^ (uint64_t)event->kind << 40);
    mem_free(event);
    sim->n_events++;
    sim->current = env;
    sim->unwind = &unwind;
    sim->base = __builtin_frame_address(0);
    if (setjmp(unwind) == 0) {
        fn(arg);
    }
    /* longjmp may have destroyed `env`. sim->current still has it: op_join changes it only for a
     * while. */
    env = sim->current;
    sim->current = nullptr;
    sim->unwind = nullptr;
    sim_env_spend(env);
    events_next(&sim->events, env);
}

/* Copies word by word. memcpy would be checked by the sanitizers, which guard the stack frames of
 * other functions. */
__attribute__((noinline, no_sanitize("address", "undefined"))) static void copy_words(
    void **to, void *const *from, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        to[i] = from[i];
    }
}

static void keep_stack(struct sim_process *p)
{
    __builtin_unwind_init(); /* puts the registers on the stack too */
    void **top = __builtin_frame_address(0), **base = p->sim->base;
    p->last_stack = mem_array((size_t)(base - top), sizeof *top);
    copy_words(p->last_stack, top, (size_t)(base - top));
}

static void op_fatal(struct env *env, const char *line)
{
    struct sim_process *p = sim_env_of(env)->process;
    struct sim *sim = p->sim;
    char text[LOG_LINE_BYTES];
    snprintf(text, sizeof text, "FATAL (seed %llu) %.340s", (unsigned long long)sim->seed, line);
    sim_log_line(sim, sim_env_of(env), ENV_ERROR, text);
    CHECK(sim->unwind && sim->current && sim->current->process == p);
    if (!p->ghost) {
        snprintf(p->host->cluster_verdicts, sizeof p->host->cluster_verdicts, "%.390s", line);
        process_die(p, SIM_KILL, sim_time(sim));
    }
    keep_stack(p);
    /* its events are not freed, so that a leak checker finds what they point to */
    p->abandoned = true;
    longjmp(*sim->unwind, 1);
}

/* ---- clocks, random, log ---- */

static struct instant op_now(struct env *env)
{
    struct sim_env *e = sim_env_of(env);
    struct sim *sim = e->process->sim;
    struct duration now = sim->current == e ? e->clock : sim_time(sim);
    return instant_from_ns(duration_ns(time_add(now, e->process->now_offset)));
}

static struct wall_time op_wall(struct env *env)
{
    struct sim_process *p = sim_env_of(env)->process;
    return wall_time_from_us(WALL_BEGIN_US + (uint64_t)p->host->wall_us +
                             duration_us(sim_time(p->sim)));
}

static void op_random(struct env *env, void *data, size_t n)
{
    rng_bytes(&sim_env_of(env)->process->rng, data, n);
}

static void op_log(struct env *env, enum env_level level, const char *line)
{
    sim_log_line(sim_env_of(env)->process->sim, sim_env_of(env), level, line);
}

/* ---- envs ---- */

struct sim_env *sim_env_new(struct sim_process *process, const char *name)
{
    struct sim_env *env = mem_new(sizeof *env);
    env->name = mem_str(name);
    env->env = (struct env){
        .ops = &sim_env_ops, .name = env->name, .level = process->sim->level, .impl = env};
    env->process = process;
    env->id = (unsigned)process->n_envs;
    env->clock = sim_time(process->sim);
    process->envs = mem_grow(process->envs, process->n_envs + 1, sizeof *process->envs);
    process->envs[process->n_envs++] = env;
    return env;
}

void sim_env_free(struct sim_env *env)
{
    mem_free(env->last_from);
    mem_free(env->name);
    mem_free(env);
}

static int op_spawn(struct env *env, const char *name, struct env **child)
{
    struct sim_env *parent = sim_env_of(env);
    CHECK(parent->process->sim->current == parent);
    *child = &sim_env_new(parent->process, name)->env;
    return 0;
}

/* The env is marked as joined, and stays until its process is freed. So a later use is noticed. */
static void op_join(struct env *env)
{
    struct sim_env *child = sim_env_of(env);
    struct sim *sim = child->process->sim;
    struct sim_env *parent = sim->current;
    struct event *event;
    CHECK(parent && parent != child && parent->process == child->process && !child->joined);
    if (time_lt(child->clock, parent->clock)) {
        child->clock = parent->clock;
    }
    sim->current = child;
    while ((event = events_take_for(&sim->events, child)) != nullptr) {
        void (*fn)(void *) = event->fn;
        void *arg = event->arg;
        if (time_lt(child->clock, event->time)) {
            child->clock = event->time;
        }
        sim_hash_add(sim, duration_ns(child->clock) ^ (uint64_t)child->id << 48 ^
                              (uint64_t)event->kind << 40);
        mem_free(event);
        fn(arg);
        sim_env_spend(child);
    }
    sim->current = parent;
    CHECK(child->timers == 0 && child->streams == 0);
    child->joined = true;
    if (time_lt(parent->clock, child->clock)) {
        parent->clock = child->clock;
    }
}

static void run_msg(void *arg)
{
    struct env_msg *msg = arg;
    msg->next = nullptr;
    msg->run(msg);
}

/* Chooses when a message arrives: usually after a few microseconds. Sometimes the other thread does
 * not get a processor at once. Messages from one sender stay in order. */
static struct duration choose_arrival_time(struct sim_env *to, size_t from, struct duration now)
{
    struct rng *rng = &to->process->sched;
    struct duration at = time_add(now, rng_duration(rng, MICROSECONDS(1), MICROSECONDS(20)));
    if (rng_chance(rng, 2)) {
        at = time_add(at, rng_duration(rng, MICROSECONDS(50), MILLISECONDS(3)));
    }
    if (from >= to->last_from_n) {
        to->last_from = mem_grow(to->last_from, from + 1, sizeof *to->last_from);
        memset(to->last_from + to->last_from_n, 0,
               (from + 1 - to->last_from_n) * sizeof *to->last_from);
        to->last_from_n = from + 1;
    }
    if (time_lt(at, to->last_from[from])) {
        at = to->last_from[from];
    }
    to->last_from[from] = at;
    return at;
}

static void op_post(struct env *env, struct env_msg *msg)
{
    struct sim_env *to = sim_env_of(env);
    struct sim *sim = to->process->sim;
    CHECK(!to->joined);
    CHECK(!sim->current || sim->current->process == to->process);
    size_t from = sim->current ? sim->current->id + 1 : 0;
    /* it must not be on its way already, because real loops keep it in a list */
    CHECK(msg->next != msg);
    msg->next = msg;
    events_add(&sim->events, choose_arrival_time(to, from, sim_time(sim)), EV_POST, to, run_msg,
               msg);
}

/* ---- timers ---- */

struct sim_timer {
    struct env_timer *timer;
    struct event *event; /* NULL: the timer is not running */
};

static void op_timer_open(struct env_timer *timer)
{
    struct sim_timer *t = mem_new(sizeof *t);
    CHECK(!sim_env_of(timer->env)->joined);
    t->timer = timer;
    timer->impl = t;
    sim_env_of(timer->env)->timers++;
}

static void timer_due(void *arg)
{
    struct sim_timer *t = arg;
    t->event = nullptr;
    t->timer->fired(t->timer);
}

static void op_timer_stop(struct env_timer *timer)
{
    struct sim_timer *t = timer->impl;
    if (t->event) {
        events_cancel(&sim_env_of(timer->env)->process->sim->events, t->event);
        t->event = nullptr;
    }
}

static void op_timer_start(struct env_timer *timer, struct duration delay)
{
    struct sim_timer *t = timer->impl;
    struct sim_env *env = sim_env_of(timer->env);
    struct sim *sim = env->process->sim;
    CHECK(!sim->current || sim->current == env);
    op_timer_stop(timer);
    struct duration late = rng_duration(&env->process->sched, DURATION_ZERO, MICROSECONDS(100));
    t->event = events_add(&sim->events, time_add(time_add(sim_time(sim), delay), late), EV_TIMER,
                          env, timer_due, t);
}

static void op_timer_close(struct env_timer *timer)
{
    struct sim_env *env = sim_env_of(timer->env);
    op_timer_stop(timer);
    CHECK(env->timers > 0);
    env->timers--;
    mem_free(timer->impl);
}

static bool op_room(struct env *env, const char *, uint64_t *left, uint64_t *size)
{
    const struct sim_host *host = ((struct sim_env *)env)->process->host;
    *left = host->room;
    *size = 100000000000;
    return host->room > 0;
}

const struct env_ops sim_env_ops = {
    .now = op_now,
    .wall = op_wall,
    .random = op_random,
    .log = op_log,
    .fatal = op_fatal,
    .spawn = op_spawn,
    .join = op_join,
    .post = op_post,
    .timer_open = op_timer_open,
    .timer_start = op_timer_start,
    .timer_stop = op_timer_stop,
    .timer_close = op_timer_close,
    .connect = sim_connect,
    .find_host = sim_find_host,
    .listen = sim_listen,
    .listener_close = sim_listener_close,
    .listener_addr = sim_listener_addr,
    .attach = sim_attach,
    .socket_close = sim_socket_close,
    .socket_peer = sim_socket_peer,
    .stream_write = sim_stream_write,
    .stream_pending = sim_stream_pending,
    .stream_pause = sim_stream_pause,
    .stream_hand = sim_stream_hand,
    .stream_detach = sim_stream_detach,
    .stream_close = sim_stream_close,
    .open = sim_open,
    .pread = sim_pread,
    .pwrite = sim_pwrite,
    .sync = sim_sync,
    .truncate = sim_truncate,
    .size = sim_size,
    .close = sim_close,
    .rename = sim_rename,
    .unlink = sim_unlink,
    .mkdir = sim_mkdir,
    .sync_dir = sim_sync_dir,
    .room = op_room,
    .list_dir = sim_list_dir,
};
