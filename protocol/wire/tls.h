/* tls.h: TLS over memory buffers, using OpenSSL without sockets.
 *
 * A tls_ctx holds certificates and settings. It is immutable once its first session has been
 * created, so any thread may create sessions from it. To change the certificates, create a new
 * tls_ctx. Existing sessions keep the old tls_ctx alive. A struct tls is one session and is owned
 * by the wire that it is attached to. Certificates and keys are passed as PEM text, which the
 * caller reads from files. OpenSSL uses its own random number generator, and its own clock to check
 * certificate validity. */
#ifndef HOLDFAST_PROTOCOL_WIRE_TLS_H
#define HOLDFAST_PROTOCOL_WIRE_TLS_H

#include "protocol/base/buf.h"
#include "protocol/base/err.h"
#include "protocol/wire/server_key.h"

#include <stddef.h>
#include <stdint.h>

struct tls;
struct tls_ctx;

#define TLS_MODES(X) \
    X(DISABLED, "disabled")               /* never use TLS */ \
    X(PREFERRED, "preferred")             /* use TLS if the server offers it */ \
    X(REQUIRED, "required")               /* refuse to connect without TLS */ \
    X(VERIFY_CA, "verify_ca")             /* REQUIRED, and a trusted CA signed the certificate */ \
    X(VERIFY_IDENTITY, "verify_identity") /* VERIFY_CA, and the server's name matches */

enum tls_mode {
#define TLS_MODE_ENUM(name, text) TLS_##name,
    TLS_MODES(TLS_MODE_ENUM)
#undef TLS_MODE_ENUM
};

const char *tls_mode_name(enum tls_mode mode);
/* Parses the name of a mode, in upper or lower case, with '-' or '_'. Returns 0 or E_INVALID. */
[[nodiscard]] int tls_mode_parse(const char *text, enum tls_mode *mode);

/* Empty or NULL texts mean that there is no such file. */
struct tls_files {
    /* trusted certificates; without them, the verify modes trust the system's CAs */
    const char *ca;
    const char *cert; /* our own certificate, followed by the ones between it and the CA */
    const char *key;
};

/* The mode must not be DISABLED. On failure returns NULL and sets `em`. */
[[nodiscard]] struct tls_ctx *tls_client_ctx(enum tls_mode mode, const struct tls_files *files,
                                             struct errmsg *em);

/* Lets a client trust each certificate of `ca`, even a server's own one that a CA has signed. */
void tls_ctx_trust_each(struct tls_ctx *ctx);
/* Makes a client accept a certificate that has expired, or is not valid yet. */
void tls_ctx_ignore_dates(struct tls_ctx *ctx);

/* `cert` and `key` are required. With `ca`, a client may show a certificate, which must then be
 * signed by that CA. */
[[nodiscard]] struct tls_ctx *tls_server_ctx(const struct tls_files *files, struct errmsg *em);

/* For peers that share a key and have no certificates; each side proves that it knows the key. Uses
 * TLS 1.3, with a new key exchange for each session. */
constexpr int TLS_PSK_BYTES = 32;
[[nodiscard]] struct tls_ctx *tls_psk_ctx(bool server, const uint8_t key[TLS_PSK_BYTES],
                                          struct errmsg *em);

/* The same for members whose key may be in rotation. A client uses the first key, and a server
 * accepts both. A client names its key only if it has two. */
struct tls_psk {
    uint32_t id; /* 0: there is no such key */
    uint8_t key[TLS_PSK_BYTES];
};
[[nodiscard]] struct tls_ctx *tls_members_ctx(bool server, const struct tls_psk keys[2],
                                              struct errmsg *em);

/* A guest is a client with a key of its own, which the server looks up by the guest's name. As with
 * tls_psk_ctx, each side proves that it knows the key. tls_guest_ctx is for the guest. */
constexpr int TLS_GUEST_NAME_SIZE = 32;
[[nodiscard]] struct tls_ctx *tls_guest_ctx(const char *name, const uint8_t key[TLS_PSK_BYTES],
                                            struct errmsg *em);
