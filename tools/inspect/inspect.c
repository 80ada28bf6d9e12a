/* inspect.c: runs the checks of protocol/policy/checks.h on one server, as an administrator.
 *
 * There is a function ask_NAME for each condition that needs an administrator's account. The
 * settings are checked by protocol/policy/setting_checks.c, as on the source.
 *
 * Failure mode: a question is refused or not answered. The whole inspection fails then, because an
 * unknown answer must not count as a good one. Only a condition that blocks nothing may stay
 * unknown. */
#include "tools/inspect/inspect.h"

#include "protocol/policy/setting_checks.h"
#include "protocol/admin/errors.h"
#include "protocol/base/mem.h"
#include "tools/db/channel_repair.h"
#include "tools/compare/compare.h"
#include "tools/db/gtid_difference.h"
#include "tools/db/scheduled_events.h"
#include "tools/account/failover_account.h"
#include "tools/db/missing_rows.h"
#include "tools/db/own_server_id.h"
#include "tools/db/errant.h"
#include "tools/db/privileges.h"
#include "tools/db/read_only.h"
#include "tools/inspect/release_mark.h"
#include "tools/db/replication.h"
#include "tools/db/semi_sync.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    NAMED_MAX = 160, /* max bytes of GTIDs in a finding */
    LAG_S = 3        /* a replica lags if it needs longer than this for what the cluster holds */
};

/* One condition on one server. */
struct question {
    struct run *r;
    struct server *s;
    struct inspection *in;
    struct known_server known;
    enum missing_rows missed;
    char *finding;
};

PRINTF_LIKE(2) static void found(struct question *q, const char *fmt, ...)
{
    LOCAL_BUF(text, RUN_TEXT_MAX);
    BUF_FORMAT(&text, fmt);
    size_t n = strlen(q->finding);
    snprintf(q->finding + n, FINDING_SIZE - n, "%s%s", n ? "; " : "", buf_cstr(&text));
}

/* ---- its state as a replica ---- */

static void ask_reachable(struct question *q)
{
    (void)q; /* it is open; a caller that cannot open it reports this condition */
}

/* After a switchover the old source has everything, so it may take the role back at once. */
static void ask_rejoined(struct question *q)
{
    const struct change *replaced = changes_that_replaced(&q->r->changes, q->s->server_id);
    if (q->known.unfinished & UNFINISHED_BUILD) {
        found(q, "it is not built yet (holdfast replica add %s)", q->s->name);
    } else if (q->known.replaced_by && !(replaced && replaced->kind == SOURCE_CHANGE_SWITCH)) {
        found(
            q,
            "it was replaced as the source, and is not known to equal the source (holdfast replica rejoin %s)",
            q->s->name);
    } else if (q->known.refusal[0]) {
        found(q, "it was refused: %s", q->known.refusal);
    } else if (!q->known.replaced_by && read_only_is_closed(q->r, q->s)) {
        found(q, "it is closed to clients (holdfast replica rejoin %s)", q->s->name);
    }
}

static void ask_server_uuid(struct question *q)
{
    const struct known_server *twin = known_server_with_same_uuid(q->r, q->s);
    if (twin) {
        found(q, "it has the same server_uuid as %s", twin->address);
    }
}

static void ask_waiting_commits(struct question *q)
{
    if (semi_sync_count(q->r, q->s).waiting) {
        found(
            q, "commits there wait for an ACK that nobody sends%s",
            q->s->applies && q->s->read_only
                ? " (it is a replica: take the semi-sync lines out of its configuration file first)"
                : "");
    }
}

static void ask_replication(struct question *q)
{
    const struct server *s = q->s;
    if (s->has_named_channel || s->delay || s->filters) {
        found(q, "it replicates %s",
              s->has_named_channel ? "over several channels, or a named channel"
              : s->delay           ? "with a delay"
                                   : "with filters");
    }
    /* Filters of the configuration would also apply to a channel that a failover makes. */
    if (!s->channels && missing_rows_has_global_filters(q->r, q->s)) {
        found(q, "it has replication filters");
    }
    if (s->apply_failed && !channel_is_unreadable(s)) { /* a failover repairs a relay log */
        found(q, "it does not replicate: %s", s->stop_error);
    }
    if (own_id_find_gap(q->r, q->s) == OWN_ID_WOULD_SKIP) {
        found(q, "it " OWN_ID_WOULD_SKIP_TEXT " (holdfast replica add %s --replace rebuilds it)",
              s->name);
    }
}

