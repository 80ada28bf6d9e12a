/* auth_ed25519.c: MariaDB's client_ed25519. The client signs the server's nonce with the password.
 *
 * The scheme is Ed25519 with one difference: the scalar and the prefix are the hash of the password
 * itself, which can have any length, instead of a seed of 32 bytes. OpenSSL does not accept such a
 * key. But it can multiply a point of any curve of the form y^2 = x^3 + ax + b, and this curve can
 * be written in that form (RFC 7748, and "Wei25519" in draft-ietf-lwig-curve-representations). Only
 * our client needs it, once for each login.
 *
 * Happy path: SHA512(password) gives the scalar a and the prefix. B is the base point of the curve,
 * and A = a B is the public key. r = SHA512(prefix, nonce); R = r B; k = SHA512(R, A, nonce); S = r
 * + k a. The signature is R and S. OpenSSL's multiplication takes the same time for every scalar.
 * Failure mode: E_NOMEM. */
#include "protocol/wire/auth_hash.h"

#include "protocol/base/err.h"

#include <openssl/bn.h>
#include <openssl/crypto.h>
#include <openssl/ec.h>
#include <openssl/evp.h>

#include <string.h>

/* size of an encoded number or point */
constexpr int BYTES = 32;
constexpr int DIGEST = 64; /* bytes of a SHA-512 digest */

static const char PRIME[] = "7FFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFED";
static const char ORDER[] = "1000000000000000000000000000000014DEF9DEA2F79CD65812631A5CF5D3ED";
static const char CURVE_A[] = "2AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA984914A144";
static const char CURVE_B[] = "7B425ED097B425ED097B425ED097B425ED097B425ED097B4260B5E9C7710C864";
static const char BASE_X[] = "2AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAD245A";
static const char BASE_Y[] = "5F51E65E475F794B1FE122D388B72EB36DC2B28192839E4DD6163A5D81312C14";
/* 486662 / 3, and the square root of -486664. times_base needs them to convert a point from
 * OpenSSL's form of the curve to the form of Ed25519. */
static const char SHIFT[] = "2AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAD2451";
static const char ROOT[] = "0F26EDF460A006BBD27B08DC03FC4F7EC5A1D3D14B7D1A82CC6E04AAFF457E06";

/* All numbers belong to `ctx` and are freed with it. Any failure sets `bad`. */
struct curve {
    BN_CTX *ctx;
    EC_GROUP *group;
    BIGNUM *p, *order, *shift, *root;
    bool bad;
};

static BIGNUM *curve_number(struct curve *c)
{
    BIGNUM *n = BN_CTX_get(c->ctx);
    c->bad |= n == nullptr;
    return n;
}

static BIGNUM *curve_constant(struct curve *c, const char *hex)
{
    BIGNUM *n = curve_number(c);
    c->bad |= c->bad || BN_hex2bn(&n, hex) == 0;
    return n;
}

/* Multiplies the base point by a scalar and encodes the result as Ed25519 does: as y, whose highest
 * bit is replaced by the lowest bit of x. OpenSSL returns the point as (X, Y) in its own form of
 * the curve. With u = X - SHIFT, x is ROOT u / Y, and y is (u - 1) / (u + 1). */
static void times_base(struct curve *c, const uint8_t scalar[BYTES], uint8_t out[BYTES])
{
    BIGNUM *n = curve_number(c), *u = curve_number(c), *x = curve_number(c), *y = curve_number(c);
    EC_POINT *point = EC_POINT_new(c->group);
    c->bad |= c->bad || !point || !BN_lebin2bn(scalar, BYTES, n) ||
              !EC_POINT_mul(c->group, point, n, nullptr, nullptr, c->ctx) ||
              !EC_POINT_get_affine_coordinates(c->group, point, u, y, c->ctx) ||
              !BN_mod_sub_quick(u, u, c->shift, c->p) || !BN_mod_inverse(y, y, c->p, c->ctx) ||
              !BN_mod_mul(x, u, y, c->p, c->ctx) || !BN_mod_mul(x, x, c->root, c->p, c->ctx) ||
              !BN_add(n, u, BN_value_one()) || !BN_mod_inverse(n, n, c->p, c->ctx) ||
              !BN_sub(u, u, BN_value_one()) || !BN_mod_mul(y, u, n, c->p, c->ctx) ||
              BN_bn2lebinpad(y, out, BYTES) != BYTES;
    EC_POINT_clear_free(point);
    if (!c->bad) {
        out[BYTES - 1] |= (uint8_t)(BN_is_odd(x) << 7);
    }
}

