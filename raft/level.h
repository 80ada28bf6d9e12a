/* level.h: refuses to start a holdfastd that is older than the data, or too new for them.
 *
 * The cluster has a feature level, which rises when all members run a newer version. From then on
 * the log has entries that an older version does not know. */
#ifndef HOLDFAST_RAFT_LEVEL_H
#define HOLDFAST_RAFT_LEVEL_H

#include "raft/core/io.h"

/* Can this program read the log? `ours` is its feature level (FEATURE_LEVEL in
 * raft/core/message.h). Call it before libraft is started. E_VERSION: the log or the snapshot has a
 * higher level, or the cluster has not reached LEVEL_OLDEST. It writes nothing. */
[[nodiscard]] int level_check(struct rio *rio, const char *data_dir, uint32_t ours,
                              struct errmsg *em);

#endif
