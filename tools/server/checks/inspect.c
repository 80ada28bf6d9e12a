/* inspect.c: one function ask_NAME for each check that needs an
 * administrator's account. The settings are checked by protocol/policy/setting_checks.c, as on the
 * source.
 *
 * Failure mode: a query is refused or not answered. The whole inspection fails then, because an
 * unknown answer must not count as a good one. Only a check that blocks nothing may stay
 * unknown. */
#include "tools/server/checks/inspect.h"

#include "protocol/admin/errors.h"
#include "protocol/base/check.h"
#include "protocol/base/units.h"
#include "protocol/base/mem.h"
#include "protocol/base/text.h"
#include "protocol/policy/durability.h"
#include "protocol/policy/setting_checks.h"
#include "tools/common/mysqld/appliers.h"
#include "tools/common/mysqld/channel_repair.h"
#include "tools/common/mysqld/demotion.h"
#include "tools/common/mysqld/durability.h"
#include "tools/common/mysqld/errant.h"
#include "tools/common/mysqld/failover_account.h"
#include "tools/common/mysqld/gtid_difference.h"
#include "tools/common/mysqld/missing_rows.h"
#include "tools/common/mysqld/option_file.h"
#include "tools/common/mysqld/own_server_id.h"
#include "tools/common/mysqld/privileges.h"
#include "tools/common/mysqld/read_only.h"
#include "tools/common/mysqld/relay_account.h"
#include "tools/common/mysqld/replication.h"
#include "tools/common/mysqld/scheduled_events.h"
#include "tools/common/mysqld/semi_sync.h"
#include "tools/common/mysqld/strict_gtids.h"
#include "tools/common/procedure/known_servers.h"
#include "tools/rows/verify/compare.h"
#include "tools/server/checks/backup_obstacles.h"
#include "tools/server/checks/release_mark.h"
#include "tools/common/mysqld/server_accounts.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int NAMED_MAX = 160; /* max bytes of GTIDs or names in a finding */
/* a replica lags if it needs longer than this for what the cluster holds */
constexpr int LAG_S = 3;

/* One check on one server. */
struct question {
    struct run *r;
    struct server *s;
    struct inspection *in;
    struct known_server known;
    enum missing_rows missed;
    enum check_id check;
    bool has_sought_unsafe_tables;
};

static void found_two(struct question *q, enum finding_code code, const char *first,
                      const char *second)
{
    check_report_add(&q->in->found, q->check, finding_of(code, first, second));
}

static void found(struct question *q, enum finding_code code, const char *value)
{
    found_two(q, code, value, "");
}

static bool has_failed(const struct question *q, enum check_id check)
{
    return q->in->found.failed.has[check];
}

/* For advice that depends on all tables. It must not make a command fail or wait for long. */
static void ask_within_timeout(struct question *q, void (*ask)(struct question *q))
{
    struct run *r = q->r;
    struct attempt attempt = run_attempt(r);
    server_limit_selects(r, q->s, r->node->timeout);
    ask(q);
    if ((r->failure.number == MARIADB_SELECT_TIMED_OUT ||
         r->failure.number == MYSQL_SELECT_TIMED_OUT) &&
        run_recover(r, attempt, nullptr)) {
        found(q, FOUND_out_of_time, units_duration_text(r->node->timeout).text);
    }
    struct cleanup cleanup = run_cleanup_begin(r);
    server_limit_selects(r, q->s, 0);
    run_cleanup_end(r, &cleanup);
}

/* ---- its state as a replica ---- */

static void ask_reachable(struct question *q)
{
    (void)q; /* it is open; a caller that cannot open it reports this check */
}

static void ask_rejoined(struct question *q)
{
    if (q->known.unfinished & UNFINISHED_BUILD) {
        found(q, FOUND_not_built, "");
    } else if (!q->known.status.replaced_by && q->known.status.state != STATE_REFUSED &&
               !q->known.demotion_pending && read_only_is_offline(q->r, q->s)) {
        found(q, FOUND_closed, "");
    }
}

static void ask_server_uuid(struct question *q)
{
    const struct known_server *twin = known_server_with_same_uuid(q->r, q->s);
    if (twin) {
        found(q, FOUND_same_uuid, twin->address);
    }
}

static void ask_waiting_commits(struct question *q)
{
    if (semi_sync_count(q->r, q->s).waiting) {
        found(q, q->s->applies && q->s->read_only ? FOUND_applier_waits : FOUND_commits_wait, "");
    }
}

/* A failover repairs a relay log, ends the clients that hold locks, and passes errant transactions
 * that ask_errant allows. */
static bool applier_is_repairable(const struct server *s)
{
    return channel_is_unreadable(s) || channel_has_lost_to_client(s) ||
           strict_gtids_have_stopped(s);
}

static void ask_replication(struct question *q)
{
    const struct server *s = q->s;
    if (s->has_named_channel || s->delay || s->filters) {
        found(q,
              s->has_named_channel ? FOUND_named_channel
              : s->delay           ? FOUND_delayed
                                   : FOUND_channel_filters,
              "");
    }
    /* Filters of the configuration would also apply to a channel that a failover makes. */
    if (!s->channels && missing_rows_has_global_filters(q->r, q->s)) {
        found(q, FOUND_global_filters, "");
    }
    if (s->apply_failed && !applier_is_repairable(s)) {
        found(q, FOUND_applier_failed, appliers_read_error(q->r, q->s));
    }
    if (own_id_find_gap(q->r, q->s) == OWN_ID_WOULD_SKIP) {
        found(q, FOUND_would_skip_own, "");
    }
}

/* ask_replication has reported the filters, which are among these settings. */
static void ask_skips(struct question *q)
{
    LOCAL_BUF(settings, RUN_TEXT_MAX);
    if ((!has_failed(q, CHECK_replication) || q->in->policy.waived.has[CHECK_replication]) &&
        server_put_skipping(q->r, q->s, false, &settings)) {
        found(q, FOUND_skips, buf_cstr(&settings));
    }
}

static void ask_filtered(struct question *q)
{
    if (q->missed == MISSING_ROWS_MARKED) {
        found(q, FOUND_suspect, "");
    } else if (q->missed == MISSING_ROWS_UNKNOWN) {
        found(q, FOUND_unknown_upstream, q->s->source);
    }
}

static void ask_differs(struct question *q)
{
    if (q->known.status.match == MATCH_DIFFERS) {
        found(q, FOUND_differs, q->known.differences);
    }
}

/* During a failover it is normal that a replica has lost its source. */
static void ask_replicates(struct question *q)
{
    const struct server *s = q->s;
    if ((!s->apply_failed || applier_is_repairable(s)) &&
        !(q->in->urgent ? s->applies : s->running)) {
        found(q, s->stop_error[0] ? FOUND_stopped_by_error : FOUND_stopped, s->stop_error);
    }
}

