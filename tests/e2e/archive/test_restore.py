"""`holdfast restore` with the nodes of a cluster: each kind of backup, each refusal, and each interruption."""

import json
import re
import signal
import time

import pytest

from harness import (
    ALL,
    BOTH,
    BUILD,
    MARIADB,
    MYSQL,
    NEWEST,
    SqlError,
    Uploads,
    check_refusal,
    flavours,
    holds_for,
    printed,
    wait_for,
    wait_until,
)
from harness.probe import probed_source, wait_proofs
from harness.spare import Held, Shop, Spare, orders, utc


def next_second():
    """Waits until a new second has begun, and returns the one that has ended."""
    ended = int(time.time())
    wait_until(lambda: time.time() > ended + 1.02)
    return ended


@flavours(default=MARIADB, full=BOTH, soak=NEWEST)
def test_a_dump_is_brought_to_a_gtid_and_then_to_a_second(world):
    shop = Shop(world)
    spare = shop.spare()
    shop.order(2)
    spare.load_dump(shop.source)
    third = shop.order()
    shop.source.sql("FLUSH BINARY LOGS")
    fifth = shop.order(2)
    shop.order(3)
    second = next_second()
    shop.order(2, before="SET gtid_domain_id = 7;" if shop.source.is_mariadb else "")
    shop.source.sql("DROP TABLE shop.orders")
    settings = spare.settings()

    # the commands at the top of the page, as they are printed
    dry_run, real = [
        line.replace("14:03:10", utc(second)).replace("--db-user ops", "").split()[3:]
        for _, line in printed("recovery.md", "holdfast restore db4 --until")
    ]
    shown = spare.restore(*dry_run).out.split("---- recovery target")
    assert "DROP TABLE" in shown[1] and "DROP TABLE" not in shown[0] and fifth not in shown[1]
    assert orders(spare) == 2

    spare.restore("--before-gtid", fifth)
    assert orders(spare) == 4
    result = json.loads(spare.restore("--until-gtid", fifth, "--format", "json").out)
    assert (orders(spare), result["transactions"], result["last"]["gtid"]) == (5, 1, fifth)
    spare.restore(*real, "--workers", "3")
    assert orders(spare) == 8
    spare.restore("--until", utc(second))  # there is nothing to do

    spare.refused("backup_too_new", "--until-gtid", third)
    spare.refused("backup_too_new", "--before-gtid", fifth)
    spare.refused("backup_too_new", "--until", utc(second - 3600))
    assert set(spare.settings().items()) == set(settings.items())
    assert (spare.server.replica_status(), shop.accounts()) == ({}, [])
    assert shop.cluster.any().sql("SHOW CLUSTER REPLICAS") == shop.cluster.any().sql("SHOW ALARMS") == []


