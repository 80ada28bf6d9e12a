/* tail.h: reads the end of a dead source's binlog, and determines whether it can be cut off.
 *
 * The tail is everything after the place where the cluster's copy ends. Its transactions were never
 * acknowledged, so InnoDB has only prepared them. If they are not in the binlog at the server's
 * next start, InnoDB rolls them back. This works only for some kinds of transactions, and only if
 * the server has crashed. The functions here return an error at any sign that it would not work.
 *
 * A power cut can also leave the last write torn: the file is too short, or some of its blocks are
 * zeros, possibly with intact blocks after them.
 *
 * The functions do no I/O. The caller owns the struct, and frees its content with tail_free. */
#ifndef HOLDFAST_PROTOCOL_BINLOG_TAIL_H
#define HOLDFAST_PROTOCOL_BINLOG_TAIL_H

#include "protocol/binlog/cut_rows.h"
#include "protocol/binlog/txn.h"

constexpr int TAIL_FLAGS_OFFSET = EVENT_MAGIC_SIZE + 17; /* of the byte with a file's in-use bit */

struct tail {
    /* True: the tail has a transaction that the cluster does not hold. The cut is before the first
     * such transaction, at `file` and `offset`. The cluster may hold earlier transactions of the
     * tail, because the new source may have replicated them from the old one. Those must stay:
     * a replica ignores events with its own server_id, so it could never get them back. */
    bool found;
    size_t file; /* the file to cut; 0 is the first file that was given to tail_read_file */
    uint64_t offset;
    uint64_t transactions; /* number of transactions to cut off */
    /* tables that the transactions to cut off change: a line "database<TAB>table" for each */
    struct buf tables;
    struct cut_rows rows;
    bool tables_unknown; /* the tail has unreadable events, so `tables` may be incomplete */
    /* called for each event to cut off; may be NULL */
    void (*list)(void *arg, const struct event_format *f, const uint8_t *event, uint64_t offset);
    void *list_arg;

    /* The data will be replaced, so the tail only has to be unacknowledged, and need not roll back.
     */
    bool is_discarded;

    /* private to tail.c */
    const struct gtid_set *held;
    /* The GTIDs to cut off. MySQL: `last` has them all. MariaDB: `first` and `last` have the first
     * and the last GTID of each (domain, server). */
    struct gtid_set *first, *last;
    struct buf sessions;
    struct event_format format;
    struct txn txn;
    size_t files;
    uint32_t server_id;
    bool in_use, restarted, session_known;
    uint64_t torn_at;  /* offset of the first unreadable event in the newest file; 0: none */
    bool bad_checksum; /* that event is complete, so the server's recovery may accept it */
};

/* `held` has the GTIDs that the cluster holds. The set must stay valid until tail_free. */
void tail_init(struct tail *t, const struct gtid_set *held);
void tail_free(struct tail *t);

/* Reads the events of a binlog file from offset `from` on; `file` has all n bytes of the file. Call
 * this for each file in order, and then tail_end. An error says why the tail must not be cut. */
[[nodiscard]] int tail_read_file(struct tail *t, const uint8_t *file, size_t n, uint64_t from,
                                 struct errmsg *em);
[[nodiscard]] int tail_end(struct tail *t, struct errmsg *em);
/* Appends the GTIDs to cut off as text, in the format that gtid_find_cut reads. */
void tail_print_gtids(const struct tail *t, struct buf *out);

/* For a crashed server that remains the source: sets *end to the last transaction boundary before
 * the first incomplete or damaged event, or to n if the file is intact. The cluster holds the file
 * up to `held`, and *end is never less than that. After an error the file must not be truncated. */
[[nodiscard]] int tail_find_intact_end(const uint8_t *file, size_t n, uint64_t held, uint64_t *end,
                                       struct errmsg *em);

/* May the file have a statement that begins with `words`, at `from` or later? Text in a row does
 * not count, except where damage makes it impossible to tell events apart. */
bool tail_may_have_statement(const uint8_t *file, size_t n, uint64_t from, const char *words);

/* Returns the checksum of the cluster's copy of the first n bytes of a file. That copy never has
 * the in-use bit. */
uint32_t tail_checksum(const uint8_t *file, size_t n);

/* Reads the header of a file's first event, which is its format description. */
[[nodiscard]] int tail_read_head(const uint8_t *file, size_t n, struct event_header *h,
                                 struct errmsg *em);

#endif
