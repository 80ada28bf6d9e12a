/* io_snapshot.c: implements the snapshot functions of raft_io.
 *
 * Happy path: storage writes its checkpoint first. Then both copies of the snapshot are stored, and
 * the log releases its oldest segments. When libraft asks for the last snapshot, it gets a copy
 * from memory. A leader's snapshot comes here only when all its files have been fetched
 * (raft/fetch/fetch.h).
 *
 * Failures: a disk error terminates the process, on the wal env. The log may release only what a
 * stored snapshot covers. */
#include "raft/core/configuration.h"
#include "raft/core/io_impl.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "storage/install.h"

#include <string.h>

static void snapshot_put_finished(struct env_msg *msg)
{
    struct rio *rio = CONTAINER_OF(msg, struct rio, put.msg);
    struct put *put = &rio->put;
    snapshot_free(&rio->snapshot);
    rio->snapshot = put->snapshot;
    rio->has_snapshot = true;
    put->snapshot = (struct snapshot){};
    put->busy = false;
    put->install = nullptr;
    if (put->is_stored) {
        rio->has_snapshot_file = true;
        rio_scrub_snapshot_stored(rio, put->leaves_damage);
    }
    if (put->replaces_log && !put->status) {
        rio_log_free(rio);
        /* remember the term of the snapshot's last entry: the leader's next append refers to it */
        rio_log_append(rio, rio->snapshot.index, rio->snapshot.term, RAFT_COMMAND, nullptr, 0);
        rio->first_index = rio->snapshot.index + 1;
    } else if (!put->replaces_log) {
        rio_log_covered(rio, rio->snapshot.index);
        rio->first_index = put->compact_to + 1 > rio->first_index ? put->compact_to + 1
                                                                  : rio->first_index;
    }
    /* While it closes, libraft frees a leader's snapshot only if that is reported as canceled. */
    put->req->cb(put->req, put->replaces_log && rio->closing ? RAFT_CANCELED : put->status);
    if (rio->closing) {
        rio_finish_close(rio);
        return;
    }
    rio->handler->turned(rio->owner);
}

/* A stopping node closes storage first, which cancels the installation of a snapshot. libraft must
 * not hear of that until it is closing itself, or it fails an assertion. */
void rio_report_canceled_put(struct rio *rio)
{
    if (rio->closing && rio->put.busy && rio->put.status == RAFT_CANCELED) {
        env_post_run(rio->loop, &rio->put.msg, snapshot_put_finished);
    }
}

static void snapshot_put_files(struct env_msg *msg);

/* Runs on the thread that writes the log (the wal env). */
static void snapshot_put_compact(struct env_msg *msg)
{
    struct rio *rio = CONTAINER_OF(msg, struct rio, put.msg);
    struct put *put = &rio->put;
    struct errmsg em;
    int rv = 0;
    if (!put->replaces_log) {
        /* libraft has the trailing entries in memory, so they need not keep a damaged segment */
        rv = wal_compact(
            rio->wal, wal_has_condemned(rio->wal) ? put->snapshot.index - 1 : put->compact_disk_to,
            &em);
    }
    put->is_stored = true;
    put->leaves_damage = !put->replaces_log && wal_has_condemned(rio->wal);
    if (rv) {
        env_fatal(rio->wal_env, "cannot compact the write-ahead log: %s; this node stops", em.text);
    }
    if (!put->replaces_log && put->kind == RIO_SNAPSHOT_QUIET) {
        wal_shrink(rio->wal);
        rio_tend_spares(rio);
    }
    msg->run = put->replaces_log ? snapshot_put_files : snapshot_put_finished;
    env_post(rio->loop, msg);
}

/* ---- a leader's snapshot: store it, put its files in place, then drop the log before it ---- */

/* Runs on the thread that writes the log (the wal env). */
static void snapshot_put_reset_log(struct env_msg *msg)
{
    struct rio *rio = CONTAINER_OF(msg, struct rio, put.msg);
    struct errmsg em;
    if (wal_reset(rio->wal, rio->put.snapshot.index + 1, &em)) {
        env_fatal(rio->wal_env, "cannot restart the log after the snapshot: %s; this node stops",
                  em.text);
    }
    wal_shrink(rio->wal); /* this node has missed the log that would have told it to shrink */
    rio_tend_spares(rio);
    env_post_run(rio->loop, msg, snapshot_put_finished);
}

static void snapshot_put_installed(void *arg)
{
    struct rio *rio = arg;
    env_post_run(rio->wal_env, &rio->put.msg, snapshot_put_reset_log);
}

static void snapshot_put_files(struct env_msg *msg)
{
    struct rio *rio = CONTAINER_OF(msg, struct rio, put.msg);
    if (!rio->store) { /* the node is closing: its next start installs the files */
        rio->put.status = RAFT_CANCELED;
        rio_report_canceled_put(rio);
        return;
    }
    store_install(rio->store, rio->put.install, snapshot_put_installed, rio);
}

/* Writes both snapshot files. It runs on the spare env, so that no commit waits for their syncs. */
static void snapshot_put_write(struct env_msg *msg)
{
    struct rio *rio = CONTAINER_OF(msg, struct rio, put.msg);
    struct errmsg em;
    if (snapshot_write(rio->spare_env, rio->dir, SNAPSHOT_COPY_FILE, &rio->put.snapshot, &em) ||
        snapshot_write(rio->spare_env, rio->dir, SNAPSHOT_FILE, &rio->put.snapshot, &em)) {
        env_fatal(rio->spare_env, "cannot store the snapshot: %s; this node stops", em.text);
    }
    env_post_run(rio->wal_env, msg, snapshot_put_compact);
}

