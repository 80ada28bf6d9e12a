"""The simulator's model of MySQL (tests/sim/service/mysqld.h) answers a failover as a real server does."""

import re

from harness import MYSQL_8_4, SqlError, flavours
from harness.programs import built

# These depend on the time, on the identity of the servers, or on the nodes, which this test does not have.
VOLATILE = re.compile(
    "gtid_executed|_Gtid_Set|uuid|^id$|server_id|^Source_(Host|Port|User)$|_Pos$|_File$|^Uptime$|"
    "_clients$|^Source_Retry_Count$|lsn|_State$|^Seconds_Behind",
    re.I,
)


def recorded_statements(world):
    """Yields each statement of the failover's own session, which is the first to appear, and its answer."""
    runner = None
    for record in world.run(built("tests/sim/service/service"), "--record", quiet=True).out.split("\n\f\n")[:-1]:
        head, _, answer = record.partition("\n")
        session, _user, statement = head.split("\t", 2)
        runner = runner or (session if statement.startswith("SET SESSION autocommit") else None)
        if session == runner:
            yield statement, answer


def text(value):
    return "\\N" if value is None else value.decode() if isinstance(value, bytes) else str(value)


def differences(session, statement, answer):
    try:
        rows = [list(map(text, row)) for row in session.sql(statement)]
    except SqlError as error:
        return [] if answer.startswith(f"!{error.args[0]} ") else [error]
    if answer in ("", "-"):  # "-": the simulated source has answered, which has tests of its own
        return rows if answer == "" and rows else []
    columns, *expected = (line.split("\t") for line in answer.split("\n"))
    if columns == ["Variable_name", "Value"]:  # the model has only the variables that Holdfast uses
        return [
            (name, dict(rows).get(name))
            for name, value in expected
            if name not in dict(rows) or (dict(rows)[name] != value and not VOLATILE.search(name))
        ]
    if statement == "SHOW GRANTS":
        return []
    if len(rows) != len(expected):
        return [rows]
    places = [at if name == "-" else session.columns.index(name) for at, name in enumerate(columns)]
    return [
        (name, row[place])
        for row, values in zip(rows, expected)
        for name, place, value in zip(columns, places, values)
        if row[place] != value and not VOLATILE.search(name)
    ]


@flavours(full=MYSQL_8_4)
def test_a_real_replica_gives_the_answers_of_the_model(world):
    source, replica = world.server("source"), world.server("replica")
    source.add_user("repl", "REPLICATION SLAVE ON *.*")
    source.add_user("holdfast", "ALL ON *.*")
    replica.replicate_from(source, tls=False)
    replica.catch_up(source)
    if not replica.sql("SHOW VARIABLES LIKE 'rpl_semi_sync_source_enabled'"):
        replica.sql("INSTALL PLUGIN rpl_semi_sync_source SONAME 'semisync_source.so'")
    replica.sql(
        "SET GLOBAL super_read_only = ON, event_scheduler = OFF, rpl_semi_sync_source_enabled = OFF, "
        "rpl_semi_sync_source_timeout = DEFAULT, sync_binlog = 1, innodb_flush_log_at_trx_commit = 1"
    )
    found, count = {}, 0
    with replica.connect(timeout=10) as session:
        for statement, answer in recorded_statements(world):
            count += 1
            if different := differences(session, statement, answer):
                found[statement] = answer, different
    assert not found, "\n".join(
        f"{statement}\n  model: {answer!r}\n  real: {real}" for statement, (answer, real) in found.items()
    )
    assert count > 61 and not replica.read_only and not replica.sql("SHOW REPLICA STATUS")
