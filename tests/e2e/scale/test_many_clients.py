"""A switchover with thousands of idle connections. HOLDFAST_CLIENTS=5000 is the full size."""
import os
import resource

import pytest

from harness import BOTH, PASSWORD, Topology, flavours, wait_until

CLIENTS = int(os.environ.get("HOLDFAST_CLIENTS", 1000))


def connect_all(server, count):
    resource.setrlimit(resource.RLIMIT_NOFILE, [resource.getrlimit(resource.RLIMIT_NOFILE)[1]] * 2)
    server.add_user("pool", "SELECT ON *.*")
    return [server.connect("pool", password=PASSWORD) for _ in range(count)]


@pytest.mark.alone
@flavours(full=BOTH)
def test_a_switchover_closes_all_idle_connections_before_it_stops_the_writes(world):
    topology = Topology(world, gates=True, http=False, options=[f"--max-connections={CLIENTS + 100}"]).prepare()
    old = topology.source
    sessions = connect_all(old, CLIENTS)
    wait_until(lambda: not old.value("SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE USER = 'pool' AND TIME < 2"))
    old.sql(f"SET GLOBAL general_log_file = '{old.dir}/general.log'; SET GLOBAL general_log = ON")
    change = topology.cluster.json(*topology.ops_words("switchover", topology.heir))["change"]
    log = (old.dir / "general.log").read_text(errors="replace")
    early = log[:log.index("read_only = ON")].count("KILL ")
    print(f"\nMEASURED {CLIENTS} clients: {early} closed before the pause of {change['pause_ms']} ms")
    assert early >= CLIENTS
    assert not old.value("SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE USER = 'pool'")
    del sessions