/* The SHA-512 of three byte ranges, as a number modulo the order of the curve's group. */
static BIGNUM *hash_number(struct curve *c, const void *a, size_t na, const void *b, size_t nb,
                           const void *m, size_t nm)
{
    uint8_t digest[DIGEST];
    EVP_MD_CTX *md = EVP_MD_CTX_new();
    BIGNUM *n = curve_number(c);
    c->bad |= c->bad || !md || EVP_DigestInit_ex(md, EVP_sha512(), nullptr) != 1 ||
              EVP_DigestUpdate(md, a, na) != 1 || EVP_DigestUpdate(md, b, nb) != 1 ||
              EVP_DigestUpdate(md, m, nm) != 1 || EVP_DigestFinal_ex(md, digest, nullptr) != 1 ||
              !BN_lebin2bn(digest, DIGEST, n) || BN_nnmod(n, n, c->order, c->ctx) != 1;
    EVP_MD_CTX_free(md);
    OPENSSL_cleanse(digest, sizeof(digest));
    return n;
}

static void curve_open(struct curve *c)
{
    c->p = curve_constant(c, PRIME);
    c->order = curve_constant(c, ORDER);
    c->shift = curve_constant(c, SHIFT);
    c->root = curve_constant(c, ROOT);
    BIGNUM *a = curve_constant(c, CURVE_A), *b = curve_constant(c, CURVE_B),
           *x = curve_constant(c, BASE_X), *y = curve_constant(c, BASE_Y);
    c->group = c->bad ? nullptr : EC_GROUP_new_curve_GFp(c->p, a, b, c->ctx);
    EC_POINT *base = c->group ? EC_POINT_new(c->group) : nullptr;
    c->bad = !base || !EC_POINT_set_affine_coordinates(c->group, base, x, y, c->ctx) ||
             !EC_GROUP_set_generator(c->group, base, c->order, nullptr);
    EC_POINT_free(base);
}

[[nodiscard]] static int sign_with_key(const char *password, size_t n,
                                       const uint8_t nonce[ED25519_NONCE],
                                       uint8_t out[ED25519_SIZE], uint8_t key[BYTES])
{
    struct curve c = {.ctx = BN_CTX_secure_new()};
    uint8_t secret[DIGEST], scalar[BYTES];
    memset(out, 0, ED25519_SIZE);
    if (!c.ctx) {
        return E_NOMEM;
    }
    BN_CTX_start(c.ctx);
    curve_open(&c);
    c.bad |= EVP_Digest(password, n, secret, nullptr, EVP_sha512(), nullptr) != 1;
    if (!c.bad) {
        /* The first half of the hash becomes the scalar, the second half is the prefix. */
        secret[0] &= 0xf8;
        secret[BYTES - 1] = (uint8_t)((secret[BYTES - 1] & 0x3f) | 0x40);
        times_base(&c, secret, key);
        BIGNUM *r = hash_number(&c, secret + BYTES, BYTES, nonce, ED25519_NONCE, nullptr, 0);
        c.bad |= c.bad || BN_bn2lebinpad(r, scalar, BYTES) != BYTES;
        times_base(&c, scalar, out);
        BIGNUM *k = hash_number(&c, out, BYTES, key, BYTES, nonce, ED25519_NONCE),
               *a = curve_number(&c);
        c.bad |= c.bad || !BN_lebin2bn(secret, BYTES, a) || !BN_mod_mul(k, k, a, c.order, c.ctx) ||
                 !BN_mod_add(k, k, r, c.order, c.ctx) ||
                 BN_bn2lebinpad(k, out + BYTES, BYTES) != BYTES;
    }
    EC_GROUP_free(c.group);
    BN_CTX_end(c.ctx);
    BN_CTX_free(c.ctx);
    OPENSSL_cleanse(secret, sizeof(secret));
    OPENSSL_cleanse(scalar, sizeof(scalar));
    return c.bad ? E_NOMEM : 0;
}

int ed25519_sign(const char *password, size_t n, const uint8_t nonce[ED25519_NONCE],
                 uint8_t out[ED25519_SIZE])
{
    return sign_with_key(password, n, nonce, out, (uint8_t[BYTES]){});
}

int ed25519_public_key(const char *password, size_t n, uint8_t key[ED25519_KEY])
{
    return sign_with_key(password, n, (uint8_t[ED25519_NONCE]){}, (uint8_t[ED25519_SIZE]){}, key);
}
