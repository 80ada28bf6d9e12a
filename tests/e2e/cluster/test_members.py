"""Nodes come, go, move and are upgraded while clients commit. A harmful step is refused, with the way out."""

import os
import pty
import shutil
import time

import pytest

from harness import BUILD, MARIADB, MYSQL, NEWEST, Topology, flavours, holds_for, wait_for, wait_until


class Site:
    """A cluster, a source that waits for its ACKs, and clients."""

    def __init__(self, world, size=1, clients=1, pause=0.02):
        self.world, self.cluster = world, world.cluster(size)
        self.source = world.followed_source(self.cluster)
        world.ledger.prepare(self.source)
        self.source.enable_semi_sync()
        wait_for(lambda: self.source.semi_sync()["clients"], 1)
        self.cluster.add_user("repl")
        self.load = world.load(self.source, clients=clients, pause=pause)

    def grow_to(self, size):
        for number in range(len(self.cluster.nodes) + 1, size + 1):
            through = self.cluster[number - 1]
            add(self.cluster.new_node(number, through), through)
        self.world.ledger.wait_commits(20)
        return self.cluster

    def check_nothing_lost(self):
        self.world.ledger.wait_commits(20)
        self.load.stop()
        replica = self.world.replica(self.cluster.any())
        replica.catch_up(self.source)
        self.world.ledger.check(replica)
        for node in self.cluster:
            if node.should_run:
                node.wait_files_equal(self.source)


@pytest.fixture
def site(world):
    return Site(world)


def voters(node):
    return sorted(member["id"] for member in node.json("member", "list") if member["role"] == "voter")


def add(node, through):
    through.holdfast("member", "add", node.id, node.raft_address, "--wait", "60")
    wait_until(lambda: node.id in voters(node), 10)


def lead(cluster, node):
    if cluster.leader() is not node:
        node.holdfast("member", "lead", node.id)
    wait_for(cluster.leader, node, 10)


def check_start_fails(node, reason):
    """Returns what the node has written to its log this time."""
    before = len(node.log_text())
    node.start(wait=False)
    assert node.wait_exit() == 2
    assert reason in node.log_text()[before:]
    return node.log_text()[before:]


def recover_command(node):
    return [BUILD / "holdfast", "recover", "--data-dir", node.dir / "data", "--force-new-cluster"]


def check_recover_fails(node, reason, *words):
    result = node.world.run(*recover_command(node), *words, check=False)
    assert result.status and reason in result.text
    return result.text


@flavours(default=MYSQL, soak=NEWEST)
def test_one_node_grows_to_five_and_their_roles_change(site):
    cluster, first = site.cluster, site.cluster[1]
    first.refused("member_change_refused", "member", "remove", 1)
    first.refused("unknown_member", "member", "set", 7, "--role=voter")

    second = cluster.new_node(2, first)
    wait_until(lambda: "on any member run: holdfast member add 2 ADDR" in second.log_text(), 20)
    assert f"holdfast member add 2 {second.raft_address}" in [
        problem["command"] for problem in second.json("status", check=False)["problems"]
    ]
    first.refused("already_exists: node 1", "member", "add", 2, first.raft_address)
    assert "becomes a voter" in first.holdfast("member", "add", 2, second.raft_address, "--dry-run").out
    assert len(first.json("member", "list")) == 1
    add(second, first)
    first.refused("already_exists", "member", "add", 2, second.raft_address)
    first.refused("member_change_refused", "member", "set", 2, "--role=voter")
    site.world.ledger.wait_commits(20)
    site.grow_to(5)
    assert voters(cluster[4]) == [1, 2, 3, 4, 5]

    second.holdfast("member", "set", 5, "--role=standby", "--wait", "30")
    second.refused("member_change_refused", "member", "set", 5, "--role=standby")
    cluster[5].holdfast("member", "set", 5, "--role=voter", "--wait", "30")
    leader = cluster.leader()
    leader.holdfast("member", "set", leader.id, "--role=standby", "--wait", "30")
    assert cluster.leader() is not leader
    second.holdfast("member", "set", leader.id, "--role=voter", "--wait", "30")
    site.check_nothing_lost()


