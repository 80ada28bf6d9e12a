"""Servers whose GTIDs differ from what their binlogs show: after a restore, an import, or RESET MASTER."""

import re
import shutil

import pytest

from harness import (
    BOTH,
    MARIADB,
    MARIADB_11,
    MYSQL,
    MYSQL_8_0,
    PASSWORD,
    Topology,
    flavours,
    holds_for,
    wait_for,
    wait_until,
)
from harness.unattended import Unattended

ACCOUNTS = "CREATE DATABASE bank; CREATE TABLE bank.accounts (id INT PRIMARY KEY, balance INT)"


# ---- MariaDB


@flavours(full=MARIADB, soak=MARIADB_11)
def test_an_old_source_does_not_get_the_transactions_of_an_imported_binlog_again(world, topology):
    old = topology.source
    old.sql(f"{ACCOUNTS}; INSERT INTO bank.accounts VALUES (1, 100)")
    old.sql("SET gtid_domain_id = 7, server_id = 99; UPDATE bank.accounts SET balance = 110")
    old.sql("UPDATE bank.accounts SET balance = 5000")
    topology.switch(topology.heir)
    topology.source.sql("INSERT INTO bank.accounts VALUES (2, 0)")
    wait_for(lambda: old.value("SELECT COUNT(*) FROM bank.accounts"), 2)
    assert old.value("SELECT MAX(balance) FROM bank.accounts") == 5000


def reset_a_candidate(world, gates=False):
    topology = Topology(world, gates=gates, config="gtid_strict_mode = ON").prepare()
    topology.source.sql(ACCOUNTS)
    topology.heir.catch_up(topology.source)
    topology.heir.sql("RESET MASTER")
    return topology, topology.heir


def detach_by_hand(topology, new):
    topology.source.kill()
    topology.cluster.holdfast("source", "stop", "--yes")
    new.sql("STOP REPLICA; RESET REPLICA ALL; SET GLOBAL read_only = OFF")


@flavours(full=MARIADB, soak=MARIADB_11)
@pytest.mark.parametrize("way", ["switchover", "protect"])
def test_a_new_source_continues_the_sequence_numbers_after_reset_master(world, way):
    topology, new = reset_a_candidate(world, gates=way == "switchover")
    replica = topology.third
    if way == "switchover":
        with new.connect() as dump, new.connect() as backup:
            dump.sql("BEGIN; SELECT * FROM mysql.gtid_slave_pos")
            backup.sql("BACKUP STAGE START; BACKUP STAGE BLOCK_DDL")
            topology.switch(new)
    else:
        detach_by_hand(topology, new)
        topology.ops("protect", new, "--yes")
    new.sql("INSERT INTO bank.accounts VALUES (1, 100)")
    wait_for(replica.content, new.content(), 20)


@flavours(full=MARIADB, soak=MARIADB_11)
def test_a_commit_that_no_replica_would_get_is_not_acknowledged(world):
    topology, new = reset_a_candidate(world)
    detach_by_hand(topology, new)
    new.enable_semi_sync()
    topology.cluster.holdfast("source", "set", f"port={new.port}")
    topology.cluster.holdfast("source", "start")
    topology.cluster.wait_protected()
    commit = world.background(new.sql, "INSERT INTO bank.accounts VALUES (1, 100)")
    holds_for(lambda: not commit.done(), 2)
    topology.cluster.wait_variable("source_phase", "not following")
    new.kill()


@flavours(full=MARIADB, soak=MARIADB_11)
def test_a_copy_of_a_source_does_not_get_a_domain_again_that_this_source_never_logged(world, topology):
    old, new, copy = topology.servers
    old.sql(f"{ACCOUNTS}; INSERT INTO bank.accounts VALUES (1, 100)")
    old.sql("SET gtid_domain_id = 7; UPDATE bank.accounts SET balance = 110")
    old.sql("UPDATE bank.accounts SET balance = 5000")
    new.catch_up(old)
    new.sql("RESET MASTER")  # as if it was built from a dump
    old.sql("SET GLOBAL read_only = ON")
    topology.ops("release", "--yes")
    topology.cluster.holdfast("source", "stop", "--yes")
    new.sql("STOP REPLICA; RESET REPLICA ALL; SET GLOBAL read_only = OFF")  # a switchover would log the domain
    topology.ops("protect", new, "--yes")
    topology.ops("rejoin", old)
    topology.update_roles()
    new.sql("INSERT INTO bank.accounts VALUES (2, 0)")
    topology.cluster.holdfast(
        "replica", "add", copy.address, "--replace", "--from", new.address, "--yes", "--db-user", "ops"
    )
    topology.check_all_equal()

    of_a_dump = new.value("SELECT @@gtid_binlog_pos")
    topology.ops("manage", "--manual")
    topology.switch(old)  # its files do show the domain
    copy.sql(f"STOP REPLICA; RESET MASTER; SET GLOBAL gtid_slave_pos = '{of_a_dump}'; START REPLICA")
    wait_until(lambda: "add that GTID" in copy.replica_status()["Last_IO_Error"], 20)