static void ask_lag(struct question *q)
{
    struct catch_up c = {.may_point = false};
    double end = clock_seconds() + LAG_S;
    LOCAL_BUF(finding, RUN_TEXT_MAX);
    if (missing_rows_put_imported(q->r, q->s, &finding)) {
        return; /* it would never catch up, and ask_imported says why */
    }
    while (q->in->measures_lag && q->s->running && !replica_has_caught_up(q->r, q->s, &c) &&
           run_ok(q->r)) {
        if (clock_seconds() > end) {
            LOCAL_STR(seconds) = mem_printf("%d", LAG_S);
            const struct dialect *d = &q->s->dialect;
            if (value_is_yes(server_value(q->r, q->s, "SELECT %s", d->single_applier_test))) {
                found_two(q, FOUND_lags_with_one_applier, seconds, d->parallel_applier_advice);
            } else {
                found(q, FOUND_lags, seconds);
            }
            return;
        }
        clock_nap();
    }
    if (q->in->measures_lag && q->s->running) {
        run_read_status_and_gtids(q->r); /* the server has gone on meanwhile */
    }
}

/* ---- errant transactions ---- */

/* A direct replica of the source may have read transactions that were never acknowledged. They do
 * no harm if it is promoted: then every server gets them. */
struct gtid_set *inspect_errant(struct run *r, const struct server *s)
{
    struct gtid_set *own = gtid_lacking(s->has, r->held, nullptr);
    uint64_t source_id = strtoul(run_status(r, STATUS_source_server_id), nullptr, 10);
    LOCAL_GTIDS(of_source) = gtid_set_new(s->dialect.flavour);
    struct gtid gtid;
    if (s->dialect.has_gtid_sets && !gtid_set_is_empty(own) && run_sql(r, "SHOW REPLICA STATUS")) {
        char all[GTID_TEXT_SIZE];
        snprintf(all, sizeof all, "%.36s:1-%" PRIu64,
                 s->channels && s->source_id == source_id
                     ? s->source_uuid
                     : run_either(r, &r->rows, "Source_UUID", "Master_UUID"),
                 GTID_GNO_MAX);
        (void)gtid_set_parse(of_source, all, strlen(all), nullptr);
    }
    for (size_t at = 0; s->dialect.has_gtid_domains && gtid_set_next(own, &at, &gtid, nullptr);) {
        if (gtid.server == source_id) {
            (void)gtid_set_add(of_source, &gtid);
        }
    }
    (void)gtid_set_subtract(own, of_source);
    return own;
}

/* Would the other servers get these transactions if this one became the source? MariaDB passes on
 * only those that come after the last replicated transaction. */
static bool own_would_spread(const struct server *s, const struct gtid_set *own)
{
    struct gtid gtid;
    bool newest;
    for (size_t at = 0;
         s->dialect.has_gtid_domains && gtid_set_next(s->has, &at, &gtid, &newest);) {
        if (newest && gtid_set_contains(own, &gtid)) {
            return true;
        }
    }
    return s->dialect.has_gtid_sets;
}

/* Reading the transactions may mean reading a whole binlog file. So it is not repeated for those
 * that are known to change data. */
static bool finding_is_stored(struct question *q, enum finding_code code, const char *gtids)
{
    struct check_findings one = {1, {finding_of(code, gtids, "")}};
    struct check_report stored;
    return check_report_load(q->r, q->s->server_id, &stored) &&
           check_is_stored(&stored, q->check, &one);
}

static void ask_errant(struct question *q)
{
    struct run *r = q->r;
    struct server *s = q->s;
    LOCAL_GTIDS(own) = inspect_errant(r, s);
    LOCAL_GTIDS(accepted) = gtid_set_new(s->dialect.flavour);
    LOCAL_GTIDS(cut) = changes_find_cut(run_changes(r), s->has, r->held);
    LOCAL_BUF(named, RUN_TEXT_MAX);
    cut = cut ? cut : changes_find_cut(run_changes(r), s->received, r->held);
    if (cut) {
        found(q, FOUND_has_cut, "");
        return;
    }
    /* On MariaDB only an operator can tell the load of a dump from a later local write. */
    bool spreads = own_would_spread(s, own);
    (void)gtid_set_parse(accepted, q->known.accepted, strlen(q->known.accepted), nullptr);
    if (gtid_set_is_empty(own) || (!spreads && gtid_set_subset(own, accepted))) {
        return;
    }
    /* The old source lacks what spreads, so a switchover could not be undone. */
    if (q->in->allow_errant && (!spreads || q->in->urgent)) {
        return;
    }
    errant_put_gtids(s, own, NAMED_MAX, &named);
    enum finding_code code = spreads ? FOUND_errant : FOUND_old_errant;
    struct errmsg why = {""};
    enum errant_kind kind = finding_is_stored(q, code, buf_cstr(&named))
                                ? ERRANT_CHANGES_DATA
                                : errant_classify(r, s, own, accepted, &why);
    if (kind == ERRANT_HARMLESS) {
        LOCAL_GTIDS(next) = s->dialect.has_gtid_sets ? errant_next_to_fill(r, s, own) : nullptr;
        code = next || !s->dialect.has_gtid_sets ? FOUND_harmless_errant : FOUND_unusual_errant;
        check_report_add(&q->in->found, CHECK_harmless_errant,
                         finding_of(code, buf_cstr(&named), ""));
    } else {
        found(q, code, buf_cstr(&named));
        if (kind == ERRANT_UNKNOWN) {
            found(q, FOUND_errant_unread, why.text);
        }
    }
}

static void ask_harmless_errant(struct question *q)
{
    (void)q; /* ask_errant has answered it */
}

/* ---- crashes ---- */

/* This warns in advance of the crash that ask_restart would hold against the candidate. */
static void ask_durability(struct question *q)
{
    if (missing_rows_needs_syncs(q->r, q->s) && known_server_skips_syncs(q->r, q->s)) {
        found(q, FOUND_relaxed, "");
    }
}

static void ask_restart(struct question *q)
{
    bool is_unwatched = !q->known.checked_start && q->known.status.startup != STARTUP_GATE;
    if (missing_rows_may_lack_rows(q->r, q->s)) {
        found(q, FOUND_relaxed_restart, "");
    } else if (q->in->urgent && is_unwatched && q->s->dialect.gtids_can_outlive_rows &&
               known_server_skips_syncs(q->r, q->s)) {
        found(q, FOUND_relaxed_unwatched, "");
    } else if (q->known.status.data == DATA_CRASHED) {
        q->has_sought_unsafe_tables = true;
        if (compare_has_unsafe_tables(q->r, q->s)) {
            found(q, FOUND_unsafe_restart, "");
        }
    }
}

/* Most restarts are orderly, so this must not prevent a failover. */
static void ask_non_innodb_restart(struct question *q)
{
    if (!has_failed(q, CHECK_restart) && !q->has_sought_unsafe_tables &&
        missing_rows_may_have_crashed(q->r, q->s) && compare_has_unsafe_tables(q->r, q->s)) {
        found(q, FOUND_unsafe_restart, "");
    }
}

/* ---- durability=cluster ---- */

/* A question that the server refuses counts as a fault. */
static void ask_for_faults(struct question *q, enum finding_code code,
                           void (*put_faults)(struct run *, struct server *, struct buf *))
{
    LOCAL_BUF(faults, RUN_TEXT_MAX);
    put_faults(q->r, q->s, &faults);
    if (!run_ok(q->r) || faults.len) {
        found(q, code, run_ok(q->r) ? buf_cstr(&faults) : q->r->failure.text);
    }
}

static void ask_syncs(struct question *q)
{
    if (q->s->dialect.recovers_from_log) {
        ask_for_faults(q, FOUND_skips_syncs, durability_put_skipped_syncs);
    }
}

