"""After any number of source changes, a replica below a node equals its twin, which follows the sources directly.

Clients run random statements while nodes are killed. One of the source's replicas makes changes of its own, with its
binlog on, and is then promoted. The old source is lost, or comes back as a replica and is promoted next.
HOLDFAST_SEED repeats the choices of a run, but not its timing.
"""

import itertools
import os
import random
import shutil
import time
from collections import namedtuple

import pytest

from harness import MARIADB, NEWEST, flavours, need, wait_for, wait_until
from harness.server import Server

SYSTEM = "('mysql', 'sys', 'information_schema', 'performance_schema')"
OWN_DOMAIN = 77  # on MariaDB, of some of the changes that a replica makes by itself

# What Server.content leaves out.
DEFINITIONS = [
    "SELECT table_schema, table_name, column_name, column_type, ordinal_position FROM information_schema.columns "
    f"WHERE table_schema NOT IN {SYSTEM}",
    "SELECT table_schema, table_name, index_name, column_name FROM information_schema.statistics "
    f"WHERE table_schema NOT IN {SYSTEM}",
    "SELECT trigger_schema, trigger_name, action_statement FROM information_schema.triggers "
    f"WHERE trigger_schema NOT IN {SYSTEM}",
    "SELECT routine_schema, routine_name, routine_definition FROM information_schema.routines "
    f"WHERE routine_schema NOT IN {SYSTEM}",
    "SELECT schema_name FROM information_schema.schemata",
    "SELECT grantee, table_schema, privilege_type FROM information_schema.schema_privileges WHERE grantee LIKE '''u%'",
    "SELECT user, host FROM mysql.user WHERE user LIKE 'u%'",
]


def random_statements(rng, client, own_domain, count=150):
    """The statements of one client, in schemas of its own. The server refuses some of them.

    Left out is what a direct replica does not bear either: XA transactions that are empty or stay prepared, and
    statements that may fail in the middle of a MyISAM table.
    """
    r, schema, xids = rng.randrange, f"w{client}", itertools.count()

    def row():
        return f"({r(300)}, {r(1000)}, REPEAT('{client}-{r(1000)} ', {1 + r(40)}))"

    def put():
        return f"INSERT INTO i (id, n, v) VALUES {row()} ON DUPLICATE KEY UPDATE n = n + 1"

    def change():
        return rng.choice(
            [
                f"UPDATE i SET n = n + {r(9)} WHERE id BETWEEN {r(300)} AND {r(300)}",
                f"DELETE FROM i WHERE id = {r(300)}",
            ]
        )

    def table_ddl():
        return rng.choice(
            [
                f"ALTER TABLE i ADD COLUMN c{r(4)} INT DEFAULT {r(9)}",
                f"ALTER TABLE i DROP COLUMN c{r(4)}",
                f"CREATE TABLE IF NOT EXISTS d{r(4)} LIKE {rng.choice('im')}",
                f"DROP TABLE IF EXISTS d{r(4)}",
                f"CREATE TABLE s{r(3)} AS SELECT id, n FROM i",
            ]
        )

    def other_ddl():
        return rng.choice(
            [
                "RENAME TABLE s0 TO s1",
                f"DROP TABLE IF EXISTS s{r(3)}",
                "TRUNCATE TABLE k",
                f"CREATE INDEX x{r(3)} ON i (n)",
                f"DROP INDEX x{r(3)} ON i",
                f"CREATE OR REPLACE VIEW o AS SELECT id, n FROM i WHERE n > {r(500)}",
                f"DROP TRIGGER IF EXISTS t; CREATE TRIGGER t BEFORE INSERT ON i FOR EACH ROW SET NEW.n = NEW.n + {r(5)}",
                "DROP PROCEDURE IF EXISTS p; CREATE PROCEDURE p() UPDATE i SET n = n + 1 WHERE id < 50",
                "CALL p()",
                f"CREATE DATABASE {schema}_{r(2)}; CREATE TABLE {schema}_0.t (a INT); "
                f"INSERT INTO {schema}_0.t VALUES ({r(99)})",
                f"DROP DATABASE {schema}_{r(2)}",
            ]
        )

    def account():
        user = f"u{client}_{r(3)}"
        return (
            f"DROP USER IF EXISTS {user}; CREATE USER {user} IDENTIFIED BY 'p{r(99)}'; "
            f"GRANT SELECT{', INSERT' * r(2)} ON {schema}.* TO {user}"
        )

    def xa():
        xid = f"'{client}-{next(xids)}'"
        end = rng.choice(
            [f"XA COMMIT {xid} ONE PHASE", f"XA PREPARE {xid}; XA COMMIT {xid}", f"XA PREPARE {xid}; XA ROLLBACK {xid}"]
        )
        return f"XA START {xid}; {put()}; XA END {xid}; {end}"

    weights = {
        put: 35,
        change: 10,
        table_ddl: 7,
        other_ddl: 6,
        xa: 4,
        account: 3,
        lambda: (
            f"BEGIN; {put()}; {change()}; SAVEPOINT a; {put()}; ROLLBACK TO a; {change()}; "
            f"{'COMMIT' if r(5) else 'ROLLBACK'}"
        ): 8,
        lambda: f"REPLACE INTO m VALUES {row()}": 7,
        lambda: f"DELETE FROM m WHERE id = {r(300)}": 3,
        lambda: f"INSERT INTO k VALUES ({r(9)}, {r(9)}), (1, 2)": 5,
        lambda: f"UPDATE k SET b = b + 1 WHERE a = {r(9)}": 3,
        lambda: f"SET binlog_format = {rng.choice(['ROW', 'MIXED', 'STATEMENT'])}": 3,
        lambda: (
            f"CREATE TEMPORARY TABLE z (id INT PRIMARY KEY, n INT); INSERT INTO z VALUES ({r(300)}, 1); "
            "INSERT IGNORE INTO i (id, n) SELECT id, n FROM z; DROP TEMPORARY TABLE z"
        ): 3,
        lambda: "FLUSH LOGS": 1,
        lambda: f"REPLACE INTO l VALUES ({r(5)}, REPEAT('large', {r(400000)}))": 2,
    }
    return "".join(
        f"{statement};\n"
        for statement in [
            f"CREATE DATABASE IF NOT EXISTS {schema}",
            f"USE {schema}",
            *[f"SET gtid_domain_id = {client}"] * own_domain,
            "CREATE TABLE IF NOT EXISTS i (id INT PRIMARY KEY, n INT, v LONGTEXT) ENGINE=InnoDB",
            "CREATE TABLE IF NOT EXISTS m (id INT PRIMARY KEY, n INT, v TEXT) ENGINE=MyISAM",
            "CREATE TABLE IF NOT EXISTS k (a INT, b INT) ENGINE=InnoDB",
            "CREATE TABLE IF NOT EXISTS l (a INT PRIMARY KEY, b LONGTEXT) ENGINE=InnoDB",
            *(make() for make in rng.choices(list(weights), list(weights.values()), k=count)),
        ]
    )


