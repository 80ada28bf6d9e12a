/* program.c: stacks, waits and sockets for programs that block; see program.h. */
#include "tests/sim/service/program.h"

#include "protocol/base/buf.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "tools/common/client/task.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <ucontext.h>
#include <unistd.h>

constexpr int STACK_BYTES = 1 << 20;
constexpr int BYTES_MAX = 64 << 20;
constexpr int VARIABLES_MAX = 8;
/* real descriptors are smaller */
constexpr int FIRST_FD = 1000000;
constexpr int SOCKETS_MAX = 4096;

struct task {
    struct program *program;
    struct task *next;
    void (*work)(void *arg);
    void *arg, *stack;
    ucontext_t context;
    struct env_timer wake;
    struct task *joiner;
    bool is_cancelled, has_ended;
    bool is_due; /* it was woken while its program was frozen */
};

struct program {
    struct env *env;
    const char *name;
    struct task *main, *tasks;
    char *variables[VARIABLES_MAX];
    void (*on_send)(void *arg, uint32_t ip);
    bool is_frozen, has_ended;
};

struct socket {
    struct program *program;
    struct env_stream *stream;
    struct task *waiter;
    struct buf input;
    uint32_t ip;
    bool is_connected;
    int error; /* an errno; -1: the peer has closed the connection */
};

static struct task *current; /* NULL: the simulator itself is running */
static ucontext_t simulator;
static struct socket *sockets[SOCKETS_MAX];
static struct sim *world;
static enum name_servers name_servers;

/* ---- tasks ---- */

static void task_enter(void)
{
    current->work(current->arg);
    current->has_ended = true;
}

static void task_free_stack(struct task *t)
{
    env_timer_close(&t->wake);
    if (t->stack) {
        munmap(t->stack, STACK_BYTES);
    }
    t->stack = nullptr;
}

static void task_continue(struct task *t)
{
    CHECK(!current);
    env_timer_stop(&t->wake);
    t->is_due = t->program->is_frozen;
    if (t->is_due) {
        return;
    }
    current = t;
    swapcontext(&simulator, &t->context);
    current = nullptr;
    if (t->has_ended && t == t->program->main) {
        program_kill(t->program);
    } else if (t->has_ended) {
        task_free_stack(t);
        if (t->joiner) {
            env_timer_start(&t->joiner->wake, DURATION_ZERO);
        }
    }
}

static void task_woken(struct env_timer *timer)
{
    task_continue(CONTAINER_OF(timer, struct task, wake));
}

static void task_pause(struct duration duration)
{
    env_timer_start(&current->wake, duration);
    swapcontext(&current->context, &simulator);
}

static struct task *task_new(struct program *p, void (*work)(void *), void *arg)
{
    struct task *t = MEM_NEW(struct task, .program = p, .next = p->tasks, .work = work, .arg = arg);
    p->tasks = t;
    t->stack = mmap(nullptr, STACK_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1,
                    0);
    CHECK(t->stack != MAP_FAILED && !getcontext(&t->context));
    t->context.uc_stack = (stack_t){.ss_sp = t->stack, .ss_size = STACK_BYTES};
    t->context.uc_link = &simulator;
    makecontext(&t->context, task_enter, 0);
    env_timer_open(p->env, &t->wake, task_woken);
    return t;
}

WRAP(struct task *, task_start, void (*work)(void *), void *arg)
{
    struct task *t = task_new(current->program, work, arg);
    env_timer_start(&t->wake, DURATION_ZERO);
    return t;
}

WRAP(bool, task_has_ended, const struct task *t)
{
    return t->has_ended;
}

WRAP(void, task_cancel, struct task *t)
{
    t->is_cancelled = true;
    if (!t->has_ended) {
        env_timer_start(&t->wake, DURATION_ZERO);
    }
}

WRAP(bool, task_is_cancelled, void)
{
    return current->is_cancelled;
}

WRAP(void, task_join, struct task *t)
{
    for (t->joiner = current; !t->has_ended;) {
        task_pause(SECONDS(1));
    }
}

/* ---- sockets ---- */

static struct socket *socket_of(int fd)
{
    CHECK(fd >= FIRST_FD && sockets[fd - FIRST_FD]);
    return sockets[fd - FIRST_FD];
}

static void socket_free(size_t i)
{
    if (sockets[i]->stream) {
        env_stream_close(sockets[i]->stream);
    }
    buf_free(&sockets[i]->input);
    mem_free(sockets[i]);
    sockets[i] = nullptr;
}

