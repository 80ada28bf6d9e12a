/* object.c: encodes and decodes one object of an archive. */
#include "tools/backup/archive/object.h"

#include "protocol/base/check.h"
#include "protocol/base/cursor.h"
#include "tools/backup/archive/archive.h"

#include <string.h>
#include <zstd.h>

#define LABEL_MAGIC 0x184D2A50u /* both are among zstd's numbers for skippable frames */
#define TABLE_MAGIC 0x184D2A5Eu
#define SEEKABLE_MAGIC 0x8F92EAB1u

constexpr int OBJECT_VERSION = 1;
constexpr int LEVEL = 1; /* of zstd: the uploader shares its processors with the node */
/* bytes: */
constexpr int SKIPPABLE_HEAD = 8;
constexpr int TABLE_ENTRY = 8;
constexpr int TABLE_FOOT = 9;
constexpr int FRAME_ENTRY = 8 + DIGEST_SIZE;
constexpr int STORED_MAX = 2 * ARCHIVE_FRAME;

struct frame_entry {
    uint32_t stored, size;
    const uint8_t *hash;
};

static struct frame_entry object_frame(struct span frames, size_t i)
{
    struct cur c = cur_of(frames.data, frames.len);
    struct frame_entry entry;
    cur_skip(&c, i * FRAME_ENTRY);
    entry.stored = cur_u32(&c);
    entry.size = cur_u32(&c);
    entry.hash = cur_bytes(&c, DIGEST_SIZE);
    CHECK(cur_ok(&c));
    return entry;
}

static void object_put_table(struct buf *out, struct span frames, size_t label_size)
{
    size_t count = frames.len / FRAME_ENTRY;
    buf_u32(out, TABLE_MAGIC);
    buf_u32(out, (uint32_t)((count + 1) * TABLE_ENTRY + TABLE_FOOT));
    for (size_t i = 0; i < count; i++) {
        buf_u32(out, object_frame(frames, i).stored);
        buf_u32(out, object_frame(frames, i).size);
    }
    buf_u32(out, (uint32_t)label_size);
    buf_u32(out, 0);
    buf_u32(out, (uint32_t)count + 1);
    buf_u8(out, 0); /* the entries have no checksums */
    buf_u32(out, SEEKABLE_MAGIC);
}

/* ---- writing ---- */

static void object_put_frames(const struct cipher *cipher, const char *name, struct span content,
                              struct buf *out, struct buf *frames)
{
    LOCAL_BUF(packed, STORED_MAX);
    ZSTD_CCtx *zstd = ZSTD_createCCtx();
    CHECK(zstd && buf_reserve(&packed, STORED_MAX));
    ZSTD_CCtx_setParameter(zstd, ZSTD_c_compressionLevel, LEVEL);
    ZSTD_CCtx_setParameter(zstd, ZSTD_c_checksumFlag, 1);
    for (size_t at = 0; at < content.len && !out->err; at += ARCHIVE_FRAME) {
        size_t n = content.len - at < ARCHIVE_FRAME ? content.len - at : ARCHIVE_FRAME;
        size_t size = ZSTD_compress2(zstd, packed.data, STORED_MAX, content.data + at, n);
        CHECK(!ZSTD_isError(size));
        size_t start = out->len;
        cipher_seal(cipher, name, (struct span){packed.data, size}, out);
        struct digest hash = digest_of((struct span){out->data + start, out->len - start});
        buf_u32(frames, (uint32_t)(out->len - start));
        buf_u32(frames, (uint32_t)n);
        buf_bytes(frames, hash.bytes, DIGEST_SIZE);
    }
    ZSTD_freeCCtx(zstd);
}

int object_make(const struct cipher *cipher, const char *name, struct span content,
                struct span record, struct buf *out)
{
    LOCAL_BUF(frames, OBJECT_MAX);
    LOCAL_BUF(body, OBJECT_MAX);
    object_put_frames(cipher, name, content, out, &frames);
    buf_u32(&body, (uint32_t)(frames.len / FRAME_ENTRY));
    buf_bytes(&body, frames.data, frames.len);
    buf_bytes(&body, record.data, record.len);

