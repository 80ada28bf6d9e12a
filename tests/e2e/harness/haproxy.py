"""HAProxy with the file of `holdfast generate haproxy`. Only its own addresses, paths and user are replaced."""

import csv
import re
import socket
import threading

from .network import LOOPBACK
from .programs import need
from .server import PASSWORD
from .sql import Session, SqlError
from .timing import wait_for, wait_until


class Port:
    """Where clients connect. In a namespace there is also a Unix socket, which the test can reach from outside."""

    def __init__(self, world, name, place):
        self.socket = None if place is LOOPBACK else world.dir / f"{name}.sock"
        self.number = world.port()
        self.bind = f"127.0.0.1:{self.number}" + (f",{self.socket}" if self.socket else "")
        self.target = self if self.socket else self.number  # for world.load()

    def connect(self, timeout=30):
        where = {"unix_socket": str(self.socket)} if self.socket else {"host": "127.0.0.1", "port": self.number}
        return Session(user="app", password=PASSWORD, timeout=timeout, **where)

    def reaches(self):
        """The port of the server that a new client gets. None: the client is refused, or has to wait."""
        try:
            with self.connect(2.5) as session:
                return session.value("SELECT @@port")
        except SqlError:
            return None


class Haproxy:
    def __init__(self, world, topology, place=LOOPBACK):
        self.world, self.topology, self.place = world, topology, place
        self.socket = world.dir / "haproxy.sock"
        self.writers, self.readers = Port(world, "writers", place), Port(world, "readers", place)
        ports = {"8300": world.port(), "8301": world.port()}
        self.names = {
            "127.0.0.1:3306\n": f"{self.writers.bind}\n",
            "127.0.0.1:3308\n": f"{self.readers.bind}\n",
            "holdfast-3306-": f"holdfast-{ports['8300']}-",
            **{f"{before}{port}": f"{before}{ports[port]}" for before in ("port ", "127.0.0.1:") for port in ports},
            "/var/lib/haproxy/admin.sock": self.socket,
            "user haproxy": "",
            "level admin": "level admin expose-fd listeners",  # under systemd, a reload hands the sockets over, too
            "group haproxy": "",
        }
        self.generate()
        if place is not LOOPBACK:
            # A client on a Unix socket sends its password in clear. MySQL refuses that over TCP, unless it is cached.
            for server in topology.servers:
                server.sql("DO 1", user="app", password=PASSWORD)
        self.start()
        wait_for(self.writers.reaches, topology.source.port)

    def generate(self):
        self.config = self.world.file(
            "haproxy.cfg", self.adapt(self.topology.cluster.holdfast("generate", "haproxy", quiet=True).out)
        )

    def adapt(self, text):
        return re.sub("|".join(map(re.escape, self.names)), lambda found: str(self.names[found[0]]), text)

    def start(self, *options):
        self.world.note("HAProxy starts")
        self.process = self.world.start(
            *self.place.enter,
            need("haproxy") / "bin/haproxy",
            "-db",
            "-n",
            "200",
            "-f",
            self.config,
            *options,
            log="haproxy.log",
        )
        wait_until(lambda: self.up("nodes") is not None, 10, "HAProxy runs")

    def reload(self):
        """Generates the file again. As under systemd, the old process keeps its clients."""
        self.generate()
        self.start("-x", self.socket, "-sf", self.process.pid)
        wait_until(lambda: f"Pid: {self.process.pid}\n" in self.command("show info"))

    def command(self, line):
        with socket.socket(socket.AF_UNIX) as admin:
            admin.connect(str(self.socket))
            admin.sendall(f"{line}\n".encode())
            return admin.makefile().readlines()

    def up(self, proxy):
        """The names of the servers that this part of the configuration uses now."""
        return [
            row["svname"]
            for row in csv.DictReader(self.command("show stat -1 4 -1"))
            if row["# pxname"] == proxy and row["status"].startswith("UP") and row["svname"] != "nowhere"
        ]


class Clients:
    """Clients that tolerate no error. One keeps its connection, and one connects anew for each statement."""

    def __init__(self, world, port, statement):
        """statement() returns the next SQL text."""
        self.errors, self.done, self.stopping = [], [0, 0], threading.Event()
        world.cleanup.callback(self.stopping.set)
        for index, each in enumerate((1, 1 << 60)):
            world.background(self.run, port, statement, index, each)
        self.check()

    def run(self, port, statement, index, each):
        try:
            while not self.stopping.is_set():
                with port.connect() as session:
                    for _ in range(each):
                        if self.stopping.wait(0.02):
                            return
                        session.sql(statement())
                        self.done[index] += 1
        except (SqlError, OSError) as error:
            self.errors.append(error)

    def check(self):
        """Both clients get further, and neither has ever seen an error."""
        __tracebackhide__ = True
        before = self.done[:]
        wait_until(lambda: self.errors or all(now > then + 5 for now, then in zip(self.done, before)))
        assert self.errors == []
