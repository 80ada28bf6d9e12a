/* plan.c: checks whether a requested membership change is possible, and reports what a plan is
 * waiting for. raft/members/members.c carries the plans out. Failure: an impossible change is
 * refused with the reason, and with a command that fixes the problem. */
#include "raft/cluster_impl.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* clang-format off */
#define MSG_MAJORITY_WOULD_BE_WEAK \
    "with node %" PRIu64 " %s, the majority would depend on a node that is drained, is fetching files, or whose disk hangs or is full; first run holdfast undrain on its machine, or wait until it is ready (see: holdfast member list)"
/* clang-format on */

/* Plans are carried out in any order, and the last voter never leaves. So if all voters had a plan
 * to leave, one of these plans would wait forever. */
static bool another_voter_stays(const struct cluster *c, uint64_t id)
{
    const struct raft_configuration *members = core_members(c->core);
    for (const struct raft_server *s = members->servers; s < members->servers + members->n; s++) {
        const struct member_plan *p = state_members_plan(&c->state->members, s->id);
        if (s->id != id && s->role == RAFT_VOTER &&
            (!p || (p->goal == MEMBER_VOTER && !cluster_awaits_directory(p, s)))) {
            return true;
        }
    }
    return false;
}

/* Can this voter log in at the source, while all others say that they cannot? */
static bool is_only_voter_at_source(const struct cluster *c, uint64_t id)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(c, infos, CLUSTER_MEMBERS_MAX);
    bool is_only = true;
    for (const struct cluster_member_info *m = infos; m < infos + n; m++) {
        if (m->id == id) {
            is_only = is_only && m->up && m->reach == CLUSTER_REACH_YES;
        } else if (m->role == CLUSTER_VOTER && m->up) {
            is_only = is_only && m->reach >= CLUSTER_REACH_NO;
        }
    }
    return is_only;
}

[[nodiscard]] static int plan_check_quorum(const struct cluster *c, uint64_t id, const char *what,
                                           struct errmsg *em)
{
    size_t up, voters;
    if (!another_voter_stays(c, id)) {
        return err_set(
            em, E_INVALID,
            "node %" PRIu64
            " is the last voter and cannot be %s; first add another one: holdfast token create",
            id, what);
    }
    if (cluster_majority_stays_without(c, id, &up, &voters)) {
        return !c->state->has_source || !is_only_voter_at_source(c, id)
                   ? 0
                   : err_set(
                         em, E_INVALID,
                         "with node %" PRIu64
                         " %s, commits would stop, because no other voter can log in to the source; see holdfast status",
                         id, what);
    }
    if (cluster_majority_without(c, id, &up, &voters)) {
        return err_set(em, E_INVALID, MSG_MAJORITY_WOULD_BE_WEAK, id, what);
    }
    return err_set(
        em, E_INVALID,
        "with node %" PRIu64
        " %s, only %zu of %zu voters would be reachable, which is not a majority; first start the unreachable ones",
        id, what, up, voters);
}

[[nodiscard]] static int plan_check_address(const struct cluster *c,
                                            const struct entry_member *wish, struct errmsg *em)
{
    const struct state_members *plans = &c->state->members;
    struct formation_member m;
    for (size_t i = 0; cluster_member_at(c, i, &m); i++) {
        if (m.id != wish->id && !strcmp(m.address, wish->address)) {
            return err_set(em, E_EXISTS, "address %s already belongs to node %" PRIu64,
                           wish->address, m.id);
        }
    }
    for (size_t i = 0; i < plans->n_plans; i++) {
        if (plans->plans[i].id != wish->id && !strcmp(plans->plans[i].address, wish->address)) {
            return err_set(em, E_EXISTS, "address %s already belongs to node %" PRIu64,
                           wish->address, plans->plans[i].id);
        }
    }
    return 0;
}

[[nodiscard]] static int plan_unknown_id(const struct cluster *c, uint64_t id, struct errmsg *em)
{
    if (state_members_retired(&c->state->members, id)) {
        return err_set(em, E_NOTFOUND, "node %" PRIu64 " was removed; its id is never used again",
                       id);
    }
    return err_set(em, E_NOTFOUND, "unknown node %" PRIu64 "; see: holdfast member list", id);
}

