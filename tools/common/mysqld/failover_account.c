/* failover_account.c: gives all known servers their accounts (server_accounts.h), and tells the
 * cluster which accounts to use.
 *
 * Happy path: each server is dealt with on its own, the source last. When none needs a shared
 * password any more, the cluster forgets it.
 *
 * Failure modes: a server that is down keeps the accounts that it has, and the cluster their
 * passwords. The command can be repeated. */
#include "tools/common/mysqld/failover_account.h"

#include "protocol/admin/token.h"
#include "protocol/base/mem.h"
#include "tools/common/mysqld/channel_repair.h"
#include "tools/common/mysqld/privileges.h"
#include "tools/common/mysqld/probe_account.h"
#include "tools/common/mysqld/server_accounts.h"
#include "tools/common/procedure/known_servers.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* clang-format off */
#define MSG_ACCOUNT_OF_UNKNOWN \
    "%s keeps its password, because the cluster does not know its server. Run holdfast replica move for that server, or if it is gone: holdfast user drop %s"
#define MSG_ACCOUNTS_ROTATED \
    "Each known server has new accounts, and the old ones are dropped. Gates replace their passwords within seconds, and backup hosts within five minutes."
/* clang-format on */

constexpr int RECONNECT_S = 3; /* for the leader to read the binlog again, with a new account */

static bool is_made_by_holdfast(const char *user)
{
    return own_account_meant_by(user) == OWN_FAILOVER;
}

/* The DBA's account may have roles, or host names. Only a login with it shows what it may do. */
static void put_missing_privileges(struct run *r, struct server *s, struct buf *faults)
{
    LOCAL_BUF(lines, RUN_TEXT_MAX);
    server_ask(r, s, "SHOW GRANTS");
    privileges_put_missing(s, &r->rows, NEEDED_BY_LEADER, &lines);
    LOCAL_STR(missing) = mem_str(buf_cstr(&lines));
    for (char *rest = missing, *line; run_ok(r) && (line = strsep(&rest, "\n"))[0];) {
        buf_printf(faults, "%sthe account %s is missing %s there", faults->len ? "; " : "",
                   run_db_user(r), line);
    }
}

bool failover_account_put_faults(struct run *r, struct server *s, struct buf *faults)
{
    const char *user = run_status(r, STATUS_failover_user);
    if (!is_made_by_holdfast(user) && !strcmp(user, run_db_user(r))) {
        put_missing_privileges(r, s, faults);
    }
    return faults->len ? run_ok(r) : server_accounts_put_faults(r, s, faults);
}

bool failover_account_put_ungrantable(struct run *r, struct server *s, struct buf *lines)
{
    bool may_grant = false;
    if (!server_ask(r, s, "SHOW GRANTS")) {
        return false;
    }
    for (size_t i = 0; i < r->rows.nrows; i++) {
        const char *grant = result_value(&r->rows, i, 0, nullptr);
        may_grant |= grant && strstr(grant, " ON *.* TO ") && strstr(grant, "GRANT OPTION");
    }
    privileges_put_missing(s, may_grant ? &r->rows : nullptr, NEEDED_BY_LEADER, lines);
    buf_str(lines, privileges_have(&r->rows, "CREATE USER") ? "" : "CREATE USER ON *.*\n");
    return lines->len;
}

/* ---- Holdfast's own accounts ---- */

/* The leader's checks must not take the operator's account for an application's. */
static void account_list_operator(struct run *r)
{
    const char *user = run_db_user(r), *listed = run_setting(r, "administrators");
    LOCAL_STR(all) = mem_printf(",%s,", listed);
    LOCAL_STR(item) = mem_printf(",%s,", user);
    LOCAL_STR(longer) = mem_printf("%s%s%s", listed, listed[0] ? "," : "", user);
    if (!strstr(all, item)) {
        run_set(r, "administrators", longer);
    }
}

static bool server_is_named(struct server_list named, const char *address)
{
    struct env_addr addr;
    char name[SERVER_NAME_SIZE] = "";
    for (size_t i = 0; i < named.n && strcmp(name, address) != 0; i++) {
        if (!env_addr_parse(named.addresses[i], SERVER_PORT, &addr, nullptr)) {
            env_addr_format(&addr, name, sizeof name);
        }
    }
    return !strcmp(name, address);
}

