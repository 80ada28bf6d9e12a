"""What the gate does with a relaxed source after a crash. Each trap of the recovery is set up deliberately."""

import fcntl
import os
import shutil
import signal
import time
import uuid

import pytest

from gate.test_gate_systemd import DB1, site
from harness import MYSQL, MYSQL_8_0, MYSQL_8_4, flavours, holds_for, wait_for, wait_until
from harness.backups import host_config
from harness.programs import built
from harness.relaxed import DURABLE, RELAXED, Relaxed, syncs

__all__ = ["site"]  # a fixture

pytestmark = pytest.mark.timeout(600)
on_mysql = flavours(full=MYSQL, soak=MYSQL_8_0)


def mark_of(server):
    return server.dir / "data/holdfast-gate.unsynced"


def was_recovered(server):
    return bool(list(server.dir.glob("binlog/unsynced-*")))


def stop_background_syncs(server):
    server.sql("SET GLOBAL innodb_flush_log_at_timeout = 2700")
    time.sleep(1.2)


def recover(topology, old):
    topology.power.restore(old)
    wait_until(lambda: was_recovered(old))
    assert topology.check() == 0 and not mark_of(old).exists()


def check_blocked(topology, old, reason):
    wait_until(lambda: reason in topology.record(old)["Refusal"], 90)
    assert old.process.wait(30) == 1 and mark_of(old).exists()
    assert not list(old.dir.glob("data/mysql/.holdfast/old-*"))


@on_mysql
def test_binlog_headers_claim_commits_that_innodb_lacks(world):
    """All of these commits have the server's own server_id, so a plain replica would skip them."""
    topology = Relaxed(world)
    old = topology.source
    old.pause()
    world.run("cp", "-r", "--sparse=always", old.dir / "data", old.dir / "earlier")
    old.resume()
    topology.work(ddl=False)
    old.sql("FLUSH BINARY LOGS")
    topology.wait_writes()
    topology.power.sync()
    topology.power.cut(old)
    shutil.rmtree(old.dir / "data")
    (old.dir / "earlier").rename(old.dir / "data")
    (old.dir / "binlog/mysql-bin.index").rename(old.dir / "binlog/mysql-bin.index_crash_safe")
    recover(topology, old)


@on_mysql
def test_transactions_whose_gtids_innodb_does_not_store_are_not_replayed_late(world):
    topology = Relaxed(world)
    old = topology.source
    old.sql("XA START 'a'; INSERT INTO hf_load.a VALUES (1); XA END 'a'; XA PREPARE 'a'")
    old.sql(
        "DROP TABLE IF EXISTS hf_load.t; CREATE TABLE hf_load.t (id INT); ANALYZE TABLE hf_load.t; DROP USER IF EXISTS u1;"
        f"SET gtid_next = '{uuid.uuid4()}:7'; DROP TABLE IF EXISTS hf_load.u;"  # the order is not that of the numbers
        f"SET gtid_next = '{uuid.uuid4()}:9'; CREATE TABLE hf_load.u (id INT); SET gtid_next = AUTOMATIC;"
        "SET @a = 0 /*!80300 , gtid_next = 'AUTOMATIC:tag' */; ANALYZE TABLE hf_load.t;"
        "CREATE USER u1; INSERT INTO hf_load.t VALUES (1)"
    )
    topology.power.sync()  # FLUSH ENGINE LOGS would store all GTIDs
    stop_background_syncs(old)
    old.sql("XA COMMIT 'a'; INSERT INTO hf_load.t VALUES (2)")
    topology.power.cut(old)
    recover(topology, old)
    assert old.sql("SELECT * FROM hf_load.t") == [(1,), (2,)]


@pytest.mark.parametrize("has_second_phase", [False, True])
@on_mysql
def test_an_xa_prepare_that_another_commit_overtook_is_replayed(world, has_second_phase):
    topology = Relaxed(world)
    old, other = topology.source, uuid.uuid4()
    old.sql(f"SET gtid_next = '{other}:1'; XA START 'a'; INSERT INTO hf_load.a VALUES (1); XA END 'a'; XA PREPARE 'a'")
    old.sql("XA COMMIT 'a'") if has_second_phase else old.locally("XA ROLLBACK 'a'")
    old.sql("INSERT INTO hf_load.a VALUES (2); FLUSH LOCAL ENGINE LOGS; FLUSH LOCAL ENGINE LOGS")
    old.locally(f"DELETE FROM mysql.gtid_executed WHERE source_uuid = '{other}'; FLUSH LOCAL ENGINE LOGS")
    topology.power.cut(old)
    if has_second_phase:
        topology.power.restore(old)
        check_blocked(topology, old, "only the second phase")
    else:
        wait_until(lambda: not (topology.heir.read_only and topology.third.read_only))
        (topology.third if topology.heir.read_only else topology.heir).sql("XA COMMIT 'a'")
        recover(topology, old)


