"""A database host reaches the nodes over TCP, with a GTID set of 400 UUIDs in its statements."""

from harness import MYSQL, PASSWORD, Topology, Uploads, flavours
from harness.backups import backup_words
from harness.long_binlog import replace_binlog
from harness.programs import built


@flavours(full=MYSQL)
def test_a_backup_host_and_the_gates_work_with_400_uuids(world):
    topology = Topology(
        world, gates=True, http=False, before=lambda server: replace_binlog(server, uuids=400)
    ).prepare()
    cluster = topology.cluster
    Uploads(world, cluster).set()
    user = f"backup_{topology.third.port}"
    cluster.any().sql(
        f"CREATE USER {user} IDENTIFIED BY '{PASSWORD}'; GRANT REPLICATION CLIENT, SERVER_BACKUP ON *.* TO {user}"
    )
    world.run(
        built("holdfast"),
        "-h",
        cluster.followers()[0].address,
        "-u",
        user,
        *backup_words(topology.third),
        env={"HOLDFAST_PASSWORD": PASSWORD},
        timeout=200,
    )
    assert [backup["state"] for backup in cluster.json("backup", "list")] == ["good"]

    topology.enable_failover()
    topology.load()
    old = topology.source
    old.kill()
    topology.wait_failover()
    topology.bring_back(old)
    topology.check_all_equal()
