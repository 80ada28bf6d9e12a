"""The work of checks, rejoins and verifications does not grow with the number of tables, or of replicas.

bench_many_tables.py measures the same at full size.
"""

import os
import re
import signal
import struct
import time

import pytest

from harness import BOTH, MARIADB, MYSQL, Topology, Uploads, flavours, holds_for, wait_for, wait_until
from harness.backups import backup_words
from harness.many_tables import use_many_tables
from replica.test_compare import hang, lose_source, rewound
from undo.test_undo import Shop
from verify.test_differences import fill, verify, verify_words
from verify.test_standing import listed, verify_continuously, wait_listed


def two_large_schemas(world):
    """Each takes three batches. Together they have too many tables for a rejoin to search them."""
    return use_many_tables(world, 1200, per_schema=600)


class Statements:
    """What a server runs from now on."""

    def __init__(self, server):
        self.file = server.dir / "general.log"
        server.sql(f"SET GLOBAL general_log_file = '{self.file}', GLOBAL general_log = ON")

    def matching(self, pattern):
        return [
            text
            for text in re.findall(r"Query\t(.*)", self.file.read_text(errors="replace"))
            if re.search(pattern, text)
        ]


def status(server, name):
    return int(server.sql(f"SHOW GLOBAL STATUS LIKE '{name}'")[0][1])


def verify_both(topology):
    return topology.cluster.json(
        "verify",
        topology.heir.address,
        topology.third.address,
        "--rate",
        "100",
        "--db-user",
        "ops",
        check=False,
        timeout=280,
    )["servers"]


def problem(topology, kind):
    return next((found for found in topology.cluster.json("status")["problems"] if found["kind"] == kind), None)


@flavours(full=MARIADB)
def test_advice_about_all_tables_opens_none_and_may_run_out_of_time(world):
    two_large_schemas(world)
    topology = Topology(world, gates=True)
    source = topology.source
    source.sql("CREATE TABLE hf_load.large ENGINE=MyISAM SELECT seq FROM hf_load.seq_1_to_200000")
    before = status(source, "Opened_tables")
    assert "hf_load.large" in topology.ops("manage", "--manual", topology.heir, topology.third).err
    assert status(source, "Opened_tables") - before < 100

    schema = source.dir / "data/tenant_0000"
    for n in range(100000):  # only their definitions are read
        os.link(schema / f"items_{n % 600:05}.frm", schema / f"copy_{n}.frm")
    servers = topology.cluster.json("--timeout", "1", "check", "--servers", "--db-user", "ops")["servers"]
    assert [
        found["codes"] for server in servers for found in server["conditions"] if found["name"] == "large_non_innodb"
    ] == [["out_of_time"]]


@flavours(full=BOTH)
def test_the_catalog_is_read_in_batches_and_once_for_all_replicas(world):
    two_large_schemas(world)
    topology = Topology(world)
    source, wrong = topology.source, topology.third
    source.sql(
        "CREATE DATABASE gone; CREATE TABLE gone.t (id INT) ENGINE=MEMORY; CREATE PROCEDURE tenant_0001.p() BEGIN END"
    )
    source.sql("CREATE EVENT mysql.rotate ON SCHEDULE AT NOW() + INTERVAL 1 DAY DO DO 1")
    source.sql("".join(f"INSERT INTO tenant_0000.items_{n:05} (id) VALUES (1);" for n in range(200, 300)))
    if source.is_mariadb:
        source.sql("CREATE TABLE tenant_0001.past (id INT) WITH SYSTEM VERSIONING")
    wrong.catch_up(source)
    planted = {
        "CREATE TABLE a (id INT)": "the table tenant_0001.a",
        "CREATE TABLE items_00249_x (id INT)": "the table tenant_0001.items_00249_x",
        "CREATE TABLE z (id INT)": "the table tenant_0001.z",
        "ALTER TABLE items_00249 ADD j INT": "the column tenant_0001.items_00249.j",
        "CREATE INDEX i ON items_00250 (id)": "the index tenant_0001.items_00250.i",
        "INSERT INTO items_00500 (id) VALUES (1)": "`tenant_0001`.`items_00500`",
        "DROP EVENT mysql.rotate": "the event mysql.rotate",
        "DROP PROCEDURE p": "the routine tenant_0001.p",
        "DROP DATABASE gone": "the schema gone",
    }
    if source.is_mariadb:
        planted["INSERT INTO past VALUES (1); DO SLEEP(0.01); DELETE FROM past"] = "`tenant_0001`.`past`"
    wrong.locally("USE tenant_0001; " + "; ".join(planted))
    statements = Statements(source)
    equal, differing = verify_both(topology)
    assert equal["complete"] and not equal["differences"] and equal["tables"] > 1200
    assert sorted(found["object"] for found in differing["differences"]) == sorted(planted.values())

    lists = statements.matching(
        r"information_schema\.(TABLES|COLUMNS|STATISTICS|KEY_COLUMN_USAGE|PARTITIONS|TRIGGERS|VIEWS)\b"
    )
    assert [text for text in lists if not re.search("SCHEMA = '", text)] == []
    assert max(text.count("'items_") for text in lists) <= 500
    assert 101 <= len(statements.matching(r"SELECT COUNT\(\*\), SUM.*`items_")) < 110
    assert 1200 <= len(statements.matching(r"SELECT 1 FROM .*`items_.* LIMIT 1$")) < 1220


