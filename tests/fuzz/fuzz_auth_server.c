/* fuzz_auth_server: the server's side of the login, against a hostile client, with and without TLS.
 *
 * Input: flags, the plugin of the greeting, then what the client does. It sends raw bytes, packets
 * in sequence with given content, or responses that are built from parts, sometimes with the right
 * answer to the salt. It may start TLS; later packets go through it.
 *
 * Properties:
 * - Nobody gets in without the right answer, as another user, or unencrypted if TLS is required.
 *   root gets in only through the local socket.
 * - A refusal ends with an ERR packet. After that the server answers nothing more. */
#include "protocol/wire/auth_server.h"
#include "protocol/base/buf.h"
#include "protocol/wire/wire.h"
#include "tests/fuzz/fuzz.h"

constexpr int OFFER_TLS = 1;
constexpr int REQUIRE_TLS = 2;
constexpr int LOCAL = 4;
constexpr int ADMIT_ROOT = 8;
constexpr int MARIADB = 16;
constexpr int NO_LOOKUP = 32;
constexpr int NATIVE = 64;

/* in the second byte, together with the plugin */
constexpr int FULL = 64;
constexpr int NO_RSA = 128;

constexpr int STEPS_MAX = 32;
constexpr int PACKET_MAX = 1 << 16;

#define PASSWORD "op3n-s3same"

