/* problems_cluster.c: finds the problems of the whole cluster: of the source, the members and the
 * failover, and the stored alarms. See problems.h. Each function looks at one topic. */
#include "node/failover/verifier.h"
#include "node/status/problems.h"

#include "node/admin/handler.h"
#include "node/retention/holds.h"
#include "node/failover/failover.h"
#include "node/monitor/loss.h"
#include "node/monitor/monitor.h"
#include "node/monitor/quorum.h"
#include "node/monitor/verdict.h"
#include "node/replicas/roster.h"
#include "node/serve/session.h"
#include "raft/core/message.h"
#include "raft/state/servers.h"
#include "node/source/login_policy.h"
#include "raft/state/verifications.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* clang-format off */
#define MSG_CHECK_HUNG_STORAGE \
    "Check whether the storage of that machine is hung or full. To fail over at once, switch the machine off"
#define MSG_RESTART_FOR_BARRIER \
    "Restart each candidate through its gate. Then switch over, and restart the old source too"
#define MSG_RESTART_GUARD \
    "Restart the guard on the source's host, and check that it reaches every node. Only if commits cannot wait, run there"
#define MSG_LOOK_FOR_SLOW_PATH \
    "A very large transaction causes this while it is being copied. Otherwise check the network from the source, and look for members that are slow or behind"
#define MSG_EITHER_MAY_BE_CORRECT \
    "It may have the only correct data, so do not rebuild it until you know. To see both versions, and again after you have repaired or waived the difference"
#define MSG_RETURN_OR_STAY \
    "A lost source now needs holdfast failover. To return, remove the cause and run holdfast source manage --auto or --manual. To stay in protected mode"
#define MSG_REBUILD_ONLY_IF_SURE \
    "Repeat replica rejoin only if you have removed the cause. Otherwise save any data that only this server has, and rebuild it"
#define MSG_REVERT_LOCAL_WRITE \
    "Unless the server has been repaired since, revert the change and run replica rejoin --allow-errant, or rebuild it. Then run holdfast alarm ack (see alarm list). To list its errant transactions"
#define MSG_LOOK_FOR_LOST_COMMITS \
    "If the source has changed, look for missing transactions in the old source's binlog and in the nodes' salvage directories (mysqlbinlog). No old source is rewound until you acknowledge the alarm"
/* clang-format on */

/* A semi-sync timeout below this time may be over before an election or a restart. A longer one was
 * somebody's choice. */
constexpr struct duration SHORT_TIMEOUT = SECONDS(10);
constexpr struct duration DISK_SLOW_TIME = MILLISECONDS(50);
constexpr struct duration STALLED_TIME = SECONDS(3);
/* an ordinary failover has ended by then */
constexpr struct duration SLOW_CHANGE_TIME = SECONDS(10);
/* the time after which a source change is overdue, even if somebody works on it */
constexpr struct duration CHANGE_TIME = SECONDS(30);
/* the same once clients can write; there may be many events to enable */
constexpr struct duration TIDYING_TIME = SECONDS(900);
/* the time after the start of a source change until its hook must have succeeded */
constexpr struct duration HOOK_TIME = SECONDS(60);

/* ---- the members ---- */

/* Says how many more failures the cluster survives while `missing` voters do not answer. */
static void describe_margin(size_t voters, size_t missing, char *text, size_t size)
{
    size_t majority = voters / 2 + 1, up = voters - missing;
    if (up > majority) {
        snprintf(text, size, ": the cluster can survive %zu more failure%s", up - majority,
                 up - majority == 1 ? "" : "s");
    } else {
        snprintf(text, size, "%s", up == majority ? ": the next failure stops commits" : "");
    }
}

static void add_fetching_member(const struct cluster_member_info *m, struct problem_list *list)
{
    struct node_subject node = problem_node(m->id);
    problem_advise(
        problem_add(list, PROBLEM_member_fetching, node.text, "%s is %s", node.text,
                    cluster_describe_fetch(m).text),
        m->fetch_seconds_left == CLUSTER_FETCH_NEVER
            ? "It cannot catch up at this rate. Check fetch_rate, and its network and disk. To see the progress"
            : "Wait. To see the progress",
        "holdfast member list");
}

