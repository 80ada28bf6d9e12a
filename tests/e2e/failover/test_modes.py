"""What each mode does and refuses, the preflight before managed mode, and waivers."""

import re

import pytest

from harness import (
    BOTH,
    MARIADB,
    MYSQL,
    MYSQL_5_7,
    MYSQL_8_0,
    PASSWORD,
    Unattended,
    flavours,
    holds_for,
    wait_for,
    wait_until,
)
from harness.pages import printed

pytestmark = pytest.mark.background

AS_OPS = ("--db-user", "ops")


class Shop:
    """Three nodes that follow nothing yet, and a source with two direct replicas."""

    def __init__(self, world, options=()):
        self.world = world
        self.servers = [world.server(f"db{n}", wait=False, options=options) for n in (1, 2, 3)]
        self.source, *self.replicas = self.servers
        self.cluster = world.cluster()
        for server in self.servers:
            server.wait_up()
        world.ledger.prepare(self.source)
        self.source.add_user("repl", "REPLICATION SLAVE ON *.*")
        self.source.add_admin("ops")
        for replica in self.replicas:
            replica.replicate_from(self.source, tls=False)
            replica.catch_up(self.source)

    def ops(self, *words, **options):
        return self.cluster.holdfast(*(getattr(word, "address", word) for word in words), *AS_OPS, **options)

    def protect(self, *words):
        self.ops("source", "protect", self.source, "--yes", *words)
        self.ops("replica", "move", *self.replicas, *words)
        self.cluster.wait_variable("source_fence", "until restart")
        return self

    def obey(self, kind, **options):
        """Runs the command that status prints for a problem."""
        command = wait_until(lambda: problems(self.cluster).get(kind))["command"]
        return self.cluster.holdfast(*command.replace("USER", "ops").split()[1:], **options)

    def settings(self):
        return [
            (server.rows("SHOW GLOBAL VARIABLES"), server.rows("SELECT User, Host FROM mysql.user"))
            for server in self.servers
        ]


def problems(cluster):
    return {problem["kind"]: problem for problem in cluster.json("status")["problems"]}


# ---- copy mode


@flavours(default=MARIADB, full=MYSQL)
def test_copy_mode_acknowledges_only_on_request(world):
    cluster, source = world.cluster(1), world.server("db1")
    source.add_admin()
    source.add_user("follower")
    source.enable_semi_sync()
    cluster.follow(source, "acknowledge=off")
    cluster.wait_variable("source_phase", "^streaming$")
    commit = world.background(source.sql, "CREATE DATABASE waits")
    advice = wait_until(lambda: problems(cluster).get("commits_waiting"))["command"]
    assert not commit.done() and source.semi_sync()["clients"] == 0

    cluster.holdfast(*advice.split()[1:])
    commit.result(30)
    cluster.holdfast("source", "set", "acknowledge=off")
    cluster.wait_variable("source_registered", "^no$")
    cluster.holdfast("source", "release", *AS_OPS)
    assert source.semi_sync()["status"] == "ON", "the shop's own semi-sync is not ours to disable"


@flavours(full=BOTH)
def test_during_a_trial_no_command_takes_the_shops_semi_sync_replica_away(world):
    shop = Shop(world)
    cluster, source, replica = shop.cluster, shop.source, shop.replicas[0]
    source.add_user("follower")
    source.enable_semi_sync()
    replica.enable_semi_sync_replica()
    replica.sql("STOP REPLICA; START REPLICA")
    cluster.follow(source, "acknowledge=off")
    cluster.wait_variable("source_status", "^ON$")
    for words in (["move"], ["rejoin"], ["add", "--replace", "--yes"]):
        cluster.refused("not_acknowledged", "replica", *words, replica.address, *AS_OPS)
    source.sql("CREATE DATABASE returns", timeout=20)

    shop.ops("source", "protect", source, "--yes", check=False)
    shop.ops("source", "release")
    assert cluster.variable("source_acknowledge") == "off"


