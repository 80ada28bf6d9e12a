"""A failover in which more goes wrong than the loss of the source. It still ends with one source."""

import contextlib
import signal
import threading
import time

import pytest

from harness import (
    BOTH,
    MARIADB,
    MARIADB_11,
    MYSQL,
    MYSQL_8_4,
    NEWEST,
    PASSWORD,
    SqlError,
    Topology,
    Unattended,
    flavours,
    holds_for,
    limit,
    now,
    wait_for,
    wait_until,
)
from harness.probe import semi_sync_dump
from failover.test_auto_failover import pause_guard
from failover.test_checks import acknowledge_commits_of, count, insert


def start_until(world, topology, step, *words):
    """Starts a procedure, which stops after it has recorded this step."""
    command = world.start(
        *topology.cluster.followers()[0].command(*topology.ops_words(*words)),
        env={"HOLDFAST_PAUSE_AFTER": step},
        log="command.log",
    )
    wait_until(lambda: command.paused, what=f"the command reaches the step {step}")
    return command


def stop_following(topology):
    topology.cluster.wait_variable("source_fence", "until restart|holds")
    topology.cluster.holdfast("source", "stop", "--yes")


# ---- candidates that are slow, or fail


@pytest.mark.alone
@flavours(full=MARIADB, soak=NEWEST)
def test_a_source_that_stalls_keeps_its_role_while_no_candidate_has_caught_up(world, topology):
    """The source has about a second to return, because the failover then ends the sessions that hold the locks."""
    source = topology.source
    topology.enable_failover()
    with topology.heir.connect() as dump, topology.third.connect() as other_dump:
        for session in (dump, other_dump):
            session.sql("LOCK TABLES hf_load.commits READ")
        insert(source, 1)
        topology.cluster.wait_variable("failover_reason", "lags")
        source.pause()
        wait_until(lambda: "is missing 1 transactions" in topology.cluster.log_text(), 20)
        source.resume()
        insert(source, 2, timeout=limit(10))
        wait_until(lambda: "is back, so it stays the source" in topology.cluster.log_text(), 20)
        assert topology.change()["number"] == ""

        # The second time, the candidate that is free first takes over.
        source.kill()
        wait_until(lambda: "is missing 2 transactions" in topology.cluster.log_text(), 20)
        other_dump.sql("UNLOCK TABLES")
        wait_for(lambda: [topology.change()[part] for part in ("to", "step")], [topology.third.address, "done"], 15)
    assert count(topology.third) == 2


@flavours(full=BOTH, soak=NEWEST)
def test_the_old_source_takes_over_again_if_the_target_of_a_switchover_dies(world):
    """The old source is not a replica yet, so its barrier is still armed."""
    topology = Unattended(world)
    old, target, third = topology.servers
    topology.load()
    topology.switch_off(third)
    command = start_until(world, topology, "final", "switchover", target, "--wait", "30")
    topology.switch_off(target)
    command.kill()

    wait_for(lambda: [topology.change()[part] for part in ("kind", "to", "step")], ["auto", old.address, "done"], 40)
    topology.wait_writes()
    topology.loads[0].stop()
    world.ledger.check(old)


@flavours(full=BOTH)
def test_busy_pools_that_fill_the_candidates_do_not_delay_a_failover(world):
    topology = Unattended(world)
    is_over = threading.Event()

    def use_pooled_connection(server):
        while not is_over.is_set():
            with contextlib.suppress(SqlError), server.connect(user="app", password=PASSWORD) as session:
                while not is_over.wait(0.3):
                    session.sql("SELECT 1")
            is_over.wait(5)

    with topology.heir.connect() as heir, topology.third.connect() as third, contextlib.ExitStack() as at_end:
        at_end.callback(is_over.set)
        for server, session in ((topology.heir, heir), (topology.third, third)):
            session.sql("SET GLOBAL max_connections = 40")
            for _ in range(50):
                world.background(use_pooled_connection, server)
            wait_until(lambda: session.value("SELECT COUNT(*) FROM information_schema.PROCESSLIST") >= 40)
        topology.switch_off(topology.source)
        wait_for(lambda: [topology.change()[part] for part in ("kind", "step")], ["auto", "done"], limit(10))


