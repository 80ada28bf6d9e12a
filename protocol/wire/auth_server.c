/* auth_server.c: the server's side of the login.
 *
 * Happy path:
 * 1. Send the greeting.
 * 2. RESPONSE: the client starts TLS if it wants, then sends user, scramble and plugin. A scramble
 *    for one of our two plugins is checked immediately; both use the greeting's salt.
 * 3. SWITCHED: the client may be told to use another plugin, or to make a new scramble. It then
 *    sends only a scramble.
 * 4. FULL: if the scramble does not match, or cannot be checked (account_secret.cold), the server
 *    may ask for the password itself: it sends 01 04. The client may ask for our public key, and
 *    then sends the password.
 * 5. DONE: send OK. After a scramble of caching_sha2_password send 01 03 before it, because the
 *    client waits for that.
 *
 * Failure modes: a wrong password, an unknown account, and a password for an account without one
 * all look the same: error 1045 (E_DENIED). A packet that cannot be read is error 1043
 * (E_MALFORMED). The account is looked up only after the client's response has been read
 * completely. */
#include "protocol/wire/auth_server.h"

#include "protocol/base/check.h"
#include "protocol/base/cursor.h"
#include "protocol/base/mem.h"
#include "protocol/dialect/dialect.h"
#include "protocol/wire/result.h"
#include "protocol/wire/wire.h"

#include <openssl/crypto.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum state { RESPONSE, SWITCHED, FULL, DONE, FAILED };

/* SALT_HEAD: bytes of the salt in the first part of the greeting. SSL_REQUEST: bytes of the packet
 * that starts TLS. ANSWER_MAX: max bytes of an answer to a switch. ASK_KEY: the byte with which a
 * client asks for our RSA key. */
constexpr int SALT_HEAD = 8;
constexpr int SSL_REQUEST = 32;
constexpr int ANSWER_MAX = 64;
constexpr int ASK_KEY = 2;

struct server_auth {
    struct server_auth_opts opts; /* with copies of its texts, and defaults filled in */
    enum state state;
    struct server_auth_result result;
    bool key_sent;
    struct compress_choice compress; /* the agreed compression, which begins after the OK packet */
    bool user_cut;                   /* the user's name was cut: it is too long for any account */
};

static uint8_t default_charset(const char *version)
{
    return dialect_of_greeting(version).has_0900_collations ? CHARSET_UTF8MB4_0900
                                                            : CHARSET_UTF8MB4_GENERAL;
}

struct server_auth *server_auth_new(const struct server_auth_opts *opts)
{
    struct server_auth *a = MEM_NEW(struct server_auth, .opts = *opts);
    struct server_auth_opts *o = &a->opts;
    o->version = mem_str(opts->version);
    o->peer_host = mem_str(opts->peer_host ? opts->peer_host : "");
    auth_salt_fit(o->salt);
    o->plugin = opts->plugin == AUTH_NATIVE ? AUTH_NATIVE : AUTH_SHA2;
    tls_ctx_ref(o->tls);
    auth_rsa_ref(o->rsa);
    o->caps = opts->caps ? opts->caps : CAPS_SERVER;
    o->caps |= CAP_PROTOCOL_41 | CAP_SECURE_CONNECTION | CAP_PLUGIN_AUTH;
    o->caps = o->tls ? o->caps | CAP_SSL : o->caps & ~(uint32_t)CAP_SSL;
    o->charset = opts->charset ? opts->charset : default_charset(opts->version);
    o->admit_root = opts->is_local && opts->admit_root;
    return a;
}

void server_auth_free(struct server_auth *a)
{
    if (a) {
        tls_ctx_free(a->opts.tls);
        auth_rsa_free(a->opts.rsa);
        mem_free((void *)a->opts.version);
        mem_free((void *)a->opts.peer_host);
        mem_free(a);
    }
}

const struct server_auth_result *server_auth_result(const struct server_auth *a)
{
    return &a->result;
}

bool server_auth_wants_password(const struct server_auth *a)
{
    return a->state == FULL;
}

