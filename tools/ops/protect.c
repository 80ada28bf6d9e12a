/* protect.c: `holdfast source protect HOST` protects a master that is in use, without stopping it.
 *
 * Happy path:
 * - Create an account for the cluster, and install the semi-sync plugin, still switched off.
 * - Make the cluster follow the master, and wait until it has caught up.
 * - Switch semi-sync on with a timeout of one second. So no commit waits longer, whatever goes
 *   wrong.
 * - When commits have been acknowledged, raise the timeout and make the settings permanent.
 *
 * The order matters, because CREATE USER is written to the binlog. On MySQL it waits for its
 * acknowledgement, and meanwhile it holds a lock that every login needs. If no replica
 * acknowledges, nobody can log in any more, not even the cluster. So accounts are created only
 * while semi-sync is off, or when it works.
 *
 * Failure modes: after an error, a signal or the end of --wait, all steps are undone, the last one
 * first. If this program dies, the timeout of one second limits the harm. */
#include "tools/ops/server.h"

#include <arpa/inet.h>
#include <inttypes.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

enum {
    SQL_SIZE = 1024,   /* max bytes of an SQL statement */
    HOSTS_MAX = 16,    /* create the account for at most this many hosts */
    HOST_SIZE = 256,   /* max bytes of a host name */
    LOGIN_S = 15,      /* give up if the cluster's connection to the server fails for this long */
    WATCH_LEAST_S = 2, /* watch the acknowledgements for at least this time */
    WATCH_S = 30,      /* give up if commits are not acknowledged within this time */
    ENOUGH_ACKS = 10,  /* so many acknowledged commits prove that semi-sync works */
    /* on a server with few commits: after this time one acknowledged commit is enough */
    IDLE_S = 3
};

/* The settings that protect a server, in the order in which they are set. The first two concern its
 * disk. The others are those of semi-sync, whose names depend on the plugin. */
enum { SYNC_BINLOG, FLUSH_LOG, WAIT_POINT, NO_REPLICA, TIMEOUT, ENABLED, N_SETTINGS };
static const struct {
    const char *name, *old_name, *value;
} PROTECTING[N_SETTINGS] = {
    {"sync_binlog", "sync_binlog", "1"},
    {"innodb_flush_log_at_trx_commit", "innodb_flush_log_at_trx_commit", "1"},
    {"rpl_semi_sync_source_wait_point", "rpl_semi_sync_master_wait_point", "AFTER_SYNC"},
    {"rpl_semi_sync_source_wait_no_replica", "rpl_semi_sync_master_wait_no_slave", "ON"},
    {"rpl_semi_sync_source_timeout", "rpl_semi_sync_master_timeout", "1000"},
    {"rpl_semi_sync_source_enabled", "rpl_semi_sync_master_enabled", "ON"},
};

struct protection {
    struct work *w;
    struct cli *cli;
    struct target *t;
    struct steps steps;
    struct result vars; /* SHOW GLOBAL VARIABLES; read again after INSTALL PLUGIN */
    const char *plugin; /* rpl_semi_sync_source or rpl_semi_sync_master */
    const char *names[N_SETTINGS];
    /* One more privilege for the cluster's account. MariaDB: the one to switch semi-sync on,
     * because the cluster does that after each restart of the server. MySQL: "" */
    const char *admin;
    bool mariadb, was_on;
    bool durable; /* also set sync_binlog and innodb_flush_log_at_trx_commit to 1 */
    char user[100], password[64];
    bool new_user;
    char account_host[HOSTS_MAX][HOST_SIZE];
    size_t n_hosts;
    bool follows; /* the cluster follows this server already */
};

/* ---- asking the server ---- */

static const char *protect_variable(const struct protection *p, const char *name)
{
    return rows_find(&p->vars, "", name);
}

static bool protect_variable_is(const struct protection *p, const char *name, const char *value)
{
    const char *v = protect_variable(p, name);
    return v && !strcasecmp(v, value);
}

struct acks {
    uint64_t yes, no, clients, waiting;
    bool on;
};

