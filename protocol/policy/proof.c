/* proof.c: the rules for running the probe. */
#include "protocol/policy/proof.h"

#include <string.h>

constexpr int DELAY_MIN_US = 5000;
constexpr int DELAY_MAX_US = 50000;       /* in addition to one round trip */
constexpr int ROUND_TRIP_MAX_US = 200000; /* a longer one is caused by overload, not by distance */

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