int server_auth_start(struct server_auth *a, struct wire *w)
{
    wire_seq_reset(w);
    struct buf *b = wire_begin(w);
    buf_u8(b, 10);
    buf_str_nul(b, a->opts.version);
    buf_u32(b, a->opts.thread_id);
    buf_bytes(b, a->opts.salt, SALT_HEAD);
    buf_u8(b, 0);
    buf_u16(b, (uint16_t)a->opts.caps);
    buf_u8(b, a->opts.charset);
    buf_u16(b, STATUS_AUTOCOMMIT);
    buf_u16(b, (uint16_t)(a->opts.caps >> 16));
    buf_u8(b, AUTH_SALT + 1);
    buf_zero(b, 10);
    buf_bytes(b, a->opts.salt + SALT_HEAD, AUTH_SALT - SALT_HEAD);
    buf_u8(b, 0);
    buf_str_nul(b, auth_plugin_name(a->opts.plugin));
    return wire_end(w);
}

/* ---- how it ends ---- */

[[nodiscard]] static int refuse_login(struct server_auth *a, struct wire *w, bool with_password,
                                      struct errmsg *em)
{
    char text[512];
    snprintf(text, sizeof(text), "Access denied for user '%s'@'%s' (using password: %s)",
             a->result.user, a->opts.peer_host, with_password ? "YES" : "NO");
    put_err_text(w, ER_ACCESS_DENIED, nullptr, text);
    return err_set(em, E_DENIED, "%s", text);
}

static int bad_handshake(struct wire *w, int code, struct errmsg *em, const char *why)
{
    put_err_text(w, ER_HANDSHAKE, nullptr, "Bad handshake");
    return err_set(em, code, "bad handshake: %s", why);
}

[[nodiscard]] static int accept_login(struct server_auth *a, struct wire *w, bool scrambled,
                                      struct errmsg *em)
{
    static const uint8_t fast_ok[] = {1, 3};
    if (a->opts.require_tls && !a->result.tls && !a->opts.is_local) {
        static const char text[] = "Connections using insecure transport are prohibited while "
                                   "--require_secure_transport=ON.";
        put_err_text(w, ER_SECURE_TRANSPORT, nullptr, text);
        return err_set(em, E_DENIED, "%s", text);
    }
    if (scrambled && a->result.plugin == AUTH_SHA2) {
        wire_put(w, fast_ok, sizeof(fast_ok));
    }
    a->state = DONE;
    return a->opts.owner_admits ? SERVER_AUTH_DONE : server_auth_admit(a, w, em);
}

int server_auth_admit(struct server_auth *a, struct wire *w, struct errmsg *em)
{
    int rc = put_ok(w, a->result.caps);
    if (rc) {
        return err_set(em, rc, "%s", err_text(rc));
    }
    wire_seq_reset(w);
    if (a->compress.kind != COMPRESS_NONE) {
        rc = wire_start_compress(w, &a->compress, em);
    }
    return rc ? rc : SERVER_AUTH_DONE;
}

[[nodiscard]] static int put_switch(struct server_auth *a, struct wire *w, enum auth_plugin plugin,
                                    struct errmsg *em)
{
    a->result.plugin = plugin;
    a->state = SWITCHED;
    struct buf *b = wire_begin(w);
    buf_u8(b, 0xfe);
    buf_str_nul(b, auth_plugin_name(plugin));
    buf_bytes(b, a->opts.salt, AUTH_SALT);
    buf_u8(b, 0);
    int rc = wire_end(w);
    return rc ? err_set(em, rc, "%s", err_text(rc)) : SERVER_AUTH_MORE;
}

[[nodiscard]] static bool find_account(struct server_auth *a, struct account_secret *secret)
{
    a->result.checks++;
    account_secret_none(secret);
    bool known = a->opts.lookup && !a->user_cut &&
                 a->opts.lookup(a->opts.lookup_arg, a->result.user, secret) == 0;
    if (!known) {
        account_secret_none(secret);
    }
    return known;
}

[[nodiscard]] static int ask_password(struct server_auth *a, struct wire *w, struct errmsg *em)
{
    static const uint8_t full[] = {1, 4};
    a->state = FULL;
    int rc = wire_put(w, full, sizeof(full));
    return rc ? err_set(em, rc, "%s", err_text(rc)) : SERVER_AUTH_MORE;
}

/* Checks the scramble for result.plugin. The steps are the same whether the account exists or not,
 * except for accounts with mysql_native_password alone. */
