"""A source that answers but cannot commit is replaced, unless it is only busy."""

import collections
import contextlib
import os
import random
import threading
import time

import pytest

from harness import (
    BOTH,
    MARIADB,
    MYSQL,
    PASSWORD,
    Power,
    SickDisk,
    SqlError,
    Topology,
    Volumes,
    flavours,
    holds_for,
    now,
    wait_until,
)
from harness.bench import Sysbench, room_for_load
from harness.ledger import OK
from harness.probe import kinds, wait_proofs

pytestmark = pytest.mark.background

MINUTES = float(os.environ.get("HOLDFAST_MINUTES", 30))


def managed(topology, stall=8):
    topology.enable_failover()
    topology.set(f"failover_stall={stall}")
    wait_proofs(topology.cluster)
    return topology


@contextlib.contextmanager
def backup_lock(source):
    with source.connect(timeout=600) as session:
        session.sql(
            "BACKUP STAGE START; BACKUP STAGE BLOCK_COMMIT" if source.is_mariadb else "FLUSH TABLES WITH READ LOCK"
        )
        yield


def is_calm(topology):
    return not topology.change()["number"] and not kinds(topology.cluster) & {"loss_window", "commits_return_early"}


@flavours(full=MARIADB, soak=BOTH)
def test_a_hung_disk_causes_a_failover_and_a_backup_lock_does_not(world):
    topology = Topology(world, gates=True)
    old = topology.source
    old.stop()
    disk = SickDisk(world, old)
    old.start()
    managed(topology).load()
    with backup_lock(old):
        holds_for(lambda: is_calm(topology) and "source_disk_hangs" not in kinds(topology.cluster), 16)
    wait_proofs(topology.cluster)

    disk.hang()
    topology.wait_failover()
    old.kill()
    disk.heal()
    topology.bring_back(old)
    topology.check_all_equal()


@flavours(full=MARIADB, soak=BOTH)
def test_readers_that_commit_during_a_backup_lock_cause_no_failover(world):
    topology = managed(Topology(world, gates=True), stall=4)
    stopping = threading.Event()
    world.cleanup.callback(stopping.set)

    def read(session):
        while not stopping.is_set():
            session.sql("BEGIN; SELECT 1 FROM hf_load.commits; COMMIT;" * 50)

    with backup_lock(topology.source):
        for _ in range(80):
            threading.Thread(target=read, args=[topology.source.connect()], daemon=True).start()
        holds_for(lambda: is_calm(topology) and "source_disk_hangs" not in kinds(topology.cluster), 25)
        stopping.set()


@flavours(full=MYSQL, soak=BOTH)
def test_a_frozen_file_system_causes_a_failover(world):
    """The server cannot create a temporary table either."""
    power = Power(world)
    topology = managed(Topology(world, gates=True, network=power.network))
    topology.load()
    with power.frozen(topology.source):
        topology.wait_failover()


@flavours(full=MARIADB, soak=BOTH)
def test_a_new_source_whose_disk_hangs_before_it_is_writable_is_replaced(world):
    topology = Topology(world, gates=True, cables=True)
    disks = {}
    for server in topology.heir, topology.third:
        server.stop()
        disks[server] = SickDisk(world, server)
        server.start()
        wait_until(server.replicates)
    old = managed(topology).source
    topology.load()
    resets = {server: topology.cables[server].hold(matching="^RESET .* ALL") for server in disks}
    old.kill()
    chosen = wait_until(lambda: next((server for server, reset in resets.items() if reset.statement), None))
    assert topology.change()["step"] == "final"
    disks[chosen].hang()
    for reset in resets.values():
        reset.release()
    wait_until(lambda: (change := topology.change())["step"] == "done" and change["from"] == chosen.address, 90)
    topology.update_roles()
    world.ledger.wait_commits()
    chosen.kill()
    disks[chosen].heal()
    for server in old, chosen:
        topology.bring_back(server)
    topology.check_all_equal()


@flavours(full=MARIADB)
def test_a_stuck_promotion_continues_if_the_server_commits_or_cannot_be_replaced(world):
    topology = managed(Topology(world, gates=True, cables=True), stall=4)
    chosen, cable = topology.heir, topology.cables[topology.heir]
    topology.ops("set", chosen, "--priority", "10")
    resets = [cable.fail(n, matching="^RESET .* ALL") for n in range(1, 100)]
    topology.source.kill()
    wait_until(lambda: resets[0].statement)
    while not resets[7].statement:  # an administrator writes despite read_only
        assert int(topology.change()["number"]) == 1
        chosen.sql(f"INSERT INTO hf_load.commits VALUES ({next(world.ledger.ids)}, 0, ''); DO SLEEP(0.2)", timeout=10)
    topology.third.kill()
    holds_for(lambda: int(topology.change()["number"]) == 1, 15)
    cable.faults.clear()
    wait_until(lambda: topology.change()["step"] == "done", 30)
    assert topology.cluster.variable("source") == chosen.address


@flavours(full=MARIADB, soak=BOTH)
def test_a_full_binlog_disk_of_an_idle_source_causes_a_failover(world):
    topology = Topology(world, gates=True)
    old = topology.source
    old.stop()
    disk = SickDisk(world, old)
    old.start()
    managed(topology)
    rows = ", ".join(f"({n}, 0, '')" for n in range(100, 200))
    world.background(old.sql, f"BEGIN; INSERT INTO hf_load.commits VALUES {rows}; DO SLEEP(200)")  # not committing
    session = old.connect()
    session.sql("BEGIN; INSERT INTO hf_load.commits VALUES (1, 0, ''); DO SLEEP(12)")  # old, but small
    disk.fill_binlog()
    world.background(session.sql, "COMMIT")
    wait_until(lambda: topology.change()["step"] == "done", 90)
    wait_proofs(topology.cluster)
    old.kill()


