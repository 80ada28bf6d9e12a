/* wal_format.h: how segments and records are stored on disk. Shared by the writer (wal.c) and the
 * recovery (wal_recover.c). */
#ifndef HOLDFAST_RAFT_WAL_FORMAT_H
#define HOLDFAST_RAFT_WAL_FORMAT_H

#include "raft/wal/wal.h"

#include "protocol/base/cursor.h"

constexpr int WAL_VERSION = 2;
/* only read; a log that version 0.4 began may still have one */
constexpr int WAL_VERSION_UNSTAMPED = 1;
/* used bytes of a segment's header; the rest of block 0 is zero */
constexpr int WAL_HEADER_BYTES = 36;
constexpr int WAL_RECORD_HEAD = 56; /* bytes of a record's header */
constexpr int WAL_SPARES_READY = 4; /* most spare files that are made ahead for a log that grows */
constexpr int WAL_FILL_CHUNK = 1 << 20;
/* every byte of a new file; failing disks do not produce this value */
constexpr int WAL_FILLER = 0xd3;

/* Record types in addition to raft's own (1 to 255). */
constexpr int WAL_TYPE_TRUNCATE = 0x100;
constexpr int WAL_TYPE_RESET = 0x101;

constexpr int WAL_LAST_OF_WRITE = 1; /* flag of the last record of each write */

#define WAL_SEGMENT_MAGIC 0x314c4157534c4448ull /* "HDLSWAL1" */
#define WAL_RECORD_MAGIC 0x52574648u            /* "HFWR" */

/* Returns how many bytes of records a block has room for. */
static inline size_t wal_block_data(bool is_stamped)
{
    return is_stamped ? ENV_BLOCK / WAL_SECTOR * WAL_SECTOR_DATA : ENV_BLOCK;
}

/* Returns how many blocks `n` bytes of records need. */
static inline size_t wal_blocks_for(size_t n, bool is_stamped)
{
    return (n + wal_block_data(is_stamped) - 1) / wal_block_data(is_stamped);
}

struct wal {
    struct env *env;
    char *dir;
    struct wal_segment *segments; /* oldest first; the last is the one being written */
    size_t n_segments;
    uint64_t next_spare; /* N in the name of the next preallocated file, spare-N */
    char (*spares)[WAL_NAME_MAX];
    size_t n_spares;
    bool spare_begun; /* a spare file is being made or deleted */
    size_t rolls;     /* segments that were begun since wal_read or wal_shrink */
    bool shrinks;     /* spare files beyond the first are being deleted */
    /* making a spare file failed; the next attempt comes when the next segment begins */
    bool spare_failed;
    struct env_file *file; /* the last segment, open for writing */
    uint64_t end;          /* offset of the next write, a multiple of ENV_BLOCK */
    uint64_t write_no;     /* number of the next write */
    /* Checksum of the last record, or of the segment's header if that has no record yet. The next
     * record contains it. */
    uint32_t chain;
    struct wal_mark mark; /* the last complete write */
    bool has_leftovers;   /* wal_read found bytes after `end` that wal_resume has to overwrite */
    uint8_t *block;       /* buffer for writes, aligned; room for a segment */
};

struct wal_head { /* a record's header, decoded */
    uint32_t crc;
    uint32_t prev;
    uint64_t epoch;
    uint64_t write_no;
    uint64_t index;
    uint64_t term;
    uint32_t len;
    uint16_t type;
    uint16_t flags;
};

/* Writes a record, its header and `data`, to `to`, which has room for WAL_RECORD_HEAD + len bytes.
 * Returns the record's checksum. */
uint32_t wal_record_put(uint8_t *to, const struct wal_head *head, const void *data);

/* Reads the record at `at`. False: there is no complete and valid record with this epoch (the
 * number of the log file, which each of its records repeats). */
[[nodiscard]] bool wal_record_get(const uint8_t *at, size_t left, uint64_t epoch,
                                  struct wal_head *head, const uint8_t **data);

struct wal_header { /* a segment's header, decoded */
    uint32_t version;
    uint64_t epoch;
    uint64_t write_no; /* number of the first write in the segment */
    uint32_t prev;     /* checksum of the last record in the segment before it */
    uint32_t crc;      /* checksum of this header; the segment's first record has it as `prev` */
};

/* Returns the header's checksum, which the first record has as `prev`. */
uint32_t wal_header_put(uint8_t *block, const struct wal_header *header);
[[nodiscard]] bool wal_header_get(const uint8_t *block, size_t n, struct wal_header *header);

enum wal_sector_kind {
    WAL_SECTOR_DAMAGED, /* nothing that the log has ever written */
    WAL_SECTOR_FILLER,
    WAL_SECTOR_WRITTEN
};

struct wal_stamp { /* the end of a sector, decoded */
    enum wal_sector_kind kind;
    uint32_t write_no; /* the low bits of the number of the write */
    uint16_t blocks;   /* the length of that write */
};

/* Spreads the records of one write, which are padded to `blocks` times wal_block_data, over that
 * many whole blocks, and stamps each sector. */
void wal_stamp_write(uint8_t *bytes, size_t blocks, uint64_t write_no);
struct wal_stamp wal_stamp_get(const uint8_t sector[WAL_SECTOR]);
/* Removes the stamps from the whole sectors in `bytes`. Returns the new length. */
size_t wal_unstamp(uint8_t *bytes, size_t n);
/* Converts an offset in the result of wal_unstamp to the offset in the file. */
size_t wal_file_offset(size_t at, bool is_stamped);

void wal_segment_path(const struct wal *wal, uint64_t epoch, char *path, size_t size);
void wal_path(const struct wal *wal, const char *name, char *path, size_t size);

/* Opens a segment or a spare file as wal->file. A write to it returns after it is on disk. */
[[nodiscard]] int wal_open_file(struct wal *wal, const char *path, struct errmsg *em);
/* Writes WAL_FILLER from `from` to the end of the segment, durably. `chunk` is an aligned buffer of
 * WAL_FILL_CHUNK bytes, and is filled too. */
[[nodiscard]] int wal_fill(struct env_file *file, uint64_t from, uint8_t *chunk, struct errmsg *em);

/* Reads all segments and spare files, and fills in `wal`; see wal_read. */
[[nodiscard]] int wal_recover(struct wal *wal, struct wal_mark mark, struct wal_found *found,
                              struct wal_damage *damage, struct errmsg *em);

#endif
