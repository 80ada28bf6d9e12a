"""holdfast verify finds every planted difference while clients write, and reports nothing else."""

import random
import signal
import threading
import time

import pytest

from harness import ALL, BOTH, MANAGEABLE, MARIADB, MYSQL, Topology, Unattended, flavours, limit, now, wait_until
from harness.values import all_columns, selected
from replica.test_compare import Repeating
from replica.test_exact_rows import LOOSE


def verify_words(topology, replica, *words):
    return ["verify", replica.address, "--rate", "100", "--db-user", "ops", *words]


def verify(topology, replica, *words):
    return topology.cluster.json(*verify_words(topology, replica, *words), check=False, timeout=600)["servers"][0]


def gaps(report):
    return [omission for omission in report["not_compared"] if omission["gap"]]


def rows_found(report):
    assert report["complete"] and not gaps(report), report["not_compared"]
    return sorted(
        (found["object"].split("`")[3], found["key"] or "") for found in report["differences"] if found["is_row"]
    )


def fill(server, table, rows, values="n"):
    digits = " UNION ".join(f"SELECT {n} AS d" for n in range(10))
    places = range(len(str(rows - 1)))
    server.sql(
        f"USE hf_load; INSERT INTO {table} SELECT {values} FROM (SELECT {' + '.join(f'p{p}.d * {10**p}' for p in places)} AS n "
        f"FROM {', '.join(f'({digits}) p{p}' for p in places)}) numbers WHERE n < {rows} ORDER BY n"
    )


def stop(clients, slowest=2):
    for client in clients:
        client.stopping.set()
    for client in clients:
        client.stop()
        assert client.slowest < limit(slowest)


def plant_in_every_type(source, replica):
    """Row i of a table differs in column i. Returns the rows."""
    columns, planted = all_columns(random.Random(1), source.flavour), []
    for at in range(0, len(columns), 20):
        table, group = f"types{at}", columns[at : at + 20]
        source.sql(
            f"{LOOSE}; USE hf_load; CREATE TABLE {table} (id INT PRIMARY KEY, busy INT, "
            + ", ".join(f"c{i} {column.type}" for i, column in enumerate(group))
            + f") CHARSET utf8mb4; INSERT INTO {table} VALUES "
            + ", ".join(f"({row}, 0, {', '.join(str(column.random()) for column in group)})" for row in range(30))
        )
        replica.catch_up(source)
        for i, column in enumerate(group):
            read = f"SELECT {selected(column, f'c{i}')} FROM hf_load.{table} WHERE id = {i}"
            right = source.value(read)
            for value in [column.random(), *column.edges, "NULL"]:
                replica.locally(f"{LOOSE}; UPDATE hf_load.{table} SET c{i} = {value} WHERE id = {i}")
                if replica.value(read) != right:
                    break
            planted.append((table, f"id = {i}"))
    return planted


DEFINITIONS = {
    "CREATE TABLE only_here (id INT)": "the table hf_load.only_here",
    "ALTER TABLE defined ALTER a SET DEFAULT 2": "the column hf_load.defined.a",
    "ALTER TABLE defined MODIFY b BIGINT": "the column hf_load.defined.b",
    "DROP INDEX by_a ON defined": "the index hf_load.defined.by_a",
    "ALTER VIEW v AS SELECT b AS a FROM defined": "the view hf_load.v",
    "DROP PROCEDURE p": "the routine hf_load.p",
    "DROP TRIGGER g": "the trigger hf_load.g",
    "CREATE DATABASE stray": "the schema stray",
    "ALTER USER clerk REQUIRE SSL": "the account clerk.%",
    "GRANT SELECT ON stray.* TO clerk": "a privilege of 'clerk'@'%'.stray",
}
HOT = ["SET binlog_row_image = MINIMAL", "UPDATE hot SET n = {n}", "DO SLEEP(0.002)"]


