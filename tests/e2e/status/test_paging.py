"""Every automatic failover notifies the operator, routine work does not, and status is true meanwhile."""

import contextlib
import json
import re
import threading
import time

import pytest

from harness import BOTH, MARIADB, MYSQL, Unattended, flavours, holds_for, now, wait_for, wait_until
from harness.probe import wait_proofs

from .test_alerts import Prometheus

pytestmark = pytest.mark.background


def busy(world, **options):
    topology = Unattended(world, **options)
    wait_proofs(topology.cluster)
    for server in topology.servers:
        topology.load(server, clients=1)
    topology.ledger.wait_commits(10)
    wait_for(lambda: topology.cluster.json("status")["problems"], [])
    return topology


@contextlib.contextmanager
def watching(cluster, *words):
    """Runs a command on all nodes in turn. Yields the list of results from nodes that ran throughout."""
    results, stop = [], threading.Event()

    def watch():
        while not stop.wait(0.1):
            for node in cluster:
                process, was_awake = node.process, node.awake
                result = node.holdfast(*words, check=False, quiet=True)
                if was_awake and node.awake and node.process is process and result.out:
                    results.append(result)

    thread = threading.Thread(target=watch)
    thread.start()
    try:
        yield results
    finally:
        stop.set()
        thread.join()
    assert results


@contextlib.contextmanager
def nobody_is_paged(topology):
    """Prometheus has the rules with their real times. Afterwards the cluster has to be healthy again."""
    cluster, prometheus = topology.cluster, Prometheus(topology.world, topology.cluster, hurried=False)
    wait_until(lambda: [call[0] for call in topology.pager.calls()].count("ends") * 2 == len(topology.pager.calls()))
    before = len(topology.pager.calls())
    with watching(cluster, "status", "--check") as checks:
        yield checks
        topology.wait_whole()
        wait_for(lambda: cluster.json("status")["problems"], [])
        time.sleep(4)  # holdfast-watch looks every two seconds
    print(*dict.fromkeys(re.sub(r" since \S+", "", check.out) for check in checks), sep="")
    assert [check.out for check in checks if check.status > 1 or "protected: no" in check.out] == []
    assert topology.pager.calls()[before:] == []
    assert prometheus.query('last_over_time(ALERTS{alertstate="firing"}[1h])') == []
    assert cluster.json("alarm", "list") == []


# ---- failovers


@pytest.mark.alone
@flavours(full=MARIADB, soak=MYSQL)
def test_every_automatic_failover_is_reported_although_it_heals_at_once(world):
    topology = busy(world, pager=True)
    cluster, prometheus = topology.cluster, Prometheus(world, topology.cluster)
    for count, with_leader in (1, False), (2, True):  # the first alarm is not acknowledged, and must block nothing
        old, leader, began = topology.source, cluster.leader(), now()
        old.kill()
        if with_leader:
            wait_until(
                lambda: (
                    [
                        row["Step"] in ("writable", "done")
                        for row in leader.rows("SHOW SOURCE CHANGES")
                        if row["Old"] == old.address
                    ]
                    == [True]
                )
            )
            leader.kill()
            leader.start()
        topology.wait_failover()
        topology.wait_whole()
        wait_until(lambda: ["begins", "failover", old.address] in [call[:3] for call in topology.pager.calls()])
        for node in cluster:
            assert f"\nholdfast_failovers_total {count}\n" in node.get("/metrics").text
        change = cluster.json("history")[0]
        assert change["cause"] == "the source's process ended"
        if not with_leader:
            assert abs(change["writes_down_ms"] / 1000 - world.ledger.longest_outage(began)) < 0.5
    assert [alarm["kind"] for alarm in cluster.json("alarm", "list")] == ["failover"] * 2
    text = cluster.holdfast("history").out
    assert re.search(r"automatic failover +done +\d+\.\d s ", text) and change["cause"] in text
    prometheus.expect("HoldfastFailover", seconds=0)
    assert cluster.holdfast("status", "--check", check=False).status == 1
    topology.acknowledge_failovers()
    wait_for(lambda: cluster.holdfast("status", "--check", check=False).status, 0)
    topology.check_all_equal()