@on_mysql
def test_schema_directories_follow_the_data_dictionary(world):
    topology = Relaxed(world)
    old, data = topology.source, topology.source.dir / "data"
    old.sql("CREATE DATABASE `hf-missing`; CREATE DATABASE `hf_ä`; FLUSH LOCAL ENGINE LOGS")
    topology.power.sync()
    topology.power.cut(old)
    (data / "hf@002dmissing").rmdir()
    for name in "hf_leftover", "exports", "lost+found":
        (data / name).mkdir()
    old.options.append(f"--secure-file-priv={data}/exports")
    recover(topology, old)
    assert (data / "exports").exists() and (data / "lost+found").exists()
    topology.source.sql("DROP DATABASE `hf-missing`; DROP DATABASE `hf_ä`; CREATE DATABASE hf_leftover")
    topology.check()


@flavours(default=MYSQL, soak=MYSQL_8_0)
def test_an_unacknowledged_commit_is_rolled_back_and_its_gtid_is_not_reused(world):
    topology = Relaxed(world)
    topology.set("probe=off")
    old, identity = topology.source, topology.source.value("SELECT @@server_uuid")
    lock = os.open(old.dir / "data" / "holdfast-gate.lock", os.O_RDONLY)
    fcntl.flock(lock, fcntl.LOCK_EX)  # or the guard restores the syncs if the next steps are slow
    topology.power.cut(*topology.cluster)
    world.background(old.sql, "INSERT INTO hf_load.a VALUES (1)")
    wait_until(old.waiting_commits)
    topology.power.sync()
    topology.power.signal_all(old, signal.SIGSTOP)
    os.close(lock)
    topology.power.cut(old)
    topology.power.restore(old)
    holds_for(lambda: not old.socket.exists(), 25)  # it never starts without a majority
    topology.power.restore(*topology.cluster)
    topology.check()
    assert not old.sql("SELECT * FROM hf_load.a") and old.value("SELECT @@server_uuid") != identity


@on_mysql
def test_without_a_candidate_the_recovered_server_is_the_source_again(world):
    topology = Relaxed(world)
    old, others = topology.source, [topology.heir, topology.third]
    stop_background_syncs(old)
    topology.work(ddl=False)
    old.sql("CREATE EVENT hf_load.e ON SCHEDULE EVERY 1 DAY DO DO 1")
    topology.power.cut(*topology.servers)
    topology.power.restore(old)
    world.ledger.wait_commits(10, 120)
    assert was_recovered(old) and syncs(old) == DURABLE
    topology.cluster.wait_variable("protected", "^yes")
    wait_for(lambda: old.value("SELECT STATUS FROM information_schema.EVENTS"), "ENABLED")
    topology.power.restore(*others)
    assert topology.check() == 0 and topology.source is old
    topology.wait_relaxed()
    topology.work()
    topology.power.cut(old)
    recover(topology, old)


@pytest.mark.background
@pytest.mark.parametrize("backups", [False, True])
@flavours(full=MYSQL_8_4)
def test_a_myisam_table_from_just_before_the_cut_prevents_the_recovery(world, backups):
    topology = Relaxed(world, backups=backups)
    old = topology.source
    table = "mysql.m" if backups else "hf_load.m"
    old.sql(
        f"CREATE TABLE {table} (id INT PRIMARY KEY) ENGINE=MyISAM; INSERT INTO {table} VALUES (1); FLUSH LOCAL ENGINE LOGS"
    )
    topology.power.cut(old)
    topology.power.restore(old)
    if backups:
        wait_until(lambda: was_recovered(old))
        assert topology.check() == 1
        return
    check_blocked(topology, old, "hf_load.m uses MyISAM")
    world.run(*old.gate_command("override"))
    old.start()
    assert not mark_of(old).exists() and topology.record(old)["Data"] == "suspect"
    holds_for(lambda: wait_until(lambda: [old.closed])[0], 5)  # the rejoin kills all sessions


