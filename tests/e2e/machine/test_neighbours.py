"""Nodes of several clusters share a machine: a quiet one is small, and none takes the disk from the others."""

import os
import time
from collections import namedtuple

import pytest

from harness import Fleet, MARIADB, PASSWORD, flavours, footprint, holds_for, limit, wait_for, wait_until
from harness.programs import built

MB = 10**6
Upstream = namedtuple("Upstream", "host port")


def is_small(node):
    memory, disk = footprint.own_memory(node.process.pid), footprint.disk_beside_binlog(node.dir / "data")
    assert memory < 8 * MB and disk < 20 * MB, f"{node}: {memory / MB:.1f} MB of memory, {disk / MB:.1f} MB of disk"
    return True


@flavours(full=MARIADB)
def test_a_node_is_small_again_after_much_binlog_also_while_a_member_is_down(world):
    cluster = world.cluster()
    source = world.protected_source(cluster)
    replica = world.replica(cluster.leader())
    footprint.write_binlog(source, 100)
    for node in cluster:
        assert footprint.disk_beside_binlog(node.dir / "data") > 20 * MB
    for node in cluster:
        wait_until(lambda: is_small(node), 40)
        assert "fetch" not in footprint.threads(node.process.pid)

    away = cluster.followers()[0]
    away.kill()
    footprint.write_binlog(source, 100)
    wait_until(lambda: all(is_small(node) for node in cluster if node.awake), 40)
    away.start()
    away.wait_files_equal(source)
    replica.catch_up(source)
    wait_until(lambda: all(is_small(node) for node in cluster), 40)


def two_clusters_on_small_disks(world):
    """Each has a budget of 100 MB. The quiet one has some old files, which must stay."""
    fleet = Fleet(world, disk_megabytes=400)
    for name in ("busy", "quiet"):
        fleet.add_cluster(name)
        fleet.add_source(name, config="max_binlog_size = 4M")
    footprint.write_binlog(fleet.sources["quiet"], 30)
    return fleet


def files_of(fleet, name):
    return sorted(path.name for path in fleet.hosts[0].files.glob(f"{name}/data/binlog/1/mysql-bin.0*"))


