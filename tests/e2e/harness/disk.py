"""A small disk for a node's data directory: a tmpfs in a mount namespace of the node's own."""
import os
from pathlib import Path

import pytest


class SmallDisk:
    def __init__(self, world, node, megabytes=2000):
        """Call it before the node starts. The disk is empty at each start."""
        if world.run("unshare", "--mount", "mount", "-t", "tmpfs", "tmpfs", world.dir, check=False).status:
            pytest.skip("no right to mount a small disk")
        self.node = node
        node.wrapper = ["unshare", "--mount", "sh", "-c",
                        f'mkdir -p "$0" && mount -t tmpfs -o size={megabytes}m tmpfs "$0" && exec "$@"',
                        node.dir / "data"]

    @property
    def ballast(self):
        return Path(f"/proc/{self.node.process.pid}/root{self.node.dir}/data/ballast")

    def fill(self, free=0.04):
        """Leaves this share of the disk free."""
        disk = os.statvfs(self.ballast.parent)
        with open(self.ballast, "w") as file:
            os.posix_fallocate(file.fileno(), 0, int((disk.f_bavail - disk.f_blocks * free) * disk.f_frsize))

    def empty(self):
        self.ballast.unlink()
