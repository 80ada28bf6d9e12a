/* cluster_verdict.h: the cluster's verdict, with which a procedure ends. No procedure may say
 * "protected" by its own judgement. */
#ifndef HOLDFAST_TOOLS_COMMON_PROCEDURE_CLUSTER_VERDICT_H
#define HOLDFAST_TOOLS_COMMON_PROCEDURE_CLUSTER_VERDICT_H

#include "tools/common/procedure/run.h"

enum cluster_verdict {
    CLUSTER_VERDICT_PROTECTED,
    CLUSTER_VERDICT_ONE_VOTER, /* the source is as it should be, but the cluster has only one node
                                */
    CLUSTER_VERDICT_UNPROTECTED,
    CLUSTER_VERDICT_UNKNOWN /* the cluster has not answered; a warning was printed */
};

/* Has the source checked now, and waits a few seconds while the result is incomplete. Prints the
 * verdict as `holdfast status` does, and adds the field "protected" to r->json. */
enum cluster_verdict cluster_verdict_print(struct run *r);

#endif
