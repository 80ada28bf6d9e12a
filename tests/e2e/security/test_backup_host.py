"""One replica's host does not decide what the other hosts restore."""

import shutil

import pytest

from backup.test_backup_records import new_id
from backup.test_restore_into import LATE, Site
from harness import BOTH, MARIADB, PASSWORD, flavours, wait_for
from harness.restores import AS_ME, into
from harness.sql import Session, SqlError


def host_session(site, name):
    site.node.sql(
        f"CREATE USER {name} IDENTIFIED BY '{PASSWORD}'; GRANT REPLICATION CLIENT, SERVER_BACKUP ON *.* TO {name}"
    )
    return Session(host=site.node.host, port=site.node.port, user=name, password=PASSWORD)


def problems(site):
    return [row["Kind"] for row in site.node.rows("SHOW PROBLEMS") if row["Kind"].startswith("backup")]


def replace(site, backup, **changes):
    """Overwrites the objects of a backup with valid ones, as any holder of the key can."""
    [folder] = site.uploads.dir.iterdir()

    def delete(name):
        (folder / f"manifests/{name}.zst").unlink()
        shutil.rmtree(folder / "backups" / name)

    site.forge(backup, LATE, **changes)
    delete(backup)
    site.forge(LATE, backup)
    delete(LATE)


@flavours(full=BOTH)
def test_a_verdict_on_the_backup_of_another_server_is_a_warning(world):
    site = Site(world)
    backup = site.backup()
    with host_session(site, "backup_3") as other, host_session(site, f"backup_{site.source.port}") as own:
        other.sql(f"ALTER BACKUP '{backup}' REHEARSED 'made up \x1b[2J'")
        assert site.record(backup)["State"] == "good" and site.restore("--dry-run") == backup
        assert problems(site) == ["backup_damaged"] and "made up" in site.node.json("backup", "list")[0]["warning"]
        for words in ["backup", "list"], ["status"], into(site.new, "--dry-run"):
            text = site.node.holdfast(*words, check=False).text
            assert "made up" in text and "\x1b" not in text
        own.sql(f"ALTER BACKUP '{backup}' REHEARSED")
        assert problems(site), "the accused host has dismissed the warning"
        site.node.sql(f"ALTER BACKUP '{backup}' REHEARSED")
        assert not problems(site)

        own.sql(f"ALTER BACKUP '{backup}' REHEARSED 'a table is corrupt'")
        other.sql(f"ALTER BACKUP '{backup}' REHEARSED")
        assert site.record(backup)["State"] == "damaged"


@flavours(default=MARIADB)
def test_a_host_records_backups_only_under_its_own_name(world):
    site = Site(world)
    start = f"START '{site.source.gtids()}' SERVER 3"
    site.uploads.wait_caught_up()
    with host_session(site, "backup_3") as host:
        with pytest.raises(SqlError, match="must end with 00000003"):
            host.sql(f"ALTER BACKUP '{new_id()[:-8]}00000002' {start}")
        host.sql(f"ALTER BACKUP '{host.value('SHOW NEW BACKUP ID')}' {start}")


@flavours(full=BOTH)
def test_a_backup_without_a_record_is_used_only_by_name(world):
    site = Site(world)
    backup = site.backup()
    site.forge(backup, LATE)
    assert site.node.json("backup", "verify")["backup"] == backup
    site.node.holdfast("backup", "delete", backup, "--accept-data-loss", "a test")
    wait_for(lambda: site.node.rows("SHOW BACKUPS"), [], 60)
    site.refused("no_backup")
    site.node.refused("no_backup", "backup", "verify", "--restore", *AS_ME)
    assert site.restore("--dry-run", "--backup", LATE) == site.restore("--dry-run", "--from", site.uploads.url) == LATE


@flavours(full=BOTH)
@pytest.mark.parametrize("changes", [{"SETTINGS": "max_sort_length=2048\n"}, {"FLIP": "1"}], ids=["manifest", "part"])
def test_a_backup_that_was_replaced_is_not_used(world, changes):
    site = Site(world)
    old, _, new = site.backup(), site.order(), site.backup()
    replace(site, new, **changes)
    assert site.restore() == old and site.record(new)["State"] == "damaged"
    site.check_result()
    shutil.rmtree(site.dir)
    site.refused("backup_damaged" if "SETTINGS" in changes else "archive_error: hash", "--backup", new)
    site.node.refused("backup_damaged", "backup", "verify", new)


@flavours(full=MARIADB)
def test_a_node_confirms_the_report_of_a_replaced_manifest(world):
    site = Site(world)
    backup = site.backup()
    replace(site, backup, SETTINGS="max_sort_length=2048\n")
    with host_session(site, "backup_3") as other:
        other.sql(f"ALTER BACKUP '{backup}' VERIFIED 'it was replaced'")
    wait_for(lambda: site.record(backup)["State"], "damaged", 60)
    assert "hash" in site.record(backup)["Error"]


@flavours(full=BOTH)
def test_a_planted_root_account_is_reported_and_not_restored(world):
    site = Site(world)
    site.source.add_admin()
    site.cluster.add_user("repl")
    honest, hostile = world.replica(site.node), world.replica(site.node, name="hostile")
    site.source.locally("CREATE USER root@'10.%'")
    site.source.sql("CREATE USER root@'192.%'")
    site.order()
    for replica in honest, hostile:
        replica.catch_up(site.source)

    def verify(replica):
        return site.node.holdfast("verify", replica.address, "--db-user", "ops", "--rate", 100, check=False)

    # Each server may have its own password for root, and its own local accounts.
    hostile.locally("ALTER USER root@'192.%' IDENTIFIED BY 'its-own'; CREATE USER tool@localhost")
    assert verify(hostile).status == 0
    backup = site.backup(honest)
    hostile.locally(
        "CREATE USER root@'%' IDENTIFIED BY 'secret'; GRANT ALL ON *.* TO root@'%'; CREATE USER holdfast_spy"
    )
    result = verify(hostile)
    assert result.status == 1 and "root.%" in result.out and "holdfast_spy" in result.out
    planted = site.backup(hostile)

    # The schedule prefers another replica. OUTDATED makes a backup due.
    site.node.sql(
        f"CREATE USER backup_{honest.port} IDENTIFIED BY '{PASSWORD}'; GRANT SERVER_BACKUP ON *.* TO backup_{honest.port}"
    )
    start = f"ALTER BACKUP '{new_id()}' START '{site.source.gtids()}' SERVER {{}} IF DUE OUTDATED DRY RUN"
    site.node.sql(start.format(honest.port))
    with pytest.raises(SqlError, match="is due"):
        site.node.sql(start.format(hostile.port))

    hostile.locally("DROP USER root@'%', holdfast_spy")
    assert verify(hostile).status == 0
    assert site.restore("--dry-run", "--backup", planted) == planted
    assert site.restore() == backup
    site.new.start()
    assert not site.new.sql("SELECT 1 FROM mysql.user WHERE User = 'root' AND Host = '%'")
