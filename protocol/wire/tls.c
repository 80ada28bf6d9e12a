/* tls.c: runs OpenSSL on byte buffers.
 *
 * Happy path: each session has a custom BIO. It reads from the bytes that tls_feed was called with
 * and writes to the caller's buffer, so there is no copy in between. tls_feed first continues the
 * handshake, then decrypts everything available. Failure modes: a bad certificate, protocol or
 * record is E_TLS with OpenSSL's reason, and there is an alert in the output. A full buffer is
 * E_TOOBIG. After an error the session can no longer be used. OpenSSL has one error queue for each
 * thread, so it is emptied before each use. */
#include "protocol/wire/tls.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/wire/tls_impl.h"

#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

struct tls_ctx {
    SSL_CTX *ssl;
    BIO_METHOD *method;
    enum tls_mode mode;
    atomic_uint refs;
    uint8_t psk[TLS_PSK_BYTES];
    struct tls_psk named[2]; /* further keys that a server accepts, by their ids */
    char psk_identity[64];   /* name of `psk` in the handshake; "": no pre-shared key */
    /* name that each peer's certificate must have (tls_ctx_require_peer), or NULL */
    char *peer_name;
};

struct tls {
    struct tls_ctx *ctx;
    SSL *ssl;
    const uint8_t *in; /* only set inside tls_feed */
    size_t nin;
    struct buf *out; /* only set inside tls_feed and tls_write */
    bool ready;
    char *name;         /* expected name of the peer, for the text in `refused`; may be NULL */
    char refused[1024]; /* why the peer's certificate was refused */
    tls_find_guest *find_guest; /* NULL: guests are refused */
    void *find_guest_arg;
    char guest[TLS_GUEST_NAME_SIZE]; /* "": the peer is not a guest */
};

/* ---- modes ---- */

const char *tls_mode_name(enum tls_mode mode)
{
    static const char *const names[] = {
#define TLS_MODE_TEXT(name, text) text,
        TLS_MODES(TLS_MODE_TEXT)
#undef TLS_MODE_TEXT
    };
    CHECK((size_t)mode < sizeof(names) / sizeof(names[0]));
    return names[mode];
}

static char mode_char(char c)
{
    if (c >= 'A' && c <= 'Z') {
        return (char)(c - 'A' + 'a');
    }
    return c == '-' ? '_' : c;
}

int tls_mode_parse(const char *text, enum tls_mode *mode)
{
    for (int m = TLS_DISABLED; m <= TLS_VERIFY_IDENTITY; m++) {
        const char *name = tls_mode_name((enum tls_mode)m);
        size_t i = 0;
        while (name[i] && mode_char(text[i]) == name[i]) {
            i++;
        }
        if (!name[i] && !text[i]) {
            *mode = (enum tls_mode)m;
            return 0;
        }
    }
    return E_INVALID;
}

/* ---- errors ---- */

static int tls_fail(struct errmsg *em, int code, const char *what)
{
    unsigned long e = ERR_get_error();
    const char *reason = e ? ERR_reason_error_string(e) : nullptr;
    ERR_clear_error();
    return reason ? err_set(em, code, "%s: %s", what, reason) : err_set(em, code, "%s", what);
}

/* ---- our BIO ---- */

static int bio_read(BIO *bio, char *to, size_t n, size_t *got)
{
    struct tls *tls = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    *got = n < tls->nin ? n : tls->nin;
    if (*got == 0) {
        BIO_set_retry_read(bio);
        return 0;
    }
    memcpy(to, tls->in, *got);
    tls->in += *got;
    tls->nin -= *got;
    return 1;
}

[[nodiscard]] static int bio_write(BIO *bio, const char *data, size_t n, size_t *put)
{
    struct tls *tls = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    *put = 0;
    if (!tls->out) {
        return 0;
    }
    buf_bytes(tls->out, data, n);
    if (tls->out->err) {
        return 0;
    }
    *put = n;
    return 1;
}

static long bio_ctrl(BIO *, int cmd, long, void *)
{
    return cmd == BIO_CTRL_FLUSH ? 1 : 0;
}

static int bio_create(BIO *bio)
{
    BIO_set_init(bio, 1);
    return 1;
}

