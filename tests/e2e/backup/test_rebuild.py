"""Replicas from the newest backup: with `replica add`, and automatically for an old source that cannot be rewound."""

import json
import os
import time

import pytest

from gate.test_gate_systemd import DB1, NODE_UNITS, install, site
from harness import MARIADB, MARIADB_11, MYSQL, NEWEST, Unattended, Uploads, flavours, limit, wait_for, wait_until
from harness.backups import create_backup, host_config
from harness.programs import built
from harness.restores import AS_ME

__all__ = ["site"]  # a fixture


def with_backup(world):
    """Afterwards the source has transactions of its own that the backup lacks."""
    topology = Unattended(world, cables=True)
    cluster, source = topology.cluster, topology.source
    Uploads(world, cluster).set()
    create_backup(world, cluster, topology.third)
    world.run(
        built("holdfast"),
        "--dir",
        source.dir / "etc",
        "backup",
        "install",
        "--server-config",
        host_config(source),
        cluster.json("token", "create", "--for", "backup")["token"],
    )
    source.gate_options = ["--backup-dir", source.dir / "etc"]
    topology.set("auto_rebuild=on")
    topology.set("verify_rate=40")  # a rebuilt server rejoins when it has been verified
    topology.load()
    topology.wait_failover_ready()
    topology.wait_rewindable()
    return topology


def crash_before_the_ack(topology):
    """The source dies with a statement that no recovery rolls back, and stays down."""
    old = topology.source
    for load in topology.loads:  # their commits would queue up in front of the statement
        load.stop()
    topology.cables[old].cut()
    topology.world.background(
        old.sql, "CREATE TABLE hf_load.unacknowledged (id INT PRIMARY KEY)" + " ENGINE=MyISAM" * (not old.is_mariadb)
    )
    wait_until(lambda: b"unacknowledged" in old.binlogs()[-1].read_bytes())
    topology.switch_off(old)
    topology.load()
    topology.wait_failover()
    topology.cables[old].mend()
    return old


def row_of(topology, server):
    return next(row for row in topology.cluster.json("server", "list") if row["address"] == server.address)


def check_rebuilt(topology, old):
    wait_for(
        lambda: [row_of(topology, old)[name] for name in ("state", "data", "verification")],
        ["replica", "trusted", "verified"],
        limit(90),
    )
    [kept] = old.dir.glob("data/mysql/.holdfast/*")
    assert (kept / "hf_load/commits.ibd").exists() and list(kept.glob("mysql-bin.0*"))
    topology.wait_whole()
    topology.switch(old)
    topology.wait_writes()
    topology.check_all_equal()
    assert not old.sql("SHOW TABLES FROM hf_load LIKE 'unacknowledged'")


@pytest.mark.timeout(600)
@flavours(default=MARIADB, full=MYSQL, soak=NEWEST)
def test_a_source_with_unacknowledged_ddl_becomes_a_verified_replica(world):
    topology = with_backup(world)
    old = crash_before_the_ack(topology)
    topology.switch_on(old)
    check_rebuilt(topology, old)
    topology.switch(topology.heir)
    topology.wait_whole()
    assert old.sql("SHOW DATABASES") == topology.source.sql("SHOW DATABASES")
    sizes = [create_backup(world, topology.cluster, server)["size"] for server in (topology.heir, old)]
    assert max(sizes) < 1.5 * min(sizes), "a backup includes the old data"
    topology.cluster.holdfast("backup", "verify", "--restore", *AS_ME)


@pytest.mark.timeout(600)
@pytest.mark.on_disk  # in memory, the DDL may end before the kill
@flavours(full=[MARIADB], soak=[MARIADB_11])
def test_a_source_that_is_killed_in_the_middle_of_ddl_becomes_a_verified_replica(world):
    """Its binlog could be rewound, but its recovery would log a DROP of the tables that are gone."""
    topology = with_backup(world)
    old = topology.source
    old.sql("CREATE DATABASE doomed;" + "".join(f"CREATE TABLE doomed.t{n} (id INT PRIMARY KEY);" for n in range(150)))
    old.restarts_itself = False
    world.background(old.sql, "DROP DATABASE doomed")
    while len(os.listdir(old.dir / "data/doomed")) > 290:
        pass
    topology.switch_off(old)
    topology.wait_failover()
    topology.switch_on(old)
    check_rebuilt(topology, old)


