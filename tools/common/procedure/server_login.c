/* server_login.c: every login of a command to a database server.
 *
 * Happy path: the address is one that the operator has typed, or that the cluster has stored. A
 * node supplies the login policy for it (node/source/login_policy.h), and learns of a new or
 * changed key.
 *
 * Failure modes: if no node answers, the last policy for that address applies, or the login fails.
 * Without a cluster, a pin lasts only until the command ends. */
#include "tools/common/procedure/server.h"

#include "protocol/admin/problem_kinds.h"
#include "protocol/admin/token.h"
#include "protocol/base/mem.h"
#include "protocol/wire/auth_hash.h"
#include "tools/common/client/input.h"
#include "tools/common/procedure/consent.h"
#include "tools/common/procedure/credential.h"

#include <openssl/evp.h>
#include <openssl/sha.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* clang-format off */
#define MSG_JOB_REFUSED "%s refused the login: %s. If its accounts were lost, run holdfast source repair"
#define MSG_OPERATOR_REFUSED \
    "%s refused the login: %s. Check the password, and that the account exists for this host; a replica that lags may not have a new account yet"
/* clang-format on */

constexpr int PASSWORD_FILE_MAX = 8192; /* bytes */
constexpr int QUICK_CONNECT_MS = 2000;
constexpr int FULL_SERVER_MS = 2000; /* see conn_opts.full_ms */
constexpr int CA_MAX = 1 << 20;

struct login_target {
    char address[SERVER_NAME_SIZE];
    bool is_typed, is_known, has_policy;
    struct key_trust trust;
    enum tls_mode tls_mode; /* the cluster's */
    char ca[512];
};

/* Finds or adds the entry for an address. The next call may move the entries, and so invalidates
 * the pointer. */
static struct login_target *login_target(struct run *r, const struct env_addr *addr)
{
    struct login_target added = {.tls_mode = TLS_PREFERRED};
    env_addr_format(addr, added.address, sizeof added.address);
    for (size_t i = 0; i < r->n_targets; i++) {
        if (!strcmp(r->targets[i].address, added.address)) {
            return &r->targets[i];
        }
    }
    r->targets = mem_grow(r->targets, r->n_targets + 1, sizeof *r->targets);
    r->targets[r->n_targets] = added;
    return &r->targets[r->n_targets++];
}

/* ---- the start of a procedure ---- */

static bool login_read_address(struct run *r, const char *option, const char *text, uint16_t port,
                               struct env_addr *addr)
{
    if (env_addr_parse(text, port, addr, nullptr) || addr->is_path) {
        run_fail_usage(r, "%s'%s' is not HOST or HOST:PORT", option, text);
    }
    return run_ok(r);
}

/* For a check that protects the password. If the node refuses the statement, there are no rows. Any
 * other failure fails the run, because it must not count as "nothing was found". */
static bool login_ask_node(struct run *r, const char *sql, struct result *rows)
{
    int rv = node_try(r->node, sql, rows);
    if (rv == OUTCOME_UNREACHABLE) { /* another node of -h may answer */
        rv = node_try(r->node, sql, rows);
    }
    return !rv || r->node->error_number || run_fail_node(r, rv);
}

static bool login_has_alarm(struct run *r, const char *name)
{
    login_ask_node(r, "SHOW ALARMS", &r->rows);
    for (size_t i = 0; i < r->rows.nrows; i++) {
        if (problem_kind_find(rows_text(&r->rows, i, ALARM_Kind)) ==
                &PROBLEM_KIND_ROWS[PROBLEM_errant_replica] &&
            !strcmp(rows_text(&r->rows, i, ALARM_Source), name)) {
            return true;
        }
    }
    return false;
}

/* Has an administrator named this server before, for example with `source manage`? */
static bool login_is_known(struct run *r, const char *name)
{
    (void)run_try(r, "SHOW SERVERS"); /* without an answer, the operator is asked */
    for (size_t i = 0; i < r->rows.nrows; i++) {
        if (!strcmp(rows_text(&r->rows, i, SERVER_Address), name)) {
            return true;
        }
    }
    return false;
}

