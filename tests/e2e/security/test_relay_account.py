"""The relay gives a reader's password to a replica. That password is useless from the replica's host."""

import re

import pytest

from consumers.inventory import READER
from consumers.test_relay import Site, login
from harness import BOTH, MARIADB, MYSQL, PASSWORD, SqlError, flavours, wait_for, wait_until
from harness.sql import Session

REPLICA_HOST = "127.0.0.99"
DENIED = (1045, 1130, 1524)  # MySQL pretends that some unknown accounts have a plugin that is not loaded


def check_refused(at, user):
    with pytest.raises(SqlError) as caught:
        Session(host=at.host, port=at.port, user=user, password=PASSWORD, bind_address=REPLICA_HOST)
    assert caught.value.args[0] in DENIED


def count_customers(node, user):
    """Each call logs in again, because a session keeps the options that its node knew at the login."""
    with login(node, user) as session:
        return session.value("SELECT COUNT(*) FROM inventory.customers")


@flavours(full=BOTH)
def test_the_account_of_the_guide_admits_no_database_host(world):
    site = Site(world)
    for at in (*site.topology.servers, *site.cluster):
        check_refused(at, "debezium")
    assert "REPLICATION SLAVE" not in str(site.source.sql(f"SHOW GRANTS FOR {READER}"))
    if not site.source.is_mariadb:
        with (
            Session(host=site.source.host, port=site.source.port, user="debezium", password=PASSWORD) as session,
            pytest.raises(SqlError),
        ):
            session.sql("RESET BINARY LOGS AND GTIDS" if world.flavour >= "mysql-8.4" else "RESET MASTER")


@flavours(default=MYSQL, full=MARIADB)
def test_an_account_that_is_valid_from_anywhere_is_refused_until_the_printed_statements_have_run(world):
    site = Site(world)
    site.source.add_user("wide", "SELECT ON inventory.*")
    site.cluster.holdfast("setting", "set", "account_hosts=127.0.0.7,127.0.0.1")
    add = ["user", "add", "wide@127.0.0.1", "--relay"]
    site.cluster.refused("account_unrestricted", *add, input=PASSWORD)
    assert "wide" not in [user["user"] for user in site.cluster.json("user", "list")]
    for statement in re.findall(r"(?m)^\W+([A-Z]+ .*;)$", site.cluster.holdfast(*add, input=PASSWORD, check=False).err):
        site.source.sql(statement.replace("PASSWORD", PASSWORD))
    site.cluster.holdfast(*add, input=PASSWORD)
    check_refused(site.source, "wide")
    wait_for(lambda: count_customers(site.node, "wide"), 100)


@flavours(full=BOTH)
def test_a_twin_of_the_restricted_account_is_refused_too(world):
    site = Site(world)
    for account in "twin", "twin@'127.0.0.1'":
        site.source.add_user(account, "SELECT ON inventory.*")
    add = ["user", "add", "twin@127.0.0.1", "--relay"]
    site.cluster.refused("account_unrestricted", *add, input=PASSWORD)
    site.source.sql(re.search(r"DROP USER .*;", site.cluster.holdfast(*add, input=PASSWORD, check=False).err)[0])
    site.cluster.holdfast(*add, input=PASSWORD)
    check_refused(site.source, "twin")


@flavours(full=BOTH)
def test_an_existing_account_only_gets_a_warning(world):
    site = Site(world)
    site.source.add_user("old", "SELECT ON inventory.*")
    site.cluster.add_user("old")
    assert "RENAME USER" in site.cluster.holdfast("user", "set", "old", "--relay", input=PASSWORD).err
    wait_for(lambda: count_customers(site.node, "old"), 100)
    with world.allow_checks():
        wait_until(lambda: "relay_account" in site.topology.conditions(site.source))
        site.source.sql("RENAME USER old TO old@'127.0.0.1'")
        wait_until(lambda: "relay_account" not in site.topology.conditions(site.source))