/* ask_replication has reported the filters, which are among these settings. */
static void ask_skips(struct question *q)
{
    LOCAL_BUF(settings, RUN_TEXT_MAX);
    if (!q->in->found[CHECK_replication][0] && server_put_skipping(q->r, q->s, false, &settings)) {
        found(q, "it may skip or alter changes without an error: %s", buf_cstr(&settings));
    }
}

static void ask_filtered(struct question *q)
{
    if (q->missed == MISSING_ROWS_MARKED) {
        found(q, KNOWN_SERVER_FILTERED " (holdfast replica rejoin %s compares it)", q->s->name);
    } else if (q->missed == MISSING_ROWS_UNKNOWN) {
        found(
            q,
            "it replicates from %s, and that server or one above it cannot be checked for filters, because the cluster does not know it (prepare it too, or run holdfast replica rejoin %s)",
            q->s->source, q->s->name);
    }
}

/* During a failover it is normal that a replica has lost its source. */
static void ask_replicates(struct question *q)
{
    const struct server *s = q->s;
    if ((!s->apply_failed || channel_is_unreadable(s)) &&
        !(q->in->urgent ? s->applies : s->running)) {
        found(q, "it does not replicate%s%s", s->stop_error[0] ? ": " : "", s->stop_error);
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
            found(q, "it lags by more than %d s", LAG_S);
            return;
        }
        clock_nap();
    }
    if (q->in->measures_lag && q->s->running) {
        run_read_status_and_gtids(q->r); /* the server has gone on meanwhile */
    }
}

/* ---- transactions of its own ---- */

/* A direct replica of the source may have read transactions that were never acknowledged. They do
 * no harm if it is promoted: then every server gets them. */
struct gtid_set *inspect_errant(struct run *r, const struct server *s)
{
    struct gtid_set *own = gtid_lacking(s->has, r->held, NULL);
    uint64_t source_id = strtoul(run_status(r, STATUS_source_server_id), NULL, 10);
    LOCAL_GTIDS(of_source) = gtid_set_new(s->flavour);
    struct gtid gtid;
    if (s->flavour == FLAVOUR_MYSQL && !gtid_set_is_empty(own) &&
        run_sql(r, "SHOW REPLICA STATUS")) {
        char all[GTID_TEXT_SIZE];
        snprintf(all, sizeof all, "%.36s:1-%" PRIu64,
                 s->channels && s->source_id == source_id ? s->source_uuid
                                                          : rows_cell(&r->rows, 0, "Source_UUID"),
                 GTID_GNO_MAX);
        (void)gtid_set_parse(of_source, all, strlen(all), NULL);
    }
    for (size_t at = 0; s->flavour == FLAVOUR_MARIADB && gtid_set_next(own, &at, &gtid, NULL);) {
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
         s->flavour == FLAVOUR_MARIADB && gtid_set_next(s->has, &at, &gtid, &newest);) {
        if (newest && gtid_set_contains(own, &gtid)) {
            return true;
        }
    }
    return s->flavour == FLAVOUR_MYSQL;
}

/* Reading the transactions may mean reading a whole binlog file. So it is not repeated for those
 * that are known to change data. */
static bool finding_is_stored(struct question *q, const char *text)
{
    struct inspection stored = {.as = q->in->as};
    return inspect_load(q->r, q->s->server_id, &stored) &&
           !strcmp(stored.found[CHECK_errant], text);
}

static void ask_errant(struct question *q)
{
    struct run *r = q->r;
    struct server *s = q->s;
    LOCAL_GTIDS(own) = inspect_errant(r, s);
    LOCAL_GTIDS(accepted) = gtid_set_new(s->flavour);
    LOCAL_GTIDS(cut) = changes_find_cut(&r->changes, s->has, r->held);
    LOCAL_BUF(named, RUN_TEXT_MAX);
    cut = cut ? cut : changes_find_cut(&r->changes, s->received, r->held);
    if (cut) {
        found(q, "it has transactions that were cut from an old source");
        return;
    }
    /* On MariaDB only a person can tell the load of a dump from a later local write. */
    bool spreads = own_would_spread(s, own);
    (void)gtid_set_parse(accepted, q->known.accepted, strlen(q->known.accepted), NULL);
    if (gtid_set_is_empty(own) || (!spreads && gtid_set_subset(own, accepted))) {
        return;
    }
    /* The old source lacks what spreads, so a switchover could not be undone. */
    if (q->in->allow_errant && (!spreads || q->in->urgent)) {
        return;
    }
    gtid_lacking_print(own, r->held, NAMED_MAX, &named);
    LOCAL_STR(changes_data) = mem_printf(
        "it has transactions of its own (%s): holdfast check %.100s lists them%s", buf_cstr(&named),
        s->name, spreads ? "" : ". Only if they are the load of a dump, give --allow-errant");
    struct errmsg why = {""};
    enum errant_kind kind = finding_is_stored(q, changes_data)
                                ? ERRANT_CHANGES_DATA
                                : errant_classify(r, s, own, accepted, &why);
    if (kind == ERRANT_HARMLESS) {
        snprintf(q->in->found[CHECK_harmless_errant], FINDING_SIZE,
                 "it has transactions of its own that change no data (%s)", buf_cstr(&named));
    } else {
        found(q, "%s%s%s", changes_data,
              kind == ERRANT_UNKNOWN ? "; what they change is unknown: " : "",
              kind == ERRANT_UNKNOWN ? why.text : "");
    }
}

