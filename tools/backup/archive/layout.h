/* layout.h: the keys of the objects in an archive. docs/archive-format.md lists them.
 *
 *     CLUSTER/files/ERA/FILE.zst              description
 *     CLUSTER/files/ERA/FILE.expired          the file is being deleted
 *     CLUSTER/segments/ERA/FILE/FROM-TO.zst
 *     CLUSTER/segments/ERA/FILE/index
 *     CLUSTER/pieces/ERA/FILE/FROM-TO.zst
 *     CLUSTER/notes/NAME.zst
 *
 * FILE is the number at the end of the file's name, a dash, and the name. All numbers are padded
 * with zeros, so the keys sort in the order of the log. In a name, a special character is written
 * as "_XX", where XX is its hexadecimal code. */
#ifndef HOLDFAST_TOOLS_BACKUP_ARCHIVE_LAYOUT_H
#define HOLDFAST_TOOLS_BACKUP_ARCHIVE_LAYOUT_H

#include "tools/backup/archive/archive.h"

#define LAYOUT_SIZE_MAX UINT64_C(9999999999999) /* bytes of a file; FROM and TO have 13 digits */

enum layout_kind {
    LAYOUT_DESCRIPTION,
    LAYOUT_EXPIRED,
    LAYOUT_SEGMENT,
    LAYOUT_INDEX,
    LAYOUT_PIECE,
    LAYOUT_KINDS
};

/* An object that belongs to a binlog file. Only segments and pieces have a range. */
struct layout_object {
    enum layout_kind kind;
    struct archive_name name;
    uint64_t from, to;
};

/* The caller frees these three with mem_free. */
char *layout_key(const char *cluster, const struct layout_object *object);
/* The folder that has all objects of this kind; with `name`, the segments or pieces of one file. */
char *layout_folder(const char *cluster, enum layout_kind kind, const struct archive_name *name);
char *layout_note_key(const char *cluster, const char *note);

/* False: layout_key makes no such key. */
[[nodiscard]] bool layout_parse(const char *cluster, const char *key, struct layout_object *object);

bool layout_cluster_ok(const char *cluster);
bool layout_name_ok(const char *file); /* Is it safe as the name of a file in a directory? */
int layout_compare_names(const struct archive_name *a, const struct archive_name *b);
/* The segment that has the byte at `offset`, in a file of `size` bytes. */
struct layout_object layout_segment(const struct archive_name *name, uint64_t size,
                                    uint64_t offset);

#endif
