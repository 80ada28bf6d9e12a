/* services.h: makes the services, connects them with the dispatcher (node/admin) and with the
 * serving part, and ends them. A service is a folder with its own state and its own statements:
 * replicas, retention, accounts, binlog and status. The daemon makes struct failover itself.
 *
 * Everything runs on the loop. */
#ifndef HOLDFAST_NODE_SERVICES_H
#define HOLDFAST_NODE_SERVICES_H

#include "node/admin/control.h"

/* The daemon's part of `control` must be filled in. */
void services_open(struct control *control);
/* Opens the serving part, which runs its clients' statements with this control. *serve comes from
 * control_listen. If *serve is NULL, this function calls control_listen first. */
[[nodiscard]] int services_serve(struct control *control, struct store *store, struct view *view,
                                 struct serve **serve, struct errmsg *em);

void services_renew(struct control *control); /* call it every second */
/* Handles a question of another node (cluster_handler.asked). `view` is this node's current
 * view. */
void services_asked(struct control *control, struct view *view, uint64_t from, uint64_t ticket,
                    struct cur *body);

/* Ends the services' background work. Call it before source_stop. */
void services_stop(struct control *control);
/* Replies to the waiting requests that the node is closing, and refuses later ones. Call it after
 * services_stop, and before serve_close. */
void services_close(struct control *control);
/* Call it when cluster_close is done: proposals and questions refer to the services until then. */
void services_free(struct control *control);

#endif
