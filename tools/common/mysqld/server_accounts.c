/* server_accounts.c: creates, checks and drops the accounts of one server; see server_accounts.h.
 *
 * An account is never altered. A new password, a missing privilege and a new node all lead to new
 * accounts under other names. So the cluster has a working login at every moment.
 *
 * Happy path: create the accounts without the binlog. Let every node try them. Store them in the
 * cluster. When every voter has logged in with what it has stored, drop the old accounts, and end
 * their sessions.
 *
 * Failure modes: until the cluster has the new accounts, an error drops them again. Whatever a
 * killed run leaves behind is dropped by the next one. */
#include "tools/common/mysqld/server_accounts.h"

#include "protocol/base/mem.h"
#include "protocol/base/word_list.h"
#include "protocol/binlog/probe.h"
#include "tools/common/mysqld/account_hosts.h"
#include "tools/common/mysqld/privileges.h"
#include "tools/common/mysqld/probe_account.h"
#include "tools/common/mysqld/read_only.h"
#include "tools/common/procedure/known_servers.h"
#include "protocol/policy/grants.h"
#include "protocol/policy/setting_checks.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

constexpr int LOCK_WAIT_S = 5;
constexpr int PROOF_S = 5;    /* for every voter to apply the new credential, and log in with it */
constexpr int SESSIONS_S = 2; /* for the nodes to close their sessions of the old accounts */
constexpr int ER_NONEXISTING_GRANT = 1141;
constexpr int ER_LOCK_WAIT_TIMEOUT = 1205;

/* The accounts that a server is to have. */
struct account_set {
    char users[OWN_ACCOUNTS][OWN_USER_SIZE]; /* "": it needs no such account */
    char passwords[OWN_ACCOUNTS][PASSWORD_SIZE];
    char identified[OWN_ACCOUNTS][PASSWORD_SIZE + 128]; /* the clause of CREATE USER */
    bool is_limited;
    bool may_release; /* MySQL: the operator has let the replication account disable semi-sync */
    char tls_option[8];
};

static char *account_literal(const char *user, const char *host)
{
    LOCAL_BUF(name, RUN_TEXT_MAX);
    sql_literal(&name, "", user);
    sql_literal(&name, "@", host);
    return mem_str(buf_cstr(&name));
}

char *server_accounts_failover_name(struct run *r)
{
    return mem_printf(OWN_FAILOVER_PREFIX "%.8s", run_status(r, STATUS_cluster_id));
}

static bool cluster_uses_own(struct run *r, enum own_account which)
{
    LOCAL_STR(user) = which == OWN_REPLICATION ? credential_configured_user(r)
                                               : mem_str(run_status(r, STATUS_failover_user));
    return own_account_meant_by(user) == which;
}

/* ---- changes outside the binlog ---- */

/* The claim keeps a promotion from opening the server while this run has lowered read_only, and
 * would raise it again. */
static bool local_changes_begin(struct run *r, struct server *s)
{
    if (!s->lock_wait_s) {
        server_limit_lock_waits(r, s, LOCK_WAIT_S);
    }
    server_claim(r, s, false);
    server_change(r, s, "SET SESSION sql_log_bin = OFF");
    return read_only_admit_administrators(r, s);
}

static void local_changes_end(struct run *r, struct server *s, bool was_logging)
{
    struct cleanup cleanup = run_cleanup_begin(r);
    if (was_logging) {
        server_change(r, s, "SET SESSION sql_log_bin = ON");
    }
    if (!r->options.dry_run) {
        read_only_stop_administrators(r, s);
        server_release(r, s);
    }
    run_cleanup_end(r, &cleanup);
}

static bool session_is_logging(struct run *r, struct server *s)
{
    return value_is_yes(server_value(r, s, "SELECT @@SESSION.sql_log_bin"));
}

/* ---- creating ---- */

static void account_grant_failover(struct run *r, struct server *s, const char *name,
                                   bool is_limited)
{
    LOCAL_BUF(lines, RUN_TEXT_MAX);
    privileges_put_missing(s, nullptr, is_limited ? NEEDED_TO_WATCH : NEEDED_BY_LEADER, &lines);
    LOCAL_STR(missing) = mem_str(buf_cstr(&lines));
    /* The operator's account may be able to grant only the wider privilege. */
    char *narrow = strstr(missing, "SESSION_VARIABLES_ADMIN");
    if (narrow && server_ask(r, s, "SHOW GRANTS") &&
        !privileges_have(&r->rows, "SESSION_VARIABLES_ADMIN")) {
        report_warn(
            "the nodes may set global variables on %s, because this command cannot grant SESSION_VARIABLES_ADMIN",
            s->name);
        memcpy(narrow, " SYSTEM", strlen("SESSION"));
    }
    for (char *rest = missing, *line; run_ok(r) && (line = strsep(&rest, "\n"))[0];) {
        if (!server_change(r, s, "GRANT %s TO %s", line, name) && r->failure.number) {
            run_explain(r, "The account %s needs these privileges itself, WITH GRANT OPTION.",
                        run_db_user(r));
        }
    }
}

