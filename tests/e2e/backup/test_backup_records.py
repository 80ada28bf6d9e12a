"""The cluster's records of backups. These tests send a host's statements, and run no backup tool."""
import secrets
import time

from harness import MARIADB, Uploads, flavours, wait_for


def new_id():
    return f"{time.strftime('%Y%m%dT%H%M%SZ', time.gmtime())}-{secrets.token_hex(4)}"


class Records:
    def __init__(self, world, size=1):
        self.cluster = world.cluster(size)
        self.source = world.followed_source(self.cluster)
        self.uploads = Uploads(world, self.cluster).set()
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