@flavours(full=MYSQL, soak=NEWEST)
def test_five_nodes_shrink_to_three_and_the_removed_ones_stay_away(site):
    cluster = site.grow_to(5)

    def remove(node, through):
        through.holdfast("member", "remove", node.id)
        node.wait_exit()
        assert "was removed from cluster" in node.log_text()
        site.world.ledger.wait_commits(20)
        return node

    removed = [remove(cluster.leader(), through=cluster.leader())]
    leader = cluster.leader()
    leader.refused("member_change_refused", "member", "add", removed[0].id, f"127.0.0.1:{site.world.port()}")
    last, *others = [node for node in cluster.followers()[::-1] if node.awake]
    removed.append(remove(last, through=leader))
    assert voters(leader) == sorted(node.id for node in [leader, *others])
    check_start_fails(removed[0], "was removed from cluster")

    others[0].kill()
    leader.refused("member_change_refused", "member", "remove", others[1].id)
    others[0].start()
    site.check_nothing_lost()

    for node in [leader, *others]:  # now nobody can tell a removed node so
        node.stop()
    for node in removed:
        check_start_fails(node, f"data: node {node.id} was removed from cluster")
        check_recover_fails(node, "was removed from cluster", "--yes")


@flavours(full=MARIADB)
def test_a_node_with_commits_that_an_old_disk_has_lost_stops_and_keeps_them(world):
    """Both histories have the same terms, so Raft itself sees no difference."""
    cluster = world.cluster()
    source = world.followed_source(cluster)
    first, (second, third) = cluster.leader(), cluster.followers()
    source.stop()
    world.run("cp", "-a", source.dir, world.dir / "old-source")
    second.stop()
    third.pause()
    shutil.copytree(third.dir / "data", third.dir / "old")
    third.resume()
    lead(cluster, third)
    source.start()
    source.sql("CREATE DATABASE lost; CREATE TABLE lost.t AS SELECT REPEAT('x', 1500000) AS b")
    first.wait_files_equal(source)
    committed_at = time.time()  # only a later snapshot makes the node remember that this is committed
    wait_until(lambda: (first.dir / "data/raft/snapshot").stat().st_mtime > committed_at + 2)
    lost_term, had = first.variables()["term"], [file.read_bytes() for file in first.binlogs()]
    third.kill()
    source.kill()
    first.stop()

    for old, now in ((third.dir / "old", third.dir / "data"), (world.dir / "old-source", source.dir)):
        shutil.rmtree(now)
        old.rename(now)
    second.start()
    third.start()
    source.start()
    for n in range(30):
        source.sql(f"CREATE DATABASE other{n}")
        second.wait_files_equal(source)
    if second.variables()["term"] != lost_term:
        pytest.skip("an election has taken two rounds")
    for _ in range(2):
        check_start_fails(first, "differ from those of the leader")
    assert b"CREATE DATABASE lost" in had[-1] and [file.read_bytes() for file in first.binlogs()] == had
    world.run(*recover_command(first), "--yes")
    first.start()


@flavours(full=MYSQL, soak=NEWEST)
def test_a_voter_with_an_old_or_empty_disk_is_refused_until_it_is_replaced(site):
    cluster, ledger = site.grow_to(3), site.world.ledger
    lead(cluster, cluster[2])
    node = cluster[3]
    data, old, true, new = (node.dir / name for name in ("data", "old", "true", "new"))
    node.stop()
    shutil.copytree(data, old)
    node.start()
    lead(cluster, cluster[1])  # the old image lacks these terms, so the node could vote twice
    lead(cluster, cluster[2])
    ledger.wait_commits(20)
    time.sleep(2)  # the others note only now and then how far a node is, and nothing shows when they have
    node.kill()

    data.rename(true)
    old.rename(data)
    assert "holdfast member replace 3;" in check_start_fails(node, "has lost data that it had acknowledged")
    for other in (cluster[1], cluster[2]):  # it remembers the refusal, so it needs nobody to repeat it
        other.pause()
    check_start_fails(node, "has lost data that it had acknowledged")
    for other in (cluster[1], cluster[2]):
        other.resume()
    shutil.rmtree(data)
    node.start()
    wait_until(lambda: "is empty but cluster" in node.log_text())
    wait_until(
        lambda: "holdfast member replace 3" in [problem["command"] for problem in node.json("status")["problems"]]
    )
    ledger.wait_commits(20)
    assert node.json("status")["applied_index"] == 0

    cluster[2].holdfast("member", "replace", 3, "--no-wait")
    wait_for(lambda: (voters(cluster[2]), voters(node)), ([1, 2, 3], [1, 2, 3]))

    node.stop()
    data.rename(new)
    true.rename(data)
    check_start_fails(node, "was replaced")
    shutil.rmtree(data)
    new.rename(data)
    node.start()
    wait_for(lambda: voters(node), [1, 2, 3])

    # The configuration of node 1 names nobody else. So it forms a cluster of its own, until a member calls.
    first = cluster[1]
    first.stop()
    (first.dir / "data").rename(first.dir / "true")
    check_start_fails(first, "has formed a new cluster alone, but it is a member of")
    shutil.rmtree(first.dir / "data")
    (first.dir / "true").rename(first.dir / "data")
    first.start()
    site.check_nothing_lost()


