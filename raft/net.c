/* net.c: who may speak to this node, the formation of the cluster, and what arrives from the other
 * members.
 *
 * Happy path: another node connects and sends a hello. It is admitted if it belongs to our cluster
 * and has the incarnation that we know. From then on its frames are decoded. Raft messages go to
 * our libraft, with the sender's current address and its incarnation. All other messages go to the
 * part of the cluster that they are for.
 *
 * Failure modes: a refused node gets the reason. If a member refuses this node for a permanent
 * reason (it was removed or replaced, has lost data, or its program is too old), this node exits. A
 * message that cannot be sent is dropped, because raft retransmits it. */
#include "raft/cluster_impl.h"

#include "protocol/base/mutation.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* clang-format off */
#define MSG_CLUSTER_WAS_RECOVERED \
    "node %" PRIu64 " was recovered as a new cluster, which has replaced the source: node %" PRIu64 " must not run as a member of the old cluster %s. Its binlog files may have commits that the new cluster lacks. Save them, empty its data directory, and join the new cluster"
/* clang-format on */

/* time between two formation messages to the same node */
constexpr struct duration FORM_TIME = MILLISECONDS(200);
/* time between two reports to the same member */
constexpr struct duration REPORT_TIME = SECONDS(1);
constexpr int FRAME_MAX = MESSAGE_HEAD + MESSAGE_MAX;

struct net {
    struct cluster *cluster;
    struct formation_member members[FORMATION_MEMBERS_MAX];
    size_t n;
    struct env_timer form, report;
    bool ended; /* this node was refused for good, and takes no part in the cluster any more */
};

static struct formation_member *net_find_member(struct cluster *c, uint64_t id)
{
    return formation_find(c->net->members, c->net->n, id);
}

static bool net_is_formed(const struct cluster *c)
{
    return formation_is_member(&c->formation);
}

/* The name of the cluster; "" until it is formed. */
static const char *net_name(const struct cluster *c)
{
    return net_is_formed(c) ? c->formation.cluster : "";
}

static void net_give_up(struct cluster *c, const char *text)
{
    if (!c->net->ended) {
        c->net->ended = true;
        cluster_refused(c, text);
    }
}

void net_give_up_for_good(struct cluster *c, const char *text)
{
    if (!c->net->ended) {
        formation_bar(&c->formation, text);
        net_give_up(c, text);
    }
}

/* ---- hello ---- */

static void net_fill_hello(void *owner, uint64_t to, struct message_hello *h)
{
    struct cluster *c = owner;
    const struct formation_member *m = net_find_member(c, to);
    h->level = c->level;
    h->from = c->id;
    h->to = to;
    h->incarnation = formation_incarnation(&c->formation);
    h->to_incarnation = m ? m->incarnation : 0;
    snprintf(h->cluster, sizeof h->cluster, "%s", net_name(c));
    h->list = c->formation.list;
    h->term = rio_term(c->rio);
    h->last_stored = rio_protected_index(c->rio);
    const struct formation_member *self = net_find_member(c, c->id);
    snprintf(h->address, sizeof h->address, "%s", net_is_formed(c) && self ? self->address : "");
}

/* Admits a node of our cluster that has connected to us, for the time being (as a guest). This is
 * for a node that our log does not name as a member yet, or whose removal is not committed yet. It
 * may be the one that brings us the missing entries, and the members that we know may all be dead.
 * The guest stays until our log brings a new list of members. */
static bool net_add_guest(struct cluster *c, const struct message_hello *h)
{
    struct formation_member *m = net_find_member(c, h->from);
    struct env_addr addr;
    if (!h->address[0] || env_addr_parse(h->address, 0, &addr, nullptr) ||
        (!m && c->net->n == FORMATION_MEMBERS_MAX)) {
        return false;
    }
    if (m && m->incarnation && m->incarnation != h->incarnation) {
        peers_remove(c->peers, h->from);
    }
    m = m ? m : &c->net->members[c->net->n++];
    *m = (struct formation_member){.id = h->from, .incarnation = h->incarnation};
    snprintf(m->address, sizeof m->address, "%s", h->address);
    peers_set(c->peers, m->id, m->address);
    env_log(c->loop, ENV_INFO,
            "raft: node %" PRIu64
            " at %s is a member that this node's log does not name yet; accepting it",
            m->id, m->address);
    return true;
}

