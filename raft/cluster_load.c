/* cluster_load.c: measures whether a resource of this node is saturated, so that commits queue for
 * it. Each member tells the others in its report.
 *
 * Saturation is no fault: clients wait for their commits, so the source slows down to the rate that
 * the cluster sustains. Status names the resource, and background work gives way (store_give_way).
 */
#include "raft/cluster_impl.h"

#include "protocol/base/mem.h"

constexpr int SAMPLE_MS = 1000;
/* a resource counts as saturated for this long after the last such sample */
constexpr int LINGER_S = 3;
/* The event loop or the disk is saturated if it is busy for this share of the time. */
constexpr int BUSY_PERCENT = 75;
/* The processor is also saturated if the event loop waits for it for this share of the time. */
constexpr int WAITING_PERCENT = 25;
constexpr int QUEUE_BYTES = 256 << 10; /* at least this much is on its way on a saturated link */
constexpr int QUEUE_MS = 25;           /* a message waits this long on a saturated link */

/* The times are sums since the start of the process, in ns. */
struct load_sample {
    uint64_t at;
    struct env_usage loop;
    uint64_t writing;
};

struct load {
    struct load_sample last;
    enum saturation saturation;
    uint64_t saturated_at;
};

/* Returns whether the leader's links are too full to reach a majority without a queue. A member
 * whose processor is saturated answers late on any link, so its link does not count as full. */
static bool links_are_saturated(const struct cluster *c)
{
    struct formation_member m;
    size_t free_links = 0, full_links = 0;
    for (size_t i = 0; c->leading && cluster_member_at(c, i, &m); i++) {
        const struct cluster_speed *speed = cluster_speed_of(c, m.id);
        if (m.role == RAFT_VOTER && speed) {
            bool is_full = peers_queue_time(c->peers, m.id) >= QUEUE_MS * ENV_MS &&
                           flow_unstored(c, m.id) >= QUEUE_BYTES &&
                           speed->saturation != SATURATED_PROCESSOR;
            full_links += is_full;
            free_links += !is_full;
        }
    }
    return full_links && free_links < cluster_voters(c) / 2;
}

/* Returns the resource that was saturated between two samples. The processor is checked first,
 * because waiting for it also makes disks and links look slow. */
static enum saturation load_judge(const struct cluster *c, const struct load_sample *from,
                                  const struct load_sample *to)
{
    uint64_t percent = (to->at - from->at) / 100;
    uint64_t running = to->loop.running - from->loop.running;
    uint64_t waiting = to->loop.waiting - from->loop.waiting;
    if (running + waiting >= BUSY_PERCENT * percent || waiting >= WAITING_PERCENT * percent) {
        return SATURATED_PROCESSOR;
    }
    if (to->writing - from->writing >= BUSY_PERCENT * percent || store_is_late(c->store)) {
        return SATURATED_DISK;
    }
    return links_are_saturated(c) ? SATURATED_NETWORK : SATURATED_NOTHING;
}

void cluster_load_look(struct cluster *c)
{
    struct load *load = c->load;
    uint64_t now = env_now(c->loop);
    if (now - load->last.at < SAMPLE_MS * ENV_MS) {
        return;
    }
    struct load_sample sample = {.at = now, .writing = rio_backlog_time(c->rio)};
    if (!env_usage(c->loop, &sample.loop)) {
        sample.loop = load->last.loop;
    }
    enum saturation found = load_judge(c, &load->last, &sample);
    load->last = sample;
    if (found || now - load->saturated_at >= LINGER_S * ENV_S) {
        load->saturation = found;
        load->saturated_at = now;
    }
    store_give_way(c->store, load->saturation != SATURATED_NOTHING);
}

enum saturation cluster_saturation(const struct cluster *c)
{
    return c->load->saturation;
}

void cluster_load_open(struct cluster *c)
{
    c->load = MEM_NEW(struct load, .last.at = env_now(c->loop));
    (void)env_usage(c->loop, &c->load->last.loop);
}
