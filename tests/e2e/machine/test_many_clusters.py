"""Three "machines" with several clusters: one view of them, and maintenance of a machine."""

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
from types import SimpleNamespace

import pytest

from harness import (
    Browser,
    BusySource,
    MARIADB,
    MYSQL,
    PASSWORD,
    SickDisk,
    check_times,
    flavours,
    holds_for,
    limit,
    need,
    now,
    printed_line,
    wait_for,
    wait_until,
)
from harness.fleet import Fleet
from harness.machine import Machine
from harness.node import Answer
from harness.programs import built
from status.test_alerts import Prometheus
from status.test_json import differences, promised


def get(address, path, login=None, tls=None, client="127.0.0.1"):
    connection = (
        http.client.HTTPSConnection(address, timeout=20, context=tls, source_address=(client, 0))
        if tls
        else http.client.HTTPConnection(address, timeout=20)
    )
    try:
        connection.request(
            "GET",
            path,
            headers={"Authorization": "Basic " + base64.b64encode(login.encode()).decode()} if login else {},
        )
        answer = connection.getresponse()
        return Answer(answer.status, answer.read().decode(), answer.headers)
    finally:
        connection.close()


def restart_watch(world, host, settings):
    """Replaces the holdfast-watch that init has started by one with these lines in watch.ini."""
    if pid := host.pid("watch"):
        os.kill(pid, signal.SIGTERM)
        wait_until(lambda: not host.pid("watch"))
    (host.dir / "watch.ini").write_text(settings)
    return world.start(built("holdfast-watch"), "--all", "--dir", host.dir, log=f"{host}-watch.log")


def make_clusters(world, *names):
    """Returns three hosts. Host n has node n of each cluster, and host 1 leads them all."""
    fleet = Fleet(world)
    for host in fleet.hosts:
        host.http_address = f"127.0.0.1:{world.port()}"
        (host.dir / "watch.ini").write_text(f"[http]\nlisten = {host.http_address}\n")
    for name in names:
        fleet.add_cluster(name)
    return fleet.hosts


def protect(world, host, name):
    source = world.server(name)
    source.add_admin("ops")
    world.ledger.prepare(source)
    host.holdfast("-C", name, "source", "protect", source.address, "--db-user", "ops", "--yes")
    return source


def checked(title, host, *words, status=0):
    """Runs a command, and compares its JSON with docs/json.md. Returns its clusters by their names."""
    __tracebackhide__ = True
    result = host.holdfast("--format", "json", *words, check=False)
    assert result.status == status, result.text
    value = json.loads(result.out)
    assert not list(differences(value, list(promised(title))))
    return {cluster["name"]: cluster for cluster in value["clusters"]}


def states(host, *words, status=0):
    __tracebackhide__ = True
    return {name: cluster["state"] for name, cluster in checked("drain", host, *words, status=status).items()}


def overview(host, *options):
    return {cluster["name"]: cluster for cluster in host.json(*options, "status", "--all")["clusters"]}


def leaders(host):
    return {name: cluster["leader_id"] for name, cluster in overview(host, "--timeout", 10).items()}


def start(host, *names):
    for name in names or host.names():
        host.holdfast("-C", name, "restart", "--force")


def timed(function, *arguments, **options):
    began = now()
    function(*arguments, **options)
    return now() - began


# ---- one view


