"""holdfast backup create: its position, its refusals, its locks, and what an interruption leaves."""

import itertools
import os
import signal
import subprocess
import time
from pathlib import Path

import pytest

from harness import (
    BOTH,
    MARIADB,
    MYSQL,
    PASSWORD,
    SickDisk,
    Uploads,
    check_refusal,
    flavours,
    limit,
    need,
    need_program,
    now,
    printed,
    wait_for,
    wait_until,
)
from harness.backups import backup_words, create_backup
from harness.programs import E2E
from harness.restores import AS_ME, empty_server, into


class Shop:
    """One node with an archive, a source and a replica."""

    def __init__(self, world, s3=None, **options):
        self.world, self.cluster = world, world.cluster(1)
        self.source = world.followed_source(self.cluster, **options)
        world.ledger.prepare(self.source)
        self.cluster.add_user("repl")
        self.replica = world.replica(self.cluster[1], **options)
        self.uploads = Uploads(world, self.cluster, s3).set()

    def create(self, *words):
        self.replica.catch_up(self.source)
        return create_backup(self.world, self.cluster, self.replica, *words)

    def refused(self, reason, *words):
        self.replica.catch_up(self.source)
        self.cluster.refused(reason, *backup_words(self.replica, *words))

    def start_slow_clone(self, *words):
        """Returns the command and the replica's disk. The disk is slow, because CLONE ignores its rate limit for the
        first 100 ms, which can be enough to copy a small server."""
        disk = SickDisk(self.world, self.replica)
        self.replica.restart()
        self.replica.catch_up(self.source)
        disk.slow(0.5)
        backup = start_backup(self.cluster, self.replica, *words)
        wait_until(lambda: list(self.world.dir.glob("staging/*/data/ibdata1")))
        return backup, disk

    def check_nothing_left(self):
        assert not self.uploads.keys("/manifests/")
        wait_for(lambda: programs_in(self.world.dir / "staging") + list(self.world.dir.glob("staging/*")), [])


def restore(shop, backup, name, **options):
    server = empty_server(shop.world, name, **options)
    shop.cluster.holdfast(*into(server, "--backup", backup))
    server.start()
    return server


def states(cluster):
    return {backup["id"]: backup["state"] for backup in cluster.json("backup", "list")}


def programs_in(folder):
    found = []
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        try:
            found += [int(path.parent.name)] * (f"{folder}/".encode() in path.read_bytes())
        except OSError:
            pass
    return found


def start_backup(cluster, server, *words):
    return server.world.start(*cluster.any().command(*backup_words(server, *words)), log="backup.log")


@flavours(full=BOTH, soak=["mariadb-11.8", "mysql-8.0", "mysql-8.4"])
def test_the_position_is_exact_with_parallel_appliers_and_ddl(world):
    """Each statement fails if it is applied twice, or if the previous one was skipped."""
    shop = Shop(world, options=["--slave-parallel-threads=4"] if world.flavour.startswith("mariadb") else [])
    shop.cluster.holdfast("setting", "set", "backup_from_source=on")
    shop.source.sql("CREATE USER u0; CREATE TABLE hf_load.t0 (id INT PRIMARY KEY)")
    shop.source.sql("CREATE EVENT hf_load.e ON SCHEDULE EVERY 1 DAY DO DO 0")
    shop.replica.sql("FLUSH PRIVILEGES")  # a harmless errant transaction

    def churn():
        for n in itertools.takewhile(lambda _: not load.stopping.wait(0.01), itertools.count()):
            shop.source.sql(f"RENAME USER u{n} TO u{n + 1}; RENAME TABLE hf_load.t{n} TO hf_load.t{n + 1}")

    with world.load(shop.source) as load:
        churning = world.background(churn)
        backups = [
            create_backup(world, shop.cluster, server, "--wait", "60")
            for server in (shop.replica, shop.replica, shop.source)
        ]
    churning.result(60)
    shop.uploads.wait_caught_up()
    for n, backup in enumerate(backups):
        restored = restore(shop, backup["id"], f"restored{n}")
        assert restored.content() == shop.source.content()
        assert restored.value("SELECT STATUS FROM information_schema.EVENTS").endswith("SIDE_DISABLED")
        restored.kill()


