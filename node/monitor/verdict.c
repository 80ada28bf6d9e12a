/* verdict.c: finds the reasons why commits are not protected; see verdict.h. The reasons are
 * independent of each other: after one problem is solved, the others still show. */
#include "node/monitor/verdict.h"

#include "node/monitor/monitor.h"

#include "protocol/base/units.h"
#include "protocol/wire/packet.h"
#include "raft/state/servers.h"
#include "node/source/login_policy.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* clang-format off */
#define MSG_PASSWORD_EXPIRED \
    "The password of the cluster's account has expired. If you created that account, run on the source: SET sql_log_bin = 0; ALTER USER ... PASSWORD EXPIRE NEVER. For Holdfast's own account"
#define MSG_AWAIT_CHECKS \
    "Wait: the leader repeats the checks automatically. If this persists, see whether the source is overloaded or has reached max_connections"
#define MSG_START_NODES_OR_RELEASE \
    "Start the nodes that are down, or ask one that this node cannot reach. Only if commits cannot wait, and no replica has become the source, let them continue without protection"
#define MSG_NOBODY_ACKNOWLEDGES \
    "The cluster sends no ACKs in copy mode. Start the source's own semi-sync replica, or let the cluster acknowledge in its place"
#define MSG_CHOOSE_WHO_ACKNOWLEDGES \
    "If that replica is to protect the commits, run holdfast source set acknowledge=off. Otherwise move the source's replicas to the nodes"
#define MSG_FREE_THE_RESERVE \
    "The leader needs the one connection that the source reserves for administrators. Log out there if you are logged in, end a former leader that is frozen, and never KILL a waiting commit. "
/* clang-format on */

/* the error number that MySQL's clients use for a failed connect */
constexpr int CANNOT_CONNECT = 2003;
/* results of the checks are void if the monitor has had no answer for this long */
constexpr struct duration UNSEEN_TIME = SECONDS(10);

void verdict_advise_protect(struct problem *p, const char *action, const char *address)
{
    problem_advise(p, action, "holdfast source protect %s --db-user USER", address);
}

static void advise_password(struct problem *p)
{
    problem_advise(p, "Give the cluster the password that its account has on the source now",
                   "holdfast source set password=-");
}

/* ---- the source, while the link reads its binlog ---- */

static void find_catching_up(struct problem_list *list, const struct source_status *link,
                             const struct monitor_report *report)
{
    char estimate[48] = "";
    if (report && time_is_set(report->catch_up_time)) {
        snprintf(estimate, sizeof estimate, ", about %" PRIu64 " s",
                 duration_s(report->catch_up_time));
    }
    problem_add(list, PROBLEM_catching_up, link->address, "catching up: the lag is %s%s",
                units_size_text(link->behind).text, estimate)
        ->action = "Wait until the cluster has caught up";
}

static void find_semi_sync_off(struct problem_list *list, const struct source_status *link,
                               const struct monitor_report *report)
{
    /* The link learns that the source waits only when the source asks for an ACK. The source's own
     * counters show it earlier. */
    bool counters_on = report && report->counters.on;
    if (link->semi_sync && report && report->counters.known && !counters_on) {
        verdict_advise_protect(
            problem_add(list, PROBLEM_semi_sync_off, link->address,
                        "the source %s commits without waiting (its semi-sync status is OFF)",
                        link->address),
            "After a timeout it resumes waiting automatically. If semi-sync was disabled, or its timeout is too short, protect it again",
            link->address);
    } else if (link->semi_sync || link->catching_up) {
        return;
    } else if (!counters_on) {
        verdict_advise_protect(
            problem_add(list, PROBLEM_semi_sync_off, link->address,
                        "the source %s does not wait for ACKs (semi-sync is off)", link->address),
            "Its newest commits are lost if it dies. Enable protection", link->address);
    } else if (!link->registered) {
        struct problem *p = problem_add(
            list, PROBLEM_source_disconnected, link->address,
            "the source %s waits for ACKs, and the cluster has not registered for them yet",
            link->address);
        p->action = "Wait: the leader reconnects automatically";
        p->is_passing = true;
    }
}

static void find_early_commits(struct problem_list *list, const struct source_status *link)
{
    problem_add(list, PROBLEM_commits_return_early, link->address,
                "a probe on %s returned before the cluster had acknowledged it", link->address)
        ->action =
        "Disconnect any other semi-sync client from the source. Then disable and re-enable semi-sync there, which discards a stray ACK";
}