static void ask_harmless_errant(struct question *q)
{
    (void)q; /* ask_errant has answered it */
}

/* ---- crashes ---- */

/* A MariaDB replica repairs such a loss by replication: see gtid_difference.c. */
static void ask_durability(struct question *q)
{
    if (q->s->flavour == FLAVOUR_MYSQL && server_is_relaxed(q->r, q->s)) {
        found(
            q,
            "its innodb_flush_log_at_trx_commit is not 1, so after a crash it is not a candidate");
    }
}

void inspect_note_start(struct run *r, struct server *s)
{
    struct known_server k = known_server_find(r, s->server_id);
    if (k.replaced_by || k.refusal[0] || k.unfinished & UNFINISHED_BUILD) {
        return; /* it will be compared */
    }
    if (!missing_rows_may_have_crashed(r, s)) {
        known_server_checked(r, s);
    } else if (!k.relaxed && server_is_relaxed(r, s)) {
        known_server_alter(r, s->server_id, "SET relaxed = 1");
    }
}

static void ask_restart(struct question *q)
{
    bool is_unwatched = !q->known.checked_start && !q->known.gate;
    if (missing_rows_may_lack_rows(q->r, q->s)) {
        found(
            q,
            "it was restarted, and its innodb_flush_log_at_trx_commit was not 1, so it may lack rows (holdfast replica rejoin %s compares it)",
            q->s->name);
    } else if (q->in->urgent && is_unwatched && q->s->flavour == FLAVOUR_MYSQL &&
               server_is_relaxed(q->r, q->s)) {
        found(
            q,
            "the cluster has not watched it, and its innodb_flush_log_at_trx_commit is not 1, so it may lack rows if it has crashed (holdfast failover %s asks about that)",
            q->s->name);
    } else if (missing_rows_may_have_crashed(q->r, q->s) && compare_has_unsafe_tables(q->r, q->s)) {
        found(
            q,
            "it may have crashed, and its tables that are not InnoDB have not been compared since (holdfast replica rejoin %s compares them)",
            q->s->name);
    }
}

/* ---- could it be a protected source? ---- */

static void ask_log_updates(struct question *q)
{
    if (!server_logs_updates(q->r, q->s)) {
        found(q, "log_bin and %s must be ON", server_log_updates_name(q->s));
    }
}

/* The nodes answer with the source's value, also when the source is gone. */
static void ask_gtid_domain(struct question *q)
{
    static const char sql[] = "SELECT @@GLOBAL.gtid_domain_id AS Domain";
    if (q->s->flavour != FLAVOUR_MARIADB) {
        return;
    }
    LOCAL_STR(own) = mem_str(server_value(q->r, q->s, "%s", sql));
    const char *wanted = run_sql(q->r, "%s", sql) ? rows_cell(&q->r->rows, 0, "Domain") : own;
    if (strcmp(own, wanted) != 0) {
        found(
            q,
            "its gtid_domain_id is %s, which is not the source's (run there: SET GLOBAL gtid_domain_id = %s)",
            own, wanted);
    }
}

static void ask_gtid_order(struct question *q)
{
    if (missing_rows_gtids_went_back(q->r, q->s)) {
        found(
            q,
            MISSING_ROWS_GTIDS_WENT_BACK
            " (the highest was %s). If the source is lost, wait until this server has applied all that it can read; holdfast failover %s then asks",
            run_status(q->r, STATUS_gtid_peak), q->s->name);
    }
}

static void ask_imported(struct question *q)
{
    LOCAL_BUF(finding, RUN_TEXT_MAX);
    if (missing_rows_put_imported(q->r, q->s, &finding)) {
        found(q, "it %s; if it has that data, add them to its gtid_purged", buf_cstr(&finding));
    }
}

