"""Guessing is slow on every path, and neither guesses nor silent connections keep others out."""

import base64
import contextlib
import hashlib
import os
import http.client
import selectors
import socket
import ssl
import struct
import threading
import time

import pytest

from harness import BOTH, MARIADB, PASSWORD, Topology, flavours, now, wait_for, wait_until
from harness.sql import SqlConnection
from machine.test_setup import key_of, request, speak_tls

BURST, ACCOUNT_BURST, FIRST_TRIES = 20, 40, 100  # protocol/policy/throttle.h
OK = 0


def packet(number, data):
    return len(data).to_bytes(3, "little") + bytes([number]) + data


def scramble(salt, password):
    first = hashlib.sha1(password.encode()).digest()
    return bytes(a ^ b for a, b in zip(first, hashlib.sha1(salt + hashlib.sha1(first).digest()).digest()))


def ask(node, user, password, address="127.0.0.1", after_login=None):
    """Sends a password, and returns the connection. With `after_login`, it is sent by COM_CHANGE_USER."""
    client = socket.create_connection((node.host, node.port), 10, (address, 0))
    rest = client.recv(4096)[4:].split(b"\0", 1)[1]
    first_user, first_password = after_login or (user, password)
    client.sendall(
        packet(
            1,
            struct.pack("<IIB23x", 0x88201, 1 << 24, 45)
            + first_user.encode()
            + b"\0\x14"
            + scramble(rest[4:12] + rest[31:43], first_password)
            + b"mysql_native_password\0",
        )
    )
    if after_login:
        assert client.recv(4096)[4] == OK
        client.sendall(packet(0, b"\x11" + user.encode() + b"\0\0\0\x2d\0mysql_native_password\0"))
        client.sendall(packet(2, scramble(client.recv(4096)[-21:-1], password)))
    return client


def answer_of(client, seconds=10):
    """The first byte of the answer, or None. The client hangs up after it."""
    with client, contextlib.suppress(OSError, IndexError):
        client.settimeout(seconds)
        return client.recv(4096)[4]


def count_verdicts(guess, connections, seconds):
    """Keeps so many guesses open. Returns the number of those that got any answer."""
    verdicts, began = 0, now()
    with selectors.DefaultSelector() as waiting:
        while now() < began + seconds:
            while len(waiting.get_map()) < connections:
                waiting.register(guess(verdicts + len(waiting.get_map())), selectors.EVENT_READ)
            for key, _ in waiting.select(0.1):
                waiting.unregister(key.fileobj)
                verdicts += answer_of(key.fileobj) is not None
        for key in list(waiting.get_map().values()):
            key.fileobj.close()
    return verdicts


@contextlib.contextmanager
def meanwhile(world, step):
    done = threading.Event()

    def repeat():
        while not done.is_set():
            step()

    attack = world.background(repeat)
    try:
        yield
    finally:
        done.set()
        attack.result()


def counter(node, name):
    return int(node.sql(f"SHOW STATUS LIKE 'Holdfast_{name}'")[0][1])


@pytest.fixture
def node(world):
    cluster = world.cluster(1, http="tls")
    cluster.add_user("boss", "admin")
    return cluster[1]


def test_a_client_that_hangs_up_at_the_first_answer_is_charged_and_counted(node):
    node.holdfast("user", "add", "repl@10.1.%", "--auth", "mysql_native_password", input=PASSWORD)
    verdicts = count_verdicts(lambda n: ask(node, "boss", f"pw{n}"), 4, 2)
    assert BURST <= verdicts <= BURST + 5
    wait_until(lambda: counter(node, "logins_failed") >= verdicts, 5)
    assert "login failed" in node.log_text()


@pytest.mark.full
@pytest.mark.parametrize(
    "user, address, most",
    [
        pytest.param("boss{n}", "127.0.0.2", BURST + 15, id="one-address"),
        pytest.param("boss", "127.0.1.{n}", ACCOUNT_BURST + FIRST_TRIES + 30, id="one-account"),
    ],
)
def test_more_connections_give_no_more_guesses(node, user, address, most):
    assert count_verdicts(lambda n: ask(node, user.format(n=n), "wrong", address.format(n=n % 250 + 1)), 300, 4) <= most


