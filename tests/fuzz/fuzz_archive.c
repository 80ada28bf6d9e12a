/* fuzz_archive.c: what comes from the storage of an archive: objects, descriptions, keys, and a
 * whole encrypted archive with forged objects; also its URL. The first byte chooses one. */
#include "protocol/base/mem.h"
#include "tests/fuzz/fuzz.h"
#include "tools/backup/archive/archive_impl.h"
#include "tools/backup/archive/backup.h"
#include "tools/backup/archive/description.h"
#include "tools/backup/archive/remote_impl.h"
#include "tools/backup/archive/s3_url.h"

constexpr int CONTENT_MAX = 4 << 20; /* bytes */

static const struct cipher CIPHERS[] = {{{}, "", nullptr}, {{1}, "id", nullptr}};

static int read_object(const struct cipher *cipher, struct span object, struct buf *content)
{
    LOCAL_BUF(record, CONTENT_MAX);
    uint8_t *exact = fuzz_exact(object.data, object.len);
    int rv = object_read(cipher, "a", (struct span){exact, object.len}, content, &record, nullptr);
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
    MUST(object_read_label(cipher, "a", all, &label, nullptr) == 0);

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

static void fuzz_manifest(struct span bytes)
{
    LOCAL_MANIFEST(m);
    LOCAL_MANIFEST(again);
    LOCAL_BUF(out, CONTENT_MAX);
    if (!backup_manifest_decode(bytes, &m)) {
        backup_manifest_encode(&m, &out);
        MUST(backup_manifest_decode((struct span){out.data, out.len}, &again) == 0);
        MUST(again.stream.size == m.stream.size && gtid_set_equal(again.gtids, m.gtids));
    }
}

static void fuzz_description(struct span bytes)
{
    struct archive_file file, again;
    LOCAL_BUF(out, CONTENT_MAX);
    fuzz_manifest(bytes);
    if (description_decode(bytes, &file, nullptr)) {
        return;
    }
    description_encode(&file, &out);
    MUST(description_decode((struct span){out.data, out.len}, &again, nullptr) == 0);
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
    (void)s3_url_parse(text, &url, nullptr);
    MUST(!layout_parse("c", text, &back) || layout_name_ok(back.name.file));
    snprintf(object.name.file, sizeof object.name.file, "%s", text);
    if (layout_name_ok(object.name.file)) {
        LOCAL_STR(key) = layout_key("c", &object);
        MUST(layout_parse("c", key, &back) && strcmp(back.name.file, object.name.file) == 0);
    }
}

/* ---- an archive in memory ---- */

constexpr int FILES = 4;
constexpr int OBJECTS_MAX = 20;

static const uint8_t BINLOG[] = "the bytes of each file";
/* There is a gap after the second file, and the last one is open. */
static const struct archive_name NAMES[FILES] = {{1, "b.2"}, {1, "b.3"}, {1, "b.5"}, {1, "b.6"}};

static struct {
    char *key;
    uint8_t *data;
    size_t size;
} objects[OBJECTS_MAX];
static size_t n_objects;

static size_t memory_find(const char *key)
{
    size_t i = 0;
    while (i < n_objects && strcmp(objects[i].key, key) != 0) {
        i++;
    }
    return i;
}

static int memory_put(struct remote *, const char *key, struct span bytes, struct errmsg *)
{
    if (memory_find(key) < n_objects) {
        return E_EXISTS;
    }
    objects[n_objects].key = mem_str(key);
    objects[n_objects].data = fuzz_exact(bytes.data, bytes.len);
    objects[n_objects++].size = bytes.len;
    return 0;
}

static int memory_get(struct remote *r, const char *key, uint64_t from, size_t n, struct buf *out,
                      struct errmsg *em)
{
    size_t i = memory_find(key);
    MUST(r && !from && !n);
    if (i == n_objects) {
        return err_set(em, E_NOTFOUND, "it is missing");
    }
    buf_bytes(out, objects[i].data, objects[i].size);
    return 0;
}

static int memory_list(struct remote *, const struct remote_listing *listing, struct errmsg *)
{
    for (size_t i = 0; i < n_objects; i++) {
        if (!strncmp(objects[i].key, listing->folder, strlen(listing->folder))) {
            listing->each(listing->arg, objects[i].key, objects[i].size);
        }
    }
    return 0;
}

static void put_files(struct archive *a)
{
    struct span bytes = {BINLOG, sizeof BINLOG};
    for (unsigned i = 0; i < FILES; i++) {
        /* The times go backwards, so that it shows if they decide the order. */
        struct archive_file file = {
            .name = NAMES[i], .size = bytes.len, .first_time = FILES - i, .last_time = FILES};
        file.previous = i % 2 ? NAMES[i - 1] : file.previous;
        if (i + 1 < FILES) {
            MUST(!archive_put_segment(a, &file.name, 0, bytes, nullptr));
            MUST(!archive_put_index(a, &file.name, bytes, nullptr));
            MUST(!archive_put_closed(a, &file, nullptr));
        } else {
            MUST(!archive_put_piece(a, &file, bytes, nullptr));
        }
    }
}

/* Adds arbitrary bytes, a copy of another object, or a valid object without the right key. */
static void put_forgery(struct cur *in)
{
    static const struct cipher guessed = {{2}, "id", nullptr};
    struct layout_object object = {.kind = cur_u8(in) % LAYOUT_KINDS};
    uint8_t name = cur_u8(in), how = cur_u8(in);
    object.name.era = 1 + (name >> 7);
    snprintf(object.name.file, sizeof object.name.file, "%c.%d", name & 8 ? 'a' : 'b', name & 7);
    object.from = cur_u8(in);
    object.to = cur_u8(in);
    LOCAL_STR(key) = layout_key("c", &object);
    LOCAL_BUF(bytes, CONTENT_MAX);
    if (how & 1) {
        buf_bytes(&bytes, objects[how / 2 % n_objects].data, objects[how / 2 % n_objects].size);
    } else if (how & 2) {
        MUST(!object_make(how & 4 ? &guessed : CIPHERS, key, (struct span){}, (struct span){},
                          &bytes));
    } else {
        size_t n;
        const uint8_t *data = fuzz_take(in, how / 4, &n);
        buf_bytes(&bytes, data, n);
    }
    memory_put(nullptr, key, (struct span){bytes.data, bytes.len}, nullptr);
}

static int check_bytes(void *, struct span bytes, struct errmsg *)
{
    MUST(bytes.len == sizeof BINLOG && !memcmp(bytes.data, BINLOG, bytes.len));
    return 0;
}

/* Objects from somebody without the key may cause an error. They must not hide, reorder, shorten
 * or add a file. */
static void fuzz_forgeries(struct cur *in)
{
    static const struct remote_kind memory = {
        .put = memory_put, .get = memory_get, .list = memory_list};
    char cluster[] = "c";
    struct remote remote = {.kind = &memory, .url = cluster, .meter = &remote.own_meter};
    struct archive a = {&remote, cluster, CIPHERS[1], .stored.max = CONTENT_MAX};
    struct archive_name *names;
    struct errmsg em;
    if (!n_objects) {
        put_files(&a);
    }
    size_t authentic = n_objects, found = 0, n;
    for (size_t i = n_objects; i < OBJECTS_MAX && cur_left(in); i++) {
        put_forgery(in);
    }
    int listed = archive_list_names(&a, &names, &n, &em);
    for (size_t i = 0; i < n; i++) {
        LOCAL_ARCHIVE_FILE(file);
        bool is_next = found < FILES && archive_same_name(&names[i], &NAMES[found]);
        int rv = archive_describe(&a, &names[i], &file, &em);
        MUST(rv ? !archive_may_skip(&a, rv) : is_next && file.size == sizeof BINLOG);
        rv = rv ? rv : archive_read(&a, &file, check_bytes, nullptr, &em);
        MUST(!rv || n_objects > authentic);
        found += is_next;
    }
    MUST(listed ? n_objects > authentic : found == FILES);
    while (n_objects > authentic) {
        mem_free(objects[--n_objects].key);
        free(objects[n_objects].data);
    }
    mem_free(names);
    buf_free(&a.stored);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct cur in = cur_of(data, size);
    uint8_t kind = cur_u8(&in);
    struct span rest = {in.p, cur_left(&in)};
    const struct cipher *cipher = &CIPHERS[kind >> 7];
    LOCAL_BUF(content, CONTENT_MAX);
    switch (size ? kind & 7 : 7) {
    case 0: fuzz_object(cipher, &in); break;
    case 1: read_object(cipher, rest, &content); break;
    case 2: fuzz_description(rest); break;
    case 3: fuzz_names(rest); break;
    case 4: fuzz_forgeries(&in); break;
    }
    return 0;
}
