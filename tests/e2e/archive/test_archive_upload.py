"""holdfast archive set, the uploads that follow, and their expiry. test_archive_faults.py makes trouble for them."""

import calendar
import json
import re
import secrets
import shutil
import time
from pathlib import Path

import pytest

from harness import MARIADB, MYSQL, NEWEST, Reader, Uploads, flavours, holds_for, now, printed, wait_for, wait_until


def commit(source, filler=""):
    source.sql(f"INSERT INTO hf_load.commits SELECT COALESCE(MAX(id), 0) + 1, 0, '{filler}' FROM hf_load.commits")


def add_files(source, count):
    for _ in range(count):
        commit(source)
        source.sql("FLUSH BINARY LOGS")


def seconds(text):
    return calendar.timegm(time.strptime(text, "%Y-%m-%dT%H:%M:%SZ"))


def times_in_the_log(cluster):
    found = cluster.holdfast("--format", "json", "log", "find", "--since", "1h", quiet=True).out.splitlines()
    return [json.loads(line)["time"] for line in found]


def purge(cluster):
    cluster.holdfast("log", "purge", "--to", cluster.json("log", "list")[-1]["file"])


@flavours(default=MARIADB, soak=NEWEST)
def test_the_archive_follows_the_log_and_rests_with_it(world):
    s3, cluster = world.s3(), world.cluster(http=True)
    source = world.protected_source(cluster)
    add_files(source, 2)
    key = world.file("key", secrets.token_hex(32))
    uploads = Uploads(world, cluster, s3, ["--key-file", key]).set()
    uploads.wait_caught_up()
    assert uploads.uploader() is not cluster.leader()
    s3.proxy.requests.clear()

    # One transaction crosses two segments, which are written although the file stays open.
    source.sql(
        "CREATE TABLE hf_load.large (b LONGBLOB); BEGIN;"
        + "INSERT INTO hf_load.large VALUES (REPEAT('x', 1000000));" * 18
        + "COMMIT"
    )
    with world.load(source):
        for _ in range(3):
            uploads.wait_progress()
    uploads.check()
    assert len(s3.keys("mysql-bin.000003/")) == 2 + len(s3.keys("/pieces/"))
    assert all(int(re.search(r"/(\d+)-\d+\.zst", key)[1]) >= 16 << 20 for key in s3.keys("/pieces/"))
    add_files(source, 1)
    commit(source)
    uploads.check()
    assert not s3.proxy.seen("LIST")

    times, shown = times_in_the_log(cluster), cluster.any().status()["archive"]
    assert (shown["first_recoverable"], shown["last_recoverable"]) == (min(times), max(times))
    assert f"holdfast_archive_last_timestamp_seconds {seconds(max(times))}\n" in cluster.leader().get("/metrics").text
    assert max(times) in cluster.holdfast("status").out

    def rests():
        requests, entries = len(s3.proxy.requests), cluster.variable("applied_index")
        holds_for(lambda: len(s3.proxy.requests) == requests and cluster.variable("applied_index") == entries, 4)
        return True

    wait_until(rests)  # the audit record of the search above reaches the Raft log a few seconds late

    shown = [
        cluster.log_text(),
        cluster.holdfast("archive", "show").text,
        str(cluster.any().variables()),
        *(Path(f"/proc/{uploads.program(node).pid}/cmdline").read_text() for node in cluster),
        *(path.read_text(errors="replace") for path in cluster[1].dir.glob("data/raft/*")),
    ]
    assert not [secret for secret in [*s3.secrets, key.read_text()] for text in shown if secret in text]