/* With a stale name or a forwarded port, one server's passwords would be valid on another. An
 * operator who names a server as a candidate also says which one has that address now. */
static void check_is_expected(struct run *r, const struct server *s, bool is_named)
{
    bool is_source = !strcmp(s->name, run_status(r, STATUS_source));
    uint32_t expected = is_source
                            ? (uint32_t)strtoul(run_status(r, STATUS_source_server_id), nullptr, 10)
                            : 0;
    for (size_t i = 0; !is_source && !is_named && i < known_servers_count(r); i++) {
        if (!strcmp(r->servers[i].address, s->name) && expected != s->server_id) {
            expected = r->servers[i].server_id;
        }
    }
    if (run_ok(r) && expected && expected != s->server_id) {
        run_fail(r, ERROR_other_server,
                 "from this machine, %s leads to another server (server_id %" PRIu32
                 ", not %" PRIu32 ")",
                 s->name, s->server_id, expected);
    }
}

static bool provide_at(struct run *r, const char *address, struct accounts_wish wish)
{
    LOCAL_SERVER(s);
    server_connect(r, &s, address);
    server_identify(r, &s);
    check_is_expected(r, &s, wish.need == NEEDS_TO_LEAD);
    if (run_ok(r) && !s.dialect.has_set_persist && server_is_source(r, &s)) {
        account_list_operator(r);
    }
    return server_accounts_provide(r, &s, wish);
}

/* A failure at a server that is not named is only appended to `failures`. */
static void provide_at_all(struct run *r, struct server_list named, struct accounts_wish wish,
                           struct buf *failures)
{
    LOCAL_RESULT(all);
    struct accounts_wish to_lead = wish;
    to_lead.need = NEEDS_TO_LEAD;
    if (run_ok(r) && node_try(r->node, "SHOW CREDENTIALS", &all)) {
        run_fail_node(r, OUTCOME_FAILED);
    }
    for (size_t i = 0; i < named.n && run_ok(r); i++) {
        provide_at(r, named.addresses[i], to_lead);
    }
    r->connect_quickly = true;
    for (size_t i = all.nrows; i-- > 0 && run_check_interrupt(r);) {
        const char *address = rows_text(&all, i, CREDENTIAL_Address);
        struct attempt attempt = run_attempt(r);
        if (!server_is_named(named, address) && !provide_at(r, address, wish) &&
            r->failure.name != ERROR_interrupted &&
            strcmp(address, rows_find(&r->status, "", STATUS_NAMES[STATUS_source])) != 0) {
            buf_printf(failures, "\n%s", r->failure.text);
            run_recover(r, attempt, nullptr);
        }
    }
}

/* What the credentials of all servers allow. */
struct coverage {
    bool is_complete;            /* no server needs a shared password */
    bool can_lead[OWN_ACCOUNTS]; /* the source and each candidate has such an account */
    bool has_shared_password, has_old_accounts;
};

static struct coverage coverage_read(struct run *r)
{
    struct coverage c = {.is_complete = true, .can_lead = {true, true}};
    run_sql(r, "SHOW CREDENTIALS");
    for (size_t i = 0; i < r->rows.nrows; i++) {
        bool leads = value_is_yes(rows_text(&r->rows, i, CREDENTIAL_May_be_source));
        c.is_complete &= value_is_yes(rows_text(&r->rows, i, CREDENTIAL_Stored));
        c.can_lead[OWN_REPLICATION] &= !leads ||
                                       rows_text(&r->rows, i, CREDENTIAL_Replication_user)[0];
        c.can_lead[OWN_FAILOVER] &= !leads || rows_text(&r->rows, i, CREDENTIAL_Failover_user)[0];
        c.has_shared_password |= value_is_yes(rows_text(&r->rows, i, CREDENTIAL_Shared_password));
        c.has_old_accounts |= value_is_yes(rows_text(&r->rows, i, CREDENTIAL_Old_accounts));
    }
    return c;
}

