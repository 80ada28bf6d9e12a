/* fetch.h: how a follower fetches binlog files from the other members, when it is too far behind to
 * catch up from the leader's log.
 *
 * The leader offers it a snapshot, which is only the manifest. Before this node's libraft may see
 * the offer, the missing files are fetched, checked and made durable in fetch/
 * (raft/fetch/fetch_disk.h). Only then is the offer handed to libraft, and the files are put in
 * place (storage/install.h). Until then this member's log, its votes and its answers show what it
 * really has.
 *
 * Owner: raft/cluster_fetch.c; loop env. */
#ifndef HOLDFAST_RAFT_FETCH_H
#define HOLDFAST_RAFT_FETCH_H

#include "protocol/base/env.h"
#include "raft/core/message.h"
#include "raft/core/snapshot.h"
#include "raft/state/state.h"
#include "storage/install.h"

constexpr int FETCH_PEERS = 16;

struct fetch;

/* All are called on the loop env. They must not close the fetch. */
struct fetch_handler {
    /* Sends a frame to a member. Returns false if it cannot be sent now. */
    bool (*send)(void *owner, uint64_t peer, struct buf *frame);
    /* Fills in the ids of the members that can be asked now. */
    size_t (*peers)(void *owner, uint64_t *ids, size_t max);
    /* The replicated state as this node has applied it. Storage may still be writing the end of
     * it. */
    const struct state *(*state)(void *owner);
    /* The manifest of a snapshot that this node has offered; NULL: it is gone. */
    const struct buf *(*manifest)(void *owner, uint64_t index);
    /* The files of the snapshot of `leader` are being fetched. In this term, most refusals of its
     * appends must be turned into mere signs of life (rio_fetching in raft/core/io.h). leader 0:
     * the fetch is over. */
    void (*fetching)(void *owner, uint64_t leader, uint64_t term);
    /* All files are here: call fetch_take as soon as libraft can get the offer, now or later. This
     * callback is repeated until then. */
    void (*whole)(void *owner);
    /* Has the disk room for the fetch to go on? `done` bytes have been fetched, and `missing` ones
     * have not. Up to `next` bytes are written before the next call. May be NULL. */
    bool (*has_room)(void *owner, uint64_t done, uint64_t missing, uint64_t next);
    /* The snapshot lacks commits that this node has, so it is not fetched. May be NULL. */
    void (*diverged)(void *owner);
};

struct fetch_progress {
    bool active;
    uint64_t index;    /* log index of the snapshot that is being fetched */
    uint64_t done, of; /* bytes: fetched so far, and in total */
    bool waits_for_room;
    uint32_t seconds_left; /* see fetch_trend_seconds_left */
};

[[nodiscard]] struct fetch *fetch_open(struct env *loop, const char *data_dir,
                                       const struct fetch_handler *handler, void *owner);
void fetch_close(struct fetch *fetch);

/* A leader offers a snapshot. Takes the message's configuration. `sum`: the checksum of the
 * manifest. */
void fetch_offered(struct fetch *fetch, uint64_t leader, struct raft_message *m, uint32_t sum);
/* Another member requests a piece of a binlog file or of a manifest from us. */
void fetch_on_request(struct fetch *fetch, uint64_t peer, const struct message_fetch *f);
/* Another member has sent a piece that we requested, or the reason why it sends none. */
void fetch_on_piece(struct fetch *fetch, uint64_t peer, const struct message_piece *p);

/* True if all files are here for a snapshot that the leader of this term has offered. Then `m` is
 * the offer with its manifest; set its server_address. `install` is what storage has to put in
 * place, and is valid until fetch_installed. */
bool fetch_take(struct fetch *fetch, uint64_t term, struct raft_message *m,
                const struct install **install);
/* Call this after fetch_take, when the files are in place or the snapshot is not needed any
 * more. */
void fetch_installed(struct fetch *fetch);

struct fetch_progress fetch_progress(const struct fetch *fetch);

#endif
