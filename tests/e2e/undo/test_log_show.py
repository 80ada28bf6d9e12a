"""`holdfast log show`: values come back exactly, and columns get only names that are right."""

import ctypes
import json
import os
import random
import re
import subprocess

from harness import ALL, BOTH, MARIADB, MARIADB_11, MYSQL, MYSQL_5_7, MYSQL_8_0, NEWEST, flavours, rounds, wait_until
from harness.binlog import common_length
from harness.programs import built
from harness.values import all_columns, selected


class Log:
    """One node that follows a source, and a session on that source."""

    def __init__(self, world, **options):
        self.world, self.source = world, world.server("source", wait=False, **options)
        cluster = world.cluster(1)
        self.node = cluster[1]
        self.source.wait_up()
        self.source.add_user("follower")
        self.source.add_admin()
        cluster.follow(self.source, "start=oldest")
        self.session = self.source.connect(charset="utf8mb4")
        self.session.sql(
            "SET time_zone = '+00:00', sql_mode = 'ALLOW_INVALID_DATES'; "
            "CREATE DATABASE shop CHARACTER SET utf8mb4; USE shop"
        )
        if not self.source.is_mariadb:
            self.session.sql("SET binlog_rows_query_log_events = ON")

    def commit(self, text):
        """Runs statements, waits until the node has them, and returns the GTID of the last one."""
        self.session.sql(text)
        gtids = self.source.gtids()
        self.node.holdfast("gtid", "wait", gtids, quiet=True)
        return gtids if self.source.is_mariadb else gtids.split(":")[0] + ":" + gtids.replace(":", "-").split("-")[-1]

    def metadata(self, how):
        """`how` is FULL, or None for as little as the server can log."""
        if self.world.flavour != MYSQL_5_7:
            self.source.sql(
                f"SET GLOBAL binlog_row_metadata = {how or ('NO_LOG' if self.source.is_mariadb else 'MINIMAL')}"
            )

    def lines(self, *words, command="show"):
        result = self.node.holdfast("--format", "json", "log", command, *words, "--db-user", "ops", quiet=True)
        self.warnings = result.err
        return [json.loads(line, parse_int=Number, parse_float=Number) for line in result.out.split("\n")[:-1]]

    def rows(self, *words):
        return [line for line in self.lines(*words) if line["type"] in ("insert", "update", "delete")]

    def after(self, *words):
        return [row["after"] for row in self.rows(*words)]


class Number(str):
    """A number of JSON, with its digits as they were printed."""


# ---- values


def check_value(flavour, column, shown, text):
    """`text` is what the server has returned for the value."""
    if text is None or shown is None:
        return shown is text
    if column.kind == "bytes":
        return shown == {"hex": text}
    if isinstance(shown, Number) != (column.kind in ("number", "bits", "float", "double")):
        return False
    if column.kind == "json" and flavour == MYSQL_5_7:  # it prints 1.0 as 1, and leaves out some escapes
        shown, text = (
            re.sub(r"\.0\b", "", either).replace("\n", "\\n").replace("\x1f", "\\u001f") for either in (shown, text)
        )
    if column.kind not in ("float", "double"):
        return shown == text

    def stored(number):
        return bytes((ctypes.c_float if column.kind == "float" else ctypes.c_double)(float(number)))

    digits = len(shown.split("e")[0].replace(".", "").strip("-0"))
    return stored(shown) == stored(text) and (digits < 2 or stored(f"{float(text):.{digits - 2}e}") != stored(text))


def first_difference(a, b):
    at = max(common_length(a, b) - 40, 0)
    return a[at : at + 100], b[at : at + 100]


def create_tables(log, rng, columns):
    rng.shuffle(columns)
    log.session.sql("DROP DATABASE shop; CREATE DATABASE shop CHARACTER SET utf8mb4; USE shop")
    tables = {
        f"t{at}": {f"c{i}": column for i, column in enumerate(columns[at : at + 23])}
        for at in range(0, len(columns), 23)
    }
    for name, table in tables.items():
        log.session.sql(
            f"CREATE TABLE {name} (id INT PRIMARY KEY, {', '.join(f'{c} {column.type}' for c, column in table.items())})"
        )
    return tables


