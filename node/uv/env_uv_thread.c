/* env_uv_thread.c: loops, their threads, the messages between them, and how long they are busy.
 *
 * Happy path: posting a message pushes it on a stack, whose head is one atomic word. A loop takes
 * the whole stack and reverses it, so that the messages of each sender run in the order in which
 * they were posted. It does so in each turn after its sockets and timers. Before it goes to sleep,
 * it repeats that until there are no messages, or until the sockets have waited long enough. So a
 * message costs no system call if a loop posts it to itself, or if the receiver is awake.
 *
 * Waking a loop: a loop that goes to sleep sets `asleep`, and then checks for messages once more. A
 * thread that posts first pushes its message, and then checks `asleep`. So at least one of the two
 * sees the other. A thread that finds `asleep` set clears it and writes to the eventfd. (libuv's
 * uv_async is not used: its receiver spins and yields the processor while the sender is still
 * inside its call. On a busy machine that happens all the time.)
 *
 * Shutdown: joining a loop posts a last message and waits for the thread. The thread runs the
 * remaining messages, waits for lingering streams, and closes the loop. A thread that posts may be
 * interrupted between pushing a message and waking the loop, while its message already runs and
 * leads to the join. So the thread waits until no thread is posting.
 *
 * Failure modes: if there are no threads or descriptors left, loop_spawn returns an error. A timer,
 * stream or child that is still open at the end fails a CHECK. */
#include "node/uv/env_uv.h"
#include "node/uv/env_uv_impl.h"
#include "protocol/base/mem.h"

#include <errno.h>
#include <inttypes.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

/* most calls of run_inbox in one turn, before the sockets are served again */
constexpr int ROUNDS = 16;
/* after this time, a turn does not call run_inbox again */
constexpr struct duration TURN_TIME = MICROSECONDS(50);
/* added to the nice value of a background thread (env_background) */
constexpr int BACKGROUND_NICE = 10;
constexpr int NICE_MAX = 19;

static thread_local struct loop *current; /* the loop that this thread runs */

/* ---- how long the loop is busy ---- */

/* The main env acknowledges the source's commits. So a commit may have to wait for everything that
 * this env does between two looks at its sockets. The status variable Holdfast_loop_turn_seconds
 * shows the longest such turn of the last minute or two. If a single step takes more than
 * LONG_TIME, the log names it, at most once a second. A step can also be long because the machine
 * had no processor free for it. */

constexpr struct duration LONG_TIME = MILLISECONDS(20);

static struct instant loop_now(void)
{
    return instant_from_ns(uv_hrtime());
}

struct instant loop_step(struct loop *l)
{
    struct instant now = l->parent ? INSTANT_NONE : loop_now();
    l->turns.began = time_is_set(l->turns.began) ? l->turns.began : now;
    return now;
}

void loop_stepped(struct loop *l, struct instant began, const char *what, const char *whose)
{
    struct loop_turns *t = &l->turns;
    struct instant now = l->parent ? INSTANT_NONE : loop_now();
    if (time_lt(time_diff(now, began), LONG_TIME) || l->stopped) {
        /* the callback was short, or the node is ending and nobody waits for it */
        return;
    }
    t->unlogged++;
    if (!time_is_set(t->logged_at) || time_gt(time_diff(now, t->logged_at), SECONDS(1))) {
        env_log(
            &l->env, ENV_WARN,
            "event loop was busy ms=%llu with=\"%s %s\" long_steps=%llu why=\"commits had to wait\"",
            (unsigned long long)duration_ms(time_diff(now, began)), what,
            whose ? whose : "the event loop", (unsigned long long)t->unlogged);
        t->logged_at = now;
        t->unlogged = 0;
    }
}

static void begin_minute(struct loop_turns *t, struct instant now)
{
    uint64_t minute = instant_ms(now) / 60000;
    if (minute != t->minute) {
        t->longest[1] = minute == t->minute + 1 ? t->longest[0] : DURATION_ZERO;
        t->longest[0] = DURATION_ZERO;
        t->minute = minute;
    }
}

/* A turn has ended: the loop goes back to its sockets. */
static void loop_turned(struct loop *l)
{
    struct loop_turns *t = &l->turns;
    if (time_is_set(t->began)) {
        struct instant now = loop_now();
        struct duration turn = time_diff(now, t->began);
        begin_minute(t, now);
        t->longest[0] = time_max(turn, t->longest[0]);
        t->began = INSTANT_NONE;
    }
}

