"""The packages of a release, on minimal Debian systems that boot systemd and have none of the build's packages."""

import os
import shutil
from pathlib import Path

import pytest

from gate.test_gate_systemd import GATE_FILES
from guides.test_getting_started import APP, NODES, Person, boot_with_replication, setup_steps, wire
from harness import SOURCES, printed, wait_for, wait_until
from harness.machine import Machine
from harness.release import VERSION, clean_root, released

pytestmark = [pytest.mark.full, pytest.mark.timeout(2400)]

FORMATS = {"node1": "tar", "node2": "deb", "node3": "rpm", "db1": "deb", "db2": "rpm"}
FILES = {"tar": "holdfast-*-linux-x86_64.tar.gz", "deb": "holdfast_*_amd64.deb", "rpm": "holdfast-*.x86_64.rpm"}
UNITS = ("holdfast@shop", "holdfast-watch", "mariadb")  # an upgrade restarts only the guard


def start_machines(world, suite, libraries=None):
    machines = {name: Machine(world, name, base=clean_root(suite)) for name in FORMATS}
    wire(world, machines)
    for machine in machines.values():
        assert not [
            path
            for name in ("isal", "uv", "inih", "microhttpd", "raft")
            for path in machine.root.glob(f"usr/lib/*/lib{name}.*")
        ]
        machine.write("/etc/mysql/debian.cnf", "[client]\nuser = root\n")
        if libraries:
            machine.install(libraries)
    return Person(world, machines), *boot_with_replication(machines)


def install(person, name, kind, directory):
    person.type(name, "rm -f holdfast*")
    [file] = directory.glob(FILES[kind])
    shutil.copy(file, person.machines[name].path("/root"))
    if kind == "rpm":  # on Debian, rpm's database does not know the installed libraries
        person.type(name, f"rpm --upgrade --nodeps {file.name}")
    else:
        commands = (
            printed("install.md", "### Debian and Ubuntu")
            if kind == "deb"
            else printed("install.md", "### Other systems")
        )
        person.follow(commands, values={"root": name})


def processes(person):
    return {
        (name, unit): machine.property(unit, "MainPID") for name, machine in person.machines.items() for unit in UNITS
    }


def upgrade(person, formats, directory):
    before = processes(person)
    for name, kind in formats.items():
        person.type(name, "echo '# edited' >>/etc/holdfast/holdfast.conf")
        install(person, name, kind, directory)
        person.type(name, "grep edited /etc/holdfast/holdfast.conf")
    assert processes(person) == before
    for name in NODES:
        assert person.machines[name].property("holdfast@shop", "UnitFileState") == "enabled"
        person.type(name, "holdfast restart --all")
        assert person.machines[name].property("holdfast@shop", "MainPID") != before[name, "holdfast@shop"]
    for name in ("db1", "db2"):
        assert all(person.machines[name].path(path).exists() for path in GATE_FILES)


def fail_over(person, db1, db2):
    person.wait_status("failover: +ready")
    db1.sql("INSERT INTO shop.orders VALUES (1)", **APP)
    db1.machine.cut_power()
    wait_until(lambda: db2.sql("INSERT IGNORE INTO shop.orders VALUES (2)", **APP) == [], 180)
    db1.machine.boot()
    assert db2.value("SELECT COUNT(*) FROM shop.orders", **APP) == 2
    try:
        wait_for(lambda: db1.value("SELECT COUNT(*) FROM shop.orders", **APP), 2, 180)
    finally:
        print(db1.machine.journal())
        person.type("node1", "holdfast status")


def remove(person):
    for name in ("db1", "db2", "node2", "node3"):
        machine = person.machines[name]
        person.type(name, "rpm --erase holdfast" if FORMATS[name] == "rpm" else "dpkg --purge holdfast")
        assert not any(machine.path(path).exists() for path in [*GATE_FILES, "/usr/bin/holdfast"])
        assert machine.run("find", "/etc/systemd", "/usr/lib/systemd", "-name", "holdfast*").out == ""
        assert machine.run("pgrep", "holdfast", check=False).out == ""
        person.type(
            name,
            "ls /etc/holdfast/shop.secret /var/lib/holdfast-shop/*/raft"
            if name in NODES
            else "systemctl restart mariadb",
        )


@pytest.mark.parametrize("suite", ["bookworm", "trixie"])
def test_each_format_installs_upgrades_fails_over_and_uninstalls(world, suite):
    person, db1, db2 = start_machines(world, suite)
    for name, kind in FORMATS.items():
        install(person, name, kind, released("work").parent)
    person.follow(setup_steps()[1:])
    person.wait_status("failover: +ready")
    for kind in FILES:
        world.run(SOURCES / "packaging/package", kind, released("work/amd64/tree"), f"{VERSION}.1", "amd64", world.dir)
    upgrade(person, FORMATS, world.dir)
    fail_over(person, db1, db2)
    remove(person)


def test_the_deb_upgrades_that_of_the_previous_release(world):
    previous = Path(os.environ.get("HOLDFAST_PREVIOUS") or pytest.skip("HOLDFAST_PREVIOUS is not set"))
    if not list(previous.glob(FILES["deb"])):
        pytest.skip(f"{previous} has no .deb")
    person, db1, db2 = start_machines(world, "bookworm", libraries="libinih1 libisal2 libmicrohttpd12 libuv1")
    for name in FORMATS:
        install(person, name, "deb", previous)
    person.follow(setup_steps()[1:])
    person.wait_status("failover: +ready")
    upgrade(person, dict.fromkeys(FORMATS, "deb"), released("work").parent)
    fail_over(person, db1, db2)