static void account_grant_if_allowed(struct run *r, struct server *s, const char *name,
                                     const char *privilege, const char *consequence)
{
    struct attempt attempt = run_attempt(r);
    if (!server_change(r, s, "GRANT %s ON *.* TO %s", privilege, name) &&
        (r->failure.number == ER_ACCESS_DENIED || r->failure.number == ER_SPECIFIC_ACCESS_DENIED)) {
        run_recover(r, attempt, consequence);
    }
}

/* The leader must be able to log in to a source that is full, or that the gate keeps offline. */
static void account_grant_replication(struct run *r, struct server *s,
                                      const struct account_set *set, const char *name)
{
    server_change(r, s, "GRANT REPLICATION SLAVE, REPLICATION CLIENT%s ON *.* TO %s",
                  s->dialect.semi_sync_privilege, name);
    account_grant_if_allowed(
        r, s, name, s->dialect.reserve_privilege,
        "the leader cannot log in while waiting commits use up max_connections, and the gate cannot be installed");
    if (set->may_release) {
        account_grant_if_allowed(r, s, name, "SYSTEM_VARIABLES_ADMIN",
                                 "holdfast source release will need --db-user");
    }
}

static void account_create(struct run *r, struct server *s, const char *name,
                           const char *identified, const char *tls_option, const char *limits)
{
    LOCAL_SECRET(sql, RUN_TEXT_MAX);
    LOCAL_STR(options) = mem_printf("%s%s%s%s", tls_option[0] ? " REQUIRE " : "", tls_option,
                                    limits, s->dialect.password_never_expires);
    LOCAL_STR(shown) = mem_printf("CREATE USER %s IDENTIFIED BY '...'%s", name, options);
    buf_printf(&sql, "CREATE USER %s%s%s", name, identified, options);
    server_change_secret(r, s, buf_cstr(&sql), shown);
}

static void accounts_create_for(struct run *r, struct server *s, const struct account_set *set,
                                const char *host)
{
    const char *replication = set->users[OWN_REPLICATION], *failover = set->users[OWN_FAILOVER];
    if (replication[0]) {
        LOCAL_STR(name) = account_literal(replication, host);
        account_create(r, s, name, set->identified[OWN_REPLICATION], set->tls_option,
                       ACCOUNT_CONNECTIONS_OPTION);
        account_grant_replication(r, s, set, name);
    }
    if (failover[0]) {
        LOCAL_STR(name) = account_literal(failover, host);
        account_create(r, s, name, set->identified[OWN_FAILOVER], set->tls_option, "");
        account_grant_failover(r, s, name, set->is_limited);
    }
    if (failover[0] && !set->is_limited) {
        LOCAL_STR(name) = probe_account_literal(failover, host);
        struct attempt attempt = run_attempt(r);
        account_create(r, s, name, set->identified[OWN_FAILOVER], set->tls_option, "");
        probe_account_grant(r, s, name, attempt);
    }
}

static void accounts_create(struct run *r, struct server *s, const struct account_set *set,
                            const char *hosts)
{
    LOCAL_STR(list) = mem_str(hosts);
    for (char *rest = list, *host; (host = strsep(&rest, ",")) && host[0];) {
        accounts_create_for(r, s, set, host);
    }
}

/* ---- dropping ---- */

#define NO_CLUSTER "-" /* only the named accounts */

/* Some of Holdfast's accounts on a server. */
struct selection {
    const char *cluster; /* the digits in the names; "": those of any cluster; NO_CLUSTER */
    const char *kept;    /* names, each followed by a comma */
    const char *named;   /* more names that are taken, in the same form */
};

/* In this order a probe account comes after the failover account that it belongs to. */
#define OWN_ACCOUNTS_QUERY \
    "SELECT User, Host FROM mysql.user WHERE User LIKE 'holdfast%%' ORDER BY User"

/* Also takes the probe account of each name that it has taken, which it notes in `probes`. */
static bool selection_takes(const struct selection *which, const char *user, struct buf *probes)
{
    char probe[PROBE_NAME_SIZE];
    bool is_of_cluster = (own_account_has_tag(user) ||
                          (which->cluster[0] && own_account_meant_by(user) == OWN_FAILOVER)) &&
                         strstr(user, which->cluster);
    if (list_has_word(which->kept, user) || !(is_of_cluster || list_has_word(which->named, user))) {
        return list_has_word(buf_cstr(probes), user);
    }
    probe_account_name(user, probe);
    buf_printf(probes, "%s,", probe);
    return true;
}

/* Appends the selected accounts, and their names as literals. */
static void accounts_list(struct run *r, struct server *s, const struct selection *which,
                          struct buf *accounts, struct buf *users)
{
    LOCAL_BUF(probes, RUN_TEXT_MAX);
    server_ask(r, s, OWN_ACCOUNTS_QUERY);
    for (size_t i = 0; i < r->rows.nrows; i++) {
        const char *user = run_cell(r, i, "User");
        if (selection_takes(which, user, &probes)) {
            LOCAL_STR(name) = account_literal(user, run_cell(r, i, "Host"));
            buf_printf(accounts, "%s%s", accounts->len ? ", " : "", name);
            sql_literal(users, users->len ? ", " : "", user);
        }
    }
}

