/* memory_env.h: an env whose files are in memory, so that it is fast enough for a fuzzer.
 *
 * A directory exists if it was made, or if something is in it. Zeros at the end of a file take no
 * memory. Spawned envs share one queue of messages, which memory_env_run empties. env_fatal ends
 * the process: for a fuzzer that is a finding. */
#ifndef TESTS_FUZZ_MEMORY_ENV_H
#define TESTS_FUZZ_MEMORY_ENV_H

#include "protocol/base/buf.h"
#include "protocol/base/env.h"

struct env *memory_env_new(void);
void memory_env_free(struct env *env); /* all files must be closed and all children joined */
void memory_env_run(struct env *env);

/* Makes a file of `size` bytes: the n given ones, then zeros. */
void memory_env_put(struct env *env, const char *path, const void *data, size_t n, uint64_t size);

/* Returns its bytes without the zeros at the end. NULL: there is no such file. */
const uint8_t *memory_env_get(struct env *env, const char *path, size_t *n);

/* Returns a checksum over the names, sizes and bytes of all files whose names contain `part`. */
uint32_t memory_env_digest(struct env *env, const char *part);

/* ---- memory_net.c: timers, listeners and connections ---- */

/* The fuzz target is the peer of each connection.
 *
 * Everything happens inside of memory_env_run and of the functions here. Peers connect to the
 * newest listener of an env. */

struct memory_peer;

/* Connects to the listener of the env. Free the result with memory_peer_free. */
struct memory_peer *memory_dial(struct env *env, const struct env_peer *who);
/* Returns the peer of the oldest connection that the env has opened, once. NULL: there is none. */
struct memory_peer *memory_accept(struct env *env);
void memory_peer_free(struct memory_peer *peer); /* closes the connection first */
void memory_peer_send(struct memory_peer *peer, const void *data, size_t n);
/* Lets the peer read, or stops it. When it reads, it gets everything that is waiting. */
void memory_peer_reads(struct memory_peer *peer, bool reads);
bool memory_peer_closed(const struct memory_peer *peer);
/* bytes that were sent to the peer, and that it has not read */
size_t memory_peer_waits(const struct memory_peer *peer);
/* The bytes that the peer has read. The caller may take them out. */
struct buf *memory_peer_got(struct memory_peer *peer);

/* Lets time pass. Timers that are due fire, but at most a few hundred. */
void memory_pass(struct env *env, struct duration duration);

/* For memory_env.c: the functions of the env table, and their data. */
struct memory_net {
    struct instant later; /* the time that has passed */
    struct memory_timer *timers;
    struct env_listener *listener;
    struct memory_peer *unaccepted;
};
struct memory_net *memory_env_net(struct env *env);
void memory_timer_open(struct env_timer *timer);
void memory_timer_start(struct env_timer *timer, struct duration duration);
void memory_timer_stop(struct env_timer *timer);
void memory_timer_close(struct env_timer *timer);
int memory_connect(struct env *env, const struct env_addr *addr,
                   const struct env_stream_handler *handler, void *owner,
                   struct env_stream **stream);
int memory_listen(struct env *env, const struct env_addr *addr,
                  void (*accepted)(void *owner, struct env_socket *socket), void *owner,
                  struct env_listener **listener, struct errmsg *em);
void memory_listener_close(struct env_listener *listener);
int memory_attach(struct env *env, struct env_socket *socket,
                  const struct env_stream_handler *handler, void *owner,
                  struct env_stream **stream);
void memory_socket_close(struct env_socket *socket);
const struct env_peer *memory_socket_peer(struct env_socket *socket);
void memory_stream_write(struct env_stream *stream, struct buf *data);
size_t memory_stream_pending(struct env_stream *stream);
void memory_stream_pause(struct env_stream *stream, bool paused);
void memory_stream_hand(struct env_stream *stream, const struct env_stream_handler *handler,
                        void *owner);
void memory_stream_close(struct env_stream *stream);

#endif
