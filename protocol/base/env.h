/* env.h: the table of functions for everything that is not deterministic: clocks, timers, random
 * numbers, streams, files, and messages between threads.
 *
 * node/uv/ implements the table with libuv and POSIX. The simulator (tests/sim/) implements it with
 * one event heap and one seed. All replication code reaches the outside world only through this
 * table, so a test can repeat a run exactly.
 *
 * An *env* runs callbacks. In production, it is a thread with its event loop. Only that thread may
 * use the timers, streams and listeners of the env. Another thread sends it a message with
 * env_post. env_log, env_random, the clocks and the file functions may also be called with the env
 * of another thread. The callback of a message, a timer, a stream or a listener never runs inside
 * the call that registered it.
 *
 * File calls block. So they are made on envs that were started for them, such as the one that
 * writes the write-ahead log, and when the daemon starts. Exceptions: a serving worker reads binlog
 * files on its own env, and the main loop stores this node's term, its vote and its list of
 * members, which rarely change, and asks how full the disk is. */
#ifndef HOLDFAST_ENV_H
#define HOLDFAST_ENV_H

#include "protocol/base/err.h"
#include "protocol/base/time.h"

#include <stddef.h>
#include <stdint.h>

struct env;
struct env_stream;
struct env_socket;
struct env_listener;
struct env_file;
struct buf;
struct span;

/* ---- messages between envs ---- */

/* A message belongs to its sender until its run() is called on the thread of the destination. From
 * then on it belongs to the receiver, which may free it or post it again. Do not post a message
 * again before its run() was called. Messages from one env to another arrive in order. */
struct env_msg {
    void (*run)(struct env_msg *msg);
    struct env_msg *next; /* link in the queue of messages; only the env uses it */
    const char *from; /* name of the function that posted the message; logged if run() is slow */
};

/* ---- timers ---- */

/* A timer is part of its owner's struct. Open it once, start and stop it at any time, and close it
 * before the owner is freed. No callback comes after env_timer_close. */
struct env_timer {
    struct env *env;
    void (*fired)(struct env_timer *timer);
    void *impl;
    const char *from; /* name of the function that opened the timer; logged if fired() is slow */
};

/* ---- streams ---- */

struct env_addr {
    char host[256]; /* a name, or an address without brackets; a path if is_path is set */
    uint16_t port;
    bool is_path;
};

/* Parses "host:port", "[v6]:port", "/path", or a host without a port, which gets default_port. */
[[nodiscard]] int env_addr_parse(const char *text, uint16_t default_port, struct env_addr *addr,
                                 struct errmsg *em);
bool env_host_is_loopback(const char *host);
/* Writes the address as "host:port", "[v6]:port" or "/path". */
void env_addr_format(const struct env_addr *addr, char *text, size_t size);

struct env_peer {
    char text[300]; /* such as "10.0.0.7:51234" or "unix:uid=0" */
    char host[256]; /* such as "10.0.0.7"; "localhost" for a local socket */
    bool is_local;  /* the connection came over a local socket, and the kernel vouches for `uid` */
    uint32_t uid;   /* user id of the peer's process */
    bool is_child;  /* that process is a child of this one, or in the process group of a child */
};

/* All callbacks run on the stream's env. None follows after closed() or env_stream_close(). The
 * owner must call env_stream_close exactly once, also after closed(), inside or outside a callback.
 * The stream is valid until then. */
struct env_stream_handler {
    /* A stream made by env_connect is now connected, so the owner may write. */
    void (*connected)(void *owner);
    /* n bytes have arrived; n is never 0 */
    void (*readable)(void *owner, const uint8_t *data, size_t n);
    /* The kernel has taken all bytes that the owner has written. Called once after one or more
     * writes, even if the kernel took the bytes at once. May be NULL. */
    void (*drained)(void *owner);
    /* the connection attempt failed, the peer closed the connection (E_CLOSED), or there was an
     * error */
    void (*closed)(void *owner, int code, const char *why);
    /* what these connections are for; logged if a callback takes long; may be NULL */
    const char *name;
};