/* Runs on the wal env, after a new term that came with a leader's snapshot has been stored. */
static void snapshot_put_after_term(struct env_msg *msg)
{
    env_post_run(CONTAINER_OF(msg, struct rio, put.msg)->spare_env, msg, snapshot_put_write);
}

static void snapshot_put_begin(void *arg)
{
    struct rio *rio = arg;
    env_post_run(rio->wal_env, &rio->put.msg, snapshot_put_after_term);
}

static void snapshot_put_drained(void *arg)
{
    struct rio *rio = arg;
    env_post_run(rio->loop, &rio->put.msg, snapshot_put_finished);
}

void rio_snapshot_kind(struct rio *rio, enum rio_snapshot_kind kind)
{
    rio->put.kind = kind;
}

void rio_keep_on_disk(struct rio *rio, unsigned entries)
{
    rio->put.on_disk = entries;
}

int rio_snapshot_put(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *req,
                     const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
    struct rio *rio = rio_of(io);
    struct put *put = &rio->put;
    CHECK(!put->busy && rio->store);
    put->busy = true;
    put->status = 0;
    put->is_stored = false;
    put->req = req;
    req->cb = cb;
    put->replaces_log = trailing == 0;
    put->snapshot = (struct snapshot){.index = snapshot->index,
                                      .term = snapshot->term,
                                      .configuration_index = snapshot->configuration_index,
                                      .replaces_log = put->replaces_log,
                                      .data.max = SNAPSHOT_MAX};
    configuration_copy(&put->snapshot.members, &snapshot->configuration);
    for (unsigned i = 0; i < snapshot->n_bufs; i++) {
        buf_bytes(&put->snapshot.data, snapshot->bufs[i].base, snapshot->bufs[i].len);
    }
    if (put->snapshot.data.err) {
        env_fatal(rio->loop,
                  "the manifest is too large for a snapshot (%u bytes at most); this node stops",
                  SNAPSHOT_MAX);
    }
    put->compact_to = snapshot->index > trailing ? snapshot->index - trailing : 0;
    trailing = put->on_disk && put->on_disk < trailing ? put->on_disk : trailing;
    put->compact_disk_to = snapshot->index > trailing ? snapshot->index - trailing : 0;
    if (put->replaces_log) {
        CHECK(put->install && put->install->index == snapshot->index);
        rio->next_index = snapshot->index + 1;
        rio_start_batch(rio); /* the offer may have brought a new term, which is stored first */
        snapshot_put_begin(rio);
    } else if (put->kind == RIO_SNAPSHOT_IN_MEMORY) {
        /* libraft frees the entries afterwards, and storage reads them where they are */
        store_drain(rio->store, snapshot_put_drained, rio);
    } else {
        store_checkpoint(rio->store, snapshot->index, snapshot_put_begin, rio);
    }
    return 0;
}

struct raft_snapshot *rio_snapshot_for_raft(const struct snapshot *s)
{
    struct raft_snapshot *to = raft_malloc(sizeof *to);
    struct raft_buffer *data = raft_malloc(sizeof *data);
    CHECK(to && data);
    *to = (struct raft_snapshot){
        .index = s->index, .term = s->term, .configuration_index = s->configuration_index};
    configuration_copy(&to->configuration, &s->members);
    data->len = s->data.len;
    data->base = raft_malloc(data->len ? data->len : 1);
    CHECK(data->base);
    memcpy(data->base, s->data.data, data->len);
    to->bufs = data;
    to->n_bufs = 1;
    return to;
}

struct snapshot_request {
    struct env_msg msg;
    struct rio *rio;
    struct raft_io_snapshot_get *req;
    /* A copy from the time of the request. libraft has already put that snapshot's term into its
     * offer, and would not correct it if a newer snapshot were stored before the answer. */
    struct raft_snapshot *snapshot;
};

/* libraft always gets its snapshot, also while the node closes: after an error libraft would free
 * pointers that were never set. libraft asks only if there is a snapshot. */
static void snapshot_answer(struct env_msg *msg)
{
    struct snapshot_request *get = CONTAINER_OF(msg, struct snapshot_request, msg);
    struct rio *rio = get->rio;
    get->req->cb(get->req, get->snapshot, 0);
    mem_free(get);
    rio->sends--;
    if (rio->closing) {
        rio_finish_close(rio);
    }
}

int rio_snapshot_get(struct raft_io *io, struct raft_io_snapshot_get *req,
                     raft_io_snapshot_get_cb cb)
{
    CHECK(rio_of(io)->has_snapshot);
    struct snapshot_request *get =
        MEM_NEW(struct snapshot_request, .rio = rio_of(io), .req = req,
                .snapshot = rio_snapshot_for_raft(&rio_of(io)->snapshot));
    req->cb = cb;
    /* libraft sends the snapshot as soon as it gets it; raft_io must not close before that */
    rio_of(io)->sends++;
    env_post_run(rio_of(io)->loop, &get->msg, snapshot_answer);
    return 0;
}