@flavours(full=BOTH)
def test_what_could_not_be_restored_is_refused_by_name(world):
    outside = world.dir / "outside"
    outside.mkdir()
    shop = Shop(world, options=[f"--loose-innodb-directories={outside}"])
    for options in ["ENGINE=MEMORY", f"DATA DIRECTORY='{outside}'"] + ["ENGINE=MyISAM"] * (not shop.source.is_mariadb):
        shop.replica.catch_up(shop.source)
        shop.replica.locally(f"CREATE TABLE hf_load.odd (id INT PRIMARY KEY) {options}")
        shop.refused("not_restorable: hf_load.odd")
        shop.replica.locally("DROP TABLE hf_load.odd")
    shop.check_nothing_left()
    assert shop.create("--dry-run")["id"] is None
    shop.check_nothing_left()
    assert shop.create()["size"] > 10 << 20


@flavours(full=[MARIADB, "mysql-8.0"])
def test_encrypted_tables_are_refused_without_a_keyring(world):
    if world.flavour == MARIADB:
        keys = world.file("keys", f"1;{'a1' * 32}\n")
        options = [
            f"--plugin-dir={need(f'plugins-{MARIADB}')}/root/usr/lib/mysql/plugin",
            "--plugin-load-add=file_key_management",
            f"--file-key-management-filename={keys}",
        ]
    else:
        options = ["--early-plugin-load=keyring_file.so", "--keyring-file-data=./keyring"]
    shop = Shop(world, options=options)
    shop.source.sql(
        "CREATE TABLE hf_load.secret (id INT PRIMARY KEY) "
        + ("ENCRYPTED=YES" if shop.source.is_mariadb else "ENCRYPTION='Y'")
    )
    shop.refused(("fact_not_confirmed" if shop.source.is_mariadb else "needs_keyring") + ": hf_load/secret")
    if shop.source.is_mariadb:
        assert shop.create("--assume", "keyring-saved")["id"]


@flavours(full=BOTH)
def test_only_a_healthy_replica_is_copied(world):
    shop = Shop(world)
    replica = shop.replica
    shop.cluster.refused("step_refused: backup_from_source", *backup_words(shop.source))
    replica.catch_up(shop.source)
    replica.sql("STOP REPLICA")
    shop.cluster.refused("replicates", *backup_words(replica))
    replica.sql("START REPLICA")
    wait_until(replica.replicates)

    shop.cluster.holdfast("setting", "set", f"backup_rate={(2 if replica.is_mariadb else 20) << 20}")
    backup = start_backup(shop.cluster, replica)
    wait_until(lambda: list(world.dir.glob("staging/*")))
    backup.pause()
    replica.sql("INSERT INTO hf_load.commits VALUES (1, 1, 'errant')")
    backup.resume()
    assert backup.wait(120) == 1 and "errant" in backup.output
    shop.check_nothing_left()


@flavours(full=[MARIADB])
def test_a_difference_rules_out_a_replica_and_its_recent_backups_but_a_local_account_does_not(world, topology):
    cluster, replica = topology.cluster, topology.third
    verify = ["verify", replica.address, "--db-user", "ops"]
    Uploads(world, cluster).set()
    [grants] = [line for prompt, line in printed("backups.md", "### Take a backup now") if prompt == "mariadb>"]
    replica.locally(f"CREATE USER backup@localhost IDENTIFIED BY '{PASSWORD}'; {grants}")
    cluster.holdfast(*verify, check=False)
    good = create_backup(world, cluster, replica, "--db-user", "backup")["id"]
    time.sleep(1.1)  # the cluster stores whole seconds
    cluster.holdfast(*verify, check=False)
    replica.locally("INSERT INTO hf_load.commits VALUES (1, 1, 'drift')")
    bad = create_backup(world, cluster, replica)["id"]
    assert cluster.holdfast(*verify, check=False).status == 1
    cluster.refused("step_refused: holdfast verify", *backup_words(replica))
    wait_for(lambda: states(cluster), {good: "good", bad: "damaged"})
    replica.locally("DELETE FROM hf_load.commits WHERE id = 1")
    cluster.holdfast(*verify, check=False)
    assert cluster.json(*into(empty_server(world, "new")))["backup"] == good


