"""What an operator sees of a cluster in `holdfast status` and in the lists of replicas."""

import re
import time

import pytest

from harness import MARIADB, MYSQL, NEWEST, SOURCES, flavours, wait_for, wait_until


def wait_check(node, status, text, seconds=30):
    """Waits until `holdfast status --check` ends with this status, and prints this text."""
    __tracebackhide__ = True

    def says_so():
        result = node.holdfast("status", "--check", check=False, quiet=True)
        assert result.status == status and text in result.out, result
        return True

    wait_until(says_so, seconds)


def replicas_at(node):
    return [(row["Node"], row["Server_id"], row["Account"], row["State"]) for row in node.rows("SHOW CLUSTER REPLICAS")]


@flavours(full=MARIADB, soak=NEWEST)
def test_every_node_lists_the_replicas_of_all_nodes(world):
    cluster = world.cluster()
    source = world.protected_source(cluster)
    replica = world.replica(cluster[3])
    replica.catch_up(source)
    wait_for(lambda: replicas_at(cluster[1]), [(3, replica.port, "repl", "connected")])
    wait_for(
        lambda: [(row["unsent_bytes"], row["lag_seconds"]) for row in cluster[1].status()["replicas"]], [(0, None)]
    )  # without an account there, nobody knows what it has applied

    replica.sql("STOP REPLICA")
    wait_for(lambda: replicas_at(cluster[2]), [(3, replica.port, "repl", "gone")])
    replica.replicate_from(cluster[1])
    wait_for(lambda: replicas_at(cluster[2]), [(1, replica.port, "repl", "connected")])


@flavours(full=MYSQL, soak=NEWEST)
def test_a_replica_with_an_old_password_is_counted_and_then_named(world):
    cluster = world.cluster()
    world.protected_source(cluster)
    replica = world.replica(cluster[1])
    changed = cluster[2].holdfast("user", "passwd", "repl", input="newer")
    assert "1 connected replica logged in with the old password" in changed.text
    assert replica.replicates()

    replica.sql("STOP REPLICA; START REPLICA")
    wait_check(cluster[3], 1, "replica_refused (node 1 repl@127.0.0.1)")
    replica.replicate_from(cluster[2], password="newer")
    wait_check(cluster[3], 0, "HOLDFAST OK")


@flavours(full=MARIADB, soak=MYSQL)
def test_missing_nodes_are_in_the_verdict_and_in_the_exit_status(world):
    cluster = world.cluster()
    world.protected_source(cluster)
    leader, (lost, last) = cluster.leader(), cluster.followers()
    wait_check(leader, 0, "HOLDFAST OK - writes: yes; protected: yes")

    lost.kill()
    assert leader.holdfast("status", "--check", check=False).status == 1  # its problems are unknown at once
    wait_check(leader, 1, f"HOLDFAST WARNING - writes: yes; protected: yes, but node {lost.id} is unreachable\n")

    before = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
    leader.kill()
    wait_check(last, 1, "protected: unknown, because this node sees no leader")  # an election would look the same
    wait_check(
        last, 2, "commits wait, unless other nodes have a leader; protected: no, because this node sees no leader"
    )
    assert "quorum lost: 1 of 3 voters answers" in last.status()["protected_reason"]
    assert last.status()["protected_since"] >= before

    last.kill()
    wait_check(last, 3, "")


@flavours(full=MARIADB)
def test_a_source_that_falls_silent_is_not_reported_as_protected(world):
    cluster = world.cluster()
    source = world.protected_source(cluster, cable=True)
    source.cable.cut()
    wait_check(cluster[1], 2, "protected: no")
    source.cable.mend()
    wait_check(cluster[1], 0, "HOLDFAST OK", 60)


def test_a_node_has_the_status_variables_of_the_manual(world):
    node = world.cluster(1)[1]
    manual = re.findall(r"Cm (Holdfast_\w+)", (SOURCES / "docs/man/holdfastd.8").read_text())
    assert sorted(name for name, _ in node.sql("SHOW STATUS LIKE 'Holdfast_%'")) == sorted(set(manual))


@pytest.mark.full
def test_status_says_whether_the_loss_of_a_site_is_survived(world):
    cluster = world.cluster(config={"node": {"site": "east"}}, http=True)

    def survives():
        facts = cluster[1].status()["survives"]
        return facts["nodes"], facts["site_loss_keeps_commits"], facts["site_loss_goes_on"]

    def move(node, site):
        node.stop()
        node.configure({"node": {"site": site}})
        node.start()

    move(cluster[3], "")
    wait_for(survives, (1, None, None))
    move(cluster[3], "west")
    wait_for(survives, (1, False, False))
    assert "site east can lose" in cluster[1].holdfast("status").out
    # The test's own disk may really be slow.
    assert {problem["kind"] for problem in cluster[1].status()["problems"]} - {"disk_slow"} == {"no_source"}

    move(cluster[2], "north")
    wait_for(survives, (1, True, True))
    cluster[3].kill()
    wait_for(survives, (0, True, False))
    assert [member["site"] for member in cluster[1].json("member", "list")] == ["east", "north", "west"]
    wait_until(lambda: "\nholdfast_site_loss_keeps_commits 1\n" in cluster[1].get("/metrics").text)

    cluster[3].configure({"node": {"site": "East"}})
    cluster[3].start(wait=False)
    assert cluster[3].wait_exit() and "invalid site" in cluster[3].log_text()
