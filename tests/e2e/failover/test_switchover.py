"""holdfast switchover: the planned source change, its refusals, and switchovers that are interrupted."""

import pytest

from harness import (
    BOTH,
    MARIADB,
    MARIADB_11,
    MYSQL,
    MYSQL_8_0,
    NEWEST,
    PASSWORD,
    Haproxy,
    SickDisk,
    Topology,
    check_times,
    flavours,
    holds_for,
    limit,
    now,
    rounds,
    wait_until,
)


def switch_under_load(world, count):
    """Returns the longest pause of a client in each switchover."""
    pauses, topology = [], Topology(world, gates=True, http="tls").prepare()
    topology.load(Haproxy(world, topology).writers.target, clients=4)
    for _ in rounds(count):
        began = now()
        assert "warning" not in topology.switch(topology.heir).text
        world.ledger.wait_commits()
        pauses.append(world.ledger.longest_pause(began))
        assert world.ledger.committed_at_once(began) == []
        topology.wait_announced()
    assert [
        topology.cluster[2].get(f"/source/{server.address}").status for server in (topology.source, topology.third)
    ] == [200, 404]
    topology.check_all_equal()
    return pauses


@flavours(quick=MARIADB, full=MYSQL, soak=[MARIADB_11, MYSQL_8_0])
def test_clients_follow_a_switchover_through_haproxy(world):
    switch_under_load(world, 2)


@pytest.mark.alone
@flavours(full=MYSQL, soak=NEWEST)
def test_a_switchover_stops_clients_for_a_fraction_of_a_second(world):
    check_times("longest pause of a client", switch_under_load(world, 10), median=0.5, worst=2)


@flavours(full=MARIADB)
def test_a_switchover_waits_a_moment_for_the_link_to_the_source(world, topology):
    topology.cluster.holdfast("source", "stop", "--yes")
    topology.refused("source_not_streaming", "switchover", topology.heir)
    switchover = world.background(topology.switch, topology.heir)
    holds_for(lambda: not switchover.done(), 0.5)
    topology.cluster.holdfast("source", "start")
    switchover.result(60)


@flavours(full=BOTH, soak=NEWEST)
def test_each_obstacle_refuses_a_switchover_and_changes_nothing(world):
    topology = Topology(world, gates=True)
    source, heir = topology.source, topology.heir
    topology.ops("manage", "--manual", topology.third)
    topology.prepare()
    before = topology.change()
    topology.load()

    topology.ops("switchover", heir, "--dry-run")
    topology.refused("is_source", "switchover", source)
    topology.refused("is_source", "rejoin", source)
    topology.refused("source_answers", "failover", heir)

    heir.sql("STOP REPLICA")
    topology.refused("replicates", "switchover", heir)
    heir.sql("START REPLICA")

    account = heir.own_account()
    heir.locally(f"ALTER USER {account} ACCOUNT LOCK")
    topology.refused("cluster_account", "switchover", heir)
    heir.locally(f"ALTER USER {account} ACCOUNT UNLOCK")

    heir.locally(f"REVOKE REPLICATION SLAVE ON *.* FROM {account}; REVOKE RELOAD ON *.* FROM ops")
    topology.refused("privileges cluster_account", "switchover", heir)
    heir.locally(f"GRANT REPLICATION SLAVE ON *.* TO {account}; GRANT RELOAD ON *.* TO ops")

    with heir.connect() as blocker:
        blocker.sql("LOCK TABLES hf_load.commits READ")
        world.background(source.sql, "DO SLEEP(60)")
        wait_until(
            lambda: source.sql(
                "SELECT ID FROM information_schema.PROCESSLIST WHERE INFO LIKE 'DO SLEEP%' AND TIME >= 3"
            )
        )
        topology.refused("long_statement", "switchover", heir)
        source.kill_sessions("INFO LIKE 'DO SLEEP%'")
        topology.refused("replica_lags", "switchover", heir, "--wait", "1", "--yes")

    assert topology.change() == before
    topology.check_all_equal()