@pytest.mark.alone
@flavours(full=MARIADB)
def test_one_view_shows_all_clusters_and_the_worst_first(world):
    browser = Browser(world)
    first, second, third = make_clusters(world, "blog", "shop")
    source = protect(world, first, "shop")
    wait_for(
        lambda: [(name, c["protected"]) for name, c in overview(second).items()], [("blog", False), ("shop", True)]
    )
    shop = checked("status --all", second, "--timeout", 10, "status", "--all")["shop"]
    assert (shop["source"], shop["leader_id"], shop["node_id"], shop["replicas"]) == (source.address, 1, 2, 0)
    assert re.search(
        rf"\nblog +critical +\? +no .* no_source.*\nshop +\w+ +\S+ +yes +{source.address} +1 \(here\)",
        first.holdfast("--timeout", 10, "status", "--all").out,
    )
    assert second.holdfast("--timeout", 10, "status", "--all", "--check", check=False).status == 2
    second.refused("usage", "-C", "shop", "status", "--all")

    Fleet(world).add_cluster("wiki")
    wait_for(lambda: get(second.http_address, "/cluster/wiki/readyz").status, 200)
    assert get(second.http_address, f"/cluster/shop/source/{source.address}").status == 200
    assert get(second.http_address, f"/cluster/blog/source/{source.address}").status == 404
    assert get(second.http_address, f"/cluster/nothing/source/{source.address}").status == 503
    assert get(second.http_address, f"/source/{source.address}").status == 503
    assert get(second.http_address, "/cluster/shop").headers["Location"] == "shop/"
    wait_until(lambda: "2 of 3 clusters are not protected" in browser.text(second))
    assert 'href="cluster/shop/"' in browser.run(second, "--dump-dom")
    wait_until(lambda: re.search("All clusters / shop.*Protected", browser.text(second, "cluster/shop/"), re.S))
    browser.save_pictures(second, "overview")

    # A frozen node is unknown, and delays nothing else.
    second.pause("blog")
    second.kill("wiki")
    waiting = [world.background(get, second.http_address, "/cluster/blog/source/db1") for _ in range(20)]
    check_times(
        "a check of another cluster",
        [timed(get, second.http_address, "/cluster/shop/source/db1") for _ in range(20)],
        0.05,
        0.5,
    )
    assert timed(overview, second) < limit(1)
    wait_for(
        lambda: [(name, c["state"]) for name, c in overview(second).items()][:2],
        [("blog", "unknown"), ("wiki", "unknown")],
    )
    wait_for(lambda: second.holdfast("status", "--all", "--check", check=False).status, 3)
    metrics = get(second.http_address, "/metrics").text
    assert 'holdfast_node_up{cluster="blog"} 0' in metrics and 'holdfast_node_up{cluster="shop"} 1' in metrics
    assert {answer.result(30).status for answer in waiting} == {503}
    assert "2 of 3 clusters do not answer" in browser.text(second)
    second.resume("blog")

    # The frozen leader of a cluster is not taken for a healthy one.
    first.pause("shop")
    assert overview(second)["shop"]["state"] != "ok"
    wait_until(lambda: "member_unreachable" in [problem["kind"] for problem in overview(second)["shop"]["problems"]])
    first.resume("shop")

    (second.dir / "wiki.conf").unlink()
    wait_until(lambda: "no node of that cluster" in get(second.http_address, "/cluster/wiki/livez").text)
    assert "wiki" not in get(second.http_address, "/metrics").text

    # The first check after a restart of the node succeeds.
    assert get(third.http_address, "/cluster/blog/livez").status == 200
    third.holdfast("-C", "blog", "restart")
    assert get(third.http_address, "/cluster/blog/readyz").status == 200


@flavours(full=MYSQL)
def test_prometheus_tells_the_clusters_of_a_machine_apart(world):
    hosts = first, _, _ = make_clusters(world, "blog", "shop")
    protect(world, first, "shop")
    first.holdfast("-C", "blog", "member", "lead", 2)  # so each machine has metrics that its other node lacks
    for host in hosts:
        world.run(
            need("prometheus") / "bin/promtool",
            "check",
            "metrics",
            input=get(host.http_address, "/metrics").text.rstrip("\n"),
        )
    prometheus = Prometheus(world, hosts)

    def alerts():
        return {
            (alert["metric"].get("cluster"), alert["metric"]["alertname"])
            for alert in prometheus.query('ALERTS{alertstate="firing",severity="critical"}')
        }

    wait_for(alerts, {("blog", "HoldfastProblem"), ("blog", "HoldfastNotProtected")})
    for host in hosts:
        host.kill("shop")
    wait_until(lambda: ("shop", "HoldfastUnknown") in alerts())


