"""All MariaDB servers lose power during DDL."""

import time

import pytest

from harness import MARIADB, MARIADB_11, flavours, holds_for, limit, wait_for, wait_until
from harness.relaxed import Powered

pytestmark = pytest.mark.background  # a rebuilt server rejoins only while the verification runs


@pytest.mark.timeout(900)
@flavours(full=[MARIADB], soak=[MARIADB_11])
def test_definitions_that_the_server_does_not_sync(world):
    topology = Powered(world)
    old, candidates = topology.source, [topology.heir, topology.third]
    topology.power.sync()
    old.sql(
        "CREATE DATABASE hf_new COLLATE utf8mb4_bin; CREATE TABLE hf_load.p (id INT) PARTITION BY HASH (id) PARTITIONS 2"
    )
    for server in candidates:
        server.catch_up(old)
    time.sleep(limit(2))
    topology.power.cut(*topology.servers, *topology.cluster)
    for server in candidates:
        assert (server.dir / "data/hf_new/db.opt").read_bytes() and (server.dir / "data/hf_load/p.par").read_bytes()
    topology.power.restore(*topology.cluster, *topology.servers)
    topology.check()


@pytest.mark.timeout(900)
@flavours(full=[MARIADB])
def test_a_candidate_that_does_not_sync_is_not_promoted_after_a_power_cut(world):
    """It could keep the RENAME but lose its position, and swap the tables again without an error. Nobody can tell
    whether it has, so the test leaves it intact: a torn RENAME would stop its applier, and hide the distrust.
    """
    topology = Powered(world)
    old, unsynced, durable = topology.source, topology.heir, topology.third
    unsynced.options += ["--sync-binlog=0", "--innodb-flush-log-at-trx-commit=2", "--innodb-flush-log-at-timeout=60"]
    unsynced.restart()
    topology.wait_whole()
    topology.ops("set", unsynced, "--priority", "10")
    wait_for(lambda: topology.conditions(unsynced), ["durability"])
    old.sql(
        "INSERT INTO hf_load.a VALUES (1); RENAME TABLE hf_load.a TO hf_load.swap, hf_load.b TO hf_load.a, hf_load.swap TO hf_load.b;"
        "INSERT INTO hf_load.a VALUES (2)"
    )
    for server in unsynced, durable:
        server.catch_up(old)
    topology.power.sync()
    topology.power.cut(*topology.servers, *topology.cluster)
    topology.power.restore(unsynced)
    unsynced.wait_up()
    topology.power.restore(*topology.cluster)
    wait_until(topology.cluster.leader)
    holds_for(lambda: unsynced.read_only, 15)
    topology.power.restore(durable)
    durable.wait_up()
    wait_until(lambda: not (unsynced.read_only and durable.read_only), limit(60))
    assert unsynced.read_only and durable.value("SELECT SUM(id) FROM hf_load.a") == 2