static void ask_plugin(struct question *q)
{
    if (!q->s->plugin) {
        found(q, "it lacks the semi-sync plugin (holdfast source prepare %s)", q->s->name);
    }
}

static void ask_one_ack(struct question *q)
{
    if (semi_sync_acks_wanted(q->r, q->s) > 1) {
        found(q, "its commits would wait for more than one ACK (%s)",
              rows_cell(&q->r->rows, 0, "Variable_name"));
    }
}

/* After a source change the server may still count the cluster's own connections. */
static void ask_semi_sync_clients(struct question *q)
{
    uint64_t clients = semi_sync_count(q->r, q->s).clients;
    if (!clients) {
        return;
    }
    LOCAL_BUF(ours, RUN_TEXT_MAX);
    run_sql(q->r, "SHOW REPLICA STATUS");
    sql_literal(&ours, "", rows_either(&q->r->rows, "Source_User", "Master_User"));
    if (value_is_yes(
            server_value(q->r, q->s,
                         "SELECT SUM(USER <> %s) > 0 AND SUM(USER = %s) < %" PRIu64
                         " FROM information_schema.PROCESSLIST WHERE COMMAND LIKE 'Binlog Dump%%'",
                         buf_cstr(&ours), buf_cstr(&ours), clients))) {
        found(q, "it has a semi-sync replica");
    }
}

static void ask_privileges(struct question *q)
{
    struct run *r = q->r;
    struct server *s = q->s;
    bool planned = q->in->planned, keeps = s->persists && (q->in->will_start_read_only ||
                                                           run_setting_is_on(r, "start_read_only"));
    /* Enabling a scheduled event whose definer is another account, maybe root, needs more
     * privileges. */
    bool events = s->persists && planned &&
                  server_value(r, s, "SELECT 1 FROM information_schema.EVENTS")[0];
    const char *user = r->options.user ? r->options.user : "root";
    if (!server_ask(r, s, "SHOW GRANTS")) {
        return;
    }
    if (s->flavour == FLAVOUR_MARIADB) {
        LOCAL_BUF(lines, RUN_TEXT_MAX);
        privileges_put_missing(s, &r->rows, planned ? NEEDED_TO_SWITCH : NEEDED_TO_PROMOTE, &lines);
        const char *first = buf_cstr(&lines);
        if (first[0]) {
            found(q, "the account %s lacks %.*s there", user, (int)strcspn(first, "\n"), first);
        }
        return;
    }
    /* On MySQL a person's account can do without SUPER. */
    bool super = privileges_have(&r->rows, "SUPER");
    const struct {
        const char *name;
        bool needed;
    } privileges[] = {{"RELOAD", true},
                      {"PROCESS", planned},
                      {"EVENT", planned},
                      {"SUPER", !s->persists || events},
                      {"SYSTEM_USER", events},
                      {"SYSTEM_VARIABLES_ADMIN", s->persists && (!super || keeps)},
                      {"REPLICATION_SLAVE_ADMIN", s->persists && !super},
                      {"CONNECTION_ADMIN", s->persists && !super},
                      {"XA_RECOVER_ADMIN", s->persists && planned},
                      {"PERSIST_RO_VARIABLES_ADMIN", keeps}};
    for (size_t i = 0; i < sizeof privileges / sizeof *privileges; i++) {
        if (privileges[i].needed && !privileges_have(&r->rows, privileges[i].name)) {
            found(q, "the account %s lacks %s there", user, privileges[i].name);
        }
    }
}

static void ask_failover_account(struct question *q)
{
    LOCAL_BUF(faults, RUN_TEXT_MAX);
    if (!q->in->urgent && failover_account_put_faults(q->r, q->s, &faults) && faults.len) {
        found(q, "%s", buf_cstr(&faults));
    }
}

