/* local_file.h: a binlog file in the data directory of a running node, read for the archive.
 *
 * An object is written only once, so it must never get bytes that were corrupted on this node's
 * disk. The file is therefore scanned first, and compared with the checksum that the cluster has
 * agreed on. The scan also builds the index, so the node's own index may be missing or damaged. */
#ifndef HOLDFAST_TOOLS_BACKUP_ARCHIVE_LOCAL_FILE_H
#define HOLDFAST_TOOLS_BACKUP_ARCHIVE_LOCAL_FILE_H

#include "tools/backup/archive/archive.h"

struct local_file;

[[nodiscard]] int local_file_open(const char *data_dir, const struct archive_name *name,
                                  struct local_file **out, struct errmsg *em);
void local_file_close(struct local_file *f); /* NULL is allowed */

/* Goes on up to file->size, which must have the checksum `sum`, and fills in the times and the
 * server's version. E_CANCELED: go_on(arg) has returned false. E_CORRUPT: the file is damaged.
 * After an error, close the file. */
[[nodiscard]] int local_file_scan(struct local_file *f, struct archive_file *file, uint32_t sum,
                                  bool (*go_on)(void *arg), void *arg, struct errmsg *em);

/* Reads the segment that begins at `from`, as far as it is scanned. The bytes are valid until the
 * next call. E_CORRUPT: they differ from those that the scan has seen. */
[[nodiscard]] int local_file_segment(struct local_file *f, uint64_t from, struct span *bytes,
                                     struct errmsg *em);

/* Ends the index. Call it once, when the whole file is scanned. */
[[nodiscard]] int local_file_index(struct local_file *f, struct span *index, struct errmsg *em);

#endif
