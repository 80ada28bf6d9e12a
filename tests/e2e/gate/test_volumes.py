"""The guard tests its server's volumes. Its report ranks the candidates."""

import os
import signal
import threading

import pytest

from harness import BOTH, MARIADB, Unattended, Volumes, flavours, holds_for, limit, now, wait_for, wait_until
from harness.probe import wait_barrier
from harness.process import children_of
from harness.volumes import guard_report, keep_writing, wait_volume

pytestmark = pytest.mark.background


def volume_testers(server):
    supervisor = server.guard().supervisor
    return {
        child.pid
        for name, child in children_of(server.process)
        if name == "holdfast-volume" and child.parent == supervisor.pid
    }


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
    wait_until(lambda: guard_report(cluster, replica)["Binlog_quiet_ms"] > 4000)
    synced = threading.Event()
    world.cleanup.callback(synced.set)
    syncing = world.background(keep_writing, replica.dir / "large", synced)
    holds_for(lambda: guard_report(cluster, replica)["Binlog_quiet_ms"] > 4000, 3)
    binlog = next(replica.dir.glob(f"*/{replica.position()[0]}"))
    os.truncate(binlog, 1 << 30)  # as if a large transaction had been written, and were being synced now
    wait_until(lambda: guard_report(cluster, replica)["Binlog_quiet_ms"] < 3000)
    holds_for(lambda: guard_report(cluster, replica)["Binlog_quiet_ms"] < 3000, 6)
    synced.set()
    syncing.result()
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


@pytest.mark.alone
@flavours(full=MARIADB)
def test_a_busy_volume_that_hangs_is_reported_as_soon_as_an_idle_one(world):
    """The count for a failover begins only with this report."""
    Volumes(world)
    topology = Unattended(world)
    topology.set("failover=off")
    cluster, source = topology.cluster, topology.source
    topology.load(source)
    holds_for(lambda: guard_report(cluster, source)["Volume_health"] in ("untested", "healthy"), 8)
    with source.volumes.freeze():
        began = now()
        wait_volume(cluster, source, "hung")
        print(f"reported after {now() - began:.1f} s")
        assert now() - began < limit(6)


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


# ---- the ranking


def with_preferred_heir(world):
    topology = Unattended(world)
    topology.ops("set", topology.heir, "--priority", "10")
    for server in topology.servers:
        wait_volume(topology.cluster, server, "healthy")
    topology.load()
    topology.wait_writes()
    return topology


def lose_guard(topology, server):
    server.keep_guard_down()
    wait_for(lambda: guard_report(topology.cluster, server)["Guard_connected"], "no")


def fail_over(topology):
    topology.switch_off(topology.source)
    topology.wait_failover()
    return topology.source


@flavours(full=BOTH)
def test_a_candidate_with_a_guard_is_promoted_before_a_preferred_one_without(world):
    topology = with_preferred_heir(world)
    preferred, other = topology.heir, topology.third
    lose_guard(topology, preferred)
    assert fail_over(topology) is other
    preferred.process.resume()


@flavours(full=BOTH)
def test_a_candidate_without_a_guard_is_promoted_unarmed_before_one_with_a_full_volume(world):
    """The servers can still write to their redo logs, which have a fixed size."""
    Volumes(world, separate=["redo"])
    topology = with_preferred_heir(world)
    preferred, other = topology.heir, topology.third
    preferred.volumes.fill("redo")
    wait_volume(topology.cluster, preferred, "full")
    listed = {row["address"]: row for row in topology.cluster.json("server", "list")}[preferred.address]
    assert (listed["guard_connected"], listed["volume_health"], listed["volume"]) == (True, "full", "redo")
    lose_guard(topology, other)
    assert fail_over(topology) is other
    wait_barrier(topology.cluster, "off")
    assert other.semi_sync()["yes_tx"] and not other.semi_sync()["no_tx"]
    other.process.resume()
    wait_barrier(topology.cluster)
    topology.wait_writes()


@flavours(full=BOTH)
def test_a_failover_needs_no_guard_at_all(world):
    topology = with_preferred_heir(world)
    preferred, other = topology.heir, topology.third
    for server in preferred, other:
        lose_guard(topology, server)
    assert fail_over(topology) is preferred
    for server in preferred, other:
        server.process.resume()
    topology.wait_writes()