@flavours(full=MARIADB)
def test_a_trickle_leaves_few_pieces_and_none_before_its_time(world):
    s3 = world.s3()
    world.env.update(s3.env)  # instead of a file
    s3.options = []
    cluster = world.cluster(1)
    source = world.server("source")
    source.add_user("follower")
    world.ledger.prepare(source)
    cluster.follow(source)
    cluster.wait_variable("gtid_executed", source.gtids())
    uploads = Uploads(world, cluster, s3).set()
    most = 0
    while len(s3.proxy.seen("PUT", "/pieces/")) < 24:
        before = uploads.position()
        commit(source)
        wait_until(lambda: uploads.position() != before)
        most = max(most, len(s3.keys("/pieces/")))
    uploads.check()
    assert most <= 9
    ranges = [re.search(r"/(\d+)-(\d+)\.zst", put.key) for put in s3.proxy.seen("PUT", "/pieces/")]
    assert sum(int(found[2]) - int(found[1]) for found in ranges) < 4 * uploads.position()[1]

    cluster.holdfast("setting", "set", "archive_interval=3600")
    holds_for(uploads.uploader, 2)  # it has heard of the setting
    position = uploads.position()
    commit(source)
    holds_for(lambda: uploads.position() == position, 3)


@pytest.mark.full
def test_set_names_the_member_and_the_cause_and_changes_nothing(world):
    s3, cluster = world.s3(), world.cluster(start=False)
    own = world.dir / "own"  # each node sees another directory here
    own.mkdir()
    if world.run("unshare", "--mount", "true", check=False).status:
        pytest.skip("no right to mount")
    for node in cluster:
        (node.dir / "own").mkdir()
        (node.dir / "own/key").write_text(secrets.token_hex(32))
        node.wrapper = ["unshare", "--mount", "sh", "-c", f'mount --bind "$0" {own} && exec "$@"', node.dir / "own"]
    for node in (cluster[1], cluster[3]):
        shutil.copy(s3.credentials, node.dir / "own/credentials")
    cluster.start()

    def refused(reason, *words):
        result = cluster.refused(reason, "archive", "set", *words)
        assert cluster.json("archive", "show")["archive"] is None
        assert not s3.keys() and not list(world.dir.glob("node*/own/**/*.zst"))
        return result.text

    refused("archive_error: node 1", f"file://{own}")
    assert "node 1" not in refused(
        "archive_error: node 2: .*own/credentials", s3.url, "--credentials-file", own / "credentials"
    )
    refused("key_mismatch", s3.url, *s3.options, "--key-file", own / "key")
    assert "s3cret" not in refused("usage", "s3://user:s3cret@bucket/prefix")
    refused("usage", s3.url, "--credentials-file", "credentials")
    s3.proxy.fail("LIST", status=403, code="AccessDenied")
    refused("archive_error: node 3: .*AccessDenied", s3.url, *s3.options)
    s3.proxy.mend()
    cluster[3].kill()
    cluster.leader()
    refused("member_unreachable: node 3", s3.url, *s3.options)
    cluster.start()

    wait_until(lambda: all(member["state"] != "unreachable" for member in cluster.json("member", "list")))
    assert cluster.json("archive", "set", s3.url, *s3.options, "--dry-run")["dry_run"]
    assert cluster.json("archive", "show")["archive"] is None and not s3.keys()
    uploads = Uploads(world, cluster, s3)
    wait_until(lambda: not any(uploads.program(node) for node in cluster))

    # A member that has lost its access is a problem, although nothing is to be uploaded.
    shutil.copy(s3.credentials, cluster[2].dir / "own/credentials")
    cluster.holdfast("archive", "set", s3.url, "--credentials-file", own / "credentials")
    (cluster[2].dir / "own/credentials").unlink()
    cluster[2].stop()
    cluster[2].start()
    wait_until(
        lambda: (
            ("archive_unreachable", "node 2")
            in [(problem["kind"], problem["subject"]) for problem in cluster.any().status()["problems"]]
        )
    )


