/* compress.h: the frames of MySQL's compressed protocol, with zlib (CLIENT_COMPRESS) or zstd.
 *
 * A frame begins with 7 bytes: the length of the content (3), the frame's number (1), and the
 * length of the uncompressed content (3). If the second length is 0, the content is not compressed.
 * The boundaries of packets and frames are independent of each other. A frame has at most 16 MiB,
 * compressed and uncompressed.
 *
 * The wire owns the struct, uses it on one thread at a time, and frees it with compress_free. */
#ifndef HOLDFAST_PROTOCOL_WIRE_COMPRESS_H
#define HOLDFAST_PROTOCOL_WIRE_COMPRESS_H

#include "protocol/base/buf.h"
#include "protocol/base/err.h"

#define COMPRESS_KINDS(X) \
    X(NONE, "none") \
    X(ZLIB, "zlib") \
    X(ZSTD, "zstd")

enum compress_kind {
#define COMPRESS_KIND_ENUM(name, text) COMPRESS_##name,
    COMPRESS_KINDS(COMPRESS_KIND_ENUM)
#undef COMPRESS_KIND_ENUM
};

constexpr int COMPRESS_HEAD = 7;             /* bytes of a frame's header */
constexpr int COMPRESS_FRAME_MAX = 0xffffff; /* max bytes of a frame's content */
constexpr int COMPRESS_ZSTD_LEVEL = 3;       /* compression level of zstd if none is given */
constexpr int COMPRESS_ZSTD_LEVEL_MAX = 22;

struct compress_choice {
    enum compress_kind kind;
    int level; /* 1 to 22; only for zstd */
};

const char *compress_name(enum compress_kind kind);
/* Parses "", "none", "zlib", "zstd" or "zstd:LEVEL", in upper or lower case. Returns 0, or
 * E_INVALID for any other text. */
[[nodiscard]] int compress_parse(const char *text, struct compress_choice *choice);

struct compress;

/* choice->kind must not be COMPRESS_NONE. */
struct compress *compress_new(const struct compress_choice *choice);
void compress_free(struct compress *c); /* NULL is allowed */

/* Appends n bytes to `out` as frames. Their numbers begin with *seq. Returns 0 or the error of
 * `out`. */
int compress_pack(struct compress *c, const void *data, size_t n, uint8_t *seq, struct buf *out);

/* Reads the first frame in n bytes. Returns 1 if it was complete: its content was appended to
 * `out`, *used is the size of the frame and *seq its number. Returns 0 if the frame is incomplete.
 * E_MALFORMED: the content is damaged. E_TOOBIG, E_NOMEM: it does not fit into `out`. */
[[nodiscard]] int compress_unpack(struct compress *c, const uint8_t *data, size_t n, size_t *used,
                                  uint8_t *seq, struct buf *out, struct errmsg *em);

#endif
