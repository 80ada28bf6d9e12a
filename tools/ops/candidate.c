/* candidate.c: finds out whether a server may become the master, and which one is the best. Also
 * `holdfast source prepare` and `holdfast source drill`, which find that out before it is urgent.
 *
 * Happy path: a candidate is a replica that logs what it applies, has no transactions of its own,
 * and accepts the cluster's login. The best one lacks the least. Of equal ones, the first that was
 * named wins.
 *
 * Failure modes: the error lists everything that speaks against a server, so that a person can mend
 * all of it at once. */
#include "tools/ops/run.h"

#include "protocol/base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    LONG_STATEMENT_S = 2,
    NAMED_MAX = 200, /* max bytes of GTIDs in a message */
    DRILL_S = 120
};

#define RANK_OWN (INT64_C(1) << 60)

enum purpose { FOR_SWITCH, FOR_PROMOTE, FOR_PREPARE };

static void PRINTF_LIKE(2) object_that(struct buf *against, const char *fmt, ...)
{
    buf_str(against, against->len ? "; " : "");
    BUF_FORMAT(against, fmt);
}

void candidate_each(struct run *r, size_t first,
                    void (*visit)(struct run *r, const char *address, void *arg), void *arg)
{
    LOCAL_STR(list) = mem_str(r->cli->nwords > first ? "" : run_setting(r, "candidates"));
    for (size_t i = first; i < r->cli->nwords && run_ok(r); i++) {
        visit(r, r->cli->words[i], arg);
    }
    for (char *rest = list, *address; run_ok(r) && (address = strsep(&rest, ", "));) {
        if (address[0]) {
            visit(r, address, arg);
        }
    }
}

/* ---- one server ---- */

static bool has_privilege(const struct result *grants, const char *name)
{
    for (size_t i = 0; i < grants->nrows; i++) {
        const char *line = result_value(grants, i, 0, NULL),
                   *end = line ? strstr(line, " ON *.* TO ") : NULL;
        for (const char *at = line; end && (at = strstr(at + 1, name)) && at < end;) {
            if (strchr(" ,", at[-1]) && strchr(" ,", at[strlen(name)])) {
                return true;
            }
        }
    }
    return false;
}

/* Checks the privileges of --target-user in advance. A statement that is denied in the middle of a
 * handover could leave the clients without a master. */
static void check_privileges(struct run *r, struct target *t, enum purpose purpose,
                             struct buf *against)
{
    bool mysql = t->flavour == FLAVOUR_MYSQL, planned = purpose != FOR_PROMOTE,
         keeps = t->persists &&
                 (r->cli->automatic || value_is_yes(run_setting(r, "start_read_only")));
    /* Enabling a scheduled event whose definer is another account, maybe root, needs more
     * privileges. */
    bool events = t->persists && planned &&
                  server_value(r, t, "SELECT 1 FROM information_schema.EVENTS")[0];
    if (!server_ask(r, t, "SHOW GRANTS") || has_privilege(&r->rows, "ALL PRIVILEGES")) {
        return;
    }
    bool super = has_privilege(&r->rows, "SUPER");
    const struct {
        const char *name;
        bool needed;
    } privileges[] = {{"ALL PRIVILEGES", !mysql},
                      {"RELOAD", mysql},
                      {"PROCESS", mysql && planned},
                      {"EVENT", mysql && planned},
                      {"SUPER", (mysql && !t->persists) || events},
                      {"SYSTEM_USER", events},
                      {"SYSTEM_VARIABLES_ADMIN", t->persists && (!super || keeps)},
                      {"REPLICATION_SLAVE_ADMIN", t->persists && !super},
                      {"CONNECTION_ADMIN", t->persists && !super},
                      {"PERSIST_RO_VARIABLES_ADMIN", keeps}};
    for (size_t i = 0; i < sizeof privileges / sizeof *privileges; i++) {
        if (privileges[i].needed && !has_privilege(&r->rows, privileges[i].name)) {
            object_that(against, "the account of --target-user lacks %s there", privileges[i].name);
        }
    }
}

