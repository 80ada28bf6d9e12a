/* sim_life.c: runs one function as the whole life of a process on a simulated host. */
#include "tests/unit/raft/sim_life.h"

constexpr struct duration LIFE_TIME = SECONDS(60);

struct life {
    void (*run)(const struct sim_life *life, void *arg);
    void *arg;
    bool alive, crashed;
};

static void start(struct sim_process *process, struct env *env, void *arg)
{
    struct life *life = arg;
    const struct sim_life now = {.env = env, .process = process};
    life->run(&now, life->arg);
    if (!sim_process_is_ghost(process)) {
        sim_stop(sim_process_host(process));
    }
}

static void stop(struct sim_process *process, void *)
{
    sim_exit(process);
}

static void gone(struct sim_host *, bool crashed, void *arg)
{
    struct life *life = arg;
    life->alive = false;
    life->crashed = crashed;
}

static const struct sim_program program = {start, stop, gone};

static bool is_gone(void *arg)
{
    return !((struct life *)arg)->alive;
}

bool sim_life(struct sim_host *host, void (*run)(const struct sim_life *life, void *arg), void *arg)
{
    struct life life = {.run = run, .arg = arg, .alive = true};
    sim_start(host, &program, &life);
    bool ended = sim_run_until(sim_host_sim(host), is_gone, &life, LIFE_TIME);
    sim_run(sim_host_sim(host), SECONDS(1)); /* gives a ghost the time to end */
    return ended && !life.crashed;
}
