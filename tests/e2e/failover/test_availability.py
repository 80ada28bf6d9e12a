"""The times of docs/modes.md#how-long-writes-can-be-down, at the clients and with the default settings."""

import contextlib
import re
import time

import pytest

from harness import (
    BOTH,
    MARIADB,
    MARIADB_11,
    MYSQL,
    PASSWORD,
    Power,
    SickDisk,
    SqlError,
    Unattended,
    check_times,
    flavours,
    holds_for,
    limit,
    now,
    rounds,
    wait_until,
)
from harness.names import NameServers
from harness.probe import kinds, wait_proofs
from harness.programs import built
from harness.shared_machines import SharedMachines

pytestmark = pytest.mark.background

PROMISE = 30


def under_load(topology):
    """Each server has a client of its own, so that none waits for the wrong server."""
    wait_proofs(topology.cluster)
    for server in topology.source, topology.heir, topology.third:
        topology.load(server, clients=1)
    topology.ledger.wait_commits(10)
    return topology


def networked(world):
    network = world.network()
    return under_load(Unattended(world, network=network)), network


def check_writes_resume(topology, began, seconds=PROMISE):
    """Commits that were under way may still return in the first moments."""
    __tracebackhide__ = True
    time.sleep(1)
    topology.ledger.wait_commits(10, limit(seconds) + 10)
    pause = topology.ledger.longest_outage(began)
    print(f"no commit for {pause:.1f} s")
    assert pause <= limit(seconds)
    return pause


def check_nothing_is_lost(topology):
    topology.wait_whole()
    topology.check_one_source()
    topology.check_all_equal()


def lead(topology, node):
    if topology.cluster.leader() is not node:
        topology.cluster.holdfast("member", "lead", node.id)
    assert topology.cluster.leader() is node


def with_sick_disks(world, **options):
    topology, disks = Unattended(world, **options), {}
    for server in topology.heir, topology.third:
        topology.switch_off(server)
        disks[server] = SickDisk(world, server)
        topology.switch_on(server)
        topology.wait_whole()
    return topology, disks


# ---- a silent machine


@pytest.mark.alone
@pytest.mark.timeout(1200)
@pytest.mark.parametrize("with_leader", [False, True], ids=["alone", "with_the_leader"])
@flavours(full=MARIADB, soak=BOTH)
def test_a_silent_source_costs_little_more_than_failover_after(world, with_leader):
    topology, network = networked(world)
    topology.set("failover_pause=0")
    after, pauses = int(topology.cluster.any().value("SELECT @@holdfast_failover_after")), []
    for _ in rounds(5):
        lost = [topology.source, *[topology.cluster.leader()] * with_leader]
        began = now()
        network.unplug(*lost)
        pauses.append(check_writes_resume(topology, began))
        network.heal()
        topology.wait_whole()
    check_times(f"no commit, with failover_after={after}", pauses, median=after + 1 + with_leader)
    assert "is back" not in topology.cluster.log_text()
    topology.check_all_equal()


@flavours(full=MARIADB, soak=BOTH)
def test_only_the_third_automatic_failover_waits_longer(world):
    topology, network = networked(world)
    topology.switch(topology.heir)
    for is_third in False, False, True:
        topology.wait_whole()
        began = now()
        network.unplug(topology.source)
        if is_third:
            topology.cluster.wait_variable("failover_reason", r"; failover in 1\d s, .*failover_pause")
        pause = check_writes_resume(topology, began, PROMISE if is_third else 12)
        assert not is_third or pause > 15
        network.heal()
    assert "(failover_pause)" in topology.cluster.log_text(), "status does not say what the failover waits for"
    check_nothing_is_lost(topology)


# ---- disks


@pytest.mark.alone
@flavours(full=MYSQL, soak=BOTH)
def test_the_disk_of_a_machine_with_the_source_and_the_leader_hangs(world):
    machines = SharedMachines(world)
    topology = under_load(Unattended(world, network=machines))
    old = topology.source
    lead(topology, next(node for node in topology.cluster if node.host == old.host))
    wait_proofs(topology.cluster)
    began = now()
    with machines.frozen(old):
        check_writes_resume(topology, began)
    check_nothing_is_lost(topology)


@flavours(full=MARIADB, soak=BOTH)
def test_the_disk_hangs_while_ddl_keeps_all_tables_from_opening(world):
    """No session gets as far as its commit."""
    power = Power(world)
    topology = Unattended(world, network=power.network)
    old = topology.source
    wait_proofs(topology.cluster)
    with power.frozen(old):
        world.background(old.sql, "TRUNCATE hf_load.commits")
        time.sleep(3)  # the first commit that waits is the next probe
        wait_until(lambda: not (topology.heir.read_only and topology.third.read_only), limit(PROMISE))


