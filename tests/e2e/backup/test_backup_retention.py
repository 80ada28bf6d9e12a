"""Which backups and binlog files stay in the archive."""

import shutil

from harness import BOTH, MARIADB, Uploads, flavours, holds_for, wait_for, wait_until
from harness.backups import create_backup


class History:
    def __init__(self, world):
        self.world, self.cluster = world, world.cluster(1)
        self.source = world.followed_source(self.cluster)
        self.uploads = Uploads(world, self.cluster).set()
        self.cluster.holdfast("setting", "set", "backup_from_source=on")
        self.cluster.holdfast("setting", "set", "replica_grace=0")  # or a new node keeps all files for a minute

    def backup(self):
        """Returns its id, and the binlog file that it needs."""
        self.source.sql("FLUSH BINARY LOGS; CREATE DATABASE d; DROP DATABASE d")
        self.cluster[1].wait_files_equal(self.source)
        file = self.source.sql("SHOW BINARY LOGS")[-1][0]
        backup = create_backup(self.world, self.cluster, self.source)["id"]
        self.source.sql("CREATE DATABASE d; DROP DATABASE d")
        return backup, f"1/{file}"

    def listed(self, field):
        return {backup["id"]: backup[field] for backup in self.cluster.json("backup", "list")}

    def oldest_file(self):
        return self.uploads.show()["archive"]["oldest_file"]


@flavours(default=MARIADB, soak=BOTH)
def test_backups_and_their_binlog_expire_unless_they_are_needed(world):
    history = History(world)
    node = history.cluster[1]
    (used, used_file), (rehearsed, rehearsed_file), (newest, newest_file), (broken, _) = (
        history.backup() for _ in range(4)
    )
    node.sql(f"ALTER BACKUP '{used}' USE READER 7; ALTER BACKUP '{rehearsed}' REHEARSED")
    (history.uploads.dir / history.uploads.keys(f"/backups/{broken}")[0]).unlink()
    node.holdfast("setting", "set", "archive_expire=1")
    wait_for(
        lambda: history.listed("kept_for"),
        {used: "in_use", rehearsed: "rehearsed", newest: "newest", broken: "archive_expire"},
        60,
    )
    assert history.listed("state")[broken] == "damaged"
    wait_for(history.oldest_file, used_file, 60)
    holds_for(lambda: history.oldest_file() == used_file, 3)
    node.refused("backup_in_use", "backup", "delete", used, "--yes")

    node.sql(f"ALTER BACKUP '{used}' RELEASE READER 7")
    wait_for(history.oldest_file, rehearsed_file, 60)
    node.sql(f"ALTER BACKUP '{newest}' REHEARSED")
    wait_for(history.oldest_file, newest_file, 60)
    wait_for(lambda: list(history.listed("state")), [newest, broken], 60)
    assert not history.uploads.keys(used) + history.uploads.keys(rehearsed)


@flavours(full=MARIADB)
def test_a_backup_is_usable_only_in_an_archive_that_has_it_and_until_a_reset(world):
    history = History(world)
    node, (old, _) = history.cluster[1], history.backup()
    history.uploads.wait_caught_up()
    shutil.copytree(history.uploads.dir, world.dir / "moved", ignore=shutil.ignore_patterns("manifests"))
    node.holdfast("archive", "set", f"file://{world.dir}/moved")
    wait_for(lambda: history.listed("state"), {old: "damaged"}, 60)
    assert node.status()["backups"] is None
    history.uploads.set()
    wait_for(lambda: history.listed("reaches_present"), {old: True}, 60)

    node.sql("STOP REPLICA; RESET REPLICA KEEP OLD 'old' FORCE; START REPLICA")
    node.holdfast("setting", "set", "archive_expire=1")
    history.source.sql("CREATE DATABASE later; FLUSH BINARY LOGS")
    wait_until(lambda: history.uploads.keys("/files/000002/"), 60)
    holds_for(lambda: history.uploads.keys("/files/000001/") and history.listed("reaches_present") == {old: False}, 8)
    new = create_backup(world, history.cluster, history.source, "--if-due")["id"]
    wait_for(lambda: history.listed("state"), {new: "good"}, 60)
    wait_for(lambda: history.uploads.keys("/files/000001/"), [], 60)
