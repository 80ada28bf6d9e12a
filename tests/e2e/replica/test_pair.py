"""A real source, one node and a real replica: every commit has an ACK, none is lost, and all kinds of events arrive."""

import time

import pytest

from harness import (
    ALL,
    BOTH,
    MARIADB,
    MARIADB_11,
    MYSQL,
    MYSQL_5_7,
    MYSQL_8_0,
    MYSQL_8_4,
    MYSQL_9_7,
    Pair,
    Reader,
    flavours,
    holds_for,
    printed,
    rounds,
    wait_for,
    wait_until,
)
from harness.events import Events
from harness.tiers import tier_marks
from harness.workload import write_workload


def check_end(pair):
    pair.check_all_equal()
    pair.check_files_readable()
    assert pair.node.gtids(pair.source) == pair.replica.gtids() == pair.source.gtids()


@flavours(full=BOTH, soak=ALL)
def test_every_commit_is_acknowledged_and_reaches_the_replica(world):
    pair = Pair(world).start()
    source = pair.source

    def commits_and_acks_of(work):
        def counts():  # the source's GTIDs are one interval
            return int(source.gtids().rpartition("-")[2]), source.semi_sync()["yes_tx"]

        before = counts()
        work()
        return [late - early for early, late in zip(before, counts())]

    def commit_250_rows(client):
        with source.connect() as session:
            for row in range(250):
                session.sql(
                    f"INSERT INTO hf_load.commits VALUES ({client * 1000 + row}, {client}, "
                    f"REPEAT('some filler,', {1 + row % 100}))"
                )

    def eight_clients():
        for client in [world.background(commit_250_rows, number) for number in range(8)]:
            client.result(180)

    commits, acks = commits_and_acks_of(lambda: write_workload(source))
    assert acks == commits > 0
    commits, acks = commits_and_acks_of(eight_clients)
    assert commits == 2000
    assert acks == commits if source.is_mariadb else 0 < acks <= commits  # MySQL counts groups of commits
    pair.check_every_commit_had_an_ack()
    check_end(pair)
    assert pair.replica.value("SELECT COUNT(*) FROM hf_load.commits") == 2000
    assert pair.node.holdfast("status").out.splitlines()[1].startswith("protected:")

    pair.restart_node()
    pair.wait_registered()
    pair.insert(4)
    wait_until(pair.replica.replicates)
    pair.replica.catch_up(source)
    pair.node.wait_files_equal(source)


@flavours(full=MARIADB, soak=ALL)
def test_commits_wait_while_the_node_is_dead_and_none_is_lost(world):
    pair, ledger = Pair(world).start(), world.ledger
    for _ in rounds(2):
        with world.load(pair.source, pause=0):
            ledger.wait_commits(300)
            pair.node.kill()
            time.sleep(0.2)  # for ACKs that are on their way
            returned = len(ledger.commits())
            holds_for(lambda: len(ledger.commits()) == returned, 1)
            pair.node.start()
            ledger.wait_commits(300)
        wait_until(pair.replica.replicates)
        pair.replica.catch_up(pair.source)
        ledger.check(pair.replica)
    check_end(pair)
    pair.check_every_commit_had_an_ack()


@flavours(full=MYSQL, soak=ALL)
def test_the_replica_gets_every_commit_from_the_node_after_node_and_source_were_killed(world):
    pair = Pair(world).start()
    with world.load(pair.source, pause=0):
        world.ledger.wait_commits(500)
        pair.node.kill()
        pair.source.kill()
    pair.node.start()
    wait_for(lambda: world.ledger.lost(pair.replica), [])
    wait_until(pair.replica.replicates)

    pair.source.start()
    pair.wait_registered()
    pair.insert(4)
    check_end(pair)


def replicas_of(source, by, **tiers):
    return [pytest.param(source, replica, by, marks=tier) for replica, tier in tier_marks(tiers).items()]