static int protect_ask_acks(const struct protection *p, struct acks *a)
{
    LOCAL_RESULT(r);
    int rv = target_ask(p->t, "SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync%'", &r);
    const char *names[] = {"yes_tx", "no_tx", "clients", "wait_sessions"};
    uint64_t *to[] = {&a->yes, &a->no, &a->clients, &a->waiting};
    char prefix[64];
    snprintf(prefix, sizeof prefix, "%s_", p->plugin);
    for (size_t i = 0; i < 4; i++) {
        const char *v = rows_find(&r, prefix, names[i]);
        *to[i] = v ? strtoull(v, NULL, 10) : 0;
    }
    a->on = value_is_yes(rows_find(&r, prefix, "status"));
    return rv;
}

/* Finds out what kind of server this is, and whether it can be protected at all. */
static int protect_look_at_server(struct protection *p)
{
    LOCAL_RESULT(r);
    /* While a statement of ours waits for a lock, the server's other sessions queue up after it. So
     * it may wait only for a short time. */
    int rv = target_ask(p->t, "SET SESSION lock_wait_timeout = 5", &r);
    rv = rv ? rv : target_ask(p->t, "SHOW GLOBAL VARIABLES", &p->vars);
    if (rv) {
        return rv;
    }
    p->mariadb = p->t->flavour == FLAVOUR_MARIADB;
    p->admin = !p->mariadb               ? ""
               : p->t->version >= 100500 ? ", REPLICATION MASTER ADMIN"
                                         : ", SUPER";
    bool newer = !p->mariadb && p->t->version >= 80026;
    bool source = protect_variable(p, "rpl_semi_sync_source_enabled") ||
                  (newer && !protect_variable(p, "rpl_semi_sync_master_enabled"));
    p->plugin = source ? "rpl_semi_sync_source" : "rpl_semi_sync_master";
    for (size_t i = 0; i < N_SETTINGS; i++) {
        p->names[i] = source ? PROTECTING[i].name : PROTECTING[i].old_name;
    }
    p->was_on = value_is_yes(protect_variable(p, p->names[ENABLED]));
    const char *engine = protect_variable(p, "binlog_storage_engine");
    if (!value_is_yes(protect_variable(p, "log_bin"))) {
        return report_error(
            "%s writes no binlog. Put log_bin = mysql-bin into its configuration, and restart it",
            p->t->name);
    }
    if (engine && engine[0]) {
        return report_error(
            "%s keeps its binlog inside a storage engine: such a server cannot wait for acknowledgements. Remove binlog_storage_engine from its configuration, and restart it",
            p->t->name);
    }
    if (p->mariadb && !protect_variable(p, p->names[ENABLED])) {
        return report_error("%s has no semi-sync; MariaDB 10.3 or later is needed", p->t->name);
    }
    return OUTCOME_OK;
}

/* A replica is rarely the server that clients write to. On a replica, the new account would be a
 * transaction that no other server has. */
static int protect_confirm_replica(struct protection *p)
{
    struct errmsg em;
    if (target_look_at_replication(p->t, &em)) {
        return report_error("%s", em.text);
    }
    if (!p->t->channels ||
        cli_confirm(
            p->cli,
            "%s is a replica of %s. Protect the server that clients write to. Is that %s all the same?",
            p->t->name, p->t->source, p->t->name)) {
        return OUTCOME_OK;
    }
    LOCAL_BUF(sql, SQL_SIZE);
    target_promote(p->t, &sql);
    return report_error(
        "nothing was changed: %s is a replica of %s. If it is the new master, run there first:\n%sIf clients write to it although it is a replica: --yes",
        p->t->name, p->t->source, buf_cstr(&sql));
}

/* ---- the cluster ---- */

/* Does the server have the account that the cluster uses? A promoted replica has it. */
static int protect_find_user(struct protection *p, bool *exists)
{
    LOCAL_RESULT(r);
    LOCAL_BUF(sql, SQL_SIZE);
    sql_literal(&sql, "SELECT COUNT(*) FROM mysql.user WHERE User = ", p->user);
    int rv = target_ask(p->t, buf_cstr(&sql), &r);
    const char *n = rv ? NULL : result_value(&r, 0, 0, NULL);
    *exists = n && strcmp(n, "0") != 0;
    return rv;
}

