"""After `source release` without a majority, the nodes that return must not drop the commits since then."""

import time

import pytest

from harness import BOTH, MARIADB, MYSQL, PASSWORD, Topology, check_refusal, flavours, holds_for, wait_for, wait_until
from harness.sql import Session

RELEASED = "source release has run without a majority"
SNAPSHOT_S = 3  # by then a node's snapshot has a change of the source or of an account


def release_and_crash(world, down=()):
    """Only node 1 is left for the release, and the servers in `down` miss it. The source commits, and dies."""
    topology = Topology(world, gates=True)
    topology.enable_failover()
    cluster, source = topology.cluster, topology.source
    source.sql("CREATE DATABASE kept; CREATE TABLE kept.t (id INT PRIMARY KEY)")
    if source.is_mariadb:  # the gates learn of managed mode a moment later, and keep that for a start without nodes
        wait_until(lambda: all(any(server.dir.rglob("holdfast-gate.strict")) for server in topology.servers))
    for each in (cluster[2], cluster[3], *(topology.servers[n] for n in down)):
        each.kill()
    wait_until(lambda: dict(cluster[1].sql("SHOW STATUS"))["Holdfast_leader_id"] == "0")
    released = cluster[1].holdfast(*topology.ops_words("release", "--accept-data-loss=test"))
    assert ("the release is not marked on" in released.text) == bool(down)
    source.sql("INSERT INTO kept.t VALUES (1)")
    source.kill()
    cluster[1].kill()
    for n in down:
        topology.servers[n].start()
    return topology


def check_no_failover(topology):
    topology.cluster.wait_variable("failover_reason", RELEASED)
    holds_for(lambda: topology.cluster.variable("source") == topology.source.address, 8)
    topology.refused("loss_not_accepted: holdfast source release", "failover", topology.heir)


@flavours(full=BOTH)
def test_the_candidates_tell_nodes_that_have_missed_the_release(world):
    topology = release_and_crash(world)
    cluster, source = topology.cluster, topology.source
    assert source.is_mariadb or topology.heir.value("SELECT @@super_read_only")
    for n in (2, 3):
        cluster[n].start()
    check_no_failover(topology)

    source.start()
    wait_until(lambda: not source.read_only)
    topology.ops("protect", source, "--yes")
    topology.wait_failover_ready()
    assert topology.heir.value("SELECT COUNT(*) FROM kept.t") == 1


@flavours(full=MYSQL)
def test_a_replica_that_was_never_prepared_is_marked_too(protected):
    cluster = protected.cluster
    cluster.wait_variable("source_fence", "until restart")
    cluster[2].kill()
    cluster[3].kill()
    wait_until(lambda: dict(cluster[1].sql("SHOW STATUS"))["Holdfast_leader_id"] == "0")
    cluster[1].holdfast(*protected.ops_words("release", "--accept-data-loss=test"))
    protected.source.kill()
    cluster[1].kill()
    cluster[2].start()
    cluster[3].start()
    cluster.wait_variable("source_phase", "off|wait|connecting|preparing")
    protected.refused("loss_not_accepted: holdfast source release", "failover", protected.heir)


@pytest.mark.background
@flavours(full=MARIADB)
def test_the_node_remembers_the_release_and_tells_the_cluster(world):
    topology = release_and_crash(world, down=(1, 2))
    cluster = topology.cluster
    for n in (1, 2):
        cluster[n].start()
    wait_for(lambda: "released" in topology.conditions(topology.source), True)
    cluster[3].start()
    cluster[1].kill()
    check_no_failover(topology)


@pytest.mark.full
def test_a_node_does_not_start_with_an_unreadable_mark(world):
    node = world.cluster(1)[1]
    node.stop()
    (node.dir / "data/released").write_bytes(b"\1")
    node.start(wait=False)
    assert node.wait_exit() and "whether the source was released" in node.log.read_text()


@flavours(full=MARIADB)
def test_a_node_that_starts_alone_knows_the_present_source_and_accounts(topology):
    cluster, source = topology.cluster, topology.heir
    topology.ops("switchover", source)
    cluster.add_user("late")
    time.sleep(SNAPSHOT_S)
    for node in cluster:
        node.kill()
    cluster[2].start()
    with Session(host=cluster[2].host, port=cluster[2].port, user="late", password=PASSWORD) as session:
        assert session.sql("SELECT 1")
    cluster[2].holdfast(*topology.ops_words("release", "--accept-data-loss=test"))
    source.sql("CREATE DATABASE goes_on")


@flavours(full=MARIADB, soak=BOTH)
def test_a_node_that_has_missed_a_failover_does_not_release_the_old_source(world):
    topology = Topology(world).prepare()
    cluster, old = topology.cluster, topology.source
    lone = cluster.followers()[-1]
    time.sleep(SNAPSHOT_S)
    lone.stop()
    old.pause()
    topology.ops("failover", topology.heir, "--force")
    for node in cluster:
        if node is not lone:
            node.kill()
    old.resume()
    lone.start()
    lone.refused("source_changing", *topology.ops_words("release", "--accept-data-loss=test"))
    assert old.semi_sync()["status"] == "ON"
    assert not topology.heir.sql("SELECT 1 FROM mysql.user WHERE User = 'holdfast_released'")


@flavours(full=MARIADB)
def test_a_failover_notices_a_mark_that_comes_while_it_runs(world):
    topology = Topology(world).prepare()
    cluster = topology.cluster
    cluster.wait_variable("source_fence", "until restart")
    topology.source.kill()
    cluster.wait_variable("source_phase", "wait|connecting")
    promote = world.start(
        *cluster.any().command(*topology.ops_words("failover", topology.heir)),
        "--format",
        "json",
        log="promote.log",
        env={"HOLDFAST_PAUSE_AFTER": "closed"},
    )
    wait_until(lambda: promote.paused)
    topology.heir.locally("CREATE USER holdfast_released@localhost")
    promote.resume()
    check_refusal(promote.result(), "source_released")
    assert topology.heir.read_only and topology.change()["step"] == "undone"


@flavours(full=MYSQL, soak=MARIADB)
def test_the_commits_are_not_cut_although_the_cluster_finds_no_mark(world):
    topology = release_and_crash(world, down=(1, 2))
    cluster, source = topology.cluster, topology.source
    for n in (2, 3):
        cluster[n].start()
    wait_for(lambda: [topology.change()[part] for part in ("kind", "step")], ["auto", "done"], 60)
    topology.rewind_refused("source_released", source)
