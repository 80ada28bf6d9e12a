/* applied_lag.c: computes a replica's lag as the age of its oldest unapplied transaction.
 *
 * Example: the cluster held 1-70 at 12:00:07, and 1-80 at 12:00:08. At 12:00:11 the replica has
 * 1-75. The oldest mark that it is missing is that of 12:00:08, so its lag is 3 s.
 *
 * The further behind a replica is, the fewer marks are made. So days of lag need a few thousand,
 * and an answer is off by one percent, or by the time between two notes. */
#include "protocol/binlog/applied_lag.h"

#include "protocol/base/mem.h"

#include <string.h>

constexpr int PRECISION = 100; /* a mark covers 1/PRECISION of the lag */
constexpr int GAP_S = 10;      /* after so long without a note, the age of what is new is unknown */

struct lag_mark {
    struct gtid_set *held;
    double at;
    bool is_exact;
};

void applied_lag_note(struct applied_lag *lag, const struct gtid_set *held, double now)
{
    struct lag_mark *last = lag->n ? &lag->marks[lag->n - 1] : nullptr;
    bool is_exact = lag->noted_at > 0 && now - lag->noted_at < GAP_S;
    lag->noted_at = now;
    if (last && gtid_set_equal(last->held, held)) {
        return;
    }
    if (last && now - last->at < (now - lag->marks[0].at) / PRECISION) {
        gtid_set_free(last->held);
        last->held = gtid_set_copy(held);
        return;
    }
    lag->marks = mem_grow(lag->marks, lag->n + 1, sizeof *lag->marks);
    lag->marks[lag->n++] = (struct lag_mark){gtid_set_copy(held), now, is_exact};
}

static bool mark_is_applied(const struct lag_mark *mark, const struct gtid_set *has,
                            const struct gtid_set *applied)
{
    LOCAL_GTIDS(position) = gtid_position_within(applied, mark->held);
    LOCAL_GTIDS(lacking) = gtid_lacking(mark->held, has, position);
    return gtid_set_is_empty(lacking);
}

struct lag_reading applied_lag_read(struct applied_lag *lag, const struct gtid_set *has,
                                    const struct gtid_set *applied, double now)
{
    size_t done = 0;
    while (done < lag->n && mark_is_applied(&lag->marks[done], has, applied)) {
        gtid_set_free(lag->marks[done++].held);
    }
    lag->n -= done;
    if (!lag->n) {
        return (struct lag_reading){.seconds = 0, .is_exact = true};
    }
    memmove(lag->marks, lag->marks + done, lag->n * sizeof *lag->marks);
    return (struct lag_reading){(uint64_t)(now - lag->marks[0].at), lag->marks[0].is_exact};
}

void applied_lag_free(struct applied_lag *lag)
{
    for (size_t i = 0; i < lag->n; i++) {
        gtid_set_free(lag->marks[i].held);
    }
    mem_free(lag->marks);
    *lag = (struct applied_lag){.n = 0};
}
