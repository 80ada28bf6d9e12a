/* io_speed.c: measures how long this node's disk takes for a synchronous write.
 *
 * Happy path: the writes to the log are timed on the wal env, so that a busy loop does not look
 * like a slow disk. Their mean over SAMPLE_TIME is one measurement. While nothing is written to the
 * log, one block is written to the file raft/probe each second instead. So a hung disk is detected
 * before a commit needs it.
 *
 * Failure: a probe error is only logged. If a log write also fails, the process exits. */
#include "raft/core/io_impl.h"

#include "protocol/base/check.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr struct duration SAMPLE_TIME = MILLISECONDS(500);
constexpr struct duration PROBE_TIME = SECONDS(1);

void rio_count_writes(struct rio *rio, struct duration took, uint64_t writes)
{
    struct disk_speed *s = &rio->speed;
    s->written_at = env_now(rio->loop);
    s->took = time_add(s->took, took);
    s->writes += writes;
    s->backlog_time = time_add(s->backlog_time, writes > 1 ? took : DURATION_ZERO);
    if (s->writes && time_ge(time_diff(s->written_at, s->sampled_at), SAMPLE_TIME)) {
        recent_add(&s->samples, duration_div(s->took, s->writes));
        s->sampled_at = s->written_at;
        s->took = DURATION_ZERO;
        s->writes = 0;
    }
}

static void probe_finished(struct env_msg *msg)
{
    struct rio *rio = CONTAINER_OF(msg, struct rio, probe.msg);
    rio->probe.busy = false;
    rio_count_writes(rio, rio->probe.failed ? DURATION_ZERO : rio->probe.took, !rio->probe.failed);
    if (rio->closing) {
        rio_finish_close(rio);
    }
}

/* Runs on the wal env. */
static void probe_write(struct env_msg *msg)
{
    struct rio *rio = CONTAINER_OF(msg, struct rio, probe.msg);
    char path[WAL_PATH_MAX];
    struct errmsg em;
    struct env_file *file = nullptr;
    uint8_t *block = aligned_alloc(ENV_BLOCK, ENV_BLOCK);
    CHECK(block);
    memset(block, 0, ENV_BLOCK);
    snprintf(path, sizeof path, "%s/probe", rio->dir);
    int rv = env_open(rio->wal_env, path, ENV_WRITE | ENV_CREATE | ENV_DURABLE, &file, &em);
    struct instant began = env_now(rio->wal_env);
    rv = rv ? rv : env_pwrite(file, block, ENV_BLOCK, 0, &em);
    rio->probe.took = env_since(rio->wal_env, began);
    env_close(file);
    free(block);
    if (rv && !rio->probe.failed) {
        env_log(rio->wal_env, ENV_WARN, "wal: cannot measure the speed of the disk: %s", em.text);
    }
    rio->probe.failed = rv != 0;
    env_post_run(rio->loop, msg, probe_finished);
}

void rio_probe_if_idle(struct rio *rio)
{
    struct instant now = env_now(rio->loop);
    if (!rio->probe.busy && !rio_writing(rio) &&
        time_ge(time_diff(now, rio->speed.written_at), PROBE_TIME)) {
        rio->probe.busy = true;
        rio->probe.began = now;
        env_post_run(rio->wal_env, &rio->probe.msg, probe_write);
    }
}

struct duration rio_write_time(const struct rio *rio)
{
    return recent_median(&rio->speed.samples);
}

struct duration rio_backlog_time(const struct rio *rio)
{
    return rio->speed.backlog_time;
}

struct duration rio_write_age(const struct rio *rio)
{
    /* a batch waits behind a probe, so the probe is the older one */
    return rio->probe.busy   ? env_since(rio->loop, rio->probe.began)
           : rio->batch.busy ? env_since(rio->loop, rio->batch.began)
                             : DURATION_ZERO;
}
