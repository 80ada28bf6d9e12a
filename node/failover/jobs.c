/* jobs.c: starts the programs with which the leader checks and changes the database servers.
 *
 * Happy path: node/failover/job_queue.c names a job. The node runs `holdfast ...` for it, with the
 * failover account, just as an operator would. Its output goes to the node's log.
 *
 * While the cluster has that account, every node, leader or not, also keeps `holdfast replica
 * watch` running.
 *
 * Without that account the leader has one job only, with the account by which it follows the
 * source: it switches semi-sync on after a restart of MariaDB.
 *
 * Failure modes: a job that fails is retried; see node/child/job_health.h. */
#include "node/failover/jobs.h"

#include "node/failover/durability.h"
#include "node/failover/hooks.h"
#include "node/failover/verifier.h"
#include "node/retention/archive_children.h"
#include "node/child/child.h"
#include "node/failover/failover.h"
#include "protocol/base/check.h"
#include "protocol/base/crc.h"
#include "protocol/base/mem.h"
#include "raft/state/credentials.h"
#include "raft/state/servers.h"
#include "node/replicas/roster.h"
#include "protocol/admin/known_hosts.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* time between two checks for a new job or an ended child */
constexpr struct duration LOOK_TIME = MILLISECONDS(100);
/* the same, while clients may be waiting for a new source */
constexpr struct duration HURRIED_LOOK_TIME = MILLISECONDS(10);

static_assert(sizeof(struct command_line){}.words / sizeof(char *) >= VERIFIER_REPLICAS_MAX + 32,
              "a command line must hold its options and all replicas");

struct jobs {
    struct env *loop;
    const struct config *config;
    struct control *control;
    struct env_timer timer;
    struct child runners[JOB_LANES], replica_watch, verify;
    struct instant verify_stopped_at; /* when it got SIGTERM; 0: it has not */
    struct archive_children archive;
    uint32_t accounts_sum; /* identifies the accounts that the running children have got */
    struct hooks hooks;
    const char *hold_file; /* for tests: no routine check starts while this file exists */
    char break_at[64];     /* for tests: HOLDFAST_BREAK_AT=..., which the jobs inherit */
};

/* Adds the login for the database servers. Its password goes into `variable`, for the child's
 * environment, which other users cannot read. The child asks the node for those of Holdfast's own
 * accounts, at each login. False: the password cannot be decrypted. */
[[nodiscard]] static bool add_login(struct jobs *j, struct command_line *line,
                                    const struct source_settings *login, struct buf *variable)
{
    char password[SOURCE_PASSWORD_SIZE] = "";
    if (source_password(login, cluster_seal_key(j->control->cluster), password, nullptr)) {
        return false;
    }
    buf_printf(variable, "HOLDFAST_DB_PASSWORD=%s", password);
    explicit_bzero(password, sizeof password);
    command_line_add(line, "--db-user", login->user);
    command_line_add(line, "--db-ssl-mode", login->ssl_mode);
    command_line_add(line, "--db-ssl-ca", login->ssl_ca);
    command_line_add(line, "--db-ssl-cert", login->ssl_cert);
    command_line_add(line, "--db-ssl-key", login->ssl_key);
    if (login->public_key) {
        line->words[line->n++] = "--get-server-public-key";
    }
    return true;
}

/* `wait` is room for a number, and must last as long as `line`. */
static void add_switchover_options(struct command_line *line,
                                   const struct switchover_request *asked, char wait[16])
{
    snprintf(wait, 16, "%u", (unsigned)duration_s(asked->wait));
    command_line_add(line, "--wait", time_is_set(asked->wait) ? wait : "");
    const char *const words[] = {asked->kills ? "--kill" : "", asked->is_confirmed ? "--yes" : "",
                                 asked->to};
    for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
        if (words[i][0]) {
            line->words[line->n++] = words[i];
        }
    }
}

/* A server that does not answer may have moved. But without a name server, nothing finds it again
 * after a cut of the network, so a failover tries its last address anyway. */
static void put_known_hosts(const struct control *control, enum failover_job job,
                            struct buf *variable)
{
    bool is_urgent = job == JOB_FAILOVER || job == JOB_RESUME;
    const struct record_server *server;
    for (size_t at = 0; (server = roster_next_replica(control, &at));) {
        const struct sighting *seen = roster_sighting(control, server->server_id);
        struct env_addr addr;
        if (seen->ip[0] && (is_urgent || seen->state != REPLICATION_UNREACHABLE) &&
            !env_addr_parse(server->address, 0, &addr, nullptr) &&
            strcmp(addr.host, seen->ip) != 0) {
            buf_printf(variable, " %s=%s", addr.host, seen->ip);
        }
    }
    /* A failover would have to wait for a check that is looking up the source's name. */
    struct source_status link;
    source_get_status(control->source, &link);
    const char *ip = is_urgent || link.phase == SOURCE_STREAMING
                         ? env_find_host(control->loop, &link.addr)
                         : nullptr;
    if (ip) {
        buf_printf(variable, " %s=%s", link.addr.host, ip);
    }
}

