"""Three database servers with Holdfast, with plain replication, as Group Replication and as Galera.

The set-ups of a flavour run at the same time, and take turns under load. In each, clients write on one server, and
the other two apply with four threads. All sync their binlog and their redo log, and all timeouts are the defaults.
"""
import shutil
import uuid
from pathlib import Path

import pytest

from harness import BOTH, PASSWORD, Unattended, flavours, now, wait_for
from harness.bench import Results, Sysbench, room_for_load, turns
from harness.ledger import Ledger, Load

GALERA = Path("/usr/lib/galera/libgalera_smm.so")

# Galera's script for copying a server. The servers begin with equal data, so it only passes on the position.
NO_COPY = """#!/bin/sh
case "$*" in
*donor*) gtid=$(echo "$*" | sed 's/.*--gtid \\([^ ]*\\).*/\\1/'); echo "$gtid" >"$0.pipe"; echo "done $gtid" ;;
*) mkfifo "$0.pipe"; echo "ready 127.0.0.1:1"; cat "$0.pipe"; rm "$0.pipe" ;;
esac
"""

pytestmark = [pytest.mark.alone, pytest.mark.timeout(3600)]


def server_options(world):
    return [*room_for_load(world.flavour), "--loose-slave-parallel-threads=4", "--loose-replica-parallel-workers=4"]


class SetUp:
    """`kill` ends the source, if the set-up replaces it by itself."""

    def __init__(self, world, title, servers, ledger=None, kill=None):
        self.title, self.source, self.others, self.kill = title, servers[0], servers[1:], kill
        self.ledger = ledger or Ledger()
        if not ledger:
            self.ledger.prepare(self.source)
        self.sysbench = Sysbench(world, self.source)
        self.source.sql("CREATE TABLE bench.marks (id INT AUTO_INCREMENT PRIMARY KEY); "
                        "CREATE TABLE bench.large (id INT AUTO_INCREMENT PRIMARY KEY, bytes BLOB); "
                        "CREATE TABLE bench.numbers (n INT PRIMARY KEY); "
                        f"INSERT INTO bench.numbers VALUES {', '.join(f'({n})' for n in range(224))}")

    def lag(self):
        """Waits until the other servers have applied everything. Returns the seconds that this took."""
        began = now()
        mark = self.source.value("INSERT INTO bench.marks VALUES (); SELECT LAST_INSERT_ID()")
        for server in self.others:
            wait_for(lambda: server.value("SELECT MAX(id) FROM bench.marks"), mark, 600)
        return now() - began

    def commit_50_mb(self):
        self.source.sql("TRUNCATE bench.large")
        self.lag()
        began = now()
        self.source.sql("INSERT INTO bench.large (bytes) SELECT RANDOM_BYTES(1000) FROM bench.numbers a, bench.numbers b")
        return now() - began

    def pause_after_kill(self):
        """Returns the longest pause of a client, and the number of commits that the new source lacks."""
        with Load(self.ledger, [self.source, *self.others], 4, 0.01, 60):
            self.ledger.wait_commits()
            began = now()
            self.kill(self.source)
            self.ledger.wait_commits(seconds=120)
        return self.ledger.longest_pause(began), len(self.ledger.lost(self.ledger.commits()[-1].target))


def three_servers(world, name, *options):
    servers = [world.server(f"{name}{n}", wait=False, options=[*server_options(world), *options]) for n in (1, 2, 3)]
    for server in servers:
        server.wait_up()
    return servers


def holdfast(world):
    topology = Unattended(world, options=server_options(world), http=False)
    return SetUp(world, "**Holdfast**", topology.servers, world.ledger, topology.switch_off)


def asynchronous(world):
    source, *replicas = servers = three_servers(world, "async")
    source.add_user("repl")
    for replica in replicas:
        replica.replicate_from(source)
    return SetUp(world, "asynchronous replication", servers)


def semi_sync(world, title, sync_relay_log):
    source, *replicas = servers = three_servers(world, f"semi{sync_relay_log}-", f"--sync-relay-log={sync_relay_log}")
    source.add_user("repl")
    source.enable_semi_sync()
    for replica in replicas:
        replica.enable_semi_sync_replica()
        replica.replicate_from(source)
    wait_for(lambda: source.semi_sync()["clients"], 2)
    return SetUp(world, title, servers)


