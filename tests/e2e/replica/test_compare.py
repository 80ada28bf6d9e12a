"""holdfast replica rejoin accepts no server whose data differs from the source's, although its GTIDs agree."""

import itertools
import threading
import time

import pytest

from harness import (
    ALL,
    BOTH,
    MANAGEABLE,
    MARIADB,
    MARIADB_11,
    MYSQL,
    MYSQL_8_0,
    Topology,
    Unattended,
    flavours,
    limit,
    now,
    wait_for,
    wait_until,
)
from gate.test_rewind import rejoin_manually

TABLES = """USE hf_load;
    CREATE TABLE jobs (id INT PRIMARY KEY, place POINT, note TEXT, twice INT AS (id * 2) VIRTUAL);
    INSERT INTO jobs (id, place) VALUES (1, POINT(1, 2)), (2, NULL), (3, NULL);
    CREATE TABLE parts (id INT PRIMARY KEY) PARTITION BY RANGE (id)
        (PARTITION low VALUES LESS THAN (1000), PARTITION high VALUES LESS THAN MAXVALUE);
    INSERT INTO parts VALUES {rows}, (5000);
    CREATE TABLE m (id INT PRIMARY KEY) ENGINE=MyISAM; INSERT INTO m VALUES (1);
    CREATE TABLE memory (id INT) ENGINE=MEMORY;
    CREATE VIEW v AS SELECT id FROM jobs;
    CREATE PROCEDURE p() BEGIN END;
    CREATE TRIGGER g BEFORE DELETE ON jobs FOR EACH ROW BEGIN END;
    CREATE USER leaver""".format(rows=",".join(f"({n})" for n in range(200)))


def hang(topology, *statements):
    """Sends each statement to the source, which gets no more ACKs."""
    topology.wait_rewindable()
    topology.cluster.holdfast("source", "stop", "--yes")
    for statement in statements:
        topology.world.background(topology.source.sql, f"USE hf_load; {statement}")
        time.sleep(0.4)
    wait_until(topology.source.waiting_commits)


def lose_source(topology):
    """Returns the old source."""
    topology.source.kill()
    topology.promote(topology.heir)
    return topology.third


def rewound(topology):
    """The source dies. Returns it, rewound and started by its gate, but not rejoined."""
    old = lose_source(topology)
    rejoin_manually(topology)
    old.start()
    return old


class Repeating:
    """A client that runs its statements in turn, without a pause. {n} is a new number each time."""

    def __init__(self, server, *statements):
        self.stopping, self.slowest = threading.Event(), 0
        self.done = server.world.background(self.run, server, statements)

    def run(self, server, statements):
        with server.connect(database="hf_load") as session:
            for n in itertools.count(10000):
                for statement in statements:
                    began = now()
                    session.sql(statement.format(n=n))
                    self.slowest = max(self.slowest, now() - began)
                if self.stopping.is_set():
                    return

    def stop(self):
        self.stopping.set()
        self.done.result(30)


@flavours(full=MARIADB, soak=MARIADB_11)
def test_a_truncate_that_never_reached_the_binlog_is_found(topology):
    topology.source.sql(TABLES)
    hang(topology, "INSERT INTO commits VALUES (1, 0, '')", "INSERT INTO commits VALUES (2, 0, '')", "TRUNCATE jobs")
    old = rewound(topology)
    assert not old.sql("SELECT * FROM hf_load.jobs")
    topology.source.sql("INSERT INTO hf_load.jobs (id) VALUES (4)")

    topology.refused("data_differs: jobs", "rejoin", old)
    assert not old.replicates()