static void add_unreachable_member(const struct control *control,
                                   const struct cluster_member_info *m, const char *margin,
                                   struct problem_list *list)
{
    char age[40] = "";
    if (m->reported) {
        snprintf(age, sizeof age, " for %llu s", (unsigned long long)duration_s(m->age));
    }
    struct problem *p = problem_add(list, PROBLEM_member_unreachable, problem_node(m->id).text,
                                    "node %" PRIu64 " has been unreachable%s%s", m->id, age,
                                    m->role == CLUSTER_VOTER ? margin : "");
    p->since = m->reported ? time_sub(env_wall(control->loop), m->age) : control->started_wall;
    if (cluster_leader(control->cluster)) {
        problem_advise(
            p, "Start holdfastd there, or check the network to it. Only if its disk is lost",
            "holdfast member replace %" PRIu64, m->id);
    } else { /* only a majority can replace a member */
        p->action = "Start holdfastd there, or check the network to it";
    }
}

static void find_sick_disk(const struct control *control, const struct cluster_member_info *m,
                           const char *margin, struct problem_list *list)
{
    struct node_subject node = problem_node(m->id);
    if (quorum_disk_hangs(m)) {
        struct problem *p = problem_add(list, PROBLEM_disk_hangs, node.text,
                                        "the disk of %s has not answered for %" PRIu64 " s%s",
                                        node.text, m->speed.stalled_ms / 1000,
                                        m->role == CLUSTER_VOTER ? margin : "");
        p->since = time_sub(time_sub(env_wall(control->loop), m->age),
                            MILLISECONDS(m->speed.stalled_ms));
        problem_advise(
            p,
            "Check the storage of that host; the node resumes when its disk does. Only if the disk is lost",
            "holdfast member replace %" PRIu64, m->id);
    } else if (m->up && m->reported && m->speed.disk_us >= duration_us(DISK_SLOW_TIME)) {
        problem_advise(
            problem_add(list, PROBLEM_disk_slow, node.text,
                        "the disk of %s is slow: a write takes %" PRIu64 " ms", node.text,
                        m->speed.disk_us / 1000),
            "Check the storage of that machine, and what else uses it. To compare the members",
            "holdfast member list");
    }
}

static void find_blind_voter(const struct control *control, const struct cluster_member_info *m,
                             struct problem_list *list)
{
    struct node_subject node = problem_node(m->id);
    const char *candidate = failover_missed_candidate(control->failover, m->id);
    if (candidate) {
        problem_advise(
            problem_add(list, PROBLEM_member_cannot_reach_candidate, node.text,
                        "%s cannot log in to the candidate %s, so it could not promote it",
                        node.text, candidate),
            "Check the firewall between them. If the failover account does not admit this node's address, update it",
            REPAIR_COMMAND);
    }
}

static void find_damaged_logs(const struct control *control,
                              const struct cluster_member_info *infos, size_t n,
                              struct problem_list *list)
{
    bool is_blocked = !cluster_leader(control->cluster) && quorum_is_blocked(infos, n);
    LOCAL_BUF(missing, 1024);
    for (const struct cluster_member_info *m = infos; m < infos + n; m++) {
        if (m->role == CLUSTER_VOTER && !m->up) {
            buf_printf(&missing, "%s%" PRIu64,
                       missing.len ? " and node " : "; the cluster is waiting for node ", m->id);
        }
    }
    for (const struct cluster_member_info *m = infos; m < infos + n; m++) {
        struct node_subject node = problem_node(m->id);
        if (!m->up || m->log_health == LOG_INTACT) {
            continue;
        }
        if (is_blocked && m->role == CLUSTER_VOTER && quorum_lacks_entries(m)) {
            problem_advise(
                problem_add(list, PROBLEM_election_blocked, node.text,
                            "the Raft log of %s is damaged, so an election could lose commits%s",
                            node.text, buf_cstr(&missing)),
                missing.len
                    ? "Start the missing node. Only if it is permanently lost, accept the loss by running on the damaged node"
                    : "No other node can supply the lost entries. To accept the loss, run on the damaged node",
                "holdfast member accept-loss");
        } else {
            problem_add(list, PROBLEM_member_repairing, node.text, "the Raft log of %s is damaged",
                        node.text)
                ->action =
                "The node repairs its log automatically while the cluster has a leader. Check the health of its disk";
        }
    }
}

/* Returns true if a voter's failure to log in may say nothing about that voter. That is so while
 * the voters notice, one after the other, that the source's machine is off; after a source change,
 * while their reports are still about the old source; and while the source shuts down, when it
 * refuses logins but keeps the link. */
static bool source_may_be_down(const struct control *control)
{
    constexpr struct duration SILENT_TIME = MILLISECONDS(1500); /* three heartbeats */
    struct source_status link;
    struct monitor_report report;
    source_get_status(control->source, &link);
    monitor_get_report(control->monitor, &report);
    return link.phase != SOURCE_STREAMING || source_is_new(control->source) || report.error[0] ||
           (!link.waits_for_room && time_ge(env_since(control->loop, link.heard_at), SILENT_TIME));
}