@pytest.mark.alone
@flavours(full=MARIADB, soak=NEWEST)
def test_a_lock_on_the_source_undoes_the_switchover_quickly(world, topology):
    """The drain would kill an application that holds the lock, but it spares the operator's own account."""
    topology.source.sql("CREATE TABLE hf_load.locked (i INT PRIMARY KEY)")
    topology.load()
    began = now()
    with topology.source.connect("ops", password=PASSWORD) as blocker:
        blocker.sql("LOCK TABLES hf_load.locked WRITE")
        topology.refused("lock_timeout", "switchover", topology.heir, "--yes", "--wait", "30")
    assert topology.change()["step"] == "undone"
    world.ledger.wait_commits()
    assert world.ledger.longest_pause(began) < limit(0.6)
    topology.check_all_equal()


@flavours(default=MYSQL, soak=NEWEST)
@pytest.mark.parametrize("from_a_dump", [False, pytest.param(True, marks=pytest.mark.full)])
def test_scheduled_events_move_to_the_new_source(topology, from_a_dump):
    old, new = topology.source, topology.heir
    old.sql(
        "SET GLOBAL event_scheduler = ON; CREATE EVENT hf_load.a ON SCHEDULE EVERY 1 DAY DO DO 1;"
        "CREATE DEFINER = app EVENT hf_load.b ON SCHEDULE EVERY 1 DAY DISABLE DO DO 1"
    )
    if from_a_dump:
        new.catch_up(old)
        new.locally("ALTER EVENT hf_load.a ENABLE; ALTER DEFINER = app EVENT hf_load.b ENABLE")
    topology.load()
    topology.switch(new)
    topology.check_all_equal()

    a, b = new.sql("SELECT STATUS, DEFINER FROM information_schema.EVENTS ORDER BY EVENT_NAME")
    assert a == ("ENABLED", "root@localhost")
    assert b[0].endswith("DISABLED") and b[1] == "app@%"
    assert not old.sql("SELECT EVENT_NAME FROM information_schema.EVENTS WHERE STATUS = 'ENABLED'")
    assert [server.value("SELECT @@event_scheduler") for server in (new, old)] == ["ON", "OFF"]


@flavours(full=BOTH)
def test_enabled_events_without_a_scheduler_are_reported(topology):
    def codes():
        servers = topology.cluster.json("check", "--db-user", "ops")["servers"]
        return [code for server in servers for condition in server["conditions"] for code in condition["codes"]]

    topology.source.sql("SET GLOBAL event_scheduler = OFF; CREATE EVENT hf_load.a ON SCHEDULE EVERY 1 DAY DO DO 1")
    assert "scheduler_off" in codes()
    topology.source.sql("SET GLOBAL event_scheduler = ON")
    assert "scheduler_off" not in codes()


@flavours(full=MARIADB)
def test_an_event_that_the_new_source_lacks_is_named_and_does_not_run_on_the_old_one(topology):
    old = topology.source
    old.locally("CREATE EVENT hf_load.only_here ON SCHEDULE EVERY 1 DAY DO DO 1")
    assert "is missing scheduled events" in topology.switch(topology.heir).err
    assert old.value("SELECT STATUS FROM information_schema.EVENTS") == "SLAVESIDE_DISABLED"


@flavours(full=BOTH, soak=NEWEST)
def test_a_replica_with_a_transaction_of_its_own_is_refused(topology):
    heir = topology.heir
    topology.waive("gtid_strict_mode,writable")  # the checks must not rely on the gate's report
    if heir.is_mariadb:  # in strict mode its replication would stop
        heir.sql("SET GLOBAL gtid_strict_mode = OFF")
    heir.catch_up(topology.source)
    heir.locally("SET sql_log_bin = 1; INSERT INTO hf_load.commits VALUES (1, 0, 'local')")
    topology.refused("errant", "switchover", heir, "--allow-errant")
    topology.refused("errant_transactions", "rejoin", heir)

    topology.load(topology.source, clients=1, pause=0.001).stop()
    heir.catch_up(topology.source)
    topology.refused("not_rejoined", "failover", heir, "--force", "--dry-run")
    topology.refused("errant_transactions", "rejoin", heir)
    topology.rebuild(heir, topology.third)
    topology.check_all_equal()


