/* policy.h: what a cluster requires of its database servers: its mode, the server profile, and the
 * checks that an operator has waived. docs/modes.md is the operator's view. */
#ifndef HOLDFAST_PROTOCOL_POLICY_POLICY_H
#define HOLDFAST_PROTOCOL_POLICY_POLICY_H

#include "protocol/base/buf.h"
#include "protocol/base/err.h"
#include "protocol/dialect/dialect.h"
#include "protocol/policy/checks.h"

/* Each mode includes the one before it. */
enum mode {
    MODE_COPY,      /* stores and serves the binlog */
    MODE_PROTECTED, /* acknowledges commits; an operator or another tool replaces a lost source */
    MODE_MANAGED,   /* automatic failover, rewind and automatic rejoin */
    MODES
};
extern const char *const MODE_NAMES[MODES];

/* The server profile: P(check, requirement). In managed mode, the source and the candidates take
 * part in a source change only if they pass these checks. Commits never depend on them. */
/* clang-format off */
#define SERVER_PROFILE(P) \
    P(gate, "the server starts through the gate") \
    P(gtid_mode, "MySQL: gtid_mode = ON") \
    P(gtid_strict_mode, "MariaDB: gtid_strict_mode = ON, except with parallel appliers on a replica; Holdfast sets it") \
    P(gtid_domain, "MariaDB: all servers have the same gtid_domain_id; no waiver") \
    P(binlog_format, "binlog_format = ROW") \
    P(binlog_checksum, "binlog_checksum = CRC32") \
    P(log_updates, "candidates log what they replicate") \
    P(filters, "no binlog filter") \
    P(replication, "candidates have one channel, without a filter or a delay") \
    P(skips, "candidates skip no errors") \
    P(upstream, "candidates replicate directly from a node; Holdfast moves them there") \
    P(administrators, "MariaDB: no unlisted remote account bypasses both read_only and offline mode; required only to enter the mode")
/* clang-format on */

struct policy {
    enum mode mode;
    bool relaxes_source; /* durability=cluster */
    struct check_set waived;
};

bool check_is_in_profile(enum check_id id);
/* May a server that fails this check have other rows than the source? */
bool check_doubts_data(enum check_id id);
bool check_may_be_waived(enum check_id id, enum mode mode);
bool check_is_for_relaxing(enum check_id id); /* it is made only with durability=cluster */
/* Does this check only serve to make semi-sync reliable? A proven barrier then takes its place. */
bool check_is_for_semi_sync(enum check_id id);

/* Adds the checks of a comma-separated list, or of "none". Returns E_INVALID if a name is unknown
 * or cannot be waived in the policy's mode; the other names are still added. */
[[nodiscard]] int policy_waive(struct policy *policy, const char *names, struct errmsg *em);
void policy_put_waivers(const struct policy *policy, struct buf *names);

/* The effect that a failure of this check has in this cluster. */
enum check_effect policy_effect(const struct policy *policy, enum check_id id);
/* Does the cluster enforce that only the source takes writes? */
bool policy_forbids_replica_writes(const struct policy *policy);
/* Does a failure of this check put a server outside the profile? */
bool policy_excludes(const struct policy *policy, enum check_id id);

/* Why a server cannot be the source in managed mode, whatever is waived. */
struct managed_obstacle {
    char text[120]; /* a clause about the server, such as "runs ..."; "": nothing is known */
};
/* MariaDB's domains are judged by how far they have advanced from `before` to `now`. If either set
 * is NULL, only the version counts. */
struct managed_obstacle policy_managed_obstacle(const struct dialect *dialect,
                                                const struct gtid_set *before,
                                                const struct gtid_set *now);

#endif
