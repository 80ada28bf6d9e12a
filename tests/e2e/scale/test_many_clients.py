"""A switchover with thousands of idle connections. HOLDFAST_CLIENTS=5000 is the full size."""

import json
import os
import resource

from harness import BOTH, PASSWORD, Topology, flavours, need_program, wait_until

CLIENTS = int(os.environ.get("HOLDFAST_CLIENTS", 1000))


def connect_all(server, count):
    resource.setrlimit(resource.RLIMIT_NOFILE, [resource.getrlimit(resource.RLIMIT_NOFILE)[1]] * 2)
    server.add_user("pool", "SELECT ON *.*")
    return [server.connect("pool", password=PASSWORD) for _ in range(count)]


def rows_scanned(server):
    return int(server.sql("SHOW GLOBAL STATUS LIKE 'Handler_read_rnd_next'")[0][1])


@flavours(full=BOTH)
def test_a_switchover_needs_neither_a_round_trip_nor_a_scan_for_each_client(world):
    need_program("strace")
    topology = Topology(world, gates=True, http=False, options=[f"--max-connections={CLIENTS + 100}"]).prepare()
    old = topology.source
    sessions = connect_all(old, CLIENTS)
    wait_until(
        lambda: not old.value("SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE USER = 'pool' AND TIME < 2")
    )
    old.sql(f"SET GLOBAL general_log_file = '{old.dir}/general.log'; SET GLOBAL general_log = ON")
    scanned, sends = rows_scanned(old), world.dir / "sends"
    command = topology.cluster.any().command("--format", "json", *topology.ops_words("switchover", topology.heir))
    change = json.loads(world.run("strace", "-f", "--seccomp-bpf", "-e", "trace=sendto", "-o", sends, *command).out)[
        "change"
    ]
    log = (old.dir / "general.log").read_text(errors="replace")
    early = log[: log.index("read_only = ON")].count("KILL ")
    print(
        f"\nMEASURED {CLIENTS} clients: {early} closed before the pause of {change['pause_ms']} ms; "
        f"{sends.read_text().count('sendto(')} sends, {rows_scanned(old) - scanned} rows scanned"
    )
    assert 0 < sends.read_text().count("sendto(") < 700 + CLIENTS // 50
    assert rows_scanned(old) - scanned < 250 * CLIENTS
    assert not old.value("SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE USER = 'pool'")
    del sessions