static bool net_is_known_member(struct cluster *c, const struct message_hello *h,
                                struct message_refusal *why)
{
    const struct formation_member *m = net_find_member(c, h->from);
    if (cluster_admit(c, h, why)) {
        return true;
    }
    return why->why == REFUSAL_UNHEARD && m && m->incarnation == h->incarnation;
}

/* Has the caller's cluster accepted this node as a member, and did this node stop before it had
 * stored that? Then this node has to ask to join again. It can ask the caller, which matters if all
 * members in this node's own configuration are dead. */
static bool net_was_taken_in(const struct cluster *c, const struct message_hello *h)
{
    return c->formation.phase == FORMATION_EMPTY && h->cluster[0] &&
           INCARNATION_RANDOM(h->to_incarnation) ==
               INCARNATION_RANDOM(formation_incarnation(&c->formation));
}

/* The caller expects this node to have another data directory. Perhaps the caller is out of date
 * because it was itself removed or replaced. If that removal is committed here, `why` tells the
 * caller: no other node may be left to tell it. */
static bool net_caller_was_removed(struct cluster *c, const struct message_hello *h,
                                   struct message_refusal *why)
{
    return net_is_formed(c) && !cluster_admit(c, h, why) && why->why == REFUSAL_REMOVED;
}

/* True if this node is empty, the caller is a member of an existing cluster, and our configuration
 * lacks the caller or has another address for it. Then the caller's address is remembered: the
 * configured addresses may all be dead. */
static bool net_caller_has_new_address(const struct cluster *c, const struct formation_member *m,
                                       const struct message_hello *h)
{
    return c->formation.phase == FORMATION_EMPTY && h->cluster[0] &&
           (!m || (h->address[0] && strcmp(m->address, h->address) != 0));
}

/* The caller is of another cluster. Has this node left that cluster by `holdfast recover`, and
 * replaced the source since? Then the caller has to end.
 *
 * Example: the site with n1, n2 and db1 loses power. n3 is recovered, and db2 is promoted. When the
 * power returns, n1 and n2 are a majority, and would open db1 as a second source.
 *
 * Before a source change the caller goes on: the recovery may be a mistake, and the old cluster may
 * be the one that acknowledges a healthy source. */
static bool net_caller_is_superseded(const struct cluster *c, const struct message_hello *h)
{
    bool has_replaced = false;
    for (size_t i = 0; i < c->state->n_source_changes; i++) {
        const struct source_change *change = &c->state->source_changes[i];
        has_replaced = has_replaced || (source_change_is_final(change) &&
                                        !strcmp(change->end.cluster, c->formation.cluster));
    }
    /* A recovery keeps the random part of the incarnation, and raises its counter. */
    uint64_t own = formation_incarnation(&c->formation);
    return has_replaced && INCARNATION_RANDOM(h->to_incarnation) == INCARNATION_RANDOM(own) &&
           INCARNATION_COUNTER(h->to_incarnation) < INCARNATION_COUNTER(own);
}

