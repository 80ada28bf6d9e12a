"""A "machine" without systemd: a directory for --dir and a loopback address, with the nodes of any clusters.

`holdfast init` and `holdfast join` start detached processes. They end with the test.
"""

import contextlib
import fcntl
import os
import signal
import struct
from pathlib import Path

import pytest

from .cli import Cli
from .network import LOOPBACK
from .node import FAULT
from .process import Child, Process
from .programs import built
from .timing import wait_until

FLOCK = "hhqqi4x"  # struct flock


class Host(Cli):
    def __init__(self, world, number, address):
        self.world, self.number, self.address = world, number, address
        self.place = LOOPBACK
        self.dir = world.dir / f"host{number}"
        self.dir.mkdir()
        self.enter, self.files, self.mounts = [], self.dir, None  # see use_small_disk

    def __repr__(self):
        return f"host{self.number}"

    def use_small_disk(self, megabytes):
        """Puts a tmpfs at `dir`, in a mount namespace. The test itself finds it at `files`. Call it before init."""
        self.mounts = Process(
            [
                "unshare",
                "--mount",
                "sh",
                "-ec",
                f'mount -t tmpfs -o size={megabytes}m tmpfs "$0"; echo mounted; exec sleep infinity',
                self.dir,
            ]
        )
        if not self.mounts.popen.stdout.readline():
            pytest.skip("no right to mount a small disk")
        self.enter = ["nsenter", f"--mount=/proc/{self.mounts.pid}/ns/mnt"]
        self.files = Path(f"/proc/{self.mounts.pid}/root{self.dir}")

    # ---- the command line tool

    def command(self, *words):
        return [*self.enter, built("holdfast"), "--dir", self.dir, *words]

    def init(self, name, *words):
        """Returns the JSON of the command, for join()."""
        return self.json("init", "--name", name, "--address", self.address, *words, quiet=False)

    def join(self, invitation, *words):
        """`invitation` is the JSON of `init` or of `token create`."""
        return self.json(
            "join", invitation["join_address"], invitation["token"], "--address", self.address, *words, quiet=False
        )

    # ---- processes

    def pid(self, name):
        """The process of the node of a cluster, or of "watch". None: it does not run."""
        with contextlib.suppress(FileNotFoundError), open(self.files / name / "pid") as file:
            kind, *_, pid = struct.unpack(
                FLOCK, fcntl.fcntl(file, fcntl.F_GETLK, struct.pack(FLOCK, fcntl.F_WRLCK, 0, 0, 0, 0))
            )
            return None if kind == fcntl.F_UNLCK else pid
        return None

    def names(self):
        return sorted(path.stem for path in self.files.glob("*.conf"))

    def pids(self, *names):
        """The processes of these nodes that run; without names, those of all nodes."""
        return [pid for pid in map(self.pid, names or self.names()) if pid]

    def kill(self, *names):
        """Sends SIGKILL to nodes and to their children."""
        self.world.note(f"SIGKILL on {self}:", *names or ["all nodes"])
        for pid in self.pids(*names):
            with contextlib.suppress(ProcessLookupError):
                os.killpg(pid, signal.SIGKILL)
        wait_until(lambda: not self.pids(*names))

    def pause(self, *names):
        self.world.note(f"SIGSTOP on {self}:", *names or ["all nodes"])
        for pid in self.pids(*names):
            Child(pid).signal(signal.SIGSTOP)

    def resume(self, *names):
        self.world.note(f"SIGCONT on {self}:", *names or ["all nodes"])
        for pid in self.pids(*names):
            Child(pid).resume()

    def log_text(self, name):
        return (self.files / name / "log").read_text(errors="replace")

    def faults(self):
        return [
            f"{log} reported: {line}"
            for log in self.files.glob("*/log")
            for line in FAULT.findall(log.read_text(errors="replace"))
        ]

    def close(self):
        if names := [path.parent.name for path in self.files.glob("*/pid")]:
            self.kill(*names)
        if self.mounts:
            self.mounts.kill()
