"""The gate around a server's command: how the server starts, the guard, `gate leave` and `gate override`."""

import json
import os
import re
import signal
from pathlib import Path

import pytest

from harness import (
    BOTH,
    MANAGEABLE,
    MARIADB,
    MARIADB_11,
    MYSQL,
    NEWEST,
    PASSWORD,
    SqlError,
    Topology,
    check_refusal,
    flavours,
    holds_for,
    limit,
    now,
    wait_for,
    wait_until,
)
from harness.process import children_of
from harness.programs import built
from status.test_json import differences, promised
from gate.test_rewind import ROW, hang, has_row

APP = {"user": "app", "password": PASSWORD, "timeout": 5}


def gated(world, **options):
    return Topology(world, gates=True, **options).prepare()


def lone_source(world, **options):
    """Returns the nodes, and a protected source that has started through the gate."""
    cluster = world.cluster()
    source = world.server("db1", gate=cluster, **options)
    world.ledger.prepare(source)
    source.add_admin()
    cluster.holdfast("source", "protect", source.address, "--db-user", "ops")
    cluster.holdfast("source", "repair", "--account", "create", "--db-user", "ops")
    return cluster, source


def standing(cluster, server):
    return cluster.any().rows(f"SHOW SERVERS {server.port}")[0]


def server_command(server, verb, *words, **options):
    __tracebackhide__ = True
    return server.world.run(*server.gate_command(verb, *words), **options)


def server_json(server, verb):
    """Also compares the output with docs/json.md."""
    document = json.loads(server_command(server, verb, "--format", "json").out)
    assert not list(differences(document, list(promised(f"gate {verb}"))))
    return document


def reads(server):
    """May an ordinary account read?"""
    try:
        return server.value("SELECT COUNT(*) FROM hf_load.commits", **APP) is not None
    except SqlError as error:
        assert error.args[0] in (1203, 3032)  # max_user_connections, offline_mode
        return False


def writes(server):
    try:
        return server.sql(f"INSERT INTO hf_load.commits VALUES ({next(server.world.ledger.ids)}, 0, '')", **APP) == []
    except SqlError as error:
        assert error.args[0] in (1203, 3032, 1290)
        return False


def kill_nodes(cluster):
    for node in cluster:
        node.kill()


def timed_start(server):
    """Returns the seconds until the gate has started the server's process."""
    began = now()
    server.start(wait=False)
    wait_until(lambda: server.database() is not server.process)
    took = now() - began
    server.wait_up()
    return took


def wait_rejoined(topology, server):
    wait_for(lambda: standing(topology.cluster, server)["Role"], "replica")
    wait_until(lambda: server.replicates() and reads(server))


def keep_cluster_out(server):
    """The failover account cannot log in any more, so the server stays as the gate starts it."""
    server.lock_failover_account()


# ---- a replaced source


@flavours(default=BOTH, soak=MARIADB_11)
def test_a_crashed_source_is_replaced_and_comes_back_without_a_person(world):
    topology = gated(world)
    topology.enable_failover()
    old = topology.source
    old.restart_like_systemd(delay=2)
    topology.wait_rewindable()
    topology.load(clients=4)
    old.kill()
    topology.wait_failover()
    wait_rejoined(topology, old)
    topology.check_all_equal()


@flavours(full=MARIADB, soak=NEWEST)
def test_a_replaced_source_is_rewound_and_starts_closed(world):
    topology = gated(world)
    old = topology.source
    keep_cluster_out(old)
    hang(topology, ROW)
    old.kill()
    topology.promote(topology.heir)
    old.start()
    assert old.closed and old.read_only and not reads(old) and not has_row(old)
    assert old.semi_sync()["status"] == "ON"

    old.kill()  # the gate finds its own transactions in an earlier file, and nothing to cut
    assert [server_json(old, "run")[name] for name in ("role", "rewound", "start")] == ["replaced", True, "closed"]
    old.start()
    assert old.closed
    old.lock_failover_account("UNLOCK")
    wait_rejoined(topology, old)
    topology.check_all_equal()


