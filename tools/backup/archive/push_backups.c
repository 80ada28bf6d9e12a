/* push_backups.c: the uploading node checks and deletes base backups.
 *
 * A backup can have a million objects, so each task runs in a child process with its own
 * connections. Neither its duration nor its failure affects the upload of the binlog. The leader
 * names a task until its result is recorded, so a child may be killed at any time. */
#include "tools/backup/archive/push_impl.h"

#include "node/os/process.h"
#include "protocol/base/mem.h"
#include "protocol/dialect/dialect.h"
#include "tools/common/client/clock.h"
#include "tools/common/client/quote.h"

#include <signal.h>

constexpr int REPEAT_S = 3;
constexpr int RETRY_S = 15;
constexpr int STEP_MAX = 1 << 20; /* bytes */

[[nodiscard]] static int push_backup_step(struct push *p, const char *id, const char *step)
{
    LOCAL_STR(sql) = mem_printf("ALTER BACKUP '%s' %s EPOCH %" PRIu64 " TIME %lld", id, step,
                                p->orders.epoch, (long long)time(nullptr));
    return push_query(p, sql, nullptr);
}

[[nodiscard]] static int push_check_backup(struct push *p, const char *id)
{
    LOCAL_MANIFEST(m);
    LOCAL_BUF(step, STEP_MAX);
    int rv = backup_get_manifest(p->archive, id, &m, &p->em);
    rv = rv ? rv : backup_check_parts(p->archive, &m, &p->em);
    if (rv == E_NOTFOUND || rv == E_CORRUPT || rv == E_DENIED) {
        sql_literal(&step, "MISSING ", p->em.text);
        rv = place_check(p); /* the fault may be this node's */
    } else if (!rv) {
        buf_str(&step, "FOUND '");
        gtid_set_print(m.gtids, &step);
        buf_printf(&step, "' SERVER %" PRIu32 " METHOD %d SIZE %" PRIu64 " STORED %" PRIu64,
                   m.server_id, (int)m.method, m.stream.size, m.stream.stored);
        /* With 0, the leader would have the manifest read again and again. */
        unsigned version = dialect_of_greeting(m.server_version).version;
        buf_printf(&step, " VERSION %u HASH '%s'", version ? version : 1, m.hash.hex);
    }
    return rv ? rv : push_backup_step(p, id, buf_cstr(&step));
}

[[nodiscard]] static int push_delete_backup(struct push *p, const char *id)
{
    int rv = push_backup_step(p, id, "EXPIRE");
    rv = rv ? rv : backup_delete(p->archive, id, &p->em);
    return rv ? rv : push_backup_step(p, id, "DELETED");
}

struct backup_task {
    struct push *p;
    const char *id;
    int (*work)(struct push *p, const char *id);
};

static int push_run_task(void *arg)
{
    const struct backup_task *task = arg;
    struct push *p = task->p;
    p->node->conn = nullptr;
    int rv = place_open(&p->orders.place, &p->archive, &p->em);
    rv = rv ? rv : task->work(p, task->id);
    if (rv && rv != E_AGAIN) {
        report_warn("backup %s: %s", task->id, p->em.text);
    }
    node_close(p->node);
    return rv && rv != E_AGAIN;
}

static void push_tend_child(struct push *p, struct backup_child *child, const struct backup_id *id,
                            int (*task)(struct push *p, const char *id))
{
    int status = 0;
    /* A child may finish after another member has taken over. On a full storage the members fail
     * in turn, and only a deletion makes room. */
    if (child->pid && child->epoch != p->orders.epoch) {
        kill(child->pid, SIGKILL);
    }
    if (child->pid && process_wait(&child->pid, 0, &status)) {
        child->repeat_at = clock_seconds() + (status ? RETRY_S : REPEAT_S);
    }
    if (child->pid || !p->orders.running || !p->orders.chosen || !backup_id_is_valid(id->text) ||
        (!strcmp(id->text, child->id.text) && clock_seconds() < child->repeat_at)) {
        return;
    }
    struct errmsg em;
    struct process_options options = {
        .function = push_run_task,
        .arg = &(struct backup_task){p, id->text, task},
        PROCESS_FDS(STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO),
        .closes_other_fds = true, /* an open binlog file could not be freed by a purge */
        .death_signal = SIGKILL};
    *child = (struct backup_child){.epoch = p->orders.epoch, .id = *id};
    if (process_start(&options, &child->pid, &em)) {
        report_warn("backup %s: %s", id->text, em.text);
        child->repeat_at = clock_seconds() + RETRY_S;
    }
}

void push_tend_backups(struct push *p)
{
    push_tend_child(p, &p->checker, &p->orders.to_check, push_check_backup);
    push_tend_child(p, &p->deleter, &p->orders.to_delete, push_delete_backup);
}