/* Finds out which source the cluster follows, and with which account. */
static int protect_look_at_cluster(struct protection *p)
{
    const struct env_addr *addr = &p->w->addrs[0];
    LOCAL_RESULT(r);
    char port[8], now[300] = "";
    bool running = false, connected = false, same = false, exists = false;
    snprintf(port, sizeof port, "%u", (unsigned)addr->port);
    int rv = node_query(&p->cli->node, "SHOW REPLICA STATUS", &r);
    if (!rv && r.nrows) {
        const char *host = rows_either(&r, "Source_Host", "Master_Host"),
                   *at = rows_either(&r, "Source_Port", "Master_Port");
        const char *io = rows_either(&r, "Replica_IO_Running", "Slave_IO_Running");
        running = strcasecmp(io, "No") != 0;
        connected = strcasecmp(io, "Yes") == 0;
        same = !strcmp(host, addr->host) && !strcmp(at, port);
        snprintf(now, sizeof now, "%.250s:%.10s", host, at);
        snprintf(p->user, sizeof p->user, "%.96s", rows_either(&r, "Source_User", "Master_User"));
    }
    if (!rv && running && !same) {
        return report_error(
            "the cluster follows %s. To protect %s instead, run holdfast source %s, and then this command again",
            now, p->t->name, connected ? "release" : "stop");
    }
    p->follows = running;
    if (!rv && p->user[0]) {
        rv = protect_find_user(p, &exists);
    }
    if (!rv && !exists) {
        snprintf(p->user, sizeof p->user, "holdfast");
        rv = protect_find_user(p, &exists);
        p->new_user = true;
        if (!rv && exists) {
            return report_error(
                "%s already has an account '%s', and the cluster does not know its password. Set it, and run this command again:\nholdfast source set host=%s port=%s user=%s password=-",
                p->t->name, p->user, addr->host, port, p->user);
        }
    }
    return rv;
}

/* ---- the account ---- */

/* Adds the host of a node, as a pattern for the account. For an IPv4 address this is the network
 * (10.1.2.%), so that a node that is added later can use the account too. */
static void protect_add_host(struct protection *p, const char *host)
{
    unsigned char ip[4];
    char pattern[HOST_SIZE];
    if (inet_pton(AF_INET, host, ip) == 1 && ip[0] != 127) {
        snprintf(pattern, sizeof pattern, "%u.%u.%u.%%", ip[0], ip[1], ip[2]);
    } else {
        snprintf(pattern, sizeof pattern, "%s", host);
    }
    for (size_t i = 0; i < p->n_hosts; i++) {
        if (!strcmp(p->account_host[i], pattern)) {
            return;
        }
    }
    if (p->n_hosts < HOSTS_MAX) {
        snprintf(p->account_host[p->n_hosts++], HOST_SIZE, "%s", pattern);
    }
}

static void protect_resolve(const char *name, char ip[HOST_SIZE])
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *found = NULL;
    if (getaddrinfo(name, NULL, &hints, &found) ||
        getnameinfo(found->ai_addr, found->ai_addrlen, ip, HOST_SIZE, NULL, 0, NI_NUMERICHOST)) {
        snprintf(ip, HOST_SIZE, "%%"); /* the name is unknown here, so allow all hosts */
    }
    if (found) {
        freeaddrinfo(found);
    }
}

/* Asks the server from which host this program connects. A node on this machine that is known only
 * by a loopback address connects from the same host. */
static int protect_own_host(struct protection *p, char host[HOST_SIZE])
{
    LOCAL_RESULT(r);
    int rv = target_ask(p->t, "SELECT USER()", &r);
    const char *user = rv ? NULL : result_value(&r, 0, 0, NULL),
               *at = user ? strrchr(user, '@') : NULL;
    snprintf(host, HOST_SIZE, "%s", at ? at + 1 : "%");
    return rv;
}

static int protect_find_hosts(struct protection *p)
{
    LOCAL_RESULT(r);
    struct env_addr addr;
    char server[HOST_SIZE], ip[HOST_SIZE];
    if (p->cli->via) {
        if (env_addr_parse(p->cli->via, NODE_PORT, &addr, NULL) || addr.is_path) {
            return report_usage("--via: '%s' is not HOST or HOST:PORT", p->cli->via);
        }
        protect_add_host(p, addr.host);
        return OUTCOME_OK;
    }
    protect_resolve(p->w->addrs[0].host, server);
    int rv = node_query(&p->cli->node, "SHOW CLUSTER MEMBERS", &r);
    for (size_t i = 0; !rv && i < r.nrows; i++) {
        const char *address = result_get(&r, i, "Address");
        if (!address || env_addr_parse(address, NODE_PORT, &addr, NULL)) {
            continue;
        }
        protect_resolve(addr.host, ip);
        if (env_host_is_loopback(ip) && !env_host_is_loopback(server)) {
            rv = protect_own_host(p, ip);
        }
        protect_add_host(p, ip);
    }
    return rv;
}

