/* seal.h: encrypts short texts that must be readable later, such as passwords. The key is derived
 * from a secret that is not stored with the texts.
 *
 * The cipher is AES-256-GCM. The caller supplies the nonce, which must be random. The functions
 * have no state, so any thread may use them. */
#ifndef HOLDFAST_PROTOCOL_WIRE_SEAL_H
#define HOLDFAST_PROTOCOL_WIRE_SEAL_H

#include "protocol/base/buf.h"
#include "protocol/base/cursor.h"

/* in bytes */
constexpr int SEAL_KEY = 32;
constexpr int SEAL_NONCE = 12;
constexpr int SEAL_TAG = 16;

struct seal_key {
    uint32_t id; /* identifies the key; 0: there is no key */
    uint8_t bytes[SEAL_KEY];
    /* During a rotation: the next or the previous key, which only decrypts. other_id 0: none. */
    uint32_t other_id;
    uint8_t other_bytes[SEAL_KEY];
    bool other_is_previous;
};

/* Stored beside an encrypted text: all that is needed to decrypt it, except the key itself. */
struct seal {
    uint32_t key; /* id of the key; 0: the text is not encrypted */
    uint8_t nonce[SEAL_NONCE], tag[SEAL_TAG];
};

/* Makes the key from a secret that nobody can guess. The secret may have other uses: nobody can
 * compute it from the key. */
void seal_key_derive(struct seal_key *key, const uint8_t secret[SEAL_KEY]);

/* Derives a word that nobody can guess without the key, and that reveals nothing about it. */
constexpr int SEAL_WORD_SIZE = 25;
void seal_derive_word(const struct seal_key *key, const char *purpose, char word[SEAL_WORD_SIZE]);

/* Is the text unencrypted, or encrypted with one of these two keys? */
static inline bool seal_can_open(const struct seal *seal, const struct seal_key *key)
{
    return !seal->key || seal->key == key->id || seal->key == key->other_id;
}

/* Returns the only key of `key` from before the rotation that is under way. */
struct seal_key seal_key_before_rotation(const struct seal_key *key);

/* Encrypts the text in place and fills in its seal. */
void seal_close(struct seal *seal, const struct seal_key *key, const uint8_t nonce[SEAL_NONCE],
                void *text, size_t n);
/* Decrypts the text in place. If the text is not encrypted, returns true and does nothing. Returns
 * false if the text cannot be used: it was encrypted with another key, or is damaged. */
[[nodiscard]] bool seal_open(struct seal *seal, const struct seal_key *key, void *text, size_t n);

void seal_put(struct buf *b, const struct seal *seal);
/* Reads the seal of an encrypted text. The cursor becomes bad if the key id is 0. */
void seal_get(struct cur *c, struct seal *seal);

#endif