@pytest.mark.background
@pytest.mark.parametrize("visible", [False, True], ids=["unseen", "seen"])
@flavours(full=MYSQL)
def test_a_backup_on_the_best_candidate_does_not_delay_a_failover(world, topology, visible):
    heir, third = topology.heir, topology.third
    if not visible:
        heir.options.append("--performance-schema=OFF")
        heir.restart()
        wait_until(heir.replicates)
    topology.ops("set", heir, "--priority", "1")
    topology.enable_failover()
    with heir.connect() as backup:
        backup.sql("LOCK INSTANCE FOR BACKUP")
        if visible:
            wait_for(lambda: topology.conditions(heir), ["backup_lock"], 20)
        topology.source.kill()
        wait_for(lambda: [topology.change()[part] for part in ("to", "step")], [third.address, "done"], limit(12))
    assert topology.change()["number"] == ("1" if visible else "2")
    insert(third, 1)
    heir.catch_up(third)


@flavours(full=MYSQL, soak=NEWEST)
def test_a_relay_log_with_the_last_copy_of_commits_is_applied(world):
    topology = Topology(world, cables=True).prepare()
    source, direct = topology.source, topology.third
    acknowledge_commits_of(direct, source)
    topology.cluster.wait_variable("source_fence", "^none$")
    with direct.connect() as dump:
        dump.sql("LOCK TABLES hf_load.commits READ")
        topology.cables[source].cut()
        for row in range(20):  # only the direct replica acknowledges them
            insert(source, row)
        source.kill()
        topology.cables[source].disconnect()
        topology.cables[source].mend()
        topology.cluster.wait_variable("source_phase", "wait|connecting|preparing")
        promotion = world.background(topology.ops, "failover", "--accept-data-loss=test")
        promotion.result(60)  # it ends the dump's session
    assert topology.change()["to"] == direct.address
    assert count(direct) == 20


# ---- the source dies during a change, or just after it


@pytest.mark.parametrize(
    "victim, step",
    [
        ("source", "begun"),
        ("source", "closed"),
        ("source", "following"),
        ("heir", "following"),
        ("heir", "final"),
        ("heir", "writable"),
    ],
)
@flavours(full=MARIADB, soak=NEWEST)
def test_a_server_dies_for_good_during_a_switchover(world, topology, victim, step):
    topology.enable_failover()
    topology.load()
    command, began = start_until(world, topology, step, "switchover", topology.heir), now()
    getattr(topology, victim).kill()
    command.resume()
    command.wait(60)

    world.ledger.wait_commits(seconds=limit(30))
    topology.update_roles()
    world.ledger.check(topology.source)
    assert world.ledger.committed_at_once(began) == []


@flavours(full=MARIADB, soak=NEWEST)
def test_a_new_source_that_dies_at_once_is_replaced(world, topology):
    first, second, third = topology.servers
    topology.ops("set", second, "--priority", "1")
    topology.enable_failover()
    topology.load()
    first.kill()
    wait_until(lambda: not second.read_only)
    second.kill()

    wait_for(lambda: [topology.change()[part] for part in ("to", "step")], [third.address, "done"], limit(20))
    world.ledger.wait_commits()
    world.ledger.check(third)
    topology.rewind(second)  # it has never committed without an ACK


@flavours(full=MARIADB, soak=MARIADB_11)
def test_a_restart_raises_no_alarm_and_a_second_crash_is_survived(world, topology):
    source = topology.source
    topology.load(clients=4, pause=0.005)
    source.kill()
    source.start()

    def is_protected_whenever_writable():
        read_only, enabled, timeout = source.sql(
            "SELECT CONCAT(@@read_only), @@rpl_semi_sync_master_enabled, @@rpl_semi_sync_master_timeout"
        )[0]
        return read_only not in ("0", "OFF") or (enabled, timeout) == (1, 2**64 - 1)

    holds_for(is_protected_whenever_writable, 3)
    world.ledger.wait_commits()
    assert topology.change()["number"] == ""
    assert topology.cluster.any().rows("SHOW ALARMS") == []

    source.kill()
    source.start()
    wait_until(lambda: not source.read_only)
    topology.set("failover=auto")
    source.kill()
    topology.wait_failover()
    topology.bring_back(source)
    topology.check_all_equal()


