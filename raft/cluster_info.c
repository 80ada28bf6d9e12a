/* cluster_info.c: lists the members according to libraft's configuration, and which of them are
 * reachable. Their own reports are in cluster_report.c. */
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
    if (s->id == c->id && core_is_predecessor_in(c->core, configuration)) {
        m->role = RAFT_SPARE; /* or this node would count itself for a majority */
    }
    cluster_address_update(c, m);
    return true;
}

const struct raft_server *cluster_server(const struct cluster *c, uint64_t id)
{
    return c->started ? configuration_find(core_members(c->core), id) : nullptr;
}

uint64_t cluster_server_incarnation(const struct raft_server *server)
{
    struct formation_member m = {};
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

bool cluster_stays_a_majority(const struct cluster *c, uint64_t id)
{
    size_t up, others;
    cluster_majority_without(c, id, &up, &others);
    return up > cluster_voters(c) / 2;
}

static bool is_reliable(const struct cluster *c, uint64_t id)
{
    const struct cluster_member_info *report = cluster_report_of(c, id);
    return !cluster_drain_of(c, id) && cluster_health_of(c, id) == LOG_INTACT &&
           !(report &&
             (report->to_fetch || report->speed.stalled_ms || report->need.disk.is_out_of_room));
}

bool cluster_majority_stays_without(const struct cluster *c, uint64_t id, size_t *up,
                                    size_t *voters)
{
    struct formation_member m;
    cluster_majority_without(c, id, up, voters);
    for (size_t i = 0; cluster_member_at(c, i, &m); i++) {
        *up -= m.role == RAFT_VOTER && m.id != id && cluster_is_up(c, m.id) &&
               !is_reliable(c, m.id);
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
