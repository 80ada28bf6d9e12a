"""Set-ups in which a source change would lose commits, or leave two sources. Each is found beforehand."""

import shutil

import pytest

from harness import (
    BOTH,
    MANAGEABLE,
    MARIADB,
    MARIADB_11,
    MYSQL,
    MYSQL_5_7,
    MYSQL_8_4,
    MYSQL_9_7,
    NEWEST,
    PASSWORD,
    SqlError,
    Topology,
    flavours,
    holds_for,
    wait_for,
    wait_until,
)

pytestmark = pytest.mark.background


def insert(server, row, **options):
    server.sql(f"INSERT INTO hf_load.commits VALUES ({row}, 0, '')", user="app", password=PASSWORD, **options)


def count(server):
    return server.value("SELECT COUNT(*) FROM hf_load.commits")


def acknowledge_commits_of(replica, upstream):
    if not replica.is_mariadb:
        replica.locally("INSTALL PLUGIN rpl_semi_sync_replica SONAME 'semisync_replica.so'")
        replica.sql("SET GLOBAL super_read_only = ON")
    replica.sql(f"SET GLOBAL rpl_semi_sync_{'slave' if replica.is_mariadb else 'replica'}_enabled = ON")
    replica.replicate_from(upstream, tls=False)
    wait_until(replica.replicates)


def wait_no_failover(topology, reason):
    topology.cluster.wait_variable("failover_reason", reason, 20)
    assert topology.cluster.variable("failover") == "not possible"


# ---- durability


@flavours(full=[MARIADB, MYSQL], soak=[*NEWEST, MYSQL_5_7])
def test_a_candidate_that_has_lost_rows_in_a_crash_is_repaired_or_left_out(world):
    topology = Topology(world)
    source, heir = topology.source, topology.heir
    heir.options.append("--innodb-flush-log-at-trx-commit=0")
    heir.restart()
    topology.ops("rejoin", heir)
    heir.replicate_from(source, tls=False)
    wait_until(heir.replicates)
    topology.prepare()
    for row in range(50):
        insert(source, row)
    wait_for(lambda: count(heir), 50)
    heir.kill()
    source.kill()
    heir.start()

    if not heir.is_mariadb:  # its GTIDs cannot show the loss
        topology.cluster.wait_variable("source_phase", "wait|connecting|preparing")
        topology.refused("restart", "failover", heir)
    topology.promote(*[heir] if heir.is_mariadb else [])
    assert count(topology.source) == 50
    assert (topology.source is heir) == heir.is_mariadb


@flavours(full=MYSQL)
def test_a_relaxed_candidate_is_one_again_when_it_was_compared(protected):
    heir = protected.heir
    heir.options.append("--innodb-flush-log-at-trx-commit=2")
    heir.restart()
    wait_for(lambda: protected.conditions(heir), ["durability", "restart"])
    protected.ops("rejoin", heir)
    wait_for(lambda: protected.conditions(heir), ["durability"])


@flavours(full=MARIADB, soak=NEWEST)
def test_a_source_whose_file_relaxes_durability_syncs_after_each_start(world, topology):
    source = topology.source
    source.options.append("--innodb-flush-log-at-trx-commit=0")
    source.restart()
    wait_until(lambda: not source.read_only)
    assert source.value("SELECT @@innodb_flush_log_at_trx_commit") == 1
    topology.cluster.wait_protected()

    source.sql("SET GLOBAL innodb_flush_log_at_trx_commit = 0")
    # The restart has ended the connection that watches the settings, and the leader reopens it after five seconds.
    topology.cluster.wait_variable("protected_reason", "innodb_flush_log_at_trx_commit", 5 + 5)
    assert topology.cluster.variable("protected") == "no"


@flavours(full=MARIADB)
def test_status_does_not_promise_a_rewind_of_statements(topology):
    topology.wait_rewindable()
    topology.source.sql("SET GLOBAL binlog_format = MIXED")
    topology.cluster.wait_variable("source_rewindable_reason", "binlog_format", 5)
    assert topology.cluster.variable("source_rewindable") == "no"