@pytest.mark.full
def test_the_machine_has_one_login_and_one_hook_for_all_clusters(world):
    host = world.host(1)
    for name in ("blog", "shop"):
        host.init(name)
    host.holdfast("-C", "shop", "user", "add", "eye", "--role", "monitor", input=PASSWORD)
    pids, hook, port = host.pids(), world.hook("page-me"), world.port()
    certificate, key = world.certificate("machine")
    public = f"[alarm]\ncommand = {hook.path}\n[http]\nlisten = 0.0.0.0:{port}\n"
    with_tls = f"{public}ssl_cert = {certificate}\nssl_key = {key}\n"
    for settings in (public, with_tls, f"{with_tls}logins_file = {world.file('weak', 'ops:short')}\n", "[http]\nx = 1"):
        assert restart_watch(world, host, settings).wait() == 2
    login = "ops:0123456789abcdef"
    logins = world.file("logins", f"# who may look\n#former:0123456789abcdef\n{login}")
    restart_watch(world, host, f"{with_tls}logins_file = {logins}\n")
    tls = ssl.create_default_context(cafile=certificate)
    tls.check_hostname = False

    def status_of(path, login=None):
        return get(f"127.0.0.1:{port}", path, login, tls).status

    wait_for(lambda: status_of("/cluster/shop/readyz"), 200)
    for path in ("/", "/clusters.json", "/metrics", "/cluster/blog/status.json"):
        assert [status_of(path, each) for each in (None, login, f"eye:{PASSWORD}")] == [401, 200, 401], path
    assert status_of("/metrics", login[:-1]) == status_of("/metrics", ":") == 401
    assert status_of("/metrics", "#former:0123456789abcdef") == 401

    refusals, done = [], []

    def guess():
        while not done:
            if get(f"127.0.0.1:{port}", "/cluster/shop/", "eye:wrong", tls, client="127.0.0.2").status == 401:
                refusals.append(now())

    guessers = [world.background(guess) for _ in range(2)]
    try:
        wait_until(lambda: len(refusals) > 1 and refusals[-1] - refusals[-2] > 2, 120)  # the throttle holds them up
        assert status_of("/cluster/shop/status.json", f"eye:{PASSWORD}") == 200
    finally:
        done.append(True)
    for guesser in guessers:
        guesser.result()

    wait_for(lambda: sorted(call[-1] for call in hook.calls() if call[:2] == ["begins", "no_source"]), ["blog", "shop"])
    assert host.pids() == pids


@pytest.mark.soak
@pytest.mark.alone
@pytest.mark.timeout(1800)
def test_fifty_clusters_are_shown_within_a_second(world):
    first, second, third = make_clusters(world, *(f"db{number:02}" for number in range(50)))
    Browser(world).save_pictures(second, "fifty")

    def measure(when):
        for what, ask in (
            ("status --all", lambda: overview(second)),
            ("the page", lambda: get(second.http_address, "/clusters.json")),
            ("/metrics", lambda: get(second.http_address, "/metrics")),
        ):
            check_times(f"{what}, {when}", [time.sleep(1.1) or timed(ask) for _ in range(3)], 1, 1)

    def watch_seconds():
        with open(f"/proc/{second.pid('watch')}/stat") as stat:
            return sum(map(int, stat.read().split()[13:17])) / os.sysconf("SC_CLK_TCK")

    before = watch_seconds()
    time.sleep(40)
    print(f"holdfast-watch and its children use {(watch_seconds() - before) / 40:.2%} of a core while idle")
    assert watch_seconds() - before < limit(1)
    measure("all nodes well")
    assert all(cluster["state"] != "unknown" for cluster in overview(second).values())
    second.pause("db00", "db01")
    second.kill("db02")
    first.pause("db03", "db04")
    third.pause("db04")
    measure("some nodes frozen or stopped")
    second.resume()
    first.resume()
    third.resume()
    start(second, "db02")
    print(f"drain takes {timed(first.holdfast, 'drain', '--wait', 60, quiet=True):.1f} s")
    assert 1 not in leaders(second).values()


# ---- maintenance


@flavours(full=MARIADB)
def test_a_drained_machine_leads_nothing_and_counts_as_down(world):
    first, second, third = make_clusters(world, "blog", "shop", "wiki")
    source = protect(world, first, "shop")
    first.holdfast("-C", "shop", "user", "add", "repl", "--role", "replica", input=PASSWORD)
    replica = world.server("replica")
    node = first.json("-C", "shop", "member", "list")[0]["client_address"].split(":")
    replica.replicate_from(SimpleNamespace(host=node[0], port=node[1]))
    wait_until(replica.replicates)

    with world.load(source):
        assert set(states(first, "drain", "--dry-run").values()) == {"ready"}
        assert set(leaders(first).values()) == {1} and not first.json("status", "--all")["drained"]
        first.kill("wiki")
        drained = checked("drain", first, "drain")
        assert {name: c["state"] for name, c in drained.items()} == {
            "blog": "ready",
            "shop": "ready",
            "wiki": "stopped",
        }
        assert f"server_id {replica.port}" in drained["shop"]["text"]
        assert 1 not in leaders(second).values() and first.json("status", "--all")["drained"]
        assert "member_drained" in second.holdfast("-C", "shop", "status").out
        second.refused("node_drained", "-C", "shop", "member", "lead", 1)
        assert set(states(second, "drain", "--dry-run", status=1).values()) == {"no_majority"}
        assert states(second, "-C", "shop", "restart", "--wait", 2, status=1) == {"shop": "no_majority"}

        first.kill()  # the reboot
        start(first)
        assert set(states(third, "drain", "--dry-run", status=1).values()) == {"no_majority"}
        assert [m["note"] for m in second.json("-C", "wiki", "member", "list")] == ["drained", "", ""]
        states(first, "undrain")
        assert set(states(second, "drain").values()) == {"ready"}
        world.ledger.wait_commits()
    assert world.ledger.longest_pause() < limit(2)

    # Unknown is never yes.
    second.pause("blog")
    assert states(second, "drain", status=1)["blog"] == "unknown"
    assert states(second, "undrain", status=1) == {"blog": "unknown"}
    second.resume("blog")
    states(second, "undrain")
    third.pause("blog")
    assert states(second, "drain", status=1) == {"blog": "no_majority", "shop": "ready", "wiki": "ready"}


