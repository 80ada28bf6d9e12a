/* loss.h: determines from the source's counters when it commits without our ACK. Such a period is
 * called a loss window. The monitor takes a sample of the counters every second.
 *
 * Protection begins with the first sample in which the source waits for ACKs and we stream with
 * semi-sync. After that, a loss window begins in each of these cases:
 * - The source counts a commit without an ACK (no_tx). That also counts if we learn of it later,
 *   after a disconnection.
 * - The source's semi-sync is off while we stream, and it is writable. It counts nothing then.
 * - We receive a transaction that the source committed while its semi-sync was off.
 *
 * None of these matters while the source has a proven barrier. If its barrier is about to be
 * tested, the window begins only when the proof has failed, or is overdue.
 *
 * Pure. Owner: node/monitor/monitor_alarms.c. */
#ifndef HOLDFAST_NODE_MONITOR_LOSS_H
#define HOLDFAST_NODE_MONITOR_LOSS_H

#include "protocol/binlog/gtid.h"
#include "protocol/policy/setting_checks.h"
#include "raft/state/records.h"

/* If semi-sync is off at the source during the first seconds of our dump, that does not begin a
 * loss window. The source may have switched it off while we were not connected, and switches it on
 * again when we have caught up. */
constexpr struct duration LOSS_GRACE = SECONDS(5);

struct loss {
    /* commits have been protected at least once; the counters below count from then on */
    bool protected_once;
    uint64_t yes_tx, no_tx; /* commits with and without an ACK, at the last sample */
    /* Commits without an ACK since the open window began. */
    uint64_t lost;
    unsigned undecided; /* samples in a row that have returned LOSS_UNDECIDED */
};

struct loss_sample {
    struct source_counters counters;
    /* We received a transaction that the source committed while its semi-sync was off. */
    bool unprotected;
    bool streaming;                /* we stream with semi-sync */
    struct duration streaming_for; /* for how long we have been streaming */
    bool expected;     /* the source was protected by a procedure, so semi-sync should be on */
    bool read_only;    /* the source takes no writes */
    bool has_barrier;  /* it is proven, so no commit has returned without the cluster */
    bool awaits_proof; /* the barrier is armed, and a probe is going to test it */
    bool open;         /* a loss window is open */
    /* we hold everything that the source has; only used while a window is open */
    bool caught_up;
};

/* What happens to the loss window. */
enum loss_step {
    LOSS_NONE,
    LOSS_UNDECIDED, /* it would begin, but the barrier may have held those commits */
    LOSS_BEGIN,
    LOSS_END
};

enum loss_step loss_take(struct loss *loss, const struct loss_sample *s);

/* Writes a GTID set for the beginning or the end of a window. Of a set that does not fit, only the
 * GTIDs with the source's UUID are written, after "...,". */
void loss_print_held(char *text, size_t size, const struct gtid_set *held, const char *source_uuid);
/* The text of an alarm about transactions that committed without protection.
 *   from     the GTIDs that the cluster held when the protection ended
 *   to       the GTIDs that the source had when it began again; NULL: not known
 *   lost     how many such transactions the source counted. It counts none while its semi-sync is
 *            switched off, so a smaller number proves nothing, and the text says "up to". */
void loss_text(char *text, size_t size, const char *from, const struct gtid_set *to, uint64_t lost);
/* The number of transactions from the beginning of a window up to `to`; 0: none, or unknown. */
uint64_t loss_count(const char *from, const struct gtid_set *to);

/* The counters of `source` (host:port), as the record that is replicated for the next leader. */
struct record loss_record(const struct loss *loss, const char *source);
/* The counters that a leader has stored. All are 0 if there are none of this source. */
struct loss loss_stored(const struct records *records, const char *source);

#endif