/* The setting may be older than the source, or than the rule that refuses it for such a server. */
static void ask_recovery(struct question *q)
{
    if (q->s->dialect.recovers_from_log) {
        ask_for_faults(q, FOUND_unrecoverable, durability_put_recovery_faults);
    } else {
        found(q, FOUND_cannot_be_relaxed, DURABILITY_UNSUPPORTED);
    }
}

/* With many tables the scan is expensive, so the leader says when it is due. */
static void put_other_engine(struct run *r, struct server *s, struct buf *fault)
{
    struct check_report stored;
    if (r->options.unattended && run_sql(r, "SHOW DURABILITY") &&
        !value_is_yes(rows_text(&r->rows, 0, DURABILITY_Scan_is_due))) {
        check_report_load(r, s->server_id, &stored);
        buf_str(fault, check_report_get(&stored, CHECK_innodb_only).all[0].values[0]);
        return;
    }
    double began = clock_seconds();
    privileges_need_to_see(r, s, false);
    durability_put_other_engine(r, s, fault);
    double took = clock_seconds() - began;
    struct check_findings scanned = {fault->len > 0,
                                     {finding_of(FOUND_not_innodb, buf_cstr(fault), "")}};
    if (r->options.unattended && check_report_load(r, s->server_id, &stored) &&
        check_is_stored(&stored, CHECK_innodb_only, &scanned)) {
        run_sql(r, "ALTER DURABILITY SCANNED %.0f", took * 1000);
    }
}

static void ask_innodb_only(struct question *q)
{
    if (q->s->dialect.recovers_from_log) {
        ask_for_faults(q, FOUND_not_innodb, put_other_engine);
    }
}

/* ---- could it be a protected source? ---- */

static void ask_log_bin(struct question *q)
{
    if (!value_is_yes(server_value(q->r, q->s, "SELECT @@GLOBAL.log_bin"))) {
        found_two(q, FOUND_wrong_value, "OFF", "ON");
    } else if (q->s->dialect.has_builtin_semi_sync &&
               server_ask(q->r, q->s, "SHOW GLOBAL VARIABLES LIKE 'binlog\\_storage\\_engine'") &&
               run_cell(q->r, 0, "Value")[0]) {
        found(q, FOUND_binlog_in_engine, "");
    }
}

static void ask_log_updates(struct question *q)
{
    if (!server_logs_updates(q->r, q->s)) {
        found(q, FOUND_no_log_updates, q->s->dialect.log_replica_updates);
    }
}

/* The nodes answer with the source's value, also when the source is gone. */
static void ask_gtid_domain(struct question *q)
{
    static const char sql[] = "SELECT @@GLOBAL.gtid_domain_id AS Domain";
    if (!q->s->dialect.has_gtid_domains) {
        return;
    }
    LOCAL_STR(own) = mem_str(server_value(q->r, q->s, "%s", sql));
    bool is_known = q->in->source ? server_ask(q->r, q->in->source, "%s", sql)
                                  : run_sql(q->r, "%s", sql);
    const char *wanted = is_known ? run_cell(q->r, 0, "Domain") : own;
    if (strcmp(own, wanted) != 0) {
        found_two(q, FOUND_other_domain, own, wanted);
    }
}

static void ask_gtid_order(struct question *q)
{
    if (missing_rows_gtids_went_back(q->r, q->s)) {
        found(q, FOUND_gtids_went_back, run_status(q->r, STATUS_gtid_peak));
    }
}

static void ask_imported(struct question *q)
{
    LOCAL_BUF(gtids, RUN_TEXT_MAX);
    if (missing_rows_put_imported(q->r, q->s, &gtids)) {
        found(q, FOUND_lacks_imported, buf_cstr(&gtids));
    }
}

/* A source change installs the plugin before it stops any writes. */
static void ask_plugin(struct question *q)
{
    if (!q->s->plugin && !(q->in->promotes && q->in->planned && !q->r->options.unattended)) {
        found(q, FOUND_no_plugin, "");
    }
}

static void ask_one_ack(struct question *q)
{
    if (semi_sync_acks_wanted(q->r, q->s) > 1) {
        found(q, FOUND_many_acks, run_cell(q->r, 0, "Variable_name"));
    }
}

/* The server may still count connections of an earlier leader, or from before a source change. */
bool inspect_has_semi_sync_replicas(struct run *r, struct server *s, uint64_t expected)
{
    uint64_t clients = semi_sync_count(r, s).clients;
    LOCAL_BUF(ours, RUN_TEXT_MAX);
    if (clients <= expected) {
        return false;
    }
    LOCAL_STR(user) = credential_replication_user(r, s);
    sql_literal(&ours, "", user);
    return value_is_yes(
        server_value(r, s,
                     "SELECT SUM(USER <> %s) > %" PRIu64 " AND SUM(USER = %s) < %" PRIu64
                     " FROM information_schema.PROCESSLIST WHERE COMMAND LIKE 'Binlog Dump%%'",
                     buf_cstr(&ours), expected, buf_cstr(&ours), clients - expected));
}

static void ask_semi_sync_clients(struct question *q)
{
    if (inspect_has_semi_sync_replicas(q->r, q->s, 0)) {
        found(q, FOUND_has_semi_sync_replica, "");
    }
}

static void ask_privileges(struct question *q)
{
    struct run *r = q->r;
    struct server *s = q->s;
    bool planned = q->in->planned;
    /* Enabling a scheduled event whose definer is another account, maybe root, needs more
     * privileges. */
    bool events = s->dialect.has_dynamic_privileges && planned &&
                  server_value(r, s, "SELECT 1 FROM information_schema.EVENTS")[0];
    const char *user = run_db_user(r);
    if (!server_ask(r, s, "SHOW GRANTS")) {
        return;
    }
    if (!s->dialect.has_alternative_privileges) {
        LOCAL_BUF(lines, RUN_TEXT_MAX);
        privileges_put_missing(s, &r->rows, planned ? NEEDED_TO_SWITCH : NEEDED_TO_PROMOTE, &lines);
        const char *first = buf_cstr(&lines);
        if (first[0]) {
            LOCAL_STR(names) = mem_printf("%.*s", (int)strcspn(first, "\n"), first);
            found_two(q, FOUND_no_privilege, user, names);
        }
        return;
    }
    /* On MySQL an operator's account can do without SUPER. */
    bool super = privileges_have(&r->rows, "SUPER");
    const struct {
        const char *name;
        bool needed;
    } privileges[] = {{"RELOAD", true},
                      {"PROCESS", planned},
                      {"EVENT", planned},
                      {"SUPER", !s->dialect.has_dynamic_privileges || events},
                      {"SYSTEM_USER", events},
                      {"SYSTEM_VARIABLES_ADMIN", s->dialect.has_dynamic_privileges && !super},
                      {"REPLICATION_SLAVE_ADMIN", s->dialect.has_dynamic_privileges && !super},
                      {"CONNECTION_ADMIN", s->dialect.has_dynamic_privileges && !super},
                      {"XA_RECOVER_ADMIN", s->dialect.has_dynamic_privileges && planned}};
    for (size_t i = 0; i < sizeof privileges / sizeof *privileges; i++) {
        if (privileges[i].needed && !privileges_have(&r->rows, privileges[i].name)) {
            found_two(q, FOUND_no_privilege, user, privileges[i].name);
        }
    }
}