    size_t start = out->len, hashed = start + SKIPPABLE_HEAD;
    buf_u32(out, LABEL_MAGIC);
    buf_u32(out, 0);
    buf_str(out, "HFAR");
    buf_u8(out, OBJECT_VERSION);
    buf_lenenc_str(out, cipher->id);
    buf_lenenc_str(out, name);
    cipher_seal(cipher, name, (struct span){body.data, body.len}, out);
    if (frames.err || body.err || out->err) {
        return out->err ? out->err : E_TOOBIG;
    }
    struct digest hash = digest_of((struct span){out->data + hashed, out->len - hashed});
    buf_bytes(out, hash.bytes, DIGEST_SIZE);
    buf_put_u32(out, start + 4, (uint32_t)(out->len - hashed));
    object_put_table(out, (struct span){frames.data, frames.len}, out->len - start);
    return out->err;
}

/* ---- reading ---- */

void object_label_free(struct object_label *label)
{
    buf_free(&label->body);
}

/* Takes the last n bytes away from `c`, and returns a cursor over them. */
static struct cur object_cut_end(struct cur *c, uint64_t n)
{
    struct cur end = *c;
    *c = cur_sub(&end, n <= cur_left(c) ? cur_left(c) - n : UINT64_MAX);
    return end;
}

[[nodiscard]] static int object_choose_key(struct object_label *label, const char *id,
                                           struct errmsg *em)
{
    const struct cipher *cipher = label->cipher;
    for (const struct cipher *key = cipher; key; key = key->next) {
        if (strcmp(id, key->id) == 0) {
            label->cipher = key;
            return 0;
        }
    }
    if (!id[0]) {
        return err_set(em, E_DENIED, "it is not encrypted, but a key file was given");
    }
    return cipher->id[0]
               ? err_set(
                     em, E_DENIED,
                     "wrong key: it is encrypted with key %s, not %s. After a rotation, use the new key file",
                     id, cipher->id)
               : err_set(em, E_DENIED, "it is encrypted with key %s; give --key-file", id);
}

/* `c` has the label without its head as a skippable frame. */
[[nodiscard]] static int object_open_label(struct cur c, struct object_label *label,
                                           struct errmsg *em)
{
    struct cur hash = object_cut_end(&c, DIGEST_SIZE);
    if (!cur_ok(&c) || !digest_matches((struct span){c.p, cur_left(&c)}, hash.p)) {
        return err_set(em, E_CORRUPT, "checksum mismatch in its label");
    }
    const uint8_t *magic = cur_bytes(&c, 4);
    if (!magic || memcmp(magic, "HFAR", 4) != 0 || cur_u8(&c) != OBJECT_VERSION) {
        return err_set(em, E_VERSION, "it was written by a newer version of Holdfast");
    }
    char id[CIPHER_ID_SIZE], name[ERRMSG_MAX];
    size_t id_len, name_len;
    struct span sealed;
    const uint8_t *id_bytes = cur_lenenc_bytes(&c, &id_len);
    const uint8_t *name_bytes = cur_lenenc_bytes(&c, &name_len);
    sealed.data = cur_rest(&c, &sealed.len);
    if (!cur_ok(&c)) {
        return err_set(em, E_CORRUPT, "invalid label");
    }
    if (name_len != strlen(label->name) || memcmp(name_bytes, label->name, name_len) != 0) {
        text_copy(name, sizeof name, name_bytes, name_len, true);
        return err_set(em, E_CORRUPT, "it is misplaced: it was written as %s", name);
    }
    text_copy(id, sizeof id, id_bytes, id_len, true);
    int rv = object_choose_key(label, id, em);
    if (!rv && !cipher_open(label->cipher, label->name, sealed, &label->body)) {
        return err_set(em, E_CORRUPT, "its label fails authentication");
    }
    return rv;
}

