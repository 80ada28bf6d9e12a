/* applied_lag.h: the lag of a replica, as the age of the oldest transaction that the cluster holds
 * and the replica has not applied.
 *
 * Seconds_Behind_Source does not show that: it is 0 while the receiver is behind or its connection
 * is silent, and NULL while a thread is stopped.
 *
 * The caller owns the struct, which must be zero-initialized. No I/O. */
#ifndef HOLDFAST_PROTOCOL_BINLOG_APPLIED_LAG_H
#define HOLDFAST_PROTOCOL_BINLOG_APPLIED_LAG_H

#include "protocol/binlog/gtid.h"

struct applied_lag {
    struct lag_mark *marks; /* what the cluster held, and the replica still lacks; oldest first */
    size_t n;
    double noted_at; /* time of the last applied_lag_note; 0: there was none */
};

struct lag_reading {
    uint64_t seconds;
    bool is_exact; /* false: the replica lacks older transactions than the notes know of */
};

/* Notes what the cluster holds now. Call it about once a second. Times are seconds. */
void applied_lag_note(struct applied_lag *lag, const struct gtid_set *held, double now);
/* `has` and `applied`: as for gtid_lacking. They were read after the last note. */
struct lag_reading applied_lag_read(struct applied_lag *lag, const struct gtid_set *has,
                                    const struct gtid_set *applied, double now);
void applied_lag_free(struct applied_lag *lag);

#endif