@flavours(full=MARIADB, soak=ALL)
@pytest.mark.timeout(900)
def test_200_planted_differences_are_found_under_load(protected):
    source, replica = protected.source, protected.heir
    planted = plant_in_every_type(source, replica)
    source.sql("""USE hf_load; CREATE TABLE big (id INT PRIMARY KEY, v INT); CREATE TABLE hot (id INT PRIMARY KEY, n INT, v INT);
        CREATE TABLE no_key (a INT, b INT); CREATE TABLE hot_no_key (a INT, n INT); CREATE TABLE plain (id INT PRIMARY KEY, v INT) ENGINE=MyISAM;
        CREATE TABLE parent (id INT PRIMARY KEY);
        CREATE TABLE child (id INT PRIMARY KEY, parent INT, v INT, FOREIGN KEY (parent) REFERENCES parent (id) ON DELETE CASCADE);
        CREATE TABLE defined (a INT DEFAULT 1, b INT, KEY by_a (a)); CREATE VIEW v AS SELECT a FROM defined; CREATE USER clerk;
        CREATE PROCEDURE p() BEGIN END; CREATE TRIGGER g BEFORE DELETE ON defined FOR EACH ROW BEGIN END""")
    for table, rows, values in [
        ("big", 50000, "n * 2, 0"),
        ("hot", 10, "n, 0, 0"),
        ("no_key", 5000, "n DIV 2, 0"),
        ("hot_no_key", 5, "n, 0"),
        ("plain", 3000, "n, 0"),
        ("parent", 10, "n"),
        ("child", 10, "n, n, 0"),
    ]:
        fill(source, table, rows, values)
    replica.catch_up(source)

    def plant(table, statement, ids):
        replica.locally("USE hf_load;" + ";".join(statement.format(table, n) for n in ids))
        planted.extend((table, "" if "no_key" in table else f"id = {n}") for n in ids)

    plant("big", "DELETE FROM {} WHERE id = {}", [0, 1998, 2000, 99998, *range(4004, 99000, 8000)])
    plant("big", "INSERT INTO {} VALUES ({}, 0)", [-5, 1999, 2**31 - 1, *range(1, 99000, 8000)])
    for table, ids in ("hot", range(0, 10, 2)), ("plain", range(0, 3000, 700)), ("child", [3, 4]):
        plant(table, "UPDATE {} SET v = 1 WHERE id = {}", ids)
    plant("no_key", "DELETE FROM {} WHERE a = {} LIMIT 1", range(0, 2500, 500))
    plant("no_key", "INSERT INTO {} VALUES ({}, NULL)", range(5))
    plant("hot_no_key", "DELETE FROM {} WHERE a = {}", [4])
    replica.locally("USE hf_load;" + ";".join(DEFINITIONS))
    assert len(planted) + len(DEFINITIONS) >= 200

    clients = [
        Repeating(source, *HOT),
        Repeating(
            source,
            "UPDATE big SET v = {n} WHERE id = ({n} * 7919 MOD 9999) * 10 + 6",
            "INSERT INTO no_key VALUES ({n}, 1)",
            "UPDATE hot_no_key SET n = {n} WHERE a = 0",
            "UPDATE types0 SET busy = {n} WHERE id >= 20",
            "INSERT INTO plain VALUES ({n}, 0)",
            "INSERT INTO parent VALUES ({n})",
            "INSERT INTO child VALUES ({n}, {n}, 0)",
            "DELETE FROM parent WHERE id = {n}",
            "DO SLEEP(0.02)",
        ),
    ]
    report = verify(protected, replica)
    stop(clients)
    assert rows_found(report) == sorted(planted)
    assert sorted(found["object"] for found in report["differences"] if not found["is_row"]) == sorted(
        DEFINITIONS.values()
    )
    assert all(found["source"] != found["replica"] for found in report["differences"])
    protected.world.note(len(report["differences"]), "differences")


