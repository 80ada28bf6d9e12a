/* binlogs.h: loads sample binlog files and splits them into events and transactions, for the
 * tests of storage/. Also has functions that put such a file into a store and check the result. */
#ifndef TESTS_UNIT_BINLOGS_H
#define TESTS_UNIT_BINLOGS_H

#include "protocol/base/env.h"
#include "protocol/binlog/event.h"
#include "protocol/binlog/gtid.h"
#include "storage/store.h"

struct binlog_event {
    uint64_t start, end;
    uint8_t type;
    bool boundary; /* no transaction is open after the event */
    bool ends_txn;
    bool in_txn; /* the event belongs to a transaction */
    bool has_gtid;
    struct gtid gtid; /* GTID of that transaction */
};

struct binlog {
    char name[64]; /* "mysql-bin.000001" */
    uint8_t *bytes;
    size_t n;
    struct binlog_event *events;
    size_t n_events;
    struct store_txn *txns; /* where each transaction ends */
    size_t n_txns;
    struct gtid_set *state_before; /* GTIDs in PREVIOUS_GTIDS or GTID_LIST */
};

/* Loads a sample. If it cannot be read, an assertion fails and the result is NULL. */
struct binlog *binlog_load(const char *dir, const char *name);
/* The same file without checksums, as a source with binlog_checksum = NONE writes it. Not for
 * MySQL 8.0 and later: there the GTID events contain the length of the transaction, which would
 * be wrong. */
struct binlog *binlog_load_bare(const char *dir, const char *name);
/* Does the same with a file that a test has built. The bytes are copied. */
struct binlog *binlog_made(const char *name, const void *bytes, size_t n);
void binlog_free(struct binlog *b);

/* Loads a history of `n` files: three to an era, each made from the same sample. The first file has
 * number 0. */
void binlog_load_eras(struct binlog **files, size_t n);
uint64_t binlog_era(size_t i); /* the era of file number i */
void binlog_free_all(struct binlog **files, size_t n);

/* The last offset at or below `end` at which no transaction is open. */
uint64_t binlog_boundary(const struct binlog *b, uint64_t end);

/* The transactions that end after `from`, up to and including `to`, for store_write. */
struct store_txns binlog_txns(const struct binlog *b, uint64_t from, uint64_t to);

/* Opens a store in the data directory `dir`. If that fails, the test fails. */
struct store *binlog_store(struct env *loop, const char *dir);
struct store *binlog_store_with(struct env *loop, const char *dir,
                                const struct store_options *options);
void binlog_store_close(struct env *loop, struct store *store);

/* Makes a directory below unit_tmpdir if it does not exist. Free the path with mem_free. */
char *binlog_dir(const char *name);

/* Gives the whole file to the store: one store_file, then writes of at most `piece` bytes.
 * *index is the raft index of the last job and is increased for each job. */
void binlog_put(struct store *store, const struct binlog *b, uint64_t era, size_t piece,
                uint64_t *index);

/* Does the file on disk have the same bytes as `b`? */
bool binlog_same(struct env *env, const char *dir, uint64_t era, const struct binlog *b);

/* Is the index on disk the same as one that is made from the file now? `options` must be those
 * of the store. */
bool binlog_index_same(struct env *env, const char *dir, uint64_t era, const struct binlog *b,
                       const struct store_options *options, bool sealed);

/* Does the list of names of an era (mysql-bin.index) have this text? */
bool binlog_names_are(struct env *env, const char *dir, unsigned era, const char *want);

bool binlog_is_there(struct env *env, const char *dir, const char *path);

/* Initializes `out` and reads the whole file into it. Returns false if the file cannot be read.
 * Call buf_free in both cases. */
bool binlog_read(struct env *env, struct buf *out, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));

#endif