def draw(rng, column):
    return "NULL" if rng.random() < 0.1 else str(column.random())


def insert_rows(log, rng, name, table, n_random):
    n_rows = max(len(column.edges) for column in table.values()) + n_random
    log.session.sql(
        f"INSERT INTO {name} VALUES "
        + ", ".join(
            f"({i}, {', '.join(str(c.edges[i]) if i < len(c.edges) else draw(rng, c) for c in table.values())})"
            for i in range(n_rows)
        )
    )
    return n_rows


def snapshot(log, name, table):
    rows = log.session.sql(f"SELECT id, {', '.join(selected(column, c) for c, column in table.items())} FROM {name}")
    return {str(row[0]): dict(zip(table, row[1:])) for row in rows}


def check_all_types(log, rng, n_random, columns=None):
    """Inserts, updates and deletes rows with all types, and compares each logged value with a SELECT."""
    columns = columns or all_columns(rng, log.world.flavour)
    tables = create_tables(log, rng, columns)
    states = {}
    log.session.sql("BEGIN")
    for name, table in tables.items():
        n_rows = insert_rows(log, rng, name, table, n_random)
        inserted = snapshot(log, name, table)
        for i in range(n_rows):
            changes = [f"{c} = {draw(rng, table[c])}" for c in rng.sample(list(table), min(4, len(table)))]
            log.session.sql(f"UPDATE {name} SET id = id + 100000, {', '.join(changes)} WHERE id = {i}")
        states[name] = {**inserted, **snapshot(log, name, table)}
        log.session.sql(f"DELETE FROM {name}")
    rows = log.rows(log.commit("COMMIT"))
    assert not log.warnings
    assert len(rows) == sum(len(state) for state in states.values()) // 2 * 3

    is_full = log.session.value("SELECT @@binlog_row_image") == "FULL"
    wrong = {}
    for row in rows:
        table = tables[row["table"]]
        for image in filter(None, (row.get("before"), row.get("after"))):
            state = states[row["table"]][image.pop("id")]
            assert image.keys() == table.keys() or (not is_full and row["type"] != "insert")
            wrong.update(
                {
                    table[c].type[:80]: first_difference(str(shown), str(state[c]))
                    for c, shown in image.items()
                    if not check_value(log.world.flavour, table[c], shown, state[c])
                }
            )
    assert not wrong, "\n".join(f"{name}: {pair}" for name, pair in wrong.items())


def new_rng(world):
    seed = int(os.environ.get("HOLDFAST_SEED", random.randrange(10**6)))
    world.note(f"HOLDFAST_SEED={seed}")
    return random.Random(seed)


@flavours(default=MYSQL, full=MARIADB)
def test_values_of_every_type_come_back_exactly(world):
    check_all_types(Log(world), new_rng(world), 3)


@flavours(full=[MYSQL, MARIADB, MYSQL_5_7], soak=ALL)
def test_values_come_back_exactly_however_they_are_logged(world):
    log, rng = Log(world), new_rng(world)
    for _ in rounds(1):
        for metadata, image, is_compressed in (
            (None, "FULL", 0),
            ("FULL", "FULL", 1),
            (None, "MINIMAL", 1),
            ("FULL", "NOBLOB", 0),
        ):
            log.metadata(metadata)
            log.session.sql(f"SET binlog_row_image = {image}")
            if log.source.is_mariadb:
                log.source.sql(f"SET GLOBAL log_bin_compress = {is_compressed}, GLOBAL log_bin_compress_min_len = 10")
            elif world.flavour != MYSQL_5_7:
                log.session.sql(f"SET binlog_transaction_compression = {is_compressed}")
            check_all_types(log, rng, 25)


@flavours(full=[MARIADB, MARIADB_11])
def test_times_in_the_old_formats_come_back_exactly(world):
    log, rng = Log(world, options=["--mysql56-temporal-format=OFF"]), new_rng(world)
    for metadata in None, "FULL":
        log.metadata(metadata)
        check_all_types(log, rng, 50, columns=[column for column in all_columns(rng, MARIADB) if column.kind == "time"])


