"""`holdfast restore --table`: the guide's two stories, exact copies, refusals and interruptions."""

import getpass
import gzip
import re
import signal

import pytest

from harness import (
    BOTH,
    MARIADB,
    MARIADB_11,
    MYSQL,
    MYSQL_8_0,
    MYSQL_8_4,
    Topology,
    Uploads,
    flavours,
    need,
    printed,
    wait_until,
)
from harness.backups import create_backup
from harness.pages import Command, Reader, printed_file
from harness.values import selected
from replica.test_exact_rows import LOOSE, MARIADB_TABLES, ODD_TABLES, make_all_types
from undo.test_undo import Shop

pytestmark = pytest.mark.timeout(900)

AS_ME = f"--server-user={getpass.getuser()}"  # the machine need not have a user `mysql`


class Site(Shop):
    def __init__(self, world, **options):
        super().__init__(world, **options)
        self.cluster.holdfast("setting", "set", "backup_from_source=on")
        self.uploads = Uploads(world, self.cluster).set()
        self.reader = Reader(self.node, {"db1": self.source, "holdfast restore": f"holdfast restore {AS_ME}"})

    def backup(self):
        create_backup(self.world, self.cluster, self.source)

    def words(self, tables, *more, user="ops"):
        self.cluster.holdfast("gtid", "wait", self.source.gtids())
        return ["restore", "--table", tables, *more, AS_ME, "--db-user", user]

    def restore(self, *words, **options):
        report = self.node.json(*self.words(*words, **options), quiet=False, timeout=600)
        return {table["table"]: table for table in report["tables"]}

    def advised_command(self, mistake):
        refusal = self.node.refused("undo_refused", "undo", mistake, "--db-user", "ops")
        return Command("$", re.search(r"(?m)^ +(holdfast restore .*)", refusal.err)[1])

    def tables(self, database):
        return sorted(
            self.column(f"SELECT TABLE_NAME FROM information_schema.TABLES WHERE TABLE_SCHEMA = '{database}'")
        )


@flavours(default=MYSQL, full=MARIADB, soak=[MYSQL_8_0, MARIADB_11])
def test_a_dropped_table_comes_back_with_the_command_that_undo_prints(world):
    site = Site(world, replica=True)
    site.sql(
        "CREATE TABLE customers (id INT PRIMARY KEY); INSERT INTO customers VALUES (1); "
        "ALTER TABLE orders ADD CONSTRAINT buyer FOREIGN KEY (a) REFERENCES customers (id), "
        "ADD CHECK (b > 0), ADD CONSTRAINT small CHECK (b < 9); "
        "CREATE TRIGGER mark BEFORE INSERT ON orders FOR EACH ROW\n\tSET NEW.status = 'marked'"
    )
    site.backup()
    site.sql("INSERT INTO orders (id) VALUES (6)")
    before = site.source.content(), site.sql("SHOW CREATE TABLE orders")
    mistake = site.commit("DROP TABLE orders")

    find, restore, rename = printed("recovery.md", "### Restore a dropped table")
    advised = site.advised_command(mistake)
    assert mistake in site.reader.follow([find]) and advised.line == restore.line.replace("GTID", mistake)
    screen = site.reader.follow([advised])
    assert not site.sql("SHOW TRIGGERS") and "FOREIGN" not in str(site.sql("SHOW CREATE TABLE orders_restored"))
    site.reader.follow([rename])
    site.sql(re.search(r"Not created.*\n((?: .*\n)+)", screen)[1].strip())
    assert (site.source.content(), site.sql("SHOW CREATE TABLE orders")) == before and site.sql("SHOW TRIGGERS")

    # Beside the original, whose constraint names are taken, and with only the documented privileges.
    site.source.add_user("loader", "SELECT, INSERT, CREATE, ALTER, DROP ON shop.*")
    assert site.restore("shop.orders", "--as", "shop.it's ü", user="loader")["shop.orders"]["rows"] == 6
    assert str(site.sql("SHOW CREATE TABLE `it's ü`")).count("CHECK") == 2
    site.replica.catch_up(site.source)
    assert site.replica.content() == site.source.content()