@flavours(full=MARIADB, soak=BOTH)
def test_a_tail_with_many_tables_is_rewound(world):
    topology = gated(world)
    old = topology.source
    tables = [f"hf_load.a_table_with_a_rather_long_name_{n}" for n in range(60)]
    old.sql(";".join(f"CREATE TABLE {table} (id INT PRIMARY KEY)" for table in tables))
    keep_cluster_out(old)
    hang(topology, f"BEGIN; {''.join(f'INSERT INTO {table} VALUES (1); ' for table in tables)} COMMIT")
    old.kill()
    topology.promote(topology.heir)
    old.start()
    assert topology.cluster.any().rows("SHOW SOURCE CHANGES")[0]["Tables"] == "*"
    old.lock_failover_account("UNLOCK")
    wait_rejoined(topology, old)
    topology.check_all_equal()


@flavours(full=MYSQL, soak=NEWEST)
def test_a_source_that_is_replaced_while_it_is_cut_off_is_killed_when_the_network_heals(world):
    network = world.network()
    topology = gated(world, network=network)
    topology.enable_failover()
    topology.wait_rewindable()
    old = topology.source
    old.restart_like_systemd()
    topology.load(clients=4)
    network.cut(old, *topology.cluster)
    hung = world.background(old.sql, ROW, user="app", password=PASSWORD)
    topology.wait_failover()
    first = old.process
    assert first.running  # no majority has told the guard
    network.heal()
    assert first.wait(30) == -signal.SIGKILL
    assert isinstance(hung.exception(10), SqlError)
    wait_rejoined(topology, old)
    assert not has_row(old)
    topology.check_all_equal()


@flavours(default=MARIADB, soak=BOTH)
def test_after_a_refused_rewind_the_server_starts_only_on_request(world):
    topology = gated(world)
    old = topology.source
    old.sql("CREATE TABLE hf_load.plain (id INT PRIMARY KEY) ENGINE=MyISAM")
    hang(topology, "INSERT INTO plain VALUES (1)")
    old.kill()
    topology.promote(topology.heir)
    binlog = old.binlogs()[-1].read_bytes()

    old.start(wait=False)
    assert old.process.wait() == 1
    assert "holdfast gate override" in old.process.output and old.binlogs()[-1].read_bytes() == binlog
    assert "without transactions" in standing(topology.cluster, old)["Refusal"]
    wait_until(
        lambda: any(
            "without transactions" in problem["text"] for problem in topology.cluster.json("status")["problems"]
        )
    )

    assert not server_json(old, "override")["running"]
    old.start()
    holds_for(lambda: old.closed, 3)
    old.kill()
    old.start(wait=False)
    assert old.process.wait() == 1  # the marker was good for one start


@flavours(full=MARIADB)
def test_a_source_that_was_opened_for_writes_is_never_rewound(world):
    """Its commits have returned, and MariaDB's binlog would not show that."""
    topology = gated(world)
    old, good = topology.source, topology.source.gate_file.read_text()
    old.gate_file.write_text(good.replace(PASSWORD, "stale"))
    old.kill()
    server_command(old, "override", "--writable", "--accept-data-loss=test")
    old.start()  # its guard hears nothing either
    wait_for(lambda: topology.cluster.variable("source_phase"), "streaming")
    topology.cluster.holdfast("source", "stop", "--yes")
    old.sql(f"SET GLOBAL rpl_semi_sync_source_enabled = OFF; {ROW}")
    old.kill()
    topology.promote(topology.heir, "--force")
    old.gate_file.write_text(good)
    old.start()
    assert old.closed and has_row(old) and "override --writable, so" in old.process.output


# ---- the source comes back


def crash_and_recover_slowly(topology):
    """The source's gate asks before a failover can begin. Then its process stops itself. A signal from the test could
    come too late, when the server has already recovered."""
    source, wrapper = topology.source, topology.source.wrapper
    topology.wait_failover_ready()
    topology.set("failover=off")
    source.kill()
    source.wrapper = [*wrapper, "sh", "-c", 'kill -STOP $$; exec "$@"', "sh"]
    source.start(wait=False)
    source.wrapper = wrapper
    wait_until(lambda: source.database().paused)
    topology.set("failover=auto")


