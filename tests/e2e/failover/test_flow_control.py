"""max_candidate_lag slows down a source that is faster than its best candidate, and no other source."""
import re
import time

import pytest

from harness import (BOTH, MARIADB, MYSQL, NEWEST, SickDisk, Unattended, Uploads, flavours, holds_for, limit, now,
                     wait_for, wait_until)
from harness.backups import backup_words
from harness.bench import Sysbench, room_for_load
from harness.probe import kinds, stray_ack, wait_proofs
from harness.relaxed import RELAXED, syncs
from harness.topology import PARALLEL_APPLIERS

pytestmark = pytest.mark.background

ONE_APPLIER = "loose-slave_parallel_threads = 0\nloose-replica_parallel_workers = 1"


def delayed_seconds(cluster):
    return sum(float(node.sql("SHOW STATUS LIKE 'Holdfast_flow_control_seconds'")[0][1]) for node in cluster)


class Paced(Unattended):
    """`heir` is the only candidate. Its disk decides how fast it applies."""

    def __init__(self, world, max_lag=1):
        super().__init__(world, config=ONE_APPLIER)
        self.disk = SickDisk(world, self.heir)
        self.heir.restart()
        self.wait_whole()
        self.ops("set", self.third, "--no-candidate")
        self.set(f"max_candidate_lag={max_lag}")
        time.sleep(4)  # the leader begins to measure

    def overload(self):
        """The candidate applies at most 50 transactions per second, and the clients try 150."""
        self.disk.slow(0.01)
        return self.load(self.source, clients=3, pause=0.015)

    def rate(self):
        return int(self.cluster.leader().variables()["flow_control_rate"])

    def delayed(self):
        return delayed_seconds(self.cluster)

    def backlog(self):
        count = "SELECT COUNT(*) FROM hf_load.commits"
        return self.source.value(count) - self.heir.value(count)


@flavours(default=MARIADB, soak=NEWEST)
def test_it_acts_only_for_the_best_candidate_and_is_shown(world):
    t = Paced(world, max_lag=0)
    t.overload()
    wait_until(lambda: t.backlog() > 150)
    assert t.delayed() == 0 and t.cluster.json("status")["flow_control_rate"] == 0
    assert "flow control" not in t.cluster.holdfast("status", check=False).out

    t.set("max_candidate_lag=1")
    wait_until(lambda: t.cluster.followers()[0].status()["flow_control_rate"] > 0)
    assert re.search(r"flow control: limiting the source to \d+ commits/s", t.cluster.holdfast("status", check=False).out)
    wait_until(lambda: t.backlog() < 50, 120)
    for metric in ("rate", "seconds_total"):
        wait_until(lambda: re.search(rf"(?m)^holdfast_flow_control_{metric}\S* [1-9]", t.cluster.leader().get("/metrics").text))

    t.set("max_candidate_lag=0")
    wait_for(t.rate, 0)
    t.set("max_candidate_lag=1")
    wait_until(t.rate)
    t.ops("set", t.third, "--candidate")
    wait_until(lambda: t.backlog() > 300 and not t.rate())


@flavours(full=MARIADB, soak=NEWEST)
def test_the_longest_delay_misleads_neither_the_probe_nor_the_failover_nor_the_leader(world):
    t = Paced(world)
    t.set("failover_stall=1")
    leader, term = t.cluster.leader(), t.cluster.leader().variables()["term"]
    t.disk.slow(0.015)
    t.load(t.source, clients=24)  # too many to be held to the candidate's rate
    wait_until(t.rate)
    before = leader.variables()
    for _ in range(8):
        wait_proofs(t.cluster)
        status = leader.variables()
        assert (status["protected"], status["source_stalled"], status["term"]) == ("yes", "no", term), kinds(t.cluster)
    delayed, acks = (float(status[name]) - float(before[name]) for name in ("flow_control_seconds", "acks"))
    assert 0.03 < delayed / acks < 0.1
    assert t.change_number() == 0
    if t.source.is_mariadb:
        with stray_ack(world, t.cluster, t.source):
            t.cluster.wait_variable("protected", "^no$")


@flavours(full=[MARIADB], soak=[MYSQL])
def test_a_stopped_or_hung_or_dead_or_restarted_candidate_is_ignored(world):
    t = Paced(world)
    t.overload()

    def check_release(fault, *arguments):
        wait_until(t.rate)
        fault(*arguments)
        wait_for(t.rate, 0, limit(5))
        holds_for(lambda: not t.rate(), 2)

    check_release(t.heir.sql, "STOP REPLICA SQL_THREAD")
    t.heir.sql("START REPLICA")
    check_release(t.heir.pause)
    t.heir.resume()
    catch_up_at_full_speed(t)
    check_release(t.switch_off, t.heir)
    t.switch_on(t.heir)
    t.wait_state(t.heir, "replica")
    wait_until(t.heir.replicates)
    holds_for(lambda: not t.rate() and t.backlog() > 100, 12)
    catch_up_at_full_speed(t)
    wait_until(t.rate)