@flavours(full=[MARIADB], soak=[MYSQL_8_4])
def test_a_delete_that_cascades_through_zabbix_is_restored_and_merged(world):
    site = Site(world)
    source = site.source
    source.sql("CREATE DATABASE zabbix CHARACTER SET utf8mb4 COLLATE utf8mb4_bin")
    script = "".join(
        gzip.decompress((need("zabbix") / f"{name}.sql.gz").read_bytes()).decode()
        for name in ("schema", "images", "data")
    )
    site.run_script(f"SET NAMES utf8mb4; USE zabbix;\n{script}", timeout=600)
    site.backup()

    def rows(database):
        return {table: set(source.sql(f"SELECT * FROM {database}.`{table}`")) for table in site.tables(database)}

    before = rows("zabbix")
    mistake = site.commit("DELETE FROM zabbix.items WHERE hostid = 10084")
    lost = {table: before[table] - left for table, left in rows("zabbix").items() if left != before[table]}
    assert {"items", "functions", "item_tag", "item_preproc"} <= set(lost)
    source.sql("UPDATE zabbix.items SET name = 'changed later' ORDER BY itemid LIMIT 3")
    expected = {table: left | lost.get(table, set()) for table, left in rows("zabbix").items()}

    site.reader.follow([site.advised_command(mistake)])
    restored = rows("zabbix_restored")
    assert set(lost) <= set(restored) and [table for table in restored if restored[table] != before[table]] == []

    world.file("plan.sql", printed_file("recovery.md", "SET @live = 'zabbix', @copy = 'zabbix_restored';"))
    site.reader.follow(
        [each for each in printed("recovery.md", "#### Merge lost rows into live tables") if each.prompt]
    )
    assert [table for table, merged in rows("zabbix").items() if merged != expected[table]] == []


TRICKY = r"""
    CREATE TABLE shop.parts (id INT AUTO_INCREMENT PRIMARY KEY, h FLOAT INVISIBLE, at TIMESTAMP NOT NULL,
                             s VARCHAR(40) DEFAULT 'a''`\\' COMMENT ',\n) DEFAULT nextval(x)', b BINARY(2) DEFAULT X'00ff')
        AUTO_INCREMENT = 77 PARTITION BY RANGE (id) (PARTITION a VALUES LESS THAN (5), PARTITION b VALUES LESS THAN MAXVALUE);
    INSERT INTO shop.parts (id, h, at) VALUES (1, 16777215, '2026-10-25 00:30:00'), (9, NULL, 0);
    CREATE VIEW shop.summary AS SELECT 1 AS one;
    CREATE TABLE types.orders (`a\``,
  CONSTRAINT ``x`` FOREIGN KEY (` INT);
    INSERT INTO types.orders VALUES (1)"""


