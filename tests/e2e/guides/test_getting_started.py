"""The commands of the documents as they are printed, from docs/install.md on, on machines that boot a real systemd.

At first db1 and db2 run Debian's MariaDB, as a source and its replica. The other machines are empty.
"""

import json
import re
import subprocess

import pytest

from gate.test_gate_systemd import install_mysql
from harness import (
    MYSQL_8_4,
    PASSWORD,
    SOURCES,
    flavours,
    printed,
    printed_file,
    printed_line,
    substitute,
    wait_for,
    wait_until,
)
from harness.machine import PATH, Machine
from harness.pages import type_at_terminal
from harness.sql import SqlEndpoint

pytestmark = pytest.mark.background

ADDRESSES = {"node1": "10.0.0.1", "node2": "10.0.0.2", "node3": "10.0.0.3", "db1": "10.0.0.11", "db2": "10.0.0.12"}
NODES = ["node1", "node2", "node3"]
APP = {"user": "app", "password": PASSWORD}
PAGED = "/var/lib/holdfast.watch/paged"


class Server(SqlEndpoint):
    def __init__(self, machine):
        self.world, self.machine, self.host = machine.world, machine, "localhost"

    def __repr__(self):
        return self.machine.name

    @property
    def socket(self):
        return self.machine.path("/run/mysqld/mysqld.sock")


class Person:
    """Types commands at terminals, answers their questions, and copies each token to where TOKEN is printed."""

    def __init__(self, world, machines):
        self.world, self.machines, self.token = world, machines, None

    def type(self, name, line):
        machine = self.machines[name]
        self.world.note(f"{name}# {line}")
        if line == "reboot":
            return machine.reboot()
        status, screen = type_at_terminal(
            self.world,
            "nsenter",
            f"--target={machine.first}",
            "--all",
            "env",
            "-i",
            PATH,
            "sh",
            line=f"cd /root; {line.replace('TOKEN', self.token or '')}",
        )
        assert status == 0, f"{line}\n{screen}\n{machine.journal()}"
        if token := re.search(r"holdfast gate install ([0-9a-f]{32}\S*)", screen):
            self.token = token[1]
        return screen

    def follow(self, commands, at="node1", values=None):
        """Types each command on the machine that its prompt names, or else on `at`. Returns the last output."""
        for prompt, line in commands:
            prompt, line = substitute(prompt[:-1], values or {}) or at, substitute(line, values or {})
            for name in self.machines if prompt == "all" else [prompt]:
                screen = self.type(name, line)
        return screen

    def wait_status(self, pattern):
        wait_until(lambda: re.search(pattern, self.machines["node1"].run("holdfast", "status", quiet=True).out))


def install_steps():
    [install] = printed("install.md", "### Debian and Ubuntu")
    return [install._replace(prompt="all#"), *printed("install.md", "## Create the cluster")]


def setup_steps():
    return [
        *install_steps(),
        *printed("protect-a-source.md", "## Prepare the servers"),
        *printed("managed-mode.md", "## Enable managed mode"),
    ]


def wire(world, machines, addresses=ADDRESSES):
    switch = world.start(
        "unshare",
        "--net",
        "sh",
        "-ec",
        "ip link add switch up type bridge; echo; exec sleep infinity",
        log=subprocess.PIPE,
    )
    if not switch.popen.stdout.readline():
        pytest.skip("a bridge cannot be made here")
    for name, machine in machines.items():
        world.run(
            *machine.place.enter,
            "sh",
            "-ec",
            f"ip link add eth0 up type veth peer name {name} netns {switch.pid}; "
            f"ip address add {addresses[name]}/24 dev eth0",
            quiet=True,
        )
        world.run(
            "nsenter",
            f"--net=/proc/{switch.pid}/ns/net",
            "ip",
            "link",
            "set",
            name,
            "master",
            "switch",
            "up",
            quiet=True,
        )
        machine.write(
            "/etc/hosts", "127.0.0.1 localhost\n" + "".join(f"{addresses[other]} {other}\n" for other in machines)
        )


def start_servers(machines):
    for name, machine in machines.items():
        machine.make_package()
        if name not in NODES:
            machine.install("mariadb-server")
    return boot_with_replication(machines)


