/* failover_account.c: creates the account with which the nodes check and change the database
 * servers, and gives it to the cluster. `holdfast source manage` and `holdfast source account` do
 * that.
 *
 * An account is never altered. A new password, a missing privilege and a node in a new network all
 * lead to a new account under another name. So the cluster has a working account at every moment.
 *
 * Happy path: create the new account on the source. Wait until each candidate has replicated it.
 * Give it to the cluster, whose leader first tries the login. Drop the old account.
 *
 * Failure modes: until the cluster has the new account, an error or a signal drops it again. After
 * SIGKILL it stays on the servers, and its password is unknown; the next run names it. */
#include "tools/common/mysqld/failover_account.h"

#include "protocol/base/mem.h"
#include "protocol/binlog/probe.h"
#include "tools/common/mysqld/cluster_account.h"
#include "tools/common/mysqld/privileges.h"
#include "tools/common/mysqld/probe_account.h"
#include "tools/common/mysqld/read_only.h"
#include "tools/common/procedure/known_servers.h"
#include "tools/common/procedure/revert.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* clang-format off */
#define MSG_CANDIDATES_NEED_ACCOUNT \
    "%s\n" \
    "Every candidate must receive the new failover account, or the cluster could no longer log in there. If one is permanently lost: holdfast replica remove HOST"
/* clang-format on */

enum {
    ARRIVAL_S = 60,             /* timeout for a candidate to replicate the new account */
    ER_NONEXISTING_GRANT = 1141 /* the answer to SHOW GRANTS for an unknown account */
};

/* The servers on which the account has to work. */
struct account_servers {
    struct server source, *replicas; /* with room for SERVERS_MAX */
    size_t n;
    struct buf unreachable; /* the errors of those that could not be opened */
};

char *failover_account_name(struct run *r, unsigned long n)
{
    LOCAL_STR(first) = mem_printf("holdfast_failover_%.8s", run_status(r, STATUS_cluster_id));
    return n < 2 ? mem_str(first) : mem_printf("%s_%lu", first, n);
}

/* Only such an account may be replaced and dropped. */
static bool is_made_by_holdfast(struct run *r, const char *user)
{
    const char *last = strrchr(user, '_');
    LOCAL_STR(first) = failover_account_name(r, 1);
    LOCAL_STR(later) = failover_account_name(r, last ? strtoul(last + 1, NULL, 10) : 1);
    return !strcmp(user, first) || !strcmp(user, later);
}

static const char *operator_user(const struct run *r)
{
    return r->options.user ? r->options.user : "root";
}

static char *account_name(const char *user, const char *host)
{
    LOCAL_BUF(name, RUN_TEXT_MAX);
    sql_literal(&name, "", user);
    sql_literal(&name, "@", host);
    return mem_str(buf_cstr(&name));
}

static char *cluster_user_literal(struct run *r)
{
    LOCAL_BUF(literal, RUN_TEXT_MAX);
    run_sql(r, "SHOW REPLICA STATUS");
    sql_literal(&literal, "", run_either(r, &r->rows, "Source_User", "Master_User"));
    return mem_str(buf_cstr(&literal));
}

/* The nodes' networks, and the hosts of the cluster's own account: only those show from where a
 * node behind NAT connects. "%" is taken only if nothing else is known. */
static void account_find_hosts(struct run *r, struct server *s, struct account_hosts *hosts)
{
    struct account_hosts of_members = {.n = 0};
    cluster_account_find_hosts(r, s, &of_members);
    for (size_t i = 0; i < of_members.n; i++) {
        if (strcmp(of_members.patterns[i], "%") != 0) {
            cluster_account_add_host(r, hosts, of_members.patterns[i]);
        }
    }
    LOCAL_STR(user) = cluster_user_literal(r);
    server_ask(r, s, "SELECT Host FROM mysql.user WHERE User = %s AND Host <> '%%'", user);
    for (size_t i = 0; run_ok(r) && i < r->rows.nrows; i++) {
        cluster_account_add_host(r, hosts, run_cell(r, i, "Host"));
    }
    if (!hosts->n) {
        cluster_account_add_host(r, hosts, "%");
    }
}