/* A session outlasts its account, with its privileges. The nodes close theirs in a moment. */
static void accounts_end_sessions(struct run *r, struct server *s, const char *users)
{
    if (r->options.dry_run || !users[0]) {
        return;
    }
    for (double end = clock_seconds() + SESSIONS_S;
         server_ask(r, s, "SELECT ID FROM information_schema.PROCESSLIST WHERE USER IN (%s)",
                    users) &&
         r->rows.nrows && clock_seconds() < end;) {
        clock_nap();
    }
    if (r->rows.nrows) {
        read_only_kill_listed(r, s, "session of an old account");
    }
}

static void accounts_drop(struct run *r, struct server *s, const struct selection *which)
{
    LOCAL_BUF(accounts, RUN_TEXT_MAX);
    LOCAL_BUF(users, RUN_TEXT_MAX);
    accounts_list(r, s, which, &accounts, &users);
    if (accounts.len) {
        server_change(r, s, "DROP USER IF EXISTS %s", buf_cstr(&accounts));
    }
}

/* Returns the names of the shared accounts that the cluster's settings stand for. */
static char *shared_names(struct run *r)
{
    bool has_replication = cluster_uses_own(r, OWN_REPLICATION);
    return mem_printf("%s,%s,", has_replication ? OWN_REPLICATION_USER : "",
                      cluster_uses_own(r, OWN_FAILOVER) ? run_status(r, STATUS_failover_user) : "");
}

/* Appends the accounts of `c`, and those of the other addresses that this server has. */
static void put_used_names(struct run *r, const struct server *s, const struct credential *c,
                           struct buf *names)
{
    buf_printf(names, "%s,%s,", c->users[OWN_REPLICATION], c->users[OWN_FAILOVER]);
    run_sql(r, "SHOW CREDENTIALS");
    for (size_t i = 0; i < r->rows.nrows; i++) {
        if (strtoul(rows_text(&r->rows, i, CREDENTIAL_Server_id), nullptr, 10) == s->server_id) {
            buf_printf(names, "%s,%s,", rows_text(&r->rows, i, CREDENTIAL_Replication_user),
                       rows_text(&r->rows, i, CREDENTIAL_Failover_user));
        }
    }
}

/* The nodes may also know the server under an address that still has no credential. */
static bool has_address_with_shared_account(struct run *r, const struct server *s)
{
    struct credential c;
    LOCAL_STR(record) = mem_str(known_server_find(r, s->server_id).address);
    LOCAL_STR(source) = mem_str(server_is_source(r, s) ? run_status(r, STATUS_source) : "");
    return (record[0] && credential_read(r, record, &c) && !c.exists) ||
           (source[0] && credential_read(r, source, &c) && !c.exists);
}

/* An operator may have created that account, and have given it to a replica or to another cluster.
 * The nodes' own dump ends a moment after they have got a new account. */
static bool others_read_with_shared_account(struct run *r, struct server *s,
                                            const struct credential *c)
{
    double end = clock_seconds() + (c->has_old_accounts ? SESSIONS_S : 0);
    while (server_value(
        r, s,
        "SELECT 1 FROM information_schema.PROCESSLIST WHERE USER = '" OWN_REPLICATION_USER
        "' AND COMMAND LIKE 'Binlog Dump%%'")[0]) {
        if (clock_seconds() >= end) {
            return true;
        }
        clock_nap();
    }
    return false;
}

/* Appends Holdfast's accounts on the server that the cluster does not use there. */
static void accounts_list_old(struct run *r, struct server *s, const struct credential *c,
                              const char *replaced, struct buf *accounts, struct buf *users)
{
    LOCAL_BUF(kept, RUN_TEXT_MAX);
    LOCAL_STR(cluster) = mem_printf("%.8s", run_status(r, STATUS_cluster_id));
    LOCAL_STR(shared) = shared_names(r);
    LOCAL_STR(named) = mem_printf("%s%s", shared, replaced);
    put_used_names(r, s, c, &kept);
    buf_str(&kept, has_address_with_shared_account(r, s) ? shared : "");
    buf_str(&kept, others_read_with_shared_account(r, s, c) ? OWN_REPLICATION_USER "," : "");
    accounts_list(r, s, &(struct selection){cluster, buf_cstr(&kept), named}, accounts, users);
}

/* ---- what the nodes find ---- */

struct login_report {
    char refusal[600];              /* of a member that the server has refused; "": none */
    char denied[ACCOUNT_HOST_SIZE]; /* the address that the server has seen; "": unknown */
    char unproved[600];             /* why a voter has not logged in; "": all have */
};