@flavours(full=BOTH)
def test_after_a_return_to_copy_mode_the_cluster_acknowledges_while_the_source_waits(world):
    shop = Shop(world).protect()
    cluster, source = shop.cluster, shop.source
    with world.load(source):
        cluster.holdfast("setting", "set", "mode=copy")
        cluster.holdfast("member", "lead")
        holds_for(lambda: cluster.variable("source_acknowledge") != "off", 5)
        world.ledger.wait_commits()
        source.sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF")
        cluster.wait_variable("source_acknowledge", "^off$")
        cluster.wait_variable("source_registered", "^no$")


# ---- protected mode


@flavours(default=MYSQL, soak=[MARIADB, MYSQL_8_0, MYSQL_5_7])
@pytest.mark.parametrize(
    "options",
    [
        pytest.param([], id="usual"),
        pytest.param(
            ["--log-slave-updates=OFF", "--binlog-format=MIXED", "--binlog-checksum=NONE"],
            id="no_profile",
            marks=pytest.mark.full,
        ),
    ],
)
def test_a_lost_source_is_replaced_with_the_one_command_that_status_prints(world, options):
    shop = Shop(world, options).protect()
    cluster, old = shop.cluster, shop.source
    for replica in shop.replicas:
        replica.sql("SET GLOBAL read_only = ON")
    assert old.value("SELECT @@log_slave_updates") == (not options)
    assert (cluster.variable("mode"), cluster.variable("failover_account")) == ("protected", "yes")
    cluster.refused("setting_conflict", "setting", "set", "failover=auto")
    with world.load(old):
        world.ledger.wait_commits()
    old.kill()

    assert "you must keep clients away" in shop.obey("source_unreachable").text
    new, other = sorted(shop.replicas, key=lambda server: server.address != cluster.variable("source"))
    with world.load(new):
        world.ledger.wait_commits()
    world.ledger.check(new)
    wait_for(other.content, new.content())
    assert list(problems(cluster).keys() - {"risky_setting"}) == ["server_detached"]

    cluster.refused("no_gate", "gate", "rewind", "--data-dir", old.dir / "data", "--server-config", old.config)
    old.start()
    shop.obey("server_detached")
    wait_for(old.content, new.content())
    assert cluster.variable("protected") == "yes" and "server_detached" not in problems(cluster)


@flavours(full=MARIADB)
def test_a_switchover_needs_to_know_that_the_old_source_restarts_read_only(world):
    shop = Shop(world).protect("--no-account")
    cluster, old, new = shop.cluster, shop.source, shop.replicas[0]
    assert cluster.variable("failover_account") == "no"
    assert not [
        server for server in shop.servers if server.sql("SELECT 1 FROM mysql.user WHERE User LIKE 'holdfast_fail%'")
    ]
    before = shop.settings()
    cluster.refused("fact_not_confirmed: --assume starts-read-only", "switchover", new.address, "--yes", *AS_OPS)
    assert shop.settings() == before

    with new.config.open("a") as config:
        config.write("read_only = ON\n")
    new.restart()
    wait_until(new.replicates)
    assert (
        f"Once {new.address} is the source, remove read_only"
        in shop.ops("switchover", new, "--assume", "starts-read-only").out
    )
    assert "option_file (advises)" in shop.ops("check").out

    new.restart()  # nobody has followed that advice
    assert new.read_only
    old.sql("STOP REPLICA IO_THREAD; SET GLOBAL read_only = OFF")
    cluster.refused("other_writable", "source", "repair", "--yes", *AS_OPS)
    assert new.read_only
    old.sql("SET GLOBAL read_only = ON")
    shop.obey("source_read_only")
    assert not new.read_only and old.read_only
    cluster.wait_protected()


@flavours(full=BOTH)
def test_after_a_promotion_by_hand_the_cluster_follows_as_the_refused_repair_says(world):
    shop = Shop(world).protect()
    cluster, old, new = shop.cluster, shop.source, shop.replicas[0]
    new.catch_up(old)
    old.kill()
    new.sql("STOP REPLICA; RESET REPLICA ALL; SET GLOBAL read_only = OFF")
    old.start("--read-only=ON")
    cluster.wait_variable("source_phase", "^streaming$")
    refusal = shop.ops("source", "repair", check=False).err
    assert old.read_only
    for command in re.search(r"holdfast source stop.*", refusal)[0].split(" && "):
        cluster.holdfast(*command.split()[1:], "--yes")
    cluster.wait_protected()
    assert cluster.variable("source") == new.address