@flavours(full=MYSQL, soak=BOTH)
def test_the_evidence_of_a_hung_disk_survives_the_leader(world):
    power = Power(world)
    topology = under_load(Unattended(world, network=power.network))
    leader, began = topology.cluster.leader(), now()
    with power.frozen(topology.source):
        time.sleep(12)
        status = topology.cluster.holdfast("status", check=False).out
        leader.kill()
        leader.start()
        check_writes_resume(topology, began)
    assert re.match(r"writes: down for \d+ s: the source cannot write to its disk; failover in \d+ s\n", status)
    check_nothing_is_lost(topology)


@pytest.mark.alone
@flavours(full=MARIADB, soak=BOTH)
def test_an_old_transaction_does_not_hide_a_hung_disk(world):
    power = Power(world)
    topology = under_load(Unattended(world, network=power.network))
    with topology.source.connect() as session:
        rows = ", ".join(f"({n}, 0, '')" for n in range(20))
        session.sql(f"BEGIN; INSERT INTO hf_load.commits VALUES {rows}; DO SLEEP(12)")
        began = now()
        with power.frozen(topology.source):
            world.background(session.sql, "COMMIT")
            check_writes_resume(topology, began)


LOGS = {"no_log": "", "slow_log": "slow_query_log = 1\nlong_query_time = 0", "general_log": "general_log = 1"}


@pytest.mark.parametrize("log", ["slow_log", "general_log"])
@flavours(full=BOTH)
def test_the_disk_of_a_source_that_logs_every_statement_hangs(world, log):
    power = Power(world)
    topology = under_load(Unattended(world, network=power.network, config=LOGS[log]))
    began = now()
    with power.frozen(topology.source):
        check_writes_resume(topology, began)
    check_nothing_is_lost(topology)


def count_connections(world, server):
    """Those that the server has not closed."""
    rows = [
        line.split() for line in world.run(*server.place.enter, "cat", "/proc/net/tcp", quiet=True).out.splitlines()
    ]
    return sum(row[1].endswith(f":{server.port:04X}") and row[3] in ("01", "08") for row in rows[1:])


@pytest.mark.parametrize("log", ["no_log", "slow_log"])
@flavours(full=MYSQL, soak=BOTH)
def test_abandoned_statements_do_not_pile_up_on_a_hung_source(world, log):
    power = Power(world)
    topology = Unattended(world, network=power.network, config=LOGS[log])
    topology.set("failover_stall=0")
    wait_proofs(topology.cluster)
    with power.frozen(topology.source):
        wait_until(lambda: kinds(topology.cluster) & {"source_disk_hangs", "commits_stalled"})
        if log == "no_log":  # a new leader checks the source's settings
            topology.cluster.holdfast("member", "lead")
        time.sleep(25)
        before = count_connections(world, topology.source)
        time.sleep(40)
        after = count_connections(world, topology.source)
    print(f"{before} connections, and then {after}")
    assert after <= before + 4 and after < 80
    assert not topology.change()["number"]


# ---- the network


@flavours(full=MARIADB, soak=BOTH)
def test_a_leader_that_cannot_reach_the_candidates_hands_over(world):
    topology, network = networked(world)
    blind = next(node for node in topology.cluster if node is not topology.cluster.leader())
    network.cut(blind, topology.heir, topology.third)
    lead(topology, blind)
    old, began = topology.source, now()
    topology.switch_off(old)
    check_writes_resume(topology, began)
    wait_until(lambda: "member_cannot_reach_candidate" in kinds(topology.cluster))
    network.heal()
    topology.switch_on(old)
    check_nothing_is_lost(topology)


def send_large_packet(topology):
    topology.world.background(topology.source.sql, "INSERT INTO hf_load.commits VALUES (1, 0, REPEAT('x', 2000))")


@pytest.mark.parametrize("towards", ["all_nodes", "the_leader"])
@flavours(full=MYSQL, soak=BOTH)
def test_large_packets_from_the_source_are_lost(world, towards):
    topology, network = networked(world)
    old, began = topology.source, now()
    network.lose_large_packets(old, *topology.cluster if towards == "all_nodes" else [topology.cluster.leader()])
    send_large_packet(topology)
    check_writes_resume(topology, began, PROMISE if towards == "all_nodes" else 15)
    topology.update_roles()
    assert (topology.source is old) == (towards == "the_leader")
    network.heal()
    check_nothing_is_lost(topology)