@flavours(full=BOTH)
def test_status_does_not_contradict_a_source_whose_machine_is_off(world):
    network = world.network()
    topology = busy(world, network=network)
    cluster, old = topology.cluster, topology.source
    topology.set("failover_after=8")  # the link times out before that, and the voters fail to log in one by one
    with watching(cluster, "--format", "json", "status") as results:
        began = now()
        network.unplug(old)
        topology.wait_failover()
    seen = [json.loads(result.out) for result in results]
    assert not [s for s in seen if "member_cannot_reach_source" in [p["kind"] for p in s["problems"] or []]]
    assert not [
        s
        for s in seen
        if s["source"]["failover"] == "not possible"
        and s["source"]["address"] == old.address
        and not s["source"]["change"]
    ]
    change = cluster.json("history")[0]
    assert change["cause"] == "the source did not answer"
    assert abs(change["writes_down_ms"] / 1000 - world.ledger.longest_outage(began)) < 1


@flavours(full=MARIADB)
def test_a_frozen_source_is_not_said_to_be_back(world):
    """The failover is due before the leader's stream times out."""
    topology = busy(world)
    topology.set("failover_after=2")
    with watching(topology.cluster, "status") as results:
        topology.source.pause()
        topology.wait_failover()
    assert "is back" not in "".join(result.out for result in results) + topology.cluster.log_text()


@flavours(full=MYSQL)
def test_the_journal_has_a_failover_in_a_few_lines_and_the_end_of_each_verification(world):
    topology = busy(world)
    cluster, node = topology.cluster, topology.cluster.followers()[0]
    node.stop()
    node.wrapper = ["env", f"JOURNAL_STREAM={node.log.stat().st_dev}:{node.log.stat().st_ino}"]
    node.start()
    topology.set("verify_interval=1")
    # A node that has just started hands the leadership back if it has not heard from the source yet.
    wait_until(
        lambda: (
            (cluster.leader() is node or cluster.holdfast("member", "lead", node.id))
            and f"a pass has ended server={topology.heir.address} result=verified" in node.log_text()
        )
    )
    topology.set("verify_rate=0")
    topology.wait_whole()
    before = len(node.log_text())
    topology.switch_off(topology.source)
    topology.wait_failover()
    lines = node.log_text()[before:].splitlines()
    print(*lines, sep="\n")
    assert all(re.match("(INFO|WARN) ", line) for line in lines)
    story = dict.fromkeys(
        re.sub("; retrying .*", "", line) for line in lines if re.search(" main: (source|failover):", line)
    )
    assert len(story) <= 14 and not [line for line in story if "> " in line]
    assert re.search("process ended.*writes_down_ms=", "".join(story))


@flavours(full=MARIADB)
def test_a_long_error_of_a_failover_ends_after_a_whole_word(world):
    topology = Unattended(world)
    cluster = topology.cluster
    topology.set("failover=off")
    for server in topology.heir, topology.third:
        server.sql(
            "STOP REPLICA; SET GLOBAL replicate_ignore_db = 'scratch', GLOBAL slave_exec_mode = IDEMPOTENT, "
            "GLOBAL gtid_domain_id = 7, GLOBAL tx_read_only = ON, GLOBAL binlog_format = MIXED, "
            "GLOBAL binlog_checksum = NONE; CHANGE REPLICATION SOURCE TO SOURCE_DELAY = 600"
        )
    topology.switch_off(topology.source)
    topology.set("failover=auto")
    cluster.wait_variable("failover_reason", "^there is no candidate")
    shown = cluster.leader().variables()["failover_reason"]
    assert shown.endswith(" ...") and shown.removesuffix("...") in cluster.log_text()


