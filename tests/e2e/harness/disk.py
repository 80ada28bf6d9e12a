"""Disks of a node that fill up, are slow, or hang."""

import os
import struct
from pathlib import Path

import pytest

from .programs import built


class SickDisk:
    """A preloaded library delays the writes of a node or a server, from its next start on.

    Without `node`, it applies to every process that the world starts from now on. So SickDisk(world).slow(0.001)
    simulates cloud disks. With `with_guard`, it also applies to the gate and the guard of a server.
    """

    def __init__(self, world, node=None, with_guard=False):
        self.world, self.node = world, node or "every process"
        self.control = world.file(f"{node or 'every'}-disk", "\0" * 8)
        env = {
            "LD_PRELOAD": str(built("tests/e2e/sick_disk.so")),
            "SICK_DISK": str(self.control),
            "ASAN_OPTIONS": f"{os.environ.get('ASAN_OPTIONS', '')}:verify_asan_link_order=0",
        }
        if with_guard:
            node.gate_wrapper = ["env", *(f"{name}={value}" for name, value in env.items())]
        elif node:
            node.wrapper = [
                "env",
                *(f"{name}={value}" for name, value in env.items() if name != "LD_PRELOAD"),
                "sh",
                "-c",
                'LD_PRELOAD="$LD_PRELOAD $0" exec "$@"',
                env["LD_PRELOAD"],
            ]  # keeps a barrier
        else:
            world.env.update(env)

    def delayed_syncs(self):
        return struct.unpack("ii", self.control.read_bytes())[1]

    def set(self, milliseconds, words):
        self.world.note(f"the disk of {self.node} {words}")
        with open(self.control, "r+b") as file:
            file.write(struct.pack("i", milliseconds))

    def slow(self, seconds):
        self.set(int(seconds * 1000), f"takes {seconds} s")

    def hang(self):
        self.set(-1, "hangs")

    def fill_binlog(self):
        self.set(-2, "has no room for the binlog")

    def hang_binlog(self):
        self.set(-3, "hangs for the binlog files, but not for the log")

    def narrow_binlog(self):
        self.set(-4, "writes 20 MB/s to the binlog files, and is fast for the log")

    def heal(self):
        self.set(0, "is healthy")


class SmallDisk:
    """A tmpfs in a mount namespace of the node's own."""

    def __init__(self, world, node, megabytes=2000):
        """Call it before the node starts. The disk is empty at each start."""
        if world.run("unshare", "--mount", "mount", "-t", "tmpfs", "tmpfs", world.dir, check=False).status:
            pytest.skip("no right to mount a small disk")
        self.node = node
        node.wrapper = [
            "unshare",
            "--mount",
            "sh",
            "-c",
            f'mkdir -p "$0" && mount -t tmpfs -o size={megabytes}m tmpfs "$0" && exec "$@"',
            node.dir / "data",
        ]

    @property
    def ballast(self):
        return Path(f"/proc/{self.node.process.pid}/root{self.node.dir}/data/ballast")

    def fill(self, free=0.04):
        """Leaves this share of the disk free."""
        disk = os.statvfs(self.ballast.parent)
        with open(self.ballast, "w") as file:
            os.posix_fallocate(file.fileno(), 0, int((disk.f_bavail - disk.f_blocks * free) * disk.f_frsize))

    def share(self):
        """Configures a node of another cluster on this disk. It does not run."""
        (self.ballast.parent / "neighbour").mkdir()
        (self.node.dir / "neighbour.conf").write_text(
            f"[node]\nid = 1\ndata_dir = {self.node.dir}/data/neighbour\n[raft]\ninitial_cluster = 1@127.0.0.1:1\n"
        )

    def empty(self):
        self.ballast.unlink()
