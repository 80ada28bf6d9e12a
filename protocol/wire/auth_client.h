/* auth_client.h: the client's side of the login, as a state machine that takes packets.
 *
 *     a = client_auth_new(&opts);
 *     for every packet that wire_next returns:
 *         switch (client_auth_packet(a, wire, &packet, em)) {
 *         case CLIENT_AUTH_MORE: send wire_output and continue
 *         case CLIENT_AUTH_DONE: see client_auth_result(a); commands may begin
 *         default: an error (< 0); send wire_output and close the connection
 *         }
 *
 * E_DENIED and E_PEER are errors that the server has sent; their number is in `code` of the result.
 * All other errors come from our side.
 *
 * The server speaks first. client_auth_packet starts TLS automatically if both sides want it, and
 * compression after the OK packet; the caller feeds bytes to the wire as before. The client
 * understands the greetings of MySQL 5.6 to 9.7 and of MariaDB, and these plugins:
 * - mysql_native_password
 * - caching_sha2_password: fast (the server only needs a scramble), or full (it needs the password
 *   itself). The password is sent over TLS, over a local socket, or encrypted with the server's RSA
 *   key.
 * - sha256_password: always full, over TLS or with the server's RSA key
 * - MariaDB's ed25519
 *
 * The password itself is sent only over a local socket, to a server that a CA has verified, or to a
 * key of `trust`. Otherwise the login ends with E_DENIED, and `code` is 0.
 *
 * The caller owns the struct, uses it on one thread, and frees it with client_auth_free. */
#ifndef HOLDFAST_PROTOCOL_WIRE_AUTH_CLIENT_H
#define HOLDFAST_PROTOCOL_WIRE_AUTH_CLIENT_H

#include "protocol/wire/auth_hash.h"
#include "protocol/base/err.h"
#include "protocol/wire/compress.h"
#include "protocol/wire/packet.h"
#include "protocol/wire/tls.h"

struct wire;
struct client_auth;

constexpr int CLIENT_AUTH_MORE = 0;
constexpr int CLIENT_AUTH_DONE = 1;

struct client_auth_attr {
    const char *name;
    const char *value;
};

/* All texts are copied. */
struct client_auth_opts {
    const char *user;
    const char *password; /* NULL or "": no password */
    const char *db;       /* NULL: no database */
    /* Capabilities to ask for; 0: use CAPS_CLIENT. The bits for TLS, db and compression are added
     * if needed. */
    uint32_t caps;
    uint8_t charset;     /* 0: use utf8mb4_general_ci, which all servers know */
    uint32_t max_packet; /* max bytes of a packet, as told to the server; 0: 1 GiB */
    const struct client_auth_attr *attrs;
    size_t nattrs;
    enum tls_mode tls_mode;
    /* NULL: TLS cannot be used, so the login fails if tls_mode is REQUIRED or stricter */
    struct tls_ctx *tls;
    /* the server's host name: sent to it in TLS (SNI), and checked in the mode VERIFY_IDENTITY */
    const char *server_name;
    /* The connection is a local socket. So the mode PREFERRED does not use TLS, and full
     * authentication of caching_sha2_password sends the password in clear. */
    bool local;
    struct compress_choice compress; /* the compression to use, if the server offers it */
    bool no_rsa;                     /* without TLS, do not ask for the server's RSA key */
    struct key_trust trust;
};

struct client_auth_result {
    char version[128]; /* the server's version, without MariaDB's prefix "5.5.5-" */
    bool is_mariadb;
    uint32_t thread_id;
    uint32_t caps;   /* capabilities that both sides have; needed for commands and results */
    uint8_t charset; /* the server's default character set */
    bool tls;
    struct server_key key; /* as far as the login has come; empty if a CA verifies the server */
    enum compress_kind compress; /* the compression that both sides have agreed on */
    enum auth_plugin plugin;     /* the plugin that was used last */
    unsigned code;               /* error number of the server, if it refused the login */
    char sqlstate[6];
};

struct client_auth *client_auth_new(const struct client_auth_opts *opts);
void client_auth_free(struct client_auth *a); /* clears the password from memory; NULL is allowed */
[[nodiscard]] int client_auth_packet(struct client_auth *a, struct wire *w, const struct packet *p,
                                     struct errmsg *em);
const struct client_auth_result *client_auth_result(const struct client_auth *a);

#endif