@flavours(full=MYSQL, soak=NEWEST)
def test_an_undone_promotion_gives_the_source_back_its_waiting_commit(world, protected):
    source, direct = protected.source, protected.heir
    direct.replicate_from(source, tls=False)
    direct.catch_up(source)
    stop_following(protected)
    waiting = world.background(insert, source, 1)
    wait_for(lambda: count(direct), 1)

    command = start_until(world, protected, "following", "failover", direct)
    protected.cluster.wait_variable("era_server_id", f"^{direct.port}$")
    wait_until(lambda: "ON" == direct.semi_sync()["status"] and protected.cluster.variable("source_lag") == "0")
    command.signal(signal.SIGTERM)
    command.resume()
    command.wait()

    assert protected.change()["step"] == "undone"
    waiting.result(20)
    insert(source, 2, timeout=20)


@flavours(full=MARIADB, soak=NEWEST)
def test_an_address_that_moves_with_the_role_does_not_demote_the_new_source(world):
    topology = Topology(world, gates=True, cables=True).prepare()
    old, new = topology.source, topology.heir
    command = start_until(world, topology, "writable", "switchover", new, "--yes")
    command.kill()
    topology.cables[old].server = new  # as the failover hook would
    topology.cables[old].disconnect()

    topology.cluster.wait_variable("change_step", "^done$")
    holds_for(lambda: not new.read_only and not new.replica_status(), 3)
    insert(new, 1)


@pytest.mark.background
@flavours(full=MYSQL, soak=NEWEST)
def test_scheduled_events_run_after_a_failover_as_before(world, topology):
    old = topology.source
    topology.enable_failover()
    old.sql(
        "CREATE TABLE hf_load.ticks (id INT AUTO_INCREMENT PRIMARY KEY); SET GLOBAL event_scheduler = ON;"
        "CREATE EVENT hf_load.runs ON SCHEDULE EVERY 1 SECOND DO INSERT INTO hf_load.ticks VALUES ();"
        "CREATE EVENT hf_load.rests ON SCHEDULE EVERY 1 SECOND DISABLE DO DELETE FROM hf_load.ticks"
    )
    with old.connect(charset="latin1") as session:
        session.sql("CREATE EVENT hf_load.latin ON SCHEDULE EVERY 1 DAY DO DO 'M\xfcller'")
    facts = "SELECT EVENT_NAME, STATUS, CHARACTER_SET_CLIENT, COLLATION_CONNECTION FROM information_schema.EVENTS"
    before = sorted(old.sql(facts))
    wait_until(lambda: topology.cluster.any().rows("SHOW SOURCE EVENTS")[0]["List"].count(",") == 3, 20)
    topology.load()
    old.kill()
    topology.wait_failover()

    new = topology.source
    assert sorted(new.sql(facts)) == before
    ticks = new.value("SELECT COUNT(*) FROM hf_load.ticks")
    wait_until(lambda: new.value("SELECT COUNT(*) FROM hf_load.ticks") > ticks, 10)