/* Makes the cluster's settings name Holdfast's own accounts, without a password. */
static void cluster_take_accounts(struct run *r, struct accounts_wish wish)
{
    struct coverage c = coverage_read(r);
    LOCAL_STR(replication) = credential_configured_user(r);
    LOCAL_STR(failover) = mem_str(run_status(r, STATUS_failover_user));
    bool forgets = c.has_shared_password && c.is_complete;
    bool has_own = own_account_meant_by(replication) == OWN_REPLICATION;
    if (has_own ? forgets : wish.begins[OWN_REPLICATION] && c.can_lead[OWN_REPLICATION]) {
        run_change(r, "CHANGE REPLICATION SOURCE TO SOURCE_USER='" OWN_REPLICATION_USER
                      "', SOURCE_PASSWORD=''");
        if (!has_own) {
            run_say(r, "The cluster no longer uses the account %s. Drop it on the source.",
                    replication);
        }
    }
    has_own = is_made_by_holdfast(failover);
    if (has_own ? forgets
                : wish.begins[OWN_FAILOVER] && (!failover[0] || c.can_lead[OWN_FAILOVER])) {
        LOCAL_STR(name) = has_own ? mem_str(failover) : server_accounts_failover_name(r);
        run_change(r, "ALTER FAILOVER ACCOUNT '%s' IDENTIFIED BY ''", name);
        if (failover[0] && !has_own) {
            run_say(r, "The cluster no longer uses the account %s. Drop it on the source.",
                    failover);
        }
    }
    if (forgets) {
        run_say(
            r,
            "No known server has the shared accounts any more. Replicas that the cluster does not know still have them; drop them there.");
    }
}

static void accounts_provide(struct run *r, struct server_list named, struct accounts_wish wish,
                             struct buf *failures)
{
    run_check_no_change(r);
    run_hold_signals();
    bool was_streaming = run_source_phase(r) == SOURCE_STREAMING;
    provide_at_all(r, named, wish, failures);
    cluster_take_accounts(r, wish);
    /* The next command must not find the source disconnected because of this one. */
    for (double end = clock_seconds() + RECONNECT_S; was_streaming && run_read_status(r) &&
                                                     run_source_phase(r) != SOURCE_STREAMING &&
                                                     clock_seconds() < end;) {
        clock_nap();
    }
}

/* For a command that has another purpose, or only repairs, a server that is down is no error. */
static void accounts_provide_where_possible(struct run *r, struct server_list named,
                                            struct accounts_wish wish)
{
    LOCAL_BUF(failures, RUN_TEXT_MAX);
    accounts_provide(r, named, wish, &failures);
    if (failures.len && run_ok(r)) {
        report_warn("run holdfast source repair when these servers are back:%s",
                    buf_cstr(&failures));
    }
}

static void accounts_provide_everywhere(struct run *r, struct accounts_wish wish)
{
    LOCAL_BUF(failures, RUN_TEXT_MAX);
    wish.need = NEEDS_NO_MORE;
    accounts_provide(r, (struct server_list){.n = 0}, wish, &failures);
    if (failures.len) {
        run_fail(r, ERROR_accounts_remain, "these servers keep the accounts that they have:");
        run_explain(
            r,
            "%s\nRun this command again when they are back. If one is permanently lost: holdfast replica remove HOST",
            buf_cstr(&failures) + 1);
    } else if (run_ok(r) && !r->options.dry_run && coverage_read(r).has_old_accounts) {
        run_fail(r, ERROR_accounts_remain,
                 "the new accounts are in use, but not all old ones were dropped");
    }
}

/* The operator's own account stays, and only needs its probe account. */
static void existing_account_check(struct run *r, const char *user)
{
    LOCAL_SERVER(source);
    if (run_ok(r) && !run_try(r, "CHECK FAILOVER ACCOUNT")) {
        run_fail(
            r, ERROR_failover_account_unusable,
            "the leader cannot log in to the source with its failover account: %s\nCorrect the account %s, or replace it: holdfast rotate accounts",
            r->node->error, user);
    }
    server_open(r, &source, run_status(r, STATUS_source));
    probe_account_provide(r, &source, user, false);
}

static struct accounts_wish wish_for_failover_account(struct run *r)
{
    LOCAL_STR(user) = mem_str(run_status(r, STATUS_failover_user));
    bool is_operators = user[0] && !is_made_by_holdfast(user);
    if (is_operators) {
        existing_account_check(r, user);
    }
    return (struct accounts_wish){.begins[OWN_FAILOVER] = !is_operators};
}

bool failover_account_provide(struct run *r, struct server_list named)
{
    accounts_provide_where_possible(r, named, wish_for_failover_account(r));
    return run_ok(r);
}