@flavours(full=[MYSQL, MARIADB], soak=[MYSQL_8_0, MARIADB_11])
def test_every_value_and_definition_is_copied_exactly(world):
    site = Site(world, replica=True)
    source = site.source
    tables = make_all_types(source, with_json=source.is_mariadb)
    source.sql(f"{LOOSE}; {ODD_TABLES}; {TRICKY}")
    queries = {
        name.split(".")[1]: ", ".join(selected(column, c) for c, column in table.items()) + " FROM {} ORDER BY id"
        for name, table in tables.items()
    }
    for name in queries:
        source.sql(f"RENAME TABLE types.{name} TO shop.{name}")
    queries |= {"odd": "id, e + 0, j, CRC32(b), twice, thrice FROM {}", "parts": "*, h * 1e0 FROM {}"}
    if source.is_mariadb:
        source.sql(MARIADB_TABLES)
        queries |= {
            "named": "p * 1e0, s, e FROM {} FOR SYSTEM_TIME ALL ORDER BY s",
            "price": "p * 1e0, row_start, row_end FROM {} FOR SYSTEM_TIME ALL ORDER BY row_start",
        }
    site.backup()
    source.sql(
        "SET GLOBAL time_zone = '+09:00', GLOBAL sql_mode = 'ANSI,TRADITIONAL,NO_BACKSLASH_ESCAPES', "
        "GLOBAL explicit_defaults_for_timestamp = OFF"
    )

    report = site.restore("shop.*,types.*,we*.*,shop.never", "--as", "copy")
    assert all(table["exact"] for table in report.values()) and "shop.summary" not in report
    assert {"shop__orders", "types__orders", "t'a ü"} <= set(site.tables("copy"))
    assert source.rows("SELECT * FROM copy.types__orders") == source.rows("SELECT * FROM types.orders")
    if source.is_mariadb:
        assert "nextval" not in str(source.sql("SHOW CREATE TABLE copy.bills"))
        source.sql(*report["shop.bills"]["omitted"])

    point = site.commit("CREATE DATABASE recovered")
    site.node.refused("table_unsupported", *site.words("types.orders", "--output", world.dir / "shop.sql"))
    site.reader.follow(printed("recovery.md", "#### Restore several tables"), GTID=point)
    assert (world.dir / "shop.sql").stat().st_mode & 0o77 == 0
    site.replica.catch_up(source)
    for name, query in queries.items():
        for sql in f"{LOOSE}; SELECT {query}", f"{LOOSE}; SHOW CREATE TABLE {{}}":
            original = source.sql(sql.format(f"shop.{name}"), use_unicode=False)
            for server, database in (source, "copy"), (site.replica, "copy"), (source, "recovered"):
                assert server.sql(sql.format(f"{database}.{name}"), use_unicode=False) == original, f"{database}.{name}"


@flavours(full=MYSQL)
def test_an_inexact_copy_needs_consent(world):
    site = Site(world)
    site.sql(
        "CREATE TABLE docs (j JSON); INSERT INTO docs VALUES (JSON_ARRAY(DATE '2026-02-28')); "
        "CREATE TABLE moods (e ENUM('😀', 'x')); CREATE TABLE days (ts TIMESTAMP, d DATE AS (DATE(ts)) STORED); "
        "SET time_zone = '+09:00'; INSERT INTO days (ts) VALUES ('2026-01-02 01:00:00')"
    )
    site.backup()
    site.node.refused("fact_not_confirmed: inexact-ok", *site.words("shop.docs", "--as", "copy", "--yes"))
    assert site.tables("copy") == []
    report = site.restore("shop.*", "--as", "copy", "--assume", "inexact-ok")
    assert len(report) == 4 and [name for name in report if report[name]["exact"]] == ["shop.orders"]


@flavours(full=MARIADB, soak=BOTH)
def test_the_destination_is_checked_before_a_backup_is_read(world):
    site = Site(world)  # without a backup, which would be the error of a late check
    site.source.add_user("weak", "SELECT, INSERT, CREATE ON *.*")
    site.source.add_user("blind", "INSERT, CREATE, ALTER, DROP ON *.*")
    before = site.state()
    for reason, *words in [
        ("already_exists", "shop.a", "--as", "shop.orders"),
        ("already_exists", "shop.*", "--as", "shop"),
        ("already_exists", "shop.*", "--output", world.file("taken", "")),
        ("file_error", "shop.*", "--output", world.dir / "missing/file"),
        ("invalid_input", "shop.a", "--as", "mysql.a"),
        ("usage", "shop.*", "--as", "shop.a"),
        ("usage", "shop.a", "--as", "shop." + "a" * 65),
        ("usage", "shop", "--as", "copy"),
        ("usage", "shop.a"),
    ]:
        site.node.refused(reason, *site.words(*words))
    for user in "weak", "blind":
        site.node.refused("server_error", *site.words("shop.*", "--as", "copy", user=user))
    site.sql("SET GLOBAL read_only = ON")
    site.node.refused("server_read_only", *site.words("shop.*", "--as", "copy"))
    site.sql("SET GLOBAL read_only = OFF")
    assert site.state() == before

    site.backup()
    before = site.state()
    for destination in ["--as", "copy"], ["--output", world.dir / "new.sql"]:
        assert site.restore("shop.*", *destination, "--dry-run") == {}
    assert site.state() == before and not (world.dir / "new.sql").exists()


