"""The relay, as a client and the database servers see it. These tests need no program of a third party."""

import contextlib
import socket
import struct
from types import SimpleNamespace

import pytest

from harness import (
    BOTH,
    MARIADB,
    MYSQL,
    NEWEST,
    OLDER,
    PASSWORD,
    SqlError,
    Topology,
    Unattended,
    flavours,
    holds_for,
    wait_for,
    wait_until,
)
from harness.programs import E2E, need_node_program
from harness.sql import Session

from .inventory import READER, Inventory, add_reader_account

RELAY_FAILED, INVALID_ARGUMENT = 50053 - 65536, 50010 - 65536  # PyMySQL reads the number with a sign
NOT_RELAYED = 1235


def login(node, user="debezium", **options):
    return Session(host=node.host, port=node.port, user=user, password=PASSWORD, charset="utf8mb4", **options)


def error_of(session, statement):
    with pytest.raises(SqlError) as caught:
        session.sql(statement)
    return caught.value.args


def port_for(node):
    """The port of the server that a new client reads from, or the number of its error."""
    try:
        with login(node) as session:
            return session.value("SELECT @@port FROM inventory.customers LIMIT 1")
    except SqlError as error:
        return error.args[0]


def sessions_on(server):
    return server.value("SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE USER = 'debezium'")


def position(session, is_mariadb):
    """The file, the offset and the GTIDs, as Debezium asks for them."""
    row = session.sql("SHOW MASTER STATUS")[0]
    gtids = session.sql("SHOW GLOBAL VARIABLES LIKE 'GTID_BINLOG_POS'")[0][1] if is_mariadb else row[4]
    return *row[:2], gtids


class Site:
    """`heir` is a candidate, and `third` is only a replica."""

    def __init__(self, world, gates=False):
        self.world, self.topology = world, Topology(world, gates=gates)
        self.topology.ops(*["manage", "--manual"] if gates else ["set", "--candidate"], self.topology.heir)
        self.source, self.heir, self.third = self.topology.servers
        self.inventory, self.cluster = Inventory(self.topology, rows=100), self.topology.cluster
        self.node = self.cluster.followers()[0]
        wait_for(lambda: port_for(self.node), self.third.port)

    def reset(self):
        wait_for(lambda: sessions_on(self.third), 0)
        return port_for(self.node) == self.third.port


@pytest.fixture
def site(shared):
    return shared(Site)


@flavours(default=MYSQL, full=MARIADB, soak=NEWEST + OLDER)
def test_a_snapshot_has_the_rows_and_the_position_of_one_moment(site):
    source, is_mariadb = site.source, site.source.is_mariadb
    with login(site.node) as session:
        session.sql("FLUSH TABLES WITH READ LOCK")
        at_lock = *source.position(), source.gtids()
        source.sql("INSERT INTO inventory.journal VALUES (-1)")
        wait_for(lambda: site.node.gtids(source), source.gtids())

        assert position(session, is_mariadb) == at_lock
        assert session.sql("SELECT * FROM inventory.journal WHERE id = -1") == []
        assert session.value("SELECT @@server_id") == site.node.value("SELECT @@server_id")
        assert session.sql("SHOW BINARY LOGS") == site.node.sql("SHOW BINARY LOGS")
        session.sql("UNLOCK TABLES")
        assert position(session, is_mariadb) == (*source.position(), source.gtids())
        assert session.sql("SELECT * FROM inventory.journal WHERE id = -1") == [(-1,)]
    source.sql("DELETE FROM inventory.journal")


@flavours(full=BOTH)
def test_a_read_waits_until_the_replica_has_what_the_node_has(site):
    with login(site.node) as session, site.third.connect() as blocker:
        session.sql("COMMIT AND CHAIN")  # a transaction that begins without a read
        blocker.sql("FLUSH TABLES WITH READ LOCK")
        site.source.sql("INSERT INTO inventory.journal VALUES (-2)")
        read = site.world.background(session.sql, "SELECT * FROM inventory.journal WHERE id = -2")
        holds_for(lambda: not read.done(), 1)
        blocker.sql("UNLOCK TABLES")
        assert read.result(20) == [(-2,)]


