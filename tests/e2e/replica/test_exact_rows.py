"""Values of every type, and the history of a table: the comparison sees each difference, and a dump makes none."""

import random

import pytest
from harness import ALL, MARIADB, MARIADB_11, MYSQL, MYSQL_5_7, flavours
from harness.values import all_columns, selected
from undo.test_log_show import draw
from replica.test_replica_add import Site, add, words

LOOSE = "SET sql_mode = 'ALLOW_INVALID_DATES,NO_AUTO_VALUE_ON_ZERO', time_zone = '+00:00'"
ZONED = "(v DATETIME AS (ts + INTERVAL 1 HOUR) VIRTUAL, d DATE AS (DATE(v)) VIRTUAL, ts TIMESTAMP NULL, KEY (d))"


def make_all_types(source, with_json=True):
    """Returns the tables of the database `types`, each with its columns."""
    rng = random.Random(1)
    columns = [column for column in all_columns(rng, source.world.flavour) if with_json or column.kind != "json"]
    tables = {
        f"types.t{at}": {f"c{i}": column for i, column in enumerate(columns[at : at + 23])}
        for at in range(0, len(columns), 23)
    }
    with source.connect() as session:
        session.sql(f"{LOOSE}; CREATE DATABASE types CHARACTER SET utf8mb4")
        for name, table in tables.items():
            session.sql(
                f"CREATE TABLE {name} (id INT, {', '.join(f'{c} {column.type}' for c, column in table.items())})"
            )
            session.sql(
                f"INSERT INTO {name} VALUES "
                + ", ".join(
                    f"({i}, {', '.join(str(c.edges[i]) if i < len(c.edges) else draw(rng, c) for c in table.values())})"
                    for i in range(40)
                )
            )
    return tables


@flavours(full=[MYSQL, MARIADB_11], soak=ALL)
@pytest.mark.timeout(600)
def test_the_comparison_sees_differences_that_the_text_of_a_value_hides(world):
    site = Site(world)
    source = site.source
    make_all_types(source)
    pairs = [
        ("FLOAT", "16777215", "16777200"),
        ("DOUBLE", "-1.2345678901234567e-100", "-1.2345678901234569e-100"),
        ("ENUM('', 'a')", "1", "0"),
    ]
    if not source.is_mariadb:
        pairs += [("JSON", "JSON_ARRAY(DATE '2026-02-28')", "JSON_ARRAY('2026-02-28')")]
    changes = {}
    for i, (type_, right, wrong) in enumerate(pairs):
        source.sql(f"CREATE TABLE shop.t{i} (c {type_}); INSERT INTO shop.t{i} VALUES ({right})")
        changes[f"t{i}"] = f"UPDATE shop.t{i} SET c = {wrong}"
    if source.is_mariadb:
        source.sql(
            "CREATE TABLE shop.price (p INT) WITH SYSTEM VERSIONING; INSERT INTO shop.price VALUES (1); "
            "UPDATE shop.price SET p = 2"
        )
        changes["price"] = "DELETE HISTORY FROM shop.price"
    replica = site.replica("db2")
    rejoin = "replica", "rejoin", replica.address, "--db-user", "ops"
    compare_all = f"ALTER SERVER {replica.port} SET unfinished_work = 4"  # as after a copy
    site.cluster.any().sql(compare_all)
    site.cluster.holdfast(*rejoin, quiet=True)
    for table, change in changes.items():
        replica.locally(f"{LOOSE}; {change}")
        site.cluster.any().sql(compare_all)
        site.cluster.refused(f"data_differs: `{table}`", *rejoin)
        source.sql(f"DROP TABLE shop.{table}")
        replica.sql("START REPLICA")
        replica.catch_up(source)