@flavours(full=BOTH, soak=ALL)
def test_copies_of_the_source_and_of_a_replica_are_restored_and_servers_in_use_are_refused(world):
    shop = Shop(world)
    source, cluster = shop.source, shop.cluster
    source.add_admin()
    replica = world.replica(cluster.any())
    shop.order(3)
    replica.catch_up(source)
    point = ["--until-gtid", shop.order()]

    def refused(reason, server):
        cluster.refused(reason, "restore", server.address, *point, "--db-user", "ops", "--yes")

    refused("is_source", source)
    refused("is_replica", replica)
    replica.catch_up(source)
    cluster.holdfast("replica", "set", "--candidate", replica.address, "--db-user", "ops", "--yes")
    replica.sql("STOP REPLICA")
    refused("server_in_use", replica)
    cluster.holdfast("replica", "remove", replica.address)

    # the copy of a replica has its channel
    of_replica = shop.spare(
        "of_replica",
        copy_of=replica,
        options=["--skip-slave-start" if source.has_old_words else "--skip-replica-start"],
    )
    # the copy of the source waits for ACKs, and on MariaDB has its position only in its binlog
    of_source = shop.spare("of_source", copy_of=source, options=source.options[1:])
    cluster.wait_protected()
    point = ["--until-gtid", shop.order(2)]
    shop.order()

    of_replica.refused("not_confirmed", *point)
    of_replica.restore(*point, "--yes")
    assert (orders(of_replica), of_replica.server.replica_status()) == (6, {})

    of_source.server.sql(f"SET GLOBAL server_id = {source.port}")
    of_source.refused("is_source", *point)
    of_source.server.sql(f"SET GLOBAL server_id = {of_source.server.port}; SET GLOBAL read_only = ON")
    if source.is_mariadb:
        for position in ("", f"0-{source.port}-1"):
            of_source.server.sql(f"SET GLOBAL gtid_slave_pos = '{position}'")
            advice = of_source.refused("position_unknown", *point).err.splitlines()[-1]
        of_source.server.sql(advice.split(": ")[-1])
    settings = of_source.settings()
    assert of_source.server.semi_sync()["status"] == "ON"
    of_source.restore(*point)
    assert (orders(of_source), of_source.settings()) == (6, settings)

    world.start(
        source.bin / "mysqlbinlog",
        "--no-defaults",
        "-u",
        "root",
        "-S",
        of_source.server.socket,
        "--read-from-remote-server",
        "--stop-never",
        of_source.server.binlogs()[-1].name,
        log="reader.log",
    )
    wait_until(lambda: "Binlog Dump" in str(of_source.server.sql("SHOW PROCESSLIST")))
    of_source.refused("has_replicas", *point)

    if not source.is_mariadb:
        of_replica.server.stop()
        (of_replica.server.dir / "data/auto.cnf").write_text((source.dir / "data/auto.cnf").read_text())
        of_replica.server.start()
        of_replica.refused("is_source", *point)


@flavours(full=BOTH, soak=ALL)
def test_a_server_that_would_leave_out_changes_is_refused(world):
    shop = Shop(world)
    spare = shop.spare()
    server = spare.server
    point = ["--until-gtid", shop.order(2)]
    skip = "slave" if server.has_old_words else "replica"
    for option, reason in [
        (f"--{skip}-skip-errors=1062", "skips_changes: skip_errors"),
        ("--replicate-ignore-db=shop", "skips_changes|replication_filters"),
    ]:
        server.stop()
        server.start(option)
        spare.refused(reason, *point)
        assert (server.replica_status(), shop.accounts()) == ({}, [])
    server.restart()

    server.locally("CREATE DATABASE shop; CREATE TABLE shop.orders (id INT PRIMARY KEY)")
    spare.refused("position_unknown", *point)
    server.locally("DROP DATABASE shop")
    spare.restore(*point)

    # a transaction that came to the source from a server with the id of the spare one
    server.sql("SET GLOBAL server_id = 77")
    if server.is_mariadb:
        own = ["--until-gtid", shop.order(before="SET server_id = 77;")]
        spare.refused("would_skip_own: server_id 77", *own)
        position = server.value("SELECT @@gtid_slave_pos")
        server.sql(f"SET GLOBAL gtid_slave_pos = '{own[1]}'")  # as after it has replicated, and skipped it
        spare.refused("may_have_skipped_own", *own)
        server.sql(f"SET GLOBAL gtid_slave_pos = '{position}'")
    server.sql("SET GLOBAL server_id = 78")

    # a row that does not fit is an error, also on a server that would ignore it
    server.locally(f"INSERT INTO shop.orders VALUES (4, 'mine'); SET GLOBAL {skip}_exec_mode = 'IDEMPOTENT'")
    settings = spare.settings()
    spare.refused("replication_stopped", "--until-gtid", shop.order(3))
    assert (spare.settings(), server.replica_status(), shop.accounts()) == (settings, {}, [])


