/* iterator_window.c: provides the bytes of the file and its index. It also compares bytes that an
 * iterator is about to return with the hashes that were stored when they were written.
 *
 * Happy path: large reads go into one window (storage/scan.h), which moves over the file.
 *
 * An event normally has a checksum, which is checked before the event is returned, so no hash is
 * needed. But a source may write no checksums (binlog_checksum=NONE), and the pieces of a large
 * event are returned before its checksum has been read. In these cases the iterator first reads and
 * hashes the whole block, once for each block. It then reads the bytes again for the replica,
 * mostly from the page cache. Sealed files have hashes of all their bytes. For the newest file, the
 * iterator knows the hashes of the whole blocks that existed when it loaded the index.
 *
 * Failure modes: a hash mismatch is ITERATOR_CORRUPT. If nothing else can prove that the bytes are
 * right and the index is missing or damaged, the iterator asks for a new index and returns
 * ITERATOR_WAITS; its owner tries again later. The new index is only made if the file has the
 * checksum that the cluster agreed on. A file that has become shorter, or a wrong checksum, is
 * ITERATOR_CORRUPT too. */
#include "storage/iterator_impl.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "storage/cache_file.h"

#include <string.h>
#include <xxhash.h>
/* With this header the library uses the widest vector instructions that the processor has. */
#if defined(__x86_64__) && __has_include(<xxh_x86dispatch.h>)
#include <xxh_x86dispatch.h>
#endif

constexpr int PART = 64 << 10;

/* ---- the index ---- */

int iterator_sealed_size(struct iterator *r, uint64_t *size, struct errmsg *em)
{
    if (fileset_sealed_size(r->sub->fileset, r->file->ordinal, size)) {
        return 0;
    }
    return env_size(r->handle, size, em); /* the file was removed while it was being read */
}

/* Reads the index of the file. With `sealed`, an index that is incomplete or belongs to another
 * file is an error. */
int iterator_load_index(struct iterator *r, bool sealed, uint64_t size, struct buf *data,
                        struct errmsg *em)
{
    const struct fileset_file *file = r->file;
    LOCAL_STR(path) = index_path(r->sub->store->index_dir, file->era, file->name);
    int rv = cache_file_is(r->handle) ? cache_file_read_index(r->handle, data, em)
                                      : env_read_file(r->sub->env, path, data, nullptr);
    if (!rv && sealed) {
        rv = index_check_sealed(data->data, data->len, file->era, file->name, size, nullptr);
    }
    return rv;
}

int iterator_indexing(const struct iterator *r, struct errmsg *em)
{
    return err_set(em, ITERATOR_WAITS, "the index of %s is being rebuilt; try again in a moment",
                   r->file->name);
}

/* ---- hashes ---- */

void iterator_forget_hashes(struct iterator *r)
{
    mem_free(r->hashes.hash);
    memset(&r->hashes, 0, sizeof r->hashes);
}

/* Copies from the index the hashes of the file's blocks, but only up to offset `size`: later bytes
 * may still be cut and replaced by others. */
static void iterator_take_hashes(struct iterator *r, const struct buf *index, uint64_t size)
{
    struct index_walk w;
    struct index_record record;
    if (index_walk_begin(&w, index->data, index->len, r->file->era, r->file->name, nullptr)) {
        return;
    }
    r->hashes.block = w.block;
    r->hashes.hash = mem_array(index->len / INDEX_HASH_SIZE + 1, INDEX_HASH_SIZE);
    while (index_walk_next(&w, &record, nullptr) == 1) {
        if (record.hash &&
            (record.kind == INDEX_SEAL || (r->hashes.n + 1) * r->hashes.block <= size)) {
            memcpy(r->hashes.hash + r->hashes.n++ * INDEX_HASH_SIZE, record.hash, INDEX_HASH_SIZE);
            r->hashes.size = record.kind == INDEX_SEAL ? record.size
                                                       : r->hashes.n * r->hashes.block;
        }
    }
}

