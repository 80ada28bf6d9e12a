/* programs.c: what runs on the simulated machines; see service.h.
 *
 * The jobs are the real procedures. The gate only shares its questions and its decision with the
 * real one, because the rest of that works on files and processes. */
#include "tests/sim/service/service.h"

#include "node/child/child.h"
#include "node/daemon.h"
#include "node/failover/jobs.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "tests/sim/disk.h"
#include "tools/common/procedure/known_servers.h"
#include "tools/ha/failover/procedures.h"
#include "tools/ha/gate/ask.h"
#include "tools/ha/replica/procedures.h"
#include "tools/server/checks/procedures.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SOCKET "/run/holdfast.sock"

constexpr int TIMEOUT_S = 10;
constexpr int CHILDREN_MAX = 1 << 16;
constexpr int FLOOD_CONNECTIONS = 100;

struct service service;

/* A run of a procedure with its own connection to a node. */
struct caller {
    struct node node;
    struct run run;
};

static struct caller *caller_new(const char *user)
{
    struct tls_choice no_tls = {.has_mode = true, .mode = TLS_DISABLED};
    struct caller *c = MEM_NEW(struct caller, .node = {.addrs = {{SOCKET, .is_path = true}},
                                                       .naddrs = 1,
                                                       .tls = no_tls,
                                                       .timeout = TIMEOUT_S});
    run_begin(&c->run, &c->node,
              &(struct run_options){.unattended = true, .user = user, .tls = no_tls});
    return c;
}

static void caller_use_network(struct caller *c, const char *user)
{
    c->node.user = user;
    snprintf(c->node.password, sizeof c->node.password, "%s", SOURCE_SIM_PASSWORD);
    for (c->node.naddrs = 0; c->node.naddrs < NODES; c->node.naddrs++) {
        struct env_addr *addr = &c->node.addrs[c->node.naddrs];
        *addr = (struct env_addr){.port = PORT_CLIENTS};
        snprintf(addr->host, sizeof addr->host, "node%zu", c->node.naddrs + 1);
    }
}

static void caller_free(struct caller *c)
{
    (void)run_end(&c->run, nullptr);
    node_close(&c->node);
    mem_free(c);
}

/* ---- the jobs of a node ---- */

static struct job *jobs[CHILDREN_MAX]; /* by pid */
static pid_t last_pid;

struct watcher {
    const struct job *job;
    struct known_server known;
    struct task *task;
};

static void watcher_run(void *arg)
{
    struct watcher *w = arg;
    struct caller *c = caller_new(w->job->user);
    server_prepare_login(&c->run, (struct server_list){.n = 0});
    known_servers_read(&c->run);
    watch_one_server(&c->run, &w->known);
    caller_free(c);
}

/* This is watch_replicas, with tasks in the place of processes. */
static void job_watch(const struct job *job, struct run *r)
{
    struct watcher watchers[SERVERS + 1] = {{}};
    for (;; clock_sleep(2000)) {
        struct attempt attempt = run_attempt(r);
        for (size_t i = 0; known_servers_read(r) && run_read_status(r) && i < r->n_servers; i++) {
            struct watcher *w = &watchers[r->servers[i].server_id];
            if (r->servers[i].address[0] && !known_server_is_source(r, &r->servers[i]) &&
                (!w->task || task_has_ended(w->task))) {
                *w = (struct watcher){job, r->servers[i], task_start(watcher_run, w)};
            }
        }
        run_recover(r, attempt, nullptr);
    }
}

static void job_run(void *arg)
{
    struct job *job = arg;
    struct caller *c = caller_new(job->user);
    struct run *r = &c->run;
    struct candidate_options best = {.best = true};
    if (!strcmp(job->words, "failover")) {
        failover_run(r, &(struct failover_options){.candidate = best});
    } else if (!strncmp(job->words, "switchover", strlen("switchover"))) {
        r->options.yes = strstr(job->words, "--yes");
        best.kills = strstr(job->words, "--kill");
        switchover_run(r, &best);
    } else if (!strcmp(job->words, "source resume")) {
        resume_change(r);
    } else if (!strcmp(job->words, "source reopen")) {
        reopen_source(r);
    } else if (!strcmp(job->words, "check --servers")) {
        check_servers(r);
    } else if (!strcmp(job->words, "replica watch")) {
        job_watch(job, r);
    } else {
        CHECK(!strncmp(job->words, "replica rejoin ", 15));
        job->address = strrchr(job->words, ' ') + 1;
        rejoin_server(r, &(struct rejoin_options){.named = {&job->address, 1}});
    }
    job->has_succeeded = run_ok(r);
    const char *result = run_ok(r) ? r->summary : r->failure.text;
    snprintf(job->result, sizeof job->result, "%.*s", (int)strcspn(result, "\n"), result);
    caller_free(c);
}

