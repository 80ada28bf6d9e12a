"""Whatever happens to the uploader, the members and the storage: nothing is missing or overwritten."""

import os
import re
import signal

import pytest

from harness import (
    BOTH,
    MARIADB,
    MYSQL,
    SickDisk,
    Uploads,
    flavours,
    holds_for,
    limit,
    need_program,
    now,
    wait_for,
    wait_until,
)


def archiving(world, size=3):
    s3, cluster = world.s3(), world.cluster(size)
    source = world.protected_source(cluster)
    uploads = Uploads(world, cluster, s3).set()
    uploads.wait_caught_up()
    return s3, cluster, source, uploads


def kill_programs(uploads):
    for node in uploads.cluster:
        if program := uploads.program(node):
            program.signal(signal.SIGKILL)


@flavours(full=MARIADB)
@pytest.mark.timeout(900)
def test_the_uploader_is_killed_at_each_request(world):
    s3, cluster, source, uploads = archiving(world)
    killed = set()

    def kill_once(request):
        """The kind of a request is its method, its folder, and whether it was answered and is an index."""
        kind = request.method, request.key.split("/")[1], request.status > 0, request.key.endswith("index")
        if kind not in killed:
            killed.add(kind)
            world.note("killed at", *kind)
            kill_programs(uploads)

    def kinds(method, folder, index=False):
        return {(method, folder, answered, index) for answered in (False, True)}

    wanted = {*kinds("LIST", "pieces"), *kinds("DELETE", "pieces"), *kinds("GET", "notes")}
    for method in ("PROBE", "PUT", "GET"):
        wanted |= {
            *kinds(method, "pieces"),
            *kinds(method, "segments"),
            *kinds(method, "segments", True),
            *kinds(method, "files"),
        }
    for answered in (False, True):
        s3.proxy.call(kill_once, answered=answered, times=10**6)
    with world.load(source, clients=1, pause=0.1):
        while not wanted <= killed:
            for _ in range(2):
                uploads.wait_progress(30 * len(wanted) // 2)  # all kills can come in a row, with a backoff of 30 s
            source.sql("FLUSH BINARY LOGS")
            assert uploads.offline("verify")["ok"]
    uploads.check()


@flavours(full=MARIADB, soak=BOTH)
def test_another_member_takes_over_within_seconds(world):
    s3, cluster, source, uploads = archiving(world)

    def is_taken_over(what, old):
        began = now()
        wait_until(lambda: uploads.uploader() is not old)
        uploads.wait_progress()
        world.note(f"{what}: taken over after {now() - began:.1f} s")
        assert now() - began < limit(15)
        source.sql("FLUSH BINARY LOGS")

    with world.load(source, clients=2, pause=0.05):
        node = uploads.uploader()
        node.kill()
        is_taken_over("a dead node", node)
        node.start()

        node = uploads.uploader()
        node.pause()
        is_taken_over("a frozen node", node)
        node.resume()

        node = uploads.uploader()
        s3.proxy.stall("PUT", "/pieces/", times=1)
        is_taken_over("a transfer that stalls", node)
        s3.proxy.mend()

        node = uploads.uploader()
        node.holdfast("member", "lead", str(node.id))
        wait_until(lambda: uploads.uploader() is not cluster.leader())

        node = cluster.leader()
        node.kill()
        uploads.wait_progress()
        node.start()
    uploads.check()


@flavours(full=MARIADB)
def test_an_uploader_that_wakes_up_late_does_no_harm(world):
    s3, cluster, source, uploads = archiving(world)
    node = uploads.uploader()
    program = uploads.program(node)
    with world.load(source, clients=1, pause=0.05):
        frozen = s3.proxy.call(lambda request: program.pause(), "PUT", "/pieces/")
        s3.proxy.stall("PUT", "/pieces/", times=1)
        wait_until(lambda: frozen.hits and uploads.uploader() is not node)
        uploads.wait_progress()
        source.sql("FLUSH BINARY LOGS")
    uploads.check()
    position = uploads.position()

    s3.proxy.mend()
    wait_until(lambda: s3.keys("/pieces/000001/0000000001-"))  # a piece of a file that is closed by now
    program.resume()
    wait_until(lambda: uploads.states()[node.id] == "ready")
    assert uploads.position() == position
    uploads.check()


@flavours(full=MARIADB)
def test_a_slow_uploader_keeps_its_rate_and_its_turn(world):
    s3, cluster, source, uploads = archiving(world)
    node = uploads.uploader()
    cluster.holdfast("setting", "set", "archive_rate=100K")
    holds_for(uploads.uploader, 2)  # it has heard of the setting
    began, listings = now(), len(s3.proxy.seen("LIST"))
    source.sql(
        f"CREATE TABLE hf_load.large (b LONGBLOB); INSERT INTO hf_load.large VALUES (x'{os.urandom(1500000).hex()}')"
    )
    while uploads.show()["archive"]["lag_bytes"]:
        holds_for(lambda: uploads.uploader() is node, 1)
    assert now() - began > 12 and len(s3.proxy.seen("LIST")) == listings
    uploads.check()


@flavours(full=MARIADB)
def test_a_service_that_fails_in_every_way(world):
    s3, cluster, source, uploads = archiving(world)
    proxy = s3.proxy
    with world.load(source, clients=2, pause=0.05):
        for trouble in (
            lambda: proxy.lose_answer("PUT", times=7),
            lambda: proxy.lose_answer("DELETE", times=7),
            lambda: proxy.cut(times=20),
            lambda: proxy.fail(times=20),
            lambda: proxy.truncate("GET", times=7),
            lambda: proxy.wrong_bytes("GET", times=7),
        ):
            proxy.ignore_header("If-None-Match")
            rule = trouble()
            while rule.hits < rule.times:
                source.sql("FLUSH BINARY LOGS")
                uploads.wait_progress()
                uploads.wait_progress()
            proxy.mend()
        s3.kill()
        wait_until(lambda: set(uploads.states().values()) == {"unreachable"})
        world.ledger.wait_commits()
        s3.start()
    uploads.check()


@flavours(full=MARIADB)
def test_a_full_archive_disk_stops_no_commit(world):
    cluster = world.cluster()
    source = world.protected_source(cluster)
    uploads = Uploads(world, cluster)
    if world.run("mount", "-t", "tmpfs", "-o", "size=4m", "tmpfs", uploads.dir, check=False).status:
        pytest.skip("no right to mount a small disk")
    world.cleanup.callback(os.system, f"umount --lazy {uploads.dir}")
    uploads.set().wait_caught_up()
    ballast = uploads.dir / "ballast"
    world.run("sh", "-c", f"cat /dev/zero >{ballast}", check=False)
    with world.load(source):
        source.sql("FLUSH BINARY LOGS")
        wait_until(lambda: all("No space left" in (member["last_error"] or "") for member in uploads.show()["members"]))
        world.ledger.wait_commits()
        ballast.unlink()
    uploads.check()

    # Files expire although every upload fails.
    source.sql("CREATE TABLE hf_load.large (b LONGBLOB)")
    for _ in range(5):
        source.sql(f"INSERT INTO hf_load.large VALUES (x'{os.urandom(1000000).hex()}'); FLUSH BINARY LOGS")
    wait_until(lambda: "failed" in uploads.states().values())
    cluster.holdfast("setting", "set", "replica_grace=0")
    cluster.holdfast("setting", "set", "archive_expire=1")
    uploads.wait_caught_up()


@flavours(full=MARIADB)
def test_rotten_bytes_are_left_to_another_member(world):
    s3, cluster = world.s3(), world.cluster()
    source = world.protected_source(cluster, options=["--binlog-checksum=NONE"])  # only the cluster's sum can tell
    source.sql(
        "INSERT INTO hf_load.commits VALUES (1, 0, 'closed file'); FLUSH BINARY LOGS;"
        "INSERT INTO hf_load.commits VALUES (2, 0, 'open file')"
    )
    leader, rotten = cluster.leader(), cluster.followers()
    for node in cluster:
        node.wait_files_equal(source)
    for node in rotten:
        for path in node.binlogs():
            with open(path, "r+b") as file:
                file.seek(file.read().rindex(b" file"))
                file.write(b" FILE")
    index_path = leader.dir / "data/index/1/mysql-bin.000001.idx"
    index = index_path.read_bytes()
    index_path.unlink()

    uploads = Uploads(world, cluster, s3).set()
    uploads.check(leader)
    assert uploads.uploader() is leader
    wait_for(
        lambda: sorted(
            problem["subject"] for problem in leader.status()["problems"] if problem["kind"] == "damaged_file"
        ),
        sorted(f"node {node.id}" for node in rotten),
    )
    stored = world.dir / "index.zst"
    stored.write_bytes(s3.read(*s3.keys("/index")))
    need_program("zstd")
    world.run("zstd", "-d", stored)

    # So small a file has no entries. The two differ only in the version, and in the CRCs that continue from it.
    def without_crcs(data):
        return data[:4], data[6:-37], data[-33:-29], data[-25:]

    archived = stored.with_suffix("").read_bytes()
    assert (archived[4], index[4]) == (2, 3) and without_crcs(archived) == without_crcs(index)


@flavours(full=MARIADB)
def test_a_slow_disk_does_not_look_like_damage(world):
    cluster = world.cluster(start=False)
    disks = [SickDisk(world, node) for node in cluster]
    cluster.start()
    source = world.protected_source(cluster)
    uploads = Uploads(world, cluster).set()
    for disk in disks:
        disk.slow(0.05)  # each new file keeps the storage thread busy, so it is behind the replicated state
    began = now()
    while now() < began + 10:
        source.sql("FLUSH BINARY LOGS; DO SLEEP(0.15)")
    uploads.check()
    assert not re.findall("archive: .*(?:is damaged|cannot open).*", cluster.log_text())


@flavours(full=MYSQL, soak=BOTH)
def test_the_half_of_a_transaction_that_a_dead_source_leaves_is_not_archived(world):
    cluster = world.cluster()
    source = world.protected_source(cluster, cable=True)
    heir = world.replica(cluster[1], "heir")
    source.sql("CREATE TABLE hf_load.large (b LONGBLOB)")
    heir.catch_up(source)
    uploads = Uploads(world, cluster).set()
    uploads.wait_caught_up()
    source.cable.delay = 0.01
    world.background(source.sql, "BEGIN;" + "INSERT INTO hf_load.large VALUES (REPEAT('x', 100000));" * 600 + "COMMIT")
    wait_until(lambda: int(cluster.variable("committed_position").split(":")[1]) > 9 << 20)
    source.cable.cut()
    source.kill()
    cluster.holdfast("archive", "set", uploads.url)  # now there is work, and the file reaches beyond a segment
    uploads.wait_caught_up()
    assert not uploads.keys("/segments/") and "is damaged" not in cluster.log_text()

    cluster.holdfast("source", "stop", "--yes")
    heir.sql("STOP REPLICA; INSERT INTO hf_load.large VALUES ('instead')")
    cluster.follow(heir)
    wait_until(lambda: uploads.position()[0].startswith("2/"))
    cluster.holdfast("gtid", "wait", heir.gtids())
    uploads.check()


@flavours(full=MARIADB)
def test_a_recovered_cluster_catches_up_with_its_archive(world):
    s3, cluster, source, uploads = archiving(world)
    cluster[3].kill()
    with world.load(source):
        for _ in range(2):
            source.sql("FLUSH BINARY LOGS")
            uploads.wait_progress()
    uploads.wait_caught_up()
    folder = uploads.show()["archive"]["cluster"]
    uploads.recover_from(cluster[3])
    source.sql("INSERT INTO hf_load.commits VALUES (-1, 0, 'after the recovery')")
    uploads.set().check()
    assert {key.split("/")[0] for key in s3.keys()} == {folder}
