"""A source without a database (tests/bench/synthetic_source.c), and what its load costs the receivers."""
import json
import re
import shutil
import subprocess
import time
from collections import Counter
from pathlib import Path

import pymysql

from .long_binlog import sysbench_rows
from .programs import built
from .server import PASSWORD


def record_sample(world, rows_per_transaction):
    """Returns a real binlog file with a few megabytes of sysbench's rows. One row makes a transaction of 470 bytes."""
    server = world.server(f"sampler{rows_per_transaction}", options=["--sync-binlog=0",
                                                                     "--innodb-flush-log-at-trx-commit=0"])
    rows = 20000 // rows_per_transaction * rows_per_transaction
    server.sql(f"FLUSH BINARY LOGS; {sysbench_rows(server, rows_per_transaction, rows)}; FLUSH BINARY LOGS", timeout=600)
    server.stop()
    return server.binlogs()[-2]


class SyntheticSource:
    host = "127.0.0.1"

    def __init__(self, world, sample, file_bytes=128 << 20):
        self.port, self.file_bytes = world.port(), file_bytes
        self.address = f"{self.host}:{self.port}"
        self.process = world.start(built("tests/bench/synthetic_source"), self.port, PASSWORD,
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