/* Loads the hashes from the index as it is now. */
[[nodiscard]] static int iterator_load_hashes(struct iterator *r, struct errmsg *em)
{
    const struct fileset_entry *end;
    uint64_t size;
    bool bare = r->format.checksum == CHECKSUM_NONE;
    if (cache_file_is(r->handle)) { /* each of its blocks is verified when it is opened */
        r->hashes.known = true;
        return 0;
    }
    /* no file is visible, because a reset has moved them all away */
    if (!store_sub_visible_end(r->sub, &end, &size)) {
        return err_set(em, ITERATOR_PURGED, "%s was moved away by a source reset", r->file->path);
    }
    bool sealed = end->file->ordinal != r->file->ordinal;
    int rv = sealed ? iterator_sealed_size(r, &size, em) : 0;
    if (rv) {
        return rv;
    }
    LOCAL_BUF(index, INDEX_MAX);
    int there = iterator_load_index(r, sealed, size, &index, nullptr);
    if (!there) {
        iterator_take_hashes(r, &index, size);
    }
    if (there && fileset_place(r->sub->fileset, r->file->ordinal) == FILE_ARCHIVED) {
        /* The file was purged with its index while it was open. The archive has both. */
        env_close(r->handle);
        r->handle = cache_file_open(r->sub, r->file, nullptr, r->by_gtid);
    } else if (there && sealed && bare) {
        return rebuild_ask(r->sub->store, r->file, size)
                   ? iterator_indexing(r, em)
                   : err_set(em, ITERATOR_CORRUPT,
                             "the file is damaged, and its events have no checksums");
    }
    r->hashes.known = true;
    return 0;
}

bool iterator_find_block(struct iterator *r, uint64_t at, uint64_t *start, uint64_t *end)
{
    if (!r->hashes.known && iterator_load_hashes(r, nullptr)) {
        return false;
    }
    if (at >= r->hashes.size) {
        return false;
    }
    *start = at - at % r->hashes.block;
    *end = *start + r->hashes.block;
    *end = *end < r->hashes.size ? *end : r->hashes.size;
    return true;
}

bool iterator_block_is_sound(const struct iterator *r, uint64_t start, const uint8_t *bytes,
                             size_t n)
{
    XXH128_canonical_t sum;
    XXH128_canonicalFromHash(&sum, XXH3_128bits(bytes, n));
    return memcmp(sum.digest, r->hashes.hash + start / r->hashes.block * INDEX_HASH_SIZE,
                  INDEX_HASH_SIZE) == 0;
}

[[nodiscard]] static int compare_block_hash(struct iterator *r, uint64_t block, uint64_t end,
                                            struct errmsg *em)
{
    uint8_t hash[INDEX_HASH_SIZE], *bytes = mem_array(PART, 1);
    uint64_t at = block * r->hashes.block;
    XXH3_state_t *sum = XXH3_createState();
    int rv = 0;
    CHECK(sum && XXH3_128bits_reset(sum) == XXH_OK);
    while (at < end && !rv) {
        size_t n = end - at < PART ? (size_t)(end - at) : PART, got;
        rv = env_pread(r->handle, bytes, n, at, &got, em);
        if (!rv && got != n) {
            rv = err_set(em, ITERATOR_CORRUPT, "the file ends before %llu",
                         (unsigned long long)end);
        }
        CHECK(rv || XXH3_128bits_update(sum, bytes, n) == XXH_OK);
        at += n;
    }
    index_hash(sum, hash);
    XXH3_freeState(sum);
    mem_free(bytes);
    if (!rv && memcmp(hash, r->hashes.hash + block * INDEX_HASH_SIZE, INDEX_HASH_SIZE) != 0) {
        rv = err_set(em, ITERATOR_CORRUPT, "checksum mismatch in bytes %llu to %llu",
                     (unsigned long long)(block * r->hashes.block), (unsigned long long)end);
    }
    return rv;
}

/* Compares the hashes of all blocks that have some of these bytes. ITERATOR_CORRUPT: a block is not
 * what was written. ITERATOR_WAITS: the hashes are not available yet; try again later. */
[[nodiscard]] static int iterator_check_hashes(struct iterator *r, uint64_t at, size_t n,
                                               struct errmsg *em)
{
    int rv = r->hashes.known ? 0 : iterator_load_hashes(r, em);
    uint64_t last = at + n < r->hashes.size ? at + n : r->hashes.size;
    if (at < r->hashes.from || at > r->hashes.to) {
        r->hashes.from = r->hashes.to = at;
    }
    while (!rv && r->hashes.to < last) {
        uint64_t block = r->hashes.to / r->hashes.block, end = (block + 1) * r->hashes.block;
        end = end < r->hashes.size ? end : r->hashes.size;
        rv = compare_block_hash(r, block, end, em);
        r->hashes.to = rv ? r->hashes.to : end;
    }
    return rv;
}

/* ---- bytes ---- */

int iterator_bytes(struct iterator *r, uint64_t at, size_t n, const uint8_t **bytes,
                   struct errmsg *em)
{
    /* will the bytes be returned without a checksum of their own, or before it is checked? */
    bool unchecked = r->fde.len > 0 && (r->format.checksum == CHECKSUM_NONE || r->rest.left > 0);
    int rv = unchecked ? iterator_check_hashes(r, at, n, em) : 0;
    return rv ? rv : scan_window_load(&r->window, r->handle, at, n, r->limit, bytes, em);
}

void iterator_free_buffer(struct iterator *r)
{
    buf_free(&r->window.bytes);
    buf_free(&r->run_sizes);
}