static void socket_wake(struct socket *s)
{
    if (s->waiter) {
        task_continue(s->waiter);
    }
}

static void socket_connected(void *owner)
{
    struct socket *s = owner;
    s->is_connected = true;
    socket_wake(s);
}

static void socket_readable(void *owner, const uint8_t *data, size_t n)
{
    struct socket *s = owner;
    buf_bytes(&s->input, data, n);
    socket_wake(s);
}

static void socket_closed(void *owner, int code, const char *)
{
    struct socket *s = owner;
    s->error = code == E_CLOSED    ? -1
               : code == E_REFUSED ? ECONNREFUSED
               : code == E_TIMEOUT ? ETIMEDOUT
                                   : ECONNRESET;
    socket_wake(s);
}

static bool socket_has_event(const struct socket *s, short events)
{
    return s && (s->error || (events == POLLOUT ? s->is_connected : s->input.len));
}

WRAP(int, task_poll, int fd, short events, int ms)
{
    struct socket *s = fd < 0 ? nullptr : socket_of(fd);
    struct env *env = current->program->env;
    struct instant end = env_after(env, MILLISECONDS(ms));
    /* Time passes even in a cancelled task, so that a loop without an exit shows as a delay. */
    for (bool is_over = !ms; !is_over && !socket_has_event(s, events);) {
        if (s) {
            s->waiter = current;
        }
        task_pause(current->is_cancelled ? DURATION_ZERO : time_diff(end, env_now(env)));
        if (s) {
            s->waiter = nullptr;
        }
        is_over = current->is_cancelled || time_ge(env_now(env), end);
    }
    return socket_has_event(s, events);
}

WRAP(char *, getenv, const char *name)
{
    size_t n = strlen(name);
    for (char **at = current ? current->program->variables : nullptr; at && *at; at++) {
        if (!strncmp(*at, name, n) && (*at)[n] == '=') {
            return *at + n + 1;
        }
    }
    return __real_getenv(name);
}

struct host_address {
    struct sockaddr_in in;
    struct addrinfo info;
};

/* There are two name servers, and the resolver asks each of them twice. */
WRAP(int, getaddrinfo, const char *host, const char *port, const struct addrinfo *,
     struct addrinfo **list)
{
    struct duration timeout = __wrap_getenv("RES_OPTIONS") ? SECONDS(1) : SECONDS(5);
    enum name_servers state = inet_addr(host) == INADDR_NONE ? name_servers : NAMES_ANSWER;
    uint32_t ip = sim_find_ip(world, host);
    if (state != NAMES_ANSWER) {
        task_pause(state == NAMES_ARE_SILENT ? duration_mul(timeout, 4) : timeout);
    }
    if (state == NAMES_ARE_SILENT || !ip) {
        return ip ? EAI_AGAIN : EAI_NONAME;
    }
    struct host_address *a = mem_new(sizeof *a);
    a->in =
        (struct sockaddr_in){.sin_family = AF_INET,
                             .sin_port = htons((uint16_t)strtoul(port ? port : "0", nullptr, 10)),
                             .sin_addr.s_addr = htonl(ip)};
    a->info = (struct addrinfo){
        .ai_family = AF_INET, .ai_addr = (struct sockaddr *)&a->in, .ai_addrlen = sizeof a->in};
    *list = &a->info;
    return 0;
}

WRAP(void, freeaddrinfo, struct addrinfo *list)
{
    mem_free(list->ai_addr);
}

WRAP(int, socket, int, int, int)
{
    for (int i = 0; i < SOCKETS_MAX; i++) {
        if (!sockets[i]) {
            sockets[i] = MEM_NEW(struct socket, .program = current->program,
                                 .input.max = BYTES_MAX);
            return FIRST_FD + i;
        }
    }
    errno = EMFILE;
    return -1;
}

WRAP(int, connect, int fd, const struct sockaddr *to, socklen_t)
{
    static const struct env_stream_handler handler = {
        .connected = socket_connected, .readable = socket_readable, .closed = socket_closed};
    struct socket *s = socket_of(fd);
    struct env_addr addr = {.is_path = true};
    if (to->sa_family == AF_UNIX) {
        snprintf(addr.host, sizeof addr.host, "%s",
                 ((const struct sockaddr_un *)(const void *)to)->sun_path);
    } else {
        const struct sockaddr_in *in = (const void *)to;
        addr = (struct env_addr){.port = ntohs(in->sin_port)};
        inet_ntop(AF_INET, &in->sin_addr, addr.host, sizeof addr.host);
        s->ip = ntohl(in->sin_addr.s_addr);
    }
    CHECK(!env_connect(s->program->env, &addr, &handler, s, &s->stream));
    errno = EINPROGRESS;
    return -1;
}