[[nodiscard]] static bool start_runner(struct jobs *j, struct child *runner, enum failover_job job,
                                       const char *const *addresses, size_t n_addresses)
{
    const char *const words[][4] = {[JOB_FAILOVER] = {"failover"},
                                    [JOB_RESUME] = {"source", "resume"},
                                    [JOB_REOPEN] = {"source", "reopen"},
                                    [JOB_SWITCHOVER] = {"switchover"},
                                    [JOB_DRY_SWITCHOVER] = {"switchover", "--dry-run"},
                                    [JOB_CHECK] = {"check", "--servers"},
                                    [JOB_REJOIN] = {"replica", "rejoin"},
                                    [JOB_VERIFY] = {"verify"},
                                    [JOB_WATCH_REPLICAS] = {"replica", "watch"}};
    const struct state *state = cluster_state(j->control->cluster);
    const struct record_failover_account *account = servers_account(state);
    struct source_settings login = account ? servers_login(state, account) : state->source;
    struct command_line line;
    LOCAL_SECRET(password, 2 * SOURCE_PASSWORD_SIZE);
    command_line_begin(&line, j->config->socket);
    command_line_add(&line, "--result-fd", CHILD_RESULT_FD);
    if (!add_login(j, &line, &login, &password)) {
        snprintf(runner->result, sizeof runner->result, SERVERS_PASSWORD_IS_LOST, login.user);
        return false;
    }
    for (const char *const *word = words[job]; *word; word++) {
        line.words[line.n++] = *word;
    }
    for (size_t i = 0; i < n_addresses; i++) {
        line.words[line.n++] = addresses[i];
    }
    char wait[16];
    if (job == JOB_SWITCHOVER || job == JOB_DRY_SWITCHOVER) {
        add_switchover_options(&line, failover_switchover(j->control->failover), wait);
    }
    line.words[line.n] = nullptr;
    LOCAL_BUF(hosts, SERVERS_MAX * 2 * MEMBER_ADDRESS_SIZE);
    buf_str(&hosts, KNOWN_HOSTS_VARIABLE "=");
    if (job != JOB_WATCH_REPLICAS) { /* that job finds these addresses */
        put_known_hosts(j->control, job, &hosts);
    }
    /* By default, a lookup waits five seconds for each silent name server. */
    static char quick_lookups[] = "RES_OPTIONS=timeout:1";
    /* without HOME and the other HOLDFAST_..., so that no options of a person apply */
    char *environment[] = {(char *)(uintptr_t)buf_cstr(&password),
                           (char *)(uintptr_t)buf_cstr(&hosts), quick_lookups,
                           j->break_at[0] ? j->break_at : nullptr, nullptr};
    bool started = child_start(runner, line.words, environment);
    runner->quiet = job == JOB_CHECK || job == JOB_VERIFY; /* the latter may print rows */
    runner->is_brief = !runner->quiet && job != JOB_WATCH_REPLICAS;
    return started;
}

static void tend_runner(struct jobs *j, struct failover *failover, enum job_lane lane)
{
    struct child *runner = &j->runners[lane];
    char address[MEMBER_ADDRESS_SIZE];
    bool ok;
    if (runner->pid && child_has_ended(runner, &ok)) {
        failover_job_ended(failover, lane, ok, runner->result);
    }
    if (runner->pid && failover_job_is_obsolete(failover, lane)) {
        child_signal(runner, SIGKILL);
    }
    if (lane == LANE_CHECK && j->hold_file && failover_check_is_routine(failover) &&
        !access(j->hold_file, F_OK)) {
        return;
    }
    enum failover_job job = failover_take_job(failover, lane, address);
    if (job && !start_runner(j, runner, job, &(const char *){address}, job == JOB_REJOIN)) {
        failover_job_ended(failover, lane, false, runner->result);
    }
}

/* SIGTERM lets it end its queries on the servers, and store its place. */
static void stop_verification(struct jobs *j)
{
    if (j->verify.pid && !time_is_set(j->verify_stopped_at)) {
        j->verify_stopped_at = env_now(j->loop);
        child_signal(&j->verify, SIGTERM);
    }
}

/* The old account is about to be dropped. `replica watch` would keep its sessions until they are
 * killed, and a check would store that a server does not answer. */