static void job_sends(void *arg, uint32_t ip)
{
    int server = NOBODY;
    for (int i = 0; ip && i < SERVERS; i++) {
        server = ip == sim_find_ip(service.sim, sim_host_name(service.servers[i].mysqld->host))
                     ? i
                     : server;
    }
    promises_see_packet(arg, server);
    faults_see_packet(arg, server);
}

WRAP(bool, child_start, struct child *child, const char *const *argv, char **environment)
{
    struct job *job = mem_new(sizeof *job);
    LOCAL_BUF(words, sizeof job->words);
    for (argv += 2; !strncmp(*argv, "--", 2); argv += 2) {
        if (!strcmp(*argv, "--db-user")) {
            snprintf(job->user, sizeof job->user, "%s", argv[1]);
        }
    }
    for (; *argv; argv++) {
        buf_printf(&words, "%s%s", words.len ? " " : "", *argv);
    }
    snprintf(job->words, sizeof job->words, "%s", buf_cstr(&words));
    job->is_check = !strncmp(job->words, "check", 5);
    job->is_source_job = !job->is_check && strncmp(job->words, "replica", 7) != 0;
    service.source_jobs += job->is_source_job;
    job->program = program_start(child->loop, job->is_check ? nullptr : job->words, job_run, job);
    program_watch(job->program, job_sends);
    for (; *environment; environment++) {
        program_add_variable(job->program, *environment);
    }
    CHECK(++last_pid < CHILDREN_MAX);
    jobs[last_pid] = job;
    child->pid = last_pid;
    for (int i = 0; i < CHILD_STREAMS; i++) {
        child->streams[i].fd = -1;
    }
    child->since = env_now(child->loop);
    return true;
}

static void job_end(struct job *job)
{
    program_kill(job->program);
    service.source_jobs -= job->is_source_job;
    job->is_source_job = false;
}

WRAP(bool, child_has_ended, struct child *child, bool *ok)
{
    struct job *job = jobs[child->pid];
    if (!program_has_ended(job->program)) {
        return false;
    }
    job_end(job);
    promises_see_job_end(job);
    child->pid = 0;
    *ok = job->has_succeeded;
    memcpy(child->result, job->result, sizeof child->result);
    return true;
}

/* The linker does not redirect calls within child.c, so child_supervise asks the real
 * child_has_ended. It must not look for a made-up pid. */
WRAP(bool, process_wait, pid_t *, int, int *)
{
    return false;
}

WRAP(void, child_signal, const struct child *child, int)
{
    if (child->pid) {
        service.killed_jobs += jobs[child->pid]->is_source_job;
        job_end(jobs[child->pid]);
    }
}

/* ---- nodes ---- */

struct node_process {
    struct daemon *daemon;
    struct jobs *jobs;
};

static void node_started(struct sim_process *process, struct env *env, void *arg)
{
    struct service_node *node = arg;
    struct node_process *p = mem_new(sizeof *p);
    struct errmsg em;
    sim_process_set(process, p);
    if (daemon_start(env, &node->config, &p->daemon, &em)) {
        env_fatal(env, "the node does not start: %s", em.text);
    }
    node->control = daemon_control(p->daemon);
    daemon_begin_renewals(p->daemon);
    p->jobs = jobs_begin(env, &node->config, node->control);
}

static void node_exit(void *process)
{
    sim_exit(process);
}

static void node_stopping(struct sim_process *process, void *)
{
    struct node_process *p = sim_process_get(process);
    jobs_stop(p->jobs);
    daemon_stop(p->daemon, node_exit, process);
}