@flavours(full=MARIADB)
def test_an_interrupted_load_leaves_nothing_under_the_final_name(world):
    site = Site(world, cable=True)
    site.sql(
        "CREATE TABLE wide (id INT PRIMARY KEY, b TEXT); INSERT INTO wide SELECT seq, REPEAT('x', 1000) FROM seq_1_to_3000"
    )
    site.backup()
    words = site.words("shop.*", "--as", "copy")

    def load_half():
        held = site.cable.hold(3, matching="^INSERT INTO")
        process = world.start(*site.node.command(*words), log=f"restore{len(world.processes)}.log")
        wait_until(lambda: held.statement or not process.running, 300)
        assert held.statement
        assert 0 < site.source.value(f"SELECT COUNT(*) FROM copy.{site.tables('copy')[-1]}") < 3000
        return held, process

    held, process = load_half()
    site.node.refused("already_running", *words)
    process.kill()
    held.release()
    assert {name[:10] for name in site.tables("copy")} == {"_holdfast_"}

    held, process = load_half()
    process.signal(signal.SIGINT)
    held.release()
    assert process.wait() and site.tables("copy") == []

    held, process = load_half()
    site.sql("CREATE TABLE copy.wide (mine INT)")
    held.release()
    assert process.wait() and site.tables("copy") == ["wide"] and not site.sql("SELECT mine FROM copy.wide")
    site.sql("DROP TABLE copy.wide")

    held, process = load_half()
    site.sql("SET GLOBAL read_only = ON")  # as a switchover does
    position = site.source.gtids()
    held.release()
    assert process.wait() and site.source.gtids() == position
    site.sql("SET GLOBAL read_only = OFF")

    site.node.holdfast(*words)
    assert site.tables("copy") == ["orders", "wide"] and site.sql("SELECT * FROM copy.wide") == site.sql(
        "SELECT * FROM wide"
    )
    site.node.refused(
        "no_table", *site.words("shop.never", "--output", world.dir / "none.sql", "--from", site.uploads.url)
    )


@flavours(full=MARIADB, soak=BOTH)
def test_a_load_does_not_hinder_a_switchover_and_is_repeated_on_the_new_source(world):
    topology = Topology(world, cables=True, gates=True)
    cluster, old = topology.cluster, topology.source
    topology.prepare()
    old.sql("CREATE DATABASE crm; CREATE TABLE crm.people (id INT PRIMARY KEY); INSERT INTO crm.people VALUES (1), (2)")
    for (host,) in old.sql("SELECT Host FROM mysql.user WHERE User = 'ops'"):
        old.sql(f"GRANT INSERT, CREATE, ALTER, DROP ON crm.* TO ops@'{host}'")
    Uploads(world, cluster).set()
    create_backup(world, cluster, topology.third)
    words = ["restore", "--table", "crm.people", "--as", "crm.copy", AS_ME, "--db-user", "ops"]
    held = topology.cables[old].hold(matching="^COMMIT", user="ops")
    process = world.start(*cluster[1].command(*words), log="restore.log")
    wait_until(lambda: held.statement or not process.running, 300)
    assert held.statement
    topology.switch(topology.heir)
    held.release()
    assert process.wait() and not topology.source.sql("SHOW TABLES FROM crm LIKE 'copy'")

    cluster.holdfast(*words)
    topology.check_all_equal()
    assert (
        old.sql("SHOW TABLES FROM crm") == [("copy",), ("people",)] and old.value("SELECT COUNT(*) FROM crm.copy") == 2
    )


