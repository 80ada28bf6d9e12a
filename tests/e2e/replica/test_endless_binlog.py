"""Binlog files that are only in the archive are served as if they were local."""

import json
import os
import random
import signal
import struct
import subprocess
import time
import uuid
from pathlib import Path

import pytest

from harness import (
    ALL,
    BOTH,
    MARIADB,
    MYSQL,
    NEWEST,
    PASSWORD,
    SmallDisk,
    flavours,
    holds_for,
    limit,
    now,
    wait_for,
    wait_until,
)
from harness.programs import built

RELAXED = ["--sync-binlog=0", "--innodb-flush-log-at-trx-commit=0"]


def start_archive(world, cluster, s3=None, direct=False):
    cluster.holdfast("setting", "set", "archive_interval=1")
    if s3:
        cluster.holdfast("archive", "set", s3.direct_url if direct else s3.url, *s3.options)
    else:
        (world.dir / "archive").mkdir()
        cluster.holdfast("archive", "set", f"file://{world.dir}/archive")


def states(node):
    return [row["State"] for row in node.rows("SHOW ALL BINARY LOGS")]


def leave_one_local_file(cluster, source, seconds=60):
    source.sql("FLUSH BINARY LOGS")
    newest = source.binlogs()[-1].name

    def purged():
        cluster.holdfast("log", "purge", "--to", newest, check=False, quiet=True)
        return all(
            [row["Log_name"] for row in node.rows("SHOW ALL BINARY LOGS") if row["State"] in ("sealed", "written")]
            == [newest]
            for node in cluster
        )

    wait_until(purged, seconds)


def fill(source, megabytes):
    """Commits rows of 1 kB that compress to about a third."""
    source.sql("""CREATE DATABASE IF NOT EXISTS shop; CREATE TABLE IF NOT EXISTS shop.notes (id INT, note TEXT);
                  CREATE TABLE IF NOT EXISTS shop.hundred (id INT PRIMARY KEY)""")
    source.sql("REPLACE INTO shop.hundred VALUES " + ",".join(f"({n})" for n in range(100)))
    insert = (
        "INSERT INTO shop.notes SELECT id, CONCAT(SHA2(RAND(), 512), SHA2(RAND(), 512), SHA2(RAND(), 512), "
        "SHA2(RAND(), 512), REPEAT('a note ', 70)) FROM shop.hundred;"
    )
    for _ in range(megabytes):
        source.sql(insert * 10)


def cache_files(node):
    return [file for file in (node.dir / "data/cache").glob("*") if file.is_file()]


def cache_size(node):
    try:
        return sum(file.stat().st_size for file in cache_files(node))
    except FileNotFoundError:
        return 0


def pull_process(node):
    for task in Path(f"/proc/{node.process.pid}/task").iterdir():
        for pid in (task / "children").read_text().split():
            if b"pull" in Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0"):
                return int(pid)


@flavours(default=MARIADB, full=MYSQL, soak=ALL)
def test_a_replica_that_was_away_gets_the_purged_transactions(world):
    cluster = world.cluster()
    source = world.protected_source(cluster, options=["--max-binlog-size=3M"])
    start_archive(world, cluster)
    replica = world.replica(cluster[2])
    fill(source, 2)
    replica.catch_up(source)
    replica.sql("STOP REPLICA")
    fill(source, 5)
    source.sql("SET GLOBAL binlog_checksum = NONE")
    source.sql("INSERT INTO shop.notes SELECT * FROM shop.notes; ALTER TABLE shop.notes MODIFY note LONGTEXT")
    source.sql("INSERT INTO shop.notes VALUES (-1, REPEAT('large ', 600000))")
    leave_one_local_file(cluster, source)
    assert set(states(cluster[2])[:-1]) == {"archived"}
    assert [row[0] for row in cluster[2].sql("SHOW BINARY LOGS")] == [file.name for file in source.binlogs()]

    with world.load(source):
        replica.sql("START REPLICA")
        world.ledger.wait_commits()
    replica.catch_up(source)
    assert replica.content() == source.content()
    assert not cluster[2].status()["problems"]
    cluster[2].holdfast("log", "verify")


