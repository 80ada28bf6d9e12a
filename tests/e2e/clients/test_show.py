"""A node answers SHOW and SELECT as a real server does: with the same columns, or with the same error."""

import re

import pytest

from harness import BOTH, MARIADB, MYSQL, MYSQL_8_4, MYSQL_9_7, NEWEST, SqlError, flavours, wait_until
from harness.sql import Session

EVERYWHERE = [
    "SHOW BINLOG EVENTS",
    "SHOW BINLOG EVENTS FROM 4 LIMIT 1, 2",
    "SHOW BINLOG EVENTS IN 'nosuch.000001'",
    "SHOW BINARY LOGS",
    "SHOW PROCESSLIST",
    "SHOW FULL PROCESSLIST",
    "SHOW VARIABLES LIKE 'server_id'",
    "SHOW GLOBAL STATUS LIKE 'Uptime'",
    "SHOW WARNINGS",
    "SHOW ERRORS",
    "SHOW COUNT(*) WARNINGS",
    "SHOW GRANTS",
    "SHOW GRANTS FOR CURRENT_USER()",
    "SELECT @@server_id, @@version, @@global.read_only, UNIX_TIMESTAMP(), VERSION(), USER(), DATABASE(), NULL",
    "SELECT @@nosuch",
    "FROBNICATE",
    "SHOW VARIABLES LIKE 'nosuch'",
    "SET GLOBAL nosuch = 1",
    "SELECT 1 +",
    "SHOW REPLICA STATUS",
    "SHOW REPLICA STATUS FOR CHANNEL 'nosuch'",
    "SHOW ALL SLAVES STATUS",
]
IN_MYSQL = ["SELECT @@gtid_executed, @@gtid_purged, @@gtid_mode, @@server_uuid", "SHOW REPLICA STATUS FOR CHANNEL ''"]
IN_MARIADB = [
    "SELECT @@gtid_current_pos, @@gtid_binlog_pos, @@gtid_binlog_state, @@gtid_domain_id",
    "SHOW SLAVE STATUS",
    "SHOW ALL REPLICAS STATUS",
    "SHOW SLAVE '' STATUS",
    "SHOW REPLICA '' STATUS",
    "SHOW SLAVE 'nosuch' STATUS",
    "SHOW SLAVE STATUS FOR CHANNEL ''",
    "SHOW SLAVE nosuch STATUS",
]
SINCE_8_4 = ["SHOW BINARY LOG STATUS", "SHOW REPLICAS"]
BEFORE_8_4 = ["SHOW MASTER STATUS", "SHOW SLAVE HOSTS", "SHOW MASTER LOGS"]


@pytest.fixture
def cluster(world):
    return world.cluster(1)


@pytest.fixture
def source(world, cluster):
    source = world.followed_source(cluster)
    source.sql("CREATE DATABASE hf; CREATE TABLE hf.t (id INT NOT NULL PRIMARY KEY); INSERT INTO hf.t VALUES (1)")
    cluster[1].wait_files_equal(source)
    return source


def columns(at, statement):
    """The name and the type of each column, or the number of the error. The statement is not translated."""
    with Session(unix_socket=str(at.socket), user="root") as session:
        cursor = session.connection.cursor()
        try:
            cursor.execute(statement)
        except SqlError as error:
            return error.args[0]
        return [column[:2] for column in cursor.description or []]


def write_events(source, node):
    """Writes a file with events of many kinds, and returns its name."""
    source.sql("""
        FLUSH LOGS; USE hf; CREATE TABLE u (id INT NOT NULL PRIMARY KEY AUTO_INCREMENT, t VARCHAR(40));
        SET @x = 'seven'; INSERT INTO u (t) VALUES ('one'), (@x); UPDATE u SET t = 'two';
        SET SESSION binlog_format = STATEMENT; INSERT INTO u (t) VALUES (@x), (RAND());
        SET SESSION binlog_format = ROW; BEGIN; DELETE FROM u; INSERT INTO t VALUES (7); COMMIT; DROP TABLE u""")
    node.wait_files_equal(source)
    return source.binlogs()[-1].name


@flavours(full=BOTH, soak=NEWEST)
def test_the_columns_have_the_names_and_types_that_they_have_at_a_server(world, cluster, source):
    node, replica = cluster[1], world.server("replica")
    replica.replicate_from(source, "follower")  # like a node, it is a replica that has a binlog
    replica.catch_up(source)
    statements = [
        *EVERYWHERE,
        *(IN_MARIADB if source.is_mariadb else IN_MYSQL),
        *(SINCE_8_4 if source.flavour in (MYSQL_9_7, MYSQL_8_4) else BEFORE_8_4),
    ]
    answers = {statement: (columns(node, statement), columns(replica, statement)) for statement in statements}
    wrong = [f"{statement}: {ours}, not {theirs}" for statement, (ours, theirs) in answers.items() if ours != theirs]
    assert not wrong, "\n".join(wrong)


@flavours(default=MYSQL, full=MARIADB, soak=NEWEST)
def test_events_are_shown_word_for_word_as_by_the_source(cluster, source):
    node = cluster[1]
    file = write_events(source, node)

    def events(at):
        """Of a text in a variable, only the bytes count."""
        return [
            [*row[:5], re.sub(r"=_\w+ (?:0x|X')([0-9A-F]*)'? COLLATE \w+", r"=0x\1", row[5])]
            for row in at.sql(f"SHOW BINLOG EVENTS IN '{file}'")
        ]

    def check_same_events():
        theirs = events(source)
        for event, following in zip(theirs, theirs[1:]):  # within a transaction, MariaDB 11 shows 0 as the end
            event[4] = event[4] or following[1]
        assert len(theirs) > 20 and events(node) == theirs
        return theirs

    shown = wait_until(check_same_events, 10)  # MariaDB writes its checkpoint a moment later
    if source.is_mariadb:
        places = [f"'{file}', {place}" for place in [*(event[1] for event in shown), shown[-1][4], 5]]
        for place in [*places, "'nosuch.000001', 4", "NULL, 4"]:
            assert node.sql(f"SELECT binlog_gtid_pos({place})") == source.sql(f"SELECT binlog_gtid_pos({place})"), place
