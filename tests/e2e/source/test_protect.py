"""A source that is in use is protected and released without being stopped. No commit may hang meanwhile."""

import re
import signal
import time

import pytest

from harness import (
    ALL,
    BOTH,
    BUILD,
    MARIADB,
    MARIADB_11,
    MYSQL,
    MYSQL_5_7,
    MYSQL_8_0,
    Reader,
    SqlError,
    check_refusal,
    flavours,
    holds_for,
    limit,
    now,
    printed,
    printed_line,
    wait_for,
    wait_until,
)

ENDLESS = 2**64 - 1  # MariaDB's longest timeout


class Site:
    """A source with its own defaults and an administrator's account, and nodes that do not know it yet."""

    def __init__(self, world, nodes=1, admin=True):
        self.world = world
        self.source = world.server("source")
        if admin:
            self.source.add_admin("ops")
        world.ledger.prepare(self.source)
        self.cluster = world.cluster(nodes)
        self.node = self.cluster[1]

    def protect_words(self, *words):
        return ["source", "protect", self.source.address, "--db-user", "ops", *words]

    def protect(self, *words):
        return self.node.holdfast(*self.protect_words(*words))

    def protect_and_configure(self, *words):
        """As an operator would: the lines that the command prints go into the server's configuration."""
        lines = re.search(r"^ *\[mysqld\]\n((?:.+ = .+\n){4,})", self.protect(*words).out, re.M)
        with self.source.config.open("a") as config:
            config.write(lines[1])

    def release(self, *words):
        return self.node.holdfast("source", "release", *words)

    def follow_by_hand(self, semi_sync):
        self.source.add_user("follower")
        if semi_sync:
            self.source.enable_semi_sync()
        self.cluster.follow(self.source)
        self.wait_streaming()

    def wait_streaming(self):
        self.cluster.wait_variable("source_phase", "^streaming$")

    def commit(self, seconds=10):
        """Fails if the commit does not return in time."""
        self.source.sql(
            "INSERT INTO hf_load.commits SELECT COALESCE(MAX(id), 0) + 1, 0, '' FROM hf_load.commits", timeout=seconds
        )

    def problem(self, kind):
        return next((problem for problem in self.node.status()["problems"] if problem["kind"] == kind), None)

    def timeout(self):
        return self.source.value("SELECT @@GLOBAL.rpl_semi_sync_source_timeout")

    def last_gtid_number(self):
        return int(re.search(r"\d+$", self.source.gtids())[0])

    def check_acknowledged(self):
        counters = self.source.semi_sync()
        assert counters["status"] == "ON" and counters["yes_tx"] > 0 and counters["no_tx"] == 0, counters

    def check_settings(self):
        assert "All settings are as they should be" in self.node.holdfast("check", "--source").out

    def check_released(self):
        assert self.source.semi_sync()["status"] == "OFF"
        assert self.cluster.variable("source_phase") == "off"
        self.commit(5)

    def wait_alarm_names(self, after, up_to, unsent=0):
        """The newest loss window is over. It names the GTID numbers from after + 1 to at least up_to.

        It may begin with `unsent` earlier transactions, which the source was killed before sending.
        """

        def alarm_names_them():
            alarm = [row for row in self.node.rows("SHOW ALARMS") if row["Kind"] == "loss_window"][-1:]
            assert alarm and alarm[0]["State"] == "ended", alarm
            named = re.search(r"without protection: (?:\S+:|\d+-\d+-)(\d+)", alarm[0]["Text"])
            assert named and after - unsent < int(named[1]) <= after + 1, alarm
            return int(re.search(r"\d+$", alarm[0]["Text"])[0]) >= up_to

        wait_until(alarm_names_them, 15)

    def take_the_way_out(self, waiting_commit):
        """Runs the command that status advises while commits hang. That must let the commit return."""
        problem = wait_until(lambda: self.problem("commits_waiting"), 30)
        assert not self.node.status()["protected"]
        assert problem["command"] in self.node.holdfast("status").out
        assert not waiting_commit.done()
        self.node.holdfast(*problem["command"].replace("USER", "ops").split()[1:])
        waiting_commit.result(10)


# ---- source protect


