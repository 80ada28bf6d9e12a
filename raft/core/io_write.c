/* io_write.c: raft_io's appends and truncations.
 *
 * Happy path: libraft appends entries, and the request is queued. When the wal env is idle, it gets
 * everything in the queue as one batch. After that is written, the callbacks of the appends are
 * called in order. Truncations, and changes of term and vote, are queued in the same way. Files for
 * later segments are filled on a separate env, so that an append does not wait for that.
 *
 * Failures: a log I/O error terminates the process, on the wal env. If no file could be
 * preallocated, that is only logged: the append that needs the file fails if there is still no
 * room. */
#include "raft/core/io_impl.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

/* Runs on the wal env. An error ends the process, because libraft ignores a failed append.
 *
 * Example: n3's disk fails while it writes entry 50. libraft would go on as if nothing had
 * happened, and the leader n1 would not learn that n3's log can no longer be trusted. */
static void rio_write_items(struct rio *rio, struct item *items)
{
    struct errmsg em;
    struct wal_record *records = nullptr;
    size_t n = 0;
    int rv = 0;
    for (struct item *item = items; item && !rv; item = item->next) {
        if (item->kind != ITEM_APPEND) {
            rv = wal_append(rio->wal, records, n, &em);
            n = 0;
        }
        if (item->kind == ITEM_BALLOT) {
            if (!rv && rio_write_ballot(rio, item->ballot, &em)) {
                env_fatal(rio->wal_env, "%s; this node stops", em.text);
            }
            continue;
        }
        if (item->kind == ITEM_TRUNCATE) {
            rv = rv ? rv : wal_truncate(rio->wal, item->index, &em);
            continue;
        }
        records = mem_grow(records, n + item->n, sizeof *records);
        for (unsigned i = 0; i < item->n; i++) {
            records[n++] = (struct wal_record){.index = item->index + i,
                                               .term = item->entries[i].term,
                                               .type = item->entries[i].type,
                                               .data = item->entries[i].buf.base,
                                               .len = item->entries[i].buf.len};
        }
    }
    rv = rv ? rv : wal_append(rio->wal, records, n, &em);
    mem_free(records);
    if (rv) {
        env_fatal(
            rio->wal_env,
            "cannot append to the write-ahead log: %s; this node stops, so that nothing is acknowledged "
            "that is not on its disk",
            em.text);
    }
}

static void rio_on_spare_done(struct env_msg *msg)
{
    struct rio *rio = CONTAINER_OF(msg, struct rio, spare.msg);
    if (rio->spare.file.rv) {
        /* Only a warning: the append that needs this log file tries to create it again, and fails
         * if the disk is still full. */
        env_log(rio->wal_env, ENV_WARN, "wal: cannot %s log file: %s",
                rio->spare.file.n_surplus ? "delete an unused" : "preallocate the next",
                rio->spare.file.em.text);
    }
    if (rio->wal) { /* otherwise the log was closed meanwhile, and the next start finds the file */
        wal_spare_take(rio->wal, &rio->spare.file);
    }
}

static void rio_run_spare(struct env_msg *msg)
{
    struct rio *rio = CONTAINER_OF(msg, struct rio, spare.msg);
    wal_spare_run(&rio->spare.file);
    env_post_run(rio->wal_env, msg, rio_on_spare_done);
}

void rio_tend_spares(struct rio *rio)
{
    if (wal_spare_begin(rio->wal, &rio->spare.file)) {
        env_post_run(rio->spare_env, &rio->spare.msg, rio_run_spare);
    }
}

/* How many small writes these items are worth. A large write takes longer on any disk, and must not
 * make the leader, which has the largest ones, look slow. */
static uint64_t rio_count_as_writes(const struct item *items)
{
    constexpr int BYTES_OF_A_WRITE = 256 << 10;
    constexpr int WRITES_OF_A_BALLOT = 2;
    uint64_t bytes = 0, ballots = 0, log = 0;
    for (const struct item *item = items; item; item = item->next) {
        ballots += item->kind == ITEM_BALLOT;
        log |= item->kind != ITEM_BALLOT;
        for (unsigned i = 0; i < item->n; i++) {
            bytes += item->entries[i].buf.len;
        }
    }
    return log + bytes / BYTES_OF_A_WRITE + ballots * WRITES_OF_A_BALLOT;
}

static void rio_on_batch_written(struct env_msg *msg)
{
    struct rio *rio = CONTAINER_OF(msg, struct rio, batch.msg);
    struct item *item = rio->batch.items;
    rio->batch.busy = false;
    rio->batch.items = nullptr;
    rio->stored_at = env_now(rio->loop);
    latency_add(&rio->writes, time_diff(rio->stored_at, rio->batch.began));
    rio_count_writes(rio, rio->batch.took, rio_count_as_writes(item));
    while (item) {
        struct item *next = item->next;
        if (item->kind == ITEM_APPEND) {
            rio->answer_follows = next && next->kind == ITEM_APPEND;
            item->req->cb(item->req, 0);
            rio->answer_follows = false;
        } else if (item->kind == ITEM_BALLOT) {
            rio_ballot_stored(rio, item->ballot);
        }
        mem_free(item);
        item = next;
    }
    if (rio->closing) {
        rio_finish_close(rio);
        return;
    }
    rio_written(rio);
}

