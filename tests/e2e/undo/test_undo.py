"""`holdfast undo`, case by case, as docs/recovery.md#undo-a-transaction describes it. test_undo_histories.py has the random cases."""

import contextlib
import json
import os
import pty
import random
import re
import signal
import threading
import time
from pathlib import Path

import pytest

from harness import (
    ALL,
    BOTH,
    MARIADB,
    MARIADB_11,
    MYSQL,
    MYSQL_5_7,
    MYSQL_8_0,
    MYSQL_8_4,
    MYSQL_9_7,
    NEWEST,
    PASSWORD,
    SqlError,
    flavours,
    limit,
    need_program,
    now,
    printed,
    wait_until,
)
from undo.site import Site

APPLY = ["--apply", "--yes"]


class Shop(Site):
    """A site with the database `shop`. Its table `orders` has the ids 1 to `orders`."""

    def __init__(self, world, orders=5, **options):
        super().__init__(world, **options)
        self.create(orders)

    def create(self, orders):
        self.source.sql("CREATE DATABASE shop")
        self.sql(
            "CREATE TABLE orders (id INT PRIMARY KEY, status VARCHAR(20), a INT, b INT, code INT, "
            "UNIQUE KEY by_code (code)); INSERT INTO orders VALUES "
            + ",".join(f"({n}, 'new', 1, 2, {n})" for n in range(1, orders + 1))
        )

    def sql(self, text):
        return self.source.sql(f"USE shop; {text}")

    def column(self, text):
        return [row[0] for row in self.sql(text)]

    def commit(self, text):
        return super().commit(f"USE shop; {text}")

    def add_items(self, rule=""):
        """Order 1 has an item."""
        self.sql(
            "CREATE TABLE items (id INT PRIMARY KEY, order_id INT, CONSTRAINT of_order FOREIGN KEY (order_id) "
            f"REFERENCES orders (id) {rule}); INSERT INTO items VALUES (1, 1)"
        )

    def state(self):
        return self.source.content(), self.source.gtids()

    def check_undone(self, mistake, *words, **options):
        """Makes a mistake. The undo leaves all tables as they were before it."""
        before = self.source.content()
        gtid = self.commit(mistake)
        assert self.source.content() != before
        report = self.undo(gtid, *APPLY, *words, **options)
        assert report["ok"] and self.source.content() == before
        return report

    def check_refused(self, reason, *words, ways=([], APPLY), **options):
        """The dry run and --apply refuse alike, and change nothing. Returns the last report."""
        before = self.state()
        for way in ways:
            report = self.undo(*words, *way, **options)
            assert (report["ok"], report["refusal"], report["committed"]) == (False, reason, [])
            assert self.state() == before
        return report

    def check_conflicts(self, gtid, *expected):
        """Each conflict is (table, key, reason, GTID of the cause). Returns them as the command reports them."""
        report = self.check_refused("conflicts", gtid)
        assert summary(report) == sorted(expected) and report["conflict_count"] == len(expected)
        return report["conflicts"]

    def start_undo(self, *words, **options):
        name = f"undo{len(self.world.processes)}.log"
        return self.world.start(*self.command(*words, "--format", "json"), log=name, **options)

    @contextlib.contextmanager
    def at_the_question(self, *words, answer="y"):
        """The body runs while `undo --apply` waits for its answer on a terminal. Yields the process."""
        keyboard, terminal = pty.openpty()
        for end in keyboard, terminal:
            self.world.cleanup.callback(os.close, end)
        process = self.start_undo(*words, "--apply", stdin=terminal)
        wait_until(lambda: "[y/N]" in process.output or not process.running)
        assert process.running, process.output
        yield process
        os.write(keyboard, f"{answer}\n".encode())
        process.wait()


class SharedShop(Shop):
    def __init__(self, world):
        super().__init__(world)
        self.at_first = self.surroundings()

    def surroundings(self):
        """Returns what a test may have changed outside of the database."""
        questions = [
            "SHOW DATABASES",
            "XA RECOVER",
            "SHOW REPLICA STATUS",
            "SHOW GLOBAL VARIABLES WHERE Variable_name NOT LIKE '%gtid%'",
            "SELECT ID FROM information_schema.PROCESSLIST WHERE USER = 'root' AND ID <> CONNECTION_ID()",
            *(f"SELECT * FROM information_schema.{of}_PRIVILEGES" for of in ("USER", "SCHEMA", "TABLE")),
        ]
        return [len(self.world.processes), self.node.sql("SHOW USERS"), *map(self.source.sql, questions)]

    def reset(self):
        if not all(process.running for process in self.world.processes) or self.surroundings() != self.at_first:
            return False
        self.source.sql("DROP DATABASE shop")
        self.create(5)
        return True


def summary(report):
    return sorted((each["table"], each["key"], each["reason"], each["gtid"]) for each in report["conflicts"])


def report_of(process):
    """The JSON of a command in the background. Its log also has the standard error."""
    process.wait()
    return json.JSONDecoder().raw_decode(process.output[re.search(r'\{\s*"', process.output).start() :])[0]


@pytest.fixture
def shop(shared):
    return shared(SharedShop)


# ---- the story


@flavours(default=MYSQL, full=MARIADB, soak=ALL)
def test_a_wrong_update_is_found_and_taken_back_with_one_node_and_no_semi_sync(world):
    shop = Shop(world, orders=5000)
    assert shop.source.semi_sync().get("status", "OFF") == "OFF"
    mistake = shop.commit("UPDATE orders SET status = 'x'")
    shop.commit("UPDATE orders SET a = 7 WHERE id = 1")
    later = shop.commit("UPDATE orders SET status = 'paid' WHERE id IN (2, 3)")

    def find(*words):
        return shop.node.holdfast(
            "log", "find", "--table", "shop.orders", "--since", "2h", "--min-rows", "1000", "--kind", "update", *words
        ).out

    found = wait_until(lambda: mistake in find() and find())
    said = shop.node.holdfast("undo", "-", "--db-user", "ops", input=found, check=False).text
    assert later in said and "status" in said and "shop.orders" in said
    shop.check_conflicts(mistake, *(("shop.orders", f"id={n}", "changed", later) for n in (2, 3)))

    position = shop.source.gtids()
    report = shop.undo("-", "--skip-conflicts", *APPLY, input=find("--format", "json"))
    assert report["committed"] == [shop.gtids_since(position)]
    assert report["tables"] == [
        {"table": "shop.orders", "insert": 0, "update": 4998, "delete": 0, "done": 0, "conflicts": 2}
    ]
    assert shop.sql("SELECT status, a, COUNT(*) FROM orders GROUP BY 1, 2 ORDER BY 1, 2") == [
        ("new", 1, 4997),
        ("new", 7, 1),
        ("paid", 1, 2),
    ]


@flavours(full=[MYSQL, MYSQL_5_7])
def test_a_source_without_gtids_can_be_undone_too(world):
    shop = Shop(world, options=["--gtid-mode=OFF"])
    shop.sql(
        "UPDATE orders SET status = 'x'; UPDATE orders SET a = 7 WHERE id = 1; FLUSH BINARY LOGS; "
        "UPDATE orders SET status = 'paid' WHERE id = 2"
    )
    shop.node.wait_files_equal(shop.source)
    found = shop.node.holdfast("log", "find", "--kind", "update", "--min-rows", "5").out
    report = shop.undo("-", "--skip-conflicts", *APPLY, input=found)
    assert report["ok"] and [(each["key"], each["reason"]) for each in report["conflicts"]] == [("id=2", "changed")]
    assert shop.sql("SELECT status, a FROM orders WHERE id < 4") == [("new", 7), ("paid", 1), ("new", 1)]


@flavours(full=BOTH)
def test_a_range_of_transactions_is_undone_and_an_unknown_one_stops_all(shop):
    before = shop.source.content()
    first, _, last = [
        shop.commit(text)
        for text in (
            "UPDATE orders SET a = a + 1",
            "DELETE FROM orders WHERE id = 2",
            "UPDATE orders SET id = id + 10, a = 0",
        )
    ]
    start, number = re.fullmatch(r"(.*\D)(\d+)", last).groups()
    up_to = first + (".." if shop.is_mariadb else "-")
    state = shop.state()
    for unknown in [f"{up_to}{int(number) + 1}"], [first, f"{start}999"]:
        assert not shop.undo(*unknown, *APPLY)["ok"] and shop.state() == state
    for wrong in [], [first, "--apply", "--sql"], [first, "--apply", "--batch", "0"]:
        assert shop.world.run(*shop.command(*wrong), check=False).status == 2
    assert shop.undo(up_to + number, *APPLY, "--dry-run")["dry_run"] and shop.state() == state
    report = shop.undo(up_to + number, *APPLY)
    assert (report["transactions"], len(report["committed"])) == (3, 1) and shop.source.content() == before


