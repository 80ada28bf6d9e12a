/* released.c: a node remembers a `holdfast source release` that ran without a majority, until the
 * cluster has stored it. tools/server/checks/release_mark.h describes the whole mechanism.
 *
 * Happy path: the node writes the source's server_id to a file, and sends it with its reports. The
 * next leader stores the check `released` for that server. The node then removes the file.
 *
 * Failure mode: the node returns after the source was protected again. The check is stored anyway,
 * and the next check of the servers clears it. */
#include "node/failover/failover_impl.h"

#include "protocol/base/mem.h"

#include <stdio.h>

#define RELEASED_FILE "released"

constexpr int RELEASED_FILE_MAX = 64; /* bytes */

static struct record released_record(uint32_t server_id)
{
    return (struct record){.kind = RECORD_CHECK,
                           .check = {.server_id = server_id,
                                     .name = "released",
                                     .found = {1, {finding_of(FOUND_released, "", "")}}}};
}

static bool released_is_stored(const struct failover *f, uint32_t server_id)
{
    struct record wanted = released_record(server_id);
    const struct record *stored = records_find(&failover_state(f)->records, &wanted);
    return stored && stored->check.found.n;
}

/* ---- the node that was told ---- */

int released_load(struct env *env, const char *data_dir, uint32_t *server_id, struct errmsg *em)
{
    LOCAL_STR(path) = mem_printf("%s/" RELEASED_FILE, data_dir);
    LOCAL_BUF(content, RELEASED_FILE_MAX);
    int rv = env_read_file(env, path, &content, em);
    struct cur c = cur_of(content.data, content.len);
    *server_id = cur_u32(&c);
    if (!rv && !cur_ok(&c)) {
        rv = err_set(em, E_CORRUPT, "%s is damaged", path);
    }
    if (rv && rv != E_NOTFOUND) {
        return err_wrap(
            em, rv,
            "cannot tell whether the source was released without a majority (run holdfast source protect on another node, and then remove this file)");
    }
    return 0;
}

void failover_resume_release(struct failover *f, const char *data_dir, uint32_t server_id)
{
    f->data_dir = data_dir;
    f->released = server_id;
}

int failover_note_release(struct failover *f, struct errmsg *em)
{
    LOCAL_BUF(content, RELEASED_FILE_MAX);
    f->released = servers_source_id(failover_state(f));
    buf_u32(&content, f->released);
    env_log(f->loop, ENV_WARN, "failover: the source is released without a majority");
    return env_replace_file(f->loop, f->data_dir, RELEASED_FILE, content.data, content.len, em);
}

uint32_t failover_released(const struct failover *f)
{
    return f->released;
}

void released_forget_if_stored(struct failover *f)
{
    struct errmsg em;
    if (f->released && released_is_stored(f, f->released)) {
        LOCAL_STR(path) = mem_printf("%s/" RELEASED_FILE, f->data_dir);
        f->released = 0;
        (void)env_unlink(f->loop, path, &em); /* if the file stays, it is only reported again */
    }
}

/* ---- the leader ---- */

/* Returns a server that a member reports as released, and for which that is not stored. 0: none. */
static uint32_t released_find_reported(const struct failover *f)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(f->cluster, infos, CLUSTER_MEMBERS_MAX);
    for (const struct cluster_member_info *m = infos; m < infos + n; m++) {
        if (m->up && m->released && !released_is_stored(f, m->released)) {
            return m->released;
        }
    }
    return 0;
}

void released_store(struct failover *f)
{
    struct record record = released_record(released_find_reported(f));
    if (record.check.server_id && !f->proposing) {
        fence_propose(f, &record);
    }
}

bool released_is_known(const struct failover *f)
{
    struct failed_check failed;
    for (size_t at = 0; servers_next_failed(failover_state(f), &at, &failed);) {
        if (failed.row == &CHECK_ROWS[CHECK_released] &&
            !servers_status(failover_state(f), failed.server.server_id).replaced_by) {
            return true;
        }
    }
    return released_find_reported(f) != 0;
}
