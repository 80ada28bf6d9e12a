"""`holdfast replica add`: a new replica, and the rebuild of a server that has diverged."""

import json
import os
import re
import signal
from pathlib import Path

import pytest
from harness import (
    ALL,
    BOTH,
    MANAGEABLE,
    MARIADB,
    MARIADB_11,
    MYSQL,
    MYSQL_5_7,
    MYSQL_8_0,
    PASSWORD,
    SqlError,
    Topology,
    check_refusal,
    flavours,
    holds_for,
    limit,
    wait_for,
    wait_until,
)
from harness.cable import Fault
from status.test_json import differences, promised

SHOP = """
    CREATE DATABASE shop; USE shop;
    CREATE TABLE orders (id INT PRIMARY KEY, item VARCHAR(20), photo BLOB, total INT);
    CREATE TABLE ticks (id INT AUTO_INCREMENT PRIMARY KEY);
    CREATE TRIGGER priced BEFORE INSERT ON orders FOR EACH ROW SET NEW.total = NEW.id * 2;
    CREATE VIEW items AS SELECT item FROM orders;
    CREATE PROCEDURE forget() SQL SECURITY INVOKER DELETE FROM orders;
    INSERT INTO orders VALUES (1, 'Füße 🦶', X'00ff5c27', 0), (2, NULL, '', 0);
    CREATE EVENT tick ON SCHEDULE EVERY 1 SECOND DO INSERT INTO ticks VALUES ();
    CREATE USER clerk IDENTIFIED BY 'secret'; GRANT SELECT ON shop.orders TO clerk;
    SET GLOBAL event_scheduler = ON"""


def make_shop(source):
    """One statement after the other: MySQL 5.7 would store a semicolon with the trigger."""
    with source.connect() as session:
        for statement in SHOP.split(";"):
            session.sql(statement)


class Site:
    """A protected source with the database `shop`."""

    def __init__(self, world):
        self.world = world
        self.source = world.server("db1", wait=False)
        self.cluster = world.cluster(1)
        self.source.wait_up()
        world.ledger.prepare(self.source)
        self.source.add_admin()
        make_shop(self.source)
        self.cluster.holdfast("source", "protect", self.source.address, "--db-user", "ops")

    def empty_server(self, name, **options):
        return empty_server(self.world, name, **options)

    def replica(self, name):
        """A known replica that has read the whole binlog, and is no copy."""
        replica = self.world.server(name, config="read_only = ON")
        self.cluster.add_user()
        replica.replicate_from(self.cluster.any(), tls=False)
        replica.catch_up(self.source)
        self.cluster.holdfast("replica", "rejoin", replica.address, "--db-user", "ops", quiet=True)
        return replica

    def fill(self):
        """About 16 MB, so that a copy can be interrupted."""
        self.source.sql(
            "CREATE TABLE shop.big (id INT AUTO_INCREMENT PRIMARY KEY, filler TEXT); "
            "INSERT INTO shop.big (filler) VALUES (REPEAT('x', 4000));"
            + "INSERT INTO shop.big (filler) SELECT filler FROM shop.big;"
            * 12
        )


def empty_server(world, name, **options):
    server = world.server(name, **options)
    server.add_admin()
    return server


def words(server, *more):
    return ["replica", "add", *(getattr(word, "address", word) for word in (server, *more)), "--db-user", "ops"]


def start_add(cluster, server, *more):
    log = server.world.dir / f"add{len(server.world.processes)}.log"
    return server.world.start(*cluster.any().command(*words(server, *more)), log=log)


def add(cluster, server, *more, status=0):
    """Starts the server when CLONE has shut it down. Returns what the command has printed."""
    command = start_add(cluster, server, "--verbose", *more)
    while command.running:
        wait_until(lambda: not command.running or not server.process.running, 200)
        if command.running:
            server.start()
    print(command.output)
    assert command.wait() == status
    assert PASSWORD not in command.output
    return command.output