static BIO_METHOD *make_method(void)
{
    BIO_METHOD *m = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "holdfast");
    /* these functions only fail if there is no memory */
    CHECK(m && BIO_meth_set_read_ex(m, bio_read) && BIO_meth_set_write_ex(m, bio_write) &&
          BIO_meth_set_ctrl(m, bio_ctrl) && BIO_meth_set_create(m, bio_create));
    return m;
}

/* ---- contexts ---- */

static bool is_given(const char *text)
{
    return text && text[0];
}

[[nodiscard]] static int use_cert(SSL_CTX *ssl, const char *pem, struct errmsg *em)
{
    BIO *bio = bio_of_text(pem);
    X509 *cert = bio_next_cert(bio);
    bool ok = cert && SSL_CTX_use_certificate(ssl, cert) == 1;
    X509_free(cert);
    while (ok && (cert = bio_next_cert(bio)) != nullptr) {
        ok = SSL_CTX_add1_chain_cert(ssl, cert) == 1;
        X509_free(cert);
    }
    BIO_free(bio);
    if (ok) {
        ERR_clear_error(); /* OpenSSL has noted the end of the text as an error */
    }
    return ok ? 0 : tls_fail(em, E_TLS, "cannot use the certificate");
}

[[nodiscard]] static int use_key(SSL_CTX *ssl, const char *pem, struct errmsg *em)
{
    BIO *bio = bio_of_text(pem);
    EVP_PKEY *key = bio ? PEM_read_bio_PrivateKey(bio, nullptr, bio_no_passphrase, nullptr)
                        : nullptr;
    bool ok = key && SSL_CTX_use_PrivateKey(ssl, key) == 1 && SSL_CTX_check_private_key(ssl) == 1;
    EVP_PKEY_free(key);
    BIO_free(bio);
    return ok ? 0 : tls_fail(em, E_TLS, "cannot use the key");
}

[[nodiscard]] static int use_ca(SSL_CTX *ssl, const char *pem, bool show, struct errmsg *em)
{
    BIO *bio = bio_of_text(pem);
    X509_STORE *store = SSL_CTX_get_cert_store(ssl);
    size_t count = 0;
    X509 *cert;
    bool ok = true;
    while (ok && (cert = bio_next_cert(bio)) != nullptr) {
        ok = X509_STORE_add_cert(store, cert) == 1 &&
             (!show || SSL_CTX_add_client_CA(ssl, cert) == 1);
        X509_free(cert);
        count++;
    }
    BIO_free(bio);
    if (ok) {
        ERR_clear_error(); /* OpenSSL has noted the end of the text as an error */
    }
    if (!count) {
        return err_set(em, E_TLS, "cannot use the CA certificates: there are none in PEM form");
    }
    return ok ? 0 : tls_fail(em, E_TLS, "cannot use the CA certificates");
}

/* OpenSSL calls this for each certificate of the peer's chain, after it has decided whether the
 * certificate is valid. We only store the reason of a refusal. */
static int tls_on_verify(int ok, X509_STORE_CTX *store)
{
    SSL *ssl = X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx());
    struct tls *tls = ssl ? SSL_get_app_data(ssl) : nullptr;
    if (!ok && tls && !tls->refused[0]) {
        tls_explain(store, tls->name, tls->refused, sizeof(tls->refused));
    }
    return ok;
}

[[nodiscard]] static int tls_setup_ctx(SSL_CTX *ssl, const struct tls_files *files, bool server,
                                       struct errmsg *em)
{
    static const unsigned char session_of[] = "holdfast";
    SSL_CTX_set_options(ssl, SSL_OP_NO_COMPRESSION | SSL_OP_NO_RENEGOTIATION);
    SSL_CTX_set_mode(ssl, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_AUTO_RETRY);
    SSL_CTX_set_session_cache_mode(ssl, SSL_SESS_CACHE_OFF);
    if (SSL_CTX_set_min_proto_version(ssl, TLS1_2_VERSION) != 1 ||
        SSL_CTX_set_session_id_context(ssl, session_of, sizeof(session_of) - 1) != 1) {
        return tls_fail(em, E_TLS, "cannot set up TLS");
    }
    int rc = is_given(files->ca) ? use_ca(ssl, files->ca, server, em) : 0;
    if (!rc && is_given(files->cert)) {
        rc = use_cert(ssl, files->cert, em);
    }
    if (!rc && is_given(files->key)) {
        rc = use_key(ssl, files->key, em);
    }
    return rc;
}

