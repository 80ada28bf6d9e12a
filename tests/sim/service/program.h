/* program.h: runs a program that blocks, such as `holdfast failover`, in the simulator.
 *
 * The program and each of its tasks get a stack of their own on a simulated env. The linker
 * replaces the functions with which they wait, tell the time and use sockets, so the code above
 * those functions is the production code.
 *
 * A program that is killed frees nothing, so each seed runs in a process of its own. */
#ifndef HOLDFAST_SIM_SERVICE_PROGRAM_H
#define HOLDFAST_SIM_SERVICE_PROGRAM_H

#include "tests/sim/env_sim.h"

/* Defines the replacement of a function. Makefile.in finds these lines. */
#define WRAP(type, name, ...) \
    type __real_##name(__VA_ARGS__); \
    type __wrap_##name(__VA_ARGS__); \
    type __wrap_##name(__VA_ARGS__)

struct program;

enum name_servers { NAMES_ANSWER, NAMES_FIRST_IS_SILENT, NAMES_ARE_SILENT };

/* All programs look up the hosts of this world. */
void program_use_names(struct sim *sim, enum name_servers state);

/* `name` begins its lines in the log. NULL: its output is dropped. */
struct program *program_start(struct env *env, const char *name, void (*main)(void *arg),
                              void *arg);
/* Gives it a variable of its environment, as "NAME=value". */
void program_add_variable(struct program *program, const char *assignment);
/* on_send is called before the program sends anything. `ip` is 0 for a local socket. */
void program_watch(struct program *program, void (*on_send)(void *arg, uint32_t ip));
/* Acts like SIGSTOP, or like SIGCONT. A program can only be thawed from outside of any env. */
void program_freeze(struct program *program, bool freezes);
bool program_has_ended(const struct program *program);
/* Closes its connections, and never continues it. Call it on its env, but not from the program. */
void program_kill(struct program *program);

#endif