@flavours(full=MARIADB, soak=MARIADB_11)
def test_a_disk_snapshot_of_a_promoted_source_does_not_apply_its_commits_again(world, topology):
    topology.switch(topology.heir)
    source, copy = topology.source, topology.heir
    source.sql("CREATE DATABASE bank; CREATE TABLE bank.payments (amount INT); INSERT INTO bank.payments VALUES (9)")
    copy.stop()
    source.pause()
    copy.copy_data_from(source)
    source.resume()
    copy.start()
    copy.sql(re.search("SET GLOBAL .*", topology.refused("position_unknown", "rejoin", copy).err)[0])
    topology.ops("rejoin", copy)
    source.sql("INSERT INTO bank.payments VALUES (10)")
    topology.check_all_equal()


@flavours(full=MARIADB, soak=MARIADB_11)
def test_an_old_source_ignores_its_position_from_another_history(world):
    class Migrated(Topology):
        def add_accounts(self):
            self.source.sql("SET GLOBAL gtid_slave_pos = '0-99-5000'; RESET MASTER")
            super().add_accounts()

    topology = Migrated(world, gates=True).prepare()
    topology.switch(topology.heir)
    topology.source.sql(ACCOUNTS)
    topology.check_all_equal()


@flavours(full=MARIADB, soak=MARIADB_11)
def test_a_former_source_that_was_restored_beside_its_binlog_skips_no_commit(world, topology):
    old, new, _ = topology.servers
    old.sql(ACCOUNTS)
    topology.switch(new)
    of_the_backup = new.gtids()
    new.sql("INSERT INTO bank.accounts VALUES (1, 100)")
    old.catch_up(new)
    old.sql(f"STOP REPLICA; RESET REPLICA ALL; SET GLOBAL gtid_slave_pos = '{of_the_backup}'")
    old.locally("DELETE FROM bank.accounts")
    topology.refused("position_unknown: RESET MASTER", "rejoin", old)
    old.sql("RESET MASTER")
    topology.ops("rejoin", old)
    topology.check_all_equal()


# ---- MySQL


@flavours(full=MYSQL, soak=MYSQL_8_0)
def test_a_source_that_was_restored_without_its_binlog_is_replaced_like_any_other(world):
    def ops(*words):
        cluster.holdfast("source", *words, "--db-user", "ops", "--yes")

    cluster = world.cluster()
    source, complete, older = (world.server(f"db{n}", wait=False, gate=cluster) for n in (1, 2, 3))
    for server in world.servers:
        server.wait_up()
    source.add_admin()
    source.add_user("repl")
    for replica, change in ((older, ACCOUNTS), (complete, "INSERT INTO bank.accounts VALUES (1, 100)")):
        source.sql(change)
        replica.replicate_from(source, tls=False)
        replica.catch_up(source)
        replica.sql("STOP REPLICA")
    source.stop()
    for file in (source.dir / "binlog").iterdir():
        file.unlink()
    source.start()
    ops("protect", source.address)
    wait_for(lambda: cluster.any().gtids(source), source.gtids(), 10)

    cluster.add_user("repl")
    older.replicate_from(cluster.any())
    wait_until(lambda: "purged" in older.replica_status()["Last_IO_Error"])
    cluster.holdfast("replica", "rejoin", complete.address, "--db-user", "ops", "--yes")
    ops("manage", "--manual", complete.address)
    for row, new, old in ((2, complete, source), (3, source, complete)):
        cluster.holdfast("switchover", new.address, "--db-user", "ops", "--yes")
        new.sql(f"INSERT INTO bank.accounts VALUES ({row}, 0)")
        wait_for(old.content, new.content())


@pytest.mark.background
@flavours(full=MYSQL)
def test_the_gtids_of_an_imported_dump_stop_no_source_and_show_who_lacks_the_dump(world):
    def load_dump(server):
        server.locally(f"{ACCOUNTS}; SET GLOBAL gtid_purged = '+aaaaaaaa-1111-1111-1111-111111111111:1-50'")

    topology = Topology(world, gates=True).prepare()
    source, heir, third = topology.servers
    load_dump(source)
    source.restart()
    wait_until(lambda: not source.read_only, 30)
    wait_until(lambda: "imported" in topology.conditions(heir))
    topology.refused("imported", "switchover", heir, "--yes")
    topology.refused("missing_imported", "rejoin", heir)

    load_dump(heir)
    load_dump(third)
    topology.ops("rejoin", heir)
    topology.switch(heir)
    heir.sql("INSERT INTO bank.accounts VALUES (1, 100)")
    topology.check_all_equal()


