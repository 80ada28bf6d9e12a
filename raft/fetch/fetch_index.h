/* fetch_index.h: builds the indexes of the files that are being fetched, on a separate env, as the
 * files arrive. So nobody waits for the indexes when the files are put in place, and the first
 * iterators find them.
 *
 * Owner: raft/fetch/fetch.c. All calls are made on the loop env, and carried out in the order of
 * the calls. */
#ifndef HOLDFAST_RAFT_FETCH_INDEX_H
#define HOLDFAST_RAFT_FETCH_INDEX_H

#include "protocol/base/buf.h"
#include "raft/fetch/fetch_disk.h"

struct fetch_index;

struct fetch_index_handler {
    /* The answer to fetch_index_end. Called on the loop, never inside the call. If `index` is
     * empty, none could be made. */
    void (*made)(void *owner, const struct fetch_file *file, struct buf *index);
    /* Returns the piece that was given to fetch_index_there. May run inside fetch_index_there. */
    void (*passed)(void *owner, struct fetch_piece *piece);
};

struct fetch_index *fetch_index_new(struct env *loop, const char *data_dir,
                                    const struct fetch_index_handler *handler, void *owner);
void fetch_index_close(struct fetch_index *index); /* waits for the current task */

/* Begins the index of a file, of which `there` bytes are on disk already. */
void fetch_index_begin(struct fetch_index *index, const struct fetch_file *file, uint64_t there);
/* The next piece of the file has been written to disk. Takes the piece. */
void fetch_index_there(struct fetch_index *index, struct fetch_piece *piece);
/* The file is complete, and its checksum is right. `boundary` is the offset at which its last
 * complete transaction ends. */
void fetch_index_end(struct fetch_index *index, uint64_t boundary);
/* Stops making the current index. `made` is not called for it any more. */
void fetch_index_drop(struct fetch_index *index);

#endif