@flavours(full=MYSQL)
def test_an_old_source_that_crashes_during_a_switchover_restarts_read_only(world):
    shop = Shop(world).protect()
    old, new = shop.source, shop.replicas[0]
    runner = world.start(
        *shop.cluster[1].command("switchover", new.address, *AS_OPS),
        log="switchover.log",
        env={"HOLDFAST_PAUSE_AFTER": "final"},
    )
    wait_until(lambda: runner.paused)
    old.kill()
    runner.resume()
    runner.wait()
    old.start()
    assert old.read_only and not new.read_only


@flavours(full=MARIADB)
def test_a_write_on_an_old_source_after_a_switchover_counts_as_possible_loss(world):
    shop = Shop(world, ["--log-slave-updates=OFF"]).protect()
    old = shop.source
    shop.ops("switchover", shop.replicas[0], "--yes", "--assume", "starts-read-only")
    old.sql("INSERT INTO hf_load.commits VALUES (1, 0, 'confirmed')")
    old.kill()
    old.start()
    shop.cluster.refused(
        "loss_not_accepted", "replica", "add", old.address, "--replace", "--yes", "--assume", "never-released", *AS_OPS
    )


@flavours(full=BOTH)
def test_an_old_source_with_a_myisam_table_comes_back_as_its_refusal_says(world):
    shop = Shop(world)
    cluster, old = shop.cluster, shop.source
    old.sql("CREATE TABLE hf_load.odd (id INT PRIMARY KEY) ENGINE=MyISAM; DROP USER ops")
    for prompt, line in printed("accounts.md", "## The operator account"):
        if prompt == ("mariadb>" if old.is_mariadb else "mysql>"):
            old.sql(line.replace("10.0.0.%", "127.0.0.%"))
    for replica in shop.replicas:
        replica.catch_up(old)
    shop.protect()
    cluster.wait_protected()
    cluster.leader().kill()
    cluster.any().kill()
    world.background(old.sql, "INSERT INTO hf_load.commits VALUES (1, 0, 'waits')")
    wait_until(lambda: old.sql("SELECT 1 FROM information_schema.PROCESSLIST WHERE STATE LIKE '%semi-sync ACK%'"))
    old.kill()
    cluster.start()
    shop.obey("source_unreachable")
    old.start()

    refusal = shop.obey("server_detached", check=False).text
    for output in (refusal, shop.ops("check", old, check=False).text):
        assert "--accept-data-loss" not in re.search(r"holdfast replica add .*", output)[0]
    for address, statement in re.findall(r"(?m)^ +(\S+)> (.*)$", refusal):
        next(server for server in shop.servers if server.address == address).sql(statement, timeout=20)
    rebuild = re.search(r"holdfast (replica add .*)", refusal)[1].split()
    cluster.refused("fact_not_confirmed: disabling semi-sync", *rebuild, "--yes")  # the binlog would not show that
    cluster.holdfast(*rebuild, "--yes", "--assume", "never-released")
    assert "fully verified" in cluster.holdfast("server", "list").out
    wait_for(old.content, shop.replicas[0].content())
    assert not problems(cluster).keys() & {"server_detached", "server_refused", "loss_accepted"}


@flavours(full=MYSQL, soak=BOTH)
def test_a_write_on_an_old_source_after_its_restart_counts_as_possible_loss(world):
    shop = Shop(world).protect()
    old = shop.source
    old.kill()
    shop.obey("source_unreachable")
    old.start()
    old.sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF; SET GLOBAL read_only = OFF; CREATE DATABASE told")
    refusal = shop.ops("replica", "rejoin", old, check=False).text
    assert "--accept-data-loss" in re.search(r"holdfast replica add .*", refusal)[0]
    shop.cluster.refused("loss_not_accepted", "replica", "add", old.address, "--replace", "--yes", *AS_OPS)