@flavours(default=MARIADB, full=MYSQL, soak=MANAGEABLE)
def test_a_replica_that_may_skip_or_alter_changes_is_no_candidate(topology):
    topology.set("verify_rate=0")  # or the leader would clear the suspect server first
    heir = topology.heir
    word = "slave" if heir.has_old_words else "replica"
    settings = [(f"{word}_exec_mode", "IDEMPOTENT"), (f"{word}_type_conversions", "ALL_NON_LOSSY,ALL_LOSSY")]
    for name, value in settings + [("slave_run_triggers_for_rbr", "YES")] * heir.is_mariadb:
        heir.sql(f"SET GLOBAL {name} = '{value}'")
        topology.refused(f"skips: {name}", "switchover", heir, "--yes")
        heir.sql(f"SET GLOBAL {name} = DEFAULT")

    topology.refused("filtered", "switchover", heir, "--yes")
    topology.ops("rejoin", heir)

    topology.third.sql(f"SET GLOBAL {word}_type_conversions = 'ALL_NON_LOSSY'")
    topology.ops("set", heir, "--priority", "10")
    heir.options.append(f"--{word}-skip-errors=all")
    heir.restart()
    wait_until(lambda: {"filtered", "skips"} <= set(topology.conditions(heir)))
    other = topology.third
    topology.source.kill()
    topology.promote()
    assert topology.source is other


@flavours(full=MYSQL_8_4, soak=MARIADB)
def test_a_filter_counts_after_its_removal_and_for_the_servers_below(protected):
    source, middle, leaf = protected.source, protected.heir, protected.third

    def set_filter(tables):
        middle.sql(
            "STOP REPLICA; "
            + (
                f"SET GLOBAL replicate_ignore_table = '{tables}'"
                if middle.is_mariadb
                else f"CHANGE REPLICATION FILTER REPLICATE_IGNORE_TABLE = ({tables})"
            )
            + "; START REPLICA"
        )

    leaf.replicate_from(middle, tls=False)
    wait_until(leaf.replicates)
    protected.cluster.holdfast("replica", "remove", middle.address)
    protected.refused("filtered", "set", "--candidate", leaf)
    protected.ops("set", "--candidate", middle)

    set_filter("hf_load.commits")
    insert(source, 1)
    source.sql("CREATE DATABASE later")  # on MariaDB only a later GTID hides the gap
    leaf.catch_up(source)
    wait_until(lambda: "filtered" in protected.conditions(leaf), 30)
    protected.ops("rejoin", middle)  # it is meant to differ, so it is neither compared nor stopped
    protected.cluster.holdfast("replica", "move", middle.address, "--db-user", "ops")
    middle.catch_up(source)
    set_filter("")
    for server in leaf, middle:
        protected.refused("filtered", "set", "--candidate", server)
        protected.refused("data_differs: commits", "rejoin", server)
    leaf.locally("INSERT INTO hf_load.commits VALUES (1, 0, '')")
    protected.ops("rejoin", leaf)
    protected.ops("set", "--candidate", leaf)


# ---- an old source that could commit


@flavours(full=MYSQL_5_7, soak=[MARIADB, MARIADB_11])
def test_an_old_source_without_a_gate_that_starts_writable_is_reported(protected):
    protected.source.kill()
    protected.promote()
    protected.third.start("--read-only=OFF")
    wait_until(
        lambda: "second_source" in [problem["kind"] for problem in protected.cluster.json("status")["problems"]], 20
    )


@flavours(full=MARIADB, soak=MARIADB_11)
def test_accounts_that_read_only_does_not_stop_are_named(topology):
    source = topology.source
    source.sql("CREATE ROLE strong, inherits; GRANT ALL ON *.* TO strong; GRANT strong TO inherits")
    source.add_user("web", "ALL ON *.*")
    source.add_user("shop", "USAGE ON *.*")
    source.sql("GRANT inherits TO shop; CREATE USER locked ACCOUNT LOCK; GRANT ALL ON *.* TO locked")
    source.add_user("report", "READ_ONLY ADMIN ON *.*")  # offline mode stops it
    topology.refused("administrators: (?s)shop@%, web@%[. ].*--waive administrators", "manage")

    source.sql("REVOKE READ_ONLY ADMIN ON *.* FROM web")
    topology.set("administrators=ops,shop")
    topology.heir.catch_up(source)
    topology.third.catch_up(source)
    topology.enable_failover()
    source.sql("GRANT READ_ONLY ADMIN ON *.* TO web")
    source.sql("ALTER USER report WITH MAX_USER_CONNECTIONS 5")
    wait_until(
        lambda: [
            p
            for p in topology.cluster.json("status")["problems"]
            if p["severity"] == "critical" and "report@%, web@%" in p["text"]
        ]
    )
    topology.wait_failover_ready()
    topology.load()
    source.kill()
    topology.wait_failover()


