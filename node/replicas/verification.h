/* verification.h: the stored results of `holdfast verify`, for the statements that list servers. */
#ifndef HOLDFAST_NODE_REPLICAS_VERIFICATION_H
#define HOLDFAST_NODE_REPLICAS_VERIFICATION_H

#include "node/admin/control.h"

constexpr int VERIFIER_REPLICAS_MAX = 256;

/* Appends the cells for MATCH_COLUMNS. */
void sql_put_verification(struct table *table, const struct control *control, uint32_t server_id);
void sql_put_verify_seconds(struct table *table, const struct control *control, uint32_t server_id);

#endif
