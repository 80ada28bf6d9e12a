"""The barrier in a real server: its proof, its guard, and the ways out. test_barrier_paths.py shows what it prevents."""

import random
import re
import signal
import time

import pytest

from harness import (
    BOTH,
    MANAGEABLE,
    MARIADB,
    MARIADB_11,
    MYSQL,
    PASSWORD,
    SickDisk,
    Unattended,
    check_times,
    flavours,
    holds_for,
    limit,
    now,
    wait_for,
    wait_until,
)
from harness.barrier import page_of
from harness.ledger import OK
from harness.probe import kinds, wait_barrier, wait_proofs
from harness.programs import built
from harness.workload import write_workload

pytestmark = pytest.mark.background

OVERRIDE = ["--writable", "--accept-data-loss", "the nodes are gone"]


def proven(world, **options):
    topology = Unattended(world, **options)
    wait_barrier(topology.cluster)
    return topology


def start_commit(world, server):
    return world.background(
        server.sql,
        f"INSERT INTO hf_load.commits VALUES ({next(world.ledger.ids)}, 0, '')",
        user="app",
        password=PASSWORD,
    )


def start_held_commit(world, server):
    commit = start_commit(world, server)
    holds_for(lambda: not commit.done(), 1.5)
    return commit


def disable_semi_sync(server):
    server.sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF")


def problem(cluster, kind):
    return wait_until(lambda: next((p for p in cluster.leader().status()["problems"] if p["kind"] == kind), None))


# ---- the library


@pytest.mark.quick
@pytest.mark.parametrize("library", ["holdfast_barrier_mariadb.so", "holdfast_barrier_mysql.so"])
def test_the_library_needs_only_libc_and_has_neither_threads_nor_sockets(world, library):
    assert re.findall(r"NEEDED +(?!ld-linux)(\S+)", world.run("objdump", "-p", built(library), quiet=True).out) == [
        "libc.so.6"
    ]
    assert not re.search(r"socket|connect|pthread_create|alloc|fork", world.run("nm", "-Du", built(library)).out)


@pytest.mark.quick
def test_other_programs_that_inherit_the_library_are_not_affected(world):
    script = f"echo 1 >{world.dir}/mysql-bin.000001; sync {world.dir}/mysql-bin.000001; cat {world.dir}/mysql-bin.000001 /proc/$$/maps"
    result = world.run("sh", "-ec", script, env={"LD_PRELOAD": str(built("holdfast_barrier_mariadb.so"))}, quiet=True)
    assert result.out.startswith("1\n") and "holdfast_barrier" in result.out and "SYSV" not in result.out
    assert not result.err


@flavours(default=MARIADB_11, full=BOTH, soak=MANAGEABLE)
def test_all_kinds_of_commits_and_rotations_pass_even_without_semi_sync(world):
    """MariaDB 11.7 and later commit the large transactions by renaming their cache to a binlog file."""
    topology = proven(world, config="loose-binlog_large_commit_threshold = 10485760")
    source, pid = topology.source, topology.source.database().pid
    topology.load(source, clients=4, pause=0.005)
    write_workload(source)
    source.sql("SET GLOBAL max_binlog_size = 4096; USE hf_work; CREATE TABLE unsafe (id INT PRIMARY KEY) ENGINE=MyISAM")
    for n in range(2):
        source.sql(
            f"USE hf_work; INSERT INTO unsafe VALUES ({n}); CREATE TABLE t{n} (id INT /* {'x' * 5000} */ PRIMARY KEY);"
            f"INSERT INTO big SELECT id + 100 * {n + 1}, b FROM big WHERE id < 100; FLUSH BINARY LOGS"
        )
        world.ledger.wait_commits(200)
        disable_semi_sync(source)
    assert (source.database().pid, topology.cluster.variable("barrier")) == (pid, "proven")
    topology.check_all_equal()
    assert {attempt.outcome for attempt in world.ledger.tries[:-4]} == {OK}


@flavours(full=MARIADB, soak=MARIADB_11)
def test_mariadb_ends_if_a_commit_is_killed_while_it_waits_for_space(world):
    """It would keep that commit in its buffer, and log it later, although it has rolled it back."""
    disk = SickDisk(world)
    topology = proven(world, settings=["failover_stall=0"])
    source, process = topology.source, topology.source.process
    topology.set("probe=off")
    disk.fill_binlog()
    start_held_commit(world, source)
    assert process.running
    source.kill_sessions("INFO LIKE 'INSERT%'", "QUERY")
    assert process.wait(limit(70)) == -signal.SIGKILL
    assert "cannot continue its binlog" in source.log.read_text()


