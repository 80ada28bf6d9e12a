"""A CHECK fails in a command or in the gate. HOLDFAST_BREAK_AT names the place, or the next step."""

import json

from harness import MARIADB, Topology, flavours, wait_until
from failover.test_switchover import check_replicas, wait_settled
from gate.test_gate import lone_source, server_command, writes

EXIT_INTERNAL_ERROR = 70


def break_switchover(world, topology, step):
    words = topology.ops_words("switchover", topology.heir, "--format", "json")
    result = world.run(*topology.cluster.any().command(*words), env={"HOLDFAST_BREAK_AT": step}, check=False)
    assert result.status == EXIT_INTERNAL_ERROR  # no signal, and so no core dump
    assert json.loads(result.out)["error"]["name"] == "internal_error"


@flavours(full=MARIADB)
def test_the_leader_undoes_or_finishes_the_change_and_says_if_it_cannot(world):
    world.env["HOLDFAST_BREAK_AT"] = "undone"  # for the leader's jobs
    topology = Topology(world, gates=True, http=False).prepare()
    del world.env["HOLDFAST_BREAK_AT"]
    old, new = topology.source, topology.heir
    topology.load()

    break_switchover(world, topology, "final")
    wait_until(
        lambda: any(
            row["Kind"] in ("job_fails", "change_unfinished") and "broken_by_test" in str(row)
            for row in topology.cluster.leader().rows("SHOW PROBLEMS")
        )
    )
    world.ledger.wait_commits()
    for node in topology.cluster:  # now without the variable
        node.kill()
        node.start()
    wait_settled(world, topology)
    assert (topology.change()["step"], topology.source) == ("undone", old)
    check_replicas(topology)

    topology.load()
    break_switchover(world, topology, "writable")
    wait_settled(world, topology)
    assert (topology.change()["step"], topology.source) == ("done", new)
    check_replicas(topology)


@flavours(full=MARIADB)
def test_the_gate_starts_only_a_server_that_needs_no_rewind(world):
    cluster, source = lone_source(world)
    assert writes(source)
    server_command(source, "leave", env={"HOLDFAST_BREAK_AT": "leave"})
    assert source.process.running and not writes(source)  # SIGTERM would find no waiting commit
    source.stop()

    world.env["HOLDFAST_BREAK_AT"] = "gate"
    source.start()
    assert "broken_by_test" in source.log.read_text(errors="replace")
    wait_until(lambda: writes(source))  # the leader has opened it

    source.kill()
    source.start(wait=False)
    assert source.process.wait() == EXIT_INTERNAL_ERROR
