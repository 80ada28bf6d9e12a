/* iterator_impl.h: private to storage/iterator*.c and search.c: the struct of an iterator, and the
 * functions that these files share. They call each other downwards only: iterator_open.c,
 * iterator_run.c and iterator_tables.c, iterator.c, then iterator_position.c and iterator_window.c.
 */
#ifndef HOLDFAST_STORAGE_ITERATOR_IMPL_H
#define HOLDFAST_STORAGE_ITERATOR_IMPL_H

#include "protocol/binlog/txn.h"
#include "storage/filelist.h"
#include "storage/impl.h"
#include "storage/index.h"
#include "storage/iterator.h"
#include "storage/scan.h"

/* The position of a MariaDB replica in one domain, while the iterator has not reached it yet; see
 * iterator_position.c. */
struct awaited {
    struct gtid gtid;
    /* The last GTID of the domain that the cluster had when the era began. FLAVOUR_NONE: the
     * iterator need not wait for it, or has passed it. */
    struct gtid end;
    /* The era's source had applied `gtid` but never wrote it to its binlog, so the iterator cannot
     * come to it. The replica lacks everything with a higher number in the domain. */
    bool unlogged;
    enum gtid_start start;
    bool prior; /* the iterator has passed lower numbers of the server that wrote `gtid` */
    /* The iterator has passed the same or higher numbers of the domain, so the replica may have
     * diverged. */
    bool passed;
};

struct iterator {
    struct store_sub *sub;
    /* the current file */
    struct fileset_file *file; /* the iterator holds one reference */
    struct env_file *handle;
    unsigned generation; /* generation of the file set when the file was opened */
    uint64_t at;         /* offset of the next event */
    /* The file can be read up to here. When the iterator gets there, it asks for the new limit. */
    uint64_t limit;
    struct scan_window window;
    struct event_format format;
    struct buf fde; /* the format description event; empty: not read yet */
    struct txn txn;
    bool shown; /* the iterator has returned at least one event of the current file */
    /* for leaving out transactions that the replica has */
    bool by_gtid;
    bool leaving_out; /* the iterator is skipping the current transaction */
    /* the iterator was opened by file and position, and has come from an older era */
    bool crossed;
    /* The GTIDs that the cluster had before the era of the file. NULL in the first era, and for
     * MySQL iterators by GTID. */
    struct gtid_set *held;
    uint64_t held_era;
    /* MariaDB: the iterator has entered an era after the first one, and has not read the GTID state
     * at the head of its first file there yet. */
    bool arriving;
    /* At the next transaction the iterator must search the index for an offset to skip to. It is a
     * search, or has just read MariaDB's GTID state at the head of an era's first file. */
    bool look;
    /* MySQL: the replica's set. Each transaction that the iterator returns is added. */
    struct gtid_set *have;
    /* MariaDB: the replica's GTIDs that the iterator has not come to yet; at most one for each
     * domain */
    struct awaited *unreached;
    size_t n_unreached;
    bool strict, strict_at_start, hole;
    /* see iterator_report_left_out; NULL: it was not called */
    struct gtid_set *left_out;
    bool reaches; /* a domain has come to the replica's position, and the caller was not told yet */
    struct gtid asked; /* the replica's GTID that an error is about; see iterator_missing_gtid */
    /* A place in the file to jump to. By GTID: the replica has all transactions before it. Offset
     * 0: none. */
    struct index_place jump;
    struct gtid_set *jump_state; /* MariaDB: the GTIDs of the file before that place */
    bool landed;                 /* the next event is the first one after a jump */
    /* for returning large events in pieces */
    size_t cut_size; /* events with more bytes than this are returned in pieces; 0: never */
    struct {
        uint64_t at;
        size_t left;
        /* All bytes of the event are in blocks that have a hash. These hashes are compared instead
         * of the event's own checksum. */
        bool hashed;
        size_t crc_size;
        uint32_t crc; /* CRC32 of the pieces so far */
    } rest;
    /* GTIDs and event sizes of the transactions that iterator_next_run returned last */
    struct gtid_set *run_gtids;
    struct buf run_sizes;
    struct { /* The hashes of the file's blocks from its index; see iterator_window.c. */
        bool known;
        uint8_t *hash;
        size_t n;
        uint64_t size;  /* end of the last block that has a hash */
        uint64_t block; /* bytes of a block */
        /* the bytes between these offsets have been checked against their hashes */
        uint64_t from, to;
    } hashes;
    struct { /* The parts of the file that concern only other tables; see iterator_tables.c. */
        uint64_t ordinal; /* of the file for which they were found; 0: none */
        struct buf parts;
        size_t next;
    } others;
    bool skipped;
    char skipped_file[STORE_NAME_SIZE];
    uint64_t skipped_end;
};

/* ---- iterator.c */

/* Puts file and offset in front of the message. If the file is damaged, reports that to the
 * loop. */
int iterator_at_fault(struct iterator *r, int rv, struct errmsg *em);
/* Reports damage to the loop if `rv` is ITERATOR_CORRUPT. */
void iterator_tell_damage(const struct iterator *r, int rv, const struct errmsg *em);
/* Opens the file at its first event. If its bytes cannot be read, the iterator stays where it is.
 */
[[nodiscard]] int iterator_open_file(struct iterator *r, struct fileset_file *file,
                                     struct errmsg *em);
