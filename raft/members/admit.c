/* admit.c: which nodes may connect to this one, and which may join the cluster.
 *
 * Happy path: a member of the configuration is admitted if it still has the log that it once had.
 * An empty node that the operator has announced is noted when it asks to join; the leader then adds
 * it (raft/members/members.c). Failure modes: any other node is refused, with a command that fixes
 * the problem, if there is one. */
#include "raft/cluster_impl.h"

#include "protocol/base/mutation.h"
#include "raft/core/known_logs.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* clang-format off */
#define MSG_NODE_WAS_REMOVED \
    "node %" PRIu64 " was removed from cluster %s; its id is never used again. To bring it back, delete its configuration, secret and data, and on any member run: holdfast token create"
#define MSG_FORMED_ALONE \
    "node %" PRIu64 " was empty and has formed a new cluster alone, but it is a member of cluster %s (says node %" PRIu64 "): empty its data directory, put join = instead of initial_cluster into its configuration, and on any other member run: holdfast member replace %" PRIu64
/* clang-format on */

/* a node that has asked to join counts as present for this long */
constexpr struct duration CLAIM_TIME = SECONDS(10);
/* time between two writes of how far the other members' logs reach */
constexpr struct duration REMEMBER_TIME = SECONDS(5);

/* A request to join from an empty node. The operator has planned a new data directory for the
 * member with this id. */
struct member_claim {
    uint64_t id, random;
    /* The number that the cluster had reserved for the new data directory when the node asked
     * (member_plan.counter). If another number is reserved by now, this request is invalid. */
    uint64_t counter;
    struct instant at;
};

struct admission {
    struct cluster *cluster;
    struct member_claim claims[CLUSTER_MEMBERS_MAX];
    /* fires every few seconds, to store how far the other members' logs reach */
    struct env_timer remember;
};

/* ---- refusals ---- */

/* libraft sends nothing to a removed member, so the members that it calls have to tell it.
 *
 * Example: n3 is switched off when it is removed. After its next start it still believes that it is
 * a voter, and asks n1 and n2 for votes. They refuse its connections with this text, and n3 ends.
 */
bool cluster_refuse_removed(const struct cluster *c, uint64_t id, struct message_refusal *why)
{
    CHECK(!core_uncommitted_change(c->core) && state_members_retired(&c->state->members, id));
    return message_refuse(why, REFUSAL_REMOVED, MSG_NODE_WAS_REMOVED, id, c->formation.cluster);
}

static bool admit_refuse_replaced(const struct cluster *c, uint64_t id, struct message_refusal *why)
{
    return message_refuse(
        why, REFUSAL_REMOVED,
        "node %" PRIu64
        " was replaced: this data directory no longer belongs to cluster %s; the new node must start with an empty one",
        id, c->formation.cluster);
}

static bool admit_refuse_unheard(const struct cluster *c, const struct message_hello *h,
                                 struct message_refusal *why)
{
    return message_refuse(why, REFUSAL_UNHEARD,
                          "node %" PRIu64 " does not know yet that node %" PRIu64 " is a member",
                          c->id, h->from);
}

/* ---- who is admitted ---- */

/* How much of the log a member is known to have: from its last report, and from the messages of
 * libraft. */
static struct known_log admit_known_log(const struct cluster *c, const struct raft_server *s)
{
    const struct cluster_member_info *r = cluster_report_of(c, s->id);
    uint64_t shown = rio_held(c->rio, s->id, s->address);
    return (struct known_log){.id = s->id,
                              .incarnation = cluster_server_incarnation(s),
                              .held = r && r->applied > shown ? r->applied : shown,
                              .term = r ? r->term : 0};
}

/* Does the caller still have the term and the entries that it once had? If not, its disk is an old
 * image or was damaged. Its vote could then elect a leader that lacks acknowledged entries. */
