/* problems_volumes.c: finds the volumes of database servers that are filling up, and the faulty
 * volumes of candidates, on the leader. A fault of the source's volumes is an outage instead. */
#include "node/status/problems.h"

#include "node/source/feeds.h"
#include "node/source/source.h"
#include "protocol/base/units.h"
#include "raft/state/servers.h"

#define MSG_MAKE_ROOM "Free some space on that volume, or enlarge it"

/* A single slow sync is no reason for a warning. */
constexpr struct duration LASTING_TIME = MILLISECONDS(10000);

static void find_volume_problem(const struct control *control, const struct record_server *s,
                                struct problem_list *list)
{
    const struct feeds *feeds = source_feeds(control->source);
    struct guard_report guard = feeds_report(feeds, s->server_id);
    bool is_candidate = s->candidate &&
                        s->server_id != servers_source_id(cluster_state(control->cluster));
    if (is_candidate && guard.faulty_ms >= duration_ms(LASTING_TIME)) {
        problem_add(list, PROBLEM_server_volume, s->address,
                    "the %s volume of the candidate %s is %s", VOLUME_USE_NAMES[guard.volume],
                    s->address, VOLUME_HEALTH_NAMES[guard.health])
            ->action = guard.health == VOLUME_FULL
                           ? MSG_MAKE_ROOM
                           : "Check the storage and the kernel log of its host";
    } else if (guard.full_in_s) {
        problem_add(list, PROBLEM_server_volume, s->address,
                    "the %s volume of %s will be full in about %s", VOLUME_USE_NAMES[guard.filling],
                    s->address, units_duration_text(guard.full_in_s).text)
            ->action = MSG_MAKE_ROOM;
    }
}

void problems_find_of_volumes(const struct control *control, struct problem_list *list)
{
    const struct record_server *s;
    for (size_t at = 0; (s = servers_next(cluster_state(control->cluster), &at));) {
        if (s->address[0]) {
            find_volume_problem(control, s, list);
        }
    }
}