@pytest.mark.alone
@flavours(default=MYSQL, full=[MARIADB, MYSQL_5_7], soak=ALL)
def test_a_source_under_load_is_protected_without_a_pause(world):
    site, clients = Site(world), 16
    source, ledger = site.source, world.ledger
    with world.load(source, clients=clients, pause=0):
        for last_try in (False, False, True):
            began = now()
            time.sleep(3)
            usual, began = ledger.longest_pause(began), now()
            site.protect()
            ledger.wait_commits(10 * clients)
            pause = ledger.longest_pause(began)
            world.note(f"the longest pause of a client was {pause:.3f} s, and {usual:.3f} s before")
            if pause < limit(1):
                break
            # If the clients also pause without us, the machine is busy, and this says nothing.
            assert usual >= 0.3 and not last_try
            site.release("--db-user", "ops")

        before = source.semi_sync()  # no_tx counts the commits that were running when semi-sync was switched on
        holds_for(lambda: source.semi_sync()["no_tx"] == before["no_tx"], 2)
        assert source.semi_sync()["yes_tx"] > before["yes_tx"] + clients
        assert {attempt.outcome for attempt in ledger.tries[:]} == {"ok"}
    site.cluster.wait_variable("source_timeout", "^never$", 10)
    site.check_settings()

    site.protect()  # a second run does no harm
    site.commit()

    if not source.is_mariadb:
        if source.flavour == MYSQL_5_7:  # it has no SET PERSIST
            site.protect_and_configure()
        source.restart()
        site.commit(30)
        site.check_acknowledged()
    site.node.stop()


@flavours(full=BOTH, soak=ALL)
def test_an_interrupted_protect_leaves_the_source_as_it_was(world):
    site = Site(world)
    source = site.source

    def settings():
        return [
            source.sql(query)
            for query in (
                "SHOW GLOBAL VARIABLES WHERE Variable_name LIKE 'rpl_semi_sync%' "
                "OR Variable_name IN ('sync_binlog', 'innodb_flush_log_at_trx_commit')",
                "SELECT User, Host FROM mysql.user ORDER BY 1, 2",
                "SELECT plugin_name FROM information_schema.plugins WHERE plugin_name LIKE '%semi%'",
            )
        ]

    def interrupt_at(pattern, log):
        """Nobody commits, so the command waits for some seconds when semi-sync is on."""
        command = world.start(*site.node.command(*site.protect_words("--verbose")), log=log)
        wait_until(lambda: re.search(pattern, command.output), 20)
        command.signal(signal.SIGTERM)
        assert command.wait() != 0, command.output

    switches_on = r"SET GLOBAL .*_enabled = ON;"
    if not source.is_mariadb:  # as after the load of a dump: the plugin has its row, but is not loaded
        source.locally("INSERT INTO mysql.plugin VALUES ('rpl_semi_sync_source', 'semisync_source.so')")
    before = settings()
    assert re.search(switches_on, site.protect("--dry-run").out)
    assert settings() == before

    interrupt_at(switches_on, "first.log")
    assert settings() == before
    site.commit()

    # The next run protects the source, and ends with the verdict of status.
    assert re.search(r"^protected: no, .*one voter", site.protect().out, re.M)

    interrupt_at("already on", "second.log")
    assert [source.semi_sync()[name] for name in ("clients", "status")] == [1, "ON"]
    site.commit()

    site.protect("--semi-sync-timeout", "60s")
    site.protect()  # as problems advise it; the timeout stays
    site.check_settings()
    assert site.node.status()["source"]["timeout_seconds"] == 60
    assert re.search(r"timeout: +60 s", site.node.holdfast("status", "--verbose").out)
    site.node.stop()


@flavours(default=MARIADB, soak=ALL)
def test_protect_refuses_a_replica_and_notices_another_semi_sync_replica(world):
    site = Site(world)
    source = site.source
    source.add_user("repl")
    replica = world.replica(source)
    replica.catch_up(source)
    before = replica.gtids()
    site.node.refused(
        f"fact_not_confirmed: {source.address}", "source", "protect", replica.address, "--yes", "--db-user", "ops"
    )
    assert replica.gtids() == before

    # So far the source has waited for this replica, which could acknowledge in place of the cluster.
    role = "slave" if replica.has_old_words else "replica"
    if not replica.is_mariadb:
        replica.sql(f"INSTALL PLUGIN rpl_semi_sync_{role} SONAME 'semisync_{role}.so'")
    replica.sql(f"SET GLOBAL rpl_semi_sync_{role}_enabled = ON")
    source.enable_semi_sync()
    replica.sql("STOP REPLICA; START REPLICA")
    wait_for(lambda: source.semi_sync()["clients"], 1, 30)

    site.node.refused("not_protected", *site.protect_words())
    wait_until(lambda: "other_clients" in (site.problem("unsafe_setting") or {}).get("subject", ""), 20)
    assert not site.node.status()["protected"]
    site.commit(5)