@flavours(full=MARIADB, soak=NEWEST)
def test_the_cluster_waits_for_the_recovery_of_its_source_but_not_for_ever(world):
    topology = gated(world, config="max_user_connections = 50")
    topology.enable_failover()
    topology.set("failover_after=3")
    source, before = topology.source, topology.change()
    topology.load()
    crash_and_recover_slowly(topology)
    holds_for(lambda: topology.change() == before, 6)
    source.resume()
    world.ledger.wait_commits()
    assert topology.change() == before
    assert source.value("SELECT @@GLOBAL.max_user_connections") == 50

    topology.set("recovery_wait=3")
    crash_and_recover_slowly(topology)
    topology.wait_failover()
    world.ledger.check(topology.source)


@flavours(full=MYSQL, soak=BOTH)
def test_the_cluster_waits_for_a_recovery_only_while_the_source_lives(world):
    topology = gated(world)
    topology.enable_failover()
    source, before = topology.source, topology.change()
    crash_and_recover_slowly(topology)
    pid = source.database().pid
    source.resume()
    while not re.search(rf"\b{pid}\b", Path("/proc/locks").read_text()):  # the guard finds it by its lock
        assert source.process.running
    source.pause()
    holds_for(lambda: topology.change() == before, 22)
    source.kill()
    wait_until(lambda: topology.change() != before, 30, "a failover, long before recovery_wait is over")


@flavours(full=MYSQL)
def test_an_init_file_that_writes_does_not_keep_the_source_from_starting(world):
    own = world.file("own.sql", "CREATE DATABASE IF NOT EXISTS at_start;\n")
    plain = world.server("plain", config=f"init_file = {own}")
    plain.add_admin("ops")
    cluster, source = lone_source(world, config=f"init_file = {own}")
    gtids = source.gtids()
    source.restart()
    wait_until(lambda: not source.read_only)
    assert source.gtids() == gtids

    cluster.holdfast("source", "release", "--db-user", "ops")
    cluster.refused("fact_not_confirmed: SET sql_log_bin = 0", "source", "protect", plain.address, "--db-user", "ops")


@flavours(full=[MYSQL, MARIADB], soak=MANAGEABLE)
def test_no_setting_of_the_user_opens_a_crashed_source(world):
    own = world.file(
        "own.sql", "SET GLOBAL max_connections = 77;\nSET GLOBAL read_only = OFF;\nSET GLOBAL event_scheduler = ON"
    )
    cluster, source = lone_source(world, config=f"init_file = {own}\nread_only = OFF\nevent_scheduler = ON")
    if not source.has_old_words:
        source.sql("SET PERSIST offline_mode = OFF, super_read_only = OFF, read_only = OFF, event_scheduler = ON")
    keep_cluster_out(source)
    gtids = source.gtids()
    source.kill()
    source.start()
    assert source.closed and source.read_only and not reads(source)
    assert source.sql("SELECT @@max_connections, @@event_scheduler") == [(77, "OFF")]
    assert source.is_mariadb or source.value("SELECT @@super_read_only")
    assert source.semi_sync()["status"] == "ON"
    assert source.gtids() == gtids
    if source.is_mariadb:  # one flavour is enough
        source.restart()
        assert source.closed  # the cluster has still not opened it

    source.lock_failover_account("UNLOCK")
    wait_until(lambda: writes(source))
    cluster.wait_protected()


@flavours(full=[MARIADB, MARIADB_11])
def test_mariadb_starts_after_a_crash_in_ddl_although_its_file_switches_semi_sync_on(world):
    cluster, source = lone_source(world, config="rpl_semi_sync_master_wait_point = AFTER_SYNC")
    source.config.write_text(
        source.config.read_text() + "rpl_semi_sync_master_enabled = ON\nrpl_semi_sync_master_timeout = 3600000\n"
    )
    source.sql("CREATE DATABASE doomed;" + "".join(f"CREATE TABLE doomed.t{n} (id INT);" for n in range(150)))
    world.background(source.sql, "DROP DATABASE doomed")
    wait_until(lambda: len(list(source.dir.glob("data/doomed/*.frm"))) < 150)
    source.kill()  # the recovery has to write a DROP for the tables that are gone
    source.start()
    wait_until(lambda: writes(source))
    cluster.wait_protected()


