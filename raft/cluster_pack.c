/* cluster_pack.c: decides whether the leader compresses an entry (setting log_compression).
 *
 * lz4 needs about 2 ms for a megabyte of rows, and typically saves half of it. That pays only if a
 * link or a disk is much slower than lz4. The leader does not know their speeds, so it goes by what
 * it observes. It compresses
 *
 * - all entries while a member is far away, because the line to another site is narrow and costs
 *   money, or while a member takes entries more slowly than the majority commits them;
 * - large entries while they are committed slowly. Example: two followers share the leader's link
 *   of 1 Gbit/s, so entries are committed at 58 MB/s.
 *
 * That rate counts the bytes as they are stored. Otherwise compression would raise it, and so
 * switch itself off. For the same reason, compressed entries have to be twice as fast to end it. */
#include "raft/cluster_impl.h"

#include "raft/state/settings.h"

#include <string.h>

constexpr struct duration FAR_TIME = MILLISECONDS(10);
/* Smaller entries show the latency, and not the rate. If a link or a disk cannot keep up with
 * them, they grow to this size, because transactions wait meanwhile. */
constexpr int LARGE_BYTES = 64 << 10;
constexpr int SLOW_NS_PER_BYTE = 10; /* 100 MB/s */
constexpr int RECENT_ENTRIES = 16;   /* the rate is an average over about this many large entries */

void cluster_pack_note_commit(struct cluster *c, struct cluster_log_bytes entry,
                              struct duration took)
{
    if (entry.raw >= LARGE_BYTES) {
        took = duration_mul(took, entry.stored < entry.raw ? 2 : 1);
        c->large_commits.bytes += entry.stored - c->large_commits.bytes / RECENT_ENTRIES;
        c->large_commits.duration =
            time_add(c->large_commits.duration,
                     time_sub(took, duration_div(c->large_commits.duration, RECENT_ENTRIES)));
    }
}

bool cluster_pack_is_first_large(const struct cluster *c, size_t bytes)
{
    return bytes >= LARGE_BYTES && !c->large_commits.bytes;
}

bool cluster_pack_pays(const struct cluster *c, size_t bytes)
{
    if (bytes < ENTRY_PACK_LEAST) {
        return false;
    }
    const char *setting = setting_text(c->state, SETTING_ID_log_compression);
    if (strcmp(setting, "auto") != 0) {
        return !strcmp(setting, "on");
    }
    const struct raft_configuration *members = core_members(c->core);
    for (unsigned i = 0; i < members->n; i++) {
        uint64_t id = members->servers[i].id;
        if (time_ge(peers_round_trip(c->peers, id), FAR_TIME) || flow_is_behind(c, id)) {
            return true;
        }
    }
    return bytes >= LARGE_BYTES && time_gt(c->large_commits.duration,
                                           NANOSECONDS(c->large_commits.bytes * SLOW_NS_PER_BYTE));
}