@flavours(full=MARIADB, soak=BOTH)
def test_the_undo_is_logged_at_the_present_time(shop):
    shop.sql(
        "CREATE TABLE t (id INT PRIMARY KEY, a INT, stamp TIMESTAMP NULL ON UPDATE CURRENT_TIMESTAMP); "
        "INSERT INTO t VALUES (1, 1, '2001-01-01')"
    )
    mistake = shop.commit("SET timestamp = 1600000000; UPDATE t SET a = 2")
    shop.sql("FLUSH BINARY LOGS")
    began = int(time.time())
    (undo,) = shop.undo(mistake, *APPLY)["committed"]
    assert began <= shop.column("SELECT UNIX_TIMESTAMP(stamp) FROM t")[0] <= time.time() + 1
    events = shop.world.run(
        shop.source.bin / "mysqlbinlog", "--no-defaults", shop.source.binlogs()[-1], env={"TZ": "UTC"}
    ).out
    times = re.findall(r"^#(\d{6} +\d+:\d\d:\d\d) server id .*(?:GTID|Update_rows|Xid)", events, re.M)
    assert len(times) >= 3 and all(
        time.strptime(each, "%y%m%d %H:%M:%S")[:6] >= time.gmtime(began)[:6] for each in times
    )
    wait_until(lambda: undo in shop.node.holdfast("log", "find", "--since", "5m", "--table", "shop.t").out, 10)


# ---- twelve cases; `mariadb-binlog --flashback` gets the first four right


@flavours(default=MYSQL, soak=NEWEST)
def test_updates_deletes_with_triggers_and_hard_types_are_undone(shop):
    shop.add_items()
    shop.check_undone("UPDATE orders SET status = 'x'")
    shop.check_undone("UPDATE orders, items SET status = 'x', order_id = 2 WHERE orders.id = 1")

    shop.sql("CREATE TABLE audit (id INT AUTO_INCREMENT PRIMARY KEY, what CHAR(6))")
    for verb in "INSERT", "DELETE":
        shop.sql(
            f"CREATE TRIGGER on_{verb} AFTER {verb} ON orders FOR EACH ROW INSERT INTO audit (what) VALUES ('{verb}')"
        )
    shop.check_undone("DELETE FROM orders WHERE id > 1")
    assert shop.undo(shop.commit("DELETE FROM orders WHERE id = 5"), "--table", "shop.orders", *APPLY)["ok"]
    assert shop.column("SELECT what FROM audit") == ["DELETE"] and len(shop.sql("SELECT * FROM orders")) == 5

    shop.sql(
        "CREATE TABLE types (id INT PRIMARY KEY, j JSON, d DECIMAL(30,10), b BLOB, bits BIT(9), f FLOAT, "
        "u BIGINT UNSIGNED, t TIMESTAMP(6) NULL, g GEOMETRY); INSERT INTO types VALUES (1, JSON_OBJECT('d', 1.50), "
        "-0.0000000001, x'00ff', 257, 16777218, 18446744073709551615, '2020-01-01 00:00:00.000001', POINT(1, 2))"
    )
    exact = "SELECT f * 1e0, JSON_TYPE(JSON_EXTRACT(j, '$.d')) FROM types"
    before = shop.sql(exact)
    shop.check_undone("UPDATE types SET j = '[]', d = 0, b = '', bits = 0, f = 16777216, u = 0, t = NULL")
    shop.check_undone("UPDATE types SET g = POINT(3, 4)")
    shop.check_undone("DELETE FROM types")
    assert shop.sql(exact) == before


@flavours(full=MARIADB, soak=BOTH)
def test_a_later_change_of_another_column_stays(shop):
    mistake = shop.commit("UPDATE orders SET status = 'x'")
    shop.commit("UPDATE orders SET a = 7 WHERE id = 1")
    assert shop.undo(mistake, *APPLY)["ok"]
    assert shop.sql("SELECT status, a FROM orders WHERE id < 3") == [("new", 7), ("new", 1)]


@flavours(default=MYSQL, soak=BOTH)
def test_conflict_has_children_and_no_cascade_removes_a_later_child(shop):
    shop.add_items("ON DELETE CASCADE")
    mistake = shop.commit("INSERT INTO orders (id) VALUES (6), (7)")
    later = shop.commit("INSERT INTO items VALUES (2, 6)")
    assert shop.check_conflicts(mistake, ("shop.orders", "id=6", "has_children", later))[0]["constraint"] == "of_order"
    assert shop.undo(mistake, "--skip-conflicts", *APPLY)["ok"]
    assert (
        shop.column("SELECT id FROM orders WHERE id > 5")
        == shop.column("SELECT order_id FROM items WHERE id = 2")
        == [6]
    )


@flavours(default=MYSQL_8_4, soak=[MARIADB, MARIADB_11])
def test_refusal_cascade(shop):
    shop.add_items("ON DELETE CASCADE ON UPDATE SET NULL")
    shop.sql("INSERT INTO items VALUES (2, 2)")
    shop.check_undone("UPDATE orders SET status = 'x'")
    shop.check_refused("cascade", shop.commit("UPDATE orders SET id = 20 WHERE id = 2"))
    harmless, mistake = (
        shop.commit("UPDATE orders SET a = 0 WHERE id = 3"),
        shop.commit("DELETE FROM orders WHERE id = 1"),
    )
    shop.check_refused("cascade", mistake)
    shop.sql("ALTER TABLE items DROP FOREIGN KEY of_order")
    shop.check_refused("cascade", mistake)
    assert shop.undo(harmless, *APPLY)["ok"]


@flavours(full=MYSQL_9_7)
def test_a_cascade_is_undone_where_the_binlog_shows_it(shop):
    shop.add_items("ON DELETE CASCADE ON UPDATE CASCADE")
    shop.sql(
        "CREATE TABLE notes (id INT PRIMARY KEY, item INT, FOREIGN KEY (item) REFERENCES items (id) "
        "ON DELETE SET NULL); INSERT INTO notes VALUES (1, 1)"
    )
    shop.check_undone("DELETE FROM orders")
    shop.check_undone("UPDATE orders SET id = id + 1 ORDER BY id DESC")
    shop.check_undone("DELETE FROM orders", "--batch", "1")
    shop.check_undone("REPLACE INTO orders (id) VALUES (1)")  # logged as a DELETE and an INSERT


@flavours(full=MYSQL_9_7)
def test_a_cascade_is_refused_if_the_newest_mysql_is_told_not_to_log_it(world):
    shop = Shop(world, options=["--innodb-native-foreign-keys=ON"])
    shop.add_items("ON DELETE CASCADE")
    shop.check_refused("cascade", shop.commit("DELETE FROM orders"))


@flavours(full=MARIADB, soak=BOTH)
def test_refusal_row_image(shop):
    shop.sql(
        "CREATE TABLE texts (id INT PRIMARY KEY, a INT, t TEXT); INSERT INTO texts VALUES (1, 1, 'a'), (2, 2, 'b')"
    )
    shop.check_undone("SET binlog_row_image = NOBLOB; UPDATE texts SET a = 0")
    for image, mistake in [
        ("MINIMAL", "DELETE FROM orders WHERE id = 1"),
        ("MINIMAL", "UPDATE orders SET status = 'x'"),
        ("NOBLOB", "UPDATE texts SET t = 'x' WHERE id = 1"),
        ("NOBLOB", "DELETE FROM texts WHERE id = 2"),
    ]:
        shop.check_refused("row_image", shop.commit(f"SET binlog_row_image = {image}; {mistake}"))


