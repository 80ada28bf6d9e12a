/* backup.c: writes, reads, lists and deletes the objects of base backups.
 *
 * Each object authenticates its own key, and the manifest has the size of the stream. So a missing,
 * truncated, reordered or foreign part is noticed without a list of parts. Whoever has the
 * key can replace a part, so the manifest also has the hash of the stream. */
#include "tools/backup/archive/backup.h"

#include "protocol/base/check.h"
#include "protocol/base/fields.h"
#include "protocol/base/mem.h"
#include "tools/backup/archive/archive_impl.h"
#include "tools/backup/archive/description.h"
#include "tools/common/client/out.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define STREAM_MAX (UINT64_C(9999999999) * BACKUP_PART) /* a part's number has ten digits */
constexpr int MANIFEST_MAX = 64 << 20;                  /* bytes, almost all for the GTIDs */

/* The GTIDs follow these fields. A later version may add more after the GTIDs. */
#define F(type, name) FIELD(type, struct backup_manifest, name)
static const struct field MANIFEST[] = {
    F(text, id),          F(u8, method),         F(u64, started),         F(u64, finished),
    F(u64, stream.size),  F(u64, stream.stored), F(u64, restored_size),   F(u64, era),
    F(u32, server_id),    F(flag, is_of_source), F(text, server_version), F(text, settings),
    F(flag, is_encrypted)};
/* These follow the GTIDs. Version 0.3 wrote the first only if there are excluded tables. */
static const struct field MANIFEST_EXCLUDED[] = {F(text, excluded)};
static const struct field MANIFEST_HASH[] = {F(bytes, stream.hash.bytes)};
#undef F

static char *backup_manifest_key(const struct archive *a, const char *id)
{
    CHECK(backup_id_is_valid(id));
    return mem_printf("%s/manifests/%s.zst", a->cluster, id);
}

static char *backup_part_key(const struct archive *a, const char *id, uint64_t number)
{
    CHECK(backup_id_is_valid(id));
    return mem_printf("%s/backups/%s/%010" PRIu64 ".zst", a->cluster, id, number);
}

int backup_find_writer(struct archive *a, struct owner *owner, struct errmsg *em)
{
    const char *url = remote_url(a->remote);
    *owner = (struct owner){geteuid(), getegid()};
    if (strncmp(url, "file://", 7) != 0) {
        return 0;
    }
    LOCAL_STR(folder) = mem_printf("%s/%s", url + 7, a->cluster);
    return owner_find(folder, owner, em) ? err_wrap(em, E_IO, "cannot use the archive %s", url) : 0;
}

/* ---- manifests ---- */

void backup_manifest_free(struct backup_manifest *m)
{
    gtid_set_free(m->gtids);
    *m = (struct backup_manifest){.gtids = nullptr};
}

void backup_manifest_encode(const struct backup_manifest *m, struct buf *out)
{
    fields_put(out, m, FIELDS(MANIFEST));
    description_put_set(out, m->gtids);
    fields_put(out, m, FIELDS(MANIFEST_EXCLUDED));
    fields_put(out, m, FIELDS(MANIFEST_HASH));
}

int backup_manifest_decode(struct span bytes, struct backup_manifest *m)
{
    struct cur c = cur_of(bytes.data, bytes.len);
    *m = (struct backup_manifest){.gtids = nullptr};
    fields_get(&c, m, FIELDS(MANIFEST));
    m->gtids = description_get_set(&c);
    if (cur_left(&c)) {
        fields_get(&c, m, FIELDS(MANIFEST_EXCLUDED));
    }
    if (cur_left(&c)) {
        fields_get(&c, m, FIELDS(MANIFEST_HASH));
    }
    bool is_valid = cur_ok(&c) && m->gtids && backup_id_is_valid(m->id) && m->stream.size &&
                    m->stream.size <= STREAM_MAX && m->restored_size <= STREAM_MAX &&
                    m->started <= UINT32_MAX && m->finished <= UINT32_MAX;
    int rv = !is_valid ? E_CORRUPT : m->method >= BACKUP_METHODS ? E_VERSION : 0;
    if (rv) {
        backup_manifest_free(m);
    }
    return rv;
}

