/* sql_show_users.c: SHOW USERS, SHOW GRANTS and SHOW CREATE USER: accounts and their privileges.
 *
 * SHOW USERS shows no password hashes. SHOW CREATE USER shows them, as other servers do, and needs
 * CLUSTER_ADMIN. */
#include "node/accounts/handlers.h"
#include "node/retention/holds.h"
#include "raft/state/settings.h"

#include <stdio.h>
#include <string.h>

static const struct {
    uint32_t role;
    const char *name, *mysql, *mariadb;
} roles_table[] = {
    {ROLE_REPLICA, "replica", "REPLICATION SLAVE", "REPLICATION SLAVE"},
    {ROLE_MONITOR, "monitor", "REPLICATION CLIENT", "BINLOG MONITOR"},
    {ROLE_ADMIN, "admin", "CLUSTER_ADMIN", "CLUSTER_ADMIN"},
    {ROLE_GATE, "gate", "SERVER_GATE", "SERVER_GATE"},
    {ROLE_BACKUP, "backup", "SERVER_BACKUP", "SERVER_BACKUP"},
};

constexpr int N_ROLES = sizeof roles_table / sizeof *roles_table;
constexpr int TEXT_MAX = 8192;

/* An account may be allowed to use any plugin. Returns the plugin that SHOW CREATE USER names for
 * such an account. */
static enum auth_plugin default_plugin(const struct state *state)
{
    const struct state_era *era = state_era(state);
    const char *set = setting_text(state, SETTING_ID_default_auth);
    enum auth_plugin plugin = auth_plugin_of(set, strlen(set));
    if (auth_plugin_served(plugin)) {
        return plugin;
    }
    return era && era->origin.flavour == FLAVOUR_MARIADB ? AUTH_NATIVE : AUTH_SHA2;
}

/* ---- SHOW USERS ---- */

void sql_show_users(struct sql_call *call)
{
    const struct state *state = cluster_state(call->control->cluster);
    struct table *table = table_for(ANSWER_USER);
    for (size_t i = 0; i < state->n_users; i++) {
        const struct user_account *a = &state->users[i];
        LOCAL_BUF(roles, 256);
        for (size_t k = 0; k < N_ROLES; k++) {
            if (a->roles & roles_table[k].role) {
                buf_printf(&roles, "%s%s", roles.len ? "," : "", roles_table[k].name);
            }
        }
        TABLE_ROW(table, a->name, a->host, buf_cstr(&roles),
                  a->plugin == AUTH_OTHER ? "any" : auth_plugin_name(a->plugin),
                  a->locked ? "yes" : "no", a->require_tls ? "yes" : "no",
                  a->filter.tables[0] && !a->filter.omits_rows ? a->filter.tables : "all",
                  a->filter.unpack ? "yes" : "no");
        table_number_if(table, a->hold.id, a->hold.seconds);
        table_number_if(table, a->hold.id, holds_max_bytes(call->control, a));
        table_text(table, a->relay.is_on ? "yes" : "no");
    }
    reply_rows(call->reply, table);
}

/* ---- the account that a statement names ---- */

/* Reads an account if `named` is true, or else takes that of the session. The account of somebody
 * else needs CLUSTER_ADMIN. */
static bool read_shown_account(struct sql_call *call, bool named, struct sql_account_name *who)
{
    sql_own_account(call, who);
    if (named) {
        sql_account(call, who);
    }
    return sql_expect_end(call) && (sql_is_own(call, who) || sql_require_role(call, SQL_ADMIN));
}

static const struct user_account *find_shown_account(struct sql_call *call,
                                                     const struct sql_account_name *who)
{
    const struct user_account *a = state_user(cluster_state(call->control->cluster), who->name,
                                              who->host);
    if (!a) {
        sql_error(call, 1141, "42000", "There is no such grant defined for user '%s' on host '%s'",
                  who->name, who->host);
    }
    return a;
}

static void put_account_name(struct buf *b, const struct sql_account_name *who)
{
    sql_put_name(b, who->name);
    buf_u8(b, '@');
    sql_put_name(b, who->host);
}

/* ---- SHOW GRANTS ---- */

void users_put_privileges(struct buf *b, uint32_t roles, bool mariadb)
{
    const char *comma = "";
    for (size_t i = 0; i < N_ROLES; i++) {
        if (roles & roles_table[i].role) {
            buf_printf(b, "%s%s", comma, mariadb ? roles_table[i].mariadb : roles_table[i].mysql);
            comma = ", ";
        }
    }
    buf_str(b, roles ? "" : "USAGE");
}

/* MySQL shows its own privileges in one row, and privileges that were added to the server (here
 * CLUSTER_ADMIN) in another. */
static void put_grant_row(struct table *table, const struct sql_account_name *who, uint32_t roles,
                          bool mariadb)
{
    LOCAL_BUF(text, TEXT_MAX);
    buf_str(&text, "GRANT ");
    users_put_privileges(&text, roles, mariadb);
    buf_str(&text, " ON *.* TO ");
    put_account_name(&text, who);
    TABLE_ROW(table, buf_cstr(&text));
}

static void reply_grants(struct sql_call *call, const struct sql_account_name *who, uint32_t roles)
{
    bool mariadb = sql_is_mariadb(call);
    char head[USER_NAME_SIZE + USER_HOST_SIZE + 16];
    struct table *table = table_new();
    snprintf(head, sizeof head, "Grants for %s@%s", who->name, who->host);
    table_column(table, head, TABLE_TEXT);
    if (mariadb) {
        put_grant_row(table, who, roles, true);
    } else {
        put_grant_row(table, who, roles & ~(uint32_t)ROLE_ADMIN, false);
        if (roles & ROLE_ADMIN) {
            put_grant_row(table, who, ROLE_ADMIN, false);
        }
    }
    reply_rows(call->reply, table);
}