@flavours(full=MARIADB)
def test_an_archive_that_is_set_again_keeps_its_files_and_its_key(world):
    cluster = world.cluster()
    source = world.protected_source(cluster)
    key, other_key = (world.file(name, secrets.token_hex(32)) for name in ("key", "other-key"))
    add_files(source, 2)
    uploads = Uploads(world, cluster, options=["--key-file", key]).set()
    uploads.wait_caught_up()
    purge(cluster)
    copy, empty = world.dir / "copy", world.dir / "empty"
    empty.mkdir()
    shutil.copytree(uploads.dir, copy)
    add_files(source, 2)  # the copy lacks these, but the nodes have them
    uploads.wait_caught_up()
    files, first = uploads.files(), uploads.show()["archive"]["first_recoverable"]

    cluster.refused("archive_error", "archive", "set", uploads.url, "--key-file", other_key, "--force")
    cluster.refused("archive_error", "archive", "set", uploads.url)
    cluster.refused("key_mismatch", "archive", "set", f"file://{empty}")
    for dry_run in ([], ["--dry-run"]):
        cluster.refused(
            "archive_incomplete: 1/mysql-bin.000001", "archive", "set", f"file://{empty}", "--key-file", key, *dry_run
        )
    assert uploads.show()["archive"]["url"] == uploads.url

    stale = cluster.leader().rows("REPORT ARCHIVE 0 9 'checking' ''")[0]["Epoch"]
    uploads.url = uploads.direct_url = f"file://{copy}"
    uploads.set().wait_caught_up()
    assert uploads.files() == files and uploads.offline("verify")["ok"]
    assert uploads.show()["archive"]["first_recoverable"] == first
    assert cluster.json("log", "list")[0]["file"] == "mysql-bin.000001"

    # An uploader that has been suspended cannot move the record.
    position = uploads.position()
    cluster.refused("step_refused", "sql", f"ALTER ARCHIVE {stale} STORED 1 'mysql-bin.000005' OFFSET 99999")
    cluster.holdfast("sql", f"ALTER ARCHIVE {int(stale) + 1} STORED 1 'mysql-bin.000004' OFFSET 99999")
    cluster.holdfast("sql", f"ALTER ARCHIVE {int(stale) + 1} STORED 1 'mysql-bin.000005' OFFSET 5")
    assert uploads.position() == position

    cluster.refused("not_confirmed", "archive", "off")
    cluster.holdfast("archive", "off", "--yes")
    assert cluster.json("log", "list")[0]["file"] == "mysql-bin.000003" and uploads.files() == files
    wait_until(lambda: not any(uploads.program(node) for node in cluster))
    add_files(source, 1)
    uploads.set().wait_caught_up()  # file 3 is the oldest one now, and is there with its predecessor
    assert uploads.files() == [*files, "1/mysql-bin.000006"] and uploads.offline("verify")["ok"]

    purge(cluster)
    cluster.holdfast("archive", "set", f"file://{empty}", "--force")
    assert [file["file"] for file in cluster.json("log", "list")] == ["mysql-bin.000006"]


