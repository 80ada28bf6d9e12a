"""Random faults of servers, nodes and the network, while clients write and read on every server.

A round has one to three faults that overlap. Then all of them end, and the cluster has to heal: automatically in
managed mode, and in protected mode with an operator who does what status says (harness/operator.py), but only if the
source was lost. In managed mode some faults last, and commits must resume in the promised time.
HOLDFAST_SEED repeats the choice of faults, but not their timing. HOLDFAST_MINUTES is the length of each long run.
HOLDFAST_CUTS is the number of machines that lose power in test_power_cuts, for each flavour.
"""

import bisect
import contextlib
import itertools
import json
import os
import random
import signal
import subprocess
import threading
import time
from datetime import datetime

import pytest

from harness import (
    BOTH,
    DEFAULT_LIMITS,
    DEFAULT_RECOVERY,
    MARIADB,
    MARIADB_11,
    MYSQL,
    PASSWORD,
    Attended,
    Crowd,
    Haproxy,
    Power,
    SqlError,
    Unattended,
    flavours,
    limit,
    now,
    wait_for,
    wait_until,
)
from harness.probe import wait_barrier
from harness.register import Register, judge, need_porcupine

pytestmark = pytest.mark.background

MINUTES = float(os.environ.get("HOLDFAST_MINUTES", 7.5))
CUTS = int(os.environ.get("HOLDFAST_CUTS", 40))
PROMISE = 30  # seconds without a commit
NOTICED = 10  # seconds without a commit, after which status must not say that all is well
RECONNECT = 1  # seconds that the clients need to commit, once they can
RATE = 30  # requests a second, each on a new connection; they fill a source within five seconds
STEPS = ["begun", "closed", "following", "final", "writable", "done"]