def traces(server):
    """All that a copy might leave behind."""
    return (
        server.sql("SELECT PLUGIN_NAME FROM information_schema.PLUGINS WHERE PLUGIN_NAME = 'clone'"),
        server.sql("SELECT User, Host FROM mysql.user ORDER BY 1, 2"),
        server.sql("SHOW GLOBAL VARIABLES LIKE '%read_only'"),
    )


def check_is_copy(replica, source):
    source.sql("SET GLOBAL event_scheduler = OFF")
    wait_until(lambda: replica.content() == source.content() and replica.gtids() == source.gtids())
    assert replica.replicates() and replica.read_only and not replica.closed
    assert not replica.sql("SELECT 1 FROM information_schema.EVENTS WHERE STATUS = 'ENABLED'")
    assert replica.value("SELECT COUNT(*) FROM shop.orders", user="clerk", password=PASSWORD) == 2
    assert replica.sql("SHOW CREATE PROCEDURE shop.forget") and replica.sql("SHOW TRIGGERS FROM shop")
    assert traces(replica)[0] == []


@flavours(default=MARIADB, full=[MYSQL, MYSQL_5_7], soak=ALL)
@pytest.mark.timeout(900)
def test_under_load_an_empty_server_becomes_a_replica_and_one_that_has_diverged_is_rebuilt(world):
    site = Site(world)
    cluster, source = site.cluster, site.source
    first = site.empty_server("db2")
    world.env["MYSQLD_PARENT_PID"] = str(os.getpid())  # so MySQL expects that its parent restarts it
    second = site.empty_server("db3", config="event_scheduler = ON")
    before, flushes = traces(source), source.sql("SHOW GLOBAL STATUS LIKE 'Com_flush'")
    with world.load(source):
        if world.flavour == MYSQL_5_7:
            cluster.refused("not_confirmed", *words(first))
        plan = cluster.json(*words(first, "--dry-run"))
        assert (plan["donor"], plan["method"]) == (source.address, "dump" if source.has_old_words else "clone")
        assert not first.read_only
        assert "`shop`.`orders` is equal" in add(cluster, first, "--yes")

        if not source.is_mariadb:  # a harmless errant transaction, as a backup makes it
            first.sql("FLUSH TABLES")
        of_donor = traces(first)
        assert f"Copy {first.address} to" in add(cluster, second)
        assert traces(first) == of_donor and first.replicates()

        second.locally(
            "SET sql_log_bin = 1; CREATE DATABASE stray; CREATE TABLE stray.t (id INT); "
            "DELETE FROM shop.orders; CREATE USER intruder"
        )
        cluster.refused("not_empty", *words(second))
        cluster.refused("not_confirmed: stray \\(1 table\\)", *words(second, "--replace"))
        assert second.sql("SHOW TABLES FROM stray")
        cluster.refused("loss_not_accepted", *words(second, "--replace", "--yes"))
        add(cluster, second, "--replace", "--yes", "--accept-data-loss=test")
        world.ledger.wait_commits()
    print(f"the longest pause of commits: {world.ledger.longest_pause():.3f} s")
    assert world.ledger.longest_pause() < limit(2)
    assert traces(source) == before
    assert world.flavour == MYSQL_5_7 or source.sql("SHOW GLOBAL STATUS LIKE 'Com_flush'") == flushes
    check_is_copy(second, source)
    assert not second.sql("SELECT 1 FROM mysql.user WHERE User = 'intruder'")
    wait_until(lambda: first.content() == source.content())
    assert [server["refusal"] for server in cluster.json("server", "list") if server["role"] != "reader"] == [None] * 3