void service_start_node(int i)
{
    static const struct sim_program program = {node_started, node_stopping, nullptr};
    service.nodes[i].control = nullptr;
    sim_start(service.nodes[i].host, &program, &service.nodes[i]);
}

struct control *service_control(int i)
{
    return sim_host_process(service.nodes[i].host) ? service.nodes[i].control : nullptr;
}

int service_leader(void)
{
    int leader = NOBODY;
    uint64_t term = 0;
    for (int i = 0; i < NODES; i++) {
        const struct control *c = service_control(i);
        if (c && cluster_leading(c->cluster) && cluster_term(c->cluster) > term) {
            leader = i;
            term = cluster_term(c->cluster);
        }
    }
    return leader;
}

const struct state *service_state(void)
{
    int leader = service_leader();
    return leader == NOBODY ? nullptr : cluster_state(service_control(leader)->cluster);
}

/* ---- gates ---- */

static bool gate_rewind(struct run *r, struct mysqld *m)
{
    struct attempt attempt = run_attempt(r);
    const struct change *change = run_read_changes(r)
                                      ? changes_that_replaced(run_changes(r), m->history->server_id)
                                      : nullptr;
    size_t file;
    if (change && change->doubt[0]) {
        sim_fail(service.sim, "%s needs an operator: %s", change->from, change->doubt);
    }
    if (change && history_find(m->history, change->file, &file)) {
        history_cut(m->history, file, change->position);
    }
    return !run_recover(r, attempt, nullptr);
}

static bool gate_try_start(struct asker *a, struct service_server *s)
{
    constexpr int RECOVERY_MS = 1500;
    struct mysqld *m = s->mysqld;
    const struct history *h = m->history;
    struct standing state;
    if (!ask_alter(a, s->was_shut_down ? "STARTS" : "STARTS AFTER CRASH") ||
        !ask_state(a, &state)) {
        return false;
    }
    struct start start = decide_start(&(struct start_facts){
        .has_majority = true,
        .role = state.role,
        .had_crashed = state.crashed,
        .stays_offline = state.stays_offline,
        .crashed = !s->was_shut_down,
        .ends_with_own = h->n_txns && !memcmp(h->txns[h->n_txns - 1].gtid.uuid, h->uuid, 16),
        .has_channel = m->channel.settings.host[0]});
    if (start.waits || (start.rewinds && !gate_rewind(a->r, m))) {
        return false;
    }
    run_say(a->r, "starts as %s", SERVER_ROLE_NAMES[state.role]);
    clock_sleep(RECOVERY_MS);
    s->was_shut_down = false;
    s->arms_barrier = state.keeps_barrier;
    mysqld_start(m, start.mode == START_CLOSED);
    return true;
}

static void gate_run(void *arg)
{
    struct service_server *s = arg;
    struct mysqld *m = s->mysqld;
    LOCAL_STR(user) = mem_printf("gate_%u", (unsigned)m->history->server_id);
    struct caller *c = caller_new(nullptr);
    caller_use_network(c, user);
    struct asker a = ask_begin(&c->run, m->history->server_id);
    for (struct standing state;; clock_sleep(500)) {
        struct sim_process *process = sim_host_process(m->host);
        if (!process && !s->stays_down && m->ails.volume < VOLUME_FULL) {
            gate_try_start(&a, s);
        } else if (process && ask_state(&a, &state) && state.must_end) {
            run_say(&c->run, "kills its server");
            sim_crash(m->host, SIM_KILL);
        }
    }
}

static void gate_started(struct sim_process *process, struct env *env, void *arg)
{
    sim_process_set(process, program_start(env, "gate", gate_run, arg));
}

void service_stop_program(struct sim_process *process, void *)
{
    program_kill(sim_process_get(process));
    sim_exit(process);
}

void service_start_gate(int i)
{
    static const struct sim_program program = {gate_started, service_stop_program, nullptr};
    sim_start(service.servers[i].gate, &program, &service.servers[i]);
    guard_tend(&service.servers[i]);
}

/* ---- the operator, and a client that takes all connections ---- */

