"""Two name servers for the database servers. Only the calling test and its processes use them."""

import contextlib
import ctypes
import socket
import struct

import pytest

from .network import Place
from .power import CLONE_NEWNS

ADDRESSES = "10.77.250.1", "10.77.250.2"
NO_SUCH_NAME, TYPE_A = 3, 1


class NameServers:
    def __init__(self, world):
        self.world, self.network, self.hosts, self.silent = world, world.network(), {}, 0
        if ctypes.CDLL(None).unshare(CLONE_NEWNS) or world.run("mount", "--make-rslave", "/", check=False).status:
            pytest.skip("mount namespaces cannot be made here")
        for name, text in (
            ("resolv.conf", "".join(f"nameserver {a}\n" for a in ADDRESSES)),
            ("nsswitch.conf", "hosts: files dns\n"),
        ):
            world.run("mount", "--bind", world.file(name, text, 0o644), f"/etc/{name}")
            world.cleanup.callback(world.run, "umount", "--lazy", f"/etc/{name}")
        router = self.network.router
        self.network.ip(router, "link set lo up", *(f"address add {a}/32 dev lo" for a in ADDRESSES))
        for number, address in enumerate(ADDRESSES):
            listener = Place("", router).call(lambda: socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
            listener.bind((address, 53))
            listener.settimeout(0.2)
            world.background(self.serve, listener, number)

    def add(self, server):
        self.hosts[f"{server}.shop"] = server.host
        server.address = f"{server}.shop:{server.port}"

    def remove(self, server):
        del self.hosts[f"{server}.shop"]

    def silence(self, count):
        """The first `count` name servers stop answering."""
        self.silent = count

    def serve(self, listener, number):
        with listener:
            while not self.world.closing.is_set():
                with contextlib.suppress(OSError):
                    query, client = listener.recvfrom(512)
                    if number >= self.silent:
                        listener.sendto(self.answer(query), client)

    def answer(self, query):
        at, labels = 12, []
        while query[at]:
            labels.append(query[at + 1 : at + 1 + query[at]].decode())
            at += 1 + query[at]
        host = self.hosts.get(".".join(labels))
        record = (
            struct.pack(">HHHIH4s", 0xC00C, TYPE_A, 1, 0, 4, socket.inet_aton(host))
            if host and query[at + 2] == TYPE_A
            else b""
        )
        return (
            query[:2]
            + struct.pack(">5H", 0x8180 | (0 if host else NO_SUCH_NAME), 1, bool(record), 0, 0)
            + query[12 : at + 5]
            + record
        )
