/* seal.c: encrypts short texts that must be readable later, such as passwords. */
#include "protocol/wire/seal.h"

#include "protocol/base/check.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <stdio.h>
#include <string.h>

void seal_key_derive(struct seal_key *key, const uint8_t secret[SEAL_KEY])
{
    static const unsigned char purpose[] = "holdfast passwords at rest", naming[] = "id";
    uint8_t name[SEAL_KEY];
    *key = (struct seal_key){};
    CHECK(HMAC(EVP_sha256(), secret, SEAL_KEY, purpose, sizeof purpose, key->bytes, nullptr));
    CHECK(HMAC(EVP_sha256(), key->bytes, SEAL_KEY, naming, sizeof naming, name, nullptr));
    struct cur c = cur_of(name, sizeof name);
    key->id = cur_u32(&c) | 1; /* never 0, because the id 0 means "no key" */
}

struct seal_key seal_key_before_rotation(const struct seal_key *key)
{
    struct seal_key old = {.id = key->other_is_previous ? key->other_id : key->id};
    memcpy(old.bytes, key->other_is_previous ? key->other_bytes : key->bytes, SEAL_KEY);
    return old;
}

void seal_derive_word(const struct seal_key *key, const char *purpose, char word[SEAL_WORD_SIZE])
{
    uint8_t digest[SEAL_KEY];
    CHECK(HMAC(EVP_sha256(), key->bytes, SEAL_KEY, (const uint8_t *)purpose, strlen(purpose),
               digest, nullptr));
    for (size_t i = 0; i < SEAL_WORD_SIZE / 2; i++) {
        snprintf(word + 2 * i, 3, "%02x", digest[i]);
    }
}

void seal_close(struct seal *seal, const struct seal_key *key, const uint8_t nonce[SEAL_NONCE],
                void *text, size_t n)
{
    int len;
    CHECK(key->id);
    seal->key = key->id;
    memcpy(seal->nonce, nonce, SEAL_NONCE);
    EVP_CIPHER_CTX *ctx = EVP_CIPHER_CTX_new();
    CHECK(ctx && EVP_EncryptInit_ex(ctx, EVP_aes_256_gcm(), nullptr, key->bytes, nonce) == 1 &&
          EVP_EncryptUpdate(ctx, text, &len, text, (int)n) == 1 &&
          EVP_EncryptFinal_ex(ctx, text, &len) == 1 &&
          EVP_CIPHER_CTX_ctrl(ctx, EVP_CTRL_GCM_GET_TAG, SEAL_TAG, seal->tag) == 1);
    EVP_CIPHER_CTX_free(ctx);
}

bool seal_open(struct seal *seal, const struct seal_key *key, void *text, size_t n)
{
    int len;
    if (!seal->key || !seal_can_open(seal, key)) {
        return !seal->key;
    }
    EVP_CIPHER_CTX *ctx = EVP_CIPHER_CTX_new();
    CHECK(ctx &&
          EVP_DecryptInit_ex(ctx, EVP_aes_256_gcm(), nullptr,
                             seal->key == key->id ? key->bytes : key->other_bytes,
                             seal->nonce) == 1 &&
          EVP_DecryptUpdate(ctx, text, &len, text, (int)n) == 1 &&
          EVP_CIPHER_CTX_ctrl(ctx, EVP_CTRL_GCM_SET_TAG, SEAL_TAG, seal->tag) == 1);
    bool whole = EVP_DecryptFinal_ex(ctx, text, &len) == 1;
    EVP_CIPHER_CTX_free(ctx);
    *seal = (struct seal){};
    return whole;
}

void seal_put(struct buf *b, const struct seal *seal)
{
    buf_u32(b, seal->key);
    buf_bytes(b, seal->nonce, SEAL_NONCE);
    buf_bytes(b, seal->tag, SEAL_TAG);
}

void seal_get(struct cur *c, struct seal *seal)
{
    seal->key = cur_u32(c);
    cur_copy(c, seal->nonce, SEAL_NONCE);
    cur_copy(c, seal->tag, SEAL_TAG);
    if (!seal->key) {
        cur_fail(c);
    }
}