/* ---- files (blocking) ---- */

constexpr int ENV_READ = 1;
constexpr int ENV_WRITE = 2;
constexpr int ENV_CREATE = 4;
constexpr int ENV_EXCL = 8; /* with ENV_CREATE: E_EXISTS if the file exists */
constexpr int ENV_TRUNC = 16;
/* Each pwrite is on stable storage when it returns (O_DIRECT|O_DSYNC if the file system
 * supports it, else fdatasync). For each pread and pwrite, the address of the data, the offset
 * and the length must be multiples of ENV_BLOCK. With O_DIRECT, reads bypass the page cache. */
constexpr int ENV_DURABLE = 32;
/* If the address of the data, the offset and the length of a pwrite are multiples of ENV_BLOCK,
 * it bypasses the page cache (if the file system supports that). So the data is not copied, and
 * a later sync of any file has less to write. The data is durable only after a sync. */
constexpr int ENV_DIRECT = 64;

constexpr int ENV_BLOCK = 4096; /* bytes */

/* ---- the table ---- */

enum env_level { ENV_ERROR, ENV_WARN, ENV_INFO, ENV_DEBUG };

/* The times for which a thread has run on a processor, and has waited for one. */
struct env_usage {
    struct duration running, waiting;
};

struct env_ops {
    struct instant (*now)(struct env *env);
    struct wall_time (*wall)(struct env *env);
    void (*random)(struct env *env, void *data, size_t n);
    void (*log)(struct env *env, enum env_level level, const char *line);
    /* Logs the line and ends the process (in the simulator: the node) with exit status 1. Never
     * returns. */
    void (*fatal)(struct env *env, const char *line);

    /* the longest recent time in which the env did not check its sockets; may be NULL */
    struct duration (*longest_turn)(struct env *env);
    /* Fills in the usage of the env's thread. False: it is unknown. May be NULL. */
    bool (*usage)(struct env *env, struct env_usage *usage);

    /* Starts a new env, in production with its own thread. The calling env is its parent. */
    int (*spawn)(struct env *env, const char *name, struct env **child);
    /* Called by the parent. The child runs all messages that were posted to it. After them, its
     * streams and timers must be closed. Then its thread ends, and the child is freed. */
    void (*join)(struct env *child);
    void (*post)(struct env *to, struct env_msg *msg);
    /* like post, but does not wake the env; may be NULL, then post is used instead */
    void (*post_lazily)(struct env *to, struct env_msg *msg);
    /* Called by the parent. Gives the child's thread a lower priority. May be NULL. */
    void (*background)(struct env *child);
    /* Asks for a processor soon after each wake-up of the env's thread. May be NULL. */
    void (*urgent)(struct env *env);

    void (*timer_open)(struct env_timer *timer);
    /* The timer fires once, after the delay. If it is running, it starts anew. */
    void (*timer_start)(struct env_timer *timer, struct duration delay);
    void (*timer_stop)(struct env_timer *timer);
    void (*timer_close)(struct env_timer *timer);