static void ask_cluster_account(struct question *q)
{
    struct run *r = q->r;
    struct env_addr node;
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    sql_literal(&sql, "CHECK LOGIN AT ", q->s->name);
    /* The statement changes nothing, so it is repeated if the lead has just moved. */
    if (run_ok(r) && !run_try(r, buf_cstr(&sql)) &&
        (r->node->error_number != ADMIN_OUTCOME_UNKNOWN || !run_try(r, buf_cstr(&sql)))) {
        found(q, "the cluster cannot log in there: %s. Has its account been replicated yet?",
              r->node->error);
        return;
    }
    run_sql(r, "SHOW REPLICA STATUS");
    buf_reset(&sql);
    sql_literal(&sql, "", rows_either(&r->rows, "Source_User", "Master_User"));
    if (!server_value(r, q->s, "SELECT 1 FROM mysql.user WHERE Repl_slave_priv = 'Y' AND User = %s",
                      buf_cstr(&sql))[0]) {
        found(q, "the cluster's account %s lacks REPLICATION SLAVE there", buf_cstr(&sql));
    }
    struct attempt attempt = run_attempt(r);
    if (run_ok(r) && !replica_find_node(r, q->s, NULL, &node)) {
        found(q, "%s", r->failure.text);
        run_recover(r, attempt, NULL);
    }
}

static void ask_closed_login(struct question *q)
{
    LOCAL_BUF(remedy, RUN_TEXT_MAX);
    if (!q->known.gate || !run_sql(q->r, "SHOW REPLICA STATUS")) {
        return;
    }
    const char *account = rows_either(&q->r->rows, "Source_User", "Master_User");
    if (read_only_check_cluster_login(q->r, q->s, account, " ", &remedy) && remedy.len) {
        found(q, "the cluster's account could not log in while the server is closed. It needs:%s",
              buf_cstr(&remedy));
    }
}

/* Without the performance schema the lock cannot be seen. A failover then finds out by trying. */
static void ask_backup_lock(struct question *q)
{
    if (q->s->persists &&
        server_value(
            q->r, q->s,
            "SELECT 1 FROM performance_schema.metadata_locks WHERE OBJECT_TYPE = 'BACKUP LOCK' AND LOCK_TYPE = 'SHARED' AND LOCK_STATUS = 'GRANTED'")
            [0]) {
        found(q, "a backup holds LOCK INSTANCE FOR BACKUP");
    }
}

/* FLUSH TABLES WITH READ LOCK shows nowhere without the performance schema. But it makes a locking
 * read wait, even one that reads no row. */
static void ask_read_lock(struct question *q)
{
    enum { MYSQL_TIMEOUT = 3024, MARIADB_TIMEOUT = 1969 }; /* error numbers */
    struct run *r = q->r;
    server_ask(r, q->s, "%s 1 FROM mysql.innodb_table_stats WHERE 0 FOR UPDATE",
               q->s->flavour == FLAVOUR_MYSQL
                   ? "SELECT /*+ MAX_EXECUTION_TIME(300) */"
                   : "SET STATEMENT max_statement_time = 0.3 FOR SELECT");
    if (!run_ok(r) &&
        (r->failure.number == MYSQL_TIMEOUT || r->failure.number == MARIADB_TIMEOUT)) {
        found(q, "a session holds FLUSH TABLES WITH READ LOCK");
    }
}

static void ask_version(struct question *q)
{
    unsigned ours = q->s->version / 100;
    for (size_t i = 0; i < q->r->n_servers && !q->finding[0]; i++) {
        const struct known_server *k = &q->r->servers[i];
        if (k->server_id != q->s->server_id && k->address[0] && k->version &&
            k->version / 100 < ours) {
            found(q, "its version %u.%u is newer than that of %s", ours / 100, ours % 100,
                  k->address);
        }
    }
}

static void ask_tls(struct question *q)
{
    if (q->s->lacks_tls) {
        found(q, "it cannot speak TLS 1.2");
    }
}

/* ---- could there be two sources? ---- */

/* A replica whose replication is stopped counts, too: somebody will start it again. */
static void ask_semi_sync_replica(struct question *q)
{
    const struct server *s = q->s;
    for (size_t i = 0; s->acknowledges && s->channels && i < q->r->n_servers && !q->finding[0];
         i++) {
        const struct known_server *k = &q->r->servers[i];
        if (k->server_id == s->source_id || !strcmp(k->address, s->source)) {
            found(q, "it is a semi-sync replica of %s", k->address);
        }
    }
}

static void ask_starts_read_only(struct question *q)
{
    if (!run_setting_is_on(q->r, "start_read_only") || q->in->will_start_read_only ||
        q->known.gate) {
        return;
    }
    if (!q->known.starts_read_only) {
        found(q, "it has no gate, and is not known to start read-only");
    } else if (
        q->s->persists &&
        !server_value(
            q->r, q->s,
            "SELECT 1 FROM performance_schema.persisted_variables WHERE VARIABLE_NAME = 'super_read_only' AND VARIABLE_VALUE IN ('ON', '1')")
            [0]) {
        found(
            q,
            "it has no gate, and super_read_only = ON is not among its persisted variables any more");
    }
}

