/* pull_sim.c: simulates `holdfast archive pull` by filling a node's cache. */
#include "tests/sim/pull_sim.h"

#include "protocol/base/check.h"
#include "protocol/base/crc.h"
#include "storage/index.h"

/* place of the in-use bit, which nodes clear */
constexpr int IN_USE_OFFSET = EVENT_MAGIC_SIZE + 17;

static void put_index(const struct history *h, size_t file, uint64_t era, struct span bytes,
                      struct buf *out)
{
    struct index_builder *b = index_builder_new_version(
        INDEX_VERSION_WITHOUT_TABLES, era, h->files[file]->name, INDEX_STEP, INDEX_BLOCK);
    index_builder_bytes(b, bytes.data, bytes.len);
    for (size_t i = h->files[file]->first_txn; i < h->n_txns && h->txns[i].file == file; i++) {
        index_builder_txn(b, &(struct store_txn){.end = h->txns[i].end, .gtid = h->txns[i].gtid});
    }
    index_builder_settle(b);
    index_builder_seal(b);
    buf_bytes(out, index_builder_out(b)->data, index_builder_out(b)->len);
    index_builder_free(b);
}

void pull_sim_block(struct history *h, const struct cache_request *request, uint32_t block,
                    struct buf *out)
{
    size_t file;
    const struct history_file *truth = history_find(h, request->name, &file);
    CHECK(truth && truth->bytes.len == request->size);
    if (block == CACHE_INDEX) {
        LOCAL_BUF(bytes, SIZE_MAX / 2);
        buf_bytes(&bytes, truth->bytes.data, truth->bytes.len);
        bytes.data[IN_USE_OFFSET] &= 0xfe;
        put_index(h, file, request->era, (struct span){bytes.data, bytes.len}, out);
    } else {
        buf_bytes(out, truth->bytes.data + (size_t)block * CACHE_BLOCK,
                  cache_bytes(request->size, block, 1));
    }
    if (block == 0) {
        out->data[IN_USE_OFFSET] &= 0xfe;
    }
    buf_u32(out, crc32c_of(0, out->data, out->len));
}
