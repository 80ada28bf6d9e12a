/* cluster_election.c: starts an election early when the leader is gone.
 *
 * The leader's process has exited if both connections to it broke and a new one is refused. The
 * voters then do not wait for an election timeout. The voter that would be the best leader asks for
 * votes first, the next one a little later, and so on, until a leader is heard. If the leader is
 * alive after all, the other voters refuse their votes, and its next heartbeat ends the attempt.
 *
 * A silent leader (cut off, or its process was stopped) is replaced in the same way, one election
 * timeout after its last message. By then, the other nodes have not heard from it for that long
 * either, and grant their votes. So nobody has to wait for libraft's random delay in addition.
 *
 * If the first attempt fails, it is retried with randomized backoff. All these times follow the
 * measured round trips and disks. */
#include "raft/cluster_impl.h"

#include "protocol/base/mutation.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

/* voters ask for votes this long after each other, plus the time for an election */
constexpr struct duration STEP_TIME = MILLISECONDS(100);
constexpr struct duration DISK_MAX = MILLISECONDS(2000); /* a slower disk makes no timer longer */
/* if an election cannot begin now, try again after this time */
constexpr struct duration BUSY_TIME = MILLISECONDS(2);
constexpr int TRIES = 100; /* maximum number of tries; after that, libraft's own timeout applies */
/* a smaller increase of one round trip says nothing about the distance */
constexpr struct duration JITTER_TIME = MILLISECONDS(25);
constexpr int DOUBLINGS = 2; /* how often the pause between two tries doubles */
/* a node that finds the leader silent waits this long, so that the others notice it too */
constexpr struct duration SILENCE_SPREAD_TIME = MILLISECONDS(50);
/* If this node did not check for the leader's silence for this long, it was itself stopped or
 * busy. Messages of the leader may then be waiting to be read, so the leader does not count as
 * silent yet. */
constexpr struct duration LOOKS_TIME = duration_mul(CALM_TICK_TIME, 4);

struct election {
    struct cluster *cluster;
    struct env_timer timer; /* fires when this node is to ask for votes */
    uint64_t gone_leader;
    struct instant gone_at;
    unsigned tries;
    /* without the present leader: the round trip to a majority, and the time for an election */
    struct duration round_trip, duration;
    /* `looked_at`: when this node last checked whether the leader is silent. `looks_since`: since
     * when there has been no long pause between two such checks. */
    struct instant looked_at, looks_since;
};

/* The rank of a candidate, in microseconds: the part of a commit's cost that does
 * not depend on other members. A voter that does not reach the source comes last. */
static uint64_t election_handicap(const struct cluster_speed *speed)
{
    return speed && speed->source_us && speed->source_us < UINT32_MAX
               ? speed->source_us + cluster_disk_us(speed)
               : UINT64_MAX;
}

/* Does the voter `id` ask for votes before this node? A drained voter lets the others go first,
 * unless only it reaches the source. Then the one that is clearly faster goes first, and of equal
 * ones that with the lower id. */
static bool election_goes_first(const struct cluster *c, uint64_t id, uint64_t own)
{
    uint64_t other = election_handicap(cluster_speed_of(c, id));
    bool drained = cluster_drain_of(c, id), own_drained = cluster_drain_of(c, c->id);
    if (drained != own_drained && (other == UINT64_MAX) == (own == UINT64_MAX)) {
        return own_drained;
    }
    bool faster = other < own && cluster_is_clearly_faster(other, own),
         slower = own < other && cluster_is_clearly_faster(own, other);
    return faster || (!slower && id < c->id);
}

/* The number of reachable voters that ask for votes before this node. */
static unsigned election_rank(const struct cluster *c, const struct cluster_speed *speed)
{
    struct formation_member m;
    unsigned before = 0;
    for (size_t i = 0; cluster_member_at(c, i, &m); i++) {
        before += m.role == RAFT_VOTER && m.id != c->election->gone_leader &&
                  peers_up(c->peers, m.id) &&
                  election_goes_first(c, m.id, election_handicap(speed));
    }
    return before;
}

/* Ranks follow a change of distance only after seconds. Until then, only this node knows that its
 * latest round trip was much longer, so it lets the next voter go first. */
static struct duration election_yield_time(const struct cluster *c)
{
    struct cluster_contact contact = {};
    if (c->handler->contact) {
        c->handler->contact(c->owner, &contact);
    }
    bool has_moved_away = time_gt(contact.last_round_trip,
                                  time_add(duration_mul(contact.round_trip, 2), JITTER_TIME));
    return has_moved_away ? duration_mul(STEP_TIME, cluster_voters(c)) : DURATION_ZERO;
}

static struct duration disk_allowance(struct duration duration)
{
    return time_min(duration, DISK_MAX);
}

/* An election needs a round trip for the pre-votes, and one for the votes. The candidate and the
 * voters each store the vote in two writes. */
