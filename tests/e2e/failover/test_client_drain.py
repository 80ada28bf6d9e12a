"""What applications notice of a switchover, and the switchovers that the leader runs without a password."""

import signal

import pytest

from harness import (
    BOTH,
    MARIADB,
    MYSQL,
    MYSQL_8_0,
    MYSQL_8_4,
    NEWEST,
    PASSWORD,
    Haproxy,
    Pool,
    Requests,
    SqlError,
    Topology,
    check_refusal,
    flavours,
    holds_for,
    limit,
    need,
    now,
    wait_for,
    wait_until,
)


@pytest.fixture
def topology(world):
    return Topology(world, gates=True, http="tls").prepare()


def by_leader(topology, *words, **options):
    """Runs `holdfast switchover` without a password for the database servers."""
    __tracebackhide__ = True
    done = topology.world.run(
        "env",
        "-u",
        "HOLDFAST_DB_PASSWORD",
        *topology.cluster.any().command("switchover", *(getattr(word, "address", word) for word in words)),
        **options,
    )
    topology.update_roles()
    return done


def refused_by_leader(topology, reason, *words):
    __tracebackhide__ = True
    check_refusal(by_leader(topology, *words, "--format", "json", check=False), reason)


def start_slow(world, server, statement):
    """Returns when the statement has been running for three seconds."""
    slow = world.background(server.sql, statement, user="app", password=PASSWORD)
    wait_until(lambda: server.sql("SELECT 1 FROM information_schema.PROCESSLIST WHERE USER = 'app' AND TIME >= 3"))
    return slow


@flavours(default=MYSQL, full=MARIADB, soak=NEWEST)
def test_requests_and_an_open_transaction_finish_and_new_clients_wait(world, topology):
    port = Haproxy(world, topology).writers
    requests = Requests(world, port.number, think=0.05)
    old, new = topology.source, topology.heir
    with port.connect() as idle, port.connect() as busy:
        busy.sql("BEGIN; INSERT INTO hf_load.commits VALUES (1, 0, 'open')")
        switchover = world.background(by_leader, topology, new)
        wait_until(lambda: topology.change()["step"] == "begun")
        busy.sql("COMMIT")
        switchover.result(60)
        with pytest.raises(SqlError):
            idle.sql("DO 1")
    requests.wait_commits()
    assert (topology.source, topology.third, requests.errors()) == (new, old, [])
    assert new.value("SELECT filler FROM hf_load.commits WHERE id = 1") == "open"
    world.ledger.check(new)
    assert topology.cluster.json("alarm", "list") == []


@pytest.mark.alone
@flavours(full=BOTH)
def test_a_pool_notices_only_a_pause(world, topology):
    port = Haproxy(world, topology).writers.number
    pool, began = Pool(world, port), now()
    for _ in range(5):
        by_leader(topology, topology.heir)
        pool.wait_commits(30)
    assert len(pool.errors()) <= 2 and pool.pause(began) < limit(1.5)
    world.ledger.check(topology.source)


@flavours(full=MARIADB)
def test_a_session_that_begins_to_commit_while_it_is_killed_still_waits_for_its_ack(world, topology):
    """The sessions of a saturated pool are idle only for an instant. The source counts each commit without an ACK."""
    pool = Pool(world, Haproxy(world, topology).writers.number, rate=0)
    for _ in range(10):
        by_leader(topology, topology.heir)
        pool.wait_commits(30)
    assert topology.cluster.json("alarm", "list") == []
    pool.stop()
    world.ledger.check(topology.source)


@flavours(full=MARIADB)
def test_no_session_is_killed_while_a_commit_waits_for_its_ack(world):
    """A client that is killed then could not know whether it has committed."""
    topology = Topology(world, gates=True, cables=True).prepare()
    source = topology.source
    with source.connect("app", password=PASSWORD) as idle:
        command = world.start(
            *topology.cluster.any().command(*topology.ops_words("switchover", topology.heir, "--kill")),
            env={"HOLDFAST_PAUSE_AFTER": "begun"},
            log="switch.log",
        )
        wait_until(lambda: command.paused)
        topology.cables[source].drops_acks = True
        commit = world.background(
            source.sql, "INSERT INTO hf_load.commits VALUES (1, 0, '')", user="app", password=PASSWORD
        )
        wait_until(
            lambda: source.sql("SELECT 1 FROM information_schema.PROCESSLIST WHERE STATE LIKE '%semi-sync ACK%'")
        )
        command.resume()
        holds_for(lambda: not commit.done() and not source.sql("SELECT 1 FROM hf_load.commits WHERE id = 1"), 2.5)
        idle.sql("DO 1")