/* Asks before a password is sent to a host that only an alarm names.
 *
 * Every account that may replicate can cause an alarm about any host. If an operator then examines
 * that host with this command, the host could learn the password. A verified certificate rules this
 * out. */
static void login_confirm_unverified(struct run *r, const char *name)
{
    if (tls_choice_mode(&r->options.tls) < TLS_VERIFY_CA && login_has_alarm(r, name) &&
        !login_is_known(r, name)) {
        consent_fact(
            r, FACT_TRUSTED_HOST, "Is it your server, and may it receive the password?",
            "%s is known only from an alarm, and its certificate is not verified (--db-ssl-ca)",
            name);
    }
}

[[nodiscard]] static int login_ask_password(struct run *r, struct server_list named,
                                            struct errmsg *em)
{
    LOCAL_BUF(prompt, RUN_TEXT_MAX);
    struct errmsg why;
    buf_printf(&prompt, "Password for %s on %s", run_db_user(r),
               named.n ? "" : "the database server");
    for (size_t i = 0; i < named.n; i++) {
        buf_printf(&prompt, "%s%s", i ? ", " : "", named.addresses[i]);
    }
    int rv = password_ask(buf_cstr(&prompt), r->password, &why);
    return rv ? err_set(em, rv, "%s. Give --db-password-file, or set HOLDFAST_DB_PASSWORD",
                        why.text)
              : 0;
}

/* The password is in the first line of a file, in the environment, or it is asked for. */
[[nodiscard]] static int login_find_password(struct run *r, struct server_list named,
                                             struct errmsg *em)
{
    const char *given = getenv("HOLDFAST_DB_PASSWORD"), *file = r->options.password_file;
    LOCAL_SECRET(text, PASSWORD_FILE_MAX + READ_AT_ONCE);
    if (!file && !given) {
        return login_ask_password(r, named, em);
    }
    if (!file) {
        buf_str(&text, given);
    } else if (input_load("db-password-file", file, "", &text, em)) {
        return E_IO;
    }
    size_t n = strcspn(buf_cstr(&text), "\r\n");
    if (n >= PASSWORD_SIZE || text.err) {
        return err_set(em, E_TOOBIG,
                       "the password of the account on the server is longer than %d bytes",
                       PASSWORD_SIZE - 1);
    }
    memcpy(r->password, buf_cstr(&text), n);
    r->password[n] = 0;
    return 0;
}

bool server_allow_login(struct run *r, struct server_list named)
{
    struct env_addr addr;
    for (size_t i = 0;
         i < named.n && login_read_address(r, "", named.addresses[i], SERVER_PORT, &addr); i++) {
        login_target(r, &addr)->is_typed = true;
    }
    return run_ok(r);
}

static bool login_prepare(struct run *r, struct server_list named, bool with_node)
{
    struct env_addr via;
    struct errmsg em;
    const char *ca = r->options.tls.ca, *cert = r->options.cert, *key = r->options.key;
    if (named.n > SERVERS_MAX) {
        return run_fail_usage(r, "too many servers: %zu (at most %d)", named.n, SERVERS_MAX);
    }
    server_allow_login(r, named);
    r->has_login_policy = with_node;
    if (r->options.via) {
        login_read_address(r, "--via: ", r->options.via, PORT_CLIENTS, &via);
    }
    if (with_node) {
        run_connect(r); /* connect first, so that nobody types a password in vain */
    }
    for (size_t i = 0; with_node && run_ok(r) && i < r->n_targets; i++) {
        login_confirm_unverified(r, r->targets[i].address);
    }
    if (run_ok(r) && (login_find_password(r, named, &em) ||
                      (ca && input_load("db-ssl-ca", ca, "", &r->ca, &em)) ||
                      (cert && input_load("db-ssl-cert", cert, "", &r->cert, &em)) ||
                      (key && input_load("db-ssl-key", key, "", &r->key, &em)))) {
        run_fail_usage(r, "%s", em.text);
    }
    return run_ok(r);
}

bool server_prepare_login(struct run *r, struct server_list named)
{
    return login_prepare(r, named, true);
}