@flavours(full=MARIADB)
def test_the_alarm_about_replicas_from_before_holdfast_needs_no_acknowledgement(world):
    site = Site(world, 3)
    site.source.add_user("repl")
    site.source.enable_semi_sync()
    replica = world.replica(site.source, options=["--rpl-semi-sync-slave-enabled"])
    site.node.refused("not_protected", *site.protect_words())

    def switch_semi_sync(to):
        replica.sql(f"STOP REPLICA; SET GLOBAL rpl_semi_sync_slave_enabled = {to}; START REPLICA")
        wait_until(lambda: site.commit() or alarms()[-1][0] == ("open" if to == "ON" else "ended"))

    def alarms():
        return [
            (alarm["state"], alarm["acknowledged"])
            for alarm in sorted(site.node.json("alarm", "list"), key=lambda alarm: alarm["id"])
            if alarm["kind"] == "other_client"
        ]

    wait_for(alarms, [("open", False)])
    switch_semi_sync("OFF")
    wait_for(alarms, [("ended", True)])

    wait_until(lambda: site.node.status()["protected"])  # from now on such a replica breaks the promise
    switch_semi_sync("ON")
    switch_semi_sync("OFF")
    holds_for(lambda: alarms() == [("ended", True), ("ended", False)], 2)


@flavours(full=MYSQL, soak=MYSQL_8_0)  # MariaDB has semi-sync built in
def test_the_cluster_registers_when_the_plugin_is_installed_later(world):
    site = Site(world)
    site.follow_by_hand(semi_sync=False)
    site.source.sql(
        "INSTALL PLUGIN rpl_semi_sync_source SONAME 'semisync_source.so';"
        "SET PERSIST rpl_semi_sync_source_timeout = 3600000;"
        "SET PERSIST rpl_semi_sync_source_enabled = ON"
    )
    site.commit()
    wait_for(lambda: site.source.semi_sync()["clients"], 1, 10)  # an early ACK's connection counts for a moment
    assert site.source.semi_sync()["yes_tx"] >= 1
    site.cluster.wait_variable("source_semi_sync", "^yes$", 10)


@flavours(full=MARIADB, soak=ALL)
def test_the_password_changes_while_the_source_is_followed(world):
    site = Site(world)
    site.follow_by_hand(semi_sync=True)
    connections = site.node.log_text().count("source: connected")
    site.node.refused("login_refused", "source", "set", "password=-", input="wrong")

    site.source.sql("ALTER USER follower IDENTIFIED BY 'rotated'")
    site.node.holdfast("source", "set", "password=-", input="rotated")
    site.commit(5)
    assert site.node.log_text().count("source: connected") == connections > 0

    site.node.kill()
    site.node.start()
    site.wait_streaming()
    site.commit()
    site.node.refused("source_is_followed", "source", "set", "host=127.0.0.2")
    site.node.stop()


@flavours(full=MYSQL, soak=ALL)
def test_protect_never_lowers_the_timeout_of_a_protected_or_read_only_source(world):
    """The cluster may make such a source writable at any moment, and a failover relies on its timeout."""
    site = Site(world)
    source, cable = site.source, world.cable(site.source)
    site.protect()
    endless = site.timeout()

    def protect_until(statement):
        """Starts the command, and lets it run until it sends this statement."""
        held = cable.hold(matching=statement, user="ops")
        command = world.background(site.node.holdfast, *site.protect_words(), check=False)
        wait_until(lambda: held.statement)
        return held, command

    # The source is read-only, as after a restart. The command fails, and its undo leaves the source protected.
    source.sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF, read_only = ON")
    held, command = protect_until("holdfast_commits_something")
    assert site.timeout() == endless
    cable.fail(matching=r"^SET GLOBAL \w+_timeout", user="ops")
    held.release()
    assert command.result(60).status == 1
    assert [source.semi_sync()["status"], site.timeout()] == ["ON", endless]

    # The command has seen a writable source without semi-sync. That changes before its statement arrives.
    source.sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF, read_only = OFF")
    held, command = protect_until("enabled = ON")
    source.sql("SET GLOBAL rpl_semi_sync_source_enabled = ON")
    trial_ends = cable.hold(matching="holdfast_commits_something", user="ops")
    held.release()
    wait_until(lambda: trial_ends.statement)
    assert site.timeout() == endless
    trial_ends.release()
    assert command.result(60).status == 0