@flavours(full=MARIADB)
def test_a_candidate_with_the_innodb_binlog_is_refused_in_advance(world):
    """No server of the tests has that binlog, so the answer of MariaDB 12.3 is imitated."""
    shop = Shop(world)
    candidate = shop.replicas[0]
    candidate.cable = world.cable(candidate)
    shop.protect("--no-account")
    shop.source.kill()
    candidate.cable.replace(
        "SELECT 'binlog_storage_engine' AS Variable_name, 'innodb' AS Value", matching="storage._engine"
    )
    shop.cluster.refused("log_bin: storage engine", "failover", candidate.address, "--dry-run", *AS_OPS)


@flavours(full=MARIADB)
def test_a_replica_that_does_not_log_what_it_applies_is_seen_to_keep_up(world):
    shop = Shop(world, ["--log-slave-updates=OFF"]).protect()
    cluster, replica = shop.cluster, shop.replicas[0]

    def lag():
        return next(row["lag_seconds"] for row in cluster.json("server", "list") if row["address"] == replica.address)

    with world.load(shop.source, pause=0.01):
        world.ledger.wait_commits(1500)
        for _ in range(20):
            assert cluster.json("check", replica.address, *AS_OPS)["lacks"] < 1000
        shop.ops("replica", "rejoin", replica)
        holds_for(lambda: world.ledger.wait_commits() or True, 10)
        wait_until(lambda: lag() in (0, 1, 2), 10)


@flavours(full=MYSQL)
def test_status_names_the_table_and_the_error_of_a_stopped_applier(world):
    shop = Shop(world).protect()
    replica = shop.replicas[0]
    replica.locally("INSERT INTO hf_load.commits VALUES (1, 0, 'only here')")
    shop.source.sql("INSERT INTO hf_load.commits VALUES (1, 0, '')")
    wait_until(lambda: re.search(r"hf_load\.commits.*Duplicate", str(problems(shop.cluster).get("replica_stopped"))))


@flavours(full=MARIADB, soak=BOTH)
def test_status_reports_a_second_master(world):
    shop = Shop(world).protect()
    other = world.server("other")
    other.add_user("repl")
    shop.source.sql(
        f"CHANGE REPLICATION SOURCE TO SOURCE_HOST='{other.host}', SOURCE_PORT={other.port}, "
        f"SOURCE_USER='repl', SOURCE_PASSWORD='{PASSWORD}'; START REPLICA IO_THREAD"
    )
    wait_until(
        lambda: [
            problem
            for problem in shop.cluster.json("status")["problems"]
            if "second_master" in problem["subject"] and other.address in problem["text"]
        ],
        120,
    )


@flavours(full=MARIADB)
def test_a_source_that_commits_where_the_nodes_cannot_see_it_is_not_replaced_silently(world):
    shop = Shop(world).protect()
    shop.source.locally(f"ALTER USER {shop.source.own_account()} ACCOUNT LOCK")
    shop.source.kill()
    shop.source.start()
    shop.source.sql("CREATE DATABASE only_here")
    for read_only in ("OFF", "ON"):
        shop.source.sql(f"SET GLOBAL read_only = {read_only}")
        shop.cluster.refused("loss_not_accepted", "failover", shop.replicas[0].address, *AS_OPS)


@flavours(full=MARIADB)
def test_check_shows_beforehand_what_a_failover_will_find(world):
    shop = Shop(world).protect()
    without_binlog, rebooted = shop.replicas
    shop.source.sql("CREATE TABLE hf_load.odd (id INT) ENGINE=MyISAM")
    for replica, options in ((without_binlog, ["--skip-log-bin"]), (rebooted, [])):
        replica.catch_up(shop.source)
        replica.stop()
        replica.start(*options)
    report = shop.ops("check").out
    assert "log_bin (blocks)" in report and "non_innodb_restart (delays)" in report and "filters" not in report
    shop.source.kill()
    assert "not InnoDB" in shop.obey("source_unreachable").text
    assert shop.cluster.variable("source") == rebooted.address