static void ask_failover_account(struct question *q)
{
    LOCAL_BUF(faults, RUN_TEXT_MAX);
    if (!q->in->urgent && failover_account_put_faults(q->r, q->s, &faults) && faults.len) {
        found(q, FOUND_faulty_account, buf_cstr(&faults));
    }
}

/* An operator's command creates the account before it makes the server a candidate or the source.
 */
static bool account_will_be_created(struct question *q)
{
    struct run *r = q->r;
    struct credential c;
    LOCAL_STR(user) = credential_configured_user(r);
    return !r->options.unattended && own_account_meant_by(user) == OWN_REPLICATION &&
           credential_try(r, q->s->name, &c, OWN_ACCOUNTS, nullptr) &&
           (q->in->promotes ? !c.users[OWN_REPLICATION][0] && !c.shares
                            : !c.may_be_source || !c.users[OWN_REPLICATION][0]);
}

static void ask_cluster_account(struct question *q)
{
    struct run *r = q->r;
    struct env_addr node;
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    if (q->in->source || account_will_be_created(q)) {
        return; /* the account does not exist yet */
    }
    sql_literal(&sql, "CHECK LOGIN AT ", q->s->name);
    /* The statement changes nothing, so it is repeated if the lead has just moved. */
    if (run_ok(r) && !run_try(r, buf_cstr(&sql)) &&
        (r->node->error_number != ERROR_outcome_unknown || !run_try(r, buf_cstr(&sql)))) {
        LOCAL_STR(why) = mem_str(r->node->error);
        /* An operator's command replaces such accounts before it promotes the server. */
        if (!q->in->promotes || r->options.unattended || !server_accounts_omit_a_node(r, q->s)) {
            found(q, FOUND_login_fails, why);
        }
        return;
    }
    LOCAL_STR(user) = credential_replication_user(r, q->s);
    buf_reset(&sql);
    sql_literal(&sql, "", user);
    if (!server_value(r, q->s, "SELECT 1 FROM mysql.user WHERE Repl_slave_priv = 'Y' AND User = %s",
                      buf_cstr(&sql))[0]) {
        found(q, FOUND_may_not_replicate, buf_cstr(&sql));
    }
    struct attempt attempt = run_attempt(r);
    if (run_ok(r) && !replica_find_node(r, q->s, nullptr, &node)) {
        found(q, FOUND_no_node_address, r->failure.text);
        run_recover(r, attempt, nullptr);
    }
}

static void ask_closed_login(struct question *q)
{
    LOCAL_BUF(remedy, RUN_TEXT_MAX);
    if (!known_server_has_gate(&q->known) && q->in->policy.mode != MODE_MANAGED) {
        return;
    }
    LOCAL_STR(account) = credential_replication_user(q->r, q->s);
    LOCAL_BUF(user, RUN_TEXT_MAX);
    if (own_account_has_tag(account) && !known_server_has_gate(&q->known) &&
        !run_status(q->r, STATUS_failover_user)[0]) {
        return; /* source manage creates the failover account, and a new replication account with it
                 */
    }
    sql_literal(&user, "", account);
    const char *limited = server_value(
        q->r, q->s,
        "SELECT CONCAT(QUOTE(User), '@', QUOTE(Host)) FROM mysql.user WHERE User = %s AND User <> '' AND Repl_client_priv = 'N'",
        buf_cstr(&user));
    if (limited[0] && own_account_has_tag(account)) {
        found(
            q, FOUND_faulty_account,
            "the cluster's account is missing REPLICATION CLIENT there. It needs: " OWN_ACCOUNT_REMEDY);
    } else if (limited[0]) {
        found_two(q, FOUND_cannot_monitor, q->s->dialect.semi_sync_privilege, limited);
    }
    if (read_only_check_cluster_login(q->r, q->s, account, " ", &remedy) && remedy.len) {
        found(q, FOUND_locked_out, buf_cstr(&remedy));
    }
}

/* Without the performance schema the lock cannot be seen. A failover then finds out by trying. */
static void ask_backup_lock(struct question *q)
{
    if (q->s->dialect.has_backup_lock &&
        server_value(
            q->r, q->s,
            "SELECT 1 FROM performance_schema.metadata_locks WHERE OBJECT_TYPE = 'BACKUP LOCK' AND LOCK_TYPE = 'SHARED' AND LOCK_STATUS = 'GRANTED'")
            [0]) {
        found(q, FOUND_backup_lock, "");
    }
}

/* FLUSH TABLES WITH READ LOCK shows nowhere without the performance schema. But it makes a locking
 * read wait, even one that reads no row. */
static void ask_read_lock(struct question *q)
{
    /* error numbers */
    constexpr int MYSQL_TIMEOUT = 3024;
    constexpr int MARIADB_TIMEOUT = 1969;
    struct run *r = q->r;
    server_ask(r, q->s, "%s 1 FROM mysql.innodb_table_stats WHERE 0 FOR UPDATE",
               q->s->dialect.has_timeout_hint
                   ? "SELECT /*+ MAX_EXECUTION_TIME(300) */"
                   : "SET STATEMENT max_statement_time = 0.3 FOR SELECT");
    if (!run_ok(r) &&
        (r->failure.number == MYSQL_TIMEOUT || r->failure.number == MARIADB_TIMEOUT)) {
        found(q, FOUND_read_lock, "");
    }
}

static void ask_version(struct question *q)
{
    unsigned ours = q->s->dialect.version / 100;
    for (size_t i = 0; i < known_servers_count(q->r) && !has_failed(q, q->check); i++) {
        const struct known_server *k = &q->r->servers[i];
        struct dialect other = dialect_of(q->s->dialect.flavour, k->version);
        if (k->server_id != q->s->server_id && k->address[0] && k->version &&
            dialect_is_older_series(&other, &q->s->dialect)) {
            LOCAL_STR(version) = mem_printf("%u.%u", ours / 100, ours % 100);
            found_two(q, FOUND_newer, version, k->address);
        }
    }
}

static void ask_untested(struct question *q)
{
    if (!q->s->dialect.is_tested) {
        found(q, FOUND_untested, server_value(q->r, q->s, "SELECT @@GLOBAL.version"));
    }
}

/* What depends on a host, such as its programs and its free space, is left to `backup install`. */
static void find_backup_obstacles(struct question *q)
{
    struct run *r = q->r;
    struct server *s = q->s;
    LOCAL_BUF(excluded, RUN_TEXT_MAX);
    enum backup_method method = s->dialect.has_mariadb_backup ? BACKUP_MARIADB
                                : s->dialect.has_clone        ? BACKUP_CLONE
                                                              : BACKUP_XTRABACKUP;
    LOCAL_STR(tables) = obstacles_find_tables(r, s, method, &excluded);
    if (tables) {
        found_two(q, FOUND_not_copied, tables, backup_method_name(method));
    }
    LOCAL_STR(outside) = obstacles_find_outside(r, s);
    if (outside) {
        found(q, FOUND_outside_data_directory, outside);
    }
    LOCAL_STR(encrypted) = method == BACKUP_CLONE ? obstacles_find_encrypted(r, s) : nullptr;
    if (encrypted) {
        found(q, FOUND_encrypted, encrypted);
    }
}

