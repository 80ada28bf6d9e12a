/* io.h: our implementation of libraft's `struct raft_io`: write-ahead log, term and vote,
 * snapshots, ticks, and the messages from and to the other members.
 *
 * Owner: raft/cluster.c; loop env. The log is written on a separate env ("wal"), one write at a
 * time: entries that are appended during a write go into the next one. An I/O error is never
 * reported to libraft. The process exits instead, with the file and the reason. */
#ifndef HOLDFAST_RAFT_IO_H
#define HOLDFAST_RAFT_IO_H

#include "protocol/base/env.h"
#include "protocol/base/latency.h"
#include "raft/core/floor.h"
#include "raft/core/snapshot.h"
#include "raft/wal/wal.h"
#include "storage/store.h"

#include <raft.h>

struct rio;

struct rio_handler {
    /* libraft may have been called (with a tick, a message or a finished write), so this node's
     * role or the commit index may have changed. */
    void (*turned)(void *owner);
    /* Sends a copy of the message to a member, or drops it. For an append, it is allowed to leave
     * out the last entries. NULL: there are no other members. */
    void (*send)(void *owner, const struct raft_message *m);
    /* Called for each command in the log that is read at the start. The command may be uncommitted.
     * May be NULL. */
    void (*loaded)(void *owner, const void *data, size_t n);
    /* The leader contradicts an entry that the store's checkpoint includes. NULL: the process ends.
     */
    void (*diverged)(void *owner);
};

/* Reads the log, the vote and the snapshot in `dir`, which must exist. Call this at the start,
 * because it blocks. A damaged log is read as far as possible, and is not changed yet. */
[[nodiscard]] int rio_open(struct env *loop, const char *dir, const struct rio_handler *handler,
                           void *owner, struct rio **rio, struct errmsg *em);

/* Between rio_open and rio_resume: the caller has evidence that the log was longer than it is. */
void rio_note_loss(struct rio *rio, const char *evidence);
/* Says that node `id` was the leader of `term`. */
void rio_knew_leader(struct rio *rio, uint64_t term, uint64_t id);
const char *rio_damage(const struct rio *rio); /* what was wrong at the start; NULL: nothing */
/* Makes the log writable. If it has lost entries, a floor is stored first (floor.h). Blocks. */
[[nodiscard]] int rio_resume(struct rio *rio, struct errmsg *em);

struct raft_io *rio_raft_io(struct rio *rio);
/* There is no entry, no snapshot and no vote yet, so the first entry of a new cluster may be
 * written. */
bool rio_is_empty(const struct rio *rio);
/* Index of the last entry of the log, or of the snapshot if that reaches further. */
uint64_t rio_last_index(const struct rio *rio);
/* term of entry `index`; 0: it is not in the log */
uint64_t rio_term_at(const void *rio, uint64_t index);
uint64_t rio_snapshot_index(const struct rio *rio); /* index of the newest snapshot; 0: none */
/* Sets the store that must write a checkpoint before each snapshot is stored. Pass NULL when the
 * store is closing. */
void rio_set_store(struct rio *rio, struct store *store);
uint64_t rio_term(const struct rio *rio); /* the term that is stored on disk */

/* Before libraft is started: rio_found returns the log as it was read. rio_extend appends entries
 * to it at once, in a new term. rio_extend sets the terms and indexes of these entries. */
const struct wal_found *rio_found(const struct rio *rio);
void rio_extend(struct rio *rio, struct wal_record *records, size_t n);

/* Gives a member's message to libraft, through the workarounds (raft/core/workaround.h), or drops
 * it. Takes its entries. */
void rio_receive(struct rio *rio, struct raft_message *m);

/* The newest snapshot; NULL: none. Valid until the loop continues. */
const struct snapshot *rio_snapshot(const struct rio *rio);

enum rio_snapshot_kind {
    RIO_SNAPSHOT_USUAL,
    /* It stays in memory. The disk keeps the snapshot before it and the whole log since, and
       nothing has to be synced. */
    RIO_SNAPSHOT_IN_MEMORY,
    RIO_SNAPSHOT_QUIET /* little is being written, so the log also gives back its spare files */
};
/* Sets the kind of the snapshot that libraft is taking now. */
void rio_snapshot_kind(struct rio *rio, enum rio_snapshot_kind kind);
/* The disk keeps at most this many entries before that snapshot, even if libraft keeps more in
 * memory. 0: as many as libraft. */
