"""Each kind of problem is raised for real, and is found in all five outputs.

A test names its kinds in @raises, and calls outputs.expect() for each. If such a problem is critical and has a
command, the test also has to end it with outputs.cure(). The last test fails if a kind of
protocol/admin/problem_kinds.h has no test here.
"""

import contextlib
import re
import secrets
import shlex
import time

import pytest

from durability.test_setting import frozen_guard
from failover.test_applications import give_up_login
from harness import (
    ALL,
    BOTH,
    Browser,
    MARIADB,
    MYSQL,
    PASSWORD,
    SOURCES,
    SickDisk,
    SmallDisk,
    Uploads,
    Volumes,
    flavours,
    holds_for,
    wait_for,
    wait_until,
)
from harness.backups import backup_words, create_backup
from harness.damage import damage_end_of_log, flip
from harness.pages import substitute, type_at_terminal
from harness.probe import probed_source, stray_ack

pytestmark = pytest.mark.background

raises = pytest.mark.raises_problems

EFFECTS = dict(re.findall(r"^ +K\((\w+), (\w+),", (SOURCES / "protocol/admin/problem_kinds.h").read_text(), re.M))
DELAYS = dict(
    re.findall(r"^ +K\((\w+), \w+, \w+, (\d+),", (SOURCES / "protocol/admin/problem_kinds.h").read_text(), re.M)
)


class Outputs:
    """Makes a cluster whose nodes have a page and an alarm hook, and looks for problems there."""

    def __init__(self, world):
        self.world, self.browser, self.hook, self.found = world, Browser(world), world.hook("page-me"), set()
        self.uncured = set()

    def new_cluster(self, size=3, config=None, **options):
        self.cluster = self.world.cluster(
            size, {"alarm": {"command": self.hook.path}, **(config or {})}, http=True, **options
        )
        return self.cluster

    def listed(self, kind, subject="", node=None):
        problems = (node or self.cluster.any()).status()["problems"]
        return next((p for p in problems if p["kind"] == kind and subject in p["subject"]), None)

    def expect(self, kind, subject="", command=None, node=None, seconds=60):
        """Waits for a problem whose subject contains `subject`, and whose command begins with `command`.

        `node` is asked, by default the first that runs. Returns the problem as JSON has it.
        """
        __tracebackhide__ = True
        node = node or self.cluster.any()

        def everywhere():
            p = self.listed(kind, subject, node)
            assert p, node.status()["problems"]
            assert p["text"] and p["action"] and p["since"] and (p["command"] or "").startswith(command or "")
            advice = p["command"] or p["action"]
            assert p["command"] != "holdfast check", "a problem has to carry its own remedy"

            verdict, words = node.status(), re.match(r"\D*", p["text"])[0]  # its numbers may change meanwhile
            if EFFECTS[kind] == "UNPROTECTED":
                assert not verdict["protected"] and words in verdict["protected_reason"], verdict
            elif EFFECTS[kind] == "WEAKENED" and verdict["protected"]:
                assert words in (verdict["protected_but"] or "none"), verdict

            calls = [call for call in self.hook.calls() if call[1:3] == [kind, p["subject"]]]
            assert calls and calls[-1][0] == "begins" and calls[-1][4] == p["severity"], self.hook.calls()
            assert advice in calls[-1][6:], calls[-1]

            screen = node.holdfast("status", quiet=True)
            assert re.match(r"writes: [^()\n]{1,110}\nprotected: [^()\n]{1,88}\n", screen.out), screen.out
            assert not [
                line
                for line in screen.out.splitlines()  # commands and paths stay whole, for pasting
                if len(line) > 100 and not line.startswith(" " * 6) and len(line.split()) > 1
            ]
            status = screen.unwrapped
            assert f"{p['severity']}: {kind} ({p['subject']}) since " in status and advice in status

            labels = f'kind="{kind}",severity="{p["severity"]}",subject="{p["subject"]}"'
            assert f"holdfast_problem{{{labels}}} " in self.cluster[p["node_id"]].get("/metrics").text

            page = self.browser.text(node)
            assert re.search(rf"(?i)\|{re.escape(words)}[^|]*\|[^|]*{re.escape(advice)}[^|]*\|\w+ {kind},", page), page
            return p

        self.found.add(kind)
        problem = wait_until(everywhere, seconds + int(DELAYS[kind]), f"{kind} is in all five outputs")
        if problem["severity"] == "critical" and problem["command"]:
            self.uncured.add(kind)
        return problem

    def obey(self, problem, on=None, **values):
        """Runs the command of a problem as printed, at a terminal. Returns what it has printed.

        `on` is a node, or the server for a statement. `values` stand for the words in capitals.
        """
        __tracebackhide__ = True
        line = substitute(problem["command"], {"USER": "ops", "REASON": "test", **values})
        self.world.note("#", line)
        if not line.startswith("holdfast"):
            return on.sql(line)
        line = line.replace(" -C holdfast ", " ")  # the socket selects the node here
        program = shlex.join(map(str, (on or self.cluster.any()).command()))
        ended, screen = type_at_terminal(self.world, "bash", line=f'holdfast() {{ {program} "$@"; }}; {line}')
        assert ended == 0, f"{line} ended with status {ended}:\n{screen}"
        return screen

    def cure(self, problem, then=None, **options):
        """Obeys a problem, and waits for its end.

        Some commands only show the cause. Then `then` is given their output, and does what the advice says.
        """
        __tracebackhide__ = True
        output = self.obey(problem, **options)
        if then:
            then(output)
        self.expect_end(problem["kind"], problem["subject"])
        self.uncured.discard(problem["kind"])

    def expect_consequence(self, kind, cause, words):
        """Waits until `kind` is only a metric, and the text of the problem `cause` has these words for it."""
        __tracebackhide__ = True
        self.found.add(kind)
        wait_until(
            lambda: (
                f'kind="{kind}"' in self.cluster.leader().get("/metrics").text
                and not self.listed(kind)
                and words in (self.listed(cause) or {}).get("text", "")
            )
        )

    def expect_end(self, kind, subject=""):
        __tracebackhide__ = True
        wait_until(lambda: not self.listed(kind, subject), what=f"{kind} has ended")
        wait_for(lambda: [call[0] for call in self.hook.calls() if call[1] == kind and subject in call[2]][-1], "ends")
        wait_until(
            lambda: (
                not [
                    node
                    for node in self.cluster
                    if node.awake
                    and re.search(rf'kind="{kind}".*subject="[^"]*{re.escape(subject)}', node.get("/metrics").text)
                ]
            ),
            5,
        )


@pytest.fixture
def outputs(world, request):
    outputs = Outputs(world)
    yield outputs
    if not world.keep:  # a failed test need not have got to all its kinds
        assert not outputs.found or outputs.found == set(request.node.get_closest_marker("raises_problems").args)
        assert not outputs.uncured, "follow the advice with outputs.cure()"