static bool member_is_voter(const struct result *members, const char *id)
{
    for (size_t i = 0; i < members->nrows; i++) {
        if (!strcmp(rows_text(members, i, MEMBER_Id), id)) {
            return !strcmp(rows_text(members, i, MEMBER_Role), "voter");
        }
    }
    return false;
}

/* `password` NULL: each member uses the one that it has stored. */
static void members_try_login(struct run *r, const struct server *s, const char *user,
                              const char *password, struct login_report *report)
{
    LOCAL_SECRET(sql, RUN_TEXT_MAX);
    LOCAL_RESULT(members);
    if (!user[0] || !run_ok(r) || r->options.dry_run) {
        return;
    }
    (void)node_try(r->node, "SHOW CLUSTER MEMBERS", &members);
    sql_literal(&sql, "CHECK CREDENTIAL FOR ", s->name);
    sql_literal(&sql, " USER ", user);
    if (password) {
        sql_literal(&sql, " IDENTIFIED BY ", password);
    }
    if (!run_try(r, buf_cstr(&sql))) {
        snprintf(report->unproved, sizeof report->unproved, "%.500s", r->node->error);
        return;
    }
    for (size_t i = 0; i < r->rows.nrows; i++) {
        const char *id = rows_text(&r->rows, i, TRIED_Node),
                   *error = rows_text(&r->rows, i, TRIED_Error);
        if (value_is_yes(rows_text(&r->rows, i, TRIED_Logged_in))) {
            continue;
        }
        if (!members.nrows || member_is_voter(&members, id)) {
            snprintf(report->unproved, sizeof report->unproved, "node %s: %.500s", id, error);
        }
        if (account_hosts_is_refusal(rows_text(&r->rows, i, TRIED_Code)) && !report->denied[0]) {
            snprintf(report->refusal, sizeof report->refusal, "node %s: %.500s", id, error);
            account_hosts_find_denied(error, report->denied);
        }
    }
}

static struct login_report members_try_stored(struct run *r, const struct server *s,
                                              const struct credential *c)
{
    struct login_report report = {.refusal = ""};
    for (size_t i = 0; i < OWN_ACCOUNTS; i++) {
        members_try_login(r, s, c->users[i], nullptr, &report);
    }
    return report;
}

/* ---- what is wrong ---- */

static bool account_expires(struct run *r, struct server *s, const char *name)
{
    server_ask(r, s, "SHOW GLOBAL VARIABLES LIKE 'default\\_password\\_lifetime'");
    unsigned long lifetime = strtoul(run_cell(r, 0, "Value"), nullptr, 10);
    if (s->dialect.prints_hash_in_hex) { /* a binary hash could end the text early */
        server_ask(r, s, "SET print_identified_with_as_hex = ON");
    }
    return setting_checks_password_days(server_value(r, s, "SHOW CREATE USER %s", name),
                                        lifetime) &&
           run_ok(r);
}

static bool account_has_low_limit(struct run *r, struct server *s, const char *user)
{
    LOCAL_BUF(name, RUN_TEXT_MAX);
    sql_literal(&name, "", user);
    return server_value(
        r, s,
        "SELECT 1 FROM mysql.user WHERE User = %s AND IF(max_user_connections, max_user_connections, @@GLOBAL.max_user_connections) BETWEEN 1 AND %d",
        buf_cstr(&name), ACCOUNT_CONNECTIONS_LEAST - 1)[0];
}

static void put_account_faults(struct run *r, struct server *s, const struct credential *c,
                               enum own_account which, const char *host, struct buf *faults)
{
    LOCAL_STR(name) = account_literal(c->users[which], host);
    LOCAL_BUF(missing, RUN_TEXT_MAX);
    struct attempt attempt = run_attempt(r);
    if (!server_ask(r, s, "SHOW GRANTS FOR %s", name) &&
        r->failure.number == ER_NONEXISTING_GRANT) {
        run_recover(r, attempt, nullptr);
        buf_printf(faults, "the account %s is missing there", name);
        return;
    }
    if (which == OWN_FAILOVER) {
        privileges_put_missing(s, &r->rows, c->is_limited ? NEEDED_TO_WATCH : NEEDED_BY_LEADER,
                               &missing);
    } else if (!privileges_have(&r->rows, "REPLICATION SLAVE")) {
        buf_str(&missing, "REPLICATION SLAVE ON *.*");
    } else if (!grants_allow_reserve(&r->rows, &s->dialect)) {
        buf_printf(&missing, "%s ON *.*", s->dialect.reserve_privilege);
    }
    if (missing.len && run_ok(r)) {
        buf_printf(faults, "the account %s is missing %.*s there", name,
                   (int)strcspn(buf_cstr(&missing), "\n"), buf_cstr(&missing));
    } else if (which == OWN_REPLICATION && account_expires(r, s, name)) {
        buf_printf(faults, "the password of the account %s expires", name);
    } else if (which == OWN_REPLICATION && account_has_low_limit(r, s, c->users[which])) {
        buf_printf(faults, "the account %s may open too few connections", name);
    }
}

