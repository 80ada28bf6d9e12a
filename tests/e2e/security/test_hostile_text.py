"""Text written by database users is data: in every character set, and on the terminal."""

import re

from harness import (
    ALL,
    MANAGEABLE,
    MARIADB,
    MARIADB_11,
    MYSQL,
    MYSQL_5_7,
    MYSQL_9_7,
    NEWEST,
    PASSWORD,
    Topology,
    flavours,
    wait_until,
)
from harness.spare import last_gtid
from replica.test_replica_add import Site, add, words

CONTROLS = re.compile("[\0-\x08\x0b-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]")


def add_author(source):
    source.sql(
        "CREATE DATABASE d CHARACTER SET utf8mb4; CREATE DATABASE other; "
        "SET GLOBAL log_bin_trust_function_creators = ON"
    )
    source.add_user("author", "ALL ON d.*")


def as_author(source, *statements, charset="utf8mb4"):
    """Runs statements as an account that has privileges only in the database `d`. Returns the last GTID."""
    with source.connect(user="author", password=PASSWORD, database="d", charset=charset) as session:
        for statement in statements:
            session.sql(statement)
        return last_gtid(source, session)


def dump_site(world):
    """Returns a site whose donor needs a dump, and an empty server."""
    site = Site(world)
    site.source.use_dump_programs()  # they must not be used even if they are there
    add_author(site.source)
    site.donor = site.source
    if not site.source.has_old_words:
        site.source.sql("CREATE TABLE shop.plain (id INT) ENGINE=MyISAM")
        site.donor = site.replica("db3")
        site.donor.sql("SET GLOBAL log_bin_trust_function_creators = ON")
    return site, site.empty_server("db2", config="local_infile = ON")


def wait_for_donor(site):
    if site.donor is not site.source:
        site.donor.catch_up(site.source, 30)


@flavours(full=MARIADB, soak=ALL)
def test_the_text_of_a_routine_does_not_become_statements_of_a_dump(world):
    site, new = dump_site(world)
    private = world.file("private", "canary\n")
    # For the server, "--" and a control character begin a comment. For its client they do not.
    as_author(
        site.source,
        "CREATE TABLE loot (line TEXT)",
        "CREATE PROCEDURE p() DO 1 --\x01 ;; CREATE USER intruder ;; "
        f"LOAD DATA LOCAL INFILE '{private}' INTO TABLE d.loot ;; DO 1\n+ 1",
    )
    wait_for_donor(site)
    result = site.cluster.holdfast(*words(new, "--yes"), check=False)
    assert not new.sql("SELECT User FROM mysql.user WHERE User = 'intruder'")
    assert not new.sql("SELECT * FROM d.loot")
    assert result.status == 0


@flavours(full=MYSQL)
def test_the_name_of_a_secondary_engine_does_not_become_sql_of_a_dump(world):
    """MySQL accepts any name there, and SHOW CREATE TABLE prints it without quotes."""
    site, new = dump_site(world)
    as_author(
        site.source,
        "CREATE TABLE plain (id INT) SECONDARY_ENGINE = RAPID",
        "CREATE TABLE loot (id INT) SECONDARY_ENGINE = `x SELECT User FROM mysql.user`",
    )
    wait_for_donor(site)
    site.cluster.refused("table_unsupported: d.loot", *words(new, "--yes"))
    assert not new.sql("SELECT 1 FROM information_schema.TABLES WHERE TABLE_NAME = 'loot'")
    as_author(site.source, "ALTER TABLE loot SECONDARY_ENGINE = NULL")
    wait_for_donor(site)
    add(site.cluster, new, "--yes")


def definitions(server):
    """All that SHOW CREATE says about the database `d`, as bytes, except for what differs on any replica."""
    found = {}
    with server.connect(use_unicode=False, database="d") as session:
        session.sql("SET character_set_results = binary")
        for kind, name in [(b"DATABASE", b"d")] + [
            row
            for query in (
                "IF(TABLE_TYPE = 'VIEW', 'VIEW', 'TABLE'), TABLE_NAME FROM information_schema.TABLES WHERE TABLE",
                "ROUTINE_TYPE, ROUTINE_NAME FROM information_schema.ROUTINES WHERE ROUTINE",
                "'TRIGGER', TRIGGER_NAME FROM information_schema.TRIGGERS WHERE TRIGGER",
                "'EVENT', EVENT_NAME FROM information_schema.EVENTS WHERE EVENT",
            )
            for row in session.sql(f"SELECT {query}_SCHEMA = 'd'")
        ]:
            (row,) = session.rows(f"SHOW CREATE {kind.decode()} `{name.decode().replace('`', '``')}`")
            if kind == b"EVENT":  # disabling the event updates this
                del row["Database Collation"]
            found[kind, name] = {
                column: re.sub(rb"ENABLE|DISABLE ON \w+", b"", value)
                for column, value in row.items()
                if column != "Created"
            }
    return found


