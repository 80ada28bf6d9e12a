"""The recipes of the documents that need no systemd, as they are printed. test_getting_started.py has the others."""

import re
import time

import pytest

from harness import MARIADB, MARIADB_11, NEWEST, PASSWORD, Reader, flavours, printed, wait_for, wait_until
from harness.spare import utc
from harness.sql import Session

pytestmark = pytest.mark.background


class Site:
    """A node protects db1, which has the table shop.orders."""

    def __init__(self, world):
        self.world, self.node = world, world.cluster(1)[1]
        self.source = source = world.server("db1")
        self.reader = Reader(self.node, {"db1": source, "10.0.0.%": "127.0.0.1"})
        source.use_dump_programs()
        self.follow(printed("accounts.md", "## The operator account"))
        source.sql(
            "CREATE DATABASE shop; CREATE TABLE shop.orders (id INT NOT NULL PRIMARY KEY, status VARCHAR(20));"
            "INSERT INTO shop.orders VALUES (1, 'new'), (2, 'new')"
        )
        self.follow(printed("protect-a-source.md", "holdfast source protect"))

    def follow(self, commands, **values):
        __tracebackhide__ = True
        return self.reader.follow(commands, self.source, **values)

    def server(self, name, **options):
        self.reader.values[name] = self.world.server(name, **options)
        return self.reader.values[name]

    def backup_steps(self):
        """They load a backup of db1 into db4. The last one makes it a replica."""
        return (
            printed("replicas.md", "#### MariaDB") if self.source.is_mariadb else printed("replicas.md", "#### MySQL")
        )

    def check_replicates(self, *replicas):
        self.source.sql("INSERT INTO shop.orders SELECT MAX(id) + 1, 'new' FROM shop.orders")
        for replica in replicas:
            replica.catch_up(self.source)
            assert replica.content() == self.source.content()
            assert replica.replica_status()["Source_Port"] == self.node.port


@pytest.fixture
def site(world):
    return Site(world)


@flavours(full=MARIADB, soak=NEWEST)
def test_a_replica_is_made_from_a_backup(site):
    replica = site.server("db4")
    site.follow(site.backup_steps())
    site.check_replicates(replica)


@flavours(full=MARIADB)  # after CLONE, somebody has to start MySQL again: see test_replica_add.py
def test_replicas_are_moved_built_and_rebuilt(site):
    site.source.add_user("repl")
    db2, db3, db4 = (site.server(name) for name in ("db2", "db3", "db4"))
    for replica in (db2, db3):
        replica.replicate_from(site.source)
        replica.catch_up(site.source)
    site.follow(printed("replicas.md", "## Attach replicas"))
    site.follow(printed("replicas.md", "### Prepare the server", "## Build a replica"))
    db3.locally("DELETE FROM shop.orders")
    site.follow(printed("replicas.md", "### Rebuild a server"), db1=db3)
    site.check_replicates(db2, db3, db4)


@flavours(full=MARIADB)
def test_a_wrong_update_is_found_shown_and_undone(site):
    source = site.source
    source.sql("SET GLOBAL binlog_row_metadata = FULL")
    source.sql(
        "USE shop; CREATE TABLE invoices (id INT); DROP TABLE invoices;"
        "CREATE TABLE items (shop INT, code VARCHAR(9)); INSERT INTO items VALUES (3, 'a,b');"
        f"INSERT INTO orders VALUES {','.join(f'({n}, NULL)' for n in range(3, 1001))}"
    )
    before, began = source.content(), time.time() - 1
    source.sql("USE shop; UPDATE orders SET status='x'")

    find, show, undo = printed("recovery.md", "## Undo a transaction")
    gtid = site.follow([find]).splitlines()[-1].split()[2]
    values = {"0-1-9041": gtid, "14:00": utc(began), "14:05": utc(time.time() + 60)}
    assert "'new' -> 'x'" in site.follow([show], **values)
    searches = printed("recovery.md", "### Find the transaction", "### Revert the change")
    expected = [gtid, "DROP TABLE", gtid, gtid, gtid, "shop.items", "1000 rows"]
    assert len(searches) == len(expected)
    for search, text in zip(searches, expected):
        assert text in site.follow([search], **values)
    site.follow([undo], **values)
    assert source.content() == before


@flavours(full=MARIADB)
def test_accounts_are_made_for_readers(site):
    node = site.node
    for add in printed("readers.md", "holdfast user add cdc"):
        site.follow([add, *printed("readers.md", "### Compressed events")])
        assert node.sql("SHOW BINARY LOGS", user="cdc", password=PASSWORD)
        node.holdfast("sql", "DROP USER cdc")


@flavours(full=MARIADB)
def test_a_cluster_is_set_up_securely(world, site):
    source, (certificate, key) = site.source, world.certificate("db1", "-addext", "subjectAltName=IP:127.0.0.1")
    source.options += [f"--ssl-cert={certificate}", f"--ssl-key={key}"]
    source.restart()
    site.follow(
        printed("security.md", "## Verify the nodes", "## Restrict accounts", "## Verify the database servers"),
        **{"/etc/holdfast/source-ca.pem": certificate},
    )
    assert "BEGIN CERTIFICATE" in (world.dir / "holdfast-ca.pem").read_text()
    site.node.stop()
    site.node.start()
    source.sql("INSERT INTO shop.orders VALUES (3, 'new')")
    wait_for(lambda: site.node.gtids(source), source.gtids())


@flavours(full=MARIADB)
def test_binlog_files_are_copied_and_a_client_is_tapped(world, site):
    node, port = site.node, world.port()
    node.holdfast("user", "add", "repl", "--role", "replica", input=PASSWORD)
    world.env["PATH"] = f"{site.source.bin}:{world.env['PATH']}"
    site.reader.values.update({"node1:3307": node, "node1": node.host, "3307": node.port, "3310": port})
    for endless in printed("clients.md", "## Copy binlog files", "## Debug a client"):
        world.background(site.follow, [endless])

    wait_until((world.dir / "1.mysql-bin.000001").exists)
    with wait_until(lambda: Session(host="127.0.0.1", port=port, user="repl", password=PASSWORD)) as session:
        session.sql("SELECT 4711")
    wait_until(lambda: re.search("SELECT 4711", (world.dir / "node.txt").read_text()))


@flavours(full=MARIADB_11)
def test_the_backup_loads_with_gtid_strict_mode(site):
    new = site.server("db4", options=["--gtid-strict-mode=ON"])
    new.sql("CREATE DATABASE own; DROP DATABASE own")
    site.follow(site.backup_steps())
    site.check_replicates(new)
