"""Applications behind the HAProxy of `holdfast generate haproxy`, while nodes die, hang or are cut off."""

import re
import shutil
import time

import pytest

from harness import (
    BOTH,
    DEFAULT_RECOVERY,
    Clients,
    Haproxy,
    MARIADB,
    MYSQL,
    Power,
    SqlError,
    Topology,
    flavours,
    holds_for,
    limit,
    need_program,
    printed_line,
    wait_for,
    wait_until,
)
from harness.process import children_of

from .test_client_drain import by_leader


@pytest.fixture
def topology(world):
    return Topology(world, gates=True, http="tls").prepare()


def writing(world, port):
    return Clients(world, port, lambda: f"INSERT INTO hf_load.commits VALUES ({next(world.ledger.ids)}, 0, '')")


def reading(world, port):
    return Clients(world, port, lambda: "SELECT MAX(id) FROM hf_load.commits")


def kill(node):
    node.kill()
    return node.start


def freeze_daemon(node):
    """Its holdfast-watch still accepts requests, and waits for the node."""
    node.pause()
    return node.resume


def freeze_machine(node):
    frozen = [node, *(child for _, child in children_of(node.process))]
    for each in frozen:
        each.pause()
    return lambda: [each.resume() for each in frozen]


def wait_nodes_up(haproxy, nodes):
    wait_for(lambda: haproxy.up("nodes"), [str(node) for node in nodes])


def routing_problems(cluster):
    return {problem["kind"] for problem in cluster.json("status")["problems"]} & {"proxy_outdated"}


def give_role(cluster, node, leads):
    """A transfer has one second. On a busy disk, storing the new term can take longer."""

    def has_role():
        if (cluster.leader() is node) != leads:
            cluster.holdfast("member", "lead", str(node.id if leads else cluster.followers()[0].id))
        return (cluster.leader() is node) == leads

    wait_until(has_role)


@pytest.mark.parametrize("fault", [kill, freeze_daemon, freeze_machine])
@flavours(full=MARIADB, soak=BOTH)
def test_no_client_sees_an_error_when_any_one_node_is_lost(world, topology, fault):
    cluster, haproxy = topology.cluster, Haproxy(world, topology)
    replicas = {topology.heir.address, topology.third.address}
    wait_for(lambda: set(haproxy.up("readers")), replicas)
    clients = [writing(world, haproxy.writers), reading(world, haproxy.writers), reading(world, haproxy.readers)]
    for node, leads in zip(cluster, (True, False, True)):
        give_role(cluster, node, leads)
        mend = fault(node)
        wait_nodes_up(haproxy, [other for other in cluster if other is not node])
        time.sleep(5)  # longer than any wait in holdfast-watch, and than the tries of one check
        wait_for(lambda: set(haproxy.up("readers")), replicas)
        for each in clients:
            each.check()
        mend()
        wait_nodes_up(haproxy, cluster)
        cluster.wait_protected()
    for each in clients:
        each.check()


@flavours(full=MYSQL, soak=BOTH)
def test_readers_get_the_replicas_that_are_current_or_else_the_source(world, topology):
    source, first, second = topology.servers
    haproxy = Haproxy(world, topology)
    writing(world, haproxy.writers)

    def reached():
        return {haproxy.readers.reaches() for _ in range(6)}

    wait_for(reached, {first.port, second.port})
    readers = reading(world, haproxy.readers)
    with first.connect() as blocker:
        blocker.sql("FLUSH TABLES WITH READ LOCK")  # it lags, but can be read
        wait_for(reached, {second.port})
        second.sql("STOP REPLICA SQL_THREAD")
        wait_for(reached, {source.port})
    wait_for(reached, {first.port})
    readers.check()

    haproxy.process.kill()
    haproxy.start()
    assert reached() == {first.port}


def name_the_source_by_hand(world, haproxy, server):
    """Runs the command of the runbook, which names db1."""
    command = printed_line("emergencies.md", "echo 'experimental-mode")
    world.run("sh", "-c", haproxy.adapt(command.replace("db1:3306", server.address)))


