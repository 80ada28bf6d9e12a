/* auth_client.c: the client's side of the login.
 *
 * Happy path:
 * 1. GREETING: the server's greeting arrives. Start TLS if wanted, and send the response.
 * 2. ANSWER: the server may switch to another plugin; send a scramble or a signature for it.
 *    caching_sha2_password then says 01 03 (fast), or 01 04 (full: it needs the password itself).
 *    sha256_password always needs the password.
 * 3. KEY: where the password must not be sent in clear, it is encrypted with the server's RSA key,
 *    which the client first asks for.
 * 4. DONE: the server has sent OK. Start compression if both sides want it.
 *
 * Some servers leave out the 01 before their data; both forms are accepted.
 *
 * Failure modes: a server error is E_DENIED if it is about the account, otherwise E_PEER. If the
 * server asks for something that we do not support, the result is E_UNSUPPORTED; if it switches
 * more than once, E_MALFORMED. The caller then closes the connection. */
#include "protocol/wire/auth_client.h"

#include "protocol/base/check.h"
#include "protocol/base/cursor.h"
#include "protocol/base/mem.h"
#include "protocol/wire/result.h"
#include "protocol/wire/wire.h"

#include <openssl/crypto.h>

#include <string.h>

/* clang-format off */
#define MSG_PASSWORD_NEEDS_TLS \
    "the server asks for the password without TLS. Enable TLS there, or use the server's RSA key (get_public_key=yes for a source, --get-server-public-key for holdfast)"
/* clang-format on */

enum state { GREETING, ANSWER, KEY, DONE, FAILED };

/* bytes of the salt in the first and in the second part of the greeting */
constexpr int SALT_HEAD = 8;
constexpr int SALT_TAIL = AUTH_SALT - SALT_HEAD;
/* a caching_sha2_password server sends this byte if the scramble is right */
constexpr int MORE_FAST_OK = 3;
/* a caching_sha2_password server sends this byte to ask for the password itself */
constexpr int MORE_FULL = 4;
constexpr int ASK_KEY = 2;        /* byte that asks for the RSA key in caching_sha2_password */
constexpr int ASK_KEY_SHA256 = 1; /* byte that asks for the RSA key in sha256_password */
constexpr int RSA_OUT_MAX = 2048;
constexpr int ATTRS_MAX = 65536;

struct client_auth {
    /* a copy, with copies of the texts; the attributes are in `attrs` */
    struct client_auth_opts opts;
    /* the connection attributes, encoded for sending, without their total length */
    struct buf attrs;
    enum state state;
    struct client_auth_result result;
    /* the server's salt; ed25519 uses all bytes, the other plugins only the first AUTH_SALT */
    uint8_t salt[ED25519_NONCE];
    bool switched;
};

struct client_auth *client_auth_new(const struct client_auth_opts *opts)
{
    struct client_auth *a = MEM_NEW(struct client_auth, .opts = *opts, .attrs.max = ATTRS_MAX);
    struct client_auth_opts *o = &a->opts;
    o->user = mem_str(opts->user ? opts->user : "");
    o->password = mem_str(opts->password ? opts->password : "");
    o->db = mem_str(opts->db);
    o->server_name = mem_str(opts->server_name);
    o->caps = opts->caps ? opts->caps : CAPS_CLIENT;
    o->charset = opts->charset ? opts->charset : CHARSET_UTF8MB4_GENERAL;
    o->max_packet = opts->max_packet ? opts->max_packet : 1u << 30;
    tls_ctx_ref(o->tls);
    for (size_t i = 0; i < opts->nattrs; i++) {
        buf_lenenc_str(&a->attrs, opts->attrs[i].name);
        buf_lenenc_str(&a->attrs, opts->attrs[i].value);
    }
    return a;
}

void client_auth_free(struct client_auth *a)
{
    if (a) {
        OPENSSL_cleanse((void *)a->opts.password, strlen(a->opts.password));
        mem_free((void *)a->opts.password);
        mem_free((void *)a->opts.user);
        mem_free((void *)a->opts.db);
        mem_free((void *)a->opts.server_name);
        tls_ctx_free(a->opts.tls);
        buf_free(&a->attrs);
        mem_free(a);
    }
}

