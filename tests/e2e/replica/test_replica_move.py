"""`holdfast replica move`, and the offer of `source protect` to run it."""

import os
import pty
import re
import signal

import pytest
from harness import (
    ALL,
    BOTH,
    MARIADB,
    MARIADB_11,
    MYSQL,
    MYSQL_5_7,
    MYSQL_8_0,
    OLDER,
    PASSWORD,
    flavours,
    limit,
    now,
    holds_for,
    wait_for,
    wait_until,
)


class Shop:
    """A source and its direct replicas, as they were before Holdfast came."""

    def __init__(self, world, replicas=1, nodes=1):
        self.world = world
        self.source = world.server("db1", wait=False)
        self.replicas = [world.server(f"db{n + 2}", wait=False) for n in range(replicas)]
        self.cluster = world.cluster(nodes)
        for server in world.servers:
            server.wait_up()
        world.ledger.prepare(self.source)
        self.source.add_admin()
        self.source.add_user("repl")
        for replica in self.replicas:
            replica.replicate_from(self.source, tls=False)
            replica.catch_up(self.source)

    def words(self, *words):
        return [*(getattr(word, "address", word) for word in words), "--db-user", "ops"]

    def protect(self, **options):
        return self.cluster.holdfast(*self.words("source", "protect", self.source), **options)

    def move(self, *words):
        return self.cluster.holdfast(*self.words("replica", "move", *words))

    def refused(self, reason, *words):
        return self.cluster.refused(reason, *self.words("replica", "move", *words))

    def is_below_a_node(self, replica):
        return replica.replica_status()["Source_Port"] in [node.port for node in self.cluster]

    def commit(self):
        self.source.sql(f"INSERT INTO hf_load.commits VALUES ({next(self.world.ledger.ids)}, 0, '')")

    def check_replicates(self, replica):
        self.commit()
        replica.catch_up(self.source)
        assert replica.replicates() and replica.content() == self.source.content()


def change(replica, options):
    replica.sql(f"STOP REPLICA; CHANGE REPLICATION SOURCE TO {options}; START REPLICA")


def ack_variable(replica):
    return "rpl_semi_sync_slave_enabled" if replica.has_old_words else "rpl_semi_sync_replica_enabled"


def make_semi_sync(source, *replicas):
    for replica in replicas:
        if not replica.is_mariadb:
            side = "slave" if replica.has_old_words else "replica"
            replica.sql(f"INSTALL PLUGIN rpl_semi_sync_{side} SONAME 'semisync_{side}.so'")
    source.enable_semi_sync(timeout_ms=10000)
    for replica in replicas:
        replica.sql(f"STOP REPLICA; SET GLOBAL {ack_variable(replica)} = ON; START REPLICA")
    wait_for(lambda: source.semi_sync()["clients"], len(replicas))


@flavours(full=BOTH, soak=ALL)
@pytest.mark.alone
def test_two_commands_protect_a_busy_source_with_semi_sync_replicas_and_a_delayed_one(world):
    shop = Shop(world, replicas=3, nodes=3)
    source, (*semi_sync, delayed) = shop.source, shop.replicas
    make_semi_sync(source, *semi_sync)
    change(delayed, "SOURCE_DELAY=600")
    delayed.sql(
        "STOP REPLICA; "
        + (
            "SET GLOBAL replicate_wild_ignore_table = 'scratch.%'"
            if source.is_mariadb
            else "CHANGE REPLICATION FILTER REPLICATE_WILD_IGNORE_TABLE = ('scratch.%')"
        )
        + "; START REPLICA"
    )
    with world.load(source):
        began = now()
        first = shop.protect(check=False)
        assert first.status == 1 and "protected: yes" not in first.text
        command = re.search(r"holdfast (replica move .*)", first.err)[1].split()
        assert sorted(command[2:5]) == sorted(replica.address for replica in shop.replicas)
        assert "protected: yes" in shop.cluster.holdfast(*command).out
        world.ledger.wait_commits()
    longest = max(commit.ended - commit.began for commit in world.ledger.commits(began))
    print(f"the longest commit took {longest:.3f} s")
    assert longest < limit(1) and source.semi_sync()["no_tx"] == 0

    assert all(shop.is_below_a_node(replica) and replica.replicates() for replica in shop.replicas)
    assert len({replica.replica_status()["Source_Port"] for replica in shop.replicas}) == 3
    status = delayed.replica_status()
    assert (status["SQL_Delay"], status["Replicate_Wild_Ignore_Table"]) == (600, "scratch.%")
    assert not delayed.value("SELECT COUNT(*) FROM hf_load.commits")
    change(delayed, "SOURCE_DELAY=0")
    for replica in shop.replicas:
        shop.check_replicates(replica)
    assert not any(replica.value(f"SELECT @@{ack_variable(replica)} + 0") for replica in semi_sync)

    # the way back, also after the protection has ended
    shop.move("--to-source", semi_sync[0])
    shop.move(semi_sync[0])
    assert not source.sql("SELECT User FROM mysql.user WHERE User LIKE '%replica%'")
    shop.move("--to-source", *semi_sync)
    assert source.semi_sync()["clients"] == 1
    shop.cluster.holdfast(*shop.words("source", "release"))
    shop.move("--to-source", delayed)
    for replica in shop.replicas:
        assert replica.replica_status()["Source_Port"] == source.port
        shop.check_replicates(replica)
    assert not [user for user in shop.cluster.any().sql("SHOW USERS") if user[0].startswith("replica_")]