@flavours(full=MARIADB, soak=MYSQL_8_0)
@pytest.mark.parametrize("mistake_is_older", [False, True])
def test_refusal_schema_change(world, mistake_is_older):
    need_program("pt-online-schema-change")
    shop = Shop(world, orders=1000)
    shop.sql("ANALYZE TABLE orders")
    before, wrong = shop.source.content(), "UPDATE orders SET status = 'x' WHERE id % 2"
    mistake = mistake_is_older and shop.commit(wrong)
    tool = world.start(
        "pt-online-schema-change",
        "--alter=ADD note INT",
        "--execute",
        "--chunk-size=100",
        "--sleep=300",
        "--recursion-method=none",
        "--no-version-check",
        f"S={shop.source.socket},u=root,D=shop,t=orders",
        log="tool.log",
    )
    wait_until(lambda: shop.sql("SELECT 1 FROM _orders_new"))
    mistake = mistake or shop.commit(wrong)
    shop.check_refused("schema_change", mistake)
    recreate_ops(shop, printed_grants(shop).replace(", TRIGGER", ""))
    assert not shop.undo(mistake, *APPLY)["ok"]
    recreate_ops(shop, printed_grants(shop))

    tool.kill()  # and the rest of the advice
    shop.sql("".join(f"DROP TRIGGER {name};" for name in shop.column("SHOW TRIGGERS")) + "DROP TABLE _orders_new")
    assert shop.undo(mistake, *APPLY, "--table", "shop.orders")["ok"] and shop.source.content() == before


@flavours(full=MYSQL_5_7, soak=MARIADB)
def test_a_trigger_that_is_newer_than_the_mistake_is_named(shop):
    shop.sql("CREATE TRIGGER first_one BEFORE DELETE ON orders FOR EACH ROW DO 1")
    mistake = shop.commit("UPDATE orders SET a = 5")
    shop.sql("DO SLEEP(1); CREATE TRIGGER second_one BEFORE UPDATE ON orders FOR EACH ROW DO 1")
    assert re.findall(r"\w+_one", shop.world.run(*shop.command(mistake)).err) == ["second_one"]


@flavours(full=MARIADB, soak=BOTH)
def test_refusal_ddl(shop):
    shop.sql("CREATE DATABASE other; CREATE TABLE other.orders (id INT PRIMARY KEY)")
    before, mistake = shop.sql("SELECT * FROM orders"), shop.commit("UPDATE orders SET a = 5")
    shop.sql(
        "ANALYZE TABLE orders; OPTIMIZE TABLE orders; CREATE INDEX by_a ON orders (a); "
        "CREATE TRIGGER later BEFORE UPDATE ON orders FOR EACH ROW SET NEW.a = 1001; "
        "USE other; ALTER TABLE orders ADD COLUMN a INT"
    )
    assert shop.undo(mistake, *APPLY)["ok"] and shop.sql("SELECT * FROM orders") == before
    shop.sql("DROP TRIGGER later")

    for n, ddl in enumerate(
        [
            "ALTER TABLE orders ADD COLUMN middle INT AFTER id",
            "ALTER TABLE orders MODIFY a INT AFTER b",
            "USE other; /*!50000 ALTER TABLE `shop` . `orders` MODIFY b INT AFTER a */",
            'SET sql_mode = ANSI; ALTER TABLE "orders" ADD INDEX (b), MODIFY a INT AFTER b',
            "CREATE UNIQUE INDEX one ON orders (a, id)",
            "CREATE TABLE copy LIKE orders; INSERT INTO copy SELECT * FROM orders; RENAME TABLE orders TO old, copy TO orders",
        ]
    ):
        mistake = shop.commit(f"UPDATE orders SET a = {n + 10}")
        shop.sql(ddl)
        shop.check_refused("ddl", mistake)
    shop.check_refused("ddl", shop.commit("TRUNCATE orders"))
    shop.check_refused("ddl", shop.commit("DROP TABLE old"))


# ---- the other refusals


@flavours(full=MARIADB, soak=BOTH)
def test_refusal_schema(shop):
    mistake = shop.commit("UPDATE orders SET a = 5")
    for ddl in (
        "ALTER TABLE orders MODIFY a BIGINT",
        "ALTER TABLE orders MODIFY a INT, ADD z INT FIRST",
        "DROP TABLE orders",
    ):
        shop.sql(f"SET sql_log_bin = 0; {ddl}")
        shop.check_refused("schema", mistake)


@flavours(full=MYSQL, soak=BOTH)
def test_refusal_statement_format(shop):
    shop.check_refused("statement_format", shop.commit("SET binlog_format = STATEMENT; UPDATE orders SET a = 5"))
    # Only the first statement is logged as rows.
    shop.check_refused(
        "statement_format",
        shop.commit(
            "SET binlog_format = MIXED; BEGIN; UPDATE orders SET status = LEFT(UUID(), 8); UPDATE orders SET b = 5; COMMIT"
        ),
    )


@flavours(full=MYSQL)
def test_refusal_partial_json(shop):
    shop.sql(
        "CREATE TABLE t (id INT PRIMARY KEY, j JSON); INSERT INTO t VALUES (1, JSON_OBJECT('a', 1, 'b', REPEAT('x', 999)))"
    )
    partial = "SET binlog_row_value_options = PARTIAL_JSON; UPDATE t SET j = JSON_SET(j, '$.a', 2)"
    shop.check_refused("partial_json", shop.commit(partial))


@flavours(full=MARIADB, soak=BOTH)
def test_refusal_no_key(shop):
    for name, definition in ("heap", "a INT"), ("nullable", "a INT UNIQUE"):
        shop.sql(f"CREATE TABLE {name} ({definition})")
        shop.check_refused("no_key", shop.commit(f"INSERT INTO {name} VALUES (1)"))
    shop.sql("CREATE TABLE fine (a INT NOT NULL UNIQUE)")
    shop.check_undone("INSERT INTO fine VALUES (1)")
    mistake = shop.commit("BEGIN; DELETE FROM heap; DELETE FROM orders; COMMIT")
    shop.check_refused("no_key", mistake)
    assert shop.undo(mistake, "--table", "shop.orders", *APPLY)["ok"] and len(shop.sql("SELECT * FROM orders")) == 5


@flavours(full=BOTH)
def test_refusal_engine(shop):
    for n, kind in enumerate(["ENGINE=MyISAM", *["WITH SYSTEM VERSIONING"] * shop.is_mariadb]):
        shop.sql(f"CREATE TABLE t{n} (id INT PRIMARY KEY, a INT) {kind}; INSERT INTO t{n} VALUES (1, 1)")
        shop.check_refused("engine", shop.commit(f"UPDATE t{n} SET a = 2"))
    if shop.is_mariadb:
        shop.sql("CREATE SEQUENCE numbers")
        shop.check_refused("engine", shop.commit("SELECT NEXTVAL(numbers)"))


@flavours(full=MARIADB, soak=BOTH)
def test_refusal_xa(shop):
    shop.check_undone("XA START 'x'; UPDATE orders SET a = 5; XA END 'x'; XA COMMIT 'x' ONE PHASE")
    prepare = shop.commit("XA START 'x'; UPDATE orders SET a = 5; XA END 'x'; XA PREPARE 'x'")
    commit = wait_until(lambda: shop.commit("XA COMMIT 'x'"))  # once the first session has ended
    for gtids in [prepare], [commit], [prepare, commit]:
        shop.check_refused("xa", *gtids)


@flavours(full=MARIADB)  # in row format, MySQL takes such rows out of its binlog
def test_refusal_rollback(shop):
    # MyISAM cannot be rolled back, so the server logs all rows and the ROLLBACK after them.
    shop.sql("CREATE TABLE scratch (a INT) ENGINE=MyISAM")
    mistake = shop.commit(
        "BEGIN; INSERT INTO scratch VALUES (1); UPDATE orders SET a = 5; SAVEPOINT s; "
        "UPDATE orders SET b = 5; ROLLBACK TO s; COMMIT"
    )
    assert "ROLLBACK TO" in str(shop.sql(f"SHOW BINLOG EVENTS IN '{shop.source.binlogs()[-1].name}'"))
    shop.check_refused("rollback", mistake)


