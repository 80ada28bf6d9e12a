/* quorum.c: describes the health of the quorum; see quorum.h. */
#include "node/monitor/quorum.h"

#include "protocol/base/buf.h"

#include <stdio.h>
#include <time.h>

constexpr struct duration LAGS_TIME = SECONDS(5);
constexpr struct duration DISK_HANGS_TIME = MILLISECONDS(2000);
/* a member that restarts is back by then */
constexpr struct duration RESTART_TIME = SECONDS(5);
/* after so long without a quorum, machines may be lost for good */
constexpr struct duration LOST_TIME = SECONDS(600);
constexpr int TEXT_MAX = 64 << 10; /* bytes */

bool quorum_own_address_to_add(const struct cluster *cluster, char *address, size_t size)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_joining(cluster) ? cluster_infos(cluster, infos, CLUSTER_MEMBERS_MAX) : 0;
    address[0] = 0;
    for (size_t i = 0; i < n; i++) {
        if (infos[i].self) {
            snprintf(address, size, "%s", infos[i].address);
        }
    }
    return cluster_joining(cluster);
}

static void add_missing_voters(struct buf *b, const struct cluster_member_info *infos, size_t n)
{
    const char *between = " (";
    for (size_t i = 0; i < n; i++) {
        if (infos[i].role == CLUSTER_VOTER && !infos[i].up) {
            buf_printf(b, "%snode %llu: %s", between, (unsigned long long)infos[i].id,
                       infos[i].trouble[0] ? infos[i].trouble : "no connection");
            between = "; ";
        }
    }
    buf_str(b, *between == ';' ? ")" : "");
}

void quorum_text(const struct cluster *cluster, struct env *loop, bool with_time, char *text,
                 size_t size)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(cluster, infos, CLUSTER_MEMBERS_MAX), voters = 0, up = 0;
    struct wall_time now = env_wall(loop), since = cluster_leaderless_since(cluster);
    char when[24] = "";
    LOCAL_BUF(b, TEXT_MAX);
    for (size_t i = 0; i < n; i++) {
        voters += infos[i].role == CLUSTER_VOTER;
        up += infos[i].role == CLUSTER_VOTER && infos[i].up;
    }
    if (with_time) {
        time_t seconds = (time_t)(wall_time_s(time_is_set(since) ? since : now));
        struct tm tm;
        strftime(when, sizeof when, " since %H:%M:%SZ", gmtime_r(&seconds, &tm));
    }
    if (cluster_joining(cluster)) {
        buf_str(&b, cluster_needs_replacement(cluster) ? "this node's data directory is empty"
                                                       : "not a member yet");
    } else if (!cluster_formed(cluster)) {
        buf_printf(&b, "the cluster is being formed: %zu of %zu members answer", up, n);
        add_missing_voters(&b, infos, n);
    } else if (up > voters / 2) {
        buf_printf(&b, "no leader%s: %zu of %zu voters answer, %s", when, up, voters,
                   quorum_is_blocked(infos, n) ? "but a damaged Raft log blocks the election"
                                               : "an election is running");
    } else {
        buf_printf(&b, "quorum lost%s: %zu of %zu voters answer%s", when, up, voters,
                   up == 1 ? "s" : "");
        add_missing_voters(&b, infos, n);
        if (time_is_set(since) && time_gt(time_diff(now, since), LOST_TIME)) {
            buf_str(&b, "; if those machines are permanently lost: holdfast recover --help");
        }
    }
    snprintf(text, size, "%s", buf_cstr(&b));
}

bool quorum_is_missing(const struct cluster_member_info *m)
{
    return m->role != CLUSTER_INVITED && !m->up && (!m->reported || time_ge(m->age, RESTART_TIME));
}

bool quorum_lacks_entries(const struct cluster_member_info *m)
{
    return m->log_health == LOG_SHORT || m->log_health == LOG_BEST_WINS;
}

bool quorum_is_blocked(const struct cluster_member_info *infos, size_t n)
{
    size_t voters = 0, up = 0, intact = 0;
    for (const struct cluster_member_info *m = infos; m < infos + n; m++) {
        voters += m->role == CLUSTER_VOTER;
        up += m->role == CLUSTER_VOTER && m->up;
        intact += m->role == CLUSTER_VOTER && m->up && !quorum_lacks_entries(m);
    }
    return up > voters / 2 && intact <= voters / 2;
}

bool quorum_disk_hangs(const struct cluster_member_info *m)
{
    return m->up && m->reported && m->speed.stalled_ms >= duration_ms(DISK_HANGS_TIME);
}

bool quorum_lags(const struct cluster_member_info *m)
{
    return m->up && time_ge(m->behind_for, LAGS_TIME);
}

bool quorum_depends_on_leader(const struct cluster_member_info *infos, size_t n)
{
    bool depends = false;
    for (size_t i = 0; i < n; i++) {
        depends = depends || time_ge(infos[i].only_link_for, RESTART_TIME);
    }
    return depends;
}

bool quorum_is_shut_out(const struct cluster_member_info *infos, size_t n, size_t which)
{
    bool another = false;
    for (size_t i = 0; i < n; i++) {
        another = another ||
                  (infos[i].role == CLUSTER_VOTER && infos[i].reach == CLUSTER_REACH_YES);
    }
    return another && infos[which].role == CLUSTER_VOTER && infos[which].up &&
           !quorum_disk_hangs(&infos[which]) && infos[which].reach >= CLUSTER_REACH_NO;
}

bool quorum_knows_release(struct cluster *cluster)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(cluster, infos, CLUSTER_MEMBERS_MAX);
    bool is_released = false;
    for (size_t i = 0; i < n; i++) {
        is_released |= infos[i].up && infos[i].released;
    }
    return is_released;
}