[[nodiscard]] static int check_scramble(struct server_auth *a, struct wire *w,
                                        const uint8_t *answer, size_t n, struct errmsg *em)
{
    if (a->result.plugin == AUTH_SHA2 && n == 1 && answer[0] == 0) {
        n = 0; /* caching_sha2_password sends one NUL for "no password" */
    }
    struct account_secret secret;
    bool known = find_account(a, &secret);
    bool matches = auth_verify(&secret, a->result.plugin, a->opts.salt, answer, n) && known;
    bool full = n > 0 && (a->opts.full || secret.cold || secret.sha2_only || secret.native_only);
    /* Only the password hash for mysql_native_password is known, and the connection is unencrypted.
     * The client can only send a scramble, because most clients refuse to send a password there. */
    bool native = secret.native_only && !a->result.tls && !a->opts.is_local;
    OPENSSL_cleanse(&secret, sizeof(secret));
    if (a->opts.admit_root && strcmp(a->result.user, "root") == 0) {
        a->result.by_socket = true;
        matches = true;
    }
    bool can_switch = a->state != SWITCHED && a->result.caps & CAP_PLUGIN_AUTH;
    if (!matches && n > 0 && native && a->result.plugin == AUTH_SHA2 && can_switch) {
        return put_switch(a, w, AUTH_NATIVE, em);
    }
    if (!matches && full && a->result.plugin == AUTH_SHA2) {
        return ask_password(a, w, em);
    }
    if (!matches && full && can_switch && !native) {
        /* a client of mysql_native_password never sends the password itself */
        return put_switch(a, w, AUTH_SHA2, em);
    }
    return matches ? accept_login(a, w, n > 0, em) : refuse_login(a, w, n > 0, em);
}

/* Checks the password. It has `n` bytes, and need not end with a NUL. */
[[nodiscard]] static int check_password(struct server_auth *a, struct wire *w, const char *password,
                                        size_t n, struct errmsg *em)
{
    struct account_secret secret;
    bool known = find_account(a, &secret);
    if (!secret.cold) {
        /* Only to spend time. With `cold`, account_secret_matches does this slow check itself, and
         * a client must not be able to tell the two kinds of accounts apart. */
        sha2_stored_matches(&secret.stored, password, n);
    }
    bool matches = account_secret_matches(&secret, password, n) && known;
    if (matches && secret.cold && a->opts.learned) {
        account_secret_set(&secret, password, n);
        a->opts.learned(a->opts.lookup_arg, a->result.user, &secret);
    }
    OPENSSL_cleanse(&secret, sizeof(secret));
    return matches ? accept_login(a, w, false, em) : refuse_login(a, w, true, em);
}

[[nodiscard]] static int send_key(struct server_auth *a, struct wire *w, struct errmsg *em)
{
    struct buf *b = wire_begin(w);
    buf_u8(b, 1);
    buf_str(b, auth_rsa_public(a->opts.rsa));
    int rc = wire_end(w);
    a->key_sent = true;
    return rc ? err_set(em, rc, "%s", err_text(rc)) : SERVER_AUTH_MORE;
}

/* Handles the client's answer to our request for the password itself (the bytes 01 04). */
[[nodiscard]] static int on_password(struct server_auth *a, struct wire *w, const struct packet *p,
                                     struct errmsg *em)
{
    char password[AUTH_RSA_OUT_MAX];
    size_t n = 0;
    if (a->result.tls || a->opts.is_local) {
        if (p->len == 0 || p->len > sizeof(password) || p->data[p->len - 1] != 0) {
            return bad_handshake(w, E_MALFORMED, em, "no password");
        }
        n = p->len - 1;
        memcpy(password, p->data, n);
    } else if (!a->opts.rsa) {
        return refuse_login(a, w, true, em);
    } else if (p->len == 1 && p->data[0] == ASK_KEY && !a->key_sent) {
        return send_key(a, w, em);
    } else if (auth_rsa_decrypt(a->opts.rsa, p->data, p->len, a->opts.salt, password, &n)) {
        n = AUTH_PASSWORD_MAX + 1; /* longer than any password, so it never matches */
    }
    int rc = n > AUTH_PASSWORD_MAX ? refuse_login(a, w, true, em)
                                   : check_password(a, w, password, n, em);
    OPENSSL_cleanse(password, sizeof(password));
    return rc;
}

