"""holdfast rotate archive-key: everything stays restorable, and an old key opens nothing new."""

import secrets
import signal

import pytest

from archive.test_archive_upload import purge
from backup.test_backup_hosts import BackupHost
from cluster.test_upgrade import Previous
from harness import MARIADB, MYSQL, PASSWORD, Uploads, check_times, flavours, now, printed, wait_for, wait_until
from harness.backups import create_backup, host_config, tools_path
from harness.pages import Reader
from harness.restores import NoCluster, empty_server, into
from harness.sql import Session, SqlError
from status.test_json import differences, promised


def encrypted(world, cluster):
    key = world.file("key", secrets.token_hex(32))
    return key, Uploads(world, cluster, options=["--key-file", key]).set()


def rotate(cluster, file, *words):
    document = cluster.json("rotate", "archive-key", file, *words)
    assert not list(differences(document, list(promised("rotate archive-key"))))
    return document["key_id"]


def check_restore(at, source, name, *words):
    server = empty_server(source.world, name)
    at.holdfast(*into(server, *words))
    server.start()
    assert server.content() == source.content()
    server.kill()


@pytest.mark.alone
@flavours(full=MARIADB, soak=MYSQL)
@pytest.mark.timeout(600)
def test_the_key_is_rotated_under_load_and_everything_stays_restorable(world):
    cluster = world.cluster()
    source = world.protected_source(cluster)
    cluster.holdfast("setting", "set", "backup_from_source=on")
    key, uploads = encrypted(world, cluster)
    world.env["PATH"] = tools_path(source)
    host, first, second = BackupHost(world, "host"), world.dir / "first.key", world.dir / "second.key"
    host.holdfast(
        "backup",
        "install",
        cluster.json("token", "create", "--for", "backup")["token"],
        "--key-file",
        key,
        "--server-config",
        host_config(source),
        "--staging-dir",
        world.dir,
    )
    old = host.json("backup", "create")["id"]

    with world.load(source):
        began = now()
        Reader(cluster[1], {"/root/archive-2027.key": first}).follow(printed("backups.md", "### Rotate the key"))
        before = set(uploads.keys())
        source.sql("FLUSH BINARY LOGS")
        uploads.wait_progress()
        check_times("the longest pause during a rotation", [world.ledger.longest_pause(began)], 1)

        # The members cannot finish, and the leader is killed while the command waits for them.
        leader, follower = cluster.leader(), cluster.followers()[0]
        uploads.program(leader).signal(signal.SIGSTOP)
        command = world.start(*follower.command("rotate", "archive-key", second), log="rotate.log")
        wait_until(lambda: second.exists())
        leader.kill()
        if command.wait():
            rotate(cluster, second)
        leader.start()
        source.sql("FLUSH BINARY LOGS")
        uploads.wait_progress()
        new = host.json("backup", "create")["id"]
        source.sql("FLUSH BINARY LOGS")
    wait_for(lambda: sorted(uploads.states().values()), ["ready", "ready", "uploading"], 60)
    uploads.wait_caught_up()

    keys = second.read_text().split()
    assert keys[1:] == first.read_text().split() and keys[2] == key.read_text() and len(set(keys)) == 3
    assert (host.dir / "backup.d/key").read_text() == second.read_text() and not second.stat().st_mode & 0o077
    for path in [*world.dir.glob("node*/holdfastd.log"), *world.dir.glob("node*/data/raft/**/*")]:
        assert not path.is_file() or not any(
            form in path.read_bytes() for k in keys for form in (k.encode(), bytes.fromhex(k))
        )
    old_id = (uploads.dir / uploads.keys("notes/cluster")[0]).read_bytes().split(b"HFAR")[1][2:18]
    assert not [name for name in set(uploads.keys()) - before if old_id in (uploads.dir / name).read_bytes()]
    machine = NoCluster(world)
    for stale in key, first:
        machine.refused("archive_error: wrong key", "backup", "verify", new, "--from", uploads.url, "--key-file", stale)

    # The nodes serve files with all three keys from the archive.
    purge(cluster)
    replica = world.replica(cluster[1])
    replica.catch_up(source)
    check_restore(cluster, source, "by-node", "--backup", old)
    check_restore(host, source, "by-host")
    for node in cluster:
        node.kill()
    check_restore(machine, source, "alone", "--backup", old, "--from", uploads.url, "--key-file", second)
    machine.holdfast("archive", "verify", uploads.url, "--key-file", second)


