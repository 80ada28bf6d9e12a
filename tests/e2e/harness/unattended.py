"""A topology that has to heal without a person: gates, failover=auto, and restarts as systemd does them."""

import contextlib
import os
import signal

from .timing import limit, now, wait_for, wait_until
from .topology import Topology


class Supervised(Topology):
    """What Unattended and Attended share. They set `began` and `number` when their setup is complete."""

    # ---- trouble

    def switch_off(self, server):
        """The server dies, and stays down until switch_on()."""
        server.restarts_itself = False
        with server.starting:
            server.kill()

    def switch_on(self, server):
        with server.starting:
            if not server.process.running:
                server.start(wait=False)
            server.restarts_itself = True

    # ---- what has to be true afterwards

    def change_number(self):
        return int(self.change()["number"] or 0)

    def wait_writes(self):
        __tracebackhide__ = True
        self.ledger.wait_commits(10, limit(60))

    def check_one_source(self):
        """Since the last call, the server that takes commits has changed only with a source change."""
        __tracebackhide__ = True
        changes = [
            row
            for row in wait_until(lambda: [self.cluster.any().rows("SHOW SOURCE CHANGES")])[0]
            if int(row["Number"]) > self.number and row["Step"] != "undone"
        ]
        turns = self.ledger.turns(self.began)
        assert len(turns) <= len(changes) + 1, f"two sources: commits went to {turns}, with the changes {changes}"
        self.began, self.number = now(), self.change_number()


class Unattended(Supervised):
    def __init__(self, world, **options):
        """The options are those of Topology."""
        super().__init__(world, gates=True, **options)
        self.ops("manage", self.heir, self.third, "--yes")
        for cable in self.cables.values():
            cable.passes_refusals = True  # so that the nodes can tell a dead server from a silent one
        for server in self.servers:
            server.restart_like_systemd()
        self.wait_whole()
        self.began, self.number = now(), self.change_number()

    def kill_runners(self, *words, number=signal.SIGKILL):
        """Kills the commands that the nodes are running, if they have one of these words."""
        self.world.note(f"the nodes' commands get {number.name}:", *words)
        for pid in self.runners(*words):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    def refusals(self):
        """The servers that the cluster has given up, each with the reason."""
        reasons = {row["address"]: row["refusal"] for row in self.cluster.json("server", "list")}
        return {server: reasons[server.address] for server in self.servers if reasons.get(server.address)}

    def what_is_missing(self, but):
        """Returns "" if there is one source, and each other server is its replica and a candidate."""
        status = self.cluster.leader().variables()
        self.update_roles()
        if status["change_step"] not in (None, "", "done", "undone"):
            return f"a source change is at the step {status['change_step']}"
        if self.source.read_only or self.source.closed:
            return f"the source {self.source} is read-only or closed"
        known = {row["Address"]: row for row in self.cluster.any().rows("SHOW SERVERS")}
        for server in {self.heir, self.third} - set(but):
            row = known[server.address]
            if int(row["Replaced_by"] or 0) or row["Crashed"] == "yes" or row["State"] in ("interrupted", "promoting"):
                return f"{server} has not rejoined: {row}"
            if server.closed or not server.read_only or not server.replicates():
                return f"{server} is not an open replica: {server.replica_status()}"
        if not but and status["failover"] != "ready":
            return f"the failover is {status['failover']}: {status['failover_reason']}"
        return ""

    def wait_whole(self, may_refuse=False, seconds=90):
        """Waits until nothing is left for a person to do. Returns the refused servers."""
        __tracebackhide__ = True
        refused = {}

        def missing():
            refused.update(self.refusals())
            return "" if refused and not may_refuse else self.what_is_missing(but=refused)

        with self.world.allow_checks():
            wait_for(missing, "", limit(seconds), "the cluster heals without an operator")
        assert may_refuse or not refused, f"a rebuild is needed: {refused}"
        return refused