@flavours(full=MYSQL, soak=BOTH)
def test_from_copy_mode_with_a_plain_replication_account_through_a_failover(world):
    shop = Shop(world)
    cluster, old, (new, other) = shop.cluster, shop.source, shop.replicas
    old.sql("CREATE EVENT hf_load.e ON SCHEDULE EVERY 1 DAY STARTS NOW() + INTERVAL 1 DAY DO DO 1")
    cluster.holdfast("source", "set", f"host={old.host}", f"port={old.port}", "user=repl", f"password={PASSWORD}")
    cluster.holdfast("source", "start")
    shop.protect()
    old.kill()
    cluster.wait_variable("protected", "^no")
    assert "and is protected" in shop.ops("failover", new).out
    assert new.value("SELECT STATUS FROM information_schema.EVENTS") == "ENABLED"
    old.start()
    shop.obey("server_detached")
    cluster.refused("closed_login: GRANT REPLICATION CLIENT", "source", "manage", other.address, *AS_OPS)


# ---- entering managed mode


@flavours(default=MARIADB, full=BOTH)
def test_the_preflight_lists_every_obstacle_before_anything_changes(world):
    shop = Shop(world)
    source, (first, second) = shop.source, shop.replicas
    source.sql(
        "CREATE DATABASE app; CREATE TABLE app.searchindex (id INT) ENGINE=MyISAM; INSERT INTO app.searchindex VALUES (1);"
        + "INSERT INTO app.searchindex SELECT * FROM app.searchindex;" * 17
        + "CREATE TABLE app.t (id INT);"
        "CREATE PROCEDURE app.p() INSERT INTO app.t VALUES (1);"
        "CREATE TRIGGER app.g BEFORE INSERT ON app.t FOR EACH ROW SET NEW.id = 2;"
        "CREATE EVENT app.e ON SCHEDULE EVERY 1 DAY STARTS NOW() + INTERVAL 1 DAY DO CALL app.p();"
        "SET GLOBAL binlog_format = MIXED"
    )
    for replica in shop.replicas:
        replica.catch_up(source)
    first.sql("SET GLOBAL binlog_checksum = NONE")
    second.sql("STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_DELAY = 60; START REPLICA")
    wait_until(second.replicates)
    before = shop.settings()

    refused = shop.ops("source", "manage", *shop.servers, check=False)
    assert refused.status == 1 and "app.searchindex" in refused.text
    assert re.findall(r"(\S+:\d+): .*\[(\w+)\]\n *Fix: \w", refused.text) == [
        (source.address, "binlog_format"),
        (first.address, "binlog_checksum"),
        (second.address, "replication"),
    ]
    source.sql("SET GLOBAL binlog_format = ROW")
    shop.ops("source", "manage", source, first, "--waive", "binlog_checksum", "--dry-run")
    source.sql("SET GLOBAL binlog_format = MIXED")
    assert shop.settings() == before and shop.cluster.variable("mode") == "copy"

    source.sql("SET GLOBAL binlog_format = ROW")
    assert "holdfast gate install" in shop.ops("source", "manage", source, first, "--waive", "binlog_checksum").text
    shop.cluster.wait_variable("failover_reason", "no gate")
    shop.cluster.refused("gate", "switchover", first.address, *AS_OPS)
    for server in (first, source):
        server.stop()
        server.use_gate(shop.cluster)
        server.start()
    shop.cluster.wait_variable("failover", "^ready$")
    status = shop.cluster.json("status")
    assert (status["mode"], status["waivers"]) == ("managed", ["binlog_checksum"])
    wait_until(lambda: not source.read_only)
    shop.ops("switchover")  # the delayed replica is outside the profile, which does not bind it


# ---- managed mode


@flavours(full=MARIADB, soak=BOTH)
def test_leaving_the_profile_ends_failovers_but_not_commits_until_the_check_is_waived(world):
    topology = Unattended(world)
    cluster = topology.cluster
    topology.load()
    topology.source.sql("SET GLOBAL binlog_format = MIXED")
    cluster.wait_variable("failover_reason", "outside the server profile")
    assert list(problems(cluster)) == ["server_condition"]
    topology.refused("binlog_format", "switchover", topology.heir)
    topology.wait_writes()

    for name in ("semi_sync", "timeout", "gate"):
        cluster.refused("invalid_argument", "setting", "set", f"waive={name}")
    cluster.refused("invalid_argument", "setting", "set", "waive=binlog_fromat")
    topology.set("waive=binlog_format")
    topology.wait_failover_ready()
    wait_for(lambda: problems(cluster), {})
    assert "binlog_format" in cluster.holdfast("status").out

    topology.refused("wrong_mode", "protect", topology.source, "--semi-sync-timeout", "5s")
    cluster.holdfast("source", "unmanage")
    topology.switch_off(topology.source)
    holds_for(lambda: not topology.change_number(), 3)
    topology.promote(topology.heir)


