/* core.h: wraps libraft. Only core.c reads or writes the fields of libraft's `struct raft`: their
 * meaning depends on the library's version, so one file alone has to know it.
 *
 * Owner: raft/cluster.c; loop env. Messages, entries and tables of functions are libraft's own
 * types. */
#ifndef HOLDFAST_RAFT_CORE_H
#define HOLDFAST_RAFT_CORE_H

#include "protocol/base/time.h"

#include <raft.h>

#include <stdint.h>

struct core;

/* Number of libraft request structs that proposals use in turn. Fewer proposals than this may be in
 * flight. */
constexpr int CORE_PROPOSALS = 32;

/* The most entries that libraft sends to a member before it hears that they are stored. A far
 * member can take no more than these in each round trip. */
constexpr int CORE_WINDOW = 1024;

/* Time between two heartbeats of the leader, and between two ticks. A tick lets libraft check
 * its timers. */
constexpr struct duration HEARTBEAT_TIME = MILLISECONDS(20);
/* time between two heartbeats while there is nothing to commit */
constexpr struct duration CALM_TIME = MILLISECONDS(300);
/* time between two ticks while nothing is written to the log */
constexpr struct duration CALM_TICK_TIME = MILLISECONDS(100);
/* CALM_TIME and CALM_TICK_TIME apply after this long without a new entry */
constexpr struct duration CALM_AFTER = MILLISECONDS(2000);
/* the election timeout, if members are near and their disks are fast */
constexpr struct duration ELECTION_TIME = SECONDS(1);
constexpr struct duration ELECTION_MAX = MILLISECONDS(10000);
/* libraft makes a standby a voter only if no round of its catching up takes longer than this */
constexpr struct duration CATCH_UP_TIME = MILLISECONDS(20000);
/* least time between two offers of a snapshot to a member */
constexpr struct duration OFFER_TIME = MILLISECONDS(1000);

struct core *core_new(void);
void core_free(struct core *core);
/* Call core_init before all functions that follow it. Error codes are libraft's. */
[[nodiscard]] int core_init(struct core *core, struct raft_io *io, struct raft_fsm *fsm,
                            uint64_t id, const char *address);
[[nodiscard]] int core_bootstrap(struct core *core, const struct raft_configuration *configuration);
[[nodiscard]] int core_start(struct core *core);
/* Only for raft_io's load, which core_start calls: this node is not to become the leader at once,
 * although the log names it as the only voter. */
void core_start_as_follower(struct core *core);
void core_close(struct core *core, void (*closed)(void *arg), void *arg);
const char *core_error(const struct core *core); /* libraft's last error message */

/* The core that has this raft_io. NULL before core_init. */
struct core *core_of(const struct raft_io *io);

/* The time between two heartbeats while this node leads. */
void core_set_heartbeat(struct core *core, unsigned ms);
void core_set_election_timeout(struct core *core, unsigned ms); /* at most ELECTION_MAX */

/* ---- reading libraft's state ---- */

int core_state(const struct core *core); /* this node's Raft state, such as RAFT_LEADER */
bool core_leads(const struct core *core);
uint64_t core_id(const struct core *core);
uint64_t core_term(const struct core *core);
/* On the leader: the last entry that libraft knows this member to have. Otherwise 0. */
uint64_t core_match(const struct core *core, uint64_t id);
uint64_t core_stored(const struct core *core); /* index of the last entry on this node's disk */
uint64_t core_commit(const struct core *core);
uint64_t core_now(const struct core *core); /* libraft's clock, ms */
/* Index of the last committed configuration, and of an uncommitted one (0: none). */
uint64_t core_committed_change(const struct core *core);
uint64_t core_uncommitted_change(const struct core *core);
/* true while a standby catches up to become a voter */
bool core_is_promoting(const struct core *core);
bool core_is_transferring(const struct core *core); /* the lead is being handed to another node */
uint64_t core_successor(const struct core *core);   /* that node; 0: none */
bool core_takes_snapshot(const struct core *core);
bool core_installs(const struct core *core);   /* a leader's snapshot is being installed */
uint64_t core_leader(const struct core *core); /* the leader's id; 0: no leader is known */
uint64_t core_last(const struct core *core);   /* index of the last entry of the log */
uint64_t core_applied(const struct core *core);

/* The newest configuration, committed or not. */
const struct raft_configuration *core_members(const struct core *core);
/* Tells libraft that its uncommitted configuration is committed, although that was not applied
 * yet. */
void core_commit_change(struct core *core);

/* ---- telling libraft what to do ---- */

/* Call these only on the leader. 0 means that the request was begun. Whether it succeeds is seen in
 * what is applied and in core_members, not by libraft's callbacks (docs/internals/raft.md). */
[[nodiscard]] int core_propose(struct core *core, struct raft_buffer *entry);
[[nodiscard]] int core_transfer(struct core *core, uint64_t to);
[[nodiscard]] int core_add(struct core *core, uint64_t id, const char *address);
[[nodiscard]] int core_assign(struct core *core, uint64_t id, int role);
[[nodiscard]] int core_remove(struct core *core, uint64_t id);

/* core_snapshot_after: libraft takes a snapshot once this many entries were applied since the last
 * one. It checks that at each tick, message and finished write. core_set_trailing: this many of the
 * entries that a snapshot covers stay in the log. */
void core_snapshot_after(struct core *core, unsigned entries);
void core_set_trailing(struct core *core, unsigned entries);

/* True if the configuration has this node's id with another data directory. That happens while a
 * replaced member reads the log from before its replacement (workaround 24 in
 * docs/internals/raft.md).
 */
bool core_is_predecessor_in(const struct core *core, const struct raft_configuration *members);

/* Changes this node's role in libraft's configuration in memory. Returns the role that it had; -1:
 * it is not a member. */
int core_act_as(struct core *core, int role);

#endif