static void check_cluster_account(struct run *r, struct target *t, struct buf *against)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    struct errmsg em = {"no node answers"};
    sql_literal(&sql, "CHECK LOGIN AT ", t->name);
    if (run_ok(r) && cli_try(r->cli, buf_cstr(&sql), &r->rows, &em)) {
        object_that(against,
                    "the cluster cannot log in there: %s. Has its account been replicated yet?",
                    em.text);
        return;
    }
    run_sql(r, "SHOW REPLICA STATUS");
    buf_reset(&sql);
    sql_literal(&sql, "", rows_either(&r->rows, "Source_User", "Master_User"));
    if (!server_value(r, t, "SELECT 1 FROM mysql.user WHERE Repl_slave_priv = 'Y' AND User = %s",
                      buf_cstr(&sql))[0]) {
        object_that(against, "the cluster's account %s lacks REPLICATION SLAVE there",
                    buf_cstr(&sql));
    }
}

static void check_binlog(struct run *r, struct target *t, struct buf *against)
{
    const char *name = t->flavour == FLAVOUR_MYSQL && t->version >= 80026 ? "log_replica_updates"
                                                                          : "log_slave_updates";
    if (!value_is_yes(server_value(r, t, "SELECT @@GLOBAL.log_bin AND @@GLOBAL.%s", name))) {
        object_that(against, "log_bin and %s must be ON", name);
    }
    server_ask(r, t, "SHOW GLOBAL VARIABLES LIKE 'rpl\\_semi\\_sync\\_%%\\_count'");
    if (strtoul(rows_cell(&r->rows, 0, "Value"), NULL, 10) > 1) {
        object_that(against, "its commits would wait for more than one ACK (%s)",
                    rows_cell(&r->rows, 0, "Variable_name"));
    }
    server_ask(r, t,
               t->flavour == FLAVOUR_MYSQL && t->version >= 80200 ? "SHOW BINARY LOG STATUS"
                                                                  : "SHOW MASTER STATUS");
    if (rows_cell(&r->rows, 0, "Binlog_Do_DB")[0] ||
        rows_cell(&r->rows, 0, "Binlog_Ignore_DB")[0]) {
        object_that(against, "it has binlog filters");
    }
}

/* Returns the transactions that this server has and the cluster lacks, except those that came from
 * the master. A direct replica of the master may have read transactions that were never
 * acknowledged. They do no harm if it is promoted: then every server gets them. */
static struct gtid_set *own_transactions(struct run *r, const struct target *t)
{
    struct gtid_set *own = gtid_lacking(t->has, r->work.held, NULL);
    LOCAL_GTIDS(of_master) = gtid_set_new(t->flavour);
    struct gtid gtid;
    if (t->flavour == FLAVOUR_MYSQL && run_sql(r, "SHOW REPLICA STATUS")) {
        char all[GTID_TEXT_SIZE];
        snprintf(all, sizeof all, "%.36s:1-%" PRIu64, rows_cell(&r->rows, 0, "Source_UUID"),
                 GTID_GNO_MAX);
        (void)gtid_set_parse(of_master, all, strlen(all), NULL);
    }
    for (size_t at = 0; t->flavour == FLAVOUR_MARIADB && gtid_set_next(own, &at, &gtid, NULL);) {
        if (gtid.server == strtoul(run_status(r, "source_server_id"), NULL, 10)) {
            (void)gtid_set_add(of_master, &gtid);
        }
    }
    (void)gtid_set_subtract(own, of_master);
    return own;
}

/* Has a person accepted these transactions with `source prepare`? On MariaDB only a person can tell
 * the import of an SQL dump from a later local write. */
static bool is_accepted(const struct run *r, const struct gtid_set *own)
{
    const char *text = run_setting(r, "candidates_own");
    LOCAL_GTIDS(accepted) = gtid_set_new(gtid_set_flavour(own));
    return !gtid_set_parse(accepted, text, strlen(text), NULL) && gtid_set_subset(own, accepted);
}

/* Returns the rank of the server; the lowest is the best. It is the number of transactions that the
 * server lacks, minus the number that it has from the master and the cluster lacks. RANK_OWN is
 * added if it has transactions of its own (see own_transactions). */