/* The content of a manifest is for operators who have only zstd. */
static void backup_manifest_print(const struct backup_manifest *m, struct buf *out)
{
    buf_printf(out, "backup: %s\nmethod: %s\nfinished: %s\nsize: %" PRIu64 "\ngtids: ", m->id,
               backup_method_name(m->method), description_time((uint32_t)m->finished).text,
               m->stream.size);
    gtid_set_print(m->gtids, out);
    buf_printf(out, "\nserver_id: %" PRIu32 "\n", m->server_id);
    if (m->excluded[0]) {
        out_text(out, "excluded: ", m->excluded, "\n");
    }
    out_text(out, "server_version: ", m->server_version, "\n\n");
    buf_str(out, m->settings);
}

static struct digest_text backup_manifest_hash(const struct buf *text, const struct buf *record)
{
    return digest_text(digest_join(digest_of((struct span){text->data, text->len}),
                                   digest_of((struct span){record->data, record->len})));
}

int backup_put_manifest(struct archive *a, struct backup_manifest *m, struct errmsg *em)
{
    LOCAL_STR(key) = backup_manifest_key(a, m->id);
    LOCAL_BUF(text, MANIFEST_MAX);
    LOCAL_BUF(record, MANIFEST_MAX);
    struct owner writer;
    backup_manifest_print(m, &text);
    backup_manifest_encode(m, &record);
    int rv = text.err || record.err ? err_set(em, E_TOOBIG, "the manifest is too large")
                                    : backup_find_writer(a, &writer, em);
    if (rv) {
        return rv;
    }
    m->hash = backup_manifest_hash(&text, &record);
    AS_OWNER(writer);
    return archive_put_key(a, key, (struct span){text.data, text.len},
                           (struct span){record.data, record.len}, nullptr, em);
}

int backup_get_manifest(struct archive *a, const char *id, struct backup_manifest *m,
                        struct errmsg *em)
{
    *m = (struct backup_manifest){.gtids = nullptr};
    if (!backup_id_is_valid(id)) {
        return err_set(em, E_NOTFOUND, "invalid backup id; see holdfast backup list");
    }
    LOCAL_STR(key) = backup_manifest_key(a, id);
    LOCAL_BUF(text, MANIFEST_MAX);
    LOCAL_BUF(record, MANIFEST_MAX);
    int rv = archive_get_key(a, key, 0, &text, &record, em);
    if (rv) {
        return rv;
    }
    rv = backup_manifest_decode((struct span){record.data, record.len}, m);
    if (rv == E_VERSION) {
        return err_set(em, rv, "backup %s was written by a newer version of Holdfast", id);
    }
    if (rv || strcmp(m->id, id) != 0) {
        backup_manifest_free(m);
        return err_set(em, E_CORRUPT, "%s/%s is damaged: invalid manifest", remote_url(a->remote),
                       key);
    }
    m->hash = backup_manifest_hash(&text, &record);
    return 0;
}

static void backup_collect_id(void *ids, const char *key, uint64_t)
{
    const char *slash = strrchr(key, '/'), *name = slash ? slash + 1 : key;
    struct backup_id id = {""};
    snprintf(id.text, sizeof id.text, "%.*s", BACKUP_ID_SIZE - 1, name);
    if (backup_id_is_valid(id.text) && strcmp(name + BACKUP_ID_SIZE - 1, ".zst") == 0) {
        buf_bytes(ids, &id, sizeof id);
    }
}

static int backup_compare_ids(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(struct backup_id));
}

