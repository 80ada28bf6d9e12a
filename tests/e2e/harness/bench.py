"""Parts of the benchmarks, bench_*.py. Only ratios within one run mean something, so the rivals take turns."""

import os
import re
import statistics
from collections import defaultdict
from pathlib import Path

from .programs import built, need_program

ROUNDS = int(os.environ.get("HOLDFAST_BENCH_ROUNDS", 3))
SECONDS = int(os.environ.get("HOLDFAST_BENCH_SECONDS", 5))  # of one measurement
RELAXED = ["--sync-binlog=0", "--innodb-flush-log-at-trx-commit=2"]


def room_for_load(flavour):
    """Options for a server. Those of the tests are too small for a benchmark."""
    return [
        "--innodb-buffer-pool-size=256M",
        "--max-connections=300",
        "--innodb-log-file-size=256M" if flavour.startswith("mariadb") else "--innodb-redo-log-capacity=256M",
    ]


def turns(rivals, rounds=ROUNDS):
    """Yields each rival once in a round. Another one begins each round."""
    rivals = list(rivals)
    for first in range(rounds):
        for offset in range(len(rivals)):
            yield rivals[(first + offset) % len(rivals)]


def builds():
    """This build's holdfastd, and those in the directories of HOLDFAST_BENCH_AGAINST, which are separated by colons."""
    others = filter(None, os.environ.get("HOLDFAST_BENCH_AGAINST", "").split(":"))
    return {"this build": built("holdfastd"), **{other: Path(other, "holdfastd").resolve() for other in others}}


def cluster_of(world, program, places=None):
    """Starts one more cluster, whose nodes run that program."""
    cluster = world.cluster(start=False, places=places, first_id=len(world.nodes) + 1)
    for node in cluster:
        node.program = program
    cluster.start()
    return cluster


class Sysbench:
    """Clients that each commit one row after the other."""

    def __init__(self, world, server):
        need_program("sysbench")
        self.world = world
        self.command = [
            "sysbench",
            "oltp_insert",
            f"--mysql-socket={server.socket}",
            "--mysql-user=root",
            "--mysql-db=bench",
            "--table-size=1000",
        ]
        server.sql("CREATE DATABASE IF NOT EXISTS bench")
        world.run(*self.command, "prepare", quiet=True)

    def run(self, clients, seconds=SECONDS, patience=120):
        """Returns the commits per second, and the 99th percentile of their time in milliseconds."""
        out = self.world.run(
            *self.command,
            f"--threads={clients}",
            f"--time={seconds}",
            "--percentile=99",
            "run",
            quiet=True,
            timeout=seconds + patience,
        ).out
        return (
            float(re.search(r"transactions: +\d+ +\(([\d.]+)", out)[1]),
            float(re.search(r"99th percentile: +([\d.]+)", out)[1]),
        )


class ProcessorTime:
    """The use of all processors since this object was made."""

    def __init__(self):
        self.began = self.ticks()

    @staticmethod
    def ticks():
        with open("/proc/stat") as file:
            return [int(word) for word in file.readline().split()[1:9]]

    def percentages(self):
        """Returns the time that was not idle, and the part of all time that a hypervisor withheld."""
        ticks = [after - before for before, after in zip(self.began, self.ticks())]
        idle, iowait, steal = ticks[3], ticks[4], ticks[7]
        return 100 - 100 * (idle + iowait) / sum(ticks), 100 * steal / sum(ticks)


def rounded(value):
    return f"{value:,.0f}" if value >= 10 or value == int(value) else f"{value:.2g}"


def markdown_table(head, rows):
    lines = [f"| {' | '.join(cells)} |" for cells in [head, *rows]]
    return "\n".join([lines[0], "|---" * len(head) + "|", *lines[1:]])


class Results:
    """A table of medians."""

    def __init__(self, *first_columns):
        self.first_columns = first_columns
        self.rows = defaultdict(lambda: defaultdict(list))

    def add(self, row, column, value):
        self.rows[row][column].append(value)

    def median(self, row, column):
        return statistics.median(self.rows[row][column])

    def cell(self, row, column):
        return rounded(self.median(row, column)) if self.rows[row].get(column) else ""

    def print(self):
        """As Markdown, for docs/speed.md."""
        columns = list(dict.fromkeys([*self.first_columns, *(column for row in self.rows.values() for column in row)]))
        rows = [[row, *(self.cell(row, column) for column in columns)] for row in self.rows]
        print("\n" + markdown_table(["", *columns], rows))

    def print_ratios(self, row):
        """Compares a row with each other one. A ratio is the median of those of the rounds."""
        for other in filter(row.__ne__, self.rows):
            ratios = {
                column: sorted(ours / theirs for ours, theirs in zip(values, self.rows[other][column]))
                for column, values in self.rows[row].items()
                if self.rows[other].get(column)
            }
            print(
                f"{row}, relative to {other}:",
                "; ".join(
                    f"{column} {statistics.median(of):.2f} ({of[0]:.2f} to {of[-1]:.2f})"
                    for column, of in ratios.items()
                ),
            )
