"""A source without a database (tests/bench/synthetic_source.c), and what its load costs the receivers."""
import json
import random
import re
import shutil
import subprocess
import time
from collections import Counter
from pathlib import Path

import pymysql

from .bench import RELAXED
from .long_binlog import sysbench_rows
from .network import LOOPBACK
from .programs import built
from .server import PASSWORD


def orders(server, rows_per_transaction, rows):
    """Like sysbench_rows. lz4 halves these rows, and cannot shorten sysbench's random digits."""
    def row():
        return (f"(UUID(), 'user{random.randrange(10 ** 7)}@example.com', '{random.choice(['shipped', 'pending'])}', "
                f"'{random.getrandbits(160):040x} {' '.join(random.choices(words, k=9))}')")

    words = "please deliver before noon leave parcel with neighbour gift wrapping express invoice company address".split()
    server.locally("CREATE DATABASE shop; CREATE TABLE shop.orders "
                   "(id CHAR(36) PRIMARY KEY, mail VARCHAR(80), state VARCHAR(20), note VARCHAR(200))")
    return "; ".join(f"INSERT INTO shop.orders VALUES {', '.join(row() for _ in range(rows_per_transaction))}"
                     for _ in range(rows // rows_per_transaction))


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
        self.process = world.start(*place.enter, built("tests/bench/synthetic_source"), self.port, PASSWORD,
                                   *world.certificate("synthetic"), sample, file_bytes,
                                   log=f"synthetic{self.port}.log", stdin=subprocess.PIPE)

    def results(self):
        assert self.process.running, self.process.output
        return [json.loads(line) for line in self.process.output.split("\n")[:-1]]

    def checksum(self, name):
        """The CRC32 of a complete file."""
        with pymysql.connect(host=self.host, port=self.port, user="any", password=PASSWORD) as connection:
            cursor = connection.cursor()
            cursor.execute(f"CHECKSUM {name}")
            return int(cursor.fetchone()[0])

    def begin(self, kind, n, seconds):
        """`kind` is "clients" or "rate"."""
        self.finished, self.ends_at = len(self.results()), time.monotonic() + seconds
        print(kind, n, seconds, file=self.process.popen.stdin, flush=True)

    def result(self):
        """Waits for the end of the load. It sleeps until then, because polling would disturb the measurement."""
        time.sleep(max(self.ends_at - time.monotonic(), 0))
        while len(self.results()) == self.finished:
            assert time.monotonic() < self.ends_at + 120, "the last transactions were not acknowledged"
            time.sleep(0.05)
        return self.results()[-1]

    def run(self, kind, n, seconds):
        self.begin(kind, n, seconds)
        return self.result()


def thread_name(task, pid):
    return "main" if task.name == str(pid) else (task / "comm").read_text().strip()


def thread_usage(pid):
    """Counts the processor seconds and the wake-ups of each thread. A key is such as ("wal", "seconds")."""
    usage = Counter()
    for task in Path(f"/proc/{pid}/task").iterdir():
        name = thread_name(task, pid)
        usage[name, "seconds"] += int((task / "schedstat").read_text().split()[0]) / 1e9
        usage[name, "wake-ups"] += int(re.search(r"^voluntary_ctxt_switches:\s+(\d+)", (task / "status").read_text(),
                                                 re.M)[1])
    return usage


def count_system_calls(world, pids, seconds, function):
    """Returns the system calls of the processes while `function` runs, and its result. None: perf cannot count them."""
    if not shutil.which("perf"):
        return None, None
    perf = world.start("perf", "stat", "-x,", "-e", "raw_syscalls:sys_enter", "-p", ",".join(map(str, pids)), "--",
                       "sleep", seconds + 1, log=subprocess.PIPE)
    time.sleep(0.5)
    result = function()
    count = re.search(r"^(\d+),", perf.popen.communicate()[1], re.M)
    return count and int(count[1]), result
