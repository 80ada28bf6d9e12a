/* faults.c: chooses the faults of a seed, and begins and ends them; see service.h.
 *
 * They overlap, and most of them last. Two nodes and one candidate stay healthy, and so do the
 * paths between them. So the service always has to come back. */
#include "tests/sim/service/service.h"

#include "protocol/base/check.h"

#include <stdio.h>
#include <string.h>

enum { LASTING_S = 100 }; /* a node's disk hangs for so long, which exceeds every promise */

static const char *const FAULT_NAMES[] = {
#define FAULT_NAME(name) #name,
    FAULT_KINDS(FAULT_NAME)
#undef FAULT_NAME
};

typedef void path_change(struct sim *sim, struct sim_host *from, struct sim_host *to);
enum { TO_NODE = 1, FROM_NODE = 2, BOTH_WAYS = 3, ALL_NODES = (1 << NODES) - 1 };

/* Changes the paths between a server's machine and the nodes whose bits are set. */
static void change_paths(int server, unsigned nodes, unsigned ways, path_change *change)
{
    struct sim_host *hosts[] = {service.servers[server].mysqld->host, service.servers[server].gate};
    for (int i = 0; i < 2 * NODES; i++) {
        if (nodes >> i / 2 & 1 && ways & TO_NODE) {
            change(service.sim, hosts[i % 2], service.nodes[i / 2].host);
        }
        if (nodes >> i / 2 & 1 && ways & FROM_NODE) {
            change(service.sim, service.nodes[i / 2].host, hosts[i % 2]);
        }
    }
}

static void harm_server(enum fault_kind kind, int i, uint64_t dice, bool begins)
{
    struct service_server *s = &service.servers[i];
    if (kind == FAULT_SOURCE_DIES || kind == FAULT_CANDIDATE_DIES) {
        s->stays_down = begins;
        if (begins) {
            sim_crash(s->mysqld->host, SIM_KILL);
        }
    } else if (kind == FAULT_SOURCE_SILENT || kind == FAULT_CANDIDATE_SILENT) {
        change_paths(i, ALL_NODES, BOTH_WAYS, begins ? sim_cut : sim_heal);
    } else if (kind == FAULT_SOURCE_DISK || kind == FAULT_CANDIDATE_DISK) {
        s->mysqld->disk_hangs = begins;
        s->mysqld->blocks_rows = dice % 5 == 0;
    } else {
        s->mysqld->answer_delay = begins ? (100 * ENV_MS) << dice % (i ? 7 : 3) : 0;
    }
}

static void harm_node(const struct service_fault *f, bool begins)
{
    struct sim_host *host = service.nodes[f->victim].host;
    path_change *change = begins ? sim_cut : sim_heal;
    if (f->kind == FAULT_NODE_DIES && begins) {
        sim_crash(host, SIM_KILL);
    } else if (f->kind == FAULT_NODE_DIES && !sim_host_process(host)) {
        service_start_node(f->victim);
    } else if (f->kind == FAULT_NODE_DISK) {
        sim_hang_disk(host, !begins ? 0 : f->duration ? f->duration : LASTING_S * ENV_S);
    }
    for (int i = 0; i < SERVERS; i++) {
        if (f->kind == FAULT_NODE_SILENT || (f->kind == FAULT_NODE_BLIND && i)) {
            change_paths(i, 1u << f->victim, BOTH_WAYS, change);
        }
    }
    for (unsigned path = 0; path < 2 * (NODES - 1); path++) {
        struct sim_host *other = service.nodes[((unsigned)f->victim + 1 + path / 2) % NODES].host;
        if (f->kind == FAULT_NODE_SILENT ||
            (f->kind == FAULT_NODE_CUT && (f->dice % 15 + 1) >> path & 1)) {
            change(service.sim, path % 2 ? host : other, path % 2 ? other : host);
        }
    }
}

static unsigned nodes_of(const struct service_fault *f)
{
    return f->dice & 1 ? ALL_NODES : (unsigned)(f->dice >> 1) % ALL_NODES + 1;
}