@flavours(full=[MYSQL], soak=["mysql-8.0"])
def test_clone_works_with_the_documented_privileges(world, topology):
    Uploads(world, topology.cluster).set()
    grants = [line for prompt, line in printed("backups.md", "### Take a backup now") if prompt == "mysql>"]
    topology.source.sql(f"CREATE USER backup@localhost IDENTIFIED BY '{PASSWORD}'; {''.join(grants)}")
    topology.third.catch_up(topology.source)
    create_backup(world, topology.cluster, topology.third, "--db-user", "backup")
    assert topology.third.value("SELECT @@super_read_only")


@flavours(full=[MARIADB])
def test_a_filtered_replica_is_refused(world):
    shop = Shop(world, options=["--replicate-ignore-db=x"])
    shop.refused("replication")


@flavours(full=[MARIADB])
def test_a_backup_gives_up_on_a_lock(world):
    shop = Shop(world)
    shop.source.sql("CREATE TABLE hf_load.old (id INT) ENGINE=MyISAM")
    shop.replica.catch_up(shop.source)
    world.background(shop.replica.locally, "INSERT INTO hf_load.old SELECT 1 FROM DUAL WHERE SLEEP(100)")
    wait_until(lambda: shop.replica.sql("SELECT 1 FROM information_schema.PROCESSLIST WHERE STATE = 'User sleep'"))
    shop.refused("blocks_clients")
    shop.source.sql("CREATE TABLE hf_load.later (id INT)")
    shop.replica.catch_up(shop.source, 10)
    shop.check_nothing_left()


@flavours(full=BOTH)
def test_a_frozen_backup_does_not_delay_a_failover(world, topology):
    """MariaDB's tool is replaced by a client that stays in the stage which blocks commits."""
    heir, cluster = topology.heir, topology.cluster
    Uploads(world, cluster).set()
    topology.set(f"backup_rate={1 << 20}")
    topology.load()
    stuck = (
        f"{heir.bin}/mysql --no-defaults -uroot -S {heir.socket} "
        "-e 'BACKUP STAGE START; BACKUP STAGE BLOCK_COMMIT; DO SLEEP(200)'; false"
    )
    backup = start_backup(cluster, heir, *["--command", stuck] * heir.is_mariadb)
    wait_until(
        lambda: (
            heir.sql("SELECT 1 FROM information_schema.PROCESSLIST WHERE STATE = 'Waiting for backup lock'")
            or list(world.dir.glob("staging/*/data/ibdata1"))
        )
    )
    backup.pause()
    topology.source.kill()
    cluster.wait_variable("source_phase", "off|wait|connecting|preparing")
    said = topology.ops("failover", heir).text
    assert "Cancel the backup" in said and "the applier waits for a lock" not in said
    world.ledger.wait_commits()
    backup.resume()
    assert backup.wait() == 1
    assert not list(world.dir.glob("archive/*/manifests/*"))
    assert heir.is_mariadb or heir.value("SELECT @@clone_max_data_bandwidth") == 0


