/* fuzz_archive.c: what comes from the storage of an archive: objects, descriptions, keys, XML; and
 * its URL. The first byte chooses one. */
#include "protocol/base/mem.h"
#include "tests/fuzz/fuzz.h"
#include "tools/archive/description.h"
#include "tools/archive/layout.h"
#include "tools/archive/object.h"
#include "tools/archive/s3_url.h"
#include "tools/archive/s3_xml.h"

enum { CONTENT_MAX = 4 << 20 }; /* bytes */

static const struct cipher CIPHERS[] = {{{0}, ""}, {{1}, "id"}};

static int read_object(const struct cipher *cipher, struct span object, struct buf *content)
{
    LOCAL_BUF(record, CONTENT_MAX);
    uint8_t *exact = fuzz_exact(object.data, object.len);
    int rv = object_read(cipher, "a", (struct span){exact, object.len}, content, &record, NULL);
    free(exact);
    return rv;
}

/* Changes a valid object. The hashes are made right again, or no change would get past them. */
static void fuzz_object(const struct cipher *cipher, struct cur *in)
{
    struct span content;
    content.data = fuzz_piece(in, &content.len);
    LOCAL_BUF(object, CONTENT_MAX);
    LOCAL_BUF(back, CONTENT_MAX);
    LOCAL_LABEL(label);
    MUST(object_make(cipher, "a", content, content, &object) == 0);
    struct span all = {object.data, object.len};
    MUST(read_object(cipher, all, &back) == 0 && back.len == content.len);
    MUST(!back.len || memcmp(back.data, content.data, back.len) == 0);
    MUST(object_read_label(cipher, "a", all, &label, NULL) == 0);

    size_t frames = (size_t)object_offset(&label, label.count);
    uint8_t *hashed = object.data + frames + 8;
    size_t n = le_u32(hashed - 4) - DIGEST_SIZE;
    struct digest old = digest_of((struct span){object.data, frames});
    uint8_t *frame_hash = memmem(hashed, n, old.bytes, DIGEST_SIZE);
    while (cur_left(in) >= 3) {
        size_t at = cur_u16(in) % object.len;
        object.data[at] = cur_u8(in);
    }
    struct digest hash = digest_of((struct span){object.data, frames});
    if (frame_hash) {
        memcpy(frame_hash, hash.bytes, DIGEST_SIZE);
    }
    hash = digest_of((struct span){hashed, n});
    memcpy(hashed + n, hash.bytes, DIGEST_SIZE);
    buf_reset(&back);
    if (read_object(cipher, all, &back) == 0 && cipher->id[0]) {
        MUST(back.len == content.len && (!back.len || !memcmp(back.data, content.data, back.len)));
    }
}

static void fuzz_description(struct span bytes)
{
    struct archive_file file, again;
    LOCAL_BUF(out, CONTENT_MAX);
    if (description_decode(bytes, &file, NULL)) {
        return;
    }
    description_encode(&file, &out);
    MUST(description_decode((struct span){out.data, out.len}, &again, NULL) == 0);
    MUST(again.size == file.size && (!file.after || gtid_set_equal(file.after, again.after)));
    description_print(&file, &out);
    archive_file_free(&file);
    archive_file_free(&again);
}

static void fuzz_names(struct span bytes)
{
    LOCAL_STR(text) = mem_printf("%.*s", (int)bytes.len, (const char *)bytes.data);
    struct s3_url url;
    struct layout_object object = {LAYOUT_PIECE, {.era = 1}, 0, 1}, back;
    s3_url_parse(text, &url, NULL);
    MUST(!layout_parse("c", text, &back) || layout_name_ok(back.name.file));
    snprintf(object.name.file, sizeof object.name.file, "%s", text);
    if (layout_name_ok(object.name.file)) {
        LOCAL_STR(key) = layout_key("c", &object);
        MUST(layout_parse("c", key, &back) && strcmp(back.name.file, object.name.file) == 0);
    }
}

static void check_key(void *arg, const char *key, uint64_t size)
{
    (void)arg, (void)size;
    MUST(strlen(key) <= 1024);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct cur in = cur_of(data, size);
    uint8_t kind = cur_u8(&in);
    struct span rest = {in.p, cur_left(&in)};
    const struct cipher *cipher = &CIPHERS[kind >> 7];
    LOCAL_BUF(content, CONTENT_MAX);
    struct s3_error error;
    char next[S3_TOKEN_SIZE];
    switch (size ? kind & 7 : 7) {
    case 0: fuzz_object(cipher, &in); break;
    case 1: read_object(cipher, rest, &content); break;
    case 2: fuzz_description(rest); break;
    case 3: fuzz_names(rest); break;
    case 4:
        s3_read_error(rest, &error);
        s3_read_page(rest, check_key, NULL, next);
        break;
    }
    return 0;
}