@flavours(full=BOTH)
def test_neither_the_source_nor_a_doubtful_server_takes_part(world):
    site = Site(world)
    cluster, source = site.cluster, site.source
    donor, new = site.replica("db2"), site.empty_server("db3", options=["--performance-schema=ON"])
    source.sql("SET GLOBAL event_scheduler = OFF")
    content = source.content()
    cluster.refused("is_source", *words(f"localhost:{source.port}", "--replace", "--yes"))
    source.sql("SET GLOBAL server_id = 7")
    cluster.refused("is_source", *words(f"localhost:{source.port}", "--replace", "--yes"))
    source.sql(f"SET GLOBAL server_id = {source.port}")
    assert source.content() == content and not source.read_only

    new.sql(f"SET GLOBAL server_id = {donor.port}")
    cluster.refused("same_server_id", *words(new))
    new.sql(f"SET GLOBAL server_id = {new.port}")

    def set_filter(server, tables):
        server.sql(
            "STOP REPLICA; "
            + (
                f"SET GLOBAL replicate_ignore_table = '{tables}'"
                if server.is_mariadb
                else f"CHANGE REPLICATION FILTER REPLICATE_IGNORE_TABLE = ({tables})"
            )
        )

    set_filter(new, "shop.ticks")
    cluster.refused("replication_filters", *words(new))
    set_filter(new, "")

    privilege = "CREATE VIEW" if source.has_old_words else "CLONE_ADMIN"
    new.sql(f"REVOKE {privilege} ON *.* FROM ops")
    cluster.refused(f"missing_privilege: {privilege}", *words(new))
    new.sql(f"GRANT {privilege} ON *.* TO ops; REVOKE SELECT ON *.* FROM ops")
    cluster.refused("missing_privilege: SELECT", *words(new))  # it would seem to be empty
    new.sql("GRANT SELECT ON *.* TO ops")

    if source.has_old_words:  # the new server gets this account
        donor.locally("REVOKE CREATE VIEW ON *.* FROM ops")
        cluster.refused(f"missing_privilege: CREATE VIEW on {donor.address}", *words(new))
        donor.locally("GRANT CREATE VIEW ON *.* TO ops; REVOKE TRIGGER ON *.* FROM ops")
        cluster.refused(f"missing_privilege: TRIGGER on {donor.address}", *words(new))
        donor.locally("GRANT TRIGGER ON *.* TO ops")

    def check_no_donor(reason):
        cluster.refused(reason, *words(new, "--from", donor))
        assert cluster.json(*words(new, "--dry-run"))["donor"] == source.address

    assert cluster.json(*words(new, "--dry-run"))["donor"] == donor.address
    set_filter(donor, "shop.ticks")
    check_no_donor("no_donor replication")
    set_filter(donor, "")
    check_no_donor("no_donor filtered")
    cluster.holdfast("replica", "rejoin", donor.address, "--db-user", "ops")
    donor.sql("STOP REPLICA")
    check_no_donor("no_donor replicates")
    donor.sql("CHANGE REPLICATION SOURCE TO SOURCE_DELAY=60; START REPLICA")
    check_no_donor("no_donor replication")
    donor.sql("STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_DELAY=0; START REPLICA")
    wait_until(donor.replicates)
    donor.locally("SET sql_log_bin = 1; DELETE FROM shop.orders")
    check_no_donor("no_donor errant")

    donor.locally("CREATE USER reader IDENTIFIED BY 'secret'; GRANT REPLICATION SLAVE ON *.* TO reader")
    new.sql("SET sql_log_bin = 0; CREATE DATABASE unused")
    new.replicate_from(donor, user="reader", tls=False)
    new.sql("STOP REPLICA SQL_THREAD")
    wait_until(lambda: donor.sql("SELECT 1 FROM information_schema.PROCESSLIST WHERE COMMAND LIKE 'Binlog Dump%'"))
    cluster.refused("has_replicas", *words(donor, "--replace", "--yes"))


@flavours(full=[MARIADB])
def test_a_server_with_only_some_tables_is_no_donor_and_is_not_moved_but_can_be_rebuilt(world):
    site = Site(world)
    cluster, limited, new = site.cluster, site.replica("db2"), site.empty_server("db3")
    move = "replica", "move", limited.address, "--db-user", "ops"
    limited.sql("STOP REPLICA")
    cluster.any().sql(f"ALTER USER replica_{limited.port} TABLES 'shop.ticks'")
    cluster.refused("may_lack_tables", *move)
    cluster.holdfast("sql", f"ALTER SERVER {limited.port} READS FILTERED")
    limited.sql("START REPLICA")
    wait_until(limited.replicates)
    cluster.refused("filtered", *words(new, "--from", limited))
    add(cluster, limited, "--replace", "--yes")
    check_is_copy(limited, site.source)
    cluster.holdfast(*move)


