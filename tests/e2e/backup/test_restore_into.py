"""`holdfast restore --into` and `backup verify`: the result, the choice of the backup, refusals and interruptions."""

import itertools
import os
import shutil
import signal
import tempfile
import time
from pathlib import Path

import pytest

from harness import BOTH, MARIADB, MYSQL, Uploads, flavours, need, printed, wait_for, wait_until
from harness.backups import create_backup
from harness.pages import substitute
from harness.programs import built, need_program
from harness.restores import AS_ME, NoCluster, empty_server, into, processes_using
from harness.spare import Shop, last_gtid, utc
from status.test_json import differences, promised

EARLY, LATE = "20000101T000000Z-00000000", "20990101T000000Z-00000000"  # ids from wrong clocks


class Site:
    """One node with an archive, its source, and a server without data."""

    def __init__(self, world, s3=None, **options):
        self.world, self.cluster, self.count = world, world.cluster(1), 0
        self.node, self.source = self.cluster[1], world.followed_source(self.cluster, **options)
        self.source.sql("CREATE DATABASE shop; CREATE TABLE shop.orders (id INT PRIMARY KEY)")
        self.cluster.holdfast("setting", "set", "backup_from_source=on")
        self.uploads = Uploads(world, self.cluster, s3).set()
        self.new = empty_server(world, "new", **options)
        self.dir, self.tmp = self.new.dir / "data", world.dir / "tmp"
        self.tmp.mkdir(exist_ok=True)
        world.env["TMPDIR"] = str(self.tmp)

    def order(self):
        self.count += 1
        with self.source.connect() as session:
            session.sql(f"INSERT INTO shop.orders VALUES ({self.count})")
            gtid = last_gtid(self.source, session)
        self.cluster.holdfast("gtid", "wait", gtid)
        return gtid

    def backup(self, server=None):
        return create_backup(self.world, self.cluster, server or self.source)["id"]

    def forge(self, backup, name, **changes):
        [folder] = self.uploads.dir.glob("*/manifests")
        result = self.world.run(
            built("tests/e2e/archive_call"), self.uploads.url, "forge", folder.parent.name, backup, name, env=changes
        )
        assert result.out.startswith("OK")
        return name

    def record(self, backup):
        return next(row for row in self.node.rows("SHOW BACKUPS") if row["Id"] == backup)

    def programs(self, **scripts):
        """An environment in which shell scripts replace these programs."""
        folder = Path(tempfile.mkdtemp(dir=self.world.dir))
        for name, text in scripts.items():
            self.world.file(f"{folder.name}/{name}", f"#!/bin/sh\nPATH={self.world.env['PATH']}\n{text}\n", 0o755)
        return {"PATH": f"{folder}:{self.world.env['PATH']}"}

    def restore(self, *words, **options):
        """Returns the id of the backup that was used."""
        document = self.node.json(*into(self.new, *words), quiet=False, **options)
        assert not list(differences(document, list(promised("restore"))))
        return document["backup"]

    def refused(self, reason, *words, **options):
        self.node.refused(reason, *into(self.new, *words), **options)
        self.check_nothing_runs()
        assert {path.name for path in self.dir.glob("*")} <= {"lost+found"}

    def check_nothing_runs(self):
        wait_for(
            lambda: [*processes_using(self.dir, self.tmp), *self.tmp.iterdir(), *self.dir.glob("holdfast-scratch*")], []
        )

    def check_result(self):
        self.new.start()
        assert self.new.content() == self.source.content()
        self.new.kill()


