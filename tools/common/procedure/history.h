/* history.h: the cluster's record of source changes, as SHOW SOURCE CHANGES gives it.
 * raft/state/source_change.h describes the cluster's side. */
#ifndef HOLDFAST_TOOLS_COMMON_PROCEDURE_HISTORY_H
#define HOLDFAST_TOOLS_COMMON_PROCEDURE_HISTORY_H

#include "protocol/admin/states.h"
#include "protocol/binlog/gtid.h"
#include "protocol/wire/result.h"

struct change {
    uint64_t number;
    enum source_change_kind kind;
    enum source_change_step step;
    const char *from, *to;   /* addresses of the old and the new source */
    uint32_t from_id, to_id; /* their server_ids */
    uint32_t server_id;      /* of the old source, once its era is closed */
    /* where the old source's era ends, and the CRC-32C of that file up to there */
    const char *file;
    uint64_t position, checksum;
    const char *doubt;     /* why the old source must not be rewound; "": it may */
    uint64_t fenced_until; /* no commit can have returned without an ACK before this Unix time */
    bool stops_old;        /* the old source may have been made read-only */
    const char *cut;       /* the GTIDs that a rewind has cut */
    /* the tables that these touched: "database<TAB>table" lines, or "*" */
    const char *tables;
};

struct changes {
    struct result rows;  /* holds the strings */
    struct change *list; /* the newest first */
    size_t n;
};

/* Fills in the list from c->rows. E_UNSUPPORTED: a column is missing, or a name is unknown. */
[[nodiscard]] int changes_parse(struct changes *c, struct errmsg *em);
void changes_free(struct changes *c);

/* All three return NULL if there is no such change. */
const struct change *changes_newest(const struct changes *c);
const struct change *changes_unfinished(const struct changes *c);
/* the newest change that replaced this server as the source, and can no longer be undone */
const struct change *changes_that_replaced(const struct changes *c, uint32_t server_id);

/* Returns GTIDs of `has` that a rewind has cut from an old source; the caller frees them. `held`:
 * what the cluster holds. NULL: there are none, or `has` is NULL. */
struct gtid_set *changes_find_cut(const struct changes *c, const struct gtid_set *has,
                                  const struct gtid_set *held);

#endif