@pytest.mark.background
@flavours(full=MARIADB, soak=BOTH)
def test_an_event_that_has_run_or_was_disabled_since_the_last_check_is_not_enabled(world):
    cluster, old = world.cluster(), world.server("db1")
    old.add_admin("ops")
    old.add_user("repl")
    cluster.holdfast("source", "protect", old.address, "--db-user", "ops", "--no-account")
    new = world.server("db2", config="read_only = ON\nevent_scheduler = OFF")
    new.replicate_from(old, tls=False)
    old.sql("""SET GLOBAL event_scheduler = ON; CREATE DATABASE shop; USE shop; CREATE TABLE bonus (id SERIAL);
        CREATE EVENT once ON SCHEDULE AT NOW() + INTERVAL 5 SECOND ON COMPLETION PRESERVE DO INSERT INTO bonus VALUES ();
        CREATE EVENT later ON SCHEDULE AT NOW() + INTERVAL 1 HOUR DO DO 1;
        CREATE EVENT stopped ON SCHEDULE EVERY 1 SECOND DO DO 1;
        CREATE EVENT started ON SCHEDULE EVERY 1 SECOND DISABLE DO DO 1""")
    new.catch_up(old)
    new.locally("ALTER EVENT shop.once ENABLE")  # as after the load of a dump
    cluster.holdfast("check", "--servers", "--db-user", "ops", check=False)  # without an account, nothing else checks
    old.sql("ALTER EVENT shop.stopped DISABLE; ALTER EVENT shop.started ENABLE")
    wait_until(lambda: old.sql("SELECT * FROM shop.bonus"))
    new.catch_up(old)
    old.kill()
    cluster.wait_variable("source_phase", "off|wait|connecting|preparing")
    said = cluster.holdfast("failover", new.address, "--db-user", "ops", "--accept-data-loss=test").err
    assert "gets event_scheduler = ON" in said  # it has no gate that would set it at the next start
    assert all(f"`{name}` ENABLE" in said for name in ("once", "stopped", "started"))
    assert new.sql("SELECT EVENT_NAME FROM information_schema.EVENTS WHERE STATUS = 'ENABLED'") == [("later",)]


@pytest.mark.background
@flavours(full=MYSQL)
def test_the_list_of_events_is_kept_after_a_restart_of_the_source(topology):
    topology.source.restart()
    topology.cluster.wait_protected()
    topology.source.sql("SET GLOBAL read_only = OFF; CREATE EVENT hf_load.daily ON SCHEDULE EVERY 1 DAY DO DO 1")
    wait_until(lambda: "+" in topology.cluster.any().rows("SHOW SOURCE EVENTS")[0]["List"], 20)


# ---- an old source, an old runner, a second operator


@flavours(full=MARIADB, soak=NEWEST)
def test_a_frozen_source_with_direct_replicas_is_replaced_and_does_not_commit_again(world, topology):
    old = topology.source
    topology.enable_failover()
    topology.set("waive=upstream")
    for replica in (topology.heir, topology.third):
        replica.replicate_from(old, tls=False)
    insert(old, 1)
    pause_guard(old)
    old.pause()
    wait_for(lambda: topology.change()["step"], "done")
    old.resume()
    with pytest.raises(SqlError):
        insert(old, 2, timeout=3)


@flavours(full=MYSQL)
def test_a_source_that_is_set_back_to_an_old_disk_image_does_not_commit(world, topology):
    source, image = topology.source, world.dir / "image"
    image.mkdir()
    source.pause()
    world.run("cp", "-r", "--sparse=always", source.dir / "data", source.dir / "binlog", image)
    source.resume()
    insert(source, 1)
    source.kill()
    world.run("rm", "-r", source.dir / "data", source.dir / "binlog")
    world.run("mv", image / "data", image / "binlog", source.dir)
    source.start()

    topology.cluster.wait_variable("source_phase", "not following")
    assert topology.cluster.variable("protected") == "no"
    with pytest.raises(SqlError):
        insert(source, 2, timeout=3)


@flavours(full=MARIADB, soak=NEWEST)
def test_a_promote_that_wakes_after_the_next_switchover_changes_nothing(world, topology):
    for step in ("begun", "following", "final"):
        old = topology.source
        topology.wait_rewindable()
        old.kill()
        topology.cluster.wait_variable("source_phase", "wait|connecting|preparing")
        command = start_until(world, topology, step, "failover", topology.heir)
        topology.cluster.wait_variable("change_step", "^done$")
        topology.update_roles()
        topology.bring_back(old)
        topology.switch(old)

        command.resume()
        assert command.wait() != 0
        topology.load().stop()
        topology.check_all_equal()