@flavours(full=BOTH)
def test_the_result_is_independent_and_becomes_the_source_of_a_new_cluster(world):
    shop = Shop(world)
    cluster, source, new = shop.cluster, shop.source, empty_server(world, "new")
    uploads = Uploads(world, cluster).set()
    source.add_admin()
    source.add_user("leaves")
    replica = world.replica(cluster[1])
    replica.catch_up(source)
    replica.sql("FLUSH PRIVILEGES")  # an errant GTID
    create_backup(world, cluster, replica)
    source.sql(
        "DROP USER leaves; ALTER USER root@localhost ACCOUNT LOCK; FLUSH PRIVILEGES; ALTER USER root@localhost ACCOUNT UNLOCK"
    )
    shop.order(3)
    gtids, second = source.gtids(), int(time.time())

    # The archive may not have the last orders yet, and no later transaction proves that they are the last.
    machine, no_password, host = NoCluster(world), {"HOLDFAST_DB_PASSWORD": "wrong"}, world.dir / "spare-host"
    machine.holdfast(
        "--dir", host, "backup", "install", cluster.json("token", "create", "--for", "backup")["token"], "--spare"
    )
    values = {"/var/lib/mysql": new.dir / "data", "14:03:10": utc(second), "s3://backups/binlog": uploads.url}
    dry_run, real, without_cluster = [
        [*substitute(line, values).split()[1:], *AS_ME] for _, line in printed("recovery.md", "holdfast restore --into")
    ]
    assert "---- recovery target" in machine.holdfast("--dir", host, *dry_run).out and not (new.dir / "data").exists()
    advice = machine.holdfast("--dir", host, *real, env=no_password).out.splitlines()[-1]
    machine.refused("not_empty", *without_cluster)
    assert not [path for pattern in ("holdfast*", "*info", "*relay*") for path in new.dir.glob(f"data/{pattern}")]

    new.start()
    accounts = "SELECT User, Host FROM mysql.user ORDER BY 1, 2"
    assert (new.content(), new.sql(accounts), new.replica_status()) == (source.content(), source.sql(accounts), {})
    assert (new.value("SELECT @@gtid_current_pos") if new.is_mariadb else new.gtids()) == gtids
    assert new.is_mariadb or new.value("SELECT @@server_uuid") != replica.value("SELECT @@server_uuid")
    assert "crash recovery from" not in new.log.read_text() and "not shutdown normally" not in new.log.read_text()

    for machine_of_old_site in (*cluster, source, replica):
        machine_of_old_site.kill()
    twin = empty_server(world, "twin")
    machine.holdfast(*[word.replace(str(new.dir), str(twin.dir)) for word in without_cluster])
    twin.start()
    for node in cluster:
        shutil.rmtree(node.dir / "data")
    for node in cluster:
        node.start()
    cluster.leader()
    if new.is_mariadb:
        new.sql(advice.split(": ")[1])
    cluster.holdfast("source", "protect", new.address, "--db-user", "ops")
    new.sql("INSERT INTO shop.orders VALUES (4, 'new')")
    cluster.holdfast("replica", "rejoin", twin.address, "--db-user", "ops")
    wait_for(twin.content, new.content())


@flavours(full=BOTH)
def test_the_backup_is_chosen_by_gtids_and_its_manifest_is_not_trusted(world):
    site = Site(world)
    site.refused("no_backup")
    site.cluster.add_user("repl")
    replica = world.replica(site.node)
    first, old, position = site.order(), site.backup(), site.source.gtids()
    second, moment = site.order(), int(time.time())
    wait_until(lambda: time.time() > moment + 1.1)
    third = site.order()
    replica.catch_up(site.source)
    new, of_source = site.backup(replica), site.backup()
    site.order()

    assert [
        site.restore("--dry-run", *point)
        for point in (
            [],
            ["--until-gtid", third],
            ["--before-gtid", third],
            ["--until", utc(moment)],
            ["--until-gtid", first],
        )
    ] == [of_source, of_source, old, old, old]
    site.refused("no_usable_backup backup_too_new", "--before-gtid", first)
    site.refused("backup_too_new", "--backup", new, "--until-gtid", second)
    site.refused("unknown_transaction", "--until-gtid", f"{third}000")

    misdated = site.forge(new, utc(moment).replace("-", "").replace(":", "") + "Z-ffffffff")
    site.refused("backup_too_new", "--backup", misdated, "--until", utc(moment))
    for n, backup in enumerate((new, of_source)):
        site.refused(
            "backup_damaged", "--until-gtid", first, "--backup", site.forge(backup, f"{EARLY[:-1]}{n}", GTIDS=position)
        )
    for n, line in enumerate(("plugin_load=evil.so", "innodb_data_file_path=../ibdata1:12M"), 2):
        site.refused("backup_damaged", "--backup", site.forge(old, f"{EARLY[:-1]}{n}", SETTINGS=line))
    tool = "mbstream" if site.source.is_mariadb else "tar"
    site.refused("backup_damaged", "--backup", new, env=site.programs(**{tool: f'{tool} "$@"; ln -s /etc etc'}))


