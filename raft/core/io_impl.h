/* io_impl.h: what io.c and the files io_*.c share. Owner and thread: see io.h. */
#ifndef HOLDFAST_RAFT_IO_IMPL_H
#define HOLDFAST_RAFT_IO_IMPL_H

#include "protocol/base/recent.h"
#include "raft/core/end_marker.h"
#include "raft/core/workaround.h"
#include "raft/core/io.h"
#include "raft/core/known_logs.h"
#include "raft/core/snapshot.h"
#include "raft/core/vote.h"
#include "raft/wal/wal.h"

struct ballot { /* a term, and the node that got our vote in it; id 0: none did */
    uint64_t term, id;
    struct floor floor;
};

constexpr int UNSENT_MAX = 3 * WORKAROUND_PEERS;

struct unsent { /* a message that waits until term and vote are stored */
    struct raft_message message;
    char address[WORKAROUND_ADDRESS];
};

enum item_kind { ITEM_APPEND, ITEM_TRUNCATE, ITEM_BALLOT };

struct item {
    struct item *next;
    enum item_kind kind;
    struct raft_io_append *req;
    const struct raft_entry *entries;
    unsigned n;
    /* APPEND: index of the first entry; TRUNCATE: the first index that is removed */
    uint64_t index;
    struct ballot ballot;
};

struct batch { /* the items that the wal env is writing now; there is only one batch at a time */
    struct env_msg msg;
    struct item *items;
    struct end_marker marker; /* to be written after the items */
    struct instant began;
    struct duration took; /* on the wal env */
    bool busy;
};

struct probe { /* a write that only measures the disk; there is only one at a time */
    struct env_msg msg;
    struct instant began;
    struct duration took;
    bool busy, failed;
};

struct disk_speed {
    struct recent samples;
    struct duration took;
    uint64_t writes; /* sums since the last sample */
    struct instant sampled_at, written_at;
    struct duration backlog_time; /* see rio_backlog_time */
};

struct put { /* the snapshot that is being stored; there is only one at a time */
    struct env_msg msg;
    struct raft_io_snapshot_put *req;
    struct snapshot snapshot;
    /* the log is dropped up to these entries, in memory and on disk */
    uint64_t compact_to, compact_disk_to;
    unsigned on_disk; /* see rio_keep_on_disk */
    bool replaces_log;
    enum rio_snapshot_kind kind;
    /* the fetched files of a leader's snapshot; they belong to the caller of rio_install */
    const struct install *install;
    bool busy;
    bool is_stored;     /* the snapshot is on disk */
    bool leaves_damage; /* the log still has a damaged segment */
    int status;
};

struct log_scrub { /* the check of one file; there is only one at a time */
    struct env_msg msg;
    struct wal_segment segment; /* epoch 0: the snapshot, which ends a pass */
    unsigned files;             /* checked in this pass; limited, because a busy log grows faster */
    bool busy, expects_snapshot;
    int rv;
    struct errmsg em;
};

/* a file that is being filled with zeros, to become a later file of the log; only one at a time */
struct spare {
    struct env_msg msg;
    struct wal_spare file;
};

struct rio_term { /* a term, and the index of its first entry in the log */
    uint64_t first, term;
};

struct rio_change { /* a change of members: the bytes of its entry */
    uint64_t index;
    void *data;
    size_t n;
};

struct rio_matched { /* what is known of a member's log */
    uint64_t id;     /* id of the member; 0: this struct is unused */
    /* The member's log equals ours up to this index. Valid only while we lead in the term
     * rio.matched_term. */
    uint64_t index;
    uint64_t held; /* the member has all committed entries up to this index; valid in any term */
    uint64_t told; /* the commit index that we last told the member in rio.matched_term */
    char address[WORKAROUND_ADDRESS];
};