@flavours(full=MYSQL, soak=NEWEST)
def test_the_last_node_of_three_goes_on_as_a_new_cluster(world, site):
    cluster = site.grow_to(3)
    last, lost = cluster.leader(), cluster.followers()

    def server_id():
        return next(row["value"] for row in last.json("setting", "list") if row["name"] == "cluster_server_id")

    def recover_at_a_terminal(answer):
        keyboard, terminal = pty.openpty()
        for end in (keyboard, terminal):
            world.cleanup.callback(os.close, end)
        os.write(keyboard, f"{answer}\n".encode())
        return world.start(*recover_command(last), stdin=terminal, log=f"recover-{answer}")

    old_server_id = server_id()
    for node in lost:
        node.kill()
    # A restart or an attack looks the same at first, so the verdict does not lead to `recover` yet.
    wait_until(lambda: "quorum lost" in (last.status()["protected_reason"] or ""), 30)
    assert "recover" not in last.holdfast("status").out.splitlines()[1]
    check_recover_fails(last, "is in use by another holdfastd", "--yes")
    last.stop()
    assert f"Everything that nodes {lost[0].id} and {lost[1].id} had and this node is missing" in check_recover_fails(
        last, "is not a terminal"
    )
    assert recover_at_a_terminal("no").wait() != 0
    recover = recover_at_a_terminal("yes")
    assert recover.wait() == 0 and f"Node {last.id} is now the only voter" in recover.output

    last.start()
    world.ledger.wait_commits(20)
    assert voters(last) == [last.id]
    assert server_id() != old_server_id
    assert "one voter, no redundancy" in last.status()["protected_reason"]

    lost[0].start()
    wait_until(lambda: ", this is cluster" in lost[0].log_text().partition("belongs to cluster")[2], 30)
    lost[0].stop()
    for node in lost:
        shutil.rmtree(node.dir / "data")
        node.join_through(last)
        node.start()
        add(node, last)
    assert voters(last) == [1, 2, 3]
    lost[0].kill()
    world.ledger.wait_commits(20)
    lost[0].start()
    site.check_nothing_lost()


@flavours(full=MARIADB, soak=NEWEST)
def test_a_node_that_starts_at_another_address_tells_the_others(world, site):
    cluster = site.cluster

    def move(node):
        node.stop()
        node.raft_address = node.config["raft"]["listen"] = f"{node.host}:{world.port()}"
        node.start()
        wait_for(
            lambda: {
                member["address"]
                for each in cluster
                for member in each.json("member", "list")
                if member["id"] == node.id
            },
            {node.raft_address},
            20,
        )

    # Newcomers read all of this before they come to the entry with the new address.
    site.source.sql(
        "CREATE TABLE hf_load.before (x LONGTEXT);" + "INSERT INTO hf_load.before VALUES (REPEAT('x', 60000));" * 200
    )
    move(cluster[1])
    for number in (2, 3):
        add(cluster.new_node(number, cluster[1]), cluster[1])
    cluster.wait_protected()

    move(cluster.followers()[0])
    cluster.wait_protected()
    moved = cluster.leader()
    move(moved)
    cluster.wait_protected()
    for role in ("standby", "voter"):
        cluster.leader().holdfast("member", "set", moved.id, "--role", role, "--wait", "30")
    cluster.wait_protected()
    site.check_nothing_lost()


@flavours(full=MYSQL, soak=NEWEST)
def test_the_feature_level_rises_when_the_last_node_is_upgraded_and_then_keeps_old_programs_out(world):
    site = Site(world, size=3, clients=3, pause=0.005)
    cluster, ledger, (first, second, third) = site.cluster, world.ledger, site.cluster
    old, new = "holdfastd", "holdfastd-next"

    def levels():
        return {dict(node.sql("SHOW STATUS"))["Holdfast_feature_level"] for node in cluster}

    def install(program, node):
        node.stop()
        node.program = program
        node.start()
        cluster.wait_protected()
        ledger.wait_commits(200)

    def commit_under(leader):
        lead(cluster, leader)
        ledger.wait_commits(200)

    cluster.wait_protected()
    commit_under(first)
    assert levels() == {"4"}
    install(new, second)
    commit_under(second)  # an upgraded node leads two old ones
    install(new, third)
    commit_under(first)  # an old node leads two upgraded ones
    holds_for(lambda: levels() == {"4"}, 2)  # the nodes report their levels every second
    install(old, third)  # so far there is a way back

    install(new, third)
    install(new, first)
    wait_for(levels, {"5"}, 30)
    assert cluster.log_text().count("feature level to 5: all members") == 1
    ledger.wait_commits(200)
    commit_under(third)

    second.stop()
    second.program = old
    check_start_fails(
        second,
        "the cluster uses feature level 5, this holdfastd supports only 4: "
        "install the one that ran here before, or a newer one",
    )
    check_recover_fails(second, "feature level 5", "--yes")
    ledger.wait_commits(200)
    second.program = new
    second.start()
    wait_for(lambda: voters(second), [1, 2, 3])
    ledger.wait_commits(200)

    fourth = cluster.new_node(4, first)
    first.holdfast("member", "add", 4, fourth.raft_address, "--no-wait")
    assert fourth.wait_exit() == 2
    assert "node 4 supports only feature level 4, cluster" in fourth.log_text()
    assert "uses level 5: install a newer holdfastd" in fourth.log_text()
    fourth.program = new
    fourth.start()
    wait_for(lambda: voters(first), [1, 2, 3, 4])
    first.holdfast("member", "remove", 4, "--wait", "30")
    fourth.wait_exit()
    site.check_nothing_lost()


