"""Replicas come back after a power cut: their own, their node's, or the leader's.

A real cut damages a relay log only now and then, so most of these tests damage the files themselves.
"""

import pytest

from harness import (
    BOTH,
    DEFAULT_RECOVERY,
    MARIADB,
    MARIADB_11,
    MYSQL,
    Power,
    Topology,
    Unattended,
    Uploads,
    flavours,
    holds_for,
    limit,
    now,
    wait_for,
    wait_until,
)


def make_topology(world, **options):
    return Topology(world, options=DEFAULT_RECOVERY, http=False, **options).prepare()


def crash(server, files, meanwhile=lambda: None):
    """Restarts the server with these files empty."""
    server.kill()
    assert [file.write_bytes(b"") for file in server.dir.glob(files)]
    meanwhile()
    server.start()


LOGS, INDEX, RELAY_INFO, MASTER_INFO = "relay/relay.0*", "relay/relay.index", "data/relay-log.info", "data/master.info"


def commit(topology):
    topology.source.sql(f"INSERT INTO hf_load.commits VALUES ({next(topology.ledger.ids)}, 0, '')")


def wait_notes(topology, server, standard="yes", stopped="no", delay=0):
    columns = "Unfinished_work", "Channel_standard", "Channel_stopped", "Channel_delay"
    wait_for(
        lambda: [topology.cluster.any().rows(f"SHOW SERVERS {server.port}")[0][name] for name in columns],
        [0, standard, stopped, delay],
        30,
    )


def set_delay(topology, server, seconds):
    server.sql(f"STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_DELAY = {seconds}; START REPLICA")
    wait_notes(topology, server, delay=seconds)


def check_replicates(topology, server):
    commit(topology)
    wait_until(lambda: server.replicates() and server.content() == topology.source.content(), limit(30))


def check_is_reported(topology, server, words):
    wait_until(
        lambda: any(
            problem["kind"] == "replica_stopped" and problem["subject"] == server.address and words in problem["text"]
            for problem in topology.cluster.json("status")["problems"]
        ),
        30,
    )
    assert not server.replicates()


def purge(topology):
    commit(topology)
    topology.source.sql("FLUSH BINARY LOGS")
    commit(topology)
    topology.third.catch_up(topology.source)
    return lambda: topology.cluster.holdfast("log", "purge", "--to", topology.source.binlogs()[-1].name, "--force")


# ---- the leader repairs


@flavours(default=MARIADB, full=MYSQL, soak=MARIADB_11)
def test_damaged_files_are_reset_and_the_delay_and_filters_stay(world):
    """The replica is no candidate, so the failover account has few privileges there."""
    topology = Topology(world, options=DEFAULT_RECOVERY, http=False)
    replica = topology.heir
    replica.options.append("--replicate-ignore-db=" + ("other" if replica.is_mariadb else ":other"))
    set_delay(topology, replica, 1)
    for files in [LOGS, INDEX] + [RELAY_INFO, MASTER_INFO] * replica.is_mariadb:
        commit(topology)
        crash(replica, files)
        check_replicates(topology, replica)
        status = replica.replica_status()
        assert (status["SQL_Delay"], status["Replicate_Ignore_DB"]) == (1, "other")


@flavours(full=MARIADB, soak=BOTH)
def test_an_interrupted_repair_keeps_the_delay(world):
    topology = make_topology(world, cables=True)
    replica, leader = topology.heir, topology.cluster.leader()
    set_delay(topology, replica, 600)
    held = topology.cables[replica].hold(matching="_DELAY=")
    crash(replica, INDEX)
    wait_until(lambda: held.statement)
    leader.kill()  # the cable keeps its session open, with the lock
    wait_until(replica.replicates, limit(20))
    assert replica.replica_status()["SQL_Delay"] == 600


@flavours(full=MYSQL, soak=BOTH)
def test_purged_transactions_are_fetched_from_the_archive(world):
    topology = make_topology(world)
    uploads = Uploads(world, topology.cluster).set()

    def archive():
        remove_files = purge(topology)
        uploads.wait_caught_up()
        remove_files()
        wait_until(lambda: all(len(node.binlogs()) == 1 for node in topology.cluster))

    crash(topology.heir, INDEX, archive)
    check_replicates(topology, topology.heir)


@flavours(full=MARIADB)
def test_a_lost_channel_continues_at_the_position_in_innodb_and_not_at_that_of_the_binlog(world):
    topology = make_topology(world)
    replica, position = topology.heir, topology.source.gtids()
    check_replicates(topology, replica)
    for node in topology.cluster:  # so that they do not see an operator stop the replica
        node.pause()
    replica.sql(f"STOP REPLICA; SET GLOBAL gtid_slave_pos = '{position}'")
    replica.locally("DELETE FROM hf_load.commits")
    crash(replica, MASTER_INFO)
    for node in topology.cluster:
        node.resume()
    check_replicates(topology, replica)


# ---- the leader refuses


@flavours(full=MARIADB, soak=BOTH)
def test_a_relay_log_with_purged_transactions_is_kept(world):
    topology = make_topology(world)
    replica = topology.heir
    crash(replica, INDEX, lambda: purge(topology)())
    check_is_reported(topology, replica, "has purged")
    topology.refused("binlog_purged", "rejoin", replica, "--yes")
    assert f"{replica.address}> RESET" not in topology.cluster.log_text()


