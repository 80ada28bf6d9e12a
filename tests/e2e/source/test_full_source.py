"""Commits that wait for an ACK use up the source's connections. The leader has to get in nevertheless."""

import itertools
import random
import re
import time

import pytest

from harness import (
    ALL,
    BOTH,
    DEFAULT_LIMITS,
    MARIADB,
    MARIADB_11,
    PASSWORD,
    SOURCES,
    Crowd,
    SqlError,
    Topology,
    Unattended,
    check_times,
    flavours,
    holds_for,
    limit,
    need_program,
    rounds,
    wait_for,
    wait_until,
)
from harness.sql import Session

RESUME = 5  # seconds from the return of a majority to the next commit


def protect(world, *options):
    """Returns three nodes and their source."""
    cluster, source = world.cluster(), world.server("source", options=[*DEFAULT_LIMITS, *options])
    world.ledger.prepare(source)
    source.add_admin()
    return cluster, source, cluster.holdfast("source", "protect", source.address, "--db-user", "ops", "--yes")


def kill(*nodes):
    for node in nodes:
        node.kill()


def start(*nodes):
    for node in nodes:
        node.start(wait=False)


def problems(cluster):
    return [(problem["kind"], problem["command"]) for problem in cluster.json("status")["problems"]]


def sessions_of_nodes(session):
    return session.value("SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE USER LIKE 'holdfast%'")


@flavours(default=BOTH, full=ALL)
def test_commits_resume_although_they_have_filled_the_source(world):
    cluster, source, _ = protect(world)
    crowd = Crowd(world, source, rate=50)
    crowd.wait_commit()
    kill(*cluster)
    crowd.wait_full()

    # A node without a majority logs in again and again, but leaves the last connection to the operator.
    cluster[1].start()
    time.sleep(2)
    with wait_until(source.connect) as operator:
        assert sessions_of_nodes(operator) == 0

    start(cluster[2])
    assert crowd.wait_commit() <= limit(RESUME)
    crowd.stop()
    world.ledger.check(source)


@flavours(full=BOTH, soak=MARIADB_11)
def test_the_leader_sends_nothing_that_would_wait_in_the_last_connection(world):
    """After a minute without events it would ask how far behind it is. A rotation that waits blocks the answer."""
    cluster, source, _ = protect(world)
    kill(*cluster)
    time.sleep(61)
    crowd = Crowd(world, source, rate=50)
    wait_until(source.waiting_commits)
    rotation = world.background(source.sql, "FLUSH LOCAL BINARY LOGS")
    crowd.wait_full()
    start(*cluster)
    assert crowd.wait_commit() <= limit(RESUME)
    rotation.result(30)


@flavours(full=[MARIADB, MARIADB_11])
def test_no_node_waits_in_the_last_connection_for_a_change_of_accounts(world):
    """It blocks some of MariaDB's counters. MySQL would admit nobody."""
    cluster, source, _ = protect(world)
    kill(*cluster)
    change = world.background(source.sql, "CREATE USER bob")
    wait_until(source.waiting_commits)
    crowd = Crowd(world, source, rate=50)
    crowd.wait_full()
    cluster[1].start()
    time.sleep(2)
    start(cluster[2], cluster[3])
    assert crowd.wait_commit() <= limit(RESUME)
    change.result(30)


@pytest.mark.background
@flavours(full=BOTH)
def test_the_nodes_leave_the_last_connection_of_a_replaced_source_to_the_operator(world):
    topology = Topology(world, cables=True, options=DEFAULT_LIMITS)
    old, cable = topology.source, topology.cables[topology.source]
    crowd = Crowd(world, old, rate=50)
    crowd.wait_commit()
    cable.cut()
    cable.disconnect()
    topology.cluster.holdfast("failover", topology.heir.address, "--db-user", "ops")
    crowd.wait_full()
    cable.mend()
    time.sleep(10)
    assert "SIGKILL" in topology.cluster.holdfast("replica", "rejoin", old.address, "--db-user", "ops", check=False).err


@flavours(full=BOTH)
def test_a_source_that_is_merely_full_is_not_replaced(world):
    """An operator occupies the last connection. Status says so, and commits resume when that session ends."""
    topology = Unattended(world, options=DEFAULT_LIMITS, settings=["failover_stall=10"])
    cluster, source = topology.cluster, topology.source
    crowd = Crowd(world, source, rate=50)
    crowd.wait_commit()
    kill(*cluster)
    crowd.wait_full()
    with wait_until(source.connect):
        cluster.start()
        holds_for(lambda: not topology.change_number(), 25)
        status = cluster.json("status")
        assert status["writes"]["state"] == "down" and "administrators" in str(status["problems"])
    assert crowd.wait_commit() <= limit(RESUME)
    assert not topology.change_number()