/* TCP soon stops sending if nothing comes back. */
static void cut_both_ways(void *arg)
{
    const struct service_fault *f = arg;
    if (f->is_active) {
        change_paths(0, nodes_of(f), BOTH_WAYS, sim_cut);
    }
}

static void fault_switch(struct service_fault *f, bool begins)
{
    static const char *const drill[] = {"START DRILL", NULL};
    unsigned nodes = nodes_of(f);
    f->is_active = begins;
    service.disturbed_at = sim_now(service.sim);
    sim_note(service.sim, "%s %s", FAULT_NAMES[f->kind], begins ? "begins" : "ends");
    if (f->kind == FAULT_SOURCE_CUT) {
        change_paths(0, nodes, begins ? (unsigned)(f->dice >> 8) % 3 + 1 : BOTH_WAYS,
                     begins ? sim_cut : sim_heal);
        if (begins) {
            sim_after(service.sim, ENV_S + f->dice % (4 * ENV_S), cut_both_ways, f);
        }
    } else if (f->kind == FAULT_SOURCE_NARROW) {
        change_paths(0, nodes, TO_NODE, begins ? sim_narrow : sim_heal);
    } else if (f->kind < FAULT_NODE_DIES) {
        harm_server(f->kind, f->victim, f->dice, begins);
    } else if (f->kind < FAULT_FLOOD) {
        harm_node(f, begins);
    } else if (f->kind == FAULT_FLOOD && begins) {
        service_start_flood();
    } else if (f->kind == FAULT_FLOOD) {
        sim_crash(service.stranger, SIM_KILL);
    } else if (begins) {
        service_operate(drill);
    }
}

static void fault_end(void *arg)
{
    struct service_fault *f = arg;
    if (!f->is_active) {
        return;
    }
    fault_switch(f, false);
    /* That may have healed one direction of a silent machine's paths. Its heartbeats would then
     * arrive for ever, although TCP stops sending. */
    for (f = service.faults; f < service.faults + service.n_faults; f++) {
        if (f->is_active && f->kind == FAULT_SOURCE_SILENT) {
            harm_server(f->kind, f->victim, f->dice, true);
        } else if (f->is_active && f->kind == FAULT_SOURCE_CUT) {
            sim_after(service.sim, ENV_S, cut_both_ways, f);
        }
    }
}

/* The victim of a fault at a statement is the server that runs it, if that may be harmed. */
static void fault_begin(void *arg)
{
    struct service_fault *f = arg;
    size_t told = strlen(service.story);
    int leader = service_leader();
    const char *whose = "";
    if (service.is_healed) {
        return;
    }
    if (f->kind >= FAULT_NODE_DIES && f->kind < FAULT_FLOOD) {
        if (service.weak_node == NOBODY) {
            service.weak_node = leader != NOBODY && f->dice >> 16 & 3 ? leader
                                                                      : (int)(f->dice % NODES);
        }
        f->victim = service.weak_node;
        whose = f->victim == leader ? "(leader)" : "";
    } else if (f->kind >= FAULT_CANDIDATE_DIES && f->kind < FAULT_NODE_DIES) {
        if (service.weak_candidate == NOBODY) {
            service.weak_candidate = f->victim ? f->victim : 1 + (int)(f->dice >> 16 & 1);
        }
        f->victim = service.weak_candidate;
    } else {
        f->victim = 0;
    }
    snprintf(service.story + told, sizeof service.story - told, " %s%s%s%s", FAULT_NAMES[f->kind],
             whose, service.source_jobs ? "(in a job)" : "", f->duration ? "(passes)" : "");
    fault_switch(f, true);
    if (f->duration) {
        sim_after(service.sim, f->duration, fault_end, f);
    }
}

