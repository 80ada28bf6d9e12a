/* iterator.h: reads the committed events of the binlog files in order, from a given position.
 *
 * An iterator belongs to the env of its subscriber, and its file reads block that env. It returns
 * whole, checked events up to the watermark (large ones in pieces, after iterator_cut_large), and
 * never a part of a transaction whose end is not visible yet. Invalid data, such as a wrong
 * checksum or an impossible length, is an error with file and offset; the iterator never returns
 * all of such an event. */
#ifndef HOLDFAST_ITERATOR_H
#define HOLDFAST_ITERATOR_H

#include "protocol/binlog/event.h"
#include "protocol/binlog/gtid_start.h"
#include "storage/fileset.h"

struct iterator;

/* Errors of iterator_open_* and iterator_next. */
constexpr int ITERATOR_NOT_YET = E_AGAIN;         /* there is no file set or no file yet */
constexpr int ITERATOR_UNKNOWN_FILE = E_NOTFOUND; /* the file does not exist */
/* the position is below 4, or no event begins there */
constexpr int ITERATOR_BAD_POSITION = E_INVALID;
constexpr int ITERATOR_BEYOND = E_TOOBIG; /* the position is after the visible end of the file */
/* The iterator needs a file that was purged, or moved away by a reset. By GTID, that means that
 * the replica lacks transactions from such files. */
constexpr int ITERATOR_PURGED = E_CANCELED;
constexpr int ITERATOR_CORRUPT = E_CORRUPT; /* a file does not hold what was written */
/* The index of a file is being made again, or bytes are being downloaded from the archive. Try
   again at the next changed(). An iterator that is already open stays usable. */
constexpr int ITERATOR_WAITS = E_BUSY;
constexpr int ITERATOR_UNAVAILABLE = E_PEER; /* the same, but the last download has failed */
/* an iterator by position has come to the end of its era, and a newer era follows */
constexpr int ITERATOR_ERA_END = E_CLOSED;
/* MariaDB: the replica's GTID is not in the log, which has higher numbers of its domain. See
 * iterator_missing_gtid. */
constexpr int ITERATOR_DIVERGED = E_CONTRADICTION;
/* MariaDB, strict mode: the log has a higher number of the server that wrote the replica's GTID,
 * but not that GTID. */
constexpr int ITERATOR_HOLE = E_EXISTS;
/* MariaDB: the replica's position does not tell which transactions it lacks. Either it has no GTID
 * in a domain that the source's binlog does not show, or its GTID is in files of a new source that
 * the cluster has not copied. The error message tells the replica's operator what to do. */
constexpr int ITERATOR_UNDECIDABLE = E_REFUSED;

static inline bool iterator_may_retry(int rv)
{
    return rv == ITERATOR_WAITS || rv == ITERATOR_UNAVAILABLE;
}

struct iterator_event {
    /* The event as it is in the file, with header and checksum. Valid until the next call on the
     * iterator. */
    const uint8_t *bytes;
    size_t n;
    /* `bytes` is only the beginning of the event. Get all of it with iterator_next_piece; see
     * iterator_cut_large. */
    bool in_pieces;
    uint8_t type;
    uint64_t era;
    /* Name of the file. Valid until the iterator is closed or enters another file. */
    const char *file;
    uint64_t start, end;   /* where the event begins and ends in the file */
    bool new_file;         /* this is the first event that the iterator returns of this file */
    bool ends_transaction; /* a transaction ends with this event */
    bool inside;           /* a transaction is open after this event */
    /* Between the event before and this one, transactions were skipped, because the replica has
     * them. They ended at skipped_end in skipped_file. */
    bool skipped;
    char skipped_file[STORE_NAME_SIZE];
    uint64_t skipped_end;
    /* Only after iterator_report_left_out. If this is not NULL, there is no event: these
     * transactions were left out, and end at `end`. It is valid as long as `bytes` would be. */
    const struct gtid_set *left_out;
    /* With those transactions, or with this GTID event, a domain has come to the replica's
     * position. */
    bool reaches;
};