WRAP(int, getsockopt, int fd, int level, int name, void *value, socklen_t *n)
{
    CHECK(level == SOL_SOCKET && name == SO_ERROR && *n == sizeof(int));
    *(int *)value = socket_of(fd)->is_connected ? 0 : socket_of(fd)->error;
    return 0;
}

WRAP(int, setsockopt, int, int, int, const void *, socklen_t)
{
    return 0;
}

WRAP(ssize_t, send, int fd, const void *data, size_t n, int)
{
    struct socket *s = socket_of(fd);
    LOCAL_BUF(bytes, BYTES_MAX);
    if (s->program->on_send) {
        s->program->on_send(s->program->main->arg, s->ip);
    }
    if (s->program->is_frozen) {
        task_pause(DURATION_ZERO);
    }
    if (s->error) {
        errno = EPIPE;
        return -1;
    }
    buf_bytes(&bytes, data, n);
    env_stream_write(s->stream, &bytes);
    return (ssize_t)n;
}

WRAP(ssize_t, recv, int fd, void *data, size_t n, int)
{
    struct socket *s = socket_of(fd);
    if (!s->input.len) {
        errno = s->error > 0 ? s->error : EAGAIN;
        return s->error < 0 ? 0 : -1;
    }
    n = n < s->input.len ? n : s->input.len;
    memcpy(data, s->input.data, n);
    buf_consume(&s->input, n);
    return (ssize_t)n;
}

WRAP(int, close, int fd)
{
    if (fd < FIRST_FD) {
        return __real_close(fd);
    }
    socket_free((size_t)(fd - FIRST_FD));
    return 0;
}

/* ---- time, random numbers and output ---- */

WRAP(int, clock_gettime, clockid_t clock, struct timespec *now)
{
    if (!current) {
        return __real_clock_gettime(clock, now);
    }
    struct env *env = current->program->env;
    uint64_t ns = clock == CLOCK_REALTIME ? wall_time_us(env_wall(env)) * 1000
                                          : instant_ns(env_now(env));
    *now = (struct timespec){(time_t)(ns / 1000000000), (long)(ns % 1000000000)};
    return 0;
}

WRAP(int, usleep, useconds_t us)
{
    task_pause(MICROSECONDS(us));
    return 0;
}

WRAP(ssize_t, getrandom, void *data, size_t n, unsigned)
{
    env_random(current->program->env, data, n);
    return (ssize_t)n;
}

WRAP(int, out_print, int, const struct buf *text, struct errmsg *)
{
    const struct program *p = current->program;
    if (p->name && text->len > 1) {
        env_log(p->env, ENV_INFO, "%s: %.*s", p->name, (int)text->len - 1, text->data);
    }
    return 0;
}

WRAP(void, progress_show, uint64_t, uint64_t, const char *, ...)
{
}

/* ---- programs ---- */

struct program *program_start(struct env *env, const char *name, void (*main)(void *), void *arg)
{
    constexpr struct duration LOAD_TIME = MILLISECONDS(10);
    struct program *p = MEM_NEW(struct program, .env = env, .name = name);
    p->main = task_new(p, main, arg);
    env_timer_start(&p->main->wake, LOAD_TIME);
    return p;
}

void program_use_names(struct sim *sim, enum name_servers state)
{
    world = sim;
    name_servers = state;
}

void program_add_variable(struct program *p, const char *assignment)
{
    size_t i = 0;
    while (p->variables[i]) {
        CHECK(++i < VARIABLES_MAX - 1);
    }
    p->variables[i] = mem_str(assignment);
}

void program_watch(struct program *p, void (*on_send)(void *arg, uint32_t ip))
{
    p->on_send = on_send;
}

void program_freeze(struct program *p, bool freezes)
{
    p->is_frozen = freezes;
    for (struct task *t = p->tasks; t && !freezes && !p->has_ended; t = t->next) {
        if (t->is_due) {
            env_timer_start(&t->wake, DURATION_ZERO);
        }
    }
}

bool program_has_ended(const struct program *p)
{
    return p->has_ended;
}

void program_kill(struct program *p)
{
    CHECK(!current);
    p->has_ended = true;
    for (struct task *t = p->tasks; t; t = t->next) {
        task_free_stack(t);
    }
    for (size_t i = 0; i < SOCKETS_MAX; i++) {
        if (sockets[i] && sockets[i]->program == p) {
            socket_free(i);
        }
    }
}
