/* wal_format.h: how segments and records are stored on disk. Shared by the writer (wal.c) and the
 * recovery (wal_recover.c). */
#ifndef HOLDFAST_RAFT_WAL_FORMAT_H
#define HOLDFAST_RAFT_WAL_FORMAT_H

#include "raft/wal/wal.h"

#include "protocol/base/cursor.h"

enum {
    WAL_VERSION = 1,
    WAL_HEADER_BYTES = 36, /* used bytes of a segment's header; the rest of block 0 is zero */
    WAL_RECORD_HEAD = 56,  /* bytes of a record's header */
    WAL_SPARES_READY = 4,  /* most spare files that are made ahead for a log that grows */
    WAL_ZERO_CHUNK = 1 << 20,
};

/* Record types in addition to raft's own (1 to 255). */
enum { WAL_TYPE_TRUNCATE = 0x100, WAL_TYPE_RESET = 0x101 };

enum { WAL_LAST_OF_WRITE = 1 }; /* flag of the last record of each write */

#define WAL_SEGMENT_MAGIC 0x314c4157534c4448ull /* "HDLSWAL1" */
#define WAL_RECORD_MAGIC 0x52574648u            /* "HFWR" */

static inline size_t wal_round_up(size_t n) /* rounds up to a whole block */
{
    return (n + ENV_BLOCK - 1) / ENV_BLOCK * ENV_BLOCK;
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
    bool has_leftovers;   /* wal_read found bytes after `end` that wal_resume has to zero */
    uint8_t *block;       /* buffer for writes, aligned; room for WAL_WRITE_MAX and one block */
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
bool wal_record_get(const uint8_t *at, size_t left, uint64_t epoch, struct wal_head *head,
                    const uint8_t **data);

struct wal_header { /* a segment's header, decoded */
    uint32_t version;
    uint64_t epoch;
    uint64_t write_no; /* number of the first write in the segment */
    uint32_t prev;     /* checksum of the last record in the segment before it */
    uint32_t crc;      /* checksum of this header; the segment's first record has it as `prev` */
};

/* Returns the header's checksum, which the first record has as `prev`. */
uint32_t wal_header_put(uint8_t *block, uint64_t epoch, uint64_t write_no, uint32_t prev);
bool wal_header_get(const uint8_t *block, size_t n, struct wal_header *header);

void wal_segment_path(const struct wal *wal, uint64_t epoch, char *path, size_t size);
void wal_path(const struct wal *wal, const char *name, char *path, size_t size);

/* Opens a segment or a spare file as wal->file. A write to it returns after it is on disk. */
int wal_open_file(struct wal *wal, const char *path, struct errmsg *em);
/* Zeroes the file from `from` to the end of the segment, durably. `zeros` is an aligned buffer of
 * WAL_ZERO_CHUNK bytes, and is zeroed too. */
int wal_zero(struct env_file *file, uint64_t from, uint8_t *zeros, struct errmsg *em);

/* Reads all segments and spare files, and fills in `wal`; see wal_read. */
int wal_recover(struct wal *wal, struct wal_mark mark, struct wal_found *found,
                struct wal_damage *damage, struct errmsg *em);

#endif
