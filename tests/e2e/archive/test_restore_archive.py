"""`holdfast restore` from files that are only in the archive: through the nodes, and with --from after they are lost.

HOLDFAST_MOMENTS is the number of random moments, HOLDFAST_TRANSACTIONS the size of the comparison of speed.
"""

import os
import random
import re
import shlex
import shutil
import socket
import time

import pytest

from harness import BOTH, MARIADB, NEWEST, Topology, flavours, now, printed_line, wait_for, wait_until
from harness.ledger import ids_on
from harness.spare import Held, Shop, Spare, last_gtid, orders, read_binlog, utc


def start_archive(cluster, url, *options):
    cluster.holdfast("setting", "set", "archive_interval=1")
    cluster.holdfast("archive", "set", url, *options)


def wait_archived(cluster, source):
    cluster.holdfast("gtid", "wait", source.gtids())
    wait_for(lambda: cluster.leader().json("archive", "show")["archive"]["lag_bytes"], 0)


def purge_all(cluster, source):
    cluster.holdfast("log", "purge", "--to", source.binlogs()[-1].name, "--force")
    wait_for(lambda: [len(list(node.dir.glob("data/binlog/*/mysql-bin.[0-9]*"))) for node in cluster], [1, 1, 1])


def delete_nodes(cluster):
    for node in cluster:
        node.kill()
        shutil.rmtree(node.dir / "data", ignore_errors=True)


@flavours(full=MARIADB, soak=NEWEST)
@pytest.mark.timeout(3600)
def test_the_server_equals_the_ledger_at_random_moments_also_after_all_nodes_are_deleted(world):
    seed = int(os.environ.get("HOLDFAST_SEED", random.randrange(10**6)))
    world.note(f"HOLDFAST_SEED={seed}")
    rng, s3, topology = random.Random(seed), world.s3(), Topology(world, gates=True).prepare()
    cluster, key = topology.cluster, world.file("key", os.urandom(32).hex())
    start_archive(cluster, s3.url, *s3.options, "--key-file", key)
    with topology.load(clients=4):
        for turn in range(4):
            if turn:
                topology.switch(topology.heir)
            for _ in range(2):
                world.ledger.wait_commits(150)
                topology.source.sql("FLUSH LOCAL BINARY LOGS")
            world.ledger.wait_commits(50)
    topology.check_all_equal()
    wait_archived(cluster, topology.source)
    purge_all(cluster, topology.source)

    # The order is that of the last source. Only the server that committed a transaction has its true time.
    log = list(read_binlog(world, topology.source))  # first, because the probe keeps committing
    times = {
        t.gtid: t.time for server in topology.servers for t in read_binlog(world, server) if t.server == server.port
    }
    log = [t._replace(time=times[t.gtid]) for t in log]
    commits = {commit.id: commit for commit in world.ledger.commits()}
    candidates = [at for at, t in enumerate(log) if t.row and t.time < log[-1].time]
    assert len({log[at].server for at in candidates}) == 3 and set(commits) <= {t.row for t in log}

    def check(spare, end):
        rows = [t.row for t in log[:end] if t.row]
        assert ids_on(spare.server) == set(rows)
        if rows and rows[-1] in commits:
            last, have = commits[rows[-1]], set(rows)
            assert not [c for c in commits.values() if (c.began > last.ended if c.id in have else c.ended < last.began)]

    def restore_moments(name, nodes, *words):
        """A server goes on from the moment before if that was earlier. Otherwise an empty one begins."""
        spare, reached = None, 0
        for number in range(int(os.environ.get("HOLDFAST_MOMENTS", 3))):
            at = rng.choice(candidates)
            later = next(n for n, t in enumerate(log) if t.time > log[at].time)
            option, value, end = [
                ("--until", utc(log[at].time), later),
                ("--until-gtid", log[at].gtid, at + 1),
                ("--before-gtid", log[at].gtid, at),
            ][number % 3]
            if spare and end < reached:
                spare.server.kill()
                shutil.rmtree(spare.server.dir / "data")
            if not spare or end < reached:
                spare = Spare(world, nodes, f"{name}{number}")
            spare.restore(option, value, *words)
            check(spare, reached := end)
        return spare

    restore_moments("spare", cluster).server.kill()

    delete_nodes(cluster)
    for server in topology.servers:
        server.kill()
    objects, requests = s3.sizes(), len(s3.proxy.requests)
    words = ["--from", s3.url, *s3.options, "--key-file", key]
    spare = restore_moments("alone", None, *words)
    spare.refused("archive_error: key", "--from", s3.url, *s3.options)
    spare.refused("time_after_binlog", "--until", "0s", *words)
    spare.restore(*words)
    check(spare, len(log))
    world.ledger.check(spare.server)
    assert s3.sizes() == objects and {request.method for request in s3.proxy.requests[requests:]} <= {"GET", "LIST"}


