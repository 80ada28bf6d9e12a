/* joining.c: an empty node becomes a member of an existing cluster.
 *
 * Happy path: it asks (raft/peers/join.h) until a member answers that it has been admitted. It
 * stores the cluster's name and members, and starts libraft with an empty log. From then on the
 * leader sends it entries, as to any member. While its log is empty it continues to ask, to learn
 * of membership changes, or of its own removal. Failure: the answer "no" stops the node, which
 * reports the reason. In all other cases the node asks again. */
#include "raft/cluster_impl.h"

#include "raft/peers/join.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <stdio.h>
#include <string.h>

/* time between two requests to join, until the node is accepted */
constexpr struct duration ASK_TIME = MILLISECONDS(300);
/* time between two requests of an accepted node that has no log yet */
constexpr struct duration ASK_AGAIN_TIME = MILLISECONDS(3000);

struct joining {
    struct cluster *cluster;
    struct join *join; /* NULL: this node is not asking to join */
    struct tls_ctx *tls;
    /* addresses of the nodes to which this node can send its request to join */
    char ask[CLUSTER_MEMBERS_MAX][MESSAGE_ADDRESS_SIZE];
    size_t n_ask;
    struct env_msg invited;
    bool is_id_taken; /* the last answer listed a member with this node's id */
};

static void cluster_join_as_told(struct cluster *c, struct message_join_answer *a)
{
    const struct formation *f = &c->formation;
    const struct formation_member *me = formation_find(a->members, a->n, c->id);
    if (!me ||
        INCARNATION_RANDOM(me->incarnation) != INCARNATION_RANDOM(formation_incarnation(f))) {
        return; /* the answer does not name this data directory as a member */
    }
    formation_sort(a->members, a->n);
    if (f->phase == FORMATION_JOINING || f->n != a->n ||
        memcmp(f->members, a->members, a->n * sizeof *a->members) != 0) {
        formation_joined(&c->formation, a->cluster, a->members, a->n);
        net_members(c, f->members, f->n);
    }
    cluster_on_formed(c);
}

static void cluster_join_on_answer(void *owner, struct message_join_answer *a)
{
    struct cluster *c = owner;
    if (c->closing) {
        return;
    }
    if (c->started && core_members(c->core)->n) { /* from now on the log says who the members are */
        join_close(c->joining->join);
        c->joining->join = nullptr;
        return;
    }
    if (a->n) {
        c->joining->is_id_taken = formation_find(a->members, a->n, c->id) != nullptr;
    }
    if (a->verdict == JOIN_NO) {
        cluster_refused(c, a->text);
    } else if (a->verdict == JOIN_YES) {
        bool asked = c->formation.phase == FORMATION_JOINING;
        cluster_join_as_told(c, a);
        if (asked && c->formation.phase == FORMATION_JOINED) { /* ask less often from now on */
            join_close(c->joining->join);
            c->joining->join = nullptr;
            cluster_join_begin(c);
        }
    }
}

bool cluster_needs_replacement(const struct cluster *c)
{
    return cluster_joining(c) && c->joining->is_id_taken;
}

static bool cluster_join_add(struct cluster *c, const char *address)
{
    return join_add_address(c->joining->ask, &c->joining->n_ask, CLUSTER_MEMBERS_MAX, address);
}

void cluster_join_open(struct cluster *c, const struct cluster_options *o)
{
    c->joining = MEM_NEW(struct joining, .cluster = c);
    for (size_t i = 0; i < o->n_join; i++) {
        cluster_join_add(c, o->join[i]);
    }
    for (size_t i = 0; i < o->n_initial; i++) {
        if (o->initial[i].id != c->id) {
            cluster_join_add(c, o->initial[i].address);
        }
    }
    cluster_join_use_tls(c, o->tls.client);
}

void cluster_join_use_tls(struct cluster *c, struct tls_ctx *tls)
{
    tls_ctx_free(c->joining->tls);
    c->joining->tls = tls ? tls_ctx_ref(tls) : nullptr;
}

void cluster_join_begin(struct cluster *c)
{
    const struct formation *f = &c->formation;
    struct join_options o = {
        .loop = c->loop,
        .tls = c->joining->tls,
        .request = {.level = c->level, .id = c->id, .incarnation = formation_incarnation(f)},
        .pause = f->phase == FORMATION_JOINED ? ASK_AGAIN_TIME : ASK_TIME};
    snprintf(o.request.cluster, sizeof o.request.cluster, "%s", f->cluster);
    for (size_t i = 0; i < f->n && f->phase == FORMATION_JOINED; i++) {
        if (f->members[i].id != c->id) {
            o.addresses[o.n++] = f->members[i].address;
        }
    }
    for (size_t i = 0; i < c->joining->n_ask && o.n < JOIN_ADDRESSES_MAX; i++) {
        o.addresses[o.n++] = c->joining->ask[i];
    }
    if (c->joining->join || !o.n) {
        return;
    }
    c->joining->join = join_open(&o, cluster_join_on_answer, c);
}

/* The cluster exists already and waits for this node, which had begun to form a new one. */
static void cluster_join_on_invited(struct env_msg *msg)
{
    struct cluster *c = CONTAINER_OF(msg, struct joining, invited)->cluster;
    msg->run = nullptr;
    if (c->closing || formation_is_member(&c->formation) || c->joining->join ||
        !c->joining->n_ask) {
        return;
    }
    env_log(c->loop, ENV_INFO, "join: the cluster exists already; asking to join it");
    formation_join(&c->formation, formation_incarnation(&c->formation));
    net_members(c, c->formation.members, c->formation.n);
    cluster_join_begin(c);
}

void cluster_join_invited(struct cluster *c, const char *address)
{
    if (address[0] && cluster_join_add(c, address) && c->joining->join) {
        join_also(c->joining->join, address);
    }
    /* not inside this call: joining closes connections, and the caller may be using one of them */
    env_post_once(c->loop, &c->joining->invited, cluster_join_on_invited);
}

void cluster_join_close(struct cluster *c)
{
    join_close(c->joining->join);
    c->joining->join = nullptr;
    tls_ctx_free(c->joining->tls);
    c->joining->tls = nullptr;
}
