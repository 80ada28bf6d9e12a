"""The archive with very large GTID sets, with thousands of files, and with a distant service."""
import time
from pathlib import Path

import pytest

from harness import MYSQL, Uploads, flavours, wait_for
from harness.long_binlog import replace_binlog


def archiving(world, s3=None, size=3, **binlog):
    """A cluster that has copied such a binlog. Its archive is not set yet."""
    cluster, source = world.cluster(size), world.server("source")
    replace_binlog(source, **binlog)
    source.add_user("follower")
    cluster.follow(source, "start=oldest")
    cluster.wait_variable("committed_position", source.binlogs()[-1].name, 60)
    return Uploads(world, cluster, s3), source


def loop_seconds(node):
    """The processor time of the thread that sends the ACKs."""
    return int(Path(f"/proc/{node.process.pid}/schedstat").read_text().split()[0]) / 1e9


@flavours(full=MYSQL)
@pytest.mark.parametrize("uuids", [500, 10000])  # with the latter, one file exceeds the size of an answer
def test_the_archive_takes_moves_and_expires_files_with_a_large_gtid_set(world, uuids):
    uploads, source = archiving(world, files=6, uuids=uuids)  # without transactions, so without a time
    cluster = uploads.cluster
    source.sql("CREATE DATABASE newest")
    uploads.set().wait_caught_up(30)
    uploads.check()
    wait_for(lambda: bool(uploads.show()["archive"]["first_time"]), True)
    uploads.set().wait_caught_up(30)  # the members compare the location with the list of files

    source.sql("FLUSH BINARY LOGS")
    cluster.holdfast("setting", "set", "archive_expire=1")
    wait_for(lambda: uploads.show()["archive"]["oldest_file"], f"1/{source.binlogs()[-1].name}", 30)


@flavours(full=MYSQL)
def test_the_loop_does_not_compute_the_gtid_sets_for_the_uploader(world):
    uploads, _ = archiving(world, size=1, files=1000, file_size=2000, uuids=500)
    node = uploads.cluster.leader()

    def cost(statement):
        before = loop_seconds(node)
        for _ in range(50):
            node.rows(statement)
        return loop_seconds(node) - before

    cheap, files = cost("SHOW ARCHIVE"), cost("SHOW ARCHIVE FILES")
    print(f"50 statements take {files:.4f} s of the loop, and 50 cheap ones {cheap:.4f} s")
    assert files < cheap + 50 * 0.0005
