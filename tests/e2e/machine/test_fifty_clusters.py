"""How many sources fit on three machines? Run this benchmark with -s on a quiet machine."""

import collections
import contextlib
import os
import statistics
import time
import urllib.request
from pathlib import Path

import pytest

from harness import MARIADB, MYSQL, PASSWORD, Fleet, flavours, footprint, limit, now, wait_until
from harness.sql import Session

CLUSTERS = int(os.environ.get("HOLDFAST_CLUSTERS", 50))  # each has a source
# So that one small machine can play three, only this many sources commit all the time, five times a second.
ACTIVE = int(os.environ.get("HOLDFAST_ACTIVE", 10))
SECONDS = int(os.environ.get("HOLDFAST_SECONDS", 10))  # of each measurement
MB = 10**6

pytestmark = [pytest.mark.alone, pytest.mark.timeout(3600)]


def make_fleet(world, clusters, **options):
    fleet, began = Fleet(world, **options), now()
    names = [f"c{number:02}" for number in range(clusters)]
    fleet.page = [fleet.add_cluster(name) for name in names][0]["page"].rstrip("/")
    print(f"{clusters} clusters of three nodes: {now() - began:.0f} s")
    for name in names:
        fleet.add_source(name)
    return fleet


def node_pids(fleet):
    return [pid for host in fleet.hosts for pid in host.pids()]


def processor_seconds(pids):
    return sum(footprint.processor_seconds(member) for pid in pids for member in footprint.family(pid))


def leaders(fleet):
    return collections.Counter(fleet.status(name)["leader_id"] for name in fleet.sources)


def slowest_of_five(function):
    def seconds():
        began = now()
        function()
        return now() - began

    return max(seconds() for _ in range(5))


def measure_idle_nodes(fleet):
    """Ten clusters have taken 100 MB each. A node's figure includes its child processes."""
    names = list(fleet.sources)[:10]
    for name in names:
        footprint.write_binlog(fleet.sources[name], 100)
    time.sleep(30)
    memory = [sum(map(footprint.memory, footprint.family(pid))) for host in fleet.hosts for pid in host.pids(*names)]
    disk = [footprint.disk_beside_binlog(host.files / name / "data") for host in fleet.hosts for name in names]
    pids, watcher = node_pids(fleet), fleet.hosts[0].pid("watch")
    before, watcher_before = processor_seconds(pids), processor_seconds([watcher])
    time.sleep(SECONDS)
    print(
        f"an idle node after 100 MB: memory {statistics.median(memory) / MB:.1f} MB (most: {max(memory) / MB:.1f}), "
        f"disk {max(disk) / MB:.1f} MB, {len(footprint.threads(pids[0]))} threads, "
        f"{(processor_seconds(pids) - before) / SECONDS / len(pids):.2%} of a core"
    )
    print(
        f"holdfast-watch: {footprint.memory(watcher) / MB:.1f} MB, "
        f"{(processor_seconds([watcher]) - watcher_before) / SECONDS:.2%} of a core"
    )
    return max(memory), max(disk)


def measure_overview(fleet):
    times = {"status --all": slowest_of_five(lambda: fleet.hosts[0].holdfast("status", "--all", quiet=True))}
    for path in ("/", "/clusters.json", "/metrics"):
        times[path] = slowest_of_five(lambda: urllib.request.urlopen(fleet.page + path).read())
    print("slowest answers:", ", ".join(f"{what} {seconds:.2f} s" for what, seconds in times.items()))
    return max(times.values())


def measure_pauses(world, fleet, what, fault):
    """Some sources commit all the time. Each of the others gets a commit right after the fault."""
    led, names = leaders(fleet), list(fleet.sources)
    with contextlib.ExitStack() as stack:
        sessions = [
            stack.enter_context(Session(user="app", password=PASSWORD, unix_socket=str(source.socket)))
            for source in list(fleet.sources.values())[ACTIVE:]
        ]
        stack.enter_context(fleet.load(*names[:ACTIVE], pause=0.2))
        idle_before, began = idle_seconds(), now()
        time.sleep(3)
        idle, began = (idle_seconds() - idle_before) / (now() - began), now()

        def commit(session):
            session.sql(f"INSERT INTO hf_load.commits VALUES ({int(began)}, 0, '')")
            return now() - began

        fault()
        pauses = [done.result() for done in [world.background(commit, session) for session in sessions]]
        fleet.wait_commits(*names[:ACTIVE])
        time.sleep(5)
    pauses += [fleet.ledgers[name].longest_pause(began) for name in names[:ACTIVE]]
    print(
        f"a machine is {what}; before: leaders {dict(led)}, {idle:.1f} cores idle; "
        f"pause of a source: {statistics.median(pauses):.2f} s (longest: {max(pauses):.2f})"
    )
    for name, source in fleet.sources.items():
        assert source.semi_sync()["no_tx"] == 0 and source.semi_sync()["status"] == "ON", name
    return max(pauses)


