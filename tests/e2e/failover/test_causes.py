"""The three kinds of stall in docs/modes.md#how-long-writes-can-be-down, and a source that comes back in time.

test_availability.py has the other two causes, and combinations of faults.
"""

import contextlib
import random
import socket
import threading
import time

import pytest

from harness import (
    BOTH,
    MARIADB,
    MYSQL,
    SickDisk,
    Unattended,
    Volumes,
    flavours,
    holds_for,
    limit,
    now,
    rounds,
    wait_until,
)
from harness.pages import printed_line
from harness.probe import wait_barrier, wait_proofs
from harness.volumes import keep_writing, wait_volume

from .test_availability import check_nothing_is_lost, check_writes_resume, networked, under_load

pytestmark = pytest.mark.background


def with_volumes(world, separate=(), **options):
    Volumes(world, separate)
    return under_load(Unattended(world, **options))


def check_source_is_replaced(topology, old, began):
    __tracebackhide__ = True
    wait_until(topology.change_number, limit(30) + 10)
    check_writes_resume(topology, began)
    assert topology.cluster.json("status")["writes"]["cause"] not in (
        "large_transaction",
        "unexplained",
        "cluster",
        "disk",
    )
    assert topology.ledger.commits()[-1].target is not old
    assert now() - began < limit(30) + 5, "a slow source lets a commit through now and then"


# ---- volumes


@flavours(full=BOTH)
def test_a_source_with_slow_syncs_is_replaced_but_not_its_successor(world):
    topology = with_volumes(world)
    old, began = topology.source, now()
    old.volumes.slow(4)
    check_source_is_replaced(topology, old, began)
    print(f"replaced after {now() - began:.1f} s")
    old.volumes.heal()
    topology.wait_whole()

    topology.set("failover_stall=5")
    topology.source.volumes.slow(4)
    topology.cluster.wait_variable("failover", "not possible", limit(30))
    holds_for(lambda: topology.change_number() == 1, 15)
    topology.source.volumes.heal()
    check_nothing_is_lost(topology)


@flavours(full=MARIADB, soak=BOTH)
def test_a_slow_source_waits_for_a_candidate_with_healthy_volumes(world):
    topology = with_volumes(world)
    topology.set("failover_stall=5")
    for server in topology.heir, topology.third, topology.source:
        server.volumes.slow(3)
        wait_volume(topology.cluster, server, "slow")
    holds_for(lambda: not topology.change_number(), 15)
    healthy = topology.third
    healthy.volumes.heal()
    wait_until(lambda: not healthy.read_only, limit(60))
    for server in topology.servers:
        server.volumes.heal()
    check_nothing_is_lost(topology)


@pytest.mark.parametrize("fault", ["fill", "fail"])
@flavours(full=BOTH)
def test_a_source_whose_volume_is_full_or_fails_is_replaced(world, fault):
    topology = with_volumes(world)
    old, began = topology.source, now()
    old.restarts_itself = False
    getattr(old.volumes, fault)()
    check_source_is_replaced(topology, old, began)
    topology.ledger.check(topology.ledger.commits()[-1].target)


@flavours(full=BOTH)
def test_a_source_whose_redo_volume_hangs_is_replaced(world):
    topology = with_volumes(world, separate=["redo"])
    old, began = topology.source, now()
    with old.volumes.freeze("redo"):
        check_source_is_replaced(topology, old, began)
    check_nothing_is_lost(topology)


@pytest.mark.parametrize("fault", ["full", "hung"])
@flavours(full=BOTH)
def test_a_source_whose_data_volume_takes_only_probes_is_replaced(world, fault):
    Volumes(world, separate=["data", "redo"])
    topology = Unattended(world)
    wait_proofs(topology.cluster)
    old, began = topology.source, now()
    with old.volumes.freeze("data") if fault == "hung" else contextlib.nullcontext(old.volumes.fill("data")):
        # InnoDB sometimes aborts on a full volume. The failover then comes before any report of an outage.
        wait_until(
            lambda: topology.cluster.json("status")["writes"]["state"] == "down" or not old.process.running, limit(10)
        )
        wait_until(lambda: not (topology.heir.read_only and topology.third.read_only), limit(30))
    print(f"replaced after {now() - began:.1f} s")
    assert now() - began < limit(30)


# ---- the path, and the server itself


def refuse_the_nodes(server):
    accounts = server.sql("SELECT user, host FROM mysql.user WHERE user LIKE 'holdfast_repl%'")
    server.sql(
        "SET sql_log_bin = 0;" + ";".join(f"ALTER USER '{user}'@'{host}' ACCOUNT LOCK" for user, host in accounts)
    )
    server.kill_sessions("USER LIKE 'holdfast_repl%'")