const struct client_auth_result *client_auth_result(const struct client_auth *a)
{
    return &a->result;
}

/* ---- the greeting ---- */

/* Finds the server's version and flavour. MariaDB servers do not set bit 0 of the capabilities,
 * while all MySQL servers do. The version alone is not enough, because it can be any text
 * (--version=...). */
static void set_server_version(struct client_auth *a, const char *text, size_t n, uint32_t caps)
{
    static const char prefix[] = "5.5.5-"; /* MariaDB 10 adds this prefix for old replicas */
    struct client_auth_result *r = &a->result;
    r->is_mariadb = !(caps & CAP_LONG_PASSWORD) || memmem(text, n, "MariaDB", 7) != nullptr;
    size_t skip = sizeof(prefix) - 1;
    if (r->is_mariadb && n > skip && memcmp(text, prefix, skip) == 0) {
        text += skip;
        n -= skip;
    }
    /* replace unprintable characters: the version appears in logs and in our own greeting */
    text_copy(r->version, sizeof(r->version), text, n, true);
}

[[nodiscard]] static int read_greeting(struct client_auth *a, const struct packet *p,
                                       uint32_t *caps, struct errmsg *em)
{
    struct cur c = cur_of(p->data, p->len);
    uint8_t protocol = cur_u8(&c);
    if (cur_ok(&c) && protocol != 10) {
        return err_set(em, E_UNSUPPORTED, "unsupported protocol version %u; expected 10", protocol);
    }
    size_t nversion;
    const char *version = cur_str_nul(&c, &nversion);
    a->result.thread_id = cur_u32(&c);
    cur_copy(&c, a->salt, SALT_HEAD);
    cur_skip(&c, 1);
    *caps = cur_u16(&c);
    a->result.charset = cur_u8(&c);
    cur_skip(&c, 2); /* the server's status flags */
    *caps |= (uint32_t)cur_u16(&c) << 16;
    size_t nsalt = cur_u8(&c);
    cur_skip(&c, 10);
    cur_copy(&c, a->salt + SALT_HEAD, SALT_TAIL);
    if (!cur_ok(&c)) {
        return err_set(em, E_MALFORMED, "malformed greeting");
    }
    /* Skip the rest of the salt's field, which is a NUL. The plugin's name comes next. A greeting
     * that ends before either of them is accepted. */
    size_t more = nsalt > AUTH_SALT ? nsalt - AUTH_SALT : 1;
    cur_skip(&c, more < cur_left(&c) ? more : cur_left(&c));
    size_t nplugin;
    const uint8_t *plugin = cur_rest(&c, &nplugin);
    nplugin = strnlen((const char *)plugin, nplugin);
    a->result.plugin = auth_plugin_of((const char *)plugin, nplugin);
    if (!(*caps & CAP_PLUGIN_AUTH)) {
        a->result.plugin = AUTH_NATIVE;
    } else if (a->result.plugin != AUTH_NATIVE) {
        /* our guess; the server switches if the account needs another plugin */
        a->result.plugin = AUTH_SHA2;
    }
    set_server_version(a, version, nversion, *caps);
    return 0;
}

/* ---- what we send ---- */

/* Makes the scramble for mysql_native_password or caching_sha2_password. */
static size_t scramble(const struct client_auth *a, uint8_t out[SHA2_SIZE])
{
    size_t n = strlen(a->opts.password);
    return n ? auth_scramble(a->result.plugin, a->opts.password, n, a->salt, out) : 0;
}

static void put_response_head(const struct client_auth *a, struct buf *b)
{
    /* Always send CAP_LONG_PASSWORD: without it, a MariaDB server expects other fields. */
    buf_u32(b, a->result.caps | CAP_LONG_PASSWORD);
    buf_u32(b, a->opts.max_packet);
    buf_u8(b, a->opts.charset);
    buf_zero(b, 23);
}

[[nodiscard]] static int client_start_tls(struct client_auth *a, struct wire *w, struct errmsg *em)
{
    put_response_head(a, wire_begin(w));
    int rc = wire_end(w);
    if (rc) {
        return err_set(em, rc, "%s", err_text(rc));
    }
    struct tls *tls = tls_client_new(a->opts.tls, a->opts.server_name, em);
    if (!tls) {
        return E_TLS;
    }
    a->result.tls = true;
    return wire_start_tls(w, tls, em);
}

