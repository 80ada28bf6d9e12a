"""Protected mode with a simulated operator, who knows only what `holdfast status` and the commands print."""

import collections
import contextlib
import itertools
import json
import os
import shlex
import signal
import subprocess
import textwrap

from .node import FAULT
from .timing import limit, now, wait_for
from .unattended import Supervised

PATIENCE = 2  # seconds for which a problem has to last before its command is run, or run again


class Operator:
    """A thread that runs the command of each lasting problem, one at a time."""

    def __init__(self, world, nodes, servers):
        self.world, self.nodes, self.servers = world, list(nodes), {server.address: server for server in servers}
        self.waiting = {}  # the commands that status prints, and since when
        self.counts = collections.Counter()  # by the name of the command, and whether it succeeded
        self.numbers = itertools.count(1)
        self.process, self.failover_env = None, {}  # for faults that hit the running command
        self.is_busy, self.error = False, None
        self.is_on_duty = lambda: True
        world.supervise(self.watch)

    @property
    def is_paused(self):
        with contextlib.suppress(OSError):  # the command has just ended
            return self.process and self.process.paused
        return False

    def watch(self):
        try:
            while not self.world.closing.wait(0.5):
                if status := self.read_status():
                    self.route_clients(status)
                    self.attend(status["problems"] if self.is_on_duty() else [])
        except Exception as error:
            self.error = error
            self.world.note("the operator gives up:", error)

    def read_status(self):
        """Moves to the next node if this one does not answer, or has no leader."""
        try:
            status = json.loads(
                self.world.run(
                    *self.nodes[0].command("--format", "json", "status"), check=False, quiet=True, timeout=limit(2)
                ).out
            )
            if status.get("leader_id") and status["problems"] is not None and status["servers"]:
                return status
        except subprocess.TimeoutExpired, ValueError:
            pass
        self.nodes.append(self.nodes.pop(0))
        return None

    def route_clients(self, status):
        for row in status["servers"]:
            self.servers[row["address"]].keep_clients_away("replaced", row["state"] in ("detached", "refused"))

    def attend(self, problems):
        """Leaves out last resorts ("Only if its disk is lost"), and commands with a placeholder other than USER."""
        advice = {
            problem["command"]: problem
            for problem in problems
            if (problem["command"] or "").startswith("holdfast ")
            and "Only if" not in problem["action"]
            and "HOST" not in problem["command"]
        }
        self.waiting = {command: self.waiting.get(command, now()) for command in advice}
        command = min(self.waiting, key=self.waiting.get, default=None)
        if command and now() > self.waiting[command] + PATIENCE:
            self.world.note("status reports {kind}: {text}".format(**advice[command]))
            self.is_busy = True
            self.obey(shlex.split(command.replace("USER", "ops"))[1:], problems)
            self.is_busy = False
            del self.waiting[command]

    def obey(self, words, problems):
        refusal = self.run(words)
        if "give --yes" in refusal and "--yes" not in words:
            self.obey([*words, "--yes"], problems)
        elif "give --assume never-released" in refusal and "--assume" not in words:
            self.obey([*words, "--assume", "never-released"], problems)  # this operator never ends a commit's wait
        elif "give --accept-data-loss" in refusal and "--accept-data-loss" not in words:
            if words[0] == "failover" and self.source_has_returned():
                return
            assert words[0] != "failover" or any(problem["kind"] == "loss_window" for problem in problems), (
                f"a failover is refused although no loss window is reported: {refusal}"
            )
            self.obey([*words, "--accept-data-loss", "the command asks for it"], problems)
        elif words[0] == "replica" and "SIGKILL" in refusal:
            self.world.note(f"the operator sends SIGKILL to {self.servers[words[2]]}")
            self.servers[words[2]].process.signal(signal.SIGKILL)
        elif words[:2] == ["replica", "rejoin"] and f"holdfast replica add {words[2]} --replace" in refusal:
            self.obey(["replica", "add", words[2], "--replace", "--db-user", "ops"], problems)

    def source_has_returned(self):
        """MariaDB restarts without semi-sync, so a failover that meets it then is rightly refused."""
        self.world.closing.wait(PATIENCE)
        status = self.read_status()
        return not status or not any("failover" in (problem["command"] or "") for problem in status["problems"])

    def run(self, words):
        """Returns the output if the command has failed, and otherwise ""."""
        self.world.note(f"the operator runs on {self.nodes[0]}: holdfast", *words)
        self.process = process = self.world.start(
            *self.nodes[0].command(*words),
            log=f"operator{next(self.numbers)}.log",
            env=self.failover_env if words[0] == "failover" else None,
        )
        while process.running:
            if self.world.closing.wait(0.05):
                return ""
        self.world.processes.remove(process)
        self.world.command_faults += FAULT.findall(process.output)
        self.world.note(f"its exit status is {process.wait()}\n" + textwrap.indent(process.output[-1500:], "    "))
        self.counts[" ".join(word for word in words[:2] if word.isalpha()), process.wait() == 0] += 1
        return " ".join(process.output.split()) if process.wait() > 0 else ""

    def summary(self):
        return ", ".join(
            f"{name}: {self.counts[name, True]} ok and {self.counts[name, False]} failed"
            for name in sorted({name for name, _ in self.counts})
        )


class Attended(Supervised):
    """No gates and no candidates. Each server has read_only = ON in its file, as docs/failover.md advises."""

    def __init__(self, world, **options):
        world.env["MYSQLD_PARENT_PID"] = str(os.getpid())  # as in MySQL's unit, so that CLONE can restart a server
        super().__init__(world, **options)
        for server in self.servers:
            server.restart_like_systemd()
        self.operator = Operator(world, self.cluster, self.servers)
        self.wait_whole()
        self.began, self.number = now(), self.change_number()

    def what_is_missing(self):
        status = self.cluster.json("status", quiet=True)
        self.update_roles()
        if status["problems"] != [] or not status["protected"] or status["mode"] != "protected":
            return f"{status['protected_reason']}: {status['problems']}"
        if self.source.read_only:
            return f"status is silent, but the source {self.source} is read-only"
        for server in (self.heir, self.third):
            if not server.read_only or not server.replicates():
                return f"status is silent, but {server} is not a read-only replica: {server.replica_status()}"
        return "a command is running" if self.operator.is_busy else ""

    def wait_whole(self):
        __tracebackhide__ = True
        wait_for(lambda: "" if self.operator.error else self.what_is_missing(), "", limit(90), "no problem is left")
        if self.operator.error:
            raise self.operator.error