static bool net_admit_hello(void *owner, const struct message_hello *h, struct message_refusal *why)
{
    struct cluster *c = owner;
    const struct formation_member *m = net_find_member(c, h->from);
    snprintf(why->cluster, sizeof why->cluster, "%s", net_name(c));
    if (h->from == c->id) {
        return message_refuse(why, REFUSAL_ID,
                              "two nodes have the id %" PRIu64 "; give each its own [node] id",
                              c->id);
    }
    if (h->to != c->id) {
        return message_refuse(why, REFUSAL_ID,
                              "this is node %" PRIu64 ", not node %" PRIu64 "; check the address",
                              c->id, h->to);
    }
    if (c->formation.phase == FORMATION_JOINING) {
        cluster_join_invited(c, h->address);
        return message_refuse(why, REFUSAL_OTHER,
                              "node %" PRIu64 " is empty and is asking to join the cluster", c->id);
    }
    if (net_is_formed(c) && h->cluster[0] && strcmp(h->cluster, c->formation.cluster)) {
        if (net_caller_is_superseded(c, h)) {
            return message_refuse(why, REFUSAL_RECOVERED, MSG_CLUSTER_WAS_RECOVERED, c->id, h->from,
                                  h->cluster);
        }
        if (h->to_incarnation) {
            cluster_admit_claimed(c, h);
        }
        return message_refuse(why, REFUSAL_CLUSTER,
                              "node %" PRIu64 " belongs to cluster %s, this is cluster %s", h->from,
                              h->cluster, c->formation.cluster);
    }
    if (h->to_incarnation && h->to_incarnation != formation_incarnation(&c->formation) &&
        !MUTATED(INCARNATION)) {
        if (net_was_taken_in(c, h)) {
            cluster_join_invited(c, h->address);
        }
        if (net_caller_was_removed(c, h, why)) {
            return false;
        }
        return message_refuse(
            why, REFUSAL_OTHER,
            "node %" PRIu64 " has another data directory than the one that node %" PRIu64 " knows",
            c->id, h->from);
    }
    if (net_is_formed(c)) {
        if (!net_is_known_member(c, h, why) &&
            !(why->why == REFUSAL_UNHEARD && net_add_guest(c, h))) {
            return false;
        }
        m = net_find_member(c, h->from);
    }
    if (net_caller_has_new_address(c, m, h)) {
        cluster_join_invited(c, h->address);
    }
    if (!m) {
        return message_refuse(why, REFUSAL_UNKNOWN, "node %" PRIu64 " is not a member of %s",
                              h->from, net_is_formed(c) ? c->formation.cluster : "initial_cluster");
    }
    if (!net_is_formed(c) && !h->cluster[0] && h->list != c->formation.list) {
        return message_refuse(why, REFUSAL_LIST,
                              "initial_cluster of node %" PRIu64
                              " differs from that of node %" PRIu64
                              ": both must list the same members with the same addresses",
                              h->from, c->id);
    }
    return true;
}

/* ---- formation ---- */

static void net_tell_formation(struct cluster *c, uint64_t id)
{
    LOCAL_BUF(b, FRAME_MAX);
    formation_put(&c->formation, &b);
    (void)peers_send(c->peers, id, &b);
}

static void net_tell_formation_to_all(struct cluster *c)
{
    for (size_t i = 0; i < c->net->n; i++) {
        if (c->net->members[i].id != c->id) {
            net_tell_formation(c, c->net->members[i].id);
        }
    }
}

static void net_step_formation(struct cluster *c)
{
    enum formation_phase before = c->formation.phase;
    if (formation_step(&c->formation)) {
        cluster_on_formed(c);
    }
    if (c->formation.phase != before) {
        net_tell_formation_to_all(c);
    }
}

static bool net_is_forming(const struct cluster *c)
{
    return c->formation.phase == FORMATION_EMPTY || c->formation.phase == FORMATION_PREPARED;
}

static void net_repeat_formation(struct env_timer *timer)
{
    struct cluster *c = CONTAINER_OF(timer, struct net, form)->cluster;
    if (net_is_forming(c) && !c->net->ended) {
        net_tell_formation_to_all(c);
        net_step_formation(c);
        env_timer_start(timer, FORM_TIME);
    }
}

static void net_on_formation(struct cluster *c, uint64_t from, struct cur *body)
{
    struct errmsg em;
    if (!net_is_forming(c)) {
        /* The sender may still be forming the cluster, so it is told that the cluster is formed. A
         * sender that says "formed" itself gets no answer: it would answer too, and so on
         * forever. */
        if (net_is_formed(c) && !formation_says_formed(*body)) {
            net_tell_formation(c, from);
        }
        return;
    }
    enum formation_phase before = c->formation.phase;
    int rv = formation_heard(&c->formation, from, body, &em);
    if (rv == E_EXISTS) {
        net_give_up(c, em.text);
    } else if (rv) {
        env_log(c->loop, ENV_ERROR, "raft: cannot form the cluster: %s",
                rv == E_INVALID ? em.text : err_text(rv));
    } else {
        if (c->formation.phase != before) {
            net_tell_formation_to_all(c);
        }
        net_step_formation(c);
    }
}