static void find_unsafe_settings(struct problem_list *list, const struct state *state,
                                 const struct source_status *link,
                                 const struct monitor_report *report)
{
    bool has_barrier = servers_source_has_barrier(state);
    const struct setting_checks *checks = report->checks;
    bool reported = !checks->n || time_ge(report->unseen_for,
                                          UNSEEN_TIME); /* settings_unchecked is added only once */
    if (reported) {
        struct problem *p = problem_add(
            list, PROBLEM_settings_unchecked, link->address, "the source's settings %s%s%s",
            checks->n ? "can no longer be checked" : "have not been checked yet",
            report->error[0] ? ": " : "", report->error);
        p->is_passing = !checks->n && !report->error[0];
        if (report->error[0] && report->error_code == ER_ACCESS_DENIED) {
            advise_password(p);
        } else {
            p->action = MSG_AWAIT_CHECKS;
        }
    }
    for (size_t i = 0; i < checks->n; i++) {
        const struct check_result *c = &checks->results[i];
        char subject[SOURCE_ADDRESS_SIZE + 64];
        if (has_barrier && check_is_for_semi_sync(c->id)) {
            continue;
        }
        if (check_is_missing(c, DANGER_COMMITS) && !reported) {
            reported = true;
            struct problem *p = problem_add(list, PROBLEM_settings_unchecked, link->address,
                                            "the source's %s could not be checked: %s", c->name,
                                            c->value);
            p->action = MSG_AWAIT_CHECKS;
            p->is_passing = c->id == CHECK_other_clients && checks->settling;
        }
        if (c->state != GRADE_CRITICAL) {
            continue;
        }
        snprintf(subject, sizeof subject, "%s %s", link->address, c->name);
        struct problem *p =
            c->id == CHECK_other_clients
                ? problem_add(
                      list, PROBLEM_unsafe_setting, subject,
                      "another semi-sync replica is connected to the source; its ACK could replace the cluster's")
                : problem_add(list, PROBLEM_unsafe_setting, subject,
                              "the source's %s is %s, not %s", c->name, c->value, c->wanted);
        if (c->id == CHECK_other_clients) {
            problem_advise(p,
                           state_mode(state) == MODE_COPY
                               ? MSG_CHOOSE_WHO_ACKNOWLEDGES
                               : "Move the source's replicas to the nodes",
                           "holdfast replica move HOST --db-user USER");
        } else {
            problem_advise_on_setting(p, c, link->address);
        }
    }
}

/* ---- the link ---- */

/* A server either refuses the login with an expired password, or each statement after it. */
static bool is_password_expired(uint16_t code)
{
    constexpr int ER_MUST_CHANGE_PASSWORD = 1820;
    constexpr int ER_MUST_CHANGE_PASSWORD_LOGIN = 1862;
    return code == ER_MUST_CHANGE_PASSWORD || code == ER_MUST_CHANGE_PASSWORD_LOGIN;
}

/* Names the fittest known replicas. The command checks them again, and takes the best. */
static void advise_failover(struct problem *p, const struct state *state)
{
    constexpr int HOSTS_MAX = 150; /* bytes */
    LOCAL_BUF(hosts, HOSTS_MAX + 2 * MEMBER_ADDRESS_SIZE);
    const struct record_server *s;
    int best = 0;
    for (size_t at = 0; (s = servers_next(state, &at));) {
        enum fitness fitness = s->address[0] ? servers_fitness(state, s->server_id) : FIT_NEVER;
        int rank = fitness < promotion_needs(SOURCE_CHANGE_FAILOVER) ? -1 : s->candidate;
        if (rank > best) {
            buf_reset(&hosts);
            best = rank;
        }
        if (rank == best && hosts.len + strlen(s->address) < HOSTS_MAX) {
            buf_printf(&hosts, " %s", s->address);
        }
    }
    bool is_automatic = state_mode(state) == MODE_MANAGED &&
                        !strcmp(setting_text(state, SETTING_ID_failover), "auto");
    if (is_automatic && setting_number(state, SETTING_ID_paused_until)) {
        problem_advise(p, "Automatic failover is paused. Start the source again, or end the pause",
                       "holdfast pause off");
        return;
    }
    problem_advise(
        p,
        is_automatic
            ? "Wait for the automatic failover. If status reports that it is not possible, start the source again or promote a replica"
            : "Start the source again if its data is intact. If it is permanently lost, promote a replica",
        "holdfast failover%s --db-user USER", hosts.len ? buf_cstr(&hosts) : " HOST");
}

