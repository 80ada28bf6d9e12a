"""A database with a write load, and a reader's copy of it.

Each transaction changes a row of `customers`, and appends a row with a new id to `journal`. So a reader that has a
journal id which the source lacks has seen a transaction that was discarded.
"""

import contextlib
import itertools
import json
import random
import threading
from datetime import datetime

from harness import PASSWORD, Reader, SqlError, printed, wait_for, wait_until

# Not UTC, so that a reader shows wrong times if it is told another zone than that of the server with the rows.
LOGGER = "org.slf4j:slf4j-simple:2.0.20"
ZONE = "default_time_zone = '+02:00'"
READER = "debezium@'127.0.0.1'"  # the account of the guide


def add_reader_account(cluster, source, host="127.0.0.1"):
    """`host` is the address of both the nodes and the reader."""
    commands = printed("readers.md", "## Set up change data capture")
    if source.flavour == "mysql-5.7":
        commands = [each._replace(line=each.line.replace("FLUSH_TABLES", "RELOAD")) for each in commands]
    Reader(cluster.any(), {"10.0.1.%": host, "10.0.2.7": host}).follow(commands, source)


class Inventory:
    def __init__(self, topology, rows=2000, reader_host="127.0.0.1"):
        self.topology, self.world, self.rows = topology, topology.world, rows
        self.ids, self.commits, self.stopping = itertools.count(1), 0, threading.Event()
        self.threads = []
        self.world.cleanup.callback(self.stop)
        topology.source.sql(
            "CREATE DATABASE inventory; GRANT ALL ON inventory.* TO app; USE inventory; "
            "CREATE TABLE customers (id INT PRIMARY KEY, name VARCHAR(40) CHARACTER SET utf8mb4, visits INT, "
            "seen TIMESTAMP NULL); CREATE TABLE journal (id INT PRIMARY KEY); INSERT INTO customers VALUES "
            + ", ".join(f"({n}, 'Zoë {n}', 0, '2026-07-01 12:00:00')" for n in range(rows)),
            charset="utf8mb4",
        )
        add_reader_account(topology.cluster, topology.source, reader_host)
        for replica in set(topology.servers) - {topology.source}:
            replica.catch_up(topology.source)

    def start(self, clients=2):
        self.stopping.clear()
        self.threads = [self.world.background(self.write) for _ in range(clients)]
        self.wait_commits()
        return self

    def stop(self):
        self.stopping.set()
        for thread in self.threads:
            thread.result(30)

    def write(self):
        while not self.stopping.wait(0.05):
            with (
                contextlib.suppress(SqlError, OSError),
                self.topology.source.connect("app", password=PASSWORD, database="inventory", timeout=10) as session,
            ):
                while not self.stopping.wait(0.02):
                    row = random.randrange(self.rows)
                    change = random.choice(
                        [
                            f"DELETE FROM customers WHERE id = {row}",
                            f"INSERT IGNORE INTO customers (id, name, visits, seen) VALUES ({row}, 'new', 0, NOW())",
                            *[f"UPDATE customers SET visits = visits + 1, seen = NOW() WHERE id = {row}"] * 4,
                        ]
                    )
                    session.sql(f"BEGIN; {change}; INSERT INTO journal VALUES ({next(self.ids)}); COMMIT")
                    self.commits += 1

    def wait_commits(self, count=20):
        goal = self.commits + count
        wait_until(lambda: self.commits >= goal, what=f"the clients make {count} more commits")

    def tables(self):
        """{table: {id: row}} on the source, with the values as text, and times in UTC."""
        with self.topology.source.connect(database="inventory", charset="utf8mb4") as session:
            session.sql("SET time_zone = '+00:00'")
            return {
                table: {row["id"]: plain(row) for row in session.rows(f"SELECT * FROM {table}")}
                for (table,) in session.sql("SHOW TABLES")
            }

    def journal(self):
        return {row[0] for row in self.topology.source.sql("SELECT id FROM inventory.journal")}

    # ---- source changes

    def switch(self):
        self.topology.switch(self.topology.heir)
        self.wait_commits()

    def fail_over(self):
        """The source dies with transactions in its binlog that no node has."""
        topology, old = self.topology, self.topology.source
        cable, leader = topology.cables[old], topology.cluster.leader()

        def strand_a_commit():
            """MariaDB writes only one more group while a commit waits. If the nodes have both, this fails."""
            cable.mend()
            self.wait_commits(1)
            cable.cut()
            row = next(self.ids)
            self.world.background(old.sql, f"INSERT INTO inventory.journal VALUES ({row})")
            wait_until(
                lambda: (
                    old.binlogs()[-1].stat().st_size > leader.binlogs()[-1].stat().st_size and old.waiting_commits()
                ),
                4,
            )
            return row

        doomed = wait_until(strand_a_commit)
        self.before_kill()
        old.kill()
        cable.disconnect()
        cable.mend()
        topology.promote(topology.heir)
        self.wait_commits()
        assert doomed not in self.journal()
        topology.bring_back(old)

    def before_kill(self):
        """A test may replace this."""


