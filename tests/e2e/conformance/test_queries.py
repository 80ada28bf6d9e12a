"""A source and a node get the queries that replicas and readers send when they connect, and have to answer alike."""

import re
import uuid
from pathlib import Path

from harness import ALL, BOTH, MYSQL_9_7, PASSWORD, SqlError, flavours, wait_for, wait_until
from harness.sql import Session

from .differences import DIFFERENCES

# The columns and variables whose values may differ, and the row of the table of differences that says why.
MAY_DIFFER = {
    r"server_id|server_uuid|version|hostname|timestamp|user\b|connection_id|grants|uptime|read_only": "identity",
    r"rpl_semi_sync": "acks",
}
RENAMED_STATEMENTS = re.compile(r"SHOW (MASTER|BINARY LOG) ", re.I)  # a node knows both names: the row `eras`


def statements_of_readers(source):
    both, mysql, mariadb = re.split(r"--.*\n", (Path(__file__).parent / "readers.sql").read_text())[1:]
    return (both + (mariadb if source.is_mariadb else mysql)).splitlines()


def statements_of_a_replica(world, source):
    """What a real replica and mysqlbinlog of this version send, with each setting that adds a statement."""
    cable = world.cable(source)
    options = ["--replicate-events-marked-for-skip=FILTER_ON_MASTER"] * source.is_mariadb
    replica = world.server("replica", options=options)
    replica.enable_semi_sync_replica()
    for place in None, source.position():
        replica.replicate_from(cable, at=place, tls=False)
        wait_until(lambda: replica.replicates() and replica.replica_status()["Source_Log_File"])
    if source.is_mariadb:
        replica.sql(
            "STOP SLAVE; CHANGE MASTER TO MASTER_USE_GTID=slave_pos; START SLAVE UNTIL master_gtid_pos='0-1-99'"
        )
        wait_until(lambda: "slave_until_gtid" in str(cable.statements))
    replica.stop()
    world.run(
        *(source.bin / "mysqlbinlog", "--no-defaults", "--read-from-remote-server", "-h", cable.host, "-P", cable.port),
        *("-u", "repl", f"-p{PASSWORD}", source.binlogs()[-1].name),
        quiet=True,
    )
    return [statement.text for statement in cable.statements if not statement.text.startswith("KILL")]


def may_differ(name):
    return any(re.search(pattern, str(name), re.I) for pattern in MAY_DIFFER)


def answer_of(session, statement):
    """The number of the error, or the columns and rows. A value that may differ is replaced by its type."""
    try:
        session.columns = []
        rows = session.sql(statement)
    except SqlError as error:
        return error.args[0]
    is_list = session.columns[:1] == ["Variable_name"]
    return session.columns, [
        [
            type(value) if may_differ(row[0] if is_list and at else column) else value
            for at, (column, value) in enumerate(zip(session.columns, row))
        ]
        for row in rows
    ]


def are_alike(statement, theirs, ours):
    if theirs == 1064 and RENAMED_STATEMENTS.match(statement):
        return not isinstance(ours, int)
    if "rpl_semi_sync" in statement and not isinstance(ours, int):  # it knows both names of these variables too
        return theirs == 1193 or (theirs[0] == ours[0] and all(row in ours[1] for row in theirs[1]))
    return theirs == ours


@flavours(default=BOTH, soak=[*ALL, MYSQL_9_7])
def test_a_node_answers_the_queries_of_a_connecting_reader_like_its_source(world):
    assert set(MAY_DIFFER.values()) <= DIFFERENCES.keys()
    cluster = world.cluster()
    source = world.protected_source(cluster, options=["--collation-server=utf8mb4_bin"])
    cluster[1].sql("GRANT REPLICATION CLIENT ON *.* TO repl")
    source.add_user("repl")
    source.sql("FLUSH BINARY LOGS; CREATE DATABASE d")
    if not source.is_mariadb:  # a set with several UUIDs has line breaks
        source.sql(f"SET gtid_next = '{uuid.UUID(int=1)}:1'; BEGIN; COMMIT; SET gtid_next = AUTOMATIC")
    node = cluster[1]
    statements = statements_of_a_replica(world, source)
    assert len(statements) > 10
    statements += statements_of_readers(source)
    node.wait_files_equal(source)
    wait_for(lambda: node.value("SELECT @@collation_server"), "utf8mb4_bin")
    theirs, ours = (Session(host=at.host, port=at.port, user="repl", password=PASSWORD) for at in (source, node))
    with theirs, ours:
        answers = [(statement, answer_of(theirs, statement), answer_of(ours, statement)) for statement in statements]
    different = [
        f"{text}\n    source: {a!s:.600}\n    node:   {b!s:.600}" for text, a, b in answers if not are_alike(text, a, b)
    ]
    assert not different, "\n".join(different)
