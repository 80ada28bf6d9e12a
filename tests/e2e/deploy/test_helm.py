"""The Helm chart and the commands of docs/install.md#kubernetes, on a real Kubernetes. That page lists what is left out."""

import base64
import json
import shutil

import pytest

from harness import BUILD, MARIADB, SOURCES, flavours, holds_for, need, printed, substitute, wait_for, wait_until
from harness.kubernetes import REGISTRY, Kubernetes
from harness.pages import type_at_terminal

CHART = SOURCES / "packaging/helm"
PODS = ["shop-0", "shop-1", "shop-2"]
ONE_HOST = "--set placement.onePerHost=false,resources=null,update.minReadySeconds=6"


def version(world):
    return world.run(BUILD / "holdfastd", "--version").out.split()[1]


class Release(Kubernetes):
    def __init__(self, world):
        super().__init__(world)
        shutil.copytree(CHART, self.machine.root / "root/packaging/helm")
        self.import_holdfast(version(world), "next")
        self.values = {"REGISTRY": REGISTRY, "VERSION": "next", "--wait": f"--wait {ONE_HOST}"}

    def type(self, command, fails=False):
        line = substitute(command.line, self.values)
        self.world.note("$", line)
        status, screen = type_at_terminal(self.world, *self.machine.enter, "sh", line=f"cd /root; {line}")
        assert bool(status) == fails, screen + self.kubectl("get", "events", quiet=True).out
        return screen

    def json(self, *words, pod="shop-0"):
        return json.loads(self.kubectl("exec", pod, "--", "holdfast", "--format", "json", *words, quiet=True).out)

    def containers(self, field):
        return [pod["status"].get("containerStatuses", [{}])[0].get(field) for pod in self.get("pods")["items"]]

    def wait_healthy(self):
        wait_for(lambda: self.containers("ready"), [True] * 3, 180)
        wait_for(lambda: self.get("statefulset/shop")["status"].get("readyReplicas"), 3)
        wait_until(lambda: self.json("status")["protected"])


def check_default_chart_is_admitted(release):
    """Its pods stay pending, because there are no volumes yet."""
    release.kubectl("label", "namespace/default", "pod-security.kubernetes.io/enforce=restricted")
    wait_until(
        lambda: (
            "violates PodSecurity"
            in release.kubectl("run", "plain", "--image=none", "--dry-run=server", check=False).err
        )
    )
    release.machine.run("helm", "install", "plain", "/root/packaging/helm")
    wait_for(lambda: len(release.get("pods")["items"]), 3)
    release.machine.run("helm", "uninstall", "plain")
    release.kubectl("delete", "pods,pvc", "--all")


def replace_a_volume(release, upgrade):
    delete, status, replace = printed("install.md", "### Replace a lost volume")
    advice = replace.line.split(" -- ")[1]
    release.add_volume("spare")
    release.type(delete)
    wait_until(lambda: advice in release.kubectl("logs", "shop-2", quiet=True).out, 180)
    assert advice in release.type(status)
    wait_for(lambda: release.containers("started"), [True] * 3)
    holds_for(lambda: not release.containers("ready")[2], 15)

    assert "a pod is not ready" in release.type(upgrade, fails=True)
    assert "forceRevision=2" in release.type(
        upgrade._replace(line=f"{upgrade.line},update.forceRevision=1"), fails=True
    )
    release.type(upgrade._replace(line=f"{upgrade.line},update.forceRevision=2 --dry-run=server"))
    assert (
        "disruption budget"
        in release.kubectl(
            "create",
            "--raw",
            "/api/v1/namespaces/default/pods/shop-0/eviction",
            "-f",
            "-",
            check=False,
            input=json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "shop-0"}}),
        ).err
    )
    release.type(replace)
    release.wait_healthy()
    assert release.containers("restartCount") == [0] * 3


def roll(release, upgrade, wait):
    ready = release.world.start(
        *release.machine.enter,
        "kubectl",
        "get",
        "statefulset/shop",
        "--watch",
        "-o",
        r'jsonpath={.status.readyReplicas}{"\n"}',
        log="ready.log",
    )
    wait_until(ready.log.read_text)
    release.type(upgrade)
    release.type(wait)
    release.wait_healthy()
    assert set(ready.log.read_text().splitlines()) == {"2", "3"}
    assert [pod["spec"]["containers"][0]["image"] for pod in release.get("pods")["items"]] == [
        f"{REGISTRY}/holdfast:next"
    ] * 3
    assert "nodes cannot be changed" in release.type(upgrade._replace(line=f"{upgrade.line},nodes=5"), fails=True)


@pytest.mark.full
def test_the_chart_passes_lint_and_has_our_version(world):
    helm = need("kubernetes") / "bin/helm"
    world.run(helm, "lint", "--strict", CHART)
    world.run(
        helm,
        "lint",
        "--strict",
        CHART,
        "--set",
        "podMonitor.enabled=true,podMonitor.labels.a=b,existingSecret=own,"
        "external.addresses={a:1,b:1,c:1},extraEnv[0].name=A,extraVolumes[0].name=a,extraVolumeMounts[0].name=a",
    )
    assert f'image: "holdfast:{version(world)}"' in world.run(helm, "template", CHART, quiet=True).out


@flavours(full=MARIADB)
@pytest.mark.timeout(1500)
def test_no_commit_is_lost_while_pods_are_deleted_replaced_and_upgraded(world):
    release = Release(world)
    check_default_chart_is_admitted(release)
    for pod in PODS:
        release.add_volume(pod)
    source = world.server("db1", place=release.place)
    source.add_admin()
    world.ledger.prepare(source)
    release.values["db1"] = f"db1:{source.port}"
    for command in printed(
        "install.md",
        "helm install",
        "kubectl exec -it shop-0 -- holdfast source protect",
        "kubectl exec shop-0 -- holdfast status",
        "### Metrics",
    ):
        release.type(command)
    secret = release.get("secret/shop")["data"]
    upgrade, wait = printed("install.md", "### Upgrade the chart")

    with world.load(source, clients=2, pause=0.05):
        release.kubectl("delete", "pod", PODS[release.json("status")["leader_id"] - 1])
        release.wait_healthy()
        replace_a_volume(release, upgrade)
        roll(release, upgrade, wait)
        world.ledger.wait_commits()
    world.note(f"{len(world.ledger.commits())} commits, longest pause {world.ledger.longest_pause():.2f} s")
    assert source.sql("SHOW STATUS LIKE 'Rpl_semi_sync_master_no_tx'")[0][1] == "0"
    for pod in PODS:

        def missing():
            rows = release.kubectl(
                "exec", pod, "--", "holdfast", "log", "show", "--table", "hf_load.commits", "--since", "1h", quiet=True
            ).out
            return [commit.id for commit in world.ledger.commits() if f"{commit.id}," not in rows]

        wait_for(missing, [])
    assert (
        "\nholdfast_protected 1"
        in release.machine.run(
            "curl",
            "-sSfk",
            "--noproxy",
            "*",
            "-u",
            f"monitor:{base64.b64decode(secret['monitor-password']).decode()}",
            f"https://{release.get('pod', PODS[release.json('status')['leader_id'] - 1])['status']['podIP']}:8307/metrics",
            quiet=True,
        ).out
    )

    for command in printed("install.md", "### Uninstall the chart"):
        release.type(command)
    assert release.get("secret/shop")["data"] == secret
