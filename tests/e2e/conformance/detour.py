"""Puts a node between the servers of a vendor's test, which knows nothing of it.

preload/detour.c sends every connection of a replica or of mysqlbinlog here. Each server that is read gets a cluster
in copy mode. The tests look at their source too, so it must seem to have the same readers as without the node:
the cluster follows it only while it has a reader, and the readers are disconnected when it ends the cluster's dump.
"""

import collections
import contextlib
import re
import select
import socket
import threading
import time

from harness import SqlError, wait_until
from harness.sql import Session

from .mirror import Mirror

PORTS = 60  # for the servers of one run of a suite; as many follow them for the detours
DUMP_COMMANDS = b"\0\x12", b"\0\x1e"  # with their sequence number
REFUSAL = b"\xff\xd4\x04#HY000"  # the beginning of error 1236
DUMP_THREADS = "SELECT ID FROM information_schema.PROCESSLIST WHERE COMMAND LIKE 'Binlog Dump%'"
EVENTS_OF_A_HEAD = 3  # a dump with no more events than these has had no transaction
LAST_EVENTS_TIME = 0.2  # seconds for the readers to get what the source has sent before it ended the dump


def pass_bytes(client, server, look):
    """Returns the socket that has ended first. look(sender, data) sees everything before it is passed on."""
    for end in client, server:
        end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    waiting = select.poll()
    ends = {end.fileno(): end for end in (client, server)}
    for number in ends:
        waiting.register(number, select.POLLIN)
    while True:
        for number, _ in waiting.poll():
            end, other = ends[number], server if ends[number] is client else client
            try:
                data = end.recv(1 << 18)
            except OSError:
                data = b""
            if not data:
                return end
            look(end, data)
            try:
                other.sendall(data)
            except OSError:
                return other


def listen(world, port, serve):
    """Calls serve(connection) in a thread for each connection."""
    listener = world.cleanup.enter_context(socket.create_server(("127.0.0.1", port)))
    world.cleanup.callback(listener.shutdown, socket.SHUT_RDWR)

    def serve_and_close(connection):
        with connection:
            try:
                serve(connection)
            except Exception as error:
                world.note(f"a connection to port {port} has failed: {error!r}")

    def accept():
        with contextlib.suppress(OSError):
            while True:
                world.background(serve_and_close, listener.accept()[0])

    world.background(accept)


