/* description.h: a struct archive_file as bytes, and as text. Programs read the bytes, which are in
 * the label of a description or of a piece. The text is the content of a description, for people
 * who have only zstd. */
#ifndef HOLDFAST_TOOLS_BACKUP_ARCHIVE_DESCRIPTION_H
#define HOLDFAST_TOOLS_BACKUP_ARCHIVE_DESCRIPTION_H

#include "tools/backup/archive/archive.h"

void description_encode(const struct archive_file *file, struct buf *out);
/* Overwrites `file`; it is empty after a failure (E_CORRUPT). */
[[nodiscard]] int description_decode(struct span bytes, struct archive_file *file,
                                     struct errmsg *em);
void description_print(const struct archive_file *file, struct buf *out);

/* A GTID set with its flavour, or NULL. The caller frees the result even if the cursor fails. */
void description_put_set(struct buf *out, const struct gtid_set *set);
struct gtid_set *description_get_set(struct cur *c);

/* Copies a GTID state without its marks (gtid_unlogged_marks), which come and go without any
 * transaction. For NULL, returns an empty set of this flavour. */
struct gtid_set *description_without_marks(const struct gtid_set *set, enum flavour flavour);

struct time_text {
    char text[24];
};

struct time_text description_time(uint32_t time); /* "2026-11-21T14:03:07Z"; "" for 0 */

#endif
