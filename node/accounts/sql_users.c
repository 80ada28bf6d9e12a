/* sql_users.c: CREATE, ALTER, DROP and RENAME USER, SET PASSWORD, GRANT and REVOKE. Accounts are
 * part of the replicated state. Passwords are turned into hashes here. Only an account with RELAY
 * keeps the password itself (passwords.c).
 *
 * Happy path: the statement is read into a struct user_change, which lists the accounts and what
 * changes for each. The salted hash of a new password is computed on a separate thread. Then the
 * log entry is built from the change and the state at that time. control_change.c makes one change
 * after the other, so two GRANTs for one account cannot undo each other. A statement with several
 * accounts becomes a single log entry, so it takes effect for all of them or for none.
 *
 * Failure modes:
 * - An account exists, or does not exist, when the statement needs the opposite: errors 1396, 1410,
 *   1141. With IF [NOT] EXISTS this is only a note.
 * - A host that no client can have is refused.
 * - An account that is limited to tables cannot be an administrator, who could lift the limit.
 * - A hash that is invalid is error 1827.
 * - Account options of other servers that Holdfast does not have are refused (1235), unless they
 *   have their default value. So the output of SHOW CREATE USER of a real server can be pasted
 *   here. */
#include "node/accounts/accounts.h"
#include "node/accounts/handlers.h"
#include "node/admin/audit_trail.h"
#include "protocol/admin/limits.h"
#include "protocol/admin/token.h"
#include "raft/state/settings.h"

#include "protocol/base/cursor.h"
#include "protocol/base/err.h"
#include "protocol/binlog/pattern.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

constexpr int ITEMS_MAX = 16; /* maximum number of accounts in one statement */
/* Maximum number of rounds, in thousands, of a hash that a statement contains. More would block
 * a worker too long at each login. */
constexpr int ROUNDS_MAX = 50;

enum user_verb { USER_CREATE, USER_ALTER, USER_DROP, USER_RENAME, USER_GRANT, USER_REVOKE };

enum option_change { AS_IT_IS, TURN_OFF, TURN_ON };

struct user_item {
    struct sql_account_name who;
    struct sql_account_name to; /* the new name, for RENAME */
    bool has_secret;
    bool named; /* the statement names a plugin; otherwise the plugin stays, or is the default */
    enum auth_plugin plugin;
    struct account_secret secret;
    /* The new password. hash_passwords puts its salted hash into `secret`. "": there is nothing to
     * hash. */
    char password[AUTH_PASSWORD_MAX + 1];
};

struct user_change {
    enum user_verb verb;
    bool tolerant; /* the statement has IF EXISTS or IF NOT EXISTS */
    bool mariadb;
    uint32_t roles;
    enum option_change locked, require_tls, unpack, relay;
    enum option_change is_limited;
    char tables[ACCOUNT_TABLES_SIZE]; /* if is_limited is TURN_ON */
    bool omits_rows;                  /* of those tables; only together with `limit` */
    bool omits_others;
    enum option_change holds;
    struct account_hold hold;   /* seconds: if `holds` is TURN_ON; max_bytes 0: it stays */
    struct account_limit limit; /* only CREATE USER can give one */
    size_t n;
    struct user_item items[ITEMS_MAX];
};

/* ---- the change ---- */

static void note_skipped_account(const struct user_change *change,
                                 const struct sql_account_name *who, bool there,
                                 struct reply *reply)
{
    if (change->mariadb) {
        reply_note(reply, "Note", there ? 1973 : 1974, "Can't %s user '%s'@'%s'; it %s",
                   there ? "create" : "drop", who->name, who->host,
                   there ? "already exists" : "doesn't exist");
    } else {
        reply_note(reply, "Note", there ? 3163 : 3162, "Authorization ID '%s'@'%s' %s.", who->name,
                   who->host, there ? "already exists" : "does not exist");
    }
}

/* Does the account exist, or not exist, as the statement needs it? If not, the reply says so: with
 * a note if the statement tolerates it, or else with an error. */
