"""Accounts that are limited to tables, and accounts that unpack events.

All that the account `cdc` must not see has the word "classified" in it: names, values and statements.
"""

import contextlib
import itertools
import json
import random
import re
import socket
import struct
import threading
import zlib
from collections import namedtuple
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
    PASSWORD,
    SqlError,
    check_times,
    flavours,
    holds_for,
    printed_line,
    wait_for,
    wait_until,
)
from harness.programs import E2E, built, need_node_program
from harness.sql import SqlConnection
from harness.topology import Topology

TABLES = "shop.*,crm.people"
SHOWN = ("shop.orders", "shop.items", "crm.people")
ROTATE, FORMAT, XID, TABLE_MAP, PAYLOAD = 4, 15, 16, 19, 40
GTIDS, COMPRESSED = (33, 42, 162), (PAYLOAD, 165, 166, 167, 168)

Event = namedtuple("Event", "type end bytes")  # MariaDB 11.4 and later give no end inside a transaction


def ask_for_binlog(node, user, position=4, server_id=4711, **options):
    connection = SqlConnection(host=node.host, port=node.port, user=user, password=PASSWORD, **options)
    connection.query("SET @master_binlog_checksum = 'CRC32', @mariadb_slave_capability = 4")
    annotate, non_block = 2, 1
    connection._execute_command(
        0x12, struct.pack("<IHI", position, annotate | non_block, server_id) + b"mysql-bin.000001"
    )
    return connection


def receive_events(connection):
    """The events that a node sends, without those that only say where the dump begins."""
    events = []
    with contextlib.closing(connection):
        while not (packet := connection._read_packet()).is_eof_packet():
            event = packet.get_all_data()[1:]
            kind, _, size, end = struct.unpack_from("<BIII", event, 4)
            assert size == len(event) and zlib.crc32(event[:-4]).to_bytes(4, "little") == event[-4:]
            events += [Event(kind, end, event)] * bool(end or kind not in (ROTATE, FORMAT))
    return events


def read_binlog(node, user, **options):
    return receive_events(ask_for_binlog(node, user, **options))


def make_tables(source):
    columns = "(id BIGINT PRIMARY KEY, note LONGTEXT)"
    source.sql(f"""
        CREATE DATABASE shop; CREATE DATABASE crm; CREATE DATABASE classified;
        CREATE TABLE shop.orders {columns}; CREATE TABLE shop.items {columns}; CREATE TABLE crm.people {columns};
        CREATE TABLE crm.classified_pay {columns}; CREATE TABLE classified.audit {columns};
        CREATE TABLE classified.inbox {columns};
        CREATE TRIGGER shop.classified_copy AFTER INSERT ON shop.items FOR EACH ROW
            INSERT INTO classified.audit VALUES (NEW.id, 'classified');
        CREATE TRIGGER classified.sometimes AFTER INSERT ON classified.inbox FOR EACH ROW
            INSERT INTO crm.people SELECT NEW.id, 'from a trigger' FROM DUAL WHERE NEW.id % 2""")


def random_transaction(rng, ids, server):
    """Statements of many shapes, each kind also compressed."""

    def insert(table):
        note = "classified" if "classified" in table else "plain"
        rows = [
            f"({next(ids)}, REPEAT('{note}', {rng.choice([1, 1, 1, 50, 2000, 40000 if rng.random() < 0.05 else 9])}))"
            for _ in range(rng.choice([1, 1, 3]))
        ]
        return f"INSERT /* classified */ INTO {table} VALUES {', '.join(rows)}"

    tables = [*SHOWN, "crm.classified_pay", "classified.inbox"]
    statements = [insert(rng.choice(tables)) for _ in range(rng.choice([1, 1, 2, 5]))]
    settings = ["USE classified"]
    if server.flavour.startswith(("mysql-8", "mysql-9")):
        settings.append(f"SET binlog_transaction_compression = {rng.choice(['ON', 'OFF'])}")
    number = next(ids)
    return "; ".join(
        settings
        + rng.choices(
            [
                ["BEGIN", *statements, "COMMIT"],
                [
                    "BEGIN",
                    statements[0],
                    "SAVEPOINT a",
                    insert("shop.orders"),
                    "ROLLBACK TO a",
                    *statements[1:],
                    "COMMIT",
                ],
                [
                    f"CREATE TABLE classified.t{number} (id INT)",
                    f"CREATE TABLE shop.t{number} (id INT)",
                    f"DROP TABLE classified.t{number}, shop.t{number}",
                ],
                [f"CREATE TABLE classified.c{number} SELECT 'classified' AS a", f"DROP TABLE classified.c{number}"],
                [f"CREATE USER classified{number}", f"DROP USER classified{number}"],
                [
                    "UPDATE shop.orders o, crm.classified_pay p SET o.note = CONCAT('n', o.id), p.note = CONCAT('classified', "
                    f"{number}) WHERE o.id < 40 AND p.id < 40"
                ],
            ],
            [20, 2, 1, server.flavour != "mysql-5.7", 1, 1],
        )[0]
    )