@flavours(full=BOTH, soak=MANAGEABLE)
def test_a_replica_starts_read_only_with_the_users_settings(world):
    topology = gated(world, config="max_user_connections = 50\nevent_scheduler = ON")
    replica = topology.heir
    keep_cluster_out(replica)
    for end in (replica.kill, replica.stop):
        end()
        replica.start()
        assert reads(replica) and not writes(replica)
        assert replica.value("SELECT @@GLOBAL.max_user_connections") == 50
        assert not replica.is_mariadb or replica.value("SELECT @@event_scheduler") == "ON"
        assert writes(topology.source)
        replica.catch_up(topology.source, 20)


@flavours(full=MARIADB, soak=MANAGEABLE)
def test_a_released_source_starts_as_its_configuration_says(world):
    cluster, source = lone_source(world, config="max_user_connections = 50\nevent_scheduler = ON")
    cluster.holdfast("source", "release", "--db-user", "ops")
    source.kill()
    source.start()
    assert writes(source)
    assert source.sql("SELECT @@GLOBAL.max_user_connections, @@event_scheduler") == [(50, "ON")]
    assert source.stop() == 0
    source.start("--read-only")
    assert reads(source) and not writes(source)


# ---- leave


@flavours(default=MYSQL, soak=NEWEST)
def test_an_orderly_stop_of_the_source_is_a_switchover(world):
    topology = gated(world)
    topology.enable_failover()
    old = topology.source
    topology.load(clients=4)
    began = now()
    assert old.stop() == 0
    world.ledger.wait_commits()
    assert topology.change()["kind"] == "switch"
    assert world.ledger.longest_pause(began) < limit(4)
    topology.update_roles()
    old.start()
    wait_rejoined(topology, old)
    topology.check_all_equal()


@flavours(full=MYSQL, soak=MANAGEABLE)
def test_an_orderly_stop_never_answers_a_commit_that_waits(world):
    cluster, source = lone_source(world)
    with world.load(source):  # without a candidate the source stays, and stops in order
        assert source.stop() == 0
    source.start()
    wait_until(lambda: writes(source))
    world.ledger.check(source)

    kill_nodes(cluster)
    hung = world.background(source.sql, ROW, user="app", password=PASSWORD)
    wait_for(source.waiting_commits, 1)
    began = now()
    assert source.stop() == -signal.SIGKILL
    assert now() - began < limit(12)
    assert isinstance(hung.exception(10), SqlError)


@flavours(full=MARIADB, soak=BOTH)
def test_a_source_that_a_lock_keeps_writable_stops_in_order(world):
    _, source = lone_source(world)
    with source.connect(**APP) as session:
        session.sql("LOCK TABLES hf_load.commits WRITE")
        assert source.stop() == 0


@pytest.mark.background
@flavours(full=MARIADB)
def test_status_says_if_the_cluster_could_not_open_a_crashed_source(world):
    cluster, source = lone_source(world)
    source.locally(f"ALTER USER {source.own_account()} WITH MAX_USER_CONNECTIONS 0")

    def findings():
        return [row["Text"] for row in cluster.any().rows("SHOW SERVER CONDITIONS") if row["Name"] == "closed_login"]

    cluster.holdfast(*wait_until(findings, 20)[0].split("It needs: holdfast")[1].replace("USER", "ops").split())
    wait_for(findings, [], 20)


@flavours(full=MARIADB)
def test_leave_kills_a_source_that_it_cannot_ask_but_no_replica(world):
    topology = gated(world)
    kill_nodes(topology.cluster)
    for server in (topology.source, topology.heir):
        server.locally("DROP USER holdfast_gate@localhost")
    assert topology.heir.stop() == 0
    assert topology.source.stop() == -signal.SIGKILL
    assert not server_json(topology.source, "leave")["killed"]  # no server runs


