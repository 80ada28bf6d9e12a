/* cmd_user.c: `holdfast user …`: the cluster's accounts.
 *
 * Happy path of add: CREATE USER, and then GRANT with the privileges of the roles.
 *
 * Failure modes: the account was created, but the GRANT failed: the account is dropped again, and
 * this is reported. The password is empty or, on a terminal, was not typed the same way twice: it
 * is refused. */
#include "tools/cli/cli.h"

#include "protocol/admin/states.h"
#include "protocol/base/mem.h"
#include "protocol/base/units.h"
#include "protocol/binlog/pattern.h"
#include "protocol/policy/grants.h"
#include "tools/common/client/input.h"
#include "tools/common/mysqld/relay_account.h"

#include <inttypes.h>
#include <stdlib.h>
#include <stdio.h>
#include <string.h>

/* clang-format off */
#define MSG_NEEDS_ROW_FORMAT \
    "the source has binlog_format=%s. The account gets no statement texts, so its readers stop at the first change of their tables that is logged as a statement. Set binlog_format=ROW there"
#define MSG_RELAY_FROM_ANYWHERE \
    "the nodes admit this account from anywhere, also from a replica that has got its password. To prevent that, name the reader's address: %s@HOST"
#define MSG_HOST_NEEDS_PASSWORD \
    "put the new password into the option file of that host too. For a gate, then restart its guard: a source stops committing if its guard cannot log in"
#define MSG_REPLICAS_HAVE_OLD_PASSWORD \
    "%zu connected replica%s logged in with the old password, and will be refused at the next login: set the new one there (holdfast server list shows %s)"
/* clang-format on */

constexpr int SQL_MAX = 16 << 10;
constexpr int USER_NAME_MAX = 32;

static const struct {
    const char *role, *privilege;
} ROLES[] = {{"replica", "REPLICATION SLAVE"},
             {"monitor", "REPLICATION CLIENT"},
             {"admin", "CLUSTER_ADMIN"},
             {"gate", "SERVER_GATE"}};
constexpr int NROLES = sizeof ROLES / sizeof ROLES[0];

/* NAME or NAME@HOST. The host begins after the last @. */
struct account_name {
    char name[USER_NAME_MAX + 1];
    const char *host; /* "%": none was given */
};

[[nodiscard]] static int user_read_name(const char *text, struct account_name *account)
{
    const char *at = strrchr(text, '@');
    size_t n = at ? (size_t)(at - text) : strlen(text);
    if (n == 0 || n > USER_NAME_MAX) {
        return report_usage("invalid user name: it must have 1 to %d characters", USER_NAME_MAX);
    }
    if (at && !at[1]) {
        return report_usage(
            "'%s': the host after @ is missing: an address, 10.1.%%, 10.1.0.0/16 or localhost",
            text);
    }
    memcpy(account->name, text, n);
    account->name[n] = 0;
    account->host = at ? at + 1 : "%";
    return OUTCOME_OK;
}

/* *grants: one bit for each element of ROLES. */
[[nodiscard]] static int user_read_roles(const char *text, unsigned *grants)
{
    char *list = mem_str(text ? text : "replica"), *next = list, *one;
    int rv = OUTCOME_OK;
    *grants = 0;
    while (!rv && (one = strsep(&next, ","))) {
        size_t i = 0;
        while (i < NROLES && strcmp(ROLES[i].role, one) != 0) {
            i++;
        }
        if (i == NROLES) {
            rv = report_usage(
                "--role: unknown role '%s'; valid roles: replica, monitor, admin, gate", one);
        } else {
            *grants |= 1u << i;
        }
    }
    mem_free(list);
    return rv;
}

/* Runs a statement about an account. `verb`: the text before the name. `plugin` and `password` may
 * be NULL. `options`: the text at its end. */
[[nodiscard]] static int user_run_statement(struct cli *cli, const char *verb,
                                            const struct account_name *account, const char *plugin,
                                            const char *password, const char *options)
{
    LOCAL_SECRET(sql, SQL_MAX);
    buf_printf(&sql, "%s ", verb);
    sql_literal(&sql, "", account->name);
    sql_literal(&sql, "@", account->host);
    if (password) {
        buf_printf(&sql, " IDENTIFIED %s%s%sBY ", plugin ? "WITH " : "", plugin ? plugin : "",
                   plugin ? " " : "");
        sql_literal(&sql, "", password);
    }
    buf_str(&sql, options);
    return cli_change(cli, buf_cstr(&sql));
}

[[nodiscard]] static int user_grant_roles(struct cli *cli, const struct account_name *account,
                                          unsigned grants)
{
    LOCAL_BUF(verb, 128);
    for (size_t i = 0; i < NROLES; i++) {
        if (grants & 1u << i) {
            buf_printf(&verb, "%s%s", verb.len ? ", " : "GRANT ", ROLES[i].privilege);
        }
    }
    buf_str(&verb, " ON *.* TO");
    return user_run_statement(cli, buf_cstr(&verb), account, nullptr, nullptr, "");
}

