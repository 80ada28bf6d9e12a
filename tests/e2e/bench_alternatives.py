"""Compares Holdfast with a single server, semi-sync, Group Replication and Galera.

Each setup is one test, so it has the machine to itself, and a failure costs only its own row. It stores its medians
in the build directory, and speed_report.py turns them into tables and a chart. docs/speed.md describes the method.
"""

import contextlib
import json
import os
import shutil
import time
import uuid
from functools import partial
from pathlib import Path

import pytest

import speed_report
from harness import MARIADB, MYSQL_9_7, PASSWORD, SickDisk, Topology, flavours, now, wait_for, wait_until
from harness.bench import RELAXED, ROUNDS, ProcessorTime, Results, Sysbench, room_for_load
from harness.ledger import Load

SECONDS = int(os.environ.get("HOLDFAST_BENCH_SECONDS", 2))  # of one measurement; half of it without the delay
APPLIERS = 16
GALERA = Path("/usr/lib/galera/libgalera_smm.so")

# Galera's script for copying a server. The servers begin with equal data, so it only passes on the position.
NO_COPY = """#!/bin/sh
case "$*" in
*donor*) gtid=$(echo "$*" | sed 's/.*--gtid \\([^ ]*\\).*/\\1/'); echo "$gtid" >"$0.pipe"; echo "done $gtid" ;;
*) mkfifo "$0.pipe"; echo "ready 127.0.0.1:1"; cat "$0.pipe"; rm "$0.pipe" ;;
esac
"""

pytestmark = [pytest.mark.alone, pytest.mark.timeout(120 + 30 * ROUNDS * SECONDS)]


def server_options(world):
    appliers = (
        [f"--slave-parallel-threads={APPLIERS}", "--slave-parallel-mode=conservative"]
        if world.flavour.startswith("mariadb")
        else [f"--replica-parallel-workers={APPLIERS}"]
    )
    return [*room_for_load(world.flavour), *appliers]


class Setup:
    """Clients write on the first server. A commit of a single client needs at least `syncs` syncs."""

    def __init__(self, world, servers, syncs, fails_over=False):
        self.source, self.others, self.syncs, self.fails_over = servers[0], servers[1:], syncs, fails_over
        self.ledger = world.ledger
        self.settings = durability_of(self.source)
        if not world.nodes:  # a Topology has done it
            self.ledger.prepare(self.source)
        self.sysbench = Sysbench(world, self.source)
        self.source.sql(
            "CREATE TABLE bench.marks (id INT AUTO_INCREMENT PRIMARY KEY); "
            "CREATE TABLE bench.large (id INT AUTO_INCREMENT PRIMARY KEY, bytes BLOB); "
            "CREATE TABLE bench.numbers (n INT PRIMARY KEY); "
            f"INSERT INTO bench.numbers VALUES {', '.join(f'({n})' for n in range(224))}"
        )

    def lag(self):
        """Waits until the other servers have applied everything. Returns the seconds that this took."""
        began = now()
        mark = self.source.value("INSERT INTO bench.marks VALUES (); SELECT LAST_INSERT_ID()")
        for server in self.others:
            wait_for(lambda: server.value("SELECT MAX(id) FROM bench.marks"), mark, 120)
        return now() - began

    def measure(self, clients, seconds, disks, hold_appliers=False):
        wait_for(lambda: durability_of(self.source), self.settings)
        with contextlib.ExitStack() as sessions:
            for server in self.others if hold_appliers else []:
                sessions.enter_context(server.connect()).sql("LOCK TABLES bench.sbtest1 READ")
            syncs, processors = disks.delayed_syncs(), ProcessorTime()
            commits, p99 = self.sysbench.run(clients, seconds)
            busy, stolen = processors.percentages()
        assert durability_of(self.source) == self.settings, "the source's durability changed under load"
        lag = {"lag": self.lag()} if self.others else {}
        return {
            "commits": commits,
            "p99": p99,
            "busy": busy,
            "stolen": stolen,
            **lag,
            "syncs": (disks.delayed_syncs() - syncs) / (commits * seconds),
        }

    def commit_50_mb(self):
        began = now()
        self.source.sql(
            "INSERT INTO bench.large (bytes) SELECT RANDOM_BYTES(1000) FROM bench.numbers a, bench.numbers b"
        )
        return now() - began

    def pause_after_kill(self):
        """Returns the longest pause of a client, and the number of commits that the new source lacks."""
        with Load(self.ledger, [self.source, *self.others], 4, 0.01, 60):
            self.ledger.wait_commits()
            began = now()
            self.source.kill()
            self.ledger.wait_commits(seconds=120)
        return self.ledger.longest_pause(began), len(self.ledger.lost(self.ledger.commits()[-1].target))


def three_servers(world, name, *options):
    servers = [world.server(f"{name}{n}", wait=False, options=[*server_options(world), *options]) for n in (1, 2, 3)]
    for server in servers:
        server.wait_up()
    return servers


def durability_of(server):
    return tuple(server.sql("SELECT @@sync_binlog, @@innodb_flush_log_at_trx_commit")[0])


def single_server(world):
    return Setup(world, [world.server("single", options=server_options(world))], syncs=2)


def semi_sync(world, options=()):
    source, *replicas = servers = three_servers(world, "semi", *options)
    source.add_user("repl")
    source.enable_semi_sync()
    for replica in replicas:
        replica.enable_semi_sync_replica()
        replica.replicate_from(source)
    wait_for(lambda: source.semi_sync()["clients"], 2)
    return Setup(world, servers, syncs=3 if options else 2)