@flavours(full=MARIADB, soak=BOTH)
def test_each_character_is_the_one_that_the_server_means_or_is_shown_as_hex(world):
    log = Log(world)
    charsets = log.session.sql(
        "SELECT CHARACTER_SET_NAME, MAXLEN FROM information_schema.CHARACTER_SETS "
        "WHERE CHARACTER_SET_NAME NOT RLIKE 'utf|ucs|binary'"
    )
    log.session.sql("CREATE TABLE n (n INT); INSERT INTO n VALUES " + ",".join(f"({n})" for n in range(256)))
    wrong = {}
    for charset, size in charsets:
        codes = (
            "SELECT n AS code FROM n"
            + " UNION ALL SELECT a.n * 256 + b.n FROM n a, n b WHERE a.n > 127 AND b.n > 47" * (size > 1)
        )
        codes += " UNION ALL SELECT 9371648 + a.n * 256 + b.n FROM n a, n b WHERE a.n > 160 AND b.n > 160" * (size == 3)
        gtid = log.commit(
            f"CREATE TABLE {charset}_t (id INT PRIMARY KEY, c VARCHAR(3) CHARACTER SET {charset}); "
            f"INSERT IGNORE INTO {charset}_t SELECT code, CHAR(code) FROM ({codes}) codes"
        )
        meant = {
            str(row[0]): row[1:]
            for row in log.session.sql(f"SELECT id, CONVERT(c USING utf8mb4), HEX(c) FROM {charset}_t")
        }
        rows = log.after(gtid)
        assert len(rows) == len(meant) >= 256
        for row in rows:
            text, code = meant[row["id"]]
            if row["c"] not in (text, {"hex": code}) and not set(text) & set(
                "?\ufffd"
            ):  # the server has no such character
                wrong.setdefault(charset, set()).add((code, text, row["c"]))
    assert not wrong, "\n".join(
        f"{charset}: {len(cases)}: {ascii(sorted(cases)[:14])}" for charset, cases in wrong.items()
    )


@flavours(full=[MYSQL, MYSQL_8_0])
def test_a_partial_json_update_shows_its_changes(world):
    log = Log(world)
    log.commit(
        "CREATE TABLE t (id INT PRIMARY KEY, a JSON, b JSON, c JSON); SET binlog_row_value_options = PARTIAL_JSON; "
        "INSERT INTO t VALUES (1, '[1]', JSON_OBJECT('k', 'old', 'gone', 1, 'pad', REPEAT('x', 200)), '[3]')"
    )
    for image in "FULL", "MINIMAL":
        gtid = log.commit(
            f"SET binlog_row_image = {image}; UPDATE t SET c = JSON_ARRAY('{image}'), "
            f"b = JSON_REMOVE(JSON_SET(b, '$.k', '{image[:3]}'), '$.gone') WHERE id = 1"
        )
        [row] = log.rows(gtid)
        assert row["changed"] == ["b", "c"] and row["after"]["c"] == f'["{image}"]'
        assert row["after"]["b"]["json_diff"] == [
            {"operation": "replace", "path": "$.k", "value": f'"{image[:3]}"'},
            *[{"operation": "remove", "path": "$.gone"}] * (image == "FULL"),
        ]
    assert (
        '* b   (not logged) -> (in part) replace $.k = "MIN"\n'
        in log.node.holdfast("log", "show", gtid, "--db-user", "ops").out
    )


# ---- names


