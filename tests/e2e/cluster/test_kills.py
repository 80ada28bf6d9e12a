"""A node gets SIGKILL at random moments, again and again, between a source under load and a replica."""

import itertools
import os
import random
import re
import threading
import time

import pytest

from harness import MARIADB, NEWEST, flavours, rounds, wait_for, wait_until
from harness.binlog import check_copy

pytestmark = pytest.mark.background


def write_large_rows(source, stopping):
    """Each of these transactions needs several entries of the log."""
    for number in itertools.count(1000):
        source.sql(f"REPLACE INTO hf_load.big VALUES ({number % 4}, REPEAT('{number} ', 300000))")
        if stopping.wait(1.5):
            return


class Files:
    """A node's files. One that is complete is read only once."""

    def __init__(self, node, source):
        self.node, self.source = node, source
        self.complete, self.ids = 0, set()

    def ids_in(self, files):
        """Each row of the load repeats its id as text."""
        return {int(number) for file in files for number in re.findall(rb"(\d{9}),", file.read_bytes())}

    def check(self, returned):
        """They have the rows with these ids, and are a beginning of the source's files."""
        wait_for(lambda: returned - self.ids - self.ids_in(self.node.binlogs()[self.complete :]), set(), 20)
        *complete, newest = self.node.binlogs()[self.complete :]
        for file in [*complete, newest]:
            check_copy(self.source.dir / "binlog" / file.name, file, prefix=file is newest)
        self.complete += len(complete)
        self.ids |= self.ids_in(complete)


def check_log_is_compressed(node, source):
    def log_bytes():
        status = dict(node.sql("SHOW STATUS"))
        return [int(status[f"Holdfast_log_bytes_{kind}"]) for kind in ("raw", "stored")]

    node.sql("SET GLOBAL holdfast_log_compression = on")
    before = log_bytes()
    source.sql("REPLACE INTO hf_load.big VALUES (9, REPEAT('compressible ', 100000))")
    raw, stored = (after - earlier for after, earlier in zip(log_bytes(), before))
    assert stored < raw / 4


@pytest.mark.timeout(400 * len(rounds(1)))
@flavours(full=MARIADB, soak=NEWEST)
def test_after_each_kill_a_node_has_all_that_it_has_acknowledged(world):
    seed = int(os.environ.get("HOLDFAST_SEED", random.randrange(1 << 15)))
    world.note(f"HOLDFAST_SEED={seed}")
    dice, ledger, cluster = random.Random(seed), world.ledger, world.cluster(1)
    node, source = cluster[1], world.followed_source(cluster, options=["--max-binlog-size=2M"])
    ledger.prepare(source)
    source.sql("CREATE TABLE hf_load.big (id INT NOT NULL PRIMARY KEY, filler LONGTEXT NOT NULL)")
    source.enable_semi_sync()
    wait_for(lambda: source.semi_sync()["clients"], 1)
    cluster.add_user("repl")
    replica, files, stopping = world.replica(node), Files(node, source), threading.Event()
    world.cleanup.callback(stopping.set)
    large_rows = world.background(write_large_rows, source, stopping)

    for number in rounds(8):
        with world.load(source, pause=0.003):
            node.sql(f"SET GLOBAL holdfast_log_compression = {'off' if number % 2 else 'on'}")
            time.sleep(dice.uniform(0, 1.2))
            node.kill()
            time.sleep(0.1)  # for the ACKs that are on their way
            source.pause()  # so it cannot send again what the node has lost
            while dice.random() < 0.25:
                node.start(wait=False)
                time.sleep(dice.uniform(0, 0.12))
                node.kill()
            node.start()
            files.check({commit.id for commit in ledger.commits()})
            source.resume()
            ledger.wait_commits(4)
        wait_for(lambda: ledger.lost(replica), [], 120)  # without load, or it might fall behind for good
    stopping.set()
    large_rows.result(60)

    check_log_is_compressed(node, source)
    wait_until(replica.replicates)
    replica.catch_up(source)
    node.wait_files_equal(source)
    ledger.check(replica)
    assert replica.content() == source.content()
    assert source.gtids() == replica.gtids() == node.gtids(source)
    assert [source.semi_sync()[name] for name in ("no_tx", "no_times", "status")] == [0, 0, "ON"]