def log_everything(server):
    server.sql(
        "SET GLOBAL binlog_annotate_row_events = ON, GLOBAL log_bin_compress = ON, "
        "GLOBAL log_bin_compress_min_len = 100"
        if server.is_mariadb
        else "SET GLOBAL binlog_rows_query_log_events = ON"
    )
    if server.flavour != "mysql-5.7":
        server.sql("SET GLOBAL binlog_row_metadata = FULL")


def write(source, count, seed=1, ids=None):
    rng, ids = random.Random(seed), ids or itertools.count(1)
    with source.connect() as session:
        for _ in range(count):
            session.sql(random_transaction(rng, ids, source))


def add_account(cluster, name="cdc", *options):
    cluster.holdfast("user", "add", name, "--role", "replica,monitor", *options, input=PASSWORD)
    for node in cluster:
        wait_until(lambda: name in [row[0] for row in node.sql("SHOW USERS")])


def followed_source(world, *options):
    cluster = world.cluster(1)
    source = world.server("source", options=options)
    source.locally(
        f"CREATE USER follower IDENTIFIED BY '{PASSWORD}'; "
        "GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO follower"
    )
    log_everything(source)
    cluster.follow(source, "start=oldest")
    add_account(cluster, "repl")
    make_tables(source)
    return cluster, source


def shown_content(server):
    return {name: content for name, content in server.content().items() if re.match("shop|crm.people|XA", name)}


def follow_by_position(server, upstream, user):
    how = (
        "MASTER_USE_GTID=no, MASTER_SSL=0, MASTER_SSL_VERIFY_SERVER_CERT=0"
        if server.is_mariadb
        else "SOURCE_AUTO_POSITION=0, SOURCE_RETRY_COUNT=100000"
        + ", GET_SOURCE_PUBLIC_KEY=1" * (not server.has_old_words)
    )
    server.sql(
        f"CHANGE REPLICATION SOURCE TO SOURCE_HOST='{upstream.host}', SOURCE_PORT={upstream.port}, "
        f"SOURCE_USER='{user}', SOURCE_PASSWORD='{PASSWORD}', SOURCE_CONNECT_RETRY=1, {how}, "
        "SOURCE_HEARTBEAT_PERIOD=0.1, SOURCE_LOG_FILE='mysql-bin.000001', SOURCE_LOG_POS=4; START REPLICA"
    )


def wait_for_gtids(replica, source):
    def position():
        status = replica.replica_status()
        if replica.is_mariadb and (status["Using_Gtid"], status["Last_IO_Errno"]) == ("No", 1595):
            replica.sql("START REPLICA")  # it stops after a reconnect in the middle of a statement, with any source
        elif status["Last_SQL_Errno"] or status["Replica_IO_Running"] == "No":
            pytest.fail(f"{replica} has stopped: {status}")
        return replica.value("SELECT @@gtid_slave_pos") if replica.is_mariadb else replica.gtids()

    wait_until(lambda: position() == source.gtids(), 120)  # the probe may keep committing


