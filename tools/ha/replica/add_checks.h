/* add_checks.h: all that `holdfast replica add` finds out and asks before it changes anything. */
#ifndef HOLDFAST_TOOLS_HA_REPLICA_ADD_CHECKS_H
#define HOLDFAST_TOOLS_HA_REPLICA_ADD_CHECKS_H

#include "tools/backup/copy/copy.h"
#include "tools/common/procedure/known_servers.h"
#include "tools/ha/replica/add.h"

struct add_plan {
    /* The caller sets these. The recipient is open. */
    struct copy *copy;
    const struct known_server *known;
    struct local_server *local; /* filled in if a backup is used */

    bool is_copied; /* an earlier run has completed the copy */
    bool uses_backup;
    bool has_data;
};

/* Chooses the method and the donor. Fails with all that is missing, before it asks anything. */
bool add_check_and_confirm(struct add_plan *plan, const struct add_options *options);
/* Adds to the run's failure the command that rebuilds this server, and all that it needs first. */
void add_explain_rebuild(struct run *r, struct server *s);

/* These can be repeated after a long step. */
void add_check_recipient(struct run *r, struct server *s, const struct known_server *k);
void add_check_not_source(struct run *r, struct server *s);
bool add_source_is_unrecovered(struct run *r);

#endif