def new_server(world, name, data=None):
    """`data` is a data directory to start with."""
    server = Server(world, f"{name}{len(world.servers)}", world.flavour, ["--log-bin-trust-function-creators=1"])
    world.servers.append(server)
    if data:
        shutil.rmtree(server.dir / "data")
        shutil.copytree(data, server.dir / "data")
    server.start()
    if not data:
        server.add_user("repl", logged=False)
    return server


def discard(server):
    server.kill()
    for name in ("data", "binlog", "relay"):
        shutil.rmtree(server.dir / name)


def start_client(server, file, *options):
    with open(file) as statements:
        return server.world.start(
            server.bin / "mysql",
            "--no-defaults",
            "-u",
            "root",
            "-S",
            server.socket,
            *options,
            stdin=statements,
            log=f"{file.stem}.log",
        )


def gtid_parts(gtids):
    return set(filter(None, gtids.split(",")))


def without_own_domain(gtids):
    """A MariaDB replica by position gets nothing of what a later source wrote in that domain before its promotion."""
    return {part for part in gtid_parts(gtids) if not part.startswith(f"{OWN_DOMAIN}-")}


class Copy:
    """A copy of an idle source, from which replicas are built as people build them. It replaces the copy before."""

    def __init__(self, source, how):
        """`how` is "dump", "backup" (MariaDB), "clone" (MySQL), or "empty" for replicas that read the whole log."""
        self.world, self.how = source.world, how
        self.position = ("", 4) if how == "empty" else source.position()
        self.gtids = source.gtids()
        self.applied = source.value("SELECT @@gtid_slave_pos") if source.is_mariadb else ""
        self.data, self.script = self.world.dir / "copy", self.world.file("copy.sql", "")
        shutil.rmtree(self.data, ignore_errors=True)
        self.world.note(f"{source} is copied: {how}")

        login = ["--no-defaults", "-u", "root", "-S", source.socket]
        if how == "dump":
            schemas = source.sql(
                f"SELECT schema_name FROM information_schema.schemata WHERE schema_name NOT IN {SYSTEM}"
            )
            options = (
                ["--gtid", "--master-data=1", "--databases", *(name for (name,) in schemas)]
                if source.is_mariadb
                else ["--source-data=2", "--set-gtid-purged=ON", "--all-databases"]
            )
            self.world.run(
                source.dump_program(),
                *login,
                "--lock-all-tables",
                "--routines",
                "--events",
                f"--result-file={self.script}",
                *options,
                quiet=True,
            )
        elif how == "backup":
            backup = need(f"tools-{source.flavour}") / "bin/backup"
            self.world.run(
                backup, *login, "--backup", f"--target-dir={self.data}", f"--datadir={source.dir}/data", quiet=True
            )
            self.world.run(backup, "--prepare", f"--target-dir={self.data}", quiet=True)
        elif how == "clone":
            if not source.value("SELECT 1 FROM information_schema.plugins WHERE plugin_name = 'clone'"):
                # A server that was built from a dump has the plugin's row, but not the plugin.
                source.locally(
                    "DELETE FROM mysql.plugin WHERE name = 'clone'; INSTALL PLUGIN clone SONAME 'mysql_clone.so'"
                )
            source.sql(f"CLONE LOCAL DATA DIRECTORY = '{self.data}'")
            left_empty = source.sql(
                "SELECT table_schema, table_name FROM information_schema.tables "
                "WHERE engine = 'MyISAM' AND table_schema <> 'mysql'"
            )
            self.script.write_text(
                "SET sql_log_bin = 0;\n"
                + "".join(
                    f"USE {schema};\n"
                    + self.world.run(
                        source.dump_program(), *login, "--set-gtid-purged=OFF", schema, table, quiet=True
                    ).out
                    for schema, table in left_empty
                )
            )

    def new_server(self, name):
        server = new_server(self.world, name, self.data if self.how in ("backup", "clone") else None)
        if self.how == "empty":
            return server
        mysql_dump = self.how == "dump" and not server.is_mariadb
        if mysql_dump:
            server.sql("RESET BINARY LOGS AND GTIDS")
        client = start_client(server, self.script)
        assert client.wait(240) == 0, client.output
        if mysql_dump:
            server.sql("FLUSH PRIVILEGES")
        if server.is_mariadb:
            # A source that came from a copy itself has domains that its binlog does not know. Copies leave them out.
            copied = self.gtids if self.how == "backup" else server.value("SELECT @@gtid_slave_pos")
            by_domain = {part.split("-")[0]: part for part in [*gtid_parts(self.applied), *gtid_parts(copied)]}
            server.sql(f"SET GLOBAL gtid_slave_pos = '{','.join(by_domain.values())}'")
        return server


