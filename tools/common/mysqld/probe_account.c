/* probe_account.c: creates the probe account on the source, through the binlog. */
#include "tools/common/mysqld/probe_account.h"

#include "protocol/base/mem.h"
#include "protocol/binlog/probe.h"
#include "tools/common/mysqld/cluster_account.h"

#include <stdio.h>
#include <string.h>

static char *probe_account_literal(const char *failover_user, const char *host)
{
    char user[PROBE_NAME_SIZE];
    LOCAL_BUF(name, RUN_TEXT_MAX);
    probe_account_name(failover_user, user);
    sql_literal(&name, "", user);
    sql_literal(&name, "@", host);
    return mem_str(buf_cstr(&name));
}

static void probe_account_grant(struct run *r, struct server *s, const char *name)
{
    server_change(r, s, "GRANT SELECT, INSERT, DELETE ON %s.%s TO %s", PROBE_DATABASE,
                  s->dialect.probe_table, name);
}

static void probe_account_tolerate_refusal(struct run *r, const struct server *s,
                                           struct attempt attempt)
{
    if (s->conn && r->failure.number) {
        run_recover(r, attempt,
                    "cannot create the probe account; holdfast source account --renew tries again");
    }
}

void probe_account_create(struct run *r, struct server *s, const char *failover_user,
                          const char *host, const char *password, const char *options)
{
    LOCAL_STR(name) = probe_account_literal(failover_user, host);
    struct attempt attempt = run_attempt(r);
    /* An operator who has dropped an earlier failover account may have left this one behind. */
    server_change(r, s, "DROP USER IF EXISTS %s", name);
    cluster_account_create_user(r, s, "CREATE USER", name, password, options);
    probe_account_grant(r, s, name);
    probe_account_tolerate_refusal(r, s, attempt);
}

void probe_account_provide(struct run *r, struct server *s, const char *failover_user, bool renew)
{
    char user[PROBE_NAME_SIZE];
    struct account_hosts hosts = {.n = 0};
    struct attempt attempt = run_attempt(r);
    LOCAL_BUF(original, RUN_TEXT_MAX);
    probe_account_name(failover_user, user);
    sql_literal(&original, "", failover_user);
    server_ask(
        r, s,
        "SELECT Host FROM mysql.user WHERE User = %s AND (%d OR Host NOT IN (SELECT Host FROM mysql.tables_priv WHERE User = '%s'))",
        buf_cstr(&original), renew, user);
    for (; run_ok(r) && hosts.n < r->rows.nrows && cluster_account_check_hosts(r, r->rows.nrows);
         hosts.n++) {
        snprintf(hosts.patterns[hosts.n], ACCOUNT_HOST_SIZE, "%s", run_cell(r, hosts.n, "Host"));
    }
    if (hosts.n && cluster_account_check_commits_return(r, s)) {
        run_say(r, "Create the probe account:");
    }
    for (size_t i = 0; i < hosts.n; i++) {
        LOCAL_STR(name) = probe_account_literal(failover_user, hosts.patterns[i]);
        LOCAL_STR(shown) = mem_printf("CREATE USER %s IDENTIFIED ... (the password of %s)", name,
                                      failover_user);
        LOCAL_SECRET(sql, RUN_TEXT_MAX);
        buf_printf(&sql, "CREATE USER %s", name);
        size_t bare = sql.len;
        cluster_account_put_options(r, s, failover_user, hosts.patterns[i], &sql);
        /* MySQL would grant a default role, which may override read_only. */
        if (run_ok(r) && (sql.len == bare || strstr(buf_cstr(&sql), " DEFAULT ROLE "))) {
            report_warn(
                "cannot copy the login of %s; create %s with the same password, and grant it SELECT, INSERT, DELETE ON %s.%s",
                failover_user, name, PROBE_DATABASE, s->dialect.probe_table);
            continue;
        }
        server_change(r, s, "DROP USER IF EXISTS %s", name);
        server_change_secret(r, s, buf_cstr(&sql), shown);
        probe_account_grant(r, s, name);
    }
    probe_account_tolerate_refusal(r, s, attempt);
}
