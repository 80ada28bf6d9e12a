"""The Ansible role, with the inventory of docs/install.md#ansible, on five machines that boot a real systemd."""

import re
import shutil

import pytest

from guides.test_getting_started import ADDRESSES, NODES, start_servers, status, wire
from harness import SOURCES, now, printed_file, printed_line, wait_for, wait_until
from harness.machine import PATH, Machine
from harness.programs import need_program

OPS_PASSWORD = 'xyzzy $HOME "plugh'
WITHOUT_ACK = "SHOW STATUS LIKE 'Rpl_semi_sync_master_no_tx'"

# Stands in for ssh, whose last arguments are the host and the command.
SSH = """#!/bin/bash
echo "$*" >>{dir}/command-lines
exec nsenter --target="$(<"{dir}/${{@: -2:1}}.pid")" --all env -i HOME=/root LANG=C.UTF-8 {path} sh -c "${{@: -1}}"
"""

# Comes before the real program in PATH, and notes its arguments and its tokens.
SPY = """#!/bin/sh
echo "$*" >>/root/command-lines
case $1 in
join | gate) tee -a /root/tokens | /usr/bin/holdfast "$@" ;;
*) exec /usr/bin/holdfast "$@" ;;
esac
"""


class Playbook:
    def __init__(self, world, machines):
        self.world, self.machines, self.output = world, machines, ""
        (world.dir / "packaging").symlink_to(SOURCES / "packaging")
        world.file("ssh", SSH.format(dir=world.dir, path=PATH), 0o700)
        world.file(
            "ansible.cfg",
            (
                f"[defaults]\nremote_user = root\nverbosity = 3\ninterpreter_python = /usr/bin/python3\nhome = {world.dir}/ansible\n"
                f"[ssh_connection]\nssh_executable = {world.dir}/ssh\ntransfer_method = piped\ncontrol_path_dir = {world.dir}\n"
            ),
        )
        for name, machine in machines.items():
            world.file(f"{name}.pid", machine.first)
            machine.write("/usr/sbin/holdfast", SPY, 0o755)
            machine.write("/etc/apt/apt.conf.d/no-lists", 'Dir::State::Lists "/run/lock";\n')  # they are slow to read

    def use_package(self, version):
        self.machines["db1"].make_package(version)
        [self.package] = self.machines["db1"].root.glob(f"root/holdfast_{version}_*.deb")
        self.package = shutil.copy(self.package, self.world.dir)

    def run(self, mode, password=OPS_PASSWORD, error=None):
        """Returns the number of changes."""
        self.world.file(
            "inventory.ini",
            re.sub(r"/srv/\S+", self.package, printed_file("install.md", "[holdfast_nodes]")).replace(
                "=protected", f"={mode}"
            ),
        )
        self.world.file("secrets.yml", f"holdfast_db_password: '{password}'\n")
        self.world.note("ansible-playbook:", mode)
        result = self.world.run(
            "sh",
            "-c",
            f"cd {self.world.dir}; {printed_line('install.md', 'ansible-playbook')}",
            env={"LC_ALL": "C.UTF-8"},
            check=False,
            quiet=True,
            timeout=900,
        )
        self.output += result.text
        self.world.file("ansible.log", self.output)
        assert (result.status and error in result.out) if error else not result.status, result.text[-6000:]
        return sum(map(int, re.findall(r" changed=(\d+) ", result.out)))

    def check_no_secret_has_leaked(self):
        tokens, logs = [], self.output + (self.world.dir / "command-lines").read_text()
        for machine in self.machines.values():
            tokens += re.findall("[0-9a-f]{32}", machine.run("cat", "/root/tokens", check=False, quiet=True).out)
            logs += machine.run("sh", "-ec", "cat /root/command-lines; journalctl -a -o verbose", quiet=True).out
        assert len(tokens) == 4
        assert [secret for secret in [*tokens, "xyzzy"] if secret in logs] == []


@pytest.mark.full
@pytest.mark.timeout(2400)
def test_the_role_protects_manages_and_upgrades_and_a_second_run_changes_nothing(world):
    need_program("ansible-playbook")
    machines = {name: Machine(world, name) for name in ADDRESSES}
    wire(world, machines)
    for name, role in ("db1", "master"), ("db2", "slave"):  # the shop already uses semi-sync
        machines[name].write(
            "/etc/mysql/mariadb.conf.d/70-shop.cnf",
            f"[mysqld]\nsync_binlog = 0\nrpl_semi_sync_master_timeout = 1000\nrpl_semi_sync_{role}_enabled = ON\n",
        )
    db1, db2 = start_servers(machines)
    db1.sql(
        f"CREATE USER ops IDENTIFIED BY '{OPS_PASSWORD}'; GRANT ALL ON *.* TO ops WITH GRANT OPTION; "
        "CREATE DATABASE hf_load; CREATE TABLE hf_load.commits (id BIGINT PRIMARY KEY, client INT, filler TEXT); "
        "GRANT INSERT ON hf_load.* TO app@localhost"
    )
    node1, playbook = machines["node1"], Playbook(world, machines)

    def pids(names, *units):
        return {(name, machines[name].property(unit, "MainPID")) for name in names for unit in units}

    def our_pids():
        return pids(NODES, "holdfast@shop", "holdfast-watch") | pids(["db1", "db2"], "holdfast-guard-mariadb")

    servers = pids(["db1", "db2"], "mariadb")
    playbook.use_package("1")
    with world.load(db1, clients=2, pause=0.05):
        playbook.run("protected", password="xyzzy", error="Access denied")
        for mode in ("protected", "managed"):
            assert playbook.run(mode)
            assert (status(node1)["mode"], status(node1)["protected"], len(status(node1)["replicas"])) == (
                mode,
                True,
                1,
            )
            before = our_pids()
            assert playbook.run(mode) == 0
            assert our_pids() == before
            assert re.findall(r"--sync_binlog=(\d)", db1.machine.run("mariadbd", "--print-defaults").out)[-1] == "1"

        began, without_ack = now(), db1.sql(WITHOUT_ACK)
        playbook.use_package("2")
        db1.machine.run("sh", "-c", "dpkg --install /root/holdfast_2_*.deb")  # as a run that was then interrupted
        assert playbook.run("managed")
        assert not our_pids() & before
        world.ledger.wait_commits()
    world.note(f"longest pause during the upgrade: {world.ledger.longest_pause(began):.2f} s")
    assert len(world.ledger.commits()) >= len(world.ledger.tries) - 2  # the last tries may have been abandoned
    assert db1.sql(WITHOUT_ACK) == without_ack
    assert pids(["db1", "db2"], "mariadb") == servers
    wait_for(lambda: world.ledger.lost(db2), [])
    playbook.check_no_secret_has_leaked()

    db1.machine.run("systemctl", "restart", "mariadb")  # the gate switches over to db2
    wait_until(lambda: status(node1)["source"]["address"] == "db2:3306")
    assert playbook.run("managed") == 0
