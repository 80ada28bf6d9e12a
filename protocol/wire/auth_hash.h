/* auth_hash.h: the password schemes, as functions without state. A scramble is what a client
 * computes from the password and the server's salt. A verifier is what a server stores instead of
 * the password. *Full authentication* means that the client sends the password itself. Hashes are
 * compared in constant time. */
#ifndef HOLDFAST_PROTOCOL_WIRE_AUTH_HASH_H
#define HOLDFAST_PROTOCOL_WIRE_AUTH_HASH_H

#include "protocol/base/buf.h"
#include "protocol/base/err.h"
#include "protocol/wire/seal.h"

#include <stddef.h>
#include <stdint.h>

/* sizes in bytes, except SHA2_STORED_THOUSANDS */
constexpr int AUTH_SALT = 20;
constexpr int NATIVE_SIZE = 20; /* bytes of a scramble or verifier of mysql_native_password */
constexpr int SHA2_SIZE = 32;   /* bytes of a scramble or verifier of caching_sha2_password */
constexpr int AUTH_PASSWORD_MAX = 256; /* max bytes of a password, as in MySQL's SHA-256 plugins */
constexpr int SHA2_STORED_SALT = 20;
constexpr int SHA2_STORED_DIGEST = 43;
/* a new struct sha2_stored is hashed with this many thousand rounds */
constexpr int SHA2_STORED_THOUSANDS = 5;
constexpr int ED25519_KEY = 32;
constexpr int ED25519_NONCE = 32;
constexpr int ED25519_SIZE = 64;

/* Our client supports all four, our server only the first two. */
#define AUTH_PLUGINS(X) \
    X(SHA2, "caching_sha2_password") \
    X(NATIVE, "mysql_native_password") \
    X(SHA256, "sha256_password") \
    X(ED25519, "client_ed25519")

enum auth_plugin : uint8_t {
    AUTH_OTHER,
#define AUTH_PLUGIN_ENUM(name, text) AUTH_##name,
    AUTH_PLUGINS(AUTH_PLUGIN_ENUM)
#undef AUTH_PLUGIN_ENUM
};

const char *auth_plugin_name(enum auth_plugin plugin); /* "" for AUTH_OTHER */
/* AUTH_OTHER if we do not support the plugin */
enum auth_plugin auth_plugin_of(const char *name, size_t n);

/* True if our server supports the plugin. */
static inline bool auth_plugin_served(enum auth_plugin plugin)
{
    return plugin == AUTH_SHA2 || plugin == AUTH_NATIVE;
}

/* The form in which MySQL stores a password for caching_sha2_password in mysql.user.
 * It can only be compared with the password itself. */
struct sha2_stored {
    /* hash rounds, in thousands; 0: no hash is stored, so no password matches */
    uint16_t thousands;
    uint8_t salt[SHA2_STORED_SALT];
    char digest[SHA2_STORED_DIGEST]; /* the password's hash as text, without a NUL */
};

/* The stored secrets of one account: a verifier for each of our server's two plugins, so that every
 * client can use the scheme that it knows. All fields are replicated state.
 *
 * A cold account has no usable verifiers, so the client must send the password. The account was
 * taken over from a MySQL server with its stored form only, or its verifiers were encrypted with
 * another key. An account may also be restricted to one plugin, because an operator wanted it or
 * because only that hash is known. The other verifier is then all zeros, which no password hashes
 * to. */
struct account_secret {
    uint8_t native[NATIVE_SIZE]; /* SHA1(SHA1(password)) */
    uint8_t sha2[SHA2_SIZE];     /* SHA256(SHA256(password)) */
    bool empty;                  /* the account has no password */
    bool cold;        /* `native` and `sha2` are unusable; only `stored` can check a password */
    bool native_only; /* only mysql_native_password is allowed; `sha2` is all zeros */
    bool sha2_only;   /* only caching_sha2_password is allowed; `native` is all zeros */
    struct sha2_stored stored; /* used while `cold` is set, and for SHOW CREATE USER */
    struct seal seal; /* needed to decrypt `native` and `sha2`; set only while they are encrypted */
};

void account_secret_set(struct account_secret *secret, const char *password, size_t n);
/* A checksum that changes with the password, but not with its encryption. It could help to guess
 * the password, so it must not be shown or stored as it is. */
uint32_t account_secret_stamp(const struct account_secret *secret, const struct seal_key *key);
/* Restricts the account to this plugin. */
void account_secret_restrict(struct account_secret *secret, enum auth_plugin plugin);
/* Makes a secret from the hash that a server shows: "*" and 40 hex digits, or the stored form of
 * caching_sha2_password. Returns 0 or E_MALFORMED. */
[[nodiscard]] int account_secret_from_hash(struct account_secret *secret, enum auth_plugin plugin,
                                           const void *hash, size_t n);

/* Encrypts the password hashes `native` and `sha2` (the verifiers) for storage. Without the key,
 * passwords can only be guessed with `stored`, which is salted and slow. */
