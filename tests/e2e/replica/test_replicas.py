"""Replicas do not depend on one node, and the cluster knows what they have applied."""

import re
import pytest

from harness import (
    BOTH,
    MARIADB,
    MARIADB_11,
    MYSQL,
    MYSQL_5_7,
    MYSQL_8_0,
    SickDisk,
    Topology,
    check_times,
    flavours,
    holds_for,
    limit,
    now,
    wait_for,
    wait_until,
)

LIST = "SELECT Port FROM mysql.replication_asynchronous_connection_failover ORDER BY Port"


def node_of(cluster, replica):
    status = replica.replica_status()
    return next(
        (node for node in cluster if (node.host, node.port) == (status["Source_Host"], status["Source_Port"])), None
    )


def seen(node, replica):
    """The replica in `holdfast server list`."""
    return next((row for row in node.json("server", "list") if row["server_id"] == replica.port), {})


def ask(node, replica, query="?lag=5"):
    return node.get(f"/replica/{replica.address}{query}")


def problems(cluster, kind):
    return [problem for problem in cluster.json("status")["problems"] if problem["kind"] == kind]


def stranded(cluster):
    """The problem of a dead node names the replicas that it has stranded."""
    return [
        problem
        for problem in cluster.json("status")["problems"]
        if re.search("replicas? gets? nothing", problem["text"])
    ]


def connection_state(node, replica):
    return (seen(node, replica).get("connection") or {}).get("state")


def listed(replica):
    return [port for (port,) in replica.sql(LIST)]


def seconds_until_each_reads(topology, since):
    """Until each replica has applied a commit that began after `since`."""
    topology.ledger.wait_commits()
    gtids = topology.source.gtids()
    wait = "MASTER_GTID_WAIT" if topology.source.is_mariadb else "WAIT_FOR_EXECUTED_GTID_SET"
    for replica in (topology.heir, topology.third):
        assert replica.value(f"SELECT {wait}('{gtids}', 30)", timeout=40) == 0, replica.replica_status()
    return now() - since


def wait_readable(topology):
    wait_until(
        lambda: all(
            ask(node, replica).status == 200 for node in topology.cluster for replica in (topology.heir, topology.third)
        )
    )


# ---- a node is lost


@pytest.mark.alone
@flavours(default=MARIADB, full=MYSQL, soak=MYSQL_8_0)
def test_each_replica_reads_again_within_5_s_whichever_node_is_killed(world, topology):
    cluster, replicas = topology.cluster, (topology.heir, topology.third)
    assert node_of(cluster, replicas[0]) is not node_of(cluster, replicas[1])
    topology.load(topology.source)
    times = []
    for replica, leads in ((replicas[0], True), (replicas[1], False), (replicas[1], True), (replicas[0], False)):
        wait_readable(topology)
        victim = node_of(cluster, replica)
        if (cluster.leader() is victim) != leads:
            cluster.holdfast("member", "lead", victim.id if leads else cluster.followers()[0].id)
        victim.kill()
        began, answers = now(), []

        def poll():
            answers.extend(
                ask(node, each, f"?lag={limit(5):.0f}")[:2] for node in cluster if node.awake for each in replicas
            )
            return now() > began + 4

        poller = world.background(wait_until, poll)
        times.append(seconds_until_each_reads(topology, began))
        poller.result()
        assert [answer for answer in answers if answer[0] != 200] == []  # a load balancer keeps its readers
        wait_for(lambda: stranded(cluster), [])
        victim.start()
    check_times("each replica reads again", times, median=5, worst=5)
    topology.check_all_equal()


@pytest.mark.alone
@flavours(full=MARIADB, soak=BOTH)
def test_replicas_leave_a_machine_that_goes_silent(world):
    network = world.network()
    topology = Topology(world, network=network)
    cluster = topology.cluster
    topology.load(topology.source)
    victim = node_of(cluster, topology.heir)
    wait_for(lambda: [seen(node, topology.heir)["replication"] for node in cluster], ["replicating"] * 3)
    network.cut(victim, *topology.servers, *(node for node in cluster if node is not victim))
    check_times("each replica reads again", [seconds_until_each_reads(topology, now())], median=10)
    # The node that is cut off does not know what the cluster holds, so it must not call a replica fresh.
    wait_for(lambda: seen(victim, topology.heir)["lag_seconds"], None)


@pytest.mark.alone
@flavours(full=MYSQL, soak=BOTH)
def test_replicas_leave_a_node_whose_disk_hangs(world, topology):
    cluster, victim = topology.cluster, node_of(topology.cluster, topology.heir)
    victim.stop()
    disk = SickDisk(world, victim)
    victim.start()
    topology.load(topology.source)
    cluster.add_user("repl")
    wait_readable(topology)  # until then, the leader may be moving the replica to another node
    topology.heir.replicate_from(victim)
    wait_readable(topology)
    assert node_of(cluster, topology.heir) is victim
    disk.hang()
    check_times("each replica reads again", [seconds_until_each_reads(topology, now())], median=8)
    began = now()
    assert problems(victim, "disk_hangs") and now() - began < limit(1)
    wait_for(lambda: victim.get("/readyz").status, 503)
    assert victim.get("/livez").status == 200
    disk.heal()
    wait_for(lambda: victim.get("/readyz").status, 200)
    topology.check_all_equal()