@flavours(full=MYSQL)
def test_a_server_that_ignores_its_persisted_variables_is_reported(protected):
    protected.heir.options.append("--persisted-globals-load=OFF")
    protected.heir.restart()
    wait_until(protected.heir.replicates)
    assert "[persisted_globals_load]" in protected.ops("set", "--candidate", protected.heir).err


@pytest.mark.without_barrier
@flavours(full=MARIADB, soak=NEWEST)
def test_a_lowered_timeout_is_noticed_within_seconds(topology):
    topology.enable_failover()
    topology.source.sql("SET GLOBAL rpl_semi_sync_source_timeout = 10000")
    topology.cluster.wait_variable("failover_reason", "timeout is not infinite", 4)


# ---- other semi-sync replicas


@flavours(full=MARIADB, soak=NEWEST)
def test_a_candidate_with_a_semi_sync_replica_is_refused(topology):
    acknowledge_commits_of(topology.third, topology.heir)
    wait_for(lambda: topology.heir.semi_sync()["clients"], 1)
    topology.refused("semi_sync_clients", "switchover", topology.heir, "--yes")


@flavours(full=MYSQL, soak=NEWEST)
def test_without_a_barrier_a_paused_semi_sync_replica_prevents_a_failover(world):
    topology = Topology(world, gates=True, cables=True, barrier=False).prepare()
    topology.enable_failover()
    acknowledge_commits_of(topology.third, topology.source)
    topology.third.sql("STOP REPLICA")
    insert(topology.source, 1)
    topology.cluster.wait_variable("failover_reason", "it is a semi-sync replica of")
    topology.cables[topology.source].cut()
    holds_for(lambda: topology.change()["number"] == "", 8)

    topology.cables[topology.source].mend()
    topology.ops("rejoin", topology.third)
    topology.wait_failover_ready()


@flavours(full=MARIADB, soak=NEWEST)
def test_protect_does_not_claim_success_beside_another_semi_sync_replica(world):
    source, cluster = world.server("source"), world.cluster()
    source.add_admin("ops")
    source.add_user("repl")
    world.ledger.prepare(source)
    source.enable_semi_sync(10000)
    acknowledge_commits_of(world.server("replica"), source)
    protect = ["source", "protect", source.address, "--db-user", "ops"]

    assert "1 semi-sync replica" in cluster.holdfast(*protect, "--dry-run").err
    with world.load(source):
        assert "protected: yes" not in cluster.refused("not_protected", *protect).text
        world.ledger.wait_commits()


@flavours(full=[MARIADB, MARIADB_11])
def test_a_routine_that_ignores_read_only_is_reported(topology):
    def is_reported():
        return "definer is an administrator: hf_load.put" in topology.ops("check", "--servers", check=False).out

    old = topology.source
    old.sql("CREATE USER locked ACCOUNT LOCK; CREATE ROLE strong; GRANT ALL ON *.* TO locked, strong")
    topology.enable_failover()
    assert "definers" not in topology.conditions(old)
    old.sql("CREATE SEQUENCE hf_load.ids; CREATE PROCEDURE hf_load.put() SELECT NEXTVAL(hf_load.ids)")
    assert is_reported()
    for definer in ("locked", "strong", "CURRENT_USER"):
        old.sql(
            f"CREATE OR REPLACE DEFINER = {definer} PROCEDURE hf_load.put() "
            "insert into hf_load.commits values (1, 0, '')"
        )
        assert is_reported()
    wait_until(lambda: "definers" in topology.conditions(old))
    topology.wait_failover_ready()

    old.sql("ALTER PROCEDURE hf_load.put SQL SECURITY INVOKER; GRANT EXECUTE ON hf_load.* TO app")
    assert not is_reported()
    topology.switch(topology.heir)
    with pytest.raises(SqlError, match="read-only"):
        old.sql("CALL hf_load.put()", user="app", password=PASSWORD)


@flavours(full=MARIADB, soak=MYSQL_8_4)
def test_a_replica_whose_transactions_are_read_only_is_no_candidate(topology):
    topology.heir.sql("SET GLOBAL TRANSACTION READ ONLY")
    topology.refused("transaction_read_only", "switchover", topology.heir, "--yes")
    topology.heir.sql("SET GLOBAL TRANSACTION READ WRITE")
    topology.switch(topology.heir)
    insert(topology.source, 1)


