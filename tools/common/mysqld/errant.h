/* errant.h: errant transactions, which a server has and the cluster does not hold. What
 * are they, and do they matter? */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_ERRANT_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_ERRANT_H

#include "protocol/binlog/event.h"
#include "tools/common/procedure/server.h"

enum errant_kind {
    ERRANT_HARMLESS, /* only maintenance (harmless.h) and empty transactions, or none */
    ERRANT_CHANGES_DATA,
    ERRANT_UNKNOWN /* their binlog is purged, may not be read, or takes too long to read */
};

/* Reads the transactions `own` from the server's binlog, up to the first that changes data. It
 * gives up after 10 s, or after --wait. Needs server_look and r->held. Those in `accepted` (may be
 * NULL) were judged earlier, and are not read again. `why` (may be NULL) gets the reason for any
 * answer but ERRANT_HARMLESS. Does not fail the run, unless the run is interrupted. */
[[nodiscard]] enum errant_kind errant_classify(struct run *r, struct server *s,
                                               const struct gtid_set *own,
                                               const struct gtid_set *accepted, struct errmsg *why);

/* Commits an empty transaction for each GTID on a MySQL source, over a connection of its own. Then
 * they are not errant any more. Does nothing on MariaDB, whose replicas need no such GTIDs. */
bool errant_fill(struct run *r, struct server *source, const struct gtid_set *gtids);
/* MySQL: returns the part of the harmless transactions `own` that the cluster may fill in next,
 * without an operator. NULL: none. Needs run_read_cluster. */
struct gtid_set *errant_next_to_fill(const struct run *r, const struct server *s,
                                     const struct gtid_set *own);
/* Appends the statements of errant_fill, each with a newline. */
void errant_put_fill(const struct gtid_set *gtids, struct buf *sql);

/* Returns the GTIDs that the server has generated itself. Needs server_look. */
struct gtid_set *errant_local_gtids(const struct server *s);
/* Appends errant GTIDs for a message. MariaDB knows only the last one of each server, so no range
 * is shown. */
void errant_put_gtids(const struct server *s, const struct gtid_set *gtids, size_t max,
                      struct buf *out);

/* One event of an errant transaction. */
struct own_event {
    const char *file;
    const struct event_format *format;
    const struct event_header *header;
    const uint8_t *bytes;
    const struct gtid *gtid;
};
/* Returns false if it wants no more events. */
typedef bool own_visit(void *arg, const struct own_event *event);

/* for callers that must not be held up; see also ERRANT_READ_S */
constexpr int ERRANT_GLANCE_S = 10;

/* Calls `visit` for the events of the transactions that are in `own` and not in `known`, in their
 * order. An error means that some of them could not be read. */
[[nodiscard]] int errant_read(struct run *r, struct server *s, const struct gtid_set *own,
                              const struct gtid_set *known, unsigned seconds, own_visit *visit,
                              void *arg, struct errmsg *em);

#endif
