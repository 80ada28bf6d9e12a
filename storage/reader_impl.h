/* reader_impl.h: private to storage/reader*.c and search.c: the struct of a reader, and the
 * functions that these files share. They call each other downwards only: reader_open.c,
 * reader_run.c and reader_tables.c, reader.c, then reader_position.c and reader_window.c. */
#ifndef HOLDFAST_STORAGE_READER_IMPL_H
#define HOLDFAST_STORAGE_READER_IMPL_H

#include "protocol/binlog/txn.h"
#include "storage/filelist.h"
#include "storage/impl.h"
#include "storage/index.h"
#include "storage/reader.h"
#include "storage/scan.h"

/* The position of a MariaDB replica in one domain, while the reader has not reached it yet; see
 * reader_position.c. */
struct awaited {
    struct gtid gtid;
    /* The last GTID of the domain that the cluster had when the era began. FLAVOUR_NONE: the reader
     * need not wait for it, or has passed it. */
    struct gtid end;
    /* The era's source had applied `gtid` but never wrote it to its binlog, so the reader cannot
     * come to it. The replica lacks everything with a higher number in the domain. */
    bool unlogged;
    bool prior; /* the reader has passed lower numbers of the server that wrote `gtid` */
    /* The reader has passed the same or higher numbers of the domain, so the replica may have
     * diverged. */
    bool passed;
};

struct reader {
    struct store_sub *sub;
    /* the current file */
    struct fileset_file *file; /* the reader holds one reference */
    struct env_file *handle;
    unsigned generation; /* generation of the file set when the file was opened */
    uint64_t at;         /* offset of the next event */
    /* The file can be read up to here. When the reader gets there, it asks for the new limit. */
    uint64_t limit;
    struct scan_window window;
    struct event_format format;
    struct buf fde; /* the format description event; empty: not read yet */
    struct txn txn;
    bool shown; /* the reader has returned at least one event of the current file */
    /* for leaving out transactions that the replica has */
    bool by_gtid;
    bool leaving_out; /* the reader is skipping the current transaction */
    /* the reader was opened by file and position, and has come from an older era */
    bool crossed;
    /* The GTIDs that the cluster had before the era of the file. NULL in the first era, and for
     * MySQL readers by GTID. */
    struct gtid_set *held;
    uint64_t held_era;
    /* MariaDB: the reader has entered an era after the first one, and has not read the GTID state
     * at the head of its first file there yet. */
    bool arriving;
    /* At the next transaction the reader must search the index for an offset to skip to. It is a
     * search, or has just read MariaDB's GTID state at the head of an era's first file. */
    bool look;
    /* MySQL: the replica's set. Each transaction that the reader returns is added. */
    struct gtid_set *have;
    /* MariaDB: the replica's GTIDs that the reader has not come to yet; at most one for each
     * domain */
    struct awaited *unreached;
    size_t n_unreached;
    bool strict, hole;
    struct gtid asked; /* the replica's GTID that an error is about; see reader_missing_gtid */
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
    /* GTIDs and event sizes of the transactions that reader_next_run returned last */
    struct gtid_set *run_gtids;
    struct buf run_sizes;
    struct { /* The hashes of the file's blocks from its index; see reader_window.c. */
        bool known;
        uint8_t *hash;
        size_t n;
        uint64_t size;  /* end of the last block that has a hash */
        uint64_t block; /* bytes of a block */
        /* the bytes between these offsets have been checked against their hashes */
        uint64_t from, to;
    } hashes;
    struct { /* The parts of the file that concern only other tables; see reader_tables.c. */
        uint64_t ordinal; /* of the file for which they were found; 0: none */
        struct buf parts;
        size_t next;
    } others;
    bool skipped;
    char skipped_file[STORE_NAME_SIZE];
    uint64_t skipped_end;
};

/* ---- reader.c */

/* Puts file and offset in front of the message. If the file is damaged, reports that to the
 * loop. */
int reader_at_fault(struct reader *r, int rv, struct errmsg *em);
/* Reports damage to the loop if `rv` is READER_CORRUPT. */
void reader_tell_damage(const struct reader *r, int rv, const struct errmsg *em);
/* Opens the file at its first event. If its bytes cannot be read, the reader stays where it is. */
int reader_open_file(struct reader *r, struct fileset_file *file, struct errmsg *em);
void reader_close_file(struct reader *r);
/* Returns 1 if there is something to read at r->at, 0 at the watermark. */
int reader_find_readable(struct reader *r, struct errmsg *em);
/* Loads the event at r->at. *n is the number of its bytes that are needed and loaded. If the caller
 * does not want the event itself, only its beginning is needed. */