@flavours(full=MARIADB)
def test_the_stream_does_not_overtake_a_read_that_waits(site):
    reader = site.world.start(
        site.source.bin / "mysqlbinlog",
        "--no-defaults",
        "-R",
        "--stop-never",
        "--raw",
        f"--result-file={site.world.dir}/",
        "-h",
        site.node.host,
        "-P",
        site.node.port,
        "-u",
        "debezium",
        f"-p{PASSWORD}",
        "mysql-bin.000001",
        log="reader.log",
    )

    def is_sent(text):
        return text in (site.world.dir / "mysql-bin.000001").read_bytes()

    with login(site.node) as session, site.third.connect() as blocker:
        blocker.sql("FLUSH TABLES WITH READ LOCK")
        site.source.sql("UPDATE inventory.customers SET name = 'before the read' WHERE id = 50")
        wait_until(lambda: is_sent(b"before the read"))
        read = site.world.background(session.sql, "SELECT * FROM inventory.journal")
        wait_until(lambda: site.third.sql("SELECT 1 FROM information_schema.PROCESSLIST WHERE STATE LIKE '%GTID%'"))
        site.source.sql("UPDATE inventory.customers SET name = 'during the read' WHERE id = 50")
        holds_for(lambda: not is_sent(b"during the read"), 1)
        blocker.sql("UNLOCK TABLES")
        read.result(20)
        wait_until(lambda: is_sent(b"during the read"), 5)
    reader.kill()


@flavours(full=MYSQL)
def test_a_position_leaves_out_the_errant_transactions_of_the_replica(world):
    site = Site(world)
    site.third.sql("SET gtid_next = '11111111-1111-1111-1111-111111111111:1'; BEGIN; COMMIT")
    with login(site.node) as session:
        session.sql("START TRANSACTION WITH CONSISTENT SNAPSHOT")
        assert session.value("SELECT @@port") == site.third.port
        assert position(session, False)[2] == site.source.gtids()


@flavours(full=BOTH)
def test_nothing_that_changes_a_server_is_relayed(site):
    before = site.third.gtids(), site.third.binlogs(), site.third.sql(f"SHOW CREATE USER {READER}")
    with login(site.node) as session:
        for statement in [
            "RESET MASTER",
            "RESET BINARY LOGS AND GTIDS",
            "RESET SLAVE ALL",
            "STOP REPLICA",
            "FLUSH TABLES",
            "FLUSH PRIVILEGES",
            "FLUSH TABLES /*!99999 WITH READ LOCK */",
            "FLUSH TABLES -- \n# WITH READ LOCK",
            "/*!99999 SELECT */ FLUSH TABLES",
            "/*M! FLUSH TABLES */ -- SELECT",
            "SELECT 1; FLUSH TABLES",
            r"SELECT 'a\'; FLUSH TABLES",
            "BEGIN NOT ATOMIC FLUSH TABLES; END",
            "BEGIN /*M! NOT ATOMIC FLUSH TABLES; END */",
            "EXECUTE IMMEDIATE 'FLUSH TABLES'",
            "SET STATEMENT sql_mode = '' FOR FLUSH TABLES",
            "SET STATEMENT max_statement_time=1 FOR FLUSH TABLES",
            "SET @a = 1, PASSWORD = PASSWORD('x')",
            "SET DEFAULT ROLE NONE",
            "XA START 'a'",
            "DELETE FROM inventory.customers",
        ]:
            assert error_of(session, statement)[0] in (NOT_RELAYED, 1064, 1227), statement
        assert error_of(session, "SELECT * FROM inventory.nosuch")[0] == 1146  # the server's own error
        assert session.value("SELECT COUNT(*) FROM inventory.customers") == 100
        session.connection._execute_command(0x11, b"debezium\0\0\0")  # COM_CHANGE_USER
        with pytest.raises(SqlError, match=str(RELAY_FAILED)):
            session.connection._read_packet()
    assert (site.third.gtids(), site.third.binlogs(), site.third.sql(f"SHOW CREATE USER {READER}")) == before