static bool match_account(const struct user_change *change, const struct user_item *item,
                          const struct state *state, struct reply *reply)
{
    static const char *const operations[] = {"CREATE USER", "ALTER USER", "DROP USER",
                                             "RENAME USER"};
    const struct sql_account_name *who = &item->who;
    bool there = state_user(state, who->name, who->host) != nullptr;
    bool taken = change->verb == USER_RENAME && state_user(state, item->to.name, item->to.host);
    if (change->verb == USER_GRANT ? there || item->has_secret
                                   : there == (change->verb != USER_CREATE) && !taken) {
        return true;
    }
    if (change->tolerant) {
        note_skipped_account(change, who, there, reply);
        return false;
    }
    reply_free(reply);
    if (change->verb == USER_GRANT) {
        return reply_error(
            reply, 1410, "42000",
            "You are not allowed to create a user with GRANT; CREATE USER '%s'@'%s' first",
            who->name, who->host);
    }
    if (change->verb == USER_REVOKE) {
        return reply_error(reply, 1141, "42000",
                           "There is no such grant defined for user '%s' on host '%s'", who->name,
                           who->host);
    }
    return reply_error(reply, 1396, "HY000", "Operation %s failed for '%s'@'%s': it %s",
                       operations[change->verb], who->name, who->host,
                       taken   ? "would get a name that already exists"
                       : there ? "already exists"
                               : "does not exist");
}

static bool apply_option(enum option_change to, bool now)
{
    return to == AS_IT_IS ? now : to == TURN_ON;
}

static void set_account_secret(struct user_account *account, const struct user_item *item,
                               const struct user_account *old, const struct state *state)
{
    const char *set = setting_text(state, SETTING_ID_default_auth);
    enum auth_plugin chosen = auth_plugin_of(set, strlen(set));
    account->secret = item->secret;
    account->plugin = item->named                  ? item->plugin
                      : old                        ? old->plugin
                      : auth_plugin_served(chosen) ? chosen
                                                   : AUTH_OTHER;
    if (!account->secret.empty) {
        account_secret_restrict(&account->secret, account->plugin);
    }
}

static void change_hold(const struct user_change *change, uint64_t new_id,
                        struct account_hold *hold)
{
    if (change->holds == TURN_OFF) {
        *hold = (struct account_hold){.id = 0};
    } else if (change->holds == TURN_ON) {
        hold->id = hold->id ? hold->id : new_id;
        hold->seconds = change->hold.seconds;
    }
    hold->max_bytes = change->hold.max_bytes ? change->hold.max_bytes : hold->max_bytes;
}

/* The password stays empty if the statement has none that fits, and check_account refuses that. */
static void change_relay(const struct user_change *change, const struct user_item *item,
                         struct account_relay *relay)
{
    bool is_on = apply_option(change->relay, relay->is_on);
    if (!is_on || item->has_secret) {
        memset(relay, 0, sizeof *relay);
    }
    relay->is_on = is_on;
    if (is_on && item->has_secret && strlen(item->password) < sizeof relay->password) {
        memcpy(relay->password, item->password, strlen(item->password));
    }
}

/* Puts the new version of the account. RENAME puts two: the old account is dropped, and the new one
 * is made. */
static void put_changed_account(const struct user_change *change, const struct user_item *item,
                                const struct state *state, struct entry_user *users, size_t *n)
{
    const struct user_account *old = state_user(state, item->who.name, item->who.host);
    struct entry_user *u = &users[(*n)++];
    *u = (struct entry_user){.drop = change->verb == USER_DROP || change->verb == USER_RENAME};
    if (old) {
        u->account = *old;
    }
    memcpy(u->account.name, item->who.name, sizeof u->account.name);
    memcpy(u->account.host, item->who.host, sizeof u->account.host);
    if (change->verb == USER_RENAME) {
        struct entry_user *renamed = &users[(*n)++];
        *renamed = *u;
        renamed->drop = false;
        memcpy(renamed->account.name, item->to.name, sizeof renamed->account.name);
        memcpy(renamed->account.host, item->to.host, sizeof renamed->account.host);
        return;
    }
    if (item->has_secret) {
        set_account_secret(&u->account, item, old, state);
    }
    u->account.roles = change->verb == USER_REVOKE ? u->account.roles & ~change->roles
                                                   : u->account.roles | change->roles;
    u->account.locked = apply_option(change->locked, u->account.locked);
    u->account.require_tls = apply_option(change->require_tls, u->account.require_tls);
    if (change->limit.era) {
        u->account.limit = change->limit;
    }
    if (change->is_limited != AS_IT_IS) {
        memcpy(u->account.filter.tables, change->tables, sizeof change->tables);
        u->account.filter.omits_rows = change->omits_rows;
        u->account.filter.omits_others = change->omits_rows && change->omits_others;
    }
    u->account.filter.unpack = apply_option(change->unpack, u->account.filter.unpack);
    change_relay(change, item, &u->account.relay);
    /* No other change is made at this index of the log, so the id is new. */
    change_hold(change, state->index * ITEMS_MAX + *n, &u->account.hold);
}

