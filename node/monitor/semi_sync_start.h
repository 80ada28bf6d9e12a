/* semi_sync_start.h: switches semi-sync on at a protected MariaDB source after each of its starts.
 *
 * Why not in its configuration? A MariaDB server that died during a DDL statement writes to its
 * binlog while it recovers, before anybody can connect. With semi-sync ON it would wait for an ACK
 * that nobody can send, and never start. So a protected MariaDB server starts with semi-sync OFF,
 * and the leader switches it on when it follows again. The leader does so once for each start of
 * the server: if an operator switches semi-sync off later, it stays off.
 *
 * Pure: it makes statements and takes answers. Owner: node/monitor/monitor_sample.c, on the loop.
 * Nothing has to be freed. */
#ifndef HOLDFAST_NODE_MONITOR_SEMI_SYNC_START_H
#define HOLDFAST_NODE_MONITOR_SEMI_SYNC_START_H

#include "node/monitor/checks.h"
#include "raft/state/records.h"

enum protect_step {
    PROTECT_LOOK, /* find out whether semi-sync was switched on since the server started */
    /* Switch semi-sync on with a timeout of one second. If the ACKs do not work, commits wait no
     * longer than that. A server that is read-only or has semi-sync on keeps its timeout. */
    PROTECT_ON,
    PROTECT_WATCH, /* wait for some seconds in which every commit gets its ACK */
    PROTECT_RAISE, /* raise the timeout to what the operator wants; never lower it */
    PROTECT_DONE
};

struct protect {
    enum protect_step step;
    struct record_start start; /* the present start of the server */
    unsigned calm;             /* number of samples in which every commit got its ACK */
    uint64_t no_tx;            /* commits without an ACK, at the last sample */
    char query[256];
    char error[200]; /* why semi-sync could not be switched on; "": no error */
};

struct protect_facts {
    bool ready;               /* the link streams, has caught up, and is registered for semi-sync */
    uint64_t give_up_s;       /* seconds after which a commit goes on without an ACK; 0: never */
    struct record_start done; /* the start after which semi-sync was last switched on */
    const struct source_counters *counters;
};

/* Call it every second with new counters. Returns the next statement, or NULL. */
const char *protect_next(struct protect *p, const struct protect_facts *f);
/* Takes the answer to the statement from protect_next. True: the server is now protected until its
 * next restart. The caller then stores p->start for the next leader. */
bool protect_answer(struct protect *p, const struct protect_facts *f, int status,
                    const struct result *r);

#endif