@flavours(full=MARIADB)
def test_without_an_account_the_replicas_of_a_dead_node_stay_listed_and_are_named(protected):
    cluster, replica = protected.cluster, protected.heir
    cluster.holdfast("source", "repair", "--account", "remove")
    victim = node_of(cluster, replica)
    others = [node for node in cluster if node is not victim]
    wait_for(lambda: [connection_state(node, replica) for node in others], ["connected"] * 2)
    wait_for(lambda: (seen(others[0], replica)["lag_seconds"], ask(others[0], replica).status), (None, 503))
    if cluster.leader() is not victim:
        cluster.holdfast("member", "lead", victim.id)
    victim.kill()

    assert replica.address in wait_until(lambda: stranded(cluster))[0]["text"]
    assert [
        (row["node_id"], row["connection"]["state"])
        for row in cluster.json("server", "list")
        if row["server_id"] == replica.port
    ] == [(victim.id, "stranded")]
    protected.ops("rejoin", replica)
    wait_for(lambda: stranded(cluster), [])


# ---- what a move must not do


@flavours(full=BOTH, soak=[MYSQL_5_7, MARIADB_11])
def test_a_move_keeps_delay_and_filters_and_starts_no_stopped_thread(protected):
    cluster, delayed, stopped = protected.cluster, protected.heir, protected.third
    victim = node_of(cluster, delayed)
    ignore = (
        "SET GLOBAL replicate_ignore_db = 'other'"
        if delayed.is_mariadb
        else "CHANGE REPLICATION FILTER REPLICATE_IGNORE_DB = (other)"
    )
    delayed.sql(f"STOP REPLICA; {ignore}; CHANGE REPLICATION SOURCE TO SOURCE_DELAY = 600; START REPLICA")
    stopped.sql(
        f"STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_PORT = {victim.port}"
        + ", MASTER_USE_GTID = slave_pos" * stopped.is_mariadb
        + "; START REPLICA IO_THREAD"
    )
    protected.load(protected.source)
    victim.kill()

    wait_until(lambda: node_of(cluster, delayed) is not victim and delayed.replicates())
    status = delayed.replica_status()
    assert (status["SQL_Delay"], status["Replicate_Ignore_DB"]) == (600, "other")
    holds_for(lambda: stopped.replica_status()["Replica_SQL_Running"] == "No", 4)


@flavours(full=MARIADB)
def test_a_relay_log_with_the_last_copy_is_not_dropped(protected):
    cluster, delayed, source = protected.cluster, protected.heir, protected.source
    delayed.sql("STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_DELAY = 600; START REPLICA")
    source.sql("CREATE DATABASE only_in_the_relay_log; FLUSH BINARY LOGS; CREATE DATABASE later")
    wait_for(lambda: delayed.replica_status()["Gtid_IO_Pos"], source.gtids())
    protected.third.catch_up(source)
    cluster.holdfast("log", "purge", "--to", source.binlogs()[-1].name, "--force")
    victim = node_of(cluster, delayed)
    wait_for(lambda: [connection_state(node, delayed) for node in cluster], ["connected"] * 3)
    victim.kill()

    wait_until(lambda: "relay log would be deleted" in cluster.log_text())
    assert node_of(cluster, delayed) is victim and delayed.replica_status()["Gtid_IO_Pos"] == source.gtids()
    assert delayed.address in wait_until(lambda: stranded(cluster))[0]["text"]


@flavours(full=MARIADB)
def test_a_replica_is_not_moved_while_somebody_else_works_on_it(topology):
    cluster, replica = topology.cluster, topology.heir
    victim = node_of(cluster, replica)
    change = "ALTER SOURCE CHANGE 1 RUNNER 7"

    def stays():
        return node_of(cluster, replica) is victim

    with replica.connect() as command:  # as every holdfast command does
        command.sql(f"DO GET_LOCK('{topology.cluster.lock_name('role')}', 10)")
        victim.kill()
        holds_for(stays, 4)
        cluster.leader().sql(f"{change} BEGIN switch '{topology.third.address}' {topology.third.port}")
    holds_for(lambda: cluster.leader().sql(f"{change} STEP begun") is not None and stays(), 4)

    replica.sql(f"STOP REPLICA; START REPLICA UNTIL master_gtid_pos = '0-{topology.source.port}-1000000'")
    wait_for(lambda: topology.change()["step"], "undone")  # by the leader, because the runner is silent
    holds_for(stays, 4)

    replica.sql("STOP REPLICA; START REPLICA")
    wait_until(lambda: not stays() and replica.replicates())


# ---- the list of sources that version 0.4 gave to MySQL


def give_list(replica, ports, weight=47):
    replica.sql(
        "STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_RETRY_COUNT = 2, SOURCE_CONNECTION_AUTO_FAILOVER = 1"
    )
    for port in ports:
        replica.sql(f"SELECT asynchronous_connection_failover_add_source('', '127.0.0.1', {port}, '', {weight})")
    replica.sql("START REPLICA")


