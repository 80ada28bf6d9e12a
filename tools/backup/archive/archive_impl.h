/* archive_impl.h: a struct archive, and its objects, for the files of this folder. */
#ifndef HOLDFAST_TOOLS_BACKUP_ARCHIVE_ARCHIVE_IMPL_H
#define HOLDFAST_TOOLS_BACKUP_ARCHIVE_ARCHIVE_IMPL_H

#include "tools/backup/archive/keyring.h"
#include "tools/backup/archive/layout.h"
#include "tools/backup/archive/object.h"

struct archive {
    struct remote *remote;
    char *cluster;
    struct cipher cipher; /* writes; it leads to all of `keys` */
    struct keyring keys;
    struct buf stored; /* the object that was last read or written; its memory is reused */
};

#define LOCAL_ARCHIVE_FILE(name) \
    __attribute__((cleanup(archive_file_free))) struct archive_file name = {}

/* The two steps of archive_open. The first reads files, but sends nothing to the storage. The
 * second does nothing if the cluster was named. */
[[nodiscard]] int archive_prepare(const struct archive_access *access, const char *cluster,
                                  struct archive **out, struct errmsg *em);
[[nodiscard]] int archive_find_cluster(struct archive *a, struct errmsg *em);

struct object_request {
    const char *key;
    uint64_t size;     /* of the content, as its name says; 0: any */
    size_t first, end; /* the frames that are wanted; end 0: the whole object */
    struct buf *content, *record;
    uint32_t seen;      /* CRC of the bytes that an attempt has got */
    bool has_bad_bytes; /* its error is about those bytes, and does not name the object yet */
};

/* Every read of an object ends here. */
[[nodiscard]] int archive_read_object(struct archive *a, struct object_request q,
                                      struct errmsg *em);
[[nodiscard]] int downloader_read_object(struct remote *r, struct object_request q,
                                         struct errmsg *em); /* downloader.c */

/* Reads and verifies a whole object, and appends its content. `file` gets the description that a
 * piece or a description has. Both may be NULL. */
[[nodiscard]] int archive_get_object(struct archive *a, const struct layout_object *object,
                                     struct buf *content, struct archive_file *file,
                                     struct errmsg *em);

/* The same for any key. `size` is that of the content; 0: any. */
[[nodiscard]] int archive_get_key(struct archive *a, const char *key, uint64_t size,
                                  struct buf *content, struct buf *record, struct errmsg *em);
/* Writes any object. It is read back only if it exists already. `stored` may be NULL. */
[[nodiscard]] int archive_put_key(struct archive *a, const char *key, struct span content,
                                  struct span record, uint64_t *stored, struct errmsg *em);

/* Does this error of archive_get_object concern the object, rather than the way to the storage? */
static inline bool archive_is_bad_object(int error)
{
    return error == E_NOTFOUND || error == E_CORRUPT || error == E_DENIED || error == E_VERSION;
}

/* ---- archive_list.c ---- */

struct object_list {
    size_t n, room;
    /* sorted by file, then by `from` */
    struct layout_object *items __attribute__((counted_by(room)));
};

void object_list_free(struct object_list *list);
#define LOCAL_OBJECTS(name) __attribute__((cleanup(object_list_free))) struct object_list name = {}

/* Adds the objects of layout_folder(kind, name) to the list. */
[[nodiscard]] int archive_list_objects(struct archive *a, enum layout_kind kind,
                                       const struct archive_name *name, struct object_list *list,
                                       struct errmsg *em);
/* Adds the pieces, the segments and the index of one file. */
[[nodiscard]] int archive_list_parts(struct archive *a, const struct archive_name *name,
                                     struct object_list *list, struct errmsg *em);
/* The piece that reaches furthest into a file whose parts these are, with no hole before it. */
const struct layout_object *archive_last_piece(const struct object_list *parts);

#endif
