"""The administrator of a MySQL candidate cannot grow the source's GTID set, at once or over many rounds."""

import uuid

import pytest

from harness import MYSQL, flavours, holds_for, wait_for, wait_until
from replica.test_errant import commit_locally


@pytest.fixture(autouse=True)
def checks(topology):
    with topology.world.allow_checks():
        yield


def invent(server, *gtids):
    commit_locally(
        server, "".join(f"SET GTID_NEXT = '{gtid}'; BEGIN; COMMIT; " for gtid in gtids) + "SET GTID_NEXT = AUTOMATIC"
    )


def has(server, gtids):
    return server.value(f"SELECT GTID_SUBSET('{gtids}', @@gtid_executed)")


def check_not_filled(topology, server, gtid):
    """Afterwards the operator accepts the transactions, so that the next attack begins anew."""
    wait_until(lambda: has(topology.source, gtid) or "harmless_errant" in topology.conditions(server))
    holds_for(lambda: not has(topology.source, gtid), 6)
    topology.ops("fill", server)
    assert has(topology.source, gtid)
    wait_until(lambda: "harmless_errant" not in topology.conditions(server))


@flavours(full=MYSQL)
def test_invented_uuids_do_not_reach_the_source_but_maintenance_does(topology):
    source, heir, third = topology.servers
    invented = [f"{n:08x}-0000-0000-0000-000000000000:1" for n in range(1, 501)]
    invent(third, *invented)
    wait_until(lambda: has(source, invented[0]) or "harmless_errant" in topology.conditions(third))
    commit_locally(heir, "FLUSH TABLES")
    wait_until(lambda: has(source, f"{heir.value('SELECT @@server_uuid')}:1"))
    assert "-0000-0000-0000-" not in source.value("SELECT @@gtid_executed")
    assert topology.conditions(third) == ["harmless_errant"]  # which only warns


@flavours(full=MYSQL)
def test_a_candidate_can_only_continue_one_interval_of_its_own(topology):
    source, heir, third = topology.servers
    own = third.value("SELECT @@server_uuid")
    for user, host in source.sql("SELECT User, Host FROM mysql.user WHERE User IN ('ops', 'holdfast')"):
        source.sql(f"GRANT TRANSACTION_GTID_TAG ON *.* TO '{user}'@'{host}'")
    commit_locally(third, "FLUSH PRIVILEGES; " * 2500)  # more than one round takes
    wait_until(lambda: has(source, f"{own}:1-2500"), 120)
    for gtid in (f"{own}:3000", f"{own}:tag:1", f"{heir.value('SELECT @@server_uuid')}:1"):
        invent(third, gtid)
        check_not_filled(topology, third, gtid)


@flavours(full=MYSQL)
def test_a_new_server_uuid_is_not_filled_in_once_the_set_is_large(topology):
    source, heir, third = topology.servers
    known = heir.value("SELECT @@server_uuid")
    commit_locally(heir, "FLUSH TABLES")
    wait_until(lambda: has(source, f"{known}:1"))
    invent(source, *(f"{uuid.uuid4()}:1" for _ in range(98)))  # as many earlier identities would have left them
    third.catch_up(source)

    new = third.value("SELECT @@server_uuid")
    commit_locally(third, "FLUSH TABLES")
    check_not_filled(topology, third, f"{new}:1")
    for server, name in ((heir, known), (third, new)):  # this adds no interval
        commit_locally(server, "FLUSH TABLES")
        wait_for(lambda: has(source, f"{name}:2"), 1)