@flavours(full=MYSQL, soak=BOTH)
def test_refusal_incident(shop):
    shop.sql(
        "CREATE TABLE big (b LONGBLOB) ENGINE=MyISAM; SET GLOBAL binlog_stmt_cache_size = 4096, "
        "GLOBAL max_binlog_stmt_cache_size = 4096"
    )
    mistake = shop.commit("UPDATE orders SET a = 5")
    with pytest.raises(SqlError):
        shop.sql("INSERT INTO big SELECT REPEAT('x', 100000) FROM orders")
    assert "Incident" in str([shop.sql(f"SHOW BINLOG EVENTS IN '{file.name}'") for file in shop.source.binlogs()])
    shop.check_refused("incident", mistake)


@flavours(full=MARIADB)
def test_a_constraint_does_not_become_the_operators_sql(shop):
    stolen = shop.source.dir / "stolen"
    shop.sql(
        rf"""ALTER TABLE orders ADD CHECK (CONCAT(status, _utf8mb4'\\'') IS NOT NULL)) """
        f"""UNION SELECT 1 INTO OUTFILE "{stolen}" #') <> 'z')"""
    )
    mistake = shop.commit("UPDATE orders SET status = 'x'")
    shop.check_refused("constraint", mistake, ways=[APPLY])
    shop.run_script(shop.world.run(*shop.command(mistake, "--sql")).out)
    assert shop.column("SELECT DISTINCT status FROM orders") == ["new"] and not stolen.exists()
    shop.sql(
        r"CREATE TABLE t (id INT PRIMARY KEY, `a'` TEXT, CHECK (`a'` NOT IN ('it''s', 'b\\', '_c'))); INSERT INTO t VALUES (1, '')"
    )
    shop.check_undone("UPDATE t SET `a'` = 'x'")


@flavours(full=MARIADB, soak=BOTH)
def test_refusal_constraint(shop):
    shop.sql("ALTER TABLE orders ADD CHECK (a < b)")
    shop.check_undone("UPDATE orders SET a = -5")
    mistake = shop.commit("UPDATE orders SET a = -5")
    shop.commit("UPDATE orders SET b = 0 WHERE id = 3")
    shop.check_refused("constraint", mistake, ways=[APPLY])

    shop.sql(
        "CREATE TABLE derived (id INT PRIMARY KEY, a INT, g INT AS (a + 1) STORED, "
        "FOREIGN KEY (g) REFERENCES orders (id)); INSERT INTO derived (id, a) VALUES (1, 1)"
    )
    shop.check_refused("constraint", shop.commit("UPDATE derived SET a = 2"))


@flavours(full=BOTH)
def test_refusal_setting(shop):
    mistake = shop.commit("UPDATE orders SET a = 5")
    shop.sql("CREATE TRIGGER later BEFORE UPDATE ON orders FOR EACH ROW SET NEW.a = 1001")
    for name, value in [("slave_exec_mode", "IDEMPOTENT"), ("slave_run_triggers_for_rbr", "YES")] * shop.is_mariadb:
        shop.sql(f"SET GLOBAL {name} = {value}")
        shop.check_refused("setting", mistake)
        shop.sql(f"SET GLOBAL {name} = DEFAULT")
    shop.sql("SET GLOBAL read_only = ON")  # to stop the damage
    assert shop.undo(mistake, *APPLY)["ok"] and shop.column("SELECT DISTINCT a FROM orders") == [1]


@flavours(full=BOTH)
def test_a_replica_that_the_node_follows_is_not_written_to(world):
    shop = Shop(world)
    upstream = world.server("upstream")
    upstream.add_user("repl")
    upstream.sql("CREATE DATABASE up; CREATE TABLE up.t (id INT PRIMARY KEY)")
    position = upstream.gtids()
    upstream.sql("INSERT INTO up.t VALUES (1)")
    mistake = (
        upstream.gtids() if shop.is_mariadb else upstream.value(f"SELECT GTID_SUBTRACT(@@gtid_executed, '{position}')")
    )
    shop.source.replicate_from(upstream, tls=False)
    shop.source.catch_up(upstream)
    shop.check_refused("setting", mistake)


@pytest.mark.parametrize(
    "option", ["ignore-table=shop.orders", "wild-do-table=other.%", "ignore-db=shop", "rewrite-db=shop->other"]
)
@flavours(full=MARIADB, soak=BOTH)
def test_a_replication_filter_on_the_source_never_swallows_the_undo(world, option):
    shop = Shop(world, options=[f"--replicate-{option}"])
    shop.sql(
        "CREATE DATABASE other; CREATE TABLE other.orders LIKE orders; INSERT INTO other.orders SELECT * FROM orders; "
        "UPDATE other.orders SET a = 5"
    )
    before = shop.source.content()
    mistake = shop.commit("UPDATE orders SET a = 5")
    after = shop.source.content()
    report = shop.undo(mistake, *APPLY)
    assert (report["refusal"], shop.source.content()) == ((None, before) if report["ok"] else ("setting", after))


@flavours(full=BOTH)
def test_refusal_sql(shop):
    shop.add_items("ON DELETE CASCADE")
    shop.sql(
        "CREATE TABLE fired (id INT PRIMARY KEY, a INT); CREATE TRIGGER fire BEFORE INSERT ON fired FOR EACH ROW "
        "SET NEW.a = 1001; INSERT INTO fired VALUES (1, 1); "
        "CREATE TABLE timed (id INT PRIMARY KEY, t TIMESTAMP NULL, g INT AS (id + 1)); INSERT INTO timed (id) VALUES (1); "
        "CREATE TABLE docs (id INT PRIMARY KEY, j JSON); INSERT INTO docs VALUES (1, JSON_OBJECT('d', 1.50))"
    )
    for text in [
        "DELETE FROM fired",
        "INSERT INTO orders (id) VALUES (6)",
        "DELETE FROM timed",
        *["DELETE FROM docs"] * (not shop.is_mariadb),
    ]:
        mistake = shop.commit(text)
        result = shop.world.run(*shop.command(mistake, "--sql"), check=False)
        assert result.status == 1 and "COMMIT" not in result.out
        assert shop.undo(mistake, *APPLY)["ok"]


@flavours(default=MYSQL, soak=BOTH)
def test_the_script_of_sql_fails_before_its_commit_if_a_row_has_changed_meanwhile(shop):
    before = shop.source.content()
    mistake = shop.commit(
        "BEGIN; UPDATE orders SET status = 'x' WHERE id < 4; DELETE FROM orders WHERE id = 4; "
        "INSERT INTO orders (id, status) VALUES (6, 'x'); COMMIT"
    )
    script = shop.world.run(*shop.command(mistake, "--sql")).out
    for change, back in [
        ("UPDATE orders SET status = 'X' WHERE id = 1", "UPDATE orders SET status = 'x' WHERE id = 1"),
        ("UPDATE orders SET status = 'x ' WHERE id = 3", "UPDATE orders SET status = 'x' WHERE id = 3"),
        ("UPDATE orders SET a = 0 WHERE id = 6", "UPDATE orders SET a = NULL WHERE id = 6"),
        ("INSERT INTO orders (id) VALUES (4)", "DELETE FROM orders WHERE id = 4"),
    ]:
        shop.commit(change)
        state = shop.state()
        assert shop.run_script(script, check=False).status != 0 and shop.state() == state
        shop.commit(back)
    shop.run_script(script)
    assert shop.source.content() == before


# ---- the other conflicts


@flavours(full=MARIADB, soak=BOTH)
def test_conflict_changed(shop):
    mistake = shop.commit("BEGIN; UPDATE orders SET status = 'x'; INSERT INTO orders (id) VALUES (6); COMMIT")
    case = shop.commit("UPDATE orders SET status = 'X' WHERE id = 1")
    space = shop.commit("UPDATE orders SET status = 'x ' WHERE id = 2")
    inserted = shop.commit("UPDATE orders SET a = 1 WHERE id = 6")
    shop.commit("UPDATE orders SET b = 9 WHERE id < 3")  # this one causes nothing
    shop.sql("SET sql_log_bin = 0; UPDATE orders SET status = NULL WHERE id = 3")
    shop.commit("UPDATE orders SET status = 'new' WHERE id = 4")
    conflicts = shop.check_conflicts(
        mistake,
        *(
            ("shop.orders", f"id={n}", "changed", cause)
            for n, cause in [(1, case), (2, space), (3, None), (6, inserted)]
        ),
    )
    assert sorted(each["column"] for each in conflicts) == ["a", "status", "status", "status"]
    assert shop.undo(mistake, "--skip-conflicts", *APPLY)["tables"][0]["done"] == 1
    assert shop.column("SELECT status FROM orders ORDER BY id") == ["X", "x ", None, "new", "new", None]