@flavours(full=MARIADB, soak=NEWEST)
def test_find_and_undo_reach_into_the_archive_and_a_new_member_does_not_copy_it(world):
    cluster = world.cluster()
    source = world.protected_source(cluster, options=["--binlog-format=ROW"])
    source.add_admin("ops")
    start_archive(world, cluster)
    fill(source, 2)
    source.sql("FLUSH BINARY LOGS")
    fill(source, 3)
    time.sleep(1.1)
    since, before = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime()), source.sql("SELECT * FROM shop.hundred")
    source.sql("DELETE FROM shop.hundred WHERE id > 10")
    events = cluster[1].sql(f"SHOW BINLOG EVENTS IN '{source.binlogs()[-1].name}' LIMIT 2000, 5")
    file = source.binlogs()[-1].name
    leave_one_local_file(cluster, source)

    cluster[3].kill()
    cluster[3].dir.joinpath("data").rename(cluster[3].dir / "old")
    cluster.holdfast("member", "replace", "3", "--no-wait")
    cluster[3].config["raft"].pop("initial_cluster")
    cluster[3].configure({"raft": {"join": cluster[1].raft_address}})
    cluster[3].start()
    wait_for(lambda: states(cluster[3]), states(cluster[1]))
    wait_for(lambda: len(cluster[3].binlogs()), 1)

    (found,) = map(
        json.loads, cluster[3].holdfast("log", "find", "--since", since, "--format", "json").out.splitlines()
    )
    assert cluster[2].sql(f"SHOW BINLOG EVENTS IN '{file}' LIMIT 2000, 5") == events
    if source.is_mariadb:
        position = f"SELECT BINLOG_GTID_POS('{file}', {found['position']})"
        assert cluster[1].value(position) == source.value(position)
    cluster[3].holdfast("undo", found["gtid"], "--apply", "--yes", "--db-user", "ops")
    assert source.sql("SELECT * FROM shop.hundred") == before


@flavours(full=MARIADB, soak=BOTH)
def test_a_replica_outwaits_an_archive_that_fails_and_a_person_gets_the_reason(world):
    s3, cluster = world.s3(), world.cluster()
    source = world.protected_source(cluster, options=["--max-binlog-size=20M"])
    start_archive(world, cluster, s3)
    fill(source, 45)
    leave_one_local_file(cluster, source)

    s3.proxy.fail("GET", "/segments/", status=403, code="AccessDenied")
    cluster[1].refused("binlog_unreadable: AccessDenied", "log", "find", "--kind", "ddl")
    replica = world.replica(cluster[1])
    holds_for(lambda: replica.replica_status()["Last_IO_Errno"] == 0, 2)

    s3.proxy.mend()
    stalled = s3.proxy.stall("GET", "/segments/", after=3)
    wait_until(lambda: stalled.hits)
    os.kill(pull_process(cluster[1]), signal.SIGKILL)
    s3.proxy.mend()
    s3.proxy.wrong_bytes(times=8)
    s3.proxy.truncate("GET", after=9, times=4)
    replica.catch_up(source)
    assert replica.content() == source.content()
    assert cluster[1].log_text().count("dump begins") == 1


@flavours(full=MARIADB)
def test_a_stalled_download_delays_no_other_reader_and_the_cache_keeps_its_limit(world):
    s3, cluster = world.s3(), world.cluster(1)
    source = world.server("source", options=RELAXED)
    source.add_user("follower")
    node = cluster[1]
    cluster.add_user("repl")
    cluster.follow(source, "start=oldest")
    cluster.holdfast("setting", "set", "archive_cache=128M")
    start_archive(world, cluster, s3)
    fill(source, 30)
    first, have = source.binlogs()[-1].name, source.gtids()
    source.sql("FLUSH BINARY LOGS")
    fill(source, 200)
    leave_one_local_file(cluster, source, 200)

    stalled = s3.proxy.stall("GET", first, after=4)
    slow = [world.background(read_by_gtid, node, source, "", 1 << 40) for _ in range(10)]
    wait_until(lambda: stalled.hits)
    fast, most = world.background(read_by_gtid, node, source, have, 190_000_000), 0
    while not fast.done():
        most = max(most, cache_size(node))
    assert fast.result() < limit(12) and not any(reader.done() for reader in slow)
    assert 100 << 20 < most <= 128 << 20

    pull = pull_process(node)
    node.kill()
    wait_until(lambda: not Path(f"/proc/{pull}/fd/0").exists())


@flavours(full=MYSQL, soak=BOTH)
def test_a_dead_archive_keeps_files_until_a_disk_fills_and_never_stops_commits(world):
    s3, cluster = world.s3(), world.cluster(start=False)
    small = cluster[3]
    disk = SmallDisk(world, small, megabytes=400)
    cluster.start()
    cluster.holdfast("setting", "set", "fastest_leader=off")
    if cluster.leader() is small:
        cluster.holdfast("member", "lead", "1")
    source = world.protected_source(cluster, options=["--max-binlog-size=2M"])
    cluster.holdfast("setting", "set", "replica_grace=0")
    start_archive(world, cluster, s3)
    fill(source, 5)

    disk.fill(free=0.04)  # with a working archive, that costs only files that it has
    for _ in range(8):
        source.sql("FLUSH BINARY LOGS")
        time.sleep(0.4)
    wait_for(lambda: set(states(small)[:-1]), {"archived"})
    disk.empty()
    archived = len(states(small)) - 1

    s3.proxy.fail()
    replica = world.replica(cluster.leader())  # it waits for the archive, and must not hold the files
    fill(source, 20)
    assert "not archived" in cluster.holdfast("log", "purge", "--to", source.binlogs()[-1].name, check=False).text
    # A quiet Raft log frees 16 MB, and a busy one takes them back. Neither may happen while the disk is filled.
    wait_until(lambda: len(list(disk.ballast.parent.glob("raft/*-[0-9]*"))) <= 2, 60)
    disk.fill(free=0.07)
    holds_for(lambda: "lost" not in states(small), 14)
    disk.empty()
    with world.load(source, clients=1, pause=0.1):
        disk.fill(free=0.04)
        gap = wait_until(lambda: [p for p in small.status()["problems"] if p["kind"] == "archive_gap"])[0]
        world.ledger.wait_commits()
    assert gap["severity"] == "critical"
    holds_for(lambda: 0 < states(small).count("lost") <= 5, 5)  # of ten: only as many as give room
    disk.empty()

    s3.proxy.mend()
    wait_until(lambda: replica.replica_status()["Last_IO_Errno"] in (1236, 13114))  # MySQL wraps the first
    leave_one_local_file(cluster, source)
    assert states(small)[: archived + 1] == ["archived"] * archived + ["lost"] and states(small)[-2] == "archived"