@pytest.mark.timeout(900)
@flavours(full=BOTH)
def test_an_interrupted_backup_is_not_listed_and_can_be_repeated(world):
    s3 = world.s3()
    shop = Shop(world, s3)
    staging, moments = world.dir / "staging", []
    moments.append(lambda: list(staging.glob("*/*")))  # an empty directory may stay until the next backup
    if not shop.replica.is_mariadb:
        moments.append(lambda: list(staging.glob("*/data/ibdata1")))
    moments.append(lambda: programs_in(staging))
    moments.append(lambda: len(s3.proxy.seen("PUT", "/backups/")) > uploaded)
    moments.append(lambda: rule.hits)
    for number, moment in [(signal.SIGINT, moments[1])] + [(signal.SIGKILL, moment) for moment in moments]:
        uploaded, rule = len(s3.proxy.seen("PUT", "/backups/")), s3.proxy.stall("PROBE", "/manifests/")
        backup = start_backup(shop.cluster, shop.replica)
        while not moment() and not rule.hits:
            assert backup.running, backup.output
            time.sleep(0.005)
        backup.signal(number)
        assert backup.wait()
        s3.proxy.mend()
        shop.check_nothing_left()
    for part in "/backups/", "/manifests/":
        s3.proxy.fail("PUT", part, status=403, code="AccessDenied")
        shop.refused("archive_error")
        s3.proxy.mend()
        shop.check_nothing_left()
    s3.proxy.lose_answer("PUT", "/backups/", times=1)
    good = shop.create()["id"]
    shop.cluster.holdfast("backup", "verify", good)


@flavours(full=MARIADB)
def test_a_backup_is_rate_limited_and_waits_for_the_binlog(world):
    s3 = world.s3()
    shop = Shop(world, s3)
    shop.cluster.holdfast("setting", "set", f"backup_rate={2 << 20}")
    s3.proxy.stall("PROBE", "/pieces/")
    shop.source.sql("CREATE DATABASE not_archived")
    shop.replica.catch_up(shop.source)
    began, backup = now(), start_backup(shop.cluster, shop.replica)
    wait_until(lambda: len(s3.keys("/backups/")) == 2)
    assert now() - began > 5  # for more than 12 MB
    time.sleep(2)
    assert shop.create("--if-due")["id"] is None
    assert backup.running and not s3.keys("/manifests/")
    s3.proxy.mend()
    assert backup.wait(120) == 0


@flavours(full=[MYSQL])
def test_clone_is_cancelled_before_the_disk_fills(world):
    staging = world.dir / "staging"
    staging.mkdir()
    if world.run("mount", "-t", "tmpfs", "-o", "size=600m", "tmpfs", staging, check=False).status:
        pytest.skip("no right to mount a small disk")
    world.cleanup.callback(os.system, f"umount -l {staging}")
    shop = Shop(world)
    backup, disk = shop.start_slow_clone("--format", "json")
    world.run("fallocate", "-l", "400M", staging / "ballast")
    check_refusal(backup.result(50), "no_space")
    disk.heal()
    shop.refused("no_space")
    (staging / "ballast").unlink()
    shop.check_nothing_left()
    assert shop.create()["id"]


@flavours(full=BOTH)
def test_the_position_comes_from_the_log_of_a_configured_command(world):
    """The command imitates XtraBackup's log, or a mariadb-backup that got its lock before gtid_slave_pos was updated."""
    shop = Shop(world)
    if not shop.source.is_mariadb:
        shop.source.sql("SET gtid_next = '3e11fa47-71ca-11e1-9e33-c80aa9429562:1'; BEGIN; COMMIT")
    shop.replica.catch_up(shop.source)
    gtids, (file, offset) = shop.source.gtids(), shop.replica.position()
    logged = f"0-{shop.source.port}-1" if shop.source.is_mariadb else gtids.replace(",", ",\n")
    log = world.file(
        "tool.log",
        f"MySQL binlog position: filename '{file}', position '{offset}', GTID of the last change '{logged}'\n"
        + f"MySQL slave binlog position: gtid_slave_pos '{logged}'\n" * shop.source.is_mariadb,
    )
    shop.refused("backup_position_unknown", "--command", "echo")
    shop.refused("program_failed", "--command", f"cat {log} >&2; echo data; false")
    assert shop.create("--command", f"cat {log} >&2; echo")["gtids"] == gtids


