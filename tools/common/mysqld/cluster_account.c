/* cluster_account.c: creates the cluster's account on a source.
 *
 * CREATE USER is a commit. On MySQL it waits for its acknowledgement, and meanwhile it holds a lock
 * that every login needs. If no replica acknowledges, no client can log in any more, not even the
 * cluster. So accounts are created only while semi-sync is off, or when it works. */
#include "tools/common/mysqld/cluster_account.h"

#include "protocol/base/mem.h"
#include "protocol/policy/setting_checks.h"
#include "tools/common/mysqld/semi_sync.h"
#include "tools/common/procedure/revert.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* clang-format off */
#define MSG_ACCOUNT_EXISTS \
    "%s already has an account '%s', and the cluster does not know its password. If you know it, set it:\n" \
    "holdfast source set host=%s port=%u user=%s password=-\n" \
    "If it belongs to a cluster that is permanently lost, disable semi-sync on the source, and run there:\n" \
    "DROP USER %s;\n" \
    "Then run this command again"
/* clang-format on */

#define OWN_USER "holdfast"

static bool account_exists(struct run *r, struct server *s, const char *user)
{
    LOCAL_BUF(name, RUN_TEXT_MAX);
    sql_literal(&name, "", user);
    return server_value(r, s, "SELECT 1 FROM mysql.user WHERE User = %s", buf_cstr(&name))[0];
}

bool cluster_account_choose(struct run *r, struct server *s, const char *used,
                            struct cluster_account *a)
{
    snprintf(a->user, sizeof a->user, "%.96s", used);
    a->is_new = !a->user[0] || !account_exists(r, s, a->user);
    if (!a->is_new) {
        return true;
    }
    snprintf(a->user, sizeof a->user, OWN_USER);
    if (account_exists(r, s, a->user)) {
        LOCAL_STR(accounts) = mem_str(server_value(
            r, s,
            "SELECT GROUP_CONCAT(QUOTE(User), '@', QUOTE(Host)) FROM mysql.user WHERE User = '" OWN_USER
            "'"));
        run_fail(r, ERROR_account_exists, MSG_ACCOUNT_EXISTS, s->name, a->user, s->addr.host,
                 (unsigned)s->addr.port, a->user, accounts);
    }
    return run_ok(r);
}

/* ---- the hosts of the nodes ---- */

/* Adds the host of a node, as a pattern for the account. For an IPv4 address this is the network
 * (10.1.2.%), so that a node that is added later can use the account too. */
bool cluster_account_check_hosts(struct run *r, size_t n)
{
    return n <= ACCOUNT_HOSTS_MAX ||
           run_fail(r, ERROR_limit_exceeded,
                    "an account has %zu hosts, but at most %d are supported", n, ACCOUNT_HOSTS_MAX);
}

void cluster_account_add_host(struct run *r, struct account_hosts *hosts, const char *host)
{
    unsigned char ip[4];
    char pattern[ACCOUNT_HOST_SIZE];
    if (inet_pton(AF_INET, host, ip) == 1 && ip[0] != 127) {
        snprintf(pattern, sizeof pattern, "%u.%u.%u.%%", ip[0], ip[1], ip[2]);
    } else {
        snprintf(pattern, sizeof pattern, "%s", host);
    }
    for (size_t i = 0; i < hosts->n; i++) {
        if (!strcmp(hosts->patterns[i], pattern)) {
            return;
        }
    }
    if (cluster_account_check_hosts(r, hosts->n + 1)) {
        snprintf(hosts->patterns[hosts->n++], ACCOUNT_HOST_SIZE, "%s", pattern);
    }
}

static void account_resolve(const char *name, char ip[ACCOUNT_HOST_SIZE])
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *found = NULL;
    if (getaddrinfo(name, NULL, &hints, &found) ||
        getnameinfo(found->ai_addr, found->ai_addrlen, ip, ACCOUNT_HOST_SIZE, NULL, 0,
                    NI_NUMERICHOST)) {
        snprintf(ip, ACCOUNT_HOST_SIZE, "%%"); /* the name is unknown here, so allow all hosts */
    }
    if (found) {
        freeaddrinfo(found);
    }
}

void cluster_account_find_hosts(struct run *r, struct server *s, struct account_hosts *hosts)
{
    struct env_addr addr;
    char server[ACCOUNT_HOST_SIZE], ip[ACCOUNT_HOST_SIZE];
    bool has_local_node = false;
    const char *pattern = getenv("HOLDFAST_ACCOUNT_HOST"); /* for nodes whose addresses change */
    if (pattern && pattern[0]) {
        cluster_account_add_host(r, hosts, pattern);
        return;
    }
    account_resolve(s->addr.host, server);
    run_sql(r, "SHOW CLUSTER MEMBERS");
    for (size_t i = 0; i < r->rows.nrows; i++) {
        if (env_addr_parse(rows_text(&r->rows, i, MEMBER_Address), PORT_CLIENTS, &addr, NULL)) {
            continue;
        }
        account_resolve(addr.host, ip);
        if (env_host_is_loopback(ip) && !env_host_is_loopback(server)) {
            has_local_node = true;
        } else {
            cluster_account_add_host(r, hosts, ip);
        }
    }
    /* A node that is known only by a loopback address is on this machine. So it connects from the
     * same host as this program. */
    if (has_local_node) {
        const char *at = strrchr(server_value(r, s, "SELECT USER()"), '@');
        cluster_account_add_host(r, hosts, at ? at + 1 : "%");
    }
}

