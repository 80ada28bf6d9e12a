"""All that one test has made: a scratch directory, processes, ports and threads.

Happy path: the test asks the world for servers, a cluster, clients and so on. close() ends them all and removes
the directory. After a failure, or with HOLDFAST_KEEP=1, the directory stays.
"""

import contextlib
import os
import shutil
import subprocess
import tempfile
import textwrap
import threading
import time
from concurrent.futures import Future
from pathlib import Path

from . import ports
from .cable import Cable
from .cluster import Cluster
from .host import Host
from .ledger import Ledger, Load
from .network import Network
from .node import FAULT
from .process import CommandFailed, Process, Result
from .programs import need
from .s3 import S3
from .server import PASSWORD, Server
from .timing import wait_until

MEMORY, ENOUGH_MEMORY = "/dev/shm", 8 << 30
LEAN = ["--performance-schema=OFF", "--skip-name-resolve"]
NO_BLOCKED_HOSTS = "--max-connect-errors=4294967295"  # as `holdfast check` advises for a server that resolves names


def scratch_parent(on_disk):
    """Creating and deleting data directories on a disk takes longer than most tests do. So they are kept in
    memory if there is plenty, and TMPDIR is not set. Power cuts use loop devices, and are real in both cases.
    """
    if on_disk or "TMPDIR" in os.environ or not os.access(MEMORY, os.W_OK):
        return None
    memory = os.statvfs(MEMORY)
    return MEMORY if memory.f_bavail * memory.f_frsize >= ENOUGH_MEMORY and not memory.f_flag & os.ST_NOEXEC else None


