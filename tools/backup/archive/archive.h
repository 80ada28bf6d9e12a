/* archive.h: the binlog files of one cluster in an archive. See also docs/archive-format.md.
 *
 * A file is stored in *segments* of ARCHIVE_SEGMENT bytes; only the last one is shorter. A segment
 * is written as soon as the file has grown beyond it. The bytes after the last segment of a file
 * that is still open are in *pieces*. A piece lies within one segment, ends with a transaction, and
 * describes its file up to there. Pieces may overlap. A closed file has all its segments, its index
 * and, written last, its *description*.
 *
 * Each object can be verified independently, and its name says which bytes it has. So two members
 * may write the same object at the same time. Whatever is read has been verified.
 *
 * The calls block. One thread at a time uses a struct archive. Errors, besides those of remote.h:
 * E_CORRUPT (an object is damaged, or is not what its name says), E_DENIED (the key is missing or
 * wrong, or the storage refuses), E_VERSION. */
#ifndef HOLDFAST_TOOLS_BACKUP_ARCHIVE_ARCHIVE_H
#define HOLDFAST_TOOLS_BACKUP_ARCHIVE_ARCHIVE_H

#include "protocol/binlog/gtid.h"
#include "tools/backup/archive/remote.h"

#include <string.h>

/* bytes of binlog that are compressed and verified together */
constexpr int ARCHIVE_FRAME = 1 << 20;
constexpr int ARCHIVE_SEGMENT = 8 * ARCHIVE_FRAME;
constexpr int ARCHIVE_NAME_SIZE = 256;
/* A time that is more seconds ahead is not from a wrong clock, but from SET TIMESTAMP. */
constexpr int ARCHIVE_FUTURE_S = 86400;

struct archive_name {
    uint64_t era; /* 0: no file */
    char file[ARCHIVE_NAME_SIZE];
};

static inline bool archive_same_name(const struct archive_name *a, const struct archive_name *b)
{
    return a->era == b->era && strcmp(a->file, b->file) == 0;
}

/* A closed file, or an open one up to the end of a piece. */
struct archive_file {
    struct archive_name name;
    /* The file before it in the cluster's log, whether or not the archive has that one. This is how
     * a gap is found. Era 0: the archive, or a new history after a source reset, begins here. */
    struct archive_name previous;
    bool is_closed;
    uint64_t size; /* bytes */
    uint32_t sum;  /* CRC32C of a closed file; 0: unknown */
    /* the earliest and the latest time of its transactions, in seconds since 1970; 0: it has none
     */
    uint32_t first_time, last_time;
    /* The GTIDs that the cluster held before the file and at `size`, exactly as in its list of
     * files (storage/filelist.h). NULL: none. */
    struct gtid_set *before, *after;
    /* the server that wrote it */
    enum flavour flavour;
    uint32_t server_id;
    char server_uuid[UUID_TEXT_SIZE], server_version[64];
};

void archive_file_free(struct archive_file *file); /* frees the sets, and empties the struct */

struct archive;

/* `cluster` is the folder of the cluster below the URL; then nothing is sent. NULL: the only one
 * there; if there are several, the error names them. */
[[nodiscard]] int archive_open(const struct archive_access *access, const char *cluster,
                               struct archive **out, struct errmsg *em);
/* Opens the same archive for another thread. It has the key, the rate limit and the count of moved
 * bytes of `a`, which may be in use meanwhile. Close it before `a`. */
[[nodiscard]] int archive_open_beside(const struct archive *a, const struct archive_access *access,
                                      struct archive **out, struct errmsg *em);
void archive_close(struct archive *a); /* NULL is allowed */
const char *archive_cluster(const struct archive *a);
struct remote *archive_remote(struct archive *a);
/* A short text that identifies the current key and does not reveal it; "": there is no encryption.
 */
const char *archive_key_id(const struct archive *a);

/* ---- writing ---- */

/* Prepares the storage for a new archive (remote_create). Call it only when an operator sets the
 * archive up. */
[[nodiscard]] int archive_create(struct archive *a, struct errmsg *em);

