/* problems_node.c: finds the problems that only this node knows: of its disk, its jobs, its
 * certificates, its secret and its clients. See problems.h. Each function looks at one topic. */
#include "node/status/problems.h"
#include "node/retention/capacity.h"
#include "node/retention/disk_budget.h"

#include "node/accounts/accounts.h"
#include "node/admin/handler.h"
#include "node/child/job_health.h"
#include "node/monitor/monitor.h"
#include "protocol/base/units.h"
#include "raft/state/servers.h"
#include "protocol/base/mem.h"
#include "raft/state/settings.h"
#include "storage/store.h"
#include "raft/state/credentials.h"
#include "node/source/login_policy.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* clang-format off */
#define MSG_FILE_IS_BEING_REPAIRED \
    "The node repairs the file automatically from a member with an intact copy. If this persists, read the node's log, and check the other copies by running on each node"
/* clang-format on */

constexpr struct duration DAY = SECONDS(86400);
constexpr int CERTIFICATE_WARN_DAYS = 14;

static void find_damaged_files(const struct control *control, const char *node,
                               struct problem_list *list)
{
    const struct store_damage *damages;
    size_t n = store_damages(cluster_store(control->cluster), &damages);
    char more[48] = "";
    if (n > 1) {
        snprintf(more, sizeof more, " (and %zu more)", n - 1);
    }
    if (n) {
        problem_advise(problem_add(list, PROBLEM_damaged_file, node,
                                   "binlog file %s of era %" PRIu64 " is damaged%s",
                                   damages[0].name, damages[0].era, more),
                       MSG_FILE_IS_BEING_REPAIRED, "holdfast log verify");
    }
}

static void find_full_disk(const struct control *control, const char *node,
                           struct problem_list *list)
{
    const struct state *state = cluster_state(control->cluster);
    struct disk_use disk = disk_use(control);
    struct binlog_rate rate = capacity_rate(control, 2); /* the present hour may have just begun */
    uint64_t own = disk_binlog_bytes(state);
    uint64_t most = setting_number(state, SETTING_ID_max_binlog_total_size);
    if (!disk_own_need(control).wanted && !disk_fills_soon(disk, own, most, rate.hour)) {
        return;
    }
    char lasts[80] = "";
    if (rate.hour) {
        snprintf(lasts, sizeof lasts, ", which is about %s of binlog",
                 units_duration_text(disk.left / (rate.hour / RATE_HOUR_S + 1)).text);
    }
    problem_advise(problem_add(list, PROBLEM_disk_almost_full, node,
                               "the disk of %s is almost full: %" PRIu64
                               " MiB are left%s; this cluster's binlog files take %" PRIu64
                               " MiB, and its disk_budget is %" PRIu64 " MiB",
                               node, disk.left >> 20, lasts, own >> 20, disk.budget >> 20),
                   "Enlarge the disk, or purge old binlog files on all nodes",
                   "holdfast log purge --before 7d");
}

/* `expires`: seconds since 1970; 0: there is no such certificate. NULL: it does not expire soon. */
static struct problem *find_old_certificate(const struct control *control, const char *node,
                                            const char *used_for, uint64_t expires,
                                            struct problem_list *list)
{
    uint64_t now = wall_time_s(env_wall(control->loop));
    char subject[64], when[SQL_TIME_SIZE];
    if (!expires || expires > now + CERTIFICATE_WARN_DAYS * duration_s(DAY)) {
        return nullptr;
    }
    snprintf(subject, sizeof subject, "%s %s", node, used_for);
    sql_time_text(wall_time_from_s(expires), when);
    return problem_add(list, PROBLEM_certificate_expiring, subject,
                       "the certificate of %s for %s %s at %s", node, used_for,
                       expires > now ? "expires" : "expired", when);
}

