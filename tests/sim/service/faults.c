/* faults.c: chooses the faults of a seed, and begins and ends them; see service.h.
 *
 * They overlap, and most of them last. With random faults, two nodes and one candidate stay
 * healthy, and so do the paths between them. So the service always has to come back.
 *
 * The state of all servers and paths is derived anew from the active faults after each change. So
 * the end of one fault never heals a part of another. */
#include "tests/sim/service/service.h"

#include "protocol/base/check.h"
#include "raft/state/servers.h"

#include <stdio.h>
#include <string.h>

/* a node's disk hangs for so long, which exceeds every promise */
constexpr struct duration LASTING_TIME = SECONDS(100);
constexpr int TRANSFER_BYTES_PER_S = 80000;
/* a node waits this long for a lookup; see env_uv_connect.c */
constexpr struct duration PATIENCE = MILLISECONDS(500);
constexpr int RANDOM_FAULTS_MAX = 3;

static const struct {
    const char *name;
    enum fault_target target;
    bool always_passes;
} KINDS[] = {{"", HITS_OTHER, false},
#define FAULT_ROW(name, target, passes) {#name, target, passes},
             FAULT_KINDS(FAULT_ROW)
#undef FAULT_ROW
};

#define EACH_FAULT(f) \
    struct service_fault *f = service.faults; \
    f < service.faults + service.n_faults; \
    f++

/* ---- paths ---- */

constexpr int TO_NODE = 1;
constexpr int FROM_NODE = 2;
constexpr int BOTH_WAYS = 3;
constexpr int ALL_NODES = (1 << NODES) - 1;
constexpr int ENDS = NODES + 3 * SERVERS;

/* The ends are the nodes, the servers, the gates and the guards. */
static struct paths {
    enum path from_to[ENDS][ENDS];
} paths;

static struct sim_host *end_host(int end)
{
    if (end < NODES) {
        return service.nodes[end].host;
    }
    const struct service_server *s = &service.servers[(end - NODES) % SERVERS];
    return end < NODES + SERVERS ? s->mysqld->host : end < NODES + 2 * SERVERS ? s->gate : s->guard;
}

static int end_of(const struct sim_host *host)
{
    int end = 0;
    while (end_host(end) != host) {
        CHECK(++end < ENDS);
    }
    return end;
}

enum path faults_path(struct sim_host *a, struct sim_host *b)
{
    enum path there = paths.from_to[end_of(a)][end_of(b)],
              back = paths.from_to[end_of(b)][end_of(a)];
    return there > back ? there : back;
}

/* Harms the paths between the nodes whose bits are set and one machine, from the end `first` on. */
static void paths_harm(struct paths *p, int first, unsigned nodes, unsigned ways, enum path path)
{
    for (int end = first; end < ENDS; end += SERVERS) {
        for (int i = 0; i < NODES; i++) {
            if (nodes >> i & 1 && ways & TO_NODE && p->from_to[end][i] < path) {
                p->from_to[end][i] = path;
            }
            if (nodes >> i & 1 && ways & FROM_NODE && p->from_to[i][end] < path) {
                p->from_to[i][end] = path;
            }
        }
    }
}

static void paths_cut_server(struct paths *p, int server, unsigned nodes)
{
    paths_harm(p, NODES + server, nodes, BOTH_WAYS, PATH_CUT);
}

static void paths_cut_guard(struct paths *p, int server)
{
    paths_harm(p, NODES + SERVERS + server, ALL_NODES, BOTH_WAYS, PATH_CUT);
}

static unsigned nodes_of(const struct service_fault *f)
{
    switch (f->nodes) {
    case NODES_ALL: return ALL_NODES;
    case NODES_WEAK: return 1u << service.weak_node;
    case NODES_STRONG: return ALL_NODES & ~(1u << service.weak_node);
    default: return f->dice & 1 ? ALL_NODES : (unsigned)(f->dice >> 1) % ALL_NODES + 1;
    }
}

