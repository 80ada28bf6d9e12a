"""An ordinary user types the commands of docs/tutorial.md into one shell, on one machine with the package."""

import os
import pty
import re

import pytest

from harness import printed, printed_file, substitute, wait_until
from harness.machine import PATH, Machine
from harness.pages import answer_at

PROMPT = r"\[status (\d+)\]\Z"


class Shell:
    """An interactive shell at a terminal. It fills in the last token and the last GTID that it has shown."""

    def __init__(self, machine, user):
        terminal, other_end = pty.openpty()
        self.world, self.values, self.keys = machine.world, {}, open(terminal, "r+b", buffering=0)
        self.world.cleanup.callback(self.keys.close)
        self.world.start(
            "nsenter",
            f"--target={machine.first}",
            "--all",
            "env",
            "-i",
            PATH.replace("/usr/sbin:", ""),
            f"USER={user}",
            "setpriv",
            f"--reuid={user}",
            f"--regid={user}",
            "--init-groups",
            "sh",
            "-c",
            "PS1='[status $?]' exec setsid --ctty --wait bash --norc --noediting -i >&0 2>&0",
            log="shell.log",
            stdin=other_end,
        )
        os.close(other_end)
        self.read()

    def read(self):
        screen = ""
        while not re.search(PROMPT, screen):
            screen += self.keys.read(65536).decode(errors="replace").replace("\r", "")
            self.keys.write(answer_at(self.world, screen))
        print(screen)
        return screen

    def follow(self, commands):
        """Each command has to succeed. Returns the output of the last one."""
        for _, line in commands:
            self.keys.write(f"{substitute(line, self.values)}\n".encode())
            screen = self.read()
            assert re.search(PROMPT, screen)[1] == "0", screen
            for name, pattern in (
                ("TOKEN", r"holdfast gate install ([0-9a-f]{32}\S*)"),
                ("GTID", r"(?m)^[\d-]+ [\d:]+ +(\d+-\d+-\d+) "),
            ):
                if found := re.findall(pattern, screen):
                    self.values |= {name: found[-1]}
        return screen


def orders(screen):
    return re.findall(r"(?m)^\| +\d+ \| (\w+)", screen)


@pytest.mark.full
@pytest.mark.timeout(600)
def test_the_tutorial_can_be_followed_on_one_machine(world):
    machine = Machine(world)
    machine.make_package()
    machine.install("mariadb-backup")
    machine.boot()
    install, enter, export, *start = printed("tutorial.md", "### Start two database servers")
    machine.run("sh", "-c", f"cd /root; yes | {install.line}; useradd --create-home alice")
    shell = Shell(machine, "alice")

    shell.follow([enter, export])
    machine.path("/tmp/tutorial/db1.cnf").write_text(printed_file("tutorial.md", "[mysqld]"))
    shell.follow(start)
    assert "protected: yes\nmode: protected" in shell.follow(
        printed("tutorial.md", "### Create a cluster", "### Protect db1, and give it a replica")
    )
    *commands, status = printed("tutorial.md", "### Kill the source")
    shell.follow(commands)
    wait_until(lambda: "writes: down" in shell.follow([status]))
    commands = printed("tutorial.md", "### Fetch the missing commit")
    assert orders(shell.follow(commands[:2])) == ["new"]
    assert orders(shell.follow(commands[2:])) == ["new", "paid"]
    shell.follow(printed("tutorial.md", "### Fail over"))

    *commands, status = printed("tutorial.md", "### Install the gates")
    shell.follow(commands)
    wait_until(lambda: "at the barrier" in (screen := shell.follow([status])) and "failover: ready" in screen)
    *commands, server_list = printed("tutorial.md", "### Kill the source again")
    shell.follow(commands)
    wait_until(lambda: re.search(r":3312 +candidate +replicating", shell.follow([server_list])))

    assert orders(shell.follow(printed("tutorial.md", "### Undo an UPDATE"))) == ["new", "paid", "shipped"]
    assert orders(shell.follow(printed("tutorial.md", "### Restore a dropped table"))) == [
        "new",
        "paid",
        "shipped",
        "new",
    ]
    shell.follow(printed("tutorial.md", "## Clean up"))
    wait_until(lambda: not re.search("holdfast|mariadb", machine.run("ps", "-u", "alice", quiet=True).out))