static void add_shut_out_member(const struct control *control, const char *node,
                                struct problem_list *list)
{
    struct problem *p =
        problem_add(list, PROBLEM_member_cannot_reach_source, node,
                    "%s cannot log in to the source: commits stop if it becomes leader", node);
    if (own_account_meant_by(cluster_state(control->cluster)->source.user) == OWN_REPLICATION) {
        problem_advise(
            p, "Unless a firewall is in the way, the servers need accounts for this node's address",
            REPAIR_COMMAND);
    } else {
        problem_advise(
            p,
            "Check the firewall. If your account does not admit this node's address, extend it, or let the cluster create its own",
            OWN_ACCOUNT_REMEDY);
    }
}

static void find_member_problems(const struct control *control, struct problem_list *list)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(control->cluster, infos, CLUSTER_MEMBERS_MAX), voters = 0, missing = 0;
    size_t hung = 0;
    char margin[64];
    for (size_t i = 0; i < n; i++) {
        voters += infos[i].role == CLUSTER_VOTER;
        missing += infos[i].role == CLUSTER_VOTER && quorum_is_missing(&infos[i]);
        hung += infos[i].role == CLUSTER_VOTER && quorum_disk_hangs(&infos[i]);
    }
    describe_margin(voters, missing + hung, margin, sizeof margin);
    for (size_t i = 0; i < n; i++) {
        const struct cluster_member_info *m = &infos[i];
        struct node_subject node = problem_node(m->id);
        if (quorum_is_missing(m)) {
            add_unreachable_member(control, m, margin, list);
        } else if (m->role == CLUSTER_INVITED) {
            problem_advise(
                problem_add(list, PROBLEM_member_awaited, node.text,
                            "%s is expected at %s, but has not joined", node.text, m->address),
                "Start its node at that address, or run holdfast join there. If it will never join",
                "holdfast member remove %" PRIu64, m->id);
        } else if (m->up && m->reported && m->fetch_waits_for_room) {
            problem_advise(
                problem_add(list, PROBLEM_member_fetching, node.text,
                            "%s cannot catch up: its disk has no room for %" PRIu64
                            " MiB of missing files",
                            node.text, (m->to_fetch - m->fetched) >> 20),
                "Free space on that disk. Or start the node with an empty data directory, which frees its outdated files",
                "holdfast member replace %" PRIu64, m->id);
        } else if (m->up && m->reported && m->to_fetch) {
            add_fetching_member(m, list);
        } else if (quorum_lags(m) && !quorum_disk_hangs(m)) {
            problem_advise(
                problem_add(list, PROBLEM_member_behind, node.text,
                            "%s has not kept up for %" PRIu64 " s", node.text,
                            duration_s(m->behind_for)),
                "If this persists, its network or its disk is too slow for the binlog. To see its lag",
                "holdfast member list");
        }
        find_sick_disk(control, m, margin, list);
        if (m->up && m->drain == DRAIN_MACHINE) {
            problem_advise(problem_add(list, PROBLEM_member_drained, node.text,
                                       "the machine of %s is drained for maintenance", node.text),
                           "When the maintenance is over, run on that machine", "holdfast undrain");
        }
        find_blind_voter(control, m, list);
        if (quorum_is_shut_out(infos, n, i) && !source_may_be_down(control)) {
            add_shut_out_member(control, node.text, list);
        }
    }
    find_damaged_logs(control, infos, n, list);
    if (hung && voters - missing - hung <= voters / 2) {
        problem_advise(
            problem_add(list, PROBLEM_majority_cannot_write, "cluster",
                        "commits cannot be acknowledged: only %zu of %zu voters can write",
                        voters - missing - hung, voters),
            "Repair the hung disks. Only if commits cannot wait, let them continue without protection",
            "holdfast source release --db-user USER --accept-data-loss REASON");
    }
    if (quorum_depends_on_leader(infos, n)) {
        problem_add(
            list, PROBLEM_voters_cut_off, "cluster",
            "the other voters can reach the leader, but not each other: commits stop if the leader fails")
            ->action =
            "Check the network and the firewalls between those nodes. Their logs say which node they cannot reach";
    }
    if (voters == 2 && !missing) {
        problem_advise(problem_add(list, PROBLEM_two_voters, "cluster",
                                   "with two voters, the failure of either stops commits"),
                       "Add a third node: this prints the command to run on its machine",
                       "holdfast token create");
    }
}

/* ---- commits that wait ---- */

/* The source knows that commits wait, whatever the cause. The link knows it even while the source
 * cannot be asked. */