static void paths_add_fault(struct paths *p, const struct service_fault *f)
{
    unsigned ways = f->is_two_way ? BOTH_WAYS : (unsigned)(f->dice >> 8) % 3 + 1;
    switch (f->kind) {
    case FAULT_SOURCE_SILENT:
    case FAULT_CANDIDATE_SILENT: paths_cut_server(p, f->victim, ALL_NODES); break;
    case FAULT_SOURCE_CUT: paths_harm(p, NODES, nodes_of(f), ways, PATH_CUT); break;
    case FAULT_SOURCE_NARROW: paths_harm(p, NODES, nodes_of(f), TO_NODE, PATH_NARROW); break;
    case FAULT_CANDIDATE_CUT:
        paths_cut_server(p, f->victim, ALL_NODES & ~(1u << f->dice % NODES));
        break;
    case FAULT_SOURCE_NO_GUARD:
    case FAULT_CANDIDATE_NO_GUARD:
        if (f->dice & 1) {
            paths_cut_guard(p, f->victim);
        }
        break;
    default: break;
    }
    for (int i = 0; i < SERVERS; i++) {
        if (f->kind == FAULT_ROUTER) {
            paths_cut_server(p, i, ALL_NODES);
        } else if (f->kind == FAULT_NO_GUARDS) {
            paths_cut_guard(p, i);
        } else if (f->kind == FAULT_NODE_SILENT || (f->kind == FAULT_NODE_BLIND && i)) {
            paths_cut_server(p, i, 1u << f->victim);
        }
    }
    for (int path = 0; path < 2 * (NODES - 1); path++) {
        int other = (f->victim + 1 + path / 2) % NODES;
        if (f->kind == FAULT_NODE_SILENT ||
            (f->kind == FAULT_NODE_CUT && (f->dice % 15 + 1) >> path & 1)) {
            p->from_to[path % 2 ? f->victim : other][path % 2 ? other : f->victim] = PATH_CUT;
        }
    }
}

static void paths_set(const struct paths *next)
{
    for (int i = 0; i < ENDS * ENDS; i++) {
        int from = i / ENDS, to = i % ENDS;
        enum path was = paths.from_to[from][to], is = next->from_to[from][to];
        if (is < was) {
            sim_heal(service.sim, end_host(from), end_host(to));
        }
        if (is != was && is != PATH_OPEN) {
            (is == PATH_CUT ? sim_cut : sim_narrow)(service.sim, end_host(from), end_host(to));
        }
    }
    paths = *next;
}

/* ---- servers ---- */

static void harm_volume(struct ailments *a, enum volume_health volume, uint64_t sync_ms)
{
    if (volume > a->volume) {
        a->volume = volume;
        a->sync_delay = MILLISECONDS(sync_ms);
    }
}