static void notice_new_account(struct jobs *j)
{
    const struct state *state = cluster_state(j->control->cluster);
    const struct record_failover_account *account =
        &records_get(&state->records, RECORD_FAILOVER_ACCOUNT)->failover_account;
    const struct record_credential *c;
    uint32_t sum = crc32c_of(0, account->user, strlen(account->user));
    sum = crc32c_of(sum, account->password, sizeof account->password);
    for (size_t at = 0; (c = credentials_next(state, &at));) {
        const char *user = c->logins[OWN_FAILOVER].user;
        sum = crc32c_of(sum, user, strlen(user));
    }
    if (sum != j->accounts_sum) {
        j->accounts_sum = sum;
        child_dismiss(&j->replica_watch, SIGTERM);
        child_signal(&j->runners[LANE_CHECK], SIGKILL);
        stop_verification(j);
    }
}

static void tend_replica_watch(struct jobs *j)
{
    struct child *watch = &j->replica_watch;
    const struct state *state = cluster_state(j->control->cluster);
    bool is_wanted = servers_account(state) && state->has_source;
    if (child_supervise(watch, j->control->job_health, JOB_KIND_REPLICA_WATCH, is_wanted)) {
        (void)start_runner(j, watch, JOB_WATCH_REPLICAS, nullptr, 0);
    }
}

static void tend_verification(struct jobs *j)
{
    struct control *control = j->control;
    struct child *verify = &j->verify;
    const char *addresses[VERIFIER_REPLICAS_MAX];
    bool ok, is_busy = j->runners[LANE_SOURCE].pid;
    if (!verify->pid) {
        size_t n = is_busy ? 0 : verifier_take(control, addresses);
        if (n && !start_runner(j, verify, JOB_VERIFY, addresses, n)) {
            verifier_ended(control, false, verify->result);
        }
    } else if (child_has_ended(verify, &ok)) {
        if (ok && !time_is_set(j->verify_stopped_at)) {
            verifier_log_passes(control);
        }
        verifier_ended(control, ok || time_is_set(j->verify_stopped_at), verify->result);
        j->verify_stopped_at = INSTANT_NONE;
    } else if (!time_is_set(j->verify_stopped_at) && (is_busy || verifier_must_stop(control))) {
        stop_verification(j);
    } else if (time_is_set(j->verify_stopped_at) &&
               time_gt(env_since(j->loop, j->verify_stopped_at), SECONDS(1))) {
        child_signal(verify, SIGKILL);
    }
}

static void jobs_timer_fired(struct env_timer *timer)
{
    struct jobs *j = CONTAINER_OF(timer, struct jobs, timer);
    struct failover *failover = j->control->failover;
    notice_new_account(j);
    durability_tend(j->control);
    for (int lane = 0; lane < JOB_LANES; lane++) {
        tend_runner(j, failover, (enum job_lane)lane);
    }
    tend_replica_watch(j);
    tend_verification(j);
    hooks_tend(&j->hooks);
    archive_children_tend(&j->archive, cluster_state(j->control->cluster));
    bool hurry = j->runners[LANE_SOURCE].pid || failover_is_imminent(failover) ||
                 source_change_switchover(cluster_state(j->control->cluster));
    env_timer_start(timer, hurry ? HURRIED_LOOK_TIME : LOOK_TIME);
}

struct jobs *jobs_begin(struct env *loop, const struct config *config, struct control *control)
{
    struct jobs *j = MEM_NEW(struct jobs, .loop = loop, .config = config, .control = control);
    j->hold_file = getenv("HOLDFAST_HOLD_CHECKS");
    const char *place = getenv("HOLDFAST_BREAK_AT");
    if (place) {
        snprintf(j->break_at, sizeof j->break_at, "HOLDFAST_BREAK_AT=%s", place);
    }
    j->verify = j->replica_watch = (struct child){.loop = loop, .topic = "failover"};
    for (size_t i = 0; i < JOB_LANES; i++) {
        j->runners[i] = j->replica_watch;
    }
    hooks_begin(&j->hooks, config, control);
    archive_children_begin(&j->archive, loop, config, control->job_health);
    env_timer_open(loop, &j->timer, jobs_timer_fired);
    env_timer_start(&j->timer, DURATION_ZERO);
    return j;
}

void jobs_stop(struct jobs *j)
{
    env_timer_close(&j->timer);
    /* Kill all children: the next leader does their work again. */
    for (size_t i = 0; i < JOB_LANES; i++) {
        child_signal(&j->runners[i], SIGKILL);
    }
    hooks_stop(&j->hooks);
    child_signal(&j->verify, SIGKILL);
    /* Not SIGKILL: a replica that is being moved would stay stopped. */
    child_signal(&j->replica_watch, SIGTERM);
    archive_children_stop(&j->archive);
    mem_free(j);
}