    /* returns at once; later, the handler's connected() or closed() is called */
    int (*connect)(struct env *env, const struct env_addr *addr,
                   const struct env_stream_handler *handler, void *owner,
                   struct env_stream **stream);
    /* connect uses this IP address if the name cannot be resolved in time; may be NULL */
    void (*note_host)(struct env *env, const struct env_addr *name, const char *ip);
    /* returns that address, or the last one that has answered; NULL: none; may be NULL */
    const char *(*find_host)(struct env *env, const struct env_addr *name);
    /* calls accepted() for each new connection, which the owner must attach or close */
    int (*listen)(struct env *env, const struct env_addr *addr,
                  void (*accepted)(void *owner, struct env_socket *socket), void *owner,
                  struct env_listener **listener, struct errmsg *em);
    void (*listener_close)(struct env_listener *listener);
    /* Fills in the listener's address, with the port that was really bound. */
    void (*listener_addr)(struct env_listener *listener, struct env_addr *addr);
    /* Makes a stream of an accepted connection. `env` may be another one than the listener's. The
     * socket is used up, even if attach fails. */
    int (*attach)(struct env *env, struct env_socket *socket,
                  const struct env_stream_handler *handler, void *owner,
                  struct env_stream **stream);
    /* closes an accepted connection that was not attached */
    void (*socket_close)(struct env_socket *socket);
    const struct env_peer *(*socket_peer)(struct env_socket *socket);
    /* Sends the bytes in `data`. The stream takes them over, so `data` is empty afterwards. */
    void (*stream_write)(struct env_stream *stream, struct buf *data);
    /* Writes up to SPANS_MAX spans with one system call. Copies only the bytes that the kernel does
     * not take at once. May be NULL. */
    void (*stream_gather)(struct env_stream *stream, const struct span *spans, size_t count);
    /* number of written bytes that the kernel has not taken yet */
    size_t (*stream_pending)(struct env_stream *stream);
    /* while a stream is paused, readable() is not called */
    void (*stream_pause)(struct env_stream *stream, bool paused);
    /* If the process dies with this stream open, the peer gets an error instead of an ordinary end
     * of the data. May be NULL. */
    void (*stream_reset_at_death)(struct env_stream *stream);
    /* Gives a connected stream to another owner, whose handler is called from now on. */
    void (*stream_hand)(struct env_stream *stream, const struct env_stream_handler *handler,
                        void *owner);
    /* Turns an accepted stream back into a socket, which any env can attach. Nothing may be
     * waiting to be written. NULL: that has failed, and the stream is unchanged. May be NULL. */
    struct env_socket *(*stream_detach)(struct env_stream *stream);
    /* Frees the stream; none of its callbacks is called any more. Written bytes are still sent if
     * the peer takes them within a second. */
    void (*stream_close)(struct env_stream *stream);
    /* The same, but it resets the connection, so the peer's next write fails. May be NULL. */
    void (*stream_abort)(struct env_stream *stream);

    int (*open)(struct env *env, const char *path, int flags, struct env_file **file,
                struct errmsg *em);
    /* reads less than n bytes only at the end of the file */
    int (*pread)(struct env_file *file, void *data, size_t n, uint64_t at, size_t *got,
                 struct errmsg *em);
    /* writes all bytes or returns an error */
    int (*pwrite)(struct env_file *file, const void *data, size_t n, uint64_t at,
                  struct errmsg *em);
    /* asks the kernel to read these bytes into its cache now; may be NULL */
    void (*hint)(struct env_file *file, size_t n, uint64_t at);
    /* asks the kernel to begin writing these bytes to the disk, and promises nothing; may be NULL
     */
    void (*write_behind)(struct env_file *file, uint64_t n, uint64_t at);
    /* returns when the file's data and size are on stable storage */
    int (*sync)(struct env_file *file, struct errmsg *em);
    int (*truncate)(struct env_file *file, uint64_t size, struct errmsg *em);
    /* True: the file's path is its only name and no symbolic link, and it is open nowhere else. May
     * be NULL. */
    bool (*is_sole_user)(struct env_file *file);
    int (*size)(struct env_file *file, uint64_t *size, struct errmsg *em);
    void (*close)(struct env_file *file);
    int (*rename)(struct env *env, const char *from, const char *to, struct errmsg *em);
    int (*unlink)(struct env *env, const char *path, struct errmsg *em);
    /* Creates a directory with mode 0700. Returns E_EXISTS if it exists already. */
    int (*mkdir)(struct env *env, const char *path, struct errmsg *em);
    /* returns when the names in the directory are on stable storage */
    int (*sync_dir)(struct env *env, const char *path, struct errmsg *em);
    /* Bytes that are free on the disk of this path, and its size. False: unknown. May be NULL. */
    bool (*room)(struct env *env, const char *path, uint64_t *left, uint64_t *size);
    /* Calls entry() for each name except . and .., in ascending order. */
    int (*list_dir)(struct env *env, const char *path, void (*entry)(void *arg, const char *name),
                    void *arg, struct errmsg *em);
};

