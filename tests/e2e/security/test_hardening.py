"""The restrictions that come with the build, the systemd units and the Helm chart."""

import json
import re
from pathlib import Path

import pytest
import yaml

from gate.test_gate_systemd import NODE_UNITS, install, site
from harness import BUILD, MYSQL_8_4, SOURCES, flavours, need, wait_until
from harness.programs import configured, need_program

__all__ = ["site"]  # a fixture


def check_exposure(run, units):
    """systemd calls a unit exposed from 7.5 on, and OK below 5."""
    ratings = {
        Path(unit).name: float(
            re.search(
                r"Overall exposure level for .*: ([\d.]+)",
                run("systemd-analyze", "security", "--offline=true", unit, quiet=True).out,
            )[1]
        )
        for unit in units
    }
    print(ratings)
    assert ratings and max(ratings.values()) < 5, ratings


def test_no_packaged_unit_is_exposed(world):
    need_program("systemd-analyze", "--version")
    check_exposure(world.run, sorted(SOURCES.glob("packaging/system/*.service")))


@pytest.mark.full
@pytest.mark.timeout(600)
def test_no_unit_that_gate_install_writes_is_exposed(site):
    install(site)
    units = [
        f"/etc/systemd/system/{path.name}"
        for path in site.machine.path("/etc/systemd/system").glob("holdfast*.service")
    ]
    assert len(units) == 2
    check_exposure(site.machine.run, units)


def back_up_with_the_packaged_unit(site):
    machine = site.machine
    site.holdfast("archive", "set", "file:///srv/archive")
    token = json.loads(site.holdfast("--format", "json", "token", "create", "--for", "backup").out)["token"]
    machine.run("holdfast", "backup", "install", token)
    machine.run("systemctl", "start", "holdfast-backup")
    assert " good " in machine.run("holdfast", "backup", "list").out


def allow_backups(site):
    machine = site.machine
    machine.run("install", "-d", "-o", "holdfast", "/srv/archive")
    for unit in NODE_UNITS:
        machine.write(f"/etc/systemd/system/{unit}.service.d/archive.conf", "[Service]\nReadWritePaths=/srv/archive\n")
    machine.run("systemctl", "daemon-reload")
    machine.run("systemctl", "restart", *NODE_UNITS)
    wait_until(lambda: site.holdfast("setting", "set", "backup_from_source=on"), 60)


@pytest.mark.full
@pytest.mark.timeout(600)
def test_the_restricted_rebuild_unit_can_build_the_whole_sandbox(site):
    """A restore warns of each part of the sandbox that it has to leave out."""
    machine, unit = site.machine, "holdfast-rebuild-mariadb"
    machine.install("mariadb-backup")
    allow_backups(site)
    install(site)
    back_up_with_the_packaged_unit(site)
    machine.run("install", "-d", "-o", "mysql", "-m", "700", "/srv/mysql")
    machine.write(
        f"/etc/systemd/system/{unit}.service.d/restore.conf",
        (
            "[Service]\nType=oneshot\nStandardError=file:/srv/errors\nExecStart=\nExecStart=holdfast restore --into /srv/mysql/data\n"
        ),
    )
    machine.run("systemctl", "daemon-reload")
    machine.run("systemctl", "start", unit)
    assert "warning" not in machine.path("/srv/errors").read_text()
    assert machine.run("stat", "-c", "%U", "/srv/mysql/data/hf_load").out == "mysql\n"


@flavours(full=MYSQL_8_4)
@pytest.mark.timeout(600)
def test_the_restricted_backup_unit_clones_mysql_and_starts_a_program_with_a_capability(site):
    """MySQL's packages for Red Hat give mysqld that capability. MariaDB is in backup/test_backup_hosts.py."""
    machine = site.machine
    machine.run(
        "sh",
        "-ec",
        "cd /usr/local/bin; "
        f"ln -s $(readlink /proc/{machine.property('mysqld', 'MainPID')}/exe) mysqld; "
        "cp /bin/tar .; setcap cap_sys_nice+ep tar",
    )
    allow_backups(site)
    site.add_user("ops", "ALL ON *.*")
    wait_until(lambda: site.ops("protect", site.address, "--yes"), 60)
    back_up_with_the_packaged_unit(site)


def test_libraft_is_compiled_with_the_hardening_flags():
    flags = configured("HARD_CFLAGS")
    if not (BUILD / "libraft/built-with").exists():
        pytest.skip("this build has a libraft of the machine")
    assert flags in (BUILD / "libraft/built-with").read_text()


@pytest.mark.full
def test_the_chart_admits_only_its_own_pods_to_the_members_port(world):
    def rules(*words):
        text = world.run(
            need("kubernetes") / "bin/helm", "template", "shop", SOURCES / "packaging/helm", *words, quiet=True
        ).out
        kinds = {document["kind"]: document["spec"] for document in yaml.safe_load_all(text) if "spec" in document}
        pods = kinds["StatefulSet"]["selector"]
        assert kinds["NetworkPolicy"]["podSelector"] == pods
        return {
            port: [rule.get("from") for rule in kinds["NetworkPolicy"]["ingress"] if {"port": port} in rule["ports"]]
            for port in (3307, 4307, 8307)
        }, [{"podSelector": pods}]

    found, nodes = rules()
    assert found == {3307: [nodes, None], 4307: [nodes], 8307: [nodes, None]}
    clients, monitoring = ([{"ipBlock": {"cidr": f"10.{n}.0.0/16"}}] for n in (1, 2))
    found, _ = rules(
        "--set-json",
        f"networkPolicy.clients={json.dumps(clients)}",
        "--set-json",
        f"networkPolicy.monitoring={json.dumps(monitoring)}",
    )
    assert found == {3307: [nodes, clients], 4307: [nodes], 8307: [nodes, monitoring]}
    found, _ = rules("--set-json", f"networkPolicy.tokenHolders={json.dumps(clients)}")
    assert found[4307][-1] == clients
