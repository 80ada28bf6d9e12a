/* object.h: the bytes of one object of an archive. It is in zstd's seekable format, with one more
 * skippable frame, the *label*. Little endian; the number after a colon is the size in bytes:
 *
 *     object   frame... label seek_table
 *     frame    a zstd frame with ARCHIVE_FRAME bytes of the content; the last one may have fewer
 *     label    0x184D2A50:4 length:4 "HFAR" version:1 key_id:str name:str body sha256:32
 *     body     count:4 (stored:4 size:4 sha256:32)... record
 *     str      length:lenenc bytes
 *
 * - The label's hash covers it from "HFAR" on. It distinguishes damage from a wrong key.
 * - name: the object's key. So an object is valid in only one place.
 * - stored, size, sha256: of each frame, its bytes in the object, those of its content, and the
 *   hash of the stored bytes.
 * - record: the description of a file (description.h), or nothing.
 * - The seek table lists the label as a frame without content. It has to agree with the label.
 *
 * With a key, each frame and the body are sealed (cipher.h); zstd then refuses the object.
 *
 * These functions work only on memory. Errors: E_CORRUPT, E_DENIED (the key), E_VERSION. */
#ifndef HOLDFAST_TOOLS_BACKUP_ARCHIVE_OBJECT_H
#define HOLDFAST_TOOLS_BACKUP_ARCHIVE_OBJECT_H

#include "tools/backup/archive/cipher.h"

constexpr int OBJECT_MAX = (1 << 30) + (1 << 27); /* bytes; an index may be this large */
/* the label and the seek table of a segment are within its last bytes */
constexpr int OBJECT_TAIL = 4096;

/* A label that has been verified. */
struct object_label {
    const struct cipher *cipher;
    const char *name;
    struct buf body;
    size_t count; /* of frames */
    struct span frames, record;
    uint64_t size; /* of the content */
};

void object_label_free(struct object_label *label);
#define LOCAL_LABEL(name) __attribute__((cleanup(object_label_free))) struct object_label name = {}

/* Fills the empty buffer `out`, and returns its error. */
[[nodiscard]] int object_make(const struct cipher *cipher, const char *name, struct span content,
                              struct span record, struct buf *out);

/* Reads the label from the last bytes of an object. It keeps `cipher` and `name`. */
[[nodiscard]] int object_read_label(const struct cipher *cipher, const char *name, struct span tail,
                                    struct object_label *label, struct errmsg *em);
/* Where a frame begins in the object; for label->count, where the label does. */
uint64_t object_offset(const struct object_label *label, size_t frame);
/* Appends the content of the frames from `first` to before `end`. `stored` are their bytes. */
[[nodiscard]] int object_read_frames(const struct object_label *label, size_t first, size_t end,
                                     struct span stored, struct buf *content, struct errmsg *em);
/* Verifies each byte of a whole object, and appends its content and its record. */
[[nodiscard]] int object_read(const struct cipher *cipher, const char *name, struct span object,
                              struct buf *content, struct buf *record, struct errmsg *em);

#endif
