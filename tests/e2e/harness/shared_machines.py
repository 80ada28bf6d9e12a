"""Three machines, each with one node and one server that share a disk and an address.

machines = SharedMachines(world)          # before the first node or server
topology = Unattended(world, network=machines)
with machines.frozen(topology.source): ...
"""

import itertools

from .power import LoopDisk, Power


class SharedMachines(Power):
    """The disks can hang, but their power cannot be cut."""

    def __init__(self, world):
        super().__init__(world)
        self.places = itertools.cycle([self.network.place() for _ in range(3)])
        self.shared = {}

    def place(self):
        return next(self.places)

    def add_disk(self, directory, log):
        number = directory.name[-1]
        if number not in self.shared:
            mount = self.world.dir / f"machine{number}"
            mount.mkdir()
            self.shared[number] = LoopDisk(self.world, mount, self.file_system)
        self.disks[directory] = disk = self.shared[number]
        (disk.dir / directory.name).mkdir()
        self.world.run("mount", "--bind", disk.dir / directory.name, directory, quiet=True)
        self.world.cleanup.callback(self.world.run, "umount", "--lazy", directory, check=False, quiet=True)
        (directory / log).symlink_to(self.world.file(f"{directory.name}.log", ""))
