/* archive.c: opens an archive, and writes, reads and deletes single objects. archive_list.c has
 * what needs a listing.
 *
 * Failure mode: bytes that fail their check may have been corrupted in transit, so they are read
 * again. Only if each read returns the same wrong bytes is the object considered damaged. A damaged
 * object is never replaced or deleted here: the network could still be at fault. */
#include "tools/backup/archive/archive_impl.h"

#include "protocol/base/check.h"
#include "protocol/base/crc.h"
#include "protocol/base/mem.h"
#include "tools/backup/archive/description.h"
#include "tools/backup/archive/remote_impl.h"

#include <inttypes.h>
#include <string.h>

constexpr int READS = 4;
constexpr int CLUSTER_NAMES_MAX = 800; /* bytes in a message */

static struct span archive_span(const struct buf *b)
{
    return (struct span){b->data, b->len};
}

/* ---- opening ---- */

struct cluster_search {
    struct buf names;
    size_t n;
};

static void archive_note_cluster(void *arg, const char *key, uint64_t)
{
    struct cluster_search *search = arg;
    LOCAL_STR(name) = mem_printf("%.*s", (int)strcspn(key, "/"), key);
    if (strchr(key, '/') && layout_cluster_ok(name)) {
        buf_printf(&search->names, "%s%s", search->n++ ? ", " : "", name);
    }
}

int archive_find_cluster(struct archive *a, struct errmsg *em)
{
    if (a->cluster) {
        return 0;
    }
    struct cluster_search search = {.names.max = OBJECT_MAX};
    const char *url = remote_url(a->remote);
    int rv = remote_list(a->remote, "", false, archive_note_cluster, &search, em);
    if (!rv && search.n == 1) {
        a->cluster = mem_str(buf_cstr(&search.names));
    } else if (!rv && !search.n) {
        rv = err_set(em, E_IO, "there is no archive in %s", url);
    } else if (!rv) {
        rv = err_set(em, E_INVALID, "%s has several clusters; choose one with --of-cluster: %.*s",
                     url, CLUSTER_NAMES_MAX, buf_cstr(&search.names));
    }
    buf_free(&search.names);
    return rv;
}

/* If the cluster's key is not among them, the caller finds that archive_key_id is another. */
[[nodiscard]] static int archive_load_keys(struct archive *a, const struct archive_access *access,
                                           struct errmsg *em)
{
    struct keyring *keys = &a->keys;
    int rv = keyring_load(access->key_file, keys, em);
    if (rv) {
        return rv;
    }
    (void)keyring_follow(keys, access->key_links ? access->key_links : "");
    for (size_t i = 1; i < keys->n; i++) {
        keys->all[i].next = &keys->all[i - 1];
    }
    const struct cipher *newest = &keys->all[keys->n - 1];
    const struct cipher *named = access->key_id ? keyring_find(keys, access->key_id) : nullptr;
    a->cipher = named ? *named : *newest;
    a->cipher.next = newest;
    return 0;
}

int archive_prepare(const struct archive_access *access, const char *cluster, struct archive **out,
                    struct errmsg *em)
{
    *out = nullptr;
    if (cluster && !layout_cluster_ok(cluster)) {
        return err_set(em, E_INVALID, "invalid cluster name; it is a folder below the URL");
    }
    struct archive *a = MEM_NEW(struct archive, .cluster = mem_str(cluster),
                                .stored.max = OBJECT_MAX);
    int rv = remote_open(access, &a->remote, em);
    if (!rv && access->key_file && access->key_file[0]) {
        rv = archive_load_keys(a, access, em);
    }
    if (rv) {
        archive_close(a);
        return rv;
    }
    *out = a;
    return 0;
}

int archive_open(const struct archive_access *access, const char *cluster, struct archive **out,
                 struct errmsg *em)
{
    int rv = archive_prepare(access, cluster, out, em);
    if (!rv && (rv = archive_find_cluster(*out, em))) {
        archive_close(*out);
        *out = nullptr;
    }
    return rv;
}

/* The key file is not read again. It may have been replaced since the key of `a` was checked. */
int archive_open_beside(const struct archive *a, const struct archive_access *access,
                        struct archive **out, struct errmsg *em)
{
    struct remote *remote;
    int rv = remote_open(access, &remote, em);
    if (!rv) {
        remote_share_meter(remote, a->remote);
        *out = MEM_NEW(struct archive, .remote = remote, .cluster = mem_str(a->cluster),
                       .stored.max = OBJECT_MAX);
        (*out)->cipher = a->cipher;
    }
    return rv;
}

void archive_close(struct archive *a)
{
    if (a) {
        remote_close(a->remote);
        mem_free(a->cluster);
        buf_free(&a->stored);
        explicit_bzero(a, sizeof *a);
        mem_free(a);
    }
}

