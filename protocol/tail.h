/* tail.h: reads the end of a dead master's binlog, and finds out whether it can be cut off.
 *
 * The tail is everything after the place where the cluster's copy ends. Its transactions were never
 * acknowledged, so InnoDB has only prepared them. If they are not in the binlog at the next start,
 * InnoDB rolls them back. That holds only for some kinds of transactions, and only if the server
 * has crashed: this file looks for every sign that it does not hold.
 *
 * Pure. The caller owns the struct, and frees its content with tail_free. */
#ifndef HOLDFAST_TAIL_H
#define HOLDFAST_TAIL_H

#include "protocol/txn.h"

struct tail {
    /* Where to cut: at the first transaction that the cluster does not hold. It may hold earlier
     * ones of the tail, if the new master had read them from the old one. */
    bool found;
    size_t file; /* 0 is the first file that was given to tail_read_file */
    uint64_t offset;
    uint64_t transactions; /* from there on */
    struct buf tables;     /* that they change: a line "database<TAB>table" for each */
    /* called for each event from there on; may be NULL */
    void (*list)(void *arg, const struct event_format *f, const uint8_t *event, uint64_t offset);
    void *list_arg;

    /* private to tail.c */
    const struct gtid_set *held;
    struct gtid_set *first, *last; /* the GTIDs to cut; MariaDB: the ends of their ranges */
    struct buf sessions;
    struct event_format format;
    struct txn txn;
    size_t files;
    uint32_t server_id;
    bool in_use, restarted, session_known;
};

/* `held` is what the cluster holds; it must outlive the tail. */
void tail_init(struct tail *t, const struct gtid_set *held);
void tail_free(struct tail *t);

/* Reads a whole file from offset `from` on. Call it for each file in order, and then tail_end. An
 * error says why the tail must not be cut. */
int tail_read_file(struct tail *t, const uint8_t *file, size_t n, uint64_t from, struct errmsg *em);
int tail_end(const struct tail *t, struct errmsg *em);
void tail_print_gtids(const struct tail *t, struct buf *out); /* as gtid_find_cut reads them */

/* Reads the header of a file's first event, which is its format description. */
int tail_read_head(const uint8_t *file, size_t n, struct event_header *h, struct errmsg *em);

#endif