# ---- the proof


@flavours(full=BOTH)
def test_a_lapse_of_semi_sync_opens_no_loss_window(world):
    topology = proven(world)
    topology.load(topology.source)
    disable_semi_sync(topology.source)
    wait_proofs(topology.cluster)
    holds_for(lambda: topology.cluster.json("status")["protected"], 3)
    assert topology.cluster.variable("failover") == "ready" and "loss_window" not in kinds(topology.cluster)
    topology.load(topology.heir, topology.third, topology.source)
    topology.switch_off(topology.source)
    topology.wait_failover()
    topology.switch_on(topology.third)
    topology.wait_whole()
    topology.check_all_equal()


@flavours(full=MARIADB)
@pytest.mark.parametrize("proof", ["in_time", "overdue"])
def test_a_query_timeout_before_the_proof_is_judged_by_that_proof(world, proof):
    topology = proven(world)
    cluster = topology.cluster

    def loss_windows():
        return [alarm for alarm in cluster.json("alarm", "list") if alarm["kind"] == "loss_window"]

    topology.set("probe=off")
    topology.switch(topology.heir)
    source = topology.source
    with source.connect() as blocker:
        blocker.sql("LOCK TABLES mysql.gtid_slave_pos READ")  # the probe writes to this table
        topology.set("probe=auto")
        cluster.wait_variable("failover", "^ready")
        for node in cluster:
            node.pause()
        commit = start_commit(world, source)
        wait_until(lambda: source.semi_sync()["wait_sessions"] == 1)
        source.kill_sessions("USER = 'app'", "QUERY")
        wait_until(lambda: source.semi_sync()["no_tx"] == 1)
        assert not commit.done()
        for node in cluster:
            node.resume()
        commit.result(limit(10))
        holds_for(lambda: cluster.variable("barrier") == "armed" and not loss_windows(), 3)
        if proof == "overdue":
            wait_until(loss_windows)
    wait_barrier(cluster)
    holds_for(lambda: len(loss_windows()) == (proof == "overdue"), 2)


@flavours(full=MARIADB)
def test_another_semi_sync_replica_does_not_prevent_a_failover(world):
    topology = proven(world)
    topology.load()
    world.replica(topology.source, "other", options=["--rpl-semi-sync-slave-enabled"])
    problem(topology.cluster, "risky_setting")
    holds_for(lambda: topology.cluster.variable("failover") == "ready", 8)
    topology.switch_off(topology.source)
    topology.wait_failover()


@flavours(full=BOTH)
def test_a_source_without_the_library_is_judged_by_semi_sync(world):
    topology = Unattended(world, barrier=False)
    cluster = topology.cluster
    topology.load(topology.source)
    assert problem(cluster, "no_barrier")["command"] == "holdfast switchover"
    assert cluster.json("status")["protected"] and cluster.variable("failover") == "ready"
    disable_semi_sync(topology.source)
    cluster.wait_variable("failover", "^(?!ready)")
    assert not cluster.json("status")["protected"]


@flavours(full=MARIADB)
def test_a_barrier_that_lets_a_probe_pass_is_given_up_and_commits_continue(world):
    topology = proven(world)
    with page_of(topology.source.database().pid) as page:
        page.held = 1 << 62  # no group waits any more, as if the library misread a new server version
    wait_barrier(topology.cluster, "failed")
    topology.load(topology.source)
    assert "source protect" in problem(topology.cluster, "no_barrier")["command"]
    wait_proofs(topology.cluster)
    assert topology.cluster.json("status")["protected"]


@flavours(full=BOTH)
def test_a_restarted_source_is_armed_before_it_is_writable_and_is_proven_again(world):
    topology = proven(world)
    cluster, source = topology.cluster, topology.source
    topology.set("failover=off")
    topology.load(source)
    topology.switch_off(source)
    topology.set("probe=off")
    topology.switch_on(source)
    topology.wait_writes()
    assert cluster.variable("barrier") == "armed"
    disable_semi_sync(source)
    source.keep_guard_down()
    commit = start_held_commit(world, source)
    source.process.resume()
    commit.result(limit(5))
    topology.set("probe=auto")
    wait_barrier(cluster)


# ---- the guard


def longest_pause_after(world, disturb):
    began = now()
    disturb()
    time.sleep(0.3)
    world.ledger.wait_commits(20)
    return world.ledger.longest_outage(began)


