/* preflight.h: checks the source and its future candidates before anything is changed, and lists
 * every unmet requirement, with the fix. */
#ifndef HOLDFAST_TOOLS_HA_SOURCE_PREFLIGHT_H
#define HOLDFAST_TOOLS_HA_SOURCE_PREFLIGHT_H

#include "tools/server/checks/inspect.h"

struct preflight {
    /* The caller sets these. */
    struct policy policy; /* as it will be afterwards */
    bool allow_errant;
    bool includes_candidates; /* the present ones, besides the named servers */

    struct preflight_server {
        struct server server;
        struct inspection inspection;
        bool is_named, is_open;
    } all[SERVERS_MAX], *source;
    size_t n;
    bool is_followed; /* the cluster follows the source, and holds GTIDs of it */
    struct buf obstacles;
    struct causes causes;
    struct policy may_waive; /* with the waivers that would remove obstacles */
};

/* Fails with the list if it is not empty. Otherwise all servers are open. Needs
 * server_prepare_login, the changes and the known servers. */
bool preflight_run(struct run *r, struct preflight *p, struct server_list named);
void preflight_close(struct preflight *p);

#endif