static const char *plan_goal_text(const struct member_plan *p)
{
    return p->goal == MEMBER_GONE      ? "removed"
           : p->goal == MEMBER_STANDBY ? "made a standby"
           : p->counter                ? "added"
                                       : "made a voter";
}

/* The number of current members plus those that are planned to join. Planned removals are
 * ignored. */
static size_t count_members_and_newcomers(const struct cluster *c)
{
    const struct state_members *plans = &c->state->members;
    size_t n = core_members(c->core)->n;
    for (size_t i = 0; i < plans->n_plans; i++) {
        n += !cluster_server(c, plans->plans[i].id);
    }
    return n;
}

[[nodiscard]] static int plan_check_add(const struct cluster *c, const struct entry_member *wish,
                                        struct errmsg *em)
{
    if (cluster_server(c, wish->id)) {
        return err_set(
            em, E_EXISTS,
            "node %" PRIu64
            " is already a member; if its data directory is lost, run: holdfast member replace %" PRIu64,
            wish->id, wish->id);
    }
    if (state_members_retired(&c->state->members, wish->id)) {
        return err_set(em, E_INVALID,
                       "node %" PRIu64
                       " was removed, and its id is never used again; choose another id",
                       wish->id);
    }
    if (count_members_and_newcomers(c) >= CLUSTER_MEMBERS_MAX) {
        return err_set(em, E_TOOBIG, "a cluster has at most %d members", CLUSTER_MEMBERS_MAX);
    }
    return plan_check_address(c, wish, em);
}

[[nodiscard]] static int plan_check_leave(const struct cluster *c, const struct entry_member *wish,
                                          struct errmsg *em)
{
    const struct raft_server *s = cluster_server(c, wish->id);
    const char *what = wish->fresh                    ? "replaced"
                       : wish->goal == MEMBER_STANDBY ? "demoted"
                                                      : "removed";
    if (!s) {
        return plan_unknown_id(c, wish->id, em);
    }
    if (!wish->fresh && wish->goal == MEMBER_STANDBY && s->role != RAFT_VOTER) {
        return err_set(em, E_INVALID, "node %" PRIu64 " is not a voter", wish->id);
    }
    int rv = s->role == RAFT_VOTER ? plan_check_quorum(c, wish->id, what, em) : 0;
    if (!rv && wish->fresh) {
        rv = plan_check_address(c, wish, em);
    }
    return rv;
}

[[nodiscard]] static int plan_check_promote(const struct cluster *c,
                                            const struct entry_member *wish, struct errmsg *em)
{
    const struct raft_server *s = cluster_server(c, wish->id);
    if (!s) {
        return plan_unknown_id(c, wish->id, em);
    }
    return s->role == RAFT_VOTER
               ? err_set(em, E_INVALID, "node %" PRIu64 " is already a voter", wish->id)
               : 0;
}

/* If the operator gives no address for a replaced member, it keeps the one that it has. */
static void plan_keep_address(const struct cluster *c, struct entry_member *plan)
{
    const struct member_plan *p = state_members_plan(&c->state->members, plan->id);
    struct formation_member m;
    if (plan->fresh && !plan->address[0] && cluster_find_member(c, plan->id, &m)) {
        snprintf(plan->address, sizeof plan->address, "%s", m.address);
    } else if (plan->fresh && !plan->address[0] && p) {
        snprintf(plan->address, sizeof plan->address, "%s", p->address);
    }
}

/* Cancels the plan for a member that has not joined yet, at the operator's request. */
static void plan_cancel_plan(const struct member_plan *p, struct entry_member *plan)
{
    if (p->again) { /* a member had this id before: plan its removal, which retires the id */
        *plan = (struct entry_member){
            .verb = MEMBER_PLAN, .id = p->id, .goal = MEMBER_GONE, .again = true};
    } else {
        *plan = (struct entry_member){
            .verb = MEMBER_DONE, .id = p->id, .goal = p->goal, .counter = p->counter};
    }
}

