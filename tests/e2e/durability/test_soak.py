"""Random faults and power cuts in managed mode with everything on: archive, backups, verification, a CDC reader, and
on MySQL durability=cluster. No commit may be lost, no operator may be needed, and nothing may accumulate.

HOLDFAST_SEED repeats the choice of faults. HOLDFAST_MINUTES and HOLDFAST_MEGABYTES shorten a run.
"""
import collections
import contextlib
import json
import os
import random
import re
import statistics

import pytest

from failover.test_nemesis import Faults
from harness import BOTH, MARIADB, MYSQL, PASSWORD, flavours, limit, now, wait_for, wait_until
from harness.backups import backup_words
from harness.footprint import own_memory
from harness.ledger import Load, ids_on
from harness.programs import built
from harness.relaxed import CountedLoad, Powered, Relaxed

pytestmark = pytest.mark.background

SIZES = {MYSQL: (60, 2000), MARIADB: (20, 200)}  # minutes, and megabytes of data
BACKUPS = 4  # that become due in a run
# The logs themselves grow, and so do the files that docs/gate.md says are kept for the operator.
EXPECTED_FILES = re.compile(r"mysql-bin\.|/hf_|/hf@|/\.holdfast/old-|/#innodb")


def fill_ballast(topology, megabytes):
    source = topology.source
    source.sql("CREATE DATABASE ballast; GRANT ALL ON ballast.* TO app; USE ballast; CREATE TABLE numbers (n INT PRIMARY KEY); "
               f"INSERT INTO numbers VALUES {', '.join(f'({n})' for n in range(5000))}; "
               "CREATE TABLE t (id INT PRIMARY KEY, n INT NOT NULL, bytes VARBINARY(1000))")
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


