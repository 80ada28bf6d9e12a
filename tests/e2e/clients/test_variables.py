"""The variables that describe the binlog have the source's values on every node, and readers can believe them."""

import os
import socket
import struct
import zlib

import pytest

from harness import ALL, BOTH, MYSQL_5_7, PASSWORD, SqlError, flavours, limit, wait_for
from harness.sql import Session

pytestmark = flavours(full=BOTH, soak=ALL)

NAMES = tuple(
    """
    binlog_annotate_row_events binlog_checksum binlog_format binlog_legacy_event_pos binlog_row_event_max_size
    binlog_row_image binlog_row_metadata binlog_row_value_options binlog_rows_query_log_events
    binlog_transaction_compression binlog_transaction_compression_level_zstd character_set_server collation_server
    gtid_domain_id log_bin_compress log_bin_compress_min_len lower_case_table_names""".split()
)
COM_BINLOG_DUMP, HEARTBEATS, ARTIFICIAL = 0x12, (27, 41), 0x20


@pytest.fixture
def cluster(world):
    cluster = world.cluster()
    cluster.add_user("repl")
    return cluster


@pytest.fixture
def source(world, cluster):
    source = world.followed_source(cluster, options=["--collation-server=utf8mb4_bin"])
    source.sql("CREATE DATABASE shop; CREATE TABLE shop.tiny (a TINYINT)")
    return source


def values(at):
    return at.sql(f"SHOW GLOBAL VARIABLES WHERE Variable_name IN {NAMES}")


def wait_values(cluster, wanted, seconds=3):
    wait_for(lambda: [values(node) for node in cluster], [wanted] * 3, limit(seconds))


def change_settings(source):
    if source.is_mariadb:
        more = "binlog_row_metadata=FULL binlog_annotate_row_events=OFF log_bin_compress=ON gtid_domain_id=7"
    elif source.flavour == MYSQL_5_7:
        more = "binlog_format=MIXED binlog_rows_query_log_events=ON"
    else:
        more = (
            "binlog_row_metadata=FULL binlog_row_value_options=PARTIAL_JSON binlog_rows_query_log_events=ON "
            "binlog_transaction_compression=ON"
        )
    for setting in ["binlog_row_image=MINIMAL", *more.split()]:
        source.sql(f"SET GLOBAL {setting}")


def change_checksums(cluster, source):
    """Each change begins a file."""
    for checksum in ("NONE", "CRC32", "NONE"):
        source.sql(f"SET GLOBAL binlog_checksum = {checksum}; INSERT INTO shop.tiny VALUES (1), (2), (3)")
        wait_values(cluster, values(source))


def stream(at, user, is_mariadb, checksum, file):
    """All packets of a dump. The events that a server makes up lose their server_id, and the checksum over it."""
    packets = []
    with Session(host=at.host, port=at.port, user=user, password=PASSWORD, timeout=20) as session:
        if checksum:
            session.sql(f"SET @master_binlog_checksum = {checksum}, @source_binlog_checksum = {checksum}")
        if is_mariadb:
            session.sql("SET @mariadb_slave_capability = 4")
        request = struct.pack("<IHI", 4, 3 if is_mariadb else 1, 0) + file.encode()
        session.connection._execute_command(COM_BINLOG_DUMP, request)
        try:
            while not (packet := session.connection._read_packet()).is_eof_packet():
                event = packet.get_all_data()[1:]
                has_checksum = zlib.crc32(event[:-4]) == int.from_bytes(event[-4:], "little")
                if event[17] & ARTIFICIAL or event[4] in HEARTBEATS:
                    event = event[:5] + event[9 : -4 if has_checksum else None]
                packets.append((has_checksum, event))
        except SqlError as error:
            packets.append(error.args[0])
    return packets


def test_all_nodes_learn_each_change_at_once_and_remember_it_without_the_source(cluster, source):
    wait_values(cluster, values(source), 10)
    change_settings(source)
    wait_values(cluster, values(source))
    change_checksums(cluster, source)

    last = values(source)
    source.kill()
    for node in cluster:
        node.kill()
    cluster.start()
    wait_values(cluster, last, 10)


def test_files_with_and_without_checksums_are_streamed_as_by_the_source(cluster, source):
    change_settings(source)
    change_checksums(cluster, source)
    for checksum in (None, "'CRC32'", "'NONE'", "@@global.binlog_checksum"):  # what a client says that it knows
        for file in source.binlogs():
            theirs = stream(source, "follower", source.is_mariadb, checksum, file.name)
            assert len(theirs) > 3 or checksum != "@@global.binlog_checksum"
            for node in cluster:
                assert stream(node, "repl", source.is_mariadb, checksum, file.name) == theirs, (checksum, file.name)


def test_a_replica_reads_on_from_a_file_with_checksums_while_the_source_writes_none(world, cluster, source):
    change_settings(source)
    change_checksums(cluster, source)
    source.sql("SET GLOBAL binlog_checksum = CRC32; FLUSH LOGS")
    replica = world.replica(cluster.followers()[0])
    replica.catch_up(source)
    replica.sql("STOP REPLICA")
    before = source.gtids()
    source.sql("CREATE TABLE shop.a (i INT); SET GLOBAL binlog_checksum = NONE; CREATE TABLE shop.b (i INT)")
    wait_values(cluster, values(source))

    replica.sql("START REPLICA")
    replica.catch_up(source)
    if source.is_mariadb:  # after a step back, its relay log begins anew in the older file
        replica.sql(
            "STOP REPLICA; SET sql_log_bin = 0; DROP TABLE shop.a, shop.b; "
            f"SET GLOBAL gtid_slave_pos = '{before}'; START REPLICA"
        )
        replica.catch_up(source)
    assert replica.content() == source.content()


def test_a_reader_does_not_take_the_death_of_its_node_for_the_end_of_the_binlog(cluster, source):
    """After an ordinary end of the stream, Debezium may resume behind a transaction of which it has only a part."""
    node = cluster.followers()[0]
    node.wait_files_equal(source)
    with Session(host=node.host, port=node.port, user="repl", password=PASSWORD, timeout=20) as session:
        session.sql(
            "SET @master_binlog_checksum = 'CRC32', @source_binlog_checksum = 'CRC32', @mariadb_slave_capability = 4"
        )
        session.connection._execute_command(COM_BINLOG_DUMP, struct.pack("<IHI", 4, 0, 77))
        session.connection._read_packet()
        node.kill()
        with (
            socket.socket(fileno=os.dup(session.connection._sock.fileno())) as plain,
            pytest.raises(ConnectionResetError),
        ):
            plain.settimeout(20)
            while plain.recv(65536):
                pass
