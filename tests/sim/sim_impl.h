/* sim_impl.h: private to the simulated world: events.c (the heap), world.c (hosts and processes),
 * log_sim.c (the log), env_sim.c (clocks, posts and timers), files.c, net.c and stream.c (files and
 * streams). */
#ifndef HOLDFAST_SIM_IMPL_H
#define HOLDFAST_SIM_IMPL_H

#include "protocol/base/buf.h"
#include "protocol/base/env.h"
#include "tests/sim/disk.h"
#include "tests/sim/env_sim.h"

#include <setjmp.h>

/* how many log lines are kept for sim_dump, and the size of each */
constexpr int LOG_LINES = 600;
constexpr int LOG_LINE_BYTES = 400;

/* The kind of event; it is a part of the hash. EV_SCRIPT is a call of sim_after. Those from
 * EV_CONNECT on belong to streams, see net.c and stream.c. */
enum event_kind {
    EV_SCRIPT = 1,
    EV_START,
    EV_STOP,
    EV_GONE,
    EV_POST,
    EV_TIMER,
    EV_CONNECT,
    EV_MOVE,
    EV_READ,
    EV_DRAINED,
    EV_CLOSED,
    EV_ACCEPT,
    EV_LINGER,
    EV_PROBE
};

struct sim_env;

struct event {
    /* Events run in the order of `time`, then `due`, then `seq`. If an event has to wait for its
     * env, `time` becomes later, and `due` remains. seq: the events are numbered in the order in
     * which they were made. */
    struct duration time, due;
    uint64_t seq;
    enum event_kind kind;
    struct sim_env *env; /* the env that runs it; NULL: it belongs to no env */
    void (*fn)(void *arg);
    void *arg;
    size_t place; /* index in the heap; SIZE_MAX: it is in the list env->waiting */
    struct event *next;
    bool canceled; /* it was canceled while it was in that list, which frees it later */
};

struct events {
    struct event **heap;
    size_t n, cap;
    uint64_t seq;
    /* events of abandoned processes, kept so that a leak checker finds what they hold */
    struct event *parked;
};

struct event *events_add(struct events *events, struct duration time, enum event_kind kind,
                         struct sim_env *env, void (*fn)(void *), void *arg);
/* puts back an event that was taken from the heap, because its env is busy */
void events_wait(struct events *events, struct event *event);
/* called when the env has run an event: puts its next waiting event into the heap */
void events_next(struct events *events, struct sim_env *env);
void events_park(struct events *events, struct event *event);
/* only for an event that was not taken; frees it */
void events_cancel(struct events *events, struct event *event);
struct event *events_take(struct events *events);
const struct event *events_first(struct events *events);
/* takes the first event of an env; NULL: there is none */
struct event *events_take_for(struct events *events, struct sim_env *env);
void events_drop_for(struct events *events, struct sim_env *env);
void events_free(struct events *events);

/* a fault planned by sim_fail_call */
struct fault {
    uint64_t countdown;
    int code;
    bool forever;
};

struct sim_host {
    struct sim *sim;
    char *name;
    unsigned id;
    bool name_hidden; /* see sim_hide_name */
    struct disk *disk;
    struct sim_process *process;
    unsigned incarnation;
    struct sim_host *machine; /* the host whose paths it uses; usually itself */
    /* it has lost its power and was not started since, so it does not even refuse connections */
    bool off;
    uint32_t uid;
    int64_t wall_us;
    struct duration distance; /* see sim_host_distance */
    struct rng rng;
    struct fault faults[SIM_CALLS];
    struct sim_fault fault;
    struct sim_struck struck;
    char cluster_verdicts[LOG_LINE_BYTES];
    uint64_t room; /* see sim_host_room */
    uint64_t crash_in;
    enum sim_crash crash_kind;
    unsigned slow;
    struct duration disk_delay, disk_hangs_until; /* see sim_delay_disk and sim_hang_disk */
    bool is_disk_steady;
    uint64_t received;
    uint64_t file_calls, loop_file_calls;
    uint16_t next_port;
    uint64_t cut_to;    /* bit i: nothing gets from this host to the one with id i */
    uint64_t narrow_to; /* the same for large packets */
    size_t bytes_per_s; /* see sim_throttle */
};

