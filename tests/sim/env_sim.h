/* env_sim.h: a world of simulated hosts in one thread. It has one heap of events, one seed, and
 * virtual time only.
 *
 * A *host* has a name, a disk that survives crashes, and at most one living *process*. A process
 * runs a *program*. Its threads are called *envs* (protocol/base/env.h), and the simulator
 * implements their table of functions. start() is called on the main env, which may spawn more. A
 * posted message arrives after a short random time, and each env handles one message after the
 * other. A file call is done immediately on the simulated disk. It makes its env busy for as long
 * as a real call would take, so everything that follows on this env is delayed.
 *
 * Death of a process: sim_crash ends a process at any moment, even inside one of its file calls
 * (sim_crash_after). The host gets the disk that the crash has left (tests/sim/disk.h), and the
 * streams are cut. The old process does not notice its own death. It becomes a *ghost*: it runs on
 * with the old disk and without a network, until its stop() has freed its memory. Nobody sees what
 * a ghost does. env_fatal ends a process, too, but it must not return to the program. So nothing of
 * this process runs any more: it is *abandoned*, and its memory is never freed.
 *
 * Every run can be repeated exactly. Nothing depends on addresses, real clocks or the order of
 * allocations. sim_hash is a checksum of all events, so it shows whether two runs were the same.
 * All functions are called on the one thread, between steps or inside callbacks. */
#ifndef HOLDFAST_SIM_ENV_SIM_H
#define HOLDFAST_SIM_ENV_SIM_H

#include "protocol/base/env.h"
#include "tests/sim/rng.h"

#include <stdio.h>

struct sim;
struct sim_host;
struct sim_process;
struct disk;

/* ---- the world ---- */

struct sim *sim_new(uint64_t seed);
void sim_free(struct sim *sim); /* ends all processes and ghosts, and frees what can be freed */

uint64_t sim_seed(const struct sim *sim);
struct duration sim_now(const struct sim *sim); /* the time since the beginning of the world */
uint64_t sim_hash(const struct sim *sim);
uint64_t sim_events(const struct sim *sim);
struct rng *sim_rng(struct sim *sim); /* for the test that drives the world */

bool sim_step(struct sim *sim); /* takes the next event; false: there is none */
void sim_run(struct sim *sim, struct duration duration);
/* Runs events until done(arg) is true. done() is called before the first event and after each one.
 * Returns false if it was not true within `duration`. */
bool sim_run_until(struct sim *sim, bool (*done)(void *arg), void *arg, struct duration duration);

/* Calls fn(arg) once after `duration`. The call belongs to the test and not to a process. It cannot
 * be canceled. */
void sim_after(struct sim *sim, struct duration duration, void (*fn)(void *arg), void *arg);

/* ---- log and failure ---- */