@flavours(full=BOTH)
def test_a_source_that_refuses_the_login_of_the_nodes_is_replaced(world):
    """Another program writes to the binlog's volume meanwhile, which is no large commit."""
    topology, done = with_volumes(world), threading.Event()
    wait_barrier(topology.cluster)
    old, began = topology.source, now()
    world.cleanup.callback(done.set)
    world.background(keep_writing, old.dir / "dump", done)
    refuse_the_nodes(old)
    check_source_is_replaced(topology, old, began)
    topology.ledger.check(topology.ledger.commits()[-1].target)


@pytest.mark.parametrize("leader", ["stays", "changes"])
@flavours(full=BOTH)
def test_a_source_whose_commits_hang_on_a_healthy_volume_is_replaced(world, leader):
    """The probe of the first leader keeps its row locked, so that of the second one gets a lock timeout."""
    topology = Unattended(world)
    old = topology.source
    topology.set("failover=off")
    topology.switch_off(old)
    syncs = SickDisk(world, old)
    topology.switch_on(old)
    old.wait_up()
    topology.set("failover=auto")
    topology.wait_whole()
    under_load(topology)
    began = now()
    syncs.hang()
    if leader == "changes":
        time.sleep(6)
        topology.cluster.holdfast("member", "lead")
    check_source_is_replaced(topology, old, began)
    syncs.heal()
    check_nothing_is_lost(topology)


@flavours(full=MYSQL)
def test_clients_that_retry_do_not_keep_a_source_without_a_guard(world):
    """MySQL continues to log their transactions, so bytes keep arriving."""
    topology = under_load(Unattended(world))
    wait_barrier(topology.cluster)
    old, began = topology.source, now()
    old.keep_guard_down()
    while now() < began + limit(30) and not topology.change_number():
        rows = ", ".join(f"({next(world.ledger.ids)}, 0, REPEAT('x', 2000))" for _ in range(20))
        world.background(old.sql, f"INSERT INTO hf_load.commits VALUES {rows}")
        time.sleep(0.5)
    old.process.resume()
    assert topology.change_number()


@flavours(full=MARIADB)
def test_a_probe_ends_the_allowance_for_each_large_transaction_before_it(world):
    topology = under_load(Unattended(world))
    wait_barrier(topology.cluster)
    old = topology.source
    old.sql("CREATE TABLE hf_load.large (id INT AUTO_INCREMENT PRIMARY KEY, filler LONGBLOB)")
    for megabytes in [12] + [1.1] * 25:
        old.sql(f"INSERT INTO hf_load.large (filler) VALUES (REPEAT('x', {int(megabytes * 2**20)}))")
        time.sleep(0.3)
    refuse_the_nodes(old)
    wait_until(topology.change_number, limit(45))


@flavours(full=MARIADB)
def test_a_large_transaction_does_not_excuse_commits_that_wait_at_the_barrier(world):
    topology = under_load(Unattended(world))
    wait_barrier(topology.cluster)
    old = topology.source
    old.sql("CREATE TABLE hf_load.large (filler LONGBLOB)")
    wait_proofs(topology.cluster)
    old.sql(f"INSERT INTO hf_load.large VALUES (REPEAT('x', {12 << 20}))")
    began = now()
    old.keep_guard_down()
    check_source_is_replaced(topology, old, began)
    old.process.resume()


# ---- no cause


@flavours(full=MARIADB)
def test_a_stalled_reader_of_the_binlog_causes_no_failover(world):
    topology = Unattended(world, settings=["failover_stall=5"])
    source = topology.source
    source.sql(
        "SET binlog_format = STATEMENT;" + f"DELETE FROM hf_load.commits WHERE filler = '{'x' * 100_000}';" * 100
    )
    under_load(topology)
    with source.connect() as reader:
        query = f"\x03/* as a GUI sends it */ SHOW BINLOG EVENTS IN '{source.position()[0]}'".encode()
        reader.connection._sock.sendall(len(query).to_bytes(4, "little") + query)
        wait_until(lambda: topology.cluster.json("status")["writes"]["state"] == "down")
        holds_for(lambda: not topology.change_number(), 15)
        reader.connection._sock.shutdown(socket.SHUT_RDWR)
    topology.wait_writes()


@flavours(full=MARIADB)
def test_a_longer_failover_after_outlasts_the_pause_of_a_machine(world):
    topology = under_load(Unattended(world))
    topology.cluster.holdfast(*printed_line("managed-mode.md", "holdfast setting set failover_after").split()[1:])
    topology.source.pause()
    time.sleep(6)
    topology.source.resume()
    topology.wait_writes()
    assert not topology.change_number()


@pytest.mark.timeout(1800)
@flavours(full=MARIADB, soak=BOTH)
def test_a_cut_between_all_nodes_and_all_servers_causes_no_failover(world):
    topology, network = networked(world)
    for _ in rounds(4):
        network.add_rules(
            *(
                f"from {one.host} to {other.host} blackhole"
                for node in topology.cluster
                for server in topology.servers
                for one, other in [(node, server), (server, node)]
            )
        )
        time.sleep(random.uniform(5, 11))
        network.heal()
        topology.wait_writes()
        topology.wait_failover_ready()
        assert not topology.change_number()
    check_nothing_is_lost(topology)