@flavours(full=MYSQL)
def test_a_failover_after_an_import_needs_its_gtids_and_takes_no_waiver(world, protected):
    old, new, _ = protected.servers
    add_gtids = "SET GLOBAL gtid_purged = '+aaaaaaaa-1111-1111-1111-111111111111:1-50'"
    old.sql(add_gtids)
    protected.cluster.wait_variable("gtid_imported", ":1-50$")
    new.sql("STOP REPLICA")
    old.sql("CREATE DATABASE missed")
    old.kill()
    protected.cluster.wait_variable("source_phase", "off|wait|connecting|preparing")
    protected.refused("imported", "failover", new)
    assert protected.ops("failover", new, "--waive", "imported", check=False).status == 2
    new.sql(f"{add_gtids}; START REPLICA")  # the remedy
    protected.promote(new)
    assert new.sql("SHOW DATABASES LIKE 'missed'")


@flavours(full=MARIADB, soak=BOTH)
def test_a_source_that_is_promoted_by_hand_must_drop_its_old_channel(world, protected):
    old, new, _ = protected.servers
    new.catch_up(old)
    old.kill()
    protected.cluster.holdfast("source", "stop", "--yes")
    new.sql("STOP REPLICA; SET GLOBAL read_only = OFF")
    protected.refused("fact_not_confirmed: takes-writes", "protect", new, "--yes")
    protected.refused("is_replica", "protect", new, "--assume=takes-writes")
    new.sql("RESET REPLICA ALL")
    protected.ops("protect", new, "--yes")


# ---- a cluster that follows another one


@flavours(full=BOTH)
def test_a_second_cluster_learns_the_gtids_that_no_file_of_a_source_shows(world, topology):
    upper, lower = topology.cluster, world.cluster(1, first_id=7)
    first, second, third = topology.servers
    upper.add_user("follower")
    lower.holdfast("source", "set", f"host={upper.any().address}", "user=follower", "password=-", input=PASSWORD)
    lower.holdfast("source", "start")
    lower.add_user("repl")
    replica = world.replica(lower.any())
    first.sql(ACCOUNTS)
    for server in (second, replica):
        server.catch_up(first)
    if first.is_mariadb:
        second.sql("RESET MASTER")  # as if it was built from a dump
    else:
        for server in (*topology.servers, replica):
            server.locally("SET GLOBAL gtid_purged = '+aaaaaaaa-1111-1111-1111-111111111111:1-50'")
        upper.wait_variable("gtid_imported", ":1-50$")
    for row, source in enumerate((second, third)):
        topology.switch(source)
        source.sql(f"INSERT INTO bank.accounts VALUES ({row}, 100)")
        wait_for(replica.content, source.content(), 20)


# ---- an old source that is restored beside its binlog files


def copy_a_replica_and_commit(topology):
    """Returns the copy. It lacks one row; the first 100 rows, which a rejoin always compares, are complete."""
    source, _, replica = topology.servers
    backup = topology.world.dir / "backup"
    source.sql(f"{ACCOUNTS}; INSERT INTO bank.accounts VALUES " + ",".join(f"({n}, 0)" for n in range(200)))
    replica.catch_up(source)
    replica.stop()
    topology.world.run("cp", "-r", "--sparse=always", replica.dir / "data", backup)
    (backup / "auto.cnf").unlink(missing_ok=True)
    replica.start()
    replica.sql("START REPLICA")
    source.sql("INSERT INTO bank.accounts VALUES (200, 0)")
    return backup


def check_restored_server_is_compared(topology, old, backup, reset):
    shutil.rmtree(old.dir / "data")
    backup.rename(old.dir / "data")
    old.start()
    old.sql(f"STOP REPLICA; {reset}")
    for _ in range(2):  # the first try changes the position
        topology.refused("data_differs: accounts", "rejoin", old)
    old.locally("INSERT INTO bank.accounts VALUES (200, 0)")
    topology.ops("rejoin", old)
    topology.ops("set", "--candidate", old)


@flavours(full=MARIADB, soak=MARIADB_11)
@pytest.mark.parametrize("reset", ["RESET REPLICA", "RESET REPLICA ALL"], ids=["channel", "no_channel"])
def test_the_position_of_a_restored_old_source_has_it_compared_in_full(world, reset):
    topology = Topology(world).prepare()
    old, backup = topology.source, copy_a_replica_and_commit(topology)
    old.kill()
    topology.promote(topology.heir)
    check_restored_server_is_compared(topology, old, backup, reset)


@flavours(full=MYSQL, soak=MARIADB)
def test_the_gate_of_a_restored_old_source_has_it_compared_in_full(world):
    topology = Unattended(world)
    old, backup = topology.source, copy_a_replica_and_commit(topology)
    topology.wait_whole()
    topology.switch_off(old)
    wait_for(lambda: topology.change()["step"], "done", 60)
    topology.update_roles()
    check_restored_server_is_compared(topology, old, backup, "RESET REPLICA")