/* Lets a new server session accept guests besides its usual peers. False: the name is unknown. */
typedef bool tls_find_guest(void *arg, const char *name, uint8_t key[TLS_PSK_BYTES]);
void tls_accept_guests(struct tls *tls, tls_find_guest *find, void *arg);
/* The guest's name. NULL: the peer is not a guest. Ask before you trust the peer of such a session.
 */
const char *tls_guest(const struct tls *tls);

/* From now on, sessions refuse every peer without a certificate that is signed by the CA and has
 * this name. For clients and servers. Call it before the first session is made. */
void tls_ctx_require_peer(struct tls_ctx *ctx, const char *name);

struct tls_ctx *tls_ctx_ref(struct tls_ctx *ctx); /* may be called on any thread */
void tls_ctx_free(struct tls_ctx *ctx);           /* drops one reference; NULL is allowed */
/* When our own certificate expires, in seconds since 1970. 0: there is no certificate. */
uint64_t tls_ctx_expires(const struct tls_ctx *ctx);
/* Appends our own certificate to `pem`. False: there is none. */
[[nodiscard]] bool tls_ctx_certificate(const struct tls_ctx *ctx, struct buf *pem);

/* server_name is the name or address that the server's certificate must have in the mode
 * VERIFY_IDENTITY. In the other modes it may be NULL. If it is a name, the server is told (SNI). */
[[nodiscard]] struct tls *tls_client_new(struct tls_ctx *ctx, const char *server_name,
                                         struct errmsg *em);
[[nodiscard]] struct tls *tls_server_new(struct tls_ctx *ctx, struct errmsg *em);
void tls_free(struct tls *tls);

/* Takes n bytes from the peer. (With n = 0, a client begins the handshake.) Decrypted bytes are
 * appended to `plain`; bytes to send, such as handshake messages and alerts, to `out`. Returns 0 or
 * an error: E_TLS, E_TOOBIG, or E_CLOSED if the peer ended TLS properly. */
[[nodiscard]] int tls_feed(struct tls *tls, const void *data, size_t n, struct buf *plain,
                           struct buf *out, struct errmsg *em);

/* True if the handshake is complete. Only then may tls_write be called. */
bool tls_ready(const struct tls *tls);

/* Encrypts all n bytes into `out`. */
[[nodiscard]] int tls_write(struct tls *tls, const void *data, size_t n, struct buf *out,
                            struct errmsg *em);

/* The fingerprint of the peer's public key, which stays the same if only the certificate is
 * renewed. */
void tls_peer_fingerprint(const struct tls *tls, char out[FINGERPRINT_SIZE]);
const char *tls_version(const struct tls *tls); /* such as "TLSv1.3" */
const char *tls_cipher(const struct tls *tls);

/* Makes a self-signed certificate (EC P-256) and its key, and appends them as PEM to `cert` and
 * `key`. `now` is in seconds since 1970; the certificate is valid from one day earlier, for ten
 * years. `serial` is a random number. The certificate is valid for all the names, which may be IP
 * addresses. The first one is its subject. */
[[nodiscard]] int tls_self_signed(const char *const *names, size_t nnames, int64_t now,
                                  uint64_t serial, struct buf *cert, struct buf *key,
                                  struct errmsg *em);

struct tls_cert_names {
    char subject[256], issuer[256]; /* such as "CN=db1" */
    bool self_signed;
};

#define TLS_GENERATED_SUFFIX ".self-signed.holdfast" /* of the name in a node's own certificate */
/* Describes certificate number `index` (from 0) of a PEM text. False: there is no such one. */
[[nodiscard]] bool tls_cert_describe(const char *pem, size_t index, struct tls_cert_names *names);
/* Would a client that trusts the certificates `trusted` accept `pem`? 0, or E_TLS and the reason.
 */
[[nodiscard]] int tls_cert_verify(const char *pem, const char *trusted, struct errmsg *em);

#endif