# ---- XA


@flavours(full=MYSQL, soak=[MARIADB, MARIADB_11])
def test_a_prepared_xa_transaction_prevents_a_switchover(world):
    topology = Topology(world, gates=True, cables=True).prepare()
    source = topology.source
    write = "XA START 'x'; INSERT INTO hf_load.commits VALUES (1, 0, ''); XA END 'x'"
    with source.connect(user="app", password=PASSWORD) as client:
        client.sql(f"{write}; XA PREPARE 'x'")
        topology.refused("prepared_xa", "switchover", topology.heir, "--yes")
        client.sql("XA ROLLBACK 'x'")

        # This time it is prepared after the checks. The drain would close a session without a transaction.
        client.sql(write)
        # This query comes just before read_only is set. If that statement were delayed, all clients would be killed.
        held = topology.cables[source].hold(matching="SELECT CONNECTION_ID", user="ops")
        switch = world.background(topology.refused, "timeout: XA RECOVER", "switchover", topology.heir, "--yes")
        wait_until(lambda: held.statement)
        client.sql("XA PREPARE 'x'")
        held.release()
        switch.result(60)
        client.sql("XA COMMIT 'x'")
    topology.check_all_equal()


@flavours(full=MARIADB, soak=MYSQL)
def test_an_open_xa_transaction_cannot_commit_after_a_switchover(topology):
    with topology.source.connect(user="app", password=PASSWORD) as client:
        client.sql("XA START 'x'; INSERT INTO hf_load.commits VALUES (1, 0, '')")
        assert "not a replica" not in topology.switch(topology.heir).text
        with pytest.raises(SqlError):
            client.sql("XA END 'x'; XA PREPARE 'x'; XA COMMIT 'x'")
    topology.check_all_equal()


@flavours(full=MARIADB, soak=BOTH)
def test_an_open_xa_transaction_cannot_be_prepared_after_a_rejoin(protected):
    old = protected.source
    with old.connect(user="app", password=PASSWORD) as client:
        client.sql("XA START 'x'; INSERT INTO hf_load.commits VALUES (1, 0, '')")
        protected.ops("failover", protected.heir, "--force", "--accept-data-loss=test")
        protected.ops("rejoin", old)
        with pytest.raises(SqlError):
            client.sql("XA END 'x'; XA PREPARE 'x'")
    assert not old.sql("XA RECOVER")


# ---- the list of candidates


@flavours(full=MARIADB)
def test_candidates_are_added_and_removed_and_the_highest_priority_wins(world):
    topology = Topology(world, gates=True)
    source, heir, third = topology.servers

    def candidates():
        return {row["address"]: row["priority"] for row in topology.cluster.json("server", "list") if row["candidate"]}

    topology.ops("set", "--candidate", heir)
    topology.ops("set", "--candidate", third, "--priority", "5")
    assert candidates() == {source.address: 0, heir.address: 0, third.address: 5}
    topology.cluster.refused("unknown_server", "replica", "remove", heir.address, "nowhere")
    topology.cluster.holdfast("replica", "remove", heir.address)
    assert candidates() == {source.address: 0, third.address: 5}

    topology.enable_failover()
    source.kill()
    wait_for(lambda: [topology.change()[part] for part in ("to", "step")], [third.address, "done"])


@flavours(full=MYSQL_8_4)
def test_a_newer_version_is_named_and_promoted_last(world):
    topology = Topology(world, gates=True)
    newer = world.server("newer", MYSQL_9_7, gate=topology.cluster)
    newer.replicate_from(topology.source, tls=False)
    newer.catch_up(topology.source)
    topology.ops("rejoin", newer)
    assert "is newer than" in topology.ops("set", "--candidate", newer, "--priority", "9").err
    topology.enable_failover()
    topology.source.kill()
    wait_for(lambda: topology.change()["step"], "done")
    assert topology.change()["to"] != newer.address


@flavours(full=MARIADB)
def test_an_upgrade_to_an_untested_version_that_resets_master_use_gtid(protected):
    heir = protected.heir
    assert "untested" not in protected.ops("check").out
    heir.options.append("--version=10.12.1-MariaDB")
    heir.restart()
    heir.catch_up(protected.source)
    heir.sql("STOP SLAVE; CHANGE MASTER TO MASTER_USE_GTID = no; START SLAVE")
    wait_until(lambda: "by_gtid" in protected.conditions(heir), 30)
    assert "10.12.1-MariaDB is untested" in protected.ops("check").unwrapped
    protected.ops("rejoin", heir)
    wait_until(lambda: "by_gtid" not in protected.conditions(heir), 30)