def group_replication(world):
    servers = three_servers(world, "group", "--performance-schema=ON", "--plugin-load-add=group_replication.so",
                            "--report-host=127.0.0.1", "--group-replication-start-on-boot=OFF",
                            f"--group-replication-group-name={uuid.uuid4()}",
                            "--group-replication-communication-stack=XCOM",
                            "--group-replication-recovery-get-public-key=ON")
    addresses = [f"127.0.0.1:{world.port()}" for _ in servers]
    for server, address in zip(servers, addresses):
        server.locally(f"CREATE USER repl IDENTIFIED BY '{PASSWORD}'; "
                       "GRANT REPLICATION SLAVE, CONNECTION_ADMIN ON *.* TO repl")
        server.sql(f"SET GLOBAL group_replication_local_address = '{address}', "
                   f"GLOBAL group_replication_group_seeds = '{addresses[0]}', "
                   f"GLOBAL group_replication_bootstrap_group = {int(server is servers[0])}; "
                   f"START GROUP_REPLICATION USER = 'repl', PASSWORD = '{PASSWORD}'")
    wait_for(lambda: servers[0].value("SELECT COUNT(*) FROM performance_schema.replication_group_members "
                                      "WHERE MEMBER_STATE = 'ONLINE'"), 3, 120)
    return SetUp(world, "Group Replication", servers, kill=lambda server: server.kill())


def galera(world):
    if not GALERA.exists():
        pytest.skip("Galera is not installed: tools/dev/deps install bench")
    world.file("wsrep_sst_equal", NO_COPY, 0o755)
    world.env["PATH"] += f":{world.dir}"
    first, *others = servers = three_servers(world, "galera")
    addresses = [f"127.0.0.1:{world.port()}" for _ in servers]
    for server, address in zip(servers, addresses):
        server.stop()
        server.options += [
            "--wsrep-on=ON", f"--wsrep-provider={GALERA}", "--wsrep-slave-threads=4", "--wsrep-sst-method=equal",
            "--innodb-autoinc-lock-mode=2", f"--wsrep-node-address={address}",
            f"--wsrep-cluster-address=gcomm://{'' if server is first else addresses[0]}",
            f"--wsrep-provider-options=gmcast.listen_addr=tcp://{address};ist.recv_addr=127.0.0.1:{world.port()}"]
    first.start()
    first.stop()  # now its data has the id of the cluster
    for server in others:
        shutil.rmtree(server.dir / "data")
        shutil.copytree(first.dir / "data", server.dir / "data")
    for server in servers:
        server.start()
        wait_for(lambda: server.sql("SHOW STATUS LIKE 'wsrep_local_state_comment'")[0][1], "Synced")
    return SetUp(world, "Galera", servers, kill=lambda server: server.kill())


@flavours(soak=BOTH)
def test_holdfast_and_its_alternatives(world):
    rival = galera if world.flavour.startswith("mariadb") else group_replication
    set_ups = [holdfast(world), rival(world), semi_sync(world, "semi-sync, relay log synced", 1),
               semi_sync(world, "semi-sync, as usual", 10000), asynchronous(world)]
    results = Results("commits/s: 1 client", "16", "64")
    for clients in (1, 16, 64):
        for set_up in turns(set_ups):
            commits, p99 = set_up.sysbench.run(clients)
            lag = set_up.lag()
            results.add(set_up.title, "commits/s: 1 client" if clients == 1 else str(clients), commits)
            if clients != 16:
                results.add(set_up.title, f"99th percentile with {clients}, ms", p99)
            if clients == 64:
                results.add(set_up.title, "lag after that, s", lag)
    for set_up in turns(set_ups):
        results.add(set_up.title, "50 MB in one commit, s", set_up.commit_50_mb())
        set_up.lag()
    for set_up in set_ups:
        assert not set_up.source.semi_sync().get("no_tx"), f"{set_up.title}: the source gave up waiting"
        if set_up.kill:
            pause, lost = set_up.pause_after_kill()
            results.add(set_up.title, "pause after SIGKILL, s", pause)
            results.add(set_up.title, "lost commits", lost)
    results.print()
    assert results.median(set_ups[0].title, "lost commits") == 0
