"""Holdfast alone, with more load than the machine sustains, and with background work that competes with commits."""

import collections
import os
import time

import pytest

from harness import MYSQL_9_7, PASSWORD, Uploads, flavours, footprint, now
from harness.bench import SECONDS, ProcessorTime, Results, builds, turns
from harness.programs import built
from harness.synthetic import Receivers, record_sample

MINUTES = float(os.environ.get("HOLDFAST_BENCH_MINUTES", 10))
CLIENTS = int(os.environ.get("HOLDFAST_BENCH_CLIENTS", 1000))  # each waits for the ACK of its transaction of 2.6 kB

pytestmark = [pytest.mark.alone, pytest.mark.timeout(60 * MINUTES + 3000)]


class BackgroundWork:
    """An archive that expires, purging, and a replica of a follower."""

    def __init__(self, world, receivers):
        self.cluster = cluster = receivers.cluster
        cluster.holdfast("setting", "set", "max_binlog_total_size=1G")
        cluster.holdfast("setting", "set", "archive_expire=60")
        self.uploads = Uploads(world, cluster).set(interval="DEFAULT")
        cluster.add_user("repl")
        receivers.source.run(1, clients=1)
        self.serving = cluster.followers()[0]
        self.reader = world.start(
            built("tests/bench/stream_reader"), "follow", self.serving.port, "repl", PASSWORD, log="reader.log"
        )

    def lags(self):
        """In megabytes."""
        assert self.reader.running, self.reader.output
        return {
            "the reader's lag": self.serving.status()["replicas"][0]["unsent_bytes"] / 1e6,
            "the archive's lag": self.uploads.show()["archive"]["lag_bytes"] / 1e6,
        }


def sustained_rate(receivers):
    """The best of three runs, because the first ones are slowed down by the creation of log segments."""
    results = [receivers.source.run(10, clients=CLIENTS) for _ in range(3)]
    return max(int(result["commits"] / result["seconds"]) for result in results)


def findings_of(node):
    """The problems that status shows, and the resources that it calls saturated."""
    status = node.status()
    return {problem["kind"] for problem in status["problems"]} | {
        f"{member['saturated']} of a {member['state']}" for member in status["members"] if member.get("saturated")
    }


@flavours(soak=MYSQL_9_7)
def test_an_overload(world):
    """The clients ask for one and a half times the commits that the machine sustains."""
    receivers = Receivers(world, record_sample(world, 12), built("holdfastd"))
    cluster, source, work = receivers.cluster, receivers.source, BackgroundWork(world, receivers)
    rate, leader, results = sustained_rate(receivers), cluster.leader(), Results()
    term, findings = leader.variables()["term"], collections.Counter()
    processors, began, steps = ProcessorTime(), now(), int(12 * MINUTES)
    source.begin(60 * MINUTES, clients=CLIENTS, rate=rate * 3 // 2)
    for step in range(1, steps):
        time.sleep(max(began + 5 * step - now(), 0))
        findings.update(findings_of(cluster.nodes[step % 3]))
        memory = {f"memory of {node}": footprint.own_memory(node.process.pid) / 1e6 for node in cluster}
        for what, megabytes in {**memory, **work.lags()}.items():
            results.add(f"quarter {4 * step // steps + 1}", what, megabytes)
    result, (busy, steal) = source.result(), processors.percentages()
    results.print()
    print(
        f"{result['commits'] / result['seconds']:,.0f} of {rate * 3 // 2:,} transactions/s, "
        f"{result['bytes'] / result['seconds'] / 1e6:.1f} MB/s, {busy:.0f} % CPU including {steal:.0f} % steal time.",
        "ACKs in ms:",
        {what: result[what] / 1000 for what in ("p50", "p99", "p99.9", "slowest")},
        f"Status in {steps - 1} samples:",
        dict(findings),
    )
    work.uploads.wait_caught_up(600)
    assert leader.variables()["term"] == term, "the leader has changed"
    # The synthetic source does not answer questions about its settings, and the archive may give way.
    assert {kind for kind in findings if " " not in kind} <= {"settings_unchecked", "archive_behind"}
    assert result["slowest"] <= max(10 * result["p50"], 500_000)
    for node in cluster:
        what = f"memory of {node}"
        assert results.median("quarter 4", what) < 1.1 * results.median("quarter 2", what) + 20, f"{what} grows"


@flavours(soak=MYSQL_9_7)
def test_the_cost_of_background_work(world):
    """The load is half of what the machine sustains. Each run is long enough for two purges."""
    sample, results = record_sample(world, 12), Results()
    rivals, works = {}, {}
    for build, program in builds().items():
        rivals[build] = Receivers(world, sample, program)
        works[build] = BackgroundWork(world, rivals[build])
        rivals[f"{build}, without"] = Receivers(world, sample, program)
        rivals[f"{build}, without"].cluster.holdfast("setting", "set", "max_binlog_total_size=0")
        rivals[f"{build}, without"].cluster.holdfast("setting", "set", "scrub_interval=0")
    rate = sustained_rate(rivals["this build"]) // 2
    for name in turns(rivals):
        for work in works.values():
            work.uploads.wait_caught_up(600)
        os.sync()
        result = rivals[name].source.run(20, clients=CLIENTS, rate=rate)
        for what in ("p50", "p99", "p99.9"):
            results.add(name, f"{what}, µs", result[what])
    print(f"{rate:,} transactions/s")
    results.print()
    results.print_ratios("this build")


@flavours(soak=MYSQL_9_7)
def test_readers_of_old_files(world):
    """Four replicas read the leader's files over and over, while the clients saturate the machine."""
    sample, results = record_sample(world, 12), Results()
    rivals = {name: Receivers(world, sample, program) for name, program in builds().items()}
    for name in turns(rivals):
        cluster, source = rivals[name].cluster, rivals[name].source
        if not results.rows[name]:
            cluster.add_user("repl")
            cluster.holdfast("setting", "set", "max_binlog_total_size=0")
            source.run(10, clients=CLIENTS)
        source.begin(2 * SECONDS, clients=CLIENTS)
        readers = world.start(
            "sh",
            "-c",
            'while "$@"; do :; done',
            "sh",
            built("tests/bench/stream_reader"),
            cluster.leader().port,
            "repl",
            PASSWORD,
            4,
            log="readers.log",
        )
        written = cluster.leader().bytes_written()
        result = source.result()
        written = cluster.leader().bytes_written() - written
        readers.kill_group()
        results.add(name, "commits/s", result["commits"] / result["seconds"])
        results.add(name, "the leader's output, MB/s", written / 1e6 / result["seconds"])
    results.print()
    results.print_ratios("this build")