@flavours(default=MYSQL, full=MARIADB, soak=[MYSQL_5_7, MYSQL_8_0, MARIADB_11])
def test_a_limited_account_sees_nothing_else_and_may_continue_anywhere(world):
    cluster, source = followed_source(world)
    node = cluster[1]
    add_account(cluster, "cdc", "--tables", TABLES)
    add_account(cluster, "plain", "--unpack")
    source.sql("""
        USE classified; CREATE VIEW shop.v AS SELECT * FROM classified.audit;
        CREATE TABLE shop.copy LIKE classified.audit; CREATE TABLE classified.copy LIKE shop.orders;
        RENAME TABLE shop.copy TO classified.gone, classified.copy TO classified.copy2;
        ALTER TABLE crm.classified_pay COMMENT 'classified'; ALTER TABLE crm.people COMMENT 'all may see this';
        XA START 'x'; INSERT INTO classified.audit VALUES (0, 'classified'); XA END 'x'; XA PREPARE 'x';
        XA COMMIT 'x'; SET binlog_format = STATEMENT; SET @a = 'classified';
        INSERT INTO classified.audit SELECT -1, @a FROM DUAL""")
    write(source, 40)
    node.wait_files_equal(source)

    whole, plain, filtered = (read_binlog(node, user) for user in ("repl", "plain", "cdc"))
    assert [e for e in filtered if e.type in GTIDS] == [e for e in whole if e.type in GTIDS]
    assert not [e for e in plain if e.type in COMPRESSED]
    assert source.flavour == "mysql-5.7" or [e for e in whole if e.type in COMPRESSED]
    cluster.holdfast("user", "set", "cdc", "--unpack")
    filtered = wait_until(
        lambda: (events := read_binlog(node, "cdc")) and not [e for e in events if e.type in COMPRESSED] and events
    )
    assert not [e for e in filtered if b"classified" in e.bytes]
    assert [e for e in plain if b"classified" in e.bytes] and [e for e in filtered if b"all may see" in e.bytes]

    for at, event in list(enumerate(filtered))[1:150]:
        assert not event.end or read_binlog(node, "cdc", position=event.end) == filtered[at + 1 :], event
    for event in [e for e in whole if e.end and e.type == TABLE_MAP and b"classified" in e.bytes][:20]:
        assert not [e for e in read_binlog(node, "cdc", position=event.end) if b"classified" in e.bytes]
    with pytest.raises(SqlError, match="1236"):
        read_binlog(node, "cdc", position=next(e.end for e in whole if e.type == XID) - 3)

    # the other ways to the binlog, and the way to more rights
    with contextlib.closing(SqlConnection(host=node.host, port=node.port, user="cdc", password=PASSWORD)) as client:
        client.query("SHOW MASTER STATUS")
        for statement in (
            "SHOW BINLOG EVENTS",
            "SHOW BINLOG START",
            "SHOW TOPOLOGY",
            "SHOW PROBLEMS",
            f"ALTER USER CURRENT_USER() IDENTIFIED BY '{PASSWORD}' TABLES ALL",
        ):
            with pytest.raises(SqlError, match="1227"):
                client.query(statement)
    for variable in ("holdfast_search_from = 4", "holdfast_era = 1"):
        with pytest.raises(SqlError, match="1227"):
            read_binlog(node, "cdc", init_command=f"SET @{variable}")

    source.sql("SET binlog_format = STATEMENT; INSERT INTO shop.orders VALUES (-1, 'a statement')")
    node.wait_files_equal(source)
    with pytest.raises(SqlError, match="1236.*logged as a statement"):
        read_binlog(node, "cdc")