static void ask_backups(struct question *q)
{
    if (run_status(q->r, STATUS_archive)[0]) {
        ask_within_timeout(q, find_backup_obstacles);
    }
}

static void ask_by_gtid(struct question *q)
{
    const struct server *s = q->s;
    if (s->dialect.has_gtid_domains && s->channels && !s->by_gtid &&
        missing_rows_reads_from_node(q->r, s)) {
        found(q, FOUND_by_position, "");
    }
}

static void ask_tls(struct question *q)
{
    if (q->s->lacks_tls) {
        found(q, FOUND_no_tls, "");
    }
}

/* ---- would applications work there? ---- */

/* The finding has no values, because some are long and some are secret. */
static void ask_variables(struct question *q)
{
    LOCAL_VARIABLES(own);
    LOCAL_BUF(names, RUN_TEXT_MAX);
    struct variable_difference d;
    unsigned unnamed = 0;
    if (variables_are_known(q->in->source_variables)) {
        variables_read(q->r, q->s, &own);
    }
    for (size_t at = 0; variables_next_difference(&own, q->in->source_variables, &at, &d);) {
        if (unnamed || names.len + strlen(d.name) > NAMED_MAX) {
            unnamed++;
        } else {
            buf_printf(&names, "%s%s", names.len ? ", " : "", d.name);
        }
    }
    if (unnamed) {
        buf_printf(&names, " and %u more", unnamed);
    }
    if (names.len) {
        found(q, FOUND_other_variables, buf_cstr(&names));
    }
}

/* Only performance_schema shows the host cache. Without it, the table is empty. */
static void ask_blocked_hosts(struct question *q)
{
    constexpr int HOSTS_NAMED = 3;
    struct run *r = q->r;
    LOCAL_BUF(hosts, RUN_TEXT_MAX);
    if (q->in->urgent) {
        return;
    }
    server_ask(
        r, q->s,
        "SELECT IP FROM performance_schema.host_cache WHERE SUM_CONNECT_ERRORS >= @@GLOBAL.max_connect_errors ORDER BY IP LIMIT %d",
        HOSTS_NAMED + 1);
    for (size_t i = 0; run_ok(r) && i < r->rows.nrows; i++) {
        buf_printf(&hosts, "%s%s", i ? ", " : "",
                   i < HOSTS_NAMED ? run_cell(r, i, "IP") : "and more");
    }
    if (hosts.len) {
        found(q, FOUND_blocks_hosts, buf_cstr(&hosts));
    }
}

/* A server counts interrupted logins for each address in its host cache, until one login succeeds.
 * A pool can cause thousands per second, for example if it cannot authenticate while the cache of
 * caching_sha2_password is empty. That is the normal state of a new source. */
static void ask_max_connect_errors(struct question *q)
{
    /* logins; leaves the other clients many minutes for one of theirs */
    constexpr int ENOUGH = 1000000;
    struct run *r = q->r;
    bool may_change_role = q->in->as == OF_CANDIDATE || q->in->policy.mode == MODE_MANAGED;
    if (q->in->urgent || !may_change_role ||
        !server_ask(
            r, q->s,
            "SELECT @@GLOBAL.max_connect_errors AS Errors, @@GLOBAL.skip_name_resolve AS Skips, @@GLOBAL.host_cache_size AS Size, @@GLOBAL.performance_schema AS Shows")) {
        return;
    }
    bool has_cache = !value_is_yes(run_cell(r, 0, "Skips")) &&
                     strcmp(run_cell(r, 0, "Size"), "0") != 0;
    if (has_cache && strtoull(run_cell(r, 0, "Errors"), nullptr, 10) < ENOUGH) {
        found(q, value_is_yes(run_cell(r, 0, "Shows")) ? FOUND_may_block : FOUND_may_block_unseen,
              run_cell(r, 0, "Errors"));
    }
}

/* ---- the server profile ---- */

static void ask_gate(struct question *q)
{
    if (q->known.status.startup != STARTUP_GATE || known_server_has_bypassed_gate(q->r, q->s)) {
        found(q, FOUND_no_gate, "");
    }
}

static void ask_guard(struct question *q)
{
    struct run *r = q->r;
    struct server *s = q->s;
    if (!policy_forbids_replica_writes(&q->in->policy) || !known_server_has_gate(&q->known)) {
        return;
    }
    if (!s->dialect.has_offline_mode && !server_has_passed_gate(r, s) &&
        value_is_yes(server_value(r, s, "SELECT @@GLOBAL.max_user_connections = 0"))) {
        found(q, FOUND_cannot_close, "it was started with max_user_connections=0");
    } else if (value_is_yes(
                   server_value(r, s,
                                "SELECT COUNT(*) = 0 FROM mysql.user WHERE User = '" GATE_LOCAL_USER
                                "' AND Process_priv = 'Y'"))) {
        found(q, FOUND_cannot_close,
              "the account " GATE_LOCAL_USER " is missing or lacks its privileges");
    }
}

/* The packages of Debian and Ubuntu create this account. See tools/ha/gate/stopped.c. */
static void ask_package_scripts(struct question *q)
{
    if (q->s->dialect.has_set_persist && q->in->policy.mode != MODE_COPY && !q->in->urgent &&
        !known_server_has_gate(&q->known) &&
        value_is_yes(server_value(
            q->r, q->s, "SELECT COUNT(*) > 0 FROM mysql.user WHERE User = 'debian-sys-maint'"))) {
        found(q, FOUND_script_would_hang, "");
    }
}

static void ask_gtid_strict_mode(struct question *q)
{
    if (q->s->dialect.has_gtid_domains && !strict_gtids_are_on(q->r, q->s) &&
        (q->in->as == OF_SOURCE || !strict_gtids_are_unsafe(q->r, q->s))) {
        found_two(q, FOUND_wrong_value, "OFF", "ON");
    }
}

static void ask_binlog_alter_two_phase(struct question *q)
{
    const char *sql = q->s->dialect.select_two_phase_alter;
    if (sql && value_is_yes(server_value(q->r, q->s, "%s", sql))) {
        found_two(q, FOUND_wrong_value, "ON", "OFF");
    }
}

static void ask_thread_handling(struct question *q)
{
    const char *value = server_value(q->r, q->s, "SELECT @@GLOBAL.thread_handling");
    if (dialect_is_thread_pool(value)) {
        found_two(q, FOUND_wrong_value, value, "one-thread-per-connection");
    }
}

static void ask_binlog_checksum(struct question *q)
{
    const char *value = server_value(q->r, q->s, "SELECT @@GLOBAL.binlog_checksum");
    if (strcmp(value, "CRC32") != 0) {
        found_two(q, FOUND_wrong_value, value, "CRC32");
    }
}

/* A replica that has not connected since its start does not know the server_id of its source. */
static void ask_upstream(struct question *q)
{
    const struct server *s = q->s;
    struct nodes nodes;
    char account[32];
    replica_account_name(s, account);
    if (s->channels &&
        !(s->source_id ? missing_rows_reads_from_node(q->r, s)
                       : !strcmp(s->source_user, account) ||
                             (nodes_read(q->r, s, &nodes) && nodes_find(&nodes, s->source)))) {
        found(q, FOUND_not_from_node, s->source);
    }
}