@flavours(full=MARIADB)
def test_an_operator_can_accept_older_errant_transactions_such_as_the_load_of_a_dump(topology):
    heir = topology.heir
    topology.waive("gtid_strict_mode,writable")
    heir.sql("SET GLOBAL gtid_strict_mode = OFF")
    heir.catch_up(topology.source)
    heir.locally("SET sql_log_bin = 1; INSERT INTO hf_load.commits VALUES (1, 0, 'local')")
    topology.load(topology.source, clients=1, pause=0.001).stop()
    heir.catch_up(topology.source)

    topology.ops("rejoin", heir)
    topology.refused("errant", "failover", heir, "--force", "--dry-run")
    topology.ops("set", "--candidate", heir, topology.third, "--allow-errant")
    topology.ops("switchover", heir, "--dry-run")


@flavours(full=MARIADB, soak=BOTH)
def test_a_switchover_waits_for_a_target_that_is_connecting(world):
    topology = Topology(world, gates=True, cables=True).prepare()
    leader = topology.cluster.leader()
    target, node = next(
        (server, node)
        for server in (topology.heir, topology.third)
        for node in topology.cluster.followers()
        if int(server.replica_status()["Source_Port"]) == node.port
    )
    target.sql("STOP REPLICA")
    node.pause()
    target.sql("START REPLICA")
    second_look = topology.cables[target].hold(2, matching="^SHOW (REPLICA|SLAVE) STATUS", user="ops")
    switch = world.start(*leader.command(*topology.ops_words("switchover", target)), log="switch.log")
    wait_until(lambda: second_look.statement or not switch.running)
    node.resume()
    second_look.release()
    assert switch.wait() == 0, switch.output


# ---- interrupted switchovers

STEPS = ["begun", "closed", "following", "final", "writable"]


def wait_settled(world, topology):
    """The change is done or undone, and clients write on the one source."""
    topology.cluster.wait_variable("change_step", "^(done|undone)$")
    topology.update_roles()
    world.ledger.wait_commits()


def check_replicas(topology):
    topology.check_all_equal()
    wait_until(topology.heir.replicates)
    wait_until(topology.third.replicates)


def interrupt_switchover(world, topology, step, victim):
    cluster, old, new = topology.cluster, topology.source, topology.heir
    leader, began = cluster.leader(), now()
    topology.load()
    command = world.start(
        *cluster.followers()[0].command(*topology.ops_words("switchover", new, "--wait", "30")),
        env={"HOLDFAST_PAUSE_AFTER": step},
        log="switch.log",
    )
    wait_until(lambda: command.paused, what=f"the switchover reaches the step {step}")

    dead = {"leader": leader, "both": leader, "old": old, "new": new}.get(victim)
    if victim in ("command", "both"):
        command.kill()
    if dead:
        dead.kill()
    if victim == "asleep":  # the command wakes up when the leader has done its work
        cluster.wait_variable("change_step", "^(done|undone)$")
    command.resume()
    command.wait(90)
    if dead:
        dead.start()

    wait_settled(world, topology)
    topology.wait_state(topology.heir, "replica")
    topology.wait_state(topology.third, "replica")
    check_replicas(topology)
    assert world.ledger.committed_at_once(began) == []


@flavours(default=MARIADB, full=MYSQL)
def test_the_leader_undoes_or_finishes_the_switchover_of_a_killed_command(world, topology):
    old, new = topology.source, topology.heir
    interrupt_switchover(world, topology, "closed", "command")
    assert (topology.change()["step"], topology.source) == ("undone", old)
    interrupt_switchover(world, topology, "final", "both")
    assert (topology.change()["step"], topology.source) == ("done", new)


@pytest.mark.parametrize("victim", ["command", "leader", "both", "asleep"])
@flavours(full=MARIADB, soak=NEWEST)
def test_the_command_or_the_leader_is_interrupted_after_each_step(world, topology, victim):
    for step in STEPS:
        interrupt_switchover(world, topology, step, victim)


