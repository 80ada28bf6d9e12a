"""A node that may be missing transactions serves all that it has, and never looks complete."""

import time

import pytest

from harness import (
    BOTH,
    ALL,
    SqlError,
    Topology,
    flavours,
    holds_for,
    limit,
    now,
    wait_for,
    wait_until,
)

NO_MAJORITY = 50003
NOTICED = 15  # seconds until the status of a replica shows it


def shows_stale_node(replica):
    status = replica.replica_status()
    return status["Replica_IO_Running"] == "Connecting" and f"Errno: {NO_MAJORITY}" in status["Last_IO_Error"]


def stop_after_snapshot(node, source):
    """A node that starts without a majority cannot tell which later entries are committed. A new account causes a
    snapshot."""
    node.wait_files_equal(source)
    node.sql("CREATE USER in_the_snapshot IDENTIFIED BY 'secret'")
    wait_until(lambda: b"in_the_snapshot" in (node.dir / "data/raft/snapshot").read_bytes())
    node.stop()


def give_up_early(replica):
    """By default, MySQL 8.4 gives up after ten attempts."""
    if not replica.has_old_words:
        replica.sql("STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_RETRY_COUNT = 3; START REPLICA")


@flavours(default=BOTH, full=ALL)
def test_a_node_without_a_majority_serves_what_it_has_and_does_not_look_complete(world):
    cluster = world.cluster()
    source, stale = world.protected_source(cluster), cluster[3]
    replica = world.server("replica")
    source.sql("INSERT INTO hf_load.commits VALUES (1, 0, '')")
    old = source.gtids()
    stop_after_snapshot(stale, source)
    source.sql("INSERT INTO hf_load.commits VALUES (2, 0, '')")
    new = source.gtids()
    source.kill()
    cluster[1].kill()
    cluster[2].kill()
    stale.start()

    replica.replicate_from(stale)
    give_up_early(replica)
    began = now()
    questions = ["SHOW MASTER STATUS", "SHOW VARIABLES LIKE 'gtid%'"] + [
        f"SELECT @@GLOBAL.{name}"
        for name in (
            ["gtid_binlog_pos", "gtid_binlog_state", "gtid_current_pos"] if source.is_mariadb else ["gtid_executed"]
        )
    ]
    answers = [world.background(stale.sql, question) for question in questions]
    commands = [["gtid", "show"], ["gtid", "wait", new, "--timeout", "1"], ["check", "--gtids", old]]
    refusals = [
        world.background(stale.refused, f"no_majority: node 1 at {cluster[1].host}", *words) for words in commands
    ]
    for answer in answers:
        error = answer.exception(60)
        assert isinstance(error, SqlError) and error.args[0] % 65536 == NO_MAJORITY  # PyMySQL reads it as signed
        assert f"node 2 at {cluster[2].host}" in error.args[1]
    for refusal in refusals:
        refusal.result(60)
    assert stale.json("gtid", "show", "--local") == {"gtid_executed": old, "confirmed": False}
    assert stale.holdfast("gtid", "show", "--local").err

    wait_until(lambda: shows_stale_node(replica), limit(NOTICED) - (now() - began))
    assert f"node 1 at {cluster[1].host}" in replica.replica_status()["Last_IO_Error"]
    assert replica.sql("SELECT id FROM hf_load.commits") == [(1,)]
    holds_for(lambda: replica.replica_status()["Replica_IO_Running"] != "No", 5)

    cluster[1].start()
    wait_for(lambda: replica.sql("SELECT id FROM hf_load.commits"), [(1,), (2,)])
    wait_until(replica.replicates)
    assert stale.json("gtid", "show") == {"gtid_executed": new, "confirmed": True}


@flavours(full=BOTH)
def test_replicas_that_are_new_or_ahead_or_read_by_position_notice_a_stale_node(world):
    cluster = world.cluster()
    source, stale = world.protected_source(cluster), cluster[3]
    new, ahead, by_position = (world.server(name, wait=False) for name in ("new", "ahead", "by_position"))
    source.sql("CREATE TABLE hf_load.large (id INT PRIMARY KEY, data LONGBLOB)")
    for row in range(4):
        source.sql(f"INSERT INTO hf_load.large VALUES ({row}, REPEAT('x', 10 << 20))")
    stop_after_snapshot(stale, source)
    source.sql("FLUSH BINARY LOGS; INSERT INTO hf_load.commits VALUES (1, 0, '')")
    for replica, at in ((ahead, None), (by_position, (source.binlogs()[0].name, 4))):
        replica.wait_up()
        replica.replicate_from(cluster[1], at=at)
        wait_for(lambda: replica.sql("SELECT id FROM hf_load.commits"), [(1,)])
    place = [by_position.replica_status()[name] for name in ("Source_Log_File", "Read_Source_Log_Pos")]
    cluster[1].kill()
    cluster[2].kill()
    stale.start()
    wait_until(lambda: "may be missing transactions" in stale.log_text())

    new.wait_up()
    for replica, at in ((new, None), (ahead, None), (by_position, place)):
        replica.replicate_from(stale, at=at)
        give_up_early(replica)
    for replica in (new, ahead, by_position):
        wait_until(lambda: shows_stale_node(replica), limit(NOTICED))
    wait_for(lambda: new.value("SELECT COUNT(*) FROM hf_load.large"), 4)
    looks, end = {replica: [] for replica in (new, ahead, by_position)}, now() + 20
    while now() < end:
        for replica, seen in looks.items():
            seen.append(replica.replicates())
        time.sleep(0.02)
    shares = {replica: sum(seen) / len(seen) for replica, seen in looks.items()}
    print("share of the time in which a replica looks healthy:", shares)
    assert max(shares.values()) < limit(0.05)

    cluster[1].start()
    source.sql("INSERT INTO hf_load.commits VALUES (2, 0, '')")
    for replica in looks:
        wait_for(replica.content, source.content())
        wait_until(replica.replicates)


@flavours(full=BOTH)
def test_elections_and_a_rolling_restart_disturb_neither_replicas_nor_questions(world):
    cluster = world.cluster()
    source, node = world.protected_source(cluster), cluster[3]
    replica = world.replica(node)
    dump = wait_until(lambda: [row["Id"] for row in node.rows("SHOW PROCESSLIST") if row["User"] == "repl"])

    def disturb():
        for _ in range(3):
            for other, end in ((cluster[1], cluster[1].kill), (cluster[2], cluster[2].stop)):
                if cluster.leader() is not other:
                    other.holdfast("member", "lead", other.id)
                end()
                time.sleep(2)
                other.start()
                cluster.wait_protected()

    disturbing = world.background(disturb)
    while not disturbing.done():
        assert node.gtids(source) == source.gtids() and replica.replicates()
        time.sleep(0.05)
    disturbing.result()
    assert [row["Id"] for row in node.rows("SHOW PROCESSLIST") if row["User"] == "repl"] == dump


@pytest.mark.parametrize("fault", ["kill", "pause"])
@flavours(full=BOTH)
def test_the_leader_moves_a_replica_that_is_attached_by_name(world, fault):
    topology = Topology(world)
    replica, node = topology.heir, topology.cluster.followers()[0]
    replica.sql(
        f"STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_HOST = 'localhost', SOURCE_PORT = {node.port}"
        + ", MASTER_USE_GTID = slave_pos" * replica.is_mariadb
        + "; START REPLICA"
    )
    wait_until(replica.replicates)
    getattr(node, fault)()
    topology.source.sql("INSERT INTO hf_load.commits VALUES (1, 0, '')")
    replica.catch_up(topology.source, limit(10))