@flavours(full=BOTH, soak=ALL)
@pytest.mark.parametrize(
    "options", [["--tables", TABLES], ["--tables", TABLES, "--unpack"], ["--unpack"]], ids=" ".join
)
def test_servers_get_their_tables_although_their_connections_break_at_any_byte(world, options):
    cluster, source = followed_source(world, "--max-binlog-size=4000000")
    add_account(cluster, "cdc", *options)
    by_gtid, by_position = (world.server(name) for name in ("by-gtid", "by-position"))
    for replica in (by_gtid, by_position) * ("--tables" in options):
        cluster.holdfast("sql", f"ALTER SERVER {replica.port} READS FILTERED")
    proxy = Breaker(world, cluster[1])
    # MySQL refuses an XA transaction of which nothing is left, as it does with its own filters.
    for table in ["shop.items"] + ["classified.inbox"] * source.is_mariadb:
        source.sql(f"XA START 'x'; INSERT INTO {table} VALUES (0, ''); XA END 'x'; XA PREPARE 'x'; XA COMMIT 'x'")
    ids = itertools.count(1)
    write(source, 200, ids=ids)
    by_gtid.replicate_from(proxy, "cdc", tls=False)
    by_gtid.sql("STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_HEARTBEAT_PERIOD=0.1; START REPLICA")
    follow_by_position(by_position, proxy, "cdc")
    for seed in range(2, 6):
        write(source, 30, seed, ids)
        holds_for(lambda: by_gtid.replica_status()["Replica_IO_Running"] != "No", 0.3)  # it gets a heartbeat
    for replica in (by_gtid, by_position):
        wait_for_gtids(replica, source)
        assert replica.content() == (shown_content(source) if "--tables" in options else source.content())
        holds_for(lambda: replica.replica_status()["Replica_IO_Running"] != "No", 0.5)
    assert proxy.breaks > 8


@flavours(full=MYSQL)
def test_hidden_events_of_any_size_keep_their_size_for_a_server_by_position(world):
    cluster, source = followed_source(world)
    add_account(cluster, "cdc", "--tables", TABLES)
    for n, size in enumerate([10, 100_000, 300_000, 600_000] * 6 + [20 << 20]):
        source.sql(f"INSERT INTO classified.audit VALUES ({n}, REPEAT('x', {size}))")
    cluster[1].wait_files_equal(source)
    cluster.holdfast("sql", "ALTER SERVER 4711 READS FILTERED")
    events = read_binlog(cluster[1], "cdc", program_name="mysqld")
    assert list(itertools.accumulate([4] + [len(event.bytes) for event in events]))[1:] == [e.end for e in events]
    assert events[-1].end == source.binlogs()[-1].stat().st_size


@flavours(full=MYSQL)
def test_readers_that_stall_in_large_events_do_not_fill_the_memory(world):
    cluster, source = followed_source(world)
    node, size = cluster[1], 30 << 20
    for name in ("cdc", "other"):
        add_account(cluster, name, "--tables", TABLES)
    source.sql(
        f"INSERT INTO shop.items VALUES (1, REPEAT('x', {size})); INSERT INTO classified.audit VALUES (2, '');"
        f"SET binlog_transaction_compression = ON; INSERT INTO shop.items VALUES (3, REPEAT('y', {size}))"
    )
    node.wait_files_equal(source)
    starts = [event.end for event in read_binlog(node, "repl") if event.type in GTIDS][-3::2]
    stalled = [ask_for_binlog(node, "cdc", position=starts[n % 2], server_id=100 + n) for n in range(60)]

    def resident_bytes():
        return int(re.search(r"VmRSS:\s*(\d+)", Path(f"/proc/{node.process.pid}/status").read_text())[1]) << 10

    holds_for(lambda: resident_bytes() < 30 * size, 3)
    assert len([event for event in read_binlog(node, "other") if len(event.bytes) > size]) == 2
    for connection in stalled[:-1]:
        connection.close()
    assert [event for event in receive_events(stalled[-1]) if len(event.bytes) > size]


class Breaker:
    """A proxy that closes each connection after a random number of bytes from the node."""

    def __init__(self, world, node):
        self.host, self.port, self.node, self.breaks = "127.0.0.1", world.port(), node, 0
        self.rng = random.Random(1)
        self.listener = world.cleanup.enter_context(socket.create_server((self.host, self.port)))
        world.cleanup.callback(self.listener.shutdown, socket.SHUT_RDWR)
        world.background(self.accept)

    def accept(self):
        while True:
            client = self.listener.accept()[0]
            server = socket.create_connection((self.node.host, self.node.port))
            limit = 8000 + self.rng.randrange(30_000 if self.breaks < 24 else 5_000_000)
            for ends in ((client, server, float("inf")), (server, client, limit)):
                threading.Thread(target=self.copy, args=ends, daemon=True).start()

    def copy(self, source, target, limit):
        with contextlib.suppress(OSError):
            while limit > 0 and (data := source.recv(min(limit, 65536))):
                target.sendall(data)
                limit -= len(data)
            self.breaks += limit <= 0
            target.shutdown(socket.SHUT_RDWR)
        source.close()


