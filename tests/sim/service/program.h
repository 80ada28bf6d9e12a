/* program.h: runs a program that blocks, such as `holdfast failover`, in the simulator.
 *
 * The program and each of its tasks get a stack of their own on a simulated env. The linker
 * replaces the functions with which they wait, tell the time and use sockets, so the code above
 * those functions is the production code.
 *
 * A program that is killed frees nothing, so each seed runs in a process of its own. */
#ifndef HOLDFAST_SIM_SERVICE_PROGRAM_H
#define HOLDFAST_SIM_SERVICE_PROGRAM_H

#include "protocol/base/env.h"

/* Defines the replacement of a function. Makefile.in finds these lines. */
#define WRAP(type, name, ...) \
    type __real_##name(__VA_ARGS__); \
    type __wrap_##name(__VA_ARGS__); \
    type __wrap_##name(__VA_ARGS__)

struct program;

/* `name` begins its lines in the log. NULL: its output is dropped. */
struct program *program_start(struct env *env, const char *name, void (*main)(void *arg),
                              void *arg);
bool program_has_ended(const struct program *program);
/* Closes its connections, and never continues it. Call it on its env, but not from the program. */
void program_kill(struct program *program);

#endif