@flavours(full=MARIADB, soak=BOTH)
def test_protect_moves_the_replicas_of_an_idle_source_if_a_person_agrees(world):
    shop = Shop(world, nodes=3)
    (replica,) = shop.replicas
    make_semi_sync(shop.source, replica)
    plan = shop.cluster.json(*shop.words("source", "protect", shop.source, "--dry-run"))
    assert plan["replicas"] == [replica.address]
    assert shop.cluster.holdfast(*shop.words("source", "protect", shop.source, "--yes"), check=False).status == 1
    assert not shop.is_below_a_node(replica)

    keyboard, terminal = pty.openpty()
    for end in keyboard, terminal:
        world.cleanup.callback(os.close, end)
    protect = world.start(
        *shop.cluster.any().command(*shop.words("source", "protect", shop.source)), log="protect.log", stdin=terminal
    )
    wait_until(lambda: "move them to the nodes?" in protect.output)
    os.write(keyboard, b"y\n")
    assert protect.wait() == 0 and "protected: yes" in protect.output
    assert shop.is_below_a_node(replica)


@flavours(default=MARIADB, full=MYSQL, soak=ALL)
def test_a_move_respects_what_a_dba_has_set_up(world):
    shop = Shop(world)
    source, (replica,) = shop.source, shop.replicas
    shop.protect()
    shop.refused("is_source", source)

    before = replica.replica_status()["Source_User"], shop.cluster.any().sql("SHOW USERS")
    planned = shop.cluster.json(*shop.words("replica", "move", replica, "--dry-run"))
    assert [moved["server"] for moved in planned["moved"]] == [replica.address]
    assert (replica.replica_status()["Source_User"], shop.cluster.any().sql("SHOW USERS")) == before

    replica.sql("STOP REPLICA")
    shop.refused("not_replicating", replica)
    replica.sql(
        "START REPLICA UNTIL "
        + (
            "master_gtid_pos = '0-1-999999'"
            if source.is_mariadb
            else f"SQL_AFTER_GTIDS = '{source.gtids()[:36]}:999999'"
        )
    )
    shop.refused("replicates_until", replica)
    replica.sql("STOP REPLICA; START REPLICA")
    replica.sql(
        "CHANGE MASTER 'other' TO MASTER_HOST='127.0.0.1', MASTER_PORT=1"
        if source.is_mariadb
        else "CHANGE REPLICATION SOURCE TO SOURCE_HOST='127.0.0.1', SOURCE_PORT=1 FOR CHANNEL 'other'"
    )
    shop.refused("several_channels", replica)
    replica.sql("RESET REPLICA " + ("'other' ALL" if source.is_mariadb else "ALL FOR CHANNEL 'other'"))

    if not source.has_old_words:
        entry = f"'', '{source.host}', {source.port}, ''"
        replica.sql(f"SELECT asynchronous_connection_failover_add_source({entry}, 90)")
        change(replica, "SOURCE_CONNECTION_AUTO_FAILOVER=1")
        shop.refused("own_source_list", replica)
        replica.sql(f"SELECT asynchronous_connection_failover_delete_source({entry})")

    replica.sql("STOP REPLICA SQL_THREAD")
    applied = replica.gtids()
    shop.commit()
    shop.refused("not_all_moved", source, replica)
    assert shop.is_below_a_node(replica)
    assert replica.replica_status()["Replica_SQL_Running"] == "No" and replica.gtids() == applied
    replica.sql("START REPLICA")
    shop.check_replicates(replica)


