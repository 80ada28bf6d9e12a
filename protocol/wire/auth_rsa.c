/* auth_rsa.c: the server's RSA key. Clients of caching_sha2_password encrypt their password with it
 * on unencrypted connections.
 *
 * Happy path: the key is generated once, the daemon stores it as a PEM file and reads it at every
 * start. A session sends the public key to the client and decrypts the answer. Failure modes: a
 * text without a suitable key is E_MALFORMED with the reason. Data that cannot be decrypted is
 * E_MALFORMED without a reason, so that a peer cannot learn anything from it. */
#include "protocol/wire/auth_hash.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/wire/tls_impl.h"

#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/rsa.h>

#include <limits.h>
#include <stdatomic.h>
#include <string.h>

/* RSA_SECRET_MAX: max bytes of a password to encrypt; more than common RSA keys can take */
constexpr int BITS_MAX = 8192;
constexpr int PEM_TEXT_MAX = 65536;
constexpr int RSA_SECRET_MAX = 1024;

struct auth_rsa {
    EVP_PKEY *key;
    char *public_pem;
    atomic_uint refs;
};

int auth_rsa_make(struct buf *pem, struct errmsg *em)
{
    ERR_clear_error();
    EVP_PKEY *key = EVP_RSA_gen(AUTH_RSA_BITS);
    BIO *bio = key ? BIO_new(BIO_s_secmem()) : nullptr;
    bool ok = bio_drain(
        bio, bio && PEM_write_bio_PrivateKey(bio, key, nullptr, nullptr, 0, nullptr, nullptr) == 1,
        pem);
    EVP_PKEY_free(key);
    ERR_clear_error();
    return ok ? 0 : err_set(em, E_TLS, "cannot generate an RSA key");
}

static char *public_text(EVP_PKEY *key)
{
    LOCAL_BUF(b, PEM_TEXT_MAX);
    BIO *bio = BIO_new(BIO_s_mem());
    return bio_drain(bio, bio && PEM_write_bio_PUBKEY(bio, key) == 1, &b) ? mem_str(buf_cstr(&b))
                                                                          : nullptr;
}

struct auth_rsa *auth_rsa_new(const char *pem, struct errmsg *em)
{
    size_t n = strlen(pem);
    ERR_clear_error();
    BIO *bio = n && n < INT_MAX ? BIO_new_mem_buf(pem, (int)n) : nullptr;
    EVP_PKEY *key = bio ? PEM_read_bio_PrivateKey(bio, nullptr, bio_no_passphrase, nullptr)
                        : nullptr;
    bool fits = key && EVP_PKEY_base_id(key) == EVP_PKEY_RSA &&
                EVP_PKEY_bits(key) >= AUTH_RSA_BITS && EVP_PKEY_bits(key) <= BITS_MAX;
    char *text = fits ? public_text(key) : nullptr;
    BIO_free(bio);
    ERR_clear_error();
    if (!text) {
        EVP_PKEY_free(key);
        err_set(em, E_MALFORMED, "not a private RSA key of %d to %d bits", AUTH_RSA_BITS, BITS_MAX);
        return nullptr;
    }
    return MEM_NEW(struct auth_rsa, .key = key, .public_pem = text, .refs = 1);
}

struct auth_rsa *auth_rsa_ref(struct auth_rsa *rsa)
{
    if (rsa) {
        atomic_fetch_add(&rsa->refs, 1);
    }
    return rsa;
}

void auth_rsa_free(struct auth_rsa *rsa)
{
    if (rsa && atomic_fetch_sub(&rsa->refs, 1) == 1) {
        EVP_PKEY_free(rsa->key);
        mem_free(rsa->public_pem);
        mem_free(rsa);
    }
}

const char *auth_rsa_public(const struct auth_rsa *rsa)
{
    return rsa->public_pem;
}

int auth_rsa_decrypt(const struct auth_rsa *rsa, const uint8_t *data, size_t n,
                     const uint8_t salt[AUTH_SALT], char out[AUTH_RSA_OUT_MAX], size_t *nout)
{
    ERR_clear_error();
    EVP_PKEY_CTX *ctx = EVP_PKEY_CTX_new(rsa->key, nullptr);
    size_t got = AUTH_RSA_OUT_MAX;
    bool ok = ctx && n == (size_t)EVP_PKEY_size(rsa->key) && EVP_PKEY_decrypt_init(ctx) == 1 &&
              EVP_PKEY_CTX_set_rsa_padding(ctx, RSA_PKCS1_OAEP_PADDING) == 1 &&
              EVP_PKEY_decrypt(ctx, (uint8_t *)out, &got, data, n) == 1 && got > 0;
    for (size_t i = 0; ok && i < got; i++) {
        out[i] = (char)(out[i] ^ salt[i % AUTH_SALT]);
    }
    ok = ok && out[got - 1] == 0;
    *nout = ok ? got - 1 : 0;
    EVP_PKEY_CTX_free(ctx);
    ERR_clear_error();
    return ok ? 0 : E_MALFORMED;
}

/* ---- the client's side: encrypting with the server's key ---- */

static EVP_PKEY *read_public_key(const void *pem, size_t n)
{
    BIO *bio = n && n < PEM_TEXT_MAX ? BIO_new_mem_buf(pem, (int)n) : nullptr;
    EVP_PKEY *key = bio ? PEM_read_bio_PUBKEY(bio, nullptr, bio_no_passphrase, nullptr) : nullptr;
    BIO_free(bio);
    return key;
}

int sha2_rsa_encrypt(const char *password, size_t npassword, const uint8_t salt[AUTH_SALT],
                     const void *pem, size_t npem, uint8_t *out, size_t size, size_t *n)
{
    if (npassword >= RSA_SECRET_MAX) {
        return E_TOOBIG;
    }
    ERR_clear_error();
    EVP_PKEY *key = read_public_key(pem, npem);
    EVP_PKEY_CTX *ctx = key && EVP_PKEY_base_id(key) == EVP_PKEY_RSA
                            ? EVP_PKEY_CTX_new(key, nullptr)
                            : nullptr;
    uint8_t secret[RSA_SECRET_MAX];
    if (npassword) {
        memcpy(secret, password, npassword);
    }
    secret[npassword] = 0;
    for (size_t i = 0; i <= npassword; i++) {
        secret[i] ^= salt[i % AUTH_SALT];
    }
    *n = size;
    bool ok = ctx && EVP_PKEY_encrypt_init(ctx) == 1 &&
              EVP_PKEY_CTX_set_rsa_padding(ctx, RSA_PKCS1_OAEP_PADDING) == 1 &&
              (size_t)EVP_PKEY_size(key) <= size &&
              EVP_PKEY_encrypt(ctx, out, n, secret, npassword + 1) == 1;
    OPENSSL_cleanse(secret, sizeof(secret));
    EVP_PKEY_CTX_free(ctx);
    EVP_PKEY_free(key);
    ERR_clear_error();
    return ok ? 0 : E_MALFORMED;
}
