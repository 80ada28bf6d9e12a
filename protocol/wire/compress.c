/* compress.c: writes and reads the frames of the compressed protocol.
 *
 * Happy path: output is cut into pieces. Each piece becomes a frame, which is stored uncompressed
 * if the piece is short or does not get smaller. The header of an incoming frame says how much
 * memory its decompressed content needs. Failure modes: E_MALFORMED if a frame does not have the
 * uncompressed length that its header specifies, or if bytes remain after its compressed data. Both
 * lengths in the header have three bytes, so a hostile frame cannot ask for more than 16 MiB. */
#include "protocol/wire/compress.h"

#include "protocol/base/check.h"
#include "protocol/base/cursor.h"
#include "protocol/base/mem.h"

#include <zlib.h>
#include <zstd.h>

#include <string.h>
#include <strings.h>

/* max bytes that we put into one frame; limits the memory for compressing them */
constexpr int PIECE = 1 << 20;
/* pieces with fewer bytes are not worth compressing (MySQL has the same limit) */
constexpr int SHORT_BELOW = 50;

struct compress {
    struct compress_choice choice;
    /* `in` and `zin` decompress incoming frames, `out` and `zout` compress outgoing ones */
    z_stream in;
    z_stream out;
    ZSTD_DCtx *zin;
    ZSTD_CCtx *zout;
};

const char *compress_name(enum compress_kind kind)
{
    static const char *const names[] = {
#define COMPRESS_KIND_TEXT(name, text) text,
        COMPRESS_KINDS(COMPRESS_KIND_TEXT)
#undef COMPRESS_KIND_TEXT
    };
    CHECK((size_t)kind < sizeof(names) / sizeof(names[0]));
    return names[kind];
}

int compress_parse(const char *text, struct compress_choice *choice)
{
    const char *colon = strchr(text, ':');
    size_t n = colon ? (size_t)(colon - text) : strlen(text);
    int level = 0;
    *choice = (struct compress_choice){.kind = COMPRESS_NONE};
    for (const char *digit = colon ? colon + 1 : ""; *digit; digit++) {
        if (*digit < '0' || *digit > '9' || level > COMPRESS_ZSTD_LEVEL_MAX) {
            return E_INVALID;
        }
        level = level * 10 + (*digit - '0');
    }
    for (int k = COMPRESS_NONE; k <= COMPRESS_ZSTD; k++) {
        const char *name = compress_name((enum compress_kind)k);
        if (strlen(name) == n && strncasecmp(text, name, n) == 0) {
            choice->kind = (enum compress_kind)k;
            choice->level = k == COMPRESS_ZSTD ? COMPRESS_ZSTD_LEVEL : 0;
            if (!colon) {
                return 0;
            }
            choice->level = level;
            return k == COMPRESS_ZSTD && level >= 1 && level <= COMPRESS_ZSTD_LEVEL_MAX ? 0
                                                                                        : E_INVALID;
        }
    }
    return text[0] ? E_INVALID : 0;
}

struct compress *compress_new(const struct compress_choice *choice)
{
    CHECK(choice->kind != COMPRESS_NONE);
    struct compress *c = MEM_NEW(struct compress, .choice = *choice);
    /* these functions only fail if there is no memory */
    if (choice->kind == COMPRESS_ZLIB) {
        CHECK(inflateInit(&c->in) == Z_OK && deflateInit(&c->out, Z_DEFAULT_COMPRESSION) == Z_OK);
    } else {
        c->zin = ZSTD_createDCtx();
        c->zout = ZSTD_createCCtx();
        CHECK(c->zin && c->zout);
    }
    return c;
}

void compress_free(struct compress *c)
{
    if (c) {
        inflateEnd(&c->in); /* zlib ignores streams that were never opened */
        deflateEnd(&c->out);
        ZSTD_freeDCtx(c->zin);
        ZSTD_freeCCtx(c->zout);
        mem_free(c);
    }
}

/* ---- out ---- */

/* Compresses a piece into at most `room` bytes. Returns the compressed size, or 0 if it does not
 * fit. */
static size_t compress_piece(struct compress *c, const uint8_t *data, size_t n, uint8_t *to,
                             size_t room)
{
    if (c->choice.kind == COMPRESS_ZSTD) {
        size_t took = ZSTD_compressCCtx(c->zout, to, room, data, n, c->choice.level);
        return ZSTD_isError(took) ? 0 : took;
    }
    CHECK(deflateReset(&c->out) == Z_OK);
    c->out.next_in = (z_const Bytef *)data;
    c->out.avail_in = (uInt)n;
    c->out.next_out = to;
    c->out.avail_out = (uInt)room;
    return deflate(&c->out, Z_FINISH) == Z_STREAM_END ? room - c->out.avail_out : 0;
}

int compress_pack(struct compress *c, const void *data, size_t n, uint8_t *seq, struct buf *out)
{
    const uint8_t *p = data;
    while (n && !out->err) {
        size_t piece = n < PIECE ? n : PIECE;
        uint8_t *to = buf_reserve(out, COMPRESS_HEAD + piece);
        if (!to) {
            break;
        }
        /* allow one byte less than the piece has, so that compression fails unless it saves
         * space */
        size_t took = piece < SHORT_BELOW
                          ? 0
                          : compress_piece(c, p, piece, to + COMPRESS_HEAD, piece - 1);
        if (!took) {
            memcpy(to + COMPRESS_HEAD, p, piece);
        }
        size_t packed = took ? took : piece;
        le_put(to, packed, 3);
        to[3] = (*seq)++;
        le_put(to + 4, took ? piece : 0, 3);
        out->len += COMPRESS_HEAD + packed;
        p += piece;
        n -= piece;
    }
    return out->err;
}

/* ---- in ---- */

/* Decompresses n bytes. They must give exactly `size` bytes. */
[[nodiscard]] static bool decompress_frame(struct compress *c, const uint8_t *data, size_t n,
                                           uint8_t *to, size_t size)
{
    if (c->choice.kind == COMPRESS_ZSTD) {
        size_t got = ZSTD_decompressDCtx(c->zin, to, size, data, n);
        return !ZSTD_isError(got) && got == size;
    }
    CHECK(inflateReset(&c->in) == Z_OK);
    c->in.next_in = (z_const Bytef *)data;
    c->in.avail_in = (uInt)n;
    c->in.next_out = to;
    c->in.avail_out = (uInt)size;
    return inflate(&c->in, Z_FINISH) == Z_STREAM_END && c->in.avail_out == 0 && c->in.avail_in == 0;
}

int compress_unpack(struct compress *c, const uint8_t *data, size_t n, size_t *used, uint8_t *seq,
                    struct buf *out, struct errmsg *em)
{
    struct cur cur = cur_of(data, n);
    uint32_t packed = cur_u24(&cur);
    uint8_t number = cur_u8(&cur);
    uint32_t plain = cur_u24(&cur);
    const uint8_t *body = cur_bytes(&cur, packed);
    if (!cur_ok(&cur)) {
        return 0;
    }
    *used = COMPRESS_HEAD + (size_t)packed;
    *seq = number;
    if (plain == 0) {
        buf_bytes(out, body, packed);
    } else {
        uint8_t *to = buf_reserve(out, plain);
        if (to && !decompress_frame(c, body, packed, to, plain)) {
            return err_set(em, E_MALFORMED,
                           "cannot decompress a %s frame of %u bytes to its stated size of %u",
                           compress_name(c->choice.kind), (unsigned)packed, (unsigned)plain);
        }
        out->len += to ? plain : 0;
    }
    return out->err ? err_set(em, out->err, "packet larger than allowed") : 1;
}