@flavours(full=BOTH)
def test_a_time_is_refused_unless_the_log_vouches_for_it(world):
    shop = Shop(world)
    spare, source = shop.spare(), shop.source
    shop.order(2)
    spare.refused("time_before_binlog", "--until", "1h")
    spare.refused("usage", "--until", utc(time.time() + 100))
    spare.refused("unknown_transaction", "--until-gtid", shop.order() + "000")
    spare.restore("--until", "0s")  # the source is idle, and the cluster knows that
    assert orders(spare) == 3

    if source.is_mariadb:
        shop.order(before="SET timestamp = UNIX_TIMESTAMP() + 1000;")
        shop.order(4)
        source.sql("FLUSH BINARY LOGS")
        last = shop.order()
        spare.refused("times_out_of_order", "--until", "0s")
        spare.restore("--until-gtid", last)
    else:
        shop.order(6, before="SET binlog_transaction_compression = ON;")
        spare.restore("--until", "0s")
    assert orders(spare) == 9

    with source.connect() as session:
        session.sql("XA START 'a'; INSERT INTO shop.orders VALUES (10, 'x'); XA END 'a'; XA PREPARE 'a'")
        prepared = shop.cluster.holdfast("log", "find", quiet=True).out.splitlines()[-1].split()[2]
        session.sql("XA COMMIT 'a'")
    shop.count += 1
    result = spare.restore("--until-gtid", prepared, "--format", "json")
    assert (orders(spare), json.loads(result.out)["prepared_xa"]) == (9, 1) and "XA RECOVER" in result.err

    last = shop.order()
    source.kill()
    shop.cluster.wait_variable("source_phase", "wait|connecting")
    spare.refused(f"time_after_binlog: --until-gtid {last}", "--until", "0s")
    spare.restore("--until-gtid", last)
    assert orders(spare) == 11


@flavours(full=MARIADB)
def test_an_incident_is_a_gap(world):
    shop = Shop(world)
    old, new, source = shop.spare("old"), shop.spare("new"), shop.source
    source.sql("CREATE TABLE shop.notes (note LONGTEXT) ENGINE=MyISAM; SET GLOBAL max_binlog_stmt_cache_size = 4096")
    before = shop.order()
    with pytest.raises(SqlError):
        source.sql("INSERT INTO shop.notes VALUES (REPEAT('x', 100000))")
    shop.order()
    new.load_dump(source)
    after = shop.order()
    old.refused("binlog_gap", "--until-gtid", after)
    old.restore("--until-gtid", before)
    new.restore("--until-gtid", after)
    assert (orders(old), orders(new)) == (1, 3)


@flavours(full=MARIADB, soak=BOTH)
def test_a_backup_from_before_the_oldest_file_is_refused(world):
    shop = Shop(world)
    spare = shop.spare()
    spare.load_dump(shop.source)
    shop.order()
    shop.source.sql("FLUSH BINARY LOGS")
    last = shop.order()
    shop.cluster.holdfast("log", "purge", "--to", shop.source.binlogs()[-1].name, "--force")
    wait_for(lambda: len(shop.cluster.any().binlogs()), 1)
    spare.refused("backup_too_old", "--until-gtid", last)