@flavours(full=MYSQL_8_4)
def test_a_missing_commit_before_innodbs_last_prevents_the_recovery(world):
    """Commits out of order would leave such a gap."""
    topology = Relaxed(world)
    old, other = topology.source, uuid.uuid4()
    old.sql(
        f"SET gtid_next = '{other}:1'; INSERT INTO hf_load.a VALUES (1); SET gtid_next = AUTOMATIC; INSERT INTO hf_load.a VALUES (2);"
        "FLUSH LOCAL ENGINE LOGS; FLUSH LOCAL ENGINE LOGS"
    )
    old.locally(
        f"DELETE FROM hf_load.a WHERE id = 1; DELETE FROM mysql.gtid_executed WHERE source_uuid = '{other}'; FLUSH LOCAL ENGINE LOGS"
    )
    topology.power.cut(old)
    topology.power.restore(old)
    check_blocked(topology, old, f"InnoDB is missing transactions from before its last commit ({other}:1)")


@flavours(full=MYSQL_8_4)
def test_a_server_with_a_commit_that_the_cluster_lacks_is_not_rebuilt(world):
    topology = Relaxed(world, backups=True, barrier=False)
    old = topology.source
    old.guard().watcher.pause()  # without the cluster, it would soon make the server sync its commits again
    topology.power.cut(*topology.cluster)
    old.sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF; INSERT INTO hf_load.a VALUES (1); FLUSH LOCAL ENGINE LOGS")
    topology.power.cut(old)
    topology.power.restore(old, *topology.cluster)
    check_blocked(topology, old, "committed transactions that the cluster is missing")


@flavours(full=MYSQL)
def test_a_server_that_was_started_without_its_gate_is_neither_opened_nor_rebuilt(world):
    topology = Relaxed(world)
    topology.set("failover=off")
    old = topology.source
    topology.set("probe=off")
    topology.power.sync()  # so that the cluster can follow its binlog
    topology.power.cut(old)
    gate_file, old.gate_file = old.gate_file, None
    old.options += ["--read-only", f"--init-file={old.dir}/data/holdfast-gate.sql"]
    (old.dir / "data/holdfast-gate.sql").write_text("DO 0;\n")
    topology.power.restore(old)
    old.wait_up()
    holds_for(lambda: old.read_only, 8)
    topology.switch_off(old)
    old.gate_file = gate_file
    topology.set("failover=auto")
    topology.switch_on(old)
    check_blocked(topology, old, "without its gate")


@flavours(full=MYSQL)
def test_only_a_crash_of_the_machine_needs_a_recovery(world):
    topology = Relaxed(world)
    topology.set("failover=off")
    old = topology.source
    old.restarts_itself = False

    def kill_server_and_gate():
        old.process.kill_group()
        assert mark_of(old).exists()
        old.start()
        assert syncs(old) == DURABLE

    def shut_down_without_leaving():
        topology.rest()
        old.sql("SHUTDOWN")
        old.process.wait(60)

    def lose_the_majority():
        topology.power.cut(*topology.cluster)
        wait_until(lambda: not mark_of(old).exists())
        assert syncs(old) == DURABLE
        topology.power.restore(*topology.cluster)

    for end in kill_server_and_gate, old.kill, old.stop, shut_down_without_leaving, lose_the_majority:
        topology.wait_relaxed()
        stop_background_syncs(old)
        topology.work(ddl=False)
        end()
        topology.power.cut(old)
        assert not mark_of(old).exists()
        topology.power.restore(old)
        topology.work(ddl=False)
        topology.check_data(*topology.servers)
        assert not old.read_only and not was_recovered(old)


@flavours(full=MYSQL)
def test_an_installed_gate_reads_the_log_only_during_a_recovery_and_its_old_files_expire(world):
    topology = Relaxed(world)
    cluster, old = topology.cluster, topology.source
    cluster.holdfast("user", "drop", f"gate_{old.port}")
    world.run(
        *old.place.enter,
        built("holdfast"),
        "--dir",
        old.dir / "gate",
        "gate",
        "install",
        "--server-config",
        host_config(old),
        cluster.json("token", "create", "--for", "gate")["token"],
    )
    [old.gate_file] = old.dir.glob("gate/**/*.cnf")
    topology.set("failover=off")
    old.restart()
    topology.set("failover=auto")
    topology.wait_relaxed()
    stop_background_syncs(old)
    topology.work(ddl=False)
    topology.power.cut(old)
    recover(topology, old)
    assert (
        "role replica"
        in world.run(
            *old.place.enter,
            built("holdfast"),
            "--defaults-file",
            old.gate_file,
            "log",
            "find",
            "--since",
            "1h",
            check=False,
        ).err
    )
    first, *rest = sorted(old.dir.glob("binlog/unsynced-*"))
    os.utime(first, (0, 0))
    wait_for(lambda: sorted(old.dir.glob("binlog/unsynced-*")), rest, 90)