class Job:
    """A CDC library that is killed, and goes on at another node from the last transaction that it has printed."""

    def __init__(self, world, package, start):
        self.world, self.package, self.start, self.rows, self.process = world, package, start, [], None
        self.program = need_node_program(E2E / "connectors/changes.js", package)

    def printed(self):
        lines = self.process.output.split("\n")[:-1] if self.process else []
        return [json.loads(line) for line in lines if line.startswith('{"rows"')]

    def restart(self, node):
        if self.process:
            self.process.kill()
        for transaction in self.printed():
            self.rows += transaction["rows"]
            self.start = transaction["next"]
        self.process = self.world.start(
            *self.program, self.package, node.port, json.dumps(self.start), log=f"job{len(self.world.processes)}.log"
        )

    def all_rows(self):
        return sorted(map(tuple, self.rows + [row for printed in self.printed() for row in printed["rows"]]))


@flavours(full=BOTH)
def test_libraries_and_a_server_get_each_row_once_across_reconnects_and_a_failover(world):
    beginning = {"filename": "1.mysql-bin.000001", "position": 4}
    jobs = [Job(world, "@vlasky/zongji", {"gtidSet": ""}), Job(world, "@vlasky/zongji", beginning)]
    topology = Topology(world).prepare()
    if not topology.source.is_mariadb:
        jobs.append(Job(world, "@powersync/mysql-zongji", beginning))
    cluster, ids = topology.cluster, itertools.count(1)
    for server in topology.servers:
        log_everything(server)
    add_account(cluster, "cdc", "--tables", TABLES, "--unpack", "--relay")  # the libraries ask for columns
    add_account(cluster, "partial", "--tables", TABLES, "--unpack")
    make_tables(topology.source)
    topology.source.add_user("cdc", "SELECT ON shop.*")
    topology.source.sql("GRANT SELECT ON crm.people TO cdc")
    for replica in (topology.heir, topology.third):
        replica.catch_up(topology.source)
    replicas = [world.server("by-gtid"), world.server("by-position")]
    for replica in replicas:
        cluster.holdfast("sql", f"ALTER SERVER {replica.port} READS FILTERED")
    replicas[0].replicate_from(cluster[1], "partial")
    follow_by_position(replicas[1], cluster[2], "partial")

    for round in range(6):
        for job in jobs:
            job.restart(cluster[1 + round % 3])
        write(topology.source, 25, round, ids)
        wait_until(lambda: all(job.printed() for job in jobs))
        if round == 2:
            topology.source.kill()
            topology.promote(topology.heir)
    expected = sorted((table, row[0]) for table in SHOWN for row in topology.source.sql(f"SELECT id FROM {table}"))
    for job in jobs:
        wait_for(job.all_rows, expected)
    for replica in replicas:
        wait_for_gtids(replica, topology.source)
        assert replica.content() == shown_content(topology.source)


@flavours(full=MARIADB, soak=BOTH)
def test_a_server_that_has_read_only_some_tables_never_becomes_the_source(world, topology):
    cluster, source, third = topology.cluster, topology.source, topology.third
    add_account(cluster, "cdc", "--tables", "shop.*")
    third.replicate_from(cluster[1], "cdc")
    wait_for(lambda: third.replica_status()["Last_IO_Errno"] in (1236, 13114), True)
    mark = f"ALTER SERVER {third.port} READS FILTERED"
    assert mark in third.replica_status()["Last_IO_Error"]
    cluster.refused("step_refused", "sql", mark)

    cluster.holdfast("replica", "remove", third.address)
    cluster.holdfast("sql", mark)
    third.replicate_from(cluster[1], "cdc")
    source.sql("INSERT INTO hf_load.commits VALUES (1, 1, 'the third server never gets this')")
    wait_for_gtids(third, source)
    # Nothing on the server tells of it any more.
    cluster.holdfast("user", "set", "cdc", "--tables", "all")
    for node in cluster:
        node.kill()
    cluster.start()
    cluster.wait_protected()
    assert [server["filtered"] for server in cluster.json("server", "list")].count(True) == 1
    for words in (["set", "--candidate", third], ["switchover", third], ["rejoin", third, "--no-checksum"]):
        topology.refused("filtered|needs_comparison", *words)
    third.sql("STOP REPLICA")
    cluster.refused("may_lack_tables", "restore", third.address, "--until", "2030-01-01 00:00:00", "--db-user", "ops")
    topology.refused("data_differs: hf_load.*commits", "rejoin", third)

    third.locally("INSERT INTO hf_load.commits VALUES (1, 1, 'the third server never gets this')")
    topology.ops("rejoin", third)
    topology.prepare().switch(third)