class Detour:
    """The way to the server at one port."""

    def __init__(self, detours, port):
        self.detours, self.world, self.port = detours, detours.world, port
        self.lock = threading.Lock()
        self.readers = set()
        self.mirror = None
        self.accounts = {}
        listen(self.world, port + PORTS, self.serve_reader)

    def start_cluster(self):
        with self.detours.lock:
            port = self.world.port()
            listen(self.world, port, self.serve_cluster)
            self.mirror = Mirror(self.world, port, **self.detours.cluster)

    def copy_accounts(self, source):
        accounts = {
            user: (plugin, secret, needs_tls)
            for user, plugin, secret, needs_tls in source.sql(
                "SELECT User, plugin, HEX(authentication_string), ssl_type <> '' FROM mysql.user "
                "WHERE Repl_slave_priv = 'Y' AND User <> '' ORDER BY Host DESC"
            )
        }
        for user in self.accounts.keys() - accounts.keys():
            self.mirror.leader.sql(f"DROP USER IF EXISTS '{user}'")
        for user, (plugin, secret, needs_tls) in accounts.items() - self.accounts.items():
            password = f"WITH {plugin} AS 0x{secret}" if secret else "BY ''"
            try:
                self.mirror.leader.sql(
                    f"DROP USER IF EXISTS '{user}'; "
                    f"CREATE USER '{user}' IDENTIFIED {password} REQUIRE {'SSL' if needs_tls else 'NONE'}; "
                    f"GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO '{user}'"
                )
                wait_until(lambda: "REPLICATION SLAVE" in str(self.mirror.node.sql(f"SHOW GRANTS FOR '{user}'")))
            except SqlError as error:
                self.world.note(f"the cluster cannot have the account {user}: {error}")
        self.accounts = accounts

    def log_in(self):
        return Session(host="127.0.0.1", port=self.port, user="root", timeout=20)

    def is_listening(self):
        try:
            with self.log_in():
                return True
        except SqlError, OSError:
            return False

    def prepare(self):
        """Returns the port at which a reader is served. It is the server's own if the cluster cannot follow it."""
        try:
            with self.log_in() as source:
                source.sql("SET sql_mode = ''")
                if not self.mirror:
                    self.start_cluster()
                self.copy_accounts(source)
                self.mirror.update(source)
            return self.mirror.node.port
        except (SqlError, OSError, AssertionError) as error:
            self.world.note(f"a reader gets no node for port {self.port}: {error!r}")
            return self.port

    def leave(self, reader, is_refused=False):
        """A source ends its dump thread when it refuses a reader. If the reader leaves, the thread lingers."""
        with self.lock:
            if self.readers == {reader} and self.mirror:
                self.mirror.stop()
                if is_refused:
                    self.end_dump_threads()
            self.readers.discard(reader)

    def end_dump_threads(self):
        with contextlib.suppress(SqlError, OSError), self.log_in() as source:
            for (thread,) in source.sql(DUMP_THREADS):
                source.sql(f"KILL {thread}")
            wait_until(lambda: not source.sql(DUMP_THREADS))

    def serve_reader(self, reader):
        def look(sender, data):
            if sender is not reader and port != self.port and REFUSAL in data:
                self.leave(reader, is_refused=True)

        test = self.detours.current_test()
        with self.lock:
            port = self.prepare()
            self.readers.add(reader)
        try:
            with socket.create_connection(("127.0.0.1", port)) as upstream:
                if port == self.port:
                    self.detours.bypassed.add(test)
                else:
                    self.detours.tests[self.mirror.node, upstream.getsockname()[1]].append(test)
                pass_bytes(reader, upstream, look)
        finally:
            with contextlib.suppress(OSError):
                reader.shutdown(socket.SHUT_RDWR)
            self.leave(reader)

    def serve_cluster(self, link):
        commands = set()
        with socket.create_connection(("127.0.0.1", self.port)) as source:
            ended = pass_bytes(link, source, lambda sender, data: sender is link and commands.add(data[3:5]))
        # A source that shuts down sends a last packet, and the cluster may then be the first to close.
        if commands.intersection(DUMP_COMMANDS) and (ended is source or not self.is_listening()):
            readers = self.readers.copy()
            self.world.note(f"the server at port {self.port} has ended its dump")
            time.sleep(LAST_EVENTS_TIME)
            for reader in readers:
                with contextlib.suppress(OSError):
                    reader.shutdown(socket.SHUT_RDWR)


class Detours:
    def __init__(self, world, current_test, **cluster):
        """`cluster` has the options of Mirror."""
        self.world, self.current_test, self.cluster = world, current_test, cluster
        self.first_port = world.port(2 * PORTS)
        self.lock = threading.Lock()
        self.tests = collections.defaultdict(list)  # by node and the port from which a reader came
        self.bypassed = set()
        detours = [Detour(self, port) for port in range(self.first_port, self.first_port + PORTS)]
        detours[0].start_cluster()  # some tests give their replica little time to connect

    def tests_that_read(self):
        """The tests in which a reader has got transactions from a node, and none has gone around it."""
        return {
            tests[0]
            for node in self.world.nodes
            for port, events in re.findall(r"dump ends .* peer=\S+:(\d+) .* events=(\d+)", node.log_text())
            if int(events) > EVENTS_OF_A_HEAD and len(tests := self.tests[node, int(port)]) == 1
        } - self.bypassed
