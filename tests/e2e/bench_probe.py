"""What the probe costs in commits per second."""

import os
import statistics

import pytest

from harness import MARIADB, MYSQL_9_7, flavours
from harness.bench import Sysbench, room_for_load, turns
from harness.probe import probed_source

pytestmark = [pytest.mark.background, pytest.mark.alone, pytest.mark.timeout(1800)]

PAIRS, SECONDS = 5, int(os.environ.get("HOLDFAST_BENCH_SECONDS", 9))


@flavours(soak=[MYSQL_9_7, MARIADB])
def test_commits_with_and_without_the_probe(world):
    cluster = world.cluster()
    sysbench = Sysbench(world, probed_source(world, cluster, options=room_for_load(world.flavour)))
    sysbench.run(16, SECONDS)  # warms the server up
    rates = {"on": [], "off": []}
    for setting in turns(rates, PAIRS):
        cluster.holdfast("setting", "set", f"probe={setting}")
        rates[setting].append(sysbench.run(16, SECONDS)[0])
        assert (cluster.json("status")["proof_age_seconds"] is not None) == (setting == "on")
    for setting, values in rates.items():
        print(f"probe={setting}: {statistics.mean(values):.0f} commits/s, deviation {statistics.stdev(values):.0f}")
    print("on / off in each pair:", *(f"{on / off:.3f}" for on, off in zip(*rates.values())))