struct sim_env {
    struct env env; /* must be first: a struct env * is cast to this */
    struct sim_process *process;
    unsigned id;           /* index in process->envs; 0 is the main env */
    struct duration clock; /* the time that it has reached; ahead of the world's while it is busy */
    struct event *held;    /* the event in the heap that waits until this env is free */
    struct event *waiting, *waiting_last; /* the events that wait after `held`, outside the heap */
    bool joined;
    unsigned timers, streams;
    /* When the last message from each env of the process arrives here, at index id + 1. Index 0:
     * messages that the test has posted. */
    struct duration *last_from;
    size_t last_from_n;
    char *name;
};

struct sim_process {
    struct sim *sim;
    struct sim_host *host;
    unsigned incarnation;
    struct disk *disk; /* the disk of the host; a ghost keeps the old one */
    bool started, ghost, stopping, exited, abandoned;
    bool in_start;
    const struct sim_program *program;
    void *arg, *app;
    struct rng rng;   /* the random numbers that the program gets */
    struct rng sched; /* decides how long the program's calls take, and when its messages arrive */
    struct duration now_offset; /* added to its monotonic clock */
    struct sim_env **envs;
    size_t n_envs;
    struct env_file *files; /* the open files */
    struct env_listener *listeners;
    struct env_stream *streams;
    /* The stack of an abandoned process, kept so that a leak checker finds what its callbacks
     * held. */
    void **last_stack;
    struct sim_process *next; /* in the list of all processes */
};

struct sim {
    uint64_t seed;
    struct duration now;
    uint64_t hash, n_events;
    struct events events;
    struct rng rng, net_rng;
    struct sim_host **hosts;
    size_t n_hosts;
    struct sim_process *processes;
    struct sim_env *current;
    jmp_buf *unwind;
    void **base; /* where the stack of the running callback begins */
    struct duration latency_least, latency_most;
    struct duration lookup_delay; /* see sim_delay_lookups */
    bool imitates_tcp;            /* see sim_imitate_tcp */
    char *log;
    size_t log_next, log_count;
    sim_write_seen *write_seen;
    void *write_seen_arg;
    FILE *verbose;
    enum env_level level;
    void (*on_failure)(void *arg, const char *text);
    void *on_failure_arg;
    bool failed, dumping, ending;
    unsigned going; /* calls of gone() that are still to come */
    struct sim *next_dead;
};

extern const struct env_ops sim_env_ops;

/* The present time: the clock of the running env, or the world's if no env runs. */
struct duration sim_time(const struct sim *sim);
void sim_hash_add(struct sim *sim, uint64_t v);
void sim_log_line(struct sim *sim, const struct sim_env *env, enum env_level level,
                  const char *line);

struct sim_env *sim_env_new(struct sim_process *process, const char *name);
void sim_env_free(struct sim_env *env);
void sim_env_run(struct sim *sim, struct event *event); /* runs an event of an env, and frees it */
/* The process becomes a ghost. Its host gets the disk that a crash at `when` leaves. */
void process_die(struct sim_process *process, enum sim_crash kind, struct duration when);
void process_free(struct sim_process *process);

/* files.c */
/* the path of a file that the process has not closed; NULL: none */
const char *files_first_open(const struct sim_process *process);

/* net.c */
void net_process_died(struct sim_process *process, enum sim_crash kind);
/* how many streams, sockets and listeners nobody has closed */
unsigned net_process_open(const struct sim_process *process);
void net_process_free(struct sim_process *process);

/* The functions of the env table. */
const char *sim_find_host(struct env *env, const struct env_addr *name);
int sim_connect(struct env *env, const struct env_addr *addr,
                const struct env_stream_handler *handler, void *owner, struct env_stream **stream);
int sim_listen(struct env *env, const struct env_addr *addr,
               void (*accepted)(void *owner, struct env_socket *socket), void *owner,
               struct env_listener **listener, struct errmsg *em);
void sim_listener_close(struct env_listener *listener);
void sim_listener_addr(struct env_listener *listener, struct env_addr *addr);
int sim_attach(struct env *env, struct env_socket *socket, const struct env_stream_handler *handler,
               void *owner, struct env_stream **stream);
