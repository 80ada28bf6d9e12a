"""Three "machines" with many clusters, made by `holdfast init` and `join`, and their sources."""

import contextlib

from .ledger import Ledger, Load
from .timing import wait_until


class Fleet:
    def __init__(self, world, disk_megabytes=None):
        self.world, self.hosts = world, [world.host(number) for number in (1, 2, 3)]
        self.sources, self.ledgers = {}, {}
        for host in self.hosts if disk_megabytes else []:
            host.use_small_disk(disk_megabytes)

    def add_cluster(self, name):
        invitation = self.hosts[0].init(name)
        for host in self.hosts[1:]:
            host.join(invitation)
        return invitation

    def holdfast(self, name, *words, **options):
        __tracebackhide__ = True
        return self.hosts[0].holdfast("-C", name, *words, **options)

    def status(self, name):
        return self.hosts[0].json("-C", name, "status")

    def add_source(self, name, **options):
        """Starts a server, and lets the cluster `name` protect it."""
        source = self.sources[name] = self.world.server(name, **options)
        source.add_admin("ops")
        self.ledgers[name] = Ledger()
        self.ledgers[name].prepare(source)
        self.holdfast(name, "source", "protect", source.address, "--db-user", "ops", "--yes", quiet=True)
        wait_until(lambda: self.status(name)["protected"])
        return source

    @contextlib.contextmanager
    def load(self, *names, pause=0.01):
        """One client commits on each of these sources; without names, on all."""
        with contextlib.ExitStack() as loads:
            for name in names or self.sources:
                loads.enter_context(Load(self.ledgers[name], [self.sources[name]], 1, pause, 600))
            self.wait_commits(*names)
            yield

    def wait_commits(self, *names):
        for name in names or self.sources:
            self.ledgers[name].wait_commits(2)
