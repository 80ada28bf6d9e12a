/* made_archive.h: writes made-up files into an archive, without a cluster. File n of era 1 is
 * bin.00000n. It follows file n-1, has the GTIDs up to 0-1-10n, and the 100 seconds from
 * MADE_TIME + 100n on. Its bytes are lines of text, and the same for every size. */
#ifndef TESTS_UNIT_TOOLS_MADE_ARCHIVE_H
#define TESTS_UNIT_TOOLS_MADE_ARCHIVE_H

#include "tools/backup/archive/archive.h"

constexpr int MADE_TIME = 1700000000;

struct archive_name made_name(unsigned number);
void made_bytes(unsigned number, uint64_t size, struct buf *out);
/* The caller frees the result. It is closed, and has its checksum. */
struct archive_file made_description(unsigned number, uint64_t size);

/* Writes the segments and the index of file `number`, and `file` as its description. */
int made_put_as(struct archive *a, unsigned number, const struct archive_file *file,
                struct errmsg *em);
int made_put_file(struct archive *a, unsigned number, uint64_t size, struct errmsg *em);
int made_put_piece(struct archive *a, unsigned number, uint64_t from, uint64_t to,
                   struct errmsg *em);

#endif