bool server_prepare_login_without_node(struct run *r, struct server_list named)
{
    return login_prepare(r, named, false);
}

void server_copy_login(struct run *r, const struct run *from)
{
    r->targets = mem_dup(from->targets, from->n_targets * sizeof *r->targets);
    r->n_targets = from->n_targets;
    r->has_login_policy = from->has_login_policy;
    r->connect_quickly = from->connect_quickly;
    memcpy(r->password, from->password, sizeof r->password);
    buf_bytes(&r->ca, from->ca.data, from->ca.len);
    buf_bytes(&r->cert, from->cert.data, from->cert.len);
    buf_bytes(&r->key, from->key.data, from->key.len);
}

/* ---- one login ---- */

static bool login_read_policy(struct run *r, struct login_target *t)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    LOCAL_RESULT(policy);
    sql_literal(&sql, "SHOW LOGIN POLICY FOR ", t->address);
    int rv = r->has_login_policy ? node_try(r->node, buf_cstr(&sql), &policy) : OUTCOME_OK;
    if (rv == OUTCOME_UNREACHABLE && !t->has_policy) { /* another node of -h may answer */
        rv = node_try(r->node, buf_cstr(&sql), &policy);
    }
    unsigned error = rv ? r->node->error_number : 0;
    if (!r->has_login_policy) {
        t->is_known = false;
        t->trust.rule = r->held && !run_dialect(r).has_server_key ? TRUST_NO_KEY : TRUST_PINNED;
        return true;
    }
    if (rv) {
        return t->has_policy ||
               run_fail_numbered(r, node_error_name(r->node, rv), error, "%s", r->node->error);
    }
    t->has_policy = true;
    t->is_known = value_is_yes(rows_text(&policy, 0, LOGIN_Known));
    t->trust.rule = value_is_yes(rows_text(&policy, 0, LOGIN_Uses_pins)) ? TRUST_PINNED
                                                                         : TRUST_NO_KEY;
    /* A key that is not pinned is "", and leaves its field as it is. */
    (void)server_key_set(&t->trust.pin, rows_text(&policy, 0, LOGIN_Tls_key));
    (void)server_key_set(&t->trust.pin, rows_text(&policy, 0, LOGIN_Rsa_key));
    if (tls_mode_parse(rows_text(&policy, 0, LOGIN_Ssl_mode), &t->tls_mode)) {
        t->tls_mode = TLS_PREFERRED;
    }
    snprintf(t->ca, sizeof t->ca, "%s", rows_text(&policy, 0, LOGIN_Ssl_ca));
    const char *secret = rows_text(&policy, 0, LOGIN_Lock_secret);
    snprintf(r->lock_secret, sizeof r->lock_secret, "%.*s", (int)strspn(secret, "0123456789abcdef"),
             secret);
    return true;
}

/* Another name for a known server is not a first contact. */
static void login_take_pin_of_alias(struct run *r, struct login_target *t,
                                    const struct env_addr *addr)
{
    LOCAL_RESULT(servers);
    if (!t->has_policy || !t->is_typed || t->trust.rule != TRUST_PINNED || t->trust.pin.tls[0] ||
        t->trust.pin.rsa[0] || t->is_known) {
        return;
    }
    login_ask_node(r, "SHOW LOCAL SERVERS", &servers);
    for (size_t i = 0; i < servers.nrows; i++) {
        struct login_target known = {.is_known = true};
        struct env_addr other;
        snprintf(known.address, sizeof known.address, "%s", rows_text(&servers, i, SERVER_Address));
        if (!env_addr_parse(known.address, SERVER_PORT, &other, nullptr) &&
            conn_is_same_endpoint(addr, &other) && login_read_policy(r, &known)) {
            server_key_pin(&t->trust.pin, &known.trust.pin);
        }
    }
}

bool server_read_lock_secret(struct run *r, const struct server *s)
{
    return run_ok(r) && (r->lock_secret[0] || login_read_policy(r, login_target(r, &s->addr)));
}