/* The new context owns `ssl`. */
static struct tls_ctx *tls_ctx_from_ssl(SSL_CTX *ssl, enum tls_mode mode)
{
    return MEM_NEW(struct tls_ctx, .ssl = ssl, .method = make_method(), .mode = mode, .refs = 1);
}

/* ---- a key that both sides know ---- */

static const char PSK_IDENTITY[] = "holdfast", GUEST_PREFIX[] = "guest-";
#define NAMED_IDENTITY "holdfast-%08x"

static unsigned psk_of_client(SSL *ssl, const char *, char *identity, unsigned max_identity,
                              unsigned char *psk, unsigned max)
{
    const struct tls_ctx *ctx = ((const struct tls *)SSL_get_app_data(ssl))->ctx;
    if (max_identity < sizeof ctx->psk_identity || max < TLS_PSK_BYTES) {
        return 0;
    }
    memcpy(identity, ctx->psk_identity, sizeof ctx->psk_identity);
    memcpy(psk, ctx->psk, TLS_PSK_BYTES);
    return TLS_PSK_BYTES;
}

/* A server with certificates also speaks TLS 1.2. There, a key would allow a session without a key
 * exchange, and whoever learns the key later could decrypt a recording. */
static unsigned psk_of_server(SSL *ssl, const char *identity, unsigned char *psk, unsigned max)
{
    struct tls *tls = SSL_get_app_data(ssl);
    size_t prefix = strlen(GUEST_PREFIX);
    if (!identity || !identity[0] || max < TLS_PSK_BYTES || SSL_version(ssl) < TLS1_3_VERSION) {
        return 0;
    }
    if (!strcmp(identity, tls->ctx->psk_identity)) {
        memcpy(psk, tls->ctx->psk, TLS_PSK_BYTES);
        return TLS_PSK_BYTES;
    }
    for (const struct tls_psk *k = tls->ctx->named; k < tls->ctx->named + 2 && k->id; k++) {
        char name[sizeof tls->ctx->psk_identity];
        snprintf(name, sizeof name, NAMED_IDENTITY, (unsigned)k->id);
        if (!strcmp(identity, name)) {
            memcpy(psk, k->key, TLS_PSK_BYTES);
            return TLS_PSK_BYTES;
        }
    }
    if (!tls->find_guest || strncmp(identity, GUEST_PREFIX, prefix) != 0 || !identity[prefix] ||
        strlen(identity + prefix) >= sizeof tls->guest ||
        !tls->find_guest(tls->find_guest_arg, identity + prefix, psk)) {
        return 0;
    }
    snprintf(tls->guest, sizeof tls->guest, "%s", identity + prefix);
    return TLS_PSK_BYTES;
}

/* A peer that shows a certificate instead of the key is refused, because there is no CA that could
 * have signed it. */
struct tls_ctx *tls_psk_ctx(bool server, const uint8_t key[TLS_PSK_BYTES], struct errmsg *em)
{
    static const struct tls_files none = {nullptr, nullptr, nullptr};
    ERR_clear_error();
    SSL_CTX *ssl = SSL_CTX_new(server ? TLS_server_method() : TLS_client_method());
    if (!ssl || tls_setup_ctx(ssl, &none, server, em) ||
        SSL_CTX_set_min_proto_version(ssl, TLS1_3_VERSION) != 1 ||
        SSL_CTX_set_ciphersuites(ssl, "TLS_AES_128_GCM_SHA256") != 1) {
        SSL_CTX_free(ssl);
        tls_fail(em, E_TLS, "cannot set up TLS with a shared secret");
        return nullptr;
    }
    SSL_CTX_set_verify(ssl, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nullptr);
    if (server) {
        SSL_CTX_set_psk_server_callback(ssl, psk_of_server);
    } else {
        /* OpenSSL makes a session from the key. It has an empty context id, and OpenSSL refuses it
         * if ours is another one. */
        (void)SSL_CTX_set_session_id_context(ssl, (const unsigned char *)"", 0);
        SSL_CTX_set_psk_client_callback(ssl, psk_of_client);
    }
    struct tls_ctx *ctx = tls_ctx_from_ssl(ssl, TLS_REQUIRED);
    memcpy(ctx->psk, key, TLS_PSK_BYTES);
    memcpy(ctx->psk_identity, PSK_IDENTITY, sizeof PSK_IDENTITY);
    return ctx;
}

