"""How fast and how soon replicas get the binlog, and what they cost a node. The replicas only count bytes."""

import re
import resource
import subprocess
import time

import pytest

from harness import MYSQL_9_7, PASSWORD, flavours, footprint, wait_until
from harness.bench import ROUNDS, Results, room_for_load, turns
from harness.programs import built

READER = "tests/bench/stream_reader"

pytestmark = [pytest.mark.alone, pytest.mark.timeout(1800)]


@pytest.mark.parametrize("row_bytes", [150, 8000, 4_000_000])
@flavours(soak=MYSQL_9_7)
def test_streams_of_a_node_and_of_mysqld(world, row_bytes):
    """Both have the same binlog of 256 MiB. "copy" sends as many bytes from memory: nothing can be faster."""
    source = world.server(
        "source", options=[*room_for_load(world.flavour), "--sync-binlog=0", "--innodb-flush-log-at-trx-commit=0"]
    )
    source.sql(
        "CREATE DATABASE bench; CREATE TABLE bench.t (id BIGINT AUTO_INCREMENT PRIMARY KEY, v LONGTEXT); "
        "CREATE PROCEDURE bench.fill(n INT) WHILE n > 0 DO "
        f"INSERT INTO bench.t (v) VALUES (REPEAT('x', {row_bytes})); SET n = n - 1; END WHILE"
    )
    for client in [
        world.background(source.sql, f"CALL bench.fill({(64 << 20) // (row_bytes + 320)})", timeout=900)
        for _ in range(4)
    ]:
        client.result()
    source.add_user("follower")
    cluster = world.cluster(size=1)
    cluster.add_user("follower")
    cluster.follow(source, "start=oldest")
    cluster[1].wait_files_equal(source)

    def read(*words):
        said = world.run(built(READER), *words, quiet=True).out.split()
        return int(said[0]), float(said[2])

    results = Results()
    for way in turns(["1", "8", "1 gtid", "8 gtid", "1 tls", "8 tls"]):
        streams = {
            name: read(server.port, "follower", PASSWORD, *way.split())
            for name, server in [("mysqld", source), ("node", cluster[1])]
        }
        assert streams["node"][0] >= 0.99 * streams["mysqld"][0]
        if "tls" not in way:
            streams["copy"] = read("copy", streams["mysqld"][0], way.split()[0])
        for name, (_, rate) in streams.items():
            results.add(f"replicas: {way}", f"{name}, MB/s", rate)
    results.print()


@flavours(soak=MYSQL_9_7)
def test_how_soon_a_replica_of_a_follower_has_a_commit(world):
    cluster = world.cluster()
    source = world.protected_source(cluster)
    source.sql("CREATE DATABASE bench; CREATE TABLE bench.lag (v VARCHAR(100)); GRANT ALL ON bench.* TO follower")
    cluster.add_user("follower")
    results = Results()

    def measure(title):
        for _ in range(ROUNDS):
            said = world.run(
                built(READER), "lag", cluster.followers()[0].port, "follower", PASSWORD, source.port, 400, quiet=True
            ).out
            for column, milliseconds in zip(("median, ms", "99th percentile"), re.findall(r"([\d.]+) ms", said)):
                results.add(title, column, float(milliseconds))

    measure("no other clients")
    with world.load(source, clients=8, pause=0):
        measure("8 clients commit")
        world.ledger.wait_commits()
    results.print()


@flavours(soak=MYSQL_9_7)
def test_the_memory_for_a_thousand_waiting_replicas(world):
    """The kernel's memory for the sockets is not counted."""
    resource.setrlimit(resource.RLIMIT_NOFILE, [resource.getrlimit(resource.RLIMIT_NOFILE)[1]] * 2)
    cluster = world.cluster()
    world.protected_source(cluster)
    for node, words in zip(cluster.followers(), [(), ("tls",)]):  # a node would use its freed memory again
        before = footprint.own_memory(node.process.pid)
        readers = world.start(
            built(READER),
            "hold",
            node.port,
            "repl",
            PASSWORD,
            1000,
            *words,
            log=f"{node}-readers.log",
            stdin=subprocess.PIPE,
        )
        wait_until(lambda: "held" in readers.output, 300)
        time.sleep(3)
        assert sum(replica["state"] == "connected" for replica in node.status()["replicas"]) >= 1000
        print(
            "a replica that waits", *words, f"{(footprint.own_memory(node.process.pid) - before) / 1000 / 1024:.0f} KiB"
        )
        readers.kill_group()
    cluster.wait_protected()
