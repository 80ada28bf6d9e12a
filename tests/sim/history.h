/* history.h: the binlog files that a simulated source writes, byte by byte as a server of its
 * flavour would, and a list of the transactions in them. Nodes and replicas are compared with this.
 *
 * Owner: the test. Like real files, the history outlives the process of the source. Appended data
 * is durable at once (sync_binlog=1). */
#ifndef HOLDFAST_SIM_HISTORY_H
#define HOLDFAST_SIM_HISTORY_H

#include "protocol/base/buf.h"
#include "protocol/binlog/event.h"
#include "protocol/binlog/gtid.h"
#include "tests/sim/rng.h"

struct history_file {
    char name[32];
    struct buf bytes;        /* with the magic number */
    struct gtid_set *before; /* GTID state before this file */
    /* The GTID state that is written at the beginning of the file. With MySQL it may lack the last
     * transaction before the file. */
    struct gtid_set *said;
    size_t first_txn; /* index of its first transaction in history.txns */
};

struct history_txn {
    struct gtid gtid;
    size_t file;
    uint64_t start, end;
    bool group_end; /* the last transaction of its group commit */
};

struct history {
    enum flavour flavour;
    uint32_t server_id;
    uint8_t uuid[16];
    const char *version;
    /* The source encrypts its files. The history has what a dump sends, which is not encrypted;
     * MariaDB's files also begin with START_ENCRYPTION. */
    bool encrypted;
    struct history_file **files;
    size_t n_files;
    struct history_txn *txns; /* in order */
    size_t n_txns;
    struct gtid_set *executed; /* the GTIDs of `txns` */
    /* state of the binlog: `executed` and the transactions of history_local */
    struct gtid_set *logged;
    uint64_t next_gno, next_xid, next_table;
    uint64_t group;   /* MariaDB's commit id of the open group; 0: none */
    int64_t sequence; /* MySQL's logical clock in the file */
    struct rng rng;
    const char *savepoint; /* the next transactions set it; NULL: none */
};

enum history_kind {
    HISTORY_ROWS,
    HISTORY_DDL,
    HISTORY_COMMIT /* rows of a table without transactions, such as MyISAM */
};

struct history *history_new(enum flavour flavour, uint32_t server_id, uint64_t seed);
void history_free(struct history *h);

struct history_file *history_newest(struct history *h);
/* NULL: there is no such file */
struct history_file *history_find(struct history *h, const char *name, size_t *index);

/* Begins the next file. restart: the server was started (`created` is set). Otherwise it is a
 * rotation, and the previous file ends with a ROTATE. */
void history_begin_file(struct history *h, struct wall_time wall, bool restart);
void history_stop(struct history *h, struct wall_time wall); /* an orderly shutdown: writes STOP */
/* If the server is killed, the newest file stays as it is. A MySQL server clears the in-use bit at
 * its next start. */

/* Appends a transaction with about `bytes` bytes of rows. Returns its index in h->txns. */
size_t history_txn(struct history *h, enum history_kind kind, size_t bytes, struct wall_time wall,
                   bool group_end);

/* MySQL: appends a transaction of another server, as a replica does. */
void history_replicate(struct history *h, const struct gtid *gtid, size_t bytes,
                       struct wall_time wall);
/* Removes everything after this position, as a rewind does. */
void history_cut(struct history *h, size_t file, uint64_t pos);

/* MariaDB: appends a transaction that the server logs for itself while it is a replica, such as a
 * statement of a dump that is being loaded. It is in the file, but not in h->txns. A replica that
 * is level with the master must not get it. */
void history_local(struct history *h, uint64_t gno, struct wall_time wall);

/* Returns the index of the transaction with this GTID; SIZE_MAX: there is none. */
size_t history_txn_of(const struct history *h, const struct gtid *gtid);
/* Returns how many transactions end at or before this position. */
size_t history_txns_before(const struct history *h, size_t file, uint64_t pos);
/* May a reader begin at this position? Yes between transactions, at the beginning of an event. */
bool history_is_boundary(const struct history *h, size_t file, uint64_t pos);

#endif