@flavours(full=BOTH, soak=ALL)
def test_a_replica_by_position_is_moved_only_if_its_gtids_are_complete(world):
    shop = Shop(world)
    source, (replica,) = shop.source, shop.replicas
    shop.protect()
    replica.catch_up(source)
    file, position, *_ = source.sql("SHOW BINARY LOG STATUS")[0]
    gtids = source.gtids()
    change(
        replica,
        f"SOURCE_LOG_FILE='{file}', SOURCE_LOG_POS={position}, "
        + ("MASTER_USE_GTID=no" if source.is_mariadb else "SOURCE_AUTO_POSITION=0"),
    )

    def set_gtids(text):
        """MariaDB corrects its GTIDs when it connects, so it gets a wrong password."""
        replica.sql(
            "STOP REPLICA; "
            + (
                f"SET GLOBAL gtid_slave_pos = '{text}'; CHANGE MASTER TO MASTER_PASSWORD='wrong'"
                if source.is_mariadb
                else f"RESET BINARY LOGS AND GTIDS; SET GLOBAL gtid_purged = '{text}'"
            )
            + "; START REPLICA"
        )
        wait_until(lambda: replica.replicates() or replica.replica_status()["Last_IO_Errno"])

    wait_until(replica.replicates)
    set_gtids(gtids.rsplit("-", 1)[0] + "-2")
    shop.refused("would_apply_twice", replica)
    set_gtids(gtids)
    replica.sql(f"STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_PASSWORD='{PASSWORD}'; START REPLICA")
    wait_until(replica.replicates)
    with world.load(source):
        shop.move(replica)
        world.ledger.wait_commits()
    assert shop.is_below_a_node(replica)
    shop.check_replicates(replica)


@flavours(full=MYSQL, soak=OLDER)
def test_the_gtids_of_a_replica_by_position_are_judged_alike_whatever_the_cluster_holds(world):
    shop = Shop(world)
    source, (replica,) = shop.source, shop.replicas
    shop.protect()
    replica.catch_up(source)
    (file, position), gtids = source.position(), source.gtids()
    change(replica, f"SOURCE_LOG_FILE='{file}', SOURCE_LOG_POS={position}, SOURCE_AUTO_POSITION=0, SOURCE_DELAY=600")

    def set_gtids(text):
        replica.sql(f"STOP REPLICA; RESET BINARY LOGS AND GTIDS; SET GLOBAL gtid_purged = '{text}'; START REPLICA")
        wait_until(replica.replicates)

    # The cluster holds the old transactions that the replica lacks, but not the newest one.
    set_gtids(gtids.rsplit("-", 1)[0] + "-2")
    source.sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF")
    shop.cluster.holdfast("source", "stop", "--yes")
    shop.commit()
    shop.refused("would_apply_twice", replica)

    # The replica only lags, and the cluster holds all that it lacks.
    shop.cluster.holdfast("source", "start")
    wait_for(lambda: shop.cluster.any().gtids(source), source.gtids())
    set_gtids(gtids)
    shop.move(replica)
    replica.sql("STOP REPLICA SQL_THREAD; CHANGE REPLICATION SOURCE TO SOURCE_DELAY=0; START REPLICA")
    shop.check_replicates(replica)


@flavours(full=BOTH, soak=ALL)
def test_a_relay_log_that_nobody_else_has_is_not_lost(world):
    shop = Shop(world)
    source, (replica,) = shop.source, shop.replicas
    change(replica, "SOURCE_DELAY=600")
    shop.commit()
    source.sql("FLUSH LOCAL BINARY LOGS")
    newest = source.binlogs()[-1].name
    wait_for(lambda: replica.replica_status()["Source_Log_File"], newest)
    wait_until(lambda: len(source.sql(f"PURGE BINARY LOGS TO '{newest}'; SHOW BINARY LOGS")) == 1)
    shop.protect()
    if source.is_mariadb:
        shop.refused("binlog_purged", replica)
        assert replica.replicates() and replica.replica_status()["Source_Port"] == source.port
        return
    assert "keeps its relay log" in shop.move(replica).err
    assert shop.is_below_a_node(replica)
    replica.sql("STOP REPLICA SQL_THREAD; CHANGE REPLICATION SOURCE TO SOURCE_DELAY=0; START REPLICA")
    shop.check_replicates(replica)


