"""Managed mode as an application sees it, under random faults: crashes, power cuts, partitions, faults that last,
switchovers and rotations of the secrets, all during DDL. The exception is a power cut on MariaDB, because DDL can then
damage a server so that it needs an operator (docs/limits.md#replica-repair).

Everything is on: archive, backups, verification, rebuilds, and on MySQL durability=cluster. A pool with a query
timeout writes through the generated HAProxy configuration, and pauses only when memory is measured. Debezium and
`holdfast log show` read. No commit may be lost, no operator may be needed, no pause may exceed the promise, and
nothing may accumulate.

HOLDFAST_SEED repeats the choice of faults. HOLDFAST_MINUTES and HOLDFAST_MEGABYTES shorten a run.
"""

import collections
import contextlib
import itertools
import json
import os
import random
import re
import statistics
import time

import pytest

from consumers.inventory import Inventory
from consumers.test_debezium import Debezium, alter_schema
from failover.test_nemesis import PROMISE, Faults
from harness import BOTH, MARIADB, MYSQL, MYSQL_9_7, PASSWORD, flavours, limit, now, printed_file, wait_for, wait_until
from harness.application import Pool
from harness.backups import backup_words
from harness.footprint import own_memory
from harness.haproxy import Haproxy
from harness.ledger import OK, Load, ids_on
from harness.programs import built
from harness.relaxed import DdlLoad, Powered, Relaxed

pytestmark = [pytest.mark.background, pytest.mark.on_disk]  # MySQL needs about 30 GB

SIZES = {MYSQL: (60, 2000), MYSQL_9_7: (60, 2000), MARIADB: (60, 200)}  # minutes, and megabytes of data
BACKUPS = 4  # that become due in a run
HEALING = 600  # seconds in which a server is rebuilt, catches up and is verified, while the clients keep writing
RESTING = 35  # seconds in which an idle node drops its Raft log and returns its free memory
# The logs and the clients' tables grow, and so do the files that docs/managed-mode.md#the-gate says are kept for the operator.
EXPECTED_FILES = re.compile(r"mysql-bin\.|/hf_|/hf@|/inventory/|/\.holdfast/old-|/#innodb")


def fill_ballast(topology, megabytes):
    source = topology.source
    source.sql(
        "CREATE DATABASE ballast; GRANT ALL ON ballast.* TO app; USE ballast; CREATE TABLE numbers (n INT PRIMARY KEY); "
        f"INSERT INTO numbers VALUES {', '.join(f'({n})' for n in range(5000))}; "
        "CREATE TABLE t (id INT PRIMARY KEY, n INT NOT NULL, bytes VARBINARY(1000))"
    )
    for first in range(0, megabytes * 1000, 5000):
        source.sql(f"INSERT INTO ballast.t SELECT {first} + n, 0, REPEAT(RANDOM_BYTES(250), 4) FROM ballast.numbers")
        for replica in topology.heir, topology.third:
            replica.catch_up(source)


def descriptors_by_kind(pid):
    kinds = collections.Counter()
    for entry in os.scandir(f"/proc/{pid}/fd"):
        with contextlib.suppress(FileNotFoundError):
            kinds[re.split(r"[-:.\d]", os.path.basename(os.readlink(entry)))[0]] += 1
    return kinds


