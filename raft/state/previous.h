/* previous.h: the formats of version 0.3, whose feature level is LEVEL_PREVIOUS.
 *
 * The rest of the code knows only the present structs. Records of 0.3 are converted when they are
 * read. Until the last member is upgraded, entries and snapshots are also written as 0.3 writes
 * them, so that its members can follow and a node can be downgraded.
 *
 * To change a kind of record, give it a row in LAYOUTS in previous.c. An entry must have the same
 * effect here as on a member of 0.3, so until the level has risen a record keeps only what its old
 * layout can express. The next version replaces previous.c.
 *
 * Failure mode: a cluster that was upgraded from 0.2 may hold something that only 0.3 can
 * interpret. That is E_OBSOLETE, and the node does not start. */
#ifndef HOLDFAST_RAFT_STATE_PREVIOUS_H
#define HOLDFAST_RAFT_STATE_PREVIOUS_H

#include "raft/state/state.h"

enum { PREVIOUS_STATE_VERSION = 9 }; /* of its encoded state */

#define PREVIOUS_ADVICE \
    "this data directory still depends on Holdfast 0.2; upgrade to 0.3 first. Install 0.3 on all nodes and run holdfast restart --all. " \
    "Then wait until SHOW STATUS has Holdfast_feature_level 2, and run holdfast gate install for each server that has Starts_read_only in SHOW SERVERS. " \
    "A cluster that is just being formed needs the same version on all nodes instead"

/* Writes and reads the fields of a record, without its kind. */
struct previous_layout {
    void (*put)(struct buf *b, const struct record *record);
    int (*get)(struct cur *c, struct record *record); /* E_OBSOLETE; malformed: `c` becomes bad */
};
/* NULL: at this feature level, the kind has its present fields. */
const struct previous_layout *previous_layout(enum record_kind kind, uint32_t level);
/* Rewrites a newly built entry with those layouts. Errors stay in entry->err. */
void previous_convert_entry(struct buf *entry);

/* Did this entry have another effect in a cluster that had not reached LEVEL_PREVIOUS yet? A new
 * cluster of 0.3 also begins below that level, but raises it before it writes such entries. */
bool previous_is_obsolete(const struct entry_head *head, struct cur body);
/* Rewrites the setting `protect`, which version 0.3 still accepts, as the setting `mode`. Other
 * settings stay unchanged. */
void previous_convert_setting(const struct state *s, struct entry_setting *setting);

#endif