/* When new_file is set, the replica must first get a fake ROTATE to (file, start). If the event is
 * not the format description (the iterator began at a position > 4), the replica must also get that
 * description first (iterator_format). A caller may send both directly after opening, with the
 * place from iterator_where. It then ignores the first new_file. */

/* Opens an iterator at a file and position. File NULL or "" means the first file of the era;
 * "3/mysql-bin.000001" is a file of era 3. Era 0 means the newest era, or the newest one that has
 * the file. At position 4 the first event is the format description. At a later position the
 * iterator begins with the event there; iterator_format gives the description to send before it. */
[[nodiscard]] int iterator_open_position(struct store_sub *sub, uint64_t era, const char *file,
                                         uint64_t position, struct iterator **out,
                                         struct errmsg *em);
/* Like iterator_open_position, but if the position is inside a transaction or an event, begins
 * where that one begins. */
[[nodiscard]] int iterator_open_before(struct store_sub *sub, uint64_t era, const char *file,
                                       uint64_t position, struct iterator **out, struct errmsg *em);

/* After ITERATOR_ERA_END on an iterator by position: opens an iterator for the next era. The new
 * iterator leaves out all transactions that the cluster had before that era, so that no replica
 * gets them twice. Then call iterator_find_new, which moves to the first new transaction.
 * iterator_find_new returns 1 when it has found one, 0 if none is visible yet (call it again after
 * changed()), or an error of iterator_next. */
[[nodiscard]] int iterator_open_next_era(const struct iterator *ended, struct iterator **out,
                                         struct errmsg *em);
[[nodiscard]] int iterator_find_new(struct iterator *iterator, struct errmsg *em);
/* Like iterator_open_next_era, but the iterator leaves nothing out: it returns everything, from the
 * beginning of the era's first file. */
[[nodiscard]] int iterator_open_next_whole(const struct iterator *ended, struct iterator **out,
                                           struct errmsg *em);

/* Like iterator_open_position, for somebody who wants each transaction of the cluster once. The
 * iterator leaves out what the cluster had before the era, as if it had come from the older eras.
 * After ITERATOR_ERA_END, continue with iterator_open_next_once. */
[[nodiscard]] int iterator_open_once(struct store_sub *sub, uint64_t era, const char *file,
                                     uint64_t position, struct iterator **out, struct errmsg *em);
[[nodiscard]] int iterator_open_next_once(const struct iterator *ended, struct iterator **out,
                                          struct errmsg *em);

/* For filelist_search: may a replica with the GTID set `arg` begin at a file with this state? */
bool iterator_has_all_before(void *arg, const struct gtid_set *before);

/* Opens an iterator for a replica that has the transactions `have` (copied). For MySQL that is a
 * set; for MariaDB it is a position, with one GTID for each domain. The iterator begins at the
 * start of the newest file before which the replica lacks nothing. It leaves out the transactions
 * that the replica has. */
[[nodiscard]] int iterator_open_gtid(struct store_sub *sub, const struct gtid_set *have,
                                     struct iterator **out, struct errmsg *em);

/* MariaDB: the state of the binlog at a place in the newest era that has the file. An event must
 * begin at the place, or the file end there. The caller frees *state. The errors are those of
 * iterator_open_position. */
[[nodiscard]] int iterator_gtids_at(struct store_sub *sub, const char *file, uint64_t position,
                                    struct gtid_set **state, struct errmsg *em);

/* The next three are for MariaDB. Call them directly after iterator_open_gtid. */

/* In strict mode, a missing number at the replica's position is an error. Without `at_the_start`,
 * it is one only after a lower number of the same server; pass false if the source's own position
 * as a replica is unknown. */
void iterator_be_strict(struct iterator *iterator, bool at_the_start);
/* Says how the source treats the replica's GTID in this domain; by default, it has logged it. */
void iterator_set_start(struct iterator *iterator, uint32_t domain, enum gtid_start start);
/* From now on iterator_next reports what it leaves out with `left_out`, instead of `skipped`. */
void iterator_report_left_out(struct iterator *iterator);

/* MariaDB: does the iterator still look for a GTID that should be in the log? */
bool iterator_awaits_position(const struct iterator *iterator);
/* MariaDB: returns a GTID of the replica that has not come, although the iterator has left out
 * transactions of its domain with numbers as high. NULL: there is none. */
