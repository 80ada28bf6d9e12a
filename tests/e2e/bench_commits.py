"""Commits on a real source: where the time of an ACK goes, and what Holdfast and its status page cost."""

import re
import statistics

import pytest

from harness import BOTH, MYSQL_9_7, SickDisk, flavours, wait_for
from harness.bench import RELAXED, ROUNDS, Results, Sysbench, builds, cluster_of, room_for_load, turns
from harness.programs import built

STAGES = {
    "receive": "receive",
    "wal": "own log on disk",
    "peers": "a majority has it",
    "ack": "send the ACK",
    "total": "total",
}
DURABLE = ["--sync-binlog=1", "--innodb-flush-log-at-trx-commit=1"]

pytestmark = [pytest.mark.alone, pytest.mark.timeout(1800)]


@flavours(soak=MYSQL_9_7)
def test_the_stages_of_an_ack(world):
    cluster = world.cluster()
    source = world.protected_source(cluster, options=room_for_load(world.flavour))
    sysbench, leader, results = Sysbench(world, source), cluster.leader(), Results()
    for clients in turns([1, 16, 64]):
        leader.sql("FLUSH STATUS")
        sysbench.run(clients)
        status = leader.variables()
        assert int(status["acks_timed"]) > 0
        for stage, title in STAGES.items():
            results.add(f"{clients} clients, median", title, int(status[f"ack_{stage}_us_p50"]))
            results.add(f"{clients} clients, 99th percentile", title, int(status[f"ack_{stage}_us_p99"]))
    assert cluster.leader() is leader and source.semi_sync()["no_tx"] == 0
    results.print()
    print("All in microseconds.")


def start_sources(world, options):
    """Returns the clients of one source for each build. It waits for the ACKs of a cluster of that build."""
    rivals = {}
    for name, program in builds().items():
        source = world.server(f"source{len(rivals)}", options=[*room_for_load(world.flavour), *options])
        source.add_user("follower")
        source.enable_semi_sync()
        cluster = cluster_of(world, program)
        cluster.follow(source, "start=oldest")
        wait_for(lambda: source.semi_sync()["clients"], 1)
        rivals[name] = Sysbench(world, source)
    return rivals


def compare_on_slow_disks(world, disks, rivals, counts_of_clients):
    """Each sync takes 1 ms longer."""
    for sysbench in rivals.values():
        sysbench.run(16, 2)  # warms the caches
    disks.slow(0.001)
    results = Results()
    for name in turns(rivals):
        for clients in counts_of_clients:
            results.add(name, f"{clients} clients, commits/s", rivals[name].run(clients)[0])
    assert not any(server.semi_sync().get("no_tx") for server in world.servers)
    results.print()
    results.print_ratios("this build")


@flavours(soak=MYSQL_9_7)
def test_against_a_lone_server(world):
    """The source has the settings of durability=cluster, and no replicas."""
    disks = SickDisk(world)
    lone = Sysbench(world, world.server("lone", options=room_for_load(world.flavour)))
    compare_on_slow_disks(world, disks, {"one durable server": lone, **start_sources(world, RELAXED)}, (1, 16))


@flavours(soak=BOTH)
def test_a_durable_source(world):
    disks = SickDisk(world)
    compare_on_slow_disks(world, disks, start_sources(world, DURABLE), (1, 16, 64))


@flavours(soak=MYSQL_9_7)
def test_fifty_open_pages_and_twenty_scrapes_a_second(world):
    cluster = world.cluster(http=True)
    sysbench = Sysbench(world, world.protected_source(cluster, options=room_for_load(world.flavour)))
    watchers = world.start(
        built("tests/bench/http_watchers"), re.sub(".*:", "", cluster.leader().http_address), log="watchers.log"
    )
    rates = {watchers.resume: [], watchers.pause: []}
    for switch in turns(rates, 4 * ROUNDS):
        switch()
        rates[switch].append(sysbench.run(16)[0])
    assert watchers.running, "the watchers got no answer"
    ratios = [watched / alone for watched, alone in zip(*rates.values())]
    low, middle, high = statistics.quantiles(ratios)
    print(
        f"commits while watched: {middle:.2f} of those without (the middle half of the pairs: {low:.2f} to {high:.2f})"
    )