@flavours(full=MYSQL, soak=[MYSQL_5_7, MYSQL_8_0])
def test_protect_keeps_a_timeout_that_is_longer_than_its_own(world):
    site = Site(world)
    site.protect()
    site.source.sql("SET GLOBAL rpl_semi_sync_source_timeout = 1000000000000")
    site.protect()
    assert int(site.timeout()) == 1000000000000


@flavours(full=MARIADB, soak=ALL)
def test_protect_is_undone_over_a_new_connection_or_else_the_cluster_goes_on_acknowledging(world):
    site = Site(world)
    source, cable = site.source, world.cable(site.source)
    raises_timeout = dict(matching=r"^SET GLOBAL \w+_timeout", user="ops")

    cable.lose_answer(**raises_timeout)
    site.node.refused("server_unreachable", *site.protect_words())
    assert source.sql("SELECT 1 FROM mysql.user WHERE User LIKE 'holdfast%'") == []
    assert source.semi_sync().get("status") != "ON" and site.cluster.variable("source_phase") == "off"

    # Now the undo loses its connection, too. Commits wait without a timeout, so the cluster must not stop.
    cable.lose_answer(**raises_timeout)
    cable.lose_statement(2, **raises_timeout)
    site.node.refused("server_unreachable: (?s)_enabled = OFF.*STOP REPLICA", *site.protect_words())
    assert source.semi_sync()["status"] == "ON"
    site.commit()


# ---- after a restart of MariaDB, the cluster switches semi-sync on


@flavours(full=MARIADB, soak=MARIADB_11)
def test_a_mariadb_that_was_killed_during_ddl_starts_and_is_protected_again(world):
    site = Site(world)
    source, node = site.source, site.node
    site.protect_and_configure()
    node.pause()
    world.background(source.sql, "CREATE OR REPLACE TABLE hf_load.ddl AS SELECT 1 AS a")
    wait_for(source.waiting_commits, 1)
    source.kill()
    source.start()
    assert "DDL_LOG: Crash recovery executed" in source.log.read_text()
    before = site.last_gtid_number()
    for _ in range(3):
        site.commit(5)
    last = site.last_gtid_number()

    node.resume()
    wait_until(lambda: "enabled semi-sync" in node.log_text(), 30)
    assert [source.semi_sync()["status"], site.timeout()] == ["ON", ENDLESS]
    site.commit()
    site.wait_alarm_names(before, last, unsent=1)

    # An operator switches semi-sync off. It stays off, also under a new leader.
    source.sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF")
    node.stop()
    node.start()
    site.wait_streaming()
    holds_for(lambda: source.value("SELECT @@GLOBAL.rpl_semi_sync_source_enabled") == 0, 5)


@flavours(full=MARIADB, soak=MARIADB_11)
@pytest.mark.parametrize(
    "meanwhile",
    ["SET GLOBAL rpl_semi_sync_source_enabled = ON", "SET GLOBAL read_only = ON"],
    ids=["protected", "read_only"],
)
@pytest.mark.parametrize("account", [True, False], ids=["failover_account", "no_account"])
def test_the_cluster_never_lowers_the_timeout_of_a_protected_or_read_only_source(world, meanwhile, account):
    """A failover relies on the endless timeout: with a short one, the old source would commit alone."""
    site = Site(world)
    cable = world.cable(site.source)
    site.protect_and_configure(*[] if account else ["--no-account"])
    site.node.holdfast("setting", "set", "give_up_after=60")  # not even to this value
    user = site.source.own_user("failover" if account else "repl")
    site.source.kill()
    runs = site.node.log_text().count("enabled semi-sync")
    # The node has seen a writable source without semi-sync. That changes before its statement arrives.
    statement = cable.hold(matching="enabled = ON", user=user)
    site.source.start()
    wait_until(lambda: statement.statement)
    site.source.sql(meanwhile)
    statement.release()

    timeouts = set()
    wait_until(lambda: timeouts.add(site.timeout()) or site.node.log_text().count("enabled semi-sync") > runs)
    assert timeouts | {site.timeout()} == {ENDLESS}
    site.commit()
    site.check_acknowledged()


