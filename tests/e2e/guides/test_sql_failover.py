"""The section "Fail over with SQL" of docs/failover.md, typed into the servers' own client."""

import time

import pytest

from harness import (
    BOTH,
    MARIADB,
    MARIADB_11,
    MYSQL,
    MYSQL_8_0,
    Reader,
    Topology,
    flavours,
    printed,
    substitute,
    wait_for,
    wait_until,
)

pytestmark = pytest.mark.background


class Story:
    """db1 is dead, and db2 is missing its last commits."""

    def __init__(self, world, role, withheld=""):
        self.world, self.topology = world, Topology(world)
        topology, cluster = self.topology, self.topology.cluster
        self.old, self.new = topology.source, topology.heir
        Reader(cluster[1], {"10.0.0.%": "%"}).follow(
            [
                (prompt, line.replace(withheld, "") if withheld else line)
                for prompt, line in printed("failover.md", "### Create the accounts beforehand")
            ],
            self.old,
        )
        self.old.add_admin("dba")
        self.new.catch_up(self.old)
        self.new.sql("STOP REPLICA")
        topology.load(self.old).stop()
        self.old.kill()
        assert world.ledger.lost(self.new)
        self.node = cluster.leader() if role == "leader" else cluster.followers()[0]
        self.values = {
            "'node2'": f"'{self.node.host}'",
            "3307": self.node.port,
            "'db2'": f"'{self.new.host}'",
            "3306": self.new.port,
        }
        commands = (
            printed("failover.md", "### The steps on MariaDB")
            if self.new.is_mariadb
            else printed("failover.md", "### The steps on MySQL")
        )
        at = [line for _, line in commands].index("CHECK REPLICATION SOURCE;")
        self.steps, (self.check, self.protected, *self.opening) = commands[:at], commands[at:]

    def type(self, prompt, line):
        """Returns the rows of the answer."""
        at, user = (self.node, "admin") if prompt == "node2>" else (self.new, "dba")
        options = ["--skip-ssl-verify-server-cert"] * self.new.is_mariadb
        out = self.world.mysql(at, *options, "-Nre", substitute(line, self.values), user=user).out
        return [row.split("\t") for row in out.splitlines()]

    def follow_steps(self, pause=0):
        for prompt, line in self.steps:
            rows = self.type(prompt, line)
            if line.startswith("SELECT @@"):
                self.values["GTIDS"] = "".join(row[0] for row in rows)
            elif line.startswith("SELECT"):
                assert rows == [["0"]]
            time.sleep(pause)

    def faults(self):
        """The rows of CHECK REPLICATION SOURCE that the guide does not accept."""
        return [row for row in self.type(*self.check) if {"critical", "warn"} & set(row)]

    def finish(self):
        wait_for(self.faults, [])
        wait_until(lambda: ["Holdfast_protected", "yes"] in self.type(*self.protected))
        assert self.new.read_only
        for command in self.opening:
            self.type(*command)
        self.topology.load(self.new).stop()
        self.world.ledger.check(self.new)
        wait_for(self.topology.third.content, self.new.content())


def fail_over(world, role, pause):
    story = Story(world, role)
    story.follow_steps(pause)
    story.finish()
    return story


@flavours(default=MARIADB, full=[MYSQL, MARIADB_11], soak=MYSQL_8_0)
def test_the_statements_run_as_printed_against_a_follower(world):
    fail_over(world, "follower", 0)


@flavours(full=BOTH)
def test_the_statements_run_as_printed_against_the_leader_at_the_pace_of_a_person(world):
    story = fail_over(world, "leader", 2)
    story.old.start()
    Reader(story.node, {"db1": story.old}).follow(printed("failover.md", "### Afterwards"))
    wait_for(lambda: story.topology.cluster.json("status")["problems"], [])


@pytest.mark.parametrize("withheld", ["monitoring", "reserve"])
@flavours(full=BOTH)
def test_a_missing_privilege_shows_before_the_new_source_is_opened(world, flavour, withheld):
    names = {
        "monitoring": ["REPLICATION CLIENT", "BINLOG MONITOR"],
        "reserve": ["CONNECTION_ADMIN", "CONNECTION ADMIN"],
    }
    story = Story(world, "follower", ", " + names[withheld][flavour.startswith("mariadb")])
    story.follow_steps()
    [row] = [row for row in story.faults() if row[0] == "grants"]
    [statement] = [cell for cell in row if "GRANT " in cell and " ON *.* TO " in cell]
    story.type("db2>", statement)
    story.finish()