static void put_omitted_node(struct run *r, struct server *s, const struct credential *c,
                             struct buf *faults)
{
    LOCAL_BUF(wanted, ACCOUNT_HOSTS_SIZE - 1);
    if (c->users[OWN_REPLICATION][0] || c->users[OWN_FAILOVER][0]) {
        account_hosts_find(r, s, &wanted);
    }
    LOCAL_STR(hosts) = mem_str(buf_cstr(&wanted));
    for (char *rest = hosts, *host; !faults->len && (host = strsep(&rest, ",")) && host[0];) {
        if (!list_has_word(c->hosts, host)) {
            buf_printf(faults, "its accounts do not admit a node at %s", host);
        }
    }
}

bool server_accounts_omit_a_node(struct run *r, struct server *s)
{
    struct credential c;
    LOCAL_BUF(faults, RUN_TEXT_MAX);
    if (credential_try(r, s->name, &c, OWN_ACCOUNTS, nullptr)) {
        put_omitted_node(r, s, &c, &faults);
    }
    return faults.len;
}

static void put_credential_faults(struct run *r, struct server *s, const struct credential *c,
                                  struct buf *faults)
{
    LOCAL_STR(list) = mem_str(c->hosts);
    for (char *rest = list, *host; (host = strsep(&rest, ",")) && host[0];) {
        for (size_t i = 0; i < OWN_ACCOUNTS && !faults->len; i++) {
            if (c->users[i][0]) {
                put_account_faults(r, s, c, (enum own_account)i, host, faults);
            }
        }
    }
    put_omitted_node(r, s, c, faults);
}

bool server_accounts_put_faults(struct run *r, struct server *s, struct buf *faults)
{
    struct credential c;
    LOCAL_BUF(old, RUN_TEXT_MAX);
    LOCAL_BUF(users, RUN_TEXT_MAX);
    if (!credential_read(r, s->name, &c) || !c.exists) {
        return run_ok(r);
    }
    put_credential_faults(r, s, &c, faults);
    if (!faults->len && c.is_limited && c.may_be_source) {
        buf_str(faults, "its failover account can only watch and verify");
    }
    if (!faults->len && !c.has_old_accounts) { /* otherwise status names the server already */
        accounts_list_old(r, s, &c, "", &old, &users);
    }
    if (old.len && !server_is_claimed(r, s)) { /* an operator's command may just be creating them */
        buf_str(faults, "it has accounts of Holdfast that are not its own");
    }
    return run_ok(r);
}

/* While a server has old accounts or none of its own, or may be getting new ones, it can have
 * others than those of its credential. Status reports the first two. */
bool server_accounts_put_expected(struct run *r, struct server *s, struct buf *names)
{
    struct credential c;
    LOCAL_BUF(users, RUN_TEXT_MAX);
    LOCAL_STR(known) = mem_str(r->asked_servers ? known_server_find(r, s->server_id).address : "");
    if (!r->has_login_policy || !credential_read(r, known[0] ? known : s->name, &c)) {
        return run_ok(r);
    }
    bool is_exact = c.exists && !c.has_old_accounts && !server_is_claimed(r, s);
    LOCAL_STR(cluster) = mem_printf("%.8s", run_status(r, STATUS_cluster_id));
    LOCAL_STR(shared) = shared_names(r);
    put_used_names(r, s, &c, &users);
    struct selection ours = {is_exact ? NO_CLUSTER : cluster, "",
                             is_exact ? buf_cstr(&users) : shared};
    LOCAL_BUF(probes, RUN_TEXT_MAX);
    server_ask(r, s, OWN_ACCOUNTS_QUERY);
    for (size_t i = 0; i < r->rows.nrows; i++) {
        const char *user = run_cell(r, i, "User"), *host = run_cell(r, i, "Host");
        if (selection_takes(&ours, user, &probes) && (!is_exact || list_has_word(c.hosts, host))) {
            buf_printf(names, "%s.%s,", user, host);
        }
    }
    return run_ok(r);
}

/* ---- replacing ---- */

/* The new accounts require TLS, and may release the source, if the present ones do. */
static void set_choose_options(struct run *r, struct server *s, const struct credential *old,
                               struct account_set *set)
{
    LOCAL_BUF(users, RUN_TEXT_MAX);
    LOCAL_STR(configured) = credential_configured_user(r);
    sql_literal(&users, "", configured);
    sql_literal(&users, ", ", old->users[OWN_REPLICATION]);
    set->may_release =
        s->dialect.has_dynamic_privileges &&
        server_value(
            r, s,
            "SELECT 1 FROM mysql.global_grants WHERE PRIV = 'SYSTEM_VARIABLES_ADMIN' AND USER IN (%s)",
            buf_cstr(&users))[0];
    sql_literal(&users, ", ", run_status(r, STATUS_failover_user));
    sql_literal(&users, ", ", old->users[OWN_FAILOVER]);
    snprintf(set->tls_option, sizeof set->tls_option, "%s",
             server_value(r, s,
                          "SELECT IF(ssl_type = 'ANY', 'SSL', 'X509') AS r FROM mysql.user "
                          "WHERE User IN (%s) AND User <> '' AND ssl_type <> '' ORDER BY r DESC",
                          buf_cstr(&users)));
    if (set->tls_option[0]) { /* the answer goes into statements */
        snprintf(set->tls_option, sizeof set->tls_option, "%s",
                 strcmp(set->tls_option, "SSL") ? "X509" : "SSL");
    }
}

