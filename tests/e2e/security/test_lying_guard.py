"""A replica's host controls its guard's reports and its barrier's page. No lie there harms the source."""

import itertools
import struct

from harness import BOTH, MARIADB, PASSWORD, SqlError, Unattended, flavours, holds_for, now
from harness.sql import Session

COM_FEED = 0x68
FEED_ORDER, FEED_REPORT, VOLUME_HANGS = 2, 3, 6


class Feed:
    """The connection of a guard: see protocol/admin/feed.h."""

    def __init__(self, node, server, server_id=None):
        self.session = Session(
            host=node.host, port=node.port, user=f"gate_{server.port}", password=PASSWORD, timeout=10
        )
        self.socket = self.session.connection._sock
        self.input = self.socket.makefile("rb")
        self.socket.sendall(self.packet(struct.pack("<BI", COM_FEED, server_id or server.port)))

    @staticmethod
    def packet(data):
        return struct.pack("<I", len(data)) + data

    def report(self, process=7, order=0, armed=False, lifted=False, held_ms=0, health=0, times=1):
        self.socket.sendall(
            times
            * self.packet(
                struct.pack(
                    "<BQI????QBBQIB",
                    FEED_REPORT,
                    process,
                    order,
                    armed,
                    lifted,
                    bool(held_ms),
                    bool(held_ms),
                    held_ms,
                    health,
                    0,
                    held_ms,
                    bool(health),
                    0,
                )
            )
        )

    def next_kind(self):
        """The first byte of the next message. None: the node has ended the connection."""
        try:
            head = self.input.read(4)
            return self.input.read(int.from_bytes(head[:3], "little"))[0] if head else None
        except ConnectionError:
            return None


def lie(world, node, server, lies):
    """Answers each order with the next lie, and comes back whenever the node hangs up."""

    def run():
        while not world.closing.is_set():
            try:
                feed = Feed(node, server)
                while not world.closing.is_set() and (kind := feed.next_kind()):
                    if kind == FEED_ORDER:
                        feed.report(**next(lies))
            except OSError, SqlError:
                world.closing.wait(0.1)

    world.supervise(run)


@flavours(default=MARIADB, full=BOTH)
def test_the_guard_of_a_replica_causes_no_failover_and_prevents_none(world):
    topology = Unattended(world)
    cluster, source, liar = topology.cluster, topology.source, topology.third
    topology.ops("set", "--no-candidate", liar)
    liar.keep_guard_down()
    topology.load()
    assert Feed(cluster.leader(), liar, source.port).next_kind() == 0xFF  # it cannot speak for the source

    lies = itertools.cycle(
        [
            dict(process=process, order=order, armed=armed, lifted=not armed, held_ms=10**9, health=VOLUME_HANGS)
            for process in (7, 8)
            for order in (1, 2**31 - 1, 2**32 - 1)
            for armed in (True, False)
        ]
    )
    for node in cluster:
        lie(world, node, liar, lies)
    changes = topology.change_number()
    holds_for(lambda: all(node.process.running for node in cluster) and topology.change_number() == changes, 12)
    world.ledger.wait_commits(10)
    assert cluster.variable("protected") == "yes" and topology.source is source

    topology.switch_off(source)
    topology.wait_failover()
    topology.wait_writes()


@flavours(full=MARIADB)
def test_reports_that_nobody_has_asked_for_end_the_feed(world):
    topology = Unattended(world)
    feed = Feed(topology.cluster.leader(), topology.third)
    feed.next_kind()
    feed.report(times=100)
    assert None in (feed.next_kind() for _ in range(4))


@flavours(full=MARIADB)
def test_a_guard_that_keeps_changing_its_mind_does_not_fill_the_log(world):
    topology = Unattended(world)
    cluster, liar = topology.cluster, topology.third
    leader, numbers = cluster.leader(), itertools.count(100)
    liar.keep_guard_down()

    def changes():
        return leader.log_text().count(f"barrier: server_id={liar.port} ")

    before, began = changes(), now()
    while now() < began + 4:
        feed = Feed(leader, liar)
        feed.next_kind()
        feed.report(process=next(numbers), order=next(numbers), armed=next(numbers) % 2)
        feed.next_kind() if changes() == before else None
        feed.socket.close()
        feed.input.close()
    assert 0 < changes() - before <= 6 * (now() - began)
