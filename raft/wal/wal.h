/* wal.h: the write-ahead log of raft entries, in segments on disk. All calls block.
 *
 * Owner: raft/core/io.c. Calls before libraft is started run on the loop env, all later ones on the
 * wal env, one at a time. Records are on stable storage when wal_append returns. A failed write is
 * never retried, because the page cache cannot be trusted after it: the caller terminates the
 * process.
 *
 * Layout: files raft/wal-EPOCH (16 hex digits, ascending) of WAL_SEGMENT bytes. They are filled
 * before their first use. A file for a later segment is called raft/spare-N. It is an old segment
 * that will be used again, or was preallocated. A quiet log has one of them. A log that grows makes
 * more, and keeps at most WAL_SPARES_MAX. Block 0 is the segment's header. Each write begins at a
 * new block, so it never touches a block with acknowledged records. A record has the epoch of its
 * segment, the number of its write, and the checksum of the record before it. So leftovers in a
 * recycled segment are never mistaken for records.
 *
 * Each sector ends with a stamp, which names its write. A disk writes a sector completely or not at
 * all, so a torn write leaves a sector with the filler or with an older stamp. An invalid last
 * write without such a sector was complete, may have been acknowledged, and is damaged. The filler
 * is not zero, so that sectors which read as zeros are damage too.
 *
 * Opening takes two steps, so that the caller can record a loss before anything is repaired.
 * wal_read changes no segment. Then wal_resume continues an intact log, and erases a torn last
 * write; or wal_rewrite replaces a damaged log. */
#ifndef HOLDFAST_RAFT_WAL_H
#define HOLDFAST_RAFT_WAL_H

#include "protocol/base/env.h"

/* bytes */
constexpr int WAL_SECTOR = 512;
constexpr int WAL_STAMP = 8;
constexpr int WAL_SECTOR_DATA = WAL_SECTOR - WAL_STAMP;
constexpr int WAL_SEGMENT = 8 << 20;
constexpr int WAL_WRITE_MAX = (WAL_SEGMENT - ENV_BLOCK) / WAL_SECTOR * WAL_SECTOR_DATA;
constexpr int WAL_SPARES_MAX = 20;
constexpr int WAL_NAME_MAX = 32;
constexpr int WAL_PATH_MAX = 4096;

struct wal;

struct wal_record {
    uint64_t index;
    uint64_t term;
    uint16_t type;
    const void *data;
    size_t len;
};

/* The records that wal_read has read. Their data belongs to the caller, one mem block each (NULL
 * when empty). Free it with wal_found_free. */
struct wal_found {
    uint64_t first; /* log index of records[0]; valid only if n > 0 */
    struct wal_record *records;
    size_t n;
    bool torn; /* the last write is unfinished */
};

/* Identifies a write that has reached stable storage. All zeros: none. */
struct wal_mark {
    uint64_t write_no;
    uint32_t chain; /* checksum of the write's last record */
};

struct wal_damage {
    struct errmsg why;     /* the first damage, with file and offset; "": the log is intact */
    struct wal_found rest; /* the records after the last damage, if they are the end of the log */
};

/* Reads the log, which is known to have had the write `mark`. `found` gets the records before the
 * first damage. Damage is not an error. The caller frees `found` and damage->rest. */
[[nodiscard]] int wal_read(struct env *env, const char *dir, struct wal_mark mark, struct wal **wal,
                           struct wal_found *found, struct wal_damage *damage, struct errmsg *em);
[[nodiscard]] int wal_resume(struct wal *wal, struct errmsg *em);
/* Writes a new log that begins at index kept->first and has these records. The old segments are
 * renamed to damaged-EPOCH: they may hold the last copy of an entry. */
[[nodiscard]] int wal_rewrite(struct wal *wal, const struct wal_found *kept, struct errmsg *em);
/* Deletes the files damaged-EPOCH that an earlier wal_rewrite has left. */
[[nodiscard]] int wal_remove_damaged(struct wal *wal, struct errmsg *em);
struct wal_mark wal_last_write(const struct wal *wal);
void wal_found_free(struct wal_found *found);
void wal_close(struct wal *wal);

/* Appends records, in one or more writes. A record whose index exists already replaces everything
 * from that index on. */
[[nodiscard]] int wal_append(struct wal *wal, const struct wal_record *records, size_t n,
                             struct errmsg *em);

/* Forgets all records from `index` on. */
[[nodiscard]] int wal_truncate(struct wal *wal, uint64_t index, struct errmsg *em);

/* Forgets all records. The next one will have `index`. */
[[nodiscard]] int wal_reset(struct wal *wal, uint64_t index, struct errmsg *em);

/* Drops the oldest files (segments) of the log, as long as they have no record above `index`. The
 * newest one always stays. Dropped files are kept for reuse, or deleted. */
[[nodiscard]] int wal_compact(struct wal *wal, uint64_t index, struct errmsg *em);

/* ---- scrubbing ---- */

struct wal_segment {
    uint64_t epoch;
    uint64_t max_index;  /* highest index of its records; 0: it has none */
    uint64_t next_write; /* number of the first write that is not in this segment */
    uint32_t chain;      /* checksum of its last record, or of its header */
    bool is_stamped;
    bool condemned;
};

/* Copies the oldest segment whose epoch is above `after`. False: there is none. */
[[nodiscard]] bool wal_segment_after(const struct wal *wal, uint64_t after,
                                     struct wal_segment *segment);
/* Reads the segment from the disk. May run on any env while the log is being written. E_CORRUPT:
 * the segment is damaged, or has left the log meanwhile. */
[[nodiscard]] int wal_check_segment(struct env *env, const char *dir,
                                    const struct wal_segment *segment, struct errmsg *em);
/* Stops writing to a damaged segment. wal_compact deletes it instead of reusing it. E_NOTFOUND: it
 * has left the log. */
[[nodiscard]] int wal_condemn(struct wal *wal, uint64_t epoch, struct errmsg *em);
bool wal_has_condemned(const struct wal *wal);

/* ---- spare files ---- */

/* Says that little is being written. The log frees its buffer, and needs only one spare file until
 * it grows again. */
void wal_shrink(struct wal *wal);

/* Work on spare files, which would make an append wait. Either one is filled to become a
 * later segment, or those that are not needed are deleted. There is one such job at a time.
 * wal_spare_begin and wal_spare_take are called on the env that appends. wal_spare_run is called
 * between them, on another env. */
struct wal_spare {
    struct env *env;         /* the env on which wal_spare_run runs */
    char path[WAL_PATH_MAX]; /* the file to make, or the directory of `surplus` */
    char surplus[WAL_SPARES_MAX][WAL_NAME_MAX];
    size_t n_surplus; /* 0: the job makes a file */
    int rv;
    struct errmsg em;
};

/* returns false if there is nothing to do now */
bool wal_spare_begin(struct wal *wal, struct wal_spare *spare);
/* Blocks while it writes a whole segment, or deletes files. */
void wal_spare_run(struct wal_spare *spare);
/* After a failure (spare->rv) no job begins until the next segment does. An append that finds no
 * file makes its own, or fails. */
void wal_spare_take(struct wal *wal, struct wal_spare *spare);

#endif
