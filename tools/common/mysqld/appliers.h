/* appliers.h: observes a server's parallel appliers. Only the operator configures them. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_APPLIERS_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_APPLIERS_H

#include "tools/common/procedure/server.h"

/* For a server that CLONE is copying. Zero at first. */
struct applier_stall {
    uint64_t gtids; /* a checksum */
    double since;
};
constexpr int APPLIER_STALL_S = 5;
constexpr int CLONE_ATTEMPTS = 4;
/* Parallel appliers can deadlock with CLONE: DDL waits for CLONE, CLONE waits for prepared
 * transactions, and those wait for the DDL to commit first. MySQL gives up only after five minutes.
 * Call this repeatedly. True: the appliers have waited for each other for another APPLIER_STALL_S.
 * That is the deadlock if CLONE has made no progress either. */
bool appliers_are_stalled(struct run *r, struct server *s, struct applier_stall *stall);

/* Returns why they have stopped. MySQL's replica status only refers to a worker's error. */
const char *appliers_read_error(struct run *r, struct server *s);

#endif