@flavours(full=MARIADB)
def test_a_replica_that_hangs_holds_up_no_other_and_costs_the_source_nothing(world):
    topology = Topology(world, cables=True)
    source, slow = topology.source, topology.heir
    source.sql("CREATE TABLE hf_load.big (id INT PRIMARY KEY)")
    fill(source, "big", 50000)
    statements = Statements(source)
    held = topology.cables[slow].hold(2, matching="SUM.CRC32.*`big`", user="ops")
    reports = world.background(verify_both, topology)
    wait_listed(topology, topology.third, "verified")
    assert held.statement and listed(topology, slow) == "unverified"

    read = statements.matching("SUM.CRC32")
    held.release()
    assert [(report["complete"], report["rows"]) for report in reports.result(60)] == [(True, 50000)] * 2
    assert statements.matching("SUM.CRC32") == read


@flavours(full=MARIADB, soak=MYSQL)
def test_passes_that_have_stopped_at_different_rows_continue_together(world):
    topology = Topology(world, cables=True)
    source, ahead = topology.source, topology.third
    source.sql("CREATE TABLE hf_load.big (id INT PRIMARY KEY, v INT)")
    fill(source, "big", 100000, "n, 0")
    held = topology.cables[ahead].hold(3, matching="SUM.CRC32.*`big`", user="ops")
    process = world.start(*topology.cluster.any().command(*verify_words(topology, ahead)), log="verify.log")
    wait_until(lambda: held.statement)
    process.signal(signal.SIGINT)
    held.release()
    process.wait()
    source.sql("DELETE FROM hf_load.big WHERE id < 10")  # so the ranges of another pass end elsewhere
    ahead.catch_up(source)
    ahead.locally("UPDATE hf_load.big SET v = 1 WHERE id = 99999")

    statements = Statements(source)
    first, second = verify_both(topology)
    assert first["rows"] == 99990 and 90000 < second["rows"] < 99990
    assert [[found["key"] for found in report["differences"]] for report in (first, second)] == [[], ["id = 99999"]]
    sums = statements.matching("SUM.CRC32.*`big`")
    meeting = 99999 - second["rows"]
    assert [sum(bool(re.search(rf"{test} {meeting}\b", text)) for text in sums) for test in ("<=", ">")] == [1, 1]


@flavours(full=MARIADB)
@pytest.mark.background
def test_the_leader_names_a_pass_that_fails_or_crawls_and_shows_how_long_one_takes(world):
    two_large_schemas(world)
    topology = Topology(world, gates=True)
    topology.set("verify_rate=0")
    topology.prepare()
    good, broken, leader = topology.heir, topology.third, topology.cluster.leader()
    topology.set("verify_interval=1")
    topology.set("verify_rate=1")
    wait_until(lambda: listed(topology, good, "verify_percent") == 0)
    topology.set("verify_rate=0")

    def backdate_pass():
        record = bytearray.fromhex(leader.rows(f"SHOW VERIFICATION {good.port}")[0]["Record"])
        clock, began_at = 4, 66  # offsets; see verification_fields
        assert abs(struct.unpack_from("<Q", record, began_at)[0] - time.time()) < 200
        struct.pack_into("<Q", record, clock, struct.unpack_from("<Q", record, clock)[0] + 1)
        struct.pack_into("<Q", record, began_at, int(time.time()) - 20 * 86400)
        return not leader.sql(f"ALTER VERIFICATION '{record.hex()}'")

    time.sleep(2)  # the job stores its place
    backdate_pass()
    topology.set("verify_rate=1")
    assert wait_until(lambda: problem(topology, "verification_stalled"))["subject"] == good.address
    topology.set("verify_rate=0")

    broken.locally(f"REVOKE TRIGGER ON *.* FROM {broken.own_account('failover')}")
    verify_continuously(topology)
    wait_listed(topology, good, "verified")
    assert not problem(topology, "verification_stalled") and listed(topology, good, "verify_seconds") is not None
    assert re.search(rf"{good.address} .* ago \(takes \d+ \w+\)", topology.cluster.holdfast("status").out)
    failing = wait_until(lambda: problem(topology, "job_fails"), 120)
    assert failing["subject"] == f"{broken.address} verify" and "TRIGGER" in failing["text"]


