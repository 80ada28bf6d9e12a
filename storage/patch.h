/* patch.h: describes how a string of bytes differs from the one before it.
 *
 *     { copy:lenenc drop:lenenc put:lenenc bytes }*        then the rest is copied
 *
 * Each step copies `copy` bytes of the old string, leaves out the next `drop` bytes, and adds the
 * `put` bytes that follow. The format is meant for the GTID sets of successive files: usually a few
 * numbers grow, and sometimes a part appears or disappears. There is no state; any thread may use
 * the functions. */
#ifndef HOLDFAST_STORAGE_PATCH_H
#define HOLDFAST_STORAGE_PATCH_H

#include "protocol/base/buf.h"
#include "protocol/base/cursor.h"

/* Appends the patch that turns `from` into `to`. Appends nothing if they are equal. */
void patch_make(const void *from, size_t n_from, const void *to, size_t n_to, struct buf *out);

/* Applies the patch to `from` and writes the result to `out`, which is emptied first. E_CORRUPT:
 * the patch does not fit. E_TOOBIG: the result is larger than out->max. */
[[nodiscard]] int patch_apply(const void *from, size_t n, struct cur patch, struct buf *out);

/* Applies the patch in place, if it only replaces bytes by as many others. That is the usual case,
 * and its cost does not depend on the length of the string. False: nothing was changed. */
[[nodiscard]] bool patch_overwrite(void *bytes, size_t n, struct cur patch);

#endif
