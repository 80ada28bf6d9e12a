/* search.h: finds the place in the binlog at which an iterator has to begin, for a time or for some
 * GTIDs. It reads a few small parts of a few files, however long the log is.
 *
 * The functions belong to the env of the subscriber, and block it. Their errors are those of
 * iterator_open_position. Each place is between two transactions. It may be in the part of an era
 * that repeats older transactions; iterator_open_once leaves those out. */
#ifndef HOLDFAST_STORAGE_SEARCH_H
#define HOLDFAST_STORAGE_SEARCH_H

#include "storage/iterator.h"

struct search_place {
    uint64_t era;
    char file[STORE_NAME_SIZE];
    uint64_t offset;
    bool is_first; /* the log has no transaction before it */
};

/* The first transaction that was committed at `since` or later, or else the end of the log.
 * `since` is in seconds since 1970. */
[[nodiscard]] int search_time(struct store_sub *sub, uint32_t since, struct search_place *place,
                              struct errmsg *em);
/* A place shortly before the first of these transactions. For MariaDB, each GTID also includes the
 * later GTIDs of its server. ITERATOR_PURGED: one of them is older than the oldest file. */
[[nodiscard]] int search_gtids(struct store_sub *sub, const struct gtid_set *gtids,
                               struct search_place *place, struct errmsg *em);
/* A place shortly before this position. `file` is as for iterator_open_position. */
[[nodiscard]] int search_position(struct store_sub *sub, const char *file, uint64_t position,
                                  struct search_place *place, struct errmsg *em);
[[nodiscard]] int search_end(struct store_sub *sub, struct search_place *place, struct errmsg *em);

/* Is `a` before `b` in the log? A place whose file is gone is before all others. */
bool search_is_before(struct store_sub *sub, const struct search_place *a,
                      const struct search_place *b);
/* The size of the log from the place on, in bytes. */
uint64_t search_bytes_after(struct store_sub *sub, const struct search_place *place);

#endif