@flavours(full=MARIADB, soak=BOTH)
def test_an_ignored_column_is_neither_compared_nor_restored(shop):
    mistake = shop.commit("UPDATE orders SET status = 'x', a = a + 1, b = b + 1")
    shop.commit("UPDATE orders SET a = a + 1, b = b + 1 WHERE id = 1")
    shop.check_refused("conflicts", mistake, "--ignore-column", "a")
    assert shop.undo(mistake, "--ignore-column", "a,shop.orders.b", *APPLY)["ok"]
    assert shop.sql("SELECT status, a, b FROM orders WHERE id < 3") == [("new", 3, 4), ("new", 2, 3)]


@flavours(default=MYSQL, soak=BOTH)
def test_conflict_deleted(shop):
    mistake = shop.commit("UPDATE orders SET status = 'x'")
    shop.check_conflicts(mistake, ("shop.orders", "id=2", "deleted", shop.commit("DELETE FROM orders WHERE id = 2")))


@flavours(full=MARIADB, soak=BOTH)
def test_conflict_moved(shop):
    """Another row with the mistake's value has the key by now. Only the binlog can tell."""
    mistake = shop.commit("UPDATE orders SET status = 'x' WHERE id = 2")
    later = shop.commit("UPDATE orders SET id = 20 WHERE id = 2")
    shop.commit("INSERT INTO orders (id, status) VALUES (2, 'x')")
    shop.check_conflicts(mistake, ("shop.orders", "id=2", "moved", later))


@flavours(full=MARIADB, soak=BOTH)
def test_conflict_duplicate(shop):
    mistake = shop.commit("BEGIN; DELETE FROM orders WHERE id = 1; UPDATE orders SET code = 20 WHERE id = 2; COMMIT")
    key, code = (
        shop.commit("INSERT INTO orders (id) VALUES (1)"),
        shop.commit("UPDATE orders SET code = 2 WHERE id = 5"),
    )
    conflicts = shop.check_conflicts(
        mistake, ("shop.orders", "id=1", "duplicate", key), ("shop.orders", "id=2", "duplicate", code)
    )
    assert "by_code" in [each["constraint"] for each in conflicts]


@flavours(full=MYSQL, soak=BOTH)
def test_a_duplicate_in_a_unique_key_on_a_generated_column_is_not_written(shop):
    shop.sql(
        "CREATE TABLE t (id INT PRIMARY KEY, a INT, g INT AS (a * 2) STORED, UNIQUE KEY (g)); "
        "INSERT INTO t (id, a) VALUES (1, 1), (2, 2)"
    )
    shop.check_undone("UPDATE t SET a = a + 1 ORDER BY a DESC")
    mistake = shop.commit("UPDATE t SET a = a + 10")
    shop.commit("INSERT INTO t (id, a) VALUES (3, 1)")
    state = shop.state()
    assert shop.undo(mistake, *APPLY)["refusal"] in ("conflicts", "constraint") and shop.state() == state


@flavours(full=MARIADB, soak=BOTH)
def test_conflict_no_parent(shop):
    shop.add_items()
    mistake = shop.commit("DELETE FROM items")
    later = shop.commit("DELETE FROM orders WHERE id = 1")
    assert shop.check_conflicts(mistake, ("shop.items", "id=1", "no_parent", later))[0]["constraint"] == "of_order"
    assert shop.undo(mistake, later, *APPLY)["ok"] and shop.sql("SELECT * FROM items") == [(1, 1)]


# ---- a key is not a row


@flavours(full=MARIADB, soak=BOTH)
def test_a_child_is_not_given_to_the_parent_that_has_taken_the_key_of_its_own(shop):
    shop.add_items()
    mistake = shop.commit(
        "BEGIN; DELETE FROM items; UPDATE orders SET id = 9 WHERE id = 1; "
        "UPDATE orders SET id = 1 WHERE id = 2; UPDATE orders SET id = 2 WHERE id = 9; "
        "UPDATE orders SET a = 7 WHERE id < 3; COMMIT"
    )
    shop.commit("UPDATE orders SET a = 8 WHERE id < 3")
    assert shop.undo(mistake, "--skip-conflicts", *APPLY)["conflict_count"] == 3
    assert shop.sql("SELECT * FROM items") == []


@flavours(full=MARIADB, soak=BOTH)
def test_a_new_row_with_the_same_key_does_not_get_the_old_values(shop):
    mistake = shop.commit("UPDATE orders SET status = 'x'")
    deletion = shop.commit("DELETE FROM orders WHERE id = 1")
    other = shop.commit("INSERT INTO orders VALUES (1, 'x', 8, 9, 1)")
    shop.check_conflicts(mistake, ("shop.orders", "id=1", "deleted", deletion))
    assert shop.undo(other, *APPLY)["ok"] and shop.undo(deletion, *APPLY)["ok"]  # now it is the same row again
    assert shop.undo(mistake, *APPLY)["ok"] and shop.column("SELECT DISTINCT status FROM orders") == ["new"]


@flavours(full=MYSQL, soak=BOTH)
def test_keys_that_a_later_statement_has_moved_are_refused(shop):
    mistake = shop.commit("UPDATE orders SET status = 'x'")
    shop.commit("SET binlog_format = STATEMENT; UPDATE orders SET a = id + 1 WHERE id = 1")
    assert shop.undo(mistake)["ok"]
    shop.commit("SET binlog_format = STATEMENT; UPDATE orders SET id = id + 1 ORDER BY id DESC")
    shop.check_refused("statement_format", mistake)


@flavours(full=MARIADB, soak=MYSQL_8_4)
def test_keys_that_a_later_cascade_has_swapped_are_refused(shop):
    for child, parent in ("notes", "orders"), ("marks", "notes"):
        shop.sql(
            f"CREATE TABLE {child} (id INT PRIMARY KEY, n INT, FOREIGN KEY (id) REFERENCES {parent} (id) "
            f"ON UPDATE CASCADE); INSERT INTO {child} VALUES (1, 1), (2, 2)"
        )
    mistake = shop.commit("UPDATE marks SET n = 0")
    shop.commit("UPDATE orders SET id = 9 WHERE id = 1")
    shop.check_conflicts(mistake, ("shop.marks", "id=1", "deleted", None))
    shop.sql("UPDATE orders SET id = 1 WHERE id = 2; UPDATE orders SET id = 2 WHERE id = 9")
    shop.check_refused("cascade", mistake)


@flavours(full=MARIADB, soak=MYSQL_8_4)
def test_a_child_table_that_was_rebuilt_does_not_hide_its_cascade(shop):
    shop.add_items("ON DELETE CASCADE")
    mistake = shop.commit("DELETE FROM orders WHERE id = 1")
    shop.sql("CREATE TABLE copy LIKE items; RENAME TABLE items TO old, copy TO items; DROP TABLE old")
    shop.check_refused("cascade", mistake)
    assert shop.undo(mistake, "--without-cascades", *APPLY)["ok"] and shop.column("SELECT COUNT(*) FROM orders") == [5]


@flavours(full=MYSQL, soak=BOTH)
def test_ddl_that_changes_nothing_does_not_stop_an_undo(shop):
    mistake = shop.commit("DELETE FROM orders")
    shop.sql(
        "CREATE TABLE IF NOT EXISTS orders (id INT); ALTER TABLE orders DISABLE KEYS; "
        "CREATE TABLE backup LIKE orders; DROP TABLE backup"
    )
    assert shop.undo(mistake, *APPLY)["ok"]


@flavours(full=MARIADB, soak=MYSQL_8_4)
def test_an_inserted_row_that_a_cascade_has_moved_does_not_count_as_deleted(shop):
    shop.sql("CREATE TABLE flags (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES orders (id) ON UPDATE CASCADE)")
    mistake = shop.commit("INSERT INTO flags VALUES (1), (2), (3)")
    shop.commit("UPDATE orders SET id = 20 WHERE id = 2")
    shop.commit("DELETE FROM flags WHERE id = 3")
    assert [conflict["reason"] for conflict in shop.check_refused("conflicts", mistake)["conflicts"]] == ["moved"]


