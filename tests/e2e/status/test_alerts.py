"""A real Prometheus watches three nodes with the rules of packaging/monitoring.

Each trouble raises its alerts, and nothing else does.
"""

import json
import re
import urllib.parse
import urllib.request

import pytest

from harness import (
    MARIADB,
    MYSQL,
    PASSWORD,
    SOURCES,
    SmallDisk,
    Topology,
    Uploads,
    flavours,
    holds_for,
    need,
    wait_for,
    wait_until,
)
from harness.programs import built

MONITORING = SOURCES / "packaging/monitoring"


class Prometheus:
    def __init__(self, world, cluster, hurried=True):
        # Five seconds here stand for the minutes of the rules. How fast a disk fills is left to the rules' own
        # tests, because other programs write to this machine's disk.
        rules = (MONITORING / "holdfast.rules.yml").read_text()
        rules = re.sub(r"(?m)^( *for:) .*", r"\1 5s", rules) if hurried else rules
        world.file("rules.yml", re.sub("instance:holdfast_disk_full:seconds < .* or ", "", rules))
        config = world.file(
            "prometheus.yml",
            json.dumps(
                {
                    "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
                    "rule_files": ["rules.yml"],
                    "scrape_configs": [
                        {
                            "job_name": "holdfast",
                            "static_configs": [{"targets": [node.http_address for node in cluster]}],
                        }
                    ],
                }
            ),
        )
        self.address = f"127.0.0.1:{world.port()}"
        world.start(
            need("prometheus") / "bin/prometheus",
            f"--config.file={config}",
            f"--storage.tsdb.path={world.dir}/tsdb",
            f"--web.listen-address={self.address}",
            log="prometheus.log",
        )
        wait_until(lambda: self.query('sum(up{job="holdfast"}) == 3') and self.query("holdfast_protected"))

    def query(self, expression):
        url = f"http://{self.address}/api/v1/query?" + urllib.parse.urlencode({"query": expression})
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=10) as answer:
            return json.load(answer)["data"]["result"]

    def firing(self):
        """The names of the alerts; for HoldfastProblem, the kind of the problem."""
        return {
            alert["metric"].get("kind", alert["metric"]["alertname"])
            for alert in self.query('ALERTS{alertstate="firing"}')
        }

    def expect(self, *alerts, seconds=5):
        """Exactly these alerts begin to fire, and go on firing."""
        __tracebackhide__ = True
        wait_for(self.firing, set(alerts), 40)
        holds_for(lambda: self.firing() == set(alerts), seconds)


@pytest.mark.full
def test_the_rules_pass_their_own_tests(world):
    world.run(need("prometheus") / "bin/promtool", "test", "rules", MONITORING / "holdfast.rules-test.yml")


@flavours(full=MYSQL, soak=MARIADB)
def test_dead_nodes_and_a_dead_source_raise_alerts_and_a_new_leader_does_not(world):
    cluster = world.cluster(http=True)
    source = world.protected_source(cluster)
    prometheus = Prometheus(world, cluster)
    with world.load(source, clients=1):
        prometheus.expect()
        cluster.holdfast("member", "lead")
        holds_for(lambda: not prometheus.firing(), 10)

        for node in (cluster.followers()[0], cluster.leader()):
            node.kill()
            prometheus.expect("member_unreachable", "HoldfastTargetDown")
            node.start()
            prometheus.expect(seconds=0)

    source.kill()
    prometheus.expect("source_unreachable", "HoldfastNotProtected", "HoldfastWritesDown")


@flavours(full=MARIADB)
def test_a_disk_that_is_almost_full_raises_alerts(world):
    cluster = world.cluster(http=True, start=False)
    disk = SmallDisk(world, cluster[3])
    cluster.start()
    world.protected_source(cluster)
    prometheus = Prometheus(world, cluster)
    disk.fill()
    prometheus.expect("disk_almost_full", "HoldfastDiskFullSoon")
    disk.empty()
    prometheus.expect(seconds=0)


@flavours(full=MARIADB)
def test_every_query_of_the_dashboard_gets_data(world):
    topology = Topology(world).prepare()  # only known replicas have a lag
    cluster, source = topology.cluster, topology.source
    Uploads(world, cluster).set()
    prometheus = Prometheus(world, cluster)
    panels = json.loads((MONITORING / "dashboard.json").read_text())["panels"]
    queries = [target["expr"].replace("$cluster", ".*") for panel in panels for target in panel["targets"]]
    for target in (target for panel in panels for target in panel["targets"]):  # no panel mixes clusters
        assert target["expr"].count("holdfast_") == target["expr"].count('cluster=~"$cluster"') > 0
        assert not re.search(r"by \((?!cluster)", target["expr"]) and "{{cluster}}" in target["legendFormat"]
    assert queries
    with world.load(source, clients=1):
        wait_for(lambda: [query for query in queries if not prometheus.query(query)], [], 30)


@pytest.mark.full
def test_a_refused_generate_keeps_the_password_of_prometheus(world):
    cluster, password = world.cluster(1, http="tls"), world.dir / "files/holdfast-password"
    cluster.holdfast("generate", "prometheus", password.parent)
    before = password.read_text()
    cluster.add_user("eye", "monitor")
    assert world.run(
        built("holdfast"),
        "-h",
        cluster[1].address,
        "-u",
        "eye",
        "--ssl-ca",
        password.parent / "holdfast-ca.pem",
        "generate",
        "prometheus",
        password.parent,
        env={"HOLDFAST_PASSWORD": PASSWORD},
        check=False,
    ).status
    cluster.holdfast("generate", "prometheus", password.parent)
    assert password.read_text() == before