/* CREATE USER is a commit: refuse if it would wait for an acknowledgement that never comes. */
static int protect_may_create(struct protection *p)
{
    struct acks a;
    int rv = protect_ask_acks(p, &a);
    if (!rv && a.on && !a.clients) {
        return report_error(
            "semi-sync is on at %s, and no replica acknowledges: commits wait, and CREATE USER would block every login. First run there: SET GLOBAL %s = OFF",
            p->t->name, p->names[ENABLED]);
    }
    return rv;
}

/* Appends the part of SHOW CREATE USER after the name: the hash of the password, and the account's
 * options. */
static int protect_read_account(struct protection *p, const char *host, struct buf *rest)
{
    LOCAL_RESULT(r);
    LOCAL_BUF(sql, SQL_SIZE);
    sql_literal(&sql, "SHOW CREATE USER ", p->user);
    sql_literal(&sql, "@", host);
    int rv = p->mariadb ? OUTCOME_OK
                        : target_ask(p->t, "SET print_identified_with_as_hex = ON", &r);
    rv = rv ? rv : target_ask(p->t, buf_cstr(&sql), &r);
    const char *text = rv ? NULL : result_value(&r, 0, 0, NULL);
    text = text ? strstr(text, " IDENTIFIED ") : NULL;
    buf_str(rest, text ? text : "");
    return rv;
}

/* Creates the account for one host. The statements are written to the binlog, so a replica that is
 * promoted later has the account too. from: a host for which the account exists; its password is
 * copied. NULL: the account is new. */
static int protect_create_account(struct protection *p, const char *host, const char *from)
{
    char account[400], drop[450], shown[700];
    LOCAL_SECRET(sql, SQL_SIZE);
    int rv = OUTCOME_OK;
    snprintf(account, sizeof account, "'%s'@'%.250s'", p->user, host);
    snprintf(drop, sizeof drop, "DROP USER IF EXISTS %s", account);
    if (from) {
        buf_printf(&sql, "CREATE USER %s", account);
        snprintf(shown, sizeof shown, "%s IDENTIFIED ... (the password of '%s'@'%.100s')",
                 buf_cstr(&sql), p->user, from);
        rv = protect_read_account(p, from, &sql);
    } else {
        buf_printf(&sql, "CREATE USER IF NOT EXISTS %s IDENTIFIED BY ", account);
        snprintf(shown, sizeof shown, "%s'...'", buf_cstr(&sql));
        sql_literal(&sql, "", p->password);
    }
    rv = rv ? rv : steps_run(&p->steps, STEP_SERVER, buf_cstr(&sql), shown, drop);
    snprintf(shown, sizeof shown, "GRANT REPLICATION SLAVE, REPLICATION CLIENT%s ON *.* TO %s",
             p->admin, account);
    return rv ? rv : steps_run(&p->steps, STEP_SERVER, shown, NULL, NULL);
}

/* Creates the account for the hosts of nodes that joined later, if the existing account does not
 * allow them. */
static int protect_extend_accounts(struct protection *p)
{
    bool begun = false;
    int rv = protect_find_hosts(p);
    for (size_t i = 0; !rv && i < p->n_hosts; i++) {
        LOCAL_RESULT(r);
        LOCAL_BUF(sql, SQL_SIZE);
        sql_literal(&sql, "SELECT Host, ", p->account_host[i]);
        sql_literal(&sql, " LIKE Host AS fits FROM mysql.user WHERE User = ", p->user);
        buf_str(&sql, " ORDER BY fits DESC LIMIT 1");
        rv = target_ask(p->t, buf_cstr(&sql), &r);
        const char *from = rv ? NULL : result_value(&r, 0, 0, NULL),
                   *fits = from ? result_value(&r, 0, 1, NULL) : "1";
        if (!rv && fits && !strcmp(fits, "0")) {
            rv = protect_may_create(p);
            if (!rv && !begun) {
                steps_say(&p->steps, "Extend the cluster's account to nodes at other addresses:\n");
            }
            begun = true;
            rv = rv ? rv : protect_create_account(p, p->account_host[i], from);
        }
    }
    return rv;
}

