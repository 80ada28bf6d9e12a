"""The time and the memory of each procedure that moves or reads all rows, at two sizes and with a cold cache.

The larger size needs four times its rows in free disk space.
"""

import contextlib
import os
import shutil
import time
from pathlib import Path

import pytest

from harness import MYSQL_9_7, Unattended, Uploads, flavours, now, wait_for, wait_until
from harness.backups import backup_words
from harness.bench import Results, room_for_load
from harness.footprint import family
from harness.restores import empty_server, into

MEGABYTES = int(os.environ.get("HOLDFAST_BENCH_MEGABYTES", 10_000))
TABLES, BATCH, ROW_BYTES = 10, 50_000, 420  # a row takes that much in InnoDB

pytestmark = [pytest.mark.alone, pytest.mark.background, pytest.mark.timeout(4 * 3600)]


def fill(server, megabytes, tables):
    """The rows compress to about a half. They are not logged, so a replica gets them only as a copy."""
    for table in tables:
        server.locally(
            f"CREATE TABLE large.t{table} (id INT PRIMARY KEY, k INT NOT NULL, c CHAR(128) NOT NULL, "
            "d CHAR(128) NOT NULL, pad CHAR(100) NOT NULL)"
        )
        for first in range(0, megabytes * 1_000_000 // TABLES // ROW_BYTES, BATCH):
            server.locally(
                f"INSERT INTO large.t{table} SELECT {first} + n, n, SHA2({first} + n, 512), "
                f"SHA2(CONCAT({table}, {first} + n), 512), RPAD('', 100, n) FROM large.numbers"
            )
        server.locally(f"ANALYZE TABLE large.t{table}")


def empty_page_cache(folder):
    os.sync()
    for path in folder.rglob("*"):
        with contextlib.suppress(OSError):
            if path.is_file():
                with path.open() as file:
                    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def holdfast_memory(process):
    """The resident MiB of a process and its descendants, without the database servers among them."""
    pages = 0
    with contextlib.suppress(OSError):
        for pid in family(process.pid):
            if Path(f"/proc/{pid}/comm").read_text().startswith("holdfast"):
                pages += int(Path(f"/proc/{pid}/statm").read_text().split()[1])
    return pages * os.sysconf("SC_PAGESIZE") >> 20


@pytest.mark.parametrize("megabytes", [MEGABYTES // 4, MEGABYTES])
@flavours(soak=MYSQL_9_7)
def test_procedures_with_real_rows(world, megabytes):
    topology, results = Unattended(world, options=room_for_load(world.flavour)), Results()
    cluster, old, heir = topology.cluster, topology.source, topology.heir
    Uploads(world, cluster).set()
    topology.set("backup_rate=0")
    topology.set("verify_rate=0")
    topology.ops("set", "--priority", "100", heir)  # the third server never gets the rows
    old.locally(
        "CREATE DATABASE large; CREATE TABLE large.numbers (n INT PRIMARY KEY); "
        "INSERT INTO large.numbers VALUES " + ", ".join(f"({n})" for n in range(BATCH))
    )
    for filling in [world.background(fill, old, megabytes, range(first, TABLES, 2)) for first in (0, 1)]:
        filling.result(3 * 3600)
    print("\nMB of tables:", sum(path.stat().st_size for path in old.dir.glob("data/large/*")) // 1_000_000)
    topology.load()

    def measure(name, is_running, command=None):
        began, of_command, of_node = now(), 0, 0
        while is_running():
            of_command = max(of_command, holdfast_memory(command) if command else 0)
            of_node = max(of_node, *(holdfast_memory(node.process) for node in cluster))
            time.sleep(0.1)
        results.add(name, "seconds", now() - began)
        results.add(name, "command, MiB", of_command)
        results.add(name, "largest node, MiB", of_node)
        world.ledger.wait_commits()
        results.add(name, "longest pause of commits, s", world.ledger.longest_pause(began))
        print(name, dict(results.rows[name]), flush=True)

    def run(name, *words):
        empty_page_cache(world.dir)
        command = world.start(*cluster.any().command(*words), log=f"{name}.log")

        def is_running():
            if name == "replica add":
                topology.switch_on(heir)  # CLONE shuts it down
            return command.running

        measure(name, is_running, command)
        assert command.wait() == 0, command.output

    run("replica add", *topology.ops_words("add", heir, "--replace", "--from", old, "--yes"))
    run("backup", *backup_words(heir))
    run("verify", "verify", heir.address, "--rate", "100", "--db-user", "ops")

    topology.wait_whole()
    empty_page_cache(world.dir)
    topology.switch_off(old)
    measure("failover", lambda: cluster.variable("source") == old.address or topology.change()["step"] != "done")
    topology.wait_failover()
    assert topology.source is heir
    topology.switch_on(old)
    wait_until(lambda: old.value("SELECT 1"), 600)
    measure("rejoin", lambda: topology.state(old) != "replica")
    wait_for(lambda: topology.conditions(old), [], 600)

    topology.switch_off(old)
    shutil.rmtree(old.dir / "data/large")
    restored = empty_server(world, "restored", options=room_for_load(world.flavour))
    run("restore", *into(restored))
    restored.start()
    assert restored.sql("CHECKSUM TABLE large.t9") == topology.source.sql("CHECKSUM TABLE large.t9")
    world.ledger.check(topology.source)
    results.print()
