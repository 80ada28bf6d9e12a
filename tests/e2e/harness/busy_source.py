"""Three nodes, a source that waits for their ACKs, a replica of node 3, and clients that commit all the time.

For tests that do something to the nodes or their network, and measure how long commits pause.
"""

from .disk import SickDisk
from .network import LOOPBACK
from .timing import now


class BusySource:
    def __init__(self, world, network=None, distances=(0, 0, 0), clients=4, sick_disks=False):
        """With a network, each node has a place of its own, and the two servers share a fourth one.

        `distances` are the round trips between the nodes and the servers. With `sick_disks`, disks[node] is a SickDisk.
        """
        self.world, self.ledger, self.network = world, world.ledger, network
        place = network.place() if network else LOOPBACK
        self.cluster = world.cluster(places=network and [network.place(far) for far in distances], start=False)
        self.disks = {node: SickDisk(world, node) for node in self.cluster if sick_disks}
        self.cluster.start()
        self.source = world.protected_source(self.cluster, place=place)
        self.replica = world.replica(self.cluster[3], place=place)
        self.load = world.load(self.source, clients=clients)

    def pause_after(self, fault):
        """Calls `fault` while the source is protected. Returns the longest pause of a client, in seconds."""
        self.cluster.wait_protected()
        self.ledger.wait_commits()
        began = now()
        fault()
        self.ledger.wait_commits()
        return self.ledger.longest_pause(began)

    def check_nothing_lost(self):
        """Stops the clients. The replica has every commit that returned, and all nodes have the source's files."""
        self.cluster.wait_protected()
        self.load.stop()
        self.replica.catch_up(self.source)
        self.ledger.check(self.replica)
        for node in self.cluster:
            node.wait_files_equal(self.source)
        assert "loss_window" not in [alarm["Kind"] for alarm in self.cluster.leader().rows("SHOW ALARMS")]