def tables_with_hidden_columns(log):
    """Yields the definition of each, and the GTID of an INSERT of a = -1 and b = 'x'."""
    tables = [
        "(a INT, b TEXT, v INT AS (a + 1) VIRTUAL, s INT AS (a + 2) STORED)",
        "(a INT, b VARCHAR(9) CHARACTER SET utf8 COLLATE utf8_unicode_ci NOT NULL, UNIQUE (b))",
        "(a INT, b VARCHAR(9), KEY USING HASH (a)) ENGINE = MEMORY",
        "(a INT PRIMARY KEY, b TEXT) PARTITION BY HASH (a) PARTITIONS 2",
    ]
    if log.source.is_mariadb:
        tables += [
            "(a INT, b TEXT, c BLOB, UNIQUE (b), UNIQUE (a, c))",
            "(a INT, i INT INVISIBLE, b TEXT)",
            "(a INT PRIMARY KEY, b TEXT, UNIQUE (b)) WITH SYSTEM VERSIONING",
            "(a INT) WITH SYSTEM VERSIONING; SET system_versioning_alter_history = KEEP; ALTER TABLE {} ADD b TEXT",
            "(a INT, b TEXT, s TIMESTAMP(6) AS ROW START, e TIMESTAMP(6) AS ROW END, PERIOD FOR SYSTEM_TIME (s, e)) "
            "WITH SYSTEM VERSIONING",
            "(a INT, b TEXT, UNIQUE (b)); ALTER TABLE {} ADD c INT",
            "(a INT, b TEXT COLLATE utf8mb4_uca1400_german2_nopad_as_cs, c CHAR(1) COLLATE utf8mb3_general_nopad_ci)",
        ]
    elif log.world.flavour != MYSQL_5_7:
        tables += [
            "(a INT, b TEXT, j JSON, KEY ((a + 1), (a * 2)), KEY ((CAST(j AS UNSIGNED ARRAY))))",
            "(a INT, KEY ((a + 1))); ALTER TABLE {} ADD b TEXT",
            "(a INT, i INT INVISIBLE, b TEXT)",
            "(x INT, a INT, b TEXT); ALTER TABLE {} DROP x, ALGORITHM = INSTANT",
        ]
        log.session.sql("SET GLOBAL show_gipk_in_create_table_and_information_schema = OFF")
    for generates_key in [0] if log.source.has_old_words else [0, 1]:
        if generates_key:
            log.session.sql("SET sql_generate_invisible_primary_key = ON")
        for i, table in enumerate(tables):
            name = f"t{generates_key}_{i}"
            yield (
                table,
                log.commit(f"CREATE TABLE {name} {table.format(name)}; INSERT INTO {name} (a, b) VALUES (-1, 'x')"),
            )


@flavours(full=MYSQL, soak=ALL)
def test_a_table_with_hidden_columns_has_its_names(world):
    log = Log(world)
    for table, gtid in tables_with_hidden_columns(log):
        [row] = log.after(gtid)
        assert (row.get("a"), row.get("b")) == ("-1", "x"), f"{table}: {log.warnings}"


@flavours(full=MARIADB, soak=ALL)
def test_names_that_differ_by_case_or_need_quotes_are_kept_apart(world):
    log = Log(world)
    names = {"t": "small", "T": "large", "tä": "umlaut", "ta": "plain", "t_": "wild", "it's a\\b": "odd"}
    for name, column in names.items():
        log.session.sql(f"CREATE TABLE `{name}` ({column} INT)")
    gtid = log.commit("BEGIN; " + "".join(f"INSERT INTO `{name}` VALUES (1); " for name in names) + "COMMIT")
    assert {row["table"]: list(row["after"]) for row in log.rows(gtid)} == {t: [c] for t, c in names.items()}
    log.commit("SET sql_log_bin = 0; DROP TABLE `T`, `tä`; SET sql_log_bin = 1")
    assert [list(row) for row in log.after(gtid)] == [["small"], ["@1"], ["@1"], ["plain"], ["wild"], ["odd"]]


@flavours(full=MARIADB)
def test_a_server_that_folds_names_gives_names(world):
    log = Log(world, options=["--lower-case-table-names=1"])
    assert log.after(log.commit("CREATE TABLE Orders (Id INT); INSERT INTO ORDERS VALUES (1)")) == [{"Id": "1"}]