class Application:
    """One machine with HAProxy, a connection pool and Debezium. Only Debezium is ever restarted."""

    def __init__(self, world, topology):
        place, self.topology = topology.power.network.place(), topology
        self.inventory = Inventory(topology, reader_host="10.77.%")
        topology.source.sql("CREATE TABLE inventory.commits LIKE hf_load.commits")
        topology.busy_schemas.append("inventory")
        self.haproxy = Haproxy(world, topology, place)
        self.pool = Pool(world, self.haproxy.writers.number, place, database="inventory", query_timeout=2)
        self.debezium, self.restarts = Debezium(world, place=place), 0
        self.start_debezium()
        self.debezium.wait_streaming(self.inventory.start(clients=1))

    def start_debezium(self):
        self.debezium.start(self.topology.cluster[1], printed_file("readers.md", "connect.keep.alive.interval.ms=5000"))

    def supervise_debezium(self):
        """It exits if its node is still unreachable when it reconnects, so the guide asks for a supervisor."""
        if not self.debezium.process.running:
            failure = self.debezium.process.output.rpartition("Engine has failed")[2]
            assert re.search(r"java\.net\.\w+Exception|java\.io\.EOFException", failure), (
                "Debezium has given up for another reason"
            )
            self.restarts += 1
            self.start_debezium()

    def outage(self, since):
        """The longest time in which the pool had no commit."""
        ends = [since, *sorted(t.ended for t in self.pool.tries[:] if t.outcome == OK and t.ended > since), now()]
        return max(later - earlier for earlier, later in itertools.pairwise(ends))

    def check_no_commit_is_lost(self):
        returned = {t.id for t in self.pool.tries[:] if t.outcome == OK}
        assert not returned - {row[0] for row in self.topology.source.sql("SELECT id FROM inventory.commits")}

    @contextlib.contextmanager
    def resting(self):
        self.inventory.stop()
        self.pool.process.pause()
        yield
        self.pool.process.resume()
        self.inventory.start(clients=1)
        self.pool.wait_commits()

    def check_the_end(self):
        self.pool.stop()
        self.inventory.stop()
        self.check_no_commit_is_lost()
        self.supervise_debezium()
        self.debezium.copy.wait_equal(self.inventory.tables(), limit(300))
        assert self.debezium.copy.snapshot_rows < self.inventory.rows * 2  # one snapshot only