@flavours(soak=BOTH)
def test_a_restart_of_the_candidate_ends_a_statement_that_ignores_kill(world):
    topology = Unattended(world)
    heir = topology.heir
    topology.switch_off(topology.third)
    topology.source.sql("CREATE TABLE hf_load.a (id INT PRIMARY KEY, n INT); INSERT INTO hf_load.a VALUES (1, 0)")
    heir.catch_up(topology.source)
    session = world.cleanup.enter_context(heir.connect("app", password=PASSWORD))
    session.sql("BEGIN; SELECT * FROM hf_load.a LOCK IN SHARE MODE")
    reader = session.value("SELECT CONNECTION_ID()")
    query = b"\x03SELECT REPEAT('a', 2000000) LIKE CONCAT('%', REPEAT('a', 1000000), 'b')"
    session.connection._sock.sendall(len(query).to_bytes(4, "little") + query)
    topology.source.sql("UPDATE hf_load.a SET n = 1")
    topology.switch_off(topology.source)
    wait_until(
        lambda: any(re.search(rf"session {reader}\b.*{heir.address}", node.log_text()) for node in topology.cluster)
    )
    topology.switch_off(heir)
    topology.switch_on(heir)
    wait_until(lambda: not heir.read_only, limit(60))
    assert heir.sql("SELECT n FROM hf_load.a") == [(1,)]


@flavours(full=MARIADB, soak=MARIADB_11)
def test_the_dump_of_the_previous_leader_does_not_prevent_the_failover(world):
    """Commits hang before the new leader has seen that the second semi-sync client of the source is that dump."""
    topology, network = networked(world)
    old, previous, new = topology.source, topology.cluster.leader(), topology.cluster.followers()[0]
    topology.load(old, clients=4)
    network.mute(previous, old)
    lead(topology, new)
    topology.ledger.wait_commits(3)
    network.lose_large_packets(old, *topology.cluster)
    began = now()
    send_large_packet(topology)
    check_writes_resume(topology, began)
    network.heal()
    check_nothing_is_lost(topology)


@flavours(full=MARIADB, soak=BOTH)
def test_only_a_node_with_a_hung_disk_reaches_the_source(world):
    power = Power(world)
    topology = under_load(Unattended(world, network=power.network))
    hung = next(node for node in topology.cluster if node is not topology.cluster.leader())
    with power.frozen(hung):
        wait_until(lambda: topology.cluster.leader().json("status")["problems"])
        began = now()
        power.network.cut(topology.source, *set(topology.cluster) - {hung})
        check_writes_resume(topology, began)
    power.network.heal()
    check_nothing_is_lost(topology)


@flavours(full=MARIADB)
def test_a_hung_source_without_free_connections_is_replaced_after_a_network_stall(world):
    power = Power(world)
    topology = under_load(Unattended(world, network=power.network))
    old, began = topology.source, now()
    with old.connect() as session, power.frozen(old):
        session.sql("SET GLOBAL max_connections = 10")
        time.sleep(8)
        power.network.unplug(old)
        time.sleep(1.5)
        power.network.heal()
        check_writes_resume(topology, began)
    check_nothing_is_lost(topology)


@flavours(full=MARIADB)
def test_a_new_binlog_file_is_not_taken_for_a_released_commit(world):
    topology, network = networked(world)
    old = topology.source
    old.sql("SET GLOBAL max_binlog_size = 1 << 20")
    began = now()
    network.lose_large_packets(old, *topology.cluster)
    world.background(old.sql, "INSERT INTO hf_load.commits SELECT seq, 0, REPEAT('x', 2000) FROM hf_load.seq_1_to_1000")
    check_writes_resume(topology, began)
    network.heal()
    check_nothing_is_lost(topology)