/* ---- what an account lacks ---- */

/* `r->rows` has the answer to SHOW GRANTS. */
static void put_missing_privileges(struct run *r, const struct server *version, const char *name,
                                   struct buf *faults)
{
    LOCAL_BUF(lines, RUN_TEXT_MAX);
    privileges_put_missing(version, &r->rows, NEEDED_BY_LEADER, &lines);
    LOCAL_STR(missing) = mem_str(buf_cstr(&lines));
    for (char *rest = missing, *line; run_ok(r) && (line = strsep(&rest, "\n"))[0];) {
        buf_printf(faults, "%sthe account %s is missing %s there", faults->len ? "; " : "", name,
                   line);
    }
}

/* For an account that Holdfast has made. It needs the privileges of the server `version`. */
static void put_faults_of(struct run *r, struct server *s, const struct server *version,
                          const char *user, const struct account_hosts *hosts, struct buf *faults)
{
    for (size_t i = 0; i < hosts->n && run_ok(r) && !faults->len; i++) {
        LOCAL_STR(name) = account_name(user, hosts->patterns[i]);
        struct attempt attempt = run_attempt(r);
        if (server_ask(r, s, "SHOW GRANTS FOR %s", name)) {
            put_missing_privileges(r, version, name, faults);
        } else if (r->failure.number == ER_NONEXISTING_GRANT) {
            run_recover(r, attempt, NULL);
            buf_printf(faults, "the account %s is missing there", name);
        }
    }
}

/* The DBA's account may have roles, or host names. Only a login with it shows what it may do. */
bool failover_account_put_faults(struct run *r, struct server *s, struct buf *faults)
{
    LOCAL_STR(user) = mem_str(run_status(r, STATUS_failover_user));
    struct account_hosts hosts = {.n = 0};
    if (is_made_by_holdfast(r, user)) {
        account_find_hosts(r, s, &hosts);
        put_faults_of(r, s, s, user, &hosts, faults);
    } else if (!strcmp(user, operator_user(r)) && server_ask(r, s, "SHOW GRANTS")) {
        put_missing_privileges(r, s, user, faults);
    }
    return run_ok(r);
}

/* ---- the servers ---- */

static void servers_add(struct run *r, const char *address, void *arg)
{
    struct account_servers *all = arg;
    if (all->n == SERVERS_MAX) {
        run_fail(r, ERROR_limit_exceeded, "more than %d servers", SERVERS_MAX);
    }
    if (!run_ok(r)) {
        return;
    }
    struct server *s = &all->replicas[all->n];
    struct attempt attempt = run_attempt(r);
    bool is_new = server_open(r, s, address) && !server_is_source(r, s);
    for (size_t i = 0; i < all->n; i++) {
        is_new = is_new && all->replicas[i].server_id != s->server_id;
    }
    if (!run_ok(r)) {
        buf_printf(&all->unreachable, "%s%s", all->unreachable.len ? "\n" : "", r->failure.text);
        run_recover(r, attempt, NULL);
    }
    if (is_new) {
        all->n++;
    } else {
        server_close(s);
    }
}

static void servers_open(struct run *r, struct server_list named, struct account_servers *all)
{
    if (server_open(r, &all->source, run_status(r, STATUS_source)) &&
        !server_is_source(r, &all->source)) {
        run_fail(r, ERROR_other_server,
                 "from this machine, %s leads to a different server than from the nodes",
                 all->source.name);
    }
    for (size_t i = 0; i < named.n; i++) {
        servers_add(r, named.addresses[i], all);
    }
    for (size_t i = 0; i < known_servers_count(r); i++) {
        if (r->servers[i].candidate && !known_server_is_source(r, &r->servers[i])) {
            servers_add(r, r->servers[i].address, all);
        }
    }
}

static void servers_close(struct account_servers *all)
{
    server_close(&all->source);
    for (size_t i = 0; i < all->n; i++) {
        server_close(&all->replicas[i]);
    }
    mem_free(all->replicas);
    buf_free(&all->unreachable);
}