static int64_t check_transactions(struct run *r, struct target *t, enum purpose purpose,
                                  struct buf *against)
{
    struct difference d = work_compare(&r->work, t);
    LOCAL_GTIDS(own) = own_transactions(r, t);
    LOCAL_GTIDS(cut) = run_find_cut(r, t->has);
    cut = cut ? cut : run_find_cut(r, t->received);
    int64_t rank = (int64_t)d.n_lacking -
                   (int64_t)(d.n_errant - gtid_lacking_count(own, r->work.held));
    /* spreads: if this server became the master, its own transactions would reach the other
     * servers. The old master lacks them, so a switch could not be undone. MariaDB passes on only
     * those that come after the last replicated transaction. */
    bool spreads = t->flavour == FLAVOUR_MYSQL && !gtid_set_is_empty(own), newest;
    struct gtid gtid;
    for (size_t at = 0;
         t->flavour == FLAVOUR_MARIADB && gtid_set_next(t->has, &at, &gtid, &newest);) {
        spreads = spreads || (newest && gtid_set_contains(own, &gtid));
    }
    bool may_accept = !spreads || purpose == FOR_PROMOTE;
    if (cut) {
        object_that(against, "it has transactions that were cut from an old master");
    } else if (spreads || !is_accepted(r, own)) {
        rank += RANK_OWN;
        if (!may_accept || !r->cli->accept_own) {
            object_that(against, "it has transactions of its own (");
            gtid_lacking_print(own, r->work.held, NAMED_MAX, against);
            buf_printf(
                against, "): holdfast source check %s lists them%s", t->name,
                !may_accept ? ""
                : spreads
                    ? ". With --accept-own every server gets them"
                    : ". If they are harmless, such as the load of a dump, give --accept-own");
        }
    }
    if (r->cli->best) {
        run_say(r, "  %s lacks %" PRIu64 " transactions%s", t->name, d.n_lacking,
                gtid_set_equal(own, d.errant)
                    ? ""
                    : ", and has read more from the master than the cluster");
    }
    difference_free(&d);
    return rank;
}

static int64_t check_candidate(struct run *r, struct target *t, enum purpose purpose)
{
    LOCAL_BUF(against, RUN_TEXT_MAX);
    /* Read the cluster's GTIDs after the server's. Otherwise the server would seem to be ahead. */
    if (!run_look_at_status(r)) {
        return 0;
    }
    if (!strcmp(t->name, run_status(r, "source")) || (server_is_source(r, t) && !t->channels)) {
        return run_fail(r, "%s is the master already", t->name);
    }
    if (server_is_source(r, t) && !strcmp(run_status(r, "source_phase"), "streaming")) {
        object_that(&against, "it has the same server_id as the master");
    }
    if (t->channels > 1 || t->delay || t->filters) {
        object_that(&against, "it replicates %s",
                    t->channels > 1 ? "over several channels"
                    : t->delay      ? "with a delay"
                                    : "with filters");
    }
    if (t->apply_failed || (purpose != FOR_PROMOTE && !t->running)) {
        object_that(&against, "it does not replicate%s%s", t->stop_error[0] ? ": " : "",
                    t->stop_error);
    }
    size_t row;
    if (run_find_change(r, t->server_id, &row) && rows_cell(&r->changes, row, "Tables")[0]) {
        object_that(
            &against,
            "it was rewound, and is not known to equal the master (holdfast source rejoin %s)",
            t->name);
    } else if (t->flavour == FLAVOUR_MYSQL
                   ? value_is_yes(server_value(r, t, "SELECT @@GLOBAL.offline_mode"))
                   : !strcmp(server_value(r, t, "SELECT @@GLOBAL.max_user_connections"), "-1")) {
        object_that(&against, "it is closed to clients (holdfast source rejoin %s)", t->name);
    }
    if (purpose == FOR_SWITCH && !t->plugin) {
        object_that(&against, "it lacks the semi-sync plugin (holdfast source prepare %s)",
                    t->name);
    }
    server_has_no_waiting_commits(r, t);
    int64_t rank = check_transactions(r, t, purpose, &against);
    check_privileges(r, t, purpose, &against);
    check_binlog(r, t, &against);
    check_cluster_account(r, t, &against);
    server_find_node(r, t);
    if (against.len) {
        run_fail(r, "%s cannot become the master: %s", t->name, buf_cstr(&against));
    }
    return rank;
}

