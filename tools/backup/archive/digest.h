/* digest.h: SHA-256, and HMAC with it. */
#ifndef HOLDFAST_TOOLS_BACKUP_ARCHIVE_DIGEST_H
#define HOLDFAST_TOOLS_BACKUP_ARCHIVE_DIGEST_H

#include "protocol/base/buf.h"

constexpr int DIGEST_SIZE = 32;

struct digest {
    uint8_t bytes[DIGEST_SIZE];
};

struct digest_text {
    char hex[2 * DIGEST_SIZE + 1];
};

struct digest digest_of(struct span bytes);
struct digest digest_join(struct digest first, struct digest second); /* the digest of both */
struct digest digest_keyed(struct span key, struct span bytes);
struct digest_text digest_text(struct digest digest);
/* Is `expected`, which has DIGEST_SIZE bytes, the digest of `bytes`? */
bool digest_matches(struct span bytes, const uint8_t *expected);

#endif
