"""The source is lost for good, and an operator fails over by hand, as docs/failover.md#fail-over-with-your-own-tools describes it.

No commit that returned is lost. The old source comes back with errant transactions, and they are found.
"""

import random
import re
import time
from types import SimpleNamespace

import pytest

from harness import (
    ALL,
    BOTH,
    BUILD,
    MARIADB,
    MYSQL,
    MYSQL_5_7,
    MYSQL_8_0,
    NEWEST,
    PASSWORD,
    Reader,
    flavours,
    holds_for,
    printed,
    rounds,
    substitute,
    wait_for,
    wait_until,
)
from harness.binlog import check_copy
from harness.ledger import ids_in_files


class Site:
    """Three nodes follow `source`. The replica `second` follows node 3 all the time."""

    def __init__(self, world):
        self.world, self.ledger = world, world.ledger
        self.source = self.new_server("source1")
        self.ledger.prepare(self.source)
        self.source.enable_semi_sync()
        self.cluster = world.cluster()
        self.cluster.add_user("repl")
        self.cluster.follow(self.source, "start=oldest")
        self.second = self.new_server("second")
        self.second.replicate_from(self.cluster[3])
        self.cluster.wait_protected()

    def new_server(self, name):
        server = self.world.server(name)
        for user, grants in [
            ("follower", "REPLICATION SLAVE, REPLICATION CLIENT"),
            ("ops", "ALL"),
            ("repl", "REPLICATION SLAVE, REPLICATION CLIENT"),
        ]:
            server.locally(f"CREATE USER {user} IDENTIFIED BY '{PASSWORD}'; GRANT {grants} ON *.* TO {user}")
        return server

    def commit_some(self, count=100):
        with self.world.load(self.source):
            self.ledger.wait_commits(count)

    def follow(self, *servers):
        self.cluster.holdfast("source", "stop", "--yes")
        if len(servers) > 1:
            keys = ["host=" + ",".join(server.address for server in servers)]
        else:
            keys = [f"host={servers[0].host}", f"port={servers[0].port}"]
        self.cluster[1].holdfast("source", "set", *keys)
        self.cluster[2].holdfast("source", "start")

    def run_as_printed(self, commands):
        for command in commands.split(" && "):
            self.cluster.holdfast(*command.split()[1:])

    def compensate(self, *words):
        words = [getattr(word, "address", word) for word in words]
        return self.cluster[2].holdfast("compensate", *words, "--db-user", "ops", "--via", self.cluster[2].address).out

    def check_words(self, server, *words):
        return ["check", server.address, "--db-user", "ops", *words]

    def held(self):
        """The GTIDs that each node holds."""
        return [node.rows("SHOW STATUS LIKE 'Holdfast_gtid_executed'")[0]["Value"] for node in self.cluster]

    def wait_quiet(self):
        """The leader may still commit what it got last, and the others hear of that a moment later."""

        def nothing_changes():
            before = self.held()
            time.sleep(0.5)
            return len(set(before + self.held())) == 1

        wait_until(nothing_changes, 30)

    def errant_line(self, node, server):
        """What `server list` says about a server's errant transactions, or ""."""
        lines = node.holdfast("server", "list", quiet=True).out.replace("\n  ", " ").splitlines()
        return next((line for line in lines if f"{server.address}: it has " in line), "")


def newest_era_equals(site, node):
    """Of a later source, the nodes hold the files from some file on."""
    ours = node.binlogs()
    theirs = [file for file in site.source.binlogs() if ours and file.name >= ours[0].name]
    assert ours and [file.name for file in ours] == [file.name for file in theirs]
    return all(check_copy(*pair) for pair in zip(theirs, ours))


def lose_the_source(site, heir, rotate):
    """The replica `heir` stops long before the source dies, at a random moment."""
    heir.replicate_from(site.source)
    heir.catch_up(site.source)
    with site.world.load(site.source, pause=0.002):
        site.ledger.wait_commits(100)
        heir.sql("STOP REPLICA")
        if rotate:
            site.source.sql("FLUSH LOGS")
        site.ledger.wait_commits(200)
        time.sleep(random.uniform(0, 1.5))
        site.source.kill()
    assert site.ledger.lost(heir)
    site.wait_quiet()


