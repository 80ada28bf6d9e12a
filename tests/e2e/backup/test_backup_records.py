"""The cluster's records of backups. These tests send a host's statements, and run no backup tool."""

import secrets
import time

import pytest

from harness import MARIADB, PASSWORD, Uploads, flavours, wait_for, wait_until
from harness.sql import Session, SqlError


def new_id():
    return f"{time.strftime('%Y%m%dT%H%M%SZ', time.gmtime())}-{secrets.token_hex(4)}"


class Records:
    def __init__(self, world, size=1, s3=None):
        self.cluster = world.cluster(size)
        self.source = world.followed_source(self.cluster)
        self.uploads = Uploads(world, self.cluster, s3).set()
        self.source.sql("CREATE DATABASE early")
        self.position = self.source.value("SELECT @@gtid_binlog_pos")
        wait_for(lambda: self.cluster.leader().value(f"CHECK ARCHIVED GTIDS '{self.position}'"), "yes", 60)

    def alter(self, backup, step):
        self.cluster.leader().sql(f"ALTER BACKUP '{backup}' {step}")

    def start(self, server_id, options=""):
        """Also writes a part."""
        backup = new_id()
        self.alter(backup, f"START '{self.position}' SERVER {server_id} {options}")
        folder = next(self.uploads.dir.iterdir()) / "backups" / backup
        folder.mkdir(parents=True)
        (folder / "0000000000.zst").write_text("part")
        return backup

    def states(self):
        return {row["Id"]: row["State"] for row in self.cluster.leader().rows("SHOW BACKUPS")}


@flavours(full=MARIADB)
def test_a_node_checks_the_claim_of_a_host_and_deletes_the_parts_of_a_failed_backup(world):
    records = Records(world)
    claimed, failed = records.start(7), records.start(8)
    records.alter(claimed, "FINISH")
    records.alter(failed, "FAIL 'the disk is full'")
    wait_for(records.states, {claimed: "damaged", failed: "failed"}, 60)
    wait_for(lambda: records.uploads.keys(failed), [], 60)

    records.alter(claimed, "REHEARSED")
    assert records.states()[claimed] != "good"
    wait_for(lambda: records.states()[claimed], "damaged", 60)


@flavours(full=MARIADB)
def test_a_host_changes_only_its_own_backups(world):
    records = Records(world, 3)
    node = records.cluster.followers()[0]
    node.sql(
        f"CREATE USER backup_7 IDENTIFIED BY '{PASSWORD}'; GRANT REPLICATION CLIENT, SERVER_BACKUP ON *.* TO backup_7"
    )
    own, other = records.start(7), records.start(8)
    with Session(host=node.host, port=node.port, user="backup_7", password=PASSWORD) as host:
        host.sql(f"ALTER BACKUP '{own}' RENEW")
        for statement in (
            *(f"ALTER BACKUP '{other}' {step} SERVER 7" for step in ("RENEW", "FINISH", "FAIL")),
            *(f"ALTER BACKUP '{own}' {step} EPOCH 1" for step in ("FOUND", "MISSING", "EXPIRE", "DELETED", "DELETE")),
            f"ALTER BACKUP '{new_id()}' START SERVER 8",
            "ALTER SERVER 7 GATE OFF",
            "SHOW BINLOG EVENTS",
            "SET GLOBAL holdfast_archive_expire = 1",
            "ALTER ARCHIVE OFF",
            "SHOW CREATE USER backup_7",
        ):
            with pytest.raises(SqlError, match="1227"):
                host.sql(statement)
        with pytest.raises(SqlError, match="current time"):
            host.sql("ALTER BACKUP '20200101T000000Z-00000000' START SERVER 7")
    assert records.states() == {own: "running", other: "running"}


@flavours(full=MARIADB)
def test_a_lease_survives_an_election_and_a_silent_host_loses_its_turn(world):
    records = Records(world, 3)
    with pytest.raises(SqlError, match="backup_from_source"):
        records.start(records.source.port)
    silent = records.start(7, "IF DUE")
    records.cluster.leader().kill()
    with pytest.raises(SqlError, match="is due"):
        records.start(8, "IF DUE")
    records.alter(silent, "RENEW")

    records.cluster.holdfast("setting", "set", "backup_interval=1")
    wait_for(lambda: records.uploads.keys(silent), [], 120)
    records.cluster.holdfast("setting", "set", "backup_interval=1d")
    with pytest.raises(SqlError, match="stopped reporting"):
        records.alter(silent, "FINISH")
    with pytest.raises(SqlError, match="is due"):
        records.start(7, "IF DUE")
    records.start(8, "IF DUE")


@flavours(full=MARIADB)
def test_a_deletion_that_hangs_does_not_delay_the_binlog(world):
    s3 = world.s3()
    records, backup = Records(world, s3=s3), new_id()
    s3.proxy.stall("DELETE", "/manifests/")
    records.alter(backup, f"START '{records.position}' SERVER 7")
    records.alter(backup, "FAIL")
    records.alter(backup, "DELETE")
    wait_until(lambda: s3.proxy.seen("DELETE", backup), 60)

    records.source.sql("CREATE DATABASE later")
    records.cluster[1].wait_files_equal(records.source)
    records.uploads.wait_caught_up()
    assert records.states() == {backup: "deleting"} and not records.uploads.show()["members"][0]["last_error"]
    s3.proxy.mend()
    wait_for(records.states, {}, 60)
