/* proof.c: the rules for running the probe. */
#include "protocol/policy/proof.h"

#include <string.h>

constexpr struct duration DELAY_MIN = MICROSECONDS(5000);
constexpr struct duration DELAY_MAX = MICROSECONDS(50000); /* in addition to one round trip */
/* a longer one is caused by overload, not by distance */
constexpr struct duration ROUND_TRIP_MAX = MICROSECONDS(200000);

bool decide_probing(enum mode mode, const char *setting)
{
    return !strcmp(setting, "auto") ? mode == MODE_MANAGED
                                    : mode != MODE_COPY && !strcmp(setting, "on");
}

/* A source that is slow to log a commit is also slow to finish it. The round trip allows for
 * another replica that is farther from the source than the leader. */
struct duration decide_ack_delay(struct duration round_trip_time, struct duration logging_time,
                                 bool is_suspect)
{
    struct duration delay = time_add(DELAY_MIN, logging_time);
    struct duration distance = time_min(round_trip_time, ROUND_TRIP_MAX);
    return time_add(distance, is_suspect || time_gt(delay, DELAY_MAX) ? DELAY_MAX : delay);
}
