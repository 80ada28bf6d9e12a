/* daemon.h: puts one node together from its parts. main.c uses it in production, and the simulator
 * in tests.
 *
 * The caller owns the daemon until daemon_stop; everything runs on the loop. */
#ifndef HOLDFAST_NODE_DAEMON_H
#define HOLDFAST_NODE_DAEMON_H

#include "node/admin/config.h"

struct daemon;

/* Opens all parts of the node, and begins to listen for clients. Call it before the loop runs: it
 * blocks while it reads files. `config` must outlive the daemon. After a failure, print the message
 * and end the process, without daemon_stop. */
[[nodiscard]] int daemon_start(struct env *env, const struct config *config, struct daemon **daemon,
                               struct errmsg *em);
/* Sets the function to call if this node cannot be part of its cluster. The reason has been logged,
 * and the function must end the process. It is never called while a function of this file is
 * running. Without such a function the process ends at once. */
void daemon_on_refusal(struct daemon *daemon, void (*refused)(void *arg), void *arg);
struct failover *daemon_failover(struct daemon *daemon); /* for the simulator */
struct control *daemon_control(struct daemon *daemon);   /* for main.c, and for tests */
struct cluster *daemon_cluster(struct daemon *daemon);
/* From now on the services do their work of every second (services_renew). */
void daemon_begin_renewals(struct daemon *daemon);
/* Writes one line: whether commits are protected, or which other node leads. Only the leader knows
 * whether they are protected. */
void daemon_status(struct daemon *daemon, char *text, size_t size);
/* How long the current write to the Raft log has been running. 0: nothing is being written. */
struct duration daemon_writing(const struct daemon *daemon);
/* For SIGHUP: reads the certificate for clients again. New sessions get the new one. Errors are
 * logged. */
void daemon_reload(struct daemon *daemon);
/* Ends everything in order, frees the daemon, then calls stopped(arg). */
void daemon_stop(struct daemon *daemon, void (*stopped)(void *arg), void *arg);

#endif
