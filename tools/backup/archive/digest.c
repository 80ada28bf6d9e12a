/* digest.c: computes SHA-256 digests and HMACs. */
#include "tools/backup/archive/digest.h"

#include "protocol/base/check.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <stdio.h>
#include <string.h>

struct digest digest_of(struct span bytes)
{
    struct digest digest;
    CHECK(EVP_Digest(bytes.data, bytes.len, digest.bytes, nullptr, EVP_sha256(), nullptr));
    return digest;
}

struct digest digest_join(struct digest first, struct digest second)
{
    const struct digest both[] = {first, second};
    return digest_of((struct span){(const uint8_t *)both, sizeof both});
}

struct digest digest_keyed(struct span key, struct span bytes)
{
    struct digest digest;
    CHECK(HMAC(EVP_sha256(), key.data, (int)key.len, bytes.data, bytes.len, digest.bytes, nullptr));
    return digest;
}

struct digest_text digest_text(struct digest digest)
{
    struct digest_text text;
    for (size_t i = 0; i < DIGEST_SIZE; i++) {
        snprintf(text.hex + 2 * i, 3, "%02x", digest.bytes[i]);
    }
    return text;
}

bool digest_matches(struct span bytes, const uint8_t *expected)
{
    struct digest digest = digest_of(bytes);
    return memcmp(digest.bytes, expected, DIGEST_SIZE) == 0;
}