static void find_large_non_innodb(struct question *q)
{
    LOCAL_BUF(tables, RUN_TEXT_MAX);
    compare_put_blocking_tables(q->r, q->s, &tables);
    if (tables.len) {
        found(q, FOUND_large_non_innodb, buf_cstr(&tables));
    }
}

static void ask_large_non_innodb(struct question *q)
{
    ask_within_timeout(q, find_large_non_innodb);
}

/* ---- could there be two sources? ---- */

/* A replica whose replication is stopped counts, too: somebody will start it again. */
static void ask_semi_sync_replica(struct question *q)
{
    const struct server *s = q->s;
    for (size_t i = 0; s->acknowledges && s->channels && i < known_servers_count(q->r) &&
                       !has_failed(q, q->check);
         i++) {
        const struct known_server *k = &q->r->servers[i];
        if (k->server_id == s->source_id || !strcmp(k->address, s->source)) {
            found(q, FOUND_acknowledges, k->address);
        }
    }
}

/* the bits of these privileges in MariaDB's mysql.global_priv */
constexpr int CONNECTION_ADMIN = 32;
constexpr int READ_ONLY_ADMIN = 33;

/* MariaDB 10.5 and later: appends a recursive table of the accounts and roles that have the
 * privilege with this bit. Before the version `split`, SUPER (bit 15) includes it. */
static void put_holders(const char *table, unsigned bit, unsigned split, struct buf *sql)
{
    buf_printf(
        sql,
        "%s AS (SELECT User, Host FROM mysql.global_priv "
        "WHERE CAST(JSON_VALUE(Priv, '$.access') AS UNSIGNED) & (1 << %u | IF(JSON_VALUE(Priv, '$.version_id') >= %u, 0, 1 << 15)) "
        "UNION SELECT m.User, m.Host FROM mysql.roles_mapping m JOIN %s h ON m.Role = h.User AND h.Host = '')",
        table, bit, split, table);
}

/* Appends a query for the User and Host of each account that read_only does not stop. With
 * `bypasses_offline`, it selects only those that can also log in to an offline server. */
static void put_administrators(const struct server *s, bool bypasses_offline, struct buf *sql)
{
    if (!s->dialect.has_admin_privileges) {
        buf_str(sql, "SELECT User, Host FROM mysql.user WHERE Super_priv = 'Y'");
        return;
    }
    buf_str(sql, "WITH RECURSIVE ");
    put_holders("writers", READ_ONLY_ADMIN, 101100, sql);
    if (!bypasses_offline) {
        buf_str(sql, " SELECT User, Host FROM writers");
        return;
    }
    buf_str(sql, ", ");
    put_holders("admitted", CONNECTION_ADMIN, 110000, sql);
    /* A role has no host. The role PUBLIC applies to every account. */
    buf_str(
        sql,
        " SELECT User, Host FROM writers w JOIN mysql.global_priv USING (User, Host) "
        "WHERE User = 'PUBLIC' OR Host <> '' AND NOT IFNULL(JSON_VALUE(Priv, '$.account_locked') IN ('1', 'true'), 0) "
        "AND (JSON_VALUE(Priv, '$.max_user_connections') > 0 OR "
        "EXISTS (SELECT 1 FROM admitted d WHERE d.User = 'PUBLIC' OR d.User = w.User AND d.Host = w.Host))");
}

#define IS_LOCAL_ACCOUNT "BINARY Host IN ('localhost', '127.0.0.1', '::1', LOWER(@@hostname))"

/* Reports those of the accounts that the query `accounts` selects which may be an application's.
 * `is_operators` is a condition that tells the others, beyond the setting `administrators`. */
static void find_application_accounts(struct question *q, const char *accounts,
                                      const char *is_operators, enum finding_code code,
                                      const char *privilege)
{
    struct run *r = q->r;
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    run_sql(r, "SHOW REPLICA STATUS");
    LOCAL_STR(user) = mem_str(run_either(r, &r->rows, "Source_User", "Master_User"));
    LOCAL_STR(allowed) = mem_printf("%s,%s,%s,%s", run_setting(r, "administrators"),
                                    run_status(r, STATUS_failover_user), run_db_user(r), user);
    buf_printf(&sql, "SELECT GROUP_CONCAT(User, '@', Host ORDER BY User SEPARATOR ', ') FROM (%s",
               accounts);
    /* While the accounts are being replaced, there are two of each. */
    LOCAL_STR(ours) = server_accounts_failover_name(r);
    sql_literal(&sql,
                ") a WHERE INSTR(REPLACE(User, '" OWN_REPLICATION_PREFIX "', '" OWN_FAILOVER_PREFIX
                "'), ",
                ours);
    buf_printf(&sql, ") <> 1 AND NOT (%s)", is_operators);
    sql_literal(&sql, " AND NOT FIND_IN_SET(BINARY User, REPLACE(", allowed);
    const char *names = server_value(r, q->s, "%s, ' ', ''))", buf_cstr(&sql));
    if (names[0]) {
        LOCAL_STR(some) = mem_printf("%.*s%s", NAMED_MAX, names,
                                     strlen(names) > NAMED_MAX ? "..." : "");
        found_two(q, code, some, privilege);
    }
}

static void ask_administrators(struct question *q)
{
    LOCAL_BUF(accounts, RUN_TEXT_MAX);
    if (!q->s->dialect.has_super_read_only) {
        put_administrators(q->s, true, &accounts);
        find_application_accounts(q, buf_cstr(&accounts), IS_LOCAL_ACCOUNT, FOUND_administrators,
                                  q->s->dialect.read_only_privilege);
    }
}

/* A job on the server's own machine can take that connection, too. Only the accounts that come with
 * the server or the gate are left out. */
static void ask_reserved_connection(struct question *q)
{
    static const char IS_BUILT_IN[] = IS_LOCAL_ACCOUNT
        " AND User IN ('root', 'mysql', 'mysql.session', 'debian-sys-maint', '" GATE_LOCAL_USER
        "')";
    const struct dialect *d = &q->s->dialect;
    LOCAL_BUF(accounts, RUN_TEXT_MAX);
    if (d->has_admin_privileges) {
        buf_str(&accounts, "WITH RECURSIVE ");
        put_holders("admitted", CONNECTION_ADMIN, 110000, &accounts);
        buf_str(&accounts, " SELECT User, Host FROM admitted WHERE Host <> '' OR User = 'PUBLIC'");
    } else {
        buf_printf(
            &accounts, "SELECT User, Host FROM mysql.user WHERE Super_priv = 'Y'%s",
            d->has_dynamic_privileges
                ? " OR (User, Host) IN (SELECT USER, HOST FROM mysql.global_grants WHERE PRIV LIKE '%CONNECTION_ADMIN')"
                : "");
    }
    LOCAL_STR(privileges) = mem_printf(
        "%s%s", strcmp(d->reserve_privilege, "SUPER") ? "SUPER and " : "", d->reserve_privilege);
    find_application_accounts(q, buf_cstr(&accounts), IS_BUILT_IN, FOUND_uses_reserve, privileges);
}