static void check_account(const struct user_account *account, struct reply *reply)
{
    if (account->filter.tables[0] && account->roles & (ROLE_ADMIN | ROLE_GATE | ROLE_BACKUP)) {
        reply_free(reply);
        reply_fail(reply, ERROR_invalid_argument,
                   "'%s'@'%s' cannot both be limited to tables and have the role admin or gate",
                   account->name, account->host);
    } else if (account->relay.is_on && account->roles & (ROLE_ADMIN | ROLE_GATE | ROLE_BACKUP)) {
        reply_free(reply);
        reply_fail(reply, ERROR_invalid_argument,
                   "'%s'@'%s' cannot both use the relay and have the role admin, gate or backup",
                   account->name, account->host);
    } else if (account->relay.is_on && !account->relay.seal.key && !account->relay.password[0]) {
        reply_free(reply);
        reply_fail(
            reply, ERROR_invalid_argument,
            "the relay needs the password of '%s'@'%s' itself, of 1 to %d bytes; give it with IDENTIFIED BY",
            account->name, account->host, SOURCE_PASSWORD_SIZE - 1);
    } else if (account->hold.max_bytes && !account->hold.id) {
        reply_free(reply);
        reply_fail(reply, ERROR_invalid_argument,
                   "'%s'@'%s' has no hold that could be limited; give it a time too (--hold 7d)",
                   account->name, account->host);
    }
}

static void put_quoted_account(struct buf *b, const struct sql_account_name *who)
{
    buf_u8(b, '\'');
    for (const char *c = who->name; *c; c++) {
        buf_printf(b, *c == '\'' ? "'%c" : "%c", *c);
    }
    buf_printf(b, "'@'%s'", who->host);
}

static void put_option(struct buf *b, enum option_change to, const char *on, const char *off)
{
    buf_str(b, to == TURN_ON ? on : to == TURN_OFF ? off : "");
}

/* Each account gets a note of its own, which names the privileges that it has gained or lost. */
static void describe_change(struct control *control, const struct user_change *change,
                            const struct user_item *item, const struct user_account *now)
{
    static const char *const verbs[] = {"CREATE USER ", "ALTER USER ", "DROP USER ",
                                        "RENAME USER ", "GRANT ",      "REVOKE "};
    const struct user_account *old = state_user(cluster_state(control->cluster), item->who.name,
                                                item->who.host);
    LOCAL_BUF(text, ENTRY_MAX);
    buf_str(&text, verbs[change->verb]);
    if (change->verb == USER_GRANT || change->verb == USER_REVOKE) {
        users_put_privileges(&text, now->roles ^ (old ? old->roles : 0), false);
        buf_str(&text, change->verb == USER_GRANT ? " ON *.* TO " : " ON *.* FROM ");
    }
    put_quoted_account(&text, &item->who);
    if (change->verb == USER_RENAME) {
        buf_str(&text, " TO ");
        put_quoted_account(&text, &item->to);
    }
    if (item->has_secret && item->named) {
        buf_printf(&text, " IDENTIFIED WITH %s", auth_plugin_name(item->plugin));
    } else if (item->has_secret) {
        buf_str(&text, " IDENTIFIED");
    }
    buf_str(&text, !item->has_secret ? "" : item->secret.empty ? " BY ''" : " BY '?'");
    put_option(&text, change->locked, " ACCOUNT LOCK", " ACCOUNT UNLOCK");
    put_option(&text, change->require_tls, " REQUIRE SSL", " REQUIRE NONE");
    put_option(&text, change->relay, " RELAY", " NO RELAY");
    put_option(&text, change->unpack, " UNPACK", " NO UNPACK");
    if (change->holds != AS_IT_IS || change->hold.max_bytes) {
        buf_printf(&text, " HOLD %" PRIu64 " HOLD MAX %" PRIu64, now->hold.seconds,
                   now->hold.max_bytes);
    }
    if (change->limit.era) {
        buf_printf(&text, " UNTIL '%" PRIu64 "/%s' %" PRIu64, now->limit.era, now->limit.file,
                   now->limit.offset);
    }
    if (change->is_limited == TURN_ON) {
        buf_printf(&text, " %s '%s'",
                   !now->filter.omits_rows    ? "TABLES"
                   : now->filter.omits_others ? "WITHOUT ROWS EXCEPT"
                                              : "WITHOUT ROWS OF",
                   now->filter.tables);
    }
    put_option(&text, change->is_limited, "", " TABLES ALL");
    audit_trail_describe(control, "%s", buf_cstr(&text));
}