@flavours(full=BOTH)
def test_an_account_that_can_write_or_belongs_to_the_cluster_is_refused(world):
    site = Site(world)
    default = "FOR" if site.source.is_mariadb else "TO"
    for grant, revoke, privilege in [
        (
            f"GRANT UPDATE (name) ON inventory.customers TO {READER}",
            f"REVOKE UPDATE (name) ON inventory.customers FROM {READER}",
            "UPDATE",
        ),
        (
            f"CREATE ROLE w; GRANT DELETE ON *.* TO w; GRANT w TO {READER}; SET DEFAULT ROLE w {default} {READER}",
            "REVOKE DELETE ON *.* FROM w",
            "DELETE",
        ),
    ]:
        site.source.sql(grant)
        for replica in (site.heir, site.third):
            replica.catch_up(site.source)
        with login(site.node) as session:
            code, text = error_of(session, "SELECT * FROM inventory.customers")
        assert code == RELAY_FAILED and privilege in text
        site.source.sql(revoke)
        wait_until(lambda: port_for(site.node) != RELAY_FAILED)

    site.cluster.holdfast("user", "add", "holdfast", "--relay", input=PASSWORD)
    with wait_until(lambda: login(site.node, "holdfast")) as session:
        assert error_of(session, "SHOW DATABASES")[0] == RELAY_FAILED
    assert "user=holdfast" not in site.node.log_text().partition("relay cannot")[2]  # it has not tried a login
    site.cluster.refused(
        "invalid_argument|statement_refused",
        "user",
        "add",
        "boss",
        "--role",
        "replica,admin",
        "--relay",
        input=PASSWORD,
    )


@flavours(full=MARIADB, soak=BOTH)
def test_the_relay_is_off_by_default_and_its_password_is_not_readable_on_disk(site):
    site.source.add_user("other", "SELECT ON inventory.*", password="a-rare-password")
    site.cluster.add_user("other")
    with wait_until(lambda: login(site.node, "other")) as session:
        assert error_of(session, "SELECT * FROM inventory.customers")[0] == NOT_RELAYED
    assert error_of(site.node, "ALTER USER other RELAY")[0] == INVALID_ARGUMENT  # the node has only a hash
    site.cluster.holdfast("user", "set", "other", "--relay", input="a-rare-password")
    assert [user["user"] for user in site.cluster.json("user", "list") if user["relay"]] == ["debezium", "other"]
    with wait_until(
        lambda: Session(
            host=site.node.host, port=site.node.port, user="other", password="a-rare-password", database="inventory"
        )
    ) as session:
        assert session.value("SELECT COUNT(*) FROM customers") == 100
        assert error_of(session, "SELECT * FROM hf_load.commits")[0] == 1142
        site.cluster.holdfast("user", "set", "other", "--no-relay")
        wait_until(lambda: not site.third.sql("SELECT 1 FROM information_schema.PROCESSLIST WHERE USER = 'other'"))
    # The binlog in the log has the source's CREATE USER, which MariaDB writes with the password.
    assert not [file for file in site.node.dir.glob("data/raft/*") if b"a-rare-password\0" in file.read_bytes()]


@flavours(full=BOTH)
def test_prepared_statements_cursors_and_compression_pass_through(site):
    site.world.run(*need_node_program(E2E / "consumers/programs/relayed.js", "mysql2"), site.node.port)
    with login(site.node) as session:
        connection = session.connection
        connection._execute_command(0x16, b"SELECT id FROM inventory.customers")
        statement, rows = connection._read_packet().get_all_data()[1:5], 0
        for _ in range(2):  # the column and the EOF
            connection._read_packet()
        connection._execute_command(0x17, statement + struct.pack("<BI", 1, 1))  # with a cursor
        while not connection._read_packet().is_eof_packet():
            pass
        for _ in range(2):
            connection._execute_command(0x1C, statement + struct.pack("<I", 30))
            while not connection._read_packet().is_eof_packet():
                rows += 1
        assert rows == 60 and session.value("SELECT @@port") == site.third.port


@flavours(full=MARIADB, soak=BOTH)
def test_slow_clients_and_large_rows_need_little_memory(site):
    site.third.sql("SET GLOBAL max_allowed_packet = 1 << 27")
    before = site.node.peak_memory(reset=True)
    with contextlib.ExitStack() as sessions:
        slow = [sessions.enter_context(login(site.node)) for _ in range(8)]
        for session in slow:
            session.connection._execute_command(3, b"SELECT REPEAT('x', 20000000) FROM inventory.customers")
        wait_for(
            lambda: site.third.value(
                "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE USER = 'debezium' "
                "AND STATE IN ('Writing to net', 'Sending to client')"
            ),
            8,
        )
        with login(site.node) as session:
            for length in (2**24 - 6, 2**24 - 5, 2**24 - 4, 40_000_000):  # around the size of a fragment
                assert len(session.value(f"SELECT REPEAT('x', {length}) FROM inventory.customers LIMIT 1")) == length
        site.source.sql("UPDATE inventory.customers SET visits = visits + 1 WHERE id = 1", timeout=5)
        assert site.node.peak_memory() - before < 16 << 20


