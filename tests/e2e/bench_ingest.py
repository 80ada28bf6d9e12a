"""Holdfast alone: a synthetic source sends real transactions, and times each ACK.

With HOLDFAST_BENCH_AGAINST=DIRECTORY, another build takes turns with this one. That is how an experiment is judged.
"""

import json
import os
import time
import zlib

import pytest

from harness import MYSQL_9_7, PASSWORD, Uploads, flavours, footprint, now, wait_until
from harness.bench import SECONDS, ProcessorTime, Results, builds, turns
from harness.long_binlog import sysbench_rows
from harness.programs import built
from harness.synthetic import Receivers, SyntheticSource, orders, record_sample, thread_usage

pytestmark = [pytest.mark.alone, pytest.mark.timeout(1800)]

FLOOR, NATIVE = "the floor", "a native replica"
MINUTES = int(os.environ.get("HOLDFAST_BENCH_MINUTES", 60))
RATE = int(os.environ.get("HOLDFAST_BENCH_RATE", 20000))


class NativeReceiver:
    """A MySQL replica with semi-sync that only receives. It does not sync its relay log, and sends it nowhere."""

    def __init__(self, world, sample):
        self.source, self.server = SyntheticSource(world, sample), world.server("native")
        self.server.enable_semi_sync_replica()
        self.server.sql(
            f"CHANGE REPLICATION SOURCE TO SOURCE_HOST='127.0.0.1', SOURCE_PORT={self.source.port}, "
            f"SOURCE_USER='repl', SOURCE_PASSWORD='{PASSWORD}', SOURCE_SSL=1, SOURCE_AUTO_POSITION=0, "
            "SOURCE_LOG_FILE='mysql-bin.000001', SOURCE_LOG_POS=4; START REPLICA IO_THREAD"
        )

    def measure(self, **load):
        before = thread_usage(self.server.process.pid)
        return self.source.run(SECONDS, **load), [thread_usage(self.server.process.pid) - before]


def total(used, what):
    return sum(value for usage in used for (_, key), value in usage.items() if key == what)


def start_rivals(world, sample, warm_up):
    rivals = {name: Receivers(world, sample, program) for name, program in builds().items()}
    for rival in rivals.values():
        rival.source.run(2, clients=warm_up)
    return rivals


@pytest.mark.parametrize(
    "rows, load",
    [(1, {"clients": 1}), (1, {"rate": 200}), (12, {"rate": 2000}), (1, {"clients": 16}), (1, {"rate": 20000})],
    ids=["one_client", "seldom", "ordinary", "sixteen_clients", "often"],
)
@flavours(soak=MYSQL_9_7)
def test_the_cost_of_a_commit(world, rows, load):
    rivals, results = start_rivals(world, record_sample(world, rows), 1), Results()
    for name in turns([*rivals, FLOOR]):
        if name == FLOOR:
            result = json.loads(world.run(built("tests/bench/ack_floor"), 4000, world.dir, quiet=True).out)
            processor = result["processor"]
        else:
            result, used = rivals[name].measure(**load)
            processor = total(used, "seconds") * 1e6 / result["commits"]
        for percentile in {"p50", "p99", "p99.9"} & set(result):
            results.add(name, f"{percentile}, µs", result[percentile])
        results.add(name, "CPU, µs", processor)
        if name != FLOOR:
            results.add(name, "commits/s", result["commits"] / result["seconds"])
            results.add(name, "wake-ups", total(used, "wake-ups") / result["commits"])
    for name, rival in rivals.items():  # counting slows the nodes down, so it has a run of its own
        if calls := rival.system_calls_per_commit(**load):
            results.add(name, "system calls", calls)
    results.first_columns = ["commits/s", "p50, µs", "p99, µs", "p99.9, µs"]
    results.print()
    results.print_ratios("this build")


@pytest.mark.parametrize(
    "rows, clients, statements",
    [(1, 20000, sysbench_rows), (5000, 10, sysbench_rows), (5000, 10, orders)],
    ids=["small", "large", "compressible"],
)
@flavours(soak=MYSQL_9_7)
def test_the_cost_of_a_byte(world, rows, clients, statements):
    """The transactions have 470 bytes or 1 MB, and about 10 MB of them wait for their ACKs at any time."""
    sample, results = record_sample(world, rows, statements), Results()
    rivals = {**start_rivals(world, sample, clients), NATIVE: NativeReceiver(world, sample)}
    for name in turns(rivals):
        os.sync()
        result, used = rivals[name].measure(clients=clients)
        gigabytes = result["bytes"] / 1e9
        results.add(name, "MB/s", result["bytes"] / 1e6 / result["seconds"])
        results.add(
            name,
            "the leader's busiest thread, CPU s/GB",
            max(value for (_, key), value in used[0].items() if key == "seconds") / gigabytes,
        )
        results.add(name, "the leader", total(used[:1], "seconds") / gigabytes)
        if used[1:]:
            results.add(name, "a follower", total(used[1:], "seconds") / 2 / gigabytes)
    results.print()
    results.print_ratios("this build")


