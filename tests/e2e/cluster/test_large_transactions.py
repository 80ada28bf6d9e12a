"""A large transaction needs little memory, and does not start over. bench_alternatives.py measures its time."""

import time

import pytest

from harness import MYSQL, SickDisk, flavours, wait_until

NUMBERS = (
    "CREATE DATABASE big; CREATE TABLE big.rows_ (id INT, bytes BLOB) ENGINE=BLACKHOLE; "
    "CREATE TABLE big.numbers (n INT PRIMARY KEY); SET SESSION cte_max_recursion_depth = 100000; "
    "INSERT INTO big.numbers WITH RECURSIVE s (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < 100000) "
    "SELECT n FROM s"
)


@flavours(full=MYSQL)
def test_a_short_stall_of_the_leaders_disk_does_not_make_a_large_transaction_start_over(world):
    cluster = world.cluster(start=False)
    disks = {node: SickDisk(world, node) for node in cluster}
    cluster.start()
    source = world.protected_source(cluster)
    source.sql(NUMBERS)
    leader = cluster.leader()
    commit = world.background(
        source.sql,
        "INSERT INTO big.rows_ SELECT a.n, RANDOM_BYTES(1000) FROM big.numbers a JOIN big.numbers b ON b.n <= 3",
        timeout=200,
    )
    wait_until(lambda: leader.binlogs()[-1].stat().st_size > 100e6, 200)
    disks[leader].hang()
    assert not commit.done()
    time.sleep(2)
    disks[leader].heal()
    commit.result(200)
    assert cluster.leader() is leader


@pytest.mark.timeout(1200)
@pytest.mark.parametrize("megabytes", [300, pytest.param(2000, marks=pytest.mark.soak)])
@flavours(full=MYSQL)
def test_a_transaction_need_not_fit_into_a_nodes_memory(world, megabytes):
    cluster = world.cluster()
    source = world.protected_source(cluster)
    source.sql(NUMBERS)
    source.sql(
        "INSERT INTO big.rows_ SELECT a.n, RANDOM_BYTES(200) FROM big.numbers a JOIN big.numbers b "
        f"ON b.n <= {megabytes // 20}",
        timeout=900,
    )
    assert sum(file.stat().st_size for file in source.binlogs()) > megabytes * 1e6
    assert source.semi_sync()["no_tx"] == 0
    for node in cluster:
        node.wait_files_equal(source)
        print(f"{node} needed at most {node.peak_memory() >> 20} MiB")
        assert node.peak_memory() < 256e6


@flavours(full=MYSQL)
def test_what_a_follower_cannot_write_does_not_fill_its_memory(world):
    cluster = world.cluster(start=False)
    disks = {node: SickDisk(world, node) for node in cluster}
    cluster.start()
    source = world.protected_source(cluster)
    source.sql(NUMBERS)
    cluster.holdfast("setting", "set", "log_compression=on")
    follower = cluster.followers()[0]
    disks[follower].hang_binlog()
    for _ in range(60):  # 10 MB each, and a quarter of that in the log
        source.sql("INSERT INTO big.rows_ SELECT n, REPEAT(RANDOM_BYTES(250), 4) FROM big.numbers WHERE n <= 10000")
    assert follower.peak_memory() < 400e6
    disks[follower].heal()
    follower.wait_files_equal(source, 120)