def plain(row):
    return {
        name: value.strftime("%Y-%m-%dT%H:%M:%SZ") if isinstance(value, datetime) else str(value)
        for name, value in row.items()
        if value is not None
    }


class Copy:
    """Tables that are rebuilt from a file with Debezium's events, one on each line. Other lines are ignored."""

    def __init__(self, path, convert=lambda event: event):
        self.path, self.convert, self.offset = path, convert, 0
        self.tables, self.snapshot_rows, self.statements = {}, 0, []

    def update(self):
        with open(self.path, "rb") as file:
            file.seek(self.offset)
            for line in file:
                if not line.endswith(b"\n"):
                    break
                self.offset += len(line)
                # A killed reader may leave half a line, and the next one appends to it.
                with contextlib.suppress(json.JSONDecodeError):
                    self.apply(self.convert(json.loads(line)) if line.startswith(b"{") else {})
        return self

    def apply(self, event):
        if event.get("ddl"):
            self.statements.append(event["ddl"])
        if "op" in event:
            rows = self.tables.setdefault(event["source"]["table"], {})
            self.snapshot_rows += event["op"] == "r"
            if event["before"]:
                rows.pop(int(event["before"]["id"]), None)
            if event["after"]:
                rows[int(event["after"]["id"])] = plain(event["after"])

    def journal(self):
        return set(self.update().tables.get("journal", ()))

    def differences(self, tables):
        """A few rows that are not as in `tables`. The copy may still have columns that were dropped since."""
        self.update()
        found = []
        for table, theirs in tables.items():
            ours, columns = self.tables.get(table, {}), {name for row in theirs.values() for name in row}
            found += [
                (table, key, ours.get(key), theirs.get(key))
                for key in {*ours, *theirs}
                if key not in ours
                or {name: value for name, value in ours[key].items() if name in columns} != theirs.get(key)
            ]
        return found[:5]

    def wait_equal(self, tables, seconds=90):
        __tracebackhide__ = True
        wait_for(lambda: self.differences(tables), [], seconds, "the reader's tables equal the source's")


class Consumer:
    """A reader's process. Its standard output goes to the file of `copy`, and its log to NAME.log."""

    def __init__(self, world, name, convert=lambda event: event):
        self.world, self.name, self.process = world, name, None
        self.copy = Copy(world.file(f"{name}.events", ""), convert)

    def launch(self, *argv, env=None):
        self.process = self.world.start(
            "sh",
            "-c",
            'cd "${0%/*}"; echo >>"$0"; exec "$@" >>"$0"',
            self.copy.path,
            *argv,
            log=f"{self.name}.log",
            env=env,
        )
        return self

    def wait_journal(self, ids, seconds=90):
        __tracebackhide__ = True
        wait_until(lambda: not self.process.running or ids <= self.copy.journal(), seconds, f"{self.name} catches up")
        assert self.process.running, f"{self.name} has ended"


def java(class_path, *words):
    """These options shorten the start, which is most of the work in a test."""
    return ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx1g", "-cp", class_path, *words]
