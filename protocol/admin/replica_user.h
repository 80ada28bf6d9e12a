/* replica_user.h: the name of the account that commands create on the nodes for a replica. */
#ifndef HOLDFAST_PROTOCOL_ADMIN_REPLICA_USER_H
#define HOLDFAST_PROTOCOL_ADMIN_REPLICA_USER_H

#include <inttypes.h>

#define REPLICA_USER_FORMAT "replica_%" PRIu32 /* with the server_id */

#endif