[[nodiscard]] static int put_response(struct client_auth *a, struct wire *w, struct errmsg *em)
{
    uint8_t answer[SHA2_SIZE];
    size_t n = scramble(a, answer);
    struct buf *b = wire_begin(w);
    put_response_head(a, b);
    buf_str_nul(b, a->opts.user);
    /* n is below 251, so its encoding is the same with and without CAP_AUTH_LENENC */
    buf_u8(b, (uint8_t)n);
    buf_bytes(b, answer, n);
    if (a->result.caps & CAP_CONNECT_WITH_DB) {
        buf_str_nul(b, a->opts.db);
    }
    if (a->result.caps & CAP_PLUGIN_AUTH) {
        buf_str_nul(b, auth_plugin_name(a->result.plugin));
    }
    if (a->result.caps & CAP_CONNECT_ATTRS) {
        buf_lenenc_bytes(b, a->attrs.data, a->attrs.err ? 0 : a->attrs.len);
    }
    if (a->result.caps & CAP_ZSTD) {
        buf_u8(b, (uint8_t)a->opts.compress.level);
    }
    int rc = wire_end(w);
    a->state = ANSWER;
    return rc ? err_set(em, rc, "%s", err_text(rc)) : CLIENT_AUTH_MORE;
}

[[nodiscard]] static int on_greeting(struct client_auth *a, struct wire *w, const struct packet *p,
                                     struct errmsg *em)
{
    uint32_t offered = 0;
    int rc = read_greeting(a, p, &offered, em);
    if (rc) {
        return rc;
    }
    if (!(offered & CAP_PROTOCOL_41) || !(offered & CAP_SECURE_CONNECTION)) {
        return err_set(em, E_UNSUPPORTED, "the server is too old: %s", a->result.version);
    }
    uint32_t want = a->opts.caps | CAP_LONG_PASSWORD | CAP_PROTOCOL_41 | CAP_SECURE_CONNECTION |
                    CAP_PLUGIN_AUTH;
    want &= ~(uint32_t)(CAP_SSL | CAP_CONNECT_WITH_DB | CAP_COMPRESS | CAP_ZSTD);
    if (a->opts.compress.kind != COMPRESS_NONE) {
        want |= a->opts.compress.kind == COMPRESS_ZLIB ? CAP_COMPRESS : CAP_ZSTD;
    }
    if (a->opts.db && a->opts.db[0]) {
        want |= CAP_CONNECT_WITH_DB;
    }
    bool need = a->opts.tls_mode >= TLS_REQUIRED;
    if (need || (a->opts.tls_mode == TLS_PREFERRED && !a->opts.local)) {
        want |= a->opts.tls ? CAP_SSL : 0;
    }
    a->result.caps = want & offered;
    if (a->result.caps & CAP_SSL) {
        rc = client_start_tls(a, w, em);
    } else if (need) {
        rc = err_set(em, E_TLS,
                     a->opts.tls ? "TLS is required, but the server does not offer it"
                                 : "TLS is required, but no TLS context was given");
    } else if (want & CAP_SSL) {
        (void)server_key_set(&a->result.key, FINGERPRINT_NO_TLS);
    }
    return rc ? rc : put_response(a, w, em);
}

/* ---- the dialogue of the plugins ---- */

[[nodiscard]] static int put_plugin_data(struct wire *w, const void *data, size_t n,
                                         struct errmsg *em)
{
    int rc = wire_put(w, data, n);
    return rc ? err_set(em, rc, "%s", err_text(rc)) : CLIENT_AUTH_MORE;
}

/* Every way of revealing the password passes this check. */
[[nodiscard]] static int check_may_reveal(const struct client_auth *a, struct errmsg *em)
{
    const struct key_trust *trust = &a->opts.trust;
    const char *changed = server_key_changed(&trust->pin, &a->result.key);
    if (!a->opts.password[0] || a->opts.local || a->opts.tls_mode >= TLS_VERIFY_CA ||
        trust->rule == TRUST_ANY_KEY) {
        return 0;
    }
    if (trust->rule == TRUST_NO_KEY) {
        return err_set(
            em, E_DENIED,
            "access denied for user '%s': the password is wrong, or the server needs it in clear text, which requires a certificate that is verified with a CA",
            a->opts.user);
    }
    return changed ? err_set(em, E_DENIED,
                             "the server's key has changed to %s, so the password was not sent",
                             changed)
                   : 0;
}

