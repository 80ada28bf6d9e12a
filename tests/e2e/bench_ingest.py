"""Holdfast alone: a synthetic source sends real transactions, and times each ACK.

With HOLDFAST_BENCH_AGAINST=DIRECTORY, another build takes turns with this one. That is how an experiment is judged.
"""
import json
import os
import time

import pytest

from harness import MYSQL, flavours
from harness.bench import ROUNDS, SECONDS, Results, builds, cluster_of, turns
from harness.programs import built
from harness.synthetic import SyntheticSource, count_system_calls, record_sample, thread_usage

pytestmark = [pytest.mark.alone, pytest.mark.timeout(1800)]

FLOOR = "the floor"


class Receivers:
    """Three nodes of one build that follow a source of their own."""

    def __init__(self, world, sample, program):
        self.world, self.source = world, SyntheticSource(world, sample)
        self.cluster = cluster_of(world, program)
        self.cluster.holdfast("setting", "set", "max_binlog_total_size=300M")
        self.cluster.follow(self.source, "start=oldest")

    def measure(self, kind, n):
        """Returns the source's result, and what the threads of each node have used. The leader comes first."""
        nodes = [self.cluster.leader(), *self.cluster.followers()]
        before = [thread_usage(node.process.pid) for node in nodes]
        result = self.source.run(kind, n, SECONDS)
        used = [thread_usage(node.process.pid) - earlier for node, earlier in zip(nodes, before)]
        assert self.cluster.leader() is nodes[0]
        return result, used

    def system_calls_per_commit(self, kind, n):
        count, result = count_system_calls(self.world, [node.process.pid for node in self.cluster], 2,
                                           lambda: self.source.run(kind, n, 2))
        return count and count / result["commits"]


def total(used, what):
    return sum(value for usage in used for (_, key), value in usage.items() if key == what)


def start_rivals(world, sample, warm_up):
    rivals = {name: Receivers(world, sample, program) for name, program in builds().items()}
    for rival in rivals.values():
        rival.source.run("clients", warm_up, 2)
    return rivals


@pytest.mark.parametrize("kind, n", [("clients", 1), ("rate", 200), ("clients", 16), ("rate", 20000)],
                         ids=["one_client", "seldom", "sixteen_clients", "often"])
@flavours(soak=MYSQL)
def test_the_cost_of_a_commit(world, kind, n):
    rivals, results = start_rivals(world, record_sample(world, 1), 1), Results()
    for name in turns([*rivals, FLOOR]):
        if name == FLOOR:
            result = json.loads(world.run(built("tests/bench/ack_floor"), 4000, world.dir, quiet=True).out)
            processor = result["processor"]
        else:
            result, used = rivals[name].measure(kind, n)
            processor = total(used, "seconds") * 1e6 / result["commits"]
        for percentile in {"p50", "p99", "p99.9"} & set(result):
            results.add(name, f"{percentile}, µs", result[percentile])
        results.add(name, "CPU, µs", processor)
        if name != FLOOR:
            results.add(name, "commits/s", result["commits"] / result["seconds"])
            results.add(name, "wake-ups", total(used, "wake-ups") / result["commits"])
    for name, rival in rivals.items():  # counting slows the nodes down, so it has a run of its own
        if calls := rival.system_calls_per_commit(kind, n):
            results.add(name, "system calls", calls)
    results.first_columns = ["commits/s", "p50, µs", "p99, µs", "p99.9, µs"]
    results.print()
    results.print_ratios("this build")


@pytest.mark.parametrize("rows, clients", [(1, 20000), (5000, 10)], ids=["small", "large"])
@flavours(soak=MYSQL)
def test_the_cost_of_a_byte(world, rows, clients):
    """The transactions have 470 bytes or 1 MB, and about 10 MB of them wait for their ACKs at any time."""
    rivals, results = start_rivals(world, record_sample(world, rows), clients), Results()
    for name in turns(rivals):
        os.sync()
        result, used = rivals[name].measure("clients", clients)
        gigabytes = result["bytes"] / 1e9
        results.add(name, "MB/s", result["bytes"] / 1e6 / result["seconds"])
        results.add(name, "the leader's busiest thread, CPU s/GB",
                    max(value for (_, key), value in used[0].items() if key == "seconds") / gigabytes)
        results.add(name, "the leader", total(used[:1], "seconds") / gigabytes)
        results.add(name, "a follower", total(used[1:], "seconds") / 2 / gigabytes)
    results.print()
    results.print_ratios("this build")