static void set_choose_logins(struct run *r, const bool has[OWN_ACCOUNTS], struct account_set *set)
{
    static const char *const PREFIXES[] = {OWN_REPLICATION_PREFIX, OWN_FAILOVER_PREFIX};
    static const char LETTERS[] = "abcdefghijklmnopqrstuvwxyz0123456789";
    unsigned char random[OWN_TAG_LENGTH];
    char tag[OWN_TAG_LENGTH + 1] = "";
    bool is_random = !getentropy(random, sizeof random);
    for (size_t i = 0; is_random && i < OWN_TAG_LENGTH; i++) {
        tag[i] = LETTERS[random[i] % (i ? 36 : 26)];
    }
    for (size_t i = 0; i < OWN_ACCOUNTS; i++) {
        if (has[i]) {
            is_random = is_random && !password_make(set->passwords[i]);
            snprintf(set->users[i], sizeof set->users[i], "%s%.8s_%s", PREFIXES[i],
                     run_status(r, STATUS_cluster_id), tag);
            snprintf(set->identified[i], sizeof set->identified[i], " IDENTIFIED BY '%.*s'",
                     PASSWORD_SIZE, set->passwords[i]);
        }
    }
    if (!is_random) {
        run_fail(r, ERROR_system_error,
                 "cannot generate a password: no random numbers are available");
    }
}

/* A node behind NAT connects from an address that no member has. Only the server's refusal tells
 * it, and MySQL's error 1524 does not even do that. The command usually runs on a node, so its own
 * address is the last resort. */
static void set_admit_members(struct run *r, struct server *s, const struct account_set *set,
                              struct buf *hosts)
{
    size_t which = set->users[OWN_REPLICATION][0] ? OWN_REPLICATION : OWN_FAILOVER;
    for (size_t round = 0; run_ok(r); round++) {
        struct login_report report = {.refusal = ""};
        members_try_login(r, s, set->users[which], set->passwords[which], &report);
        if (!report.refusal[0]) {
            return;
        }
        if (!report.denied[0]) {
            account_hosts_find_own(r, s, report.denied);
        }
        if (round == CLUSTER_MEMBERS_MAX || !account_hosts_add(r, hosts, report.denied)) {
            run_fail(r, ERROR_login_refused, "%s refuses its new account: %s", s->name,
                     report.refusal);
        }
        accounts_create_for(r, s, set, report.denied);
    }
}

static void set_store(struct run *r, const struct server *s, const struct account_set *set,
                      const char *hosts)
{
    static const char *const WORDS[] = {" REPLICATION ", " FAILOVER "};
    LOCAL_SECRET(sql, RUN_TEXT_MAX);
    LOCAL_BUF(shown, RUN_TEXT_MAX);
    sql_literal(&shown, "ALTER CREDENTIAL FOR ", s->name);
    buf_printf(&shown, " SERVER %" PRIu32, s->server_id);
    sql_literal(&shown, " HOSTS ", hosts);
    buf_printf(&shown, "%s%s%s", set->is_limited ? " LIMITED" : "",
               set->tls_option[0] ? " REQUIRE " : "", set->tls_option);
    buf_str(&sql, buf_cstr(&shown));
    for (size_t i = 0; i < OWN_ACCOUNTS; i++) {
        if (set->users[i][0]) {
            buf_printf(&shown, "%s'%s' IDENTIFIED BY '...'", WORDS[i], set->users[i]);
            buf_printf(&sql, "%s'%s' IDENTIFIED BY '%s'", WORDS[i], set->users[i],
                       set->passwords[i]);
        }
    }
    run_change_secret(r, buf_cstr(&sql), buf_cstr(&shown));
}

/* The binlog cannot bring the accounts back after a power cut, so they must be on disk. */
static void accounts_make_durable(struct run *r, struct server *s)
{
    struct attempt attempt = run_attempt(r);
    if (!r->options.dry_run && !server_ask(r, s, "FLUSH LOCAL ENGINE LOGS") && s->conn) {
        run_recover(r, attempt, nullptr); /* it needs RELOAD; InnoDB syncs within a second anyway */
    }
}