struct env {
    const struct env_ops *ops;
    const char *name;
    enum env_level level; /* env_log ignores lines that are less important than this */
    void *impl;
};

/* ---- functions that call the table ---- */

static inline struct instant env_now(struct env *env)
{
    return env->ops->now(env);
}
static inline struct wall_time env_wall(struct env *env)
{
    return env->ops->wall(env);
}
static inline struct duration env_since(struct env *env, struct instant earlier)
{
    return time_diff(env_now(env), earlier);
}
/* Returns the instant at which `delay` will have passed. */
static inline struct instant env_after(struct env *env, struct duration delay)
{
    return time_add(env_now(env), delay);
}
static inline void env_random(struct env *env, void *data, size_t n)
{
    env->ops->random(env, data, n);
}
[[nodiscard]] static inline int env_spawn(struct env *env, const char *name, struct env **child)
{
    return env->ops->spawn(env, name, child);
}
static inline void env_background(struct env *child)
{
    if (child->ops->background) {
        child->ops->background(child);
    }
}
static inline void env_urgent(struct env *env)
{
    if (env->ops->urgent) {
        env->ops->urgent(env);
    }
}
static inline void env_join(struct env *child)
{
    child->ops->join(child);
}
/* The longest time during which the env did not look at its sockets. Covers the
 * last minute or two. 0: not measured. */
static inline struct duration env_longest_turn(struct env *env)
{
    return env->ops->longest_turn ? env->ops->longest_turn(env) : DURATION_ZERO;
}
[[nodiscard]] static inline bool env_usage(struct env *env, struct env_usage *usage)
{
    return env->ops->usage && env->ops->usage(env, usage);
}
static inline void env_post_from(struct env *to, struct env_msg *msg, const char *from)
{
    msg->from = from;
    to->ops->post(to, msg);
}
#define env_post(to, msg) env_post_from(to, msg, __func__)
/* Sets msg->run and posts the message. */
#define env_post_run(to, msg, run_) ((msg)->run = (run_), env_post(to, msg))
/* As env_post_run, but does nothing if the message was posted and has not run yet. For this, the
 * function `run_` must begin with `msg->run = NULL`. */
#define env_post_once(to, msg, run_) ((msg)->run ? (void)0 : env_post_run(to, msg, run_))
/* Posts a message that nobody waits for. It keeps its place among the other messages but does not
 * wake the env; it runs when the env wakes for another reason. */
static inline void env_post_lazily(struct env *to, struct env_msg *msg)
{
    (to->ops->post_lazily ? to->ops->post_lazily : to->ops->post)(to, msg);
}

static inline void env_timer_open_from(struct env *env, struct env_timer *timer,
                                       void (*fired)(struct env_timer *), const char *from)
{
    *timer = (struct env_timer){.env = env, .fired = fired, .from = from};
    env->ops->timer_open(timer);
}
#define env_timer_open(env, timer, fired) env_timer_open_from(env, timer, fired, __func__)
static inline void env_timer_start(struct env_timer *timer, struct duration duration)
{
    timer->env->ops->timer_start(timer, duration);
}
static inline void env_timer_stop(struct env_timer *timer)
{
    timer->env->ops->timer_stop(timer);
}
/* Does nothing if the timer is closed already, or all zeros because it was never opened. */
static inline void env_timer_close(struct env_timer *timer)
{
    if (timer->impl) {
        timer->env->ops->timer_close(timer);
        timer->impl = nullptr;
    }
}

struct env_stream_head {
    struct env *env;
};

static inline void env_note_host(struct env *env, const struct env_addr *name, const char *ip)
{
    if (env->ops->note_host) {
        env->ops->note_host(env, name, ip);
    }
}

static inline const char *env_find_host(struct env *env, const struct env_addr *name)
{
    return env->ops->find_host ? env->ops->find_host(env, name) : nullptr;
}

