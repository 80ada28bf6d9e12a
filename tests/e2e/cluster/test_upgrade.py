"""A cluster and its gates are upgraded from the previous release, one by one, while clients write.

HOLDFAST_PREVIOUS is the directory with the programs of that release.
"""

import contextlib
import os
import shutil
from pathlib import Path

import pytest

from harness import MARIADB, MYSQL_8_4, Topology, Unattended, Uploads, flavours, programs, wait_for, wait_until
from harness.backups import create_backup
from harness.impostor import Impostor
from harness.probe import wait_barrier
from harness.restores import empty_server, into


class Previous:
    """The previous release. Nodes run a copy of it, in which a test can replace `holdfast` as a package does."""

    def __init__(self, world):
        self.dir = Path(os.environ.get("HOLDFAST_PREVIOUS") or pytest.skip("HOLDFAST_PREVIOUS is not set")).resolve()
        self.on_nodes, self.links = world.dir / "on-nodes", world.dir / "previous"
        self.on_nodes.mkdir()
        self.links.mkdir()
        for name in ("holdfast", "holdfastd", "holdfast-watch"):
            shutil.copy(self.dir / name, self.on_nodes)
        (self.links / "holdfastd").symlink_to(self.on_nodes / "holdfastd")
        (self.links / "holdfast").symlink_to(self.dir / "holdfast")

    @contextlib.contextmanager
    def programs(self):
        """The nodes, gates and commands that the body starts are those of the previous release."""
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(programs, "BUILD", self.links)
            yield

    def install_new_command(self):
        os.replace(shutil.copy(programs.built("holdfast"), self.on_nodes / "new"), self.on_nodes / "holdfast")

    def runs(self, machine):
        return Path(f"/proc/{machine.process.pid}/exe").resolve().parent in (self.dir, self.on_nodes)

    def is_barrier_of(self, server):
        """Has this server loaded the barrier of the previous release?"""
        return f"{self.dir}/holdfast_barrier_" in Path(f"/proc/{server.database().pid}/maps").read_text()