static int protect_make_accounts(struct protection *p)
{
    if (!p->new_user) {
        return protect_extend_accounts(p);
    }
    int rv = protect_may_create(p);
    rv = rv ? rv : protect_find_hosts(p);
    if (!rv && password_make(p->password)) {
        rv = report_error("cannot make a password");
    }
    steps_say(&p->steps, "Create an account for the cluster:\n");
    for (size_t i = 0; !rv && i < p->n_hosts; i++) {
        rv = protect_create_account(p, p->account_host[i], NULL);
    }
    return rv;
}

/* ---- the plugin ---- */

/* Deletes the plugin's row in mysql.plugin.
 *
 * A server that was restored from an SQL dump has this row, but loads the plugin only at its next
 * start. Until then INSTALL PLUGIN fails, because the row exists already. */
static int protect_forget_plugin(struct protection *p)
{
    LOCAL_RESULT(r);
    char sql[SQL_SIZE];
    snprintf(sql, sizeof sql, "SELECT name FROM mysql.plugin WHERE name = '%s'", p->plugin);
    int rv = target_ask(p->t, sql, &r);
    if (rv || !r.nrows) {
        return rv;
    }
    snprintf(sql, sizeof sql, "DELETE FROM mysql.plugin WHERE name = '%s'", p->plugin);
    rv = steps_run(&p->steps, STEP_SERVER, "SET SESSION sql_log_bin = OFF", NULL, NULL);
    rv = rv ? rv : steps_run(&p->steps, STEP_SERVER, sql, NULL, NULL);
    return rv ? rv : steps_run(&p->steps, STEP_SERVER, "SET SESSION sql_log_bin = ON", NULL, NULL);
}

static int protect_install_plugin(struct protection *p)
{
    char install[SQL_SIZE], uninstall[SQL_SIZE];
    if (protect_variable(p, p->names[ENABLED])) {
        return OUTCOME_OK;
    }
    snprintf(install, sizeof install, "INSTALL PLUGIN %s SONAME 'semisync_%s.so'", p->plugin,
             strrchr(p->plugin, '_') + 1);
    snprintf(uninstall, sizeof uninstall, "UNINSTALL PLUGIN %s", p->plugin);
    steps_say(&p->steps, "Install the semi-sync plugin, still switched off:\n");
    int rv = protect_forget_plugin(p);
    rv = rv ? rv : steps_run(&p->steps, STEP_SERVER, install, NULL, uninstall);
    if (rv || p->cli->dry_run) {
        return rv;
    }
    result_reset(&p->vars);
    return target_ask(p->t, "SHOW GLOBAL VARIABLES", &p->vars);
}

/* ---- following ---- */

static int protect_begin_following(struct protection *p)
{
    const struct env_addr *addr = &p->w->addrs[0];
    LOCAL_SECRET(sql, SQL_SIZE);
    char shown[SQL_SIZE];
    if (p->follows) {
        return OUTCOME_OK;
    }
    sql_literal(&sql, "CHANGE REPLICATION SOURCE TO SOURCE_HOST=", addr->host);
    buf_printf(&sql, ", SOURCE_PORT=%u", (unsigned)addr->port);
    if (p->new_user) {
        buf_printf(&sql, ", SOURCE_USER='%s', SOURCE_PASSWORD=", p->user);
    }
    snprintf(shown, sizeof shown, "%s%s", buf_cstr(&sql), p->new_user ? "'...'" : "");
    if (p->new_user) {
        sql_literal(&sql, "", p->password);
    }
    steps_say(&p->steps, "Follow the master:\n");
    int rv = steps_run(&p->steps, STEP_CLUSTER, buf_cstr(&sql), shown,
                       p->new_user ? "RESET REPLICA ALL" : NULL);
    return rv ? rv : steps_run(&p->steps, STEP_CLUSTER, "START REPLICA", NULL, "STOP REPLICA");
}

/* Reads the host of a node from the server's error "Access denied for user
 * 'holdfast'@'172.17.0.1'". */
static bool protect_denied_host(const struct protection *p, const char *error, char host[HOST_SIZE])
{
    char text[200];
    snprintf(text, sizeof text, "Access denied for user '%s'@'", p->user);
    const char *at = p->new_user ? strstr(error, text) : NULL;
    size_t n = at ? strcspn(at + strlen(text), "'") : 0;
    if (n && n < HOST_SIZE) {
        snprintf(host, HOST_SIZE, "%.*s", (int)n, at + strlen(text));
    }
    return n && n < HOST_SIZE;
}

