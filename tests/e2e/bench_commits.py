"""Where the time of an ACK goes, and what the status page and the metrics cost the commits."""
import re
import statistics

import pytest

from harness import MYSQL, flavours
from harness.bench import ROUNDS, Results, Sysbench, room_for_load, turns
from harness.programs import built

STAGES = {"receive": "receive", "wal": "own log on disk", "peers": "a majority has it", "ack": "send the ACK",
          "total": "total"}

pytestmark = [pytest.mark.alone, pytest.mark.timeout(1800)]


@flavours(soak=MYSQL)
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


@flavours(soak=MYSQL)
def test_fifty_open_pages_and_twenty_scrapes_a_second(world):
    cluster = world.cluster(http=True)
    sysbench = Sysbench(world, world.protected_source(cluster, options=room_for_load(world.flavour)))
    watchers = world.start(built("tests/bench/http_watchers"), re.sub(".*:", "", cluster.leader().http_address),
                           log="watchers.log")
    rates = {watchers.resume: [], watchers.pause: []}
    for switch in turns(rates, 4 * ROUNDS):
        switch()
        rates[switch].append(sysbench.run(16)[0])
    assert watchers.running, "the watchers got no answer"
    ratios = [watched / alone for watched, alone in zip(*rates.values())]
    low, middle, high = statistics.quantiles(ratios)
    print(f"commits while watched: {middle:.2f} of those without (the middle half of the pairs: {low:.2f} to {high:.2f})")