ODD_TABLES = r"""
    CREATE DATABASE `we ird``.ö`;
    CREATE TABLE `we ird``.ö`.`t'a ü` (`c``ö` FLOAT);
    INSERT INTO `we ird``.ö`.`t'a ü` VALUES (12345.67);
    CREATE TABLE shop.odd (id INT AUTO_INCREMENT PRIMARY KEY, e ENUM('', 'a'), j JSON, b LONGBLOB,
                           twice INT AS (e * 2) STORED, thrice INT AS (e * 3) VIRTUAL);
    INSERT INTO shop.odd (id, e, j, b) VALUES (0, 0, '{"ü": [0.1, "\\n"]}', REPEAT('x', 3000000)), (1, 1, NULL, '');
    USE shop; CREATE TRIGGER spoil BEFORE INSERT ON odd FOR EACH ROW SET NEW.b = NULL"""
MARIADB_TABLES = """
    CREATE SEQUENCE shop.numbers; CREATE TABLE shop.bills (id INT DEFAULT NEXTVAL(shop.numbers));
    INSERT INTO shop.bills VALUES (), ();
    CREATE TABLE shop.hidden (id INT, h FLOAT INVISIBLE); INSERT INTO shop.hidden (id, h) VALUES (1, 16777215);
    CREATE TABLE shop.price (id INT PRIMARY KEY, p FLOAT) WITH SYSTEM VERSIONING;
    CREATE TABLE shop.named (id INT, p FLOAT, s TIMESTAMP(6) AS ROW START, e TIMESTAMP(6) AS ROW END,
                             PERIOD FOR SYSTEM_TIME (s, e)) WITH SYSTEM VERSIONING PARTITION BY SYSTEM_TIME;
    INSERT INTO shop.price VALUES (1, 52.520008); INSERT INTO shop.named (id, p) VALUES (1, 52.520008);
    UPDATE shop.price SET p = p + 1; UPDATE shop.named SET p = p + 1"""


@flavours(default=MARIADB, full=MYSQL_5_7, soak=ALL)
@pytest.mark.timeout(600)
def test_a_dump_copies_each_value_and_the_history_exactly(world):
    site = Site(world)
    source = site.source
    tables = make_all_types(source, with_json=source.is_mariadb)  # MySQL's JSON has values that no text can give
    source.sql(f"{LOOSE}; {ODD_TABLES}")
    queries = [
        f"SELECT {', '.join(selected(column, c) for c, column in table.items())} FROM {name} ORDER BY id"
        for name, table in tables.items()
    ] + ["SELECT id, e + 0, j, CRC32(b), twice FROM shop.odd"]
    if source.is_mariadb:
        source.sql(MARIADB_TABLES)
        queries += [
            "SELECT * FROM shop.numbers",
            "SELECT h * 1e0 FROM shop.hidden",
            "SELECT p * 1e0, s, e FROM shop.named FOR SYSTEM_TIME ALL ORDER BY s",
            "SELECT p * 1e0, row_start, row_end FROM shop.price FOR SYSTEM_TIME ALL ORDER BY row_start",
        ]
    donor = source
    if not source.has_old_words:  # or else it would be CLONE
        source.sql("CREATE TABLE shop.plain (id INT) ENGINE=MyISAM")
        donor = site.replica("db3")
    new = site.empty_server("db2")
    add(site.cluster, new, "--from", donor, "--yes")
    # Without a key, a replica finds the row only if all its bytes are equal.
    source.sql(f"{LOOSE}; " + "".join(f"UPDATE {name} SET id = id + 100;" for name in tables))
    if source.is_mariadb:
        source.sql("UPDATE shop.price SET p = 7; UPDATE shop.named SET p = 7")
    new.catch_up(source)
    for query in queries:
        assert new.sql(query) == source.sql(query), query


@flavours(full=[MYSQL_5_7])
def test_a_dump_ends_at_a_json_document_that_it_would_change(world):
    site = Site(world)
    new = site.empty_server("db2")
    for value in "1.50", "DATE '2026-02-28'":
        site.source.sql(
            "DROP TABLE IF EXISTS shop.j; CREATE TABLE shop.j (j JSON); "
            f"INSERT INTO shop.j VALUES (JSON_OBJECT('p', {value}))"
        )
        site.cluster.refused("dump_inexact: `shop`.`j`", *words(new, "--yes", "--no-checksum"))