struct tls_ctx *tls_members_ctx(bool server, const struct tls_psk keys[2], struct errmsg *em)
{
    struct tls_ctx *ctx = tls_psk_ctx(server, keys[0].key, em);
    if (ctx && server) {
        memcpy(ctx->named, keys, sizeof ctx->named);
    } else if (ctx && keys[1].id) {
        snprintf(ctx->psk_identity, sizeof ctx->psk_identity, NAMED_IDENTITY, (unsigned)keys[0].id);
    }
    return ctx;
}

struct tls_ctx *tls_guest_ctx(const char *name, const uint8_t key[TLS_PSK_BYTES], struct errmsg *em)
{
    struct tls_ctx *ctx = tls_psk_ctx(false, key, em);
    if (ctx) {
        snprintf(ctx->psk_identity, sizeof ctx->psk_identity, "%s%s", GUEST_PREFIX, name);
    }
    return ctx;
}

/* The session issues no tickets. A guest could resume with one, without naming its key, and would
 * then count as a usual peer. */
void tls_accept_guests(struct tls *tls, tls_find_guest *find, void *arg)
{
    tls->find_guest = find;
    tls->find_guest_arg = arg;
    SSL_set_psk_server_callback(tls->ssl, psk_of_server);
    CHECK(SSL_set_num_tickets(tls->ssl, 0) == 1);
}

const char *tls_guest(const struct tls *tls)
{
    return tls->guest[0] ? tls->guest : nullptr;
}

void tls_ctx_require_peer(struct tls_ctx *ctx, const char *name)
{
    SSL_CTX_set_verify(ctx->ssl, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, tls_on_verify);
    ctx->peer_name = mem_str(name);
}

[[nodiscard]] static SSL_CTX *ssl_from_files(const struct tls_files *files, bool server,
                                             struct errmsg *em)
{
    ERR_clear_error();
    SSL_CTX *ssl = SSL_CTX_new(server ? TLS_server_method() : TLS_client_method());
    if (!ssl) {
        tls_fail(em, E_TLS, "cannot set up TLS");
    } else if (tls_setup_ctx(ssl, files, server, em)) {
        SSL_CTX_free(ssl);
        ssl = nullptr;
    }
    return ssl;
}

struct tls_ctx *tls_client_ctx(enum tls_mode mode, const struct tls_files *files, struct errmsg *em)
{
    CHECK(mode != TLS_DISABLED);
    if (is_given(files->cert) != is_given(files->key)) {
        err_set(em, E_INVALID, "a certificate needs its key, and a key its certificate");
        return nullptr;
    }
    SSL_CTX *ssl = ssl_from_files(files, false, em);
    if (ssl && mode >= TLS_VERIFY_CA) {
        SSL_CTX_set_verify(ssl, SSL_VERIFY_PEER, tls_on_verify);
        if (!is_given(files->ca) && SSL_CTX_set_default_verify_paths(ssl) != 1) {
            tls_fail(em, E_TLS, "cannot use the system's CA certificates");
            SSL_CTX_free(ssl);
            return nullptr;
        }
    }
    return ssl ? tls_ctx_from_ssl(ssl, mode) : nullptr;
}

void tls_ctx_ignore_dates(struct tls_ctx *ctx)
{
    (void)X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(ctx->ssl), X509_V_FLAG_NO_CHECK_TIME);
}

void tls_ctx_trust_each(struct tls_ctx *ctx)
{
    (void)X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(ctx->ssl), X509_V_FLAG_PARTIAL_CHAIN);
}

struct tls_ctx *tls_server_ctx(const struct tls_files *files, struct errmsg *em)
{
    if (!is_given(files->cert) || !is_given(files->key)) {
        err_set(em, E_INVALID, "a server needs a certificate and its key");
        return nullptr;
    }
    SSL_CTX *ssl = ssl_from_files(files, true, em);
    if (!ssl) {
        return nullptr;
    }
    if (is_given(files->ca)) {
        SSL_CTX_set_verify(ssl, SSL_VERIFY_PEER, tls_on_verify);
    }
    return tls_ctx_from_ssl(ssl, TLS_REQUIRED);
}