@flavours(full=MARIADB, soak=BOTH)
def test_the_proof_finds_a_donor_that_differs_silently(world):
    site = Site(world)
    donor, new = site.replica("db2"), site.empty_server("db3")
    donor.locally("UPDATE shop.orders SET total = 0")
    said = add(site.cluster, new, status=1)
    assert "`shop`.`orders` differs" in said and f"--from {site.source.address}" in said
    assert not new.replicates()
    new.locally("SET sql_log_bin = 1; CREATE TABLE shop.mine (id INT)")
    site.cluster.refused("not_empty", *words(new, "--from", site.source))
    for command in ("replica", "move"), ("replica", "set", "--candidate"):
        site.cluster.refused("not_built|rejoined", *command, new.address, "--db-user", "ops")
    said = add(
        site.cluster, new, "--from", site.source, "--replace", "--yes", "--accept-data-loss=test", "--format", "json"
    )
    assert not list(differences(json.loads(said[said.index("{") :]), list(promised("replica add"))))
    check_is_copy(new, site.source)


@flavours(full=BOTH, soak=[MYSQL_8_0, MARIADB_11])
def test_the_proof_finds_a_missing_role_and_another_donor_can_be_named_after_a_complete_copy(world):
    site = Site(world)
    cluster, source = site.cluster, site.source
    source.sql(
        "CREATE ROLE reader; GRANT reader TO clerk; GRANT EXECUTE ON PROCEDURE shop.forget TO clerk; "
        + ("SET DEFAULT ROLE reader FOR clerk" if source.is_mariadb else "SET DEFAULT ROLE reader TO clerk")
    )
    copy = site.replica("db2")
    copy.locally("REVOKE reader FROM clerk")
    for more, status in ([], 1), (["--replace", "--from", source, "--yes"], 0):
        cluster.any().sql(f"ALTER SERVER {copy.port} SET unfinished_work = 4")  # the copy is complete
        said = add(cluster, copy, *more, status=status)
        assert ("the role reader" in said) == bool(status)


@flavours(full=BOTH, soak=ALL)
def test_tables_that_are_not_innodb_are_copied_only_from_a_replica(world):
    site = Site(world)
    source = site.source
    source.sql(
        "CREATE TABLE shop.notes (id INT AUTO_INCREMENT PRIMARY KEY) ENGINE=MyISAM; "
        "CREATE EVENT shop.note ON SCHEDULE EVERY 1 SECOND DO INSERT INTO shop.notes VALUES (), ()"
    )
    new = site.empty_server("db3")
    site.cluster.refused("not_innodb", *words(new, "--yes"))
    source.sql("CREATE TABLE shop.cache (id INT) ENGINE=MEMORY")
    donor = site.replica("db2")
    donor.restart()
    site.cluster.any().sql(f"ALTER SERVER {donor.port} CHECKED 0 AFTER 0")  # a rejoin would open the MEMORY table
    wait_until(donor.replicates)
    if not source.is_mariadb:
        site.cluster.refused("memory_table", *words(new))
        donor.sql("SELECT * FROM shop.cache")
        own = f"{donor.value('SELECT @@server_uuid')}:1"
        source.sql(f"SET gtid_next = '{own}'; BEGIN; COMMIT")
    with world.load(source):
        assert "`shop`.`notes` is equal" in add(site.cluster, new)
    check_is_copy(new, source)
    wait_for(donor.gtids, source.gtids())


def slow_down_dump(world, server):
    """While the file `hold` exists, a dump to this server stalls in its first large table.

    Returns a function: has another dump stalled?
    """
    cable, hold = world.cable(server), world.file("hold", "")
    stalled = []

    class Stall(Fault):
        def strikes(self, statement):
            if hold.exists() and re.match(r"INSERT INTO \S+`(big|plain)`", statement.text):
                stalled.append(statement)
                return True

    cable.add(Stall("hold"))
    return lambda: stalled and stalled.pop()


