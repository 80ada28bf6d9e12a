/* env_uv_impl.h: what the files of node/uv share. No other file includes it.
 *
 * Streams, timers and listeners are only used on the thread of their env, because a libuv loop has
 * no lock, and neither has our code. So a callback may free its own object, a write can go to the
 * kernel immediately, and no other thread changes anything in between. In return, other threads
 * can reach an env only by message. The functions check the rule with loop_check, which only
 * compares two thread ids. */
#ifndef HOLDFAST_NODE_UV_ENV_UV_IMPL_H
#define HOLDFAST_NODE_UV_ENV_UV_IMPL_H

#include "node/uv/env_uv.h"
#include "protocol/base/buf.h"
#include "protocol/base/check.h"

#include <pthread.h>
#include <stdatomic.h>
#include <sys/queue.h>
#include <uv.h>

constexpr int LOOP_READ_BYTES = 64 * 1024;
constexpr int LOOP_NAME_BYTES = 32;

/* A task for the next turn of the loop, embedded in its owner. It costs no system call. Call
 * loop_later_cancel before the owner is freed. */
struct loop_later {
    TAILQ_ENTRY(loop_later) link;
    void (*run)(struct loop_later *later);
    uint64_t turn;
    bool queued;
};
TAILQ_HEAD(loop_later_list, loop_later);

struct loop_signal {
    uv_signal_t handle;
    void (*cb)(void *arg, int signum);
    void *arg;
    struct loop_signal *next;
};

/* Measures for how long the main env is busy at a time. */
struct loop_turns {
    struct instant began; /* when this turn began; 0: nothing has run in it yet */
    /* minute: number of the current minute. longest: the longest turn of this minute and of the one
     * before. */
    uint64_t minute;
    struct duration longest[2];
    /* logged_at: time of the last log line about a step (one callback) that took too long.
     * unlogged: number of such steps since then. */
    struct instant logged_at;
    uint64_t unlogged;
};

/* An env with its thread. The parent makes it. After that, only its own thread changes it, unless a
 * comment says otherwise. */
struct loop {
    struct env env;
    char name[LOOP_NAME_BYTES];
    uv_loop_t uv;
    pthread_t owner;  /* the thread that runs it; set by that thread */
    pthread_t handle; /* for joining a child; used by the parent */
    struct loop *parent;
    bool stopped;
    /* `next`: the next child of the same parent; used on the parent's thread */
    struct loop *children, *next;
    size_t open; /* number of timers, streams and listeners that are not closed yet */

    /* messages that wait, newest first; any thread adds some, the loop's thread takes all */
    _Atomic(struct env_msg *) inbox;
    atomic_size_t posting; /* number of threads that are posting: see loop_drain_all */
    /* the loop sleeps, or is about to: a thread that posts must wake it */
    atomic_bool asleep;
    int wake_fd;
    uv_poll_t wake;
    uv_prepare_t before;
    uv_check_t after;
    struct env_msg stop_msg; /* sent by loop_join */

    uv_idle_t idle; /* active while `later` is not empty */
    struct loop_later_list later;
    uint64_t turn;

    struct loop_turns turns;
    struct loop_signal *signals;
    struct known_host *hosts; /* env_uv_connect.c */
    size_t n_hosts;
    uint8_t *read_buf; /* LOOP_READ_BYTES, used by one readable() at a time */
};

static inline struct loop *loop_of(struct env *env)
{
    return env->impl;
}

static inline void loop_check(const struct loop *l)
{
    CHECK(pthread_equal(l->owner, pthread_self()));
}

void loop_later(struct loop *l, struct loop_later *later, void (*run)(struct loop_later *));
void loop_later_cancel(struct loop *l, struct loop_later *later);

/* env_uv_thread.c: loop_step before a callback of other code, and loop_stepped after it, measure
 * how long it takes; `began` is the result of loop_step. */
struct instant loop_step(struct loop *l);
void loop_stepped(struct loop *l, struct instant began, const char *what, const char *whose);
struct duration loop_longest_turn(struct env *env);
[[nodiscard]] bool loop_usage(struct env *env, struct env_usage *usage);