# ---- source release, and commits that hang


@flavours(default=MARIADB, full=MYSQL, soak=MYSQL_8_0)  # MySQL 5.7 has no SET PERSIST
def test_release_ends_the_protection_for_good(world):
    site = Site(world)
    source, node = site.source, site.node
    site.protect()
    node.refused("not_confirmed", "source", "stop")  # it asks while commits depend on it
    assert site.cluster.variable("source_phase") == "streaming"
    assert "each commit there now waits" in node.rows("STOP REPLICA; SHOW WARNINGS")[0]["Message"]
    node.holdfast("source", "start")
    site.wait_streaming()
    time.sleep(2)  # the leader notes each second which transactions were protected

    before = site.last_gtid_number()
    site.release("--db-user", "ops")
    site.check_released()
    last = site.last_gtid_number()
    site.protect()
    site.wait_alarm_names(before, last)

    if not source.is_mariadb:
        source.sql("SET PERSIST_ONLY rpl_semi_sync_source_enabled = OFF")
        before = site.last_gtid_number()
        source.restart()
        for _ in range(3):
            site.commit(5)
        last = site.last_gtid_number()
        site.protect()
        site.wait_alarm_names(before, last)

        # The cluster's own account may not set variables. The cluster must go on acknowledging.
        node.refused("server_error: --db-user", "source", "release")
        assert site.cluster.variable("source_phase") == "streaming"
        source.locally(f"GRANT SYSTEM_VARIABLES_ADMIN ON *.* TO {source.own_account()}")
        node.holdfast("rotate", "accounts", "--db-user", "ops")  # the new account gets that privilege too
    site.release()
    site.check_released()

    source.restart()
    node.holdfast("source", "start")
    site.wait_streaming()
    holds_for(lambda: source.semi_sync()["status"] == "OFF", 5)
    node.stop()


@flavours(default=MYSQL, soak=ALL)
def test_release_needs_no_leader(world):
    site = Site(world, nodes=3)
    site.protect()
    site.cluster[2].kill()
    site.cluster[3].kill()
    commit = world.background(site.commit, 120)
    assert "quorum lost" in wait_until(lambda: site.problem("no_leader"), 30)["text"]

    assert "no longer wait" not in site.release("--db-user", "ops", "--dry-run").text
    site.node.refused("loss_not_accepted", "source", "release", "--db-user", "ops")  # is there another source?
    assert site.source.semi_sync()["status"] == "ON" and not commit.done()

    site.release("--db-user", "ops", "--accept-data-loss=test")
    commit.result(10)


@flavours(full=MARIADB, soak=ALL)
def test_status_names_the_way_out_when_commits_hang(world):
    site = Site(world)
    site.follow_by_hand(semi_sync=True)
    site.commit()
    site.cluster.wait_variable("source_status", "^ON$", 10)
    time.sleep(2)  # the leader stores that the source was protected
    site.node.sql("STOP REPLICA")
    commit = world.background(site.commit, 120)

    wait_until(lambda: site.problem("commits_waiting"), 30)
    site.node.refused("commits_wait", "check", site.source.address, "--db-user", "ops")
    site.take_the_way_out(commit)


@flavours(full=MYSQL, soak=ALL)
def test_status_names_the_way_out_after_a_reset_of_the_binlog(world):
    """After the reset, MariaDB waits for its replicas at a file that it does not send them."""
    site = Site(world)
    site.follow_by_hand(semi_sync=True)
    site.commit()
    site.source.sql("RESET BINARY LOGS AND GTIDS")
    commit = world.background(site.commit, 120)

    wait_until(lambda: site.problem("source_rejected"), 30)
    site.take_the_way_out(commit)


