"""The nodes have lost the source, but an operator reaches it. A release and a failover must not both happen."""

import pytest

from harness import MARIADB, Topology, check_refusal, flavours, holds_for, wait_until
from harness.cable import Cable


def cut_off_while_the_candidates_lag(world, topology):
    """Returns the sessions that hold the candidates back."""
    source = topology.source
    source.sql("CREATE DATABASE kept; CREATE TABLE kept.t (id INT PRIMARY KEY)")
    locks = []
    for server in (topology.heir, topology.third):
        server.catch_up(source)
        locks.append(world.cleanup.enter_context(server.connect()))
        locks[-1].sql("LOCK TABLES kept.t READ")
    source.sql("INSERT INTO kept.t VALUES (1)")
    topology.cluster.wait_variable("source_fence", "until restart|holds")
    topology.cables[source].cut()
    topology.cables[source].disconnect()
    topology.cluster.wait_variable("source_phase", "wait|connecting|preparing")
    return locks


def check_source_stays(topology, locks):
    for lock in locks:
        lock.sql("UNLOCK TABLES")
    topology.source.sql("INSERT INTO kept.t VALUES (2)")
    holds_for(lambda: topology.heir.read_only and topology.third.read_only, 8)


@flavours(full=MARIADB)
def test_a_promotion_that_waits_for_its_candidate_notices_a_release(world):
    topology = Topology(world, cables=True).prepare()
    locks = cut_off_while_the_candidates_lag(world, topology)
    promotion = world.start(
        *topology.cluster.any().command(*topology.ops_words("failover", topology.heir)),
        "--format",
        "json",
        log="promote.log",
    )
    holds_for(lambda: promotion.running, 3)
    topology.cluster.holdfast("source", "release", f"127.0.0.1:{topology.source.port}", "--db-user", "ops")
    check_refusal(promotion.result(30), "source_not_fenced|source_answers")
    check_source_stays(topology, locks)


@flavours(full=MARIADB)
def test_a_release_whose_answer_is_lost_prevents_the_failover(world):
    topology = Topology(world, gates=True, cables=True)
    topology.enable_failover()
    own = Cable(world, topology.source)
    world.cleanup.callback(own.close)
    own.lose_answer(matching="_enabled = OFF")
    locks = cut_off_while_the_candidates_lag(world, topology)
    wait_until(lambda: topology.cluster.variable("failover") != "ready")
    topology.cluster.refused("server_unreachable", "source", "release", own.address, "--db-user", "ops")
    check_source_stays(topology, locks)


@pytest.mark.background
@flavours(full=MARIADB)
def test_a_new_protection_does_not_rely_on_what_the_release_says_to_remove(topology):
    topology.enable_failover()
    source = topology.source
    assert "through the gate" in topology.ops("release").text
    source.stop()
    source.gate_file = None
    source.start()
    topology.ops("protect", source, "--yes")
    topology.ops("manage", "--auto")
    wait_until(lambda: "gate" in topology.conditions(source))
    assert topology.cluster.variable("failover") != "ready"


@flavours(full=MARIADB)
def test_no_command_advises_to_switch_semi_sync_off_behind_the_clusters_back(world):
    cluster, source = world.cluster(), world.server("source")
    source.add_admin("ops")
    cluster.holdfast("source", "protect", source.address, "--db-user", "ops", "--yes")
    cluster.holdfast("source", "stop", "--yes")
    source.kill_sessions("COMMAND = 'Binlog Dump'")
    wait_until(lambda: not source.semi_sync()["clients"])
    said = cluster.holdfast("source", "repair", "--account", "existing", "--db-user", "ops", check=False)
    assert "holdfast source release" in said.err and "SET GLOBAL" not in said.err
