/* barrier.h: what the cluster knows of a server's barrier (tools/barrier), and the pure function
 * that decides its next state.
 *
 *     off -> armed -> proven -> disarming -> off
 *
 * The cluster stores a state before the guard hears of it. So each leader knows which barriers may
 * be armed, and a barrier is never disarmed by an order while it still counts as proven. */
#ifndef HOLDFAST_PROTOCOL_POLICY_BARRIER_H
#define HOLDFAST_PROTOCOL_POLICY_BARRIER_H

#include "protocol/base/time.h"
#include "protocol/admin/feed.h"
#include "protocol/policy/server_state.h"

/* After a barrier is armed, a probe has this time to prove that it holds commits. Without that
 * proof, the leader reports the problem no_barrier. If semi-sync has released a commit without an
 * ACK in the meantime, the leader also records a loss window. */
constexpr struct duration BARRIER_PROOF_TIME = SECONDS(15);

/* Records store these numbers. */
enum barrier_state : uint8_t {
    BARRIER_OFF,
    BARRIER_ARMED,     /* the guard has the order to arm it */
    BARRIER_PROVEN,    /* the cluster holds every commit that has returned on this server */
    BARRIER_RESTARTED, /* it was proven, and the server has not been writable since its restart */
    BARRIER_DISARMING,
    BARRIER_LIFTED, /* an override or a release may have let commits pass */
    BARRIER_FAILED, /* a commit has returned although its position was withheld */
    BARRIER_STATES
};
extern const char *const BARRIER_STATE_NAMES[BARRIER_STATES];

struct barrier {
    enum barrier_state state;
    uint32_t order;   /* numbers the orders to arm and to disarm, so that a late one is ignored */
    uint64_t process; /* the start of the server for which that order is meant */
};

static inline bool barrier_is_proven(struct barrier b)
{
    return b.state == BARRIER_PROVEN || b.state == BARRIER_RESTARTED;
}

static inline bool barrier_may_be_armed(struct barrier b)
{
    return b.state == BARRIER_ARMED || barrier_is_proven(b);
}

/* The next order continues from the number that a guard reports, so a lie must not use up the
 * numbers. A report that fails this test may not become a fact. */
static inline bool barrier_may_hear(struct barrier b, const struct guard_report *g)
{
    return g->order <= b.order || g->order <= INT32_MAX;
}

/* What a procedure is waiting for. */
enum barrier_wish {
    WISH_NOTHING,
    WISH_ARM,    /* the cluster holds all commits of this source, which is about to be writable */
    WISH_DISARM, /* the server is read-only, and is about to replicate */
    WISH_RELEASE
};

struct barrier_facts {
    bool is_managed, has_gate;
    enum server_state server;
    bool is_followed;      /* the link reads its binlog, and is not far behind */
    bool is_writable;      /* as seen since the link has connected */
    bool seems_overridden; /* it still answers without a guard, and is writable without semi-sync */
    enum barrier_wish wish;
    enum { PROOF_NONE, PROOF_PASSED, PROOF_FAILED } proof; /* under the present order */
    struct guard_report guard;
};

/* Has the guard armed the barrier under the present order? */
bool barrier_is_confirmed(struct barrier b, const struct guard_report *guard);
struct barrier decide_barrier(struct barrier b, const struct barrier_facts *facts);
/* Has the wish been carried out, as far as that is possible? */
bool barrier_is_settled(struct barrier b, const struct barrier_facts *facts);

#endif
