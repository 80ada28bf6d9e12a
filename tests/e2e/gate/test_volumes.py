"""The guard tests its server's volumes. Its report ranks the candidates, and needs neither names nor a clock."""
import os
import signal
import threading
from pathlib import Path

import pytest

from harness import BOTH, Unattended, Volumes, flavours, holds_for, wait_for, wait_until
from harness.probe import wait_barrier
from harness.process import children_of
from harness.volumes import guard_report, wait_volume

pytestmark = pytest.mark.background


def volume_testers(server):
    supervisor = server.guard().supervisor
    return {child.pid for name, child in children_of(server.process)
            if name == "holdfast-volume" and child.parent == supervisor.pid}


def keep_writing(path, until):
    with open(path, "wb", buffering=0) as file:
        while not until.wait(0.1):
            os.pwrite(file.fileno(), bytes(1 << 20), 0)
            os.fsync(file.fileno())


# ---- verdicts


@flavours(full=BOTH)
def test_the_leader_learns_what_is_wrong_with_which_volume(world):
    Volumes(world, separate=["data", "redo"])
    topology = Unattended(world)
    topology.set("failover=off")
    cluster, source, replica = topology.cluster, topology.source, topology.third
    for server in topology.servers:
        wait_volume(cluster, server, "healthy")
    assert not list(source.dir.glob("*/holdfast-gate.test"))

    replica.volumes.fill("data")
    assert wait_volume(cluster, replica, "full")["Volume"] == "data"
    replica.volumes.heal()
    with replica.volumes.freeze("redo"):
        assert wait_volume(cluster, replica, "hung")["Volume"] == "redo"
    wait_volume(cluster, replica, "healthy")

    topology.load(source, clients=1, pause=0.2)
    holds_for(lambda: guard_report(cluster, source)["Binlog_quiet_ms"] < 3000, 4)
    with source.volumes.freeze():
        assert wait_volume(cluster, source, "hung")["Volume"] == "binlog"
        wait_until(lambda: guard_report(cluster, source)["Binlog_quiet_ms"] > 4000)
    wait_volume(cluster, source, "healthy")
    topology.wait_writes()

    replica.restarts_itself = False
    replica.sql("STOP REPLICA")
    replica.volumes.fail()
    assert wait_volume(cluster, replica, "failing")["Volume"] == "binlog"


@flavours(full=BOTH)
def test_slow_syncs_are_a_steady_fault_unless_the_volume_is_busy(world):
    Volumes(world)
    topology = Unattended(world, barrier=False)
    topology.set("failover=off")
    cluster, source = topology.cluster, topology.source
    topology.load(source)
    source.volumes.slow(4)
    wait_volume(cluster, source, "slow")
    holds_for(lambda: guard_report(cluster, source)["Volume_health"] == "slow", 10)

    done = threading.Event()
    world.cleanup.callback(done.set)
    world.background(keep_writing, source.dir / "busy", done)
    wait_volume(cluster, source, "overloaded")
    holds_for(lambda: guard_report(cluster, source)["Volume_health"] == "overloaded", 6)
    done.set()
    source.volumes.heal()
    wait_volume(cluster, source, "healthy")


@flavours(full=BOTH)
def test_a_hung_tester_is_not_replaced_and_delays_no_restart_of_the_guard(world):
    Volumes(world)
    topology = Unattended(world)
    cluster, replica = topology.cluster, topology.third
    with replica.volumes.freeze():
        wait_volume(cluster, replica, "hung")
        before = volume_testers(replica)
        for pid in before:
            os.kill(pid, signal.SIGKILL)
        wait_until(lambda: volume_testers(replica) - before)
        holds_for(lambda: len(volume_testers(replica)) <= len(before) and volume_testers(replica) & before, 2)

        old = replica.guard()
        old.supervisor.signal(signal.SIGKILL)
        wait_until(lambda: replica.guard().feeder.pid != old.feeder.pid)
        wait_volume(cluster, replica, "hung")
    wait_volume(cluster, replica, "healthy")
