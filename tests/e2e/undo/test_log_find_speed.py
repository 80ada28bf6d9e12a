"""How fast `holdfast log find` is. Run these on a quiet machine, with an optimized build and -s."""

import resource
import subprocess
import time

import pytest

from harness import BOTH, flavours, limit, now, wait_until

RELAXED = ["--sync-binlog=0", "--innodb-flush-log-at-trx-commit=0", "--innodb-buffer-pool-size=512M"]


def follow_to_the_end(world, source):
    cluster = world.cluster(1)
    source.add_user("follower")
    cluster.follow(source, "start=oldest")
    last = source.binlogs()[-1]
    wait_until(
        lambda: (
            [(file.name, file.stat().st_size) for file in cluster[1].binlogs()[-1:]]
            == [(last.name, last.stat().st_size)]
        ),
        1500,
    )
    return cluster[1]


def measure(world, *argv, **options):
    """Returns the seconds that a command takes, and those that it spends on a processor."""

    def used():
        return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])

    began, before = now(), used()
    subprocess.run([str(word) for word in argv], check=True, env=world.env, **options)
    return now() - began, used() - before


def seconds_used(process):
    with open(f"/proc/{process.pid}/stat") as stat:
        return sum(map(int, stat.read().split()[13:15])) / 100


@pytest.mark.alone
@pytest.mark.timeout(3000)
@flavours(soak=BOTH)
def test_a_search_of_a_gigabyte_is_ten_times_as_fast_as_mysqlbinlog(world):
    """A third of the bytes are transactions of one to three rows. Most rows are of the table that is searched."""
    source = world.server("source", options=[*RELAXED, "--max-binlog-size=200M"])
    source.sql("""CREATE DATABASE shop; USE shop;
        CREATE TABLE orders (id INT PRIMARY KEY, customer BIGINT, status VARCHAR(20), total DECIMAL(10, 2),
                             weight DOUBLE, created DATETIME, address VARCHAR(200), note TEXT);
        CREATE TABLE visits (id INT PRIMARY KEY, page VARCHAR(100), n INT); INSERT INTO visits VALUES (1, '/', 0);
        INSERT INTO orders VALUES (0, 7, 'new', 12.5, 1.25, NOW(), REPEAT('street ', 8), REPEAT('note ', 10))""")
    for power in range(15):
        source.sql(
            f"INSERT INTO shop.orders SELECT id + {2**power}, id, status, total + id, weight * id, created, "
            "address, note FROM shop.orders"
        )
    source.sql("""CREATE PROCEDURE shop.work() BEGIN DECLARE i INT DEFAULT 0; WHILE i < 7000 DO
            START TRANSACTION; UPDATE orders SET total = total + 1 WHERE id = i;
            IF i % 3 = 0 THEN UPDATE visits SET n = n + 1; END IF;
            COMMIT; SET i = i + 1;
        END WHILE; UPDATE orders SET customer = customer + 1; END""")
    mistakes = 0
    while sum(file.stat().st_size for file in source.binlogs()) < 1 << 30:
        source.sql("CALL shop.work()")
        mistakes += 1
    node = follow_to_the_end(world, source)
    source.kill()

    theirs = measure(
        world, source.bin / "mysqlbinlog", "--no-defaults", "-v", *node.binlogs(), stdout=subprocess.DEVNULL
    )
    runs = []
    for _ in range(3):
        with open(world.dir / "found", "w") as found:
            before = seconds_used(node.process)
            runs.append(
                (
                    *measure(
                        world, *node.command("log", "find", "--table", "shop.orders", "--min-rows", 32768), stdout=found
                    ),
                    seconds_used(node.process) - before,
                )
            )
        assert len((world.dir / "found").read_text().splitlines()) == 1 + mistakes
    ours = sorted(runs)[1]
    world.note(
        f"mysqlbinlog -v: {theirs[0]:.2f} s ({theirs[1]:.2f} s of CPU); log find: {ours[0]:.2f} s "
        f"({ours[1]:.2f} s of CPU, and {ours[2]:.2f} s on the node); {theirs[0] / ours[0]:.1f} times as fast"
    )
    assert ours[0] <= limit(theirs[0] / 10)


@pytest.mark.alone
@pytest.mark.timeout(3000)
@flavours(soak=BOTH)
def test_the_first_line_comes_at_once_in_ten_thousand_files(world):
    source = world.server("source", options=[*RELAXED, "--max-binlog-size=4096"])
    source.sql("CREATE DATABASE shop; CREATE TABLE shop.t (note TEXT)")
    times = []
    for _ in range(20):
        times.append(time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime()))
        source.sql("INSERT INTO shop.t VALUES (REPEAT('x', 4096));" * 500, timeout=1000)
    source.sql("SET GLOBAL max_binlog_size = 1000000")
    node = follow_to_the_end(world, source)
    source.kill()
    assert len(node.binlogs()) >= 10000

    waits = []
    for since in times[1:]:
        began = now()
        search = world.start(*node.command("log", "find", "--since", since, "--format", "json"), log=subprocess.PIPE)
        line = search.popen.stdout.readline()
        waits.append(now() - began)
        search.popen.stdout.close()
        assert line.split('"time": "')[1] >= since and search.wait() == 0
    world.note(f"the first line came after {min(waits):.3f} to {max(waits):.3f} s")
    assert max(waits) <= limit(0.2)