class Faults:
    """Each fault is a generator. It yields seconds, or a condition, to wait for; the others go on meanwhile."""

    def __init__(self, topology, power):
        self.topology, self.world, self.power, self.network = topology, topology.world, power, power.network
        self.nodes, self.servers = list(topology.cluster), topology.servers
        self.busy = set()  # the processes that a fault is working on
        self.partitions, self.muted = 0, set()
        self.killed = {}  # the time of each server's first SIGKILL in this round
        self.lost = set()  # the servers that have been down, frozen or cut off from a majority in this round

    # ---- victims; the cluster may be unable to answer

    def source(self):
        return self.world.ledger.commits(now() - limit(150))[-1].target

    def replica(self, dice):
        return dice.choice([server for server in self.servers if server is not self.source()])

    def own_status(self, node):
        with contextlib.suppress(SqlError, OSError):
            return dict(node.sql("SHOW STATUS", timeout=1)) if node.awake else {}
        return {}

    def leader(self):
        return next(
            (node for node in self.nodes if self.own_status(node).get("Holdfast_leads") == "yes"), self.nodes[0]
        )

    def any_server(self, dice):
        return self.source() if dice.random() < 0.7 else self.replica(dice)

    def any_node(self, dice):
        return self.leader() if dice.random() < 0.6 else dice.choice(self.nodes)

    def seconds(self, dice):
        """Shorter than an election, about as long as failover_after, or longer."""
        return dice.uniform(*dice.choice([(0.1, 1), (1, 7), (7, 12)]))

    def alone(self, victim, steps):
        """Leaves out a fault whose victim has another one."""
        if victim not in self.busy:
            self.busy.add(victim)
            self.lost.update({victim} & set(self.servers))
            yield from steps
            self.busy.remove(victim)

    # ---- what happens to one process

    def crash(self, victim, seconds):
        if victim in self.nodes:
            victim.kill()
            yield seconds
            victim.start(wait=False)
        elif victim.process.running:
            self.lost.add(victim)
            self.killed.setdefault(victim, now())
            self.topology.switch_off(victim)
            yield seconds
            self.topology.switch_on(victim)

    def freeze(self, victim, seconds):
        process = victim.process if victim in self.nodes else victim.database()
        self.world.note(f"{victim} is frozen for {seconds:.1f} s")
        process.signal(signal.SIGSTOP)
        yield seconds
        process.signal(signal.SIGCONT)

    def reboot(self, server, seconds):
        self.world.note(f"{server} is shut down")
        process, began = server.process, now()
        process.signal(signal.SIGTERM)
        yield lambda: not process.running
        if process.wait() == -signal.SIGKILL:  # by the gate, because commits waited
            self.killed.setdefault(server, began)
        yield seconds
        self.topology.switch_on(server)

    def outage(self, waits):
        """Cuts the power of several machines at once. Each returns after its wait, counted from the one before."""
        victims = [victim for victim in waits if victim not in self.busy]
        self.busy.update(victims)
        self.lost.update(set(victims) & set(self.servers))
        for victim in victims:
            self.killed.setdefault(victim, now())
        self.power.cut(*victims)
        for victim in victims:
            yield waits[victim]
            self.power.restore(victim)
            self.busy.remove(victim)

    def in_any_order(self, dice, machines):
        return {machine: dice.uniform(0, 2) for machine in dice.sample(machines, len(machines))}

    def partition(self, seconds, *pairs):
        self.partitions += 1
        for sender, receiver in pairs:
            self.network.mute(sender, receiver)
            self.muted.update([(sender, receiver), (receiver, sender)])
        self.lost.update(
            server for server in self.servers if sum((server, node) in self.muted for node in self.nodes) >= 2
        )
        yield seconds
        self.partitions -= 1
        if not self.partitions:
            self.muted.clear()
            self.network.heal()

    def cut(self, seconds, one, others):
        others = [other for other in others if other is not one]
        return self.partition(seconds, *((one, other) for other in others), *((other, one) for other in others))

    def start_command(self, dice, *words, **options):
        node = dice.choice([node for node in self.nodes if node.awake] or self.nodes)
        self.world.note(f"{node} runs", *words)
        return self.world.start(*node.command(*words), log="commands.log", **options)

    # ---- the faults

    def server_crashes(self, dice):
        server = self.any_server(dice)
        yield from self.alone(server, self.crash(server, dice.choice([0.1, 5])))  # MySQL's unit, and MariaDB's

    def server_is_down(self, dice):
        server = self.any_server(dice)
        yield from self.alone(server, self.crash(server, self.seconds(dice)))

    def server_freezes(self, dice):
        server = self.any_server(dice)
        yield from self.alone(server, self.freeze(server, self.seconds(dice)))

    def server_reboots(self, dice):
        server = self.any_server(dice)
        yield from self.alone(server, self.reboot(server, self.seconds(dice)))

    def node_crashes(self, dice):
        node = self.any_node(dice)
        yield from self.alone(node, self.crash(node, self.seconds(dice)))

    def node_freezes(self, dice):
        node = self.any_node(dice)
        yield from self.alone(node, self.freeze(node, self.seconds(dice)))

    def server_is_cut_off(self, dice):
        yield from self.cut(self.seconds(dice), self.any_server(dice), self.nodes)

    def node_is_cut_off(self, dice):
        yield from self.cut(
            self.seconds(dice), self.any_node(dice), dice.choice([self.nodes, self.servers, self.nodes + self.servers])
        )

    def site_is_cut_off(self, dice):
        """The source and one node still reach each other."""
        site = [self.source(), self.any_node(dice)]
        pairs = list(itertools.product(site, [other for other in self.nodes + self.servers if other not in site]))
        yield from self.partition(self.seconds(dice), *pairs, *(pair[::-1] for pair in pairs))

    def majority_is_away(self, dice):
        """For up to a minute, so that the waiting commits use up the source's connections."""
        victims = [node for node in dice.sample(self.nodes, dice.randint(2, 3)) if node not in self.busy]
        seconds, how = dice.uniform(1, dice.choice([10, 60])), dice.choice(["crash", "freeze", "cut", "power"])
        self.world.note(f"{victims} are away for {seconds:.1f} s: {how}")
        if how == "power":
            yield from self.outage({victim: 0 if n else seconds for n, victim in enumerate(victims)})
            return
        faults = [self.cut(0, node, self.nodes) if how == "cut" else getattr(self, how)(node, 0) for node in victims]
        self.busy.update(victims)
        for fault in faults:
            next(fault)
        yield seconds
        for fault in faults:
            next(fault, None)
        self.busy.difference_update(victims)

    def while_commits_wait(self, dice, steps):
        """The source is cut off, and `steps` happen to it a moment later."""
        cut = self.cut(0, self.source(), self.nodes)
        next(cut)
        yield dice.uniform(0.2, 2)
        yield from steps
        yield self.seconds(dice)
        yield from cut

    def kill_writers(self, server, what):
        self.world.note(f"the writers on {server} get KILL {what}")
        killing = self.world.background(server.kill_sessions, "USER = 'app' AND INFO IS NOT NULL", what)
        deadline = now() + 2  # the server may be frozen
        yield lambda: killing.done() or now() > deadline

    def queries_time_out(self, dice):
        """A driver ends such a query with KILL QUERY from another connection."""
        yield from self.while_commits_wait(dice, self.kill_writers(self.source(), "QUERY"))

    def sessions_are_killed(self, dice):
        yield from self.while_commits_wait(dice, self.kill_writers(self.source(), "CONNECTION"))

    def shut_down(self, server, seconds):
        self.world.note(f"{server} gets SHUTDOWN")
        process, deadline = server.process, now() + 15
        self.killed.setdefault(server, now())
        self.world.background(server.sql, "SHUTDOWN", timeout=2)
        yield lambda: not process.running or now() > deadline
        yield seconds
        self.topology.switch_on(server)

    def operator_shuts_down(self, dice):
        source = self.source()
        yield from self.alone(source, self.while_commits_wait(dice, self.shut_down(source, dice.uniform(0, 3))))

    def packets_go_one_way(self, dice):
        one, way = dice.choice([self.source(), self.leader()]), dice.choice([1, -1])
        yield from self.partition(self.seconds(dice), *((one, node)[::way] for node in self.nodes if node is not one))

    def leader_changes(self, dice):
        command = self.start_command(dice, "member", "lead")
        yield lambda: not command.running

    def operator_switches(self, dice):
        command = self.start_command(dice, *self.topology.ops_words("switchover", self.replica(dice)))
        yield lambda: not command.running

    def switchover_is_hit_at_a_step(self, dice):
        old, new = self.source(), self.replica(dice)
        command = self.start_command(
            dice, *self.topology.ops_words("switchover", new), env={"HOLDFAST_PAUSE_AFTER": dice.choice(STEPS)}
        )
        yield lambda: not command.running or command.paused
        victim = dice.choice([old, new, self.leader(), None])
        if not victim:
            command.kill()
        steps = self.alone(victim, self.crash(victim, self.seconds(dice))) if victim else iter(())
        wait = next(steps, 0)
        command.resume()
        yield wait
        yield from steps
        yield lambda: not command.running

    def failover_is_hit_at_a_step(self, dice):
        old, leader, later = self.source(), self.leader(), STEPS[dice.randrange(len(STEPS)) :]
        number, deadline, status = self.own_status(leader).get("Holdfast_change_number"), now() + 8, {}

        def has_reached_step():
            status.update(self.own_status(leader))
            return status.get("Holdfast_change_number") != number and status.get("Holdfast_change_step") in later

        down = self.alone(old, self.crash(old, 0))
        next(down, 0)
        yield lambda: has_reached_step() or now() > deadline
        new = [server for server in self.servers if server.address == status.get("Holdfast_change_to")]
        victim = dice.choice([*new, leader, None])
        if victim:
            yield from self.alone(victim, self.crash(victim, self.seconds(dice)))
        else:
            self.topology.kill_runners("failover", "resume")
        yield from down

    def server_loses_power(self, dice):
        yield from self.outage({self.any_server(dice): self.seconds(dice)})

    def replica_loses_power(self, dice):
        yield from self.outage({self.replica(dice): self.seconds(dice)})

    def node_loses_power(self, dice):
        yield from self.outage({self.any_node(dice): self.seconds(dice)})

    def several_lose_power(self, dice):
        everything = self.nodes + self.servers
        yield from self.outage(
            self.in_any_order(
                dice, dice.choice([self.nodes, everything, [self.source(), self.leader()], dice.sample(everything, 3)])
            )
        )

    def all_lose_power_and_the_source_stays_down(self, dice):
        """The source returns only when another one takes writes, so it cannot have supplied any commit."""
        old = self.source()
        old.sql("FLUSH BINARY LOGS")  # the replicas rotate their relay logs, and do not sync that
        yield dice.uniform(0, 2)
        waits = self.in_any_order(dice, [other for other in self.nodes + self.servers if other is not old])
        yield from self.outage({**waits, old: lambda: self.source() is not old})

    # ---- these last until commits resume, which has to happen in time. They do not overlap with other faults.

    def commits_resume(self):
        began, ledger = now(), self.world.ledger
        yield 2
        yield lambda: len(ledger.commits(began + 2)) >= 20 or now() > began + limit(PROMISE) + 10
        pause = max(ledger.longest_outage(began), now() - ledger.commits()[-1].ended)
        self.world.note(f"no commit for {pause:.1f} s")
        assert pause <= limit(PROMISE)

    def disk_stays_hung(self, dice):
        victims = dice.choice([[self.source()], [self.source(), self.leader()], [self.source(), self.replica(dice)]])
        with contextlib.ExitStack() as disks:
            for victim in victims:
                disks.enter_context(self.power.frozen(victim))
            yield from self.commits_resume()

    def large_packets_stay_lost(self, dice):
        source = self.source()
        self.network.lose_large_packets(source, *dice.choice([self.nodes, [self.leader()], dice.sample(self.nodes, 2)]))
        self.world.background(
            source.sql, f"INSERT INTO hf_load.commits VALUES ({next(self.world.ledger.ids)}, 0, REPEAT('x', 2000))"
        )
        yield from self.commits_resume()
        self.network.heal()

    def source_stays_silent_and_a_node_is_blind(self, dice):
        source = self.source()
        self.network.cut(self.any_node(dice), *(server for server in self.servers if server is not source))
        self.network.unplug(source)
        yield from self.commits_resume()
        self.network.heal()

    UNATTENDED_KINDS = [disk_stays_hung, large_packets_stay_lost, source_stays_silent_and_a_node_is_blind]
    POWER_KINDS = [server_loses_power, replica_loses_power, node_loses_power, several_lose_power]
    BARRIER_KINDS = [queries_time_out, sessions_are_killed, operator_shuts_down]  # semi-sync alone loses commits
    KINDS = [
        server_crashes,
        server_crashes,
        server_is_down,
        server_freezes,
        server_reboots,
        node_crashes,
        node_freezes,
        majority_is_away,
        server_is_cut_off,
        node_is_cut_off,
        site_is_cut_off,
        packets_go_one_way,
        leader_changes,
        operator_switches,
        switchover_is_hit_at_a_step,
        failover_is_hit_at_a_step,
        *POWER_KINDS,
        *BARRIER_KINDS,
    ]

    def play_round(self, dice, kinds):
        """Each fault has dice of its own, so that the timing does not change what a seed means."""
        self.world.note("the faults:", ", ".join(kind.__name__ for kind in kinds))
        self.killed, self.lost, began = {}, set(), now()
        waits = {
            kind(self, random.Random(dice.random())): began + dice.uniform(0, 2 * n) for n, kind in enumerate(kinds)
        }
        while waits:
            assert now() < began + limit(180), f"these do not end: {[fault.__name__ for fault in waits]}"
            for fault, wait in list(waits.items()):
                if wait() if callable(wait) else now() >= wait:
                    wait = next(fault, None)
                    waits[fault] = wait if wait is None or callable(wait) else now() + wait
            waits = {fault: wait for fault, wait in waits.items() if wait is not None}
            time.sleep(0.005)
        for node in self.nodes:
            node.wait_up()