[[nodiscard]] static int put_password(struct client_auth *a, struct wire *w, struct errmsg *em)
{
    int rc = check_may_reveal(a, em);
    return rc ? rc : put_plugin_data(w, a->opts.password, strlen(a->opts.password) + 1, em);
}

[[nodiscard]] static int ask_for_key(struct client_auth *a, struct wire *w, uint8_t how,
                                     struct errmsg *em)
{
    int rc = check_may_reveal(a, em);
    if (rc) {
        return rc;
    }
    if (a->opts.no_rsa) {
        return err_set(em, E_UNSUPPORTED, MSG_PASSWORD_NEEDS_TLS);
    }
    a->state = KEY;
    return put_plugin_data(w, &how, 1, em);
}

/* The server has asked for another authentication plugin. Sends that plugin's first answer. */
[[nodiscard]] static int answer_switch(struct client_auth *a, struct wire *w, struct errmsg *em)
{
    uint8_t out[ED25519_SIZE] = {};
    size_t n = 0;
    switch (a->result.plugin) {
    case AUTH_ED25519:
        n = sizeof(out);
        if (ed25519_sign(a->opts.password, strlen(a->opts.password), a->salt, out)) {
            return err_set(em, E_NOMEM, "no memory for the signature");
        }
        break;
    case AUTH_SHA256:
        return a->opts.password[0] == 0 || a->result.tls ? put_password(a, w, em)
                                                         : ask_for_key(a, w, ASK_KEY_SHA256, em);
    case AUTH_SHA2:
        n = scramble(a, out);
        n = n ? n : 1; /* MySQL's clients send one NUL here if there is no password */
        break;
    case AUTH_NATIVE: n = scramble(a, out); break;
    case AUTH_OTHER: CHECK(false);
    }
    return put_plugin_data(w, out, n, em);
}

[[nodiscard]] static int on_switch(struct client_auth *a, struct wire *w, const struct packet *p,
                                   struct errmsg *em)
{
    struct cur c = packet_body(p);
    if (cur_left(&c) == 0) {
        return err_set(em, E_UNSUPPORTED,
                       "the server wants the pre-4.1 password format, which is not supported");
    }
    size_t n;
    const char *name = cur_str_nul(&c, &n);
    if (!name) {
        return err_set(em, E_MALFORMED, "malformed auth switch");
    }
    enum auth_plugin plugin = auth_plugin_of(name, n);
    if (plugin == AUTH_OTHER) {
        /* If the account does not exist, MySQL names one of its real plugins, which it chooses by
         * the account's name. So nobody can see that the account is missing, and the message must
         * name both possible reasons. */
        return err_set(
            em, E_UNSUPPORTED,
            "the server wants the unsupported authentication plugin '%.64s' for '%s' (or that account does not exist)",
            name, a->opts.user);
    }
    if (a->switched) {
        return err_set(em, E_MALFORMED, "the server switched authentication twice");
    }
    cur_copy(&c, a->salt, plugin == AUTH_ED25519 ? ED25519_NONCE : AUTH_SALT);
    if (!cur_ok(&c) || cur_left(&c) > 1) {
        return err_set(em, E_MALFORMED, "malformed auth switch");
    }
    a->switched = true;
    a->result.plugin = plugin;
    return answer_switch(a, w, em);
}

/* The data from the server's plugin: the whole packet, except the leading 01 if there is one. */
static struct cur plugin_data(const struct packet *p)
{
    struct cur c = cur_of(p->data, p->len);
    if (cur_peek_u8(&c) == 1) {
        cur_skip(&c, 1);
    }
    return c;
}

