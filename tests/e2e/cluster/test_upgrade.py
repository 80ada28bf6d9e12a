"""A cluster and its gates are upgraded from the previous release, one by one, while clients write.

HOLDFAST_PREVIOUS is the directory with the programs of that release.
"""
import contextlib
import json
import os
import re
import shutil
from pathlib import Path

import pytest

from backup.test_create import upgrade
from harness import BOTH, MARIADB, Topology, Unattended, Uploads, check_times, flavours, now, programs, wait_for, wait_until
from harness.backups import create_backup
from harness.impostor import Impostor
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


@flavours(full=BOTH)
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
        cluster.holdfast("archive", "keep", "sunday", topology.source.gtids())
    assert all(map(previous.runs, (*cluster, *topology.servers)))

    def stored(server, column):
        return cluster.leader().rows(f"SHOW SERVERS {server.port}")[0][column]

    def set_delay(seconds):
        """The leader's job stores the delay. Commands of 0.3 read it in the column Unfinished."""
        delayed.sql(f"STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_DELAY = {seconds}; START REPLICA")
        with world.allow_checks():
            wait_for(lambda: stored(delayed, "Unfinished"), 128 + 512 * seconds, 90)

    def restart(node):
        began = now()
        node.stop()
        node.start()
        topology.wait_writes()
        check_times(f"the longest pause while {node} restarts", [world.ledger.longest_pause(began)], 3)
        topology.wait_whole()
        uploads.wait_progress()

    def lead(node):
        cluster.holdfast("member", "lead", node.id)
        wait_until(lambda: cluster.leader() is node)
        topology.wait_whole()

    def fail_over():
        old = topology.source
        topology.switch_off(old)
        topology.wait_failover()
        for node in cluster:
            wait_for(lambda: {row["Server_id"]: row["State"] for row in node.rows("SHOW LOCAL SERVERS")}[old.port], "deposed")
        topology.switch_on(old)
        topology.wait_whole()

    topology.load()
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
        assert "sunday" in first.holdfast("archive", "show").out
        topology.switch(topology.heir)
        topology.wait_whole()
        restart(first)  # there is still a way back
    assert previous.runs(first) and cluster.variable("feature_level") == "2"
    assert stored(delayed, "Unfinished") == 128 + 512 * 7200

    for node in (first, second, last):
        restart(node)
    cluster.wait_variable("feature_level", "^3$")
    assert cluster.variable("mode") == "managed"
    assert (stored(delayed, "Channel_delay"), stored(delayed, "Channel_standard")) == (7200, "yes")
    assert "sunday" in [kept["id"] for kept in cluster.json("backup", "list") if kept["state"] == "external"]

    # One command on a node replaces the shared accounts, while the old gates are still there.
    def with_shared_account():
        return {problem["subject"] for problem in cluster.json("status")["problems"] if problem["kind"] == "server_account"}

    assert with_shared_account() == {server.address for server in (*topology.servers, delayed)}
    delayed.stop()
    cluster.refused("accounts_remain", "rotate", "accounts", "--db-user", "ops")
    assert with_shared_account() == {delayed.address}
    delayed.start()
    if not delayed.is_mariadb:  # version 0.3 does not ask for it
        delayed.locally("REVOKE SESSION_VARIABLES_ADMIN ON *.* FROM ops")
    cluster.holdfast("rotate", "accounts", "--db-user", "ops")
    assert not with_shared_account() and cluster.any().rows("SHOW CREDENTIALS")[0]["Shared_password"] == "no"
    for server in (*topology.servers, delayed):
        assert not server.sql(f"SELECT 1 FROM mysql.user WHERE User IN ('holdfast', '{topology.failover_user}')")
    cluster.holdfast("rotate", "secret")
    cluster.holdfast("rotate", "certificates", "--yes")
    topology.wait_whole()

    # The gates come last. That of the source causes a switchover.
    assert all(map(previous.runs, topology.servers))
    for server in (topology.third, topology.heir, topology.source):
        server.restart()
        topology.wait_whole()
        topology.wait_writes()
    assert not any(map(previous.runs, (*cluster, *topology.servers)))
    fail_over()
    assert [alarm["kind"] for alarm in cluster.json("alarm", "list")].count("failover") == 1  # version 0.3 has none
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
def test_a_finding_is_stored_once_and_keeps_blocking_during_an_upgrade(world):
    previous = Previous(world)
    with previous.programs():
        topology = Topology(world, account=False)  # so only this test runs the check
        topology.ops("set", "--candidate", topology.heir, topology.third)
    cluster, errant, stored = topology.cluster, topology.third, set()
    errant.sql("INSERT INTO hf_load.commits VALUES (1, 0, 'errant')")
    errant.sql("SET GLOBAL log_output = 'TABLE', GLOBAL general_log = ON")

    def work():
        """How often the finding was stored, and how often the server's binlog was read."""
        node = cluster.leader()
        log = "".join(node.holdfast("debug", path, quiet=True).out for path in (node.dir / "data/raft").glob("wal-*"))
        # A quiet cluster drops its log after ten seconds, so the entries are remembered.
        stored.update(re.findall(rf'index=(\d+) .*record=check server_id={errant.port} name="errant"', log))
        return (len(stored),
                errant.value("SELECT COUNT(*) FROM mysql.general_log WHERE command_type = 'Binlog Dump'"))

    def check():
        result = topology.ops("check", "--format", "json", check=False)
        assert result.status == 1
        return [c.get("codes") for s in json.loads(result.out)["servers"] for c in s["conditions"] if c["name"] == "errant"]

    def codes_in_status(node):
        problems = json.loads(node.holdfast("status", "--format", "json", check=False).out)["problems"]
        assert "no_leader" not in [p["kind"] for p in problems]
        return [p.get("code") for p in problems if p["subject"] == f"{errant.address} errant"]

    def upgrade(node):
        node.stop()
        node.start()
        wait_until(cluster.leader)

    with previous.programs():
        assert check() == [None]
    once = work()
    assert once[0] == 1 and once[1]

    # The new command runs under an old leader, and then under a new one.
    first, second, last = *cluster.followers(), cluster.leader()
    upgrade(first)
    assert check() == [["errant"]] and work() == once
    assert codes_in_status(first) == [None]
    cluster.holdfast("member", "lead", first.id)
    wait_until(lambda: cluster.leader() is first)
    assert check() == [["errant"]] and work() == once
    assert codes_in_status(last) == [None]

    upgrade(second)
    upgrade(last)
    cluster.wait_variable("feature_level", "^3$")
    wait_for(lambda: codes_in_status(last), ["text"])
    check()
    converted = work()
    assert converted[0] == 2
    wait_for(lambda: codes_in_status(last), ["errant"])
    check()
    with previous.programs():
        check()
    assert work() == converted


@flavours(full=MARIADB)
def test_the_cluster_learns_the_server_version_of_an_old_backup(world):
    with Previous(world).programs():
        cluster = world.cluster(1)
        source = world.followed_source(cluster)
        source.sql("CREATE DATABASE shop")
        cluster.holdfast("setting", "set", "backup_from_source=on")
        Uploads(world, cluster).set()
        create_backup(world, cluster, source)
    cluster[1].stop()
    cluster[1].start()
    cluster.wait_variable("feature_level", "^3$")
    assert cluster.json("status")["backups"]
    upgrade(source, "mariadb-11.8")
    wait_for(lambda: cluster.json("status")["backups"], None)
