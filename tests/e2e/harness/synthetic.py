"""A source without a database (tests/bench/synthetic_source.c), and what its load costs the receivers."""

import json
import random
import re
import shutil
import subprocess
import time
from collections import Counter
from pathlib import Path

import pytest

from .bench import RELAXED, SECONDS, cluster_of
from .long_binlog import sysbench_rows
from .network import LOOPBACK
from .programs import built
from .server import PASSWORD
from .sql import SqlConnection


def orders(server, rows_per_transaction, rows):
    """Like sysbench_rows. lz4 halves these rows, and cannot shorten sysbench's random digits."""

    def row():
        return (
            f"(UUID(), 'user{random.randrange(10**7)}@example.com', '{random.choice(['shipped', 'pending'])}', "
            f"'{random.getrandbits(160):040x} {' '.join(random.choices(words, k=9))}')"
        )

    words = (
        "please deliver before noon leave parcel with neighbour gift wrapping express invoice company address".split()
    )
    server.locally(
        "CREATE DATABASE shop; CREATE TABLE shop.orders "
        "(id CHAR(36) PRIMARY KEY, mail VARCHAR(80), state VARCHAR(20), note VARCHAR(200))"
    )
    return "; ".join(
        f"INSERT INTO shop.orders VALUES {', '.join(row() for _ in range(rows_per_transaction))}"
        for _ in range(rows // rows_per_transaction)
    )


def record_sample(world, rows_per_transaction, statements=sysbench_rows):
    """Returns a real binlog file of a few megabytes. A row has 190 bytes, and a transaction 280 more."""
    server = world.server("sampler", options=RELAXED)
    rows = 20000 // rows_per_transaction * rows_per_transaction
    server.sql(f"FLUSH BINARY LOGS; {statements(server, rows_per_transaction, rows)}; FLUSH BINARY LOGS", timeout=600)
    server.stop()
    return server.binlogs()[-2]


class SyntheticSource:
    host = "127.0.0.1"

    def __init__(self, world, sample, place=LOOPBACK, file_bytes=128 << 20):
        """It listens at the loopback address of `place`."""
        self.port, self.file_bytes = world.port(), file_bytes
        self.address = f"{self.host}:{self.port}"
        self.process = world.start(
            *place.enter,
            built("tests/bench/synthetic_source"),
            self.port,
            PASSWORD,
            *world.certificate("synthetic"),
            sample,
            file_bytes,
            log=f"synthetic{self.port}.log",
            stdin=subprocess.PIPE,
        )

    def results(self):
        assert self.process.running, self.process.output
        return [json.loads(line) for line in self.process.output.split("\n")[:-1]]

    def checksum(self, name):
        """The CRC32 of a complete file."""
        with SqlConnection(host=self.host, port=self.port, user="any", password=PASSWORD) as connection:
            cursor = connection.cursor()
            cursor.execute(f"CHECKSUM {name}")
            return int(cursor.fetchone()[0])

    def begin(self, seconds, clients=0, rate=0):
        """Starts a load of `rate` transactions a second, from clients that wait for their ACKs. 0 means no limit."""
        self.finished, self.ends_at = len(self.results()), time.monotonic() + seconds
        print(clients, rate, seconds, file=self.process.popen.stdin, flush=True)

    def result(self):
        """Waits for the end of the load. It sleeps until then, because polling would disturb the measurement."""
        time.sleep(max(self.ends_at - time.monotonic(), 0))
        while len(self.results()) == self.finished:
            assert time.monotonic() < self.ends_at + 120, "the last transactions were not acknowledged"
            time.sleep(0.05)
        return self.results()[-1]

    def run(self, seconds, **load):
        self.begin(seconds, **load)
        return self.result()


def thread_name(task, pid):
    return "main" if task.name == str(pid) else (task / "comm").read_text().strip()


def thread_usage(pid):
    """Counts the processor seconds and the wake-ups of each thread. A key is such as ("wal", "seconds")."""
    usage = Counter()
    for task in Path(f"/proc/{pid}/task").iterdir():
        name = thread_name(task, pid)
        usage[name, "seconds"] += int((task / "schedstat").read_text().split()[0]) / 1e9
        usage[name, "wake-ups"] += int(
            re.search(r"^voluntary_ctxt_switches:\s+(\d+)", (task / "status").read_text(), re.M)[1]
        )
    return usage


def count_system_calls(world, pids, seconds, function):
    """Returns the system calls of the processes while `function` runs, and its result. None: perf cannot count them."""
    if not shutil.which("perf"):
        return None, None
    perf = world.start(
        "perf",
        "stat",
        "-x,",
        "-e",
        "raw_syscalls:sys_enter",
        "-p",
        ",".join(map(str, pids)),
        "--",
        "sleep",
        seconds + 1,
        log=subprocess.PIPE,
    )
    time.sleep(0.5)
    result = function()
    count = re.search(r"^(\d+),", perf.popen.communicate()[1], re.M)
    return count and int(count[1]), result


class Receivers:
    """Three nodes of one build that follow a source of their own."""

    def __init__(self, world, sample, program, places=None):
        """With `places`, the first node leads, and has the source beside it."""
        self.world, self.source = world, SyntheticSource(world, sample, *(places or [])[:1])
        self.cluster = cluster_of(world, program, places)
        if places and self.cluster.leader() is not self.cluster.nodes[0]:
            self.cluster.holdfast("member", "lead", self.cluster.nodes[0].id)
        self.cluster.holdfast("setting", "set", "max_binlog_total_size=300M")
        self.cluster.follow(self.source, "start=oldest")

    def measure(self, **load):
        """Returns the source's result, and what the threads of each node have used. The leader comes first."""
        for _ in range(3):
            nodes = [self.cluster.leader(), *self.cluster.followers()]
            before = [thread_usage(node.process.pid) for node in nodes]
            result = self.source.run(SECONDS, **load)
            used = [thread_usage(node.process.pid) - earlier for node, earlier in zip(nodes, before)]
            if self.cluster.leader() is nodes[0]:
                return result, used
            self.world.note("the leader has changed, as it does if its disk stalls; measuring again")
        pytest.fail("the leader has changed during three measurements in a row")

    def system_calls_per_commit(self, **load):
        count, result = count_system_calls(
            self.world, [node.process.pid for node in self.cluster], 2, lambda: self.source.run(2, **load)
        )
        return count and count / result["commits"]