@flavours(full=[MARIADB])
def test_a_history_that_cannot_be_loaded_is_refused_before_anything_is_destroyed(world):
    site = Site(world)
    new = site.empty_server("db2", options=["--secure-timestamp=YES"])
    new.sql("CREATE DATABASE mine; CREATE TABLE mine.t (id INT)")
    site.source.sql("CREATE TABLE shop.price (p INT) WITH SYSTEM VERSIONING")
    site.cluster.refused("server_error: shop.price", *words(new, "--replace", "--yes"))
    site.source.sql(
        "CREATE TABLE shop.exact (p INT, s BIGINT UNSIGNED AS ROW START, e BIGINT UNSIGNED AS ROW END, "
        "PERIOD FOR SYSTEM_TIME (s, e)) WITH SYSTEM VERSIONING"
    )
    site.cluster.refused("dump_inexact: shop.exact", *words(new, "--replace", "--yes"))
    assert new.sql("SHOW TABLES FROM mine")


@flavours(full=MARIADB, soak=[MYSQL_5_7, MARIADB_11])
def test_what_a_dump_would_change_or_leave_out_is_refused_before_anything_is_destroyed(world):
    site = Site(world)
    source, new = site.source, site.empty_server("db2")
    new.sql("CREATE DATABASE mine; CREATE TABLE mine.t (id INT)")
    source.sql("CREATE DATABASE IF NOT EXISTS sys; SET GLOBAL time_zone = '+09:00'")
    for table, rest, reason in [
        ("shop.t", "(c ENUM('?', '👍 yes')) CHARSET utf8mb4", "shop.t.c"),
        ("shop.t", "(c SET('new', '🔥') NOT NULL) CHARSET utf8mb4", "shop.t.c"),
        ("shop.t", "(c VARCHAR(8) NOT NULL DEFAULT '📦') CHARSET utf8mb4", "shop.t.c"),
        ("shop.t", "(c FLOAT DEFAULT 1234567.5)", "shop.t.c"),
        ("shop.t", "(c FLOAT NOT NULL DEFAULT 1234567.5); INSERT INTO shop.t VALUES (1)", "shop.t.c"),
        ("shop.t", ZONED, "shop.t.d"),
        ("shop.t", "(ts TIMESTAMP NULL, d DATE AS (DATE(ts)) STORED)", "shop.t.d"),
        ("shop.t", "(c INT) ENGINE=MEMORY", "InnoDB"),
        ("sys.mine", "(c INT)", "sys.mine"),
    ]:
        source.sql(f"CREATE TABLE {table} {rest}")
        site.cluster.refused(f"dump_inexact|not_innodb: {reason}", *words(new, "--replace", "--yes"))
        source.sql(f"DROP TABLE {table}")
    source.sql("CREATE DATABASE Sys")
    table = "Sys.t"
    assert new.sql("SHOW TABLES FROM mine")

    source.sql(
        f"CREATE TABLE {table} (e ENUM('?', 'a'',''b'), s SET('why?', 'x'), c CHAR(4) DEFAULT 'ü?', "
        f"f FLOAT DEFAULT 0.1, CHECK (f > 0)) CHARSET utf8mb4; INSERT INTO {table} VALUES (); "
        "CREATE TABLE shop.child (o INT, FOREIGN KEY (o) REFERENCES orders (id) ON DELETE RESTRICT); "
        "CREATE TABLE shop.unused (f FLOAT NOT NULL DEFAULT 1.5); SET GLOBAL event_scheduler = OFF"
    )
    gtids = source.gtids()
    said = site.cluster.json(*words(new, "--replace", "--yes", "--accept-data-loss=test"))
    assert said["not_compared"] == ["the default of shop.unused.f"]
    assert new.sql(f"SELECT * FROM {table}") == source.sql(f"SELECT * FROM {table}")
    assert source.gtids() == gtids