def ops(cluster, *words, **options):
    return cluster.holdfast("source", *words, "--db-user", "ops", "--yes", **options)


def protect(world, cluster, *words, **options):
    source = world.server("source", config="read_only = ON", **options)
    source.sql("SET GLOBAL read_only = OFF")
    source.add_admin("ops")
    ops(cluster, "protect", source.address, *words)
    cluster.add_user("repl")
    return source


def candidate_of(world, cluster, source):
    candidate = world.replica(cluster[1], "candidate", config="read_only = ON")
    candidate.catch_up(source)
    cluster.holdfast("replica", "set", "--candidate", candidate.address, "--db-user", "ops", "--yes")
    return candidate


def manage(world, cluster, network=None):
    """Returns the only candidate of a source with automatic failover."""
    places = [{"place": network.place()} if network else {} for _ in range(2)]
    source = protect(world, cluster, gate=cluster, **places[0])
    candidate = world.replica(cluster[1], "candidate", gate=cluster, **places[1])
    candidate.catch_up(source)
    ops(cluster, "manage", candidate.address)
    cluster.wait_variable("failover", "^ready$")
    return candidate


@flavours(full=MYSQL)
@raises("source_stays_relaxed", "source_lost_writes", "server_lost_writes")
def test_a_relaxed_source_loses_its_guard_and_then_its_writes(world, outputs):
    cluster = outputs.new_cluster()
    manage(world, cluster)
    source = next(server for server in world.servers if server.address == cluster.variable("source"))
    cluster.holdfast("setting", "set", "failover=off")
    cluster.holdfast("setting", "set", "durability=cluster")
    cluster.wait_variable("source_durability", "relaxed")
    with frozen_guard(source):
        outputs.expect("source_stays_relaxed", source.address)
        cluster.any().sql(f"ALTER SERVER {source.port} DURABILITY LOST 'its binlog is encrypted'")
        problem = outputs.expect("source_lost_writes", source.address, "holdfast failover")
        assert [p["kind"] for p in cluster.json("status")["problems"]] == ["source_lost_writes"]
        outputs.cure(problem)
        outputs.expect("server_lost_writes", source.address, "holdfast replica add", seconds=120)


@flavours(full=MARIADB)
@raises("failover")
def test_an_automatic_failover(world, outputs):
    cluster = outputs.new_cluster()
    manage(world, cluster)
    source = next(server for server in world.servers if server.address == cluster.variable("source"))
    source.kill()
    outputs.cure(outputs.expect("failover", source.address, "holdfast alarm ack"))


@flavours(full=MARIADB)
@raises("no_barrier")
def test_a_source_without_a_barrier(world, outputs):
    cluster = outputs.new_cluster()
    source = protect(world, cluster, gate=cluster, barrier=False)
    candidate = world.replica(cluster[1], "candidate", gate=cluster)
    candidate.catch_up(source)
    ops(cluster, "manage", candidate.address)
    words = outputs.expect("no_barrier", source.address, "holdfast switchover")["command"].split()[1:]
    world.run("env", "-u", "HOLDFAST_DB_PASSWORD", *cluster.any().command(*words))
    outputs.expect_end("no_barrier")
    cluster.wait_variable("barrier", "^proven$")


@flavours(full=MARIADB)
@raises("server_volume")
def test_a_candidate_whose_volume_is_full(world, outputs):
    cluster = outputs.new_cluster()
    Volumes(world, separate=["redo"])
    candidate = manage(world, cluster)
    candidate.volumes.fill("redo")
    outputs.expect("server_volume", candidate.address)
    candidate.volumes.heal()
    outputs.expect_end("server_volume")


@flavours(full=MYSQL)
@raises("key_changed", "loss_accepted")
def test_a_changed_key_and_an_accepted_risk(world, outputs):
    cluster = outputs.new_cluster()
    protect(world, cluster).renew_key()
    outputs.cure(outputs.expect("key_changed", command="holdfast server trust"))
    cluster.holdfast("sql", "ALTER SERVER 7 READS FILTERED")
    cluster.holdfast("server", "clear", 7, "--accept-data-loss", "marked by mistake")
    outputs.expect("loss_accepted", command="holdfast alarm ack")


# ---- the members


@flavours(full=MARIADB)
@raises("disk_slow", "member_behind", "disk_hangs", "majority_cannot_write", "commits_stalled")
def test_disks_that_are_slow_or_hang(world, outputs):
    cluster = outputs.new_cluster(start=False)
    disks = {node: SickDisk(world, node) for node in cluster}
    cluster.start()
    source = protect(world, cluster)
    leader, (second, third) = cluster.leader(), cluster.followers()

    disks[second].slow(0.1)  # nothing is being committed
    outputs.expect("disk_slow", f"node {second.id}", "holdfast member list", leader)
    world.ledger.prepare(source)
    disks[second].slow(1.5)
    with world.load(source):
        outputs.expect("member_behind", f"node {second.id}", "holdfast member list", leader)
        assert leader.status()["survives"]["nodes"] == 0
    disks[second].hang()
    outputs.expect("disk_hangs", f"node {second.id}", "holdfast member replace", leader)
    leader.refused("cannot_lead", "member", "lead", second.id)
    disks[third].hang()
    blocked = outputs.expect("majority_cannot_write", "cluster", "holdfast source release", leader)
    waiting = world.background(source.sql, "CREATE DATABASE waits")
    stalled = outputs.expect("commits_stalled", source.address, "holdfast member list", leader)

    def repair_disks(_):
        waiting.result(30)
        disks[second].heal()
        disks[third].heal()

    outputs.cure(stalled, on=leader, then=lambda _: outputs.cure(blocked, on=leader, then=repair_disks))
    for kind in ("disk_hangs", "member_behind", "disk_slow"):
        outputs.expect_end(kind)


@flavours(full=MARIADB)
@raises("single_voter", "no_source", "not_a_member", "two_voters")
def test_a_cluster_that_is_being_set_up(world, outputs):
    cluster = outputs.new_cluster(2, start=False)
    first, second = cluster
    first.configure({"raft": {"initial_cluster": f"1@{first.raft_address}"}})
    second.configure({"raft": {"join": first.raft_address}})
    del second.config["raft"]["initial_cluster"]
    first.start()
    second.start()

    single = outputs.expect("single_voter", command="holdfast token create")
    no_source = outputs.expect("no_source", command="holdfast source protect")
    outside = outputs.expect("not_a_member", "node 2", "holdfast member add 2", node=second)

    outputs.cure(single, then=lambda _: outputs.cure(outside))
    outputs.expect("two_voters")
    source = world.server("source")
    source.add_admin()
    outputs.cure(no_source, HOST=source)