def recover_and_start(node):
    node.world.run(*recover_command(node), "--yes")
    node.start()
    wait_for(lambda: node.variables()["leader_id"], str(node.id))


@flavours(default=MARIADB, soak=MYSQL)
def test_a_lost_site_that_returns_does_not_open_its_old_source(world):
    topology = Topology(world, gates=True)
    topology.enable_failover()
    *lost, survivor = topology.cluster
    old, new, replica = topology.servers
    survivor.wait_files_equal(old)
    for process in (*lost, old, survivor):
        process.kill()
    recover_and_start(survivor)
    topology.promote(new, "--accept-data-loss=test")

    old.start(wait=False)
    for node in lost:
        node.start(wait=False)
    for node in lost:
        assert node.wait_exit() != 0 and "has replaced the source" in node.log_text()
    new.sql("INSERT INTO hf_load.commits VALUES (1, 0, '')")
    wait_for(replica.content, new.content())
    assert "accepts writes again" not in topology.cluster.log_text()


@flavours(full=MARIADB, soak=MYSQL)
def test_a_survivor_that_has_missed_a_source_change_does_not_open_the_old_source(world):
    topology = Topology(world, gates=True).prepare()
    cluster, (old, new, _) = topology.cluster, topology.servers
    survivor = next(node for node in cluster if node.port != new.replica_status()["Source_Port"])
    survivor.wait_files_equal(old)
    survivor.stop()
    cluster.wait_protected()
    topology.switch(new)
    old.restart()
    for node in cluster:
        if node is not survivor:
            node.kill()
    new.pause()  # a server that does not answer may be the source
    recover_and_start(survivor)
    wait_until(lambda: "stays read-only" in survivor.log_text() or not old.read_only)
    new.resume()
    assert old.read_only

    assert "holdfast source unmanage && holdfast source stop && holdfast source protect" in survivor.log_text()
    cluster.holdfast("source", "unmanage")
    cluster.holdfast("source", "stop", "--yes")
    topology.ops("protect", new, "--yes", check=False)  # one voter does not count as a protection
    new.sql("CREATE DATABASE goes_on", timeout=20)
    wait_for(lambda: survivor.gtids(new), new.gtids())


@flavours(full=MARIADB)
def test_a_new_member_waits_quietly_while_the_only_copy_of_a_file_is_damaged(world):
    cluster = world.cluster(1)
    source, node = world.followed_source(cluster), cluster[1]
    source.sql("CREATE DATABASE shop; CREATE TABLE shop.t (b LONGBLOB); FLUSH BINARY LOGS")
    source.sql("INSERT INTO shop.t VALUES (REPEAT('x', 1000000)); " * 60)  # more than the node keeps in its log
    node.wait_files_equal(source)
    with open(node.binlogs()[0], "r+b") as file:
        file.seek(600)
        file.write(b"rot")
    new = cluster.new_node(2, node)
    node.holdfast("member", "add", 2, new.raft_address, "--no-wait")
    wait_until(lambda: "fetching it again" in new.log_text(), 20)
    holds_for(lambda: new.log_text().count("fetching it again") < 50, 3)
    node.holdfast("log", "purge", "--to", source.binlogs()[-1].name, "--force")
    wait_for(lambda: new.gtids(source), source.gtids())


@pytest.mark.full
def test_a_node_that_removes_itself_gets_the_answer_before_it_is_disconnected(world):
    """The removal can begin in the turn of the leader's loop that has stored the order."""
    cluster = world.cluster(7)
    leader = cluster.leader()
    for node in cluster.followers():
        node.expect_end()
        node.holdfast("member", "remove", node.id)
        node.wait_exit()
        wait_until(lambda: node.id not in [member["id"] for member in leader.json("member", "list")])
