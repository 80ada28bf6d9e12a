"""holdfast-watch: health checks, metrics, logins over TLS, the alarm hook, and the page."""

import base64
import http.client
import json
import os
import re
import signal
import ssl
import subprocess
import time
from pathlib import Path

import pytest

from harness import BUILD, MARIADB, MARIADB_11, MYSQL, PASSWORD, Browser, Uploads, flavours, need, wait_for, wait_until
from harness.backups import create_backup

pytestmark = pytest.mark.background


def wait_answer(node, path, status, text="", seconds=30):
    __tracebackhide__ = True

    def answers():
        answer = node.get(path)
        assert answer.status == status and text in answer.text, answer
        return True

    wait_until(answers, seconds, f"{path} answers with {status}")


def metric(node, sample):
    """None: the node has no such sample."""
    found = re.search(rf"^{re.escape(sample)} (.*)", node.get("/metrics").text, re.M)
    return found and float(found[1])


def has_ack_sample(node):
    return any(None not in sample[:4] for sample in json.loads(node.get("/history.json").text))


def watch_pids(node):
    def runs_watch(process):
        try:
            words = (process / "cmdline").read_text().split("\0")
        except OSError:
            return False
        return words[0].endswith("holdfast-watch") and str(node.socket) in words

    return [int(process.name) for process in Path("/proc").glob("[0-9]*") if runs_watch(process)]


@flavours(default=MYSQL, soak=MARIADB)
def test_health_the_leader_and_the_verdict_have_a_path_each(world):
    cluster = world.cluster(http=True)
    leader, (other, third) = cluster.leader(), cluster.followers()
    wait_answer(other, "/livez", 200, "ok: ")
    wait_answer(other, "/protected", 503, "; protected: no")
    world.protected_source(cluster)
    wait_answer(other, "/protected", 200, "HOLDFAST OK - writes: yes; protected: yes")
    wait_answer(leader, "/leader", 200, f"the leader is node {leader.id}")
    wait_answer(other, "/leader", 503, f"the leader is node {leader.id}")
    wait_answer(leader, "/nothing", 404, "/metrics")
    wait_answer(leader, "/", 200, "<title>Holdfast</title>")
    served, printed = json.loads(leader.get("/status.json").text), leader.status()
    assert served.keys() == printed.keys() and served["source"].keys() == printed["source"].keys()

    other.kill()
    third.kill()
    wait_answer(leader, "/protected", 503, "quorum lost")
    wait_answer(leader, "/livez", 200, "ok")  # a lost majority is no reason to restart a node
    assert metric(leader, "holdfast_protected") == 0


@flavours(full=MYSQL, soak=[MARIADB, MARIADB_11])
def test_the_metrics_follow_the_cluster_and_the_rules_of_prometheus(world):
    promtool = need("prometheus") / "bin/promtool"
    cluster = world.cluster(http=True)
    source = world.protected_source(cluster)
    leader, other = cluster.leader(), cluster.followers()[0]
    replica = world.replica(other)
    with world.load(source, clients=1):
        wait_until(lambda: has_ack_sample(leader))

    wait_for(lambda: metric(leader, "holdfast_protected"), 1)
    assert metric(other, "holdfast_protected") is None  # only the leader knows it
    wait_for(lambda: metric(other, f'holdfast_replica_unsent_bytes{{replica="{replica.port}"}}'), 0)
    assert metric(other, "holdfast_oldest_file_timestamp_seconds") > time.time() - 600
    assert metric(leader, 'holdfast_source_commits_total{acknowledged="no"}') == 0
    assert metric(leader, 'holdfast_ack_duration_seconds_count{stage="total"}') >= 3

    # The name of a refused account becomes a label.
    leader.sql(r"""CREATE USER 'a"b\\ü' IDENTIFIED BY 'x'; GRANT REPLICATION SLAVE ON *.* TO 'a"b\\ü'""")
    replica.replicate_from(leader, user=r'a"b\\ü', password="wrong")
    wait_until(lambda: 'kind="replica_refused"' in leader.get("/metrics").text)
    world.run(promtool, "check", "metrics", input=leader.get("/metrics").text.rstrip("\n"))


