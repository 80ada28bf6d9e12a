/* main.c: runs seeds of the simulated service (service.h), and checks Holdfast's promises:
 *
 * - No commit that has returned is lost, and only a server that has them all confirms another.
 * - Commits resume in the time that docs/modes.md promises, counted from the last fault.
 * - A source without a fault is not replaced.
 * - `failover: ready` is true.
 * - Abandoned statements do not pile up on the source.
 * - Once the faults have ended, all servers rejoin without an operator.
 *
 *     service [--seed N] [--count N] [--verbose] [--mutate NAME]
 *     service --record    prints what a candidate is asked in a failover, and the model's answers
 */
#include "tests/sim/service/service.h"

#include "node/failover/failover.h"
#include "protocol/base/check.h"
#include "protocol/base/mutation.h"
#include "raft/state/servers.h"
#include "raft/state/settings.h"

#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
    PAUSE_MAX_S = 30,
    PROOF_S = 20,      /* `ready` may be true for so long after it has lost its basis */
    OUTAGE_SEEN_S = 8, /* and for so long after the last commit */
    NEXT_PROBE_S = 5,  /* plus this, if only the next probe can show the outage */
    THREADS_MAX = 40,
    RUN_MAX_S = 200,
    REJOIN_S = 240,
    LOOK_MS = 50,
    READY_LOOKS_MAX = 4 /* the application needs a moment to notice a new source */
};

#define ACCOUNT(name, privilege) \
    "CREATE USER '" name "' IDENTIFIED BY '" SOURCE_SIM_PASSWORD "'", \
        "GRANT " privilege " ON *.* TO '" name "'"
#define SERVER(id) \
    ACCOUNT("gate_" id, "SERVER_GATE"), ACCOUNT("replica_" id, "REPLICATION SLAVE"), \
        "ALTER SERVER " id " SET address = 'db" id ":3306', candidate = 1", \
        "ALTER SERVER " id " GATE ON"

static const char *const FOLLOW[] = {
    "SET GLOBAL holdfast_verify_rate = 0",
    "SET GLOBAL holdfast_max_connections = 32",
    "CREATE USER 'guest' IDENTIFIED BY '" SOURCE_SIM_PASSWORD "'",
    "CHANGE REPLICATION SOURCE TO SOURCE_HOST='db1', SOURCE_PORT=3306, SOURCE_USER='holdfast', "
    "SOURCE_PASSWORD='" SOURCE_SIM_PASSWORD "', SOURCE_SSL_MODE='disabled'",
    "START REPLICA",
    NULL};
static const char *const MANAGE[] = {
    "ALTER FAILOVER ACCOUNT 'holdfast_failover' IDENTIFIED BY '" SOURCE_SIM_PASSWORD "'",
    SERVER("1"),
    SERVER("2"),
    SERVER("3"),
    "SET GLOBAL holdfast_mode = managed",
    "SET GLOBAL holdfast_failover = auto",
    NULL};
static const char *const PREFER[] = {"ALTER SERVER 2 SET priority = 100", NULL};

static struct {
    uint64_t seed, count;
    bool is_verbose, records;
} options = {.seed = 1, .count = 1};

static struct gtid_set *returned; /* the commits that have returned */
static uint64_t committed_at;     /* the last one of the application */
static uint64_t longest_pause;

#ifdef HOLDFAST_MUTATIONS
enum mutation mutation;
#endif

/* ---- what the application and the operator see ---- */

static void see_commit(struct mysqld *m, const struct thread *t)
{
    if (!t->is_complete) {
        sim_fail(service.sim, "%s has confirmed a commit, but lacks earlier ones",
                 sim_host_name(m->host));
    }
    CHECK(!gtid_set_add(returned, &m->history->txns[t->txn].gtid));
    committed_at = t == m->application ? sim_now(service.sim) : committed_at;
}

static void see_answer(struct mysqld *m, const struct thread *t, const char *answer)
{
    if (options.records && service.source_jobs && service.disturbed_at &&
        m->history->server_id == 2) {
        printf("%u\t%s\t%s\n%s\n\f\n", (unsigned)t->id, t->user, t->sql, answer);
    }
}

static struct control *leaders_control(void)
{
    return service_leader() == NOBODY ? NULL : service_control(service_leader());
}

