/* salvage.h: saves the end of the binlog files before they are truncated at startup.
 *
 * Every transaction in a binlog file is committed. Startup truncates the files, and relies on the
 * log to replay those transactions. But the log may be damaged, or the cluster may have lost them,
 * and then this node has the last copy. So they are first copied to salvage/ERA.NAME.END, which
 * mysqlbinlog can read. END is the position at which the last saved transaction ends.
 *
 * The calls block, and are made before the store is opened. */
#ifndef HOLDFAST_STORAGE_SALVAGE_H
#define HOLDFAST_STORAGE_SALVAGE_H

#include "storage/store.h"

struct binlog_end {
    uint64_t era; /* 0: before all files */
    char name[FILELIST_NAME_SIZE];
    uint64_t offset;
    struct gtid_set *gtids; /* of the transactions before this position; may be NULL */
};

/* Saves the complete transactions after `from`. *end says where they end (era 0: there are none),
 * even if they could not be saved. The caller frees end->gtids. */
[[nodiscard]] int salvage_save(struct env *env, const char *data_dir, const struct binlog_end *from,
                               struct binlog_end *end, struct errmsg *em);

struct salvaged {
    struct salvaged *next;
    char *path;
    struct binlog_end end;
};

/* Lists the files in salvage/. Free each item with salvaged_free. */
[[nodiscard]] int salvage_list(struct env *env, const char *data_dir, struct salvaged **first,
                               struct errmsg *em);
void salvaged_free(struct salvaged *item);

#endif
