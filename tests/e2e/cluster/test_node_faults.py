"""Nodes die, hang and come back while clients commit. The commits go on by themselves, and none is lost."""

import pytest

from harness import ALL, BusySource, MARIADB, MYSQL, NEWEST, check_times, flavours, rounds, wait_until


@pytest.fixture
def busy(world):
    return BusySource(world)


def check_no_strangers(busy):
    """The connections of a former leader, and those for early ACKs, are not taken for another replica's."""
    busy.cluster.wait_protected()
    assert "check=other_clients state=critical" not in busy.cluster.log_text()


def kill_and_start(busy, node):
    pause = busy.pause_after(node.kill)
    check_no_strangers(busy)
    node.start()
    return pause


def hang(busy, node, then=lambda: None):
    """MariaDB keeps the dump of a leader that hangs, until the next leader ends it."""
    pause = busy.pause_after(lambda: (node.pause(), then()))
    wait_until(lambda: busy.source.semi_sync()["clients"] == 1, 10)
    node.resume()
    return pause


def transfer_leader(busy):
    return busy.pause_after(lambda: busy.cluster.followers()[0].holdfast("member", "lead"))


def kill_all(busy):
    def fault():
        for node in busy.cluster:
            node.kill()
        busy.cluster.start()

    return busy.pause_after(fault)


def restart_source(busy):
    busy.load.stop()
    busy.source.restart()
    busy.cluster.wait_protected()
    busy.load = busy.world.load(busy.source)


@pytest.mark.alone
@flavours(default=MYSQL, full=MARIADB, soak=ALL)
def test_commits_go_on_when_a_node_is_killed_or_the_leader_is_transferred(busy):
    cluster = busy.cluster
    # Tools find the leader in the source's list of replicas.
    wait_until(
        lambda: (
            (cluster.leader().host, cluster.leader().port)
            in [(row["Host"], row["Port"]) for row in busy.source.rows("SHOW REPLICAS")]
        ),
        10,
    )

    pauses = [kill_and_start(busy, cluster.leader()) for _ in rounds(3)]
    check_times("the leader is killed", pauses, 0.5, 1)
    pauses = [kill_and_start(busy, cluster.followers()[0]) for _ in rounds(1)]
    check_times("a follower is killed", pauses, 1, 1)
    pauses = [transfer_leader(busy) for _ in rounds(2)]
    check_times("a leader transfer", pauses, 1, 1)
    check_no_strangers(busy)
    busy.check_nothing_lost()


@pytest.mark.alone
@flavours(full=MARIADB, soak=NEWEST)
def test_commits_go_on_when_the_leader_hangs(busy):
    pauses = [hang(busy, busy.cluster.leader()) for _ in rounds(3)]
    check_times("the leader hangs", pauses, 2.5, 5)
    busy.check_nothing_lost()


@pytest.mark.alone
@flavours(full=MYSQL, soak=ALL)
def test_the_next_leader_needs_no_login(busy):
    """On MySQL, CREATE USER holds a lock while it waits for its ACK, and every login needs that lock."""
    for number in rounds(2):
        created = []
        pause = hang(
            busy,
            busy.cluster.leader(),
            lambda: created.append(busy.world.background(busy.source.sql, f"CREATE USER user{number}")),
        )
        created[0].result(10)
        check_times("the leader hangs during CREATE USER", [pause], 5)
    busy.check_nothing_lost()


@flavours(full=MYSQL, soak=NEWEST)
def test_commits_go_on_when_all_nodes_are_killed_or_the_source_restarts(busy):
    for _ in rounds(1):
        check_times("all nodes are killed", [kill_all(busy)], 20)
        restart_source(busy)
    busy.check_nothing_lost()
