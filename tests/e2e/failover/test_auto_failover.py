"""failover=auto: the cluster replaces a source that is dead or cut off, and never one that is alive."""

import os
import re
import time

import pytest

from harness import (
    MARIADB,
    MARIADB_11,
    MYSQL,
    NEWEST,
    PASSWORD,
    SqlError,
    Topology,
    Unattended,
    check_times,
    flavours,
    holds_for,
    limit,
    need_program,
    now,
    rounds,
    wait_for,
    wait_until,
)

# How long a living source is in trouble: longer than failover_stall.
TROUBLE_SECONDS = 25 * len(rounds(1))


def pause_guard(server):
    """Keeps the gate from killing a replaced source, as if it could not reach the nodes."""
    server.guard().watcher.pause()


def kill_sources(world, topology, count):
    """Returns the times from SIGKILL to the next commit."""
    times = []
    topology.enable_failover()
    for _ in rounds(count):
        topology.wait_failover_ready()
        with topology.load(clients=4, pause=0.01):
            began = now()
            topology.source.kill()
            topology.wait_failover()
        times.append(next(c.ended for c in world.ledger.commits(began) if c.target is topology.source) - began)
        topology.bring_back(topology.third)
        topology.check_all_equal()
    return times


@flavours(default=MYSQL, full=MARIADB)
def test_a_dead_source_is_replaced(world, topology):
    kill_sources(world, topology, 1)
    topology.wait_failover_ready()
    assert [alarm["kind"] for alarm in topology.cluster.json("alarm", "list")] == ["failover"]


@pytest.mark.alone
@flavours(full=MYSQL, soak=NEWEST)
def test_a_source_that_stays_dead_is_replaced_within_a_second(world, topology):
    check_times("from SIGKILL to the next commit", kill_sources(world, topology, 3), median=1)


@pytest.mark.background
@pytest.mark.alone
@pytest.mark.timeout(1200)
@flavours(full=MARIADB, soak=[MYSQL, MARIADB_11])
def test_with_the_gate_writes_are_back_within_a_second(world):
    """The source restarts by itself at once, as MySQL's unit does it. HOLDFAST_ROUNDS=6 makes 30 kills."""
    topology, pauses, returns = Unattended(world), [], []
    topology.load(clients=2)
    for _ in rounds(5):
        old, began = topology.source, now()
        old.kill()
        world.ledger.wait_commits(10)
        pauses.append(next(c.ended for c in world.ledger.commits(began) if c.began > began + 0.05) - began)
        old.wait_up()
        started = now()
        topology.wait_whole()
        wait_for(lambda: topology.conditions(old), [])
        returns.append(now() - started)
        assert topology.source is not old
    check_times("from SIGKILL to the next commit", pauses, median=1, worst=3)
    check_times("from the old source's first answer until it is a candidate", returns, median=10, worst=10)
    topology.check_all_equal()


@flavours(default=MYSQL, full=MARIADB, soak=NEWEST)
def test_a_source_that_is_cut_off_with_its_clients_never_commits_again(world):
    topology = Topology(world, gates=True, cables=True).prepare()
    topology.enable_failover()
    for earlier_failovers, _ in enumerate(rounds(1)):
        old = topology.source
        topology.wait_failover_ready()
        topology.load(clients=4, pause=0.01)
        pause_guard(old)
        topology.cables[old].cut()
        began = now()
        topology.wait_failover()
        # Only after two failovers does the leader wait for 18 s.
        assert earlier_failovers > 1 or now() - began < limit(17)
        topology.cables[old].mend()
        time.sleep(2)  # ACKs from before the cut arrive now; the cluster holds their transactions

        acknowledged = old.content()
        with pytest.raises(SqlError):
            old.sql(
                "INSERT INTO hf_load.commits VALUES (7, 0, 'never acknowledged')",
                user="app",
                password=PASSWORD,
                timeout=2,
            )
        assert old.content() == acknowledged

        old.kill()
        topology.bring_back(old)
        topology.check_all_equal()


# ---- a source that is alive


def check_no_failover_during(topology, session, error):
    """Ends the nodes' connections again and again, so that they only get the error."""
    before, began = topology.change(), now()
    while now() < began + TROUBLE_SECONDS:
        for (number,) in session.sql("SELECT ID FROM information_schema.PROCESSLIST WHERE USER LIKE 'holdfast_repl%'"):
            try:
                session.sql(f"KILL {number}")
            except SqlError as failure:
                assert failure.args[0] == 1094  # the session has ended by itself
        time.sleep(0.05)
    assert re.search(error, topology.cluster.log_text())
    assert topology.change() == before