@flavours(full=BOTH)
def test_the_remedy_for_a_privileged_commit_in_the_last_connection(world):
    cluster, source, _ = protect(world)
    crowd = Crowd(world, source, rate=50)
    crowd.wait_commit()
    kill(*cluster)
    crowd.wait_full()
    world.background(wait_until(source.connect).sql, "INSERT INTO hf_load.commits VALUES (-1, 0, '')")
    cluster.start()
    wait_until(lambda: "administrators" in str(cluster.json("status")["problems"]))
    source.kill()
    source.start()
    crowd.wait_commit()
    crowd.stop()
    world.ledger.check(source)


@flavours(full=BOTH)
def test_the_remedy_for_a_silent_leader_in_the_last_connection(world):
    """A pool has taken all other connections during an outage, and keeps them."""
    need_program("ss")
    topology = Topology(world, network=world.network(), options=DEFAULT_LIMITS)
    cluster, source = topology.cluster, topology.source
    kill(*cluster)
    pool = []

    def is_full():
        try:
            while True:
                pool.append(Session(user="app", password=PASSWORD, unix_socket=str(source.socket)))
        except SqlError:
            return len(pool) == 151

    wait_until(is_full)
    cluster.start()
    pool[0].sql("INSERT INTO hf_load.commits VALUES (1, 0, '')")
    leader = cluster.leader()
    leader.pause()
    commit = world.background(pool[0].sql, "INSERT INTO hf_load.commits VALUES (2, 0, '')")
    holds_for(lambda: not commit.done(), 8)
    [remedy] = re.findall(r"`(ss -K .*?)`", (SOURCES / "docs/emergencies.md").read_text())
    if not world.run(*source.place.enter, *remedy.replace("ADDRESS", leader.host).split()).out.count("ESTAB"):
        pytest.skip("this kernel cannot destroy sockets")
    commit.result(limit(RESUME))


@flavours(full=BOTH)
def test_an_operator_can_release_a_full_source(world):
    cluster, source, _ = protect(world)
    crowd = Crowd(world, source, rate=200)
    crowd.wait_commit()
    kill(cluster[2], cluster[3])
    crowd.wait_full()
    cluster.holdfast("source", "release", "--db-user", "ops", "--yes", "--accept-data-loss", "the nodes are lost")
    crowd.wait_commit()


@pytest.mark.background
@flavours(full=BOTH)
def test_status_names_the_command_for_accounts_that_could_be_locked_out(world):
    """Version 0.5 granted no such privilege on MariaDB, and left MySQL's global limit in force."""
    topology = Topology(world, options=DEFAULT_LIMITS).prepare()
    cluster, source = topology.cluster, topology.source
    for server in topology.servers:
        if server.is_mariadb:
            server.locally(f"REVOKE CONNECTION ADMIN ON *.* FROM {server.own_account()}")
        else:
            server.locally(f"ALTER USER {server.own_account()} WITH MAX_USER_CONNECTIONS 0")
            server.sql("SET GLOBAL max_user_connections = 30")
    for node in cluster:
        node.stop()
        node.start()
    wait_until(lambda: ("risky_setting", "holdfast source repair --db-user USER") in problems(cluster))
    wait_until(lambda: topology.conditions(topology.heir) == ["failover_account"])
    topology.ops("repair")
    wait_for(lambda: problems(cluster), [])

    if source.is_mariadb:  # the command also helps once the source is full
        source.locally(f"REVOKE CONNECTION ADMIN ON *.* FROM {source.own_account()}")
        crowd = Crowd(world, source, rate=50)
        kill(*cluster)
        crowd.wait_full()
        cluster.start()
        wait_until(lambda: ("source_disconnected", "holdfast source repair --db-user USER") in problems(cluster))
        topology.ops("repair")
        crowd.wait_commit()