class ProtectedFaults(Faults):
    """Protected mode has no switchover, and no gate that makes a shutdown safe."""

    def reboot(self, server, seconds):
        """As docs/limits.md demands, a server gets no SIGTERM while commits wait."""
        server.keep_clients_away("reboot")
        yield 1
        is_idle = False
        with contextlib.suppress(SqlError, OSError):
            is_idle = not server.sql(
                "SELECT 1 FROM information_schema.PROCESSLIST WHERE USER = 'app' AND INFO LIKE 'INSERT%'", timeout=2
            )
        yield from super().reboot(server, seconds) if is_idle else self.crash(server, seconds)
        server.keep_clients_away("reboot", False)

    def hit_failover(self, dice, old):
        operator, deadline = self.topology.operator, now() + limit(12)
        operator.failover_env = {"HOLDFAST_PAUSE_AFTER": dice.choice(STEPS)}
        self.world.note("the next failover runs with", operator.failover_env)
        down = self.crash(old, 0)
        next(down, 0)
        yield lambda: operator.is_paused or now() > deadline
        operator.failover_env = {}
        yield 0.1  # a command may just be starting
        command = operator.process
        yield (
            lambda: (
                operator.is_paused
                or not (command and command.running and "failover" in command.argv)
                or now() > deadline + limit(12)
            )
        )
        if command and "failover" in command.argv:
            leader = self.leader()
            address = self.own_status(leader).get("Holdfast_change_to")
            new = [server for server in self.servers if server.address == address]
            victim = dice.choice([*new, leader, None]) if operator.is_paused else None
            if not victim:
                command.kill()
            steps = self.alone(victim, self.crash(victim, self.seconds(dice))) if victim else iter(())
            wait = next(steps, 0)
            while command.running:  # it pauses again if it tries another candidate
                command.resume()
                yield wait
                wait = next(steps, 0.2)
            yield wait
            yield from steps
        yield from down

    def failover_is_hit_at_a_step(self, dice):
        old = self.source()
        yield from self.alone(self.topology.operator, self.alone(old, self.hit_failover(dice, old)))

    # ---- these last until another server takes writes, so the operator cannot sit them out

    def is_replaced(self, old):
        return lambda: self.source() is not old

    def source_stays_down(self, dice):
        yield from self.crash(self.source(), self.is_replaced(self.source()))

    def source_stays_cut_off(self, dice):
        yield from self.cut(self.is_replaced(self.source()), self.source(), self.nodes)

    def source_stays_frozen(self, dice):
        old = self.source()
        self.lost.add(old)
        old.pause()
        yield self.is_replaced(old)
        old.resume()

    LASTING_KINDS = [
        source_stays_down,
        source_stays_cut_off,
        source_stays_frozen,
        Faults.all_lose_power_and_the_source_stays_down,
    ]
    # These leave the database servers alone, so they never need an operator.
    NODE_KINDS = [
        Faults.majority_is_away,
        Faults.majority_is_away,
        Faults.node_crashes,
        Faults.node_freezes,
        Faults.node_is_cut_off,
        Faults.node_loses_power,
        Faults.leader_changes,
    ]
    KINDS = [failover_is_hit_at_a_step] * 3 + [
        kind
        for kind in Faults.KINDS
        if kind
        not in (
            Faults.operator_switches,
            Faults.switchover_is_hit_at_a_step,
            Faults.failover_is_hit_at_a_step,
            *Faults.BARRIER_KINDS,
        )
    ]