@pytest.mark.full
def test_a_change_of_user_is_a_guess_too(node):
    node.sql(f"CREATE USER nobody IDENTIFIED BY '{PASSWORD}'")
    assert count_verdicts(lambda n: ask(node, "boss", f"pw{n}", after_login=("nobody", PASSWORD)), 100, 4) <= BURST + 5


@pytest.mark.full
def test_a_login_that_is_closed_while_it_waits_learns_nothing(node):
    count_verdicts(lambda n: ask(node, "boss", f"pw{n}"), 1, 0.5)
    delayed = counter(node, "logins_delayed")
    clients = [ask(node, "boss", f"pw{n}") for n in range(30)]
    wait_for(lambda: counter(node, "logins_delayed") - delayed >= 25, True, 5)
    node.stop()
    assert sum(answer_of(client) is not None for client in clients) <= 5


def test_a_pool_of_connections_is_not_taken_for_an_attack(world, node):
    """Each of these logins fails a check first, because the node has only a hash for the other plugin."""
    digest = hashlib.sha1(hashlib.sha1(PASSWORD.encode()).digest()).hexdigest().upper()
    node.sql(f"CREATE USER app IDENTIFIED WITH mysql_native_password AS '*{digest}'")
    logins = [
        world.background(SqlConnection, host=node.host, port=node.port, user="app", password=PASSWORD)
        for _ in range(100)
    ]
    for login in logins:
        login.result().close()
    assert counter(node, "logins_failed") == 0