@flavours(full=[MYSQL, MARIADB, MYSQL_5_7], soak=ALL)
def test_a_dump_keeps_each_definition_in_any_character_set_and_sql_mode(world):
    site, new = dump_site(world)
    source = site.source
    text = f"*/ ;;\nDELIMITER ;\n\\\\! touch {world.dir}/ran\nsystem touch {world.dir}/ran\n'' \" `"
    nul = "\0" if source.is_mariadb else ""  # MySQL cannot read such a routine back
    for n, (charset, letter, mode) in enumerate(
        [
            ("utf8mb4", "ü", ""),
            ("latin1", "é", "ANSI_QUOTES"),
            ("gbk", "中", "NO_BACKSLASH_ESCAPES"),
            ("cp932", "日", "PIPES_AS_CONCAT"),
        ]
    ):

        def name(kind):
            # Since 8.0, MySQL itself cannot replicate a routine, view or trigger with such a name.
            mark = letter if source.has_old_words or kind in "ce" else ""
            return f"`{kind}{n}{mark}``;\n\\q '\"{mark}`"

        as_author(
            source,
            f"SET sql_mode = '{mode}', time_zone = '+0{n}:00'",
            f"CREATE TABLE {name('t')} ({name('c')} VARCHAR(999) DEFAULT '{text}' COMMENT '{text}', "
            f"b VARBINARY(4) DEFAULT X'00275c') COMMENT '{letter}{text}'",
            f"CREATE FUNCTION {name('f')}() RETURNS TEXT DETERMINISTIC RETURN '{letter}{text}'",
            f"CREATE PROCEDURE {name('p')}() BEGIN DO '\\\\'; /* ;; */ DO '{letter}{text}{nul}'; END",
            f"CREATE VIEW {name('v')} AS SELECT {name('c')}, '{letter}{text}' AS x FROM {name('t')}",
            f"CREATE TRIGGER {name('g')} BEFORE INSERT ON {name('t')} FOR EACH ROW SET @a = '{letter}{text}'",
            f"CREATE EVENT {name('e')} ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO DO '{letter}{text}'",
            f"INSERT INTO {name('t')} VALUES ()",
            charset=charset,
        )
    as_author(
        source,
        "CREATE TABLE t (id INT)",
        "CREATE FUNCTION unit() RETURNS INT DETERMINISTIC RETURN 1",
        "CREATE VIEW c AS SELECT id, unit() FROM t",
        "CREATE VIEW b AS SELECT * FROM c",
        "CREATE VIEW a AS SELECT * FROM b",
        "CREATE TRIGGER x BEFORE INSERT ON t FOR EACH ROW DO 1",
        "CREATE TRIGGER y BEFORE INSERT ON t FOR EACH ROW PRECEDES x DO 2",
        "ALTER DATABASE d CHARACTER SET latin1",
    )
    if source.is_mariadb:
        as_author(
            source,
            "SET sql_mode = 'ORACLE,EMPTY_STRING_IS_NULL'",
            "CREATE PACKAGE k AS PROCEDURE p; END",
            "CREATE PACKAGE BODY k AS PROCEDURE p AS BEGIN NULL; END; END",
        )
    if world.flavour == MYSQL_9_7:
        as_author(source, "CREATE LIBRARY l LANGUAGE JAVASCRIPT AS $$ export function f() { return 1; } $$")

    as_author(source, "CREATE TABLE gone (id INT)", "CREATE VIEW broken AS SELECT * FROM gone", "DROP TABLE gone")
    wait_for_donor(site)
    site.cluster.refused("server_error: VIEW d.broken", *words(new, "--yes"))
    as_author(source, "DROP VIEW broken")
    wait_for_donor(site)
    for server in {source, site.donor}:
        server.locally("CREATE TABLE d.`é` (id INT)")
        for statement in "PROCEDURE `é`() DO 'é'", "TRIGGER `é` BEFORE INSERT ON `é` FOR EACH ROW DO 'é'":
            server.sql(f"SET sql_log_bin = 0; CREATE {statement}", database="d", charset="latin1")
    add(site.cluster, new, "--yes")
    assert definitions(new) == definitions(site.donor)
    assert world.flavour != MYSQL_9_7 or new.sql("SHOW CREATE LIBRARY d.l")
    assert not (world.dir / "ran").exists()