def boot_with_replication(machines):
    for number in (1, 2):
        machine = machines[f"db{number}"]
        machine.write(
            "/etc/mysql/mariadb.conf.d/60-binlog.cnf",
            (
                f"[mysqld]\nserver_id = {number}\nbind_address = 0.0.0.0\ninnodb_buffer_pool_size = 32M\n"
                + printed_file("protect-a-source.md", "log_bin = mysql-bin")
            ),
        )
    for machine in machines.values():
        machine.boot()
    db1, db2 = Server(machines["db1"]), Server(machines["db2"])
    for server in (db1, db2):
        server.machine.run("systemctl", "enable", "--now", "mariadb")
    db1.sql(
        f"CREATE USER repl IDENTIFIED BY '{PASSWORD}'; GRANT REPLICATION SLAVE ON *.* TO repl; "
        "CREATE DATABASE shop; CREATE TABLE shop.orders (id INT PRIMARY KEY); "
        f"CREATE USER app@localhost IDENTIFIED BY '{PASSWORD}'; GRANT SELECT, INSERT ON shop.* TO app@localhost"
    )
    db2.machine.run(
        "mariadb",
        "-e",
        f"CHANGE MASTER TO MASTER_HOST = 'db1', MASTER_USER = 'repl', "
        f"MASTER_PASSWORD = '{PASSWORD}', MASTER_USE_GTID = slave_pos; START SLAVE",
    )
    return db1, db2


def status(machine):
    return json.loads(machine.run("holdfast", "--format", "json", "status", quiet=True).out)


def check_services(machine):
    assert machine.run("stat", "-c", "%U %a", "/etc/holdfast/shop.secret", "/etc/holdfast/shop.conf").out.split() == [
        "holdfast",
        "600",
        "root",
        "644",
    ]
    for unit in ("holdfast@shop", "holdfast-watch"):
        assert machine.property(unit, "UnitFileState") == "enabled"
    wait_until(
        lambda: (
            '"shop"'
            in machine.run(
                "bash",
                "-c",
                r"exec 8<>/dev/tcp/127.0.0.1/8307; "
                r"printf 'GET /clusters.json HTTP/1.0\r\n\r\n' >&8; cat <&8",
                quiet=True,
            ).out
        )
    )


def install_alarm_hook(person):
    """The hook notes its arguments on each machine."""
    for name in NODES:
        machine = person.machines[name]
        machine.write("/usr/local/bin/page-me", f'#!/bin/sh\necho "$# $1 $2 $9" >>{PAGED}\n', 0o755)
        machine.write("/etc/holdfast/watch.ini", printed_file("monitoring.md", "[alarm]"))
        person.follow(printed("monitoring.md", "## The alarm hook"), name)


def watch(person):
    install_alarm_hook(person)
    person.follow(printed("checks.md", "# Server checks", "## Accounts that ignore read_only"))
    assert "db2:3306" in person.follow(printed("replicas.md", "### Check replication lag"))
    wait_until(lambda: person.follow(printed("failover.md", "### Other load balancers")).startswith("yes"))
    throttle = re.search(r"'http:.*'", printed_line("readers.md", "gh-ost"))[0]
    person.type("node1", f"curl --fail {throttle}")
    add, check = printed("monitoring.md", "# Monitor a cluster")
    person.follow([add])
    person.type("node2", f"HOLDFAST_PASSWORD={PASSWORD} {check.line}")


def maintain(person):
    person.follow(printed("operations.md", "## Run several clusters", "### See all clusters"))
    *drain, undrain = printed("operations.md", "### Reboot a machine")
    person.follow(drain)
    person.wait_status("member_drained")
    person.follow([undrain])
    person.follow(printed("operations.md", "## Upgrade Holdfast") + printed("monitoring.md", "### When the disk fills"))
    person.follow(printed("operations.md", "### Replace a node"))


def switch_and_switch_back(person):
    person.wait_status("failover: +ready")
    person.follow(printed("failover.md", "## Switch over to a replica"))
    person.wait_status("failover: +ready")
    person.follow(printed("managed-mode.md", "### Rehearse a failover"))