def compensate(site, heir):
    # Of two servers, the one that lacks nothing is ranked first.
    wait_until(lambda: re.match(rf"{site.second.address} +0 ", site.compensate(site.second, heir).splitlines()[1]))
    held, had = site.held(), heir.gtids()
    assert f"{heir.address}> CHANGE " in site.compensate(heir, "--dry-run")
    assert (site.held(), heir.gtids()) == (held, had)

    assert "has every transaction that the cluster holds" in site.compensate(heir, "--wait", "60")
    assert f"{heir.address} is missing nothing" in site.compensate(heir)
    site.ledger.check(heir)
    heir.sql("STOP REPLICA; RESET REPLICA ALL")


def check_all_hold_all(site):
    site.second.catch_up(site.source)
    assert site.second.replicates()
    site.ledger.check(site.source)
    assert site.second.content() == site.source.content()
    returned = {commit.id for commit in site.ledger.commits()}
    for node in site.cluster:
        wait_for(lambda: returned - ids_in_files(node, site.second), set(), 30)
        wait_until(lambda: newest_era_equals(site, node), 30)
    assert site.source.semi_sync()["no_tx"] == 0


def old_source_is_refused(site, old):
    """It comes back, and commits without any cluster. An alarm names it as a replica, and it cannot be the source."""
    cluster = site.cluster
    old.start()
    old.sql(
        "SET GLOBAL rpl_semi_sync_source_enabled = OFF; CREATE DATABASE hf_errant;"
        "CREATE TABLE hf_errant.t (id INT PRIMARY KEY); INSERT INTO hf_errant.t VALUES (1)"
    )
    report = cluster[3].holdfast(*site.check_words(old)).out
    count = int(re.search(r"has (?:at most )?(\d+) transactions that the cluster does not hold", report)[1])
    assert report.count(" Gtid ") == count and "hf_errant" in report and "cannot rejoin" in report
    errant = cluster[3].json(*site.check_words(old))["errant_gtids"]
    assert errant

    if old.is_mariadb:
        old.sql("SET GLOBAL gtid_slave_pos = @@GLOBAL.gtid_current_pos")
    old.replicate_from(cluster[1])
    if old.is_mariadb:
        wait_until(
            lambda: re.search("fatal error 1236 .*not in the master.s binlog", old.replica_status()["Last_IO_Error"]),
            30,
        )
        assert old.replica_status()["Replica_IO_Running"] == "No"
    # A MySQL source serves it, because these GTIDs do not have its own server_uuid.
    wait_until(
        lambda: re.search(
            rf"errant: replica has errant .*server_id={old.port} .*refused={old.is_mariadb:d}", cluster[1].log_text()
        ),
        30,
    )
    for node in cluster:
        wait_until(lambda: errant in site.errant_line(node, old), 10)
    listed = [row["errant"] for row in cluster[2].json("server", "list") if row["address"] == old.address]
    assert errant in str(listed)
    assert ("errant_replica", old.address) in [(p["kind"], p["subject"]) for p in cluster[2].status()["problems"]]
    # Anybody who may replicate can make the cluster name a host. No password goes there without a confirmation.
    cluster[2].refused("fact_not_confirmed", *site.check_words(old))
    assert "cannot rejoin" in cluster[2].holdfast(*site.check_words(old, "--assume=trusted-host"), check=False).out
    old.sql("STOP REPLICA; RESET REPLICA ALL")

    site.commit_some(10)  # MySQL may have caught up while it replicated, and would then lack nothing
    site.follow(old)
    cluster.wait_variable("source_error", r"it is missing \d+ transactions? held here")
    site.follow(site.source)
    cluster.wait_protected()
    old.kill()


def fail_over(site, number, is_listed):
    old, heir = site.source, site.new_server(f"source{number}")
    lose_the_source(site, heir, rotate=number % 3 != 0)
    if not is_listed:  # the cluster follows no server that lacks something, and says what to do
        site.follow(heir)
        site.cluster.wait_variable("source_error", rf"it is missing \d+ .* run: holdfast compensate {heir.address}")
    compensate(site, heir)

    heir.enable_semi_sync()
    if is_listed:  # the cluster does not choose among several addresses, even a server that could be the source
        site.follow(heir, old)
        refusal = wait_until(
            lambda: re.search("run: (holdfast source stop .*)", site.cluster.variable("source_error") or "")
        )
        site.run_as_printed(refusal[1])
    else:
        site.follow(heir)
    site.source = heir
    site.commit_some(200)
    site.cluster.wait_protected()
    check_all_hold_all(site)
    old_source_is_refused(site, old)


@flavours(default=MARIADB, full=MYSQL, soak=MYSQL_5_7)
def test_a_failover_by_hand_loses_no_commit(world):
    fail_over(Site(world), 2, is_listed=False)


