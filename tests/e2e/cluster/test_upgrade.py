"""A cluster and its gates are upgraded from the previous release, one by one, while clients write.

HOLDFAST_PREVIOUS is the directory with the programs of that release.
"""
import os
from pathlib import Path

import pytest

from harness import BOTH, Unattended, check_times, flavours, now, programs, wait_until
from harness.impostor import Impostor


@flavours(full=BOTH)
def test_nodes_and_gates_are_upgraded_while_clients_write(world, monkeypatch):
    previous = Path(os.environ.get("HOLDFAST_PREVIOUS") or pytest.skip("HOLDFAST_PREVIOUS is not set"))
    with monkeypatch.context() as patch:
        patch.setattr(programs, "BUILD", previous)
        topology = Unattended(world)
    cluster = topology.cluster
    for machine in (*cluster, *topology.servers):
        assert Path(f"/proc/{machine.process.pid}/exe").resolve().parent == previous.resolve()
    topology.load()

    began = now()
    for node in (*cluster.followers(), cluster.leader()):
        for each in cluster:  # the new command works through old and new nodes
            each.holdfast(*topology.ops_words("rejoin", topology.third, "--no-checksum"))
        node.stop()
        node.start()
        topology.wait_writes()
        topology.wait_whole()
    cluster.wait_variable("feature_level", "^2$")
    check_times("the longest pause while the nodes are upgraded", [world.ledger.longest_pause(began)], 3)
    if not topology.source.is_mariadb:
        for server in topology.servers:
            wait_until(lambda: cluster.any().rows(f"SHOW LOGIN POLICY FOR '{server.address}'")[0]["Tls_key"])

    for server in (topology.third, topology.heir, topology.source):  # the source's old gate causes a switchover
        server.restart()
        topology.wait_whole()
        topology.wait_writes()
    topology.source.kill()
    topology.wait_failover()
    topology.wait_whole()
    topology.check_all_equal()
    topology.check_one_source()

    topology.third.restarts_itself = False
    impostor = Impostor(world, topology.third)
    wait_until(lambda: len(impostor.users) > 2)
    assert not impostor.passwords
