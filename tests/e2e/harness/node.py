"""One holdfastd, and the ways to ask it: the command line tool, SQL and HTTP."""

import functools
import hashlib
import http.client
import os
import re
import secrets
import ssl
import subprocess
from collections import namedtuple
from pathlib import Path

from .binlog import as_sent, check_copy
from .cli import Cli
from .network import LOOPBACK
from .programs import BUILD, built
from .sql import SqlEndpoint
from .timing import wait_until

Answer = namedtuple("Answer", "status text headers")

MEMBERS_SECRET = secrets.token_urlsafe(32)  # tests that run at the same time are in different processes
FAULT = re.compile(r".*(?:Sanitizer|runtime error|internal check failed).*")


@functools.cache
def shared_rsa_key():
    """Making a key for each node would take a quarter of the tests' processor time. Hosts still make their own."""
    return subprocess.run(["openssl", "genrsa", "2048"], check=True, capture_output=True, text=True).stdout


@functools.cache
def without_key_derivation():
    """A command that starts a node with preload/known_key.c."""
    salt, rounds = "holdfast members", 200000
    key = hashlib.pbkdf2_hmac("sha256", MEMBERS_SECRET.encode(), f"{salt}\0".encode(), rounds)
    return [
        "env",
        f"LD_PRELOAD={BUILD}/tests/e2e/known_key.so",
        f"KNOWN_KEY={key.hex()}",
        f"KNOWN_ARGUMENTS=1 {rounds} {len(key)} {len(salt) + 1} {salt} {MEMBERS_SECRET}",
        f"ASAN_OPTIONS={os.environ.get('ASAN_OPTIONS', '')}:verify_asan_link_order=0",
    ]