@pytest.mark.full
def test_of_two_machines_that_are_drained_at_once_at_most_one_may_go_down(world):
    hosts = make_clusters(world, "shop")
    for pair in (hosts[:2], hosts[1:], hosts[::2]) * 2:
        runs = [world.background(host.holdfast, "drain", check=False) for host in pair]
        assert sorted(run.result().status for run in runs) in ([0, 1], [1, 1])
        for host in pair:
            host.holdfast("undrain")


@flavours(full=MARIADB)
def test_a_machine_stays_up_if_no_other_voter_could_lead(world):
    network = world.network()
    busy = BusySource(world, network)
    leader, (one, other) = busy.cluster.leader(), busy.cluster.followers()
    machine = world.host(1)
    (machine.dir / "shop.conf").write_text(f"[node]\nid = {leader.id}\n[mysql]\nsocket = {leader.socket}\n")

    def answer():
        return machine.json("drain", "--dry-run", check=False)["clusters"][0]["text"]

    network.cut(busy.source, one, other)
    wait_until(lambda: "cannot reach the source" in answer(), 10)
    network.heal()
    wait_until(lambda: "can run without" in answer())

    network.cut(one, other)
    wait_until(lambda: "reaches too few other voters" in answer(), 15)
    assert states(machine, "drain", "--wait", 3, status=1) == {"shop": "waits"}
    network.heal()
    assert states(machine, "drain") == {"shop": "ready"}


@flavours(full=MARIADB)
def test_a_voter_that_lags_is_no_substitute_and_a_source_change_is_waited_for(world):
    cluster = world.cluster(start=False)
    disk = SickDisk(world, cluster[3])
    cluster.start()
    source = world.protected_source(cluster)
    machine = world.host(1)
    (machine.dir / "shop.conf").write_text(f"[node]\nid = 1\n[mysql]\nsocket = {cluster[1].socket}\n")
    disk.slow(0.8)
    with world.load(source):
        wait_until(lambda: cluster[1].json("member", "list")[2]["lag_entries"] > 10)
        refused = checked("drain", machine, "drain", "--wait", 5, status=1)["shop"]
        assert "node 3" in refused["text"]
        disk.heal()
        assert states(machine, "drain") == {"shop": "ready"}
    machine.holdfast("undrain")

    leader = cluster.leader()
    (machine.dir / "shop.conf").write_text(f"[node]\nid = {leader.id}\n[mysql]\nsocket = {leader.socket}\n")
    leader.sql("ALTER SOURCE CHANGE 1 RUNNER 7 BEGIN PROMOTE '127.0.0.1:1' 2 FORCE")
    draining = world.background(states, machine, "drain", "--wait", 4, status=1)
    wait_until((machine.dir / "drained").exists)
    machine.refused("already_running", "undrain")
    assert draining.result() == {"shop": "waits"}
    assert cluster.leader() is leader


@flavours(full=MYSQL)
def test_all_machines_restart_their_nodes_at_once_and_commits_go_on(world):
    hosts = first, second, third = make_clusters(world, "blog", "shop")
    source = protect(world, first, "shop")

    def pids():
        return {pid for host in hosts for pid in host.pids("blog", "shop", "watch")}

    def is_majority_up():
        return all(sum(bool(host.pid(name)) for host in hosts) >= 2 for name in ("blog", "shop"))

    before = pids()
    assert set(states(first, "restart", "--all", "--dry-run").values()) == {"ready"}
    config = (first.dir / "shop.conf").read_text()
    (first.dir / "shop.conf").write_text(config + "\n[node]\nmisspelt = 1\n")
    first.refused("invalid_configuration: misspelt", "restart", "--all")
    (first.dir / "shop.conf").write_text(config)
    assert pids() == before

    with world.load(source):
        for _ in range(3):
            runs = [world.background(states, host, "restart", "--all") for host in hosts]
            while not all(run.done() for run in runs):
                assert is_majority_up() or is_majority_up()  # the three are not read at the same instant
                time.sleep(0.002)
            assert [run.result() for run in runs] == [{"blog": "restarted", "shop": "restarted"}] * 3
        world.ledger.wait_commits()
    assert world.ledger.longest_pause() < limit(2)
    assert len(pids()) == 9 and not pids() & before

    third.kill("blog")
    before = first.pids()
    assert states(first, "restart", "--all", "--wait", 2, status=1) == {"blog": "no_majority"}
    assert first.pids() == before
    assert states(third, "restart", "--all") == {"blog": "stopped", "shop": "restarted"}

    third.init("alone")
    assert states(third, "restart", "--all", status=1) == {
        "alone": "no_majority",
        "blog": "stopped",
        "shop": "restarted",
    }
    assert states(third, "-C", "alone", "restart", "--force") == {"alone": "restarted"}


