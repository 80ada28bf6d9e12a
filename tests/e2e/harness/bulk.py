"""Clients that make a source write its binlog at a steady, high rate, and a node's way back under that load."""

import os
import threading
import time

from .timing import now, wait_until

MB = 1000000
ROW = 500000


class Bulk:
    """Commits random rows to a BLACKHOLE table, at `rate` MB/s if the machine can. It needs MySQL."""

    def __init__(self, world, source, rate, clients=4):
        source.sql(
            "CREATE DATABASE IF NOT EXISTS ballast; CREATE TABLE ballast.hole (v LONGBLOB) ENGINE=BLACKHOLE; "
            f"SET GLOBAL binlog_cache_size = {4 * ROW}"
        )
        self.source, self.rate, self.commits, self.stopped = source, rate * MB, [], threading.Event()
        self.clients = [world.background(self.write, clients) for _ in range(clients)]
        world.cleanup.callback(self.stopped.set)

    def write(self, clients):
        with self.source.connect() as session:
            session.sql(f"SET @v = UNHEX('{os.urandom(ROW).hex()}')")
            due = now()
            while not self.stopped.is_set():
                session.sql("INSERT INTO ballast.hole VALUES (@v)")
                self.commits.append(now())
                due = max(due + clients * ROW / self.rate, now() - 0.5)
                time.sleep(max(0, due - now()))

    def megabytes(self, since=0):
        return sum(at > since for at in self.commits) * ROW / MB

    def wait_megabytes(self, count):
        wait_until(lambda: self.megabytes() >= count, 600, f"the source has written {count} MB")

    def longest_pause(self, since):
        times = [since, *sorted(at for at in self.commits if at > since), now()]
        return max(later - earlier for earlier, later in zip(times, times[1:]))

    def stop(self):
        self.stopped.set()
        for client in self.clients:
            client.result()


def wait_back_on_log(node, leader, seconds, steady=3):
    """Waits until a node has followed the leader's log closely for `steady` seconds. Returns when that began."""

    def applied(member):
        return int(dict(member.sql("SHOW STATUS LIKE 'Holdfast_applied_index'"))["Holdfast_applied_index"] or 0)

    since, end = None, now() + seconds
    while not since or now() - since < steady:
        assert now() < end + steady, f"{node} has not caught up within {seconds} s"
        since = (since or now()) if applied(leader) - applied(node) < 100 else None
        time.sleep(0.1)
    return since
