"""When the cluster lets its source commit without syncs, and what it says about that."""

import contextlib
import fcntl
import os

import pytest

from harness import MARIADB, MYSQL, Unattended, flavours, holds_for, limit, wait_for, wait_until
from harness.pages import printed_line
from harness.relaxed import DURABLE, RELAXED, syncs

pytestmark = pytest.mark.background

ENABLE = printed_line("managed-mode.md", "holdfast setting set durability=cluster").split()[1:]
DISABLE = printed_line("managed-mode.md", "holdfast setting set durability=server").split()[1:]


def shown(topology):
    return topology.cluster.json("status")["source"]


def wait_relaxed(topology):
    __tracebackhide__ = True
    wait_for(lambda: shown(topology)["durability_reason"] or syncs(topology.source), RELAXED, limit(40))


def wait_durable(topology, reason):
    __tracebackhide__ = True
    topology.cluster.wait_variable("durability_reason", reason)
    wait_for(lambda: shown(topology)["durability"], "durable")
    assert syncs(topology.source) == DURABLE


def relaxed(world):
    topology = Unattended(world)
    assert "recovered from the cluster's binlog" in topology.cluster.holdfast(*ENABLE).unwrapped
    wait_relaxed(topology)
    return topology


@contextlib.contextmanager
def frozen_guard(server):
    guard = server.guard().watcher
    guard.pause()
    try:
        yield
    finally:
        guard.resume()


@flavours(full=MYSQL)
def test_a_relaxed_source_is_protected_and_stays_relaxed_under_a_new_leader(world):
    topology = relaxed(world)
    cluster, source = topology.cluster, topology.source
    topology.load()
    cluster.holdfast(*DISABLE)
    wait_durable(topology, "^$")
    assert "durability" not in cluster.holdfast("status").out
    topology.set("durability=cluster")
    wait_relaxed(topology)

    topology.ops("check")
    topology.ops("protect", source, "--yes")
    topology.ops("manage", topology.heir, topology.third, "--yes")
    wait_relaxed(topology)
    wait_for(lambda: cluster.json("status")["problems"], [])
    text = cluster.holdfast("status").out
    assert "durability: only the nodes sync\n" in text and len(text.splitlines()) <= 24
    assert shown(topology)["rewindable"] and shown(topology)["way_back"] == "recovery"
    assert "\nholdfast_source_relaxed 1" in cluster.leader().get("/metrics").text
    assert [
        row["address"]
        for row in cluster.json("server", "list")
        if row["role"] != "reader" and row["durability"] != "durable"
    ] == [source.address]
    assert {row["Relaxed"] for row in cluster.any().rows("SHOW SERVERS")} == {"no"}
    assert not source.sql(
        "SELECT 1 FROM performance_schema.persisted_variables WHERE VARIABLE_VALUE <> '1' AND "
        "VARIABLE_NAME IN ('sync_binlog', 'innodb_flush_log_at_trx_commit')"
    )

    successor = cluster.followers()[0]
    seen = len(successor.log.read_text())
    cluster.holdfast("member", "lead", successor.id)
    holds_for(lambda: "has to sync" not in successor.log.read_text()[seen:], 8)
    assert "check=sync_binlog" not in cluster.log_text() and "check=innodb_flush" not in cluster.log_text()

    source.sql("SET GLOBAL innodb_flush_log_at_trx_commit = 0")
    wait_until(lambda: "has to sync: commits are not protected" in successor.log.read_text()[seen:])


@pytest.mark.timeout(600)
@flavours(full=[MYSQL])
def test_the_syncs_return_while_a_requirement_fails(world):
    topology = relaxed(world)
    source, candidates = topology.source, [topology.heir, topology.third]
    for servers, fault, repair, reason in [
        (
            [source],
            "CREATE TABLE hf_load.old (id INT PRIMARY KEY) ENGINE=MyISAM",
            "DROP TABLE hf_load.old",
            "hf_load.old uses MyISAM",
        ),
        (
            [source],
            "SET GLOBAL binlog_order_commits = OFF",
            "SET GLOBAL binlog_order_commits = ON",
            "binlog_order_commits",
        ),
        ([source], "SET GLOBAL read_only = ON", "SET GLOBAL read_only = OFF", "not open"),
        (candidates, "SET GLOBAL sync_binlog = 0", "SET GLOBAL sync_binlog = 1", "no candidate"),
    ]:
        for server in servers:
            server.sql(fault)
        wait_durable(topology, reason)
        servers[0].sql(repair)
        wait_relaxed(topology)
    assert "syncs" in topology.conditions(topology.third)
    topology.switch_off(topology.heir)
    wait_durable(topology, "no candidate")