static void find_stalled_commits(const struct control *control, const struct source_status *link,
                                 struct problem_list *list)
{
    struct monitor_report report;
    monitor_get_report(control->monitor, &report);
    struct barrier_report barrier =
        monitor_get_barrier(control->monitor, servers_source_id(cluster_state(control->cluster)));
    struct duration stalled_for = link->semi_sync ? duration_whole_s(link->stalled) : DURATION_ZERO;
    struct duration duration = time_max(stalled_for, report.waiting_for);
    struct failover_report failover;
    failover_get_report(control->failover, &failover);
    const struct outage *outage = &failover.outage;
    bool is_changing = source_change_owns_source(cluster_state(control->cluster));
    enum cause cause = outage->seconds && !is_changing ? outage->cause : CAUSE_NONE;
    struct duration hangs_for = cause == CAUSE_VOLUME ? SECONDS(outage->seconds)
                                                      : report.disk_hangs_for;
    duration = cause == CAUSE_PATH && time_gt(SECONDS(outage->seconds), duration)
                   ? SECONDS(outage->seconds)
                   : duration;
    if (cause == CAUSE_HUNG || (is_changing && outage->seconds >= duration_s(SLOW_CHANGE_TIME))) {
        problem_advise(
            problem_add(list, PROBLEM_commits_stalled, link->address,
                        "writes have been down for %" PRIu64 " s: %s", outage->seconds,
                        outage->reason),
            "Check whether the disk of the source is hung or full. To see the last source change",
            "holdfast history");
        return;
    }
    if (time_is_set(hangs_for)) {
        problem_add(list, PROBLEM_source_disk_hangs, link->address,
                    "commits on %s have been waiting for its disk for %" PRIu64 " s%s%s",
                    link->address, duration_s(hangs_for), cause == CAUSE_VOLUME ? ": " : "",
                    cause == CAUSE_VOLUME ? outage->reason : "")
            ->action = MSG_CHECK_HUNG_STORAGE;
    }
    if (link->waits_for_room && link->phase == SOURCE_STREAMING) {
        const struct state_file *file = state_file(cluster_state(control->cluster));
        char newest[FILE_NAME_SIZE];
        snprintf(newest, sizeof newest, "%s", file ? file->name : "FILE");
        session_clean_name(newest); /* the name comes from the source, and goes into a command */
        problem_advise(
            problem_add(
                list, PROBLEM_out_of_room, link->address,
                "the cluster has stopped reading from %s: the disks that it shares with other clusters are nearly full, and it exceeds its disk_budget",
                link->address),
            "Commits wait until there is room. Enlarge the disks, or see what keeps old files from being purged",
            "holdfast log purge --to %s --dry-run", newest);
    } else if (time_ge(duration, STALLED_TIME) && barrier.holds_commits &&
               !barrier.guard.is_known) {
        problem_advise(problem_add(list, PROBLEM_commits_stalled, link->address,
                                   "commits on %s have been waiting at its barrier for %" PRIu64
                                   " s, because its guard is not connected to the leader",
                                   link->address, duration_s(duration)),
                       MSG_RESTART_GUARD,
                       "holdfast gate override --writable --accept-data-loss REASON");
    } else if (time_ge(duration, STALLED_TIME) && !time_is_set(report.hanging_for) &&
               link->phase == SOURCE_STREAMING) {
        problem_advise(problem_add(list, PROBLEM_commits_stalled, link->address,
                                   "commits on %s have been waiting for an ACK for %" PRIu64 " s",
                                   link->address, duration_s(duration)),
                       MSG_LOOK_FOR_SLOW_PATH, "holdfast member list");
    }
}

static struct problem *add_missing_barrier(struct problem_list *list, const char *address,
                                           const char *why)
{
    return problem_add(list, PROBLEM_no_barrier, address,
                       "the source has no proven barrier, so its commits rely on semi-sync: %s",
                       why);
}

