"""holdfast backup install: a host's account, its credentials and its timer, as docs/backups.md describes them."""

import json
import re
import secrets

import pytest

from gate.test_gate_systemd import NODE_UNITS, site
from harness import BOTH, MARIADB, Uploads, flavours, wait_for, wait_until
from harness.backups import host_config, tools_path
from harness.cli import Cli
from harness.pages import Reader, printed, printed_file, substitute
from harness.programs import built
from harness.s3 import BUCKET, PREFIX
from status.test_json import differences, promised

__all__ = ["site"]  # a fixture


class BackupHost(Cli):
    def __init__(self, world, name):
        self.world, self.dir = world, world.dir / name

    def command(self, *words):
        return [built("holdfast"), "--dir", self.dir, *words]


def checked(at, verb, *words):
    document = at.json("backup", verb, *words)
    assert not list(differences(document, list(promised(f"backup {verb}"))))
    return document


@flavours(full=MARIADB, soak=BOTH)
def test_hosts_need_no_options_and_cannot_delete(world):
    s3, cluster = world.s3(), world.cluster()
    source = world.protected_source(cluster)
    replica = world.replica(cluster[2])
    key = ["--key-file", world.file("key", secrets.token_hex(32))]
    uploads = Uploads(world, cluster, s3, key).set()
    policy = (
        printed_file("backups.md", '{"Version": "2012-10-17", "Statement": [', "### Credentials for the hosts")
        .replace("/binlog/FOLDER", f"/{PREFIX}/{uploads.show()['archive']['cluster']}")
        .replace(":::backups", f":::{BUCKET}")
        .replace("SERVER", f"{replica.port:08x}")
    )
    limited = world.file("limited", "[default]\n" + s3.temporary_credentials(policy))
    cluster.refused(
        "archive_error: AccessDenied", "archive", "set", s3.url, "--credentials-file", limited, *key, "--dry-run"
    )

    *on_node, install = printed("backups.md", "## Schedule backups")
    token = re.search(r"backup install (\S+)", Reader(cluster[1]).follow(on_node))[1]
    words = [*substitute(install.line, {"TOKEN": token, "/root/s3": limited}).split()[3:], *key]
    db1, db2, spare, thief = (BackupHost(world, name) for name in ("db1", "db2", "spare", "thief"))
    world.env["PATH"] = tools_path(replica)
    db2.holdfast("backup", "install", *words, "--server-config", host_config(replica), "--dry-run")
    assert not db2.dir.exists()
    for host, server in ((db1, source), (db2, replica)):
        assert (
            checked(host, "install", *words, "--server-config", host_config(server), "--staging-dir", world.dir)[
                "account"
            ]
            == f"backup_{server.port}"
        )
    checked(spare, "install", *words, "--spare", "--staging-dir", world.dir)
    thief.refused("account_exists", "backup", "install", *words, "--server-config", host_config(replica))
    db2.refused("key_mismatch", "backup", "install", "--key-file", world.file("wrong", secrets.token_hex(32)))
    assert not [path for path in db2.dir.rglob("*") if path.stat().st_mode & 0o077]
    limited.unlink()

    cluster[1].kill()  # the node that the token names
    source.sql("CREATE DATABASE shop")
    replica.catch_up(source)
    assert db1.json("backup", "create", "--if-due")["id"] is None
    first = db2.json("backup", "create", "--if-due")["id"]
    assert db2.json("backup", "create", "--if-due")["id"] is None
    owner = ["--server-user", world.dir.owner()]  # this machine may have no user mysql
    checked(spare, "verify", "--restore", *owner)
    spare.holdfast("restore", "--into", world.dir / "restored", *owner)
    assert (world.dir / "restored/shop").is_dir()
    [listed] = checked(spare, "list")
    assert (listed["id"], listed["state"], listed["in_use"]) == (first, "good", False)
    status = cluster.json("status")
    assert listed["rehearsed"] and status["backups"]["last_rehearsal"] == listed["rehearsed"]
    assert not list(differences(status, list(promised("status"))))
    assert [backup["id"] for backup in checked(spare, "list", "--from", s3.url)] == [first]
    assert first in spare.holdfast("backup", "list", "--from", s3.url).out

    cluster.holdfast("setting", "set", "backup_from_source=on")
    db1.refused("archive_error: AccessDenied", "backup", "create")  # it has the credentials of db2
    cluster.holdfast("backup", "delete", cluster.json("backup", "list")[-1]["id"], "--yes")

    second = checked(db2, "create")["id"]
    db2.refused("usage", "backup", "delete", first, "--yes")
    Reader(cluster[2], {"20261229T140310Z-5f3a09c1": first}).follow(printed("backups.md", "### Retention"))
    cluster.refused("loss_not_accepted", "backup", "delete", second, "--yes")
    checked(cluster, "delete", second, "--accept-data-loss", "a test")
    wait_for(lambda: cluster.json("backup", "list"), [], 60)
    assert not s3.keys("/backups/") + s3.keys("/manifests/")


@pytest.mark.full
@pytest.mark.timeout(900)
def test_the_packaged_timer_backs_up_debians_mariadb(world, site):
    machine = site.machine
    machine.install("mariadb-backup")
    for unit in NODE_UNITS:
        machine.write(f"/etc/systemd/system/{unit}.service.d/archive.conf", "[Service]\nReadWritePaths=/srv/archive\n")
    machine.write("/etc/holdfast/key", secrets.token_hex(32), 0o600)
    machine.write(
        "/etc/systemd/system/holdfast-backup.timer.d/soon.conf",
        "[Timer]\nOnActiveSec=1\nRandomizedDelaySec=0\nAccuracySec=1\n",
    )
    machine.run(
        "sh", "-ec", "install -d -o holdfast /srv/archive; chown holdfast /etc/holdfast/key; systemctl daemon-reload"
    )
    machine.run("systemctl", "restart", *NODE_UNITS)
    site.add_user("ops", "ALL ON *.*")
    wait_until(lambda: site.holdfast("setting", "set", "backup_from_source=on"), 60)
    wait_until(lambda: site.ops("protect", site.address, "--yes"), 60)
    site.holdfast("archive", "set", "file:///srv/archive", "--key-file", "/etc/holdfast/key")
    site.sql("CREATE DATABASE shop")

    token = json.loads(site.holdfast("--format", "json", "token", "create", "--for", "backup").out)["token"]
    machine.run("holdfast", "backup", "install", token, "--key-file", "/etc/holdfast/key")
    assert machine.property("holdfast-backup.timer", "UnitFileState") == "enabled"
    for name in ("account", "key"):
        assert (
            "Permission denied"
            in machine.run("runuser", "-u", "mysql", "cat", f"/etc/holdfast/backup.d/{name}", check=False).err
        )
    wait_until(lambda: " good " in machine.run("holdfast", "backup", "list", quiet=True).out, 120)
    machine.run("holdfast", "restore", "--into", "/srv/restored")
    assert machine.run("stat", "-c", "%U", "/srv/restored/shop").out == "mysql\n"

    site.holdfast("backup", "delete", site.rows_of_node("SHOW BACKUPS")[0][0], "--accept-data-loss", "a test")
    wait_for(lambda: site.rows_of_node("SHOW BACKUPS"), [], 60)
    machine.run("dpkg", "--remove", "holdfast")
    assert machine.property("holdfast-backup.timer", "ActiveState") == "inactive"