@flavours(full=MYSQL, soak=BOTH)
def test_a_replica_that_is_ahead_of_the_cluster_stays(world):
    shop = Shop(world)
    (replica,) = shop.replicas
    shop.protect()
    shop.cluster.holdfast(*shop.words("source", "release"))
    shop.check_replicates(replica)
    shop.refused("ahead_of_cluster", replica)
    assert replica.replicates() and not shop.is_below_a_node(replica)


@flavours(full=[MYSQL])
def test_the_source_keeps_the_acks_that_it_waits_for(world):
    shop = Shop(world)
    source, (replica,) = shop.source, shop.replicas
    make_semi_sync(source, replica)
    shop.protect(check=False)
    source.sql("SET GLOBAL rpl_semi_sync_source_wait_for_replica_count = 2")
    shop.refused("acks_needed", replica)
    source.sql("SET GLOBAL rpl_semi_sync_source_wait_for_replica_count = 1")
    shop.cluster.holdfast("source", "stop", "--yes")
    shop.refused("not_acknowledged", replica)
    shop.refused("not_acknowledged", replica, "--to-source")
    shop.check_replicates(replica)


@flavours(full=MARIADB, soak=[MYSQL, MYSQL_5_7])
def test_a_move_that_fails_goes_back_and_one_that_is_killed_can_be_repeated(world):
    shop = Shop(world)
    source, (replica,) = shop.source, shop.replicas
    make_semi_sync(source, replica)
    shop.protect(check=False)
    nowhere = f"127.0.0.1:{world.port()}"

    def settings():
        status = replica.replica_status()
        return (
            [status[name] for name in ("Source_Port", "Source_User", "Source_SSL_Allowed")],
            replica.value(f"SELECT @@{ack_variable(replica)}"),
            shop.cluster.any().sql("SHOW USERS"),
        )

    def start_hanging_move():
        move = world.start(
            *shop.cluster.any().command(*shop.words("replica", "move", replica, "--via", nowhere)), log="move.log"
        )
        wait_until(lambda: replica.replica_status()["Last_IO_Errno"])
        return move

    before = settings()
    shop.refused("timeout", replica, "--via", nowhere, "--wait", "2")
    assert settings() == before
    shop.check_replicates(replica)

    move = start_hanging_move()
    move.signal(signal.SIGINT)
    assert move.wait() == 1 and settings() == before
    shop.check_replicates(replica)

    start_hanging_move().kill()
    assert replica.replica_status()["Replica_SQL_Running"] == "No"
    shop.move(replica)
    assert shop.is_below_a_node(replica)
    shop.check_replicates(replica)

    # A person repairs it after the kill, and later stops it on purpose.
    node = replica.replica_status()["Source_Port"]
    start_hanging_move().kill()
    change(replica, f"SOURCE_PORT={node}")
    shop.check_replicates(replica)
    replica.sql("STOP REPLICA")
    shop.refused("not_confirmed", replica)
    replica.sql("START REPLICA IO_THREAD")
    wait_for(lambda: replica.replica_status()["Replica_IO_Running"], "Yes")
    shop.move(replica)
    assert replica.replica_status()["Replica_SQL_Running"] == "No"


@flavours(full=[MYSQL])
def test_a_replica_that_verifies_its_source_is_not_made_to_trust_a_node(world):
    shop = Shop(world)
    source, (replica,) = shop.source, shop.replicas
    change(replica, f"SOURCE_SSL=1, SOURCE_SSL_CA='{source.dir}/data/ca.pem'")
    wait_until(replica.replicates)
    shop.protect()
    shop.refused("timeout", replica, "--wait", "2")
    assert replica.replica_status()["Source_SSL_CA_File"]
    shop.check_replicates(replica)


