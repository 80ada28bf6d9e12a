/* watch.c: the life of a struct watch, and its thread, which samples the history and runs the alarm
 * hook. The thread has a dedicated connection, so no HTTP request waits for it.
 *
 * Failure mode: the node does not answer. That is logged once, and once more when it is back. */
#include "tools/watch/watch.h"

#include "protocol/base/mem.h"

#include <string.h>

constexpr int ANSWER_S = 4; /* seconds; a node may wait 3 s for a leader before it answers */

static void watch_init_node(const struct watch *watch, struct node *node)
{
    local_node_init(node, &watch->cluster);
    node->timeout = ANSWER_S;
    node->is_quiet = true;
}

/* Otherwise the first question after a restart of the node would fail. */
static void drop_ended_connection(struct node *node)
{
    if (node->conn && conn_has_ended(node->conn)) {
        node_close(node);
    }
}

static void log_change(const struct watch *watch, const struct node *node)
{
    char why[400] = "the node answers again";
    if (!node->conn) {
        local_node_explain(node, why, sizeof why);
    }
    report_note("%s%s%s", watch->cluster.name, watch->cluster.name[0] ? ": " : "", why);
}

static void *watch_run(void *arg)
{
    struct watch *watch = arg;
    struct node node;
    double sampled = clock_seconds();
    bool answered = true;
    watch_init_node(watch, &node);
    hook_load(&watch->hook);
    while (!watch->is_removed) {
        usleep((watch->hook.program ? HOOK_LOOK_S : HISTORY_STEP_S) * 1000000u);
        drop_ended_connection(&node);
        if (watch->hook.program) {
            hook_reap(&watch->hook);
            hook_look(&watch->hook, &node);
        }
        if (!watch->hook.program || clock_seconds() - sampled >= HISTORY_STEP_S) {
            sampled = clock_seconds();
            history_take_sample(&watch->history, &node);
        }
        if (answered != (node.conn != nullptr)) {
            answered = !answered;
            log_change(watch, &node);
        }
    }
    node_close(&node);
    watch_release(watch);
    return nullptr;
}

struct watch *watch_new(const struct local_cluster *cluster, const char *alarm_command,
                        const char *state_file)
{
    struct watch *watch = mem_new(sizeof *watch);
    pthread_t thread;
    watch->cluster = *cluster;
    watch->users = 2; /* the caller and the thread */
    watch->hook = (struct hook){.program = alarm_command,
                                .cluster = cluster->name[0] ? watch->cluster.name : nullptr,
                                .state_file = mem_str(state_file)};
    pthread_mutex_init(&watch->lock, nullptr);
    pthread_mutex_init(&watch->logins.lock, nullptr);
    pthread_mutex_init(&watch->history.lock, nullptr);
    watch_init_node(watch, &watch->node);
    watch->answers = mem_array(PATHS_COUNT, sizeof *watch->answers);
    for (size_t i = 0; i < PATHS_COUNT; i++) {
        buf_init(&watch->answers[i].text, TEXT_MAX);
    }
    int rv = pthread_create(&thread, nullptr, watch_run, watch);
    if (rv) { /* alarms would be missed; the process is started again */
        _exit(report_error(ERROR_system_error, "cannot start a thread: %s", strerror(rv)));
    }
    pthread_detach(thread);
    return watch;
}

void watch_release(struct watch *watch)
{
    if (--watch->users) {
        return;
    }
    for (size_t i = 0; i < PATHS_COUNT; i++) {
        buf_free(&watch->answers[i].text);
    }
    mem_free(watch->answers);
    topology_free(&watch->topology);
    hook_free(&watch->hook);
    node_close(&watch->node);
    mem_free(watch);
}

/* Without a limit, the requests for a frozen node would pile up and use all connections. */
bool watch_lock(struct watch *watch)
{
    struct timespec until;
    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += ANSWER_S;
    if (pthread_mutex_timedlock(&watch->lock, &until)) {
        return false;
    }
    drop_ended_connection(&watch->node);
    return true;
}

void watch_unlock(struct watch *watch)
{
    pthread_mutex_unlock(&watch->lock);
}
