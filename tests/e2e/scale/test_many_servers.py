"""Dozens of candidates, and hundreds of former servers. HOLDFAST_REPLICAS=30 is the full size."""

import os

import pytest

from harness import MARIADB, Topology, flavours

REPLICAS = int(os.environ.get("HOLDFAST_REPLICAS", 18))


@pytest.mark.timeout(900)
@flavours(full=MARIADB)
def test_one_command_names_all_candidates_and_a_failover_finds_the_last_one(world):
    topology = Topology(world, http=False).prepare()
    more = [world.server(f"db{n}", wait=False, config="read_only = ON") for n in range(4, REPLICAS + 2)]
    for replica in more:
        replica.wait_up()
        replica.replicate_from(topology.source, tls=False)
    for replica in more:
        replica.catch_up(topology.source)
    topology.cluster.holdfast(
        "replica", "move", *(replica.address for replica in more), "--db-user", "ops", timeout=300
    )
    topology.ops("set", "--candidate", topology.heir, topology.third, *more, timeout=300)
    topology.ops("set", "--candidate", "--priority", "9", more[-1])
    topology.source.kill()
    topology.promote()
    assert topology.cluster.variable("source") == more[-1].address


@pytest.mark.full
def test_a_new_server_id_every_day_does_not_fill_the_records(world):
    node = world.cluster(1).leader()
    node.sql("ALTER SERVER 1 SET filtered = 1")
    for n in range(2, 400):
        node.sql(f"ALTER SERVER {n} SET address = 'db{n}:3306'; ALTER SERVER {n} SET address = ''")
    assert [row["Server_id"] for row in node.rows("SHOW SERVERS")] == [1]

    for n in range(1000, 1064):
        node.sql(f"ALTER SERVER {n} SET address = 'db{n}:3306', candidate = 1")
    node.refused("limit_exceeded", "sql", "ALTER SERVER 2000 SET candidate = 1")