@pytest.mark.parametrize("victim", ["old", "new"])
@flavours(full=MARIADB, soak=NEWEST)
def test_a_server_is_killed_after_each_step(world, topology, victim):
    for step in STEPS:
        interrupt_switchover(world, topology, step, victim)


@pytest.mark.parametrize(
    "fault, role, statement, outcome",
    [
        pytest.param("fail", "source", "read_only", "undone", id="old-stays-writable"),
        pytest.param("lose_answer", "heir", "read_only *= *(OFF|0)", "done", id="new-is-writable-unseen"),
    ],
)
@flavours(full=MYSQL, soak=BOTH)
def test_a_switchover_whose_statement_fails_is_undone_or_finished(world, fault, role, statement, outcome):
    topology = Topology(world, gates=True, cables=True).prepare()
    topology.load()
    cable = topology.cables[getattr(topology, role)]
    trouble = getattr(cable, fault)(matching=f"(?i)^SET (GLOBAL|PERSIST) .*{statement}", user="ops")

    topology.ops("switchover", topology.heir, "--wait", "30", check=False)

    assert trouble.statement
    wait_settled(world, topology)
    assert topology.change()["step"] == outcome
    check_replicas(topology)
    assert world.ledger.committed_at_once() == []


@flavours(full=MYSQL)
def test_a_switchover_to_a_replica_that_lags_fills_in_no_transactions(world, topology):
    source, heir, _ = topology.servers
    heir.locally("SET sql_log_bin = 1; FLUSH PRIVILEGES")
    with heir.connect() as blocker:
        blocker.sql("LOCK TABLES hf_load.commits READ")
        source.sql("INSERT INTO hf_load.commits VALUES (7, 0, 'waits on the replica')")
        before = source.gtids()
        topology.refused("replica_lags", "switchover", heir, "--wait", "1", "--yes")
        assert source.gtids() == before


@flavours(full=MARIADB, soak=BOTH)
@pytest.mark.parametrize("when", ["before", "during"])
def test_a_target_whose_disk_hangs_leaves_the_source_writable(world, when):
    topology = Topology(world, gates=True, cables=True)
    source, target = topology.source, topology.heir
    target.stop()
    disk = SickDisk(world, target)
    target.start()
    target.sql("START REPLICA")
    wait_until(target.replicates)
    topology.prepare()
    target.catch_up(source)
    if when == "before":
        disk.hang()
    else:
        topology.cables[target].hold(matching="STOP ")
    switch = world.background(
        topology.cluster.holdfast, *topology.ops_words("switchover", target, "--timeout", "3"), check=False
    )
    if when == "during":
        wait_until(lambda: source.read_only)
        wait_until(lambda: not source.read_only, 15)
    said = switch.result(60)
    assert said.status and ("Is its disk hung?" if when == "before" else "no answer within 3 s") in said.err
    source.sql("CREATE DATABASE goes_on")
    disk.heal()


@flavours(full=MARIADB)
def test_a_replica_that_ignores_the_database_of_an_event_goes_on(topology):
    old, new, filtered = topology.servers
    filtered.sql("STOP REPLICA; SET GLOBAL replicate_ignore_db = 'jobs'; START REPLICA")
    old.sql("CREATE DATABASE jobs; USE jobs; CREATE EVENT daily ON SCHEDULE EVERY 1 DAY DO DO 1")
    topology.switch(new)
    new.sql("CREATE DATABASE later")
    filtered.catch_up(new, 20)


@flavours(full=MARIADB)
@pytest.mark.parametrize("on_old, on_new", [("ON", "OFF"), ("OFF", "ON")])
def test_the_new_source_gets_the_event_scheduler_of_the_old_one(topology, on_old, on_new):
    old, new = topology.source, topology.heir
    new.sql(f"SET GLOBAL event_scheduler = {on_new}")
    old.sql(f"SET GLOBAL event_scheduler = {on_old}; CREATE EVENT hf_load.daily ON SCHEDULE EVERY 1 DAY DO DO 1")
    topology.switch(new)
    assert new.value("SELECT @@event_scheduler") == on_old