@flavours(full=BOTH, soak=MYSQL_5_7)
def test_names_come_from_the_source_only_if_no_ddl_came_between(world):
    log = Log(world)
    log.commit("CREATE TABLE t (a INT, b INT); CREATE TABLE other (c INT)")
    first = log.commit("BEGIN; INSERT INTO t VALUES (1, -2); INSERT INTO other VALUES (3); COMMIT")
    log.commit("CREATE INDEX i ON t (a); ANALYZE TABLE t")
    assert log.after(first) == [{"a": "1", "b": "-2"}, {"c": "3"}] and not log.warnings

    ddl = log.commit("ALTER TABLE t MODIFY b INT FIRST")  # the types stay the same
    second = log.commit("INSERT INTO t (a, b) VALUES (4, 5)")
    negative = "-2" if not log.source.has_old_words else {"signed": "-2", "unsigned": "4294967294"}
    assert log.after(first, second) == [{"@1": "1", "@2": negative}, {"c": "3"}, {"b": "5", "a": "4"}]
    assert ddl in log.warnings and "shop.other" not in log.warnings

    assert log.after("--key", "a=1") == [] and f"1 transactions could not be searched, from {first}" in log.warnings
    assert log.after("--key", "@1=1", "--table", "t") == [{"@1": "1", "@2": negative}]

    if world.flavour != MYSQL_5_7:
        assert log.after(log.commit("CREATE TABLE copy AS SELECT 7 AS d")) == [{"d": "7"}]
        log.metadata("FULL")
        third = log.commit("INSERT INTO other VALUES (6)")
        log.commit("DROP TABLE other")
        assert log.after(third) == [{"c": "6"}]

    log.node.holdfast("source", "stop", "--yes")  # now the cluster does not see all DDL
    log.source.sql("ALTER TABLE shop.t MODIFY a INT FIRST")
    assert log.after(second) == [{"@1": "5", "@2": "4"}]


@flavours(full=BOTH, soak=MYSQL_5_7)
def test_a_table_that_was_changed_behind_the_binlog_gives_no_names(world):
    log = Log(world)
    changes = [
        ("INT", "BIGINT"),
        ("VARCHAR(9)", "VARCHAR(10)"),
        ("CHAR(9)", "VARCHAR(9)"),
        ("DECIMAL(9,2)", "DECIMAL(9,3)"),
        ("TIME", "TIME(1)"),
        ("BIT(8)", "BIT(9)"),
        ("TEXT", "LONGTEXT"),
        ("INT", "INT NOT NULL"),
        ("INT", "INT, ADD d INT"),
        ("INT, d BIGINT", "INT, DROP d"),
        ("FLOAT", "DOUBLE"),
    ]
    if not log.source.has_old_words:
        changes += [("INT", "INT UNSIGNED"), ("TEXT", "BLOB"), ("TEXT", "TEXT COLLATE utf8mb4_bin")]
    for i, (old, new) in enumerate(changes):
        gtid = log.commit(f"CREATE TABLE t{i} (c {old}); INSERT INTO t{i} (c) VALUES (1)")
        assert "c" in log.after(gtid)[0]
        log.source.sql(f"SET sql_log_bin = 0; ALTER TABLE shop.t{i} MODIFY c {new}")
        assert "@1" in log.after(gtid)[0] and "are different" in log.warnings, new


@flavours(full=MARIADB)
def test_names_need_an_account_on_the_source_or_full_metadata(world):
    log = Log(world)

    def shown(gtid, *options):
        result = log.node.holdfast("--format", "json", "log", "show", gtid, "--changed", *options)
        return json.loads(result.out.splitlines()[-2])["before"], "--db-user" in result.err

    gtid = log.commit(
        "CREATE TABLE t (id INT PRIMARY KEY, a INT UNSIGNED, b INT); INSERT INTO t VALUES (1, 4294967295, 3)"
    )
    assert "@2  -1 (4294967295 if unsigned)" in log.node.holdfast("log", "show", gtid).out
    gtid = log.commit("UPDATE t SET b = 4")
    assert shown(gtid) == ({"@1": 1, "@2": {"signed": -1, "unsigned": 4294967295}, "@3": 3}, True)
    log.source.add_user("looker", "REFERENCES ON shop.*")
    assert shown(gtid, "--db-user", "looker") == ({"id": 1, "b": 3}, False)
    log.node.refused("login_refused", "log", "show", gtid, "--db-user", "nobody")
    log.metadata("FULL")
    assert shown(log.commit("UPDATE t SET b = 5")) == ({"id": 1, "b": 4}, False)


