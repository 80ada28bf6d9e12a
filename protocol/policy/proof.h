/* proof.h: the decisions about the probe (protocol/binlog/probe.h), as pure functions: when it
 * runs, how long its ACK is delayed, and when a stuck probe shows that the source's storage stalls.
 */
#ifndef HOLDFAST_PROTOCOL_POLICY_PROOF_H
#define HOLDFAST_PROTOCOL_POLICY_PROOF_H

#include "protocol/policy/policy.h"

/* `setting` is auto, on or off. */
bool decide_probing(enum mode mode, const char *setting);

/* How long to delay the ACK of a probe. A source that does not wait has to answer in that time.
 * `logging_us`: from sending COMMIT until the probe arrived in the binlog stream. `is_suspect`: an
 * earlier probe has returned early. */
uint64_t decide_ack_delay_us(uint64_t round_trip_us, uint64_t logging_us, bool is_suspect);

/* What the leader and the source report while a statement of the probe has not returned. */
struct stall_facts {
    uint64_t quiet_s;  /* since the last binlog event arrived, or since the probe logged in */
    bool link_is_idle; /* the leader reads the binlog, and owes the source no ACK */
    bool is_executing; /* the source is running the statement, and does not wait for a lock */
    bool is_commit, redo_hangs;
    bool commits_await_ack;
    uint64_t oldest_writer_s; /* the age of the oldest transaction that may be committing */
};

/* Is this evidence that the source cannot write to its disk? */
bool decide_stall(const struct stall_facts *facts);
/* Does evidence that has lasted for `stalled_s` justify a failover? decide_failover still applies.
 */
bool decide_stall_failover(uint64_t stalled_s, uint64_t timeout_s, bool has_ready_candidate);

#endif
