"""`holdfast status` fits one screen, and reports one fault as one problem."""

import re

import pytest

from harness import MARIADB, MYSQL, Uploads, flavours, holds_for, wait_for, wait_until
from harness.backups import create_backup
from harness.topology import Topology

pytestmark = pytest.mark.background

LONG_ADDRESS = "db-orders-01.prod.eu-west-1.example.com:3306"


def managed(world, barrier=True):
    topology = Topology(world, gates=True, barrier=barrier)
    topology.enable_failover()
    return topology


@flavours(full=MARIADB, soak=MYSQL)
def test_a_healthy_cluster_fits_24_lines_of_80_columns(world):
    topology = managed(world)
    cluster = topology.cluster
    Uploads(world, cluster).set()
    topology.ops("switchover", topology.heir, "--yes")
    topology.heir.sql("CREATE DATABASE archived")
    backup = create_backup(world, cluster, topology.third)["id"]
    cluster.leader().sql(f"ALTER BACKUP '{backup}' REHEARSED")

    def healthy_screen(node):
        text = node.holdfast("status", quiet=True).out
        assert text.startswith("writes: yes\nprotected: yes\n") and "\nfailover: ready\n" in text, text
        assert "Problems:\n  none\n" in text and "\narchive: restores from " in text, text
        assert "saturated" not in text, "other tests keep the machine busy"
        for replica in (topology.source, topology.third):
            assert re.search(rf"^candidate +{replica.address} +replicating +0 s +(no|\d+ s ago)$", text, re.M), text
        return text

    for node in cluster:
        text = wait_until(lambda: healthy_screen(node), 60)
        print(text)
        assert "\nsource change: switchover at " in text and "\nlast backup: " in text and "term:" not in text
        # With long host names, the table becomes wider.
        assert len(text.splitlines()) <= 24 and max(map(len, text.splitlines())) <= 80
        table = text.split("\n\n")[-1].splitlines()[1:]
        assert sorted(re.split("  +", row)[1] for row in table) == sorted(
            each.address for each in (*topology.servers, *cluster)
        )
        assert max(len(re.sub(r"\S+:\d+", LONG_ADDRESS, row)) for row in table) <= 80
    assert "\nterm:" in cluster.holdfast("status", "--verbose").out


def expect_one_problem(cluster, kind, advice, status=1):
    """Waits until this is the only problem apart from stored alarms, and says that it prevents a failover."""

    def is_alone():
        problems = [p for p in cluster.json("status")["problems"] if not p["alarm"] and p["kind"] != "no_barrier"]
        assert [p["kind"] for p in problems] == [kind], problems
        assert "a failover is not possible" in problems[0]["text"], problems
        assert advice in f"{problems[0]['action']}: {problems[0]['command']}", problems
        return True

    wait_until(is_alone, 40)
    holds_for(is_alone, 3)
    assert cluster.holdfast("status", "--check", check=False).status == status
    assert 'kind="failover_not_possible"' in cluster.leader().get("/metrics").text
    text = cluster.holdfast("status").out
    print(text)
    below_verdict = text.partition("protected: ")[2].splitlines()[1:]
    assert [line for line in below_verdict if len(line) > 80 and "holdfast " not in line] == []


def managed_pair(world, barrier=True):
    topology = managed(world, barrier)
    topology.third.stop()
    topology.cluster.holdfast("replica", "remove", topology.third.address)
    return topology


@flavours(full=MARIADB)
def test_each_fault_of_the_only_candidate_is_one_problem(world):
    topology = managed_pair(world)
    cluster, candidate = topology.cluster, topology.heir

    candidate.sql("STOP REPLICA")
    expect_one_problem(cluster, "replica_stopped", "intentionally")
    candidate.sql("START REPLICA")
    wait_for(lambda: cluster.json("status")["problems"], [])

    candidate.kill()
    expect_one_problem(cluster, "replica_stopped", "Start the server")
    candidate.start()
    topology.wait_failover_ready()

    candidate.sql("STOP REPLICA; SET GLOBAL replicate_ignore_db = 'scratch'; START REPLICA")
    expect_one_problem(cluster, "server_condition", f"holdfast verify {candidate.address}")

    candidate.sql("STOP REPLICA; SET GLOBAL replicate_ignore_db = ''; CREATE DATABASE only_here")
    wait_until(lambda: topology.refused("errant_transactions", "rejoin", candidate))  # the gate ends all sessions once
    expect_one_problem(cluster, "server_refused", "--replace", status=2)  # the alarm local_write is critical


@flavours(full=MARIADB)
def test_each_fault_of_the_source_is_one_problem(world):
    topology = managed_pair(world, barrier=False)  # with it, the first two faults would not prevent a failover
    cluster, source = topology.cluster, topology.source

    other = world.replica(source, "other", options=["--rpl-semi-sync-slave-enabled"])
    expect_one_problem(cluster, "unsafe_setting", "holdfast replica move", status=2)
    wait_until(lambda: "other_client" in [p["kind"] for p in cluster.json("status")["problems"]])
    other.stop()

    source.sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF; CREATE DATABASE unprotected")
    expect_one_problem(cluster, "semi_sync_off", "holdfast ", status=2)

    source.kill()
    expect_one_problem(cluster, "source_unreachable", "holdfast failover", status=2)
    assert "loss_window" in [p["kind"] for p in cluster.json("status")["problems"]]