#define LOCAL_SERVERS(name) \
    __attribute__((cleanup(servers_close))) struct account_servers name = { \
        .replicas = mem_array(SERVERS_MAX, sizeof(struct server)), \
        .unreachable.max = RUN_TEXT_MAX}

/* Appends the first server on which the account lacks something, and what that is. */
static void servers_put_faults(struct run *r, struct account_servers *all, struct buf *faults)
{
    for (size_t i = 0; i <= all->n && !faults->len; i++) {
        struct server *s = i ? &all->replicas[i - 1] : &all->source;
        LOCAL_BUF(text, RUN_TEXT_MAX);
        if (failover_account_put_faults(r, s, &text) && text.len) {
            buf_printf(faults, "%s: %s", s->name, buf_cstr(&text));
        }
    }
}

/* ---- a new account ---- */

static char *account_choose_user(struct run *r, struct server *source, const char *old)
{
    for (unsigned n = 1;; n++) {
        char *user = failover_account_name(r, n);
        bool is_old = !strcmp(user, old);
        if (!is_old &&
            !server_value(r, source, "SELECT 1 FROM mysql.user WHERE User = '%s'", user)[0]) {
            return user;
        }
        if (!is_old) {
            report_warn("%s has an account %s that this cluster does not use. If nothing else uses "
                        "it, drop it",
                        source->name, user);
        }
        mem_free(user);
    }
}

/* `grants`: what the account has on `s` already; NULL: nothing. */
static void account_grant(struct run *r, struct server *s, const char *name,
                          const struct result *grants)
{
    LOCAL_BUF(lines, RUN_TEXT_MAX);
    privileges_put_missing(s, grants, NEEDED_BY_LEADER, &lines);
    LOCAL_STR(missing) = mem_str(buf_cstr(&lines));
    for (char *rest = missing, *line; run_ok(r) && (line = strsep(&rest, "\n"))[0];) {
        if (!server_change(r, s, "GRANT %s TO %s", line, name) && r->failure.number) {
            run_explain(r, "The account %s needs these privileges itself, WITH GRANT OPTION.",
                        operator_user(r));
        }
    }
}

/* Returns the options for CREATE USER. The new failover account requires TLS if the previous
 * one did, or if the account with which the cluster reads the binlog does. */
static char *account_options(struct run *r, struct server *s, const char *old)
{
    LOCAL_STR(cluster_user) = cluster_user_literal(r);
    LOCAL_BUF(old_user, RUN_TEXT_MAX);
    sql_literal(&old_user, "", old);
    const char *tls = server_value(
        r, s,
        "SELECT IF(ssl_type = 'ANY', ' REQUIRE SSL', ' REQUIRE X509') AS r FROM mysql.user "
        "WHERE User IN (%s, %s) AND User <> '' AND ssl_type <> '' ORDER BY r DESC",
        cluster_user, buf_cstr(&old_user));
    return mem_str(tls);
}

static void account_await(struct run *r, struct server *s, const struct server *source,
                          const char *user, const struct account_hosts *hosts)
{
    struct waiting w = run_begin_wait(r, ARRIVAL_S);
    LOCAL_BUF(faults, RUN_TEXT_MAX);
    do {
        buf_reset(&faults);
        put_faults_of(r, s, dialect_is_older(&source->dialect, &s->dialect) ? source : s, user,
                      hosts, &faults);
    } while (faults.len && run_wait(r, &w, "%s has not replicated the new account", s->name));
}

/* A replica with a newer version needs privileges that the source does not know. They are granted
 * without the binlog, where they would be errant transactions. */
static void account_complete_on_newer(struct run *r, struct server *s, const char *user,
                                      const struct account_hosts *hosts)
{
    LOCAL_BUF(faults, RUN_TEXT_MAX);
    put_faults_of(r, s, s, user, hosts, &faults);
    if (!faults.len || !server_change(r, s, "SET SESSION sql_log_bin = OFF")) {
        return;
    }
    read_only_admit_administrators(r, s);
    for (size_t i = 0; i < hosts->n; i++) {
        LOCAL_STR(name) = account_name(user, hosts->patterns[i]);
        server_ask(r, s, "SHOW GRANTS FOR %s", name);
        account_grant(r, s, name, &r->rows);
    }
    struct cleanup cleanup = run_cleanup_begin(r);
    read_only_stop_administrators(r, s);
    run_cleanup_end(r, &cleanup);
}