@flavours(full=BOTH)
def test_a_direct_replica_and_a_stopped_one_wait_for_the_operator(world):
    topology = make_topology(world)
    direct, stopped = topology.heir, topology.third
    direct.replicate_from(topology.source, tls=False)
    stopped.sql("STOP REPLICA SQL_THREAD")
    wait_notes(topology, direct, standard="no")
    wait_notes(topology, stopped, stopped="yes")
    for replica in (direct, stopped):
        crash(replica, INDEX)
    check_is_reported(topology, direct, "does not read from a node")
    check_is_reported(topology, stopped, "intentionally")
    if direct.is_mariadb:
        crash(direct, MASTER_INFO)
        check_is_reported(topology, direct, "are lost")

    topology.refused("loss_not_accepted", "rejoin", direct, "--yes")
    topology.ops("rejoin", direct, "--accept-data-loss=test")
    topology.ops("rejoin", stopped)
    for replica in (direct, stopped):
        check_replicates(topology, replica)


@flavours(full=BOTH)
def test_an_intact_channel_that_was_not_started_or_was_removed_is_left_alone(world):
    topology = make_topology(world)
    skipped, removed = topology.heir, topology.third
    skipped.kill()
    skipped.start("--skip-slave-start" if skipped.is_mariadb else "--skip-replica-start")
    removed.sql("STOP REPLICA; RESET REPLICA ALL")
    removed.restart()
    wait_notes(topology, skipped, stopped="yes")
    wait_notes(topology, removed, standard="no")
    assert not removed.replica_status()
    assert {
        int(count)
        for _, count in skipped.sql(
            "SHOW GLOBAL STATUS WHERE Variable_name IN ('Com_start_slave', 'Com_replica_start')"
        )
    } == {0}


# ---- commands repair


@pytest.mark.parametrize("damage", ["logs", "metadata"])
@flavours(full=BOTH, soak=MARIADB_11)
def test_compensate_and_promote_repair_the_channel(world, damage):
    topology = make_topology(world)
    heir, third = topology.heir, topology.third
    for replica in (heir, third):
        replica.lock_failover_account()  # the leader cannot help
        crash(
            replica,
            LOGS if damage == "logs" else MASTER_INFO if replica.is_mariadb else INDEX,
            lambda: commit(topology),
        )
    content = topology.source.content()
    topology.source.kill()
    topology.cluster.holdfast("compensate", third.address, "--db-user", "ops", "--via", topology.cluster[1].address)
    topology.promote(heir)
    assert heir.content() == third.content() == content


@flavours(full=BOTH, soak=MARIADB_11)
def test_an_automatic_failover_repairs_its_candidates(world):
    topology = Unattended(world, options=DEFAULT_RECOVERY)
    replicas = [topology.heir, topology.third]
    topology.load()
    for replica in replicas:
        topology.switch_off(replica)
    world.ledger.wait_commits()
    topology.switch_off(topology.source)
    for replica, files in zip(replicas, [LOGS, MASTER_INFO if topology.heir.is_mariadb else INDEX]):
        crash(replica, files)
    topology.wait_failover()
    topology.switch_on(topology.third)
    topology.wait_whole()
    topology.check_all_equal()


# ---- passwords


@flavours(full=MARIADB)
def test_a_refused_change_leaves_the_old_password_valid_and_the_leader_starts_the_replica(world):
    topology = make_topology(world, cables=True)
    topology.cables[topology.heir].fail(matching="^CHANGE", user="ops")
    assert topology.ops("rejoin", topology.heir, check=False).status
    check_replicates(topology, topology.heir)
    assert not [
        line for line in topology.cluster.log_text().splitlines() if "ALTER USER" in line and "audit:" not in line
    ]


@flavours(full=BOTH, soak=MARIADB_11)
def test_an_interrupted_password_change_is_finished_but_a_dropped_account_stays_dropped(world):
    topology = make_topology(world, cables=True)
    replica = topology.heir
    topology.cables[replica].lose_answer(matching="^CHANGE", user="ops")
    assert topology.ops("rejoin", replica, check=False).status
    check_replicates(topology, replica)

    topology.cluster.holdfast("user", "drop", f"replica_{replica.port}")
    wait_until(lambda: not replica.replicates())
    holds_for(lambda: not replica.replicates(), 6)


# ---- real power cuts


@flavours(full=BOTH, soak=MARIADB_11)
def test_replicas_reconnect_soon_after_all_nodes_have_lost_power(world):
    power = Power(world)
    topology = make_topology(world, network=power.network)
    power.sync()
    assert "has no record of its connection" not in topology.cluster.log_text()
    power.cut(*topology.cluster)
    power.restore(*topology.cluster)
    began = now()
    for replica in (topology.heir, topology.third):
        check_replicates(topology, replica)
    print(f"both replicas have a new commit {now() - began:.1f} s after the nodes were started")
    assert now() - began < limit(12)


@flavours(full=MARIADB)
def test_a_command_notices_that_its_server_has_lost_power_during_a_long_statement(world):
    power = Power(world)
    topology = make_topology(world, network=power.network)
    replica = topology.heir
    power.sync()
    with replica.connect() as blocker:
        blocker.sql("BEGIN; SELECT * FROM hf_load.commits FOR UPDATE")
        commit(topology)
        rejoin = world.start(*topology.cluster.any().command(*topology.ops_words("rejoin", replica)), log="rejoin.log")
        wait_until(
            lambda: replica.sql("SELECT 1 FROM information_schema.PROCESSLIST WHERE INFO = 'STOP REPLICA' AND TIME"), 20
        )
        power.cut(replica)
    power.restore(replica)
    assert rejoin.wait(limit(20))
