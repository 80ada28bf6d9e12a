/* index_builder.c: builds the index of a file from its bytes and the ends of its transactions.
 *
 * Happy path: the builder hashes each block of the file and queues the hashes of full blocks. When
 * a transaction ends, it writes the hashes of the blocks that end at or before that place. If the
 * place is at least `step` bytes after the last entry, it also writes an entry with the GTIDs since
 * then.
 *
 * The bytes of an open transaction may be cut later. Their hashes are written early only on request
 * (index_builder_put_hashes), so that a restart need not read a huge open transaction again. A cut
 * returns to the state at the last transaction end.
 *
 * Failure modes: if GTIDs cannot describe the file (a transaction has none, numbers decrease, two
 * flavours are mixed), the records from there on are flagged as vague and have no GTIDs. GTID sets
 * that are too large set the error of the output buffer, which the caller checks. */
#include "storage/index.h"

#include "protocol/base/check.h"
#include "protocol/base/crc.h"
#include "protocol/base/mem.h"
#include "protocol/binlog/event.h"

#include <string.h>
#include <xxhash.h>

/* An entry for more blocks than this names no tables. Otherwise a restart in the middle of a huge
 * transaction would have to read all of it again. */
constexpr int STRETCH_BLOCKS_MAX = 64;

struct index_builder {
    struct buf out;
    unsigned version;
    uint32_t step, block;
    uint32_t crc;   /* CRC of the last record; the next one continues it */
    uint64_t total; /* bytes of the index so far, including `out` */
    struct {
        /* The values of `crc`, `total` and `hashes_put` at the last transaction end. A cut returns
         * to them, because the records after that describe bytes that may go. */
        uint32_t crc;
        uint64_t total, hashes;
    } firm;
    /* The next fields describe the bytes of the binlog file that the builder has got. */
    uint64_t at;
    const uint8_t *last; /* the bytes given last: [at - last_n, at) */
    size_t last_n;
    uint8_t kept[INDEX_TAIL]; /* the bytes before `last` */
    size_t kept_n;
    /* bytes before this offset are needed only for the next entry, and are not hashed */
    uint64_t hash_from;
    XXH3_state_t *hash; /* hash so far of the block that contains `at` */
    uint8_t *full;      /* hashes of full blocks that are not written yet */
    size_t n_full, cap_full;
    uint64_t hashes_put;
    struct stretch stretch; /* the tables in the bytes after `place` */
    /* The next fields describe the transactions that the builder has got. */
    uint64_t end;   /* the last transaction end that was given */
    uint64_t place; /* binlog offset to which the last index entry points */
    uint32_t place_tail;
    unsigned in_group;
    bool vague;
    enum flavour flavour;
    /* GTIDs since the last entry. All three sets are NULL before the first GTID. */
    struct gtid_set *added;
    struct gtid_set *group; /* GTIDs in the index entries since the last INDEX_GROUP_SUM record */
    struct gtid_set *all;   /* MariaDB: GTIDs since the beginning of the file */
};

/* ---- records ---- */

static size_t begin_record(struct index_builder *b, enum index_kind kind)
{
    size_t at = b->out.len;
    buf_u32(&b->out, 0);
    buf_u32(&b->out, 0);
    buf_u8(&b->out, kind);
    return at;
}

static void end_record(struct index_builder *b, size_t at)
{
    if (!b->out.err) {
        uint8_t *record = b->out.data + at;
        size_t n = b->out.len - at - 8;
        buf_put_u32(&b->out, at, (uint32_t)n);
        b->crc = crc32c_of(crc32c_of(b->crc, record, 4), record + 8, n);
        buf_put_u32(&b->out, at + 4, b->crc);
        b->total += 8 + n;
    }
}

static void save_firm_state(struct index_builder *b)
{
    b->firm.crc = b->crc;
    b->firm.total = b->total;
    b->firm.hashes = b->hashes_put;
}

static void index_put_set(struct index_builder *b, const struct gtid_set *set)
{
    if (b->vague || !set || gtid_set_is_empty(set)) {
        buf_u8(&b->out, FLAVOUR_NONE);
    } else {
        buf_u8(&b->out, gtid_set_flavour(set));
        gtid_set_encode(set, &b->out);
    }
}

/* Writes the hashes of the blocks that end at or before `end`. */
static void put_hashes(struct index_builder *b, uint64_t end)
{
    size_t n = 0;
    while (n < b->n_full && (b->hashes_put + 1) * b->block <= end) {
        size_t at = begin_record(b, INDEX_HASH);
        buf_bytes(&b->out, b->full + n++ * INDEX_HASH_SIZE, INDEX_HASH_SIZE);
        end_record(b, at);
        b->hashes_put++;
    }
    if (n > 0) {
        b->n_full -= n;
        memmove(b->full, b->full + n * INDEX_HASH_SIZE, b->n_full * INDEX_HASH_SIZE);
    }
}

