/* cluster_account.c: changes accounts on the source, through its binlog or outside it. The accounts
 * that Holdfast makes for the nodes are in server_accounts.c.
 *
 * CREATE USER is a commit. On MySQL it waits for its acknowledgement, and meanwhile it holds a lock
 * that every login needs. If no replica acknowledges, no client can log in any more, not even the
 * cluster. So accounts are created only while semi-sync is off, or when it works. */
#include "tools/common/mysqld/cluster_account.h"

#include "protocol/base/mem.h"
#include "tools/common/mysqld/semi_sync.h"
#include "tools/common/procedure/revert.h"

#include <string.h>

bool cluster_account_check_commits_return(struct run *r, struct server *s)
{
    constexpr int RECONNECT_S = 2;
    struct semi_sync_counters counters = semi_sync_count(r, s);
    /* The cluster may be connecting anew. */
    for (double end = clock_seconds() + RECONNECT_S;
         counters.on && !counters.clients && clock_seconds() < end;) {
        clock_nap();
        counters = semi_sync_count(r, s);
    }
    if (!counters.on || counters.clients) {
        return run_ok(r);
    }
    /* The nodes may only be cut off. They would not learn of the statement, and might fail over. */
    bool is_protected = run_read_settings(r) && run_mode(r) != MODE_COPY;
    run_fail(
        r, ERROR_commits_wait,
        "semi-sync is on at %s, and no replica acknowledges: commits wait, and CREATE USER would block every login.",
        s->name);
    if (is_protected) {
        run_explain(
            r,
            "holdfast status says why. To let the commits continue without protection: holdfast source release --db-user USER");
    } else {
        run_explain(r, "First run there: SET GLOBAL %s_enabled = OFF", s->plugin);
    }
    return false;
}

void cluster_account_put_options(struct run *r, struct server *s, const char *user,
                                 const char *host, struct buf *sql)
{
    LOCAL_BUF(name, RUN_TEXT_MAX);
    sql_literal(&name, "", user);
    sql_literal(&name, "@", host);
    if (s->dialect.prints_hash_in_hex) {
        server_ask(r, s, "SET print_identified_with_as_hex = ON");
    }
    const char *text = strstr(server_value(r, s, "SHOW CREATE USER %s", buf_cstr(&name)),
                              " IDENTIFIED ");
    buf_str(sql, text ? text : "");
}

/* MariaDB writes the password of CREATE USER to the binlog as it is, and with a plugin that
 * validates passwords it refuses a hash. SET PASSWORD is validated, and only its hash is written.
 * So the account begins with another password, while it has no privileges. */
void cluster_account_create_user(struct run *r, struct server *s, const char *verb,
                                 const char *name, const char *password, const char *options)
{
    char first[64] = "";
    LOCAL_SECRET(sql, RUN_TEXT_MAX);
    if (s->dialect.logs_passwords && password_make(first)) {
        run_fail(r, ERROR_system_error,
                 "cannot generate a password: no random numbers are available");
    }
    const char *expiry = s->dialect.password_never_expires;
    LOCAL_STR(shown) = mem_printf("%s %s IDENTIFIED BY '...'%s%s", verb, name, options, expiry);
    buf_printf(&sql, "%s %s IDENTIFIED BY '%s'%s%s", verb, name,
               s->dialect.logs_passwords ? first : password, options, expiry);
    server_change_secret(r, s, buf_cstr(&sql), shown);
    revert_add(r, s, "DROP USER IF EXISTS %s", name);
    if (s->dialect.logs_passwords) {
        LOCAL_SECRET(set, RUN_TEXT_MAX);
        LOCAL_STR(set_shown) = mem_printf("SET PASSWORD FOR %s = PASSWORD('...')", name);
        buf_printf(&set, "SET PASSWORD FOR %s = PASSWORD('%s')", name, password);
        server_change_secret(r, s, buf_cstr(&set), set_shown);
    }
}

/* CHECK REPLICATION SOURCE returns the GRANT to run. It is not written to the binlog: on a replica
 * without this account it would fail and stop replication. */
bool cluster_account_complete_grants(struct run *r, struct server *s)
{
    LOCAL_BUF(grant, RUN_TEXT_MAX);
    if (r->options.dry_run) {
        return run_ok(r);
    }
    run_sql(r, "CHECK REPLICATION SOURCE");
    for (size_t i = 0; !grant.len && i < r->rows.nrows; i++) {
        if (!strcmp(rows_text(&r->rows, i, SOURCE_CHECK_Name), "grants")) {
            const char *at = strstr(rows_text(&r->rows, i, SOURCE_CHECK_Statement), "GRANT ");
            buf_str(&grant, at ? at : "");
        }
    }
    if (grant.len) {
        server_change(r, s, "SET sql_log_bin = 0");
        revert_add(r, s, "SET sql_log_bin = 1");
        server_change(r, s, "%s", buf_cstr(&grant));
        server_change(r, s, "SET sql_log_bin = 1");
    }
    return run_ok(r);
}