@pytest.mark.parametrize("fault", [kill, freeze_machine])
@flavours(full=MARIADB, soak=MYSQL)
def test_without_a_majority_the_last_source_keeps_its_clients(world, topology, fault):
    need_program("socat")
    cluster, source, haproxy = topology.cluster, topology.source, Haproxy(world, topology)
    writers, readers = writing(world, haproxy.writers), reading(world, haproxy.writers)
    others = reading(world, haproxy.readers)

    mends = [fault(cluster[2]), fault(cluster[3])]
    wait_nodes_up(haproxy, [cluster[1]])
    wait_for(lambda: cluster[1].get(f"/source/{source.address}").status, 503)
    holds_for(lambda: haproxy.up("source") == [source.address], 5)
    readers.check()
    cluster[1].holdfast("source", "release", "--db-user", "ops", "--accept-data-loss=test")
    writers.check()

    mends.append(fault(cluster[1]))
    wait_nodes_up(haproxy, [])
    wait_for(haproxy.readers.reaches, source.port)  # the replicas get nothing any more
    for each in (writers, readers, others):
        each.check()

    haproxy.process.kill()
    haproxy.start()
    assert [haproxy.writers.reaches() for _ in range(3)] == [None] * 3
    name_the_source_by_hand(world, haproxy, source)
    wait_for(haproxy.writers.reaches, source.port)
    writing(world, haproxy.writers)

    name_the_source_by_hand(world, haproxy, topology.heir)  # a mistake lasts only until a majority is back
    wait_for(haproxy.writers.reaches, topology.heir.port)
    for mend in mends:
        mend()
    wait_for(haproxy.writers.reaches, source.port)
    wait_for(lambda: haproxy.up("source"), [source.address])


@flavours(full=MARIADB)
def test_new_clients_reach_only_the_source_while_other_servers_still_count_as_up(world, topology):
    haproxy, old = Haproxy(world, topology), topology.source
    haproxy.command(f"disable health source/{old.address}")  # as if its check waited for a node that hangs
    topology.switch(topology.heir)
    wait_until(lambda: topology.source.address in haproxy.up("source"))
    assert {haproxy.writers.reaches() for _ in range(6)} == {topology.source.port}

    for _ in range(5):
        haproxy.process.kill()
        haproxy.start()
        assert [haproxy.writers.reaches() for _ in range(3)] == [topology.source.port] * 3


@flavours(full=MARIADB)
def test_between_two_sources_there_is_no_last_source_to_keep(world, topology):
    cluster, haproxy = topology.cluster, Haproxy(world, topology)
    command = world.start(
        *cluster[1].command(*topology.ops_words("switchover", topology.heir, "--wait", "30")),
        env={"HOLDFAST_PAUSE_AFTER": "closed"},
        log="switch.log",
    )
    wait_until(lambda: command.paused)
    wait_for(lambda: haproxy.up("source"), [])
    assert cluster[1].get(f"/source/{topology.source.address}").status == 404

    cluster[2].kill()
    cluster[3].kill()
    holds_for(lambda: haproxy.writers.reaches() is None, 3)


@flavours(full=MARIADB, soak=MYSQL)
def test_a_node_that_is_cut_off_does_not_keep_clients_at_the_old_source(world):
    network = world.network()
    topology, place = Topology(world, gates=True, network=network, http="tls").prepare(), network.place()
    cluster, old, new = topology.cluster, topology.source, topology.heir
    haproxy = Haproxy(world, topology, place)

    # The balancer hears only node 3, which does not learn of the switchover.
    network.cut(cluster[3], cluster[1], cluster[2])
    network.cut(place, cluster[1], cluster[2])
    wait_until(lambda: cluster[1].status()["protected"])
    topology.switch(new)
    session = haproxy.writers.connect()
    holds_for(lambda: session.value("SELECT @@port") == haproxy.writers.reaches() == old.port, 3)

    network.heal()
    network.cut(cluster[3], cluster[1], cluster[2])
    wait_for(haproxy.writers.reaches, new.port)
    assert {haproxy.writers.reaches() for _ in range(20)} == {new.port}
    wait_for(lambda: haproxy.up("source"), [new.address])
    with pytest.raises(SqlError):
        session.sql("DO 1")

    cluster[1].kill()
    cluster[2].kill()
    holds_for(lambda: haproxy.writers.reaches() == new.port, 3)


@flavours(full=MARIADB)
def test_a_client_does_not_wait_for_ever_for_a_source_whose_machine_has_restarted(world):
    """The source keeps its role, so no health check fails, and its new kernel does not know the connection."""
    power = Power(world)
    topology = Topology(world, gates=True, network=power.network, http="tls", options=DEFAULT_RECOVERY).prepare()
    power.sync()
    session = Haproxy(world, topology, power.network.place()).writers.connect(200)
    waiting = world.background(session.sql, "SELECT SLEEP(200)")
    holds_for(lambda: not waiting.done(), 1)
    power.cut(topology.source)
    power.restore(topology.source)
    wait_until(waiting.done, limit(15))
    assert waiting.exception()


@flavours(full=MARIADB)
def test_a_new_client_waits_for_the_failover_of_a_dead_source(world, topology):
    topology.enable_failover()
    haproxy, old = Haproxy(world, topology), topology.source
    old.kill()
    with haproxy.writers.connect() as session:
        assert session.value("SELECT @@port") != old.port and not session.value("SELECT @@read_only")


