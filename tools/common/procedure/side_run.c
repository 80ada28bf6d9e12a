/* side_run.c: a run in a task; see side_run.h. */
#include "tools/common/procedure/side_run.h"

#include "protocol/base/mem.h"
#include "tools/common/client/task.h"
#include "tools/common/procedure/server.h"

#include <string.h>

struct side_run {
    struct node node;
    struct run run;
    struct task *task;
    void (*work)(struct run *r, void *arg);
    void *arg;
};

static void side_run_work(void *arg)
{
    struct side_run *s = arg;
    s->work(&s->run, s->arg);
    node_close(&s->node);
}

struct side_run *side_run_start(struct run *parent, void (*work)(struct run *r, void *arg),
                                void *arg)
{
    if (!run_ok(parent)) {
        return nullptr;
    }
    struct side_run *s = MEM_NEW(struct side_run, .node = *parent->node, .work = work, .arg = arg);
    s->node.conn = nullptr;
    if (parent->node->conn) { /* the nodes before it in the list may be down */
        for (size_t i = 0; i < s->node.naddrs; i++) {
            if (s->node.addrs[i].port == s->node.conn_addr.port &&
                !strcmp(s->node.addrs[i].host, s->node.conn_addr.host)) {
                s->node.addrs[i] = s->node.addrs[0];
            }
        }
        s->node.addrs[0] = s->node.conn_addr;
    }
    run_begin(&s->run, &s->node, &parent->options);
    s->run.parent = parent;
    s->run.says_to_stderr = parent->says_to_stderr;
    s->run.leader_timeout = parent->leader_timeout;
    server_copy_login(&s->run, parent);
    s->task = task_start(side_run_work, s);
    if (!s->task) {
        side_run_free(s);
        run_fail(parent, ERROR_system_error, "cannot start a thread");
        return nullptr;
    }
    return s;
}

void side_run_free(struct side_run *s)
{
    if (!s) {
        return;
    }
    if (s->task) {
        task_cancel(s->task);
        task_join(s->task);
    }
    s->run.failure.name = ERROR_NONE;
    s->run.options.json = false;
    (void)run_end(&s->run, nullptr);
    explicit_bzero(s->node.password, sizeof s->node.password);
    mem_free(s);
}