def catch_up_at_full_speed(t):
    t.disk.heal()
    t.heir.catch_up(t.source)
    time.sleep(5)
    t.disk.slow(0.01)


@flavours(full=MARIADB, soak=BOTH)
def test_lag_from_ddl_or_a_large_transaction_is_ignored(world):
    t = Paced(world)
    t.source.sql("CREATE TABLE hf_load.big (id INT AUTO_INCREMENT PRIMARY KEY, n INT); INSERT INTO hf_load.big (n) VALUES (0);"
                 + "INSERT INTO hf_load.big (n) SELECT n FROM hf_load.big;" * 15)
    t.heir.catch_up(t.source)
    t.disk.slow(0.003)  # so that the leader sees it work off the backlog
    t.load(t.source, clients=1, pause=0.04)
    for statement in ("ALTER TABLE hf_load.big ADD INDEX (n)", "UPDATE hf_load.big SET n = n + 1"):
        with t.heir.connect() as reader:  # makes the statement take long on any machine
            reader.sql("BEGIN; SELECT * FROM hf_load.big ORDER BY id DESC LIMIT 1 LOCK IN SHARE MODE")
            t.source.sql(statement)
            wait_until(lambda: t.backlog() > 150)
        wait_until(lambda: t.backlog() < 5)
        assert t.delayed() == 0


@flavours(full=[MARIADB], soak=[MYSQL])
def test_lag_during_a_backup_is_ignored(world):
    t = Paced(world)
    Uploads(world, t.cluster).set()
    t.set("backup_rate=100K")
    backup = world.start(*t.cluster.any().command(*backup_words(t.heir)), log="backup.log")
    wait_for(lambda: [row["state"] for row in t.cluster.json("backup", "list")], ["running"])
    t.overload()
    wait_until(lambda: t.backlog() > 300 or t.delayed())
    assert backup.running and t.delayed() == 0


@flavours(full=MYSQL)  # a source that skips its syncs outruns its candidates
@pytest.mark.timeout(600)
@pytest.mark.alone
def test_a_source_is_replaced_quickly_after_a_minute_of_64_writers(world):
    """Run it with -s to see the figures."""
    disks = SickDisk(world)
    t = Unattended(world, config=PARALLEL_APPLIERS, options=room_for_load(world.flavour))
    bench = Sysbench(world, t.source)
    wait_until(lambda: t.set("durability=cluster") or True)
    wait_for(lambda: syncs(t.source), RELAXED, limit(60))
    disks.slow(0.001)

    def rows(server):
        return server.value("SELECT MAX(id) FROM bench.sbtest1")

    def applied():
        return max(rows(t.heir), rows(t.third))

    def measure(count, seconds):
        began, before = now(), count()
        time.sleep(seconds)
        return (count() - before) / (now() - began)

    def start_writers():
        return world.start(*bench.command, "--threads=64", "--time=0", "run", log="sysbench.log")

    # What the candidate can apply: its rate with a backlog, while the source runs freely on the same processors.
    writers = start_writers()
    time.sleep(2)
    capacity = measure(applied, 10)
    free_lag = (rows(t.source) - applied()) / capacity
    writers.stop()
    for replica in (t.heir, t.third):
        replica.catch_up(t.source)

    t.set("max_candidate_lag=1")
    wait_for(lambda: syncs(t.source), RELAXED, limit(60))
    t.load(clients=1)
    time.sleep(2)
    start_writers()
    rate = measure(lambda: rows(t.source), 60)
    lag = (rows(t.source) - applied()) / rate
    delayed = delayed_seconds(t.cluster)
    durability = t.cluster.variable("durability")
    old, killed = t.source, now()
    t.switch_off(old)
    t.wait_writes()
    pause = next(commit.ended for commit in t.ledger.commits(killed) if commit.target is not old) - killed
    t.wait_failover()
    print(f"\n{world.flavour} without flow control: the candidate applies {capacity:.0f}/s, and lags {free_lag:.1f} s after 12 s"
          f"\n{world.flavour} with flow control: {rate:.0f} commits/s ({rate / capacity:.0%}), ACKs delayed for {delayed:.0f} s, "
          f"lag {lag:.1f} s, durability {durability}, replaced in {pause:.2f} s")
    t.loads[0].stop()
    t.ledger.check(t.source)
    assert rate >= 0.8 * capacity / limit(1)
    if capacity < 64 * 10:
        pytest.skip("this machine is too slow: a delay of 100 ms cannot hold 64 writers to the candidate's rate")
    assert pause < limit(3)
