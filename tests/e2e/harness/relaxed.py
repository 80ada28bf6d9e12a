"""A topology with durability=cluster on machines that can lose power, its clients, and its oracles.

    topology = Relaxed(world)
    topology.work()
    topology.power.cut(topology.source)
    topology.power.restore(topology.source)
    topology.check()

There are two oracles. The twin is a plain durable replica that has no gate and never loses power. The ledger does
not depend on any binlog: each commit also raises a counter and adds a row without a key, so a lost or doubled one shows.
"""

import contextlib
import itertools
import os
import random
import re
import shutil

from .backups import create_backup, host_config
from .ledger import OK, UNKNOWN, Load, Try
from .power import DEFAULT_RECOVERY, Power
from .programs import built
from .sql import SqlError
from .timing import limit, now, wait_for, wait_until
from .topology import PARALLEL_APPLIERS
from .unattended import Unattended
from .uploads import Uploads

RELAXED, DURABLE = (0, 2), (1, 1)

SCHEMA = """
CREATE TABLE hf_load.counters (id INT PRIMARY KEY, n BIGINT NOT NULL); INSERT INTO hf_load.counters VALUES (0, 0), (1, 0), (2, 0);
CREATE TABLE hf_load.keyless (id BIGINT);
CREATE TABLE hf_load.a (id BIGINT PRIMARY KEY); CREATE TABLE hf_load.b LIKE hf_load.a;
GRANT ALL ON `hf\\_db%`.* TO app; GRANT CREATE USER, RELOAD ON *.* TO app"""

# Most of these do harm without an error if they run twice, late, or not at all. {n} is unique, and {k} is small.
DDL = [
    "INSERT INTO hf_load.a (id) VALUES ({n}); RENAME TABLE hf_load.a TO hf_load.swap, hf_load.b TO hf_load.a, hf_load.swap TO hf_load.b",
    "DROP TABLE IF EXISTS hf_load.t{k}; DROP TABLE IF EXISTS hf_load.t{k}; CREATE TABLE hf_load.t{k} (id BIGINT); INSERT INTO hf_load.t{k} VALUES ({n})",
    "TRUNCATE hf_load.b; INSERT INTO hf_load.b (id) VALUES ({n})",
    "ALTER TABLE hf_load.a ADD c{k} BIGINT DEFAULT {n}, FORCE",
    "ALTER TABLE hf_load.a DROP c{k}, FORCE",
    "CREATE DATABASE `hf_db-{k}`",
    "CREATE TABLE `hf_db-{k}`.t (id INT PRIMARY KEY)",
    "DROP DATABASE IF EXISTS `hf_db-{k}`",
    "CREATE OR REPLACE VIEW hf_load.v AS SELECT {n} AS n",
    "CREATE USER IF NOT EXISTS u{k}",
    "DROP USER IF EXISTS u{k}",
    "ANALYZE TABLE hf_load.a",
    "FLUSH BINARY LOGS",
]


def syncs(server):
    return server.sql("SELECT @@sync_binlog, @@innodb_flush_log_at_trx_commit")[0]


def snapshot(server, but=()):
    """Rows, definitions, schemas and accounts."""
    content = server.content(but)
    with server.connect() as session:
        for schema, table in session.sql(
            "SELECT table_schema, table_name FROM information_schema.tables WHERE table_schema LIKE 'hf%'"
        ):
            definition = session.sql(f"SHOW CREATE TABLE `{schema}`.`{table}`")[0][1]
            content[schema, table] = re.sub(r" AUTO_INCREMENT=\d+", "", definition)
        content["schemas"] = session.sql(
            "SELECT * FROM information_schema.SCHEMATA WHERE SCHEMA_NAME LIKE 'hf%' ORDER BY 2"
        )
        content["users"] = session.sql("SELECT User FROM mysql.user WHERE User LIKE 'u_' ORDER BY 1")
    return content


class CountedLoad(Load):
    def commit(self, session, client, target):
        row, began, outcome = next(self.ledger.ids), now(), UNKNOWN
        try:
            session.sql(
                f"BEGIN; INSERT INTO hf_load.commits VALUES ({row}, {client}, ''); INSERT INTO hf_load.keyless VALUES ({row});"
                f"UPDATE hf_load.counters SET n = n + {row} WHERE id = {client % 3}; COMMIT"
            )
            outcome = OK
        finally:
            self.ledger.tries.append(Try(row, client, target, began, now(), outcome))