@pytest.mark.timeout(600)
@pytest.mark.parametrize(
    "source_flavour, flavour, by",
    [
        *replicas_of(MYSQL_9_7, "gtid", soak=MYSQL_9_7),
        *replicas_of(MYSQL_9_7, "file", full=MARIADB, soak=[MYSQL_9_7, MARIADB_11]),
        *replicas_of(MYSQL_8_4, "gtid", full=MYSQL_8_4, soak=MYSQL_9_7),
        *replicas_of(MYSQL_8_0, "gtid", soak=MYSQL_8_4),
        *replicas_of(MYSQL_8_0, "file", soak=[MARIADB_11, MYSQL_8_4]),
        *replicas_of(MYSQL_5_7, "gtid", full=MYSQL_8_0, soak=MYSQL_5_7),
        *replicas_of(MYSQL_5_7, "file", soak=[MYSQL_8_0, MYSQL_5_7, MARIADB, MARIADB_11]),
        *replicas_of(MARIADB, "gtid", soak=[MARIADB, MARIADB_11]),
        *replicas_of(MARIADB, "file", full=MYSQL_5_7, soak=[MARIADB, MARIADB_11]),
        *replicas_of(MARIADB_11, "gtid", full=MARIADB, soak=MARIADB_11),
        *replicas_of(MARIADB_11, "file", soak=[MARIADB, MARIADB_11]),
    ],
)
def test_every_kind_of_event_arrives_although_each_of_the_three_restarts(world, source_flavour, flavour, by):
    """By file, the replica starts in the middle of one, and without TLS. By GTID, it asks for semi-sync."""
    events = Events(world, source_flavour, flavour)
    source, options = events.source, ["--max-allowed-packet=64M"]
    if source.is_mariadb and not events.same_kind:  # with GTIDs, MySQL cannot apply what has none of its own kind
        options += ["--gtid-mode=OFF", "--enforce-gtid-consistency=OFF"]
    replica = world.server("replica", options=options)
    source.sql(
        "CREATE DATABASE old; CREATE TABLE old.t (id INT); FLUSH LOGS; INSERT INTO old.t VALUES (1); DROP DATABASE old"
    )
    skipped, start = source.gtids(), source.position()

    source.enable_semi_sync()
    cluster = world.cluster(1)
    node = cluster[1]
    cluster.add_user("repl")
    cluster.follow(source, "start=oldest")
    node.wait_files_equal(source)
    if by == "gtid":
        replica.enable_semi_sync_replica()
    replica.replicate_from(node, tls=by == "gtid", at=start if by == "file" else None)
    wait_until(replica.replicates)

    def wait_for_mark(mark):
        def has_arrived():
            assert replica.value("SELECT MAX(id) FROM ev.marker") == mark, replica.replica_status()
            return True

        source.sql(f"INSERT INTO ev.marker VALUES ({mark})")
        wait_until(has_arrived, 120)

    events.write_first_half()
    wait_for_mark(1)
    source.restart()
    wait_for_mark(2)
    replica.stop()
    events.write_second_half()
    replica.start()
    node.stop()  # while the replica catches up
    node.start()
    wait_for_mark(3)

    content = source.content()
    assert replica.content() == content and len(content) > 13
    wait_until(replica.replicates)
    node.wait_files_equal(source)
    assert node.gtids(source) == source.gtids()
    wait_for(lambda: [source.semi_sync()[name] for name in ("clients", "no_tx", "no_times", "status")], [1, 0, 0, "ON"])
    if events.same_kind and by == "file" and not source.is_mariadb:
        assert replica.gtids() == source.value(
            f"SELECT REPLACE(GTID_SUBTRACT(@@GLOBAL.gtid_executed, '{skipped}'), '\\n', '')"
        )
    elif events.same_kind:
        assert replica.gtids() == source.gtids()


@flavours(default=MYSQL, soak=ALL)
def test_a_replica_needs_only_another_host_and_port(world):
    source = world.server("source")
    for user in ("repl", "follower"):
        source.add_user(user, logged=False)
    replica = world.replica(source)
    source.sql(
        "CREATE DATABASE shop; CREATE TABLE shop.orders (id INT NOT NULL PRIMARY KEY, item VARCHAR(40)); "
        "INSERT INTO shop.orders VALUES (1, 'umbrella'); FLUSH LOGS; "
        "INSERT INTO shop.orders VALUES (2, 'boots')"
    )
    replica.catch_up(source)
    cluster = world.cluster(1, {"log": {"level": "debug"}})
    node = cluster[1]
    cluster.follow(source, "start=oldest")

    replica.sql("STOP REPLICA")
    had = replica.gtids()
    source.sql("INSERT INTO shop.orders VALUES (3, 'lantern'), (4, 'rope'), (5, 'compass')")
    node.wait_files_equal(source)
    assert replica.value("SELECT COUNT(*) FROM shop.orders") == 2
    Reader(node, {"node1": node.host, "3307": node.port}).follow(
        printed("replicas.md", "### Attach a replica manually"), replica
    )
    replica.catch_up(source)
    assert replica.value("SELECT COUNT(*) FROM shop.orders") == 5 and replica.content() == source.content()

    dump = next(line for line in node.log_text().splitlines() if "dump reads" in line)
    assert f" file={source.binlogs()[-1].name} " in dump and f'have="{had}"' in dump
    source.kill()
    holds_for(replica.replicates, 1)