@flavours(full=MARIADB, soak=BOTH)
def test_the_quota_also_counts_statements_whose_clients_have_gone(site):
    site.topology.set("relay_connections=3")
    wait_for(lambda: site.node.value("SELECT @@holdfast_relay_connections"), 3)
    with contextlib.ExitStack() as stack:
        sessions = [stack.enter_context(login(site.node)) for _ in range(3)]
        for session in sessions:
            session.connection._execute_command(3, b"SELECT BENCHMARK(1e12, SHA2(1, 256))")
        wait_for(lambda: sessions_on(site.third), 3)
        with login(site.node) as session:
            assert session.sql("SHOW MASTER STATUS")  # the binlog needs no server
            assert "relay_connections" in error_of(session, "SHOW DATABASES")[1]
        with login(site.node) as session:
            session.sql(f"KILL QUERY {sessions[0].connection.thread_id()}")
        wait_for(lambda: sessions_on(site.third), 2, 10)
        for session in sessions[1:]:
            session.connection._sock.shutdown(socket.SHUT_RDWR)
        wait_for(lambda: sessions_on(site.third), 0, 10)

    with site.third.connect() as blocker:  # the relay's own wait for the replica is a statement too
        blocker.sql("FLUSH TABLES WITH READ LOCK")
        site.source.sql("UPDATE inventory.customers SET visits = visits + 1 WHERE id = 1")
        with login(site.node) as session:
            session.connection._execute_command(3, b"SELECT * FROM inventory.journal")
            wait_until(lambda: site.third.sql("SELECT 1 FROM information_schema.PROCESSLIST WHERE STATE LIKE '%GTID%'"))
            session.connection._sock.shutdown(socket.SHUT_RDWR)
        wait_for(lambda: sessions_on(site.third), 0, 10)
    site.topology.set("relay_connections=32")


@flavours(full=BOTH)
def test_the_choice_of_the_server_and_the_end_of_its_connections(world):
    site = Site(world, gates=True)
    node, source, heir, third = site.node, site.source, site.heir, site.third

    def check_ends(event):
        with login(node) as session:
            server = {server.port: server for server in site.topology.servers}[
                session.value("SELECT @@port FROM inventory.customers LIMIT 1")
            ]
            event()
            wait_until(lambda: not server.process.running or not sessions_on(server), 20)
            assert error_of(session, "SELECT 1")[0] in (RELAY_FAILED, 2006, 2013)

    check_ends(lambda: site.cluster.holdfast("sql", f"ALTER SERVER {third.port} READS FILTERED"))
    assert port_for(node) == heir.port
    with login(node) as session:
        session.sql("FLUSH TABLES WITH READ LOCK")
        check_ends(lambda: site.topology.switch(heir, "--kill"))
    wait_for(lambda: port_for(node), source.port)  # the old source
    check_ends(source.kill)

    holds_for(lambda: port_for(node) == RELAY_FAILED, 3)  # never the source, whose writes a reader could stop
    with login(node) as session:
        session.sql("SET autocommit = 0")
        assert session.sql("SHOW MASTER STATUS") and session.value("SELECT @@time_zone")


@flavours(full=BOTH)
def test_a_session_that_is_starting_outlives_its_server_until_its_first_read(site):
    with login(site.node) as session:
        session.sql("SET autocommit = 0")
        site.third.sql(f"KILL {session.value('SELECT CONNECTION_ID()')}")
        wait_for(lambda: sessions_on(site.third), 0)
        assert session.value("SELECT @@autocommit") == 0 and session.sql("SHOW MASTER STATUS")
        assert error_of(session, "SELECT * FROM inventory.customers")[0] == RELAY_FAILED


@flavours(full=BOTH)
def test_a_source_without_replicas_supplies_the_snapshot(world):
    cluster = world.cluster(1)
    source = world.followed_source(cluster)
    add_reader_account(cluster, source)
    with login(cluster[1]) as session:
        session.sql("FLUSH TABLES WITH READ LOCK")
        assert position(session, source.is_mariadb) == (*source.position(), source.gtids())


