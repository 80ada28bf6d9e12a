/* gtid_start.h: how a MariaDB source treats each GTID of the position that a replica asks for.
 *
 * Usually the GTID is in the source's binlog. If it is not, the source still serves the replica in
 * four cases, and refuses it otherwise. A node and its leader both decide with these pure
 * functions. */
#ifndef HOLDFAST_PROTOCOL_BINLOG_GTID_START_H
#define HOLDFAST_PROTOCOL_BINLOG_GTID_START_H

#include "protocol/binlog/gtid.h"

enum gtid_start {
    GTID_START_LOGGED, /* the binlog has this number of that server, or a higher one */
    /* The GTID is the source's own gtid_slave_pos. It need not be in the binlog, even in strict
     * mode. */
    GTID_START_APPLIED,
    GTID_START_FOREIGN, /* the binlog has nothing of the domain, so another source feeds it */
    /* The replica has gtid_ignore_duplicates, and may have got the GTID on another path. */
    GTID_START_DUPLICATE,
    GTID_START_AFTER_END, /* START SLAVE UNTIL ends the domain at a place that the binlog has */
    GTID_START_UNKNOWN    /* the source refuses the replica */
};

/* Classifies one GTID by the state of the binlog. `until` is NULL if the replica gave no end. This
 * function never returns GTID_START_APPLIED: look at gtid_start_find_applied first. */
enum gtid_start gtid_start_of(const struct gtid *asked, const struct gtid_set *state,
                              const struct gtid_set *until, bool ignores_duplicates);

/* A source that was a replica before may not have logged what it applied. It serves a replica at
 * its own gtid_slave_pos (`applied`) from another GTID, which depends on its binlog state.
 *
 * This appends those replacements as text, such as "0-2-7=0-1-7,1-2-5>1-1-3,2-2-9>". "=" names a
 * GTID that need not be in the binlog, and ">" one that is there. If nothing follows, the replica
 * gets the whole domain. Domains that do not fit into `max` bytes are left out. */
void gtid_start_print_applied(const struct gtid_set *applied, const struct gtid_set *state,
                              uint32_t server_id, size_t max, struct buf *out);

/* Looks for `asked` in such a text, which may be NULL. If it is there, returns true, and gives the
 * GTID after which the replica is served (FLAVOUR_NONE: none) and its class. */
[[nodiscard]] bool gtid_start_find_applied(const char *text, const struct gtid *asked,
                                           struct gtid *after, enum gtid_start *start);

#endif