@flavours(full=[MYSQL_8_4, MARIADB])
def test_nodes_and_gates_are_upgraded_while_clients_write(world):
    previous, world.gates_verify = Previous(world), True
    with previous.programs():
        topology = Unattended(world)
        cluster = topology.cluster
        uploads = Uploads(world, cluster).set()
        delayed = world.server("delayed", config="read_only = ON")
        delayed.replicate_from(topology.source, tls=False)
        delayed.catch_up(topology.source)
        topology.ops("rejoin", delayed)
        backup = create_backup(world, cluster, topology.third)
        spare = create_backup(world, cluster, topology.heir)
        cluster.holdfast("backup", "add", "sunday", topology.source.gtids())
    assert all(map(previous.runs, (*cluster, *topology.servers))) and all(map(previous.is_barrier_of, topology.servers))

    def stored(server, column):
        return cluster.leader().rows(f"SHOW SERVERS {server.port}")[0][column]

    def set_delay(seconds):
        """The leader's job stores the delay."""
        delayed.sql(f"STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_DELAY = {seconds}; START REPLICA")
        with world.allow_checks():
            wait_for(lambda: stored(delayed, "Channel_delay"), seconds, 90)

    def restart(node):
        node.stop()
        node.start()
        topology.wait_writes()
        topology.wait_whole()
        uploads.wait_progress()

    def prove_barrier():
        topology.set("probe=auto")
        wait_barrier(cluster)
        topology.set("probe=off")  # the archive takes a probe only with the next other transaction
        topology.wait_writes()

    def lead(node):
        cluster.holdfast("member", "lead", node.id)
        wait_until(lambda: cluster.leader() is node)
        topology.wait_whole()

    def fail_over():
        old = topology.source
        topology.switch_off(old)
        topology.wait_failover()
        for node in cluster:
            wait_for(
                lambda: {row["Server_id"]: row["State"] for row in node.rows("SHOW LOCAL SERVERS")}[old.port], "deposed"
            )
        topology.switch_on(old)
        topology.wait_whole()

    topology.load()
    with previous.programs():
        prove_barrier()
    previous.install_new_command()
    set_delay(3600)
    cluster.holdfast("backup", "add", "monday", topology.source.gtids())
    cluster.holdfast("backup", "delete", "monday", "--yes")

    # An old leader runs the new command, and a new node follows it.
    first, second, last = *cluster.followers(), cluster.leader()
    restart(first)
    with previous.programs():
        fail_over()

    # A new leader writes what the old nodes can read, for old gates and old commands too.
    lead(first)
    set_delay(7200)
    with previous.programs():
        first.holdfast("backup", "delete", spare["id"], "--yes")
        topology.switch(topology.heir)
        topology.wait_whole()
        restart(first)  # there is a way back
    assert previous.runs(first) and stored(delayed, "Channel_delay") == 7200

    for node in (first, second, last):
        restart(node)
    assert not any(map(previous.runs, cluster))
    assert cluster.variable("mode") == "managed"
    assert (stored(delayed, "Channel_delay"), stored(delayed, "Channel_standard")) == (7200, "yes")
    assert "sunday" in [kept["id"] for kept in cluster.json("backup", "list") if kept["state"] == "external"]

    # The old gates keep working when the secrets are replaced.
    if not delayed.is_mariadb:  # an operator's account may be missing it
        delayed.locally("REVOKE SESSION_VARIABLES_ADMIN ON *.* FROM ops")
    cluster.holdfast("rotate", "accounts", "--db-user", "ops")
    cluster.holdfast("rotate", "secret")
    cluster.holdfast("rotate", "certificates", "--yes")
    topology.wait_whole()

    # The database hosts come last. A package restarts only the guard, which then feeds the old barrier.
    prove_barrier()
    assert all(map(previous.runs, topology.servers)) and all(map(previous.is_barrier_of, topology.servers))
    topology.source.keep_guard_down()
    wait_for(lambda: stored(topology.source, "Guard_connected"), "no")
    guard = world.start(*topology.source.gate_command("guard"), log="new-guard.log")
    wait_for(lambda: stored(topology.source, "Guard_connected"), "yes")
    topology.wait_writes()
    assert cluster.variable("barrier") == "proven"
    guard.stop()
    topology.source.process.resume()
    topology.wait_writes()

    # The restart of the source causes a switchover.
    for server in (topology.third, topology.heir, topology.source):
        server.restart()
        topology.wait_whole()
        topology.wait_writes()
    assert not any(map(previous.runs, (*cluster, *topology.servers)))
    assert not any(map(previous.is_barrier_of, topology.servers))
    topology.set("probe=auto")
    wait_barrier(cluster)
    fail_over()
    topology.set("probe=off")
    topology.wait_writes()
    assert [alarm["kind"] for alarm in cluster.json("alarm", "list")].count("failover") == 2
    topology.check_all_equal()
    topology.check_one_source()
    uploads.check()

    restored = empty_server(world, "restored")
    cluster.holdfast(*into(restored, "--backup", backup["id"]))
    restored.start()
    assert restored.content() == topology.source.content()

    topology.third.restarts_itself = False
    impostor = Impostor(world, topology.third)
    with world.allow_checks():
        wait_until(lambda: len(impostor.users) > 2)
    assert not impostor.passwords


@flavours(full=MARIADB)
def test_both_versions_report_and_clear_a_finding(world):
    previous = Previous(world)
    with previous.programs():
        topology = Topology(world, account=False)  # so only this test runs the check
        topology.ops("set", "--candidate", topology.heir, topology.third)
    cluster, errant = topology.cluster, topology.third
    errant.sql("INSERT INTO hf_load.commits VALUES (1, 0, 'errant')")

    def check_codes(expected):
        for node in cluster:
            wait_for(
                lambda: [
                    problem["code"]
                    for problem in node.status()["problems"]
                    if problem["subject"] == f"{errant.address} errant"
                ],
                expected,
            )

    new = cluster.followers()[0]
    with previous.programs():
        assert topology.ops("check", check=False).status == 1
    new.stop()
    new.start()
    check_codes(["errant"])
    cluster.holdfast("member", "lead", new.id)
    wait_until(lambda: cluster.leader() is new)
    check_codes(["errant"])

    with previous.programs():
        new.holdfast("server", "clear", errant.port, "--accept-data-loss", "it is a test")
    check_codes([])
