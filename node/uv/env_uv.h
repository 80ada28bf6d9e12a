/* env_uv.h: the implementation of env.h for production, with libuv and POSIX.
 *
 * env_uv_main makes the env of the calling thread. All others are made with env_spawn. The caller
 * owns the main env and frees it with env_uv_free, after closing all its timers, streams and
 * listeners and joining all its children. Call these functions on the thread of the main env. */
#ifndef HOLDFAST_NODE_UV_ENV_UV_H
#define HOLDFAST_NODE_UV_ENV_UV_H

#include "protocol/base/env.h"

/* Makes the main env. Also makes the process ignore SIGPIPE. NULL: the system has no descriptors or
 * no memory left (errno says which). */
struct env *env_uv_main(enum env_level level);

/* Runs the loop until env_uv_stop is called on the env's thread, before or during the run. May be
 * called again. */
void env_uv_run(struct env *env);
void env_uv_stop(struct env *env);

/* Runs the messages that were posted, waits until closed streams have sent their last bytes, and
 * frees the env. That takes a second at most, unless a name is still being resolved and this cannot
 * be canceled. */
void env_uv_free(struct env *env);

/* Sets the log level of this env and of all envs that it has spawned or will spawn. */
void env_uv_set_level(struct env *env, enum env_level level);

/* Calls cb on the loop each time the process gets `signum`, until the env is freed. */
[[nodiscard]] int env_uv_signal(struct env *env, int signum, void (*cb)(void *arg, int signum),
                                void *arg);

#endif