def list_and_retries(replica):
    return listed(replica), replica.replica_status()["Source_Retry_Count"]


@flavours(full=MYSQL, soak=MYSQL_8_0)
def test_the_leader_removes_an_old_list_of_nodes_but_not_the_operators(world, protected):
    cluster, replica, other = protected.cluster, protected.heir, protected.third
    assert list_and_retries(replica) == ([], 1000000)
    protected.load(protected.source)
    own = [node_of(cluster, other).port]
    give_list(other, own, weight=90)
    give_list(replica, [world.port(), *(node.port for node in cluster)])  # the first member was removed long ago
    wait_for(lambda: list_and_retries(replica), ([], 1000000))
    wait_until(replica.replicates)
    assert list_and_retries(other) == (own, 2)
    protected.ops("rejoin", other)
    assert listed(other) == own

    victim = node_of(cluster, replica)
    victim.kill()
    wait_until(lambda: node_of(cluster, replica) is not victim and replica.replicates())
    victim.start()
    protected.check_all_equal()


@flavours(full=MYSQL, soak=MYSQL_8_0)
def test_without_an_account_a_move_or_a_rejoin_removes_an_old_list_of_nodes(protected):
    cluster, replica = protected.cluster, protected.heir
    cluster.holdfast("source", "repair", "--account", "remove")
    for words in (["rejoin"], ["move", "--to-source"]):
        give_list(replica, [node.port for node in cluster])
        wait_until(replica.replicates)
        cluster.holdfast("replica", *words, replica.address, "--db-user", "ops")
        assert list_and_retries(replica) == ([], 1000000) and replica.replicates()
        assert not replica.value("SELECT Source_connection_auto_failover FROM mysql.slave_master_info")
    assert replica.replica_status()["Source_Port"] == protected.source.port


# ---- what is applied


@flavours(full=BOTH)
def test_the_lag_is_that_of_what_is_applied(world, protected):
    cluster, replica, other = protected.cluster, protected.heir, protected.third
    node = cluster.followers()[0]
    protected.load(protected.source)
    wait_readable(protected)
    assert [ask(node, protected.source).status, node.get("/replica/nobody:3306").status] == [503, 503]
    assert ask(node, replica, "?lag=soon").status == 400
    row = seen(node, replica)
    assert (row["candidate"], row["node_id"], row["role"]) == (True, node_of(cluster, replica).id, "replica")
    assert replica.value("SELECT VERSION()").startswith(row["version"])

    other.sql("STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_DELAY = 600; START REPLICA")
    replica.sql("STOP REPLICA SQL_THREAD")
    wait_for(lambda: ask(node, replica, "?lag=1000")[:2], (503, "no: its state is applier stopped\n"))
    wait_until(lambda: min(seen(node, each)["lag_seconds"] for each in (replica, other)) > 6)
    assert (ask(node, other).status, ask(node, other, "?lag=1000").status) == (503, 200)
    [stopped] = problems(cluster, "replica_stopped")
    assert stopped["subject"] == replica.address
    assert "intentionally" in stopped["action"] and "START REPLICA" not in stopped["action"]
    assert (
        f'holdfast_replica_delay_seconds{{address="{other.address}",replica="{other.port}"}} 600'
        in node.get("/metrics").text
    )
    assert (
        float(
            re.search(rf'holdfast_replica_lag_seconds{{.*,replica="{replica.port}"}} (\S+)', node.get("/metrics").text)[
                1
            ]
        )
        > 6
    )
    assert min(seen(node, each)["connection"]["lag_seconds"] for each in (replica, other)) > 6
    text = node.holdfast("server", "list").out
    assert "delayed by 600 s" in text and "applier stopped" in text

    replica.sql("START REPLICA SQL_THREAD")
    wait_for(lambda: ask(node, replica).status, 200)
    wait_for(lambda: problems(cluster, "replica_stopped"), [], 10)  # another node may learn of it a moment later
    said = protected.ops("rejoin", other).text
    assert "did not wait for it to catch up" in said and "agree" not in said
    if not replica.is_mariadb:  # MariaDB can be closed only at its start
        replica.sql("SET GLOBAL offline_mode = ON")
        wait_for(lambda: ask(node, replica)[:2], (503, "no: its state is closed\n"))
    replica.kill()
    wait_for(lambda: ask(node, replica)[:2], (503, "no: its state is unreachable\n"))


@flavours(full=MARIADB)
def test_readers_stay_while_the_source_is_dead_but_not_once_it_commits_alone(topology):
    node, replica = topology.cluster.followers()[0], topology.heir
    wait_readable(topology)
    topology.source.kill()
    holds_for(lambda: ask(node, replica).status == 200, 13)

    topology.source.start()
    topology.cluster.wait_protected()
    topology.ops("release", "--yes")
    wait_for(lambda: ask(node, replica)[:2], (503, "no: its lag is unknown\n"))