@flavours(soak=MARIADB)
def test_fifty_clusters_on_three_machines(world):
    fleet = make_fleet(world, CLUSTERS)
    for source in fleet.sources.values():
        source.sql("FLUSH STATUS")
    for name in list(fleet.sources)[:2]:  # with a failover account, a node also watches the replicas
        fleet.holdfast(name, "source", "repair", "--account", "create", "--db-user", "ops", quiet=True)
    memory, disk = measure_idle_nodes(fleet)
    overview = measure_overview(fleet)

    def spread():
        for number, name in enumerate(fleet.sources):
            wanted = number % 3 + 1
            wait_until(
                lambda: (
                    fleet.status(name)["leader_id"] == wanted
                    or fleet.holdfast(name, "member", "lead", wanted, check=False, quiet=True).status == 0
                )
            )

    spread()
    frozen = measure_pauses(world, fleet, "frozen", fleet.hosts[1].pause)
    overview = max(overview, measure_overview(fleet))
    assert [name for name in fleet.sources if not fleet.status(name)["protected"]] == []
    fleet.hosts[1].resume()
    spread()
    killed = measure_pauses(world, fleet, "killed", fleet.hosts[2].kill)
    assert memory <= 10 * MB and disk <= 20 * MB
    assert overview < limit(1) and killed < limit(2) and frozen < limit(4)


def disk_counters(path):
    """Flushes so far, and the seconds in which the disk was busy."""
    device = os.stat(path).st_dev
    fields = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text().split()
    return int(fields[15]), int(fields[9]) / 1000


def idle_seconds():
    return sum(map(int, Path("/proc/stat").read_text().split()[4:6])) / os.sysconf("SC_CLK_TCK")


def rows_written(source):
    return source.value("SELECT COALESCE(MAX(id), 0) FROM hf_load.rate")


def commit_on(world, fleet, sources, clients):
    def counters():
        return [
            sum(map(rows_written, sources)),
            processor_seconds(node_pids(fleet)),
            sum(footprint.processor_seconds(source.process.pid) for source in sources),
            idle_seconds(),
            *disk_counters(world.dir),
        ]

    before = counters()
    for client in [
        world.background(source.sql, "CALL hf_load.commit_for_a_while()", timeout=SECONDS + 60)
        for source in sources
        for _ in range(clients)
    ]:
        client.result()
    commits, nodes, servers, idle, flushes, busy = ((b - a) / SECONDS for a, b in zip(before, counters()))
    print(
        f"{len(sources):2} sources, {clients:2} clients each: {commits:6.0f} commits/s; cores: nodes {nodes:.2f}, "
        f"sources {servers:.2f}, idle {idle:.2f}; each node {nodes / 3 / commits * 1e6:.0f} us a commit; "
        f"disk {busy:.0%} busy, {flushes:.0f} flushes/s"
    )


@flavours(soak=[MARIADB, MYSQL])
@pytest.mark.parametrize("nodes_on", ["disk", "memory"])
def test_ten_busy_sources(world, nodes_on):
    """The sources do not sync, so the disk is the nodes' alone. With the nodes in memory it cannot be the limit."""
    fleet = make_fleet(world, 10, disk_megabytes=3000 if nodes_on == "memory" else None)
    sources = list(fleet.sources.values())
    for source in sources:
        source.sql("SET GLOBAL sync_binlog = 0, GLOBAL innodb_flush_log_at_trx_commit = 0")
        source.sql("CREATE TABLE hf_load.rate (id BIGINT AUTO_INCREMENT PRIMARY KEY, v CHAR(128))")
        source.sql(f"""CREATE PROCEDURE hf_load.commit_for_a_while() BEGIN
                         DECLARE stop DATETIME(6) DEFAULT SYSDATE(6) + INTERVAL {SECONDS} SECOND;
                         WHILE SYSDATE(6) < stop DO INSERT INTO hf_load.rate (v) VALUES (SHA2(RAND(), 512)); END WHILE;
                       END""")
    for clients in (1, 16):
        commit_on(world, fleet, sources[:1], clients)
        before = list(map(rows_written, sources))
        commit_on(world, fleet, sources, clients)
        shares = [rows_written(source) - rows for source, rows in zip(sources, before)]
        assert min(shares) > statistics.mean(shares) / 3, "no source may starve"