@flavours(full=BOTH, soak=ALL)
def test_an_interrupted_restore_never_passes_the_point_and_is_continued(world):
    shop = Shop(world)
    spare = shop.spare()
    server = spare.server
    spare.restore("--until-gtid", shop.order())
    points = [["--until-gtid", shop.order(4)] for _ in range(6)]  # orders 5, 9, 13, ...
    shop.source.sql("FLUSH BINARY LOGS; DROP TABLE shop.orders")
    server.sql("SET GLOBAL sync_binlog = 7")
    settings = spare.settings()

    def check_clean():
        assert (spare.settings(), server.replica_status(), shop.accounts()) == (settings, {}, [])

    world.note("Ctrl-C")
    held = Held(shop, spare, points[0])
    assert server.sql("SELECT @@sync_binlog, @@innodb_flush_log_at_trx_commit") == [(0, 0 if server.is_mariadb else 2)]
    assert shop.cluster.any().sql("SHOW CLUSTER REPLICAS") == []
    spare.refused("already_running", *points[0])
    held.process.signal(signal.SIGINT)
    held.release()
    assert held.process.wait() == 1
    check_clean()
    spare.restore(*points[0])

    world.note("SIGKILL")
    held = Held(shop, spare, points[1])
    held.process.kill()
    held.release()
    wait_for(lambda: orders(spare), 9)
    spare.restore(*points[1])
    check_clean()

    world.note("SIGKILL, and then the server and the node restart")
    held = Held(shop, spare, points[2])
    held.process.kill()
    held.release()
    server.sql("FLUSH LOCAL BINARY LOGS")
    shop.cluster.any().stop()
    shop.cluster.start()
    server.restart()
    wait_for(lambda: server.replica_status()["Last_IO_Errno"] in (1236, 13114), True)
    wait_for(lambda: orders(spare), 13)
    holds_for(lambda: orders(spare) == 13, 1)
    spare.restore(*points[3])
    assert orders(spare) == 17
    check_clean()

    world.note("somebody writes meanwhile")
    held = Held(shop, spare, [*points[4], "--format", "json"])
    server.sql("CREATE DATABASE mine")
    held.release()
    check_refusal(held.process.result(), "errant_transactions")
    check_clean()

    world.note("the server crashes")
    held = Held(shop, spare, points[5])
    server.kill()
    assert held.process.wait() == 1
    server.start()
    for _ in range(2):
        spare.refused("crashed_in_restore", *points[5])
    if server.is_mariadb:
        spare.refused("crashed_in_restore", *points[5], "--accept-crash")
    else:
        spare.restore(*points[5], "--accept-crash")
        assert orders(spare) == 25
        check_clean()


@flavours(full=MYSQL, soak=BOTH)
def test_a_restore_goes_on_with_another_node(world):
    shop = Shop(world)
    spare = shop.spare(options=["--relay-log-space-limit=100000"])  # so it cannot receive everything at once
    spare.restore("--until-gtid", shop.order())
    shop.order(3)
    for _ in range(40):
        shop.source.sql(
            "INSERT INTO hf_load.commits WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 400) "
            "SELECT UUID_SHORT() % 1000000000000, 0, REPEAT('x', 2000) FROM n"
        )
    point = ["--until-gtid", shop.order()]
    shop.order()
    spare.node = shop.cluster[3]
    held = Held(shop, spare, point)
    serving = next(node for node in shop.cluster if node.port == spare.server.replica_status()["Source_Port"])
    serving.kill()
    held.release()
    assert held.process.wait(120) == 0, held.process.output
    assert "; trying " in held.process.output and (orders(spare), shop.accounts()) == (5, [])


@flavours(full=MYSQL)
def test_a_restore_survives_a_status_whose_gtids_are_older_than_the_end_of_the_receiver(world):
    """MySQL gives such an answer if the receiver gets its last transaction and stops during SHOW REPLICA STATUS."""
    shop = Shop(world)
    spare = shop.spare()
    cable = world.cable(spare.server)
    spare.address = cable.address
    spare.restore("--until-gtid", shop.order())
    point = ["--until-gtid", shop.order(3)]
    shop.order()
    held = Held(shop, spare, point)
    wait_until(lambda: spare.server.replica_status()["Replica_IO_Running"] == "No")
    stale = {**spare.server.rows("SHOW REPLICA STATUS")[0], "Retrieved_Gtid_Set": ""}
    cells = ", ".join(
        f"CONVERT(X'{str(value).encode().hex()}' USING utf8mb4) AS {name}" for name, value in stale.items()
    )
    cable.replace(f"SELECT {cells}", matching="SHOW REPLICA STATUS")
    later = cable.hold(2, matching="SHOW REPLICA STATUS")
    wait_until(lambda: later.statement)
    later.release()
    held.release()
    assert held.process.wait(120) == 0, held.process.output
    assert orders(spare) == 4 and "; trying " not in held.process.output


@flavours(full=MARIADB)
def test_a_backup_whose_last_commit_is_not_in_the_log_is_refused(world):
    """Its server wrote higher numbers later, so by MariaDB's GTIDs the log seems to have that commit."""
    shop = Shop(world)
    spare, me = shop.spare(), shop.source.port
    shop.order()
    spare.load_dump(shop.source)
    number = int(shop.source.gtids().split("-")[-1])
    spare.server.sql(f"SET GLOBAL gtid_slave_pos = '0-{me}-{number + 1}'")
    shop.order(3, before="SET server_id = 77;")
    spare.refused("other_history", "--until-gtid", shop.order(2))