UNLOGGED = [  # a change that the binlog does not show, what takes it back, and the object that differs
    ("INSERT INTO m VALUES (7)", "DELETE FROM m WHERE id = 7", "`m`"),
    ("ALTER TABLE parts TRUNCATE PARTITION high", "INSERT INTO parts VALUES (5000)", "high"),
    ("CREATE DATABASE e", "DROP DATABASE e", "schema e"),
    ("RENAME TABLE parts TO u", "RENAME TABLE u TO parts", "table hf_load.parts"),
    ("ALTER TABLE jobs MODIFY note VARCHAR(9)", "ALTER TABLE jobs MODIFY note TEXT", "column hf_load.jobs.note"),
    ("CREATE INDEX i ON parts (id)", "DROP INDEX i ON parts", "index hf_load.parts.i"),
    ("ALTER VIEW v AS SELECT 1 AS id", "ALTER VIEW v AS SELECT id FROM jobs", "view hf_load.v"),
    ("DROP PROCEDURE p", "CREATE PROCEDURE p() BEGIN END", "routine hf_load.p"),
    ("DROP TRIGGER g", "CREATE TRIGGER g BEFORE DELETE ON jobs FOR EACH ROW BEGIN END", "trigger hf_load.g"),
    ("DROP USER leaver", "CREATE USER leaver", "account leaver.%"),
    ("GRANT SELECT ON e.* TO leaver", "REVOKE SELECT ON e.* FROM leaver", "'leaver'"),
    (
        "XA START 'x'; INSERT INTO commits VALUES (1, 0, ''); XA END 'x'; XA PREPARE 'x'",
        "XA ROLLBACK 'x'",
        "XA transaction x",
    ),
]


@flavours(default=MARIADB, soak=MARIADB_11)
def test_each_kind_of_unlogged_change_is_found_although_nothing_was_cut(topology):
    topology.source.sql(TABLES)
    topology.wait_rewindable()
    old = rewound(topology)
    for change, back, what in UNLOGGED:
        old.locally(f"USE hf_load; {change}")
        topology.refused(f"data_differs: {what}", "rejoin", old)
        old.locally(f"USE hf_load; {back}")
    old.locally("CREATE USER only_here@localhost")
    topology.ops("rejoin", old)


@flavours(full=MARIADB, soak=MANAGEABLE)
def test_an_equal_server_is_accepted_while_clients_change_everything(topology):
    topology.source.sql(TABLES)
    hang(topology, "INSERT INTO commits VALUES (1, 0, '')")
    old = rewound(topology)
    source = topology.source
    source.sql("USE hf_load; CREATE TABLE no_key (id INT); CREATE TABLE emptied (id INT)")
    topology.load(source, pause=0.05)
    clients = [
        Repeating(source, "INSERT INTO m VALUES ({n})", "INSERT INTO no_key VALUES ({n})", "DO SLEEP(0.05)"),
        Repeating(source, "BEGIN", "UPDATE jobs SET note = {n}", "DO SLEEP(0.03)", "COMMIT"),
        Repeating(
            source,
            "INSERT INTO emptied VALUES ({n})",
            "ALTER TABLE emptied ADD j INT",
            "TRUNCATE emptied",
            "ALTER TABLE emptied DROP j",
            "CREATE TABLE t{n} (i INT)",
            "DROP TABLE t{n}",
            "DO SLEEP(0.1)",
        ),
    ]
    assert "m` is equal" in topology.ops("rejoin", old).text
    for client in clients:
        client.stop()
        assert client.slowest < limit(2)
    topology.check_all_equal()


@flavours(full=MYSQL, soak=ALL)
def test_a_crashed_replica_is_refused_if_a_myisam_table_is_corrupt(protected):
    source, replica = protected.source, protected.third
    source.sql("USE hf_load; CREATE TABLE m (id INT PRIMARY KEY) ENGINE=MyISAM; INSERT INTO m VALUES (1)")
    replica.catch_up(source)
    replica.stop()
    index = replica.dir / "data/hf_load/m.MYI"
    before = index.read_bytes()
    replica.start()
    source.sql("INSERT INTO hf_load.m VALUES (2)")
    protected.ops("rejoin", replica)
    replica.kill()
    index.write_bytes(before)  # the row was written, its key was not
    replica.start("--myisam-recover-options=OFF")

    protected.refused("table_corrupt: `m`", "rejoin", replica)