struct login {
    struct server_auth *auth;
    struct wire *server, *client; /* the client's wire has its own sequence numbers and TLS */
    uint8_t salt[AUTH_SALT];
    unsigned flags;
    bool answered; /* the client has sent the right answer at least once */
    bool told;     /* the client has sent the password itself */
    bool learned;  /* the server has learned the verifiers of "cold" */
    bool tls;
    int end;
    unsigned last_err; /* number of the last ERR packet */
    bool last_ok;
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

static struct auth_rsa *rsa_key(void)
{
    static struct auth_rsa *rsa;
    if (!rsa) {
        struct buf pem;
        buf_init(&pem, 1 << 16);
        MUST(auth_rsa_make(&pem, nullptr) == 0);
        rsa = auth_rsa_new(buf_cstr(&pem), nullptr);
        MUST(rsa);
        buf_free(&pem);
    }
    return rsa;
}

/* "alice" has the verifiers of both plugins. "cold" has only the stored hash, so the client has to
 * send the password itself. "empty" has no password. */
static int find_account_secret(void *, const char *user, struct account_secret *out)
{
    if (!strcmp(user, "alice")) {
        account_secret_set(out, PASSWORD, sizeof PASSWORD - 1);
        return 0;
    }
    if (!strcmp(user, "cold")) {
        static struct sha2_stored stored;
        if (!stored.thousands) {
            sha2_stored_set(&stored, PASSWORD, sizeof PASSWORD - 1,
                            (const uint8_t *)"salt-of-twenty-bytes");
        }
        out->cold = true;
        out->stored = stored;
        return 0;
    }
    if (!strcmp(user, "empty")) {
        account_secret_set(out, "", 0);
        return 0;
    }
    return E_NOTFOUND;
}

static void check_learned_secret(void *arg, const char *user, const struct account_secret *secret)
{
    struct login *p = arg;
    MUST(!strcmp(user, "cold") && p->told && !secret->cold);
    MUST(account_secret_matches(secret, PASSWORD, sizeof PASSWORD - 1));
    p->learned = true;
}

static void check_logged_in(struct login *p)
{
    const struct server_auth_result *r = server_auth_result(p->auth);
    MUST(strnlen(r->user, sizeof r->user) < sizeof r->user &&
         strnlen(r->db, sizeof r->db) < sizeof r->db);
    MUST(strnlen(r->program_name, sizeof r->program_name) < sizeof r->program_name);
    MUST(!(p->flags & REQUIRE_TLS) || r->tls || p->flags & LOCAL);
    MUST(r->tls == p->tls);
    if (r->by_socket) {
        MUST(p->flags & ADMIT_ROOT && !strcmp(r->user, "root"));
    } else if (!strcmp(r->user, "alice")) {
        MUST((p->answered || p->told) && !(p->flags & NO_LOOKUP));
    } else if (!strcmp(r->user, "cold")) {
        MUST(p->told && p->learned && !(p->flags & NO_LOOKUP));
    } else {
        MUST(!strcmp(r->user, "empty") && !(p->flags & NO_LOOKUP));
    }
}

/* Gives the client what the server has sent. */
static void receive_from_server(struct login *p)
{
    struct buf *out = wire_output(p->server);
    struct packet packet;
    if (wire_feed(p->client, out->data, out->len, nullptr) == 0) {
        wire_seq_check(p->client, false);
        while (wire_next(p->client, &packet, nullptr) == 1) {
            p->last_ok = packet_kind(&packet) == 0 && packet.len >= 7;
            p->last_err = packet.len > 2 && packet.data[0] == 0xff
                              ? packet.data[1] | packet.data[2] << 8
                              : 0;
        }
    }
    buf_consume(out, out->len);
}

/* Gives bytes to the server, which handles the packets in them. */
static void receive_from_client(struct login *p, const uint8_t *data, size_t n)
{
    struct packet packet;
    struct errmsg em = {.text = ""};
    uint8_t *exact = fuzz_exact(data, n);
    if (wire_feed(p->server, exact, n, &em)) {
        p->end = -1;
    }
    free(exact);
    while (p->end == 0 && wire_next(p->server, &packet, &em) == 1) {
        int rc = server_auth_packet(p->auth, p->server, &packet, &em);
        receive_from_server(p);
        if (rc != SERVER_AUTH_MORE) {
            p->end = rc;
        }
        if (rc == SERVER_AUTH_DONE) {
            check_logged_in(p);
        } else if (rc < 0) {
            MUST(em.text[0]);
            MUST(rc == E_TLS || rc == E_CLOSED || p->last_err || p->tls);
            MUST(server_auth_packet(p->auth, p->server, &packet, &em) == E_CLOSED);
        }
    }
    receive_from_server(p);
}

static void send_as_client(struct login *p, const void *data, size_t n)
{
    MUST(wire_put(p->client, data, n) == 0);
    struct buf out;
    buf_init(&out, WIRE_OUTPUT_MAX);
    buf_move(&out, wire_output(p->client));
    receive_from_client(p, out.data, out.len);
    buf_free(&out);
}

static size_t right_answer(struct login *p, bool native, uint8_t out[SHA2_SIZE])
{
    p->answered = true;
    if (native) {
        auth_scramble(AUTH_NATIVE, PASSWORD, sizeof PASSWORD - 1, p->salt, out);
        return NATIVE_SIZE;
    }
    auth_scramble(AUTH_SHA2, PASSWORD, sizeof PASSWORD - 1, p->salt, out);
    return SHA2_SIZE;
}

static void put_response_head(struct buf *b, uint32_t caps)
{
    buf_u32(b, caps);
    buf_u32(b, 1 << 24);
    buf_u8(b, 45);
    buf_zero(b, 23);
}

static void send_response(struct login *p, struct cur *in)
{
    static const char *const users[] = {"alice", "empty", "root", "cold"};
    static const char *const plugins[] = {"caching_sha2_password", "mysql_native_password",
                                          "sha256_password", ""};
    uint8_t how = cur_u8(in), answer[SHA2_SIZE];
    uint32_t caps = cur_u32(in) ^ (CAPS_SERVER & ~(uint32_t)CAP_QUERY_ATTRIBUTES);
    struct buf b;
    size_t n;
    char user[128];
    fuzz_text(in, user, sizeof user);
    const uint8_t *given = fuzz_piece(in, &n);
    buf_init(&b, 1 << 20);
    put_response_head(&b, caps);
    buf_str_nul(&b, user[0] ? user : users[how & 3]);
    if (how & 4) {
        size_t len = right_answer(p, how & 8, answer);
        buf_u8(&b, (uint8_t)len);
        buf_bytes(&b, answer, len);
    } else if (caps & CAP_AUTH_LENENC) {
        buf_lenenc_bytes(&b, given, n);
    } else {
        buf_u8(&b, (uint8_t)n);
        buf_bytes(&b, given, (uint8_t)n);
    }
    if (caps & CAP_CONNECT_WITH_DB) {
        buf_str_nul(&b, user);
    }
    if (caps & CAP_PLUGIN_AUTH) {
        buf_str_nul(&b, plugins[how >> 4 & 3]);
    }
    if (caps & CAP_CONNECT_ATTRS) {
        buf_lenenc_bytes(&b, given, n);
    }
    send_as_client(p, b.data, b.len);
    buf_free(&b);
}

static void start_client_tls(struct login *p)
{
    struct buf b;
    if (!(p->flags & OFFER_TLS) || wire_tls(p->client)) {
        return;
    }
    buf_init(&b, 1 << 16);
    put_response_head(&b, CAPS_SERVER | CAP_SSL);
    send_as_client(p, b.data, b.len);
    buf_free(&b);
    if (p->end || !wire_tls(p->server)) {
        return;
    }
    p->tls = true;
    struct tls *tls = tls_client_new(tls_ctx(false), nullptr, nullptr);
    if (wire_start_tls(p->client, tls, nullptr)) {
        p->end = -1;
    }
    for (int i = 0; i < 3 && !p->end; i++) { /* the messages of the handshake */
        struct buf out;
        buf_init(&out, WIRE_OUTPUT_MAX);
        buf_move(&out, wire_output(p->client));
        receive_from_client(p, out.data, out.len);
        buf_free(&out);
    }
}

/* Does what full authentication asks for: requests the key, or sends the password, unencrypted or
 * encrypted with the key. */
static void send_password(struct login *p, unsigned how)
{
    uint8_t out[AUTH_RSA_OUT_MAX];
    size_t n = sizeof PASSWORD;
    const char *pem = auth_rsa_public(rsa_key());
    if (how == 0) {
        send_as_client(p, "\2", 1);
        return;
    }
    p->told = true;
    if (how == 1) {
        send_as_client(p, PASSWORD, n);
        return;
    }
    MUST(sha2_rsa_encrypt(PASSWORD, n - 1, p->salt, pem, strlen(pem), out, sizeof out, &n) == 0);
    out[how & 63] ^= (uint8_t)(how >> 7); /* perhaps with a wrong bit */
    send_as_client(p, out, n);
}

static void run_client_step(struct login *p, struct cur *in)
{
    uint8_t answer[SHA2_SIZE], op = cur_u8(in);
    size_t n;
    const uint8_t *data;
    switch (op % 6) {
    case 0:
        data = fuzz_piece(in, &n);
        receive_from_client(p, data, n);
        break;
    case 1:
        data = fuzz_piece(in, &n);
        send_as_client(p, data, n);
        break;
    case 2: send_response(p, in); break;
    case 3: start_client_tls(p); break;
    case 4: send_password(p, cur_u8(in)); break;
    default: /* only the answer, as after an auth switch */
        n = right_answer(p, op & 64, answer);
        send_as_client(p, answer, n);
        break;
    }
    p->tls = p->tls || wire_tls(p->server);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct cur in = cur_of(data, size);
    struct login p = {
        .flags = cur_u8(&in), .server = wire_new(PACKET_MAX), .client = wire_new(PACKET_MAX)};
    uint8_t greeting = cur_u8(&in);
    struct server_auth_opts opts = {
        .version = p.flags & MARIADB ? "5.5.5-10.11.19-MariaDB-holdfast" : "9.7.4-holdfast",
        .thread_id = 7,
        .plugin = p.flags & NATIVE ? AUTH_NATIVE : (enum auth_plugin)(greeting % 3),
        .tls = p.flags & OFFER_TLS ? tls_ctx(true) : nullptr,
        .require_tls = p.flags & REQUIRE_TLS,
        .peer_host = "10.0.0.7",
        .is_local = p.flags & LOCAL,
        .admit_root = p.flags & ADMIT_ROOT && p.flags & LOCAL,
        .rsa = greeting & NO_RSA ? nullptr : rsa_key(),
        .full = greeting & FULL,
        .learned = check_learned_secret,
        .lookup_arg = &p,
        .lookup = p.flags & NO_LOOKUP ? nullptr : find_account_secret,
    };
    memset(opts.salt, 0x33, sizeof opts.salt);
    memcpy(p.salt, opts.salt, sizeof p.salt);
    auth_salt_fit(p.salt);
    p.auth = server_auth_new(&opts);
    MUST(server_auth_start(p.auth, p.server) == 0);
    receive_from_server(&p);
    for (int i = 0; i < STEPS_MAX && cur_left(&in) && p.end == 0; i++) {
        run_client_step(&p, &in);
    }
    server_auth_free(p.auth);
    wire_free(p.server);
    wire_free(p.client);
    return 0;
}
