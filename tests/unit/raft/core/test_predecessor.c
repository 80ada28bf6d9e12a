/* test_predecessor: libraft starts on a log whose only voter has this node's id. The node may lead
 * only if that voter is its own data directory. */
#include "tests/unit/unit.h"

#include "raft/core/core.h"
#include "raft/core/io.h"
#include "tests/sim/env_sim.h"

struct node {
    const char *address; /* its own; the log always has FIRST */
    struct sim_process *process;
    struct core *core;
    struct rio *rio;
    struct raft_fsm fsm;
};

static const char FIRST[] = "a:1/00000000000000aa";

static void ignore_turn(void *)
{
}

static void start(struct sim_process *process, struct env *env, void *arg)
{
    static const struct rio_handler handler = {.turned = ignore_turn};
    struct node *n = arg;
    struct raft_configuration members;
    struct errmsg em;
    n->process = process;
    n->core = core_new();
    n->fsm.version = 1;
    raft_configuration_init(&members);
    UNIT_INT(raft_configuration_add(&members, 1, FIRST, RAFT_VOTER), 0);
    UNIT_INT(env_make_dir(env, "/", "d", &em), 0);
    UNIT_INT(rio_open(env, "/d", &handler, n, &n->rio, &em), 0);
    UNIT_INT(rio_resume(n->rio, &em), 0);
    UNIT_INT(core_init(n->core, rio_raft_io(n->rio), &n->fsm, 1, n->address), 0);
    UNIT_INT(core_bootstrap(n->core, &members), 0);
    UNIT_INT(core_start(n->core), 0);
    raft_configuration_close(&members);
}

static void closed(void *arg)
{
    struct node *n = arg;
    rio_free(n->rio);
    core_free(n->core);
    sim_exit(n->process);
}

static void stop(struct sim_process *, void *arg)
{
    core_close(((struct node *)arg)->core, closed, arg);
}

static bool leads_after_a_minute(const char *address)
{
    static const struct sim_program program = {start, stop, nullptr};
    struct node n = {.address = address};
    struct sim *sim = sim_new(unit_seed());
    sim_start(sim_host_new(sim, "a"), &program, &n);
    sim_run(sim, SECONDS(60));
    bool leads = core_leads(n.core);
    UNIT_UINT(core_id(n.core), 1);
    sim_free(sim);
    return leads;
}

static void a_replaced_only_voter_does_not_lead(void)
{
    UNIT_TRUE(leads_after_a_minute(FIRST));
    UNIT_TRUE(leads_after_a_minute("b:2/00010000000000aa")); /* moved, and taken in again */
    UNIT_TRUE(!leads_after_a_minute("a:1/00010000000000bb"));
}

UNIT_MAIN("predecessor", UNIT_TEST(a_replaced_only_voter_does_not_lead))
