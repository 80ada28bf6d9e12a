/* fuzz_auth_client: the client's side of the login, against a hostile server, with and without TLS.
 *
 * Input: flags, the TLS mode, then what the server does. It sends raw bytes, packets in sequence
 * with given content, a greeting or an auth switch that is built from parts, or its public key. It
 * starts TLS if the client asks for that.
 *
 * Properties:
 * - The password is never sent unencrypted, except over a local socket. If the flags forbid it, it
 *   is not encrypted with the server's key either.
 * - If TLS is required, the client sends nothing unencrypted except the request for TLS.
 * - Errors have a message. The texts in the result end with a NUL. */
#include "protocol/wire/auth_client.h"
#include "protocol/base/buf.h"
#include "protocol/base/check.h"
#include "protocol/wire/wire.h"
#include "tests/fuzz/fuzz.h"

constexpr int LOCAL = 1;
constexpr int NO_RSA = 2;
constexpr int NO_PASSWORD = 4;
constexpr int WITH_DB = 8;
constexpr int NO_TLS_CTX = 16;
constexpr int ATTRS = 32;

/* in the second byte, together with the TLS mode */
constexpr int WITH_ZLIB = 64;
constexpr int WITH_ZSTD = 128;

constexpr int STEPS_MAX = 32;
constexpr int PACKET_MAX = 1 << 16;
constexpr int SSL_REQUEST = 36;

#define USER "r3pl-us3r"
#define PASSWORD "op3n-s3same-and-more"

/* A public key with 2048 bits. */
static const char public_key[] =
    "-----BEGIN PUBLIC KEY-----\n"
    "MIIBIjANBgkqhkiG9w0BAQEFAAOCAQ8AMIIBCgKCAQEAoGfxIywEn1gNpt6pxL9u\n"
    "49SSLbGSQ/KMpGuPY5bVFn0cOFPRz7M74JR9DLwNkN2vQQ9H1H0jbsMmedW0ANrC\n"
    "Glbr48FExM4IT1yJ6pMJlxzsjREX6juVc4BM+RQrUtP5HxUTz8z4F0bOnIB2IL3e\n"
    "7YgpVMN37F5o9OZ/zUBhB8gv8iMNqJm7KkdxH9c3L56mMVobcr/yiNG1wPvRmBly\n"
    "vX1PtptusR+f7k2PeZabkOk4nQVhO6xe1oxCNtIU7zNHEdUH8TiUdziehUpe1san\n"
    "7jrrU2idwHRGzMaycmz1RoVIVUhNFZXU4JgUV3VLFIBTpxaohFSDcHZTLFhHJtXg\n"
    "bwIDAQAB\n"
    "-----END PUBLIC KEY-----\n";

struct login {
    struct client_auth *auth;
    struct wire *client, *server;
    unsigned flags;
    enum tls_mode mode;
    size_t clear; /* bytes that were sent unencrypted */
    int end;
};

static struct tls_ctx *tls_ctx(bool server)
{
    static struct tls_ctx *made[2];
    if (!made[0]) {
        static const char *const names[] = {"localhost"};
        struct buf cert, key;
        buf_init(&cert, 1 << 16);
        buf_init(&key, 1 << 16);
        MUST(tls_self_signed(names, 1, 1700000000, 1, &cert, &key, nullptr) == 0);
        struct tls_files files = {.cert = buf_cstr(&cert), .key = buf_cstr(&key)};
        made[1] = tls_server_ctx(&files, nullptr);
        made[0] = tls_client_ctx(TLS_REQUIRED, &(struct tls_files){}, nullptr);
        MUST(made[0] && made[1]);
        buf_free(&cert);
        buf_free(&key);
    }
    return made[server];
}