@flavours(full=MARIADB)
def test_a_replaced_node_makes_the_file_outdated_until_it_is_generated_again(world, topology):
    cluster, haproxy = topology.cluster, Haproxy(world, topology)

    def outdated():
        return [
            problem["text"] for problem in cluster.json("status")["problems"] if problem["kind"] == "proxy_outdated"
        ]

    holds_for(lambda: not outdated(), 6)
    node = cluster.followers()[0]
    node.kill()
    shutil.rmtree(node.dir / "data")
    cluster.holdfast("member", "replace", str(node.id), "--no-wait")
    node.join_through(cluster.leader())
    node.start()
    wait_until(outdated)
    haproxy.process.kill()
    haproxy.generate()
    haproxy.start()
    wait_for(outdated, [], 12)
    wait_nodes_up(haproxy, cluster)


@flavours(full=MARIADB)
def test_the_file_that_is_generated_after_a_rotation_of_the_certificates_works(world):
    world.gates_verify = True
    topology = Topology(world, gates=True, http="tls").prepare()
    topology.cluster.holdfast("rotate", "certificates", "--yes")
    wait_nodes_up(Haproxy(world, topology), topology.cluster)


@flavours(full=MARIADB)
def test_a_candidate_that_has_moved_since_the_file_was_generated_is_only_reported(world, topology):
    cluster, haproxy = topology.cluster, Haproxy(world, topology)
    _, moved, other = topology.servers
    for server, priority in (moved, "10"), (other, "0"):
        cluster.holdfast("replica", "set", server.address, "--candidate", "--priority", priority, "--db-user", "ops")
    topology.enable_failover()
    haproxy.process.kill()
    haproxy.config.write_text(
        haproxy.config.read_text().replace(f"{moved.address}@127.0.0.1", f"{moved.address}@10.0.0.9")
    )
    haproxy.start()
    wait_for(lambda: routing_problems(cluster), {"proxy_outdated"})
    by_leader(topology)
    assert topology.source is moved
    wait_for(lambda: routing_problems(cluster), {"proxy_outdated"})


@flavours(full=MARIADB)
def test_haproxy_starts_although_a_name_no_longer_resolves(world, topology):
    haproxy = Haproxy(world, topology)
    haproxy.process.kill()
    haproxy.config.write_text(
        re.sub(
            r"(?m)^( *server \S+) 127.0.0.1(:\d+ init-addr libc,\d)",
            r"\1 retired.invalid\2",
            haproxy.config.read_text(),
        )
    )
    assert "retired.invalid" in haproxy.config.read_text()
    haproxy.start()
    wait_for(haproxy.writers.reaches, topology.source.port)


@flavours(full=MARIADB)
def test_new_readers_wait_when_their_replicas_have_just_stopped(world, topology):
    source, *replicas = topology.servers
    haproxy = Haproxy(world, topology)
    writing(world, haproxy.writers)
    wait_for(lambda: {haproxy.readers.reaches() for _ in range(6)}, {replica.port for replica in replicas})
    for replica in replicas:
        replica.kill()
    with haproxy.readers.connect() as session:
        assert session.value("SELECT @@port") == source.port


@flavours(full=MARIADB)
def test_a_reload_does_not_strand_the_clients_that_wait_for_a_switchover(world, topology):
    haproxy, new = Haproxy(world, topology), topology.heir
    command = world.start(
        *topology.cluster.any().command(*topology.ops_words("switchover", new)),
        env={"HOLDFAST_PAUSE_AFTER": "begun"},
        log="switch.log",
    )
    wait_until(lambda: command.paused and not haproxy.up("waiting"))
    client = world.background(haproxy.writers.connect, 10)
    holds_for(lambda: not client.done(), 0.5)
    haproxy.reload()
    command.resume()
    with client.result(15) as session:
        assert session.value("SELECT @@port") == new.port


@flavours(full=MARIADB)
def test_a_proxy_that_can_verify_no_node_is_reported(world, topology):
    cluster, haproxy = topology.cluster, Haproxy(world, topology)
    certificate, key = world.certificate("another")
    for node in cluster:
        node.configure({"mysql": {"ssl_cert": certificate, "ssl_key": key}})
        node.stop()
        node.start(wait=False)
        wait_until(lambda: node.json("status")["protected"])
    wait_nodes_up(haproxy, [])
    wait_for(lambda: routing_problems(cluster), {"proxy_outdated"})
    assert haproxy.writers.reaches() == topology.source.port


@flavours(full=MARIADB)
def test_a_server_that_is_promoted_under_another_name_gets_the_clients(world, topology):
    haproxy = Haproxy(world, topology)
    topology.ops("switchover", f"localhost:{topology.heir.port}")
    wait_for(haproxy.writers.reaches, topology.heir.port, limit(10))


@flavours(full=MARIADB)
def test_status_reports_a_source_whose_address_is_not_in_the_file(world, topology):
    Haproxy(world, topology)
    topology.cluster.holdfast("source", "stop", "--yes")
    topology.cluster.holdfast("source", "protect", f"localhost:{topology.source.port}", "--db-user", "ops", "--yes")
    wait_for(lambda: routing_problems(topology.cluster), {"proxy_outdated"}, limit(20))
