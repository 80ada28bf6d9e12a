/* proof.h: the decisions about the probe (protocol/binlog/probe.h), as pure functions: when it
 * runs, and how long its ACK is delayed. */
#ifndef HOLDFAST_PROTOCOL_POLICY_PROOF_H
#define HOLDFAST_PROTOCOL_POLICY_PROOF_H

#include "protocol/base/time.h"
#include "protocol/policy/policy.h"

/* `setting` is auto, on or off. */
bool decide_probing(enum mode mode, const char *setting);

/* How long to delay the ACK of a probe. A source that does not wait has to answer in that time.
 * `logging_time`: from sending COMMIT until the probe arrived in the binlog stream. `is_suspect`:
 * an earlier probe has returned early. */
struct duration decide_ack_delay(struct duration round_trip_time, struct duration logging_time,
                                 bool is_suspect);

#endif