[[nodiscard]] static inline int env_connect(struct env *env, const struct env_addr *addr,
                                            const struct env_stream_handler *handler, void *owner,
                                            struct env_stream **stream)
{
    return env->ops->connect(env, addr, handler, owner, stream);
}
[[nodiscard]] static inline int env_listen(struct env *env, const struct env_addr *addr,
                                           void (*accepted)(void *, struct env_socket *),
                                           void *owner, struct env_listener **listener,
                                           struct errmsg *em)
{
    return env->ops->listen(env, addr, accepted, owner, listener, em);
}
[[nodiscard]] static inline int env_attach(struct env *env, struct env_socket *socket,
                                           const struct env_stream_handler *handler, void *owner,
                                           struct env_stream **stream)
{
    return env->ops->attach(env, socket, handler, owner, stream);
}
/* Streams, listeners, sockets and files begin with a struct env_stream_head. Through it, the
 * functions below find the table. */
#define ENV_OF(thing) (((struct env_stream_head *)(void *)(thing))->env)
static inline void env_listener_close(struct env_listener *l)
{
    ENV_OF(l)->ops->listener_close(l);
}
static inline void env_listener_addr(struct env_listener *l, struct env_addr *addr)
{
    ENV_OF(l)->ops->listener_addr(l, addr);
}
static inline void env_socket_close(struct env_socket *s)
{
    ENV_OF(s)->ops->socket_close(s);
}
static inline const struct env_peer *env_socket_peer(struct env_socket *s)
{
    return ENV_OF(s)->ops->socket_peer(s);
}
static inline void env_stream_write(struct env_stream *s, struct buf *data)
{
    ENV_OF(s)->ops->stream_write(s, data);
}
static inline bool env_stream_can_gather(struct env_stream *s)
{
    return ENV_OF(s)->ops->stream_gather;
}
static inline void env_stream_gather(struct env_stream *s, const struct span *spans, size_t count)
{
    ENV_OF(s)->ops->stream_gather(s, spans, count);
}
static inline size_t env_stream_pending(struct env_stream *s)
{
    return ENV_OF(s)->ops->stream_pending(s);
}
static inline void env_stream_pause(struct env_stream *s, bool paused)
{
    ENV_OF(s)->ops->stream_pause(s, paused);
}
static inline void env_stream_reset_at_death(struct env_stream *s)
{
    if (ENV_OF(s)->ops->stream_reset_at_death) {
        ENV_OF(s)->ops->stream_reset_at_death(s);
    }
}
static inline void env_stream_set_owner(struct env_stream *s,
                                        const struct env_stream_handler *handler, void *owner)
{
    ENV_OF(s)->ops->stream_hand(s, handler, owner);
}
[[nodiscard]] static inline struct env_socket *env_stream_detach(struct env_stream *s)
{
    return ENV_OF(s)->ops->stream_detach ? ENV_OF(s)->ops->stream_detach(s) : nullptr;
}
static inline void env_stream_close(struct env_stream *s)
{
    ENV_OF(s)->ops->stream_close(s);
}
static inline void env_stream_abort(struct env_stream *s)
{
    (ENV_OF(s)->ops->stream_abort ? ENV_OF(s)->ops->stream_abort : ENV_OF(s)->ops->stream_close)(s);
}