void iterator_close_file(struct iterator *r);
/* Returns 1 if there is something to read at r->at, 0 at the watermark. */
[[nodiscard]] int iterator_find_readable(struct iterator *r, struct errmsg *em);
/* Loads the event at r->at. *n is the number of its bytes that are needed and loaded. If the caller
 * does not want the event itself, only its beginning is needed. */
[[nodiscard]] int iterator_load(struct iterator *r, bool wanted, struct event_header *h,
                                const uint8_t **event, size_t *n, struct errmsg *em);
bool iterator_replica_has(struct iterator *r, const struct gtid *gtid);
/* Searches the file's index for the last transaction end at or below offset `worth` that passes()
 * accepts, and sets r->jump to it. Without passes() it accepts every one. Does nothing if the jump
 * would save less than the distance between two index entries. ITERATOR_WAITS: the index must be
 * downloaded first, or it must be made again and the file is too large to be read instead. */
[[nodiscard]] int iterator_search_index(struct iterator *r, uint64_t worth, enum flavour flavour,
                                        bool (*passes)(void *arg, const struct gtid_set *set),
                                        void *arg, struct errmsg *em);
/* Looks in the index for the last place before which the replica has everything, and sets r->jump.
 * Returns 0 or ITERATOR_WAITS. */
[[nodiscard]] int iterator_find_jump(struct iterator *r, struct errmsg *em);
/* Like iterator_find_jump, but looks for the last place at or before `position`. */
[[nodiscard]] int iterator_find_position(struct iterator *r, uint64_t position, struct errmsg *em);
/* Continues at r->jump. */
void iterator_jump(struct iterator *r);
/* Notes that transactions were left out up to r->at. */
void iterator_note_skipped(struct iterator *r);
[[nodiscard]] int iterator_step(struct iterator *r, bool wanted, struct iterator_event *ev,
                                bool *show, struct errmsg *em);
/* Sets r->jump to the last indexed offset at or below `limit`, if there is one, and r->jump_state
 * to the file's GTIDs before it. Returns 0 or ITERATOR_WAITS. */
[[nodiscard]] int iterator_find_state(struct iterator *r, uint64_t limit, struct errmsg *em);

/* ---- iterator_position.c: MariaDB */

/* Has the source deleted this domain from its binlog state, and not used it since? Then the state
 * before a file has a mark that `held`, the state before the file's era, lacks. Both may be NULL.
 */
bool iterator_domain_is_deleted(const struct gtid_set *held, const struct gtid_set *before,
                                uint32_t domain);
/* Takes the replica's position, when the first file is opened. */
void iterator_await(struct iterator *r, const struct gtid_set *position);
/* Call this when the iterator has read the older eras and enters a new one. From now on it waits in
 * each domain for the last GTID of the older eras. */
void iterator_await_held(struct iterator *r);
/* Takes the GTID state at the head of the file with which the iterator entered an era after the
 * first one. NULL: the file has none. */
void iterator_take_head_state(struct iterator *r, const struct gtid_set *head);
/* Call it after iterator_take_head_state. ITERATOR_UNDECIDABLE: a GTID that is still awaited lies
 * before that head and in no older era, so the log cannot tell what has followed it. */
[[nodiscard]] int iterator_check_head(const struct iterator *r, const struct gtid_set *head,
                                      struct errmsg *em);
/* Like iterator_await_held, for an iterator that begins inside an era. `state` is that of the
 * source's binlog at its place. */
void iterator_await_rest(struct iterator *r, const struct gtid_set *state);
bool iterator_position_has(struct iterator *r, const struct gtid *gtid);
/* The iterator continues after `state`, the GTIDs of the file up to some place. If the replica's
 * GTID in a domain is the last one of that domain in `state`, the iterator stops waiting for it:
 * everything that follows in this domain is new to the replica. */
void iterator_drop_reached(struct iterator *r, const struct gtid_set *state);
/* `state` has the GTIDs of the file up to some place. Does the replica have them all, so that the
 * iterator may continue there? `arg` is the iterator. */
bool iterator_position_passes(void *arg, const struct gtid_set *state);
/* Called at the end of the log. Returns ITERATOR_DIVERGED if the iterator has not come to a GTID of
 * the replica's position, although the log has higher numbers of its domain. */
[[nodiscard]] int iterator_position_diverged(struct iterator *r, struct errmsg *em);

/* ---- iterator_window.c */

/* Gives the size of the iterator's file, which must be sealed. */
[[nodiscard]] int iterator_sealed_size(struct iterator *r, uint64_t *size, struct errmsg *em);
[[nodiscard]] int iterator_load_index(struct iterator *r, bool sealed, uint64_t size,
                                      struct buf *data, struct errmsg *em);
/* Sets the message and returns ITERATOR_WAITS. */
[[nodiscard]] int iterator_indexing(const struct iterator *r, struct errmsg *em);

/* Finds the block of the file that has offset `at`. False: its hash is not known. */
[[nodiscard]] bool iterator_find_block(struct iterator *r, uint64_t at, uint64_t *start,
                                       uint64_t *end);
/* Do these bytes have the hash of the block that begins at `start`? */
bool iterator_block_is_sound(const struct iterator *r, uint64_t start, const uint8_t *bytes,
                             size_t n);

void iterator_forget_hashes(struct iterator *r); /* call this before another file is opened */

/* Returns n bytes at offset `at`, which must be below the limit. They are valid until the next
 * call. */
[[nodiscard]] int iterator_bytes(struct iterator *r, uint64_t at, size_t n, const uint8_t **bytes,
                                 struct errmsg *em);

#endif