@flavours(full=MARIADB)
def test_voter_answers_only_on_a_voter_that_has_caught_up(world):
    network = world.network()
    cluster = world.cluster(http="tls", places=[network.place() for _ in range(3)])
    source = world.protected_source(cluster, place=network.place())
    for node in cluster:
        wait_answer(node, "/voter", 200)

    late, other = cluster.followers()
    late.stop()
    for row in range(300):
        source.sql(f"INSERT INTO hf_load.commits SELECT {row} * 10 + seq, 0, REPEAT('x', 2000) FROM hf_load.seq_0_to_9")
    network.narrow(late.place, 2)
    late.start()
    wait_answer(late, "/voter", 503, "has not caught up")
    wait_answer(late, "/voter", 200, seconds=120)

    cluster.holdfast("member", "set", late.id, "--role", "standby")
    wait_answer(late, "/voter", 503, "is not a voter")
    next(node for node in cluster if node not in (late, other)).kill()
    wait_answer(other, "/voter", 503, "has no working leader")
    wait_answer(other, "/readyz", 200)


def test_holdfast_watch_lives_as_long_as_its_node(world):
    node = world.cluster(1, http=True)[1]
    (pid,) = watch_pids(node)
    os.kill(pid, signal.SIGUSR1)  # the node sends this when it is told to end
    wait_answer(node, "/readyz", 503, "is stopping")
    os.kill(pid, signal.SIGKILL)
    wait_answer(node, "/readyz", 200, "ok")
    node.kill()
    wait_for(lambda: watch_pids(node), [], 5)


def test_the_hook_runs_once_for_a_problem_and_again_if_it_cannot_start(world):
    hook = world.hook("page-me")
    cluster = world.cluster(config={"alarm": {"command": hook.path}})
    lost = cluster.followers()[0]

    def calls():
        return [call[:3] for call in hook.calls() if call[1] == "member_unreachable"]

    lost.kill()
    wait_for(calls, [["begins", "member_unreachable", f"node {lost.id}"]])
    hook.path.chmod(0o600)
    lost.start()
    wait_until(lambda: re.search("page-me.*ermission denied", cluster.leader().log_text()))
    hook.path.chmod(0o700)
    wait_for(calls, [[event, "member_unreachable", f"node {lost.id}"] for event in ("begins", "ends")])


def test_over_the_network_there_is_tls_and_a_login(world):
    cluster = world.cluster(1, start=False)
    port = world.port()
    cluster[1].configure({"http": {"listen": f"0.0.0.0:{port}"}})
    cluster.start()
    cluster.add_user("repl", "replica")
    cluster.add_user("eye", "monitor")
    trusting = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    trusting.check_hostname, trusting.verify_mode = False, ssl.CERT_NONE

    def status_of(path, login=None):
        connection = http.client.HTTPSConnection("127.0.0.1", port, timeout=10, context=trusting)
        try:
            connection.request(
                "GET",
                path,
                headers={"Authorization": "Basic " + base64.b64encode(login.encode()).decode()} if login else {},
            )
            return connection.getresponse().status
        finally:
            connection.close()

    wait_for(lambda: status_of("/readyz"), 200)
    assert status_of("/metrics") == 401
    assert status_of("/metrics", "eye:wrong") == 401
    assert status_of("/metrics", f"repl:{PASSWORD}") == 401
    assert status_of("/metrics", f"eye:{PASSWORD}") == 200


# ---- the page in a browser


def scene(browser, name, node, *patterns, absent=None):
    """Waits until the page matches all patterns, and not `absent`. Returns its text."""
    __tracebackhide__ = True

    def drawn():
        text = browser.text(node)
        assert all(re.search(pattern, text) for pattern in patterns), text
        assert not (absent and re.search(absent, text)), text
        return text

    text = wait_until(drawn, 90, f"the page for: {name}")
    browser.save_pictures(node, name)
    return text


@flavours(full=MYSQL)
def test_the_page_says_whether_we_are_safe_and_what_to_do(world):
    browser = Browser(world)
    cluster = world.cluster(http=True)
    source = world.protected_source(cluster)
    leader, (other, third) = cluster.leader(), cluster.followers()
    replica = world.replica(other)
    with world.load(source):
        wait_until(lambda: has_ack_sample(other))
        scene(
            browser,
            "healthy",
            other,
            r"\|Protected\|Every commit is on the disks.*nothing to do",
            r"acknowledged\|[0-9.,]+ ms",
            rf"\|{other.id} \(this one\) follower",
            rf"\|{leader.id} leader",
            rf"Topology: 1 replica\|.*server_id {replica.port}\) replica +connected, (nothing left to send|.* not sent yet)",
            absent=r"Problems\|",
        )

        third.kill()
        scene(
            browser,
            "dead-node",
            other,
            r"\|Protected, with a warning\|.*the next failure stops commits",
            rf"Problems\|Node {third.id} has been unreachable[^|]*\|Start holdfastd.*member replace {third.id}",
            rf"\|{third.id} unreachable",
        )

    leader.kill()
    scene(
        browser,
        "no-majority",
        other,
        r"\|Commits are waiting\|.*This node sees no leader",
        r"Problems\|Quorum lost[^|]*\|Start the nodes.*Only if commits cannot wait.*holdfast source release",
        rf"\|{leader.id} unreachable",
        rf"\|{third.id} unreachable",
        absent="member replace",
    )

    cluster.start()
    cluster.wait_protected()
    source.kill()
    scene(
        browser,
        "no-source",
        other,
        r"\|Writes are down\|The source does not answer\. The nodes .*is safe",
        r"Problems\|Not following[^|]*\|Start the source again.*holdfast failover HOST",
    )