class Clients:
    """Threads that try one statement after the other on their server, as the application's account."""

    def __init__(self, world):
        self.stopping, self.sessions, self.world, self.done = threading.Event(), [], world, []
        world.cleanup.callback(self.stopping.set)

    def add(self, server, work):
        self.done.append(self.world.background(self.run, server, work))

    def run(self, server, work):
        while not self.stopping.wait(0.2):
            with contextlib.suppress(SqlError, OSError):
                with server.connect("app", password=PASSWORD, database="hf_load", timeout=2) as session:
                    while not self.stopping.wait(0.05):
                        work(session)

    def stop(self):
        self.stopping.set()
        for done in self.done:
            done.result(30)


class StatusWatch:
    """Asks the nodes in turn for their status, and notes when it says that all is well."""

    def __init__(self, world, nodes):
        self.world, self.nodes, self.well = world, list(nodes), []
        world.supervise(self.watch)

    def watch(self):
        for node in itertools.cycle(self.nodes):
            if self.world.closing.wait(0.5):
                return
            began = now()
            with contextlib.suppress(subprocess.TimeoutExpired, ValueError, KeyError, TypeError):
                answer = self.world.run(*node.command("--format", "json", "status"), check=False, quiet=True, timeout=5)
                status = json.loads(answer.out)
                if (
                    status["writes"]["state"] == "yes"
                    or status["problems"] == []
                    and status["writes"]["state"] != "down"
                ):
                    self.well.append((began, now(), node))

    def check(self, since):
        """Call it after clients have committed again. They have been trying to since that time."""
        wait_until(lambda: self.well, what="status says that all is well")
        well, self.well = self.well, []
        ends = [since, *(commit.ended for commit in self.world.ledger.commits(since))]
        for began, ended, node in well:
            down = began - ends[max(0, bisect.bisect(ends, ended + limit(RECONNECT)) - 1)]
            assert down < limit(NOTICED), (
                f"{node} reported no problem {now() - began:.0f} s ago, {down:.1f} s into an outage"
            )


