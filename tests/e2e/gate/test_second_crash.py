"""A source crashes again while it restarts, before the cluster has read its last transactions."""
import shutil

import pytest

from harness import BOTH, MARIADB, MYSQL, NEWEST, Topology, flavours, wait_until
from gate.test_rewind import ROW, hang, has_row


def crash_at_the_end_of_the_recovery(source):
    """InnoDB has committed the waiting transactions, and no change to the binlog files has reached the disk."""
    binlog, before = source.dir / "binlog", source.dir / "binlog-before"
    shutil.copytree(binlog, before)
    source.start()
    assert source.closed and has_row(source)
    source.sql("FLUSH NO_WRITE_TO_BINLOG ENGINE LOGS")
    source.kill()
    shutil.rmtree(binlog)
    before.rename(binlog)


@flavours(default=MYSQL, full=MARIADB, soak=NEWEST)
def test_a_source_is_not_rewound_after_its_crash_recovery_has_begun(world, topology):
    old = topology.source
    hang(topology, ROW)  # the cluster has stopped following, so it takes nothing from this source
    old.kill()
    crash_at_the_end_of_the_recovery(old)
    topology.promote(topology.heir)
    topology.rewind_refused("tail_not_rewindable", old)

    note = old.dir / "data/holdfast-gate.crash"
    this_recovery = note.read_text()
    note.write_text(this_recovery.replace(old.binlogs()[-1].name, "mysql-bin.000000"))
    topology.rewind(old, "--dry-run")  # the recovery after an earlier crash is no obstacle
    note.write_text(this_recovery)
    old.start(wait=False)
    topology.wait_state(old, "blocked")
    assert not list(old.dir.glob("binlog/cut-*"))