static bool build_users(struct control *control, const void *what, struct reply *reply,
                        struct buf *entry)
{
    const struct user_change *change = what;
    const struct state *state = cluster_state(control->cluster);
    struct entry_user users[ITEMS_MAX * 2];
    size_t n = 0;
    for (size_t i = 0; i < change->n && reply->kind != REPLY_ERROR; i++) {
        if (match_account(change, &change->items[i], state, reply)) {
            put_changed_account(change, &change->items[i], state, users, &n);
            check_account(&users[n - 1].account, reply);
            describe_change(control, change, &change->items[i], &users[n - 1].account);
        }
    }
    if (reply->kind == REPLY_ERROR) {
        n = 0;
    } else if (state->n_users + n > USERS_MAX && change->verb != USER_DROP) {
        reply_free(reply);
        reply_fail(reply, ERROR_limit_exceeded, "there are already %zu accounts; the maximum is %d",
                   state->n_users, USERS_MAX);
        n = 0;
    } else if (n > 0) {
        passwords_put_users(control, users, n, entry);
    } else {
        reply_ok(reply);
    }
    explicit_bzero(users, sizeof users);
    return n > 0;
}

/* Runs on a separate thread, because this hash is slow on purpose. */
static void hash_passwords(void *what)
{
    struct user_change *change = what;
    for (size_t i = 0; i < change->n; i++) {
        struct user_item *item = &change->items[i];
        if (item->password[0]) {
            uint8_t salt[SHA2_STORED_SALT];
            memcpy(salt, item->secret.stored.salt, sizeof salt);
            sha2_stored_set(&item->secret.stored, item->password, strlen(item->password), salt);
        }
    }
}

static void change_users(struct sql_call *call, struct user_change *change)
{
    bool hashes = false;
    for (size_t i = 0; i < change->n; i++) {
        hashes = hashes || change->items[i].password[0];
    }
    if (sql_expect_end(call)) {
        change->mariadb = sql_is_mariadb(call);
        if (hashes) {
            call->later = true;
            control_change_after(call->control, call->request, hash_passwords, build_users, change,
                                 sizeof *change);
        } else {
            sql_propose(call, build_users, change, sizeof *change);
        }
    }
    explicit_bzero(change, sizeof *change);
}

static struct user_item *read_next_account(struct sql_call *call, struct user_change *change)
{
    if (change->n == ITEMS_MAX) {
        sql_fail(call, ERROR_limit_exceeded, "more than %d accounts in one statement", ITEMS_MAX);
        return nullptr;
    }
    struct user_item *item = &change->items[change->n++];
    return sql_account(call, &item->who) ? item : nullptr;
}

/* ---- IDENTIFIED ... ---- */

static bool read_plugin(struct sql_call *call, enum auth_plugin *plugin)
{
    const struct sql_token *token = sql_peek(call);
    if (!sql_is_name(token) && token->kind != TOKEN_STRING) {
        return sql_syntax(call);
    }
    *plugin = auth_plugin_of(token->text, strlen(token->text));
    if (!auth_plugin_served(*plugin)) {
        return sql_error(
            /* the text is not quoted, because it may be a misplaced password */
            call, 1524, "HY000",
            "Plugin is not loaded; supported: caching_sha2_password, mysql_native_password");
    }
    sql_take(call);
    return true;
}