/* Waits until the cluster streams from the server, has caught up, and is registered for
 * semi-sync. */
static int protect_await_level(struct protection *p)
{
    double began = clock_seconds(), failing = 0, shown_at = 0;
    bool again = false;
    char shown[64] = "", host[HOST_SIZE];
    while (!p->cli->dry_run) {
        LOCAL_RESULT(r);
        struct acks a = {0};
        int rv = node_query(&p->cli->node, "SHOW CLUSTER STATUS LIKE 'Holdfast_source%'", &r);
        rv = rv ? rv : protect_ask_acks(p, &a);
        const char *phase = status_get_text(&r, "source_phase"),
                   *error = status_get_text(&r, "source_error"),
                   *behind = status_get_text(&r, "source_lag");
        bool streams = !strcmp(phase, "streaming"), level = !strcmp(behind, "0");
        failing = streams || !error[0] ? 0 : failing > 0 ? failing : clock_seconds();
        if (!rv && !strcmp(phase, "not following")) {
            rv = report_error("the cluster cannot follow %s: %s", p->t->name, error);
        } else if (!rv && failing > 0 && !again && protect_denied_host(p, error, host)) {
            again = true;
            rv = protect_create_account(p, host, NULL);
        } else if (!rv && failing > 0 && clock_seconds() - failing >= LOGIN_S) {
            rv = report_error("the cluster cannot reach %s: %s", p->t->name, error);
        } else if (!rv && p->cli->wait && clock_seconds() - began >= p->cli->wait) {
            rv = report_error(
                "the cluster has not caught up after %u s. It keeps what it has: run this command again to continue from there",
                p->cli->wait);
        } else if (!rv && streams && !level && strcmp(behind, shown) != 0 &&
                   clock_seconds() >= shown_at + 1) {
            steps_say(&p->steps, "  %s bytes to go\n", behind);
            snprintf(shown, sizeof shown, "%s", behind);
            shown_at = clock_seconds();
        }
        rv = rv ? rv : steps_check_signal();
        if (rv || (streams && level && a.clients)) {
            if (!rv && a.clients > 1) {
                steps_say(
                    &p->steps,
                    "  NOTE: %" PRIu64
                    " other semi-sync replica%s there may acknowledge commits instead of the cluster. What to do: holdfast source check\n",
                    a.clients - 1, a.clients == 2 ? "" : "s");
            }
            return rv;
        }
        clock_nap();
    }
    return OUTCOME_OK;
}

/* Grants the privileges that an existing account lacks. CHECK REPLICATION SOURCE returns the GRANT
 * to run. The GRANT is not written to the binlog: on a replica without this account it would fail
 * and stop replication. */
static int protect_complete_grants(struct protection *p)
{
    LOCAL_RESULT(r);
    int rv = OUTCOME_OK;
    if (p->new_user || p->cli->dry_run) {
        return rv;
    }
    rv = node_query(&p->cli->node, "CHECK REPLICATION SOURCE", &r);
    for (size_t i = 0; !rv && i < r.nrows; i++) {
        const char *sql = rows_cell(&r, i, "Statement");
        if (!strcmp(rows_cell(&r, i, "Name"), "grants") && sql[0]) {
            rv = steps_run(&p->steps, STEP_SERVER, "SET sql_log_bin = 0", NULL,
                           "SET sql_log_bin = 1");
            rv = rv ? rv : steps_run(&p->steps, STEP_SERVER, sql, NULL, NULL);
            rv = rv ? rv : steps_run(&p->steps, STEP_SERVER, "SET sql_log_bin = 1", NULL, NULL);
        }
    }
    return rv;
}

/* ---- semi-sync ---- */

/* Sets one variable. If the step is undone, the variable gets its old value. */
static int protect_set_variable(struct protection *p, const char *name, const char *value)
{
    char sql[SQL_SIZE], undo[SQL_SIZE];
    const char *old = protect_variable(p, name);
    snprintf(sql, sizeof sql, "SET GLOBAL %s = %s", name, value);
    snprintf(undo, sizeof undo, "SET GLOBAL %s = %s", name, old ? old : "DEFAULT");
    return steps_run(&p->steps, STEP_SERVER, sql, NULL, undo);
}

