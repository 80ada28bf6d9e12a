/* check_servers.c: checks all known servers, and stores the results. With a failover account, the
 * leader does so every few seconds. Status and the automatic failover rely on these results.
 *
 * Only the leader's run changes servers, and only in managed mode: it keeps gtid_strict_mode as
 * strict_gtids.h describes, raises read_only, opens an old source (demotion.h), and resolves errant
 * transactions that change no data.
 *
 * Failure modes: a server that does not answer keeps those of its last answers that block
 * something. Nothing is stored while the source is being changed. */
#include "tools/server/checks/procedures.h"

#include "tools/common/mysqld/demotion.h"
#include "tools/common/mysqld/errant.h"
#include "tools/common/mysqld/read_only.h"
#include "tools/common/mysqld/scheduled_events.h"
#include "tools/common/mysqld/strict_gtids.h"
#include "tools/common/procedure/known_servers.h"
#include "tools/server/checks/inspect.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

constexpr int INSPECTION_S = 60;

static void check_note_unreachable(struct run *r, struct attempt attempt, uint32_t server_id,
                                   struct check_report *report)
{
    struct finding why = finding_of_text(FOUND_unreachable, r->failure.text);
    run_recover(r, attempt, nullptr);
    struct policy policy = run_policy(r);
    bool is_source = known_server_find(r, server_id).status.state == STATE_SOURCE;
    check_report_load(r, server_id, report);
    for (enum check_id id = 0; id < CHECK_COUNT; id++) {
        if (!check_has(&CHECK_ROWS[id], DANGER_TWO_SOURCES, CHECK_BLOCKS) &&
            !(is_source && policy_excludes(&policy, id))) {
            check_report_drop(report, id);
        }
    }
    check_report_drop(report, CHECK_reachable);
    check_report_add(report, CHECK_reachable, why);
}

/* A server without GTIDs cannot be inspected, but it is certainly outside the profile. */
static void check_note_gtid_mode(struct run *r, struct server *s, struct check_report *report)
{
    struct attempt attempt = run_attempt(r);
    const char *mode = s->conn && s->dialect.has_gtid_sets
                           ? server_value(r, s, "SELECT @@GLOBAL.gtid_mode")
                           : "";
    if (!run_recover(r, attempt, nullptr) && mode[0] && strcmp(mode, "ON") != 0) {
        check_report_drop(report, CHECK_gtid_mode);
        check_report_add(report, CHECK_gtid_mode, finding_of(FOUND_wrong_value, mode, "ON"));
        check_report_drop(report, CHECK_reachable);
    }
}

/* The roles that the check went by must still be true. */
static bool check_roles_are_unchanged(struct run *r)
{
    uint64_t before = run_changes(r)->n ? changes_newest(run_changes(r))->number : 0;
    if (run_read_changes(r) && run_changes(r)->n &&
        (changes_unfinished(run_changes(r)) || changes_newest(run_changes(r))->number != before)) {
        run_fail(r, ERROR_source_changing, "the source is being changed; see holdfast history");
    }
    return run_ok(r);
}

static void check_settle_harmless(struct run *r, struct server *s, struct check_report *report)
{
    LOCAL_SERVER(source);
    struct attempt attempt = run_attempt(r);
    LOCAL_GTIDS(own) = inspect_errant(r, s);
    LOCAL_GTIDS(next) = nullptr;
    LOCAL_BUF(text, RUN_TEXT_MAX);
    if (s->dialect.has_gtid_domains) { /* its replicas never ask for them */
        gtid_set_print(own, &text);
        if (strcmp(buf_cstr(&text), known_server_find(r, s->server_id).accepted) != 0) {
            known_server_alter_text(r, s->server_id, "SET accepted =", buf_cstr(&text));
        }
    } else if (!r->options.unattended || run_mode(r) != MODE_MANAGED ||
               !(next = errant_next_to_fill(r, s, own))) {
        return;
    } else if (server_open(r, &source, run_status(r, STATUS_source)) &&
               server_is_source(r, &source)) {
        errant_fill(r, &source, next);
    }
    if (!run_recover(r, attempt, "cannot settle the harmless transactions") &&
        (!next || gtid_set_equal(next, own))) {
        check_report_drop(report, CHECK_harmless_errant);
    }
}