bool candidate_check_master(struct run *r, struct target *t)
{
    LOCAL_BUF(against, RUN_TEXT_MAX);
    check_privileges(r, t, FOR_SWITCH, &against);
    if (!server_is_source(r, t)) {
        object_that(&against,
                    "from this machine, its address leads to another server than from the nodes");
    }
    if (t->read_only || t->channels) {
        object_that(&against, t->read_only ? "it is read-only" : "it is itself a replica");
    }
    server_ask(r, t,
               "SELECT ID, TIME, LEFT(INFO, 60) AS Info FROM information_schema.PROCESSLIST "
               "WHERE INFO IS NOT NULL AND TIME >= %d ORDER BY TIME DESC LIMIT 3",
               LONG_STATEMENT_S);
    for (size_t i = 0; i < r->rows.nrows; i++) {
        object_that(&against, "a statement has been running for %s s (id %s: %s)",
                    rows_cell(&r->rows, i, "TIME"), rows_cell(&r->rows, i, "ID"),
                    rows_cell(&r->rows, i, "Info"));
    }
    if (against.len) {
        run_fail(r, "%s cannot hand over now: %s", t->name, buf_cstr(&against));
    }
    const char *users =
        t->flavour == FLAVOUR_MYSQL
            ? ""
            : server_value(
                  r, t,
                  "SELECT GROUP_CONCAT(DISTINCT p.USER) FROM information_schema.PROCESSLIST p "
                  "JOIN information_schema.USER_PRIVILEGES g ON g.GRANTEE LIKE CONCAT('''', p.USER, '''@%%') "
                  "WHERE g.PRIVILEGE_TYPE = 'READ_ONLY ADMIN' AND p.COMMAND IN ('Sleep', 'Query', 'Execute') "
                  "AND p.USER <> SUBSTRING_INDEX(USER(), '@', 1)");
    if (users[0] &&
        !cli_confirm(
            r->cli,
            "Clients of %s use accounts that read_only does not stop (%s). If they connect to it again, they can write there. Continue?",
            t->name, users)) {
        run_fail(
            r,
            "clients of %s use accounts that read_only does not stop (%s), so they could write there after the switch. Revoke READ_ONLY ADMIN from them, or give --yes",
            t->name, users);
    }
    return server_find_node(r, t);
}

/* ---- the best one ---- */

struct ranking {
    enum purpose purpose;
    struct target *best;
    int64_t rank;
    struct buf *refusals;
};

static void rank_candidate(struct run *r, const char *address, void *arg)
{
    struct ranking *k = arg;
    LOCAL_TARGET(t);
    if (!strcmp(address, run_status(r, "source"))) {
        return;
    }
    server_open(r, &t, address);
    int64_t rank = check_candidate(r, &t, k->purpose);
    if (!run_ok(r)) {
        object_that(k->refusals, "%s", r->error);
        run_recover(r, "left out");
        return;
    }
    if (!k->best->conn || rank < k->rank) {
        struct target worse = *k->best;
        *k->best = t;
        k->rank = rank;
        t = worse;
    }
}

bool candidate_choose(struct run *r, struct target *t, bool planned)
{
    LOCAL_BUF(refusals, RUN_TEXT_MAX);
    struct ranking k = {
        .purpose = planned ? FOR_SWITCH : FOR_PROMOTE, .best = t, .refusals = &refusals};
    if (!r->cli->best) {
        server_open(r, t, r->cli->words[0]);
        check_candidate(r, t, k.purpose);
        return run_ok(r);
    }
    run_say(r, "Compare the candidates:");
    candidate_each(r, 0, rank_candidate, &k);
    if (!t->conn) {
        run_fail(
            r, "there is no candidate: %s",
            refusals.len
                ? buf_cstr(&refusals)
                : "name the replicas after --best, or beforehand with holdfast source prepare HOST...");
    }
    return run_ok(r);
}