def slow_down(world, cluster, server):
    """Makes a dump or a CLONE to this server last some seconds. Returns a function: is it under way?"""
    if server.has_old_words:
        return slow_down_dump(world, server)
    lock = cluster.lock_name("clone")
    return lambda: server.sql(
        f"SELECT 1 FROM information_schema.PROCESSLIST WHERE ID = IS_USED_LOCK('{lock}') AND TIME > 1"
    )


@flavours(full=BOTH, soak=ALL)
@pytest.mark.timeout(900)
def test_an_interrupted_copy_can_be_repeated_and_leaves_nothing_behind(world):
    site = Site(world)
    cluster = site.cluster
    site.fill()
    donor, new = (
        site.replica("db2"),
        site.empty_server("db3", config="loose_clone_max_data_bandwidth = 1", options=["--performance-schema=ON"]),
    )
    donor.catch_up(site.source)
    before = traces(donor)
    new.config.write_text(new.config.read_text() + "\nevent_scheduler = OFF\n")
    is_copying = slow_down(world, site.cluster, new)

    def start_copy():
        wait_until(donor.replicates)
        command = start_add(cluster, new, "--from", donor, "--yes")
        wait_until(lambda: not command.running or is_copying())
        assert command.running, command.output
        for process in Path("/proc").glob("[0-9]*"):
            try:
                if os.getpgid(int(process.name)) == os.getpgid(command.popen.pid):
                    assert PASSWORD.encode() not in (process / "cmdline").read_bytes()
            except OSError:
                pass
        return command

    command = start_copy()
    wait_until(lambda: " are copied" in command.output)
    command.signal(signal.SIGINT)
    assert command.wait() == 1
    assert traces(donor) == before and traces(new)[0] == []

    command = start_copy()
    new.kill()
    assert command.wait() == 1
    assert traces(donor) == before
    new.start()

    command = start_copy()
    donor.kill()
    donor.start()
    if not donor.has_old_words:  # CLONE waits some minutes for its donor
        command.signal(signal.SIGTERM)
    assert command.wait() == 1
    assert traces(donor) == before

    new.sql("SET GLOBAL event_scheduler = ON")
    start_copy().kill()
    donor.catch_up(site.source)
    (world.dir / "hold").unlink(missing_ok=True)
    if not new.has_old_words:
        new.sql("SET GLOBAL clone_max_data_bandwidth = 0")
        new.config.write_text(new.config.read_text().replace("bandwidth = 1", "bandwidth = 0"))
        # The copy is complete, and nobody starts the server.
        cluster.refused("timeout", *words(new, "--wait", "5"))
        new.process.wait()
        new.start()
    else:  # nothing shows a write without the binlog
        new.locally("CREATE TABLE shop.restored (id INT)")
        cluster.refused("not_confirmed", *words(new))
        assert new.sql("SHOW TABLES FROM shop LIKE 'restored'")
    said = add(cluster, new, "--yes")
    assert new.value("SELECT @@event_scheduler") == "ON"
    assert new.has_old_words or "An earlier run copied" in said
    assert traces(donor) == before
    check_is_copy(new, site.source)
    assert [server["Unfinished_work"] for server in cluster.any().rows("SHOW SERVERS")] == [0] * 3


@flavours(full=MYSQL_5_7, soak=[MARIADB, MARIADB_11])
def test_a_dump_of_the_source_gives_way_to_whatever_waits_for_it_and_to_nothing_else(world):
    site = Site(world)
    source = site.source
    site.fill()
    source.sql("INSERT INTO shop.big (filler) SELECT filler FROM shop.big")
    new = site.empty_server("db2")
    is_copying = slow_down(world, site.cluster, new)
    source.sql("CREATE PROCEDURE shop.migrate() ALTER TABLE shop.big ADD COLUMN c INT")
    for statement in "-- V12: one more column\nALTER TABLE shop.big ADD COLUMN b INT", "CALL shop.migrate()":
        command = start_add(site.cluster, new, "--yes", "--format", "json")
        wait_until(is_copying)
        source.sql("ALTER TABLE hf_load.commits COMMENT 'has been read already'", timeout=limit(10))
        with source.connect() as client:
            client.sql("BEGIN; SELECT * FROM shop.orders")
            other = world.background(source.sql, "ALTER TABLE shop.orders COMMENT 'waits for a client'")
            holds_for(lambda: command.running and not other.done(), 2)
        source.sql(statement, timeout=limit(10))
        check_refusal(command.result(), "blocks_clients: `shop`.`big`")