static bool admit_still_has_log(const struct cluster *c, const struct message_hello *h,
                                const struct raft_server *s, struct message_refusal *why)
{
    struct known_log log = admit_known_log(c, s);
    const struct known_logs *known = rio_known_logs(c->rio);
    /* what we knew of the member's log before our last start */
    const struct known_log *before = known ? known_logs_of(known, h->from, h->incarnation)
                                           : nullptr;
    if (before && !MUTATED(MEMORY)) {
        log.held = before->held > log.held ? before->held : log.held;
        log.term = before->term > log.term ? before->term : log.term;
    }
    if ((h->last_stored >= log.held && h->term >= log.term) || MUTATED(LOST)) {
        return true;
    }
    /* Its last report may be older than the entries that it has acknowledged. */
    uint64_t held_term = rio_term_at(c->rio, log.held);
    log.term = held_term > log.term ? held_term : log.term;
    if (h->term >= log.term) {
        return message_refuse(
            why, REFUSAL_SHORT_LOG,
            "node %" PRIu64
            " has lost entries that it had acknowledged: its log ends with entry %" PRIu64
            ", but node %" PRIu64 " knows that it had entry %" PRIu64,
            h->from, h->last_stored, c->id, log.held);
    }
    return message_refuse(
        why, REFUSAL_LOST,
        "node %" PRIu64 " has lost data that it had acknowledged (its log ends with entry %" PRIu64
        ", term %" PRIu64 "; it had entry %" PRIu64 ", term %" PRIu64
        "): was its disk restored from an old image? On any member run: holdfast member replace %" PRIu64
        "; then empty its data directory and start it",
        h->from, h->last_stored, h->term, log.held, log.term, h->from);
}

void cluster_remember_logs(struct cluster *c)
{
    const struct raft_configuration *configuration = core_members(c->core);
    struct known_log rows[KNOWN_LOGS_MAX];
    size_t n = 0;
    if (!c->started || !configuration->n || !rio_known_logs(c->rio)) {
        /* we do not know the members yet, so the file stays as it is */
        return;
    }
    for (unsigned i = 0; i < configuration->n && n < KNOWN_LOGS_MAX; i++) {
        const struct raft_server *s = &configuration->servers[i];
        if (s->id != c->id) {
            rows[n++] = admit_known_log(c, s);
        }
    }
    known_logs_take(rio_known_logs(c->rio), rows, n);
    if (cluster_has_caught_up(c)) {
        rio_limit_held(c->rio);
    }
    known_logs_store(rio_known_logs(c->rio));
}

static void admit_remember_again(struct env_timer *timer)
{
    struct cluster *c = CONTAINER_OF(timer, struct admission, remember)->cluster;
    if (!c->closing) {
        cluster_remember_logs(c);
        env_timer_start(timer, REMEMBER_TIME);
    }
}

/* The caller belongs to our cluster, but its data directory is not the one that our configuration
 * has for its id. While the removal of the caller's directory is uncommitted, refuses it as
 * "unheard": raft/net.c then admits it as a guest (net_add_guest), because it may still lead and
 * take the removal back. */
static bool admit_refuse_directory(const struct cluster *c, const struct message_hello *h,
                                   const struct raft_server *s, struct message_refusal *why)
{
    const struct member_plan *p = state_members_plan(&c->state->members, h->from);
    uint64_t theirs = INCARNATION_COUNTER(h->incarnation),
             ours = INCARNATION_COUNTER(cluster_server_incarnation(s));
    bool settled = !core_uncommitted_change(c->core);
    if (settled && !s && state_members_retired(&c->state->members, h->from)) {
        return cluster_refuse_removed(c, h->from, why);
    }
    if (s && theirs < ours &&
        INCARNATION_RANDOM(h->incarnation) == INCARNATION_RANDOM(cluster_server_incarnation(s))) {
        /* Same data directory, but the cluster has given it a higher number since. The node will
         * ask to join again, and the answer tells it that number. */
        return message_refuse(why, REFUSAL_OTHER,
                              "node %" PRIu64
                              " was readmitted and does not know it yet; it retries automatically",
                              h->from);
    }
    /* A newer data directory enters the configuration only after the removal of the older one is
     * committed. So the caller's directory is removed for good. If it were admitted even for a
     * while (net_add_guest), the caller would vote in the place of the newer directory, and its
     * vote would be counted. */
    if ((s && theirs < ours && (settled || !MUTATED(REPLACED))) ||
        (settled && !s && p && theirs < p->counter)) {
        return admit_refuse_replaced(c, h->from, why);
    }
    if (s && theirs == ours) {
        return message_refuse(
            why, REFUSAL_INCARNATION,
            "the data directory of node %" PRIu64
            " is not the one that cluster %s knows; if that one is lost, on any member run: holdfast member replace %" PRIu64,
            h->from, c->formation.cluster, h->from);
    }
    return admit_refuse_unheard(c, h, why);
}