@flavours(full=MYSQL)
def test_an_errant_gtid_that_was_filled_later_is_not_damage_and_xtrabackup_is_prepared(world):
    site = Site(world)
    site.cluster.add_user("repl")
    replica = world.replica(site.node)
    replica.catch_up(site.source)
    replica.sql("FLUSH PRIVILEGES")
    backup = site.backup(replica)
    site.source.sql(f"SET gtid_next = '{replica.value('SELECT @@server_uuid')}:1'; BEGIN; COMMIT")
    site.order()

    site.forge(backup, LATE, METHOD="2")  # XtraBackup is not packaged, so scripts stand in for it
    assert site.restore("--dry-run") == backup, "a backup without a record is preferred"
    site.restore(
        "--backup",
        LATE,
        env=site.programs(
            xbstream="tar -xi && mv ibdata1 unprepared && echo x >mysqld-auto.cnf",
            xtrabackup='[ "$2" = --prepare ] && cd "${3#--target-dir=}" && mv unprepared ibdata1',
        ),
    )
    site.check_result()


@flavours(full=MARIADB, soak=BOTH)
def test_damage_is_recorded_and_skipped_but_a_failing_storage_or_machine_is_not_damage(world):
    s3 = world.s3()
    site = Site(world, s3)
    old, _, new, _ = site.backup(), site.order(), site.backup(), site.order()
    site.source.sql("FLUSH BINARY LOGS")
    site.order()
    site.uploads.wait_caught_up()
    verify, rehearse = [line.split()[1:] + AS_ME for _, line in printed("backups.md", "holdfast backup verify")]

    for part in ("/manifests/", f"/{new}/"):
        s3.proxy.fail("GET", part, status=403, code="AccessDenied")
        site.refused("archive_error: AccessDenied")
        site.node.refused("archive_error: AccessDenied", *verify)
        s3.proxy.mend()
    s3.proxy.fail("GET", "/segments/", status=403, code="AccessDenied")
    site.refused("binlog_unreadable", timeout=300)
    s3.proxy.mend()
    stall = s3.proxy.stall("GET", f"/{new}/", after=1)
    restore = world.start(*site.node.command(*into(site.new)), log="restore.log")
    wait_until(lambda: stall.hits)
    site.node.refused("already_running", *into(site.new))
    restore.signal(signal.SIGINT)
    assert restore.wait() == 1 and not list(site.dir.iterdir())
    s3.proxy.mend()

    site.node.refused("program_missing", *rehearse, "--server-program", "/missing")
    site.node.refused(
        "wrong_server_version: 5.5.1",
        *rehearse,
        "--server-program",
        world.file("old", "#!/bin/sh\necho 'mysqld  Ver 5.5.1'", 0o755),
    )
    site.node.refused(
        "program_failed: nonsense", *rehearse, "--server-config", world.file("bad.cnf", "[mysqld]\nnonsense\n")
    )
    before = site.record(new)
    assert before["State"] == "good"
    for document in (site.node.json(*verify), site.node.json(*rehearse)):
        assert document["backup"] == new and not list(differences(document, list(promised("backup verify"))))
    assert site.record(new)["Rehearsed"] != before["Rehearsed"]
    site.check_nothing_runs()

    key = s3.keys(f"/{new}/")[-1]
    s3.write(key, s3.read(key)[:-1])
    s3.proxy.fail("GET", f"/{old}/", times=2)
    assert site.restore() == old and site.record(new)["State"] == "damaged"
    site.check_result()
    s3.delete(s3.keys(f"/{old}/")[0])
    site.node.refused("backup_damaged", *verify, old)
    assert site.record(old)["State"] == "damaged"


