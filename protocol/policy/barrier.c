/* barrier.c: the rules for arming, proving and disarming a server's barrier. */
#include "protocol/policy/barrier.h"

#include "protocol/base/check.h"

const char *const BARRIER_STATE_NAMES[BARRIER_STATES] = {
    "off", "armed", "proven", "restarted", "disarming", "lifted", "failed"};

/* Is the record about the process on which the guard reports? A recovered cluster may have
 * forgotten its last orders. */
static bool record_is_current(struct barrier b, const struct guard_report *g)
{
    return g->is_known && g->process == b.process && g->order <= b.order;
}

static bool guard_has_obeyed(struct barrier b, const struct guard_report *g)
{
    return record_is_current(b, g) && g->order == b.order;
}

bool barrier_is_confirmed(struct barrier b, const struct guard_report *g)
{
    return barrier_may_be_armed(b) && guard_has_obeyed(b, g) && g->is_armed;
}

static struct barrier next_order(struct barrier b, enum barrier_state state,
                                 const struct guard_report *g)
{
    return (struct barrier){state, (b.order > g->order ? b.order : g->order) + 1, g->process};
}

static struct barrier with_state(struct barrier b, enum barrier_state state)
{
    b.state = state;
    return b;
}

/* A deposed source may still be writable. It keeps its barrier until its guard has killed it. */
static bool must_disarm(struct barrier b, const struct barrier_facts *f)
{
    bool may_lead = f->server == STATE_SOURCE || f->server == STATE_PROMOTING ||
                    f->server == STATE_DEMOTING;
    bool is_wanted = f->wish == WISH_DISARM || f->server == STATE_REPLICA ||
                     b.state == BARRIER_DISARMING;
    return f->server != STATE_DEPOSED &&
           (!f->is_managed || !f->has_gate || (!may_lead && is_wanted));
}

static struct barrier decide_disarming(struct barrier b, const struct barrier_facts *f)
{
    const struct guard_report *g = &f->guard;
    bool is_active = g->is_armed || g->is_lifted || g->is_holding;
    bool may_arm_later = b.state != BARRIER_OFF && record_is_current(b, g) && g->order < b.order;
    if (g->is_known ? !is_active && !may_arm_later : b.state == BARRIER_OFF || !f->has_gate) {
        return with_state(b, BARRIER_OFF);
    }
    bool is_ordered = b.state == BARRIER_DISARMING && (!g->is_known || record_is_current(b, g));
    bool was_lifted_since = guard_has_obeyed(b, g) && g->is_lifted;
    return is_ordered && !was_lifted_since ? b : next_order(b, BARRIER_DISARMING, g);
}

/* Only a procedure arms a lifted barrier again. Otherwise an override would be undone at once. */
static struct barrier decide_after_lift(struct barrier b, const struct barrier_facts *f)
{
    if (f->wish != WISH_ARM) {
        return with_state(b, BARRIER_LIFTED);
    }
    return next_order(b, f->guard.process ? BARRIER_ARMED : BARRIER_OFF, &f->guard);
}

static struct barrier decide_arming(struct barrier b, const struct barrier_facts *f)
{
    const struct guard_report *g = &f->guard;
    bool is_current = record_is_current(b, g);
    bool has_restarted = b.state == BARRIER_RESTARTED || (g->is_known && !is_current);
    if (barrier_is_proven(b) && (has_restarted ? f->wish == WISH_ARM || f->is_writable
                                               : f->wish == WISH_ARM && !g->is_known)) {
        b.state = BARRIER_ARMED;
    }
    if (barrier_may_be_armed(b) && f->proof == PROOF_FAILED) {
        return next_order(b, BARRIER_FAILED, g);
    }
    if (!g->is_known || !f->is_followed) {
        return b;
    }
    if (!g->process) { /* the server has no library */
        return barrier_is_proven(b) ? b : with_state(b, BARRIER_OFF);
    }
    if (!is_current || b.state == BARRIER_OFF || b.state == BARRIER_DISARMING ||
        (b.state == BARRIER_FAILED && f->wish == WISH_ARM)) {
        return next_order(b, barrier_is_proven(b) ? BARRIER_RESTARTED : BARRIER_ARMED, g);
    }
    /* A slow commit can pass the proof without any barrier, so the library has to have seen one. */
    bool is_proven = f->proof == PROOF_PASSED && barrier_is_confirmed(b, g) && g->has_waited;
    return b.state == BARRIER_ARMED && is_proven ? with_state(b, BARRIER_PROVEN) : b;
}

struct barrier decide_barrier(struct barrier b, const struct barrier_facts *f)
{
    const struct guard_report *g = &f->guard;
    /* If the guard is down, `holdfast gate override` can go unreported. A probe would reveal the
     * override, but only after the cluster has read all that the source has written since. */
    bool seems_lifted = barrier_is_proven(b) && f->seems_overridden;
    bool was_lifted = b.state == BARRIER_LIFTED || f->wish == WISH_RELEASE || seems_lifted ||
                      (g->is_lifted && (guard_has_obeyed(b, g) || !record_is_current(b, g)));
    struct barrier next = must_disarm(b, f) ? decide_disarming(b, f)
                          : was_lifted      ? decide_after_lift(b, f)
                                            : decide_arming(b, f);
    CHECK(next.order >= b.order);
    CHECK(next.state != BARRIER_PROVEN || b.state == BARRIER_PROVEN || f->proof == PROOF_PASSED);
    return next;
}

bool barrier_is_settled(struct barrier b, const struct barrier_facts *f)
{
    const struct guard_report *g = &f->guard;
    struct barrier next = decide_barrier(b, f);
    bool is_idle = g->is_known ? !g->is_armed && !g->is_holding
                               : b.state == BARRIER_OFF || b.state == BARRIER_FAILED;
    bool is_stored = next.state == b.state && next.order == b.order;
    switch (f->wish) {
    case WISH_ARM:
        return is_stored &&
               (must_disarm(b, f) || barrier_is_confirmed(b, g) || (is_idle && !g->process));
    case WISH_DISARM: return is_stored && is_idle && b.state == BARRIER_OFF;
    default: return is_idle; /* a release also works without a leader, which could store it */
    }
}