@flavours(full=MYSQL_5_7)
def test_a_server_without_tls_1_2_replicates_from_a_node(protected):
    heir = protected.heir
    if "TLSv1.2" in heir.value("SELECT @@tls_version"):
        heir.options.append("--tls-version=TLSv1,TLSv1.1")
        heir.restart()
    heir.replicate_from(protected.source, tls=False)
    wait_until(lambda: "tls" in protected.conditions(heir), 20)
    heir.sql("STOP REPLICA")
    insert(protected.source, 1)
    protected.source.kill()
    protected.promote(heir, "--wait", "10")
    assert count(heir) == 1


# ---- what no setting of the server prevents; docs/limits.md lists it


@flavours(full=BOTH, soak=NEWEST)
def test_only_mariadb_commits_after_kill_query_on_a_source_that_is_cut_off(world):
    """The source has every setting that Holdfast asks for, but no barrier. max_statement_time is safe."""
    topology = Topology(world, gates=True, cables=True, barrier=False).prepare()
    old = topology.source
    topology.set("probe=off")  # only the INSERT may wait
    wait_for(old.waiting_commits, 0)
    topology.cables[old].cut()
    if old.is_mariadb:
        old.sql("SET GLOBAL max_statement_time = 1")
    commit = world.background(insert, old, 1, timeout=8)
    wait_for(old.waiting_commits, 1)
    holds_for(lambda: not commit.done(), 3)

    old.kill_sessions("INFO LIKE 'INSERT%'", "QUERY")
    if old.is_mariadb:
        commit.result(10)
    else:
        with pytest.raises(SqlError):
            commit.result(10)


# ---- what is true at first, and then no more


@flavours(full=MYSQL)
def test_a_copy_with_the_same_server_uuid_is_no_candidate(topology):
    heir, copy = topology.heir, topology.third
    copy.stop()
    shutil.copy(heir.dir / "data/auto.cnf", copy.dir / "data/auto.cnf")
    copy.start()
    for words in (["rejoin", copy], ["switchover", copy], ["set", "--candidate", copy]):
        assert f"same server_uuid as {heir.address}" in topology.ops(*words, check=False).err
    copy.stop()
    (copy.dir / "data/auto.cnf").unlink()
    copy.start()
    topology.ops("rejoin", copy)
    topology.switch(copy)


@flavours(full=MYSQL, soak=MANAGEABLE)
def test_a_candidate_under_a_global_read_lock_is_promoted_last(topology):
    topology.enable_failover()
    source, locked, free = topology.source, topology.heir, topology.third
    topology.ops("set", locked, "--priority", "10")
    locked.catch_up(source)
    with locked.connect() as dump:
        dump.sql("FLUSH LOCAL TABLES WITH READ LOCK")
        assert "READ LOCK" in topology.ops("switchover", locked, check=False).err
        source.kill()
        topology.cluster.wait_variable("source", free.address, 30)


@flavours(full=MARIADB)
def test_a_restarted_candidate_with_myisam_tables_is_in_doubt_until_it_is_compared(world):
    topology = Topology(world)
    topology.source.sql("CREATE TABLE hf_load.old (id INT) ENGINE=MyISAM")
    topology.prepare()
    topology.heir.catch_up(topology.source)
    topology.heir.restart()
    wait_until(topology.heir.replicates)
    failover = "failover", topology.heir, "--force", "--dry-run"
    assert "not InnoDB" in topology.ops(*failover).err
    topology.ops("rejoin", topology.heir)
    assert "not InnoDB" not in topology.ops(*failover).err


@flavours(full="mariadb-10.11")
def test_a_setting_that_is_wrong_only_during_a_check_is_soon_right_again(world):
    cluster = world.cluster()
    source = world.protected_source(cluster)
    for _ in range(3):
        source.sql("SET GLOBAL sync_binlog = 0")
        cluster.leader().sql("CHECK REPLICATION SOURCE")
        source.sql("SET GLOBAL sync_binlog = 1")
        wait_until(lambda: cluster.json("status")["protected"], 10)
        holds_for(lambda: cluster.json("status")["protected"], 1.5)