@flavours(full=BOTH)
def test_guesses_lock_out_no_replica_and_no_gate_although_they_share_their_address(world, topology):
    cluster, heir, third = topology.cluster, topology.heir, topology.third
    cluster.add_user("reader", "replica")
    names = ["root", "boss", f"replica_{heir.port}", f"replica_{third.port}", f"gate_{third.port}"]

    def guess(n):
        """Each name comes from the servers' address, and from many others. `reader` comes only from those."""
        name, address = ("reader", 1) if n % 7 == 0 else (names[n // 6 % len(names)], n % 2)
        return ask(cluster[1 + n // 2 % 3], name, "wrong", f"127.0.1.{n % 250 + 1}" if address else "127.0.0.1")

    counts = iter(range(1 << 30))
    with meanwhile(world, lambda: count_verdicts(lambda _: guess(next(counts)), 600, 2)):
        wait_until(lambda: all(counter(node, "logins_delayed") > 100 for node in cluster))
        for node in cluster:
            for name in (f"gate_{third.port}", "reader"):
                assert answer_of(ask(node, name, PASSWORD), 2) == OK
        topology.switch(heir)
        topology.check_all_equal()


@flavours(full=MARIADB)
def test_guesses_do_not_lock_out_a_server_that_is_known_by_its_name(world):
    topology = Topology(world, gates=True, before=lambda server: setattr(server, "address", f"localhost:{server.port}"))
    node, name = topology.cluster[3], f"gate_{topology.source.port}"
    node.stop()  # it forgets where that account has logged in from
    node.start()
    with meanwhile(world, lambda: count_verdicts(lambda _: ask(node, name, "wrong"), 100, 2)):
        wait_until(lambda: counter(node, "logins_failed") > BURST)
        for _ in range(5):
            assert answer_of(ask(node, name, PASSWORD), 2) == OK


@pytest.mark.full
def test_guesses_of_tokens_are_limited(world):
    cluster = world.cluster(3)
    token = cluster.json("token", "create")
    wait_until(lambda: cluster[1].rows("SHOW TOKENS"))
    door = world, cluster[1].raft_address, f"guest-{cluster[1].rows('SHOW TOKENS')[0]['Id']}"

    def is_answered(key, address):
        return bool(speak_tls(*door, key, request(), "-bind", address))

    assert all(is_answered(key_of(token), "127.0.0.2") for _ in range(BURST + 5))

    def is_refused_after_guesses():
        assert not any(is_answered(bytes(32), "127.0.0.3") for _ in range(BURST + 5))
        return not is_answered(key_of(token), "127.0.0.3")

    assert any(is_refused_after_guesses() for _ in range(3))
    assert is_answered(key_of(token), "127.0.0.4")


# ---- holdfast-watch


def connect_http(node, address="127.0.0.1", seconds=10):
    trusting = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    trusting.check_hostname, trusting.verify_mode = False, ssl.CERT_NONE
    return contextlib.closing(
        http.client.HTTPSConnection(node.http_address, timeout=seconds, context=trusting, source_address=(address, 0))
    )


def status_of(connection, path, login=""):
    connection.request("GET", path, headers={"Authorization": "Basic " + base64.b64encode(login.encode()).decode()})
    answer = connection.getresponse()
    answer.read()
    return answer.status


def test_a_login_that_holdfast_watch_remembers_cannot_be_guessed_faster(node):
    node.holdfast("user", "add", "eye", "--role", "monitor", input=PASSWORD)
    with connect_http(node, "127.0.0.5") as prometheus, connect_http(node, "127.0.0.2") as attacker:
        assert status_of(prometheus, "/metrics", f"eye:{PASSWORD}") == 200
        answers = [status_of(attacker, "/metrics", f"eye:{PASSWORD if n >= 100 else n}") for n in range(101)]
        assert answers[-1] == 503 and answers.count(401) <= BURST + 5
        assert {status_of(prometheus, "/metrics", f"eye:{PASSWORD}") for _ in range(2 * BURST)} == {200}
    assert "account=eye@% address=127.0.0.5 " in node.log_text()


@pytest.mark.full
@pytest.mark.alone
def test_busy_connections_do_not_starve_the_health_checks(world):
    node = world.cluster(3, http=True).followers()[0]
    port = int(node.http_address.split(":")[1])

    def flood():
        while not world.closing.wait(0.1):
            with (
                contextlib.suppress(OSError),
                socket.create_connection(("127.0.0.1", port), 10, ("127.0.0.9", 0)) as client,
            ):
                client.sendall(b"GET /proxy/report?knows=x HTTP/1.1\r\nHost: localhost\r\n\r\n" * 1000)
                while client.recv(65536) and not world.closing.is_set():
                    pass

    for _ in range(700):
        threading.Thread(target=flood, daemon=True).start()
    time.sleep(2)
    for _ in range(40):
        assert node.get("/voter").status == 200
        time.sleep(0.1)


@pytest.mark.full
@pytest.mark.parametrize(
    "addresses",
    [
        pytest.param([f"127.0.0.{2 + n % 5}" for n in range(500)], id="five-addresses"),
        pytest.param(["127.0.0.1"] * 700, id="the-same-address"),
    ],
)
def test_silent_connections_do_not_starve_the_health_checks(world, node, addresses):
    port = int(node.http_address.split(":")[1])
    silent = world.cleanup.enter_context(selectors.DefaultSelector())

    def open_silent(address):
        client = world.cleanup.enter_context(socket.create_connection(("127.0.0.1", port), 10, (address, 0)))
        silent.register(client, selectors.EVENT_READ, address)

    def replace_closed():
        for key, _ in silent.select(0.1):
            silent.unregister(key.fileobj)
            key.fileobj.close()
            open_silent(key.data)
        time.sleep(0.2)

    for address in addresses:
        open_silent(address)
    with meanwhile(world, replace_closed):
        for _ in range(10):
            with connect_http(node, seconds=5) as check:
                assert status_of(check, "/voter") == 200
            time.sleep(0.1)
    assert len(node.log_text().splitlines()) < 100


@pytest.mark.full
def test_an_account_works_as_soon_as_it_is_created(world, node):
    """Such a refusal would count as a guess. It can only occur if the node's main thread is preempted."""
    os.setpriority(os.PRIO_PROCESS, node.process.pid, 19)  # on Linux, this affects only the main thread
    usual = os.sched_getaffinity(0)
    world.cleanup.callback(os.sched_setaffinity, 0, usual)
    for thread in 0, *map(int, os.listdir(f"/proc/{node.process.pid}/task")):
        os.sched_setaffinity(thread, {min(usual)})
    with node.connect() as admin:
        for n in range(300):
            admin.sql(f"CREATE USER app{n} IDENTIFIED WITH mysql_native_password BY '{PASSWORD}'")
            assert answer_of(ask(node, f"app{n}", PASSWORD)) == OK
            admin.sql(f"DROP USER app{n}")