@flavours(full=MARIADB, soak=MANAGEABLE)
def test_large_tables_do_not_hold_up_writers_without_a_confirmation(topology):
    topology.source.sql(
        "USE hf_load; CREATE TABLE m (id INT) ENGINE=MyISAM; INSERT INTO m VALUES (1);"
        + "INSERT INTO m SELECT * FROM m;" * 17
        + "CREATE TABLE big (id INT AUTO_INCREMENT PRIMARY KEY);"
        "INSERT INTO big SELECT NULL FROM m; ANALYZE TABLE big"
    )
    topology.heir.catch_up(topology.source)
    hang(topology, "INSERT INTO big VALUES (NULL)")
    old = rewound(topology)

    topology.refused("not_confirmed: `m`", "rejoin", old)
    wait_until(old.replicates)
    writer = Repeating(topology.source, "INSERT INTO big VALUES (NULL)", "DO SLEEP(0.01)")
    assert "big` is equal" in topology.ops("rejoin", old, "--yes").text
    writer.stop()


@flavours(full=MARIADB, soak=[MYSQL, MARIADB_11, MYSQL_8_0])
def test_a_table_is_compared_although_a_prepared_transaction_holds_it(topology):
    topology.source.sql("XA START 'x'; INSERT INTO hf_load.commits VALUES (1, 0, ''); XA END 'x'; XA PREPARE 'x'")
    hang(topology, "INSERT INTO commits VALUES (2, 0, '')")
    old = rewound(topology)
    topology.load(topology.source, clients=1)

    old.locally("INSERT INTO hf_load.commits VALUES (2, 0, '')")
    topology.refused("data_differs: commits", "rejoin", old)
    old.locally("DELETE FROM hf_load.commits WHERE id = 2")
    topology.ops("rejoin", old)
    topology.check_all_equal()


@flavours(full=MYSQL, soak=MYSQL_8_0)
def test_xa_statements_are_cut_where_the_server_takes_them_back(topology):
    def prepare(name, row):
        return f"XA START '{name}'; INSERT INTO hf_load.commits VALUES ({row}, 0, ''); XA END '{name}'; XA PREPARE '{name}'"

    topology.source.sql(prepare("a", 1))
    topology.source.sql(prepare("b", 2))
    wait_for(
        lambda: topology.source.value("SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE USER = 'root'"), 1
    )
    hang(topology, "XA COMMIT 'a'", "XA ROLLBACK 'b'", prepare("c", 3))
    old = lose_source(topology)
    topology.bring_back(old)
    assert sorted(old.sql("XA RECOVER")) == sorted(topology.source.sql("XA RECOVER"))


@flavours(full=MARIADB, soak=MARIADB_11)
def test_a_tail_is_found_below_later_transactions(protected):
    """The old source has a channel to the new one. It starts without a rewind, commits its tail, and replicates."""
    old = protected.source
    old.sql("SET GLOBAL gtid_slave_pos = @@gtid_binlog_pos")
    old.replicate_from(protected.heir, tls=False)
    hang(protected, "INSERT INTO commits VALUES (1, 0, '')")
    lose_source(protected)
    old.start()
    old.sql("START REPLICA")
    protected.source.sql(
        "INSERT INTO hf_load.commits VALUES (100, 0, ''); INSERT INTO hf_load.commits VALUES (101, 0, '')"
    )
    old.catch_up(protected.source)

    protected.refused("errant_transactions", "rejoin", old, "--no-checksum")


@pytest.mark.soak
@pytest.mark.parametrize("older, newer", [(MARIADB, MARIADB_11), (MYSQL_8_0, MYSQL)])
def test_servers_of_different_versions_are_equal(world, older, newer):
    topology = Topology(world, flavours=[older, newer, newer], gates=True)
    topology.prepare().source.sql(TABLES)
    topology.wait_rewindable()
    topology.ops("rejoin", rewound(topology))


