"""Hostile clients attack three nodes that acknowledge a source in use. Commits go on, and memory has a limit."""

import os
import time
from pathlib import Path

import pytest

from harness import MYSQL, NEWEST, PASSWORD, now, wait_for
from harness.programs import built

# The kinds of attack.c, with their connections: twice as many as made a node stand still, or grow, without its guard.
ATTACKS = {"silent": 18000, "login": 18000, "guess": 20, "statements": 180, "answers": 50, "packets": 50, "dumps": 30}


@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    "flavour, seconds, longest_pause",
    [
        pytest.param(MYSQL, 3, 4, marks=pytest.mark.full, id=f"{MYSQL}-generous"),
        *(
            pytest.param(each, 30, 0.25, marks=[pytest.mark.soak, pytest.mark.alone], id=f"{each}-strict")
            for each in NEWEST
        ),
    ],
)
def test_no_attack_holds_up_commits_or_fills_the_memory(world, seconds, longest_pause):
    cluster, ledger = world.cluster(start=False), world.ledger
    leader, pipe = cluster[2], world.dir / "pipe"  # the leader's log is a pipe that nobody reads
    os.mkfifo(pipe)
    world.cleanup.callback(os.close, os.open(pipe, os.O_RDWR))
    leader.wrapper = ["sh", "-c", f'exec "$@" >{pipe} 2>&1', "sh"]
    cluster.start()
    source = world.protected_source(cluster)
    leader.sql(f"CREATE USER nobody IDENTIFIED BY '{PASSWORD}'")
    world.load(source, clients=1, pause=0.002)
    if cluster.leader() is not leader:
        leader.holdfast("member", "lead", leader.id)
    assert cluster.leader() is leader

    def check_attack(kind, connections, ports, meanwhile=lambda: None):
        cluster.wait_protected()
        ledger.wait_commits(20)
        for node in cluster:
            Path(f"/proc/{node.process.pid}/clear_refs").write_text("5")  # the peak begins anew
        calm, began = {node: node.peak_memory() for node in cluster}, now()
        attack = world.start(
            built("tests/e2e/attack"),
            kind,
            connections,
            seconds,
            "repl" if kind in ("packets", "dumps") else "nobody",
            "wrong" if kind == "guess" else PASSWORD,
            *ports,
            log=f"{kind}-{connections}.log",
        )
        meanwhile()
        assert attack.wait(seconds + 120) == 0, f"the attack came to nothing: {attack.output}"
        ledger.wait_commits(20)
        pause, growth = ledger.longest_pause(began), max(node.peak_memory() - calm[node] for node in cluster) >> 20
        world.note(f"{attack.output.strip()}; commits paused for {pause:.3f} s, a node grew by {growth} MiB")
        assert pause <= longest_pause and growth <= 256, kind

    def restart_followers():
        for node in cluster.followers():
            time.sleep(0.5)  # the strangers fill the port again
            node.stop()
            node.start()
            wait_for(lambda: cluster.leader().variables()["voters_up"], "3", 20)

    check_attack("silent", 64, [node.raft_address.split(":")[1] for node in cluster], restart_followers)
    for kind, connections in ATTACKS.items():
        check_attack(kind, connections, [node.port for node in cluster])
