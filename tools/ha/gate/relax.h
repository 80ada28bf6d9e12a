/* relax.h: the gate's side of durability=cluster. The leader decides whether the server may
 * commit without syncs, and the guard carries that out.
 *
 *     relax     the cluster's record, the local mark (unsynced.h), the server's variables
 *     restore   the variables, a sync of everything, the local mark, the cluster's record
 *
 * So the record covers the mark, and the mark covers every unsynced commit. */
#ifndef HOLDFAST_TOOLS_HA_GATE_RELAX_H
#define HOLDFAST_TOOLS_HA_GATE_RELAX_H

#include "tools/ha/gate/ask.h"

/* Each step runs in a child of the guard, because a sync may hang. Begins zeroed. */
struct relax_worker {
    pid_t pid;
    bool has_relaxed; /* the last child that was started relaxes the server, and has not failed */
    double retry_at;  /* clock_seconds */
};

/* Takes the next step, if there is one. `state` NULL: no majority answers. */
void relax_follow(struct relax_worker *w, struct asker *a, const struct local_server *s,
                  const struct local_process *server, const struct standing *state);
void relax_stop_worker(struct relax_worker *w);

/* Restores the syncs of a running server. The guard does not relax it again while this process
 * lives. A failure is only a warning, because the mark then stays. */
void relax_end_now(struct run *r, const struct local_server *s, pid_t server);
/* If only the server has ended, and not its machine, syncs what it has written. For `ended`, see
 * unsynced_is_cached. */
void relax_end_after_exit(struct run *r, const struct local_server *s, pid_t ended);

#endif
