"""A node that does not lead is as good as the leader: for replicas, for readers, and for commands."""

import shutil

import pytest

from harness import MARIADB, MYSQL, NEWEST, PASSWORD, SqlError, flavours, rounds, wait_for, wait_until
from harness.sql import Session


def shown_at(cluster, replica):
    """The running nodes whose SHOW REPLICAS has this replica."""
    return [
        node
        for node in cluster
        if node.awake and replica.port in [row[0] for row in node.sql(replica.translate("SHOW REPLICAS"))]
    ]


def dumps(node):
    return [row["Id"] for row in node.rows("SHOW PROCESSLIST") if row["Command"].startswith("Binlog Dump")]


@flavours(full=MARIADB, soak=NEWEST)
def test_a_replica_does_not_notice_the_death_of_the_leader_and_can_go_on_at_any_node(world):
    cluster = world.cluster()
    source = world.protected_source(cluster)
    leader, (home, other) = cluster.leader(), cluster.followers()
    replica = world.replica(home)
    wait_for(lambda: shown_at(cluster, replica), [home])
    for node in cluster:
        assert node.value(source.translate("SHOW REPLICA STATUS")) in [
            f"Waiting for {word} to send event" for word in ("source", "master")
        ]

    def repoint(node):
        replica.sql(
            f"STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_HOST='{node.host}', SOURCE_PORT={node.port}; "
            "START REPLICA"
        )
        wait_until(replica.replicates)
        wait_for(lambda: shown_at(cluster, replica), [node])

    (dump,) = wait_until(lambda: dumps(home))
    with world.load(source):
        leader.kill()
        world.ledger.wait_commits(500)
        replica.catch_up(source)
        assert dumps(home) == [dump] and shown_at(cluster, replica) == [home]
        leader.start()

        home.kill()
        world.ledger.wait_commits(500)
        repoint(other)
        home.start()
        repoint(home)
        cluster.wait_protected()
    replica.catch_up(source)
    world.ledger.check(replica)
    for node in cluster:
        node.wait_files_equal(source)


@flavours(full=MYSQL, soak=NEWEST)
def test_what_is_said_to_a_follower_is_in_force_on_all_nodes(world):
    cluster, source = world.cluster(), world.server("source")
    home, other = cluster.followers()
    source.add_user("follower")
    source.enable_semi_sync()
    home.holdfast(
        "source",
        "set",
        f"host={source.host}",
        f"port={source.port}",
        "user=follower",
        "password=-",
        "start=oldest",
        "acknowledge=on",
        input=PASSWORD,
    )
    other.holdfast("source", "start")
    cluster.wait_protected()

    def log_in(node):
        with Session(host=node.host, port=node.port, user="eye", password=PASSWORD) as session:
            return session.value("SELECT 1")

    home.sql("SET GLOBAL holdfast_replica_queue = 128K")
    wait_for(lambda: [int(node.value("SELECT @@holdfast_replica_queue")) for node in cluster], [131072] * 3, 10)
    home.sql(f"CREATE USER eye IDENTIFIED BY '{PASSWORD}'; GRANT REPLICATION CLIENT ON *.* TO eye")
    wait_until(lambda: all(map(log_in, cluster)), 10)