/* ---- the client's response ---- */

static bool key_is(const uint8_t *key, size_t n, const char *name)
{
    return n == strlen(name) && memcmp(key, name, n) == 0;
}

static void read_attrs(struct server_auth *a, struct cur *c)
{
    struct cur attrs = cur_sub(c, cur_lenenc(c));
    char *program = a->result.program_name;
    bool named = false;
    while (cur_left(&attrs)) {
        size_t nkey;
        size_t nvalue;
        const uint8_t *key = cur_lenenc_bytes(&attrs, &nkey);
        const uint8_t *value = cur_lenenc_bytes(&attrs, &nvalue);
        if (!cur_ok(&attrs)) {
            break;
        }
        bool is_program = key_is(key, nkey, "program_name");
        if (is_program || (!named && key_is(key, nkey, "_client_name"))) {
            text_copy(program, sizeof(a->result.program_name), value, nvalue, false);
            named = is_program;
        } else if (key_is(key, nkey, "os_sudouser") ||
                   (key_is(key, nkey, "os_user") && !a->result.os_user[0])) {
            text_copy(a->result.os_user, sizeof(a->result.os_user), value, nvalue, false);
        } else if (key_is(key, nkey, "for_address")) {
            text_copy(a->result.for_address, sizeof(a->result.for_address), value, nvalue, false);
        }
    }
    if (!cur_ok(&attrs)) {
        cur_fail(c);
    }
}

struct response {
    const uint8_t *answer;
    size_t nanswer;
    const char *plugin;
    size_t nplugin;
};

/* Reads a text up to its NUL, or up to the end of the packet, because some clients leave the NUL
 * out. */
static const char *last_text(struct cur *c, size_t *n)
{
    struct cur with_nul = *c;
    const char *text = cur_str_nul(&with_nul, n);
    if (text) {
        *c = with_nul;
        return text;
    }
    return (const char *)cur_rest(c, n);
}

/* Chooses the compression. If the client supports both kinds, takes zlib, as MySQL does. */
static void read_compression(struct server_auth *a, struct cur *c)
{
    uint8_t level = a->result.caps & CAP_ZSTD && cur_left(c) ? cur_u8(c) : 0;
    if (a->result.caps & CAP_COMPRESS) {
        a->compress.kind = COMPRESS_ZLIB;
    } else if (a->result.caps & CAP_ZSTD) {
        a->compress.kind = COMPRESS_ZSTD;
        a->compress.level = level >= 1 && level <= COMPRESS_ZSTD_LEVEL_MAX ? level
                                                                           : COMPRESS_ZSTD_LEVEL;
    }
}

/* Reads the client's answer to the greeting, from after its fixed-size fields on. */
static void read_response(struct server_auth *a, struct cur *c, struct response *r)
{
    uint32_t caps = a->result.caps;
    size_t nuser;
    const char *user = cur_str_nul(c, &nuser);
    text_copy(a->result.user, sizeof(a->result.user), user, nuser, false);
    a->user_cut = nuser >= sizeof(a->result.user);
    if (caps & CAP_AUTH_LENENC) {
        r->answer = cur_lenenc_bytes(c, &r->nanswer);
    } else {
        r->nanswer = cur_u8(c);
        r->answer = cur_bytes(c, r->nanswer);
    }
    if (caps & CAP_CONNECT_WITH_DB && cur_left(c)) {
        size_t ndb;
        const char *db = last_text(c, &ndb);
        text_copy(a->result.db, sizeof(a->result.db), db, ndb, false);
    }
    if (caps & CAP_PLUGIN_AUTH && cur_left(c)) {
        r->plugin = last_text(c, &r->nplugin);
    }
    if (caps & CAP_CONNECT_ATTRS && cur_left(c)) {
        read_attrs(a, c);
    }
    read_compression(a, c);
}

[[nodiscard]] static int server_start_tls(struct server_auth *a, struct wire *w, struct errmsg *em)
{
    struct tls *tls = tls_server_new(a->opts.tls, em);
    if (!tls) {
        return E_TLS;
    }
    a->result.tls = true;
    int rc = wire_start_tls(w, tls, em);
    return rc ? rc : SERVER_AUTH_MORE;
}