struct tls_ctx *tls_ctx_ref(struct tls_ctx *ctx)
{
    if (ctx) {
        atomic_fetch_add(&ctx->refs, 1);
    }
    return ctx;
}

uint64_t tls_ctx_expires(const struct tls_ctx *ctx)
{
    const X509 *cert = ctx ? SSL_CTX_get0_certificate(ctx->ssl) : nullptr;
    ASN1_TIME *epoch = ASN1_TIME_set(nullptr, 0);
    int days = 0, seconds = 0;
    if (cert && epoch) {
        (void)ASN1_TIME_diff(&days, &seconds, epoch, X509_get0_notAfter(cert));
    }
    ASN1_TIME_free(epoch);
    return days > 0 ? (uint64_t)days * 86400 + (uint64_t)seconds : 0;
}

bool tls_ctx_certificate(const struct tls_ctx *ctx, struct buf *pem)
{
    X509 *cert = ctx ? SSL_CTX_get0_certificate(ctx->ssl) : nullptr;
    BIO *bio = cert ? BIO_new(BIO_s_mem()) : nullptr;
    return bio_drain(bio, bio && PEM_write_bio_X509(bio, cert) == 1, pem);
}

void tls_ctx_free(struct tls_ctx *ctx)
{
    if (ctx && atomic_fetch_sub(&ctx->refs, 1) == 1) {
        SSL_CTX_free(ctx->ssl);
        BIO_meth_free(ctx->method);
        mem_free(ctx->peer_name);
        mem_free(ctx);
    }
}

/* ---- sessions ---- */

[[nodiscard]] static struct tls *tls_session_new(struct tls_ctx *ctx, struct errmsg *em)
{
    ERR_clear_error();
    SSL *ssl = SSL_new(ctx->ssl);
    BIO *bio = ssl ? BIO_new(ctx->method) : nullptr;
    if (!bio) {
        SSL_free(ssl);
        tls_fail(em, E_TLS, "cannot start TLS");
        return nullptr;
    }
    struct tls *tls = MEM_NEW(struct tls, .ctx = tls_ctx_ref(ctx), .ssl = ssl);
    BIO_set_data(bio, tls);
    SSL_set_bio(ssl, bio, bio);
    SSL_set_app_data(ssl, tls);
    return tls;
}

[[nodiscard]] static bool set_server_name(struct tls *tls, const char *name)
{
    X509_VERIFY_PARAM *param = SSL_get0_param(tls->ssl);
    bool verify = tls->ctx->mode == TLS_VERIFY_IDENTITY;
    if (!is_given(name)) {
        return !verify;
    }
    tls->name = mem_str(name);
    ASN1_OCTET_STRING *address = a2i_IPADDRESS(name);
    if (address) {
        ASN1_OCTET_STRING_free(address);
        return !verify || X509_VERIFY_PARAM_set1_ip_asc(param, name) == 1;
    }
    ERR_clear_error(); /* OpenSSL has noted as an error that the name is not an address */
    return SSL_set_tlsext_host_name(tls->ssl, name) == 1 &&
           (!verify || SSL_set1_host(tls->ssl, name) == 1);
}

[[nodiscard]] static struct tls *set_required_name(struct tls *tls, struct errmsg *em)
{
    if (tls->ctx->peer_name) {
        mem_free(tls->name);
        tls->name = mem_str(tls->ctx->peer_name);
        if (SSL_set1_host(tls->ssl, tls->name) != 1) {
            tls_fail(em, E_TLS, "TLS: the peer's name cannot be verified");
            tls_free(tls);
            return nullptr;
        }
    }
    return tls;
}

struct tls *tls_client_new(struct tls_ctx *ctx, const char *server_name, struct errmsg *em)
{
    struct tls *tls = tls_session_new(ctx, em);
    if (!tls) {
        return nullptr;
    }
    SSL_set_connect_state(tls->ssl);
    if (!set_server_name(tls, server_name)) {
        tls_fail(em, E_TLS, "TLS: no server name to verify");
        tls_free(tls);
        return nullptr;
    }
    return set_required_name(tls, em);
}

