/* auth_hash.c: computes and checks the scrambles of mysql_native_password and
 * caching_sha2_password.
 *
 *     native:  scramble = SHA1(p) XOR SHA1(salt + verifier)        verifier = SHA1(SHA1(p))
 *     sha2:    scramble = SHA256(p) XOR SHA256(verifier + salt)    verifier = SHA256(SHA256(p))
 *
 * To check a scramble, the server computes the second part from the verifier and removes it from
 * the scramble. The hash of the rest must be the verifier. */
#include "protocol/wire/auth_hash.h"

#include "protocol/base/crc.h"
#include "protocol/base/check.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>

#include <string.h>

static const char *const plugin_names[] = {"",
#define AUTH_PLUGIN_NAME(name, text) [AUTH_##name] = text,
                                           AUTH_PLUGINS(AUTH_PLUGIN_NAME)
#undef AUTH_PLUGIN_NAME
};

const char *auth_plugin_name(enum auth_plugin plugin)
{
    return plugin_names[plugin];
}

enum auth_plugin auth_plugin_of(const char *name, size_t n)
{
    int i = sizeof plugin_names / sizeof *plugin_names - 1;
    while (i > AUTH_OTHER && (strlen(plugin_names[i]) != n || memcmp(name, plugin_names[i], n))) {
        i--;
    }
    return (enum auth_plugin)i;
}

/* The differences between the two plugins that our server supports. */
struct scheme {
    size_t size; /* bytes of a hash */
    const EVP_MD *(*hash)(void);
    /* The mask is the second part of the scramble: the hash of salt and verifier. These are the
     * offsets of the salt and of the verifier (`kept`) in the text that is hashed. */
    size_t salt_at, kept_at;
};

static const struct scheme native_scheme = {NATIVE_SIZE, EVP_sha1, 0, AUTH_SALT};
static const struct scheme sha2_scheme = {SHA2_SIZE, EVP_sha256, SHA2_SIZE, 0};

static const struct scheme *scheme_of(enum auth_plugin plugin)
{
    return plugin == AUTH_NATIVE ? &native_scheme : &sha2_scheme;
}

static void scheme_hash(const struct scheme *s, const void *data, size_t n, uint8_t *out)
{
    CHECK(EVP_Digest(data, n, out, nullptr, s->hash(), nullptr) == 1);
}

/* XORs a scramble with the hash of the salt and `kept`, the password hash that the server stores.
 * The client does this to make the scramble, the server to undo it. */
static void scheme_mask(const struct scheme *s, const uint8_t *kept, const uint8_t salt[AUTH_SALT],
                        uint8_t *scramble)
{
    uint8_t joined[AUTH_SALT + SHA2_SIZE], mask[SHA2_SIZE];
    memcpy(joined + s->salt_at, salt, AUTH_SALT);
    memcpy(joined + s->kept_at, kept, s->size);
    scheme_hash(s, joined, AUTH_SALT + s->size, mask);
    for (size_t i = 0; i < s->size; i++) {
        scramble[i] ^= mask[i];
    }
    OPENSSL_cleanse(mask, sizeof(mask));
}

void account_secret_set(struct account_secret *secret, const char *password, size_t n)
{
    uint8_t once[SHA2_SIZE];
    memset(secret, 0, sizeof(*secret));
    secret->empty = n == 0;
    scheme_hash(&native_scheme, password, n, once);
    scheme_hash(&native_scheme, once, NATIVE_SIZE, secret->native);
    scheme_hash(&sha2_scheme, password, n, once);
    scheme_hash(&sha2_scheme, once, SHA2_SIZE, secret->sha2);
    OPENSSL_cleanse(once, sizeof(once));
}

void account_secret_restrict(struct account_secret *secret, enum auth_plugin plugin)
{
    if (plugin == AUTH_NATIVE) {
        memset(secret->sha2, 0, sizeof(secret->sha2));
        memset(&secret->stored, 0, sizeof(secret->stored));
        secret->native_only = true;
    } else if (plugin == AUTH_SHA2) {
        memset(secret->native, 0, sizeof(secret->native));
        secret->sha2_only = true;
    }
}

