"""The steps by hand of docs/new-replica.md, docs/point-in-time-recovery.md and docs/switchover.md, as printed."""
import re
import shlex

import pytest

from harness import MARIADB, NEWEST, PASSWORD, SOURCES, flavours, limit, wait_for, wait_until

pytestmark = flavours(full=MARIADB, soak=NEWEST)


def section(page, start, end):
    """The text after the line that begins with `start`, up to the next line that begins with `end`."""
    text = (SOURCES / "docs" / page).read_text()
    return re.search(rf"^{re.escape(start)}[^\n]*\n(.*?)(^{re.escape(end)}|\Z)", text, re.M | re.S)[1]


class Site:
    """A node protects db1, which has purged its first binlog. The pages call the other server db2 or db4."""

    def __init__(self, world):
        self.world, self.other = world, world.server("other", wait=False)
        self.source = source = world.server("db1")
        self.family = "MariaDB" if source.is_mariadb else "MySQL"
        source.use_dump_programs()
        account = section("protect-a-source.md", "## An account for the commands", "## ")
        source.sql("".join(re.findall(rf"^    {self.family.lower()}> (.*)", account, re.M)).replace("10.0.0.%", "%"))
        world.ledger.prepare(source)
        source.sql("CREATE DATABASE shop; CREATE TABLE shop.orders (id INT NOT NULL PRIMARY KEY, item VARCHAR(20));"
                   "INSERT INTO shop.orders VALUES (1, 'umbrella'), (2, 'boots'); FLUSH LOGS")
        wait_until(lambda: source.sql("PURGE BINARY LOGS TO 'mysql-bin.000002'") or len(source.binlogs()) == 1)
        source.sql("INSERT INTO shop.orders VALUES (3, 'lantern')")
        cluster = world.cluster(1)
        self.node = cluster[1]
        cluster.holdfast("source", "protect", source.address, "--target-user", "ops")
        cluster.add_user("repl")
        self.other.wait_up()

    def run(self, page, start, end, gtid=None):
        """Runs the commands of a section. Returns the output of the last `holdfast` among them."""
        servers = {"db1": self.source, "db2": self.other, "db4": self.other}
        values = {"node1:3307": self.node.address, "GTID": gtid, **{name: at.address for name, at in servers.items()}}
        commands, output = re.findall(r"^    (\$|db\d>) (.*)", section(page, start, end), re.M), None
        assert commands
        for prompt, line in commands:
            if line.startswith("holdfast "):
                output = self.node.holdfast(*(values.get(word, word) for word in shlex.split(line)[1:])).out
            elif prompt == "$":
                line = re.sub(r"-h (db\d)", lambda host: f"--no-defaults -u root -S {servers[host[1]].socket}", line)
                self.world.run("env", "-C", self.world.dir, "bash", "-o", "pipefail", "-c", line)
            elif line == "RESTART;":
                servers[prompt[:-1]].restart()
            elif not (line.endswith("-- MySQL only") and self.source.is_mariadb):
                servers[prompt[:-1]].sql(line.partition("--")[0])
        return output

    def make_replica(self):
        self.run("new-replica.md", f"### {self.family}", "##")
        self.source.sql("INSERT INTO shop.orders VALUES (4, 'rope')")
        self.other.catch_up(self.source)
        assert self.other.content() == self.source.content()


@pytest.fixture
def site(world):
    return Site(world)


def test_a_dropped_table_comes_back_from_a_backup_and_the_log(site):
    page, source = "point-in-time-recovery.md", site.source
    site.run("new-replica.md", f"### {site.family}", "**3. ")
    source.sql("INSERT INTO shop.orders VALUES (4, 'compass')")
    orders = source.sql("SELECT * FROM shop.orders")
    source.sql("FLUSH LOCAL BINARY LOGS; DROP TABLE shop.orders")
    wait_for(lambda: site.node.gtids(source), source.gtids())

    [mistake] = [line for line in site.run(page, "**2. ", "**3. ").splitlines() if "DROP TABLE" in line]
    site.run(page, "**3. ", "**4. ", gtid=mistake.split()[2])
    assert site.other.sql("SELECT * FROM shop.orders") == orders
    site.run(page, f"With {site.family}", "## " if source.is_mariadb else "With MariaDB")
    assert source.sql("SELECT * FROM shop.orders") == orders


def test_a_replica_is_made_from_a_backup_and_changes_places_with_the_source(world, site):
    old, new, ledger = site.source, site.other, world.ledger
    site.make_replica()
    new.sql("SET GLOBAL read_only = ON")
    with world.load(old, new, clients=1, pause=0.05, timeout=60):
        site.run("switchover.md", "**1. ", "**6. ")
        ledger.wait_commits(5)
    assert ledger.turns() == [old, new]
    assert max(each.ended - each.began for each in ledger.tries) < limit(5), "a client hung"
    ledger.check(new)
    assert new.semi_sync()["yes_tx"] > 0 and new.semi_sync()["no_tx"] == 0

    statements = "".join(re.findall(r"^  (.*;)$", site.run("switchover.md", "**6. ", "## "), re.M))
    old.sql(statements.replace("_USER='...'", "_USER='repl'").replace("_PASSWORD='...'", f"_PASSWORD='{PASSWORD}'"))
    old.catch_up(new)
    assert old.content() == new.content()
