"""A proxy in front of a server that speaks MySQL's protocol, and makes trouble on demand.

Happy path: bytes pass in both directions, and each statement is noted. TLS ends at the cable, with a
certificate of its own, so that encrypted statements are seen too. Compressed connections pass unseen.
"""

import contextlib
import re
import select
import socket
import ssl
import struct
import threading
import time
from collections import namedtuple

CLIENT_COMPRESS, CLIENT_SSL, CLIENT_ZSTD, CLIENT_QUERY_ATTRIBUTES = 1 << 5, 1 << 11, 1 << 26, 1 << 27
COM_QUERY = b"\x03"
SEMI_SYNC_ACK = b"\xef"

Statement = namedtuple("Statement", "user text")


class Fault:
    """Strikes once: at the n-th statement, from now on, of `user` that matches the expression `matching`.

    `user` may be a tuple of names.
    """

    def __init__(self, kind, n=1, matching="", user=None, error=1105):
        self.kind, self.left, self.matching, self.error = kind, n, matching, error
        self.users = (user,) if isinstance(user, str) else user
        self.statement = self.server = None  # the one that was struck, and where
        self.released = threading.Event()

    def strikes(self, statement):
        if self.statement or self.users and statement.user not in self.users:
            return False
        self.left -= bool(re.search(self.matching, statement.text))
        if self.left == 0:
            self.statement = statement
        return self.left == 0

    def release(self):
        self.released.set()


class Cable:
    def __init__(self, world, server):
        self.world, self.server = world, server
        self.host, self.port = "127.0.0.1", world.port()
        self.address = f"{self.host}:{self.port}"
        self.statements = []
        self.delay = 0  # seconds, for all that passes in either direction
        self.seconds_per_mb = 0  # a further delay, by size
        self.passes_refusals = False  # while the server's port is closed, close ours too
        self.drops_acks = False
        self.closed = False
        self.faults, self.sockets, self.lock = [], set(), threading.Lock()
        self.whole = threading.Event()
        self.whole.set()
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(*world.certificate("cable"))
        self.listener = socket.create_server((self.host, self.port))
        threading.Thread(target=self.accept, daemon=True).start()

    # ---- trouble for all connections

    def cut(self):
        """Nothing passes until mend(), and nobody is told."""
        self.world.note(f"the cable to {self.server} is cut")
        self.whole.clear()

    def mend(self):
        """What was sent meanwhile arrives now."""
        self.whole.set()

    def disconnect(self):
        """Closes the present connections."""
        for end in self.sockets.copy():
            try:
                socket.socket.shutdown(end, socket.SHUT_RDWR)  # below TLS, which another thread is using
            except OSError:
                pass

    # ---- trouble for one statement; the arguments are those of Fault

    def fail(self, n=1, **which):
        """The statement is answered with an error, and the server never sees it."""
        return self.add(Fault("fail", n, **which))

    def lose_statement(self, n=1, **which):
        """The connection is closed before the server sees the statement."""
        return self.add(Fault("lose statement", n, **which))

    def lose_answer(self, n=1, **which):
        """The server runs the statement. The connection is closed in place of the answer."""
        return self.add(Fault("lose answer", n, **which))

    def hold(self, n=1, **which):
        """The statement waits in the cable until release() of the result."""
        return self.add(Fault("hold", n, **which))

    def replace(self, text, n=1, **which):
        """The server runs `text` in place of the statement, and so answers like another version."""
        fault = self.add(Fault("replace", n, **which))
        fault.replacement = text.encode()
        return fault

    def add(self, fault):
        self.faults.append(fault)
        return fault

    # ---- the proxy

    def see(self, statement):
        """Returns the fault that strikes this statement, if any."""
        with self.lock:
            self.statements.append(statement)
            struck = [fault for fault in self.faults if fault.strikes(statement)]
        if struck:
            struck[0].server = self.server
            self.world.note(f"the cable to {self.server} strikes ({struck[0].kind}): {statement.text[:1000]}")
        return struck[0] if struck else None

    def accept(self):
        while not self.closed:
            try:
                client, _ = self.listener.accept()
            except OSError:
                self.listener.close()
                self.listen_when_server_does()
            else:
                threading.Thread(target=Connection(self, client).run, daemon=True).start()

    def stop_listening(self):
        with contextlib.suppress(OSError):  # it has stopped already
            self.listener.shutdown(socket.SHUT_RDWR)

    def listen_when_server_does(self):
        while not self.closed:
            with contextlib.suppress(OSError), self.lock:
                socket.create_connection((self.server.host, self.server.port)).close()
                if not self.closed:
                    self.listener = socket.create_server((self.host, self.port))
                return
            time.sleep(0.02)

    def close(self):
        with self.lock:
            self.closed = True
        self.stop_listening()
        self.disconnect()
        self.mend()
        for fault in self.faults:
            fault.release()


