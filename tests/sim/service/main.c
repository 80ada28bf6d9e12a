/* main.c: runs seeds of the simulated service (service.h). A seed that breaks a promise
 * (promises.c) prints one line that begins with FAILED, and the next seed follows.
 *
 *     service [--seed N] [--count N] [--story NAME] [--verbose] [--mutate NAME]
 *     service --stories   prints the names of the stories
 *     service --record    prints what a candidate is asked in a failover, and the model's answers
 */
#include "tests/sim/service/service.h"

#include "protocol/base/check.h"
#include "protocol/base/mutation.h"

#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

/* `ready` may be true for so long after it has lost its basis */
constexpr struct duration PROOF_TIME = SECONDS(20);
constexpr int REJOIN_S = 240;
/* so many seeds continue from one setup, which is a third of a run */
constexpr int SEEDS_OF_SETUP = 8;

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
    "SOURCE_PASSWORD='" SOURCE_SIM_PASSWORD
    "', SOURCE_SSL_MODE='disabled', SOURCE_ACKNOWLEDGE='on'",
    "START REPLICA",
    nullptr};
static const char *const MANAGE[] = {
    "ALTER FAILOVER ACCOUNT 'holdfast_failover' IDENTIFIED BY '" SOURCE_SIM_PASSWORD "'",
    SERVER("1"),
    SERVER("2"),
    SERVER("3"),
    "SET GLOBAL holdfast_mode = managed",
    "SET GLOBAL holdfast_failover = auto",
    nullptr};
static const char *const PREFER[] = {"ALTER SERVER 2 SET priority = 100", nullptr};

static struct {
    uint64_t seed, count;
    const struct story *story; /* NULL: the seed decides */
    bool is_verbose, records;
} options = {.seed = 1, .count = 1};

static uint64_t seed;
static const char *story_name = "random";
static struct duration longest_pause;

#ifdef HOLDFAST_MUTATIONS
enum mutation mutation;
#endif

static bool is_recording; /* The jobs of the setup are left out. */

static void see_answer(struct mysqld *m, const struct thread *t, const char *answer)
{
    if (is_recording && service.source_jobs && time_is_set(service.disturbed_at) &&
        m->history->server_id == 2) {
        printf("%u\t%s\t%s\n%s\n\f\n", (unsigned)t->id, t->user, t->sql, answer);
    }
}

static bool has_leader(void *)
{
    return service_state();
}

static void operate(const char *const *statements)
{
    CHECK(sim_run_until(service.sim, has_leader, nullptr, SECONDS(30)));
    service_operate(statements);
    while (sim_host_process(service.operator_host)) {
        sim_step(service.sim);
    }
}

