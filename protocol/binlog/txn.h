/* txn.h: determines where transactions begin and end in the events of a binlog file.
 *
 * The caller passes in the events of a file in order. After each event, the tracker says whether a
 * transaction is open. It knows how MySQL writes with and without GTIDs, and how MariaDB writes,
 * including XA, DDL, compressed transactions and incidents. If the GTID event gives the
 * transaction's length (MySQL 8.0 and later), the transaction must end exactly there.
 *
 * After an error the tracker is in the state before the event. Heartbeats change nothing. Unknown
 * events that are marked as ignorable only count toward the transaction's size. (Heartbeats and
 * artificial events are not part of the file, so callers do not store them.)
 *
 * After a crash of its server, a file can end with a torn transaction. The next events are then the
 * fake ROTATE and the FDE of another file. In an open transaction they are E_MALFORMED. So the
 * caller checks txn_is_open when a file ends, cuts off the torn transaction, and calls txn_init. */
#ifndef HOLDFAST_PROTOCOL_BINLOG_TXN_H
#define HOLDFAST_PROTOCOL_BINLOG_TXN_H

#include "protocol/base/err.h"
#include "protocol/binlog/event.h"
#include "protocol/binlog/gtid.h"

#include <stddef.h>
#include <stdint.h>

/* the event is between transactions, such as FDE, ROTATE, GTID_LIST */
constexpr int TXN_BETWEEN = 0;
constexpr int TXN_INSIDE = 1; /* a transaction is open after the event */
/* The event ended a transaction. It may also have begun it: an INCIDENT, or a DDL statement
 * without a GTID. */
constexpr int TXN_END = 2;

enum txn_state {
    TXN_IDLE, /* between transactions */
    /* MySQL: after the GTID event, or before 5.7 also after an INTVAR or similar event. A QUERY,
     * BEGIN or XA START can follow. */
    TXN_STARTED,
    TXN_GROUP,      /* between BEGIN and XID, COMMIT or ROLLBACK */
    TXN_XA,         /* between XA START and XA_PREPARE */
    TXN_STANDALONE, /* MariaDB: the transaction ends with the next QUERY */
    TXN_MARIADB     /* MariaDB: there is no BEGIN; ends with XID, COMMIT, ROLLBACK or XA_PREPARE */
};

/* The caller owns the struct; it needs no freeing. The fields after `state` describe the open
 * transaction, or the last one until the next begins. */
struct txn {
    enum txn_state state;
    struct gtid gtid; /* FLAVOUR_NONE if anonymous */
    uint64_t size;    /* bytes of all its events so far, including the GTID event */
    uint64_t length;  /* bytes of the whole transaction, as its GTID event says; 0: unknown */
};

/* Sets the state to TXN_IDLE. Also call it after a torn transaction was cut off. */
void txn_init(struct txn *t);

/* Takes the next event. Returns TXN_BETWEEN, TXN_INSIDE, TXN_END or an error (E_MALFORMED,
 * E_UNSUPPORTED). */
[[nodiscard]] int txn_feed(struct txn *t, const struct event_format *f, const uint8_t *event,
                           size_t n, struct errmsg *em);

/* How many bytes of an event of n bytes the tracker needs. For events with statements, rows or
 * data, that is at most TXN_HEAD; otherwise all. */
constexpr int TXN_HEAD = 128 << 10;
size_t txn_head(uint8_t type, size_t n);
/* The same as txn_feed if only the first `there` bytes are available: at least as many as txn_head
 * says. */
[[nodiscard]] int txn_feed_head(struct txn *t, const struct event_format *f, const uint8_t *event,
                                size_t there, size_t n, struct errmsg *em);

bool txn_is_open(const struct txn *t);
/* Does each transaction in files of this format begin with a GTID event? (An INCIDENT may still
 * come without one.) */
bool txn_always_has_gtid(const struct event_format *f);
/* For each event type: true if such events never belong to a transaction. */
extern const bool TXN_BETWEEN_TYPES[256];
static inline bool txn_is_between(uint8_t type)
{
    return TXN_BETWEEN_TYPES[type];
}

#endif
