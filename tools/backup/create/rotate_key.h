/* rotate_key.h: `holdfast rotate archive-key`. */
#ifndef HOLDFAST_TOOLS_BACKUP_CREATE_ROTATE_KEY_H
#define HOLDFAST_TOOLS_BACKUP_CREATE_ROTATE_KEY_H

#include "tools/common/procedure/run.h"

/* `key_file` has an earlier key; NULL: the nodes' file. `new_key_file` is created with all keys. If
 * it exists, the rotation that wrote it is finished. Fails with ERROR_no_archive if there is no
 * archive, and with ERROR_not_encrypted if it has no key. */
bool rotate_archive_key(struct run *r, const char *key_file, const char *new_key_file);
/* For `holdfast rotate all`, before its first change: fails if an encrypted archive is to get no
 * new key (NULL), or cannot get this one. */
bool rotate_key_check_wish(struct run *r, const char *new_key_file);

#endif
