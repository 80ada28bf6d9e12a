/* scan.h: reads a binlog file in steps, checks every event, and gives the bytes and the transaction
 * ends to an index builder. It is used to make an index, and to compare an index with its file.
 *
 * The caller owns the struct and uses it on one thread at a time. The calls block while they
 * read. */
#ifndef HOLDFAST_STORAGE_SCAN_H
#define HOLDFAST_STORAGE_SCAN_H

#include "protocol/base/buf.h"
#include "protocol/base/env.h"
#include "storage/index.h"

/* Does the file begin like a binlog file? E_CORRUPT if not. */
[[nodiscard]] int scan_magic(struct env_file *file, const char *path, struct errmsg *em);

/* A part of a file in memory. It moves over the file. */
struct scan_window {
    struct buf bytes;
    uint64_t at; /* offset of the bytes in the file */
};

constexpr int SCAN_WINDOW = 256 * 1024; /* bytes to read at once; more only for a larger event */

/* Returns n bytes at offset `at`, valid until the next call. The file should have bytes up to
 * `end`, which is not below at + n. E_CORRUPT: the file is shorter. */
[[nodiscard]] int scan_window_load(struct scan_window *window, struct env_file *file, uint64_t at,
                                   size_t n, uint64_t end, const uint8_t **bytes,
                                   struct errmsg *em);

struct scan;

/* Opens a scan of the events from offset `from` (4, or an offset that an index entry points to) to
 * offset `to`. The builder gets all bytes from its index_builder_at on. The caller still owns the
 * builder. */
[[nodiscard]] int scan_open(struct env *env, const char *path, struct index_builder *builder,
                            uint64_t from, uint64_t to, struct scan **out, struct errmsg *em);
void scan_close(struct scan *scan); /* NULL is allowed */

/* Scans about `bytes` more bytes. Returns 1 if there is more to scan, 0 if not, or an error that
 * names the file, such as E_CORRUPT. */
[[nodiscard]] int scan_step(struct scan *scan, uint64_t bytes, struct errmsg *em);

uint64_t scan_at(const struct scan *scan);
uint64_t scan_events(const struct scan *scan);
/* CRC32C of the file so far. Valid for a scan that began at 4. */
uint32_t scan_sum(const struct scan *scan);

/* Gives the bytes up to `to` to the builder without reading events. Use it for the bytes after the
 * last transaction end. */
[[nodiscard]] int scan_raw(struct env_file *file, const char *path, struct index_builder *builder,
                           uint64_t to, struct errmsg *em);

/* ---- the transactions in a file that may end anywhere ---- */

struct scan_found {
    uint64_t head;          /* end of the format description */
    uint64_t end;           /* end of the last complete transaction; 0: there is none */
    struct gtid_set *gtids; /* the scan adds to this set, or creates it; the caller frees it */
};

/* Reads from the transaction boundary `from` up to the first invalid event. `found` is valid after
 * an error too. Events need not be at their original offsets. */
[[nodiscard]] int scan_transactions(struct env *env, const char *path, uint64_t from,
                                    struct scan_found *found, struct errmsg *em);

/* ---- the index of a file that is still being fetched ---- */

/* The bytes are read from the file while it grows, or given by the caller that writes them. The
 * result is the same as that of writer_index.c and rebuild.c. */
struct index_ahead;

struct index_ahead *index_ahead_new(struct env *env, const char *path, uint64_t era,
                                    const char *name, uint32_t step, uint32_t block);
/* With `trust`, the checksums of single events are not checked. Use it if the whole file is
 * compared with its checksum before the index is used. */
void index_ahead_trust(struct index_ahead *a, bool trust);
void index_ahead_free(struct index_ahead *a); /* NULL is allowed */

/* Processes about `bytes` more bytes of the file. The file has `there` bytes now, and these do not
 * change any more. `last` are its last `n` bytes, if the caller has them in memory; with n = 0 they
 * are read from the file. Returns 1 if there is more to process, 0 if not. After an error the
 * struct is of no further use. */
[[nodiscard]] int index_ahead_step(struct index_ahead *a, uint64_t there, const uint8_t *last,
                                   size_t n, uint64_t bytes, struct errmsg *em);

/* Appends the index to `out`. The file has `size` bytes for now, index_ahead_step has processed
 * them all, and the last transaction ends at `boundary`. */
[[nodiscard]] int index_ahead_end(struct index_ahead *a, uint64_t boundary, uint64_t size,
                                  bool sealed, struct buf *out, struct errmsg *em);

/* Continues after an index_ahead_end without `sealed`. The file grows from its size at that time,
 * or from the boundary if the rest was cut. */
[[nodiscard]] int index_ahead_continue(struct index_ahead *a, struct errmsg *em);
/* `boundary` of the last index_ahead_end; 0: there was none since index_ahead_continue, or the file
 * was sealed */
uint64_t index_ahead_boundary(const struct index_ahead *a);

#endif