[[nodiscard]] static int on_more(struct client_auth *a, struct wire *w, const struct packet *p,
                                 struct errmsg *em)
{
    struct cur c = plugin_data(p);
    uint8_t what = cur_u8(&c);
    if (a->result.plugin != AUTH_SHA2 || !cur_done(&c)) {
        return err_set(em, E_MALFORMED, "malformed authentication data");
    }
    if (what == MORE_FAST_OK) {
        return CLIENT_AUTH_MORE; /* the server sends OK next */
    }
    if (what != MORE_FULL) {
        return err_set(em, E_MALFORMED, "malformed authentication data");
    }
    return a->result.tls || a->opts.local ? put_password(a, w, em) : ask_for_key(a, w, ASK_KEY, em);
}

[[nodiscard]] static int on_key(struct client_auth *a, struct wire *w, const struct packet *p,
                                struct errmsg *em)
{
    uint8_t out[RSA_OUT_MAX];
    size_t n;
    struct cur c = plugin_data(p);
    size_t nkey;
    const uint8_t *key = cur_rest(&c, &nkey);
    server_key_fingerprint("rsa", key, nkey, a->result.key.rsa);
    int rc = check_may_reveal(a, em);
    if (rc) {
        return rc;
    }
    rc = sha2_rsa_encrypt(a->opts.password, strlen(a->opts.password), a->salt, key, nkey, out,
                          sizeof(out), &n);
    if (rc) {
        return err_set(em, rc, "cannot use the server's public key");
    }
    a->state = ANSWER;
    return put_plugin_data(w, out, n, em);
}

static bool is_about_account(unsigned code)
{
    constexpr int ER_ACCESS_DENIED_NO_PASSWORD = 1698;
    constexpr int ER_ACCOUNT_LOCKED = 3118;
    return code == ER_ACCESS_DENIED || code == ER_DBACCESS_DENIED ||
           code == ER_SPECIFIC_ACCESS_DENIED || code == ER_ACCESS_DENIED_NO_PASSWORD ||
           code == ER_ACCOUNT_LOCKED;
}

[[nodiscard]] static int client_auth_on_error(struct client_auth *a, const struct packet *p,
                                              struct errmsg *em)
{
    char message[512];
    if (err_packet_parse(p, &a->result.code, a->result.sqlstate, message, sizeof(message))) {
        return err_set(em, E_MALFORMED, "malformed error packet");
    }
    int code = is_about_account(a->result.code) ? E_DENIED : E_PEER;
    return err_set(em, code, "%s (%u)", message, a->result.code);
}

[[nodiscard]] static int client_auth_on_ok(struct client_auth *a, struct wire *w, struct errmsg *em)
{
    a->state = DONE;
    wire_seq_reset(w);
    if (a->result.caps & (CAP_COMPRESS | CAP_ZSTD)) {
        a->result.compress = a->opts.compress.kind;
        int rc = wire_start_compress(w, &a->opts.compress, em);
        if (rc) {
            return rc;
        }
    }
    return CLIENT_AUTH_DONE;
}

[[nodiscard]] static int client_auth_dispatch(struct client_auth *a, struct wire *w,
                                              const struct packet *p, struct errmsg *em)
{
    uint8_t kind = packet_kind(p);
    if (p->len && kind == 0xff) {
        return client_auth_on_error(a, p, em);
    }
    if (a->state == GREETING) {
        return on_greeting(a, w, p, em);
    }
    if (p->len == 0) {
        return err_set(em, E_MALFORMED, "empty packet during authentication");
    }
    if (a->state == KEY) {
        return on_key(a, w, p, em);
    }
    switch (kind) {
    case 0x00: return client_auth_on_ok(a, w, em);
    case 0x01:
    case MORE_FAST_OK:
    case MORE_FULL: return on_more(a, w, p, em);
    case 0xfe: return on_switch(a, w, p, em);
    default:
        return err_set(em, E_MALFORMED, "unexpected packet 0x%02x during authentication", kind);
    }
}

int client_auth_packet(struct client_auth *a, struct wire *w, const struct packet *p,
                       struct errmsg *em)
{
    CHECK(a->state != DONE);
    if (a->state == FAILED) {
        return err_set(em, E_CLOSED, "the login failed already");
    }
    if (wire_tls(w) && a->opts.tls_mode < TLS_VERIFY_CA) {
        tls_peer_fingerprint(wire_tls(w), a->result.key.tls);
    }
    int rc = client_auth_dispatch(a, w, p, em);
    if (rc < 0) {
        a->state = FAILED;
    }
    return rc;
}
