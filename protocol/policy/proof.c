/* proof.c: the rules for running the probe, and for telling stalled storage from a busy source. */
#include "protocol/policy/proof.h"

#include <string.h>

enum {
    DELAY_MIN_US = 5000,
    DELAY_MAX_US = 50000,       /* in addition to one round trip */
    ROUND_TRIP_MAX_US = 200000, /* a longer one is caused by overload, not by distance */
    QUIET_MIN_S = 2,
    /* A commit may take 10x as long to write to the binlog as its transaction took to run. */
    COMMIT_TIME_FACTOR = 10
};

bool decide_probing(enum mode mode, const char *setting)
{
    return !strcmp(setting, "auto") ? mode == MODE_MANAGED
                                    : mode != MODE_COPY && !strcmp(setting, "on");
}

/* A source that is slow to log a commit is also slow to finish it. The round trip allows for
 * another replica that is farther from the source than the leader. */
uint64_t decide_ack_delay_us(uint64_t round_trip_us, uint64_t logging_us, bool is_suspect)
{
    uint64_t delay = DELAY_MIN_US + logging_us;
    uint64_t distance = round_trip_us < ROUND_TRIP_MAX_US ? round_trip_us : ROUND_TRIP_MAX_US;
    return distance + (is_suspect || delay > DELAY_MAX_US ? DELAY_MAX_US : delay);
}

bool decide_stall(const struct stall_facts *f)
{
    uint64_t ran_s = f->oldest_writer_s > f->quiet_s ? f->oldest_writer_s - f->quiet_s : 0;
    if (!f->link_is_idle || f->commits_await_ack || !f->is_executing || f->quiet_s < QUIET_MIN_S) {
        return false;
    }
    return (f->is_commit || f->redo_hangs) && f->quiet_s / COMMIT_TIME_FACTOR >= ran_s;
}

bool decide_stall_failover(uint64_t stalled_s, uint64_t timeout_s, bool has_ready_candidate)
{
    return timeout_s && stalled_s >= timeout_s && has_ready_candidate;
}
