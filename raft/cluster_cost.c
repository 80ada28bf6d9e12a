/* cluster_cost.c: what a commit would cost if this node were the leader. Each member tells the
 * others in its report.
 *
 * An event travels from the source to the leader, and its ACK travels back. Between the two, the
 * leader writes the event while it waits for enough other voters to do the same:
 *
 *     cost = round trip to the source + max(own disk, round trip to those voters + their disks)
 *
 * Example: n1 and n2 are beside the source, n3 is 80 ms away, and each disk takes 1 ms. With n1 as
 * the leader a commit costs 1 ms. With n3 it costs 80 + 81 ms.
 *
 * A node that cannot lead now has no cost: it is not a voter, is about to shut down, or has no
 * recent response from the source or from a majority. */
#include "raft/cluster_impl.h"

#include "protocol/base/mem.h"

/* an older report, or answer of the source, does not count */
constexpr struct duration FRESH_TIME = SECONDS(3);
/* a write to the log that takes longer has stalled */
constexpr struct duration LOG_STALL_TIME = SECONDS(1);
/* the same for the binlog files, which are synced in large pieces */
constexpr struct duration FILES_STALL_TIME = SECONDS(10);
/* time between two checks of the binlog files */
constexpr struct duration FILES_LOOK_TIME = SECONDS(1);
constexpr int MARGIN_US = 5000; /* smaller differences are noise */
/* reported times are cut to this, so that sums cannot overflow */
constexpr int TIME_MAX_US = 1 << 30;

struct costs {
    /* when storage was last asked to say that it has written everything */
    struct instant drain_began;
    bool draining; /* it has not said so yet */
};

static uint64_t at_most(uint64_t value, uint64_t limit)
{
    return value < limit ? value : limit;
}

bool cluster_is_clearly_faster(uint64_t us, uint64_t than_us)
{
    return at_most(us, TIME_MAX_US) * 4 / 3 + MARGIN_US < than_us;
}

uint64_t cluster_disk_us(const struct cluster_speed *s)
{
    uint64_t stalled_us = at_most(s->stalled_ms, TIME_MAX_US) * 1000;
    return at_most(stalled_us > s->disk_us ? stalled_us : s->disk_us, TIME_MAX_US);
}

const struct cluster_speed *cluster_speed_of(const struct cluster *c, uint64_t id)
{
    const struct cluster_member_info *r = cluster_report_of(c, id);
    return r && peers_up(c->peers, id) && time_lt(env_since(c->loop, r->at), FRESH_TIME) ? &r->speed
                                                                                         : nullptr;
}

/* Puts a value into a sorted list that has n values so far. */
static void insert_sorted(struct duration *list, size_t n, struct duration value)
{
    for (; n && time_gt(list[n - 1], value); n--) {
        list[n] = list[n - 1];
    }
    list[n] = value;
}

bool cluster_majority_time(const struct cluster *c, uint64_t without, struct majority_time *time)
{
    const struct raft_configuration *members = core_members(c->core);
    struct duration trips[CLUSTER_MEMBERS_MAX], writes[CLUSTER_MEMBERS_MAX];
    size_t n = 0, voters = 0;
    for (unsigned i = 0; i < members->n && n < CLUSTER_MEMBERS_MAX; i++) {
        const struct raft_server *s = &members->servers[i];
        voters += s->role == RAFT_VOTER;
        const struct cluster_speed *speed = cluster_speed_of(c, s->id);
        if (s->role == RAFT_VOTER && s->id != without && peers_up(c->peers, s->id)) {
            struct duration trip = peers_round_trip(c->peers, s->id);
            /* nobody knows how long a stalled write will still take */
            uint64_t disk_us = !speed              ? 0
                               : speed->stalled_ms ? TIME_MAX_US
                                                   : cluster_disk_us(speed);
            insert_sorted(trips, n, trip);
            insert_sorted(writes, n++, time_add(trip, MICROSECONDS(disk_us)));
        }
    }
    size_t needed = voters / 2;
    *time = needed && n >= needed ? (struct majority_time){trips[needed - 1], writes[needed - 1]}
                                  : (struct majority_time){};
    return n >= needed;
}

static struct duration cluster_stalled_for(const struct cluster *c)
{
    struct duration log = rio_write_age(c->rio);
    struct duration files = c->costs->draining ? env_since(c->loop, c->costs->drain_began)
                                               : DURATION_ZERO;
    return time_ge(log, LOG_STALL_TIME)       ? log
           : time_ge(files, FILES_STALL_TIME) ? files
                                              : DURATION_ZERO;
}

/* Rounds up, because 0 in a report means that nothing was measured. */
static uint64_t reported_us(struct duration measured)
{
    return duration_us(time_add(measured, NANOSECONDS(999)));
}

void cluster_own_speed(const struct cluster *c, struct cluster_speed *speed)
{
    struct cluster_contact contact = {};
    struct majority_time majority;
    if (c->handler->contact) {
        c->handler->contact(c->owner, &contact);
    }
    struct instant now = env_now(c->loop); /* not earlier: heard_at may be the present time */
    bool hears = time_is_set(contact.heard_at) &&
                 time_lt(time_diff(now, contact.heard_at), FRESH_TIME);
    *speed = (struct cluster_speed){
        .disk_us = reported_us(rio_write_time(c->rio)),
        .saturation = (uint8_t)cluster_saturation(c),
        .stalled_ms = duration_ms(cluster_stalled_for(c)),
        .source_us = hears ? reported_us(contact.round_trip) : 0,
        .silent_ms = time_is_set(contact.heard_at) ? duration_ms(time_diff(now, contact.heard_at))
                                                   : UINT32_MAX,
        .heard_ms = time_is_set(contact.heard_since)
                        ? duration_ms(time_diff(contact.heard_at, contact.heard_since))
                        : 0};
    /* The leader may lack a round trip to the source, because it has used up its connections. Its
     * cost is then too low, which moves nothing. */
    bool measured = (speed->source_us && speed->disk_us) || (hears && c->leading);
    if (measured && c->started && !c->closing && !c->leaving && cluster_self_votes(c) &&
        cluster_majority_time(c, 0, &majority) && duration_us(majority.stored) < TIME_MAX_US) {
        uint64_t own = cluster_disk_us(speed), others = duration_us(majority.stored);
        speed->commit_us = speed->source_us + (own > others ? own : others);
    }
}

static void costs_on_drained(void *arg)
{
    struct costs *costs = arg;
    costs->draining = false;
}

void cluster_cost_look(struct cluster *c)
{
    struct costs *costs = c->costs;
    struct instant now = env_now(c->loop);
    if (!costs->draining && store_pending(c->store) &&
        time_ge(time_diff(now, costs->drain_began), FILES_LOOK_TIME)) {
        costs->draining = true;
        costs->drain_began = now;
        store_drain(c->store, costs_on_drained, costs);
    }
}

void cluster_cost_open(struct cluster *c)
{
    c->costs = mem_new(sizeof *c->costs);
}
