"""A program on a server's port that asks each client for its password in clear text, and keeps what it gets."""

import contextlib
import socket
import ssl
import struct

GREETING = (
    b"\x0a8.0.40\0\1\0\0\0"
    + b"a" * 8
    + struct.pack("<xHBHHB10x", 0x8A01, 45, 2, 8, 21)
    + b"a" * 12
    + b"\0caching_sha2_password\0"
)


def receive(connection, size=None):
    size = int.from_bytes(receive(connection, 4)[:3], "little") if size is None else size
    data = b""
    while len(data) < size:
        if not (more := connection.recv(size - len(data))):
            raise OSError("closed")
        data += more
    return data


def send(connection, number, data):
    connection.sendall(len(data).to_bytes(3, "little") + bytes([number]) + data)


class Impostor:
    def __init__(self, world, server, certificate=None):
        """Kills the server, and takes its port."""
        self.world, self.visits, self.users, self.passwords = world, 0, [], {}
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(*certificate or world.certificate("impostor"))
        server.kill()
        self.listener = socket.create_server((server.host, server.port))
        self.listener.settimeout(0.1)
        world.supervise(self.serve)

    def serve(self):
        with self.listener:
            while not self.world.closing.is_set():
                with contextlib.suppress(OSError), self.listener.accept()[0] as connection:
                    self.ask(connection)

    def ask(self, connection):
        self.visits += 1
        connection.settimeout(2)
        send(connection, 0, GREETING)
        if len(receive(connection)) == 32:  # the request for TLS
            with self.tls.wrap_socket(connection, server_side=True) as secure:
                self.users.append(receive(secure)[32:].split(b"\0")[0].decode())
                send(secure, 3, b"\1\4")
                self.passwords[self.users[-1]] = receive(secure).rstrip(b"\0")