@pytest.mark.parametrize("when", ["before_the_change", "in_the_change", "in_a_new_file"])
@flavours(full=MARIADB, soak=MARIADB_11)
def test_a_commit_that_mariadb_has_released_stops_the_promotion(world, when):
    topology = Unattended(world, cables=True, barrier=False)
    old, cable = topology.source, topology.cables[topology.source]
    topology.set("probe=off")
    topology.set("failover_stall=12")
    flushes = [
        topology.cables[server].hold(matching="^FLUSH LOCAL BINARY LOGS") for server in (topology.heir, topology.third)
    ]
    for n in range(1, 1000):  # no node gets a dump, but the source answers them
        cable.lose_statement(n, matching="heartbeat_period")
    topology.cluster.holdfast("member", "lead")
    with old.connect() as client:
        session_id = client.value("SELECT CONNECTION_ID()")
        if when == "in_a_new_file":  # another commit waits afterwards
            old.sql("SET GLOBAL max_binlog_size = 4096")
        commit = world.background(client.sql, "INSERT INTO hf_load.commits VALUES (1, 0, REPEAT('x', 2000))")
        wait_until(old.waiting_commits)
        if when == "in_a_new_file":
            old.sql("SET GLOBAL max_binlog_size = 1 << 30")
            world.background(old.sql, "INSERT INTO hf_load.commits VALUES (2, 0, '')")
            time.sleep(3)
        if when == "in_the_change":
            wait_until(lambda: any(flush.statement for flush in flushes))
        old.sql(f"KILL QUERY {session_id}")
        with contextlib.suppress(SqlError):
            commit.result(10)
    assert old.value("SELECT COUNT(*) FROM hf_load.commits") == 1, "the server has not released the commit"
    for flush in flushes:
        flush.release()
    topology.cluster.wait_variable("failover_reason", "confirmed a commit that the cluster is missing")
    holds_for(lambda: topology.change()["step"] in (None, "", "undoing", "undone"), 20)
    cable.faults.clear()
    wait_until(lambda: topology.heir.value("SELECT COUNT(*) FROM hf_load.commits WHERE id = 1") == 1)


# ---- candidates


@pytest.mark.alone
@pytest.mark.parametrize("statement", ["^STOP .* IO_THREAD", "^RESET .* ALL"], ids=["before_final", "after_final"])
@flavours(full=BOTH)
def test_the_disk_of_the_chosen_candidate_hangs(world, statement):
    topology, disks = with_sick_disks(world, cables=True)
    under_load(topology)
    old, chosen = topology.source, topology.heir
    topology.ops("set", chosen, "--priority", "10")
    held = topology.cables[chosen].hold(matching=statement)
    began = now()
    topology.switch_off(old)
    wait_until(lambda: held.statement)
    disks[chosen].hang()
    if "RESET" in statement:
        held.release()
        wait_until(lambda: topology.cluster.holdfast("status", "--check", check=False).status == 2, limit(8))
    check_writes_resume(topology, began)
    held.release()
    disks[chosen].heal()
    topology.switch_on(old)
    check_nothing_is_lost(topology)


@pytest.mark.alone
@flavours(full=MYSQL, soak=BOTH)
def test_the_next_attempt_promotes_a_candidate_that_was_abandoned(world):
    """The network loses a statement to the first candidate, and the disk of the second one hangs."""
    topology, disks = with_sick_disks(world, cables=True)
    under_load(topology)
    old, first, second = topology.source, topology.heir, topology.third
    topology.ops("set", first, "--priority", "10")
    held = [topology.cables[server].hold(matching="^STOP .* IO_THREAD") for server in (first, second)]
    began = now()
    topology.switch_off(old)
    wait_until(lambda: held[1].statement)
    assert held[0].statement
    disks[second].hang()
    check_writes_resume(topology, began)
    assert not first.value("SELECT @@read_only")
    held[1].release()
    disks[second].heal()
    topology.switch_on(old)
    check_nothing_is_lost(topology)


@pytest.mark.parametrize("when", ["with_the_source", "while_it_catches_up", "only_for_the_candidate"])
@flavours(full=BOTH)
def test_the_node_of_the_only_candidate_goes_silent(world, when):
    topology, network = networked(world)
    old, candidate = topology.source, topology.heir
    topology.switch_off(topology.third)

    def its_node():
        status = candidate.replica_status()
        return next(
            node for node in topology.cluster if node.host in (status.get("Source_Host"), status.get("Master_Host"))
        )

    if when != "with_the_source":  # in both cases the failover cannot know that the node is lost
        topology.cluster.holdfast("setting", "set", "fastest_leader=off")
        other = next(node for node in topology.cluster if node is not its_node())
        lead(topology, its_node() if when == "while_it_catches_up" else other)
    old.sql("CREATE TABLE hf_load.large (id INT AUTO_INCREMENT PRIMARY KEY, filler VARCHAR(2000))")
    network.narrow(candidate.place, 4)
    if when != "with_the_source":
        candidate.sql("STOP REPLICA IO_THREAD")
    old.sql(
        "BEGIN; INSERT INTO hf_load.large (filler) VALUES (REPEAT('x', 2000));"
        + "INSERT INTO hf_load.large (filler) SELECT filler FROM hf_load.large;" * 11
        + "COMMIT"
    )
    time.sleep(1)
    began = now()
    if when == "with_the_source":
        network.unplug(old, its_node())
    else:
        topology.switch_off(old)
        time.sleep(3)
        if when == "while_it_catches_up":
            network.unplug(its_node())
        else:
            network.cut(candidate, its_node())
    network.widen(candidate.place)
    check_writes_resume(topology, began, 18)  # the replica's own timeout is 20 s in these tests
    topology.ledger.check(candidate)


