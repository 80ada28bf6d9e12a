/* verify.h: reads binlog files from beginning to end, and says whether they still hold what was
 * written. It checks the checksum of every event, the order of events and transactions, the
 * checksum that the cluster agreed on, the hashes in the index, and the index itself.
 *
 * verify_begin is called on the loop and starts a thread, which works in small steps and reads at
 * most `rate` bytes a second. The callbacks run on the loop, never inside verify_begin. The struct
 * is freed before done() runs, or after verify_stop. */
#ifndef HOLDFAST_STORAGE_VERIFY_H
#define HOLDFAST_STORAGE_VERIFY_H

#include "storage/store.h"

struct verify;

struct verify_file {
    uint64_t era;
    const char *name;
    /* Bytes to check, from the beginning of the file up to a transaction end. All of them must be
     * written already (see store_drain). */
    uint64_t size;
    bool sealed;  /* nothing will be added to the file */
    uint32_t sum; /* the expected CRC32C of the whole file; 0: unknown */
};

enum verify_verdict {
    VERIFY_SOUND,
    VERIFY_DAMAGED,       /* the file does not hold what was written */
    VERIFY_INDEX_DAMAGED, /* the file is sound, but its index is missing or damaged */
    /* the file's index was missing or damaged, and was made again (only with `rebuild`) */
    VERIFY_INDEX_MADE,
    VERIFY_UNREADABLE /* a file operation failed, so it is unknown whether the file is sound */
};

struct verify_result {
    const struct verify_file *file; /* valid during the callback */
    uint64_t events;
    enum verify_verdict verdict;
    const char *text; /* what is wrong, including the file's name; "" if nothing is */
};

struct verify_handler {
    /* `bytes` of `of` bytes have been read, in all files together. Called at most once a step. May
     * be NULL. */
    void (*progress)(void *owner, uint64_t bytes, uint64_t of);
    void (*result)(void *owner, const struct verify_result *result); /* called for each file */
    void (*done)(void *owner); /* called after all files; `verify` is not valid any more */
};

/* Starts the check of these files (copied; oldest first). Rate 0: as fast as possible. With
 * `rebuild`, damaged indexes of sealed files are made again. The index of the newest file is made
 * again when the daemon starts next time. */
[[nodiscard]] int verify_begin(struct env *loop, struct store *store,
                               const struct verify_file *files, size_t n, uint64_t rate,
                               bool rebuild, const struct verify_handler *handler, void *owner,
                               struct verify **out, struct errmsg *em);

/* Stops the check. Waits for the current step; no callback follows. Must not be called after
 * done(). */
void verify_stop(struct verify *verify);

#endif
