/* source_list.h: finds and removes a MySQL replica's list of sources (asynchronous connection
 * failover, since 8.0.22).
 *
 * Version 0.4 put all nodes on that list. Nothing keeps those entries current, and they would take
 * the replica away from wherever the leader or an operator has pointed it. So they are removed. A
 * list with any other entry belongs to the operator, and is never changed. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_SOURCE_LIST_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_SOURCE_LIST_H

#include "tools/common/procedure/server.h"

enum source_list {
    SOURCE_LIST_EMPTY,
    SOURCE_LIST_OF_NODES, /* all entries are from version 0.4 */
    SOURCE_LIST_FOREIGN   /* the operator's, or the account may not read it, or there is none */
};

enum source_list source_list_look(struct run *r, struct server *s);
/* Does the server go to the addresses on its list automatically? */
bool source_list_is_in_use(struct run *r, struct server *s);
/* Empties a SOURCE_LIST_OF_NODES, and leaves any other list alone. Set RETRY_FOR_EVER first: with
 * the list, a replica tries each address only twice, and without the list it would then stop. */
void source_list_remove(struct run *r, struct server *s);

#endif
