/* cluster_load.c: measures whether a resource of this node is saturated, so that commits queue for
 * it. Each member tells the others in its report.
 *
 * Saturation is no fault: clients wait for their commits, so the source slows down to the rate that
 * the cluster sustains. Status names the resource, and background work gives way (store_give_way).
 */
#include "raft/cluster_impl.h"

#include "protocol/base/mem.h"

constexpr struct duration SAMPLE_TIME = SECONDS(1);
/* a resource counts as saturated for this long after the last such sample */
constexpr struct duration LINGER_TIME = SECONDS(3);
/* The event loop or the disk is saturated if it is busy for this share of the time. */
constexpr int BUSY_PERCENT = 75;
/* The processor is also saturated if the event loop waits for it for this share of the time. */
constexpr int WAITING_PERCENT = 25;
constexpr int QUEUE_BYTES = 256 << 10; /* at least this much is on its way on a saturated link */
/* a message waits this long on a saturated link */
constexpr struct duration QUEUE_TIME = MILLISECONDS(25);

/* The times are sums since the start of the process. */
struct load_sample {
    struct instant at;
    struct env_usage loop;
    struct duration writing;
};

struct load {
    struct load_sample last;
    enum saturation saturation;
    struct instant saturated_at;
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
            bool is_full = time_ge(peers_queue_time(c->peers, m.id), QUEUE_TIME) &&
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
    struct duration percent = duration_div(time_diff(to->at, from->at), 100);
    struct duration running = time_sub(to->loop.running, from->loop.running);
    struct duration waiting = time_sub(to->loop.waiting, from->loop.waiting);
    if (time_ge(time_add(running, waiting), duration_mul(percent, BUSY_PERCENT)) ||
        time_ge(waiting, duration_mul(percent, WAITING_PERCENT))) {
        return SATURATED_PROCESSOR;
    }
    if (time_ge(time_sub(to->writing, from->writing), duration_mul(percent, BUSY_PERCENT)) ||
        store_is_late(c->store)) {
        return SATURATED_DISK;
    }
    return links_are_saturated(c) ? SATURATED_NETWORK : SATURATED_NOTHING;
}

void cluster_load_look(struct cluster *c)
{
    struct load *load = c->load;
    struct instant now = env_now(c->loop);
    if (time_lt(time_diff(now, load->last.at), SAMPLE_TIME)) {
        return;
    }
    struct load_sample sample = {.at = now, .writing = rio_backlog_time(c->rio)};
    if (!env_usage(c->loop, &sample.loop)) {
        sample.loop = load->last.loop;
    }
    enum saturation found = load_judge(c, &load->last, &sample);
    load->last = sample;
    if (found || time_ge(time_diff(now, load->saturated_at), LINGER_TIME)) {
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