@on_mysql
def test_the_relay_log_of_an_interrupted_replay_is_not_applied_at_the_next_start(world):
    topology = Relaxed(world)
    old = topology.source
    stop_background_syncs(old)
    topology.work(ddl=False)
    topology.power.cut(old)
    topology.wait_failover()  # these commits of another server would not be skipped
    topology.power.restore(old)
    wait_until(lambda: was_recovered(old))
    for node in topology.cluster:
        node.pause()
    old.wait_up()
    with old.connect() as session:
        session.sql("LOCK TABLES hf_load.commits READ")
        for node in topology.cluster:
            node.resume()
        wait_until(
            lambda: old.value("SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE STATE LIKE '%metadata lock'")
        )
        time.sleep(1)
        topology.power.sync()
        topology.power.cut(old)
    recover(topology, old)


@flavours(full=MYSQL_8_4)
def test_a_replay_that_times_out_on_a_lock_is_retried(world):
    """The rollback of a large transaction holds its locks long after the server has started."""
    topology = Relaxed(world, options=["--innodb-lock-wait-timeout=1", "--replica-transaction-retries=1"])
    old = topology.source
    topology.work(ddl=False)
    topology.power.cut(old)
    topology.wait_failover()
    topology.power.restore(old)
    wait_until(lambda: was_recovered(old))
    for node in topology.cluster:
        node.pause()
    old.wait_up()
    with old.connect() as session:
        session.sql("BEGIN; SELECT * FROM hf_load.counters FOR SHARE")
        for node in topology.cluster:
            node.resume()
        wait_until(lambda: "waiting for a lock" in topology.record(old)["Durability_note"])
    assert topology.check() == 0


@flavours(full=MYSQL)
def test_a_server_is_left_alone_after_a_loss_window(world):
    topology = Relaxed(world)
    old = topology.source
    lock = os.open(old.dir / "data" / "holdfast-gate.lock", os.O_RDONLY)
    fcntl.flock(lock, fcntl.LOCK_EX)  # the guard cannot restore the syncs
    old.sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF; INSERT INTO hf_load.a VALUES (1)")
    topology.cluster.wait_variable("source_rewindable", "^no$")
    topology.power.signal_all(old, signal.SIGSTOP)
    os.close(lock)
    topology.power.cut(old)
    topology.power.restore(old)
    wait_until(lambda: "may have commits" in topology.record(old)["Durability_note"])
    topology.promote(topology.heir, "--accept-data-loss", "a test")
    check_blocked(topology, old, "may have commits that the cluster is missing")
    assert not was_recovered(old)


@pytest.mark.timeout(1200)
@flavours(full=MYSQL_8_4)
def test_under_systemd(world, site):
    """The machine is a container, so the test changes the boot in the mark instead of cutting the power."""
    machine = site.machine
    mark = machine.path("/var/lib/db/data/holdfast-gate.unsynced")
    world.ledger.prepare(site)
    site.add_user("ops", "ALL ON *.*")
    wait_until(lambda: site.ops("protect", DB1))
    site.ops("repair", "--account", "create")
    machine.run("holdfast", "gate", "install", site.gate_token())
    site.ops("manage", site.add_replica("db2").address, "--auto", "--yes")
    wait_until(lambda: site.holdfast("setting", "set", "durability=cluster"))

    def crash():
        machine.run("kill", "-9", machine.property("mysqld", "MainPID"))

    def crash_the_machine():
        mark.write_text(mark.read_text().replace("-", "+", 1))
        crash()

    for end in lambda: machine.run("systemctl", "restart", "mysqld"), crash_the_machine, crash:
        wait_for(lambda: syncs(site), RELAXED)
        assert "durability=server" in machine.run("holdfast", "gate", "uninstall", check=False).err
        site.write()
        identity = site.value("SELECT @@server_uuid")
        end()
        site.wait_replica()
        assert syncs(site) == DURABLE and not mark.exists()
        assert end is crash or (site.value("SELECT @@server_uuid") != identity) == (end is crash_the_machine)
        site.make_source()