struct duration loop_longest_turn(struct env *env)
{
    struct loop_turns *t = &loop_of(env)->turns;
    loop_check(loop_of(env));
    begin_minute(t, loop_now());
    return time_max(t->longest[0], t->longest[1]);
}

bool loop_usage(struct env *env, struct env_usage *usage)
{
    loop_check(loop_of(env));
    FILE *file = fopen("/proc/thread-self/schedstat", "re");
    if (!file) {
        return false;
    }
    int n = fscanf(file, "%" SCNu64 " %" SCNu64, &usage->running.ns, &usage->waiting.ns);
    fclose(file);
    return n == 2;
}

/* ---- posts ---- */

static void wake_loop(struct loop *l)
{
    uint64_t one = 1;
    ssize_t n;
    do {
        n = write(l->wake_fd, &one, sizeof one);
    } while (n < 0 && errno == EINTR);
    /* EAGAIN: the counter is full, so the loop will wake up anyway */
    CHECK(n == sizeof one || errno == EAGAIN);
}

static void push_message(struct loop *l, struct env_msg *msg, bool wake)
{
    atomic_fetch_add_explicit(&l->posting, 1, memory_order_relaxed);
    struct env_msg *head = atomic_load_explicit(&l->inbox, memory_order_relaxed);
    do {
        msg->next = head;
    } while (!atomic_compare_exchange_weak_explicit(&l->inbox, &head, msg, memory_order_seq_cst,
                                                    memory_order_relaxed));
    /* the loop's own thread is awake, and checks for messages before it sleeps */
    if (wake && l != current && atomic_load(&l->asleep) && atomic_exchange(&l->asleep, false)) {
        wake_loop(l);
    }
    atomic_fetch_sub_explicit(&l->posting, 1, memory_order_release);
}

void loop_post(struct env *to, struct env_msg *msg)
{
    push_message(loop_of(to), msg, true);
}

void loop_post_lazily(struct env *to, struct env_msg *msg)
{
    push_message(loop_of(to), msg, false);
}

/* Runs the messages that are there now. False: there were none. Messages that are posted meanwhile
 * run in the next call. */
static bool run_inbox(struct loop *l)
{
    struct env_msg *msg = atomic_exchange_explicit(&l->inbox, nullptr, memory_order_seq_cst);
    struct env_msg *first = nullptr;
    while (msg) {
        struct env_msg *next = msg->next;
        msg->next = first;
        first = msg;
        msg = next;
    }
    bool any = first != nullptr;
    while (first) {
        struct env_msg *next = first->next; /* run() may free the message or post it again */
        const char *from = first->from;
        struct instant began = loop_step(l);
        first->run(first);
        loop_stepped(l, began, "a message from", from);
        first = next;
    }
    return any;
}

/* From now on, no thread needs to wake this loop. */
void loop_awake(struct loop *l)
{
    if (atomic_load_explicit(&l->asleep, memory_order_relaxed)) {
        atomic_store_explicit(&l->asleep, false, memory_order_relaxed);
    }
}

static void wake_fd_readable(uv_poll_t *wake, int status, int)
{
    struct loop *l = CONTAINER_OF(wake, struct loop, wake);
    uint64_t count;
    CHECK(status == 0);
    loop_awake(l);
    while (read(l->wake_fd, &count, sizeof count) < 0 && errno == EINTR) {
    }
}

/* Runs in each turn after libuv has served the sockets. */
static void after_sockets(uv_check_t *after)
{
    struct loop *l = CONTAINER_OF(after, struct loop, after);
    loop_awake(l);
    run_inbox(l);
}

/* Runs in each turn before libuv waits for the sockets. The timers and the tasks of loop_later have
 * run already. */
static void before_sleep(uv_prepare_t *before)
{
    struct loop *l = CONTAINER_OF(before, struct loop, before);
    struct instant began = loop_now();
    for (int i = 0; i < ROUNDS && run_inbox(l) && time_lt(time_diff(loop_now(), began), TURN_TIME);
         i++) {
    }
    loop_turned(l);
    /* A plain store would do on real processors, but qemu-user lets the next load pass it. */
    (void)atomic_exchange(&l->asleep, true);
    if (atomic_load(&l->inbox) && atomic_exchange(&l->asleep, false)) {
        wake_loop(l);
    }
}

/* ---- next turn ---- */

