/* scratch_dir.h: a temporary directory, for fuzz targets whose parsers open files themselves. */
#ifndef TESTS_FUZZ_SCRATCH_DIR_H
#define TESTS_FUZZ_SCRATCH_DIR_H

#include <stddef.h>
#include <stdint.h>

/* Splits the input at form feeds, and writes one piece to each of the files in `names`, which ends
 * with NULL. Returns the directory, which is removed when the process exits.
 *
 * The input must not name files elsewhere, such as /dev/zero. So each slash is replaced by the
 * path of the directory and a slash. */
const char *scratch_dir_fill(const char *const *names, const uint8_t *data, size_t size);

#endif