@flavours(full=MARIADB, soak=NEWEST)
def test_nothing_expires_that_a_base_backup_or_a_replica_needs(world, topology):
    s3, cluster = world.s3(), topology.cluster
    topology.set("replica_grace=3")
    topology.set("replica_margin=0")
    add_files(topology.source, 1)
    too_old = topology.source.gtids()
    add_files(topology.source, 1)
    commit(topology.source)
    sunday = topology.source.gtids()
    add_files(topology.source, 2)
    cluster.refused("no_archive", "backup", "add", "sunday", sunday)
    topology.switch(topology.heir)
    add_files(topology.source, 2)
    commit(topology.source)
    monday = topology.source.gtids()
    add_files(topology.source, 3)
    commit(topology.source)
    uploads = Uploads(world, cluster, s3).set()
    uploads.wait_caught_up()
    files = uploads.files()

    def keep(name, gtids):
        cluster.holdfast("backup", "add", name, gtids)
        return next(backup["needs_from"] for backup in cluster.json("backup", "list") if backup["id"] == name)

    def wait_oldest(name):
        wait_for(uploads.files, files[files.index(name) :])
        holds_for(lambda: uploads.show()["archive"]["oldest_file"] == name, 3)
        assert not s3.keys(".expired") and len(s3.keys("/index")) == len(files) - files.index(name) - 1
        assert uploads.show()["archive"]["first_recoverable"] == uploads.offline("list")["ranges"][0]["first_time"]

    assert keep("monday", monday) == files[-4] and files[-4].startswith("2/")
    assert keep("sunday", sunday) == files[files.index(next(name for name in files if name.startswith("2/"))) - 3]
    cluster.refused("already_exists", "backup", "add", "sunday", monday)
    other_flavour = "3e11fa47-71ca-11e1-9e33-c80aa9429562:1-5" if topology.source.is_mariadb else "0-1-5"
    cluster.refused("invalid_argument", "backup", "add", "other", other_flavour)

    # The first deletion is interrupted, and another member finishes it.
    s3.proxy.call(lambda request: uploads.program(uploads.uploader()).signal(9), "DELETE", "/index")
    topology.set("archive_expire=1")
    wait_oldest(keep("sunday", sunday))
    cluster.refused("backup_too_old", "backup", "add", "late", too_old)
    purge(cluster)
    cluster.holdfast("backup", "delete", "sunday", "--yes")
    cluster.refused("unknown_backup", "backup", "delete", "sunday", "--yes")
    wait_oldest(files[-4])
    assert cluster.json("log", "list")[0]["file"] == files[-4].split("/")[1]

    # A replica that has left keeps its file for replica_grace.
    topology.set("replica_grace=3600")
    topology.third.catch_up(topology.source)
    topology.third.sql("STOP REPLICA")
    wait_until(
        lambda: "gone" in [row["connection"]["state"] for row in cluster.json("server", "list") if row["connection"]]
    )
    needed = files[-1]
    add_files(topology.source, 2)
    commit(topology.source)
    uploads.wait_caught_up()
    files = uploads.files()
    cluster.holdfast("backup", "delete", "monday", "--yes")
    wait_until(lambda: uploads.files()[0] == needed, 100)  # a node that has just started keeps all for a minute
    wait_oldest(needed)
    topology.set("replica_grace=0")
    wait_oldest(files[-1])
    uploads.check()


@flavours(full=MARIADB)
def test_the_recoverable_range_begins_anew_after_a_gap_and_after_a_reset(world):
    s3, cluster = world.s3(), world.cluster()
    source = world.protected_source(cluster)
    uploads = Uploads(world, cluster, s3).set()
    uploads.wait_caught_up()
    before_the_gap = source.gtids()

    def wait_new_range():
        uploads.wait_caught_up()
        ranges = uploads.offline("list")["ranges"]
        assert ranges[-1]["first_time"] > ranges[-2]["first_time"]
        wait_for(lambda: uploads.show()["archive"]["first_recoverable"], ranges[-1]["first_time"])

    s3.proxy.fail("PUT", status=507, code="XMinioStorageFull")
    add_files(source, 3)
    wait_until(lambda: all(member["last_error"] for member in uploads.show()["members"]))
    cluster.holdfast("log", "purge", "--to", "mysql-bin.000004", "--force")
    commit(source)
    s3.proxy.mend()
    wait_new_range()
    cluster.refused("binlog_gap", "backup", "add", "old", before_the_gap)

    old = s3.keys()
    cluster.holdfast("source", "stop", "--yes")
    cluster.holdfast("source", "reset", "--keep-old", "before", "--force")
    assert uploads.show()["archive"]["last_recoverable"] is None
    source.sql("RESET MASTER")
    cluster.holdfast("source", "start")
    cluster.wait_protected()
    cluster.holdfast("setting", "set", "replica_grace=0")
    add_files(source, 1)
    wait_archived(uploads, source)
    wait_new_range()
    assert set(old) <= set(s3.keys())
    cluster.holdfast("setting", "set", "archive_expire=1")
    wait_for(uploads.files, ["2/mysql-bin.000002"])
    uploads.offline("verify")


@flavours(full=MARIADB)
def test_many_small_files_need_few_log_entries(world):
    cluster = world.cluster()
    source = world.protected_source(cluster)
    source.sql("FLUSH BINARY LOGS;" * 300)
    cluster.wait_variable("committed_position", "000301")
    entries, began = int(cluster.variable("applied_index")), now()
    uploads = Uploads(world, cluster, world.s3())
    uploads.url = uploads.direct_url
    uploads.set().wait_caught_up()
    print(f"300 files in {now() - began:.1f} s")
    assert int(cluster.variable("applied_index")) - entries < 20 + now() - began
    assert len(uploads.files()) == 301 and uploads.offline("verify")["ok"]