/* Appends a query for the User and Host of each account that read_only does not stop. On MariaDB,
 * `can_log_in` leaves out locked accounts and roles. */
static void put_administrators(const struct server *s, bool can_log_in, struct buf *sql)
{
    if (s->flavour == FLAVOUR_MYSQL || s->version < 100500) {
        buf_str(sql, "SELECT User, Host FROM mysql.user WHERE Super_priv = 'Y'");
        return;
    }
    /* Bit 33 is READ_ONLY ADMIN. Before 10.11 bit 15, SUPER, includes it. A role has no host. */
    buf_str(
        sql,
        "WITH RECURSIVE strong AS (SELECT User, Host FROM mysql.global_priv "
        "WHERE CAST(JSON_VALUE(Priv, '$.access') AS UNSIGNED) & (1 << 33 | IF(JSON_VALUE(Priv, '$.version_id') >= 101100, 0, 1 << 15)) "
        "UNION SELECT m.User, m.Host FROM mysql.roles_mapping m JOIN strong ON m.Role = strong.User AND strong.Host = '') "
        "SELECT User, Host FROM strong JOIN mysql.global_priv USING (User, Host) ");
    if (can_log_in) {
        buf_str(
            sql,
            "WHERE NOT IFNULL(JSON_VALUE(Priv, '$.account_locked') IN ('1', 'true'), 0) AND (Host <> '' OR User = 'PUBLIC')");
    }
}

/* MySQL's super_read_only stops every account, but MySQL 5.7 starts with it only through the gate.
 */
static bool has_super_read_only(const struct question *q)
{
    return q->s->flavour == FLAVOUR_MYSQL && (q->s->persists || q->known.gate);
}

/* Accounts that can log in only on the server's own machine are not those of an application. */
static void ask_administrators(struct question *q)
{
    struct run *r = q->r;
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    if (has_super_read_only(q)) {
        return;
    }
    run_sql(r, "SHOW REPLICA STATUS");
    LOCAL_STR(allowed) = mem_printf("%s,%s,%s,%s", run_setting(r, "administrators"),
                                    run_status(r, STATUS_failover_user),
                                    r->options.user ? r->options.user : "root",
                                    rows_either(&r->rows, "Source_User", "Master_User"));
    buf_str(&sql, "SELECT GROUP_CONCAT(User, '@', Host ORDER BY User SEPARATOR ', ') FROM (");
    put_administrators(q->s, true, &sql);
    /* While the failover account is being replaced, there are two. */
    LOCAL_STR(ours) = failover_account_name(r, 1);
    sql_literal(&sql, ") a WHERE INSTR(User, ", ours);
    sql_literal(
        &sql,
        ") <> 1 AND BINARY Host NOT IN ('localhost', '127.0.0.1', '::1', LOWER(@@hostname)) AND NOT FIND_IN_SET(BINARY User, REPLACE(",
        allowed);
    const char *accounts = server_value(r, q->s, "%s, ' ', ''))", buf_cstr(&sql));
    if (accounts[0]) {
        found(
            q,
            "read_only does not stop these accounts: %.150s. Revoke %s from applications; list people in the setting administrators",
            accounts,
            q->s->flavour == FLAVOUR_MARIADB && q->s->version >= 100500 ? "READ_ONLY ADMIN"
                                                                        : "SUPER");
    }
}

/* The server checks read_only against the privileges of a routine's definer, not of its caller. A
 * routine counts as writing if its text has the keyword of a statement that may write. */
static void ask_definers(struct question *q)
{
    LOCAL_BUF(accounts, RUN_TEXT_MAX);
    if (has_super_read_only(q)) {
        return;
    }
    put_administrators(q->s, false, &accounts);
    const char *routines = server_value(
        q->r, q->s,
        "SELECT GROUP_CONCAT(db, '.', name ORDER BY db, name SEPARATOR ', ') FROM mysql.proc "
        "WHERE security_type = 'DEFINER' AND db <> 'sys' AND UPPER(CONVERT(body USING latin1)) REGEXP "
        "'[[:<:]](INSERT|UPDATE|DELETE|REPLACE|TRUNCATE|CREATE|ALTER|DROP|RENAME|GRANT|REVOKE|CALL|EXECUTE"
        "|ANALYZE|OPTIMIZE|REPAIR|FLUSH)[^(_[:alnum:]]|NEXTVAL|SETVAL|NEXT[[:space:]]+VALUE|SET[[:space:]]+PASSWORD' "
        "AND BINARY TRIM(TRAILING '@' FROM definer) IN "
        "(SELECT BINARY CONCAT_WS('@', User, NULLIF(Host, '')) FROM (%s) a)",
        buf_cstr(&accounts));
    if (routines[0]) {
        found(
            q,
            "read_only does not stop these stored routines, because their definer is an administrator: %.150s",
            routines);
    }
}