@pytest.mark.timeout(600)
@pytest.mark.parametrize(
    "statement", ["TRUNCATE d.t", "ALTER TABLE d.t DROP PARTITION a", "ALTER DATABASE d CHARACTER SET ascii", "DO 0"]
)
@flavours(full=[MARIADB])
def test_ddl_that_took_effect_but_was_not_logged_causes_a_rebuild(world, statement):
    topology = with_backup(world)
    old = topology.source
    old.sql(
        "CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY) PARTITION BY RANGE (id) "
        "(PARTITION a VALUES LESS THAN (5), PARTITION b VALUES LESS THAN MAXVALUE); INSERT INTO d.t VALUES (1), (9)"
    )
    time.sleep(1.5)
    world.ledger.wait_commits()
    topology.cables[old].cut()
    for sql in [f"INSERT INTO hf_load.commits VALUES ({n}, 0, '')" for n in (1, 2)] + [
        statement
    ]:  # each queues behind the last
        world.background(old.sql, sql)
        time.sleep(0.5)
    topology.switch_off(old)
    topology.wait_failover()
    topology.cables[old].mend()
    topology.switch_on(old)
    if statement == "DO 0":
        topology.wait_whole()
        assert not (old.dir / "data/mysql/.holdfast").exists()
    else:
        check_rebuilt(topology, old)


def check_blocked(topology, old, reason):
    old.start(wait=False)
    assert old.process.wait(120) == 1
    assert reason in row_of(topology, old)["refusal"]
    assert list(old.dir.glob("data/hf_load/unacknowledged*")) and not list(old.dir.glob("data/mysql/.holdfast/old-*"))


@pytest.mark.timeout(600)
@flavours(full=[MARIADB])
def test_a_rebuild_needs_permission_and_is_not_repeated_after_a_failure(world):
    topology = with_backup(world)
    old = crash_before_the_ack(topology)
    topology.set("auto_rebuild=off")
    check_blocked(topology, old, "cannot rewind")
    topology.set("auto_rebuild=on")

    verify = ["verify", topology.heir.address, "--db-user", "ops"]
    topology.heir.locally("INSERT INTO hf_load.commits VALUES (1, 1, 'drift')")
    assert topology.cluster.holdfast(*verify, check=False).status == 1
    check_blocked(topology, old, "difference")
    topology.heir.locally("DELETE FROM hf_load.commits WHERE id = 1")
    topology.cluster.holdfast(*verify)
    create_backup(world, topology.cluster, topology.heir)  # the difference has ruled out its earlier one

    (old.dir / "etc").rename(old.dir / "away")
    check_blocked(topology, old, "backup install")
    (old.dir / "away").rename(old.dir / "etc")
    check_blocked(topology, old, "backup install")
    (old.dir / "data/holdfast-gate.rebuild").unlink()
    topology.switch_on(old)
    check_rebuilt(topology, old)


@flavours(full=[MARIADB])
def test_a_server_that_was_used_without_its_gate_is_not_rebuilt(world):
    topology = with_backup(world)
    old = crash_before_the_ack(topology)
    gate_file, old.gate_file = old.gate_file, None
    old.start("--skip-networking")
    old.sql("INSERT INTO hf_load.commits VALUES (1, 1, 'the only copy')")
    old.kill()
    old.gate_file = gate_file
    check_blocked(topology, old, "No automatic rebuild")


@pytest.mark.timeout(600)
@flavours(full=[MARIADB])
def test_a_gate_finishes_an_interrupted_exchange_of_the_data(world):
    topology = with_backup(world)
    old = crash_before_the_ack(topology)
    swap = old.dir / "data/mysql/.holdfast"
    for stage in "ready", "moving":
        old.start(wait=False)
        while not (swap / stage).exists() and not list(swap.glob("old-*")):
            assert old.process.running
        old.process.kill_group()
        world.note("left:", os.listdir(swap))
    topology.switch_on(old)
    check_rebuilt(topology, old)


@flavours(full=[MYSQL])
def test_the_gate_still_finds_a_source_that_was_cloned(world):
    topology = Unattended(world)
    old = topology.source
    Uploads(world, topology.cluster).set()
    topology.set("backup_from_source=on")
    create_backup(world, topology.cluster, old)
    topology.load()
    topology.wait_failover_ready()
    old.restarts_itself = False
    old.stop()
    assert topology.change()["kind"] == "switch"