void cluster_election_set_timeout(struct cluster *c, const struct cluster_speed *own)
{
    struct election *e = c->election;
    struct majority_time majority;
    bool leads = core_leads(c->core);
    if (cluster_majority_time(c,
                              leads            ? 0
                              : e->gone_leader ? e->gone_leader
                                               : c->led_by,
                              &majority)) {
        e->round_trip = majority.round_trip;
        e->duration =
            duration_mul(time_add(time_add(majority.round_trip,
                                           disk_allowance(MICROSECONDS(cluster_disk_us(own)))),
                                  disk_allowance(time_sub(majority.stored, majority.round_trip))),
                         2);
    }
    /* A leader only waits for answers to its heartbeats, which need no disk. But it must not ask a
     * second successor while the first one stores its vote. */
    struct duration extra = leads && !core_is_transferring(c->core) ? duration_mul(e->round_trip, 2)
                                                                    : e->duration;
    rio_set_vote_time(c->rio, e->duration);
    core_set_election_timeout(
        c->core, (unsigned)duration_ms(time_add(ELECTION_TIME, duration_whole_ms(extra))));
}

/* The pause before the next try. It is random, or two voters that collided once would collide in
 * every try. It grows, or a far voter would give up each try before the votes can arrive.
 *
 * Example: n1 is 40 ms away from n2 and n3, and the leader n2 dies. n1 learns of it 120 ms after
 * n3, so both ask for votes at the same time, and each votes for itself. */
static struct duration election_pause(struct cluster *c)
{
    struct duration least = duration_mul(STEP_TIME, cluster_voters(c));
    uint64_t random;
    if (MUTATED(ELECTION_PAUSE)) {
        return least;
    }
    least = duration_mul(least,
                         1u << (c->election->tries < DOUBLINGS ? c->election->tries : DOUBLINGS));
    env_random(c->loop, &random, sizeof random);
    return time_add(time_add(c->election->duration, least), duration_random(random, least));
}

static void cluster_election_try(struct env_timer *timer)
{
    struct cluster *c = CONTAINER_OF(timer, struct election, timer)->cluster;
    struct election *e = c->election;
    if (c->closing || !c->started || core_state(c->core) == RAFT_LEADER ||
        time_gt(rio_heard(c->rio), e->gone_at) || e->tries >= TRIES) {
        e->gone_leader = 0;
        return;
    }
    if (!rio_start_election(c->rio)) {
        env_timer_start(timer, BUSY_TIME);
        return;
    }
    env_timer_start(timer, election_pause(c));
    e->tries++;
}

static bool election_allowed(struct cluster *c, uint64_t leader)
{
    return c->started && leader && leader == c->led_by && c->election->gone_leader != leader &&
           cluster_self_votes(c) && core_state(c->core) != RAFT_LEADER;
}

/* A far voter needs one and a half round trips to find the leader gone, and refuses its vote until
 * then. */
static void election_begin(struct cluster *c, uint64_t leader, struct duration due_in)
{
    struct election *e = c->election;
    struct cluster_speed own;
    e->gone_leader = leader;
    e->gone_at = env_now(c->loop);
    e->tries = 0;
    rio_leader_gone(c->rio);
    cluster_own_speed(c, &own);
    cluster_election_set_timeout(c, &own);
    struct duration first = time_add(due_in, duration_div(duration_mul(e->round_trip, 3), 2));
    struct duration for_rank = duration_mul(time_add(STEP_TIME, e->duration),
                                            election_rank(c, &own));
    env_timer_start(&e->timer, time_add(time_add(first, for_rank), election_yield_time(c)));
}

void cluster_election_process_gone(struct cluster *c, uint64_t id)
{
    if (election_allowed(c, id)) {
        env_log(c->loop, ENV_WARN, "raft: the leader's process has ended node=%llu",
                (unsigned long long)id);
        election_begin(c, id, DURATION_ZERO);
    }
}

/* Starts this node's election at once if a candidate with a shorter log asks for its vote, because
 * that candidate cannot get it. Under load, one follower's log is usually a little shorter
 * (raft/flow.c). */
void cluster_election_asked(struct cluster *c, const struct raft_request_vote *request)
{
    struct election *e = c->election;
    bool is_shorter = request->last_log_term == rio_term_at(c->rio, core_last(c->core)) &&
                      request->last_log_index < core_last(c->core);
    if (is_shorter && e->gone_leader && !e->tries) {
        env_timer_start(&e->timer, DURATION_ZERO);
    }
}

void cluster_election_renew(struct cluster *c)
{
    c->election->gone_at = env_now(c->loop);
    c->election->tries = 0;
    env_timer_start(&c->election->timer, DURATION_ZERO);
}

void cluster_election_look(struct cluster *c)
{
    struct instant now = env_now(c->loop), before = c->election->looked_at;
    c->election->looked_at = now;
    if (time_gt(time_diff(now, before), LOOKS_TIME)) {
        c->election->looks_since = now;
    }
    bool silent = time_ge(time_diff(now, rio_heard(c->rio)), ELECTION_TIME) &&
                  time_ge(time_diff(now, c->election->looks_since), LOOKS_TIME);
    if (silent && c->started && !cluster_self_votes(c)) {
        /* In libraft a standby never gives up its leader, and refuses its vote as long as it has a
         * leader. But this node may have become a voter, and the candidate may know that
         * already. */
        rio_leader_gone(c->rio);
    }
    if (silent && election_allowed(c, c->led_by)) {
        env_log(c->loop, ENV_WARN, "raft: the leader has stopped answering node=%llu",
                (unsigned long long)c->led_by);
        election_begin(c, c->led_by, SILENCE_SPREAD_TIME);
    }
}

void cluster_election_open(struct cluster *c)
{
    c->election = MEM_NEW(struct election, .cluster = c);
    env_timer_open(c->loop, &c->election->timer, cluster_election_try);
}

void cluster_election_close(struct cluster *c)
{
    env_timer_close(&c->election->timer);
}
