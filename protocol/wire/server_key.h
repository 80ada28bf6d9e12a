/* server_key.h: the public keys that identify a server, and whether a client trusts them.
 *
 * A password is recoverable by the holder of the TLS key or, without TLS, of the RSA key that the
 * server sends on request. auth_client.c reveals a password only to a trusted key. Pure
 * functions. */
#ifndef HOLDFAST_PROTOCOL_WIRE_SERVER_KEY_H
#define HOLDFAST_PROTOCOL_WIRE_SERVER_KEY_H

#include <stddef.h>

/* A fingerprint is "tls:" or "rsa:", and a SHA-256 in hexadecimal digits. */
constexpr int FINGERPRINT_SIZE = 4 + 64 + 1;
#define FINGERPRINT_NO_TLS "tls:none" /* the client wanted TLS, and the server offered none */

/* "": this key has not been seen. */
struct server_key {
    char tls[FINGERPRINT_SIZE], rsa[FINGERPRINT_SIZE];
};

/* The keys that may get the password although no CA has verified them. */
struct key_trust {
    enum {
        TRUST_NO_KEY, /* challenge-response only */
        TRUST_PINNED, /* `pin`; if there is none yet, the key of this first contact */
        TRUST_ANY_KEY
    } rule;
    struct server_key pin;
};

/* `kind` is "tls" or "rsa". */
void server_key_fingerprint(const char *kind, const void *key, size_t n,
                            char out[FINGERPRINT_SIZE]);
/* Stores a fingerprint in its field. False: the text is not a fingerprint. */
[[nodiscard]] bool server_key_set(struct server_key *key, const char *fingerprint);
/* Returns the fingerprint of `seen` that contradicts the pin, or NULL. */
const char *server_key_changed(const struct server_key *pin, const struct server_key *seen);
/* Adds the keys of `seen` that the pin lacks. False: there are none, or a key has changed. */
bool server_key_pin(struct server_key *pin, const struct server_key *seen);

#endif
