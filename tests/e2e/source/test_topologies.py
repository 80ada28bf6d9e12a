"""Sources that are not simply one server: each transaction is held once, and each replica gets it once."""

from harness import MARIADB, MYSQL, MYSQL_5_7, MYSQL_8_0, NEWEST, PASSWORD, flavours, wait_for, wait_until
from harness.ledger import ids_in_files


def new_server(world, name, upstream=None, **options):
    server = world.server(name, **options)
    for user in ("follower", "repl"):
        server.add_user(user, logged=False)
    if upstream:
        server.replicate_from(upstream)
        wait_until(server.replicates)
    return server


def first_source(world, name="source", **options):
    server = new_server(world, name, **options)
    world.ledger.prepare(server)
    return server


def new_cluster(world, upstream):
    """A cluster of one node, which follows a server or another cluster's node."""
    cluster = world.cluster(1, first_id=len(world.nodes) + 1)
    for user in ("follower", "repl"):
        cluster.add_user(user)
    cluster.follow(upstream, "start=oldest")
    return cluster, cluster.any()


def change_source(cluster, server):
    cluster.holdfast("source", "stop", "--yes")
    cluster.follow(server, "start=oldest")


def commit_some(server):
    with server.world.load(server, clients=2, pause=0):
        server.world.ledger.wait_commits(100)


def commit_in_two_files(server):
    commit_some(server)
    server.sql("FLUSH LOGS")
    commit_some(server)


def check_replica(replica, source):
    replica.catch_up(source)
    replica.world.ledger.check(replica)
    assert replica.content() == source.content()
    wait_until(replica.replicates, 10)


def wait_all_commits_held(node, source):
    returned = {commit.id for commit in node.world.ledger.commits()}
    wait_for(lambda: returned - ids_in_files(node, source), set())


def newest_era(node):
    return int(node.binlogs()[0].parent.name)


# ---- a source that is a replica too


@flavours(full=MARIADB, soak=NEWEST)
def test_the_source_may_be_a_replica_of_another_server(world):
    top = first_source(world, "top")
    middle = new_server(world, "middle", top)
    _, node = new_cluster(world, middle)
    replica = world.replica(node)
    commit_some(top)
    check_replica(replica, top)
    node.wait_files_equal(middle)

    middle.restart()
    commit_some(top)
    check_replica(replica, top)
    node.wait_files_equal(middle)


@flavours(full=MARIADB, soak=NEWEST)
def test_of_two_servers_that_replicate_from_each_other_either_can_be_followed(world):
    def domain(number):  # MariaDB counts the transactions of each server in a domain of its own
        return [f"--gtid-domain-id={number}"] * world.flavour.startswith("mariadb")

    left = first_source(world, "left", options=domain(1))
    right = new_server(world, "right", left, options=domain(2))
    left.replicate_from(right)
    cluster, node = new_cluster(world, left)
    replica = world.replica(node)
    commit_some(left)
    right.catch_up(left)
    check_replica(replica, left)
    node.wait_files_equal(left)

    with world.load(left, clients=2, pause=0), world.load(right, clients=2, pause=0):
        wait_until(lambda: sum(commit.target is right for commit in world.ledger.commits()) >= 200)
    right.catch_up(left)
    left.catch_up(right)
    check_replica(replica, left)
    node.wait_files_equal(left)

    left.kill()
    change_source(cluster, right)
    commit_some(right)
    check_replica(replica, right)
    assert newest_era(node) == 2


# ---- a cluster below another cluster


@flavours(full=MARIADB, soak=NEWEST)
def test_a_cluster_follows_a_node_of_another_cluster(world):
    source = first_source(world)
    source.enable_semi_sync()
    _, upper = new_cluster(world, source)
    _, lower = new_cluster(world, upper)
    replica = world.replica(lower)
    commit_in_two_files(source)
    lower.wait_files_equal(source)
    check_replica(replica, source)

    upper.kill()
    upper.start()
    commit_some(source)
    lower.wait_files_equal(source)


@flavours(full=MYSQL, soak=NEWEST)
def test_the_lower_cluster_goes_on_when_the_upper_one_changes_its_source(world):
    old = first_source(world, "old")
    old.enable_semi_sync()
    upper_cluster, upper = new_cluster(world, old)
    _, lower = new_cluster(world, upper)
    new, replica = new_server(world, "new", old), world.replica(lower)
    commit_in_two_files(old)
    new.catch_up(old)
    replica.catch_up(old)
    lower.wait_files_equal(old)

    old.kill()
    change_source(upper_cluster, new)
    commit_in_two_files(new)
    wait_all_commits_held(upper, new)
    assert newest_era(upper) == 2
    wait_all_commits_held(lower, new)
    check_replica(replica, new)

    lower.kill()
    lower.start()
    commit_some(new)
    check_replica(replica, new)


