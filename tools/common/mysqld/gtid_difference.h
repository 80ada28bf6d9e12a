/* gtid_difference.h: compares the transactions of a server (server_look) with those that the
 * cluster holds (run_read_status_and_gtids). */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_GTID_DIFFERENCE_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_GTID_DIFFERENCE_H

#include "tools/common/procedure/server.h"

struct difference {
    struct server *server;
    /* lacking: transactions that the cluster has and the server lacks. errant: transactions that
     * the server has and the cluster lacks. */
    struct gtid_set *lacking, *errant;
    struct gtid_set *common; /* transactions that both have */
    uint64_t n_lacking, n_errant;
    /* Replicas of this server would get some of its errant transactions. On MariaDB this can be
     * false although there are errant ones: replicas skip those that are older than the last
     * replicated transaction, such as the import of an SQL dump. */
    bool diverges;
    /* Why it may lack rows although its GTIDs are complete; "": no reason is known. */
    char doubt[1024];
};

/* Only while the run has not failed: both sets of GTIDs must be known. */
struct difference difference_of(struct run *r, struct server *s);
void difference_free(struct difference *d);
#define LOCAL_DIFFERENCE(name) __attribute__((cleanup(difference_free))) struct difference name

void difference_say(const struct run *r, const struct difference *d);
/* adds fields to the open object of r->json */
void difference_put_json(struct run *r, const struct difference *d);

#endif