struct tls *tls_server_new(struct tls_ctx *ctx, struct errmsg *em)
{
    struct tls *tls = tls_session_new(ctx, em);
    if (tls) {
        SSL_set_accept_state(tls->ssl);
    }
    return tls ? set_required_name(tls, em) : nullptr;
}

void tls_free(struct tls *tls)
{
    if (tls) {
        SSL_free(tls->ssl);
        tls_ctx_free(tls->ctx);
        mem_free(tls->name);
        mem_free(tls);
    }
}

/* Finds out why an SSL call ended. Returns 0 if it only waits for more bytes. */
[[nodiscard]] static int tls_check_result(struct tls *tls, int result, const char *what,
                                          struct errmsg *em)
{
    switch (SSL_get_error(tls->ssl, result)) {
    case SSL_ERROR_WANT_READ: return 0;
    case SSL_ERROR_ZERO_RETURN: return err_set(em, E_CLOSED, "the peer closed the TLS connection");
    default: break;
    }
    if (tls->out && tls->out->err) {
        ERR_clear_error();
        return err_set(em, tls->out->err, "%s: output buffer: %s", what, err_text(tls->out->err));
    }
    if (!tls->ready && tls->refused[0]) {
        ERR_clear_error();
        return err_set(em, E_TLS, "%s: %s", what, tls->refused);
    }
    return tls_fail(em, E_TLS, what);
}

[[nodiscard]] static int tls_decrypt(struct tls *tls, struct buf *plain, struct errmsg *em)
{
    constexpr int RECORD = 16384; /* max content of a TLS record, in bytes */
    for (;;) {
        uint8_t *to = buf_reserve(plain, RECORD);
        if (!to) {
            return err_set(em, plain->err, "TLS: packet larger than allowed");
        }
        int got = SSL_read(tls->ssl, to, RECORD);
        if (got <= 0) {
            return tls_check_result(tls, got, "TLS", em);
        }
        plain->len += (size_t)got;
    }
}

int tls_feed(struct tls *tls, const void *data, size_t n, struct buf *plain, struct buf *out,
             struct errmsg *em)
{
    int rc = 0;
    ERR_clear_error();
    tls->in = data;
    tls->nin = n;
    tls->out = out;
    if (!tls->ready) {
        int done = SSL_do_handshake(tls->ssl);
        tls->ready = done == 1;
        rc = done == 1 ? 0 : tls_check_result(tls, done, "TLS handshake", em);
    }
    if (!rc && tls->ready) {
        rc = tls_decrypt(tls, plain, em);
    }
    if (!rc && out->err) {
        rc = err_set(em, out->err, "TLS: output buffer: %s", err_text(out->err));
    }
    tls->in = nullptr;
    tls->nin = 0;
    tls->out = nullptr;
    return rc;
}

bool tls_ready(const struct tls *tls)
{
    return tls->ready;
}

int tls_write(struct tls *tls, const void *data, size_t n, struct buf *out, struct errmsg *em)
{
    const uint8_t *p = data;
    int rc = 0;
    ERR_clear_error();
    tls->out = out;
    /* Room for all records at once, or the buffer is copied each time that it doubles. */
    size_t room = n + n / 256;
    if (room <= out->max - out->len) {
        (void)buf_reserve(out, room);
    }
    while (n && !rc) {
        size_t put = 0;
        if (SSL_write_ex(tls->ssl, p, n, &put) == 1) {
            p += put;
            n -= put;
            continue;
        }
        rc = tls_check_result(tls, 0, "TLS", em);
        if (!rc) {
            rc = err_set(em, E_TLS, "TLS: cannot write now");
        }
    }
    tls->out = nullptr;
    return rc;
}

const char *tls_version(const struct tls *tls)
{
    return SSL_get_version(tls->ssl);
}

const char *tls_cipher(const struct tls *tls)
{
    return SSL_get_cipher_name(tls->ssl);
}

void tls_peer_fingerprint(const struct tls *tls, char out[FINGERPRINT_SIZE])
{
    X509 *cert = SSL_get0_peer_certificate(tls->ssl);
    unsigned char *der = nullptr;
    int n = cert ? i2d_X509_PUBKEY(X509_get_X509_PUBKEY(cert), &der) : 0;
    server_key_fingerprint("tls", der, n > 0 ? (size_t)n : 0, out);
    OPENSSL_free(der);
}