/* The server checks read_only against the privileges of a routine's definer, not of its caller. */
static void ask_definers(struct question *q)
{
    LOCAL_BUF(accounts, RUN_TEXT_MAX);
    if (q->s->dialect.has_super_read_only) {
        return;
    }
    put_administrators(q->s, false, &accounts);
    const char *routines = server_value(
        q->r, q->s,
        "SELECT GROUP_CONCAT(db, '.', name ORDER BY db, name SEPARATOR ', ') FROM mysql.proc "
        "WHERE security_type = 'DEFINER' AND db <> 'sys' "
        "AND BINARY TRIM(TRAILING '@' FROM definer) IN "
        "(SELECT BINARY CONCAT_WS('@', User, NULLIF(Host, '')) FROM (%s) a)",
        buf_cstr(&accounts));
    if (routines[0]) {
        char some[NAMED_MAX];
        text_shorten(some, sizeof some, routines);
        found(q, FOUND_definers, some);
    }
}

static void ask_relay_account(struct question *q)
{
    LOCAL_BUF(accounts, RUN_TEXT_MAX);
    relay_account_list_open(q->r, q->s, &accounts);
    if (accounts.len) {
        char some[NAMED_MAX];
        text_shorten(some, sizeof some, buf_cstr(&accounts));
        found(q, FOUND_open_relay_account, some);
    }
}

static void ask_transaction_read_only(struct question *q)
{
    const char *name = q->s->dialect.oldest_transaction_read_only;
    if (value_is_yes(server_value(q->r, q->s, "SELECT @@GLOBAL.%s", name))) {
        found(q, FOUND_read_only_transactions, name);
    }
}

static void ask_released(struct question *q)
{
    if (release_mark_is_on(q->r, q->s)) {
        found(q, FOUND_released, "");
    }
}

static void ask_second_source(struct question *q)
{
    if (q->known.status.replaced_by && !q->s->read_only && !q->s->semi_sync_on) {
        found(q, FOUND_second_source, "");
    }
}

/* Reports a replica that is writable. An old source is left out, because the advice to set
 * read_only would hang there while any commit still waits for an ACK. */
static void ask_writable(struct question *q)
{
    if (!q->s->read_only && !q->known.status.replaced_by) {
        found(q, FOUND_writable, "");
    }
}

/* If the cluster knows that other server, the check `writable` applies to it instead. */
static void ask_second_master(struct question *q)
{
    const struct server *s = q->s;
    if (s->receives && !s->read_only && q->in->policy.mode != MODE_COPY &&
        !known_server_find(q->r, s->source_id).address[0]) {
        found(q, FOUND_has_upstream, s->source);
    }
}

static void ask_offline(struct question *q)
{
    const char *obstacle = q->known.demotion_pending && !q->in->urgent &&
                                   read_only_is_offline(q->r, q->s)
                               ? demotion_obstacle(q->r, q->s)
                               : nullptr;
    if (obstacle) {
        found(q, FOUND_offline, obstacle);
    }
}

static void ask_prepared_xa(struct question *q)
{
    if (demotion_has_prepared_xa(q->r, q->s)) {
        found(q, FOUND_prepared_xa, "");
    }
}

/* A persisted value overrides the option file, in which an operator fences an old source. */
static void ask_stays_read_only(struct question *q)
{
    if (!q->s->dialect.has_set_persist || q->in->policy.mode == MODE_MANAGED ||
        read_only_is_opened_by_cluster(q->r, q->s)) {
        return;
    }
    const char *is_on = option_file_persisted_read_only(q->r, q->s);
    if (is_on[0]) {
        found(q, value_is_yes(is_on) ? FOUND_persisted_read_only : FOUND_persisted_writable, "");
    }
}

/* An option file cannot be read from here. But a server that has needed a statement to get into its
 * role did not start in it. */
static void ask_option_file(struct question *q)
{
    struct run *r = q->r;
    struct server *s = q->s;
    bool is_source = q->in->as == OF_SOURCE;
    if (q->in->policy.mode != MODE_PROTECTED || known_server_has_gate(&q->known) ||
        s->read_only == is_source || option_file_has_set_read_only(r, s) ||
        (option_file_is_overridden(r, s) && option_file_persisted_read_only(r, s)[0])) {
        return;
    }
    found(q, is_source ? FOUND_may_start_read_only : FOUND_may_start_writable, "");
}

/* Missing scheduled events are expected, and not reported, if the replica reads through a node or a
 * server that leaves tables out. */
static void ask_missing_events(struct question *q)
{
    bool is_filtered_above = q->missed == MISSING_ROWS_MARKED && !q->s->filters;
    unsigned missing = is_filtered_above || q->in->urgent ? 0 : events_count_missing(q->r, q->s);
    if (missing) {
        LOCAL_STR(count) = mem_printf("%u", missing);
        found(q, FOUND_missing_events, count);
    }
}

static void ask_events(struct question *q)
{
    server_ask(
        q->r, q->s,
        "SELECT COUNT(*) AS Events, @@GLOBAL.event_scheduler = 'OFF' AND SUM(STATUS = 'ENABLED') AS Stopped, MIN(IF(STATUS LIKE '%%SIDE_DISABLED', CONCAT(EVENT_SCHEMA, '.', EVENT_NAME), NULL)) AS Idle FROM information_schema.EVENTS");
    if (run_cell(q->r, 0, "Idle")[0]) {
        found(q, FOUND_idle_event, run_cell(q->r, 0, "Idle"));
    }
    /* In managed mode, a new source takes event_scheduler from the previous source, and not from
     * its option file. So a scheduler that is off would stay off. */
    if (q->in->policy.mode == MODE_MANAGED && !q->s->read_only &&
        value_is_yes(run_cell(q->r, 0, "Stopped"))) {
        found(q, FOUND_scheduler_off, "");
    }
    if (strtoul(run_cell(q->r, 0, "Events"), nullptr, 10) > SCHEDULED_EVENTS_MAX) {
        LOCAL_STR(capacity) = mem_printf("%u", SCHEDULED_EVENTS_MAX);
        found_two(q, FOUND_too_many_events, run_cell(q->r, 0, "Events"), capacity);
    }
}

/* ---- all checks ---- */

static void (*const ASK[CHECK_COUNT])(struct question *q) = {
#define ASK_SETTING(name)
#define ASK_ADMIN(name) [CHECK_##name] = ask_##name,
#define ASK_ROW(name, asked, ...) ASK_##asked(name)
    CHECKS(ASK_ROW)
#undef ASK_ROW
};

/* The leader checks all settings of the source. Here only those count that every server needs. */
bool inspect_settings(struct run *r, struct server *s, struct inspection *in)
{
    struct setting_checks checks;
    setting_checks_begin(&checks, s->dialect, false, false);
    checks.has_gate = in->policy.mode == MODE_MANAGED ||
                      known_server_find(r, s->server_id).status.startup == STARTUP_GATE;
    checks.only = OF_CANDIDATE;
    for (const char *sql; run_ok(r) && (sql = setting_checks_query(&checks));) {
        struct attempt attempt = run_attempt(r);
        bool refused = !server_ask(r, s, "%s", sql) && s->conn && r->failure.number;
        if (refused) {
            run_recover(r, attempt, nullptr);
        }
        setting_checks_answer(&checks, run_ok(r) && !refused ? 0 : E_PEER, &r->rows);
    }
    for (size_t i = 0; i < checks.n; i++) {
        const struct check_result *c = &checks.results[i];
        if (c->state > GRADE_OK) {
            check_report_add(&in->found, c->id, finding_of(FOUND_wrong_value, c->value, c->wanted));
        } else if (check_is_missing(c, ~0u) && !in->found.failed.has[CHECK_log_bin]) {
            check_report_add(&in->found, c->id, finding_of(FOUND_unknown_value, c->value, ""));
        }
    }
    return run_ok(r);
}