void failover_account_offer(struct run *r)
{
    struct attempt attempt = run_attempt(r);
    if (!run_read_status(r) || run_status_is_yes(r, STATUS_failover_account) ||
        !run_status(r, STATUS_gtid_executed)[0] || !run_read_settings(r) ||
        run_mode(r) == MODE_COPY) {
        return;
    }
    if (run_read_cluster(r)) {
        run_step(r, "Let the nodes watch the replicas, with the failover account");
        failover_account_provide(r, (struct server_list){.n = 0});
    }
    run_explain(r, "To try again: holdfast source repair --account create --db-user USER");
    if (r->failure.name != ERROR_interrupted) {
        run_recover(r, attempt,
                    "the nodes have no failover account, so they cannot watch or move replicas");
    }
}

void credentials_forget_unused(struct run *r)
{
    LOCAL_RESULT(unused);
    if (run_ok(r) && node_try(r->node, "SHOW UNUSED CREDENTIALS", &unused)) {
        run_fail_node(r, OUTCOME_FAILED);
    }
    for (size_t i = 0; i < unused.nrows && run_ok(r); i++) {
        LOCAL_BUF(address, RUN_TEXT_MAX);
        sql_literal(&address, "", rows_text(&unused, i, CREDENTIAL_Address));
        run_step(
            r,
            "Forget the accounts of %s, which the cluster no longer knows; if it still runs, drop holdfast_... there",
            rows_text(&unused, i, CREDENTIAL_Address));
        run_change(r, "ALTER CREDENTIAL FOR %s DROP", buf_cstr(&address));
    }
}

static void replica_rotate_at(struct run *r, const char *address, uint32_t server_id)
{
    LOCAL_SERVER(s);
    if (server_open(r, &s, address) && s.server_id != server_id) {
        run_fail(r, ERROR_other_server, "it has another server_id than the cluster knows");
    }
    /* The cluster's transactions are read last, so that they include all that the server has got.
     */
    if (server_claim(r, &s, false) && server_look(r, &s) && run_read_status_and_gtids(r)) {
        channel_rotate_password(r, &s);
    }
}

/* The account of a server that the cluster does not know stays as it is, because that server may
 * still replicate with it. */
static void replicas_rotate(struct run *r, struct buf *failures)
{
    LOCAL_RESULT(users);
    if (run_ok(r) && node_try(r->node, "SHOW USERS", &users)) {
        run_fail_node(r, OUTCOME_FAILED);
    }
    for (size_t i = 0; i < users.nrows && run_check_interrupt(r); i++) {
        const char *user = rows_text(&users, i, USER_User);
        if (!account_is_generated(user) || token_is_host_account(user) ||
            strcmp(rows_text(&users, i, USER_Host), "%") != 0) {
            continue;
        }
        struct known_server k =
            known_server_find(r, (uint32_t)strtoul(strchr(user, '_') + 1, nullptr, 10));
        struct attempt attempt = run_attempt(r);
        if (!k.address[0]) {
            report_warn(MSG_ACCOUNT_OF_UNKNOWN, user, user);
            continue;
        }
        replica_rotate_at(r, k.address, k.server_id);
        if (!run_ok(r) && r->failure.name != ERROR_interrupted) {
            buf_printf(failures, "\n%s keeps the password of %s: %s", k.address, user,
                       r->failure.text);
            run_recover(r, attempt, nullptr);
        }
    }
}

/* From now on status lists each password until it is replaced. */
static void rotation_announce(struct run *r)
{
    struct attempt attempt = run_attempt(r);
    if (!run_change(r, "ALTER OLD SECRETS ROTATE ACCOUNTS") && r->failure.number) {
        run_recover(r, attempt, "gates and backup hosts keep their passwords");
    }
}