@flavours(default=MARIADB)
def test_a_rotation_is_checked_first_and_can_be_repeated(world):
    cluster, new = world.cluster(1), world.dir / "new.key"
    source, node = world.followed_source(cluster), cluster[1]
    cluster.refused("no_archive", "rotate", "archive-key", new)
    key, uploads = encrypted(world, cluster)

    def current():
        return uploads.show()["archive"]["key_id"]

    original = current()
    assert rotate(cluster, new, "--dry-run") is None
    cluster.refused(
        "key_mismatch", "rotate", "archive-key", new, "--key-file", world.file("wrong", secrets.token_hex(32))
    )
    cluster.refused("already_exists", "rotate", "archive-key", key)
    cluster.refused("file_error", "rotate", "archive-key", world.dir / "missing/new.key")
    node.sql(f"ALTER ARCHIVE TRIAL 7 BEGIN '{uploads.url}' '' '' '{key}'")
    cluster.refused("step_refused", "rotate", "archive-key", new)
    node.sql("ALTER ARCHIVE TRIAL 7 END")
    assert current() == original and not new.exists()

    # This is what a command leaves that is killed after it has written its file.
    world.file(new.name, content := f"{secrets.token_hex(32)}\n{key.read_text()}\n")
    assert rotate(cluster, new) == rotate(cluster, new) == current() != original and new.read_text() == content
    latest = rotate(cluster, world.dir / "latest.key")
    cluster.refused("already_exists", "rotate", "archive-key", new)

    cluster.add_user("watcher", "monitor")
    with Session(host=node.host, port=node.port, user="watcher", password=PASSWORD) as session:
        with pytest.raises(SqlError, match="1227"):
            session.sql("SHOW ARCHIVE KEYS")

    # The nodes' old file does not bring the old key back.
    assert uploads.set() and current() == latest
    cluster.holdfast("archive", "off", "--yes")
    assert uploads.set() and current() == latest
    source.sql("CREATE DATABASE later")
    uploads.options = ["--key-file", world.dir / "latest.key"]
    uploads.check()

    for _ in range(62):
        node.sql(f"ALTER ARCHIVE KEY '{secrets.token_hex(8)}' AFTER '{current()}' IDENTIFIED BY '{'A' * 80}'")
    with pytest.raises(SqlError, match="64 times"):
        node.sql(f"ALTER ARCHIVE KEY 'more' AFTER '{current()}' IDENTIFIED BY '{'A' * 80}'")
    (plain := world.dir / "plain").mkdir()
    cluster.holdfast("archive", "set", f"file://{plain}", "--force")
    cluster.refused("not_encrypted", "rotate", "archive-key", world.dir / "none.key")


@flavours(full=MARIADB)
def test_an_archive_of_the_previous_release_is_rotated_after_the_upgrade(world):
    previous, new = Previous(world), world.dir / "new.key"
    with previous.programs():
        cluster = world.cluster()
        source = world.followed_source(cluster)
        cluster.holdfast("setting", "set", "backup_from_source=on")
        key, uploads = encrypted(world, cluster)
        old = create_backup(world, cluster, source)["id"]
    mixed = create_backup(world, cluster, source)["id"]  # a new host, and old nodes
    with previous.programs():
        cluster.holdfast("backup", "verify", mixed)
    previous.install_new_command()
    for node in cluster:
        node.stop()
        node.start()
    wait_until(cluster.leader)
    rotate(cluster, new)
    source.sql("CREATE DATABASE later")
    check_restore(cluster, source, "with-cluster", "--backup", old)
    check_restore(NoCluster(world), source, "alone", "--backup", old, "--from", uploads.url, "--key-file", new)