static void run_later(uv_idle_t *idle)
{
    struct loop *l = CONTAINER_OF(idle, struct loop, idle);
    uint64_t turn = ++l->turn; /* tasks that are added from here on wait for the next turn */
    struct loop_later *later;
    while ((later = TAILQ_FIRST(&l->later)) && later->turn < turn) {
        loop_later_cancel(l, later);
        struct instant began = loop_step(l);
        later->run(later);
        loop_stepped(l, began, "a connection of", nullptr);
    }
}

void loop_later(struct loop *l, struct loop_later *later, void (*run)(struct loop_later *))
{
    if (!later->queued) {
        if (TAILQ_EMPTY(&l->later)) {
            uv_idle_start(&l->idle, run_later);
        }
        TAILQ_INSERT_TAIL(&l->later, later, link);
        later->queued = true;
        later->turn = l->turn;
    }
    later->run = run;
}

void loop_later_cancel(struct loop *l, struct loop_later *later)
{
    if (later->queued) {
        TAILQ_REMOVE(&l->later, later, link);
        later->queued = false;
        if (TAILQ_EMPTY(&l->later)) {
            uv_idle_stop(&l->idle);
        }
    }
}

/* ---- the life of a loop ---- */

int loop_init(struct loop *l, const struct env_ops *ops, const char *name, enum env_level level)
{
    snprintf(l->name, sizeof l->name, "%s", name);
    l->env = (struct env){.ops = ops, .name = l->name, .level = level, .impl = l};
    TAILQ_INIT(&l->later);
    int rv = uv_loop_init(&l->uv);
    if (rv) {
        return -rv;
    }
    l->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    rv = l->wake_fd < 0 ? -errno : uv_poll_init(&l->uv, &l->wake, l->wake_fd);
    if (rv) {
        if (l->wake_fd >= 0) {
            close(l->wake_fd);
        }
        CHECK(uv_loop_close(&l->uv) == 0);
        return -rv;
    }
    uv_idle_init(&l->uv, &l->idle);
    uv_prepare_init(&l->uv, &l->before);
    uv_check_init(&l->uv, &l->after);
    uv_unref((uv_handle_t *)&l->before); /* only `wake` keeps the loop alive */
    uv_unref((uv_handle_t *)&l->after);
    CHECK(!uv_poll_start(&l->wake, UV_READABLE, wake_fd_readable) &&
          !uv_prepare_start(&l->before, before_sleep) && !uv_check_start(&l->after, after_sockets));
    l->read_buf = mem_new(LOOP_READ_BYTES);
    return 0;
}

void loop_bind_thread(struct loop *l)
{
    l->owner = pthread_self();
    current = l;
}

static void signal_freed(uv_handle_t *handle)
{
    mem_free(CONTAINER_OF(handle, struct loop_signal, handle));
}

/* Runs all messages, until no thread is posting any more. */
static void loop_drain_all(struct loop *l)
{
    while (run_inbox(l) || atomic_load_explicit(&l->posting, memory_order_acquire) > 0 ||
           atomic_load_explicit(&l->inbox, memory_order_relaxed)) {
        sched_yield();
    }
}

void loop_end(struct loop *l)
{
    loop_check(l);
    loop_drain_all(l);
    CHECK(!l->children);
    CHECK(l->open == 0);
    while (l->signals) {
        struct loop_signal *s = l->signals;
        l->signals = s->next;
        uv_close((uv_handle_t *)&s->handle, signal_freed);
    }
    uv_unref((uv_handle_t *)&l->wake);
    while (uv_run(&l->uv, UV_RUN_DEFAULT)) {
        /* Runs until all closed streams have sent their last bytes. Repeated, because an earlier
         * uv_stop may end a run too soon. */
    }
    loop_drain_all(l);
    CHECK(TAILQ_EMPTY(&l->later));
    uv_close((uv_handle_t *)&l->idle, nullptr);
    uv_close((uv_handle_t *)&l->wake, nullptr);
    uv_close((uv_handle_t *)&l->before, nullptr);
    uv_close((uv_handle_t *)&l->after, nullptr);
    while (uv_run(&l->uv, UV_RUN_DEFAULT)) {
    }
    CHECK(uv_loop_close(&l->uv) == 0);
    close(l->wake_fd);
    current = current == l ? nullptr : current;
    mem_free(l->read_buf);
    mem_free(l->hosts);
}