void faults_see_statement(struct mysqld *m, const struct thread *t)
{
    bool is_change = strncmp(t->sql, "SELECT", 6) != 0 && strncmp(t->sql, "SHOW", 4) != 0 &&
                     strncmp(t->sql, "SET SESSION", 11) != 0 && strncmp(t->sql, "DO", 2) != 0;
    if (!service.source_jobs || !service.disturbed_at ||
        strcmp(t->user, "holdfast_failover") != 0) {
        return;
    }
    for (struct service_fault *f = service.faults; f < service.faults + service.n_faults; f++) {
        if ((f->statement && !--f->statement) || (f->change && is_change && !--f->change)) {
            f->victim = (int)m->history->server_id - 1;
            if (f->dice >> 20 & 1) {
                fault_begin(f);
            } else { /* the statement runs, but its answer may be lost */
                sim_after(service.sim, 0, fault_begin, f);
            }
        }
    }
}

void faults_add(enum fault_kind kind)
{
    CHECK(service.n_faults < FAULTS_MAX);
    service.faults[service.n_faults++] = (struct service_fault){
        .kind = kind, .dice = rng_below(sim_rng(service.sim), UINT32_MAX) | 1 << 16};
}

void faults_choose(void)
{
    struct rng *rng = sim_rng(service.sim);
    size_t n = rng_chance(rng, 15) ? 1 : rng_chance(rng, 50) ? 2 : FAULTS_MAX;
    size_t of_source = (size_t)rng_below(rng,
                                         n + 1); /* most faults matter only together with one */
    for (size_t i = 0; i < n; i++) {
        struct service_fault *f = &service.faults[service.n_faults++];
        f->kind = (enum fault_kind)rng_below(rng, FAULT_KIND_COUNT);
        if (i == of_source || (of_source == n && !i)) {
            f->kind = of_source == n && rng_chance(rng, 50)
                          ? FAULT_SWITCHOVER
                          : (enum fault_kind)rng_below(rng, FAULT_SOURCE_SLOW);
        }
        f->dice = rng_below(rng, UINT32_MAX);
        f->duration = rng_chance(rng, 20) ? rng_between(rng, 100 * ENV_MS, 25 * ENV_S) : 0;
        if (i > of_source % n && rng_chance(rng, 50)) {
            *(rng_chance(rng, 50) ? &f->statement : &f->change) = 1;
            f->statement *= (unsigned)rng_between(rng, 1, 150);
            f->change *= (unsigned)rng_between(rng, 1, 14);
        } else if (i && rng_chance(rng, 70)) {
            f->delay = rng_between(rng, 0, 15 * ENV_S);
        }
    }
}

void faults_begin(void)
{
    for (struct service_fault *f = service.faults; f < service.faults + service.n_faults; f++) {
        if (!f->statement && !f->change) {
            sim_after(service.sim, f->delay, fault_begin, f);
        }
    }
}

void faults_disable_candidates(void)
{
    struct rng *rng = sim_rng(service.sim);
    unsigned nodes = ALL_NODES & ~(1u << rng_below(rng, NODES));
    for (int i = 1; i < SERVERS; i++) {
        enum fault_kind kind = FAULT_CANDIDATE_DIES + (unsigned)rng_below(rng, 5);
        size_t told = strlen(service.story);
        if (kind < FAULT_CANDIDATE_SLOW) {
            harm_server(kind, i, 0, true);
        } else {
            change_paths(i, nodes, BOTH_WAYS, sim_cut);
        }
        snprintf(service.story + told, sizeof service.story - told, " %s",
                 kind < FAULT_CANDIDATE_SLOW ? FAULT_NAMES[kind] : "CANDIDATE_CUT(majority)");
    }
}

void faults_heal(void)
{
    service.is_healed = true;
    for (size_t i = 0; i < service.n_faults; i++) {
        fault_end(&service.faults[i]);
    }
    for (int i = 0; i < SERVERS; i++) {
        service.servers[i].stays_down = service.servers[i].mysqld->disk_hangs = false;
    }
    sim_heal_all(service.sim);
    service.disturbed_at = sim_now(service.sim);
}