def holdfast(world, relaxed=False):
    topology = Topology(world, gates=True, options=server_options(world), http=False)
    topology.enable_failover()
    if relaxed:
        wait_until(lambda: topology.cluster.holdfast("setting", "set", "durability=cluster"), 20)
        wait_for(lambda: durability_of(topology.source), (0, 2))
    return Setup(world, topology.servers, syncs=2 if relaxed else 4, fails_over=True)


def group_replication(world, options=()):
    servers = three_servers(
        world,
        "group",
        *options,
        "--performance-schema=ON",
        "--plugin-load-add=group_replication.so",
        "--report-host=127.0.0.1",
        "--group-replication-start-on-boot=OFF",
        f"--group-replication-group-name={uuid.uuid4()}",
        "--group-replication-communication-stack=XCOM",
        "--group-replication-recovery-get-public-key=ON",
    )
    addresses = [f"127.0.0.1:{world.port()}" for _ in servers]
    for server, address in zip(servers, addresses):
        server.locally(
            f"CREATE USER repl IDENTIFIED BY '{PASSWORD}'; GRANT REPLICATION SLAVE, CONNECTION_ADMIN ON *.* TO repl"
        )
        server.sql(
            f"SET GLOBAL group_replication_local_address = '{address}', "
            f"GLOBAL group_replication_group_seeds = '{addresses[0]}', "
            f"GLOBAL group_replication_bootstrap_group = {int(server is servers[0])}; "
            f"START GROUP_REPLICATION USER = 'repl', PASSWORD = '{PASSWORD}'"
        )
    wait_for(
        lambda: servers[0].value(
            "SELECT COUNT(*) FROM performance_schema.replication_group_members WHERE MEMBER_STATE = 'ONLINE'"
        ),
        3,
        120,
    )
    return Setup(world, servers, syncs=0 if options else 2, fails_over=not options)


def galera(world, options=()):
    if not GALERA.exists():
        pytest.skip("Galera is not installed: tools/dev/deps install bench")
    world.file("wsrep_sst_equal", NO_COPY, 0o755)
    world.env["PATH"] += f":{world.dir}"
    first, *others = servers = three_servers(world, "galera", *options)
    addresses = [f"127.0.0.1:{world.port()}" for _ in servers]
    for server, address in zip(servers, addresses):
        server.stop()
        server.options += [
            "--wsrep-on=ON",
            f"--wsrep-provider={GALERA}",
            f"--wsrep-slave-threads={APPLIERS}",
            "--wsrep-sst-method=equal",
            "--innodb-autoinc-lock-mode=2",
            f"--wsrep-node-address={address}",
            f"--wsrep-cluster-address=gcomm://{'' if server is first else addresses[0]}",
            f"--wsrep-provider-options=gmcast.listen_addr=tcp://{address};ist.recv_addr=127.0.0.1:{world.port()}",
        ]
    first.start()
    first.stop()  # now its data has the id of the cluster
    for server in others:
        shutil.rmtree(server.dir / "data")
        shutil.copytree(first.dir / "data", server.dir / "data")
    for server in servers:
        server.start()
        wait_for(lambda: server.sql("SHOW STATUS LIKE 'wsrep_local_state_comment'")[0][1], "Synced")
    return Setup(world, servers, syncs=0 if options else 2, fails_over=not options)


def group(world, options=()):
    return (galera if world.flavour.startswith("mariadb") else group_replication)(world, options)


# Setups that are compared with each other run close together, because the speed of a virtual machine drifts.
SETUPS = {
    "holdfast_server": holdfast,
    "holdfast_cluster": partial(holdfast, relaxed=True),
    "single": single_server,
    "group_durable": group,
    "group_relaxed": partial(group, options=RELAXED),
    "semi_sync": semi_sync,
    "semi_sync_durable": partial(semi_sync, options=["--sync-relay-log=1"]),
}


@pytest.fixture(scope="module", autouse=True)
def report():
    speed_report.RESULTS.mkdir(exist_ok=True)
    yield
    print("\n" + speed_report.Report().details())


@pytest.mark.parametrize("name", SETUPS)
@flavours(soak=[MYSQL_9_7, MARIADB])
def test_setup(world, name):
    if not speed_report.exists(world.flavour, name):
        pytest.skip("durability=cluster needs MySQL")
    path = speed_report.path_of(world.flavour, name)
    path.unlink(missing_ok=True)
    disks, results = SickDisk(world), Results()
    setup = SETUPS[name](world)
    setup.sysbench.run(4, 1)  # warms the caches
    setup.lag()
    os.sync()
    seconds = {"held": SECONDS, "slow": SECONDS, "real": max(SECONDS // 2, 1)}
    loads = [("held", 1)] if world.nodes or not setup.others else []
    loads += [(disk, clients) for disk in speed_report.DISKS for clients in speed_report.CLIENTS]
    for kind, clients in loads * ROUNDS:
        disks.slow(0 if kind == "real" else 0.001)
        for what, value in setup.measure(clients, seconds[kind], disks, hold_appliers=kind == "held").items():
            results.add(name, f"{kind} {clients} {what}", value)
    figures = {column: results.median(name, column) for column in results.rows[name]}
    assert figures["slow 1 syncs"] > 0.95 * setup.syncs, "some syncs were not delayed"
    assert not setup.source.semi_sync().get("no_tx"), "the source gave up waiting for ACKs"
    figures.update(rounds=ROUNDS, seconds=seconds, cores=os.cpu_count(), time=time.time(), samples=results.rows[name])
    try:
        figures["large"] = setup.commit_50_mb()
        if setup.fails_over:
            setup.lag()
            figures["pause"], figures["lost"] = setup.pause_after_kill()
            assert not (world.nodes and figures["lost"])
    finally:
        path.write_text(json.dumps(figures))
