"""The harness notices what it has to notice. Otherwise the other tests could not fail."""

import os
import signal
import ssl

import pytest

from harness import BOTH, MARIADB, MYSQL, PASSWORD, SickDisk, SqlError, flavours, holds_for, now, wait_for, wait_until
from harness.binlog import check_copy
from harness.programs import need_toolchain
from harness.sql import Session


def error_of(session, statement):
    with pytest.raises(SqlError) as caught:
        session.sql(statement)
    return caught.value.args[0]


def test_a_session_has_tls_only_if_the_test_asks_for_it(world):
    node = world.cluster(1)[1]
    node.sql(f"CREATE USER reader IDENTIFIED BY '{PASSWORD}'")
    for tls in (None, {"check_hostname": False}):
        with Session(host=node.host, port=node.port, user="reader", password=PASSWORD, ssl=tls) as session:
            assert isinstance(session.connection._sock, ssl.SSLSocket) == bool(tls)


def test_a_session_can_be_closed_while_another_thread_waits_for_its_statement(world):
    node = world.cluster(1)[1]
    session = node.connect()
    node.pause()
    waiting = world.background(session.sql, "SELECT 1")
    holds_for(lambda: not waiting.done(), 0.3)
    world.background(session.close).result(20)
    node.resume()


@flavours(quick=MARIADB, full=MYSQL)
def test_cable(world):
    server = world.server("db")
    server.add_admin("ops")
    server.sql("CREATE DATABASE d; CREATE TABLE d.t (i INT PRIMARY KEY)")
    cable = world.cable(server)
    tls = None if server.is_mariadb else {"verify_mode": ssl.CERT_NONE, "check_hostname": False}

    def connect():
        return Session(host=cable.host, port=cable.port, user="ops", password=PASSWORD, ssl=tls)

    def rows():
        return [i for (i,) in server.sql("SELECT i FROM d.t ORDER BY i")]

    session = connect()
    assert bool(session.sql("SHOW STATUS LIKE 'Ssl_cipher'")[0][1]) == bool(tls)
    assert session.sql("SHOW SESSION STATUS LIKE 'Com_set_option'")[0][1] == "0"
    assert len(session.value("SELECT REPEAT('x', 1000000)")) == 1000000

    fault = cable.fail(2, matching="INSERT", error=1205)
    not_ours = cable.fail(user="other")
    session.sql("INSERT INTO d.t VALUES (1)")
    session.sql("DO 1")
    assert error_of(session, "INSERT INTO d.t VALUES (2)") == 1205
    assert fault.statement == ("ops", "INSERT INTO d.t VALUES (2)") and not not_ours.statement

    cable.lose_answer()
    assert error_of(session, "INSERT INTO d.t VALUES (3)") == 2013
    session = connect()
    cable.lose_statement()
    assert error_of(session, "INSERT INTO d.t VALUES (4)") == 2013
    assert rows() == [1, 3]

    session = connect()
    held = cable.hold()
    insert = world.background(session.sql, "INSERT INTO d.t VALUES (5)")
    wait_until(lambda: held.statement)
    holds_for(lambda: rows() == [1, 3], 0.3)
    held.release()
    insert.result(10)

    cable.cut()
    insert = world.background(session.sql, "INSERT INTO d.t VALUES (6)")
    holds_for(lambda: rows() == [1, 3, 5] and not insert.done(), 0.3)
    cable.mend()
    insert.result(10)

    cable.delay, began = 0.1, now()
    session.sql("DO 1")
    assert now() - began >= 0.2
    cable.disconnect()
    assert error_of(session, "DO 1") in (2006, 2013)