[[nodiscard]] static inline int env_open(struct env *env, const char *path, int flags,
                                         struct env_file **file, struct errmsg *em)
{
    *file = nullptr; /* so that *file is NULL if opening fails */
    return env->ops->open(env, path, flags, file, em);
}
[[nodiscard]] static inline int env_pread(struct env_file *f, void *data, size_t n, uint64_t at,
                                          size_t *got, struct errmsg *em)
{
    return ENV_OF(f)->ops->pread(f, data, n, at, got, em);
}
[[nodiscard]] static inline int env_pwrite(struct env_file *f, const void *data, size_t n,
                                           uint64_t at, struct errmsg *em)
{
    return ENV_OF(f)->ops->pwrite(f, data, n, at, em);
}
[[nodiscard]] static inline bool env_room(struct env *env, const char *path, uint64_t *left,
                                          uint64_t *size)
{
    return env->ops->room && env->ops->room(env, path, left, size);
}
static inline void env_hint(struct env_file *f, size_t n, uint64_t at)
{
    if (ENV_OF(f)->ops->hint) {
        ENV_OF(f)->ops->hint(f, n, at);
    }
}
static inline void env_write_behind(struct env_file *f, uint64_t n, uint64_t at)
{
    if (ENV_OF(f)->ops->write_behind) {
        ENV_OF(f)->ops->write_behind(f, n, at);
    }
}
static inline bool env_is_sole_user(struct env_file *f)
{
    return ENV_OF(f)->ops->is_sole_user && ENV_OF(f)->ops->is_sole_user(f);
}
[[nodiscard]] static inline int env_sync(struct env_file *f, struct errmsg *em)
{
    return ENV_OF(f)->ops->sync(f, em);
}
[[nodiscard]] static inline int env_truncate(struct env_file *f, uint64_t size, struct errmsg *em)
{
    return ENV_OF(f)->ops->truncate(f, size, em);
}
[[nodiscard]] static inline int env_size(struct env_file *f, uint64_t *size, struct errmsg *em)
{
    return ENV_OF(f)->ops->size(f, size, em);
}
static inline void env_close(struct env_file *f) /* NULL is allowed */
{
    if (f) {
        ENV_OF(f)->ops->close(f);
    }
}
/* Declares a file that is closed at the end of its block. */
#define LOCAL_FILE(name) __attribute__((cleanup(env_close_local))) struct env_file *name = nullptr
static inline void env_close_local(struct env_file **f)
{
    env_close(*f);
}
[[nodiscard]] static inline int env_rename(struct env *env, const char *from, const char *to,
                                           struct errmsg *em)
{
    return env->ops->rename(env, from, to, em);
}
[[nodiscard]] static inline int env_unlink(struct env *env, const char *path, struct errmsg *em)
{
    return env->ops->unlink(env, path, em);
}
[[nodiscard]] static inline int env_mkdir(struct env *env, const char *path, struct errmsg *em)
{
    return env->ops->mkdir(env, path, em);
}
[[nodiscard]] static inline int env_sync_dir(struct env *env, const char *path, struct errmsg *em)
{
    return env->ops->sync_dir(env, path, em);
}
[[nodiscard]] static inline int env_list_dir(struct env *env, const char *path,
                                             void (*entry)(void *, const char *), void *arg,
                                             struct errmsg *em)
{
    return env->ops->list_dir(env, path, entry, arg, em);
}

/* Logs one event in one line, with its facts as key=value: env_log(env, ENV_INFO, "source connected
 * host=%s", host). */
void env_log(struct env *env, enum env_level level, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));
[[noreturn]] void env_fatal(struct env *env, const char *fmt, ...)
    __attribute__((format(printf, 2, 3)));

/* ---- functions for whole files ---- */

/* Appends the whole file to `out`. E_TOOBIG: the file does not fit into `out`. */
[[nodiscard]] int env_read_file(struct env *env, const char *path, struct buf *out,
                                struct errmsg *em);
/* Writes a whole file and syncs it, but not its directory: a new file may be missing after a
 * crash. */
[[nodiscard]] int env_write_file(struct env *env, const char *path, const void *data, size_t n,
                                 struct errmsg *em);

/* Replaces the file dir/name. After a crash it has either the old or the new content, complete.
 * Steps: write dir/name.tmp, sync it, rename it, sync the directory. */
[[nodiscard]] int env_replace_file(struct env *env, const char *dir, const char *name,
                                   const void *data, size_t n, struct errmsg *em);

/* Creates a directory and syncs its parent. Does nothing if the directory exists. */
[[nodiscard]] int env_make_dir(struct env *env, const char *parent, const char *name,
                               struct errmsg *em);

#endif