@pytest.mark.parametrize("rows, clients", [(12, 200), (500, 1), (5000, 4)], ids=["2.5_kB", "100_kB", "1_MB"])
@flavours(soak=MYSQL_9_7)
def test_compression_on_narrow_links(world, rows, clients):
    """Each follower receives 500 Mbit/s, as if both shared the leader's link of 1 Gbit/s."""
    network, sample, results = world.network(), record_sample(world, rows, orders), Results()
    places = [network.place() for _ in range(3)]
    rivals = {
        name: Receivers(world, sample, program, places)
        for name, program in {**builds(), "off": built("holdfastd"), "on": built("holdfastd")}.items()
    }
    for value in ("off", "on"):
        rivals[value].cluster.holdfast("setting", "set", f"log_compression={value}")
    for place in places[1:]:
        network.narrow(place, 500)
    for name in turns(rivals):
        result = rivals[name].source.run(SECONDS, clients=clients)
        results.add(name, "MB/s", result["bytes"] / 1e6 / result["seconds"])
    results.print()
    results.print_ratios("this build")


def checksum_of(path):
    crc = 0
    with open(path, "rb") as file:
        while block := file.read(1 << 20):
            crc = zlib.crc32(block, crc)
    return crc


@pytest.mark.timeout(60 * MINUTES + 600)
@flavours(soak=MYSQL_9_7)
def test_a_sustained_load(world):
    """20,000 transactions and 50 MB a second, with purging, an archive that expires, and a reader.

    After a sixth of the time the leader is restarted. HOLDFAST_BENCH_MINUTES makes the run shorter than an hour,
    and HOLDFAST_BENCH_RATE sets fewer transactions a second for a machine that cannot keep up.
    """
    receivers = Receivers(world, record_sample(world, 12), built("holdfastd"))
    cluster, source, compared = receivers.cluster, receivers.source, set()
    cluster.holdfast("setting", "set", "max_binlog_total_size=2G")
    cluster.holdfast("setting", "set", "archive_expire=60")
    uploads = Uploads(world, cluster).set(interval="DEFAULT")
    cluster.add_user("repl")
    source.run(1, clients=1)
    serving = cluster.followers()[0]
    reader = world.start(built("tests/bench/stream_reader"), "follow", serving.port, "repl", PASSWORD, log="reader.log")

    def compare(node, files):
        for file in files:
            assert checksum_of(file) == source.checksum(file.name), f"{node} has another {file.name}"
            compared.add(file)

    def observe():
        """In megabytes. The uploader is a child of one node, and may move to another."""

        def end_of(node):
            newest = node.binlogs()[-1]
            return int(newest.suffix[1:]) * source.file_bytes + newest.stat().st_size

        ends, (replica,) = [end_of(node) for node in cluster], serving.status()["replicas"]
        return {
            what: value / 1e6
            for what, value in {
                **{f"memory of {node}": footprint.own_memory(node.process.pid) for node in cluster},
                "memory of their children": sum(
                    footprint.own_memory_of_descendants(node.process.pid) for node in cluster
                ),
                "a follower's lag": max(ends) - min(ends),
                "the reader's lag": replica["unsent_bytes"],
                "the archive's lag": uploads.show()["archive"]["lag_bytes"],
                "the archive": int(world.run("du", "-sb", uploads.dir, quiet=True, check=False).out.split()[0]),
                "a node's files": max(len(node.binlogs()) for node in cluster) * source.file_bytes,
            }.items()
        }

    processors, this_minute, began, seen = ProcessorTime(), ProcessorTime(), now(), []
    source.begin(60 * MINUTES, rate=RATE)
    for step in range(1, 6 * MINUTES):
        time.sleep(max(began + 10 * step - now(), 0))
        if step == MINUTES:
            restarted = next(node for node in [cluster.leader(), *cluster] if node is not serving)
            restarted.stop()
            restarted.start()
        seen.append(observe())
        if step % 6 == 0:
            world.note(
                f"minute {step // 6}, {this_minute.percentages()[1]:.0f} % steal time, in MB:",
                {what: round(value) for what, value in seen[-1].items()},
            )
            this_minute = ProcessorTime()
            node = cluster.nodes[step // 6 % 3]
            compare(node, node.binlogs()[-3:-2])
    result, (busy, steal) = source.result(), processors.percentages()
    assert reader.running, reader.output
    uploads.wait_caught_up()
    wait_until(lambda: len({(node.binlogs()[-1].name, node.binlogs()[-1].stat().st_size) for node in cluster}) == 1)
    cluster.holdfast("setting", "set", "max_binlog_total_size=0")
    time.sleep(2)  # a purge that has begun ends
    for node in cluster:
        compare(node, node.binlogs()[:-1])

    results = Results()
    for number, sample in enumerate(seen):
        for what, value in sample.items():
            results.add(f"quarter {4 * number // len(seen) + 1}", what, value)
    results.print()
    print({what: round(max(sample[what] for sample in seen)) for what in seen[0]}, "at most")
    print(
        f"{result['commits'] / result['seconds']:,.0f} transactions/s, "
        f"{result['bytes'] / result['seconds'] / 1e6:.1f} MB/s, {busy:.0f} % CPU including {steal:.0f} % steal time, "
        f"{len(compared)} files compared. ACKs in ms:",
        {what: result[what] / 1000 for what in ("p50", "p99", "p99.9", "slowest")},
    )
    assert result["slowest"] < 5e6 and result["p99.9"] < 1e6, "transactions have waited for seconds"
    assert len(compared) > MINUTES
    for what in seen[0]:
        slack = 20 if "memory" in what else 100 if "lag" in what else 1000  # files come and go in bursts
        assert results.median("quarter 4", what) < 1.1 * results.median("quarter 2", what) + slack, f"{what} grows"
