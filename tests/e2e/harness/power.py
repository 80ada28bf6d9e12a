"""Real power cuts. Each node and each server is a machine with its own file system and network namespace.

    power = Power(world)                      # before the first node or server
    topology = Unattended(world, network=power.network, options=DEFAULT_RECOVERY)
    power.sync()
    power.cut(topology.source, *topology.cluster)
    power.restore(*topology.cluster)

A cut freezes the machine's processes, shuts its file system down without flushing the journal, removes its
network so that no peer gets a FIN, and kills the processes. Only data that had reached the loop device survives.
A disk that loses its own cache is not modelled. The logs are kept outside, in NAME.log.
"""

import contextlib
import ctypes
import fcntl
import os
import signal
import struct
from pathlib import Path

import pytest

from .process import Child
from .programs import need_program
from .timing import wait_until

DEFAULT_RECOVERY = ["--relay-log-recovery=0"]  # the servers' default, which servers/server overrides

IOC_SHUTDOWN, NO_LOG_FLUSH = 0x8004587D, 2  # EXT4_IOC_SHUTDOWN; XFS_IOC_GOINGDOWN has the same numbers
CLONE_NEWNS = 0x20000
DISK_BYTES = 16 << 30  # the image is sparse
MKFS_OPTIONS = {"ext4": ["-E", "lazy_journal_init=1"], "xfs": []}
MOUNT_OPTIONS = {"ext4": "loop,noinit_itable", "xfs": "loop"}


def use_private_mounts(world):
    """In a private namespace the mounts end with pytest, and no parallel test can keep a copy of them."""
    if ctypes.CDLL(None).unshare(CLONE_NEWNS) or world.run("mount", "--make-rslave", "/", check=False).status:
        pytest.skip("mount namespaces cannot be made here")


class LoopDisk:
    def __init__(self, world, directory, kind, size=DISK_BYTES):
        self.world, self.dir, self.kind = world, directory, kind
        self.image = world.dir / f"{'-'.join(directory.relative_to(world.dir).parts)}.img"  # never on another LoopDisk
        self.canary = directory / "canary"
        with open(self.image, "x") as image:
            image.truncate(size)
        world.run(f"mkfs.{kind}", "-q", *MKFS_OPTIONS[kind], self.image, quiet=True)
        mounted = self.mount(check=False)
        if mounted.status:
            pytest.skip(f"{kind} cannot be mounted on a loop device here: {mounted.err.strip()}")
        world.cleanup.callback(world.run, "umount", "--lazy", directory, check=False, quiet=True)

    def mount(self, check=True):
        return self.world.run("mount", "-o", MOUNT_OPTIONS[self.kind], self.image, self.dir, check=check, quiet=True)

    def shut_down(self):
        descriptor = os.open(self.dir, os.O_RDONLY | os.O_DIRECTORY)
        try:
            # If the image were not mounted, the ioctl would shut down the file system of the real machine.
            device = os.fstat(descriptor).st_dev
            backing = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/loop/backing_file")
            if not (backing.exists() and self.image.samefile(backing.read_text().strip())):
                raise RuntimeError(f"{self.dir} is not a mount of {self.image}")
            self.canary.write_text("not synced")
            fcntl.ioctl(descriptor, IOC_SHUTDOWN, struct.pack("I", NO_LOG_FLUSH))
        finally:
            os.close(descriptor)

    def recover(self):
        wait_until(lambda: self.world.run("umount", self.dir, quiet=True), 30)
        self.mount()
        assert not self.canary.exists() or self.canary.read_text() != "not synced", "the cut dropped no data"
        self.canary.unlink(missing_ok=True)


class Power:
    def __init__(self, world, file_system="ext4"):
        self.world, self.file_system, self.network = world, file_system, world.network()
        self.disks, self.cuts = {}, 0
        self.supervised = set()  # the servers without power that restart automatically otherwise
        need_program(f"mkfs.{file_system}")
        use_private_mounts(world)
        world.power = self

    def add_disk(self, directory, log):
        self.disks[directory] = LoopDisk(self.world, directory, self.file_system)
        (directory / log).symlink_to(self.world.file(f"{directory.name}.log", ""))

    def sync(self):
        """Call it after the setup, because the harness does not sync the files that it installs."""
        self.world.run("sync", "--file-system", *self.disks, quiet=True)

    @contextlib.contextmanager
    def frozen(self, machine):
        """Every write to the machine's file system hangs."""
        disk = self.disks[machine.dir].dir
        assert disk.is_mount()
        self.world.run("fsfreeze", "--freeze", disk)
        try:
            yield
        finally:
            self.world.run("fsfreeze", "--unfreeze", disk)

    def signal_all(self, machine, number):
        signalled = set()
        while pids := self.network.processes(machine.place) - signalled:  # one of them may just have forked
            for pid in pids:
                Child(pid).signal(number)
            signalled |= pids

    def cut(self, *machines):
        """All lose power at the same moment. Afterwards their directories show what has survived."""
        self.world.note("the power is cut:", *machines)
        for machine in machines:
            if machine in self.world.nodes:
                machine.expect_end()
                continue
            with machine.starting:
                if machine.restarts_itself:
                    self.supervised.add(machine)
                machine.restarts_itself = False
        for machine in machines:
            machine.process.signal(signal.SIGSTOP)  # it may not have entered its namespace yet
            self.signal_all(machine, signal.SIGSTOP)
        for machine in machines:
            self.disks[machine.dir].shut_down()
        for machine in machines:
            with self.network.replacing(machine):
                self.signal_all(machine, signal.SIGKILL)
                machine.process.kill()
        for machine in machines:
            self.disks[machine.dir].recover()
        self.cuts += len(machines)

    def restore(self, *machines):
        """Boots the machines, and does not wait for them."""
        for machine in machines:
            self.network.bring_up(machine.place)
            machine.start(wait=False)
            if machine in self.supervised:
                self.supervised.remove(machine)
                machine.restarts_itself = True