static void find_missing_barrier(const struct control *control, const char *address,
                                 struct problem_list *list)
{
    uint32_t source_id = servers_source_id(cluster_state(control->cluster));
    struct barrier_report b = monitor_get_barrier(control->monitor, source_id);
    struct proof_report proof = monitor_get_proof(control->monitor);
    if (b.state == BARRIER_LIFTED) {
        verdict_advise_protect(
            add_missing_barrier(list, address, "an override or a release has lifted it"),
            "Protect the source again", address);
    } else if (time_lt(b.unproven_for, BARRIER_PROOF_TIME)) {
        return;
    } else if (!b.guard.is_known) {
        add_missing_barrier(list, address, "its guard is not connected to the leader")->action =
            "Check that the guard runs on the source's host, and reaches every node";
    } else if (!b.guard.process) {
        problem_advise(add_missing_barrier(list, address, "the server has not loaded the library"),
                       MSG_RESTART_FOR_BARRIER, "holdfast switchover");
    } else if (b.state == BARRIER_FAILED) {
        verdict_advise_protect(
            add_missing_barrier(list, address, "a commit has passed it without the cluster"),
            "Use a server version that Holdfast is tested with. To repeat the proof", address);
    } else if (!proof.is_enabled) {
        problem_advise(add_missing_barrier(list, address, "the probe is disabled"),
                       "Enable the probe", "holdfast setting set probe=auto");
    }
}

static void find_missing_proof(const struct control *control, const char *address,
                               struct problem_list *list)
{
    constexpr struct duration OVERDUE_TIME = SECONDS(30);
    struct proof_report proof = monitor_get_proof(control->monitor);
    if (!proof.is_enabled || proof.returns_early || time_lt(proof.unproved_for, OVERDUE_TIME)) {
        return;
    }
    struct problem *p = problem_add(list, PROBLEM_no_proof, address,
                                    "there is no recent proof that commits wait: %s",
                                    proof.obstacle);
    if (proof.lacks_account) {
        problem_advise(p, "Create the probe account",
                       "holdfast source repair --account create --db-user USER");
    } else {
        problem_advise(p,
                       "Remove the cause. Only if the probe cannot work on this source, disable it",
                       "holdfast setting set probe=off");
    }
}

/* ---- settings of the source that do not break the promise ---- */

static void find_risky_settings(const struct control *control, const char *address,
                                struct problem_list *list)
{
    struct monitor_report report;
    uint64_t timeout;
    bool acknowledges = state_acknowledges(cluster_state(control->cluster));
    monitor_get_report(control->monitor, &report);
    for (size_t i = 0; i < report.checks->n; i++) {
        const struct check_result *c = &report.checks->results[i];
        char subject[SOURCE_ADDRESS_SIZE + 64];
        /* Semi-sync is needed again after a restart, until the barrier has its new proof. */
        bool is_covered = c->state == GRADE_CRITICAL && check_is_for_semi_sync(c->id) &&
                          servers_source_has_barrier(cluster_state(control->cluster));
        if ((c->state == GRADE_WARN || is_covered) &&
            (acknowledges || !check_is_for_semi_sync(c->id))) {
            snprintf(subject, sizeof subject, "%s %s", address, c->name);
            problem_advise_on_setting(problem_add(list, PROBLEM_risky_setting, subject,
                                                  "%s of the source: %s (wanted: %s)", c->name,
                                                  c->value, c->wanted),
                                      c, address);
        }
    }
    if (acknowledges && setting_checks_timeout(report.checks, &timeout) &&
        timeout < duration_s(SHORT_TIMEOUT)) {
        problem_advise(
            problem_add(list, PROBLEM_short_timeout, address,
                        "commits continue without protection when no ACK arrives for %" PRIu64 " s",
                        timeout),
            "Let commits wait for the cluster without a timeout",
            "holdfast source protect %s --semi-sync-timeout never --db-user USER", address);
    }
}

/* ---- source changes ---- */

static void find_failover_problems(const struct control *control, struct problem_list *list)
{
    const struct state *state = cluster_state(control->cluster);
    const char *reason = failover_fallback_reason(control->failover);
    struct failover_report r;
    failover_get_report(control->failover, &r);
    if (source_change_unfinished(state)) {
        return;
    }
    if (state_mode(state) == MODE_PROTECTED && reason[0]) {
        problem_advise(
            problem_add(list, PROBLEM_failover_ended, "cluster",
                        "the cluster has fallen back to protected mode, because the source %s",
                        reason),
            MSG_RETURN_OR_STAY, "holdfast source unmanage");
    } else if (state_mode(state) == MODE_PROTECTED && r.state != FAILOVER_OFF) {
        problem_advise(
            problem_add(
                list, PROBLEM_failover_ended, "cluster",
                "automatic failover has ended: it needs managed mode, with the gate on the source and the candidates"),
            "To accept manual failovers, run holdfast source unmanage. To restore automatic failover",
            "holdfast source manage --db-user USER");
    } else if (r.state == FAILOVER_NOT_POSSIBLE) {
        struct problem *p = problem_add(list, PROBLEM_failover_not_possible, "cluster",
                                        "a failover is not possible: %s", r.reason);
        p->action = r.action;
        if (r.command) {
            problem_advise(p, r.action, "%s", r.command);
        }
    }
}

