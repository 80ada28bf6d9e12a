"""A cluster and its gates are upgraded from the previous release, one by one, while clients write.

HOLDFAST_PREVIOUS is the directory with the programs of that release.
"""
import contextlib
import os
import shutil
from pathlib import Path

import pytest

from harness import (BOTH, MARIADB, Topology, Unattended, Uploads, check_times, flavours, holds_for, now, programs,
                     wait_for, wait_until)
from harness.impostor import Impostor


# The harness speaks the present command line.
OLD_WORDS = r"""#!/bin/bash
export HOLDFAST_TARGET_PASSWORD=$HOLDFAST_DB_PASSWORD
mapfile -t words < <(printf '%s\n' "$@" | sed -z 's/--db-/--target-/g; s/gate\nrun/server\ngate/;
    s/replica\nrejoin/source\nrejoin/; s/source\nmanage/source\nprepare\n--auto\n--yes/')
exec {}/holdfast "${{words[@]}}"
"""


@pytest.fixture
def previous():
    return Path(os.environ.get("HOLDFAST_PREVIOUS") or pytest.skip("HOLDFAST_PREVIOUS is not set"))


@contextlib.contextmanager
def programs_of(world, previous):
    world.file("holdfast", OLD_WORDS.format(previous)).chmod(0o755)
    (world.dir / "holdfastd").symlink_to(previous / "holdfastd")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(programs, "BUILD", world.dir)
        yield


@flavours(full=MARIADB, soak=BOTH)
def test_without_gates_the_automatic_failover_ends_loudly_and_commits_stay_protected(world, previous):
    with programs_of(world, previous):
        topology = Topology(world)
        topology.enable_failover()
    cluster = topology.cluster
    topology.load()
    for node in (*cluster.followers(), cluster.leader()):
        node.stop()
        node.start()
        world.ledger.wait_commits()
    cluster.wait_variable("feature_level", "^2$")
    cluster.wait_variable("protected", "^yes")
    assert cluster.variable("mode") == "protected"
    status = cluster.holdfast("status", "--check", check=False)
    assert status.status and "automatic failover has ended" in status.out

    topology.source.kill()
    holds_for(lambda: not topology.change()["number"], 7)
    topology.source.start()  # read-only, as version 0.2 has configured it
    world.ledger.wait_commits()
    topology.check_all_equal()
    cluster.refused("failover_account_needed", "source", "account", "--remove")
    cluster.holdfast("source", "unmanage")
    wait_for(lambda: cluster.json("status")["problems"], [])


@flavours(full=BOTH)
def test_nodes_and_gates_are_upgraded_while_clients_write(world, previous):
    with programs_of(world, previous):
        topology = Unattended(world)
        uploads = Uploads(world, topology.cluster).set()
    cluster = topology.cluster
    for machine in (*cluster, *topology.servers):
        assert Path(f"/proc/{machine.process.pid}/exe").resolve().parent == previous.resolve()
    topology.load()
    uploads.wait_progress()

    began = now()
    for node in (*cluster.followers(), cluster.leader()):
        for each in cluster:  # the new command works through old and new nodes
            each.holdfast(*topology.ops_words("rejoin", topology.third, "--no-checksum"))
        node.stop()
        node.start()
        topology.wait_writes()
        topology.wait_whole()
        uploads.wait_progress()
    cluster.wait_variable("feature_level", "^2$")
    assert cluster.variable("mode") == "managed"
    check_times("the longest pause while the nodes are upgraded", [world.ledger.longest_pause(began)], 3)
    if not topology.source.is_mariadb:
        for server in topology.servers:
            wait_until(lambda: cluster.any().rows(f"SHOW LOGIN POLICY FOR '{server.address}'")[0]["Tls_key"])

    for server in (topology.third, topology.heir, topology.source):  # the source's old gate causes a switchover
        server.restart()
        topology.wait_whole()
        topology.wait_writes()
    topology.ops("manage", "--waive", "none")
    wait_for(lambda: cluster.json("status")["waivers"], [])
    topology.source.kill()
    topology.wait_failover()
    topology.wait_whole()
    topology.check_all_equal()
    topology.check_one_source()
    topology.set("probe=off")
    topology.load().stop()  # a probe is archived only together with a later transaction
    uploads.check()

    topology.third.restarts_itself = False
    impostor = Impostor(world, topology.third)
    wait_until(lambda: len(impostor.users) > 2)
    assert not impostor.passwords


@flavours(full="mariadb-10.11")
def test_an_old_node_keeps_its_rules_when_it_runs_the_new_command(world, previous):
    """The package replaces the programs, and restarts no node."""
    installed = world.dir / "bin"
    installed.mkdir()
    for name in ("holdfast", "holdfastd", "holdfast-watch"):
        shutil.copy(previous / name, installed)
    with programs_of(world, installed):
        topology = Topology(world)
        topology.enable_failover()
    os.replace(shutil.copy(programs.BUILD / "holdfast", installed / "new"), installed / "holdfast")
    topology.source.add_user("web", "ALL ON *.*")
    topology.cluster.wait_variable("failover_reason", "web@%")
    topology.source.sql("DROP USER web")
    topology.wait_failover_ready()
    topology.cluster.refused("not_upgraded", "source", "unmanage")
    topology.load()
    topology.source.kill()
    topology.wait_failover()