@flavours(full=MYSQL)
def test_the_commands_of_the_page_work(world):
    s3, cluster = world.s3(), world.cluster()
    source = world.protected_source(cluster)
    reader = Reader(
        cluster[1],
        {
            "s3://backups/binlog": f"'{s3.url}'",
            "/etc/holdfast/s3": s3.credentials,
            "3e11fa47-71ca-11e1-9e33-c80aa9429562:1-120": source.gtids(),
            "/srv/binlog": "fetched",
        },
    )
    reader.follow(
        printed(
            "backups.md", "## Archive the binlog", "### Expiry", "### Check the archive", "### Keep less on the nodes"
        )
    )
    uploads = Uploads(world, cluster, s3)
    uploads.check()
    assert [backup["state"] for backup in cluster.json("backup", "list")] == ["external"]

    world.env.update(
        (name.upper(), value) for name, value in re.findall(r"(aws_\w+) *= *(\S+)", s3.credentials.read_text())
    )
    reader.follow(printed("backups.md", "#### Read the archive without the cluster"))
    assert list(world.dir.glob("fetched/*/mysql-bin.000001"))


def begin_archive(world, s3=None):
    cluster = world.cluster()
    source = world.protected_source(cluster)
    cluster.holdfast("setting", "set", "replica_grace=0")
    return cluster, source, Uploads(world, cluster, s3).set()


def wait_archived(uploads, source):
    commit(source)
    uploads.cluster.wait_variable("gtid_executed", source.gtids())
    uploads.wait_caught_up()


@flavours(full=MARIADB)
def test_forgotten_files_expire_too_but_not_while_a_backup_needs_them(world):
    cluster, source, uploads = begin_archive(world)
    add_files(source, 1)
    commit(source)
    cluster.holdfast("backup", "add", "sunday", source.gtids())
    assert [(row["state"], row["reaches_present"]) for row in cluster.json("backup", "list")] == [("external", True)]
    assert cluster.json("status")["backups"] is None  # it does not count as one of ours
    for foreign in ("0-77-99999", "5-77-1"):
        cluster.refused("other_history", "backup", "add", "typo", foreign)
    add_files(source, 2)
    wait_archived(uploads, source)
    purge(cluster)
    cluster.holdfast("archive", "off", "--yes")
    uploads.set()
    add_files(source, 2)
    wait_archived(uploads, source)
    files = uploads.files()
    cluster.holdfast("setting", "set", "archive_expire=1")
    holds_for(lambda: uploads.files() == files, 5)
    assert "sunday" in cluster.holdfast("backup", "list").out
    cluster.holdfast("backup", "delete", "sunday", "--yes")
    wait_for(uploads.files, files[-1:])
    uploads.check()


@flavours(full=MARIADB)
def test_a_copy_that_lacks_a_segment_does_not_become_the_archive(world):
    cluster, source, uploads = begin_archive(world)
    add_files(source, 3)
    wait_archived(uploads, source)
    purge(cluster)
    copy = shutil.copytree(uploads.dir, world.dir / "copy")
    next(copy.glob("*/segments/*/*000002/*.zst")).unlink()
    cluster.refused("archive_incomplete: 1/mysql-bin.000002", "archive", "set", f"file://{copy}")


@flavours(full=MARIADB)
def test_times_that_a_client_has_set_neither_stop_the_expiry_nor_are_recoverable(world):
    cluster, source, uploads = begin_archive(world)
    odd = "SET TIMESTAMP = {}; INSERT INTO hf_load.commits VALUES ({}, 0, '');"
    source.sql(odd.format(2100000000, -1) + odd.format(1000000000, -2))
    add_files(source, 1)
    source.sql(odd.format(2100000000, -3))
    source.sql("FLUSH BINARY LOGS")
    add_files(source, 1)
    wait_archived(uploads, source)
    shown, listed = uploads.show()["archive"], uploads.offline("list")["ranges"][0]
    for text in (shown["first_recoverable"], shown["last_recoverable"], listed["first_time"], listed["last_time"]):
        assert abs(seconds(text) - time.time()) < 300
    cluster.holdfast("setting", "set", "archive_expire=1")
    wait_for(lambda: len(uploads.files()), 1)