/* A restart cures what was wrong inside the process. */
static void harm_server(struct service_server *s, const struct service_fault *f)
{
    struct ailments *a = &s->mysqld->ails;
    bool is_same_process = f->starts == s->mysqld->starts;
    switch (f->kind) {
    case FAULT_SOURCE_DIES:
    case FAULT_CANDIDATE_DIES: s->stays_down = true; break;
    case FAULT_SOURCE_DISK:
    case FAULT_CANDIDATE_DISK:
        harm_volume(a, VOLUME_HANGS, 0);
        a->blocks_rows |= f->dice % 5 == 0;
        break;
    case FAULT_SOURCE_SLOW_DISK:
    case FAULT_CANDIDATE_SLOW_DISK: harm_volume(a, VOLUME_SLOW, 3000 + f->dice % 3000); break;
    case FAULT_SOURCE_FULL:
    case FAULT_CANDIDATE_FULL: harm_volume(a, VOLUME_FULL, 0); break;
    case FAULT_SOURCE_DISK_FAILS: harm_volume(a, VOLUME_FAILS, 0); break;
    case FAULT_OVERLOAD: harm_volume(a, VOLUME_OVERLOADED, 500 + f->dice % 3500); break;
    case FAULT_SOURCE_DENIES: a->denies_link = true; break;
    case FAULT_SOURCE_COMMIT_HANGS: a->hangs_commits |= is_same_process; break;
    case FAULT_SOURCE_MUTE: a->is_mute |= is_same_process; break;
    case FAULT_READ_LOCK: a->is_locked |= is_same_process; break;
    case FAULT_LARGE_COMMIT: a->writes_large |= is_same_process; break;
    case FAULT_SOURCE_STAYS_CLOSED: a->cannot_persist = true; break;
    case FAULT_SOURCE_NO_GUARD:
    case FAULT_CANDIDATE_NO_GUARD: s->guard_stays_down |= !(f->dice & 1); break;
    case FAULT_SOURCE_SLOW:
        a->answer_delay = duration_mul(MILLISECONDS(100), 1ull << f->dice % 3);
        break;
    case FAULT_CANDIDATE_SLOW:
        a->answer_delay = duration_mul(MILLISECONDS(100), 1ull << f->dice % 7);
        break;
    case FAULT_CANDIDATE_LAGS: a->apply_delay = MILLISECONDS(200 + f->dice % 2000); break;
    case FAULT_CANDIDATE_BUSY: a->applies_long = true; break;
    case FAULT_QUERIES_KILLED: a->kills_waits = s->mysqld->has_library; break;
    default: break;
    }
}

static void faults_apply_to_server(int i)
{
    struct service_server *s = &service.servers[i];
    struct ailments *a = &s->mysqld->ails;
    enum volume_health volume = a->volume;
    *a = (struct ailments){};
    s->stays_down = s->guard_stays_down = false;
    for (EACH_FAULT(f)) {
        if (f->is_active && KINDS[f->kind].target <= HITS_CANDIDATE && f->victim == i) {
            harm_server(s, f);
        }
    }
    a->writes_large &= a->volume < VOLUME_FULL && !a->hangs_commits && !a->is_mute;
    if (a->volume != volume) {
        s->previous_volume = volume;
        s->volume_changed_at = sim_now(service.sim);
    }
    sim_throttle(s->mysqld->host,
                 faults_are_active(FAULT_LARGE_TRANSFER, i) ? TRANSFER_BYTES_PER_S : 0);
    guard_tend(s);
}

static void faults_apply(void *)
{
    struct paths next = {};
    enum name_servers names = NAMES_ANSWER;
    for (EACH_FAULT(f)) {
        if (f->is_active) {
            paths_add_fault(&next, f);
        }
        if (f->is_active && f->kind == FAULT_NAMES_SILENT) {
            names = f->dice & 1 ? NAMES_ARE_SILENT : NAMES_FIRST_IS_SILENT;
        }
    }
    paths_set(&next);
    program_use_names(service.sim, names);
    sim_delay_lookups(service.sim, names ? PATIENCE : DURATION_ZERO);
    for (int i = 0; i < SERVERS; i++) {
        faults_apply_to_server(i);
    }
}

void faults_see_start_or_end(struct mysqld *)
{
    sim_after(service.sim, DURATION_ZERO, faults_apply, nullptr);
}

bool faults_are_active(enum fault_kind kind, int victim)
{
    for (EACH_FAULT(f)) {
        if (f->is_active && f->kind == kind && (victim == NOBODY || f->victim == victim)) {
            return true;
        }
    }
    return false;
}

bool faults_harm_server(int i)
{
    for (EACH_FAULT(f)) {
        if (f->is_active && KINDS[f->kind].target <= HITS_CANDIDATE && f->victim == i) {
            return true;
        }
    }
    return false;
}

/* ---- the beginning and the end ---- */