static void check_resolve_errant(struct run *r, struct server *s, const struct inspection *in,
                                 struct check_report *report)
{
    const bool *failed = in->found.failed.has;
    if (failed[CHECK_harmless_errant]) {
        check_settle_harmless(r, s, report);
    }
    if (r->options.unattended && in->policy.mode == MODE_MANAGED && !failed[CHECK_errant] &&
        strict_gtids_have_stopped(s) && server_claim(r, s, false)) {
        strict_gtids_pass_errant(r, s);
    }
}

/* The claim keeps a source change from promoting the server meanwhile. */
static void check_suspend_strict_mode(struct run *r, struct server *s, const struct inspection *in)
{
    if (r->options.unattended && strict_gtids_need_suspending(r, s, in->policy) &&
        !server_is_claimed(r, s) && server_claim(r, s, false) && check_roles_are_unchanged(r)) {
        strict_gtids_suspend(r, s, in->policy);
    }
}

/* Stores what else a later failover has to know of a server that has answered. */
static void check_remember(struct run *r, struct server *s, const struct inspection *in,
                           struct check_report *report)
{
    struct known_server k = known_server_find(r, s->server_id);
    const bool *failed = in->found.failed.has;
    /* An operator may be repairing a replica that is stopped. */
    if (r->options.unattended && failed[CHECK_gtid_strict_mode] &&
        (in->as == OF_SOURCE || s->running) &&
        policy_excludes(&in->policy, CHECK_gtid_strict_mode) && !server_is_claimed(r, s) &&
        strict_gtids_apply(r, s, in->policy)) {
        check_report_drop(report, CHECK_gtid_strict_mode);
    }
    if (in->as == OF_SOURCE) {
        bool awaits_reopen = server_start_time(r, s) != k.checked_start &&
                             decide_reopening(in->policy.mode, k.status.startup,
                                              run_status_is_yes(r, STATUS_failover_account),
                                              s->dialect.starts_without_semi_sync);
        if (!awaits_reopen && !s->read_only) {
            events_remember(r, s);
        }
        return;
    }
    known_server_check_gate(r, s);
    if (r->options.unattended && k.demotion_pending && k.status.state == STATE_REPLICA &&
        !failed[CHECK_offline]) {
        demotion_finish(r, s, 0);
    }
    if (!k.candidate) {
        missing_rows_note_start(r, s);
        if (in->as == OF_OTHER && failed[CHECK_harmless_errant]) {
            check_resolve_errant(r, s, in, report);
        }
        return;
    }
    if (k.status.replaced_by || k.status.state == STATE_REFUSED || failed[CHECK_rejoined]) {
        return; /* it has not been inspected in full */
    }
    if (!failed[CHECK_restart] && !failed[CHECK_non_innodb_restart]) {
        known_server_checked(r, s);
    }
    if (r->options.unattended && policy_forbids_replica_writes(&in->policy) && s->running &&
        read_only_can_be_raised(r, s) && !server_is_claimed(r, s) && server_claim(r, s, false) &&
        check_roles_are_unchanged(r)) {
        read_only_raise(r, s);
    }
    check_resolve_errant(r, s, in, report);
    check_suspend_strict_mode(r, s, in);
}

static void check_say_variables(struct run *r, const struct global_variables *own,
                                const struct global_variables *source)
{
    struct variable_difference d;
    json_open(&r->json, "variables", '[');
    for (size_t at = 0; variables_next_difference(own, source, &at, &d);) {
        run_say(r, "    %s is '%s', but '%s' on the source", d.name, d.value, d.source_value);
        json_open(&r->json, nullptr, '{');
        json_str(&r->json, "name", d.name);
        json_str(&r->json, "value", d.value);
        json_str(&r->json, "source_value", d.source_value);
        json_close(&r->json, '}');
    }
    json_close(&r->json, ']');
}