/* Finds out which plugin the client uses, and whether it has sent a scramble for it. */
[[nodiscard]] static int choose_plugin(struct server_auth *a, struct wire *w,
                                       const struct response *r, struct errmsg *em)
{
    enum auth_plugin named = r->plugin ? auth_plugin_of(r->plugin, r->nplugin) : AUTH_NATIVE;
    if (!auth_plugin_served(named)) {
        return put_switch(a, w, a->opts.plugin, em);
    }
    a->result.plugin = named;
    size_t full = named == AUTH_NATIVE ? NATIVE_SIZE : SHA2_SIZE;
    bool answered = r->nanswer == full || named == a->opts.plugin ||
                    !(a->result.caps & CAP_PLUGIN_AUTH);
    return answered ? check_scramble(a, w, r->answer, r->nanswer, em) : put_switch(a, w, named, em);
}

[[nodiscard]] static int on_response(struct server_auth *a, struct wire *w, const struct packet *p,
                                     struct errmsg *em)
{
    struct cur c = cur_of(p->data, p->len);
    uint32_t caps = cur_u32(&c);
    a->result.max_packet = cur_u32(&c);
    a->result.charset = cur_u8(&c);
    cur_skip(&c, 23);
    if (!cur_ok(&c)) {
        return bad_handshake(w, E_MALFORMED, em, "truncated");
    }
    if (!(caps & CAP_PROTOCOL_41) || !(caps & CAP_SECURE_CONNECTION)) {
        return bad_handshake(w, E_UNSUPPORTED, em, "the client is too old");
    }
    a->result.caps = caps & a->opts.caps;
    if (p->len == SSL_REQUEST && a->result.caps & CAP_SSL && !a->result.tls) {
        return server_start_tls(a, w, em);
    }
    if (!a->result.tls) {
        a->result.caps &= ~(uint32_t)CAP_SSL;
    }
    struct response r = {};
    read_response(a, &c, &r);
    if (!cur_ok(&c)) {
        return bad_handshake(w, E_MALFORMED, em, "malformed response");
    }
    return choose_plugin(a, w, &r, em);
}

/* The packet also has a scramble, which is skipped: it was made with the old salt. */
int server_auth_change_user(struct server_auth *a, struct wire *w, const struct packet *p,
                            uint32_t caps, bool tls, struct errmsg *em)
{
    struct cur c = packet_body(p);
    size_t nuser, ndb = 0, nplugin = 0;
    const char *user = cur_str_nul(&c, &nuser);
    cur_skip(&c, cur_u8(&c));
    const char *db = cur_left(&c) ? last_text(&c, &ndb) : nullptr;
    a->state = FAILED;
    a->result.caps = caps;
    a->result.tls = tls;
    if (!cur_ok(&c) || !(caps & CAP_PLUGIN_AUTH)) {
        return bad_handshake(w, E_MALFORMED, em, "malformed change of user");
    }
    if (cur_left(&c) >= 2) {
        a->result.charset = (uint8_t)cur_u16(&c);
    }
    const char *name = cur_left(&c) ? last_text(&c, &nplugin) : nullptr;
    enum auth_plugin plugin = name ? auth_plugin_of(name, nplugin) : AUTH_OTHER;
    text_copy(a->result.user, sizeof(a->result.user), user, nuser, false);
    a->user_cut = nuser >= sizeof(a->result.user);
    text_copy(a->result.db, sizeof(a->result.db), db, ndb, false);
    return put_switch(a, w, auth_plugin_served(plugin) ? plugin : a->opts.plugin, em);
}

int server_auth_packet(struct server_auth *a, struct wire *w, const struct packet *p,
                       struct errmsg *em)
{
    CHECK(a->state != DONE);
    if (a->state == FAILED) {
        return err_set(em, E_CLOSED, "the login failed already");
    }
    int rc;
    if (a->state == FULL) {
        rc = on_password(a, w, p, em);
    } else if (a->state == SWITCHED) {
        rc = p->len > ANSWER_MAX ? bad_handshake(w, E_MALFORMED, em, "long answer")
                                 : check_scramble(a, w, p->data, p->len, em);
    } else {
        rc = on_response(a, w, p, em);
    }
    if (rc < 0) {
        a->state = FAILED;
    }
    return rc;
}
