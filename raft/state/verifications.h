/* verifications.h: the replicas' results (protocol/policy/verification.h) in the replicated state.
 *
 * A command reads a record, changes it, and proposes it with the next value of its clock. Events of
 * the server advance that clock too, so a pass cannot overwrite what they have invalidated. */
#ifndef HOLDFAST_RAFT_STATE_VERIFICATIONS_H
#define HOLDFAST_RAFT_STATE_VERIFICATIONS_H

#include "raft/state/state.h"

/* If the server has no record, all fields are 0, also its server_id. */
const struct verification *verifications_get(const struct state *s, uint32_t server_id);
bool verifications_may_store(const struct state *s, const struct verification *v);

/* The rest is only for the code that applies entries. False: the record is stale. */
bool verifications_apply(struct state *s, const struct verification *v);
/* Call it before the server's own record changes. */
void verifications_note_events(struct state *s, const struct entry_server *e);
void verifications_change_source(struct state *s, uint32_t old_id, uint32_t new_id,
                                 bool is_planned);

#endif