@flavours(full=MYSQL, soak=BOTH)
def test_memory_tables_and_local_accounts_need_no_rebuild(world):
    topology = Unattended(world)
    old = topology.source
    old.sql("CREATE TABLE hf_load.cache (id INT PRIMARY KEY) ENGINE=MEMORY; INSERT INTO hf_load.cache VALUES (1)")
    for server in topology.servers:  # as MariaDB's container image makes it
        server.locally(f"CREATE USER healthcheck@'127.0.0.1' IDENTIFIED BY 'random{server.port}'")
    topology.switch_off(old)
    wait_until(lambda: topology.change()["step"] == "done", 30)
    topology.update_roles()
    topology.source.sql("INSERT INTO hf_load.cache VALUES (2)")
    topology.switch_on(old)
    topology.wait_whole()


@flavours(full=MARIADB)
def test_a_comparison_outlasts_a_short_wait_timeout(world):
    topology = Topology(world, cables=True, config="wait_timeout = 2")
    source, replica = topology.source, topology.heir
    source.sql("CREATE TABLE hf_load.plain (id INT) ENGINE=MyISAM; INSERT INTO hf_load.plain VALUES (1)")
    scan = topology.cables[source].hold(1, matching="SUM.CRC32", user="ops")
    rejoin = world.background(topology.ops, "rejoin", replica)
    wait_until(lambda: scan.statement)
    time.sleep(4)
    scan.release()
    rejoin.result(30)


@flavours(full=MARIADB)
def test_two_rows_that_have_swapped_a_value_are_found(protected):
    """The sum of plain CRC32s of these rows is the same after the swap."""
    source, replica = protected.source, protected.heir
    source.sql(
        "CREATE TABLE hf_load.swap (id INT PRIMARY KEY, v INT); INSERT INTO hf_load.swap VALUES (176, 0), (295, 1)"
    )
    replica.catch_up(source)
    replica.sql("STOP REPLICA; SET GLOBAL replicate_ignore_table = 'hf_load.swap'; START REPLICA")
    source.sql("UPDATE hf_load.swap SET v = 1 - v")
    replica.catch_up(source)
    protected.cluster.holdfast("check", "--servers", "--db-user", "ops", check=False)
    replica.sql("STOP REPLICA; SET GLOBAL replicate_ignore_table = ''; START REPLICA")
    protected.refused("data_differs: `swap`", "rejoin", replica)


@flavours(full=MARIADB, soak=MANAGEABLE)
def test_a_rejoin_reads_only_the_rows_that_were_cut(topology):
    topology.source.sql(
        "USE hf_load; CREATE TABLE big (note TEXT, shop CHAR(3), id INT UNSIGNED AUTO_INCREMENT, v INT,"
        "PRIMARY KEY (id, shop)) AUTO_INCREMENT = 4000000000; INSERT INTO big (shop) VALUES ('ü');"
        + "INSERT INTO big (shop) SELECT shop FROM big;"
        * 17
    )
    first, second, third = [
        row[0] for row in topology.source.sql("SELECT id FROM hf_load.big ORDER BY id DESC LIMIT 3")
    ]
    changes = {
        f"UPDATE big SET v = 1 WHERE id = {first} AND shop = 'ü'": f"UPDATE big SET v = NULL WHERE id = {first}",
        f"UPDATE big SET shop = 'x' WHERE id = {second} AND shop = 'ü'": f"UPDATE big SET shop = 'ü' WHERE id = {second}",
        f"DELETE FROM big WHERE id = {third} AND shop = 'ü'": f"INSERT INTO big VALUES (NULL, 'ü', {third}, NULL)",
    }
    topology.heir.catch_up(topology.source)
    hang(topology, f"BEGIN; {';'.join(changes)}; UPDATE big SET v = 2 ORDER BY id LIMIT 30000; COMMIT")
    old = rewound(topology)
    for leak, back in changes.items():
        old.locally(f"USE hf_load; {leak}")
        topology.refused("data_differs: big", "rejoin", old)
        old.locally(f"USE hf_load; {back}")

    def rows_read():
        return sum(int(value) for _, value in old.sql("SHOW GLOBAL STATUS LIKE 'Handler_read_%next'"))

    before = rows_read()
    assert "big` is equal in the cut rows" in topology.ops("rejoin", old).text
    assert rows_read() - before < 2**16
    assert not topology.cluster.any().sql(f"SHOW CUT ROWS {old.port}")