@flavours(full=MYSQL, soak=NEWEST)
def test_of_two_operators_who_promote_at_once_one_wins(world, topology):
    replicas = topology.heir, topology.third
    topology.wait_rewindable()
    topology.source.kill()
    topology.cluster.wait_variable("source_phase", "wait|connecting|preparing")
    promotions = [world.background(topology.ops, "failover", replica, check=False) for replica in replicas]
    assert sorted(promotion.result(60).status for promotion in promotions) == [0, 1]
    assert sorted(replica.read_only for replica in replicas) == [False, True]


@flavours(full=MYSQL)
@pytest.mark.parametrize("relaxed", ["from its start", "later", "and unknown"])
def test_a_crashed_replica_that_was_never_prepared_is_not_promoted_unasked(protected, relaxed):
    world, cluster, source = protected.world, protected.cluster, protected.source
    replica = world.server(
        "db4", config="read_only = ON", options=[f"--innodb-flush-log-at-trx-commit={int(relaxed == 'later')}"]
    )
    replica.replicate_from(source, tls=False)
    replica.catch_up(source)
    if relaxed != "and unknown":
        cluster.holdfast("replica", "move", replica.address, "--db-user", "ops")
    if relaxed == "later":
        replica.sql("SET GLOBAL innodb_flush_log_at_trx_commit = 0")
        cluster.holdfast("check", "--servers", "--db-user", "ops", check=False)
    time.sleep(2)  # a start is known by its second
    replica.kill()
    source.kill()
    replica.start()
    cluster.wait_variable("source_phase", "off|wait|connecting|preparing")
    protected.refused("restart", "failover", replica)


@flavours(full=MYSQL_8_4)
def test_a_direct_replica_with_half_a_transaction_is_promoted(protected):
    """Its STOP REPLICA waits a minute for the rest."""
    source, heir = protected.source, protected.heir
    source.sql("CREATE TABLE hf_load.large (id INT PRIMARY KEY AUTO_INCREMENT, b LONGBLOB)")
    heir.catch_up(source)
    heir.replicate_from(source, tls=False)
    wait_until(heir.replicates)
    protected.world.background(
        source.sql, "BEGIN;" + "INSERT INTO hf_load.large (b) VALUES (REPEAT('x', 1000000));" * 100 + "COMMIT"
    )
    with heir.connect() as session:
        while int(session.rows("SHOW REPLICA STATUS")[0]["Read_Source_Log_Pos"]) < 2000000:
            pass
    source.kill()
    protected.cluster.wait_variable("source_phase", "off|wait|connecting|preparing")
    protected.ops("failover", heir, timeout=150)


@flavours(full=MYSQL, soak=BOTH)
def test_a_candidate_that_cannot_reach_its_node_catches_up_from_another(world):
    network = world.network()
    topology = Topology(world, network=network).prepare()
    heir = topology.heir
    host = heir.replica_status()["Source_Host"]
    other = next(node for node in topology.cluster if node.host != host)
    topology.cluster.holdfast("setting", "set", "fastest_leader=off")
    if topology.cluster.leader() is not other:  # the leader has to reach the candidate: see docs/limits.md
        topology.cluster.holdfast("member", "lead", str(other.id))
    network.cut(heir, next(node for node in topology.cluster if node.host == host))
    topology.source.sql("CREATE DATABASE last")
    topology.source.kill()
    topology.cluster.wait_variable("source_phase", "off|wait|connecting|preparing")
    other.holdfast(*topology.ops_words("failover", heir, "--wait", "30"))
    assert heir.sql("SHOW DATABASES LIKE 'last'")


@flavours(full=MARIADB)
def test_an_old_source_with_hung_commits_can_be_checked(world, protected):
    """The commits keep MariaDB from listing its binlog files. The command refuses a server that waits without any
    semi-sync replica, so one is connected that acknowledges nothing."""
    old = protected.source
    world.load(old, clients=8, pause=0.01, timeout=300)
    protected.ops("failover", protected.heir, "--force")
    wait_until(old.waiting_commits)
    time.sleep(1)  # until all clients are blocked
    with semi_sync_dump(old, position=4):
        result = protected.ops("check", old, check=False)
        assert old.waiting_commits()
    assert result.status in (0, 1) and old.address in result.out
    old.kill()