@flavours(full=MARIADB)
def test_strict_gtids_last_and_a_harmless_statement_costs_no_candidate(world):
    topology = Unattended(world)
    heir, third = topology.heir, topology.third
    topology.load()
    heir.restart()
    assert [int(server.value("SELECT @@gtid_strict_mode")) for server in topology.servers] == [1, 1, 1]
    heir.sql(
        "FLUSH PRIVILEGES; OPTIMIZE TABLE hf_load.commits; "
        f"SET GLOBAL log_bin_compress = ON; ANALYZE TABLE /* {'x' * 300} */ hf_load.commits"
    )
    topology.set("waive=writable")  # the checks must not rely on the gate's report
    third.sql("CREATE DATABASE errant")
    wait_until(lambda: "errant" in topology.conditions(third))
    wait_for(lambda: world.ledger.lost(heir), [])
    wait_for(lambda: int(heir.value("SELECT @@gtid_strict_mode")), 1)
    assert not third.replicates()

    heir.sql("FLUSH PRIVILEGES")  # now the failover itself has to get past it
    topology.wait_writes()
    topology.source.kill()
    topology.wait_failover()
    assert topology.source is heir


@flavours(full=MARIADB)
def test_a_harmless_statement_does_not_stop_a_former_candidate(world):
    topology = Unattended(world)
    replica = topology.third
    topology.cluster.holdfast("replica", "set", replica.address, "--no-candidate")
    topology.set("waive=writable")  # the checks must not rely on the gate's report
    replica.sql("FLUSH PRIVILEGES")
    topology.source.sql("CREATE DATABASE later")
    wait_until(lambda: replica.rows("SHOW DATABASES LIKE 'later'"))
    wait_for(lambda: int(replica.value("SELECT @@gtid_strict_mode")), 1)

    replica.sql("CREATE DATABASE errant")
    topology.source.sql("DROP DATABASE later")
    wait_until(lambda: "errant" in topology.cluster.holdfast("check", check=False).out)
    assert not replica.replicates()
    topology.wait_failover_ready()


@flavours(full=MARIADB)
def test_a_waiver_does_not_make_a_filtered_replica_the_first_choice(topology):
    filtered, complete = topology.heir, topology.third
    filtered.sql("STOP REPLICA; SET GLOBAL replicate_ignore_db = 'hf_load'; START REPLICA")
    assert "--waive" not in topology.refused("replication", "manage").text
    topology.set("waive=replication,skips,filtered")
    topology.cluster.holdfast("replica", "set", filtered.address, "--priority", "9")
    topology.source.kill()
    topology.promote()
    assert topology.source is complete


@flavours(full=MARIADB)
def test_a_release_and_a_repeated_setup_keep_the_mode_and_its_profile(topology):
    topology.ops("manage")
    assert topology.cluster.variable("failover") == "off"
    topology.enable_failover()
    topology.ops("release", "--yes")
    for server in topology.servers:
        server.sql("SET GLOBAL gtid_strict_mode = OFF")  # as a restart in copy mode does
    topology.ops("protect", topology.source)
    wait_for(lambda: [int(server.value("SELECT @@gtid_strict_mode")) for server in topology.servers], [1, 1, 1])
    topology.wait_failover_ready()


@flavours(full=BOTH)
def test_the_gtid_settings_of_the_source_are_restored_or_reported(topology):
    source = topology.source
    topology.enable_failover()
    if source.is_mariadb:
        source.sql("SET GLOBAL gtid_strict_mode = OFF")
        wait_for(lambda: int(source.value("SELECT @@gtid_strict_mode")), 1)
    else:
        source.sql("SET GLOBAL gtid_mode = ON_PERMISSIVE")
        topology.cluster.wait_variable("failover_reason", "gtid_mode is ON_PERMISSIVE")
        source.sql("SET GLOBAL gtid_mode = ON")
    topology.wait_failover_ready()