@pytest.mark.alone
@pytest.mark.timeout(900)
@flavours(full=BOTH)
def test_kills_of_the_guard_and_of_the_leader_cost_neither_an_error_nor_a_failover(world):
    topology = proven(world)
    cluster, source = topology.cluster, topology.source
    topology.loads.append(world.load(source, clients=4))

    def kill_guard():
        guard = source.guard()
        random.choice([guard.supervisor, guard.feeder]).signal(signal.SIGKILL)

    check_times("after a kill of the guard", [longest_pause_after(world, kill_guard) for _ in range(100)], 0.5, 1)
    pauses = []
    for _ in range(20):
        leader = cluster.leader()
        pauses.append(longest_pause_after(world, leader.kill))
        leader.start()
        cluster.wait_protected()
        time.sleep(1)
    check_times("after a kill of the leader", pauses, 1)
    assert {attempt.outcome for attempt in world.ledger.tries[:]} == {OK}
    assert (topology.change_number(), cluster.variable("barrier")) == (topology.number, "proven")
    topology.check_all_equal()


@flavours(full=BOTH)
def test_a_guard_that_hangs_is_restarted_and_one_that_stays_dead_causes_a_failover(world):
    topology = proven(world)
    source = topology.source
    topology.load()
    assert longest_pause_after(world, source.guard().feeder.pause) < limit(5)
    assert topology.change_number() == topology.number

    began = now()
    source.keep_guard_down()
    topology.wait_failover()
    assert world.ledger.longest_outage(began) < limit(30)
    assert "disk" not in topology.cluster.json("history")[0]["cause"]
    source.process.resume()
    topology.wait_whole()
    topology.check_all_equal()


@pytest.mark.alone
@flavours(full=MARIADB)
def test_a_new_member_can_lead_at_once(world):
    world.gates_verify = True
    topology = proven(world)
    cluster, pauses = topology.cluster, []
    topology.load(topology.source)
    for number in (4, 5, 6):
        old, new = cluster.followers()[0], cluster.new_node(number, cluster.leader())
        cluster.holdfast("member", "add", new.id, new.raft_address, "--wait", "30")
        pauses.append(longest_pause_after(world, lambda: cluster.holdfast("member", "lead", new.id)))
        old.should_run = False
        new.holdfast("member", "remove", old.id, "--wait", "30")
        cluster.nodes.remove(old)
    check_times("after a new member has taken the lead", pauses, 1)


@flavours(full=MARIADB)
def test_the_feeder_gets_new_certificates_that_the_gate_cannot_store(world):
    world.gates_verify = True
    topology = proven(world)
    topology.set("failover=off")
    topology.load(topology.source)
    nodes = world.dir / f"{topology.source}-nodes.pem"
    if world.run("chattr", "+i", nodes, check=False).status:
        pytest.skip("a file cannot be made immutable here")
    world.cleanup.callback(world.run, "chattr", "-i", nodes)
    topology.cluster.holdfast("rotate", "certificates", "--yes", "--wait", "30")
    for node in topology.cluster:
        node.stop()
        node.start()
        world.ledger.wait_commits(seconds=limit(20))


# ---- the ways out


@flavours(default=MYSQL, full=MARIADB)
def test_the_override_frees_commits_without_guard_and_nodes_and_blocks_the_failover(world):
    topology = proven(world)
    cluster, source = topology.cluster, topology.source
    disable_semi_sync(source)
    for node in cluster:
        node.kill()
    source.keep_guard_down()
    commit = start_held_commit(world, source)
    wait_until(lambda: "holdfast gate override --writable" in source.log.read_text(), what="the log explains the wait")
    assert not commit.done()
    world.run(*source.gate_command("override", *OVERRIDE))
    commit.result(limit(5))
    start_commit(world, source).result(limit(5))

    source.process.resume()
    cluster.start()
    wait_barrier(cluster, "lifted")
    assert cluster.variable("failover") != "ready"
    cluster.holdfast(*problem(cluster, "no_barrier")["command"].replace("USER", "ops").split()[1:], "--yes")
    wait_barrier(cluster)


def override_and_write_a_backlog(world, topology):
    source = topology.source
    world.run(*source.gate_command("override", *OVERRIDE))
    source.sql(
        "CREATE TABLE hf_load.backlog (id INT AUTO_INCREMENT PRIMARY KEY, filler LONGBLOB);"
        + "INSERT INTO hf_load.backlog (filler) VALUES (REPEAT('x', 500000));" * 60
        + "CREATE TABLE hf_load.after_backlog (id INT PRIMARY KEY)"
    )