@pytest.mark.full
@raises("voters_cut_off")
def test_voters_that_reach_only_the_leader(world, outputs):
    network = world.network()
    cluster = outputs.new_cluster(places=[network.place() for _ in range(3)])
    leader = cluster.leader()
    network.cut(*cluster.followers())
    outputs.expect("voters_cut_off", node=leader)
    assert leader.status()["survives"]["nodes"] == 0
    network.heal()
    outputs.expect_end("voters_cut_off")


@flavours(full=MARIADB)
@raises("member_cannot_reach_candidate")
def test_a_voter_that_cannot_reach_the_candidate(world, outputs):
    network = world.network()
    cluster = outputs.new_cluster(places=[network.place() for _ in range(3)])
    candidate = manage(world, cluster, network)
    blind = cluster.followers()[0]
    network.cut(blind, candidate)
    outputs.expect("member_cannot_reach_candidate", f"node {blind.id}", "holdfast source repair")
    network.heal()
    outputs.expect_end("member_cannot_reach_candidate")


@pytest.mark.full
@raises("member_drained")
def test_a_drained_member(outputs):
    node = outputs.new_cluster()[2]
    node.sql("ALTER NODE DRAIN")
    outputs.expect("member_drained", "node 2", "holdfast undrain")
    node.sql("ALTER NODE UNDRAIN")
    outputs.expect_end("member_drained")


@flavours(full=MARIADB)
@raises("member_unreachable", "no_leader")
def test_nodes_that_are_down(world, outputs):
    cluster = outputs.new_cluster()
    source = protect(world, cluster)
    cluster[3].kill()
    outputs.expect("member_unreachable", "node 3", "holdfast member replace 3")
    cluster[2].kill()
    commit = world.background(source.sql, "CREATE DATABASE waits")
    problem = outputs.expect("no_leader", command="holdfast source release")
    assert outputs.listed("member_unreachable", "node 3")["command"] is None  # replacing needs a majority

    outputs.cure(problem, then=lambda _: (commit.result(30), cluster.start()))


@pytest.mark.full
@raises("member_awaited")
def test_a_member_that_does_not_come(world, outputs):
    cluster = outputs.new_cluster()
    cluster[3].kill()
    wait_until(lambda: cluster[1].holdfast("member", "replace", "3", "--no-wait", check=False).status == 0)
    outputs.expect("member_awaited", "node 3", "holdfast member remove 3", seconds=120)  # the hook waits for 60


@flavours(full=MARIADB)
@raises("member_cannot_reach_source")
def test_a_voter_that_cannot_log_in(world, outputs):
    certificate, key = world.certificate("source")
    source = world.server("source", options=[f"--ssl-cert={certificate}", f"--ssl-key={key}"])
    source.add_user("follower")
    cluster = outputs.new_cluster(start=False)
    for node in cluster:  # each node has a file of its own at the same path, and that of node 3 is wrong
        (node.dir / "ca.pem").symlink_to(world.certificate("stranger")[0] if node.id == 3 else certificate)
        node.wrapper = ["env", "-C", node.dir]
    cluster.start()
    if cluster.leader().id == 3:
        cluster.holdfast("member", "lead", "1")
    cluster.follow(source, "ssl_mode=verify_ca", "ssl_ca=/proc/self/cwd/ca.pem")
    outputs.expect("member_cannot_reach_source", "node 3")
    cluster.refused("cannot_lead", "member", "lead", 3)


@flavours(full=MARIADB)
@raises("member_fetching")
def test_a_member_that_fetches_files(world, outputs):
    cluster = outputs.new_cluster()
    source = world.protected_source(cluster)
    cluster.holdfast("setting", "set", "fetch_rate=512K")
    cluster[3].stop()
    source.sql("CREATE DATABASE big; CREATE TABLE big.t (b LONGBLOB)")
    for _ in range(30):  # more than the others keep in their log for a missing member
        source.sql("INSERT INTO big.t VALUES (REPEAT('x', 4 << 20))")
    cluster[3].start()
    outputs.expect("member_fetching", "node 3")


# ---- the source


@flavours(full=MARIADB, soak=ALL)
@raises("source_disk_hangs")
@pytest.mark.on_disk
def test_the_disk_of_the_source_hangs(world, outputs):
    cluster = outputs.new_cluster()
    source = world.server("source", config="innodb_flush_log_at_timeout = 12")
    source.stop()
    disk = SickDisk(world, source)
    source.start()
    source.add_admin("ops")
    ops(cluster, "protect", source.address)
    source.sql("CREATE DATABASE shop; CREATE TABLE shop.t (id INT PRIMARY KEY)")
    with source.connect() as session:  # a healthy server may keep changes in memory until their commit
        session.sql("BEGIN; INSERT INTO shop.t VALUES (1)")
        holds_for(lambda: not outputs.listed("source_disk_hangs"), 14)

    source.sql("SET GLOBAL innodb_flush_log_at_timeout = 1")
    disk.hang()
    waiting = world.background(source.sql, "INSERT INTO shop.t VALUES (2)")
    outputs.expect("source_disk_hangs", source.address)
    assert cluster.holdfast("status", "--check", check=False).status == 2 and not waiting.done()
    disk.heal()
    waiting.result(30)
    outputs.expect_end("source_disk_hangs")


@flavours(full=MYSQL, soak=BOTH)
@raises("commits_return_early", "no_proof")
def test_a_probe_returns_early_or_cannot_log_in(world, outputs):
    cluster = outputs.new_cluster()
    source = probed_source(world, cluster)
    wait_until(lambda: "A test commit had to wait" in outputs.browser.text(cluster.any()))
    with stray_ack(world, cluster, source):
        outputs.expect("commits_return_early", source.address)
    outputs.expect_end("commits_return_early")

    for user, host in source.sql("SELECT User, Host FROM mysql.user WHERE User LIKE 'holdfast_probe%'"):
        source.sql(f"DROP USER {user}@'{host}'")
    problem = outputs.expect("no_proof", source.address, "holdfast source repair")
    assert cluster.json("status")["protected"]
    outputs.cure(problem)


@flavours(full=MARIADB, soak=BOTH)
@raises("semi_sync_off", "unsafe_setting", "risky_setting", "loss_window")
def test_a_source_with_wrong_settings(world, outputs):
    cluster = outputs.new_cluster()
    source = world.protected_source(cluster)
    source.add_admin()
    source.sql("SET GLOBAL binlog_format = MIXED; SET GLOBAL rpl_semi_sync_source_wait_point = AFTER_COMMIT")
    cluster.holdfast("check", "--source", check=False)
    unsafe = outputs.expect("unsafe_setting", "wait_point", "SET ")
    outputs.expect("risky_setting", "binlog_format", "SET ")
    outputs.cure(unsafe, on=source)

    source.sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF; CREATE DATABASE unprotected")
    off = outputs.expect("semi_sync_off", source.address)
    outputs.expect("loss_window", source.address)
    outputs.cure(off)
    wait_until(lambda: outputs.listed("loss_window")["command"].startswith("holdfast alarm ack"))
    outputs.cure(outputs.listed("loss_window"))
    time.sleep(2)  # only one of the three nodes may tell of the end
    assert [call[0] for call in outputs.hook.calls() if call[1] == "loss_window"] == ["begins", "ends"]