bool problems_rejoin_must_wait(const struct control *control)
{
    struct source_status link;
    source_get_status(control->source, &link);
    return link.phase != SOURCE_STREAMING;
}

static void add_server_for_operator(const struct control *control, const struct record_server *s,
                                    enum server_state state, struct problem_list *list)
{
    if (state != STATE_BLOCKED && state != STATE_REFUSED) {
        struct problem *p = problem_add(list, PROBLEM_server_detached, s->address, "%s: %s",
                                        s->address, SERVER_STATE_MEANINGS[state]);
        if (problems_rejoin_must_wait(control)) {
            p->action = "Keep clients away from it. " PROBLEMS_AWAIT_SOURCE;
        } else {
            problem_advise(
                p,
                "Keep clients away from it. If it is permanently lost, run holdfast replica remove. Otherwise make it a replica once it is running",
                "holdfast replica rejoin %s --db-user USER", s->address);
        }
        return;
    }
    struct problem *p = problem_add(list, PROBLEM_server_refused, s->address, "%s was refused: %s",
                                    s->address, s->refusal);
    if (s->unfinished & UNFINISHED_BUILD) {
        problem_advise(p, "Finish its rebuild", "holdfast replica add %s --db-user USER",
                       s->address);
    } else if (state == STATE_BLOCKED) {
        problem_advise(
            p,
            "Remove the cause, and start the server. Or run holdfast gate override on its machine, start it, save what only it has, and rebuild it",
            "holdfast replica add %s --replace --db-user USER", s->address);
    } else if (verification_match(verifications_get(cluster_state(control->cluster),
                                                    s->server_id)) == MATCH_DIFFERS) {
        problem_advise(p, MSG_EITHER_MAY_BE_CORRECT, "holdfast replica rejoin %s --db-user USER",
                       s->address);
    } else {
        problem_advise(p, MSG_REBUILD_ONLY_IF_SURE,
                       "holdfast replica add %s --replace --db-user USER", s->address);
    }
}

/* Only the leader's checks notice a correction automatically, and they need the failover account.
 */
static void advise_on_failed_check(const struct control *control, const struct failed_check *failed,
                                   struct problem *p)
{
    enum check_id id = failed->row->id;
    if (problems_rejoin_must_wait(control) &&
        (id == CHECK_rejoined || id == CHECK_restart || id == CHECK_non_innodb_restart ||
         id == CHECK_by_gtid)) {
        p->action = PROBLEMS_AWAIT_SOURCE;
    } else if (id == CHECK_failover_account) {
        problem_advise(
            p, "If you created the account yourself, grant what is missing. Otherwise renew it",
            REPAIR_COMMAND);
    } else if (servers_account(cluster_state(control->cluster))) {
        problem_advise_on_check(p, id, failed->server.address, "");
    } else {
        problem_advise_on_check(p, id, failed->server.address, ". Then let the cluster know");
        problem_advise(p, p->action, "holdfast check --db-user USER");
    }
}

static struct problem *add_failed_check(const struct control *control,
                                        const struct failed_check *failed,
                                        struct problem_list *list)
{
    const char *address = failed->server.address;
    struct finding_text found = failed_check_text(failed);
    char subject[MEMBER_ADDRESS_SIZE + 64];
    struct problem *p;
    if (failed->row->id == CHECK_second_source) {
        p = problem_add(list, PROBLEM_second_source, address, "%s: %s", address, found.text);
        problem_advise(
            p,
            "Run SET GLOBAL read_only = ON there immediately. Then list what only that server has",
            "holdfast check %s --db-user USER", address);
    } else if (failed->row->id == CHECK_blocked_hosts &&
               failed->server.server_id == servers_source_id(cluster_state(control->cluster))) {
        p = problem_add(list, PROBLEM_host_blocked, address, "%s: %s", address, found.text);
        p->action = failed->row->remedy;
    } else if (failed->row->id == CHECK_administrators) {
        p = problem_add(list, PROBLEM_privileged_account, "cluster", "%s", found.text);
        problem_advise(
            p,
            "Revoke the privilege on the source. If the accounts belong to operators, add them to the current list",
            "holdfast setting set administrators=NAME,...");
    } else {
        snprintf(subject, sizeof subject, "%s %s", address, failed->row->name);
        p = problem_add(list, PROBLEM_server_condition, subject, "%s: %s", address, found.text);
        advise_on_failed_check(control, failed, p);
    }
    return p;
}

/* Every long ALTER TABLE makes the candidates lag. That delays a failover, as the line "failover"
 * of status says, but needs no operator unless it lasts. */