/* `own` and `source` are the variables whose differences are shown, or NULL. */
static unsigned check_say(struct run *r, const struct known_server *k,
                          const struct check_report *report, bool is_current,
                          const struct global_variables *own, const struct global_variables *source)
{
    const char *role = known_server_is_source(r, k) ? "source"
                       : k->candidate               ? "candidate"
                                                    : "replica";
    struct policy policy = run_policy(r);
    unsigned n = 0, blocking = 0;
    json_open(&r->json, nullptr, '{');
    json_str(&r->json, "server", k->address);
    json_u64(&r->json, "server_id", k->server_id);
    json_open(&r->json, "conditions", '[');
    run_say(r, "%s (%s):", k->address, role);
    if (k->status.state != STATE_SOURCE && k->status.state != STATE_REPLICA) {
        n++;
        blocking += k->candidate;
        run_say(r, "  state %s: %s", SERVER_STATE_NAMES[k->status.state],
                k->refusal[0] ? k->refusal : SERVER_STATE_MEANINGS[k->status.state]);
    }
    for (enum check_id id = 0; id < CHECK_COUNT; id++) {
        const struct check_row *row = &CHECK_ROWS[id];
        enum check_effect effect = policy_effect(&policy, id);
        LOCAL_BUF(remedy, RUN_TEXT_MAX);
        if (!report->failed.has[id] || (effect == CHECK_IGNORED && !policy.waived.has[id])) {
            continue;
        }
        struct check_findings found = check_report_get(report, id);
        struct finding_text sentence = check_findings_text(&found, row->name, k->address);
        check_put_remedy(id, k->address, &remedy);
        n++;
        blocking += effect == CHECK_BLOCKS;
        run_say(r, "  %s (%s): %s", row->name, CHECK_EFFECT_NAMES[effect], sentence.text);
        json_open(&r->json, nullptr, '{');
        if (id == CHECK_variables && variables_are_known(own)) {
            check_say_variables(r, own, source);
        }
        run_say(r, "    Why it matters: %s.", row->why);
        run_say(r, "    %s.", buf_cstr(&remedy));
        json_str(&r->json, "name", row->name);
        json_str(&r->json, "effect", CHECK_EFFECT_NAMES[effect]);
        json_open(&r->json, "codes", '[');
        for (size_t i = 0; i < found.n; i++) {
            json_str(&r->json, nullptr, found.all[i].code);
        }
        json_close(&r->json, ']');
        json_str(&r->json, "text", sentence.text);
        json_str(&r->json, "remedy", buf_cstr(&remedy));
        json_close(&r->json, '}');
    }
    if (!is_current) {
        run_say(r, "  not checked: the nodes have no failover account, so add --db-user USER");
    } else if (!n) {
        run_say(r, "  all checks pass");
    }
    json_close(&r->json, ']');
    json_close(&r->json, '}');
    return blocking;
}

/* Without candidates, an operator may promote any replica, so the command shows which ones could
 * be. The leader does not: a delayed or filtered replica is not a problem. */
static bool check_judges_all_replicas(struct run *r)
{
    for (size_t i = 0; i < known_servers_count(r); i++) {
        if (r->servers[i].candidate && !known_server_is_source(r, &r->servers[i])) {
            return false;
        }
    }
    return !r->options.unattended && run_mode(r) == MODE_PROTECTED;
}

/* A procedure that restarts a channel holds the server's claim. That moment must not be stored as a
 * fault until the next check. */
static void check_await_channel(struct run *r, struct server *s)
{
    constexpr int RESTART_S = 1;
    double end = clock_seconds() + RESTART_S;
    for (bool is_claimed = true;
         run_ok(r) && s->channels && !s->running && is_claimed && clock_seconds() < end;) {
        is_claimed = server_is_claimed(r, s);
        clock_nap();
        server_look(r, s);
    }
}

/* A difference does not end because the source cannot be asked. */
static void check_keep_variables(struct run *r, uint32_t server_id, struct check_report *report)
{
    struct check_report stored;
    if (check_report_load(r, server_id, &stored) && stored.failed.has[CHECK_variables]) {
        check_report_add(report, CHECK_variables,
                         check_report_get(&stored, CHECK_variables).all[0]);
    }
}

/* Returns the number of checks that block something. The source has to be checked first, because
 * that fills in `source_variables`. */
