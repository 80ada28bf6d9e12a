"""The pause of commits, and the time until all scheduled events run, with HOLDFAST_EVENTS of them (50,000)."""

import os
import time

import pytest

from harness import MARIADB, MYSQL_9_7, Topology, flavours, wait_for
from scale.test_many_events import STATES, create_events

EVENTS = int(os.environ.get("HOLDFAST_EVENTS", 50000))


@pytest.mark.timeout(7200)
@flavours(default=[MYSQL_9_7, MARIADB])
def test_source_changes_with_many_events(world):
    topology = Topology(world, gates=True, http=False).prepare()
    topology.enable_failover()
    create_events(topology, EVENTS)
    before = topology.source.sql(STATES)
    began = time.monotonic()
    topology.ops("check", check=False, timeout=600)
    print(f"\nMEASURED {EVENTS} events: holdfast check of three servers takes {time.monotonic() - began:.1f} s")

    topology.load()
    began = time.monotonic()
    topology.source.kill()
    wait_for(lambda: topology.change()["step"], "done", 3600)
    took = time.monotonic() - began
    topology.wait_failover()
    print(
        f"MEASURED failover: commits pause for {world.ledger.longest_pause():.2f} s; all events run after {took:.0f} s"
    )
    assert topology.source.sql(STATES) == before

    wait_for(
        lambda: topology.heir.value(
            "SELECT COUNT(*) FROM information_schema.EVENTS WHERE ORIGINATOR = "
            f"{topology.source.value('SELECT @@server_id')}"
        ),
        EVENTS,
        3600,
    )
    began = time.monotonic()
    change = topology.cluster.json(*topology.ops_words("switchover", topology.heir), timeout=3600)["change"]
    topology.update_roles()
    print(
        f"MEASURED switchover: commits pause for {change['pause_ms']} ms; "
        f"all events run after {time.monotonic() - began:.0f} s"
    )
    assert topology.source.sql(STATES) == before