static bool set_new_password(struct sql_call *call, struct user_item *item, const char *password)
{
    size_t n = strlen(password);
    if (n > AUTH_PASSWORD_MAX) {
        return sql_fail(call, ERROR_invalid_argument, "the password is longer than %d bytes",
                        AUTH_PASSWORD_MAX);
    }
    account_secret_set(&item->secret, password, n);
    if (n > 0) {
        memcpy(item->password, password, n);
        env_random(call->env, item->secret.stored.salt, SHA2_STORED_SALT);
        auth_salt_fit(item->secret.stored.salt);
    }
    item->has_secret = true;
    return true;
}

/* Decodes a hex literal such as 0x2441. Returns the number of bytes, or 0 if the text is something
 * else. */
static size_t decode_hex(const char *text, char *out, size_t size)
{
    size_t n = strlen(text);
    if (n < 4 || n % 2 || n / 2 - 1 > size || text[0] != '0' ||
        (text[1] != 'x' && text[1] != 'X')) {
        return 0;
    }
    for (size_t i = 2; i < n; i += 2) {
        int high = hex_digit((uint8_t)text[i]), low = hex_digit((uint8_t)text[i + 1]);
        if (high < 0 || low < 0) {
            return 0;
        }
        out[i / 2 - 1] = (char)(high << 4 | low);
    }
    return n / 2 - 1;
}

/* Reads a hash as servers show it, as a string or as a hex literal. Without a named plugin it
 * belongs to mysql_native_password. */
static bool read_hash(struct sql_call *call, struct user_item *item)
{
    constexpr int HASH_MAX = 128;
    char bytes[HASH_MAX];
    const struct sql_token *token = sql_peek(call);
    size_t n = token->kind == TOKEN_WORD ? decode_hex(token->text, bytes, sizeof bytes) : 0;
    if (call->failed || (token->kind != TOKEN_STRING && n == 0)) {
        return sql_syntax(call);
    }
    sql_take(call);
    item->plugin = item->named ? item->plugin : AUTH_NATIVE;
    item->named = true;
    item->has_secret = true;
    const void *hash = n ? (const void *)bytes : token->text;
    if (account_secret_from_hash(&item->secret, item->plugin, hash, n ? n : strlen(token->text))) {
        return sql_error(call, 1827, "HY000",
                         "The password hash doesn't have the expected format.");
    }
    if (item->secret.stored.thousands > ROUNDS_MAX) {
        return sql_fail(call, ERROR_invalid_argument,
                        "a hash of more than %d rounds is too costly to check at each login",
                        ROUNDS_MAX * 1000);
    }
    return true;
}

/* Reads ('password') after PASSWORD. */
static bool read_password_call(struct sql_call *call, struct user_item *item)
{
    const char *password = sql_need_mark(call, "(") ? sql_take_string(call) : nullptr;
    return password && sql_need_mark(call, ")") && set_new_password(call, item, password);
}

/* Reads everything after IDENTIFIED, in the syntax of MySQL or MariaDB. */
static bool read_identified(struct sql_call *call, struct user_item *item)
{
    item->named = sql_take_word(call, "WITH") || sql_take_word(call, "VIA");
    if (item->named && !read_plugin(call, &item->plugin)) {
        return false;
    }
    if (item->named && (sql_take_word(call, "AS") || sql_take_word(call, "USING"))) {
        return sql_take_word(call, "PASSWORD") ? read_password_call(call, item)
                                               : read_hash(call, item);
    }
    if (!sql_need_word(call, "BY")) {
        return false;
    }
    if (!item->named && sql_take_word(call, "PASSWORD")) {
        return read_hash(call, item);
    }
    const char *password = sql_take_string(call);
    return password && set_new_password(call, item, password);
}

/* Reads what follows TABLES: ALL, or a list in quotes. */
static bool read_tables(struct sql_call *call, struct user_change *change)
{
    struct errmsg em;
    memset(change->tables, 0, sizeof change->tables);
    change->is_limited = sql_take_word(call, "ALL") ? TURN_OFF : TURN_ON;
    if (change->is_limited == TURN_OFF) {
        return true;
    }
    const char *list = sql_take_public(call);
    if (!list) {
        return false;
    }
    if (strlen(list) >= sizeof change->tables) {
        return sql_fail(call, ERROR_invalid_argument,
                        "the list of tables is longer than %zu bytes; use wildcards",
                        sizeof change->tables - 1);
    }
    memcpy(change->tables, list, strlen(list));
    return !pattern_check_qualified(list, &em) ||
           sql_fail(call, ERROR_invalid_argument, "%s", em.text);
}

