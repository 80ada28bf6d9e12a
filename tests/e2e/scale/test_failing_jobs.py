"""A background job that keeps failing does not loop silently."""
import signal

from harness import MARIADB, Topology, Uploads, flavours, holds_for, wait_until


def failing_job(cluster, subject):
    return next((p for p in cluster.json("status")["problems"] if (p["kind"], p["subject"]) == ("job_fails", subject)), None)


@flavours(full=MARIADB)
def test_a_rejoin_that_fails_at_once_is_a_problem_but_one_whose_server_is_down_is_not(world):
    topology = Topology(world, gates=True, http=False).prepare()
    cluster, old, subject = topology.cluster, topology.source, f"{topology.source.address} rejoin"
    topology.enable_failover()
    hosts = [row[0] for row in old.sql(f"SELECT Host FROM mysql.user WHERE User = '{topology.failover_user}'")]
    accounts = ", ".join(f"'{topology.failover_user}'@'{host}'" for host in hosts)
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
