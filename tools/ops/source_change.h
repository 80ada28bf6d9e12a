/* source_change.h: the steps that switch.c, promote.c, resume.c and reopen.c share.
 * source_change.c tells their story. */
#ifndef HOLDFAST_TOOLS_OPS_SOURCE_CHANGE_H
#define HOLDFAST_TOOLS_OPS_SOURCE_CHANGE_H

#include "tools/ops/server.h"

struct source_change {
    struct run *r;
    struct server old, new;
    char from[SERVER_NAME_SIZE], to[SERVER_NAME_SIZE]; /* their addresses */
    bool planned;                                      /* a switchover, not a failover */
    /* when the writes were stopped (clock_seconds; 0: not by this process), and for how long */
    double stopped_at, pause;
    bool demoted;      /* the old source is a replica now */
    bool judged;       /* the verdict was printed */
    bool accepts_loss; /* the operator has accepted that the old source may have further commits */
    bool taken_back;   /* the change has failed, and the cluster follows the old source again */
};

void source_change_free(struct source_change *c);
#define LOCAL_SOURCE_CHANGE(name) \
    __attribute__((cleanup(source_change_free))) struct source_change name

/* Call it before the checks, right after run_read_cluster. If another change begins during the
 * checks, it takes this number, and the cluster refuses ours. */
void source_change_choose_number(struct run *r);
/* Begins the change from c->from to the open server c->new, and runs it to its end. If the run has
 * failed already, only says that no server was changed. force: the old source may still answer. */
void source_change_run(struct source_change *c, enum handover_kind kind, bool force);

/* Takes the unfinished change from a runner that is gone, and fills in `c` from its record. */
bool source_change_take(struct source_change *c);
/* Runs the change from the step that is recorded to its end. Undoes it after a failure, if that is
 * still possible. */
void source_change_drive(struct source_change *c);
void source_change_undo(struct source_change *c);
/* Makes the server that the cluster follows a protected source that takes writes. */
bool source_change_open(struct run *r, struct server *s);
/* Tells the cluster that this process will not finish the change. Keeps the run's failure. */
void source_change_abandon(struct run *r);
/* adds the number, the servers and the step of the change to r->json */
void source_change_put_json(struct source_change *c);

#endif
