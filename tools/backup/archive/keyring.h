/* keyring.h: the current and the previous keys of an archive.
 *
 * A key file has one key in each line, the newest first. A rotation does not replace the key files
 * of nodes and hosts. Instead the cluster stores a *link*: the new key, encrypted with the key
 * before it. So the current key takes both an earlier key and an account on the running cluster. A
 * removed node has only the first, and the nodes' data directories have only the links. */
#ifndef HOLDFAST_TOOLS_BACKUP_ARCHIVE_KEYRING_H
#define HOLDFAST_TOOLS_BACKUP_ARCHIVE_KEYRING_H

#include "protocol/admin/archiving.h"
#include "tools/backup/archive/cipher.h"

constexpr int KEYRING_MAX = 4 * ARCHIVE_ROTATIONS_MAX;

struct keyring {
    struct cipher all[KEYRING_MAX]; /* the oldest first */
    size_t n;
};

void keyring_wipe(struct keyring *keys);
#define LOCAL_KEYRING(name) __attribute__((cleanup(keyring_wipe))) struct keyring name = {.n = 0}

/* Reads a key file. E_INVALID: it cannot be read, is not a list of keys, or a key is weak. */
[[nodiscard]] int keyring_load(const char *path, struct keyring *keys, struct errmsg *em);
void keyring_print(const struct keyring *keys, struct buf *text); /* the content of a key file */
const struct cipher *keyring_find(const struct keyring *keys, const char *id); /* NULL: none */
/* false: the keyring is full */
[[nodiscard]] bool keyring_add(struct keyring *keys, const struct cipher *key);

/* Adds the keys to which the links lead. Returns false if it could not follow all of them. */
[[nodiscard]] bool keyring_follow(struct keyring *keys, const char *links);
void keyring_make_link(const struct cipher *from, const struct cipher *to,
                       char link[ARCHIVE_LINK_LENGTH + 1]);

#endif