def fail_over_without_the_gate(person, db1, db2):
    """db2 is the source by now, so the names of the page change places."""
    names = {"db1": "db2", "db2": "db1", "gate_7": "gate_2", "gate-7": "gate-2"}
    person.type("node1", "holdfast source unmanage")
    person.follow(printed("managed-mode.md", "### Remove the gate"), "db2")
    person.follow(printed("managed-mode.md", "### Reinstall the gate"), values=names)
    person.follow(printed("protect-a-source.md", "## Protect it"), values={**names, "db2 db3": "db1"})
    promote, rejoin = printed("failover.md", "## Fail over manually")
    person.type("db2", "systemctl mask mariadb; systemctl kill --signal KILL mariadb")
    person.wait_status("source_unreachable")
    person.follow([promote], values=names)
    person.type("db2", "systemctl unmask mariadb; systemctl start mariadb")
    person.follow([rejoin], values=names)
    db1.sql("INSERT INTO shop.orders VALUES (3)", **APP)
    wait_for(lambda: db2.value("SELECT COUNT(*) FROM shop.orders", **APP), 3)

    person.type("node1", "holdfast token create --for gate")
    *install, gate = printed("managed-mode.md", "### Without systemd")
    person.follow(install, "db2")
    assert db2.machine.path(substitute(gate.line, names).split()[2]).exists()  # the server would also start without it
    person.type("db2", "systemctl stop mariadb")
    person.world.background(person.follow, [gate], "db2", names)
    db1.sql("INSERT INTO shop.orders VALUES (4)", **APP)
    wait_for(lambda: db2.value("SELECT COUNT(*) FROM shop.orders", **APP), 4)


def lose_the_nodes(person, db1):
    node1 = person.machines["node1"]
    person.follow(printed("emergencies.md", "holdfast log purge"))
    for name in ("node2", "node3"):
        person.machines[name].cut_power()
    wait_until(lambda: "9 begins no_leader shop" in node1.path(PAGED).read_text())
    person.follow(printed("emergencies.md", "systemctl stop", "holdfast recover", "systemctl start"))
    db1.sql("INSERT INTO shop.orders VALUES (5)", **APP)

    node1.cut_power()
    person.type("db1", "systemctl stop mariadb")
    person.follow(
        printed("managed-mode.md", "### Start a blocked server", "### Open a server without the nodes"), "db1"
    )
    db1.sql("INSERT INTO shop.orders VALUES (6)", **APP)


@pytest.mark.full
@pytest.mark.timeout(900)
def test_from_the_package_to_automatic_failover_without_an_editor(world):
    machines = {name: Machine(world, name) for name in ADDRESSES}
    wire(world, machines)
    db1, db2 = start_servers(machines)
    person, node1, node2 = Person(world, machines), machines["node1"], machines["node2"]

    screen = person.follow(setup_steps())
    assert re.match("writes: .*\nprotected: yes", screen)
    # Both servers have just been restarted. The followers need a second to log in again, and to report that.
    person.wait_status("^writes: yes\nprotected: yes\n(.*\n)*failover: ready")
    for name in NODES:
        check_services(machines[name])
    assert [
        machines[name].property(unit, "NRestarts")
        for name, unit in [("node1", "holdfast@shop"), ("db1", "mariadb"), ("db2", "mariadb")]
    ] == ["0"] * 3

    watch(person)
    maintain(person)
    switch_and_switch_back(person)
    node1.cut_power()
    node1.boot()
    wait_for(
        lambda: sorted(
            row["id"] for row in status(node1)["members"] if row["role"] == "voter" and row["state"] != "unreachable"
        ),
        [1, 2, 3],
    )
    wait_until(lambda: re.search(r"failover: +ready", node2.run("holdfast", "status", quiet=True).out))

    db1.sql("INSERT INTO shop.orders VALUES (1)", **APP)
    db1.machine.cut_power()
    wait_until(lambda: db2.sql("INSERT INTO shop.orders VALUES (2)", **APP) or True)
    db1.machine.boot()
    wait_for(lambda: db1.value("SELECT COUNT(*) FROM shop.orders", **APP), 2, 120)
    assert db1.value("SELECT @@read_only") == 1
    wait_until(lambda: status(node2)["protected"])

    fail_over_without_the_gate(person, db1, db2)
    lose_the_nodes(person, db1)