/* prints each log line immediately; NULL: the last lines are only kept for sim_dump */
void sim_verbose(struct sim *sim, FILE *to);
/* for processes that start from now on; ENV_INFO at first */
void sim_log_level(struct sim *sim, enum env_level level);
/* writes a line of the test to the log */
void sim_note(struct sim *sim, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
void sim_dump(struct sim *sim, FILE *to); /* prints the last log lines, the seed and the hash */

/* sim_fail reports that a property does not hold. It prints the text and sim_dump on standard
 * error, and exits with status 1. If sim_on_failure has set a handler, the handler is called
 * instead. If the handler returns, the world continues, and sim_failed is true. */
void sim_on_failure(struct sim *sim, void (*failed)(void *arg, const char *text), void *arg);
void sim_fail(struct sim *sim, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
bool sim_failed(const struct sim *sim);

/* If a CHECK, a sanitizer or a signal ends this program, it prints sim_dump first. This works for
 * one world at a time; NULL switches it off. */
void sim_catch_abort(struct sim *sim);

/* ---- hosts and processes ---- */

struct sim_host *sim_host_new(struct sim *sim, const char *name); /* owned by the world */
const char *sim_host_name(const struct sim_host *host);
struct sim *sim_host_sim(struct sim_host *host);
struct sim_process *sim_host_process(struct sim_host *host); /* NULL: no process runs there */
/* the present disk; each crash replaces it */
struct disk *sim_host_disk(struct sim_host *host);
/* the uid that peers on local sockets see; 0 at first */
void sim_host_uid(struct sim_host *host, uint32_t uid);
/* Puts the process of `host` on the same machine as that of `machine`: its connections to socket
 * paths and to "localhost" reach the process of `machine`, and no sim_cut is between them. Each
 * host keeps its own disk. Used for the clients of operators. */
void sim_host_beside(struct sim_host *host, struct sim_host *machine);
/* Sets how many bytes env_room reports as free, on a disk of 100 GB. 0: env_room does not know.
 * Writes succeed in any case. */
void sim_host_room(struct sim_host *host, uint64_t left);
/* sets by how much the wall clocks of its processes are wrong */
void sim_host_wall(struct sim_host *host, int64_t us);

/* sim_keep_image returns a copy of the present disk. sim_set_back replaces the disk by such a copy,
 * and frees the old one. No process may run on the host. */
struct disk;
struct disk *sim_keep_image(struct sim_host *host, struct rng *rng);
void sim_set_back(struct sim_host *host, struct disk *image);
/* puts a new, empty disk in place; no process may run there */
void sim_wipe(struct sim_host *host);
/* Appends the whole content of a file, as a program would read it now. */
int sim_host_read(struct sim_host *host, const char *path, struct buf *out);
/* Does the same from offset `from` on. *size: the size of the whole file. sparse: zeros or
 * repeated pages at the end may be left out. */
int sim_host_read_part(struct sim_host *host, const char *path, uint64_t from, bool sparse,
                       struct buf *out, uint64_t *size);

/* The program of a process. All functions get the `arg` of sim_start. */
struct sim_program {
    /* called on the main env */
    void (*start)(struct sim_process *process, struct env *env, void *arg);
    /* Called on the main env, also for ghosts, but not if start() has not run. Frees everything,
     * then calls sim_exit. */
    void (*stop)(struct sim_process *process, void *arg);
    /* Called when the process has left its host. crashed: it did not end by sim_exit. May start a
     * new process. May be NULL. */
    void (*gone)(struct sim_host *host, bool crashed, void *arg);
};

/* No process may run there. start() is called a moment later, and not inside this call. */
void sim_start(struct sim_host *host, const struct sim_program *program, void *arg);
/* asks the process to end; stop() is called later, unless start() has not run yet */
void sim_stop(struct sim_host *host);

/* Called by a program to end its process. Before that, it must have closed its streams, timers,
 * files and listeners, and joined its spawned envs. Otherwise the run fails. */
void sim_exit(struct sim_process *process);

void sim_process_set(struct sim_process *process, void *app); /* a pointer for the program itself */
void *sim_process_get(const struct sim_process *process);
struct sim_host *sim_process_host(struct sim_process *process);
bool sim_process_is_ghost(const struct sim_process *process);
struct env *sim_process_env(struct sim_process *process);
struct duration sim_env_clock(const struct env *env); /* ahead of sim_now while the env is busy */

/* ---- death of a process ---- */

enum sim_crash {
    /* Only the process dies. Its writes are in the page cache and stay. Peers see the end of their
     * streams after one latency. */
    SIM_KILL,
    /* The machine loses its power. Unsynced writes are lost, torn or reordered. Peers may notice it
     * late. */
    SIM_POWER
};

/* does nothing if no process runs there */
void sim_crash(struct sim_host *host, enum sim_crash kind);

/* Plans a crash inside the n-th file call from now on (1: the next one). The count continues if the
 * process exits and another one starts; a crash cancels the plan, and so does n = 0. */
void sim_crash_after(struct sim_host *host, uint64_t n, enum sim_crash kind);
/* how many file calls all processes of this host have made, without ghosts */
uint64_t sim_file_calls(const struct sim_host *host);
/* how many of them were made on a main env after start(); a real node would block its loop */
uint64_t sim_loop_file_calls(const struct sim_host *host);

/* ---- faults of the disk ---- */

enum sim_call {
    SIM_OPEN,
    SIM_READ,
    SIM_WRITE,
    SIM_SYNC,
    SIM_RENAME,
    SIM_UNLINK,
    SIM_MKDIR,
    SIM_SYNC_DIR,
    SIM_TRUNCATE,
    SIM_CALLS
};

/* The n-th such call from now on fails with `code` (E_NOSPACE, E_IO). forever: all later ones fail
 * too. n = 0: no call fails. A failed write may have written a part. After a failed sync, later
 * syncs succeed, but they do not save the data that the failed one was to save. */
void sim_fail_call(struct sim_host *host, enum sim_call call, uint64_t n, int code, bool forever);

/* A fault for certain files, or for several kinds of calls. A host has at most one of these at a
 * time. */
struct sim_fault {
    unsigned calls; /* bits: 1u << SIM_OPEN ... */
    /* only files whose path contains this text; NULL: all files. Must stay valid */
    const char *path;
    bool creating;      /* fails only those opens that create a file */
    uint64_t countdown; /* the n-th of these calls fails; 0: none does */
    int code;
    bool forever; /* all later calls fail too, also those of later processes */
};

constexpr int SIM_STRUCK_PATHS = 8;

/* What the fault of a host has done so far. */
struct sim_struck {
    uint64_t times;     /* how often the fault has happened */
    enum sim_call call; /* the last call that failed */
    /* The files of the last failed calls. That of call number n, counted from 0, is at index n %
     * SIM_STRUCK_PATHS. */
    char paths[SIM_STRUCK_PATHS][96];
    bool told; /* a line of the log names one of these files */
};

/* NULL: ends the fault; sim_struck keeps its result until the next one */
void sim_fault(struct sim_host *host, const struct sim_fault *fault);
const struct sim_struck *sim_struck(const struct sim_host *host);
/* From now on, sim_struck()->told becomes true when a log line names this path, as if a fault had
 * happened there. */
void sim_watch(struct sim_host *host, const char *path);

/* The message of the last process of this host that ended by env_fatal. "": there was none since
 * sim_forget_words. */
const char *sim_last_words(const struct sim_host *host);
void sim_forget_words(struct sim_host *host);

/* Called for each successful write of a living process. `durable`: from when on its bytes survive a
 * loss of power. UINT64_MAX: only after a sync. */
typedef void sim_write_seen(void *arg, struct sim_host *host, const char *path, const void *data,
                            size_t n, uint64_t at, struct duration durable);
void sim_see_writes(struct sim *sim, sim_write_seen *seen, void *arg);

/* Every file call takes `factor` times as long. 1 at first. */
void sim_slow_disk(struct sim_host *host, unsigned factor);
/* No file call takes much longer than the others by chance. */
void sim_steady_disk(struct sim_host *host);
/* Every file call that has to wait for the device takes `duration` longer. 0 at first. */
void sim_delay_disk(struct sim_host *host, struct duration duration);
/* No file call that begins from now on returns before `duration` are over. */
void sim_hang_disk(struct sim_host *host, struct duration duration);

/* ---- network ---- */

/* A process listens on the name of its host. Connections go to "name:port", "localhost:port" or a
 * path of the same host. The bytes arrive after a latency, cut into random pieces. If a reader is
 * slow, the bytes for it wait at the writer.
 *
 * sim_cut: no bytes get from `a` to `b` any more. For both directions, call it twice. Streams stay
 * open and keep their bytes until sim_heal. New connections do not succeed, in either direction.
 * sim_reset ends all streams between two hosts. */
void sim_cut(struct sim *sim, struct sim_host *a, struct sim_host *b);
/* Large packets from `a` to `b` are lost until sim_heal. A stream stops at its first one. */
void sim_narrow(struct sim *sim, struct sim_host *a, struct sim_host *b);
void sim_heal(struct sim *sim, struct sim_host *a, struct sim_host *b);
void sim_heal_all(struct sim *sim);
/* From now on a stream whose bytes are lost tries again after 0.2 s, and doubles that pause each
 * time, instead of continuing at once when its path is healed. And the first bytes that wait are
 * not pending, because they are in the kernel's buffer. */
void sim_imitate_tcp(struct sim *sim);
/* Each stream of this host sends at most so many bytes in a second. 0: there is no limit. */
void sim_throttle(struct sim_host *host, size_t bytes_per_s);
/* Each connection to a name begins `duration` later. One to an address of sim_find_ip does not. */
void sim_delay_lookups(struct sim *sim, struct duration duration);
/* Returns the IPv4 address of a name or of an address in text form. 0: there is no such host. */
uint32_t sim_find_ip(struct sim *sim, const char *name);
void sim_hide_name(struct sim_host *host, bool hidden); /* nobody can resolve its name */
void sim_reset(struct sim *sim, struct sim_host *a, struct sim_host *b);
/* Connections of this host may have ended without its knowledge, because the message is on its way.
 * Returns when the last of these messages arrives. 0: there is none. */
struct duration sim_told_last(struct sim *sim, const struct sim_host *host);
/* Sets the shortest and the usual longest latency between two hosts, in one direction. At first
 * they are 50 and 300 us. */
void sim_latency(struct sim *sim, struct duration least, struct duration most);
/* Puts a host at another site: everything between it and another machine takes `duration` longer,
 * in each direction. */
void sim_host_distance(struct sim_host *host, struct duration duration);
uint64_t sim_host_received(const struct sim_host *host); /* bytes that were sent to it so far */

#endif