# ---- the commands of docs/protect-a-source.md, docs/emergencies.md and docs/operations.md#remove-holdfast


def lock_out_and_kill(site, user):
    """While CREATE USER waits for its ACK, nobody can log in to MySQL. The node stays paused."""

    def login_hangs():
        try:
            site.source.sql("SELECT 1", timeout=3)
        except SqlError as error:
            return "timed out" in str(error)

    site.node.pause()
    site.world.background(site.source.sql, f"CREATE USER {user}")
    wait_until(login_hangs, 20)
    site.source.kill()


def leave(site, remove_gate=lambda: None):
    """Follows "Leaving Holdfast". Returns what the release has printed."""
    _move, release, *others, persisted = printed("operations.md", "## Remove Holdfast")
    reader = Reader(site.node)
    said = reader.follow([release])
    remove_gate()
    for (drop,) in reader.follow(others, site.source):
        site.source.sql(drop)
    assert not site.source.sql("SELECT User FROM mysql.user WHERE User LIKE 'holdfast%'")
    if not site.source.has_old_words:
        for (reset,) in reader.follow([persisted], site.source):
            site.source.sql(reset)
        assert not site.source.sql(
            "SELECT * FROM performance_schema.persisted_variables WHERE VARIABLE_NAME REGEXP 'semi_sync|read_only'"
        )
    return said


@flavours(full=MARIADB)
def test_a_source_with_a_gate_leaves_holdfast(world):
    site = Site(world)
    source = site.source
    site.protect()
    site.node.holdfast("source", "manage", "--manual", source.address, "--db-user", "ops")
    source.use_gate(site.cluster)
    source.restart()
    wait_until(lambda: not source.read_only)

    def remove_gate():
        said = world.run(BUILD / "holdfast", "gate", "uninstall", "--dir", source.dir, "--format", "json", check=False)
        check_refusal(said, "usage")
        source.gate_file = None
        assert source.stop() == 0
        source.start()

    assert re.search(
        rf"(?s)through the gate: {source.address}.*needs read_only.*holdfast gate uninstall", leave(site, remove_gate)
    )
    site.node.stop()
    assert source.stop() == 0
    source.start()
    assert not source.read_only
    site.commit()


@flavours(full=BOTH)
def test_a_busy_shop_leaves_managed_mode(world, topology):
    source, *replicas = topology.servers
    move, release, accounts, persisted = printed(
        "operations.md",
        "holdfast replica move",
        "holdfast source release",
        "SELECT CONCAT('DROP",
        "SELECT CONCAT('RESET",
    )
    reader = Reader(topology.cluster.any(), {"db2": replicas[0], "db3": replicas[1]})
    with world.load(source, pause=0.02):
        reader.follow([move, release])
        for server in topology.servers:
            lines = [line for line in server.config.read_text().splitlines() if "read_only" not in line]
            server.config.write_text("\n".join([*lines, "" if server is source else "read_only = ON", ""]))
            server.gate_file = None
            assert server.stop() == 0
            server.start()
        for server in topology.servers:
            for (statement,) in reader.follow([accounts], server):
                source.sql(statement)
        for node in topology.cluster:
            node.stop()
        for server in topology.servers:
            for (statement,) in reader.follow([persisted], server) or []:
                server.sql(statement)
        world.ledger.wait_commits()
    world.ledger.check(source)
    for replica in replicas:
        wait_until(replica.replicates)
        replica.catch_up(source)
        assert replica.read_only and replica.content() == source.content()


def age_password(server, user):
    if server.is_mariadb:
        server.locally(
            "UPDATE mysql.global_priv SET Priv = JSON_SET(Priv, '$.password_last_changed', "
            f"UNIX_TIMESTAMP() - 91 * 86400) WHERE User = '{user}'; FLUSH PRIVILEGES"
        )
    else:
        server.locally(
            "UPDATE mysql.user SET password_last_changed = NOW() - INTERVAL 91 DAY "
            f"WHERE User = '{user}'; FLUSH PRIVILEGES"
        )