class Node(Cli, SqlEndpoint):
    def __init__(self, world, number, place=LOOPBACK, http=False):
        self.world, self.id, self.place = world, number, place
        self.dir = world.machine_dir(f"node{number}", "holdfastd.log")
        self.socket, self.log = self.dir / "sock", self.dir / "holdfastd.log"
        self.host, self.port = place.host, world.port()
        self.address, self.raft_address = f"{self.host}:{self.port}", f"{self.host}:{world.port()}"
        self.https = http == "tls"  # a node uses TLS unless it listens at a loopback address
        self.http_address = f"{self.host if self.https else '127.0.0.1'}:{world.port()}" if http else None
        http_listen = self.http_address.replace("127.0.0.1", "0.0.0.0") if self.https else self.http_address
        self.config = {  # written to holdfast.conf at each start
            "node": {"id": number, "data_dir": self.dir / "data"},
            "mysql": {"listen": self.address, "socket": self.socket},
            "raft": {"listen": self.raft_address},
            "log": {"level": os.environ.get("HOLDFAST_LOG", "info")},
            **({"http": {"listen": http_listen}} if http else {}),
        }
        self.program = "holdfastd"  # in the build directory
        self.wrapper = []  # a command that starts the daemon, such as unshare
        self.process = None
        self.should_run = False

    def __repr__(self):
        return f"node{self.id}"

    def configure(self, sections):
        for section, keys in sections.items():
            self.config.setdefault(section, {}).update(keys)

    def join_through(self, member):
        """From its next start on, this node does not form a cluster. If it is empty, it joins that of `member`."""
        self.config["raft"].pop("initial_cluster", None)
        self.configure({"raft": {"join": member.raft_address, "secret_file": member.config["raft"]["secret_file"]}})

    # ---- the process

    def start(self, wait=True):
        assert not self.should_run, f"{self} was started already"
        self.world.note(f"{self} starts")
        if not self.process and not (self.dir / "data").exists():
            (self.dir / "data").mkdir(0o700)
            self.world.file(f"{self.dir.name}/data/rsa-key.pem", shared_rsa_key())
        path = self.dir / "holdfast.conf"
        path.write_text(
            "".join(
                f"[{section}]\n" + "".join(f"{key} = {value}\n" for key, value in keys.items())
                for section, keys in self.config.items()
            )
        )
        is_plain = self.program == "holdfastd" and not self.wrapper and "LD_PRELOAD" not in self.world.env
        self.process = self.world.start(
            *self.place.enter,
            *(without_key_derivation() if is_plain else self.wrapper),
            built(self.program),
            "--config",
            path,
            log=self.log,
        )
        self.should_run = True
        if wait:
            self.wait_up()

    def wait_up(self):
        wait_until(lambda: not self.process.running or self.sql("SHOW STATUS"), 30, f"{self} answers")
        assert self.process.running, f"{self} ended while starting"
        if self.http_address:
            wait_until(lambda: self.get("/metrics"), 30, f"{self} answers HTTP requests")

    def expect_end(self):
        assert self.should_run and self.process.running, f"{self} is not running"
        self.should_run = False

    def stop(self):
        self.world.note(f"{self} is stopped")
        self.expect_end()
        assert self.process.stop() == 0

    def kill(self):
        self.world.note(f"{self} gets SIGKILL")
        self.expect_end()
        self.process.kill()

    def wait_exit(self, seconds=30):
        """For a node that is to end by itself. Returns its exit status."""
        self.should_run = False
        return self.process.wait(seconds)

    def pause(self):
        self.world.note(f"{self} gets SIGSTOP")
        self.process.pause()

    def resume(self):
        self.world.note(f"{self} gets SIGCONT")
        self.process.resume()

    @property
    def awake(self):
        return self.should_run and self.process.running and not self.process.paused

    def peak_memory(self, reset=False):
        """In bytes. With `reset`, the peak begins again at the present memory."""
        if reset:
            Path(f"/proc/{self.process.pid}/clear_refs").write_text("5")
        return int(re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{self.process.pid}/status").read_text())[1]) << 10

    def bytes_written(self):
        """To files and sockets, since the start."""
        return int(re.search(r"wchar: (\d+)", Path(f"/proc/{self.process.pid}/io").read_text())[1])

    def log_text(self):
        return self.log.read_text(errors="replace") if self.process else ""

    def faults(self):
        faults = [f"{self} reported: {line}" for line in FAULT.findall(self.log_text())]
        if self.should_run and not self.process.running:
            faults.append(f"{self} ended by itself, with status {self.process.wait()}")
        return faults

    # ---- the command line tool

    def command(self, *words):
        """The command line, for World.start or a wrapper such as strace."""
        return [*self.place.enter, built("holdfast"), "-S", self.socket, *words]

    def status(self):
        return self.json("status")

    # ---- SQL and HTTP

    def variables(self):
        """SHOW CLUSTER STATUS, with names such as "leader_id". The leader answers, if there is one."""
        return {name.removeprefix("Holdfast_"): value for name, value in self.sql("SHOW CLUSTER STATUS", timeout=10)}

    def gtids(self, source):
        """The GTIDs that the node has, in the form of source.gtids()."""
        variable = "gtid_binlog_pos" if source.is_mariadb else "gtid_executed"
        return self.value(f"SELECT @@GLOBAL.{variable}").replace("\n", "")

    def get(self, path, headers=None, method="GET"):
        if self.https:
            trusting = ssl.create_default_context(cafile=self.dir / "data/server-cert.pem")
            trusting.check_hostname = self.place is LOOPBACK  # the certificate names no other address
            connection = http.client.HTTPSConnection(self.http_address, timeout=10, context=trusting)
        else:
            connection = http.client.HTTPConnection(self.http_address, timeout=10)
        try:
            self.place.call(connection.connect)
            connection.request(method, path, headers=headers or {})
            answer = connection.getresponse()
            return Answer(answer.status, answer.read().decode(), answer.headers)
        finally:
            connection.close()

    # ---- files

    def binlogs(self):
        """The files of the newest era."""
        eras = sorted(self.dir.glob("data/binlog/[0-9]*"), key=lambda era: (len(era.name), era.name))
        return sorted(eras[-1].glob("mysql-bin.[0-9]*")) if eras else []

    def wait_files_equal(self, source, seconds=60, first=""):
        """Waits until the node has exactly the source's files, from the one with the name `first` on."""

        def files_equal():
            theirs, ours = [file for file in source.binlogs() if file.name >= first], self.binlogs()
            assert [file.name for file in ours] == [file.name for file in theirs]
            return ours and all(check_copy(as_sent(source, file), copy) for file, copy in zip(theirs[::-1], ours[::-1]))

        wait_until(files_equal, seconds, f"the files of {self} equal those of {source}")
