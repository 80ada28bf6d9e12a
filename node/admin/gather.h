/* gather.h: runs one statement on all other members, and collects the rows of their answers.
 * Everything runs on the loop. */
#ifndef HOLDFAST_NODE_ADMIN_GATHER_H
#define HOLDFAST_NODE_ADMIN_GATHER_H

#include "node/admin/control.h"

struct gathered {
    struct table *rows; /* this node's rows, then those of the others */
    /* the members whose rows are missing, and why */
    struct {
        uint64_t id;
        char why[128];
    } silent[CLUSTER_MEMBERS_MAX];
    size_t n_silent;
};

/* `result` is freed when this returns. The node may be closing: see control->closing. */
typedef void gather_done(void *arg, const struct gathered *result);

/* Takes `own`, this node's rows. The answers must have the same columns. `done` is called once,
 * within two seconds, maybe inside this call. */
void gather_rows(struct control *control, const struct sql_session *session, const char *statement,
                 struct table *own, gather_done *done, void *arg);

/* Adds a warning to the reply for each silent member. `what`: "replicas". */
void gather_warn(const struct gathered *result, const char *what, struct reply *reply);

#endif
