"""The probe: what it notices alone, what it must not report, and what it must not disturb."""

import contextlib
import time

import pytest

from harness import (
    BOTH,
    MARIADB,
    MYSQL,
    MYSQL_5_7,
    MYSQL_8_0,
    OLDER,
    Uploads,
    flavours,
    holds_for,
    limit,
    wait_for,
    wait_until,
)
from harness.cable import Connection
from harness.probe import kinds, probed_source, stray_ack, wait_proofs

pytestmark = pytest.mark.background


@contextlib.contextmanager
def semi_sync_off(world, cluster, source):
    source.sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF")
    yield
    source.sql("SET GLOBAL rpl_semi_sync_source_enabled = ON")


@contextlib.contextmanager
def fallen_back(world, cluster, source):
    source.sql("SET GLOBAL rpl_semi_sync_source_timeout = 0")
    yield
    assert source.semi_sync()["no_times"] > 0
    source.sql("SET GLOBAL rpl_semi_sync_source_timeout = 4294967295")
    source.sql("CREATE DATABASE caught_up")


@contextlib.contextmanager
def another_replica(world, cluster, source):
    replica = world.server("replica")
    replica.enable_semi_sync_replica()
    replica.replicate_from(source, user="ops")
    replica.catch_up(source)
    yield
    replica.sql("STOP REPLICA")


@flavours(full=MARIADB, soak=[MYSQL, MYSQL_8_0, MYSQL_5_7])
@pytest.mark.parametrize("fault", [semi_sync_off, fallen_back, another_replica, stray_ack])
def test_the_probe_alone_notices(world, fault):
    cluster = world.cluster(start=False)
    for node in cluster:
        node.program = "holdfastd-blind"
    cluster.start()
    source = probed_source(world, cluster)
    assert cluster.json("status")["protected"] and not cluster.json("alarm", "list")

    with fault(world, cluster, source):
        wait_for(
            lambda: kinds(cluster) - {"short_timeout", "server_condition"},
            {"commits_return_early", "loss_window"},
            limit(15),
        )
        assert not cluster.json("status")["protected"] and cluster.variable("source_fence") == "none"
        if fault is stray_ack:  # the verdict outlasts its leader
            cluster.leader().stop()
            holds_for(lambda: not cluster.leader().status()["protected"], 8)
    cluster.wait_protected()
    wait_until(lambda: cluster.variable("source_fence") != "none")
    assert ["committed without protection" in alarm["text"] for alarm in cluster.json("alarm", "list")] == [True]


@flavours(full=MYSQL, soak=BOTH)
def test_no_false_verdict_with_distance_reconnects_and_new_leaders(world):
    cluster = world.cluster()
    source = probed_source(world, cluster, cable=True)
    source.cable.delay = 0.005
    with world.load(source):
        wait_proofs(cluster)
        for trouble in ("reconnect", "election"):
            leader, commit = cluster.leader(), source.cable.hold(matching="^COMMIT$")
            wait_until(lambda: commit.statement)
            if trouble == "reconnect":
                source.kill_sessions("COMMAND LIKE 'Binlog Dump%'")
                commit.release()
            else:  # the next leader acknowledges the probe, and the old one sees it return
                leader.pause()
                commit.release()
                cluster.leader()
                world.ledger.wait_commits()
                leader.resume()
            wait_proofs(cluster)
    assert "loss_window" not in cluster.log_text()
    cluster.holdfast("source", "release", "--db-user", "ops", "--yes")
    assert "a probe returned" not in cluster.log_text()


@flavours(full=BOTH, soak=OLDER)
def test_compressed_probes_disturb_no_replica_no_search_and_no_archive(world):
    cluster = world.cluster(http=True)
    source = probed_source(
        world,
        cluster,
        config=(
            "loose-binlog_transaction_compression = ON\nloose-log_bin_compress = ON\nloose-log_bin_compress_min_len = 10"
        ),
    )
    cluster.add_user("repl")
    uploads = Uploads(world, cluster)
    uploads.set()

    # This replica has nothing that the source has logged so far, like one from a partial dump.
    replica = world.server("replica", config="loose-slave_parallel_threads = 4")
    replica.sql(f"SET GLOBAL {'gtid_slave_pos' if source.is_mariadb else 'gtid_purged'} = '{source.gtids()}'")
    replica.replicate_from(cluster[1])
    uploads.wait_caught_up()
    position, found = uploads.position(), cluster.holdfast("log", "find", "--since", "1h").out
    assert "insert" not in found
    for option in ("skip-name-resolve", "replicate-do-db=shop", "replicate-wild-ignore-table=mysql.%"):
        replica.stop()
        replica.start(f"--{option}")
        wait_proofs(cluster)
        replica.catch_up(source, 30)
        assert replica.replicates()
    assert uploads.position() == position and uploads.show()["archive"]["lag_bytes"] == 0
    assert cluster.holdfast("log", "find", "--since", "1h").out == found
    source.sql("CREATE DATABASE shop")
    wait_until(lambda: uploads.position() != position)

    assert "\nproof: a commit waited for the cluster " in cluster.holdfast("status").out
    assert "\nholdfast_proof_age_seconds " in cluster.leader().get("/metrics").text
    source.sql("SET GLOBAL read_only = ON")
    gtids = source.gtids()
    holds_for(lambda: source.gtids() == gtids, 7)


@flavours(default=MARIADB, full=MYSQL)
def test_an_early_return_is_reported_before_the_backlog_has_arrived(world, monkeypatch):
    cluster = world.cluster()
    source = probed_source(world, cluster, cable=True)
    source.sql("CREATE TABLE hf_load.wide (v BLOB)")
    send = Connection.send

    def send_slowly(connection, end, data):
        time.sleep(len(data) / 50e3 * (end is connection.client and len(data) > 4000))
        send(connection, end, data)

    probe = source.cable.hold(matching="^START TRANSACTION$")
    wait_until(lambda: probe.statement)
    with stray_ack(world, cluster, source):
        monkeypatch.setattr(Connection, "send", send_slowly)
        source.sql("INSERT INTO hf_load.wide VALUES (REPEAT('x', 30000));" * 200)
        probe.release()
        wait_until(lambda: "commits_return_early" in kinds(cluster), limit(15))
        assert cluster.variable("source_fence") == "none"
        monkeypatch.undo()
