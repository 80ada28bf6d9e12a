/* members.c: who is a member, and how that changes.
 *
 * The operator's requests are in the replicated state, as plans (raft/state/state_members.h). The
 * current members are in libraft's configuration. The leader changes the configuration until it
 * matches the plans, one member at a time:
 *
 * - New member: an empty node asks to join and names its data directory. It is added as a spare.
 *   Once the leader can reach it, it becomes a standby: it fetches the files that the log no longer
 *   has (raft/fetch/fetch.h), and gets the log. Once its log is as long as the leader's was a
 *   moment ago, it becomes a voter.
 * - Replaced member: the old data directory is removed. After that is committed, the steps are
 *   those of a new member.
 * - Removed member: the plan retires its id. Then the member is removed.
 * - Demoted member: it becomes a standby.
 *
 * A leader that has to be removed or demoted transfers the leadership first, and the next leader
 * carries out the plan. A change waits while it would leave less than a majority of the voters
 * reachable and not drained.
 *
 * Rules for libraft: a change begins only after this term's NOOP has been applied, and while no
 * entry is in flight. The change is complete when libraft no longer has an uncommitted change. */
#include "raft/cluster_impl.h"

#include "raft/core/configuration.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <inttypes.h>
#include <stdio.h>

/* time between two checks whether the next step of a plan can begin */
constexpr struct duration LOOK_TIME = MILLISECONDS(100);

struct members {
    struct cluster *cluster;
    /* log indexes of the committed and the uncommitted configuration when net.c was last told who
     * the members are */
    uint64_t seen_index, seen_uncommitted;
    /* net.c has to be told again who the members are, for example because of a new plan */
    bool changed;
    /* on the leader: runs while there is a plan to carry out, or a feature level to raise */
    struct env_timer timer;
    bool looks;    /* true while `timer` is running */
    bool settling; /* a MEMBER_DONE or MEMBER_LEVEL entry of ours is not applied yet */
    /* Last index of the log when `timer` last expired, and when it expired the time before. A
     * standby whose log reaches level_index has caught up, and may become a voter. */
    uint64_t look_index, level_index;
};

/* ---- telling the network who the members are ---- */

void cluster_members_changed(struct cluster *c)
{
    c->members->changed = true;
}

void cluster_members_tell_network(struct cluster *c)
{
    struct formation_member members[FORMATION_MEMBERS_MAX] = {};
    const struct state_members *plans = &c->state->members;
    size_t n = 0;
    bool same = c->members->seen_index == core_committed_change(c->core) &&
                c->members->seen_uncommitted == core_uncommitted_change(c->core);
    if (!c->peers || (same && !c->members->changed) || !core_members(c->core)->n) {
        return;
    }
    c->members->seen_index = core_committed_change(c->core);
    c->members->seen_uncommitted = core_uncommitted_change(c->core);
    c->members->changed = false;
    for (size_t i = 0; n < FORMATION_MEMBERS_MAX && cluster_member_at(c, i, &members[n]); i++) {
        n += members[n].incarnation != 0;
    }
    for (size_t i = 0; i < plans->n_plans && n < FORMATION_MEMBERS_MAX; i++) {
        if (plans->plans[i].counter && !cluster_server(c, plans->plans[i].id) &&
            plans->plans[i].id != c->id) {
            members[n] = (struct formation_member){.id = plans->plans[i].id};
            snprintf(members[n++].address, sizeof members->address, "%s", plans->plans[i].address);
        }
    }
    net_members(c, members, n);
    if (!cluster_server(c, c->id) && !c->members->seen_uncommitted &&
        state_members_retired(&c->state->members, c->id) && c->handler->refused) {
        struct message_refusal why;
        cluster_refuse_removed(c, c->id, &why);
        formation_removed(&c->formation, why.text);
        c->handler->refused(c->owner, why.text);
    }
}

/* ---- the next change ---- */

static void members_on_proposed(void *arg, int status)
{
    struct cluster *c = arg;
    (void)status; /* if the proposal failed, the next check of the planned changes repeats it */
    c->members->settling = false;
}

