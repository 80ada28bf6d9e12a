/* barrier.h: the barrier, a library inside the database server. It keeps each group commit out of
 * the storage engine until the cluster holds the binlog up to the end of that group.
 *
 *     page.h      the memory in which the guard says how much the cluster holds
 *     barrier.c   the wait
 *     mysql.c     a plugin, which MySQL calls between the binlog and the storage engine
 *     mariadb.c   finds the same place in MariaDB, which has no such hook
 *
 * The library has no thread, opens no file and no connection, and needs only libc. It does nothing
 * until the guard arms it. docs/managed-mode.md describes it for operators. */
#ifndef HOLDFAST_TOOLS_BARRIER_BARRIER_H
#define HOLDFAST_TOOLS_BARRIER_BARRIER_H

#include "tools/barrier/page.h"

#define EXPORTED __attribute__((visibility("default")))

/* This is NULL until barrier_open has succeeded. */
extern struct page *_Atomic barrier_page;

/* Creates the page, unless it exists. A failure is logged, and the server then has no barrier. */
void barrier_open(void);
bool barrier_is_armed(void);
/* Returns when the group that ends at this position may enter the storage engine. */
void barrier_pass(uint64_t end);
/* Logs the reason, and ends the server as a crash would. */
void barrier_end_server(const char *reason);

/* mysql.c and mariadb.c each define this. */
bool server_is_shutting_down(void);

#endif
