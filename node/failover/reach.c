/* reach.c: the proof behind `failover: ready`: which voters have just reached which candidates.
 *
 * Every node looks at every server once a second, with the failover account
 * (node/replicas/roster.h). Its reports say which fit candidates it has reached, with one bit for
 * each, in the order of the replicated state. A leader that reaches none hands the leadership to a
 * voter that does. */
#include "node/failover/failover_impl.h"

#include "node/replicas/roster.h"

/* the nodes notice a change of a server at slightly different times */
constexpr struct duration BLIND_TIME = SECONDS(10);
constexpr struct duration BLIND_IN_OUTAGE_TIME = SECONDS(3);
/* a candidate that lags and applies nothing for this long may have hung */
constexpr struct duration STUCK_TIME = SECONDS(10);

/* Iterates over the candidates, except the source. Begin with a zeroed struct. */
struct candidate_walk {
    size_t at;
    uint64_t bit; /* candidates beyond CANDIDATES_MAX share the last bit */
    const struct record_server *server;
};

[[nodiscard]] static bool next_candidate(const struct failover *f, struct candidate_walk *c)
{
    const struct state *state = failover_state(f);
    while ((c->server = servers_next(state, &c->at))) {
        if (c->server->candidate) {
            c->bit = !c->bit ? 1 : c->bit << 1 ? c->bit << 1 : c->bit;
            if (c->server->server_id != servers_source_id(state)) {
                return true;
            }
        }
    }
    return false;
}

/* The stored check `reachable` may come from another leader, so it does not count here. */
static void reach_measure(struct failover *f)
{
    uint64_t answering = 0, fit = 0;
    for (struct candidate_walk c = {}; failover_is_automatic(f) && next_candidate(f, &c);) {
        enum replication_state seen = roster_sighting(f->control, c.server->server_id)->state;
        if (seen == REPLICATION_UNKNOWN || seen == REPLICATION_UNREACHABLE) {
            continue;
        }
        answering |= c.bit;
        if (servers_fitness_despite(failover_state(f), c.server->server_id, CHECK_reachable) >=
            promotion_needs(SOURCE_CHANGE_AUTO)) {
            fit |= c.bit;
        }
    }
    f->reach.reached = fit;
    f->reach.tried = fit ? fit : answering;
}

static struct blind_voter reach_find_blind(const struct reach *r, uint64_t id)
{
    for (size_t i = 0; i < CLUSTER_MEMBERS_MAX; i++) {
        if (r->blind[i].id == id) {
            return r->blind[i];
        }
    }
    return (struct blind_voter){};
}

/* Notes since when each voter has missed a candidate that another voter reaches. */
static void reach_note_blind(struct failover *f, const struct voters *voters)
{
    struct reach before = f->reach;
    uint64_t by_any = 0;
    for (size_t i = 0; i < voters->n; i++) {
        by_any |= voters->infos[i].watch.reached;
    }
    for (size_t i = 0; i < CLUSTER_MEMBERS_MAX; i++) {
        const struct cluster_member_info *m = &voters->infos[i];
        uint64_t missed = i < voters->n && m->watch.is_known ? by_any & ~m->watch.reached : 0;
        struct blind_voter known = missed ? reach_find_blind(&before, m->id)
                                          : (struct blind_voter){};
        f->reach.blind[i] = (struct blind_voter){
            missed ? m->id : 0, missed, known.missed & missed ? known.since : env_now(f->loop)};
    }
}

const char *failover_missed_candidate(const struct failover *f, uint64_t node_id)
{
    struct blind_voter blind = reach_find_blind(&f->reach, node_id);
    bool lasts = f->ticking && time_ge(env_since(f->loop, blind.since), BLIND_TIME);
    for (struct candidate_walk c = {}; lasts && next_candidate(f, &c);) {
        if (c.bit & blind.missed) {
            return c.server->address;
        }
    }
    return nullptr;
}

bool reach_is_blind(const struct failover *f)
{
    struct blind_voter self = reach_find_blind(&f->reach, cluster_id(f->cluster));
    struct duration limit = time_is_set(watchdog_down_time(f)) ? BLIND_IN_OUTAGE_TIME : BLIND_TIME;
    return !f->reach.reached && self.missed && time_ge(env_since(f->loop, self.since), limit);
}

void reach_tend(struct failover *f, const struct voters *voters)
{
    reach_measure(f);
    reach_note_blind(f, voters);
}

bool reach_hears_guard(const struct failover *f)
{
    for (struct candidate_walk c = {}; next_candidate(f, &c);) {
        if (monitor_get_barrier(f->monitor, c.server->server_id).guard.is_known) {
            return true;
        }
    }
    return false;
}

bool reach_has_healthy_candidate(const struct failover *f)
{
    for (struct candidate_walk c = {}; next_candidate(f, &c);) {
        struct guard_report guard = monitor_get_barrier(f->monitor, c.server->server_id).guard;
        if (f->reach.tried & c.bit && guard.is_known && guard.health == VOLUME_HEALTHY) {
            return true;
        }
    }
    return false;
}

bool reach_has_current_candidate(const struct failover *f)
{
    for (struct candidate_walk c = {}; next_candidate(f, &c);) {
        const struct sighting *seen = roster_sighting(f->control, c.server->server_id);
        if (f->reach.reached & c.bit && seen->has_lag && !seen->lag) {
            return true;
        }
    }
    return false;
}

static bool majority_reaches(const struct voters *voters, uint64_t bit)
{
    size_t n = 0;
    for (size_t i = 0; i < voters->n; i++) {
        n += !voters->infos[i].watch.is_known || voters->infos[i].watch.reached & bit;
    }
    return n > voters->all / 2;
}

struct best_candidate reach_find_best(const struct failover *f, const struct voters *voters)
{
    const struct state *state = failover_state(f);
    struct best_candidate best = {.proof = PROOF_UNFIT};
    for (struct candidate_walk c = {}; next_candidate(f, &c);) {
        const struct sighting *seen = roster_sighting(f->control, c.server->server_id);
        struct best_candidate this = {.server = c.server,
                                      .lag = seen->has_lag ? SECONDS(seen->lag) : DURATION_ZERO};
        this.proof = servers_fitness_despite(state, c.server->server_id, CHECK_lag) != FIT_NOW
                         ? PROOF_UNFIT
                     : !(f->reach.reached & c.bit) || !majority_reaches(voters, c.bit)
                         ? PROOF_UNREACHED
                     : time_ge(time_diff(seen->at, seen->advanced_at), STUCK_TIME) ? PROOF_STUCK
                                                                                   : PROOF_READY;
        if (!best.server || this.proof > best.proof ||
            (this.proof == best.proof &&
             (this.proof != PROOF_READY || time_le(this.lag, best.lag)))) {
            best = this;
        }
    }
    return best;
}