/* ---- peers ---- */

/* Once the cluster is formed, a node that answers at a member's address must be one that we would
 * admit. */
static bool net_check_welcome(void *owner, uint64_t, const struct message_hello *h,
                              struct message_refusal *why)
{
    struct cluster *c = owner;
    return !net_is_formed(c) || net_is_known_member(c, h, why);
}

static void net_on_peer_up(void *owner, uint64_t id)
{
    struct cluster *c = owner;
    flow_forget(c, id);
    if (!net_is_formed(c)) {
        net_tell_formation(c, id);
    } else if (rio_health(c->rio) != LOG_INTACT && !c->closing) {
        net_report(c, id); /* before any message of libraft: see net_on_append_result */
    }
}

static void net_on_refusal(void *owner, uint64_t, const struct message_refusal *why)
{
    struct cluster *c = owner;
    switch (why->why) {
    /* The refusing node knows that our removal is committed (raft/members/admit.c), so the removal
     * is final. */
    case REFUSAL_REMOVED:
        if (net_is_formed(c) && !strcmp(why->cluster, c->formation.cluster)) {
            formation_removed(&c->formation, why->text);
        }
        net_give_up(c, why->text);
        break;
    /* This node has forgotten a term, so its disk is an old image. Store the refusal: after a
     * restart, the node might meet only members that do not know of the loss, and vote with them.
     */
    case REFUSAL_LOST:
        if (net_is_formed(c) && !strcmp(why->cluster, c->formation.cluster)) {
            net_give_up_for_good(c, why->text);
        } else {
            net_give_up(c, why->text);
        }
        break;
    case REFUSAL_SHORT_LOG:
        if (c->started && !strcmp(why->cluster, c->formation.cluster)) {
            rio_told_of_loss(c->rio, why->text);
        }
        break;
    case REFUSAL_RECOVERED: net_give_up_for_good(c, why->text); break;
    case REFUSAL_INCARNATION:
    case REFUSAL_LEVEL: net_give_up(c, why->text); break;
    /* The sender may not know yet that the cluster waits for this node, but perhaps the leader
     * does. So this node asks to join. */
    case REFUSAL_EXISTS:
    case REFUSAL_INVITED:
        if (!net_is_formed(c) && !c->net->ended) {
            cluster_join_invited(c, "");
        }
        break;
    default: break;
    }
}

/* A member with a damaged log ends the leader's term (raft/core/io_floor.c). Commits should not
 * wait for an election timeout then. */
static void net_on_append_result(struct cluster *c, struct raft_message *m)
{
    bool led = core_leads(c->core) && !core_is_transferring(c->core);
    struct raft_message answer = *m;
    flow_receive(c, m);
    cluster_offers_answered(c, &answer);
    if (led && !core_leads(c->core) && cluster_health_of(c, m->server_id) >= LOG_SHORT) {
        cluster_election_renew(c);
    }
}

static void net_on_raft(struct cluster *c, uint64_t id, enum message_kind kind, struct cur *body)
{
    const struct formation_member *m = net_find_member(c, id);
    struct raft_message message;
    char address[FORMATION_ADDRESS + 32];
    if (!m || !m->incarnation || !net_is_formed(c)) {
        return;
    }
    if (message_raft_get(kind, body, &message)) {
        env_log(c->loop, ENV_ERROR, "raft: node %" PRIu64 " sent an invalid message; ignored it",
                id);
        return;
    }
    formation_address(m, address, sizeof address);
    message.server_id = id;
    message.server_address = address;
    if (c->closing || !c->started) {
        message_raft_free(&message);
        return;
    }
    if (message.type == RAFT_REQUEST_VOTE) {
        cluster_election_asked(c, &message.request_vote);
    }
    if (message.type == RAFT_APPEND_ENTRIES_RESULT) {
        net_on_append_result(c, &message);
    } else {
        rio_receive(c->rio, &message);
    }
}