@flavours(full=MARIADB)
def test_an_old_source_with_many_tables_is_suspect_until_the_leader_has_verified_it(world):
    names = two_large_schemas(world)
    topology = Topology(world, gates=True).prepare()
    topology.source.sql(f"INSERT INTO {names[700]} (id) VALUES (1)")
    hang(
        topology,
        "INSERT INTO commits VALUES (1, 0, '')",
        "INSERT INTO commits VALUES (2, 0, '')",
        f"TRUNCATE {names[700]}",
    )
    old = lose_source(topology)
    statements = Statements(topology.source)
    topology.bring_back(old)
    assert old.replicates() and listed(topology, old, "data") == "suspect"
    assert statements.matching("`commits`") and not statements.matching("tenant_")
    topology.refused("filtered", "switchover", old)

    verify_continuously(topology)
    wait_listed(topology, old, "differs")  # the TRUNCATE has never reached the binlog
    old.locally(f"INSERT INTO {names[700]} (id) VALUES (1)")
    assert verify(topology, old)["complete"]
    wait_listed(topology, old, "trusted", "data")
    topology.switch(old)


def insert_into(names, row):
    return "BEGIN; " + "".join(f"INSERT INTO {name} (id) VALUES ({row}); " for name in names) + "COMMIT"


@flavours(full=MYSQL)
def test_the_rows_of_many_waiting_commits_fit_into_the_list(topology):
    source, names = topology.source, [f"hf_load.{'wide' * 15}_{n}" for n in range(40)]
    for name in names:
        source.sql(f"CREATE TABLE {name} (id INT PRIMARY KEY, {', '.join(f'c{n} VARCHAR(9)' for n in range(20))})")
    hang(topology, insert_into(names, 0))
    for row in range(1, 70):
        topology.world.background(source.sql, insert_into(names, row))
    wait_for(lambda: source.binlogs()[-1].read_bytes().count(names[-1].split(".")[1].encode()) >= 70, True)
    old = rewound(topology)

    old.locally(f"INSERT INTO {names[17]} (id) VALUES (42)")
    topology.refused("data_differs: _17", "rejoin", old)
    old.locally(f"DELETE FROM {names[17]}")
    assert topology.ops("rejoin", old).text.count("is equal in the cut rows") == len(names)
    assert listed(topology, old, "data") == "trusted"


@flavours(full=MARIADB)
def test_a_tail_that_overflows_the_list_causes_no_scan_of_the_new_source(world):
    names = use_many_tables(world, 200, columns=800)
    topology = Topology(world, gates=True, options=["--innodb-strict-mode=0"]).prepare()
    hang(topology, insert_into(names, 1))
    old = lose_source(topology)
    statements = Statements(topology.source)
    topology.bring_back(old)
    assert listed(topology, old, "data") == "suspect" and not statements.matching("tenant_")
    assert "do not fit" in old.log.read_text()
    verify_continuously(topology)
    wait_listed(topology, old, "trusted", "data")


@flavours(full=MYSQL)
def test_a_large_table_without_a_key_is_not_scanned_for_a_cut_row(topology):
    topology.source.sql("CREATE TABLE hf_load.history (n INT)")
    fill(topology.source, "history", 200000)
    topology.source.sql("ANALYZE TABLE hf_load.history")
    topology.heir.catch_up(topology.source)
    hang(topology, "INSERT INTO history VALUES (1)")
    old = lose_source(topology)
    statements = Statements(topology.source)
    topology.bring_back(old)
    assert listed(topology, old, "data") == "suspect" and not statements.matching("SUM.CRC32")


def hold_a_pass_before_missing_rows(world):
    """Both replicas are suspect. The pass waits at shop.m, and the third server lacks the row of shop.z."""
    topology = Topology(world, gates=True, cables=True).prepare()
    source, wrong = topology.source, topology.third
    source.sql(
        "CREATE DATABASE shop; USE shop; CREATE TABLE a (id INT PRIMARY KEY); CREATE TABLE m LIKE a; CREATE TABLE z LIKE a; "
        "CREATE TABLE cut (id INT PRIMARY KEY) PARTITION BY HASH (id); INSERT INTO z VALUES (1)"
    )
    wrong.catch_up(source)
    wrong.locally("TRUNCATE shop.z")
    for replica in (topology.heir, wrong):
        topology.cluster.leader().sql(f"ALTER SERVER {replica.port} SET filtered = 1")
    held = topology.cables[source].hold(matching="SELECT 1 FROM `shop`.`m`")
    topology.set("verify_rate=100")
    wait_until(lambda: held.statement)
    return topology, held