/* ---- creating it ---- */

bool cluster_account_check_commits_return(struct run *r, struct server *s)
{
    enum { RECONNECT_S = 2 };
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

/* REFERENCES shows the definitions of tables, but no rows. A copy of the account gets it only if
 * the original has it. */
static void account_show_columns(struct run *r, struct server *s, const char *user,
                                 const char *name, bool is_copy)
{
    LOCAL_BUF(has, RUN_TEXT_MAX);
    sql_literal(
        &has,
        "SELECT 1 FROM mysql.user WHERE CAST(References_priv AS BINARY) = 'Y' AND User = ", user);
    if (is_copy && !server_value(r, s, "%s", buf_cstr(&has))[0]) {
        return;
    }
    struct attempt attempt = run_attempt(r);
    if (!server_change(r, s, "GRANT REFERENCES ON *.* TO %s", name) &&
        r->failure.number == ER_ACCESS_DENIED) {
        run_recover(
            r, attempt,
            "holdfast log show may be missing column names until the cluster's account has REFERENCES");
    }
}

/* from: a host for which the account exists; its password is copied. NULL: the account is new. */
static void account_create_for(struct run *r, struct server *s, const struct cluster_account *a,
                               const char *host, const char *from)
{
    LOCAL_SECRET(sql, RUN_TEXT_MAX);
    LOCAL_BUF(shown, RUN_TEXT_MAX);
    LOCAL_BUF(quoted, RUN_TEXT_MAX);
    sql_literal(&quoted, "", a->user);
    sql_literal(&quoted, "@", host);
    const char *name = buf_cstr(&quoted), *more = s->dialect.semi_sync_privilege;
    /* The link must get into a source that the gate has closed to ordinary accounts. */
    const char *own_limit = s->dialect.offline_login_option;
    if (from) {
        /* A replica with several sources may have this account from another cluster. */
        buf_printf(&sql, "CREATE USER IF NOT EXISTS %s", name);
        buf_printf(&shown, "%s IDENTIFIED ... (the password of '%s'@'%s')", buf_cstr(&sql), a->user,
                   from);
        cluster_account_put_options(r, s, a->user, from, &sql);
        server_change_secret(r, s, buf_cstr(&sql), buf_cstr(&shown));
        revert_add(r, s, "DROP USER IF EXISTS %s", name);
    } else {
        cluster_account_create_user(r, s, "CREATE USER IF NOT EXISTS", name, a->password, "");
    }
    server_change(r, s, "GRANT REPLICATION SLAVE, REPLICATION CLIENT%s ON *.* TO %s%s", more, name,
                  own_limit);
    struct attempt attempt = run_attempt(r);
    if (s->dialect.has_dynamic_privileges && run_ok(r) &&
        !server_change(r, s, "GRANT CONNECTION_ADMIN ON *.* TO %s", name) &&
        r->failure.number == ER_SPECIFIC_ACCESS_DENIED) {
        run_recover(
            r, attempt,
            "the gate cannot be installed until the cluster's account has CONNECTION_ADMIN");
    }
    account_show_columns(r, s, a->user, name, from != NULL);
}

/* Creates an existing account for the hosts of nodes that joined later. */
static void account_extend(struct run *r, struct server *s, const struct cluster_account *a,
                           const struct account_hosts *hosts)
{
    bool begun = false;
    for (size_t i = 0; i < hosts->n; i++) {
        LOCAL_BUF(sql, RUN_TEXT_MAX);
        sql_literal(&sql, "SELECT Host, ", hosts->patterns[i]);
        sql_literal(&sql, " LIKE Host AS fits FROM mysql.user WHERE User = ", a->user);
        LOCAL_STR(from) =
            mem_str(server_value(r, s, "%s ORDER BY fits DESC LIMIT 1", buf_cstr(&sql)));
        if (!strcmp(run_cell(r, 0, "fits"), "0") && cluster_account_check_commits_return(r, s)) {
            if (!begun) {
                run_say(r, "Extend the cluster's account to nodes at other addresses:");
            }
            begun = true;
            account_create_for(r, s, a, hosts->patterns[i], from);
        }
    }
}

bool cluster_account_create(struct run *r, struct server *s, struct cluster_account *a)
{
    struct account_hosts hosts = {.n = 0};
    struct env_addr via;
    if (r->options.via && !env_addr_parse(r->options.via, PORT_CLIENTS, &via, NULL)) {
        cluster_account_add_host(r, &hosts, via.host);
    } else {
        cluster_account_find_hosts(r, s, &hosts);
    }
    if (!a->is_new) {
        account_extend(r, s, a, &hosts);
        return run_ok(r);
    }
    cluster_account_check_commits_return(r, s);
    if (password_make(a->password)) {
        run_fail(r, ERROR_system_error,
                 "cannot generate a password: no random numbers are available");
    }
    run_say(r, "Create an account for the cluster:");
    for (size_t i = 0; i < hosts.n; i++) {
        account_create_for(r, s, a, hosts.patterns[i], NULL);
    }
    return run_ok(r);
}

/* The server tells the address only in the text of its error: "Access denied for user
 * 'holdfast'@'172.17.0.1'". */
bool cluster_account_admit_denied(struct run *r, struct server *s, const struct cluster_account *a,
                                  const char *error)
{
    LOCAL_STR(before) = mem_printf("Access denied for user '%s'@'", a->user);
    const char *at = a->is_new ? strstr(error, before) : NULL;
    /* MySQL may refuse the login of an unknown account with error 1524 in place of "Access denied".
     * That error does not say from which host the node has connected. So create the account for the
     * host of this program, which usually runs on a node. */
    if (a->is_new && strstr(error, "(1524)")) {
        const char *sign = strrchr(server_value(r, s, "SELECT USER()"), '@');
        LOCAL_STR(own) = mem_str(sign ? sign + 1 : "");
        if (own[0]) {
            account_create_for(r, s, a, own, NULL);
        }
        return own[0];
    }
    size_t n = at ? strcspn(at + strlen(before), "'") : 0;
    if (!n || n >= ACCOUNT_HOST_SIZE) {
        return false;
    }
    LOCAL_STR(host) = mem_printf("%.*s", (int)n, at + strlen(before));
    account_create_for(r, s, a, host, NULL);
    return true;
}

/* CHECK REPLICATION SOURCE returns the GRANT to run. It is not written to the binlog: on a replica
 * without this account it would fail and stop replication. */
bool cluster_account_complete_grants(struct run *r, struct server *s,
                                     const struct cluster_account *a)
{
    LOCAL_BUF(grant, RUN_TEXT_MAX);
    if (a->is_new || r->options.dry_run) {
        return run_ok(r);
    }
    run_sql(r, "CHECK REPLICATION SOURCE");
    for (size_t i = 0; !grant.len && i < r->rows.nrows; i++) {
        if (!strcmp(rows_text(&r->rows, i, SOURCE_CHECK_Name), "grants")) {
            buf_str(&grant, rows_text(&r->rows, i, SOURCE_CHECK_Statement));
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

/* ---- a password that expires ---- */

static void account_find_expiring(struct run *r, struct server *s, struct account_hosts *expiring)
{
    struct account_hosts all = {.n = 0};
    server_ask(r, s, "SHOW GLOBAL VARIABLES LIKE 'default\\_password\\_lifetime'");
    unsigned long lifetime = strtoul(run_cell(r, 0, "Value"), NULL, 10);
    server_ask(r, s, "SELECT Host FROM mysql.user WHERE User = '" OWN_USER "'");
    for (; all.n < r->rows.nrows && cluster_account_check_hosts(r, r->rows.nrows); all.n++) {
        snprintf(all.patterns[all.n], ACCOUNT_HOST_SIZE, "%s", run_cell(r, all.n, "Host"));
    }
    for (size_t i = 0; i < all.n; i++) {
        LOCAL_SECRET(options, RUN_TEXT_MAX);
        cluster_account_put_options(r, s, OWN_USER, all.patterns[i], &options);
        if (setting_checks_password_days(buf_cstr(&options), lifetime)) {
            memcpy(expiring->patterns[expiring->n++], all.patterns[i], ACCOUNT_HOST_SIZE);
        }
    }
}

void cluster_account_end_expiry(struct run *r, struct server *s, const struct account_hosts *hosts)
{
    for (size_t i = 0; i < hosts->n; i++) {
        LOCAL_BUF(name, RUN_TEXT_MAX);
        sql_literal(&name, "'" OWN_USER "'@", hosts->patterns[i]);
        server_change(r, s, "ALTER USER IF EXISTS %s%s", buf_cstr(&name),
                      s->dialect.password_never_expires);
    }
}

void cluster_account_end_expiry_here(struct run *r, struct server *s,
                                     const struct cluster_account *a, struct account_hosts *hosts)
{
    if (!run_ok(r) || a->is_new || strcmp(a->user, OWN_USER) != 0) {
        return;
    }
    account_find_expiring(r, s, hosts);
    if (hosts->n) {
        run_say(r, "Keep the password of the cluster's account from expiring:");
    }
    if (hosts->n && server_change(r, s, "SET sql_log_bin = 0")) {
        cluster_account_end_expiry(r, s, hosts);
        struct cleanup cleanup = run_cleanup_begin(r);
        server_change(r, s, "SET sql_log_bin = 1");
        run_cleanup_end(r, &cleanup);
    }
}