/* Reads what follows HOLD: seconds, or MAX and bytes. */
static bool read_hold(struct sql_call *call, struct user_change *change)
{
    constexpr struct duration HOLD_MAX = SECONDS(3650 * 86400);
    if (sql_take_word(call, "MAX")) {
        return sql_read_number(call, &change->hold.max_bytes) &&
               (change->hold.max_bytes ||
                sql_fail(call, ERROR_invalid_argument, "HOLD MAX must not be 0"));
    }
    bool ok = sql_read_number(call, &change->hold.seconds);
    change->holds = change->hold.seconds ? TURN_ON : TURN_OFF;
    return ok && (change->hold.seconds <= duration_s(HOLD_MAX) ||
                  sql_fail(call, ERROR_invalid_argument, "a hold lasts ten years at most"));
}

/* Reads one option of an account. The PASSWORD options of other servers have no effect, and are
 * accepted if they ask for the default behaviour. */
static bool read_account_option(struct sql_call *call, struct user_change *change)
{
    static const char *const without_effect[] = {
        "PASSWORD EXPIRE DEFAULT|NEVER",
        "PASSWORD HISTORY DEFAULT",
        "PASSWORD REUSE INTERVAL DEFAULT",
        "PASSWORD REQUIRE CURRENT DEFAULT|OPTIONAL",
    };
    for (size_t i = 0; i < sizeof without_effect / sizeof *without_effect; i++) {
        if (sql_match(call, without_effect[i])) {
            return true;
        }
    }
    if (sql_match(call, "REQUIRE NONE")) {
        change->require_tls = TURN_OFF;
    } else if (sql_match(call, "REQUIRE SSL")) {
        change->require_tls = TURN_ON;
    } else if (sql_match(call, "ACCOUNT LOCK")) {
        change->locked = TURN_ON;
    } else if (sql_match(call, "ACCOUNT UNLOCK")) {
        change->locked = TURN_OFF;
    } else if (sql_match(call, "TABLES")) {
        return read_tables(call, change);
    } else if (sql_match(call, "HOLD")) {
        return read_hold(call, change);
    } else if (sql_match(call, "UNPACK")) {
        change->unpack = TURN_ON;
    } else if (sql_match(call, "NO UNPACK")) {
        change->unpack = TURN_OFF;
    } else if (sql_match(call, "RELAY")) {
        change->relay = TURN_ON;
    } else if (sql_match(call, "NO RELAY")) {
        change->relay = TURN_OFF;
    } else if (sql_match(call, "REQUIRE|PASSWORD|ACCOUNT")) {
        return sql_error(
            call, 1235, "42000",
            "unsupported account option; supported: REQUIRE NONE|SSL, ACCOUNT LOCK|UNLOCK");
    } else {
        return false;
    }
    return true;
}

/* ---- statements ---- */

static void read_accounts(struct sql_call *call, struct user_change *change)
{
    do {
        struct user_item *item = read_next_account(call, change);
        if (!item) {
            return;
        }
        if (sql_take_word(call, "IDENTIFIED")) {
            read_identified(call, item);
        } else if (change->verb == USER_CREATE) {
            sql_need_word(call, "IDENTIFIED");
        }
    } while (sql_take_mark(call, ","));
    while (read_account_option(call, change)) {
    }
}

/* Reads 'ERA/FILE' position. */
static void read_limit(struct sql_call *call, struct account_limit *limit)
{
    const char *name = sql_take_public(call);
    const char *file = name ? store_split_name(name, &limit->era) : nullptr;
    if (file && (!limit->era || !store_name_ok(file))) {
        sql_fail(call, ERROR_invalid_argument,
                 "UNTIL: invalid file; give it with its era, such as '1/mysql-bin.000007'");
    } else if (file) {
        snprintf(limit->file, sizeof limit->file, "%s", file);
        sql_read_number(call, &limit->offset);
    }
}