class DdlLoad(Load):
    numbers = itertools.count()

    def commit(self, session, client, target):
        session.sql("DELETE FROM hf_load.counters WHERE id < 0")  # fails unless this is the source
        with contextlib.suppress(SqlError):
            session.sql(random.choice(DDL).format(n=next(self.numbers), k=random.randrange(3)))


def enable_rebuilds(topology):
    key = topology.world.file("archive.key", os.urandom(32).hex())
    topology.uploads = Uploads(topology.world, topology.cluster, options=["--key-file", key]).set()
    topology.third.catch_up(topology.source)
    create_backup(topology.world, topology.cluster, topology.third)
    for server in topology.servers:
        topology.world.run(
            *server.place.enter,
            built("holdfast"),
            "--dir",
            server.dir / "etc",
            "backup",
            "install",
            "--server-config",
            host_config(server),
            topology.cluster.json("token", "create", "--for", "backup")["token"],
        )
        server.gate_options = ["--backup-dir", server.dir / "etc"]
    topology.set("auto_rebuild=on")


class Powered(Unattended):
    """The source is durable."""

    def __init__(self, world, file_system="ext4", backups=False, options=(), barrier=True):
        """Without `backups`, a server that needs a rebuild fails the test."""
        self.power = Power(world, file_system)
        self.busy_schemas = []  # clients write to these all the time, so check() does not compare them
        super().__init__(
            world,
            network=self.power.network,
            config=PARALLEL_APPLIERS,
            options=[*DEFAULT_RECOVERY, *options],
            http="tls",
            barrier=barrier,
        )
        self.source.sql(SCHEMA)
        self.twin = world.server("twin", place=self.power.network.place(), options=["--sync-binlog=0"])
        self.cluster.add_user("twin", "replica")
        if backups:
            enable_rebuilds(self)
        self.power.sync()

    def record(self, server):
        return self.cluster.any().rows(f"SHOW SERVERS {server.port}")[0]

    def work(self, ddl=True):
        self.loads.append(CountedLoad(self.ledger, self.servers, clients=3, pause=0.02, timeout=2))
        if ddl:
            self.loads.append(DdlLoad(self.ledger, self.servers, clients=1, pause=0.05, timeout=2))
        self.world.cleanup.callback(self.rest)
        self.wait_writes()

    def rest(self):
        while self.loads:
            self.loads.pop().stop()

    def refusals(self):
        return {server: why for server, why in super().refusals().items() if "has begun to rebuild" not in why}

    def what_is_missing(self, but):
        lost = [server for server in self.servers if server not in but and self.record(server)["Durability"] == "lost"]
        return f"lost: {[self.record(server) for server in lost]}" if lost else super().what_is_missing(but)

    def check_data(self, *servers):
        __tracebackhide__ = True

        def parts(server):
            return {(name, repr(part)) for name, part in snapshot(server, self.busy_schemas).items()}

        self.rest()
        self.twin.replicate_from(wait_until(self.cluster.leader), user="twin")
        self.twin.catch_up(self.source)
        for server in servers:
            if server is not self.source:
                server.catch_up(self.source, limit(300))  # one that was just rebuilt has a backlog
            wait_for(
                lambda: {name for name, _ in parts(server) ^ parts(self.twin)},
                set(),
                limit(30),
                f"{server} equals the twin",
            )
            if self.ledger.commits():
                self.ledger.check(server)
            assert (
                len(
                    set(
                        server.sql(
                            "SELECT (SELECT IFNULL(SUM(id), 0) FROM hf_load.commits WHERE client), "
                            "(SELECT SUM(n) FROM hf_load.counters), (SELECT IFNULL(SUM(id), 0) FROM hf_load.keyless)"
                        )[0]
                    )
                )
                == 1
            ), f"{server} has a partial or doubled commit"

    def check(self):
        """Waits until everything has healed, and returns the number of rebuilds since the last call."""
        __tracebackhide__ = True
        self.wait_whole()
        self.check_data(*self.servers)
        assert [syncs(self.heir), syncs(self.third)] == [DURABLE, DURABLE]
        rebuilt = [path for server in self.servers for path in server.dir.glob("data/mysql/.holdfast/old-*")]
        for path in rebuilt:
            shutil.rmtree(path)
        return len(rebuilt)


class Relaxed(Powered):
    def __init__(self, world, *arguments, **options):
        super().__init__(world, *arguments, **options)
        wait_until(lambda: self.set("durability=cluster") or True)
        self.wait_relaxed()

    def wait_relaxed(self):
        __tracebackhide__ = True
        wait_for(lambda: syncs(self.source), RELAXED, limit(60))