static void find_old_certificates(const struct control *control, const char *node,
                                  struct problem_list *list)
{
    bool is_default = !strcmp(control->config->name, "holdfast");
    struct problem *p = find_old_certificate(control, node, "clients", control->certificate_expires,
                                             list);
    if (p) {
        problem_advise(p,
                       "Replace the files of [mysql] ssl_cert and ssl_key, then run on that node",
                       "systemctl reload holdfast%s%s", is_default ? "" : "@",
                       is_default ? "" : control->config->name);
    }
    p = find_old_certificate(control, node, "members", control->member_certificate_expires, list);
    if (p) {
        problem_advise(p, "Replace the files of [raft] ssl_cert and ssl_key, then run",
                       "holdfast rotate certificates");
    }
}

static void find_old_secrets(const struct control *control, const char *node,
                             struct problem_list *list)
{
    const struct {
        bool is_half_done;
        const char *name;
    } rotations[] = {{cluster_seal_key(control->cluster)->other_id, "secret"},
                     {control->next_certificate, "certificates"}};
    for (size_t i = 0; i < sizeof rotations / sizeof *rotations; i++) {
        LOCAL_STR(subject) = mem_printf("%s %s", node, rotations[i].name);
        if (rotations[i].is_half_done) {
            problem_advise(problem_add(list, PROBLEM_old_secrets, subject,
                                       "the rotation of the %s is half done on %s",
                                       rotations[i].name, node),
                           "Unless that command is still running, repeat it", "holdfast rotate %s",
                           rotations[i].name);
        }
    }
    if (cluster_leader(control->cluster) != cluster_id(control->cluster)) {
        return;
    }
    old_secrets_find_problem(control, list);
    uint32_t server_id = control->monitor ? monitor_find_outdated_guard(control->monitor) : 0;
    LOCAL_STR(gate) = mem_printf(GATE_USER_FORMAT, server_id);
    if (server_id) {
        problem_add(
            list, PROBLEM_old_secrets, gate,
            "the guard of server %" PRIu32
            " has a password that is no longer valid; if that is the source, commits stop when it next has to log in",
            server_id)
            ->action =
            "Give its gate the present password of that account, or install it with a new token, and restart the guard";
    }
}

static void find_unreadable_passwords(const struct control *control, const char *node,
                                      struct problem_list *list)
{
    static const char why[] = "encrypted with a different [raft] secret_file";
    const struct state *state = cluster_state(control->cluster);
    const struct user_account *first = nullptr;
    const struct seal_key *key = cluster_seal_key(control->cluster);
    char subject[64];
    size_t n = 0;
    const struct record_credential *c;
    for (size_t at = 0; (c = credentials_next(state, &at));) {
        if (login_policy_knows(state, c->address) &&
            (!seal_can_open(&c->logins[OWN_REPLICATION].seal, key) ||
             !seal_can_open(&c->logins[OWN_FAILOVER].seal, key))) {
            snprintf(subject, sizeof subject, "%s servers", node);
            problem_advise(problem_add(list, PROBLEM_password_unreadable, subject,
                                       "the passwords for %s were %s, so %s cannot log in there",
                                       c->address, why, node),
                           "Restore the secret, or give the servers new accounts",
                           "holdfast rotate accounts --db-user USER");
            break;
        }
    }
    if (!seal_can_open(&state->source.seal, key)) {
        snprintf(subject, sizeof subject, "%s source", node);
        problem_advise(problem_add(list, PROBLEM_password_unreadable, subject,
                                   "the password for the source was %s, so %s cannot log in there",
                                   why, node),
                       "Set the password again", "holdfast source set password=-");
    }
    for (size_t i = 0; i < state->n_users; i++) {
        const struct seal *seal = &state->users[i].secret.seal;
        if (!seal_can_open(seal, key)) {
            first = first ? first : &state->users[i];
            n++;
        }
    }
    if (first) {
        snprintf(subject, sizeof subject, "%s accounts", node);
        problem_advise(
            problem_add(list, PROBLEM_password_unreadable, subject,
                        "%zu account%s a password that was %s, so %s refuses most clients", n,
                        n == 1 ? " has" : "s have", why, node),
            "Set each password again, beginning with", "holdfast user passwd %s@%s", first->name,
            first->host);
    }
}