@flavours(full=BOTH)
def test_a_failed_move_does_not_cost_a_relay_log_that_the_source_has_purged(world):
    shop = Shop(world)
    source, (replica,) = shop.source, shop.replicas
    shop.protect(check=False)
    change(replica, "SOURCE_DELAY=3600")
    source.sql("INSERT INTO hf_load.commits VALUES (1, 1, 'delayed'); FLUSH BINARY LOGS")
    newest = source.binlogs()[-1].name
    wait_for(lambda: replica.replica_status()["Source_Log_File"], newest)
    wait_until(lambda: source.sql(f"PURGE BINARY LOGS TO '{newest}'") or len(source.binlogs()) == 1)

    shop.refused(
        "not_confirmed" if source.is_mariadb else "timeout",
        replica,
        "--via",
        f"127.0.0.1:{world.port()}",
        "--wait",
        "2",
    )
    wait_until(replica.replicates)
    holds_for(replica.replicates, 1)
    shop.move(replica, "--yes")
    change(replica, "SOURCE_DELAY=0")
    shop.check_replicates(replica)


@flavours(full=MYSQL_8_0)
def test_a_moved_replica_restarts_with_semi_sync_in_its_configuration(world):
    shop = Shop(world)
    [replica] = shop.replicas
    make_semi_sync(shop.source, replica)
    replica.config.write_text(f"{replica.config.read_text()}loose_{ack_variable(replica)} = ON\n")
    shop.protect(check=False)
    shop.move(replica)
    # Whether a persisted OFF stops the receiver is a race in MySQL, so look at the cause too.
    assert not replica.sql(
        "SELECT * FROM performance_schema.persisted_variables WHERE VARIABLE_NAME REGEXP 'semi_sync_(replica|slave)'"
    )
    replica.restart()
    replica.sql("START REPLICA")
    shop.check_replicates(replica)
    assert shop.is_below_a_node(replica) and replica.value(f"SELECT @@{ack_variable(replica)} + 0")


@flavours(full=MYSQL_8_0, soak=MARIADB_11)
def test_the_account_for_the_way_back_passes_a_strict_password_policy_and_does_not_expire(world):
    shop = Shop(world)
    source, [replica] = shop.source, shop.replicas
    source.validate_passwords()
    source.sql(
        "SET GLOBAL simple_password_check_other_characters = 5"
        if source.is_mariadb
        else "SET GLOBAL validate_password_policy = STRONG, GLOBAL validate_password_special_char_count = 5"
    )
    shop.protect()
    shop.move(replica)
    shop.move(replica, "--to-source")
    shop.check_replicates(replica)
    assert "EXPIRE NEVER" in source.value(f"SHOW CREATE USER holdfast_replica_{replica.port}")


@flavours(full=MYSQL)
@pytest.mark.timeout(900)
def test_the_way_back_works_with_any_server_id(world):
    """MySQL answers a login to an unknown account with one of several errors, depending on the account's name."""
    shop = Shop(world)
    [replica] = shop.replicas
    # With the failover account, the leader would try to reconnect the replica under each of its former ids.
    shop.cluster.holdfast(*shop.words("source", "protect", shop.source, "--no-account"))
    for server_id in range(2, 62):
        replica.sql(f"STOP REPLICA; SET GLOBAL server_id = {server_id}; START REPLICA")
        shop.move(replica, "--no-account")
        shop.move(replica, "--to-source")
        assert replica.replica_status()["Source_User"] == f"holdfast_replica_{server_id}"
    shop.check_replicates(replica)


@flavours(full=MYSQL)
def test_a_replica_by_position_does_not_rejoin_with_a_gap_in_its_gtids(world):
    shop = Shop(world)
    source, (replica,) = shop.source, shop.replicas
    shop.protect()
    shop.check_replicates(replica)
    (file, position), gtids = source.position(), source.gtids()
    change(replica, f"SOURCE_LOG_FILE='{file}', SOURCE_LOG_POS={position}, SOURCE_AUTO_POSITION=0")
    replica.sql("STOP REPLICA; RESET BINARY LOGS AND GTIDS; START REPLICA")  # as after a dump without GTIDs
    shop.commit()
    wait_until(replica.gtids)
    shop.cluster.refused("would_apply_twice", *shop.words("replica", "rejoin", replica))
    shop.cluster.refused(
        "would_apply_twice", *shop.words("compensate", replica, "--via", shop.cluster[1].address, "--yes")
    )
    assert replica.replicates() and not shop.is_below_a_node(replica)

    replica.sql(f"SET GLOBAL gtid_purged = '+{gtids}'")
    shop.cluster.holdfast(*shop.words("replica", "rejoin", replica))
    shop.check_replicates(replica)