@flavours(quick=MARIADB)
def test_ledger(world):
    ledger, one, other = world.ledger, world.server("one"), world.server("other")
    ledger.prepare(one)
    ledger.prepare(other)
    with world.load(one, other, clients=1):
        began = now()
        one.pause()
        holds_for(lambda: one.process.paused, 0.5)
        one.resume()
        ledger.wait_commits(5)
        assert ledger.longest_pause(began) >= 0.5
        ledger.check(one)
        one.sql("SET GLOBAL read_only = ON")
        wait_until(lambda: ledger.commits()[-1].target is other)
    assert "refused" in {t.outcome for t in ledger.tries}
    assert ledger.lost(one) == [t.id for t in ledger.commits() if t.target is other]
    with pytest.raises(AssertionError, match="missing on one"):
        ledger.check(one)
    assert ledger.committed_at_once() == []
    assert one.content() != other.content()

    one.sql("SET GLOBAL read_only = OFF")
    began = now()
    with world.load(one), world.load(other):
        ledger.wait_commits()
    assert ledger.committed_at_once(began) == [(one, other)]
    assert len({t.id for t in ledger.tries}) == len(ledger.tries)


@pytest.mark.quick
def test_a_copy_of_a_binlog_may_differ_in_nothing_but_the_in_use_bit(tmp_path):
    closed = b"\xfebin0123\x0f456789012345" + bytes(3 << 20)
    in_use = closed[:21] + b"\x01" + closed[22:]

    def check(original, copy, **options):
        (tmp_path / "original").write_bytes(original)
        (tmp_path / "copy").write_bytes(copy)
        return check_copy(tmp_path / "original", tmp_path / "copy", **options)

    assert check(in_use, closed) and check(closed, closed) and check(in_use, closed[:3000], prefix=True)
    for wrong in (in_use, closed + b"x", closed[:-1] + b"x", closed[:2999] + b"x"):
        for prefix in (False, True):
            with pytest.raises(AssertionError):
                check(in_use, wrong, prefix=prefix)
    for original, copy in ((in_use, closed[:-1]), (b"", b""), (bytes(100), bytes(100))):
        with pytest.raises(AssertionError):
            check(original, copy)


@pytest.mark.quick
def test_a_crashed_node_is_a_fault(world):
    node = world.cluster(1, http=True)[1]
    assert world.faults() == []
    os.kill(node.process.pid, signal.SIGKILL)
    wait_for(world.faults, ["node1 ended by itself, with status -9"])
    node.wait_exit()


@flavours(full=MARIADB)
def test_network(world):
    network = world.network()
    cluster = world.cluster(places=[network.place() for _ in range(3)])
    source = world.protected_source(cluster, place=network.place())
    with world.load(source):
        old = cluster.leader()
        network.cut(old, source, *cluster.followers())
        wait_until(lambda: cluster.leader() is not old)
        world.ledger.wait_commits()
        network.heal()
    old.wait_files_equal(source)


@flavours(full=MARIADB, soak=BOTH)
def test_slow_disks_delay_the_syncs_of_servers_and_nodes(world):
    disks = SickDisk(world)
    source = world.protected_source(world.cluster())
    source.sql("CREATE TABLE hf_load.t (id INT PRIMARY KEY)")
    disks.slow(0.001)
    source.sql("; ".join(f"INSERT INTO hf_load.t VALUES ({n})" for n in range(200)))
    assert disks.delayed_syncs() >= 200 * 4, "the redo log, the binlog, and a majority of the nodes"


@pytest.mark.quick
@pytest.mark.parametrize(
    "script, verdict",
    [
        ("echo Apache Maven 3.10.0", "accepted"),
        ("echo Apache Maven 4.0.0", "accepted"),
        ("echo Apache Maven 3.9.16", "mvn 3.10 or later is needed, but this machine has 3.9.16"),
        ("exit 1", "mvn 3.10 or later is needed, but this machine has none that works"),
    ],
)
def test_only_a_missing_or_old_toolchain_skips_a_test(tmp_path, monkeypatch, script, verdict):
    (tmp_path / "mvn").write_text(f"#!/bin/sh\n{script}\n")
    (tmp_path / "mvn").chmod(0o700)
    monkeypatch.setenv("PATH", str(tmp_path))
    try:
        need_toolchain("mvn")
    except pytest.skip.Exception as skipped:
        assert skipped.msg == verdict
    else:
        assert verdict == "accepted"