constexpr int VERIFIERS = NATIVE_SIZE + SHA2_SIZE;
static_assert(offsetof(struct account_secret, sha2) == NATIVE_SIZE,
              "both verifiers are encrypted as one text, at the struct's beginning");

void account_secret_seal(struct account_secret *secret, const struct seal_key *key,
                         const uint8_t nonce[SEAL_NONCE])
{
    if (!secret->seal.key && !secret->cold && !secret->empty) {
        seal_close(&secret->seal, key, nonce, secret, VERIFIERS);
    }
}

void account_secret_open(struct account_secret *secret, const struct seal_key *key)
{
    if (!seal_open(&secret->seal, key, secret, VERIFIERS)) {
        *secret = (struct account_secret){.cold = true, .stored = secret->stored};
    }
}

uint32_t account_secret_stamp(const struct account_secret *secret, const struct seal_key *key)
{
    struct account_secret open = *secret;
    account_secret_open(&open, key);
    uint32_t stamp = open.cold ? crc32c_of(0, open.stored.salt, sizeof open.stored.salt)
                               : crc32c_of(0, &open, VERIFIERS);
    OPENSSL_cleanse(&open, sizeof(open));
    return stamp;
}

[[nodiscard]] static int native_from_hash(struct account_secret *secret, const char *hash, size_t n)
{
    if (n != 1 + 2 * NATIVE_SIZE || hash[0] != '*') {
        return E_MALFORMED;
    }
    for (size_t i = 0; i < NATIVE_SIZE; i++) {
        int high = hex_digit((uint8_t)hash[1 + 2 * i]), low = hex_digit((uint8_t)hash[2 + 2 * i]);
        if (high < 0 || low < 0) {
            return E_MALFORMED;
        }
        secret->native[i] = (uint8_t)(high << 4 | low);
    }
    secret->native_only = true;
    return 0;
}

int account_secret_from_hash(struct account_secret *secret, enum auth_plugin plugin,
                             const void *hash, size_t n)
{
    account_secret_none(secret);
    if (plugin == AUTH_NATIVE) {
        return native_from_hash(secret, hash, n);
    }
    secret->cold = true;
    return plugin == AUTH_SHA2 ? sha2_stored_parse(hash, n, &secret->stored) : E_MALFORMED;
}

void account_secret_none(struct account_secret *secret)
{
    memset(secret, 0, sizeof(*secret)); /* no known password hashes to zeros */
}

bool account_secret_matches(const struct account_secret *secret, const char *password, size_t n)
{
    if (secret->cold) {
        return sha2_stored_matches(&secret->stored, password, n) && !secret->empty;
    }
    struct account_secret other;
    account_secret_set(&other, password, n);
    bool same = secret->native_only ? CRYPTO_memcmp(secret->native, other.native, NATIVE_SIZE) == 0
                                    : CRYPTO_memcmp(secret->sha2, other.sha2, SHA2_SIZE) == 0;
    OPENSSL_cleanse(&other, sizeof(other));
    return same && secret->empty == (n == 0);
}

size_t auth_scramble(enum auth_plugin plugin, const char *password, size_t n,
                     const uint8_t salt[AUTH_SALT], uint8_t *out)
{
    const struct scheme *s = scheme_of(plugin);
    uint8_t twice[SHA2_SIZE];
    scheme_hash(s, password, n, out);
    scheme_hash(s, out, s->size, twice);
    scheme_mask(s, twice, salt, out);
    return s->size;
}

bool auth_verify(const struct account_secret *secret, enum auth_plugin plugin,
                 const uint8_t salt[AUTH_SALT], const uint8_t *response, size_t n)
{
    if (n == 0) {
        return secret->empty;
    }
    if (secret->empty || secret->cold) {
        /* Clients never send a scramble for an empty password. With `cold`, the account lacks the
         * password hashes that are needed to check a scramble. */
        return false;
    }
    const struct scheme *s = scheme_of(plugin);
    if (!auth_plugin_served(plugin) || n != s->size) {
        return false;
    }
    const uint8_t *kept = plugin == AUTH_NATIVE ? secret->native : secret->sha2;
    uint8_t once[SHA2_SIZE], twice[SHA2_SIZE];
    memcpy(once, response, n);
    scheme_mask(s, kept, salt, once);
    scheme_hash(s, once, n, twice);
    OPENSSL_cleanse(once, sizeof(once));
    return CRYPTO_memcmp(twice, kept, n) == 0;
}