static struct failover_report leaders_report(void)
{
    struct failover_report report = {.state = FAILOVER_UNKNOWN};
    if (leaders_control()) {
        failover_get_report(leaders_control()->failover, &report);
    }
    return report;
}

static size_t count_automatic_failovers(void)
{
    const struct state *state = cluster_state(leaders_control()->cluster);
    size_t n = 0;
    for (size_t i = 0; i < state->n_source_changes; i++) {
        n += state->source_changes[i].kind == SOURCE_CHANGE_AUTO &&
             source_change_is_final(&state->source_changes[i]);
    }
    return n;
}

static uint64_t outage_seen_s(void)
{
    for (int i = 0; i < SERVERS; i++) {
        if (service.servers[i].mysqld->disk_hangs && service.servers[i].mysqld->blocks_rows) {
            return OUTAGE_SEEN_S + NEXT_PROBE_S;
        }
    }
    return OUTAGE_SEEN_S;
}

static bool has_leader(void *arg)
{
    (void)arg;
    return leaders_control();
}

/* One server writes, the others keep up with it, and a failover is ready. */
static bool is_whole(void)
{
    int sources = 0;
    for (int i = 0; i < SERVERS && leaders_control(); i++) {
        struct mysqld *m = service.servers[i].mysqld;
        const struct state *state = cluster_state(leaders_control()->cluster);
        bool is_source = servers_source_id(state) == m->history->server_id;
        if (!m->env || !gtid_set_subset(returned, m->history->executed) ||
            mysqld_is_on(m, "offline_mode") || is_source == mysqld_is_on(m, "read_only") ||
            (!is_source && servers_fitness(state, m->history->server_id) != FIT_NOW)) {
            return false;
        }
        sources += is_source;
    }
    return sources == 1 && sim_now(service.sim) < committed_at + ENV_S &&
           leaders_report().state == FAILOVER_READY;
}

static void await_whole(unsigned seconds, const char *when)
{
    for (uint64_t end = sim_now(service.sim) + seconds * ENV_S; !is_whole();) {
        if (sim_now(service.sim) > end) {
            struct failover_report report = leaders_report();
            sim_fail(service.sim, "the cluster is not whole %s; failover: %s: %.200s", when,
                     FAILOVER_STATE_NAMES[report.state], report.reason);
        }
        sim_run(service.sim, LOOK_MS * ENV_MS + ENV_MS);
    }
}

static void check_threads(void)
{
    for (int i = 0; i < SERVERS; i++) {
        size_t n = 0;
        for (const struct thread *t = service.servers[i].mysqld->threads; t; t = t->next) {
            n += !t->session;
        }
        if (n > THREADS_MAX && leaders_control() &&
            servers_source_id(cluster_state(leaders_control()->cluster)) == (uint32_t)i + 1) {
            sim_fail(service.sim, "db%d has %zu abandoned statements", i + 1, n);
        }
    }
}

/* ---- the course of a run ---- */

static void operate(const char *const *statements)
{
    CHECK(sim_run_until(service.sim, has_leader, NULL, 30 * ENV_S));
    service_operate(statements);
    while (sim_host_process(service.operator_host)) {
        sim_step(service.sim);
    }
}

static void set_up(void)
{
    struct mysqld *source = service.servers[0].mysqld;
    returned = gtid_set_new(FLAVOUR_MYSQL);
    for (int i = 0; i < NODES; i++) {
        service_start_node(i);
    }
    mysqld_set(source, "rpl_semi_sync_source_enabled", "ON", true);
    mysqld_set(source, "rpl_semi_sync_source_timeout", "4294967295", true);
    for (int i = 0; i < SERVERS; i++) {
        struct mysqld *m = service.servers[i].mysqld;
        m->on_statement = faults_see_statement;
        m->on_answer = see_answer;
        m->on_commit = see_commit;
        m->returned = returned;
        m->has_load = true;
    }
    mysqld_start(source, false);
    mysqld_set(source, "read_only", "OFF", false);
    operate(FOLLOW);
    while (!committed_at) {
        sim_step(service.sim);
    }
    operate(MANAGE);
    for (int i = 1; i < SERVERS; i++) {
        struct source_settings *to = &service.servers[i].mysqld->channel.settings;
        *to = (struct source_settings){
            .port = 3307, .password = SOURCE_SIM_PASSWORD, .ssl_mode = "disabled"};
        snprintf(to->host, sizeof to->host, "node%d",
                 1 + (int)rng_below(sim_rng(service.sim), NODES));
        snprintf(to->user, sizeof to->user, "replica_%d", i + 1);
        mysqld_start(service.servers[i].mysqld, false);
    }
    for (int i = 0; i < SERVERS; i++) {
        service_start_gate(i);
    }
    if (options.records || rng_chance(sim_rng(service.sim), 30)) {
        operate(PREFER);
    }
    await_whole(60, "after its setup");
    sim_run(service.sim, rng_between(sim_rng(service.sim), 3 * ENV_S, 8 * ENV_S));
}