const char *archive_cluster(const struct archive *a)
{
    return a->cluster;
}

struct remote *archive_remote(struct archive *a)
{
    return a->remote;
}

const char *archive_key_id(const struct archive *a)
{
    return a->cipher.id;
}

int archive_create(struct archive *a, struct errmsg *em)
{
    return remote_create(a->remote, a->cluster, em);
}

/* ---- reading ---- */

[[nodiscard]] static int archive_download(struct archive *a, struct object_request *q,
                                          uint64_t from, size_t n, struct errmsg *em)
{
    buf_reset(&a->stored);
    int rv = remote_get(a->remote, q->key, from, n, &a->stored, em);
    q->seen = rv ? q->seen : crc32c_of(q->seen, a->stored.data, a->stored.len);
    q->has_bad_bytes = !rv;
    return rv;
}

[[nodiscard]] static int archive_check_size(const struct object_request *q, uint64_t size,
                                            struct errmsg *em)
{
    return q->size && size != q->size
               ? err_set(em, E_CORRUPT, "it has %" PRIu64 " bytes of content, not %" PRIu64, size,
                         q->size)
               : 0;
}

[[nodiscard]] static int archive_read_once(struct archive *a, struct object_request *q,
                                           struct errmsg *em)
{
    if (!q->end) {
        size_t before = q->content->len;
        int rv = archive_download(a, q, 0, 0, em);
        rv = rv ? rv
                : object_read(&a->cipher, q->key, archive_span(&a->stored), q->content, q->record,
                              em);
        return rv ? rv : archive_check_size(q, q->content->len - before, em);
    }
    LOCAL_LABEL(label);
    int rv = archive_download(a, q, REMOTE_TAIL, OBJECT_TAIL, em);
    rv = rv ? rv : object_read_label(&a->cipher, q->key, archive_span(&a->stored), &label, em);
    rv = rv ? rv : archive_check_size(q, label.size, em);
    if (rv) {
        return rv;
    }
    uint64_t from = object_offset(&label, q->first);
    rv = archive_download(a, q, from, (size_t)(object_offset(&label, q->end) - from), em);
    return rv ? rv
              : object_read_frames(&label, q->first, q->end, archive_span(&a->stored), q->content,
                                   em);
}

int archive_read_object(struct archive *a, struct object_request q, struct errmsg *em)
{
    LOCAL_BUF(content, OBJECT_MAX);
    LOCAL_BUF(record, OBJECT_MAX);
    q.content = q.content ? q.content : &content;
    q.record = q.record ? q.record : &record;
    if (a->remote->downloader) {
        return downloader_read_object(a->remote, q, em);
    }
    size_t before = q.content->len;
    bool varies = false;
    int rv = E_CORRUPT;
    for (int i = 0; i < READS && rv == E_CORRUPT; i++) {
        uint32_t last = q.seen;
        q.seen = 0;
        rv = archive_read_once(a, &q, em);
        varies |= i && q.seen != last;
        q.content->len = rv ? before : q.content->len;
    }
    const char *url = remote_url(a->remote);
    if (rv == E_CORRUPT && varies) {
        return err_set(
            em, E_IO,
            "cannot read %s/%s: the network or the service returns corrupt data that differs on each attempt",
            url, q.key);
    }
    if (!rv || !q.has_bad_bytes) {
        return rv;
    }
    return rv == E_CORRUPT ? err_wrap(em, rv, "%s/%s is damaged", url, q.key)
                           : err_wrap(em, rv, "cannot read %s/%s", url, q.key);
}

int archive_get_key(struct archive *a, const char *key, uint64_t size, struct buf *content,
                    struct buf *record, struct errmsg *em)
{
    struct object_request q = {key, size, .content = content, .record = record};
    return archive_read_object(a, q, em);
}

int archive_get_object(struct archive *a, const struct layout_object *object, struct buf *content,
                       struct archive_file *file, struct errmsg *em)
{
    LOCAL_STR(key) = layout_key(a->cluster, object);
    LOCAL_BUF(record, OBJECT_MAX);
    int rv = archive_get_key(a, key, object->to - object->from, content, &record, em);
    if (rv || !file) {
        return rv;
    }
    bool is_piece = object->kind == LAYOUT_PIECE;
    if (description_decode(archive_span(&record), file, nullptr) ||
        layout_compare_names(&file->name, &object->name) != 0 ||
        (is_piece && file->size != object->to)) {
        archive_file_free(file);
        return err_set(em, E_CORRUPT, "%s/%s is damaged: invalid description",
                       remote_url(a->remote), key);
    }
    file->is_closed = !is_piece;
    return 0;
}

int archive_get_closed(struct archive *a, const struct archive_name *name,
                       struct archive_file *file, struct errmsg *em)
{
    struct layout_object object = {.kind = LAYOUT_DESCRIPTION, .name = *name};
    *file = (struct archive_file){};
    return archive_get_object(a, &object, nullptr, file, em);
}

