/* level.c: refuses to start a holdfastd that is older than the data, or too new for them. */
#include "raft/level.h"

#include "raft/cluster_impl.h"
#include "raft/state/state.h"

#include <inttypes.h>

#define MSG_UPGRADE_FIRST \
    "%s: this data directory still has the feature level of Holdfast 0.4 or older; upgrade to 0.5 first, one version at a time. " \
    "Run 0.5 on all nodes until SHOW STATUS has Holdfast_feature_level 4 on each of them"

/* The feature level (see level.h) is in the snapshot's state and in the MEMBER entries after it; of
 * other entries only the headers are read. An uncommitted entry counts too: its proposer knew that
 * all members have that level. */
int level_check(struct rio *rio, const char *data_dir, uint32_t ours, struct errmsg *em)
{
    const struct snapshot *s = rio_snapshot(rio);
    const struct wal_found *found = rio_found(rio);
    struct state *state = nullptr;
    struct cur c = s ? cur_of(s->data.data, s->data.len) : cur_of(nullptr, 0);
    int rv = s ? state_decode(&c, &state) : 0;
    uint32_t level = state ? state->members.level : 0;
    state_free(state);
    bool began_before_oldest = false;
    for (size_t i = 0; i < found->n && !rv && level <= ours; i++) {
        const struct wal_record *r = &found->records[i];
        struct entry_head head;
        struct entry_member m = {};
        rv = r->type == RAFT_COMMAND ? entry_read(r->data, r->len, &head, &c) : E_NOTFOUND;
        began_before_oldest |= !rv && head.level < LEVEL_PRESENT_LAYOUTS;
        if (!rv && r->index > rio_snapshot_index(rio) && state_entry_is_obsolete(&head, c)) {
            rv = E_OBSOLETE;
        }
        if (!rv && head.kind == ENTRY_MEMBER) {
            rv = entry_read_member(&c, &m);
        }
        if (!rv && m.verb == MEMBER_LEVEL && m.level > level) {
            level = m.level;
        }
        /* A malformed entry is reported where it is applied. */
        rv = rv == E_VERSION || rv == E_OBSOLETE ? rv : 0;
    }
    /* A new cluster has not stored a level yet, so only its entries show who has written them. */
    if (rv == E_OBSOLETE || (level ? level < LEVEL_OLDEST : began_before_oldest)) {
        return err_set(em, E_VERSION, MSG_UPGRADE_FIRST, data_dir);
    }
    if (rv == E_VERSION) {
        return err_set(em, rv,
                       "%s: the log was written by a newer version of holdfastd; install that one",
                       data_dir);
    }
    if (level > ours) {
        return err_set(em, E_VERSION,
                       "%s: the cluster uses feature level %" PRIu32
                       ", this holdfastd supports only %" PRIu32
                       ": install the one that ran here before, or a newer one",
                       data_dir, level, ours);
    }
    return 0;
}

uint32_t cluster_level(const struct cluster *c)
{
    return state_level(c->state);
}
