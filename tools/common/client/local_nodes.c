/* local_nodes.c: queries all nodes of this machine concurrently.
 *
 * Failure mode: a thread cannot be started. Its node is then asked after the others. */
#include "tools/common/client/local_nodes.h"

#include "protocol/base/mem.h"
#include "tools/common/client/clock.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>

constexpr int ANSWER_S = 10; /* seconds for each answer */

struct inquiry {
    const struct local_cluster *cluster;
    local_node_question *ask;
    void *answer;
    double deadline;
    pthread_t thread;
    bool has_thread;
};

void local_node_init(struct node *node, const struct local_cluster *cluster)
{
    *node = (struct node){.addrs = {cluster->socket}, .naddrs = 1, .timeout = ANSWER_S};
    if (local_cluster_check(cluster, &node->not_chosen)) {
        node->addrs[0].host[0] = 0; /* the default socket would be that of another cluster */
    }
}

void local_node_explain(const struct node *node, char *text, size_t size)
{
    const char *why = node_is_stopped(node) ? "the node on this machine is not running"
                      : node->unanswered || node->connect_error == E_TIMEOUT
                          ? "the node on this machine does not answer"
                          : node->error;
    snprintf(text, size, "%.*s", (int)strcspn(why, "\n"), why);
}

static void *inquiry_run(void *arg)
{
    struct inquiry *q = arg;
    struct node node;
    local_node_init(&node, q->cluster);
    node.deadline = q->deadline;
    node.is_quiet = true;
    q->ask(q->cluster, &node, q->answer);
    node_close(&node);
    return nullptr;
}

void local_nodes_ask(const struct local_clusters *list, double seconds, local_node_question *ask,
                     void *answers, size_t size)
{
    struct inquiry *all = mem_array(list->n + 1, sizeof *all);
    double deadline = clock_seconds() + seconds;
    for (size_t i = 0; i < list->n; i++) {
        all[i] = (struct inquiry){.cluster = &list->all[i],
                                  .ask = ask,
                                  .answer = (char *)answers + i * size,
                                  .deadline = deadline};
        all[i].has_thread = !pthread_create(&all[i].thread, nullptr, inquiry_run, &all[i]);
    }
    for (size_t i = 0; i < list->n; i++) {
        if (all[i].has_thread) {
            pthread_join(all[i].thread, nullptr);
        } else {
            inquiry_run(&all[i]);
        }
    }
    mem_free(all);
}
