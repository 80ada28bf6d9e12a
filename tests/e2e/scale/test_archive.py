"""The archive with very large GTID sets, with thousands of files, and with a distant service."""

import threading
from pathlib import Path

import pytest

from harness import MYSQL, Uploads, flavours, holds_for, wait_for
from harness.long_binlog import replace_binlog

SEGMENT = 8 << 20


def archiving(world, s3=None, **binlog):
    """A cluster that has copied such a binlog. Its archive is not set yet."""
    cluster, source = world.cluster(1), world.server("source")
    replace_binlog(source, **binlog)
    source.add_user("follower")
    cluster.follow(source, "start=oldest")
    cluster.wait_variable("committed_position", source.binlogs()[-1].name, 60)
    return Uploads(world, cluster, s3), source


def loop_seconds(node):
    """The processor time of the thread that sends the ACKs."""
    return int(Path(f"/proc/{node.process.pid}/schedstat").read_text().split()[0]) / 1e9


@flavours(full=MYSQL)
@pytest.mark.parametrize("uuids", [500, 4000])  # with the latter, one file exceeds the size of an answer
def test_the_archive_takes_moves_and_expires_files_with_a_large_gtid_set(world, uuids):
    uploads, source = archiving(world, files=6, uuids=uuids)  # without transactions, so without a time
    cluster = uploads.cluster
    source.sql("CREATE DATABASE newest")
    uploads.set().wait_caught_up(30)
    uploads.check()
    wait_for(lambda: bool(uploads.show()["archive"]["first_recoverable"]), True)
    uploads.set().wait_caught_up(30)  # the members compare the location with the list of files

    source.sql("FLUSH BINARY LOGS")
    cluster.holdfast("setting", "set", "replica_grace=0")
    cluster.holdfast("setting", "set", "archive_expire=1")
    wait_for(lambda: uploads.show()["archive"]["oldest_file"], f"1/{source.binlogs()[-1].name}", 30)


@flavours(full=MYSQL)
def test_the_loop_does_not_compute_the_gtid_sets_for_the_uploader(world):
    uploads, _ = archiving(world, files=1000, file_size=2000, uuids=500)
    node = uploads.cluster.leader()

    def cost(statement):
        with node.connect(use_unicode=False) as session:
            before = loop_seconds(node)
            for _ in range(50):
                session.sql(statement)
            return loop_seconds(node) - before

    cheap, files = cost("SHOW ARCHIVE FILES OLDEST"), cost("SHOW ARCHIVE FILES")
    print(f"50 statements take {files:.4f} s of the loop, and 50 without GTID sets {cheap:.4f} s")
    assert files < 1.5 * cheap + 50 * 0.0005


@flavours(full=MYSQL)
def test_segments_are_written_together_and_none_counts_before_an_earlier_one(world):
    s3 = world.s3()
    uploads, source = archiving(world, s3, files=2, file_size=4 * SEGMENT + 1000)
    first, second = (file.name for file in source.binlogs()[:2])
    released = threading.Event()
    s3.proxy.call(lambda _: released.wait(60), "PUT", f"{first}/{SEGMENT:013}-")
    uploads.set()

    def written(name):
        return sum(put.status == 200 and put.key.endswith(".zst") for put in s3.proxy.seen("PUT", name))

    wait_for(lambda: (written(first), written(second)), (4, 5))
    holds_for(lambda: uploads.position() <= (f"1/{first}", SEGMENT) and not s3.keys("/files/"), 2)
    released.set()
    uploads.check()
