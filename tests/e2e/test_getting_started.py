"""The commands of docs/getting-started.md as they are printed, on machines that boot a real systemd.

At first db1 and db2 run Debian's MariaDB, as a source and its replica. The other machines are empty.
"""
import contextlib
import json
import os
import pty
import re
import subprocess

import pytest

from harness import PASSWORD, SOURCES, wait_for, wait_until
from harness.machine import PATH, Machine
from harness.sql import SqlEndpoint

ADDRESSES = {"node1": "10.0.0.1", "node2": "10.0.0.2", "node3": "10.0.0.3", "db1": "10.0.0.11", "db2": "10.0.0.12"}
ANSWERS = {r"(?i)password[^\n]*: \Z": "secret", r"\[y/N\] \Z": "y"}


def section(page, title):
    return re.search(rf"^## {title}\n(.*?)^## ", (SOURCES / "docs" / page).read_text(), re.M | re.S)[1]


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
        self.world.note(f"{name}# {line}")
        terminal, other_end = pty.openpty()
        process = self.world.start("nsenter", f"--target={self.machines[name].first}", "--all", "env", "-i", PATH, "sh",
                                   "-c", f"cd /root; exec >&0 2>&0; {line.replace('TOKEN', self.token or '')}",
                                   log="terminal.log", stdin=other_end)
        os.close(other_end)
        screen = ""
        with open(terminal, "r+b", buffering=0) as keys, contextlib.suppress(OSError):  # the command has ended
            while data := keys.read(65536):
                screen += data.decode(errors="replace").replace("\r", "")
                for question, answer in ANSWERS.items():
                    if re.search(question, screen[-200:]):
                        keys.write(f"{answer}\n".encode())
        print(screen)
        assert process.wait() == 0, f"{line}\n{screen}\n{self.machines[name].journal()}"
        if printed := re.search(r"holdfast (?:join \S+|server install) ([0-9a-f]{32}\S*)", screen):
            self.token = printed[1]
        return screen

    def follow(self, text):
        """Runs the lines that begin with a prompt. Returns the output of the last one."""
        lines = re.findall(r"^    (\w+)# (.*)$", text, re.M)
        return [self.type(name, line) for prompt, line in lines
                for name in (self.machines if prompt == "all" else [prompt])][-1]


def wire(world, machines):
    switch = world.start("unshare", "--net", "sh", "-ec",
                         "ip link add switch up type bridge; echo; exec sleep infinity", log=subprocess.PIPE)
    if not switch.popen.stdout.readline():
        pytest.skip("a bridge cannot be made here")
    for name, machine in machines.items():
        world.run(*machine.place.enter, "sh", "-ec", f"ip link add eth0 up type veth peer name {name} netns {switch.pid}; "
                  f"ip address add {ADDRESSES[name]}/24 dev eth0", quiet=True)
        world.run("nsenter", f"--net=/proc/{switch.pid}/ns/net", "ip", "link", "set", name, "master", "switch", "up",
                  quiet=True)
        machine.write("/etc/hosts", "127.0.0.1 localhost\n" + "".join(f"{ADDRESSES[other]} {other}\n" for other in machines))


def start_servers(machines):
    for number in (1, 2):
        machine = machines[f"db{number}"]
        machine.install("mariadb-server")
        machine.write("/etc/mysql/mariadb.conf.d/60-binlog.cnf", (
            f"[mysqld]\nserver_id = {number}\nbind_address = 0.0.0.0\nlog_bin = mysql-bin\nbinlog_format = ROW\n"
            "log_slave_updates = ON\ninnodb_buffer_pool_size = 32M\n"))
    for machine in machines.values():
        machine.make_package()
        machine.boot()
    db1, db2 = Server(machines["db1"]), Server(machines["db2"])
    for server in (db1, db2):
        server.machine.run("systemctl", "enable", "--now", "mariadb")
    db1.sql(f"CREATE USER repl IDENTIFIED BY '{PASSWORD}'; GRANT REPLICATION SLAVE ON *.* TO repl; "
            "CREATE DATABASE shop; CREATE TABLE shop.orders (id INT PRIMARY KEY); "
            f"CREATE USER app@localhost IDENTIFIED BY '{PASSWORD}'; GRANT SELECT, INSERT ON shop.* TO app@localhost")
    db2.machine.run("mariadb", "-e", f"SET GLOBAL read_only = ON; CHANGE MASTER TO MASTER_HOST = 'db1', MASTER_USER = 'repl', "
                    f"MASTER_PASSWORD = '{PASSWORD}', MASTER_USE_GTID = slave_pos; START SLAVE")
    return db1, db2