static void net_on_message(void *owner, uint64_t id, enum message_kind kind, struct cur *body)
{
    struct cluster *c = owner;
    if (c->net->ended || cluster_has_diverged(c)) {
        return;
    }
    switch (kind) {
    case MESSAGE_FORM: net_on_formation(c, id, body); break;
    case MESSAGE_APPEND:
    case MESSAGE_APPEND_RESULT:
    case MESSAGE_VOTE:
    case MESSAGE_VOTE_RESULT:
    case MESSAGE_TIMEOUT_NOW: net_on_raft(c, id, kind, body); break;
    case MESSAGE_REPORT: cluster_report_take(c, id, body); break;
    case MESSAGE_ASK: cluster_take_question(c, id, true, body); break;
    case MESSAGE_ASK_NODE: cluster_take_question(c, id, false, body); break;
    case MESSAGE_ANSWER: cluster_take_answer(c, id, body); break;
    case MESSAGE_OFFER:
    case MESSAGE_FETCH:
    case MESSAGE_PIECE: cluster_fetch_heard(c, id, kind, body); break;
    default: break;
    }
}

/* On a narrow line one entry takes longer than an election timeout, and the leader's heartbeats
 * wait behind it. So its bytes count as a heartbeat, which libraft answers.
 *
 * Example: both followers are behind 5 Mbit/s, where an entry of 1 MiB needs 1.7 s. Without this,
 * the leader steps down in the middle of each large transaction, and the next one starts it over.
 */
static void net_on_receiving(void *owner, uint64_t id, const uint8_t *frame, size_t n)
{
    struct cluster *c = owner;
    const struct formation_member *m = net_find_member(c, id);
    char address[FORMATION_ADDRESS + 32];
    if (!m || c->net->ended || cluster_has_diverged(c) || c->closing || !c->started ||
        message_peek_append_term(frame, n) != core_term(c->core)) {
        return;
    }
    formation_address(m, address, sizeof address);
    /* Every leader has the committed entries, so this append fits any log. */
    uint64_t commit = core_commit(c->core), term = rio_term_at(c->rio, commit);
    struct raft_message heartbeat = {
        .type = RAFT_APPEND_ENTRIES, .server_id = id, .server_address = address};
    heartbeat.append_entries = (struct raft_append_entries){
        .term = core_term(c->core), .prev_log_index = commit, .prev_log_term = term};
    if (term && !core_installs(c->core)) {
        rio_receive(c->rio, &heartbeat);
    }
}

static void net_on_peer_gone(void *owner, uint64_t id)
{
    struct cluster *c = owner;
    if (!c->net->ended) {
        cluster_election_process_gone(c, id);
        cluster_poll_wake(c);
    }
}

[[nodiscard]] static bool net_find_token_key(void *owner, const char *id,
                                             uint8_t key[TLS_PSK_BYTES])
{
    struct cluster *c = owner;
    return c->handler->token_key && c->handler->token_key(c->owner, id, key);
}

static void net_on_redeem(void *owner, uint64_t ticket, const char *id, const char *from,
                          const struct token_request *request)
{
    struct cluster *c = owner;
    c->handler->redeem(c->owner, ticket, id, from, request);
}

void cluster_answer_holder(struct cluster *c, uint64_t ticket, struct buf *answer)
{
    if (c->peers) {
        peers_answer_holder(c->peers, ticket, answer);
    }
}

static const struct peers_handler peers_handler = {.hello = net_fill_hello,
                                                   .admit = net_admit_hello,
                                                   .welcomed = net_check_welcome,
                                                   .up = net_on_peer_up,
                                                   .join = cluster_admit_join,
                                                   .token_key = net_find_token_key,
                                                   .redeem = net_on_redeem,
                                                   .refused = net_on_refusal,
                                                   .message = net_on_message,
                                                   .receiving = net_on_receiving,
                                                   .gone = net_on_peer_gone};

/* ---- reports ---- */

void net_report(struct cluster *c, uint64_t id)
{
    for (size_t i = 0; i < c->net->n; i++) {
        uint64_t to = c->net->members[i].id;
        if (to != c->id && (!id || to == id) && peers_pending(c->peers, to) < PEERS_PENDING_MAX) {
            LOCAL_BUF(b, FRAME_MAX);
            message_begin(&b, MESSAGE_REPORT);
            cluster_report_put(c, to, &b);
            message_end(&b, 0);
            peers_send_report(c->peers, to, &b);
        }
    }
}