/* Faults of the source always hit server 0, even after a switchover has made it a candidate. */
static bool server_is_harmed(int server)
{
    bool is_harmed = server == service.weak_candidate;
    for (size_t i = 0; !server && i < service.n_faults; i++) {
        is_harmed |= service.faults[i].is_active && service.faults[i].kind < FAULT_SOURCE_SLOW;
    }
    return is_harmed;
}

/* The watchdog replaces only one source without a commit in between. */
static bool is_outside_promise(void)
{
    struct cluster_watch watch;
    if (!leaders_control()) {
        return false;
    }
    failover_get_watch(leaders_control()->failover, &watch);
    const struct state *state = cluster_state(leaders_control()->cluster);
    const struct source_change *change = source_change_find(state, watch.spent);
    return failover_awaits_recovery(leaders_control()->failover) ||
           (change && source_change_is_final(change) && !source_change_owns_source(state) &&
            server_is_harmed((int)servers_source_id(state) - 1));
}

/* Runs the faults, until commits have gone on for a while after the last of them. */
static void watch_commits(uint64_t limit)
{
    uint64_t steady_since = sim_now(service.sim), excused_at = 0;
    uint64_t last_fault = 0;
    unsigned ready_looks = 0;
    for (size_t i = 0; i < service.n_faults; i++) {
        last_fault = service.faults[i].delay > last_fault ? service.faults[i].delay : last_fault;
    }
    last_fault += sim_now(service.sim);
    faults_begin();
    for (uint64_t now = 0; (now < last_fault || now < steady_since + 6 * ENV_S) &&
                           now < last_fault + RUN_MAX_S * ENV_S;) {
        sim_run(service.sim, LOOK_MS * ENV_MS);
        now = sim_now(service.sim);
        excused_at = is_outside_promise() ? now : excused_at;
        uint64_t since = excused_at > service.disturbed_at ? excused_at : service.disturbed_at;
        steady_since = now > committed_at + ENV_S / 2 ? now
                       : since > steady_since         ? since
                                                      : steady_since;
        uint64_t pause = now - (committed_at > since ? committed_at : since);
        longest_pause = pause > longest_pause ? pause : longest_pause;
        if (pause > outage_seen_s() * ENV_S || pause > limit) {
            struct failover_report report = leaders_report();
            if (pause > limit) {
                sim_fail(service.sim, "no commit for %llu s; failover: %s: %.150s", limit / ENV_S,
                         FAILOVER_STATE_NAMES[report.state], report.reason);
            }
            ready_looks = report.state == FAILOVER_READY ? ready_looks + 1 : 0;
        } else {
            ready_looks = 0;
        }
        if (ready_looks > READY_LOOKS_MAX) {
            sim_fail(service.sim, "status says ready while commits wait");
        }
        check_threads();
    }
}

/* In some seeds the source's disk hangs, too, for longer than an operator may need to react. */
static void run_without_candidate(void)
{
    faults_disable_candidates();
    sim_run(service.sim, PROOF_S * ENV_S);
    if (leaders_report().state == FAILOVER_READY) {
        sim_fail(service.sim, "status says ready without a candidate");
    }
    if (rng_chance(sim_rng(service.sim), 20)) {
        faults_add(FAULT_SOURCE_DISK);
        faults_begin();
        sim_run(service.sim, 300 * ENV_S);
        check_threads();
    }
}

static bool faults_have_harmed_source(void)
{
    for (size_t i = 0; i < service.n_faults; i++) {
        if (service.faults[i].kind < FAULT_SOURCE_SLOW ||
            service.faults[i].kind == FAULT_SWITCHOVER) {
            return true;
        }
    }
    return false;
}