@flavours(full=MARIADB, soak=NEWEST)
def test_no_restore_crosses_a_gap_and_a_killed_one_leaves_nothing_behind(world):
    shop = Shop(world)
    cluster, source = shop.cluster, shop.source
    archive, away, temporary = world.dir / "archive", world.dir / "away", world.dir / "tmp"
    archive.mkdir()
    temporary.mkdir()
    world.env["TMPDIR"] = str(temporary)
    url = f"file://{archive}"
    start_archive(cluster, url)
    old, new = shop.spare("old"), shop.spare("new")
    first = shop.order()
    source.sql("FLUSH BINARY LOGS")
    third = shop.order(2)
    source.sql("FLUSH BINARY LOGS")
    wait_archived(cluster, source)

    archive.rename(away)
    lost = shop.order()
    source.sql("FLUSH BINARY LOGS")
    cluster.holdfast("gtid", "wait", shop.order())
    purge_all(cluster, source)
    away.rename(archive)
    new.load_dump(source)
    sixth = shop.order()
    for _ in range(3):  # each in a piece of its own
        wait_archived(cluster, source)
        last = shop.order()
    wait_archived(cluster, source)

    old.refused("binlog_unreadable: 1236", "--until-gtid", last)
    old.refused("binlog_unreadable: 1236", "--until", "0s")
    old.restore("--until-gtid", first)
    new.restore("--until-gtid", sixth)
    assert (orders(old), orders(new)) == (1, 6)

    delete_nodes(cluster)
    old.node = new.node = None
    for point in ([], ["--until-gtid", lost], ["--until-gtid", last]):
        old.refused("binlog_gap", "--from", url, *point)
    assert orders(old) == 1
    old.restore("--from", url, "--until-gtid", third, "--via", f"127.0.0.1:{world.port()}")
    assert orders(old) == 3 and not list(temporary.iterdir())

    if not source.is_mariadb:
        old.server.stop()
        shutil.copy(source.dir / "data/auto.cnf", old.server.dir / "data")
        old.server.start()
        old.refused("same_server_uuid", "--from", url)

    # without a piece in the middle, the archive has more than can be read
    pieces = sorted(archive.glob(f"*/pieces/*/*{source.binlogs()[-1].name}/*"))
    pieces[-2].rename(away)
    new.refused("binlog_gap", "--from", url)
    away.rename(pieces[-2])

    settings = new.settings()
    held = Held(shop, new, ["--from", url])
    assert list(temporary.iterdir())
    held.process.kill()
    held.release()
    wait_for(lambda: list(temporary.iterdir()), [])
    wait_until(lambda: new.server.replica_status()["Replica_IO_Running"] != "Yes")

    # the commands at the top of the page, as they are printed
    line = printed_line("recovery.md", "holdfast restore db4 --from")
    new.restore(*shlex.split(line.replace("s3://backups/binlog", url).replace("--db-user ops", ""))[3:])
    assert (orders(new), new.settings(), new.server.replica_status()) == (9, settings, {})


@flavours(full=MARIADB)
def test_no_other_program_can_take_the_ports_of_the_temporary_node(world):
    shop, archive, temporary = Shop(world), world.dir / "archive", world.dir / "tmp"
    archive.mkdir()
    temporary.mkdir()
    start_archive(shop.cluster, f"file://{archive}")
    spare = shop.spare("spare")
    shop.order()
    wait_archived(shop.cluster, shop.source)
    world.env["TMPDIR"], spare.node, ports = str(temporary), None, []
    restore = world.background(spare.restore, "--from", f"file://{archive}")
    while len(ports) < 2 and not restore.done():  # no pause: the node binds them within milliseconds
        ports = [
            port
            for file in temporary.glob("*/holdfast.conf")
            for port in re.findall(r":(\d+)$", file.read_text(), re.M)
        ]
    with socket.socket() as first, socket.socket() as second:
        for thief, port in zip((first, second), ports, strict=True):
            with pytest.raises(OSError, match="in use"):
                thief.bind(("127.0.0.1", int(port)))
    restore.result(60)
    assert orders(spare) == 1