/* env_uv_thread.c */
[[nodiscard]] int loop_spawn(struct env *env, const char *name, struct env **child);
void loop_join(struct env *child);
void loop_post(struct env *to, struct env_msg *msg);
void loop_post_lazily(struct env *to, struct env_msg *msg);
void loop_background(struct env *child);
void loop_urgent(struct env *env);
/* Returns 0 or an errno. */
[[nodiscard]] int loop_init(struct loop *l, const struct env_ops *ops, const char *name,
                            enum env_level level);
/* Makes the calling thread the owner of this loop (see loop_check). */
void loop_bind_thread(struct loop *l);
/* A socket has woken the loop: threads that post need not wake it any more. */
void loop_awake(struct loop *l);
/* call it on the loop's thread; the caller frees the struct */
void loop_end(struct loop *l);

/* env_uv.c */
void timer_open(struct env_timer *timer);
void timer_start(struct env_timer *timer, struct duration delay);
void timer_stop(struct env_timer *timer);
void timer_close(struct env_timer *timer);

/* env_uv_stream.c, env_uv_connect.c */
void known_host_set(struct env *env, const struct env_addr *name, const char *ip);
const char *known_host_get(struct env *env, const struct env_addr *name);
[[nodiscard]] int stream_connect(struct env *env, const struct env_addr *addr,
                                 const struct env_stream_handler *handler, void *owner,
                                 struct env_stream **stream);
[[nodiscard]] int stream_attach(struct env *env, struct env_socket *socket,
                                const struct env_stream_handler *handler, void *owner,
                                struct env_stream **stream);
void stream_write(struct env_stream *stream, struct buf *data);
void stream_gather(struct env_stream *stream, const struct span *spans, size_t count);
size_t stream_pending(struct env_stream *stream);
void stream_pause(struct env_stream *stream, bool paused);
void stream_reset_at_death(struct env_stream *stream);
void stream_abort(struct env_stream *stream);
void stream_hand(struct env_stream *stream, const struct env_stream_handler *handler, void *owner);
[[nodiscard]] struct env_socket *stream_detach(struct env_stream *stream);
void stream_close(struct env_stream *stream);

/* env_uv_listen.c */
[[nodiscard]] int listener_open(struct env *env, const struct env_addr *addr,
                                void (*accepted)(void *owner, struct env_socket *socket),
                                void *owner, struct env_listener **listener, struct errmsg *em);
void listener_close(struct env_listener *listener);
void listener_addr(struct env_listener *listener, struct env_addr *addr);
const struct env_peer *socket_peer(struct env_socket *socket);

/* An accepted connection. It is made on the listener's env and may be given to another one. */
struct env_socket {
    struct env_stream_head head;
    int fd;
    bool is_path;
    struct env_peer peer;
};

/* env_uv_stream.c. socket_tune sets TCP_NODELAY, and the options that notice a dead peer. Errors
 * are ignored: the connection works without them. */
void socket_tune(int fd);
void socket_close(struct env_socket *socket);

/* env_uv_file.c */
[[nodiscard]] int file_open(struct env *env, const char *path, int flags, struct env_file **file,
                            struct errmsg *em);
[[nodiscard]] int file_pread(struct env_file *file, void *data, size_t n, uint64_t at, size_t *got,
                             struct errmsg *em);
[[nodiscard]] int file_pwrite(struct env_file *file, const void *data, size_t n, uint64_t at,
                              struct errmsg *em);
void file_hint(struct env_file *file, size_t n, uint64_t at);
void file_write_behind(struct env_file *file, uint64_t n, uint64_t at);
[[nodiscard]] int file_sync(struct env_file *file, struct errmsg *em);
[[nodiscard]] int file_truncate(struct env_file *file, uint64_t size, struct errmsg *em);
bool file_is_sole_user(struct env_file *file);
[[nodiscard]] int file_size(struct env_file *file, uint64_t *size, struct errmsg *em);
[[nodiscard]] bool file_room(struct env *env, const char *path, uint64_t *left, uint64_t *size);
void file_close(struct env_file *file);
[[nodiscard]] int file_rename(struct env *env, const char *from, const char *to, struct errmsg *em);
[[nodiscard]] int file_unlink(struct env *env, const char *path, struct errmsg *em);
[[nodiscard]] int file_mkdir(struct env *env, const char *path, struct errmsg *em);
[[nodiscard]] int file_sync_dir(struct env *env, const char *path, struct errmsg *em);
[[nodiscard]] int file_list_dir(struct env *env, const char *path,
                                void (*entry)(void *arg, const char *name), void *arg,
                                struct errmsg *em);