def lose_the_nodes_behind_slow_lines(world):
    """When the nodes return, they need about a minute for the backlog."""
    network = world.network()
    topology = proven(world, network=network)
    for node in topology.cluster:
        node.kill()
        network.narrow(node.place, 4)
    return network, topology


def has_backlog(topology):
    return not topology.heir.sql("SELECT 1 FROM information_schema.TABLES WHERE TABLE_NAME = 'after_backlog'")


def check_no_failover(topology):
    topology.cluster.wait_variable("failover", "^(?!ready)")
    holds_for(lambda: topology.change_number() == topology.number, 8)


@flavours(full=BOTH)
def test_nodes_that_find_a_backlog_and_no_guard_do_not_rely_on_the_barrier(world):
    _, topology = lose_the_nodes_behind_slow_lines(world)
    cluster, source = topology.cluster, topology.source
    source.keep_guard_down()
    override_and_write_a_backlog(world, topology)
    cluster.start()
    wait_barrier(cluster, "lifted")
    assert has_backlog(topology) and not cluster.json("status")["protected"]
    source.database().signal(signal.SIGKILL)
    check_no_failover(topology)


@flavours(full=BOTH)
def test_the_nodes_that_an_override_reaches_tell_the_next_majority(world):
    topology = proven(world)
    for node in topology.cluster.followers():
        node.kill()
    world.run(*topology.source.gate_command("override", *OVERRIDE))
    start_commit(world, topology.source).result(limit(5))
    topology.switch_off(topology.source)
    topology.cluster.start()
    check_no_failover(topology)


@flavours(full=BOTH)
def test_commits_continue_while_the_nodes_catch_up_with_an_overridden_source_that_has_restarted(world):
    network, topology = lose_the_nodes_behind_slow_lines(world)
    cluster, source = topology.cluster, topology.source
    override_and_write_a_backlog(world, topology)
    source.restart()
    topology.load(source)
    began = now()
    cluster.start()
    wait_barrier(cluster, "lifted")
    holds_for(lambda: has_backlog(topology) and source.semi_sync()["status"] == "OFF", 8)
    world.ledger.wait_commits(20)
    assert world.ledger.longest_outage(began) < limit(5)
    for node in cluster:
        network.widen(node.place)
    wait_barrier(cluster)


@flavours(full=BOTH)
def test_a_release_goes_through_the_guard_even_without_a_majority(world):
    topology = proven(world)
    source, (first, *others) = topology.source, topology.cluster
    for node in others:
        node.kill()
    commit = start_held_commit(world, source)
    source.keep_guard_down()
    words = topology.ops_words("release", source.address, "--accept-data-loss", "the nodes are gone")
    result = first.holdfast(*words, check=False)
    assert result.status and "holdfast gate override --writable" in result.err and not commit.done()
    source.process.resume()
    source.guard()
    first.holdfast(*words)
    commit.result(limit(5))
    start_commit(world, source).result(limit(5))


@flavours(full=MARIADB, soak=BOTH)
def test_unmanage_disarms_but_not_while_a_commit_is_held(world):
    topology = proven(world)
    cluster, source = topology.cluster, topology.source
    topology.set("failover=off")
    source.keep_guard_down()
    commit = start_held_commit(world, source)
    cluster.refused("commits_wait", "source", "unmanage")
    assert "guard" in problem(cluster, "commits_stalled")["text"]
    source.process.resume()
    commit.result(limit(5))
    wait_until(lambda: cluster.holdfast("source", "unmanage"))
    wait_for(lambda: cluster.variable("barrier"), "off")
    source.keep_guard_down()
    start_commit(world, source).result(limit(5))


# ---- copies


@flavours(full=MYSQL)
def test_a_server_without_the_file_of_the_plugin_gets_a_dump_instead_of_a_clone(world):
    topology = proven(world)
    topology.source.use_dump_programs()
    topology.source.sql("GRANT ALL ON *.* TO ops")
    new = world.server("new")
    new.add_admin()
    words = topology.ops_words("add", new, "--yes")
    assert topology.cluster.json(*words, "--dry-run")["method"] == "dump"
    link = new.dir / "plugin/holdfast_barrier_mysql.so"
    link.symlink_to(built(link.name))
    assert topology.cluster.json(*words, "--dry-run")["method"] == "clone"
    link.unlink()
    topology.cluster.holdfast(*words)
    assert new.replicates()