static bool admit_refuse_empty_node(const struct cluster *c, uint64_t id,
                                    const struct raft_server *s, struct message_refusal *why)
{
    const struct member_plan *p = state_members_plan(&c->state->members, id);
    if (p && p->goal != MEMBER_GONE && cluster_awaits_directory(p, s)) {
        return message_refuse(why, REFUSAL_INVITED, "cluster %s exists and waits for node %" PRIu64,
                              c->formation.cluster, id);
    }
    if (s) {
        return message_refuse(
            why, REFUSAL_EXISTS,
            "node %" PRIu64
            " is empty but cluster %s exists; on any member run: holdfast member replace %" PRIu64,
            id, c->formation.cluster, id);
    }
    if (state_members_retired(&c->state->members, id)) {
        return core_uncommitted_change(c->core)
                   ? message_refuse(why, REFUSAL_OTHER, "node %" PRIu64 " is being removed", id)
                   : cluster_refuse_removed(c, id, why);
    }
    return message_refuse(
        why, REFUSAL_UNKNOWN,
        "node %" PRIu64
        " is not a member of cluster %s yet; on any member run: holdfast member add %" PRIu64
        " ADDR",
        id, c->formation.cluster, id);
}

bool cluster_admit(const struct cluster *c, const struct message_hello *h,
                   struct message_refusal *why)
{
    const struct raft_server *s = cluster_server(c, h->from);
    if (MUTATED(INCARNATION)) {
        return true;
    }
    if (h->level < LEVEL_OLDEST) {
        return message_refuse(
            why, REFUSAL_LEVEL,
            "node %" PRIu64
            " has the feature level of Holdfast 0.4 or older, and cannot be in one cluster with node %" PRIu64
            ": upgrade all nodes to 0.5 first",
            h->from, c->id);
    }
    if (!c->started || !core_members(c->core)->n) {
        /* We have no log yet. All that we know of the members is what we were told when we
         * joined. */
        const struct formation_member *m = formation_find(c->formation.members, c->formation.n,
                                                          h->from);
        if (m && m->incarnation == h->incarnation) {
            return true;
        }
        return admit_refuse_unheard(c, h, why);
    }
    if (s && cluster_server_incarnation(s) == h->incarnation) {
        if (h->level < cluster_level(c)) {
            return message_refuse(
                why, REFUSAL_LEVEL,
                "node %" PRIu64
                " supports only feature level %u, cluster %s uses level %u: install the holdfastd that it ran before, or a newer one",
                h->from, h->level, c->formation.cluster, cluster_level(c));
        }
        return admit_still_has_log(c, h, s, why);
    }
    return h->cluster[0] ? admit_refuse_directory(c, h, s, why)
                         : admit_refuse_empty_node(c, h->from, s, why);
}

/* Another cluster has called this node as its member. If this node is alone in its own cluster, and
 * that cluster is still empty, the node was probably wiped and has then formed a new cluster by
 * mistake: ends the node. */
void cluster_admit_claimed(struct cluster *c, const struct message_hello *h)
{
    char text[512];
    if (c->closing || c->formation.n > 1 || c->state->has_source || state_file(c->state) ||
        INCARNATION_COUNTER(formation_incarnation(&c->formation))) {
        return;
    }
    snprintf(text, sizeof text, MSG_FORMED_ALONE, c->id, h->cluster, h->from, c->id);
    cluster_refused(c, text);
}

/* ---- an empty node asks to join ---- */

/* The empty node with this id that asked to join a moment ago; NULL: none has. */
static const struct member_claim *admit_find_claim(const struct cluster *c, uint64_t id)
{
    for (size_t i = 0; i < CLUSTER_MEMBERS_MAX; i++) {
        if (c->admission->claims[i].id == id &&
            time_lt(env_since(c->loop, c->admission->claims[i].at), CLAIM_TIME)) {
            return &c->admission->claims[i];
        }
    }
    return nullptr;
}

uint64_t cluster_claimed_incarnation(const struct cluster *c, const struct member_plan *p)
{
    const struct member_claim *claim = admit_find_claim(c, p->id);
    return claim && claim->counter == p->counter
               ? p->counter << INCARNATION_RANDOM_BITS | claim->random
               : 0;
}

static void admit_list_for_joiner(const struct cluster *c, struct message_join_answer *a)
{
    struct formation_member *m = a->members;
    for (size_t i = 0; a->n < MESSAGE_MEMBERS_MAX && cluster_member_at(c, i, m); i++) {
        if (m->incarnation) {
            /* an incarnation proves a member's identity, so only an accepted node is told the
             * incarnations */
            m->incarnation = a->verdict == JOIN_YES ? m->incarnation : 0;
            m = &a->members[++a->n];
        }
    }
}