@flavours(full=MARIADB)
@raises("short_timeout", "other_client", "unsafe_setting")
def test_a_protection_that_is_weakened(world, outputs):
    cluster = outputs.new_cluster()
    source = protect(world, cluster, "--semi-sync-timeout", "5s")
    outputs.cure(outputs.expect("short_timeout", source.address, f"holdfast source protect {source.address}"))

    source.add_user("repl")
    replica = world.replica(source, options=["--rpl-semi-sync-slave-enabled"])
    outputs.expect("other_client", source.address, "holdfast replica move")
    cluster.holdfast("check", "--source", check=False)
    outputs.cure(outputs.expect("unsafe_setting", "other_clients"), HOST=replica)

    source.sql("SET GLOBAL rpl_semi_sync_source_wait_point = AFTER_COMMIT")
    cluster.holdfast("check", "--source", check=False)
    wait_until(
        lambda: ["begins", "unsafe_setting"] in [call[:2] for call in outputs.hook.calls() if "wait_point" in call[2]]
    )
    cluster.holdfast("source", "stop", "--yes")
    assert wait_until(lambda: outputs.listed("source_stopped"))["command"].startswith("holdfast source protect")
    # The source's settings are unknown now, so its problems are not over.
    wait_until(lambda: not outputs.listed("unsafe_setting"))
    holds_for(lambda: "ends" not in [call[0] for call in outputs.hook.calls() if "wait_point" in call[2]], 10)


@flavours(full=MARIADB)
@raises("server_account")
def test_a_listed_server_without_an_account(world, outputs):
    """The cluster could not log in at that address."""
    cluster, source, other = outputs.new_cluster(), world.server("db1"), world.server("db2")
    for server in (source, other):
        server.add_admin()
    cluster.holdfast("source", "protect", source.address, "--db-user", "ops")
    cluster.holdfast("source", "stop", "--yes")
    cluster.holdfast("source", "set", f"host={source.address},{other.address}")
    cluster.holdfast("source", "start")
    problem = outputs.expect("server_account", other.address, "holdfast source repair")
    outputs.cure(problem)
    cluster.any().sql(f"CHECK LOGIN AT '{other.address}'")


@flavours(full=MYSQL, soak=BOTH)
@raises("source_stopped", "source_login_refused", "source_disconnected", "source_unreachable")
def test_a_source_that_is_not_followed(world, outputs):
    cluster = outputs.new_cluster()
    source = world.protected_source(cluster)
    source.add_admin()
    replica = candidate_of(world, cluster, source)

    def change_account(how):
        source.sql(f"SET sql_log_bin = 0; ALTER USER follower {how}")
        source.kill_sessions("USER = 'follower'")

    source.locally("ALTER USER follower IDENTIFIED BY 'an earlier one'")
    cluster.holdfast("source", "set", "password=-", input="an earlier one")
    change_account(f"IDENTIFIED BY '{PASSWORD}'")
    outputs.cure(outputs.expect("source_login_refused", source.address, "holdfast source set password=-"))

    change_account("ACCOUNT LOCK")
    outputs.expect("source_disconnected", source.address)
    change_account("ACCOUNT UNLOCK")

    cluster.holdfast("source", "stop", "--yes")
    outputs.cure(outputs.expect("source_stopped", source.address, "holdfast source protect"))

    cluster.wait_protected()
    source.kill()
    outputs.cure(outputs.expect("source_unreachable", source.address, "holdfast failover"))
    assert not replica.read_only


@flavours(full=MYSQL)
@raises("source_rejected", "commits_waiting")
def test_a_source_that_the_cluster_refuses(world, outputs):
    cluster = outputs.new_cluster()
    source = world.protected_source(cluster)
    source.add_admin("ops")

    def set_server_id(number):
        source.sql(f"SET GLOBAL server_id = {number}")
        source.kill_sessions("COMMAND LIKE 'Binlog Dump%'")

    set_server_id(cluster.setting("cluster_server_id"))
    rejected = outputs.expect("source_rejected", source.address)
    set_server_id(source.port)
    outputs.cure(rejected)
    cluster.wait_protected()

    set_server_id(cluster.setting("cluster_server_id"))
    wait_until(lambda: outputs.listed("source_rejected"))
    set_server_id(source.port)
    commit = world.background(source.sql, "CREATE DATABASE waits")
    # The hook hears of the end only when the cluster sees the source again.
    outputs.cure(
        outputs.expect("commits_waiting", source.address, "holdfast source release"),
        then=lambda _: (commit.result(30), ops(cluster, "protect", source.address)),
    )


@flavours(full=MARIADB)
@raises("catching_up", "settings_unchecked")
def test_a_source_that_is_slow(world, outputs):
    cluster = outputs.new_cluster()
    source = world.server("source")
    source.add_user("follower")
    source.sql("CREATE DATABASE big; CREATE TABLE big.t (b LONGBLOB)")
    for _ in range(15):
        source.sql("INSERT INTO big.t VALUES (REPEAT('x', 4 << 20))")
    cable = world.cable(source)
    cable.delay = 0.1
    for check in (
        "GLOBAL.rpl_semi_sync_master_enabled",
        "wait_point",
        "master_timeout",
        "wait_no_slave",
        "sync_binlog",
        "innodb_flush_log",
        "GLOBAL.binlog_format",
        "binlog_expire",
        "expire_logs_days",
        "SHOW GRANTS",
        "MASTER STATUS",
    ):
        cable.hold(matching=check)  # each check waits two seconds for its answer
    cluster.follow(source, "start=oldest")
    outputs.expect("settings_unchecked", source.address)
    outputs.expect("catching_up", source.address)


# ---- source changes


@flavours(full=MARIADB)
@raises("source_changing", "change_unfinished", "failover_hook_failed")
def test_a_failover_that_is_not_completed(world, outputs):
    announce = world.file("announce", f"#!/bin/sh\ntest -e {world.dir}/mended\n", 0o700)
    cluster = outputs.new_cluster(config={"failover": {"command": announce}})
    source = protect(world, cluster)
    candidate = candidate_of(world, cluster, source)
    cluster.holdfast("source", "repair", "--account", "remove")  # or the leader would end the change by itself
    failover = "failover", candidate.address, "--db-user", "ops", "--force", "--accept-data-loss=test"

    runner = world.start(*cluster[1].command(*failover), log="failover.log", env={"HOLDFAST_PAUSE_AFTER": "closed"})
    wait_until(lambda: runner.paused)
    runner.kill()
    unfinished = outputs.expect("change_unfinished", command="holdfast source repair")
    outputs.cure(outputs.expect("source_changing"), then=lambda _: outputs.cure(unfinished))

    if cluster.variable("source") != candidate.address:
        cluster.holdfast(*failover)
    outputs.expect("failover_hook_failed", seconds=120)
    # The other nodes take a problem as announced when they have listed it for four seconds.
    holds_for(lambda: outputs.listed("failover_hook_failed"), 10)
    cluster.holdfast("member", "lead")
    holds_for(lambda: ["ends", "failover_hook_failed"] not in [call[:2] for call in outputs.hook.calls()], 12)
    world.file("mended", "")
    outputs.expect_end("failover_hook_failed")
    assert [call[:2] for call in outputs.hook.calls()].count(["begins", "failover_hook_failed"]) == 1


