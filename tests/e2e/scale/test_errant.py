"""Harmless errant transactions in a binlog that takes long to read."""

from harness import MARIADB, MYSQL, Topology, flavours


def write_megabytes(topology, count):
    topology.source.sql("CREATE TABLE IF NOT EXISTS hf_load.big (v MEDIUMBLOB)")
    topology.source.sql("INSERT INTO hf_load.big VALUES (REPEAT('x', 1 << 20));" * count)
    topology.heir.catch_up(topology.source)


@flavours(full=MARIADB)
def test_a_candidate_whose_binlog_is_slow_to_read_is_not_refused_for_a_flush(world):
    topology = Topology(world, cables=True, http=False).prepare()
    write_megabytes(topology, 12)
    topology.heir.sql("FLUSH PRIVILEGES")
    topology.cables[topology.heir].seconds_per_mb = 1
    assert topology.cluster.json(*topology.ops_words("check", topology.heir), timeout=200)["harmless"]


@flavours(full=MYSQL)
def test_the_files_between_two_errant_transactions_are_not_read(world):
    topology = Topology(world, http=False).prepare()
    heir = topology.heir
    heir.sql("FLUSH PRIVILEGES; FLUSH LOCAL BINARY LOGS")
    write_megabytes(topology, 1)
    heir.sql("FLUSH LOCAL BINARY LOGS; FLUSH PRIVILEGES")
    with open(heir.binlogs()[-2], "r+b") as between:  # a search that read this file would fail
        between.seek(400)
        between.write(b"\xff" * 2000)
    assert topology.cluster.json(*topology.ops_words("check", heir), timeout=200)["harmless"]