static void mark_suspect(int server, bool is_suspect)
{
    static char sql[2][64];
    static const char *const statements[2][2] = {{sql[0], nullptr}, {sql[1], nullptr}};
    snprintf(sql[is_suspect], sizeof *sql, "ALTER SERVER %d SET filtered = %d", server + 1,
             is_suspect);
    service_operate(statements[is_suspect]);
}

/* The operator repeats the statement, because it fails while there is no leader. */
static void clear_suspect(void *arg)
{
    const struct service_fault *f = arg;
    const struct state *state = service_state();
    if (!state || servers_status(state, (uint32_t)f->victim + 1).data == DATA_SUSPECT) {
        mark_suspect(f->victim, false);
        sim_after(service.sim, SECONDS(1), clear_suspect, arg);
    }
}

static void cut_both_ways(void *arg)
{
    struct service_fault *f = arg;
    f->is_two_way = true;
    service.disturbed_at = f->is_active ? sim_now(service.sim) : service.disturbed_at;
    faults_apply(nullptr);
}

static void fault_strike(struct service_fault *f)
{
    static const char *const drill[] = {"START DRILL", nullptr};
    struct service_server *s = &service.servers[f->victim];
    switch (f->kind) {
    case FAULT_CANDIDATE_RESTARTS:
        s->was_shut_down = s->mysqld->env && mysqld_is_on(s->mysqld, "read_only") && f->dice % 4;
        sim_crash(s->mysqld->host, SIM_KILL);
        break;
    case FAULT_SOURCE_DIES:
    case FAULT_SOURCE_STAYS_CLOSED:
    case FAULT_CANDIDATE_DIES: sim_crash(s->mysqld->host, SIM_KILL); break;
    case FAULT_SOURCE_CUT:
        sim_after(service.sim, time_add(SECONDS(1), NANOSECONDS(f->dice % duration_ns(SECONDS(4)))),
                  cut_both_ways, f);
        break;
    case FAULT_LARGE_TRANSFER:
        s->mysqld->next_bytes =
            duration_s(duration_mul(duration_whole_s(f->duration), TRANSFER_BYTES_PER_S));
        break;
    case FAULT_CANDIDATE_UNFIT: mysqld_set(s->mysqld, "binlog_format", "MIXED", false); break;
    case FAULT_CANDIDATE_SUSPECT: mark_suspect(f->victim, true); break;
    case FAULT_NODE_DIES: sim_crash(service.nodes[f->victim].host, SIM_KILL); break;
    case FAULT_NODE_DISK:
        sim_hang_disk(service.nodes[f->victim].host,
                      time_is_set(f->duration) ? f->duration : LASTING_TIME);
        break;
    case FAULT_JOB_FREEZES:
    case FAULT_CHECK_FREEZES: program_freeze(f->job->program, true); break;
    case FAULT_FLOOD: service_start_flood(); break;
    case FAULT_SWITCHOVER: service_operate(drill); break;
    default: break;
    }
}

static void fault_note(struct service_fault *f, bool begins)
{
    f->is_active = begins;
    service.disturbed_at = f->gives_no_time ? service.disturbed_at : sim_now(service.sim);
    sim_note(service.sim, "%s %s (%d)", KINDS[f->kind].name, begins ? "begins" : "ends",
             f->victim + 1);
    faults_apply(nullptr);
}

static void fault_end(void *arg)
{
    struct service_fault *f = arg;
    if (!f->is_active) {
        return;
    }
    fault_note(f, false);
    if (f->kind == FAULT_NODE_DIES && !sim_host_process(service.nodes[f->victim].host)) {
        service_start_node(f->victim);
    } else if (f->kind == FAULT_NODE_DISK) {
        sim_hang_disk(service.nodes[f->victim].host, DURATION_ZERO);
    } else if (f->kind == FAULT_FLOOD) {
        sim_crash(service.stranger, SIM_KILL);
    } else if (f->kind == FAULT_CANDIDATE_UNFIT) {
        mysqld_set(service.servers[f->victim].mysqld, "binlog_format", "ROW", false);
    } else if (f->kind == FAULT_CANDIDATE_SUSPECT) {
        clear_suspect(f);
    } else if (f->job) {
        program_freeze(f->job->program, false);
    }
}

