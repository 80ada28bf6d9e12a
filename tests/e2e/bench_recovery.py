"""Whether the archive, `log find` and `undo` keep up with a large installation. The rows are sysbench's.

HOLDFAST_BENCH_GB is the size of the binlog.
"""

import contextlib
import json
import math
import os
import time
from pathlib import Path

import pytest

from harness import MYSQL_9_7, Uploads, flavours, now, wait_until
from harness.bench import Results, turns
from harness.long_binlog import extend_binlog
from undo.site import NO_SYNC

LATENCY = 0.05  # seconds that each request to S3 takes longer

pytestmark = [pytest.mark.alone, pytest.mark.timeout(3600)]


def gigabytes(default):
    return float(os.environ.get("HOLDFAST_BENCH_GB", default))


def copy_long_binlog(world, source, files, file_size):
    """Returns a node that has the source's binlog and that many more files. The source purges them, to save room."""
    extend_binlog(source, files, file_size)
    cluster = world.cluster(1)
    source.add_user("follower")
    cluster.follow(source, "start=oldest")
    newest = source.binlogs()[-1].name

    def has_all():
        time.sleep(1)
        names = [file.name for file in cluster[1].binlogs()]
        if names:
            source.sql(f"PURGE BINARY LOGS TO '{names[-1]}'")
        return newest in names

    wait_until(has_all, 3000)
    return cluster[1], cluster


def cpu_seconds(pid):
    return sum(map(int, Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[11:13])) / 100


def idle_seconds():
    """Of all processors together."""
    return sum(map(int, Path("/proc/stat").read_text().split()[4:6])) / 100


@flavours(soak=MYSQL_9_7)
@pytest.mark.parametrize("file_size", [10**9, 10**8])
def test_the_archive_with_a_distant_service(world, file_size):
    files = max(1, round(gigabytes(2) * 10**9 / file_size))
    size, source = files * file_size, world.server("source", options=NO_SYNC)
    node, cluster = copy_long_binlog(world, source, files, file_size)
    s3, results = world.s3(), Results()
    s3.proxy.call(lambda _: time.sleep(LATENCY), times=math.inf)
    uploads = Uploads(world, cluster, s3, ["--key-file", world.file("key", os.urandom(32).hex())]).set()

    @contextlib.contextmanager
    def measured(row):
        began, idle = now(), idle_seconds()
        yield
        results.add(row, "MB/s", size / 1e6 / (now() - began))
        results.add(row, "idle processors", (idle_seconds() - idle) / (now() - began))

    wait_until(lambda: s3.proxy.seen("PROBE", "/segments/"))
    with measured("upload"):
        while int(node.rows("SHOW ARCHIVE")[0]["Lag_bytes"]):
            time.sleep(0.2)
    pid = uploads.program(node).pid
    results.add("upload", "CPU s/GB of the uploader", cpu_seconds(pid) * 1e9 / size)
    results.add(
        "upload",
        "its peak memory, MB",
        int(Path(f"/proc/{pid}/status").read_text().split("VmHWM:")[1].split()[0]) / 1000,
    )

    cluster.holdfast("log", "purge", "--to", node.binlogs()[-1].name, "--yes")
    with measured("search through the node"):
        node.holdfast("log", "find", "--kind", "delete", quiet=True, timeout=3000)
    assert sum(get.received for get in s3.proxy.seen("GET", "/segments/")) > 1.9 * sum(s3.sizes("").values()) * 0.9
    results.print()


@flavours(soak=MYSQL_9_7)
def test_find_and_undo_a_mistake_before_much_other_binlog(world):
    source = world.server("source", options=NO_SYNC)
    source.add_admin("ops")
    source.sql(
        "CREATE DATABASE shop; CREATE TABLE shop.prices (id INT PRIMARY KEY, cents INT); "
        "INSERT INTO shop.prices VALUES " + ",".join(f"({n}, {n})" for n in range(1, 1001))
    )
    source.sql("UPDATE shop.prices SET cents = 0")
    size = gigabytes(10) * 10**9
    files = math.ceil(size / 10**9)
    node, _ = copy_long_binlog(world, source, files, int(size / files))
    results = Results()

    for name in turns(["search"]):
        began = now()
        found = node.holdfast(
            "--format", "json", "log", "find", "--table", "shop.prices", "--kind", "update", quiet=True, timeout=3000
        ).out
        results.add(name, "log find, s", now() - began)
        report = node.json("undo", json.loads(found)["gtid"], "--db-user", "ops", timeout=3000)
        results.add(name, "with undo, s", now() - began)
        assert report["tables"][0]["update"] == 1000
    node.holdfast("undo", json.loads(found)["gtid"], "--db-user", "ops", "--apply", "--yes")
    assert source.value("SELECT SUM(cents) FROM shop.prices") == 500500
    results.print()