int cluster_plan_member(const struct cluster *c, const struct entry_member *wish,
                        struct entry_member *plan, struct errmsg *em)
{
    const struct member_plan *p = state_members_plan(&c->state->members, wish->id);
    *plan = *wish;
    if (!c->leading) {
        return err_set(em, E_NOTLEADER, "this node is no longer the leader; try again in a moment");
    }
    plan_keep_address(c, plan);
    if (p && p->goal == MEMBER_GONE) {
        return err_set(em, E_BUSY, "node %" PRIu64 " is being removed", wish->id);
    }
    if (p && wish->goal == MEMBER_GONE && !cluster_server(c, wish->id)) {
        plan_cancel_plan(p, plan);
        return 0;
    }
    if (p && wish->fresh && !wish->again && !cluster_server(c, wish->id)) {
        return err_set(em, E_BUSY,
                       "node %" PRIu64 " is already expected at %s; start holdfastd there",
                       wish->id, p->address);
    }
    if (p && wish->goal != MEMBER_GONE && !wish->fresh) {
        return err_set(em, E_BUSY, "node %" PRIu64 " is being %s; see: holdfast member list",
                       wish->id, plan_goal_text(p));
    }
    if (wish->fresh && state_members_check_counter(&c->state->members, em)) {
        return E_TOOBIG;
    }
    if (wish->fresh) {
        return !wish->again                                    ? plan_check_add(c, plan, em)
               : !cluster_server(c, wish->id) && p && p->again ? plan_check_address(c, plan, em)
                                                               : plan_check_leave(c, plan, em);
    }
    return wish->goal == MEMBER_VOTER ? plan_check_promote(c, plan, em)
                                      : plan_check_leave(c, plan, em);
}

static uint64_t plan_next_id(const struct cluster *c)
{
    const struct state_members *plans = &c->state->members;
    uint64_t id = 1;
    while (cluster_server(c, id) || state_members_plan(plans, id) ||
           state_members_retired(plans, id)) {
        id++;
    }
    return id;
}

int cluster_plan_newcomer(const struct cluster *c, const char *address, struct entry_member *plan,
                          struct errmsg *em)
{
    struct entry_member wish = {
        .verb = MEMBER_PLAN, .id = plan_next_id(c), .goal = MEMBER_VOTER, .fresh = true};
    if (state_members_expected_at(&c->state->members, address)) {
        *plan = (struct entry_member){.id = 0};
        return 0;
    }
    snprintf(wish.address, sizeof wish.address, "%s", address);
    int rv = cluster_plan_member(c, &wish, plan, em);
    if (rv == E_EXISTS) {
        struct errmsg taken = *em;
        err_set(em, rv, "%.400s; if its data is lost, on a member run: holdfast member replace ID",
                taken.text);
    }
    return rv;
}

void cluster_plan_describe_wait(const struct cluster *c, uint64_t id, char *text, size_t size)
{
    const struct member_plan *p = state_members_plan(&c->state->members, id);
    const struct raft_server *s = cluster_server(c, id);
    const struct cluster_member_info *r = cluster_report_of(c, id);
    size_t up, voters;
    uint64_t end = c->leading ? core_last(c->core) : cluster_stored_by(c, cluster_leader(c)),
             has = s && c->leading ? rio_matched(c->rio, id, s->address) : cluster_stored_by(c, id);
    text[0] = 0;
    if (!p) {
        return;
    }
    bool leaves = s && (p->goal == MEMBER_GONE || cluster_awaits_directory(p, s) ||
                        (s->role == RAFT_VOTER && p->goal == MEMBER_STANDBY));
    if (leaves && s->role == RAFT_VOTER && !cluster_majority_stays_without(c, id, &up, &voters)) {
        snprintf(
            text, size,
            "waits until a majority of the other voters is reachable, up to date and not drained (%zu of %zu now)",
            up, voters);
    } else if (leaves) {
        snprintf(text, size, "being removed or demoted");
    } else if (cluster_awaits_directory(p, s)) {
        const char *trouble = peers_trouble(c->peers, id);
        snprintf(text, size,
                 "waits for holdfastd to be started at %s with an empty data directory%s%.120s",
                 p->address, trouble[0] ? ": " : "", trouble);
    } else if (s && s->role == RAFT_SPARE) {
        snprintf(text, size, "waits until the cluster can connect to it");
    } else if (s && r && r->to_fetch) {
        snprintf(text, size, "%s", cluster_describe_fetch(r).text);
    } else if (s && s->role == RAFT_STANDBY && p->goal == MEMBER_VOTER) {
        snprintf(text, size, "catching up: %" PRIu64 " of %" PRIu64 " entries",
                 has < end ? has : end, end);
    }
}