def status(machine):
    return json.loads(machine.run("holdfast", "--format", "json", "status", quiet=True).out)


def check_services(machine):
    assert machine.run("stat", "-c", "%U %a", "/etc/holdfast/shop.secret", "/etc/holdfast/shop.conf").out.split() == [
        "holdfast", "400", "root", "644"]
    for unit in ("holdfast@shop", "holdfast-watch"):
        assert machine.property(unit, "UnitFileState") == "enabled"
    wait_until(lambda: '"shop"' in machine.run("bash", "-c", r"exec 8<>/dev/tcp/127.0.0.1/8307; "
                                               r"printf 'GET /clusters.json HTTP/1.0\r\n\r\n' >&8; cat <&8", quiet=True).out)


@pytest.mark.full
@pytest.mark.timeout(900)
def test_from_the_package_to_automatic_failover_without_an_editor(world):
    machines = {name: Machine(world, name) for name in ADDRESSES}
    wire(world, machines)
    db1, db2 = start_servers(machines)
    person, node1, node2 = Person(world, machines), machines["node1"], machines["node2"]
    app = {"user": "app", "password": PASSWORD}

    screen = person.follow(section("getting-started.md", "From the package to automatic failover"))
    assert screen.startswith("protected: yes\n") and re.search(r"failover: +ready", screen)
    for name in ("node1", "node2", "node3"):
        check_services(machines[name])
    assert [machines[name].property(unit, "NRestarts") for name, unit in
            [("node1", "holdfast@shop"), ("db1", "mariadb"), ("db2", "mariadb")]] == ["0"] * 3

    person.follow(section("operations.md", "Replacing a node"))
    node1.cut_power()
    node1.boot()
    wait_for(lambda: sorted(row["id"] for row in status(node1)["members"]
                            if row["role"] == "voter" and row["state"] != "unreachable"), [1, 2, 3])
    wait_until(lambda: re.search(r"failover: +ready", node2.run("holdfast", "status", quiet=True).out))

    db1.sql("INSERT INTO shop.orders VALUES (1)", **app)
    db1.machine.cut_power()
    wait_until(lambda: db2.sql("INSERT INTO shop.orders VALUES (2)", **app) or True)
    db1.machine.boot()
    wait_for(lambda: db1.value("SELECT COUNT(*) FROM shop.orders", **app), 2, 120)
    assert db1.value("SELECT @@read_only") == 1
    wait_until(lambda: status(node2)["protected"])


@pytest.mark.full
def test_one_machine_with_and_without_systemd(world):
    machine = Machine(world)
    machine.install_holdfast()
    machine.boot()
    person = Person(world, {"one": machine})

    # Without a name the cluster is "holdfast", whose file is the package's.
    person.type("one", "holdfast init --address 127.0.0.1")
    assert machine.property("holdfast", "ActiveState") == "active"
    assert machine.path("/etc/holdfast/holdfast.conf").read_text().startswith(
        (SOURCES / "debian/holdfast.conf").read_text())
    person.type("one", "systemctl stop holdfast")
    assert "127.0.0.1:4308" in person.type("one", "holdfast init --name shop --address 127.0.0.1")
    person.type("one", "systemctl stop holdfast@shop")

    for line in re.findall(r"^    (holdfast .*)$", section("getting-started.md", "Without systemd"), re.M):
        screen = person.type("one", line)
    assert len(re.findall(r"127.0.0.1:430[789] +voter", screen)) == 3