static void members_propose(struct cluster *c, const struct entry_member *m)
{
    LOCAL_BUF(b, ENTRY_MAX);
    entry_put_member(&b, m);
    c->members->settling = true;
    cluster_propose(c, &b, members_on_proposed, c);
}

static bool members_change_begun(struct cluster *c, int rv, const char *what, uint64_t id)
{
    if (rv) {
        env_log(c->loop, ENV_WARN, "members: cannot change node %" PRIu64 " now (%s): %s", id, what,
                raft_strerror(rv));
        return false;
    }
    env_log(c->loop, ENV_INFO, "members: changing node %" PRIu64 ": %s", id, what);
    return true;
}

/* Hands the lead to another voter. A leader never removes or demotes itself: two nodes could then
 * lead in one term.
 *
 * Example: n1 and n2 are the voters, and n1 leads term 5. n1 demotes itself. n2 stores that change
 * and is now the only voter by its own log. It needs nobody's vote and leads at once, also in
 * term 5. n1 still leads term 5. Two different entries get the same index and term. */
static void members_transfer_leader(struct cluster *c)
{
    uint64_t to = cluster_best_successor(c);
    if (to && !cluster_transfer(c, to)) {
        env_log(c->loop, ENV_INFO,
                "members: transferring leadership to node %" PRIu64
                ": this node is being removed or demoted",
                to);
    }
}

static bool members_may_leave(const struct cluster *c, const struct raft_server *s)
{
    size_t up, voters;
    return s->role != RAFT_VOTER || cluster_majority_stays_without(c, s->id, &up, &voters);
}

static bool members_remove(struct cluster *c, const struct raft_server *s)
{
    uint64_t id = s->id;
    if (!members_may_leave(c, s)) {
        return false;
    }
    if (id == c->id) {
        members_transfer_leader(c);
        return false;
    }
    return members_change_begun(c, core_remove(c->core, id), "removed", id);
}

static bool members_add(struct cluster *c, const struct member_plan *p)
{
    struct formation_member m = {.id = p->id, .incarnation = cluster_claimed_incarnation(c, p)};
    char address[CONFIGURATION_ADDRESS];
    if (!m.incarnation || core_members(c->core)->n >= CLUSTER_MEMBERS_MAX) {
        return false;
    }
    snprintf(m.address, sizeof m.address, "%s", p->address);
    formation_address(&m, address, sizeof address);
    return members_change_begun(c, core_add(c->core, p->id, address), "added as a spare", p->id);
}

static bool members_assign_role(struct cluster *c, const struct raft_server *s, int role,
                                const char *what)
{
    uint64_t id = s->id;
    return members_change_begun(c, core_assign(c->core, id, role), what, id);
}

static bool members_promote(struct cluster *c, const struct raft_server *s)
{
    size_t up, voters;
    uint64_t matched = rio_matched(c->rio, s->id, s->address);
    cluster_majority_without(c, s->id, &up, &voters);
    if (!cluster_is_up(c, s->id) || up + 1 <= (voters + 1) / 2 || !matched ||
        matched < c->members->level_index || core_is_promoting(c->core)) {
        return false;
    }
    return members_assign_role(c, s, RAFT_VOTER, "has caught up, becomes a voter");
}

/* Does the next step of the change that the operator has planned for one member. True: a change is
 * under way. A replaced member is removed first, and added again only after that is committed:
 * libraft remembers how far its old log reached.
 *
 * Example: n1 and n3 have entry 500, and n2 ends at 499. n3 comes back with an empty disk. If it
 * stayed a voter and n1 died, n2 and n3 would elect n2, and entry 500 would be lost. The removal of
 * n3 is committed only when n2 has entry 500 too. */
