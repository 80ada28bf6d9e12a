"""Managed mode with very many tables, columns or replicas, and a rejoin after thousands of waiting commits.

The first run of each size makes its tables (harness/many_tables.py), which takes up to a quarter of an hour. 50,000
tables need 2 GB for that template, and 2 GB for each of the three servers. HOLDFAST_BENCH_TURNS=0 waits for the end
of the background pass; otherwise its duration is extrapolated from that many minutes.
"""

import os
import re
import resource
import time

import pytest

from harness import MARIADB, MYSQL_9_7, Topology, flavours, limit, now, wait_for, wait_until
from harness.many_tables import use_many_tables
from verify.test_differences import fill
from verify.test_standing import listed

TABLES = int(os.environ.get("HOLDFAST_BENCH_TABLES", 50000))
COLUMNS = int(os.environ.get("HOLDFAST_BENCH_COLUMNS", 800000))  # in 1,000 tables
COMMITS = int(os.environ.get("HOLDFAST_BENCH_COMMITS", 4000))
REPLICAS = int(os.environ.get("HOLDFAST_BENCH_REPLICAS", 30))
TURNS = int(os.environ.get("HOLDFAST_BENCH_TURNS", 3))
OPTIONS = [
    "--table-open-cache=2000",
    "--table-definition-cache=2000",
    "--innodb-buffer-pool-size=512M",
    "--innodb-strict-mode=0",
    "--loose-innodb-validate-tablespace-paths=OFF",
]

pytestmark = [pytest.mark.background, pytest.mark.alone, pytest.mark.timeout(4 * 3600)]


def processor_seconds(server):
    with open(f"/proc/{server.database().pid}/stat") as stat:
        return sum(map(int, stat.read().rsplit(")", 1)[1].split()[11:13])) / os.sysconf("SC_CLK_TCK")


def say(text):
    print(f"\nRESULT {text}", flush=True)


def manage(world, options=()):
    topology = Topology(world, gates=True, options=[*OPTIONS, *options])
    topology.set("verify_rate=0")
    began = now()
    topology.prepare()
    say(f"source manage: {now() - began:.1f} s")
    return topology


def measure_rejoin(topology):
    topology.source.kill()
    topology.promote(topology.heir)
    old, before = topology.third, processor_seconds(topology.source)
    old.start()
    began = now()
    wait_for(lambda: topology.state(old), "replica", 600)
    took = now() - began
    say(
        f"rejoin: {took:.1f} s, and {processor_seconds(topology.source) - before:.1f} s of processor time on the new source; "
        f"the old one is {listed(topology, old, 'data')}"
    )
    assert old.replicates()
    return took


def measure_pass(topology, tables, rate, turns):
    """Returns the seconds of a background pass over both replicas."""

    def tables_done(server):
        record = bytes.fromhex(topology.cluster.leader().rows(f"SHOW VERIFICATION {server.port}")[0]["Record"])
        place = re.search(b"tenant_".hex().encode() + rb"([0-9a-f]{8})\.[DR]\.", record)
        return (
            tables
            if listed(topology, server) == "verified"
            else 25 * int(bytes.fromhex(place[1].decode()))
            if place
            else 0
        )

    replicas, before, began = (topology.heir, topology.third), processor_seconds(topology.source), now()
    topology.set("verify_interval=1")  # the leader does not wait for the new source to settle
    topology.set(f"verify_rate={rate}")
    wait_until(lambda: listed(topology, topology.heir, "verify_percent") is not None)
    topology.set("verify_interval=1d")
    while min(map(tables_done, replicas)) < tables and not (turns and now() > began + 60 * turns):
        time.sleep(2)
    took = now() - began
    topology.set("verify_rate=0")
    time.sleep(3)  # the job stores its place
    done = min(map(tables_done, replicas))
    say(
        f"verify_rate={rate}: {done} tables on both replicas in {took:.0f} s, so a pass takes {took * tables / done / 60:.0f} min; "
        f"{(processor_seconds(topology.source) - before) * 1000 / done:.1f} ms of the source's processor time for each table"
    )
    return took * tables / done


@flavours(soak=[MYSQL_9_7, MARIADB])
def test_many_tables(world):
    use_many_tables(world, TABLES)
    topology = manage(world)
    topology.wait_rewindable()
    rejoin = measure_rejoin(topology)
    one_pass = measure_pass(topology, TABLES, 5, TURNS)
    assert rejoin < limit(30) and one_pass < limit(2 * 3600)


@flavours(soak=[MYSQL_9_7, MARIADB])
def test_many_columns(world):
    use_many_tables(world, 1000, columns=COLUMNS // 1000)
    topology = manage(world)
    topology.wait_rewindable()
    rejoin = measure_rejoin(topology)
    measure_pass(topology, 1000, 100, 0)
    assert rejoin < limit(30) and listed(topology, topology.third, "data") == "trusted"


@flavours(soak=[MYSQL_9_7, MARIADB])
def test_many_waiting_commits(world):
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    names = use_many_tables(world, 1200, per_schema=600)[:1000]
    topology = manage(world, [f"--max-connections={COMMITS + 100}"])
    source = topology.source
    topology.set("probe=off")
    topology.wait_rewindable()
    sessions = [world.cleanup.enter_context(source.connect()) for _ in range(COMMITS)]
    for n, session in enumerate(sessions):
        session.sql(f"BEGIN; INSERT INTO {names[n % len(names)]} (id) VALUES ({n})")
    topology.cluster.holdfast("source", "stop", "--yes")  # as if the source were cut off
    for session in sessions:
        session.connection._execute_command(3, "COMMIT")  # it does not wait for the answer
    size = None
    while size != (size := source.binlogs()[-1].stat().st_size):
        time.sleep(limit(3))
    measure_rejoin(topology)
    change = topology.cluster.any().rows("SHOW SOURCE CHANGES")[0]
    say(f"cut: {change['Cut']}")
    assert "is equal in all rows" not in "".join(node.log.read_text() for node in topology.cluster)


@flavours(soak=MARIADB)
def test_many_replicas(world):
    """One of them hangs, and clients write meanwhile."""
    topology, rows = Topology(world, gates=True), 200000
    topology.set("verify_rate=0")
    source, more = topology.prepare().source, [world.server(f"replica{n}", wait=False) for n in range(REPLICAS - 2)]
    for replica in more:
        replica.wait_up()
        replica.replicate_from(source, tls=False)
    for replica in more:
        replica.catch_up(source)
        topology.ops("rejoin", replica, quiet=True)
    source.sql("CREATE TABLE hf_load.big (id INT PRIMARY KEY)")
    fill(source, "big", rows)
    for replica in more:
        replica.catch_up(source)

    def rows_read():
        return int(source.sql("SHOW GLOBAL STATUS LIKE 'Handler_read_next'")[0][1])

    def verified():
        return sum(server["verification"] == "verified" for server in topology.cluster.json("server", "list"))

    topology.load(source, clients=1, pause=0.5)
    before, began = rows_read(), now()
    more[0].pause()
    topology.set("verify_interval=1")  # the leader does not wait for the source to settle
    topology.set("verify_rate=50")
    wait_until(lambda: listed(topology, topology.heir, "verify_percent") is not None or verified())
    topology.set("verify_interval=1d")
    wait_until(lambda: time.sleep(1) or verified() == REPLICAS - 1, 600)
    scans = (rows_read() - before) / rows / 2  # a range is read for its end, and for its sum
    say(f"{REPLICAS - 1} replicas verified in {now() - began:.0f} s, with {scans:.2f} scans of the source")
    more[0].resume()
    assert scans < 2