@flavours(full=MARIADB)
def test_storage_that_loses_what_it_has_taken_is_noticed(world):
    s3 = world.s3()
    cluster, source, uploads = begin_archive(world, s3)
    wait_archived(uploads, source)
    dropped = s3.proxy.fail("PUT", "/pieces/", status=200, times=1)
    for _ in range(3):
        wait_archived(uploads, source)
    assert dropped.hits
    uploads.check()

    before = uploads.position()[0]
    for key in s3.keys():
        s3.delete(key)
    add_files(source, 2)
    wait_until(lambda: "archive_unreachable" in [problem["kind"] for problem in cluster.any().status()["problems"]])
    assert uploads.position()[0] == before  # so the nodes keep that file


@flavours(full=MARIADB)
def test_a_replica_keeps_a_local_file_that_has_expired_in_the_archive(world):
    cluster, source, uploads = begin_archive(world)
    replica = world.replica(cluster[2])
    replica.catch_up(source)
    replica.sql("STOP REPLICA")
    add_files(source, 2)
    wait_archived(uploads, source)
    cluster.holdfast("setting", "set", "archive_expire=1")
    wait_for(lambda: len(uploads.files()), 1)
    cluster.holdfast("setting", "set", "replica_grace=3600")
    purge(cluster)
    replica.sql("START REPLICA")
    replica.catch_up(source, 20)


@flavours(full=MARIADB)
def test_an_uploader_with_a_wrong_clock_cannot_expire_files(world):
    cluster, source, uploads = begin_archive(world)
    add_files(source, 2)
    wait_archived(uploads, source)
    cluster.holdfast("setting", "set", "archive_expire=86400")
    expire = "ALTER ARCHIVE 1 EXPIRE TO 1 'mysql-bin.000003' TIME {:.0f}"
    cluster.leader().sql(expire.format(time.time()))
    assert uploads.show()["archive"]["oldest_file"] == "1/mysql-bin.000001"
    cluster.leader().sql(expire.format(time.time() - 90000))
    assert uploads.show()["archive"]["oldest_file"] == "1/mysql-bin.000003"


@flavours(full=MARIADB)
def test_a_recovered_cluster_does_not_archive_past_a_file_that_it_never_had(world):
    cluster, source, uploads = begin_archive(world)
    heir = world.replica(cluster[3], "heir")
    wait_archived(uploads, source)
    heir.catch_up(source)
    heir.sql("STOP REPLICA; RESET REPLICA ALL")
    cluster[3].kill()
    source.kill()
    source.start()
    cluster.wait_protected()
    wait_archived(uploads, source)
    source.kill()
    files = uploads.files()

    uploads.recover_from(cluster[3])
    uploads.set()
    cluster.holdfast("source", "stop", "--yes")
    heir.sql("SET GLOBAL read_only = OFF")
    cluster.follow(heir)
    commit(heir)
    wait_until(lambda: "archive_differs" in [problem["kind"] for problem in cluster.any().status()["problems"]])
    assert uploads.files() == files


@flavours(full=MARIADB)
def test_the_newest_transactions_do_not_wait_for_a_long_expiry(world):
    s3 = world.s3()
    cluster, source, uploads = begin_archive(world, s3)
    add_files(source, 25)
    wait_archived(uploads, source)
    time.sleep(2)
    s3.proxy.call(lambda request: time.sleep(0.1), "DELETE", times=1000)
    with world.load(source, clients=1, pause=0.1):
        cluster.holdfast("setting", "set", "archive_expire=1")
        wait_for(lambda: len(s3.keys("/files/")), 0)
    story = "".join(
        {"PUT": "p", "DELETE": "d"}.get(request.method, "")
        for request in s3.proxy.requests
        if ("/pieces/" in request.key) == (request.method == "PUT")
    )
    assert story.count("d") >= 75 and "d" * 50 not in story