@flavours(full=BOTH)
def test_a_long_statement_is_killed_only_on_request(world, topology):
    old, new = topology.source, topology.heir
    slow = start_slow(world, old, "INSERT INTO hf_load.commits SELECT 1, SLEEP(60), ''")
    refused_by_leader(topology, "switchover_failed", new)
    by_leader(topology, new, "--kill", "--dry-run")
    assert not slow.done()
    by_leader(topology, new, "--kill")
    assert topology.source is new and slow.exception(10)
    assert not new.sql("SELECT 1 FROM hf_load.commits WHERE id = 1")


@flavours(full=BOTH)
def test_a_dump_that_blocks_the_candidate_is_killed_only_on_request(world, topology):
    new = topology.heir
    topology.load(topology.source, clients=1)
    with new.connect("app", password=PASSWORD) as dump:
        dump.sql("LOCK TABLES hf_load.commits READ")
        refused_by_leader(topology, "switchover_failed", new)
        by_leader(topology, new, "--kill")
    assert topology.source is new


@flavours(full=MARIADB)
def test_a_preferred_candidate_that_cannot_catch_up_is_skipped(world, topology):
    _, slow, fit = topology.servers
    for server, priority in (slow, "10"), (fit, "0"):
        topology.cluster.holdfast(
            "replica", "set", server.address, "--candidate", "--priority", priority, "--db-user", "ops"
        )
    topology.load(topology.source, clients=1)
    with slow.connect("app", password=PASSWORD) as dump:
        dump.sql("LOCK TABLES hf_load.commits READ")
        by_leader(topology, "--kill")
        dump.sql("DO 1")
    assert topology.source is fit


@flavours(full=BOTH)
def test_a_session_that_keeps_a_table_locked_is_killed(world, topology):
    with topology.source.connect("app", password=PASSWORD) as blocker:
        blocker.sql(
            "SET autocommit = 0; LOCK TABLES hf_load.commits WRITE; INSERT INTO hf_load.commits VALUES (1, 0, '')"
        )
        topology.switch(topology.heir)
    assert not topology.source.sql("SELECT 1 FROM hf_load.commits WHERE id = 1")


@flavours(full=MARIADB)
def test_the_leader_sends_its_password_only_to_known_servers(world, topology):
    refused_by_leader(topology, "unknown_server", f"127.0.0.1:{world.port()}")
    refused_by_leader(topology, "usage", topology.heir, topology.third)


# ---- the switchover hook


@pytest.fixture
def hooked(world, topology):
    topology.holder = world.hook("hold")
    for node in topology.cluster:
        node.configure({"failover": {"switchover_command": topology.holder.path}})
        node.stop()
        node.start()
        topology.cluster.wait_protected()
    for replica in (topology.heir, topology.third):
        wait_until(replica.replicates)
    return topology


def end_hook_with(hook, line):
    hook.path.write_text("".join(hook.path.read_text().splitlines(True)[:3]) + line + "\n")


@flavours(full=MARIADB)
def test_the_hook_holds_the_clients_before_a_switchover_and_releases_them_if_it_is_undone(world, hooked):
    topology, hook, old, new = hooked, hooked.holder, hooked.source, hooked.heir

    def call(word):
        return [word, topology.change()["number"], old.address, new.address]

    for ending in ("exit 1", "exec sleep 60"):
        end_hook_with(hook, f'[ "$1" = release ] || {ending}')
        before = len(hook.calls())
        topology.refused("hook_failed", "switchover", new)
        wait_for(lambda: hook.calls()[before:], [call("hold"), call("release")])
        assert not old.read_only

    holds_for(lambda: len(hook.calls()) == 4, 1)
    topology.cluster.holdfast("member", "lead", str(topology.cluster.followers()[0].id))
    holds_for(lambda: len(hook.calls()) == 4, 2)  # the new leader knows that the clients were released
    end_hook_with(hook, f"sleep 1; {old.bin}/mysql --no-defaults -S {old.socket} -uroot -e 'CREATE DATABASE held'")
    topology.switch(new)
    assert hook.calls()[4:] == [call("hold")] and new.sql("SHOW DATABASES LIKE 'held'")
    topology.wait_announced()

    end_hook_with(hook, "exit 1")
    assert "hook has failed" in topology.ops("switchover", old, "--kill").err


