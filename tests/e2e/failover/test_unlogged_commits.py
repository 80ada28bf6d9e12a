"""MariaDB keeps running if it cannot write its binlog. If it cannot create the next file, it even keeps committing.

A barrier ends such a server. These tests are about a source that has none.
"""

import pytest

from harness import MARIADB, MARIADB_11, Unattended, flavours, holds_for, limit, wait_for, wait_until
from harness.probe import kinds

from .test_availability import under_load

pytestmark = pytest.mark.background


def break_binlog(server):
    server.fail_rotation()
    assert not server.sql("SHOW MASTER STATUS")


def trusted_replicas(topology):
    return [
        server
        for server in (topology.heir, topology.third)
        if topology.cluster.any().rows(f"SHOW SERVERS {server.port}")[0]["Data"] == "trusted"
    ]


@flavours(default=MARIADB, soak=MARIADB_11)
def test_no_replica_is_promoted_after_the_source_has_restarted_with_its_binlog(world):
    topology = under_load(Unattended(world, barrier=False))
    source = topology.source
    break_binlog(source)
    wait_for(lambda: trusted_replicas(topology), [], limit(15))
    topology.switch_off(source)
    topology.switch_on(source)
    topology.wait_writes()
    topology.cluster.wait_protected()
    assert topology.cluster.variable("failover") != "ready"
    topology.switch_off(source)
    holds_for(lambda: topology.heir.read_only and topology.third.read_only, 3)


@flavours(full=MARIADB, soak=MARIADB_11)
def test_a_verification_does_not_clear_the_replicas_of_such_a_source(world):
    topology = Unattended(world, barrier=False, settings=["probe=off", "verify_rate=100"])
    source, cluster = topology.source, topology.cluster
    source.sql("CREATE TABLE hf_load.a (id INT PRIMARY KEY, n INT); INSERT INTO hf_load.a VALUES (1, 100)")
    break_binlog(source)
    source.sql("UPDATE hf_load.a SET n = 999")
    wait_for(lambda: trusted_replicas(topology), [], limit(70))
    assert cluster.variable("protected") == "no"
    topology.switch_off(source)
    topology.switch_on(source)
    wait_until(lambda: "replica_differs" in kinds(cluster), limit(60))
    holds_for(lambda: not trusted_replicas(topology), 5)


@flavours(full=MARIADB, soak=MARIADB_11)
def test_such_a_source_is_not_trusted_after_it_was_replaced(world):
    topology = under_load(Unattended(world, barrier=False, settings=["verify_rate=0"]))
    old = topology.source
    old.sql("USE hf_load; CREATE TABLE a (id INT PRIMARY KEY, n INT); INSERT INTO a SELECT seq, 0 FROM seq_1_to_300000")
    for load in topology.loads:
        load.stop()
    topology.heir.catch_up(old)
    break_binlog(old)
    old.sql("UPDATE hf_load.a SET n = 7 WHERE id = 200000")
    wait_for(lambda: trusted_replicas(topology), [], limit(15))
    topology.switch_off(old)
    topology.ops("failover", topology.heir, "--accept-data-loss", "the source is gone", "--waive", "filtered", "--yes")
    topology.switch_on(old)

    def row():
        return topology.cluster.any().rows(f"SHOW SERVERS {old.port}")[0]

    wait_until(lambda: row()["State"] in ("replica", "refused"), limit(60))
    assert (row()["State"], row()["Data"]) != ("replica", "trusted")


@flavours(full=MARIADB, soak=MARIADB_11)
def test_a_new_leader_does_not_take_such_a_source_for_one_that_hangs(world):
    topology = Unattended(world, barrier=False, settings=["probe=off", "failover_stall=5"])
    break_binlog(topology.source)
    topology.cluster.leader().kill()
    topology.load()
    holds_for(lambda: topology.heir.read_only and topology.third.read_only, 25)
    assert not trusted_replicas(topology)


@pytest.mark.on_disk
@flavours(full=MARIADB, soak=MARIADB_11)
def test_status_says_that_writes_are_down_while_the_binlog_cannot_be_written(world):
    topology = under_load(Unattended(world, barrier=False))
    binlog = topology.source.binlogs()[-1]
    if world.run("chattr", "+i", binlog, check=False).status:
        pytest.skip("a file cannot be made immutable here")
    world.cleanup.callback(world.run, "chattr", "-i", binlog)
    wait_until(lambda: kinds(topology.cluster) & {"source_disk_hangs", "commits_stalled"}, limit(20))