/* The victim of a fault in a job is the server that the job works on, if that may be harmed. */
static void fault_choose_victim(struct service_fault *f)
{
    int leader = service_leader();
    enum fault_target target = KINDS[f->kind].target;
    if (service.weak_node == NOBODY && (target == HITS_NODE || f->nodes >= NODES_WEAK)) {
        service.weak_node = leader == NOBODY   ? (int)(f->dice % NODES)
                            : f->spares_leader ? (leader + 1 + (int)(f->dice >> 16 & 1)) % NODES
                                               : leader;
    }
    if (service.weak_candidate == NOBODY && target == HITS_CANDIDATE && !f->server_id) {
        service.weak_candidate = f->victim > 0 ? f->victim : 1 + (int)(f->dice >> 16 & 1);
    }
    f->victim = f->server_id               ? (int)f->server_id - 1
                : target == HITS_NODE      ? service.weak_node
                : target == HITS_CANDIDATE ? service.weak_candidate
                                           : 0;
}

static void fault_begin(void *arg)
{
    struct service_fault *f = arg;
    size_t told = strlen(service.story);
    f->is_due = f->kind == FAULT_CHECK_FREEZES && !f->job; /* see faults_see_packet */
    if (service.is_healed || f->is_due) {
        return;
    }
    fault_choose_victim(f);
    f->starts = service.servers[f->victim].mysqld->starts;
    bool hits_leader = KINDS[f->kind].target == HITS_NODE && f->victim == service_leader();
    snprintf(service.story + told, sizeof service.story - told, " %s%s%s%s", KINDS[f->kind].name,
             hits_leader ? "(leader)" : "", service.source_jobs ? "(in a job)" : "",
             time_is_set(f->duration) ? "(passes)" : "");
    fault_note(f, true);
    fault_strike(f);
    if (time_is_set(f->duration)) {
        sim_after(service.sim, f->duration, fault_end, f);
    }
}

void faults_see_statement(struct mysqld *m, const struct thread *t)
{
    if (!service.source_jobs || !time_is_set(service.disturbed_at) ||
        strcmp(t->user, "holdfast_failover") != 0) {
        return;
    }
    bool is_change = strncmp(t->sql, "SELECT", 6) != 0 && strncmp(t->sql, "SHOW", 4) != 0 &&
                     strncmp(t->sql, "SET SESSION", 11) != 0 && strncmp(t->sql, "DO", 2) != 0;
    for (EACH_FAULT(f)) {
        if ((f->statement && !--f->statement) || (f->change && is_change && !--f->change)) {
            f->victim = (int)m->history->server_id - 1;
            if (f->dice >> 20 & 1) {
                fault_begin(f);
            } else { /* the statement runs, but its answer may be lost */
                sim_after(service.sim, DURATION_ZERO, fault_begin, f);
            }
        }
    }
}

void faults_see_packet(struct job *job, int server)
{
    const struct state *state = service_state();
    const struct source_change *change = state ? source_change_unfinished(state) : nullptr;
    for (EACH_FAULT(f)) {
        bool counts = job->is_source_job && time_is_set(service.disturbed_at) &&
                      (!f->in_change || (change && change->step >= f->step));
        if (f->is_due && job->is_check && server != NOBODY) {
            f->job = job;
            fault_begin(f);
        } else if (counts && f->packet && !--f->packet) {
            f->victim = change ? (int)change->to_id - 1 : server;
            f->job = f->kind == FAULT_JOB_FREEZES ? job : nullptr;
            if (f->job) {
                fault_begin(f);
            } else {
                sim_after(service.sim, DURATION_ZERO, fault_begin, f);
            }
        }
    }
}

/* ---- the choice ---- */

