"""The whole path: backups under load, two failovers, the loss of every machine, and restores to random moments."""

import itertools
import os
import random
import re
import shutil

import pytest

from harness import MARIADB, MARIADB_11, MYSQL, MYSQL_8_0, Topology, Uploads, flavours
from harness.backups import create_backup
from harness.ledger import ids_on
from harness.restores import NoCluster, empty_server, into
from harness.spare import read_binlog, utc


@flavours(full=MARIADB, soak=[MYSQL, MARIADB_11, MYSQL_8_0])
@pytest.mark.timeout(1800)
def test_restores_equal_the_ledger_after_two_failovers_and_the_loss_of_all_machines(world):
    seed = int(os.environ.get("HOLDFAST_SEED", random.randrange(10**6)))
    world.note(f"HOLDFAST_SEED={seed}")
    rng, topology, numbers = random.Random(seed), Topology(world).prepare(), itertools.count()
    cluster, survivor = topology.cluster, topology.third
    uploads = Uploads(world, cluster, world.s3(), ["--key-file", world.file("key", os.urandom(32).hex())]).set()
    topology.set("backup_from_source=on")
    topology.source.sql("CREATE TABLE hf_load.t0 (id INT PRIMARY KEY)")

    def change_schema():
        n = next(numbers)
        topology.source.sql(f"RENAME TABLE hf_load.t{n} TO hf_load.t{n + 1}; ALTER TABLE hf_load.t{n + 1} FORCE")
        world.ledger.wait_commits(30)

    backups = []  # each with a row that was committed after it
    with topology.load(clients=3):
        for heir in (topology.heir, survivor, None):  # the last backup is of a promoted source
            creating = world.background(create_backup, world, cluster, survivor, "--wait", "60")
            while not creating.done():
                change_schema()
            world.ledger.wait_commits(200)  # more than a second
            backups.append((creating.result()["id"], world.ledger.commits()[-1].id))
            topology.source.sql("FLUSH LOCAL BINARY LOGS")
            for _ in range(3):
                change_schema()
            if heir:
                topology.source.kill()
                topology.promote(heir, *[survivor] * (heir is not survivor))
            world.ledger.wait_commits(200)
    cluster.holdfast("gtid", "wait", survivor.gtids())
    uploads.wait_caught_up()

    # The order is that of the last source. Only the server that committed a transaction has its true time.
    times = {
        t.gtid: t.time for server in topology.servers for t in read_binlog(world, server) if t.server == server.port
    }
    log = [t._replace(time=times[t.gtid]) for t in read_binlog(world, survivor)]
    commits, content = {commit.id: commit for commit in world.ledger.commits()}, survivor.content()
    assert set(commits) <= {t.row for t in log} and len({t.server for t in log}) == 3
    for machine in (*cluster, *topology.servers):
        machine.kill()
        shutil.rmtree(machine.dir / "data")

    def restore(name, *point):
        server = empty_server(world, name)
        result = NoCluster(world).json(*into(server, "--from", uploads.url, *uploads.options, *point), quiet=False)
        server.start()
        return server, result["backup"]

    ids = [backup for backup, _ in backups]
    starts = [[t.row for t in log].index(row) for _, row in backups] + [len(log)]
    for number in range(10):
        period = number // 3 % 3
        at = rng.choice([at for at in range(starts[period], starts[period + 1]) if log[at].time < log[-1].time])
        later = next(n for n, t in enumerate(log) if t.time > log[at].time)
        option, value, end = [
            ("--until", utc(log[at].time), later),
            ("--until-gtid", log[at].gtid, at + 1),
            ("--before-gtid", log[at].gtid, at),
        ][number % 3]
        server, used = restore(f"restored{number}", option, value)
        rows, have = [t.row for t in log[:end] if t.row], ids_on(server)
        assert have == set(rows) and used in ids[period:]
        last = commits.get(rows[-1])
        assert not [
            c for c in commits.values() if last and (c.began > last.ended if c.id in have else c.ended < last.began)
        ]
        name = re.findall(r" TO hf_load\.(t\d+)", "".join(t.text for t in log[:end]))[-1]
        assert server.sql("SHOW TABLES FROM hf_load LIKE 't%'") == [(name,)]
        server.kill()
        shutil.rmtree(server.dir / "data")

    server, _ = restore("newest", "--backup", ids[0])  # through both failovers
    world.ledger.check(server)
    assert server.content() == content
