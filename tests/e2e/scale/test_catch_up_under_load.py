"""A node that was away returns while the source keeps writing."""

import pytest

from harness import MYSQL, SickDisk, flavours, wait_until
from harness.bulk import MB, Bulk, wait_back_on_log


@pytest.mark.alone
@flavours(full=MYSQL)
def test_a_node_returns_although_the_log_is_dropped_faster_than_it_installs_a_snapshot(world):
    """Until then, each of its syncs takes 60 ms. So an installation takes longer than 64 MiB of log last."""
    cluster = world.cluster()
    cluster.holdfast("setting", "set", "fastest_leader=off")
    source = world.protected_source(cluster)
    leader, node = cluster.leader(), cluster.followers()[0]
    bulk = Bulk(world, source, rate=50)
    bulk.wait_megabytes(500)
    node.kill()
    bulk.wait_megabytes(700)
    disk = SickDisk(world, node)
    disk.slow(0.06)
    node.start()
    wait_until(lambda: "fetched files installed" in node.log_text(), 120)
    disk.heal()
    wait_back_on_log(node, leader, 60)
    bulk.stop()
    node.wait_files_equal(source)
    node.holdfast("log", "verify")


@flavours(full=MYSQL)
def test_a_node_writes_only_what_it_has_missed_and_says_how_long_it_needs(world):
    cluster = world.cluster()
    source = world.protected_source(cluster)
    node = cluster.followers()[0]
    bulk = Bulk(world, source, rate=100)
    bulk.wait_megabytes(400)
    node.kill()
    bulk.wait_megabytes(520)
    bulk.stop()
    cluster.holdfast("setting", "set", "fetch_rate=20M")
    node.start()

    def progress():
        row = next(row for row in cluster.leader().rows("SHOW CLUSTER MEMBERS") if row["Id"] == node.id)
        return row["Seconds_left"] and row

    row = wait_until(progress)
    assert row["Missing_bytes"] < 200 * MB and 1 <= row["Seconds_left"] <= 3 * row["Missing_bytes"] / (20 * MB) + 1
    wait_until(lambda: "fetched files installed" in node.log_text())
    node.wait_files_equal(source)
    assert node.bytes_written() < 400 * MB
    node.holdfast("log", "verify")