@flavours(full=MARIADB)
def test_an_unprotected_source_may_have_more_than_the_log(world):
    cluster, source = world.cluster(), world.server("source")
    cable = world.cable(source)
    source.add_user("follower")
    world.ledger.prepare(source)
    cluster.follow(source, "start=oldest")
    cluster.holdfast("gtid", "wait", source.gtids())
    spare = Spare(world, cluster)
    cable.cut()
    source.sql("INSERT INTO hf_load.commits VALUES (1, 0, '')")
    spare.refused("time_after_binlog", "--until", "0s")


@flavours(full=MARIADB)
def test_what_a_replica_does_not_keep_is_named(world):
    shop = Shop(world)
    spare = shop.spare()
    with shop.source.connect() as session:
        session.sql("CREATE EVENT shop.nightly ON SCHEDULE EVERY 1 DAY DO SELECT 1")
        session.sql("SET binlog_format = STATEMENT; CREATE TEMPORARY TABLE shop.work (n INT)")
        warnings = spare.restore("--until-gtid", shop.order()).err
    assert "temporary tables" in warnings and "ALTER EVENT" in warnings


@flavours(full=BOTH)
def test_a_copy_of_the_source_goes_on_after_a_kill_and_a_restart(world):
    shop = Shop(world)
    shop.source.add_admin()
    shop.order()
    spare = shop.spare(copy_of=shop.source, options=shop.source.options[1:])
    server = spare.server
    if server.is_mariadb:
        server.sql("SET GLOBAL gtid_slave_pos = @@GLOBAL.gtid_binlog_pos")
    shop.cluster.wait_protected()
    point = ["--until-gtid", shop.order(6)]
    held = Held(shop, spare, point)
    held.process.kill()
    stopping = world.background(server.sql, "STOP REPLICA")  # so that work is left
    wait_until(lambda: re.search("STOP (SLAVE|REPLICA)", str(server.sql("SHOW PROCESSLIST"))))
    held.release()
    stopping.result(70)
    server.restart()
    wait_until(lambda: int(server.waiting_commits()))
    spare.restore(*point, timeout=40)
    assert (orders(spare), server.semi_sync()["status"]) == (7, "ON")


@flavours(full=MARIADB)
def test_without_a_binlog_a_restart_counts_as_a_crash(world):
    shop = Shop(world)
    spare = shop.spare(options=["--skip-log-bin"])
    spare.restore("--until-gtid", shop.order())
    point = ["--until-gtid", shop.order(4)]
    held = Held(shop, spare, point)
    spare.server.kill()
    assert held.process.wait() == 1
    spare.server.start()
    spare.refused("crashed_in_restore", *point)


@flavours(full=MARIADB)
def test_from_refuses_the_servers_of_the_cluster_too(world, protected):
    cluster = protected.cluster
    uploads = Uploads(world, cluster).set()
    uploads.wait_caught_up()
    protected.heir.sql("STOP REPLICA")
    words = ["--from", uploads.url, "--db-user", "ops", "--yes"]
    cluster.refused("server_in_use", "restore", protected.heir.address, *words)
    refusal = world.run(
        BUILD / "holdfast", "restore", protected.source.address, *words, "--format", "json", check=False
    )
    check_refusal(refusal, "is_source")


@flavours(full=MARIADB)
def test_transactions_of_two_domains_are_applied_in_their_order(world):
    shop = Shop(world)
    spare = shop.spare(options=["--slave-parallel-threads=4"])
    shop.source.sql("INSERT INTO shop.orders SELECT seq, 'new' FROM shop.seq_1_to_50000")
    spare.load_dump(shop.source)
    shop.source.sql("UPDATE shop.orders SET item = 'paid'")
    point = shop.source.value(
        "SET gtid_domain_id = 2; UPDATE shop.orders SET item = 'sent' WHERE id = 50000; SELECT @@last_gtid"
    )
    spare.restore("--until-gtid", point, "--workers", "4")
    assert spare.server.content() == shop.source.content()
    assert spare.server.value("SELECT @@slave_parallel_threads") == 4


