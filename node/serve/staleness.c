/* staleness.c: counts the reads that no majority has confirmed; see staleness.h.
 *
 * Happy path: the node has applied an entry since the last look, or cluster_read succeeds.
 *
 * Failure mode: a read that fails takes a second, and is repeated at once. Failed reads are counted
 * instead of seconds, so a process that was suspended does not wake up stale. */
#include "node/serve/staleness.h"

#include "node/serve/serve.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <inttypes.h>

constexpr struct duration LOOK_TIME = SECONDS(2);
/* An election takes fewer seconds. With LOOK_TIME, a node is stale after ten at most. */
constexpr unsigned FAILED_READS_MAX = 8;
constexpr int TEXT_MAX = CLUSTER_MEMBERS_MAX * (MEMBER_ADDRESS_SIZE + 32) + 200;

struct staleness {
    struct cluster *cluster;
    struct env *loop;
    struct env_timer timer;
    void (*changed)(void *arg, const char *why); /* NULL: freed, but a read still refers to it */
    void *arg;
    bool is_reading;
    uint64_t index;        /* of the last applied entry, at the last look */
    unsigned failed_reads; /* in a row, up to FAILED_READS_MAX */
};

bool staleness_repeats_read(int status, unsigned *failed_reads)
{
    /* Together they outlast an election, but not the timeout of a command. */
    constexpr unsigned READS_MAX = 4;
    return status && status != E_CANCELED && ++*failed_reads < READS_MAX;
}

char *staleness_explain(const struct cluster *cluster, int status)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(cluster, infos, CLUSTER_MEMBERS_MAX);
    const char *separator = ". Try ";
    LOCAL_BUF(text, TEXT_MAX);
    buf_printf(
        &text, "Holdfast node %" PRIu64 " may be missing transactions: %s", cluster_id(cluster),
        status == E_BUSY ? "it has not caught up with the cluster" : "it cannot reach a majority");
    for (const struct cluster_member_info *m = infos; m < infos + n; m++) {
        const char *address = serve_address_of(cluster, m), *port = strrchr(m->address, ':');
        if (!m->self && m->role != CLUSTER_INVITED) {
            buf_printf(&text, "%snode %" PRIu64 " at %s", separator, m->id, address);
            if (!address[0] && port) { /* only the host of the members' address is of use */
                buf_printf(&text, "%.*s", (int)(port - m->address), m->address);
            }
            separator = ", or ";
        }
    }
    return mem_str(buf_cstr(&text));
}

static void staleness_note(struct staleness *s, int status)
{
    uint64_t index = cluster_state(s->cluster)->index;
    bool was_stale = s->failed_reads == FAILED_READS_MAX;
    s->failed_reads = !status || index != s->index ? 0 : s->failed_reads + !was_stale;
    s->index = index;
    if (!was_stale && s->failed_reads == FAILED_READS_MAX) {
        LOCAL_STR(why) = staleness_explain(s->cluster, status);
        env_log(s->loop, ENV_WARN, "replicas that have read everything are disconnected: %s", why);
        s->changed(s->arg, why);
    } else if (was_stale && !s->failed_reads) {
        env_log(s->loop, ENV_INFO, "replicas can stay connected again: this node is current");
        s->changed(s->arg, nullptr);
    }
    env_timer_start(&s->timer, s->failed_reads ? DURATION_ZERO : LOOK_TIME);
}

static void staleness_read_done(void *arg, int status)
{
    struct staleness *s = arg;
    s->is_reading = false;
    if (!s->changed) {
        mem_free(s);
    } else if (status != E_CANCELED) {
        staleness_note(s, status);
    }
}

static void staleness_look(struct env_timer *timer)
{
    struct staleness *s = CONTAINER_OF(timer, struct staleness, timer);
    if (cluster_state(s->cluster)->index != s->index) {
        staleness_note(s, 0);
    } else {
        s->is_reading = true;
        cluster_read(s->cluster, staleness_read_done, s);
    }
}

struct staleness *staleness_new(struct env *loop, struct cluster *cluster,
                                void (*changed)(void *arg, const char *why), void *arg)
{
    struct staleness *s = MEM_NEW(struct staleness, .cluster = cluster, .loop = loop,
                                  .changed = changed, .arg = arg,
                                  .index = cluster_state(cluster)->index);
    env_timer_open(loop, &s->timer, staleness_look);
    env_timer_start(&s->timer, LOOK_TIME);
    return s;
}

void staleness_free(struct staleness *s)
{
    if (!s) {
        return;
    }
    env_timer_close(&s->timer);
    s->changed = nullptr;
    if (!s->is_reading) {
        mem_free(s);
    }
}