static int protect_switch_on(struct protection *p)
{
    int rv = OUTCOME_OK;
    steps_say(&p->steps, p->was_on ? "Semi-sync is already on:\n"
                                   : "Switch semi-sync on, with a timeout of one second:\n");
    for (size_t i = p->durable ? 0 : WAIT_POINT; !rv && i < (p->was_on ? TIMEOUT : N_SETTINGS);
         i++) {
        rv = protect_set_variable(p, p->names[i], PROTECTING[i].value);
    }
    return rv;
}

static int protect_watch_acks(struct protection *p)
{
    struct acks first, a;
    double began = clock_seconds();
    bool tried = false;
    /* read-only: probably a replica that is being promoted, so no client commits */
    bool idle = protect_variable_is(p, "read_only", "ON");
    if (p->cli->dry_run) {
        return OUTCOME_OK;
    }
    int rv = protect_ask_acks(p, &first);
    while (!rv) {
        clock_nap();
        rv = protect_ask_acks(p, &a);
        rv = rv ? rv : steps_check_signal();
        uint64_t acked = a.yes - first.yes;
        double took = clock_seconds() - began;
        if (rv) {
            return rv;
        }
        if (a.no != first.no) {
            steps_say(&p->steps,
                      "  %" PRIu64
                      " commits were not acknowledged within a second; still watching\n",
                      a.no - first.no);
            first = a;
        } else if (a.on && acked && (idle || (acked >= ENOUGH_ACKS && took >= WATCH_LEAST_S))) {
            steps_say(&p->steps, "  %" PRIu64 " commit%s acknowledged, none timed out\n", acked,
                      acked == 1 ? " was" : "s were");
            return OUTCOME_OK;
        } else if (took >= WATCH_S) {
            return report_error(
                "commits on %s are not acknowledged. For the reason see holdfast status, and the log of the leader",
                p->t->name);
        } else if (!acked && !a.waiting && idle && !tried) {
            tried = true;
            /* No client commits, so make a commit. This statement is written to the binlog, and
             * changes nothing. */
            rv = steps_run(&p->steps, STEP_SERVER,
                           "DROP TABLE IF EXISTS mysql.holdfast_commits_something", NULL, NULL);
        }
        idle = idle || took >= IDLE_S;
    }
    return rv;
}

/* ---- making it permanent ---- */

/* Makes the settings permanent, or prints them for the configuration file of a server that cannot
 * do that. */
static int protect_keep_settings(struct protection *p, const char *timeout)
{
    char sql[SQL_SIZE], undo[SQL_SIZE];
    int rv = OUTCOME_OK;
    if (p->t->persists) {
        steps_say(&p->steps, "Keep these settings after a restart:\n");
    } else {
        steps_say(
            &p->steps,
            "\nTo keep these settings after a restart, add this to the configuration file of %s:\n\n[mysqld]\n",
            p->t->name);
    }
    for (size_t i = 0; !rv && i < N_SETTINGS; i++) {
        const char *name = p->names[i], *value = i == TIMEOUT ? timeout : PROTECTING[i].value;
        if (i <= FLUSH_LOG && !p->durable && !protect_variable_is(p, name, "1")) {
            continue;
        }
        if (p->t->persists) {
            snprintf(sql, sizeof sql, "SET PERSIST %s = %s", name, value);
            snprintf(undo, sizeof undo, "RESET PERSIST IF EXISTS %s", name);
            rv = steps_run(&p->steps, STEP_SERVER, sql, NULL, p->was_on ? NULL : undo);
        } else {
            steps_say(&p->steps, "%s = %s\n", name, i == ENABLED && p->mariadb ? "OFF" : value);
        }
    }
    if (p->mariadb) {
        steps_say(
            &p->steps,
            "\nOFF is correct: after a crash, MariaDB may write to its binlog before it accepts connections, and would wait for an ACK forever. The cluster switches semi-sync on when it follows again.\n");
    }
    return rv;
}