@pytest.mark.timeout(600)
@flavours(full=[MARIADB], soak=[MARIADB_11])
def test_replica_add_uses_the_newest_backup_on_the_new_servers_machine(world, topology):
    cluster = topology.cluster
    topology.source.sql(
        "CREATE TABLE hf_load.old (id INT PRIMARY KEY) ENGINE=MyISAM; INSERT INTO hf_load.old VALUES (1)"
    )
    Uploads(world, cluster).set()
    create_backup(world, cluster, topology.third)
    topology.load()
    topology.switch(topology.heir)
    new = world.server("db4", config="read_only = ON")
    new.add_admin()
    local = ["replica", "add", new.address, "--db-user", "ops", "--server-config", host_config(new)]
    adding = world.background(cluster.refused, "errant_transactions", *local)
    wait_until((new.dir / "data/mysql/.holdfast").exists)
    new.sql("CREATE USER late")
    adding.result(120)
    assert not list(new.dir.glob("data/mysql/.holdfast/*"))
    (new.dir / "data/keys").mkdir()
    (new.dir / "data/keys/key").touch()
    for server in new, topology.third:  # the second is the old source
        add = ["replica", "add", server.address, "--db-user", "ops", "--replace", "--yes"]
        assert "is not used" in cluster.holdfast(*add, "--dry-run").err
        add += ["--server-config", host_config(server)]
        assert cluster.json(*add, "--dry-run")["method"] == "backup" and not list(
            server.dir.glob("data/mysql/.holdfast/*")
        )
        adding = world.background(cluster.json, *add, timeout=200)
        wait_until(lambda: list(server.dir.glob("data/mysql/.holdfast/old-*")) or adding.done(), 150)
        assert not adding.done(), adding.result()
        if server is new:
            (new.dir / "data/keys/key").unlink()  # it has stayed in place
            (new.dir / "data/keys").rmdir()
        server.start()
        assert adding.result(200)["method"] == "backup"
    topology.switch(topology.third)
    topology.check_all_equal()
    wait_for(new.content, topology.source.content())


@pytest.mark.full
@pytest.mark.timeout(1200)
def test_debians_mariadb_is_rebuilt_under_systemd(world, site):
    machine = site.machine
    machine.install("mariadb-backup")
    for unit in NODE_UNITS:
        machine.write(f"/etc/systemd/system/{unit}.service.d/archive.conf", "[Service]\nReadWritePaths=/srv/archive\n")
    machine.run("sh", "-ec", "install -d -o holdfast /srv/archive; systemctl daemon-reload")
    machine.run("systemctl", "restart", *NODE_UNITS)
    install(site)
    replica = site.add_replica("db2")
    site.ops("manage", replica.address, "--auto", "--yes")
    site.holdfast("archive", "set", "file:///srv/archive")
    for setting in "backup_from_source=on", "auto_rebuild=on", "backup_interval=0":
        site.holdfast("setting", "set", setting)
    token = json.loads(site.holdfast("--format", "json", "token", "create", "--for", "backup").out)["token"]
    machine.run("holdfast", "backup", "install", token)
    machine.run("holdfast", "backup", "create")
    site.write()
    site.sql("CREATE DATABASE doomed;" + "".join(f"CREATE TABLE doomed.t{n} (id INT PRIMARY KEY);" for n in range(300)))
    replica.catch_up(site)
    wait_for(lambda: site.variable("failover"), "ready")
    wait_for(lambda: site.variable("source_rewindable"), "yes")
    machine.run(
        "sh",
        "-c",
        "mariadb -e 'DROP DATABASE doomed' & while [ $(ls /var/lib/mysql/doomed | wc -l) -gt 595 ]; do :; done; "
        f"kill -9 {machine.property('mariadb', 'MainPID')}",
    )
    wait_until(lambda: site.variable("source") != DB1)
    site.wait_replica()
    assert len(list(machine.path("/var/lib/mysql/mysql/.holdfast").glob("old-*"))) == 1

    site.holdfast("replica", "add", DB1, "--replace", "--yes", "--db-user", "ops", timeout=400)
    assert len(list(machine.path("/var/lib/mysql/mysql/.holdfast").glob("old-*"))) == 2
    assert not machine.run("find", "/var/lib/mysql/mysql/.holdfast", "-maxdepth", "1", "!", "-user", "mysql").out
    site.make_source()
    machine.run("mkdir", "-m", "700", "/var/lib/mysql/lost+found")
    machine.run("holdfast", "backup", "create")
    machine.run("holdfast", "backup", "verify", "--restore")
    machine.run(
        "sh",
        "-ec",
        "rmdir /var/lib/mysql/lost+found; mariadb-dump --all-databases >/dev/null; mariadb-upgrade --force",
        quiet=True,
    )
