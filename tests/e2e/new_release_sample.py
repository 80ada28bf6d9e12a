"""Makes the samples of this version for test_releases.py. Run it once, for a release:

../tools/pytest ../tests/e2e/new_release_sample.py
"""

import itertools
import os
import shutil

from harness import BOTH, PASSWORD, SOURCES, Topology, flavours, wait_until
from harness.programs import built
from harness.uploads import Uploads


@flavours(soak=BOTH)
def test_make_a_sample(world):
    # A node of the sample calls its servers. No test has these ports.
    world.port = itertools.count(13301).__next__
    sample = world.dir / "sample"
    sample.mkdir()
    topology = Topology(world, gates=True, http=False).prepare()
    cluster, node = topology.cluster, topology.cluster[1]
    key = world.file("sample/key", os.urandom(32).hex() + "\n")
    uploads = Uploads(world, cluster, options=["--key-file", key]).set()
    cluster.holdfast("setting", "set", "replica_grace=5")
    cluster.holdfast("token", "create", "--uses", 3, "--expires", "30d")

    topology.source.sql("CREATE DATABASE shop; CREATE TABLE shop.orders (id INT PRIMARY KEY); FLUSH BINARY LOGS")
    topology.source.sql("INSERT INTO shop.orders VALUES (1), (2)")
    topology.source.sql("FLUSH BINARY LOGS")
    topology.heir.catch_up(topology.source)
    uploads.wait_caught_up()
    cluster.holdfast("backup", "add", "sunday", topology.source.gtids())
    topology.source.kill()  # it stays down, as a replaced source
    topology.promote(topology.heir)
    topology.source.sql("INSERT INTO shop.orders VALUES (3), (4), (5)")
    uploads.wait_caught_up()
    shutil.copytree(node.dir / "data/binlog/1", sample / "binlog/1")
    cluster.holdfast("log", "purge", "--to", "1/mysql-bin.000002", "--force")
    cluster.holdfast("user", "add", "cdc", "--tables", "shop.*", "--hold", "7d", input=PASSWORD)

    # A candidate must not have a delay, so the cluster also stores a failed check.
    delayed = topology.heir
    delayed.sql("STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_DELAY = 3600; START REPLICA")
    cluster.holdfast("check", "--db-user", "ops", check=False)
    wait_until(lambda: node.rows(f"SHOW SERVERS {delayed.port}")[0]["Channel_delay"] == 3600, 90)
    wait_until(lambda: (delayed.port, "replication") in [row[:2] for row in node.sql("SHOW SERVER CONDITIONS")], 90)

    # A single voter can start at any address.
    cluster.holdfast("member", "lead", 1, check=False)
    for other in (3, 2):
        cluster.holdfast("member", "remove", other)
        cluster[other].wait_exit()

    # A node takes a snapshot after the change of a setting. What follows is only in the Raft log.
    cluster.holdfast("setting", "set", "failover_after=7")
    wait_until(
        lambda: 'failover_after value="7"' in node.holdfast("debug", node.dir / "data/raft/snapshot", quiet=True).out
    )
    topology.source.sql("INSERT INTO shop.orders VALUES (6), (7), (8), (9)")
    uploads.wait_caught_up()
    node.sql(f"ALTER SERVER {delayed.port} SET priority = 7")
    node.kill()

    shutil.copytree(node.dir / "data/binlog/2", sample / "binlog/2")
    shutil.copytree(node.dir / "data", sample / "data", ignore=shutil.ignore_patterns("*.pem", "cache"))
    shutil.copytree(uploads.dir, sample / "archive")
    shutil.copy(node.config["raft"]["secret_file"], sample / "secret")
    version = world.run(built("holdfastd"), "--version").out.split()[1]
    target = SOURCES / f"tests/samples/release-{version}/{world.flavour}.tar.xz"
    assert not target.exists(), "the samples of a release never change"
    target.parent.mkdir(exist_ok=True)
    world.run(
        "tar", "--owner=0", "--group=0", "--numeric-owner", "--sort=name", "-C", world.dir, "-cJf", target, "sample"
    )