static void rio_write_batch(struct env_msg *msg)
{
    struct rio *rio = CONTAINER_OF(msg, struct rio, batch.msg);
    struct instant began = env_now(rio->wal_env);
    rio_write_items(rio, rio->batch.items);
    rio->batch.took = env_since(rio->wal_env, began);
    rio_tend_spares(rio);
    struct end_marker marker = rio->batch.marker;
    env_post_run(rio->loop, msg, rio_on_batch_written);
    rio_mark_end(rio, marker); /* last, so that the ACK does not wait for it */
}

/* The log must not run far ahead of the binlog files, because the difference stays in memory. While
 * it waits, the leader sends only as much as it would to a slow log (raft/flow.c). Each tick tries
 * again. A leader stops reading from the source at half of this limit, or earlier (store_is_full).
 *
 * Example: n3's disk writes 20 MB/s. The source writes 30 MB/s, which take 6 MB/s in the log. */
static bool rio_files_are_behind(const struct rio *rio)
{
    constexpr int UNWRITTEN_MAX = 128 << 20; /* bytes */
    return rio->store && store_pending(rio->store) > UNWRITTEN_MAX;
}

void rio_start_batch(struct rio *rio)
{
    if (rio->batch.busy || !rio->first || rio_files_are_behind(rio)) {
        return;
    }
    rio->batch.items = rio->first;
    rio->batch.marker = rio_marker(rio);
    rio->batch.busy = true;
    rio->batch.began = env_now(rio->loop);
    rio->first = nullptr;
    env_post_run(rio->wal_env, &rio->batch.msg, rio_write_batch);
}

static void rio_on_start_due(struct env_msg *msg)
{
    struct rio *rio = CONTAINER_OF(msg, struct rio, start_msg);
    msg->run = nullptr;
    if (rio->closing) {
        rio_finish_close(rio);
    } else {
        rio_start_batch(rio);
    }
}

void rio_start_batch_soon(struct rio *rio)
{
    if (rio->first && !rio->batch.busy && !rio->closing) {
        env_post_once(rio->loop, &rio->start_msg, rio_on_start_due);
    }
}

static void rio_add_item(struct rio *rio, struct item item)
{
    struct item *copy = mem_dup(&item, sizeof item);
    *(rio->first ? rio->tail : &rio->first) = copy;
    rio->tail = &copy->next;
}

static void rio_queue_item(struct rio *rio, struct item item)
{
    rio_add_item(rio, item);
    rio_start_batch_soon(rio);
}

void rio_queue_ballot(struct rio *rio)
{
    struct item *last = rio->first ? CONTAINER_OF(rio->tail, struct item, next) : nullptr;
    if (last && last->kind == ITEM_BALLOT) {
        last->ballot = rio->ballot;
    } else {
        rio_add_item(rio, (struct item){.kind = ITEM_BALLOT, .ballot = rio->ballot});
    }
}

int rio_append(struct raft_io *io, struct raft_io_append *req, const struct raft_entry entries[],
               unsigned n, raft_io_append_cb cb)
{
    struct rio *rio = rio_of(io);
    req->cb = cb;
    rio_queue_item(
        rio,
        (struct item){
            .kind = ITEM_APPEND, .req = req, .entries = entries, .n = n, .index = rio->next_index});
    for (unsigned i = 0; i < n; i++) {
        rio_log_append(rio, rio->next_index + i, entries[i].term, entries[i].type,
                       entries[i].buf.base, entries[i].buf.len);
    }
    rio->next_index += n;
    return 0;
}

int rio_truncate(struct raft_io *io, raft_index index)
{
    struct rio *rio = rio_of(io);
    if (index < rio->next_index) {
        /* the test is needed: libraft calls this before each append, mostly with nothing to cut */
        rio->next_index = index;
        rio_log_truncate(rio, index);
        rio_queue_item(rio, (struct item){.kind = ITEM_TRUNCATE, .index = index});
    }
    return 0;
}

bool rio_writing(const struct rio *rio)
{
    return rio->batch.busy || rio->first;
}

static void rio_cancel_newest_first(struct item *item)
{
    if (item) {
        rio_cancel_newest_first(item->next);
        if (item->kind == ITEM_APPEND) {
            item->req->cb(item->req, RAFT_CANCELED);
        }
        mem_free(item);
    }
}

void rio_cancel_queued(struct rio *rio)
{
    struct item *items = rio->first;
    rio->first = nullptr;
    rio_cancel_newest_first(items);
}