class Connection:
    def __init__(self, cable, client):
        self.cable, self.ends = cable, []
        self.client, self.server = self.keep(client), None
        self.user, self.flags = None, 0

    def keep(self, end):
        end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.ends.append(end)
        self.cable.sockets.add(end)
        return end

    def run(self):
        try:
            self.cable.whole.wait()
            self.server = self.keep(socket.create_connection((self.cable.server.host, self.cable.server.port)))
            while True:
                ends = [self.client, self.server]
                ready = [end for end in ends if isinstance(end, ssl.SSLSocket) and end.pending()]
                for end in ready or select.select(ends, [], [])[0]:
                    if end is self.server:
                        self.from_server()
                    else:
                        self.from_client()
                        break  # the sockets may have been replaced
        except ConnectionRefusedError:
            if self.cable.passes_refusals:
                self.cable.stop_listening()
        except OSError:
            self.cable.whole.wait()  # the end of a connection does not pass a cut either
        finally:
            for end in self.ends:
                self.cable.sockets.discard(end)
                end.close()

    def send(self, end, data):
        time.sleep(self.cable.delay + self.cable.seconds_per_mb * len(data) / 1e6)
        self.cable.whole.wait()
        end.sendall(data)

    def from_server(self):
        self.server.setblocking(False)  # TLS may have received only a session ticket
        try:
            data = receive(self.server, 65536)
        except ssl.SSLWantReadError:
            return
        finally:
            self.server.setblocking(True)
        self.send(self.client, data)

    def from_client(self):
        if self.user is not None and self.flags & (CLIENT_COMPRESS | CLIENT_ZSTD):
            return self.send(self.server, receive(self.client, 65536))
        header = receive_all(self.client, 4)
        body = receive_all(self.client, int.from_bytes(header[:3], "little"))
        if self.user is None:
            self.log_in(header, body)
        elif header[3] == 0 and body[:1] == COM_QUERY:
            self.query(header, body)
        elif not (self.cable.drops_acks and body[:1] == SEMI_SYNC_ACK):
            self.send(self.server, header + body)

    def log_in(self, header, body):
        self.flags = int.from_bytes(body[:4], "little")
        self.send(self.server, header + body)
        if self.flags & CLIENT_SSL and len(body) == 32:
            trusting = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            trusting.check_hostname, trusting.verify_mode = False, ssl.CERT_NONE
            self.server = self.keep(trusting.wrap_socket(self.server))
            self.client = self.keep(self.cable.tls.wrap_socket(self.client, server_side=True))
        else:
            self.user = body[32:].split(b"\0")[0].decode(errors="replace")

    def query(self, header, body):
        text = body[3 if self.flags & CLIENT_QUERY_ATTRIBUTES else 1 :]  # two bytes say "no attributes"
        fault = self.cable.see(Statement(self.user, text.decode(errors="replace")))
        kind = fault.kind if fault else None
        if kind == "fail":
            error = struct.pack("<BH", 0xFF, fault.error) + b"#HY000the test's cable failed this statement"
            return self.send(self.client, len(error).to_bytes(3, "little") + b"\x01" + error)
        if kind == "hold":
            fault.released.wait()
        if kind == "replace":
            body = body.removesuffix(text) + fault.replacement
            header = len(body).to_bytes(3, "little") + header[3:]
        if kind != "lose statement":
            self.send(self.server, header + body)
        if kind == "lose answer":
            receive(self.server, 1)
        if kind in ("lose statement", "lose answer"):
            raise ConnectionAbortedError


def receive(end, most):
    data = end.recv(most)
    if not data:
        raise ConnectionResetError
    return data


def receive_all(end, count):
    data = b""
    while len(data) < count:
        data += receive(end, count - len(data))
    return data