static unsigned check_server(struct run *r, const struct known_server *k,
                             struct global_variables *source_variables)
{
    LOCAL_SERVER(s);
    LOCAL_VARIABLES(own_variables);
    bool is_source = known_server_is_source(r, k);
    struct inspection in = {.as = is_source                                      ? OF_SOURCE
                                  : k->candidate || check_judges_all_replicas(r) ? OF_CANDIDATE
                                                                                 : OF_OTHER,
                            .policy = run_policy(r),
                            .measures_lag = true,
                            .source_variables = source_variables,
                            .advises = !r->options.unattended};
    struct check_report report;
    struct attempt attempt = run_attempt(r);
    if (r->options.unattended) { /* or the results for the other servers would become stale */
        run_set_deadline(r, k->address, clock_seconds(), INSPECTION_S);
    }
    r->leaves_reserve = r->options.unattended && k->status.replaced_by;
    if (server_open(r, &s, k->address) && s.server_id != k->server_id) {
        run_fail(r, ERROR_other_server,
                 "another server answers there (server_id %" PRIu32 ", not %" PRIu32 ")",
                 s.server_id, k->server_id);
    }
    check_await_channel(r, &s);
    /* A rejoin may have compared the server meanwhile. The old entry would make it suspect again.
     */
    known_server_refresh(r, k->server_id);
    inspect_server(r, &s, &in);
    if (is_source) {
        variables_read(r, &s, source_variables);
    } else if (in.found.failed.has[CHECK_variables] && !r->options.unattended) {
        variables_read(r, &s, &own_variables); /* only an operator is shown their values */
    }
    run_clear_deadline(r);
    if (run_ok(r)) {
        report = in.found;
        if (in.as == OF_CANDIDATE && !variables_are_known(source_variables)) {
            check_keep_variables(r, k->server_id, &report);
        }
    } else {
        check_note_unreachable(r, attempt, k->server_id, &report);
        if (is_source) {
            check_note_gtid_mode(r, &s, &report);
        }
        server_close(&s);
    }
    missing_rows_store(r, in.suspect);
    if (check_roles_are_unchanged(r) && s.conn) {
        struct attempt storing = run_attempt(r);
        check_remember(r, &s, &in, &report);
        run_recover(r, storing, "cannot store the result for a server");
    }
    unsigned blocking = check_say(r, k, &report, true, &own_variables, source_variables);
    for (enum check_id id = 0; is_source && id < CHECK_COUNT; id++) {
        if (CHECK_ROWS[id].asked == ASKED_SETTING && !policy_excludes(&in.policy, id)) {
            check_report_drop(&report, id); /* the leader's monitor has newer answers */
        }
    }
    check_report_store(r, k->server_id, &report);
    return blocking;
}

static unsigned check_say_stored(struct run *r, const struct known_server *k)
{
    struct check_report report;
    bool is_current = run_status_is_yes(r, STATUS_failover_account);
    return check_report_load(r, k->server_id, &report)
               ? check_say(r, k, &report, is_current, nullptr, nullptr)
               : 0;
}

bool check_servers(struct run *r)
{
    unsigned blocking = 0, checked = 0, unfit = 0, fit = 0;
    LOCAL_VARIABLES(source_variables);
    bool is_live = r->options.user || r->options.unattended;
    if (!(is_live ? server_prepare_login(r, (struct server_list){.n = 0}) : run_connect(r)) ||
        !run_read_cluster(r)) {
        return false;
    }
    r->connect_quickly = true;
    json_open(&r->json, "servers", '[');
    uint32_t source_id = 0;
    for (size_t i = 0; i < known_servers_count(r) && !source_id; i++) {
        const struct known_server *k = &r->servers[i];
        if (k->address[0] && known_server_is_source(r, k)) {
            source_id = k->server_id;
            blocking = is_live ? check_server(r, k, &source_variables) : check_say_stored(r, k);
            checked++;
        }
    }
    for (size_t i = 0; i < known_servers_count(r) && run_ok(r); i++) {
        const struct known_server *k = &r->servers[i];
        if (k->address[0] && k->server_id != source_id) {
            unsigned n = is_live ? check_server(r, k, &source_variables) : check_say_stored(r, k);
            if (!check_judges_all_replicas(r)) {
                blocking += n;
            } else {
                *(n ? &unfit : &fit) += 1;
            }
            checked++;
        }
    }
    json_close(&r->json, ']');
    blocking += fit ? 0 : unfit;
    json_bool(&r->json, "blocked", blocking != 0);
    if (!checked) {
        run_fail(r, ERROR_no_source,
                 "the cluster has no known servers. Begin with holdfast source protect");
    }
    bool is_known = is_live || !check_judges_all_replicas(r);
    run_done(r, blocking    ? "Correct the checks marked \"blocks\", and check again."
                : !is_known ? "To see which replicas could be promoted, add --db-user USER."
                : checked == 1
                    ? "The cluster has no known replicas; holdfast replica move makes one known."
                : unfit ? "A failover is possible to any replica that has no blocking check."
                        : "No check blocks a failover.");
    return blocking != 0;
}