static void find_broken_link(struct problem_list *list, const struct state *state,
                             const struct source_status *link)
{
    uint16_t code = link->error[0] ? link->error_code : 0;
    enum problem_kind kind = link->phase == SOURCE_REFUSED ? PROBLEM_source_rejected
                             : code == CANNOT_CONNECT      ? PROBLEM_source_unreachable
                             : code == ER_ACCESS_DENIED || is_password_expired(code)
                                 ? PROBLEM_source_login_refused
                                 : PROBLEM_source_disconnected;
    struct problem *p = problem_add(list, kind, link->address, "not following %s: %s",
                                    link->address,
                                    link->error[0] ? link->error : SOURCE_PHASE_NAMES[link->phase]);
    p->is_passing = kind == PROBLEM_source_disconnected && !link->error[0];
    bool has_own_account = credentials_find(state, link->address) &&
                           own_account_meant_by(state->source.user) == OWN_REPLICATION;
    if (kind == PROBLEM_source_unreachable) {
        advise_failover(p, state);
    } else if (code == ER_CON_COUNT && has_own_account) {
        problem_advise(p,
                       MSG_FREE_THE_RESERVE
                       "If that does not help, give the cluster's account the privilege to use it",
                       REPAIR_COMMAND);
    } else if (code == ER_CON_COUNT) {
        p->action = MSG_FREE_THE_RESERVE
            "If that does not help, grant the cluster's account CONNECTION_ADMIN (MariaDB: CONNECTION ADMIN) there, after SET sql_log_bin = 0";
    } else if (is_password_expired(code)) {
        problem_advise(p, MSG_PASSWORD_EXPIRED, REPAIR_COMMAND);
    } else if (kind == PROBLEM_source_login_refused && has_own_account) {
        problem_advise(p, "Give the source a new account for the cluster", REPAIR_COMMAND);
    } else if (kind == PROBLEM_source_login_refused) {
        advise_password(p);
    } else if (kind == PROBLEM_source_rejected) {
        problem_advise(p, "Remove the reported cause. Then let the cluster try again",
                       "holdfast source start");
    } else {
        p->action =
            "The leader reconnects automatically. If the source's machine is lost, run holdfast failover. Otherwise, if this persists, read the source's log";
    }
}

static void find_link_problems(struct problem_list *list, const struct state *state,
                               const struct source_status *link,
                               const struct monitor_report *report)
{
    if (report && report->checks->logs_nothing) {
        problem_add(list, PROBLEM_commits_return_early, link->address,
                    "the source %s has turned its binlog off, and commits without it",
                    link->address)
            ->action = "Remove the cause that its error log names, and restart it";
        return;
    }
    if (link->phase != SOURCE_STREAMING) {
        find_broken_link(list, state, link);
        return;
    }
    if (link->catching_up) {
        find_catching_up(list, link, report);
    }
    if (!state_acknowledges(state)) {
        verdict_advise_protect(
            problem_add(list, PROBLEM_semi_sync_off, link->address,
                        "the source %s does not wait for the cluster, which only copies its binlog",
                        link->address),
            "Its newest commits may not be on the nodes if it dies. Enable protection",
            link->address);
        return;
    }
    bool has_barrier = servers_source_has_barrier(state);
    if (!has_barrier) {
        find_semi_sync_off(list, link, report);
    }
    if (report && report->proof.returns_early && !has_barrier) {
        find_early_commits(list, link);
    }
    if (report) {
        find_unsafe_settings(list, state, link, report);
    }
}

