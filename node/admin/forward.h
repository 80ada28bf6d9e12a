/* forward.h: sends statements that only the leader can run from another member to the leader, and
 * returns the reply.
 *
 * When the leader has replied, the client gets the reply as soon as this node has applied
 * everything that the leader had applied by then, but after two seconds at the latest. So a client
 * normally sees its own changes on this node.
 *
 * node/services.c owns struct forward; everything runs on the loop. */
#ifndef HOLDFAST_NODE_ADMIN_FORWARD_H
#define HOLDFAST_NODE_ADMIN_FORWARD_H

#include "node/admin/control.h"

/* the time after which a leader transfer counts as failed */
constexpr struct duration LEADER_MOVE_TIME = SECONDS(5);

struct forward;

/* Free it with mem_free when cluster_close is done. */
struct forward *forward_new(struct control *control);
void forward_close(struct forward *forward); /* replies to all waiting requests */

/* Takes the request. Replies with control_reply, never inside this call. */
void forward_request(struct forward *forward, struct sql_request *request);

void forward_applied(struct forward *forward); /* this node has applied an entry or a snapshot */

/* Runs a statement that another member has sent to this node. `view` is this node's current
 * view. */
void forward_asked(struct control *control, struct view *view, uint64_t from, uint64_t ticket,
                   struct cur *body);

#endif