void sql_create_user(struct sql_call *call)
{
    struct user_change change = {.verb = USER_CREATE, .tolerant = sql_match(call, "IF NOT EXISTS")};
    read_accounts(call, &change);
    if (sql_take_word(call, "UNTIL")) {
        read_limit(call, &change.limit);
        change.omits_others = sql_match(call, "WITHOUT ROWS EXCEPT");
        if ((change.omits_others || sql_match(call, "WITHOUT ROWS OF")) &&
            read_tables(call, &change)) {
            change.omits_rows = change.is_limited == TURN_ON;
        }
    }
    change_users(call, &change);
}

static bool changes_option(const struct user_change *change)
{
    return change->locked != AS_IT_IS || change->require_tls != AS_IT_IS ||
           change->is_limited != AS_IT_IS || change->unpack != AS_IT_IS ||
           change->relay != AS_IT_IS || change->holds != AS_IT_IS || change->hold.max_bytes;
}

/* Without CLUSTER_ADMIN, users may change their own password and nothing else. With another plugin,
 * a generated password that stays the same would pass for a replaced one. */
static void check_own_password(struct sql_call *call, const struct user_change *change)
{
    bool own = change->n == 1 && sql_is_own(call, &change->items[0].who) &&
               change->items[0].has_secret && !changes_option(change) &&
               !(change->items[0].named && account_is_generated(change->items[0].who.name));
    if (!own) {
        sql_require_role(call, SQL_ADMIN);
    }
}

void sql_alter_user(struct sql_call *call)
{
    struct user_change change = {.verb = USER_ALTER, .tolerant = sql_match(call, "IF EXISTS")};
    read_accounts(call, &change);
    bool does = changes_option(&change);
    for (size_t i = 0; i < change.n; i++) {
        does = does || change.items[i].has_secret;
    }
    if (sql_expect_end(call) && !does) {
        sql_need_word(call, "IDENTIFIED");
    }
    check_own_password(call, &change);
    change_users(call, &change);
}

/* SET PASSWORD [FOR 'user'] = 'password' | PASSWORD('password') | '*HASH'. On MariaDB, a string
 * without PASSWORD() is a hash and not a password. */
void sql_set_password(struct sql_call *call)
{
    struct user_change change = {.verb = USER_ALTER, .n = 1};
    struct user_item *item = &change.items[0];
    sql_own_account(call, &item->who);
    if (sql_take_word(call, "FOR")) {
        sql_account(call, &item->who);
    } else if (call->session->by_socket) {
        sql_error(
            call, 1396, "HY000",
            "root on the local socket has no password; to change an account's: SET PASSWORD FOR 'user'@'host' = 'password'");
    }
    if (sql_take_word(call, "TO")) { /* the statement is SET PASSWORD TO RANDOM */
        sql_error(call, 1235, "42000", "random passwords are not supported; give the password");
    }
    sql_need_mark(call, "=");
    if (sql_take_word(call, "PASSWORD")) {
        read_password_call(call, item);
    } else if (sql_is_mariadb(call)) {
        read_hash(call, item);
    } else {
        const char *password = sql_take_string(call);
        if (password) {
            set_new_password(call, item, password);
        }
    }
    check_own_password(call, &change);
    change_users(call, &change);
}

void sql_drop_user(struct sql_call *call)
{
    struct user_change change = {.verb = USER_DROP, .tolerant = sql_match(call, "IF EXISTS")};
    while (read_next_account(call, &change) && sql_take_mark(call, ",")) {
    }
    change_users(call, &change);
}

void sql_rename_user(struct sql_call *call)
{
    struct user_change change = {.verb = USER_RENAME};
    struct user_item *item;
    do {
        item = read_next_account(call, &change);
    } while (item && sql_need_word(call, "TO") && sql_account(call, &item->to) &&
             sql_take_mark(call, ","));
    change_users(call, &change);
}

/* ---- GRANT, REVOKE ---- */

/* Privileges of servers, and the roles that they give here. NO_ROLE: the privilege is accepted and
 * has no effect. */
constexpr unsigned NO_ROLE = 1u << 31;