@flavours(default=MARIADB)
def test_a_rehearsal_finds_a_table_that_was_corrupt_when_it_was_copied(world):
    site = Site(world)
    site.source.sql("CREATE TABLE shop.m (id INT PRIMARY KEY) ENGINE=MyISAM SELECT 1 AS id; FLUSH TABLES")
    (site.source.dir / "data/shop/m.MYD").write_bytes(b"")
    backup = site.backup()
    site.node.refused("table_corrupt: `shop`.`m`", "backup", "verify", "--restore", *AS_ME)
    assert site.record(backup)["State"] == "damaged"


@flavours(full=MARIADB, soak=BOTH)
@pytest.mark.timeout(1800)
def test_a_kill_at_any_step_leaves_nothing_usable_and_the_command_can_be_repeated(world):
    need_program("strace", "true")
    site = Site(world)
    site.backup()
    site.order()
    # at the start of each process, among the statements, and while the files are moved into place
    for calls, stride in (("clone", 1), ("sendto", 7), ("?renameat,renameat2", 2)):
        shutil.rmtree(site.dir, ignore_errors=True)
        for n in itertools.count(1, stride):
            result = world.run(
                "strace",
                "-o",
                os.devnull,
                "-e",
                f"inject={calls}:signal=KILL:when={n}",
                *site.node.command(*into(site.new)),
                check=False,
                env={"ASAN_OPTIONS": "detect_leaks=0"},
            )
            assert result.status in (0, -signal.SIGKILL), result.text
            wait_for(lambda: processes_using(site.dir, site.tmp), [])
            assert not [*site.dir.glob("holdfast-scratch*/*"), *site.tmp.glob("*/*")]
            marker = site.dir / "ibdata1"
            if marker.exists() and marker.stat().st_size > 1 << 20:
                break
            if (site.dir / "shop").exists():
                shutil.copytree(site.dir, world.dir / "partial", dirs_exist_ok=True)
        assert n > 3 * stride
        site.check_nothing_runs()
        site.check_result()

    site.new.start(f"--datadir={world.dir}/partial", wait=False)
    assert site.new.process.wait() != 0
    (world.dir / "partial/precious").touch()
    site.node.refused("not_empty", "restore", "--into", world.dir / "partial", *AS_ME)


@flavours(full=MARIADB, soak="mariadb-11.8")
def test_a_copy_with_a_commit_that_was_only_prepared_starts(world):
    site = Site(world)
    site.cluster.add_user("repl")
    replica = world.replica(site.node)
    replica.catch_up(site.source)
    site.backup(replica)
    replica.enable_semi_sync()  # stops the next commit half-way, as the backup lock can with parallel appliers
    site.order()
    wait_for(replica.waiting_commits, 1)
    replica.locally("UPDATE mysql.innodb_table_stats SET n_rows = n_rows + 1")  # syncs the redo log
    replica.kill()
    site.restore(
        env=site.programs(**{"mbstream": f"cat >/dev/null; cp -r {replica.dir}/data/* .", "mariadb-backup": ""})
    )
    site.check_result()