static void admit_note_claim(struct cluster *c, const struct message_join *j, uint64_t counter)
{
    struct member_claim *place = nullptr;
    for (size_t i = 0; i < CLUSTER_MEMBERS_MAX && (!place || place->id != j->id); i++) {
        if (c->admission->claims[i].id == j->id ||
            (!place && !admit_find_claim(c, c->admission->claims[i].id))) {
            place = &c->admission->claims[i];
        }
    }
    if (place) {
        *place = (struct member_claim){.id = j->id,
                                       .random = INCARNATION_RANDOM(j->incarnation),
                                       .counter = counter,
                                       .at = env_now(c->loop)};
        cluster_members_wake(c);
        cluster_pump_later(c);
    }
}

static enum join_verdict admit_judge_join(struct cluster *c, const struct message_join *j,
                                          struct message_refusal *why)
{
    const struct raft_server *s = cluster_server(c, j->id);
    const struct member_plan *p = state_members_plan(&c->state->members, j->id);
    if (j->cluster[0] && strcmp(j->cluster, c->formation.cluster)) {
        message_refuse(why, REFUSAL_CLUSTER,
                       "node %" PRIu64 " belongs to cluster %s, this is cluster %s", j->id,
                       j->cluster, c->formation.cluster);
        return JOIN_NO;
    }
    if (j->level < cluster_level(c)) {
        message_refuse(
            why, REFUSAL_LEVEL,
            "node %" PRIu64
            " supports only feature level %u, cluster %s uses level %u: install a newer holdfastd",
            j->id, j->level, c->formation.cluster, cluster_level(c));
        return JOIN_NO;
    }
    if (s &&
        INCARNATION_RANDOM(cluster_server_incarnation(s)) == INCARNATION_RANDOM(j->incarnation)) {
        return core_uncommitted_change(c->core) ? JOIN_WAIT : JOIN_YES;
    }
    if (j->cluster[0] && p && INCARNATION_COUNTER(j->incarnation) < p->counter) {
        /* the caller was a member and is being replaced by a new data directory, which begins
         * empty */
        admit_refuse_replaced(c, j->id, why);
        return JOIN_NO;
    }
    if (p && p->goal != MEMBER_GONE && cluster_awaits_directory(p, s)) {
        if (c->leading) {
            admit_note_claim(c, j, p->counter);
        }
        snprintf(why->text, sizeof why->text, "%s",
                 s ? "its old data directory is being removed" : "being added to the cluster");
        return JOIN_WAIT;
    }
    admit_refuse_empty_node(c, j->id, s, why);
    /* An empty node waits for `member add` or `member replace`. A directory that has joined before
     * is refused, but only by the leader: a follower may not know yet that it is a member. */
    bool sure = why->why == REFUSAL_REMOVED ||
                (why->why == REFUSAL_EXISTS && j->cluster[0] && c->leading);
    return sure && !core_uncommitted_change(c->core) ? JOIN_NO : JOIN_WAIT;
}

void cluster_admit_join(void *owner, struct cur *body, struct buf *answer)
{
    struct cluster *c = owner;
    struct message_join j;
    struct message_refusal why = {.why = REFUSAL_OTHER};
    struct message_join_answer a = {.verdict = JOIN_WAIT};
    if (message_join_get(body, &j) || c->closing) {
        return;
    }
    snprintf(a.cluster, sizeof a.cluster, "%s", c->started ? c->formation.cluster : "none yet");
    if (c->started && core_members(c->core)->n) {
        a.verdict = admit_judge_join(c, &j, &why);
        a.leader = cluster_leader(c);
        admit_list_for_joiner(c, &a);
    } else {
        snprintf(why.text, sizeof why.text, "node %" PRIu64 " does not belong to a cluster yet",
                 c->id);
    }
    snprintf(a.text, sizeof a.text, "%s", why.text);
    message_join_answer_put(answer, &a);
}

/* ---- open and close ---- */

void cluster_admit_open(struct cluster *c)
{
    c->admission = MEM_NEW(struct admission, .cluster = c);
    env_timer_open(c->loop, &c->admission->remember, admit_remember_again);
    if (rio_known_logs(c->rio)) {
        env_timer_start(&c->admission->remember, REMEMBER_TIME);
    }
}

void cluster_admit_close(struct cluster *c)
{
    env_timer_close(&c->admission->remember);
}