@flavours(full=MARIADB)
def test_a_restart_with_parallel_appliers_ends_a_restore_of_two_domains(world):
    shop = Shop(world)
    spare = shop.spare(options=["--slave-parallel-threads=4"])
    spare.load_dump(shop.source)
    shop.order(3)
    point = ["--until-gtid", shop.order(before="SET gtid_domain_id = 2;")]
    Held(shop, spare, point).process.kill()
    spare.server.restart()
    spare.refused("crashed_in_restore", *point)


@flavours(full=MYSQL)
def test_a_replicas_backup_stays_usable_after_its_own_transaction_was_filled_in(world):
    shop = Shop(world)
    shop.source.add_admin()
    replica = world.replica(shop.cluster.any())
    too_early, _ = shop.order(), shop.order()
    replica.catch_up(shop.source)
    replica.sql("FLUSH PRIVILEGES")
    spare = shop.spare(copy_of=replica, options=["--skip-replica-start"])
    point, _ = shop.order(2), shop.order()
    shop.cluster.holdfast("replica", "fill", replica.address, "--db-user", "ops", "--assume=trusted-host")
    spare.refused("backup_too_new", "--until-gtid", too_early, "--yes")
    spare.restore("--until-gtid", point, "--yes")
    assert orders(spare) == 4


@flavours(full=MYSQL)
def test_a_restore_warns_if_the_backup_is_older_than_an_import_that_was_not_logged(world):
    shop = Shop(world)
    shop.source.add_admin()
    older = shop.spare("older", copy_of=shop.source)
    shop.order()
    shop.source.sql("SET GLOBAL gtid_purged = '+aaaaaaaa-1111-1111-1111-111111111111:1-50'")
    shop.cluster.wait_variable("gtid_imported", ":1-50$")
    newer = shop.spare("newer")
    newer.load_dump(shop.source)
    point = shop.order()
    assert "has imported" in older.restore("--until-gtid", point, "--yes").err
    assert "has imported" not in newer.restore("--until-gtid", point, "--yes").err
    assert orders(older) == orders(newer) == 2


@flavours(full=MARIADB)
def test_probes_do_not_shift_the_line_of_the_preview(world):
    cluster = world.cluster()
    source, spare = probed_source(world, cluster), world.server("spare")
    spare.add_user("ops", "ALL ON *.*", logged=False)
    spare.sql(f"SET GLOBAL gtid_slave_pos = '{source.gtids()}'")
    source.sql("CREATE TABLE hf_load.t (id INT)")
    wait_proofs(cluster)
    mistake = source.value("DROP TABLE hf_load.t; SELECT @@last_gtid")
    above, below = cluster.holdfast(
        "restore", spare.address, "--before-gtid", mistake, "--dry-run", "--db-user", "ops"
    ).out.split("---- recovery target")
    assert "CREATE TABLE hf_load.t" in above and "DROP TABLE" in below


@flavours(full=MARIADB)
def test_the_position_that_a_promoted_source_has_kept_is_not_trusted(protected):
    world, cluster, source = protected.world, protected.cluster, protected.heir
    protected.source.kill()
    protected.promote(source)
    stale = source.value("SELECT @@gtid_slave_pos")
    source.sql("CREATE TABLE hf_load.later (id INT PRIMARY KEY)")
    true = source.gtids()
    spare = Spare(world, cluster, copy_of=source)
    spare.server.sql("RESET MASTER")  # a physical backup has no binlog

    for point in (("--until-gtid", stale), ("--before-gtid", true), ("--until-gtid", true)):
        spare.refused("fact_not_confirmed", *point, "--yes")
    spare.restore("--until-gtid", stale, "--assume", "exact-position")
    spare.server.sql(f"SET GLOBAL gtid_slave_pos = '{true}'")
    spare.refused("backup_too_new", "--until-gtid", stale)
    spare.restore("--until-gtid", true)
