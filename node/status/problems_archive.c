/* problems_archive.c: finds the problems of the archive, on the leader. See problems.h. A gap is a
 * stored alarm, and is found with those. */
#include "node/retention/uploaders.h"
#include "node/status/problems.h"

#include "raft/state/settings.h"

#include <inttypes.h>
#include <stdio.h>

/* the time in which another member replaces one that has failed */
constexpr struct duration TAKEOVER_TIME = SECONDS(10);
/* the time beyond the interval without progress that are critical */
constexpr struct duration STALLED_TIME = SECONDS(600);
constexpr int STALLED_INTERVALS = 60; /* the same in intervals, if that is shorter */

static const char SUBJECT[] = "archive";

/* The newest failure since the last progress. NULL: there was none. */
static const struct uploader *last_failure(const struct uploaders *u, bool only_differs)
{
    const struct uploader *last = nullptr;
    for (const struct uploader *m = u->all; m < u->all + CLUSTER_MEMBERS_MAX; m++) {
        if (time_gt(m->failed_at, last ? last->failed_at : u->progress_at) &&
            (m->differs || !only_differs)) {
            last = m;
        }
    }
    return last;
}

static void find_lag(const struct control *control, const struct uploaders *u,
                     struct problem_list *list)
{
    struct duration interval = setting_duration(cluster_state(control->cluster),
                                                SETTING_ID_archive_interval);
    struct archive_lag lag = uploaders_lag(control);
    const struct uploader *failed = last_failure(u, false);
    char why[512] = "";
    /* The files that were there before `archive set` are old, but are not late at once. */
    struct instant now = env_now(control->loop);
    struct duration watched = duration_whole_s(time_diff(now, u->began_at));
    struct duration late = failed || time_lt(SECONDS(lag.seconds), watched) ? SECONDS(lag.seconds)
                                                                            : watched;
    struct duration idle = time_is_set(u->progress_at)
                               ? duration_whole_s(time_diff(now, u->progress_at))
                               : watched;
    idle = time_min(idle, SECONDS(lag.seconds));
    if (time_le(late, time_add(duration_mul(interval, 2), TAKEOVER_TIME))) {
        return;
    }
    if (failed) {
        snprintf(why, sizeof why, "; node %" PRIu64 ": %s", failed->id, failed->error);
    }
    bool is_stalled = time_gt(idle, time_add(interval, STALLED_TIME)) ||
                      time_gt(idle, duration_mul(interval, STALLED_INTERVALS));
    struct problem *p = problem_add(
        list, is_stalled ? PROBLEM_archive_stalled : PROBLEM_archive_behind, SUBJECT,
        "the archive is missing the binlog of the last %" PRIu64 " s (%" PRIu64 " KiB)%s",
        lag.seconds, (lag.bytes + 1023) >> 10, why);
    problem_advise(p, "Check the storage, the errors of the members, and archive_rate",
                   "holdfast archive show");
}

static void find_unreachable(const struct control *control, struct problem_list *list)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(control->cluster, infos, CLUSTER_MEMBERS_MAX);
    for (size_t i = 0; i < n; i++) {
        if (uploaders_state(control, infos[i].id) == UPLOADER_UNREACHABLE) {
            struct node_subject node = problem_node(infos[i].id);
            problem_advise(problem_add(list, PROBLEM_archive_unreachable, node.text,
                                       "%s cannot read the archive: %s", node.text,
                                       uploaders_find(control, infos[i].id)->error),
                           "Check the network, the credentials and the key file on that node",
                           "holdfast archive show");
        }
    }
}

void problems_find_of_archive(const struct control *control, struct problem_list *list)
{
    const struct uploaders *u = uploaders_known(control);
    const struct state *state = cluster_state(control->cluster);
    const struct record_archive *a = state_archive(state);
    if (a->url[0] && !a->running && state->has_source) {
        problem_advise(
            problem_add(list, PROBLEM_archive_paused, SUBJECT,
                        "nothing has been archived since holdfast recover"),
            "If the old cluster is permanently lost, set the archive again, with the files that holdfast archive show names",
            "holdfast archive set URL");
    }
    if (!u || !a->running) {
        return;
    }
    const struct uploader *differs = last_failure(u, true);
    if (differs) {
        problem_advise(problem_add(list, PROBLEM_archive_differs, SUBJECT,
                                   "the archive contradicts the cluster: %s", differs->error),
                       "Keep that archive as it is, and start a new one in another location",
                       "holdfast archive set NEW_URL");
    } else {
        find_lag(control, u, list);
    }
    find_unreachable(control, list);
}