/* Without options, a command is at least as strict as the cluster. */
static bool login_choose_tls(struct run *r, const struct login_target *t, struct conn_opts *opts,
                             struct buf *ca)
{
    const struct tls_choice *given = &r->options.tls;
    struct errmsg em;
    opts->tls_mode = tls_choice_mode(given);
    if (!given->has_mode && t->tls_mode > opts->tls_mode) {
        opts->tls_mode = t->tls_mode;
    }
    if (given->ca) {
        opts->ssl_ca = buf_cstr(&r->ca);
    } else if (opts->tls_mode >= TLS_VERIFY_CA && t->ca[0]) {
        if (input_load("db-ssl-ca", t->ca, "", ca, &em)) {
            return run_fail(
                r, ERROR_certificate_unusable,
                "%s. The cluster verifies its servers with that file; name a copy of it with --db-ssl-ca",
                em.text);
        }
        opts->ssl_ca = buf_cstr(ca);
    }
    return true;
}

/* A failure of the report is harmless: the next login repeats it. */
static void login_note_key(struct run *r, struct server *s, struct login_target *t,
                           const struct server_key *seen)
{
    const char *changed = server_key_changed(&t->trust.pin, seen);
    bool may_pin = s->conn && dialect_of_greeting(conn_version(s->conn)).has_server_key;
    if ((changed || (may_pin && server_key_pin(&t->trust.pin, seen))) && t->has_policy &&
        !r->options.dry_run) {
        LOCAL_BUF(sql, RUN_TEXT_MAX);
        LOCAL_RESULT(answer);
        sql_literal(&sql, "REPORT LOGIN AT ", t->address);
        buf_printf(&sql, "%s KEY '%s' KEY '%s'", s->conn ? "" : " FAILED", seen->tls, seen->rsa);
        (void)node_try(r->node, buf_cstr(&sql), &answer);
    }
    /* An impostor needs no password: it accepts any login. So nothing that it says may count. */
    if (changed) {
        conn_close(s->conn);
        s->conn = nullptr;
        run_fail(r, ERROR_key_changed, "the key of %s has changed", s->name);
        run_explain(r, "If that is the server's own key: holdfast server trust %s %s", s->name,
                    changed);
    } else if (may_pin && seen->tls[0] && strcmp(seen->tls, FINGERPRINT_NO_TLS) != 0) {
        s->tls_mode = TLS_REQUIRED;
    }
}

/* A node gives its jobs a name that stands for the account of whichever server is meant. */
static const char *login_choose_account(struct run *r, const char *address, struct credential *c,
                                        char password[PASSWORD_SIZE])
{
    const char *user = run_db_user(r);
    enum own_account meant = own_account_meant_by(user);
    if (r->options.unattended && r->has_login_policy && meant != OWN_ACCOUNTS) {
        bool is_told = credential_try(r, address, c, meant, password);
        is_told = is_told || credential_try(r, address, c, meant, password); /* a second try */
        /* A server that has a credential must never get the shared password. */
        if (!is_told || c->exists) {
            return c->users[meant][0] ? c->users[meant] : user;
        }
    }
    memcpy(password, r->password, PASSWORD_SIZE);
    return user;
}