int backup_list(struct archive *a, struct backup_id **ids, size_t *n, struct errmsg *em)
{
    LOCAL_STR(folder) = mem_printf("%s/manifests/", a->cluster);
    LOCAL_BUF(found, MANIFEST_MAX);
    int rv = remote_list(a->remote, folder, false, backup_collect_id, &found, em);
    if (!rv && found.err) {
        rv = err_set(em, found.err, "%s has too many backups", remote_url(a->remote));
    }
    *n = rv ? 0 : found.len / sizeof **ids;
    *ids = nullptr;
    if (*n) {
        *ids = memcpy(mem_new(found.len), found.data, found.len);
        qsort(*ids, *n, sizeof **ids, backup_compare_ids);
    }
    return rv;
}

/* ---- parts ---- */

int backup_put_part(struct archive *a, const char *id, uint64_t number, struct span bytes,
                    uint64_t *stored, struct errmsg *em)
{
    CHECK(bytes.len && bytes.len <= BACKUP_PART);
    LOCAL_STR(key) = backup_part_key(a, id, number);
    return archive_put_key(a, key, bytes, (struct span){nullptr, 0}, stored, em);
}

int backup_get_part(struct archive *a, const char *id, uint64_t number, size_t size,
                    struct buf *bytes, struct errmsg *em)
{
    CHECK(size && size <= BACKUP_PART);
    LOCAL_STR(key) = backup_part_key(a, id, number);
    return archive_get_key(a, key, size, bytes, nullptr, em);
}

static void backup_collect_part(void *numbers, const char *key, uint64_t size)
{
    const char *slash = strrchr(key, '/');
    buf_u64(numbers, strtoull(slash ? slash + 1 : key, nullptr, 10));
    buf_u64(numbers, size);
}

/* Appends the number and the size of each part, as 8 bytes each. */
[[nodiscard]] static int backup_list_parts(struct archive *a, const char *id, struct buf *numbers,
                                           struct errmsg *em)
{
    LOCAL_STR(folder) = mem_printf("%s/backups/%s/", a->cluster, id);
    int rv = remote_list(a->remote, folder, false, backup_collect_part, numbers, em);
    return rv || !numbers->err ? rv : err_set(em, numbers->err, "backup %s has too many parts", id);
}

int backup_check_parts(struct archive *a, const struct backup_manifest *m, struct errmsg *em)
{
    LOCAL_BUF(numbers, OBJECT_MAX);
    uint64_t parts = (m->stream.size + BACKUP_PART - 1) / BACKUP_PART, found = 0, stored = 0;
    int rv = backup_list_parts(a, m->id, &numbers, em);
    struct cur c = cur_of(numbers.data, numbers.len);
    for (size_t i = 0; i < numbers.len / 16; i++) {
        bool belongs = cur_u64(&c) < parts;
        uint64_t size = cur_u64(&c);
        found += belongs;
        stored += belongs ? size : 0;
    }
    if (!rv && found >= parts && stored != m->stream.stored) {
        return err_set(em, E_CORRUPT, "its parts have %" PRIu64 " bytes instead of %" PRIu64,
                       stored, m->stream.stored);
    }
    return rv || found >= parts
               ? rv
               : err_set(em, E_CORRUPT,
                         "the archive is missing %" PRIu64 " of its %" PRIu64 " parts",
                         parts - found, parts);
}

int backup_delete(struct archive *a, const char *id, struct errmsg *em)
{
    LOCAL_STR(manifest) = backup_manifest_key(a, id);
    LOCAL_BUF(numbers, OBJECT_MAX);
    int rv = remote_delete(a->remote, manifest, em);
    rv = rv ? rv : backup_list_parts(a, id, &numbers, em);
    struct cur c = cur_of(numbers.data, numbers.len);
    for (size_t i = 0; !rv && i < numbers.len / 16; i++) {
        LOCAL_STR(key) = backup_part_key(a, id, cur_u64(&c));
        cur_skip(&c, 8);
        rv = remote_delete(a->remote, key, em);
    }
    return rv;
}