@flavours(full=[MYSQL, MARIADB_11], soak=NEWEST)
def test_every_collation_in_the_binlog_has_the_name_that_the_source_gives_it(world):
    """The source's names are used only if its collations equal those in the binlog. With full metadata the source is
    not asked, and a text in an unknown collation is shown as hex.
    """
    log = Log(world)
    name = "FULL_COLLATION_NAME" if world.flavour == MARIADB_11 else "COLLATION_NAME"
    table = "COLLATION_CHARACTER_SET_APPLICABILITY" if log.source.is_mariadb else "COLLATIONS"
    collations = log.source.sql(
        f"SELECT DISTINCT CHARACTER_SET_NAME, {name} FROM INFORMATION_SCHEMA.{table} "
        "WHERE CHARACTER_SET_NAME IS NOT NULL"
    )
    assert len(collations) > 200
    for first in range(0, len(collations), 200):
        columns = ", ".join(
            f"c{number} VARCHAR(2) CHARACTER SET {charset} COLLATE {collation}"
            for number, (charset, collation) in enumerate(collations[first : first + 200])
        )
        log.commit(f"CREATE TABLE from{first} (id INT, {columns})")
        rows = []
        for metadata in "MINIMAL", "FULL":
            log.metadata(metadata)
            rows += log.after(
                log.commit(f"INSERT INTO from{first} VALUES (1" + ", 'a'" * columns.count("VARCHAR") + ")")
            )
        assert rows[0] == rows[1]


# ---- the command


@flavours(default=MYSQL, soak=BOTH)
def test_the_text_marks_changes_and_is_safe_for_a_terminal(world):
    log = Log(world)
    ddl = log.commit("CREATE TABLE orders (id INT PRIMARY KEY, status ENUM('new', 'x'), note TEXT, raw BLOB, f FLOAT)")
    log.commit(
        "CREATE TABLE audit (`a\x1bb` INT); INSERT INTO orders VALUES (1, 'new', 'it''s \\\\ \x1b[2J\n', X'00ff', 0.1)"
    )
    gtid = log.commit(
        "BEGIN; UPDATE orders\nSET status = 'x', f = NULL; INSERT INTO audit VALUES (1); DELETE FROM orders; COMMIT"
    )
    heading, *lines = log.node.holdfast("log", "show", gtid, "--db-user", "ops").out.splitlines()
    assert heading.startswith(gtid + "  20")
    assert lines[:9] == [
        "  -- UPDATE orders",
        "  -- SET status = 'x', f = NULL",
        "  UPDATE shop.orders",
        "      id      1",
        "    * status  'new' -> 'x'",
        r"      note    'it''s \\ \x1b[2J\n'",
        "      raw     X'00FF'",
        "    * f       0.1 -> NULL",
        "  -- INSERT INTO audit VALUES (1)",
    ]
    assert lines[-1] == "  rows: 1 inserted, 1 updated, 1 deleted" and "\x1b" not in "".join(lines)

    assert [line["type"] for line in log.lines(gtid, ddl, "--table", "shop.aud*")] == ["statement", "insert", "end"]
    assert log.rows(gtid, "--changed")[0]["before"] == {"id": "1", "status": "new", "f": "0.1"}
    [line, _] = log.lines(ddl)
    assert (line["type"], line["database"], line["statement"][:19]) == ("ddl", "shop", "CREATE TABLE orders")

    gtid = log.commit("SET binlog_format = STATEMENT; INSERT INTO orders (id) VALUES (2)")
    assert [(line["type"], line.get("statement")) for line in log.lines(gtid)] == [
        ("query", "INSERT INTO orders (id) VALUES (2)"),
        ("end", None),
    ]
    assert len(log.rows("--key", "id=1")) == 3 and f"could not be searched, from {gtid}" in log.warnings

    gtid = log.commit("SET binlog_format = ROW; XA START 'x'; DELETE FROM orders; XA END 'x'; XA PREPARE 'x'")
    assert log.lines(gtid)[-1]["xa_prepare"]
    log.node.refused("unknown_transaction: 999", "log", "show", gtid, gtid + "999")
    log.node.refused("usage", "log", "show")


