"""A background job that keeps failing does not loop silently."""

import signal

from harness import MARIADB, Topology, Uploads, flavours, holds_for, wait_for, wait_until
from verify.test_standing import listed


def failing_job(cluster, subject):
    return next(
        (p for p in cluster.json("status")["problems"] if (p["kind"], p["subject"]) == ("job_fails", subject)), None
    )


@flavours(full=MARIADB)
def test_a_rejoin_that_fails_at_once_is_a_problem_but_one_whose_server_is_down_is_not(world):
    topology = Topology(world, gates=True, http=False).prepare()
    cluster, old, subject = topology.cluster, topology.source, f"{topology.source.address} rejoin"
    topology.enable_failover()
    accounts = old.own_account("failover")
    old.locally(f"REVOKE SUPER, REPLICATION SLAVE ADMIN ON *.* FROM {accounts}")
    topology.load()
    old.kill()
    topology.wait_failover()
    old.start()
    assert "SUPER" in wait_until(lambda: failing_job(cluster, subject), 60)["text"]

    old.kill()
    wait_until(lambda: not failing_job(cluster, subject), 10)
    holds_for(lambda: not failing_job(cluster, subject), 15)
    old.start()
    old.locally(f"GRANT SUPER, REPLICATION SLAVE ADMIN ON *.* TO {accounts}")
    topology.wait_state(old, "replica")
    assert not failing_job(cluster, subject)


@flavours(full=MARIADB)
def test_an_uploader_that_keeps_crashing_is_a_problem_of_its_node(world):
    cluster = world.cluster()
    world.followed_source(cluster)
    uploads = Uploads(world, cluster).set()
    node = cluster.followers()[0]
    subject = f"node {node.id} archive-push"

    def crash_until_reported():
        wait_until(lambda: uploads.program(node)).signal(signal.SIGKILL)
        return failing_job(cluster, subject)

    assert "signal 9" in wait_until(crash_until_reported, 60)["text"]
    wait_until(lambda: not failing_job(cluster, subject), 60)


@flavours(full=MARIADB)
def test_a_crashed_candidate_with_a_long_backlog_does_not_keep_another_from_rejoining(world):
    topology = Topology(world, gates=True, http=False).prepare()
    source, slow, quick = topology.source, topology.third, topology.heir
    topology.enable_failover()
    source.sql("CREATE TABLE hf_load.unsafe (id INT PRIMARY KEY) ENGINE=MyISAM")  # so a rejoin has to catch up
    for replica in (slow, quick):
        replica.catch_up(source)
    slow.kill()
    source.sql(
        f"SET binlog_format = STATEMENT; INSERT INTO hf_load.commits VALUES (1, SLEEP(IF(@@port = {slow.port}, 600, 0)), '')"
    )
    slow.start()
    holds_for(lambda: listed(topology, slow, "data") == "crashed", 5)
    quick.kill()
    quick.start()
    wait_for(lambda: listed(topology, quick, "data"), "trusted")
    assert listed(topology, slow, "data") == "crashed"
