"""A managed topology with the history of a large, old installation, and the time that its leader's loop takes."""
import time
from pathlib import Path

from .long_binlog import OWN_UUID, replace_binlog, sysbench_rows
from .timing import now
from .topology import Topology


class LargeShop(Topology):
    """Every binlog file has a few transactions. Two of the replicas are candidates."""

    def __init__(self, world, files, uuids, replicas=2):
        self.files, self.uuids, self.transactions = files, uuids, None
        super().__init__(world, gates=True, before=self.give_history, settings=["fastest_leader=off"])
        self.prepare()
        for number in range(4, replicas + 2):
            # Thirty servers would exceed the kernel's aio-max-nr.
            replica = world.server(f"db{number}", config="read_only = ON\ninnodb_use_native_aio = OFF")
            self.give_history(replica)
            replica.replicate_from(self.source, tls=False)
            replica.catch_up(self.source)
            self.ops("rejoin", replica)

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
