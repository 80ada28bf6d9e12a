"""A node that lacks more than the others keep in their log fetches the binlog files."""

import time

import pytest

from harness import MARIADB, MYSQL, NEWEST, flavours, wait_until
from harness.footprint import memory

BEGUN, FETCHED = "fetching binlog files that this node lacks", "fetched files installed"


@pytest.fixture
def cluster(world):
    return world.cluster()


@pytest.fixture
def source(world, cluster):
    source = world.protected_source(cluster)
    source.sql("CREATE TABLE hf_load.big (id INT NOT NULL AUTO_INCREMENT PRIMARY KEY, v LONGTEXT NOT NULL)")
    write_mib(source, 5)
    for node in cluster:
        node.wait_files_equal(source)
    return source


def write_mib(source, count):
    with source.connect() as session:
        for number in range(1, count + 1):
            session.sql("INSERT INTO hf_load.big (v) VALUES (REPEAT(UUID(), 29127))")
            if number % 60 == 0:
                session.sql("FLUSH BINARY LOGS")


def wait_log_after(action, node, text):
    before = node.log_text().count(text)
    action()
    wait_until(lambda: node.log_text().count(text) > before, 120, f"{node} says '{text}'")


def check_has_files(node, source, **options):
    """Fetched files come with their indexes, so that no reader has to wait for one."""
    node.wait_files_equal(source, **options)
    for file in node.binlogs():
        assert (node.dir / "data/index" / file.parent.name / f"{file.name}.idx").stat().st_size


@flavours(default=MARIADB, soak=NEWEST)
def test_a_node_that_was_away_fetches_the_files_and_its_replica_goes_on(world, cluster, source):
    node = cluster.followers()[0]
    replica = world.replica(node)
    replica.catch_up(source)
    node.kill()
    write_mib(source, 160)
    wait_log_after(node.start, node, FETCHED)
    check_has_files(node, source)
    replica.catch_up(source)
    assert replica.content() == source.content()
    node.holdfast("log", "verify")


@flavours(full=MYSQL, soak=NEWEST)
def test_a_node_may_be_killed_again_and_again_while_it_fetches(cluster, source):
    node = cluster.followers()[0]
    cluster.holdfast("setting", "set", "fetch_rate=10M")
    node.kill()
    write_mib(source, 160)
    for seconds in (0.2, 0.4, 0.6, 0.8):
        wait_log_after(node.start, node, BEGUN)
        time.sleep(seconds)
        node.kill()
    assert FETCHED not in node.log_text()

    cluster.holdfast("setting", "set", "fetch_rate=0")
    write_mib(source, 20)
    wait_log_after(node.start, node, FETCHED)
    check_has_files(node, source)
    assert not [file for file in node.dir.glob("data/fetch/**/*") if file.is_file()]


@flavours(full=MYSQL, soak=NEWEST)
def test_a_node_drops_the_files_that_were_purged_while_it_was_away(cluster, source):
    node = cluster.followers()[0]
    node.kill()
    write_mib(source, 130)
    newest = source.binlogs()[-1].name
    cluster.leader().holdfast("log", "purge", "--to", newest, "--force")
    wait_log_after(node.start, node, FETCHED)
    check_has_files(node, source, first=newest)
    assert [file.name for file in node.binlogs()] == [newest]


@flavours(full=MYSQL, soak=NEWEST)
def test_the_leader_keeps_nothing_for_a_node_that_hangs_and_a_new_node_fetches_everything(cluster, source):
    leader, node = cluster.leader(), cluster.followers()[0]
    write_mib(source, 100)  # from now on the leader's log is as long as it gets
    node.wait_files_equal(source)
    node.pause()
    before = memory(leader.process.pid)
    write_mib(source, 260)
    assert memory(leader.process.pid) - before <= 120 << 20
    wait_log_after(node.resume, node, FETCHED)
    check_has_files(node, source)

    new = cluster.new_node(4, leader)
    leader.holdfast("member", "add", 4, new.raft_address, "--wait", "120")
    wait_until(lambda: [member["role"] for member in new.json("member", "list") if member["self"]] == ["voter"], 10)
    check_has_files(new, source)
    assert FETCHED in new.log_text()