/* A waived check is still made, so that `holdfast check` can show what the waiver hides. */
static bool inspect_includes(const struct question *q, const struct check_row *row)
{
    const struct inspection *in = q->in;
    struct policy unwaived = {.mode = in->policy.mode,
                              .relaxes_source = in->policy.relaxes_source && !in->urgent &&
                                                !in->planned};
    enum check_effect effect = policy_effect(&unwaived, row->id);
    /* This advice is cheap, so the leader keeps it current. */
    bool advises = in->advises || (row->id == CHECK_guard && q->r->options.unattended &&
                                   !in->urgent && !in->planned);
    /* The leader restarts any replica that harmless transactions have stopped. */
    bool explains_stop = row->id == CHECK_errant && in->as == OF_OTHER &&
                         in->policy.mode == MODE_MANAGED && strict_gtids_have_stopped(q->s);
    if (!ASK[row->id] || !(row->servers & in->as || explains_stop) ||
        effect < (advises ? CHECK_ADVISES : CHECK_WARNS)) {
        return false;
    }
    if (in->only && !in->only->has[row->id]) {
        return false;
    }
    if (in->rows_only) {
        return row->dangers & DANGER_ROWS ||
               (row->id == CHECK_rejoined && q->known.unfinished & UNFINISHED_BUILD);
    }
    /* Until a server has rejoined, only the harm that it could do matters. */
    bool awaits_rejoin = has_failed(q, CHECK_rejoined) ||
                         (!in->urgent && !in->planned &&
                          (q->known.status.replaced_by || q->known.status.state == STATE_REFUSED));
    return !awaits_rejoin || row->servers & OF_OTHER;
}

static enum missing_rows inspect_missing_rows(const struct question *q)
{
    struct run *r = q->r;
    struct server *s = q->s;
    struct inspection *in = q->in;
    if (in->as == OF_SOURCE) {
        return MISSING_ROWS_NOTHING;
    }
    if (!in->rows_only && !(in->source && in->source->server_id == s->source_id)) {
        return missing_rows_observe(r, s, &in->suspect);
    }
    /* A server that is not known may never have been a replica. */
    if (q->known.status.data != DATA_SUSPECT && (q->known.address[0] || s->channels) &&
        (missing_rows_has_cause(r, s) || missing_rows_has_global_filters(r, s))) {
        in->suspect = s->server_id;
    }
    return q->known.status.data == DATA_SUSPECT || in->suspect ? MISSING_ROWS_MARKED
                                                               : MISSING_ROWS_NOTHING;
}

bool inspect_server(struct run *r, struct server *s, struct inspection *in)
{
    struct question q = {.r = r, .s = s, .in = in, .known = known_server_find(r, s->server_id)};
    CHECK(!in->found.n && !in->suspect);
    /* Read the source's GTIDs after the server's. Otherwise the server would seem to be ahead. */
    if (in->source && server_look(r, in->source)) {
        gtid_set_free(r->held);
        r->held = gtid_set_copy(in->source->has);
        server_check_flavour(r, s);
    } else if (!in->rows_only) {
        run_read_status_and_gtids(r);
    }
    /* Also for a replica that is not a candidate: it may become one when the cause is gone. */
    q.missed = run_ok(r) ? inspect_missing_rows(&q) : MISSING_ROWS_NOTHING;
    for (q.check = 0; q.check < CHECK_COUNT && run_ok(r); q.check++) {
        if (!inspect_includes(&q, &CHECK_ROWS[q.check])) {
            continue;
        }
        struct attempt attempt = run_attempt(r);
        ASK[q.check](&q);
        if (!run_ok(r) && r->failure.number && s->conn &&
            policy_effect(&in->policy, q.check) != CHECK_BLOCKS) {
            run_recover(r, attempt, nullptr);
        }
    }
    return run_ok(r) && (in->as == OF_OTHER || in->rows_only || inspect_settings(r, s, in));
}

void inspect_warn_of_lockouts(struct run *r, struct server *s)
{
    static const enum check_id LOCKOUTS[] = {CHECK_thread_handling, CHECK_reserved_connection};
    struct inspection in = {.as = OF_SOURCE};
    for (size_t i = 0; run_ok(r) && i < sizeof LOCKOUTS / sizeof *LOCKOUTS; i++) {
        const struct check_row *row = &CHECK_ROWS[LOCKOUTS[i]];
        struct attempt attempt = run_attempt(r);
        ASK[row->id](&(struct question){.r = r, .s = s, .in = &in, .check = row->id});
        if (in.found.failed.has[row->id] && !run_policy(r).waived.has[row->id]) {
            report_warn("%s: %s (%s) [%s]\n  Fix: %s", s->name,
                        check_report_text(&in.found, row->id, s->name).text, row->why, row->name,
                        row->remedy);
        }
        if (!run_ok(r) && r->failure.number && s->conn) { /* the account may not read the grants */
            run_recover(r, attempt, nullptr);
        }
    }
}

bool inspect_check_copyable(struct run *r, struct server *s, enum copy_purpose purpose)
{
    struct check_set checks = {.has = {[CHECK_rejoined] = true,
                                       [CHECK_replication] = true,
                                       [CHECK_skips] = true,
                                       [CHECK_filtered] = true,
                                       [CHECK_replicates] = purpose != AFTER_BACKUP,
                                       [CHECK_errant] = true,
                                       [CHECK_restart] = true,
                                       [CHECK_non_innodb_restart] = true}};
    struct inspection in = {.as = OF_CANDIDATE, .only = &checks};
    struct known_server k = known_server_find(r, s->server_id);
    if (k.status.replaced_by || k.status.state == STATE_REFUSED) {
        run_fail(r, ERROR_not_rejoined, "%s: %s", s->name, SERVER_STATE_MEANINGS[k.status.state]);
    }
    if (k.durability == SYNC_UNRECOVERED) {
        run_fail(r, ERROR_needs_recovery, "%s: " SERVER_IS_UNSYNCED, s->name);
    }
    if (purpose == FOR_NEW_REPLICA ? k.differences[0] && !k.differs_harmlessly
                                   : k.status.match == MATCH_DIFFERS) {
        run_fail(r, ERROR_data_differs, "%s differs from the source in %s", s->name, k.differences);
    }
    inspect_server(r, s, &in);
    struct attempt attempt = run_attempt(r);
    missing_rows_store(r, in.suspect);
    run_recover(r, attempt, nullptr); /* the role `backup` may not mark a server */
    for (enum check_id i = 0; i < CHECK_COUNT; i++) {
        if (checks.has[i] && in.found.failed.has[i]) {
            struct causes causes = {{CHECK_ROWS[i].name}, 1};
            run_fail_because(r, ERROR_checks_failed, causes, "%s: %s", s->name,
                             check_report_text(&in.found, i, s->name).text);
        }
    }
    return run_ok(r);
}
