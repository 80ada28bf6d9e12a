"""Servers whose GTIDs differ from what their binlogs show: after a restore, an import, or RESET MASTER."""
import pytest

from harness import MARIADB, MARIADB_11, MYSQL, OLDER, Topology, flavours, holds_for, wait_for, wait_until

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


def reset_a_candidate(world):
    topology = Topology(world, config="gtid_strict_mode = ON")
    topology.source.sql(ACCOUNTS)
    topology.heir.catch_up(topology.source)
    topology.heir.sql("RESET MASTER")
    return topology, topology.heir


def detach_by_hand(topology, new):
    topology.source.kill()
    topology.cluster.holdfast("source", "stop", "--yes")
    new.sql("STOP REPLICA; RESET REPLICA ALL; SET GLOBAL read_only = OFF")


@flavours(full=MARIADB, soak=MARIADB_11)
@pytest.mark.parametrize("way", ["switch", "protect"])
def test_a_new_source_continues_the_sequence_numbers_after_reset_master(world, way):
    topology, new = reset_a_candidate(world)
    replica = topology.third
    if way == "switch":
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
