"""Parts of the benchmarks, bench_*.py. Only ratios within one run mean something, so the rivals take turns."""
import os
import re
import statistics
from collections import defaultdict

from .programs import need_program

ROUNDS = int(os.environ.get("HOLDFAST_BENCH_ROUNDS", 3))
SECONDS = int(os.environ.get("HOLDFAST_BENCH_SECONDS", 5))  # of one measurement


def room_for_load(flavour):
    """Options for a server. Those of the tests are too small for a benchmark."""
    return ["--innodb-buffer-pool-size=256M", "--max-connections=300",
            "--innodb-log-file-size=256M" if flavour.startswith("mariadb") else "--innodb-redo-log-capacity=256M"]


def turns(rivals, rounds=ROUNDS):
    """Yields each rival once in a round. Another one begins each round."""
    rivals = list(rivals)
    for first in range(rounds):
        for offset in range(len(rivals)):
            yield rivals[(first + offset) % len(rivals)]


class Sysbench:
    """Clients that each commit one row after the other."""

    def __init__(self, world, server):
        need_program("sysbench")
        self.world = world
        self.command = ["sysbench", "oltp_insert", f"--mysql-socket={server.socket}", "--mysql-user=root",
                        "--mysql-db=bench", "--table-size=1000"]
        server.sql("CREATE DATABASE IF NOT EXISTS bench")
        world.run(*self.command, "prepare", quiet=True)

    def run(self, clients, seconds=SECONDS):
        """Returns the commits per second, and the 99th percentile of their time in milliseconds."""
        out = self.world.run(*self.command, f"--threads={clients}", f"--time={seconds}", "--percentile=99", "run",
                             quiet=True, timeout=seconds + 120).out
        return (float(re.search(r"transactions: +\d+ +\(([\d.]+)", out)[1]),
                float(re.search(r"99th percentile: +([\d.]+)", out)[1]))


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
        if not self.rows[row].get(column):
            return ""
        value = self.median(row, column)
        return f"{value:,.0f}" if value >= 100 or value == int(value) else f"{value:.2g}" if value < 10 else f"{value:.0f}"

    def print(self):
        """As Markdown, for docs/speed.md."""
        columns = list(dict.fromkeys([*self.first_columns, *(column for row in self.rows.values() for column in row)]))
        lines = [["", *columns], *([row, *(self.cell(row, column) for column in columns)] for row in self.rows)]
        lines = [f"| {' | '.join(cells)} |" for cells in lines]
        print("", lines[0], "|---" * (len(columns) + 1) + "|", *lines[1:], sep="\n")
