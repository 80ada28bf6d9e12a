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
