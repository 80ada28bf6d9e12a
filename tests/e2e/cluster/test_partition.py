"""Packets between the nodes and the source are dropped, also in one direction only, and nobody is told.

Commits go on wherever a majority and the source reach each other, and wait where none does. None is lost.
"""

import time

import pytest

from harness import (
    BOTH,
    MARIADB,
    MYSQL,
    NEWEST,
    BusySource,
    check_times,
    flavours,
    holds_for,
    now,
    rounds,
    wait_for,
    wait_until,
)


@pytest.fixture
def busy(world):
    return BusySource(world, world.network())


# Each function gets the network, the source, the leader and both followers.


def leader_alone(network, source, leader, one, other):
    network.cut(leader, one, other, source)


def leader_without_followers(network, source, leader, one, other):
    network.cut(leader, one, other)


def deaf_leader(network, source, leader, one, other):
    network.mute(one, leader)
    network.mute(other, leader)


def mute_leader(network, source, leader, one, other):
    network.mute(leader, one)
    network.mute(leader, other)


def follower_alone(network, source, leader, one, other):
    network.cut(one, leader, other, source)


def one_link(network, source, leader, one, other):
    network.cut(leader, one)


def leader_without_source(network, source, leader, one, other):
    network.cut(leader, source)


def check_pauses(busy, partition, median, worst, count=3):
    cluster, pauses = busy.cluster, []
    for _ in rounds(count):
        pauses.append(
            busy.pause_after(lambda: partition(busy.network, busy.source, cluster.leader(), *cluster.followers()))
        )
        busy.network.heal()
    check_times(partition.__name__, pauses, median, worst)


@pytest.mark.alone
@flavours(full=MYSQL, soak=NEWEST)
def test_a_leader_that_is_cut_off_is_replaced(busy):
    for partition in (leader_alone, leader_without_followers, deaf_leader, mute_leader):
        check_pauses(busy, partition, 2.5, 5)
    busy.check_nothing_lost()


@flavours(full=MARIADB, soak=BOTH)
def test_the_dump_of_a_silent_leader_does_not_count_as_another_replica(world):
    """The source waits to write to that dump. Each node has an account of its own, as `source protect` makes them."""
    network = world.network()
    cluster = world.cluster(places=[network.place() for _ in range(3)])
    source = world.server("source", place=network.place())
    source.add_admin("ops")
    cluster.holdfast("source", "protect", source.address, "--db-user", "ops", "--yes")
    leader, followers = cluster.leader(), cluster.followers()
    leader_alone(network, source, leader, *followers)
    source.sql(
        "CREATE DATABASE shop; CREATE TABLE shop.t (b LONGBLOB); INSERT INTO shop.t VALUES (REPEAT('x', 8000000))"
    )

    def is_protected():
        return followers[0].status()["protected"]

    wait_until(is_protected, 15)
    holds_for(is_protected, 12)


@pytest.mark.alone
@flavours(full=MYSQL, soak=NEWEST)
def test_a_follower_that_is_cut_off_delays_no_commit(busy):
    for partition in (follower_alone, one_link):
        check_pauses(busy, partition, 1, 1)
    busy.check_nothing_lost()


@flavours(full=MYSQL, soak=NEWEST)
def test_a_node_that_reaches_the_source_becomes_the_leader(busy):
    check_pauses(busy, leader_without_source, 20, 20, count=2)
    busy.check_nothing_lost()


@flavours(default=MARIADB, soak=NEWEST)
def test_no_commit_returns_while_no_two_nodes_reach_each_other(busy):
    one, two, three = busy.cluster
    for _ in rounds(1):
        busy.cluster.wait_protected()
        busy.network.cut(one, two, three)
        busy.network.cut(two, three)
        time.sleep(1)  # ACKs may still be on their way
        began = now()
        holds_for(lambda: not busy.ledger.commits(began), 4)
        busy.network.heal()
        busy.ledger.wait_commits(seconds=30)
    busy.check_nothing_lost()


@flavours(full=MYSQL, soak=NEWEST)
def test_nodes_that_cannot_log_in_are_named_and_get_accounts(busy):
    """The account is only for the leader's address, as when a single node gets company on other machines."""
    source, leader = busy.source, busy.cluster.leader()
    source.locally(f"RENAME USER follower TO follower@'{leader.host}'")
    source.kill_sessions(f"USER = 'follower' AND HOST NOT LIKE '{leader.host}:%'")
    wait_for(
        lambda: sorted(
            problem["subject"]
            for problem in leader.status()["problems"]
            if problem["kind"] == "member_cannot_reach_source"
        ),
        [f"node {node.id}" for node in busy.cluster.followers()],
        20,
    )
    verdict = leader.holdfast("status", "--check", check=False)
    assert verdict.status == 1 and "cannot log in to the source" in verdict.out
    leader.refused("member_change_refused", "member", "remove", leader.id)

    source.add_admin("ops")
    (remedy,) = {
        problem["command"] for problem in leader.status()["problems"] if problem["kind"] == "member_cannot_reach_source"
    }
    leader.holdfast(*remedy.replace("USER", "ops").split()[1:])
    wait_until(lambda: leader.holdfast("status", "--check", quiet=True), 20)
    busy.check_nothing_lost()


@flavours(full=MARIADB)
def test_a_node_that_is_cut_off_alone_does_not_release_a_protected_source(world):
    network = world.network()
    cluster = world.cluster(places=[network.place() for _ in range(3)])
    source = world.protected_source(cluster, place=network.place())
    source.add_admin("ops")
    leader, (lonely, third) = cluster.leader(), cluster.followers()
    with world.load(source):
        network.cut(lonely, leader, third)
        wait_until(lambda: dict(lonely.sql("SHOW STATUS"))["Holdfast_leader_id"] == "0")
        lonely.refused("still_acknowledged", "source", "release", "--db-user", "ops", "--accept-data-loss=test")
    assert source.semi_sync()["status"] == "ON"
