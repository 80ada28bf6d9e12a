"""A spare server for `holdfast restore`, the backups from which it is made, and a source for it."""

import calendar
import re
import time
from collections import namedtuple

from .cli import check_refusal
from .programs import built
from .server import PASSWORD, Server
from .timing import wait_until

Transaction = namedtuple("Transaction", "gtid server time row text")


def read_binlog(world, server):
    """The oracle: the transactions in a server's own binlog, as its mysqlbinlog shows them."""
    text = world.run(
        server.bin / "mysqlbinlog",
        "--no-defaults",
        "-v",
        "--base64-output=DECODE-ROWS",
        *server.binlogs(),
        env={"TZ": "UTC"},
        quiet=True,
    ).out
    parts = re.split(r"(?m)^#(\d{6} +\d+:\d\d:\d\d) server id (\d+) .*\tGTID[ \t](.*)", text)[1:]
    for began, origin, head, body in zip(*[iter(parts)] * 4):
        committed, row = (
            re.search(r"immediate_commit_timestamp=(\d+)", head),
            re.search(r"`commits`\n### SET\n### +@1=(\d+)", body),
        )
        yield Transaction(
            head.split()[0] if server.is_mariadb else re.search(r"GTID_NEXT= '(.*?)'", body)[1],
            int(origin),
            int(committed[1]) // 10**6 if committed else calendar.timegm(time.strptime(began, "%y%m%d %H:%M:%S")),
            row and int(row[1]),
            body,
        )


def utc(seconds):
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(seconds))


def last_gtid(server, session):
    """The GTID of the session's last transaction. On MySQL nobody else may write meanwhile."""
    if server.is_mariadb:
        return session.value("SELECT @@last_gtid")
    uuid, executed = session.sql("SELECT @@server_uuid, @@GLOBAL.gtid_executed")[0]
    return f"{uuid}:" + re.search(rf"{uuid}[\d:-]*\b(\d+)", executed)[1]


class Spare:
    def __init__(self, world, cluster, name="spare", copy_of=None, **options):
        """`copy_of` is a server with the account `ops`, which is shut down for a moment. Otherwise it is empty."""
        self.world, self.node = world, cluster and cluster.any()
        self.server = Server(world, name, world.flavour, **options)
        world.servers.append(self.server)
        if copy_of:
            copy_of.stop()
            self.server.copy_data_from(copy_of)
            copy_of.start()
        self.server.start()
        self.address = self.server.address  # which the command is given
        self.user = "ops" if copy_of else "restorer"  # the log may create `ops`
        if not copy_of:
            self.server.locally(f"CREATE USER restorer IDENTIFIED BY '{PASSWORD}'; GRANT ALL ON *.* TO restorer")

    def load_dump(self, source):
        """On MariaDB the load stays in the server's own binlog."""
        position = ["--gtid", "--master-data=1"] if source.is_mariadb else ["--set-gtid-purged=ON"]
        databases = [
            name
            for (name,) in source.sql("SHOW DATABASES")
            if name not in ("mysql", "sys", "information_schema", "performance_schema")
        ]
        dump = self.world.run(
            source.dump_program(),
            "--no-defaults",
            "-u",
            "root",
            "-S",
            source.socket,
            "--single-transaction",
            *position,
            "--databases",
            *databases,
            quiet=True,
        ).out
        self.world.run(self.server.bin / "mysql", "--no-defaults", "-u", "root", "-S", self.server.socket, input=dump)

    def settings(self):
        return {
            name: value
            for name, value in self.server.sql("SHOW GLOBAL VARIABLES")
            if not re.match("gtid_(executed|purged|binlog|current|slave)", name)
        }

    def command(self, *words):
        """Without a node, the command is given no way to reach one."""
        start = self.node.command() if self.node else [built("holdfast")]
        return [*start, "restore", self.address, "--db-user", self.user, *words]

    def restore(self, *words, **options):
        __tracebackhide__ = True
        return self.world.run(*self.command(*words), **options)

    def refused(self, reason, *words, **options):
        __tracebackhide__ = True
        return check_refusal(self.restore("--format", "json", *words, check=False, **options), reason)


class Shop:
    """A protected source. Each order is a transaction."""

    def __init__(self, world):
        self.world, self.cluster = world, world.cluster()
        self.source = world.protected_source(self.cluster)
        self.source.sql("CREATE DATABASE shop; CREATE TABLE shop.orders (id INT PRIMARY KEY, item VARCHAR(200))")
        self.count = 0

    def order(self, count=1, before=""):
        """Returns the GTID of the last order."""
        first, self.count = self.count + 1, self.count + count
        with self.source.connect() as session:
            session.sql(
                before
                + "".join(
                    f"INSERT INTO shop.orders VALUES ({n}, REPEAT('x', 200));" for n in range(first, self.count + 1)
                )
            )
            return last_gtid(self.source, session)

    def spare(self, name="spare", **options):
        return Spare(self.world, self.cluster, name, **options)

    def accounts(self):
        return [row["User"] for row in self.cluster.any().rows("SHOW USERS") if row["User"].startswith("restore")]


def orders(spare):
    count, highest = spare.server.sql("SELECT COUNT(*), COALESCE(MAX(id), 0) FROM shop.orders")[0]
    assert count == highest
    return count


class Held:
    """A restore that applies one order, and then waits: a session on the spare server has locked the next one."""

    def __init__(self, shop, spare, point):
        self.session = spare.server.connect()
        # A restore detects a restart by the server's start time, which has only whole seconds.
        wait_until(lambda: int(self.session.sql("SHOW GLOBAL STATUS LIKE 'Uptime'")[0][1]) > 0)
        self.session.sql(f"SET sql_log_bin = 0; BEGIN; INSERT INTO shop.orders VALUES ({orders(spare) + 2}, 'lock')")
        before = orders(spare)
        self.process = shop.world.start(*spare.command(*point), log="restore.log")
        wait_until(lambda: orders(spare) == before + 1 or not self.process.running)
        assert self.process.running, self.process.output

    def release(self):
        self.session.close()