@flavours(full=["mysql-8.4"], soak=[MYSQL])
def test_a_clone_that_stalls_with_the_appliers_is_retried(world):
    """A row lock stands in for the DDL that waits for CLONE."""
    shop = Shop(world, options=["--replica-parallel-workers=4"])
    shop.source.sql("INSERT INTO hf_load.commits VALUES (1, 1, '')")
    shop.replica.catch_up(shop.source)
    with shop.replica.connect() as session:
        session.sql("BEGIN; SELECT * FROM hf_load.commits WHERE id = 1 FOR UPDATE")
        shop.source.sql("DELETE FROM hf_load.commits WHERE id = 1; INSERT INTO hf_load.commits VALUES (2, 2, '')")
        wait_until(
            lambda: shop.replica.sql(
                "SELECT 1 FROM information_schema.PROCESSLIST WHERE STATE LIKE 'Waiting for preceding%'"
            )
        )
        backup = start_backup(shop.cluster, shop.replica)
        wait_until(lambda: "retrying" in backup.output, 40)
    assert backup.wait(120) == 0


@flavours(full=["mariadb-11.8", "mysql-8.4"], soak=BOTH)
def test_the_binlog_is_replayed_with_the_time_zones_and_plugins_of_the_server(world):
    options = ["--default-time-zone=+09:00", "--loose-mysql-native-password=ON"]
    world.env["TZ"] = "EST5"
    shop = Shop(world, options=options)
    del world.env["TZ"]
    shop.source.sql(
        "CREATE TABLE hf_load.a (id INT PRIMARY KEY, at TIMESTAMP NULL, day DATE AS (DATE(at)) STORED);"
        "CREATE TABLE hf_load.b (at DATETIME PRIMARY KEY); INSERT INTO hf_load.b VALUES ('2026-05-02 03:00')"
    )
    backup = shop.create()["id"]
    shop.source.sql(
        "INSERT INTO hf_load.a (id, at) VALUES (1, '2026-05-02 03:00');"
        "SET time_zone = 'SYSTEM'; ALTER TABLE hf_load.b MODIFY at TIMESTAMP NOT NULL"
    )
    if world.flavour == "mysql-8.4":
        shop.source.sql("CREATE USER old IDENTIFIED WITH mysql_native_password BY 'x'")
    shop.replica.catch_up(shop.source)
    assert restore(shop, backup, "restored", options=options).content() == shop.source.content()


@flavours(full=[MARIADB])
def test_a_rehearsal_records_that_the_binlog_cannot_be_replayed(world):
    shop = Shop(world)
    shop.replica.catch_up(shop.source)
    shop.replica.locally("INSERT INTO hf_load.commits VALUES (1, 1, 'twice')")
    backup = shop.create()["id"]
    shop.source.sql("INSERT INTO hf_load.commits VALUES (1, 1, 'twice')")
    shop.cluster[1].wait_files_equal(shop.source)
    shop.uploads.wait_caught_up()
    shop.cluster.refused("replication_stopped: Duplicate", "backup", "verify", "--restore", *AS_ME)
    assert states(shop.cluster) == {backup: "damaged"}


@flavours(full=[MARIADB])
def test_a_truncated_backup_displaces_nothing(world):
    shop = Shop(world)
    old, new = shop.create()["id"], shop.create()["id"]
    os.truncate(next(shop.uploads.dir.glob(f"*/backups/{new}/*")), 100)
    shop.cluster.holdfast("setting", "set", "archive_expire=1")
    wait_for(lambda: states(shop.cluster), {old: "good", new: "damaged"})


