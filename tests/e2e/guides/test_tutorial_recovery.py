"""The commands of docs/tutorial-recovery.md, in their order, each with the access of the machine that its prompt names."""
import re

import pytest

from backup.test_backup_hosts import BackupHost
from harness import BOTH, MARIADB, PASSWORD, Reader, flavours, printed
from harness.backups import host_config, tools_path

pytestmark = pytest.mark.background


def last_gtid(screen):
    return re.findall(r"(?m)^[\d-]+ [\d:]+ +(\S+)", screen)[-1]


@flavours(full=MARIADB, soak=BOTH)
@pytest.mark.timeout(900)
def test_an_update_is_undone_and_a_dropped_table_is_restored(world):
    s3, cluster, db1 = world.s3(), world.cluster(1), world.server("db1")
    db1.sql(f"CREATE USER ops IDENTIFIED BY '{PASSWORD}'; GRANT ALL ON *.* TO ops WITH GRANT OPTION")
    db1.add_user("repl")
    db2 = world.server("db2")
    db2.replicate_from(db1)
    db2.catch_up(db1)
    world.env["PATH"] = tools_path(db2)
    node = Reader(cluster[1], {"db1": db1, "db2": db2, "s3://backups/binlog": f"'{s3.url}'", "/etc/holdfast/s3": s3.credentials})
    source_host, host = (Reader(BackupHost(world, f"{server}-host"), {
        "/root/s3": f"{s3.credentials} --server-config {host_config(server)} --staging-dir {world.dir}",
        "holdfast restore": f"holdfast restore --server-user {world.dir.owner()}"}) for server in (db1, db2))
    node.follow(printed("getting-started.md", "## Alternative: nothing on the database hosts"))
    orders = [(1, "new"), (2, "paid"), (3, "shipped")]

    def type_statements(commands):
        """A reader is slower than replication."""
        node.follow(commands)
        db2.catch_up(db1)

    type_statements(printed("tutorial-recovery.md", "## 1. Forget a WHERE clause"))
    find, show, *undo = printed("tutorial-recovery.md", "## 2. Undo the UPDATE")
    update = last_gtid(node.follow([find]))
    assert re.search(r"status +'paid' -> 'cancelled'", node.follow([show], GTID=update))
    assert node.follow(undo, GTID=update) == orders

    archive, create_token, install, *backup = printed("tutorial-recovery.md", "## 3. Take a backup")
    token = re.search(r"backup install (\S+)", node.follow([archive, create_token]))[1]
    source_host.follow([install], TOKEN=token)
    host.follow(backup, TOKEN=token)

    insert, drop, find, restore, *rename = printed("tutorial-recovery.md", "## 4. Restore a dropped table")
    type_statements([insert, drop])
    host.follow([restore], GTID=last_gtid(node.follow([find])))
    assert node.follow(rename) == [*orders, (4, "new")]