void rotate_accounts(struct run *r)
{
    if (!run_ok(r) || !run_read_changes(r) || !known_servers_read(r)) {
        return;
    }
    if (!run_status(r, STATUS_source)[0]) {
        run_fail(r, ERROR_no_source, "no source is set");
    }
    run_check_no_change(r);
    credentials_forget_unused(r);
    rotation_announce(r);
    LOCAL_BUF(failures, RUN_TEXT_MAX);
    struct attempt attempt = run_attempt(r);
    accounts_provide_everywhere(
        r, (struct accounts_wish){.begins = {true, run_status(r, STATUS_failover_user)[0]},
                                  .renews = true});
    if (r->failure.name == ERROR_accounts_remain) {
        buf_printf(&failures, "\n%s", r->failure.text);
        run_recover(r, attempt, nullptr);
    }
    replicas_rotate(r, &failures); /* only now, because an old failover account could read them */
    if (failures.len) {
        run_fail(r, ERROR_accounts_remain, "%s", buf_cstr(&failures) + 1);
    }
    if (!r->options.dry_run) {
        run_done(r, MSG_ACCOUNTS_ROTATED);
    }
}

/* ---- an account of the operator ---- */

static void existing_check_server(struct run *r, const char *address, void *)
{
    LOCAL_SERVER(s);
    LOCAL_BUF(faults, RUN_TEXT_MAX);
    server_open(r, &s, address);
    put_missing_privileges(r, &s, &faults);
    if (faults.len) {
        run_fail(r, ERROR_missing_privilege, "%s: %s", s.name, buf_cstr(&faults));
    }
}

static void account_take_existing(struct run *r)
{
    LOCAL_SERVER(source);
    LOCAL_SECRET(sql, RUN_TEXT_MAX);
    bool had_own = is_made_by_holdfast(run_status(r, STATUS_failover_user));
    run_check_no_change(r);
    server_open(r, &source, run_status(r, STATUS_source));
    existing_check_server(r, source.name, nullptr);
    known_candidates_each(r, (struct server_list){.n = 0}, existing_check_server, nullptr);
    sql_literal(&sql, "ALTER FAILOVER ACCOUNT ", run_db_user(r));
    LOCAL_STR(shown) = mem_printf("%s IDENTIFIED BY '...'", buf_cstr(&sql));
    sql_literal(&sql, " IDENTIFIED BY ", r->password);
    if (run_change_secret(r, buf_cstr(&sql), shown) && had_own) {
        run_say(
            r,
            "To drop the accounts that it replaces, run holdfast source repair with your own account.");
    }
    probe_account_provide(r, &source, run_db_user(r), true);
}

void failover_account_say_left(struct run *r)
{
    /* not run_status: a release must not fail for lack of this remark */
    const char *user = rows_find(&r->status, "", STATUS_NAMES[STATUS_failover_user]);
    if (user && user[0]) {
        run_say(
            r,
            "The account %s stays on the servers, and the cluster keeps its password. To remove it: holdfast source repair --account remove",
            user);
    }
}

void failover_account_remove(struct run *r)
{
    run_connect(r);
    run_read_status(r);
    const char *old = run_status(r, STATUS_failover_user);
    if (old[0] && run_change(r, "DROP FAILOVER ACCOUNT") && !r->options.dry_run) {
        run_done(r, "The nodes no longer log in as %s. The account is still on the servers: %s.",
                 old,
                 is_made_by_holdfast(old) ? "holdfast rotate accounts drops it"
                                          : "drop it on the source, unless something else uses it");
    } else if (!old[0]) {
        run_done(r, "The cluster has no failover account.");
    }
}

void failover_account_repair(struct run *r, enum account_choice choice)
{
    struct accounts_wish wish = {.renews = false};
    if (choice != ACCOUNT_KEEP || run_status_is_yes(r, STATUS_failover_account)) {
        run_read_cluster(r);
    }
    if (choice == ACCOUNT_EXISTING) {
        account_take_existing(r);
        return;
    }
    bool had_own = is_made_by_holdfast(run_status(r, STATUS_failover_user));
    if (choice == ACCOUNT_CREATE || run_status_is_yes(r, STATUS_failover_account)) {
        wish = wish_for_failover_account(r);
    }
    wish.need = NEEDS_NO_MORE;
    accounts_provide_where_possible(r, (struct server_list){.n = 0}, wish);
    /* The cluster stores its verification of certificates with the account, so that no later change
     * of the source's settings can weaken it. It may have been configured after the account. */
    if (choice == ACCOUNT_CREATE && had_own && run_ok(r) && !coverage_read(r).has_shared_password) {
        LOCAL_STR(name) = mem_str(run_status(r, STATUS_failover_user));
        run_change(r, "ALTER FAILOVER ACCOUNT '%s' IDENTIFIED BY ''", name);
    }
}