@flavours(full=MARIADB)
def test_a_pass_trusts_no_suspect_replica_if_a_rename_may_have_been_purged(world):
    topology, held = hold_a_pass_before_missing_rows(world)
    source, wrong = topology.source, topology.third
    source.sql(
        "USE shop; RENAME TABLE z TO b; SET timestamp = UNIX_TIMESTAMP() + 3600; FLUSH BINARY LOGS; INSERT INTO a VALUES (1)"
    )
    for replica in (topology.heir, wrong):
        replica.catch_up(source)
    topology.cluster.holdfast("log", "purge", "--to", topology.cluster.leader().binlogs()[-1].name, "--force", "--yes")
    held.release()
    wait_until(lambda: listed(topology, wrong) != "unverified" or problem(topology, "verification_stalled"))
    holds_for(lambda: listed(topology, wrong, "data") == "suspect", 3)


@pytest.mark.parametrize(
    "move",
    [
        "RENAME TABLE z TO b",
        "RENAME TABLE z TO x, a TO z, x TO a",
        "ALTER TABLE cut EXCHANGE PARTITION p0 WITH TABLE z",
    ],
    ids=["renamed", "swapped", "exchanged"],
)
@flavours(full=MARIADB, soak=MYSQL)
def test_no_rows_of_a_suspect_replica_escape_a_pass_under_another_name(world, move):
    topology, held = hold_a_pass_before_missing_rows(world)
    source, wrong = topology.source, topology.third
    source.sql(f"USE shop; {move}")
    wrong.catch_up(source)
    held.release()
    wait_until(lambda: listed(topology, wrong) != "unverified")
    assert (listed(topology, wrong), listed(topology, wrong, "data")) == ("differs", "suspect")
    wait_for(lambda: listed(topology, topology.heir, "data"), "trusted")


@flavours(full=MARIADB)
def test_the_stored_programs_of_many_schemas_are_read_only_a_few_times(world):
    topology, tenants = Topology(world), 200
    source, wrong = topology.source, topology.third
    source.sql(
        "".join(
            f"CREATE DATABASE d{n}; CREATE PROCEDURE d{n}.p(a INT) DO a; "
            f"CREATE EVENT d{n}.e ON SCHEDULE EVERY 1 DAY DO DO '{'x' * 30000}';"
            for n in range(tenants)
        )
    )
    wrong.catch_up(source)
    wrong.locally("".join(f"DROP EVENT d{n}.e;" for n in range(10)))

    def rows_read():
        return status(source, "Handler_read_next") + status(source, "Handler_read_rnd_next")

    before = rows_read()
    assert not verify(topology, topology.heir)["differences"]
    assert rows_read() - before < tenants * tenants
    assert {found["object"] for found in verify(topology, wrong)["differences"]} == {
        f"the event d{n}.e" for n in range(10)
    }


@flavours(full=MARIADB)
def test_a_long_pass_waits_for_a_table_that_is_locked_for_a_while(world):
    topology = Topology(world, cables=True)
    source = topology.source
    source.sql("CREATE TABLE hf_load.locked (id INT PRIMARY KEY)")
    source.locally(
        "UPDATE mysql.innodb_table_stats SET clustered_index_size = 1e8 WHERE table_name = 'locked'"
    )  # 1.6 TB
    held = topology.cables[source].hold(matching="SELECT 1 FROM `hf_load`.`locked`")
    report = world.background(verify, topology, topology.heir)
    wait_until(lambda: held.statement)
    with source.connect() as session:
        session.sql("LOCK TABLES hf_load.locked WRITE")
        held.release()
        holds_for(lambda: listed(topology, topology.heir) == "unverified", 25)
    assert report.result(60)["complete"] and listed(topology, topology.heir) == "verified"


@flavours(full=MARIADB)
def test_an_undo_of_many_tables_searches_the_foreign_keys_once(world):
    names = two_large_schemas(world)
    shop = Shop(world)
    mistake = shop.commit(
        "BEGIN; " + "".join(f"INSERT INTO {name} (id) VALUES (1);" for name in names[595:605]) + "COMMIT"
    )
    before = status(shop.source, "Opened_tables")
    assert shop.undo(mistake)["ok"]
    assert status(shop.source, "Opened_tables") - before < 2 * len(names)


@flavours(full=MARIADB)
def test_a_backup_may_open_more_files_than_a_shell_allows_by_default(world):
    two_large_schemas(world)
    topology = Topology(world)
    Uploads(world, topology.cluster).set()
    world.run("prlimit", "--nofile=1024:", *topology.cluster.any().command(*backup_words(topology.third)), timeout=200)