/* ---- bytes ---- */

static void restart_hash(struct index_builder *b)
{
    CHECK(XXH3_128bits_reset(b->hash) == XXH_OK);
}

/* Lets b->stretch read up to `end`, which is in the bytes given last. */
static void read_tables(struct index_builder *b, uint64_t end)
{
    if (b->version != INDEX_VERSION_WITHOUT_TABLES) {
        uint64_t from = b->at - b->last_n;
        stretch_read(&b->stretch, from, (struct span){b->last, (size_t)(end - from)});
    }
}

void index_builder_settle(struct index_builder *b)
{
    read_tables(b, b->at);
    size_t n = b->last_n < INDEX_TAIL ? b->last_n : INDEX_TAIL;
    size_t stay = b->kept_n < INDEX_TAIL - n ? b->kept_n : INDEX_TAIL - n;
    if (n > 0) {
        memmove(b->kept, b->kept + b->kept_n - stay, stay);
        memcpy(b->kept + stay, b->last + b->last_n - n, n);
        b->kept_n = stay + n;
    }
    b->last_n = 0;
}

void index_builder_bytes(struct index_builder *b, const uint8_t *bytes, size_t n)
{
    CHECK(b->last_n == 0);
    b->last = bytes;
    b->last_n = n;
    while (n > 0) {
        uint64_t room = b->at < b->hash_from ? b->hash_from - b->at : b->block - b->at % b->block;
        size_t part = n < room ? n : (size_t)room;
        bool hashed = b->at >= b->hash_from;
        CHECK(!hashed || XXH3_128bits_update(b->hash, bytes, part) == XXH_OK);
        bytes += part;
        n -= part;
        b->at += part;
        if (hashed && part == room) {
            if (b->n_full == b->cap_full) {
                b->cap_full = b->cap_full ? 2 * b->cap_full : 4;
                b->full = mem_grow(b->full, b->cap_full, INDEX_HASH_SIZE);
            }
            index_hash(b->hash, b->full + b->n_full++ * INDEX_HASH_SIZE);
            restart_hash(b);
        }
    }
}

/* The CRC of the bytes before `end`, which is in the bytes given last. */
static uint32_t tail_crc(const struct index_builder *b, uint64_t end)
{
    CHECK(end <= b->at && b->at - end <= b->last_n);
    size_t here = b->last_n - (size_t)(b->at - end);
    size_t n = here < INDEX_TAIL ? here : INDEX_TAIL, before = INDEX_TAIL - n;
    before = before < b->kept_n ? before : b->kept_n;
    uint32_t crc = crc32c_of(0, b->kept + b->kept_n - before, before);
    return crc32c_of(crc, b->last + here - n, n);
}

/* ---- transactions ---- */

static void become_vague(struct index_builder *b)
{
    b->vague = true;
    gtid_set_free(b->added);
    gtid_set_free(b->group);
    gtid_set_free(b->all);
    b->added = b->group = b->all = nullptr;
}

static void set_flavour(struct index_builder *b, enum flavour flavour)
{
    b->flavour = flavour;
    b->added = gtid_set_new(flavour);
    b->group = gtid_set_new(flavour);
    b->all = flavour == FLAVOUR_MARIADB ? gtid_set_new(flavour) : nullptr;
}

static void add_gtid(struct index_builder *b, const struct gtid *gtid)
{
    if (b->vague) {
        return;
    }
    if (gtid->flavour != FLAVOUR_NONE && b->flavour == FLAVOUR_NONE) {
        set_flavour(b, gtid->flavour);
    }
    bool clear = gtid->flavour == b->flavour && gtid->flavour != FLAVOUR_NONE;
    clear = clear && !(b->all && gtid_set_contains(b->all, gtid));
    clear = clear && gtid_set_add(b->added, gtid) == 0 &&
            (!b->all || gtid_set_add(b->all, gtid) == 0);
    if (!clear) {
        become_vague(b);
    }
}