void rio_keep_on_disk(struct rio *rio, unsigned entries);

/* ---- a damaged log ---- */

enum log_health rio_health(const struct rio *rio);
/* The index up to which this node's votes protect entries. Other members compare it with what the
 * node has acknowledged. */
uint64_t rio_protected_index(const struct rio *rio);
/* Another member remembers that this node had acknowledged more than rio_protected_index. */
void rio_told_of_loss(struct rio *rio, const char *evidence);
void rio_accept_loss(struct rio *rio); /* removes the floor */
/* Begins to check the next file of the log on disk. False: a pass is complete. */
bool rio_scrub_next(struct rio *rio);

/* ---- installing a leader's snapshot (raft/fetch/fetch.h) ---- */

/* Says that this node is fetching the files of this leader's snapshot. Meanwhile most refusals of
 * that leader's appends are turned into mere signs of life (workaround_refuse_seldom). Call this
 * with leader 0 when the fetch is over. */
void rio_fetching(struct rio *rio, uint64_t leader, uint64_t term);
/* A leader's snapshot can be installed now: this node is a follower, writes nothing to the log, and
 * has no other snapshot in progress. */
bool rio_may_install(const struct rio *rio);
/* Gives the leader's offer `m` to libraft, and takes its content. Before this call, the fetched
 * files must be marked as complete (storage/install.h), and storage must have written and synced
 * everything that was applied. True: the installation has begun. The files are put in place, then
 * the state machine is restored; `install` must stay valid until then. False: nothing is installed,
 * because libraft's log has all of it already. */
bool rio_install(struct rio *rio, struct raft_message *m, const struct install *install);

/* The leader is gone: begins the election now instead of after a timeout. False: not possible now,
 * for example because entries are being written, this node leads, or it is about to end. */
[[nodiscard]] bool rio_start_election(struct rio *rio);
/* How long the voters need for their answers now. A candidate does not give up earlier. */
void rio_set_vote_time(struct rio *rio, struct duration duration);
/* From now on this node considers vote requests although it had a leader, until it hears from a
 * leader again. */
void rio_leader_gone(struct rio *rio);
bool rio_has_lost_leader(const struct rio *rio); /* true during that time */
/* This node is about to end: as a follower, it does not take the lead any more. */
void rio_leave(struct rio *rio);
/* During a leader transfer: asks the successor to take over, if it has an entry that this node's
 * disk still lacks. */
void rio_hurry_transfer(struct rio *rio);
/* The last term for which a leader has asked this node to take over; 0: none has. */
uint64_t rio_handed_term(const struct rio *rio);
/* How long a small write usually takes now; 0: not measured yet. */
struct duration rio_write_time(const struct rio *rio);
/* How long the current write has taken so far; 0: nothing is being written. */
struct duration rio_write_age(const struct rio *rio);
/* The total time of all large writes to the log. A disk that is always busy with small ones is not
 * saturated, because it would take more with each write. */
struct duration rio_backlog_time(const struct rio *rio);
const struct latency *rio_writes(const struct rio *rio); /* how long each write to the log took */
/* when a leader was last heard; 0: never */
struct instant rio_heard(const struct rio *rio);

/* when the last write to the log was done */
struct instant rio_stored_at(const struct rio *rio);

/* While we lead and propose nothing more: tells the followers of the last commit now, not with the
 * next heartbeat. */
void rio_tell_commit(struct rio *rio);
bool rio_writing(const struct rio *rio); /* something is being written to the log, or is queued */

/* While we lead: the index up to which that member's log equals ours; 0: not known yet. */
uint64_t rio_matched(const struct rio *rio, uint64_t id, const char *address);
/* The index up to which that member is known to have the committed entries. We know it from the
 * member's answers while we led, or from its commit index while it led. */
uint64_t rio_held(const struct rio *rio, uint64_t id, const char *address);
/* This log has all committed entries. Forgets that any member had more: the cluster has lost those.
 */
void rio_limit_held(struct rio *rio);

/* Opens the file that remembers how far the other members' logs reach (raft/core/known_logs.h).
 * rio_known_logs returns NULL before this call. */
[[nodiscard]] int rio_remember(struct rio *rio, struct errmsg *em);
struct known_logs *rio_known_logs(const struct rio *rio);

/* Call it after raft_close's callback, or if raft was never started. Ends all envs of raft_io and
 * frees everything. */
void rio_free(struct rio *rio);

#endif