@flavours(full=[MARIADB])
def test_a_server_without_a_complete_binlog_is_refused_before_it_loses_anything(world):
    site = Site(world)
    new = site.empty_server("db2")
    new.sql("CREATE DATABASE mine; CREATE TABLE mine.t (id INT)")
    for option, reason in ("--skip-log-bin", "no_binlog"), ("--log-slave-updates=OFF", "no_binlog: log_slave_updates"):
        new.stop()
        new.start(option)
        site.cluster.refused(reason, *words(new, "--replace", "--yes"))
    assert new.sql("SHOW TABLES FROM mine")


@flavours(full=MARIADB, soak=MANAGEABLE)
@pytest.mark.timeout(600)
def test_an_old_source_whose_rewind_was_refused_is_rebuilt_as_the_problem_says(world):
    topology = Topology(world, gates=True, cables=True).prepare()
    cluster, old = topology.cluster, topology.source
    make_shop(old)
    old.sql("SET GLOBAL event_scheduler = OFF; CREATE TABLE shop.plain (id INT) ENGINE=MyISAM")
    topology.cables[old].cut()
    world.background(old.sql, "INSERT INTO shop.plain VALUES (1)")
    wait_until(old.waiting_commits)
    old.kill()
    topology.promote(topology.heir)
    topology.cables[old].mend()
    topology.source.sql("DROP TABLE shop.plain")
    topology.heir.catch_up(topology.source)
    old.start(wait=False)
    assert old.process.wait() == 1
    (problem,) = [each for each in cluster.json("status")["problems"] if each["kind"] == "server_refused"]
    assert f"holdfast replica add {old.address} --replace" in str(problem) and "gate override" in str(problem)
    world.run(*old.gate_command("override"))
    old.start()
    with topology.load(topology.source):
        add(cluster, old, "--replace", "--yes", "--accept-data-loss=test")
    check_is_copy(old, topology.source)
    assert not [each for each in cluster.json("status")["problems"] if each["kind"] == "server_refused"]
    topology.switch(old)
    old.sql("INSERT INTO shop.ticks VALUES ()")
    topology.check_all_equal()


@flavours(full=BOTH, soak=ALL)
@pytest.mark.timeout(600)
def test_an_old_source_releases_its_waiting_events_for_a_rebuild_but_never_a_client(world):
    topology = Topology(world).prepare()
    cluster, old = topology.cluster, topology.source
    make_shop(old)
    topology.heir.catch_up(old)
    old.kill()
    topology.promote(topology.heir)

    def start_writable():
        old.start("--event-scheduler=OFF")
        if old.has_old_words:
            old.enable_semi_sync()
        old.sql("SET GLOBAL read_only = OFF")

    start_writable()
    commit = world.background(old.sql, "INSERT INTO hf_load.commits VALUES (1, 1, '')", user="app", password=PASSWORD)
    wait_until(old.waiting_commits)
    cluster.refused("commits_wait", *words(old, "--replace", "--yes", "--accept-data-loss=test"))
    holds_for(lambda: not commit.done(), 1)
    old.kill()
    assert isinstance(commit.exception(), SqlError)

    start_writable()
    old.sql("SET GLOBAL event_scheduler = ON")
    wait_until(old.waiting_commits)
    add(cluster, old, "--replace", "--yes", "--accept-data-loss=test")
    check_is_copy(old, topology.source)


