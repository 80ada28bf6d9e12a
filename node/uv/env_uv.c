/* env_uv.c: the table of env.h for production, and the main env.
 *
 * Happy path: the program makes the main env, registers its signals, opens what it needs, and runs
 * the loop. The callback of a signal closes everything and stops the loop. Clocks, random numbers
 * and log lines are here, too, and may be used on any thread. The last part has the timers, which
 * belong to the thread of their env.
 *
 * Failure modes: without a clock or random numbers the process exits. A log line that cannot be
 * written immediately is lost; the next line that can be written says how many are missing. */
#include "node/uv/env_uv.h"

#include "node/uv/env_uv_impl.h"
#include "protocol/base/mem.h"
#include "protocol/base/text.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

/* longest log line; a writable pipe takes this much without blocking */
constexpr int LOG_LINE_BYTES = 4096;

static struct instant clock_now(struct env *)
{
    struct timespec t;
    CHECK(clock_gettime(CLOCK_MONOTONIC, &t) == 0);
    return instant_from_ns((uint64_t)t.tv_sec * 1000000000 + (uint64_t)t.tv_nsec);
}

static struct wall_time clock_wall(struct env *)
{
    struct timespec t;
    CHECK(clock_gettime(CLOCK_REALTIME, &t) == 0);
    return wall_time_from_us((uint64_t)t.tv_sec * 1000000 + (uint64_t)t.tv_nsec / 1000);
}

static void random_bytes(struct env *, void *data, size_t n)
{
    uint8_t *to = data;
    while (n > 0) {
        ssize_t got = getrandom(to, n, 0);
        CHECK(got > 0 || (got < 0 && errno == EINTR));
        if (got > 0) {
            to += got;
            n -= (size_t)got;
        }
    }
}

static pthread_mutex_t log_lock = PTHREAD_MUTEX_INITIALIZER;
static unsigned long log_lost; /* number of lost lines */

/* Writes only if that does not block: the program that reads standard error may have stopped, and
 * no commit may wait for it. The descriptor itself stays blocking, because other processes may
 * share it. */
[[nodiscard]] static bool write_without_blocking(const char *text, size_t n)
{
    struct pollfd out = {.fd = STDERR_FILENO, .events = POLLOUT};
    ssize_t rv;
    while ((rv = send(STDERR_FILENO, text, n, MSG_DONTWAIT | MSG_NOSIGNAL)) < 0 && errno == EINTR) {
    }
    if (rv < 0 && errno == ENOTSOCK && poll(&out, 1, 0) == 1 && out.revents & POLLOUT) {
        while ((rv = write(STDERR_FILENO, text, n)) < 0 && errno == EINTR) {
        }
    }
    return rv >= 0;
}

static void write_log_line(const char *text, size_t n)
{
    char lost[80];
    pthread_mutex_lock(&log_lock);
    int length = snprintf(lost, sizeof lost, "(%lu log lines lost: stderr was not read in time)\n",
                          log_lost);
    if (log_lost && write_without_blocking(lost, (size_t)length)) {
        log_lost = 0;
    }
    log_lost += log_lost || !write_without_blocking(text, n);
    pthread_mutex_unlock(&log_lock);
}

static bool logs_to_journal;

/* The journal adds its own timestamp. A program that inherits the variable may have another
 * standard error, so systemd puts the device and the inode of the stream into it. */
static void detect_journal(void)
{
    const char *stream = getenv("JOURNAL_STREAM");
    char ours[48];
    struct stat st;
    if (stream && !fstat(STDERR_FILENO, &st)) {
        snprintf(ours, sizeof ours, "%llu:%llu", (unsigned long long)st.st_dev,
                 (unsigned long long)st.st_ino);
        logs_to_journal = !strcmp(stream, ours);
    }
}

/* Writes the line with one system call, so that lines of several threads do not mix. Control
 * characters become spaces, so that a peer cannot forge a log line. */
static void log_line(struct env *env, enum env_level level, const char *line)
{
    static const char *const names[] = {"ERROR", "WARN ", "INFO ", "DEBUG"};
    char out[LOG_LINE_BYTES];
    struct wall_time wall = clock_wall(env);
    time_t seconds = (time_t)(wall_time_s(wall));
    struct tm tm;
    gmtime_r(&seconds, &tm);
    int n = snprintf(out, sizeof out - 1, "%04d-%02d-%02dT%02d:%02d:%02d.%03uZ %s %s: %s",
                     tm.tm_year + 1900, tm.tm_mon + 1, tm.tm_mday, tm.tm_hour, tm.tm_min, tm.tm_sec,
                     (unsigned)(wall_time_ms(wall) % 1000), names[level], env->name, line);
    size_t len = n < 0 ? 0 : (size_t)n;
    if (len > sizeof out - 2) {
        len = sizeof out - 2;
    }
    for (size_t i = 0; (i += text_printable_length(out + i, len - i)) < len;) {
        out[i] = ' ';
    }
    out[len++] = '\n';
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, detect_journal);
    size_t skipped = logs_to_journal ? strcspn(out, " ") + 1 : 0;
    write_log_line(out + skipped, len - skipped);
}

static void fatal_line(struct env *env, const char *line)
{
    log_line(env, ENV_ERROR, line);
    fflush(stdout);
    _exit(1);
}