/* All of these succeed if the object exists already with the same content, and fail with
 * E_CONTRADICTION if it has another. All but archive_put_piece read the object back. */

/* `from` is a multiple of ARCHIVE_SEGMENT. */
[[nodiscard]] int archive_put_segment(struct archive *a, const struct archive_name *name,
                                      uint64_t from, struct span bytes, struct errmsg *em);
/* `bytes` are the last ones before file->size. */
[[nodiscard]] int archive_put_piece(struct archive *a, const struct archive_file *file,
                                    struct span bytes, struct errmsg *em);
/* `index`: see storage/index.h. */
[[nodiscard]] int archive_put_index(struct archive *a, const struct archive_name *name,
                                    struct span index, struct errmsg *em);
/* Completes a file whose segments and index are written. */
[[nodiscard]] int archive_put_closed(struct archive *a, const struct archive_file *file,
                                     struct errmsg *em);

struct archive_piece {
    struct archive_name name;
    uint64_t from, to;
};

[[nodiscard]] int archive_get_piece(struct archive *a, const struct archive_piece *piece,
                                    struct buf *bytes, struct errmsg *em);
[[nodiscard]] int archive_delete_piece(struct archive *a, const struct archive_piece *piece,
                                       struct errmsg *em);
/* Marks the file as expired, and deletes its segments, its index, its description and the mark. An
 * interrupted call can be repeated. It lists only if there is no description. Pieces stay. */
[[nodiscard]] int archive_delete_file(struct archive *a, const struct archive_name *name,
                                      struct errmsg *em);

/* Small objects that are not part of the binlog. They are encrypted like all others. */
[[nodiscard]] int archive_put_note(struct archive *a, const char *name, struct span text,
                                   struct errmsg *em);
[[nodiscard]] int archive_get_note(struct archive *a, const char *name, struct buf *text,
                                   struct errmsg *em);
[[nodiscard]] int archive_delete_note(struct archive *a, const char *name, struct errmsg *em);

/* ---- reading, without a listing ---- */

/* E_NOTFOUND: the archive has no such closed file. */
[[nodiscard]] int archive_get_closed(struct archive *a, const struct archive_name *name,
                                     struct archive_file *file, struct errmsg *em);
[[nodiscard]] int archive_get_index(struct archive *a, const struct archive_name *name,
                                    struct buf *index, struct errmsg *em);
/* Appends bytes of a closed file of `size` bytes to `out`. They are whole frames of one segment;
 * the last frame of the file may be short. Only those frames are downloaded. */
[[nodiscard]] int archive_get_frames(struct archive *a, const struct archive_name *name,
                                     uint64_t size, uint64_t from, size_t n, struct buf *out,
                                     struct errmsg *em);

/* ---- reading, with listings ---- */

/* The caller frees the arrays with mem_free. Both are in the order of the log. */
[[nodiscard]] int archive_list_pieces(struct archive *a, struct archive_piece **pieces, size_t *n,
                                      struct errmsg *em);
/* The closed files, and those that have only pieces; but none that is marked as expired. */
[[nodiscard]] int archive_list_names(struct archive *a, struct archive_name **names, size_t *n,
                                     struct errmsg *em);
/* Describes a file: the closed one, or else as much of it as the archive has without a hole.
 * E_NOTFOUND: that is nothing. */
[[nodiscard]] int archive_describe(struct archive *a, const struct archive_name *name,
                                   struct archive_file *file, struct errmsg *em);
/* After this error of archive_describe, may the caller decide the order of the files, or where a
 * history begins, without that file? In an encrypted archive a damaged object may be a forgery that
 * was added to influence this decision. */
bool archive_may_skip(const struct archive *a, int error);
/* Gives take() the first file->size bytes of a described file, in order. A running cluster may
 * replace its pieces meanwhile. An error of take() ends the call. */
[[nodiscard]] int archive_read(struct archive *a, const struct archive_file *file,
                               int (*take)(void *arg, struct span bytes, struct errmsg *em),
                               void *arg, struct errmsg *em);

#endif