const struct gtid *iterator_passed_gtid(const struct iterator *iterator);

/* After ITERATOR_BAD_POSITION: what a server reports that takes the bytes at this offset for an
 * event. `iterator` is open in the same file, and has returned its format description. */
enum iterator_misreading { MISREAD_BOGUS, MISREAD_TOO_LARGE, MISREAD_TRUNCATED };
enum iterator_misreading iterator_misread(struct iterator *iterator, uint64_t offset);

/* From now on the iterator returns an event with rows, statements or data as soon as its beginning
 * is read, if the event has more than `size` bytes. The caller gets the rest in pieces with
 * iterator_next_piece. The checksum is compared before the last piece is returned, so nobody gets a
 * complete event with a wrong checksum. */
void iterator_cut_large(struct iterator *iterator, size_t size);
/* Returns the next piece of the last event, at most `max` bytes (`max` must be 4 or more). The
 * piece is valid until the next call on any iterator of the subscriber. Call it until all event->n
 * bytes have come, or call iterator_next to skip the rest. Returns 0 or an error. */
[[nodiscard]] int iterator_next_piece(struct iterator *iterator, size_t max, const uint8_t **bytes,
                                      size_t *n, struct errmsg *em);
/* Call this instead of iterator_next_piece to get the whole event at once, however large it is.
 * Call it again if iterator_may_retry says so. */
[[nodiscard]] int iterator_read_whole(struct iterator *iterator, struct iterator_event *event,
                                      struct errmsg *em);

/* For an iterator by position: may leave out transactions that only change rows of other tables
 * than these (protocol/binlog/pattern.h; the list must stay valid). It does so between two
 * transactions, where the file's index allows it, and reports that as it does for those that a
 * replica has. Call it before each read. Returns the bytes of index that it has read. */
size_t iterator_skip_other_tables(struct iterator *iterator, const char *patterns);

/* Frees the buffer while the iterator is idle. The last event is not valid any more. */
void iterator_free_buffer(struct iterator *iterator);

void iterator_close(struct iterator *iterator); /* NULL is allowed */

/* Returns 1 and the next event; 0 at the watermark (continue after changed()); or an error (see
 * above). After an error, call it again only if iterator_may_retry says so. */
[[nodiscard]] int iterator_next(struct iterator *iterator, struct iterator_event *event,
                                struct errmsg *em);

/* Whole transactions that follow each other, as they are in the file. */
struct iterator_run {
    const uint8_t *bytes; /* valid until the next call on any iterator of the same subscriber */
    size_t n;
    size_t events;
    const uint32_t *sizes; /* size of each event */
    const struct gtid_set *gtids;
    uint64_t end; /* offset in the file at which these transactions end */
};

/* Returns 1 and the next transactions, in at most `max` bytes. Returns 0 if the caller must call
 * iterator_next instead: nothing is visible, or the next event needs a closer look. `unusual` says
 * for each event type whether the caller wants to get such events one by one, from iterator_next.
 */
[[nodiscard]] int iterator_next_run(struct iterator *iterator, size_t max, const bool unusual[256],
                                    struct iterator_run *run, struct errmsg *em);

/* After ITERATOR_DIVERGED and ITERATOR_HOLE: the replica's GTID that is missing in the log. */
const struct gtid *iterator_missing_gtid(const struct iterator *iterator);

/* Call this after iterator_next returned 0. If transactions were left out since the last event,
 * returns true, once, and says where they ended. The caller can then send the replica a heartbeat
 * with that place, so that its position moves on. */
bool iterator_take_skipped(struct iterator *iterator, const char **file, uint64_t *end);

/* The current place of the iterator: after the last event that it returned or left out. */
void iterator_where(const struct iterator *iterator, uint64_t *era, const char **file,
                    uint64_t *offset);

/* The format description event of the current file: its bytes, and its decoded content as the
 * result. NULL if it has not been read yet. */
const struct event_format *iterator_format(const struct iterator *iterator, const uint8_t **bytes,
                                           size_t *n);

#endif