@flavours(full=[MYSQL_5_7])
def test_a_dump_does_not_make_writers_wait_for_a_report(world):
    site = Site(world)
    source, new = site.source, site.empty_server("db2")
    report = "SELECT SLEEP(60) FROM shop.orders WHERE id = 1"
    world.background(source.sql, report)
    wait_until(lambda: source.sql(f"SELECT 1 FROM information_schema.PROCESSLIST WHERE INFO = '{report}' AND TIME"))
    site.cluster.refused("timeout", *words(new, "--yes", "--wait", "1"))
    source.sql("INSERT INTO shop.orders (id) VALUES (3)", timeout=limit(5))
    assert not new.read_only

    source.kill_sessions(f"INFO = '{report}'")
    flushes = source.sql("SHOW GLOBAL STATUS LIKE 'Com_flush'")
    add(site.cluster, new, "--yes")
    assert source.sql("SHOW GLOBAL STATUS LIKE 'Com_flush'") == flushes  # its commits pause, so it is not locked


@flavours(full=MARIADB, soak=MANAGEABLE)
def test_a_failover_ends_the_dump_that_has_locked_the_only_candidate(world):
    topology = Topology(world, gates=True).prepare()
    source, donor, new = topology.source, topology.heir, topology.third
    source.sql(
        "CREATE TABLE hf_load.plain (t LONGTEXT) ENGINE=MyISAM; "
        + "INSERT INTO hf_load.plain VALUES (REPEAT('x', 1000000));" * 8
    )
    donor.catch_up(source)
    topology.cluster.holdfast("replica", "remove", new.address)
    topology.ops("manage", "--auto", donor)
    topology.wait_failover_ready()
    is_copying = slow_down_dump(world, new)
    command = start_add(topology.cluster, new, "--from", donor, "--replace", "--yes")
    wait_until(is_copying)
    source.sql("INSERT INTO hf_load.commits VALUES (1, 0, '')")
    source.kill()

    wait_until(lambda: not donor.read_only, limit(20))
    assert donor.value("SELECT COUNT(*) FROM hf_load.commits") == 1
    assert command.wait() == 1


@pytest.mark.alone
@flavours(full=[MARIADB], soak=MYSQL)
def test_the_checksum_of_a_large_table_gives_way_to_ddl_on_the_source(world):
    site = Site(world)
    source = site.source
    source.sql(
        "CREATE TABLE shop.wide (id INT); INSERT INTO shop.wide VALUES ();"
        + "INSERT INTO shop.wide SELECT NULL FROM shop.wide;" * 18
        + "ALTER TABLE shop.wide "
        + ", ".join(f"ADD c{i} DOUBLE DEFAULT 1" for i in range(800))
        + "; ANALYZE TABLE shop.wide"
    )
    replica = site.replica("db2")
    site.cluster.any().sql(f"ALTER SERVER {replica.port} SET unfinished_work = 4")  # the copy is complete
    command = start_add(site.cluster, replica)
    wait_until(
        lambda: source.sql("SELECT 1 FROM information_schema.PROCESSLIST WHERE INFO LIKE '%SUM(CRC32%c0%' AND TIME > 1")
    )
    source.sql("ALTER TABLE shop.wide COMMENT 'waits'", timeout=limit(4))
    assert command.wait(280) == 0, command.output  # the scan is repeated
    assert replica.replicates()


@flavours(full=MYSQL)
def test_a_clone_that_is_stuck_behind_the_donors_appliers_is_repeated(world):
    """CLONE waits for a prepared transaction, which waits for its turn to commit."""
    site = Site(world)
    donor, new = (
        site.replica("db2"),
        site.empty_server("db3", config="loose_clone_max_data_bandwidth = 8", options=["--performance-schema=ON"]),
    )
    site.source.sql("SET GLOBAL event_scheduler = OFF")
    site.fill()
    donor.catch_up(site.source)
    is_copying = slow_down(world, site.cluster, new)
    command = start_add(site.cluster, new, "--from", donor, "--yes")
    wait_until(is_copying)
    with donor.connect() as blocker:
        blocker.sql("BEGIN; SELECT * FROM shop.orders FOR SHARE")
        site.source.sql("UPDATE shop.orders SET total = 7; INSERT INTO shop.ticks VALUES ()")
        wait_until(lambda: "retrying" in command.output or not new.process.running, 120)
        assert "retrying" in command.output
    wait_until(lambda: not command.running or not new.process.running, 200)
    assert command.running, command.output
    new.start()
    assert command.wait(200) == 0, command.output
    check_is_copy(new, site.source)