@flavours(full=MARIADB)
@pytest.mark.parametrize("change", ["switchover", "failover"])
def test_a_replica_below_an_old_source_that_logs_no_updates_is_no_candidate(topology, change):
    old, new, direct = topology.servers
    topology.set("waive=upstream")
    old.options.append("--log-slave-updates=0")  # MariaDB's default
    old.restart()
    wait_until(lambda: not old.read_only)
    topology.ops("switchover", new, "--dry-run")
    direct.lock_failover_account()  # so the leader cannot look at it
    direct.kill_sessions("USER LIKE 'holdfast_failover%'")
    direct.replicate_from(old, tls=False)
    wait_until(direct.replicates)
    if change == "switchover":
        topology.refused("not_confirmed", "switchover", new)
        topology.ops("switchover", new, "--yes")
    else:
        topology.wait_rewindable()
        old.kill()
        topology.promote(new, "--accept-data-loss=test")
        topology.bring_back(old)
    insert(new, 1)
    wait_for(lambda: count(old), 1)

    old.options.pop()
    old.restart()
    insert(new, 2)
    direct.catch_up(new)
    assert count(direct) == 1
    topology.refused("filtered", "switchover", direct)


@flavours(full=MARIADB)
def test_the_cluster_knows_the_gtid_domain_as_soon_as_the_source_is_protected(world):
    cluster, source = world.cluster(), world.server("db1", options=["--gtid-domain-id=5", "--read-only"])
    source.add_admin()
    cluster.holdfast("source", "protect", source.address, "--db-user", "ops")
    assert cluster.leader().value("SELECT @@GLOBAL.gtid_domain_id") == 5


@flavours(full=MARIADB)
def test_a_replica_with_another_gtid_domain_does_not_become_the_source(world):
    topology = Topology(world, gates=True, options=["--gtid-domain-id=5"]).prepare()
    heir = topology.heir
    heir.sql("SET GLOBAL gtid_domain_id = 2")
    topology.refused("gtid_domain: gtid_domain_id = 5", "switchover", heir)
    topology.source.kill()
    topology.cluster.wait_variable("source_phase", "wait|connecting|preparing")
    topology.refused("gtid_domain: gtid_domain_id = 5", "failover", heir)
    heir.sql("SET GLOBAL gtid_domain_id = 5")
    topology.promote(heir)


@flavours(full=MARIADB, soak=BOTH)
def test_a_replica_that_lacks_an_event_is_named_before_a_source_change_stops_it(topology):
    source, heir, third = topology.servers
    create = "CREATE EVENT hf_load.daily ON SCHEDULE EVERY 1 DAY DO DO 1"
    source.sql(create)
    third.catch_up(source)
    third.locally("ALTER EVENT hf_load.daily RENAME TO hf_load.another")
    wait_until(lambda: "missing_events" in topology.conditions(third))
    assert "missing_events" not in topology.conditions(heir)

    source.sql(f"DROP EVENT IF EXISTS hf_load.daily; {create}")  # the remedy
    wait_until(lambda: "missing_events" not in topology.conditions(third))
    topology.switch(heir)
    third.catch_up(heir, 20)


@flavours(full=MARIADB)
def test_a_replica_below_another_replica_is_no_candidate(protected):
    _, middle, leaf = protected.servers
    middle.catch_up(protected.source)
    leaf.replicate_from(middle, tls=False)
    wait_until(lambda: "filtered" in protected.conditions(leaf))


@flavours(full=MARIADB)
def test_a_replica_with_filters_needs_only_the_events_of_its_databases(topology):
    source, _, partial = topology.servers
    partial.sql("STOP REPLICA; SET GLOBAL replicate_do_db = 'hf_load'; START REPLICA")
    create = "CREATE EVENT daily ON SCHEDULE EVERY 1 DAY DO DO 1"
    source.sql(f"CREATE DATABASE jobs; USE jobs; {create}; USE hf_load; {create}")
    partial.catch_up(source)
    wait_until(lambda: topology.cluster.any().rows("SHOW SOURCE EVENTS")[0]["List"].count("+") == 2)
    assert "missing_events" not in topology.cluster.holdfast("check", "--servers", "--db-user", "ops", check=False).out
    partial.locally("DROP EVENT hf_load.daily")
    wait_until(lambda: "missing_events" in topology.conditions(partial))