void sim_socket_close(struct env_socket *socket);
const struct env_peer *sim_socket_peer(struct env_socket *socket);
void sim_stream_write(struct env_stream *stream, struct buf *data);
size_t sim_stream_pending(struct env_stream *stream);
void sim_stream_pause(struct env_stream *stream, bool paused);
void sim_stream_hand(struct env_stream *stream, const struct env_stream_handler *handler,
                     void *owner);
struct env_socket *sim_stream_detach(struct env_stream *stream);
void sim_stream_close(struct env_stream *stream);

int sim_open(struct env *env, const char *path, int flags, struct env_file **file,
             struct errmsg *em);
int sim_pread(struct env_file *file, void *data, size_t n, uint64_t at, size_t *got,
              struct errmsg *em);
int sim_pwrite(struct env_file *file, const void *data, size_t n, uint64_t at, struct errmsg *em);
int sim_sync(struct env_file *file, struct errmsg *em);
int sim_truncate(struct env_file *file, uint64_t size, struct errmsg *em);
int sim_size(struct env_file *file, uint64_t *size, struct errmsg *em);
void sim_close(struct env_file *file);
int sim_rename(struct env *env, const char *from, const char *to, struct errmsg *em);
int sim_unlink(struct env *env, const char *path, struct errmsg *em);
int sim_mkdir(struct env *env, const char *path, struct errmsg *em);
int sim_sync_dir(struct env *env, const char *path, struct errmsg *em);
int sim_list_dir(struct env *env, const char *path, void (*entry)(void *arg, const char *name),
                 void *arg, struct errmsg *em);

/* ---- net.c (how streams begin) and stream.c (how bytes flow and how streams end) ---- */

/* Bytes that are on their way to a stream, or that wait until it reads them. */
struct segment {
    struct segment *next;
    struct duration ready;
    size_t n, at;
    uint8_t data[] __attribute__((counted_by(n)));
};

/* One end of a connection. A struct env_socket is the same thing: a connection that was accepted,
 * and not attached yet. */
struct env_stream {
    struct env_stream_head head;
    struct sim_process *process;
    struct sim_env *env;     /* NULL: not attached */
    struct env_stream *next; /* in the list of the process */
    struct env_stream *peer; /* the other end; NULL: it does not exist yet, or is gone */
    const struct env_stream_handler *handler;
    void *owner;
    struct env_peer who;
    struct env_addr to;            /* the target, if this end connects */
    struct env_listener *listener; /* not NULL: accepted() has not been called yet */
    unsigned tries;
    unsigned losses; /* in a row; see sim_imitate_tcp */
    struct buf out;  /* written, and not sent yet */
    struct segment *in, **in_tail;
    size_t in_bytes;
    uint8_t *chunk;           /* the bytes that readable() is looking at */
    struct duration in_ready; /* when the last byte (or the end) arrives */
    bool connected, paused;
    /* The connection has ended, and nothing comes after the bytes in `in`. end_hard: if this end
     * still has bytes to send, it hears of the end before it has read `in`. */
    bool ended, end_hard;
    int end_code;
    const char *end_why;
    bool told;                                            /* closed() was called */
    bool released;                                        /* the owner closed it */
    bool dead;                                            /* will be freed */
    struct event *setup, *move, *read, *drained, *linger; /* pending events */
};

struct env_listener {
    struct env_stream_head head;
    struct sim_process *process;
    struct env_listener *next;
    struct env_addr addr;
    void (*accepted)(void *owner, struct env_socket *socket);
    void *owner;
};

struct env_stream *net_stream_new(struct sim_process *process);
void net_stream_free(struct env_stream *s);
void net_stream_cancel(struct env_stream *s, struct event **event);
bool net_stream_blocked(const struct env_stream *s); /* nothing gets through to its peer */
struct sim_host *net_find_host(struct sim_host *from,
                               const struct env_addr *addr); /* NULL: unknown */
struct duration net_stream_latency(struct env_stream *s);
void net_stream_kick_move(struct env_stream *s);
void net_stream_kick_read(struct env_stream *s);
/* the stream ends at `when`; code and text are for its owner */
void net_stream_end(struct env_stream *s, int code, const char *why, bool hard,
                    struct duration when);
/* ends both sides, the other one after one latency */
void net_stream_reset(struct env_stream *s, int code, const char *why);
void net_stream_bury(struct env_stream *s);

#endif