@flavours(full=MYSQL, soak=NEWEST)
def test_no_failover_while_an_idle_source_denies_access(topology):
    topology.enable_failover()
    with topology.source.connect() as session:
        account = topology.source.own_account()
        session.sql(f"SET sql_log_bin = 0; RENAME USER {account} TO away")
        check_no_failover_during(topology, session, "Access denied|1524")  # MySQL 8.4 has both for a missing account
        session.sql(f"RENAME USER away TO {account}")
    topology.cluster.wait_protected()


@flavours(full=MARIADB, soak=NEWEST)
def test_no_failover_while_an_idle_source_has_too_many_connections(topology):
    topology.enable_failover()
    session, *_idle = [topology.source.connect() for _ in range(12)]
    session.sql("SET GLOBAL max_connections = 10")
    check_no_failover_during(topology, session, "Too many connections")
    session.sql("SET GLOBAL max_connections = 100")
    topology.cluster.wait_protected()


def check_no_failover_although_ready(topology):
    """Nothing but the source's answers may prevent the failover. Otherwise this check could not fail."""
    before = topology.change()
    # A check that was running may have met the same trouble on the candidates.
    holds_for(
        lambda: re.match(
            "$|no candidate is ready|the leader cannot log in", topology.cluster.variable("failover_reason")
        ),
        TROUBLE_SECONDS,
    )
    assert topology.change() == before


@flavours(full=MYSQL, soak=NEWEST)
def test_no_failover_while_tls_to_the_source_fails(world, topology):
    def follow_with(*keys):
        for words in (["stop", "--yes"], ["set", *keys], ["start"]):
            topology.cluster.holdfast("source", *words)

    topology.enable_failover()
    follow_with("ssl_mode=verify_ca", f"ssl_ca={world.certificate('other')[0]}")
    topology.cluster.wait_variable("source_error", "TLS|certificate")
    check_no_failover_although_ready(topology)
    follow_with("ssl_mode=preferred", "ssl_ca=")
    topology.cluster.wait_protected()


@flavours(full=MYSQL, soak=NEWEST)
def test_no_failover_while_the_disk_of_the_source_is_full(world, topology):
    need_program("strace", "-o", os.devnull, "true")
    topology.enable_failover()
    topology.load()
    tracer = world.start(
        "strace",
        "-f",
        "-p",
        topology.source.database().pid,
        "-P",
        topology.source.binlogs()[-1],
        "-e",
        "trace=write,pwrite64",
        "-e",
        "inject=write,pwrite64:error=ENOSPC",
        log="strace.log",
    )
    wait_until(lambda: "ENOSPC" in tracer.output, 20)
    began = now()
    check_no_failover_although_ready(topology)
    assert len(world.ledger.commits(began)) <= 2

    tracer.stop()
    world.ledger.wait_commits(seconds=130)  # the source tries its disk once a minute
    topology.check_all_equal()


@flavours(default=MARIADB, full=MYSQL, soak=NEWEST)
def test_the_leader_makes_a_restarted_source_writable_once(world, topology):
    cluster, source = topology.cluster, topology.source
    topology.load()
    source.kill()
    source.start()
    world.ledger.wait_commits()
    wait_until(lambda: "is still the source, and accepts writes again" in cluster.log_text(), 10)
    topology.check_all_equal()

    source.sql("SET GLOBAL read_only = ON")  # this time an operator wants it so
    cluster.holdfast("member", "lead")
    holds_for(lambda: source.read_only, 3)


@pytest.mark.background
@flavours(full=MARIADB, soak=NEWEST)
def test_a_second_writable_server_is_reported(topology):
    topology.enable_failover()
    topology.third.sql("SET GLOBAL read_only = OFF")
    wait_until(
        lambda: [
            problem
            for problem in topology.cluster.json("status")["problems"]
            if problem["kind"] == "server_condition" and topology.third.address in problem["text"]
        ]
    )


@flavours(full=MYSQL, soak=NEWEST)
def test_a_drill_changes_the_source(world, topology):
    old = topology.source
    topology.enable_failover()
    topology.load()
    topology.cluster.holdfast("switchover", "--drill", "--dry-run")
    topology.cluster.holdfast("switchover", "--drill", "--yes")

    topology.update_roles()
    assert topology.source is not old
    world.ledger.wait_commits()
    topology.wait_announced()
    topology.check_all_equal()