static bool is_ordinary_lag(const struct control *control, const struct failed_check *failed)
{
    constexpr struct duration ORDINARY_LAG = SECONDS(600);
    const struct sighting *seen = roster_sighting(control, failed->server.server_id);
    return failed->row->id == CHECK_lag && (!seen->has_lag || seen->lag < duration_s(ORDINARY_LAG));
}

static void find_server_problems(const struct control *control, struct problem_list *list)
{
    const struct state *state = cluster_state(control->cluster);
    struct failed_check failed;
    const struct record_server *s;
    for (size_t at = 0; (s = servers_next(state, &at));) {
        if (servers_rejoining(state, s) == REJOIN_BY_OPERATOR) {
            add_server_for_operator(control, s, servers_status(state, s->server_id).state, list);
        }
    }
    for (size_t at = 0; servers_next_failed(state, &at, &failed);) {
        if (!is_ordinary_lag(control, &failed)) {
            memcpy(add_failed_check(control, &failed, list)->code, failed.found->all[0].code,
                   FINDING_CODE_SIZE);
        }
    }
}

/* The subject is not the source's address, which changes meanwhile. */
static void find_change_problems(const struct control *control, struct problem_list *list)
{
    const struct state *state = cluster_state(control->cluster);
    const struct source_change *untold = source_change_untold(state);
    const struct source_change *change = source_change_unfinished(state);
    struct duration limit = change && change->step == SOURCE_CHANGE_WRITABLE ? TIDYING_TIME
                                                                             : CHANGE_TIME;
    if (change && (failover_runner_is_gone(control->failover) ||
                   time_gt(env_wall(control->loop), time_add(change->since, limit)))) {
        problem_advise(
            problem_add(list, PROBLEM_change_unfinished, "cluster",
                        "a source change is not finished, so clients may not be able to write"),
            "Finish or undo it", REPAIR_COMMAND);
    } else if (untold && control->config->failover_command[0] &&
               time_gt(env_wall(control->loop), time_add(untold->since, HOOK_TIME))) {
        problem_add(list, PROBLEM_failover_hook_failed, "cluster",
                    "the [failover] command has not announced the new source, so clients may "
                    "still use the old one")
            ->action = "Read the command's output in the leader's log, and correct it. The leader "
                       "runs it again every 10 seconds";
    }
}

/* ---- stored alarms ---- */

static void advise_on_alarm(struct problem *p, const struct alarm *a)
{
    bool errant = a->kind == ALARM_ERRANT_REPLICA && strcmp(a->to, ALARM_NONE_LEFT) != 0;
    if (errant) {
        problem_advise(
            p,
            "Check what the transactions contain, and acknowledge the alarm afterwards (holdfast alarm list). HOST is the replica's address",
            "holdfast check HOST --db-user USER");
    } else if (a->kind == ALARM_LOCAL_WRITE) {
        problem_advise(p, MSG_REVERT_LOCAL_WRITE, "holdfast check %s --db-user USER", a->source);
    } else if (a->kind == ALARM_FAILOVER) {
        problem_advise(
            p,
            "Look for the cause in the error log and the system log of the old source. Then acknowledge the alarm",
            "holdfast alarm ack %" PRIu64, a->id);
    } else if (a->kind == ALARM_ARCHIVE_GAP) {
        problem_advise(p,
                       "Repair the archive, take a new base backup, and then acknowledge the alarm",
                       "holdfast alarm ack %" PRIu64, a->id);
    } else if (a->kind == ALARM_COMMITS_LOST) {
        problem_advise(p, MSG_LOOK_FOR_LOST_COMMITS, "holdfast alarm ack %" PRIu64, a->id);
    } else if (a->kind == ALARM_KEY_CHANGED) {
        problem_advise(
            p,
            "Compare the fingerprint with the key on that host (holdfast server trust --help). If they match, trust the key",
            "holdfast server trust %s %s", a->source, a->to);
    } else if (a->kind == ALARM_HOLD_GIVEN_UP) {
        problem_advise(
            p,
            "Start the reader before these files are purged; after that it needs a new snapshot. Then acknowledge the alarm",
            "holdfast alarm ack %" PRIu64, a->id);
    } else if (a->kind == ALARM_LOSS_WINDOW && !strcmp(a->from, ALARM_UNLOGGED)) {
        problem_advise(
            p,
            "When the source has its binlog again, rebuild the replicas that differ, and take a new backup. Then acknowledge the alarm",
            "holdfast alarm ack %" PRIu64, a->id);
    } else if (time_is_set(a->until)) {
        problem_advise(
            p, "The condition has cleared. When you have dealt with it, acknowledge the alarm",
            "holdfast alarm ack %" PRIu64, a->id);
    } else if (a->kind == ALARM_FILES_HELD) {
        problem_advise(
            p, "Let the replica catch up. Or stop it, purge the files, and rebuild it later",
            "holdfast log purge --to %s --force", a->from);
    } else if (a->kind == ALARM_OTHER_CLIENT) {
        problem_advise(p, "Move the source's other semi-sync replicas to the nodes",
                       "holdfast replica move HOST --db-user USER");
    } else if (a->kind == ALARM_LOSS_WINDOW) {
        verdict_advise_protect(
            p,
            "The window closes when commits wait for the cluster again. If that does not happen within seconds, protect the source again",
            a->source);
    } else {
        p->action = "Remove the reported cause. The alarm then ends automatically";
    }
}

