/* cipher.c: handles the key of an archive, and encrypts frames with AES-256-GCM. */
#include "tools/backup/archive/cipher.h"

#include "protocol/base/check.h"
#include "protocol/base/cursor.h"
#include "protocol/base/mem.h"

#include <limits.h>
#include <openssl/evp.h>
#include <string.h>

constexpr int NONCE_SIZE = 12;
constexpr int TAG_SIZE = 16;
/* of the 32 bytes of a key; a random one has about 30 different ones */
constexpr int DIFFERENT_MIN = 16;

static struct digest cipher_derive(const struct cipher *cipher, const char *purpose,
                                   const char *object)
{
    LOCAL_STR(text) = mem_printf("holdfast %s %s", purpose, object);
    return digest_keyed((struct span){cipher->key, sizeof cipher->key},
                        (struct span){(const uint8_t *)text, strlen(text)});
}

/* Finds keys that somebody has typed: they repeat a pattern, or count. */
static bool cipher_is_weak(const struct cipher *cipher)
{
    bool has_byte[256] = {}, has_step[256] = {};
    unsigned bytes = 0, steps = 0;
    for (size_t i = 0; i < sizeof cipher->key; i++) {
        uint8_t byte = cipher->key[i], step = (uint8_t)(byte - (i ? cipher->key[i - 1] : 0));
        bytes += !has_byte[byte];
        steps += !has_step[step];
        has_byte[byte] = has_step[step] = true;
    }
    return bytes < DIFFERENT_MIN || steps < DIFFERENT_MIN;
}

bool cipher_identify(struct cipher *cipher)
{
    struct digest_text id = digest_text(cipher_derive(cipher, "id", ""));
    text_copy(cipher->id, sizeof cipher->id, id.hex, sizeof cipher->id - 1, true);
    return !cipher_is_weak(cipher);
}

/* Writes `tag` when it encrypts, and checks it when it decrypts. */
[[nodiscard]] static bool cipher_run(const struct cipher *cipher, const char *object, bool encrypts,
                                     const uint8_t *nonce, struct span from, uint8_t *to,
                                     uint8_t *tag)
{
    struct digest key = cipher_derive(cipher, "key", object);
    EVP_CIPHER_CTX *ctx = EVP_CIPHER_CTX_new();
    int n = 0;
    bool ok = ctx && from.len <= INT_MAX &&
              EVP_CipherInit_ex(ctx, EVP_aes_256_gcm(), nullptr, key.bytes, nonce, encrypts) &&
              EVP_CipherUpdate(ctx, to, &n, from.data, (int)from.len) &&
              (encrypts || EVP_CIPHER_CTX_ctrl(ctx, EVP_CTRL_GCM_SET_TAG, TAG_SIZE, tag)) &&
              EVP_CipherFinal_ex(ctx, to + n, &n) &&
              (!encrypts || EVP_CIPHER_CTX_ctrl(ctx, EVP_CTRL_GCM_GET_TAG, TAG_SIZE, tag));
    EVP_CIPHER_CTX_free(ctx);
    explicit_bzero(&key, sizeof key);
    return ok;
}

void cipher_seal(const struct cipher *cipher, const char *object, struct span plain,
                 struct buf *out)
{
    if (!cipher->id[0]) {
        buf_bytes(out, plain.data, plain.len);
        return;
    }
    struct digest key = cipher_derive(cipher, "nonce", object);
    struct digest nonce = digest_keyed((struct span){key.bytes, DIGEST_SIZE}, plain);
    buf_bytes(out, nonce.bytes, NONCE_SIZE);
    uint8_t *to = buf_extend(out, plain.len + TAG_SIZE);
    CHECK(!to || cipher_run(cipher, object, true, nonce.bytes, plain, to, to + plain.len));
}

bool cipher_open(const struct cipher *cipher, const char *object, struct span sealed,
                 struct buf *out)
{
    if (!cipher->id[0]) {
        buf_bytes(out, sealed.data, sealed.len);
        return !out->err;
    }
    uint8_t tag[TAG_SIZE];
    struct cur c = cur_of(sealed.data, sealed.len);
    const uint8_t *nonce = cur_bytes(&c, NONCE_SIZE);
    size_t n = cur_left(&c) > TAG_SIZE ? cur_left(&c) - TAG_SIZE : 0;
    struct span encrypted = {cur_bytes(&c, n), n};
    cur_copy(&c, tag, sizeof tag);
    uint8_t *to = cur_done(&c) && n ? buf_extend(out, n) : nullptr;
    return to && cipher_run(cipher, object, false, nonce, encrypted, to, tag);
}