KEYS = {  # a column of a key, and its value in row n
    "BIGINT UNSIGNED": "18446744073709551615 - n",
    "INT ZEROFILL": "n",
    "DECIMAL(30,4)": "(n - 700) * 1234567890123456.0001",
    "VARCHAR(20) CHARSET utf8mb4": "CONCAT(ELT(n % 4 + 1, 'a', 'Ä', '😀', ''''), n, ' ')",
    "CHAR(9) CHARSET latin1": "IF(n, CONCAT('ü', n), '')",
    "CHAR(9) CHARSET utf16": "n",
    "BINARY(6)": "CHAR(65536 + n * 97)",
    "VARBINARY(9)": "CONCAT(x'00ff', n)",
    "DATE": "ELT(LEAST(n, 2) + 1, '0000-00-00', '2001-02-31', '2000-01-01' + INTERVAL n DAY)",
    "TIME(2)": "SEC_TO_TIME((n - 700) / 4)",
    "TIMESTAMP(6) DEFAULT '2020-01-01'": "FROM_UNIXTIME(1700000000.5 + n)",
    "DOUBLE": "n / 7e0",
}
MARIADB_KEYS = {"UUID": "CONCAT(LEFT(MD5(n), 12), '10008', RIGHT(MD5(n), 15))", "INET6": "UNHEX(MD5(n))"}


@flavours(default=MARIADB, full=MYSQL, soak=ALL)
def test_every_kind_of_key_is_walked_completely(protected):
    source, replica = protected.source, protected.heir
    keys = {**KEYS, **(MARIADB_KEYS if source.is_mariadb else {})}
    tables = [(f"k {type_}, n INT, v INT, PRIMARY KEY (k)", value) for type_, value in keys.items()] + [
        ("a YEAR, b CHAR(3), c INT, n INT, v INT, PRIMARY KEY (a, b DESC, c)", "n % 3 + 2000, n % 7, n"),
        ("k INT NOT NULL, n INT, v INT, UNIQUE KEY a (n), UNIQUE KEY b (k)", "-n"),
    ]
    source.sql("CREATE TABLE hf_load.numbers (n INT PRIMARY KEY)")
    fill(source, "numbers", 3500)
    for i, (columns, values) in enumerate(tables):
        source.sql(
            f"{LOOSE}; USE hf_load; CREATE TABLE k{i} ({columns}); INSERT INTO k{i} SELECT {values}, n, 0 FROM numbers"
        )
        replica.catch_up(source)
        replica.locally(f"{LOOSE}; DELETE FROM hf_load.k{i} WHERE n % 500 < 2")
        report = verify(protected, replica, "--table", f"hf_load.k{i}")
        assert len(rows_found(report)) == 14 and report["rows"] == 3500, columns


@flavours(default=MYSQL, full=BOTH)
def test_both_versions_are_printed(protected):
    source, replica = protected.source, protected.heir
    source.sql(
        "USE hf_load; CREATE TABLE pay (id INT PRIMARY KEY, amount DECIMAL(6,2), note TEXT);"
        "INSERT INTO pay VALUES (1, 4.99, ''), (2, 4.99, 'a,b')"
    )
    replica.catch_up(source)
    source.locally("USE hf_load; UPDATE pay SET amount = 999 WHERE id = 1; INSERT INTO pay VALUES (3, 1, 'a\x1b[2J')")
    replica.locally("USE hf_load; UPDATE pay SET note = NULL WHERE id = 2; INSERT INTO pay VALUES (4, 0, '')")

    found = [(row["key"], row["source"], row["replica"]) for row in verify(protected, replica)["differences"]]
    assert found == [
        ("id = 1", "amount = 999.00", "amount = 4.99"),
        ("id = 2", "note = 'a,b'", "note = NULL"),
        ("id = 3", "id = 3, amount = 1.00, note = 'a\x1b[2J'", None),
        ("id = 4", None, "id = 4, amount = 0.00, note = ''"),
    ]
    said = protected.cluster.holdfast(*verify_words(protected, replica), check=False).text
    assert "amount = 999.00" in said and "amount = 4.99" in said and "\x1b" not in said
    protected.world.note(said)


@flavours(full=MYSQL, soak=BOTH)
def test_what_each_server_has_for_itself_is_no_difference(protected):
    source, replica = protected.source, protected.heir
    source.sql(
        "USE hf_load; CREATE TABLE cache (id INT) ENGINE=MEMORY; CREATE TABLE counted (id INT AUTO_INCREMENT PRIMARY KEY);"
        "BEGIN; INSERT INTO counted VALUES (500); ROLLBACK; CREATE EVENT e ON SCHEDULE EVERY 1 DAY DO DO 1"
    )
    replica.catch_up(source)
    replica.locally("INSERT INTO hf_load.cache VALUES (1); CREATE USER backup@localhost")
    before = [server.gtids() for server in protected.servers[:2]]
    report = verify(protected, replica)
    assert not report["differences"]
    assert report["not_compared"] == [{"what": "the rows of hf_load.cache", "why": "ENGINE=MEMORY", "gap": False}]
    assert [server.gtids() for server in protected.servers[:2]] == before


