/* fetch_trend.h: compares how fast a node fetches files with how fast the source writes new ones.
 *
 * A node that is far behind installs several snapshots in a row. The averages cover all of them,
 * and begin anew after a minute without a fetch. Owner: raft/fetch/fetch.c. Times are in ns. */
#ifndef HOLDFAST_RAFT_FETCH_TREND_H
#define HOLDFAST_RAFT_FETCH_TREND_H

#include "raft/state/state.h"

/* A struct of zeros has seen nothing yet. */
struct fetch_trend {
    struct instant first_piece_at, piece_at;
    uint64_t received; /* bytes */
    struct instant first_manifest_at, manifest_at;
    uint64_t written; /* bytes by which the binlog has grown from the first manifest to the last */
    struct {
        uint64_t era, size;
        char name[FILE_NAME_SIZE];
    } end; /* the newest file in the last manifest */
};

void fetch_trend_add_manifest(struct fetch_trend *t, struct instant now,
                              const struct state *manifest);
void fetch_trend_add_piece(struct fetch_trend *t, struct instant now, size_t n);

/* Does the source write more than three quarters of what this node fetches? */
bool fetch_trend_gains_little(const struct fetch_trend *t, struct instant now);
/* The time until `missing` bytes and all that is written meanwhile are here. 0: unknown.
 * UINT32_MAX: the source writes faster than this node fetches. */
uint32_t fetch_trend_seconds_left(const struct fetch_trend *t, struct instant now,
                                  uint64_t missing);

#endif
