/* side_run.h: work on one server that must not delay the rest of a procedure. It runs in a task
 * (tools/common/client/task.h), with a struct run and a connection to the node of its own. */
#ifndef HOLDFAST_TOOLS_COMMON_PROCEDURE_SIDE_RUN_H
#define HOLDFAST_TOOLS_COMMON_PROCEDURE_SIDE_RUN_H

#include "tools/common/procedure/run.h"

struct side_run;

/* The new run has the options and the login of `parent`, and has read nothing from the cluster yet.
 * The work begins when the caller next waits. NULL: `parent` has failed. */
struct side_run *side_run_start(struct run *parent, void (*work)(struct run *r, void *arg),
                                void *arg);
/* Interrupts the work if it has not ended, and frees `s`, which may be NULL. Its failure is not
 * reported. */
void side_run_free(struct side_run *s);

#endif