static void net_report_to_all(struct env_timer *timer)
{
    struct cluster *c = CONTAINER_OF(timer, struct net, report)->cluster;
    env_timer_start(timer, REPORT_TIME);
    cluster_tick(c);
    net_report(c, 0);
}

/* ---- what the owner calls ---- */

void net_members(struct cluster *c, const struct formation_member *members, size_t n)
{
    CHECK(n <= FORMATION_MEMBERS_MAX);
    for (size_t i = 0; i < c->net->n; i++) {
        bool stays = false;
        for (size_t j = 0; j < n; j++) {
            /* a member with a new data directory counts as a new member */
            stays = stays || (members[j].id == c->net->members[i].id &&
                              (members[j].incarnation == c->net->members[i].incarnation ||
                               !c->net->members[i].incarnation));
        }
        if (!stays && c->net->members[i].id != c->id) {
            peers_remove(c->peers, c->net->members[i].id);
        }
    }
    memcpy(c->net->members, members, n * sizeof *members);
    c->net->n = n;
    for (size_t i = 0; i < n; i++) {
        if (members[i].id != c->id) {
            peers_set(c->peers, members[i].id, members[i].address);
        }
    }
}

int net_open(struct cluster *c, const struct env_addr *listen, const struct peers_tls *tls,
             struct errmsg *em)
{
    c->net = MEM_NEW(struct net, .cluster = c);
    int rv = peers_open(c->loop, listen, tls, &peers_handler, c, &c->peers, em);
    if (rv) {
        return rv;
    }
    env_timer_open(c->loop, &c->net->form, net_repeat_formation);
    env_timer_open(c->loop, &c->net->report, net_report_to_all);
    net_members(c, c->formation.members, c->formation.n);
    env_timer_start(&c->net->report, REPORT_TIME);
    if (net_is_forming(c)) {
        env_timer_start(&c->net->form, DURATION_ZERO);
    }
    return 0;
}

void net_close(struct cluster *c, void (*closed)(void *cluster))
{
    env_timer_close(&c->net->form);
    env_timer_close(&c->net->report);
    peers_close(c->peers, closed, c);
    c->peers = nullptr;
}

/* The other nodes believe that this one is still forming the cluster: tell them that it is done. */
void net_formed(struct cluster *c)
{
    formation_formed(&c->formation);
    net_tell_formation_to_all(c);
}

void net_send(void *owner, const struct raft_message *m)
{
    struct cluster *c = owner;
    if (!c->peers || !peers_up(c->peers, m->server_id)) {
        return;
    }
    if (m->type == RAFT_APPEND_ENTRIES) {
        flow_send(c, m);
        return;
    }
    if (m->type == RAFT_APPEND_ENTRIES_RESULT && flow_repeats_answer(c, m)) {
        return;
    }
    if (m->type == RAFT_INSTALL_SNAPSHOT) {
        flow_forget(c, m->server_id);
        cluster_offers_made(c, m);
    }
    LOCAL_BUF(b, FRAME_MAX);
    if (message_raft_put(&b, m, 0)) {
        (void)net_send_frame(c, m->server_id, &b); /* Raft tolerates lost messages */
    }
}

bool net_send_parts(struct cluster *c, uint64_t id, struct buf *head, struct span rest)
{
    return !c->net->ended && (peers_pending(c->peers, id) < PEERS_PENDING_MAX || MUTATED(BOUND)) &&
           peers_send_parts(c->peers, id, head, rest);
}

bool net_send_frame(struct cluster *c, uint64_t id, struct buf *frame)
{
    return net_send_parts(c, id, frame, (struct span){});
}

size_t net_others(void *owner, uint64_t *ids, size_t max)
{
    const struct cluster *c = owner;
    size_t n = 0;
    for (size_t i = 0; i < c->net->n && n < max; i++) {
        if (c->net->members[i].id != c->id && c->net->members[i].incarnation &&
            peers_up(c->peers, c->net->members[i].id)) {
            ids[n++] = c->net->members[i].id;
        }
    }
    return n;
}