FLIPS = {  # the way in which flip.v changes between 0 and 1
    "rows": "UPDATE flip SET v = {v}",
    "cascade": "UPDATE parent SET id = {v}",
    "statement": "SET binlog_format = STATEMENT; INSERT INTO poke VALUES ({v})",
    "ddl": "RENAME TABLE flip TO swap, flop TO flip, swap TO flop",
}


@flavours(full=MARIADB, soak=BOTH)
def test_a_row_that_changes_between_all_reads_is_not_reported(world):
    """Each read on the source sees 0, and each on the replica sees 1. Only the log shows that these are equal."""
    topology = Topology(world, cables=True)
    source, replica = topology.source, topology.heir
    source.sql("""USE hf_load; CREATE TABLE parent (id INT PRIMARY KEY); INSERT INTO parent VALUES (0); CREATE TABLE poke (v INT);
        CREATE TABLE flip (id INT PRIMARY KEY, v INT, FOREIGN KEY (v) REFERENCES parent (id) ON UPDATE CASCADE); INSERT INTO flip VALUES (1, 0);
        CREATE TABLE flop (id INT PRIMARY KEY, v INT); INSERT INTO flop VALUES (1, 1);
        CREATE TRIGGER g AFTER INSERT ON poke FOR EACH ROW UPDATE flip SET v = NEW.v""")

    def hold(server):
        return topology.cables[server].hold(1, matching="CRC32.*FORCE INDEX", user="ops")

    for way, statement in FLIPS.items():

        def flip(v):
            source.sql(f"USE hf_load; SET foreign_key_checks = {int(way == 'cascade')}; {statement.format(v=v)}")
            replica.catch_up(source)

        held = {server: hold(server) for server in (source, replica)}
        report = world.background(verify, topology, replica, "--table", "hf_load.flip")
        for _ in range(5):  # the sum, the list, two rounds, and the values or the third round
            for server, then in (source, 1), (replica, 0):
                wait_until(lambda: held[server].statement)
                passing, held[server] = held[server], hold(server)
                passing.release()
                time.sleep(0.3)
                flip(then) if _ < 4 or then else None
        for passing in held.values():
            passing.release()
        assert rows_found(report.result(60)) == [], way
        flip(0)


CHURN = [
    HOT,
    [
        "UPDATE big SET v = {n} WHERE id = {n} * 7919 MOD 20000",
        "INSERT INTO no_key VALUES ({n})",
        "DELETE FROM no_key WHERE a < {n} - 20",
        "REPLACE INTO plain VALUES ({n} MOD 3, {n})",
        "UPDATE toggle SET v = 1 - v",
        "DO SLEEP(0.01)",
    ],
    [
        "INSERT INTO altered (id) VALUES ({n})",
        "ALTER TABLE altered ADD j INT DEFAULT {n}",
        "TRUNCATE altered",
        "ALTER TABLE altered DROP j",
        "CREATE TABLE brief (i INT)",
        "INSERT INTO brief VALUES (1)",
        "DO SLEEP(0.05)",
        "DROP TABLE brief",
        "CREATE DATABASE brief",
        "RENAME TABLE one TO swap, two TO one, swap TO two",
        "DROP DATABASE brief",
        "DO SLEEP(0.05)",
    ],
]