@flavours(full=[MARIADB], soak=["mariadb-11.8"])
def test_a_hidden_directory_does_not_spoil_a_backup(world):
    need_program("zstd")
    shop = Shop(world)
    (shop.replica.dir / "data/.cache/motd").mkdir(parents=True)
    shop.refused("not_restorable: cache")
    (shop.replica.dir / "data/.cache/file").touch()
    backup = shop.create()["id"]
    assert b".cache/" not in subprocess.check_output(["zstd", "-dc", *sorted(shop.uploads.dir.glob("*/backups/*/*"))])
    assert restore(shop, backup, "restored").content() == shop.source.content()


@flavours(full=[MARIADB])
def test_the_replay_accepts_and_computes_what_the_source_did(world):
    shop = Shop(world, options=["--old-mode=", "--max-recursive-iterations=5000"])
    backup = shop.create()["id"]
    shop.source.sql(
        "USE hf_load; SET NAMES utf8mb4; CREATE TABLE a (t VARCHAR(9)) CHARSET utf8; INSERT INTO a VALUES ('😀');"
        "SET binlog_format = STATEMENT, sql_mode = '', innodb_strict_mode = OFF;"
        "INSERT INTO a WITH RECURSIVE c AS (SELECT 1 AS n UNION ALL SELECT n + 1 FROM c WHERE n < 3000) SELECT n FROM c;"
        f"CREATE TABLE wide ({', '.join(f'c{n} CHAR(250)' for n in range(40))}) CHARSET latin1"
    )
    shop.cluster[1].wait_files_equal(shop.source)
    assert restore(shop, backup, "restored").content() == shop.source.content()


def upgrade(server, flavour, *options):
    server.stop()
    server.flavour, server.bin = flavour, need(flavour) / "bin"
    server.command = server.world.run(
        E2E / "servers/server", flavour, server.dir, server.port, quiet=True
    ).out.splitlines()
    server.command += server.world.server_options
    server.start(*options)


@flavours(full="mysql-8.0")
def test_only_a_backup_of_the_sources_version_is_restorable(world):
    shop = Shop(world)
    cluster, other = shop.cluster, world.replica(shop.cluster[1], "other")
    wait_until(lambda: cluster.json("status")["archive"]["last_recoverable"])
    assert "restores" not in cluster.holdfast("status", "--verbose").out + cluster.holdfast("status").out
    old = shop.create()["id"]
    old_programs = {"PATH": world.env["PATH"]}
    assert "restores from" in cluster.holdfast("status").out

    for server in other, shop.source:
        upgrade(server, "mysql-8.4")
    shop.source.sql("CREATE TABLE hf_load.later (id INT PRIMARY KEY)")
    wait_for(lambda: cluster.json("status")["backups"], None)
    assert "restores" not in cluster.holdfast("status").out
    assert [
        p["text"]
        for p in cluster.json("status")["problems"]
        if p["kind"] == "backup_overdue" and "upgraded" in p["text"]
    ]
    shop.uploads.wait_caught_up()
    cluster.refused("fact_not_confirmed: inexact-ok", "backup", "verify", "--restore", *AS_ME, env=old_programs)
    cluster.holdfast("backup", "verify", "--restore", *AS_ME, "--assume", "inexact-ok", env=old_programs)

    assert shop.create("--if-due")["id"] is None  # its backup would not help
    other.catch_up(shop.source)
    new = create_backup(world, cluster, other, "--if-due")["id"]
    assert {row["id"]: row["reaches_present"] for row in cluster.json("backup", "list")} == {old: False, new: True}
    assert "restores from" in cluster.holdfast("status").out
    assert create_backup(world, cluster, other, "--if-due")["id"] is None


