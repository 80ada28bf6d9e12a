"""All MariaDB servers lose power during DDL. Only a source that version 0.3 has relaxed loses its data, too."""
import time

import pytest

from harness import MARIADB, MARIADB_11, flavours, holds_for, limit, wait_for, wait_until
from harness.backups import host_config
from harness.relaxed import Powered, relaxed_by_previous_release

pytestmark = pytest.mark.background  # a rebuilt server rejoins only while the verification runs


def cut_all(topology, unstartable=(), without_channel=()):
    topology.power.cut(*topology.servers, *topology.cluster)
    topology.rest()
    for server in unstartable:
        (server.dir / "data/ib_logfile0").write_bytes(b"x" * 100000)
    for server in without_channel:
        (server.dir / "data/master.info").write_bytes(b"")
    topology.power.restore(*topology.cluster, *topology.servers)


def damaged(topology):
    refusals = topology.refusals()
    return [server for server in topology.servers if "damaged" in refusals.get(server, "")
            or not server.process.running and topology.record(server)["Role"] == "replica"]


def follow_status(topology, old):
    """Runs each restore that status prints, until all is well. Returns the kinds of those problems."""
    def next_step():
        problems = topology.cluster.json("status")["problems"]
        for server in damaged(topology):
            assert not server.process.running or server.closed
            for problem in problems:
                if f"replica add {server.address} " in (problem["command"] or ""):
                    return server, problem
        assert not topology.what_is_missing(but=()) and topology.source is not old, problems
        return None, None

    kinds = []
    while True:
        server, problem = wait_until(next_step, limit(60))
        if not server:
            topology.cluster.wait_protected()
            for problem in topology.cluster.json("status")["problems"]:
                if problem["kind"] == "local_write":  # DDL that a crash recovery has logged
                    topology.cluster.holdfast("alarm", "ack", problem["alarm"])
            return kinds
        kinds.append(problem["kind"])
        server.restarts_itself = False
        adding = topology.world.background(topology.cluster.holdfast, *problem["command"].replace("USER", "ops").split()[1:],
                                           "--yes", "--server-config", host_config(server), timeout=300)
        wait_until(lambda: list(server.dir.glob("data/mysql/.holdfast/old-*")) or adding.done(), limit(100))
        topology.switch_on(server)  # with systemd, the command does that
        adding.result(300)
        wait_until(lambda: topology.cluster.variable("source") != old.address and topology.change()["step"] == "done", limit(30))


def tear(server, how):
    """Leaves what a power cut can leave of the next statement of the source."""
    domain, source_id, number = server.value("SELECT @@gtid_slave_pos").split("-")
    server.sql({"unlogged": "SET sql_log_bin = 0;", "recovered": "",
                "logged": f"SET server_id = {source_id}, gtid_domain_id = {domain}, gtid_seq_no = {int(number) + 1};"}[how]
               + "ALTER TABLE hf_load.a ADD torn INT")


@pytest.mark.timeout(900)
@pytest.mark.parametrize("tears", [("recovered", "unlogged"), ("logged",)], ids=["both", "one"])
@flavours(full=[MARIADB], soak=[MARIADB_11])
def test_damaged_candidates_stay_offline_until_the_printed_restore(world, tears):
    topology = relaxed_by_previous_release(world)
    old, victims = topology.source, dict(zip([topology.heir, topology.third], tears))
    topology.set("probe=off")
    topology.work(ddl=False)
    topology.rest()
    for server, how in victims.items():
        server.catch_up(old)
        tear(server, how)
        server.pause()
    old.sql("ALTER TABLE hf_load.a ADD torn INT; INSERT INTO hf_load.a VALUES (1, 1)")
    cut_all(topology, without_channel=[topology.heir])
    wait_until(lambda: set(damaged(topology)) == set(victims), limit(60))
    if len(victims) == 2:
        wait_for(lambda: topology.cluster.json("status")["source"]["durability"], "unrecovered")
        assert topology.record(topology.heir)["Stays_offline"] == "yes"
    else:
        topology.cluster.wait_variable("source", topology.third.address)
    assert follow_status(topology, old) == ["source_lost_writes", "server_refused"][-len(victims):]
    topology.check()


@pytest.mark.timeout(900)
@flavours(full=[MARIADB], soak=[MARIADB_11])
def test_candidates_whose_crash_recovery_fails_are_restored_too(world):
    topology = relaxed_by_previous_release(world)
    topology.work()
    cut_all(topology, unstartable=[topology.heir, topology.third])
    wait_until(lambda: len(damaged(topology)) == 2, limit(60))
    assert follow_status(topology, topology.source) == ["replica_stopped"] * 2
    topology.check()


@pytest.mark.timeout(900)
@pytest.mark.parametrize("is_torn", [False, True])
@flavours(full=[MARIADB], soak=[MARIADB_11])
def test_definitions_that_the_server_does_not_sync(world, is_torn):
    topology = relaxed_by_previous_release(world) if is_torn else Powered(world)
    old, candidates = topology.source, [topology.heir, topology.third]
    topology.power.sync()
    old.sql("CREATE DATABASE hf_new COLLATE utf8mb4_bin; CREATE TABLE hf_load.p (id INT) PARTITION BY HASH (id) PARTITIONS 2")
    for server in candidates:
        server.catch_up(old)
    time.sleep(limit(2))
    topology.power.cut(*topology.servers, *topology.cluster)
    for server in candidates:
        assert (server.dir / "data/hf_new/db.opt").read_bytes() and (server.dir / "data/hf_load/p.par").read_bytes()
        if is_torn:
            (server.dir / "data/hf_load/p.par").write_bytes(b"")
    topology.power.restore(*topology.cluster, *topology.servers)
    if is_torn:
        wait_until(lambda: len(damaged(topology)) == 2, limit(60))
        assert len(follow_status(topology, old)) == 2
    topology.check()


@pytest.mark.timeout(900)
@flavours(full=[MARIADB])
def test_a_candidate_that_does_not_sync_is_not_promoted_after_a_power_cut(world):
    """It could keep the RENAME but lose its position, and swap the tables again without an error. Nobody can tell
    whether it has, so the test leaves it intact: a torn RENAME would stop its applier, and hide the distrust.
    """
    topology = Powered(world)
    old, unsynced, durable = topology.source, topology.heir, topology.third
    unsynced.options += ["--sync-binlog=0", "--innodb-flush-log-at-trx-commit=2", "--innodb-flush-log-at-timeout=60"]
    unsynced.restart()
    topology.wait_whole()
    topology.ops("set", unsynced, "--priority", "10")
    wait_for(lambda: topology.conditions(unsynced), ["durability"])
    old.sql("INSERT INTO hf_load.a VALUES (1); RENAME TABLE hf_load.a TO hf_load.swap, hf_load.b TO hf_load.a, hf_load.swap TO hf_load.b;"
            "INSERT INTO hf_load.a VALUES (2)")
    for server in unsynced, durable:
        server.catch_up(old)
    topology.power.sync()
    topology.power.cut(*topology.servers, *topology.cluster)
    topology.power.restore(unsynced)
    unsynced.wait_up()
    topology.power.restore(*topology.cluster)
    wait_until(topology.cluster.leader)
    holds_for(lambda: unsynced.read_only, 15)
    topology.power.restore(durable)
    durable.wait_up()
    wait_until(lambda: not (unsynced.read_only and durable.read_only), limit(60))
    assert unsynced.read_only and durable.value("SELECT SUM(id) FROM hf_load.a") == 2