/* Checks what the client sends, and gives it to the server's wire. */
static void check_sent(struct login *p)
{
    struct buf *out = wire_output(p->client);
    bool tls = wire_tls(p->client);
    struct packet packet;
    /* with TLS, the unencrypted request comes before the first message of the handshake */
    if (!tls || p->clear == 0) {
        size_t n = tls && out->len > SSL_REQUEST ? SSL_REQUEST : out->len;
        p->clear += n;
        MUST(p->flags & LOCAL || n < sizeof PASSWORD ||
             !memmem(out->data, n, PASSWORD, sizeof PASSWORD - 1));
        if (p->mode >= TLS_REQUIRED) {
            MUST(n == 0 || (tls && n == SSL_REQUEST));
            MUST(p->clear <= SSL_REQUEST);
        }
    }
    if (tls && !wire_tls(p->server)) {
        wire_seq_check(p->server, false);
        (void)wire_feed(p->server, out->data, out->len < SSL_REQUEST ? out->len : SSL_REQUEST,
                        nullptr);
        (void)wire_next(p->server, &packet, nullptr);
        buf_consume(out, out->len < SSL_REQUEST ? out->len : SSL_REQUEST);
        (void)wire_start_tls(p->server, tls_server_new(tls_ctx(true), nullptr), nullptr);
    }
    wire_seq_check(p->server, false);
    (void)wire_feed(p->server, out->data, out->len, nullptr);
    while (wire_next(p->server, &packet, nullptr) == 1) {
    }
    buf_consume(out, out->len);
}

static void check_result(const struct client_auth_result *r)
{
    MUST(strnlen(r->version, sizeof r->version) < sizeof r->version);
    MUST(strnlen(r->sqlstate, sizeof r->sqlstate) < sizeof r->sqlstate);
}

static void receive_from_server(struct login *p, const uint8_t *data, size_t n)
{
    struct packet packet;
    struct errmsg em = {.text = ""};
    uint8_t *exact = fuzz_exact(data, n);
    if (wire_feed(p->client, exact, n, &em)) {
        p->end = -1;
    }
    free(exact);
    while (p->end == 0 && wire_next(p->client, &packet, &em) == 1) {
        int rc = client_auth_packet(p->auth, p->client, &packet, &em);
        p->end = rc == CLIENT_AUTH_MORE ? 0 : rc;
        MUST(rc >= 0 || em.text[0]);
        MUST(rc != CLIENT_AUTH_DONE || p->mode < TLS_REQUIRED || wire_tls(p->client));
        check_sent(p);
        check_result(client_auth_result(p->auth));
    }
    check_sent(p);
}

/* Passes on the messages of the TLS handshake, in both directions. */
static void exchange_handshake(struct login *p)
{
    for (int i = 0; i < 4 && !p->end; i++) {
        struct buf out;
        buf_init(&out, WIRE_OUTPUT_MAX);
        buf_move(&out, wire_output(p->server));
        if (out.len) {
            receive_from_server(p, out.data, out.len);
        }
        buf_free(&out);
    }
}

static void send_as_server(struct login *p, const void *data, size_t n)
{
    MUST(wire_put(p->server, data, n) == 0);
    exchange_handshake(p);
}

static void send_greeting(struct login *p, struct cur *in)
{
    static const char *const plugins[] = {"caching_sha2_password", "mysql_native_password",
                                          "sha256_password", ""};
    char version[80];
    struct buf b;
    uint8_t how = cur_u8(in);
    uint32_t caps = cur_u32(in) ^ (CAPS_SERVER | CAP_SSL);
    fuzz_text(in, version, sizeof version);
    buf_init(&b, 1 << 16);
    buf_u8(&b, 10);
    buf_str_nul(&b, version);
    buf_u32(&b, 99);
    buf_str_nul(&b, "saltsalt");
    buf_u16(&b, (uint16_t)caps);
    buf_u8(&b, 45);
    buf_u16(&b, 2);
    buf_u16(&b, (uint16_t)(caps >> 16));
    buf_u8(&b, how & 4 ? 21 : cur_u8(in));
    buf_zero(&b, 10);
    buf_str_nul(&b, "moresaltmore");
    buf_str_nul(&b, plugins[how & 3]);
    send_as_server(p, b.data, b.len);
    buf_free(&b);
}