@flavours(soak=BOTH)
@pytest.mark.alone
@pytest.mark.timeout(3600)
def test_a_restore_is_twice_as_fast_as_piping_mysqlbinlog(world):
    count = int(os.environ.get("HOLDFAST_TRANSACTIONS", 200_000))
    source = world.server("source")
    # as the restore sets them
    relaxed = f"SET GLOBAL sync_binlog = 0, GLOBAL innodb_flush_log_at_trx_commit = {0 if source.is_mariadb else 2}"
    source.add_user("follower")
    source.sql(f"{relaxed}; CREATE DATABASE shop; CREATE TABLE shop.orders (id INT PRIMARY KEY, item VARCHAR(200))")
    with source.connect() as session:
        for first in range(1, count + 1, 1000):
            session.sql(
                "".join(
                    f"INSERT INTO shop.orders VALUES ({n}, 'umbrella');"
                    for n in range(first, min(first + 1000, count + 1))
                )
            )
        last = last_gtid(source, session)
    cluster = world.cluster()
    cluster.follow(source, "start=oldest")
    cluster.holdfast("gtid", "wait", source.gtids(), "--timeout", "600", timeout=700)

    piped = Spare(world, cluster, "piped")
    piped.server.sql(relaxed)
    began = now()
    world.run(
        "bash",
        "-o",
        "pipefail",
        "-c",
        f"{source.bin}/mysqlbinlog --no-defaults {' '.join(map(str, source.binlogs()))} | "
        f"{source.bin}/mysql --no-defaults -u root -S {piped.server.socket}",
        timeout=3000,
    )
    by_pipe = now() - began
    assert orders(piped) == count
    piped.server.kill()

    restored = Spare(world, cluster, "restored")
    began = now()
    restored.restore("--until-gtid", last, timeout=3000)
    by_restore = now() - began
    assert orders(restored) == count
    world.note(
        f"{count} transactions: mysqlbinlog | mysql {by_pipe:.1f} s, restore {by_restore:.1f} s, ratio {by_pipe / by_restore:.2f}"
    )
    assert by_pipe / by_restore >= 2


@flavours(full=MARIADB)
def test_after_a_reset_a_person_says_from_which_history_the_backup_is(world):
    shop = Shop(world)
    source, cluster = shop.source, shop.cluster
    s3 = world.s3()
    start_archive(cluster, s3.url, *s3.options)
    spare = shop.spare()
    shop.order(2)
    spare.load_dump(source)
    shop.order(3)
    wait_archived(cluster, source)
    cluster.holdfast("source", "stop", "--yes")
    source.sql("SET GLOBAL rpl_semi_sync_master_enabled = OFF; RESET MASTER")
    cluster.holdfast("source", "reset", "--keep-old", "before", "--force")
    cluster.follow(source, "start=oldest")
    shop.order(20)
    wait_archived(cluster, source)
    delete_nodes(cluster)
    spare.node = None

    spare.refused("usage: --era N.* 1 to 1, 2 to 2", "--from", s3.url, *s3.options)
    spare.refused("usage: --era", "--from", s3.url, *s3.options, "--era", 3)
    spare.server.sql("SET GLOBAL wait_timeout = 1, GLOBAL interactive_timeout = 1")  # as if the log were long
    s3.proxy.call(lambda request: time.sleep(0.3), "GET", times=100)
    spare.restore("--from", s3.url, *s3.options, "--era", 1)
    assert orders(spare) == 5


@flavours(full=MARIADB, soak=BOTH)
def test_an_archive_that_was_off_has_a_gap_only_if_transactions_are_missing(world):
    def write_a_file():
        last = shop.order(3)
        source.sql("FLUSH BINARY LOGS")
        wait_for(lambda: cluster.leader().binlogs()[-1].name, source.binlogs()[-1].name)
        return last

    shop, url = Shop(world), f"file://{world.dir}/archive"
    cluster, source, spare = shop.cluster, shop.source, shop.spare()
    (world.dir / "archive").mkdir()
    start_archive(cluster, url)
    for is_file_missed in (False, True):
        last = write_a_file()
        wait_archived(cluster, source)
        cluster.holdfast("archive", "off", "--yes")
        if is_file_missed:
            write_a_file()
        purge_all(cluster, source)
        start_archive(cluster, url)
    write_a_file()
    wait_archived(cluster, source)
    spare.refused("binlog_gap", "--from", url)
    spare.restore("--from", url, "--until-gtid", last)
    assert orders(spare) == 6