int reader_load(struct reader *r, bool wanted, struct event_header *h, const uint8_t **event,
                size_t *n, struct errmsg *em);
bool reader_replica_has(struct reader *r, const struct gtid *gtid);
/* Searches the file's index for the last transaction end at or below offset `worth` that passes()
 * accepts, and sets r->jump to it. Without passes() it accepts every one. Does nothing if the jump
 * would save less than the distance between two index entries. READER_WAITS: the index must be
 * downloaded first, or it must be made again and the file is too large to be read instead. */
int reader_search_index(struct reader *r, uint64_t worth, enum flavour flavour,
                        bool (*passes)(void *arg, const struct gtid_set *set), void *arg,
                        struct errmsg *em);
/* Looks in the index for the last place before which the replica has everything, and sets r->jump.
 * Returns 0 or READER_WAITS. */
int reader_find_jump(struct reader *r, struct errmsg *em);
/* Like reader_find_jump, but looks for the last place at or before `position`. */
int reader_find_position(struct reader *r, uint64_t position, struct errmsg *em);
/* Continues at r->jump. */
void reader_jump(struct reader *r);
/* Notes that transactions were left out up to r->at. */
void reader_note_skipped(struct reader *r);
int reader_step(struct reader *r, bool wanted, struct reader_event *ev, bool *show,
                struct errmsg *em);
/* Sets r->jump to the last indexed offset at or below `limit`, if there is one, and r->jump_state
 * to the file's GTIDs before it. Returns 0 or READER_WAITS. */
int reader_find_state(struct reader *r, uint64_t limit, struct errmsg *em);

/* ---- reader_position.c: MariaDB */

/* Has the source deleted this domain from its binlog state, and not used it since? Then the state
 * before a file has a mark that `held`, the state before the file's era, lacks. Both may be NULL.
 */
bool reader_domain_is_deleted(const struct gtid_set *held, const struct gtid_set *before,
                              uint32_t domain);
/* Takes the replica's position, when the first file is opened. */
void reader_await(struct reader *r, const struct gtid_set *position);
/* Call this when the reader has read the older eras and enters a new one. From now on it waits in
 * each domain for the last GTID of the older eras. */
void reader_await_held(struct reader *r);
/* Takes the GTID state at the head of the file with which the reader entered an era after the first
 * one. NULL: the file has none. */
void reader_take_head_state(struct reader *r, const struct gtid_set *head);
/* Like reader_await_held, for a reader that begins inside an era. `state` is that of the source's
 * binlog at its place. */
void reader_await_rest(struct reader *r, const struct gtid_set *state);
bool reader_position_has(struct reader *r, const struct gtid *gtid);
/* The reader continues after `state`, the GTIDs of the file up to some place. If the replica's GTID
 * in a domain is the last one of that domain in `state`, the reader stops waiting for it:
 * everything that follows in this domain is new to the replica. */
void reader_drop_reached(struct reader *r, const struct gtid_set *state);
/* `state` has the GTIDs of the file up to some place. Does the replica have them all, so that the
 * reader may continue there? `arg` is the reader. */
bool reader_position_passes(void *arg, const struct gtid_set *state);
/* Called at the end of the log. Returns READER_DIVERGED if the reader has not come to a GTID of the
 * replica's position, although the log has higher numbers of its domain. */
int reader_position_diverged(struct reader *r, struct errmsg *em);

/* ---- reader_window.c */

/* Gives the size of the reader's file, which must be sealed. */
int reader_sealed_size(struct reader *r, uint64_t *size, struct errmsg *em);
int reader_load_index(struct reader *r, bool sealed, uint64_t size, struct buf *data,
                      struct errmsg *em);
/* Sets the message and returns READER_WAITS. */
int reader_indexing(const struct reader *r, struct errmsg *em);

/* Finds the block of the file that has offset `at`. False: its hash is not known. */
bool reader_find_block(struct reader *r, uint64_t at, uint64_t *start, uint64_t *end);
/* Do these bytes have the hash of the block that begins at `start`? */
bool reader_block_is_sound(const struct reader *r, uint64_t start, const uint8_t *bytes, size_t n);

void reader_forget_hashes(struct reader *r); /* call this before another file is opened */

/* Returns n bytes at offset `at`, which must be below the limit. They are valid until the next
 * call. */
int reader_bytes(struct reader *r, uint64_t at, size_t n, const uint8_t **bytes, struct errmsg *em);

#endif