static bool account_store(struct run *r, const char *user, const char *password)
{
    LOCAL_SECRET(sql, RUN_TEXT_MAX);
    sql_literal(&sql, "ALTER FAILOVER ACCOUNT ", user);
    LOCAL_STR(shown) = mem_printf("%s IDENTIFIED BY '...'", buf_cstr(&sql));
    sql_literal(&sql, " IDENTIFIED BY ", password);
    run_change_secret(r, buf_cstr(&sql), shown);
    if (r->may_have_run) { /* the cluster may be using the new account, so it must stay */
        revert_forget(r);
    }
    return run_ok(r);
}

/* A source change that began with the old account may have to log in again. */
static void account_drop_old(struct run *r, struct server *source, const char *old)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    LOCAL_BUF(user, RUN_TEXT_MAX);
    if (!run_ok(r) || !is_made_by_holdfast(r, old)) {
        return;
    }
    sql_literal(&user, "", old);
    char probe_user[PROBE_NAME_SIZE];
    probe_account_name(old, probe_user);
    server_ask(r, source,
               "SELECT User, Host FROM mysql.user WHERE User IN (%s, '%s') ORDER BY User",
               buf_cstr(&user), probe_user);
    for (size_t i = 0; i < r->rows.nrows; i++) {
        LOCAL_STR(name) = account_name(run_cell(r, i, "User"), run_cell(r, i, "Host"));
        buf_printf(&sql, "%s%s", i ? ", " : "DROP USER IF EXISTS ", name);
    }
    if (run_read_changes(r) && run_read_status(r) &&
        (changes_unfinished(run_changes(r)) || !server_is_source(r, source))) {
        run_fail(r, ERROR_source_changing, "a source change has begun");
    }
    if (sql.len) {
        server_change(r, source, "%s", buf_cstr(&sql));
    }
    run_explain(r, "The cluster has the new account. Drop the account %s on the source.", old);
}

static void account_replace(struct run *r, struct account_servers *all, const char *old)
{
    struct server *source = &all->source;
    struct account_hosts hosts = {.n = 0};
    char password[64] = "";
    /* A server that comes back may need the leader before it replicates again. */
    if (old[0] && all->unreachable.len) {
        run_fail(r, ERROR_account_not_replicated, MSG_CANDIDATES_NEED_ACCOUNT,
                 buf_cstr(&all->unreachable));
    }
    account_find_hosts(r, source, &hosts);
    LOCAL_STR(user) = account_choose_user(r, source, old);
    LOCAL_STR(options) = account_options(r, source, old);
    cluster_account_check_commits_return(r, source);
    if (password_make(password)) {
        run_fail(r, ERROR_system_error,
                 "cannot generate a password: no random numbers are available");
    }
    run_hold_signals();
    revert_begin(r);
    run_say(r, "Create a failover account:");
    for (size_t i = 0; i < hosts.n; i++) {
        LOCAL_STR(name) = account_name(user, hosts.patterns[i]);
        cluster_account_create_user(r, source, "CREATE USER", name, password, options);
        account_grant(r, source, name, NULL);
        probe_account_create(r, source, user, hosts.patterns[i], password, options);
    }
    for (size_t i = 0; i < all->n && !r->options.dry_run; i++) {
        account_await(r, &all->replicas[i], source, user, &hosts);
        account_complete_on_newer(r, &all->replicas[i], user, &hosts);
    }
    account_store(r, user, password);
    explicit_bzero(password, sizeof password);
    revert_if_failed(r);
    account_drop_old(r, source, old);
}

/* ---- the procedures ---- */

/* The leader's checks must not take the operator's account for an application's. */
static void account_list_operator(struct run *r, const struct server *source)
{
    const char *user = operator_user(r), *listed = run_setting(r, "administrators");
    LOCAL_STR(all) = mem_printf(",%s,", listed);
    LOCAL_STR(item) = mem_printf(",%s,", user);
    LOCAL_STR(longer) = mem_printf("%s%s%s", listed, listed[0] ? "," : "", user);
    if (!source->dialect.has_set_persist && !strstr(all, item)) {
        run_set(r, "administrators", longer);
    }
}