int archive_get_index(struct archive *a, const struct archive_name *name, struct buf *index,
                      struct errmsg *em)
{
    struct layout_object object = {.kind = LAYOUT_INDEX, .name = *name};
    return archive_get_object(a, &object, index, nullptr, em);
}

int archive_get_piece(struct archive *a, const struct archive_piece *piece, struct buf *bytes,
                      struct errmsg *em)
{
    struct layout_object object = {LAYOUT_PIECE, piece->name, piece->from, piece->to};
    return archive_get_object(a, &object, bytes, nullptr, em);
}

int archive_get_frames(struct archive *a, const struct archive_name *name, uint64_t size,
                       uint64_t from, size_t n, struct buf *out, struct errmsg *em)
{
    struct layout_object segment = layout_segment(name, size, from);
    if (from >= size || from % ARCHIVE_FRAME || !n || n > segment.to - from ||
        (n % ARCHIVE_FRAME && from + n != size)) {
        return err_set(em, E_INVALID, "%zu bytes at %" PRIu64 " are not frames of one segment", n,
                       from);
    }
    LOCAL_STR(key) = layout_key(a->cluster, &segment);
    struct object_request q = {key, segment.to - segment.from, .content = out};
    if (n < q.size) {
        q.first = (size_t)(from - segment.from) / ARCHIVE_FRAME;
        q.end = q.first + (n + ARCHIVE_FRAME - 1) / ARCHIVE_FRAME;
    }
    return archive_read_object(a, q, em);
}

int archive_get_note(struct archive *a, const char *name, struct buf *text, struct errmsg *em)
{
    LOCAL_STR(key) = layout_note_key(a->cluster, name);
    return archive_read_object(a, (struct object_request){key, .content = text}, em);
}

/* ---- writing ---- */

[[nodiscard]] static int archive_contradiction(struct archive *a, const char *key,
                                               struct errmsg *em)
{
    return err_set(
        em, E_CONTRADICTION,
        "%s/%s exists with different content, and was left unchanged; does a copy of this cluster write to the same archive?",
        remote_url(a->remote), key);
}

/* Both return E_EXISTS as remote_put does. */
[[nodiscard]] static int archive_upload_record(struct archive *a, const char *key,
                                               struct span content, struct span record,
                                               struct errmsg *em)
{
    buf_reset(&a->stored);
    int rv = object_make(&a->cipher, key, content, record, &a->stored);
    return rv ? err_set(em, rv, "cannot create %s: %s", key, err_text(rv))
              : remote_put(a->remote, key, archive_span(&a->stored), em);
}

[[nodiscard]] static int archive_upload(struct archive *a, const char *key, struct span content,
                                        const struct archive_file *file, struct errmsg *em)
{
    LOCAL_BUF(record, OBJECT_MAX);
    if (file) {
        description_encode(file, &record);
    }
    return record.err ? err_set(em, record.err, "cannot create %s: %s", key, err_text(record.err))
                      : archive_upload_record(a, key, content, archive_span(&record), em);
}

static int archive_read_back_failed(int rv, struct errmsg *em)
{
    if (rv == E_CORRUPT && em) {
        struct errmsg why = *em;
        err_set(em, rv, "%s; delete this object, so that it can be written again", why.text);
    }
    return rv == E_NOTFOUND ? err_wrap(em, E_IO, "the storage has lost an object") : rv;
}

/* Compares the content, because another version of zstd makes other bytes of it. */
[[nodiscard]] static int archive_read_back(struct archive *a, const char *key, struct span content,
                                           struct errmsg *em)
{
    LOCAL_BUF(found, OBJECT_MAX);
    int rv = archive_read_object(a, (struct object_request){key, .content = &found}, em);
    if (rv) {
        return archive_read_back_failed(rv, em);
    }
    bool is_same = found.len == content.len &&
                   (!found.len || memcmp(found.data, content.data, found.len) == 0);
    return is_same ? 0 : archive_contradiction(a, key, em);
}

int archive_put_key(struct archive *a, const char *key, struct span content, struct span record,
                    uint64_t *stored, struct errmsg *em)
{
    int rv = archive_upload_record(a, key, content, record, em);
    if (stored) {
        *stored = a->stored.len;
    }
    return rv == E_EXISTS ? archive_read_back(a, key, content, em) : rv;
}

[[nodiscard]] static int archive_put_verified(struct archive *a, const char *key,
                                              struct span content, struct errmsg *em)
{
    int rv = archive_upload(a, key, content, nullptr, em);
    return rv && rv != E_EXISTS ? rv : archive_read_back(a, key, content, em);
}

