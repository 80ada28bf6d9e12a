"""Each server gets file systems of its own, so that a fault or a load on one of them concerns nobody else.

    Volumes(world)                            # before the first server; separate=["data"] adds a data volume
    topology = Unattended(world)
    topology.source.volumes.slow(4)           # or fill(), fail(), heal(), `with freeze()`
    wait_volume(topology.cluster, topology.source, "slow")

On the machine's own disk, the I/O of other tests would make a slow volume count as overloaded.
"""

import contextlib
import os
import shutil
from pathlib import Path

import pytest

from .disk import SickDisk
from .power import LoopDisk, use_private_mounts
from .programs import E2E
from .timing import limit, wait_for

VOLUME_BYTES = 2 << 30  # the image is sparse


class Volumes:
    def __init__(self, world, separate=(), size=VOLUME_BYTES):
        """`separate` names the directories that get a further volume: "data", "binlog" or "redo"."""
        self.world, self.separate, self.size = world, separate, size
        use_private_mounts(world)
        world.volumes = self

    def add(self, server):
        return ServerVolumes(self.world, server, self.separate, self.size)


class ServerVolumes:
    """`part` names one of the separate volumes. The default is the volume with everything else."""

    def __init__(self, world, server, separate, size):
        self.world, self.server, self.size, self.disks = world, server, size, {}
        self.syncs = SickDisk(world, server, with_guard=True)
        self.mount("", server.dir)
        server.log.unlink(missing_ok=True)
        server.log.symlink_to(world.file(f"{server}.log", ""))
        world.run(E2E / "servers/server", server.flavour, server.dir, server.port, quiet=True)  # makes the data
        for part in separate:
            (server.dir / part).mkdir(exist_ok=True)
            self.mount(part, server.dir / part)
        if "redo" in separate:
            for path in [*server.dir.glob("data/ib_logfile*"), *server.dir.glob("data/#innodb_redo")]:
                shutil.move(path, server.dir / "redo")
            server.config.write_text(f"{server.config.read_text()}innodb_log_group_home_dir = {server.dir}/redo\n")
        world.run("sync", "--file-system", *(disk.dir for disk in self.disks.values()), quiet=True)

    def mount(self, part, directory):
        before = directory.rename(directory.with_suffix(".before"))
        directory.mkdir()
        self.disks[part] = LoopDisk(self.world, directory, "ext4", self.size)
        (directory / "lost+found").rmdir()
        self.world.run("cp", "-a", "--sparse=always", f"{before}/.", directory, quiet=True)
        shutil.rmtree(before)

    def slow(self, seconds):
        """Each sync of the server and its guard takes this long, on all volumes."""
        self.syncs.slow(seconds)

    def throttle(self, megabytes):
        """Limits the rate at which the main volume writes, as a cloud provider does."""
        device = self.disks[""].dir.stat().st_dev
        rule, limits = (
            f"{os.major(device)}:{os.minor(device)}",
            Path("/sys/fs/cgroup/blkio/blkio.throttle.write_bps_device"),
        )
        if not os.access(limits, os.W_OK):
            pytest.skip("a volume cannot be throttled without the blkio controller")
        limits.write_text(f"{rule} {megabytes << 20}")
        self.world.cleanup.callback(limits.write_text, f"{rule} 0")

    def fill(self, part=""):
        self.world.note(f"the volume {part} of {self.server} is full")
        with open(self.disks[part].dir / "ballast", "ab") as file:
            size = self.size
            while size >= 4096:
                try:
                    os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size, size)
                except OSError:
                    size //= 2

    def fail(self, part=""):
        """All I/O returns EIO. This cannot be healed."""
        self.world.note(f"the volume {part} of {self.server} fails")
        self.disks[part].shut_down()

    @contextlib.contextmanager
    def freeze(self, part=""):
        """Every write hangs, and even SIGKILL does not end it."""
        directory = self.disks[part].dir
        assert directory.is_mount()
        self.world.run("fsfreeze", "--freeze", directory)
        try:
            yield
        finally:
            self.world.run("fsfreeze", "--unfreeze", directory)

    def heal(self):
        """Ends slow() and fill()."""
        self.syncs.heal()
        for disk in self.disks.values():
            (disk.dir / "ballast").unlink(missing_ok=True)


def guard_report(cluster, server):
    """The server's row of SHOW SERVERS, with Guard_connected, Volume_health, Volume and Binlog_quiet_ms."""
    return cluster.leader().rows(f"SHOW SERVERS {server.port}")[0]


def wait_volume(cluster, server, health, seconds=30):
    __tracebackhide__ = True
    wait_for(lambda: guard_report(cluster, server)["Volume_health"], health, limit(seconds))
    return guard_report(cluster, server)


def keep_writing(path, until):
    with open(path, "wb", buffering=0) as file:
        while not until.wait(0.1):
            os.pwrite(file.fileno(), bytes(1 << 20), 0)
            os.fsync(file.fileno())