/* ---- holdfast source prepare ---- */

static void prepare_check(struct run *r, const char *address, void *arg)
{
    struct work *w = &r->work;
    (void)arg;
    if (w->n == TARGETS_MAX) {
        run_fail(r, "more than %d servers", TARGETS_MAX);
        return;
    }
    struct target *t = &w->targets[w->n++];
    if (server_open(r, t, address) && server_is_source(r, t) && !t->channels) {
        target_close(&w->targets[--w->n]); /* the master is in the list already */
    } else {
        check_candidate(r, t, FOR_PREPARE);
    }
}

/* Makes sure that the server will start read-only. On MySQL 8 and later a statement arranges that.
 * MariaDB shows whether read_only comes from its configuration, unless somebody has set the
 * variable since. In all other cases, asks the operator. */
static void prepare_confirm_start(struct run *r, struct target *t)
{
    if (t->persists ||
        (t->flavour == FLAVOUR_MARIADB && t->read_only &&
         server_value(
             r, t,
             "SELECT 1 FROM information_schema.SYSTEM_VARIABLES WHERE VARIABLE_NAME = 'READ_ONLY' AND GLOBAL_VALUE_ORIGIN <> 'SQL'")
             [0])) {
        return;
    }
    if (run_ok(r) &&
        !cli_confirm(r->cli, "Does the configuration file of %s have read_only = ON?", t->name)) {
        run_fail(
            r,
            "%s has to start read-only, or it could take writes beside a new master. Put read_only = ON into the configuration file of every server, also the master's; no restart is needed. Then confirm it with --yes",
            t->name);
    }
}

static void prepare_remember_own(struct run *r)
{
    LOCAL_BUF(text, RUN_TEXT_MAX);
    LOCAL_GTIDS(all) = gtid_set_new(gtid_set_flavour(r->work.held));
    for (size_t i = 1; i < r->work.n && run_ok(r); i++) {
        LOCAL_GTIDS(own) = own_transactions(r, &r->work.targets[i]);
        (void)gtid_set_union(all, own);
    }
    gtid_set_print(all, &text);
    run_set(r, "candidates_own", buf_cstr(&text));
}

static void prepare_servers(struct run *r)
{
    struct work *w = &r->work;
    bool automatic = r->cli->automatic || value_is_yes(run_setting(r, "start_read_only"));
    LOCAL_BUF(list, RUN_TEXT_MAX);
    LOCAL_BUF(against, RUN_TEXT_MAX);
    if (automatic && !value_is_yes(run_status(r, "failover_account"))) {
        run_fail(
            r,
            "the nodes need an account on the servers: set user and password_file in the section [failover] of each node, and restart one node after the other");
    }
    if (automatic && (!value_is_yes(run_setting(r, "protect")) ||
                      strcmp(run_setting(r, "give_up_after"), "0") != 0)) {
        run_fail(
            r,
            "the master has to wait for ACKs without a time limit. Run first: holdfast source protect %s",
            run_status(r, "source"));
    }
    w->n = 1;
    server_open(r, &w->targets[0], run_status(r, "source"));
    check_privileges(r, &w->targets[0], FOR_PREPARE, &against);
    if (against.len) {
        run_fail(r, "%s: %s", w->targets[0].name, buf_cstr(&against));
    }
    candidate_each(r, 0, prepare_check, NULL);
    for (size_t i = 0; i < w->n; i++) {
        buf_printf(&list, "%s%s", i ? "," : "", w->targets[i].name);
        if (automatic) {
            prepare_confirm_start(r, &w->targets[i]);
        }
    }
    if (list.len > UINT8_MAX) {
        run_fail(r, "the addresses have more than %d characters together; name fewer servers",
                 UINT8_MAX);
    }
    prepare_remember_own(r);
    run_set(r, "candidates", buf_cstr(&list));
    /* Set start_read_only before the servers are configured to start read-only. Without this
     * setting the leader would not make a restarted master writable again. */
    if (automatic) {
        run_set(r, "start_read_only", "on");
    }
    for (size_t i = 0; i < w->n && run_ok(r); i++) {
        server_install_plugin(r, &w->targets[i]);
        if (automatic) {
            server_start_read_only(r, &w->targets[i]);
        }
    }
    if (r->cli->automatic) {
        run_set(r, "failover", "auto");
    }
    run_done(r, "These servers can be the master: %s.%s", buf_cstr(&list),
             r->cli->dry_run     ? " Nothing was changed."
             : r->cli->automatic ? "\nfailover=auto is on. To rehearse it: holdfast source drill"
                                 : "");
}

