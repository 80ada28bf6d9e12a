/* cluster_info.c: who the members are, and what this node knows of each: from the configuration,
 * the connection, the last report and the plans. */
#include "raft/cluster_impl.h"

#include "raft/core/configuration.h"

#include <stdio.h>

bool cluster_find_member(const struct cluster *c, uint64_t id, struct formation_member *m)
{
    for (size_t i = 0; cluster_member_at(c, i, m); i++) {
        if (m->id == id) {
            return true;
        }
    }
    return false;
}

bool cluster_member_at(const struct cluster *c, size_t i, struct formation_member *m)
{
    const struct raft_configuration *configuration = core_members(c->core);
    if (!c->started || !configuration->n) {
        if (i < c->formation.n) {
            *m = c->formation.members[i];
            m->role = RAFT_VOTER;
        }
        return i < c->formation.n;
    }
    if (i >= configuration->n) {
        return false;
    }
    const struct raft_server *s = &configuration->servers[i];
    *m = (struct formation_member){.id = s->id, .role = s->role};
    if (formation_address_parse(s->address, m)) {
        snprintf(m->address, sizeof m->address, "%s", s->address);
        m->incarnation = 0;
    }
    cluster_address_update(c, m);
    return true;
}

const struct raft_server *cluster_server(const struct cluster *c, uint64_t id)
{
    return c->started ? configuration_find(core_members(c->core), id) : NULL;
}

uint64_t cluster_server_incarnation(const struct raft_server *server)
{
    struct formation_member m = {0};
    return server && !formation_address_parse(server->address, &m) ? m.incarnation : 0;
}

uint64_t cluster_incarnation(const struct cluster *c, uint64_t id)
{
    return cluster_server_incarnation(cluster_server(c, id));
}

bool cluster_awaits_directory(const struct member_plan *p, const struct raft_server *server)
{
    return p->counter &&
           (!server || INCARNATION_COUNTER(cluster_server_incarnation(server)) < p->counter);
}

bool cluster_is_up(const struct cluster *c, uint64_t id)
{
    return id == c->id || peers_up(c->peers, id);
}

bool cluster_majority_without(const struct cluster *c, uint64_t id, size_t *up, size_t *voters)
{
    const struct raft_configuration *configuration = core_members(c->core);
    *up = *voters = 0;
    for (unsigned i = 0; i < configuration->n; i++) {
        const struct raft_server *s = &configuration->servers[i];
        if (s->role == RAFT_VOTER && s->id != id) {
            ++*voters;
            *up += cluster_is_up(c, s->id);
        }
    }
    return *up > *voters / 2;
}

size_t cluster_voters(const struct cluster *c)
{
    struct formation_member m;
    size_t n = 0;
    for (size_t i = 0; cluster_member_at(c, i, &m); i++) {
        n += m.role == RAFT_VOTER;
    }
    return n;
}

bool cluster_self_votes(const struct cluster *c)
{
    struct formation_member m;
    return cluster_find_member(c, c->id, &m) && m.role == RAFT_VOTER;
}

/* Fills in everything that is known of a member, except its plan. */
static void cluster_fill_info(const struct cluster *c, const struct formation_member *m,
                              struct cluster_member_info *info)
{
    const struct cluster_member_info *r = cluster_last_report(c, m->id);
    bool self = m->id == c->id;
    *info = r ? *r : (struct cluster_member_info){.id = 0};
    if (self) {
        cluster_own_report(c, info);
    }
    info->id = m->id;
    info->role = m->role == RAFT_VOTER     ? CLUSTER_VOTER
                 : m->role == RAFT_STANDBY ? CLUSTER_STANDBY
                                           : CLUSTER_SPARE;
    info->self = self;
    info->leader = m->id == cluster_leader(c);
    info->up = cluster_is_up(c, m->id);
    info->reported = self || r;
    info->age = info->reported ? env_now(c->loop) - info->at : 0;
    info->polled = cluster_report_is_polled(c, info);
    snprintf(info->address, sizeof info->address, "%s", m->address);
    if (!self) {
        snprintf(info->trouble, sizeof info->trouble, "%s", peers_trouble(c->peers, m->id));
    } else if (!info->address[0]) {
        cluster_address_own(c, NULL, info->address, sizeof info->address);
    }
}

/* Adds the plans to the infos of the members, and an info for each planned member that has not come
 * yet. Returns the new number of infos. */
static size_t cluster_add_plan_infos(const struct cluster *c, struct cluster_member_info *infos,
                                     size_t n, size_t max)
{
    const struct state_members *plans = &c->state->members;
    for (size_t i = 0; i < plans->n_plans; i++) {
        const struct member_plan *p = &plans->plans[i];
        size_t at = 0;
        while (at < n && infos[at].id != p->id) {
            at++;
        }
        if (at == n && (n == max || p->goal == MEMBER_GONE)) {
            continue;
        }
        if (at == n) {
            infos[n] = (struct cluster_member_info){
                .id = p->id, .role = CLUSTER_INVITED, .up = peers_up(c->peers, p->id)};
            snprintf(infos[n].address, sizeof infos[n].address, "%s", p->address);
            snprintf(infos[n].trouble, sizeof infos[n].trouble, "%s",
                     peers_trouble(c->peers, p->id));
            n++;
        }
        infos[at].goal = p->goal;
        cluster_plan_describe_wait(c, p->id, infos[at].wait, sizeof infos[at].wait);
    }
    return n;
}

size_t cluster_infos(const struct cluster *c, struct cluster_member_info *infos, size_t max)
{
    struct formation_member m;
    size_t n = 0;
    for (; n < max && cluster_member_at(c, n, &m); n++) {
        cluster_fill_info(c, &m, &infos[n]);
    }
    return cluster_add_plan_infos(c, infos, n, max);
}