void auth_salt_fit(uint8_t salt[AUTH_SALT])
{
    for (size_t i = 0; i < AUTH_SALT; i++) {
        salt[i] &= 0x7f;
        if (salt[i] == 0 || salt[i] == '$') {
            salt[i]++;
        }
    }
}

/* ---- the stored form of caching_sha2_password ---- */

/* MySQL stores passwords for caching_sha2_password as "$A$005$", a salt of 20 bytes, and a digest
 * of 43 characters. It is the well-known SHA-256 scheme of crypt(3) ("$5$"), but with a longer salt
 * than crypt(3) accepts. 005 is the number of rounds divided by 1000, in hexadecimal; a server can
 * be set to another number. The stored form can only be compared with the password itself.
 *
 * Happy path: parse the stored form, hash the given password with its salt, and compare in constant
 * time. This takes some milliseconds. Failure modes: E_MALFORMED if the text has another form. A
 * password that is longer than MySQL allows is refused. */

constexpr int ROUNDS_UNIT = 1000;

static const char PREFIX[] = "$A$";

int sha2_stored_parse(const void *text, size_t n, struct sha2_stored *stored)
{
    struct cur c = cur_of(text, n);
    memset(stored, 0, sizeof(*stored));
    const uint8_t *prefix = cur_bytes(&c, sizeof(PREFIX) - 1);
    bool ok = prefix && memcmp(prefix, PREFIX, sizeof(PREFIX) - 1) == 0;
    unsigned thousands = 0;
    for (int i = 0; i < 3; i++) {
        int digit = hex_digit(cur_u8(&c));
        ok = ok && digit >= 0;
        thousands = thousands * 16 + (digit < 0 ? 0 : (unsigned)digit);
    }
    ok = ok && cur_u8(&c) == '$' && thousands > 0;
    cur_copy(&c, stored->salt, sizeof(stored->salt));
    cur_copy(&c, stored->digest, sizeof(stored->digest));
    if (!ok || !cur_done(&c)) {
        memset(stored, 0, sizeof(*stored));
        return E_MALFORMED;
    }
    stored->thousands = (uint16_t)thousands;
    return 0;
}

/* ---- the scheme ---- */

static void crypt_put(EVP_MD_CTX *h, const void *data, size_t n)
{
    CHECK(EVP_DigestUpdate(h, data, n) == 1);
}

/* Writes the digest of all that was put since the last call, and begins the next digest. */
static void crypt_end(EVP_MD_CTX *h, uint8_t out[SHA2_SIZE])
{
    CHECK(EVP_DigestFinal_ex(h, out, nullptr) == 1 &&
          EVP_DigestInit_ex(h, EVP_sha256(), nullptr) == 1);
}

static void fill_repeated(uint8_t *to, size_t n, const uint8_t digest[SHA2_SIZE])
{
    for (size_t i = 0; i < n; i++) {
        to[i] = digest[i % SHA2_SIZE];
    }
}

/* Computes the first digest from password and salt. */
static void crypt_first_digest(EVP_MD_CTX *h, const char *p, size_t n, const uint8_t *salt,
                               size_t nsalt, uint8_t out[SHA2_SIZE])
{
    uint8_t other[SHA2_SIZE] = {}, repeated[AUTH_PASSWORD_MAX];
    crypt_put(h, p, n);
    crypt_put(h, salt, nsalt);
    crypt_put(h, p, n);
    crypt_end(h, other);
    crypt_put(h, p, n);
    crypt_put(h, salt, nsalt);
    fill_repeated(repeated, n, other);
    crypt_put(h, repeated, n);
    for (size_t bits = n; bits; bits >>= 1) {
        if (bits & 1) {
            crypt_put(h, other, SHA2_SIZE);
        } else {
            crypt_put(h, p, n);
        }
    }
    crypt_end(h, out);
    OPENSSL_cleanse(other, sizeof(other));
    OPENSSL_cleanse(repeated, sizeof(repeated));
}

