/* inspect.h: checks the conditions of protocol/policy/checks.h on one server, with an
 * administrator's account. Nothing here changes a database server. All functions need
 * run_read_cluster. */
#ifndef HOLDFAST_TOOLS_INSPECT_INSPECT_H
#define HOLDFAST_TOOLS_INSPECT_INSPECT_H

#include "protocol/policy/checks.h"
#include "tools/run/known_servers.h"

enum { FINDING_SIZE = 400 };

struct inspection {
    /* The caller sets these. */
    unsigned as;       /* OF_SOURCE, OF_CANDIDATE or OF_OTHER */
    bool planned;      /* the account also needs the privileges for a switchover */
    bool allow_errant; /* the operator accepts transactions that only this server has */
    bool urgent;       /* a failover is waiting for the result */
    bool measures_lag;
    bool will_start_read_only; /* the caller is about to arrange that */

    /* The finding, as a clause about the server. "": the condition is met, or does not apply. */
    char found[CHECK_COUNT][FINDING_SIZE];
};

/* The server must be open (server_open). Fails only if it cannot be asked. */
bool inspect_server(struct run *r, struct server *s, struct inspection *in);
/* Appends what was found about the conditions that endanger one of `dangers`, with this effect or a
 * stronger one. False: there is nothing. */
bool inspect_objects(const struct inspection *in, unsigned dangers, enum check_effect least,
                     struct buf *against);
/* Prints a warning for each condition that is not met. */
void inspect_warn(const struct server *s, const struct inspection *in);
/* Replaces what the cluster has stored about this server's conditions. */
bool inspect_store(struct run *r, uint32_t server_id, const struct inspection *in);
/* Fills in in->found from what the cluster has stored. */
bool inspect_load(struct run *r, uint32_t server_id, struct inspection *in);

/* Returns the transactions that this server has and the cluster lacks, except those that came from
 * the source; the caller frees them. */
struct gtid_set *inspect_errant(struct run *r, const struct server *s);
/* Stores the start and the durability of a replica that is no candidate, because it may be promoted
 * all the same. A restart stays in doubt until `source prepare`, `rejoin` or `promote` judges it.
 */
void inspect_note_start(struct run *r, struct server *s);

#endif