void account_secret_seal(struct account_secret *secret, const struct seal_key *key,
                         const uint8_t nonce[SEAL_NONCE]);
/* Decrypts the verifiers for use. If they were encrypted with another key, sets `cold`: clients
 * must then send the password itself. */
void account_secret_open(struct account_secret *secret, const struct seal_key *key);

/* Makes a secret that no password matches, for accounts that do not exist or are locked. */
void account_secret_none(struct account_secret *secret);

/* Compares with the password itself; works even if only `stored` is usable (`cold`). The time does
 * not depend on where a wrong password differs. */
bool account_secret_matches(const struct account_secret *secret, const char *password, size_t n);

/* Computes the scramble for caching_sha2_password or mysql_native_password. `out` needs SHA2_SIZE
 * or NATIVE_SIZE bytes; the size is returned. */
size_t auth_scramble(enum auth_plugin plugin, const char *password, size_t n,
                     const uint8_t salt[AUTH_SALT], uint8_t *out);

/* Checks a client's response of n bytes for a plugin. n = 0 means an empty password. A wrong length
 * does not match. */
[[nodiscard]] bool auth_verify(const struct account_secret *secret, enum auth_plugin plugin,
                               const uint8_t salt[AUTH_SALT], const uint8_t *response, size_t n);

/* Makes random bytes valid for a salt: 7 bits each, and neither NUL nor '$'. */
void auth_salt_fit(uint8_t salt[AUTH_SALT]);

/* Encrypts a password for full authentication without TLS: RSA-OAEP of (password NUL) XOR salt,
 * with the server's key in PEM form. *n is the length of the result, which is that of the key.
 * Returns 0, E_TOOBIG (the password is too long) or E_MALFORMED (there is no RSA key, or its size
 * does not fit the password or `out`). */
[[nodiscard]] int sha2_rsa_encrypt(const char *password, size_t npassword,
                                   const uint8_t salt[AUTH_SALT], const void *pem, size_t npem,
                                   uint8_t *out, size_t size, size_t *n);

/* ---- stored form of caching_sha2_password: "$A$005$" salt digest ---- */

/* Returns 0, or E_MALFORMED if the text is not such a stored form. */
[[nodiscard]] int sha2_stored_parse(const void *text, size_t n, struct sha2_stored *stored);
/* Makes the stored form of a password. n must be at most AUTH_PASSWORD_MAX. */
void sha2_stored_set(struct sha2_stored *stored, const char *password, size_t n,
                     const uint8_t salt[SHA2_STORED_SALT]);
/* True if this is the password. Takes the same time if there is no stored form. */
bool sha2_stored_matches(const struct sha2_stored *stored, const char *password, size_t n);

/* The SHA-256 scheme of crypt(3); writes only the digest. n is at most AUTH_PASSWORD_MAX, nsalt at
 * most SHA2_STORED_SALT. */
void sha256_crypt(const char *password, size_t n, const uint8_t *salt, size_t nsalt,
                  unsigned rounds, char out[SHA2_STORED_DIGEST]);

/* ---- MariaDB's ed25519 ---- */

/* The public key that a server stores for this password. Returns 0 or E_NOMEM. */
[[nodiscard]] int ed25519_public_key(const char *password, size_t n, uint8_t key[ED25519_KEY]);
/* Signs the server's nonce with the password. Returns 0 or E_NOMEM. */
[[nodiscard]] int ed25519_sign(const char *password, size_t n, const uint8_t nonce[ED25519_NONCE],
                               uint8_t out[ED25519_SIZE]);

/* ---- a server's RSA key, for passwords over unencrypted connections (auth_rsa.c) ---- */

struct auth_rsa; /* does not change after it is made, so any thread may use it */

constexpr int AUTH_RSA_BITS = 2048;
constexpr int AUTH_RSA_OUT_MAX = 1024;

/* Makes a new private key as PEM text. Takes up to a second. */
[[nodiscard]] int auth_rsa_make(struct buf *pem, struct errmsg *em);
/* Reads a private key. Returns NULL if the text is not an RSA key of 2048 to 8192 bits. */
[[nodiscard]] struct auth_rsa *auth_rsa_new(const char *pem, struct errmsg *em);
struct auth_rsa *auth_rsa_ref(struct auth_rsa *rsa); /* NULL is allowed */
void auth_rsa_free(struct auth_rsa *rsa);            /* drops one reference; NULL is allowed */
/* the public key as PEM text, which is sent to clients */
const char *auth_rsa_public(const struct auth_rsa *rsa);
/* Decrypts what sha2_rsa_encrypt has made. *nout is the length of the password without its NUL.
 * Returns 0 or E_MALFORMED. There is no message, so that the peer cannot learn why it failed. */
[[nodiscard]] int auth_rsa_decrypt(const struct auth_rsa *rsa, const uint8_t *data, size_t n,
                                   const uint8_t salt[AUTH_SALT], char out[AUTH_RSA_OUT_MAX],
                                   size_t *nout);

#endif
