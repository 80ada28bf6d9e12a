"""All that a source change needs: three nodes, a protected source, and two prepared replicas below a node.

`source`, `heir` and `third` are the servers by their present roles. After a change, update_roles() makes the
old source `third`. All servers start read-only, by their files or by the gate.
Commands log in as `ops`. The nodes have the failover account, and a hook.
"""

import contextlib
import re
from pathlib import Path

from .network import LOOPBACK
from .pages import printed
from .timing import wait_for, wait_until

# What docs/failover.md#parallel-appliers advises, as `config` for any flavour.
PARALLEL_APPLIERS = (
    "loose-slave_parallel_threads = 16\nloose-slave_parallel_mode = conservative\nloose-replica_parallel_workers = 16"
)


class Topology:
    def __init__(
        self,
        world,
        cables=False,
        flavours=(None, None, None),
        gates=False,
        network=None,
        config="",
        http=True,
        options=(),
        account=True,
        pager=False,
        before=None,
        settings=(),
        barrier=True,
    ):
        """With `cables`, nodes and commands reach each server through its cable: cables[server].

        With `gates`, all servers start through the gate. With `network`, each server and each node has a namespace
        of its own. `config` and `options` are those of Server, for all servers. With http="tls", the nodes answer
        HTTPS. Without `account`, the nodes have no failover account. With `pager`, self.pager is their
        alarm hook. `before` is called with each server before it has accounts or replicates. Without `barrier`, the
        gates start the servers without one.
        """

        def place():
            return network.place() if network else LOOPBACK

        def start_servers(**more):
            return [
                world.server(f"db{n}", flavour, wait=False, place=place(), options=options, **more)
                for n, flavour in enumerate(flavours, 1)
            ]

        self.world, self.ledger, self.has_gates = world, world.ledger, gates
        if not gates:
            self.servers = start_servers(config=f"read_only = ON\n{config}")
        self.hook, self.pager = world.hook("announce"), pager and world.hook("page-me")
        self.cluster = world.cluster(
            http=http,
            places=[place() for _ in range(3)],
            config={
                "failover": {"command": self.hook.path},
                **({"alarm": {"command": self.pager.path}} if pager else {}),
            },
        )
        if world.quiet:
            self.set("probe=off")
            self.set("verify_rate=0")
        for setting in settings:
            self.set(setting)
        if gates:
            self.servers = start_servers(config=config, gate=self.cluster, barrier=barrier)
        self.source, self.heir, self.third = self.servers
        self.cables = {server: world.cable(server) for server in self.servers if cables}
        self.loads = []
        for server in self.servers:
            server.wait_up()
            if before:
                before(server)
        self.add_accounts()
        self.ops("protect", self.source, *["--no-account"] * (not account))
        self.source.sql("SET GLOBAL read_only = OFF")
        for replica in (self.heir, self.third):
            replica.replicate_from(self.source, tls=False)
        for replica in (self.heir, self.third):
            replica.catch_up(self.source)
            self.ops("rejoin", replica)

    def add_accounts(self):
        self.ledger.prepare(self.source)
        self.source.add_user("repl", "REPLICATION SLAVE ON *.*")
        if self.source.has_old_words:
            self.source.add_admin("ops")
            return
        # `ops` gets exactly the privileges that the documentation names.
        self.source.sql(
            "".join(
                line.replace("10.0.0.%", "%")
                for prompt, line in printed("accounts.md", "## The operator account")
                if prompt == "mysql>"
            )
        )

    # ---- commands

    def ops_words(self, *words):
        """The words of a command, by its verb, as the account `ops`. A server stands for its address."""
        group = (
            []
            if words[0] in ("switchover", "failover", "check")
            else [
                "replica"
                if words[0] in ("add", "rejoin", "fill", "set", "remove")
                else "rotate"
                if words[0] == "accounts"
                else "source"
            ]
        )
        return [*group, *(getattr(word, "address", word) for word in words), "--db-user", "ops"]

    def ops(self, *words, **options):
        __tracebackhide__ = True
        return self.cluster.holdfast(*self.ops_words(*words), **options)

    def refused(self, reason, *words):
        __tracebackhide__ = True
        return self.cluster.refused(reason, *self.ops_words(*words))

    def rewind_words(self, server):
        return ["gate", "rewind", "--data-dir", server.dir / "data", "--server-config", server.config]

    def rewind(self, server, *words, **options):
        __tracebackhide__ = True
        return self.cluster.holdfast(*self.rewind_words(server), *words, **options)

    def rewind_refused(self, reason, server):
        __tracebackhide__ = True
        return self.cluster.refused(reason, *self.rewind_words(server))

    @property
    def failover_user(self):
        return self.cluster.variable("failover_user")

    def set(self, setting):
        self.cluster.holdfast("setting", "set", setting)

    def waive(self, checks):
        """A check that is already running still acts on the earlier waivers, so this waits until it has ended."""
        self.set(f"waive={checks}")
        earlier = self.runners("--servers")
        wait_until(lambda: not earlier & self.runners("--servers"))

    def runners(self, *words):
        """The process ids of the commands that the nodes are running, if they have one of these words."""
        pids = set()
        for node in self.cluster:
            children = []
            with contextlib.suppress(OSError):  # the node is dead
                children = Path(f"/proc/{node.process.pid}/task/{node.process.pid}/children").read_text().split()
            for pid in children:
                with contextlib.suppress(OSError):  # the command has just ended
                    if set(words) & set(Path(f"/proc/{pid}/cmdline").read_text().split("\0")):
                        pids.add(int(pid))
        return pids

    # ---- source changes

    def prepare(self):
        """Makes the replicas candidates. With gates that is managed mode, with manual failover."""
        self.ops(*["manage", "--manual"] if self.has_gates else ["set", "--candidate"], self.heir, self.third)
        self.wait_fenced()
        return self

    def wait_fenced(self):
        """The leader stores the settings that protect has made a moment after that command has ended."""
        not_stored = re.compile("not infinite|not been checked")
        wait_until(lambda: not not_stored.search(self.cluster.variable("source_fenced_reason")))

    def enable_failover(self):
        self.ops("manage", "--auto", self.heir, self.third)
        self.wait_failover_ready()

    def wait_failover_ready(self):
        self.cluster.wait_variable("failover", "^ready$")

    def conditions(self, server):
        """The names of the conditions that status reports for this server."""
        return sorted(
            problem["subject"].split()[1]
            for problem in self.cluster.json("status")["problems"]
            if problem["kind"] == "server_condition" and problem["subject"].split()[0] == server.address
        )

    def wait_rewindable(self):
        self.cluster.wait_variable("source_rewindable", "^yes$")

    def change(self):
        """The newest source change: number, kind, step, from, to and since."""
        return {
            name.removeprefix("change_"): value
            for name, value in self.cluster.any().variables().items()
            if name in [f"change_{part}" for part in ("number", "kind", "step", "from", "to", "since")]
        }

    def update_roles(self):
        address = self.cluster.variable("source")
        if address == self.heir.address:
            self.source, self.heir, self.third = self.heir, self.third, self.source
        elif address == self.third.address:
            self.source, self.third = self.third, self.source

    def switch(self, server, *options):
        result = self.ops("switchover", server, "--wait", "30", *options)
        self.update_roles()
        assert self.source is server
        return result

    def promote(self, *words):
        self.cluster.wait_variable("source_phase", "off|wait|connecting|preparing")
        self.ops("failover", *words)
        self.update_roles()

    def wait_failover(self):
        wait_for(
            lambda: [self.change()[part] for part in ("kind", "from", "step")], ["auto", self.source.address, "done"]
        )
        self.update_roles()
        self.ledger.wait_commits()
        self.wait_announced()

    def wait_announced(self):
        """The hook's last call has the number of the change, the old source and the new one."""
        wait_for(
            lambda: self.hook.calls()[-1:], [[self.change()["number"], self.third.address, self.source.address]], 10
        )

    def acknowledge_failovers(self):
        for alarm in self.cluster.json("alarm", "list"):
            if alarm["kind"] == "failover" and not alarm["acknowledged"]:
                self.cluster.holdfast("alarm", "ack", alarm["id"])

    # ---- servers that come back

    def state(self, server):
        return self.cluster.any().rows(f"SHOW SERVERS {server.port}")[0]["State"]

    def wait_state(self, server, state):
        __tracebackhide__ = True
        with self.world.allow_checks():
            wait_for(lambda: self.state(server), state, 60)

    def bring_back(self, server):
        """In managed mode the gate and the leader do the work."""
        server.start()
        if not self.has_gates:
            self.ops("rejoin", server)
        self.wait_state(server, "replica")

    def rebuild(self, server, replica):
        """Replaces a server's data by a copy of a replica's."""
        server.kill()
        replica.catch_up(self.source)
        replica.sql("STOP REPLICA; RESET REPLICA ALL")
        replica.kill()
        server.copy_data_from(replica)
        server.start(wait=False)
        replica.start()
        server.wait_up()
        self.ops("rejoin", replica, "--no-checksum")
        self.ops("rejoin", server, *["--no-checksum"] * (not self.has_gates))  # a gate reports the new data directory

    # ---- clients

    def load(self, *targets, clients=2, pause=0.02):
        """By default the clients try one server after the other."""
        self.loads.append(
            self.world.load(*targets or (self.source, self.heir, self.third), clients=clients, pause=pause, timeout=2)
        )
        return self.loads[-1]

    def check_all_equal(self):
        """Stops the clients. Then the source has every commit, the replicas equal it, and are read-only."""
        for load in self.loads:
            load.stop()
        if self.loads:
            self.ledger.check(self.source)
        for replica in (self.heir, self.third):
            wait_for(
                lambda: (replica.content() == self.source.content()) or replica.replica_status(),
                True,
                what=f"{replica} equals {self.source}",
            )
            assert replica.read_only
        assert not self.source.read_only