static void ask_transaction_read_only(struct question *q)
{
    const char *name = q->s->persists ? "transaction_read_only" : "tx_read_only";
    if (value_is_yes(server_value(q->r, q->s, "SELECT @@GLOBAL.%s", name))) {
        found(q, "it runs with %s = ON", name);
    }
}

static void ask_released(struct question *q)
{
    if (release_mark_is_on(q->r, q->s)) {
        found(q, RELEASED_FINDING);
    }
}

static void ask_second_source(struct question *q)
{
    if (q->known.replaced_by && !q->s->read_only && !q->s->semi_sync_on) {
        found(q, "it was replaced as the source, but is writable, and its commits wait for no ACK");
    }
}

static void ask_writable(struct question *q)
{
    if (!q->s->read_only && !q->in->found[CHECK_second_source][0]) {
        found(q, "it is writable beside the source");
    }
}

/* A transaction manager prepares and commits all the time. Only what stays prepared is in the way.
 */
static void ask_prepared_xa(struct question *q)
{
    LOCAL_STR(first) = server_ask(q->r, q->s, "XA RECOVER") && q->r->rows.nrows
                           ? mem_str(rows_cell(&q->r->rows, 0, "data"))
                           : NULL;
    if (first) {
        clock_nap();
        server_ask(q->r, q->s, "XA RECOVER");
    }
    for (size_t i = 0; first && i < q->r->rows.nrows && !q->finding[0]; i++) {
        if (!strcmp(first, rows_cell(&q->r->rows, i, "data"))) {
            found(q, "it has prepared XA transactions, which prevent a switchover");
        }
    }
}

static void ask_stays_read_only(struct question *q)
{
    if (q->s->persists && !q->in->will_start_read_only &&
        !read_only_is_opened_by_cluster(q->r, q->s) &&
        server_value(
            q->r, q->s,
            "SELECT 1 FROM performance_schema.persisted_variables WHERE VARIABLE_NAME IN ('read_only', 'super_read_only') AND VARIABLE_VALUE IN ('ON', '1')")
            [0]) {
        found(q, "its persisted variables make it read-only at each start");
    }
}

/* Missing scheduled events are expected, and not reported, if the replica reads through a node or a
 * server that leaves tables out. */
static void ask_missing_events(struct question *q)
{
    bool is_filtered_above = q->missed == MISSING_ROWS_MARKED && !q->s->filters;
    unsigned missing = is_filtered_above || q->in->urgent ? 0 : events_count_missing(q->r, q->s);
    if (missing) {
        found(q, "it lacks %u of the source's scheduled events, as after a dump without --events",
              missing);
    }
}

static void ask_events(struct question *q)
{
    const char *event = server_value(
        q->r, q->s,
        "SELECT CONCAT(EVENT_SCHEMA, '.', EVENT_NAME) FROM information_schema.EVENTS WHERE STATUS LIKE '%%SIDE_DISABLED'");
    if (event[0]) {
        found(q, "the event %s has not run since this server became the source", event);
    }
}

/* ---- all conditions ---- */

static void (*const ASK[CHECK_COUNT])(struct question *q) = {
#define ASK_SETTING(name)
#define ASK_ADMIN(name) [CHECK_##name] = ask_##name,
#define ASK_ROW(name, asked, ...) ASK_##asked(name)
    CHECKS(ASK_ROW)
#undef ASK_ROW
};

/* The leader checks all settings of the source. Here only those count that every server needs. */
static void inspect_settings(struct question *q)
{
    struct run *r = q->r;
    struct setting_checks checks;
    char version[32];
    snprintf(version, sizeof version, "%u.%u.%u", q->s->version / 10000, q->s->version / 100 % 100,
             q->s->version % 100);
    setting_checks_begin(&checks, q->s->flavour == FLAVOUR_MARIADB, version, false, false);
    checks.has_gate = q->known.gate;
    checks.only = OF_CANDIDATE;
    for (const char *sql; run_ok(r) && (sql = setting_checks_query(&checks));) {
        struct attempt attempt = run_attempt(r);
        bool refused = !server_ask(r, q->s, "%s", sql) && q->s->conn && r->failure.number;
        if (refused) {
            run_recover(r, attempt, NULL);
        }
        setting_checks_answer(&checks, run_ok(r) && !refused ? 0 : E_PEER, &r->rows);
    }
    for (size_t i = 0; i < checks.n; i++) {
        const struct check_result *c = &checks.results[i];
        q->finding = q->in->found[c->id];
        if (c->state > GRADE_OK) {
            found(q, "its %s is %s, not %s", c->name, c->value, c->wanted);
        } else if (check_is_missing(c, ~0u)) {
            found(q, "its %s is unknown: %s", c->name, c->value);
        }
    }
}