class Soak:
    def __init__(self, world, minutes, megabytes):
        world.gates_verify = True
        kind = Powered if world.flavour == MARIADB else Relaxed
        self.world, self.topology, self.rows = world, kind(world, backups=True), megabytes * 1000
        topology, cluster = self.topology, self.topology.cluster
        self.seed = int(os.environ.get("HOLDFAST_SEED") or random.randrange(10**6))
        self.dice, self.faults = random.Random(self.seed), Faults(topology, topology.power)
        self.counts, self.backup, self.pauses, self.healings = collections.Counter(), None, [], []
        self.rotations = itertools.cycle(self.dice.sample(["secret", "accounts", "certificates", "archive-key"], 4))
        topology.set("failover_pause=0")  # flap protection is outside the promise
        fill_ballast(topology, megabytes)
        topology.twin.replicate_from(cluster[1], user="twin")
        topology.twin.catch_up(topology.source, 1800)
        assert self.start_backup().wait(1800) == 0
        topology.set(f"backup_interval={int(minutes * 60 / BACKUPS)}")
        topology.set("verify_interval=60")
        # A rebuilt server must be verified within HEALING seconds. At the default rate, that takes twenty minutes
        # for 2 GB, and has taken ten for 200 MB near the end of a run.
        topology.set("verify_rate=40")
        cluster.holdfast("user", "add", "cdc", "--role", "replica,monitor", "--hold", "1d", input=PASSWORD)
        self.reader = world.start(
            *topology.twin.place.enter,
            built("holdfast"),
            "--host",
            cluster[1].address,
            "--user",
            "cdc",
            "--format",
            "json",
            "log",
            "show",
            "--follow",
            "--since",
            "1d",
            "--wait",
            "10m",
            "--table",
            "hf_load.commits",
            log="cdc.log",
            env={"HOLDFAST_PASSWORD": PASSWORD},
        )
        self.application = Application(world, topology)

    def start_backup(self, *words, server=None):
        """It runs on a replica's machine, so a power cut ends it."""
        server = server or self.topology.third
        return self.world.start(
            *server.place.enter,
            built("holdfast"),
            "--dir",
            server.dir / "etc",
            *backup_words(server, *words),
            log="backups.log",
        )

    def run_backup_timers(self):
        """Each backup host also fetches new certificates then, and replaces its password after a rotation."""
        for server in self.topology.servers:
            self.start_backup("--if-due", server=server).wait(1800)

    def rotation(self, secret):
        """Returns a fault that runs the command, and a function that repeats it if the other faults have ended it."""
        topology, commands, key = self.topology, [], self.world.dir / f"archive-{self.counts['rounds']}.key"
        words = ["rotate", secret, *{"accounts": ["--db-user", "ops"], "archive-key": [key]}.get(secret, [])]

        def secret_is_rotated(faults, dice):
            commands.append(faults.start_command(dice, *words))
            yield 0

        def finish():
            if commands[0].wait(limit(400)):
                self.counts.update(["repeated rotations"])
                topology.cluster.holdfast(*words, timeout=limit(400))
            if secret == "archive-key":
                topology.uploads.options = ["--key-file", key]

        return secret_is_rotated, finish

    def rotate_certificates(self):
        """HAProxy must know the next certificates before the nodes use them. So must the backup hosts."""
        cluster, haproxy = self.topology.cluster, self.application.haproxy
        command = self.world.start(*cluster.any().command("rotate", "certificates", "--yes"), log="certificates.log")
        wait_until(lambda: cluster.holdfast("member", "certificates", quiet=True).out.count("BEGIN CERTIFICATE") == 6)
        haproxy.reload()
        while command.running:
            self.run_backup_timers()
        assert command.wait() == 0
        haproxy.reload()

    def play_round(self):
        topology, application, dice, rows = self.topology, self.application, self.dice, self.rows

        class BallastLoad(Load):
            def commit(self, session, client, target):
                session.sql(f"UPDATE ballast.t SET n = n + 1 WHERE id = {random.randrange(rows)}")

        self.world.note(f"==== round {self.counts['rounds'] + 1} of HOLDFAST_SEED={self.seed}")
        assert self.reader.running, "the reader has given up"
        application.supervise_debezium()
        if isinstance(topology, Relaxed):
            topology.wait_relaxed()
        if not (self.backup and self.backup.running):
            self.backup = self.start_backup("--if-due")
        number, finish = self.counts["rounds"], lambda: None
        # A lasting fault may take one candidate away, and a server that was rebuilt is none until it is verified.
        is_verified = all(topology.record(server)["Data"] == "trusted" for server in (topology.heir, topology.third))
        lasts = is_verified and number % 4 != 2 and self.counts["lasting faults"] * 4 < number
        self.counts.update(["lasting faults"] * lasts)
        kinds = (
            [dice.choice(Faults.UNATTENDED_KINDS)]
            if lasts
            else dice.choices(Faults.KINDS + Faults.POWER_KINDS, k=dice.randint(1, 3))
        )
        if number % 4 == 2:
            secret = next(self.rotations)
            kind, finish = (None, self.rotate_certificates) if secret == "certificates" else self.rotation(secret)
            kinds += [kind] * bool(kind)
            self.counts.update(["rotations"])

        began = now()
        alter_schema(application.inventory, number)
        has_ddl = self.world.flavour != MARIADB or not set(kinds) & set(Faults.POWER_KINDS)
        if not has_ddl:
            for replica in topology.heir, topology.third:
                replica.catch_up(topology.source)
            topology.power.sync()
        self.counts.update(["rounds with DDL"] * has_ddl)
        topology.loads.append(BallastLoad(topology.ledger, topology.servers, clients=1, pause=0.05, timeout=2))
        topology.work(has_ddl)
        storms = [load for load in topology.loads if isinstance(load, DdlLoad)]
        self.faults.play_round(dice, kinds)
        healed = now()
        topology.wait_writes()
        application.pool.wait_commits(seconds=limit(60))
        for storm in storms:
            storm.pause = 1  # it was for the faults to hit
        topology.wait_whole(seconds=HEALING)
        self.healings.append(now() - healed)
        finish()
        topology.wait_whole()
        application.pool.wait_commits()
        # The promise needs a majority and a candidate, which overlapping faults can take away until they end.
        self.pauses.append((application.outage(began), application.outage(began if lasts else healed)))
        self.world.note(
            "the pool's longest pause, and the part that counts: {:.1f} s, {:.1f} s".format(*self.pauses[-1])
        )
        assert self.pauses[-1][1] <= limit(PROMISE)
        application.check_no_commit_is_lost()
        self.counts.update(rounds=1, rebuilds=topology.check())
        topology.check_one_source()

    def footprint(self, node):
        """The node is always measured as the leader, which has more connections than a follower."""
        cluster = self.topology.cluster
        wait_until(lambda: cluster.leader() is node or cluster.holdfast("member", "lead", str(node.id)), limit(30))
        self.topology.wait_whole()
        descriptors = descriptors_by_kind(node.process.pid)
        usage = collections.Counter(descriptors=descriptors.total())
        # A backup that loses power leaves its directory, which the next one removes.
        assert len(os.listdir(self.world.dir / "staging")) <= 2
        for top in self.topology.power.disks:
            for folder, _, names in os.walk(top):
                usage[f"files of {top.name}"] += sum(not EXPECTED_FILES.search(f"{folder}/{name}") for name in names)
        self.world.note("the footprint:", dict(usage), dict(descriptors), own_memory(node.process.pid) >> 10, "kB")
        return usage

    def memory_at_rest(self, node):
        """Under load, a node has some tens of megabytes of its Raft log in memory, which would hide a leak."""
        with self.application.resting():
            time.sleep(RESTING)
            kilobytes = own_memory(node.process.pid) >> 10
        self.world.note("the memory at rest:", kilobytes, "kB")
        return kilobytes

    def ids_read(self):
        ids = []
        for line in self.reader.log.read_text().splitlines():
            with contextlib.suppress(ValueError):  # a warning, or half a line
                if (change := json.loads(line)).get("type") == "insert":
                    ids.append(next(iter(change["after"].values())))
        return sorted(ids)

    def check_the_end(self):
        topology = self.topology
        self.application.check_the_end()
        topology.busy_schemas.clear()
        topology.check()
        wait_until(
            lambda: self.ids_read() == sorted(ids_on(topology.source)), limit(60), "the CDC reader has each commit once"
        )
        assert (
            len(
                {
                    server.sql("CHECKSUM TABLE ballast.t", timeout=900)[0]
                    for server in (*topology.servers, topology.twin)
                }
            )
            == 1
        )
        self.backup.wait(1800)
        self.start_backup().wait(1800)
        self.run_backup_timers()
        assert not list((self.world.dir / "staging").iterdir())
        topology.acknowledge_failovers()
        wait_for(
            lambda: [problem["text"] for problem in topology.cluster.json("status")["problems"]], [], limit(HEALING)
        )
        topology.uploads.offline("verify", timeout=900)