static void accounts_replace(struct run *r, struct server *s, const struct credential *old,
                             const bool has[OWN_ACCOUNTS], bool is_limited)
{
    struct account_set set = {.is_limited = is_limited};
    LOCAL_BUF(hosts, ACCOUNT_HOSTS_SIZE - 1);
    account_hosts_choose(r, s, &hosts);
    set_choose_options(r, s, old, &set);
    set_choose_logins(r, has, &set);
    accounts_create(r, s, &set, buf_cstr(&hosts));
    set_admit_members(r, s, &set, &hosts);
    accounts_make_durable(r, s);
    bool may_be_stored = run_ok(r);
    set_store(r, s, &set, buf_cstr(&hosts));
    if (!run_ok(r) && !(may_be_stored && r->may_have_run) && !r->options.dry_run) {
        LOCAL_STR(named) = mem_printf("%s,%s,", set.users[OWN_REPLICATION],
                                      set.users[OWN_FAILOVER]);
        struct cleanup cleanup = run_cleanup_begin(r);
        accounts_drop(r, s, &(struct selection){NO_CLUSTER, "", named});
        run_cleanup_end(r, &cleanup);
    }
    explicit_bzero(&set, sizeof set);
}

/* Returns false if they have to stay for now. A source change that began with the old account may
 * have to log in again. */
static bool old_accounts_may_go(struct run *r, const struct server *s, const struct credential *c)
{
    struct login_report report = {.unproved = ""};
    double end = clock_seconds() + run_begin_wait(r, PROOF_S).timeout;
    while (c->has_old_accounts && (report = members_try_stored(r, s, c)).unproved[0] &&
           clock_seconds() < end && run_check_interrupt(r)) {
        clock_sleep(100);
    }
    bool is_changing = run_read_changes(r) && changes_unfinished(run_changes(r));
    if (report.unproved[0] || is_changing) {
        report_warn("%s keeps its old accounts, because %s%s. Later, run holdfast source repair",
                    s->name,
                    is_changing ? "the source is being changed"
                                : "a voter has not logged in with the new ones: ",
                    is_changing ? "" : report.unproved);
    }
    return run_ok(r) && !report.unproved[0] && !is_changing;
}

static void accounts_drop_old(struct run *r, struct server *s, const struct credential *replaced)
{
    struct credential c;
    LOCAL_BUF(accounts, RUN_TEXT_MAX);
    LOCAL_BUF(users, RUN_TEXT_MAX);
    LOCAL_STR(names) = mem_printf("%s,%s,", replaced->users[OWN_REPLICATION],
                                  replaced->users[OWN_FAILOVER]);
    if (!credential_read(r, s->name, &c) || !c.exists) {
        return;
    }
    accounts_list_old(r, s, &c, names, &accounts, &users);
    if (accounts.len && !old_accounts_may_go(r, s, &c)) {
        return;
    }
    if (accounts.len) {
        bool was_logging = session_is_logging(r, s);
        local_changes_begin(r, s);
        /* Another command may have made accounts before this one had the claim. */
        buf_reset(&accounts);
        buf_reset(&users);
        credential_read(r, s->name, &c);
        accounts_list_old(r, s, &c, names, &accounts, &users);
        if (accounts.len) {
            server_change(r, s, "DROP USER IF EXISTS %s", buf_cstr(&accounts));
        }
        local_changes_end(r, s, was_logging);
        accounts_end_sessions(r, s, buf_cstr(&users));
    }
    if (c.has_old_accounts && cluster_uses_own(r, OWN_REPLICATION) &&
        others_read_with_shared_account(r, s, &(struct credential){.exists = true})) {
        report_warn("%s keeps the account " OWN_REPLICATION_USER
                    ", because something else reads the binlog with it. "
                    "Give that another account, and run holdfast source repair",
                    s->name);
    } else if (c.has_old_accounts && !r->options.dry_run) {
        LOCAL_BUF(address, RUN_TEXT_MAX);
        sql_literal(&address, "", s->name);
        run_sql(r, "ALTER CREDENTIAL FOR %s FINISH", buf_cstr(&address));
    }
}

static bool probe_account_is_missing(struct run *r, struct server *s, const struct credential *c)
{
    char probe[PROBE_NAME_SIZE];
    probe_account_name(c->users[OWN_FAILOVER], probe);
    return c->users[OWN_FAILOVER][0] && !c->is_limited &&
           !server_value(r, s, "SELECT 1 FROM mysql.user WHERE User = '%s'", probe)[0] && run_ok(r);
}

/* Returns true if the present accounts will do. Otherwise `why` may say what is wrong. */
static bool accounts_suffice(struct run *r, struct server *s, const struct credential *c,
                             struct accounts_wish wish, const bool has[OWN_ACCOUNTS], bool leads,
                             struct buf *why)
{
    bool is_exact = wish.need == NEEDS_NO_MORE || wish.need == NEEDS_NOTHING;
    bool fits = c->exists && !wish.renews && (leads ? !c->is_limited : !is_exact || c->is_limited);
    for (size_t i = 0; i < OWN_ACCOUNTS; i++) {
        fits = fits && (has[i] ? c->users[i][0] : !is_exact || !c->users[i][0]);
    }
    if (fits && !wish.is_urgent) {
        put_credential_faults(r, s, c, why);
    }
    if (fits && !why->len && !wish.is_urgent && probe_account_is_missing(r, s, c)) {
        buf_str(why, "its probe account is missing");
    }
    if (fits && !why->len && !wish.is_urgent) {
        struct login_report report = members_try_stored(r, s, c);
        buf_str(why, report.refusal);
    }
    return fits && !why->len;
}