/* *trailer: the bytes of the label and the seek table. */
[[nodiscard]] static int object_read_trailer(const struct cipher *cipher, const char *name,
                                             struct span tail, struct object_label *label,
                                             size_t *trailer, struct errmsg *em)
{
    *label = (struct object_label){.cipher = cipher, .name = name, .body.max = OBJECT_MAX};
    struct cur rest = cur_of(tail.data, tail.len), peek = rest;
    struct cur foot = object_cut_end(&peek, TABLE_ENTRY + TABLE_FOOT);
    uint32_t label_size = cur_u32(&foot);
    cur_skip(&foot, 4);
    uint64_t entries = cur_u32(&foot);
    cur_skip(&foot, 1);
    struct cur table = object_cut_end(&rest, SKIPPABLE_HEAD + entries * TABLE_ENTRY + TABLE_FOOT);
    struct cur c = object_cut_end(&rest, label_size);
    if (cur_u32(&foot) != SEEKABLE_MAGIC || cur_u32(&c) != LABEL_MAGIC ||
        cur_u32(&c) != label_size - SKIPPABLE_HEAD) {
        return err_set(em, E_CORRUPT, "it is truncated, or its end is invalid");
    }
    int rv = object_open_label(c, label, em);
    if (rv) {
        return rv;
    }

    c = cur_of(label->body.data, label->body.len);
    label->count = cur_u32(&c);
    label->frames.data = cur_bytes(&c, (uint64_t)label->count * FRAME_ENTRY);
    label->frames.len = label->count * FRAME_ENTRY;
    label->record.data = cur_rest(&c, &label->record.len);
    for (size_t i = 0; cur_ok(&c) && i < label->count; i++) {
        struct frame_entry frame = object_frame(label->frames, i);
        if (!frame.stored || frame.stored > STORED_MAX || !frame.size ||
            frame.size > ARCHIVE_FRAME || label->size % ARCHIVE_FRAME) {
            cur_fail(&c);
        }
        label->size += frame.size;
    }
    if (!cur_ok(&c)) {
        return err_set(em, E_CORRUPT, "invalid label");
    }
    LOCAL_BUF(expected, OBJECT_MAX);
    object_put_table(&expected, label->frames, label_size);
    if (expected.len != cur_left(&table) || memcmp(expected.data, table.p, expected.len) != 0) {
        return err_set(em, E_CORRUPT, "its seek table differs from its label");
    }
    *trailer = tail.len - cur_left(&rest);
    return 0;
}

int object_read_label(const struct cipher *cipher, const char *name, struct span tail,
                      struct object_label *label, struct errmsg *em)
{
    size_t trailer;
    return object_read_trailer(cipher, name, tail, label, &trailer, em);
}

uint64_t object_offset(const struct object_label *label, size_t frame)
{
    uint64_t offset = 0;
    for (size_t i = 0; i < frame; i++) {
        offset += object_frame(label->frames, i).stored;
    }
    return offset;
}

int object_read_frames(const struct object_label *label, size_t first, size_t end,
                       struct span stored, struct buf *content, struct errmsg *em)
{
    struct cur c = cur_of(stored.data, stored.len);
    LOCAL_BUF(packed, STORED_MAX);
    for (size_t i = first; i < end; i++) {
        struct frame_entry frame = object_frame(label->frames, i);
        struct span bytes = {cur_bytes(&c, frame.stored), frame.stored};
        if (!cur_ok(&c) || !digest_matches(bytes, frame.hash)) {
            return err_set(em, E_CORRUPT, "checksum mismatch in frame %zu", i + 1);
        }
        buf_reset(&packed);
        if (!cipher_open(label->cipher, label->name, bytes, &packed)) {
            return err_set(em, E_CORRUPT, "frame %zu fails authentication", i + 1);
        }
        uint8_t *to = buf_extend(content, frame.size);
        if (!to) {
            return err_set(em, content->err, "its content is larger than expected");
        }
        if (ZSTD_decompress(to, frame.size, packed.data, packed.len) != frame.size) {
            return err_set(em, E_CORRUPT, "frame %zu cannot be decompressed", i + 1);
        }
    }
    return cur_done(&c) ? 0 : err_set(em, E_CORRUPT, "it has bytes that belong to no frame");
}

int object_read(const struct cipher *cipher, const char *name, struct span object,
                struct buf *content, struct buf *record, struct errmsg *em)
{
    LOCAL_LABEL(label);
    size_t trailer = 0;
    int rv = object_read_trailer(cipher, name, object, &label, &trailer, em);
    rv = rv ? rv
            : object_read_frames(&label, 0, label.count,
                                 (struct span){object.data, object.len - trailer}, content, em);
    if (!rv) {
        buf_bytes(record, label.record.data, label.record.len);
    }
    return rv;
}