@flavours(full=MYSQL, soak=BOTH)
def test_a_printed_trigger_runs_in_the_command_line_client(world):
    site = Site(world)
    triggers = "SELECT ACTION_STATEMENT, SQL_MODE FROM information_schema.TRIGGERS WHERE TRIGGER_NAME = 'stamp'"
    site.sql(
        "CREATE TABLE notes (a TEXT); SET sql_mode = 'PIPES_AS_CONCAT'; "
        "CREATE TRIGGER stamp BEFORE INSERT ON notes FOR EACH ROW BEGIN\n SET NEW.a = NEW.a || '$$\n;'; DO 0; END"
    )
    original = site.source.sql(triggers)
    site.backup()
    said = site.node.holdfast(*site.words("shop.notes", "--as", "shop.copy")).out
    site.sql("DROP TRIGGER stamp")
    script = said[said.index("    SET NAMES") : said.index("DELIMITER ;") + len("DELIMITER ;")]
    world.run(site.source.bin / "mysql", "--no-defaults", "-uroot", "-S", site.source.socket, "shop", input=script)
    assert site.source.sql(triggers) == original


@flavours(full=MYSQL)
def test_the_name_of_a_secondary_engine_does_not_become_sql_of_a_restore(world):
    site, script = Site(world), world.dir / "odd.sql"
    site.sql("CREATE TABLE odd (id INT PRIMARY KEY) SECONDARY_ENGINE = `x; CREATE USER intruder`")
    site.backup()
    site.node.refused("table_unsupported: shop.odd", *site.words("shop.odd", "--output", script))
    assert not script.exists()


@flavours(full=BOTH)
def test_a_trigger_that_a_client_would_misread_is_printed_only_for_review(world):
    """In the first, a client takes # for a comment. In the second, the conversion to UTF-8 swallows a quote."""
    site = Site(world)
    setting, value = (
        ("sql_mode = MSSQL", "(SELECT 1 AS [a#]) + LENGTH('\nb]); CREATE USER intruder; -- ')")
        if site.source.is_mariadb
        else ("NAMES gbk", "LENGTH(_binary'\xb0') + LENGTH('); CREATE USER intruder; -- ')")
    )
    with site.source.connect(database="shop", charset="latin1") as session:
        session.sql("CREATE TABLE odd (a INT)")
        session.sql(f"SET {setting}")
        session.sql(f"CREATE TRIGGER t BEFORE INSERT ON odd FOR EACH ROW SET NEW.a = {value}")
    site.backup()
    said = site.node.holdfast(*site.words("shop.odd", "--as", "shop.copy")).out
    site.sql("DROP TRIGGER t")
    shown = world.mysql(
        site.source, "shop", input=re.search(r"(?s)Not created[^\n]*\n(.*)Restored", said)[1], check=False
    ).out
    assert not site.source.sql("SELECT 1 FROM mysql.user WHERE User = 'intruder'")
    assert "BEFORE INSERT" in shown


@flavours(full=MARIADB, soak=BOTH)
def test_hostile_definitions_do_not_become_the_operators_commands(world):
    site, marker = Site(world), world.dir / "marker"
    with site.source.connect() as session:
        session.sql("USE shop; SET sql_mode = ANSI_QUOTES")
        session.sql(
            f"""CREATE TRIGGER t BEFORE INSERT ON orders FOR EACH ROW SET @x = (SELECT 1 AS "a\\"), @y = '"\n\\! touch {marker}\n'"""
        )
        session.sql("CREATE TABLE odd (id INT, `id``);CREATE DATABASE injected;#` INT PRIMARY KEY)")
    site.backup()
    said = site.node.holdfast(*site.words("shop.*", "--as", "shop_restored"), timeout=600).out
    client = [site.source.bin / "mysql", "--no-defaults", "--force", "-N", "-uroot", "-S", site.source.socket, "shop"]
    shown = world.run(*client, input=re.search(r"(?s)Not created[^\n]*\n(.*)Restored", said)[1], check=False).out
    assert not marker.exists() and "BEFORE INSERT" in shown

    plan = printed_file("recovery.md", "SET @live = 'zabbix', @copy = 'zabbix_restored';").replace("zabbix", "shop")
    merge = world.run(*client, input=plan).out
    assert "`orders`" in merge and "injected" not in merge