bool server_accounts_provide(struct run *r, struct server *s, struct accounts_wish wish)
{
    struct credential c;
    LOCAL_BUF(why, RUN_TEXT_MAX);
    if (!run_ok(r) || r->options.unattended) {
        return run_ok(r);
    }
    if (!r->asked_servers) {
        known_servers_read(r);
    }
    credential_read(r, s->name, &c);
    bool leads = wish.need == NEEDS_TO_LEAD || (wish.need != NEEDS_NOTHING && c.may_be_source) ||
                 (wish.need == NEEDS_AS_KNOWN && c.exists && !c.is_limited);
    bool has[OWN_ACCOUNTS], is_used = false;
    for (size_t i = 0; i < OWN_ACCOUNTS; i++) {
        has[i] = wish.begins[i] || cluster_uses_own(r, (enum own_account)i);
        is_used |= has[i];
        has[i] &= wish.need != NEEDS_NOTHING && (leads || i == OWN_FAILOVER);
    }
    /* A failover does not wait for the replacement of a shared account that still works. */
    if ((!is_used && !c.exists) || (wish.is_urgent && c.shares)) {
        return run_ok(r);
    }
    if (!accounts_suffice(r, s, &c, wish, has, leads, &why) && run_ok(r)) {
        bool was_logging = session_is_logging(r, s);
        run_step(r, "Give %s %s accounts for the nodes%s%s", s->name, c.exists ? "new" : "its own",
                 why.len ? ", because " : "", buf_cstr(&why));
        if (local_changes_begin(r, s)) {
            accounts_replace(r, s, &c, has, !leads);
        }
        if (!run_ok(r) && r->failure.number == ER_LOCK_WAIT_TIMEOUT) {
            run_explain(
                r,
                "A backup or a global read lock is probably holding %s. End it, and repeat the command.",
                s->name);
        }
        local_changes_end(r, s, was_logging);
    }
    if (!wish.is_urgent) {
        accounts_drop_old(r, s, &c);
    }
    return run_ok(r);
}

void server_accounts_attend(struct run *r, struct server *s)
{
    struct attempt attempt = run_attempt(r);
    if (!server_accounts_provide(r, s, (struct accounts_wish){.need = NEEDS_AS_KNOWN}) && s->conn &&
        r->failure.name != ERROR_interrupted) {
        run_recover(r, attempt,
                    "the nodes may be unable to log in there until holdfast source repair has run");
    }
}

/* ---- restored data ---- */

static bool set_read_hashes(struct run *r, const struct server *s, uint32_t server_id,
                            struct account_set *set, struct buf *hosts)
{
    LOCAL_STR(sql) = mem_printf("SHOW CREDENTIAL HASHES FOR SERVER %" PRIu32, server_id);
    if (!server_id || !run_read_status(r) || !run_sql(r, "%s", sql)) {
        return false;
    }
    for (size_t i = 0; i < r->rows.nrows; i++) {
        const char *user = rows_text(&r->rows, i, HASH_User),
                   *tls = rows_text(&r->rows, i, HASH_Tls_option);
        const char *hash = rows_text(&r->rows, i,
                                     s->dialect.has_sha2_passwords ? HASH_Sha2 : HASH_Native);
        size_t which = strncmp(user, OWN_FAILOVER_PREFIX, strlen(OWN_FAILOVER_PREFIX))
                           ? OWN_REPLICATION
                           : OWN_FAILOVER;
        snprintf(set->users[which], sizeof set->users[which], "%s", user);
        snprintf(set->identified[which], sizeof set->identified[which], "%s", hash);
        snprintf(set->tls_option, sizeof set->tls_option, "%s",
                 !tls[0]              ? ""
                 : strcmp(tls, "SSL") ? "X509"
                                      : "SSL");
        set->is_limited = value_is_yes(rows_text(&r->rows, i, HASH_Limited));
        buf_reset(hosts);
        buf_str(hosts, rows_text(&r->rows, i, HASH_Hosts));
    }
    return r->rows.nrows;
}

bool server_accounts_restore(struct run *r, struct server *s, uint32_t server_id)
{
    struct account_set set = {.is_limited = false};
    LOCAL_BUF(hosts, RUN_TEXT_MAX);
    bool has_own = set_read_hashes(r, s, server_id, &set, &hosts);
    LOCAL_STR(shared) =
        has_own ? mem_printf("%s,%s,", set.users[OWN_REPLICATION][0] ? OWN_REPLICATION_USER : "",
                             set.users[OWN_FAILOVER][0] ? run_status(r, STATUS_failover_user) : "")
                : mem_str("");
    server_ask(r, s, "SET SESSION sql_log_bin = OFF");
    accounts_drop(r, s, &(struct selection){"", "", shared});
    accounts_create(r, s, &set, buf_cstr(&hosts));
    return run_ok(r);
}
