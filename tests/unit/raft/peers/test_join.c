/* test_join: which members an empty node asks when it wants to join, and how often. The test plays
 * the members. */
#include "tests/unit/unit.h"

#include "raft/peers/join.h"
#include "tests/sim/env_sim.h"
#include "tests/sim/puppet_sim.h"

#include <string.h>

constexpr struct duration PAUSE = MILLISECONDS(300);
constexpr int MEMBERS = 2;

static const char *const addresses[MEMBERS] = {"node1:1", "node2:1"};

static struct {
    struct sim *sim;
    struct sim_host *host;
    struct puppet *members[MEMBERS];
    struct message_join_answer say[MEMBERS];
    struct join *join;
    unsigned answers[JOIN_NO + 1];
} t;

static void answered(void *, struct message_join_answer *answer)
{
    t.answers[answer->verdict]++;
}

static void start(struct sim_process *, struct env *env, void *)
{
    struct join_options o = {.loop = env,
                             .request = {.id = 5, .incarnation = 7, .level = MESSAGE_LEVEL},
                             .pause = PAUSE,
                             .n = MEMBERS};
    memcpy(o.addresses, addresses, sizeof addresses);
    t.join = join_open(&o, answered, nullptr);
}

static void stop(struct sim_process *process, void *)
{
    join_close(t.join);
    sim_exit(process);
}

static const struct sim_program program = {.start = start, .stop = stop};

/* The first member answers `first`, the second one `second`. Both name the same leader (0:
 * none). */
static void begin(enum join_verdict first, enum join_verdict second, uint64_t leader)
{
    memset(&t, 0, sizeof t);
    t.sim = sim_new(unit_seed());
    for (size_t i = 0; i < MEMBERS; i++) {
        struct message_join_answer *a = &t.say[i];
        a->verdict = i ? second : first;
        a->leader = leader;
        memcpy(a->cluster, "theirs", sizeof "theirs");
        a->n = MEMBERS;
        for (size_t k = 0; k < MEMBERS; k++) {
            a->members[k].id = a->members[k].incarnation = k + 1;
            memcpy(a->members[k].address, addresses[k], strlen(addresses[k]) + 1);
        }
        t.members[i] = puppet_new(sim_host_new(t.sim, i ? "node2" : "node1"), i + 1);
        t.members[i]->join = a;
        puppet_start(t.members[i]);
    }
    t.host = sim_host_new(t.sim, "node5");
    sim_start(t.host, &program, nullptr);
}

static void end(void)
{
    sim_stop(t.host);
    sim_free(t.sim);
    for (size_t i = 0; i < MEMBERS; i++) {
        puppet_free(t.members[i]);
    }
}

/* Each answer is reported at once. The next question comes only after the pause. */
static void questions_have_a_pause_between_them(void)
{
    for (enum join_verdict v = JOIN_WAIT; v <= JOIN_NO; v++) {
        begin(v, v, 0);
        sim_run(t.sim, duration_div(PAUSE, 2));
        UNIT_UINT(t.answers[v], 1);
        sim_run(t.sim, duration_mul(PAUSE, 10));
        UNIT_TRUE(t.answers[v] >= 9 && t.answers[v] <= 11);
        UNIT_UINT(t.members[0]->n + t.members[1]->n, t.answers[v]);
        end();
    }
}

/* Only the leader can take a node in. If another member answers, the leader is asked next, without
 * a pause. */
static void the_leader_is_asked_next(void)
{
    begin(JOIN_WAIT, JOIN_YES, 2);
    sim_run(t.sim, duration_div(PAUSE, 2));
    UNIT_UINT(t.answers[JOIN_WAIT], 1);
    UNIT_UINT(t.answers[JOIN_YES], 1);
    end();
}

/* The answers name a leader whose address is unknown, so it cannot be asked. The node must still
 * pause before it asks the other members again. */
static void a_leader_without_an_address_is_waited_for(void)
{
    begin(JOIN_WAIT, JOIN_WAIT, 4);
    sim_run(t.sim, duration_mul(PAUSE, 10));
    UNIT_TRUE(t.answers[JOIN_WAIT] >= 9 && t.answers[JOIN_WAIT] <= 11);
    end();
}

UNIT_MAIN("join", UNIT_TEST(questions_have_a_pause_between_them),
          UNIT_TEST(the_leader_is_asked_next), UNIT_TEST(a_leader_without_an_address_is_waited_for))
