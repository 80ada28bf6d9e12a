/* durability.h: the rules of durability=cluster, with which only the nodes sync a commit.
 * docs/managed-mode.md describes them for operators. */
#ifndef HOLDFAST_PROTOCOL_POLICY_DURABILITY_H
#define HOLDFAST_PROTOCOL_POLICY_DURABILITY_H

#include "protocol/base/time.h"
#include "protocol/policy/decisions.h"

/* What a server's disk is known to hold. Only its gate reports a change.
 *
 *     durable     -> relaxed       before the server stops syncing
 *     relaxed     -> durable       after it syncs again, and its file systems have been synced
 *     relaxed     -> unrecovered   its machine has crashed, so its data and GTIDs are not trusted
 *     unrecovered -> durable       it was recovered or rebuilt */
enum sync_state : uint8_t { SYNC_DURABLE, SYNC_RELAXED, SYNC_UNRECOVERED, SYNC_STATES };
/* These are the words in SQL. The last one is "lost", because running gates send and expect that.
 */
extern const char *const SYNC_STATE_NAMES[SYNC_STATES];
/* Returns the name that commands print for one of those words. */
const char *sync_state_shown(const char *word);

bool sync_state_may_follow(enum sync_state state, enum sync_state next);

/* Other servers could only be rebuilt after a crash of their machine. */
#define DURABILITY_UNSUPPORTED "durability=cluster needs MySQL 8.0.17 or later"

/* Why the source has to sync its commits, in the order in which the reasons are tested. */
enum sync_reason {
    SYNCS_NOT_NEEDED,
    SYNCS_BY_SETTING,
    SYNCS_UNSUPPORTED,
    SYNCS_NOT_MANAGED,
    SYNCS_CHANGING,
    SYNCS_NOT_OPEN,
    SYNCS_UNPROTECTED,
    SYNCS_NOT_FENCED,
    SYNCS_NO_RECOVERY,
    SYNCS_OUTSIDE_PROFILE,
    SYNCS_NO_CANDIDATE,
    SYNCS_NO_GUARD,
    SYNCS_UNCHECKED,
    SYNCS_SETTLING, /* one of the other reasons has only just ended */
    SYNC_REASONS,
};

/* In ascending order. A failover restarts a candidate whose replication is merely interrupted. */
enum standby { STANDBY_NONE, STANDBY_INTERRUPTED, STANDBY_READY };

/* Can a relaxed source rely on this candidate? Lag does not count against it. */
enum standby decide_standby(const struct policy *policy, struct server_status status,
                            const struct check_set *failed);

struct durability_facts {
    bool is_enabled;
    enum mode mode;
    enum sync_state state;
    bool is_changing; /* the source is about to be replaced, stopped or released */
    bool is_open;     /* writable, and checked since its start */
    bool is_protected, holds_all_commits, is_outside_profile;
    bool is_supported; /* the source's version can be recovered from the cluster's log */
    bool fails_recovery_check;
    enum standby standby; /* of the best candidate */
    bool has_unknown_checks;
    bool is_rechecked; /* all servers were checked within calm_for */
    /* The time since: this node began to lead, a candidate was ready, the guard asked, the servers
     * were checked, and a reason other than SYNCS_SETTLING applied. */
    struct duration leading_for, unready_for, unguarded_for, unchecked_for, calm_for;
};

enum sync_reason decide_durability(const struct durability_facts *facts);

#endif