static int protect_make_permanent(struct protection *p)
{
    char timeout[24], sql[SQL_SIZE];
    if (p->cli->give_up_after) {
        snprintf(timeout, sizeof timeout, "%lu000", p->cli->give_up_after);
    } else { /* the maximum that the server accepts */
        snprintf(timeout, sizeof timeout, "%s", p->mariadb ? "18446744073709551615" : "4294967295");
    }
    steps_say(
        &p->steps,
        p->cli->give_up_after
            ? "From now on each commit waits for an acknowledgement, and returns without it after %lu s:\n"
            : "From now on no commit returns without an acknowledgement:\n",
        p->cli->give_up_after);
    int rv = protect_set_variable(p, p->names[TIMEOUT], timeout);
    if (!rv) {
        steps_say(&p->steps, "Tell the cluster that the master is protected:\n");
        snprintf(sql, sizeof sql, "SET GLOBAL holdfast_give_up_after = %lu", p->cli->give_up_after);
        rv = steps_run(&p->steps, STEP_CLUSTER, sql, NULL, NULL);
    }
    rv = rv ? rv
            : steps_run(&p->steps, STEP_CLUSTER, "SET GLOBAL holdfast_protect = 'on'", NULL,
                        p->was_on ? NULL : "SET GLOBAL holdfast_protect = 'off'");
    return rv ? rv : protect_keep_settings(p, timeout);
}

/* ---- settings that make the server slower: ask before anything is changed ---- */

static void protect_ask_durable(struct protection *p)
{
    for (size_t i = 0; i <= FLUSH_LOG; i++) {
        const char *v = protect_variable(p, p->names[i]);
        if (v && strcmp(v, "1") != 0 && !p->durable) {
            p->durable = cli_confirm(
                p->cli,
                "%s is %s at %s. If that server crashes, it may lose its last transactions, and must then be rebuilt. 1 is safe, but costs a sync to disk for each group of commits. Set it to 1?",
                p->names[i], v, p->t->name);
            if (!p->durable) {
                report_warn(
                    "%s stays %s at %s: if that server crashes, it may lose its last transactions, and must then be rebuilt. --yes sets it to 1",
                    p->names[i], v, p->t->name);
                return;
            }
        }
    }
}

/* ---- the verdict, as in holdfast status ---- */

static void protect_say_verdict(struct protection *p)
{
    LOCAL_RESULT(checks);
    LOCAL_RESULT(status);
    LOCAL_BUF(text, SQL_SIZE * 4);
    /* Check the source now. Otherwise the cluster's verdict on whether commits are protected may be
     * a minute old. */
    (void)cli_try(p->cli, "CHECK REPLICATION SOURCE", &checks, NULL);
    if (!cli_try(p->cli, "SHOW CLUSTER STATUS LIKE 'Holdfast_protected%'", &status, NULL)) {
        status_verdict(&text, &status);
    }
    buf_str(&text,
            "To see the state: holdfast status. To end the protection: holdfast source release "
            "--target-user USER");
    steps_say(&p->steps, "\n");
    cli_done(p->cli, buf_cstr(&text));
}

/* ---- the command ---- */

static int protect_run_steps(struct work *w)
{
    struct protection protection = {.w = w, .cli = w->cli, .t = &w->targets[0], .vars = rows_new()};
    struct protection *p = &protection;
    int rv = protect_look_at_server(p);
    rv = rv ? rv : protect_confirm_replica(p);
    rv = rv ? rv : protect_look_at_cluster(p);
    if (!rv) {
        protect_ask_durable(p);
        steps_begin(&p->steps, p->cli, p->t);
        rv = protect_make_accounts(p);
        rv = rv ? rv : protect_install_plugin(p);
        rv = rv ? rv : protect_begin_following(p);
        rv = rv ? rv : protect_await_level(p);
        rv = rv ? rv : protect_complete_grants(p);
        rv = rv ? rv : protect_switch_on(p);
        rv = rv ? rv : protect_watch_acks(p);
        rv = rv ? rv : protect_make_permanent(p);
        /* On MariaDB the cluster's account now needs one more privilege, to switch semi-sync on
         * after a restart of the server. */
        if (!rv && protect_complete_grants(p)) {
            report_warn(
                "%s is protected, but the cluster cannot switch semi-sync on after a restart of that server. Run the last statement there with an account that may grant privileges",
                p->t->name);
        }
        if (rv) {
            steps_undo(&p->steps);
        } else if (!p->cli->dry_run) {
            buf_reset(&p->cli->out);
            protect_say_verdict(p);
        }
        steps_end(&p->steps);
    }
    explicit_bzero(p->password, sizeof p->password);
    result_free(&p->vars);
    return rv;
}

int cmd_source_protect(struct cli *cli)
{
    return work_run(cli, false, protect_run_steps);
}
