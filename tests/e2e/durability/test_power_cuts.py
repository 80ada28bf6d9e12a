"""Series of real power cuts of a relaxed source. HOLDFAST_CUTS sets their number for each test of the tier soak."""

import collections
import os
import random
import time

import pytest

from harness import MYSQL, MYSQL_8_0, MYSQL_8_4, flavours, limit, wait_until
from harness.relaxed import Relaxed

pytestmark = pytest.mark.background

CUTS = int(os.environ.get("HOLDFAST_CUTS", 34))


def cut(topology, *machines):
    topology.power.cut(*machines)
    topology.power.restore(*random.sample(machines, len(machines)))


def the_source(topology):
    cut(topology, topology.source)


def all_machines(topology):
    cut(topology, *topology.servers, *topology.cluster)


def the_source_and_its_recovery(topology):
    old = topology.source
    seen = old.log.stat().st_size
    sign = random.choice([b"is recovered from", b"Replay ", b"Replay "])
    cut(topology, old)
    wait_until(lambda: sign in old.log.read_bytes()[seen:], limit(90))
    time.sleep(random.uniform(0, 0.4 if sign == b"Replay " else 3))
    cut(topology, old)


def a_change_of_the_setting(topology):
    mark = topology.source.dir / "data/holdfast-gate.unsynced"
    topology.set("durability=server")
    if random.random() < 0.5:
        time.sleep(random.uniform(0, 0.5))
    else:
        wait_until(lambda: not mark.exists())
        topology.set("durability=cluster")
        wait_until(mark.exists, limit(60))
    cut(topology, topology.source)
    topology.wait_writes()
    topology.wait_whole()
    wait_until(lambda: topology.set("durability=cluster") or True)


ROUND = [the_source, all_machines, the_source_and_its_recovery, a_change_of_the_setting, all_machines, the_source]


def play(world, cuts, file_system="ext4"):
    topology = Relaxed(world, file_system)
    counts = collections.Counter()
    for n in range(cuts):
        hit = ROUND[n % len(ROUND)]
        world.note(f"cut {n + 1} hits {hit.__name__}")
        topology.wait_relaxed()
        for server in topology.servers:
            server.sql(f"SET GLOBAL max_binlog_size = {random.choice([8192, 32768, 1 << 30])}")
        topology.work(ddl=n % 4 != 3)
        time.sleep(random.uniform(0.2, 2))
        hit(topology)
        topology.wait_writes()
        counts.update({hit.__name__: 1, "rebuilds": topology.check()})
        print(world.flavour, n + 1, "cuts:", dict(counts), len(world.ledger.commits()), "commits", flush=True)
    assert not counts["rebuilds"]


@pytest.mark.timeout(900)
@flavours(full=[MYSQL_8_4])
def test_each_kind_of_cut(world):
    play(world, 4)


@pytest.mark.timeout(CUTS * 120 + 600)
@flavours(soak=[MYSQL, MYSQL_8_0])
def test_a_series_of_cuts(world):
    play(world, CUTS, "xfs" if world.flavour == MYSQL_8_4 else "ext4")