bool server_authenticate(struct run *r, struct server *s)
{
    struct login_target *t = login_target(r, &s->addr);
    struct server_key seen = {.tls = ""};
    struct errmsg em;
    LOCAL_BUF(ca, CA_MAX);
    bool refused, quickly = r->connect_quickly || r->change.has_step;
    if (!run_check_interrupt(r) || !login_read_policy(r, t)) {
        return false;
    }
    if (!t->is_typed && !t->is_known && (r->has_login_policy || !s->addr.is_path)) {
        return run_fail(r, ERROR_address_not_named,
                        "no login to %s was tried, because no administrator has named that address",
                        s->name);
    }
    login_take_pin_of_alias(r, t, &s->addr);
    struct credential credential;
    char password[PASSWORD_SIZE] = "";
    const char *user = login_choose_account(r, t->address, &credential, password);
    struct conn_opts opts = {
        .addr = s->addr,
        .user = user,
        .password = password,
        .ssl_cert = r->options.cert ? buf_cstr(&r->cert) : nullptr,
        .ssl_key = r->options.key ? buf_cstr(&r->key) : nullptr,
        .public_key = r->node->public_key,
        .trust = t->trust,
        .seen = &seen,
        .connect_ms = quickly ? QUICK_CONNECT_MS : r->node->timeout * 1000,
        .answer_ms = r->deadline.server && r->change.has_step ? QUICK_CONNECT_MS
                                                              : r->node->timeout * 1000,
        .full_ms = r->options.unattended ? 0 : FULL_SERVER_MS,
    };
    if (run_ok(r) && login_choose_tls(r, t, &opts, &ca) &&
        conn_open(&opts, &s->conn, &refused, &em)) {
        bool has_new_key = server_key_changed(&t->trust.pin, &seen);
        run_fail(r,
                 has_new_key ? ERROR_key_changed
                 : refused   ? ERROR_login_refused
                             : ERROR_server_unreachable,
                 !refused || has_new_key ? "cannot connect to %s: %s"
                 : r->options.unattended ? MSG_JOB_REFUSED
                                         : MSG_OPERATOR_REFUSED,
                 s->name, em.text);
    }
    explicit_bzero(password, sizeof password);
    s->tls_mode = opts.tls_mode;
    if (t->trust.rule == TRUST_PINNED) {
        login_note_key(r, s, t, &seen);
    }
    return run_ok(r);
}

/* ---- the identity of a server without a pin ---- */

static bool login_is_proof(const char *answer, const char *nonce, const char *stored)
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    char expected[2 * sizeof digest + 1];
    LOCAL_SECRET(text, RUN_TEXT_MAX);
    buf_printf(&text, "%s%s", nonce, stored);
    hex_write(expected, SHA256(text.data, text.len, digest), sizeof digest);
    return !strcmp(answer, expected);
}

/* An impostor accepts any login, but only a real server has the hash of our password. The hash
 * itself must not cross the network: together with a recorded login, it is as good as the password.
 */
static bool login_server_knows_password(struct run *r, struct server *s, const char *password)
{
    char nonce[PASSWORD_SIZE], native[2 * NATIVE_SIZE + 2] = "*", ed25519[2 * ED25519_KEY];
    struct account_secret secret;
    uint8_t key[ED25519_KEY];
    if (password_make(nonce) || ed25519_public_key(password, strlen(password), key)) {
        return false;
    }
    account_secret_set(&secret, password, strlen(password));
    for (size_t i = 0; i < NATIVE_SIZE; i++) {
        snprintf(native + 1 + 2 * i, 3, "%02X", secret.native[i]);
    }
    EVP_EncodeBlock((unsigned char *)ed25519, key, sizeof key);
    ed25519[strcspn(ed25519, "=")] = 0;
    const char *answer = server_value(
        r, s,
        "SELECT SHA2(CONCAT('%s', authentication_string), 256) FROM mysql.user WHERE CAST(CONCAT(User, '@', Host) AS BINARY) = CAST(CURRENT_USER() AS BINARY)",
        nonce);
    return login_is_proof(answer, nonce, native) || login_is_proof(answer, nonce, ed25519);
}

/* Otherwise, whoever listens on the port of a stopped replica could be promoted, or get a password
 * that reads the whole binlog. An operator's account need not be able to read mysql.user. */
bool server_check_identity(struct run *r, struct server *s)
{
    struct credential credential;
    char password[PASSWORD_SIZE] = "";
    if (!run_ok(r) || !r->options.unattended || s->dialect.has_server_key ||
        s->tls_mode >= TLS_VERIFY_CA) {
        return run_ok(r);
    }
    const char *user = login_choose_account(r, s->name, &credential, password);
    bool has_password = password[0] || own_account_meant_by(user) != OWN_ACCOUNTS;
    if (has_password && (!password[0] || !login_server_knows_password(r, s, password))) {
        run_fail(r, ERROR_server_unproven,
                 "%s cannot prove that it has the account %s, so it may be an impostor", s->name,
                 user);
    }
    explicit_bzero(password, sizeof password);
    return run_ok(r);
}