static void put_entry(struct index_builder *b, uint64_t end)
{
    size_t at = begin_record(b, INDEX_ENTRY);
    b->place_tail = tail_crc(b, end);
    buf_u8(&b->out, b->vague);
    buf_lenenc(&b->out, end - b->place);
    buf_u32(&b->out, b->place_tail);
    if (b->version != INDEX_VERSION_WITHOUT_TABLES) {
        read_tables(b, end);
        stretch_put(&b->stretch, end - b->place > (uint64_t)STRETCH_BLOCKS_MAX * b->block, &b->out);
    }
    index_put_set(b, b->added);
    end_record(b, at);
    b->place = end;
    stretch_begin(&b->stretch, end);
    if (b->added && gtid_set_union(b->group, b->added)) {
        become_vague(b); /* too many GTIDs for one set */
    }
    if (b->added) {
        gtid_set_clear(b->added);
    }
    if (++b->in_group == INDEX_GROUP) {
        at = begin_record(b, INDEX_GROUP_SUM);
        buf_u8(&b->out, b->vague);
        index_put_set(b, b->group);
        end_record(b, at);
        b->in_group = 0;
        if (b->group) {
            gtid_set_clear(b->group);
        }
    }
}

void index_builder_txn(struct index_builder *b, const struct store_txn *txn)
{
    if (txn->end <= b->end) {
        return;
    }
    b->end = txn->end;
    add_gtid(b, &txn->gtid);
    put_hashes(b, txn->end);
    if (txn->end - b->place >= b->step) {
        put_entry(b, txn->end);
    }
    if (b->hashes_put * b->block <= txn->end) {
        /* Remember this state, so that a cut of the file can return to it. That is skipped only
         * after index_builder_load, for transaction ends in blocks that the index has hashed
         * already. */
        save_firm_state(b);
    }
}

void index_builder_put_hashes(struct index_builder *b)
{
    put_hashes(b, b->at);
}

/* Continues at the beginning of `block`. The caller gives the bytes from there again, and some
 * bytes before them that the next CRC needs. The tables of the next entry are found again too, so
 * the bytes normally begin at the last entry. */
static void continue_at_block(struct index_builder *b, uint64_t block)
{
    b->hash_from = block * b->block;
    b->n_full = (size_t)(block - b->hashes_put);
    bool reads_tables = b->version != INDEX_VERSION_WITHOUT_TABLES && b->place < b->hash_from &&
                        b->hash_from - b->place <= (uint64_t)STRETCH_BLOCKS_MAX * b->block;
    uint64_t from = reads_tables ? b->place : b->hash_from;
    b->at = from < INDEX_TAIL ? 0 : from - INDEX_TAIL;
    stretch_begin(&b->stretch, b->place);
    b->last_n = b->kept_n = 0;
    restart_hash(b);
}

uint64_t index_builder_cut(struct index_builder *b, uint64_t end)
{
    CHECK(end >= b->end && end <= b->at);
    if (b->hashes_put == b->firm.hashes) {
        continue_at_block(b, end / b->block);
    } else {
        uint64_t taken_back = b->total - b->firm.total;
        b->out.len -= taken_back < b->out.len ? (size_t)taken_back : b->out.len;
        b->crc = b->firm.crc;
        b->total = b->firm.total;
        b->hashes_put = b->firm.hashes;
        continue_at_block(b, b->hashes_put);
    }
    return b->total;
}

void index_builder_seal(struct index_builder *b)
{
    uint8_t hash[INDEX_HASH_SIZE];
    put_hashes(b, b->at);
    size_t at = begin_record(b, INDEX_SEAL);
    index_hash(b->hash, hash);
    restart_hash(b);
    buf_u64(&b->out, b->at);
    buf_bytes(&b->out, hash, sizeof hash);
    end_record(b, at);
}

/* ---- begin and end ---- */

static struct index_builder *builder_new(unsigned version, uint32_t step, uint32_t block)
{
    CHECK(step > 0 && block >= INDEX_TAIL);
    struct index_builder *b = MEM_NEW(
        struct index_builder, .out.max = INDEX_MAX, .version = version, .step = step,
        .block = block, .end = STORE_MAGIC, .place = STORE_MAGIC, .hash = XXH3_createState());
    CHECK(b->hash);
    stretch_begin(&b->stretch, b->place);
    restart_hash(b);
    return b;
}

struct index_builder *index_builder_new(uint64_t era, const char *name, uint32_t step,
                                        uint32_t block)
{
    return index_builder_new_version(INDEX_VERSION, era, name, step, block);
}

struct index_builder *index_builder_new_version(unsigned version, uint64_t era, const char *name,
                                                uint32_t step, uint32_t block)
{
    struct index_builder *b = builder_new(version, step, block);
    size_t name_len = strlen(name);
    buf_str(&b->out, INDEX_MAGIC);
    buf_u16(&b->out, (uint16_t)version);
    buf_u16(&b->out, (uint16_t)name_len);
    buf_u64(&b->out, era);
    buf_u32(&b->out, step);
    buf_u32(&b->out, block);
    buf_bytes(&b->out, name, name_len);
    if (!b->out.err) {
        b->crc = crc32c_of(0, b->out.data, b->out.len);
        buf_u32(&b->out, b->crc);
        b->total = b->out.len;
        save_firm_state(b);
    }
    return b;
}