@flavours(full=MARIADB)
def test_lag_is_an_expected_delay(world):
    topology = under_load(Unattended(world))
    with contextlib.ExitStack() as stack:
        for replica in topology.heir, topology.third:
            stack.enter_context(replica.connect()).sql("LOCK TABLES hf_load.commits READ")
        topology.cluster.wait_variable("failover_reason", r"expect a delay of about \d+ s")
        topology.cluster.wait_variable("failover_reason", "lags and makes no progress")
        assert topology.cluster.variable("failover") == "waiting"
    topology.wait_failover_ready()


# ---- other clients of the nodes


def add_guest(topology):
    topology.cluster.any().sql(f"CREATE USER guest IDENTIFIED BY '{PASSWORD}'")


def take_all_connections(world, node, user):
    with pytest.raises(SqlError, match="Too many connections"):
        for _ in range(1000):
            world.cleanup.enter_context(node.connect(user, password=PASSWORD))


@flavours(default=MYSQL, full=MARIADB)
def test_clients_that_take_all_connections_lock_out_no_replica_and_no_gate(world):
    topology = under_load(Unattended(world))
    add_guest(topology)
    topology.cluster.add_user("reader")
    topology.set("max_connections=60")
    for node in topology.cluster:
        wait_until(lambda: node.value("SELECT 1", user="reader", password=PASSWORD))
        take_all_connections(world, node, "guest")
        node.value("SELECT 1", user="reader", password=PASSWORD)  # one account does not get them all
        take_all_connections(world, node, "reader")
    for replica in topology.heir, topology.third:
        replica.sql("STOP REPLICA IO_THREAD; START REPLICA IO_THREAD")
    began = now()
    topology.source.kill()
    check_writes_resume(topology, began)
    check_nothing_is_lost(topology)


@pytest.mark.alone
@pytest.mark.parametrize("attack", ["changes", "status"])
@flavours(full=MARIADB)
def test_a_flood_of_statements_does_not_hold_up_a_failover(world, attack):
    topology = Unattended(world)
    leader = topology.cluster.leader()
    add_guest(topology)
    if attack == "status":
        topology.cluster.any().sql("GRANT REPLICATION CLIENT ON *.* TO guest")
    under_load(topology)
    flood = world.start(built("tests/e2e/attack"), attack, 4000, 600, "guest", PASSWORD, leader.port, log="flood.log")
    wait_until(lambda: len(leader.sql("SHOW PROCESSLIST")) >= 4000, 120)
    began = now()
    topology.source.kill()
    check_writes_resume(topology, began, 10)
    assert flood.running
    flood.kill()
    check_nothing_is_lost(topology)


# ---- faults of the remedy itself


@flavours(full=MARIADB)
def test_a_source_whose_name_has_vanished_with_it_is_replaced(world):
    """Docker and Kubernetes drop the name of a dead instance."""
    names = NameServers(world)
    topology = under_load(Unattended(world, network=names.network, before=names.add))
    names.remove(topology.source)
    began = now()
    topology.switch_off(topology.source)
    check_writes_resume(topology, began)


@pytest.mark.parametrize("silent", [1, 2])
@flavours(full=MARIADB)
def test_the_source_is_replaced_while_name_servers_are_silent(world, silent):
    names = NameServers(world)
    topology = under_load(Unattended(world, network=names.network, before=names.add))
    names.silence(silent)
    began = now()
    topology.switch_off(topology.source)
    check_writes_resume(topology, began)


@flavours(full=MARIADB)
def test_the_leader_reconnects_to_the_source_while_all_name_servers_are_silent(world):
    names = NameServers(world)
    topology = under_load(Unattended(world, network=names.network, before=names.add))
    names.silence(2)
    began = now()
    topology.source.kill_sessions("USER LIKE 'holdfast_repl%'")
    check_writes_resume(topology, began, 10)
    assert not topology.change_number()


@flavours(full=MYSQL)
def test_a_restarted_source_that_cannot_be_opened_is_replaced(world):
    topology = under_load(Unattended(world, settings=["recovery_wait=10"]))
    old = topology.source
    for node in topology.cluster:
        node.kill()
    topology.switch_off(old)
    (old.dir / "data/mysqld-auto.cnf.backup").mkdir()  # so SET PERSIST fails
    topology.switch_on(old)
    topology.cluster.start()
    old.wait_up()
    check_writes_resume(topology, now(), PROMISE + 10)
    assert topology.ledger.commits()[-1].target is not old