@flavours(full=MARIADB, soak=MYSQL)
@raises("failover_not_possible", "server_condition", "server_refused")
def test_a_failover_that_would_not_work(world, outputs):
    cluster = outputs.new_cluster()
    candidate = manage(world, cluster)

    cluster.holdfast("setting", "set", "waive=writable")  # or the gate would answer the write first
    cluster.holdfast("setting", "set", "probe=off")  # or the next GTID would stop its replication
    cluster.holdfast("setting", "set", "verify_rate=0")  # or replica_differs would take its place before the hook runs
    candidate.sql("CREATE DATABASE only_here")
    assert candidate.address in outputs.expect("server_condition")["text"]
    outputs.expect_consequence("failover_not_possible", "server_condition", "a failover is not possible")
    cluster.refused("errant_transactions", "replica", "rejoin", candidate.address, "--db-user", "ops")
    outputs.expect("server_refused", command=f"holdfast replica add {candidate.address} --replace")
    cluster.holdfast("replica", "remove", candidate.address)
    outputs.expect("failover_not_possible", command="holdfast ")


@flavours(full=MARIADB)
@raises("privileged_account", "local_write")
def test_a_privileged_account_that_writes_on_a_replica(world, outputs):
    cluster = outputs.new_cluster()
    candidate = manage(world, cluster)
    world.servers[0].add_admin("web")
    privileged = outputs.expect("privileged_account", command="holdfast setting set administrators=")
    cluster.wait_variable("failover", "^ready$")
    candidate.sql("CREATE DATABASE only_here", user="web", password=PASSWORD)
    alarm = outputs.expect("local_write", candidate.address, f"holdfast check {candidate.address}")
    outputs.cure(alarm, then=lambda _: cluster.holdfast("alarm", "ack", alarm["alarm"]))
    outputs.cure(privileged, **{"NAME,...": f"{cluster.setting('administrators')},web".lstrip(",")})


@flavours(full=MARIADB)
@raises("host_blocked")
def test_a_source_that_blocks_a_host(world, outputs):
    network = world.network()
    place, proxy = network.place(), network.place()
    cluster = outputs.new_cluster(places=[place] * 3)
    source = protect(world, cluster, place=place, options=["--performance-schema=ON", "--max-connect-errors=2"])
    source.resolve_names(place, proxy)
    cluster.holdfast("source", "repair", "--account", "create", "--db-user", "ops")
    source.restart()
    for _ in range(3):
        give_up_login(proxy, source)
    source.sql(re.search("SET GLOBAL .*? = \\d+", outputs.expect("host_blocked", source.address)["action"])[0])
    outputs.expect_end("host_blocked")


@flavours(full=MARIADB)
@raises("replica_differs", "verification_stalled")
def test_servers_that_differ_or_cannot_be_compared(world, outputs):
    cluster = outputs.new_cluster()
    candidate = manage(world, cluster)
    source = next(server for server in world.servers if server is not candidate)
    cluster.holdfast("setting", "set", "verify_rate=0")
    source.sql(
        "CREATE DATABASE shop; USE shop; CREATE TABLE orders (id INT PRIMARY KEY); INSERT INTO orders VALUES (1);"
        "CREATE TABLE large ENGINE=MyISAM SELECT seq FROM seq_1_to_200000"
    )
    candidate.catch_up(source)
    cluster.holdfast("setting", "set", "verify_interval=1")
    cluster.holdfast("setting", "set", "verify_rate=50")
    assert "large" in outputs.expect("verification_stalled", candidate.address, "holdfast verify")["text"]
    source.sql("DROP TABLE shop.large")
    outputs.expect_end("verification_stalled")

    source.sql("SET sql_log_bin = 0; INSERT INTO shop.orders VALUES (2)")
    assert "Keep both" in outputs.expect("replica_differs", candidate.address, "holdfast verify")["action"]
    source.sql("SET sql_log_bin = 0; DELETE FROM shop.orders WHERE id = 2")
    cluster.holdfast("verify", candidate.address, "--db-user", "ops")
    outputs.expect_end("replica_differs")


@flavours(full=MARIADB)
@raises("failover_ended")
def test_automatic_failover_outside_managed_mode(world, outputs):
    cluster = outputs.new_cluster()
    manage(world, cluster)
    cluster.holdfast("setting", "set", "mode=protected")
    outputs.cure(outputs.expect("failover_ended", "cluster", "holdfast source manage"))
    cluster.wait_variable("failover", "^ready$")


@flavours(full=MARIADB, soak=MYSQL)
@raises("writes_down", "writes_slow")
def test_locks_keep_clients_from_writing(world, outputs):
    cluster = outputs.new_cluster()
    source = world.protected_source(cluster)
    source.locally("GRANT PROCESS ON *.* TO follower")
    cluster.holdfast("member", "lead")  # the privilege applies to new sessions
    with world.load(source, clients=1), source.connect() as backup:
        backup.sql("FLUSH TABLES WITH READ LOCK")
        down = outputs.expect("writes_down", source.address, "SHOW PROCESSLIST")
        assert "|Writes are down|" in outputs.browser.text(cluster.any())
        outputs.cure(down, on=source, then=lambda _: backup.sql("UNLOCK TABLES; LOCK TABLES hf_load.commits READ"))
        outputs.expect("writes_slow", source.address, "SHOW PROCESSLIST")
        backup.sql("UNLOCK TABLES")
        outputs.expect_end("writes_slow")


@flavours(full=MARIADB, soak=MYSQL)
@raises("source_read_only")
def test_a_source_without_a_gate_that_restarts_read_only(world, outputs):
    cluster = outputs.new_cluster()
    source = protect(world, cluster)
    source.restart()
    outputs.cure(outputs.expect("source_read_only", source.address, "holdfast source repair"))
    assert not source.read_only
    cluster.wait_protected()