void index_builder_free(struct index_builder *b)
{
    if (b) {
        gtid_set_free(b->added);
        gtid_set_free(b->group);
        gtid_set_free(b->all);
        XXH3_freeState(b->hash);
        mem_free(b->full);
        buf_free(&b->out);
        mem_free(b);
    }
}

uint64_t index_builder_at(const struct index_builder *b)
{
    return b->at;
}

uint64_t index_builder_place(const struct index_builder *b)
{
    return b->place;
}

uint32_t index_builder_tail(const struct index_builder *b)
{
    return b->place_tail;
}

struct buf *index_builder_out(struct index_builder *b)
{
    return &b->out;
}

/* ---- going on ---- */

[[nodiscard]] static bool load_set(struct index_builder *b, const struct index_record *record)
{
    if (record->flavour == FLAVOUR_NONE) {
        return true;
    }
    if (b->flavour == FLAVOUR_NONE) {
        set_flavour(b, record->flavour);
    }
    LOCAL_GTIDS(set) = gtid_set_new(record->flavour);
    return record->flavour == b->flavour && index_record_set(record, set, nullptr) == 0 &&
           gtid_set_union(b->group, set) == 0 && (!b->all || gtid_set_union(b->all, set) == 0);
}

/* Takes over an entry of the existing index. If it is the last of a group, also takes the record
 * with the group's GTIDs that must follow. Returns false if the index can only be continued before
 * this entry. */
[[nodiscard]] static bool load_entry(struct index_builder *b, struct index_walk *w,
                                     const struct index_record *entry, uint64_t limit)
{
    struct index_record sum;
    if (w->place > limit ||
        (w->in_group == INDEX_GROUP &&
         (index_walk_next(w, &sum, nullptr) != 1 || sum.kind != INDEX_GROUP_SUM))) {
        return false;
    }
    if (entry->vague && !b->vague) {
        become_vague(b);
    } else if (!b->vague && !load_set(b, entry)) {
        return false;
    }
    b->place_tail = entry->tail;
    b->in_group = w->in_group;
    if (b->in_group == 0 && b->group) {
        gtid_set_clear(b->group);
    }
    return true;
}

/* Takes over the hashes after the last entry, for blocks that end at or before `to`. */
static void load_hashes(struct index_builder *b, struct index_walk *good, uint64_t to)
{
    struct index_walk w = *good;
    struct index_record record;
    while (index_walk_next(&w, &record, nullptr) == 1 && record.kind == INDEX_HASH &&
           w.hashes * b->block <= to) {
        *good = w;
    }
}

/* Continues after the records before `w`: takes over their last CRC, the number of hashes, and the
 * size. */
static void load_records_before(struct index_builder *b, const struct index_walk *w,
                                const void *data)
{
    b->crc = w->crc;
    b->hashes_put = w->hashes;
    b->total = (uint64_t)(w->c.p - (const uint8_t *)data);
}

struct index_builder *index_builder_load(const void *data, size_t n, uint64_t era, const char *name,
                                         uint32_t step, uint32_t block, uint64_t limit,
                                         uint64_t size, size_t *kept)
{
    struct index_walk w;
    struct index_record record;
    *kept = 0;
    if (index_walk_begin(&w, data, n, era, name, nullptr) || w.step != step || w.block != block) {
        return nullptr;
    }
    struct index_builder *b = builder_new(w.version, step, block);
    struct index_walk good = w;
    while (index_walk_next(&w, &record, nullptr) == 1 && record.kind != INDEX_SEAL) {
        if (record.kind == INDEX_ENTRY) {
            if (!load_entry(b, &w, &record, limit)) {
                break;
            }
            good = w;
        }
    }
    b->end = b->place = good.place;
    /* The index has an entry about every `step` bytes. So if `limit` is that far after the last
     * entry, an entry is missing. The hashes that follow belong after that missing entry, so they
     * cannot be used. */
    bool hashes = limit >= b->place && limit - b->place < step;
    if (hashes) {
        load_hashes(b, &good, limit < size ? limit : size);
    }
    load_records_before(b, &good, data);
    save_firm_state(b);
    if (hashes) {
        load_hashes(b, &good, size);
        load_records_before(b, &good, data);
    }
    *kept = (size_t)b->total;
    continue_at_block(b, b->hashes_put);
    return b;
}