@flavours(default=MARIADB, full=MYSQL, soak=NEWEST)
def test_kill_revoke_and_drop_user_end_a_dump_at_once(world):
    cluster = world.cluster()
    source, replica = world.protected_source(cluster), world.server("replica")
    home, other = cluster.followers()
    password = "password-of-the-copier"

    def add_account(name):
        other.holdfast("user", "add", name, "--role", "replica", input=password)

    def check_is_sent_away():
        wait_for(lambda: (dumps(home), shown_at(cluster, replica)), ([], []), 10)
        wait_until(lambda: replica.replica_status()["Last_IO_Errno"])

    def check_goes_on(row):
        replica.sql("STOP REPLICA; START REPLICA")
        source.sql(f"INSERT INTO hf_load.commits VALUES ({row}, 0, '')")
        replica.catch_up(source)
        wait_until(replica.replicates)
        assert replica.content() == source.content()

    add_account("copier@127.0.0.%")
    replica.replicate_from(home, "copier", password)
    replica.catch_up(source)
    (dump,) = dumps(home)
    home.sql(f"KILL {dump}")
    wait_until(lambda: dumps(home) and dump not in dumps(home) and replica.replicates())

    other.sql("REVOKE REPLICATION SLAVE ON *.* FROM copier@'127.0.0.%'")
    check_is_sent_away()
    cluster.leader().sql("GRANT REPLICATION SLAVE ON *.* TO copier@'127.0.0.%'")
    check_goes_on(1)
    home.holdfast("user", "drop", "copier@127.0.0.%")
    check_is_sent_away()
    add_account("copier")
    check_goes_on(2)
    assert password not in cluster.log_text()


@flavours(default=MYSQL, soak=NEWEST)
def test_each_node_has_a_commit_as_soon_as_it_has_returned_or_says_that_it_cannot_know(world):
    cluster = world.cluster()
    source = world.protected_source(cluster)
    status = source.translate("SHOW BINARY LOG STATUS")
    file, end = source.sql(status)[0][:2]

    def read_events(node, start, **options):
        return world.run(
            source.bin / "mysqlbinlog",
            "--read-from-remote-server",
            "-h",
            node.host,
            "-P",
            node.port,
            "-u",
            "repl",
            f"-p{PASSWORD}",
            f"--start-position={start}",
            file,
            quiet=True,
            **options,
        )

    for row in rounds(63):  # each node is asked in each way
        node, way, start = cluster[row % 3 + 1], row // 3 % 3, end
        with node.connect() as session:
            end = source.sql(f"INSERT INTO hf_load.commits VALUES ({row}, 0, ''); {status}")[0][1]
            if way == 0:
                assert session.sql(f"SHOW BINLOG EVENTS IN '{file}' FROM {start}")[-1][4] == end
            elif way == 1:
                assert session.sql(status)[0][:2] == (file, end)
            else:
                assert f"end_log_pos {end}" in read_events(node, start).out

    leader = cluster.leader()
    for node in cluster.followers():
        node.kill()
    with pytest.raises(SqlError, match="Try node"):
        leader.sql(status)
    assert "no majority of the cluster answered" in str(leader.sql("SHOW BINLOG EVENTS LIMIT 1; SHOW WARNINGS"))
    for position in (start, end, end + 1000):
        reader = read_events(leader, position, check=False)
        assert reader.status and "Try node" in reader.err
        assert "1236" not in reader.err  # after that error, a reader would give up its position
        assert (f"end_log_pos {end}" in reader.out) == (position == start)  # it may be the last copy


@pytest.mark.full
def test_a_standby_that_is_replaced_stays_a_standby(world):
    cluster = world.cluster()
    cluster.holdfast("member", "set", 3, "--role=standby")
    cluster[1].holdfast("member", "replace", 3, "--no-wait")
    cluster[3].wait_exit()
    shutil.rmtree(cluster[3].dir / "data")
    cluster[3].join_through(cluster[1])
    cluster[3].start()
    wait_for(lambda: [(m["role"], m["goal"]) for m in cluster[1].json("member", "list")][2:], [("standby", "")])


@pytest.mark.full
def test_a_node_without_state_does_not_deny_a_login(world):
    cluster = world.cluster()
    cluster.add_user("repl")
    node = cluster.new_node(4, cluster[1])

    def log_in():
        with Session(host=node.host, port=node.port, user="repl", password=PASSWORD) as session:
            return session.sql("SELECT 1")

    for _ in range(2):  # while it starts, and afterwards
        with pytest.raises(SqlError, match="2013"):
            log_in()
    cluster.holdfast("member", "add", 4, node.raft_address)
    wait_until(lambda: "repl" in str(node.json("user", "list")))
    assert log_in()  # the first attempt: a replica would wait a minute before its second