# ---- speed: run it on a quiet machine, with an optimized build and -s


def read_by_gtid(node, source, have, size):
    """Asks for the binlog as a replica that has `have`. Returns the seconds until `size` bytes have come."""
    with node.connect("repl", password=PASSWORD) as session:
        session.sql("SET @source_binlog_checksum = 'CRC32', @mariadb_slave_capability = 4")
        if source.is_mariadb:
            session.sql(f"SET @slave_connect_state = '{have}'")
            command = struct.pack("<BIHI", 0x12, 4, 0, random.randrange(1000, 1 << 30))
        else:
            server, last = have.split(":")[0], int(have.split("-")[-1])
            gtids = struct.pack("<Q16sQQQ", 1, uuid.UUID(server).bytes, 1, 1, last + 1)
            command = struct.pack("<BHIIQI", 0x1E, 4, random.randrange(1000, 1 << 30), 0, 4, len(gtids)) + gtids
        socket, room, began = session.connection._sock, bytearray(1 << 20), now()
        socket.sendall(struct.pack("<I", len(command)) + command)
        while size > 0:
            got = socket.recv_into(room)
            assert got, "the node has closed the connection"
            size -= got
        return now() - began


@pytest.mark.alone
@pytest.mark.timeout(3000)
@flavours(soak=BOTH)
def test_ten_thousand_archived_files_are_entered_and_read_fast(world):
    """The first event is measured as the first 2,000 bytes, which go beyond the events at the head of a file."""
    files, megabytes = int(os.environ.get("HOLDFAST_FILES", 10000)), 800
    s3, cluster = world.s3(), world.cluster(1)
    source = world.server("source", options=[*RELAXED, "--max-binlog-size=4096"])
    source.add_user("follower")
    node = cluster[1]
    cluster.add_user("repl")
    source.sql("CREATE DATABASE shop; CREATE TABLE shop.t (note TEXT)")
    for _ in range(files // 500):
        source.sql("INSERT INTO shop.t VALUES (REPEAT('x', 4096));" * 500, timeout=1000)
    source.sql("SET GLOBAL max_binlog_size = 500000000")
    small, small_bytes = source.gtids(), sum(file.stat().st_size for file in source.binlogs())
    fill(source, megabytes)
    start_archive(world, cluster, s3, direct=True)
    began = now()
    cluster.follow(source, "start=oldest")
    leave_one_local_file(cluster, source, 1500)
    world.note(f"{len(states(node))} files were copied and archived in {now() - began:.0f} s")
    all_gtids = source.gtids()
    source.kill()

    def up_to(number):
        return f"{all_gtids.rsplit('-', 1)[0]}-{number}"

    def empty_cache():
        for file in cache_files(node):
            file.unlink(missing_ok=True)

    last_small, last = int(small.split("-")[-1]), int(all_gtids.split("-")[-1])
    waits = []
    for number in random.sample(range(10, last_small), 20) + random.sample(range(last_small, last - 1), 20):
        empty_cache()
        waits.append(read_by_gtid(node, source, up_to(number), 2000))
    speeds = []
    for _ in range(3):
        empty_cache()
        speeds.append(megabytes / read_by_gtid(node, source, small, megabytes * 1000000))
    empty_cache()
    rate = files / read_by_gtid(node, source, up_to(10), int(small_bytes * 0.9)) * 0.9
    world.note(
        f"the first event came after {min(waits):.3f} to {max(waits):.3f} s; reading on: "
        f"{', '.join(f'{speed:.0f}' for speed in speeds)} MB/s, and {rate:.0f} small files a second"
    )
    assert max(waits) <= limit(2) and 1 / sorted(speeds)[1] <= limit(1 / 100)


@pytest.mark.full
def test_a_downloader_ends_if_its_node_died_while_starting_it(world):
    nodes_end, output = os.pipe()
    os.close(nodes_end)
    subprocess.run(
        [
            built("holdfast"),
            "--unattended",
            "archive",
            "pull",
            f"file://{world.dir}",
            "--data-dir",
            world.dir,
            "--cache-size",
            "256M",
        ],
        stdout=output,
        timeout=limit(5),
        check=True,
    )
    os.close(output)
