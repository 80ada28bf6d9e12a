/* readiness.h: can a cluster run without the node of this machine now?
 *
 * The caller owns the struct, which must be zero-initialized, and polls repeatedly. To rely on the
 * answer, drain the node before polling: see node/admin/members/sql_drain.c. */
#ifndef HOLDFAST_TOOLS_SETUP_READINESS_H
#define HOLDFAST_TOOLS_SETUP_READINESS_H

#include "tools/common/client/local_nodes.h"

/* From the worst to the best. */
enum readiness_state {
    READINESS_UNKNOWN,     /* the node does not answer */
    READINESS_NO_MAJORITY, /* too many other voters are down or drained */
    READINESS_WAITS,       /* for something that usually passes: an election, a voter that lags */
    READINESS_LEADS,       /* all is well, but the node leads */
    READINESS_READY,
    READINESS_STOPPED, /* the node does not run */
    READINESS_STATES
};

extern const char *const READINESS_NAMES[READINESS_STATES];

struct readiness {
    enum readiness_state state;
    char text[1024];     /* the state and its reason, for people */
    char replicas[1024]; /* the addresses of those that read from the node; "": none does */
    size_t voters;
    bool is_drained;   /* the node is, for whatever reason */
    bool is_caught_up; /* the node has a leader, and is as far as the others */
    /* The newest log entry that was committed at the last look. Under load no voter has the very
     * newest entry, so a voter counts as caught up if it has this one at the next look.
     * 0: unknown, because no leader answered. A node that has just started knows only its own
     * stale position. */
    uint64_t committed;
};

void readiness_look(struct node *node, struct readiness *r);
/* After a statement has failed: sets the state UNKNOWN or STOPPED. */
void readiness_note_failure(const struct node *node, struct readiness *r);

#endif
