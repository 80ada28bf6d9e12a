/* relay_account.c: finds database accounts of the relay that are not restricted to the nodes. */
#include "tools/common/mysqld/relay_account.h"

#include "protocol/base/mem.h"
#include "protocol/policy/grants.h"
#include "tools/common/mysqld/account_hosts.h"
#include "tools/common/procedure/credential.h"

#include <string.h>

/* clang-format off */
#define MSG_VALID_FROM_ANYWHERE \
    "the database account %s is valid from anywhere. The relay sends its password to a replica, whose host could then log in to the source.\n" \
    "Restrict it to the nodes with these statements on the source. Its other clients are then refused, and a copy also needs its REQUIRE and its default role:"
#define MSG_TWIN \
    "besides the restricted account, the source has %s. The relay sends the password to a replica, whose host could log in with that one.\n" \
    "When no client needs it any more, run this on the source:\n  DROP USER %s;"
/* clang-format on */

/* Appends a line of SHOW GRANTS for another grantee. Returns false for any other kind of line. */
static bool relay_account_put_grant(const char *line, const char *grantee, struct buf *sql)
{
    const char *word = strncmp(line, "REVOKE ", strlen("REVOKE ")) ? " TO " : " FROM ",
               *end = nullptr;
    for (const char *at = line; (at = strstr(at, word)); at++) {
        end = at;
    }
    if (end) {
        buf_printf(sql, "%.*s%s%s;", (int)(end - line), line, word, grantee);
    }
    return end;
}

/* An account has one host. So it moves to the first node, and each other node gets a copy. */
static void relay_account_refuse(struct run *r, struct server *s, const char *account)
{
    LOCAL_RESULT(grants);
    LOCAL_BUF(hosts, ACCOUNT_HOSTS_SIZE);
    account_hosts_find(r, s, &hosts);
    if (!hosts.len) { /* a node with a loopback address is on this machine */
        char own[ACCOUNT_HOST_SIZE];
        account_hosts_find_own(r, s, own);
        buf_str(&hosts, own);
    }
    if (!server_query(r, s, "SHOW GRANTS", &grants)) {
        return;
    }
    run_fail(r, ERROR_account_unrestricted, MSG_VALID_FROM_ANYWHERE, account);
    LOCAL_STR(list) = mem_str(buf_cstr(&hosts));
    for (char *rest = list, *host; (host = strsep(&rest, ","));) {
        LOCAL_BUF(name, RUN_TEXT_MAX);
        LOCAL_BUF(sql, RUN_TEXT_MAX);
        sql_literal(&name, "", run_db_user(r));
        sql_literal(&name, "@", grants_host_is_anywhere(host) ? "NETWORK_OF_THE_NODES" : host);
        if (host == list) {
            sql_literal(&sql, "", run_db_user(r));
            sql_literal(&sql, "@", strrchr(account, '@') + 1);
            run_explain(r, "  RENAME USER %s TO %s;", buf_cstr(&sql), buf_cstr(&name));
            continue;
        }
        run_explain(r, "  CREATE USER %s IDENTIFIED BY 'PASSWORD';", buf_cstr(&name));
        for (size_t i = 0; i < grants.nrows; i++, buf_reset(&sql)) {
            const char *line = result_value(&grants, i, 0, nullptr);
            if (line && relay_account_put_grant(line, buf_cstr(&name), &sql)) {
                run_explain(r, "  %s", buf_cstr(&sql));
            }
        }
    }
}

/* `names` is a list of literals. */
static void relay_account_put_open(struct run *r, struct server *s, const char *names,
                                   struct buf *accounts)
{
    server_ask(r, s, "SELECT User, Host FROM mysql.user WHERE User IN (%s) ORDER BY User", names);
    for (size_t i = 0; run_ok(r) && i < r->rows.nrows; i++) {
        if (grants_host_is_anywhere(run_cell(r, i, "Host"))) {
            sql_literal(accounts, accounts->len ? ", " : "", run_cell(r, i, "User"));
            sql_literal(accounts, "@", run_cell(r, i, "Host"));
        }
    }
}

/* A restricted account may have a twin with the same name that is not. The reader's own login
 * cannot see that one, but the failover account can. */
static void relay_account_refuse_twin(struct run *r, const char *address)
{
    struct credential c;
    LOCAL_SERVER(source);
    LOCAL_BUF(name, RUN_TEXT_MAX);
    LOCAL_BUF(twins, RUN_TEXT_MAX);
    sql_literal(&name, "", run_db_user(r));
    if (!credential_try(r, address, &c, OWN_FAILOVER, r->password) || !c.users[OWN_FAILOVER][0]) {
        return;
    }
    struct attempt attempt = run_attempt(r);
    r->options.user = c.users[OWN_FAILOVER];
    if (server_connect(r, &source, address)) {
        relay_account_put_open(r, &source, buf_cstr(&name), &twins);
    }
    r->options.user = nullptr;
    run_recover(r, attempt, nullptr); /* only a node may log in with it; the leader checks again */
    if (twins.len) {
        run_fail(r, ERROR_account_unrestricted, MSG_TWIN, buf_cstr(&twins), buf_cstr(&twins));
    }
}

bool relay_account_check(struct run *r)
{
    LOCAL_SERVER(source);
    struct attempt attempt = run_attempt(r);
    r->has_login_policy = true;
    LOCAL_STR(address) = mem_str(run_status(r, STATUS_source));
    if (!address[0] || !server_connect(r, &source, address)) {
        run_recover(r, attempt, "cannot check from which hosts the database account may log in");
        return run_ok(r);
    }
    LOCAL_STR(account) = mem_str(server_value(r, &source, "SELECT CURRENT_USER()"));
    if (strchr(account, '@') && grants_host_is_anywhere(strrchr(account, '@') + 1)) {
        relay_account_refuse(r, &source, account);
    } else if (run_ok(r)) {
        relay_account_refuse_twin(r, address);
    }
    return run_ok(r);
}

void relay_account_list_open(struct run *r, struct server *s, struct buf *accounts)
{
    LOCAL_BUF(names, RUN_TEXT_MAX);
    bool is_listed = run_try(r, "SHOW USERS"); /* only an administrator may */
    for (size_t i = 0; is_listed && i < r->rows.nrows; i++) {
        if (value_is_yes(rows_text(&r->rows, i, USER_Relay))) {
            sql_literal(&names, names.len ? ", " : "", rows_text(&r->rows, i, USER_User));
        }
    }
    if (names.len) {
        relay_account_put_open(r, s, buf_cstr(&names), accounts);
    }
}