@flavours(full=MARIADB)
@raises("server_detached", "second_source")
def test_an_old_source_that_takes_writes(world, outputs):
    cluster = outputs.new_cluster()
    source = protect(world, cluster)
    candidate = candidate_of(world, cluster, source)
    source.kill()
    cluster.wait_variable("source_phase", "off|wait|connecting|preparing")
    cluster.holdfast("failover", candidate.address, "--db-user", "ops", "--yes", "--accept-data-loss=test")
    detached = outputs.expect("server_detached", source.address, f"holdfast replica rejoin {source.address}")
    candidate.pause()
    wait_until(lambda: not outputs.listed("server_detached")["command"], what="no rejoin is advised without a source")
    candidate.resume()
    source.start("--read-only=OFF")
    second = outputs.expect("second_source", source.address, "holdfast check")
    source.sql(re.search(r"SET GLOBAL \w+ = ON", second["action"])[0])
    outputs.cure(second)
    outputs.cure(detached)


@flavours(full=MARIADB)
@raises("replica_stopped", "replica_stranded", "member_unreachable")
def test_replicas_that_get_or_apply_nothing(world, outputs):
    cluster = outputs.new_cluster()
    known = candidate_of(world, cluster, protect(world, cluster))
    unknown = world.replica(cluster[3])

    def replicas_seen_by(node):
        return sum(row["role"] != "source" for row in node.json("server", "list"))

    wait_for(lambda: replicas_seen_by(cluster.leader()), 2)

    known.sql("STOP REPLICA SQL_THREAD")
    outputs.expect("replica_stopped", known.address)
    wait_until(lambda: all(replicas_seen_by(node) == 2 for node in cluster))
    cluster[3].kill()
    outputs.expect_consequence("replica_stranded", "member_unreachable", f"server_id {unknown.port}")
    outputs.expect("member_unreachable", "node 3", "holdfast replica move")
    unknown.replicate_from(cluster[2])
    wait_for(lambda: outputs.listed("member_unreachable")["command"], "holdfast member replace 3")


@flavours(full=MARIADB)
@raises("proxy_outdated")
def test_a_proxy_that_does_not_know_a_new_candidate(world, outputs):
    cluster = outputs.new_cluster()
    source = protect(world, cluster)

    def report_like_haproxy():
        while not world.closing.wait(2):
            cluster[1].get(f"/proxy/report?knows={source.address}")

    candidate = candidate_of(world, cluster, source)
    world.supervise(report_like_haproxy)
    assert (
        candidate.address in outputs.expect("proxy_outdated", command="holdfast generate haproxy", seconds=120)["text"]
    )


@flavours(full=MARIADB)
@raises("proxy_outdated")
def test_a_proxy_that_does_not_know_the_source(world, outputs):
    cluster = outputs.new_cluster()
    source = protect(world, cluster)
    candidate = candidate_of(world, cluster, source)

    known = [candidate.address]

    def report_like_haproxy():
        while not world.closing.wait(2):
            with contextlib.suppress(OSError):  # the node is restarted below
                cluster[1].get(f"/proxy/report?knows={known[-1]}")

    world.supervise(report_like_haproxy)
    problem = outputs.expect("proxy_outdated", command="holdfast generate haproxy", seconds=120)
    assert source.address in problem["text"]
    for node in cluster:  # the configuration lists only the nodes that other machines can ask
        node.stop()
        node.configure({"http": {"listen": node.http_address.replace("127.0.0.1", "0.0.0.0")}})
        node.https = True
        node.start()
    wait_until(lambda: outputs.listed("proxy_outdated") and not outputs.listed("member_unreachable"))
    outputs.cure(
        problem, then=lambda configuration: known.append(re.search(r"set-query knows=(\S+)", configuration)[1])
    )


@flavours(full=MARIADB)
@raises("job_fails")
def test_a_leader_that_cannot_check_the_servers_is_not_ready(world, outputs):
    cluster = outputs.new_cluster()
    manage(world, cluster)
    certificates = cluster.holdfast("member", "certificates").out
    ca = world.file("ca.pem", certificates)
    cluster.holdfast("source", "set", "ssl_mode=preferred", f"ssl_ca={ca}")
    cluster.wait_variable("failover", "^ready$")

    ca.unlink()
    outputs.expect("job_fails", "check")
    assert cluster.variable("failover") == "not possible"
    world.file("ca.pem", certificates)
    outputs.expect_end("job_fails")


@flavours(full=MARIADB)
def test_nobody_is_told_to_free_the_commits_of_a_source_that_is_being_replaced(world, protected):
    cluster, old = protected.cluster, protected.source
    protected.wait_rewindable()  # the monitor has seen the source protected, and goes on watching it
    old.sql("CREATE DATABASE d; CREATE TABLE d.t (i INT PRIMARY KEY)")
    cluster.holdfast("source", "repair", "--account", "remove")  # so the leader cannot finish the change
    world.start(
        *cluster[1].command(*protected.ops_words("failover", protected.heir, "--force", "--accept-data-loss=test")),
        env={"HOLDFAST_PAUSE_AFTER": "closed"},
        log="promote.log",
    )
    wait_for(lambda: protected.change()["step"], "closed")
    world.background(old.sql, "INSERT INTO d.t VALUES (2)")
    commands = wait_until(
        lambda: [
            row["Command"] for row in cluster.leader().rows("SHOW PROBLEMS LOCAL") if row["Kind"] == "commits_waiting"
        ]
    )
    assert commands == ["holdfast history"]


# ---- replicas


@flavours(full=MARIADB)
@raises("hold_at_risk", "hold_given_up")
def test_a_reader_stays_away_for_too_long(world, outputs):
    cluster = outputs.new_cluster()
    source = world.protected_source(cluster)
    cluster.holdfast("user", "set", "repl", "--hold", "7d")
    replica = world.replica(cluster[2])
    wait_until(lambda: [row["state"] for row in cluster.json("user", "holds")] == ["connected"])
    replica.sql("STOP REPLICA")
    source.sql("FLUSH BINARY LOGS")
    held = wait_until(lambda: cluster.json("user", "holds")[0]["bytes"])
    cluster.holdfast("user", "set", "repl", "--hold-max", held + 1)
    outputs.expect("hold_at_risk", f"repl@% server_id {replica.port}", command="holdfast user holds")
    cluster.holdfast("user", "set", "repl", "--hold", "1s")
    alarm = outputs.expect("hold_given_up", f"repl@% server_id {replica.port}", command="holdfast alarm ack")
    outputs.expect_end("hold_at_risk")
    outputs.cure(alarm)


@flavours(full=MYSQL, soak=BOTH)
@raises("errant_replica", "replica_refused", "files_held")
def test_replicas_with_trouble(world, outputs):
    cluster = outputs.new_cluster()
    source = world.protected_source(cluster)
    replica = world.replica(cluster[2])
    replica.catch_up(source)

    replica.sql("STOP REPLICA")
    for setting in ("replica_holds_most=1K", "binlog_expire_logs_seconds=1"):
        cluster.holdfast("setting", "set", setting)
    for number in range(8):
        source.sql(f"CREATE DATABASE d{number}; FLUSH BINARY LOGS")
    # For a minute after its start a node keeps all files, whatever its replicas need.
    outputs.expect("files_held", command="holdfast log purge --to mysql-bin.", seconds=150)

    replica.replicate_from(cluster[2], password="old")
    outputs.expect("replica_refused", "node 2 repl@127.0.0.1")
    replica.replicate_from(cluster[3])  # node 2 hears nothing of it
    outputs.expect_end("replica_refused")

    replica.catch_up(source)
    replica.sql("STOP REPLICA; CREATE DATABASE errant")
    replica.sql(
        "CHANGE MASTER TO MASTER_USE_GTID = current_pos; START REPLICA" if replica.is_mariadb else "START REPLICA"
    )
    outputs.expect("errant_replica", command="holdfast check")