@flavours(full=[MYSQL, MARIADB], soak=ALL)
@pytest.mark.timeout(600)
def test_the_comparison_sees_definitions_that_look_alike_and_says_what_it_leaves_out(world):
    site = Site(world)
    source = site.source
    source.sql("CREATE TABLE shop.cache (id INT) ENGINE=MEMORY; CREATE DATABASE IF NOT EXISTS sys")
    replica = site.replica("db2")
    rejoin = "replica", "rejoin", replica.address, "--db-user", "ops"
    compare_all = f"ALTER SERVER {replica.port} SET unfinished_work = 4"  # as after a copy
    key = "(c INT, FOREIGN KEY (c) REFERENCES shop.orders (id) ON DELETE {})"
    cases = [
        ("shop.t", "(c ENUM('{}')) CHARSET utf8mb4", "👍", "?", "shop.t.c"),
        ("shop.t", "(c CHAR(1) DEFAULT '{}') CHARSET utf8mb4", "📦", "?", "shop.t.c"),
        ("shop.t", "(c FLOAT DEFAULT {})", "1234567.5", "1234570", "shop.t.c"),
        ("shop.t", key, "CASCADE", "SET NULL", "shop.t"),
        ("shop.t", "(c INT{})", ", CHECK (c > 0)", "", "shop.t"),
        ("sys.t", "(c INT); INSERT INTO sys.t VALUES ({})", "1", "2", "`sys`.`t`"),
    ]
    for table, rest, right, wrong, reason in cases[:-2] + cases[-1:] if world.flavour == MYSQL_5_7 else cases:
        source.sql(f"CREATE TABLE {table} {rest.format(right)}")
        replica.catch_up(source)
        replica.locally(f"DROP TABLE {table}; CREATE TABLE {table} {rest.format(wrong)}")
        site.cluster.any().sql(compare_all)
        site.cluster.refused(f"data_differs: {reason}", *rejoin)
        source.sql(f"DROP TABLE {table}")
        replica.sql("START REPLICA")

    soon = "CREATE EVENT shop.once ON SCHEDULE AT '2037-01-0{}' DISABLE DO DO 1"
    for statement in (
        f"CREATE TABLE shop.days {ZONED}",
        soon.format(1),  # MySQL would store a semicolon with an event
        "CREATE EVENT shop.night ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DISABLE DO DO 1",
    ):
        source.sql(statement)
    replica.catch_up(source)
    cases = [
        ("ALTER USER clerk ACCOUNT LOCK", "ALTER USER clerk ACCOUNT UNLOCK", "account clerk.%"),
        ("ALTER USER clerk REQUIRE SSL", "ALTER USER clerk REQUIRE NONE", "account clerk.%"),
        (
            "GRANT SELECT ON shop.orders TO clerk WITH GRANT OPTION",
            "REVOKE GRANT OPTION ON shop.orders FROM clerk",
            "'clerk'",
        ),
        ("DROP EVENT shop.once", soon.format(1), "event shop.once"),
        (
            *(f"ALTER EVENT shop.night ON SCHEDULE EVERY 1 DAY STARTS '2037-01-0{day}'" for day in (2, 1)),
            "event shop.night",
        ),
    ]
    if not source.has_old_words:
        for server in source, replica:
            server.sql("SET GLOBAL partial_revokes = ON")
        source.sql("GRANT INSERT ON *.* TO clerk")
        replica.catch_up(source)
        cases += [
            ("REVOKE INSERT ON shop.* FROM clerk", "GRANT INSERT ON shop.* TO clerk", "clerk"),
            ("REVOKE SELECT ON shop.* FROM ops", "GRANT SELECT ON shop.* TO ops", "SELECT"),
        ]
    for change, back, reason in cases:
        replica.locally(change)
        site.cluster.refused(f"data_differs|missing_privilege: {reason}", *rejoin)
        replica.locally(back)
    for server in source, replica:  # an account that sees nothing finds no difference
        server.locally("REVOKE SELECT ON *.* FROM ops; GRANT SELECT ON mysql.* TO ops")
        site.cluster.refused(f"missing_privilege: SELECT on {server.address}", *rejoin)
        server.locally("REVOKE SELECT ON mysql.* FROM ops; GRANT SELECT ON *.* TO ops")
    assert site.cluster.json(*rejoin)["not_compared"] == ["the rows of shop.cache", "the index on shop.days.d"]