/* Reads --auth. *plugin: NULL: the node's setting default_auth decides. */
[[nodiscard]] static int user_read_auth(const struct cli *cli, const char **plugin)
{
    *plugin = cli->options.user.auth && strcmp(cli->options.user.auth, "default") != 0
                  ? cli->options.user.auth
                  : nullptr;
    return !*plugin || !strcmp(*plugin, "caching_sha2_password") ||
                   !strcmp(*plugin, "mysql_native_password")
               ? OUTCOME_OK
               : report_usage(
                     "--auth: unknown plugin '%s'; valid plugins: default, caching_sha2_password, mysql_native_password",
                     *plugin);
}

[[nodiscard]] static int user_read_hold(const struct cli *cli, struct buf *sql)
{
    const char *hold = cli->options.user.hold, *max = cli->options.user.hold_max;
    uint64_t seconds = 0, bytes = 0;
    if (hold && strcmp(hold, "off") != 0 && !units_parse_duration(hold, &seconds)) {
        return report_usage("--hold: invalid duration '%s'; give 90m, 36h, 7d, or off", hold);
    }
    if (max && (!units_parse_size(max, &bytes) || !bytes)) {
        return report_usage("--hold-max: invalid size '%s'; give 500M, 50G or 2T", max);
    }
    if (hold) {
        buf_printf(sql, " HOLD %" PRIu64, seconds);
    }
    if (max) {
        buf_printf(sql, " HOLD MAX %" PRIu64, bytes);
    }
    return OUTCOME_OK;
}

/* Turns the options that `user add` and `user set` share into the end of their statement. */
[[nodiscard]] static int user_read_options(const struct cli *cli, struct buf *sql)
{
    const char *tables = cli->options.user.tables;
    struct errmsg em;
    if (cli->options.user.unpack && cli->options.user.no_unpack) {
        return report_usage("--unpack and --no-unpack are mutually exclusive");
    }
    if (cli->options.user.relay && cli->options.user.no_relay) {
        return report_usage("--relay and --no-relay are mutually exclusive");
    }
    if (user_read_hold(cli, sql)) {
        return OUTCOME_USAGE;
    }
    if (tables && !strcmp(tables, "all")) {
        buf_str(sql, " TABLES ALL");
    } else if (tables && pattern_check_qualified(tables, &em)) {
        return report_usage("--tables: %s", em.text);
    } else if (tables) {
        sql_literal(sql, " TABLES ", tables);
    }
    buf_str(sql, cli->options.user.unpack      ? " UNPACK"
                 : cli->options.user.no_unpack ? " NO UNPACK"
                                               : "");
    buf_str(sql, cli->options.user.relay      ? " RELAY"
                 : cli->options.user.no_relay ? " NO RELAY"
                                              : "");
    return sql->err ? report_usage("--tables: the list is too long; use wildcards") : OUTCOME_OK;
}

/* Says nothing where the source's format is unknown. */
static void user_warn_of_statements(struct cli *cli)
{
    const char *tables = cli->options.user.tables;
    if (!tables || !strcmp(tables, "all")) {
        return;
    }
    LOCAL_RESULT(r);
    (void)node_try(&cli->node, "SELECT @@binlog_format", &r);
    if (r.nrows && strcmp(rows_single(&r), "ROW") != 0) {
        report_note(MSG_NEEDS_ROW_FORMAT, rows_single(&r));
    }
}

/* A new account is refused. One that exists may be in use, so it only gets a warning. */
[[nodiscard]] static int user_check_relay(struct cli *cli, const struct account_name *account,
                                          const char password[PASSWORD_SIZE], bool is_new)
{
    struct run r;
    run_begin(&r, &cli->node, &(struct run_options){.user = account->name});
    memcpy(r.password, password, sizeof r.password);
    struct attempt attempt = run_attempt(&r);
    if (!relay_account_check(&r) && !is_new) {
        report_warn("%s", r.failure.text);
        run_recover(&r, attempt, nullptr);
    }
    if (run_ok(&r) && grants_host_is_anywhere(account->host)) {
        report_note(MSG_RELAY_FROM_ANYWHERE, account->name);
    }
    return run_end(&r, &cli->out);
}

/* Asks for a password, and runs the statement with it. Connects first, so that nobody types a
 * password in vain. */
[[nodiscard]] static int user_set_password(struct cli *cli, const char *verb,
                                           const struct account_name *account, const char *plugin,
                                           const char *options)
{
    char password[PASSWORD_SIZE] = "", prompt[128];
    struct errmsg em;
    int rv = node_connect(&cli->node);
    snprintf(prompt, sizeof prompt, "%s for %s",
             cli->options.user.relay ? "Database password" : "New password", account->name);
    if (!rv && password_ask_new(prompt, password, &em)) {
        rv = report_usage("%s", em.text);
    }
    if (!rv && cli->options.user.relay) {
        rv = user_check_relay(cli, account, password, !strcmp(verb, "CREATE USER"));
    }
    rv = rv ? rv : user_run_statement(cli, verb, account, plugin, password, options);
    explicit_bzero(password, sizeof password);
    return rv;
}