class Nemesis:
    def __init__(self, world, mixed=False, file_system="ext4", has_proxy=False):
        """`mixed`: clients also write to a MyISAM table, and run DDL. Then a server may need a rebuild.

        `has_proxy`: further clients go through HAProxy, and their history has to be linearizable.
        """
        self.world, self.mixed, self.power = world, mixed, Power(world, file_system)
        self.network = self.power.network
        self.topology = Unattended(
            world, network=self.network, options=DEFAULT_RECOVERY + DEFAULT_LIMITS, http="tls" if has_proxy else True
        )
        self.topology.set("failover_pause=0")  # flap protection is outside the promise
        self.power.sync()
        self.faults = Faults(self.topology, self.power)
        self.seed = int(os.environ.get("HOLDFAST_SEED") or random.randrange(10**6))
        self.dice, self.rounds = random.Random(self.seed), 0
        self.read = {}  # the id of each row that a client has read, and where
        self.backup, self.rebuilds = None, 0
        self.proxy = has_proxy and Haproxy(world, self.topology, self.network.place())
        self.status = StatusWatch(world, self.topology.cluster)
        self.judged = 0  # the number of operations that Porcupine has checked

    def start_clients(self):
        def read(server):
            return lambda session: self.read.update(
                (row[0], server) for row in session.sql("SELECT id FROM commits ORDER BY id DESC LIMIT 20")
            )

        def change_table(session):
            session.sql("INSERT INTO altered (id) VALUES (1)")
            has_column = session.sql("SHOW COLUMNS FROM altered LIKE 'j'")
            session.sql("ALTER TABLE altered DROP j" if has_column else "ALTER TABLE altered ADD j INT")
            if has_column:
                session.sql("TRUNCATE altered")
            time.sleep(0.2)

        topology, clients = self.topology, Clients(self.world)
        if self.mixed:
            topology.source.sql(
                "USE hf_load; DROP TABLE IF EXISTS unsafe, altered; CREATE TABLE altered (id INT);"
                "CREATE TABLE unsafe (id BIGINT PRIMARY KEY) ENGINE=MyISAM"
            )
        # Each writer begins at another server, and goes on to the next one after an error or two seconds.
        for n, server in enumerate(topology.servers):
            topology.load(*topology.servers[n:], *topology.servers[:n], clients=1, pause=0.04)
            clients.add(server, read(server))
            if self.mixed:
                clients.add(server, change_table)
                clients.add(
                    server, lambda session: session.sql(f"INSERT INTO unsafe VALUES ({next(self.world.ledger.ids)})")
                )
        return clients

    def rebuild(self, server):
        """The copy comes from a server that meets no fault. It runs only for this."""
        topology = self.topology
        if not self.backup:
            topology.cluster.add_user("repl")
            self.backup = self.world.server("backup", place=self.network.place())
        else:
            self.backup.start()
        self.backup.replicate_from(topology.cluster[1], tls=False)
        self.backup.catch_up(topology.source, 600)
        self.backup.sql("STOP REPLICA; RESET REPLICA ALL")
        self.backup.stop()
        topology.switch_off(server)
        server.copy_data_from(self.backup)
        self.power.sync()
        topology.switch_on(server)
        server.wait_up()
        wait_until(lambda: topology.ops("rejoin", server, "--yes"), limit(30))
        topology.ops("set", server, "--candidate")
        self.rebuilds += 1

    def check_replicas(self, refused):
        """A crashed source that stays the source may have MyISAM rows that its binlog lacks. Nobody can help that."""
        topology = self.topology
        resumed = any(
            commit.began > self.faults.killed.get(commit.target, now())
            for commit in self.world.ledger.commits(topology.began)
        )
        if self.mixed and resumed:
            topology.source.sql("DROP TABLE hf_load.unsafe")
        for replica in {topology.heir, topology.third} - set(refused):
            replica.catch_up(topology.source)
            wait_for(replica.content, topology.source.content(), 10, f"{replica} equals {topology.source}")

    def check_pause(self, healed):
        """The promise of docs/modes.md holds once the faults have ended, and after a source has had time to start."""
        self.world.note(f"clients write again after {now() - healed:.1f} s")
        assert self.mixed or now() - healed <= limit(PROMISE)

    def play_round(self, kinds, most=1):
        topology, dice = self.topology, self.dice
        self.rounds += 1
        self.world.note(f"==== round {self.rounds} of HOLDFAST_SEED={self.seed}")
        wait_barrier(topology.cluster)
        clients, crowd = self.start_clients(), Crowd(self.world, *topology.servers, rate=RATE)
        register = self.proxy and Register(self.world, topology.source, self.proxy.writers)
        self.faults.play_round(dice, dice.choices(kinds, k=dice.randint(1, most)))
        healed = now()
        topology.wait_writes()
        self.check_pause(healed)
        refused = topology.wait_whole(may_refuse=self.mixed)
        self.world.note(f"all is healed after {now() - healed:.1f} s; refused: {refused}")
        topology.wait_writes()
        self.status.check(crowd.began)
        clients.stop()
        crowd.stop()
        for load in topology.loads:
            load.stop()
        if register:
            register.stop()
            register.check()
            self.judged += len(register.operations)

        self.world.ledger.check(topology.source)
        rows = {row[0] for row in topology.source.sql("SELECT id FROM hf_load.commits")}
        assert not {row: server for row, server in self.read.items() if row not in rows}, "rows were read, and lost"
        self.check_replicas(refused)
        topology.check_one_source()
        if refused:
            topology.source.sql("DROP TABLE IF EXISTS hf_load.unsafe")
        for server in refused:
            self.rebuild(server)
        topology.wait_whole()

    def print_counts(self):
        print(
            f"HOLDFAST_SEED={self.seed}: {self.world.flavour}, {self.rounds} rounds, {self.power.cuts} power cuts on "
            f"{self.power.file_system}, {self.topology.number} source changes, {len(self.world.ledger.commits())} "
            f"commits, {len(self.read)} rows read, {self.judged} operations judged, {self.rebuilds} rebuilds"
        )