def write_for_long(source, megabytes):
    for _ in range(megabytes // 2):
        footprint.write_binlog(source, 2)
        time.sleep(0.4)  # the last tenth of a real disk does not fill within a second either


@pytest.mark.timeout(600)
@flavours(full=MARIADB)
def test_a_busy_cluster_makes_room_and_its_neighbour_loses_no_file(world):
    fleet = two_clusters_on_small_disks(world)
    with fleet.load("quiet", pause=0.2):
        write_for_long(fleet.sources["busy"], 350)  # takes over a minute, so no node counts as just started
        fleet.hosts[2].kill("busy")  # the purges must not wait for it
        write_for_long(fleet.sources["busy"], 100)
        fleet.wait_commits("quiet")
    assert files_of(fleet, "quiet")[0] == "mysql-bin.000001"
    assert len(files_of(fleet, "busy")) > 30, "a cluster may exceed its budget while there is room"
    assert fleet.ledgers["quiet"].longest_pause() < limit(2)
    assert [len(host.pids()) for host in fleet.hosts] == [2, 2, 1]


@pytest.mark.timeout(600)
@flavours(full=MARIADB)
def test_a_cluster_that_may_not_purge_waits_and_its_neighbour_goes_on(world):
    fleet = two_clusters_on_small_disks(world)
    busy = fleet.sources["busy"]
    fleet.holdfast("busy", "user", "add", "repl", input=PASSWORD)
    replica = world.server("replica")
    address = fleet.hosts[0].json("-C", "busy", "member", "list")[0]["client_address"]
    replica.replicate_from(Upstream(*address.split(":")))
    replica.catch_up(busy)
    replica.sql("STOP REPLICA")

    def kinds():
        return [problem["kind"] for problem in fleet.status("busy")["problems"]]

    with fleet.load("quiet", pause=0.2):
        writer = world.background(write_for_long, busy, 400)
        wait_until(lambda: "out_of_room" in kinds(), 200)
        holds_for(lambda: "out_of_room" in kinds() and not writer.done(), 5)
        fleet.wait_commits("quiet")
        assert files_of(fleet, "busy")[0] == "mysql-bin.000001", "the replica needs it"
        advice = next(p["command"] for p in fleet.status("busy")["problems"] if p["kind"] == "out_of_room")
        assert "needs it" in fleet.hosts[0].holdfast(*advice.split()[1:], check=False).text
        assert all(os.statvfs(host.files).f_bavail for host in fleet.hosts)

        replica.sql("START REPLICA")  # now its files may go
        writer.result(120)
    replica.catch_up(busy)
    assert busy.semi_sync()["no_tx"] == 0
    assert fleet.ledgers["quiet"].longest_pause() < limit(2)
    assert all(len(host.pids()) == 2 for host in fleet.hosts)


def wait_for_logs_to_go(hosts):
    """The nodes of the cluster "busy" give the room of their Raft logs back when the writes have ended."""
    wait_until(lambda: all(footprint.disk_beside_binlog(host.files / "busy/data") < 20 * MB for host in hosts), 60)


def leave_free(host, megabytes):
    disk = os.statvfs(host.files)
    surplus = disk.f_bavail * disk.f_frsize - megabytes * MB
    if surplus > 0:
        with open(host.files / "ballast", "ab") as file:
            os.posix_fallocate(file.fileno(), file.tell(), surplus)


@flavours(full=MARIADB)
def test_a_node_that_comes_back_does_not_fill_the_disk_of_its_neighbour(world):
    fleet = Fleet(world, disk_megabytes=400)
    for name in ("busy", "quiet"):
        fleet.add_cluster(name)
    busy, away = fleet.add_source("busy"), fleet.hosts[2]  # one binlog file, so nothing can be purged
    fleet.holdfast("busy", "setting", "set", "disk_budget=1")
    away.kill("busy")
    footprint.write_binlog(busy, 40)
    wait_for_logs_to_go(fleet.hosts[:2])  # so the files have to be fetched
    leave_free(away, 30)

    def problems():
        return {problem["kind"]: problem for problem in fleet.status("busy")["problems"]}

    away.refused("timeout", "-C", "busy", "restart", "--wait", 3)
    # The leader started before its neighbour, and looks for new ones once a minute.
    wait_for(lambda: problems().get("member_fetching", {}).get("command"), "holdfast -C busy member replace 3", 90)
    assert len(away.pids()) == 2
    fleet.hosts[0].refused("member_change_refused", "-C", "busy", "member", "remove", 2)

    leave_free(fleet.hosts[1], 8)  # the node that waits does not count as one with room
    wait_until(lambda: "out_of_room" in problems())
    for host in fleet.hosts[1:]:
        (host.files / "ballast").unlink()
    wait_until(lambda: not {"out_of_room", "member_fetching"} & set(problems()))
    wait_until(lambda: fleet.hosts[0].json("-C", "busy", "member", "list")[2]["lag_entries"] == 0)


@flavours(full=MARIADB)
def test_a_source_that_restarts_while_its_cluster_waits_for_room_is_protected_again(world):
    fleet = Fleet(world, disk_megabytes=400)
    for name in ("busy", "quiet"):
        fleet.add_cluster(name)
    busy = fleet.add_source("busy")  # semi-sync is off after its restart
    fleet.holdfast("busy", "setting", "set", "disk_budget=1")
    for host in fleet.hosts:
        leave_free(host, 9)
    wait_until(lambda: "out_of_room" in [problem["kind"] for problem in fleet.status("busy")["problems"]], 30)
    busy.kill()
    busy.start()
    wait_until(lambda: busy.semi_sync()["status"] == "ON", 30)
    commit = world.background(busy.sql, "CREATE DATABASE waits")
    holds_for(lambda: not commit.done(), 3)
    for host in fleet.hosts:
        (host.files / "ballast").unlink()
    commit.result(30)
    assert busy.semi_sync()["no_tx"] == 0


@flavours(full=MARIADB)
def test_the_replica_of_a_dead_node_does_not_stop_commits_for_lack_of_room(world):
    fleet = two_clusters_on_small_disks(world)
    busy, away = fleet.sources["busy"], fleet.hosts[2]
    fleet.holdfast("busy", "user", "add", "repl", input=PASSWORD)
    replica = world.server("replica")
    address = fleet.hosts[0].json("-C", "busy", "member", "list")[2]["client_address"]
    replica.replicate_from(Upstream(*address.split(":")))
    replica.catch_up(busy)
    time.sleep(2)  # the node reports its replica
    away.kill("busy")
    fleet.holdfast("busy", "setting", "set", "disk_budget=10M")
    footprint.write_binlog(busy, 80)
    wait_for_logs_to_go(fleet.hosts[:2])

    def is_purged():
        # The file is purged only while the disks are nearly full, so this refills any space that a Raft log frees.
        for host in fleet.hosts[:2]:
            leave_free(host, 9)
        return "mysql-bin.000001" not in files_of(fleet, "busy")

    wait_until(is_purged, 90)
    busy.sql("CREATE DATABASE returns")


@flavours(full=MARIADB)
def test_a_failover_does_not_wait_for_room(world):
    fleet = Fleet(world, disk_megabytes=400)
    for name in ("busy", "quiet"):
        fleet.add_cluster(name)
    source = fleet.add_source("busy")
    heir = world.server("db2", config="read_only = ON")
    heir.replicate_from(source, user="ops", tls=False)
    heir.catch_up(source)
    token = fleet.hosts[0].json("-C", "busy", "source", "manage", heir.address, "--db-user", "ops")["gate_token"]
    for server in (heir, source):
        config = world.file(
            "install.cnf", f"{server.config.read_text()}socket = {server.socket}\nserver-id = {server.port}\n"
        )
        world.run(built("holdfast"), "gate", "install", token, "--server-config", config, "--dir", world.dir / "gates")
        server.gate_file = world.dir / f"gates/gate-{server.port}/gate.cnf"
        server.restart()
    wait_until(lambda: fleet.status("busy")["source"]["failover"] == "ready" and not source.read_only)
    fleet.holdfast("busy", "setting", "set", "disk_budget=1")
    for host in fleet.hosts:
        leave_free(host, 9)
    wait_until(lambda: "out_of_room" in [problem["kind"] for problem in fleet.status("busy")["problems"]], 30)
    source.kill()
    wait_until(lambda: not heir.read_only, 30)
