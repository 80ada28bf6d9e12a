"""Thousands of binlog files, whose heads name hundreds of former sources."""

import time

import pytest

from harness import MYSQL, Topology, flavours, limit, now
from harness.large_shop import LargeShop, loop_seconds, loop_share
from harness.long_binlog import OWN_UUID, replace_binlog


@flavours(full=MYSQL)
def test_a_topology_with_many_files_and_uuids_can_switch_over(world):
    topology = Topology(world, gates=True, before=lambda server: replace_binlog(server, 20, 50000, uuids=500)).prepare()
    assert OWN_UUID in topology.source.gtids() and topology.source.gtids().count(",") >= 500
    topology.ops("switchover", topology.heir, "--yes")
    assert not topology.heir.read_only


@pytest.mark.background
@pytest.mark.timeout(900)
@flavours(full=MYSQL)
def test_the_leaders_loop_does_not_work_for_each_file_or_replica(world):
    """Processor time is measured, because other tests run meanwhile."""
    shop = LargeShop(world, files=1500, uuids=500, replicas=5)
    shop.set("replica_grace=5")  # a node that has just started needs all files, without looking at its replicas
    leader = shop.cluster.leader()
    world.load(shop.source, clients=1, pause=0.02)
    usual = loop_share(leader, 10)
    assert usual < limit(0.1)

    for statement in ("SHOW ALL BINARY LOGS", "SHOW BINARY LOGS", "SHOW CLUSTER STATUS", "SHOW PROBLEMS"):
        began, before = now(), loop_seconds(leader)
        for _ in range(10):
            leader.sql(statement)
        assert (loop_seconds(leader) - before - usual * (now() - began)) / 10 < limit(0.02), statement

    def questions():
        return sum(int(node.sql("SHOW STATUS LIKE 'Questions'")[0][1]) for node in shop.cluster.followers())

    began, before = now(), questions()
    time.sleep(10)
    # A follower gets one statement a second for each replica, and about seven that do not depend on the replicas.
    assert (questions() - before) / (now() - began) / 2 < 5 + 10