# ---- row events that a server applies wrongly, without an error


@flavours(full=MARIADB, soak=[MYSQL, MARIADB_11])
def test_a_generated_value_is_never_cut(shop):
    for name, generated in ("t", "TINYINT AS (a * b)"), ("u", "VARCHAR(6) AS (CONCAT(a, ' \\'', b))"):
        shop.sql(
            f"CREATE TABLE {name} (id INT PRIMARY KEY, a INT, b INT, g {generated} STORED); "
            f"INSERT INTO {name} (id, a, b) VALUES (1, 100, 1)"
        )
        shop.check_undone(f"UPDATE {name} SET a = 2")
        mistake, later = shop.commit(f"UPDATE {name} SET a = 1"), shop.commit(f"UPDATE {name} SET b = 100")
        state = shop.state()
        assert shop.undo(mistake, *APPLY)["refusal"] in ("conflicts", "constraint") and shop.state() == state
        assert shop.undo(mistake, later, *APPLY)["ok"]


@flavours(default=MARIADB, full=MARIADB_11)
def test_generated_values_come_back_if_the_mistake_begins_with_an_insert(shop):
    """MariaDB 11.8 logs generated columns for an INSERT, but not for an UPDATE or a DELETE."""
    shop.sql("CREATE TABLE t (id INT PRIMARY KEY, a INT, g INT AS (a * 2) STORED); INSERT INTO t (id, a) VALUES (1, 1)")
    for change in "UPDATE t SET a = 5", "DELETE FROM t WHERE id = 1":
        shop.check_undone(f"BEGIN; INSERT INTO t (id, a) VALUES (2, 2); {change}; COMMIT")


@flavours(full=MARIADB_11)
def test_the_input_of_a_generated_column_is_ignored_also_after_an_insert(shop):
    shop.sql(
        "CREATE TABLE t (id INT PRIMARY KEY, a INT, v INT, g INT AS (v * 2) STORED); INSERT INTO t (id, a, v) VALUES (1, 1, 1)"
    )
    mistake = shop.commit("BEGIN; INSERT INTO t (id) VALUES (2); UPDATE t SET a = 5, v = 2 WHERE id = 1; COMMIT")
    assert shop.undo(mistake, *APPLY, "--ignore-column", "v")["ok"]
    assert shop.sql("SELECT * FROM t") == [(1, 1, 2, 4)]


@flavours(full=[MYSQL, MYSQL_5_7])  # MariaDB does not log the stored value; see "Limits" on the page
def test_a_generated_value_of_another_time_zone_is_right_or_refused(shop):
    shop.sql(
        "SET GLOBAL time_zone = '+00:00'; CREATE TABLE t (id INT PRIMARY KEY, at TIMESTAMP NULL, "
        "day DATE AS (DATE(at)) STORED); SET time_zone = '+00:00'; INSERT INTO t (id, at) VALUES (1, NOW())"
    )
    shop.check_undone("DELETE FROM t")
    shop.sql("SET time_zone = '+09:00'; UPDATE t SET at = '2020-01-02 03:00:00'")
    before = shop.source.content()
    report = shop.undo(shop.commit("DELETE FROM t"), *APPLY)
    assert shop.source.content() == before if report["ok"] else report["refusal"] == "constraint"


@flavours(full=[MARIADB, MARIADB_11])
def test_the_index_of_a_virtual_column_needs_full_images(shop):
    shop.sql(
        "CREATE TABLE t (id INT PRIMARY KEY, s TEXT, v CHAR(1) AS (LEFT(s, 1)) VIRTUAL, KEY (v)); "
        "INSERT INTO t (id, s) VALUES (1, 'x')"
    )
    recreate_ops(shop, printed_grants(shop))
    mistake = shop.commit("UPDATE t SET id = id + 10")
    shop.sql("SET GLOBAL binlog_row_image = MINIMAL")
    shop.check_refused("setting", mistake)


@flavours(full=MYSQL, soak=BOTH)
def test_skipped_errors_do_not_drop_rows(world):
    shop = Shop(world, options=["--slave-skip-errors=1062"])
    shop.sql(
        "CREATE TABLE t (id INT PRIMARY KEY, a INT, g INT AS (a * 2) STORED, UNIQUE KEY (g)); "
        "INSERT INTO t (id, a) VALUES " + ",".join(f"({n}, {n})" for n in range(1, 1501))
    )
    shop.check_undone("DELETE FROM t")
    mistake = shop.commit("DELETE FROM t")
    shop.commit("INSERT INTO t (id, a) VALUES (9999, 3)")
    shop.check_refused("setting", mistake, ways=[APPLY])


@flavours(full=BOTH)
def test_a_source_that_has_become_a_replica_is_not_written_to(world):
    shop = Shop(world, replica=True)
    mistake = shop.commit("UPDATE orders SET a = 5")
    shop.replica.catch_up(shop.source)
    shop.replica.sql("STOP REPLICA; RESET REPLICA ALL")
    shop.sql("SET GLOBAL read_only = ON" + "; SET GLOBAL gtid_slave_pos = @@gtid_binlog_pos" * shop.is_mariadb)
    assert shop.undo(mistake)["ok"]  # read_only alone is how a DBA stops the damage
    shop.source.replicate_from(shop.replica, user="follower", tls=False)
    wait_until(shop.source.replicates)
    shop.check_refused("setting", mistake)


# ---- other clients at the same time


@flavours(full=MARIADB, soak=BOTH)
def test_a_write_that_commits_while_the_undo_waits_for_its_lock_is_a_conflict(shop):
    shop.add_items("ON DELETE CASCADE")
    for mistake, write, reason in [
        ("UPDATE orders SET status = 'x'", "UPDATE orders SET status = 'paid' WHERE id = 3", "changed"),
        ("INSERT INTO orders (id) VALUES (6)", "INSERT INTO items VALUES (2, 6)", "has_children"),
        ("DELETE FROM items WHERE id = 1", "DELETE FROM orders WHERE id = 1", "no_parent"),
        ("UPDATE orders SET code = 20 WHERE id = 2", "UPDATE orders SET code = 2 WHERE id = 5", "duplicate"),
    ]:
        gtid = shop.commit(mistake)
        with shop.source.connect(database="shop") as writer:
            writer.sql(f"BEGIN; {write}")
            assert shop.undo(gtid, timeout=20)["ok"]  # a dry run locks nothing
            process = shop.start_undo(gtid, *APPLY)
            wait_until(
                lambda: (
                    not process.running
                    or shop.source.value(
                        "SHOW GLOBAL STATUS WHERE Variable_name = 'Innodb_row_lock_current_waits' AND Value > 0"
                    )
                )
            )
            writer.sql("COMMIT")
        report = report_of(process)
        assert ([each["reason"] for each in report["conflicts"]], report["committed"]) == ([reason], [])


@pytest.mark.parametrize("batch", [[], ["--batch", "200"]], ids=["at_once", "in_batches"])
@flavours(full=MARIADB, soak=BOTH)
def test_no_write_is_lost_and_no_child_orphaned_while_clients_write_during_the_undo(world, batch):
    shop = Shop(world, orders=4000)
    shop.add_items("ON DELETE CASCADE")
    mistake = shop.commit(
        "BEGIN; UPDATE orders SET status = 'x'; INSERT INTO orders (id) SELECT id + 4000 FROM orders; COMMIT"
    )
    done, counted, paid, parents = threading.Event(), [], [], []

    def client(statement, noted):
        with shop.source.connect(database="shop") as session:
            for n in random.Random(statement).sample(range(2, 4001), 3999):
                if done.wait(0.003):
                    return
                try:
                    session.sql(statement.format(n))
                    noted.append(n)
                except SqlError as error:
                    assert error.args[0] in (1452, 1213)  # the parent is gone; a deadlock

    clients = [
        world.background(client, *each)
        for each in [
            ("UPDATE orders SET a = a + 1 WHERE id = {}", counted),
            ("UPDATE orders SET status = 'paid' WHERE id = {}", paid),
            ("INSERT INTO items VALUES ({0}, {0} + 4000)", parents),
        ]
    ]
    wait_until(lambda: counted and paid and parents)
    early = len(paid)
    report = shop.undo(mistake, "--skip-conflicts", *APPLY, *batch, quiet=True)
    done.set()
    for each in clients:
        each.result()
    assert report["ok"] and len(paid) > early, report.get("error")
    assert shop.column("SELECT id FROM orders WHERE a = 2 ORDER BY id") == sorted(counted)
    assert shop.column("SELECT id FROM orders WHERE status <> 'new' ORDER BY id") == sorted(paid)
    assert shop.column("SELECT COUNT(*) FROM orders WHERE status = 'paid'") == [len(paid)]
    assert shop.column("SELECT id FROM items WHERE id > 1 ORDER BY id") == sorted(parents)
    assert shop.column("SELECT id - 4000 FROM orders WHERE id > 4000 ORDER BY id") == sorted(parents)