@flavours(full=MYSQL_8_4)
@pytest.mark.timeout(900)
def test_a_mysql_pair_needs_one_command_on_a_node_and_one_on_each_host(world):
    machines = {name: Machine(world, name) for name in ADDRESSES}
    wire(world, machines)
    db1, db2 = servers = [Server(machines[name]) for name in ("db1", "db2")]
    for number, server in enumerate(servers, 1):
        install_mysql(server.machine, number)
    for machine in machines.values():
        machine.install_holdfast()
        machine.boot()
    for server in servers:
        server.machine.run("systemctl", "enable", "--now", "mysqld")
        wait_until(lambda: server.value("SELECT 1"), 120)
    db1.sql(
        f"CREATE USER repl IDENTIFIED BY '{PASSWORD}'; GRANT REPLICATION SLAVE ON *.* TO repl;"
        + "".join(line for prompt, line in printed("accounts.md", "## The operator account") if prompt == "mysql>")
    )
    db2.sql(
        f"CHANGE REPLICATION SOURCE TO SOURCE_HOST = 'db1', SOURCE_USER = 'repl', SOURCE_PASSWORD = '{PASSWORD}', "
        "SOURCE_AUTO_POSITION = 1, SOURCE_SSL = 1; START REPLICA"
    )
    processes = [server.machine.property("mysqld", "MainPID") for server in servers]

    commands = [command for command in setup_steps() if command.line.startswith("holdfast")]
    assert [command.prompt for command in commands[3:-1]] == ["node1#", "db1#", "db2#"]
    person = Person(world, machines)
    person.follow(commands)
    person.wait_status("failover: ready")
    assert [server.machine.property("mysqld", "MainPID") for server in servers] == processes
    db1.machine.cut_power()
    wait_until(lambda: db2.sql("CREATE DATABASE shop") or True, 60)


@pytest.mark.full
def test_configuration_files_by_hand(world):
    machines = {name: Machine(world, name) for name in NODES}
    wire(world, machines)
    person, (make_secret, *start) = Person(world, machines), printed("install.md", "### Write the configuration files")
    for machine in machines.values():
        machine.install_holdfast()
        machine.boot()
    person.follow([make_secret])
    for number, (name, machine) in enumerate(machines.items(), 1):
        machine.write("/root/secret", machines["node1"].path("/root/secret").read_text())
        machine.write(
            "/etc/holdfast/shop.conf",
            substitute(
                printed_file("install.md", "[node]"),
                {"id = 1": f"id = {number}", "listen = 10.0.0.1": f"listen = {ADDRESSES[name]}"},
            ),
        )
        person.follow(start, name)
    wait_for(lambda: [row["state"] for row in status(machines["node1"])["members"]].count("follower"), 2)

    # The page and the metrics, for other machines.
    node1, login = machines["node1"], "eye:" + "x" * 16
    for name, text in zip(
        ("cert.pem", "key.pem", "logins"), [*(path.read_text() for path in world.certificate("node1")), login]
    ):
        node1.write(f"/etc/holdfast/watch-{name}", text)
    node1.write("/etc/holdfast/watch.ini", printed_file("monitoring.md", "[http]"))
    person.type("node1", "systemctl restart holdfast-watch")
    for path in re.findall(
        r"`(/(?:metrics|cluster/shop/(?:livez|readyz|status.json)|clusters.json))`",
        (SOURCES / "docs/monitoring.md").read_text(),
    ):
        wait_until(
            lambda: person.type("node2", f"curl -sSfk -o /dev/null -u {login} https://node1:8307{path}") == "", 20
        )


@pytest.mark.full
def test_one_machine_with_and_without_systemd(world):
    machine = Machine(world)
    machine.install_holdfast()
    machine.boot()
    person = Person(world, {"one": machine})

    # Without a name the cluster is "holdfast", whose file is the package's.
    person.type("one", "holdfast init --address 127.0.0.1")
    assert machine.property("holdfast", "ActiveState") == "active"
    assert (
        machine.path("/etc/holdfast/holdfast.conf")
        .read_text()
        .startswith((SOURCES / "packaging/system/holdfast.conf").read_text())
    )
    person.type("one", "systemctl stop holdfast")
    assert "127.0.0.1:4308" in person.type("one", "holdfast init --name shop --address 127.0.0.1")
    person.type("one", "systemctl stop holdfast@shop")

    screen = person.follow(printed("install.md", "### Nodes without systemd"), "one")
    assert len(re.findall(r"127.0.0.1:330[789] +(?:leader|follower)", screen)) == 3