@flavours(full=MARIADB, soak=NEWEST)
def test_a_new_cluster_gets_all_eras_of_the_upper_one_or_begins_in_the_era_of_its_gtids(world):
    old = first_source(world, "old")
    upper_cluster, upper = new_cluster(world, old)
    new = new_server(world, "new", old)
    commit_in_two_files(old)
    new.catch_up(old)
    upper.wait_files_equal(old)
    old.kill()
    change_source(upper_cluster, new)
    commit_in_two_files(new)
    wait_all_commits_held(upper, new)

    def files(node):
        return {
            (file.parent.name, file.name): file.read_bytes()
            for file in node.dir.glob("data/binlog/[0-9]*/mysql-bin.[0-9]*")
        }

    _, lower = new_cluster(world, upper)
    replica = world.replica(lower)
    wait_until(lambda: files(lower) == files(upper))
    wait_all_commits_held(lower, new)
    assert newest_era(lower) == 2
    check_replica(replica, new)

    late = world.cluster(1, first_id=3).any()
    late.holdfast(
        "source",
        "set",
        f"host={upper.address},{upper.address}",
        "user=follower",
        "password=-",
        f"start={upper.gtids(new)}",
        input=PASSWORD,
    )
    late.holdfast("source", "start")
    commit_some(new)
    wait_all_commits_held(upper, new)

    def newest_file(node):
        return [(file.name, file.read_bytes()) for file in node.binlogs()[-1:]]

    wait_until(lambda: newest_file(late) == newest_file(upper))
    assert world.ledger.commits()[0].id not in ids_in_files(late, new)


# ---- replicas whose source dies


@flavours(full=[MYSQL, MYSQL_5_7], soak=[*NEWEST, MYSQL_8_0])
def test_a_stopped_replica_is_brought_what_it_lacks_unless_it_has_two_channels(world):
    source = first_source(world)
    _, node = new_cluster(world, source)
    replica = new_server(world, "replica", source)
    replica.add_user("ops", "ALL ON *.*", logged=False)
    commit_some(source)
    replica.catch_up(source)
    replica.sql("STOP REPLICA")
    commit_some(source)
    node.wait_files_equal(source)
    source.kill()

    compensate = ["compensate", replica.address, "--db-user", "ops", "--via", node.address]
    if not replica.has_old_words:
        replica.sql(
            "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = 1, SOURCE_USER = 'x', "
            "SOURCE_AUTO_POSITION = 1 FOR CHANNEL 'other'"
        )
        node.refused("several_channels", *compensate)
        replica.sql("RESET REPLICA ALL FOR CHANNEL 'other'")
    assert world.ledger.lost(replica)
    assert "has every transaction that the cluster holds" in node.holdfast(*compensate, "--wait", "60").out
    world.ledger.check(replica)


@flavours(full=MYSQL)
def test_a_replica_with_a_list_of_sources_finds_a_node_and_then_another_by_itself(world):
    cluster = world.cluster()
    source = world.protected_source(cluster)
    source.add_user("repl", logged=False)
    replica = world.server("replica")
    replica.sql(
        f"CHANGE REPLICATION SOURCE TO SOURCE_HOST = '{source.host}', SOURCE_PORT = {source.port}, "
        f"SOURCE_USER = 'repl', SOURCE_PASSWORD = '{PASSWORD}', SOURCE_SSL = 1, SOURCE_AUTO_POSITION = 1, "
        "SOURCE_CONNECT_RETRY = 1, SOURCE_RETRY_COUNT = 2, SOURCE_CONNECTION_AUTO_FAILOVER = 1"
    )
    for rank, each in enumerate([source, *cluster]):
        replica.sql(
            f"SELECT asynchronous_connection_failover_add_source('', '{each.host}', {each.port}, '', {90 - rank})"
        )
    replica.sql("START REPLICA")
    commit_some(source)
    replica.catch_up(source)

    replica.sql("STOP REPLICA SQL_THREAD")  # so that it has to get something from a node
    with world.load(source, clients=2, pause=0):
        world.ledger.wait_commits(100)
        source.kill()
    replica.sql("START REPLICA SQL_THREAD")

    def its_node():
        port = replica.replica_status()["Source_Port"]
        return next((node for node in cluster if node.awake and node.port == port), None)

    node = wait_until(its_node, 90)
    wait_for(lambda: world.ledger.lost(replica), [])
    node.kill()
    wait_until(its_node, 90)
    wait_until(replica.replicates)