@flavours(full=MARIADB, soak=BOTH)
def test_a_prepared_xa_transaction_survives_and_a_reset_separates_the_backups(world):
    site = Site(world)
    old, start = site.backup(), site.source.gtids()
    site.source.sql("XA START 'x'; INSERT INTO shop.orders VALUES (0); XA END 'x'; XA PREPARE 'x'")
    site.order()
    assert site.node.json(*into(site.new))["prepared_xa"] == 1
    site.check_result()
    shutil.rmtree(site.dir)

    site.cluster.holdfast("source", "stop", "--yes")
    site.source.sql("XA ROLLBACK 'x'; RESET BINARY LOGS AND GTIDS")
    site.cluster.holdfast("source", "reset", "--keep-old", "before", "--force")
    site.cluster.follow(site.source, "start=oldest")
    for _ in range(int(start.split("-")[-1]) + 3):  # the GTIDs of the old backup occur again
        site.order()
    site.refused("other_history")
    new = site.backup()
    site.refused("usage: --era", "--from", site.uploads.url)
    assert [site.restore("--dry-run", *words) for words in ([], ["--era", 1], ["--backup", old])] == [new, old, old]


def mount(world, path, *words):
    path.mkdir()
    if world.run("mount", *words, path, check=False).status:
        pytest.skip("no right to mount")
    world.cleanup.callback(os.system, f"umount --lazy {path}")


@flavours(full=MARIADB, soak=BOTH)
def test_a_full_disk_at_a_mount_point(world):
    site = Site(world)
    backup = site.backup()
    site.source.sql(
        "CREATE TABLE shop.large (b LONGBLOB);" + "INSERT INTO shop.large VALUES (REPEAT('x', 1000000));" * 30
    )
    site.order()
    mount(world, site.dir, "-t", "tmpfs", "-o", "size=100m", "tmpfs")
    (site.dir / "lost+found").mkdir()
    site.refused("no_space")
    site.node.refused("no_space", "backup", "verify", "--restore", "--scratch-dir", site.dir, *AS_ME)

    world.run("mount", "-o", "remount,size=500m", site.dir)
    tool, server = ("mbstream", "mariadbd") if site.source.is_mariadb else ("tar", "mysqld")
    for program, megabytes in (
        (tool, 2),
        (server, 0),
        (server, 135 if site.source.is_mariadb else 40),
    ):  # the last one: in the replay
        fill = f"fallocate -l $(($(df -k --output=avail . | tail -1) - {megabytes} * 1024))K .ballast"
        site.node.refused(
            "no_space|program_failed: (?i)no space|is full|disk space",
            *into(site.new),
            env=site.programs(**{program: f'[ "$2" = --version ] || {fill}; exec {program} "$@"'}),
        )
        site.check_nothing_runs()
    assert site.record(backup)["State"] == "good"
    site.restore()
    site.check_result()


@flavours(full=MARIADB)
def test_the_private_server_gets_its_keyring_and_ignores_what_would_expose_it(world):
    plugins, keys = (
        need(f"plugins-{world.flavour}") / "root/usr/lib/mysql/plugin",
        world.file("keys", f"1;{'ab' * 32}\n"),
    )
    keyring = f"plugin_dir = {plugins}\nplugin_load_add = file_key_management\nfile_key_management_filename = {keys}\n"
    site = Site(world, config=keyring, options=[f"--plugin-dir={plugins}", "--lower-case-table-names=1"])
    site.source.sql(
        "ALTER TABLE shop.orders ENCRYPTED=YES; CREATE EVENT shop.e ON SCHEDULE EVERY 1 SECOND DO DROP TABLE shop.orders"
    )
    backup = create_backup(world, site.cluster, site.source, "--assume", "keyring-saved")["id"]
    site.source.sql("ALTER TABLE shop.ORDERS COMMENT 'in capitals'")
    site.order()
    site.refused("needs_keyring")
    site.node.refused(
        "program_failed", "backup", "verify", "--restore", "--server-config", world.file("empty.cnf", ""), *AS_ME
    )
    assert site.record(backup)["State"] == "good"

    config = world.file(
        "live.cnf",
        f"{site.source.config.read_text()}port = {site.source.port}\nevent_scheduler = ON\n"
        f"innodb_data_home_dir = {site.source.dir}/data\nrpl_semi_sync_master_enabled = ON\n",
    )
    assert (
        "must contain: lower_case_table_names=1" in site.node.holdfast(*into(site.new, "--server-config", config)).out
    )
    site.check_result()