static const struct env_ops env_uv_ops = {
    .now = clock_now,
    .wall = clock_wall,
    .random = random_bytes,
    .log = log_line,
    .fatal = fatal_line,
    .longest_turn = loop_longest_turn,
    .usage = loop_usage,
    .spawn = loop_spawn,
    .join = loop_join,
    .post = loop_post,
    .post_lazily = loop_post_lazily,
    .background = loop_background,
    .urgent = loop_urgent,
    .timer_open = timer_open,
    .timer_start = timer_start,
    .timer_stop = timer_stop,
    .timer_close = timer_close,
    .connect = stream_connect,
    .note_host = known_host_set,
    .find_host = known_host_get,
    .listen = listener_open,
    .listener_close = listener_close,
    .listener_addr = listener_addr,
    .attach = stream_attach,
    .socket_close = socket_close,
    .socket_peer = socket_peer,
    .stream_write = stream_write,
    .stream_gather = stream_gather,
    .stream_pending = stream_pending,
    .stream_pause = stream_pause,
    .stream_reset_at_death = stream_reset_at_death,
    .stream_abort = stream_abort,
    .stream_hand = stream_hand,
    .stream_detach = stream_detach,
    .stream_close = stream_close,
    .open = file_open,
    .pread = file_pread,
    .pwrite = file_pwrite,
    .hint = file_hint,
    .write_behind = file_write_behind,
    .sync = file_sync,
    .truncate = file_truncate,
    .is_sole_user = file_is_sole_user,
    .size = file_size,
    .close = file_close,
    .rename = file_rename,
    .unlink = file_unlink,
    .mkdir = file_mkdir,
    .sync_dir = file_sync_dir,
    .room = file_room,
    .list_dir = file_list_dir,
};

/* ---- the main env ---- */

struct env *env_uv_main(enum env_level level)
{
    /* a closed connection is an error of its stream and must not end the process */
    signal(SIGPIPE, SIG_IGN);
    struct loop *l = mem_new(sizeof *l);
    int error = loop_init(l, &env_uv_ops, "main", level);
    if (error) {
        mem_free(l);
        errno = error;
        return nullptr;
    }
    loop_bind_thread(l);
    return &l->env;
}

void env_uv_run(struct env *env)
{
    struct loop *l = loop_of(env);
    loop_check(l);
    while (!l->stopped) {
        uv_run(&l->uv, UV_RUN_DEFAULT);
    }
    l->stopped = false;
}

void env_uv_stop(struct env *env)
{
    struct loop *l = loop_of(env);
    loop_check(l);
    l->stopped = true;
    uv_stop(&l->uv);
}

void env_uv_free(struct env *env)
{
    struct loop *l = loop_of(env);
    CHECK(!l->parent);
    loop_end(l);
    mem_free(l);
}

static void signal_arrived(uv_signal_t *handle, int signum)
{
    struct loop_signal *s = CONTAINER_OF(handle, struct loop_signal, handle);
    s->cb(s->arg, signum);
}

int env_uv_signal(struct env *env, int signum, void (*cb)(void *arg, int signum), void *arg)
{
    struct loop *l = loop_of(env);
    loop_check(l);
    struct loop_signal *s = MEM_NEW(struct loop_signal, .cb = cb, .arg = arg);
    if (uv_signal_init(&l->uv, &s->handle)) {
        mem_free(s);
        return E_NOMEM;
    }
    s->next = l->signals; /* loop_end closes it, also if it cannot be started */
    l->signals = s;
    int rv = uv_signal_start(&s->handle, signal_arrived, signum);
    return rv ? err_errno(nullptr, -rv, "signal") : 0;
}

/* ---- timers ---- */

/* libuv counts milliseconds from a time that it reads once in each turn. A timer must never fire
 * too early, so its time is computed from the real clock and rounded up. It may fire one or two
 * milliseconds late, and later if the loop is busy.
 *
 * The uv_timer_t exists until libuv has closed it, after timer_close. If its callback still runs,
 * it finds no owner. Nothing here can fail. */

struct timer_impl {
    uv_timer_t handle;
    struct env_timer *timer; /* NULL after timer_close */
};

static struct loop *timer_loop(const struct env_timer *timer)
{
    struct loop *l = loop_of(timer->env);
    CHECK(timer->impl);
    loop_check(l);
    return l;
}

void timer_open(struct env_timer *timer)
{
    struct loop *l = loop_of(timer->env);
    loop_check(l);
    struct timer_impl *t = MEM_NEW(struct timer_impl, .timer = timer);
    uv_timer_init(&l->uv, &t->handle); /* cannot fail */
    timer->impl = t;
    l->open++;
}

static void timer_handle_fired(uv_timer_t *handle)
{
    struct timer_impl *t = CONTAINER_OF(handle, struct timer_impl, handle);
    if (t->timer) {
        struct loop *l = loop_of(t->timer->env);
        const char *from = t->timer->from;
        struct instant began = loop_step(l);
        t->timer->fired(t->timer);
        loop_stepped(l, began, "a timer of", from);
    }
}

void timer_start(struct env_timer *timer, struct duration delay)
{
    struct loop *l = timer_loop(timer);
    struct timer_impl *t = timer->impl;
    /* The limit is so far in the future that the timer never fires, and the sum cannot overflow. */
    struct instant due = env_after(timer->env, time_min(delay, duration_div(DURATION_MAX, 2)));
    uint64_t due_ms = instant_ms(time_add(due, NANOSECONDS(999999)));
    uv_timer_start(&t->handle, timer_handle_fired, due_ms - uv_now(&l->uv), 0);
}

void timer_stop(struct env_timer *timer)
{
    timer_loop(timer);
    struct timer_impl *t = timer->impl;
    uv_timer_stop(&t->handle);
}

static void timer_freed(uv_handle_t *handle)
{
    mem_free(CONTAINER_OF(handle, struct timer_impl, handle));
}

void timer_close(struct env_timer *timer)
{
    struct loop *l = timer_loop(timer);
    struct timer_impl *t = timer->impl;
    t->timer = nullptr;
    l->open--;
    timer->impl = nullptr;
    uv_close((uv_handle_t *)&t->handle, timer_freed);
}
