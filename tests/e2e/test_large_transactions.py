"""A large transaction takes little longer than with a native semi-sync replica, and needs little memory."""
import statistics
import time

import pytest

from harness import MYSQL, SickDisk, flavours, limit, now, rounds, wait_until

NUMBERS = ("CREATE DATABASE big; CREATE TABLE big.rows_ (id INT, bytes BLOB) ENGINE=BLACKHOLE; "
           "CREATE TABLE big.numbers (n INT PRIMARY KEY); SET SESSION cte_max_recursion_depth = 100000; "
           "INSERT INTO big.numbers WITH RECURSIVE s (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < 100000) "
           "SELECT n FROM s")


def natively_protected_source(world):
    """Its semi-sync replica only receives, and does not sync its relay log."""
    source = world.server("native-source")
    source.add_user("repl")
    source.enable_semi_sync()
    replica = world.server("native-replica", options=["--sync-relay-log=0"])
    replica.enable_semi_sync_replica()
    replica.replicate_from(source)
    replica.sql("STOP REPLICA SQL_THREAD")
    wait_until(lambda: source.semi_sync()["clients"] == 1)
    return source


def time_of_100_mb(world, source):
    world.run("sync", quiet=True)  # what the last run has left in the page cache
    with source.connect() as session:
        began = now()
        session.sql("INSERT INTO big.rows_ SELECT n, RANDOM_BYTES(1000) FROM big.numbers")
        return now() - began


@pytest.mark.alone
@pytest.mark.timeout(900)
@flavours(soak=MYSQL)
def test_100_mb_take_little_longer_than_with_a_native_replica(world):
    cluster = world.cluster()
    sources = {"nobody": world.server("lone-source"), "a native replica": natively_protected_source(world),
               "three nodes": world.protected_source(cluster)}
    times = {name: [] for name in sources}
    for source in sources.values():
        source.sql(NUMBERS)
    for _ in rounds(5):
        for name, source in sources.items():
            times[name].append(time_of_100_mb(world, source))
    for name in sources:
        print(f"{name}: median {statistics.median(times[name]):.3f} s of", *(f"{took:.2f}" for took in times[name]))
        assert name == "nobody" or sources[name].semi_sync()["no_tx"] == 0
    ratio = statistics.median(times["three nodes"]) / statistics.median(times["a native replica"])
    print(f"three nodes take {ratio:.2f} times as long as a native replica")
    assert ratio <= limit(1.3)


@flavours(full=MYSQL)
def test_a_short_stall_of_the_leaders_disk_does_not_make_a_large_transaction_start_over(world):
    cluster = world.cluster(start=False)
    disks = {node: SickDisk(world, node) for node in cluster}
    cluster.start()
    source = world.protected_source(cluster)
    source.sql(NUMBERS)
    leader = cluster.leader()
    commit = world.background(source.sql, "INSERT INTO big.rows_ SELECT a.n, RANDOM_BYTES(1000) FROM big.numbers a "
                              "JOIN big.numbers b ON b.n <= 3", timeout=200)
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
    source.sql("INSERT INTO big.rows_ SELECT a.n, RANDOM_BYTES(200) FROM big.numbers a JOIN big.numbers b "
               f"ON b.n <= {megabytes // 20}", timeout=900)
    assert sum(file.stat().st_size for file in source.binlogs()) > megabytes * 1e6
    assert source.semi_sync()["no_tx"] == 0
    for node in cluster:
        node.wait_files_equal(source)
        print(f"{node} needed at most {node.peak_memory() >> 20} MiB")
        assert node.peak_memory() < 256e6