@flavours(full=BOTH, soak=ALL)
def test_the_steps_of_the_page_make_a_protected_source(world):
    site = Site(world)
    node, old, heir = site.cluster[2], site.source, site.new_server("source2")
    site.cluster.add_user("admin", "admin")
    elsewhere = SimpleNamespace(
        world=world, command=lambda: [BUILD / "holdfast", "-h", node.address, "-u", "admin", "-p"]
    )
    reader = Reader(elsewhere, {"db1:3306": old, "db2": heir, "db2:3306": heir, "db3:3306": site.second})
    lose_the_source(site, heir, rotate=False)
    advice = reader.follow(
        printed("failover.md", "### 1. Stop all writes", "### 2. Choose a replica", "### 3. Bring it up to date")
    )
    steps = printed("failover.md", "### 4. Promote and protect it", "### 5. Admit clients")
    steps = [step for step in steps if not (heir.is_mariadb and "super_read_only" in step.line)]
    for _, line in steps:  # `compensate` prints the same steps
        assert heir.translate(substitute(line, reader.values)).removesuffix(" --yes") in advice
    reader.follow(steps[:-1])
    assert heir.read_only
    reader.follow(steps[-1:])

    site.source = heir
    site.cluster.wait_protected()
    site.commit_some(200)
    check_all_hold_all(site)
    old.start()
    assert "is missing" in reader.follow(printed("failover.md", "### 6. Check the old source"))
    old.kill()
    old_source_is_refused(site, old)


@pytest.mark.timeout(900 * len(rounds(1)))
@flavours(full=MARIADB, soak=ALL)
def test_one_source_after_the_other_is_lost(world):
    site = Site(world)
    for number in rounds(4):
        fail_over(site, number + 2, is_listed=number % 2 == 0)


@flavours(full=MARIADB, soak=NEWEST)
def test_a_replica_that_is_ahead_of_its_node_is_not_errant(world):
    """Neither while that node is alone and cannot ask anybody, nor when it catches up."""
    site = Site(world)
    cluster, second = site.cluster, site.second
    cluster[1].stop()
    site.commit_some()
    second.catch_up(site.source)
    second.sql("STOP REPLICA")
    cluster[2].stop()
    cluster[3].stop()
    cluster[1].start()
    second.replicate_from(cluster[1])
    # longer than the node keeps such a replica waiting
    holds_for(lambda: "fatal error" not in second.replica_status()["Last_IO_Error"], 9)

    cluster.start()
    cluster.wait_protected()
    site.commit_some(50)
    second.catch_up(site.source)
    assert "errant: replica has errant" not in cluster.log_text()
    assert "errant_replica" not in [alarm["Kind"] for alarm in cluster[1].rows("SHOW ALARMS")]


@flavours(full=MYSQL)  # in MariaDB's one domain, such a replica is refused
def test_a_replica_with_a_transaction_of_its_own_is_named_and_served(world):
    site = Site(world)
    source, second, node = site.source, site.second, site.cluster[1]
    second.catch_up(source)
    second.sql("STOP REPLICA; CREATE DATABASE hf_own; START REPLICA")
    own = second.value("SELECT @@GLOBAL.server_uuid") + ":1"
    wait_until(lambda: own in site.errant_line(node, second), 30)
    wait_until(second.replicates, 30)
    source.sql("CREATE DATABASE hf_after")
    second.catch_up(source)
    assert "so it need not rejoin" in node.holdfast(*site.check_words(second, "--assume=trusted-host")).out

    # An empty transaction with that GTID on the source ends the alarm.
    source.sql(f"SET GTID_NEXT = '{own}'; BEGIN; COMMIT; SET GTID_NEXT = 'AUTOMATIC'")
    wait_for(lambda: site.errant_line(node, second), "", 30)


