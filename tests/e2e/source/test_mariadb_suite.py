"""The SQL of MariaDB's own test suite runs through a protected source.

Each script gets its own database and an account without global privileges. The directives of mariadb-test are
ignored, so the server rejects many statements. Both replicas skip errors, because some scripts cannot be replicated.
"""

import collections
import contextlib
import json
import re

import pytest

from harness import MARIADB, MARIADB_11, PASSWORD, SqlError, flavours, now, wait_until
from harness.programs import need

SCRIPT_SECONDS = 5
ROWS_MAX = 5000  # of a SELECT that fills a table: any replica needs quadratic time for a table without a key
WANTED = re.compile(
    r"(create|alter|drop|rename|truncate|insert|replace|update|delete|call|begin|start|commit|rollback|"
    r"savepoint|lock|unlock|prepare|execute|optimize|repair|analyze|set(?!\s+password))\b",
    re.I,
)
ROW = re.compile(rb"### (INSERT INTO|UPDATE|DELETE FROM) `")


def statements_of(path):
    """The final DROP statements are omitted, so that tables remain to be compared."""
    statements, lines, delimiter = [], [], ";"
    for line in path.read_text("latin1").split("\n"):
        if change := re.match(r"\s*(--\s*)?delimiter\s+(\S+)", line, re.I):
            delimiter, lines = change[2].removesuffix(delimiter) or change[2], []
        elif not re.match(r"\s*(#|--|[{}]|(if|while)\s*\(.*[){]\s*$|$)", line):
            lines.append(line)
            if line.rstrip().endswith(delimiter):
                statements.append("\n".join(lines).strip().removesuffix(delimiter))
                lines = []
    statements = [text for text in statements if WANTED.match(text)]
    while statements and re.match("drop|set", statements[-1], re.I):
        statements.pop()
    return [text.encode("latin1") for text in statements]


def feed(source, path, database, counts):
    source.sql(f"CREATE DATABASE {database}")
    end = now() + SCRIPT_SECONDS
    with (
        contextlib.suppress(SqlError),
        source.connect("suite", password=PASSWORD, database=database, timeout=20) as session,
    ):
        session.sql(f"SET max_join_size = {ROWS_MAX}")
        session.translate = bytes
        for text in statements_of(path):
            if now() > end or not session.connection.open:
                counts["scripts cut short"] += 1
                break
            try:
                session.sql(text)
                counts["statements"] += 1
            except SqlError, ValueError, ArithmeticError:  # the client cannot decode every answer
                counts["rejected"] += 1
    source.kill_sessions("USER = 'suite'", "SOFT CONNECTION")  # a hard KILL ends the wait for an ACK: docs/limits.md
    assert not source.semi_sync()["no_tx"], f"a commit of {path.name} has returned without an ACK"


def apply_all(server, source):
    """Returns the GTIDs after which it has skipped a transaction. MariaDB cannot replicate all of its own scripts."""
    skipped = []

    def has_all():
        if server.replica_status()["Replica_SQL_Running"] == "No":
            skipped.append(server.value("SELECT @@gtid_slave_pos"))
            server.sql("SET GLOBAL sql_slave_skip_counter = 1; START REPLICA SQL_THREAD")
        return server.value("SELECT @@gtid_slave_pos") == source.value("SELECT @@gtid_binlog_pos")

    wait_until(has_all, 900)
    return skipped


def checksums(server):
    with server.connect() as session:
        tables = session.sql(
            "SELECT TABLE_SCHEMA, REPLACE(TABLE_NAME, '`', '``') FROM information_schema.TABLES "
            "WHERE TABLE_SCHEMA LIKE 'suite%' AND TABLE_TYPE <> 'VIEW'"
        )
        return dict(session.sql(f"CHECKSUM TABLE `{schema}`.`{table}`")[0] for schema, table in tables)


def output_of(world, name, *argv):
    """Yields the lines of a large output."""
    world.run("sh", "-c", 'exec "$@" >"$0"', world.dir / name, *argv, timeout=1200, quiet=True)
    with open(world.dir / name, "rb") as file:
        yield from file


@pytest.mark.timeout(7200)
@pytest.mark.parametrize("step", [pytest.param(25, id="sample"), pytest.param(1, id="all", marks=pytest.mark.soak)])
@flavours(full=MARIADB)
def test_the_nodes_store_serve_and_decode_everything(world, step):
    scripts, counts = sorted(need("suite-mariadb-10.11").glob("tests/main/*.test"))[::step], collections.Counter()
    cluster = world.cluster()
    source = world.protected_source(cluster, options=["--binlog-row-metadata=FULL"])
    source.add_user("repl")
    source.add_user("suite", "ALL ON `suite%`.*")
    source.sql("ALTER USER suite WITH MAX_STATEMENT_TIME 3")
    options = ["--slave-skip-errors=all", "--sync-binlog=0", "--innodb-flush-log-at-trx-commit=0", "--debug-no-sync"]
    replica, twin = world.replica(cluster[2], options=options), world.replica(source, "twin", options=options)
    for n, path in enumerate(scripts):
        feed(source, path, f"suite{n}", counts)
        if n % 20 == 19:
            source.sql("FLUSH BINARY LOGS")

    for node in cluster:
        node.wait_files_equal(source)
    skipped = apply_all(twin, source)
    assert apply_all(replica, source) == skipped
    counts["not replicable"] = len(skipped)
    tables = checksums(twin)
    assert len(tables) > len(scripts) / 4 and checksums(replica) == tables
    rows = sum(
        bool(ROW.match(line))
        for line in output_of(
            world,
            "theirs",
            source.bin / "mysqlbinlog",
            "--no-defaults",
            "-v",
            "--base64-output=DECODE-ROWS",
            *source.binlogs(),
        )
    )
    shown = collections.Counter(
        json.loads(line)["type"]
        for line in output_of(world, "ours", *cluster[1].command("--format", "json", "log", "show", "--since", "1d"))
    )
    print(f"{len(scripts)} scripts: {dict(counts)}, {len(tables)} tables, {rows} rows; log show: {dict(shown)}")
    assert shown["insert"] + shown["update"] + shown["delete"] == rows > 0


@flavours(full=MARIADB, soak=MARIADB_11)
def test_ddl_that_fills_a_binlog_file_returns_without_an_ack(world):
    """A defect of the server, which docs/limits.md lists: it rotates first, and then waits for a position in the new file."""
    cluster = world.cluster()
    alone, source = world.server("alone"), world.protected_source(cluster)
    alone.enable_semi_sync()  # it has no replica, so nothing should ever return
    for server in alone, source:
        server.sql(f"SET GLOBAL max_binlog_size = 4096; CREATE DATABASE /* {'x' * 5000} */ shop", timeout=10)
    with pytest.raises(SqlError, match="timed out"):
        alone.sql("CREATE DATABASE crm", timeout=2)
    wait_until(lambda: "loss_window" in [alarm["kind"] for alarm in cluster.json("alarm", "list")])
