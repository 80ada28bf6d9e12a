"""A source writes more than the cluster sustains. Commits slow down, and nothing else changes."""

import os
import time

import pytest

from harness import MYSQL, SickDisk, Uploads, flavours, limit, now, wait_for, wait_until
from harness.bulk import Bulk


def saturated(node):
    return next(member["saturated"] for member in node.json("member", "list") if member["id"] == node.id)


@pytest.mark.alone
@flavours(full=MYSQL)
def test_binlog_files_that_are_written_more_slowly_than_the_log(world):
    cluster = world.cluster(start=False)
    disks = [SickDisk(world, node) for node in cluster]
    cluster.start()
    source, leader = world.protected_source(cluster), cluster.leader()
    uploads, term = Uploads(world, cluster).set(), cluster.variable("term")
    for disk in disks:
        disk.narrow_binlog()
    began, bulk = now(), Bulk(world, source, rate=100)
    bulk.wait_megabytes(250)
    assert "leader, saturated disk" in leader.holdfast("status").out
    for _ in range(3):
        uploads.wait_progress(20)
        assert not leader.sql("SHOW BINARY LOGS; SHOW WARNINGS")
    assert bulk.longest_pause(began) < limit(1)
    bulk.stop()
    wait_for(lambda: saturated(leader), None, 30)
    assert cluster.variable("term") == term
    uploads.check()


@pytest.mark.alone
@flavours(full=MYSQL)
def test_a_new_leader_does_not_wait_for_its_binlog_files(world):
    """Both followers have left 128 MiB unwritten, for which their disks need more than six seconds."""
    cluster = world.cluster(start=False)
    disks = {node: SickDisk(world, node) for node in cluster}
    cluster.start()
    source, leader = world.protected_source(cluster), cluster.leader()
    for node in cluster.followers():
        disks[node].narrow_binlog()
    bulk = Bulk(world, source, rate=100)
    bulk.wait_megabytes(300)
    began = now()
    leader.kill()
    bulk.wait_megabytes(350)
    assert bulk.longest_pause(began) < limit(1.5)
    bulk.stop()


@pytest.mark.alone
@flavours(full=MYSQL)
def test_a_leader_with_a_saturated_processor_keeps_the_lead(world):
    """Each node's event loop shares one processor with a dozen programs that never wait."""
    cluster = world.cluster()
    source, leader = world.protected_source(cluster), cluster.leader()
    term, processor = cluster.variable("term"), {min(os.sched_getaffinity(0))}
    hogs = [world.start("sh", "-c", "while :; do :; done", log="hog.log") for _ in range(12)]
    for process in hogs + [node.process for node in cluster]:
        os.sched_setaffinity(process.pid, processor)
    bulk = Bulk(world, source, rate=200, clients=32)
    wait_for(lambda: saturated(leader), "processor")
    time.sleep(20)
    assert cluster.variable("term") == term
    assert not leader.status()["problems"]
    bulk.stop()


@pytest.mark.on_disk
@flavours(full=MYSQL)
def test_a_purge_leaves_a_file_whole_that_somebody_else_has(world):
    cluster = world.cluster()
    source, node = world.protected_source(cluster), cluster.leader()
    bulk = Bulk(world, source, rate=100)
    for megabytes in (30, 60, 90, 120):
        bulk.wait_megabytes(megabytes)
        source.sql("FLUSH BINARY LOGS")
    bulk.stop()
    node.wait_files_equal(source)
    opened, linked, moved, _ = [file for file in node.binlogs() if file.stat().st_size > 20e6][:4]
    sizes = [file.stat().st_size for file in (opened, linked, moved)]
    os.link(linked, world.dir / "link")
    moved.symlink_to(moved.rename(world.dir / "target"))
    with open(opened, "rb") as reader:
        cluster.holdfast("log", "purge", "--to", node.binlogs()[-1].name, "--force", "--yes")
        wait_until(lambda: len(node.binlogs()) == 1 and not list((node.dir / "data/trash").iterdir()))
        assert [len(reader.read()), *((world.dir / name).stat().st_size for name in ("link", "target"))] == sizes