@flavours(full=[MYSQL])
def test_the_setting_is_refused_without_a_recovery(world):
    topology = Unattended(world)
    cluster, source = topology.cluster, topology.source
    source.sql("CREATE TABLE hf_load.old (id INT PRIMARY KEY) ENGINE=MyISAM; SET GLOBAL replica_exec_mode = IDEMPOTENT")
    assert "durability" not in topology.ops("check").out
    cluster.refused("setting_conflict: IDEMPOTENT", *ENABLE)
    source.sql("SET GLOBAL replica_exec_mode = STRICT")
    cluster.refused("setting_conflict: hf_load.old", *ENABLE)
    assert cluster.variable("durability") == "server" and "may stop syncing" not in cluster.log_text()
    source.sql("DROP TABLE hf_load.old")
    cluster.holdfast(*ENABLE)


@flavours(full=MARIADB)
def test_the_setting_is_refused_for_mariadb(world):
    cluster = Unattended(world).cluster
    cluster.refused("setting_conflict: 8.0.17", *ENABLE)
    assert cluster.variable("durability") == "server"


@pytest.mark.timeout(600)
@flavours(full=[MYSQL])
def test_the_syncs_return_before_the_source_loses_its_role(world):
    topology = relaxed(world)
    cluster, old = topology.cluster, topology.source
    with frozen_guard(old):
        topology.refused("timeout", "switchover", topology.heir, "--wait", "2s")
        assert not topology.change_number() and not old.read_only
    topology.switch(topology.heir)
    assert syncs(old) == DURABLE

    for words in ["source", "stop", "--yes"], ["source", "unmanage"]:
        wait_relaxed(topology)
        with frozen_guard(topology.source):
            command = world.background(cluster.holdfast, *words)
            cluster.wait_variable("durability_reason", "about to be")
            assert cluster.variable("mode") == "managed" and cluster.variable("source_phase") == "streaming"
        command.result(60)
        assert syncs(topology.source) == DURABLE
        cluster.holdfast("source", "start")
    cluster.refused("setting_conflict: source manage", *ENABLE)

    topology.ops("manage", topology.heir, topology.third, "--yes")
    wait_relaxed(topology)
    with frozen_guard(topology.source):
        assert "does not sync its commits yet" in topology.ops("release").err
    wait_durable(topology, "managed mode")


@flavours(full=[MYSQL])
def test_a_server_that_is_not_known_to_be_durable_is_not_promoted(world):
    topology = relaxed(world)
    old = topology.source
    topology.set("failover=off")
    with frozen_guard(old):
        topology.cluster.any().sql(f"ALTER SERVER {old.port} DURABILITY LOST ''")
        topology.promote(topology.heir)
        topology.cluster.any().sql(f"ALTER SERVER {old.port} REJOINED")
        topology.refused("needs_recovery", "switchover", old)


@flavours(full=[MYSQL])
def test_a_source_outside_the_profile_syncs(world):
    topology = relaxed(world)
    topology.source.sql("SET GLOBAL binlog_checksum = NONE")
    wait_durable(topology, "outside the server profile")


@flavours(full=MYSQL)
def test_a_lock_on_the_data_directory_does_not_keep_the_syncs_off(world):
    """Any local user can take that lock if the directory is readable, as it is in some packages."""
    topology = relaxed(world)
    directory = os.open(topology.source.dir / "data", os.O_RDONLY)
    world.cleanup.callback(os.close, directory)
    fcntl.flock(directory, fcntl.LOCK_EX)
    topology.cluster.holdfast(*DISABLE)
    wait_durable(topology, "^$")
