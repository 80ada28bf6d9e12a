"""Each statement with which a procedure changes a server meets each kind of trouble.

A run without trouble finds the statements. Then each case repeats the procedure on the same servers, while clients
write. Afterwards exactly one source takes writes, no commit is lost, and no person has helped.
"""

import datetime
import itertools
import os
import random
import re

import pytest

from harness import BOTH, MARIADB, MYSQL, Unattended, flavours, limit, wait_until

pytestmark = pytest.mark.background

# The periodic checks of the nodes use the same account, but only read.
CHANGES = r"^(?!SELECT|SHOW|DO |SET SESSION|SET STATEMENT|SET @|XA RECOVER|CHECK TABLE)"
TROUBLES = ["fails", "answer_lost", "procedure_killed", "server_killed"]


class Sweep:
    """A subclass has the steps of one procedure."""

    def __init__(self, topology):
        self.topology, self.world, self.cluster = topology, topology.world, topology.cluster
        self.users = (
            "ops",
            *(s.own_user("failover") for s in topology.servers),
        )  # a person's commands, and the leader's
        self.command = None

    def before(self):
        """Brings about the state that the procedure starts from."""

    def start_command(self, *words):
        self.command = self.world.start(
            *self.cluster.any().command(*self.topology.ops_words(*words)), log="procedure.log"
        )

    def has_ended(self):
        return not self.command.running

    def kill_procedure(self):
        self.command.kill()

    def after(self):
        """Is called when clients write again. Brings back what before() and start() have taken away."""

    def statements(self):
        """Runs the procedure without trouble, and returns the statements that have changed a server."""
        seen = []

        def note_in(statements):
            for cable in self.topology.cables.values():
                cable.statements = statements

        self.run(arm=lambda: note_in(seen), strike=lambda: None, disarm=lambda: note_in([]))
        return [s.text for s in seen if s.user in self.users and re.search(CHANGES, s.text)]

    def case(self, n, trouble):
        """Returns False if this run of the procedure had fewer than n statements."""
        self.world.note(f"==== {type(self).__name__}, statement {n}: {trouble}")
        first, *others = cables = list(self.topology.cables.values())
        fault = None

        def arm():
            nonlocal fault
            make = {"fails": first.fail, "answer_lost": first.lose_answer}.get(trouble, first.hold)
            fault = make(n, matching=CHANGES, user=self.users)
            for cable in others:
                cable.add(fault)

        def strike():
            wait_until(lambda: fault.statement or self.has_ended(), limit(60), "the statement comes")
            if fault.statement and trouble == "procedure_killed":
                self.kill_procedure()
            if fault.statement and trouble == "server_killed":
                fault.server.kill()
            fault.release()

        def disarm():
            for cable in cables:
                cable.faults.remove(fault)

        self.run(arm, strike, disarm)
        return fault.statement is not None

    def run(self, arm, strike, disarm):
        topology = self.topology
        topology.load(pause=0.02)
        self.before()
        arm()
        self.start()
        strike()
        wait_until(self.has_ended, limit(120), "the procedure ends")
        disarm()
        topology.wait_writes()
        self.after()
        topology.wait_whole()
        topology.wait_writes()
        topology.check_all_equal()
        topology.check_one_source()


class Protect(Sweep):
    def before(self):
        self.topology.ops("release", "--yes")

    def start(self):
        self.start_command("protect", self.topology.source, "--yes")

    def after(self):
        self.topology.update_roles()
        wait_until(lambda: self.topology.ops("protect", self.topology.source, "--yes"), limit(30))
        self.topology.ops("manage", self.topology.heir, self.topology.third, "--yes")


class Release(Protect):
    def before(self):
        pass

    def start(self):
        self.start_command("release", self.topology.source, "--yes")


class Switch(Sweep):
    def start(self):
        self.start_command("switchover", self.topology.heir, "--wait", "30")


class Promote(Sweep):
    """The leader runs it. The old source stays down until clients write again."""

    def start(self):
        self.old = self.topology.source
        self.topology.switch_off(self.old)

    def has_ended(self):
        change = self.topology.change()
        return change["step"] == "done" and int(change["number"]) > self.topology.number

    def kill_procedure(self):
        self.topology.kill_runners("failover", "resume", "rejoin", "reopen")

    def after(self):
        self.topology.switch_on(self.old)


class Rejoin(Promote):
    """The leader runs it, when the old source has passed its gate."""

    def before(self):
        cable = self.topology.cables[self.topology.source]
        cable.cut()  # so that there is a tail to cut, and a table to compare
        wait_until(self.topology.source.waiting_commits)
        Promote.start(self)
        cable.disconnect()
        cable.mend()
        wait_until(lambda: Promote.has_ended(self), limit(60), "the source is replaced")

    def start(self):
        self.topology.switch_on(self.old)

    def has_ended(self):
        return self.topology.refusals() or not self.topology.what_is_missing(but=[])


@pytest.mark.timeout(3600)
@pytest.mark.parametrize("trouble", TROUBLES)
@pytest.mark.parametrize("procedure", [Protect, Release, Switch, Promote, Rejoin])
@flavours(soak=BOTH)
def test_trouble_at_each_statement(world, procedure, trouble):
    sweep = procedure(Unattended(world, cables=True))
    statements = sweep.statements()
    # Runs differ in length. For example, a table is locked only if a client changes it during the comparison.
    struck = 0
    for n in itertools.count(1):
        if sweep.case(n, trouble):
            struck += 1
        elif n >= len(statements):
            break
    print(f"{struck} cases, for {len(statements)} statements without trouble")
    assert struck > len(statements) / 3


@pytest.mark.full
@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    "procedure, flavour",
    [
        (Protect, MARIADB),
        (Release, MYSQL),
        (Switch, MARIADB),
        (Switch, MYSQL),
        (Promote, MARIADB),
        (Promote, MYSQL),
        (Rejoin, MARIADB),
    ],
)
def test_a_sample_of_the_sweep(world, procedure):
    """Each kind of trouble strikes once. The seed changes daily, so that the nightly runs cover all statements."""
    seed = int(os.environ.get("HOLDFAST_SEED", datetime.date.today().toordinal()))
    world.note(f"HOLDFAST_SEED={seed}")
    sweep, chance = procedure(Unattended(world, cables=True)), random.Random(seed)
    statements = sweep.statements()
    assert any([sweep.case(chance.randint(1, len(statements)), trouble) for trouble in TROUBLES])