class ProtectedNemesis:
    """There are no readers: without the gate, a restarted old source shows its unacknowledged rows."""

    def __init__(self, world, account):
        self.world, self.power = world, Power(world)
        # Without the account, nobody repairs a torn relay log, so the servers have the option that the guide advises.
        options = DEFAULT_LIMITS + (DEFAULT_RECOVERY if account else ["--relay-log-recovery=1"])
        self.topology = Attended(world, network=self.power.network, options=options, account=account)
        self.power.sync()
        self.faults = ProtectedFaults(self.topology, self.power)
        self.seed = int(os.environ.get("HOLDFAST_SEED") or random.randrange(10**6))
        self.dice, self.rounds, self.windows, self.failovers = random.Random(self.seed), 0, set(), set()
        self.has_account, self.status = account, StatusWatch(world, self.topology.cluster)

    def excuse_loss_windows(self):
        for alarm in self.topology.cluster.json("alarm", "list"):
            if alarm["kind"] == "loss_window":
                since, until = (
                    datetime.strptime(alarm[end], "%Y-%m-%dT%H:%M:%S%z").timestamp() - time.time() + now()
                    for end in ("since", "until")
                )
                self.world.ledger.excuse(self.topology.operator.servers[alarm["source"]], since, until + 1)
                self.windows.add(alarm["id"])

    def play_round(self, kinds):
        topology = self.topology
        self.rounds += 1
        self.world.note(f"==== round {self.rounds} of HOLDFAST_SEED={self.seed}")
        for n in range(len(topology.servers)):
            topology.load(*topology.servers[n:], *topology.servers[:n], clients=1, pause=0.04)
        crowd, source = Crowd(self.world, *topology.servers, rate=RATE), self.faults.source()
        rebuilds = topology.operator.counts["replica add", True]
        # Everything else has to heal by itself. Without the account, nobody else repairs a replica.
        topology.operator.is_on_duty = lambda: source in self.faults.lost if self.has_account else self.faults.lost
        self.faults.play_round(self.dice, kinds)
        topology.wait_whole()
        topology.wait_writes()
        topology.wait_whole()  # the first answer may have been older than the last fault
        self.status.check(crowd.began)
        crowd.stop()
        if topology.operator.counts["replica add", True] > rebuilds:
            self.power.sync()  # see "Replica repair" in docs/limits.md
        self.excuse_loss_windows()
        topology.check_all_equal()
        topology.check_one_source()
        self.failovers.update(
            row["Number"] for row in topology.cluster.any().rows("SHOW SOURCE CHANGES") if row["Step"] == "done"
        )

    def play(self, seconds):
        dice, began, operator = self.dice, now(), self.topology.operator
        lasting = itertools.cycle(dice.sample(ProtectedFaults.LASTING_KINDS, len(ProtectedFaults.LASTING_KINDS)))
        while now() < began + seconds:
            kinds = ProtectedFaults.NODE_KINDS if self.rounds % 4 == 2 else ProtectedFaults.KINDS
            self.play_round(dice.choices(kinds, k=dice.randint(1, 3)) if self.rounds % 4 else [next(lasting)])
        print(
            f"HOLDFAST_SEED={self.seed}: {self.world.flavour}, {self.rounds} rounds, {self.power.cuts} power cuts, "
            f"{len(self.failovers)} failovers, {len(self.world.ledger.commits())} commits, {len(self.windows)} loss "
            f"windows, {sum(operator.counts.values())} commands ({operator.summary()})"
        )