@flavours(full=BOTH)
def test_protect_and_check_say_what_else_could_keep_the_leader_out(world):
    cluster = world.cluster()
    is_mariadb = world.flavour.startswith("mariadb")
    source = world.server("source", options=["--thread-handling=pool-of-threads"] * is_mariadb)
    source.add_admin()
    source.add_user("shop", "ALL ON *.*")
    source.sql("CREATE USER cron@localhost IDENTIFIED BY 'secret'; GRANT ALL ON *.* TO cron@localhost")
    source.add_user("plain", "SELECT ON *.*")
    protected = cluster.holdfast("source", "protect", source.address, "--db-user", "ops", "--yes").text
    for text in (protected, cluster.holdfast("check", "--db-user", "ops", check=False).text):
        assert "reserved_connection" in text and "cron@localhost, shop@%." in text
        assert "plain@" not in text and "ops@" not in text
        assert ("thread_handling" in text) == is_mariadb
    assert ("GRANT or the like" in protected) != is_mariadb
    cluster.holdfast("setting", "set", "administrators=shop,cron")
    assert "reserved_connection" not in cluster.holdfast("check", "--db-user", "ops", check=False).text


@flavours(full=BOTH)
def test_an_init_connect_that_writes_does_not_keep_the_leader_out(world):
    cluster, source, _ = protect(world)
    source.sql(
        "CREATE TABLE hf_load.logins (at DATETIME); SET GLOBAL init_connect = 'INSERT INTO hf_load.logins VALUES (NOW())'"
    )
    crowd = Crowd(world, source, rate=50)
    kill(*cluster)
    crowd.wait_full()
    start(*cluster)
    assert crowd.wait_commit() <= limit(RESUME)


@pytest.mark.alone
@pytest.mark.background
@flavours(full=BOTH)
def test_the_leader_does_not_wait_for_its_own_old_dump(world):
    """The source keeps that dump until its next retransmission, which comes about 50 s after the cut."""
    network = world.network()
    topology = Topology(world, network=network, options=DEFAULT_LIMITS)
    crowd = Crowd(world, topology.source, rate=200)
    for _ in range(2):
        world.ledger.wait_commits(400)
        network.unplug(*topology.servers)
        time.sleep(28)
        network.heal()
        assert crowd.wait_commit() <= limit(RESUME)
        wait_for(lambda: topology.source.semi_sync()["clients"], 1, 15)  # the monitor reconnects first
    assert "check=other_clients state=critical" not in topology.cluster.log_text()


class Outages:
    """Each is a generator that yields once while the majority is away."""

    def __init__(self, topology, network):
        self.nodes, self.servers, self.network = list(topology.cluster), topology.servers, network

    def all_nodes_are_killed(self, _):
        kill(*self.nodes)
        yield
        start(*self.nodes)

    def two_nodes_are_killed(self, dice):
        victims = dice.sample(self.nodes, 2)
        kill(*victims)
        yield
        start(*victims)

    def all_nodes_freeze(self, _):
        for node in self.nodes:
            node.pause()
        yield
        for node in self.nodes:
            node.resume()

    def the_nodes_lose_their_network(self, _):
        self.network.unplug(*self.nodes)
        yield
        self.network.heal()

    def the_nodes_lose_the_servers(self, _):
        self.network.unplug(*self.servers)
        yield
        self.network.heal()

    KINDS = [
        all_nodes_are_killed,
        two_nodes_are_killed,
        all_nodes_freeze,
        the_nodes_lose_their_network,
        the_nodes_lose_the_servers,
    ]


@pytest.mark.alone
@pytest.mark.background
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("mode", ["protected", "managed"])
@flavours(full=BOTH)
def test_writes_resume_after_each_of_twenty_outages(world, mode):
    network, dice, times = world.network(), random.Random(), []
    topology = (Unattended if mode == "managed" else Topology)(world, network=network, options=DEFAULT_LIMITS)
    outages, crowd = Outages(topology, network), Crowd(world, topology.source, rate=200)
    for _, kind in zip(rounds(20), itertools.cycle(Outages.KINDS)):
        world.ledger.wait_commits(400)
        outage, seconds = kind(outages, dice), dice.uniform(2, 12)
        next(outage)
        time.sleep(seconds)
        crowd.wait_full()
        next(outage, None)
        times.append(crowd.wait_commit())
        world.note(f"{kind.__name__} for {seconds:.1f} s: writes resume after {times[-1]:.1f} s")
        assert not int(topology.change()["number"] or 0), "the source was replaced"
    crowd.stop()
    world.ledger.check(topology.source)
    topology.check_all_equal()
    check_times(f"{world.flavour}, {mode}: from the return of a majority to the next commit", times, RESUME, RESUME)