Twins = namedtuple("Twins", "below_node direct")


class Site:
    """Three nodes follow `source`. The twins "gtid" and "position" run all the time; "away" misses each change."""

    def __init__(self, world, rng):
        self.world, self.rng, self.changes, self.schemas = world, rng, 0, itertools.count()
        self.source, self.old_source = new_server(world, "server"), None
        self.mariadb = self.source.is_mariadb
        self.cluster = world.cluster()
        self.cluster.add_user("repl")
        self.cluster.follow(self.source, "start=oldest", user="repl")
        self.work(self.source)
        self.wait_cluster_has_all()
        copy = self.copy()
        self.twins = {kind: self.new_twins(kind, copy) for kind in ("gtid", "position", "away")}

    def chance(self, percent):
        return self.rng.randrange(100) < percent

    def copy(self):
        """Only the first source has the whole history in its binlog."""
        ways = ["dump", "dump", "backup" if self.mariadb else "clone"] + ["empty"] * (not self.changes)
        return Copy(self.source, self.rng.choice(ways))

    def new_twins(self, kind, copy):
        twins = Twins(copy.new_server(kind), copy.new_server(f"{kind}-twin"))
        if copy.how == "backup" and self.chance(50):  # after a dump, a server has higher numbers of its own
            for server in twins:
                server.sql("SET GLOBAL gtid_strict_mode = ON")
        twins.below_node.replicate_from(self.any_node(), at=copy.position if kind == "position" else None)
        twins.direct.replicate_from(self.source)
        return twins

    def any_node(self):
        return self.rng.choice(self.cluster.nodes)

    def work(self, server):
        """Three clients work while nodes are killed."""
        own_domains = self.mariadb and self.chance(50)
        clients = [
            start_client(
                server, self.world.file(f"work{n}.sql", random_statements(self.rng, n, own_domains)), "--force"
            )
            for n in (1, 2, 3)
        ]
        before, faults = server.gtids(), random.Random(self.rng.random())  # their number depends on the timing
        while any(client.running for client in clients):
            time.sleep(faults.uniform(0, 0.8))
            if faults.random() < 0.4:
                node = faults.choice(self.cluster.nodes)
                node.kill()
                node.start()
        assert server.gtids() != before, clients[0].output

    def change_locally(self, server):
        schema = f"own_{next(self.schemas)}"
        server.sql(
            "; ".join(
                [
                    *[f"SET gtid_domain_id = {OWN_DOMAIN}"] * (self.mariadb and self.chance(30)),
                    f"CREATE DATABASE {schema}",
                    f"CREATE TABLE {schema}.t (a INT PRIMARY KEY, b TEXT)",
                    *(f"INSERT INTO {schema}.t VALUES ({row}, 'own')" for row in range(1 + self.rng.randrange(60))),
                    *["FLUSH LOGS"] * self.chance(50),
                ]
            )
        )
        self.world.note(f"{server} has changes of its own: {schema}")

    def wait_cluster_has_all(self):
        """It may have more: a MariaDB source that was built from a backup has logged nothing in an idle domain."""
        wait_for(
            lambda: gtid_parts(self.source.gtids()) - gtid_parts(self.cluster.leader().gtids(self.source)), set(), 120
        )

    def catch_up(self, *replicas):
        for replica in replicas:
            if self.mariadb and replica in self.twins["position"]:
                wanted = ",".join(without_own_domain(self.source.gtids()))
                late = replica.value(f"SELECT MASTER_GTID_WAIT('{wanted}', 240)", timeout=260)
                assert late == 0, replica.replica_status()
            else:
                replica.catch_up(self.source, 240)
            wait_until(replica.replicates)  # its node may just have been killed

    def state_of(self, replica):
        """Of its GTIDs, those that it has logged for itself do not count."""
        if not self.mariadb:
            gtids = replica.value("SELECT GTID_SUBTRACT(@@GLOBAL.gtid_executed, CONCAT(@@server_uuid, ':1-1000000'))")
        else:
            parts = without_own_domain if replica in self.twins["position"] else gtid_parts
            gtids = parts(replica.value("SELECT @@gtid_slave_pos"))
        return {"GTIDs": gtids, **replica.content(), **{query: sorted(replica.sql(query)) for query in DEFINITIONS}}

    def next_source(self):
        if self.old_source:
            return self.old_source
        server = self.copy().new_server("server")
        server.replicate_from(self.any_node() if self.chance(50) else self.source)
        return server

    def change_source(self):
        old, new, twins = self.source, self.next_source(), self.twins
        if self.chance(40):  # one pair gets another history
            kind = self.rng.choice(list(twins))
            for server in twins[kind]:
                discard(server)
            twins[kind] = self.new_twins(kind, self.copy())
        if self.chance(60):
            self.change_locally(new)
        self.work(old)
        self.catch_up(new, *twins["away"])
        if self.chance(40):
            self.change_locally(new)
        for server in twins["away"]:
            server.sql("STOP REPLICA")
        self.work(old)
        self.wait_cluster_has_all()
        self.catch_up(new, *twins["gtid"], *twins["position"])

        self.world.note(f"{new} is promoted")
        new.sql("STOP REPLICA; RESET REPLICA ALL")
        self.cluster.holdfast("source", "stop", "--yes")
        self.cluster.follow(new, "start=oldest", user="repl")
        self.source, self.changes = new, self.changes + 1
        twins["gtid"].direct.replicate_from(new)
        # On MySQL, a node knows by GTID what it leads a replica past. Nobody finds that position by hand.
        twins["position"].direct.replicate_from(new, at=new.position() if self.mariadb else None)
        self.work(new)

        # Those that were away first read what the old source wrote. A node sees to that by itself.
        twins["away"].below_node.sql("START REPLICA")
        twins["away"].direct.replicate_from(old)
        twins["away"].direct.catch_up(old)
        twins["away"].direct.replicate_from(new)
        self.old_source = old if self.chance(50) else None
        if not self.old_source:
            discard(old)
        self.work(new)

        for pair in twins.values():
            self.catch_up(*pair)
            assert self.state_of(pair.below_node) == self.state_of(pair.direct)
        if self.old_source:
            if self.mariadb:
                old.sql("SET GLOBAL gtid_slave_pos = @@gtid_current_pos")
            old.replicate_from(new)


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("changes", [1, pytest.param(20, marks=pytest.mark.soak)])
@flavours(full=MARIADB, soak=NEWEST)
def test_replicas_below_nodes_equal_their_twins_below_the_sources(world, changes):
    seed = int(os.environ.get("HOLDFAST_SEED") or random.randrange(1 << 30))
    world.note(f"HOLDFAST_SEED={seed}")
    site = Site(world, random.Random(seed))
    for _ in range(changes):
        site.change_source()
