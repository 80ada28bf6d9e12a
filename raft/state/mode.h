/* mode.h: the mode of the cluster, and how a cluster of version 0.2 gets one.
 *
 * Version 0.2 had the settings `protect` and `start_read_only`. While a member still runs it, the
 * mode is derived from them. Afterwards they are converted, at the same log entry on every member.
 */
#ifndef HOLDFAST_RAFT_STATE_MODE_H
#define HOLDFAST_RAFT_STATE_MODE_H

#include "protocol/policy/policy.h"
#include "raft/state/settings.h"

#define OLD_SETTING_PROTECT "protect"

enum mode state_mode(const struct state *s);
struct policy state_policy(const struct state *s);

/* The value of `mode` or `waive` that follows from the old settings. NULL: none does. */
const char *mode_old_setting(const struct state *s, enum setting_id id);
/* Does the old setting start_read_only still promise to reopen every source? */
bool mode_old_start_read_only(const struct state *s);
/* Call it after applying an entry that sets a setting or the feature level. */
void mode_convert_old_settings(struct state *s);

#endif