@flavours(full=MARIADB, soak=MANAGEABLE)
@pytest.mark.alone  # on a busy machine the replicas lag constantly, and one pass takes minutes
@pytest.mark.timeout(900)
def test_ddl_lag_and_source_changes_cause_no_false_report(world):
    topology = Unattended(world)
    topology.source.sql("""USE hf_load; CREATE TABLE big (id INT PRIMARY KEY, v INT); CREATE TABLE hot (id INT PRIMARY KEY, n INT);
        CREATE TABLE no_key (a INT); CREATE TABLE plain (id INT PRIMARY KEY, v INT) ENGINE=MyISAM; CREATE TABLE altered (id INT PRIMARY KEY);
        CREATE TABLE toggle (v INT); CREATE TABLE one (a INT PRIMARY KEY); CREATE TABLE two (b INT, a INT);
        INSERT INTO hot VALUES (1, 0); INSERT INTO toggle VALUES (0); INSERT INTO one VALUES (1); INSERT INTO two VALUES (2, 2)""")
    fill(topology.source, "big", 20000, "n, 0")
    reports, stopping = [], threading.Event()

    def verify_repeatedly():
        while not stopping.is_set():
            document = topology.cluster.json("verify", "--rate", "100", "--db-user", "ops", check=False, timeout=600)
            reports.extend(document.get("servers", []))

    def wait_passes(n):
        goal = sum(report["complete"] for report in reports) + n
        wait_until(lambda: verifying.done() or sum(report["complete"] for report in reports) >= goal, limit(120))

    verifying = world.background(verify_repeatedly)
    topology.load()
    for change in "switchover", "failover", "failover":
        clients = [Repeating(topology.source, *statements) for statements in CHURN]
        wait_passes(4)
        for _ in range(4):
            topology.heir.sql("LOCK TABLES hf_load.hot READ; DO SLEEP(2)")
            time.sleep(0.5)
        stop(clients, slowest=3)  # a crash during DDL or a write to MyISAM makes a real difference
        for replica in topology.heir, topology.third:
            replica.catch_up(topology.source)
        if change == "switchover":
            topology.switch(topology.heir)
        else:
            old = topology.source
            topology.switch_off(old)
            topology.wait_failover()
            topology.switch_on(old)
        topology.wait_whole()
    wait_passes(2)
    stopping.set()
    verifying.result(limit(120))
    world.note(len(reports), "reports; gaps:", [gap for report in reports for gap in gaps(report)])
    assert [found for report in reports for found in report["differences"]] == []
    assert rows_found(reports[-1]) == []


@flavours(full=MYSQL, soak=BOTH)
@pytest.mark.parametrize("fate", [signal.SIGKILL, signal.SIGSTOP], ids=["killed", "suspended"])
def test_writers_and_the_applier_continue_if_verify_dies_while_it_holds_a_lock(world, fate):
    topology = Topology(world, cables=True)
    source, replica = topology.source, topology.heir
    source.sql("CREATE TABLE hf_load.hot (id INT PRIMARY KEY, n INT, v INT); INSERT INTO hf_load.hot VALUES (1, 0, 0)")
    replica.catch_up(source)
    replica.locally("UPDATE hf_load.hot SET v = 1")
    client = Repeating(source, *HOT)
    held = topology.cables[replica].hold(1, matching="CONSISTENT SNAPSHOT", user="ops")
    process = world.start(
        *topology.cluster.any().command(*verify_words(topology, replica)), log=world.dir / "verify.log"
    )
    wait_until(lambda: held.statement)
    process.signal(fate)
    held.release()

    source.sql("UPDATE hf_load.hot SET n = 0")
    stop([client], slowest=3)
    source.sql("SET lock_wait_timeout = 15; ALTER TABLE hf_load.hot ADD j INT")
    replica.catch_up(source)
    assert replica.replicates()
    process.kill()


@flavours(full=MARIADB)
def test_a_scan_gives_way_to_ddl(world):
    topology = Topology(world, cables=True)
    source, replica = topology.source, topology.heir
    source.sql("CREATE TABLE hf_load.no_key (a INT)")
    replica.catch_up(source)
    replica.locally("INSERT INTO hf_load.no_key VALUES (1)")
    held = topology.cables[replica].hold(1, matching="GROUP BY 1", user="ops")
    report = world.background(verify, topology, replica)
    wait_until(lambda: held.statement)

    began = now()
    source.sql("SET lock_wait_timeout = 30; ALTER TABLE hf_load.no_key ADD b INT")
    assert now() - began < 8  # before the session's own timeout
    held.release()
    assert rows_found(report.result(60)) == [("no_key", "")]