@flavours(full=MARIADB)
@raises("member_repairing", "election_blocked", "commits_lost")
def test_a_damaged_log(world, outputs):
    cluster = outputs.new_cluster()
    world.protected_source(cluster)
    leader, (damaged, third) = cluster.leader(), cluster.followers()
    for node in (third, leader, damaged):
        node.kill()
    damage_end_of_log(damaged, "flip")
    damaged.start()
    outputs.expect("member_repairing", f"node {damaged.id}", seconds=120)
    third.start()
    outputs.cure(outputs.expect("election_blocked", f"node {damaged.id}", "holdfast member accept-loss"), on=damaged)
    outputs.cure(outputs.expect("commits_lost", command="holdfast alarm ack"))


# ---- a node's own problems, seen from another node


@flavours(full=MARIADB)
@raises("old_secrets")
def test_secrets_that_a_removed_node_knew_and_a_rotation_that_is_half_done(world, outputs):
    cluster = outputs.new_cluster(4)
    protect(world, cluster)
    cluster.holdfast("member", "remove", 4)
    cluster[4].kill()
    wait_until(lambda: cluster[1].sql("ALTER CLUSTER CERTIFICATES PREPARE"))
    outputs.expect("old_secrets", "node 2", "holdfast rotate certificates")
    outputs.cure(outputs.expect("old_secrets", "cluster", "holdfast rotate all"))
    wait_until(lambda: not outputs.listed("old_secrets"))


@flavours(full=MARIADB)
@raises("damaged_file", "certificate_expiring", "password_unreadable")
def test_a_node_with_bad_files(world, outputs):
    cluster = outputs.new_cluster()
    source = world.protected_source(cluster)
    source.sql("FLUSH BINARY LOGS; CREATE DATABASE later")
    cluster[2].wait_files_equal(source)
    cluster.holdfast("setting", "set", "scrub_interval=0")
    for node in cluster:  # with an intact copy, the node would repair its file at once
        node.wait_files_equal(source)
        flip(node.binlogs()[-2], 300)
    cluster[2].holdfast("log", "verify", check=False)
    damaged = outputs.expect("damaged_file", "node 2", "holdfast log verify", seconds=120)
    assert cluster[1].get("/protected").status == 200
    assert cluster[1].holdfast("status", "--check", check=False).status == 2
    for node in (cluster[1], cluster[3]):
        flip(node.binlogs()[-2], 300)
    outputs.cure(damaged, on=cluster[1])

    for node in cluster:
        node.stop()
    world.file("members-secret", secrets.token_urlsafe(32))
    world.run(
        "openssl",
        "req",
        "-x509",
        "-newkey",
        "rsa:2048",
        "-nodes",
        "-subj",
        "/CN=node",
        "-days",
        "5",
        "-keyout",
        world.dir / "short.key",
        "-out",
        world.dir / "short.pem",
        quiet=True,
    )
    cluster[3].configure({"mysql": {"ssl_cert": world.dir / "short.pem", "ssl_key": world.dir / "short.key"}})
    cluster.start()
    outputs.expect("certificate_expiring", "node 3 clients")
    outputs.expect("password_unreadable", "node 2 source", "holdfast source set password=-")
    outputs.expect("password_unreadable", "node 2 accounts", "holdfast user passwd repl@")
    assert outputs.listed("source_login_refused")["command"] == "holdfast source set password=-"

    cluster[3].stop()  # the remedy is a restart, and the hook hears of the end all the same
    del cluster[3].config["mysql"]["ssl_cert"], cluster[3].config["mysql"]["ssl_key"]
    cluster[3].start()
    outputs.expect_end("certificate_expiring")


@pytest.mark.full
@raises("disk_almost_full")
def test_a_disk_that_is_almost_full(world, outputs):
    cluster = outputs.new_cluster(start=False)
    disk = SmallDisk(world, cluster[3])
    cluster.start()
    disk.fill()
    outputs.expect("disk_almost_full", "node 3", "holdfast log purge")
    disk.empty()
    outputs.expect_end("disk_almost_full")


@flavours(full=MARIADB)
@raises("out_of_room")
def test_a_cluster_beyond_its_budget_on_shared_disks_that_are_nearly_full(world, outputs):
    cluster = outputs.new_cluster(start=False)
    disks = [SmallDisk(world, node) for node in cluster]
    cluster.start()
    source = world.protected_source(cluster)
    cluster.holdfast("setting", "set", "disk_budget=1")
    cluster.holdfast("member", "lead", 1, check=False)  # with a full disk it counts its neighbours at once
    for disk in disks:
        disk.share()
    with world.load(source, pause=0.1):
        disks[0].fill(0.01)  # a quiet Raft log frees 16 MB, which must not make room again
        holds_for(lambda: not outputs.listed("out_of_room"), 5)  # the other two are a majority
        readiness = cluster[3].rows("SHOW CLUSTER READINESS")
        assert [row["Id"] for row in readiness if row["Trouble"]] == [1], "a drain must not count on it"
        disks[1].fill(0.01)
        problem = outputs.expect("out_of_room", source.address, "holdfast -C holdfast log purge")
        assert "stopped reading" in cluster.json("status")["protected_but"]
        source.kill()  # a link that does not read has to notice this, too
        wait_until(lambda: outputs.listed("source_unreachable"), 15)
        source.start()
        wait_until(lambda: outputs.listed("out_of_room"))
        outputs.cure(problem, then=lambda _: disks[1].empty())
        world.ledger.wait_commits()


@flavours(full=BOTH)
@raises("replica_not_served")
def test_a_replica_that_waits_for_a_file_which_never_comes(world, outputs):
    cluster = outputs.new_cluster()
    source = world.protected_source(cluster)
    replica = world.server("replica")
    replica.replicate_from(cluster[2], at=("mysql-bin.000900", 4))
    outputs.expect("replica_not_served", f"node 2 repl server_id {replica.port}")
    assert replica.replica_status()["Last_IO_Errno"] == 0
    replica.replicate_from(cluster[2])
    replica.catch_up(source)
    outputs.expect_end("replica_not_served")