/* ---- streams: env_uv_stream.c, env_uv_link.c, env_uv_connect.c ---- */

struct chunk;
STAILQ_HEAD(chunk_list, chunk);

/* A socket in the loop, with the bytes that wait to be sent. It may outlive its stream: after the
 * stream is closed, it may linger (env_uv_link.c). The stream owns the link until then. A link that
 * lingers frees itself. */
struct link {
    union {
        uv_handle_t any;
        uv_stream_t stream;
        uv_tcp_t tcp;
        uv_pipe_t pipe;
    } h;
    uv_timer_t timer; /* time limit of a connect, later of lingering */
    uv_connect_t connect;
    uv_write_t write;
    struct chunk_list flying; /* chunks that libuv is writing (the request `write`) */
    struct chunk_list queue;  /* chunks to write after those in `flying` */
    size_t queued;            /* bytes in `queue` */
    struct loop *loop;
    struct env_stream *stream; /* NULL: the stream has let go of this link */
    int handles;               /* number of handles that libuv has not closed yet */
    bool writing;              /* `write` is under way */
    bool wrote;                /* something was written, so close with link_linger */
    bool resets;               /* see link_reset_at_close */
    bool closing;
    bool eof; /* while lingering: the peer has closed the connection */
};

enum stream_state {
    STREAM_CONNECTING,
    STREAM_OPEN,
    STREAM_FAILING, /* closed() will be called in the next turn */
    STREAM_FAILED,  /* closed() was called */
};

/* Exists from connect or attach to stream_close. */
struct env_stream {
    struct env_stream_head head;
    struct loop *loop;
    const struct env_stream_handler *handler;
    void *owner;
    enum stream_state state;
    bool paused;
    bool want_drained;
    struct link *link;             /* NULL while a name is resolved, and after a failure */
    struct connecting *connecting; /* NULL when connected or failed */
    struct loop_later later;       /* calls drained() or closed() in the next turn */
    int fail_code;
    struct errmsg why;
};

/* env_uv_link.c */
struct link *link_new(struct env_stream *stream, bool is_path);
void link_close(struct link *link); /* closes it at once; the stream gets no more calls from it */
void link_abort(struct link *link); /* the same, but the peer gets a reset */
/* sends the remaining bytes, and closes it when the peer does, or after a second */
void link_linger(struct link *link);
/* Both functions return 0 or an error code of libuv. Bytes that the kernel does not take at once
 * wait in the link's queue. link_write takes the memory of `data` for that; link_gather copies. */
[[nodiscard]] int link_write(struct link *link, struct buf *data);
[[nodiscard]] int link_gather(struct link *link, const struct span *spans, size_t count);
size_t link_pending(const struct link *link);
int link_fd(const struct link *link);
/* Makes the kernel reset the connection when the socket is closed, except by link_close. */
void link_reset_at_close(struct link *link, bool resets);
[[nodiscard]] int link_read(struct link *link, bool on); /* 0 or a code of libuv */

/* env_uv_stream.c: the link and the connect report these events */
void stream_readable(struct env_stream *stream, const uint8_t *data, size_t n);
void stream_drained(struct env_stream *stream);
void stream_connected(struct env_stream *stream);
/* Calls closed(). The stream may be freed afterwards, so the caller must return at once. */
void stream_failed(struct env_stream *stream, int code, const char *why);
void stream_fail_later(struct env_stream *stream, int code); /* the reason is in stream->why */

/* env_uv_connect.c */
[[nodiscard]] int connect_start(struct env_stream *stream, const struct env_addr *addr);
/* ends a connect that is under way, but not the link */
void connect_end(struct env_stream *stream);
void connect_done(struct link *link, int status);

#endif
