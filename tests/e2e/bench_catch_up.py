"""How fast a node that was away, or a new node, gets the binlog files, and what that costs the commits.

All nodes share one disk here, so the commits suffer more than with a disk for each node. For comparison, dd writes
as many bytes in the pieces in which files are fetched.
"""

import contextlib
import os
import time

import pytest

from harness import MYSQL_9_7, flavours, footprint, need_program, now, wait_until
from harness.bench import ROUNDS, SECONDS, Results, room_for_load
from harness.bulk import MB, Bulk, wait_back_on_log

MIB = int(os.environ.get("HOLDFAST_BENCH_MIB", 1024))  # that a node lacks; with less than 256 it fetches no files
RATE = int(os.environ.get("HOLDFAST_BENCH_RATE", 100))  # MB/s of binlog while a node returns

pytestmark = [pytest.mark.alone, pytest.mark.timeout(3600)]


class Bench:
    def __init__(self, world):
        self.world, self.cluster, self.results = world, world.cluster(), Results()
        self.source = world.protected_source(self.cluster, options=room_for_load(world.flavour))
        self.source.sql(
            "CREATE TABLE hf_load.big (v BLOB) ENGINE=BLACKHOLE; CREATE TABLE hf_load.numbers (n INT); "
            f"INSERT INTO hf_load.numbers VALUES {', '.join(['(1)'] * 1024)}"
        )
        self.leader = self.cluster.leader()
        self.load = world.load(self.source, pause=0)

    def write_binlog(self):
        self.source.sql(
            "INSERT INTO hf_load.big SELECT RANDOM_BYTES(1024) FROM hf_load.numbers;" * MIB + "FLUSH BINARY LOGS",
            timeout=900,
        )

    @contextlib.contextmanager
    def measure(self, title, mib=None):
        """Notes the commits meanwhile, and the speed if `mib` are copied."""
        began, memory = now(), self.leader.peak_memory(reset=True)
        yield
        took = now() - began
        self.results.add(title, "commits/s", len(self.world.ledger.commits(began)) / took)
        if mib:
            self.results.add(title, "MiB/s", mib / took)
            self.results.add(title, "the leader grew by, MiB", (self.leader.peak_memory() - memory) >> 20)

    def finish(self):
        self.load.stop()
        assert self.cluster.leader() is self.leader and self.source.semi_sync()["no_tx"] == 0
        for node in self.cluster:
            node.wait_files_equal(self.source)
        self.results.print()


def applied(node):
    return int(dict(node.sql("SHOW STATUS"))["Holdfast_applied_index"])


@pytest.mark.parametrize("read_from", ["memory", "disk"])
@flavours(soak=MYSQL_9_7)
def test_a_node_that_was_away(world, read_from):
    """If the other nodes have the files in memory, only one node uses the disk, as if each had its own."""
    need_program("vmtouch")
    bench = Bench(world)
    away = bench.cluster.followers()[0]
    for _ in range(ROUNDS):
        with bench.measure("before"):
            time.sleep(SECONDS)
        away.kill()
        fetches = away.log_text().count("fetched files installed")
        bench.write_binlog()
        world.run("sync", quiet=True)
        with bench.measure("dd", MIB):
            world.run(
                "dd",
                "if=/dev/zero",
                f"of={world.dir}/dd",
                "bs=256K",
                f"count={4 * MIB}",
                "oflag=direct,dsync",
                quiet=True,
                timeout=900,
            )
        (world.dir / "dd").unlink()
        lacked = [
            file for node in bench.cluster if node is not away for file in node.binlogs()[len(away.binlogs()) - 1 :]
        ]
        world.run("vmtouch", "-qt" if read_from == "memory" else "-qe", *lacked, quiet=True)
        lock = read_from == "memory" and world.start("vmtouch", "-ql", *lacked, log="vmtouch.log")
        with bench.measure("the node catches up", MIB):
            away.start()
            wait_until(lambda: away.log_text().count("fetched files installed") > fetches, 900)
            wait_until(lambda: applied(bench.leader) <= applied(away), 900)
        if lock:
            lock.kill()
    bench.finish()


@pytest.mark.parametrize("away_s", [3, 60])
@flavours(soak=MYSQL_9_7)
def test_a_node_returns_under_load(world, away_s):
    """The node is killed in the middle of a file of 1 GiB. The source does not sync, because it shares the disk."""
    cluster, results = world.cluster(), Results()
    source = world.protected_source(cluster)
    source.sql("SET GLOBAL sync_binlog = 0")
    leader, node = cluster.leader(), cluster.followers()[0]
    bulk = Bulk(world, source, RATE)
    began = now()
    bulk.wait_megabytes(600)
    title = f"away for {away_s} s"
    results.add(title, "MB/s before", bulk.megabytes() / (now() - began))
    for name, member in [("leader", leader), ("follower", node)]:
        results.add(
            title, f"{name}, CPU s/GB", 1000 * footprint.processor_seconds(member.process.pid) / bulk.megabytes()
        )
    node.kill()
    killed = now()
    time.sleep(away_s)
    began = now()
    leader.peak_memory(reset=True)
    node.start()
    results.add(title, "back after, s", wait_back_on_log(node, leader, 60 + 4 * away_s) - began)
    results.add(title, "MB/s meanwhile", bulk.megabytes(began) / (now() - began))
    results.add(title, "snapshots", node.log_text().count("fetched files installed"))
    results.add(title, "written by the node / by the source", node.bytes_written() / MB / bulk.megabytes(killed))
    results.add(title, "longest pause, s", bulk.longest_pause(began))
    results.add(title, "the leader's peak, MiB", leader.peak_memory() >> 20)
    bulk.stop()
    results.print()
    node.holdfast("log", "verify", timeout=900)


@flavours(soak=MYSQL_9_7)
def test_a_new_node(world):
    bench = Bench(world)
    bench.write_binlog()
    with bench.measure("before"):
        time.sleep(SECONDS)
    with bench.measure("holdfast join", MIB):
        world.host(4).join(bench.cluster.json("token", "create"))
    bench.finish()