bool inspect_server(struct run *r, struct server *s, struct inspection *in)
{
    struct question q = {.r = r, .s = s, .in = in, .known = known_server_find(r, s->server_id)};
    memset(in->found, 0, sizeof in->found);
    /* Read the cluster's GTIDs after the server's. Otherwise the server would seem to be ahead. */
    run_read_status_and_gtids(r);
    /* Also for a replica that is no candidate: it may become one when the cause is gone. */
    q.missed = in->as == OF_SOURCE ? MISSING_ROWS_NOTHING : missing_rows_check(r, s);
    for (size_t id = 0; id < CHECK_COUNT && run_ok(r); id++) {
        const struct check_row *row = &CHECK_ROWS[id];
        /* Nothing else matters for an old source until it has rejoined, unless it is a danger. */
        bool pointless = in->found[CHECK_rejoined][0] && !(row->servers & OF_OTHER);
        if (!ASK[id] || !(row->servers & in->as) || pointless) {
            continue;
        }
        q.finding = in->found[id];
        struct attempt attempt = run_attempt(r);
        ASK[id](&q);
        if (!run_ok(r) && r->failure.number && s->conn && row->effect != CHECK_BLOCKS) {
            run_recover(r, attempt, NULL);
        }
    }
    if (run_ok(r) && in->as != OF_OTHER) {
        inspect_settings(&q);
    }
    return run_ok(r);
}

bool inspect_objects(const struct inspection *in, unsigned dangers, enum check_effect least,
                     struct buf *against)
{
    size_t before = against->len;
    for (size_t id = 0; id < CHECK_COUNT; id++) {
        if (in->found[id][0] && check_has(&CHECK_ROWS[id], dangers, least)) {
            buf_printf(against, "%s%s", against->len ? "; " : "", in->found[id]);
        }
    }
    return against->len > before;
}

void inspect_warn(const struct server *s, const struct inspection *in)
{
    for (size_t id = 0; id < CHECK_COUNT; id++) {
        if (in->found[id][0]) {
            report_warn("%s: %s (%s)", s->name, in->found[id], CHECK_ROWS[id].why);
        }
    }
}

/* ---- what the cluster has stored ---- */

bool inspect_load(struct run *r, uint32_t server_id, struct inspection *in)
{
    memset(in->found, 0, sizeof in->found);
    run_sql(r, "SHOW SERVER CONDITIONS");
    for (struct row_reader row = {.rows = &r->rows}; run_ok(r) && row.row < r->rows.nrows;
         row.row++) {
        const struct check_row *condition = check_find(row_text(&row, "Name"));
        if (row_number(&row, "Server_id") == server_id && condition) {
            snprintf(in->found[condition - CHECK_ROWS], FINDING_SIZE, "%s", row_text(&row, "Text"));
        }
        if (row.bad) {
            run_fail_version(r, row.bad);
        }
    }
    return run_ok(r);
}

bool inspect_store(struct run *r, uint32_t server_id, const struct inspection *in)
{
    struct inspection stored = {.as = in->as};
    inspect_load(r, server_id, &stored);
    for (size_t id = 0; id < CHECK_COUNT && run_ok(r); id++) {
        /* The leader has newer answers about the settings of the source. */
        bool monitored = in->as == OF_SOURCE && CHECK_ROWS[id].asked == ASKED_SETTING;
        const char *text = monitored ? "" : in->found[id];
        /* An unreachable server cannot show whether it was released. So keep the stored condition
         * `released`, which the leader may have set meanwhile. */
        bool unknown = id == CHECK_released && in->found[CHECK_reachable][0];
        if (!unknown && strcmp(text, stored.found[id]) != 0) {
            LOCAL_STR(words) = mem_printf("CONDITION '%s'", CHECK_ROWS[id].name);
            known_server_alter_text(r, server_id, words, text);
        }
    }
    return run_ok(r);
}
