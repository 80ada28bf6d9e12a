/* change_runner.h: the steps that switchover.c, failover.c, resume.c and reopen.c share.
 * change_runner.c has the overview. */
#ifndef HOLDFAST_TOOLS_HA_FAILOVER_CHANGE_RUNNER_H
#define HOLDFAST_TOOLS_HA_FAILOVER_CHANGE_RUNNER_H

#include "protocol/policy/findings.h"
#include "tools/common/procedure/server.h"

/* The deadline for the steps before "final", if something else can be done after it. */
constexpr int CHANGE_S = 6;

struct change_runner {
    struct run *r;
    struct server old, new;
    char from[SERVER_NAME_SIZE], to[SERVER_NAME_SIZE]; /* their addresses */
    bool planned;                                      /* a switchover, not a failover */
    bool is_forced;             /* the switchover continues if its hook fails */
    struct finding_text caveat; /* that of the chosen candidate */
    /* when the writes were stopped (clock_seconds; 0: not by this process), and for how long */
    double stopped_at, pause;
    bool demoted;      /* the old source is a replica now */
    bool judged;       /* the verdict was printed */
    bool accepts_loss; /* the operator has accepted that the old source may have further commits */
    bool is_overdue;   /* the change has failed because of its deadline */
    bool taken_back;   /* the change has failed, and the cluster follows the old source again */
};

void change_runner_free(struct change_runner *c);
#define LOCAL_CHANGE_RUNNER(name) \
    __attribute__((cleanup(change_runner_free))) struct change_runner name

/* Call it before the checks, right after run_read_cluster. If another change begins during the
 * checks, it takes this number, and the cluster refuses ours. */
void change_runner_choose_number(struct run *r);
/* Begins the change from c->from to the open server c->new, and runs it to its end. If the run has
 * failed already, only says that no server was changed. force: the old source may still answer. */
void change_runner_run(struct change_runner *c, enum source_change_kind kind, bool force);

/* Takes the unfinished change from a runner that is gone, and fills in `c` from its record. */
bool change_runner_take(struct change_runner *c);
/* Runs the change from the step that is recorded to its end. Undoes it after a failure, if that is
 * still possible. */
void change_runner_drive(struct change_runner *c);
void change_runner_undo(struct change_runner *c);
/* Makes the server that the cluster follows a protected source that takes writes. */
bool change_runner_open(struct run *r, struct server *s);
/* Tells the cluster that this process will not finish the change. Keeps the run's failure. */
void change_runner_abandon(struct run *r);
/* adds the number, the servers and the step of the change to r->json */
void change_runner_put_json(struct change_runner *c);

#endif