struct rio {
    struct raft_io io;
    struct env *loop;
    struct env *wal_env;
    /* this env fills files for later segments of the log, so that the wal env does not have to */
    struct env *spare_env;
    char *dir;
    const struct rio_handler *handler;
    void *owner;
    struct store *store;
    struct vote *vote;
    struct ballot ballot, stored_ballot; /* as libraft has set it, and as it is on disk */
    struct instant ballot_set_at, ballot_stored_at;
    struct duration vote_time;
    struct unsent unsent[UNSENT_MAX];
    size_t n_unsent;
    struct wal *wal;
    struct known_logs *known_logs;
    struct wal_found found; /* the log as it was read; empty after io_load */
    struct snapshot snapshot;
    bool has_snapshot, has_snapshot_file;
    /* from rio_open, for rio_resume */
    struct end_marker found_marker;
    struct errmsg damage;         /* "": the log is intact */
    struct log_position lost_end; /* where the damaged log had ended; zeros: unknown */
    const char *stale_snapshot;   /* the copy that has to be written again; NULL: none */
    struct env_file *marker_file; /* used on the wal env; NULL before rio_resume */
    struct term_leader last_leader;
    uint64_t start_term; /* this node's term at its start */
    /* the logs of the voters that have asked for votes since a leader was last heard */
    struct voter_log candidates[WORKAROUND_PEERS];
    enum log_health overruled; /* how the floor was set aside in this election, or LOG_INTACT */
    bool loss_is_settled;      /* since the start, a loss of entries was repaired or accepted */
    struct log_scrub scrub;
    bool has_damaged_file; /* the scrubber has found damage, and no snapshot has replaced it yet */
    uint64_t next_index;
    /* items for the next batch; `tail` is valid only while `first` is not NULL */
    struct item *first, **tail;
    struct batch batch;
    struct probe probe;
    struct disk_speed speed;
    struct put put;
    struct spare spare; /* used on the wal env */
    struct env_timer ticker;
    struct duration tick_period;
    raft_io_tick_cb tick;
    raft_io_recv_cb recv;
    raft_io_close_cb closed;
    struct env_msg closed_msg, wal_close_msg, start_msg;
    bool answer_follows; /* libraft is being told of an append that is not the last of its batch */
    bool closing, finished;
    struct workaround workaround;
    /* libraft's clock is ahead of the loop's by this many ms. We advance it to make libraft begin
     * an election early. The value only grows. */
    uint64_t hastened_ms;
    struct instant heard;
    struct instant stored_at; /* when the last write to the log was done */
    struct latency writes;
    bool leader_gone, leaving;
    /* The leader's request that this node take over the lead (TimeoutNow), kept until this node can
     * do so. Type 0: no request is waiting. */
    struct raft_message timeout_now;
    uint64_t handed_term;
    /* number of libraft's requests (to send a message, to get a snapshot) that are not answered
     * yet */
    uint64_t sends;
    struct rio_term *terms; /* the terms of the entries in the log; maintained by io_log_terms.c */
    struct rio_change *changes;
    uint64_t first_index; /* index of the first entry of the log */
    size_t n_terms, n_changes;
    uint64_t matched_term;
    struct rio_matched matched[WORKAROUND_PEERS];
};

static inline struct rio *rio_of(const struct raft_io *io)
{
    return io->impl;
}

/* io.c */
/* While closing: tells libraft that raft_io is closed, unless something is still in progress. */
void rio_finish_close(struct rio *rio);
/* Call this when a batch of writes to the log is on disk and its callbacks were called. It starts
 * the next batch. */
void rio_written(struct rio *rio);

/* io_open.c */
[[nodiscard]] int rio_read_files(struct rio *rio, struct errmsg *em);
struct end_marker rio_marker(const struct rio *rio);
/* On the wal env: writes the marker, with the log's last write in it. */
void rio_mark_end(struct rio *rio, struct end_marker marker);
void rio_mark_clean_stop(struct rio *rio);