void faults_add(struct service_fault fault)
{
    CHECK(service.n_faults < FAULTS_MAX);
    struct rng *rng = sim_rng(service.sim);
    fault.dice = rng_below(rng, UINT32_MAX);
    if (KINDS[fault.kind].always_passes && !time_is_set(fault.duration)) {
        fault.duration = fault.kind == FAULT_ROUTER ? rng_duration(rng, SECONDS(5), SECONDS(11))
                         : fault.kind >= FAULT_OVERLOAD && fault.kind <= FAULT_LARGE_TRANSFER
                             ? rng_duration(rng, SECONDS(25), SECONDS(45))
                             : rng_duration(rng, SECONDS(1), SECONDS(35));
    }
    if (fault.kind == FAULT_JOB_FREEZES && !fault.packet && !fault.in_change) {
        fault.in_change = rng_chance(rng, 70);
        fault.step = (enum source_change_step)rng_below(rng, SOURCE_CHANGE_DONE);
    }
    if ((fault.kind == FAULT_JOB_FREEZES || fault.in_change) && !fault.packet) {
        fault.packet = (unsigned)rng_between(rng, 1, fault.in_change ? 8 : 150);
    }
    service.faults[service.n_faults++] = fault;
}

void faults_add_random(enum fault_kind least, enum fault_kind most)
{
    faults_add((struct service_fault){
        .kind = (enum fault_kind)rng_between(sim_rng(service.sim), least, most)});
}

/* Most faults matter only together with one that leads to a source change. */
static enum fault_kind choose_kind(struct rng *rng, bool changes_source)
{
    if (!changes_source) {
        return rng_chance(rng, 12)
                   ? FAULT_JOB_FREEZES
                   : (enum fault_kind)rng_between(rng, FAULT_UNUSED + 1, FAULT_SWITCHOVER);
    }
    switch (rng_below(rng, 8)) {
    case 0: return FAULT_SWITCHOVER;
    case 1: return FAULT_ROUTER;
    case 2: return FAULT_SOURCE_DIES;
    case 3: return FAULT_SOURCE_SILENT;
    default: return (enum fault_kind)rng_between(rng, FAULT_SOURCE_DIES, FAULT_SOURCE_NO_GUARD);
    }
}

void faults_choose(void)
{
    struct rng *rng = sim_rng(service.sim);
    size_t n = rng_chance(rng, 15) ? 1 : rng_chance(rng, 50) ? 2 : RANDOM_FAULTS_MAX;
    size_t of_source = (size_t)rng_below(rng, n);
    for (size_t i = 0; i < n; i++) {
        struct service_fault f = {.kind = choose_kind(rng, i == of_source),
                                  .spares_leader = rng_chance(rng, 20)};
        if (!KINDS[f.kind].always_passes && rng_chance(rng, 20)) {
            f.duration = rng_duration(rng, MILLISECONDS(100), SECONDS(25));
        }
        if (i > of_source && f.kind != FAULT_JOB_FREEZES && rng_chance(rng, 50)) {
            *(rng_chance(rng, 50) ? &f.statement : &f.change) = 1;
            f.statement *= (unsigned)rng_between(rng, 1, 150);
            f.change *= (unsigned)rng_between(rng, 1, 14);
        } else if (i && f.kind != FAULT_JOB_FREEZES && rng_chance(rng, 70)) {
            f.delay = rng_duration(rng, DURATION_ZERO, SECONDS(15));
        }
        faults_add(f);
    }
}

void faults_begin(void)
{
    for (EACH_FAULT(f)) {
        if (!f->statement && !f->change && !f->packet && !f->is_active) {
            sim_after(service.sim, f->delay, fault_begin, f);
        }
    }
}

void faults_heal(void)
{
    service.is_healed = true;
    for (EACH_FAULT(f)) {
        fault_end(f);
    }
    service.disturbed_at = sim_now(service.sim);
}