def play(world, tables, seconds):
    mixed, has_proxy = tables == "mixed", tables == "linearizable"
    if has_proxy:
        need_porcupine()
    nemesis, began = Nemesis(world, mixed, has_proxy=has_proxy), now()
    while now() < began + seconds:
        if not mixed and nemesis.rounds % 3 == 1:
            nemesis.play_round(Faults.UNATTENDED_KINDS)
            continue
        if not mixed and nemesis.rounds % 3 == 2:
            nemesis.play_round(Faults.BARRIER_KINDS, most=2)
            continue
        # A power cut corrupts MyISAM tables, with or without Holdfast.
        nemesis.play_round([kind for kind in Faults.KINDS if not (mixed and kind in Faults.POWER_KINDS)], most=3)
    nemesis.print_counts()


@flavours(default=MYSQL, full=MARIADB)
def test_all_machines_lose_power_and_a_replica_takes_over(world):
    Nemesis(world).play_round([Faults.all_lose_power_and_the_source_stays_down])


@pytest.mark.timeout(CUTS * 40 + 600)
@pytest.mark.parametrize("file_system", ["ext4", pytest.param("xfs", marks=pytest.mark.soak)])
@flavours(full=BOTH)
def test_power_cuts(world, file_system):
    nemesis = Nemesis(world, file_system=file_system)
    while nemesis.power.cuts < CUTS * {"ext4": 0.75, "xfs": 0.25}[file_system]:
        if nemesis.rounds % 4 == 1:
            nemesis.play_round([Faults.all_lose_power_and_the_source_stays_down])
        else:
            nemesis.play_round(Faults.POWER_KINDS, most=3)
    nemesis.print_counts()


@pytest.mark.timeout(MINUTES * 60 + 900)
@pytest.mark.parametrize("tables", ["innodb", "linearizable", pytest.param("mixed", marks=pytest.mark.soak)])
@flavours(full=BOTH, soak=MARIADB_11)
def test_random_faults(world, tables):
    play(world, tables, MINUTES * 60)


@pytest.mark.full
def test_porcupine_rejects_a_read_of_a_replaced_value(world):
    def history(read):
        steps = [(True, 1), (True, 2), (False, read)]
        return [
            {"Writes": writes, "Value": value, "Began": 2 * n, "Ended": 2 * n + 1}
            for n, (writes, value) in enumerate(steps)
        ]

    assert [judge(world, history(read)) for read in (2, 1)] == ["Ok", "Illegal"]


@pytest.mark.timeout(MINUTES * 60 + 900)
@pytest.mark.parametrize(
    "account", [pytest.param(True, id="account"), pytest.param(False, id="plain", marks=pytest.mark.soak)]
)
@flavours(full=BOTH)
def test_random_faults_in_protected_mode(world, account):
    """With a failover account, the leader also checks and repairs the replicas."""
    ProtectedNemesis(world, account).play(MINUTES * 60)
