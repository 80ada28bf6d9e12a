/* keyring.c: reads key files, and follows the links from one key to the next. */
#include "tools/backup/archive/keyring.h"

#include "protocol/base/check.h"
#include "protocol/base/cursor.h"
#include "tools/common/client/input.h"

#include <ctype.h>
#include <errno.h>
#include <openssl/evp.h>
#include <string.h>

#define LINK_NAME "next key" /* no object has this name */

constexpr int KEY_FILE_MAX = 4 * READ_AT_ONCE + 80 * KEYRING_MAX;
constexpr int LINK_BYTES = ARCHIVE_LINK_LENGTH / 4 * 3; /* a link is their base64 */

void keyring_wipe(struct keyring *keys)
{
    explicit_bzero(keys, sizeof *keys);
}

static bool keyring_read_key(struct cur *c, struct cipher *cipher)
{
    for (size_t i = 0; i < sizeof cipher->key; i++) {
        int high = hex_digit(cur_u8(c)), low = hex_digit(cur_u8(c));
        if (high < 0 || low < 0) {
            cur_fail(c);
        }
        cipher->key[i] = (uint8_t)(high * 16 + low);
    }
    bool has_ended = cur_done(c);
    for (; isspace(cur_peek_u8(c)); has_ended = true) {
        cur_skip(c, 1);
    }
    return cur_ok(c) && has_ended && cipher_identify(cipher);
}

int keyring_load(const char *path, struct keyring *keys, struct errmsg *em)
{
    LOCAL_SECRET(text, KEY_FILE_MAX);
    LOCAL_KEYRING(lines);
    int rv = input_read_path(path, &text);
    if (rv == E_IO) {
        return err_set(em, E_INVALID, "cannot read the key file %s: %s", path, strerror(errno));
    }
    struct cur c = cur_of(text.data, rv ? 0 : text.len);
    do {
        if (lines.n == KEYRING_MAX) {
            return err_set(em, E_INVALID, "invalid key file %s: it has more than %d keys", path,
                           KEYRING_MAX);
        }
        if (!keyring_read_key(&c, &lines.all[lines.n++])) {
            return err_set(
                em, E_INVALID,
                "invalid key file %s: a key is 64 random hexadecimal digits; make one with: "
                "(umask 077; openssl rand -hex 32 >FILE)",
                path);
        }
    } while (!cur_done(&c));
    for (keys->n = 0; keys->n < lines.n; keys->n++) {
        keys->all[keys->n] = lines.all[lines.n - 1 - keys->n];
    }
    return 0;
}

void keyring_print(const struct keyring *keys, struct buf *text)
{
    for (size_t i = keys->n; i--;) {
        for (size_t k = 0; k < sizeof keys->all[i].key; k++) {
            buf_printf(text, "%02x", keys->all[i].key[k]);
        }
        buf_str(text, "\n");
    }
}

const struct cipher *keyring_find(const struct keyring *keys, const char *id)
{
    for (size_t i = 0; i < keys->n; i++) {
        if (!strcmp(keys->all[i].id, id)) {
            return &keys->all[i];
        }
    }
    return nullptr;
}

bool keyring_add(struct keyring *keys, const struct cipher *key)
{
    if (!keyring_find(keys, key->id) && keys->n < KEYRING_MAX) {
        keys->all[keys->n++] = *key;
    }
    return keyring_find(keys, key->id);
}

[[nodiscard]] static bool keyring_follow_link(struct keyring *keys, const uint8_t *link)
{
    uint8_t sealed[LINK_BYTES];
    struct cipher next = {.id = ""};
    bool is_open = false;
    if (EVP_DecodeBlock(sealed, link, ARCHIVE_LINK_LENGTH) != LINK_BYTES) {
        return false;
    }
    for (size_t i = keys->n; !is_open && i--;) {
        LOCAL_SECRET(key, LINK_BYTES);
        if (cipher_open(&keys->all[i], LINK_NAME, (struct span){sealed, LINK_BYTES}, &key)) {
            memcpy(next.key, key.data, sizeof next.key);
            is_open = cipher_identify(&next) && keyring_add(keys, &next);
        }
    }
    explicit_bzero(&next, sizeof next);
    return is_open;
}

bool keyring_follow(struct keyring *keys, const char *links)
{
    struct cur c = cur_of(links, strlen(links));
    bool has_all = true;
    while (cur_left(&c) >= ARCHIVE_LINK_LENGTH) {
        has_all &= keyring_follow_link(keys, cur_bytes(&c, ARCHIVE_LINK_LENGTH));
    }
    return has_all;
}

void keyring_make_link(const struct cipher *from, const struct cipher *to,
                       char link[ARCHIVE_LINK_LENGTH + 1])
{
    LOCAL_BUF(sealed, 2 * LINK_BYTES);
    cipher_seal(from, LINK_NAME, (struct span){to->key, sizeof to->key}, &sealed);
    CHECK(sealed.len == LINK_BYTES);
    EVP_EncodeBlock((uint8_t *)link, sealed.data, LINK_BYTES);
}
