/* gate.h: the commands that run on the machine of a database server, when it starts and stops.
 * docs/managed-mode.md describes them for operators.
 *
 *     gate.c       before the start: asks the cluster, rewinds, decides
 *     rebuild.c    replaces the data of a server that cannot be rewound
 *     relax.c      switches the source's syncs off and on, for durability=cluster
 *     recovery*.c  recover such a source after a crash of its machine
 *     start.c      turns the gate's decision into the server's options and its init file
 *     supervisor.c while it runs: the guard, which keeps the next three running
 *     feeder.c     tells the barrier (local_barrier.h) how much the cluster holds
 *     volumes.c    tests the server's volumes
 *     guard.c      ends a replaced source, and takes a replica offline after a local write
 *     leave.c      before an orderly stop
 *     stopped.c    while its unit is stopped: restricts starts outside the unit
 *     wrapper.c    does all three around the server's command
 *     install.c    makes systemd do all three; systemd.c has its files
 *     override.c   the way out if no node answers
 *
 * They are procedures (tools/common/procedure/run.h): the caller does run_begin before and run_end
 * after. It also does local_server_enter, except for gate_wrap and the installation, which need
 * root. */
#ifndef HOLDFAST_TOOLS_HA_GATE_GATE_H
#define HOLDFAST_TOOLS_HA_GATE_GATE_H

#include "node/os/process.h"
#include "protocol/admin/token.h"
#include "tools/server/host/local_server.h"

/* Returns when the server may start, or fails. */
void gate_pass(struct run *r, struct local_server *s);
/* gate_pass; then runs the server's command until it ends, and ends this process in the same way.
 * Returns only after a failure. `host_dir`: see rebuild.h. */
void gate_wrap(struct run *r, struct local_server *s, const char *host_dir);
/* `until`: returns when this descriptor is readable; -1: never returns. */
void gate_guard(struct run *r, const struct local_server *s, int until);
struct guard_memory;
/* The part of that in guard.c. It returns when the process has ended. */
void guard_watch(struct run *r, const struct local_server *s, const struct local_process *p,
                 struct guard_memory *memory);
/* A child of the wrapper or of the guard. Begins zeroed. */
struct gate_child {
    pid_t pid;      /* 0: it does not run */
    double next_at; /* the earliest time for its next start; clock_seconds */
    int backoff_ms; /* 0: its last start has not failed */
};
/* Starts the child, unless it runs or has to pause. Call this repeatedly, because commits may be
 * waiting for a child that could not be started. */
void gate_child_start(struct gate_child *c, const char *name, const struct process_options *o);
void gate_leave(struct run *r, const struct local_server *s);
/* Runs as root. `s` is the server if its unit has just stopped, and NULL if it is starting. */
void gate_set_options(struct run *r, struct local_server *s, const char *unit);
/* Rewrites the files of each gate on this machine, and restarts its guard. The package calls this
 * as root after an upgrade. */
void gate_renew_all(struct run *r);
void gate_override(struct run *r, const struct local_server *s, bool writable);

/* `unit` NULL: the unit in which the server runs. */
void gate_install(struct run *r, struct local_server *s, const struct token *token,
                  const char *unit);
/* Without systemd: only gets the account on the nodes, and writes its files below `dir`. */
void gate_install_files(struct run *r, struct local_server *s, const struct token *token,
                        const char *dir);
/* Removes the gates that match the options which are given; without any, all of this machine.
 * `use_credentials` makes r->node use the nodes and the account of an option file. */
void gate_uninstall(struct run *r, const struct local_options *options, const char *unit,
                    void (*use_credentials)(void *arg, const char *path), void *arg);

#endif