bool failover_account_provide(struct run *r, struct server_list named, bool renew)
{
    LOCAL_SERVERS(all);
    LOCAL_STR(old) = mem_str(run_status(r, STATUS_failover_user));
    LOCAL_BUF(faults, RUN_TEXT_MAX);
    run_check_no_change(r);
    servers_open(r, named, &all);
    account_list_operator(r, &all.source);
    if (is_made_by_holdfast(r, old) && !renew) {
        servers_put_faults(r, &all, &faults);
    }
    if (faults.len) {
        run_say(r, "%s.", buf_cstr(&faults));
    }
    if (!old[0] || renew || faults.len) {
        account_replace(r, &all, old);
    } else if (run_ok(r) && !run_try(r, "CHECK FAILOVER ACCOUNT")) {
        run_fail(
            r, ERROR_failover_account_unusable,
            "the leader cannot log in to the source with its failover account: %s\nCorrect the account %s, or replace it: holdfast source account --renew",
            r->node->error, old);
    } else {
        probe_account_provide(r, &all.source, old, false);
    }
    return run_ok(r);
}

static void account_take_existing(struct run *r)
{
    LOCAL_SERVERS(all);
    LOCAL_STR(old) = mem_str(run_status(r, STATUS_failover_user));
    LOCAL_BUF(faults, RUN_TEXT_MAX);
    run_check_no_change(r);
    servers_open(r, (struct server_list){.n = 0}, &all);
    if (all.unreachable.len) {
        run_fail(r, ERROR_server_unreachable, "%s", buf_cstr(&all.unreachable));
    }
    for (size_t i = 0; i <= all.n && run_ok(r); i++) {
        struct server *s = i ? &all.replicas[i - 1] : &all.source;
        server_ask(r, s, "SHOW GRANTS");
        put_missing_privileges(r, s, operator_user(r), &faults);
        if (faults.len) {
            run_fail(r, ERROR_missing_privilege, "%s: %s", s->name, buf_cstr(&faults));
        }
    }
    if (account_store(r, operator_user(r), r->password) && is_made_by_holdfast(r, old) &&
        strcmp(old, operator_user(r)) != 0) {
        run_say(r, "The cluster no longer uses the account %s. Drop it on the source.", old);
    }
    probe_account_provide(r, &all.source, operator_user(r), true);
}

void failover_account_say_left(struct run *r)
{
    /* not run_status: a release must not fail for lack of this remark */
    const char *user = rows_find(&r->status, "", STATUS_NAMES[STATUS_failover_user]);
    if (user && user[0]) {
        run_say(
            r,
            "The account %s stays on the servers, and the cluster keeps its password. To remove it: holdfast source account --remove",
            user);
    }
}

static void account_remove(struct run *r)
{
    run_connect(r);
    run_read_status(r);
    const char *old = run_status(r, STATUS_failover_user);
    if (old[0] && run_change(r, "DROP FAILOVER ACCOUNT") && !r->options.dry_run) {
        run_done(r,
                 "The nodes no longer log in as %s. The account is still on the servers: drop it "
                 "on the source, unless something else uses it.",
                 old);
    } else if (!old[0]) {
        run_done(r, "The cluster has no failover account.");
    }
}

void set_failover_account(struct run *r, const struct account_options *options)
{
    if (options->remove) {
        account_remove(r);
    } else if (server_prepare_login(r, (struct server_list){.n = 0}) && run_read_cluster(r)) {
        if (options->existing) {
            account_take_existing(r);
        } else {
            failover_account_provide(r, (struct server_list){.n = 0}, options->renew);
        }
    }
    run_read_status(r);
    const char *user = run_status(r, STATUS_failover_user);
    json_str(&r->json, "account", user[0] ? user : NULL);
    if (!options->remove && !r->options.dry_run) {
        run_done(r, "The nodes log in to the servers as %s.", user);
    }
}