static void run_faults(void)
{
    const struct state *state = cluster_state(leaders_control()->cluster);
    uint64_t after = setting_number(state, SETTING_ID_failover_after) * ENV_S;
    uint64_t choice = options.records ? 0 : rng_below(sim_rng(service.sim), 100);
    if (choice < 3) {
        faults_add(FAULT_SOURCE_DIES);
        watch_commits(ENV_S);
    } else if (choice < 6) {
        faults_add(FAULT_SOURCE_SILENT);
        watch_commits(after + ENV_S);
    } else if (choice < 9) {
        faults_add(FAULT_SOURCE_SILENT);
        faults_add(FAULT_NODE_SILENT);
        watch_commits(after + 2 * ENV_S);
    } else if (choice < 14) {
        run_without_candidate();
    } else if (choice < 20) {
        for (int i = 0; i < FAULTS_MAX; i++) {
            faults_add(
                (enum fault_kind)rng_between(sim_rng(service.sim), FAULT_SOURCE_SLOW, FAULT_FLOOD));
        }
        watch_commits(PAUSE_MAX_S * ENV_S);
        sim_run(service.sim, PAUSE_MAX_S * ENV_S);
    } else {
        faults_choose();
        watch_commits(PAUSE_MAX_S * ENV_S);
    }
}

static void report_failure_and_exit(void *arg, const char *text)
{
    (void)arg;
    if (options.count == 1) {
        sim_dump(service.sim, options.is_verbose ? stdout : stderr);
    }
    printf("FAILED seed=%" PRIu64 " faults:%s: %s\n", sim_seed(service.sim), service.story, text);
    fflush(stdout);
    _exit(1);
}

static void run_seed(uint64_t seed)
{
    service_make(seed);
    sim_on_failure(service.sim, report_failure_and_exit, NULL);
    sim_verbose(service.sim, options.is_verbose ? stdout : NULL);
    sim_catch_abort(options.count == 1 ? service.sim : NULL);
    set_up();
    run_faults();
    if (!options.records) {
        faults_heal();
        await_whole(REJOIN_S, "after the faults have ended");
        if (!faults_have_harmed_source() && count_automatic_failovers()) {
            sim_fail(service.sim, "a healthy source was replaced");
        }
        printf("seed=%" PRIu64 " pause=%.2f time=%llu hash=%016" PRIx64 " faults:%s\n", seed,
               (double)longest_pause / ENV_S, sim_now(service.sim) / ENV_S, sim_hash(service.sim),
               service.story);
    }
    fflush(stdout);
}

static void read_options(int argc, char **argv)
{
    static const struct option known[] = {
        {"seed", required_argument, NULL, 's'},   {"count", required_argument, NULL, 'c'},
        {"verbose", no_argument, NULL, 'v'},      {"record", no_argument, NULL, 'r'},
        {"mutate", required_argument, NULL, 'm'}, {NULL, 0, NULL, 0}};
    for (int option; (option = getopt_long(argc, argv, "", known, NULL)) != -1;) {
        switch (option) {
        case 's': options.seed = strtoull(optarg, NULL, 10); break;
        case 'c': options.count = strtoull(optarg, NULL, 10); break;
        case 'v': options.is_verbose = true; break;
        case 'r': options.records = true; break;
#ifdef HOLDFAST_MUTATIONS
        case 'm':
            mutation = mutation_named(optarg);
            CHECK(mutation);
            break;
#endif
        default:
            fprintf(stderr, "usage: service [--seed N] [--count N] [--verbose] [--record]\n");
            exit(2);
        }
    }
}

int main(int argc, char **argv)
{
    uint64_t failed = 0;
    read_options(argc, argv);
    for (uint64_t seed = options.seed; seed < options.seed + options.count; seed++) {
        int status;
        pid_t pid = fork();
        if (!pid) {
            run_seed(seed);
            _exit(0);
        }
        CHECK(pid > 0 && waitpid(pid, &status, 0) == pid);
        if (WIFSIGNALED(status)) {
            printf("FAILED seed=%" PRIu64 " signal=%d\n", seed, WTERMSIG(status));
            fflush(stdout);
        }
        failed += status != 0;
    }
    return failed != 0;
}