@flavours(full=MARIADB)
def test_a_hook_that_hangs_delays_no_failover(world, hooked):
    topology = hooked
    topology.enable_failover()
    topology.load()
    end_hook_with(topology.holder, "exec sleep 60")
    world.background(by_leader, topology, check=False)
    wait_until(topology.holder.calls)
    began = now()
    topology.source.kill()
    topology.wait_failover()
    assert world.ledger.longest_outage(began) < limit(4)


# ---- stopping the source


@flavours(full=BOTH)
def test_stopping_the_source_switches_over_in_spite_of_a_long_statement(world, topology):
    topology.enable_failover()
    old = topology.source
    start_slow(world, old, "SELECT SLEEP(60)")
    assert old.stop() == 0
    assert (topology.change()["kind"], topology.change()["step"]) == ("switch", "done")


@flavours(full=MARIADB)
def test_a_source_that_is_stopped_serves_its_clients_until_a_candidate_is_back(world, topology):
    topology.enable_failover()
    topology.heir.stop()
    topology.third.stop()
    topology.load()
    stop = world.background(topology.source.stop)
    holds_for(lambda: not stop.done(), 3)
    topology.cluster.holdfast("member", "lead", str(topology.cluster.followers()[0].id))
    holds_for(lambda: not stop.done(), 3)
    world.ledger.wait_commits()
    topology.heir.start()
    assert stop.result(60) == 0
    assert [topology.change()[part] for part in ("kind", "to")] == ["switch", topology.heir.address]


@flavours(full=MYSQL)
def test_the_guard_lets_a_replaced_source_finish_its_shutdown(world, topology):
    old = topology.source
    topology.enable_failover()
    topology.load()
    topology.cluster.holdfast("pause")
    world.run(*old.gate_command("leave"))
    topology.cluster.holdfast("pause", "off")
    old.database().signal(signal.SIGTERM)
    wait_until(lambda: not old.socket.exists())
    old.pause()  # as if it had much to flush
    topology.wait_failover()
    holds_for(lambda: old.process.running, 3)
    old.resume()
    assert old.process.wait(120) == 0
    topology.bring_back(old)
    topology.check_all_equal()


@flavours(full=MYSQL_8_0)
def test_the_servers_are_upgraded_from_8_0_to_8_4_one_at_a_time(world, topology):
    def upgrade(server):
        assert server.stop() == 0
        server.use_version(MYSQL_8_4)
        server.start()
        topology.update_roles()
        topology.wait_state(server, "replica")
        wait_until(server.replicates)

    need(MYSQL_8_4)
    topology.enable_failover()
    requests = Requests(world, Haproxy(world, topology).writers.number)
    old, *replicas = topology.servers
    for replica in replicas:
        upgrade(replica)
        topology.cluster.holdfast("verify", replica.address, "--db-user", "ops")
    upgrade(old)
    requests.wait_commits()
    requests.stop()
    assert requests.errors() == [] and topology.change()["kind"] == "switch"
    assert {server.value("SELECT LEFT(@@version, 3)") for server in topology.servers} == {"8.4"}
    topology.check_all_equal()
    world.ledger.check(topology.source)


@flavours(full=MARIADB)
def test_a_pause_keeps_the_source_until_it_expires(world, topology):
    cluster, source = topology.cluster, topology.source
    cluster.refused("setting_conflict", "pause")
    topology.enable_failover()
    cluster.refused("setting_conflict", "pause", "8d")
    cluster.holdfast("pause", "30m")
    assert "failover: paused: 30 min left" in cluster.holdfast("status").out
    topology.load()
    source.restart()
    world.ledger.wait_commits()
    source.kill()
    holds_for(lambda: not topology.change()["number"], 6)
    assert "holdfast pause off" in [problem["command"] for problem in cluster.json("status")["problems"]]
    cluster.holdfast("pause", "3s")
    cluster.leader().kill()
    topology.wait_failover()