@flavours(full=MARIADB, soak=BOTH)  # MySQL refuses the login, MariaDB the statements after it
def test_the_password_of_the_clusters_account_does_not_expire(world):
    site = Site(world)
    source = site.source

    def check():
        return next(row for row in site.node.rows("CHECK REPLICATION SOURCE") if row["Name"] == "password_expiry")

    source.sql("ALTER USER CURRENT_USER PASSWORD EXPIRE NEVER; SET GLOBAL default_password_lifetime = 90")
    site.protect()
    user, account = source.own_user(), source.own_account()
    age_password(source, user)
    site.node.stop()
    site.node.start()
    site.commit(30)
    wait_until(lambda: check()["State"] == "ok")

    # From here on the account is like one that was made by hand.
    source.sql("SET GLOBAL default_password_lifetime = 100")
    for lifetime in ("INTERVAL 200 DAY", "DEFAULT"):
        source.locally(f"ALTER USER {account} PASSWORD EXPIRE {lifetime}")
        assert re.fullmatch(f"ALTER USER IF EXISTS .{user}.@.127.0.0.1. PASSWORD EXPIRE NEVER", check()["Statement"])
    wait_until(lambda: "password_expiry" in str(site.problem("risky_setting")), 30)

    source.sql("SET GLOBAL default_password_lifetime = 90")
    site.node.stop()
    site.node.start()
    waiting_commit = world.background(lambda: site.commit(90))
    problem = wait_until(lambda: site.problem("source_login_refused"), 30)
    site.node.holdfast(*problem["command"].replace("USER", "ops").split()[1:])
    waiting_commit.result(10)
    wait_until(lambda: check()["State"] == "ok")


@flavours(full=MARIADB)
def test_protect_names_both_relaxed_settings(world):
    site = Site(world)
    site.source.sql("SET GLOBAL sync_binlog = 0, GLOBAL innodb_flush_log_at_trx_commit = 2")
    assert "sync_binlog is 0 and innodb_flush_log_at_trx_commit is 2" in site.protect("--dry-run").err
    assert "    sync_binlog = 1" in site.protect("--dry-run").out


@flavours(full=MARIADB)
def test_protect_leaves_the_accounts_of_another_cluster_alone(world):
    site, theirs = Site(world), ["holdfast_failover_00000000_abcde", "holdfast_repl_00000000_abcde"]
    for user in theirs:
        site.source.add_user(user)
    site.protect()
    site.node.holdfast("rotate", "accounts", "--db-user", "ops")
    assert [
        row[0] for row in site.source.sql("SELECT User FROM mysql.user WHERE User LIKE '%_abcde' ORDER BY 1")
    ] == theirs


@flavours(full=BOTH, soak=MYSQL_8_0)  # MySQL 5.7 has no SET PERSIST
def test_the_commands_of_the_manual_work(world):
    site = Site(world, admin=False)
    source, node = site.source, site.node
    reader = Reader(node, {"10.0.0.%": "127.0.0.1", "db1": source})
    protect = printed("protect-a-source.md", "holdfast source protect")
    reader.follow(printed("accounts.md", "## The operator account") + protect, source)
    Reader(node, {"'10.0.0.1'": "'127.0.0.1'", "holdfast_repl_1f0c9a2e_k3x9p": source.own_user()}).follow(
        printed("emergencies.md", "SET sql_log_bin = 0; GRANT"), source
    )
    site.commit()
    site.check_acknowledged()
    wait_for(lambda: source.semi_sync()["clients"], 1, 10)
    site.check_settings()

    if not source.is_mariadb:  # both ways out of a source on which nobody can log in
        lock_out_and_kill(site, "first")
        node.resume()
        source.start()
        site.commit(30)
        wait_for(lambda: source.semi_sync()["clients"], 1, 30)

        lock_out_and_kill(site, "second")
        source.start(*printed_line("emergencies.md", "mysqld").split()[1:])
        site.commit()
        node.resume()
        source.restart()
        wait_for(lambda: source.semi_sync()["clients"], 1, 30)

    for way_out in printed("emergencies.md", "holdfast source release"):
        reader.follow([way_out])
        site.check_released()
        reader.follow(protect)
    reader.follow(printed("emergencies.md", "SET PERSIST", "SET GLOBAL"), source)
    assert source.semi_sync()["status"] == "OFF"
    reader.follow(protect)
    leave(site)
    site.check_released()
    node.stop()
