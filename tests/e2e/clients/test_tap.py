"""`holdfast tap` between real replicas, clients and servers, and between peers that speak no MySQL at all."""

import os
import re
import socket
import subprocess
import threading

import pytest

from harness import BOTH, BUILD, MARIADB, MARIADB_11, MYSQL, MYSQL_8_0, PASSWORD, flavours, wait_for, wait_until
from harness.sql import Session


class Tap:
    def __init__(self, world, target, *options, log="tap.log"):
        self.host, self.port, self.file = "127.0.0.1", world.port(), world.dir / "record"
        self.process = world.start(
            BUILD / "holdfast", "tap", self.port, target, "--write", self.file, *options, log=log
        )
        wait_until(self.file.exists)

    def connect(self):
        return socket.create_connection((self.host, self.port), timeout=30)

    def record(self):
        """Ends the tap."""
        assert self.process.stop() == 0
        return self.file.read_text()


def hex_bytes(record):
    return bytes.fromhex("".join(re.findall(r"(?m)^    [0-9a-f]{4} ((?: [0-9a-f]{2})+)", record)))


@flavours(full=BOTH, soak=[MARIADB_11, MYSQL_8_0])
def test_the_record_of_a_semi_sync_replica_has_each_transaction_with_its_ack(world):
    source, replica = world.server("source"), world.server("replica")
    source.add_user("repl")
    source.enable_semi_sync()
    if not replica.is_mariadb:
        replica.sql("INSTALL PLUGIN rpl_semi_sync_replica SONAME 'semisync_replica.so'")
    replica.sql(f"SET GLOBAL rpl_semi_sync_{'slave' if replica.has_old_words else 'replica'}_enabled = ON")
    tap = Tap(world, source.address, "--hex")
    replica.replicate_from(tap, tls=False)
    replica.catch_up(source)

    gtids = []
    for statement in [
        "CREATE DATABASE shop",
        "CREATE TABLE shop.t (id INT PRIMARY KEY, b LONGBLOB)",
        *(f"INSERT INTO shop.t VALUES ({n}, 'x')" for n in range(20)),
        "INSERT INTO shop.t VALUES (20, REPEAT('x', 9000000))",
        "UPDATE shop.t SET b = REPEAT('y', 9000000) WHERE id = 20",  # an event of two fragments
        "CREATE USER ann IDENTIFIED BY 'open-sesame'",
    ]:
        source.sql(statement)
        executed = source.value("SELECT @@gtid_binlog_pos" if source.is_mariadb else "SELECT @@gtid_executed")
        gtids.append(executed.replace(":1-", ":"))
    replica.catch_up(source)
    assert replica.content() == source.content()
    assert source.semi_sync()["no_tx"] == 0

    record = tap.record()
    assert re.findall(r"ACK mysql-bin\.\d+:\d+ for (\S+) after [\d.]+ ms", record) == gtids
    assert "register replica" in record and "dump server_id=" in record and "unexpected" not in record
    assert max(int(size) for size in re.findall(r"(\d+)  event", record)) > 1 << 24
    assert "open-sesame" not in record and b"open-sesame" not in hex_bytes(record)
    assert tap.file.stat().st_mode & 0o077 == 0 and record in tap.process.output


@flavours(default=MYSQL, full=MARIADB)
def test_clients_work_through_the_tap_and_no_password_is_in_the_record(world):
    server = world.server("source")
    server.add_admin()
    tap = Tap(world, server.address, "--hex")
    program = server.bin / "mysql"

    def client(*options, text="SELECT 'through', 1 + 1"):
        return world.run(
            program,
            "--no-defaults",
            "-h",
            tap.host,
            "-P",
            tap.port,
            "-u",
            "ops",
            f"-p{PASSWORD}",
            "-N",
            "--local-infile",
            *options,
            "-e",
            text,
        ).out

    plain = ["--skip-ssl"] if server.is_mariadb else ["--ssl-mode=DISABLED", "--get-server-public-key"]
    rows = world.file("rows", "1\n2\n")
    server.sql("SET GLOBAL local_infile = ON")
    assert "through" in client(*plain)
    assert (
        client(
            *plain,
            text="CREATE DATABASE d; USE d; CREATE TABLE t (a INT); "
            f"LOAD DATA LOCAL INFILE '{rows}' INTO TABLE t; SELECT SUM(a) FROM t",
        ).strip()
        == "3"
    )
    assert "through" in client(*plain, "--compress")
    if not server.is_mariadb:
        assert "through" in client("--ssl-mode=REQUIRED")
    sessions = [Session(host=tap.host, port=tap.port, user="ops", password=PASSWORD) for _ in range(20)]
    assert [session.value(f"DO 0; SELECT {n}") for n, session in enumerate(sessions)] == list(range(20))
    sessions[0].sql(f"CREATE USER ann IDENTIFIED BY '{PASSWORD}'")

    record = tap.record()
    assert "row through | 2" in record and "end of the file" in record and "unexpected" not in record
    assert "compression hides the rest" in record and ("TLS hides the rest" in record) != server.is_mariadb
    assert PASSWORD not in record and PASSWORD.encode() not in hex_bytes(record)


@pytest.fixture
def listener(world):
    with socket.create_server(("127.0.0.1", world.port())) as server:
        server.settimeout(30)
        yield server


def read_all(peer):
    return b"".join(iter(lambda: peer.recv(1 << 20), b""))


@pytest.mark.full
def test_garbage_passes_unchanged_also_when_a_side_is_closed_or_another_peer_is_slow(world, listener):
    tap = Tap(world, "{}:{}".format(*listener.getsockname()))
    slow_client, slow_server = tap.connect(), listener.accept()[0]
    client, server = tap.connect(), listener.accept()[0]
    data = os.urandom(32 << 20)

    def send_and_close(peer):
        threading.Thread(target=lambda: (peer.sendall(data), peer.shutdown(socket.SHUT_WR)), daemon=True).start()

    send_and_close(slow_client)  # nobody reads it yet
    send_and_close(client)
    assert read_all(server) == data
    send_and_close(server)
    assert read_all(client) == data
    assert read_all(slow_server) == data

    for peer in (slow_client, slow_server, client, server, listener):
        peer.close()
    with tap.connect() as late:
        assert read_all(late) == b""
    wait_for(lambda: len(os.listdir(f"/proc/{tap.process.pid}/task")), 3)  # the connections' threads have ended
    record = tap.record()
    assert record.count("unexpected data") == 2 and "the server is unreachable" in record and len(record) < 2000


@pytest.mark.full
def test_the_tap_refuses_a_local_socket_and_itself_as_target(world):
    for target in ("/run/holdfast/sock", "localhost:3310"):
        assert world.run(BUILD / "holdfast", "tap", "3310", target, check=False, timeout=10).status == 2


@flavours(full=MARIADB)
def test_a_terminal_that_stands_still_stops_no_connection(world):
    server = world.server("source")
    server.add_admin()
    tap = Tap(world, server.address, "--hex", log=subprocess.PIPE)  # nobody reads the pipe
    with Session(host=tap.host, port=tap.port, user="ops", password=PASSWORD, timeout=30) as session:
        assert len(session.sql("SELECT REPEAT('x', 4000) FROM mysql.seq_1_to_2000")) == 2000
    assert tap.record().count("  row x") == 2000