@pytest.mark.full
def test_a_restart_that_is_interrupted_leaves_no_node_down(world):
    host = world.host(1)
    host.init("shop")
    old = host.pid("shop")
    host.pause("shop")
    command = subprocess.Popen(host.command("restart", "--force"), start_new_session=True)
    wait_until(lambda: re.search(r"ShdPnd:\s*0*4000\n", Path(f"/proc/{old}/status").read_text()))  # SIGTERM
    os.killpg(command.pid, signal.SIGKILL)
    command.wait()
    host.resume("shop")
    wait_until(lambda: host.pid("shop") not in (None, old))


def test_a_restart_says_that_the_node_has_ended_again(world):
    first, second, third = make_clusters(world, "shop")
    for host in (first, second, third):
        host.kill("shop")
    restart = world.background(first.refused, "node_exited", "restart")
    holds_for(lambda: not restart.done(), 1)
    wait_until(lambda: first.holdfast("member", "list", check=False).status == 0)
    first.kill("shop")
    restart.result(20)


@pytest.mark.full
def test_a_node_whose_file_has_an_invalid_name_is_not_overlooked(world):
    host = world.host(1)
    host.init("shop")
    (host.dir / "shop.conf").rename(host.dir / "shop.prod.conf")
    assert list(overview(host)) == ["shop.prod"]
    assert states(host, "drain", status=1) == {"shop.prod": "unknown"}
    for error, *words in ("node_needed", "drain"), ("invalid_configuration", "restart", "--all"), ("usage", "status"):
        host.refused(f"{error}: shop.prod", *words)


@pytest.mark.full
def test_maintenance_under_systemd(world):
    """systemd runs the first node of each cluster. The other two are in directories of the same machine."""
    machine = Machine(world)
    machine.install_holdfast()
    machine.boot()

    def holdfast(*words, **options):
        return json.loads(machine.run("holdfast", "--format", "json", *words, **options).out)

    def pids():
        return {machine.property(unit, "MainPID") for unit in ("holdfast@blog", "holdfast@shop", "holdfast-watch")}

    def leads_here():
        return sum(c["leader_id"] == 1 for c in holdfast("--timeout", 10, "status", "--all", quiet=True)["clusters"])

    for name in ("blog", "shop"):
        invitation = holdfast("init", "--name", name, "--address", "127.0.0.1")
        for number in (2, 3):
            holdfast(
                "--dir",
                f"/root/{number}",
                "join",
                invitation["join_address"],
                invitation["token"],
                "--address",
                f"127.0.0.{number}",
            )
    wait_for(leads_here, 2)

    before = pids()
    machine.run("chmod", "600", "/etc/holdfast/shop.conf")  # root can read it, but the node cannot
    assert not holdfast("restart", "--all", check=False)["ok"] and pids() == before
    machine.run("chmod", "644", "/etc/holdfast/shop.conf")
    holdfast("drain")
    holdfast("restart", "--all")
    assert not pids() & {"0", *before} and leads_here() == 0
    assert holdfast("-C", "shop", "member", "list")[0]["note"] == "drained"
    holdfast("undrain")


@pytest.mark.full
def test_an_operator_brings_a_leader_back_to_a_machine_that_was_drained(world):
    first, second, _ = make_clusters(world, "blog", "shop")
    second.holdfast("drain")
    second.holdfast("undrain")
    first.holdfast(*printed_line("operations.md", "holdfast -C shop member lead").split()[1:])
    wait_for(lambda: leaders(first), {"blog": 1, "shop": 2})


@pytest.mark.full
def test_with_one_cluster_the_page_opens_on_it(world):
    browser, host = Browser(world), make_clusters(world, "shop")[0]
    wait_until(lambda: re.match(r"\s*Cluster shop\|Not protected.*Topology", browser.text(host), re.S))
    browser.save_pictures(host, "new-cluster")