@flavours(full=MARIADB)
def test_no_source_change_runs_unasked_while_the_gtids_have_gone_back(world, topology):
    def replay_a_row(source, row):
        file, begin = source.position()
        insert(source, row)
        script = world.run(
            source.bin / "mysqlbinlog",
            "--no-defaults",
            f"--start-position={begin}",
            source.dir / "binlog" / file,
            quiet=True,
        ).out
        source.sql(f"DELETE FROM hf_load.commits WHERE id = {row}")
        world.mysql(source, input=script)

    cluster, first, second, third = topology.cluster, *topology.servers
    topology.waive("gtid_strict_mode")
    topology.set("probe=off")  # like any other transaction, a probe would be the remedy
    for server in topology.servers:
        server.sql("SET GLOBAL gtid_strict_mode = OFF")
    replay_a_row(first, 1)
    topology.refused("gtid_order", "switchover", second, "--yes")
    insert(first, 2)  # the remedy
    topology.switch(second)
    topology.check_all_equal()

    replay_a_row(second, 3)
    wait_for(lambda: third.gtids(), second.gtids())
    wait_until(lambda: "gtid_order" in topology.conditions(third))
    second.kill()
    cluster.wait_variable("source_phase", "wait|connecting|preparing")
    topology.refused("gtid_order", "failover", "--accept-data-loss=test")
    topology.refused("gtid_order", "failover", third)
    assert cluster.json("compensate", first.address, third.address, "--db-user", "ops")["servers"][0]["doubt"]
    topology.promote(third, "--accept-data-loss=test", "--wait", 10)
    insert(third, 4)
    wait_for(lambda: [count(first), count(third)], [4, 4], 20)


@flavours(full=MYSQL)
def test_a_source_that_waits_for_more_acks_than_it_can_get_is_told_the_remedy(world):
    def result():
        return next(row for row in cluster.leader().rows("CHECK REPLICATION SOURCE") if "acks_wanted" in row.values())

    cluster = world.cluster()
    source = world.protected_source(cluster)
    assert not result()["Statement"]
    source.sql("SET GLOBAL rpl_semi_sync_source_wait_for_replica_count = 2")
    source.sql(result()["Statement"])
    source.sql("CREATE DATABASE returns", timeout=20)


@flavours(full=MYSQL)
def test_a_replica_with_a_named_channel_is_no_candidate(world, topology):
    replica = topology.heir
    replica.sql(
        f"STOP REPLICA; RESET REPLICA ALL; CHANGE REPLICATION SOURCE TO SOURCE_HOST='127.0.0.1', "
        f"SOURCE_PORT={topology.source.port}, SOURCE_USER='repl', SOURCE_PASSWORD='{PASSWORD}', SOURCE_SSL=1, "
        "SOURCE_AUTO_POSITION=1 FOR CHANNEL 'main'; START REPLICA"
    )
    wait_until(replica.replicates)
    topology.refused("several_channels", "rejoin", replica)
    wait_until(lambda: "replication" in topology.conditions(replica))
    assert replica.replicates()


@flavours(full=MARIADB)
def test_status_reports_a_source_change_that_the_leader_cannot_end(world, topology):
    def is_reported():
        return "change_unfinished" in [problem["kind"] for problem in topology.cluster.json("status")["problems"]]

    def lock_cluster_account(word):
        source.locally(f"ALTER USER {source.own_account()} ACCOUNT {word}")

    source = topology.source
    lock_cluster_account("LOCK")  # so the cluster cannot follow this source again
    runner = world.start(
        *topology.cluster[1].command(*topology.ops_words("switchover", topology.heir, "--yes")),
        log="switch.log",
        env={"HOLDFAST_PAUSE_AFTER": "closed"},
    )
    wait_until(lambda: runner.paused)
    runner.kill()
    holds_for(lambda: source.read_only, 31)
    holds_for(is_reported, 5)
    lock_cluster_account("UNLOCK")
    wait_until(lambda: not source.read_only and not is_reported(), 90)


@flavours(full=MARIADB)
def test_alter_table_in_two_phases_is_reported_but_does_not_prevent_a_switchover(topology):
    topology.heir.sql("SET GLOBAL binlog_alter_two_phase = ON")
    wait_for(lambda: topology.conditions(topology.heir), ["binlog_alter_two_phase"])
    topology.switch(topology.heir)


@flavours(full=MARIADB)
def test_a_thread_pool_is_reported(topology):
    topology.heir.options += ["--thread-handling=pool-of-threads"]
    topology.heir.restart()
    wait_for(lambda: topology.conditions(topology.heir), ["thread_handling"])
