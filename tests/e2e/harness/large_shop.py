"""A managed topology with the history of a large, old installation, and the time that its leader's loop takes."""

import time
from pathlib import Path

from .long_binlog import OWN_UUID, replace_binlog, sysbench_rows
from .timing import now
from .topology import Topology

# Thirty replicas would exceed the kernel's aio-max-nr, and take the disk from the source.
THRIFTY = [
    "--innodb-use-native-aio=OFF",
    "--sync-binlog=0",
    "--innodb-flush-log-at-trx-commit=0",
    "--replica-parallel-workers=1",
]


class LargeShop(Topology):
    """Every binlog file has a few transactions. Two of the replicas are candidates."""

    def __init__(self, world, files, uuids, replicas=2):
        self.files, self.uuids, self.transactions, self.others = files, uuids, None, []
        super().__init__(world, gates=True, before=self.give_history, settings=["fastest_leader=off"])
        self.prepare()
        for number in range(4, replicas + 2):
            replica = world.server(f"db{number}", config="read_only = ON", options=THRIFTY)
            self.give_history(replica)
            replica.replicate_from(self.source, tls=False)
            replica.catch_up(self.source)
            self.ops("rejoin", replica)
            self.others.append(replica)

    def spare_processors(self):
        """Lets the other replicas run only when a processor is free, as if they had machines of their own."""
        for replica in self.others:
            Path(f"/proc/{replica.process.pid}/autogroup").write_text("19")

    def give_history(self, server):
        """The first server gets the files, and the others only their GTIDs."""
        if not self.transactions:
            self.transactions = replace_binlog(server, self.files, 2000 + 72 * self.uuids, self.uuids)
            server.locally("TRUNCATE ballast.sb")
        else:
            sysbench_rows(server)
            replace_binlog(server, uuids=self.uuids)
            server.sql(f"SET GLOBAL gtid_purged = '+{OWN_UUID}:1-{self.transactions}'")


def loop_seconds(node):
    """The processor time of the thread that sends the ACKs."""
    return int(Path(f"/proc/{node.process.pid}/schedstat").read_text().split()[0]) / 1e9


def loop_share(node, seconds):
    began, before = now(), loop_seconds(node)
    time.sleep(seconds)
    return (loop_seconds(node) - before) / (now() - began)