static void operator_run(void *arg)
{
    struct caller *c = caller_new(nullptr);
    for (const char *const *sql = arg; *sql; sql++) {
        struct attempt attempt = run_attempt(&c->run);
        run_sql(&c->run, "%s", *sql);
        run_recover(&c->run, attempt, *sql);
    }
    caller_free(c);
    sim_stop(service.operator_host);
}

static void operator_started(struct sim_process *process, struct env *env, void *arg)
{
    sim_process_set(process, program_start(env, "operator", operator_run, arg));
}

void service_operate(const char *const *statements)
{
    static const struct sim_program program = {operator_started, service_stop_program, nullptr};
    if (service_leader() != NOBODY && !sim_host_process(service.operator_host)) {
        sim_host_beside(service.operator_host, service.nodes[service_leader()].host);
        sim_start(service.operator_host, &program, (void *)(uintptr_t)statements);
    }
}

/* It also takes the place of each client that has left. */
static void flood_node(void *arg)
{
    struct conn_opts opts = {.addr.port = PORT_CLIENTS,
                             .user = "guest",
                             .password = SOURCE_SIM_PASSWORD,
                             .tls_mode = TLS_DISABLED,
                             .connect_ms = 1000};
    snprintf(opts.addr.host, sizeof opts.addr.host, "%s", sim_host_name(arg));
    for (unsigned held = 0; held < FLOOD_CONNECTIONS;) {
        struct errmsg em;
        struct conn *conn;
        bool refused;
        if (conn_open(&opts, &conn, &refused, &em)) {
            clock_sleep(100);
        } else {
            held++;
        }
    }
}

static void flood_run(void *)
{
    for (int i = 0; i < NODES; i++) {
        CHECK(task_start(flood_node, service.nodes[i].host));
    }
    for (;;) {
        clock_sleep(60000);
    }
}

static void flood_started(struct sim_process *process, struct env *env, void *arg)
{
    sim_process_set(process, program_start(env, "flood", flood_run, arg));
}

void service_start_flood(void)
{
    static const struct sim_program program = {flood_started, service_stop_program, nullptr};
    if (!sim_host_process(service.stranger)) {
        sim_start(service.stranger, &program, nullptr);
    }
}

/* ---- the machines ---- */

static struct sim_host *host_new(const char *kind, int i)
{
    LOCAL_STR(name) = mem_printf("%s%d", kind, i + 1);
    return sim_host_new(service.sim, name);
}

static void node_make(struct service_node *node, int i)
{
    LOCAL_STR(text) = mem_printf(
        "[node]\nid = %d\ndata_dir = /data\n[mysql]\nlisten = 0.0.0.0:3307\nsocket = " SOCKET
        "\n[raft]\nlisten = node%d:4307\ninitial_cluster = 1@node1:4307, 2@node2:4307, 3@node3:4307\n",
        i + 1, i + 1);
    node->host = host_new("node", i);
    config_defaults(&node->config);
    CHECK(!config_parse("configuration", text, &node->config, nullptr));
    node->config.tls_off = true; /* OpenSSL's random numbers do not depend on the seed */
    CHECK(!disk_mkdir(sim_host_disk(node->host), "/data", DURATION_ZERO));
    CHECK(!disk_sync_dir(sim_host_disk(node->host), "/", DURATION_ZERO));
}

void service_make(uint64_t seed)
{
    clearenv();
    setenv("HOLDFAST_DB_PASSWORD", SOURCE_SIM_PASSWORD, 1);
    service = (struct service){.sim = sim_new(seed), .weak_node = NOBODY, .weak_candidate = NOBODY};
    for (int i = 0; i < NODES; i++) {
        node_make(&service.nodes[i], i);
    }
    for (int i = 0; i < SERVERS; i++) {
        struct service_server *s = &service.servers[i];
        s->mysqld = mysqld_new(host_new("db", i), (uint32_t)i + 1);
        s->gate = host_new("gate", i);
        s->guard = host_new("guard", i);
        sim_host_beside(s->gate, s->mysqld->host);
        sim_host_beside(s->guard, s->mysqld->host);
    }
    sim_imitate_tcp(service.sim);
    program_use_names(service.sim, NAMES_ANSWER);
    service.operator_host = sim_host_new(service.sim, "operator");
    service.stranger = sim_host_new(service.sim, "stranger");
}