static void send_auth_switch(struct login *p, struct cur *in)
{
    static const char *const plugins[] = {"caching_sha2_password", "mysql_native_password",
                                          "sha256_password",       "client_ed25519",
                                          "mysql_clear_password",  "dialog"};
    struct buf b;
    size_t n;
    uint8_t how = cur_u8(in);
    const uint8_t *salt = fuzz_piece(in, &n);
    buf_init(&b, 1 << 17);
    buf_u8(&b, 0xfe);
    buf_str_nul(&b, plugins[(how & 7) % 6]);
    if (how & 16) {
        buf_str(&b, "a nonce of 32 bytes for ed25519.");
    }
    buf_bytes(&b, how & 8 ? (const uint8_t *)"12345678901234567890" : salt, how & 8 ? 21 : n);
    send_as_server(p, b.data, b.len);
    buf_free(&b);
}

static void send_key(struct login *p, struct cur *in)
{
    struct buf b;
    uint8_t at = cur_u8(in), bits = cur_u8(in);
    buf_init(&b, 1 << 16);
    buf_u8(&b, 1);
    buf_str(&b, public_key);
    b.data[1 + 2 * at % (sizeof public_key - 1)] ^= bits;
    send_as_server(p, b.data, b.len);
    buf_free(&b);
}

static void run_server_step(struct login *p, struct cur *in)
{
    static const uint8_t words[][2] = {{1, 3}, {1, 4}, {0, 0}, {1, 2}};
    uint8_t op = cur_u8(in);
    size_t n;
    const uint8_t *data;
    switch (op % 6) {
    case 0:
        data = fuzz_piece(in, &n);
        receive_from_server(p, data, n);
        break;
    case 1:
        data = fuzz_piece(in, &n);
        send_as_server(p, data, n);
        break;
    case 2: send_greeting(p, in); break;
    case 3: send_auth_switch(p, in); break;
    case 4: send_key(p, in); break;
    default: send_as_server(p, words[op >> 5 & 3], 2); break;
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct client_auth_attr attrs[] = {{"_client_name", "holdfast"},
                                                    {"program_name", "fuzz"}};
    struct cur in = cur_of(data, size);
    struct login p = {
        .flags = cur_u8(&in), .client = wire_new(PACKET_MAX), .server = wire_new(PACKET_MAX)};
    uint8_t more = cur_u8(&in);
    p.mode = (enum tls_mode)(more % 64 % (TLS_REQUIRED + 1));
    struct client_auth_opts opts = {
        .user = USER,
        .password = p.flags & NO_PASSWORD ? nullptr : PASSWORD,
        .db = p.flags & WITH_DB ? "mysql" : nullptr,
        .attrs = attrs,
        .nattrs = p.flags & ATTRS ? 2 : 0,
        .tls_mode = p.mode,
        .tls = p.flags & NO_TLS_CTX ? nullptr : tls_ctx(false),
        .local = p.flags & LOCAL,
        .compress = {.kind = more & WITH_ZLIB   ? COMPRESS_ZLIB
                             : more & WITH_ZSTD ? COMPRESS_ZSTD
                                                : COMPRESS_NONE,
                     .level = more & WITH_ZLIB ? 0 : COMPRESS_ZSTD_LEVEL},
        .no_rsa = p.flags & NO_RSA,
        .trust.rule = TRUST_PINNED,
    };
    p.auth = client_auth_new(&opts);
    for (int i = 0; i < STEPS_MAX && cur_left(&in) && p.end == 0; i++) {
        run_server_step(&p, &in);
    }
    client_auth_free(p.auth);
    wire_free(p.client);
    wire_free(p.server);
    return 0;
}