@flavours(full=MARIADB)
def test_the_leader_warns_if_a_source_with_myisam_tables_has_crashed(world):
    cluster, source = lone_source(world)
    source.sql("CREATE TABLE hf_load.plain (id INT) ENGINE=MyISAM")
    source.kill()
    source.start()
    wait_until(lambda: "has tables that are not InnoDB" in cluster.leader().log_text())


# ---- no majority


@flavours(full=MARIADB)
@pytest.mark.parametrize("starts", [1, 2])
def test_the_cluster_hears_of_a_crash_that_it_has_missed(world, starts):
    topology = gated(world)
    source, replica = topology.source, topology.heir
    source.sql("CREATE TABLE hf_load.plain (id INT) ENGINE=MyISAM; INSERT INTO hf_load.plain VALUES (1)")
    replica.catch_up(source)
    replica.sql("FLUSH LOCAL TABLES")
    synced = {file: file.read_bytes() for file in replica.dir.glob("data/hf_load/plain.MY?")}
    source.sql("INSERT INTO hf_load.plain VALUES (2)")
    replica.catch_up(source)

    kill_nodes(topology.cluster)
    replica.kill()
    for file, content in synced.items():  # as after a power cut: MyISAM never syncs
        file.write_bytes(content)
    replica.start()
    if starts == 2:
        replica.restart()
    topology.cluster.start()
    wait_until(lambda: "plain" in standing(topology.cluster, replica)["Refusal"], 30)


@flavours(full=MARIADB)
def test_the_leader_leaves_a_server_alone_that_is_being_rebuilt(world):
    topology = gated(world)
    old, donor = topology.source, topology.third
    old.kill()
    topology.promote(topology.heir)
    donor.catch_up(topology.source)
    donor.sql("STOP REPLICA; RESET REPLICA ALL")
    donor.stop()
    old.copy_data_from(donor)
    for _ in range(2):
        old.start()
        holds_for(lambda: not old.sql("SHOW REPLICA STATUS"), 4)
        assert "new data directory" in standing(topology.cluster, old)["Refusal"]
        old.stop()
    old.start()
    topology.ops("rejoin", old)
    assert reads(old)


@flavours(full=MARIADB, soak=NEWEST)
def test_without_nodes_only_a_crashed_source_waits_and_one_command_opens_it(world):
    topology = gated(world)
    source, replica = topology.source, topology.heir
    replica.catch_up(source)
    check_refusal(
        server_command(replica, "override", "--writable", "--accept-data-loss=test", "--format", "json", check=False),
        "not_source",
    )
    kill_nodes(topology.cluster)

    replica.kill()
    assert timed_start(replica) < limit(6)
    assert reads(replica) and not writes(replica)
    assert replica.semi_sync().get("status", "OFF") == "OFF"

    assert source.stop() == 0
    assert 15 < timed_start(source) < limit(30)
    assert reads(source) and not writes(source)
    assert source.semi_sync()["status"] == "ON"

    source.kill()
    source.start(wait=False)
    holds_for(lambda: source.database() is source.process, 25)
    assert source.stop() == 128 + signal.SIGTERM  # a waiting gate ends at once
    source.start(wait=False)
    server_command(source, "override")
    source.wait_up()
    assert reads(source) and not writes(source)

    assert server_command(source, "override", "--writable", check=False).status == 1  # it asks first
    assert not writes(source)
    server_command(source, "override", "--writable", "--accept-data-loss=test")
    assert writes(source)
    source.kill()
    source.start()
    assert writes(source)

    topology.cluster.start()
    wait_until(lambda: not (source.dir / "data/holdfast-gate.open").exists())


@flavours(full=MARIADB)
def test_broken_credentials_keep_no_healthy_server_down(world):
    topology = gated(world)
    replica, good = topology.heir, topology.heir.gate_file.read_text()
    replica.catch_up(topology.source)
    certificate, _ = world.certificate("stranger")
    for broken in (good.replace(PASSWORD, "stale"), f"{good}ssl-ca = {certificate}\n", "[client]\nnonsense\n", None):
        replica.kill()
        if broken:
            replica.gate_file.write_text(broken)
        else:
            replica.gate_file.unlink()
        assert timed_start(replica) < limit(6)
        assert reads(replica) and not writes(replica)