/* An alarm is a problem until it has ended and somebody has acknowledged it. */
static void find_stored_alarms(const struct state *state, struct problem_list *list)
{
    static const enum problem_kind kinds[] = {
#define SAME_NAME(NAME, number, name) [ALARM_##NAME] = PROBLEM_##name,
        ALARM_KINDS(SAME_NAME)
#undef SAME_NAME
    };
    for (size_t i = 0; i < state->n_alarms; i++) {
        const struct alarm *a = &state->alarms[i];
        if ((!time_is_set(a->until) || !a->acknowledged) && a->kind &&
            a->kind < sizeof kinds / sizeof *kinds) {
            char count[48] = "";
            uint64_t lost = a->kind == ALARM_LOSS_WINDOW && !time_is_set(a->until)
                                ? loss_count(a->from, state->executed)
                                : 0;
            if (lost) {
                snprintf(count, sizeof count, "; up to %" PRIu64 " so far", lost);
            }
            struct problem *p = problem_add(list, kinds[a->kind], a->source, "%s%s", a->text,
                                            count);
            p->since = a->since;
            p->alarm = a->id;
            advise_on_alarm(p, a);
        }
    }
}

/* In copy mode an account with Holdfast's name is the operator's. */
static void find_account_problems(const struct control *control, struct problem_list *list)
{
    const struct state *state = cluster_state(control->cluster);
    const struct record_failover_account *account = servers_account(state);
    bool shares = login_policy_has_shared_password(state),
         reads = own_account_meant_by(state->source.user) == OWN_REPLICATION,
         watches = account && own_account_meant_by(account->user) == OWN_FAILOVER;
    char address[MEMBER_ADDRESS_SIZE];
    if (state_mode(state) == MODE_COPY) {
        return;
    }
    for (struct login_cursor at = {}; login_policy_next_address(state, &at, address);) {
        const struct record_credential *c = credentials_find(state, address);
        bool is_listed = reads && login_policy_is_source(state, address);
        const char *fault =
            !c && shares
                ? "still has the accounts that all servers share, so its host could control the others"
            : (is_listed && !(c && c->logins[OWN_REPLICATION].user[0])) || (watches && !c)
                ? "has no account with which the nodes could log in"
            : c && c->has_old_accounts
                ? "still has the accounts that its present ones have replaced"
                : nullptr;
        if (fault) {
            problem_advise(
                problem_add(list, PROBLEM_server_account, address, "%s %s", address, fault),
                "Give each server the accounts that it needs, and no others", REPAIR_COMMAND);
        }
    }
}

void problems_find_of_cluster(const struct control *control, struct problem_list *list)
{
    const struct state *state = cluster_state(control->cluster);
    monitor_find_problems(control->monitor, list);
    if (cluster_joining(control->cluster)) {
        return; /* this node knows nothing of the cluster yet */
    }
    find_member_problems(control, list);
    find_stored_alarms(state, list);
    if (cluster_leading(control->cluster)) {
        problems_find_of_archive(control, list);
        problems_find_of_backups(control, list);
        holds_find_problems(control, list);
    }
    if (!cluster_leading(control->cluster) || !state->has_source) {
        return;
    }
    struct source_status link;
    source_get_status(control->source, &link);
    find_stalled_commits(control, &link, list);
    find_missing_barrier(control, link.address, list);
    find_missing_proof(control, link.address, list);
    find_risky_settings(control, link.address, list);
    find_failover_problems(control, list);
    find_change_problems(control, list);
    find_server_problems(control, list);
    find_account_problems(control, list);
    problems_find_of_durability(control, list);
    problems_find_of_volumes(control, list);
    problems_find_of_writes(control, link.address, list);
    problems_find_of_replicas(control, list);
    verifier_find_problems(control, list);
}