static const struct {
    const char *words;
    uint32_t roles;
} privileges[] = {
    {"REPLICATION SLAVE|REPLICA ADMIN", NO_ROLE},
    {"REPLICATION MASTER|SOURCE ADMIN", NO_ROLE},
    {"REPLICATION SLAVE|REPLICA", ROLE_REPLICA},
    {"REPLICATION CLIENT", ROLE_MONITOR},
    {"BINLOG MONITOR", ROLE_MONITOR},
    {"SLAVE|REPLICA MONITOR", ROLE_MONITOR},
    {"CLUSTER_ADMIN", ROLE_ADMIN},
    {"SERVER_GATE", ROLE_GATE},
    {"SERVER_BACKUP", ROLE_BACKUP},
    {"ALL [PRIVILEGES]", SQL_ALL_ROLES},
    {"USAGE", 0},
    {"LOCK TABLES", NO_ROLE},
    {"SHOW DATABASES|VIEW", NO_ROLE},
    {"CREATE USER", NO_ROLE},
    {"BINLOG ADMIN|REPLAY", NO_ROLE},
    {"CONNECTION ADMIN", NO_ROLE},
    {"SELECT|INSERT|UPDATE|DELETE|CREATE|DROP|ALTER|INDEX|EXECUTE|EVENT|TRIGGER|PROCESS|RELOAD|SUPER|FILE|SHUTDOWN|BACKUP_ADMIN|"
     "CLONE_ADMIN|REPLICATION_SLAVE_ADMIN|REPLICATION_APPLIER|CONNECTION_ADMIN|SYSTEM_VARIABLES_ADMIN|BINLOG_ADMIN|SYSTEM_USER",
     NO_ROLE},
};

static bool read_privilege(struct sql_call *call, uint32_t *roles)
{
    const struct sql_token *first = sql_peek(call);
    for (size_t i = 0; i < sizeof privileges / sizeof *privileges; i++) {
        if (!sql_match(call, privileges[i].words)) {
            continue;
        }
        if (privileges[i].roles == NO_ROLE) {
            const struct sql_token *last = &call->tokens->tokens[call->at - 1];
            reply_note(call->reply, "Warning", 1105, "%.*s has no meaning here and was ignored",
                       (int)(last->end - first->at), call->text + first->at);
        } else {
            *roles |= privileges[i].roles;
        }
        return true;
    }
    return sql_syntax(call);
}

static void read_on_all(struct sql_call *call)
{
    sql_need_word(call, "ON");
    if (!call->failed &&
        !(sql_take_mark(call, "*") && sql_take_mark(call, ".") && sql_take_mark(call, "*"))) {
        sql_error(
            call, 1221, "HY000",
            "Incorrect usage of DB GRANT and GLOBAL PRIVILEGES: privileges are granted ON *.*");
    }
}

void sql_grant(struct sql_call *call)
{
    struct user_change change = {.verb = USER_GRANT};
    while (read_privilege(call, &change.roles) && sql_take_mark(call, ",")) {
    }
    read_on_all(call);
    sql_need_word(call, "TO");
    struct user_item *item;
    do {
        item = call->failed ? nullptr : read_next_account(call, &change);
        /* MariaDB and old MySQL versions can make an account with GRANT */
        if (item && sql_take_word(call, "IDENTIFIED")) {
            read_identified(call, item);
        }
    } while (item && sql_take_mark(call, ","));
    while (read_account_option(call, &change)) {
    }
    if (sql_match(call, "WITH GRANT OPTION") && !(change.roles & ROLE_ADMIN)) {
        sql_error(call, 1235, "42000",
                  "WITH GRANT OPTION is possible only together with CLUSTER_ADMIN");
    }
    change_users(call, &change);
}

void sql_revoke(struct sql_call *call)
{
    struct user_change change = {.verb = USER_REVOKE, .tolerant = sql_match(call, "IF EXISTS")};
    size_t from = call->at;
    if (sql_match(call, "ALL [PRIVILEGES]") && sql_take_mark(call, ",") &&
        sql_match(call, "GRANT OPTION")) {
        change.roles = SQL_ALL_ROLES | ROLE_GATE | ROLE_BACKUP;
    } else {
        call->at = from;
        while (read_privilege(call, &change.roles) && sql_take_mark(call, ",")) {
        }
        read_on_all(call);
    }
    sql_need_word(call, "FROM");
    while (!call->failed && read_next_account(call, &change) && sql_take_mark(call, ",")) {
    }
    change_users(call, &change);
}