@flavours(full=MYSQL, soak=BOTH)
def test_an_unacknowledged_probe_is_rewound(world):
    topology = managed(Topology(world, gates=True, cables=True))
    old, cluster = topology.source, topology.cluster
    commit = topology.cables[old].hold(matching="^COMMIT$")
    wait_until(lambda: commit.statement)
    leader = cluster.leader()
    for node in cluster:
        node.pause()
    commit.release()
    wait_until(old.waiting_commits)
    old.kill()
    leader.kill()
    for node in set(cluster) - {leader}:
        node.resume()
    leader.start()
    wait_until(lambda: topology.change()["step"] == "done")
    topology.update_roles()
    topology.bring_back(old)
    change = cluster.any().rows("SHOW SOURCE CHANGES")[0]
    assert change["Cut"] and not change["Tables"]
    assert [alarm["kind"] for alarm in cluster.json("alarm", "list")] == ["failover"]
    topology.check_all_equal()


class StatusWitness:
    """Compares what status says about writes with what the clients of the ledger have seen."""

    WITHIN = 12  # the promised ten seconds, and two for the test itself

    def __init__(self, topology):
        self.topology, self.seen = topology, collections.Counter()

    def check(self):
        ledger, since = self.topology.ledger, now() - self.WITHIN
        writes = self.topology.cluster.json("status")["writes"]
        self.seen[writes["state"], writes["cause"]] += 1
        tries = [each for each in ledger.tries[-2000:] if each.ended > since]
        ends = sorted(each.ended for each in tries if each.outcome == OK)
        assert ends or writes["state"] != "yes", writes
        longest_pause = max(b - a for a, b in zip([since, *ends], [*ends, now()]))
        assert longest_pause > 1 or writes["state"] != "down" or writes["cause"] == "connections", writes


@pytest.mark.soak
@pytest.mark.on_disk
@pytest.mark.timeout(MINUTES * 60 + 1200)
@pytest.mark.parametrize(
    "flavour, more",
    [
        pytest.param(MYSQL, [], id=MYSQL),
        pytest.param(MARIADB, [], id=MARIADB),
        pytest.param(MARIADB, ["--thread-handling=pool-of-threads"], id=f"{MARIADB}-pool"),
    ],
)
def test_overload_locks_and_huge_transactions_cause_no_failover(world, more):
    """The source's volume is throttled, and a neighbour saturates it."""
    network = world.network()
    Volumes(world, size=16 << 30)
    topology = Topology(world, gates=True, network=network, options=[*room_for_load(world.flavour), *more])
    managed(topology, stall="DEFAULT")
    source, cluster = topology.source, topology.cluster
    topology.set("max_binlog_total_size=1G")
    sysbench = Sysbench(world, source)
    source.sql(
        "CREATE TABLE bench.big (id INT PRIMARY KEY, n INT, filler LONGBLOB);"
        + ";".join(f"INSERT INTO bench.big VALUES ({n}, 0, REPEAT('x', 1 << 20))" for n in range(16))
    )

    source.volumes.throttle(megabytes=30)
    topology.load(source, clients=1, pause=0.1)
    witness, lock_seconds = StatusWitness(topology), [min(300, MINUTES * 10)]

    def neighbour():
        with open(source.dir / "neighbour", "wb", buffering=0) as file:
            for _ in range(3):
                for offset in range(0, 256 << 20, 128 << 20):
                    os.pwrite(file.fileno(), bytes(128 << 20), offset)
                    os.fsync(file.fileno())

    def huge_transaction():  # each UPDATE logs 32 MB
        source.sql("BEGIN;" + "UPDATE bench.big SET n = n + 1;" * 32 + "COMMIT", timeout=900)

    def backup():
        with backup_lock(source):
            time.sleep(lock_seconds.pop() if lock_seconds else 25)

    def network_stalls():
        for _ in range(5):
            network.unplug(source)
            time.sleep(1.5)
            network.heal()
            time.sleep(random.uniform(3, 5))

    def all_connections():
        with contextlib.ExitStack() as sessions:
            time.sleep(3)  # sysbench connects first
            with pytest.raises(SqlError, match="Too many connections"):
                while True:
                    sessions.enter_context(source.connect("app", password=PASSWORD))
            time.sleep(25)

    def purge():
        for server in (topology.heir, topology.third):
            server.catch_up(source, 600)
        for server in topology.servers:
            server.sql(f"PURGE BINARY LOGS TO '{server.position()[0]}'")
            world.run("fstrim", server.dir, quiet=True)  # or the images grow to their full size

    end = now() + MINUTES * 60
    while now() < end:
        for trouble in (huge_transaction, backup, network_stalls, all_connections):
            work = [world.background(each) for each in (trouble, neighbour, lambda: sysbench.run(128, 30, 900))]
            while not all(each.done() for each in work):
                assert is_calm(topology)
                witness.check()
                time.sleep(1)
            for each in work:
                each.result()
        purge()
    print("status has said:", dict(witness.seen))
    wait_proofs(cluster)
    assert is_calm(topology) and not cluster.json("alarm", "list")
    assert "failover: promoting" not in cluster.log_text()