int archive_put_segment(struct archive *a, const struct archive_name *name, uint64_t from,
                        struct span bytes, struct errmsg *em)
{
    CHECK(from % ARCHIVE_SEGMENT == 0 && bytes.len && bytes.len <= ARCHIVE_SEGMENT);
    struct layout_object segment = {LAYOUT_SEGMENT, *name, from, from + bytes.len};
    LOCAL_STR(key) = layout_key(a->cluster, &segment);
    return archive_put_verified(a, key, bytes, em);
}

int archive_put_piece(struct archive *a, const struct archive_file *file, struct span bytes,
                      struct errmsg *em)
{
    CHECK(bytes.len && bytes.len <= file->size);
    struct layout_object piece = {LAYOUT_PIECE, file->name, file->size - bytes.len, file->size};
    LOCAL_STR(key) = layout_key(a->cluster, &piece);
    int rv = archive_upload(a, key, bytes, file, em);
    return rv == E_EXISTS ? archive_read_back(a, key, bytes, em) : rv;
}

int archive_put_index(struct archive *a, const struct archive_name *name, struct span index,
                      struct errmsg *em)
{
    struct layout_object object = {.kind = LAYOUT_INDEX, .name = *name};
    LOCAL_STR(key) = layout_key(a->cluster, &object);
    return archive_put_verified(a, key, index, em);
}

int archive_put_closed(struct archive *a, const struct archive_file *file, struct errmsg *em)
{
    struct layout_object object = {.kind = LAYOUT_DESCRIPTION, .name = file->name};
    LOCAL_STR(key) = layout_key(a->cluster, &object);
    LOCAL_BUF(text, OBJECT_MAX);
    description_print(file, &text);
    int rv = archive_upload(a, key, archive_span(&text), file, em);
    if (rv && rv != E_EXISTS) {
        return rv;
    }
    /* Only the facts about the bytes have to agree. Another member may know less about the rest:
     * the previous file, for example, may have expired meanwhile. */
    LOCAL_ARCHIVE_FILE(found);
    rv = archive_get_closed(a, &file->name, &found, em);
    if (rv) {
        return archive_read_back_failed(rv, em);
    }
    bool is_same = found.size == file->size && (found.sum == file->sum || !found.sum || !file->sum);
    return is_same ? 0 : archive_contradiction(a, key, em);
}

int archive_put_note(struct archive *a, const char *name, struct span text, struct errmsg *em)
{
    LOCAL_STR(key) = layout_note_key(a->cluster, name);
    return archive_put_verified(a, key, text, em);
}

/* ---- deleting ---- */

[[nodiscard]] static int archive_delete_object(struct archive *a, struct layout_object object,
                                               struct errmsg *em)
{
    LOCAL_STR(key) = layout_key(a->cluster, &object);
    return remote_delete(a->remote, key, em);
}

int archive_delete_piece(struct archive *a, const struct archive_piece *piece, struct errmsg *em)
{
    return archive_delete_object(
        a, (struct layout_object){LAYOUT_PIECE, piece->name, piece->from, piece->to}, em);
}

int archive_delete_note(struct archive *a, const char *name, struct errmsg *em)
{
    LOCAL_STR(key) = layout_note_key(a->cluster, name);
    return remote_delete(a->remote, key, em);
}

int archive_delete_file(struct archive *a, const struct archive_name *name, struct errmsg *em)
{
    LOCAL_ARCHIVE_FILE(file);
    LOCAL_OBJECTS(found);
    int rv = archive_get_closed(a, name, &file, em);
    if (rv == E_NOTFOUND || rv == E_CORRUPT) {
        rv = archive_list_objects(a, LAYOUT_SEGMENT, name, &found, em);
    }
    /* The mark tells other programs that the segments are missing on purpose. If it cannot be
     * written, the storage may be full, and needs the deletion all the more. */
    struct layout_object object = {.kind = LAYOUT_EXPIRED, .name = *name};
    LOCAL_STR(mark) = layout_key(a->cluster, &object);
    if (!rv && (file.size || found.n) &&
        archive_upload(a, mark, (struct span){}, nullptr, em) == E_CANCELED) {
        return E_CANCELED;
    }
    for (uint64_t at = 0; !rv && at < file.size; at += ARCHIVE_SEGMENT) {
        rv = archive_delete_object(a, layout_segment(name, file.size, at), em);
    }
    for (size_t i = 0; !rv && i < found.n; i++) {
        rv = archive_delete_object(a, found.items[i], em);
    }
    static const enum layout_kind rest[] = {LAYOUT_INDEX, LAYOUT_DESCRIPTION, LAYOUT_EXPIRED};
    for (size_t i = 0; !rv && i < sizeof rest / sizeof rest[0]; i++) {
        object.kind = rest[i];
        rv = archive_delete_object(a, object, em);
    }
    return rv;
}