static void stop_arrived(struct env_msg *msg)
{
    struct loop *l = CONTAINER_OF(msg, struct loop, stop_msg);
    l->stopped = true;
    uv_stop(&l->uv);
}

static void *thread_main(void *arg)
{
    struct loop *l = arg;
    loop_bind_thread(l);
    char name[16]; /* longest name that the kernel allows */
    snprintf(name, sizeof name, "%.15s", l->name);
    pthread_setname_np(pthread_self(), name);
    while (!l->stopped) {
        uv_run(&l->uv, UV_RUN_DEFAULT);
    }
    loop_end(l);
    return nullptr;
}

int loop_spawn(struct env *env, const char *name, struct env **child)
{
    struct loop *parent = loop_of(env);
    loop_check(parent);
    *child = nullptr;
    struct loop *l = mem_new(sizeof *l);
    int error = loop_init(l, env->ops, name, env->level);
    if (error) {
        mem_free(l);
        return err_errno(nullptr, error, "spawn");
    }
    l->parent = parent;
    sigset_t all, before; /* only the main thread gets signals */
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    error = pthread_create(&l->handle, nullptr, thread_main, l);
    pthread_sigmask(SIG_SETMASK, &before, nullptr);
    if (error) {
        struct loop *mine = current;
        loop_bind_thread(l);
        loop_end(l);
        current = mine;
        mem_free(l);
        return err_errno(nullptr, error, "spawn");
    }
    l->next = parent->children;
    parent->children = l;
    *child = &l->env;
    return 0;
}

static void lower_priority(struct env_msg *msg)
{
    /* on Linux this is the priority of the thread */
    int nice = getpriority(PRIO_PROCESS, 0) + BACKGROUND_NICE;
    (void)setpriority(PRIO_PROCESS, 0, nice < NICE_MAX ? nice : NICE_MAX);
    mem_free(msg);
}

void loop_background(struct env *child)
{
    struct env_msg *msg = MEM_NEW(struct env_msg, .run = lower_priority);
    loop_post(child, msg);
}

/* Since Linux 6.12, a waking thread can preempt one with a longer time slice. Its share of the
 * processor stays the same, so no privilege is needed. Older kernels ignore the slice.
 *
 * RESET_ON_FORK keeps the slice from new threads and processes. It would also take a negative nice
 * value from them, so a thread whose scheduling the operator has changed is left alone. */
static void shorten_time_slice(struct env_msg *msg)
{
    constexpr struct duration SLICE_TIME = NANOSECONDS(300000);
    constexpr int RESET_ON_FORK = 1;
    struct { /* struct sched_attr, which glibc declares only since 2.41 */
        uint32_t size, policy;
        uint64_t flags;
        int32_t nice;
        uint32_t priority;
        uint64_t runtime, deadline, period;
    } attr = {.size = sizeof attr,
              .policy = SCHED_OTHER,
              .flags = RESET_ON_FORK,
              .runtime = duration_ns(SLICE_TIME)};
    if (sched_getscheduler(0) == SCHED_OTHER && getpriority(PRIO_PROCESS, 0) == 0) {
        (void)syscall(SYS_sched_setattr, 0, &attr, 0);
    }
    mem_free(msg);
}

void loop_urgent(struct env *env)
{
    loop_post(env, MEM_NEW(struct env_msg, .run = shorten_time_slice));
}

void loop_join(struct env *child)
{
    struct loop *l = loop_of(child);
    CHECK(l->parent);
    loop_check(l->parent);
    l->stop_msg.run = stop_arrived;
    loop_post(child, &l->stop_msg);
    CHECK(pthread_join(l->handle, nullptr) == 0);
    MEM_UNLINK(l->parent->children, l);
    mem_free(l);
}

/* ---- the log's level, on all loops ---- */

struct level_order {
    struct env_msg msg;
    struct env *env;
    enum env_level level;
};

static void apply_level(struct env_msg *msg)
{
    struct level_order *order = CONTAINER_OF(msg, struct level_order, msg);
    env_uv_set_level(order->env, order->level);
    mem_free(order);
}

void env_uv_set_level(struct env *env, enum env_level level)
{
    struct loop *l = loop_of(env);
    loop_check(l);
    env->level = level;
    for (struct loop *child = l->children; child; child = child->next) {
        struct level_order *order = MEM_NEW(struct level_order, .msg.run = apply_level,
                                            .env = &child->env, .level = level);
        loop_post(&child->env, &order->msg);
    }
}