class Soak:
    def __init__(self, world, minutes, megabytes):
        kind = Powered if world.flavour == MARIADB else Relaxed
        self.world, self.topology, self.rows = world, kind(world, backups=True), megabytes * 1000
        topology, cluster = self.topology, self.topology.cluster
        self.seed = int(os.environ.get("HOLDFAST_SEED") or random.randrange(10 ** 6))
        self.dice, self.faults = random.Random(self.seed), Faults(topology, topology.power)
        self.counts, self.backup = collections.Counter(), None
        fill_ballast(topology, megabytes)
        topology.twin.replicate_from(cluster[1], user="twin")
        topology.twin.catch_up(topology.source, 1800)
        assert self.start_backup().wait(1800) == 0
        topology.set(f"backup_interval={int(minutes * 60 / BACKUPS)}")
        topology.set("verify_interval=60")
        cluster.holdfast("user", "add", "cdc", "--role", "replica,monitor", "--hold", "1d", input=PASSWORD)
        self.reader = world.start(*topology.twin.place.enter, built("holdfast"), "--host", cluster[1].address, "--user", "cdc",
                                  "--format", "json", "log", "show", "--follow", "--since", "1d", "--wait", "10m",
                                  "--table", "hf_load.commits", log="cdc.log", env={"HOLDFAST_PASSWORD": PASSWORD})

    def start_backup(self, *words):
        """It runs on a replica's machine, so a power cut ends it."""
        server = self.topology.third
        return self.world.start(*server.place.enter, built("holdfast"), "--dir", server.dir / "etc", *backup_words(server, *words),
                                log="backups.log")

    def play_round(self):
        topology, dice, rows = self.topology, self.dice, self.rows

        class BallastLoad(Load):
            def commit(self, session, client, target):
                session.sql(f"UPDATE ballast.t SET n = n + 1 WHERE id = {random.randrange(rows)}")

        self.world.note(f"==== round {self.counts['rounds'] + 1} of HOLDFAST_SEED={self.seed}")
        assert self.reader.running, "the CDC reader has given up"
        if isinstance(topology, Relaxed):
            topology.wait_relaxed()
        if not (self.backup and self.backup.running):
            self.backup = self.start_backup("--if-due")
        kinds = dice.choices(Faults.KINDS + Faults.POWER_KINDS, k=dice.randint(1, 3))
        topology.loads.append(BallastLoad(topology.ledger, topology.servers, clients=1, pause=0.05, timeout=2))
        topology.work(ddl=not topology.source.is_mariadb)  # see docs/limits.md: a crash during DDL may need an operator
        self.faults.play_round(dice, kinds)
        topology.wait_writes()
        topology.rest()  # a relaxed source outruns its durable replicas under the full load, so they would never be ready
        topology.loads.append(CountedLoad(topology.ledger, topology.servers, clients=1, pause=0.1, timeout=2))
        topology.wait_whole(seconds=90 + rows / 5000)
        topology.wait_writes()
        self.counts.update(rounds=1, rebuilds=topology.check())
        topology.check_one_source()

    def footprint(self, node):
        """The node is always measured as the leader, which has more connections than a follower."""
        cluster = self.topology.cluster
        wait_until(lambda: cluster.leader() is node or cluster.holdfast("member", "lead", str(node.id)), limit(30))
        self.topology.wait_whole()
        descriptors = descriptors_by_kind(node.process.pid)
        usage = collections.Counter(kilobytes=own_memory(node.process.pid) >> 10, descriptors=descriptors.total())
        # A backup that loses power leaves its directory, which the next one removes.
        assert len(os.listdir(self.world.dir / "staging")) <= 2
        for top in self.topology.power.disks:
            for folder, _, names in os.walk(top):
                usage[f"files of {top.name}"] += sum(not EXPECTED_FILES.search(f"{folder}/{name}") for name in names)
        self.world.note("the footprint:", dict(usage), dict(descriptors))
        return usage

    def ids_read(self):
        ids = []
        for line in self.reader.log.read_text().splitlines():
            with contextlib.suppress(ValueError):  # a warning, or half a line
                if (change := json.loads(line)).get("type") == "insert":
                    ids.append(next(iter(change["after"].values())))
        return sorted(ids)

    def check_the_end(self):
        topology = self.topology
        wait_until(lambda: self.ids_read() == sorted(ids_on(topology.source)), limit(60), "the CDC reader has each commit once")
        assert len({server.sql("CHECKSUM TABLE ballast.t", timeout=900)[0] for server in (*topology.servers, topology.twin)}) == 1
        self.backup.wait(1800)
        self.start_backup().wait(1800)
        assert not list((self.world.dir / "staging").iterdir())
        topology.acknowledge_failovers()
        wait_for(lambda: [problem["text"] for problem in topology.cluster.json("status")["problems"]], [], limit(120))
        self.world.run(built("holdfast"), "archive", "verify", f"file://{self.world.dir}/archive", timeout=900)


def check_growth(samples):
    """Compares the last third of the rounds with the first."""
    third = max(len(samples) // 3, 1)
    for name in samples[-1]:
        early, late = max(s[name] for s in samples[:third]), statistics.median_low(s[name] for s in samples[-third:])
        print(f"{name}: at most {early} at first, typically {late} at the end")
        assert late <= early + (4096 if name == "kilobytes" else 10), name


@pytest.mark.timeout(3 * 3600)
@flavours(soak=BOTH)
def test_everything_under_random_faults(world):
    minutes, megabytes = SIZES[world.flavour]
    minutes = float(os.environ.get("HOLDFAST_MINUTES", minutes))
    soak = Soak(world, minutes, int(os.environ.get("HOLDFAST_MEGABYTES", megabytes)))
    # A leak shows only in a process that lives long. One node is therefore never killed until the last quarter.
    survivor, samples, began = soak.topology.cluster[3], [], now()
    soak.faults.busy.add(survivor)
    while now() < began + minutes * 45:
        soak.play_round()
        samples.append(soak.footprint(survivor))
    soak.faults.busy.remove(survivor)
    while now() < began + minutes * 60:
        soak.play_round()
    print(f"HOLDFAST_SEED={soak.seed}: {world.flavour}, {dict(soak.counts)}, {soak.topology.power.cuts} power cuts, "
          f"{soak.topology.number} source changes, {len(world.ledger.commits())} commits")
    soak.check_the_end()
    check_growth(samples)