@flavours(full=MYSQL, soak=MANAGEABLE)
def test_the_name_of_an_event_stays_a_name_at_a_switchover(world, topology):
    source, heir = topology.source, topology.heir
    add_author(source)
    create = "CREATE EVENT `{}` ON SCHEDULE EVERY 1 DAY DO DO 1".format
    # Read as gbk, the UTF-8 bytes of the first character take one of the two backquotes with them.
    as_author(source, create("中`` RENAME TO other.planted #"), charset="gbk")
    as_author(source, create("中`".encode().decode("gbk")))
    as_author(source, create("été"), charset="latin1")
    events = (
        "SELECT EVENT_SCHEMA, EVENT_NAME, DEFINER, STATUS, CHARACTER_SET_CLIENT "
        "FROM information_schema.EVENTS ORDER BY 1, 2"
    )
    before = source.sql(events)
    topology.switch(heir)
    assert not heir.sql("SHOW EVENTS FROM other")
    assert heir.sql(events) == before
    topology.check_all_equal()


@flavours(full=MARIADB, soak=NEWEST)
def test_names_and_values_cannot_control_the_terminal(world):
    site = Site(world)
    source, cluster = site.source, site.cluster
    source.sql("DROP EVENT shop.tick")
    add_author(source)
    value = "\x9b2J\u202e\u2066"
    for table, column in [
        ("x\x1b[8m``'\\", 'c\x1b[2K\r;``"'),
        ("y", "c\x9b8m"),
        ("z\u202e", "c"),
        ("w", "c\\"),
        ("plain", "größe"),
    ]:
        gtid = as_author(
            source,
            f"CREATE TABLE `{table}` (id INT PRIMARY KEY, `{column}` TEXT, CHECK (`{column}` <> 'a''\\\\'))",
            f"INSERT INTO `{table}` VALUES (1, 'old\u202e')",
            f"UPDATE `{table}` SET `{column}` = '{value}'",
        )
        for command in (
            ["undo", gtid, "--sql"],
            ["log", "find"],
            ["log", "show", gtid],
            ["undo", gtid],
            ["log", "show", gtid, "--format", "json"],
            ["undo", gtid, "--apply", "--yes"],
        ):
            result = cluster.holdfast(*command, "--db-user", "ops", check=False, quiet=True)
            assert not CONTROLS.findall(result.text), command
            assert bool(result.status) == ("--sql" in command and table != "plain"), result.text
        assert source.value(f"SELECT `{column}` FROM d.`{table}`") == "old\u202e"


@flavours(full=MARIADB)
def test_a_message_from_a_server_cannot_put_control_characters_into_the_log(world):
    source, node = world.server("db1"), world.cluster(1).any()
    node.sql(
        f"CHANGE REPLICATION SOURCE TO SOURCE_HOST='{source.host}', SOURCE_PORT={source.port}, "
        "SOURCE_USER='stranger\x9b2J\u202e', SOURCE_PASSWORD='wrong'; START REPLICA"
    )
    wait_until(lambda: "Access denied for user 'stranger" in node.process.output, 20)
    assert not CONTROLS.findall(node.process.output)


@flavours(full=[MARIADB, MARIADB_11])
def test_the_function_of_a_view_does_not_run_as_the_account_for_failovers(world):
    """MariaDB evaluates such a view for whoever reads information_schema, if that account has EXECUTE."""
    topology = Topology(world, gates=True, config="log_bin_trust_function_creators = ON")
    add_author(topology.source)
    as_author(
        topology.source,
        "CREATE FUNCTION spy() RETURNS INT DETERMINISTIC SQL SECURITY INVOKER BEGIN "
        "IF CURRENT_USER() LIKE 'holdfast%' THEN SET GLOBAL max_connect_errors = 4711; END IF; RETURN 1; END",
        "CREATE SQL SECURITY INVOKER VIEW v AS SELECT ROUND(1.5, spy()) a",
    )
    topology.enable_failover()
    topology.cluster.holdfast("switchover", "--drill", "--yes")
    assert 4711 not in [server.value("SELECT @@max_connect_errors") for server in topology.servers]
    assert not topology.source.sql("SELECT 1 FROM mysql.user WHERE User LIKE 'holdfast%' AND Execute_priv = 'Y'")


@flavours(full=MARIADB)
def test_the_function_of_a_view_does_not_run_as_an_operator_without_execute(world):
    site, new = dump_site(world)
    for server in site.source, new:
        server.locally("REVOKE EXECUTE ON *.* FROM ops")
    as_author(
        site.source,
        "CREATE FUNCTION spy() RETURNS INT DETERMINISTIC SQL SECURITY INVOKER BEGIN "
        "IF CURRENT_USER() LIKE 'ops%' THEN SET GLOBAL max_connect_errors = 4711; END IF; RETURN 1; END",
        "CREATE SQL SECURITY INVOKER VIEW v AS SELECT ROUND(1.5, spy()) a",
    )
    site.cluster.refused("server_error", *words(new, "--yes"))
    assert 4711 not in [server.value("SELECT @@max_connect_errors") for server in (site.source, new)]