@flavours(full=MARIADB, soak=MYSQL)
def test_a_replica_of_such_a_server_never_becomes_the_source_either(world, topology):
    cluster, filtered, child = topology.cluster, topology.heir, topology.third
    add_account(cluster, "repl")
    add_account(cluster, "cdc", "--tables", "shop.*")
    cluster.holdfast("replica", "remove", filtered.address)
    cluster.holdfast("sql", f"ALTER SERVER {filtered.port} READS FILTERED")
    filtered.replicate_from(cluster[1], "cdc")
    child.replicate_from(filtered, tls=False)
    wait_for(lambda: [server["filtered"] for server in cluster.json("server", "list")].count(True), 2)
    child.replicate_from(cluster[1])
    wait_until(child.replicates)
    topology.refused("filtered", "switchover", child)


@flavours(full=MYSQL, soak=BOTH)
def test_the_command_and_the_guide_name_what_a_server_would_miss(world):
    cluster, source = followed_source(world)
    source.sql(
        "CREATE TABLE shop.pay (id BIGINT PRIMARY KEY, FOREIGN KEY (id) REFERENCES classified.audit (id));"
        "SET GLOBAL binlog_format = MIXED"
    )
    add_account(cluster)
    wait_until(lambda: "binlog_format=MIXED" in cluster.holdfast("user", "set", "cdc", "--tables", TABLES).err, 20)
    query = printed_line("readers.md", "SELECT CONSTRAINT_SCHEMA")
    assert source.sql(query) == [("shop", "pay", "classified", "audit")]


@flavours(soak=MYSQL)
@pytest.mark.alone
@pytest.mark.timeout(900)
@pytest.mark.parametrize("rows_each", [1, 100])
def test_a_filter_that_drops_nine_tenths_is_as_fast_as_the_source_unfiltered(world, rows_each):
    cluster, source = followed_source(world, "--sync-binlog=0", "--innodb-flush-log-at-trx-commit=0")
    add_account(cluster, "cdc", "--tables", TABLES)
    source.locally(f"CREATE USER cdc IDENTIFIED BY '{PASSWORD}'; GRANT REPLICATION SLAVE ON *.* TO cdc")

    def insert(table):
        return f"INSERT INTO {table} VALUES " + ", ".join(
            f"(i * 100 + {n}, REPEAT('x', 200))" for n in range(rows_each)
        )

    source.sql(
        f"CREATE PROCEDURE classified.fill(n INT) BEGIN DECLARE i INT DEFAULT 0; WHILE i < n DO "
        f"IF i % 10 THEN {insert('crm.classified_pay')}; ELSE {insert('shop.orders')}; END IF; "
        "SET i = i + 1; END WHILE; END"
    )
    source.sql(f"CALL classified.fill({400_000 if rows_each == 1 else 20_000})", timeout=600)
    cluster[1].wait_files_equal(source)

    def seconds(server):
        printed = world.run(built("tests/bench/stream_reader"), server.port, "cdc", PASSWORD, 1).out
        size, speed = map(float, re.findall(r"[\d.]+", printed)[:2])
        return size / 1e6 / speed

    ratios = [seconds(cluster[1]) / seconds(source) for _ in range(7)]
    check_times("time of the filtered log, divided by that of the source's whole log", ratios, median=1)