@flavours(full=MYSQL, soak=BOTH)
def test_what_happens_between_the_question_and_the_answer_is_seen(shop):
    mistake = shop.commit("UPDATE orders SET a = 5")
    state = shop.state()
    shop.node.refused("not_confirmed", "undo", mistake, "--apply", "--db-user", "ops")  # nobody can be asked
    with shop.at_the_question(mistake, answer="n") as process:
        pass
    assert process.wait() > 0 and shop.state() == state

    with shop.at_the_question(mistake) as process:
        shop.commit("SET innodb_lock_wait_timeout = 1; UPDATE orders SET b = 7")
    assert report_of(process)["ok"] and shop.sql("SELECT DISTINCT a, b FROM orders") == [(1, 7)]

    for n, (meanwhile, refusals) in enumerate(
        [
            ("UPDATE orders SET a = 0 WHERE id = 3", "conflicts"),
            (
                "BEGIN; UPDATE orders SET id = 30 WHERE id = 3; INSERT INTO orders (id, a) VALUES (3, 11); COMMIT",
                "conflicts",
            ),
            ("ALTER TABLE orders CHANGE a b INT, CHANGE b a INT", "ddl schema"),
            (
                "CREATE TABLE copy LIKE orders; INSERT INTO copy SELECT * FROM orders; RENAME TABLE orders TO old, copy TO orders",
                "ddl",
            ),
        ]
    ):
        with shop.at_the_question(shop.commit(f"UPDATE orders SET a = {n + 10}")) as process:
            shop.sql(f"SET lock_wait_timeout = 5; {meanwhile}")
            state = shop.state()
        assert report_of(process)["refusal"] in refusals.split() and shop.state() == state


@flavours(full=MARIADB, soak=BOTH)
def test_a_child_table_that_is_made_between_the_question_and_the_answer_keeps_its_rows(shop):
    with shop.at_the_question(shop.commit("INSERT INTO orders (id) VALUES (6)")) as process:
        shop.add_items("ON DELETE CASCADE")
        shop.sql("INSERT INTO items VALUES (2, 6)")
        state = shop.state()
    assert not report_of(process)["ok"] and shop.state() == state


@flavours(full=MARIADB, soak=BOTH)
def test_a_node_that_lags_behind_a_ddl_does_not_let_values_into_the_wrong_column(world):
    shop = Shop(world, cable=True)
    mistake = shop.commit("UPDATE orders SET a = 2")
    assert shop.undo(mistake)["ok"]
    held = [shop.cable.hold(n, user="follower") for n in range(1, 50)]
    shop.source.kill_sessions("USER = 'follower'")
    shop.sql("ALTER TABLE orders MODIFY a INT AFTER b")
    state = shop.state()
    assert not shop.undo(mistake, *APPLY, "--wait", "1")["ok"] and shop.state() == state
    process = shop.start_undo(mistake, *APPLY)
    for each in held:
        each.release()
    assert report_of(process)["refusal"] == "ddl" and shop.state() == state


# ---- interruptions


@pytest.mark.parametrize(
    "trouble",
    ["SIGKILL", *(pytest.param(other, marks=pytest.mark.full) for other in ("SIGINT", "lost answer", "lost COMMIT"))],
)
@flavours(default=MYSQL, soak=BOTH)
def test_an_interrupted_undo_in_batches_can_be_repeated(world, trouble):
    shop = Shop(world, orders=3000, cable=True)
    before = shop.source.content()
    mistake = shop.commit(
        "BEGIN; UPDATE orders SET code = code + 1, status = 'x' ORDER BY code DESC; "
        "UPDATE orders SET status = 'y' WHERE id < 20; DELETE FROM orders WHERE id > 2500; "
        "INSERT INTO orders (id) SELECT -id FROM orders WHERE id < 1000; COMMIT"
    )
    after, words = shop.source.content(), [mistake, *APPLY, "--batch", "100"]
    strike = {"lost answer": shop.cable.lose_answer, "lost COMMIT": shop.cable.lose_statement}.get(
        trouble, shop.cable.hold
    )
    fault = strike(2, user="ops", matching=r"\bCOMMIT\b")
    process = shop.start_undo(*words)
    wait_until(lambda: fault.statement or not process.running)
    if trouble.startswith("SIG"):
        process.signal(getattr(signal, trouble))
        fault.release()
    assert process.wait() != 0 and fault.statement
    wait_until(lambda: not shop.sql("SELECT ID FROM information_schema.PROCESSLIST WHERE USER = 'ops'"))
    assert shop.source.content() not in (before, after)
    if trouble != "SIGKILL":
        assert report_of(process)["committed"]

    report = shop.undo(*words)
    assert report["ok"] and report["tables"][0]["done"] > 0 and shop.source.content() == before


@flavours(full=MARIADB, soak=BOTH)
def test_an_undo_that_fails_half_way_leaves_nothing_behind(world):
    shop = Shop(world, orders=20000, cable=True, options=["--max-allowed-packet=1M"])
    shop.sql("ALTER TABLE orders ADD note VARCHAR(200); UPDATE orders SET note = REPEAT('n', 200)")
    mistake = shop.commit("UPDATE orders SET note = ''")
    state = shop.state()
    fault = shop.cable.fail(3, user="ops", matching=r"\bBINLOG\s*'[^']{5000}")
    assert not shop.undo(mistake, *APPLY)["ok"] and fault.statement and shop.state() == state


# ---- accounts and servers


def printed_grants(shop):
    """The GRANTs of docs/accounts.md for this server."""
    grants = [line.replace("'ops'@'10.0.0.%'", "ops") for _, line in printed("accounts.md", "## Privileges for undo")]
    text = "".join(grants[2:] if shop.is_mariadb else grants[:2])
    return text.replace("REPLICATION_APPLIER", "SUPER") if shop.flavour == MYSQL_5_7 else text


def recreate_ops(shop, grants):
    shop.sql(f"DROP USER ops; CREATE USER ops IDENTIFIED BY '{PASSWORD}'; {grants.strip()}")


@flavours(full=MARIADB, soak=ALL)
def test_the_privileges_of_the_manual_are_enough(shop):
    recreate_ops(shop, printed_grants(shop))
    shop.add_items()
    mistake = (
        "BEGIN; UPDATE orders SET status = 'x'; DELETE FROM items; DELETE FROM orders WHERE id = 1; "
        "INSERT INTO orders (id) VALUES (6); COMMIT"
    )
    assert len(shop.check_undone(mistake)["committed"]) == 1
    shop.check_undone(mistake, "--batch", "2")
    before = shop.source.content()
    shop.run_script(shop.world.run(*shop.command(shop.commit(mistake), "--sql")).out)
    assert shop.source.content() == before


@flavours(full=BOTH, soak=MARIADB_11)
def test_refusal_privileges(shop):
    """A foreign key from another database is invisible to an account that has privileges on `shop` only."""
    shop.sql(
        "CREATE DATABASE other; CREATE TABLE other.items (id INT PRIMARY KEY, order_id INT, "
        "FOREIGN KEY (order_id) REFERENCES shop.orders (id) ON DELETE CASCADE)"
    )
    grants = printed_grants(shop)
    recreate_ops(shop, grants.replace("SELECT, REFERENCES, ", "") + "GRANT SELECT, REFERENCES ON shop.* TO ops")
    shop.check_undone("UPDATE orders SET status = 'x'")
    mistake = shop.commit("INSERT INTO orders (id) VALUES (6)")
    later = shop.commit("INSERT INTO other.items VALUES (1, 6)")
    shop.check_refused("privileges", mistake)
    recreate_ops(shop, grants)
    shop.check_conflicts(mistake, ("shop.orders", "id=6", "has_children", later))

    if not shop.is_mariadb:
        shop.sql("SET GLOBAL partial_revokes = ON; REVOKE SELECT, REFERENCES ON other.* FROM ops")
        shop.check_refused("privileges", mistake)

    shop.sql("CREATE TRIGGER hidden BEFORE UPDATE ON orders FOR EACH ROW SET NEW.b = 1001")
    recreate_ops(shop, grants.replace(", TRIGGER", ""))
    result = shop.world.run(*shop.command(shop.commit("UPDATE orders SET a = 5"), "--sql"), check=False)
    assert result.status == 1 and "COMMIT" not in result.out