@flavours(full=MARIADB)
@pytest.mark.parametrize("doubt", ["a removed filter", "a setting", "a refusal"])
def test_a_replica_that_may_lack_rows_is_not_made_the_source_by_hand(protected, doubt):
    cluster, source, whole, damaged = protected.cluster, *protected.servers
    ops = ["--db-user", "ops"]
    if doubt == "a removed filter":
        damaged.sql("STOP REPLICA; SET GLOBAL replicate_wild_ignore_table = 'hf_load.%'; START REPLICA")
        cluster.holdfast("check", "--servers", *ops, check=False)
    whole.sql("STOP REPLICA")
    source.sql("INSERT INTO hf_load.commits VALUES (1, 0, 'last')")
    damaged.catch_up(source)
    damaged.sql("STOP REPLICA; SET GLOBAL replicate_wild_ignore_table = ''")
    source.kill()
    if doubt == "a setting":
        damaged.sql("SET GLOBAL slave_exec_mode = IDEMPOTENT")
    elif doubt == "a refusal":
        cluster.leader().sql(f"ALTER SERVER {damaged.port} REFUSED 'a table differs'")

    assert cluster.json("compensate", damaged.address, whole.address, *ops)["servers"][0]["server"] == whole.address
    for words in (["compensate"], ["check"]):
        assert "must not become the source" in cluster.holdfast(*words, damaged.address, *ops).text
    damaged.sql("RESET REPLICA ALL")
    cluster.holdfast("source", "stop", "--yes")
    protected.refused("loss_not_accepted", "protect", damaged, "--yes")

    protected.ops("protect", damaged, "--yes", "--accept-data-loss=test")


@flavours(full=MYSQL)
def test_a_replica_that_cannot_be_checked_is_not_made_the_source_by_hand(protected):
    cluster, source, replica, _ = protected.cluster, *protected.servers
    source.sql("REVOKE SELECT ON *.* FROM ops")  # the filters are in performance_schema
    replica.catch_up(source)
    source.kill()

    for words in (["compensate"], ["check"]):
        assert cluster.json(*words, replica.address, "--db-user", "ops")["doubt"]
    replica.sql("STOP REPLICA; RESET REPLICA ALL")
    cluster.holdfast("source", "stop", "--yes")
    protected.refused("loss_not_accepted: replication_applier_global_filters", "protect", replica, "--yes")

    replica.locally("GRANT SELECT ON *.* TO ops")
    assert not cluster.json("compensate", replica.address, "--db-user", "ops")["doubt"]
    protected.ops("protect", replica, "--yes")


@pytest.mark.background
@flavours(full=MYSQL)
def test_a_source_that_was_promoted_by_hand_takes_writes_after_a_restart(protected):
    old, new, _ = protected.servers
    new.catch_up(old)
    old.kill()
    new.sql("STOP REPLICA; RESET REPLICA ALL; SET GLOBAL super_read_only = OFF")
    protected.cluster.holdfast("source", "stop", "--yes")
    protected.ops("protect", new, "--yes")
    assert new.read_only
    new.config.write_text(new.config.read_text().replace("read_only = ON", ""))
    new.restart()
    assert not new.read_only

    new.sql("SET PERSIST_ONLY read_only = ON")  # as if another tool had promoted it
    wait_until(lambda: "stays_read_only" in protected.conditions(new))


@flavours(full=MYSQL, soak=MYSQL_8_0)
def test_an_old_source_that_holdfast_had_promoted_obeys_the_read_only_of_its_option_file(protected):
    first, second, third = protected.servers
    first.kill()
    protected.promote(second)
    second.kill()
    protected.promote(third)
    assert "read_only = ON" in second.config.read_text()
    second.start()
    assert second.read_only

    # No value is left from its time as a replica either.
    assert third.sql("SELECT * FROM performance_schema.persisted_variables WHERE VARIABLE_NAME LIKE '%read_only'") == []


@pytest.mark.background
@flavours(full=MYSQL)
def test_a_source_that_would_ignore_its_fence_is_reported(protected):
    protected.source.sql("SET PERSIST super_read_only = OFF, read_only = OFF")
    wait_until(lambda: "stays_read_only" in protected.conditions(protected.source))
    protected.source.sql("RESET PERSIST IF EXISTS super_read_only; RESET PERSIST IF EXISTS read_only")
    wait_until(lambda: "stays_read_only" not in protected.conditions(protected.source))


@flavours(full=MARIADB)
def test_compensate_refuses_a_replica_that_is_ahead_and_logs_no_updates(world):
    cluster = world.cluster()
    source = world.protected_source(cluster, cable=True)
    source.add_user("repl")
    source.add_admin("ops")
    replica = world.replica(source, options=["--log-slave-updates=0"])
    source.cable.cut()
    world.background(source.sql, "INSERT INTO hf_load.commits VALUES (1, 0, 'no ACK')")
    wait_until(lambda: replica.sql("SELECT * FROM hf_load.commits"))
    source.kill()
    cluster.refused(
        "ahead_of_cluster", "compensate", replica.address, "--db-user", "ops", "--wait", 5, "--via", cluster[1].address
    )
