/* probe_account.c: the name and the privileges of the probe account; see probe_account.h. */
#include "tools/common/mysqld/probe_account.h"

#include "protocol/base/mem.h"
#include "protocol/binlog/probe.h"
#include "tools/common/mysqld/cluster_account.h"

#include <stdio.h>
#include <string.h>

char *probe_account_literal(const char *failover_user, const char *host)
{
    char user[PROBE_NAME_SIZE];
    LOCAL_BUF(name, RUN_TEXT_MAX);
    probe_account_name(failover_user, user);
    sql_literal(&name, "", user);
    sql_literal(&name, "@", host);
    return mem_str(buf_cstr(&name));
}

void probe_account_grant(struct run *r, struct server *s, const char *name, struct attempt attempt)
{
    server_change(r, s, "GRANT SELECT, INSERT, DELETE ON %s.%s TO %s", PROBE_DATABASE,
                  s->dialect.probe_table, name);
    if (s->conn && r->failure.number) {
        run_recover(r, attempt,
                    "cannot create the probe account; holdfast source repair tries again");
    }
}

void probe_account_provide(struct run *r, struct server *s, const char *failover_user, bool renew)
{
    char user[PROBE_NAME_SIZE];
    LOCAL_RESULT(hosts);
    LOCAL_BUF(original, RUN_TEXT_MAX);
    probe_account_name(failover_user, user);
    sql_literal(&original, "", failover_user);
    LOCAL_STR(find) = mem_printf(
        "SELECT Host FROM mysql.user WHERE User = %s AND (%d OR Host NOT IN (SELECT Host FROM mysql.tables_priv WHERE User = '%s'))",
        buf_cstr(&original), renew, user);
    struct attempt listing = run_attempt(r);
    if (!server_query(r, s, find, &hosts) && s->conn) {
        run_recover(r, listing, "cannot create the probe account");
    }
    if (hosts.nrows && cluster_account_check_commits_return(r, s)) {
        run_step(r, "Create the probe account");
    }
    for (size_t i = 0; i < hosts.nrows; i++) {
        struct attempt attempt = run_attempt(r);
        const char *host = run_cell_in(r, &hosts, i, "Host");
        LOCAL_STR(name) = probe_account_literal(failover_user, host);
        LOCAL_STR(shown) = mem_printf("CREATE USER %s IDENTIFIED ... (the password of %s)", name,
                                      failover_user);
        LOCAL_SECRET(sql, RUN_TEXT_MAX);
        buf_printf(&sql, "CREATE USER %s", name);
        size_t bare = sql.len;
        cluster_account_put_options(r, s, failover_user, host, &sql);
        /* MySQL would grant a default role, which may override read_only. */
        if (run_ok(r) && (sql.len == bare || strstr(buf_cstr(&sql), " DEFAULT ROLE "))) {
            report_warn(
                "cannot copy the login of %s; create %s with the same password, and grant it SELECT, INSERT, DELETE ON %s.%s",
                failover_user, name, PROBE_DATABASE, s->dialect.probe_table);
            continue;
        }
        server_change(r, s, "DROP USER IF EXISTS %s", name);
        server_change_secret(r, s, buf_cstr(&sql), shown);
        probe_account_grant(r, s, name, attempt);
    }
}
