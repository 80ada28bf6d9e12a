/* index.h: the index of a binlog file. About every 64 KiB it has an entry: a place where a
 * transaction ends, and the GTIDs since the entry before. It also has a hash of each MiB of the
 * file. An iterator uses the index to find its starting point without reading the whole file.
 *
 * The index is the file index/ERA/NAME.idx and is only appended to. Little endian; the number after
 * a colon is the size in bytes:
 *
 *     header   "HFIX" version:2 name_len:2 era:8 step:4 block:4 name crc32c:4
 *     record   len:4 crc32c:4 body         the CRC covers len and body and continues the one before
 *     body     ENTRY 1  flags:1 step:lenenc tail:4 tables set
 *              GROUP 2  flags:1 set
 *              HASH  3  xxh3:16
 *              SEAL  4  size:8 xxh3:16
 *     tables   count:1 and as many keys of 4 bytes; missing in version 2
 *     set      flavour:1 and the bytes of gtid_set_encode; only 0 if there are no GTIDs
 *
 * - header: `step` and `block` are index_step and index_block of struct store_options.
 * - ENTRY: a place where a transaction ends, `step` bytes after the place of the entry before (the
 *   first one counts from offset 4). That is at least the header's `step`. `set` has the GTIDs
 *   between the two places. `tail` is the CRC32C of the 64 bytes before the place (fewer at the
 *   beginning of the file); it proves that the index belongs to the file.
 *   `tables` are those whose rows were changed between the two places (storage/index_tables.h). A
 *   count of 255 has no keys, and means that any table may be concerned.
 * - GROUP: after each 32 entries, the union of their sets.
 * - HASH: the hash of the next `block` bytes of the file, from offset 0 on.
 * - SEAL: the size of the file, and the hash of the bytes after the last whole block.
 * - flags: 1 means that from here on GTIDs cannot say which transactions are before a place, so the
 *   sets are empty. Usually the reason is a transaction without a GTID, or a MariaDB server whose
 *   sequence numbers went back.
 *
 * All records describe bytes before the last transaction end. These bytes are never cut. There is
 * one exception: a checkpoint inside an open transaction also writes the hashes of that
 * transaction's blocks. They are removed if the transaction is cut. Otherwise an index becomes
 * shorter only at startup, or when fetched files are put in place.
 *
 * The records depend only on the bytes of the file, not on the pieces in which they arrived. So an
 * index that is rebuilt is identical, byte for byte. A HASH is before the first ENTRY whose place
 * is at or after the end of the hashed block.
 *
 * Iterators do not trust an index. They check its checksums, its name and era, the tail of a place,
 * and the event that they find there. An index that fails a check is rebuilt from its file
 * (storage/rebuild.c).
 *
 * The caller owns the structs and uses them on one thread at a time. Only index_check_place reads a
 * file. */
#ifndef HOLDFAST_STORAGE_INDEX_H
#define HOLDFAST_STORAGE_INDEX_H

#include "protocol/base/buf.h"
#include "protocol/base/cursor.h"
#include "protocol/binlog/gtid.h"
#include "storage/index_tables.h"
#include "storage/store.h"

#define INDEX_MAGIC "HFIX"

struct XXH3_state_s;

constexpr int INDEX_VERSION = 3;
/* The archive has this version, so that members write the same objects there, whichever version
 * of Holdfast they run. */
constexpr int INDEX_VERSION_WITHOUT_TABLES = 2;
constexpr int INDEX_STEP = 64 << 10;
constexpr int INDEX_BLOCK = 1 << 20;
constexpr int INDEX_GROUP = 32; /* entries in a group */
/* an entry has a checksum (`tail`) of this many binlog bytes before the offset that it points
 * to */
constexpr int INDEX_TAIL = 64;
constexpr int INDEX_HASH_SIZE = 16;
constexpr int INDEX_MAX = 1 << 30;

/* The path "dir/ERA/NAME.idx". Free it with mem_free. */
char *index_path(const char *index_dir, uint64_t era, const char *name);

/* The 128-bit XXH3 of the bytes given to `h` since its reset. It detects faulty disks, not
 * deliberate changes. */
void index_hash(const struct XXH3_state_s *h, uint8_t hash[INDEX_HASH_SIZE]);

/* ---- making one ---- */

struct index_builder;

/* The output buffer of the new builder already has the header. */
struct index_builder *index_builder_new(uint64_t era, const char *name, uint32_t step,
                                        uint32_t block);
struct index_builder *index_builder_new_version(unsigned version, uint64_t era, const char *name,
                                                uint32_t step, uint32_t block);
void index_builder_free(struct index_builder *b); /* NULL is allowed */

/* Continues an existing index, in its version. `limit` is a transaction end in the binlog file. The
 * function keeps the index's records up to the last entry that points to an offset at or below
 * `limit`. It also keeps the hashes after that entry, for blocks that end at or below `size`: the
 * file has not changed up to there. *kept is the number of bytes of `data` that these records have.
 * Returns NULL if nothing can be used.
 *
 * Then give the bytes of the file from index_builder_at on, and the transaction ends after
 * index_builder_place. */