/* Fails if a candidate other than the master is writable. For example, an old master that starts
 * writable takes commits that no other server gets. */
static void inspect_read_only(struct run *r, const char *address, void *arg)
{
    LOCAL_TARGET(t);
    (void)arg;
    if (!server_open(r, &t, address)) {
        run_recover(r, NULL);
    } else if (!t.read_only && run_look(r) && !run_is_changing(r) && !server_is_source(r, &t)) {
        run_fail(
            r,
            "%s is writable beside the master. Keep clients away from it, and see holdfast source check %s",
            t.name, t.name);
    }
}

/* `source prepare` without arguments: checks the candidates, and changes nothing. With
 * failover=auto the leader runs this periodically, and shows the error in its status. */
static void inspect_candidates(struct run *r)
{
    LOCAL_TARGET(best);
    LOCAL_TARGET(master);
    r->cli->best = true;
    candidate_each(r, 0, inspect_read_only, NULL);
    candidate_choose(r, &best, false);
    if (!strcmp(rows_cell(&r->changes, 0, "Kind"), "auto") &&
        server_open(r, &master, run_status(r, "source"))) {
        const char *event = server_value(
            r, &master,
            "SELECT CONCAT(EVENT_SCHEMA, '.', EVENT_NAME) FROM information_schema.EVENTS WHERE "
            "STATUS LIKE '%%SIDE_DISABLED' OR (STATUS = 'ENABLED' AND @@event_scheduler = 'OFF')");
        if (event[0]) {
            run_fail(
                r,
                "the event %s has not run since the failover. Enable it and event_scheduler on %s, or disable it there",
                event, master.name);
        }
    }
    run_done(r, "%s is the best candidate.", best.name);
}

int cmd_source_prepare(struct cli *cli)
{
    if (cli->automatic && !cli->nwords) {
        return report_usage("source prepare --auto: name the replicas that may take over");
    }
    return run_command(cli, true, cli->nwords ? prepare_servers : inspect_candidates);
}

/* ---- holdfast source drill ---- */

static void drill_on_leader(struct run *r)
{
    struct errmsg em = {"no node answers"};
    if (!r->cli->dry_run &&
        !cli_confirm(
            r->cli,
            "A drill really changes the master, and clients cannot write for a moment. Continue?")) {
        run_fail(
            r,
            "nothing was changed. A drill really changes the master: confirm it with --yes, or only check with --dry-run");
    } else if (cli_try(r->cli, r->cli->dry_run ? "START DRILL DRY RUN" : "START DRILL", &r->rows,
                       &em)) {
        run_fail(r, "%s", em.text);
    }
    struct patience p = run_patience(r, DRILL_S);
    LOCAL_STR(term) = mem_str(run_status(r, "term"));
    run_say(r, "Node %s runs the drill. Each statement is in its log.", run_status(r, "node_id"));
    while (run_look_at_status(r) && !strcmp(run_status(r, "drill"), "running")) {
        run_wait(r, &p, "the drill is running");
    }
    if (strcmp(term, run_status(r, "term")) != 0) {
        run_fail(
            r,
            "the leader has changed meanwhile; holdfast source changes shows what became of the drill");
    } else if (strncmp(run_status(r, "drill"), "passed", strlen("passed")) != 0) {
        run_fail(r, "the drill has failed: %s", run_status(r, "drill_result"));
    }
    run_done(r, "The drill has passed: %s", run_status(r, "drill_result"));
}

int cmd_source_drill(struct cli *cli)
{
    return run_command(cli, false, drill_on_leader);
}