@flavours(full=BOTH)
def test_an_account_with_less_changes_nothing_and_is_told_what_it_lacks(shop):
    mistake, grants = shop.commit("UPDATE orders SET a = 5"), printed_grants(shop)
    for privilege in ["BINLOG REPLAY"] if shop.is_mariadb else ["REPLICATION_APPLIER", "UPDATE"]:
        recreate_ops(shop, grants.replace(f", {privilege}", ""))
        state = shop.state()
        for way in [APPLY] if privilege == "UPDATE" else [APPLY, []]:  # a dry run tries BINLOG, but no table
            report = shop.undo(mistake, *way)
            assert not report["ok"] and privilege in str(report["error"]) and shop.state() == state


@flavours(full=MYSQL, soak=BOTH)
def test_only_an_account_that_may_read_the_binlog_can_undo(shop):
    mistake = shop.commit("UPDATE orders SET a = 5")
    for role, status in ("monitor", 1), ("replica,monitor", 0):
        shop.cluster.add_user(f"user{status}", role)
        login = shop.world.file(
            "login.cnf", f"[client]\nhost = {shop.node.address}\nuser = user{status}\npassword = {PASSWORD}\n"
        )
        assert (
            shop.world.run(
                shop.node.command()[0],
                "--defaults-file",
                login,
                "undo",
                mistake,
                "--db-user",
                "ops",
                *APPLY,
                check=False,
            ).status
            == status
        )
        assert shop.column("SELECT DISTINCT a FROM orders") == [5 if status else 1]


ODD_DEFAULTS = [
    "sql_mode = 'ANSI,NO_BACKSLASH_ESCAPES,PAD_CHAR_TO_FULL_LENGTH,TRADITIONAL'",
    "sql_select_limit = 1",
    "autocommit = 0",
    "max_allowed_packet = 16384",
    "time_zone = '-09:30'",
    "sql_safe_updates = 1",
    "max_join_size = 10",
    "foreign_key_checks = 0",
    "unique_checks = 0",
    "completion_type = 'RELEASE'",
    "binlog_row_image = 'MINIMAL'",
    "binlog_format = 'STATEMENT'",
    "{isolation} = 'READ-UNCOMMITTED'",
    "{isolation} = 'SERIALIZABLE'",
    "init_connect = 'SET NAMES latin1'",
    "group_concat_max_len = 4",
    "sql_auto_is_null = 1",
    "sql_quote_show_create = 0",
]


@flavours(full=[*BOTH, MYSQL_5_7])
def test_odd_defaults_of_the_server_do_not_change_the_result(shop):
    recreate_ops(shop, printed_grants(shop))  # init_connect does not run for an administrator
    shop.sql(
        'CREATE TABLE `a "b` (`k``` CHAR(9) PRIMARY KEY, t TIMESTAMP NULL, d DATE, c CHAR(9), v VARCHAR(300)); '
        "SET sql_mode = ''; INSERT INTO `a \"b` VALUES "
        + ",".join(f"('é\\\\{n}', '2020-01-01', '0000-00-00', '', REPEAT('\\\\', 300))" for n in range(200))
    )
    mistake = (
        "BEGIN; UPDATE `a \"b` SET t = '2021-01-01', d = '2021-01-01', c = 'é\\'', v = ''; "
        'DELETE FROM `a "b` LIMIT 50; INSERT INTO orders (id) VALUES (0), (6); COMMIT'
    )
    before, wrong = shop.source.content(), []
    for setting in ODD_DEFAULTS + ["sql_mode = 'ORACLE,EMPTY_STRING_IS_NULL'"] * shop.is_mariadb:
        setting = setting.format(isolation="tx_isolation" if shop.source.has_old_words else "transaction_isolation")
        name = setting.split()[0]
        for by_sql in False, True:
            gtid = shop.commit(mistake)
            with shop.source.connect() as admin:
                admin.sql(f"SET @usual = @@GLOBAL.{name}; SET GLOBAL {setting}")
                result = shop.world.run(
                    *shop.command(gtid, *(["--sql"] if by_sql else [*APPLY, "--format", "json"])),
                    check=False,
                    quiet=True,
                )
                if by_sql and not result.status:
                    result = shop.run_script(result.out, check=False, quiet=True)
                admin.sql(f"SET GLOBAL {name} = @usual")
            if result.status or shop.source.content() != before:
                # Without more privileges, MySQL does not let a session change its format.
                if not (name == "binlog_format" and '"setting"' in result.out):
                    wrong.append(f"{setting}{' with --sql' * by_sql}: {result.err[-400:]}")
                assert shop.undo(gtid, *APPLY)["ok"] and shop.source.content() == before, wrong
    assert not wrong, "\n".join(wrong)


# ---- size


@pytest.mark.alone
@pytest.mark.timeout(1200)
@flavours(soak=BOTH)
def test_the_undo_of_a_million_rows_needs_little_memory_and_time(world):
    redo = "--innodb-log-file-size=1G" if world.flavour == MARIADB else "--innodb-redo-log-capacity=1G"
    shop = Shop(world, orders=1000, options=["--innodb-buffer-pool-size=1G", redo])
    shop.sql(
        "CREATE TABLE big (id INT PRIMARY KEY, status VARCHAR(20), customer INT, filler VARCHAR(200), KEY (customer))"
    )
    for part in range(10):
        shop.sql(
            "INSERT INTO big SELECT a.id * 1000 + b.id, 'new', b.id, REPEAT('x', 180) FROM orders a STRAIGHT_JOIN "
            f"orders b WHERE a.id BETWEEN {part * 100 + 1} AND {part * 100 + 100}"
        )

    def wait_for_node():
        wait_until(
            lambda: (
                [(file.name, file.stat().st_size) for file in shop.node.binlogs()[-1:]]
                == [(file.name, file.stat().st_size) for file in shop.source.binlogs()[-1:]]
            ),
            300,
        )

    wait_for_node()
    began = now()
    mistake = shop.commit("UPDATE big SET status = 'x'")
    mistake_seconds = now() - began
    wait_for_node()

    began, megabytes = now(), 0
    process = shop.start_undo(mistake, *APPLY)
    while process.running:
        peak = re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text())
        megabytes = int(peak[1]) / 1024 if peak else megabytes
        time.sleep(0.02)
    seconds = now() - began
    print(
        f"the mistake: {mistake_seconds:.1f} s; the undo: {seconds:.1f} s, {seconds / mistake_seconds:.1f} times as "
        f"long, with {megabytes:.0f} MB"
    )
    assert report_of(process)["ok"]
    assert shop.sql("SELECT status, COUNT(*) FROM big GROUP BY 1") == [("new", 1_000_000)]
    assert 0 < megabytes < 256 and seconds <= limit(5 * mistake_seconds)


@flavours(full=MARIADB)
def test_many_rows_with_the_same_keys_in_two_tables_are_undone(world):
    shop = Shop(world, orders=900)
    shop.sql("CREATE TABLE copies LIKE orders; INSERT INTO copies SELECT * FROM orders")
    shop.check_undone("BEGIN; UPDATE orders SET a = 7; UPDATE copies SET a = 8; COMMIT")


@flavours(full=MARIADB, soak=MYSQL)
def test_many_rows_with_composite_keys_are_undone(world):
    shop = Shop(world, orders=900)
    shop.sql(
        "CREATE TABLE items (id INT, line INT, item INT, PRIMARY KEY (id, line), UNIQUE (id, item)); "
        "INSERT INTO items SELECT a.id, b.id, b.id FROM orders a, orders b WHERE b.id < 4"
    )
    shop.check_undone("UPDATE items SET item = item + 10")
