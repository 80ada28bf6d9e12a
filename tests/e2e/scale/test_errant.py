"""Harmless errant transactions in a binlog that takes long to read."""
import re
from pathlib import Path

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
    result = topology.ops("check", topology.heir, check=False)
    assert "unknown" not in result.out and "harmless" in result.out, result.out


@flavours(full=MYSQL)
def test_the_files_between_two_errant_transactions_are_not_read(world):
    topology = Topology(world, http=False).prepare()
    heir = topology.heir

    def bytes_read():
        return int(re.search(r"rchar: (\d+)", Path(f"/proc/{heir.process.pid}/io").read_text())[1])

    heir.sql("FLUSH PRIVILEGES; FLUSH LOCAL BINARY LOGS")
    write_megabytes(topology, 40)
    heir.sql("FLUSH LOCAL BINARY LOGS; FLUSH PRIVILEGES")
    before = bytes_read()
    result = topology.ops("check", heir, check=False)
    assert "unknown" not in result.out and "harmless" in result.out, result.out
    assert bytes_read() - before < 20 << 20