static void set_up(void)
{
    struct mysqld *source = service.servers[0].mysqld;
    uint64_t equipment = options.records ? 0 : rng_below(sim_rng(service.sim), 100);
    bool has_library = equipment < 80;
    service.has_feeds = equipment < 94;
    snprintf(service.story, sizeof service.story, "%s",
             has_library         ? ""
             : service.has_feeds ? " (no barrier)"
                                 : " (no feeds)");
    promises_begin();
    for (int i = 0; i < NODES; i++) {
        service_start_node(i);
    }
    mysqld_set(source, "rpl_semi_sync_source_enabled", "ON", true);
    mysqld_set(source, "rpl_semi_sync_source_timeout", "4294967295", true);
    for (int i = 0; i < SERVERS; i++) {
        struct mysqld *m = service.servers[i].mysqld;
        m->on_statement = faults_see_statement;
        m->on_answer = see_answer;
        m->on_start_or_end = faults_see_start_or_end;
        m->has_library = has_library;
        m->has_load = true;
    }
    mysqld_start(source, false);
    mysqld_set(source, "read_only", "OFF", false);
    operate(FOLLOW);
    while (!promises_has_committed()) {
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
    promises_await_whole(60, "after its setup");
}

/* In some seeds the source's disk hangs, too, for longer than an operator may need to react. */
static void run_without_candidate(void)
{
    struct rng *rng = sim_rng(service.sim);
    uint64_t dice = rng_below(rng, NODES);
    for (unsigned i = 0; i < SERVERS - 1; i++) {
        faults_add((struct service_fault){
            .kind = (enum fault_kind)rng_between(rng, FAULT_CANDIDATE_DIES, FAULT_CANDIDATE_CUT),
            .server_id = i + 2});
        service.faults[i].dice = dice;
    }
    faults_begin();
    sim_run(service.sim, PROOF_TIME);
    if (promises_is_ready()) {
        sim_fail(service.sim, "status says ready without a candidate");
    }
    if (rng_chance(rng, 10)) {
        faults_add((struct service_fault){.kind = FAULT_SOURCE_DISK});
        faults_begin();
        sim_run(service.sim, SECONDS(300));
        promises_check_threads();
    }
}

static void run_story(const struct story *story)
{
    story_name = story->name;
    if (story->setting) {
        operate((const char *const[]){story->setting, nullptr});
    }
    for (size_t i = 0; i < FAULTS_MAX && story->faults[i].kind; i++) {
        faults_add(story->faults[i]);
    }
    longest_pause = promises_watch_commits(story->pause_max_s ? SECONDS(story->pause_max_s)
                                                              : PAUSE_MAX);
    if (story->keeps_source && promises_count_failovers()) {
        sim_fail(service.sim, "a needless failover: this story has to keep its source");
    }
    if (story->replaces_once && promises_count_failovers() > 1) {
        sim_fail(service.sim, "a needless failover: this story may replace only one source");
    }
    if (story->keeps_job && service.killed_jobs) {
        sim_fail(service.sim, "a job was killed although it made progress");
    }
}

static void run_faults(void)
{
    struct rng *rng = sim_rng(service.sim);
    uint64_t choice = rng_below(rng, 100);
    size_t stories = 0;
    while (STORIES[stories].name) {
        stories++;
    }
    if (options.story || options.records) {
        run_story(options.story ? options.story : STORIES);
    } else if (choice < 20) {
        run_story(&STORIES[rng_below(rng, stories)]);
    } else if (choice < 23) {
        run_without_candidate();
    } else {
        if (choice < 30) { /* none of these is the fault of the source */
            for (int i = 0; i < 3; i++) {
                faults_add_random(FAULT_SOURCE_SLOW, FAULT_FLOOD);
            }
        } else {
            faults_choose();
        }
        longest_pause = promises_watch_commits(PAUSE_MAX);
    }
}

static void report_failure_and_exit(void *, const char *text)
{
    if (options.count == 1) {
        sim_dump(service.sim, options.is_verbose ? stdout : stderr);
    }
    printf("FAILED seed=%" PRIu64 " story=%s faults:%s: %s\n", seed, story_name, service.story,
           text);
    fflush(stdout);
    _exit(1);
}

static bool run_seed(void)
{
    rng_init(sim_rng(service.sim), seed, 0);
    sim_run(service.sim, rng_duration(sim_rng(service.sim),
                                      options.records ? SECONDS(3) : DURATION_ZERO, SECONDS(5)));
    is_recording = options.records;
    run_faults();
    if (!options.records) {
        faults_heal();
        promises_await_whole(REJOIN_S, "after the faults have ended");
        printf("seed=%" PRIu64 " story=%s pause=%.2f failovers=%u time=%llu hash=%016" PRIx64
               " faults:%s\n",
               seed, story_name, duration_seconds(longest_pause), promises_count_failovers(),
               (unsigned long long)duration_s(sim_now(service.sim)), sim_hash(service.sim),
               service.story);
    }
    return !fflush(stdout);
}

static const struct story *find_story(const char *name)
{
    for (const struct story *story = STORIES; story->name; story++) {
        if (!strcmp(story->name, name)) {
            return story;
        }
    }
    fprintf(stderr, "there is no story %s; see --stories\n", name);
    exit(2);
}

static void list_stories_and_exit(void)
{
    for (const struct story *story = STORIES; story->name; story++) {
        puts(story->name);
    }
    exit(0);
}

static void read_options(int argc, char **argv)
{
    static const struct option known[] = {
        {"seed", required_argument, nullptr, 's'},   {"count", required_argument, nullptr, 'c'},
        {"verbose", no_argument, nullptr, 'v'},      {"record", no_argument, nullptr, 'r'},
        {"story", required_argument, nullptr, 't'},  {"stories", no_argument, nullptr, 'l'},
        {"mutate", required_argument, nullptr, 'm'}, {nullptr, 0, nullptr, 0}};
    for (int option; (option = getopt_long(argc, argv, "", known, nullptr)) != -1;) {
        switch (option) {
        case 's': options.seed = strtoull(optarg, nullptr, 10); break;
        case 'c': options.count = strtoull(optarg, nullptr, 10); break;
        case 't': options.story = find_story(optarg); break;
        case 'l': list_stories_and_exit(); break;
        case 'v': options.is_verbose = true; break;
        case 'r': options.records = true; break;
#ifdef HOLDFAST_MUTATIONS
        case 'm':
            mutation = mutation_named(optarg);
            CHECK(mutation);
            break;
#endif
        default:
            fprintf(
                stderr,
                "usage: service [--seed N] [--count N] [--story NAME] [--stories] [--verbose] [--record]\n");
            exit(2);
        }
    }
}

/* Programs that are killed free nothing, so each run has a process of its own. */
static bool passes_in_child(bool (*run)(void))
{
    int status;
    pid_t pid = fork();
    if (!pid) {
        _exit(!run());
    }
    CHECK(pid > 0 && waitpid(pid, &status, 0) == pid);
    if (WIFSIGNALED(status)) {
        printf("FAILED seed=%" PRIu64 " signal=%d\n", seed, WTERMSIG(status));
        fflush(stdout);
    }
    return !status;
}

/* Runs the seeds from `seed` on that share its setup. */
static bool run_group(void)
{
    uint64_t group = seed / SEEDS_OF_SETUP;
    bool has_passed = true;
    service_make(group);
    sim_on_failure(service.sim, report_failure_and_exit, nullptr);
    sim_verbose(service.sim, options.is_verbose ? stdout : nullptr);
    sim_catch_abort(options.count == 1 ? service.sim : nullptr);
    set_up();
    fflush(stdout);
    for (; seed / SEEDS_OF_SETUP == group && seed < options.seed + options.count; seed++) {
        has_passed &= passes_in_child(run_seed);
    }
    return has_passed;
}

int main(int argc, char **argv)
{
    bool has_passed = true;
    read_options(argc, argv);
    for (seed = options.seed; seed < options.seed + options.count;
         seed += SEEDS_OF_SETUP - seed % SEEDS_OF_SETUP) {
        has_passed &= passes_in_child(run_group);
    }
    return !has_passed;
}