static void find_waiting_commits(struct problem_list *list, const struct verdict_facts *facts)
{
    const char *address = facts->source->address;
    if (!facts->report || !time_is_set(facts->report->hanging_for)) {
        return;
    }
    struct problem *p = problem_add(list, PROBLEM_commits_waiting, address,
                                    "commits on %s have been waiting for %" PRIu64
                                    " s, and no semi-sync replica acknowledges them",
                                    address, duration_s(facts->report->hanging_for));
    if (source_change_unfinished(facts->state)) {
        problem_advise(
            p,
            "Let them wait: the source is being replaced, so commits that returned there now would be lost. To see the progress",
            "holdfast history");
    } else if (!state_acknowledges(facts->state)) {
        problem_advise(p, MSG_NOBODY_ACKNOWLEDGES, "holdfast source set acknowledge=on");
    } else {
        /* Not the plain SET GLOBAL: somebody may run it later, when a failover has begun. The
         * command asks the cluster first. */
        problem_advise(p, "Only if they cannot wait, let them continue without protection",
                       "holdfast source release --db-user USER");
    }
}

/* ---- the cluster ---- */

static void find_no_leader(struct problem_list *list, const struct verdict_facts *facts)
{
    const char *why = facts->quorum ? facts->quorum : "no leader is known";
    struct problem *p;
    if (facts->joining) {
        p = problem_add(list, PROBLEM_not_a_member, problem_node(facts->self).text, "%s", why);
        if (facts->needs_replacement) {
            problem_advise(p, "If its old data directory is lost, run on another member",
                           "holdfast member replace %" PRIu64, facts->self);
        } else {
            problem_advise(p, "Add the node: run on any member",
                           "holdfast member add %" PRIu64 " %s", facts->self,
                           facts->joining[0] ? facts->joining : "HOST:PORT");
        }
        return;
    }
    if (facts->is_released) {
        p = problem_add(list, PROBLEM_no_leader, "cluster",
                        "%s. The source %s was released, so its commits are not protected", why,
                        facts->source->address);
        verdict_advise_protect(
            p, "Start the nodes that are down. When they have a leader, protect the source again",
            facts->source->address);
    } else if (facts->state->source.running && state_acknowledges(facts->state)) {
        p = problem_add(list, PROBLEM_no_leader, "cluster",
                        "%s. Unless other nodes have a leader, commits on %s wait", why,
                        facts->source->address);
        problem_advise(p, MSG_START_NODES_OR_RELEASE,
                       "holdfast source release --db-user USER --accept-data-loss REASON");
    } else {
        p = problem_add(list, PROBLEM_no_leader, "cluster", "%s", why);
        p->action = facts->formed ? "Start the nodes that are down"
                                  : "Start all nodes that initial_cluster lists";
    }
    p->since = facts->leaderless_since;
    p->is_passing = facts->formed;
}

void verdict_find_problems(const struct verdict_facts *facts, struct problem_list *list)
{
    const struct state *state = facts->state;
    const char *address = facts->source->address;
    if (facts->voters < 2 && facts->leader) {
        problem_advise(
            problem_add(list, PROBLEM_single_voter, "cluster", "one voter, no redundancy"),
            "Add two more nodes: this prints the command to run on their machines",
            "holdfast token create");
    }
    if (!facts->leader) {
        find_no_leader(list, facts);
    } else if (!state->has_source || !state->source.host[0]) {
        verdict_advise_protect(problem_add(list, PROBLEM_no_source, "cluster", "no source is set"),
                               "Name the server to protect", "HOST");
    } else if (!state->source.running && source_change_owns_source(state)) {
        struct problem *p = problem_add(list, PROBLEM_source_changing, "cluster",
                                        "the source is being changed");
        problem_advise(p, "Wait. To see the progress", "holdfast history");
        p->is_passing = source_change_newest(state)->kind == SOURCE_CHANGE_SWITCHOVER;
    } else if (!state->source.running) {
        verdict_advise_protect(
            problem_add(list, PROBLEM_source_stopped, address, "following %s is stopped", address),
            "Follow it again with holdfast source start, or follow and protect it", address);
    } else if (facts->leader == facts->self) {
        find_link_problems(list, state, facts->source, facts->report);
    }
    find_waiting_commits(list, facts);
}

bool verdict(const struct verdict_facts *facts, char *reason, size_t size)
{
    LOCAL_PROBLEMS(list);
    verdict_find_problems(facts, &list);
    if (problem_list_join(&list, EFFECT_UNPROTECTED, reason, size)) {
        return false;
    }
    if (facts->leader != facts->self) {
        snprintf(reason, size,
                 "only the leader, node %" PRIu64
                 ", knows the source's state; ask it (SHOW CLUSTER STATUS)",
                 facts->leader);
        return false;
    }
    return true;
}