@flavours(full=MARIADB)
def test_the_first_upgraded_replica_makes_a_backup_whoever_made_the_last_one(world):
    shop = Shop(world)
    other = world.replica(shop.cluster[1], "other")
    shop.create()
    other.catch_up(shop.source)
    assert create_backup(world, shop.cluster, other, "--if-due")["id"] is None
    time.sleep(1)  # ids have whole seconds
    upgrade(other, "mariadb-11.8")
    wait_until(other.replicates)
    assert [bool(create_backup(world, shop.cluster, other, "--if-due")["id"]) for _ in range(2)] == [True, False]
    assert shop.create("--if-due")["id"] is None


@flavours(full=[MARIADB])
def test_an_upgrade_or_a_new_setting_makes_a_backup_due(world):
    shop = Shop(world)
    shop.create()
    time.sleep(1)  # ids have whole seconds
    shop.replica.sql("SET GLOBAL time_zone = '+02:00'")
    assert [bool(shop.create("--if-due")["id"]) for _ in range(2)] == [True, False]
    for server in shop.replica, shop.source:
        upgrade(server, "mariadb-11.8", "--default-time-zone=+02:00")
    shop.source.sql("CREATE TABLE hf_load.later (t VARCHAR(9)) CHARSET utf8mb4")
    shop.replica.catch_up(shop.source)
    shop.cluster.refused("fact_not_confirmed: inexact-ok", *into(empty_server(world, "new")))
    assert shop.create("--if-due")["id"]


@flavours(full=MARIADB, soak=BOTH)
def test_the_time_between_a_backup_and_the_first_archived_transaction_is_restorable(world):
    cluster = world.cluster(1)
    source = world.followed_source(cluster)
    world.ledger.prepare(source)
    source.sql("FLUSH BINARY LOGS")
    cluster[1].wait_files_equal(source)
    cluster.holdfast("log", "purge", "--to", source.position()[0], "--force", "--yes")
    Uploads(world, cluster).set()
    cluster.holdfast("setting", "set", "backup_from_source=on")
    create_backup(world, cluster, source)
    until = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime())
    time.sleep(1.1)
    source.sql("DROP DATABASE hf_load")
    wait_for(lambda: cluster.json("gtid", "show")["gtid_executed"], source.gtids())
    new = empty_server(world, "new")
    cluster.holdfast(*into(new, "--until", until))
    assert (new.dir / "data/hf_load").exists()


@flavours(full=[MYSQL])
def test_clone_does_not_outlive_a_killed_command(world):
    shop = Shop(world)
    backup, _ = shop.start_slow_clone()
    backup.kill()
    wait_for(
        lambda: shop.replica.sql(
            "SELECT ID FROM information_schema.PROCESSLIST WHERE IS_USED_LOCK(CONCAT('holdfast_staging_', ID))"
        ),
        [],
        30,
    )
    shop.check_nothing_left()


@flavours(full=[MYSQL], soak=["mysql-8.0", "mysql-8.4"])
def test_a_schema_that_is_dropped_during_a_clone_can_be_created_again(world):
    """CLONE deletes the copies of the schema's tables, but leaves their directory."""
    shop = Shop(world)
    shop.source.sql(
        "CREATE DATABASE `hf-twice`; CREATE TABLE `hf-twice`.t (id INT PRIMARY KEY); CREATE DATABASE hf_empty; "
        "CREATE TABLE hf_load.large (id INT PRIMARY KEY, b LONGBLOB); "
        "INSERT INTO hf_load.large VALUES (1, REPEAT('x', 20000000)), (2, REPEAT('x', 20000000))"
    )
    shop.cluster.holdfast("setting", "set", f"backup_rate={10 << 20}")
    backup = world.background(shop.create)
    wait_until(lambda: list(world.dir.glob("staging/*/data/hf@002dtwice/t.ibd")), limit(60))
    shop.source.sql("DROP DATABASE `hf-twice`")
    backup = backup.result(limit(120))["id"]
    shop.source.sql("CREATE DATABASE `hf-twice`; DROP DATABASE hf_empty")
    assert restore(shop, backup, "restored").content() == shop.source.content()