@pytest.mark.parametrize("duplicates", ["refused", "ignored"])
@flavours(full=MARIADB)
@raises("replica_not_served")
def test_a_replica_that_waits_for_a_gtid_which_never_comes(world, outputs, duplicates):
    """Either nobody can judge it, and each of its dumps is closed; or the source would let it wait too."""
    cluster = outputs.new_cluster()
    source = world.protected_source(cluster)
    replica = world.server("replica", options=["--gtid-ignore-duplicates"] * (duplicates == "ignored"))
    if duplicates == "refused":
        source.sql("SET gtid_seq_no = 200; CREATE DATABASE later")
        source.kill()
    replica.sql("SET GLOBAL gtid_slave_pos = '0-7-100'")
    replica.replicate_from(cluster[2])
    if duplicates == "ignored":
        wait_until(lambda: cluster[2].sql("SHOW REPLICAS") and replica.replica_status()["Source_Log_File"])
        source.sql("SET gtid_seq_no = 200; CREATE DATABASE later")
    assert "0-7-100" in outputs.expect("replica_not_served", "node 2")["text"]


@flavours(full=MARIADB)
@raises("replica_waits_for_archive")
def test_a_replica_whose_file_the_archive_does_not_deliver(world, outputs):
    cluster = outputs.new_cluster()
    source = world.protected_source(cluster)
    uploads = Uploads(world, cluster).set()
    source.sql("FLUSH BINARY LOGS")
    cluster[1].wait_files_equal(source)
    uploads.wait_caught_up()
    cluster.holdfast("log", "purge", "--to", source.binlogs()[-1].name)
    segment = next(uploads.dir.glob("*/segments/*/*/*.zst"))
    away = segment.rename(world.dir / "segment")
    replica = world.replica(cluster[2])
    outputs.expect("replica_waits_for_archive", "node 2", "holdfast archive verify")
    away.rename(segment)
    replica.catch_up(source)
    outputs.expect_end("replica_waits_for_archive")


@flavours(full=MARIADB)
@raises("archive_gap")
def test_a_file_is_purged_before_it_is_archived(world, outputs):
    s3, cluster = world.s3(), outputs.new_cluster()
    source = world.protected_source(cluster)
    cluster.holdfast("archive", "set", s3.url, *s3.options)
    s3.proxy.fail()
    source.sql("FLUSH BINARY LOGS; FLUSH BINARY LOGS")
    cluster[1].wait_files_equal(source)
    cluster.holdfast("log", "purge", "--to", source.binlogs()[-1].name, "--force")
    outputs.cure(outputs.expect("archive_gap", "archive", "holdfast alarm ack"))


@flavours(full=MARIADB)
@raises("archive_behind", "archive_stalled", "archive_unreachable")
def test_an_archive_that_refuses_everything(world, outputs):
    s3, cluster = world.s3(), outputs.new_cluster()
    source = world.protected_source(cluster)
    uploads = Uploads(world, cluster, s3).set()
    uploads.wait_caught_up()
    shown = cluster.any().status()["archive"]
    page = outputs.browser.text(cluster[1])
    assert all(
        shown[second].replace("T", " ").rstrip("Z") in page for second in ("first_recoverable", "last_recoverable")
    )

    s3.proxy.fail(status=403, code="AccessDenied")
    with world.load(source):
        assert "AccessDenied" in outputs.expect("archive_behind", command="holdfast archive show")["text"]
        outputs.expect("archive_unreachable", "node 3")
    stalled = outputs.expect("archive_stalled", seconds=90)
    assert stalled["severity"] == "critical"
    outputs.cure(stalled, then=lambda _: s3.proxy.mend())
    outputs.expect_end("archive_unreachable")
    uploads.check()


@flavours(full=MARIADB)
@raises("backup_failed", "backup_overdue", "backup_damaged")
def test_backups_that_fail_stop_and_decay(world, outputs):
    cluster = outputs.new_cluster()
    source = world.protected_source(cluster)
    uploads = Uploads(world, cluster).set()
    cluster.holdfast("setting", "set", "backup_from_source=on")
    cluster.holdfast("setting", "set", "backup_interval=1")
    assert not outputs.listed("backup_overdue")
    cluster.refused("program_failed", *backup_words(source, "--command", "false"))
    outputs.expect("backup_failed", command="holdfast backup create")

    backup = create_backup(world, cluster, source)["id"]
    assert not outputs.listed("backup_failed")
    outputs.expect("backup_overdue", command="holdfast backup create")
    assert "Last rehearsal" in outputs.browser.text(cluster[1])
    assert re.search(r"(?m)^holdfast_backup_last_timestamp_seconds", cluster.leader().get("/metrics").text)

    (uploads.dir / uploads.keys("/backups/")[0]).write_text("decayed")
    cluster.refused("backup_damaged", "backup", "verify")
    outputs.expect("backup_damaged", command=f"holdfast backup delete {backup}")


@flavours(full=MARIADB)
@raises("archive_paused", "archive_differs")
def test_an_archive_that_has_what_a_recovered_cluster_lacks(world, outputs):
    s3, cluster = world.s3(), outputs.new_cluster()
    source = world.protected_source(cluster)
    heir = world.replica(cluster[3], "heir")
    heir.catch_up(source)
    uploads = Uploads(world, cluster, s3).set()
    uploads.wait_caught_up()
    cluster[3].kill()
    heir.sql("STOP REPLICA")
    source.sql("INSERT INTO hf_load.commits VALUES (1, 0, 'only in the archive')")
    uploads.wait_caught_up()
    source.kill()
    uploads.recover_from(cluster[3])
    paused = outputs.expect("archive_paused", command="holdfast archive set")
    assert not uploads.program(cluster[3])
    outputs.cure(paused, URL=shlex.join(map(str, [s3.url, *s3.options])))
    before = s3.sizes()

    cluster.holdfast("source", "stop", "--yes")
    cluster.follow(heir)
    differs = outputs.expect("archive_differs", command="holdfast archive set")
    assert s3.sizes() == before

    elsewhere = world.dir / "elsewhere"
    elsewhere.mkdir()
    outputs.cure(differs, NEW_URL=f"file://{elsewhere}")
    uploads.wait_caught_up()


# ---- the list as a whole


@flavours(full=MARIADB)
def test_a_silent_leader_is_never_an_empty_list(world):
    cluster = world.cluster()
    world.protected_source(cluster)
    leader, follower = cluster.leader(), cluster.followers()[0]
    wait_for(lambda: follower.rows("SHOW PROBLEMS"), [])
    leader.pause()
    assert "no_leader" in [row["Kind"] for row in follower.rows("SHOW PROBLEMS")]


@pytest.mark.quick
def test_every_kind_has_a_test():
    raised = {
        kind
        for test in globals().values()
        if callable(test) and hasattr(test, "__code__")
        for mark in getattr(test, "pytestmark", [])
        if mark.name == "raises_problems"
        for kind in mark.args
    }
    assert EFFECTS and raised == set(EFFECTS), "give each kind a test with @raises in this file"