static bool members_step_plan(struct cluster *c, const struct member_plan *p)
{
    const struct raft_server *s = cluster_server(c, p->id);
    if (s && (p->goal == MEMBER_GONE || cluster_awaits_directory(p, s))) {
        return members_remove(c, s);
    }
    if (!s && p->goal != MEMBER_GONE && p->counter) {
        return members_add(c, p);
    }
    if (s && s->role == RAFT_SPARE) {
        return cluster_is_up(c, s->id) &&
               members_assign_role(c, s, RAFT_STANDBY,
                                   "becomes a standby and receives the cluster's data");
    }
    if (s && s->role == RAFT_STANDBY && p->goal == MEMBER_VOTER) {
        return members_promote(c, s);
    }
    if (s && s->role == RAFT_VOTER && p->goal == MEMBER_STANDBY) {
        if (s->id == c->id) {
            members_transfer_leader(c);
            return false;
        }
        return members_may_leave(c, s) &&
               members_assign_role(c, s, RAFT_STANDBY, "becomes a standby");
    }
    struct entry_member done = {
        .verb = MEMBER_DONE, .id = p->id, .goal = p->goal, .counter = p->counter};
    members_propose(c, &done);
    return false;
}

/* Raises the cluster's feature level once all members know a higher one. Entries may use it from
 * then on. */
static void members_raise_level(struct cluster *c)
{
    const struct raft_configuration *configuration = core_members(c->core);
    uint32_t level = c->level;
    for (unsigned i = 0; i < configuration->n; i++) {
        const struct raft_server *s = &configuration->servers[i];
        const struct cluster_member_info *r = cluster_report_of(c, s->id);
        uint32_t theirs = s->id == c->id ? c->level : r ? r->level : 0;
        level = theirs < level ? theirs : level;
    }
    if (level > c->state->members.level) {
        struct entry_member m = {.verb = MEMBER_LEVEL, .level = level};
        env_log(c->loop, ENV_INFO,
                "members: raising the cluster's feature level to %u: all members support it",
                level);
        members_propose(c, &m);
    }
}

/* No change begins before this leader's NOOP is applied (c->leading is set then). Otherwise
 * committed entries could be lost.
 *
 * Example: n1 to n4 are the voters. n1 leads term 1 and appends "add n5". That reaches only n5, and
 * n1 is cut off. n2 leads term 2, removes n1 and commits that with n3: n2 and n3 are a majority of
 * the three voters that remain. Then n1 comes back. By its own log there are five voters; n4 and n5
 * elect it, and it overwrites what n2 has committed. With this rule, n2 first commits its NOOP, for
 * which it needs n3 and n4. So n4 has an entry of term 2 and refuses to vote for n1. */
static bool members_begin_change(struct cluster *c)
{
    const struct state_members *plans = &c->state->members;
    CHECK(c->leading && c->noop_term == core_term(c->core));
    if (c->members->settling || core_is_transferring(c->core) || core_is_promoting(c->core)) {
        return false;
    }
    for (size_t i = 0; i < plans->n_plans; i++) {
        if (members_step_plan(c, &plans->plans[i])) {
            return true;
        }
        if (c->members->settling || core_is_transferring(c->core)) {
            return false;
        }
    }
    if (c->level > c->state->members.level) {
        members_raise_level(c);
    }
    return false;
}

static bool members_have_work(const struct cluster *c)
{
    return c->leading && (c->state->members.n_plans || c->level > c->state->members.level);
}

bool cluster_members_come_first(struct cluster *c)
{
    return (c->leading && core_uncommitted_change(c->core)) ||
           (members_have_work(c) && (cluster_proposals_in_flight(c) || members_begin_change(c)));
}

static void cluster_members_look_again(struct env_timer *timer)
{
    struct cluster *c = CONTAINER_OF(timer, struct members, timer)->cluster;
    c->members->looks = false;
    if (c->closing || !c->leading) {
        return;
    }
    c->members->level_index = c->members->look_index;
    c->members->look_index = core_last(c->core);
    cluster_pump_later(c);
    cluster_members_wake(c);
}

void cluster_members_wake(struct cluster *c)
{
    if (members_have_work(c) && !c->members->looks) {
        c->members->looks = true;
        c->members->look_index = c->members->look_index ? c->members->look_index
                                                        : core_last(c->core);
        env_timer_start(&c->members->timer, LOOK_TIME);
    }
}

void cluster_members_open(struct cluster *c)
{
    c->members = MEM_NEW(struct members, .cluster = c);
    env_timer_open(c->loop, &c->members->timer, cluster_members_look_again);
}

void cluster_members_close(struct cluster *c)
{
    env_timer_close(&c->members->timer);
}
