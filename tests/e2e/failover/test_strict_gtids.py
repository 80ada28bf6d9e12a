"""When gtid_strict_mode stops MariaDB's parallel appliers, later transactions may commit without the stopped one."""

import pytest

from harness import MARIADB, MARIADB_11, Unattended, flavours, wait_for, wait_until
from harness.topology import PARALLEL_APPLIERS


def modes(topology):
    return [
        int(server.value("SELECT @@gtid_strict_mode")) for server in (topology.source, topology.heir, topology.third)
    ]


def analyze_during_a_transaction(source, replica):
    """The ANALYZE takes the sequence number of a transaction that is being applied."""
    source.sql(
        "CREATE TABLE hf_load.other (id INT PRIMARY KEY); CREATE TABLE hf_load.t (id INT PRIMARY KEY, n INT); INSERT INTO hf_load.t VALUES (1, 0)"
    )
    replica.catch_up(source)
    with replica.connect() as reader:
        reader.sql("BEGIN; SELECT * FROM hf_load.t LOCK IN SHARE MODE")
        source.sql("UPDATE hf_load.t SET n = 1")
        wait_for(lambda: int(replica.sql("SHOW STATUS LIKE 'Innodb_row_lock_current_waits'")[0][1]), 1)
        replica.sql("ANALYZE TABLE hf_load.other PERSISTENT FOR ALL")


@flavours(full=[MARIADB, MARIADB_11])
def test_only_the_source_is_strict_and_maintenance_on_a_candidate_loses_nothing(world):
    topology = Unattended(world, config=PARALLEL_APPLIERS)
    topology.load(clients=4)
    assert modes(topology) == [1, 0, 0]
    topology.switch(topology.heir)
    assert modes(topology) == [1, 0, 0]
    old, heir = topology.source, topology.heir
    heir.restart()
    with world.allow_checks():
        wait_for(lambda: (heir.value("SELECT @@slave_parallel_threads"), modes(topology)), (16, [1, 0, 0]))

    analyze_during_a_transaction(old, heir)
    heir.catch_up(old)
    topology.ops("set", topology.third, "--no-candidate")
    topology.switch_off(old)
    topology.wait_failover()
    assert topology.source is heir and heir.value("SELECT n FROM hf_load.t") == 1
    topology.switch_on(old)
    wait_until(old.replicates)
    assert modes(topology) == [1, 0, 0]


@pytest.mark.background
@flavours(full=MARIADB)
def test_parallel_appliers_that_were_stopped_make_a_candidate_suspect(topology):
    topology.waive("gtid_strict_mode")
    topology.set("verify_rate=0")
    topology.heir.options += ["--gtid-strict-mode=ON", "--slave-parallel-threads=4"]
    topology.heir.restart()
    analyze_during_a_transaction(topology.source, topology.heir)
    wait_until(lambda: "filtered" in topology.conditions(topology.heir))