@flavours(full=MARIADB)
def test_the_page_draws_the_tree_and_the_last_change(world, topology):
    browser = Browser(world)
    topology.enable_failover()
    topology.switch(topology.heir)
    source, stopped, delayed, node = topology.source, topology.heir, topology.third, topology.cluster[1]
    topology.cluster.holdfast("replica", "remove", delayed.address)
    topology.ops("rejoin", delayed)
    wait_answer(node, f"/replica/{delayed.address}", 200)
    delayed.sql("STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_DELAY = 600; START REPLICA")
    stopped.sql("STOP REPLICA SQL_THREAD")
    topology.load(source)
    # The page shows only a lower bound if a replica fell behind before the node began to measure its lag.
    lag = "lag (at least )?[1-9]"
    text = scene(
        browser,
        "tree",
        node,
        "Topology: 2 replicas",
        rf"\|{source.address} source, 1",
        r"Highest replica lag\|[1-9]\d* s\|",
        rf"\|{stopped.address} candidate, [0-9.]+ applier stopped, {lag}",
        rf"\|{delayed.address} replica, [0-9.]+ replicating, {lag}.*intentionally delayed by 10 min",
        r"Automatic failover\W*(ready|not possible)",
        rf"Candidates\W*{stopped.address}\|",
        "Nobody right now",
        rf"Recent events.*ago Switchover from {delayed.address} to {source.address}, because",
        absent=" gone",
    )
    assert f"|{source.address} replica" not in text

    node.http_address = f"someone:{PASSWORD}@{node.http_address}"
    assert "Topology: 2 replicas" in browser.text(node)


@pytest.mark.timeout(900)
@flavours(full=MARIADB)
def test_the_page_answers_at_a_glance_and_names_the_server_that_takes_over(world, topology):
    browser, node, old, preferred = Browser(world), topology.cluster[1], topology.source, topology.third
    topology.enable_failover()
    topology.ops("set", preferred, "--priority", "5")
    topology.set("verify_interval=1")
    Uploads(world, topology.cluster).set()
    create_backup(world, topology.cluster, topology.heir)
    topology.load()
    scene(
        browser,
        "managed",
        node,
        r"protection\|\d+ s old",
        rf"take over\|{preferred.address}\|Failover is automatic",
        "2 of 2 verified",
        r"Restorable\|\d+ \w+ back\|No restore has been rehearsed",
        "A backup was completed",
    )
    topology.heir.locally("INSERT INTO hf_load.commits VALUES (1, 1, '')")
    old.kill()
    scene(
        browser,
        "failed-over",
        node,
        rf"Recent events.*Automatic failover from {old.address} to {preferred.address}, because the source's process "
        r"ended; writes were down for \d+\.\d s\.",
        rf"Data differs\|The source differs from {topology.heir.address}",
        "Nobody right now",
    )


@flavours(full=MYSQL)
def test_the_page_counts_200_replicas_and_lists_20(world):
    browser = Browser(world)
    cluster = world.cluster(http=True)
    world.protected_source(cluster)
    world.replica(cluster[1])
    readers = world.start(
        BUILD / "tests/bench/stream_reader",
        "hold",
        cluster[2].port,
        "repl",
        PASSWORD,
        199,
        log="readers.log",
        stdin=subprocess.PIPE,
    )
    wait_until(lambda: "held" in readers.output, 120)
    text = scene(
        browser,
        "200-replicas",
        cluster[1],
        r"\|Protected\|",
        "Topology: 200 replicas",
        "200 of 200 are connected",
        "Show all 200",
        absent=r"Problems\|",
    )
    assert len(re.findall(r"\) replica +connected", text)) == 20