/* io_floor.c */
/* The floor of this node if its log had reached `end`; zeros: the end is unknown. */
struct floor rio_floor_for(const struct rio *rio, struct log_position end);
/* Call this before libraft gets a message. False: the message is to be dropped. */
bool rio_floor_receive(struct rio *rio, const struct raft_message *m);
bool rio_floor_allows_vote(struct rio *rio, const struct raft_message *request);
void rio_floor_look(struct rio *rio); /* removes the floor when the log has reached it */

/* io_scrub.c */
void rio_scrub_snapshot_stored(struct rio *rio, bool leaves_damage);

/* io_vote.c */
void rio_set_floor(struct rio *rio, struct floor floor);
/* blocks */
[[nodiscard]] int rio_write_ballot(struct rio *rio, struct ballot ballot, struct errmsg *em);
int rio_set_term(struct raft_io *io, raft_term term);
int rio_set_vote(struct raft_io *io, raft_id id);
/* Blocks, so call it only before libraft is started. */
void rio_store_ballot_now(struct rio *rio, struct ballot ballot);
/* True: the message must not be sent now, because term or vote is not on disk yet. */
bool rio_hold_for_ballot(struct rio *rio, const struct raft_message *m);
/* True while this node is a candidate whose requests have not left yet, or cannot have been
 * answered yet; or a follower whose vote cannot have been counted yet. Another election now would
 * only make all voters write again. */
bool rio_awaits_votes(const struct rio *rio);
void rio_ballot_stored(struct rio *rio, struct ballot ballot);

/* io_speed.c */
void rio_count_writes(struct rio *rio, struct duration took, uint64_t writes);
void rio_probe_if_idle(struct rio *rio);

/* io_write.c */
/* Queues rio->ballot. The write begins with the next rio_start_batch, so that a term and the vote
 * in it need only one. */
void rio_queue_ballot(struct rio *rio);
int rio_append(struct raft_io *io, struct raft_io_append *req, const struct raft_entry entries[],
               unsigned n, raft_io_append_cb cb);
int rio_truncate(struct raft_io *io, raft_index index);
/* begins to write all queued appends and truncations as one batch, unless a batch is being
 * written */
void rio_start_batch(struct rio *rio);
/* Calls rio_start_batch at the end of the loop's turn, so that entries that arrive together share a
 * write. */
void rio_start_batch_soon(struct rio *rio);
void rio_tend_spares(struct rio *rio); /* on the wal env: begins a job of wal_spare_begin */
/* Cancels what is queued, newest first. The other order would make libraft truncate the same
 * entries twice. */
void rio_cancel_queued(struct rio *rio);

/* io_log_terms.c: terms and changes of members in the log */
void rio_log_append(struct rio *rio, uint64_t index, uint64_t term, unsigned short type,
                    const void *data, size_t n);
void rio_log_truncate(struct rio *rio, uint64_t index);
void rio_log_covered(struct rio *rio, uint64_t index); /* a snapshot covers the log up to `index` */
void rio_log_free(struct rio *rio);
/* True if this node's id is the only voter in the newest configuration of the log.
 * *is_predecessor: see core_is_predecessor_in. */
bool rio_leads_alone(const struct rio *rio, bool *is_predecessor);
/* True if the append contradicts an entry that is committed here. The owner has then been told. */
bool rio_contradicts_commit(struct rio *rio, const struct raft_append_entries *a);
/* If the append contradicts an uncommitted entry, makes sure that libraft does not apply that. */
void rio_check_contradiction(struct rio *rio, struct raft_append_entries *a);

/* io_snapshot.c */
void rio_report_canceled_put(struct rio *rio);
int rio_snapshot_put(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *req,
                     const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb);
int rio_snapshot_get(struct raft_io *io, struct raft_io_snapshot_get *req,
                     raft_io_snapshot_get_cb cb);
/* A copy in libraft's form. Everything in it is allocated with raft_malloc. */
struct raft_snapshot *rio_snapshot_for_raft(const struct snapshot *s);

#endif