static void crypt_round(EVP_MD_CTX *h, unsigned i, const uint8_t *p, size_t n, const uint8_t *s,
                        size_t ns, uint8_t digest[SHA2_SIZE])
{
    crypt_put(h, i & 1 ? p : digest, i & 1 ? n : SHA2_SIZE);
    if (i % 3) {
        crypt_put(h, s, ns);
    }
    if (i % 7) {
        crypt_put(h, p, n);
    }
    crypt_put(h, i & 1 ? digest : p, i & 1 ? SHA2_SIZE : n);
    crypt_end(h, digest);
}

static void crypt_to_text(const uint8_t d[SHA2_SIZE], char out[SHA2_STORED_DIGEST])
{
    static const char letters[] =
        "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    size_t at = 0;
    for (size_t i = 0; i < 11; i++) {
        /* Three bytes give four letters. The scheme takes the bytes a, a + 10 and a + 20 (modulo
         * 30), where a is 0, 21, 12, 3, 24 and so on. The last two bytes give three letters. */
        size_t a = i * 21 % 30;
        uint32_t v = i < 10
                         ? (uint32_t)d[a] << 16 | (uint32_t)d[(a + 10) % 30] << 8 | d[(a + 20) % 30]
                         : (uint32_t)d[31] << 8 | d[30];
        for (size_t j = 0; j < (i < 10 ? 4u : 3u); j++, v >>= 6) {
            out[at++] = letters[v & 63];
        }
    }
    CHECK(at == SHA2_STORED_DIGEST);
}

void sha256_crypt(const char *password, size_t n, const uint8_t *salt, size_t nsalt,
                  unsigned rounds, char out[SHA2_STORED_DIGEST])
{
    uint8_t digest[SHA2_SIZE] = {};
    uint8_t of_password[SHA2_SIZE] = {};
    uint8_t of_salt[SHA2_SIZE] = {};
    uint8_t p[AUTH_PASSWORD_MAX];
    uint8_t s[SHA2_STORED_SALT];
    EVP_MD_CTX *h = EVP_MD_CTX_new();
    CHECK(n <= sizeof(p) && nsalt <= sizeof(s));
    CHECK(h && EVP_DigestInit_ex(h, EVP_sha256(), nullptr) == 1);
    crypt_first_digest(h, password, n, salt, nsalt, digest);
    for (size_t i = 0; i < n; i++) {
        crypt_put(h, password, n);
    }
    crypt_end(h, of_password);
    for (size_t i = 0; i < 16u + digest[0]; i++) {
        crypt_put(h, salt, nsalt);
    }
    crypt_end(h, of_salt);
    fill_repeated(p, n, of_password);
    fill_repeated(s, nsalt, of_salt);
    for (unsigned i = 0; i < rounds; i++) {
        crypt_round(h, i, p, n, s, nsalt, digest);
    }
    crypt_to_text(digest, out);
    EVP_MD_CTX_free(h);
    OPENSSL_cleanse(digest, sizeof(digest));
    OPENSSL_cleanse(of_password, sizeof(of_password));
    OPENSSL_cleanse(p, sizeof(p));
}

void sha2_stored_set(struct sha2_stored *stored, const char *password, size_t n,
                     const uint8_t salt[SHA2_STORED_SALT])
{
    CHECK(n <= AUTH_PASSWORD_MAX);
    stored->thousands = SHA2_STORED_THOUSANDS;
    memcpy(stored->salt, salt, SHA2_STORED_SALT);
    sha256_crypt(password, n, salt, SHA2_STORED_SALT, stored->thousands * (unsigned)ROUNDS_UNIT,
                 stored->digest);
}

bool sha2_stored_matches(const struct sha2_stored *stored, const char *password, size_t n)
{
    char digest[SHA2_STORED_DIGEST];
    /* If no hash is stored, the check must still take the usual time. Otherwise a client could
     * notice that the account does not exist. */
    unsigned thousands = stored->thousands ? stored->thousands : SHA2_STORED_THOUSANDS;
    if (n > AUTH_PASSWORD_MAX) {
        return false;
    }
    sha256_crypt(password, n, stored->salt, SHA2_STORED_SALT, thousands * (unsigned)ROUNDS_UNIT,
                 digest);
    return CRYPTO_memcmp(digest, stored->digest, sizeof(digest)) == 0 && stored->thousands != 0;
}