[[nodiscard]] int cmd_user_list(struct cli *cli)
{
    return cli_list(cli, "SHOW USERS", "There are no accounts (holdfast user add NAME).");
}

[[nodiscard]] int cmd_user_add(struct cli *cli)
{
    struct account_name account;
    unsigned grants;
    const char *plugin;
    LOCAL_BUF(options, SQL_MAX / 2);
    int rv = user_read_name(cli->words[0], &account);
    rv = rv ? rv : user_read_options(cli, &options);
    rv = rv ? rv : user_read_roles(cli->options.user.role, &grants);
    if (!rv && options.len && !(grants & 1u)) { /* the first element of ROLES */
        rv = report_usage(
            "--tables, --unpack, --relay and --hold are for accounts with the role replica");
    }
    rv = rv ? rv : user_read_auth(cli, &plugin);
    rv = rv ? rv : user_set_password(cli, "CREATE USER", &account, plugin, buf_cstr(&options));
    if (rv) {
        return rv;
    }
    rv = user_grant_roles(cli, &account, grants);
    if (rv == OUTCOME_FAILED) {
        int dropped = user_run_statement(cli, "DROP USER", &account, nullptr, nullptr, "");
        return report_error(
            ERROR_statement_refused,
            dropped
                ? "the account was created, but has no role; remove it with holdfast user drop, and try again"
                : "the account was not created");
    }
    if (!rv) {
        user_warn_of_statements(cli);
    }
    return cli_done(cli, rv, "The account was created.");
}

[[nodiscard]] int cmd_user_set(struct cli *cli)
{
    struct account_name account;
    LOCAL_BUF(options, SQL_MAX / 2);
    int rv = user_read_name(cli->words[0], &account);
    rv = rv ? rv : user_read_options(cli, &options);
    if (!rv && !options.len) {
        rv = report_usage("nothing to change; holdfast user set --help lists the options");
    }
    if (!rv) {
        rv = cli->options.user.relay
                 ? user_set_password(cli, "ALTER USER", &account, nullptr, buf_cstr(&options))
                 : user_run_statement(cli, "ALTER USER", &account, nullptr, nullptr,
                                      buf_cstr(&options));
    }
    if (!rv) {
        user_warn_of_statements(cli);
    }
    return cli_done(cli, rv, "The account was changed.");
}

/* Warns about connected replicas that use this account. They stay connected, but need the new
 * password at the next login. */
static void user_warn_replicas(struct cli *cli, const struct account_name *account)
{
    LOCAL_RESULT(r);
    size_t n = 0;
    (void)node_try(&cli->node, "SHOW CLUSTER REPLICAS", &r);
    for (size_t i = 0; i < r.nrows; i++) {
        const char *state = rows_text(&r, i, REPLICA_State);
        n += !strcmp(rows_text(&r, i, REPLICA_Account), account->name) &&
             replica_status_is_connected(state);
    }
    if (n) {
        report_note(MSG_REPLICAS_HAVE_OLD_PASSWORD, n, n == 1 ? "" : "s", n == 1 ? "it" : "them");
    }
}

[[nodiscard]] int cmd_user_passwd(struct cli *cli)
{
    struct account_name account;
    int rv = user_read_name(cli->words[0], &account);
    if (!rv && token_is_host_account(account.name)) {
        report_warn(MSG_HOST_NEEDS_PASSWORD);
    }
    rv = rv ? rv : user_set_password(cli, "ALTER USER", &account, nullptr, "");
    if (!rv) {
        user_warn_replicas(cli, &account);
    }
    return cli_done(cli, rv, "The password was changed.");
}

[[nodiscard]] int cmd_user_drop(struct cli *cli)
{
    struct account_name account;
    int rv = user_read_name(cli->words[0], &account);
    rv = rv ? rv : user_run_statement(cli, "DROP USER", &account, nullptr, nullptr, "");
    return cli_done(cli, rv, "The account was removed.");
}

[[nodiscard]] int cmd_user_holds(struct cli *cli)
{
    return cli_list(cli, "SHOW HOLDS",
                    "No account holds files (holdfast user set NAME --hold 7d).");
}

[[nodiscard]] int cmd_user_release(struct cli *cli)
{
    struct account_name account;
    unsigned long server_id = 0;
    char reader[32];
    int rv = user_read_name(cli->words[0], &account);
    if (!rv && strcmp(cli->words[1], "0") != 0 &&
        input_read_number(cli->words[1], UINT32_MAX, &server_id)) {
        rv = report_usage("invalid server_id '%s'; holdfast user holds lists them", cli->words[1]);
    }
    snprintf(reader, sizeof reader, " READER %lu", server_id);
    rv = rv ? rv : user_run_statement(cli, "RELEASE HOLD", &account, nullptr, nullptr, reader);
    return cli_done(cli, rv, "No files are held for this reader any more.");
}