/* Clients that named an account for replicas, were refused during the last day, and have not logged
 * in since. Most of them are replicas with an old password. */
static void find_refused_replicas(const struct control *control, const char *node,
                                  struct problem_list *list)
{
    const struct refused_client *c;
    struct wall_time now = env_wall(control->loop);
    for (size_t at = 0; (c = refused_next(serve_refused(control->serve), &at, now));) {
        char subject[256];
        snprintf(subject, sizeof subject, "%s %s@%s", node, c->user, c->host);
        struct problem *p = problem_add(list, PROBLEM_replica_refused, subject,
                                        "%s refuses the login of %s from %s", node, c->user,
                                        c->host);
        p->since = c->since;
        p->action = "If it is a replica, set the account's new password there, and start "
                    "replication again";
    }
}

static void find_unserved_replicas(const struct control *control, const char *node,
                                   struct problem_list *list)
{
    const struct unserved_replica *r;
    struct wall_time now = env_wall(control->loop);
    for (size_t at = 0; (r = unserved_next(serve_unserved(control->serve), &at, now));) {
        LOCAL_STR(subject) = mem_printf("%s %s server_id %lu", node, r->user,
                                        (unsigned long)r->server_id);
        struct problem *p =
            problem_add(list, PROBLEM_replica_not_served, subject,
                        "the replica with server_id %lu at %s gets nothing from %s: %s",
                        (unsigned long)r->server_id, r->peer, node, r->obstacle);
        p->since = r->since;
        p->action = "If the cluster lags behind its source, wait. Otherwise correct the replica's "
                    "position, or rebuild it with holdfast replica add HOST --replace";
    }
}

static void find_starved_replicas(const struct control *control, const char *node,
                                  struct problem_list *list)
{
    /* a dump that waits tries again several times a second */
    constexpr struct duration SEEN_TIME = SECONDS(2);
    struct instant seen = control->counters.starved_at;
    if (time_is_set(seen) && time_gt(time_add(seen, SEEN_TIME), env_now(control->loop)) &&
        filelist_first_local(cluster_state(control->cluster)->files) > 0) {
        problem_advise(
            problem_add(list, PROBLEM_replica_waits_for_archive, node,
                        "a replica of %s is waiting for a binlog file from the archive", node),
            "Read the reason in that node's log, at \"dump waits for the archive\". To look for damage",
            "holdfast archive verify URL");
    }
}

static void find_failing_jobs(const struct control *control, const char *node,
                              struct problem_list *list)
{
    struct job_trouble job;
    for (size_t at = 0; job_next_trouble(control->job_health, &at, &job);) {
        struct record_server server = servers_get(cluster_state(control->cluster), job.server_id);
        const char *address = job.server_id ? server.address : "";
        bool is_of_leader = job_is_of_leader(job.kind);
        if ((is_of_leader && !cluster_leading(control->cluster)) ||
            (job.server_id && !address[0])) {
            continue;
        }
        const char *place = is_of_leader ? address : node;
        LOCAL_STR(subject) = mem_printf("%s%s%s", place, place[0] ? " " : "", job.name);
        struct problem *p = problem_add(list, PROBLEM_job_fails, subject, "%s cannot %s%s%s: %s",
                                        is_of_leader ? "the leader" : node, job.purpose,
                                        address[0] ? " " : "", address, job.error);
        p->since = time_sub(env_wall(control->loop), job.lasted);
        p->action = job.action;
    }
}

void problems_find_of_node(const struct control *control, struct problem_list *list)
{
    struct node_subject node = problem_node(cluster_id(control->cluster));
    find_damaged_files(control, node.text, list);
    find_failing_jobs(control, node.text, list);
    find_full_disk(control, node.text, list);
    find_old_certificates(control, node.text, list);
    find_old_secrets(control, node.text, list);
    find_unreadable_passwords(control, node.text, list);
    find_refused_replicas(control, node.text, list);
    find_unserved_replicas(control, node.text, list);
    find_starved_replicas(control, node.text, list);
}
