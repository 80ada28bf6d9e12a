/* io_scrub.c: checks the segments of the log and both copies of the snapshot while the node runs.
 *
 * Happy path: the wal env names the next segment, and the spare env reads it from the disk.
 *
 * Failure modes: a damaged file loses nothing yet, because libraft has the log in memory. The log
 * continues in a new segment, and rio_health asks for a snapshot, which replaces the file. */
#include "raft/core/io_impl.h"

#include "protocol/base/mutation.h"

#include "protocol/base/check.h"

static void rio_scrub_done(struct env_msg *msg)
{
    struct rio *rio = CONTAINER_OF(msg, struct rio, scrub.msg);
    rio->scrub.busy = false;
    if (rio->scrub.rv) {
        env_log(rio->loop, ENV_ERROR,
                "wal: the log is damaged; rewriting it, no entry is lost why=\"%s\"",
                rio->scrub.em.text);
        rio->has_damaged_file = true;
    }
    if (rio->closing) {
        rio_finish_close(rio);
    }
}

/* Runs on the wal env. */
static void rio_scrub_condemn(struct env_msg *msg)
{
    struct rio *rio = CONTAINER_OF(msg, struct rio, scrub.msg);
    struct errmsg em;
    int rv = wal_condemn(rio->wal, rio->scrub.segment.epoch, &em);
    if (rv == E_NOTFOUND) { /* the segment was recycled while it was being read */
        rio->scrub.rv = 0;
    } else if (rv) {
        env_fatal(rio->wal_env, "cannot replace a damaged log segment: %s; this node stops",
                  em.text);
    }
    env_post_run(rio->loop, msg, rio_scrub_done);
}

[[nodiscard]] static int rio_check_snapshot(struct rio *rio, const char *name)
{
    struct snapshot snapshot;
    int rv = snapshot_read(rio->spare_env, rio->dir, name, &snapshot, &rio->scrub.em);
    snapshot_free(&snapshot);
    return rv;
}

/* Runs on the spare env. */
static void rio_scrub_read(struct env_msg *msg)
{
    struct rio *rio = CONTAINER_OF(msg, struct rio, scrub.msg);
    struct log_scrub *s = &rio->scrub;
    s->rv = 0;
    if (s->segment.epoch) {
        s->rv = wal_check_segment(rio->spare_env, rio->dir, &s->segment, &s->em);
    } else if (s->expects_snapshot) {
        s->rv = rio_check_snapshot(rio, SNAPSHOT_FILE);
        s->rv = s->rv ? s->rv : rio_check_snapshot(rio, SNAPSHOT_COPY_FILE);
    }
    if (s->rv == E_CORRUPT && s->segment.epoch) {
        env_post_run(rio->wal_env, msg, rio_scrub_condemn);
    } else {
        env_post_run(rio->loop, msg, rio_scrub_done);
    }
}

/* Runs on the wal env. */
static void rio_scrub_choose(struct env_msg *msg)
{
    struct rio *rio = CONTAINER_OF(msg, struct rio, scrub.msg);
    struct log_scrub *s = &rio->scrub;
    if (s->files++ > WAL_SPARES_MAX ||
        !wal_segment_after(rio->wal, s->segment.epoch, &s->segment)) {
        s->segment.epoch = 0;
    }
    env_post_run(rio->spare_env, msg, rio_scrub_read);
}

bool rio_scrub_next(struct rio *rio)
{
    struct log_scrub *s = &rio->scrub;
    if (s->busy) {
        return true;
    }
    if ((s->files && !s->segment.epoch) || rio->closing || MUTATED(SCRUB_LOG)) {
        s->files = 0;
        return false;
    }
    s->busy = true;
    s->expects_snapshot = rio->has_snapshot_file;
    env_post_run(rio->wal_env, &s->msg, rio_scrub_choose);
    return true;
}

void rio_scrub_snapshot_stored(struct rio *rio, bool leaves_damage)
{
    if (rio->has_damaged_file && !leaves_damage) {
        env_log(rio->loop, ENV_INFO, "wal: the damaged log has been rewritten");
        rio->has_damaged_file = false;
    }
}