def check_growth(samples):
    """Compares the last third of the rounds with the first."""
    third = max(len(samples) // 3, 1)
    for name in samples[-1]:
        early, late = max(s[name] for s in samples[:third]), statistics.median_low(s[name] for s in samples[-third:])
        print(f"{name}: at most {early} at first, typically {late} at the end")
        assert late <= early + 10, name


@pytest.mark.timeout(3 * 3600)
@flavours(soak=BOTH)
def test_everything_under_random_faults(world):
    minutes, megabytes = SIZES[world.flavour]
    minutes = float(os.environ.get("HOLDFAST_MINUTES", minutes))
    soak = Soak(world, minutes, int(os.environ.get("HOLDFAST_MEGABYTES", megabytes)))
    # A leak shows only in a process that lives long. One node is therefore never killed until the last quarter.
    survivor, samples, kilobytes, began = soak.topology.cluster[3], [], [], now()
    soak.faults.busy.add(survivor)
    for quarters in 1, 3:
        while now() < began + minutes * 15 * quarters:
            soak.play_round()
            samples.append(soak.footprint(survivor))
        kilobytes.append(soak.memory_at_rest(survivor))
    soak.faults.busy.remove(survivor)
    while now() < began + minutes * 60:
        soak.play_round()
    print(
        f"HOLDFAST_SEED={soak.seed}: {world.flavour}, {dict(soak.counts)}, {soak.topology.power.cuts} power cuts, "
        f"{soak.topology.number} source changes, {len(world.ledger.commits())} commits"
    )
    pool, (whole, counted) = soak.application.pool, zip(*soak.pauses)
    print(
        f"the pool: {len(pool.tries) - len(pool.errors())} commits, {len(pool.errors())} errors; its pause in a round: median "
        f"{statistics.median(whole):.1f} s, longest {max(whole):.1f} s, longest under the promise {max(counted):.1f} s"
    )
    print(
        f"a failover was ready again after {statistics.median(soak.healings):.0f} s, at most {max(soak.healings):.0f} s"
    )
    print(f"Debezium was restarted {soak.application.restarts} times")
    soak.check_the_end()
    check_growth(samples)
    print(f"memory at rest: {kilobytes[0]:.0f} kB after the first quarter, {kilobytes[1]:.0f} kB after the third")
    assert kilobytes[1] <= kilobytes[0] + 4096