@flavours(default=MARIADB, soak=BOTH)
def test_a_key_finds_the_history_of_a_row(world):
    log = Log(world)
    log.commit(
        "CREATE TABLE t (id INT, code VARCHAR(9) CHARACTER SET latin1, price DECIMAL(5,2), raw BINARY(2), PRIMARY KEY (id, code)); "
        "CREATE TABLE other (n INT); INSERT INTO other VALUES (42)"
    )
    history = [
        log.commit(text)
        for text in (
            "INSERT INTO t VALUES (42, 'é,''b', 1.5, X'ab00'), (42, 'z', NULL, NULL), (420, 'é,''b', 10, NULL)",
            "UPDATE t SET price = 2 WHERE id = 420",
            "UPDATE t SET id = 43 WHERE id = 42 AND price > 0",
            "SET binlog_row_image = MINIMAL; UPDATE t SET id = 42 WHERE id = 43",
            "DELETE FROM t",
        )
    ]
    for key, expected in {
        "id=42,code='é,''b'": [0, 2, 3, 4],
        "ID=43": [2, 3],
        "@1=420": [0, 1, 4],
        "price=1.5": [0, 2],
        "raw=X'AB00'": [0, 2],
        "price=NULL": [0],
        "price=1": [],
        "code=Z": [],
    }.items():
        gtids = [history[i] for i in expected]
        assert [row["gtid"] for row in log.rows("--key", key, "--table", "t")] == gtids, key
        assert ("could not be searched" in log.warnings) == key.startswith(("price", "raw")), key
        assert [line["gtid"] for line in log.lines("--key", key, "--table", "t", command="find")] == gtids, key
    assert log.rows("--key", "typo=1") == [] and "none of the tables" in log.warnings
    for key in "id", "=1", "@0=1", "id='1", "id=X'1'", "id=1,":
        assert log.node.refused("usage: --key", "log", "show", "--key", key).status == 2


@flavours(full=MARIADB, soak=BOTH)
def test_follow_goes_on_through_ddl_and_a_failover_until_the_pipe_is_closed(world, topology):
    old, new = topology.source, topology.heir
    old.sql("CREATE DATABASE shop; CREATE TABLE shop.t (a INT PRIMARY KEY, b INT); INSERT INTO shop.t VALUES (0, 0)")
    node = topology.cluster.any()
    words = "--format", "json", "log", "show", "--table", "shop.t", "--db-user", "ops", "--follow"
    follower = world.start(*node.command(*words, "--since", "1h"), log=subprocess.PIPE)

    def next_row(process=follower):
        return next(line["after"] for line in map(json.loads, process.popen.stdout) if line["type"] == "insert")

    assert next_row() == {"a": 0, "b": 0}
    old.sql("INSERT INTO shop.t VALUES (1, 10)")
    assert next_row() == {"a": 1, "b": 10}
    old.sql("ALTER TABLE shop.t MODIFY b INT FIRST; INSERT INTO shop.t (a, b) VALUES (2, 20)")
    assert next_row() == {"a": 2, "b": 20}

    old.kill()
    topology.promote(new)
    new.sql("INSERT INTO shop.t (a, b) VALUES (3, 30)")
    assert next_row() == {"a": 3, "b": 30}

    numbers = iter(range(4, 10**6))
    from_now = world.start(*node.command(*words), log="from-now.log")
    wait_until(lambda: new.sql(f"INSERT INTO shop.t (a) VALUES ({next(numbers)})") or "insert" in from_now.output)
    assert min(line["after"]["a"] for line in map(json.loads, from_now.output.splitlines()) if "after" in line) >= 4

    follower.popen.stdout.close()
    wait_until(lambda: new.sql(f"INSERT INTO shop.t (a) VALUES ({next(numbers)})") or not follower.running)
    assert follower.wait() == 0 and follower.popen.stderr.read() == ""


@flavours(full=MARIADB)
def test_a_million_rows_are_streamed(world):
    log = Log(world)
    gtid = log.commit(
        "CREATE TABLE t (id INT PRIMARY KEY, c CHAR(40)); INSERT INTO t SELECT seq, MD5(seq) FROM seq_1_to_1000000"
    )
    process = world.start(*log.node.command("log", "show", gtid), log=subprocess.PIPE)
    for n, line in enumerate(process.popen.stdout):  # noqa: B007 - the last line is checked below
        if n == 2900000:
            with open(f"/proc/{process.popen.pid}/status") as status:
                kilobytes = int(status.read().split("VmHWM:")[1].split()[0])
    assert line == "  rows: 1000000 inserted\n" and process.wait() == 0
    assert kilobytes < 30000 or b"__asan_init" in built("holdfast").read_bytes()
