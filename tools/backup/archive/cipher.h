/* cipher.h: the key of an encrypted archive, and the encryption of one frame with AES-256-GCM.
 *
 * Each object has its own two keys, derived from the archive's key and the object's name. One
 * encrypts. With the other, the nonce is computed from the bytes that are encrypted. So two members
 * make the same object from the same bytes, and a nonce never repeats for different bytes. */
#ifndef HOLDFAST_TOOLS_BACKUP_ARCHIVE_CIPHER_H
#define HOLDFAST_TOOLS_BACKUP_ARCHIVE_CIPHER_H

#include "protocol/base/err.h"
#include "tools/backup/archive/digest.h"

constexpr int CIPHER_ID_SIZE = 17; /* bytes, with the NUL */

struct cipher {
    uint8_t key[32];
    char id[CIPHER_ID_SIZE];   /* "": no encryption; the functions below then copy the bytes */
    const struct cipher *next; /* another key with which objects may be read; NULL: none */
};

/* Computes the id of cipher->key. False: the key is not random. */
[[nodiscard]] bool cipher_identify(struct cipher *cipher);
/* Appends nonce:12, the encrypted bytes, tag:16. */
void cipher_seal(const struct cipher *cipher, const char *object, struct span plain,
                 struct buf *out);
/* Appends the bytes that were sealed. False: they were changed, or belong to another object. */
[[nodiscard]] bool cipher_open(const struct cipher *cipher, const char *object, struct span sealed,
                               struct buf *out);

#endif