@flavours(full=MARIADB)
def test_the_gate_passes_over_a_node_that_hangs(world):
    cluster, source = lone_source(world)
    source.kill()
    cluster[1].pause()
    assert timed_start(source) < limit(15)
    wait_until(lambda: writes(source))
    cluster[1].resume()


# ---- the accounts, and the wrapper


@flavours(default=MARIADB, soak=BOTH)
def test_the_gates_accounts_can_do_nothing_else(world):
    cluster, source = lone_source(world)
    account = ["-h", cluster[1].address, "-u", f"gate_{source.port}", f"--password={PASSWORD}"]

    def allowed(statement):
        return world.run(cluster[1].command()[0], *account, "sql", statement, check=False).status == 0

    assert allowed(f"SHOW SERVERS {source.port}")
    for statement in (
        "SHOW SERVERS",
        "SHOW SERVERS 1",
        "ALTER SERVER 1 STARTS",
        "ALTER SERVER 1 LEAVES",
        f"ALTER SERVER {source.port} REJOINED",
        "STOP REPLICA",
        "SHOW USERS",
        "SHOW BINLOG EVENTS",
        "SET GLOBAL holdfast_failover = 'off'",
        "CREATE USER x IDENTIFIED BY 'y'",
    ):
        assert not allowed(statement), statement

    last = source.dir / "data/holdfast-gate.last"
    assert {file.stat().st_mode & 0o777 for file in last.parent.glob("holdfast-gate.*")} == {0o600}
    with source.connect("holdfast_gate", password=last.read_text().splitlines()[0].split("=")[1]) as session:
        for statement in ("SELECT * FROM hf_load.commits", "CREATE USER x"):
            with pytest.raises(SqlError):
                session.sql(statement)


@flavours(full=MARIADB)
def test_the_wrapper_is_transparent(world):
    cluster, source = lone_source(world)
    check_refusal(server_command(source, "run", "--format", "json", check=False), "server_running")

    guard = source.guard().supervisor
    guard.signal(signal.SIGKILL)
    cluster.any().sql(f"ALTER SERVER {source.port} GATE OFF")
    wait_for(lambda: standing(cluster, source)["Gate"], "yes")  # a new guard has said so

    assert source.stop() == 0 and not children_of(source.process)
    source.start("--no-such-option", *["--loose-filler=1"] * 200, wait=False)
    assert source.process.wait() not in (0, 1) and "unknown option '--no-such-option'" in source.process.output

    source.dies_with_gate = False
    source.start()
    source.process.kill()
    holds_for(lambda: source.value("SELECT 1") and source.guard(), 1)
    source.database().signal(signal.SIGKILL)
    wait_until(lambda: not children_of(source.process))


@flavours(full=MARIADB)
def test_a_guard_that_cannot_be_started_is_tried_again(world):
    _, source = lone_source(world)
    no_processes = world.dir / "no-processes"
    source.gate_wrapper = [
        "env",
        f"LD_PRELOAD={built('tests/e2e/failing_fork.so')}",
        f"FAILING_FORK={no_processes}",
        f"ASAN_OPTIONS={os.environ.get('ASAN_OPTIONS', '')}:verify_asan_link_order=0",
    ]
    source.restart()
    for role, name in (("supervisor", "the guard"), ("feeder", "the guard's feeder")):
        process = getattr(source.guard(), role)
        no_processes.touch()
        process.signal(signal.SIGKILL)
        warning = f"{name} is not running, and will be tried again: cannot start a process: Resource temporarily"
        wait_until(lambda warning=warning: warning in source.process.output)
        holds_for(lambda warning=warning: source.process.output.count(warning) == 1, 1)
        no_processes.unlink()
        wait_until(lambda name=name: f"{name} has started" in source.process.output)
        assert getattr(source.guard(), role).pid != process.pid
    assert source.stop() == 0


@flavours(full=MARIADB)
def test_the_wrapper_reports_a_missing_server_like_a_shell(world):
    _, source = lone_source(world)
    source.stop()
    result = server_command(source, "run", "--", "/missing", check=False)
    assert result.status == 127 and "cannot run /missing: No such file" in result.err