# ---- routine work


@flavours(full=BOTH)
def test_a_rolling_restart_a_drill_and_a_stop_of_the_source_page_nobody(world):
    topology = busy(world, pager=True)
    cluster = topology.cluster
    with nobody_is_paged(topology):
        for _ in range(2):
            for node in sorted(cluster, key=lambda node: node is not cluster.leader()):
                node.stop()
                node.start()
                wait_until(lambda: node.get("/voter").status == 200)
        topology.wait_whole()
        cluster.holdfast("switchover", "--drill", "--yes")
        topology.wait_whole()
        old = topology.source
        old.stop()
        topology.switch_on(old)
    assert [(change["kind"], change["cause"]) for change in cluster.json("history")] == [
        ("switch", "the source's service was stopped"),
        ("switch", "an operator asked for it"),
    ]


def only_one_candidate(world):
    topology = busy(world, pager=True)
    topology.ops("set", topology.third, "--no-candidate")
    return topology


@flavours(full=MYSQL, soak=MARIADB)
def test_a_reboot_of_the_only_candidate_pages_nobody(world):
    topology = only_one_candidate(world)
    with nobody_is_paged(topology) as checks:
        began = now()
        topology.heir.stop()
        time.sleep(55 - (now() - began))
        assert "a failover is not possible" in checks[-1].out and checks[-1].status == 1
        topology.switch_on(topology.heir)
        topology.heir.wait_up()


@flavours(full=MYSQL, soak=MARIADB)
def test_a_long_alter_pages_nobody_and_does_not_prevent_a_failover(world):
    """A reader of the candidate keeps the ALTER waiting there, as a large table would."""
    topology = only_one_candidate(world)
    cluster, candidate = topology.cluster, topology.heir
    topology.source.sql("CREATE TABLE hf_load.large (id INT PRIMARY KEY)")
    candidate.catch_up(topology.source)

    @contextlib.contextmanager
    def altering(column):
        with candidate.connect() as reader:
            reader.sql("BEGIN; SELECT * FROM hf_load.large")
            topology.source.sql(f"ALTER TABLE hf_load.large ADD {column} INT")
            cluster.wait_variable("failover_reason", "lags")
            yield

    with nobody_is_paged(topology) as checks, altering("a"):
        holds_for(lambda: cluster.variable("failover") != "not possible", 30)
    assert {check.status for check in checks} == {0}
    topology.source.restarts_itself = False  # a source that returns before the candidate has caught up stays the source
    with altering("b"):
        topology.source.kill()
        topology.wait_failover()


# ---- a loss window


@flavours(full=MYSQL)
def test_an_open_loss_window_counts_its_transactions(world):
    cluster = world.cluster()
    source = world.protected_source(cluster)
    cluster.wait_protected()
    source.sql("CREATE DATABASE protected")
    source.sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF; CREATE DATABASE shop")

    def counted():
        (text,) = [p["text"] for p in cluster.json("status")["problems"] if p["kind"] == "loss_window"] or [""]
        return int(re.search(r"(\d+) so far", text)[1]) if "so far" in text else 0

    first = wait_until(counted)
    source.sql("CREATE TABLE shop.t (id INT);" + "INSERT INTO shop.t VALUES (1);" * 99)
    wait_until(lambda: 100 <= counted() - first < 110, 10)  # probes count too


@flavours(full=BOTH)
def test_switchovers_on_an_idle_database_page_nobody(world):
    """No commit shows that the new source is writable, until the next probe."""
    topology = Unattended(world, pager=True, http=True)
    wait_proofs(topology.cluster)
    wait_for(lambda: topology.cluster.json("status")["problems"], [])
    with nobody_is_paged(topology):
        for _ in range(3):
            topology.cluster.holdfast("switchover", "--drill", "--yes")
            holds_for(lambda: not topology.cluster.json("status")["source"]["writes_down_reason"], 6)
            topology.update_roles()
