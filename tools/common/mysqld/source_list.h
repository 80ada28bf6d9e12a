/* source_list.h: the list of sources of a MySQL replica (asynchronous connection failover, since
 * 8.0.22). With all nodes on it, the replica goes to another node automatically.
 *
 * Holdfast's entries have a distinct weight. If the list has any other entry, it is the DBA's,
 * and nothing here changes it. On other servers these functions do nothing. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_SOURCE_LIST_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_SOURCE_LIST_H

#include "tools/common/procedure/node_addresses.h"

enum { SOURCE_LIST_RETRY_COUNT = 2 }; /* attempts at one address, while the list is in use */

enum source_list_use { SOURCE_LIST_UNTOUCHED, SOURCE_LIST_ON, SOURCE_LIST_OFF };

/* Makes the list name the members in `nodes`, and no others. Returns how the options of the
 * replication have to be set for that. */
enum source_list_use source_list_set(struct run *r, struct server *s, const struct nodes *nodes);
void source_list_clear(struct run *r, struct server *s);
/* Appends those options, for CHANGE REPLICATION SOURCE TO. Only for MySQL. */
void source_list_put_options(const struct server *s, enum source_list_use use, struct buf *sql);

/* Does the server go to the addresses on its list by itself? */
bool source_list_is_in_use(struct run *r, struct server *s);

struct source_list_state {
    bool is_foreign; /* it has entries of a DBA's, or cannot be read */
    bool is_ours;    /* it has entries, and all are Holdfast's */
    bool is_current; /* they are the members in `nodes` */
    bool has_source; /* one of them is the server's present source */
};
struct source_list_state source_list_look(struct run *r, struct server *s,
                                          const struct nodes *nodes);

#endif
