"""What holdfast verify costs, beside pt-table-checksum, and how soon a killed source is a candidate again.

Both servers and all nodes share this machine, so the work on the replica slows the source down too.
"""

import os
import time

import pymysql
import pytest

from harness import MARIADB, MYSQL_9_7, PASSWORD, Unattended, flavours, need_program, now, wait_for, wait_until
from harness.bench import ROUNDS, SECONDS, Results, Sysbench, room_for_load, turns
from replica.test_compare import Repeating

ROWS = int(os.environ.get("HOLDFAST_BENCH_ROWS", 9_000_000))  # about 2 GB

pytestmark = [pytest.mark.background, pytest.mark.alone, pytest.mark.timeout(3600)]


def load_everywhere(servers, rows):
    """Makes a table like sysbench's. Each server computes the rows itself, which is faster than replication."""
    servers[0].sql(
        "CREATE TABLE hf_load.big (id INT PRIMARY KEY, k INT NOT NULL, c CHAR(120) NOT NULL, pad CHAR(60) NOT NULL);"
        "CREATE TABLE hf_load.numbers (n INT PRIMARY KEY); INSERT INTO hf_load.numbers VALUES "
        + ", ".join(f"({n})" for n in range(100000))
    )

    def load(server):
        if server is not servers[0]:
            server.catch_up(servers[0])
        for first in range(0, rows, 100000):
            server.locally(
                f"USE hf_load; INSERT INTO big SELECT {first} + n, n, RPAD('', 120, CRC32({first} + n)), RPAD('', 60, n) FROM numbers"
            )
        server.locally("ANALYZE TABLE hf_load.big")

    for loading in [server.world.background(load, server) for server in servers]:
        loading.result(3000)


@flavours(soak=[MYSQL_9_7, MARIADB])
def test_speed_memory_and_cost(world):
    for program in "pt-table-checksum", "/usr/bin/time":
        need_program(program)
    cluster, options = world.cluster(), room_for_load(world.flavour)
    source = world.protected_source(cluster, options=options)
    source.add_admin("checker")
    replica = world.replica(cluster.followers()[0], options=options)
    load_everywhere([source, replica], ROWS)
    size = source.value("SELECT DATA_LENGTH FROM information_schema.TABLES WHERE TABLE_NAME = 'big'")
    verify = cluster.any().command("verify", replica.address, "--table", "hf_load.big", "--db-user", "checker")
    rivals = {
        "holdfast verify": [*verify, "--rate", "100"],
        "pt-table-checksum": [
            "pt-table-checksum",
            "--tables=hf_load.big",
            "--recursion-method=none",
            "--no-version-check",
            "--no-check-binlog-format",
            f"S={source.socket},u=checker,p={PASSWORD}",
        ],
    }
    results = Results()
    for name in turns(rivals):
        began = now()
        said = world.run("/usr/bin/time", "-f", "%M", *rivals[name], timeout=900, quiet=True).err
        replica.catch_up(source, 900)  # pt-table-checksum has its result only then
        results.add(name, f"seconds for {int(size) >> 20} MiB", now() - began)
        results.add(name, "memory, MiB", int(said.split()[-1]) / 1024)

    clients, rates = Sysbench(world, source), {False: [], True: []}
    process = world.start(*verify, log=world.dir / "verify.log")
    time.sleep(3)
    for verifies in turns(rates, max(ROUNDS, 5)):
        process.resume() if verifies else process.pause()
        rates[verifies].append(clients.run(8, 2 * SECONDS)[0])
        replica.catch_up(source, 900)
    assert process.running
    process.kill()
    print("\ncommits at the default rate, each pair:", [round(a / b, 3) for a, b in zip(rates[True], rates[False])])
    results.add("holdfast verify", "commits at the default rate, %", 100 * sum(rates[True]) / sum(rates[False]))
    results.print()


@flavours(soak=[MYSQL_9_7, MARIADB])
def test_a_killed_source_with_a_large_hot_table_is_a_candidate_again(world):
    topology = Unattended(world, options=room_for_load(world.flavour))
    topology.set("verify_rate=0")
    load_everywhere(topology.servers, 5_000_000)
    topology.set("verify_rate=5")

    def update(pause):
        return [
            Repeating(
                topology.source,
                f"UPDATE big SET k = k + 1 WHERE id = ({{n}} * 7919 + {n} * 600000) MOD 5000000",
                *pause,
            )
            for n in range(8)
        ]

    for _ in range(ROUNDS):
        topology.wait_whole()
        old = topology.source
        topology.set("probe=off")
        topology.cluster.holdfast("source", "stop", "--yes")  # so that there is something to cut
        clients = update([])
        time.sleep(0.5)
        topology.switch_off(old)
        topology.promote()
        topology.set("probe=auto")
        for client in clients:
            with pytest.raises(pymysql.Error):
                client.stop()
        clients = update(["DO SLEEP(0.02)"])
        topology.switch_on(old)
        wait_until(lambda: old.value("SELECT 1"), 120)
        began = now()
        topology.wait_state(old, "replica")
        wait_for(lambda: topology.conditions(old), [])
        took = now() - began
        change = topology.cluster.any().rows("SHOW SOURCE CHANGES")[0]
        print(f"\na candidate after {took:.1f} s; cut:", change["Cut"])
        assert took < 10 and "big" in change["Tables"]
        for client in clients:
            client.stop()