void sql_show_grants(struct sql_call *call)
{
    struct sql_account_name who;
    if (!read_shown_account(call, sql_take_word(call, "FOR"), &who)) {
        return;
    }
    if (sql_is_own(call, &who)) {
        reply_grants(call, &who, call->session->roles);
        return;
    }
    const struct user_account *a = find_shown_account(call, &who);
    if (a) {
        reply_grants(call, &who, a->roles);
    }
}

/* ---- SHOW CREATE USER ---- */

static void put_hex(struct buf *b, const void *bytes, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        buf_printf(b, "%02X", ((const unsigned char *)bytes)[i]);
    }
}

/* Shows the hash of the preferred plugin. If there is none, shows that of the other plugin. */
void users_put_password_hash(struct buf *b, const struct account_secret *s,
                             enum auth_plugin preferred, bool mariadb)
{
    bool has_native = !s->cold && !s->sha2_only, has_sha2 = s->stored.thousands > 0;
    bool native = preferred == AUTH_NATIVE ? has_native || !has_sha2 : !has_sha2;
    const char *plugin = auth_plugin_name(native ? AUTH_NATIVE : AUTH_SHA2);
    if (s->empty) {
        buf_printf(b, mariadb ? " IDENTIFIED VIA %s" : " IDENTIFIED WITH '%s'", plugin);
        return;
    }
    if (mariadb && native) {
        buf_str(b, " IDENTIFIED BY PASSWORD '");
    } else {
        buf_printf(b, mariadb ? " IDENTIFIED VIA %s USING " : " IDENTIFIED WITH '%s' AS ", plugin);
        buf_str(b, native ? "'" : "");
    }
    if (native) {
        buf_u8(b, '*');
        put_hex(b, s->native, NATIVE_SIZE);
        buf_u8(b, '\'');
    } else {
        /* a hex literal, because the salt may contain bytes that break a terminal or a string */
        char head[16];
        snprintf(head, sizeof head, "$A$%03X$", (unsigned)s->stored.thousands);
        buf_str(b, "0x");
        put_hex(b, head, strlen(head));
        put_hex(b, s->stored.salt, sizeof s->stored.salt);
        put_hex(b, s->stored.digest, sizeof s->stored.digest);
    }
}

void sql_show_create_user(struct sql_call *call)
{
    struct sql_account_name who;
    bool mariadb = sql_is_mariadb(call);
    if (!read_shown_account(call, sql_peek(call)->kind != TOKEN_END, &who) ||
        !sql_require_role(call, SQL_ADMIN)) {
        return;
    }
    const struct user_account *a = find_shown_account(call, &who);
    if (!a) {
        return;
    }
    const struct state *state = cluster_state(call->control->cluster);
    struct account_secret secret = a->secret;
    account_secret_open(&secret, cluster_seal_key(call->control->cluster));
    if (secret.cold && !secret.stored.thousands) {
        sql_fail(
            call, ERROR_password_unreadable,
            "the password of '%s'@'%s' was encrypted with a different [raft] secret_file; set it again: holdfast user passwd %s@%s",
            who.name, who.host, who.name, who.host);
        return;
    }
    char head[USER_NAME_SIZE + USER_HOST_SIZE + 16];
    LOCAL_BUF(text, TEXT_MAX);
    buf_str(&text, "CREATE USER ");
    put_account_name(&text, &who);
    users_put_password_hash(&text, &secret,
                            a->plugin == AUTH_OTHER ? default_plugin(state) : a->plugin, mariadb);
    if (mariadb) {
        buf_str(&text, a->require_tls ? " REQUIRE SSL" : "");
        buf_str(&text, a->locked ? " ACCOUNT LOCK" : "");
    } else {
        buf_printf(
            &text,
            " REQUIRE %s PASSWORD EXPIRE DEFAULT ACCOUNT %s PASSWORD HISTORY DEFAULT PASSWORD REUSE INTERVAL DEFAULT PASSWORD REQUIRE CURRENT DEFAULT",
            a->require_tls ? "SSL" : "NONE", a->locked ? "LOCK" : "UNLOCK");
    }
    if (a->filter.tables[0] && !a->filter.omits_rows) {
        buf_printf(&text, " TABLES '%s'", a->filter.tables); /* the list cannot have quotes */
    }
    buf_str(&text, a->filter.unpack ? " UNPACK" : "");
    buf_str(&text, a->relay.is_on ? " RELAY" : "");
    if (a->hold.id) {
        buf_printf(&text, " HOLD %llu", (unsigned long long)a->hold.seconds);
    }
    if (a->hold.id && a->hold.max_bytes) {
        buf_printf(&text, " HOLD MAX %llu", (unsigned long long)a->hold.max_bytes);
    }
    if (a->limit.era) {
        buf_printf(&text, " UNTIL '%llu/%s' %llu", (unsigned long long)a->limit.era, a->limit.file,
                   (unsigned long long)a->limit.offset);
    }
    if (a->filter.omits_rows) {
        buf_printf(&text, " WITHOUT ROWS %s '%s'", a->filter.omits_others ? "EXCEPT" : "OF",
                   a->filter.tables);
    }
    snprintf(head, sizeof head, "CREATE USER for %s@%s", who.name, who.host);
    struct table *table = table_new();
    table_column(table, head, TABLE_TEXT);
    TABLE_ROW(table, buf_cstr(&text));
    reply_rows(call->reply, table);
}