class World:
    def __init__(self, flavour, quiet=True, on_disk=False, lean=True):
        """In a quiet world the leader checks the servers only after an event, or within allow_checks(). A Topology
        then also switches the probe and the background verification off.

        Lean servers start faster, because they have no performance schema and resolve no names.
        """
        self.flavour, self.quiet = flavour, quiet
        self.server_options = LEAN if lean else [NO_BLOCKED_HOSTS]
        self.volumes = None  # see Volumes
        self.token = ""  # the last token for nodes that a terminal has shown
        self.gates_verify = False  # the gates know the nodes' certificates, and keep that list current
        self.dir = Path(tempfile.mkdtemp(prefix="hf-e2e.", dir=scratch_parent(on_disk)))  # short, for Unix sockets
        self.keep = os.environ.get("HOLDFAST_KEEP") == "1"
        # No test may find the cloud credentials of the machine that runs it.
        self.env = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")}
        self.env.update(
            AWS_EC2_METADATA_DISABLED="true", AWS_SHARED_CREDENTIALS_FILE=os.devnull, HOLDFAST_DB_PASSWORD=PASSWORD
        )
        if quiet:
            self.env["HOLDFAST_HOLD_CHECKS"] = str(self.file("hold-checks", ""))
        self.ledger = Ledger()
        self.servers, self.nodes, self.processes, self.command_faults = [], [], [], []
        self.hosts = {}
        self.power = None  # see Power
        self.data_template = None  # see use_many_tables
        self.cleanup = contextlib.ExitStack()
        self.closing, self.supervisors = threading.Event(), []

    # ---- the parts of a story

    def server(self, name, flavour=None, wait=True, gate=None, barrier=True, **options):
        """Starts a server, by default of the test's flavour. The options are those of Server.

        `gate` is a cluster: the server starts through the gate, which asks that cluster. Without `barrier`, see
        Server.omit_barrier.
        """
        server = Server(self, name, flavour or self.flavour, **options)
        self.servers.append(server)
        if gate:
            server.use_gate(gate)
        if not barrier:
            server.omit_barrier()
        server.start(wait=wait)
        return server

    def cluster(self, size=3, config=None, http=False, places=None, start=True, first_id=1):
        """`config` is more configuration for each node, such as {"alarm": {"command": path}}.

        A further cluster in the same world needs a `first_id` that no node has yet.
        """
        cluster = Cluster(self, size, config or {}, http, places, first_id)
        self.nodes += cluster.nodes
        if start:
            cluster.start()
        return cluster

    def host(self, number):
        """A machine for `holdfast init` and `join`. Its address is 127.X.Y.number; no other test has X.Y."""
        if not self.hosts:
            self.host_network = "127.{}.{}".format(*divmod(self.port(), 256))
        if number not in self.hosts:
            self.hosts[number] = Host(self, number, f"{self.host_network}.{number}")
            self.cleanup.callback(self.hosts[number].close)
        return self.hosts[number]

    def protected_source(self, cluster, name="source", cable=False, **options):
        """Starts a server that waits for the cluster's ACKs, and is ready for load() and replica().

        With `cable`, the nodes reach it through source.cable.
        """
        source = self.server(name, **options)
        if cable:
            source.cable = self.cable(source)
        source.add_user("follower")
        self.ledger.prepare(source)
        source.enable_semi_sync()
        cluster.add_user("repl")
        cluster.follow(source, "start=oldest")
        cluster.wait_protected()
        return source

    def followed_source(self, cluster, name="source", **options):
        """Starts a server that the cluster follows without semi-sync. So one node is enough."""
        source = self.server(name, **options)
        source.add_user("follower")
        cluster.follow(source, "start=oldest")
        cluster.any().wait_files_equal(source)
        return source

    def replica(self, upstream, name="replica", **options):
        """Starts a server that replicates from a node or a server, with the account `repl`."""
        replica = self.server(name, **options)
        replica.replicate_from(upstream)
        wait_until(replica.replicates)
        return replica

    def load(self, *targets, clients=4, pause=0.01, timeout=None):
        """Starts clients, and waits for their first commits. A target is a server, or the port of a proxy.

        With several targets, a client gives up on a commit after 2 s. With one, it waits.
        """
        load = Load(self.ledger, targets, clients, pause, timeout or (2 if len(targets) > 1 else 600))
        self.cleanup.callback(load.stop)
        self.ledger.wait_commits(5 * clients)
        return load

    def cable(self, server):
        """From now on server.address leads through the cable. Clients and direct replicas do not use it."""
        cable = Cable(self, server)
        self.cleanup.callback(cable.close)
        server.address = cable.address
        return cable

    def network(self):
        return Network(self)

    def s3(self, name="s3", host="127.0.0.1"):
        """Starts an S3 service with an empty bucket, and a proxy on `host` in front of it."""
        return S3(self, name, host)

    @contextlib.contextmanager
    def allow_checks(self):
        """The leader's periodic check of the servers runs while the body does. Use it around a wait for a finding."""
        hold = self.dir / "hold-checks"
        was_held = hold.exists()
        hold.unlink(missing_ok=True)
        try:
            yield
        finally:
            if was_held:
                hold.touch()

    # ---- ports and files

    def port(self, count=1):
        port = ports.take(count)
        self.cleanup.callback(ports.release, port)
        return port

    def machine_dir(self, name, log):
        """Makes the directory of a node or a server. `log` is the name of the log file in it."""
        (self.dir / name).mkdir()
        if self.power:
            self.power.add_disk(self.dir / name, log)
        return self.dir / name

    def file(self, name, text, mode=0o600):
        path = self.dir / name
        path.write_text(text)
        path.chmod(mode)
        return path

    def hook(self, name):
        """Makes a program for an operator's hook, which notes its arguments."""
        return Hook(self, name)

    def certificate(self, name, *options):
        """Returns the paths of a self-signed certificate and of its key. The options are those of `openssl req`."""
        certificate, key = self.dir / f"{name}.pem", self.dir / f"{name}.key"
        if not key.exists():
            self.run(
                "openssl",
                "req",
                "-x509",
                "-newkey",
                "ec",
                "-pkeyopt",
                "ec_paramgen_curve:P-256",
                "-nodes",
                "-subj",
                f"/CN={name}",
                "-keyout",
                key,
                "-out",
                certificate,
                *options,
                quiet=True,
            )
        return certificate, key

    # ---- processes and threads

    def start(self, *argv, log, env=None, stdin=subprocess.DEVNULL):
        """Starts a process in the background. `log` is a file name in the world's directory, or a path."""
        log = None if log == subprocess.PIPE else self.dir / log
        process = Process(argv, log, {**self.env, **(env or {})}, stdin)
        self.processes.append(process)
        return process

    def run(self, *argv, input=None, env=None, check=True, timeout=120, quiet=False):
        """Runs a command to its end. With `check`, it has to succeed. With `quiet`, it is not noted."""
        __tracebackhide__ = True
        line = " ".join(str(word).replace(f"{self.dir}/", "") for word in argv)
        if not quiet:
            self.note("$", line)
        process = self.start(
            *argv, log=subprocess.PIPE, env=env, stdin=subprocess.DEVNULL if input is None else subprocess.PIPE
        )
        out, err = process.popen.communicate(None if input is None else input + "\n", timeout)
        self.processes.remove(process)
        result = Result(process.wait(), out, err)
        self.command_faults += [f"{line} reported: {fault}" for fault in FAULT.findall(err)]
        if not quiet and result.text:
            print(textwrap.indent(result.text.rstrip()[:4000], "    "))
        if check and result.status:
            raise CommandFailed(f"{line} ended with status {result.status}:\n{result.text}")
        return result

    def mysql(self, at, *words, user=None, password=PASSWORD, flavour=None, **options):
        """Runs a flavour's own client against a node or a server: as `user` over TCP, or as root on the socket."""
        __tracebackhide__ = True
        login = (
            ["--protocol=tcp", "-h", at.host, "-P", at.port, "-u", user, f"-p{password}"]
            if user
            else ["-S", at.socket, "-u", "root"]
        )
        return self.run(
            need(flavour or self.flavour) / "bin/mysql",
            "--no-defaults",
            "--default-character-set=utf8mb4",
            *login,
            *words,
            **options,
        )

    def background(self, function, *arguments, **options):
        """Calls a function in a thread, such as a statement that will hang. Returns a Future."""
        future = Future()

        def call():
            try:
                future.set_result(function(*arguments, **options))
            except BaseException as error:
                future.set_exception(error)

        threading.Thread(target=call, name="background", daemon=True).start()
        return future

    def supervise(self, function):
        """Calls a function in a thread that may start processes. It has to return when `closing` is set."""
        self.supervisors.append(threading.Thread(target=function, daemon=True))
        self.supervisors[-1].start()

    # ---- reports and the end

    def note(self, *words):
        """Adds a line to the story that pytest shows after a failure. The time is UTC, as in the nodes' logs."""
        print(time.strftime("%H:%M:%S", time.gmtime()) + f".{int(time.time() % 1 * 1000):03}", *words)

    def faults(self):
        gates = [
            f"the gate of {server} reported: {fault}"
            for server in self.servers
            if server.gate_file
            for fault in FAULT.findall(server.log.read_text(errors="replace"))
        ]
        faults = (
            self.command_faults
            + gates
            + [fault for node in [*self.nodes, *self.hosts.values()] for fault in node.faults()]
        )
        return [fault for fault in faults if "broken_by_test" not in fault]  # see HOLDFAST_BREAK_AT

    def ends_of_logs(self):
        logs = dict.fromkeys(
            [*(process.log for process in self.processes if process.log), *self.dir.glob("host*/*/log")]
        )
        return [(f"the end of {log}", "\n".join(log.read_text(errors="replace").splitlines()[-15:])) for log in logs]

    def close(self):
        self.closing.set()
        for thread in self.supervisors:
            thread.join()
        with self.cleanup:
            for process in self.processes[::-1]:
                process.kill_group()
        if not self.keep:
            shutil.rmtree(self.dir, ignore_errors=True)


class Hook:
    def __init__(self, world, name):
        self.record = world.file(f"{name}.calls", "")
        self.path = world.file(name, f"#!/bin/sh\nIFS='\t'\nprintf '%s\\n' \"$*\" >>'{self.record}'\n", 0o700)

    def calls(self):
        """The arguments of each call so far."""
        return [line.split("\t") for line in self.record.read_text().splitlines()]
