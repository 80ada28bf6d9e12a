/* payload.c: returns the events of a compressed transaction (MySQL) one by one.
 *
 * Happy path: `plain` is filled piece by piece until it has a whole event.
 *
 * Failure modes: E_MALFORMED if the data cannot be decompressed, ends inside an event, or does not
 * have the size that the payload gives. */
#include "protocol/binlog/payload.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <zstd.h>

constexpr int PIECE = 128 << 10; /* bytes that are decompressed at once */

struct payload_stream {
    ZSTD_DCtx *zstd;
    ZSTD_inBuffer packed;
    bool is_compressed;
    uint64_t size, made; /* of all events: as the payload says, and so far */
    struct buf plain;
    size_t taken; /* bytes of `plain` that were returned */
};

struct payload_stream *payload_stream_new(void)
{
    ZSTD_DCtx *zstd = ZSTD_createDCtx();
    CHECK(zstd);
    return MEM_NEW(struct payload_stream, .zstd = zstd, .plain.max = EVENT_SIZE_MAX + PIECE);
}

void payload_stream_free(struct payload_stream *s)
{
    if (s) {
        ZSTD_freeDCtx(s->zstd);
        buf_free(&s->plain);
        mem_free(s);
    }
}

size_t payload_stream_memory(const struct payload_stream *s)
{
    return s ? s->plain.cap + ZSTD_sizeof_DCtx(s->zstd) : 0;
}

int payload_stream_begin(struct payload_stream *s, const struct event_payload *p, struct errmsg *em)
{
    if (p->compression != PAYLOAD_ZSTD && p->compression != PAYLOAD_PLAIN) {
        return err_set(em, E_UNSUPPORTED, "unknown compression %llu of a transaction",
                       (unsigned long long)p->compression);
    }
    ZSTD_DCtx_reset(s->zstd, ZSTD_reset_session_only);
    buf_reset(&s->plain);
    s->packed = (ZSTD_inBuffer){.src = p->data, .size = p->n};
    s->is_compressed = p->compression == PAYLOAD_ZSTD;
    s->size = s->is_compressed ? p->size : p->n;
    s->made = s->taken = 0;
    return 0;
}

/* Returns 1 if `plain` has got more bytes, 0 at the end, or an error. */
[[nodiscard]] static int unpack_piece(struct payload_stream *s, struct errmsg *em)
{
    buf_consume(&s->plain, s->taken);
    s->taken = 0;
    ZSTD_outBuffer out = {.dst = buf_reserve(&s->plain, PIECE), .size = PIECE};
    if (!out.dst) {
        return err_set(em, s->plain.err, "an event of a compressed transaction is too large");
    }
    if (s->is_compressed) {
        do {
            if (ZSTD_isError(ZSTD_decompressStream(s->zstd, &out, &s->packed))) {
                return err_set(em, E_MALFORMED, "cannot decompress a compressed transaction");
            }
        } while (!out.pos && s->packed.pos < s->packed.size);
    } else {
        struct cur rest = cur_of(s->packed.src, s->packed.size);
        cur_skip(&rest, s->made);
        out.pos = cur_left(&rest) < PIECE ? cur_left(&rest) : PIECE;
        cur_copy(&rest, out.dst, out.pos);
    }
    s->plain.len += out.pos;
    s->made += out.pos;
    if (s->made > s->size || (!out.pos && (s->made < s->size || s->plain.len))) {
        return err_set(em, E_MALFORMED, "a compressed transaction does not have the size it names");
    }
    return out.pos > 0;
}

int payload_stream_next(struct payload_stream *s, struct span *event, struct errmsg *em)
{
    int rv = 1;
    while (rv > 0) {
        struct event_header h;
        size_t there = s->plain.len - s->taken;
        if (there >= EVENT_HEADER_SIZE) {
            rv = event_peek(s->plain.data + s->taken, there, &h, em);
            if (rv) {
                return rv;
            }
            if (h.size <= there) {
                *event = (struct span){s->plain.data + s->taken, h.size};
                s->taken += h.size;
                return 1;
            }
        }
        rv = unpack_piece(s, em);
    }
    return rv;
}

/* ---- packing ---- */

/* Above MySQL's default of 3, so that the result is nearly always smaller than the original. */
constexpr int PACK_LEVEL = 6;

struct payload_packer {
    ZSTD_CCtx *zstd;
    struct buf packed;
    uint64_t size; /* bytes of the events */
};

struct payload_packer *payload_packer_new(void)
{
    ZSTD_CCtx *zstd = ZSTD_createCCtx();
    CHECK(zstd && !ZSTD_isError(ZSTD_CCtx_setParameter(zstd, ZSTD_c_compressionLevel, PACK_LEVEL)));
    return MEM_NEW(struct payload_packer, .zstd = zstd, .packed.max = EVENT_SIZE_MAX);
}

void payload_packer_free(struct payload_packer *p)
{
    if (p) {
        ZSTD_freeCCtx(p->zstd);
        buf_free(&p->packed);
        mem_free(p);
    }
}

size_t payload_packer_memory(const struct payload_packer *p)
{
    return p ? p->packed.cap + ZSTD_sizeof_CCtx(p->zstd) : 0;
}

void payload_packer_begin(struct payload_packer *p)
{
    ZSTD_CCtx_reset(p->zstd, ZSTD_reset_session_only);
    buf_reset(&p->packed);
    p->size = 0;
}

static void pack(struct payload_packer *p, struct span bytes, ZSTD_EndDirective how)
{
    ZSTD_inBuffer in = {.src = bytes.data, .size = bytes.len};
    for (bool more = true; more && !p->packed.err;) {
        ZSTD_outBuffer out = {.dst = buf_reserve(&p->packed, PIECE), .size = PIECE};
        size_t left = out.dst ? ZSTD_compressStream2(p->zstd, &out, &in, how) : 0;
        CHECK(!ZSTD_isError(left));
        p->packed.len += out.pos;
        more = how == ZSTD_e_end ? left > 0 : in.pos < in.size;
    }
}

void payload_packer_add(struct payload_packer *p, struct span event)
{
    pack(p, event, ZSTD_e_continue);
    p->size += event.len;
}

static void put_field(struct buf *head, enum payload_field field, uint64_t value)
{
    buf_lenenc(head, field);
    size_t length_at = head->len;
    buf_u8(head, 0);
    buf_lenenc(head, value);
    buf_put_u8(head, length_at, (uint8_t)(head->len - length_at - 1));
}

struct span payload_packer_end(struct payload_packer *p, struct buf *head)
{
    pack(p, (struct span){}, ZSTD_e_end);
    put_field(head, PAYLOAD_FIELD_COMPRESSION, PAYLOAD_ZSTD);
    put_field(head, PAYLOAD_FIELD_SIZE, p->size);
    put_field(head, PAYLOAD_FIELD_PACKED_SIZE, p->packed.len);
    buf_lenenc(head, PAYLOAD_FIELD_END);
    return (struct span){p->packed.data, p->packed.err ? 0 : p->packed.len};
}
