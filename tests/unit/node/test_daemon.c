/* test_daemon: checks that a node stops cleanly while it is reloading its TLS certificate.
 *
 * The test starts the node itself, because tests/sim/node_sim.c runs nodes without TLS. */
#include "tests/unit/unit.h"

#include "node/daemon.h"
#include "tests/sim/disk.h"
#include "tests/sim/env_sim.h"

static void start(struct sim_process *process, struct env *env, void *config)
{
    struct daemon *daemon;
    struct errmsg em;
    if (daemon_start(env, config, &daemon, &em)) {
        sim_fail(sim_host_sim(sim_process_host(process)), "the node does not start: %s", em.text);
    }
    sim_process_set(process, daemon);
}

static void stopped(void *process)
{
    sim_exit(process);
}

static void reload_and_stop(struct sim_process *process, void *)
{
    daemon_reload(sim_process_get(process));
    daemon_stop(sim_process_get(process), stopped, process);
}

static bool has_ended(void *host)
{
    return !sim_host_process(host);
}

static void a_stop_abandons_the_reload_of_the_certificate(void)
{
    static const struct sim_program program = {start, reload_and_stop, nullptr};
    struct sim *sim = sim_new(unit_seed());
    struct sim_host *host = sim_host_new(sim, "node1");
    struct config config;
    struct errmsg em;
    config_defaults(&config);
    UNIT_REQUIRE(
        config_parse("node1",
                     "[node]\nid = 1\ndata_dir = /data\n"
                     "[mysql]\nlisten = 0.0.0.0:3307\nsocket = /run/holdfast.sock\n"
                     "[raft]\nlisten = 127.0.0.1:4307\ninitial_cluster = 1@127.0.0.1:4307\n",
                     &config, &em) == 0);
    UNIT_REQUIRE(disk_mkdir(sim_host_disk(host), "/data", DURATION_ZERO) == 0);
    /* The simulator schedules the node's threads differently in each round. */
    for (int round = 0; round < 10; round++) {
        sim_start(host, &program, &config);
        sim_run(sim, SECONDS(3));
        sim_stop(host);
        UNIT_REQUIRE(sim_run_until(sim, has_ended, host, SECONDS(10)));
    }
    sim_free(sim);
}

UNIT_MAIN("daemon", UNIT_TEST(a_stop_abandons_the_reload_of_the_certificate))
