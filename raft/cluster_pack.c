/* cluster_pack.c: decides whether the leader compresses an entry (setting log_compression).
 *
 * lz4 needs about 2 ms for a megabyte of rows, and typically saves half of it. That pays only if a
 * link or a disk is much slower than lz4. The leader does not know their speeds, so it goes by what
 * it observes:
 *
 * - A member is far away. The line to another site is narrow, and costs money.
 * - A member takes entries more slowly than the majority commits them.
 * - Large entries are committed slowly. Example: two followers share the leader's link of 1 Gbit/s,
 *   so entries are committed at 58 MB/s.
 *
 * That rate counts the bytes as they are stored. So it stays low when compression has begun, until
 * the link or the disk has really become faster. */
#include "raft/cluster_impl.h"

#include "raft/state/settings.h"

#include <string.h>

enum {
    FAR_MS = 10,
    /* The time of a smaller entry is mostly latency, which compression does not shorten. */
    LARGE_BYTES = 256 << 10,
    SLOW_NS_PER_BYTE = 10, /* 100 MB/s */
    RECENT_ENTRIES = 16    /* the rate is an average over about this many large entries */
};

void cluster_pack_note_commit(struct cluster *c, size_t bytes, uint64_t ns)
{
    if (bytes >= LARGE_BYTES) {
        c->large_commits.bytes += bytes - c->large_commits.bytes / RECENT_ENTRIES;
        c->large_commits.ns += ns - c->large_commits.ns / RECENT_ENTRIES;
    }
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
    bool is_far = false, is_slow = c->large_commits.ns > c->large_commits.bytes * SLOW_NS_PER_BYTE;
    for (unsigned i = 0; i < members->n; i++) {
        is_far = is_far || peers_round_trip(c->peers, members->servers[i].id) >= FAR_MS * ENV_MS;
        is_slow = is_slow || flow_is_behind(c, members->servers[i].id);
    }
    return is_far || (is_slow && bytes >= LARGE_BYTES);
}
