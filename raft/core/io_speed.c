/* io_speed.c: measures how long this node's disk takes for a synchronous write.
 *
 * Happy path: the writes to the log are timed on the wal env, so that a busy loop does not look
 * like a slow disk. Their mean over SAMPLE_MS is one measurement. While nothing is written to the
 * log, one block is written to the file raft/probe each second instead. So a hung disk is detected
 * before a commit needs it.
 *
 * Failure: a probe error is only logged. If a log write also fails, the process exits. */
#include "raft/core/io_impl.h"

#include "protocol/base/check.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int SAMPLE_MS = 500;
constexpr int PROBE_MS = 1000;

void rio_count_writes(struct rio *rio, uint64_t took, uint64_t writes)
{
    struct disk_speed *s = &rio->speed;
    s->written_at = env_now(rio->loop);
    s->took += took;
    s->writes += writes;
    s->backlog_time += writes > 1 ? took : 0;
    if (s->writes && s->written_at - s->sampled_at >= SAMPLE_MS * ENV_MS) {
        recent_add(&s->samples, s->took / s->writes);
        s->sampled_at = s->written_at;
        s->took = s->writes = 0;
    }
}

static void probe_finished(struct env_msg *msg)
{
    struct rio *rio = CONTAINER_OF(msg, struct rio, probe.msg);
    rio->probe.busy = false;
    rio_count_writes(rio, rio->probe.failed ? 0 : rio->probe.took, !rio->probe.failed);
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
    uint64_t began = env_now(rio->wal_env);
    rv = rv ? rv : env_pwrite(file, block, ENV_BLOCK, 0, &em);
    rio->probe.took = env_now(rio->wal_env) - began;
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
    uint64_t now = env_now(rio->loop);
    if (!rio->probe.busy && !rio_writing(rio) && now - rio->speed.written_at >= PROBE_MS * ENV_MS) {
        rio->probe.busy = true;
        rio->probe.began = now;
        env_post_run(rio->wal_env, &rio->probe.msg, probe_write);
    }
}

uint64_t rio_write_time(const struct rio *rio)
{
    return recent_median(&rio->speed.samples);
}

uint64_t rio_backlog_time(const struct rio *rio)
{
    return rio->speed.backlog_time;
}

uint64_t rio_write_age(const struct rio *rio)
{
    /* a batch waits behind a probe, so the probe is the older one */
    return rio->probe.busy   ? env_now(rio->loop) - rio->probe.began
           : rio->batch.busy ? env_now(rio->loop) - rio->batch.began
                             : 0;
}