[[nodiscard]] struct index_builder *index_builder_load(const void *data, size_t n, uint64_t era,
                                                       const char *name, uint32_t step,
                                                       uint32_t block, uint64_t limit,
                                                       uint64_t size, size_t *kept);

uint64_t index_builder_at(const struct index_builder *b); /* offset of the next byte to be given */
/* offset in the binlog file to which the last index entry points (its place); 4 if there is none */
uint64_t index_builder_place(const struct index_builder *b);
/* Returns the CRC32C of the INDEX_TAIL bytes of the binlog file before index_builder_place. */
uint32_t index_builder_tail(const struct index_builder *b);

/* Takes the next bytes of the file; the first ones have offset 0. Then give the transaction ends in
 * these bytes, and call index_builder_settle. The bytes must stay valid until then. */
void index_builder_bytes(struct index_builder *b, const uint8_t *bytes, size_t n);
void index_builder_settle(struct index_builder *b);

/* A transaction ends in the bytes that were given last. An end that was given before is ignored. */
void index_builder_txn(struct index_builder *b, const struct store_txn *txn);

/* Writes the hashes of all whole blocks now, without waiting for the end of the open
 * transaction. */
void index_builder_put_hashes(struct index_builder *b);

/* Call this when the file was cut to `end`, which is at or after the last transaction end. Give the
 * bytes from index_builder_at up to `end` again. Returns the new size of the index, including the
 * records in the output buffer. Records that had to go are removed from that buffer too. */
uint64_t index_builder_cut(struct index_builder *b, uint64_t end);

/* Ends the index with a SEAL record. No more bytes may be given. */
void index_builder_seal(struct index_builder *b);

/* The records to append to the index. The caller empties the buffer after writing them. */
struct buf *index_builder_out(struct index_builder *b);

/* ---- reading one ---- */

enum index_kind : uint8_t { INDEX_END, INDEX_ENTRY = 1, INDEX_GROUP_SUM, INDEX_HASH, INDEX_SEAL };

struct index_walk {
    struct cur c;
    unsigned version;
    uint32_t step, block;
    uint32_t crc;
    uint64_t place;  /* binlog offset to which the last index entry that was read points */
    uint64_t hashes; /* number of HASH records so far */
    unsigned in_group;
    /* A record said that from there on GTIDs cannot locate an offset, for example because a
     * transaction has no GTID. All later GTID sets are empty. */
    bool vague;
    bool sealed;
};

struct index_record {
    enum index_kind kind;
    bool vague;
    /* ENTRY: CRC32C of the binlog bytes just before the offset that the entry points to */
    uint32_t tail;
    /* ENTRY: the keys of its tables, unless it may concern any table */
    bool concerns_all;
    struct cur tables;
    uint64_t size;       /* SEAL: size of the file */
    const uint8_t *hash; /* HASH, SEAL: hash of a part of the file */
    enum flavour flavour;
    struct cur set;
};

/* E_CORRUPT: damaged, or the index of another file. E_VERSION: the index has another format
 * version. */
[[nodiscard]] int index_walk_begin(struct index_walk *w, const void *data, size_t n, uint64_t era,
                                   const char *name, struct errmsg *em);
/* Returns 1 and the next record, 0 at the end of the index, or E_CORRUPT if the index is torn or
 * damaged. */
[[nodiscard]] int index_walk_next(struct index_walk *w, struct index_record *record,
                                  struct errmsg *em);
/* Decodes the set of an ENTRY or GROUP into `set`, which is emptied first. */
[[nodiscard]] int index_record_set(const struct index_record *record, struct gtid_set *set,
                                   struct errmsg *em);

/* Checks that this is the complete index of a sealed file of `size` bytes; E_CORRUPT if not. */
[[nodiscard]] int index_check_sealed(const void *data, size_t n, uint64_t era, const char *name,
                                     uint64_t size, struct errmsg *em);

struct index_place {
    uint64_t offset; /* offset in the binlog file; 0: no place was found */
    uint32_t tail;
};

/* Checks that the index entry belongs to this file. E_CORRUPT: the bytes before place->offset do
 * not have the CRC place->tail. */
[[nodiscard]] int index_check_place(struct env_file *file, const struct index_place *place,
                                    struct errmsg *em);

/* Finds the last index entry that points to an offset at or below `limit`. Damage in the index
 * after that entry does not matter. */
void index_find_position(const void *data, size_t n, uint64_t era, const char *name, uint64_t limit,
                         struct index_place *place);

/* Finds the last indexed offset (place) at or below `limit` before which the replica lacks nothing.
 * passes() says whether the replica has all of `set`. For MySQL, `set` has the GTIDs between an
 * accepted place and the one in question; for MariaDB, the GTIDs from the beginning of the file to
 * that place. If passes() accepts a place, it must accept all earlier ones too.
 *
 * *state: for MariaDB, the GTIDs of the file up to the place found; the caller frees it. It is NULL
 * for MySQL, and if the index cannot be read. */
void index_find_gtid(const void *data, size_t n, uint64_t era, const char *name, uint64_t limit,
                     enum flavour flavour, bool (*passes)(void *arg, const struct gtid_set *set),
                     void *arg, struct index_place *place, struct gtid_set **state);

#endif