@flavours(full=BOTH)
def test_a_lock_that_a_hung_node_keeps_does_not_hold_up_a_failover(world):
    """The candidate has applied everything, so nothing shows the lock until clients want to write there."""
    topology = Unattended(world)
    inventory, node = Inventory(topology, rows=10), topology.cluster.followers()[0]
    locked = topology.heir
    topology.switch_off(topology.third)
    wait_for(lambda: port_for(node), locked.port)
    with login(node) as session:
        session.sql("FLUSH TABLES WITH READ LOCK")
        node.pause()
        topology.switch_off(topology.source)
        wait_for(lambda: topology.change()["step"], "done")
        topology.update_roles()
        assert topology.source is locked
        inventory.start()


@flavours(full=BOTH)
def test_row_locks_that_stop_the_applier_do_not_prevent_a_failover(world):
    topology = Unattended(world)
    inventory, node, locked = Inventory(topology, rows=10), topology.cluster.followers()[0], topology.heir
    topology.switch_off(topology.third)
    word = "SLAVE" if locked.is_mariadb else "REPLICA"
    locked.sql(
        f"STOP {word} SQL_THREAD; SET GLOBAL innodb_lock_wait_timeout = 4, "
        f"GLOBAL {word.lower()}_transaction_retries = 0; START {word} SQL_THREAD"
    )

    def stop_applier(session):
        session.sql("BEGIN")
        session.sql("SELECT * FROM inventory.customers LOCK IN SHARE MODE")
        topology.source.sql("UPDATE inventory.customers SET visits = visits + 1")
        wait_for(lambda: locked.replica_status()["Last_SQL_Errno"], 1205)

    wait_for(lambda: port_for(node), locked.port)
    with login(node) as session:
        stop_applier(session)
    wait_for(locked.gtids, topology.source.gtids())  # the leader has started it again

    wait_for(lambda: port_for(node), locked.port)
    with login(node) as session:
        stop_applier(session)
        topology.switch_off(topology.source)
        wait_for(lambda: topology.change()["step"], "done")
        topology.update_roles()
        assert topology.source is locked
        inventory.start()


@flavours(full=BOTH, soak=OLDER)
def test_the_character_set_of_a_client_is_set_after_the_login(site, monkeypatch):
    """A server counts a login with ucs2 against max_connect_errors."""
    for number, collation in [(8, "latin1_swedish_ci"), (46, "utf8mb4_bin"), (35, "utf8mb4_general_ci")]:
        monkeypatch.setattr(
            "pymysql.connections.charset_by_name", lambda _: SimpleNamespace(id=number, encoding="utf8")
        )
        with login(site.node) as session:
            assert session.value("SELECT @@collation_connection FROM inventory.customers LIMIT 1") == collation


@flavours(full=MYSQL, soak=BOTH)
def test_failed_logins_do_not_get_a_node_blocked(world):
    """The server counts logins that break off: here, because the node withholds the password from a changed key."""
    network = world.network()
    cluster = world.cluster(1, places=[network.place()])
    node, source = cluster[1], world.server("source", place=network.place(), wait=False)
    source.wait_up()
    source.stop()
    source.resolve_names(node)
    source.start("--max-connect-errors=40", "--performance-schema=ON")
    source.add_user("follower")
    cluster.follow(source)
    node.wait_files_equal(source)
    add_reader_account(cluster, source, node.host)

    def try_read():
        with contextlib.suppress(SqlError), node.place.call(lambda: login(node)) as session:
            return session.sql("SELECT 1 FROM information_schema.SCHEMATA")

    def counted():
        return source.value("SELECT SUM(SUM_CONNECT_ERRORS) FROM performance_schema.host_cache") or 0

    assert try_read()
    source.sql(f"ALTER USER debezium@'{node.host}' IDENTIFIED BY 'another'")
    holds_for(lambda: not try_read(), 8)
    assert counted() == 0

    if source.is_mariadb:
        return
    node.holdfast("sql", f"TRUST SERVER '{source.address}' KEY 'tls:{'0' * 64}'")
    holds_for(lambda: not try_read(), 110)
    assert 30 < counted() < 40
